"""Tests of the UI with tiny windows, invalid file names, and huge pastes."""

import pytest
from textual.widgets import Input, Label

from tests.tui.harness import drive
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.app import TotemvizApp
from totemviz.tui.base_app import MAX_PASTE_CHARS
from totemviz.tui.settings import Settings


@pytest.fixture
def app(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("XDG_DOWNLOAD_DIR", str(tmp_path / "missing"))
    monkeypatch.chdir(tmp_path)
    scenario = Scenario(seed=3, title="[/b] [@click=app.quit]x[/]")
    tui = TotemvizApp(Simulation(scenario, build_cluster_conf(scenario)), settings=Settings())
    tui.workspace.simulation.warm_up()
    return tui


@pytest.mark.slow
async def test_save_prompt_rejects_invalid_names_and_stays_open(app, tmp_path):
    (tmp_path / "mine.txt").write_text("mine")
    async with drive(app) as user:
        await user.command("share")
        error = app.screen.query_one("#error", Label)
        for name in ("n" * 5000, "missing/x.toml", "/proc/x.toml", "a\0b", "mine.txt", str(tmp_path), " "):
            app.screen.query_one(Input).value = name
            error.update("")
            await user.press("enter")
            assert str(error.render())
        app.screen.query_one(Input).value = "n" * 250
        await user.press("enter")
        assert app.workspace.notice.startswith("Saved")
    assert {path.name for path in tmp_path.glob("*") if path.is_file()} == {"mine.txt", "n" * 250}


@pytest.mark.slow
@pytest.mark.parametrize("command_id", ["goto", "filter"])
async def test_huge_paste_is_truncated_and_sanitized(app, command_id):
    async with drive(app) as user:
        await user.command(command_id)
        await user.paste("a\x1b[2Jb\nc" * 131_072)
        value = app.focused.value
        assert (value[:8], value.isprintable()) == ("a[2Jb ca", True)
        assert MAX_PASTE_CHARS / 2 < len(value) <= MAX_PASTE_CHARS
        await user.press("enter", "escape", "escape")


@pytest.mark.parametrize("key", ["ctrl+p", "x", "s", "?", "escape"])
@pytest.mark.slow
async def test_dialogs_survive_tiny_window(app, key, exhaustive):
    widths = range(2, 13) if exhaustive else (2, 5, 9)
    async with drive(app, (12, 4)) as user:
        await user.press(key, "a")
        for size in ((1, 1), (300, 1), *((width, 4) for width in widths)):
            await user.resize(*size)
        await user.press("down", "escape", "escape")
        assert app.is_running

"""Tests of the UI with tiny windows, invalid file names, and huge pastes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from textual import events
from textual.widgets import Input, Label

from tests.untrusted_input.pty_process import HANG_TIMEOUT_S
from totemviz.session.session import Simulation
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.app import TotemvizApp
from totemviz.tui.base_app import MAX_PASTE_CHARS
from totemviz.tui.settings import Settings


async def wait_until(condition: Callable[[], object]) -> None:
    """Let the app run until `condition` returns a true value."""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while not condition():
            await asyncio.sleep(0.001)


@pytest.fixture
def app(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("XDG_DOWNLOAD_DIR", str(tmp_path / "missing"))
    monkeypatch.chdir(tmp_path)
    scenario = Scenario(seed=3, title="[/b] [@click=app.quit]x[/]")
    tui = TotemvizApp(Simulation(scenario, build_cluster_conf(scenario)), settings=Settings())
    tui.session.warm_up()
    tui.animation_level = "none"
    return tui


async def test_save_prompt_rejects_invalid_names_and_stays_open(app, tmp_path):
    (tmp_path / "mine.txt").write_text("mine")
    async with app.run_test() as pilot:
        await pilot.press("s")
        await wait_until(lambda: isinstance(app.focused, Input))
        error = app.screen.query_one("#mistake", Label)
        for name in ("n" * 5000, "missing/x.toml", "/proc/x.toml", "a\0b", "mine.txt", str(tmp_path), " "):
            app.screen.query_one(Input).value = name
            error.update("")
            await pilot.press("enter")
            await wait_until(lambda: str(error.render()))
        app.screen.query_one(Input).value = "n" * 250
        await pilot.press("enter")
        await wait_until(lambda: app.notice.startswith("Saved"))
    assert {path.name for path in tmp_path.glob("*") if path.is_file()} == {"mine.txt", "n" * 250}


@pytest.mark.parametrize("key", ["g", "slash"])
async def test_huge_paste_is_truncated_and_sanitized(app, key):
    async with app.run_test() as pilot:
        await pilot.press(key)
        await wait_until(lambda: isinstance(app.focused, Input))
        app.post_message(events.Paste("a\x1b[2Jb\nc" * 131_072))
        await wait_until(lambda: app.screen.query_one(Input).value)
        value = app.screen.query_one(Input).value
        assert (value[:8], value.isprintable()) == ("a[2Jb ca", True)
        assert MAX_PASTE_CHARS / 2 < len(value) <= MAX_PASTE_CHARS
        await pilot.press("enter", "escape", "escape")


@pytest.mark.parametrize("key", ["ctrl+p", "x", "s"])
async def test_dialogs_survive_tiny_window(app, key):
    async with app.run_test(size=(12, 4)) as pilot:
        await pilot.press(key, "a")
        for size in ((1, 1), (300, 1), *((width, 4) for width in range(2, 13))):
            await pilot.resize_terminal(*size)
            await pilot.pause()
        await pilot.press("down", "escape", "escape")
        assert app.is_running

"""Tests of the checkup in the app."""

import pytest

from tests.checkup.clusters import JOB_A, PAIR, STORE, get_checkup, make_cluster
from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.tui.snapshots import assert_matches_at_sizes
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.jobs import run_job
from totemviz.session.checkup import text
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.storage.last_cluster import load_last_cluster
from totemviz.tui.app import TotemvizApp
from totemviz.tui.checkup.screen import CheckupScreen
from totemviz.tui.start_screen import StartScreen
from totemviz.views.checkup.page import render_page_job
from totemviz.views.checkup.picture import draw_checkup

pytestmark = pytest.mark.slow


def create_app(options=None):
    """Return an app on its start screen or on a checkup, which reuses the runs of the other tests."""

    def start(app):
        app.activities.checkups.store = STORE
        if options is not None:
            app.activities.checkups.show(get_checkup(options))

    return TotemvizApp(start_screen=True, on_start=start)


async def wait_for_checkup(user):
    await user.wait_until(lambda: isinstance(user.app.screen, CheckupScreen) and user.app.screen.checkup.is_final)
    await user.settle()
    return user.app.screen.checkup


@pytest.mark.golden
async def test_screen(snapshot):
    async with drive(create_app(PAIR), (80, 24)) as user:
        await assert_matches_at_sizes(user, snapshot, "pair", [(80, 24), (120, 40), (45, 30)])


@pytest.mark.parametrize("size", [(36, 15), (45, 29), (60, 19), (80, 23), (100, 29), (120, 39), (200, 59)])
def test_selected_row_is_whole_and_nothing_is_cut_off(size):
    checkup = get_checkup(PAIR, previous=ClusterOptions(nodes=1))
    for row in checkup.rows:
        canvas, rows_by_y = draw_checkup(checkup, row, size, status="", hint="Press d.")
        shown = " ".join(word for y, other in rows_by_y.items() if other is row for word in canvas.get_text(y).split())
        assert shown.startswith(f"▸ {row.situation.title}")
        assert text.describe_result(row) in shown
        assert text.describe_previous_result(checkup, row) in shown
        assert not any("…" in canvas.get_text(y) for y in range(canvas.height))


async def test_escape_returns_from_the_run_the_lesson_and_the_sandbox():
    async with drive(create_app(PAIR), (80, 24)) as user:
        await user.press("down")
        row = user.app.screen.row
        workspace = user.workspace

        async def return_to_checkup():
            assert "esc back" in user.text
            await user.press("escape")
            assert user.app.screen.row == row

        await user.press("enter")
        await user.wait_until(lambda: not workspace.playback.is_booting)
        await user.settle()
        assert [action.action_name for action in workspace.simulation.scenario.interventions] == [
            fault.split()[0] for fault in row.worst.faults
        ]
        await return_to_checkup()
        await user.click_text("lesson")
        await user.wait_until(lambda: workspace.lesson is not None)
        await user.settle()
        assert workspace.lesson.lesson.name == row.situation.lesson
        await return_to_checkup()
        await user.press("x")
        await user.wait_until(lambda: workspace.lesson is None and user.app.screen is user.simulator)
        await user.settle()
        assert workspace.simulation.scenario == make_cluster(PAIR)
        await return_to_checkup()
        await user.press("escape")
        assert isinstance(user.app.screen, StartScreen)


@pytest.mark.parametrize("key", ["escape", "ctrl+c"])
async def test_key_stops_the_checkup_and_space_continues_it(key, monkeypatch):
    monkeypatch.setattr("totemviz.tui.series_runner.SLICE_S", 0.0001)  # No run ends before the key has arrived.
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.command("cluster")
        await user.press("1", "enter")
        screen = user.app.screen
        await user.press(key)
        assert user.app.screen is screen
        assert not screen.is_computing
        assert not any(check.has_run_in_progress for check in screen.checkup.list_checks())
        assert not screen.checkup.is_final
        await user.press("enter", "escape")
        assert not user.app.screen.is_computing
        monkeypatch.undo()
        await user.press("space")
        assert (await wait_for_checkup(user)).is_complete


async def test_before_is_always_the_previous_checkup():
    first = ClusterOptions(nodes=1)
    async with drive(create_app(first), (80, 24)) as user:
        await user.press("c", "down", "right", "enter")
        assert (await wait_for_checkup(user)).differences == ["HA → no HA"]
        await user.press("c", "enter")
        assert user.app.screen.checkup.differences == ["HA → no HA"]
        await user.press("c", *["down"] * 4, *"9000", "enter")
        checkup = await wait_for_checkup(user)
        assert checkup.differences == ["token timeout 3 s → token timeout 9 s"]
        assert checkup.previous_cluster == make_cluster(first._replace(ha=False))
        assert load_last_cluster()[0] == checkup.cluster


@pytest.mark.parametrize("is_from_checkup", [True, False])
async def test_dialog_follows_the_latest_checkup_after_a_visit_to_the_sandbox(is_from_checkup):
    first = make_cluster(ClusterOptions(nodes=1))
    app = create_app(ClusterOptions(nodes=1)) if is_from_checkup else TotemvizApp(started(first))
    async with drive(app, (80, 24)) as user:
        if is_from_checkup:
            await user.press("x")
            await user.wait_until(lambda: user.app.screen is user.simulator)
        await user.command("cluster")
        await user.press("down", "right", "enter")
        second = await wait_for_checkup(user)
        assert second.previous_cluster == (first if is_from_checkup else None)
        await user.press("escape")
        await user.click_text("my cluster")
        await user.press("enter")
        assert user.app.screen.checkup.cluster == second.cluster == load_last_cluster()[0]
        assert user.app.screen.checkup.previous_cluster is None
        if is_from_checkup:
            assert user.workspace.return_to_origin.checkup.cluster == second.cluster


async def test_app_saves_the_page_and_keeps_an_existing_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "checkup.html").write_text("old")
    options = ClusterOptions(nodes=1)
    async with drive(create_app(options), (80, 24)) as user:
        await user.press("ctrl+s", "enter")
        await user.wait_until((tmp_path / "checkup-2.html").exists)
    page = run_job(render_page_job(get_checkup(options)))
    assert (tmp_path / "checkup-2.html").read_text(encoding="utf-8") == page
    assert (tmp_path / "checkup.html").read_text() == "old"


def test_rows_without_a_result_can_be_drawn_and_saved():
    checkup = Checkup(make_cluster(JOB_A))
    _, rows_by_y = draw_checkup(checkup, checkup.rows[0], (120, 39), status="", hint="")
    assert len(rows_by_y) == 7
    assert "isn&#39;t finished" in run_job(render_page_job(checkup))


@pytest.mark.nightly
async def test_job_a_from_the_start_screen_to_the_saved_page(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    get_checkup(JOB_A)
    async with drive(create_app(), (80, 24)) as user:
        await user.click_text("my cluster")
        await user.press("4", *["down"] * 6, "right", "tab", "right")  # PLP SSDs with ZFS
        await user.press(*["down"] * 3, "right", "down", "right")  # ext4 on the last two nodes
        await user.press("shift+tab", *["right"] * 4, "up", "right", "right", "enter")
        checkup = await wait_for_checkup(user)
        assert list(map(text.describe_result, checkup.rows)) == list(map(text.describe_result, get_checkup(JOB_A).rows))
        for row in checkup.rank_rows():
            assert text.describe_result(row) in user.text
            assert text.describe_story(row) in " ".join(user.text.split())
            await user.press("down")
        assert all(word in user.text for word in ("redundant link", "QDevice,", "disk in pve4", "disarming"))
        await user.press("ctrl+s", "enter")
        await user.wait_until((tmp_path / "checkup.html").exists)

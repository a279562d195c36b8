"""Tests for the Timeline view in the running app."""

from __future__ import annotations

import pytest
from textual import events

from tests.analysis.histories import DEMOS
from tests.tui.harness import User, drive
from tests.tui.timeline.situations import CASES
from totemviz.lessons.recordings import find_recording
from totemviz.recording.input_files import InputOpener
from totemviz.session.input_loading import open_session
from totemviz.session.serialize import restore_session
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import START_MENU
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.tui.views.names import Page
from totemviz.tui.views.timeline.scene import TimedTextLine
from totemviz.tui.views.timeline.scene_renderer import _select_text_lines
from totemviz.tui.views.timeline.time_axis import TimeAxis
from totemviz.units import SECOND


def run_demo_session(number: int, until_s: int) -> Simulation:
    session = restore_session(*load_scenario(DEMOS[number - 1]))
    session.advance(until_s * SECOND - session.cursor_time_ns)
    return session


def get_axis(user: User) -> TimeAxis:
    return user.simulator.views.timeline.picture.axis


@pytest.mark.slow
async def test_selecting_a_step_moves_the_cursor_and_the_cluster_view_shows_that_moment():
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        assert user.find("token wait")[1] > user.find(" lap ")[1], "the history strip is below the cluster"
        await user.press("2")
        await user.click_text("at 7.7 s")
        timeout = next(step for step in session.history.steps if step.kind == "token_timeout")
        assert session.cursor.position == timeout.event_id
        for kind in ("lock_lost", "token_lost"):
            await user.press("up")
            assert session.history.data.chain.by_event[session.cursor.position].kind == kind
        await user.press("down", "down", "enter")
        assert (user.simulator.page, session.cursor.position) == (Page.CLUSTER, timeout.event_id)


async def test_a_burst_of_keys_moves_by_as_many_steps_even_if_no_frame_is_drawn(monkeypatch):
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        await user.press("2", "home")
        monkeypatch.setattr(FrameThrottle, "draw_when_ready", lambda self, redraw: None)  # A slow connection
        await user.press("down", "down", "down")
        assert session.cursor.position == session.history.steps[2].event_id


async def test_the_mouse_seeks_and_zooms_and_the_keys_zoom_and_scroll():
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        await user.press("2")
        fitted, left = get_axis(user), user.simulator.views.timeline.picture.left
        _, y = user.find("token wait")
        await user.click(left + 20, y)
        assert fitted.to_column(session.cursor_time_ns) == 20
        assert get_axis(user) == fitted
        user.send_mouse(events.MouseScrollUp, left + 20, y)
        await user.settle()
        zoomed = get_axis(user)
        assert zoomed.column_ns < fitted.column_ns
        assert zoomed.to_column(session.cursor_time_ns) == 20
        await user.press("z")
        assert "magnified 4×" in user.text
        await user.press("pageup")
        assert get_axis(user).column_ns < zoomed.column_ns
        assert get_axis(user).to_column(session.cursor_time_ns) > get_axis(user).width - 3
        await user.press("z", "z", "z")
        assert get_axis(user) == fitted


@pytest.mark.parametrize("key", ["pageup", "pagedown"])
async def test_the_axis_does_not_scroll_beyond_the_run(key):
    async with drive(TotemvizApp(run_demo_session(3, 15)), size=(120, 60)) as user:
        await user.press("2")
        fitted = get_axis(user)
        await user.press(key, key)
        assert get_axis(user).to_column(0) <= max(0, fitted.to_column(0))
        assert get_axis(user).to_column(15 * SECOND) >= fitted.to_column(15 * SECOND)


async def test_one_key_cycles_through_the_comparisons_and_leaves_the_session_alone():
    session = run_demo_session(1, 16)
    digest = session.timeline.digest()
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        await user.wait_until(lambda: "C removed at 12.9 s" in user.text)
        assert user.find("MEASURED MODEL")[1] < user.find("ARTICLE MODEL")[1]
        assert "The lower timeline shows the same run in the article model." in user.text
        await user.press("1")
        assert "The lower timeline" not in user.text  # The Cluster view's timeline shows the session itself.
        await user.press("2", "c")
        assert "Without “C disk hangs”" in user.text
        await user.wait_until(lambda: user.simulator.comparison.run.end_ns == 16 * SECOND)
        assert not user.simulator.comparison.run.history.steps
        await user.press("c")
        assert user.text.count(" MODEL") == 1
    assert (session.timeline.digest(), len(session.branches)) == (digest, 1)


@pytest.mark.slow
async def test_a_new_user_sees_the_hung_disk_in_both_models_within_ten_keys():
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.press(*["down"] * START_MENU.index("demos"), "enter")
        await user.press("enter")
        await user.press("c")
        user.workspace.session.advance(95 * SECOND)  # Space does the same, at the speed of playback.
        user.workspace.refresh()
        await user.wait_until(user.simulator.comparison.update)
        await user.settle()
        assert "C fenced at 76.0 s · C removed at 82.4 s" in user.text
        await user.wait_until(lambda: "C removed at 12.9 s · C fenced at 76.0 s" in user.text)


async def test_the_second_run_gets_the_faults_that_are_injected_later():
    session = run_demo_session(6, 2)
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        session.intervene(do.CutPower(node=3))
        user.workspace.refresh()
        await user.wait_until(lambda: "BOTH RUNS" in user.text and "loses power" in user.text)


async def test_another_branch_can_be_the_second_run():
    session = run_demo_session(3, 13)
    session.rewind(9 * SECOND)
    session.intervene(do.CutPower(node=2))
    session.advance(9 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        assert "same run without “B loses power”" in user.text, "without a disk fault, the other model comes last"
        await user.press("c")
        await user.wait_until(lambda: "C removed at" in user.text.partition("Branch “main”")[2])
        session.switch_branch(session.branches[0])
        await user.press("right")
        assert "Branch “main”" not in user.text, "a branch isn't compared with itself"


@pytest.mark.slow
async def test_next_comparison_is_shown_after_the_root_cause_has_changed():
    session = run_demo_session(3, 5)
    session.intervene(do.CutPower(node=2))
    session.advance(9 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        assert "same run without “B loses power”" in user.text
        session.rewind(10 * SECOND)
        session.intervene(do.CutPower(node=3))
        session.advance(9 * SECOND)
        await user.press("c")
        assert user.workspace.is_comparing


async def test_why_shows_only_the_causes_of_the_event_and_keeps_them_while_stepping():
    session = run_demo_session(5, 22)
    session.history.update()
    regained = next(step for step in session.history.steps if step.kind == "quorum_regained")
    async with drive(TotemvizApp(session)) as user:
        user.simulator.playback.seek_to_event(regained.event_id)
        await user.press("y")
        assert "pvecm expected" in "\n".join(user.lines[: user.find("token wait")[1]])
        assert "isolated" not in "\n".join(user.lines[:10])
        await user.press("up", "up", "up")
        assert session.cursor.position == regained.causes[0].event_id
        assert "quorate" in user.lines[user.find("run on C")[1]]
        await user.press("escape")
        assert "isolated" in "\n".join(user.lines[:10])


@pytest.mark.parametrize(("name", "page"), [("one-write", Page.CLUSTER), ("power-loss", Page.TIMELINE)])
async def test_a_recording_opens_on_the_timeline_if_something_went_wrong(name, page):
    session = find_recording(name).open_session()
    async with drive(TotemvizApp(None, on_start=lambda app: app.session_opener.open_session(session))) as user:
        assert user.simulator.page is page
        await user.press("c")
        run = user.simulator.comparison.run
        await user.wait_until(lambda: run.end_ns >= session.now_ns)
        assert "REAL CAPTURE" in user.text
        assert ("the same fault" in user.text) == (page is Page.TIMELINE)
        if page is Page.TIMELINE:
            real, simulated = (
                next(step.time_ns for step in history.steps if step.kind == "removed")
                for history in (session.history, run.history)
            )
            assert abs(real - (simulated - run.origin_ns)) < SECOND


async def test_the_timeline_and_why_announce_fencing_as_soon_as_the_narration_does():
    async with drive(TotemvizApp(run_demo_session(1, 14))) as user:
        assert "will fence C" in user.text
        for key in "2y":
            await user.press(key)
            assert "will be fenced" in user.text
            assert "the HA lock can't be renewed" in user.text
            assert "watchdog ─" in " ".join(user.text.split())


async def test_an_example_recording_of_an_outage_pauses_at_key_events():
    session = find_recording("power-loss").open_session()
    async with drive(TotemvizApp(None, on_start=lambda app: app.session_opener.open_session(session))) as user:
        assert user.workspace.clock.speed > 1
        session.advance(session.now_ns)
        assert session.pause_reason is not None
        assert not session.cursor.at_end


def test_logs_with_several_incidents_open_at_the_one_that_the_report_is_about():
    with InputOpener() as opener:
        paths = [str(path) for path in (CASES / "post-seven-nodes-at-once").iterdir() if path.name != "case.toml"]
        session = open_session(opener.open_inputs(paths))
    incident = session.history.find_incident(session.cursor_time_ns)
    assert len({node for step in incident if step.kind == "powered_off" for node in step.nodes}) == 7


@pytest.mark.parametrize("pins_actions", [False, True])
def test_the_line_for_hidden_steps_has_the_time_that_the_next_delay_refers_to(pins_actions: bool) -> None:
    lines = [TimedTextLine("→ 1 s later", index, index * SECOND) for index in range(20)]
    _, marker, following, *_ = _select_text_lines(lines, 12, 8, pins_actions=pins_actions)
    assert marker.text.startswith("⋮")
    assert following.time_ns - marker.time_ns == SECOND


@pytest.mark.slow
async def test_comparison_says_which_card_the_simulation_lacks():
    async with drive(TotemvizApp(find_recording("recovery").open_session())) as user:
        await user.press("c")
        assert "The simulation also recovers the write" in user.text


def test_the_rows_that_a_wrapped_step_cannot_use_show_earlier_steps() -> None:
    lines = [TimedTextLine("step", index, is_continuation=index in (6, 7)) for index in range(10)]
    assert [line.event_id for line in _select_text_lines(lines, 4, 6, pins_actions=True)] == [0, 1, 2, 7, 8, 9]

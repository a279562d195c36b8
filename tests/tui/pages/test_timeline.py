"""Tests for the Timeline view in the running app."""

import pytest
from textual import events

from tests.model.analysis.histories import DEMOS
from tests.tui.harness import User, drive
from tests.tui.sessions import started
from totemviz.examples.recordings import find_recording
from totemviz.model.steps.layers import Picture
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import restore_session
from totemviz.sim import interventions as do
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import START_MENU
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.units import SECOND
from totemviz.views.names import Page
from totemviz.views.timeline.time_axis import TimeAxis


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
        await user.press("2")
        tiles = session.history.tiles
        timeout = next(tile for tile in tiles if tile.kind == "token_timeout")
        await user.click_text(f"+{(timeout.time_ns - tiles[0].time_ns) / SECOND:.1f} s")
        assert user.workspace.playback.step.is_about(timeout.event_id)
        step = user.workspace.playback.step
        for tile in reversed(tiles[: timeout.number - 1]):
            await user.press("up")
            if user.simulator.views.timeline.scene.selected_tile is None:  # The demo's write has no tile.
                await user.press("up")
            assert user.simulator.views.timeline.scene.selected_tile is tile
        await user.press(*["down"] * timeout.number, "enter")
        assert (user.simulator.page, user.workspace.playback.step) == (Page.CLUSTER, step)


@pytest.mark.slow
async def test_a_burst_of_keys_moves_by_as_many_steps_even_if_no_frame_is_drawn(monkeypatch):
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        await user.press("2", "home")
        monkeypatch.setattr(FrameThrottle, "draw_when_ready", lambda self, redraw: None)  # A slow connection
        await user.press("down", "down", "down")
        assert session.moment == session.cascade.steps[2].moment


@pytest.mark.slow
async def test_the_mouse_seeks_and_zooms_and_the_keys_zoom_and_scroll():
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        await user.press("2")
        fitted = get_axis(user)
        left = user.simulator.views.timeline.picture.left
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


async def test_dragging_sideways_moves_the_cursor_but_hovering_does_not():
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        await user.press("2")
        left = user.simulator.views.timeline.picture.left
        _, y = user.find("token wait")
        user.send_mouse(events.MouseDown, left + 20, y)
        columns = []
        for column, button in (30, 1), (40, 0):
            user.send_mouse(events.MouseMove, left + column, y, button, delta_x=10)
            await user.settle()
            columns.append(get_axis(user).to_column(session.cursor_time_ns))
        assert columns == [30, 30]


@pytest.mark.slow
async def test_one_key_cycles_through_the_comparisons_and_leaves_the_session_alone():
    session = run_demo_session(1, 16)
    digest = session.timeline.digest()
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        await user.wait_until(lambda: "C removed at +7.9 s" in user.text)
        assert user.find("MEASURED MODEL")[1] > user.find("ARTICLE MODEL")[1]
        notice = user.workspace.notice[:40]
        assert notice in user.text
        await user.press("1")
        assert notice not in user.text
        await user.press("2", "c")
        assert "Without “C disk hangs”" in user.text
        await user.wait_until(lambda: user.simulator.comparison.run.end_ns == 16 * SECOND)
        assert not user.simulator.comparison.run.history.tiles
        await user.press("c")
        assert user.text.count(" MODEL") == 1
    assert (session.timeline.digest(), len(session.branches)) == (digest, 1)


@pytest.mark.slow
async def test_a_new_user_sees_the_hung_disk_in_both_models_within_ten_keys():
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.press(*["down"] * START_MENU.index("menu.experiments"), "enter", "enter")
        await user.press("enter")
        await user.press("c")
        user.workspace.session.advance(95 * SECOND)  # Space does the same, at the speed of playback.
        user.workspace.refresh()
        await user.wait_until(user.simulator.comparison.update)
        await user.settle()
        for history, removed_s in (user.workspace.session.history, 77.4), (user.simulator.comparison.run.history, 7.9):
            times_s = {tile.kind: (tile.time_ns - history.tiles[0].time_ns) / SECOND for tile in history.tiles}
            assert (times_s["fenced"], times_s["removed"]) == pytest.approx((71.0, removed_s), abs=0.1)
        await user.wait_until(lambda: "+77.4 s" in user.text and "+7.9 s" in user.text)


@pytest.mark.slow
async def test_the_second_run_gets_the_faults_that_are_injected_later():
    session = run_demo_session(6, 2)
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        session.intervene(do.CutPower(node=3))
        user.workspace.refresh()
        await user.wait_until(lambda: user.text.count("loses power") == 2)


@pytest.mark.slow
async def test_a_comparison_shows_lanes_only_on_request():
    async with drive(TotemvizApp(run_demo_session(1, 15)), (80, 24)) as user:
        await user.press("c")
        await user.wait_until(lambda: "+7.9 s" in user.text)
        assert "removed" in user.text
        assert "membership" not in "".join(user.lines[3:])
        await user.press("v")
        assert "membership" in "".join(user.lines[3:])
        await user.click_text("v tiles")
        assert "membership" not in "".join(user.lines[3:])
        await user.press("a", "v")
        assert "v lanes" in user.lines[-1]


@pytest.mark.slow
async def test_another_branch_can_be_the_second_run():
    session = run_demo_session(3, 13)
    session.rewind(9 * SECOND)
    session.intervene(do.CutPower(node=2))
    session.advance(9 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        await user.press("c")
        model = user.simulator.comparison.run.history.start.host_model
        assert model == session.history.start.host_model, "without a disk fault, the other model comes last"
        await user.wait_until(lambda: "C removed at" in user.text.partition("Branch “main”")[2])
        session.switch_branch(session.branches[0])
        await user.press("right")
        assert "Branch “main”" not in user.text, "a branch isn't compared with itself"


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
                next(step.time_ns for step in history.tiles if step.kind == "removed")
                for history in (session.history, run.history)
            )
            assert abs(real - (simulated - run.origin_ns)) < SECOND


@pytest.mark.slow
async def test_why_shows_only_the_causes_and_keeps_them_while_stepping():
    session = run_demo_session(5, 25)
    async with drive(TotemvizApp(session)) as user:
        await user.press("y")
        view = user.simulator.views.timeline
        await user.wait_until(lambda: view.scene.explanation.rerun_progress is None)
        explanation = view.scene.explanation
        kinds = [reason.tile.kind for reason in explanation.reasons if reason.tile]
        assert {"partition", "expected_votes"} < set(kinds)
        assert kinds[-1] == "write_lost"
        for stop in reversed(view.scene.list_stops()):
            await user.press("up")
            assert session.cursor.position == stop.event_id
            assert view.scene.explanation == explanation


@pytest.mark.slow
async def test_one_key_lists_the_steps_that_the_main_chain_omits():
    session = run_demo_session(5, 25)
    async with drive(TotemvizApp(session)) as user:
        await user.press("a")
        steps = [session.history.describe(tile) for tile in session.history.tiles]
        assert all(step in user.text for step in steps)
        await user.press("a")
        assert not all(step in user.text for step in steps)


@pytest.mark.slow
async def test_a_recorded_picture_waits_for_the_whole_run(monkeypatch: pytest.MonkeyPatch) -> None:
    from tests.manual.pictures import start_ha_cluster
    from tests.tui.key_recorder import record_keys
    from totemviz.tui.pages import timeline

    simulation = start_ha_cluster()
    monkeypatch.setattr(timeline, "EVENTS_PER_FRAME", len(simulation.timeline) // 20)
    async with record_keys(simulation) as recorder:
        await recorder.press("2")
        assert not recorder.app.screen.query(timeline.TimelineView).first().scene.is_behind


@pytest.mark.slow
async def test_why_explains_the_current_step_even_if_others_share_its_instant():
    session = run_demo_session(3, 15)
    async with drive(TotemvizApp(session)) as user:
        for _ in range(5):
            await user.press("1", "left")
            while not user.workspace.playback.step.spans:  # The rack also has steps that aren't part of the cascade.
                await user.press("left")
            span_id = user.workspace.playback.step.spans[0].id
            await user.press("y")
            tile = next(tile for tile in session.history.tiles if tile.event_id == span_id)
            assert f"“{session.history.describe(tile)}”" in user.text


async def test_the_notice_about_the_zoom_stays_in_its_view():
    async with drive(TotemvizApp(run_demo_session(3, 4))) as user:
        await user.press("3", "z")
        assert user.workspace.notice
        await user.press("1")
        assert not user.workspace.notice


async def test_why_pauses_playback_so_that_its_answer_appears():
    async with drive(TotemvizApp(started())) as user:
        await user.press("2", "space", "y")
        assert not user.workspace.playback.is_moving
        assert user.simulator.views.timeline.scene.explanation is not None


@pytest.mark.slow
@pytest.mark.parametrize("wait_s", [0, 2])
async def test_why_shows_a_lost_message_in_the_sequence_view(wait_s: int):
    session = started()
    session.intervene(do.DropMessage(target=2))
    session.intervene(do.SendMessage(node=1))
    session.advance(2 * SECOND)
    resend = next(event for event in session.timeline if getattr(event.body, "resent", ()))
    if not wait_s:
        session.seek(resend.id, resend.time_ns)
    moment = session.moment
    async with drive(TotemvizApp(session), (80, 24)) as user:
        user.workspace.picture = Picture.RING
        await user.press("y")
        assert user.simulator.page is Page.SEQUENCE
        assert all(word in user.text for word in ("✕", "B requests", "resends its copy"))
        await user.press("escape")
        assert (user.simulator.page, session.moment) == (Page.CLUSTER, moment)

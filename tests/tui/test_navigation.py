"""Moving through time and between the views, with the keyboard and with the mouse."""

from itertools import count
from types import SimpleNamespace

import pytest
from textual import events
from textual.widgets import Tooltip

from tests.tui.harness import drive
from tests.tui.sessions import partition, started
from tests.views.synthetic import recording
from totemviz.jobs import Job
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.steps.sizes import StepSize
from totemviz.session.session import Session
from totemviz.sim.interventions import CutPower
from totemviz.tui.app import TotemvizApp
from totemviz.tui.widgets import dialogs
from totemviz.tui.widgets.dialogs import PROGRESS_DELAY_S, ProgressDialog
from totemviz.tui.workspace.playback import Playback
from totemviz.units import MS, SECOND
from totemviz.views.names import DETAILS_PAGES, Page


@pytest.mark.slow
async def test_arrow_keys_step_by_the_chosen_size() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("s", "down", "enter")
        assert user.workspace.playback.step_size is StepSize.HOP
        assert "s by hop" in user.text
        start = session.cursor.position
        holder = session.cursor.state.token.node
        await user.press("right")
        assert session.cursor.state.token.node == holder % 3 + 1
        await user.press("left")
        assert session.cursor.position == start


@pytest.mark.slow
async def test_going_to_a_distant_time_stops_at_the_event_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("totemviz.tui.workspace.playback.MAX_EVENTS_PER_PLAY", 3000)
    async with drive(TotemvizApp(session := started())) as user:
        before = len(session.timeline)
        await user.press("g")
        await user.submit("100h")
        await user.wait_until(lambda: user.workspace.notice)
        assert "events to limit memory use" in user.text
        assert "membership protocol" not in user.workspace.notice
        assert 3000 < len(session.timeline) - before < 5000
        assert session.cursor.at_end


@pytest.mark.slow
async def test_next_and_previous_problem_leave_the_current_problem() -> None:
    session = started()
    for node in (3, 2):
        session.intervene(CutPower(node=node))
        session.advance(10 * SECOND)
    session.rewind(30 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        visited = []
        for command in ("problem.next", "problem.next", "problem.next", "problem.back"):
            await user.command(command)
            visited.append(session.cursor_time_ns)
        assert visited[0] < visited[1] < visited[2]
        assert visited[3] == visited[1]


async def test_space_runs_and_pauses_and_no_frame_timer_remains() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        start_ns = session.cursor_time_ns
        timers = set(user.simulator._timers)
        await user.press("+", "space")
        await user.wait_until(lambda: session.cursor_time_ns > start_ns and "▶" in user.lines[0])
        await user.press("space")
        assert "‖ pace 2×" in user.lines[0]
        assert not [timer for timer in set(user.simulator._timers) - timers if timer._task is not None]


@pytest.mark.slow
@pytest.mark.parametrize(("speed", "backward"), [(1.0, False), (0.001, False), (2.0, True)])
async def test_playback_moves_an_idle_ring_in_proportion_to_real_time(speed: float, backward: bool) -> None:
    async with drive(TotemvizApp(session := started())) as user:
        real_s = [0.0]
        playback = Playback(user.workspace, lambda: real_s[0])
        playback.speed = speed
        start_ns = session.cursor_time_ns
        playback.play(backward=backward)
        for _ in range(4):
            real_s[0] += 0.125
            playback.play_frame()
            assert playback.is_moving
        assert playback.clock_speed == pytest.approx(speed)
        playback.pause()
        assert session.cursor_time_ns - start_ns == (-1 if backward else 1) * round(speed * 500 * MS)


@pytest.mark.slow
async def test_playback_reports_lag_instead_of_blocking_a_frame() -> None:
    async with drive(TotemvizApp(started())) as user:
        playback = Playback(user.workspace, count(step=0.05).__next__)
        playback.speed = 1000
        playback.play()
        playback.play_frame()
        assert playback.is_moving and playback.is_lagging
        playback.pause()


@pytest.mark.slow
async def test_go_to_accepts_times_offsets_numbers_and_words() -> None:
    async with drive(TotemvizApp(session := started())) as user:

        async def go_to(target: str) -> None:
            await user.press("g")
            await user.submit(target)

        await go_to("3s")
        assert session.cursor_time_ns == 3 * SECOND
        await go_to("0:03.0")
        assert (user.app.screen, session.cursor_time_ns) == (user.simulator, 3 * SECOND)
        await go_to("-500ms")
        assert session.cursor_time_ns == 2500 * MS
        await go_to("#7")
        assert session.cursor.position == 6
        await go_to("membership_installed")
        assert type(session.cursor.event.body).__name__ == "MembershipInstalled"
        await go_to("#99999999")
        assert "There is no event #99999999" in user.text
        await user.press("escape")
        await go_to("node_fenced")
        assert "No later event that has been simulated so far" in user.text
        await user.press("escape")
        await go_to("1e9")
        assert "'1e9' is not a duration" in user.text


@pytest.mark.slow
async def test_breakpoint_pauses_a_jump_and_can_be_deleted() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.command("breakpoints")
        await user.press("enter")
        await user.submit("time >= 3s")
        await user.press("escape", "g")
        await user.submit("5s")
        assert 3 * SECOND <= session.cursor_time_ns < 4 * SECOND
        assert "Paused:" in user.text
        await user.command("breakpoints")
        await user.press("down", "d")
        assert not session.breakpoints


@pytest.mark.slow
@pytest.mark.parametrize(("duration_s", "has_dialog"), [(0.75, False), (1.25, True)])
async def test_progress_dialog_appears_only_after_a_second(monkeypatch, duration_s: float, has_dialog: bool) -> None:
    clock = SimpleNamespace(now_s=0.0, monotonic=lambda: clock.now_s)
    monkeypatch.setattr(dialogs, "time", clock)
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", PROGRESS_DELAY_S)  # Other tests never get a dialog.

    def work() -> Job[str]:
        while clock.now_s < duration_s:
            clock.now_s += 0.25
            yield clock.now_s / duration_s
        return "done"

    async with drive(TotemvizApp(started())) as user:
        results: list[str] = []
        user.workspace.run_job(work(), results.append)
        assert isinstance(user.app.screen, ProgressDialog) is has_dialog
        await user.wait_until(lambda: results == ["done"] and user.app.screen is user.simulator)


@pytest.mark.slow
async def test_long_job_shows_progress_and_can_be_canceled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 0.0)
    async with drive(TotemvizApp(session := started())) as user:
        start_ns = session.now_ns
        user.send_keys("g", *"90000s", "enter")
        await user.wait_until(lambda: isinstance(user.app.screen, ProgressDialog) and session.now_ns > start_ns)
        await user.press("escape")
        assert "Canceled" in user.text
        assert start_ns < session.cursor.state.time_ns == session.timeline[-1].time_ns
        user.send_keys("g", *"+1s", "enter")
        target_ns = session.cursor_time_ns + SECOND
        await user.wait_until(lambda: session.cursor_time_ns == target_ns and user.app.screen is user.simulator)


async def test_end_of_a_recording_is_explained() -> None:
    async with drive(TotemvizApp(Session(recording().timeline))) as user:
        await user.press("end", "right")
        assert "end of the recording" in user.text
        await user.press("space")
        assert "end of the recording" in user.text


@pytest.mark.slow
async def test_problem_commands_go_to_the_membership_change() -> None:
    async with drive(TotemvizApp(session := partition())) as user:
        end_ns = session.cursor_time_ns
        await user.command("problem.back")
        assert 2 * SECOND < session.cursor_time_ns < end_ns


async def test_tab_cycles_the_pages_and_the_details_view_remembers_its_page() -> None:
    async with drive(TotemvizApp(started())) as user:
        for page in (*DETAILS_PAGES, *DETAILS_PAGES[:2]):
            await user.press("tab")
            assert user.simulator.page is page
        await user.press("3", "4")
        assert user.simulator.page is DETAILS_PAGES[1]
        assert user.workspace.session.panel == DETAILS_PAGES[1]


@pytest.mark.slow
async def test_filter_takes_letters_and_escape_clears_it() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.command("filter")
        await user.submit("B quorum_changed")
        assert user.simulator.page is Page.EVENTS
        index = user.simulator.views.visible_content.index
        assert {user.workspace.session.timeline[index.get_event_id(row)].node for row in range(len(index))} == {2}
        await user.press("escape")
        assert len(user.simulator.views.visible_content.index) == len(user.workspace.session.timeline)


async def test_event_list_is_browsed_without_moving_until_enter() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        position = session.cursor.position
        await user.press("4", "up", "up")
        assert session.cursor.position == position
        await user.press("enter")
        assert session.cursor.position == position - 2


@pytest.mark.slow
async def test_copy_view_copies_what_is_on_the_screen() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.command("copy")
        assert all(name in user.app.clipboard for name in ("pve1", "pve3", "multicast"))


async def test_mouse_selects_nodes_opens_faults_and_switches_views() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.click_text("B pve2")
        assert user.simulator.selected_node == 2
        await user.press("escape")
        await user.click_text("C pve3", button=3)
        await user.click_text("power to C")
        assert session.world.applied[0].node == 3
        await user.click_text("3 Sequence")
        assert user.simulator.page is Page.SEQUENCE
        await user.click_text("x fault")
        await user.click_text("esc cancel")
        assert user.app.screen is user.simulator
        await user.click_text("4 Details")
        await user.click_text("Packet")
        assert user.simulator.page is Page.PACKET


@pytest.mark.slow
async def test_click_outside_closes_a_menu_but_not_a_prompt() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("s")
        await user.click(0, 1)
        assert user.app.screen is user.simulator
        await user.press("x", *"save", "enter")
        await user.click(0, 1)
        assert "Path in /etc/pve" in user.text


@pytest.mark.slow
async def test_hovering_over_a_term_explains_it() -> None:
    async with drive(TotemvizApp(started())) as user:
        user.send_mouse(events.MouseMove, *user.find("logical ring"), 0)
        await user.wait_until(lambda: user.simulator.query_one(Tooltip).display)
        assert GLOSSARY["ring"] in str(user.simulator.query_one(Tooltip).render())


@pytest.mark.slow
async def test_dragging_the_time_bar_moves_the_cursor() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        y = user.simulator.scrubber.region.y
        times_ns = []
        for kind, x in (events.MouseDown, 10), (events.MouseMove, 40), (events.MouseUp, 40), (events.MouseMove, 3):
            user.send_mouse(kind, x, y)
            await user.settle()
            times_ns.append(session.cursor_time_ns)
        assert times_ns[0] < times_ns[1] == times_ns[3]


async def test_escape_clears_the_selection_before_it_leaves() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("up")
        assert user.simulator.selected_node == 3
        await user.press("escape")
        assert (user.simulator.selected_node, user.app.screen) == (0, user.simulator)
        await user.press("escape")
        assert "Return to where you were" in user.text
        await user.press("enter")
        assert user.app.screen is user.simulator


@pytest.mark.slow
async def test_details_pages_scroll_with_the_keys_and_the_wheel() -> None:
    async with drive(TotemvizApp(started()), (80, 16)) as user:
        await user.command("tab.node")
        page = user.simulator.views.visible_content
        before = user.lines
        y = page.region.y
        await user.press("down", "down")
        assert page.show_vertical_scrollbar and user.lines[y][:60] == before[y + 2][:60]
        await user.command("tab.events")
        page = user.simulator.views.visible_content
        before = user.lines
        user.send_mouse(events.MouseScrollUp, 10, y + 1, 0)
        await user.wait_until(lambda: page.scroll_y < page.max_scroll_y)
        await user.settle()
        assert user.lines[y][:60] != before[y][:60]


@pytest.mark.slow
async def test_the_clock_and_the_time_axes_are_up_to_date_after_every_step() -> None:
    async with drive(TotemvizApp(started()), (200, 60)) as user:
        screen = user.simulator
        skipped = 0
        for key in [*["right"] * 5, "x", "enter", *["right"] * 9, *["left"] * 12]:
            await user.press(key)
            context = screen.render_context
            skipped += context.only_stage_changed
            for widget in (screen.header, screen.scrubber):
                shown = widget.canvas
                expected = widget.draw(context, *widget.size)
                assert all(shown.has_same_row(expected, y) for y in range(shown.height)), (widget, context.position)
        assert skipped

"""The keys that step and play, and the picture that they follow."""

import time

import pytest
from textual import events

from tests.tui.harness import User, drive, open_sandbox
from tests.tui.stepping import HANG, act, open_example
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.model.steps.layers import Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import StepKind
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.tui.app import TotemvizApp
from totemviz.tui.workspace import playback
from totemviz.tui.workspace.playback import Motion
from totemviz.units import MS


@pytest.fixture(autouse=True)
def fast_frames(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 200)


async def list_states(user: User, key: str, count: int) -> list[State]:
    states = []
    for _ in range(count):
        await user.press(key)
        states.append(user.workspace.playback.step.spans[0].state)
    return states


@pytest.mark.slow
async def test_picture_changes_only_when_the_user_acts_or_asks() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        workspace = user.workspace
        await act(user, HANG, keeps_picture=True)
        assert (workspace.picture, workspace.playback.step.kind) == (Picture.RACK, StepKind.ACTION)
        assert "v ring" in user.lines[-1]
        moment = workspace.session.moment
        await user.press("v")
        assert (workspace.picture, workspace.session.moment) == (Picture.RING, moment)
        assert "page cache" not in user.text

        await user.press("w", "right")
        assert workspace.picture is Picture.RACK
        nodes = user.simulator.views.visible_content.scene.nodes
        assert nodes[1].corosync.detail and nodes[3].disk.state.kind == State.DISK_HUNG, "both are drawn"
        await act(user, do.CutPower(node=2))
        await user.press(*["right"] * 6)
        assert workspace.picture is Picture.RACK


@pytest.mark.slow
async def test_ring_marks_a_change_that_it_does_not_draw() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await act(user, do.CutPower(node=3), keeps_picture=True)
        await user.press("right")
        assert user.workspace.picture is Picture.RING
        assert user.workspace.playback.step.spans[0].state is State.GUEST_DOWN
        assert "» VM 130" in user.text


@pytest.mark.slow
async def test_down_key_of_the_timeline_simulates_the_next_step() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await act(user, HANG)
        await user.press("2")
        assert await list_states(user, "down", 2) == [State.PMXCFS_BLOCKED, State.WATCHDOG_OVERDUE]


@pytest.mark.slow
async def test_lap_that_includes_a_wait_ends_where_it_began(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "MAX_SKIPPED_WAIT_NS", MS)
    async with drive(open_sandbox(), (80, 24)) as user:
        user.workspace.playback.step_size = StepSize.LAP
        node = user.workspace.state.visit.node
        await user.press("right")
        assert user.workspace.state.visit.node == node


@pytest.mark.slow
async def test_end_of_a_demo_offers_the_comparison() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        workspace = user.workspace
        await act(user, HANG)
        workspace.picture = Picture.RACK
        workspace.session.demo_end_ns = 20_000 * MS
        for _ in range(100):
            if not workspace.session.is_demo_unfinished:
                break
            await user.press("right")
        assert workspace.playback.step.kind is StepKind.OUTCOME
        assert HostModel.ARTICLE in workspace.notice


@pytest.mark.slow
async def test_second_press_skips_a_wait_and_a_third_does_not_pass_the_step(monkeypatch: pytest.MonkeyPatch) -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        workspace = user.workspace
        await act(user, HANG)
        assert await list_states(user, "right", 1) == [State.PMXCFS_BLOCKED]
        await user.press("right")
        assert workspace.playback.step.kind is StepKind.UNAFFECTED_TOKEN
        assert await list_states(user, "right", 1) == [State.WATCHDOG_OVERDUE]
        headline = user.simulator.narration.sentences[0]
        monkeypatch.setattr(playback, "PRESS_BUDGET_S", 0.0)  # This computer is too slow to skip the wait at once.
        with user.app._context():
            workspace.playback.step_forward()
            assert (workspace.playback.motion, workspace.headline) == (Motion.WAITING, headline)
            workspace.playback.step_forward()
            assert workspace.playback.motion is Motion.SKIPPING
            workspace.playback.step_forward()
        await user.settle()
        assert workspace.playback.step.spans[0].state is State.WATCHDOG_EXPIRED


@pytest.mark.slow
@pytest.mark.parametrize("interval_s", [0.0, 0.03, 0.2])
async def test_presses_during_a_wait_lead_to_only_one_step(monkeypatch, interval_s: float) -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await act(user, HANG)
        for _ in range(3):  # After these steps, the long wait for the watchdog begins.
            await user.press("right")
        monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 1 / 3600)  # No frame passes until all keys have arrived.
        monkeypatch.setattr(playback, "PRESS_BUDGET_S", 0.0)
        stepper = user.workspace.stepper
        start = stepper.session.moment
        start_s = time.monotonic() + 60
        for number in range(8):
            key = events.Key("right", None)
            key.time = start_s + number * interval_s
            user.app.post_message(key)
        await user.wait_for_input()
        while user.workspace.playback.is_moving:
            user.workspace.playback.play_frame()
        assert stepper.back()
        assert stepper.session.moment == start


def list_held_key_times_s(delay_s: float, count: int) -> list[float]:
    return [0.0, *(delay_s + number / 30 for number in range(count))]


SPACE_PRESSES = [
    (list_held_key_times_s(0.25, 20), 1),
    (list_held_key_times_s(0.66, 21), 1),
    (list_held_key_times_s(1 / 30, 3), 1),
    ([0.0, 0.5, 0.53, 0.7, 0.7, 0.7, 0.73], 1),  # The connection delays some repeats.
    ([*list_held_key_times_s(0.5, 10), 1.2], 2),
    ([0.0, 0.0], 2),
    ([0.0, 0.08], 2),
    ([0.0, 0.4], 2),
    ([0.0, 0.15, 0.3, 0.45], 4),
]
"""The times at which the terminal sends Space, and how many presses they are."""


@pytest.mark.slow
async def test_held_space_counts_as_one_press(monkeypatch) -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        toggles = []
        monkeypatch.setattr(user.workspace.playback, "toggle_play", lambda **options: toggles.append(options))
        for times_s, press_count in SPACE_PRESSES:
            for time_s in times_s:
                key = events.Key("space", " ")
                key.time = time_s
                user.app.post_message(key)
            await user.settle()
            assert len(toggles) == press_count, times_s
            toggles.clear()
            await user.press("1")  # Another key ends the series.


@pytest.mark.slow
async def test_held_space_repeats_in_a_text_field() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.command("goto")
        for time_s in list_held_key_times_s(0.5, 4):
            key = events.Key("space", " ")
            key.time = time_s
            user.app.post_message(key)
        await user.settle()
        assert user.app.focused.value == " " * 5


@pytest.mark.slow
def test_burst_after_a_single_press_is_not_a_held_key() -> None:
    queue = TotemvizApp().input_queue
    for time_s in 0.0, *[0.2] * 5:
        key = events.Key("right", None)
        key.time = time_s
        queue.admit(key)
    assert not queue.is_key_held


@pytest.mark.slow
async def test_footer_of_a_recording_offers_the_next_problem() -> None:
    async with drive(open_example("hung-disk"), (80, 24)) as user:
        await user.press("1", "v")
        assert "] next problem" in user.lines[-1]
        await user.press("]")
        problems = user.workspace.state.spans.list_problems(user.workspace.session.cursor_time_ns)
        assert State.WATCHDOG_EXPIRED in {span.state for span in problems}


@pytest.mark.slow
async def test_recording_reaches_the_fence_and_the_timeline_has_the_same_steps() -> None:
    async with drive(open_example("hung-disk"), (80, 24)) as user:
        await user.press("1")
        states = await list_states(user, "right", 8)
        assert State.FENCED in states
        await user.press("2")
        assert await list_states(user, "up", 7) == states[-2::-1]

        await user.press("1", "v")
        notices = []
        for _ in range(12):
            await user.press("right")
            notices.append(user.workspace.notice)
        assert sum("pve1" in notice for notice in notices) == 1, "only pve1 was captured"


@pytest.mark.slow
@pytest.mark.parametrize("view", "134")
async def test_resize_is_harmless_while_a_slow_terminal_delays_the_redraw(
    view: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with drive(open_sandbox()) as user:
        await user.press("w", "right", view)
        assert user.simulator.render_context.step.kind is StepKind.WRITE
        monkeypatch.setattr(user.app.throttle, "draw_when_ready", lambda redraw: None)
        await user.press("right")
        assert user.workspace.state.write_step is None
        await user.resize(100, 30)
        await user.wait_until(lambda: user.simulator.narration.canvas.width == 100)
        assert user.app.is_running


async def test_a_step_from_a_later_lost_message_of_a_recording_leads_to_its_request() -> None:
    session = find_recording("packet-loss").open_session()
    async with drive(TotemvizApp(session)) as user:
        await user.press("1", "end", "g", *"13.410075s", "enter", *["right"] * 8)
        assert "adds message 73" in user.text


@pytest.mark.slow
async def test_test_messages_are_numbered() -> None:
    async with drive(open_sandbox()) as user:
        await user.press("m", "m")
        assert [action.number for action in user.workspace.simulation.world.applied] == [1, 2]


@pytest.mark.slow
async def test_a_test_message_is_labeled_with_its_text() -> None:
    async with drive(open_sandbox()) as user:
        user.workspace.simulation.intervene(do.SendMessage(node=1, number=2))
        user.workspace.simulation.advance(MS)
        await user.press("3")
        assert "hello #2" in user.text


@pytest.mark.slow
@pytest.mark.parametrize(("count", "label"), [(2, "hello, hello #2"), (4, "hello and 3 more")])
async def test_a_multicast_is_labeled_with_all_its_test_messages(count: int, label: str) -> None:
    async with drive(open_sandbox()) as user:
        await user.press("i", *["m"] * count)
        for _ in range(3):
            if "multicasts" not in user.text:
                await user.press("right")
        assert f"It carries {count} test messages" in user.text
        assert any("payload" in line and label in line for line in user.lines)
        assert f": hello +{count - 1}" in user.text, "the ring has room for a short label"
        await user.press("3")
        assert label in user.text


@pytest.mark.slow
async def test_footer_offers_to_drop_a_message_at_80_columns() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("m", "right")
        assert all(hint in user.lines[-1] for hint in ("d drop", "i inspect", "q quit"))

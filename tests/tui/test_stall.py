"""Tests of the stall screen and of the lessons that run on it. The screen's clock is a fake one."""

import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_player import answer_question, finish_phase, open_lesson, play_live_task
from tests.tui.snapshots import assert_matches_at_sizes
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.progress import ProgressStore
from totemviz.activities.stall.disk_chain import Stage
from totemviz.activities.stall.run import FAST_SPEED, MAX_FRAME_S, READING_TIME_S, StallRun
from totemviz.activities.stall.text import choose_note
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.sim.host.threads import HostModel
from totemviz.tui.app import TotemvizApp
from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.settings import Settings
from totemviz.tui.stall.screen import StallScreen
from totemviz.tui.start_screen import StartScreen
from totemviz.tui.widgets.dialogs import PromptDialog
from totemviz.units import MS, SECOND

SMALL = (80, 24)
SIZES = [(45, 30), SMALL, (120, 40), (200, 60)]
LIVE_STEP_AND_RECORDING = """
title = "From a live step to a recording"
summary = "Is the recording drawn?"

[[steps]]
title = "Stall the disk"
live = { show = "article", until = "stuck" }
text = "This step runs in real time."
task = "Watch the token."
why = "The token is stuck."

[[steps]]
title = "Watch the recording"
recording = "one-write"
text = "This step shows a recording."
task = "Press {key:play}."
check = [{ event = "messages_multicast" }]
why = "A node has sent a message."
"""


class FakeClock:
    """The real time as the stall screen sees it. It advances only when a test plays frames."""

    def __init__(self) -> None:
        self.now_s = 0.0

    async def play(self, user: User, until: Callable[[], object], frame_s: float = 0.2) -> None:
        """Play frames until a condition is true."""
        for _ in range(1000):
            if until():
                await user.settle()
                return
            self.now_s += frame_s
            user.app.screen.play_frame()
        raise AssertionError(user.text)

    async def wait(self, user: User, duration_s: float) -> None:
        end_s = self.now_s + duration_s
        await self.play(user, lambda: self.now_s >= end_s)


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> FakeClock:
    fake = FakeClock()
    monkeypatch.setattr("totemviz.tui.stall.screen.monotonic", lambda: fake.now_s)
    monkeypatch.setattr("totemviz.tui.stall.screen.FRAME_S", 3600)  # The test plays the frames.
    return fake


def open_stall(settings: Settings | None = None) -> TotemvizApp:
    return TotemvizApp(settings=settings, on_start=lambda app: app.activities.open_stall())


def list_stages(run: StallRun) -> list[Stage]:
    return [cluster.chain.stage for cluster in run.clusters]


class FinishedStall(NamedTuple):
    """A run whose disk was never released, with the time and the stages after each change. Tests must not change it."""

    run: StallRun
    changes: list[tuple[int, list[Stage]]]


@cache
def finish_stall(filesystem: FileSystem) -> FinishedStall:
    run = StallRun(filesystem=filesystem)
    run.toggle_disk()
    changes = []
    while not run.has_ended:
        if run.tick():
            changes.append((run.now_ns, list_stages(run)))
    return FinishedStall(run, changes)


def open_ending(filesystem: FileSystem = FileSystem.EXT4, settings: Settings | None = None) -> TotemvizApp:
    run = finish_stall(filesystem).run
    return TotemvizApp(settings=settings, on_start=lambda app: app.activities.stalls.open(run))


async def skip_until(user: User, condition: Callable[[], object]) -> None:
    for _ in range(20):
        if condition():
            return
        await user.press("right")
    raise AssertionError(user.text)


async def test_menu_opens_the_screen_and_a_click_stalls_and_releases_the_disk(clock: FakeClock) -> None:
    async with drive(TotemvizApp(start_screen=True), SMALL) as user:
        await user.press("down", "down", "enter")
        run = user.app.screen.run
        start_ns = run.now_ns
        await user.click_text("disk ═")
        await clock.wait(user, 1)
        assert run.is_stalled
        assert run.now_ns == start_ns, "without animations, the clock is paused, and a stall doesn't start it"

        await user.press("space")
        await clock.play(user, lambda: run.clusters[0].chain.stage is Stage.TIMED_OUT)
        await user.click_text("disk ═")
        await clock.play(user, lambda: run.is_healthy)
        assert re.search(r"3\.\d s to spare", user.text)

        await user.press("question_mark")
        assert "live simulation" in user.text
        assert "Legend" not in user.text
        await user.press("escape", "escape")
        assert isinstance(user.app.screen, StartScreen)


@pytest.mark.nightly
async def test_clock_announces_that_it_speeds_up_and_slows_down_for_the_last_chance(clock: FakeClock) -> None:
    async with drive(open_stall(), SMALL) as user:
        run = user.app.screen.run
        await user.press("space", "x")
        await clock.play(user, lambda: list_stages(run) == [Stage.REMOVED, Stage.OVERDUE])
        changed_s = clock.now_s
        await clock.wait(user, 3)
        assert run.speed == 1
        assert re.search(r"10× speed in \d s", user.text)
        await clock.play(user, lambda: run.speed == FAST_SPEED)
        assert clock.now_s - changed_s >= READING_TIME_S - 0.2
        await clock.play(user, lambda: run.speed == 1)
        assert re.search(r"watchdog .* expires in (5\.9|6\.0) s", user.text)

        await clock.play(user, lambda: not run.can_toggle)
        assert not re.search("x release|Press x", user.text)
        await user.press("x")
        await clock.play(user, lambda: run.has_ended)
        assert run.is_stalled
        assert choose_note(run) in " ".join(user.text.split())


@pytest.mark.slow
def test_clock_never_speeds_up_without_notice_after_a_pause() -> None:
    run = StallRun([HostModel.MEASURED])
    run.toggle_disk()
    while not (watchdog := run.clusters[0].chain.watchdog) or watchdog.end_ns - run.now_ns > 13 * SECOND:
        run.tick()
    run.set_paused(False)
    notices = []
    while run.speed == 1:
        notices.append(run.fast_in_s)
        run.play(0.2)
    assert None not in notices


@pytest.mark.slow
async def test_slow_computer_slows_the_clock_and_shows_every_state(clock: FakeClock) -> None:
    expected = finish_stall(FileSystem.EXT4).changes
    async with drive(open_stall(), SMALL) as user:
        run = user.app.screen.run
        await user.press("x", "space")
        start_ns = run.now_ns
        await clock.play(user, lambda: clock.now_s >= 15, frame_s=5)
        assert run.now_ns - start_ns <= 3 * MAX_FRAME_S * SECOND
        assert "slowed" in user.lines[-2]
        shown = []
        await clock.play(user, lambda: shown.append((run.now_ns, list_stages(run))) or run.has_ended, frame_s=5)
        assert [state for state in expected if state[0] > shown[0][0] and state not in shown] == []


@pytest.mark.slow
async def test_stall(snapshot: SnapshotAssertion) -> None:
    async with drive(open_stall(), SMALL) as user:
        run = user.app.screen.run
        await user.press("x")
        await skip_until(user, lambda: run.clusters[0].chain.stage is Stage.TIMED_OUT)
        await assert_matches_at_sizes(user, snapshot, "timeout", SIZES)
    async with drive(open_ending(), SMALL) as user:
        await assert_matches_at_sizes(user, snapshot, "ending", SIZES)


@pytest.mark.nightly
async def test_without_ha_the_real_node_stays_a_member_and_recovers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with drive(open_stall(Settings(keys={"fault": "f", "lesson.hint": "j"})), SMALL) as user:
        await user.press("j", "f")
        run = user.app.screen.run
        await skip_until(user, lambda: run.has_ended)
        assert list(run.clusters[1].list_dominoes()) == [State.DISK_HUNG, State.PMXCFS_BLOCKED]
        await user.press("f")
        await skip_until(user, lambda: run.is_healthy)
        await user.press("r")
        assert (user.app.screen.run.has_ha, user.app.screen.run.stalled_ns) == (False, None)


@pytest.mark.slow
async def test_key_or_click_switches_the_file_system_of_the_lower_cluster() -> None:
    async with drive(open_stall(), SMALL) as user:
        await user.press("z", "h", "x", "r")
        run = user.app.screen.run
        assert [cluster.simulation.scenario.filesystem for cluster in run.clusters] == ["ext4", "zfs"]
        assert not run.has_ha
        await user.click_text("(ZFS)")
        assert "(ext4)" in user.text
        assert (user.app.screen.run.filesystem, user.app.screen.run.has_ha) == (FileSystem.EXT4, False)


@pytest.mark.slow
async def test_stall_on_zfs(snapshot: SnapshotAssertion) -> None:
    async with drive(open_stall(), SMALL) as user:
        await user.press("z", "x")
        run = user.app.screen.run
        await skip_until(user, lambda: run.clusters[0].chain.is_removed)
        await assert_matches_at_sizes(user, snapshot, "log", SIZES)
    async with drive(open_ending(FileSystem.ZFS), SMALL) as user:
        await assert_matches_at_sizes(user, snapshot, "ending", SIZES)


@pytest.mark.slow
async def test_rescue_on_zfs(snapshot: SnapshotAssertion) -> None:
    async with drive(open_stall(), SMALL) as user:
        await user.press("z", "x")
        run = user.app.screen.run
        await skip_until(user, lambda: run.clusters[1].chain.watchdog)
        await user.press("x")
        await skip_until(user, lambda: run.has_ended)
        await assert_matches_at_sizes(user, snapshot, "ending", [(45, 30), SMALL])
        await user.press("x")
        assert run.is_stalled
        assert "writes on C" in user.text


@pytest.mark.slow
async def test_ending_does_not_offer_a_key_that_the_user_has_reassigned() -> None:
    async with drive(open_ending(settings=Settings(keys={"step.next": "right,l"})), (120, 40)) as user:
        assert "Ctrl+P ▸ All lessons" in user.text


@pytest.mark.slow
async def test_ending_leads_to_the_lessons() -> None:
    async with drive(open_ending(), SMALL) as user:
        assert "l lessons" in user.lines[-1]
        await user.press("l", "enter")
        assert user.app.screen is user.simulator
        assert user.workspace.lesson is not None


@pytest.mark.slow
async def test_enter_opens_nothing_before_the_first_stall() -> None:
    async with drive(open_stall(), SMALL) as user:
        await user.press("enter")
        assert isinstance(user.app.screen, StallScreen)


@pytest.mark.slow
@pytest.mark.parametrize("filesystem", [pytest.param(FileSystem.EXT4, marks=pytest.mark.nightly), FileSystem.ZFS])
async def test_enter_opens_the_same_run_in_the_simulator_and_escape_returns(filesystem: FileSystem) -> None:
    async with drive(open_ending(filesystem), SMALL) as user:
        run = user.app.screen.run
        for cluster, keys in zip(run.clusters, (["up"], []), strict=True):
            await user.press("enter", *keys, "enter")
            await user.wait_until(lambda: not user.workspace.playback.is_booting)
            simulation = user.workspace.simulation
            assert simulation.scenario.host_model is cluster.model
            assert simulation.cursor_time_ns == cluster.list_stalls()[0].start_ns
            simulation.advance(simulation.demo_end_ns - simulation.cursor_time_ns + SECOND)
            for state in State.REMOVED, State.FENCED:
                span = next(span for span in simulation.cursor.state.spans if span.state is state)
                assert span.start_ns == pytest.approx(cluster.list_dominoes()[state].start_ns, abs=100 * MS)
            await user.press("escape")
            assert user.app.screen.run is run


async def test_dial_is_one_key_away() -> None:
    async with drive(open_stall(), SMALL) as user:
        run = user.app.screen.run
        await user.press("d")
        assert list(user.app.screen.experiment.dial.chains) == [HostModel.ARTICLE, HostModel.MEASURED]
        await user.press("escape")
        assert user.app.screen.run is run


# Lessons


@pytest.mark.slow
async def test_rescue_that_is_too_early_or_too_late_gets_feedback_and_another_try(clock: FakeClock) -> None:
    async with drive(open_lesson("domino"), SMALL) as user:
        user.app.animation_level = "full"
        lesson = user.workspace.lesson
        await user.press("x")
        assert not lesson.live.run.is_stalled, "the question comes first"
        await user.click_text("No node")
        await user.press("x")
        await clock.play(user, lambda: lesson.phase is Phase.EXPLAIN)
        await user.press("enter")
        start_ns = lesson.live.run.now_ns
        await clock.wait(user, 10)
        assert lesson.live.run.now_ns > start_ns, "the rescue doesn't start paused"
        assert lesson.live.run.is_healthy, "the countdown waits until the learner has read the task"

        await user.press("x")
        await clock.wait(user, 1)
        await user.press("x")
        await clock.wait(user, 1)
        await user.press("h")
        assert "too early" in user.text
        assert "Hint" in user.text, "the next press of h would complete the task"
        await user.press("x")
        await clock.wait(user, 9)
        await user.press("x")
        await clock.play(user, lambda: lesson.live.run.is_healthy)
        assert "too late" in user.text
        await user.press("r")
        assert "too late" not in user.text
        await user.press("x")
        await clock.play(user, lambda: lesson.live.run.clusters[0].chain.stage is Stage.TIMED_OUT)
        await user.press("x")
        await clock.play(user, lambda: lesson.phase is Phase.EXPLAIN)
        assert lesson.index == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", mark_all_but(["system-disk"], ["domino", "hung-disk", "system-disk"], pytest.mark.nightly)
)
async def test_each_live_step_resumes_and_can_be_completed_by_hints(name: str) -> None:
    is_live = True
    while is_live:
        async with drive(open_lesson(name), SMALL) as user:
            lesson = user.workspace.lesson
            index = lesson.index
            assert isinstance(user.app.screen, StallScreen | DialScreen)
            assert lesson.phase is not Phase.EXPLAIN
            while lesson.index == index:
                await finish_phase(user)
            is_live = not lesson.finished and lesson.live is not None
            assert (user.app.screen is user.simulator) == (lesson.live is None)
        assert ProgressStore().records[name].completed_steps == index + 1


@pytest.mark.nightly
async def test_lesson_continues_after_the_menu_and_leads_to_its_puzzle() -> None:
    async with drive(open_lesson("domino"), SMALL) as user:
        lesson = user.workspace.lesson
        await answer_question(user)
        await user.press("x", "escape")
        assert isinstance(user.app.screen, StartScreen)
        await user.press("enter")
        assert user.app.screen.run.is_stalled
        await play_live_task(user)
        while not lesson.finished:
            await finish_phase(user)
        await user.press("p")
        assert user.app.screen.game.level.name == "break-freeze"


@pytest.mark.slow
async def test_recording_is_drawn_although_a_live_frame_has_replaced_its_redraw(tmp_path: Path) -> None:
    path = tmp_path / "lesson.toml"
    path.write_text(LIVE_STEP_AND_RECORDING, encoding="utf-8")
    async with drive(open_lesson(str(path)), SMALL) as user:
        lesson = user.workspace.lesson
        while lesson.phase is not Phase.EXPLAIN:
            await finish_phase(user)
        draw = user.app.throttle.draw_when_ready
        user.app.throttle.draw_when_ready = lambda redraw: user.app.screen is user.simulator and draw(redraw)
        await user.press("enter")
        assert lesson.session.cursor.state.is_recorded
        assert user.simulator.render_context.session is lesson.session


async def test_help_of_the_race_explains_the_bars() -> None:
    async with drive(open_lesson("system-disk"), SMALL) as user:
        await user.press("question_mark")
        assert "verdict" in user.text
        assert "domino" not in user.text


@pytest.mark.slow
async def test_race_hides_its_result_until_the_learner_has_run_it() -> None:
    async with drive(open_lesson("system-disk"), SMALL) as user:
        lesson = user.workspace.lesson
        await user.press("x")
        await answer_question(user)
        assert not re.search(r"avoid|\d\.\d s", user.text)
        await user.press("x", "x")
        assert isinstance(user.app.screen, DialScreen), "adding a disk is the next task"
        await user.press("enter", "x", "enter")
        await user.wait_until(lambda: lesson.guide.near_miss_text)  # The prefilled disk isn't a solution.
        await user.press("x", "backspace", "enter")
        assert isinstance(user.app.screen, PromptDialog), "the write speed is required"
        await user.submit("500")
        await user.wait_until(lambda: user.app.screen.experiment.chain.is_final)
        assert user.app.screen.experiment.chain.position.value == "1000 fsyncs/s and 500 MB/s"
        assert lesson.is_at_task(1)

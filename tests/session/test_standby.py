"""Tests that the standby shortens the replay for a new branch, and never changes its result."""

from collections.abc import Callable

import pytest

from tests.tui.harness import drive
from tests.tui.sessions import started
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.session.runs.comparison_runs import (
    ComparisonRun,
    compare_without,
    find_comparison_end_ns,
    find_last_action,
)
from totemviz.session.simulation import Simulation
from totemviz.session.undo import undo_job
from totemviz.session.variants import switch_host_model_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, KillProcess, WriteFile
from totemviz.sim.scenario import Scenario
from totemviz.sim.scheduler import Scheduler
from totemviz.tui.app import TotemvizApp
from totemviz.tui.navigation.packet_comparison import compare_job
from totemviz.units import MS, SECOND, Duration
from totemviz.views.sequence.comparison import compare_packets_job


@pytest.fixture(autouse=True)
def shorten_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in "totemviz.session.standby", "totemviz.tui.workspace.state":
        monkeypatch.setattr(f"{module}.STANDBY_LAG_NS", SECOND)


@pytest.fixture
def steps(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return a list that gets the virtual time before each step of any simulation."""
    times_ns: list[int] = []
    step = Scheduler.step
    monkeypatch.setattr(Scheduler, "step", lambda self: times_ns.append(self.now_ns) or step(self))
    return times_ns


def make_run() -> Simulation:
    """Return a run of about 8 s, with a write by the user at about 6 s, and planned writes before and after it."""
    planned = tuple(WriteFile(node=2, at=Duration(at_ms * MS)) for at_ms in (3500, 9000))
    session = started(Scenario(interventions=planned))
    session.advance(4 * SECOND)
    session.intervene(WriteFile(node=1))
    session.advance(2 * SECOND)
    return session


def catch_up(session: Simulation) -> None:
    while session.standby.follow(session.to_scenario(), session.cursor_time_ns):
        pass


def undo(session: Simulation) -> None:
    run_job(undo_job(session))


def act_in_the_past(session: Simulation) -> None:
    session.rewind(1500 * MS)
    session.intervene(KillProcess(node=3))


def act_before_the_standby(session: Simulation) -> None:
    session.rewind(5 * SECOND)
    session.intervene(KillProcess(node=3))


def undo_on_another_branch(session: Simulation) -> None:
    session.rewind(5 * SECOND)
    session.intervene(CutLinks(nodes=(3,)))
    session.advance(4 * SECOND)
    session.intervene(WriteFile(node=1))
    undo(session)


def act_in_the_other_host_model(session: Simulation) -> None:
    run_job(switch_host_model_job(session, HostModel.ARTICLE))
    act_in_the_past(session)


@pytest.mark.parametrize(
    ("change", "uses_standby"),
    [
        (undo, True),
        (act_in_the_past, True),
        (act_before_the_standby, False),
        (undo_on_another_branch, False),
        (act_in_the_other_host_model, False),
    ],
)
def test_new_branch_is_the_same_with_a_standby(
    change: Callable[[Simulation], None], uses_standby: bool, steps: list[int]
) -> None:
    plain, prepared = make_run(), make_run()
    catch_up(prepared)
    for session in plain, prepared:
        steps.clear()
        change(session)
        session.advance(4 * SECOND)
    assert (min(steps) > 4 * SECOND) == uses_standby
    assert prepared.timeline.digest() == plain.timeline.digest()
    assert prepared.to_scenario() == plain.to_scenario()


def test_standby_starts_over_if_the_cursor_goes_back_too_far(steps: list[int]) -> None:
    session = make_run()
    catch_up(session)
    session.rewind(4 * SECOND)
    catch_up(session)
    steps.clear()
    session.intervene(KillProcess(node=3))
    assert min(steps) > 2 * SECOND


def test_comparison_simulates_only_the_other_run_from_its_start(steps: list[int]) -> None:
    session = make_run()
    other, expected = (compare_without(session, find_last_action) for _ in range(2))
    own = ComparisonRun(session.to_scenario(), session.conf)
    end_ns = find_comparison_end_ns(own, expected)
    for run in own, expected:
        run_job(run.advance_job(end_ns))
    timelines = own.world.timeline, expected.world.timeline
    expected_packets = run_job(compare_packets_job(*timelines, ("a", "b"), end_ns, session.cursor))
    digest = session.timeline.digest()
    catch_up(session)
    steps.clear()
    packets = run_job(compare_job(session, other, always=True))
    assert steps[0] > 4 * SECOND
    actual_stops, expected_stops = (
        [pair.first.row.event for pair in each.stops] for each in (packets, expected_packets)
    )
    assert actual_stops == expected_stops != []
    assert session.timeline.digest() == digest


async def test_app_prepares_an_undo_while_the_user_is_idle(monkeypatch: pytest.MonkeyPatch, steps: list[int]) -> None:
    monkeypatch.setattr("totemviz.tui.workspace.state.STANDBY_DELAY_S", 0)
    session = make_run()
    steps.clear()
    async with drive(TotemvizApp(session)) as user:
        await user.wait_until(lambda: steps and steps[-1] > 4 * SECOND)
        steps.clear()
        await user.press("u")
        await user.wait_until(lambda: len(session.branches) == 2)
    assert steps[0] > 4 * SECOND


async def test_opening_a_recording_ends_the_standby(monkeypatch: pytest.MonkeyPatch) -> None:
    pending = []
    monkeypatch.setattr("totemviz.tui.workspace.state.call_after_delay", lambda _, __, call: pending.append(call))
    session = make_run()
    async with drive(TotemvizApp(session)) as user:
        await user.press("left")
        pending.pop()()
        assert session.standby._world is not None
        user.workspace.open(find_recording("one-write").open_session())
        pending.pop()()
        assert session.standby._world is None


async def test_standby_rests_while_a_dialog_is_open(monkeypatch: pytest.MonkeyPatch, steps: list[int]) -> None:
    pending = []
    monkeypatch.setattr("totemviz.tui.workspace.state.call_after_delay", lambda _, __, call: pending.append(call))
    async with drive(TotemvizApp(make_run())) as user:
        await user.press("left", "g")
        steps.clear()
        pending.pop()()
        assert steps == []
        pending.clear()
        await user.press("escape")
        pending.pop()()
        assert steps != []

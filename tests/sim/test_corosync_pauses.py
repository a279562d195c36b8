"""Tests for the log messages during and after a SIGSTOP of corosync.

The expected values come from a real three-node cluster with udpu and a token timeout of 3650 ms, in which corosync on
pve2 was stopped.
"""

import re
from functools import cache

import pytest

from tests.sim.runs import find_events, run_lab_cluster, seconds
from totemviz.events import events as ev
from totemviz.events.logcatalog.matcher import COROSYNC
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.protocols.totem.effects import MembershipInstalled, StateEntered, TokenReceived
from totemviz.session.export.logfiles import iter_log_lines
from totemviz.sim.interventions import KillPermanently, PauseProcess
from totemviz.sim.world import World

NOT_SCHEDULED = re.compile(
    r"Corosync main process was not scheduled \(@(\d+)\) for (\d+\.\d{4}) ms \(threshold is 2920\.0000 ms\)\. "
    r"Consider token timeout increase\."
)
TICK_S = 3650 // 3 / 1000
LOADED_S = 0.104  # pve2 starts 4 ms after pve1, and loads its services 100 ms later.
# The stop comes 1.1 s after the timer last ran, which adds to the reported delay.
STOP_S = LOADED_S + 5 * TICK_S + 1.1


@cache
def run_with_pause(for_s: float) -> World:
    return run_lab_cluster(30, PauseProcess(at=seconds(STOP_S), node=2, duration=seconds(for_s)))


def get_log_lines(for_s: float, node: str) -> list[str]:
    world = run_with_pause(for_s)
    return [
        line.log.text
        for line in iter_log_lines(world.timeline)
        if line.process == COROSYNC and line.node == node and line.time_ns >= seconds(STOP_S)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("for_s", [0.3, 0.5, 1.0])
def test_pause_of_up_to_one_second_is_not_logged(for_s: float) -> None:
    assert [get_log_lines(for_s, node) for node in ("pve1", "pve2", "pve3")] == [[], [], []]


@pytest.mark.slow
@pytest.mark.parametrize(("for_s", "late_ms"), [(2.0, 3100), (3.0, 4100), (3.5, 4600), (5.0, 6100), (10.0, 11100)])
def test_paused_node_logs_how_long_it_was_not_scheduled(for_s: float, late_ms: float) -> None:
    matches = [match for line in get_log_lines(for_s, "pve2") if (match := NOT_SCHEDULED.fullmatch(line))]
    (match,) = matches
    assert float(match[2]) == pytest.approx(late_ms, abs=1)
    assert int(match[1]) == EPOCH_S * 1000 + round((STOP_S + for_s) * 1000)
    assert get_log_lines(for_s, "pve2")[0] == match[0], "this is the first message after SIGCONT"
    assert not any(NOT_SCHEDULED.fullmatch(line) for line in get_log_lines(for_s, "pve1"))


def test_two_second_pause_is_logged_only_by_the_paused_node() -> None:
    assert len(get_log_lines(2.0, "pve2")) == 1
    assert get_log_lines(2.0, "pve1") == []


def test_three_second_pause_causes_a_warning_but_no_new_membership() -> None:
    assert [line.strip() for line in get_log_lines(3.0, "pve1")] == ["Token has not been received in 2737 ms"]
    assert not find_events(run_with_pause(3.0).timeline, MembershipInstalled, after_s=STOP_S)


def test_five_second_pause_forms_a_membership_with_the_same_nodes() -> None:
    failed = [
        line for node in ("pve1", "pve3") for line in get_log_lines(5.0, node) if line.startswith("A processor failed")
    ]
    assert failed, "the running nodes report the token loss"
    installed = find_events(run_with_pause(5.0).timeline, MembershipInstalled, after_s=STOP_S)
    assert {body.members for _, body in installed} == {(1, 2, 3)}
    (formed,) = [line for line in get_log_lines(5.0, "pve1") if line.startswith("A new membership")]
    assert formed.rstrip().endswith("was formed. Members")


@pytest.mark.slow
def test_ten_second_pause_removes_the_node_until_it_rejoins() -> None:
    formed = [line for line in get_log_lines(10.0, "pve2") if line.startswith("A new membership")]
    assert formed[-1].endswith("Members joined: 1 3 left: 1 3")


@cache
def get_log_after_token_pause(offset_s: float, for_s: float) -> list[str]:
    """Return the log of pve2 after a pause that starts `offset_s` after a token visit."""
    probe = run_lab_cluster(7)
    visit = next(event.time_ns for event, _ in find_events(probe.timeline, TokenReceived, node=2, after_s=6))
    stop_s = visit / 1e9 + offset_s
    world = run_lab_cluster(30, PauseProcess(at=seconds(stop_s), node=2, duration=seconds(for_s)))
    return [
        line.log.text.strip()
        for line in iter_log_lines(world.timeline)
        if line.process == COROSYNC and line.node == "pve2" and line.time_ns >= seconds(stop_s)
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("for_s", "age_ms"), [(3.5, 3572), (10.0, 10072)])
def test_token_warning_is_logged_if_another_packet_is_queued_first(for_s: float, age_ms: int) -> None:
    """Match the lab, where a 3.5 s pause logged 3572 ms and a merge detect preceded the token."""
    order = get_log_after_token_pause(0.072, for_s)
    assert NOT_SCHEDULED.fullmatch(order[0]), "this is the first message after SIGCONT"
    assert order[1] == f"Token has not been received in {age_ms} ms"
    assert (len(order) > 2 and order[2].startswith("A processor failed")) == (for_s > 3.65)


@pytest.mark.slow
@pytest.mark.parametrize("for_s", [2.9, 3.0])
def test_queued_token_is_read_before_timers_expire(for_s: float) -> None:
    """Match the lab, where the paused node logged nothing about the token after 3 s."""
    order = get_log_after_token_pause(0.3, for_s)
    assert len(order) == 1
    assert NOT_SCHEDULED.fullmatch(order[0])


# Thresholds


@pytest.mark.slow
@pytest.mark.parametrize(("passed_ms", "is_logged"), [(2919, False), (2920, False), (2921, True)])
def test_threshold_of_the_scheduler_watch(passed_ms: int, is_logged: bool) -> None:
    """Check the threshold of 80% of the token timeout since the timer last ran."""
    ran_s = LOADED_S + 5 * TICK_S
    stop = PauseProcess(at=seconds(ran_s + 0.5), node=2, duration=seconds(passed_ms / 1000 - 0.5))
    world = run_lab_cluster(ran_s + 4, stop)
    lines = [line.log.text for line in iter_log_lines(world.timeline) if "was not scheduled" in line.log.text]
    assert [f"for {passed_ms}.0000 ms" in line for line in lines] == ([True] if is_logged else [])


@pytest.mark.slow
@pytest.mark.parametrize(("age_ms", "is_logged"), [(2736, False), (2738, True)])
def test_threshold_of_the_token_age_warning(age_ms: int, is_logged: bool) -> None:
    """Check the threshold of 75% of the token timeout (2737 of 3650 ms) since the last token."""
    probe = run_lab_cluster(9)
    visit = next(event.time_ns for event, _ in find_events(probe.timeline, TokenReceived, node=1, after_s=6))
    hops_s = 0.0001  # The token travels from pve2 through pve3 to pve1.
    wake_s = visit / 1e9 + age_ms / 1000 - hops_s
    stop = PauseProcess(at=seconds(visit / 1e9 + 0.01), node=2, duration=seconds(wake_s - visit / 1e9 - 0.01))
    world = run_lab_cluster(12, stop)
    lines = [line.log.text for line in iter_log_lines(world.timeline) if line.node == "pve1" and line.time_ns >= visit]
    assert ["Token has not been received in 2737 ms" in line for line in lines] == ([True] if is_logged else [])


def get_pause_messages_in_gather(stopped_ms: int) -> list[str]:
    """Pause pve2 in the gather state, just after its pause timer ran, and return its pause messages."""
    kill = KillPermanently(at=seconds(5), node=3)
    probe = run_lab_cluster(12, kill)
    gather = next(
        e.time_ns for e, b in find_events(probe.timeline, StateEntered, node=2, after_s=6) if b.state == "GATHER"
    )
    installed = [e.time_ns for e, _ in find_events(probe.timeline, MembershipInstalled, node=2) if e.time_ns < gather][
        -1
    ]
    tick_ns = 730_000_000
    tick = installed + -(-(gather + 100_000_000 - installed) // tick_ns) * tick_ns
    stop = PauseProcess(at=seconds(tick / 1e9 + 0.0001), node=2, duration=seconds(stopped_ms / 1000 - 0.0001))
    world = run_lab_cluster(12, kill, stop)
    return [
        line.log.text
        for line in iter_log_lines(world.timeline)
        if line.node == "pve2" and "Process pause detected" in line.log.text
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("stopped_ms", "is_logged"), [(1825, False), (1827, True)])
def test_threshold_of_the_pause_detector(stopped_ms: int, is_logged: bool) -> None:
    """Check the threshold of half the token timeout, which applies only if a join is read first."""
    durations = [line.split(" for ")[1].split(",")[0] for line in get_pause_messages_in_gather(stopped_ms)]
    assert durations == ([f"{stopped_ms} ms"] if is_logged else [])


def test_queued_joins_are_flushed_after_a_pause() -> None:
    kill = KillPermanently(at=seconds(5), node=3)
    world = run_lab_cluster(20, kill, PauseProcess(at=seconds(9), node=2, duration=seconds(3)))
    flushed = [
        body for _, body in find_events(world.timeline, ev.DatagramDropped) if body.reason == "flushed after a pause"
    ]
    assert len(flushed) > 10
    assert {body.target for body in flushed} == {2}
    received = {body.sent for _, body in find_events(world.timeline, ev.DatagramReceived, node=2)}
    assert received.isdisjoint(body.sent for body in flushed)


def test_scheduler_watch_records_an_event_only_when_late() -> None:
    world = run_with_pause(0.3)
    assert not [body for _, body in find_events(world.timeline, ev.TimerExpired) if body.timer == "scheduler_watch"]
    late = [
        body
        for _, body in find_events(run_with_pause(5.0).timeline, ev.TimerExpired)
        if body.timer == "scheduler_watch"
    ]
    assert [round(body.late_ns / 1e9, 1) for body in late] == [4.9]

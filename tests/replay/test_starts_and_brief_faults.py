"""Tests that a recording shows a slow start as no fault, and a brief fault as exactly one fault."""

from pathlib import Path

import pytest

from tests.replay.test_log_claims import diagnose, read_history, replay
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import open_capture, open_logs, simulate
from tests.sim.runs import seconds
from totemviz.analysis.history import History
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.sim import interventions as act
from totemviz.totem.effects import MembershipInstalled, RingId, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline

START = "[MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
PAUSE = (
    "[MAIN  ] Corosync main process was not scheduled (@1) for 3200.0000 ms (threshold is 2920.0000 ms). "
    "Consider token timeout increase."
)
TIMEOUT = (
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus."
)
LINK_DOWN = "[KNET  ] link: host: 3 link: 0 is down", "[KNET  ] host: host: 3 has no active links"


def log(second: int, *messages: str, node: int = 1) -> list[str]:
    return [f"{second // 60:02}:{second % 60:02} pve{node} corosync[5]: {message}" for message in messages]


def form(ring: str, members: str, change: str = "") -> tuple[str, str]:
    listed = f"[QUORUM] Sync members[{len(members.split())}]: {members}"
    return listed, f"[TOTEM ] A new membership ({ring}) was formed. Members {change}".strip()


def build_capture(*events: tuple[int, int, ev.Body]) -> Timeline:
    """Return the timeline of a capture of five nodes from (second, node ID, body) tuples."""
    timeline, nodes = Timeline(), simulate(5, 0).timeline[0].body.nodes
    started = ev.RunStarted(
        world="recorded", title="", nodes=nodes, timeouts_ms={"token": 3000, "consensus": 3600}, transport="knet"
    )
    for second, node, body in ((0, ev.WORLD, started), *events):
        timeline.append(seconds(second), node, ev.NO_CAUSE, body)
    return timeline


def test_initialization_is_not_a_pause() -> None:
    first_ring = form("1.5", "1", "joined: 1")
    assert not read_history(*log(0, START), *log(3, PAUSE, *first_ring)).steps
    assert read_history(*log(0, START, *first_ring), *log(8, PAUSE)).steps
    assert read_history(*log(0, START), *log(30, PAUSE)).steps


def test_cluster_that_starts_in_stages_has_no_split_or_rejoin() -> None:
    timeline = build_capture(
        *((0, node, ev.ProcessStarted("corosync", 5)) for node in range(1, 6)),
        (6, 2, MembershipInstalled(RingId(2, 9), (2, 3), (3,), (), ())),
        (7, 2, MembershipInstalled(RingId(1, 13), (1, 2, 3, 4, 5), (1, 4, 5), (), ())),
    )
    history = History(timeline)
    history.update()
    assert not history.steps
    assert fold(timeline).nodes[2].is_starting(seconds(7))


def test_gather_of_a_node_that_was_unseen_has_no_deadline() -> None:
    gather = StateEntered("GATHER", ev.UNKNOWN, "", RingId(1, 9), (1, 2), ())
    assert fold(build_capture((1, 2, gather))).nodes[2].consensus_deadline_ns == -1


def test_packet_does_not_erase_the_logged_members() -> None:
    logged, captured = (StateEntered("OPERATIONAL", ev.UNKNOWN, "", RingId(2, 9), proc, ()) for proc in ((2, 3), ()))
    assert fold(build_capture((1, 2, logged), (2, 2, captured))).nodes[2].members == (2, 3)


def test_short_pause_is_not_played_down_if_the_token_timed_out() -> None:
    assert "and the token timed out" in summarize_incident(diagnose(*log(5, PAUSE), *log(6, TIMEOUT, node=2)))


def test_quick_restart_does_not_end_the_gather_of_the_peers() -> None:
    restart = log(32, START, *form("3.e", "3", "joined: 3"), node=3)
    timeline = replay(*log(0, *form("1.9", "1 2 3", "joined: 2 3")), *log(30, TIMEOUT), *restart)
    assert fold(timeline).nodes[1].state == "GATHER"


def test_later_removal_does_not_hide_a_brief_outage() -> None:
    history = read_history(
        *log(0, *form("1.9", "1 2 3", "joined: 2 3")),
        *log(70, *LINK_DOWN),
        *log(72, TIMEOUT),
        *log(74, "[KNET  ] rx: host: 3 link: 0 is up", *form("1.d", "1 2 3")),
        *log(88, *LINK_DOWN),
        *log(90, TIMEOUT),
        *log(94, *form("1.11", "1 2", "left: 3"), "[TOTEM ] Failed to receive the leave message. failed: 3"),
    )
    assert history.steps[1].causes[0].kind == "finding:node_unreachable"


@pytest.mark.slow
def test_total_outage_includes_a_node_that_was_isolated_before(tmp_path: Path) -> None:
    faults = (
        act.FailSwitch(at=seconds(12), duration=seconds(15), node=1),
        act.FailSwitch(at=seconds(50), duration=seconds(15)),
    )
    summary = summarize_incident(open_logs(simulate(4, 75, *faults), tmp_path).diagnosis)
    assert "pve1, pve2, pve3 and pve4 all lost contact" in summary


@pytest.mark.slow
def test_total_outage_is_not_blamed_on_the_capturing_node(tmp_path: Path) -> None:
    world = simulate(3, 40, act.FailSwitch(at=seconds(12), duration=seconds(15)))
    assert "all lost contact" in summarize_incident(open_capture(world, tmp_path).diagnosis)


@pytest.mark.slow
def test_two_nodes_are_abbreviated_as_both(tmp_path: Path) -> None:
    world = simulate(2, 12)
    history = History(open_capture(world, tmp_path).timeline)
    history.update()
    assert history.data.format_nodes((1, 2), 5) == "both"


def test_captured_loss_of_contact_explains_a_logged_timeout() -> None:
    isolation = ev.NodeSilent((1,), "cut off", seconds(1), seconds(1), ev.UNKNOWN)
    timeout = StateEntered("GATHER", GatherReason.TOKEN_LOST_OPERATIONAL, "", RingId(1, 9), (), ())
    history = History(build_capture((1, 1, isolation), (4, 2, timeout)))
    history.update()
    assert history.steps[1].causes == history.steps[:1]

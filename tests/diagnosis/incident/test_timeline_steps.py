"""Tests that each kind of incident in logs and captures gets its steps and arrows, and no arrow without evidence."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import list_arrows, open_files, open_log, open_story
from tests.replay.recordings import TRACES, needs_lab_recordings
from totemviz.analysis.history import History
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.replay.logs.to_timeline import merge_capture_with_logs
from totemviz.state.cluster import ClusterState
from totemviz.state.node import REMOVED
from totemviz.totem.effects import MembershipInstalled, RingId
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND

STARTS = "[MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
TIMEOUT = (
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus."
)
REBOOT = "10:00:00+00:00 pve3 pve-ha-lrm[9]: got shutdown request with shutdown policy 'conditional'"


def format_line(time: str, text: str, host: str = "pve1", pid: int = 5) -> str:
    return f"10:{time}+00:00 {host} corosync[{pid}]:   {text}"


def format_membership(time: str, seq: int, change: str, members: str, host: str = "pve1") -> list[str]:
    texts = [f"[TOTEM ] A new membership (1.{seq}) was formed. Members {change}"]
    if "left:" in change:
        texts.append(f"[TOTEM ] Failed to receive the leave message. failed:{change.partition('left:')[2]}")
    texts.append(f"[QUORUM] Members[{len(members.split())}]: {members}")
    return [format_line(time, text, host) for text in texts]


def test_an_isolated_node_does_not_make_the_majority_appear_removed() -> None:
    cluster, removed = ClusterState(), set[int]()
    for event in open_story("a-cut-off").timeline:
        cluster.apply(event)
        removed |= {nodeid for nodeid, node in cluster.nodes.items() if node.state_text == REMOVED}
    assert removed <= {3}


@pytest.mark.parametrize(("node", "is_linked"), [("3", True), ("2", False)])
def test_a_planned_stop_causes_a_token_timeout_only_if_that_node_is_removed(
    tmp_path: Path, node: str, is_linked: bool
) -> None:
    members = " ".join(sorted({"1", "2", "3"} - {node}))
    own = format_line("00:00", "[QUORUM] Members[1]: 3", "pve3")
    removal = format_membership("00:24", 9, f"left: {node}", members)
    arrows = list_arrows(open_log(tmp_path, own, REBOOT, format_line("00:20", TIMEOUT), *removal))
    assert ("node_left_in_order pve3 > token_timeout" in arrows) == is_linked


def test_every_unplanned_restart_of_corosync_has_a_step(tmp_path: Path) -> None:
    starts = [format_line(f"00:{second:02}", STARTS, "pve2", 50 + second) for second in (0, 4, 6, 18)]
    arrows = list_arrows(open_log(tmp_path, *starts))
    assert arrows == ["corosync_restarted pve2"] * 3, "the log dates the restarts, but not the exits"


@pytest.mark.parametrize(
    ("time", "change", "is_lost"), [("00:30", "joined", True), ("00:02", "joined", False), ("00:30", "left", False)]
)
def test_the_qdevice_is_lost_if_it_stops_voting_without_a_partition(
    tmp_path: Path, time: str, change: str, is_lost: bool
) -> None:
    votes = "[VOTEQ ] nodeinfo message[1]: votes: 1, expected: 3 flags: {}"
    inputs = open_log(
        tmp_path,
        format_line("00:00", "[QUORUM] Members[1]: 1"),
        *format_membership("00:00", 9, f"{change}: 2", "1 2" if change == "joined" else "1"),
        format_line("00:01", votes.format(113)),
        format_line(time, votes.format(49)),
    )
    assert ("qdevice_unreachable pve1" in list_arrows(inputs)) == is_lost


@pytest.mark.parametrize(("time", "arrows"), [("00:01", []), ("00:10", ["messages_resent"])])
def test_retransmits_during_a_join_are_not_a_step(tmp_path: Path, time: str, arrows: list[str]) -> None:
    join = format_membership("00:00", 9, "joined: 2", "1 2")
    assert list_arrows(open_log(tmp_path, *join, format_line(time, "[TOTEM ] Retransmit List: 1"))) == arrows


@pytest.mark.parametrize(("time", "arrows"), [("00:05", []), ("05:00", ["joined node 3"])])
def test_a_new_node_is_a_step_only_after_the_startup(tmp_path: Path, time: str, arrows: list[str]) -> None:
    lines = *format_membership("00:00", 5, "joined: 2", "1 2"), *format_membership(time, 9, "joined: 3", "1 2 3")
    assert list_arrows(open_log(tmp_path, *lines)) == arrows


def describe_capture(*bodies: ev.Body) -> list[str]:
    """Return the steps of a capture of two nodes, in which the given events happen on pve2."""
    timeline, nodes = Timeline(), (ev.NodeInfo(1, "pve1"), ev.NodeInfo(2, "pve2"))
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, ev.RunStarted("recorded", "", nodes, {}, transport="udpu"))
    for index, body in enumerate(bodies):
        timeline.append(10 * index * SECOND, 2, ev.NO_CAUSE, body)
    history = History(timeline)
    history.update()
    return [" ".join(history.describe(step)) for step in history.steps]


def test_a_capture_shows_the_restart_of_a_member_but_not_the_first_start() -> None:
    start, membership = ev.ProcessStarted("corosync", -1), MembershipInstalled(RingId(1, 9), (1, 2), (1,), (), ())
    assert describe_capture(start, membership, start) == ["pve2 corosync restarts"]


def test_a_capture_names_the_node_that_held_the_token() -> None:
    assert describe_capture(ev.NodeSilent((2,), "kept", 0, 0, SECOND)) == ["token late at pve2"]


def list_lab_arrows(name: str) -> list[str]:
    directory = TRACES / name
    return list_arrows(
        open_files(
            *sorted(directory.glob("*.pcap.gz")),
            *sorted(directory.glob("corosync-pve*.log*")),
            directory / "corosync.conf",
        )
    )


@needs_lab_recordings
@pytest.mark.slow
def test_packet_loss_causes_a_token_timeout_long_after_it_began() -> None:
    assert {"packet_loss > token_lost", "token_lost > token_timeout"} <= {*list_lab_arrows("f-loss")}


@needs_lab_recordings
@pytest.mark.slow
def test_a_stall_is_one_step_after_the_token_timeout_was_lowered() -> None:
    arrows = list_lab_arrows("n-token-reload")
    assert arrows[:3] == ["token_held pve3", "node_stalled pve3", "node_stalled pve3 > token_timeout"]


def test_an_exit_does_not_explain_a_late_token_after_the_restart(tmp_path: Path) -> None:
    logs = open_log(tmp_path, format_line("00:00", STARTS, "pve2", 50), format_line("00:04", STARTS, "pve2", 51))
    capture, started = Timeline(), logs.timeline[0].body
    node = started.nodes[0].nodeid
    capture.append(0, ev.WORLD, ev.NO_CAUSE, started)
    capture.append(4 * SECOND, node, ev.NO_CAUSE, ev.ProcessStarted("corosync", -1))
    capture.append(6 * SECOND, node, ev.NO_CAUSE, ev.NodeSilent((node,), "kept", 6 * SECOND, 6 * SECOND, 7 * SECOND))
    merged = merge_capture_with_logs(capture, list(capture), derive_timeline_events(logs.diagnosis))
    assert [event.cause for event in merged if isinstance(event.body, ev.NodeSilent)] == [ev.NO_CAUSE]

"""Tests that a capture's position in the network doesn't put the blame on the wrong node or component."""

import re
from itertools import groupby, takewhile

import pytest

from tests.diagnosis.incident.test_timeline_events import ROOT, open_files
from tests.replay.captured_runs import Viewpoint, capture_run
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from tests.replay.test_unknown_to_captures import list_silences
from totemviz.analysis.history import History
from totemviz.analysis.history.state_lanes import UNKNOWN_STATE
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.session.input_loading import Inputs
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Component, FactKey
from totemviz.state.rings import find_rings
from totemviz.totem.effects import StateEntered
from totemviz.trace import events as ev
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def capture(count: int, node: int, *faults: str, has_logs: bool = False, after_s: float = 10) -> Inputs:
    run = capture_run(ClusterOptions(nodes=count, ha=False, fault=faults, seed=1), after_s)
    inputs = run.open(Viewpoint((node,), 2, run.end_s, has_logs))
    assert inputs is not None
    return inputs


def list_blamed(inputs: Inputs) -> list[tuple[tuple[int, ...], str]]:
    return [(each.nodes, each.silence_kind) for each in list_silences(inputs) if each.is_attributed]


def test_node_behind_one_failed_link_is_not_called_isolated() -> None:
    assert list_blamed(capture(3, 1, "partition_one_way source=2 target=1 at=5s", "heal at=25s")) == []


def test_neither_of_two_nodes_is_blamed_for_their_split() -> None:
    assert list_blamed(capture(2, 2, "partition nodes=2 at=5s", "heal at=18s")) == [((1, 2), "cut off")]


def test_nodes_that_log_a_new_membership_are_not_called_silent() -> None:
    inputs = capture(5, 5, "partition nodes=4,5 at=5s", has_logs=True)
    assert list_blamed(inputs) == [((4, 5), "cut off")]


def test_captured_pause_is_not_dated_by_an_earlier_failure() -> None:
    inputs = capture(4, 1, "power_loss node=2 at=5s", "pause node=4 duration=9s at=25s", has_logs=True, after_s=14)
    assert list_blamed(inputs) == [((2,), "gone"), ((4,), "stalled")]


@pytest.mark.parametrize("fault", ["power_loss node=3 at=5s", "shutdown node=3 at=5s"])
def test_node_that_is_down_has_no_network_fault(fault: str) -> None:
    lanes = draw_lanes(capture(3, 1, fault).timeline)
    assert "without node 3" in lanes
    assert "knet link" not in lanes


def test_node_that_has_left_is_stopped_on_its_card_as_in_its_lane() -> None:
    assert re.search("corosync +≈ stopped", draw_cluster(capture(3, 1, "shutdown node=3 at=5s").timeline, 10))


def test_logged_loss_of_the_qdevice_does_not_last_into_a_later_capture() -> None:
    faults = ("partition nodes=2 at=14s", "heal at=34s")
    run = capture_run(ClusterOptions(nodes=2, qdevice=True, ha=False, fault=faults, seed=1), 12)
    inputs = run.open(Viewpoint((1,), 41, run.end_s, has_logs=True))
    assert inputs is not None
    assert "vote_missing" not in list_statuses(inputs, 0, Component.QDEVICE)


def test_event_that_follows_seconds_later_has_its_own_time() -> None:
    inputs = capture(3, 1, "pause node=2 duration=9s at=4s", "stop_services node=1 at=18s", after_s=2)
    assert re.search(r"At [\d:]+, corosync on node 1 was stopped cleanly", summarize_incident(inputs.diagnosis))


def test_short_membership_change_has_a_short_label() -> None:
    inputs = capture(3, 2, "power_loss node=2 at=4s", "restart node=2 at=11s", "shutdown node=3 at=40s", after_s=2)
    assert "◂ forming, then " in draw_lanes(inputs.timeline)


def test_minority_with_unknown_quorum_is_pointed_out() -> None:
    inputs = capture(5, 5, "shutdown node=1 at=5s", "shutdown node=2 at=7s", "shutdown node=3 at=9s")
    assert "quorum needs a majority of the nodes" in draw_cluster(inputs.timeline, 12)


def list_statuses(inputs: Inputs, owner: int, component: Component) -> list[str]:
    history = History(inputs.timeline)
    history.update()
    changes = (change for change in history.data.facts.changes if change.key == (owner, component))
    return [status for status, _ in groupby(change.fact.status for change in changes)]


def test_token_stays_overdue_after_a_paused_node_answers_pings_again() -> None:
    inputs = capture(5, 1, "pause node=4 duration=3s at=5s", after_s=8)
    (silence,) = list_silences(inputs)
    assert draw_cluster(inputs.timeline, silence.until_ns / SECOND + 0.1).startswith("The token is overdue.")


def test_token_that_has_left_the_capturing_node_is_not_said_to_be_in_flight() -> None:
    timeline = capture(3, 3, "write node=1 at=3s", after_s=4).timeline
    assert draw_cluster(timeline, 3).startswith("Node 3 has passed the token on to node 1.")


def test_isolated_node_keeps_running_in_its_lane_as_on_its_card() -> None:
    inputs = capture(3, 1, "partition nodes=3 at=5s", "heal at=16s", after_s=5)
    history = History(inputs.timeline)
    history.update()
    assert history.data.lanes[FactKey(3, Component.COROSYNC)].get_state(6 * SECOND).labels == ("running",)


def test_restart_of_the_capturing_node_shows_in_the_summary_and_the_lanes() -> None:
    inputs = capture(
        3, 3, "stop_services node=2 at=4s", "stop_services node=3 at=7s", "restart node=3 at=9s", after_s=6
    )
    summary = summarize_incident(inputs.diagnosis)
    assert re.search(r"between [\d:]+ and [\d:]+, corosync on nodes 2 and 3 was stopped cleanly", summary)
    assert list_statuses(inputs, 3, Component.NETWORK)[-1] in ("links_up", "other_links_up")
    assert list_statuses(inputs, 0, Component.MEMBERSHIP)[:2] == ["complete", "incomplete"]


@needs_lab_recordings
def test_summary_names_an_earlier_pause_that_the_ring_survived() -> None:
    summary = summarize_incident(open_files(TRACES / "n-token-reload/pve3.pcap.gz").diagnosis)
    assert "Earlier, at 01:55:06, node 3 held the token for 4.9 s." in summary


@needs_lab_recordings
def test_majority_keeps_running_when_the_isolated_node_is_the_first_to_give_up() -> None:
    inputs = open_files(*sorted(TRACES.glob("e-partition/*.pcap.gz")))
    assert list_statuses(inputs, 2, Component.COROSYNC) == ["running", "stopped"]


@needs_lab_recordings
def test_isolated_node_does_not_know_that_its_peers_are_running() -> None:
    history = History(open_files(TRACES / "e-partition/pve3.pcap.gz").timeline)
    history.update()
    assert history.data.lanes[FactKey(1, Component.COROSYNC)].get_state(12 * SECOND) == UNKNOWN_STATE


@needs_lab_recordings
def test_failed_link_has_an_inferred_time_and_names_all_its_connections() -> None:
    timeline = open_files(TRACES / "k-two-links/pve2.pcap.gz", TRACES / "k-two-links/authkey").timeline
    assert draw_lanes(timeline).count("≈ 16:27:35") == 2
    assert "At least one other connection on link 0 is down." in draw_cluster(timeline, 12)


@needs_lab_recordings
def test_failed_link_names_its_ends_even_if_there_is_little_room() -> None:
    timeline = open_files(TRACES / "k-two-links/pve3.pcap.gz", TRACES / "k-two-links/authkey").timeline
    assert re.search("✕ link 0 (is down )?between nodes 2 and 3", draw_cluster(timeline, 12))


def test_ring_keeps_working_while_a_resumed_node_gathers_alone() -> None:
    state, rings = ClusterState(), []
    for event in open_files(ROOT / "lessons" / "recordings" / "corosync-paused").timeline:
        state.apply(event)
        if isinstance(event.body, StateEntered) and (event.node, event.body.state) == (3, "GATHER"):
            rings.append([ring.nodeids for ring in find_rings(state, event.time_ns)])
    assert [(1, 2), (3,)] in rings


@needs_lab_recordings
def test_silent_node_is_not_in_a_later_ring_with_unknown_members() -> None:
    state = ClusterState()
    for event in takewhile(
        lambda event: event.time_ns < 21 * SECOND, open_files(TRACES / "c-kill/pve3.pcap.gz").timeline
    ):
        state.apply(event)
    assert [ring.nodeids for ring in find_rings(state, 21 * SECOND)] == [(1, 2)]


@needs_lab_recordings
def test_node_that_forms_rings_with_another_node_is_not_called_silent() -> None:
    inputs = open_files(TRACES / "n-one-way-loss/pve3.pcap.gz")
    assert list_blamed(inputs) == []
    descriptions = [event.body.description for event in inputs.timeline if isinstance(event.body, ev.ProblemReported)]
    assert any(text.startswith("node 3 kept") for text in descriptions)


@needs_lab_recordings
def test_qdevice_vote_stays_missing_after_a_node_goes_silent() -> None:
    timeline = open_files(TRACES / "n-quorum-device/pve1.pcap.gz").timeline
    assert "no vote for node 1" in draw_lanes(timeline)
    assert draw_cluster(timeline, 42).startswith("Nodes 1 and 2 have no vote from the QDevice.")


@needs_lab_recordings
def test_ring_with_unknown_members_lacks_the_node_that_they_declared_failed() -> None:
    state, now_ns = ClusterState(), 25 * SECOND
    for event in takewhile(
        lambda event: event.time_ns < now_ns, open_files(TRACES / "n-token-reload/pve3.pcap.gz").timeline
    ):
        state.apply(event)
    assert [ring.nodeids for ring in find_rings(state, now_ns)] == [(1, 2)]


def test_quorum_is_pending_while_a_captured_node_waits_for_the_qdevice() -> None:
    options = ClusterOptions(nodes=2, qdevice=True, fault=("partition nodes=2 at=20s",), seed=1)
    run = capture_run(options, 30)
    inputs = run.open(Viewpoint((2,), 15, run.end_s, has_logs=True))
    assert inputs is not None
    assert list_statuses(inputs, 2, Component.QUORUM)[-2:] == ["quorum_pending", "no_quorum"]

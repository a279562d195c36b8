"""Tests that a capture's position in the network doesn't put the blame on the wrong node or component."""

import re
import shutil
from itertools import groupby, takewhile
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.diagnosis.incident.test_timeline_events import ROOT, open_files
from tests.replay.captured_runs import Viewpoint, capture_run, choose_captured_options
from tests.replay.read_back_captures import find_false_claims
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from tests.replay.test_unknown_to_captures import list_silences
from totemviz.analysis.history import History
from totemviz.analysis.history.state_lanes import UNKNOWN_STATE
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.lessons.recordings import find_recording
from totemviz.session.input_loading import Inputs
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Component, FactKey
from totemviz.state.rings import find_rings
from totemviz.totem.effects import Log, StateEntered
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
    assert re.search(r":24, node 2 left .* probably .* stopped cleanly.*:27, corosync on node 3 was stopped", summary)
    assert list_statuses(inputs, 3, Component.NETWORK)[-1] in ("links_up", "other_links_up")
    assert list_statuses(inputs, 0, Component.MEMBERSHIP)[:2] == ["complete", "incomplete"]


@needs_lab_recordings
def test_summary_names_an_earlier_pause_that_the_ring_survived() -> None:
    summary = summarize_incident(open_files(TRACES / "n-token-reload/pve3.pcap.gz").diagnosis)
    assert "At 01:55:06, node 3 held the token for 4.9 s." in summary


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


def open_without_logs(name: str) -> Inputs:
    return open_files(*(Path(path) for path in find_recording(name).list_input_paths() if not path.endswith(".log")))


def test_token_that_knet_discards_is_not_both_lost_and_held() -> None:
    screen = draw_cluster(open_without_logs("packet-loss").timeline, 10.6)
    assert "The token is lost" in screen
    assert "has the token" not in screen


def test_captured_hold_does_not_count_as_time_without_the_token() -> None:
    screen = draw_cluster(open_without_logs("power-loss").timeline, 5.7)
    assert "got the token 1.0 s ago" in screen
    assert re.search(r"token stopped for 4\d\d ms", screen)


def test_one_lost_pong_takes_a_link_down_if_tokens_are_lost_too() -> None:
    """The log of pve3 confirms this outage."""
    inputs = open_without_logs("packet-loss")
    assert "At 18:54:43, all corosync links between pve1 and pve3 were down" in summarize_incident(inputs.diagnosis)
    assert list_statuses(inputs, 3, Component.NETWORK)[-2:] == ["knet_link_down", "links_up"]


def test_log_dates_a_restored_link_if_the_capture_shows_it_later() -> None:
    assert "no link" not in draw_cluster(open_files(find_recording("packet-loss").directory).timeline, 10.9)


@needs_lab_recordings
def test_node_whose_join_messages_stop_is_not_shown_in_gather() -> None:
    """Node 1 is in the commit state at the later time."""
    files = (TRACES / "k-secauth" / name for name in ("pve3.pcap.gz", "authkey", "corosync.conf"))
    timeline = open_files(*files).timeline
    assert "pve1 waits for" not in draw_cluster(timeline, 26.3)
    assert draw_cluster(timeline, 26.8).count("proc set") == 1


def test_views_use_the_time_zone_of_the_logs_as_the_summary_does(tmp_path: Path) -> None:
    original = find_recording("power-loss").directory
    shifted = shutil.copytree(original, tmp_path / "recording")
    for log in shifted.glob("*.log"):
        log.write_text(log.read_text().replace("T18:", "T20:").replace("+00:00 ", "+02:00 "))
    inputs = open_files(shifted)
    assert "20:53:16" in summarize_incident(inputs.diagnosis)
    assert "20:53:16" in draw_lanes(inputs.timeline)
    assert inputs.build_json_summary(range(1))["began"].startswith("2026-12-25T18:53")
    exports = tmp_path / "original.pcapng", tmp_path / "shifted.pcapng"
    for directory, export in zip((original, shifted), exports, strict=True):
        run_totemviz("replay", str(directory), "--pcap", str(export))
    assert exports[0].read_bytes() == exports[1].read_bytes()


def test_description_of_the_catch_up_counts_entries_as_the_cluster_view_does() -> None:
    recording = find_recording("catch-up")
    (count,) = re.findall(r"\d+ entries", recording.look_for)
    assert f"sent its version number and {count}" in draw_cluster(open_files(recording.directory).timeline, 21.1)


def test_heavy_loss_that_hides_a_ring_causes_no_false_claims() -> None:
    run = capture_run(choose_captured_options(67500))
    assert find_false_claims(run, Viewpoint((2,), 15, run.end_s)) == []


def test_restart_of_one_of_two_nodes_is_not_a_split() -> None:
    run = capture_run(choose_captured_options(91001))
    assert find_false_claims(run, Viewpoint((), 0, run.end_s)) == []


@pytest.mark.slow
def test_packet_loss_at_an_unknown_place_is_marked_in_no_lane() -> None:
    paths = (Path(path) for path in find_recording("packet-loss").list_input_paths() if not path.endswith(".log"))
    lanes = draw_lanes(open_files(*paths).timeline)
    assert "some packets" in lanes
    assert not re.search(r"network .*\b1\b", lanes)


def test_own_log_shows_that_a_silent_node_was_isolated() -> None:
    faults = "partition nodes=2 at=12s", "heal at=15.5s"
    assert list_blamed(capture(3, 3, *faults)) == [((2,), "silent")]
    inputs = capture(3, 3, *faults, has_logs=True)
    assert list_blamed(inputs) == [((2,), "cut off")]
    assert "stopped responding" not in summarize_incident(inputs.diagnosis)


def test_log_lines_keep_their_timestamps_next_to_a_capture() -> None:
    inputs = open_files(find_recording("power-loss").directory)
    epoch_ns = inputs.timeline[0].body.epoch_ns
    shown_ns = {epoch_ns + event.time_ns for event in inputs.timeline if isinstance(event.body, Log)}
    assert shown_ns
    assert shown_ns <= {entry.time_ns for entry in inputs.diagnosis.history.logs.entries}


@pytest.mark.slow
def test_link_that_flaps_for_a_second_at_a_time_is_not_packet_loss() -> None:
    faults = ("flap_link node=2 at=20s interval=4s downtime=1s",)
    run = capture_run(ClusterOptions(nodes=2, ha=False, fault=faults, seed=3), 27)
    summary = run.open(Viewpoint((2,), 15, 47)).build_report().headline
    assert "went down repeatedly" in summary
    assert "packet loss" not in summary

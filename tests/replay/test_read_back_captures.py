"""Tests that the lanes, headlines, cards, and findings of captured runs agree with the simulation."""

import re
from functools import cache
from itertools import takewhile
from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.capture_files import EPOCH_S, read_frames, write_frames, write_node_capture
from tests.replay.captured_runs import Viewpoint, capture_run, choose_captured_options, choose_qdevice_options
from tests.replay.exported_runs import choose_options
from tests.replay.read_back_captures import find_false_claims
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.causal_graph import CausalGraph
from totemviz.analysis.history import History
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.corosync.conf import parse
from totemviz.corosync.effects import QuorumChanged
from totemviz.diagnosis.report import render_text
from totemviz.narration.formatting import format_node
from totemviz.narration.headline import render_headline
from totemviz.replay.capture_loader import load_recording
from totemviz.sim.world import World
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Status, read_corosync, read_pmxcfs
from totemviz.totem.effects import StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace.events import NO_CAUSE, UNKNOWN, NodeSilent, QdeviceVoted
from totemviz.trace.timeline import Timeline
from totemviz.tui.svg.timeline import build_incident_scene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

EXPORT = ()
RUNS = {
    "both peers fail in turn": (3, [(2,), EXPORT], "power_loss node=3 at=5s", "power_loss node=1 at=7.8s"),
    "only peer never returns": (2, [(1,)], "power_loss node=2 at=4s", "restart_service node=1 process=corosync at=18s"),
    "failure during gather": (4, [(3,), EXPORT], "power_loss node=4 at=5s", "power_loss node=2 at=10s"),
    "failure before a leave": (4, [(4,), EXPORT], "power_loss node=1 at=5s", "stop_services node=3 at=7s"),
    "slow link": (3, [(1,), (3,)], "delay nodes=3 delay=900ms at=5s", "delay delay=50us at=17s"),
    "cut that the token avoids": (4, [(1,)], "partition_one_way source=3 target=1 at=5s", "heal at=10s"),
    "flapping link": (3, [(1,)], "flap_link node=3 duration=15s at=5s"),
    "gap after a silence": (2, [(2,)], "pause node=2 duration=15s at=4s", "partition nodes=1 at=11s", "heal at=16s"),
    "overtaken joins": (4, [(1,)], "delay nodes=3 delay=900ms at=5s", "delay delay=50us at=10s"),
    "gather that ends unseen": (
        3,
        [(1,)],
        "delay nodes=2 delay=900ms at=4s",
        "stop_services node=1 at=6s",
        "restart node=1 at=20s",
    ),
    "lost leave message": (3, [EXPORT], "partition nodes=3 at=5s", "stop_services node=3 at=5.5s"),
    "disk hangs during commit": (
        4,
        [(1,), (4,)],
        "stall_disk node=1 duration=99s at=3s",
        "pause node=2 at=5s duration=99s",
    ),
    "kill after a cut": (3, [(1,)], "partition_one_way source=3 target=1 at=4s", "kill node=1 process=corosync at=14s"),
    "timeout on an unheard node": (3, [(2,)], "partition_one_way source=2 target=3 at=4s", "heal at=7s"),
    "stop behind an isolation": (4, [(3,), EXPORT], "partition nodes=3 at=4s", "shutdown node=2 at=5s"),
    "leave that ends unseen": (
        2,
        [(2,)],
        "stall_disk node=2 duration=8s at=3s",
        "stop_services node=1 at=5s",
        "restart node=1 at=15s",
    ),
    "commit that is abandoned": (
        4,
        [(4,)],
        "stall_disk node=4 duration=16s at=3s",
        "stop_services node=3 at=5s",
        "write node=1 at=20s",
    ),
    "restart during a gather": (4, [(1,)], "power_loss node=4 at=4s", "restart_service node=3 process=corosync at=5s"),
    "crash after a flap": (
        3,
        [(1,)],
        "flap_link node=3 duration=3s at=4s",
        "kill node=3 process=corosync at=9s",
        "restart node=3 at=17s",
    ),
    "idle ring whose representative leaves": (5, [(1,)], "shutdown node=1 at=6s"),
    "restart behind a failed switch": (
        4,
        [(3,)],
        "stop_services node=1 at=4s",
        "fail_switch duration=9s at=7s",
        "restart node=1 at=9s",
    ),
    "leave before a gap": (2, [(1,)], "shutdown node=1 at=4s", "restart node=1 at=14s"),
    "packet loss": (3, [EXPORT], "loss nodes=3 percent=10 at=4s", "write node=1 at=5s", "write node=2 at=5s"),
}
"""The number of nodes, the capturing nodes of each viewpoint, and the faults."""


@pytest.mark.parametrize("name", RUNS)
def test_captured_run_has_no_false_claim(name: str) -> None:
    count, capturing, *faults = RUNS[name]
    run = capture_run(ClusterOptions(nodes=count, ha=False, fault=tuple(faults), seed=1), after_s=12)
    views = [Viewpoint(nodes, 2 if nodes else 0, run.end_s) for nodes in capturing]
    assert {view: claims for view in views if (claims := find_false_claims(run, view))} == {}
    untrue = run._replace(truth=run.truth.with_periods({(1, "starts"): []}))
    assert find_false_claims(untrue, views[0]), "a capture that claims nothing would prove nothing"


@pytest.mark.parametrize(
    "view",
    [
        pytest.param(Viewpoint((2,), 2, 7), id="other nodes wait longer than the capturing node"),
        pytest.param(Viewpoint(EXPORT, 0, 11.1), id="capture on the wire ends during an idle hold"),
        pytest.param(Viewpoint((1,), 2, 11.1), id="capture on the holder ends during an idle hold"),
    ],
)
def test_token_waits_are_described_only_as_far_as_the_capture_shows(view: Viewpoint) -> None:
    faults = []
    for node, since_s, until_s in ((1, 3.44, 3.66), (2, 4.38, 4.42), (3, 5.16, 5.2)):  # Three hops lose the token.
        faults += [f"partition_one_way source={node} target={node + 1} at={since_s}s", f"heal at={until_s}s"]
    run = capture_run(ClusterOptions(nodes=4, ha=False, fault=tuple(faults)), after_s=8)
    assert find_false_claims(run, view._replace(has_logs=True)) == []  # A warning in the logs reveals the timeout.


def test_split_by_packet_loss_is_not_dated_by_the_first_lost_token() -> None:
    run = capture_run(choose_captured_options(145000), after_s=4)
    assert find_false_claims(run, Viewpoint(EXPORT, 0, run.end_s)) == []


def test_isolation_is_found_in_any_part_of_a_capture() -> None:
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=("partition nodes=3 at=5s", "heal at=20s")), after_s=6)
    for node, headline in ((1, "node 3 went silent"), (3, "node 3 lost contact with the other nodes")):
        inputs = run.open(Viewpoint((node,), 2, 7.7))  # The token hasn't timed out yet.
        assert inputs is not None
        assert headline in inputs.build_report().headline
    # The capture doesn't show when node 3 formed its own membership, so that must not shift the logs.
    assert find_false_claims(run, Viewpoint((3,), 14, run.end_s, has_logs=True)) == []


@pytest.mark.parametrize("peers_fail", [False, True])
def test_peers_might_have_gone_down_only_if_they_restart(peers_fail: bool) -> None:
    faults = ["partition nodes=3 at=5s", "heal at=14s"]
    faults += [f"restart_service node={node} process=corosync at=13s" for node in (1, 2) if peers_fail]
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=tuple(faults)), after_s=8)
    inputs = run.open(Viewpoint((3,), 2, run.end_s))
    assert inputs is not None
    text = " ".join(" ".join(render_text(inputs.build_report())).split())
    assert "lost contact with nodes 1 and 2" in text
    assert ("went down together" in text) == peers_fail


def test_late_join_message_of_an_isolated_node_is_no_restart() -> None:
    options = ClusterOptions(nodes=3, ha=False, fault=("flap_link node=2 duration=150s at=24.2s",), seed=3078)
    run = capture_run(options, after_s=41)
    assert find_false_claims(run, Viewpoint((2,), 39, run.end_s)) == []


def test_leave_before_the_capture_is_not_called_a_failure() -> None:
    faults = "power_loss node=1 at=5s", "stop_services node=3 at=7s"
    run = capture_run(ClusterOptions(nodes=4, ha=False, fault=faults), after_s=6)
    assert find_false_claims(run, Viewpoint((4,), 8, run.end_s)) == []


def test_timeout_is_estimated_from_the_captures_of_two_partitions() -> None:
    run = capture_run(ClusterOptions(nodes=6, ha=False, fault=("partition nodes=3,6 at=3s",)), after_s=22)
    inputs = run.open(Viewpoint((1, 6), 15, run.end_s))
    assert inputs is not None
    assert inputs.timeline[0].body.timeouts_ms["token"] == 3500


def test_token_is_forgotten_when_the_only_capturing_node_is_paused_for_long() -> None:
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=("pause node=3 duration=12s at=4s",)), after_s=14)
    inputs = run.open(Viewpoint((3,), 2, run.end_s))
    assert inputs is not None
    state = ClusterState()
    for event in takewhile(lambda event: event.time_ns < 11 * SECOND, inputs.timeline):
        state.apply(event)
    assert render_headline(state, 11 * SECOND) == "The capture has no packets from node 3 at this point."


def test_nodes_at_which_the_token_might_have_stopped_are_not_known_to_run() -> None:
    faults = ("partition_one_way source=2 target=3 at=4s",)
    inputs = capture_run(ClusterOptions(nodes=3, ha=False, fault=faults), after_s=4).open(Viewpoint((2,), 0, 8))
    assert inputs is not None
    state = ClusterState()
    for event in inputs.timeline:
        state.apply(event)
        if isinstance(event.body, NodeSilent):
            break
    assert (event.body.nodes, event.body.until_ns) == ((3, 1), UNKNOWN)
    statuses = [read_corosync(state, node, event.time_ns + SECOND).status for node in state.nodes.values()]
    assert statuses == [Status.UNKNOWN, Status.RUNNING, Status.UNKNOWN]


def test_gather_and_quorum_are_described_only_as_far_as_the_capture_shows() -> None:
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=("partition nodes=3 at=4s",)), after_s=9)
    for since_s, has_pmxcfs in ((0, True), (3.5, False)):  # pmxcfs sends messages while the cluster starts.
        inputs = run._replace(packets=[each for each in run.packets if has_pmxcfs or b"pve_" not in each.data]).open(
            Viewpoint((1,), since_s, run.end_s)
        )
        assert inputs is not None
        state, headlines = ClusterState(), []
        for event in inputs.timeline:
            state.apply(event)
            if isinstance(event.body, StateEntered) and event.body.reason == GatherReason.TOKEN_LOST_OPERATIONAL:
                headlines = [render_headline(state, event.time_ns + wait_ns) for wait_ns in (0, SECOND)]
        assert state.has_pmxcfs == has_pmxcfs
        assert ["starts forming" in headline for headline in headlines] == [True, False]


@pytest.mark.parametrize("has_conf", [False, True])
def test_default_rule_for_half_of_the_nodes_is_cited_only_without_corosync_conf(tmp_path: Path, has_conf: bool) -> None:
    world = World(*build_scenario(ClusterOptions(nodes=2, ha=False, fault=("power_loss node=2 at=3s",))))
    world.run_until(12 * SECOND)
    nodes = "".join(f"node {{\nnodeid: {node}\nname: pve{node}\nring0_addr: 10.0.0.{node}\n}}\n" for node in (1, 2))
    text = (
        f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\nprovider: corosync_votequorum\ntwo_node: 1\n}}\n"
    )
    capture = write_node_capture(world.timeline, 1, tmp_path / "pve1.pcap")
    state = ClusterState()
    for event in load_recording([capture], conf=parse(text, "corosync.conf") if has_conf else None).timeline:
        state.apply(event)
    assert ("majority of the nodes" in render_headline(state, state.time_ns + SECOND)) != has_conf


def test_member_that_is_never_heard_is_not_called_absent(tmp_path: Path) -> None:
    world = World(*build_scenario(ClusterOptions(nodes=4, ha=False, fault=("power_loss node=3 at=5s",))))
    world.run_until(10 * SECOND)
    whole = write_node_capture(world.timeline, 1, tmp_path / "whole.pcap")
    tail = [(time_s, frame) for time_s, frame in read_frames(whole) if time_s > EPOCH_S + 3]
    recording = load_recording([write_frames(tmp_path / "tail.pcap", tail, link_type=101)])
    assert [info.nodeid for info in recording.notable_events[0].body.nodes] == [1, 2, 3, 4]
    assert recording.unheard_addresses == []


def test_lost_last_hop_of_a_commit_token_is_not_shown_to_arrive() -> None:
    run = capture_run(choose_captured_options(4136))
    assert find_false_claims(run, Viewpoint((), 0, run.end_s)) == []


def test_advice_does_not_blame_a_node_that_was_removed_during_packet_loss_elsewhere() -> None:
    run = capture_run(choose_captured_options(145000))
    inputs = run.open(Viewpoint(EXPORT, 0, run.end_s))
    assert inputs is not None
    text = " ".join(" ".join(render_text(inputs.build_report())).split())
    assert "node 1 split off" in text
    assert "switch port used by" not in text
    assert "can push out another, healthy node" in text


@pytest.mark.parametrize(
    ("seed", "view"),
    [
        pytest.param(4136, Viewpoint((1,), 28.4, 40.9), id="resent token that is lost"),
        pytest.param(145012, Viewpoint((2, 3), 30.5, 44.9), id="pongs after the ping timeout"),
        pytest.param(145012, Viewpoint(EXPORT, 0, 74.9), id="crash in a single-node ring"),
    ],
)
def test_ambiguous_packets_prove_nothing(seed: int, view: Viewpoint) -> None:
    assert find_false_claims(capture_run(choose_captured_options(seed)), view) == []


def test_a_token_that_is_held_until_a_membership_forms_ends_a_wait() -> None:
    restart = "restart_service node=2 process=corosync downtime=6s at=13s"
    run = capture_run(ClusterOptions(nodes=3, seed=5793, fault=(restart,)), after_s=2)
    inputs = run.open(Viewpoint(EXPORT, 0, run.end_s))
    assert inputs is not None
    history = History(inputs.timeline)
    history.update()
    assert 500 * MS < history.data.token_waits.get_peak(10 * SECOND, 14 * SECOND) < 600 * MS


def read_without_knet(count: int, node: int, *faults: str, after_s: float = 8) -> Timeline:
    """Return the timeline of one node's Totem messages from 2 s on, after checking it for false claims."""
    run = capture_run(ClusterOptions(nodes=count, ha=False, fault=faults, seed=1), after_s)
    view = Viewpoint((node,), 2, run.end_s, has_knet=False)
    assert find_false_claims(run, view) == []
    inputs = run.open(view)
    assert inputs is not None
    return inputs.timeline


@pytest.mark.parametrize(("count", "fault"), [(3, "shutdown"), (3, "power_loss"), (2, "power_loss")])
def test_outage_of_the_capturing_node_is_a_gap_even_without_pings(count: int, fault: str) -> None:
    timeline = read_without_knet(count, 2, f"{fault} node=2 at=4s", "restart node=2 at=16s")
    assert "has a gap" in draw_cluster(timeline, 5)
    lanes = draw_lanes(timeline)
    assert "rejoined" in lanes
    assert "starting" not in lanes


def test_peers_are_unknown_as_soon_as_the_capturing_node_leaves() -> None:
    text = draw_cluster(read_without_knet(3, 2, "shutdown node=2 at=4s"), 5)
    assert text.startswith("corosync isn't running on node 2 (inferred).")
    assert "circulating" not in text


def test_only_peer_of_an_isolated_node_is_not_blamed() -> None:
    faults = "partition nodes=1 at=4s", "power_loss node=1 at=14s", "restart node=1 at=20s"
    timeline = read_without_knet(2, 1, *faults, after_s=15)
    assert "≈ silent" in draw_cluster(timeline, 10)
    assert "has a gap" in draw_cluster(timeline, 17)
    assert "no peers" in draw_cluster(timeline, 32)


def test_peer_that_fails_during_a_gap_is_not_dated_by_an_earlier_isolation() -> None:
    faults = "partition nodes=2 at=4s", "power_loss node=2 at=14s", "power_loss node=3 at=15s", "heal at=16s"
    assert "silent" not in draw_lanes(read_without_knet(3, 2, *faults, "restart node=2 at=19s"))


def test_wait_counts_from_the_last_token_that_a_node_might_have_received() -> None:
    assert "seen 6.6 s" in draw_lanes(read_without_knet(2, 2, "partition nodes=2 at=4.9s", "heal at=12s"))


def test_short_label_of_the_longest_wait_says_what_it_measures() -> None:
    scene = build_incident_scene(read_without_knet(3, 1, "power_loss node=3 at=4s", after_s=14))
    canvases = [draw_timeline(scene, width, None, flat=True).canvas for width in range(70, 130, 10)]
    assert any("node 1 waited" in canvas.get_text(y) for canvas in canvases for y in range(canvas.height))


def test_pmxcfs_is_shown_to_leave_its_group_and_to_return() -> None:
    timeline = read_without_knet(3, 3, "kill node=1 process=pmxcfs at=4s", "restart node=1 at=12s")
    assert draw_cluster(timeline, 5).startswith("pmxcfs on node 1 has left its CPG group")
    state = fold(timeline, 16 * SECOND)
    assert read_pmxcfs(state, state.nodes[1]).status is Status.RUNNING


def test_idle_holds_are_not_late_after_a_reload() -> None:
    assert "seen on" not in draw_lanes(read_without_knet(3, 2, "edit_conf node=3 key=totem.token value=6000 at=4s"))


def test_idle_ring_might_have_members_that_are_never_heard() -> None:
    assert "might have more nodes" in draw_cluster(read_without_knet(5, 5, "heal at=3s", after_s=3), 3)


def test_node_that_rejoins_late_does_not_share_the_row_of_a_running_node() -> None:
    faults = "kill node=1 at=23.1s", "partition nodes=3,1 at=25.1s", "heal at=30.1s", "restart node=1 at=42s"
    run = capture_run(ClusterOptions(nodes=3, ha=True, fault=faults, seed=76059), 8)
    assert re.search("node 2 +corosync", draw_lanes(run.open(Viewpoint((3,), 5, 50, has_knet=False)).timeline))


def test_removed_node_does_not_share_the_row_of_the_running_nodes() -> None:
    assert re.search("2,4,5,6 +corosync", draw_lanes(read_without_knet(6, 5, "partition nodes=1,3 at=4s", after_s=12)))


@pytest.mark.parametrize(
    ("seed", "node", "after_s"),
    [
        pytest.param(33318, 5, 8, id="commit token is the first sign of a returning node"),
        pytest.param(33307, 1, -135, id="packet loss leaves a node behind"),
        pytest.param(33129, 2, 150, id="new process reuses a ring number"),
    ],
)
def test_silence_without_pings_is_not_misread(seed: int, node: int, after_s: float) -> None:
    run = capture_run(choose_options(seed), after_s)
    claims = find_false_claims(run, Viewpoint((node,), 5, run.end_s, has_knet=False))
    assert [claim for claim in claims if re.search("stalled|links_cut", claim)] == []


def test_leave_message_does_not_hide_that_the_token_was_stuck() -> None:
    faults = "pause node=2 duration=40s at=8s", "shutdown node=3 at=10s"
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=faults, seed=1), 6)
    assert find_false_claims(run, Viewpoint((1,), 6, run.end_s, has_knet=False)) == []


def test_pause_of_the_capturing_node_comes_before_its_rejoin() -> None:
    timeline = read_without_knet(3, 2, "pause node=2 duration=12s at=4s", after_s=17)
    assert re.search("might have paused.*rejoined", draw_lanes(timeline))
    assert "has a gap" in draw_cluster(timeline, 9)


@pytest.mark.parametrize(
    ("seed", "view", "claim"),
    [
        pytest.param(33307, Viewpoint((2,), 15, 50, has_knet=False), "isolated", id="packet loss at the other end"),
        pytest.param(33338, Viewpoint(EXPORT, 0, 45), "quor", id="synchronization that never finishes"),
        pytest.param(33317, Viewpoint(EXPORT, 0, 49, has_logs=True), "links_cut", id="node that is added later"),
        pytest.param(33320, Viewpoint((2,), 15, 70), "packet_loss", id="lost token long before a link fails"),
        pytest.param(54479, Viewpoint((1, 2), 22.7, 48), "links_up", id="node whose state is unknown"),
        pytest.param(54470, Viewpoint((1,), 15, 99, has_knet=False), "stalled", id="lone nodes share a ring number"),
        pytest.param(54449, Viewpoint((3,), 15, 46), "token_lost", id="silence that begins after the wait"),
        pytest.param(54449, Viewpoint((3,), 15, 46, has_knet=False), "token_lost", id="first join is lost"),
        pytest.param(54434, Viewpoint((6, 5), 22.3, 31.3), "token_late", id="reload lengthens the hold"),
    ],
)
def test_network_fault_is_not_overstated(seed: int, view: Viewpoint, claim: str) -> None:
    assert [each for each in find_false_claims(capture_run(choose_captured_options(seed)), view) if claim in each] == []


@cache
def read_random_run(seed: int, node: int, after_s: float) -> Timeline:
    """Return the timeline of one node's Totem messages from 5 s on."""
    run = capture_run(choose_options(seed), after_s)
    inputs = run.open(Viewpoint((node,), 5, run.end_s, has_knet=False))
    assert inputs is not None
    return inputs.timeline


@pytest.mark.parametrize(
    ("seed", "node", "after_s", "words"),
    [
        pytest.param(33129, 2, 150, "overwrites", id="both nodes have restarted"),
        pytest.param(33129, 2, 150, "left and rejoined", id="new process reuses a ring ID"),
        pytest.param(33569, 1, 40, "blocked", id="failed pmxcfs synchronizes its status"),
        pytest.param(35229, 3, 30, "silent", id="capturing node loses packets"),
        pytest.param(35349, 1, -56, "node 1 removed", id="silent node removes its only peer"),
        pytest.param(35439, 6, 10, "restarted", id="node is first heard after its rejoin"),
        pytest.param(35359, 3, 130, "didn't time out", id="timeout during a gap"),
    ],
)
def test_timeline_omits_what_the_packets_do_not_prove(seed: int, node: int, after_s: float, words: str) -> None:
    assert words not in draw_lanes(read_random_run(seed, node, after_s))


def test_silent_pmxcfs_is_not_said_to_be_blocked_since_its_last_message() -> None:
    text = draw_cluster(read_random_run(35359, 3, 130), 89)
    assert "Its last message was" in text
    assert not re.search(r"blocked \(?\d", text)


def test_restarted_node_also_lacks_the_vote_of_the_qdevice() -> None:
    assert "Nodes 1, 2, 3 and 4 have no vote" in draw_cluster(read_random_run(33599, 2, 10), 50)


def test_loss_of_a_vote_that_predates_the_capture_has_a_card() -> None:
    assert "QDevice lost" in draw_lanes(read_random_run(35089, 4, 5))


def test_wait_without_a_proven_timeout_is_not_shown_as_a_late_token() -> None:
    assert "membership forms" in draw_lanes(read_random_run(36059, 2, 3))


def test_node_that_is_added_long_after_a_gap_has_not_rejoined() -> None:
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=("add_node at=60s",), seed=1), 6)
    run = run._replace(totem_packets=[each for each in run.totem_packets if not 8 < each.time_ns / SECOND < 18])
    inputs = run.open(Viewpoint((2, 4), 5, run.end_s, has_knet=False))
    assert inputs is not None
    history = History(inputs.timeline)
    history.update()
    assert [step.kind for step in history.steps] == ["capture_gap", "joined"]


def test_advice_for_an_even_split_mentions_an_earlier_token_loss() -> None:
    run = capture_run(ClusterOptions(nodes=2, ha=False, fault=("loss nodes=2 percent=60 at=6s",), seed=3), 40)
    inputs = run.open(Viewpoint((2,), 4, run.end_s, has_knet=False))
    assert inputs is not None
    assert "A token was lost before the split" in " ".join(render_text(inputs.build_report(), 400))


def list_cards(timeline: Timeline, kind: str) -> list[list[int]]:
    """Return the nodes of each card of one kind."""
    history = History(timeline)
    history.update()
    return [[*step.nodes] for step in history.steps if step.kind == kind]


@pytest.mark.parametrize("count", [2, 3])
def test_short_pause_of_the_capturing_node_is_a_gap(count: int) -> None:
    assert "has a gap" in draw_cluster(read_without_knet(count, 2, "pause node=2 duration=2.5s at=5s"), 4)


def test_silence_just_before_a_removal_is_not_its_cause() -> None:
    assert list_cards(read_random_run(38019, 2, 4), "node_silent") == []


def test_node_that_fails_behind_an_isolation_has_only_a_rejoin() -> None:
    faults = "partition nodes=1 at=4s", "power_loss node=3 at=14s", "heal at=22s", "restart node=3 at=30s"
    timeline = read_without_knet(3, 1, *faults)
    assert list_cards(timeline, "node_silent") == []
    assert list_cards(timeline, "rejoined") == [[1], [3]]


def test_rejoin_during_a_gap_is_not_dated_by_the_return_of_the_capturing_node() -> None:
    faults = "shutdown node=2 at=4s", "power_loss node=3 at=6s", "restart node=2 at=14s", "restart node=3 at=20s"
    assert list_cards(read_without_knet(4, 3, *faults), "rejoined") == [[3]]


def test_capturing_node_rejoins_after_a_quick_restart() -> None:
    assert list_cards(read_without_knet(3, 2, "restart_service node=2 process=corosync at=4s"), "rejoined") == [[2]]


def test_only_peer_is_not_blamed_for_a_pause_of_the_capturing_node() -> None:
    timeline = read_without_knet(3, 3, "shutdown node=1 at=4s", "pause node=3 duration=12s at=6s", after_s=17)
    assert "left and rejoined" not in draw_lanes(timeline)
    assert list_cards(timeline, "rejoined") == [[3]]


def test_pmxcfs_that_stops_with_corosync_has_no_card() -> None:
    timeline = read_random_run(41069, 3, -235)
    assert list_cards(timeline, "pmxcfs_left") == []


def test_return_of_the_only_peer_after_a_gap_is_no_split() -> None:
    assert len(list_cards(read_random_run(41279, 2, 192), "split")) == 1


def test_node_that_formed_its_own_ring_has_not_stalled() -> None:
    assert list_cards(read_random_run(41489, 2, 8), "node_stalled") == []


def test_peers_that_have_just_started_are_not_overwritten() -> None:
    assert "overwrites" not in draw_lanes(read_random_run(41399, 2, 5))


@pytest.mark.parametrize(("gap_s", "is_blocked"), [(60, True), (84, False)])
def test_pmxcfs_stays_blocked_only_if_it_is_silent_after_a_gap(gap_s: int, is_blocked: bool) -> None:
    run = capture_run(ClusterOptions(nodes=3, fault=("pause node=2 duration=58s process=pmxcfs at=30s",), seed=1), 70)
    run = run._replace(packets=[each for each in run.packets if not 0 < each.time_ns / SECOND - gap_s < 6])
    inputs = run.open(Viewpoint((1,), 0, run.end_s))
    assert inputs is not None
    state = fold(inputs.timeline, (gap_s + 7) * SECOND)
    assert (read_pmxcfs(state, state.nodes[2]).status is Status.BLOCKED) == is_blocked


@pytest.mark.parametrize(
    ("seed", "view"),
    [
        pytest.param(33307, Viewpoint((2,), 15, 70), id="pongs that are too far apart"),
        pytest.param(33307, Viewpoint((2,), 27.1, 40, has_logs=True), id="token that knet discards"),
        pytest.param(35714, Viewpoint((2, 3), 24.5, 31.5), id="leave at the start of the capture"),
        pytest.param(35718, Viewpoint((2,), 15, 62.4, has_knet=False), id="restart that a lone node misses"),
        pytest.param(41007, Viewpoint((5,), 15, 228.7), id="pause that ends on a slow link"),
        pytest.param(41013, Viewpoint((2,), 15, 67.1), id="failure after the capturing node has left"),
        pytest.param(41022, Viewpoint((), 0, 50), id="flapping link that resembles a pause"),
        pytest.param(41023, Viewpoint((2,), 17.3, 100.3, has_logs=True), id="token that might have arrived"),
        pytest.param(52049, Viewpoint((1,), 15, 77, has_knet=False), id="failure before the votes are counted"),
        pytest.param(54319, Viewpoint((1,), 15, 60), id="power loss after pmxcfs has left its group"),
        pytest.param(54314, Viewpoint((1,), 18.1, 46.7, has_logs=True), id="half of the nodes leave"),
        pytest.param(54417, Viewpoint((), 0, 48.2), id="vote from before a gap"),
        pytest.param(54454, Viewpoint((3,), 25.3, 38.6, has_logs=True), id="first token is a duplicate"),
    ],
)
def test_later_packets_outdate_a_claim(seed: int, view: Viewpoint) -> None:
    assert find_false_claims(capture_run(choose_captured_options(seed)), view) == []


def test_equal_sides_rejoin_after_a_gap() -> None:
    assert list_cards(read_random_run(41279, 2, 192), "rejoined") == [[1, 2], [1, 2]]


def test_vote_might_have_been_lost_during_a_gap() -> None:
    assert "by 22:14:52" in draw_lanes(read_random_run(41759, 2, 70))


def test_node_with_unknown_quorum_is_not_called_an_exception() -> None:
    history = History(read_random_run(41419, 3, 45))
    history.update()
    assert history.data.format_nodes([1, 2, 3, 5]) == "4 nodes"


def test_stopped_node_might_restart_during_a_gap() -> None:
    assert "not running" not in draw_cluster(read_random_run(45029, 1, 30), 140)


def test_ring_with_unknown_members_has_no_laps_or_neighbors() -> None:
    timeline = read_random_run(45039, 1, 1)
    assert not re.search(r"lap \d|▶", draw_cluster(timeline, 20))
    assert format_node(fold(timeline), UNKNOWN) == "an unknown node"


def test_failed_switch_is_not_blamed_on_the_capturing_node() -> None:
    timeline = read_without_knet(3, 2, "fail_switch duration=12s at=5s", after_s=20)
    assert list_cards(timeline, "node_isolated") == [[1, 2, 3]]
    assert "lose contact" in draw_lanes(timeline)
    assert not re.search("removed|split off", draw_cluster(timeline, 5) + draw_cluster(timeline, 13))


def test_token_does_not_stay_in_flight() -> None:
    assert "token last seen" in draw_cluster(read_without_knet(3, 2, "write node=1 at=3s"), 6)


def test_own_flapping_link_is_not_blamed_on_the_only_peer() -> None:
    assert [1] not in list_cards(read_random_run(41729, 2, 30), "node_silent")


def test_unstable_membership_is_marked_in_its_own_lane() -> None:
    history = History(read_random_run(41729, 2, 60))
    history.update()
    assert {step.type.place for step in history.steps if step.kind == "finding:no_stable_ring"} == {"membership"}


def test_merge_outdates_the_lack_of_quorum_on_every_member() -> None:
    assert "no quorum" not in draw_cluster(read_random_run(46149, 4, 10), 69)


def test_new_process_with_the_sequence_number_of_its_old_ring_is_no_split() -> None:
    assert list_cards(read_random_run(50019, 1, 10), "split") == []


def test_node_that_rejoins_later_is_no_cause_of_quorum() -> None:
    assert list_cards(read_random_run(50039, 3, 90), "rejoined") == [[3], [2]]


def test_version_is_not_current_after_the_update_was_sent() -> None:
    text = draw_cluster(read_random_run(50009, 2, 10), 42)
    assert "node 5 had 161" in text
    assert "was 161" in text


def test_join_messages_are_not_attributed_to_an_unheard_node() -> None:
    assert "joins from node 1" in draw_cluster(read_random_run(50049, 1, 20), 35)


def test_node_behind_a_slow_link_is_not_called_silent() -> None:
    assert list_cards(read_random_run(50059, 2, -104), "node_silent") == [[7]]


def test_node_that_fails_while_the_capturing_node_restarts_has_a_card() -> None:
    timeline = read_random_run(50049, 1, 20)
    assert [list_cards(timeline, kind) for kind in ("formed_again", "rejoined", "missing")] == [[], [[1, 3]], [[2]]]
    assert "by 22:14:03" in draw_lanes(timeline)


def test_split_that_ends_before_the_qdevice_poll_is_no_loss_of_quorum() -> None:
    assert list_cards(read_random_run(46249, 2, 20), "quorum_lost") == []


def test_loss_of_a_vote_long_after_a_gap_has_an_exact_time() -> None:
    faults = "pause node=2 duration=12s at=4s", "qdevice_power at=35s"
    run = capture_run(ClusterOptions(nodes=4, qdevice=True, ha=False, fault=faults, seed=1), 25)
    inputs = run.open(Viewpoint((2,), 2, run.end_s, has_knet=False))
    assert inputs is not None
    lanes = draw_lanes(inputs.timeline)
    assert re.search("captured for.*QDevice lost", lanes)
    assert "by 22:14" not in lanes


@pytest.mark.parametrize(("seed", "after_s", "kind"), [(54189, 6, "node_isolated"), (54149, 95, "node_stalled")])
def test_silence_leads_to_a_removal_even_without_a_proven_timeout(seed: int, after_s: float, kind: str) -> None:
    history = History(read_random_run(seed, 5, after_s))
    history.update()
    assert [cause.kind for step in history.steps if step.kind == "removed" for cause in step.causes] == [kind]


@pytest.mark.parametrize(("seed", "nodes"), [(54505, EXPORT), (54515, (2,)), (54524, (2,)), (54470, EXPORT)])
def test_merge_without_the_vote_of_the_qdevice_does_not_prove_quorum(seed: int, nodes: tuple[int, ...]) -> None:
    run = capture_run(choose_qdevice_options(seed))
    assert find_false_claims(run, Viewpoint(nodes, 15, run.end_s)) == []


def test_earlier_loss_of_quorum_does_not_return_with_the_next_removal() -> None:
    run = capture_run(choose_qdevice_options(100))
    assert find_false_claims(run, Viewpoint((1,), 15, run.end_s)) == []


def test_isolated_node_is_not_shown_with_its_old_vote() -> None:
    history = History(read_random_run(54979, 6, -40))
    history.update()
    statuses = [change.fact.status for change in history.data.facts.changes if change.key.component == "QDevice"]
    assert statuses == [Status.VOTE_MISSING, Status.UNKNOWN]  # The second one is the end of the capture.


def test_vote_that_makes_no_difference_is_no_cause() -> None:
    history = History(read_random_run(54139, 1, -60))
    history.update()
    assert [cause.kind for step in history.steps if step.kind == "quorum_lost" for cause in step.causes] == ["removed"]


def test_all_nodes_rejoin_after_a_switch_failure() -> None:
    timeline = read_without_knet(3, 2, "fail_switch duration=12s at=5s", after_s=20)
    assert list_cards(timeline, "rejoined") == [[1, 2, 3]]
    assert re.search("≈ isolated.*reachable", draw_lanes(timeline))


def test_stop_of_a_peer_leaves_its_restart_and_the_quorum_open() -> None:
    timeline = read_without_knet(3, 1, "stop_services node=2 at=4s")
    assert "stopped, no packets since" in draw_lanes(timeline)
    assert "quorum unknown" in draw_cluster(timeline, 6)


def test_restart_of_the_capturing_node_is_no_startup_of_the_cluster() -> None:
    history = History(read_random_run(54849, 1, 6))
    history.update()
    assert Status.STARTING not in {change.fact.status for change in history.data.facts.changes}


def test_message_rate_is_labeled_as_a_peak() -> None:
    assert re.search(r"max \d+/s seen", draw_lanes(read_random_run(52029, 4, 1)))


def test_merge_is_described_from_one_point_of_view() -> None:
    timeline = read_random_run(60059, 1, 12)
    assert [list_cards(timeline, kind) for kind in ("rejoined", "finding:node_vanished")] == [[[2]], []]


@pytest.mark.parametrize(
    ("seed", "node", "after_s"),
    [pytest.param(54729, 3, 6, id="one-way cut"), pytest.param(61289, 1, 95, id="ring that forms during a gap")],
)
def test_return_from_a_later_ring_proves_no_isolation(seed: int, node: int, after_s: float) -> None:
    timeline = read_random_run(seed, node, after_s)
    assert list_cards(timeline, "node_isolated") == []
    assert [2] in list_cards(timeline, "node_silent")


def test_last_two_members_do_not_split_off_together() -> None:
    timeline = read_without_knet(3, 1, "stop_services node=2 at=4s", "partition nodes=3 at=6s", "heal at=18s")
    assert [list_cards(timeline, kind) for kind in ("node_isolated", "node_silent")] == [[], [[3]]]


def test_failed_switch_is_recognized_if_one_node_never_returns() -> None:
    assert list_cards(read_random_run(61149, 5, 46), "node_isolated") == [[1, 2, 3, 4, 5]]


@pytest.mark.parametrize("words", ["node 2 rebooted or", "a lone node's token isn't captured"])
def test_outage_of_the_only_peer_is_explained(words: str) -> None:
    assert words in draw_lanes(read_without_knet(2, 1, "power_loss node=2 at=4s", "restart node=2 at=30s"))


def test_compact_rows_name_the_place_of_the_token_and_have_no_empty_column() -> None:
    text = draw_cluster(read_random_run(60039, 2, 20), 34)
    assert ("token last seen going to node 3" in text, "  status" in text) == (True, False)


def test_stop_that_explains_a_gap_stays_open() -> None:
    assert "┃stops cleanly" in draw_lanes(read_random_run(61339, 1, 30))


def test_later_vote_does_not_change_the_causes_of_a_quorum_loss() -> None:
    timeline = read_random_run(54139, 1, -60)
    losses = [event for event in timeline if isinstance(event.body, QuorumChanged) and not event.body.quorate]
    causes = [*map(CausalGraph(timeline).find_causes, losses)]
    timeline.append(timeline[-1].time_ns, 1, NO_CAUSE, QdeviceVoted("granted", 5))
    assert causes == [*map(CausalGraph(timeline).find_causes, losses)]


def test_last_survivor_is_not_called_isolated() -> None:
    faults = "power_loss node=2 at=4s", "power_loss node=3 at=4s"
    run = capture_run(ClusterOptions(nodes=3, ha=False, fault=faults, seed=1), 10)
    timeline = run.open(Viewpoint((1,), 2, run.end_s)).timeline
    lanes = draw_lanes(timeline)
    assert lanes.count("hears no peers") == 2
    assert "isolated" not in lanes + draw_cluster(timeline, 4)


def test_links_are_not_up_before_the_capture_shows_one() -> None:
    assert find_false_claims(capture_run(choose_qdevice_options(54434)), Viewpoint((3,), 18.8, 60.8)) == []


def test_commit_token_is_forgotten_in_a_gap() -> None:
    assert "commit token" not in draw_cluster(read_random_run(67149, 1, 160), 115)


def test_isolation_of_one_node_does_not_cost_a_peer_its_quorum() -> None:
    timeline = read_random_run(70029, 4, 160)
    assert {event.node for event in timeline if isinstance(event.body, QuorumChanged) and not event.body.quorate} == {4}


def test_box_marks_a_lack_of_quorum_as_inferred() -> None:
    assert "≈ no quorum" in draw_cluster(read_without_knet(3, 3, "partition nodes=3 at=4s", "heal at=20s"), 14)


@needs_lab_recordings
def test_isolation_that_a_peer_logs_explains_the_captured_loss_of_quorum() -> None:
    directory = TRACES.parent / "recordings" / "all-captures" / "partition"
    timeline = open_files(*(directory / name for name in ("pve3.pcap.gz", "pve2.log", "authkey"))).timeline
    loss = [event for event in timeline if isinstance(event.body, QuorumChanged) and not event.body.quorate][-1]
    assert "3 is isolated" in explain_event(timeline, loss.id)[0]

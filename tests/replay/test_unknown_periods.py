"""Tests that the views distinguish what a recording shows from the periods and times that it doesn't show."""

import re

import pytest

from tests.diagnosis.incident.test_evidence import diagnose_text
from tests.oracle.checks.lanes import find_misleading_labels
from tests.replay.exported_runs import export_run
from tests.replay.read_back_causes import find_false_claims
from tests.replay.test_log_claims import ISOLATION, read_history, replay
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_lanes
from totemviz.analysis.history import History
from totemviz.analysis.history.state_lanes import UNKNOWN_STATE
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.debugger.cursor import Cursor
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.lessons.recordings import find_recording
from totemviz.narration.headline import render_headline
from totemviz.replay.logs.to_timeline import build_log_timeline
from totemviz.state.cluster_facts import MEMBERSHIP_KEY
from totemviz.state.facts import Component, FactKey, Status, read_pmxcfs
from totemviz.trace.timeline import Timeline
from totemviz.tui.svg.timeline import build_incident_scene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND


@pytest.fixture(scope="module", params=[3, 4])
def fenced_cluster(request: pytest.FixtureRequest) -> Timeline:
    """Only the corosync logs of a cluster whose nodes were all fenced during a switch outage."""
    options = ClusterOptions(nodes=request.param, ha=True, fault=("fail_switch duration=75s at=20s",), seed=5188)
    run = export_run(options, 150)
    return run.cut("corosync", run.nodes).open_logs(run.nodes).timeline


def test_nodes_with_the_same_gap_in_their_logs_get_the_same_bar(fenced_cluster: Timeline) -> None:
    history = History(fenced_cluster)
    history.update()
    lanes = [history.data.lanes[FactKey(node, Component.NETWORK)] for node in history.data.names]
    ends_ns = [
        max(ns for state, ns in zip(one.states, one.times_ns[1:], strict=False) if state.is_problem) for one in lanes
    ]
    assert max(ends_ns) - min(ends_ns) < SECOND


@pytest.mark.parametrize("width", [80, 120])
def test_problem_before_a_gap_does_not_seem_to_have_ended(fenced_cluster: Timeline, width: int) -> None:
    picture = draw_timeline(build_incident_scene(fenced_cluster), width, 30)
    for name in ("network", "quorum", "membership"):
        y = next(y for y in range(30) if picture.canvas.get_text(y)[: picture.left].endswith(f" {name} "))
        assert "then unknown" in picture.canvas.get_text(y)
        assert not [*find_misleading_labels(picture, y)]


def test_lane_shows_the_recovery_after_a_stall_that_is_partly_inferred() -> None:
    timeline = find_recording("corosync-paused").open_session().timeline
    canvas = draw_timeline(build_incident_scene(timeline), 110, 28).canvas
    assert re.search(r"≈ stalled[^◂\n]* running", "\n".join(map(canvas.get_text, range(canvas.height))))


def test_lines_without_a_timestamp_are_neither_recent_nor_inferred() -> None:
    lines = [
        "[434] pve1 corosyncnotice  [TOTEM ] A new membership (10.0.0.166:507) was formed. Members left: 4 3",
        "[434] pve1 corosyncnotice  [TOTEM ] Failed to receive the leave message. failed: 4 3",
        f"[434] pve1 corosyncnotice  {ISOLATION[-1].partition(': ')[2]}",
        "[434] pve1 corosyncnotice  [QUORUM] Members[2]: 2 1",
        "Dec 20 15:24:09 [501] pve1 crmd: warning: pcmk_quorum_notification: Quorum lost | membership=507 members=2",
    ]
    timeline = build_log_timeline(derive_timeline_events(diagnose_text("\n".join(lines))))
    assert "removed from the membership." in render_headline(fold(timeline))
    assert re.search(r"quorum .*[^≈] no quorum", draw_lanes(timeline))


def test_logged_return_of_a_nic_in_a_bond_has_an_exact_time() -> None:
    down = "00:01 pve1 kernel: bond0: now running without any active interface!"
    up = "01:25 pve1 kernel: igc nic0: NIC Link is Up 2500 Mbps"
    lanes = draw_lanes(replay(down, *(line.replace("00:00", "00:09") for line in ISOLATION), up))
    assert "link up" in lanes
    assert "≈ 10:01:25" not in lanes


def _read_pause(nodes: int, duration_s: int, logged: list[int]) -> History:
    """Return the history in the logs of the nodes in `logged`, for a pause of pve1 that begins after about 27 s."""
    options = ClusterOptions(nodes=nodes, fault=(f"pause node=1 duration={duration_s}s at=27s",), seed=5379)
    history = History(export_run(options, 30).open_logs(logged).timeline)
    history.update()
    return history


@pytest.mark.parametrize("nodes", [3, 4])
def test_log_of_a_paused_node_shows_its_rejoin_but_no_members_during_the_pause(nodes: int) -> None:
    history = _read_pause(nodes, 9, [1])
    lane, cursor = history.data.lanes[MEMBERSHIP_KEY], Cursor(history.timeline)
    for at_s, is_known in (20, True), (35, False), (50, True):
        cursor.move_to(history.timeline.position_at(at_s * SECOND))
        assert (lane.get_state(at_s * SECOND) != UNKNOWN_STATE) == is_known
        assert bool(cursor.state.nodes[2].members) == is_known
    assert [" ".join(history.describe(step)) for step in history.steps][-1] == "pve1 removed and rejoined"


def test_log_of_a_peer_shows_the_members_during_a_pause_and_only_one_rejoin() -> None:
    history = _read_pause(4, 9, [1, 2])
    assert history.data.lanes[MEMBERSHIP_KEY].get_state(35 * SECOND).is_problem
    assert [step.kind for step in history.steps].count("rejoined") == 1


def test_pause_that_ends_before_the_consensus_timeout_has_no_rejoin() -> None:
    assert "rejoined" not in [step.kind for step in _read_pause(4, 4, [1]).steps]


@pytest.mark.parametrize(("time", "has_rejoined"), [("00:21", True), ("30:00", False)])
def test_only_a_recent_stall_implies_a_rejoin(time: str, has_rejoined: bool) -> None:
    corosync = "pve1 corosync[5]:"
    history = read_history(
        f"00:00 {corosync} [QUORUM] Members[3]: 1 2 3",
        f"00:20 {corosync} [MAIN  ] Corosync main process was not scheduled (@1) for 9000.0000 ms (threshold is "
        "2920.0000 ms). Consider token timeout increase.",
        f"{time} {corosync} [QUORUM] Sync members[3]: 1 2 3",
        f"{time} {corosync} [TOTEM ] A new membership (1.15) was formed. Members joined: 2 3 left: 2 3",
    )
    assert any(step.kind == "rejoined" for step in history.steps) == has_rejoined


@pytest.mark.parametrize("logged", [[1], [2], [1, 2]])
def test_paused_node_of_a_pair_rejoins_once(logged: list[int]) -> None:
    assert [step.nodes for step in _read_pause(2, 9, logged).steps if step.kind == "rejoined"] == [[1]]


@pytest.mark.parametrize(("nodes", "duration_s", "is_removed"), [(2, 9, True), (3, 9, True), (3, 4, False)])
def test_summary_of_a_paused_nodes_log_names_its_removal(nodes: int, duration_s: int, is_removed: bool) -> None:
    options = ClusterOptions(nodes=nodes, fault=(f"pause node=1 duration={duration_s}s at=27s",), seed=5379)
    run = export_run(options, 30)
    assert ("pve1 temporarily dropped out" in summarize_incident(run.open_logs([1]).diagnosis)) == is_removed
    assert find_false_claims(run, [1]) == []


def test_a_briefly_pending_quorum_is_not_shown_as_a_problem_of_the_majority() -> None:
    run = export_run(ClusterOptions(nodes=6, ha=False, seed=6386, fault=("partition nodes=4 at=21s",)), 35)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    lanes = {node: history.data.lanes[FactKey(node, Component.QUORUM)] for node in run.nodes}
    assert [node for node, lane in lanes.items() if any(state.is_problem for state in lane.states)] == [4]


def _replay_lines(*lines: str) -> Timeline:
    return build_log_timeline(derive_timeline_events(diagnose_text("".join(f"Jan 05 10:{line}\n" for line in lines))))


@pytest.mark.parametrize(("synced", "is_connecting"), [("00:06", True), ("30:00", False)])
def test_new_pmxcfs_is_connecting_until_its_logged_connection(synced: str, is_connecting: bool) -> None:
    timeline = _replay_lines(
        "00:00 pve1 pmxcfs[1]: [dcdb] crit: cpg_initialize failed: 2",
        "00:01 pve1 corosync[2]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "00:02 pve1 corosync[2]: [TOTEM ] A new membership (1.e) was formed. Members joined: 1",
        f"{synced} pve1 pmxcfs[1]: [dcdb] notice: all data is up to date",
    )
    during, after = fold(timeline, 4 * SECOND), fold(timeline)
    assert (read_pmxcfs(during, during.nodes[1]).status is Status.CONNECTING) == is_connecting
    assert read_pmxcfs(after, after.nodes[1]).status is not Status.CONNECTING


@pytest.mark.parametrize(
    "formed",
    [
        "A new membership (1.{}) was formed. Members",
        "A processor joined or left the membership and a new membership (10.0.0.1:{}) was formed.",
    ],
)
def test_membership_is_unknown_while_the_ring_id_jumps(formed: str) -> None:
    timeline = _replay_lines(
        f"00:00 pve1 corosync[2]: [TOTEM ] {formed.format(12)}",
        "00:00 pve1 corosync[2]: [QUORUM] Members[2]: 1 2",
        f"02:00 pve1 corosync[2]: [TOTEM ] {formed.format(200)}",
        "02:00 pve1 corosync[2]: [QUORUM] Members[2]: 1 2",
    )
    assert not any(node.members for node in fold(timeline, 60 * SECOND).nodes.values())
    assert fold(timeline).nodes[1].members == (1, 2)


@pytest.mark.parametrize("time_s", [2, 4])
def test_reconnecting_pmxcfs_is_not_mistaken_for_a_new_process(time_s: int) -> None:
    timeline = _replay_lines(
        "00:00 pve1 pmxcfs[1]: [dcdb] crit: cpg_initialize failed: 2",
        "00:01 pve1 corosync[2]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "00:03 pve1 pmxcfs[1]: [dcdb] notice: start cluster connection",
        "00:06 pve1 pmxcfs[1]: [dcdb] notice: all data is up to date",
    )
    state = fold(timeline, time_s * SECOND)
    assert read_pmxcfs(state, state.nodes[1]).status is not Status.CONNECTING


def test_membership_is_unknown_after_its_only_witness_goes_silent() -> None:
    timeline = _replay_lines(
        "00:00 pve1 corosync[2]: [QUORUM] Members[1]: 1",
        "00:01 pve1 corosync[2]: [TOTEM ] A new membership (1.9) was formed. Members joined: 2 3",
        "00:01 pve1 corosync[2]: [QUORUM] Members[3]: 1 2 3",
        "02:00 pve2 pve-ha-crm[3]: node 'pve1': state changed from 'online' => 'unknown'",
        "03:00 pve2 pve-ha-crm[3]: node 'pve1': state changed from 'unknown' => 'fence'",
    )
    assert not fold(timeline).nodes[2].members


def test_log_that_shows_a_split_has_no_gap_when_the_other_side_drops_its_node() -> None:
    timeline = _replay_lines(
        "00:00 pve1 corosync[2]: [QUORUM] Members[3]: 1 2 3",
        "00:00 pve3 pmxcfs[7]: [dcdb] notice: members: 1/5, 2/6, 3/7",
        "00:20 pve1 corosync[2]: [TOTEM ] A new membership (1.d) was formed. Members left: 3",
        "00:20 pve1 corosync[2]: [QUORUM] Members[2]: 1 2",
        "00:20 pve3 pmxcfs[7]: [dcdb] notice: members: 3/7",
    )
    assert fold(timeline).nodes[1].members == (1, 2)

"""Tests of the tiles, their numbers, and the main chain."""

from itertools import pairwise

import pytest

from tests.model.analysis.histories import run_demo, simulate, start_demo
from tests.sim.runs import seconds
from totemviz.events.events import NO_CAUSE
from totemviz.events.state_table import NEUTRAL_STATES
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.model.analysis.history import History
from totemviz.model.analysis.why import explain_event
from totemviz.model.tiles import MAX_MAIN_TILES, Edge, Incident, Tile, list_outcomes
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.scene_renderer import draw_timeline

BLOCKED = Status(Part.PMXCFS, State.PMXCFS_BLOCKED)
RESUMED = Status(Part.PMXCFS, State.OK)


def report(*reports: tuple[int, int, Status]) -> History:
    """Return the history of three nodes, given (time in seconds, node ID, status) for each report."""
    timeline = Timeline()
    timeline.append(0, 0, NO_CAUSE, run_demo(1, 1).start)
    for time_s, node, status in reports:
        timeline.append(time_s * SECOND, node, NO_CAUSE, status)
    history = History(timeline)
    history.update()
    return history


def test_a_healthy_cluster_has_no_tiles():
    assert simulate(8, do.WriteFile(at=seconds(5), node=1)).tiles == []


@pytest.mark.slow
def test_the_dominoes_of_the_article_form_one_chain():
    (incident,) = run_demo(1, 90, HostModel.ARTICLE).incidents
    chain = incident.main_chain()
    dominoes = ["fsync_stalled", "pmxcfs_blocked", "corosync_blocked", "token_stuck", "token_timeout", "removed"]
    assert [tile.kind for tile in chain[1:7]] == dominoes
    assert set(pairwise(chain[:7])) <= set(incident.list_arrows(chain))
    assert len(chain) == MAX_MAIN_TILES < len(incident.tiles)
    assert not incident.is_uncertain


def test_an_arrow_is_left_out_if_other_arrows_imply_it():
    (span, *_) = report((1, 1, BLOCKED)).spans
    root = Tile(Edge.START, [span], [], number=1)
    left = Tile(Edge.START, [span], [root], number=2)
    right = Tile(Edge.START, [span], [root], number=3)
    last = Tile(Edge.START, [span], [root, left, right], number=4)
    incident = Incident([root, left, right, last])
    assert incident.list_ancestors(last) == [root, left, right]
    assert incident.list_arrows(incident.tiles) == [(root, left), (root, right), (right, last), (left, last)]


def test_an_arrow_bridges_the_tiles_that_are_left_out():
    (incident,) = run_demo(1, 90, HostModel.ARTICLE).incidents
    ((cause, effect),) = incident.list_arrows(incident.main_chain(2))
    assert (cause.kind, effect.kind) == ("disk_fault", "fenced")


@pytest.mark.slow
def test_the_causes_of_several_faults_are_only_likely():
    (incident,) = run_demo(5).incidents
    assert incident.is_uncertain


@pytest.mark.slow
@pytest.mark.parametrize("demo", [2, 4, 5, 6])
def test_a_tile_keeps_its_number_during_playback(demo):
    world = start_demo(demo)
    history = History(world.timeline)
    known = set()
    for time_ns in range(0, world.scenario.stop_after, SECOND // 4):
        world.run_until(time_ns)
        history.update(time_ns)
        numbers = {(tile.kind, tile.event_id, tile.number) for tile in history.tiles}
        assert numbers >= known
        known = numbers
    assert len(known) > 5


def test_repeats_are_counted_and_simultaneous_nodes_share_a_tile():
    history = report((1, 1, BLOCKED), (2, 2, BLOCKED), (5, 1, RESUMED), (40, 1, BLOCKED), (60, 3, BLOCKED))
    problems = [tile for tile in history.tiles if tile.is_problem]
    assert [({span.node for span in tile.spans}, tile.count) for tile in problems] == [({1, 2}, 2), ({3}, 1)]


def test_a_late_recovery_stays_in_its_incident_and_a_late_problem_begins_another():
    history = report((1, 1, BLOCKED), (1000, 1, RESUMED), (2000, 1, BLOCKED))
    assert [tile.number for tile in history.tiles] == [1, 2, 1]
    assert history.find_incident(1999 * SECOND) is history.incidents[0]


def test_an_exit_of_corosync_is_the_main_outcome():
    assert list_outcomes(run_demo(6).tiles)[0].kind == "corosync_exited"


@pytest.mark.slow
@pytest.mark.parametrize("reboot", [True, False])
def test_a_reboot_is_distinguished_from_a_shutdown(reboot):
    history = simulate(30, do.ShutDownNode(at=seconds(3), node=3, reboot=reboot))
    assert (history.spans.get_current(3, Part.HOST).status.detail == "rebooting") == reboot


@pytest.mark.parametrize("state", [State.GUEST_TWICE, State.WATCHDOG_EXPIRED, State.LOCK_EXPIRED, State.WRITE_FAILED])
def test_verb_of_a_tile_agrees_with_its_subjects(state):
    verbs = set()
    for nodeids in (1,), (1, 2):
        history = report(*((1, nodeid, Status(Part.HA, state, f"vm:{nodeid}")) for nodeid in nodeids))
        (tile,) = history.tiles
        verbs.add(tile.describe(history.format_nodes, history.end_ns)[1])
    assert len(verbs) == 2


def test_a_clean_stop_loses_no_token():
    assert "token_lost" not in {tile.kind for tile in run_demo(6).tiles}


def test_every_state_gets_a_tile_a_lane_and_an_explanation_from_its_row():
    for state in sorted(set(State) - NEUTRAL_STATES - {State.ACTION}):
        history = report((1, 3, Status(Part.DISK, state, "name", (1,), detail="detail")), (200, 1, RESUMED))
        (tile,) = history.tiles
        assert all(tile.describe(history.format_nodes, history.end_ns)), state
        canvas = draw_timeline(TimelineScene((DisplayedRun(history),), history.end_ns), 80, 8).canvas
        bars = [hotspot for hotspot in canvas.hotspots if hotspot.time_ns is None]
        assert any(tile.span.row.meaning in bar.tooltip for bar in bars), state
        assert len(explain_event(history.timeline, tile.event_id)) == 2, state

"""Tests that the views give the real reason for a wait, a loss, or a quorum, and name the right subject."""

from __future__ import annotations

import re

import pytest

from tests.analysis.histories import index_world
from tests.sim.runs import find_events
from tests.tui.test_combined_faults import explain_last, read_headline, simulate
from tests.tui.timeline.test_pictures import get_text
from totemviz.api.outcome import build_outcome
from totemviz.export.transcript import format_transcript
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace import events as ev
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.narration_bar import fit_sentences, narrate
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def test_a_restarted_lock_timeout_is_not_given_as_the_age_of_the_lock() -> None:
    faults = "pause node=2 process=host duration=50s at=18s", "flap_link node=3 duration=20s downtime=5s at=40s"
    session = simulate(180, *faults, seed=5438)
    assert "minutes old" not in read_headline(session)
    assert re.search(r"B's HA lock\. The 2-minute timeout restarted 1\d\d s ago, and can", read_headline(session))
    session.advance(40 * SECOND)
    assert "130 s after pmxcfs restarted the timeout" in explain_last(session, "lock_expired")


def test_a_changed_clock_does_not_change_the_age_of_a_lock() -> None:
    headline = read_headline(simulate(95, "power_loss node=3 at=10s", "skew_clock node=1 offset=20s at=50s"))
    assert "The HA master waits for C's HA lock to expire." in headline


@pytest.mark.parametrize("paused", [3, 5])
def test_resends_at_the_end_of_a_cut_are_not_blamed_on_a_rejoin(paused: int) -> None:
    faults = "partition_one_way source=2 target=5 at=9s", f"pause node={paused} duration=14s at=27s", "heal at=52s"
    history = index_world(simulate(56, *faults, nodes=5, seed=5433).world)
    drops = (event for event, body in find_events(history.timeline, ev.DatagramDropped) if event.time_ns > 46 * SECOND)
    causes = {type(history.graph.trace_back(drop.id, 2)[1][0].body) for drop in drops}
    assert causes and MembershipInstalled not in causes


def test_the_directories_of_a_new_node_are_not_written_by_ha() -> None:
    session = simulate(20, "add_node at=8s", nodes=2, ha=False)
    assert build_outcome(session).writes is None
    assert {line.split()[1] for line in format_transcript(session.timeline)} == {"·", "pve1", "pve2", "pve3"}


def test_a_compact_row_says_that_only_corosync_is_down() -> None:
    session = simulate(12, "restart_service node=6 process=corosync downtime=25s at=5s", nodes=8)
    assert "F pve6  no corosync" in get_text(
        draw_scene(build_scene(RenderContext(session, session.cursor_time_ns)), 100, 24)
    )


@pytest.mark.parametrize(("nodes", "is_enough"), [(2, True), (4, False)])
def test_advice_mentions_a_disconnected_qdevice_if_its_vote_is_enough(nodes: int, is_enough: bool) -> None:
    faults = 'partition nodes=["qnetd"] at=5s', *(f"power_loss node={node} at=6s" for node in range(1, nodes))
    session = simulate(60, *faults, "heal at=61s", nodes=nodes, qdevice=True, ha=False)
    assert "To restore quorum, start A" in read_headline(session)
    assert (", or reconnect the QDevice." in read_headline(session)) == is_enough
    session.advance(40 * SECOND)
    assert session.cursor.state.nodes[nodes].quorate == is_enough


def test_lowered_votes_stay_on_the_screen_after_the_guests_have_recovered() -> None:
    faults = "power_loss node=2 at=10s", "power_loss node=3 at=20s", "expected_votes node=1 votes=1 at=40s"
    session = simulate(230, *faults)
    lines = fit_sentences(narrate(RenderContext(session, session.cursor_time_ns)), 96, 2)
    assert "only because expected_votes is 1." in lines[1][0]


def test_a_lost_write_is_reported_while_all_nodes_are_off() -> None:
    outages = (f"power_loss node={node} at=6s" for node in (1, 2, 3))
    assert "is lost on every node." in read_headline(simulate(9, "write node=1 at=5s", *outages))

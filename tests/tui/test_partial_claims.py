"""Tests that what is true of only some nodes isn't said of all of them."""

from __future__ import annotations

import re

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.sim.runs import find_events
from tests.tui.test_combined_faults import read_headline, simulate
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import explain_event
from totemviz.api.outcome import build_outcome
from totemviz.corosync.effects import DaemonExited
from totemviz.session.simulation import Simulation
from totemviz.tui.views.timeline.scene_renderer import draw_timeline

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def newer_conf_on_b() -> Simulation:
    edit = "edit_conf node=2 key=totem.token value=5000 file=/etc/corosync/corosync.conf at=5s"
    restarts = "restart_service node=2 process=corosync at=9s", "restart_service node=3 process=corosync at=22s"
    return simulate(40, edit, *restarts, ha=False, seed=5962)


def list_relations(session: Simulation, kind: str) -> list[str]:
    """Return the phrases that connect the causes of the first step of a kind."""
    history = index_world(session.world)
    step = next(step for step in history.steps if step.kind == kind)
    return [relation for _, relation in history.graph.trace_back(step.event_id, 50)]


def test_one_node_with_a_newer_configuration_makes_corosync_exit(newer_conf_on_b: Simulation) -> None:
    assert "C exited 13 s ago, because another node had a newer corosync.conf." in read_headline(newer_conf_on_b)
    exited, _ = find_events(newer_conf_on_b.world.timeline, DaemonExited)[-1]
    why = " ".join(explain_event(newer_conf_on_b.world.timeline, exited.id))
    assert "another node has a newer corosync.conf than C" in why


def test_outcome_says_which_of_the_departed_nodes_rejoined(newer_conf_on_b: Simulation) -> None:
    assert "pve2 left the membership and rejoined, pve3 left the membership," in build_outcome(newer_conf_on_b).summary


def test_shortest_timeout_cannot_be_read_as_the_shortest_wait(newer_conf_on_b: Simulation) -> None:
    history = index_world(newer_conf_on_b.world)
    for width in range(80, 130, 10):
        assert not re.search(r"shortest \d", get_text(draw_timeline(show(history), width, 28).canvas))


def test_renewal_that_succeeds_on_a_retry_has_a_card() -> None:
    faults = "partition nodes=2,4 at=7s", "expected_votes node=4 votes=2 at=19s"
    arrows = list_arrows(index_world(simulate(25, *faults, nodes=4, seed=5929).world))
    assert {"A B C D no quorum > A C D HA lock renewal fails", "A B C D no quorum > B HA lock renewal delayed"} <= set(
        arrows
    )


def test_renewal_that_fails_after_a_clock_jump_has_no_card() -> None:
    history = index_world(simulate(15, "skew_clock node=1 offset=3h at=12s", seed=6006).world)
    assert "lock_delayed" not in {step.kind for step in history.steps}


def test_node_that_starts_in_a_partition_can_reach_some_nodes() -> None:
    session = simulate(30, "partition nodes=3,4 at=0s", nodes=4, ha=False)
    assert "the node still can't reach enough nodes" in list_relations(session, "quorum_lost")


def test_blocked_pmxcfs_holds_up_only_the_members_of_its_partition() -> None:
    faults = "pause node=2 process=pmxcfs duration=200s at=5s", "partition nodes=5 at=8s"
    relations = list_relations(simulate(56, *faults, nodes=5), "watchdog_warned")
    assert "the other members wait for it, and can't renew their HA locks" in relations


def test_separate_losses_of_quorum_have_separate_cards() -> None:
    history = index_world(simulate(45, "loss target=3 percent=65 at=21s", nodes=6, seed=6113).world)
    first = next(step for step in history.steps if step.kind == "quorum_lost")
    assert 3 not in first.nodes


def test_a_frozen_node_is_not_said_to_need_a_lock_renewal() -> None:
    faults = "loss nodes=3 percent=35 at=8s", "pause node=1 process=host duration=14s at=21s"
    headline = read_headline(simulate(30, *faults, nodes=3, seed=6237))
    assert "will fence A in 5 s if the pause lasts as scheduled." in headline
    assert "will fence C in 49 s unless C renews its HA lock within 37 s." in headline

"""Tests of the reruns that show which actions an outcome depends on. The stories have more pairs of faults."""

import pytest

from tests.tui.sessions import simulate
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.model.analysis.why import Change
from totemviz.session.runs import reruns
from totemviz.session.simulation import Simulation
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

TWO_FAILURES = "power_loss node=1 at=8s", "skew_clock node=3 offset=1s at=9s", "power_loss node=2 at=20s"


def judge_actions(session: Simulation, state: State) -> dict[float, bool]:
    """Return whether each action matters for the last span in a state, by the action's time in seconds."""
    session.history.update(session.now_ns)
    *_, span = (span for span in session.history.spans if span.state is state)
    effects = run_job(reruns.find_action_effects_job(session, Change(span)))
    return {session.timeline[action].time_ns / SECOND: effect.matters for action, effect in effects.items()}


def test_a_problem_that_needs_two_faults_depends_on_both_and_on_nothing_else():
    session = simulate(30, *TWO_FAILURES, ha=False)
    before = session.timeline.digest(), session.cursor.position, len(session.branches)
    assert judge_actions(session, State.NO_QUORUM) == {8: True, 9: False, 20: True}
    assert (session.timeline.digest(), session.cursor.position, len(session.branches)) == before


def test_a_fault_that_only_brings_a_fencing_forward_matters():
    session = simulate(40, "kill node=3 process=watchdog-mux at=15s", "partition nodes=3 at=12s")
    assert judge_actions(session, State.FENCED) == {12: False, 15: True}


@pytest.mark.nightly
def test_a_fault_that_prolongs_an_outage_matters():
    session = simulate(90, "pause node=3 process=pve-ha-lrm duration=40s at=15s", "crash_guest node=3 at=16s")
    assert judge_actions(session, State.GUEST_DOWN) == {15: True, 16: True}


def test_an_earlier_occurrence_and_a_later_fault_are_not_mistaken_for_the_problem():
    faults = "partition nodes=3 at=5s", "heal at=14s", "partition nodes=3 at=18s", "partition nodes=3 at=40s"
    assert judge_actions(simulate(28, *faults, ha=False), State.NO_QUORUM) == {5: False, 18: True}


def test_a_node_is_not_omitted_if_a_later_fault_needs_it():
    session = simulate(40, "add_node at=8s", "power_loss node=4 at=20s", "power_loss node=3 at=30s", ha=False)
    assert sorted(judge_actions(session, State.NO_QUORUM)) == [20, 30]


def test_with_random_packet_loss_a_different_outcome_proves_nothing():
    session = simulate(35, "loss percent=1 at=6s", *TWO_FAILURES, ha=False)
    assert judge_actions(session, State.NO_QUORUM) == {6: False, 9: False}


def test_a_run_that_is_too_long_is_not_repeated(monkeypatch):
    monkeypatch.setattr(reruns, "MAX_RERUN_EVENTS", 1000)
    assert judge_actions(simulate(30, *TWO_FAILURES, ha=False), State.NO_QUORUM) == {}

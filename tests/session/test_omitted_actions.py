"""A run can be repeated without any of its actions, unless a later action needs that one."""

import pytest

from tests.tiers import mark_all_but
from tests.tui.sessions import started
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import Intervened
from totemviz.jobs import run_job
from totemviz.session.runs.comparison_runs import compare_without, find_root_cause
from totemviz.session.simulation import Simulation
from totemviz.session.undo import undo_job, what_if_job
from totemviz.sim import interventions as do
from totemviz.units import MS, SECOND

ACTIONS = (
    do.CreateGuest(node=1, vmid=100),
    do.AddNode(),
    do.MigrateGuest(node=1, vmid=100, target=2),
    do.CutPower(node=4),
)
ADD_NODE = 1


def play_actions():
    """Return a session in which the user has applied all actions, and has gone back to just before the last one."""
    session = started()
    for action in ACTIONS:
        session.intervene(action)
        session.advance(100 * MS)
    session.rewind(150 * MS)
    return session


def list_action_names(world):
    return [action.action_name for action in world.applied]


def list_other_names(index):
    return [action.action_name for action in ACTIONS if action is not ACTIONS[index]]


@pytest.mark.parametrize("index", mark_all_but({ADD_NODE}, range(len(ACTIONS)), pytest.mark.slow))
def test_what_if_keeps_the_other_actions_or_is_refused(index):
    session = play_actions()
    original, moment = session.branch, session.moment
    job = what_if_job(session, session.world.applied[index].after_event + 1)
    if index == ADD_NODE:
        with pytest.raises(ValueError, match="“cut the power to D”"):
            run_job(job)
        assert (session.branches, session.moment) == ([original], moment)
    else:
        run_job(job)
        session.advance(200 * MS)
        assert list_action_names(session.world) == list_other_names(index)


def test_only_an_action_that_no_later_one_needs_is_offered_for_comparison():
    session = started()
    session.intervene(do.AddNode())
    session.advance(100 * MS)
    other = compare_without(session, find_root_cause)
    run_job(other.advance_job(session.now_ns))
    assert list(other.world.hosts) == [1, 2, 3]
    session.intervene(do.DropMessage(target=4))
    session.rewind(50 * MS)
    assert compare_without(session, find_root_cause) is None


def test_undo_is_refused_if_a_planned_action_needs_the_last_one():
    options = ClusterOptions(fault=("add_node at=1s", "power_loss node=4 at=2s"))
    session = Simulation(*build_scenario(options))
    session.advance(1500 * MS)
    with pytest.raises(ValueError, match="“cut the power to D”"):
        run_job(undo_job(session))
    session.advance(SECOND)
    assert list_action_names(session.world) == ["add_node", "power_loss"]


@pytest.mark.parametrize("omitted", mark_all_but({0}, range(3), pytest.mark.slow))
def test_what_if_keeps_the_actions_of_the_same_instant(omitted):
    session = started()
    actions = [do.CutPower(node=3), do.CutPower(node=1), do.SendMessage(node=2)]
    for action in actions:
        session.intervene(action)
    session.advance(10 * MS)
    run_job(what_if_job(session, session.world.applied[omitted].after_event + 1))
    del actions[omitted]
    shown = [event for event in session.timeline if isinstance(event.body, Intervened)]
    assert [(event.body.action, event.node) for event in shown] == [(each.action_name, each.node) for each in actions]
    assert [event.id for event in shown] == [action.after_event + 1 for action in session.world.applied]
    assert not session.world.has_diverged

"""Reruns of a simulation without one action each, which show which of the user's actions an outcome depends on."""

import msgspec

from totemviz.events import events as ev
from totemviz.jobs import Job, limit_events, scale_progress
from totemviz.model.analysis.counterfactuals import ActionEffect, Problem
from totemviz.model.analysis.history import History
from totemviz.model.analysis.why import Change, Topic
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.interventions import Intervention
from totemviz.sim.scenario import NeededInterventionError, Scenario
from totemviz.sim.world import World

MAX_TESTED_ACTIONS = 6

MAX_RERUN_EVENTS = 600_000
"""The size at which a rerun is abandoned. This takes a few seconds, and is about half an hour with three idle nodes."""


def find_action_effects_job(session: Simulation, topic: Topic) -> Job[dict[ev.EventId, ActionEffect]]:
    """Return a job that reruns the current branch without each action that might have affected `topic`.

    The topic is what the user wants explained, such as a change of state or a packet.

    The job returns the effects by event ID, and omits actions whose rerun is inconclusive. Nothing is rerun
    for a packet, for a run with only one fault, or for a run that is too long to repeat. The session isn't changed.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    if not isinstance(topic, Change) or topic.span.row.tile is None:  # A state without a tile only restates an action.
        return {}
    problem = Problem(session.history, topic.span, session.cursor_time_ns)
    actions = _list_actions_to_test(problem)
    if len(actions) < 2 or session.timeline.position_at(problem.end_ns) > MAX_RERUN_EVENTS:
        return {}
    scenario = session.to_scenario()
    # A later action might cause the same problem again.
    past = tuple(intervention for intervention in scenario.interventions if intervention.at <= problem.end_ns)
    scenario = msgspec.structs.replace(scenario, interventions=past)
    random_ids = {_get_event_id(intervention) for intervention in past if intervention.is_random}
    effects = {}
    for index, action in enumerate(actions):
        rerun = _rerun_job(scenario, session.conf, problem, action)
        effect = yield from scale_progress(rerun, index, len(actions))
        if effect is None:
            continue
        # Any action changes which packets a random fault drops, so a different outcome might be due to chance.
        might_be_luck = effect.matters and bool(random_ids - {action})
        if not might_be_luck:
            effects[action] = effect
    return effects


def _get_event_id(intervention: Intervention) -> ev.EventId:
    """Return the ID of the event that reports an applied intervention."""
    return intervention.after_event + 1


def _list_actions_to_test(problem: Problem) -> list[ev.EventId]:
    """Return the latest faults and commands before the end of a problem, in time order.

    A repair isn't tested, because it would count as the cause of every problem that recurs after it.
    """
    history = problem.history
    repairs = {repair for span in history.spans if span.has_recovered for repair in span.ended_by}
    repairs -= set(problem.span.roots)
    actions = [span for tile in history.tiles if tile.is_action for span in tile.spans]
    action_ids = {action.id for action in actions if action.start_ns <= problem.end_ns}
    return sorted(action_ids - repairs)[-MAX_TESTED_ACTIONS:]


def _rerun_job(
    scenario: Scenario, conf: CorosyncConf, problem: Problem, action: ev.EventId
) -> Job[ActionEffect | None]:
    index = list(map(_get_event_id, scenario.interventions)).index(action)
    try:
        variant = scenario.without_interventions({index}, conf)
    except NeededInterventionError:
        return None
    world = World(variant, conf)
    return (yield from limit_events(_compare_job(world, problem), world.timeline, MAX_RERUN_EVENTS))


def _compare_job(world: World, problem: Problem) -> Job[ActionEffect | None]:
    """Return a job that runs `world` until the problem occurs again, or until the last check time."""
    history = History(world.timeline)
    times_ns = problem.check_times_ns
    effect = None
    for time_ns in times_ns:
        for _ in run_world_job(world, time_ns):
            history.update()
            yield world.now_ns / max(1, times_ns[-1])
        if world.storm_message:
            return None
        history.update(world.now_ns)
        effect = problem.compare(history)
        if effect is not None and not effect.matters:
            break
    return effect

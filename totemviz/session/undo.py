"""Switches a simulation to a branch without one of its interventions, or without any, and back again."""

from collections.abc import Sequence
from itertools import takewhile

import msgspec

from totemviz.jobs import Job
from totemviz.session.branches import Branch
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import NeededInterventionError


def undo_job(session: Simulation) -> Job[str]:
    """Return a job that undoes the user's last intervention before the cursor.

    The job switches to a branch without the intervention, and returns a description of what it undid. It raises
    `ValueError` if there is nothing to undo, or if a planned intervention needs the last one.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    undoable_ids = range(session.undo_limit(), session.cursor.position)
    by_user = (action for action in reversed(session.world.applied) if not action.scripted)
    undoable = [action for action in by_user if action.after_event in undoable_ids]
    if not undoable:
        raise ValueError("There is nothing to undo.")
    # One action can consist of several interventions, so go back to the first one.
    latest = undoable[0]
    target = next((intervention for intervention in undoable if not intervention.with_previous), latest)
    suffix = "" if target is latest else ", and the rest of that action"
    branch = session.branch
    moment = session.moment
    was_created_by_target = branch.created_by_intervention and branch.forked_at == target.after_event
    if was_created_by_target and branch.parent is not None:
        session.switch_branch(branch.parent)
    else:
        index = session.world.applied.index(target)
        others = [*_list_rest_of_action(session, index), *_list_unplanned_after(session, index)]
        yield from _fork_without_job(session, index, others)
        if session.world.now_ns < target.at:
            session.world.run_until(int(target.at))
    session.branch_tree.redo_stack.append((branch, moment))
    session.seek(target.after_event, int(target.at))
    return session.describe_action(target) + suffix


def start_over_job(session: Simulation) -> Job[None]:
    """Return a job that switches to a new branch without any intervention, and starts its cluster.

    `redo` switches back, as does canceling the job. Nothing happens if the current branch has no intervention.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    if not session.to_scenario().interventions:
        return
    root = session.branch_tree.branches[0]
    clean = Branch("clean cluster", session.conf, msgspec.structs.replace(session.scenario, interventions=()), root)
    session.script_ends_ns[session.branch] = session.demo_end_ns, session.script_end_ns
    session.script_ends_ns[clean] = -1, -1
    session.branch_tree.redo_stack.append((session.branch, session.moment))
    session.switch_branch(clean)
    try:
        yield from session.warm_up_job()
    except GeneratorExit:
        redo(session)
        session.branch_tree.remove(clean)
        raise
    session.branch_tree.previous = None


def redo(session: Simulation) -> None:
    """Return to the position before the last undo, what-if run, or clean start, or else raise `ValueError`."""
    if not session.branch_tree.redo_stack:
        raise ValueError("There is nothing to redo.")
    branch, moment = session.branch_tree.redo_stack.pop()
    session.switch_branch(branch)
    session.seek(moment.event_id, moment.time_ns)


def what_if_job(session: Simulation, event_id: int) -> Job[Branch]:
    """Return a job that reruns the simulation without one intervention, given the ID of its `Intervened` event.

    The job switches to a new branch that runs to the cursor's time and includes all later interventions, and it
    returns that branch. `redo` switches back. The job raises `ValueError` if the event isn't an intervention, or if
    a later intervention needs it.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    original = session.branch
    moment = session.moment
    event_ids = [action.after_event + 1 for action in session.world.applied]
    if event_id not in event_ids:
        raise ValueError(f"Event {event_id} isn't an intervention.")
    branch = yield from _fork_without_job(session, event_ids.index(event_id), until_ns=moment.time_ns)
    branch.is_what_if = True
    session.branch_tree.redo_stack.append((original, moment))
    session.seek(session.timeline.position_at(moment.time_ns), moment.time_ns)
    return branch


def _list_rest_of_action(session: Simulation, index: int) -> list[int]:
    """Return the indexes in `to_scenario()` of the interventions that form one action with the one at `index`."""
    interventions = session.to_scenario().interventions
    return list(takewhile(lambda number: interventions[number].with_previous, range(index + 1, len(interventions))))


def _list_unplanned_after(session: Simulation, index: int) -> list[int]:
    """Return the indexes in `to_scenario()` of the interventions after `index` that the scenario didn't plan."""
    later = list(enumerate(session.to_scenario().interventions))[index + 1 :]
    added_positions = {action.after_event for action in session.world.applied} - set(session.world.script_positions)
    return [
        number for number, action in later if action.after_event in added_positions or not session.is_planned(action)
    ]


def _fork_without_job(
    session: Simulation, index: int, others: Sequence[int] = (), until_ns: int | None = None
) -> Job[Branch]:
    """Return a job that forks just before the applied intervention at `index`, and omits it and the `others`.

    If `until_ns` is given, the branch runs to that time.
    """
    omitted = session.world.applied[index]
    description = session.describe_action(omitted)
    try:
        scenario = session.to_scenario().without_interventions({index, *others}, session.conf)
    except NeededInterventionError as error:
        dependent = session.describe_action(error.dependent)
        raise ValueError(f"Can't remove “{description}”, because the later action “{dependent}” needs it.") from None
    name = f"without: {description}"
    branch = yield from Branch.fork_job(name, session.branch, scenario, omitted.after_event, session.standby)
    if until_ns is not None:
        yield from run_world_job(branch.world, until_ns)
    session.switch_branch(branch)
    return branch

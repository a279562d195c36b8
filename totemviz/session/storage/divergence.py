"""Finds out whether the replay of a saved run took the course that it had when it was saved.

A saved run has no events, but its actions, its cursors, and the ends of its branches each have a time and an event ID.
These pairs are its *marks*. If another version of the simulator has the same ID at the same time, the run counts as the
same up to that mark.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.jobs import Job
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.session.branches import MAIN_BRANCH_NAME, Branch
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.interventions.network import PacketIntervention
from totemviz.sim.scenario import SavedBranch, Scenario


class Mark(NamedTuple):
    """The time of a saved action, cursor, or end of a branch, and whether the replay has the saved event ID there."""

    time_ns: int
    is_reproduced: bool


def check_marks(branch: Branch, saved: SavedBranch) -> list[Mark]:
    """Return the marks of a branch that has been replayed, in time order."""
    world = branch.world
    marks = [
        Mark(int(action.at), action.after_event == position)
        for action, position in zip(world.script, world.script_positions, strict=False)
        if action.has_exact_position
    ]
    if saved.position >= 0:
        exists = saved.position < len(branch.timeline)
        is_reproduced = exists and branch.timeline[saved.position].time_ns == saved.position_time
        marks.append(Mark(int(saved.cursor_time or saved.position_time or 0), is_reproduced))
    if saved.event_count is not None:
        marks.append(Mark(int(saved.until), count_events_before(branch, saved.until) == saved.event_count))
    return sorted(marks)


def count_events_before(branch: Branch, time_ns: int) -> int:
    """Return the number of a branch's events that are earlier than `time_ns`."""
    return branch.timeline.position_at(time_ns - 1) + 1


def find_confirmed_time_ns(marks: Sequence[Mark]) -> int:
    """Return the time up to which all marks of a branch are reproduced, or -1 if there is no such time."""
    return max((mark.time_ns for mark in takewhile(lambda mark: mark.is_reproduced, marks)), default=-1)


def find_fork_position(parent: Branch, scenario: Scenario, saved: SavedBranch) -> int:
    """Return the ID of the last event that a saved branch shares with its replayed parent, or -1.

    This is the saved ID if that is still possible. Otherwise, the branch forks before its first different action.
    """
    if saved.forked_at < 0:
        return -1
    ours, theirs = scenario.interventions, parent.scenario.interventions
    different = (action for action in (*ours, *theirs) if action not in ours or action not in theirs)
    fork_ns = min((int(action.at) for action in different), default=int(saved.until))
    if saved.forked_at <= parent.timeline.position_at(fork_ns) and not parent.world.has_diverged:
        return saved.forked_at
    return parent.timeline.position_at(fork_ns - 1)


def renumber_job(scenario: Scenario, conf: CorosyncConf) -> Job[Scenario | None]:
    """Return a job that adjusts a saved run to a simulator whose boot has more or fewer events.

    The difference is measured at the first action. If a token visit has the same time, the action is assumed to follow
    the token's arrival, which is where a new simulation waits for the user. That can be wrong, so compare the marks.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.

    Returns:
        The run with other event IDs, or None if there is nothing to adjust.
    """
    saved_session = scenario.saved_session
    runs: tuple[Scenario | SavedBranch, ...] = (scenario, *saved_session.branches)
    actions = [action for run in runs for action in run.interventions if action.has_exact_position]
    if not actions:
        return None
    first = min(actions, key=lambda action: (action.at, action.after_event))
    idle = Branch(MAIN_BRANCH_NAME, conf, replace(scenario, interventions=(), session=None))
    yield from run_world_job(idle.world, int(first.at))
    idle.world.close_disks()
    instant = idle.timeline.iter_range(idle.timeline.position_at(first.at - 1) + 1, len(idle.timeline))
    arrivals = (event.id for event in instant if isinstance(event.body, TokenReceived))
    shift = next(arrivals, len(idle.timeline) - 1) - first.after_event
    if shift == 0 and idle.world.scheduler.steps == first.after_step:
        return None

    branches = tuple(
        replace(
            branch,
            forked_at=_shift_id(branch.forked_at, shift),
            position=_shift_id(branch.position, shift),
            event_count=None if branch.event_count is None else _shift_id(branch.event_count, shift),
            interventions=tuple(_shift_action(action, shift) for action in branch.interventions),
        )
        for branch in saved_session.branches
    )
    interventions = tuple(_shift_action(action, shift) for action in scenario.interventions)
    return replace(scenario, interventions=interventions, session=replace(saved_session, branches=branches))


def _shift_id(event_id: int, shift: int) -> int:
    return max(0, event_id + shift) if event_id > 0 else event_id


def _shift_action(action: AnyIntervention, shift: int) -> AnyIntervention:
    if not action.has_exact_position:
        return action
    if isinstance(action, PacketIntervention):
        action = replace(action, sent_event=_shift_id(action.sent_event, shift))
    # The number of scheduler steps might have changed too, so only the event ID places the action.
    return replace(action, after_event=_shift_id(action.after_event, shift), after_step=0)

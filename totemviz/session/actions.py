"""Applies the user's actions at the cursor, and moves to the first resulting step."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from totemviz.model.steps.step import Moment, Step
from totemviz.session.jobs import Job
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper

if TYPE_CHECKING:
    from totemviz.sim.interventions import AnyIntervention


class AppliedActions(NamedTuple):
    """The result of `apply_actions_job`.

    Attributes:
        interventions: The interventions that were possible.
        start: The moment just before the first of them.
        held_stage: The current stage of the token visit if a test message can still be sent in that visit, or 0.
        passed_steps: The cascade steps that were skipped because they lie between the cursor and `start`.
    """

    interventions: list[AnyIntervention]
    start: Moment
    held_stage: int
    passed_steps: list[Step]


def apply_actions_job(session: Simulation, interventions: Sequence[AnyIntervention]) -> Job[AppliedActions]:
    """Return a job that applies interventions at the cursor, as one change that can be undone.

    If the first intervention is impossible, the job raises `ValueError`. Later interventions that are impossible are
    skipped.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    first, *others = interventions
    seen = session.moment
    held_stage = _find_held_stage(session, first)
    lead_ns = first.settle_ns + 1 if held_stage else 0  # The message must be in the queue before the token arrives.
    yield from session.intervene_job(first, lead_ns=lead_ns)
    applied = [first]
    done = session.world.applied[-1]
    for other in others:
        if not session.find_intervention_error(other):
            session.intervene(msgspec.structs.replace(other, with_previous=True))
            applied.append(other)
    start = Moment(done.at, done.after_event)
    passed_steps = list(takewhile(lambda step: step.moment <= start, session.cascade.iter_after(seen)))
    return AppliedActions(applied, start, held_stage, passed_steps)


def _find_held_stage(session: Simulation, intervention: AnyIntervention) -> int:
    """Return the stage of the current token visit if `intervention` can still send a message in it, or 0.

    Corosync processes the whole visit as soon as the token arrives, so the message must be queued just before the
    arrival.
    """
    state = session.cursor.state
    visit = state.visit
    action = intervention.to_event_body()
    if visit is None or (action.action, action.arguments.get("node")) != ("send", visit.node):
        return 0
    if visit.stage > 2 or visit.started_ns != session.cursor_time_ns:  # Messages are sent in stage 3.
        return 0
    queued_ns = visit.started_ns - intervention.settle_ns - 1
    earliest_id = session.undo_limit()
    is_possible = state.last_intervention_ns <= queued_ns and session.timeline.position_at(queued_ns) >= earliest_id
    return visit.stage if is_possible else 0


def show_actions(stepper: Stepper, actions: AppliedActions) -> None:
    """Move the cursor to the first step of the actions that were just applied.

    An action can have several immediate effects, and the user should see them one at a time.
    """
    session = stepper.session
    end = session.moment
    limit_ns = end.time_ns + actions.interventions[0].settle_ns
    stepper = replace(stepper, is_endless=True)
    session.trips.cancel()
    session.seek(actions.start.event_id, actions.start.time_ns)
    if not actions.held_stage:
        stepper.forward(limit_ns)
        return
    # Return to the stage of the token visit at which the user sent the message.
    visit_ns = limit_ns + 1
    while stepper.forward(visit_ns) is MoveResult.STEP:
        visit = session.cursor.state.visit
        if visit is not None and (visit.started_ns, visit.stage) == (visit_ns, actions.held_stage):
            return

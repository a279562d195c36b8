"""Applies the user's actions at the cursor, and moves to the first resulting step.

The cursor can stop at each stage of a token visit. However, corosync processes the whole visit as soon as the token
arrives. If the user sends a test message from the node that holds the token, the message is therefore backdated to just
before the arrival, and the cursor then returns to its previous stage (the *held stage*).
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from totemviz.events.actions import count_test_messages
from totemviz.jobs import Job
from totemviz.model.steps.stages import SENDING_STAGE
from totemviz.model.steps.step import Moment, Step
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
        passed_steps: The skipped steps between the cursor and `start`, which belong to earlier faults.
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
    moment_before = session.moment
    held_stage = _find_held_stage(session, first)
    lead_ns = _get_lead_ns(first) if held_stage else 0
    yield from session.intervene_job(first, lead_ns=lead_ns)
    applied = [first]
    first_applied = session.world.applied[-1]
    for other in others:
        if not session.find_intervention_error(other):
            session.intervene(msgspec.structs.replace(other, with_previous=True))
            applied.append(other)
    start = Moment(first_applied.at, first_applied.after_event)
    passed_steps = list(takewhile(lambda step: step.moment <= start, session.cascade.iter_after(moment_before)))
    return AppliedActions(applied, start, held_stage, passed_steps)


def _get_lead_ns(intervention: AnyIntervention) -> int:
    """Return how long before the token's arrival a message must be sent to reach the send queue in time."""
    return intervention.settle_ns + 1


def _find_held_stage(session: Simulation, intervention: AnyIntervention) -> int:
    """Return the stage of the current token visit if `intervention` can still send a single message in it, or 0."""
    state = session.cursor.state
    visit = state.visit
    action = intervention.to_event_body()
    if visit is None or count_test_messages(action) != 1 or action.arguments.get("node") != visit.node:
        return 0
    if visit.stage >= SENDING_STAGE or visit.started_ns != session.cursor_time_ns:
        return 0
    queued_ns = visit.started_ns - _get_lead_ns(intervention)
    follows_last_intervention = state.last_intervention_ns <= queued_ns
    can_rewind = session.timeline.position_at(queued_ns) >= session.undo_limit()
    return visit.stage if follows_last_intervention and can_rewind else 0


def show_actions(stepper: Stepper, actions: AppliedActions) -> None:
    """Move the cursor to the first step of the actions that were just applied.

    An action can have several immediate effects, and the user should see them one at a time.
    """
    session = stepper.session
    applied_ns = session.cursor_time_ns
    first = actions.interventions[0]
    stepper = replace(stepper, is_endless=True)
    session.trips.cancel()
    session.seek(actions.start.event_id, actions.start.time_ns)
    if not actions.held_stage:
        stepper.forward(applied_ns + first.settle_ns)
        return
    # Return to the stage of the token visit at which the user sent the message.
    visit_ns = applied_ns + _get_lead_ns(first)
    while stepper.forward(visit_ns) is MoveResult.STEP:
        visit = session.cursor.state.visit
        if visit is not None and visit.started_ns == visit_ns and visit.stage == actions.held_stage:
            return

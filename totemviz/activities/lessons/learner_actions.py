"""Learner actions, as written in a lesson file's solutions and example mistakes.

The `action` key selects the type. An action is either one of the navigation actions defined here, or an intervention.
Interventions are written as in a scenario, but without `at`, because they are applied at the cursor.
"""

from dataclasses import replace

import msgspec

from totemviz.jobs import run_job
from totemviz.model.analysis.why import choose_topic, find_root_action
from totemviz.model.debugger.conditions import compile_condition
from totemviz.model.steps.sizes import StepSize
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.undo import undo_job, what_if_job
from totemviz.sim.interventions import (
    AnyIntervention,
    Intervention,
    PacketIntervention,
    SendMessage,
    WriteFile,
    WriteInPlace,
)
from totemviz.units import Duration


class _NavigationAction(
    msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="action"
):
    """Base class for actions that move the cursor or switch branches."""


class WaitAction(_NavigationAction, frozen=True, tag="wait"):
    """A lesson action that advances the session by `duration`, or until `goal` becomes true if that is earlier.

    `goal` is a breakpoint condition, such as `node(2).state == GATHER`, or "" to wait for the full duration.
    """

    duration: Duration
    goal: str = ""


class StepForwardAction(_NavigationAction, frozen=True, tag="step"):
    """A lesson action that steps forward by `unit` up to `times` times, stopping early if the task is completed."""

    unit: StepSize = StepSize.STEP
    times: int = 1


class StepBackAction(_NavigationAction, frozen=True, tag="step_back"):
    """A lesson action that steps backward by `unit` up to `times` times, stopping early if the task is completed."""

    unit: StepSize = StepSize.STEP
    times: int = 1


class UndoAction(_NavigationAction, frozen=True, tag="undo"):
    """A lesson action that undoes the learner's last intervention, such as a fault or a write."""


class WhatIfAction(_NavigationAction, frozen=True, tag="what_if"):
    """A lesson action that reruns the simulation without the intervention that caused the event at the cursor."""


type NavigationAction = WaitAction | StepForwardAction | StepBackAction | UndoAction | WhatIfAction
type LessonAction = AnyIntervention | NavigationAction

TIMED_COMMANDS = ("send", "packets")
"""The commands whose effect depends on exact timing. The simulation pauses while a task asks for one of them."""

_COMMAND_IDS = {
    WriteFile: "write",
    WriteInPlace: "write",
    SendMessage: "send",
    PacketIntervention: "packets",
    Intervention: "fault",
}
"""The UI command for each type of intervention. The first match wins, so the base class comes last."""


def get_command_id(action: LessonAction) -> str:
    """Return the ID of the command that performs an intervention, or "" if the action has no such command."""
    return next((command_id for kind, command_id in _COMMAND_IDS.items() if isinstance(action, kind)), "")


def perform_action(stepper: Stepper, action: LessonAction) -> None:
    """Perform a learner action at the cursor of the stepper's session.

    A step action ignores `times` and moves by one step.

    Raises:
        ValueError: The action isn't possible in the current state of the cluster, or it would change a recording.
    """
    session = stepper.session
    if isinstance(action, WaitAction) and action.goal:
        nodes = session.cursor.state.node_infos
        run_job(session.run_until_job(compile_condition(action.goal, nodes), action.duration))
    elif isinstance(action, WaitAction):
        session.advance(action.duration)
    elif isinstance(action, StepForwardAction):
        replace(stepper, size=action.unit).forward()
    elif isinstance(action, StepBackAction):
        replace(stepper, size=action.unit).back()
    elif not isinstance(session, Simulation):
        raise ValueError("A recording can't be changed.")
    elif isinstance(action, UndoAction):
        run_job(undo_job(session))
    elif isinstance(action, WhatIfAction):
        _rerun_without_cause(session)
    else:
        session.intervene(action)
        if isinstance(action, SendMessage):  # The next task can begin only when the message is in the queue.
            session.advance(action.settle_ns)


def _rerun_without_cause(session: Simulation) -> None:
    """Rerun the simulation without the intervention that caused the event at the cursor."""
    session.history.update(session.now_ns)
    effect = choose_topic(session.history, session.cursor.position, session.cursor_time_ns)
    cause = find_root_action(session.history, effect)
    if cause is None:
        raise ValueError("No fault or write caused this event.")
    run_job(what_if_job(session, cause.id))

"""What a learner does, as data: the solutions of tasks, and the examples of near misses.

``action`` names it. Whatever can be done to a cluster is written as in a scenario's ``[[interventions]]`` (without
``at``: it happens where the learner stands); these here move in time instead.
"""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from totemviz.analysis.causal_chain import story
from totemviz.analysis.causal_graph import Causes
from totemviz.analysis.focus_event import subject
from totemviz.debugger.conditions import compile_condition
from totemviz.debugger.cursor import Step
from totemviz.session.jobs import finish
from totemviz.session.session import Simulation
from totemviz.sim.interventions import AnyIntervention
from totemviz.units import Duration


class _Move(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="action"):
    """Base of the moves in time."""


class Wait(_Move, frozen=True, tag="wait"):
    """Let so much virtual time pass, or less: until the state ``goal`` is there."""

    duration: Duration
    goal: str = ""


class StepOn(_Move, frozen=True, tag="step"):
    """Step forward, so many times at most: until the task is done."""

    unit: Step
    times: int = 1


class StepBack(_Move, frozen=True, tag="step_back"):
    """Step back, so many times at most: until the task is done."""

    unit: Step
    times: int = 1


class Undo(_Move, frozen=True, tag="undo"):
    """Undo the last thing done."""


class WhatIf(_Move, frozen=True, tag="what_if"):
    """The same run once more, without the first cause of what happened here."""


Move: TypeAlias = Wait | StepOn | StepBack | Undo | WhatIf
Act: TypeAlias = AnyIntervention | Move


def act_once(session: Simulation, act: Act) -> None:
    """Do it where the session stands; of several steps the first. Raises ValueError if the cluster refuses it."""
    if isinstance(act, Wait) and act.goal:
        nodes = [node.info for node in session.cursor.view.nodes.values()]
        finish(session.running_until(compile_condition(act.goal, nodes), act.duration))
    elif isinstance(act, Wait):
        session.advance(act.duration)
    elif isinstance(act, StepOn):
        session.forward(act.unit)
    elif isinstance(act, StepBack):
        session.back(act.unit)
    elif isinstance(act, Undo):
        finish(session.undoing())
    elif isinstance(act, WhatIf):
        happened = subject(session.timeline, session.cursor.view)
        finish(session.leaving_out(story(Causes(session.timeline), happened).first.id))
    else:
        session.intervene(act)

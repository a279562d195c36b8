"""The hints of a lesson step, which leave out the actions that the learner has already performed."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable

from totemviz.lessons.schema import LessonStep
from totemviz.sim.interventions import Intervention

LAST_HINT = "To let the simulator complete the task for you, press {key:lesson.hint} again."


def find_performed_actions(step: LessonStep, applied: Iterable[Intervention]) -> set[str]:
    """Return the names of the actions in a step's solution that the learner has performed on the right node.

    Args:
        step: The step whose solution is examined.
        applied: The interventions since the task began. Those that the lesson itself applied are ignored.

    Returns:
        Values of the `action` key in a lesson file, such as "write" or "drop_token".
    """
    performed = {(type(each), getattr(each, "node", 0)) for each in applied if not each.scripted}
    return {
        str(action.__struct_config__.tag)
        for action in step.solution
        if isinstance(action, Intervention) and (type(action), getattr(action, "node", 0)) in performed
    }


def list_hints(step: LessonStep, performed_actions: Collection[str]) -> tuple[str, ...]:
    """Return the hints of a step without the sentences about finished actions, followed by `LAST_HINT`.

    A sentence is about an action if it contains the action's placeholder, such as `{key:write}`. A hint that has no
    sentences left is returned as "", so that each hint keeps its index.

    Args:
        step: The step that supplies the hints.
        performed_actions: The result of `find_performed_actions`.
    """
    placeholders = {"{key:write}" if action == "write" else f"{{fault:{action}}}" for action in performed_actions}

    def remove_finished_actions(hint: str) -> str:
        sentences = re.split(r"(?:(?<=[.!?])|(?<=[.!?]”)) +", hint)
        return " ".join(sentence for sentence in sentences if not any(each in sentence for each in placeholders))

    return (*map(remove_finished_actions, step.hints), LAST_HINT)

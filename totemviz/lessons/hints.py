"""The hints of a lesson step, which leave out the actions that the learner has already performed."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable

from totemviz.lessons.schema import LessonStep
from totemviz.sim.interventions import Intervention

LAST_HINT = "To let the simulator complete the task for you, press {key:lesson.hint} again."
_SENTENCE_BREAK = re.compile(r"(?:(?<=[.!?])|(?<=[.!?]”)) +")


def list_hints(step: LessonStep, applied: Iterable[Intervention]) -> tuple[str, ...]:
    """Return the hints of a step without the sentences about finished actions, followed by `LAST_HINT`.

    A sentence is about an action if it contains the action's placeholder, such as `{key:write}`. A hint that has no
    sentences left is returned as "", so that each hint keeps its index.

    Args:
        step: The step that supplies the hints.
        applied: The interventions since the task began. Those that the lesson itself applied are ignored.
    """
    performed = {_identify(intervention) for intervention in applied if not intervention.scripted}
    needed = [action for action in step.solution if isinstance(action, Intervention)]
    placeholders = {_get_placeholder(action) for action in needed if _identify(action) in performed}
    return (*(_remove_sentences(hint, placeholders) for hint in step.hints), LAST_HINT)


def _identify(intervention: Intervention) -> tuple[type, int]:
    """Return what must match for an intervention to count as performed: its type and its node."""
    return type(intervention), getattr(intervention, "node", 0)


def _get_placeholder(intervention: Intervention) -> str:
    action = intervention.__struct_config__.tag
    return "{key:write}" if action == "write" else f"{{fault:{action}}}"


def _remove_sentences(hint: str, placeholders: Collection[str]) -> str:
    sentences = _SENTENCE_BREAK.split(hint)
    return " ".join(sentence for sentence in sentences if not any(each in sentence for each in placeholders))

"""The hints of a lesson step, which leave out the actions that the learner has already performed."""

import re
from collections.abc import Collection, Iterable

from totemviz.activities.lessons.schema import LessonStep
from totemviz.sim.interventions import Intervention

LAST_HINT = "To let the simulator complete the task for you, press {key:lesson.hint} again."
_SENTENCE_BREAK = re.compile(r"(?:(?<=[.!?])|(?<=[.!?]”)) +")
"""Matches the spaces after a sentence, which can end with a closing quotation mark."""


def list_hints(step: LessonStep, applied: Iterable[Intervention]) -> tuple[str, ...]:
    """Return the hints of a step without the sentences about finished actions, followed by `LAST_HINT`.

    A sentence is about an action if it contains the action's placeholder, such as `{key:write}`. A hint that has no
    sentences left is returned as "", so that each hint keeps its index.

    Args:
        step: The step that supplies the hints.
        applied: The interventions since the task began. Interventions that the lesson applied are ignored.
    """
    performed = {get_type_and_node(intervention) for intervention in applied if not intervention.scripted}
    needed = [action for action in step.solution if isinstance(action, Intervention)]
    done_placeholders = {_get_placeholder(action) for action in needed if get_type_and_node(action) in performed}
    return (*(_remove_sentences(hint, done_placeholders) for hint in step.hints), LAST_HINT)


def get_type_and_node(intervention: Intervention) -> tuple[type, int]:
    """Return the type and node (0 if none) that must match for an intervention to count as performed."""
    return type(intervention), getattr(intervention, "node", 0)


def _get_placeholder(intervention: Intervention) -> str:
    """Return the placeholder that a hint uses to request an intervention."""
    action = intervention.action_name
    return "{key:write}" if action == "write" else f"{{fault:{action}}}"


def _remove_sentences(hint: str, placeholders: Collection[str]) -> str:
    sentences = _SENTENCE_BREAK.split(hint)
    for placeholder in placeholders:
        sentences = [sentence for sentence in sentences if placeholder not in sentence]
    return " ".join(sentences)

"""The text that ends a lesson step: feedback on the learner's answers, followed by the author's explanation."""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.events.events import Event
from totemviz.lessons.quiz import QuizAnswer
from totemviz.lessons.schema import LessonStep


def format_step_explanation(step: LessonStep, prediction: QuizAnswer | None, named_events: Mapping[str, Event]) -> str:
    """Return the text that ends a step: feedback on the learner's answers, followed by the step's `why` text.

    Placeholders aren't filled in. The result is "" if there is nothing to explain.

    Args:
        step: The step that the learner has completed, including the question after its task, if there is one.
        prediction: The learner's answer to `step.predict`, or None if there was no prediction.
        named_events: The event that met each named check, by check name.
    """
    why = step.why.strip()
    question = step.predict
    if question is None or prediction is None:
        return f"Correct. {why}" if why and step.saw is not None else why

    reason = question.get_feedback(prediction).strip()
    correct = question.get_correct_answer(named_events)
    is_right = question.grade(prediction, named_events)
    if is_right and step.saw is None and not question.span:
        return (f"Correct. {reason}\n\n{why}" if reason else f"Correct. {why}").strip()

    feedback = f"You predicted “{question.format_answer(prediction)}.”"
    if step.saw is not None:
        feedback = f"Correct. The earlier question was “{question.question}” {feedback}"
    if correct is not None and question.span:
        feedback += f" It took {question.format_answer(correct)}."
    elif correct is not None and not is_right:
        # The reason refutes the wrong choice, so it must not seem to be about the correct one.
        why = f"The correct answer is “{question.format_answer(correct)}.” {why}"
    feedback = f"{feedback} {reason}".strip()
    return f"{feedback}\n\n{why}".strip()

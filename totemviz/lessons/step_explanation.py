"""The text that ends a lesson step: feedback on the learner's answers, followed by the author's explanation."""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.lessons.quiz import Question, QuizAnswer
from totemviz.lessons.schema import LessonStep
from totemviz.trace.events import Event


def format_step_explanation(step: LessonStep, prediction: QuizAnswer | None, named_events: Mapping[str, Event]) -> str:
    """Return the text that ends a step: feedback on the learner's answers, followed by the step's `why` text.

    Placeholders aren't filled in. The result is "" if there is nothing to explain.

    Args:
        step: The step that the learner has completed, including the question after its task, if there is one.
        prediction: The learner's answer to `step.predict`, or None if there was no prediction.
        named_events: The event that met each named check, by check name.
    """
    why, question = step.why.strip(), step.predict
    if question is None or prediction is None:
        return f"Correct. {why}" if why and step.saw is not None else why
    reason = question.get_feedback(prediction).strip()
    comparison = _describe_prediction(question, prediction, named_events)
    if step.saw is not None:
        feedback = f"Correct. The earlier question was “{question.question}” {comparison} {reason}"
    elif question.span or not question.grade(prediction, named_events):
        feedback = f"{comparison} {reason}"
    elif reason:
        feedback = f"Correct. {reason}"
    else:
        return f"Correct. {why}".strip()
    return f"{feedback.strip()}\n\n{why}".strip()


def _describe_prediction(question: Question, prediction: QuizAnswer, named_events: Mapping[str, Event]) -> str:
    """Return sentences that quote a prediction and, if it is a duration or was wrong, the correct answer."""
    text, correct = f"You predicted “{question.format_answer(prediction)}.”", question.get_correct_answer(named_events)
    if correct is not None and question.span:
        return f"{text} It took {question.format_answer(correct)}."
    if correct is not None and not question.grade(prediction, named_events):
        return f"{text} The correct answer is “{question.format_answer(correct)}.”"
    return text

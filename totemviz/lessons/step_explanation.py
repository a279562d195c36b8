"""The text that ends a lesson step: feedback on the learner's answer, followed by the author's explanation."""

from __future__ import annotations

from totemviz.lessons.quiz import Question, QuizAnswer
from totemviz.lessons.schema import LessonStep


def format_verdict(question: Question, prediction: QuizAnswer, correct: QuizAnswer | None, *, is_right: bool) -> str:
    """Return the feedback on a prediction. `correct` is the correct answer, or None if it isn't known yet."""
    reason = question.get_feedback(prediction).strip()
    if correct is None:
        return reason
    answer = question.format_answer(correct)
    if question.span:
        return f"You predicted {question.format_answer(prediction)}, and it took {answer}. {reason}".strip()
    if is_right:
        return f"Correct. {reason}".strip()
    # The reason refutes the wrong choice, so it must not seem to be about the correct one.
    return f"Not quite. {reason} The answer is “{answer}.”"


def format_step_explanation(step: LessonStep, verdict: str) -> str:
    """Return the feedback on a step's last question, followed by its `why` text, or "" if there is nothing to explain.

    `verdict` is the feedback on the prediction, or "". If another question followed the task, the learner has already
    read the verdict, and has answered that question correctly. Placeholders aren't filled in.
    """
    why = step.why.strip()
    if step.saw is not None:
        return why and f"Correct. {why}"
    return f"{verdict}\n\n{why}".strip()

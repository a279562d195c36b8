"""The text that ends a lesson step: feedback on the learner's answer, followed by the author's explanation."""

from __future__ import annotations

from totemviz.lessons.quiz import Question, QuizAnswer
from totemviz.lessons.schema import LessonStep


def format_correct_answer(question: Question, answer: QuizAnswer) -> str:
    """Return a question, followed by a correct answer in bold."""
    return f"{question.question.strip()} **{question.format_answer(answer)}.**"


def format_verdict(question: Question, prediction: QuizAnswer, correct: QuizAnswer | None, *, is_right: bool) -> str:
    """Return a question with the learner's prediction and the feedback on it.

    `correct` is the correct answer, or None if it isn't known yet.
    """
    reason = question.get_feedback(prediction).strip()
    if correct is None:
        return reason
    answer = question.format_answer(correct)
    chosen = question.format_answer(prediction)
    asked = question.question.strip()
    if question.span:
        return f"{asked} You predicted {chosen}, and it took {answer}. {reason}".strip()
    if is_right:
        return f"{format_correct_answer(question, prediction)} {reason}".strip()
    # The reason refutes the wrong choice, so it must not seem to be about the correct one.
    return f"{asked} You chose “{chosen}.” {reason} The answer is “**{answer}.**”"


def format_step_explanation(step: LessonStep, verdict: str) -> str:
    """Return `verdict` (the feedback on the last answer), followed by the step's `why` text.

    If the step has a `saw` question but no `why` text, the result is "". Placeholders aren't filled in.
    """
    why = step.why.strip()
    if step.saw is not None and not why:
        return ""
    return f"{verdict}\n\n{why}".strip()

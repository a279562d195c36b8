"""The text that ends a lesson step: feedback on the learner's answer, followed by the author's explanation."""

from collections.abc import Mapping

from totemviz.activities.lessons.quiz import Question, QuizAnswer
from totemviz.activities.lessons.schema import LessonStep
from totemviz.events.events import Event


def format_correct_answer(question: Question, answer: QuizAnswer) -> str:
    """Return a correct answer in bold. The question is repeated only if the answer is just a node's letter."""
    text = f"**{question.format_answer(answer)}.**"
    if question.has_node_choices:
        return f"{question.question.strip()} {text}"
    return f"It took {text}" if question.is_duration else text


def format_verdict(question: Question, prediction: QuizAnswer, correct: QuizAnswer | None, *, is_right: bool) -> str:
    """Return the learner's prediction with the feedback on it. A wrong prediction is preceded by the question.

    `correct` is the correct answer, or None if it isn't known yet.
    """
    reason = question.get_feedback(prediction).strip()
    if correct is None:
        return reason
    actual = question.format_answer(correct)
    chosen = question.format_answer(prediction)
    question_text = question.question.strip()
    if question.is_duration:
        result = f"You predicted {chosen}, and it took {actual}. {reason}".strip()
        return result if is_right else f"{question_text} {result}"
    if is_right:
        return f"{format_correct_answer(question, prediction)} {reason}".strip()
    # The reason refutes the wrong choice, so it must not seem to be about the correct one.
    return f"{question_text} You chose “{chosen}.” {reason} The answer is “**{actual}.**”"


def confirm_observation(question: Question, named_events: Mapping[str, Event]) -> str:
    """Return the feedback on the accepted answer to the question after a task, or "" if that answer isn't known yet."""
    # The learner's answer isn't stored. It must have been correct, because only the correct answer is accepted.
    answer = question.get_correct_answer(named_events)
    return "" if answer is None else format_correct_answer(question, answer)


def format_step_explanation(step: LessonStep, verdict: str) -> str:
    """Return `verdict` (the feedback on the last answer), followed by the step's `why` text.

    If the step has a question after its task (`saw`) but no `why` text, the result is "", so that a correct answer
    leads straight to the next step. Placeholders aren't filled in.
    """
    why = step.why.strip()
    if step.saw is not None and not why:
        return ""
    return f"{verdict}\n\n{why}".strip()

"""Helpers that find where the course uses and defines the terms of the glossary."""

import re
from functools import cache

from totemviz.activities.catalog import load_all_lessons
from totemviz.activities.lessons.quiz import Question
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.tui.lesson.markup import COLORED_TERM

load_course = cache(load_all_lessons)
"""Loads all lessons once for the tests that only read them."""

EVERYDAY_WORDS = {
    "applied",
    "disk",
    "domino",
    "guests",
    "link",
    "network",
    "same files",
    "same order",
    "votes",
    "window",
}
"""The glossary entries that have their ordinary meaning, so that a lesson can use them without a definition."""

TECHNICAL_TERMS = [term for term in GLOSSARY if term not in EVERYDAY_WORDS]


def find_terms(text: str) -> list[str]:
    """Return the technical terms that a text mentions, in the singular or the plural."""
    patterns = {term: term if term.isupper() else f"(?i:{re.escape(term)}s?)" for term in TECHNICAL_TERMS}
    patterns["fencing"] = "(?i:fenc(?:ing|ed))"
    return [term for term, pattern in patterns.items() if re.search(rf"(?<![\w.-]){pattern}(?![\w-])", text)]


def find_bold_terms(text: str) -> list[str]:
    """Return the bold phrases of a text, in lowercase."""
    return [term.lower() for term in re.findall(r"\*\*(.+?)\*\*", text)]


def _list_question_texts(question: Question | None) -> list[str]:
    return [] if question is None else [question.question, *(choice.text for choice in question.choices)]


@cache
def list_course_texts() -> list[tuple[str, int, str]]:
    """Return (lesson name, step index, text) in reading order.

    Titles, hints, code, and quoted labels are left out.
    """
    lessons = load_course()
    result = []
    for name in COURSE_ORDER:
        lesson = lessons[name]
        for index, step in enumerate(lesson.steps):
            texts = [step.text, *_list_question_texts(step.predict), *(check.task for check in step.check), step.task]
            texts += [*_list_question_texts(step.saw), step.why]
            if index == len(lesson.steps) - 1:
                texts += [lesson.answer, lesson.home]
            for marked_text in texts:
                text = COLORED_TERM.sub(r"\g<words>", marked_text)
                plain = re.sub(r"\{see:([^}]*)\}", r"\1", re.sub(r"“\{see:[^}]*\}”", "", text))
                result.append((name, index, " ".join(re.sub(r"\{[^}]*\}|`[^`]*`", "", plain).split())))
    return result


def list_defined_terms(lesson_name: str, step_index: int) -> frozenset[str]:
    """Return the terms that the course has defined by the end of a step, in lowercase."""
    last = COURSE_ORDER.index(lesson_name), step_index
    texts = (text for name, index, text in list_course_texts() if (COURSE_ORDER.index(name), index) <= last)
    return frozenset(term for text in texts for term in find_bold_terms(text))

"""The course defines each technical term where it first uses it. tests/tui/test_lessons.py checks the views."""

import pytest

from tests.activities.lessons.course_terms import find_bold_terms, find_terms, list_course_texts
from totemviz.model.narration.glossary import GLOSSARY


@pytest.mark.slow
def test_each_term_is_defined_where_it_first_appears() -> None:
    defined = set()
    used_too_early = {}
    for name, index, text in list_course_texts():
        defined.update(find_bold_terms(text))
        for term in find_terms(text):
            if term.lower() not in defined:
                used_too_early.setdefault(term, f"{name}, step {index + 1}")
    assert used_too_early == {}


@pytest.mark.slow
def test_each_defined_term_links_to_the_glossary() -> None:
    defined = {term for _, _, text in list_course_texts() for term in find_bold_terms(text)}
    assert defined - {term.lower() for term in GLOSSARY} == set()

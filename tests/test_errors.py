"""Tests for the hints in error messages."""

import pytest

from totemviz.errors import MAX_LISTED_NAMES, suggest_names

NAMES = ["token", "recovery", "watchdog", "parts-of-a-node", *map(str, range(MAX_LISTED_NAMES))]


@pytest.mark.parametrize(
    ("typed", "name"),
    [("tokn", "token"), ("RECOVERY", "recovery"), ("wachdog", "watchdog"), ("my_node", "parts-of-a-node")],
)
def test_similar_name_gets_one_suggestion(typed, name):
    assert [each for each in NAMES if each in suggest_names(NAMES, typed)] == [name]


@pytest.mark.parametrize("typed", ["rebooted", "partition"])
def test_unrelated_name_gets_the_whole_list(typed):
    assert [each for each in NAMES if each in suggest_names(NAMES, typed)] == NAMES

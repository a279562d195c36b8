"""Tests the naming convention that connects events to the methods that update the cluster state."""

import re

import pytest

from totemviz.events.events import BODY_BY_KIND
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import HANDLER_MODULES
from totemviz.model.state.records.watched_line import WatchedLine
from totemviz.model.state.records.write_tracker import WriteTracker


@pytest.mark.parametrize(
    "owner",
    [*HANDLER_MODULES, WriteTracker],
)
def test_every_handler_is_named_after_an_event(owner: object) -> None:
    """If an event class is renamed and its handler isn't, the state silently ignores that event."""
    matches = [re.fullmatch(r"_?on_(\w+)", name) for name in dir(owner)]
    handled = {match[1].title().replace("_", "") for match in matches if match}
    assert handled
    assert handled <= {body.__name__ for body in BODY_BY_KIND.values()}


def test_binary_file_has_no_line_of_text() -> None:
    assert format_value(WatchedLine("file").select(bytes(range(255, 0, -1)))) == "(binary data)"
    assert WatchedLine("file").select("name: men\xe9-server\n".encode("latin-1")).text.startswith("name: men")

"""Statements about the state of the cluster, from which the status line is built.

Each statement is a class whose fields hold the facts, and `render` turns it into text. Code that chooses among
statements must use their classes and fields, never their text. `tests/narration/test_statements.py` checks the fields
against the simulated daemons.

The statements are grouped by subject:

- `ring`: the token, messages, and the forming of a membership.
- `nodes`: nodes that are blocked, down, or without quorum, and their disks and links.
- `watchdog`: nodes that are about to be fenced.
- `guests`: guests that are down or have recovered.

`totemviz.narration.headline` selects the statements to show.
"""

from __future__ import annotations

import re

import msgspec

from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_node, format_sentence
from totemviz.narration.templates import load_templates, render_template
from totemviz.state.cluster import ClusterState
from totemviz.trace.events import Event

STATEMENT_TEMPLATES = {name: table["template"] for name, table in load_templates("statements").items()}


class Statement(msgspec.Struct, frozen=True):
    """A fact about the cluster at one point in time."""

    def render(self, state: ClusterState) -> str:
        """Return the statement as complete sentences. `state` supplies the node labels.

        By default, this renders the template in `statements.toml` that is named after the class.
        """
        return re.sub(
            r"(^|[.] )node (?=\d)", r"\1Node ", render_template(STATEMENT_TEMPLATES[type(self).__name__], self, state)
        )


class RunNotStarted(Statement, frozen=True):
    """The run hasn't started yet."""


class EventOccurred(Statement, frozen=True):
    """An event that is important enough to be shown with its own description."""

    event: Event

    def render(self, state: ClusterState) -> str:
        return format_sentence(
            describe_event(self.event, state), [format_node(state, nodeid) for nodeid in state.nodes]
        )

"""Statements about the state of the cluster, from which the narration is built.

Each statement is a class whose fields hold the facts, and `render` turns it into text. Code that chooses among
statements must use their classes and fields, never their text. `tests/oracle` checks the fields against the
simulated daemons.

The statements are grouped by subject:

- `ring`: the token, messages, and the forming of a membership.
- `nodes`: nodes that are blocked or down, and their disks and links.
- `quorum`: partitions, quorum, and the QDevice.
- `watchdog`: nodes that are about to be fenced.
- `writes`: the stages of a write to /etc/pve.
- `guests`: guests that are down, have recovered, or couldn't be moved.

`totemviz.narration.headline` selects the statements to show.
"""

from __future__ import annotations

import re

import msgspec

from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_node, format_sentence
from totemviz.narration.templates import load_templates, render_template
from totemviz.state.cluster import ClusterState
from totemviz.trace.events import NORMAL_DELAY_NS, Event, Intervened

_UNNAMED_NODE = re.compile(r"^(?:nodes? (?=\d)|this node)")
_TEMPLATES = {
    name: (table["template"], *table.get("details", ()))
    for file in ("statements", "token_statements", "watchdog_statements", "write_statements")
    for name, table in load_templates(file).items()
}


def render_statement_sentences(subject: object, state: ClusterState, **overrides: object) -> list[str]:
    """Render the sentences that the templates define for the class of `subject`.

    Args:
        subject: A statement or an event body. Its attributes are the variables of the templates.
        state: The cluster state, which supplies the node labels.
        **overrides: Additional variables, which take precedence over the attributes.

    Returns:
        The main sentence, followed by the sentences with details. Empty sentences are omitted.
    """
    sentences = (render_template(source, subject, state, **overrides) for source in _TEMPLATES[type(subject).__name__])
    # A node without a known name is called "node 3", which needs a capital letter at the start of a sentence.
    texts = filter(None, map(str.strip, sentences))
    return [_UNNAMED_NODE.sub(lambda match: match[0].capitalize(), text) for text in texts]


class Statement(msgspec.Struct, frozen=True, kw_only=True):
    """The base class for facts about the cluster that the narration can state in English.

    A subclass holds the data in its fields. Its text comes from the table that is named after the class in
    `statements.toml`, `token_statements.toml`, `watchdog_statements.toml`, or `write_statements.toml`.

    Attributes:
        is_brief: Whether to leave out the details, because the next statement needs the space.
    """

    is_brief: bool = False

    def render_sentences(self, state: ClusterState) -> list[str]:
        """Return the main sentence, followed by any details. `state` supplies the node labels."""
        return render_statement_sentences(self, state)[: 1 if self.is_brief else None]

    def render(self, state: ClusterState) -> str:
        """Return the statement's sentences as one English paragraph. `state` supplies the node labels."""
        return " ".join(self.render_sentences(state))


class RunNotStarted(Statement, frozen=True):
    """A statement that the run hasn't started yet."""


class EventOccurred(Statement, frozen=True):
    """A statement that consists of the description of one important event, which is in the field `event`."""

    event: Event

    def render_sentences(self, state: ClusterState) -> list[str]:
        labels = [format_node(state, nodeid) for nodeid in state.nodes]
        text, body = describe_event(self.event, state), self.event.body
        fields = body.arguments if isinstance(body, Intervened) else {}
        if (fields.get("delay"), fields.get("jitter")) == (NORMAL_DELAY_NS, 0):
            text += " (back to normal)"
        return [format_sentence(text, labels)]


class EventRecalled(Statement, frozen=True):
    """A statement with the `description` of the latest notable event in logs, whose effect might have ended."""

    description: str

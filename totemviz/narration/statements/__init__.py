"""What can be claimed of a moment: a class for each claim. Facts first, words last.

The fields of a claim say what is so, ``told`` puts it into words, and nobody reads those but people: whoever chooses
among claims, or looks for the event behind one, asks for its class and its fields. A test holds the fields of every
claim against the simulated machines (``tests/narration/test_statements.py``).

    ring      the token, the messages, and how a ring comes to be
    nodes     who stands still, is gone, cannot write; disks and links
    watchdog  who is about to be reset
    guests    who is off, who runs again

``trace.headline`` says which of them matter now.
"""

from __future__ import annotations

import re

import msgspec

from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import as_sentence, who
from totemviz.narration.templates import load_templates, render_template
from totemviz.state.cluster import ClusterView
from totemviz.trace.events import Event

TEXTS = {name: table["template"] for name, table in load_templates("statements").items()}


class Claim(msgspec.Struct, frozen=True):
    """Something that is so at a moment."""

    def told(self, view: ClusterView) -> str:
        """In whole sentences, as ``claims.toml`` has them; the view gives the names of nodes."""
        return re.sub(r"(^|[.] )node (?=\d)", r"\1Node ", render_template(TEXTS[type(self).__name__], self, view))


class NothingYet(Claim, frozen=True):
    """The run has not begun."""


class Happened(Claim, frozen=True):
    """The latest event, which is the news itself."""

    event: Event

    def told(self, view: ClusterView) -> str:
        return as_sentence(sentence(self.event, view), [who(view, nodeid) for nodeid in view.nodes])

"""The shapes that stand for a node's state and for the token, the same in every panel."""

from __future__ import annotations

import re
from collections.abc import Iterable

from totemviz.narration.event_text import Sign
from totemviz.narration.formatting import node_state
from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.tui.render.spans import (
    BLOCKED_MARK,
    CHOSEN,
    DIM,
    DOWN_MARK,
    GATHER_MARK,
    HEAD,
    OPERATIONAL_MARK,
    PLAIN,
    TOKEN,
    TOKEN_MARK,
    TROUBLE,
    UNKNOWN_MARK,
    YOU,
    Line,
    Span,
)

SHORT_STATES = {
    "operational": "oper.",
    "gather": "gather",
    "recovery": "recov.",
    "commit": "commit",
    "starting": "starts",
}

PLAIN_STATES = {"gather": "searches", "commit": "joins", "recovery": "joins"}

SIGNS: dict[Sign, Span] = {
    "event": ("●", ""),
    "you": ("▲", YOU),
    "death": (DOWN_MARK, TROUBLE),
    "still": ("▒", TROUBLE),
    "token": (TOKEN_MARK, TOKEN),
    "ring": (OPERATIONAL_MARK, ""),
    "search": (GATHER_MARK, ""),
}
"""The shape of an event's sign and its role; without one it has the role of the event's words."""


def letter(node: NodeView) -> str:
    """The letter a node goes by, else its name."""
    return node.info.letter or node.info.name


def own_name(node: NodeView) -> str:
    """What the admin calls a node that goes by a letter, behind a blank; empty if that is only ``pve1``."""
    return "" if node.info.name in (letter(node), f"pve{node.info.nodeid}") else f" {node.info.name}"


def with_letters(text: str, nodes: Iterable[NodeView]) -> str:
    """The text of an intervention, which speaks of ``node 3``, with the letters that the nodes go by."""
    letters = {str(node.info.nodeid): letter(node) for node in nodes}
    return re.sub(r"\bnode (\d+)\b", lambda found: letters.get(found[1], found[0]), text)


def state_mark(node: NodeView) -> Span:
    """○ operational, ◌ looking for members, joining or silent, ✖ down, ? not shown by a recording."""
    if node.state == "OPERATIONAL":
        return OPERATIONAL_MARK, PLAIN
    if node.state == "DOWN":
        return DOWN_MARK, TROUBLE
    if node.state:
        return GATHER_MARK, TROUBLE if node.state in ("GATHER", "SILENT") else DIM
    return UNKNOWN_MARK, DIM


def named(view: ClusterView, node: NodeView, chosen: int) -> Span:
    """The node's letter: who is chosen stands out, and who has the token."""
    nodeid = node.info.nodeid
    return letter(node), CHOSEN if nodeid == chosen else TOKEN if view.has_token(nodeid) else HEAD


def marks(view: ClusterView, node: NodeView) -> Line:
    """The node's mark: ◆ if it has the token, else its state; ⏳ behind it if it is blocked."""
    line: Line = [(TOKEN_MARK, TOKEN) if view.has_token(node.info.nodeid) else state_mark(node)]
    if node.is_blocked:
        line.append((BLOCKED_MARK, TROUBLE))
    return line


def state_word(node: NodeView, short: bool = False, *, taught: bool = False) -> Span:
    """The state in a word, lit up only when it is not the normal one; in a lesson in an everyday one."""
    word = node_state(node)
    role = DIM if word in ("operational", "?") else TROUBLE if word in ("gather", "silent", "down") else PLAIN
    if taught:
        word = PLAIN_STATES.get(word, word)
    return SHORT_STATES.get(word, word) if short else word, role

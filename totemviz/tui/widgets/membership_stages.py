"""How a new ring comes to be, in four stages that stand where those of a token visit are while there is a token.

Each begins with the question that it answers. Told is what the node knows whose state changed last.
"""

from __future__ import annotations

from collections.abc import Iterable

from rich.cells import cell_len

from totemviz.narration.formatting import format_duration, format_node
from totemviz.state.cluster import ClusterState
from totemviz.state.multicasts import MulticastProgress
from totemviz.state.node import NodeSnapshot
from totemviz.totem.wire import CommitEntry
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    DIM,
    DONE_GLYPH,
    DOWN_GLYPH,
    ERROR,
    FAINT,
    HEADING,
    PENDING_GLYPH,
    PLAIN,
    SUCCESS,
    USER,
    Line,
    Span,
    line_width,
)
from totemviz.tui.widgets.ring import multicast
from totemviz.units import MS

STATES = ("GATHER", "COMMIT", "RECOVERY", "OPERATIONAL")
NAMES = ("① GATHER", "② COMMIT", "③ RECOVERY", "④ OPERATIONAL")
ROWS = 2
"""So many rows of names leave room for how long they still have."""

QUESTIONS = ("who is there?", "who has what?", "what is missing?", "who comes along?")


def forming(view: ClusterState) -> NodeSnapshot | None:
    """The node whose state changed last of those that make a new ring; None while a token goes round in theirs.

    The visit in which a node becomes operational still belongs to it.
    """
    visit = view.visit
    members = view.nodes[visit.node].members if visit is not None else ()
    nodes = [view.nodes[nodeid] for nodeid in members or view.nodes if nodeid in view.nodes]
    making = [node for node in nodes if node.state in STATES]
    if visit is not None and visit.state != "RECOVERY" and all(node.state == "OPERATIONAL" for node in making):
        return None
    return max(making, key=lambda node: node.state_since_ns, default=None)


def stage(node: NodeSnapshot) -> int:
    """The number of the stage that a node is in, from 1."""
    return STATES.index(node.state) + 1


def bodies(node: NodeSnapshot, moment: RenderContext, width: int) -> list[list[Line]]:
    """What each stage says; nothing before it has begun."""
    told = (_gather, _commit, _recovery, _operational)
    return [
        [[(question, DIM)], *(tell(node, moment, width) if number <= stage(node) else [])]
        for number, (question, tell) in enumerate(zip(QUESTIONS, told, strict=True), start=1)
    ]


def _names(moment: RenderContext, nodeids: Iterable[int], room: int) -> Span:
    """Their letters, or how many they are if there is no room for so many."""
    letters = [format_node(moment.state, nodeid) for nodeid in sorted(nodeids)]
    text = " ".join(letters)
    return (text if cell_len(text) <= room else f"{len(letters)} nodes"), HEADING


def _gather(node: NodeSnapshot, moment: RenderContext, width: int) -> list[Line]:
    """Whom it asked, who answered, and how long the others still have."""
    is_open = node.state == "GATHER"
    there = {nodeid for nodeid in node.proc if nodeid not in node.failed and (nodeid in node.answered or not is_open)}
    told: list[Line] = []
    for nodeid in sorted(node.proc):
        mark: Span = (
            (DONE_GLYPH, SUCCESS)
            if nodeid in there
            else (DOWN_GLYPH if nodeid in node.failed else PENDING_GLYPH, ERROR)
        )
        told.append([(format_node(moment.state, nodeid), HEADING), mark, (" ", PLAIN)])
    in_a_row = max(1, (width + 1) // max(map(line_width, told), default=1))
    if len(told) > ROWS * in_a_row:  # of many only those are named who are not there
        told = [line for line in told if line[1][0] != DONE_GLYPH]
        told.insert(0, [(f"{len(there)}", HEADING), (DONE_GLYPH, SUCCESS), (" ", PLAIN)])
    rows = range(0, len(told), in_a_row)
    lines = [[part for one in told[first : first + in_a_row] for part in one] for first in rows]
    limit_ns = moment.state.get_timeout_ms(node.info.nodeid, "consensus") * MS
    if is_open and limit_ns and len(there) + len(node.failed) < len(node.proc):
        left_ns = max(0, node.state_since_ns + limit_ns - moment.now_ns)
        text = f" {format_duration(left_ns)}"
        room = width - len(text)
        full = round(room * left_ns / limit_ns)
        lines[ROWS:] = [[("━" * full, PLAIN), ("─" * (room - full), FAINT), (text, PLAIN)]]
    return lines


def _old_rings(node: NodeSnapshot, moment: RenderContext) -> dict[int, CommitEntry]:
    """What the members of the new ring said of their old ones, as the commit token has it."""
    token = moment.state.commit_tokens.get(node.ring_id) if node.ring_id is not None else None
    return dict(zip(token.addr, token.entries, strict=True)) if token is not None else {}


def _commit(node: NodeSnapshot, moment: RenderContext, width: int) -> list[Line]:
    """Up to where each has the messages of its old ring."""
    found = _old_rings(node, moment)
    own = found[node.info.nodeid].ring_id if node.info.nodeid in found else None
    told: dict[str, list[int]] = {}
    for nodeid, entry in found.items():
        text = f"up to {entry.aru}" if entry.ring_id == own else f"ring {entry.ring_id}"
        told.setdefault(text if entry.ring_id.seq else PENDING_GLYPH, []).append(nodeid)
    return [
        [_names(moment, nodeids, width - len(text) - 1), (f" {text}", DIM if text == PENDING_GLYPH else PLAIN)]
        for text, nodeids in told.items()
    ]


def _recovery(node: NodeSnapshot, moment: RenderContext, width: int) -> list[Line]:
    """The messages of the old ring that some members lack: each is sent again to them."""
    messages = moment.state.multicasts
    members = [nodeid for nodeid in node.proc if nodeid not in node.failed and nodeid in messages.receive_states]
    lines: list[Line] = []
    for message in messages.messages.values():
        if message.ring_id == node.ring_id or not (message.recovery_seq or _lacking(moment, message, members)):
            continue
        lines.append(
            [
                (f"{message.seq} ", HEADING),
                (multicast.name_of(moment, message), USER if message.is_user_write else PLAIN),
            ]
        )
        for nodeid in members:
            has = messages.get_aru(nodeid, message.ring_id) >= message.seq
            if nodeid in message.recipients and (message.recovery_seq or not has):
                lines.append(
                    [
                        (f"→ {format_node(moment.state, nodeid)} ", HEADING),
                        (DONE_GLYPH, SUCCESS) if has else (PENDING_GLYPH, DIM),
                    ]
                )
    return lines or [[("nothing", DIM)]]


def _lacking(moment: RenderContext, message: MulticastProgress, members: list[int]) -> bool:
    arus = [moment.state.multicasts.get_aru(nodeid, message.ring_id) for nodeid in members]
    return any(0 <= aru < message.seq for aru in arus) and any(aru >= message.seq for aru in arus)


def _operational(node: NodeSnapshot, moment: RenderContext, width: int) -> list[Line]:
    """The transitional configuration, who is new, who is missing; and the new ring."""
    found = _old_rings(node, moment)
    own = found[node.info.nodeid].ring_id if node.info.nodeid in found else None
    along = [nodeid for nodeid in node.members if nodeid in found and found[nodeid].ring_id == own]
    lines: list[Line] = [[_names(moment, along or node.members, width)]]
    if along and len(along) < len(node.members):
        lines.append([("new: ", PLAIN), _names(moment, set(node.members) - set(along), width - 5)])
    if node.failed:
        lines.append([("without ", PLAIN), _names(moment, node.failed, width - 8)])
    return [*lines, [(f"ring {node.ring_id}", DIM)]]

"""The datagram at the cursor: each field's bytes beside its name and value."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from typing import NamedTuple

from totemviz.narration.formatting import DATAGRAM_WORDS, who
from totemviz.totem import wire
from totemviz.trace import events as ev
from totemviz.trace.dissect import layers
from totemviz.trace.events import Event
from totemviz.trace.timeline import Timeline
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, HEAD, PLAIN, TOKEN, TROUBLE, Drawing, Line, beside
from totemviz.tui.widgets.base import Page, TextPanel

LOOK_BACK = 400
DUMP_BYTES = 512


RING = "ring_id.rep:I ring_id.seq:Q"
FIRST = "magic:H version:B type:B encapsulated:B nodeid:I target_nodeid:I"
BODIES = {
    "orf_token": f"seq:I token_seq:I aru:I aru_addr:I {RING} backlog:I fcc:I retrans_flg:i rtr_list_entries:i",
    "mcast": f"system_from:I seq:I this_seqno:i {RING} node_id:I guarantee:i",
    "memb_merge_detect": f"system_from:I {RING}",
    "memb_join": "system_from:I proc_list_entries:I failed_list_entries:I ring_seq:Q",
    "memb_commit_token": f"token_seq:I {RING} retrans_flg:I memb_index:i addr_entries:i",
    "token_hold_cancel": RING,
}
"""The fields that follow each other in a message, each with its code for ``struct``; lists come behind them."""


class Field(NamedTuple):
    """A piece of a datagram."""

    offset: int
    name: str
    raw: bytes
    value: int


def _lists(message: wire.Message) -> Iterator[str]:
    """The fields behind the fixed part."""

    def each(name: str, count: int, *fields: str) -> Iterator[str]:
        return (f"{name}[{index}]{field}" for index in range(count) for field in fields)

    ring = [f".{field}" for field in RING.split()]
    match message:
        case wire.Token():
            yield from each("rtr", len(message.rtr), *ring, ".seq:I")
        case wire.Join():
            yield from each("proc", len(message.proc), ":I")
            yield from each("failed", len(message.failed), ":I")
        case wire.CommitToken():
            yield from each("addr", len(message.addr), ":I")
            yield from each("memb", len(message.addr), *ring, ".aru:I", ".high_delivered:I", ".received_flg:I")


def dissect(data: bytes) -> Iterator[Field]:
    """Every named field of a datagram. Raises wire.WireError as the decoder does."""
    message, offset = wire.decode(data), 0
    for field in (*FIRST.split(), *BODIES[wire.TYPE_NAMES[data[3]]].split(), *_lists(message)):
        name, _, code = field.rpartition(":")
        raw = data[offset : offset + struct.calcsize(f"<{code}")]
        yield Field(offset, name, raw, *struct.unpack(f"<{code}", raw))
        offset += len(raw)


def datagram_at(timeline: Timeline, position: int) -> Event | None:
    """The datagram the cursor is about: sent at it, or the nearest one on its way back through the causes."""
    for _ in range(LOOK_BACK):
        if not 0 <= position < len(timeline):
            return None
        event: Event = timeline[position]
        body = event.body
        if isinstance(body, ev.DatagramSent):
            return event
        if isinstance(body, ev.DatagramReceived | ev.DatagramDropped | ev.DatagramQueued) and body.sent >= 0:
            position = body.sent
        else:
            position = event.cause
    return None


class BytesPanel(TextPanel):
    """Offset, bytes, name, value."""

    page = Page("bytes", "4", "bytes of the datagram")
    about = "What the datagram of the event says, layer by layer, and its bytes."

    def content(self, moment: Moment, width: int) -> Drawing:
        event = datagram_at(moment.timeline, moment.position)
        if event is None or not isinstance(event.body, ev.DatagramSent):
            return Drawing([[(" No datagram led to this event.", DIM)]])
        body = event.body
        route = f"{who(moment.view, body.source)} → {who(moment.view, body.target)}"
        size = f", {len(body.data)} bytes" + ("" if event.id == moment.position else f" (event {event.id})")
        head: Line = [
            (f" {body.kind}", HEAD),
            (f"  {DATAGRAM_WORDS.get(body.kind, body.kind)}: {route}", PLAIN),
            (size, DIM),
        ]
        try:
            fields = list(dissect(body.data))
        except wire.WireError as error:
            return Drawing([head, [(f" corosync drops it: {error}", TROUBLE)], *_dump(body.data, 0)])
        shown: list[Line] = [
            [
                (f" {field.offset:>4}  ", FAINT),
                (f"{field.raw.hex(' '):<24}", DIM),
                (f"{field.name:<20}", PLAIN),
                (
                    f"{field.value:#06x}      " if field.name == "magic" else f"{field.value:<12}",
                    TOKEN if field.name in ("seq", "token_seq", "aru") else PLAIN,
                ),
                (_meaning(moment, field), DIM),
            ]
            for field in fields
        ]
        half = (len(shown) + 1) // 2
        lines = [head, *(shown if width < 150 else beside(shown[:half], shown[half:], width // 2))]
        if (end := fields[-1].offset + len(fields[-1].raw)) < len(body.data):
            message = wire.decode(body.data)
            if isinstance(message, wire.Mcast):
                for layer in layers(message):
                    name: Line = [(f" {'  ' * layer.depth}└ ", FAINT), (layer.name, HEAD)]
                    lines.append([*name, (f", {layer.size} bytes  ", DIM), (layer.fields, PLAIN)])
            lines += [[(f" payload, {len(body.data) - end} bytes:", DIM)], *_dump(body.data, end)]
        return Drawing(lines)


def _meaning(moment: Moment, field: Field) -> str:
    if field.name == "type":
        return wire.TYPE_NAMES[field.value]
    is_node = re.fullmatch(
        r"(?:target_)?nodeid|system_from|aru_addr|ring_id.rep|(?:proc|failed|addr)\[\d+\]", field.name
    )
    return who(moment.view, field.value) if is_node and field.value in moment.view.nodes else ""


def _dump(data: bytes, start: int) -> list[Line]:
    """A classic hex dump."""
    lines: list[Line] = []
    for offset in range(start, min(len(data), start + DUMP_BYTES), 16):
        row = data[offset : offset + 16]
        text = "".join(chr(byte) if 32 <= byte < 127 else "·" for byte in row)
        lines.append([(f" {offset:>4}  ", FAINT), (f"{row.hex(' '):<48} ", DIM), (text, PLAIN)])
    if len(data) - start > DUMP_BYTES:
        lines.append([(f"       … {len(data) - start - DUMP_BYTES} bytes more", DIM)])
    return lines

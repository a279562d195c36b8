"""Checks the notes of the Sequence view against the bytes of the packets. A note without an entry is a mismatch."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from tests.oracle.checks.details import parse_nodes
from tests.oracle.sample import Sample, sometimes
from totemviz.state.cluster import ClusterState
from totemviz.totem import wire
from totemviz.totem.effects import StateEntered, TokenIgnored
from totemviz.trace import events as ev
from totemviz.tui.views.sequence.rows import RowBuilder, RowKind

MAX_EVENTS = 40_000


class Traffic(NamedTuple):
    """The packets that each node has sent and received so far, by node ID."""

    sent: dict[int, list[Any]]
    received: dict[int, list[Any]]
    ignored: set[tuple[int, object, int]]
    """The node ID, ring ID, and `token_seq` of each token that a node ignores at any time in the run."""

    def find_received_token(self, nodeid: int, token: wire.Token) -> wire.Token:
        """Return the token that a node had received before it passed on `token`."""
        tokens = (packet for packet in reversed(self.received[nodeid]) if isinstance(packet, wire.Token))
        return next(each for each in tokens if (each.ring_id, each.token_seq + 1) == (token.ring_id, token.token_seq))

    def has_message(self, nodeid: int, ring_id: object, seq: int) -> bool:
        messages = (packet for packet in (*self.sent[nodeid], *self.received[nodeid]) if isinstance(packet, wire.Mcast))
        return any((message.ring_id, message.seq) == (ring_id, seq) for message in messages)


def lacks_message(traffic: Traffic, nodeid: int, packet: Any, seq: int) -> bool:
    return not traffic.has_message(nodeid, packet.ring_id, seq)


NOTES: dict[str, Callable[[Traffic, int, Any, int], bool]] = {
    "resends the token": lambda traffic, nodeid, token, _: token in traffic.sent[nodeid],
    "ignores a duplicate": lambda traffic, nodeid, token, _: (
        (nodeid, token.ring_id, token.token_seq) in traffic.ignored
    ),
    "raises aru": lambda traffic, nodeid, token, _: token.aru > traffic.find_received_token(nodeid, token).aru,
    "lowers aru": lambda traffic, nodeid, token, _: token.aru < traffic.find_received_token(nodeid, token).aru,
    "requests": lambda traffic, nodeid, token, seq: (
        (token.ring_id, seq) in token.rtr and lacks_message(traffic, nodeid, token, seq)
    ),
    "waits for": lacks_message,
    "lacks?": lambda traffic, nodeid, message, _: lacks_message(traffic, nodeid, message, message.seq),
    "discards its copy": lambda traffic, nodeid, token, _: traffic.find_received_token(nodeid, token).aru > 0,
    "resends its copy": lambda traffic, nodeid, message, _: not lacks_message(traffic, nodeid, message, message.seq),
    "resends an old message": lambda _traffic, _nodeid, message, _: message.encapsulated == wire.ENCAPSULATED,
}
"""For the words of each note, a function of the traffic, a named node, the row's packet, and the note's number."""


def is_note_true(text: str, traffic: Traffic, packet: Any) -> bool:
    for words, is_true in NOTES.items():
        if match := re.fullmatch(rf"(.+?) {words}(?: (\d+).*)?\.", text):
            return all(is_true(traffic, nodeid, packet, int(match[2] or 0)) for nodeid in parse_nodes(match[1]))
    return False


def is_second_lap(traffic: Traffic, nodeid: int, token: wire.CommitToken) -> bool:
    earlier = (packet for packet in traffic.sent[nodeid] if isinstance(packet, wire.CommitToken))
    return any(each.ring_id == token.ring_id and each.token_seq < token.token_seq for each in earlier)


@sometimes(0)
def check_sequence_notes(sample: Sample) -> Iterator[str]:
    """Check the runs that have many notes. Most runs with HA have few notes, but are long."""
    if sample.world.has_ha and not any(event.body.loss_percent for event in sample.list_events(ev.LinkChanged)):
        return
    timeline, builder = sample.session.timeline, RowBuilder(ClusterState())
    events = list(timeline.iter_range(0, min(len(timeline), MAX_EVENTS)))
    builder.add_events(events)
    rows = {row.event.id: row for row in builder.rows if row.kind is not RowKind.EVENT}
    ignored = {(event.node, event.body.ring_id, event.body.token_seq) for event in sample.list_events(TokenIgnored)}
    traffic, packets, states = Traffic(defaultdict(list), defaultdict(list), ignored), {}, {}
    for event in events:
        if isinstance(event.body, StateEntered):
            states[event.node] = event.body.state
        elif isinstance(event.body, ev.NodeBooted):  # The node has lost its messages, and can use a ring ID again.
            traffic.sent[event.node], traffic.received[event.node] = [], []
        elif isinstance(event.body, ev.DatagramReceived):
            packet = packets[event.body.sent]
            # A node that is still in recovery files an ordinary message under the old ring, so it has to request it.
            is_ordinary = isinstance(packet, wire.Mcast) and packet.encapsulated != wire.ENCAPSULATED
            if not (is_ordinary and states.get(event.node) == "RECOVERY"):
                traffic.received[event.node].append(packet)
        elif isinstance(event.body, ev.DatagramSent):
            row, packet = rows[event.id], packets.setdefault(event.id, wire.decode(event.body.data))
            if row.note and not is_note_true(row.note[0], traffic, packet):
                yield f"the note “{row.note[0]}” at {event.time_ns} ns is false"
            if row.kind is RowKind.COMMIT_TOKEN and ("second" in row.text) != is_second_lap(
                traffic, event.node, packet
            ):
                yield f"the label “{row.text}” at {event.time_ns} ns is false"
            traffic.sent[event.node].append(packet)

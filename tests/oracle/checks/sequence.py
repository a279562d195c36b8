"""Checks the Sequence view against the bytes of the packets. A note or a fold without an entry is a mismatch."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from tests.oracle.checks.details import parse_nodes
from tests.oracle.sample import Sample, sometimes
from totemviz.state.cluster import ClusterState
from totemviz.totem import wire
from totemviz.totem.effects import StateEntered, TokenIgnored, TokenReceived
from totemviz.trace import events as ev
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.sequence.folding import Detail, fold_rows
from totemviz.tui.views.sequence.rows import Row, RowBuilder, RowKind
from totemviz.tui.views.sequence.view import SequenceDiagramView

MAX_EVENTS = 40_000
NO_ARU = 0xFFFFFFFF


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
    "ignores [A-P]'s resend": lambda traffic, nodeid, token, _: (
        token in traffic.sent[token.nodeid]
        and token.target == nodeid
        and (nodeid, token.ring_id, token.token_seq) in traffic.ignored
    ),
    "raises aru": lambda traffic, nodeid, token, _: token.aru > traffic.find_received_token(nodeid, token).aru,
    "lowers aru": lambda traffic, nodeid, token, _: token.aru < traffic.find_received_token(nodeid, token).aru,
    "requests": lambda traffic, nodeid, token, seq: (
        (token.ring_id, seq) in token.rtr and lacks_message(traffic, nodeid, token, seq)
    ),
    "waits for": lacks_message,
    "lacks?": lambda traffic, nodeid, message, _: lacks_message(traffic, nodeid, message, message.seq),
    "discards its copy of": lambda traffic, nodeid, token, seq: (
        traffic.find_received_token(nodeid, token).aru >= seq > 0
    ),
    "resends its copy": lambda traffic, nodeid, message, _: not lacks_message(traffic, nodeid, message, message.seq),
    "resends an old message": lambda _traffic, _nodeid, message, _: message.encapsulated == wire.ENCAPSULATED,
}
"""For the words of each note, a function of the traffic, a named node, the row's packet, and the note's number."""


def is_note_true(text: str, traffic: Traffic, packet: Any) -> bool:
    for words, is_true in NOTES.items():
        if match := re.fullmatch(rf"(.+?) {words}( \d.*)?\.", text):
            seqs = [int(number) for number in re.findall(r"\d+", match[2] or "0")]
            return all(is_true(traffic, nodeid, packet, seq) for nodeid in parse_nodes(match[1]) for seq in seqs)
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
            # A node that has left recovery, or hasn't entered it yet, does the same with an encapsulated message.
            is_old = isinstance(packet, wire.Mcast) and packet.encapsulated == wire.ENCAPSULATED
            misfiling_states = ("OPERATIONAL", "COMMIT") if is_old else ("RECOVERY",)
            if not isinstance(packet, wire.Mcast) or states.get(event.node) not in misfiling_states:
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


def parse_seqs(text: str) -> list[int]:
    """Return the numbers in a text such as `39 and 41–44`."""
    ranges = re.findall(r"(\d+)(?:–(\d+))?", text)
    return [seq for first, last in ranges for seq in range(int(first), int(last or first) + 1)]


def shows_packet(row: Row, packet: Any) -> bool:
    """Return whether the arrow of a row has the ends and the numbers of a packet."""
    texts = [text for text, _ in row.labels]
    match packet:
        case wire.Token():
            aru = [] if packet.aru == NO_ARU else [packet.aru]
            is_routed = (row.event.node, row.targets) == (packet.nodeid, (packet.target,))
            return is_routed and [*map(parse_seqs, texts)] == [[packet.seq], aru, [seq for _, seq in packet.rtr]]
        case wire.Join():
            return [*map(parse_sets, texts[1:])] == [{*packet.proc}, {*packet.failed}]
        case wire.Mcast() if packet.encapsulated == wire.ENCAPSULATED:  # The row has the number in the old ring.
            return texts[0].startswith((f"{wire.decode(packet.payload).seq} ", f"{packet.seq} "))
        case wire.Mcast():
            return texts[0].startswith(f"{packet.seq} ")
    return True


def parse_sets(label: str) -> set[int]:
    return parse_nodes(re.sub(r"(?<=[A-P])(?=[A-P])", " ", label))


def count_tokens(unit: str, tokens: list[wire.Token], earlier: list[Any]) -> int:
    """Return the number of laps, hops, or attempts among tokens, or -1 if the unit doesn't fit them."""
    seen = {(token.ring_id, token.token_seq) for token in earlier if isinstance(token, wire.Token)}
    new = {(token.ring_id, token.token_seq) for token in tokens} - seen
    if unit != "lap":
        return -1 if unit == "attempt" and new else len(tokens)
    nodeids = {token.target for token in tokens}
    is_one_ring = len({token.ring_id for token in tokens}) == 1 and nodeids == {token.nodeid for token in tokens}
    return len(new) // len(nodeids) if is_one_ring else -1


def is_fold_true(text: str, earlier: list[Any], hidden: list[Any], written_paths: set[bytes]) -> bool:
    """Return whether one line of a fold describes the packets that were sent between the rows around it."""
    if match := re.fullmatch(r"(\d+) more (lap|hop|attempt)s?(?: with seq (\d+), aru (\d+|–))?", text):
        tokens = [packet for packet in hidden if isinstance(packet, wire.Token)]
        fields = {(str(token.seq), "–" if token.aru == NO_ARU else str(token.aru)) for token in tokens}
        is_count = int(match[1]) == count_tokens(match[2], tokens, earlier)
        return is_count and (not match[3] or fields == {match.group(3, 4)})
    if match := re.fullmatch(r"(\d+) more join messages? with unchanged sets", text):
        joins = [packet for packet in hidden if isinstance(packet, wire.Join)]
        sets = {(join.system_from, frozenset(join.proc), frozenset(join.failed)) for join in joins}
        return int(match[1]) == len(joins) and len(sets) == len({join.system_from for join in joins})
    if match := re.fullmatch(r"(.+) (?:is a|are) hidden HA or status messages?", text):
        messages = [packet for packet in hidden if isinstance(packet, wire.Mcast)]
        rings = {message.ring_id for message in messages}
        seqs = [[message.seq for message in messages if message.ring_id == ring_id] for ring_id in rings]
        has_write = any(path in message.payload for message in messages for path in written_paths)
        named = parse_seqs(match[1])
        lists_all_rings = {*named} == {message.seq for message in messages}
        return (named in seqs or lists_all_rings) and not has_write
    return False


def find_token_results(events: list[ev.Event]) -> dict[int, str]:
    """Return `lost` or `accepted` for the ID of each event that sent a token. An ignored token has no entry."""
    arrivals = {event.id: event.body.sent for event in events if isinstance(event.body, ev.DatagramReceived)}
    lost = {event.body.sent for event in events if isinstance(event.body, ev.DatagramDropped)} - {*arrivals.values()}
    causes = (event.cause for event in events if isinstance(event.body, TokenReceived))
    return dict.fromkeys(lost, "lost") | {arrivals[cause]: "accepted" for cause in causes if cause in arrivals}


def find_hidden_token_news(packets: dict[int, Any], results: dict[int, str], shown: set[int]) -> Iterator[str]:
    """Check that folds hide no resend that restores the ring, and no loss unless the attempt before was lost too."""
    previous: dict[int, tuple[wire.Token, str | None]] = {}
    for event_id, token in packets.items():
        if not isinstance(token, wire.Token):
            continue
        (last_token, last_result), result = previous.get(token.nodeid, (None, None)), results.get(event_id)
        previous[token.nodeid] = token, result
        if event_id in shown:
            continue
        if result == "accepted" and token == last_token:
            yield f"a fold hides event {event_id}, the resend that restores the ring"
        elif result == "lost" and (last_token, last_result) != (token, "lost"):
            yield f"a fold hides event {event_id}, a lost token"


@sometimes(0.01)
def check_sequence_rows(sample: Sample) -> Iterator[str]:
    return find_false_rows(sample)


def find_false_rows(sample: Sample) -> Iterator[str]:
    """Check the arrows and the folds that the view has around the cursor."""
    view = SequenceDiagramView()
    view.detail = Detail.ALL_PACKETS
    rows, next_id = view._build_rows(RenderContext(sample.session, sample.now_ns), is_far=False)
    if not rows:
        return
    events = list(sample.session.timeline.iter_range(rows[0].event.id, next_id))
    packets = {event.id: wire.decode(event.body.data) for event in events if isinstance(event.body, ev.DatagramSent)}
    for row in rows:
        if row.kind is not RowKind.EVENT and not shows_packet(row, packets[row.event.id]):
            yield f"the label “{row.text}” at {row.event.time_ns} ns doesn't match {packets[row.event.id]}"
    writes = (event.body for event in sample.list_events(ev.WriteStarted) if event.body.write > 0)
    paths = {write.path.encode() for write in writes if "ha/" not in write.path}  # HA writes these files too.
    ids, sent, end = [*packets], [*packets.values()], next_id
    folded = fold_rows(rows, Detail.ESSENTIAL)
    shown = {row.event.id for row in folded if row.kind is not RowKind.FOLD}
    yield from find_hidden_token_news(packets, find_token_results(events), shown)
    for row in reversed(folded):
        if row.kind is not RowKind.FOLD:
            end = row.event.id
            continue
        first = bisect_left(ids, row.event.id)
        if not is_fold_true(row.text, sent[:first], sent[first : bisect_left(ids, end)], paths):
            yield f"the fold “{row.text}” at {row.event.time_ns} ns is false"

"""The rows of the sequence diagram: one for each packet, and one for each notable event on a node.

The diagram has no linear time axis, because a token hop takes 50 µs and a token timeout takes three seconds.
Each node has a vertical line called a lifeline. Rows that add no new information are marked as routine, so that
`folding` can replace them with a count.
"""

from collections.abc import Callable, Iterable
from enum import Enum, auto
from typing import Any, NamedTuple

import msgspec

from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.labels import PACKET_LABELS
from totemviz.events.message_contents import Purpose, has_purpose
from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.events.status import Part, State
from totemviz.formatting import pluralize
from totemviz.model.narration.formatting import format_node, format_nodes, format_seqs
from totemviz.model.narration.message_text import label_message
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.kept_copies import find_missed_message
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.model.state.records.multicasts import NO_ARU
from totemviz.model.state.records.node import DaemonState
from totemviz.model.state.records.token import is_duplicate_token
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.units import MS
from totemviz.views.drawing.node_glyphs import format_node_set
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Span, choose_fitting_wording
from totemviz.views.sequence.event_labels import is_node_stalled, label_event

BACKGROUND_PURPOSES = frozenset({Purpose.HA_LOCK, Purpose.HA_STATUS, Purpose.NODE_STATUS, Purpose.CLUSTER_LOG})
"""The messages that a cluster sends all the time, even if nobody uses it."""

MAX_LABEL_WIDTH = 30
LATE_ARRIVAL_NS = 100 * MS
"""A packet that takes at least this long gets a second row when it arrives."""

SIMULTANEOUS_NS = 2 * MS
"""Equal events on different nodes share a row if they are less than this far apart."""

_OUTCOME_TYPES = frozenset({ev.DatagramReceived, ev.DatagramDropped, ev.DatagramQueued})


class RowKind(Enum):
    """What a row of the sequence diagram shows.

    `CONTROL` is a packet that only wakes the token or looks for other rings. `FOLD` stands for several hidden rows.
    """

    TOKEN = auto()
    COMMIT_TOKEN = auto()
    JOIN = auto()
    MESSAGE = auto()
    CONTROL = auto()
    EVENT = auto()
    FOLD = auto()


class Emphasis(Enum):
    """How much a label stands out. `SUBJECT` is for the user's messages, and for token fields that report a gap."""

    NONE = auto()
    CHANGED = auto()
    SUBJECT = auto()


class RowLabel(NamedTuple):
    """One part of the text of a row, such as a field of the token."""

    text: str
    emphasis: Emphasis = Emphasis.NONE


class Note(NamedTuple):
    """A margin note that explains what is notable about a row."""

    text: str
    tone: Tone


class Lifeline(NamedTuple):
    """The state of a node in one row.

    Attributes:
        state: `DOWN`, `STARTING`, one of the four Totem states, or "" if it is unknown.
        is_blocked: Whether a process on the node is blocked, or waits for an fsync of any length.
        is_stalled: Whether that wait is a problem, unlike a brief wait for a working disk.
        lacks_message: Whether the node has missed a message that it still needs.
    """

    state: str
    is_blocked: bool
    is_stalled: bool
    lacks_message: bool


class Row(msgspec.Struct, eq=False):
    """One row of the sequence diagram.

    Attributes:
        event: The event that sent the packet, or the first event of the row.
        labels: The parts of the text on the arrow, such as the fields of the token, or the text beside a lifeline.
        lifelines: The state of each node just after `event`, by node ID.
        targets: The IDs of the nodes that the packet is for.
        outcomes: By node ID, the event in which the packet arrived or was dropped. In an `EVENT` row, the events.
        readers: The IDs of the nodes that have read the packet.
        note: The note in the margin, or None.
        is_routine: Whether the row tells nothing new, so that it can be folded.
        is_background: Whether the row is HA or status traffic.
        is_minor: Whether the row is hidden by default, because it would distract from the packets between nodes.
        is_resent: Whether the row is a token that its node has already passed on.
        is_ignored: Whether the row is a resent token that its target already had.
        is_retransmission: Whether the row is a message that has been sent before.
        is_recovered: Whether the row is a message of the old ring that recovery resends.
        seq: The sequence number of a message, or 0.
    """

    kind: RowKind
    event: Event
    tone: Tone
    labels: tuple[RowLabel, ...]
    lifelines: dict[int, Lifeline]
    targets: tuple[int, ...] = ()
    outcomes: dict[int, Event] = {}
    readers: set[int] = set()
    note: Note | None = None
    is_routine: bool = False
    is_background: bool = False
    is_minor: bool = False
    is_resent: bool = False
    is_ignored: bool = False
    is_retransmission: bool = False
    is_recovered: bool = False
    seq: int = 0

    @property
    def text(self) -> str:
        """The labels as one string."""
        return "  ".join(text for text, _ in self.labels)

    @property
    def has_subject(self) -> bool:
        """Whether any label in the row has the strongest emphasis, `Emphasis.SUBJECT`."""
        return any(emphasis is Emphasis.SUBJECT for _, emphasis in self.labels)

    @property
    def is_lost(self) -> bool:
        """Whether the row is a packet of which at least one copy was dropped."""
        return not all(map(has_arrived, self.outcomes.values()))


def has_arrived(outcome: Event) -> bool:
    """Return whether an entry of `Row.outcomes` says that the packet reached its node."""
    return type(outcome.body) is not ev.DatagramDropped


class _Arrival(NamedTuple):
    """The event in which a node read the packet of a row, and whether it had read the same packet before."""

    row: Row
    event_id: int
    is_repeated: bool


class _JoinSets(NamedTuple):
    """The sorted IDs of the nodes that a join message lists as known and as failed."""

    proc: tuple[int, ...]
    failed: tuple[int, ...]


class RowBuilder:
    """Turns consecutive events into `rows`.

    The constructor takes the cluster state before the first event. The builder applies the events to it.
    """

    def __init__(self, state: ClusterState) -> None:
        self.rows: list[Row] = []
        self._state = state
        self._rows_by_packet: dict[int, Row] = {}  # Keyed by the ID of the event that sent the packet.
        self._lifelines: dict[int, Lifeline] = {}
        self._stalled = {nodeid for nodeid in state.nodes if is_node_stalled(state, nodeid)}
        self._previous_tokens: dict[totem.RingId, wire.Token] = {}
        self._previous_joins: dict[int, _JoinSets] = {}  # Keyed by sender.
        self._latest_shown_seqs: dict[totem.RingId, int] = {}  # The last message that isn't background traffic.
        self._visit_notes: dict[int, Note] = {}  # Notes for each node's next token hop, by node ID.
        self._join_notes: dict[int, Note] = {}  # Keyed by the ID of the event that triggers the join message.
        self._resend_event_id: int | None = None  # The latest expiry of a retransmit timer.
        self._latest_arrival: _Arrival | None = None  # Tracks only packets that have a row and reach a target.
        self._latest_receipt: Event | None = None  # Tracks all packets.
        self._sent_tokens: dict[int, wire.Token] = {}  # The last token that each node has passed on.
        # These attributes track what has already been shown, so that repetitions can be marked as routine.
        self._has_shown_duplicate = False
        self._resent_token_seqs: dict[int, int] = {}  # Keyed by node ID.
        self._nodes_with_lost_resend: set[int] = set()

    @property
    def end(self) -> int:
        """The ID of the next event to add."""
        return self._state.event_id + 1

    def add_events(self, events: Iterable[Event], predicate: Callable[[Event], bool] | None = None) -> None:
        """Add the next events. Those for which `predicate` is false get no row."""
        for event in events:
            body: Any = event.body
            is_change = type(body) in (pmxcfs.ChangeApplied, pmxcfs.ChangeCommitted)
            old_value = format_value(read_watched_value(self._state, event.node)) if is_change else ""
            self._state.apply(event)
            self._update_rows(event, body)
            if predicate is not None and not predicate(event):
                continue
            if is_change:
                self._add_watched_value(event, old_value)
            elif type(body) is ev.DatagramSent:
                self._add_packet(event, body, is_filtered=predicate is not None)
            elif type(body) is totem.StateEntered:
                self._add_state(event, body, is_filtered=predicate is not None)
            elif label := label_event(self._state, event):
                self._add_event(event, label)

    def _update_rows(self, event: Event, body: Any) -> None:
        """Update the rows of other events with the information in `event`."""
        if type(body) in _OUTCOME_TYPES:
            self._add_outcome(event, body)
        elif type(body) is totem.TokenReceived:
            self._visit_notes.pop(event.node, None)
            self._note_discard(event.node)
            self._show_accepted_resend(event)
        elif is_duplicate_token(body):
            self._add_ignored_token(event)
        elif type(body) is totem.RetransmitChecked:
            self._note_gap(event.node, body)
        elif type(body) is totem.StateEntered and body.state == GATHER:
            self._note_adoption(event, body)
            self._note_merge(event)
        elif type(body) is totem.TokenReleased and body.reason == RETRANSMIT_TIMEOUT:
            self._resend_event_id = event.id
        elif type(body) is ev.Status and event.node in self._state.nodes:
            self._update_stall(event)

    def _update_stall(self, report: Event) -> None:
        """Record that a stall has begun or ended. The report comes after the event that it is about."""
        is_stalled = is_node_stalled(self._state, report.node)
        if is_stalled == (report.node in self._stalled):
            return
        if is_stalled:
            self._stalled.add(report.node)
        else:
            self._stalled.remove(report.node)
        for row in reversed(self.rows):
            if row.event.time_ns < report.time_ns or report.node not in row.lifelines:
                break
            lifeline = row.lifelines[report.node]._replace(is_blocked=is_stalled, is_stalled=is_stalled)
            row.lifelines = row.lifelines | {report.node: lifeline}
            if row.event.id <= report.cause:
                break

    def _add_row(self, kind: RowKind, event: Event, tone: Tone, *labels: RowLabel) -> Row:
        self.rows.append(Row(kind, event, tone, labels, self._read_lifelines()))
        return self.rows[-1]

    def _read_lifelines(self) -> dict[int, Lifeline]:
        lacking = self._state.multicasts.list_lacking_nodes()
        lifelines = {
            nodeid: Lifeline(
                state=node.state,
                is_blocked=nodeid in self._stalled or node.is_in_fsync,
                is_stalled=nodeid in self._stalled,
                lacks_message=nodeid in lacking,
            )
            for nodeid, node in self._state.nodes.items()
        }
        if lifelines != self._lifelines:  # Most rows can share one dictionary.
            self._lifelines = lifelines
        return self._lifelines

    # Events on a node

    def _add_event(self, event: Event, label: Span) -> None:
        text, tone = label
        if self._state.is_from_logs and event.inferred:
            text = f"≈ {text}"
        row = self._find_shared_row(event, text)
        if row is None:
            row = self._add_row(RowKind.EVENT, event, tone, RowLabel(text))
        row.outcomes[event.node] = event

    def _find_shared_row(self, event: Event, text: str) -> Row | None:
        """Return the row that shows the same event occurring just before on another node, or None."""
        # The members install a membership one at a time, as the token reaches them.
        spans_hops = type(event.body) is totem.MembershipInstalled
        for row in reversed(self.rows):
            if event.time_ns - row.event.time_ns >= SIMULTANEOUS_NS:
                return None
            if row.text == text and event.node not in row.outcomes:
                return row
            can_skip = spans_hops and (row.is_routine or row.is_minor)
            if not can_skip:
                return None
        return None

    def _add_state(self, event: Event, body: totem.StateEntered, *, is_filtered: bool) -> None:
        """Add a row for a membership protocol state. The row is minor if the node's next packet reveals the state."""
        if body.state == OPERATIONAL:
            return
        previous = self._read_previous_state(event.node)
        self._add_event(event, (body.state.lower(), Tone.MEMBERSHIP))
        begins_gather = body.state == GATHER and previous != GATHER
        self.rows[-1].is_minor = self._state.is_simulated and not is_filtered and not begins_gather

    def _read_previous_state(self, nodeid: int) -> str:
        """Return the state of a node in the latest row, or "" if it is unknown."""
        return self._lifelines[nodeid].state if nodeid in self._lifelines else ""

    def _add_watched_value(self, event: Event, old_value: str) -> None:
        """Add a row if the watched line has a new value on the event's node."""
        value = read_watched_value(self._state, event.node)
        new_value = format_value(value)
        if new_value and new_value != old_value:
            text = f"has “{new_value}” for {value.section}" if value.section else f"has {new_value}"
            self._add_event(event, (text, Tone.DATA))

    # Packets

    def _add_packet(self, event: Event, body: ev.DatagramSent, *, is_filtered: bool) -> None:
        packet = decode_if_valid(body.data)
        if packet is None:
            return
        match packet:
            case wire.Token():
                row = self._add_token(event, packet)
            case wire.Mcast():
                row = self._add_message(event, packet, body.data)
            case wire.Join():
                row = self._add_join(event, packet)
            case wire.CommitToken():
                row = self._add_commit_token(event, packet)
            case _:
                row = self._add_row(RowKind.CONTROL, event, Tone.DIM, RowLabel(PACKET_LABELS[body.kind]))
        row.targets = (body.target,) if body.target else self._list_recipients(event.node, row.kind)
        stays_on_node = {*row.targets} <= {event.node}
        is_notable = row.kind is RowKind.JOIN or row.has_subject or is_filtered
        row.is_minor = stays_on_node and not is_notable and self._has_larger_ring()
        self._rows_by_packet[event.id] = row

    def _has_larger_ring(self) -> bool:
        """Return whether any running node belongs to a multi-node membership, whose packets take priority."""
        return any(node.corosync_alive and len(node.members) > 1 for node in self._state.nodes.values())

    def _list_recipients(self, sender: int, kind: RowKind) -> tuple[int, ...]:
        """Return the running nodes that a multicast addresses. A message goes only to the members."""
        nodes = self._state.nodes
        node = nodes.get(sender)
        addressed: Iterable[int] = nodes
        if kind is RowKind.MESSAGE and node is not None and node.state == OPERATIONAL:
            addressed = node.members or nodes
        others = (nodeid for nodeid in addressed if nodeid != sender and nodeid in nodes)
        return tuple(nodeid for nodeid in others if nodes[nodeid].state != DaemonState.DOWN)

    def _add_token(self, event: Event, token: wire.Token) -> Row:
        has_timed_out = event.cause == self._resend_event_id
        # A hold cancel message or the hold timer can also make a node send a token that it has already passed on.
        # The retransmit timer can expire while a token is held, and then sends it for the first time.
        last_sent = self._sent_tokens.get(event.node)
        is_resent = has_timed_out if last_sent is None else token == last_sent
        if is_resent:
            return self._add_resent_token(event, token, has_timed_out=has_timed_out)
        self._sent_tokens[event.node] = token
        self._nodes_with_lost_resend.discard(event.node)
        previous_token = self._previous_tokens.get(token.ring_id, token)
        self._previous_tokens[token.ring_id] = token
        row = self._add_row(RowKind.TOKEN, event, Tone.TOKEN, *_label_token(token, previous_token))
        row.note = self._visit_notes.pop(event.node, None)
        is_next_hop = token.token_seq == previous_token.token_seq + 1  # A capture or a filter can omit some hops.
        _, aru_label, _ = row.labels
        has_important_note = row.note is not None and row.note.tone is not Tone.DIM
        if is_next_hop and aru_label.emphasis is Emphasis.SUBJECT and not has_important_note:
            verb = "raises" if token.aru > previous_token.aru else "lowers"
            row.note = Note(f"{format_node(self._state, event.node)} {verb} aru.", Tone.HEAD)
        has_shown_message = previous_token.seq < self._latest_shown_seqs.get(token.ring_id, 0)
        row.is_routine = not (has_shown_message or row.has_subject or row.note)
        return row

    def _add_resent_token(self, event: Event, token: wire.Token, *, has_timed_out: bool) -> Row:
        """Add a row for a resent token. The row is routine, except for the retransmit timer's first resend."""
        row = self._add_row(RowKind.TOKEN, event, Tone.TOKEN, *_label_token(token, token))
        row.note = Note(f"{format_node(self._state, event.node)} resends the token.", Tone.DIM)
        row.is_resent = True
        row.is_routine = not has_timed_out or self._resent_token_seqs.get(event.node) == token.token_seq
        if has_timed_out:
            self._resent_token_seqs[event.node] = token.token_seq
        return row

    def _note_discard(self, nodeid: int) -> None:
        """If a node has just discarded its copy of a message that a node had missed, note that for its next hop."""
        readings = self._state.nodes[nodeid].aru_readings
        message = find_missed_message(self._state, self._state.nodes)
        if readings and message and readings.discarded_before < message.seq <= readings.discarded:
            is_start_known = readings.discarded_before >= 0
            first = readings.discarded_before + 1 if is_start_known else message.seq
            seqs = format_seqs(range(first, readings.discarded + 1))
            self._visit_notes[nodeid] = Note(
                f"{format_node(self._state, nodeid)} discards its copy of {seqs}.", Tone.TEXT
            )

    def _note_gap(self, nodeid: int, body: totem.RetransmitChecked) -> None:
        """Remember what a node did about missing messages, for the row of the token that it passes on."""
        name = format_node(self._state, nodeid)
        if body.requested:
            self._visit_notes[nodeid] = Note(f"{name} requests {format_seqs(body.requested)}.", Tone.HEAD)
        elif waiting := [seq for seq, visits in body.missing if visits == 2]:  # At the first visit, it lowers aru.
            self._visit_notes[nodeid] = Note(f"{name} waits for {format_seqs(waiting)}.", Tone.DIM)

    def _add_message(self, event: Event, packet: wire.Mcast, data: bytes) -> Row:
        message = self._state.multicasts.find_by_event(event.id)
        seq = packet.seq if message is None else message.seq
        contents = self._state.deliveries.read_packet(data)
        is_background = all(content.purpose in BACKGROUND_PURPOSES for content in contents)
        is_file_change = has_purpose(contents, Purpose.FILE_CHANGE)
        summary = choose_fitting_wording(MAX_LABEL_WIDTH, *label_message(self._state, contents))
        label = RowLabel(f"{seq}  {summary}", Emphasis.SUBJECT if is_file_change else Emphasis.NONE)
        row = self._add_row(RowKind.MESSAGE, event, Tone.DATA, label)
        row.seq = seq
        row.is_recovered = packet.encapsulated == wire.ENCAPSULATED
        row.is_retransmission = row.is_recovered or (message is not None and message.was_resent)
        name = format_node(self._state, event.node)
        if row.is_recovered:
            row.note = Note(f"{name} resends an old message.", Tone.HEAD)
        elif row.is_retransmission:
            row.note = Note(f"{name} resends its copy.", Tone.HEAD)
        row.is_background = row.is_routine = is_background and row.note is None
        if not row.is_background:
            self._latest_shown_seqs[packet.ring_id] = packet.seq
        return row

    def _add_join(self, event: Event, join: wire.Join) -> Row:
        sets = _JoinSets(tuple(sorted(join.proc)), tuple(sorted(join.failed)))
        previous = self._previous_joins.get(event.node)
        self._previous_joins[event.node] = sets
        proc = self._label_set("proc", sets.proc, is_changed=previous is None or sets.proc != previous.proc)
        failed = self._label_set("fail", sets.failed, is_changed=previous is None or sets.failed != previous.failed)
        name = RowLabel(f"{format_node(self._state, event.node)}'s join")  # The label might be beside another node.
        row = self._add_row(RowKind.JOIN, event, Tone.MEMBERSHIP, name, proc, failed)
        row.is_routine = sets == previous
        row.note = self._join_notes.pop(event.cause, None)
        return row

    def _label_set(self, name: str, nodeids: tuple[int, ...], *, is_changed: bool) -> RowLabel:
        emphasis = Emphasis.CHANGED if is_changed else Emphasis.NONE
        return RowLabel(f"{name} {format_node_set(self._state, nodeids)}", emphasis)

    def _note_adoption(self, event: Event, body: totem.StateEntered) -> None:
        """If a node has just adopted the fail set from a join message, add a note to the join message that it sends."""
        arrival = self._latest_arrival
        if arrival is None or arrival.event_id != event.cause:
            return
        sent: Any = arrival.row.event.body
        received = decode_if_valid(sent.data)
        if not isinstance(received, wire.Join) or not received.failed:
            return
        failed = tuple(sorted(body.failed))
        previous = self._previous_joins.get(event.node, _JoinSets(proc=(), failed=()))
        if failed != previous.failed and failed == tuple(sorted(received.failed)):
            source = format_node(self._state, arrival.row.event.node)
            self._join_notes[event.id] = Note(
                f"{format_node(self._state, event.node)} adopts {source}'s set.", Tone.HEAD
            )

    def _note_merge(self, event: Event) -> None:
        """If a packet from outside a node's membership has just made the node enter gather, annotate that packet."""
        receipt = self._latest_receipt
        if receipt is None or receipt.id != event.cause or self._read_previous_state(event.node) != OPERATIONAL:
            return
        received: Any = receipt.body
        row = self._rows_by_packet.get(received.sent)
        if row is None or row.event.node in self._state.nodes[event.node].members:
            return
        if event.node not in row.targets:  # A message also reaches the nodes that it isn't meant for.
            row.targets += (event.node,)
            row.outcomes[event.node] = receipt
            row.readers.add(event.node)
        row.note = row.note or Note(f"{format_node(self._state, event.node)} now enters gather.", Tone.HEAD)
        row.is_background = row.is_routine = False

    def _add_commit_token(self, event: Event, token: wire.CommitToken) -> Row:
        lap = "first lap" if token.token_seq <= len(token.addr) else "second lap"
        labels = RowLabel("commit", Emphasis.CHANGED), RowLabel(lap)
        row = self._add_row(RowKind.COMMIT_TOKEN, event, Tone.MEMBERSHIP, *labels)
        entries = (  # An entry has no ring ID until its node has filled it in.
            f"{format_node(self._state, nodeid)} {entry.aru if entry.ring_id.rep else '?'}"
            for nodeid, entry in zip(token.addr, token.entries, strict=True)
        )
        row.note = Note(f"aru: {', '.join(entries)}", Tone.TEXT)
        return row

    def _add_outcome(self, event: Event, body: ev.DatagramReceived | ev.DatagramDropped | ev.DatagramQueued) -> None:
        if isinstance(body, ev.DatagramReceived):
            self._latest_receipt = event
        row = self._rows_by_packet.get(body.sent)
        nodeid = body.target if isinstance(body, ev.DatagramDropped) else event.node
        if row is None or nodeid not in row.targets:
            return
        row.outcomes.setdefault(nodeid, event)
        if isinstance(body, ev.DatagramReceived):
            self._add_arrival(row, event, body)
        elif isinstance(body, ev.DatagramDropped):
            self._add_loss(row)

    def _add_loss(self, row: Row) -> None:
        if row.is_resent:
            row.is_routine &= row.event.node in self._nodes_with_lost_resend
            self._nodes_with_lost_resend.add(row.event.node)
        elif row.kind is RowKind.TOKEN:
            row.is_routine = False
        elif row.kind is RowKind.MESSAGE:
            self._note_lacking_nodes(row)

    def _note_lacking_nodes(self, row: Row) -> None:
        message = self._state.multicasts.find_by_event(row.event.id)
        if message is None:
            return
        missed = message.lost & {*self._state.multicasts.list_lacking_nodes()} & row.outcomes.keys()
        lacking = [nodeid for nodeid in sorted(missed) if not has_arrived(row.outcomes[nodeid])]
        if lacking:
            verb = pluralize(lacking, "lacks", "lack")
            row.note = Note(f"{format_nodes(self._state, lacking)} {verb} {row.seq}.", Tone.PROBLEM)
            row.is_background = row.is_routine = False

    def _add_arrival(self, row: Row, event: Event, body: ev.DatagramReceived) -> None:
        is_repeated = event.node in row.readers
        row.readers.add(event.node)
        self._latest_arrival = _Arrival(row, event.id, is_repeated)
        if row.kind is RowKind.CONTROL or event.time_ns - row.event.time_ns < LATE_ARRIVAL_NS:
            return
        if not is_repeated:
            self._add_event(event, (f"receives {PACKET_LABELS[body.kind]} late", Tone.TEXT))
        elif row.kind is not RowKind.TOKEN:
            self._add_event(event, (f"receives a duplicate of {PACKET_LABELS[body.kind]}", Tone.DIM))

    def _show_accepted_resend(self, event: Event) -> None:
        """Keep a resent token out of the folds if its target accepts it, because it restores the ring."""
        arrival = self._latest_arrival
        if arrival is not None and arrival.event_id == event.cause and arrival.row.is_resent:
            arrival.row.is_routine = False

    def _add_ignored_token(self, event: Event) -> None:
        """Show that a node ignores a token that was resent, duplicated, or delayed. Repetitions are folded."""
        if self._latest_arrival is None or self._latest_arrival.event_id != event.cause:
            return
        if self._state.spans.get_state(event.node, Part.COROSYNC) is State.SILENT:
            return  # A capture shows that the packet arrived, but a hung corosync can't read it.
        row, _, is_repeated = self._latest_arrival
        name = format_node(self._state, event.node)
        if event.time_ns - row.event.time_ns >= LATE_ARRIVAL_NS:
            self._add_event(event, ("ignores a duplicate token", Tone.DIM))
        elif row.is_resent and not is_repeated:
            row.tone = Tone.DIM
            row.is_ignored = True
            row.is_routine &= row.event.node not in self._nodes_with_lost_resend
            self._nodes_with_lost_resend.discard(row.event.node)
            row.note = Note(f"{name} ignores {format_node(self._state, row.event.node)}'s resend.", Tone.DIM)
        elif row.note is None:
            row.note = Note(f"{name} ignores a duplicate.", Tone.DIM)
            row.is_routine &= self._has_shown_duplicate
            self._has_shown_duplicate = True


def _label_token(token: wire.Token, previous: wire.Token) -> list[RowLabel]:
    """Return the seq, aru, and rtr of a token, with emphasis on what differs from the previous hop."""

    def emphasize(is_changed: bool, reports_gap: bool) -> Emphasis:
        if not is_changed:
            return Emphasis.NONE
        return Emphasis.SUBJECT if reports_gap else Emphasis.CHANGED

    has_gap = token.aru < token.seq or previous.aru < previous.seq
    requested = format_seqs([seq for _, seq in token.rtr]) if token.rtr else "–"
    return [
        RowLabel(f"seq {token.seq}", emphasize(token.seq != previous.seq, reports_gap=False)),
        RowLabel(f"aru {'–' if token.aru == NO_ARU else token.aru}", emphasize(token.aru != previous.aru, has_gap)),
        RowLabel(f"rtr {requested}", emphasize(token.rtr != previous.rtr, bool(token.rtr))),
    ]

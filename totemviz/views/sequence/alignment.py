"""Aligns the rows of two runs that have a common past, and finds their differences.

A row's *key* says which packet it is, such as "hop 817 of this ring", and leaves out its time and its other fields.
Rows with equal keys form a pair, whose fields are then compared. One difference usually repeats in many later packets,
so only its first occurrence since the last action or membership change is a *stop*.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import takewhile
from operator import eq
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.message_contents import FOREGROUND_PURPOSES, Purpose, has_purpose
from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.model.narration.message_text import label_message
from totemviz.model.narration.packet_fields import Field, FieldValue, read_fields
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.views.sequence.rows import Row, RowKind

IGNORED_FIELDS = frozenset({"fcc", "backlog"})
"""The counters of flow control, which change after any extra message, and so say nothing about a difference."""


class Item(NamedTuple):
    """A row of one run.

    Attributes:
        identity: What the row has in common with its counterpart in the other run.
        occurrence: Counts the rows with this identity, such as the resends of a message, from 1.
        fields: The values of the packet's fields by label. An event has none.
        documentation: The documentation of these fields, by the same labels.
        contents: The label of each daemon's message in a multicast.
        is_routine: Whether a difference in the row is unimportant. This includes the messages of corosync's services
            after a membership change, whose order depends on which node happens to have the token.
    """

    row: Row
    identity: Hashable
    occurrence: int
    fields: dict[str, str]
    documentation: dict[str, Field]
    contents: tuple[str, ...]
    is_routine: bool

    @property
    def key(self) -> Hashable:
        return self.identity, self.occurrence


@dataclass(eq=False)
class Pair:
    """A line of the comparison.

    Attributes:
        ours: The row of this run, or None if only the other run has the packet or event.
        theirs: The row of the other run, or None.
        new_fields: The names of the fields that differ for the first time.
        is_stop: Whether a difference begins here.
    """

    ours: Item | None
    theirs: Item | None
    new_fields: Sequence[str] = ()
    is_stop: bool = False

    def __getitem__(self, side: int) -> Item | None:
        return self.theirs if side else self.ours

    @property
    def first(self) -> Item:
        """The side of this run if it exists, or else that of the other run."""
        item = self.ours or self.theirs
        assert item is not None
        return item

    @property
    def is_routine(self) -> bool:
        """Whether the line is routine in each run that has it."""
        return all(item.is_routine for item in (self.ours, self.theirs) if item)

    @property
    def is_lost_once(self) -> bool:
        """Whether a notable packet arrives in one run and is lost in the other."""
        if self.ours is None or self.theirs is None or self.is_routine:
            return False
        return self.ours.row.is_lost != self.theirs.row.is_lost

    @property
    def changed_fields(self) -> list[str]:
        """The names of the fields that both runs have, but with different values, with the most telling first."""
        if self.ours is None or self.theirs is None:
            return []
        theirs = self.theirs.fields
        names = [name for name, value in self.ours.fields.items() if theirs.get(name, value) != value]
        # A request says more than the aru that it explains.
        return sorted((name for name in names if name not in IGNORED_FIELDS), key=lambda name: name != "rtr")


def iter_items(rows: Sequence[Row], state: ClusterState) -> Iterator[Item]:
    """Yield the item for each row of one run. `state` is the cluster after these rows."""
    counts = Counter[Hashable]()
    for row in rows:
        body = row.event.body
        fields: dict[str, FieldValue] = {}
        identity: Hashable = row.text
        contents: tuple[str, ...] = ()
        is_routine = False
        if isinstance(body, ev.DatagramSent):
            fields = read_fields(state, body.data)
            identity, is_routine = _identify_packet(row, body.data, state)
            identity = row.kind, row.event.node, identity
            if "payload" in fields:
                contents = tuple(label_message(state, [part])[0] for part in state.deliveries.read_packet(body.data))
        counts[identity] += 1
        texts = {label: value.text for label, value in fields.items()}
        documentation = {label: value.field for label, value in fields.items()}
        yield Item(row, identity, counts[identity], texts, documentation, contents, is_routine)


def _identify_packet(row: Row, data: bytes, state: ClusterState) -> tuple[Hashable, bool]:
    """Return what identifies a packet among those of its kind and sender, and whether it is routine."""
    match decode_if_valid(data):
        case wire.Token() as token:
            is_notable = row.has_subject or row.note is not None or row.is_lost
            return (token.ring_id, token.token_seq), row.is_routine or row.is_ignored or not is_notable
        case wire.CommitToken() as token:
            return (token.ring_id, token.token_seq), False
        case wire.Mcast() as message:
            contents = state.deliveries.read_packet(data)
            is_notable = row.note is not None or has_purpose(contents, *FOREGROUND_PURPOSES, Purpose.SYNC_UPDATE)
            subjects = frozenset((content.purpose, content.operation, content.file) for content in contents)
            resent_seq = row.seq if row.is_retransmission else None
            return (message.ring_id, resent_seq, subjects), not is_notable
    # A node's proposals are paired in order, so that their sets are compared. A repeated join message adds nothing.
    return (row.text if row.is_routine else "proposal"), row.is_routine


def align(ours: list[Item], theirs: list[Item]) -> list[Pair]:
    """Return the lines of the comparison of two runs, with the stops marked."""
    ours, theirs = list(_identify_by_header(ours, theirs)), list(_identify_by_header(theirs, ours))
    pairs = list(_match(ours, theirs, skips_routine=True))
    common_keys: set[Hashable] = {item.key for item in ours} & {item.key for item in theirs}
    seen: set[Hashable] = set()
    for pair in pairs:
        row = pair.first.row
        if isinstance(row.event.body, ev.Intervened | MembershipInstalled):
            seen.clear()
        if pair.is_routine:
            continue
        if pair.ours and pair.theirs and pair.ours.contents != pair.theirs.contents:
            _spell_out_contents(pair.ours, pair.theirs)
        pair.new_fields = [name for name in pair.changed_fields if (row.kind, name) not in seen]
        differences: set[Hashable] = {(row.kind, name) for name in pair.new_fields}
        if pair.is_lost_once and row.kind is not RowKind.MESSAGE:  # A lost message shows in the fields of a token.
            differences.add((row.kind, "lost", row.is_lost))
        if _is_unique(pair.first, common_keys):
            # The token's resends by different nodes have different reasons.
            variant = (
                row.text if row.kind is RowKind.EVENT else (row.is_retransmission, row.is_resent and row.event.node)
            )
            differences.add((row.kind, pair.ours is None, variant))
        pair.is_stop = not differences <= seen
        seen |= differences
    return pairs


def _identify_by_header(items: list[Item], others: list[Item]) -> Iterator[Item]:
    """Yield `items`. If no message in the other run has a notable message's contents, identify it by its header."""
    other_keys = {other.key for other in others}
    counts = Counter[Hashable]()
    for item in items:
        if item.contents and not item.is_routine and item.key not in other_keys:
            header = item.row.event.node, item.row.is_retransmission, item.fields["ring_id"], item.fields["seq"]
            counts[header] += 1
            yield item._replace(identity=header, occurrence=counts[header])
        else:
            yield item


def _spell_out_contents(ours: Item, theirs: Item) -> None:
    """Set both payloads to their contents from the last common one, because a label names only the main content."""
    common = takewhile(bool, map(eq, ours.contents, theirs.contents, strict=False))
    start = max(0, sum(common) - 1)
    for item in ours, theirs:
        item.fields["payload"] = ("… + " if start else "") + " + ".join(item.contents[start:])


def _is_unique(item: Item, common_keys: set[Hashable]) -> bool:
    """Return whether only one run has a row, and that matters. It doesn't if one run is just a few hops ahead."""
    row = item.row
    if row.kind is RowKind.EVENT:  # Events on several nodes might share a row in only one run, so don't count them.
        is_notable = isinstance(row.event.body, ev.TimerExpired | ev.DatagramReceived | MembershipInstalled)
        return is_notable and (item.identity, 1) not in common_keys
    return item.key not in common_keys and (row.kind is not RowKind.TOKEN or row.is_resent)


def _match(ours: list[Item], theirs: list[Item], *, skips_routine: bool) -> Iterator[Pair]:
    """Yield the pairs in order. The notable rows are paired first, so that hundreds of idle hops can't outvote them."""
    our_indexes = [index for index, item in enumerate(ours) if not (skips_routine and item.is_routine)]
    their_indexes = [index for index, item in enumerate(theirs) if not (skips_routine and item.is_routine)]
    our_keys = [ours[index].key for index in our_indexes]
    their_keys = [theirs[index].key for index in their_indexes]
    anchors = [
        (our_indexes[block.a + offset], their_indexes[block.b + offset])
        for block in SequenceMatcher(None, our_keys, their_keys, autojunk=False).get_matching_blocks()
        for offset in range(block.size)
    ]
    our_start = their_start = 0
    for our_end, their_end in [*anchors, (len(ours), len(theirs))]:
        our_gap = ours[our_start:our_end]
        their_gap = theirs[their_start:their_end]
        if skips_routine and our_gap and their_gap:
            yield from _match(our_gap, their_gap, skips_routine=False)
        else:
            unpaired = [*(Pair(item, None) for item in our_gap), *(Pair(None, item) for item in their_gap)]
            yield from sorted(unpaired, key=lambda pair: pair.first.row.event.time_ns)
        if our_end < len(ours):
            yield Pair(ours[our_end], theirs[their_end])
        our_start = our_end + 1
        their_start = their_end + 1

"""The journeys of writes below /etc/pve so far: FUSE → queue → ordered → delivered → applied → durable.

Those that somebody asked for; the HA manager renews its lock on every node every ten seconds, and nobody follows that.

A run may hold thousands of writes and a cursor keeps many moments of it, so moments share what they have in common:
``copy`` copies two tables, and a journey is only duplicated when one of the two moments goes on with it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.index import Entry
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

REMOVALS = ("delete", "rename")
"""Operations after which there is nothing to find at the path."""


class Change(msgspec.Struct):
    """One replicated operation of a write: where it has got to. The dicts map node id to the time it happened.

    ``lost``: the node had it, or should have, and took a tree in its place that does not.
    """

    call_id: int
    operation: str
    queued_ns: int = -1
    seq: int = -1
    ordered_ns: int = -1
    version: int = -1
    result: int | None = None
    delivered: dict[int, int] = {}
    applied: dict[int, int] = {}
    durable: dict[int, int] = {}
    lost: dict[int, int] = {}


class WriteView(msgspec.Struct):
    """The journey of one write below /etc/pve (FUSE → CPG queue → ordered → delivered → applied → durable)."""

    write: int
    node: int
    path: str
    size: int
    started_ns: int
    finished_ns: int = -1
    result: int | None = None
    changes: list[Change] = []

    @property
    def failed(self) -> bool:
        """Whether its program is done, but not with success; without any result it died with its host."""
        return self.finished_ns >= 0 and (self.result is None or self.result < 0)

    @property
    def latest(self) -> Change | None:
        """The change that was sent last, which is what can be said of the write; before that the first one."""
        sent = (change for change in reversed(self.changes) if change.seq >= 0)
        return next(sent, self.changes[0] if self.changes else None)


Place = tuple[int, int]
"""Number of a write, and which of its changes."""


class Journeys:
    """All writes so far, and what their messages are known by at each stage of their way."""

    def __init__(self) -> None:
        self.writes: dict[int, WriteView] = {}
        self._own: set[int] = set()
        self._places: dict[tuple[object, ...], tuple[Place, ...]] = {}
        """By ("call", node, id), ("count", node, count), ("event", id), ("number", node, number), ("seq", ring, seq);
        by ("unsynced", node) those that a node's disk does not hold yet."""

    def copy(self) -> Journeys:
        """An independent twin of the same moment; until one goes on, both share every journey."""
        twin = Journeys()
        twin.writes, twin._places = dict(self.writes), dict(self._places)
        self._own = set()
        return twin

    def _write(self, number: int) -> WriteView:
        """A write to be changed: this moment's own copy of it."""
        write = self.writes[number]
        if number not in self._own:
            self._own.add(number)
            tables = ("delivered", "applied", "durable", "lost")
            changes = [
                msgspec.structs.replace(change, **{name: dict(getattr(change, name)) for name in tables})
                for change in write.changes
            ]
            write = self.writes[number] = msgspec.structs.replace(write, changes=changes)
        return write

    def _know(self, places: tuple[Place, ...], *by: object) -> None:
        """From now on these changes are known by this, and none that were before: ids come a second time."""
        if places:
            self._places[by] = places
        else:
            self._places.pop(by, None)

    def _changes(self, *known_by: object) -> Iterator[Change]:
        """The changes that are known by this, to be changed."""
        for number, index in self._places.get(known_by, ()):
            yield self._write(number).changes[index]

    def write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        if body.write > 0:
            write = WriteView(body.write, event.node, body.path, body.size, event.time_ns, changes=[])
            self.writes[body.write] = write
            self._own.add(body.write)

    def system_called(self, event: ev.Event, body: ev.SystemCalled) -> None:
        if body.write > 0:
            changes = self._write(body.write).changes
            self._places["call", event.node, body.call_id] = ((body.write, len(changes)),)
            changes.append(Change(body.call_id, body.operation, delivered={}, applied={}, durable={}, lost={}))

    def change_queued(self, event: ev.Event, body: pmxcfs.ChangeQueued) -> None:
        for change in self._changes("call", event.node, body.call_id):
            change.queued_ns = event.time_ns
        places = self._places.get(("call", event.node, body.call_id), ())
        self._know(places, "count", event.node, body.count)
        self._know(places, "event", event.id)

    def message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        """Its message waits for the token."""
        self._know(self._places.pop(("event", event.cause), ()), "number", event.node, body.number)

    def message_ordered(self, event: ev.Event, body: totem.MessageOrdered, ring_id: totem.RingId | None) -> None:
        """A packet with the end of the message got its place in the order of a ring."""
        found = [place for number in body.numbers for place in self._places.pop(("number", event.node, number), ())]
        self._know(tuple(found), "seq", ring_id, body.seq)
        for change in self._changes("seq", ring_id, body.seq):
            change.seq = body.seq
            change.ordered_ns = event.time_ns

    def carried(self, ring_id: totem.RingId | None, seq: int) -> list[tuple[WriteView, Change]]:
        """The writes whose changes end in this packet."""
        places = self._places.get(("seq", ring_id, seq), ())
        return [(self.writes[number], self.writes[number].changes[index]) for number, index in places]

    def delivered(self, event: ev.Event, body: totem.PacketDelivered) -> None:
        """Totem hands the message up on a node: it has it (``messages``)."""
        for change in self._changes("seq", body.ring_id, body.seq):
            change.delivered[event.node] = event.time_ns

    def applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        """The change is in a node's tree."""
        for change in self._changes("count", body.nodeid, body.count):
            change.applied[event.node] = event.time_ns
            change.version = body.version
            change.result = body.result
        if body.result >= 0 and (places := self._places.get(("count", body.nodeid, body.count))):
            self._know((*self._places.get(("unsynced", event.node), ()), *places), "unsynced", event.node)

    def tree_taken(self, event: ev.Event, rows: Sequence[Entry]) -> None:
        """A node's tree was replaced as a whole: by the leader's, or by what its disk had kept.

        So it may have writes that never reached it as messages, and may have lost others that had.
        """
        node, entries = event.node, {entry.inode: entry for entry in rows}
        for number, write in self.writes.items():
            if not write.changes or write.changes[-1].version < 0:
                continue
            entry = _entry_at(write.path, entries)
            if entry is None and write.changes[-1].operation in REMOVALS:
                continue
            kept = [index for index, change in enumerate(write.changes) if change.operation != "delete"]
            last = kept[-1] if kept else 0  # what is there now is of this change: one may have deleted its lock since
            version = write.changes[last].version
            if entry is not None and entry.version > version:
                continue  # written again since: nobody can tell, and nobody needs it any more
            there = entry is not None and (entry.version, entry.writer) == (version, write.node)
            waiting = self._places.get(("unsynced", node), ())
            waiting = tuple(place for place in waiting if place[0] != number or there)
            for index, change in enumerate(self._write(number).changes):
                if there and node not in change.applied:
                    change.applied[node] = event.time_ns
                    change.lost.pop(node, None)
                    waiting = (*waiting, (number, index))
                elif not there and (entry is None or index >= last):
                    change.lost.setdefault(node, event.time_ns)
                    change.applied.pop(node, None)
                    change.durable.pop(node, None)
            self._know(waiting, "unsynced", node)

    def synced(self, event: ev.Event) -> None:
        """A node's disk has made durable what pmxcfs wrote."""
        for change in self._changes("unsynced", event.node):
            change.durable[event.node] = event.time_ns
        self._places.pop(("unsynced", event.node), None)

    def fuse_reply(self, event: ev.Event, body: pmxcfs.FuseReply) -> None:
        for change in self._changes("call", event.node, body.call_id):
            change.result = body.result if change.result is None else change.result
        self._places.pop(("call", event.node, body.call_id), None)

    def write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        if body.write > 0:
            write = self._write(body.write)
            write.finished_ns, write.result = event.time_ns, body.result


def _entry_at(path: str, entries: Mapping[int, Entry]) -> Entry | None:
    """The entry at a path below /etc/pve."""
    *above, name = path.split("/")
    for entry in entries.values():
        if entry.name != name:
            continue
        parent, names = entries.get(entry.parent), list(above)
        while names and parent is not None and parent.name == names[-1]:
            names.pop()
            parent = entries.get(parent.parent)
        if not names:
            return entry
    return None

"""Chooses the messages of a capture that have steps, so that a busy capture is as short as a quiet one.

As with the retransmissions of a simulation (see `totemviz.model.state.series`), the first of a kind is shown in full,
and one step counts the repeats. That step is the last token pass before a fault, a membership change, or the end.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator
from math import inf
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.compact_token_runs import CompactTokenRun
from totemviz.events.message_contents import (
    BACKGROUND_PURPOSES,
    FOREGROUND_PURPOSES,
    ContentReader,
    MessageContent,
    Purpose,
    has_purpose,
)
from totemviz.events.multicast_dissector import decode_multicast
from totemviz.events.state_table import Severity, get_row
from totemviz.events.status import State, Status
from totemviz.events.timeline import Timeline
from totemviz.model.state.file_sync import SYNC_PURPOSES
from totemviz.model.state.multicasts import MessageKey
from totemviz.model.state.series import PAUSE_NS
from totemviz.model.steps.step import FoldedMessages
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.seq import seq_lte
from totemviz.units import SECOND

LOOKAHEAD_NS = SECOND
"""How far to read past the cursor, so that the start of a token visit can tell what the visit sends and loses."""

MIN_FOLDED_MESSAGES = 10
"""Before a fault or a membership change, fewer repeats than this are left for a later step to count."""

_FOLLOWED_PURPOSES = FOREGROUND_PURPOSES | BACKGROUND_PURPOSES


class FollowedMessage(NamedTuple):
    """A message that has steps.

    Attributes:
        has_all_stages: Whether the uneventful stages of its token visit are steps too.
        changes_file: Whether it is one of the first operations on a file, which the rack shows.
    """

    has_all_stages: bool
    changes_file: bool = False


class MessageSelection:
    """The selected messages of a capture from the virtual time `since_ns` up to, but not including, `until_ns`.

    Call `read_until` before you read the attributes.

    Attributes:
        followed: The messages that have steps: the first of each purpose, the first of each kind of file operation,
            and the first that was lost.
        lost: The first message that was lost, or None.
        lost_ns: The time from which that loss is evident.
        folds: The repeats, by the time of the token pass at which a step counts them.
    """

    def __init__(self, timeline: Timeline, since_ns: int, until_ns: float = inf) -> None:
        self.timeline = timeline
        self.followed: dict[MessageKey, FollowedMessage] = {}
        self.lost: MessageKey | None = None
        self.lost_ns = 0
        self.folds: dict[int, FoldedMessages] = {}
        self._since_ns = since_ns
        self._until_ns = until_ns
        self._items = timeline.iter_stored()
        self._is_complete = False
        self._contents = ContentReader()
        self._kinds: set[tuple[Purpose, str]] = set()
        self._highest_seqs: dict[totem.RingId, int] = {}
        self._ring_id: totem.RingId | None = None
        self._passed_ns = 0
        self._fold: FoldedMessages | None = None
        self._notable_times_ns: list[int] = []

    def read_until(self, time_ns: int) -> None:
        """Select the messages up to a virtual time."""
        while not self._is_complete and self._passed_ns <= time_ns + LOOKAHEAD_NS:
            item = next(self._items, None)
            if item is None or item.time_ns >= self._until_ns:
                self._is_complete = True
                self._close_fold(is_last=True)
            elif isinstance(item, CompactTokenRun):
                self._read_run(item)
            elif item.time_ns >= self._since_ns:
                self._read_event(item)

    def find_notable_ns(self, since_ns: int, until_ns: int) -> int:
        """Return the first time in a period at which a message or a fold might be a step, or else the period's end."""
        self.read_until(until_ns)
        later_ns = self._notable_times_ns[bisect_left(self._notable_times_ns, since_ns) :]
        return int(min(until_ns, self._until_ns, *later_ns[:1]))

    def _read_run(self, run: CompactTokenRun) -> None:
        for time_ns, data in zip(run.times_ns, run.datagrams, strict=True):
            if not self._since_ns <= time_ns < self._until_ns:
                continue
            if data[3] == wire.MCAST:
                self._read_multicast(time_ns, data)
        if run.times_ns[-1] < self._until_ns:
            self._passed_ns = run.times_ns[-1]

    def _read_event(self, event: ev.Event) -> None:
        match event.body:
            case totem.TokenPassed():
                self._passed_ns = event.time_ns
            case totem.TokenReceived(ring_id=ring_id):
                self._ring_id = ring_id
            case ev.DatagramSent(kind="mcast", data=data):
                self._read_multicast(event.time_ns, data)
            case ev.DatagramDropped(kind="mcast", sent=sent) if self.lost is None:
                self._read_loss(self.timeline[sent])
            case totem.RetransmitChecked(requested=(seq, *_)) if self.lost is None:  # No copy of it was captured.
                self._follow_loss((self._ring_id, seq), event.time_ns)
            case Status(state=state) if state is State.FORMING or get_row(state).severity is Severity.FAULT:
                self._close_fold(is_last=False)

    def _read_multicast(self, time_ns: int, data: bytes) -> None:
        message = decode_multicast(data)
        if message is None or message.encapsulated != wire.ORDINARY:  # Recovery has steps of its own.
            return
        key = message.ring_id, message.seq
        if seq_lte(message.seq, self._highest_seqs.get(message.ring_id, message.seq - 1)):
            self._count(time_ns, retransmissions=int(key != self.lost))
            return
        self._highest_seqs[message.ring_id] = message.seq
        contents = self._contents.read(message)
        new_kinds = set(_list_kinds(contents)) - self._kinds
        if new_kinds:
            purposes = {purpose for purpose, _ in new_kinds}
            has_new_purpose = bool(purposes - {purpose for purpose, _ in self._kinds})
            self.followed[key] = FollowedMessage(has_new_purpose, Purpose.FILE_CHANGE in purposes)
            self._kinds |= new_kinds
        else:
            self._count(time_ns, messages=1, file_changes=int(has_purpose(contents, Purpose.FILE_CHANGE)))
        if new_kinds or has_purpose(contents, *SYNC_PURPOSES):
            self._notable_times_ns.append(time_ns)

    def _read_loss(self, sent: ev.Event) -> None:
        assert isinstance(sent.body, ev.DatagramSent)
        message = decode_multicast(sent.body.data)
        if message is None or message.encapsulated != wire.ORDINARY:
            return
        key = message.ring_id, message.seq
        if key not in self.followed:
            self._count(sent.time_ns, messages=-1)
        self._follow_loss(key, sent.time_ns)

    def _follow_loss(self, key: MessageKey, time_ns: int) -> None:
        self.followed.setdefault(key, FollowedMessage(has_all_stages=True))
        self.lost = key
        self.lost_ns = time_ns
        insort(self._notable_times_ns, time_ns)

    def _count(self, time_ns: int, *, messages: int = 0, retransmissions: int = 0, file_changes: int = 0) -> None:
        fold = self._fold or FoldedMessages(time_ns, time_ns)
        self._fold = FoldedMessages(
            fold.since_ns,
            time_ns,
            fold.messages + messages,
            fold.retransmissions + retransmissions,
            fold.file_changes + file_changes,
        )

    def _close_fold(self, *, is_last: bool) -> None:
        """Give the repeats so far a step. If they are few, or only a burst, leave them to a later step."""
        fold = self._fold
        if fold is None or fold.messages <= 0:
            return
        if is_last or (fold.messages >= MIN_FOLDED_MESSAGES and fold.until_ns - fold.since_ns >= PAUSE_NS):
            self.folds[self._passed_ns] = fold
            self._fold = None
            insort(self._notable_times_ns, self._passed_ns)


def _list_kinds(contents: Iterable[MessageContent]) -> Iterator[tuple[Purpose, str]]:
    """Yield (purpose, file operation). A write takes three operations, and only the last one changes the file."""
    for content in contents:
        if content.purpose in _FOLLOWED_PURPOSES:
            yield content.purpose, content.operation if content.purpose is Purpose.FILE_CHANGE else ""

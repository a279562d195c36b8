"""Selects the captured messages that get steps, so that a busy capture takes about as many steps as a quiet one.

The first message of each kind is *followed*, which means that the cursor stops as it is sent and delivered. The other
messages are only counted in a *fold*. One step summarizes a fold, at the last captured token pass before a fault, a
membership change, or the end of the capture.

The selection also records the only intervals in which a step can occur (the *notable* ones). Their length is measured
in token laps.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import islice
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
from totemviz.model.state.records.file_sync import SYNC_PURPOSES
from totemviz.model.state.records.multicasts import MessageKey, MulticastProgress
from totemviz.model.state.records.retransmissions import PAUSE_NS
from totemviz.model.steps.recorded_repeats import MembershipRepeats
from totemviz.model.steps.step import FoldedMessages
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.seq import seq_lte
from totemviz.units import SECOND

LOOKAHEAD_NS = SECOND
"""How far to read past the cursor, so that a token visit's sent and lost messages are known when the visit starts."""

MAX_RETRANSMIT_LAPS = 8
"""The maximum number of laps for which the handling of a lost message is shown in steps.

By default, a node waits five laps before it requests a retransmission.
"""

MIN_FOLDED_MESSAGES = 10
"""The minimum number of repeats for a summary step before a fault or a membership change. Fewer are carried over."""

_DELIVERY_LAPS = 3
"""How long a delivery can take to appear. It is inferred only after the token's aru has covered the message twice."""

_MAX_FOLLOWED_LAPS = MAX_RETRANSMIT_LAPS + 2
"""The number of laps during which a followed message, including its retransmission, can have steps."""

_FOLLOWED_PURPOSES = FOREGROUND_PURPOSES | BACKGROUND_PURPOSES


class _ContentKind(NamedTuple):
    """The properties that distinguish kinds of messages. `operation` is "" unless the message changes a file."""

    purpose: Purpose
    operation: str


class FollowedMessage(NamedTuple):
    """A message that stepping shows individually.

    Attributes:
        has_all_stages: Whether the uneventful stages of its token visit are steps too.
        changes_file: Whether the message is one of the first file operations, which are shown when following writes.
    """

    has_all_stages: bool
    changes_file: bool = False


class MessageSelection:
    """The selected messages of a capture from the virtual time `since_ns` up to, but not including, `until_ns`.

    The timeline is read on demand. The attributes are valid up to the latest time passed to `find_notable_ns`.

    Attributes:
        followed: The messages that have steps: the first of each purpose, the first of each kind of file operation,
            and the first that was lost.
        losses: The lost messages whose retransmission has steps: the first one, and those from `follow_loss`.
        folds: The repeats, by the time and the `token_seq` of the token pass at which a step summarizes them.
        memberships: The tracker for repeated memberships. A recurring one has no steps, so no summary precedes it.
    """

    def __init__(self, timeline: Timeline, since_ns: int, until_ns: float = inf) -> None:
        self.timeline = timeline
        self.followed: dict[MessageKey, FollowedMessage] = {}
        self.losses: set[MessageKey] = set()
        self.folds: dict[tuple[int, int], FoldedMessages] = {}
        self.memberships = MembershipRepeats()
        self._first_loss: MessageKey | None = None
        self._chosen_period_ns = range(0)
        """The notable period of the latest call of `follow_loss`."""
        self._since_ns = since_ns
        self._until_ns = until_ns
        self._items = timeline.iter_stored()
        self._is_complete = False
        self._contents = ContentReader()
        self._seen_kinds: set[_ContentKind] = set()
        self._highest_seqs: dict[totem.RingId, int] = {}
        self._undelivered: set[MessageKey] = set()
        """The followed messages that the token's aru doesn't cover yet."""
        self._ring_id: totem.RingId | None = None
        self._passed_ns = since_ns
        """The time of the latest token pass that has been read."""
        self._token_seq = 0
        self._open_fold: FoldedMessages | None = None
        self._notable_starts_ns: list[int] = []
        self._notable_ends_ns: list[float] = []
        self._notable_passes_left = 0
        """The number of token passes until the last notable period ends."""
        self._mark_notable(laps=1)

    def is_notable(self, time_ns: int) -> bool:
        """Return whether a virtual time is in a notable period."""
        return self.find_notable_ns(time_ns, time_ns + 1) == time_ns

    def find_notable_ns(self, since_ns: int, until_ns: int) -> int:
        """Return the first time at or after `since_ns` that is in a notable period, but no later than `until_ns`."""
        self._read_until(until_ns)
        index = bisect_left(self._notable_ends_ns, since_ns)
        if index < len(self._notable_starts_ns):
            until_ns = min(until_ns, self._notable_starts_ns[index])
        if since_ns < self._chosen_period_ns.stop:
            until_ns = min(until_ns, self._chosen_period_ns.start)
        return max(since_ns, until_ns)

    def follow_loss(self, message: MulticastProgress) -> None:
        """Give steps to the retransmission of a lost message, because the user has jumped to it."""
        key = message.ring_id, message.seq
        self.losses.add(key)
        self.followed.setdefault(key, FollowedMessage(has_all_stages=True))
        later_events = self.timeline.iter_range(message.send_event_ids[-1], len(self.timeline))
        passes = (event for event in later_events if isinstance(event.body, totem.TokenPassed))
        followed_passes = islice(passes, _MAX_FOLLOWED_LAPS * len(self.timeline.start.nodes))
        end_ns = max((event.time_ns for event in followed_passes), default=message.sent_ns)
        self._chosen_period_ns = range(message.sent_ns, end_ns + 1)

    def _read_until(self, time_ns: int) -> None:
        while not self._is_complete and self._passed_ns <= time_ns + LOOKAHEAD_NS:
            item = next(self._items, None)
            if item is None or item.time_ns >= self._until_ns:
                self._is_complete = True
                self._close_fold(is_last=True)
                self._mark_notable(laps=1)
            elif isinstance(item, CompactTokenRun):
                self._read_run(item)
            elif item.time_ns >= self._since_ns:
                self._read_event(item)

    def _mark_notable(self, laps: int) -> None:
        """Start a notable period at the latest token pass, or extend the current one, for at least `laps` more laps."""
        if not self._notable_passes_left:
            self._notable_starts_ns.append(self._passed_ns)
            self._notable_ends_ns.append(inf)
        passes_per_lap = max(1, len(self.timeline.start.nodes))
        self._notable_passes_left = max(self._notable_passes_left, laps * passes_per_lap)

    def _read_run(self, run: CompactTokenRun) -> None:
        for time_ns, source, data in zip(run.times_ns, run.sources, run.datagrams, strict=True):
            if not self._since_ns <= time_ns < self._until_ns:
                continue
            if wire.peek_type(data) == wire.MCAST:
                self._read_multicast(time_ns, data)
            elif source == run.node:
                token = wire.decode_token(data)
                self._ring_id = token.ring_id
                self._read_pass(time_ns, token)

    def _read_event(self, event: ev.Event) -> None:
        match event.body:
            case ev.DatagramSent(kind="mcast", data=data):
                self._read_multicast(event.time_ns, data)
            case totem.TokenPassed():
                self._read_pass(event.time_ns, event.body)
            case totem.TokenReceived(ring_id=ring_id):
                self._ring_id = ring_id
            case ev.DatagramDropped(kind="mcast", sent=sent) if self._first_loss is None:
                self._read_loss(self.timeline[sent])
            case totem.RetransmitChecked(requested=(seq, *_)) if self._first_loss is None:
                # The capture shows only the request, not the loss itself.
                self._follow_first_loss((self._ring_id, seq))
            case Status(state=State.FORMING | State.TOKEN_TIMEOUT) if self.memberships.is_recurring:
                self._mark_notable(laps=1)
            case Status(state=state) if state is State.FORMING or get_row(state).severity is Severity.FAULT:
                self._close_fold(is_last=False)
                self._mark_notable(laps=1)
            case Status(state=State.TOKEN_LOST) | ev.StallEnded() | ev.CaptureGap():
                self._mark_notable(laps=1)
            case totem.MembershipInstalled():
                self.memberships.add(event.body)
                self._mark_notable(laps=1)
            case totem.StateEntered():
                self._mark_notable(laps=1)

    def _read_pass(self, time_ns: int, token: wire.Token | totem.TokenPassed) -> None:
        self._passed_ns = time_ns
        self._token_seq = token.token_seq
        confirmed = {
            (ring, seq) for ring, seq in self._undelivered if ring == self._ring_id and seq_lte(seq, token.aru)
        }
        if confirmed:
            self._undelivered -= confirmed
            self._mark_notable(laps=_DELIVERY_LAPS)
        if self._notable_passes_left == 1:  # This pass ends the notable period.
            self._notable_ends_ns[-1] = time_ns
        self._notable_passes_left = max(0, self._notable_passes_left - 1)

    def _read_multicast(self, time_ns: int, data: bytes) -> None:
        message = decode_multicast(data)
        if message is None or message.encapsulated != wire.ORDINARY:  # Recovery has its own steps.
            self._mark_notable(laps=1)
            return
        key = message.ring_id, message.seq
        highest_seq = self._highest_seqs.get(message.ring_id)
        is_retransmission = highest_seq is not None and seq_lte(message.seq, highest_seq)
        if is_retransmission:
            if key != self._first_loss:
                self._add_to_fold(time_ns, retransmissions=1)
            return
        self._highest_seqs[message.ring_id] = message.seq
        contents = self._contents.read(message)
        if has_purpose(contents, *SYNC_PURPOSES):
            self._mark_notable(laps=1)
        if new_kinds := set(_iter_kinds(contents)) - self._seen_kinds:
            purposes = {kind.purpose for kind in new_kinds}
            has_new_purpose = bool(purposes - {kind.purpose for kind in self._seen_kinds})
            changes_file = Purpose.FILE_CHANGE in purposes
            self._follow(key, FollowedMessage(has_all_stages=has_new_purpose, changes_file=changes_file))
            self._seen_kinds |= new_kinds
        else:
            file_changes = 1 if has_purpose(contents, Purpose.FILE_CHANGE) else 0
            self._add_to_fold(time_ns, messages=1, file_changes=file_changes)

    def _read_loss(self, sent: ev.Event) -> None:
        message = decode_multicast(sent.body.data) if isinstance(sent.body, ev.DatagramSent) else None
        if message is None or message.encapsulated != wire.ORDINARY:
            return
        key = message.ring_id, message.seq
        fold = self._open_fold
        if key not in self.followed and fold is not None:  # The message was just counted as a repeat.
            self._open_fold = fold._replace(messages=fold.messages - 1) if fold.messages > 1 else None
        self._follow_first_loss(key)

    def _follow_first_loss(self, key: MessageKey) -> None:
        self._first_loss = key
        self.losses.add(key)
        self._follow(key, FollowedMessage(has_all_stages=True))

    def _follow(self, key: MessageKey, message: FollowedMessage) -> None:
        self.followed.setdefault(key, message)
        self._undelivered.add(key)
        self._mark_notable(laps=_MAX_FOLLOWED_LAPS)

    def _add_to_fold(self, time_ns: int, *, messages: int = 0, retransmissions: int = 0, file_changes: int = 0) -> None:
        fold = self._open_fold or FoldedMessages(time_ns, time_ns)
        self._open_fold = FoldedMessages(
            fold.since_ns,
            time_ns,
            fold.messages + messages,
            fold.retransmissions + retransmissions,
            fold.file_changes + file_changes,
        )

    def _close_fold(self, *, is_last: bool) -> None:
        """Create a step for the pending repeats. Defer them if they are few or form only a short burst."""
        fold = self._open_fold
        if fold is None or not fold.messages:
            return
        if self._passed_ns < fold.since_ns:  # The step needs a token pass that follows the first message.
            return
        is_worth_step = fold.messages >= MIN_FOLDED_MESSAGES and fold.until_ns - fold.since_ns >= PAUSE_NS
        if is_last or is_worth_step:
            self.folds[self._passed_ns, self._token_seq] = fold
            self._open_fold = None


def _iter_kinds(contents: Iterable[MessageContent]) -> Iterator[_ContentKind]:
    """Yield the kind of each content item whose purpose is followed.

    The operation matters because a write takes three operations, and only the last one changes the file.
    """
    for content in contents:
        if content.purpose in _FOLLOWED_PURPOSES:
            operation = content.operation if content.purpose is Purpose.FILE_CHANGE else ""
            yield _ContentKind(content.purpose, operation)

"""A stretch of a run as *rows*: a way of the token, a message, or words alone. The space-time diagram is made of them.

Virtual time is far too uneven for a ruler: a token hop takes 50 µs, a lost token three seconds. But a ring has a clock
of its own, its token. So time runs as one reads: the token runs to the right through a row, and from the last node on
to the first one of the next row. Whatever else is sent has a row of its own, under all that its sender had heard. Two
rings that hear nothing of each other turn side by side. What only happens again (an idle rotation, a join that asks the
same) is counted in one row.

Beside that, ``Lifelines``: the state of each node at any event.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from typing import Any, NamedTuple

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.narration.formatting import AGAIN, DATAGRAM_WORDS, numbers, span, write_name
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.trace import events as ev
from totemviz.trace.dissect import file_of
from totemviz.trace.events import Event
from totemviz.trace.incremental_index import Follower
from totemviz.tui.render.spans import DIM, GOOD, HEAD, PLAIN, TROUBLE, YOU, Span
from totemviz.units import MS

GAP_NS = 2 * MS
"""After such a silence a row is over."""

LATE_NS = 100 * MS
"""What takes longer is told when it arrives."""

DEPTH = 4
"""So many rows are looked at for room."""

NAMED_MAX = 5
SLOW_FSYNC_NS = 20 * MS
FATAL_TIMERS = ("token loss", "consensus")
STATES = {"GATHER": ("GATHER", TROUBLE), "COMMIT": ("COMMIT", PLAIN), "RECOVERY": ("RECOVERY", PLAIN)}
TOKENS = ("orf_token", "again", "memb_commit_token")
QUIET = ("token_hold_cancel", "memb_merge_detect")
"""Left out, as a token is that has been there: nothing comes of them but that the token goes on."""

_SEQ, _NUMBER, _RTR = slice(13, 17), slice(17, 21), slice(53, None)
"""In a token: the last message, its own number, what is asked for. A message has its number where the token has it."""


class Flight(NamedTuple):
    """A datagram, and how it ended at each node. A token that was accepted ended in a ``TokenReceived``."""

    sent: Event
    ends: dict[int, Event]


def has_arrived(end: Event | None) -> bool:
    """Whether a copy got to its node, as far as is known."""
    return end is not None and type(end.body) is not ev.DatagramDropped


class Row(msgspec.Struct, eq=False):
    """One row. ``kind`` is that of its datagrams, ``again`` of a token that nobody answered, empty if it has none.

    ``news``: it is more than what happened before; else ``times`` such rows may have become one. In ``passed`` each
    column has a bit through which a token runs in it, and in ``open`` each from which it may run on.
    """

    first: Event
    until_ns: int
    kind: str = ""
    flights: list[Flight] = []
    labels: list[tuple[Event, Span]] = []
    news: bool = False
    times: int = 1
    passed: int = 0
    open: int = 0


class Rows:
    """Makes rows of events, of which ``end`` is the next. ``every``: also of what is QUIET."""

    def __init__(self, nodes: Iterable[int], end: int = 0, *, every: bool = False) -> None:
        self.rows: list[Row] = []
        self.end = end
        self._bits = {nodeid: 1 << column for column, nodeid in enumerate(nodes)}
        self._every = every
        self._flights: dict[int, tuple[Flight, int]] = {}  # with its row, by the event that sent it or got it
        self._heard, self._spoke = (defaultdict[int, int](lambda: -1) for _ in range(2))  # the last such row of a node
        self._floor = 0  # the row of the last words: what comes later stands not above it
        self._before: dict[tuple[int, str], bytes] = {}
        self._accepted: dict[int, int] = {}
        self._released = -1, ""

    def take(self, events: Sequence[Event], keep: Callable[[Event], bool] | None = None) -> None:
        """The next events, without those that ``keep`` refuses."""
        for event in events:
            body: Any = event.body
            kind = type(body)
            if kind not in _KINDS or (keep is not None and not keep(event)):
                continue
            if kind is ev.DatagramSent:
                if event.node in self._bits:
                    self._send(event, body)
            elif kind in _ENDS:
                if body.sent in self._flights:
                    self._end(event, *self._flights[body.sent])
            elif kind is totem.TokenReceived:
                self._accepted[event.node] = body.token_seq
                ends = self._flights[event.cause][0].ends if event.cause in self._flights else {}
                if event.node in ends and ends[event.node].id == event.cause:
                    ends[event.node] = event
            elif kind is totem.TokenReleased:
                self._released = event.id, body.reason
            elif (label := label_of(event)) is not None:
                self._say(event, label)
        if events:
            self.end = events[-1].id + 1

    def _send(self, event: Event, body: ev.DatagramSent) -> None:
        node, target, kind, data = event.node, body.target, body.kind, body.data
        if kind == "orf_token" and event.cause == self._released[0]:
            if self._released[1] == AGAIN:
                kind = "again"
            elif not self._every and int.from_bytes(data[_NUMBER], "little") <= self._accepted.get(target, -1):
                return
        elif kind in QUIET and not self._every:
            return
        here, there = self._bits[node], self._bits.get(target, 0)
        number = max(self._heard[node] + 1, self._spoke[node])
        if kind in TOKENS:
            number = max(number - 1, self._spoke[node], self._heard[target], self._spoke[target])
        way = 2 * there - here if there > here else here
        number = max(number, self._floor, len(self.rows) - DEPTH)
        while number < len(self.rows) and not self._takes(number, event, kind, here, way):
            number += 1
        row = self._row(number, event)
        row.kind = kind
        row.flights.append(Flight(event, {}))
        self._flights[event.id] = row.flights[-1], number
        self._spoke[node] = number
        row.passed |= way
        row.open = row.open & ~here | (there if there > here else 0)
        says = data[_SEQ] + data[_RTR] if kind == "orf_token" else data
        row.news |= kind == "mcast" or (kind != "again" and self._before.get((node, kind), says) != says)
        self._before[node, kind] = says

    def _takes(self, number: int, event: Event, kind: str, here: int, way: int) -> bool:
        """Whether there is room for a datagram in a row."""
        row = self.rows[number]
        if event.time_ns - row.until_ns >= GAP_NS or row.kind not in ("", kind):
            return False
        if not row.kind:
            return any(said.node == event.node for said, _ in row.labels)
        if kind in TOKENS:
            free = here if here & row.open else 0 if self._heard[event.node] < number else -1
            return row.passed & way == free
        return kind != "mcast" or row.flights[0].sent.node == event.node

    def _end(self, event: Event, flight: Flight, number: int) -> None:
        body: Any = event.body
        node = body.target if type(body) is ev.DatagramDropped else event.node
        if node == flight.sent.node and flight.sent.body.target == 0:  # type: ignore[attr-defined]
            return  # everybody hears himself
        flight.ends.setdefault(node, event)
        row = self._row(number, event)
        row.news |= type(body) is ev.DatagramDropped and row.kind == "orf_token"
        if type(body) is ev.DatagramReceived:
            self._flights[event.id] = flight, number
            self._heard[node] = max(self._heard[node], number)
            if event.time_ns - flight.sent.time_ns >= LATE_NS:
                self._say(event, (f"gets {DATAGRAM_WORDS[body.kind]} only now", PLAIN))

    def _say(self, event: Event, label: Span) -> None:
        number = len(self.rows) - 1
        row = self.rows[-1] if self.rows else None
        is_loud = event.node == 0 or label[1] in (TROUBLE, YOU)
        is_heard = row is not None and (row.kind not in ("", "memb_join") or self._heard[event.node] == number)
        if row is None or event.time_ns - row.until_ns >= GAP_NS or (is_loud and is_heard):
            self._floor = number = number + 1
        self._spoke[event.node] = number
        row = self._row(number, event)
        row.labels.append((event, label))
        row.news = True

    def _row(self, number: int, event: Event) -> Row:
        """The row with this number, a new one if there is none, now that something is in it."""
        if number == len(self.rows):
            self.rows.append(Row(event, event.time_ns))
        self.rows[number].until_ns = event.time_ns
        return self.rows[number]


def folded(rows: Iterable[Row], apart: Collection[Row] = ()) -> Iterator[Row]:
    """The same with one row for all that only happens again. Those in ``apart`` stay by themselves."""
    for (kind, is_apart), some in groupby(rows, lambda row: (row.kind, row.news or row in apart)):
        run = [*some]
        if is_apart or len(run) == 1:
            yield from run
            continue
        flights = [flight for row in run[-DEPTH:] for flight in row.flights]
        latest = {flight.sent.node: flight for flight in sorted(flights, key=lambda flight: len(flight.ends) > 0)}
        times = sum(len(row.flights) for row in run) // len(latest)
        yield Row(run[0].first, run[-1].until_ns, kind, [*latest.values()], times=times)


# ----------------------------------------------------------------------------------------------------------- words


def told(row: Row, names: Mapping[int, str], position: int) -> Iterator[tuple[str, str, str, bool]]:
    """Who did what in a row: names, words and their role, and whether it lies ahead."""
    if row.kind == "orf_token" and row.times > 1:
        yield "", f"{row.times} rotations like this", DIM, row.first.id > position
        return
    things = [(event.id, event.node, label) for event, label in row.labels]
    if words := _sent(row):
        things += [(row.flights[0].sent.id, flight.sent.node, (words, PLAIN)) for flight in row.flights]
    said: dict[tuple[Span, bool], dict[str, None]] = {}
    for event_id, nodeid, label in sorted(things):
        said.setdefault((label, event_id > position), {})[names.get(nodeid, "")] = None
    before = ""
    for ((text, role), is_ahead), some in said.items():
        who = " ".join(some) if len(some) <= NAMED_MAX else f"{len(some)} nodes"
        yield "" if who == before or text[0] == "▲" else who, text, role, is_ahead
        before = who


def _sent(row: Row) -> str:
    """What a row's datagrams are; nothing is said of a token that goes its way."""
    if row.kind in ("", "orf_token"):
        return ""
    words = DATAGRAM_WORDS.get(row.kind, "the token again")
    if row.kind == "mcast":
        datas = [flight.sent.body.data for flight in row.flights]  # type: ignore[attr-defined]
        carried = [_carried(data) for data in datas]
        is_old = None not in carried
        datas = [data for data in carried if data is not None] or datas
        first, last = (int.from_bytes(data[_NUMBER], "little") for data in (datas[0], datas[-1]))
        words = f"messages {first}–{last}" if last > first else f"message {first}"
        words = f"old {words}" if is_old else words
        words += f": {file.rsplit('/', 1)[-1]}" if (file := file_of(datas[0])) else ""
    return f"→ {words}" + (f", {row.times}×" if row.times > 1 else "")


@lru_cache(1 << 10)
def _carried(data: bytes) -> bytes | None:
    """The message of the old ring that one of recovery carries; None if it carries none."""
    message = wire.decode(data)
    return message.payload if isinstance(message, wire.Mcast) and message.encapsulated == wire.ENCAPSULATED else None


def label_of(event: Event) -> Span | None:
    """What is said of an event in a few words; None: nothing."""
    label = _LABELS.get(type(event.body))
    return label(event.body) if label is not None else None


def _written(body: ev.WriteFinished) -> Span:
    if body.result is None:
        return f"{write_name(body.write)} ✖ dies", TROUBLE
    if body.result < 0:
        return f"{write_name(body.write)} ✖ failed", TROUBLE
    return f"{write_name(body.write)} ✓ {span(body.took_ns)}", GOOD


_LABELS: dict[type, Callable[[Any], Span | None]] = {
    ev.Intervened: lambda body: (f"▲ {body.text}", YOU) if body.action != "write" else None,
    ev.ProcessStarted: lambda body: (f"{body.process} starts", PLAIN),
    ev.ProcessKilled: lambda body: (f"✖ {body.process} dies", TROUBLE),
    ev.ProcessBlocked: lambda body: (f"⏳ {body.why}", TROUBLE),
    ev.ProcessResumed: lambda body: (f"goes on after {span(body.blocked_ns)}", PLAIN),
    ev.FsyncFinished: lambda body: (f"fsync {span(body.took_ns)}", TROUBLE) if body.took_ns > SLOW_FSYNC_NS else None,
    ev.TimerExpired: lambda body: (f"{body.timer} timer", TROUBLE) if body.timer in FATAL_TIMERS else None,
    ev.DeviceVoted: lambda body: ("quorum device ✓", GOOD) if body.votes else (f"quorum device {body.vote}", TROUBLE),
    ev.WriteStarted: lambda body: (f"{write_name(body.write)} ✎ {body.path.rsplit('/', 1)[-1]}", YOU),
    ev.WriteFinished: _written,
    totem.StateEntered: lambda body: STATES.get(body.state),
    totem.MembershipInstalled: lambda body: (f"ring {body.ring_id} of {len(body.members)}", HEAD),
    totem.RetransmitChecked: lambda body: (f"asks for {numbers(body.requested)}", TROUBLE) if body.requested else None,
    corosync.QuorumChanged: lambda body: ("quorum ✓", GOOD) if body.quorate else ("quorum lost", TROUBLE),
    corosync.DaemonExited: lambda body: ("corosync ends", TROUBLE),
    pmxcfs.ChangeApplied: lambda body: (
        (f"{body.operation} → v{body.version}", PLAIN) if body.result >= 0 else (f"{body.operation} refused", TROUBLE)
    ),
    pmxcfs.DfsmModeChanged: lambda body: (
        (f"pmxcfs {body.mode.lower()}", DIM) if body.machine == "dcdb" and body.mode in ("SYNCED", "ERROR") else None
    ),
}
_ENDS = frozenset({ev.DatagramReceived, ev.DatagramDropped, ev.DatagramQueued})
_KINDS = frozenset({ev.DatagramSent, totem.TokenReceived, totem.TokenReleased}) | _ENDS | _LABELS.keys()
"""There are more events of all other kinds."""


class Life(NamedTuple):
    """A node's membership state, if it is blocked, and its ring.

    ``state``: ``DOWN``, ``STARTING``, corosync's four, empty if it is not shown.
    """

    state: str = ""
    blocked: bool = False
    ring_id: RingId | None = None


class Lifelines(Follower):
    """The changes of state of every node, found once per event however often they are asked for."""

    kinds = frozenset(
        {
            totem.StateEntered,
            totem.MembershipInstalled,
            ev.ProcessStarted,
            ev.ProcessKilled,
            ev.ProcessBlocked,
            ev.ProcessResumed,
            corosync.DaemonExited,
        }
    )

    def _restart(self) -> None:
        self._ids: dict[int, list[int]] = {}
        self._lives: dict[int, list[Life]] = {}

    def at(self, node: int, event_id: int) -> Life:
        """The life of a node just after an event."""
        index = bisect_right(self._ids.get(node, ()), event_id)
        return self._lives[node][index - 1] if index else Life()

    def has_part(self, node: int, flight: Flight, kind: str) -> bool:
        """Whether a copy is for a node: it lives, and is in the ring of a message; a join asks everybody."""
        here, there = (self.at(nodeid, flight.sent.id) for nodeid in (flight.sent.node, node))
        is_apart = kind == "mcast" and None not in (here.ring_id, there.ring_id) and here.ring_id != there.ring_id
        return not is_apart and (there.state != "DOWN" or kind == "memb_join")

    def _take(self, event: Event) -> None:
        body, node = event.body, event.node
        lives = self._lives.setdefault(node, [])
        now = lives[-1] if lives else Life()
        match body:
            case totem.StateEntered():
                now = now._replace(state=body.state)
            case totem.MembershipInstalled():
                now = now._replace(ring_id=body.ring_id)
            case ev.ProcessStarted(process="corosync"):
                now = Life("STARTING")
            case ev.ProcessKilled(process="corosync") | corosync.DaemonExited():
                now = Life("DOWN")
            case ev.ProcessBlocked() if now.state != "DOWN":
                now = now._replace(blocked=True)
            case ev.ProcessResumed():
                now = now._replace(blocked=False)
            case _:
                return
        lives.append(now)
        self._ids.setdefault(node, []).append(event.id)

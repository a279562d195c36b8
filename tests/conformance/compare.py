"""Shadowing: our ring machine in the place of one recorded node, compared with what the real node sent.

The machine is fed exactly the datagrams the node received, at the recorded times, plus its own multicasts. What only
the real node's programs knew is taken from the recording: a message is submitted at the token visit at which the real
node multicast it, a hold is cancelled when the real node cancelled one (it had something to send), a leave is sent
when the real node said goodbye. A process that the recording shows not running (it answers late, all at once) gets
its inputs late, too. Everything else the machine must find out itself.

Not compared, because the protocol does not determine it (``EXCLUDED``): target ids on UDP and UDPU, which senders leave
uninitialised, and the token's backlog, which counts a queue that cannot be seen.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any, TypeAlias

import msgspec

from tests.conformance.links import Links, links_of, unplugged
from tests.conformance.record import EXCLUDED, Life, NothingToShadow, Outbound, Record
from tests.conformance.stage import Stage
from tests.conformance.start import Start, Visit, best_start, quiet_visits
from totemviz.totem.config import TotemConfig, Transport
from totemviz.totem.effects import RingId
from totemviz.totem.wire import Mcast, Token
from totemviz.trace.events import DatagramReceived, DatagramSent, RunStarted
from totemviz.trace.timeline import Timeline
from totemviz.units import MS

_Pair: TypeAlias = tuple[Outbound | None, Outbound | None]

NUMBERED = ("orf_token", "mcast")
"""Types whose messages are numbered in their ring."""

OFF_TIME_NS = 50 * MS
"""A datagram sent further than this from the recorded moment is counted, although its content agrees."""


class Difference(msgspec.Struct, frozen=True):
    """One datagram that does not agree: expected (recorded), got (ours). ``field`` is empty if one is missing."""

    time_ns: int
    type: str
    field: str
    expected: str
    got: str


class TypeCount(msgspec.Struct):
    """Datagrams of one type the real node sent, and how many of them ours sent too."""

    outbound: int = 0
    matched: int = 0


class ShadowResult(msgspec.Struct, frozen=True):
    """How one node compares. ``outbound`` counts a multicast once; ``off_time``: matched datagrams that ours sent more
    than ``OFF_TIME_NS`` earlier or later; ``taken_up``: how often ours had lost the real node's way and went on from
    its state; ``not_compared``: sent before the capture shows enough of the node's state.
    """

    node: int
    outbound: int
    matched: int
    off_time: int
    by_type: dict[str, TypeCount]
    mismatches: list[Difference]
    taken_up: int = 0
    not_compared: int = 0


def owner(timeline: Timeline, named: int = 0) -> int:
    """The node whose capture this is: the one seen both sending and receiving.

    With two nodes that is true of both, or of a node and the one that took its place: then it is the one ``named`` by
    whoever has the file. Raises NothingToShadow if no node can be told.
    """
    senders = {event.node for event in timeline if isinstance(event.body, DatagramSent) and not event.inferred}
    receivers = {event.node for event in timeline if isinstance(event.body, DatagramReceived) and not event.inferred}
    both = sorted(senders & receivers)
    two = senders if len(senders) == 2 else set[int]()
    if named in (both or two):
        return named
    if len(both) != 1:
        nodes = ", ".join(map(str, sorted(senders | receivers)))
        raise NothingToShadow(f"the recording shows several nodes or none whole: {nodes}")
    return both[0]


def shadow(timeline: Timeline, nodeid: int, configs: Sequence[TotemConfig] = ()) -> ShadowResult:
    """Put our machine in the place of node ``nodeid`` of a recorded (or simulated) timeline.

    ``configs``: at the beginning, and after each reload of corosync.conf; derived from the number of nodes if not
    given. Raises NothingToShadow if no life of the node can be followed.
    """
    run = next((event.body for event in timeline if isinstance(event.body, RunStarted)), None)
    transport = Transport(run.transport) if run is not None and run.transport else Transport.UDPU
    configs = configs or [TotemConfig.derive(len(run.nodes) if run is not None else 1, transport=transport)]
    record = Record(timeline, nodeid, configs[0].transport)
    ours: list[Outbound] = []
    theirs: list[Outbound] = []
    taken_up = 0
    for life in record.lives():
        is_knet = configs[0].transport is Transport.KNET
        links = links_of(timeline, nodeid, life.older) if is_knet else unplugged(record, configs)
        stages = list(_played(record, configs, life, links))
        taken_up += max(0, len(stages) - 1)
        for stage in stages:
            ours += stage.sent
        if stages:
            theirs += record.sent_between(stages[0].first_ns, life.end_ns)
    if not theirs:
        raise NothingToShadow(
            f"node {nodeid}: neither its start nor a quiet visit of its token is in the recording; "
            "begin the capture before corosync, or let it run longer"
        )
    result = _compare(record, theirs, ours)
    return msgspec.structs.replace(result, taken_up=taken_up, not_compared=len(record.sent) - len(theirs))


def _played(record: Record, configs: Sequence[TotemConfig], life: Life, links: Links) -> Iterator[Stage]:
    """A life of the node, played to its end: none if it began before the capture and no moment of it tells enough.

    Over a datagram that the capture missed our machine may go another way than the real one; at the next quiet visit
    of the token another one takes up the real one's state.
    """
    visits = quiet_visits(record, life)
    visit: Visit | None = None
    start = Start()

    def sent_until(start: Start, end_ns: int) -> list[Outbound]:
        stage = Stage(record, configs, life, links, start)
        stage.run(end_ns)
        return stage.sent

    if life.older:
        visit = next(visits, None)
        if visit is None:
            return
    elif life.unseen_packets < 0:
        start = best_start(record, life, sent_until)
    while True:
        stage = Stage(record, configs, life, links, start, visit)
        visit = stage.run(life.end_ns, visits)
        yield stage
        if visit is None:
            return


def _compare(record: Record, theirs: list[Outbound], ours: list[Outbound]) -> ShadowResult:
    """Pair what both sent, type by type, and count what agrees."""
    by_type: dict[str, TypeCount] = {}
    mismatches: list[Difference] = []
    off_time = 0
    for kind in sorted({outbound.kind for outbound in theirs + ours}):
        real = [outbound for outbound in theirs if outbound.kind == kind]
        made = [outbound for outbound in ours if outbound.kind == kind]
        count = by_type[kind] = TypeCount(len(real))
        pairs = _numbered(real, made) if kind in NUMBERED else _aligned(real, made)
        for expected, got in pairs:
            if expected is not None and got is not None and expected.determined == got.determined:
                count.matched += 1
                off_time += abs(expected.time_ns - got.time_ns) > OFF_TIME_NS
            else:
                mismatches += _difference(kind, expected, got)
    mismatches.sort(key=lambda difference: difference.time_ns)
    matched = sum(count.matched for count in by_type.values())
    return ShadowResult(record.nodeid, len(theirs), matched, off_time, by_type, mismatches)


def _numbered(real: list[Outbound], made: list[Outbound]) -> Iterator[_Pair]:
    """Tokens and messages have numbers in their ring; of several with one number the first belongs to the first."""
    left: dict[tuple[RingId, int], deque[Outbound]] = {}
    for got in made:
        left.setdefault(_number(got), deque()).append(got)
    for expected in real:
        same = left.get(_number(expected))
        yield expected, same.popleft() if same else None
    for rest in left.values():
        yield from ((None, got) for got in rest)


def _number(outbound: Outbound) -> tuple[RingId, int]:
    message = outbound.message
    assert isinstance(message, Mcast | Token)
    return message.ring_id, message.seq if isinstance(message, Mcast) else message.token_seq


def _aligned(real: list[Outbound], made: list[Outbound]) -> Iterator[_Pair]:
    """What has no number is paired by its place among its likes."""
    contents = [outbound.determined for outbound in real], [outbound.determined for outbound in made]
    for _, i1, i2, j1, j2 in SequenceMatcher(None, *contents, autojunk=False).get_opcodes():
        yield from zip_longest(real[i1:i2], made[j1:j2])


def _difference(kind: str, real: Outbound | None, made: Outbound | None) -> Iterator[Difference]:
    if real is None or made is None:
        one = real or made
        assert one is not None
        shown = _short(one)
        yield Difference(one.time_ns, kind, "", shown if real else "nothing", shown if made else "nothing")
        return
    for field in real.message.__struct_fields__:
        expected, got = getattr(real.message, field), getattr(made.message, field)
        if expected != got and field not in EXCLUDED:
            yield Difference(real.time_ns, kind, field, _text(expected), _text(got))


def _short(outbound: Outbound) -> str:
    message = outbound.message
    fields = (field for field in message.__struct_fields__ if field not in (*EXCLUDED, "payload", "little"))
    return " ".join(f"{field} {_text(getattr(message, field))}" for field in fields)


def _text(value: Any) -> str:
    if isinstance(value, bytes):
        return f"{len(value)} bytes"
    if isinstance(value, tuple) and not isinstance(value, RingId):
        return "[" + " ".join(map(_text, value)) + "]"
    return str(value)

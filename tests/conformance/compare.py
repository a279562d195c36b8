"""Comparison of our Totem state machine with the packets that one recorded node sent.

The state machine receives exactly the datagrams that the node received, at the recorded times, plus its own multicasts.
Only the decisions of the node's clients come from the recording:

- A message is submitted at the token visit at which the real node multicast it.
- A hold is canceled when the real node canceled one.
- A leave message is sent when the real node sent one.

If the recording shows that the process was paused, its inputs are delayed too. The state machine must work out
everything else.

Two fields aren't compared, because the protocol doesn't determine them: the target ID on UDP and UDPU, which is
uninitialized, and the token's backlog, which counts an invisible queue.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any

import msgspec

from tests.conformance.initial_state import RecordedVisit, StartupConditions, find_best_startup, iter_quiet_visits
from tests.conformance.node_traffic import (
    EXCLUDED_FIELDS,
    CannotShadowError,
    NodeTraffic,
    ProcessLifetime,
    SentDatagram,
)
from tests.conformance.process_replay import ProcessReplay
from tests.conformance.reachability import Reachability, infer_knet_reachability, infer_udp_reachability
from totemviz.events.events import DatagramReceived, DatagramSent, RunStarted
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem.config import TotemConfig, Transport
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.wire import Mcast, Token
from totemviz.units import MS

type _Pair = tuple[SentDatagram | None, SentDatagram | None]

NUMBERED_TYPES = ("orf_token", "mcast")
"""The message types that have a sequence number in their ring."""

MAX_TIME_ERROR_NS = 50 * MS
"""A matching datagram counts as mistimed if it is sent further than this from the recorded time."""


class DatagramMismatch(msgspec.Struct, frozen=True):
    """A difference between a recorded datagram (`expected`) and ours (`got`).

    `field` is empty if one of the two datagrams is missing.
    """

    time_ns: int
    type: str
    field: str
    expected: str
    got: str


class TypeCount(msgspec.Struct):
    """The number of datagrams of one type that the real node sent, and how many of them we matched."""

    outbound: int = 0
    matched: int = 0


class ShadowResult(msgspec.Struct, frozen=True):
    """The result of the comparison for one node.

    Attributes:
        outbound: The number of compared datagrams, counting each multicast once.
        off_time: The number of matching datagrams whose time was off by more than `MAX_TIME_ERROR_NS`.
        resync_count: How often our state machine diverged and was reset to the real node's state.
        not_compared: The number of datagrams sent before the capture reveals enough of the node's state.
    """

    node: int
    outbound: int
    matched: int
    off_time: int
    by_type: dict[str, TypeCount]
    mismatches: list[DatagramMismatch]
    resync_count: int = 0
    not_compared: int = 0


def find_capturing_node(timeline: Timeline, hint: int = 0) -> int:
    """Return the node that made a capture, which is the node that is seen both sending and receiving.

    If two nodes qualify, `hint` decides. This happens in a two-node cluster, and when one node replaces another.

    Raises:
        CannotShadowError: The node can't be determined.
    """
    senders = {event.node for event in timeline if isinstance(event.body, DatagramSent) and not event.inferred}
    receivers = {event.node for event in timeline if isinstance(event.body, DatagramReceived) and not event.inferred}
    both = sorted(senders & receivers)
    two = senders if len(senders) == 2 else set[int]()
    if hint in (both or two):
        return hint
    if len(both) != 1:
        nodes = ", ".join(map(str, sorted(senders | receivers)))
        raise CannotShadowError(f"the recording shows several nodes or none whole: {nodes}")
    return both[0]


def shadow_ring(timeline: Timeline, nodeid: int, configs: Sequence[TotemConfig] = ()) -> ShadowResult:
    """Replay node `nodeid` of a recorded or simulated timeline through our state machine, and compare.

    `configs` holds the initial configuration and the one after each reload of corosync.conf. By default, it is derived
    from the number of nodes.

    Raises:
        CannotShadowError: The recording doesn't reveal a starting state for any process of the node.
    """
    run = next((event.body for event in timeline if isinstance(event.body, RunStarted)), None)
    transport = Transport(run.transport) if run is not None and run.transport else Transport.UDPU
    configs = configs or [TotemConfig.derive(len(run.nodes) if run is not None else 1, transport=transport)]
    traffic = NodeTraffic(timeline, nodeid, configs[0].transport)
    ours: list[SentDatagram] = []
    theirs: list[SentDatagram] = []
    resync_count = 0
    for lifetime in traffic.iter_lifetimes():
        is_knet = configs[0].transport is Transport.KNET
        links = (
            infer_knet_reachability(timeline, nodeid, lifetime.predates_capture)
            if is_knet
            else infer_udp_reachability(traffic, configs)
        )
        replays = list(_replay_lifetime(traffic, configs, lifetime, links))
        resync_count += max(0, len(replays) - 1)
        for replay in replays:
            ours += replay.sent
        if replays:
            theirs += traffic.get_sent_between(replays[0].first_ns, lifetime.end_ns)
    if not theirs:
        raise CannotShadowError(
            f"node {nodeid}: neither its start nor a quiet visit of its token is in the recording; "
            "begin the capture before corosync, or let it run longer"
        )
    result = _compare(traffic, theirs, ours)
    return msgspec.structs.replace(result, resync_count=resync_count, not_compared=len(traffic.sent) - len(theirs))


def _replay_lifetime(
    traffic: NodeTraffic, configs: Sequence[TotemConfig], lifetime: ProcessLifetime, links: Reachability
) -> Iterator[ProcessReplay]:
    """Replay one corosync process to its end, and yield each replay segment.

    If the capture missed a datagram, our state machine can diverge. A new segment then starts from the real node's
    state at the next quiet token visit. Nothing is yielded if the process started before the capture and has no quiet
    visit.
    """
    visits = iter_quiet_visits(traffic, lifetime)
    visit: RecordedVisit | None = None
    start = StartupConditions()

    def simulate_until(start: StartupConditions, end_ns: int) -> list[SentDatagram]:
        replay = ProcessReplay(traffic, configs, lifetime, links, start)
        replay.run(end_ns)
        return replay.sent

    if lifetime.predates_capture:
        visit = next(visits, None)
        if visit is None:
            return
    elif lifetime.unseen_packets < 0:
        start = find_best_startup(traffic, lifetime, simulate_until)
    while True:
        replay = ProcessReplay(traffic, configs, lifetime, links, start, visit)
        visit = replay.run(lifetime.end_ns, visits)
        yield replay
        if visit is None:
            return


def _compare(traffic: NodeTraffic, theirs: list[SentDatagram], ours: list[SentDatagram]) -> ShadowResult:
    """Pair the recorded datagrams with ours, type by type, and count the matches."""
    by_type: dict[str, TypeCount] = {}
    mismatches: list[DatagramMismatch] = []
    off_time = 0
    for kind in sorted({outbound.kind for outbound in theirs + ours}):
        real = [outbound for outbound in theirs if outbound.kind == kind]
        simulated = [outbound for outbound in ours if outbound.kind == kind]
        count = by_type[kind] = TypeCount(len(real))
        pairs = _pair_by_number(real, simulated) if kind in NUMBERED_TYPES else _pair_by_position(real, simulated)
        for expected, got in pairs:
            if expected is not None and got is not None and expected.compared_fields == got.compared_fields:
                count.matched += 1
                off_time += abs(expected.time_ns - got.time_ns) > MAX_TIME_ERROR_NS
            else:
                mismatches += _iter_mismatches(kind, expected, got)
    mismatches.sort(key=lambda difference: difference.time_ns)
    matched = sum(count.matched for count in by_type.values())
    return ShadowResult(traffic.nodeid, len(theirs), matched, off_time, by_type, mismatches)


def _pair_by_number(real: list[SentDatagram], simulated: list[SentDatagram]) -> Iterator[_Pair]:
    """Pair tokens or multicasts by their sequence number, and repeats of a number in order."""
    unpaired: dict[tuple[RingId, int], deque[SentDatagram]] = {}
    for got in simulated:
        unpaired.setdefault(_get_sequence_key(got), deque()).append(got)
    for expected in real:
        same = unpaired.get(_get_sequence_key(expected))
        yield expected, same.popleft() if same else None
    for rest in unpaired.values():
        yield from ((None, got) for got in rest)


def _get_sequence_key(outbound: SentDatagram) -> tuple[RingId, int]:
    message = outbound.message
    assert isinstance(message, Mcast | Token)
    return message.ring_id, message.seq if isinstance(message, Mcast) else message.token_seq


def _pair_by_position(real: list[SentDatagram], simulated: list[SentDatagram]) -> Iterator[_Pair]:
    """Pair messages that have no sequence number by aligning the two lists."""
    contents = [outbound.compared_fields for outbound in real], [outbound.compared_fields for outbound in simulated]
    for _, i1, i2, j1, j2 in SequenceMatcher(None, *contents, autojunk=False).get_opcodes():
        yield from zip_longest(real[i1:i2], simulated[j1:j2])


def _iter_mismatches(
    kind: str, real: SentDatagram | None, simulated: SentDatagram | None
) -> Iterator[DatagramMismatch]:
    if real is None or simulated is None:
        present = real or simulated
        assert present is not None
        description = _format_message(present)
        yield DatagramMismatch(
            present.time_ns, kind, "", description if real else "nothing", description if simulated else "nothing"
        )
        return
    for field in real.message.__struct_fields__:
        expected = getattr(real.message, field)
        got = getattr(simulated.message, field)
        if expected != got and field not in EXCLUDED_FIELDS:
            yield DatagramMismatch(real.time_ns, kind, field, _format_value(expected), _format_value(got))


def _format_message(outbound: SentDatagram) -> str:
    message = outbound.message
    fields = (field for field in message.__struct_fields__ if field not in (*EXCLUDED_FIELDS, "payload", "little"))
    return " ".join(f"{field} {_format_value(getattr(message, field))}" for field in fields)


def _format_value(value: Any) -> str:
    if isinstance(value, bytes):
        return f"{len(value)} bytes"
    if isinstance(value, tuple) and not isinstance(value, RingId):
        return "[" + " ".join(map(_format_value, value)) + "]"
    return str(value)

"""The replay of a simulation's packets has the same facts in the same order. One node's capture has no false facts."""

from collections.abc import Iterable, Iterator
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.recording.wire_tap import WireTap, write_packets
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import WORLD, DatagramDropped, DatagramQueued, DatagramSent, Event
from totemviz.events.status import State, Status
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MembershipInstalled, RetransmitChecked, TokenReceived
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

START_NS = 6 * SECOND
"""When the captures begin, which is after the cluster has started."""

TOLERANCE_NS = 5 * MS
MAX_HOLD_NS = 700 * MS
"""A capture can't tell whether an idle token was lost before or after it was held out of sight."""

PACKET_STATES = (State.MESSAGE_LOST, State.MESSAGE_RESENT, State.TOKEN_LOST, State.TOKEN_RESENT)


class Case(NamedTuple):
    """The `faults` of a run, separated by semicolons, and the kinds of facts that the capture of every node shows."""

    faults: str
    shown_everywhere: set[str]
    nodes: int = 3
    end_s: int = 14


LOST_MESSAGE = {"send", State.MESSAGE_LOST, State.MESSAGE_RESENT}
LOST_TOKEN = {State.TOKEN_LOST, State.TOKEN_RESENT}
CASES = {
    "healthy": Case("write node=1 at=8s; write node=3 at=10s", {"send"}),
    "lost message": Case("drop_message target=3 at=8s; write node=1 at=8s", LOST_MESSAGE),
    "lost message, five nodes": Case("drop_message target=2 at=8s; write node=4 at=8s", LOST_MESSAGE, nodes=5),
    "lost idle token": Case("drop_token at=8s", LOST_TOKEN),
    "lost busy token": Case("write node=2 at=8s; drop_token at=8001ms", LOST_TOKEN),
    "paused node": Case("pause node=2 duration=2s at=8s; write node=1 at=9s", {"send"}),
    "briefly paused busy node": Case("write node=1 at=8s; pause node=2 duration=160ms at=8001ms", {"send"}),
    "node returns": Case("power_loss node=3 at=8s; restart node=3 at=20s", {"send", "membership"}, end_s=30),
}


class Fact(NamedTuple):
    kind: str
    node: int
    details: tuple[object, ...]


def iter_facts(event: Event) -> Iterator[Fact]:
    match event.body:
        case DatagramSent(kind="mcast", data=data):
            message = wire.decode(data)
            assert isinstance(message, wire.Mcast)
            yield Fact("send", event.node, (message.ring_id, message.seq))
        case RetransmitChecked(resent=resent, requested=requested):
            yield from (Fact("resend", event.node, (seq,)) for seq in resent)
            yield from (Fact("request", event.node, (seq,)) for seq in requested)
        case Status(state=state, peers=peers) if state in PACKET_STATES:
            yield Fact(state, event.node, peers)
        case MembershipInstalled(is_preexisting=False, ring_id=ring_id, members=members) if len(members) > 1:
            yield Fact("membership", event.node, (ring_id, members))


def list_facts(events: Iterable[Event], offset_ns: int = 0) -> list[tuple[int, Fact]]:
    """Return the (simulated time, fact) of everything from `START_NS` on."""
    timed = ((event.time_ns + offset_ns, fact) for event in events for fact in iter_facts(event))
    return [(time_ns, fact) for time_ns, fact in timed if time_ns > START_NS]


def iter_discarded_token_facts(timeline: Timeline) -> Iterator[tuple[int, Fact]]:
    """Yield the (simulated time, fact) of the loss and the resend of each token that waited at a node and was dropped.

    knet discards the waiting packets if its links time out during a pause. The simulator's statuses omit this, because
    they have already reported the token as stuck. As in a replay, a loss has the time at which the packet was sent.
    """
    queued = set()
    first_copies: dict[tuple[object, ...], Event] = {}
    for event in timeline:
        match event.body:
            case DatagramQueued(kind="orf_token", sent=sent):
                queued.add(sent)
            case DatagramDropped(sent=sent) if sent in queued:
                token = wire.decode_token(timeline[sent].body.data)
                first_copies.setdefault((event.node, token.ring_id, token.token_seq), timeline[sent])
            case TokenReceived(ring_id=ring_id, token_seq=token_seq):
                if lost := first_copies.pop((event.node, ring_id, token_seq), None):
                    yield lost.time_ns, Fact(State.TOKEN_LOST, event.node, (lost.node,))
                    yield event.time_ns, Fact(State.TOKEN_RESENT, lost.node, ())


def replay(paths: list[Path], world: World) -> list[tuple[int, Fact]]:
    timeline = load_recording(paths, conf=world.conf).timeline
    return list_facts(timeline, timeline[0].body.epoch_ns - world.timeline[0].body.effective_epoch_ns)


def is_visible(fact: Fact, truth: list[Fact]) -> bool:
    """Return whether packets can show a fact.

    They can't tell whether a node that never answers has got the token. A node that is alone sends only to itself.
    """
    if fact.kind == State.TOKEN_LOST:
        return Fact(State.TOKEN_RESENT, *fact.details, ()) in truth
    shared_rings = {other.details[0] for other in truth if other.kind == "membership"}
    return fact.kind != "send" or not shared_rings or fact.details[0] in shared_rings


def select_visible(timed: list[tuple[int, Fact]], truth: list[tuple[int, Fact]]) -> list[Fact]:
    true_facts = [fact for _, fact in truth]
    return [fact for _, fact in timed if is_visible(fact, true_facts)]


def has_occurred(time_ns: int, claim: Fact, truth: list[tuple[int, Fact]]) -> bool:
    """Return whether a claim is true at about its time. A claim without a node is true if it holds for any node."""
    if claim.node == WORLD:
        return any(fact.kind == claim.kind and abs(true_ns - time_ns) <= MAX_HOLD_NS for true_ns, fact in truth)
    return any(fact == claim and abs(true_ns - time_ns) <= TOLERANCE_NS for true_ns, fact in truth)


TIERS = {
    "lost message": (),
    "lost idle token": (),
    "lost busy token": pytest.mark.slow,
    "node returns": pytest.mark.slow,
}


@pytest.mark.parametrize(
    "case", [pytest.param(case, id=name, marks=TIERS.get(name, pytest.mark.nightly)) for name, case in CASES.items()]
)
def test_replay_has_the_facts_of_the_simulation(case: Case, tmp_path: Path) -> None:
    faults = tuple(case.faults.split("; "))
    world = World(*build_scenario(ClusterOptions(nodes=case.nodes, ha=False, fault=faults)))
    tap = WireTap(world)
    tap.run_until(case.end_s * SECOND)
    reported = list_facts(world.timeline)
    truth = sorted([*iter_discarded_token_facts(world.timeline), *reported], key=itemgetter(0))
    epoch_ns = world.timeline[0].body.effective_epoch_ns

    export = tmp_path / "export.pcapng"
    exported_ids = range(world.timeline.position_at(START_NS), len(world.timeline))
    write_capture(export, iter_packet_blocks(world.timeline, exported_ids))
    captures = []
    for node in world.hosts:
        packets = [packet for packet in tap.packets if packet.seen_by == node and packet.time_ns > START_NS]
        captures.append(write_packets(tmp_path / f"pve{node}.pcapng", packets, epoch_ns))

    # In the capture of its receiver, a token that knet discards looks like one that is delivered.
    for paths, expected in (([export], truth), (captures, reported)):
        assert select_visible(replay(paths, world), truth) == select_visible(expected, truth)
    for paths in ([export], captures, *([path] for path in captures)):
        claims = replay(paths, world)
        assert [claim for claim in claims if not has_occurred(*claim, truth)] == [], paths
        assert case.shown_everywhere <= {fact.kind for _, fact in claims}, paths


def test_token_that_knet_discards_after_a_pause_is_lost_and_resent(tmp_path: Path) -> None:
    world = World(*build_scenario(ClusterOptions(ha=False, fault=("pause node=2 duration=2s at=8s",))))
    world.run_until(11 * SECOND)
    export = tmp_path / "export.pcapng"
    write_capture(export, iter_packet_blocks(world.timeline, range(len(world.timeline))))
    truth = list(iter_discarded_token_facts(world.timeline))
    claims = [(time_ns, fact) for time_ns, fact in replay([export], world) if fact.kind in LOST_TOKEN]
    expected = [Fact(State.TOKEN_LOST, 2, (1,)), Fact(State.TOKEN_RESENT, 1, ())]
    assert [fact for _, fact in claims] == [fact for _, fact in truth] == expected
    assert all(has_occurred(*claim, truth) for claim in claims)

"""Every value in the inspector equals the bytes on the wire or the daemon's state, and depends on no later event.

The values are read back from the drawn text. The expected ones come from the packets in the timeline.
"""

import re
from collections import Counter
from random import Random

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.tiers import mark_all_but
from tests.views.cluster.situations import at, simulate
from totemviz.events import events as ev
from totemviz.examples.recordings import find_recording
from totemviz.model.narration.formatting import format_node
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.tui.pages.details.packet_page import find_packet
from totemviz.views.cluster.inspector.picture import Inspector
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

RING = PICTURE_LAYERS[Picture.RING]
SIZE = (100, 50)
STAGES = {"rtr": 2, "seq": 3, "aru": 4, "aru_addr": 4, "fcc": 4, "backlog": 4, "token_seq": 4, "retrans_flg": 4}
STAGE_TYPES = totem.TokenReceived, totem.RetransmitChecked, totem.MessagesMulticast, totem.TokenPassed
VALUE = r"[^\s→,]+(?:(?:, | and )\d[^\s,]*)*"
FAULTS = {
    "lost message": lambda time, node: do.DropMessage(at=time, target=node),
    "lost token": lambda time, _: do.DropToken(at=time),
    "power cut": lambda time, node: do.CutPower(at=time, node=node),
    "isolation": lambda time, node: do.CutLinks(at=time, nodes=(node,)),
    "duplicates": lambda time, node: do.SetPacketDuplication(at=time, percent=30.0, target=node),
    "message": lambda time, node: do.SendMessage(at=time, node=node),
}
RECORDINGS = "recovery", "one-write", "packet-loss", "partition", "power-loss", "corosync-paused", "lost-write"


def draw(context: RenderContext) -> tuple[str, object]:
    scene = build_scene(context, RING)
    canvas = Inspector(scene, *SIZE).draw()
    return "\n".join(canvas.get_text(y).rstrip() for y in range(canvas.height)), scene.subject


class Checker:
    """Checks the inspector at the cursor of a session against its complete timeline."""

    def __init__(self, session: Session, selected: int, seen: Counter) -> None:
        self.timeline = session.timeline
        self.position = session.cursor.position
        self.state = session.cursor.state
        self.seen = seen
        step = Stepper(session, RING).step
        self.context = RenderContext(session, session.cursor_time_ns, selected, latest_step=step, shows_inspector=True)
        self.text, self.subject = draw(self.context)

    def name(self, nodeid: int) -> str:
        return format_node(self.state, nodeid)

    def check(self) -> None:
        self.check_independence_of_the_future()
        self.check_values()

    def check_values(self) -> None:
        _, visit, packet = self.subject
        if visit is not None:
            self.check_visit(visit)
        if packet is not None:
            assert packet.id <= self.position
            assert find_packet(self.context) == packet == (packet.id, self.timeline[packet.id].body)
            decoded = wire.decode(packet.body.data)
            self.seen[packet.body.kind] += 1
            getattr(self, f"check_{packet.body.kind}", bool)(decoded)
        elif "the sets of" in self.text:
            past = self.timeline.iter_before(self.position + 1)
            own = (event.body for event in past if event.node == self.subject.nodeid)
            self.check_memb_join(next(body for body in own if isinstance(body, totem.StateEntered)))

    def check_independence_of_the_future(self) -> None:
        past = Session(self.timeline.fork(self.position + 1))
        # The network drops a packet in the act of sending it, so the picture of the send already shows the loss.
        for event in self.timeline.iter_range(self.position + 1, len(self.timeline)):
            if not isinstance(event.body, ev.DatagramDropped) or event.body.sent != self.position:
                break
            past.timeline.append(event.time_ns, event.node, event.cause, event.body)
        past.seek(self.position, self.context.now_ns)
        context = self.context
        without_future = RenderContext(
            past, context.now_ns, context.selected_node, latest_step=context.step, shows_inspector=True
        )
        assert draw(without_future)[0] == self.text
        assert find_packet(without_future) == find_packet(context)

    def read_token_field(self, name: str) -> tuple[str | None, str | None]:
        """Return the two values in a field's row. The meaning that follows them has no digit in its first word."""
        row = re.search(rf"(?m)^   {name} +({VALUE})(?:(?: →  |    )({VALUE}))?", self.text)
        return row.groups() if row else (None, None)

    def parse(self, name: str, text: str) -> object:
        if name == "rtr":
            runs = re.findall(r"(\d+)(?:–(\d+))?", text)
            return {seq for first, last in runs for seq in range(int(first), int(last or first) + 1)}
        if name == "aru_addr":
            return {"–": 0, **{self.name(nodeid): nodeid for nodeid in self.state.nodes}}[text]
        return 0xFFFFFFFF if text == "none" else int(text)

    def check_token_field(self, name: str, text: str, token: wire.Token) -> None:
        if "…" not in text:
            expected = {seq for _, seq in token.rtr} if name == "rtr" else getattr(token, name)
            assert self.parse(name, text) == expected, (name, self.text)

    def check_visit(self, visit) -> None:
        receipt = self.timeline[self.timeline[visit.start_id].cause]
        incoming = wire.decode(self.timeline[receipt.body.sent].body.data)
        outgoing = self.find_outgoing(visit.start_id, visit.node, incoming)
        own = [event.body for event in self.timeline[visit.start_id : self.position + 1] if event.node == visit.node]
        stages = [type(body) for body in own if isinstance(body, STAGE_TYPES)]
        assert stages == list(STAGE_TYPES[: len(stages)]), "this isn't the node's latest visit"
        assert f"ring {incoming.ring_id}" in self.text.splitlines()[0]
        for name, stage in STAGES.items():
            arrived, now = self.read_token_field(name)
            if name == "retrans_flg" and self.state.nodes[visit.node].state != "RECOVERY":
                assert arrived is None
                continue
            self.check_token_field(name, arrived, incoming)
            if stage > len(stages):
                assert now is None, (name, self.text)
            elif outgoing is not None and (now or name != "retrans_flg"):
                self.check_token_field(name, now, outgoing)
                self.seen[f"changed {name}"] += now != arrived
        if self.subject.packet is None:
            on_page = wire.decode(find_packet(self.context).body.data)
            is_updated = len(stages) == len(STAGE_TYPES) and self.read_token_field("retrans_flg")[1:] != (None,)
            is_updated |= len(stages) == len(STAGE_TYPES) and self.read_token_field("retrans_flg")[0] is None
            assert on_page == ((outgoing or on_page) if is_updated else incoming)

    def find_outgoing(self, start_id: int, nodeid: int, incoming: wire.Token) -> wire.Token | None:
        """Return the token that the node sends at the end of a visit, even if that is after the cursor."""
        for event in self.timeline.iter_range(start_id, min(len(self.timeline), start_id + 3000)):
            if event.node == nodeid and ev.is_sending_of(event.body, "orf_token"):
                token = wire.decode(event.body.data)
                if (token.ring_id, token.token_seq) == (incoming.ring_id, incoming.token_seq + 1):
                    return token
        return None

    def check_orf_token(self, token: wire.Token) -> None:
        for name in STAGES.keys() - {"retrans_flg"}:
            self.check_token_field(name, self.read_token_field(name)[0], token)

    def check_mcast(self, message: wire.Mcast) -> None:
        sender = self.subject.packet.body.source
        assert re.search(rf"● message {message.seq} (from|resent by) {self.name(sender)}\b", self.text)
        origin = re.search(r"system_from +(\S+)", self.text)
        assert (origin[1] if origin else self.name(sender)) == self.name(message.system_from)
        original = message
        if message.encapsulated == wire.ENCAPSULATED:
            original = wire.decode(message.payload)
            assert f"old {original.seq}:" in self.text
            self.seen["recovered"] += 1
        if delivered := re.search(r"(?m)^   delivered +(.*)", self.text):
            key = original.ring_id, original.seq
            deliveries = (
                event for event in self.timeline[: self.position + 1] if isinstance(event.body, totem.PacketDelivered)
            )
            nodeids = {event.node for event in deliveries if (event.body.ring_id, event.body.seq) == key}
            members = {nodeid for nodeid in nodeids if self.is_in_ring(nodeid, message.ring_id)}
            shown = set(re.split(", | and ", delivered[1]))
            assert set(map(self.name, members)) <= shown <= set(map(self.name, nodeids))

    def is_in_ring(self, nodeid: int, ring_id: totem.RingId) -> bool:
        node = self.state.nodes[nodeid]
        return node.corosync_alive and ring_id in (node.ring_id, node.members_ring_id)

    def check_memb_join(self, sets: wire.Join | totem.StateEntered) -> None:
        for name in "proc", "failed":
            row = re.search(rf"(?m)^   {name} (.*?) nodes ", self.text)
            shown = [word for word in row[1].split() if word != "·"]
            assert shown == [self.name(nodeid) for nodeid in sorted(getattr(sets, name))], self.text

    def check_memb_commit_token(self, token: wire.CommitToken) -> None:
        assert re.search(rf"{self.name(token.nodeid)} → .* ring {token.ring_id}$", self.text.splitlines()[0])
        rows = [line.split() for line in self.text.splitlines()]
        for nodeid, entry in zip(token.addr, token.entries, strict=True):
            values = entry.ring_id, entry.aru, entry.high_delivered, entry.received_flg
            assert [self.name(nodeid), *(str(value) if entry.ring_id.rep else "–" for value in values)] in rows


def check_positions(session: Session, first_id: int, seed: int, count: int) -> Counter:
    """Check random positions, of which half are at events that matter although they are rare."""
    rng = Random(seed)

    def is_rare(body: object) -> bool:
        if isinstance(body, totem.RetransmitChecked):
            return bool(body.handled_seqs)
        is_membership_packet = ev.is_sending_of(body, "memb_commit_token") or ev.is_sending_of(body, "memb_join")
        return is_membership_packet or isinstance(body, totem.StateEntered | ev.DatagramDropped | ev.Intervened)

    last_id = len(session.timeline) - 1
    kinds: dict[object, list[int]] = {}
    for event in session.timeline.iter_range(first_id, last_id):
        if is_rare(event.body):
            kinds.setdefault(
                (type(event.body), getattr(event.body, "kind", ""), getattr(event.body, "state", "")), []
            ).append(event.id)
    rare = [rng.choice(rng.choice([*kinds.values()] or [[first_id]])) for _ in range(count // 2)]
    positions = [min(last_id, event_id + rng.choice((0, 0, rng.randrange(40)))) for event_id in rare]
    positions += (rng.randint(first_id, last_id) for _ in range(count // 2))
    seen: Counter = Counter()
    for position in sorted(positions):
        session.seek(position, session.timeline[position].time_ns)
        Checker(session, rng.choice((0, 0, *session.cursor.state.nodes)), seen).check()
    return seen


def has_copy(machine: TotemStateMachine, message: wire.Mcast) -> bool:
    """Return whether a daemon has released a message or stores it, which can be inside a message of a new ring."""
    stored = [slot.mcast for slot in machine.regular.slots.values()]
    if machine.state == "RECOVERY":
        wrappers = (slot.mcast for slot in machine.recovery.slots.values())
        stored += (wire.decode(wrapper.payload) for wrapper in wrappers if wrapper.encapsulated == wire.ENCAPSULATED)
    is_stored = any((copy.ring_id, copy.seq) == (message.ring_id, message.seq) for copy in stored)
    return is_stored or message.seq < machine.regular.head


def check_statuses(simulation: Simulation, seen: Counter) -> None:
    """Check the status rows of each tracked message against the daemons and the network, which are at the cursor."""
    state, world = simulation.cursor.state, simulation.world
    nodeids = {format_node(state, nodeid): nodeid for nodeid in state.nodes}
    for progress in state.multicasts.messages.values():
        sent_id = progress.send_event_ids[-1]
        context = RenderContext(simulation, simulation.cursor_time_ns, inspected_event_id=sent_id, shows_inspector=True)
        text, _ = draw(context)
        packet = wire.decode(simulation.timeline[sent_id].body.data)
        message = wire.decode(packet.payload) if packet.encapsulated == wire.ENCAPSULATED else packet
        rows = re.findall(r"(?m)^   (missing|on its way|has it|delivered) +(.*)", text)
        statuses = {nodeids[name]: status for status, names in rows for name in re.split(", | and ", names)}
        for nodeid, host in world.hosts.items():
            machine, status = host.totem, statuses.get(nodeid)
            if machine is None:
                assert status is None, text
            elif machine.old_ring_id == message.ring_id:  # Otherwise, the daemon has discarded that ring's messages.
                is_member = packet.ring_id in (machine.ring_id, machine.old_ring_id)
                assert (status in ("has it", "delivered")) == (is_member and has_copy(machine, message)), text
                copies = (
                    world.find_packets_in_flight(event_id, nodeid, "mcast") for event_id in progress.send_event_ids
                )
                assert status != "on its way" or any(copies), text
                assert status != "missing" or not world.find_packets_in_flight(sent_id, nodeid, "mcast"), text
                seen[status] += 1


def check_statuses_during(first_run: Simulation, nodes: int, faults: list[tuple[str, int, int]], seed: int) -> Counter:
    """Repeat a run, with a check shortly after each ring's first messages."""
    times_ns: dict[object, list[int]] = {}
    for event in first_run.timeline[first_run.timeline.position_at(at(3)) :]:
        if isinstance(event.body, ev.DatagramSent) and event.body.kind == "mcast":
            times_ns.setdefault(wire.decode(event.body.data).ring_id, []).append(event.time_ns)
    simulation = run(nodes, faults, seed, seconds=3)
    seen: Counter = Counter()
    delays_ns = 1, 100_000, 400_000
    for time_ns in sorted({time + delay for times in times_ns.values() for time in times[:4] for delay in delays_ns}):
        simulation.advance(time_ns - simulation.cursor_time_ns)
        check_statuses(simulation, seen)
    return seen


def run(nodes: int, faults: list[tuple[str, int, int]], seed: int, seconds: float = 12) -> Simulation:
    """Simulate faults, each of which is a name, a node, and a delay in microseconds."""
    actions = [FAULTS[name](at(3 + delay_us / 1e6), 1 + node % nodes) for name, node, delay_us in faults]
    return simulate(seconds, *sorted(actions, key=lambda action: action.at), nodes=nodes, seed=seed)


RECOVERY = [("lost message", 1, 0), ("message", 2, 100), ("power cut", 2, 500)]


@pytest.mark.nightly
@settings(max_examples=100, deadline=None)
@given(
    nodes=st.integers(2, 5),
    faults=st.lists(
        st.tuples(st.sampled_from(sorted(FAULTS)), st.integers(0, 4), st.integers(0, 900)),
        min_size=1,
        max_size=4,
        unique_by=lambda fault: fault[0],
    ),
    seed=st.integers(0, 1000),
)
@example(nodes=4, faults=[("isolation", 3, 0)], seed=1)
@example(nodes=2, faults=[("duplicates", 0, 1), ("isolation", 0, 0)], seed=332)
def test_random_runs(nodes, faults, seed):
    session = run(nodes, faults, seed)
    check_positions(session, session.timeline.position_at(at(2.9)), seed, count=24)
    check_statuses_during(session, nodes, faults, seed)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["power cut", pytest.param("isolation", marks=pytest.mark.nightly)])
def test_statuses_when_the_sender_fails(fault):
    faults = [*RECOVERY[:2], (fault, 2, 500)]
    seen = check_statuses_during(run(3, faults, seed=7), 3, faults, seed=7)
    assert seen.keys() >= {"missing", "on its way", "has it", "delivered"}


@pytest.mark.slow
def test_the_checks_reach_every_kind_of_value(exhaustive):
    seen: Counter = Counter()
    for faults in RECOVERY, RECOVERY[:2]:
        session = run(3, faults, seed=7)
        positions = set()
        for event in session.timeline[session.timeline.position_at(at(3)) :]:
            body = event.body
            is_eventful = isinstance(body, totem.StateEntered) or (
                isinstance(body, totem.RetransmitChecked) and body.handled_seqs
            )
            is_early_in_ring = isinstance(body, totem.TokenReceived) and body.token_seq < 4
            if is_eventful or is_early_in_ring:
                positions.update(range(event.id, event.id + 12))
        for position in sorted(positions):
            session.seek(position, session.timeline[position].time_ns)
            checker = Checker(session, 0, seen)
            checker.check_values()
            if exhaustive or position % 13 == 0:  # This check replays the timeline from its start.
                checker.check_independence_of_the_future()
    expected = {"mcast", "recovered", "memb_join", "memb_commit_token", *(f"changed {name}" for name in STAGES)}
    assert expected - set(+seen) == set()


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(RECORDINGS[:1], RECORDINGS, pytest.mark.nightly))
def test_recordings(name):
    assert check_positions(find_recording(name).open_session(), 1, seed=1, count=40)

"""The round ring shows what the simulated nodes really have, at every supported size."""

import re
from collections import Counter
from copy import deepcopy
from itertools import product

import pytest

from tests.model.state.runs import get_buffered_seqs
from tests.recording.recordings import SHIPPED
from tests.tui.sessions import started
from tests.views.cluster.mechanism_situations import open_files
from tests.views.cluster.ring_reader import RING, SMALL, draw, read, read_node
from tests.views.cluster.situations import at, seek, simulate
from totemviz.events.events import DatagramSent
from totemviz.model.steps.layers import resolve_layers
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, US
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.queries.slots import SlotStatus, list_slots
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.cluster.selection import Selection, locate_selections
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone

LARGE = (120, 34)
LESSON = (80, 13)
PHONE_LESSON = (45, 14)


def read_numbers(canvas: Canvas, term: str) -> list[int]:
    """Return the numbers in the area that a glossary entry explains."""
    (region,) = (spot.region for spot in canvas.hotspots if spot.term == term)
    return [*map(int, re.findall(r"\d+", " ".join(read(canvas, region))))]


def check_slots(line: str, machine, seen: Counter) -> None:
    """Compare the drawn slots of the current membership with the sort queue of a daemon."""
    delivered = machine.high_delivered
    buffered = get_buffered_seqs(machine)
    slots = [(mark, int(seq)) for mark, seq in re.findall(r"(\(|✕ |)(\d+)", line.rpartition("┃")[2])]
    for mark, seq in slots:
        undelivered_mark = "(" if seq in buffered else "✕ "
        assert mark == ("" if seq <= delivered else undelivered_mark), line
        seen[mark] += 1
    if machine.state is OPERATIONAL and not re.search("[·┃]", line):
        seqs = [seq for _, seq in slots]
        assert seqs == [*range(seqs[0], seqs[-1] + 1)]
        assert seqs[0] - 1 <= delivered <= seqs[-1]
        assert seqs[-1] >= max(buffered, default=0) or seqs[0] == delivered + 1


def check_bar(line: str, host, now_ns: int) -> None:
    machine = host.daemon.totem
    timer = totem.TotemTimer.CONSENSUS if machine.state is GATHER else totem.TotemTimer.TOKEN_LOSS
    length_ms = machine.config.consensus_ms if machine.state is GATHER else machine.config.token_ms
    share = (host.processes.timers.get_deadline_ns("corosync", timer) - now_ns) / (length_ms * MS)
    bar = line.strip()
    assert bar
    assert len(bar.rstrip("┄")) == pytest.approx(share * len(bar), abs=0.51)


@pytest.mark.slow
def test_slots_queues_and_bars_match_the_daemons_under_packet_loss_and_across_a_membership_change():
    sends = [do.SendMessage(at=at(2 + turn / 2), node=node) for turn, node in product(range(24), (1, 2))]
    faults = do.SetPacketLoss(at=at(2), percent=4.0), do.CutPower(at=at(6), node=3)
    drops = [do.DropMessage(at=at(second), target=3) for second in (2, 3)]
    scenario = Scenario(interventions=(*faults, *drops, *sends))
    world = World(scenario, build_cluster_conf(scenario))
    session = Session(world.timeline)
    rehearsal = World(scenario, build_cluster_conf(scenario))
    rehearsal.run_until(at(16))
    kinds = totem.MessageOrdered, totem.PacketDelivered, totem.StateEntered
    moments = {event.time_ns + US for event in rehearsal.timeline if isinstance(event.body, kinds)}
    seen = Counter()
    for now_ns in sorted({*range(at(2), at(16), 200 * MS), *(ns for ns in moments if ns > at(2))}):
        world.run_until(now_ns)
        session.cursor.move_to(len(world.timeline) - 1)
        scene = build_scene(RenderContext(session, now_ns), RING)
        canvas = draw_scene(scene, *LARGE)
        for nodeid, host in world.hosts.items():
            _, slots, bar = read_node(canvas, nodeid)
            if host.daemon is None:
                assert not re.search(r"[\d─━]", slots + bar)
                continue
            machine = host.daemon.totem
            seen[machine.state] += 1
            check_bar(bar, host, now_ns)
            packets = (*machine.new_queue, *machine.new_trans_queue, deepcopy(machine.packer).flush())
            queued = sum(len(packet.numbers) for packet in packets if packet)
            seen["queue"] += queued
            counts = [*map(int, re.findall(r"\d+", scene.nodes[nodeid].corosync.detail.longest))]
            assert counts == [queued, sum(map(bool, packets))][: min(queued, 2)]  # One message needs no packet count.
            if machine.state is GATHER:
                assert slots.count("✓") == len(machine.consensus - {nodeid})
            elif machine.state is not RECOVERY:  # In recovery, the daemon counts the messages of the new ring.
                check_slots(slots, machine, seen)
    assert all(seen[key] for key in ("", "(", "✕ ", "queue", GATHER, COMMIT, RECOVERY)), seen
    assert session.cursor.state.nodes[1].members == (1, 2)


@pytest.mark.parametrize(
    "count",
    [
        3,
        *(
            pytest.param(count, marks=pytest.mark.slow if count in (2, 8) else pytest.mark.nightly)
            for count in (2, 4, 5, 8)
        ),
    ],
)
def test_gap_and_the_message_behind_it_are_visible_without_color(count):
    session = simulate(3, do.DropMessage(at=at(3), target=count), do.SendMessage(at=at(3), node=1), nodes=count)
    lost = seek(session, totem.MessageOrdered).cursor.event.body.seq
    session.intervene(do.SendMessage(node=1))
    seek(seek(session, totem.MessageOrdered), totem.TokenReceived, times=2)
    for size, max_count in (LARGE, 8), (SMALL, 5), (LESSON, 5), (PHONE_LESSON, 3):
        if count <= max_count:
            canvas = draw(session, size)
            _, slots, *_ = lines = read_node(canvas, count)
            assert re.search(rf"{lost - 1}[ ▌]+✕ {lost} ?\({lost + 1}\)", slots), lines
            assert sum(spot.term.endswith(" stage") for spot in canvas.hotspots) == 4


def test_panel_keeps_the_values_that_each_stage_has_changed():
    session = simulate(3, do.DropMessage(at=at(3), target=3), do.SendMessage(at=at(3), node=2))
    seq = seek(session, totem.MessagesMulticast, lambda body: body.count).cursor.event.body.first_seq
    assert read_numbers(draw(session, LESSON), "seq") == [seq]
    assert read_numbers(draw(seek(session, totem.TokenPassed), LESSON), "multicast stage") == [3, seq, seq - 1, seq]
    assert read_numbers(draw(seek(session, totem.TokenPassed), LESSON), "pass stage") == [4, seq, seq - 1, seq]


def test_each_phase_of_a_membership_change_has_its_own_picture_and_no_node_moves():
    session = simulate(4.5, do.CutPower(at=at(3), node=3))
    assert "▄" in "".join(read_node(draw(session, SMALL, resolve_layers(["fault"])), 1)), "the rack has the bar too"
    canvases = [draw(session, LESSON)]
    while any(3 in session.cursor.state.nodes[nodeid].members for nodeid in (1, 2)):
        canvases.append(draw(seek(session, totem.StateEntered), LESSON))
    assert len({tuple(read(canvas, Region(0, 0, *LESSON))) for canvas in canvases}) == len(canvases)
    assert len({locate_selections(canvas)[Selection(nodeid)] for canvas in canvases for nodeid in (1, 2, 3)}) == 3
    assert sum(any(spot.term == "commit token" for spot in canvas.hotspots) for canvas in canvases) == 2 * 2
    assert any("C ✕" in read_node(canvas, 1)[1] for canvas in canvases)


def test_countdown_stays_visible_while_the_token_is_resent():
    session = simulate(3, do.CutPower(at=at(3), node=3))
    for _ in range(3):
        seek(session, DatagramSent, lambda body: body.kind == "orf_token" and session.cursor.state.token.resends)
        scene = build_scene(RenderContext(session, session.cursor_time_ns), RING)
        assert [scene.nodes[nodeid].timeout.tone for nodeid in (1, 2)] == [Tone.TOKEN] * 2


def test_steps_of_a_power_loss_show_their_highlight_and_the_join_messages():
    session = simulate(3, do.CutPower(at=at(3.1), node=3))
    seen = Counter()
    for step in Stepper(session, RING).iter_steps(at(7)):
        scene = build_scene(RenderContext(session, session.cursor_time_ns, latest_step=step), RING)
        canvas = draw_scene(scene, *PHONE_LESSON)
        if step.spans:
            assert MARKER in "".join(read(canvas, Region(0, 0, *PHONE_LESSON)))
            seen["links"] += 1
        elif step.kind is StepKind.MEMBERSHIP:
            assert sum(spot.term == "join message" for spot in canvas.hotspots) == 2
            seen["gathers"] += 1
    assert seen["links"] and seen["gathers"]


def test_capture_from_one_node_shows_its_gap_and_leaves_a_bystander_unknown():
    directory = SHIPPED / "packet-loss"
    session = seek(
        open_files(directory / "pve3.pcap.gz", directory / "authkey"),
        totem.RetransmitChecked,
        lambda body: body.requested,
    )
    sender, bystander, requester = (
        [slot.status for slot in list_slots(session.cursor.state, nodeid, 2)] for nodeid in (1, 2, 3)
    )
    assert sender == [SlotStatus.DELIVERED] * 2
    assert bystander == [SlotStatus.UNKNOWN] * 2
    assert requester == [SlotStatus.MISSING, SlotStatus.HELD]


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "has_qdevice"), [(2, False), (2, True), (4, True)])
def test_idle_ring_shows_whether_the_cluster_has_a_qdevice(nodes: int, has_qdevice: bool) -> None:
    session = started(Scenario(cluster=ClusterSpec(nodes=nodes, qdevice=has_qdevice)))
    for size in LARGE, SMALL:
        assert any(hotspot.term == "QDevice" for hotspot in draw(session, size).hotspots) == has_qdevice

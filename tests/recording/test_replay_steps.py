"""A recording has the steps of a simulation, as far as its packets show them."""

import re
from collections import Counter
from pathlib import Path

import pytest

from tests.recording.capture_files import read_frames, write_frames
from tests.recording.recordings import CAPTURES, SETTINGS, SHIPPED, SUBSETS, open_paths
from tests.recording.wire_tap import WireTap, write_packets
from tests.session.tour import Tour
from tests.tiers import mark_all_but
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import WORLD, CaptureGap, DatagramDropped, DatagramSent
from totemviz.events.status import State
from totemviz.examples.recordings import ExampleRecording, find_recording, list_recordings
from totemviz.jobs import run_job
from totemviz.model.steps.layers import ALL_LAYERS
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.totem.effects import MessagesMulticast, RetransmitChecked, StateEntered, TokenReceived
from totemviz.protocols.totem.states import GATHER
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture
from totemviz.session.pacer import Pacer
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.interventions import network
from totemviz.sim.net.links import DropRule
from totemviz.sim.world import World
from totemviz.units import MS, SECOND
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

MAX_PRESSES = 70
SAMPLED_RECORDINGS = [find_recording(name) for name in ("one-write", "packet-loss", "recovery")]


def list_links(steps: list[Step], state: State) -> list[Step]:
    return [step for step in steps if step.spans and step.spans[0].state is state]


@pytest.mark.parametrize(
    "captures",
    [
        SUBSETS[0],
        *(pytest.param(subset, marks=pytest.mark.nightly) for subset in SUBSETS[1:-1]),
        pytest.param(SUBSETS[-1], marks=pytest.mark.slow),
    ],
    ids=lambda paths: "+".join(path.name[:4] for path in paths),
)
def test_first_of_three_losses_is_shown_with_its_repair(captures: tuple[Path, ...]) -> None:
    tour = Tour(Stepper(open_paths([*captures, *SETTINGS])))
    tour.finish(MAX_PRESSES)
    assert [step.kind for step in list_links(tour.steps, State.MESSAGE_LOST)] == [StepKind.BEGINS, StepKind.RECURS]
    story = " ".join(frame.headline[0] for frame in tour.frames)
    assert re.search("pve1 multicasts message 29.*resends message 29.*pve3 now has message 29", story)
    folded = tour.steps[-2].folded
    assert (folded.messages, folded.retransmissions) == (5, 2)
    tour.check_way_back()


@pytest.mark.slow
def test_playback_stops_at_every_step_and_hops_stop_at_every_visit() -> None:
    stepper = Stepper(open_paths([*CAPTURES, *SETTINGS]))
    session = stepper.session
    start = session.moment
    expected = [step.moment for step in stepper.iter_steps() if step.kind is not StepKind.OUTCOME]
    session.seek(start.event_id, start.time_ns)
    pacer = Pacer(stepper)
    shown = set()
    while run_job(pacer.play_job(stepper, 0.5)) is MoveResult.LIMIT:
        shown.add(session.moment)
    assert shown >= set(expected)

    session.seek(0, 0)
    hops = Stepper(session, size=StepSize.HOP)
    visited = []
    while hops.forward() is MoveResult.STEP:
        visited.append(session.cursor.position)
    assert visited == [event.id for event in session.timeline if isinstance(event.body, TokenReceived)]


def list_kinds(session: Session) -> list[tuple[StepKind, bool]]:
    """Return the (kind, whether it is routine) of the steps that both a simulation and a capture can have."""
    hidden = (StepKind.ACTION, StepKind.QUEUED, StepKind.REPEATS, StepKind.OUTCOME)
    steps = [step for step in Stepper(session, skips_idle_ring=True).iter_steps(20 * SECOND) if step.kind not in hidden]
    return [(step.kind, step.is_routine) for step in steps]


@pytest.mark.slow
def test_exported_simulation_has_the_same_steps(tmp_path: Path) -> None:
    faults = ("send node=2 at=7s", "drop_message target=3 at=9s", "send node=1 at=9s")
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=3, ha=False, fault=faults)))
    simulation.advance(6 * SECOND)
    first_id = simulation.cursor.position
    expected = list_kinds(simulation)
    assert Counter(kind for kind, _ in expected) == {StepKind.VISIT: 21, StepKind.ARRIVAL: 3, StepKind.BEGINS: 1}
    simulation.advance(SECOND)
    export = tmp_path / "export.pcapng"
    write_capture(export, iter_packet_blocks(simulation.timeline, range(first_id, len(simulation.timeline))))
    replay = open_paths([export])
    replay.seek(0, 0)
    first_status_update = expected[:5]
    assert list_kinds(replay) == [*expected, *first_status_update]


def capture_node(tmp_path: Path, nodeid: int, *faults: str) -> Session:
    """Return a replay of one node's packets after the start of a simulated cluster."""
    world = World(*build_scenario(ClusterOptions(nodes=3, ha=False, fault=faults)))
    tap = WireTap(world)
    tap.run_until(18 * SECOND)
    packets = [packet for packet in tap.packets if packet.seen_by == nodeid and packet.time_ns > 6 * SECOND]
    path = write_packets(tmp_path / "node.pcapng", packets, world.timeline[0].body.effective_epoch_ns)
    session = Session(load_recording([path], conf=world.conf).timeline)
    session.seek(0, 0)
    return session


@pytest.mark.slow
def test_token_that_is_lost_out_of_sight_has_a_step_when_it_is_resent(tmp_path: Path) -> None:
    tours = [list(Stepper(capture_node(tmp_path, nodeid, "drop_token at=8s")).iter_steps()) for nodeid in (1, 2, 3)]
    unseen = [steps for steps in tours if list_links(steps, State.TOKEN_LOST)[0].spans[0].node == WORLD]
    assert unseen
    assert all(len(list_links(steps, State.TOKEN_RESENT)) == 1 for steps in unseen)


@pytest.mark.slow
def test_repair_that_keeps_failing_takes_few_presses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network, "DropRule", lambda count, **fields: DropRule(count=200, **fields))
    session = capture_node(tmp_path, 3, "drop_message target=3 at=8s", "send node=1 at=8s")
    checks = [event.body for event in session.timeline if isinstance(event.body, RetransmitChecked)]
    assert sum(bool(check.requested) for check in checks) > 50
    Tour(Stepper(session)).finish(MAX_PRESSES)


@pytest.mark.slow
def test_failing_repair_does_not_hide_a_membership_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network, "DropRule", lambda count, **fields: DropRule(count=10_000, **fields))
    faults = "drop_message target=3 at=8s", "send node=1 at=8s", "power_loss node=2 at=8100ms"
    session = capture_node(tmp_path, 1, *faults)
    bodies = [session.cursor.event.body for _ in Stepper(session, ALL_LAYERS).iter_steps()]
    assert any(isinstance(body, StateEntered) and body.state == GATHER for body in bodies)


@pytest.mark.slow
def test_lost_message_is_linked_to_its_send_in_the_capture_of_the_sender(tmp_path: Path) -> None:
    session = capture_node(tmp_path, 3, "drop_message target=2 at=8s", "send node=3 at=8s")
    drop = next(event for event in session.timeline if isinstance(event.body, DatagramDropped))
    assert session.timeline[drop.body.sent].time_ns == drop.time_ns - 1


@pytest.mark.slow
def test_gap_in_a_capture_is_a_step(tmp_path: Path) -> None:
    frames = read_frames(CAPTURES[0])
    first_s = frames[0][0]
    write_frames(tmp_path / "pve1.pcap", [frame for frame in frames if not 1 < frame[0] - first_s < 6])
    session = open_paths([tmp_path / "pve1.pcap", *SETTINGS])
    session.seek(0, 0)
    tour = Tour(Stepper(session))
    tour.finish(MAX_PRESSES)
    assert any(isinstance(session.timeline[step.moment.event_id].body, CaptureGap) for step in tour.steps)
    tour.check_way_back()


def test_loss_is_not_explained_by_itself_and_the_outcome_mentions_its_repair() -> None:
    stepper = Stepper(open_paths([*CAPTURES, *SETTINGS]))
    losses = [" ".join(stepper.headline) for step in stepper.iter_steps() if list_links([step], State.MESSAGE_LOST)]
    assert losses
    assert not any("packet loss" in headline for headline in losses)
    assert "resent" in " ".join(stepper.headline)


def test_recording_does_not_number_the_resends_of_the_token() -> None:
    stepper = Stepper(find_recording("packet-loss").open_session())
    headlines = [stepper.headline[0] for _ in stepper.iter_steps()]
    resends = [headline for headline in headlines if "resends the token" in headline]
    assert resends
    assert not any("retry" in headline for headline in resends)


@pytest.mark.slow
def test_longest_stall_has_a_step_and_is_in_the_outcome() -> None:
    stepper = Stepper(find_recording("packet-loss").open_session())
    stalls_ns = [
        stepper.session.cursor.state.longest_stall_ns for step in stepper.iter_steps() if step.kind is StepKind.STALL
    ]
    assert max(stalls_ns) > 2900 * MS
    assert "3125 ms" in " ".join(stepper.headline)


def test_outcome_of_a_healthy_capture_counts_its_messages() -> None:
    stepper = Stepper(open_paths([SHIPPED / "one-write" / "pve2.pcap.gz", SHIPPED / "one-write" / "authkey"]))
    assert StepKind.MEMBERSHIP not in {step.kind for step in stepper.iter_steps()}
    assert "6 messages" in " ".join(stepper.headline)


@pytest.mark.slow
@pytest.mark.parametrize(
    "recording",
    mark_all_but(SAMPLED_RECORDINGS, list_recordings(), pytest.mark.nightly),
    ids=lambda recording: recording.name,
)
def test_each_sent_message_is_drawn_and_each_phase_has_one_step(recording: ExampleRecording) -> None:
    session = recording.open_session()
    session.seek(0, 0)
    stepper = Stepper(session)
    phases = []
    for step in stepper.iter_steps():
        event = session.cursor.event
        node = session.cursor.state.nodes.get(event.node)
        if named := re.search(r"(?:multicasts|resends)(?: old)? messages? (\d+)", stepper.headline[0]):
            scene = build_scene(RenderContext(session, session.cursor_time_ns, latest_step=step), stepper.layers)
            drawn = [packet for packet in (*scene.packets, *scene.lost_packets) if packet.source == event.node]
            messages = [session.cursor.state.multicasts.find_by_event(packet.event_id) for packet in drawn]
            assert int(named[1]) in {message.seq for message in messages if message}, named.string
        else:
            assert step.kind is not StepKind.MULTICAST, stepper.headline
        if list_links([step], State.WRITE_RECOVERED):
            assert build_scene(RenderContext(session, session.cursor_time_ns, latest_step=step), stepper.layers).packets
        is_phase = not isinstance(event.body, MessagesMulticast | DatagramSent)
        if step.kind is StepKind.MEMBERSHIP and is_phase and node.state != GATHER:
            phases.append((node.ring_id, node.state))
    assert len(phases) == len(set(phases))

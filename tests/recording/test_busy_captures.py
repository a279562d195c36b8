"""Tests that a capture's steps and outcome depend on what happens in it, rather than on the amount of traffic."""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cache
from itertools import dropwhile, pairwise
from math import inf
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.recording.recordings import DATA, SHIPPED, open_paths
from tests.recording.wire_tap import WireTap, write_packets
from tests.session.tour import Tour
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import DatagramSent
from totemviz.events.message_contents import Purpose
from totemviz.events.multicast_dissector import decode_multicast
from totemviz.events.state_table import Severity
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.grouping import group_by
from totemviz.model.outcomes.recorded_downtime import Downtime, measure_downtime
from totemviz.model.spans.periods import is_part_of, list_periods
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.recorded_repeats import MIN_REPEATS
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.totem.config import Transport
from totemviz.protocols.totem.effects import MembershipInstalled, MessagesMulticast, StateEntered, TokenReceived
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture
from totemviz.session.session import Session
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.context import RenderContext

START_NS = 6 * SECOND
"""When the simulated captures begin, which is after the cluster has started."""

HEAVY_LOSS = ["loss percent=20 at=10s", "loss percent=0 at=35s"]
REPEATED_SPLIT = [
    *(f"partition nodes=3 at={at_s}s" for at_s in range(8, 50, 10)),
    *(f"heal at={at_s}s" for at_s in range(16, 58, 10)),
]
BROKEN_PAIR = ["partition_one_way source=1 target=3 at=8s", "partition_one_way source=3 target=1 at=8s", "heal at=48s"]
LONGER_TOKEN_ON_ONE_NODE = [
    "edit_conf node=1 key=totem.token value=20000 file=/etc/corosync/corosync.conf increment_version=false at=7s",
    "restart_service node=1 process=corosync at=8s",
]


class Replay(NamedTuple):
    world: World
    session: Session


def open_real(name: str) -> Session:
    """Open an example, or the captures of all three nodes of a real udpu cluster.

    In `split-udpu`, a bridge separated pve3 from the other nodes for 15 s. In `loss-udpu`, it dropped up to 20% of the
    packets, and the logs show no ring from 22:13:52.5 to 22:13:59.7.
    """
    directory = DATA / "all-nodes" / name
    return open_paths(sorted(directory.iterdir())) if directory.exists() else find_recording(name).open_session()


def capture_all_nodes(
    directory: Path,
    faults: Sequence[str],
    end_s: int,
    transport: Transport = Transport.KNET,
    nodes: int = 3,
    since_ns: int = START_NS,
    **options,
) -> Replay:
    conf = directory / "corosync.conf"
    conf.write_text(generate_proxmox_conf(nodes, transport=transport))
    world = World(*build_scenario(ClusterOptions(conf=str(conf), ha=False, fault=tuple(faults), **options)))
    tap = WireTap(world)
    tap.run_until(end_s * SECOND)
    paths = [conf]
    for node in world.hosts:
        packets = [packet for packet in tap.packets if packet.seen_by == node and packet.time_ns > since_ns]
        paths.append(write_packets(directory / f"pve{node}.pcapng", packets, world.timeline.start.effective_epoch_ns))
    return Replay(world, open_paths(paths, load_fully=True))


def read_ending(session: Session) -> str:
    session.seek(len(session.timeline) - 1, session.end_ns)
    return " ".join(Stepper(session).headline)


def read_downtime(session: Session) -> Downtime:
    session.seek(len(session.timeline) - 1, session.end_ns)
    return measure_downtime(session.cursor.state, Stepper(session).step)


class Ending(NamedTuple):
    text: str
    downtime: Downtime
    report_headline: str


@cache
def read_real_ending(name: str) -> Ending:
    session = open_real(name)
    return Ending(read_ending(session), read_downtime(session), session.build_report().headline)


def approximate_ns(seconds: float) -> object:
    return pytest.approx(seconds * SECOND, abs=50 * MS)


def iter_steps_that_look_at_every_event(stepper: Stepper) -> Iterator[Step]:
    stepper.session.add_breakpoint("time < 0s")  # A breakpoint turns off the skipping of traffic.
    return stepper.iter_steps()


# The number of presses


@pytest.mark.parametrize(
    ("name", "max_presses"),
    [
        ("packet-loss", 120),
        pytest.param("hung-disk", 60, marks=pytest.mark.nightly),
        pytest.param("split-udpu", 60, marks=pytest.mark.nightly),
        pytest.param("loss-udpu", 120, marks=pytest.mark.nightly),
    ],
)
def test_real_capture_takes_few_presses_in_both_directions(name: str, max_presses: int) -> None:
    tour = Tour(Stepper(open_real(name)))
    start = tour.session.moment
    tour.finish(max_presses)
    assert any(step.kind is StepKind.REPEATS for step in tour.steps)
    tour.check_way_back()
    tour.session.seek(start.event_id, start.time_ns)
    moments = [step.moment for step in iter_steps_that_look_at_every_event(tour.stepper)]
    assert moments == [step.moment for step in tour.steps if step.kind is not StepKind.OUTCOME]


def export_healthy_cluster(directory: Path, duration_s: int) -> Session:
    world = World(*build_scenario(ClusterOptions(ha=True)))
    world.run_until((20 + duration_s) * SECOND)
    path = directory / f"{duration_s}.pcapng"
    ids = range(world.timeline.position_at(20 * SECOND), len(world.timeline))
    write_capture(path, iter_packet_blocks(world.timeline, ids))
    return open_paths([path])


@pytest.mark.slow
@pytest.mark.parametrize("lengths_s", [(30, 90), pytest.param((120, 600), marks=pytest.mark.nightly)], ids=str)
def test_healthy_cluster_takes_no_more_presses_in_a_longer_capture(lengths_s: tuple[int, int], tmp_path: Path) -> None:
    short, long = (list(Stepper(export_healthy_cluster(tmp_path, length_s)).iter_steps()) for length_s in lengths_s)
    assert abs(len(long) - len(short)) <= 5


@pytest.mark.slow
def test_each_purpose_is_shown_once_and_one_step_counts_all_other_messages(tmp_path: Path) -> None:
    session = export_healthy_cluster(tmp_path, 20)
    start = session.moment
    shown = []
    counted = []
    stepper = Stepper(session)
    for step in stepper.iter_steps():
        state = session.cursor.state
        if step.kind is StepKind.REPEATS:
            counted.append(int(re.search(r"(\d+) more messages", stepper.headline[0])[1]))
        elif isinstance(state.last_event.body, MessagesMulticast):
            shown.append(state.deliveries.latest_sent.contents[-1].purpose)
    assert len(shown) == len(set(shown))
    assert {Purpose.HA_LOCK, Purpose.HA_STATUS} <= set(shown)

    session.seek(start.event_id, start.time_ns)
    events = Stepper(session, size=StepSize.EVENT)
    seqs = set()
    while events.forward() is MoveResult.STEP:
        body = session.cursor.event.body
        if isinstance(body, DatagramSent) and (message := decode_multicast(body.data)):
            seqs.add(message.seq)
    assert counted == [len(seqs) - len(shown)]


@pytest.mark.slow
def test_rack_shows_the_first_write_and_counts_the_others(tmp_path: Path) -> None:
    session = capture_all_nodes(tmp_path, ["write node=1 count=8 interval=500ms at=8s"], 13).session
    kinds = [step.kind for step in Stepper(session, PICTURE_LAYERS[Picture.RACK]).iter_steps()]
    assert kinds == [StepKind.VISIT, StepKind.ARRIVAL] * 3 + [StepKind.REPEATS]


# The order and the picture of the steps


@pytest.mark.slow
def test_burst_is_sent_before_it_is_lost_or_held_back() -> None:
    stepper = Stepper(open_real("loss-udpu"))
    story = " ".join(stepper.headline[0] for _ in stepper.iter_steps(6 * SECOND))
    before, sending, after = story.partition("multicasts messages 637–652")
    assert sending
    assert "A message to pve3 was lost" in after
    assert not re.search("message to pve3 was lost|holds it back", before)


@pytest.mark.slow
def test_panel_does_not_show_another_visit_while_an_uncaptured_node_sends() -> None:
    session = open_real("hung-disk")
    stepper = Stepper(session)
    step = next(step for step in stepper.iter_steps() if step.kind is StepKind.MULTICAST)
    scene = build_scene(RenderContext(session, session.cursor_time_ns, latest_step=step), stepper.layers)
    picture = "\n".join(map("".join, draw_scene(scene, 120, 33)._characters))
    assert "token at pve2" in picture
    assert "nothing to send" not in picture


@pytest.mark.slow
def test_node_delivers_nothing_during_a_membership_change(tmp_path: Path) -> None:
    faults = ["loss percent=36 at=8s", "loss percent=0 at=21s", "loss percent=5 at=27s", "loss percent=0 at=31s"]
    session = capture_all_nodes(tmp_path, faults, 36, nodes=4, seed=1).session
    session.seek(0, 0)
    stepper = Stepper(session)
    headlines = {}
    for step in stepper.iter_steps():
        if step.kind is StepKind.ARRIVAL and "missed" in stepper.headline[0]:
            node = session.cursor.state.nodes[session.cursor.event.node]
            headlines[node.state] = stepper.headline[0]
    assert "delivers" not in headlines[RECOVERY]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "transport", "nodes", "seed"),
    [
        (HEAVY_LOSS, Transport.KNET, 4, 10),
        pytest.param(REPEATED_SPLIT, Transport.UDPU, 3, 0, marks=pytest.mark.nightly),
    ],
)
def test_every_fault_and_every_change_of_members_has_a_step(
    faults: list[str], transport: Transport, nodes: int, seed: int, tmp_path: Path
) -> None:
    world, session = capture_all_nodes(tmp_path, faults, 60, transport, nodes, seed=seed)
    session.seek(0, 0)
    shown = []
    rings = set()
    moments = []
    for step in Stepper(session).iter_steps():
        moments.append(step.moment)
        shown += step.spans
        node = session.cursor.state.nodes.get(session.cursor.event.node)
        if step.kind is StepKind.MEMBERSHIP and node.state == OPERATIONAL:
            rings.add(node.ring_id)
    session.seek(0, 0)
    assert moments == [step.moment for step in iter_steps_that_look_at_every_event(Stepper(session))]

    state = session.cursor.state
    assert state.new_memberships.keys() == list_true_rings(world)
    changes = (each for each in state.new_memberships.values() if each.joined or each.left)
    assert {each.ring_id for each in changes if len(each.members) > 1} <= rings <= list_true_rings(world)

    periods = list_periods(state.spans, state.time_ns)
    assert not any(period.state is State.COROSYNC_BLOCKED for period in periods)
    for period in periods:
        if period.row.severity is Severity.FAULT and period.row.tile and not period.row.stage:
            assert any(is_part_of(span, period) for span in shown), period


# The ending


@pytest.mark.nightly
def test_ending_does_not_mention_a_survived_stall_after_an_outage() -> None:
    ending = read_real_ending("loss-udpu")
    assert "survived" not in ending.text + ending.report_headline


@pytest.mark.slow
def test_real_partition_is_not_blamed_on_a_lost_token() -> None:
    ending = read_real_ending("split-udpu")
    for text in ending.text, ending.report_headline:
        assert re.search(r"because pve3 was isolated for 15\.\d s", text)


@pytest.mark.parametrize(
    ("nodes", "transport"),
    [
        *((3, transport) for transport in (Transport.UDPU, Transport.UDP, Transport.KNET)),
        *(pytest.param(4, transport, marks=pytest.mark.nightly) for transport in (Transport.UDPU, Transport.UDP)),
        pytest.param(4, Transport.KNET, marks=pytest.mark.slow),
    ],
)
def test_partition_has_a_cause_in_the_network(transport: Transport, nodes: int, tmp_path: Path) -> None:
    faults = ["partition nodes=1,2 at=8s", "heal at=18s"]
    session = capture_all_nodes(tmp_path, faults, 24, transport, nodes).session
    read_ending(session)
    spans = session.cursor.state.spans
    roots = {spans[root].state for span in spans if span.state is State.NO_QUORUM for root in span.roots}
    assert roots
    assert roots <= {State.ISOLATED, State.CUT, State.KNET_DOWN}


@pytest.mark.slow
def test_node_that_never_gets_a_message_is_said_to_give_up(tmp_path: Path) -> None:
    faults = ["partition_one_way source=1 target=3 at=8s", "send node=1 at=8s"]
    world, session = capture_all_nodes(tmp_path, faults, 16, Transport.UDPU, totem=("fail_recv_const=50",))
    assert [event.node for event in world.timeline if getattr(event.body, "state", "") == State.RECEIVE_FAILED] == [3]
    steps = Stepper(session, PICTURE_LAYERS[Picture.RACK]).iter_steps()
    facts = [(span.node, span.state) for step in steps for span in step.spans]
    assert facts.index((3, State.RECEIVE_FAILED)) < facts.index((3, State.REMOVED))
    assert "never arrived" in read_ending(session)


@pytest.mark.slow
def test_restarted_corosync_is_not_said_to_have_formed_a_ring_meanwhile(tmp_path: Path) -> None:
    faults = ["kill_permanently node=3 process=corosync at=8s", "restart_service node=3 process=corosync at=22s"]
    session = capture_all_nodes(tmp_path, faults, 28).session
    read_ending(session)
    states = {span.state for span in session.cursor.state.spans if span.node == 3}
    assert State.REMOVED in states
    assert State.TOKEN_TIMEOUT not in states


@pytest.mark.slow
def test_clean_shutdown_at_the_end_is_not_part_of_the_ending() -> None:
    assert "pve3 was out of the membership for 7.1" in read_real_ending("split-udpu").text


def test_excerpt_without_the_next_membership_shows_no_outage(tmp_path: Path) -> None:
    log = tmp_path / "excerpt.log"
    line = "Mar 11 {}:14:03 alder corosync[2210]:   [TOTEM ] A processor failed, forming new configuration: {}.\n"
    timeouts = "token timed out (3125ms), waiting 3750ms for consensus"
    log.write_text(line.format(10, timeouts) + line.format(16, timeouts))
    assert read_downtime(open_paths([log])) == Downtime()


def test_long_outage_is_reported_up_to_the_last_line_that_shows_it(tmp_path: Path) -> None:
    failure = (
        "[MAIN  ] Totem is unable to form a cluster because of an operating system or network fault (reason: totem is "
        "continuously in gather state). The most common cause of this message is that the local firewall is configured "
        "improperly."
    )
    lines = {f"10:0{minute}:{second}0": failure for minute in range(3) for second in range(6)}
    lines["10:00:00"] = "[TOTEM ] A processor failed, forming new configuration."
    lines["16:00:00"] = "[KNET  ] link: host: 2 link: 0 is down"
    log = tmp_path / "corosync.log"
    log.write_text("".join(f"Mar 11 {time} alder corosync[2210]:   {text}\n" for time, text in lines.items()))
    assert read_downtime(open_paths([log])).total_ns == 170 * SECOND


# Recurring memberships


def list_true_rings(world: World, since_ns: int = START_NS, max_members: float = inf) -> set[object]:
    bodies = (event.body for event in world.timeline if event.time_ns > since_ns)
    installed = (body for body in bodies if isinstance(body, MembershipInstalled))
    return {body.ring_id for body in installed if len(body.members) <= max_members}


@pytest.mark.slow
def test_recurring_membership_is_counted_and_has_no_more_steps_if_it_lasts_longer(tmp_path: Path) -> None:
    presses = []
    for end_s in (45, 75):
        world, session = capture_all_nodes(tmp_path, LONGER_TOKEN_ON_ONE_NODE, end_s, since_ns=25 * SECOND)
        tour = Tour(Stepper(session))
        tour.finish(30)
        presses.append(sum(step.kind in (StepKind.MEMBERSHIP, StepKind.REPEATS) for step in tour.steps))
        assert [step.kind for step in tour.steps if step.hides_repeats] == [StepKind.MEMBERSHIP]
        tour.check_way_back()
        assert f" {len(list_true_rings(world, 25 * SECOND))} times" in read_ending(session)
    assert presses[0] == presses[1]


@pytest.mark.slow
def test_membership_has_all_its_steps_again_after_the_repeats_have_ended(tmp_path: Path) -> None:
    session = capture_all_nodes(tmp_path, [*BROKEN_PAIR, "power_loss node=3 at=55s"], 65).session
    phases = []
    for step in dropwhile(lambda step: not step.hides_repeats, Stepper(session).iter_steps()):
        if step.kind is StepKind.MEMBERSHIP:
            node = session.cursor.state.nodes[session.cursor.event.node]
            phases.append((node.state, node.members))
    assert phases[:2] == [(OPERATIONAL, (1, 2)), (OPERATIONAL, (1, 2, 3))]
    assert [state for state, _ in phases[-4:]] == [GATHER, COMMIT, RECOVERY, OPERATIONAL]


@pytest.mark.slow
def test_memberships_of_a_healthy_start_are_not_counted(tmp_path: Path) -> None:
    session = capture_all_nodes(tmp_path, [], 8, since_ns=0).session
    assert "membership" not in read_ending(session)
    assert len(session.cursor.state.new_memberships) > MIN_REPEATS


# The downtime


@pytest.mark.parametrize(
    ("name", "wait_s", "total_s", "nodes"),
    [
        ("power-loss", 6.9, 0, ()),
        pytest.param("split-udpu", 8.0, 0, (), marks=pytest.mark.slow),
        pytest.param("loss-udpu", 8.2, 0, (), marks=pytest.mark.nightly),
        pytest.param("disk-stops-token", 6.9, 9.0, (3,), marks=pytest.mark.slow),
    ],
)
def test_downtime_of_a_real_cluster(name: str, wait_s: float, total_s: float, nodes: tuple[int, ...]) -> None:
    ending = read_real_ending(name)
    assert ending.downtime == (approximate_ns(wait_s), approximate_ns(total_s), nodes)
    assert f" {wait_s:g} s" in ending.text


def test_logs_alone_give_the_same_wait_as_the_capture() -> None:
    session = open_paths(sorted((SHIPPED / "power-loss").glob("*.log")))
    assert read_downtime(session) == (approximate_ns(6.9), 0, ())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "transport", "wait_s", "total_s", "nodes"),
    [
        pytest.param(["pause node=3 duration=2s at=8s"], Transport.UDPU, 2.5, 0, (), id="a stall without a timeout"),
        pytest.param(
            ["partition nodes=3 at=8s", "heal at=20s"],
            Transport.KNET,
            6.9,
            0,
            (),
            id="one partition",
            marks=pytest.mark.nightly,
        ),
        pytest.param(
            REPEATED_SPLIT, Transport.UDPU, 6.9, 18.8, (1, 2, 3), id="five partitions", marks=pytest.mark.nightly
        ),
        pytest.param(BROKEN_PAIR, Transport.KNET, 10.0, 35.3, (1, 2, 3), id="the majority keeps forming a ring"),
    ],
)
def test_downtime_of_a_simulated_cluster(
    faults: list[str], transport: Transport, wait_s: float, total_s: float, nodes: tuple[int, ...], tmp_path: Path
) -> None:
    session = capture_all_nodes(tmp_path, faults, 60, transport).session
    assert read_downtime(session) == (approximate_ns(wait_s), approximate_ns(total_s), nodes)
    assert not nodes or f" {total_s} s" in read_ending(session)


@pytest.mark.slow
def test_outage_that_lasts_until_the_end_has_a_total_although_no_wait_has_ended(tmp_path: Path) -> None:
    session = capture_all_nodes(tmp_path, ["power_loss node=3 at=8s"], 14).session
    assert read_downtime(session) == (0, approximate_ns(3.35), (1, 2))


def measure_true_wait_ns(world: World, ignored_rings: Collection[object]) -> int:
    """Return the longest time between two tokens on any node, or between its last token and the end."""
    tokens = (event for event in world.timeline if isinstance(event.body, TokenReceived))
    counted = (event for event in tokens if event.body.ring_id not in ignored_rings)
    waits_ns = []
    for events in group_by(counted, lambda event: event.node).values():
        times_ns = [*(event.time_ns for event in events), world.now_ns]
        waits_ns += (later - earlier for earlier, later in pairwise(times_ns))
    return max(waits_ns)


def measure_true_total_ns(world: World, node: int, ignored_rings: Collection[object]) -> int:
    """Return the total time for which Totem wasn't operational on a node."""
    changes = [event for event in world.timeline if event.node == node and isinstance(event.body, StateEntered)]
    ends_ns = [*(event.time_ns for event in changes[1:]), world.now_ns]
    total_ns = 0
    for event, end_ns in zip(changes, ends_ns, strict=True):
        if event.body.state != OPERATIONAL or event.body.ring_id in ignored_rings:
            total_ns += end_ns - event.time_ns
    return total_ns


@st.composite
def draw_faults(draw: st.DrawFn) -> list[str]:
    """Generate up to two periods of packet loss or network partition, which end within the first 45 s."""
    faults = []
    for start_s in draw(st.sampled_from([[8], [8, 27]])):
        end_s = start_s + draw(st.integers(2, 18))
        if draw(st.booleans()):
            faults += [f"loss percent={draw(st.integers(5, 50))} at={start_s}s", f"loss percent=0 at={end_s}s"]
        else:
            side = draw(st.sampled_from(["1", "2", "3", "1,2", "1,3"]))
            faults += [f"partition nodes={side} at={start_s}s", f"heal at={end_s}s"]
    return faults


@pytest.mark.nightly
@settings(max_examples=100)
@given(
    faults=draw_faults(),
    transport=st.sampled_from([Transport.KNET, Transport.UDPU]),
    nodes=st.integers(3, 4),
    seed=st.integers(0, 99),
)
@example(faults=HEAVY_LOSS, transport=Transport.KNET, nodes=4, seed=10)
def test_downtime_is_never_overstated(
    faults: list[str], transport: Transport, nodes: int, seed: int, tmp_path_factory: pytest.TempPathFactory
) -> None:
    world, session = capture_all_nodes(tmp_path_factory.mktemp("run"), faults, 60, transport, nodes, seed=seed)
    downtime = read_downtime(session)
    # A ring of one node might send nothing that a capture could show.
    unseen_rings = list_true_rings(world, max_members=1) - session.cursor.state.new_memberships.keys()
    assert downtime.token_wait_ns <= measure_true_wait_ns(world, unseen_rings) + 50 * MS
    for node in downtime.nodes:
        # If a node's first join messages never reach the wire, the time of its token timeout is only estimated.
        assert downtime.total_ns <= measure_true_total_ns(world, node, unseen_rings) + SECOND

"""What a replay of real captures opens with, and what its ring shows."""

import json
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.commands import run_totemviz
from tests.recording.capture_files import read_frames, write_frames
from tests.recording.recordings import CAPTURES, LOST, SETTINGS, SHIPPED, SUBSETS, open_paths
from tests.recording.timelines import collect_spans
from tests.tiers import mark_all_but
from tests.views.cluster.ring_reader import SMALL, draw, read_node
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import DatagramDropped, DatagramSent
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MembershipInstalled, RetransmitChecked
from totemviz.recording.packets.pcapng import encode_packet_block, write_capture
from totemviz.session.runs.comparison_runs import compare_with_scenario
from totemviz.session.session import Session
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.short_names import shorten_names
from totemviz.sim.scenario_files import dump_scenario
from totemviz.units import MS
from totemviz.views.cluster.queries.slots import SlotStatus, list_slots


def find_next_message(session: Session) -> int:
    later = session.timeline.iter_range(session.cursor.position + 1, len(session.timeline))
    return next(event.id for event in later if isinstance(event.body, DatagramSent) and event.body.kind == "mcast")


@pytest.mark.slow
@pytest.mark.parametrize(
    "captures",
    mark_all_but([SUBSETS[1], SUBSETS[4]], SUBSETS, pytest.mark.nightly),
    ids=lambda paths: "+".join(path.name[:4] for path in paths),
)
def test_any_captures_show_each_loss_and_open_before_the_first(captures: tuple[Path, ...]) -> None:
    session = open_paths([*captures, *SETTINGS])
    spans = collect_spans(session.timeline)
    losses = [(span.node, span.is_inferred) for span in spans if span.state is State.MESSAGE_LOST]
    assert losses == [(3, True)] * 3
    assert State.TOKEN_LOST not in {span.state for span in spans}
    drop = next(event for event in session.timeline if isinstance(event.body, DatagramDropped))
    assert drop.body.sent == find_next_message(session)
    session.cursor.move_to(drop.id)
    assert [(slot.seq, slot.status) for slot in list_slots(session.cursor.state, 3, 1)] == [(29, SlotStatus.MISSING)]


def test_packet_that_only_the_capture_has_missed_is_not_a_loss(tmp_path: Path) -> None:
    alone = open_paths([CAPTURES[1], *SETTINGS])
    sent_s = (alone.timeline[0].body.epoch_ns + alone.timeline[find_next_message(alone)].time_ns) / 1e9
    frames = read_frames(CAPTURES[1])
    frames.remove(min(frames, key=lambda frame: abs(frame[0] - sent_s)))
    write_frames(tmp_path / "pve2.pcap", frames)
    session = open_paths([CAPTURES[0], tmp_path / "pve2.pcap", CAPTURES[2], *SETTINGS])
    assert [span.node for span in collect_spans(session.timeline) if span.state is State.MESSAGE_LOST] == [3] * 3


def test_capture_opens_at_a_write_that_follows_many_routine_messages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("totemviz.session.first_message.MAX_SEARCHED_MESSAGES", 0)
    session = open_paths([SHIPPED / "one-write" / "pve2.pcap.gz", SHIPPED / "one-write" / "authkey"])
    write = next(span for span in collect_spans(session.timeline) if span.state is State.FILE_WRITTEN)
    assert 0 <= write.start_ns - session.cursor_time_ns < 5 * MS


@pytest.mark.parametrize("node", [1, 2, 3])
def test_healthy_capture_opens_on_the_ring_before_its_first_message(node: int) -> None:
    directory = SHIPPED / "one-write"
    session = open_paths([directory / f"pve{node}.pcap.gz", directory / "authkey"])
    assert session.picture == Picture.RING
    assert all(each.members == (1, 2, 3) for each in session.cursor.state.nodes.values())
    assert session.timeline[find_next_message(session)].time_ns - session.cursor_time_ns < 5 * MS
    assert session.cursor.state.deliveries.latest_sent is None
    assert all(event.body.is_preexisting for event in session.timeline if isinstance(event.body, MembershipInstalled))


@pytest.mark.parametrize("has_conf", [True, False])
def test_outcome_names_the_longest_stall_and_only_a_known_timeout(has_conf: bool) -> None:
    directory = SHIPPED / "packet-loss"
    paths = [directory / "pve3.pcap.gz", directory / "authkey"]
    if has_conf:
        paths.append(directory / "corosync.conf")
    report = json.loads(run_totemviz("explain", "--json", *paths).stdout)
    for summary in report["summary"], report["outcome"]["summary"]:
        assert "2979 ms" in summary
        assert ("3125 ms" in summary) is has_conf


@pytest.mark.slow
def test_files_of_a_wrapped_ring_buffer_give_the_same_events(tmp_path: Path) -> None:
    for number, capture in enumerate(CAPTURES):
        frames = read_frames(capture)
        size = len(frames) // 4 + 1
        for part in range(4):  # tcpdump overwrites its oldest file, so the numbers wrap around.
            name = f"{capture.name.removesuffix('.gz')}{(part + number + 1) % 4:02}"
            write_frames(tmp_path / name, frames[part * size : (part + 1) * size])
    for whole, pattern in (CAPTURES, "*"), (CAPTURES[1:2], "pve2*"):
        parts = sorted(tmp_path.glob(pattern))
        expected, actual = (open_paths([*paths, *SETTINGS]).timeline for paths in (whole, parts))
        assert [(span.node, span.state) for span in collect_spans(actual)] == [
            (span.node, span.state) for span in collect_spans(expected)
        ]
        assert len(actual) == len(expected)
        report = json.loads(run_totemviz("explain", "--json", *parts, *SETTINGS).stdout)
        assert report["warnings"] == []
        assert "message_lost" in report["outcome"]["states_s"]


@pytest.mark.slow
def test_saved_session_opens(tmp_path: Path) -> None:
    saved = restore_session(*build_scenario(ClusterOptions(nodes=2, ha=False)))
    path = tmp_path / "session.toml"
    path.write_text(dump_scenario(serialize_session(saved)))
    assert open_paths([path]).moment == saved.moment


def write_aged_capture(session: Session, path: Path, offset: int) -> Path:
    """Write the packets of a session with `offset` added to every sequence number."""
    blocks = []
    for event in session.timeline:
        if not isinstance(event.body, DatagramSent):
            continue
        message = wire.decode(event.body.data)
        if isinstance(message, wire.Token):
            message.aru += offset
            message.rtr = tuple((ring_id, seq + offset) for ring_id, seq in message.rtr)
        if isinstance(message, wire.Token | wire.Mcast):
            message = replace(message, seq=message.seq + offset)
        for target in {event.body.target} - {0} or {1, 2, 3} - {event.node}:
            addresses = f"10.77.0.{event.node}", f"10.77.0.{target}"
            blocks.append(encode_packet_block(10**18 + event.time_ns, *addresses, (5405, 5405), message.encode(), ""))
    write_capture(path, blocks)
    return path


def test_old_cluster_with_long_names_keeps_its_slots_and_names(tmp_path: Path) -> None:
    capture = write_aged_capture(open_paths([*CAPTURES, *SETTINGS]), tmp_path / "old.pcapng", 12_345_000)
    conf = tmp_path / "corosync.conf"
    conf.write_text(re.sub(r"pve(\d)", r"proxmox-hypervisor-0\1.example.com", (LOST / "corosync.conf").read_text()))
    session = open_paths([capture, conf])
    checks = (event for event in session.timeline if isinstance(event.body, RetransmitChecked))
    session.cursor.move_to([event.id for event in checks if event.body.requested][-1])
    canvas = draw(session, SMALL, PICTURE_LAYERS[Picture.RING])
    title, slots, _ = read_node(canvas, 3)
    assert "-03" in title
    assert re.findall(r"…(\d+)", slots) == ["31", "32", "33"]
    assert any("aru …32" in canvas.get_text(y) for y in range(SMALL[1]))


@pytest.mark.parametrize(
    "names",
    [
        ["frankfurt-hypervisor", "amsterdam-hypervisor"],
        ["frankfurt-hypervisor-01", "amsterdam-hypervisor-01", "amsterdam-hypervisor-02"],
        ["pve1.cluster.example.com", "pve2.cluster.example.com", "node 3"],
    ],
)
def test_short_names_stay_distinct(names: list[str]) -> None:
    forms = shorten_names(names, 9).values()
    assert len(set(forms)) == len(names)
    assert max(map(len, forms)) <= 9


def test_short_names_keep_what_identifies_a_node() -> None:
    assert shorten_names(["hypervisor-primary", "pve2"], 9)["hypervisor-primary"].endswith("primary")
    assert list(shorten_names(["pve-a.1st.example", "pve-b.1st.example"], 9).values()) == ["pve-a", "pve-b"]
    assert all(form.endswith(".10") for form in shorten_names(["192.168.101.10", "192.168.102.10"], 9).values())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "state"),
    [
        ("one-write", State.FILE_WRITTEN),
        pytest.param("recovery", State.WRITE_RECOVERED, marks=pytest.mark.nightly),
        pytest.param("catch-up", State.CAUGHT_UP, marks=pytest.mark.nightly),
        pytest.param("lost-write", State.WRITE_LOST, marks=pytest.mark.nightly),
        ("lost-write-returns", State.WRITE_RESTORED),
    ],
)
def test_comparison_has_the_decisive_tile_of_its_recording(name: str, state: State) -> None:
    example = find_recording(name)
    session = example.open_session()
    session.history.update(session.now_ns)
    run = compare_with_scenario(*example.load_scenario(), example.get_fault_time_ns(session.timeline))
    run_job(run.advance_job(session.now_ns))
    recorded, simulated = (
        {span.node for tile in history.tiles if tile.span.state is state for span in tile.spans}
        for history in (session.history, run.history)
    )
    assert recorded
    assert simulated == recorded

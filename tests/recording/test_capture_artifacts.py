"""Tests that capture artifacts, such as duplicates and truncation, don't produce false events."""

import gzip
import os
import struct
import subprocess
import sys
from collections import Counter
from pathlib import Path

import msgspec
import pytest

from tests.recording.capture_files import Frame, get_node_ids, get_udp_payload, read_frames, write_frames
from tests.recording.recordings import COLDBOOT, DATA, KNET
from totemviz.events.timeline import CompressedTimeline, Timeline, TimelineError
from totemviz.fileio.input_streams import InputSource
from totemviz.protocols.totem.effects import TokenIgnored
from totemviz.protocols.totem.wire import ORF_TOKEN, Join, peek_type
from totemviz.recording.capture_loader import CaptureSummary, Recording, load_recording

ETHERNET_HEADER_SIZE = 14


def normalize_summary(summary: CaptureSummary) -> CaptureSummary:
    """Return a summary without the details that depend on the file."""
    return msgspec.structs.replace(summary, warnings=[], duration_seconds=round(summary.duration_seconds, 3))


def count_duplicate_tokens(recording: Recording) -> int:
    """Return the number of tokens that were ignored as duplicates."""
    return sum(
        isinstance(event.body, TokenIgnored) and event.body.reason == "duplicate" for event in recording.timeline
    )


def to_linux_cooked(frame: bytes, version: int) -> bytes:
    """Convert an Ethernet frame to the format of `tcpdump -i any`, with two VLAN tags."""
    tags = b"\x88\xa8\0\x05\x81\0\0\x06" + frame[12:14]
    if version == 1:
        return struct.pack(">HHH8s", 0, 1, 6, frame[6:12]) + tags[:2] + tags[2:] + frame[ETHERNET_HEADER_SIZE:]
    return tags[:2] + struct.pack(">HIHBB8s", 0, 2, 1, 0, 6, frame[6:12]) + tags[2:] + frame[ETHERNET_HEADER_SIZE:]


@pytest.mark.parametrize("source", [COLDBOOT[0], KNET], ids=["udpu", "knet"])
def test_frames_duplicated_by_a_bridge_count_once(source: Path, tmp_path: Path) -> None:
    once = load_recording([source])
    for version, link_type in ((1, 113), (2, 276)):
        frames = [
            (time_s + late_s, to_linux_cooked(frame, version))
            for time_s, frame in read_frames(source)
            for late_s in (0, 1e-5)
        ]
        doubled = load_recording(
            [write_frames(tmp_path / "any", sorted(frames, key=lambda timed_frame: timed_frame[0]), link_type)]
        )
        assert normalize_summary(doubled.summary) == normalize_summary(once.summary)
        assert count_duplicate_tokens(doubled) == count_duplicate_tokens(once)


def test_two_captures_of_one_node_count_packets_once(tmp_path: Path) -> None:
    once = load_recording([KNET])
    copy = tmp_path / "again.pcap"
    copy.write_bytes(gzip.decompress(KNET.read_bytes()))
    twice = load_recording([KNET, copy])
    assert twice.summary.memberships == once.summary.memberships
    assert len(twice.timeline) == len(once.timeline)


def test_captures_merged_into_one_file_have_no_duplicates(tmp_path: Path) -> None:
    """The file contains each datagram twice, as seen by its sender and by its receiver."""
    frames = sorted(
        (frame for source in COLDBOOT for frame in read_frames(source)), key=lambda timed_frame: timed_frame[0]
    )
    joined = load_recording([write_frames(tmp_path / "joined", frames)])
    apart = load_recording(COLDBOOT)
    assert count_duplicate_tokens(joined) == count_duplicate_tokens(apart) == 0
    last = {entry.node: (entry.ring_id, entry.members) for entry in joined.summary.memberships}
    assert last == {entry.node: (entry.ring_id, entry.members) for entry in apart.summary.memberships}


def test_real_network_duplicates_are_preserved(tmp_path: Path) -> None:
    """One in ten tokens arrives twice within microseconds."""
    frames: list[Frame] = []
    expected = 0
    for number, (time_s, frame) in enumerate(read_frames(COLDBOOT[1])):
        frames.append((time_s, frame))
        _, target = get_node_ids(frame)
        if number % 10 == 0 and peek_type(get_udp_payload(frame)) == ORF_TOKEN and target == 2:
            frames.append((time_s + 2e-6, frame))
            expected += 1
    recording = load_recording([write_frames(tmp_path / "a", frames)])
    assert expected > 5
    assert count_duplicate_tokens(recording) == expected


def test_nothing_is_inferred_from_truncated_frames(tmp_path: Path) -> None:
    path = tmp_path / "cut"
    frames = read_frames(KNET)
    with path.open("wb") as file:
        file.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 96, 1))
        for time_s, frame in frames:
            ticks = round(time_s * 1e6)
            file.write(
                struct.pack("<IIII", ticks // 10**6, ticks % 10**6, min(96, len(frame)), len(frame)) + frame[:96]
            )
    summary = load_recording([path]).summary
    assert [entry for entry in summary.memberships if len(entry.members) < 3] == []
    truncated = [number for number, (_, frame) in enumerate(frames, 1) if len(frame) > 96]
    assert summary.warnings == [
        f"{path}: {len(truncated)} of {len(frames)} packets couldn't be read, starting with frame {truncated[0]}."
        " The packets are truncated at 96 bytes. Capture again with tcpdump -s 0."
    ]


def test_corrupt_member_list_does_not_affect_memberships(tmp_path: Path) -> None:
    """The number of nodes is limited to the size of the largest possible ring."""
    frames = read_frames(COLDBOOT[0])
    time_s, frame = frames[-1]
    join = Join(1, 0, 1, 9, tuple(range(1, 301)), tuple(range(301, 601))).encode()
    lengths = struct.pack(">H", 28 + len(join)), struct.pack(">H", 8 + len(join))
    frames.append((time_s, frame[:16] + lengths[0] + frame[18:38] + lengths[1] + frame[40:42] + join))
    recording = load_recording([write_frames(tmp_path / "a", frames)])
    assert len(recording.timeline[0].body.nodes) == 384
    assert recording.summary.memberships == load_recording(COLDBOOT[:1]).summary.memberships


def test_out_of_order_frames_are_sorted_with_a_warning(tmp_path: Path) -> None:
    frames = read_frames(COLDBOOT[0])
    mixed = load_recording([write_frames(tmp_path / "a", frames[len(frames) // 2 :] + frames[: len(frames) // 2])])
    assert normalize_summary(mixed.summary) == normalize_summary(load_recording([COLDBOOT[0]]).summary)
    if frames[-1][0] - frames[0][0] > 1:
        assert "The time goes back by" in mixed.summary.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["-", pytest.param("/dev/stdin", marks=pytest.mark.needs("unix"))])
def test_capture_is_read_from_standard_input(name: str) -> None:
    command = [sys.executable, "-m", "totemviz", "replay", name, "--json"]
    result = subprocess.run(command, input=KNET.read_bytes(), capture_output=True, check=True)
    printed = msgspec.json.decode(result.stdout)
    expected = load_recording([KNET]).summary
    assert msgspec.convert(printed, type(expected)) == expected
    assert not result.stderr


@pytest.mark.needs("unix")
def test_pipe_is_read_before_the_writer_finishes(tmp_path: Path) -> None:
    from totemviz.recording.packets.pcap import Capture

    raw = gzip.decompress(KNET.read_bytes())
    reading, writing = os.pipe()
    with open(writing, "wb", buffering=0) as writer:
        writer.write(raw[:4000])
        datagrams = Capture(f"/dev/fd/{reading}").iter_datagrams()
        assert [next(datagrams).frame for _ in range(5)] == [1, 2, 3, 4, 5]
        datagrams.close()
    os.close(reading)


def test_truncated_timeline_file_keeps_its_complete_lines(tmp_path: Path) -> None:
    timeline = load_recording([COLDBOOT[0]]).timeline
    intact = b"".join(timeline.encode_jsonl())
    uncompressed = tmp_path / "run.jsonl"
    compressed = tmp_path / "run.jsonl.gz"
    uncompressed.write_bytes(intact[:-20])
    compressed.write_bytes(gzip.compress(intact)[:-2000])
    for path in (uncompressed, compressed):
        source = InputSource(path)
        loaded = Timeline.load(source)
        assert list(loaded) == list(timeline)[: len(loaded)]
        assert len(loaded) > 100
        assert str(source.warnings[-1]) == (
            f"{path}: The file is truncated at line {len(loaded) + 1}, so only the first {len(loaded)} events"
            " were read."
        )
    lines = intact.splitlines(keepends=True)
    uncompressed.write_bytes(b"".join([*lines[:5], lines[5][:-9], b"\n", *lines[6:]]))
    with pytest.raises(TimelineError, match=r"run.jsonl:6: This line isn't a valid event"):
        Timeline.load(uncompressed)


@pytest.mark.slow
def test_token_runs_give_the_same_events_as_single_datagrams(monkeypatch: pytest.MonkeyPatch, exhaustive: bool) -> None:
    paths = [path for path in sorted(DATA.glob("*.pcap.gz")) if "knet" in path.name or "pve1" in path.name]
    if not exhaustive:
        paths = [KNET, DATA / "kill-pve1.pcap.gz"]
    digests = [load_recording([path]).timeline.digest() for path in paths]
    monkeypatch.setattr("totemviz.recording.observers.event_builder.find_token_run", lambda *_: [])
    assert [load_recording([path]).timeline.digest() for path in paths] == digests


def test_compressed_timeline_behaves_like_the_original(monkeypatch: pytest.MonkeyPatch) -> None:
    original = load_recording([COLDBOOT[0]]).timeline
    monkeypatch.setattr("totemviz.events.timeline.MAX_BLOCK_BYTES_IN_MEMORY", 5000)
    monkeypatch.setattr("totemviz.events.timeline._EVENTS_PER_BLOCK", 64)
    monkeypatch.setattr("totemviz.events.timeline._MAX_CACHED_BLOCKS", 3)
    compressed = CompressedTimeline()
    for event in original:
        compressed.append(event.time_ns, event.node, event.cause, event.body, event.inferred)
    assert len(compressed) == len(original) > 500
    assert compressed.digest() == original.digest()
    times = Counter(event.time_ns for event in original)
    for time_ns in [-1, *times, max(times) + 1]:
        assert compressed.position_at(time_ns) == original.position_at(time_ns)
    assert compressed[-1] == original[-1]
    assert compressed[3:500:100] == original[3:500:100]
    assert compressed.trace_direct_causes(500) == original.trace_direct_causes(500)
    assert compressed.has_event(original[5])
    with pytest.raises(IndexError):
        compressed[len(compressed)]


def test_sender_with_node_id_zero_is_ignored(tmp_path: Path) -> None:
    """Only corrupt messages have this node ID."""
    frames = read_frames(COLDBOOT[0])
    tokens = {frame[30:34]: frame for _, frame in frames if frame.find(b"\x70\xc0\x03\0") == 42}
    assert len(tokens) > 1, "to this node and from it"
    corrupt = [token[:26] + bytes((10, 9, 9, 9)) + token[30:47] + bytes(4) + token[51:] for token in tokens.values()]
    late = [(frames[-1][0], frame) for frame in corrupt]
    recording = load_recording([write_frames(tmp_path / "capture", frames + late)])
    assert {event.node for event in recording.timeline} == {0, 1, 2, 3}

"""What a capture shows badly is not told as if it had happened: duplicates, cut frames, tags, pipes, cut files."""

from __future__ import annotations

import gzip
import os
import struct
import subprocess
import sys
from collections import Counter
from pathlib import Path

import msgspec
import pytest

from tests.replay.pcaps import Frame, frames_of, write_frames
from tests.replay.traces import COLDBOOT, DATA, KNET
from totemviz.replay.loader import Recording, Summary, load_recording
from totemviz.totem.effects import TokenIgnored
from totemviz.totem.wire import Join
from totemviz.trace.timeline import PackedTimeline, Timeline, TimelineError

ETHERNET = 14


def figures(summary: Summary) -> Summary:
    """All but what a file says of itself."""
    return msgspec.structs.replace(summary, warnings=[], duration_seconds=round(summary.duration_seconds, 3))


def duplicates(recording: Recording) -> int:
    """Tokens that came again."""
    return sum(
        isinstance(event.body, TokenIgnored) and event.body.reason == "duplicate" for event in recording.timeline
    )


def cooked(frame: bytes, version: int) -> bytes:
    """The frame of an Ethernet as tcpdump -i any writes it, of a VLAN within a VLAN."""
    tags = b"\x88\xa8\0\x05\x81\0\0\x06" + frame[12:14]
    if version == 1:
        return struct.pack(">HHH8s", 0, 1, 6, frame[6:12]) + tags[:2] + tags[2:] + frame[ETHERNET:]
    return tags[:2] + struct.pack(">HIHBB8s", 0, 2, 1, 0, 6, frame[6:12]) + tags[2:] + frame[ETHERNET:]


@pytest.mark.parametrize("source", [COLDBOOT[0], KNET], ids=["udpu", "knet"])
def test_a_bridge_shows_everything_twice_but_it_happened_once(source: Path, tmp_path: Path) -> None:
    once = load_recording([source])
    for version, link_type in ((1, 113), (2, 276)):
        frames = [
            (time_s + late_s, cooked(frame, version)) for time_s, frame in frames_of(source) for late_s in (0, 1e-5)
        ]
        seen = load_recording([write_frames(tmp_path / "any", sorted(frames, key=lambda one: one[0]), link_type)])
        assert figures(seen.summary) == figures(once.summary)
        assert duplicates(seen) == duplicates(once)


def test_two_captures_of_one_node_show_its_packets_once(tmp_path: Path) -> None:
    once = load_recording([KNET])
    again = tmp_path / "again.pcap"
    again.write_bytes(gzip.decompress(KNET.read_bytes()))
    twice = load_recording([KNET, again])
    assert twice.summary.memberships == once.summary.memberships
    assert len(twice.timeline) == len(once.timeline)


def test_joined_captures_of_all_nodes(tmp_path: Path) -> None:
    """Each datagram where it left and where it arrived, in one file."""
    frames = sorted((frame for source in COLDBOOT for frame in frames_of(source)), key=lambda one: one[0])
    joined = load_recording([write_frames(tmp_path / "joined", frames)])
    apart = load_recording(COLDBOOT)
    assert duplicates(joined) == duplicates(apart) == 0
    last = {entry.node: (entry.ring_id, entry.members) for entry in joined.summary.memberships}
    assert last == {entry.node: (entry.ring_id, entry.members) for entry in apart.summary.memberships}


def test_what_the_network_doubles_stays_doubled(tmp_path: Path) -> None:
    """One token in ten arrives twice, within microseconds: that happened."""
    frames: list[Frame] = []
    expected = 0
    for number, (time_s, frame) in enumerate(frames_of(COLDBOOT[1])):
        frames.append((time_s, frame))
        if number % 10 == 0 and frame[42 + 3 : 42 + 4] == b"\0" and frame[33] == 2:  # a token, to pve2
            frames.append((time_s + 2e-6, frame))
            expected += 1
    recording = load_recording([write_frames(tmp_path / "a", frames)])
    assert expected > 5
    assert duplicates(recording) == expected


def test_nothing_is_concluded_from_frames_that_were_cut(tmp_path: Path) -> None:
    path = tmp_path / "cut"
    frames = frames_of(KNET)
    with path.open("wb") as file:
        file.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 96, 1))
        for time_s, frame in frames:
            ticks = round(time_s * 1e6)
            file.write(
                struct.pack("<IIII", ticks // 10**6, ticks % 10**6, min(96, len(frame)), len(frame)) + frame[:96]
            )
    summary = load_recording([path]).summary
    assert [entry for entry in summary.memberships if len(entry.members) < 3] == []
    cut = sum(len(frame) > 96 for _, frame in frames)
    assert summary.warnings == [
        f"{path}: {cut} of {len(frames)} frames are cut at 96 bytes: what they said is unknown, and"
        " nothing is concluded from their absence; capture with tcpdump -s 0"
    ]


def test_a_damaged_list_of_nodes_names_none_that_take_part(tmp_path: Path) -> None:
    """Nobody follows hundreds of nodes that there are not; a ring cannot have so many."""
    frames = frames_of(COLDBOOT[0])
    time_s, frame = frames[-1]
    join = Join(1, 0, 1, 9, tuple(range(1, 301)), tuple(range(301, 601))).encode()
    lengths = struct.pack(">H", 28 + len(join)), struct.pack(">H", 8 + len(join))
    frames.append((time_s, frame[:16] + lengths[0] + frame[18:38] + lengths[1] + frame[40:42] + join))
    recording = load_recording([write_frames(tmp_path / "a", frames)])
    assert len(recording.timeline[0].body.nodes) == 384
    assert recording.summary.memberships == load_recording(COLDBOOT[:1]).summary.memberships


def test_times_in_disorder_are_named_and_sorted(tmp_path: Path) -> None:
    frames = frames_of(COLDBOOT[0])
    mixed = load_recording([write_frames(tmp_path / "a", frames[len(frames) // 2 :] + frames[: len(frames) // 2])])
    assert figures(mixed.summary) == figures(load_recording([COLDBOOT[0]]).summary)
    if frames[-1][0] - frames[0][0] > 1:
        assert "the time goes back by" in mixed.summary.warnings[0]


@pytest.mark.parametrize("name", ["-", "/dev/stdin"])
def test_a_capture_comes_through_a_pipe(name: str) -> None:
    command = [sys.executable, "-m", "totemviz", "replay", name, "--json"]
    packed = subprocess.run(command, input=KNET.read_bytes(), capture_output=True, check=True)
    told, figures = msgspec.json.decode(packed.stdout), load_recording([KNET]).summary
    assert msgspec.convert(told, type(figures)) == figures
    assert not packed.stderr


def test_a_named_pipe_is_read_as_it_comes(tmp_path: Path) -> None:
    """The first datagrams are there while the writer is still at work."""
    from totemviz.replay.capture.pcap import Capture

    raw = gzip.decompress(KNET.read_bytes())
    reading, writing = os.pipe()
    with open(writing, "wb", buffering=0) as writer:
        writer.write(raw[:4000])
        datagrams = Capture(f"/dev/fd/{reading}").datagrams()
        assert [next(datagrams).frame for _ in range(5)] == [1, 2, 3, 4, 5]
        datagrams.close()
    os.close(reading)


def test_a_saved_run_that_was_cut_keeps_its_good_lines(tmp_path: Path) -> None:
    timeline = load_recording([COLDBOOT[0]]).timeline
    whole = b"".join(timeline.lines())
    plain, packed = tmp_path / "run.jsonl", tmp_path / "run.jsonl.gz"
    plain.write_bytes(whole[:-20])
    packed.write_bytes(gzip.compress(whole)[:-2000])
    for path in (plain, packed):
        warnings: list[str] = []
        loaded = Timeline.load(path, warnings)
        assert list(loaded) == list(timeline)[: len(loaded)]
        assert len(loaded) > 100
        assert warnings == [
            f"{path}: the file is cut in line {len(loaded) + 1}; the {len(loaded)} events before it are read"
        ]
    lines = whole.splitlines(keepends=True)
    plain.write_bytes(b"".join([*lines[:5], lines[5][:-9], b"\n", *lines[6:]]))
    with pytest.raises(TimelineError, match=r"run.jsonl:6: not an event"):
        Timeline.load(plain)


def test_a_healthy_ring_is_told_as_if_by_each_datagram(monkeypatch: pytest.MonkeyPatch) -> None:
    paths = [path for path in sorted(DATA.glob("*.pcap.gz")) if "knet" in path.name or "pve1" in path.name]
    told = [load_recording([path]).timeline.digest() for path in paths]
    monkeypatch.setattr("totemviz.replay.inference.message_table.Messages.turns", lambda *_: [])
    assert [load_recording([path]).timeline.digest() for path in paths] == told


def test_a_packed_timeline_is_a_timeline(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = load_recording([COLDBOOT[0]]).timeline
    monkeypatch.setattr("totemviz.trace.timeline.PACKED_IN_MEMORY", 5000)
    monkeypatch.setattr("totemviz.trace.timeline._BLOCK_EVENTS", 64)
    monkeypatch.setattr("totemviz.trace.timeline._UNPACKED_BLOCKS", 3)
    packed = PackedTimeline()
    for event in plain:
        packed.append(event.time_ns, event.node, event.cause, event.body, event.inferred)
    assert len(packed) == len(plain) > 500
    assert packed.digest() == plain.digest()
    times = Counter(event.time_ns for event in plain)
    for time_ns in [-1, *times, max(times) + 1]:
        assert packed.position_at(time_ns) == plain.position_at(time_ns)
    assert packed[-1] == plain[-1]
    assert packed[3:500:100] == plain[3:500:100]
    assert packed.chain(500) == plain.chain(500)
    assert packed.holds(plain[5])
    with pytest.raises(IndexError):
        packed[len(packed)]


def test_whoever_calls_itself_node_0_is_a_stranger(tmp_path: Path) -> None:
    """No node has this number; damaged messages do."""
    frames = frames_of(COLDBOOT[0])
    tokens = {frame[30:34]: frame for _, frame in frames if frame.find(b"\x70\xc0\x03\0") == 42}
    assert len(tokens) > 1, "to this node and from it"
    strange = [token[:26] + bytes((10, 9, 9, 9)) + token[30:47] + bytes(4) + token[51:] for token in tokens.values()]
    late = [(frames[-1][0], frame) for frame in strange]
    recording = load_recording([write_frames(tmp_path / "capture", frames + late)])
    assert {event.node for event in recording.timeline} == {0, 1, 2, 3}

"""Tests that damage is always reported, and that a capture is never read as proof of more than it shows."""

import gzip
import json
import random
import struct
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.recording.capture_files import KEY, build_udp_packet, read_frames, write_encrypted_capture, write_frames
from tests.recording.recordings import DATA, KNET
from tests.recording.timelines import collect_spans
from totemviz.errors import UserError
from totemviz.events.status import Part, State
from totemviz.recording.capture_loader import Recording, load_recording
from totemviz.recording.input_files import load_conf
from totemviz.recording.packets.crypto import Keyring
from totemviz.units import SECOND

RECORDINGS = ROOT / "lessons" / "recordings"
PAUSED = DATA / "paused-pve1.pcap"
PAUSED_KEY = DATA / "paused.key"
HEALTHY = RECORDINGS / "one-write" / "pve1.pcap.gz"
HEALTHY_KEY = RECORDINGS / "one-write" / "authkey"
PAYLOAD_OFFSET = 42


def find_accusations(capture: Path, key: Path) -> set[tuple[State, int]]:
    """Return the (state, node) of each notable problem, except for those of the token, which affect all nodes alike."""
    recording = load_recording([capture], Keyring.load([key]))
    end_ns = recording.timeline[-1].time_ns
    spans = [span for span in collect_spans(recording.notable_events) if span.status.part is not Part.TOKEN]
    return {(span.state, span.node) for span in spans if span.is_notable(end_ns)}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("capture", "sample"),
    # The samples of the first capture are pongs, a leave message, a commit token, and a packet of the second shutdown.
    [(KNET, [340, 341, 403, 412, 418, 531]), (PAUSED, range(0, 240, 48))],
    ids=["clean shutdown", "pause"],
)
def test_one_missing_frame_accuses_no_healthy_node(capture: Path, sample, tmp_path: Path, exhaustive: bool) -> None:
    frames = read_frames(capture)
    expected = find_accusations(capture, PAUSED_KEY)
    indexes = range(len(frames)) if exhaustive else sample
    for index in indexes:
        path = write_frames(tmp_path / "capture", frames[:index] + frames[index + 1 :])
        assert find_accusations(path, PAUSED_KEY) <= expected, index


@pytest.mark.slow
@pytest.mark.parametrize("cipher", ["aes256", "none"])
def test_every_flipped_bit_is_reported(cipher: str, tmp_path: Path, exhaustive: bool) -> None:
    """The frames include each kind of packet, and a duplicate as `tcpdump -i any` records it."""
    frames = read_frames(write_encrypted_capture(tmp_path / "whole", cipher))
    frames = [*frames[:2], *frames[338:348], frames[347]]
    keys = Keyring([KEY])
    generator = random.Random(0)
    assert not any(
        "HMAC" in warning.message for warning in load_recording([write_frames(tmp_path / "a", frames)], keys).warnings
    )
    for index, (time_s, frame) in enumerate(frames):
        bits = range(8 * PAYLOAD_OFFSET, 8 * len(frame))
        chosen_bits = bits if exhaustive else generator.sample(bits, 2)
        for bit in chosen_bits:
            flipped = bytearray(frame)
            flipped[bit // 8] ^= 1 << bit % 8
            path = write_frames(tmp_path / "a", [*frames[:index], (time_s, bytes(flipped)), *frames[index + 1 :]])
            warnings = load_recording([path], keys).warnings
            assert any(warning.is_damage and "HMAC" in warning.message for warning in warnings), (index, bit)


def damage_capture(content: bytes, kind: str) -> bytes:
    """Return a pcap file with one kind of damage after its hundredth frame."""
    offsets = [24]
    while offsets[-1] < len(content):
        offsets.append(offsets[-1] + 16 + struct.unpack_from("<I", content, offsets[-1] + 8)[0])
    start = offsets[100]
    match kind:
        case "length":  # The record swallows exactly the next one, so the rest of the file looks valid.
            return content[: start + 8] + struct.pack("<I", offsets[102] - start - 16) + content[start + 12 :]
        case "payload":
            return content[: start + 90] + bytes([content[start + 90] ^ 1]) + content[start + 91 :]
        case "gap":
            return content[:start] + content[offsets[-40] :]
        case "gzip":
            return gzip.compress(content)[:-3000]
    return content[: start + 30]


@pytest.mark.parametrize("kind", ["length", "payload", "gap", "gzip", "truncated"])
def test_damage_is_reported_in_every_format(kind: str, tmp_path: Path) -> None:
    path = tmp_path / "pve1.pcap"
    path.write_bytes(damage_capture(gzip.decompress(HEALTHY.read_bytes()), kind))
    for options in (), ("--markdown",):
        assert "Warning:" in run_totemviz("explain", *options, path, HEALTHY_KEY).stdout
    for command in "explain", "replay":
        result = json.loads(run_totemviz(command, "--json", path, HEALTHY_KEY).stdout)
        assert len(result["warnings"]) == 1
    assert "Warning:" in run_totemviz("export", "--transcript", path, HEALTHY_KEY).stderr


def test_intact_capture_has_no_warning() -> None:
    assert json.loads(run_totemviz("explain", "--json", HEALTHY, HEALTHY_KEY).stdout)["warnings"] == []


@pytest.mark.parametrize(
    ("header", "trailer"),
    [(b"\xfe\xfe\0\0", b""), (b"\x01\x02\0\0", b""), (b"\0\0\x22\xff", b""), (b"", b"\0")],
    ids=["corosync 2.3", "corosync 2.0", "corosync 1", "corosync 1 encrypted"],
)
def test_old_corosync_is_named(header: bytes, trailer: bytes, tmp_path: Path) -> None:
    payloads = [header + random.Random(seed).randbytes(100) + trailer for seed in range(10)]
    frames = [(float(index), build_udp_packet(1, 2, payload)) for index, payload in enumerate(payloads)]
    for keys in None, Keyring([KEY]):
        with pytest.raises(UserError, match="corosync 1 or 2"):
            load_recording([write_frames(tmp_path / "old", frames, link_type=101)], keys)


@pytest.mark.parametrize("start", [b"\x01\x81", b"\x70\xc0\x03"], ids=["knet ping", "totemsrp"])
def test_truncated_headers_are_rejected_with_a_message(start: bytes, tmp_path: Path) -> None:
    payloads = [(start + bytes(8))[:size] for size in range(9)]
    frames = [(float(index), build_udp_packet(1, 2, payload)) for index, payload in enumerate(payloads)]
    with pytest.raises(UserError):
        load_recording([write_frames(tmp_path / "short", frames, link_type=101)])


def load_with_extra_capture(example: str, extra: str) -> Recording:
    """Load a bundled recording together with the capture of another node from the same run."""
    directory = RECORDINGS / example
    captures = [*directory.glob("*.pcap.gz"), DATA / "other-nodes" / extra]
    return load_recording(captures, Keyring.load([directory / "authkey"]), load_conf(directory / "corosync.conf"))


def test_lost_token_is_not_blamed_on_a_node_when_captures_are_combined() -> None:
    directory = RECORDINGS / "packet-loss"
    captures = [directory / "pve1.pcap.gz", directory / "pve3.pcap.gz"]
    events = load_recording(captures, Keyring.load([directory / "authkey"])).notable_events
    states = {span.state for span in collect_spans(events)}
    assert State.LOSSY in states
    assert State.SILENT not in states


def test_own_capture_of_an_isolated_node_confirms_and_dates_the_isolation() -> None:
    recording = load_with_extra_capture("partition", "partition-pve3.pcap.gz")
    assert [span.node for span in collect_spans(recording.notable_events) if span.state is State.SILENT] == [3]
    (alone,) = (entry for entry in recording.summary.memberships if entry.members == (3,))
    assert alone.time_ns / SECOND == pytest.approx(11.6, abs=0.1)  # This is the time in the log of pve3.


def test_narration_tells_the_steps_of_a_write_apart() -> None:
    lines = run_totemviz("export", "--narrate", HEALTHY, HEALTHY_KEY).stdout.splitlines()
    create, write, rename = (line.rpartition(": ")[2] for line in lines if "/100.conf" in line)
    assert (create.split()[0], write.split()[0], rename.split()[0]) == ("create", "write", "rename")
    assert rename.endswith(" to 100.conf")

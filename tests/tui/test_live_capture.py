"""Live captures that arrive through a pipe: following, pausing, rewinding, and saving them."""

from __future__ import annotations

import gzip
import os
import struct
import time
from collections import Counter
from itertools import count
from pathlib import Path
from threading import Thread

import pytest

from tests.recording.capture_files import write_capture_tail
from tests.tui.harness import drive
from totemviz.recording.capture_loader import CaptureLoader, load_recording
from totemviz.recording.packets.pcap import CaptureError
from totemviz.session import live_capture
from totemviz.session.live_capture import LiveSession
from totemviz.trace.events import NodeSilent
from totemviz.trace.timeline import Timeline
from totemviz.tui.app import TotemvizApp
from totemviz.units import MS, SECOND

DATA = Path(__file__).parents[1] / "recording" / "data"
KILL = DATA / "delay-kill-pve1.pcap.gz"


class Pipe:
    """A pipe that delivers a capture in portions."""

    def __init__(self, source: Path) -> None:
        self._data, self._at = gzip.decompress(source.read_bytes()), 24
        reading, self._writing = os.pipe()
        self.path = f"/dev/fd/{reading}"
        os.write(self._writing, self._data[:24])

    def send(self, until_s: float) -> None:
        """Send all packets up to `until_s` after the start of the capture."""
        begin_s = _time_s(self._data, 24)
        while self._at < len(self._data) and _time_s(self._data, self._at) - begin_s <= until_s:
            end = self._at + 16 + struct.unpack_from("<I", self._data, self._at + 8)[0]
            os.write(self._writing, self._data[self._at : end])
            self._at = end

    def end(self) -> None:
        self.send(1e9)
        os.close(self._writing)


def _time_s(data: bytes, at: int) -> float:
    seconds, micros = struct.unpack_from("<II", data, at)
    return float(seconds + micros / 1e6)


def open_live_session() -> tuple[Pipe, LiveSession]:
    """Return a live session after 8 s of packets. Its clock advances slightly each time that it is read."""
    pipe = Pipe(KILL)
    session = LiveSession(CaptureLoader([pipe.path]), count(step=0.02).__next__)
    pipe.send(8)
    assert session.wait_for_start() is None
    return pipe, session


def count_events(timeline: Timeline) -> Counter[tuple[int, int, type]]:
    """Count the events, except for silent nodes, which a live capture detects later than a file."""
    known = (event for event in timeline if not isinstance(event.body, NodeSilent))
    return Counter((event.time_ns, event.node, type(event.body)) for event in known)


@pytest.mark.parametrize("name", ["coldboot-knet-pve2", "delay-kill-pve1", "middle"])
def test_incremental_loading_gives_the_same_events_as_loading_the_file(name: str, tmp_path: Path) -> None:
    source = write_capture_tail(KILL, 8.0, tmp_path / "middle") if name == "middle" else DATA / f"{name}.pcap.gz"
    recorder, due_ns = CaptureLoader([source]), 0
    for file, datagram in recorder.iter_datagrams():
        recorder.add_datagram(file, datagram)
        due_ns = due_ns or datagram.time_ns + live_capture.DISCOVERY_NS
        if datagram.time_ns >= due_ns:
            recorder.build_events(datagram.time_ns - live_capture.LOOKAHEAD_NS)
            due_ns = datagram.time_ns + 100 * MS
    recorder.finish()
    times = [event.time_ns for event in recorder.timeline]
    assert times == sorted(times)
    assert count_events(recorder.timeline) == count_events(load_recording([source]).timeline)


async def test_live_capture_is_followed_paused_and_followed_again() -> None:
    pipe, session = open_live_session()
    async with drive(TotemvizApp(session)) as user:
        pipe.send(10)
        await user.wait_until(lambda: session.is_following and session.cursor_time_ns > 6 * SECOND)
        await user.press("left")
        held = session.cursor.position
        pipe.send(14)
        await user.wait_until(lambda: session.now_ns > 12 * SECOND)
        assert session.cursor.position == held
        assert not session.is_following
        await user.press("end")
        await user.wait_until(lambda: session.is_following and session.cursor_time_ns > 9 * SECOND)
        pipe.end()
        await user.wait_until(lambda: not session.is_live)
        assert "has ended" in session.warning
        assert count_events(session.timeline) == count_events(load_recording([KILL]).timeline)


async def test_killed_node_is_reported_immediately_and_the_capture_can_be_saved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Node 2 is killed at 8.6 s, but corosync detects the token loss only at 11.4 s."""
    monkeypatch.chdir(tmp_path)
    pipe, session = open_live_session()
    async with drive(TotemvizApp(session)) as user:
        pipe.send(9.8)
        await user.wait_until(lambda: "no packets from node 2 for 1." in session.warning)
        await user.command("share")
        await user.press("enter")
        await user.wait_until(lambda: Path("capture.jsonl.gz").exists() and user.app.screen is user.simulator)
    pipe.end()
    seen = Timeline.load(tmp_path / "capture.jsonl.gz")
    assert list(seen.encode_jsonl()) == [*session.timeline.encode_jsonl()][: len(seen)]
    assert len(seen) > 100


def test_pipe_that_is_faster_than_real_time_is_treated_as_a_file() -> None:
    pipe = Pipe(KILL)
    Thread(target=pipe.end, daemon=True).start()
    recording = LiveSession(CaptureLoader([pipe.path]), time.monotonic).wait_for_start()
    assert recording is not None
    assert recording.summary == load_recording([KILL]).summary
    with pytest.raises(CaptureError, match="an unknown binary file"):
        LiveSession(CaptureLoader(["/dev/zero"]), time.monotonic).wait_for_start()

"""A ring that is watched through a pipe: told as it comes, followed, held, gone back in, and let go of in the end."""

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

from tests.replay.capture_files import write_capture_tail
from tests.tui.conftest import cockpit_on
from tests.tui.test_travel import until
from totemviz.replay.capture.pcap import CaptureError
from totemviz.replay.loader import CaptureLoader, load_recording
from totemviz.session import live
from totemviz.session.live import LiveSession
from totemviz.trace.events import NodeSilent
from totemviz.trace.timeline import Timeline
from totemviz.units import MS, SECOND

DATA = Path(__file__).parents[1] / "replay" / "data"
KILL = DATA / "delay-kill-pve1.pcap.gz"


class Pipe:
    """A pipe through which a capture comes, a stretch at a time."""

    def __init__(self, source: Path) -> None:
        self._data, self._at = gzip.decompress(source.read_bytes()), 24
        reading, self._writing = os.pipe()
        self.path = f"/dev/fd/{reading}"
        os.write(self._writing, self._data[:24])

    def send(self, until_s: float) -> None:
        """All up to so long after the beginning."""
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


def watched() -> tuple[Pipe, LiveSession]:
    """A ring that has been watched for some seconds; the clock goes on a little whenever somebody looks at it."""
    pipe = Pipe(KILL)
    session = LiveSession(CaptureLoader([pipe.path]), count(step=0.02).__next__)
    pipe.send(8)
    assert session.wait_for_start() is None
    return pipe, session


def lines(told: Timeline) -> Counter[tuple[int, int, type]]:
    """All but who was late: that is known when it is over."""
    known = (event for event in told if not isinstance(event.body, NodeSilent))
    return Counter((event.time_ns, event.node, type(event.body)) for event in known)


@pytest.mark.parametrize("name", ["coldboot-knet-pve2", "delay-kill-pve1", "middle"])
def test_what_is_told_as_it_comes_is_what_the_whole_file_tells(name: str, tmp_path: Path) -> None:
    source = write_capture_tail(KILL, 8.0, tmp_path / "middle") if name == "middle" else DATA / f"{name}.pcap.gz"
    recorder, due_ns = CaptureLoader([source]), 0
    for file, datagram in recorder.iter_datagrams():
        recorder.add_datagram(file, datagram)
        due_ns = due_ns or datagram.time_ns + live.DISCOVERY_NS
        if datagram.time_ns >= due_ns:
            recorder.build_events(datagram.time_ns - live.LOOKAHEAD_NS)
            due_ns = datagram.time_ns + 100 * MS
    recorder.finish()
    times = [event.time_ns for event in recorder.timeline]
    assert times == sorted(times)
    assert lines(recorder.timeline) == lines(load_recording([source]).timeline)


async def test_the_ring_is_followed_held_and_followed_again() -> None:
    pipe, session = watched()
    app = cockpit_on(session)

    async with app.run_test(size=(120, 40)) as pilot:
        pipe.send(10)
        await until(pilot, lambda: session.is_following and session.cursor_time_ns > 6 * SECOND)
        await pilot.press("left")
        held = session.cursor.position
        pipe.send(14)
        await until(pilot, lambda: session.now_ns > 12 * SECOND)
        assert session.cursor.position == held
        assert not session.is_following
        await pilot.press("end")
        await until(pilot, lambda: session.is_following and session.cursor_time_ns > 9 * SECOND)
        pipe.end()
        await until(pilot, lambda: not session.is_live)
        assert "has ended" in session.warning
        assert lines(session.timeline) == lines(load_recording([KILL]).timeline)


async def test_a_killed_node_is_named_at_once_and_what_was_seen_can_be_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Node 2 dies at 8.6 s; corosync itself misses the token at 11.4 s."""
    monkeypatch.chdir(tmp_path)
    pipe, session = watched()
    app = cockpit_on(session)
    async with app.run_test(size=(120, 40)) as pilot:
        pipe.send(9.8)
        await until(pilot, lambda: "nothing from node 2 for 1." in session.warning)
        await pilot.press("s", "enter")
        await until(pilot, lambda: Path("seen.jsonl.gz").exists() and app.screen is app.main_screen)
    pipe.end()  # leaving while time runs is no trouble
    seen = Timeline.load(tmp_path / "seen.jsonl.gz")
    assert list(seen.encode_jsonl()) == [*session.timeline.encode_jsonl()][: len(seen)]
    assert len(seen) > 100


def test_what_comes_faster_than_time_is_a_file() -> None:
    pipe = Pipe(KILL)
    Thread(target=pipe.end, daemon=True).start()
    recording = LiveSession(CaptureLoader([pipe.path]), time.monotonic).wait_for_start()
    assert recording is not None
    assert recording.summary == load_recording([KILL]).summary
    with pytest.raises(CaptureError, match="neither text nor a capture"):
        LiveSession(CaptureLoader(["/dev/zero"]), time.monotonic).wait_for_start()

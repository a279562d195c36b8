"""Tests for opening a large capture before it is fully loaded."""

from pathlib import Path
from threading import enumerate as threads

import pytest

from tests.recording.capture_files import read_frames, write_frames
from tests.recording.recordings import DATA
from totemviz.events.status import Part, State
from totemviz.recording.input_files import InputOpener
from totemviz.session.session import Session
from totemviz.session.storage.input_loading import open_session
from totemviz.units import SECOND


def _open_session(path: Path, *, load_fully: bool = False) -> Session:
    with InputOpener() as opener:
        return open_session(opener.open_inputs([str(path)]), load_fully=load_fully)


@pytest.mark.parametrize("moved_ns", [0, SECOND])
def test_partial_capture_opens_at_the_anomaly_and_keeps_its_position(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, moved_ns: int
) -> None:
    frames = read_frames(DATA / "kill-pve1.pcap.gz")
    (began_s, first) = frames[0]
    noise_count = 60  # Add unrelated traffic before corosync starts.
    noise = [(began_s - 1 + index / 1000, first[:42] + bytes(len(first) - 42)) for index in range(noise_count)]
    path = write_frames(tmp_path / "kill.pcap", [*noise, *frames])
    full_session = _open_session(path)
    monkeypatch.setattr("totemviz.session.capture_preview.LARGE_CAPTURE_BYTES", 0)
    monkeypatch.setattr("totemviz.session.capture_preview.PROBLEM_CONTEXT_NS", 0)
    monkeypatch.setattr("totemviz.recording.capture_loader._BATCH_SIZE", 50)
    monkeypatch.setattr("totemviz.recording.packets.pcap._PROGRESS_INTERVAL_FRAMES", 10)
    assert _open_session(path, load_fully=True).timeline.digest() == full_session.timeline.digest()
    session = _open_session(path)
    assert session.cursor.state.spans.get_state(3, Part.COROSYNC) is State.SILENT
    assert len(session.timeline) < len(full_session.timeline)
    assert session.is_growing and "start of the capture" in session.warning
    assert session.rewind(moved_ns)
    time_ns = session.cursor_time_ns
    session.grow()
    for thread in threads():
        if thread.name == "reading":
            thread.join()
    session.grow()
    assert not session.is_growing and not session.warning
    assert session.timeline.digest() == full_session.timeline.digest()
    assert session.cursor_time_ns == time_ns == full_session.cursor_time_ns - moved_ns
    assert session.build_report is not None and session.build_report() == full_session.build_report()

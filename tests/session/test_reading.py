"""A big capture is opened before all of it is read."""

from pathlib import Path
from threading import enumerate as threads

import pytest

from tests.replay.pcaps import frames_of, write_frames
from tests.replay.traces import DATA
from totemviz.session.inputs import Opener
from totemviz.session.session import Session
from totemviz.trace.events import NodeSilent
from totemviz.units import SECOND


def _opened(path: Path, *, waits: bool = False) -> Session:
    with Opener() as opener:
        return opener.files([str(path)]).session(waits=waits)


@pytest.mark.parametrize("moved_ns", [0, SECOND])
def test_it_opens_at_the_trouble_and_is_whole_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, moved_ns: int
) -> None:
    frames = frames_of(DATA / "kill-pve1.pcap.gz")
    (began_s, first), others = frames[0], 60  # until corosync starts there is other traffic
    noise = [(began_s - 1 + place / 1000, first[:42] + bytes(len(first) - 42)) for place in range(others)]
    path = write_frames(tmp_path / "kill.pcap", [*noise, *frames])
    whole = _opened(path)
    monkeypatch.setattr("totemviz.session.partial_capture.BIG_BYTES", 0)
    monkeypatch.setattr("totemviz.session.partial_capture.SETTLED_NS", 0)
    monkeypatch.setattr("totemviz.replay.loader._READ_AT_ONCE", 50)
    monkeypatch.setattr("totemviz.replay.capture.pcap._TELL_EVERY", 10)
    assert _opened(path, waits=True).timeline.digest() == whole.timeline.digest()
    session = _opened(path)
    assert session.cursor.event is not None and isinstance(session.cursor.event.body, NodeSilent)
    assert [nodeid for nodeid, node in session.cursor.view.nodes.items() if node.state == "SILENT"] == [3]
    assert len(session.timeline) < len(whole.timeline)
    assert session.grows and "beginning" in session.warning
    assert session.retreat(moved_ns)
    time_ns = session.cursor_time_ns
    session.grow()
    for thread in threads():
        if thread.name == "reading":
            thread.join()
    session.grow()
    assert not session.grows and not session.warning
    assert session.timeline.digest() == whole.timeline.digest()
    assert session.cursor_time_ns == time_ns == whole.cursor_time_ns - moved_ns
    assert session.told is not None and [*session.told(80)] == [*whole.told(80)]

"""Who was late, said by captures alone; and where they have a hole, nobody."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.replay.pcaps import frames_of, write_frames
from tests.replay.traces import DATA, KNET
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.loader import load_recording
from totemviz.trace.events import NodeSilent, NotRecorded
from totemviz.units import SECOND


@pytest.mark.parametrize(
    ("name", "node", "how", "seconds"),
    [
        ("still-pve1.pcap", 4, "stood still", 3),  # corosync stopped for 3.0 s; captured two nodes further
        ("kill-pve1.pcap.gz", 3, "ended", 20),
        ("delay-kill-pve1.pcap.gz", 2, "ended", 10),
        ("partition-pmxcfs-pve3.pcap.gz", 3, "cut off", 15),  # its own capture
    ],
)
def test_the_late_node_has_a_name(name: str, node: int, how: str, seconds: int) -> None:
    """What each node went through is known from the lab."""
    news = load_recording([DATA / name], Keys.load([DATA / "still.key"])).news
    (late,) = (event.body for event in news if isinstance(event.body, NodeSilent))
    assert (late.nodes, late.how, round(late.lasted_ns / SECOND)) == ((node,), how, seconds)


def test_a_hole_is_nobodys_fault(tmp_path: Path) -> None:
    frames = frames_of(KNET)
    begun_s = frames[0][0] + 6
    left = [(time_s, frame) for time_s, frame in frames if not begun_s < time_s < begun_s + 4]
    news = load_recording([write_frames(tmp_path / "hole", left)]).news
    (hole,) = (event.body for event in news if isinstance(event.body, NodeSilent | NotRecorded))
    assert isinstance(hole, NotRecorded)
    assert 4 <= hole.lasted_ns / SECOND < 5

"""No frame claims a recovery of a node that is about to be reset, or a group of nodes that can't reach each other."""

import pytest

from tests.oracle.claims import CLAIM_CHECKS
from tests.oracle.frames import iter_frames
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.model.steps.layers import Picture
from totemviz.units import SECOND


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "faults", "picture", "end_s"),
    [
        pytest.param(4, "fail_switch duration=55s at=20s", Picture.RING, 85, id="C recovers in time"),
        pytest.param(3, "partition nodes=2 at=5s; partition nodes=3 at=5s; heal at=68s", Picture.RACK, 74, id="heal"),
        pytest.param(6, "partition nodes=1,2 at=5s; partition nodes=3,4 at=5s", Picture.RACK, 14, id="three sides"),
    ],
)
def test_frames_agree_with_the_cluster(nodes, faults, picture, end_s):
    options = ClusterOptions(nodes=nodes, ha=True, fault=tuple(faults.split("; ")))
    frames = iter_frames(options, picture, end_s * SECOND)
    assert [mismatch for frame in frames for check in CLAIM_CHECKS for mismatch in check(frame)] == []

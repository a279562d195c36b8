"""Line-by-line comparison of simulated and recorded corosync logs.

The recordings are from three nodes with corosync 3.1.7 and udpu. They contain the default output, plus the TOTEM debug
lines about states and timers. Timestamps, PIDs, and host names are ignored, as are the lines in `EXCLUDED`.

In the kill scenario, the nodes start so close together that none forms a ring of one, as in the recording. The
partition scenario is compared only from the cut onward, because the recorded boot order was random.
"""

import pytest

from tests.sim.recorded_logs import (
    CASES,
    DATA,
    EXCLUDED,
    get_comparable_lines,
    get_simulated_lines,
    run_case,
)
from totemviz.events.logcatalog.matcher import COROSYNC
from totemviz.protocols.totem.effects import LogLevel
from totemviz.session.export.logfiles import iter_log_lines


@pytest.mark.parametrize(
    ("case", "node"),
    [
        ("kill", "pve1"),
        ("kill", "pve2"),
        ("kill", "pve3"),
        ("partition", "pve1"),
        ("partition", "pve2"),
        ("partition", "pve3"),
    ],
)
def test_simulated_log_matches_recording(case: str, node: str) -> None:
    expected, actual = get_comparable_lines(case, node)
    assert len(expected) >= 29
    if any("shut down" in line for line in expected):
        assert actual == expected
    else:  # The recording ends before the simulated log does.
        assert actual[: len(expected)] == expected


def test_excluded_lines_are_recorded_but_never_simulated() -> None:
    recordings = "".join(path.read_text(encoding="utf-8") for path in DATA.glob("*-pve?.log"))
    for fragment in EXCLUDED:
        assert fragment in recordings
        for case in CASES:
            assert not any(fragment in line for line in get_simulated_lines(case, "pve1"))


def test_default_verbosity_has_no_state_names() -> None:
    lines = [line.log for line in iter_log_lines(run_case("kill").timeline) if line.process == COROSYNC]
    assert lines
    assert not any("GATHER" in log.text or log.level is LogLevel.DEBUG for log in lines)

"""Tests for the format of exported log files."""

import re
from pathlib import Path

import pytest

from tests.sim.runs import run_cluster, seconds
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.session.export.logfiles import LogLine, format_log_line, iter_log_lines, write_logs
from totemviz.sim.interventions import KillPermanently, RestartService
from totemviz.sim.world import World

LINE_PATTERNS = {
    COROSYNC: re.compile(
        r"(?P<time>[A-Z][a-z]{2} [0-9]{2} [0-9:]{8}\.[0-9]{3}) \[(?P<pid>[0-9]+)\] (?P<node>\S+) corosync "
        r"(?P<level>\S+) +\[(?P<subsystem>[A-Z]+) *\] (?P<text>.*)"
    ),
    PMXCFS: re.compile(
        r"(?P<time>[A-Z][a-z]{2} [ 0-9][0-9] [0-9:]{8}) (?P<node>\S+) pmxcfs\[(?P<pid>[0-9]+)\]: "
        r"\[(?P<subsystem>[a-z]+)\] (?P<level>[a-z]+): (?P<text>.*)"
    ),
}


@pytest.fixture(scope="module")
def world() -> World:
    return run_cluster(15, KillPermanently(at=seconds(5), node=3))


def make_line(log: Log, process: str = COROSYNC, time_ns: int = 0) -> LogLine:
    return LogLine(time_ns, "pve2", process, 16245, log)


# The corosync format is taken from a recorded log. 1795384396 is Nov 22 21:53:16 UTC.
@pytest.mark.parametrize(
    ("log", "process", "time_ns", "expected"),
    [
        (
            Log(LogLevel.NOTICE, "MAIN", "Completed service synchronization, ready to provide service."),
            COROSYNC,
            798_999_999,
            "Nov 22 21:53:16.798 [16245] pve2 corosync notice  [MAIN  ] "
            "Completed service synchronization, ready to provide service.",
        ),
        (
            Log(LogLevel.DEBUG, "TOTEM", "got commit token"),
            COROSYNC,
            0,
            "Nov 22 21:53:16.000 [16245] pve2 corosync debug   [TOTEM ] got commit token",
        ),
        (
            Log(LogLevel.WARNING, "QUORUM", "x"),
            COROSYNC,
            9 * 86_400 * 10**9,
            "Dec 01 21:53:16.000 [16245] pve2 corosync warning [QUORUM] x",
        ),
        (
            Log(LogLevel.CRITICAL, "dcdb", "leaving CPG group"),
            PMXCFS,
            9 * 86_400 * 10**9,
            "Dec  1 21:53:16 pve2 pmxcfs[16245]: [dcdb] crit: leaving CPG group",
        ),
    ],
)
def test_lines_have_the_format_of_their_daemon(log: Log, process: str, time_ns: int, expected: str) -> None:
    assert format_log_line(make_line(log, process, time_ns), 1795384396) == expected


def test_written_files_contain_every_log_line(world: World, tmp_path: Path) -> None:
    paths = write_logs(world.timeline, tmp_path / "new" / "logs", EPOCH_S)
    assert [path.name for path in paths] == [
        f"{process}-pve{node}.log" for process in (COROSYNC, PMXCFS) for node in (1, 2, 3)
    ]
    all_lines = list(iter_log_lines(world.timeline))
    for path in paths:
        process, node = path.stem.split("-")
        matches = [LINE_PATTERNS[process].fullmatch(written) for written in path.read_text().splitlines()]
        expected = [log_line for log_line in all_lines if (log_line.process, log_line.node) == (process, node)]
        assert len(matches) == len(expected) > 0
        for match, log_line in zip(matches, expected, strict=True):
            assert match is not None
            assert match["node"] == node
            assert (match["level"], match["subsystem"], match["text"]) == (
                log_line.log.level, log_line.log.subsystem, log_line.log.text,
            )  # fmt: skip
        times = [match["time"] for match in matches if match]
        assert times == sorted(times)
        assert len({match["pid"] for match in matches if match}) == 1


def test_pids_change_at_a_restart_and_differ_between_daemons() -> None:
    world = run_cluster(8, RestartService(at=seconds(5), node=3, process=PMXCFS))
    lines = [line for line in iter_log_lines(world.timeline) if line.process in (COROSYNC, PMXCFS)]
    before = {(line.node, line.process, line.pid) for line in lines if line.time_ns < seconds(5)}
    assert len({pid for _, _, pid in before}) == len(before) == 6
    [(node, process, pid)] = {(line.node, line.process, line.pid) for line in lines} - before
    assert (node, process) == ("pve3", PMXCFS)
    assert pid not in {pid for _, _, pid in before}

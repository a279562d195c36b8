"""Helpers that make recorded and simulated log lines comparable."""

import re
from functools import cache
from pathlib import Path

import msgspec

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, apply_quirks
from tests.paths import TESTS
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from totemviz.events.logcatalog.matcher import COROSYNC
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.recording.input_files import load_conf
from totemviz.session.export.logfiles import format_log_line, iter_log_lines
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import (
    CutLinks,
    KillPermanently,
    RestoreLinks,
    SetLinkDelay,
    StartNode,
    StopClusterServices,
)
from totemviz.sim.scenario import NetworkSpec, Scenario, StartSpec
from totemviz.sim.world import World
from totemviz.units import Duration

DATA = Path(__file__).parent / "data"
LAB = TESTS / "protocols/corosync/data/lab-3-nodes-udpu.conf"
LINE = re.compile(r"[A-Z][a-z]{2} [0-9]{2} \S+ \[[0-9]+\] \S+ corosync (?P<rest>.*)")
COMPARED_DEBUG = re.compile(
    r"debug   \[TOTEM \] (entering |The token was lost|The consensus|Creating commit token|got commit token|"
    r"Token Timeout|Token warning|token hold|join \(|downcheck|waiting_trans_ack)"
)
EXCLUDED = {  # Recorded lines that aren't simulated, with the reason.
    "Could not increase RLIMIT_MEMLOCK": "no memory to lock",
    "Denied connection, is not ready": "libqb's line about the socket of a client that comes too early",
}
REPLACED = {  # Text that varies between runs of a real cluster.
    r"received in [0-9]+ ms $": "received in N ms ",  # The real timer is sometimes a few milliseconds late.
}


def seconds(value: float) -> Duration:
    return Duration(round(value * 1e9))


CASES: dict[str, tuple[Scenario, float]] = {
    "kill": (
        Scenario(
            host_model=HostModel.MEASURED,
            start=StartSpec(stagger=seconds(1.5e-6), pmxcfs_delay=seconds(1.3)),
            network=NetworkSpec(delay=seconds(1e-6)),
            interventions=(
                KillPermanently(at=seconds(7.38), node=3),
                SetLinkDelay(at=seconds(20), delay=seconds(5e-5)),
                StartNode(at=seconds(27.31), node=3),
                StopClusterServices(at=seconds(40.5), node=1),
            ),
        ),
        45,
    ),
    "partition": (
        Scenario(
            host_model=HostModel.MEASURED,
            start=StartSpec(stagger=seconds(1e-5), pmxcfs_delay=seconds(1.3)),
            interventions=(CutLinks(at=seconds(7.466), nodes=(3,)), RestoreLinks(at=seconds(22.567))),
        ),
        35,
    ),
}


@cache
def run_case(case: str) -> World:
    scenario, until_s = CASES[case]
    conf = apply_quirks(load_conf(LAB), COROSYNC_3_1_QUIRKS)
    world = World(msgspec.structs.replace(scenario, quirks=COROSYNC_3_1_QUIRKS, pmxcfs_quirks=PMXCFS_9_1_6), conf)
    world.run_until(int(seconds(until_s)))
    return world


def normalize_line(line: str) -> str | None:
    """Return the part of a log line that is compared, or None if the line is skipped."""
    match = LINE.fullmatch(line)
    assert match is not None, line
    rest: str = match["rest"]
    if any(fragment in rest for fragment in EXCLUDED) or (rest.startswith("debug") and not COMPARED_DEBUG.match(rest)):
        return None
    for pattern, fragment in REPLACED.items():
        rest = re.sub(pattern, fragment, rest)
    return rest


def get_simulated_lines(case: str, node: str) -> list[str]:
    run = run_case(case)
    return [
        format_log_line(line, EPOCH_S)
        for line in iter_log_lines(run.timeline, debug=True)
        if line.process == COROSYNC and line.node == node
    ]


def get_recorded_lines(case: str, node: str) -> list[str]:
    """Return the normalized lines of a recorded log."""
    lines = (DATA / f"{case}-{node}.log").read_text(encoding="utf-8").splitlines()
    return [line for line in map(normalize_line, lines) if line is not None]


def get_comparable_lines(case: str, node: str) -> tuple[list[str], list[str]]:
    """Return the recorded lines, and the simulated lines starting at the first recorded line."""
    expected = get_recorded_lines(case, node)
    actual = [line for line in map(normalize_line, get_simulated_lines(case, node)) if line is not None]
    return expected, actual[actual.index(expected[0]) :]

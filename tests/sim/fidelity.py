"""Comparison of simulated measurements with those of a real cluster.

Run `python -m tests.update_golden timing real-and-simulated` to regenerate `data/timing-results.md`, and the section of
the manual that summarizes it. The prose of that section is in `data/timing.md`.

The real values come from recordings of corosync 3.1.7, libknet 1.25, and pmxcfs 9.1.6, with three or five nodes in
network namespaces on two shared cores. Deterministic values must agree within 2%, and statistical values within 15%.
Values that depend on the speed of the machine are shown but not compared.
"""

import statistics
from collections.abc import Callable
from functools import cache
from itertools import pairwise
from pathlib import Path
from string import Template

import msgspec

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS
from tests.ha.recorded import RECORDINGS_DIRECTORY, TOLERANCE_S
from tests.ha.recorded import format_table as ha_table
from tests.interop.qdevice_recorder import load_recording
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.qdevice_cases import format_table as device_table
from tests.sim.recorded_logs import get_comparable_lines, get_recorded_lines
from tests.sim.runs import find_events, make_lab_cluster, run_lab_cluster, run_older_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.pmxcfs.effects import ChangeQueued
from totemviz.protocols.totem.config import Transport
from totemviz.protocols.totem.effects import (
    MembershipInstalled,
    RetransmitChecked,
    StateEntered,
    TokenPassed,
    TokenReceived,
    TokenReleased,
)
from totemviz.sim import interventions as do
from totemviz.sim.host.host import COROSYNC_DELAY_NS
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import HaSpec, NetworkSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World

DATA = Path(__file__).parent / "data"
TABLE_PATH = DATA / "timing-results.md"
MAIN_ROWS = (
    "| idle | rotation of",
    "| kill | kill to",
    "| kill, restart, leave |",
    "| 50 ms delay | file",
    "| disk hangs, B restarts after 3 s |",
    "| idle disk hangs",
)
"""The beginnings of the compared rows that the manual shows."""

MAIN_HA_ROWS = (
    "| a-cut-off | pve3 ",
    "| a-cut-off | vm:",
    "| b-power-cut | vm:",
    "| c-master-power-cut | vm:",
    "| l-clock-set-back | vm:",
)
MS = 1e6
DETERMINISTIC = 0.02
STATISTICAL = 0.15


class Measurement(msgspec.Struct, frozen=True):
    """A real measurement and the function that simulates it.

    If `tolerance` is 0, the values aren't compared, and `reason` explains why.
    """

    scenario: str
    quantity: str
    unit: str
    real: float
    measure: Callable[[], float]
    tolerance: float = DETERMINISTIC
    reason: str = ""


@cache
def run_named(name: str) -> World:
    """Run a scenario from `_scenarios` by name. The result is cached."""
    until_s, interventions, nodes, delay_s = _scenarios()[name]
    transport = Transport.KNET if name.startswith("disk hangs") else Transport.UDPU
    return run_lab_cluster(
        until_s, *interventions, nodes=nodes, transport=transport, network=NetworkSpec(delay=seconds(delay_s))
    )


@cache
def _time_after_visit_s(node: int, after_s: float, later_s: float, nodes: int = 3) -> float:
    """Return the time `later_s` after a node's first token visit that follows `after_s`.

    This reproduces the token position at which the recorded fault occurred.
    """
    probe = run_lab_cluster(after_s + 2, nodes=nodes)
    return (
        next(e.time_ns for e, _ in find_events(probe.timeline, TokenReceived, node=node, after_s=after_s)) / 1e9
        + later_s
    )


def _kill_s() -> float:
    return _time_after_visit_s(1, 5, 0.241)


def _stop_s(nodes: int = 3) -> float:
    return _time_after_visit_s(2, 5, 0.001, nodes)


def _slow_write_s() -> float:
    """Return a time just after the token has left node 2 on a slow network, as between back-to-back writes."""
    probe = run_lab_cluster(8, network=NetworkSpec(delay=seconds(0.05)))
    return find_events(probe.timeline, TokenReceived, node=2, after_s=6)[0][0].time_ns / 1e9 + 0.001


ScenarioSpec = tuple[float, tuple[do.AnyIntervention, ...], int, float]
_LAN_DELAY_S = 0.00005


@cache
def _scenarios() -> dict[str, ScenarioSpec]:
    return {
        "idle": (30, (), 3, _LAN_DELAY_S),
        "idle, 5 nodes": (40, (), 5, _LAN_DELAY_S),
        "lone message": (
            12,
            (do.WriteFile(at=seconds(5), node=2, path="x", content="", replace=False),),
            3,
            _LAN_DELAY_S,
        ),
        "kill": (
            40,
            (do.KillPermanently(at=seconds(_kill_s()), node=3), do.StartNode(at=seconds(30), node=3)),
            3,
            _LAN_DELAY_S,
        ),
        "partition": (40, (do.CutLinks(at=seconds(5), nodes=(3,)), do.RestoreLinks(at=seconds(25))), 3, _LAN_DELAY_S),
        "lost message": (
            12,
            (do.DropMessage(at=seconds(5), target=3), do.WriteFile(at=seconds(5.5), node=1, path="x", replace=False)),
            3,
            _LAN_DELAY_S,
        ),
        "50 ms delay": (20, (do.WriteFile(at=seconds(_slow_write_s()), node=2, path="x", replace=True),), 3, 0.05),
        "cold boot": (3, (), 3, _LAN_DELAY_S),
        "stop 0.5 s": (12, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(0.5)),), 3, _LAN_DELAY_S),
        "stop 1 s": (12, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(1)),), 3, _LAN_DELAY_S),
        "stop 4 s": (20, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(4)),), 3, _LAN_DELAY_S),
        "stop 2 s": (12, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(2)),), 3, _LAN_DELAY_S),
        "stop 3 s": (12, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(3)),), 3, _LAN_DELAY_S),
        "stop 3.5 s": (20, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(3.5)),), 3, _LAN_DELAY_S),
        "stop 5 s": (20, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(5)),), 3, _LAN_DELAY_S),
        "stop 10 s": (30, (do.PauseProcess(at=seconds(_stop_s()), node=2, duration=seconds(10)),), 3, _LAN_DELAY_S),
        "stop 2 s, 5 nodes": (
            20,
            (do.PauseProcess(at=seconds(_stop_s(5)), node=2, duration=seconds(2)),),
            5,
            _LAN_DELAY_S,
        ),
        "disk hangs, B restarts after 3 s": (20, _make_hung_disk_interventions(3), 3, _LAN_DELAY_S),
        "disk hangs, B restarts after 30 s": (50, _make_hung_disk_interventions(30), 3, _LAN_DELAY_S),
        "stop 6 s, 5 nodes": (
            25,
            (do.PauseProcess(at=seconds(_stop_s(5)), node=2, duration=seconds(6)),),
            5,
            _LAN_DELAY_S,
        ),
    }


def _make_hung_disk_interventions(later_s: float) -> tuple[do.AnyIntervention, ...]:
    """Return interventions that hang C's disk at 5 s, and restart corosync on B `later_s` later."""
    return (
        do.InjectDiskFault(at=seconds(5), node=3, fault="stuck"),
        do.StopClusterServices(at=seconds(5 + later_s), node=2),
        do.StartNode(at=seconds(6 + later_s), node=2),
    )


HUNG_S = 25.5
HUNG_SEEDS = range(1, 11)


@cache
def run_hung_disk_with_ha(seed: int, *more: do.AnyIntervention) -> World:
    """Run three nodes with HA, and hang C's disk at `HUNG_S`. As in the recording, B has no guest."""
    hang = do.InjectDiskFault(at=seconds(HUNG_S), node=3, fault="stuck")
    ha = HaSpec((1, 3), seconds(0))
    return run_older_cluster(HUNG_S + 90, hang, *more, host_model=HostModel.MEASURED, seed=seed, ha=ha)


def measure_after_hang_s(seed: int, kind: type, node: int = 3) -> float:
    """Return the seconds from the disk hang to a node's first event of a given type."""
    return find_events(run_hung_disk_with_ha(seed).timeline, kind, node, after_s=HUNG_S)[0][0].time_ns / 1e9 - HUNG_S


def _hung_median_s(kind: type, node: int = 3) -> float:
    return statistics.median(measure_after_hang_s(seed, kind, node) for seed in HUNG_SEEDS)


def _back_after_backup_s() -> float:
    """Return C's median rejoin time after a 5 s freeze while a backup reads its USB stick."""
    pause = do.PauseProcess(at=seconds(5), node=3, process="host", duration=seconds(5))
    load = do.AddDiskLoad(at=seconds(5), node=3, duration=seconds(35))
    stick = {"default": "nvme", "3": "usb-stick"}
    worlds = [run_lab_cluster(25, load, pause, transport=Transport.KNET, seed=seed, disks=stick) for seed in HUNG_SEEDS]
    rings = [find_events(world.timeline, MembershipInstalled, 3, after_s=10)[0][0].time_ns for world in worlds]
    return statistics.median(rings) / 1e9 - 10


def _visits(name: str, node: int, after_s: float) -> list[int]:
    return [
        event.time_ns for event, _ in find_events(run_named(name).timeline, TokenReceived, node=node, after_s=after_s)
    ]


def _gap_ms(times: list[int]) -> float:
    return statistics.median(later - earlier for earlier, later in pairwise(times)) / MS


def _rings(name: str, after_s: float, node: int | None = None) -> list[tuple[float, tuple[int, ...]]]:
    installed = find_events(run_named(name).timeline, MembershipInstalled, node=node, after_s=after_s)
    return [(event.time_ns / 1e9, body.members) for event, body in installed]


def _idle_disk_s() -> float:
    """Return the seconds from C's blocking to the new membership, on a hung disk with no other writers.

    On such a disk, the first ring ID file is written, and only the second one blocks.
    """
    scenario = Scenario(
        interventions=_make_hung_disk_interventions(3),
        cluster=make_lab_cluster(),
        quirks=COROSYNC_3_1_QUIRKS,
        pmxcfs_quirks=PMXCFS_9_1_6,
    )
    world = World(scenario, build_cluster_conf(scenario))
    journal = world.hosts[3].disk.journal
    journal.commit_ns = None
    journal.create_ns = seconds(8)
    world.run_until(seconds(35))
    blocked = find_events(world.timeline, ev.ProcessBlocked, node=3)[0][0].time_ns
    formed = next(
        e.time_ns for e, body in find_events(world.timeline, MembershipInstalled, 1, 10) if body.members == (1, 2)
    )
    return (formed - blocked) / 1e9


def _gathers(name: str, node: int) -> list[float]:
    entered = find_events(run_named(name).timeline, StateEntered, node=node, after_s=4)
    return [event.time_ns / 1e9 for event, body in entered if body.state == "GATHER"]


def _last_token_s(name: str, node: int, before_s: float) -> float:
    return max(time for time in _visits(name, node, 0) if time < before_s * 1e9) / 1e9


def _token_retransmit_interval_ms() -> float:
    released = find_events(run_named("kill").timeline, TokenReleased, node=2, after_s=_kill_s())
    return _gap_ms([event.time_ns for event, body in released if body.reason == "retransmit timeout"][:4])


def _count_token_retransmits() -> float:
    """Return how often a node retransmits the token before it declares the token lost."""
    released = find_events(run_named("kill").timeline, TokenReleased, node=2, after_s=_kill_s())
    lost_ns = _gathers("kill", 2)[0] * 1e9
    return sum(body.reason == "retransmit timeout" and event.time_ns < lost_ns for event, body in released)


def _count_recorded_lines(case: str) -> int:
    """Return the total number of compared lines in the three recorded logs."""
    return sum(len(get_recorded_lines(case, f"pve{node}")) for node in (1, 2, 3))


def _count_matching_lines(case: str) -> float:
    """Return how many recorded lines the simulated nodes log at the same position."""
    pairs = [get_comparable_lines(case, f"pve{node}") for node in (1, 2, 3)]
    return sum(a == b for expected, simulated in pairs for a, b in zip(expected, simulated, strict=False))


def _joins_ms() -> float:
    lost_s, expired_s = _gathers("kill", 1)[:2]
    joins = [
        event.time_ns
        for event, body in find_events(run_named("kill").timeline, ev.DatagramSent, node=1)
        if body.kind == "memb_join" and lost_s * 1e9 < event.time_ns < expired_s * 1e9
    ]
    return _gap_ms(joins)


def _free_rotations() -> float:
    passes = [body for _, body in find_events(run_named("lone message").timeline, TokenPassed, node=1, after_s=5.0002)]
    return next(i for i, body in enumerate(passes) if body.held)


def _requested_at_visit() -> float:
    checks = [
        body for _, body in find_events(run_named("lost message").timeline, RetransmitChecked, node=3, after_s=5.5)
    ]
    seen = [body for body in checks if body.missing or body.requested]
    return next(i for i, body in enumerate(seen, start=1) if body.requested)


def _ring_step() -> float:
    seqs = [body.ring_id.seq for _, body in find_events(run_named("kill").timeline, MembershipInstalled, node=1)]
    return seqs[-2] - seqs[-3]


def _write_ms() -> float:
    ((_, body),) = find_events(run_named("50 ms delay").timeline, ev.WriteFinished)
    return body.took_ns / MS


def _rejoin_after_sigcont_ms(name: str, stop_s: float, nodes: int) -> float:
    """Return the milliseconds from SIGCONT to the membership that includes all nodes."""
    return (
        max(time for time, members in _rings(name, 5) if len(members) == nodes) * 1e3 - (_stop_s(nodes) + stop_s) * 1e3
    )


def _boot_ms() -> float:
    timeline = run_named("cold boot").timeline
    first = next(event.time_ns for event, body in find_events(timeline, ev.DatagramSent) if body.kind == "memb_join")
    return (max(e.time_ns for e, b in find_events(timeline, MembershipInstalled) if len(b.members) == 3) - first) / MS


def _sends_per_message() -> float:
    sends = find_events(run_named("lone message").timeline, ev.DatagramSent, node=2, after_s=5)
    return sum(body.kind == "orf_token" and event.time_ns < 5.1e9 for event, body in sends)


def _messages_per_replace() -> float:
    return len(find_events(run_named("50 ms delay").timeline, ChangeQueued))


MEASUREMENTS = (
    Measurement(
        "cold boot",
        "first join to a membership of three nodes",
        "ms",
        14,
        _boot_ms,
        0,
        "depends on how fast the daemons start",
    ),
    Measurement("writes", "messages per file written and renamed", "", 3, _messages_per_replace),
    Measurement("writes", "tokens sent per node after a single message", "", 34.5, _sends_per_message, 0.08),
    Measurement("stop 0.5 s", "new memberships", "", 0, lambda: len(_rings("stop 0.5 s", 5))),
    Measurement("stop 1 s", "new memberships", "", 0, lambda: len(_rings("stop 1 s", 5))),
    Measurement("stop 2 s", "new memberships", "", 0, lambda: len(_rings("stop 2 s", 5))),
    Measurement("stop 3 s", "new memberships", "", 0, lambda: len(_rings("stop 3 s", 5))),
    Measurement("idle", "rotation of an idle ring", "ms", 685.4, lambda: _gap_ms(_visits("idle", 1, 10))),
    Measurement("idle", "rotations per second", "1/s", 1.46, lambda: 1000 / _gap_ms(_visits("idle", 1, 10))),
    Measurement(
        "idle, 5 nodes", "hold time of an idle ring", "ms", 932, lambda: _gap_ms(_visits("idle, 5 nodes", 1, 10))
    ),
    Measurement("lone message", "free rotations before the hold", "rotations", 30, _free_rotations, 0.05),
    Measurement("lost message", "token visits before a missing message is requested", "visits", 5, _requested_at_visit),
    Measurement("kill", "retransmits of the token by a node", "", 3, _count_token_retransmits),
    Measurement("kill", "between retransmits of the token", "ms", 869, _token_retransmit_interval_ms),
    Measurement(
        "kill",
        "last token received to token loss",
        "ms",
        3650,
        lambda: (_gathers("kill", 1)[0] - _last_token_s("kill", 1, _kill_s())) * 1e3,
    ),
    Measurement("kill", "between joins", "ms", 50.3, _joins_ms),
    Measurement(
        "kill",
        "token loss to consensus timeout",
        "ms",
        4380,
        lambda: (_gathers("kill", 1)[1] - _gathers("kill", 1)[0]) * 1e3,
    ),
    Measurement("kill", "kill to a membership of two nodes", "s", 7.79, lambda: _rings("kill", 6)[0][0] - _kill_s()),
    Measurement("kill", "step of the ring sequence", "", 4, _ring_step),
    Measurement(
        "kill, restart, leave",
        "matching log lines, in order, on three nodes",
        "",
        _count_recorded_lines("kill"),
        lambda: _count_matching_lines("kill"),
        1e-9,
    ),
    Measurement(
        "partition, heal",
        "matching log lines, in order, on three nodes",
        "",
        _count_recorded_lines("partition"),
        lambda: _count_matching_lines("partition"),
        1e-9,
    ),
    Measurement(
        "restart",
        "start to a membership of three nodes",
        "ms",
        170,
        lambda: (_rings("kill", 30)[-1][0] - 30) * 1e3 - COROSYNC_DELAY_NS / MS,
        0,
        "mostly the loading time of the real daemon",
    ),
    Measurement(
        "partition",
        "partition to the isolated node's own membership",
        "s",
        8.03,
        lambda: _rings("partition", 6, 3)[0][0] - _last_token_s("partition", 3, 5),
    ),
    Measurement(
        "partition",
        "heal to a membership of three nodes, at most",
        "s",
        0.7,
        lambda: _rings("partition", 25)[-1][0] - 25,
        0,
        "the wait for the next merge detect, which is 0 to 0.7 s",
    ),
    Measurement("50 ms delay", "rotation", "ms", 150, lambda: _gap_ms(_visits("50 ms delay", 1, 8)[:20])),
    Measurement("50 ms delay", "file written and renamed", "ms", 454, _write_ms, STATISTICAL),
    Measurement("stop 3.5 s", "new memberships", "", 0, lambda: len(_rings("stop 3.5 s", 5))),
    Measurement(
        "stop 4 s",
        "SIGCONT to a new membership of the same nodes",
        "ms",
        1.3,
        lambda: _rejoin_after_sigcont_ms("stop 4 s", 4, 3),
        0,
        "depends on CPU speed, because no timer is involved",
    ),
    Measurement(
        "stop 5 s",
        "SIGCONT to a new membership of the same nodes",
        "ms",
        1.3,
        lambda: _rejoin_after_sigcont_ms("stop 5 s", 5, 3),
        0,
        "depends on CPU speed, because no timer is involved",
    ),
    Measurement(
        "stop 10 s", "pause to the removal of the node", "s", 8.0, lambda: _rings("stop 10 s", 5)[0][0] - _stop_s()
    ),
    Measurement(
        "stop 10 s",
        "SIGCONT to a membership of three nodes",
        "ms",
        50,
        lambda: _rejoin_after_sigcont_ms("stop 10 s", 10, 3),
        0.05,
    ),
    Measurement(
        "disk hangs, B restarts after 3 s",
        "hang to the membership of A and B",
        "s",
        11.43,
        lambda: _rings("disk hangs, B restarts after 3 s", 9, 2)[-1][0] - 5,
        0.05,
    ),
    Measurement(
        "disk hangs, B restarts after 30 s",
        "hang to the membership of A and B",
        "s",
        38.34,
        lambda: _rings("disk hangs, B restarts after 30 s", 36, 2)[-1][0] - 5,
        0.02,
    ),
    Measurement(
        "idle disk hangs, B restarts",
        "C's wait to the membership of A and B (8.0 s in 13 of 28 real runs, when two timers expired together)",
        "s",
        16.8,
        _idle_disk_s,
        0.02,
    ),
    Measurement(
        "disk hangs, HA",
        "hang to the first blocked change, median of 10",
        "s",
        4.4,
        lambda: _hung_median_s(ev.ProcessBlocked),
        0,
        "random, 0.9 to 7.7 s in ten real runs",
    ),
    Measurement("disk hangs, HA", "hang to reset, median of 10", "s", 69, lambda: _hung_median_s(ev.NodeFenced), 0.05),
    Measurement(
        "disk hangs, HA",
        "hang to a membership of two nodes, median of 10",
        "s",
        76,
        lambda: _hung_median_s(MembershipInstalled, 1),
        0.05,
    ),
    Measurement(
        "stop 5 s, then a backup",
        "SIGCONT to a membership of three nodes, median of 10",
        "s",
        2.4,
        _back_after_backup_s,
        0,
        "depends on the disk: 2.0 to 2.9 s in four real runs, 11.5 s in one",
    ),
    Measurement("stop 2 s, 5 nodes", "new memberships", "", 0, lambda: len(_rings("stop 2 s, 5 nodes", 5))),
    Measurement(
        "stop 6 s, 5 nodes",
        "SIGCONT to a new membership of the same nodes",
        "ms",
        0,
        lambda: _rejoin_after_sigcont_ms("stop 6 s, 5 nodes", 6, 5),
        0,
        "below the resolution of the recording",
    ),
)


def is_within_tolerance(measurement: Measurement, simulated: float) -> bool:
    """Return whether a simulated value is close enough to the real one, or isn't compared."""
    return not measurement.tolerance or abs(simulated - measurement.real) <= measurement.tolerance * max(
        abs(measurement.real), 1e-9
    )


def format_table() -> str:
    """Return the comparison of all measurements as Markdown."""
    lines = [
        "# Timing results",
        "",
        "`assets/docs/accuracy/real-and-simulated.md` describes the method."
        " To regenerate this file, run `python -m tests.update_golden timing`.",
        "",
        "| Scenario | Measurement | Real | Simulated | Tolerance |",
        "|---|---|---:|---:|---|",
    ]
    for measurement in MEASUREMENTS:
        simulated = measurement.measure()
        tolerance = f"{measurement.tolerance:.0%}" if measurement.tolerance else f"not compared: {measurement.reason}"
        unit = f" {measurement.unit}" if measurement.unit else ""
        lines.append(
            f"| {measurement.scenario} | {measurement.quantity} | {measurement.real:g}{unit} "
            f"| {simulated:.4g}{unit} | {tolerance} |"
        )
    return "\n".join(lines) + "\n"


def format_section() -> str:
    """Return the manual's section "Measured times", with the rows that are saved in `TABLE_PATH`."""
    rows = TABLE_PATH.read_text(encoding="utf-8").splitlines()
    return Template((DATA / "timing.md").read_text(encoding="utf-8").rstrip()).substitute(
        compared=sum(bool(measurement.tolerance) for measurement in MEASUREMENTS),
        main="\n".join(row for row in rows if row.startswith(MAIN_ROWS)),
        not_compared=sum(not measurement.tolerance for measurement in MEASUREMENTS),
        backup=next(row for row in rows if row.startswith("| stop 5 s, then a backup |")),
        recordings=len(list(RECORDINGS_DIRECTORY.iterdir())),
        tolerance=f"{TOLERANCE_S:g}",
        ha="\n".join(row for row in rows if row.startswith(MAIN_HA_ROWS)),
        cases=len(load_recording()),
    )


if __name__ == "__main__":
    TABLE_PATH.write_text(format_table() + ha_table() + device_table(), encoding="utf-8")

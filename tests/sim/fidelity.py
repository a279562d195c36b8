"""Figures of the real cluster beside the simulated ones. ``python -m tests.sim.fidelity`` writes assets/fidelity.md.

The real figures are from recordings of corosync 3.1.7 with pmxcfs 9.1.6 (three or five nodes in network namespaces,
two shared cores). Deterministic figures (timers, counts) must agree within 2 %, statistical ones within 15 %; where the
real figure is the speed of a machine and not the protocol's, it is shown and not compared.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable
from functools import cache
from itertools import pairwise
from pathlib import Path

import msgspec

from tests.ha.recorded import table as ha_table
from tests.sim.device import table as device_table
from tests.sim.runs import found, lab, lab_run, run, seconds
from tests.sim.test_recorded_logs import compared, recorded
from totemviz.pmxcfs.effects import ChangeQueued
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import HaSpec, NetworkSpec, Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.totem.effects import (
    MembershipInstalled,
    RetransmitChecked,
    StateEntered,
    TokenPassed,
    TokenReceived,
    TokenReleased,
)
from totemviz.trace import events as ev

TABLE = Path(__file__).parents[2] / "assets" / "fidelity.md"
MS = 1e6
DETERMINISTIC, STATISTICAL = 0.02, 0.15


class Figure(msgspec.Struct, frozen=True):
    """One line: what is measured, its unit, the real value, ours; ``tolerance`` 0 = shown, not compared (``why``)."""

    scenario: str
    what: str
    unit: str
    real: float
    measure: Callable[[], float]
    tolerance: float = DETERMINISTIC
    why: str = ""


@cache
def run_named(name: str) -> World:
    """One of the stories below, run once for all who ask."""
    until_s, interventions, nodes, delay_s = _scenarios()[name]
    return lab_run(until_s, *interventions, nodes=nodes, network=NetworkSpec(delay=seconds(delay_s)))


@cache
def _after_visit(node: int, after_s: float, later_s: float, nodes: int = 3) -> float:
    """``later_s`` after the node's first token visit after a moment: the phase in which the real thing happened."""
    probe = lab_run(after_s + 2, nodes=nodes)
    return next(e.time_ns for e, _ in found(probe.timeline, TokenReceived, node=node, after_s=after_s)) / 1e9 + later_s


def _kill_s() -> float:
    return _after_visit(1, 5, 0.241)


def _stop_s(nodes: int = 3) -> float:
    return _after_visit(2, 5, 0.001, nodes)


Story = tuple[float, tuple[do.AnyIntervention, ...], int, float]
_FAST = 0.00005


@cache
def _scenarios() -> dict[str, Story]:
    return {
        "idle": (30, (), 3, _FAST),
        "idle, 5 nodes": (40, (), 5, _FAST),
        "lone message": (12, (do.Write(at=seconds(5), node=2, path="x", content=""),), 3, _FAST),
        "kill": (40, (do.Kill(at=seconds(_kill_s()), node=3), do.Restart(at=seconds(30), node=3)), 3, _FAST),
        "partition": (40, (do.Cut(at=seconds(5), nodes=(3,)), do.Heal(at=seconds(25))), 3, _FAST),
        "lost message": (
            12,
            (do.DropMessage(at=seconds(5), target=3), do.Write(at=seconds(5.5), node=1, path="x")),
            3,
            _FAST,
        ),
        "50 ms delay": (20, (do.Write(at=seconds(8), node=2, path="x", replace=True),), 3, 0.05),
        "cold boot": (3, (), 3, _FAST),
        "stop 0.5 s": (12, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(0.5)),), 3, _FAST),
        "stop 1 s": (12, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(1)),), 3, _FAST),
        "stop 4 s": (20, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(4)),), 3, _FAST),
        "stop 2 s": (12, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(2)),), 3, _FAST),
        "stop 3 s": (12, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(3)),), 3, _FAST),
        "stop 3.5 s": (20, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(3.5)),), 3, _FAST),
        "stop 5 s": (20, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(5)),), 3, _FAST),
        "stop 10 s": (30, (do.Pause(at=seconds(_stop_s()), node=2, duration=seconds(10)),), 3, _FAST),
        "stop 2 s, 5 nodes": (20, (do.Pause(at=seconds(_stop_s(5)), node=2, duration=seconds(2)),), 5, _FAST),
        "disk hangs, B restarts after 3 s": (20, _hung_disk(3), 3, _FAST),
        "disk hangs, B restarts after 30 s": (50, _hung_disk(30), 3, _FAST),
        "stop 6 s, 5 nodes": (25, (do.Pause(at=seconds(_stop_s(5)), node=2, duration=seconds(6)),), 5, _FAST),
    }


def _hung_disk(later_s: float) -> tuple[do.AnyIntervention, ...]:
    """C's disk hangs 5 s after the start; so much later corosync on B restarts, as in an upgrade."""
    return (
        do.DiskFault(at=seconds(5), node=3, fault="stuck"),
        do.Leave(at=seconds(5 + later_s), node=2),
        do.Restart(at=seconds(6 + later_s), node=2),
    )


HUNG_S = 25.5
HUNG_SEEDS = range(1, 11)


@cache
def hung_with_ha(seed: int, *more: do.AnyIntervention) -> World:
    """Three nodes with HA, and the disk under /etc/pve of the third hangs after 25.5 s. As recorded, B has no guest."""
    hang = do.DiskFault(at=seconds(HUNG_S), node=3, fault="stuck")
    ha = HaSpec((1, 3), seconds(0))
    return run(HUNG_S + 90, hang, *more, host_model=HostModel.MEASURED, seed=seed, ha=ha)


def after_hang_s(seed: int, kind: type, node: int = 3) -> float:
    """From the hang to the first event of a kind."""
    return found(hung_with_ha(seed).timeline, kind, node, after_s=HUNG_S)[0][0].time_ns / 1e9 - HUNG_S


def _hung_median_s(kind: type, node: int = 3) -> float:
    return statistics.median(after_hang_s(seed, kind, node) for seed in HUNG_SEEDS)


def _back_after_backup_s() -> float:
    """Median of ten runs: C stands still for 5 s, then a backup reads its stick."""
    still = do.Pause(at=seconds(5), node=3, process="host", duration=seconds(5))
    load = do.LoadDisk(at=seconds(5), node=3, duration=seconds(35))
    stick = {"default": "nvme", "3": "usb-stick"}
    worlds = [lab_run(25, load, still, seed=seed, disks=stick) for seed in HUNG_SEEDS]
    rings = [found(world.timeline, MembershipInstalled, 3, after_s=10)[0][0].time_ns for world in worlds]
    return statistics.median(rings) / 1e9 - 10


def _visits(name: str, node: int, after_s: float) -> list[int]:
    return [event.time_ns for event, _ in found(run_named(name).timeline, TokenReceived, node=node, after_s=after_s)]


def _gap_ms(times: list[int]) -> float:
    return statistics.median(later - earlier for earlier, later in pairwise(times)) / MS


def _rings(name: str, after_s: float, node: int | None = None) -> list[tuple[float, tuple[int, ...]]]:
    installed = found(run_named(name).timeline, MembershipInstalled, node=node, after_s=after_s)
    return [(event.time_ns / 1e9, body.members) for event, body in installed]


def _idle_disk_s() -> float:
    """On a disk to which nobody wrote the first file goes through, and the second waits."""
    scenario = Scenario(interventions=_hung_disk(3), cluster=lab())
    world = World(scenario, cluster_conf(scenario))
    journal = world.hosts[3].disk.journal
    journal.commit_ns, journal.create_ns = None, seconds(8)
    world.run_until(seconds(30))
    blocked = found(world.timeline, ev.ProcessBlocked, node=3)[0][0].time_ns
    formed = next(e.time_ns for e, body in found(world.timeline, MembershipInstalled, 1, 10) if body.members == (1, 2))
    return (formed - blocked) / 1e9


def _gathers(name: str, node: int) -> list[float]:
    entered = found(run_named(name).timeline, StateEntered, node=node, after_s=4)
    return [event.time_ns / 1e9 for event, body in entered if body.state == "GATHER"]


def _last_token_s(name: str, node: int, before_s: float) -> float:
    return max(time for time in _visits(name, node, 0) if time < before_s * 1e9) / 1e9


def _repeats_ms() -> float:
    released = found(run_named("kill").timeline, TokenReleased, node=2, after_s=_kill_s())
    return _gap_ms([event.time_ns for event, body in released if body.reason == "retransmit timeout"][:4])


def _repeats() -> float:
    """Copies of the token that one node sends before it gives the ring up."""
    released = found(run_named("kill").timeline, TokenReleased, node=2, after_s=_kill_s())
    lost_ns = _gathers("kill", 2)[0] * 1e9
    return sum(body.reason == "retransmit timeout" and event.time_ns < lost_ns for event, body in released)


def _lines(story: str) -> int:
    """Lines of all three recorded logs."""
    return sum(len(recorded(story, f"pve{node}")) for node in (1, 2, 3))


def _lines_in_order(story: str) -> float:
    """How many of them the simulated nodes write at their place."""
    pairs = [compared(story, f"pve{node}") for node in (1, 2, 3)]
    return sum(a == b for wanted, ours in pairs for a, b in zip(wanted, ours, strict=False))


def _joins_ms() -> float:
    lost_s, expired_s = _gathers("kill", 1)[:2]
    joins = [
        event.time_ns
        for event, body in found(run_named("kill").timeline, ev.DatagramSent, node=1)
        if body.kind == "memb_join" and lost_s * 1e9 < event.time_ns < expired_s * 1e9
    ]
    return _gap_ms(joins)


def _free_rotations() -> float:
    passes = [body for _, body in found(run_named("lone message").timeline, TokenPassed, node=1, after_s=5.0002)]
    return next(i for i, body in enumerate(passes) if body.held)


def _requested_at_visit() -> float:
    checks = [body for _, body in found(run_named("lost message").timeline, RetransmitChecked, node=3, after_s=5.5)]
    seen = [body for body in checks if body.missing or body.requested]
    return next(i for i, body in enumerate(seen, start=1) if body.requested)


def _ring_step() -> float:
    seqs = [body.ring_id.seq for _, body in found(run_named("kill").timeline, MembershipInstalled, node=1)]
    return seqs[-2] - seqs[-3]


def _write_ms() -> float:
    ((_, body),) = found(run_named("50 ms delay").timeline, ev.WriteFinished)
    return body.took_ns / MS


def _woken_ms(name: str, stop_s: float, nodes: int) -> float:
    """From SIGCONT to the ring of all."""
    return (
        max(time for time, members in _rings(name, 5) if len(members) == nodes) * 1e3 - (_stop_s(nodes) + stop_s) * 1e3
    )


def _boot_ms() -> float:
    timeline = run_named("cold boot").timeline
    first = next(event.time_ns for event, body in found(timeline, ev.DatagramSent) if body.kind == "memb_join")
    return (max(e.time_ns for e, b in found(timeline, MembershipInstalled) if len(b.members) == 3) - first) / MS


def _sends_per_message() -> float:
    sends = found(run_named("lone message").timeline, ev.DatagramSent, node=2, after_s=5)
    return sum(body.kind == "orf_token" and event.time_ns < 5.1e9 for event, body in sends)


def _messages_per_replace() -> float:
    return len(found(run_named("50 ms delay").timeline, ChangeQueued))


FIGURES = (
    Figure("cold boot", "first join to ring of three", "ms", 14, _boot_ms, 0, "the speed at which daemons start"),
    Figure("writes", "messages per file written and renamed", "", 3, _messages_per_replace),
    Figure("writes", "token sends per node after a lone message", "", 34.5, _sends_per_message, 0.08),
    Figure("stop 0.5 s", "new rings", "", 0, lambda: len(_rings("stop 0.5 s", 5))),
    Figure("stop 1 s", "new rings", "", 0, lambda: len(_rings("stop 1 s", 5))),
    Figure("stop 2 s", "new rings", "", 0, lambda: len(_rings("stop 2 s", 5))),
    Figure("stop 3 s", "new rings", "", 0, lambda: len(_rings("stop 3 s", 5))),
    Figure("idle", "rotation of an idle ring", "ms", 685.4, lambda: _gap_ms(_visits("idle", 1, 10))),
    Figure("idle", "rotations per second", "1/s", 1.46, lambda: 1000 / _gap_ms(_visits("idle", 1, 10))),
    Figure(
        "idle, 5 nodes", "hold time of an idle ring", "ms", 932, lambda: _gap_ms(_visits("idle, 5 nodes", 1, 10))
    ),
    Figure("lone message", "free rotations before the hold", "rotations", 30, _free_rotations, 0.05),
    Figure("lost message", "visits before a hole is requested", "visits", 5, _requested_at_visit),
    Figure("kill", "retransmits of the token by a node", "", 3, _repeats),
    Figure("kill", "between retransmits of the token", "ms", 869, _repeats_ms),
    Figure(
        "kill",
        "last token received to token loss",
        "ms",
        3650,
        lambda: (_gathers("kill", 1)[0] - _last_token_s("kill", 1, _kill_s())) * 1e3,
    ),
    Figure("kill", "between joins", "ms", 50.3, _joins_ms),
    Figure(
        "kill",
        "token loss to consensus timeout",
        "ms",
        4380,
        lambda: (_gathers("kill", 1)[1] - _gathers("kill", 1)[0]) * 1e3,
    ),
    Figure("kill", "kill to ring of two", "s", 7.79, lambda: _rings("kill", 6)[0][0] - _kill_s()),
    Figure("kill", "step of the ring sequence", "", 4, _ring_step),
    Figure("kill, restart, leave", "log lines in their order, three nodes", "", _lines("kill"),
           lambda: _lines_in_order("kill"), 1e-9),
    Figure("partition, heal", "log lines in their order, three nodes", "", _lines("partition"),
           lambda: _lines_in_order("partition"), 1e-9),
    Figure("restart", "start to ring of three", "ms", 170, lambda: (_rings("kill", 30)[-1][0] - 30) * 1e3, 0,
           "mostly the time a real daemon needs to load"),
    Figure(
        "partition",
        "cut to the minority's own ring",
        "s",
        8.03,
        lambda: _rings("partition", 6, 3)[0][0] - _last_token_s("partition", 3, 5),
    ),
    Figure("partition", "heal to ring of three, at most", "s", 0.7, lambda: _rings("partition", 25)[-1][0] - 25, 0,
           "until the next merge detect, once per hold: anything from 0 to 0.7"),
    Figure("50 ms delay", "rotation", "ms", 150, lambda: _gap_ms(_visits("50 ms delay", 1, 8)[:20])),
    Figure("50 ms delay", "file written and renamed", "ms", 454, _write_ms, STATISTICAL),
    Figure("stop 3.5 s", "new rings", "", 0, lambda: len(_rings("stop 3.5 s", 5))),
    Figure("stop 4 s", "SIGCONT to the same ring again", "ms", 1.3, lambda: _woken_ms("stop 4 s", 4, 3), 0,
           "the speed of the machine; no timer is waited for"),
    Figure("stop 5 s", "SIGCONT to the same ring again", "ms", 1.3, lambda: _woken_ms("stop 5 s", 5, 3), 0,
           "the speed of the machine; no timer is waited for"),
    Figure("stop 10 s", "stop to the ring without the node", "s", 8.0,
           lambda: _rings("stop 10 s", 5)[0][0] - _stop_s()),
    Figure("stop 10 s", "SIGCONT to ring of three", "ms", 50, lambda: _woken_ms("stop 10 s", 10, 3), 0.05),
    Figure("disk hangs, B restarts after 3 s", "hang to the ring of A and B", "s", 11.43,
           lambda: _rings("disk hangs, B restarts after 3 s", 9, 2)[-1][0] - 5, 0.05),
    Figure("disk hangs, B restarts after 30 s", "hang to the ring of A and B", "s", 38.34,
           lambda: _rings("disk hangs, B restarts after 30 s", 36, 2)[-1][0] - 5, 0.02),
    Figure("disk hangs where nobody wrote, B restarts",
           "C's wait to the ring of A and B (in 13 of 28 real runs 8.0 s: two timers end together)", "s", 16.8,
           _idle_disk_s, 0.02),
    Figure("disk hangs, HA", "hang to the first change that waits, median of 10", "s", 4.4,
           lambda: _hung_median_s(ev.ProcessBlocked), 0, "chance: 0.9 to 7.7 s in ten real runs"),
    Figure("disk hangs, HA", "hang to reset, median of 10", "s", 69, lambda: _hung_median_s(ev.NodeFenced), 0.05),
    Figure("disk hangs, HA", "hang to the ring of two, median of 10", "s", 76,
           lambda: _hung_median_s(MembershipInstalled, 1), 0.05),
    Figure("stop 5 s, then a backup", "SIGCONT to ring of three, median of 10", "s", 2.4, _back_after_backup_s, 0,
           "chance: 2.0 to 2.9 s in four real runs, 11.5 s in one"),
    Figure("stop 2 s, 5 nodes", "new rings", "", 0, lambda: len(_rings("stop 2 s, 5 nodes", 5))),
    Figure("stop 6 s, 5 nodes", "SIGCONT to the same five again", "ms", 0,
           lambda: _woken_ms("stop 6 s, 5 nodes", 6, 5), 0,
           "below the resolution of the recording"),
)  # fmt: skip


def agrees(figure: Figure, ours: float) -> bool:
    """Within the figure's tolerance, or not compared."""
    return not figure.tolerance or abs(ours - figure.real) <= figure.tolerance * max(abs(figure.real), 1e-9)


def table() -> str:
    """The whole comparison as Markdown."""
    lines = [
        "# Real and simulated",
        "",
        "Generated by `python -m tests.sim.fidelity`. Real: corosync 3.1.7 and pmxcfs 9.1.6 in a lab of three and five"
        " nodes, default timeouts. Tolerance: how far the simulated figure may be off before a test fails.",
        "",
        "| scenario | figure | real | simulated | tolerance |",
        "|---|---|---:|---:|---|",
    ]
    for figure in FIGURES:
        ours = figure.measure()
        tolerance = f"{figure.tolerance:.0%}" if figure.tolerance else f"not compared: {figure.why}"
        unit = f" {figure.unit}" if figure.unit else ""
        lines.append(f"| {figure.scenario} | {figure.what} | {figure.real:g}{unit} | {ours:.4g}{unit} | {tolerance} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    TABLE.write_text(table() + ha_table() + device_table(), encoding="utf-8")

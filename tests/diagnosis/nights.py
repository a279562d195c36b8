"""Nights of a simulated cluster, told by their logs alone: ``python -m tests.diagnosis.nights [N]``

Each seed draws a cluster, its guests, what happens to it, and which logs somebody brings, in which form. ``explain``
must name what broke and where, never say falsely that nothing did, and know how long each guest was off: the simulation
knows that. Printed are the seeds where it does not; ``SEED…`` after ``--`` plays and explains those.
"""

from __future__ import annotations

import random
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from tests.diagnosis import explained
from totemviz.diagnosis.incident import Account
from totemviz.diagnosis.incident.report import report
from totemviz.diagnosis.report import as_text
from totemviz.export.logfiles import LogLine, log_lines, text
from totemviz.fileio.streams import Source
from totemviz.replay.logs.guest_outages import Outage, outages
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

EPOCH_S = 1_790_000_000
LASTS_S = 330
"""From the fault to the end of the logs: the slowest recovery takes three and a half minutes."""
HARMLESS = {"nothing_broke", "cannot_tell"}
GONE = {"node_vanished", "node_fenced"}
CUT_OFF = {"split", "nic_down"}


class Cause(NamedTuple):
    """What happens to ``node`` at ``at_s``. One of ``told`` must be found, none of ``wrong``.

    ``seen_by_others``: their logs tell of it, and of its guests, without its own.
    """

    deeds: Callable[[random.Random, int, float, Sequence[int]], Iterator[do.AnyIntervention]]
    told: set[str]
    wrong: set[str]
    seen_by_others: bool = True


class Night(NamedTuple):
    """A night that was drawn: what to run, what caused it, and to whom it happened."""

    seed: int
    cause: str
    node: int
    at_s: float
    scenario: Scenario


def _s(value: float) -> Duration:
    return Duration(round(value * SECOND))


def _power_cut(dice: random.Random, node: int, at_s: float, _: Sequence[int]) -> Iterator[do.AnyIntervention]:
    yield do.PowerCut(at=_s(at_s), node=node)
    if dice.random() < 0.5:
        yield do.Restart(at=_s(at_s + dice.uniform(30, 200)), node=node)


def _cut_off(dice: random.Random, node: int, at_s: float, _: Sequence[int]) -> Iterator[do.AnyIntervention]:
    yield do.Cut(at=_s(at_s), nodes=(node,))
    if dice.random() < 0.5:
        yield do.Heal(at=_s(at_s + dice.uniform(100, 250)))


def _blip(dice: random.Random, node: int, at_s: float, _: Sequence[int]) -> Iterator[do.AnyIntervention]:
    yield do.Cut(at=_s(at_s), nodes=(node,))
    yield do.Heal(at=_s(at_s + dice.uniform(15, 45)))


def _switch(dice: random.Random, _: int, at_s: float, nodes: Sequence[int]) -> Iterator[do.AnyIntervention]:
    yield from (do.Cut(at=_s(at_s), nodes=(node,)) for node in nodes)
    yield do.Heal(at=_s(at_s + dice.uniform(90, 120)))


def _told(command: str) -> Callable[[random.Random, int, float, Sequence[int]], Iterator[do.AnyIntervention]]:
    def deeds(_: random.Random, node: int, at_s: float, nodes: Sequence[int]) -> Iterator[do.AnyIntervention]:
        yield do.HaManager(at=_s(at_s), node=nodes[0], command=command.format(node=f"pve{node}"))

    return deeds


CAUSES: dict[str, Cause] = {
    "power cut": Cause(_power_cut, GONE, {"fenced_by_watchdog", "quorum_lost", "split", "node_left_in_order"}),
    "cut off": Cause(_cut_off, GONE | CUT_OFF, {"node_left_in_order"}),
    "cut off for moments": Cause(
        _blip, GONE | CUT_OFF, {"node_left_in_order", "fenced_by_watchdog", "guest_recovered", "guest_failed"}
    ),
    "switch": Cause(_switch, {"split"}, {"node_left_in_order", "guest_failed"}, seen_by_others=False),
    "hung disk": Cause(
        lambda _, node, at_s, __: iter([do.DiskFault(at=_s(at_s), node=node, fault="stuck")]),
        {"fenced_by_watchdog", *GONE},
        {"split", "quorum_lost", "node_left_in_order"},
    ),
    "killed HA daemon": Cause(
        lambda _, node, at_s, __: iter([do.Kill(at=_s(at_s), node=node, process="pve-ha-lrm")]),
        {"fenced_by_watchdog", *GONE},
        {"split", "quorum_lost", "node_left_in_order"},
    ),
    "reboot": Cause(
        lambda _, node, at_s, __: iter([do.ShutDown(at=_s(at_s), node=node, reboot=True)]),
        {"node_left_in_order"},
        {"node_fenced", "fenced_by_watchdog", "quorum_lost", "cause_outside_the_log", "guest_failed"},
    ),
    "shutdown": Cause(
        lambda _, node, at_s, __: iter([do.ShutDown(at=_s(at_s), node=node)]),
        {"node_left_in_order"},
        {"node_fenced", "fenced_by_watchdog", "quorum_lost", "cause_outside_the_log", "guest_failed"},
    ),
    "maintenance": Cause(
        _told("crm-command node-maintenance enable {node}"),
        HARMLESS,
        {"node_fenced", "fenced_by_watchdog", "cause_outside_the_log", "guest_failed", "node_vanished"},
    ),
    "paused": Cause(
        lambda dice, node, at_s, __: iter([do.Pause(at=_s(at_s), node=node, duration=_s(dice.uniform(9, 15)))]),
        {"process_not_scheduled", *GONE},
        {"fenced_by_watchdog", "node_left_in_order", "split", "guest_failed"},
    ),
    "tokens lost": Cause(
        lambda dice, _, at_s, __: iter([do.DropToken(at=_s(at_s), count=dice.randint(1, 3))]),
        {"nothing_broke"},
        {"node_vanished", "quorum_lost", "cannot_tell"},
        seen_by_others=False,
    ),
    "guest crashes": Cause(
        lambda _, node, at_s, __: iter([do.CrashGuest(at=_s(at_s), node=node)]),
        HARMLESS,
        {"node_fenced", "fenced_by_watchdog", "guest_failed", "node_vanished"},
        seen_by_others=False,
    ),
    "guest starts nowhere": Cause(
        lambda _, node, at_s, __: iter([do.CrashGuest(at=_s(at_s), node=node, starts="nowhere")]),
        {"guest_failed"},
        {"node_fenced", "fenced_by_watchdog", "node_vanished", *HARMLESS},
        seen_by_others=False,
    ),
    "quiet": Cause(
        lambda *_: iter(()), {"nothing_broke"}, {"cause_outside_the_log", "cannot_tell", "node_vanished"}, False
    ),
}


def draw(seed: int) -> Night:
    """The night of this number: always the same."""
    dice = random.Random(seed)
    nodes = range(1, dice.choice((3, 3, 3, 4, 5)) + 1)
    cause = dice.choice(sorted(CAUSES))
    node, at_s = dice.choice(nodes), dice.uniform(50, 90)
    guests = {f"{dice.choice(('vm', 'ct'))}:{100 + number}": dice.choice(nodes) for number in range(dice.randint(1, 4))}
    guests["vm:200"] = node  # it has something to lose
    scenario = Scenario(
        seed=seed,
        cluster=ClusterSpec(nodes=len(nodes)),
        ha=HaSpec(guests=guests, boot=_s(dice.choice((40, 90)))),
        interventions=tuple(CAUSES[cause].deeds(dice, node, at_s, nodes)),
    )
    return Night(seed, cause, node, at_s, scenario)


def play(night: Night) -> Timeline:
    """What happened."""
    world = World(night.scenario, cluster_conf(night.scenario))
    world.run_until(int(_s(night.at_s + LASTS_S)))
    return world.timeline


# -------------------------------------------------------------------------------------------- what somebody brings


def _iso(line: LogLine) -> str:
    when = datetime.fromtimestamp(EPOCH_S, UTC) + timedelta(microseconds=(line.time_ns + line.ahead_ns) // 1000)
    words = line.log.text
    if line.process == "corosync":
        words = f"  [{line.log.subsystem:<6}] {words}"
    elif line.process == "pmxcfs":
        words = f"[{line.log.subsystem}] {line.log.level}: {words}"
    return f"{when.isoformat(timespec='microseconds')} {line.node} {line.process}[{line.pid}]: {words}"


def brought(night: Night, timeline: Timeline) -> list[Source]:
    """Logs as an admin collects them: of all nodes or without the one in question, a file each, or one per daemon.

    They may begin long after the cluster did.
    """
    dice = random.Random(-night.seed)
    seen = CAUSES[night.cause].seen_by_others
    journal, without = dice.random() < 0.5, seen and dice.random() < 0.4
    since_s = night.at_s - dice.uniform(5, 20) if seen and dice.random() < 0.4 else 0
    files: dict[str, list[str]] = {}
    for line in log_lines(timeline):
        if line.time_ns >= since_s * SECOND and not (without and line.node == f"pve{night.node}"):
            name = f"{line.node}.log" if journal else f"{line.process}-{line.node}.log"
            files.setdefault(name, []).append(_iso(line) if journal else text(line, EPOCH_S))
    written_s = EPOCH_S + night.at_s + LASTS_S
    return [Source(name, name, written_s, "\n".join(lines).encode()) for name, lines in files.items()]


# ------------------------------------------------------------------------------------------------------- judgement


class Off(NamedTuple):
    """A guest that truly did not run."""

    guest: str
    since_s: float
    off_s: float


def truth(timeline: Timeline) -> Iterator[Off]:
    """Every time off that ended, and was longer than the moment of a live migration."""
    since: dict[str, float] = {}
    for event in timeline:
        if isinstance(event.body, ev.GuestStopped):
            since[event.body.guest] = event.time_ns / SECOND
        elif isinstance(event.body, ev.GuestStarted) and event.body.guest in since:
            begun_s = since.pop(event.body.guest)
            if (off_s := event.time_ns / SECOND - begun_s) > 1:
                yield Off(event.body.guest, begun_s, off_s)


def _fits(off: Off, told: Outage) -> bool:
    """The same time off: exact to the ring's seconds, or, where it is told as the most, not shorter than it was."""
    more_s = told.off_ns / SECOND - off.off_s
    if off.guest != told.guest or told.until_ns < 0:
        return False
    return abs(more_s) < 3 if told.sure and told.until_ns != told.taken_ns else -15 < more_s < 80


def faults(night: Night, truly_off: Iterable[Off], account: Account) -> Iterator[str]:
    """What ``explain`` got wrong."""
    cause = CAUSES[night.cause]
    kinds = {finding.kind for finding in account.findings} | {account.verdict}
    if not kinds & cause.told:
        yield f"none of {' '.join(sorted(cause.told))}"
    yield from (f"falsely {kind}" for kind in sorted(kinds & cause.wrong))
    if cause.told.isdisjoint(HARMLESS | {"node_left_in_order"}) and kinds & HARMLESS:
        yield f"falsely {account.verdict}"
    if night.cause not in ("switch", "quiet", "tokens lost"):
        named = {
            account.history.names.get(node, node)
            for finding in account.findings
            if finding.kind in cause.told
            for node in finding.nodes
        }
        if named - {f"pve{night.node}"} and named != {str(night.node)}:  # no line may have its name
            yield f"names {' '.join(sorted(named))}"
    told = [one for one in outages(account.history) if one.until_ns > 0 or not one.node]
    known = {one.guest for one in outages(account.history)} - {one.guest for one in told}  # until when is not
    named = {entry.values[0] for entry in account.history.logs.entries if entry.values and ":" in entry.values[0]}
    for off in (off for off in truly_off if off.guest in named - known):
        if (fits := next((one for one in told if _fits(off, one)), None)) is None:
            yield f"{off.guest} was off for {off.off_s:.1f} s"
        else:
            told = [one for one in told if one is not fits]
    yield from (f"{one.guest} was not off for {one.off_ns / SECOND:.1f} s" for one in told if one.until_ns > 0)


def judge(seed: int) -> tuple[Night, list[str], Account]:
    """Play a night, let it be explained, and see what is wrong."""
    night = draw(seed)
    timeline = play(night)
    account = explained(*brought(night, timeline))
    return night, list(faults(night, truth(timeline), account)), account


def main(arguments: list[str]) -> int:
    """Judge so many nights, or those behind ``--`` with what is said of them; 1 if one is told wrongly."""
    some = "--" in arguments
    seeds = [int(one) for one in arguments if one != "--"] if some else range(int((arguments or ["200"])[0]))
    wrong: Counter[str] = Counter()
    for seed in seeds:
        night, found, account = judge(seed)
        if found or some:
            print(f"{seed}: {night.cause}, pve{night.node}, at {night.at_s:.0f} s: {'; '.join(found) or 'right'}")
        if some:
            print(*as_text(report(account)), "", sep="\n")
        wrong[night.cause] += bool(found)
    print(f"{len(seeds) - wrong.total()} of {len(seeds)} nights told rightly", *(+wrong).items())
    return int(wrong.total() > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

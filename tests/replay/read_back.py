"""Exports simulated runs as logs and captures, reads them back, and compares what `state` then claims with the truth.

A fact that was read back may be unknown. Otherwise, it must have been true at some time between `LATE_NS` before and
`EARLY_NS` after the moment at which it is claimed. To try other runs, use `python -m tests.replay.read_back FIRST N`.
"""

from __future__ import annotations

import os
import sys
from bisect import bisect
from collections import defaultdict
from collections.abc import Hashable, Iterator
from functools import cache
from itertools import permutations
from operator import itemgetter
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from msgspec.structs import replace

from tests.interop.qdevice_recorder import build_conf
from tests.sim.runs import seconds
from totemviz.corosync.conf import parse
from totemviz.export.logfiles import write_logs
from totemviz.export.pcapng import encode_packet_block, write_capture
from totemviz.session.input_loading import InputOpener
from totemviz.sim import interventions as act
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.watchdog import WatchdogState, read_watchdog
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND

SAMPLE_NS = SECOND // 2
LATE_NS = 12 * SECOND
"""The other nodes notice a failure after the token and consensus timeouts, which add up to 8 s for five nodes."""
EARLY_NS = 2 * SECOND
"""Some logs have only whole seconds, and the time of a failure is estimated from the timeouts."""

CAPTURED_FROM_NS = 5 * SECOND
"""The start of a capture, at which the cluster is already running. Logs begin with the boot, so they claim more."""
WITNESS = 1
"""The node that no fault is injected into. Without any evidence from a running node, nothing can be outdated."""
SOURCES = ("all logs", "one log", "capture", "capture and logs")

Facts = dict[tuple[Hashable, str], Hashable]
"""The value of each known fact, by its subject and its name."""
Samples = dict[tuple[Hashable, str], list[tuple[int, Hashable]]]


class WrongFact(NamedTuple):
    """A fact that was read back and is contradicted by the simulation, with the first time at which it is wrong."""

    subject: Hashable
    name: str
    claimed: Hashable
    truth: Hashable
    time_s: float


def list_faults(node: int, others: list[int], repair_s: float) -> list[list[act.AnyIntervention]]:
    """Return each fault that can be injected into a node, followed by its repair at `repair_s` if it needs one."""
    at, repaired, duration = seconds(15), seconds(repair_s), seconds(repair_s - 15)
    start = act.StartNode(at=repaired, node=node)
    return [
        [act.CutPower(at=at, node=node), start],
        [act.KillProcess(at=at, node=node), start],
        [act.StopClusterServices(at=at, node=node), start],
        [act.CutLinks(at=at, nodes=(node,)), act.RestoreLinks(at=repaired)],
        [act.CutLinks(at=at, nodes=(WITNESS,)), act.RestoreLinks(at=repaired)],
        [act.CutLinks(at=at, nodes=(node, *others[:1])), act.RestoreLinks(at=repaired)],
        [act.CutLinks(at=at, nodes=(node,)), act.CutPower(at=seconds(25), node=node), act.RestoreLinks(at=repaired)],
        [act.PauseProcess(at=at, node=node, duration=duration)],
        [act.ShutDownNode(at=at, node=node, reboot=True)],
        [act.FlapLink(at=at, node=node, duration=duration)],
        [act.InjectDiskFault(at=at, node=node, fault="stuck")],
        [
            act.EditConf(at=seconds(8), node=node, key="totem.token", value="5000"),
            act.CutPower(at=at, node=node),
            start,
        ],
    ]


@cache
def simulate(seed: int) -> World:
    """Simulate a cluster of a random size with one fault. Consecutive seeds go through all kinds of fault.

    A cluster of two nodes has a QDevice.
    """
    rng = Random(seed)
    nodes = list(range(1, rng.choice((2, 2, 3, 3, 4, 5)) + 1))
    victim, *others = rng.sample(nodes[1:], len(nodes) - 1)
    has_ha = rng.random() < 0.4
    repair_s = rng.uniform(28, 100 if has_ha else 50)
    faults = list_faults(victim, others, repair_s)
    shift_ns = rng.randrange(3 * SECOND)
    scenario = Scenario(
        interventions=tuple(replace(fault, at=fault.at + shift_ns) for fault in faults[seed % len(faults)]),
        seed=seed,
        host_model=HostModel.MEASURED,
        cluster=ClusterSpec(nodes=len(nodes)),
        ha=HaSpec(tuple(nodes) if has_ha else ()),
    )
    world = World(scenario, parse(build_conf(2, "ffsplit"), "") if len(nodes) == 2 else build_cluster_conf(scenario))
    world.run_until(seconds(180 if has_ha else repair_s + 25))
    return world


def export_capture(world: World, node: int, path: Path) -> None:
    """Write the packets that tcpdump would have seen on a node."""
    timeline, blocks = world.timeline, []
    for event in timeline:
        body = event.body
        if event.node != node or event.time_ns < CAPTURED_FROM_NS:
            continue
        if isinstance(body, ev.DatagramSent):
            sent, targets = body, [body.target] if body.target else world.hosts
        elif isinstance(body, ev.DatagramReceived):
            sent, targets = timeline[body.sent].body, [node]
        else:
            continue
        time_ns = world.epoch_s * SECOND + event.time_ns
        blocks += [
            encode_packet_block(time_ns, f"10.0.0.{sent.source}", f"10.0.0.{target}", (5405, 5405), sent.data, "")
            for target in targets
            if target != sent.source
        ]
    write_capture(path, blocks)


def read_back(world: World, source: str) -> Timeline | None:
    """Export a run as one of the `SOURCES`, and return the timeline that is read from the files, if there are any."""
    with TemporaryDirectory() as name, InputOpener() as opener:
        paths = write_logs(world.timeline, Path(name), world.epoch_s) if "log" in source else []
        for path in paths:  # A log has no year, so the reader takes it from the file.
            os.utime(path, (world.epoch_s + 3600,) * 2)
        if source == "one log":
            paths = [path for path in paths if path.stem.endswith(str(WITNESS))]
        if "capture" in source:
            paths.append(Path(name, "capture.pcapng"))
            export_capture(world, WITNESS, paths[-1])
        return opener.open_inputs(map(str, paths)).timeline if paths else None


def collect_facts(state: ClusterState, now_ns: int) -> Facts:
    """Return the facts that a state claims to know."""
    facts: Facts = {}
    for nodeid, node in state.nodes.items():
        watchdog = read_watchdog(node, now_ns).state
        is_running = node.state not in ("DOWN", "", "SILENT")
        unused = "stopped" if state.is_simulated and node.is_powered_off else None  # No daemon runs without power.
        is_taken_over = node.ha_lock == "taken over"  # This doesn't say whether the node has noticed the loss.
        known = {
            "is off": node.is_powered_off or (None if node.state in ("", "SILENT", "DOWN") else False),
            "corosync runs": is_running if is_running or node.state == "DOWN" else None,
            "is forming": node.state in ("STARTING", "GATHER", "COMMIT", "RECOVERY") or None,
            "members": node.members or None,
            # A join message doesn't name the representative, so only the sequence number is always known.
            "ring": node.ring_id.seq if node.members and node.ring_id and node.ring_id.seq > 1 else None,
            "quorate": node.quorate,
            "pmxcfs mode": None if node.dcdb_mode in ("", "LEFT") else node.dcdb_mode,
            "pmxcfs is outside its group": _is_outside_group(state, node),
            "LRM": node.lrm_state or unused,
            "CRM": node.crm_state or unused,
            "HA lock": None if is_taken_over else node.ha_lock.replace("expired", "lost") or None,
            "has no HA lock": node.ha_lock != "held" if state.is_simulated else is_taken_over or None,
            "watchdog": None if watchdog is WatchdogState.UNKNOWN else watchdog.replace("counting", "armed"),
            "token timeout": None if state.are_timeouts_assumed else node.token_ms,
        }
        facts |= {(nodeid, name): value for name, value in known.items() if value is not None}
    for name, guest in state.guests.items():
        facts |= {((name, nodeid), "runs"): True for nodeid in guest.runs_on if not guest.is_start_inferred}
    down = {pair for pair, link in state.links.items() if link.cut}
    down |= {(nodeid, host) for (nodeid, host, _), event in state.host_links.items() if event.body.change == "down"}
    if state.is_simulated:
        silent = {nodeid for nodeid, node in state.nodes.items() if not _answers_pings(node)}
        down |= {pair for pair in permutations(state.nodes, 2) if silent.intersection(pair)}
    return facts | {(pair, "link is down"): True for pair in down}


def _is_outside_group(state: ClusterState, node: NodeSnapshot) -> bool | None:
    """Return whether pmxcfs is outside its CPG group. A recording can show that without showing the mode."""
    if state.is_simulated:
        return not node.pmxcfs_alive or node.dcdb_mode in ("", "START", "LEAVE", "ERROR")
    return node.dcdb_mode == "LEFT" or None


def _answers_pings(node: NodeSnapshot) -> bool:
    """Return whether knet runs. Its own threads keep running while corosync waits for the disk."""
    return node.corosync_alive and ("corosync" not in node.waits or node.waits["corosync"].is_for_disk)


def sample_facts(timeline: Timeline, offset_ns: int = 0) -> Iterator[tuple[int, Facts]]:
    """Yield the facts at regular times and after each new membership. `offset_ns` is added to the times."""
    state, next_ns = ClusterState(), 0
    for event in timeline:
        while next_ns < event.time_ns:
            yield next_ns + offset_ns, collect_facts(state, next_ns)
            next_ns += SAMPLE_NS
        state.apply(event)
        if state.is_simulated and type(event.body).__name__ in _BRIEF_CHANGES:
            yield event.time_ns, collect_facts(state, event.time_ns)
    yield state.time_ns + offset_ns, collect_facts(state, state.time_ns)


_BRIEF_CHANGES = {"StateEntered", "MembershipInstalled", "QuorumChanged", "DfsmModeChanged", "HaStateChanged"}


@cache
def collect_truth(world: World) -> Samples:
    """Return the (time, value) samples of each fact in a simulation."""
    samples = defaultdict(list)
    for time_ns, facts in sample_facts(world.timeline):
        for key, value in facts.items():
            samples[key].append((time_ns, value))
    return samples


def is_unnoticeable(truth: Samples, node: Hashable, time_ns: int) -> bool:
    """Return whether the witness is off, or a node has gone off while isolated from it. Nothing can record either."""

    def find_latest(subject: Hashable, name: str) -> Any:
        return next((value for at_ns, value in reversed(truth[subject, name]) if at_ns <= time_ns), ())

    return find_latest(WITNESS, "is off") or (
        find_latest(node, "is off") and WITNESS not in find_latest(node, "members")
    )


def find_wrong_facts(world: World, recorded: Timeline) -> tuple[list[WrongFact], int]:
    """Return the facts of a recording that the simulation contradicts, and the number of facts that were checked."""
    truth, wrong, count = collect_truth(world), {}, 0
    offset_ns = recorded[0].body.epoch_ns - world.epoch_s * SECOND
    for time_ns, facts in sample_facts(recorded, offset_ns):
        for key, claimed in facts.items() if time_ns <= world.now_ns else ():
            count += 1
            margins_ns = -LATE_NS, EARLY_NS
            first, end = (bisect(truth[key], time_ns + margin_ns, key=itemgetter(0)) for margin_ns in margins_ns)
            values = [value for _, value in truth[key][first:end]]
            if claimed not in values and not is_unnoticeable(truth, key[0], time_ns):
                wrong.setdefault(key, WrongFact(*key, claimed, values[-1] if values else None, time_ns / SECOND))
    return list(wrong.values()), count


def main(first_seed: int, count: int) -> int:
    """Print the wrong facts in `count` runs, and return 1 if there are any."""
    failures = 0
    for seed in range(first_seed, first_seed + count):
        world = simulate.__wrapped__(seed)
        for source in SOURCES:
            if (recorded := read_back(world, source)) and (wrong := find_wrong_facts(world, recorded)[0]):
                failures += 1
                faults = [f"{fault.at / SECOND:.1f} s {type(fault).__name__}" for fault in world.scenario.interventions]
                print(f"Seed {seed}, {source}, {len(world.hosts)} nodes: {', '.join(faults)}")
                print(*(f"  {fact}" for fact in wrong), sep="\n")
        collect_truth.cache_clear()
    print(f"{failures} of {count * len(SOURCES)} recordings have wrong facts.")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))

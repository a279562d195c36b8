"""Simulated versions of the QDevice failure cases in `tests.interop.qdevice_recorder`.

Run `python -m tests.sim.qdevice_cases` to print the real and simulated results as a table. A real failure occurs at a
random point in the heartbeat interval, so each case is simulated at several points.
"""

import re
from collections.abc import Iterator
from functools import cache
from itertools import combinations

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, apply_quirks
from tests.interop.qdevice_recorder import (
    QUORUM_LOG_PATTERN,
    SETTLE_TIME_S,
    QuorumOutcome,
    build_conf,
    load_recording,
    parse_node_groups,
)
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.runs import find_events, seconds
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.totem.effects import Log
from totemviz.sim.interventions import (
    CutLinkOneWay,
    CutPower,
    Intervention,
    PauseProcess,
    SetExpectedVotes,
    SetQdevicePower,
)
from totemviz.sim.interventions.network import change_links
from totemviz.sim.scenario import Scenario, StartSpec
from totemviz.sim.world import World

PHASES_S = 0, 3, 6
START_S = 20


def apply_action(world: World, text: str, cuts: list[list[tuple[int, int]]]) -> None:
    """Apply one action of a case. `cuts` holds the earlier link cuts in order, and is extended."""
    verb, *numbers = text.split()
    interventions: list[Intervention] = []
    if verb == "on":
        interventions = [SetQdevicePower(power="on")]
    elif verb == "off":
        interventions = [CutPower(node=int(node)) if node != "0" else SetQdevicePower() for node in numbers]
    elif verb == "stop":
        interventions = [PauseProcess(node=int(numbers[0]), duration=seconds(10 * SETTLE_TIME_S))]
    elif verb == "expect":
        interventions = [SetExpectedVotes(node=int(numbers[0]), votes=1)]
    elif verb == "heal":
        change_links(world, -1, lambda *pair: pair in cuts[int(numbers[0]) - 1], cut=False)
    else:
        sides = [(left, right) for a, b in combinations(parse_node_groups(text), 2) for left in a for right in b]
        cuts.append([*sides, *(pair[::-1] for pair in sides)])
        interventions = [CutLinkOneWay(source=source, target=target) for source, target in cuts[-1]]
    for intervention in interventions:
        world.intervene(intervention)


def get_verdict(world: World, node: int, since_s: float) -> QuorumOutcome:
    daemon = world.hosts[node].daemon
    if daemon is None:
        return QuorumOutcome("off")
    logged = find_events(world.timeline, Log, node=node)
    last_s = [event.time_ns / 1e9 for event, body in logged if re.search(QUORUM_LOG_PATTERN, body.text)][-1] - since_s
    return QuorumOutcome("yes" if daemon.votequorum.quorate else "no", round(max(last_s, 0), 1))


@cache
def simulate_case(case: str, phase_s: int) -> list[list[QuorumOutcome]]:
    """Simulate a case, and return the quorum state of each node after each action."""
    cluster, _, actions = case.partition(": ")
    nodes, algorithm = cluster.split()
    conf = apply_quirks(parse(build_conf(int(nodes), algorithm), "home"), COROSYNC_3_1_QUIRKS)
    start = StartSpec(pmxcfs_delay=seconds(10**6))
    world = World(Scenario(start=start, quirks=COROSYNC_3_1_QUIRKS, pmxcfs_quirks=PMXCFS_9_1_6), conf)
    now_s = START_S + phase_s
    verdicts: list[list[QuorumOutcome]] = []
    cuts: list[list[tuple[int, int]]] = []
    for action in actions.split(", "):
        world.run_until(int(seconds(now_s)))
        apply_action(world, action, cuts)
        world.run_until(int(seconds(now_s + SETTLE_TIME_S)))
        verdicts.append([get_verdict(world, node, now_s) for node in world.hosts])
        now_s += SETTLE_TIME_S
    return verdicts


INTRODUCTION = """
## QDevice

This table shows which nodes have quorum after a failure, and how many seconds later each node learned the result, with
corosync's timeouts. The real values are from corosync 3.1.7 with corosync-qdevice and corosync-qnetd 3.0.3
(`python -m tests.interop.qdevice_recorder`). `1 device ╳ 2` means that all links between the two sides are cut.
`expect 1` means `pvecm expected 1` on node 1, which has no effect in a cluster with a QDevice. The delay depends on
when in the heartbeat interval the failure occurs, so the simulated values are ranges
(`python -m tests.sim.qdevice_cases`). The simulator assumes that the TCP connection to QNetd is unaffected by packet
loss below 100%.

| nodes, algorithm | what fails | real | simulated |
|---|---|---|---|
"""


def format_table() -> str:
    """Return a Markdown table that compares the real and simulated results."""
    return INTRODUCTION + "".join(f"{row}\n" for row in _format_rows())


def _format_rows() -> Iterator[str]:
    for case, real in load_recording().items():
        cluster, _, actions = case.partition(": ")
        simulations = [simulate_case(case, phase_s) for phase_s in PHASES_S]
        for action, verdicts, *simulated in zip(actions.split(", "), real, *simulations, strict=True):
            real_text = " · ".join(f"{node}: {verdict}" for node, verdict in enumerate(verdicts, 1))
            ranges = []
            for node, results in enumerate(zip(*simulated, strict=True), 1):
                text = f"{node}: {results[0].quorate}"
                if max(results).after_s > 0:
                    text += f" {min(results).after_s:g}–{max(results).after_s:g}"
                ranges.append(text)
            yield (
                f"| {cluster} | {action.replace('0', 'device').replace('|', '╳')} "
                f"| {real_text} | {' · '.join(ranges)} |"
            )
            cluster = ""


if __name__ == "__main__":
    print(format_table())

"""What becomes of quorum when a quorum device, a node or a line fails: the stories of ``tests.interop.device``, simulated.

``python -m tests.sim.device`` prints both as a table. A real node's heartbeat is somewhere between two when something
fails, so ours are played at several such moments.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from itertools import combinations

from tests.interop.device import PATIENCE_S, SAID, Verdict, conf_text, groups, recorded
from tests.sim.runs import found, seconds
from totemviz.corosync.conf import parse
from totemviz.sim.interventions import CutOneWay, ExpectedVotes, Intervention, Pause, PowerCut, QuorumDevice
from totemviz.sim.interventions.network import change_links
from totemviz.sim.scenario import Scenario, StartSpec
from totemviz.sim.world import World
from totemviz.totem.effects import Log

PHASES_S = 0, 3, 6
START_S = 20


def do(world: World, text: str, cuts: list[list[tuple[int, int]]]) -> None:
    """A deed; ``cuts`` are those before, in their order."""
    what, *numbers = text.split()
    deeds: list[Intervention] = []
    if what == "on":
        deeds = [QuorumDevice(power="on")]
    elif what == "off":
        deeds = [PowerCut(node=int(node)) if node != "0" else QuorumDevice() for node in numbers]
    elif what == "stop":
        deeds = [Pause(node=int(numbers[0]), duration=seconds(10 * PATIENCE_S))]
    elif what == "expect":
        deeds = [ExpectedVotes(node=int(numbers[0]), votes=1)]
    elif what == "mend":
        change_links(world, -1, lambda *pair: pair in cuts[int(numbers[0]) - 1], cut=False)
    else:
        sides = [(one, other) for a, b in combinations(groups(text), 2) for one in a for other in b]
        cuts.append([*sides, *(pair[::-1] for pair in sides)])
        deeds = [CutOneWay(source=source, target=target) for source, target in cuts[-1]]
    for deed in deeds:
        world.intervene(deed)


def verdict(world: World, node: int, since_s: float) -> Verdict:
    daemon = world.hosts[node].daemon
    if daemon is None:
        return Verdict("off")
    logged = found(world.timeline, Log, node=node)
    last_s = [event.time_ns / 1e9 for event, body in logged if re.search(SAID, body.text)][-1] - since_s
    return Verdict("yes" if daemon.votequorum.quorate else "no", round(max(last_s, 0), 1))


@cache
def play(story: str, phase_s: int) -> list[list[Verdict]]:
    """What the nodes say after each deed."""
    cluster, _, deeds = story.partition(": ")
    nodes, algorithm = cluster.split()
    conf = parse(conf_text(int(nodes), algorithm), "home")
    world = World(Scenario(start=StartSpec(pmxcfs_after=seconds(10**6))), conf)
    now_s = START_S + phase_s
    lines: list[list[Verdict]] = []
    cuts: list[list[tuple[int, int]]] = []
    for deed in deeds.split(", "):
        world.run_until(int(seconds(now_s)))
        do(world, deed, cuts)
        world.run_until(int(seconds(now_s + PATIENCE_S)))
        lines.append([verdict(world, node, now_s) for node in world.hosts])
        now_s += PATIENCE_S
    return lines


INTRODUCTION = """
## The quorum device

Who has quorum after something failed, and how many seconds later the node was told, at the default timeouts. Real:
corosync 3.1.7, corosync-qdevice and corosync-qnetd 3.0.3 (`python -m tests.interop.device`). `1 device ╳ 2`: all lines
between these two sides are cut; `expect 1`: `pvecm expected 1` on node 1, which gives it nothing beside a device.
Where in its heartbeat a node was is chance, so the simulated ones are given from … to (`python -m tests.sim.device`).

| nodes, algorithm | what fails | real | simulated |
|---|---|---|---|
"""


def table() -> str:
    """What the real nodes did, and the simulated ones."""
    return INTRODUCTION + "".join(f"{row}\n" for row in _rows())


def _rows() -> Iterator[str]:
    for story, real in recorded().items():
        cluster, _, deeds = story.partition(": ")
        ours = [play(story, phase_s) for phase_s in PHASES_S]
        for deed, verdicts, *simulated in zip(deeds.split(", "), real, *ours, strict=True):
            told = " · ".join(f"{node}: {verdict}" for node, verdict in enumerate(verdicts, 1))
            ranges = (
                f"{node}: {one[0].quorate}" + f" {min(one).after_s:g}–{max(one).after_s:g}" * (max(one).after_s > 0)
                for node, one in enumerate(zip(*simulated, strict=True), 1)
            )
            yield f"| {cluster} | {deed.replace('0', 'device').replace('|', '╳')} | {told} | {' · '.join(ranges)} |"
            cluster = ""


if __name__ == "__main__":
    print(table())

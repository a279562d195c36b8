"""pmxcfs' log of a simulated partition beside that of the lab's, line by line.

The lab's e-partition: pve3 is cut off, a write of its own is on its way then and is delivered without quorum, 7.1 s
later the cut is healed. Process ids and epochs differ, and how the lines of two state machines mix. Two races may end
either way, in the lab too: whether the quorum connection speaks before the group's, and whether corosync's own
synchronisation is over when pmxcfs answers the first event of it (if not, it tries again 100 ms later, and says so).
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

import pytest

from tests.sim.runs import run, seconds
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Cut, Heal, Leave, MakeDirectory
from totemviz.sim.scenario import ClusterSpec
from totemviz.sim.world import World
from totemviz.totem.effects import Log

CONF = Path(__file__).parents[1] / "replay" / "data" / "partition-pmxcfs.conf"
DOMAINS = ("main", "dcdb", "status", "confdb", "quorum")
QUORUM = "quorum flag"

REAL = tomllib.loads((Path(__file__).parent / "data" / "partition-pmxcfs.toml").read_text(encoding="utf-8"))


@pytest.fixture(scope="module")
def world() -> World:
    cut_s = 8.0
    return run(
        30,
        Cut(at=seconds(cut_s), nodes=(3,)),
        MakeDirectory(at=seconds(cut_s + 7.581), node=1, path="files"),
        MakeDirectory(at=seconds(cut_s + 7.582), node=3, path="files"),
        Heal(at=seconds(cut_s + 15.102)),
        Leave(at=seconds(28), node=1),
        host_model=HostModel.MEASURED,
        cluster=ClusterSpec(conf_text=CONF.read_text()),
    )


def lines(world: World, node: int, after_s: float = 0, before_s: float = 30) -> list[str]:
    found = []
    for event in world.timeline:
        body = event.body
        if event.node != node or not after_s * 1e9 <= event.time_ns < before_s * 1e9:
            continue
        if isinstance(body, Log) and body.subsystem in DOMAINS:
            text = re.sub(r"(\d)/\d+/[0-9A-F]{8}", r"\1/P/E", body.text)
            found.append(f"[{body.subsystem}] {body.level}: " + re.sub(r"\b(\d)/\d{2,}", r"\1/P", text))
    return found


def by_source(found: list[str]) -> dict[str, list[str]]:
    """Without what a race decides: lines by domain, those on quorum apart, those on retries left out."""
    told = [line for line in found if "cpg_send_message retried" not in line]
    quorum = [line for line in told if line.endswith(" quorum")]
    by_domain = {domain: [line for line in told if line.startswith(f"[{domain}]")] for domain in DOMAINS}
    by_domain["status"] = [line for line in by_domain["status"] if line not in quorum]
    return by_domain | {QUORUM: quorum}


def test_the_start(world: World) -> None:
    assert lines(world, 3)[:5] == REAL["start"]


@pytest.mark.parametrize(("node", "until_s", "side"), [(3, 28, "minority"), (1, 30, "majority")])
def test_the_partition_and_what_follows(world: World, node: int, until_s: float, side: str) -> None:
    assert by_source(lines(world, node, 9, until_s)) == REAL[side]

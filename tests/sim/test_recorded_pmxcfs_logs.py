"""Line-by-line comparison of the simulated and recorded pmxcfs logs of a partition.

In the recording, pve3 is isolated while one of its writes is in flight. That write is delivered without quorum, and the
link is restored 7.1 s later.

PIDs, epochs, and the interleaving of the two state machines are ignored. So are two races that also vary on real nodes:
whether the quorum or the CPG notification arrives first, and whether pmxcfs must retry a send because corosync is still
synchronizing. The recorded pmxcfs 9.1.6 doesn't log a write that it couldn't confirm.
"""

import re
import tomllib
from pathlib import Path

import pytest

from tests.paths import TESTS
from tests.sim.runs import run_older_cluster, seconds
from totemviz.protocols.totem.effects import Log
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, MakeDirectory, RestoreLinks, StopClusterServices
from totemviz.sim.scenario import ClusterSpec
from totemviz.sim.world import World

CONF = TESTS / "recording" / "data" / "partition-pmxcfs.conf"
DOMAINS = ("main", "dcdb", "status", "confdb", "quorum")
QUORUM = "quorum flag"

REAL = tomllib.loads((Path(__file__).parent / "data" / "partition-pmxcfs.toml").read_text(encoding="utf-8"))


@pytest.fixture(scope="module")
def world() -> World:
    cut_s = 8.0
    return run_older_cluster(
        30,
        CutLinks(at=seconds(cut_s), nodes=(3,)),
        MakeDirectory(at=seconds(cut_s + 7.581), node=1, path="files"),
        MakeDirectory(at=seconds(cut_s + 7.582), node=3, path="files"),
        RestoreLinks(at=seconds(cut_s + 15.102)),
        StopClusterServices(at=seconds(28), node=1),
        host_model=HostModel.MEASURED,
        cluster=ClusterSpec(conf_text=CONF.read_text()),
    )


def get_log_lines(world: World, node: int, after_s: float = 0, before_s: float = 30) -> list[str]:
    lines = []
    for event in world.timeline:
        body = event.body
        if event.node != node or not after_s * 1e9 <= event.time_ns < before_s * 1e9:
            continue
        if isinstance(body, Log) and body.subsystem in DOMAINS:
            text = re.sub(r"(\d)/\d+/[0-9A-F]{8}", r"\1/P/E", body.text)
            lines.append(f"[{body.subsystem}] {body.level}: " + re.sub(r"\b(\d)/\d{2,}", r"\1/P", text))
    return lines


def group_by_source(lines: list[str]) -> dict[str, list[str]]:
    """Group log lines by domain, with quorum lines in their own group and the ignored lines removed."""
    stable_lines = [line for line in lines if not re.search("cpg_send_message retried|could not confirm", line)]
    quorum = [line for line in stable_lines if line.endswith(" quorum")]
    by_domain = {domain: [line for line in stable_lines if line.startswith(f"[{domain}]")] for domain in DOMAINS}
    by_domain["status"] = [line for line in by_domain["status"] if line not in quorum]
    return by_domain | {QUORUM: quorum}


@pytest.mark.slow
def test_startup_log_matches_recording(world: World) -> None:
    assert get_log_lines(world, 3)[:5] == REAL["start"]


@pytest.mark.parametrize(("node", "until_s", "side"), [(3, 28, "minority"), (1, 30, "majority")])
def test_partition_log_matches_recording(world: World, node: int, until_s: float, side: str) -> None:
    assert group_by_source(get_log_lines(world, node, 9, until_s)) == REAL[side]

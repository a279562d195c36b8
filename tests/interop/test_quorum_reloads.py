"""Tests that a reload changes the quorum options in the same way as in real corosync."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.interop.namespaces import run_in_namespaces
from tests.interop.qdevice_recorder import CONF_OVERRIDES
from tests.sim.runs import run_cluster
from totemviz.protocols.corosync.conf_parser import format_tree, parse_tree
from totemviz.sim.interventions import CutPower, ReloadConf
from totemviz.sim.scenario import ClusterSpec, generate_proxmox_conf
from totemviz.units import SECOND

SERIES = (
    "2 auto_tie_breaker, 3 auto_tie_breaker, 4 auto_tie_breaker, 4, 2 two_node, 3 wait_for_all",
    "3 auto_tie_breaker, 4 auto_tie_breaker, 5 auto_tie_breaker, 2 auto_tie_breaker",
    "2 auto_tie_breaker two_node, 3 auto_tie_breaker two_node, 3 auto_tie_breaker",
    "2 auto_tie_breaker wait_for_all, 3 auto_tie_breaker, 5, 3",
    "2, 4 auto_tie_breaker, 2 auto_tie_breaker two_node, 3 wait_for_all last_man_standing allow_downscale",
    "2 two_node, 3, 2 two_node wait_for_all=0, 4 two_node, 2",
    "2 wait_for_all=0, 2 two_node, 3 wait_for_all",
    "3 wait_for_all, 3, 2, 4, 3",
    "3 last_man_standing, 4, 2",
    "3 allow_downscale, 3 expected_votes=5, 4, 2",
    "3 expected_votes_tracking expected_votes=5, 2, 4",
    "3 expected_votes=5, 3, 3 expected_votes=7 allow_downscale, 4 expected_votes=2",
    "2 auto_tie_breaker last_man_standing, 3, 4",
)
"""The successive files of each cluster. A file is written as its number of nodes and its quorum options."""

FLAGS = {
    "2Node": "two_node",
    "WaitForAll": "wait_for_all",
    "LastManStanding": "last_man_standing",
    "AutoTieBreaker": "auto_tie_breaker",
    "AllowDownscale": "allow_downscale",
}


class QuorumStatus(NamedTuple):
    """The state of votequorum on node 1."""

    is_quorate: bool
    expected_votes: int
    quorum: int
    options: list[str]


def build_conf(description: str) -> str:
    nodes, *options = description.split()
    tree = parse_tree(generate_proxmox_conf(int(nodes)).replace("10.77.", "10.0."), "corosync.conf")
    for key, value in (CONF_OVERRIDES | {"quorum.device": ""}).items():
        tree = tree.with_value(key, value)
    for option in options:
        key, _, value = option.partition("=")
        tree = tree.with_value(f"quorum.{key}", value or "1")
    return format_tree(tree)


def parse_status(text: str) -> QuorumStatus:
    fields = dict(re.findall(r"^([\w ]+): *(\w*)", text, re.MULTILINE))
    options = [option for flag, option in FLAGS.items() if flag in text]
    return QuorumStatus(fields["Quorate"] == "Yes", int(fields["Expected votes"]), int(fields["Quorum"]), options)


def iter_simulated_statuses(confs: list[str]) -> Iterator[QuorumStatus]:
    offline = [CutPower(node=node) for node in range(3, confs[0].count("nodeid:") + 1)]
    world = run_cluster(2, *offline, cluster=ClusterSpec(conf_text=confs[0]))
    for index, conf in enumerate(confs):
        if index:
            for host in world.hosts.values():
                host.host_conf.content = conf.encode()
            world.intervene(ReloadConf(node=1))
            world.run_until(world.now_ns + SECOND)
        service = world.hosts[1].daemon.votequorum
        options = [option for option in FLAGS.values() if getattr(service.options, option)]
        yield QuorumStatus(service.quorate, service.us.expected_votes, service.quorum, options)


@pytest.fixture(scope="module")
def real_clusters(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with the files and the statuses of each series."""
    root = tmp_path_factory.mktemp("reloads")
    for number, series in enumerate(SERIES):
        (root / str(number)).mkdir()
        for index, description in enumerate(series.split(",")):
            (root / f"{number}/{index}.conf").write_text(build_conf(description))
    run_in_namespaces("tests.interop.reload_probe", root)
    return root


@pytest.mark.slow
@pytest.mark.needs("corosync")
@pytest.mark.parametrize("series", SERIES)
def test_reloads_match_real_corosync(series: str, real_clusters: Path) -> None:
    files = sorted(real_clusters.glob(f"{SERIES.index(series)}/*.status"))
    real = [parse_status(file.read_text()) for file in files]
    confs = [build_conf(description) for description in series.split(",")]
    assert list(iter_simulated_statuses(confs)) == real

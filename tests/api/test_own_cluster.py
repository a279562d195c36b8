"""A user can give each node its own file system, and the cluster a redundant link."""

from pathlib import Path

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.sim.first_runs import measure_first_run
from totemviz.events.events import FileSystem
from totemviz.sim.scenario import generate_proxmox_conf

MIXED = {1: "zfs", 2: "zfs"}


@pytest.mark.slow
@pytest.mark.parametrize(("node", "is_blocked"), [(2, False), (3, True)])
def test_hung_disk_blocks_pmxcfs_at_once_only_on_the_node_with_ext4(node: int, is_blocked: bool) -> None:
    run = totemviz.simulate(filesystem=MIXED, faults=[f"disk_fault node={node} fault=stuck keep_wal=true"]).advance(
        "30s"
    )
    assert ("pmxcfs_blocked" in measure_first_run(run).states_s) == is_blocked


@pytest.mark.slow
def test_saved_run_keeps_the_file_systems_and_the_links(tmp_path: Path) -> None:
    totemviz.simulate(filesystem=MIXED, links=2).save(path := tmp_path / "run.toml")
    session = totemviz.simulate(path)._session
    expected = [FileSystem.ZFS, FileSystem.ZFS, FileSystem.EXT4]
    assert [host.disk.filesystem for host in session.world.hosts.values()] == expected
    assert [session.cursor.state.get_filesystem(nodeid) for nodeid in (1, 2, 3)] == expected
    assert session.conf.links == (0, 1)


@pytest.mark.slow
@pytest.mark.parametrize("has_own_conf", [False, True])
@pytest.mark.parametrize(("links", "keeps_quorum"), [(1, False), (2, True)])
def test_redundant_link_survives_a_failed_switch(
    tmp_path: Path, links: int, keeps_quorum: bool, has_own_conf: bool
) -> None:
    (conf := tmp_path / "corosync.conf").write_text(generate_proxmox_conf(3))
    run = totemviz.simulate(conf=conf if has_own_conf else None, links=links, faults=["fail_switch duration=20s at=5s"])
    assert bool(run.advance("15s").outcome().quorate) == keeps_quorum


@pytest.mark.parametrize("option", ["--links=0", "--links=9", "--filesystem=4=zfs", "--filesystem=3=xfs"])
def test_invalid_option_is_refused_in_one_line(option: str) -> None:
    result = run_totemviz("run", "--headless", option)
    assert result.returncode == 2
    [line] = result.stderr.splitlines()
    assert option.partition("=")[0] in line

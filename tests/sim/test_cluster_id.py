"""Tests for the file `cluster-id` in /etc/pve."""

import re

from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.runs import find_events, run_cluster, run_faults, seconds
from totemviz.events.events import WriteFinished
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.sim.interventions import WriteFile


def test_clients_can_read_the_id_but_cannot_change_it():
    changes = (
        "write path=cluster-id",
        "write path=cluster-id replace=false",
        "write_in_place path=cluster-id",
        "delete path=cluster-id",
        "rename path=cluster-id to=other",
        "rename path=user.cfg to=cluster-id",
    )
    world = run_faults(4, *(f"{change} node=1 at=3s" for change in changes))
    results = [write.result for _, write in find_events(world.timeline, WriteFinished) if write.is_requested]
    assert results == [-Errno.EACCES] * len(changes)
    [content] = {host.pmxcfs.memdb.read("cluster-id") for host in world.hosts.values()}
    assert re.fullmatch(rb"[a-z2-7]{20}\n", content)


def test_older_release_has_the_same_tree_without_the_id():
    current, older = (
        dict(run_cluster(3, **settings).hosts[1].pmxcfs.memdb.walk())
        for settings in ({}, {"pmxcfs_quirks": PMXCFS_9_1_6})
    )
    del current["cluster-id"]
    assert current == older


def test_older_release_treats_the_name_as_an_ordinary_file():
    write = WriteFile(at=seconds(3), node=1, path="cluster-id", content="mine")
    world = run_cluster(4, write, pmxcfs_quirks=PMXCFS_9_1_6)
    assert {host.pmxcfs.memdb.read("cluster-id") for host in world.hosts.values()} == {b"mine"}

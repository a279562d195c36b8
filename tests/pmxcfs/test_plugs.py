"""What /etc/pve shows beside its tree: links into the node's own folder, and files made on the fly."""

from __future__ import annotations

import pytest

from tests.pmxcfs.bus import started
from totemviz.pmxcfs.linux_errno import Errno


@pytest.fixture
def bus(tmp_path):
    bus = started(tmp_path, 2)
    for path in ("nodes", "nodes/pve1", "nodes/pve1/qemu-server"):
        assert bus.result(1, "mkdir", path) == 0
    assert bus.result(1, "create", "storage.cfg") == 0
    return bus


@pytest.mark.parametrize(
    ("operation", "path", "to"),
    [
        ("create", ".version", ""),
        ("delete", "local", ""),
        ("mkdir", "lxc", ""),
        ("rename", "local", "x"),
        ("rename", "storage.cfg", ".members"),
    ],
)
def test_they_are_no_place_for_changes(bus, operation, path, to):
    version = bus.machine(1).version
    assert bus.result(1, operation, path, to) == -Errno.EACCES
    assert bus.machine(1).version == version


def test_links_differ_from_node_to_node(bus):
    assert bus.result(1, "create", "qemu-server/100.conf") == 0
    assert bus.machine(2).memdb.read("nodes/pve1/qemu-server/100.conf") == b""
    assert [bus.machine(node).resolved("/local/x") for node in (1, 2)] == ["nodes/pve1/x", "nodes/pve2/x"]


def test_without_quorum_nothing_is_sent_and_everything_is_read(bus):
    bus.crash(2)
    bus.settle()
    since = len(bus.hosts[1].outputs)
    assert bus.result(1, "create", "x") == -Errno.EACCES
    assert [type(output).__name__ for output in bus.hosts[1].outputs[since:]] == ["FuseCalled", "FuseReply"]
    assert bus.machine(1).memdb.read("storage.cfg") == b""

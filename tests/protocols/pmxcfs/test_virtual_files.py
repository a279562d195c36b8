"""Tests for the symbolic links and virtual files in /etc/pve."""

import pytest

from tests.protocols.pmxcfs.bus import start_cluster
from totemviz.protocols.pmxcfs.linux_errno import Errno


@pytest.fixture
def bus(tmp_path):
    bus = start_cluster(tmp_path, 2)
    for path in ("nodes", "nodes/pve1", "nodes/pve1/qemu-server"):
        assert bus.call_and_wait(1, "mkdir", path) == 0
    assert bus.call_and_wait(1, "create", "storage.cfg") == 0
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
def test_links_and_virtual_files_are_read_only(bus, operation, path, to):
    version = bus.daemon(1).version
    assert bus.call_and_wait(1, operation, path, to) == -Errno.EACCES
    assert bus.daemon(1).version == version


def test_links_differ_from_node_to_node(bus):
    assert bus.call_and_wait(1, "create", "qemu-server/100.conf") == 0
    assert bus.daemon(2).memdb.read("nodes/pve1/qemu-server/100.conf") == b""
    assert [bus.daemon(node).resolve_path("/local/x") for node in (1, 2)] == ["nodes/pve1/x", "nodes/pve2/x"]


def test_without_quorum_writes_fail_and_reads_succeed(bus):
    bus.crash(2)
    bus.deliver_all()
    since = len(bus.hosts[1].outputs)
    assert bus.call_and_wait(1, "create", "x") == -Errno.EACCES
    assert [type(output).__name__ for output in bus.hosts[1].outputs[since:]] == ["FuseCalled", "FuseReply"]
    assert bus.daemon(1).memdb.read("storage.cfg") == b""

"""Tests for the file operations of the in-memory tree."""

import pytest

from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.memdb import Memdb, split_path
from totemviz.protocols.pmxcfs.vmlist import GuestPath, parse_guest_path

TIME_S = 1_700_000_000


@pytest.fixture
def memdb():
    """Return a tree with the file d/f, the empty directory e, VM 100 on pve1, and a lock of node 1."""
    memdb = Memdb()
    for path in ("d", "e", "nodes", "priv", "priv/lock", "priv/lock/l"):
        assert memdb.mkdir(path, 1, TIME_S).result == 0
    for node in ("pve1", "pve2"):
        for path in (f"nodes/{node}", f"nodes/{node}/qemu-server", f"nodes/{node}/lxc"):
            assert memdb.mkdir(path, 1, TIME_S).result == 0
    for path in ("d/f", "nodes/pve1/qemu-server/100.conf"):
        assert memdb.create(path, 1, TIME_S).result == 0
        assert memdb.write(path, b"abc", 1, TIME_S).result == 3
    return memdb


MIB = 1024 * 1024


def test_all_operations_fail_with_eio_after_database_error(memdb):
    memdb.errors = True
    index = memdb.index()
    for outcome in (
        memdb.mkdir("x", 1, TIME_S),
        memdb.create("x", 1, TIME_S),
        memdb.write("d/f", bytes(MIB + 1), 1, TIME_S),
        memdb.set_mtime("d", 1, TIME_S),
        memdb.rename("d/f", "x", 1, TIME_S),
        memdb.delete("", 1, TIME_S),
    ):
        assert outcome.result == -Errno.EIO
    assert memdb.index() == index


def test_the_guest_list_follows_the_files(memdb):
    conf = "nodes/{}/{}/100.conf"
    assert (memdb.guests.guests[100].type, memdb.guests.guests[100].node) == ("qemu", "pve1")
    memdb.rename(conf.format("pve1", "qemu-server"), conf.format("pve2", "lxc"), 1, TIME_S)
    assert (memdb.guests.guests[100].type, memdb.guests.guests[100].node) == ("lxc", "pve2")
    memdb.rename(conf.format("pve2", "lxc"), "d/backup", 1, TIME_S)
    assert memdb.guests.guests == {}
    assert memdb.create(conf.format("pve1", "lxc"), 1, TIME_S).result == 0
    assert memdb.delete(conf.format("pve1", "lxc"), 1, TIME_S).result == 0
    assert memdb.guests.guests == {}


@pytest.mark.parametrize(
    ("path", "guest"),
    [
        ("nodes/a-1/qemu-server/100.conf", GuestPath(100, "qemu", "a-1")),
        ("nodes/a/openvz/4294967295.conf", GuestPath(2**32 - 1, "openvz", "a")),
        ("nodes/a/openvz/4294967296.conf", None),
        ("nodes/-a/lxc/100.conf", None),
        ("nodes/a/lxc/0.conf", None),
        ("nodes/a/lxc/100.conf.tmp", None),
        ("nodes/a/b/lxc/100.conf", None),
    ],
)
def test_guest_paths(path, guest):
    assert parse_guest_path(path) == guest


@pytest.mark.parametrize(
    ("path", "parts"),
    [("foo", ("", "foo")), ("/foo", ("", "foo")), ("a/b/c//", ("a/b", "c")), ("", ("", "")), ("//", ("", ""))],
)
def test_split_path(path, parts):
    assert split_path(path) == parts


def test_walk_yields_directories_before_their_content(memdb):
    paths = [path for path, _ in memdb.walk()]
    assert paths == sorted(paths)
    assert len(paths) == len(memdb.entries) - 1
    assert memdb.lookup(".") is memdb.lookup("/") is memdb.root
    assert memdb.read("d") is None

"""File operations on the tree: results, order of checks, versions."""

from __future__ import annotations

import pytest

from totemviz.pmxcfs.linux_errno import Errno
from totemviz.pmxcfs.memdb import Memdb, split_path
from totemviz.pmxcfs.vmlist import GuestPath, parse_guest_path

T = 1_700_000_000


@pytest.fixture
def memdb():
    """d/, d/f = abc, e/ (empty), nodes with guest 100 on pve1, priv/lock/l held by node 1."""
    memdb = Memdb()
    for path in ("d", "e", "nodes", "priv", "priv/lock", "priv/lock/l"):
        assert memdb.mkdir(path, 1, T).result == 0
    for node in ("pve1", "pve2"):
        for path in (f"nodes/{node}", f"nodes/{node}/qemu-server", f"nodes/{node}/lxc"):
            assert memdb.mkdir(path, 1, T).result == 0
    for path in ("d/f", "nodes/pve1/qemu-server/100.conf"):
        assert memdb.create(path, 1, T).result == 0
        assert memdb.write(path, b"abc", 1, T).result == 3
    return memdb


MIB = 1024 * 1024


def test_errors_absorb(memdb):
    memdb.errors = True
    index = memdb.index()
    for outcome in (
        memdb.mkdir("x", 1, T),
        memdb.create("x", 1, T),
        memdb.write("d/f", bytes(MIB + 1), 1, T),
        memdb.mtime("d", 1, T),
        memdb.rename("d/f", "x", 1, T),
        memdb.delete("", 1, T),
    ):
        assert outcome.result == -Errno.EIO
    assert memdb.index() == index


def test_the_guest_list_follows_the_files(memdb):
    conf = "nodes/{}/{}/100.conf"
    assert (memdb.guests.guests[100].type, memdb.guests.guests[100].node) == ("qemu", "pve1")
    memdb.rename(conf.format("pve1", "qemu-server"), conf.format("pve2", "lxc"), 1, T)
    assert (memdb.guests.guests[100].type, memdb.guests.guests[100].node) == ("lxc", "pve2")
    memdb.rename(conf.format("pve2", "lxc"), "d/backup", 1, T)
    assert memdb.guests.guests == {}
    assert memdb.create(conf.format("pve1", "lxc"), 1, T).result == 0
    assert memdb.delete(conf.format("pve1", "lxc"), 1, T).result == 0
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


def test_walk_shows_directories_before_their_content(memdb):
    paths = [path for path, _ in memdb.walk()]
    assert paths == sorted(paths)
    assert len(paths) == len(memdb.entries) - 1
    assert memdb.lookup(".") is memdb.lookup("/") is memdb.root
    assert memdb.read("d") is None

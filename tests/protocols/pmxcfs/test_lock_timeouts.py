"""Tests for the timers of the cluster locks."""

from totemviz.protocols.pmxcfs.lock_timeouts import LockTimers
from totemviz.protocols.pmxcfs.memdb import Memdb

LOCK = "priv/lock/ha_manager_lock"


def test_changed_checksum_restarts_the_timer() -> None:
    timers = LockTimers()
    assert timers.check_expired(LOCK, b"old", 0) == (False, False)
    assert timers.check_expired(LOCK, b"new", 500) == (False, True)
    assert timers.check_expired(LOCK, b"new", 620) == (False, False)
    assert timers.check_expired(LOCK, b"new", 621) == (True, False)


def test_new_tree_restarts_only_the_timers_of_new_and_renewed_locks() -> None:
    unchanged, renewed, removed, added = paths = [f"priv/lock/{name}" for name in "abcd"]
    memdb = Memdb()
    for path in ("priv", "priv/lock", unchanged, renewed, removed):
        memdb.mkdir(path, 1, 0)
    timers = LockTimers()
    timers.rebuild(memdb, 0)
    memdb.set_mtime(renewed, 1, 50)
    memdb.delete(removed, 1, 50)
    memdb.mkdir(added, 1, 50)
    timers.rebuild(memdb, 60)
    assert [timers.get_expiry_s(path) for path in paths] == [121, 181, None, 181]
    timers.restart_new_timers(65)
    assert [timers.get_expiry_s(path) for path in paths] == [121, 186, None, 186]

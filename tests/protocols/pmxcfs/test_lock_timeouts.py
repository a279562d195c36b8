"""Tests for the timers of the cluster locks."""

from totemviz.protocols.pmxcfs.lock_timeouts import LockTimers

LOCK = "priv/lock/ha_manager_lock"


def test_changed_checksum_restarts_the_timer() -> None:
    timers = LockTimers()
    assert timers.check_expired(LOCK, b"old", 0) == (False, False)
    assert timers.check_expired(LOCK, b"new", 500) == (False, True)
    assert timers.check_expired(LOCK, b"new", 620) == (False, False)
    assert timers.check_expired(LOCK, b"new", 621) == (True, False)

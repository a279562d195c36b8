"""Tests that a write fails with EBUSY if no node applies it, and with EIO if other nodes might."""

import pytest

from tests.protocols.pmxcfs.bus import PmxcfsBus, deliver, start_cluster
from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.pmxcfs.daemon import DCDB_CLIENT
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.linux_errno import Errno

REFUSAL = "not sending messages while not joined to the CPG group"
MALFORMED = b"x"


def list_unconfirmed(bus, nodeid):
    return [line for line in bus.hosts[nodeid].log("dcdb") if line.startswith("could not confirm")]


def step_until(bus, is_reached):
    while not is_reached():
        assert bus.step()


@pytest.mark.parametrize(("operation", "name"), [("mkdir", "mkdir"), ("mtime", "mtime update")])
def test_own_write_that_arrives_without_quorum_is_unconfirmed(tmp_path, operation, name):
    bus = start_cluster(tmp_path, 3)
    call_id = bus.call(3, operation, "d", offset=1)
    bus.set_quorum(3, False)
    bus.deliver_all()
    assert bus.hosts[3].results[call_id] == -Errno.EIO
    assert list_unconfirmed(bus, 3) == [f"could not confirm the {name} of 'd', other nodes might have applied it"]


def test_write_that_a_later_one_overtakes_was_lost(tmp_path):
    bus = start_cluster(tmp_path, 2)
    lost = bus.call(1, "create", "a")
    bus.queues[0].clear()
    assert bus.call_and_wait(1, "create", "b") == 0
    assert bus.hosts[1].results[lost] == -Errno.EBUSY
    assert not list_unconfirmed(bus, 1)


@pytest.mark.parametrize(("has_sent_state", "errno"), [(False, Errno.EBUSY), (True, Errno.EIO)])
def test_write_during_a_sync_can_be_applied_only_after_the_state_was_sent(tmp_path, has_sent_state, errno):
    bus = start_cluster(tmp_path, 4)
    bus.crash(4)
    if has_sent_state:
        assert bus.step()  # The sync request of the dcdb group
    assert bus.daemon(2).dcdb.mode is DfsmMode.START_SYNC
    call_id = bus.call(2, "create", "f")
    deliver(bus, 2, MALFORMED)
    assert bus.hosts[2].results[call_id] == -errno
    if not has_sent_state:
        bus.run(10)
        assert bus.daemon(1).memdb.lookup("f") is None


def test_write_that_arrived_during_an_update_is_unconfirmed_although_the_next_state_is_missing(tmp_path):
    bus = start_cluster(tmp_path, 5)
    bus.partition([1, 2, 4, 5], [3])
    bus.call_and_wait(1, "create", "missed")
    bus.heal()
    dcdb = bus.daemon(3).dcdb
    step_until(bus, lambda: dcdb.mode is DfsmMode.UPDATE)
    call_id = bus.call(3, "create", "f")
    bus.queues[0].rotate(1)  # The write comes before the leader's updates.
    assert bus.step()
    bus.crash(5)
    assert dcdb.mode is DfsmMode.START_SYNC
    deliver(bus, 3, MALFORMED)
    assert bus.hosts[3].results[call_id] == -Errno.EIO
    assert bus.daemon(1).memdb.lookup("f") is not None


def test_write_is_refused_while_leaving_the_group(tmp_path):
    bus = start_cluster(tmp_path, 2)
    deliver(bus, 1, MALFORMED)
    assert bus.hosts[1].results[bus.call(1, "create", "f")] == -Errno.EBUSY
    bus.run(10)
    assert bus.call_and_wait(1, "create", "f") == 0


def test_refusals_outside_the_group_are_logged_once_per_join(tmp_path):
    bus = PmxcfsBus(tmp_path, 1)
    bus.start()
    bus.run(10)
    daemon = bus.daemon(1)
    for join_count in (1, 2):
        bus.hosts[1].outputs.clear()
        daemon.dcdb.connection.close()
        bus.groups[0].clear()
        assert [bus.call_and_wait(1, "create", name) for name in "ab"] == [-Errno.EBUSY] * 2
        assert bus.hosts[1].log("dcdb") == [REFUSAL], join_count
        bus._handle(bus.hosts[1], daemon.corosync_lost(bus.now_ns))
        bus._handle(bus.hosts[1], daemon.corosync_available(bus.now_ns))
        bus.update_quorum()
        bus.run(10)


def test_send_that_fails_in_the_library_is_logged_once_and_is_unconfirmed(tmp_path):
    bus = start_cluster(tmp_path, 1)
    host = bus.hosts[1]
    host.outputs.clear()
    bus.daemon(1).fuse(bus.now_ns, 7, "create", "f")
    bus._handle(host, bus.daemon(1).cpg_result(bus.now_ns, DCDB_CLIENT, CpgError.LIBRARY))
    assert host.results[7] == -Errno.EIO
    assert host.log("dcdb") == ["cpg_send_message failed: CS_ERR_LIBRARY", *list_unconfirmed(bus, 1)]

"""Tests for the quirks of corosync's services, each with its switch on and off."""

from pathlib import Path

import msgspec
import pytest

from tests.protocols.corosync.bus import CorosyncBus
from totemviz.protocols.corosync.effects import ConfchgReason, CpgConfchg, CpgError, CpgMember
from totemviz.protocols.corosync.sync import SyncState
from totemviz.protocols.corosync.wire import CPG
from totemviz.protocols.totem.config import Quirks
from totemviz.recording.input_files import load_conf

THREE_NODE_CONF = load_conf(Path(__file__).parent / "data" / "lab-3-nodes-udpu.conf")
GROUP = "pve_dcdb_v1\0"


def bus_with(quirks: Quirks) -> CorosyncBus:
    return CorosyncBus(
        msgspec.structs.replace(THREE_NODE_CONF, totem=msgspec.structs.replace(THREE_NODE_CONF.totem, quirks=quirks))
    )


def join(bus: CorosyncBus, node: int) -> None:
    error, outputs = bus.daemons[node].cpg_join(0, 1, 100 * node, GROUP)
    assert error is CpgError.OK
    bus.outputs[node].extend(outputs)


def group_members(bus: CorosyncBus, node: int) -> list[tuple[int, int]]:
    return [(process.nodeid, process.pid) for process in bus.daemons[node].cpg.processes]


def run_until_first_joinlist(bus: CorosyncBus, first: int, *others: int) -> None:
    """Pass the token until `first` has queued its CPG sync lists, but the `others` haven't."""
    order = (others[1], first, others[0]) if len(others) > 1 else (first, *others)
    for node in order * 4:
        bus.visit(node)
        syncs = [bus.daemons[nodeid].sync for nodeid in (first, *others)]
        at_cpg = {sync._service_ids[sync._index] for sync in syncs if sync._index < len(sync._service_ids)} == {CPG}
        if at_cpg and [sync.state for sync in syncs] == [SyncState.BARRIER, *[SyncState.PROCESS] * len(others)]:
            return
    raise AssertionError("the sync never reached CPG")


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_joinlists_survive_ring_failure_at_cpg_barrier(quirk_enabled: bool) -> None:
    """The ring fails after node 3's joinlist, but before node 2's barrier, so node 3 never joined."""
    bus = bus_with(Quirks(barrier_abort_keeps_joinlists=quirk_enabled))
    bus.form_and_sync(1, 2)
    join(bus, 1)
    bus.rotate(1, 2)
    bus.form_and_sync(3)
    join(bus, 3)
    bus.rotate(3)
    bus.form(1, 2, 3)
    run_until_first_joinlist(bus, 3, 1, 2)
    bus.visit(3)
    bus.visit(1)  # Node 2 hasn't sent anything yet.
    assert bus.daemons[1].sync.state is SyncState.BARRIER
    bus.clear_outputs()
    bus.form_and_sync(1, 2)
    assert group_members(bus, 1) == ([(1, 100), (3, 300)] if quirk_enabled else [(1, 100)])
    confchgs = [event for event in bus.outputs_of(1, CpgConfchg) if isinstance(event, CpgConfchg)]
    assert [event.joined for event in confchgs] == (
        [(CpgMember(3, 300, ConfchgReason.NODEUP),)] if quirk_enabled else []
    )
    bus.form_and_sync(1, 2)  # The next sync removes the process, because it isn't in any joinlist.
    assert group_members(bus, 1) == [(1, 100)]


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_joinlist_restores_process_that_left_during_sync(quirk_enabled: bool) -> None:
    bus = bus_with(Quirks(join_list_outlives_leave=quirk_enabled))
    bus.form_and_sync(1, 2)
    join(bus, 1)
    join(bus, 2)
    bus.rotate(1, 2)
    bus.form(1, 2)
    run_until_first_joinlist(bus, 2, 1)
    bus.visit(2)
    _, outputs = bus.daemons[2].cpg_disconnect(0, 1)
    bus.outputs[2].extend(outputs)
    bus.visit(2)
    assert group_members(bus, 1) == group_members(bus, 2) == [(1, 100)]
    bus.visit(1)
    bus.rotate(1, 2)
    assert group_members(bus, 1) == ([(1, 100), (2, 200)] if quirk_enabled else [(1, 100)])
    assert group_members(bus, 2) == [(1, 100)]
    bus.form_and_sync(1, 2)
    assert group_members(bus, 1) == [(1, 100)]

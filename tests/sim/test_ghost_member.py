"""Tests for the ghost member bug (corosync pull request 828), which freezes /etc/pve before corosync 3.2.0.

A node joins and then dies during the same sync round, after it has sent its CPG join list. The next round reuses that
list, so the survivors keep a process of the dead node in their group. pmxcfs then waits forever for that member's
state.
"""

from functools import cache

import pytest

from tests.invariants import check, filter_unexpected
from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events.events import WriteFinished
from totemviz.protocols.corosync.effects import CpgConfchg
from totemviz.protocols.totem.config import Quirks
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, DropToken, KillPermanently, RestoreLinks, WriteFile
from totemviz.sim.scenario import ClusterSpec
from totemviz.sim.world import World

GHOST = 4
FOUR_NODES = {"cluster": ClusterSpec(nodes=4), "host_model": HostModel.MEASURED}
MERGE = (CutLinks(at=seconds(6), nodes=(GHOST,)), RestoreLinks(at=seconds(18)))
MICROSECOND = 1e-6


@cache
def find_merge_time_s() -> float:
    """Return the time at which node 1 sees node 4 rejoin in a run without further faults."""
    events = find_events(run_cluster(22, *MERGE, **FOUR_NODES).timeline, CpgConfchg, 1, 18)
    return events[0][0].time_ns / 1e9


def run_with_crash_at(crash_s: float, until_s: float = 32, **more: object) -> World:
    """Run a cluster in which node 4 crashes at `crash_s`, and the token that it forwards is lost."""
    return run_cluster(
        until_s,
        *MERGE,
        DropToken(at=seconds(crash_s)),
        KillPermanently(at=seconds(crash_s + 40 * MICROSECOND), node=GHOST),
        WriteFile(at=seconds(30), node=1),
        **FOUR_NODES,
        **more,
    )


@cache
def find_crash_time_s() -> float:
    """Return a crash time at which node 4 has sent its join list, but the sync round is incomplete."""
    for earlier_us in range(100, 240, 20):
        at_s = find_merge_time_s() - earlier_us * MICROSECOND
        world = run_with_crash_at(at_s, quirks=Quirks(barrier_abort_keeps_joinlists=True))
        if any("4/" in str(member) for member in world.hosts[1].pmxcfs.dcdb.members):
            return at_s
    raise AssertionError("no crash time produces a ghost member")


@pytest.mark.slow
@pytest.mark.parametrize("faithful", [True, False])
def test_survivors_wait_for_a_ghost_member(faithful: bool) -> None:
    world = run_with_crash_at(find_crash_time_s(), quirks=Quirks(barrier_abort_keeps_joinlists=faithful))
    survivors = {node: host.pmxcfs for node, host in world.hosts.items() if node != GHOST}
    assert all(host.daemon.totem.members == (1, 2, 3) for node, host in world.hosts.items() if node != GHOST)
    for pmxcfs in survivors.values():
        assert pmxcfs.quorate
        assert (GHOST in [member.nodeid for member in pmxcfs.dcdb.members]) is faithful
        assert pmxcfs.dcdb.mode.name == ("START_SYNC" if faithful else "SYNCED")
    assert len(find_events(world.timeline, WriteFinished)) == (0 if faithful else 1), "the write blocks forever"
    assert filter_unexpected(check(world.timeline, numbers=[103, 113, 114, 118, 119, 123, 126])) == []

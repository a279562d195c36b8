"""Tests for a stopped or busy pmxcfs, which repeat experiments with corosync 3.1.7."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.runs import find_events, run_cluster, run_faults, run_file, seconds
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events import events as ev
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.effects import Log, MembershipInstalled, SetTimer, TokenReceived
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import KillPermanently, PauseProcess, StartNode, WriteFile
from totemviz.sim.world import World

MS = 1_000_000


def longest_gap_ms(world: World, node: int, from_s: float, to_s: float) -> float:
    """Return the longest interval between two token visits at a node, within a time range."""
    times = [e.time_ns for e, _ in find_events(world.timeline, TokenReceived, node, from_s) if e.time_ns < to_s * 1e9]
    return max(later - earlier for earlier, later in pairwise(times)) / MS


def get_write_durations(world: World) -> dict[str, float]:
    """Return the duration of each write in seconds, by path."""
    started = {body.write: body.path for _, body in find_events(world.timeline, ev.WriteStarted)}
    return {started[body.write]: body.took_ns / 1e9 for _, body in find_events(world.timeline, ev.WriteFinished)}


def test_stopped_pmxcfs_blocks_writes_only_after_a_group_change() -> None:
    """Match the lab, where a write waited 16,995 ms for SIGCONT and the token was unaffected."""
    world = run_file("client-stopped-pmxcfs")
    took = get_write_durations(world)
    assert took["storage.cfg"] < 0.01
    assert took["datacenter.cfg"] == pytest.approx(25 - 10, abs=0.1), "from the write to SIGCONT"
    assert not find_events(world.timeline, MembershipInstalled, after_s=5), "the membership is unaffected"
    assert longest_gap_ms(world, 2, 5, 25) < 686


@pytest.mark.slow
def test_corosync_queues_events_for_a_stopped_pmxcfs() -> None:
    """Check that the backlog exceeds the shared memory, and drains immediately after SIGCONT."""
    world = run_cluster(
        12,
        PauseProcess(at=seconds(4), node=2, process="pmxcfs", duration=seconds(5)),
        WriteFile(at=seconds(5), node=1, path="f{n}", content="x" * 20_000, count=100, interval=seconds(0.02)),
        host_model=HostModel.MEASURED,
    )
    lines = [
        (e.time_ns, body.text) for e, body in find_events(world.timeline, Log, 2) if body.text.startswith("Q empty")
    ]
    assert len(lines) == 1
    assert 9e9 <= lines[0][0] < 9.2e9
    assert longest_gap_ms(world, 2, 5, 9) < 686
    assert all(took < 0.1 for took in get_write_durations(world).values())


def test_large_file_is_synchronized_in_fragments() -> None:
    """Use a 1 MiB file, which exceeds CPG's message size once pmxcfs adds its header."""
    size = 1024 * 1024
    world = run_cluster(
        20,
        KillPermanently(at=seconds(4), node=3, process="pmxcfs"),
        WriteFile(at=seconds(5), node=1, path="large.cfg", content="y" * size),
        StartNode(at=seconds(8), node=3),
        host_model=HostModel.MEASURED,
    )
    assert [body for _, body in find_events(world.timeline, CpgDelivered, 3) if len(body.payload) > size]
    pmxcfs = world.hosts[3].pmxcfs
    assert pmxcfs is not None
    assert pmxcfs.memdb.read("large.cfg") == b"y" * size


def test_pausing_a_host_stops_all_its_processes() -> None:
    world = run_cluster(20, PauseProcess(at=seconds(5), node=2, process="host", duration=seconds(2)),
                host_model=HostModel.MEASURED)  # fmt: skip
    stopped = {name for _, body in find_events(world.timeline, ev.ProcessBlocked, 2, 5) for name in body.processes}
    assert stopped == {"corosync", "pmxcfs"}
    resumed = [event.time_ns for event, _ in find_events(world.timeline, ev.ProcessResumed, 2, 5)]
    assert set(resumed) == {int(7e9)}


def test_worker_thread_effects_run_while_the_main_thread_is_blocked() -> None:
    host = run_cluster(2, host_model=HostModel.MEASURED).hosts[1]
    host.processes.threads["pmxcfs"].blocked = True
    host.execute_effects("pmxcfs", [SetTimer("one", 10**12), SetTimer("another", 10**12)], -1)
    assert host.processes.timers.get_deadline_ns("pmxcfs", "another") is not None


def test_leave_fails_if_corosync_dies_while_pmxcfs_is_stopping() -> None:
    """Check that pmxcfs doesn't wait for the lost result until systemd kills it."""
    faults = ("pause node=1 duration=1min at=5s", "restart_service node=1 at=6s", "kill node=1 process=corosync at=7s")
    world = run_faults(8, *faults)
    started = [body.process for _, body in find_events(world.timeline, ev.ProcessStarted, 1, 7)]
    assert "pmxcfs" in started


def test_write_during_a_failed_join_fails_and_does_not_block_later_writes() -> None:
    """With pmxcfs 9.1.6, the CRM in the story `expected-votes-during-rejoin` writes while pmxcfs is in `cpg_join`.

    The write's multicast is made when the join returns, so it also overlaps the `cpg_finalize` that follows.
    """
    faults = (
        "power_loss node=3 at=4598715us",
        "power_loss node=2 at=10889360641ns",
        "expected_votes node=1 votes=1 at=17800ms",
    )
    scenario, conf = build_scenario(ClusterOptions(ha=True, fault=faults))
    world = World(replace(scenario, pmxcfs_quirks=PMXCFS_9_1_6), conf)  # Only a join on the old handle fails.
    world.run_until(seconds(30))
    timeline = world.timeline
    [failed_ns] = [event.time_ns for event, log in find_events(timeline, Log) if log.text.startswith("cpg_join failed")]
    results = [body.result for event, body in find_events(timeline, ev.WriteFinished) if event.time_ns == failed_ns]
    assert results == [-Errno.EBUSY]
    assert any(body.result == 0 for _, body in find_events(timeline, ev.WriteFinished, 1, 24))

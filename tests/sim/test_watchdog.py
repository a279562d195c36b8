"""Tests for the HA agent lock and the watchdog, based on the pve-ha-manager sources."""

import itertools

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.session.export.logfiles import format_log_line, iter_log_lines
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention, CutLinks, KillPermanently, PauseProcess, RestoreLinks, StartNode
from totemviz.sim.scenario import HaSpec
from totemviz.sim.world import World


def run_with_ha(until_s: float, *script: AnyIntervention, boot: float = 0, nodes: tuple[int, ...] = (3,)) -> World:
    """Run a cluster with HA, in which node 3 renews its lock at 4 s and then every 10 s."""
    return run_cluster(until_s, *script, seed=8, host_model=HostModel.MEASURED, ha=HaSpec(nodes, seconds(boot)))


def get_log_lines(world: World, process: str, node: str = "pve3") -> list[str]:
    messages = [line for line in iter_log_lines(world.timeline) if line.process == process and line.node == node]
    return [line.log.text for line in messages]


def get_lrm_states(world: World, node: int = 3) -> list[str]:
    return [body.new for _, body in find_events(world.timeline, ev.LrmStateChanged, node)]


def get_event_times(world: World, body: type, node: int = 3) -> list[float]:
    return [event.time_ns / 1e9 for event, _ in find_events(world.timeline, body, node)]


@pytest.fixture(scope="module")
def partitioned() -> World:
    """Return a run in which node 3 is isolated at 21 s, is fenced, and reboots."""
    return run_with_ha(280, CutLinks(at=seconds(21), nodes=(3,)), RestoreLinks(at=seconds(150)), boot=60)


@pytest.mark.slow
def test_lrm_renews_its_lock_and_feeds_the_watchdog_every_ten_seconds() -> None:
    world = run_with_ha(46)
    fed = get_event_times(world, ev.WatchdogFed)
    assert [round(later - earlier) for earlier, later in itertools.pairwise(fed)] == [10, 10, 10, 10]
    assert get_lrm_states(world) == ["wait_for_agent_lock", "active"]
    assert get_log_lines(world, "pve-ha-lrm") == [
        "starting server",
        "status change startup => wait_for_agent_lock",
        "successfully acquired lock 'ha_agent_pve3_lock'",
        "watchdog active",
        "status change wait_for_agent_lock => active",
    ]
    pmxcfs = world.hosts[1].pmxcfs
    assert pmxcfs is not None
    lock = pmxcfs.memdb.lookup("priv/lock/ha_agent_pve3_lock")
    assert lock is not None and lock.writer == 3
    assert lock.mtime == EPOCH_S + int(fed[-1])
    assert b'"state":"active"' in pmxcfs.memdb.read("nodes/pve3/lrm_status")


@pytest.mark.slow
def test_quorum_loss_loses_the_lock_and_fences_the_node(partitioned: World) -> None:
    fed = get_event_times(partitioned, ev.WatchdogFed)
    warned = get_event_times(partitioned, ev.WatchdogWarned)
    expired = get_event_times(partitioned, ev.WatchdogExpired)
    fenced = get_event_times(partitioned, ev.NodeFenced)
    last = max(time for time in fed if time < expired[0])
    assert get_lrm_states(partitioned)[:3] == ["wait_for_agent_lock", "active", "lost_agent_lock"]
    messages = get_log_lines(partitioned, "pve-ha-lrm")
    lost = "lost lock 'ha_agent_pve3_lock - cfs lock update failed - "
    assert lost + "Input/output error" in messages, "the renewal was in flight"
    assert round(warned[0] - last, 3) == 51
    assert round(expired[0] - last, 3) == 61
    assert fenced[0] - expired[0] == pytest.approx(11, abs=1e-6), (
        "watchdog-mux exits after 1 s, and the device fires 10 s later"
    )
    assert len(fenced) == 1


def test_causal_chain_of_fencing_starts_at_the_cut(partitioned: World) -> None:
    fenced = find_events(partitioned.timeline, ev.NodeFenced)[0][0]
    kinds = [ev.get_event_kind(event.body) for event in reversed(partitioned.timeline.trace_direct_causes(fenced.id))]
    assert kinds[:2] == ["intervened", "link_changed"]
    tail = ["quorum_changed", "lrm_state_changed", "watchdog_warned", "watchdog_expired", "node_fenced"]
    assert [kind for kind in kinds if kind in tail] == tail


def test_watchdog_mux_logs_the_real_messages(partitioned: World) -> None:
    pid = next(
        body.pid for _, body in find_events(partitioned.timeline, ev.ProcessStarted, 3) if body.process == "pve-ha-lrm"
    )
    assert get_log_lines(partitioned, "watchdog-mux")[:5] == [
        "Watchdog driver 'Software Watchdog', version 0",
        f"added new client (PID {pid}) to watch",
        f"client (PID {pid}) watchdog is about to expire",
        f"client (PID {pid}) watchdog expired - disable watchdog updates",
        "exit watchdog-mux with active connections",
    ]
    assert get_log_lines(partitioned, "kernel") == [
        "watchdog: watchdog0: watchdog did not stop!",
        "softdog: Initiating system reboot",
    ]
    line = next(line for line in iter_log_lines(partitioned.timeline) if line.process == "watchdog-mux")
    assert format_log_line(line, EPOCH_S).startswith("Nov 14 22:13:23 pve1 watchdog-mux[100")


@pytest.mark.slow
def test_fenced_node_reboots_and_its_guest_is_recovered(partitioned: World) -> None:
    """Check that the rebooted node takes no lock, because it has no guests left."""
    fenced = get_event_times(partitioned, ev.NodeFenced)[0]
    started = [time for time in get_event_times(partitioned, ev.ProcessStarted) if time > fenced]
    assert started[0] == pytest.approx(fenced + 60)
    after = [body.new for _, body in find_events(partitioned.timeline, ev.LrmStateChanged, 3, after_s=fenced)]
    assert after == ["wait_for_agent_lock"]
    moved = [event for event, _ in find_events(partitioned.timeline, ev.GuestStarted, after_s=fenced)]
    assert [event.node for event in moved] == [1]
    assert 120 < moved[0].time_ns / 1e9 - 14 < 150, "measured from the last lock renewal"


@pytest.mark.slow
def test_55_second_hang_causes_a_warning_but_no_fencing() -> None:
    world = run_with_ha(
        90,
        PauseProcess(at=seconds(15), node=3, process="pmxcfs", duration=seconds(55)),
    )
    assert get_event_times(world, ev.WatchdogWarned) and not get_event_times(world, ev.WatchdogExpired)
    assert get_log_lines(world, "watchdog-mux")[-1].endswith("watchdog was updated before expiring")
    assert any(line.startswith("loop took too long (") for line in get_log_lines(world, "pve-ha-lrm"))


@pytest.mark.slow
def test_killing_pmxcfs_fences_a_node_with_an_active_lrm() -> None:
    world = run_with_ha(110, KillPermanently(at=seconds(20), node=3, process="pmxcfs"))
    assert len(get_event_times(world, ev.NodeFenced)) == 1
    assert round(get_event_times(world, ev.NodeFenced)[0] - get_event_times(world, ev.WatchdogFed)[-1], 3) == 72


@pytest.mark.slow
def test_failed_renewal_is_retried_for_five_seconds() -> None:
    """Expect six attempts, one second apart (`get_protected_ha_agent_lock`)."""
    world = run_with_ha(40, CutLinks(at=seconds(15), nodes=(3,)))
    pairs = find_events(world.timeline, ev.SystemCallMade, 3, after_s=23)
    tries = [event.time_ns / 1e9 for event, body in pairs if "mtime" in body.operation and "agent" in body.path]
    assert [round(later - earlier) for earlier, later in itertools.pairwise(tries[:6])] == [1] * 5
    assert "lost lock 'ha_agent_pve3_lock - cfs lock update failed - Permission denied" in get_log_lines(
        world, "pve-ha-lrm"
    )


@pytest.mark.slow
def test_lrm_logs_a_pmxcfs_outage_and_regains_its_lock() -> None:
    world = run_with_ha(
        50, KillPermanently(at=seconds(21), node=3, process="pmxcfs"), StartNode(at=seconds(35), node=3)
    )
    messages = get_log_lines(world, "pve-ha-lrm")
    refused = "cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    no_status = "updating service status from manager failed: ipcc_send_rec[1] failed: Connection refused"
    assert messages[5:] == [
        refused,
        no_status,
        "lost lock 'ha_agent_pve3_lock - cfs lock update failed - Transport endpoint is not connected",
        "status change active => lost_agent_lock",
        refused,
        no_status,
        "successfully acquired lock 'ha_agent_pve3_lock'",
        "status change lost_agent_lock => active",
    ]
    assert not get_event_times(world, ev.WatchdogWarned)


@pytest.mark.slow
def test_starting_the_daemons_after_an_expiry_does_not_prevent_the_reset() -> None:
    world = run_with_ha(
        22, KillPermanently(at=seconds(8), node=3, process="pve-ha-lrm"), StartNode(at=seconds(10), node=3)
    )
    assert "watchdog active - unable to restart watchdog-mux" in get_log_lines(world, "watchdog-mux")
    assert [round(time_s) for time_s in get_event_times(world, ev.NodeFenced)] == [19]


def test_a_master_that_exits_is_no_longer_reported_as_the_master() -> None:
    world = run_with_ha(9, KillPermanently(at=seconds(8), node=1, process="pve-ha-crm"))
    states = [body.new for _, body in find_events(world.timeline, ev.HaStateChanged, 1) if body.subject == "crm"]
    assert states[-2:] == ["master", "stopped"]


def test_a_daemon_that_is_killed_while_paused_starts_again_without_the_pause() -> None:
    pause = PauseProcess(at=seconds(1), node=3, duration=seconds(30))
    world = run_cluster(4, pause, KillPermanently(at=seconds(1.5), node=3), StartNode(at=seconds(2), node=3))
    assert world.hosts[3].totem.listening

"""The HA manager's lock and its watchdog, against pve-ha-manager's sources: when a node dies, and when it does not."""

from __future__ import annotations

import itertools

import pytest

from tests.sim.runs import found, run, seconds
from totemviz.export.logfiles import log_lines, text
from totemviz.pmxcfs.context import EPOCH_S
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention, Cut, Heal, Kill, Pause, Restart
from totemviz.sim.scenario import HaSpec
from totemviz.sim.world import World
from totemviz.trace import events as ev


def ha_run(until_s: float, *script: AnyIntervention, boot: float = 0, nodes: tuple[int, ...] = (3,)) -> World:
    """With this seed node 3 renews its lock 4 s after the start, and every ten seconds from there."""
    return run(until_s, *script, seed=8, host_model=HostModel.MEASURED, ha=HaSpec(nodes, seconds(boot)))


def lines(world: World, process: str, node: str = "pve3") -> list[str]:
    said = [line for line in log_lines(world.timeline) if line.process == process and line.node == node]
    return [line.log.text for line in said]


def states(world: World, node: int = 3) -> list[str]:
    return [body.new for _, body in found(world.timeline, ev.LrmStateChanged, node)]


def times(world: World, body: type, node: int = 3) -> list[float]:
    return [event.time_ns / 1e9 for event, _ in found(world.timeline, body, node)]


@pytest.fixture(scope="module")
def partitioned() -> World:
    """Node 3 loses quorum for good 21 s after the start, and is reset; it boots, still alone."""
    return ha_run(280, Cut(at=seconds(21), nodes=(3,)), Heal(at=seconds(150)), boot=60)


def test_a_manager_takes_its_lock_and_feeds_its_watchdog_every_ten_seconds() -> None:
    world = ha_run(46)
    fed = times(world, ev.WatchdogFed)
    assert [round(later - earlier) for earlier, later in itertools.pairwise(fed)] == [10, 10, 10, 10]
    assert states(world) == ["wait_for_agent_lock", "active"]
    assert lines(world, "pve-ha-lrm") == [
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


def test_without_quorum_the_lock_is_lost_and_the_node_reset(partitioned: World) -> None:
    fed, warned = times(partitioned, ev.WatchdogFed), times(partitioned, ev.WatchdogWarned)
    expired, fenced = times(partitioned, ev.WatchdogExpired), times(partitioned, ev.NodeFenced)
    last = max(time for time in fed if time < expired[0])
    assert states(partitioned)[:3] == ["wait_for_agent_lock", "active", "lost_agent_lock"]
    said = lines(partitioned, "pve-ha-lrm")
    lost = "lost lock 'ha_agent_pve3_lock - cfs lock update failed - "
    reasons = ("Permission denied", "Device or resource busy", "Operation not permitted")
    assert any(lost + reason in said for reason in reasons), "all three are in recordings: it was on its way"
    assert round(warned[0] - last, 3) == 51
    assert round(expired[0] - last, 3) == 61
    assert fenced[0] - expired[0] == pytest.approx(11, abs=1e-6), "one more second until the process ends, then ten"
    assert len(fenced) == 1


def test_why_leads_back_to_the_cut(partitioned: World) -> None:
    fenced = found(partitioned.timeline, ev.NodeFenced)[0][0]
    kinds = [ev.kind_of(event.body) for event in reversed(partitioned.timeline.chain(fenced.id))]
    assert kinds[:2] == ["intervened", "link_changed"]
    tail = ["quorum_changed", "lrm_state_changed", "watchdog_warned", "watchdog_expired", "node_fenced"]
    assert [kind for kind in kinds if kind in tail] == tail


def test_the_log_is_watchdog_muxs_own(partitioned: World) -> None:
    pid = next(
        body.pid for _, body in found(partitioned.timeline, ev.ProcessStarted, 3) if body.process == "pve-ha-lrm"
    )
    assert lines(partitioned, "watchdog-mux")[:5] == [
        "Watchdog driver 'Software Watchdog', version 0",
        f"added new client (PID {pid}) to watch",
        f"client (PID {pid}) watchdog is about to expire",
        f"client (PID {pid}) watchdog expired - disable watchdog updates",
        "exit watchdog-mux with active connections",
    ]
    assert lines(partitioned, "kernel") == [
        "watchdog: watchdog0: watchdog did not stop!",
        "softdog: Initiating system reboot",
    ]
    line = next(line for line in log_lines(partitioned.timeline) if line.process == "watchdog-mux")
    assert text(line, EPOCH_S).startswith("Nov 14 22:13:23 pve1 watchdog-mux[100")


def test_a_reset_node_comes_back_and_its_guest_runs_elsewhere_by_then(partitioned: World) -> None:
    """Nothing is left to protect there: its HA manager takes no lock."""
    fenced = times(partitioned, ev.NodeFenced)[0]
    started = [time for time in times(partitioned, ev.ProcessStarted) if time > fenced]
    assert started[0] == pytest.approx(fenced + 60)
    after = [body.new for _, body in found(partitioned.timeline, ev.LrmStateChanged, 3, after_s=fenced)]
    assert after == ["wait_for_agent_lock"]
    moved = [event for event, _ in found(partitioned.timeline, ev.GuestStarted, after_s=fenced)]
    assert [event.node for event in moved] == [1]
    assert 120 < moved[0].time_ns / 1e9 - 14 < 150, "from the last renewal of its lock"


def test_a_short_hang_is_survived_and_said() -> None:
    """55 s without a word: warned, then fed again."""
    world = ha_run(
        90,
        Pause(at=seconds(15), node=3, process="pmxcfs", duration=seconds(55)),
    )
    assert times(world, ev.WatchdogWarned) and not times(world, ev.WatchdogExpired)
    assert lines(world, "watchdog-mux")[-1].endswith("watchdog was updated before expiring")
    assert any(line.startswith("loop took too long (") for line in lines(world, "pve-ha-lrm"))


def test_stopping_pmxcfs_under_an_active_manager_costs_the_node() -> None:
    world = ha_run(110, Kill(at=seconds(20), node=3, process="pmxcfs"))
    assert len(times(world, ev.NodeFenced)) == 1
    assert round(times(world, ev.NodeFenced)[0] - times(world, ev.WatchdogFed)[-1], 3) == 72


def test_a_refused_renewal_is_tried_again_for_five_seconds() -> None:
    """Without quorum from before the round on: six tries, a second apart (``get_protected_ha_agent_lock``)."""
    world = ha_run(40, Cut(at=seconds(15), nodes=(3,)))
    pairs = found(world.timeline, ev.SystemCalled, 3, after_s=23)
    tries = [event.time_ns / 1e9 for event, body in pairs if "mtime" in body.operation and "agent" in body.path]
    assert [round(later - earlier) for earlier, later in itertools.pairwise(tries[:6])] == [1] * 5
    assert "lost lock 'ha_agent_pve3_lock - cfs lock update failed - Permission denied" in lines(world, "pve-ha-lrm")


def test_without_pmxcfs_the_manager_says_so_and_has_its_lock_back_in_time() -> None:
    world = ha_run(50, Kill(at=seconds(21), node=3, process="pmxcfs"), Restart(at=seconds(35), node=3))
    said = lines(world, "pve-ha-lrm")
    refused = "cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    no_status = "updating service status from manager failed: ipcc_send_rec[1] failed: Connection refused"
    assert said[5:] == [
        refused,
        no_status,
        "lost lock 'ha_agent_pve3_lock - cfs lock update failed - Transport endpoint is not connected",
        "status change active => lost_agent_lock",
        refused,
        no_status,
        "successfully acquired lock 'ha_agent_pve3_lock'",
        "status change lost_agent_lock => active",
    ]
    assert not times(world, ev.WatchdogWarned)

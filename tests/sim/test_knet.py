"""Tests for knet's link state and the boot order. The expected times come from `lessons/recordings`."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.sim.runs import find_events, run_cluster, run_older_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.effects import Log, MembershipInstalled
from totemviz.sim import interventions as do
from totemviz.sim.net.heartbeat import PingTimers, compute_ping_timers
from totemviz.sim.scenario import NetworkSpec, generate_proxmox_conf
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import MS

WITHOUT_MONITORING = NetworkSpec(link_monitoring=False)


def list_link_changes(world: World, node: int, host: int) -> list[tuple[str, float]]:
    """Return (change, time in seconds) for each change of the link from `node` to `host`."""
    changes = find_events(world.timeline, ev.HostLinkChanged, node)
    return [(body.change, event.time_ns / 1e9) for event, body in changes if body.host == host]


def test_pings_of_a_healthy_cluster_cost_no_events_and_no_steps() -> None:
    monitored = run_cluster(20)
    unmonitored = run_cluster(20, network=WITHOUT_MONITORING)
    # The links report their status only while they come up.
    assert len(find_events(monitored.timeline, object, after_s=2)) == len(
        find_events(unmonitored.timeline, object, after_s=2)
    )
    assert [event.time_ns for event, _ in find_events(monitored.timeline, ev.DatagramSent)] == [
        event.time_ns for event, _ in find_events(unmonitored.timeline, ev.DatagramSent)
    ]
    assert monitored.scheduler.steps == unmonitored.scheduler.steps


def test_pings_stop_while_a_node_is_off_and_after_it_is_back() -> None:
    world = run_cluster(10, do.CutPower(at=seconds(3), node=3), do.StartNode(at=seconds(11), node=3))
    for until_s in (10, 20):
        world.run_until(seconds(until_s))
        assert not [entry for entry in world.scheduler.iter_pending() if "LinkHeartbeat" in repr(entry.action)]


def test_link_goes_down_after_the_pong_timeout_and_up_at_the_third_pong() -> None:
    world = run_cluster(16, do.CutLinks(at=seconds(3), nodes=(3,)), do.RestoreLinks(at=seconds(12)))
    for node, host in ((1, 3), (3, 1), (2, 3), (3, 2)):
        (down, down_s), (up, up_s) = list_link_changes(world, node, host)
        assert (down, up) == ("down", "up")
        assert 0.8 <= down_s - 3 <= 1.6
        assert 1.6 <= up_s - 12 <= 2.41
    assert not list_link_changes(world, 1, 2)
    ((merge, _),) = find_events(world.timeline, MembershipInstalled, 1, after_s=12)
    assert merge.time_ns > seconds(13.6)
    causes = [world.timeline[event.cause].body for event, _ in find_events(world.timeline, ev.HostLinkChanged)]
    assert {cause.action for cause in causes} == {"partition", "heal"}


def test_link_to_a_killed_corosync_goes_down_sooner_than_to_a_host_that_is_off() -> None:
    killed, off = (
        list_link_changes(run_cluster(6, fault(at=seconds(3), node=3)), 1, 3)[0][1]
        for fault in (do.KillPermanently, do.CutPower)
    )
    assert off - killed == pytest.approx(0.6), "the ICMP error counts at the next check, and the timeout a ping later"


@pytest.mark.parametrize(("seed", "is_early"), [(1, False), (2, True)])
def test_link_comes_up_at_the_third_pong_or_with_data(seed: int, is_early: bool) -> None:
    """In eight real outages with knet 1.36, the last end was up after 1.7 to 2.3 s. In five, data brought it up."""
    scenario, conf = load_scenario(Path(__file__).with_name("data") / "link-down-5s.toml")
    world = World(replace(scenario, seed=seed), conf)
    world.run_until(seconds(29))
    logs = {(event.node, body.text) for event, body in find_events(world.timeline, Log, after_s=25)}
    early_count = 0
    for peer in (1, 2):
        ends = [(list_link_changes(world, node, host)[-1], node, host) for node, host in ((peer, 3), (3, peer))]
        ((first_change, first_s), *first), ((last_change, last_s), *last) = sorted(ends)
        assert first_change == last_change == "up"
        assert 1.6 <= first_s - 25 <= last_s - 25 <= 2.41
        assert (first[0], f"rx: host: {first[1]} link: 0 is up") in logs, "the first end needs three pongs"
        assert (last[0], f"link: Resetting MTU for link 0 because host {last[1]} joined") in logs
        early_count += (last[0], f"rx: host: {last[1]} link: 0 is up") not in logs
    assert bool(early_count) is is_early


def test_one_pong_is_enough_if_the_peer_keeps_sending() -> None:
    world = run_cluster(30, do.SetPacketLoss(at=seconds(3), target=3, percent=8))
    changes = [list_link_changes(world, *link) for link in ((1, 3), (3, 1), (2, 3), (3, 2))]
    outages = [outage for link in changes for outage in zip(link[::2], link[1::2], strict=False)]
    assert 0 < min(up_s - down_s for (_, down_s), (_, up_s) in outages) < 0.8


def test_packet_loss_takes_links_down() -> None:
    world = run_older_cluster(30, do.SetPacketLoss(at=seconds(3), target=3, percent=8))
    changes = [list_link_changes(world, *link) for link in ((1, 3), (3, 1), (2, 3), (3, 2))]
    outages = [outage for link in changes for outage in zip(link[::2], link[1::2], strict=False)]
    assert min(up_s - down_s for (_, down_s), (_, up_s) in outages) == pytest.approx(1.6, abs=0.01)
    assert not list_link_changes(world, 1, 2)
    assert any(body.reason == ev.KNET_LINK_DOWN_REASON for _, body in find_events(world.timeline, ev.DatagramDropped))


@pytest.mark.slow
@pytest.mark.parametrize("has_monitoring", [True, False])
def test_paused_node_keeps_quorum_because_knet_discards_the_old_joins(has_monitoring: bool) -> None:
    pause = do.PauseProcess(at=seconds(3), node=3, duration=seconds(12))
    world = run_older_cluster(18, pause, network=NetworkSpec(link_monitoring=has_monitoring))
    lost_quorum = any(not body.quorate for _, body in find_events(world.timeline, QuorumChanged, 3, after_s=3))
    assert lost_quorum is not has_monitoring
    if has_monitoring:
        ((event, body),) = find_events(world.timeline, MembershipInstalled, 3, after_s=3)
        assert body.members == (1, 2, 3)
        assert event.time_ns / 1e9 - 15 == pytest.approx(1.7, abs=0.1)


@pytest.mark.slow
def test_pmxcfs_starts_before_corosync_and_connects_after_six_seconds() -> None:
    world = run_cluster(19, do.CutPower(at=seconds(3), node=3), do.StartNode(at=seconds(12), node=3))
    started = find_events(world.timeline, ev.ProcessStarted, 3, after_s=3)
    assert [(body.process, event.time_ns) for event, body in started] == [
        ("pmxcfs", seconds(12)),
        ("corosync", seconds(13)),
    ]
    logged_s = {body.text: event.time_ns / 1e9 - 12 for event, body in find_events(world.timeline, Log, 3, after_s=3)}
    assert logged_s["quorum_initialize failed: CS_ERR_LIBRARY (failed to connect to corosync)"] < 0.1
    assert logged_s["node has quorum"] == pytest.approx(6, abs=0.1)


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ("", PingTimers(800 * MS, 1562 * MS, 2)),
        ("knet_pong_count: 5", PingTimers(400 * MS, 625 * MS, 5)),
        ("knet_ping_interval: 200\nknet_ping_timeout: 5000", PingTimers(200 * MS, 5000 * MS, 2)),
    ],
)
def test_ping_timers_follow_the_configuration(settings: str, expected: PingTimers) -> None:
    text = generate_proxmox_conf(3).replace("linknumber: 0", f"linknumber: 0\n{settings}")
    assert compute_ping_timers(parse(text, "corosync.conf"), 0) == expected


@pytest.mark.slow
def test_paused_node_also_keeps_quorum_with_the_early_link_up() -> None:
    world = run_cluster(18, do.PauseProcess(at=seconds(3), node=3, duration=seconds(12)))
    assert all(body.quorate for _, body in find_events(world.timeline, QuorumChanged, 3, after_s=3))
    ((event, body),) = find_events(world.timeline, MembershipInstalled, 3, after_s=3)
    assert body.members == (1, 2, 3)
    assert event.time_ns / 1e9 - 15 < 1

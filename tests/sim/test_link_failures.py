"""Tests for flapping NICs, switch failures, and knet failover."""

import pytest

from tests.paths import TESTS
from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events.events import DatagramDropped, LinkChanged
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.totem.effects import Log, MembershipInstalled
from totemviz.sim.interventions import (
    AddNode,
    CutLinkOneWay,
    CutLinks,
    CutPower,
    FailSwitch,
    FlapLink,
    RestoreLinks,
    SetLinkDelay,
    SetPacketLoss,
    StartNode,
)
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.sim.world import World
from totemviz.units import Duration


def test_flapping_ends_with_its_duration() -> None:
    timeline = run_cluster(10, FlapLink(at=seconds(5), node=3, duration=seconds(0.1))).timeline
    changes = {(event.time_ns, link.cut) for event, link in find_events(timeline, LinkChanged)}
    assert changes == {(seconds(5), True), (seconds(5.1), False)}


@pytest.mark.slow
def test_node_with_flapping_nic_leaves_and_rejoins() -> None:
    cut = CutLinkOneWay(at=seconds(4), source=3, target=1)
    flap = FlapLink(at=seconds(5), node=3, duration=seconds(20))
    timeline = run_cluster(40, cut, flap).timeline
    changes = [(event.time_ns // 10**9, link.cut) for event, link in find_events(timeline, LinkChanged, after_s=5)]
    assert sorted(set(changes)) == [(5, True), (9, False), (15, True), (19, False)]
    assert len(changes) == 4 * 3, "the link that was already cut stays cut"
    reduced_memberships = [
        ring for _, ring in find_events(timeline, MembershipInstalled, node=1, after_s=5) if ring.members == (1, 2)
    ]
    assert len(reduced_memberships) >= 2
    knet = [(event.time_ns / 1e9, log) for event, log in find_events(timeline, Log, node=2) if log.subsystem == "KNET"]
    down = "link: host: 3 link: 0 is down"
    up = "rx: host: 3 link: 0 is up"
    best = "host: host: 3 (passive) best link: 0 (pri: 1)"
    reset = "link: Resetting MTU for link 0 because host 3 joined"
    expected = [down, best, "host: host: 3 has no active links", up, reset, best]
    assert [log.text for _, log in knet] == expected * 2
    first_down_s, second_down_s = (at_s for at_s, log in knet if log.text == down)
    assert 5.8 <= first_down_s <= 7, "as measured"
    assert 15.8 <= second_down_s <= 19, "the timeout is longer for 9 s after a failure"
    assert {log.text for _, log in find_events(timeline, Log, node=1) if log.subsystem == "KNET"} == {*expected} - {
        up,
        reset,
    }


def test_switch_failure_restores_only_the_links_it_cut() -> None:
    cut = CutLinkOneWay(at=seconds(4), source=3, target=1)
    changes = find_events(
        run_cluster(9, cut, FailSwitch(at=seconds(5), duration=seconds(2))).timeline, LinkChanged, after_s=5
    )
    assert [(event.time_ns // 10**9, link.cut) for event, link in changes] == [(5, True)] * 5 + [(7, False)] * 5


def test_redundant_link_survives_a_switch_failure() -> None:
    """Match measurements: failover takes half a token timeout, and failback takes three pongs."""
    text = (TESTS / "protocols/corosync/data/proxmox-5-nodes.conf").read_text()
    world = World(Scenario(interventions=(FailSwitch(at=seconds(5), duration=seconds(20)),)), parse(text, "five.conf"))
    world.run_until(int(seconds(30)))
    assert not find_events(world.timeline, MembershipInstalled, after_s=5)
    lost = [
        event.time_ns / 1e9 for event, body in find_events(world.timeline, DatagramDropped) if body.kind == "orf_token"
    ]
    assert 5 < max(lost) < 8, "after failover, no more tokens are lost"
    knet = [
        (event.time_ns / 1e9, log) for event, log in find_events(world.timeline, Log, node=2) if "host: 3" in log.text
    ]
    assert [log.text for _, log in knet] == [
        "link: host: 3 link: 0 is down",
        "host: host: 3 (passive) best link: 1 (pri: 1)",
        "rx: host: 3 link: 0 is up",
        "host: host: 3 (passive) best link: 0 (pri: 1)",
    ]
    assert 6 < knet[0][0] < 7.6
    assert 27.4 < knet[2][0] < 29.2


@pytest.mark.slow
def test_failover_works_with_overlapping_failures_and_a_reboot() -> None:
    text = (TESTS / "protocols/corosync/data/proxmox-5-nodes.conf").read_text()
    failures = [FailSwitch(at=seconds(at_s), duration=seconds(60)) for at_s in (5, 5.5)]
    for reboot in ((), (CutPower(at=seconds(6), node=3), StartNode(at=seconds(20), node=3))):
        world = World(Scenario(interventions=(*failures, *reboot)), parse(text, "five.conf"))
        world.run_until(int(seconds(30)))
        rings = [ring.members for _, ring in find_events(world.timeline, MembershipInstalled, node=1, after_s=5)]
        assert rings == ([(1, 2, 5, 7), (1, 2, 3, 5, 7)] if reboot else [])
        world.intervene(RestoreLinks())
        world.run_until(int(seconds(40)))
        assert [
            log.text for _, log in find_events(world.timeline, Log, node=2, after_s=30) if log.text.startswith("rx")
        ]


@pytest.mark.parametrize(("every_ms", "down_ms"), [(1000, 0), (1000, 1000)])
def test_flap_downtime_must_fit_the_interval(every_ms: int, down_ms: int) -> None:
    flap = FlapLink(node=1, interval=Duration(every_ms * 10**6), downtime=Duration(down_ms * 10**6))
    assert (flap.validate_fields(None) or "")[0] == "downtime"  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("fault", "peers"),
    [
        (FailSwitch(at=seconds(1), duration=seconds(3)), {0, 1, 2}),
        (FailSwitch(at=seconds(1), duration=seconds(3), node=2), {2}),
        (FlapLink(at=seconds(1), downtime=seconds(3), node=2), {2}),
    ],
)
def test_an_outage_applies_to_a_new_node_until_it_ends(fault: FailSwitch | FlapLink, peers: set[int]) -> None:
    timeline = run_cluster(5, fault, AddNode(at=seconds(2)), cluster=ClusterSpec(nodes=2, qdevice=True)).timeline
    changes = [(event, link) for event, link in find_events(timeline, LinkChanged) if 3 in (link.source, link.target)]
    pairs = [pair for peer in peers for pair in ((3, peer), (peer, 3))]
    assert sorted((event.time_ns, link.cut, link.source, link.target) for event, link in changes) == sorted(
        (seconds(at_s), at_s == 2, *pair) for at_s in (2, 4) for pair in pairs
    )
    assert {timeline[event.cause].time_ns for event, _ in changes} == {fault.at}


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ([CutLinks(nodes=(3,))], {(3, 4), (4, 3)}),
        ([SetPacketLoss(source=3, percent=50)], {(3, 4)}),
        ([SetLinkDelay(nodes=(2,), delay=seconds(0.01))], {(2, 4), (4, 2)}),
        ([SetPacketLoss(percent=5), SetPacketLoss(nodes=(1,), percent=0)], {(2, 4), (4, 2), (3, 4), (4, 3)}),
        ([CutLinkOneWay(source=1, target=2)], set()),
        ([CutLinks(nodes=(1, 2)), RestoreLinks(nodes=(3,))], set()),
        ([FailSwitch(duration=seconds(9)), RestoreLinks()], set()),
        ([CutLinks(nodes=(1,)), FailSwitch(duration=seconds(0.1), node=3)], {(1, 4), (4, 1)}),
    ],
)
def test_a_new_node_inherits_only_the_faults_that_are_in_effect(faults: list, expected: set[tuple[int, int]]) -> None:
    timeline = run_cluster(0.3, *faults, AddNode(at=seconds(0.2))).timeline
    pairs = [(link.source, link.target) for _, link in find_events(timeline, LinkChanged)]
    assert sorted(pair for pair in pairs if 4 in pair) == sorted(expected)


@pytest.mark.parametrize(
    ("later", "end_s"),
    [(FailSwitch(at=seconds(2), duration=seconds(4)), 6), (CutLinks(at=seconds(2), nodes=(3,)), None)],
)
def test_the_end_of_an_outage_does_not_repair_a_later_fault(later: FailSwitch | CutLinks, end_s: int | None) -> None:
    flap = FlapLink(at=seconds(1), node=3, duration=seconds(2))
    timeline = run_cluster(7, flap, later).timeline
    changes = [
        (event.time_ns, link.cut, timeline[event.cause].time_ns)
        for event, link in find_events(timeline, LinkChanged)
        if (link.source, link.target) == (3, 1)
    ]
    repair = [(seconds(end_s), False, later.at)] if end_s else []
    assert changes == [(flap.at, True, flap.at), (seconds(3), True, later.at), *repair]

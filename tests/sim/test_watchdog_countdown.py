"""Compares every time that a watchdog announces with what then happens."""

from random import Random

import pytest

from tests.sim.runs import find_events, run_faults
from tests.tiers import mark_all_but
from totemviz.events.events import NodeFenced
from totemviz.events.status import Part, State, Status
from totemviz.sim.world import World
from totemviz.units import SECOND

TOLERANCE_NS = SECOND
"""watchdog-mux counts whole seconds, and checks its clients once per second."""

FAULTS = (
    "partition nodes={node}",
    "fail_switch duration=10min",
    "fail_switch duration=55s",
    "loss percent=100 source={node}",
    "kill_permanently node={node} process=corosync",
    "kill_permanently node={node} process=pmxcfs",
    "kill node={node} process=pve-ha-crm",
    "pause node={node} process=corosync duration=10min",
    "pause node={node} process=corosync duration=35s",
    "pause node={node} process=pmxcfs duration=10min",
    "pause node={node} process=pve-ha-crm duration=10min",
    "pause node={node} process=pve-ha-lrm duration=10min",
    "disk_fault node={node} fault=stuck",
    "disk_fault node={node} fault=full",
    "disk_fault node={node} fault=io_error",
    "skew_clock node={node} offset=45s",
    "power_loss node=2",
)
CI_SEEDS = (17, 19, 22, 23, 28, 29, 32)
"""These choose an isolation, a brief switch failure, two crashes, a pause, a hung disk, and a clock that jumps."""


def list_reports(world: World, node: int) -> list[tuple[int, Status]]:
    reports = find_events(world.timeline, Status, node)
    return [(event.time_ns, status) for event, status in reports if status.part is Part.WATCHDOG]


def list_false_announcements(world: World) -> list[str]:
    problems = []
    for node in world.hosts:
        reports = list_reports(world, node)
        resets_ns = [event.time_ns for event, _ in find_events(world.timeline, NodeFenced, node)]
        for index, (time_ns, status) in enumerate(reports):
            if status.deadline_ns is None:
                continue
            successors = ((at_ns, later.state) for at_ns, later in reports[index:] if later.state is not status.state)
            end_ns, next_state = next(successors, (world.now_ns, None))
            has_expired = next_state is State.WATCHDOG_EXPIRED or end_ns in resets_ns
            is_early = has_expired and end_ns < status.deadline_ns - TOLERANCE_NS
            is_late = end_ns > status.deadline_ns + TOLERANCE_NS
            was_closed = next_state is State.INACTIVE and not has_expired
            if is_early or ((is_late or was_closed) and not status.is_deadline_earliest):
                problems.append(f"At {time_ns}, node {node} reported {status}, but {next_state} began at {end_ns}.")
    return problems


@pytest.mark.parametrize("at_s", mark_all_but([18], range(11, 21), pytest.mark.nightly))
def test_master_without_quorum_announces_the_exact_expiry(at_s):
    """The CRM closes its watchdog soon after the node has lost quorum, so only the LRM's last update counts."""
    faults = "qdevice_power power=off at=5s", f"power_loss node=2 at={at_s}s"
    world = run_faults(at_s + 75, *faults, nodes=2, qdevice=True, ha=True)
    reports = list_reports(world, 1)
    announced = next(status for _, status in reports if status.state is State.WATCHDOG_OVERDUE)
    expired_ns = next(time_ns for time_ns, status in reports if status.state is State.WATCHDOG_EXPIRED)
    assert announced.deadline_ns == pytest.approx(expired_ns, abs=TOLERANCE_NS)
    assert not announced.is_deadline_earliest


@pytest.mark.slow
@pytest.mark.parametrize("seed", mark_all_but(CI_SEEDS, range(8 * len(FAULTS)), pytest.mark.nightly))
def test_watchdog_expires_when_it_was_announced(seed):
    rng = Random(seed)
    at_s = round(rng.uniform(11, 31), 1)
    # Node 1 is the HA master, so its watchdog has two clients.
    fault = FAULTS[seed % len(FAULTS)].format(node=rng.choice([1, 1, 1, 2]))
    settings = rng.choice([(), (), ("token=10000",), ("token=20000",)])
    world = run_faults(at_s + 100, f"{fault} at={at_s}s", nodes=rng.randint(2, 5), ha=True, seed=seed, totem=settings)
    assert list_false_announcements(world) == []

"""Tests for packet loss, storms of join messages, and merges that fail repeatedly."""

import pytest

from tests.sim.packet_loss import PAGE, ROWS, format_row, simulate_row
from tests.sim.runs import find_events, run_faults
from tests.tiers import mark_all_but
from totemviz.events.status import State, Status
from totemviz.protocols.totem.effects import MembershipInstalled

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("row", mark_all_but([(3, 2), (3, 20)], ROWS, pytest.mark.nightly), ids=str)
def test_published_row_is_true_and_affordable(row: tuple[int, int]) -> None:
    simulated = simulate_row(*row)
    assert simulated.events < 1_000_000
    assert simulated.memory_mb < 500
    assert format_row(*row, simulated) in PAGE.read_text(encoding="utf-8"), "run: python -m tests.sim.packet_loss"


def test_rings_with_different_failed_lists_stay_stuck_as_real_ones_do() -> None:
    faults = (
        "partition nodes=1,2,3",
        "heal at=40s",
        *(f"pause node={node} duration=5s at=40s" for node in (2, 5)),
        *(f"restart_service node={node} process=corosync downtime=10min at=40s" for node in (3, 6)),
    )
    world = run_faults(75, *faults, nodes=6)
    assert world.event_count < 200_000
    storming = {event.node for event, body in find_events(world.timeline, Status) if body.state is State.JOIN_STORM}
    assert storming >= {1, 4}
    assert not find_events(world.timeline, MembershipInstalled, after_s=40)


def test_merge_does_not_lose_the_same_race_indefinitely() -> None:
    faults = ("power_loss node=4", "stall_disk node=2 duration=30s at=25s", "restart node=4 at=60s")
    world = run_faults(70, *faults, nodes=5, ha=True)
    assert world.event_count < 200_000
    assert {len(host.totem.members) for host in world.hosts.values()} == {5}

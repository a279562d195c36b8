"""Tests that a frozen host starts nothing, and stops no guest, until the freeze ends."""

import pytest

from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events import events as ev
from totemviz.units import SECOND


def freeze(at_s: float, duration_s: float) -> str:
    return f"pause node=1 process=host at={at_s}s duration={duration_s}s"


def list_starts(*faults: str, since_s: float, until_s: int = 16) -> list[tuple[str, float]]:
    """Return the name and the time in seconds of each daemon and guest that starts on node 1."""
    session = create_simulation(*build_scenario(ClusterOptions(fault=faults)))
    session.advance(until_s * SECOND)
    return [
        (event.body.process if isinstance(event.body, ev.ProcessStarted) else "guest", event.time_ns / SECOND)
        for event in session.timeline
        if isinstance(event.body, ev.ProcessStarted | ev.GuestStarted)
        if event.node == 1 and event.time_ns >= since_s * SECOND
    ]


@pytest.mark.slow
@pytest.mark.parametrize("freezes", [[freeze(2, 7)], [freeze(2, 4), freeze(5, 4)], [freeze(2, 2), freeze(3.5, 5.5)]])
def test_the_ha_daemons_start_in_order_after_the_freeze(freezes):
    starts = list_starts(*freezes, since_s=2, until_s=9)
    assert starts == [(name, 9) for name, _ in list_starts(since_s=2, until_s=9)]
    assert len(starts) == 3


@pytest.mark.slow
@pytest.mark.parametrize("process", ["corosync", "pmxcfs"])
def test_a_restart_ends_after_the_freeze(process):
    restart = f"restart_service node=1 process={process} downtime=4s at=5s"
    assert list_starts(restart, freeze(8, 4), since_s=8)[0] == (process, 12)


def test_a_boot_continues_after_the_freeze():
    starts = list_starts("power_loss node=1 at=5s", "restart node=1 at=6s", freeze(6.001, 5.999), since_s=6)
    assert starts[:2] == [("pmxcfs", 6), ("corosync", 12)]
    assert all(time_s >= 12 for _, time_s in starts[1:])


@pytest.mark.slow
def test_a_power_loss_ends_the_freeze_and_cancels_its_starts():
    faults = freeze(2, 12), "power_loss node=1 at=5s", "restart node=1 at=6s"
    assert list_starts(*faults, since_s=2) == list_starts(*faults[1:], since_s=5)


@pytest.mark.slow
def test_a_guest_starts_after_the_freeze():
    crash = "crash_guest node=1 vmid=110 at=15s"
    time_s = dict(list_starts(crash, since_s=5, until_s=40))["guest"]
    starts = list_starts(crash, freeze(round(time_s - 0.1, 3), 2), since_s=5, until_s=40)
    assert dict(starts)["guest"] == pytest.approx(time_s + 1.9, abs=0.01)


def list_guest_stops(*faults: str) -> list[tuple[str, float]]:
    """Return the reason and the time in seconds of each stop of a guest."""
    session = create_simulation(*build_scenario(ClusterOptions(fault=faults)))
    session.advance(40 * SECOND)
    stops = (event for event in session.timeline if isinstance(event.body, ev.GuestStopped))
    return [(event.body.reason, event.time_ns / SECOND) for event in stops]


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    ["set vm:110 --state stopped", pytest.param("crm-command relocate vm:110 pve2", marks=pytest.mark.nightly)],
)
def test_a_guest_stops_after_the_freeze(command):
    request = f'ha_manager node=1 command="{command}" at=5s'
    ((_, time_s),) = list_guest_stops(request)
    stops = list_guest_stops(request, freeze(round(time_s - 0.1, 3), 2))
    assert stops == [("stopped", pytest.approx(time_s + 1.9, abs=0.01))]

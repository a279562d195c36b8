"""Tests of the disk profiles, and of the claims about slow disks in the guide "Choose a system disk"."""

from random import Random

import pytest
from msgspec.structs import replace

from totemviz.events.events import NodeFenced
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.sim.interventions import AddDiskLoad, CutPower, InjectDiskFault
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.sim.storage import disk_profiles
from totemviz.sim.storage.block_device import BlockDevice
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, get_profile
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration


def list_event_times_ns(kind: type, until_s: int, *interventions) -> list[int]:
    """Return the times of the events of one kind on the node with a USB stick, in the measured model."""
    scenario = Scenario(seed=3, ha=HaSpec((1, 2, 3)), disks={"3": "usb-stick"})
    world = World(replace(scenario, interventions=interventions), build_cluster_conf(scenario))
    world.run_until(until_s * SECOND)
    return [event.time_ns for event in world.timeline if isinstance(event.body, kind) and event.node == 3]


def measure_fsync_s(name: str, count: int, backup_ns: int = 0) -> float:
    """Return the average duration of fsyncs that follow each other, as in pveperf."""
    rng = Random(name)
    device = BlockDevice(get_profile(name), rng)
    device.backup_until_ns = backup_ns
    now_ns = 0
    for _ in range(count):
        now_ns += device.enqueue(now_ns, device.profile.sample_sync_ns(rng))
    return now_ns / count / SECOND


@pytest.mark.parametrize("name", [*DISK_PROFILES, "8", "150", "3066.45"])
def test_disk_has_the_rate_of_its_profile(name: str) -> None:
    # A few stalls more or fewer change the rate of a slow disk considerably.
    assert 1 / measure_fsync_s(name, 5_000) == pytest.approx(get_profile(name).fsync_per_second, rel=0.35)


def test_fsync_on_a_saturated_usb_stick_takes_as_long_as_on_real_hardware() -> None:
    assert 11 <= measure_fsync_s("usb-stick", 5, backup_ns=100 * SECOND) <= 13


@pytest.mark.parametrize("name", ["0", "0.4", "100001", "-5", "nan", "1e3", "٣", "9" * 30])
def test_invalid_rate_is_rejected(name: str) -> None:
    with pytest.raises(ValueError, match="1 to 100000"):
        get_profile(name)


@pytest.mark.slow
def test_fast_sampling_gives_the_results_of_decimal_arithmetic(monkeypatch) -> None:
    def draw_samples() -> list[int]:
        rng = Random(1)
        return [profile.sample_sync_ns(rng) for profile in DISK_PROFILES.values() for _ in range(2_000)]

    fast = draw_samples()
    monkeypatch.setattr(disk_profiles, "_MAX_FLOAT_ERROR", 1)
    assert draw_samples() == fast


@pytest.mark.slow
def test_saturated_disk_delays_a_new_membership() -> None:
    at = Duration(5 * SECOND)
    failure = CutPower(at=at, node=1)
    backup = AddDiskLoad(at=at, node=3)
    idle_ns = list_event_times_ns(MembershipInstalled, 30, failure)[-1]
    assert list_event_times_ns(MembershipInstalled, 30, failure, backup)[-1] > idle_ns + SECOND > at + SECOND


@pytest.mark.slow
def test_hung_disk_gets_the_node_fenced() -> None:
    fault = InjectDiskFault(at=Duration(5 * SECOND), node=3, fault="stuck")
    assert list_event_times_ns(NodeFenced, 90, fault)


def test_a_lower_fsync_rate_never_assumes_a_higher_transfer_rate() -> None:
    rates = [get_profile(str(rate)).transfer_mb_per_second for rate in (1, 7.5, 25, 33, 59, 240, 420, 1000, 9000)]
    assert rates == sorted(rates)

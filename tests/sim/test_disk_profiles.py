"""Tests that the disk profiles produce their stated rates and latencies."""

from decimal import localcontext
from random import Random

import msgspec
import pytest

from totemviz.sim.storage.disk_profiles import DISK_PROFILES, DiskProfile

SAMPLES = 8_000


def test_all_profiles_are_defined():
    assert list(DISK_PROFILES) == ["nvme", "ssd-plp", "sata-ssd", "hdd-2.5", "usb-stick", "sd-card", "network"]
    assert all(profile.title for profile in DISK_PROFILES.values())


def test_rates_match_commonly_quoted_values():
    assert DISK_PROFILES["ssd-plp"].fsync_per_second >= 3_000
    assert 30 <= DISK_PROFILES["usb-stick"].fsync_per_second <= 50


@pytest.mark.parametrize("name", DISK_PROFILES)
def test_mean_rate_matches_profile(name):
    rng = Random(f"disk/{name}")
    rate = SAMPLES * 1e9 / sum(DISK_PROFILES[name].sample_sync_ns(rng) for _ in range(SAMPLES))
    assert rate == pytest.approx(DISK_PROFILES[name].fsync_per_second, rel=0.15)


@pytest.mark.slow
@pytest.mark.parametrize("name", DISK_PROFILES)
def test_median_and_p99_match_profile(name):
    profile = msgspec.structs.replace(DISK_PROFILES[name], stalls_per_million_syncs=0)
    rng = Random(name)
    latencies = sorted(profile.sample_sync_ns(rng) for _ in range(SAMPLES))
    assert latencies[SAMPLES // 2] == pytest.approx(profile.sync_median_ns, rel=0.05)
    assert latencies[SAMPLES * 99 // 100] == pytest.approx(profile.sync_p99_ns, rel=0.10)


@pytest.mark.slow
@pytest.mark.parametrize("name", DISK_PROFILES)
def test_stall_rate_matches_profile(name):
    # With zero variance, any latency above the median is a stall.
    profile = msgspec.structs.replace(DISK_PROFILES[name], sync_p99_ns=DISK_PROFILES[name].sync_median_ns)
    rng = Random(1)
    stalls = [ns for _ in range(SAMPLES) if (ns := profile.sample_sync_ns(rng) - profile.sync_median_ns)]
    expected = profile.stalls_per_million_syncs * SAMPLES / 1_000_000
    assert abs(len(stalls) - expected) <= 4 * expected**0.5
    assert all(profile.stall_min_ns <= ns <= profile.stall_max_ns for ns in stalls)


def test_samples_are_identical_on_all_platforms():
    profile = DISK_PROFILES["hdd-2.5"]
    golden = [27363513, 18184891, 14967777, 23562601, 22339321]
    rng = Random("golden")
    assert [profile.sample_sync_ns(rng) for _ in golden] == golden
    with localcontext() as context:  # The caller's decimal precision must not matter.
        context.prec = 3
        rng = Random("golden")
        assert [profile.sample_sync_ns(rng) for _ in golden] == golden


def test_sync_takes_at_least_one_nanosecond():
    instant = DiskProfile("x", "x", "x", 1, sync_median_ns=1, sync_p99_ns=2)
    rng = Random(0)
    assert min(instant.sample_sync_ns(rng) for _ in range(1000)) == 1

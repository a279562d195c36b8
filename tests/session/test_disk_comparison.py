"""Tests of the disk comparison, and of each claim in the advice that its screen shows."""

from random import Random

import apsw
import pytest
from msgspec.structs import replace

from totemviz.session import disk_comparison
from totemviz.session.disk_comparison import (
    TRIAL_NODE,
    DiskComparison,
    DiskTrial,
    FsyncBenchmark,
    TrialOutcome,
    TrialResult,
    Verdict,
    judge_disk,
    run_trial_job,
)
from totemviz.session.jobs import run_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AddDiskLoad, CutPower, InjectDiskFault
from totemviz.sim.scenario import build_cluster_conf
from totemviz.sim.storage import disk_profiles
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, get_profile
from totemviz.sim.world import World
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import NodeFenced
from totemviz.units import MS, SECOND, Duration


def list_event_times_ns(kind: type, until_s: int, *interventions) -> list[int]:
    """Return the times of the events of one kind on the node with a USB stick, in the measured model."""
    scenario = DiskTrial("usb-stick", HostModel.MEASURED, backup=False).create_scenario()
    world = World(replace(scenario, interventions=interventions), build_cluster_conf(scenario))
    world.run_until(until_s * SECOND)
    return [event.time_ns for event in world.timeline if isinstance(event.body, kind) and event.node == TRIAL_NODE]


@pytest.mark.parametrize("name", [*DISK_PROFILES, "8", "150", "3066.45"])
def test_loop_measures_the_rate_of_the_profile(name: str) -> None:
    profile = get_profile(name)
    loop = FsyncBenchmark(profile, backup=False)
    loop.run_until(60 * SECOND, max_count=5_000)
    # A few stalls more or fewer change the rate of a slow disk considerably.
    assert loop.fsyncs_per_second == pytest.approx(profile.fsync_per_second, rel=0.35)
    assert loop.histogram.total() == loop.count


def test_fsync_on_a_saturated_usb_stick_takes_as_long_as_on_real_hardware() -> None:
    loop = FsyncBenchmark(get_profile("usb-stick"), backup=True)
    loop.run_until(60 * SECOND)
    assert loop.is_finished
    assert 11 <= 1 / loop.fsyncs_per_second <= 13


@pytest.mark.parametrize("name", ["0", "0.4", "100001", "-5", "nan", "1e3", "٣", "9" * 30])
def test_invalid_rate_is_rejected(name: str) -> None:
    with pytest.raises(ValueError, match="FSYNCS/SECOND"):
        get_profile(name)


def test_custom_disk_runs_first_and_replaces_the_previous_one() -> None:
    comparison = DiskComparison()
    for rate in ("100", "2000"):
        comparison.set_custom_disk(rate)
    assert [profile.name for profile in comparison.profiles[:3]] == ["ssd-plp", "2000 fsyncs/s", "nvme"]
    assert len(comparison.profiles) == len(DISK_PROFILES) + 1
    comparison.advance_trials()
    assert list(comparison.progress) == [DiskTrial("2000 fsyncs/s", HostModel.MEASURED, backup=True)]


def test_every_disk_gets_its_first_run_before_any_gets_its_second() -> None:
    comparison = DiskComparison()
    claimed = [comparison.claim_trial() for _ in comparison.profiles]
    assert claimed[0].disk == "usb-stick"
    assert set(claimed) == {DiskTrial(name, HostModel.MEASURED, backup=True) for name in DISK_PROFILES}
    assert {trial.host_model for trial in comparison.list_trials()} == {HostModel.MEASURED}


def test_worst_run_decides_the_verdict() -> None:
    fast, slow = TrialResult(TrialOutcome.HEALTHY, MS), TrialResult(TrialOutcome.SLOW_WRITES, 4 * SECOND)
    assert judge_disk(get_profile("sata-ssd"), [fast, fast]) is Verdict.GOOD
    assert judge_disk(get_profile("sata-ssd"), [fast, slow, fast]) is Verdict.USABLE
    assert judge_disk(get_profile("hdd-2.5"), [fast, slow, fast]) is Verdict.WEAK
    assert judge_disk(get_profile("nvme"), [fast, slow._replace(blocked_ns=10 * SECOND)]) is Verdict.UNFIT


@pytest.mark.slow
def test_ranking_is_monotonic_and_agrees_with_the_lesson() -> None:
    """The first run is the worst one for every disk, so it is enough here."""
    comparison = DiskComparison()
    trials = [comparison.list_backup_trials(profile, HostModel.MEASURED)[0] for profile in comparison.profiles]
    results = [run_job(run_trial_job(trial)) for trial in trials]
    assert [(result.outcome, round(result.blocked_ns / SECOND)) for result in results] == sorted(
        (result.outcome, round(result.blocked_ns / SECOND)) for result in results
    )
    verdicts = [
        judge_disk(profile, [result]).name for profile, result in zip(comparison.profiles, results, strict=True)
    ]
    assert verdicts == ["GOOD", "GOOD", "USABLE", "USABLE", "WEAK", "UNFIT", "UNFIT"]


def test_fast_sampling_gives_the_results_of_decimal_arithmetic(monkeypatch) -> None:
    def draw_samples() -> list[int]:
        rng = Random(1)
        return [profile.sample_sync_ns(rng) for profile in DISK_PROFILES.values() for _ in range(2_000)]

    fast = draw_samples()
    monkeypatch.setattr(disk_profiles, "_MAX_FLOAT_ERROR", 1)
    assert draw_samples() == fast


@pytest.mark.slow
def test_trial_that_ends_early_has_the_result_of_the_full_run(monkeypatch) -> None:
    trial = DiskTrial("sd-card", HostModel.MEASURED, backup=True)
    early = run_job(run_trial_job(trial))
    monkeypatch.setattr(disk_comparison._TrialObserver, "is_settled", lambda _: False)
    assert run_job(run_trial_job(trial)) == early


@pytest.mark.slow
def test_slow_disk_delays_neither_the_token_nor_writes_when_it_is_idle() -> None:
    result = run_job(run_trial_job(DiskTrial("usb-stick", HostModel.MEASURED, backup=False)))
    assert result.outcome is TrialOutcome.HEALTHY
    assert result.blocked_ns > 10 * MS, "the trial includes a checkpoint"


@pytest.mark.slow
def test_saturated_disk_blocks_writes_almost_long_enough_to_fence_the_node() -> None:
    result = run_job(run_trial_job(DiskTrial("usb-stick", HostModel.MEASURED, backup=True)))
    assert result.outcome is TrialOutcome.WATCHDOG_WARNING
    assert 35 * SECOND < result.blocked_ns < 60 * SECOND


def test_ha_is_active_before_the_backup_so_the_slowest_disk_is_fenced_in_the_article_model() -> None:
    open_disks = set(apsw.vfs_names())
    result = run_job(run_trial_job(DiskTrial("sd-card", HostModel.ARTICLE, backup=True)))
    assert set(apsw.vfs_names()) <= open_disks, "the trial closes its disks"
    assert result.outcome is TrialOutcome.NODE_FENCED


def test_saturated_disk_delays_a_new_membership() -> None:
    at = Duration(5 * SECOND)
    failure, backup = CutPower(at=at, node=1), AddDiskLoad(at=at, node=TRIAL_NODE)
    idle_ns = list_event_times_ns(MembershipInstalled, 30, failure)[-1]
    assert list_event_times_ns(MembershipInstalled, 30, failure, backup)[-1] > idle_ns + SECOND > at + SECOND


def test_hung_disk_gets_the_node_fenced() -> None:
    fault = InjectDiskFault(at=Duration(5 * SECOND), node=TRIAL_NODE, fault="stuck")
    assert list_event_times_ns(NodeFenced, 90, fault)


def test_a_lower_fsync_rate_never_assumes_a_higher_transfer_rate() -> None:
    rates = [get_profile(str(rate)).transfer_mb_per_second for rate in (1, 7.5, 25, 33, 59, 240, 420, 1000, 9000)]
    assert rates == sorted(rates)

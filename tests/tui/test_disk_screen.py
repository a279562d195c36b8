"""Tests of the Compare disks screen."""

import asyncio
import sys

import pytest

from tests.tui.harness import drive
from totemviz.session import disk_comparison
from totemviz.session.disk_comparison import DiskComparison, DiskTrial, TrialOutcome, TrialResult
from totemviz.session.jobs import run_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import get_profile
from totemviz.tui.app import TotemvizApp
from totemviz.tui.disk_comparison.renderer import draw_comparison, place_cards
from totemviz.tui.disk_comparison.text import OUTCOME_LABELS, describe_progress, judge_selection
from totemviz.tui.disk_comparison.trial_processes import run_trials_in_process
from totemviz.units import MS, SECOND

HEALTHY = TrialResult(TrialOutcome.HEALTHY, MS, 34 * MS, 0, 0)
QUICKEST_TRIAL = DiskTrial("hdd-2.5", HostModel.ARTICLE, backup=True)


@pytest.fixture(scope="module")
def comparison() -> DiskComparison:
    """A finished comparison that plots the fsyncs during a backup, and in which every outcome occurs."""
    comparison = DiskComparison()
    comparison.backup = True
    comparison.advance_loops(60 * SECOND)
    names = [profile.name for profile in comparison.profiles]
    for trial in comparison.list_trials():
        outcome = TrialOutcome(names.index(trial.disk) % len(TrialOutcome))
        comparison.results[trial] = TrialResult(outcome, MS, 47 * SECOND, 0, 0) if trial.backup else HEALTHY
    return comparison


@pytest.mark.parametrize("size", [(44, 17), (79, 17), (100, 25), (120, 28), (200, 50)])
def test_every_disk_is_readable_without_color(comparison: DiskComparison, size: tuple[int, int]) -> None:
    for index, profile in enumerate(comparison.profiles):
        comparison.selected = profile
        canvas = draw_comparison(comparison, *size, flat=True)
        cards = dict(place_cards(comparison, *size))
        assert len(cards) == (3 if size[0] < 79 else 7)
        region = cards[comparison.selected]
        assert region.right <= size[0]
        lines = [canvas.get_text(y)[region.x : region.right].strip() for y in range(size[1])]
        assert lines[0] == comparison.selected.short_title
        assert lines[1].startswith("✗")
        assert sum(line.endswith("34 ms") for line in lines) == 2
        assert lines[-1] in OUTCOME_LABELS[TrialOutcome(index % len(TrialOutcome))]
        assert sum(line.endswith("47.0 s") for line in lines) == 2


def test_only_fsyncs_longer_than_the_token_timeout_are_above_its_line(comparison: DiskComparison) -> None:
    canvas = draw_comparison(comparison, 120, 28)
    lines = [canvas.get_text(y) for y in range(28)]
    above = lines[: next(y for y, line in enumerate(lines) if "token timeout" in line)]
    late = [
        profile.name
        for profile, region in place_cards(comparison, 120, 28)
        if any("⠁" <= cell <= "⣿" for line in above for cell in line[region.x : region.right])
    ]
    assert late == ["usb-stick", "sd-card"]


@pytest.mark.parametrize(
    ("result", "verdict", "reason"),
    [
        (HEALTHY, "good enough", "writes take up to 34 ms."),
        (TrialResult(TrialOutcome.SLOW_WRITES, MS, 4 * SECOND, 0, 0), "usable", "blocked for 4 s."),
        (TrialResult(TrialOutcome.SLOW_WRITES, MS, 36 * SECOND, 0, 0), "not good enough", "blocked for 36.0 s."),
        (TrialResult(TrialOutcome.WATCHDOG_WARNING, MS, 2 * SECOND, 0, 0), "not good enough", "is almost fenced."),
        (TrialResult(TrialOutcome.NODE_REMOVED, None, None, 50, 0), "not good enough", "and the node is removed"),
        (TrialResult(TrialOutcome.NODE_FENCED, MS, MS, 48, 3), "not good enough", "fail, and 3 nodes are fenced."),
    ],
)
def test_verdict_depends_on_the_backup_even_if_the_idle_disk_is_healthy(result, verdict: str, reason: str) -> None:
    comparison = DiskComparison()
    trial = comparison.get_verdict_trial(comparison.selected)
    comparison.results |= {trial: result, trial._replace(backup=False): HEALTHY}
    sentence, reasons = judge_selection(comparison)
    assert sentence.startswith(f"USB stick: {verdict} as a system disk")
    assert reason in reasons.partition("When idle, writes take up to 34 ms.")[0]


def test_verdict_on_a_custom_disk_states_its_assumption() -> None:
    comparison = DiskComparison()
    comparison.set_custom_disk(get_profile("45"))
    comparison.results[comparison.get_verdict_trial(comparison.selected)] = HEALTHY
    assert "assumes that the disk writes 12 MB/s" in judge_selection(comparison)[1]


def test_unfinished_cells_say_why_they_are_empty() -> None:
    comparison = DiskComparison()
    comparison.results[QUICKEST_TRIAL] = HEALTHY
    canvas = draw_comparison(comparison, 79, 17)
    queued = {line[:9].strip(): line.count("queued") for line in map(canvas.get_text, range(17)) if "queued" in line}
    assert queued == {"verdict": 7, "idle": 7, "backup": 6}
    assert describe_progress(comparison) == "Simulating: 1 of 28 done"


def create_almost_finished_comparison() -> DiskComparison:
    comparison = DiskComparison()
    comparison.results = {trial: HEALTHY for trial in comparison.list_trials() if trial != QUICKEST_TRIAL}
    return comparison


async def test_child_process_computes_the_same_result() -> None:
    comparison = create_almost_finished_comparison()
    await run_trials_in_process(comparison)
    assert comparison.results[QUICKEST_TRIAL] == run_job(disk_comparison.run_trial_job(QUICKEST_TRIAL))


async def test_trial_of_a_canceled_process_runs_again() -> None:
    comparison = create_almost_finished_comparison()
    task = asyncio.create_task(run_trials_in_process(comparison))
    while not comparison.progress and not task.done():
        await asyncio.sleep(0.001)
    assert not comparison.advance_trials(), "the process has claimed the trial"
    task.cancel()
    await asyncio.wait([task])
    assert comparison.advance_trials()


@pytest.mark.parametrize("executable", ["/nonexistent", "false"])
async def test_comparison_continues_if_no_process_can_start(executable: str, monkeypatch) -> None:
    comparison = create_almost_finished_comparison()
    monkeypatch.setattr(sys, "executable", executable)
    await run_trials_in_process(comparison)
    assert comparison.advance_trials()


async def test_user_runs_a_cluster_on_their_own_disk(monkeypatch) -> None:
    def never_finish(_trial):
        while True:
            yield 0.0

    monkeypatch.setattr(disk_comparison, "run_trial_job", never_finish)
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("Compare disks")
        assert any("⠁" <= cell <= "⣿" for cell in user.text), "the plots don't wait for the trials"
        await user.click_text("HDD")
        assert '2.5" HDD: testing' in user.text
        await user.press("b")
        assert "while a backup saturates the disk" in user.text
        await user.press("f")
        await user.submit("fast")
        assert "Enter a number from 1 to 100000" in user.text
        await user.press("ctrl+u")
        await user.submit("FSYNCS/SECOND: 250.31")
        assert "Your disk" in user.text
        await user.press("enter")
        assert user.app.screen is user.simulator
        assert [node.disk for node in user.workspace.nodes] == ["nvme", "nvme", "250 fsyncs/s"]
        assert user.workspace.simulation.scenario.title == "Disk with 250 fsyncs/s, during a backup"


async def test_enter_in_a_burst_of_keys_does_not_wait_for_the_child_processes() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("disks")
        user.app.screen.run_worker(asyncio.Event().wait())  # A headless app starts no processes, so imitate one.
        await user.press("right", "enter")
        assert user.app.screen is user.simulator

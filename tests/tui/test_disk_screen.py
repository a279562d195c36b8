"""Tests of the Compare disks screen."""

import asyncio
from multiprocessing import resource_tracker

import pytest
from textual.events import Paste

from tests.tui.harness import drive
from totemviz.session import disk_comparison
from totemviz.session.disk_comparison import DiskComparison, DiskTrial, TrialOutcome, TrialResult
from totemviz.session.jobs import run_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import get_profile
from totemviz.tui.app import TotemvizApp
from totemviz.tui.disk_comparison import screen
from totemviz.tui.disk_comparison.renderer import draw_comparison, place_cards
from totemviz.tui.disk_comparison.text import OUTCOME_LABELS, describe_progress, judge_selection
from totemviz.tui.disk_comparison.trial_processes import run_trials_in_process
from totemviz.units import MS, SECOND

HEALTHY = TrialResult(TrialOutcome.HEALTHY, 34 * MS)
QUICKEST_TRIAL = DiskTrial("hdd-2.5", HostModel.MEASURED, backup=False)
PVEPERF = "CPU BOGOMIPS:      19244.00\nHD SIZE:           27.19 GB (/dev/dm-0)\nFSYNCS/SECOND:     250.31"


def create_finished_comparison() -> DiskComparison:
    """Return a comparison in which every outcome occurs, and in which the last run of the last disk is the longest."""
    comparison = DiskComparison()
    names = [profile.name for profile in comparison.profiles]
    for trial in comparison.list_trials():
        outcome = TrialOutcome(names.index(trial.disk) % len(TrialOutcome))
        blocked_s = 70 if (trial.disk, trial.run) == (names[-1], 2) else 45 + trial.run
        comparison.results[trial] = TrialResult(outcome, blocked_s * SECOND) if trial.backup else HEALTHY
    return comparison


@pytest.mark.parametrize("size", [(44, 17), (79, 17), (100, 25), (120, 28), (200, 50)])
def test_every_disk_is_readable_without_color(size: tuple[int, int]) -> None:
    comparison = create_finished_comparison()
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
        assert lines[-3] == ("> 60 s" if profile is comparison.profiles[-1] else "47.0 s")
        assert lines[-2] in OUTCOME_LABELS[TrialOutcome(index % len(TrialOutcome))]
        assert lines[-1] == "34 ms"


def test_only_a_block_longer_than_the_watchdog_timeout_crosses_its_line() -> None:
    comparison = create_finished_comparison()
    lines = [*map(draw_comparison(comparison, 120, 28).get_text, range(28))]
    above = lines[next(y for y, line in enumerate(lines) if "watchdog expires" in line) - 1]
    late = [
        profile.name for profile, region in place_cards(comparison, 120, 28) if above[region.x : region.right].strip()
    ]
    assert late == ["usb-stick"]
    comparison.shows_benchmark = True
    assert "token" not in "".join(map(draw_comparison(comparison, 120, 28).get_text, range(28)))


def judge(comparison: DiskComparison, result: TrialResult) -> tuple[str, str]:
    """Judge the selected disk, given that one of its runs with a backup has `result`, and all others are healthy."""
    comparison.results = dict.fromkeys(comparison.list_trials(), HEALTHY)
    comparison.results[comparison.list_backup_trials(comparison.selected, HostModel.MEASURED)[1]] = result
    return judge_selection(comparison)


@pytest.mark.parametrize(
    ("rate", "result", "verdict", "reason"),
    [
        ("400", HEALTHY, "good enough as a system disk.", "writes to /etc/pve take up to 34 ms."),
        ("400", TrialResult(TrialOutcome.SLOW_WRITES, 4 * SECOND), "usable", "blocked for up to 4 s."),
        ("40.5", TrialResult(TrialOutcome.SLOW_WRITES, 4 * SECOND), "a poor", "doesn't measure the write speed"),
        ("40.5", TrialResult(TrialOutcome.SLOW_WRITES, 4 * SECOND), "a poor", "only an estimate"),
        ("400", TrialResult(TrialOutcome.WATCHDOG_WARNING, 2 * SECOND), "not good", "almost fenced in 1 of 3 runs."),
        ("400", TrialResult(TrialOutcome.NODE_FENCED, 68 * SECOND), "not good", "blocked for more than 60 s,"),
        ("2128.05", HEALTHY, "good enough as a system disk if it really flushes", "flushes are being skipped"),
    ],
)
def test_verdict_on_a_custom_disk(rate: str, result: TrialResult, verdict: str, reason: str) -> None:
    comparison = DiskComparison()
    comparison.set_custom_disk(rate.replace(",", ""))
    sentence, reasons = judge(comparison, result)
    speed = {"40.5": "12", "400": "300", "2128.05": "1,000"}[rate]
    assert sentence.startswith(f"Your disk ({rate} fsyncs/s, assuming {speed} MB/s): {verdict}")
    assert reason in reasons
    assert f" {rate} " in draw_comparison(comparison, 79, 17).get_text(2) + " "


def test_reasons_name_their_model_above_the_chart_of_the_other_model() -> None:
    comparison = DiskComparison()
    assert "model" not in judge(comparison, HEALTHY)[1]
    comparison.host_model = HostModel.ARTICLE
    assert judge(comparison, HEALTHY)[1].startswith("During a backup in the measured model, ")


def test_unfinished_cells_say_why_they_are_empty() -> None:
    comparison = DiskComparison()
    comparison.results[comparison.list_trials()[0]] = HEALTHY
    text = "".join(map(draw_comparison(comparison, 79, 17).get_text, range(17)))
    assert (text.count("testing…"), text.count("queued")) == (6, 6)
    assert "low rate?" in text, "one run gives only a provisional verdict"
    assert describe_progress(comparison) == "Simulating: 1 of 28 done"


def create_almost_finished_comparison() -> DiskComparison:
    comparison = DiskComparison()
    comparison.results = {trial: HEALTHY for trial in comparison.list_trials() if trial != QUICKEST_TRIAL}
    return comparison


@pytest.mark.slow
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


@pytest.mark.parametrize("executable", ["/nonexistent", "/bin/false"])
async def test_comparison_continues_if_no_process_can_start(executable: str, monkeypatch) -> None:
    comparison = create_almost_finished_comparison()
    monkeypatch.setattr("threading.active_count", lambda: 2)  # As in the app, which therefore doesn't fork.
    resource_tracker.ensure_running()  # This helper process is shared with other tests.
    monkeypatch.setattr("multiprocessing.spawn.get_executable", executable.encode)
    await run_trials_in_process(comparison)
    assert comparison.advance_trials()


@pytest.mark.slow
async def test_user_runs_a_cluster_on_their_own_disk(monkeypatch) -> None:
    def never_finish(_trial):
        while True:
            yield 0.0

    monkeypatch.setattr(disk_comparison, "run_trial_job", never_finish)
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("Compare disks")
        assert "Article model" not in user.text
        await user.press("m")
        assert "Article model" in user.text
        await user.press("m", "b")
        assert any("⠁" <= cell <= "⣿" for cell in user.text), "the plots don't wait for the trials"
        await user.click_text("HDD")
        assert '2.5" HDD: testing' in user.text
        await user.press("b")
        assert "while a backup saturates the disk" in user.text
        await user.press("f")
        await user.submit("fast")
        assert "Enter a number from 1 to 100000" in user.text
        await user.press("ctrl+u")
        user.app.post_message(Paste(PVEPERF))
        await user.settle()
        assert "Add your disk" in user.text
        await user.press("enter")
        await user.wait_until(lambda: "Your disk (250.31 fsyncs/s, " in user.text)
        await user.press("enter")
        assert user.app.screen is user.simulator
        assert [node.disk for node in user.workspace.nodes] == ["nvme", "nvme", "250 fsyncs/s"]
        assert user.workspace.simulation.scenario.title == "Disk with 250 fsyncs/s, during a backup"
        await user.press("g")
        await user.submit("25s")
        await user.wait_until(lambda: user.workspace.session.cursor_time_ns == 25 * SECOND)


async def test_enter_in_a_burst_of_keys_does_not_wait_for_the_child_processes() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("disks")
        user.app.screen.run_worker(asyncio.Event().wait())  # A headless app starts no processes, so imitate one.
        await user.press("right", "enter")
        assert user.app.screen is user.simulator


@pytest.mark.parametrize(
    ("reads", "seek", "rate", "speed"),
    [
        (171.2, 9.84, 33.18, 90),
        (480, 0.1, 33.18, 300),
        (110, 0.8, 33.18, 12),
        (28, 0.8, 70, 12),
        (2000, 0.1, 900, 1000),
    ],
)
def test_pasted_read_rate_and_seek_time_choose_the_write_speed(reads, seek, rate, speed) -> None:
    comparison = DiskComparison()
    text = f"BUFFERED READS:    {reads} MB/sec\nAVERAGE SEEK TIME: {seek} ms\nFSYNCS/SECOND:     {rate}"
    comparison.set_custom_disk(*screen._parse_disk(text))
    assert f"({rate} fsyncs/s, assuming {speed:,} MB/s)" in judge_selection(comparison)[0]
    assert get_profile(comparison.selected.name) == comparison.selected, "a trial gets only the name"


def test_a_rate_with_a_comma_is_rejected_because_of_the_comma() -> None:
    with pytest.raises(ValueError, match="comma"):
        screen._parse_disk("1,850")

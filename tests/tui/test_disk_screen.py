"""Tests of the Compare disks screen."""

import pytest

from tests.tui.harness import drive
from totemviz.session import disk_comparison
from totemviz.session.disk_comparison import DiskComparison, TrialOutcome, TrialResult
from totemviz.sim.host.threads import HostModel
from totemviz.tui.app import TotemvizApp
from totemviz.tui.disk_comparison.renderer import draw_comparison, place_cards
from totemviz.tui.disk_comparison.text import OUTCOME_LABELS, describe_selected_disk, judge_selection
from totemviz.units import MS, SECOND


@pytest.fixture(scope="module")
def comparison() -> DiskComparison:
    """A comparison during a backup, in which every outcome occurs."""
    comparison = DiskComparison()
    comparison.backup = True
    comparison.advance_loops(60 * SECOND)
    for index, profile in enumerate(comparison.profiles):
        for host_model in HostModel:
            result = TrialResult(TrialOutcome(index % len(TrialOutcome)), MS, 47 * SECOND, 0, 0)
            comparison.results[comparison.get_trial(profile, host_model)] = result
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
    ("result", "expected"),
    [
        (
            TrialResult(TrialOutcome.HEALTHY, MS, 34 * MS, 0, 0),
            "slowest write takes 34 ms, and the cluster stays healthy.",
        ),
        (TrialResult(TrialOutcome.NODE_REMOVED, None, None, 50, 0), "no write completes, and the node is removed"),
        (TrialResult(TrialOutcome.NODE_FENCED, MS, MS, 48, 3), "only 2 of 50 writes succeed, and 3 nodes are fenced."),
    ],
)
def test_sentence_describes_the_result(result: TrialResult, expected: str) -> None:
    comparison = DiskComparison()
    comparison.results[comparison.get_trial(comparison.selected, HostModel.MEASURED)] = result
    assert expected in describe_selected_disk(comparison)[1]


@pytest.mark.parametrize(
    ("outcome", "slowest_ns", "expected"),
    [
        (TrialOutcome.HEALTHY, 400 * MS, "Good enough"),
        (TrialOutcome.SLOW_WRITES, 4 * SECOND, "Usable"),
        (TrialOutcome.SLOW_WRITES, 36 * SECOND, "Not good enough"),
        (TrialOutcome.WATCHDOG_WARNING, 47 * SECOND, "Not good enough"),
    ],
)
def test_verdict_depends_on_the_backup_even_while_the_idle_disk_is_shown(outcome, slowest_ns, expected) -> None:
    comparison = DiskComparison()
    comparison.results[comparison.get_verdict_trial(comparison.selected)] = TrialResult(outcome, MS, slowest_ns, 0, 0)
    assert not comparison.backup
    assert judge_selection(comparison)[0].startswith(expected)


def test_a_warning_below_a_healthy_idle_disk_says_where_its_figure_is() -> None:
    comparison = DiskComparison()
    idle = comparison.get_trial(comparison.selected, HostModel.MEASURED)
    comparison.results[idle] = TrialResult(TrialOutcome.HEALTHY, MS, 34 * MS, 0, 0)
    comparison.results[idle._replace(backup=True)] = TrialResult(TrialOutcome.SLOW_WRITES, MS, 47 * SECOND, 0, 0)
    verdict, _ = judge_selection(comparison)
    assert verdict.startswith("Healthy while idle, but not good enough")
    assert verdict.endswith("Press b to see it.")
    comparison.backup = True
    assert judge_selection(comparison)[0] == "Not good enough as a system disk: a backup blocks /etc/pve for 47.0 s."


def test_rows_say_what_they_measure_and_empty_columns_say_why() -> None:
    canvas = draw_comparison(DiskComparison(), 79, 16)
    lines = [canvas.get_text(y) for y in range(16)]
    assert [line[:9] for line in lines if line.startswith("max")] == ["max fsync", "max write", "max write"]
    assert lines[-1].count("queued") == 7


async def test_user_runs_a_cluster_on_their_own_disk(monkeypatch) -> None:
    def never_finish(_trial):
        while True:
            yield 0.0

    monkeypatch.setattr(disk_comparison, "run_trial_job", never_finish)
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("Compare disks")
        assert any("⠁" <= cell <= "⣿" for cell in user.text), "the plots don't wait for the trials"
        await user.click_text("HDD")
        await user.click_text("Backup")
        assert '2.5" HDD, during a backup.' in user.text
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

"""Tests that the summaries in the manual's chapter "Accuracy" agree with the full results beside the tests."""

import re
import tomllib
from pathlib import Path

import pytest

from tests.conformance import table
from tests.paths import ROOT
from tests.sim import fidelity, real_and_simulated

ACCURACY = ROOT / "assets/docs/accuracy"


def test_page_shows_the_current_measured_times() -> None:
    page = real_and_simulated.PAGE_PATH.read_text(encoding="utf-8")
    assert fidelity.format_section() in page, "run: python -m tests.update_golden real-and-simulated"
    assert [row for row in (*fidelity.MAIN_ROWS, *fidelity.MAIN_HA_ROWS) if row not in page] == []


def test_conformance_page_has_the_totals_and_mismatches_of_all_captures() -> None:
    page = (ACCURACY / "conformance.md").read_text(encoding="utf-8")
    rows = re.findall(r"(?m)^\| (.+?) \| \d+ \| (\d+) / (\d+) .* (\d+) / (\d+) \|$", table.TABLE.read_text("utf-8"))
    totals = [sum(int(row[column]) for row in rows) for column in range(1, 5)]
    unmatched = {name: str(int(sent) - int(matched)) for name, matched, sent, *_ in rows if matched != sent}
    assert page.startswith(table.INTRODUCTION)
    assert "In total, {:,} of {:,} packets and {:,} of {:,} service messages match.".format(*totals) in page
    assert dict(re.findall(r"(?m)^- (.+): (\d+) unmatched", page)) == unmatched


@pytest.mark.nightly
def test_results_of_the_example_recordings_are_current() -> None:
    """In CI, `tests/sim/test_real_and_simulated.py` checks some of the same simulations."""
    results = real_and_simulated.RESULTS_PATH.read_text(encoding="utf-8")
    assert results == real_and_simulated.format_results(), "run: python -m tests.update_golden real-and-simulated"


def test_disk_page_lists_the_recorded_zfs_runs() -> None:
    runs = tomllib.loads(Path(__file__).with_name("zfs-runs.toml").read_text(encoding="utf-8")).values()
    lines = (ACCURACY / "disks.md").read_text(encoding="utf-8").splitlines()
    blocks, resets = next(line for line in lines if line.startswith("| ZFS, quiet |")).split(" | ")[3:5]
    listed_s = [int(number) for number in re.findall(r"\d+", blocks)]
    for blocked_s in (run["blocked_s"] for run in runs if "blocked_s" in run):
        assert any(abs(time_s - blocked_s) <= 0.5 for time_s in listed_s), blocked_s
    resets_s = [run["reset_s"] for run in runs if "reset_s" in run]
    assert resets.startswith(f"{min(resets_s):.0f} to {max(resets_s):.0f} ")

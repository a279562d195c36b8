"""Tests that the simulation matches the real cluster within the published tolerances."""

import pytest

from tests.sim.fidelity import MEASUREMENTS, TABLE_PATH, Measurement, format_table, is_within_tolerance
from tests.tiers import mark_all_but

SINGLE_RUNS = [measurement for measurement in MEASUREMENTS if "median of" not in measurement.quantity]


@pytest.mark.parametrize(
    "measurement",
    mark_all_but(SINGLE_RUNS, MEASUREMENTS, pytest.mark.nightly),
    ids=lambda measurement: f"{measurement.scenario}: {measurement.quantity}",
)
def test_measurement_is_within_tolerance(measurement: Measurement) -> None:
    simulated = measurement.measure()
    assert is_within_tolerance(measurement, simulated), (
        f"real {measurement.real:g} {measurement.unit}, simulated {simulated:g}"
    )


@pytest.mark.nightly
def test_published_table_is_up_to_date() -> None:
    assert TABLE_PATH.read_text(encoding="utf-8").startswith(format_table()), "run: poe update timing"

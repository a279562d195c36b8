"""Tests that the simulation matches the real cluster within the published tolerances."""

from __future__ import annotations

import pytest

from tests.sim.fidelity import MEASUREMENTS, TABLE_PATH, Measurement, format_table, is_within_tolerance


@pytest.mark.parametrize("figure", MEASUREMENTS, ids=lambda figure: f"{figure.scenario}: {figure.quantity}")
def test_measurement_is_within_tolerance(figure: Measurement) -> None:
    simulated = figure.measure()
    assert is_within_tolerance(figure, simulated), f"real {figure.real:g} {figure.unit}, simulated {simulated:g}"


def test_published_table_is_up_to_date() -> None:
    assert TABLE_PATH.read_text(encoding="utf-8").startswith(format_table()), "run: python -m tests.sim.fidelity"

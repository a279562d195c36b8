"""Tests that the scenarios of the bundled recordings behave like the real clusters."""

import pytest

from tests.sim.real_and_simulated import PAGE_PATH, build_tables, format_page


@pytest.mark.slow
def test_every_difference_is_within_its_explanation() -> None:
    rows = [(name, row) for name, table in build_tables().items() for row in table]
    assert [(name, row) for name, row in rows if not row.allowed[0] <= row.value <= row.allowed[1]] == []


@pytest.mark.slow
def test_published_page_is_up_to_date() -> None:
    assert PAGE_PATH.read_text(encoding="utf-8") == format_page(), (
        "run python -m tests.update_golden real-and-simulated"
    )

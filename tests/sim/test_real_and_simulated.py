"""Tests that the scenarios of the bundled recordings behave like the real clusters."""

from collections.abc import Callable, Iterator

import pytest

from tests.sim.real_and_simulated import (
    PAGE_PATH,
    Row,
    build_tables,
    compare_one_write,
    compare_partition,
    compare_stalled_sync,
    format_page,
)


def is_explained(row: Row) -> bool:
    return row.allowed[0] <= row.value <= row.allowed[1]


@pytest.mark.slow
@pytest.mark.parametrize("compare", [compare_one_write, compare_partition, compare_stalled_sync])
def test_differences_in_a_sample_are_within_their_explanations(compare: Callable[[], Iterator[Row]]) -> None:
    assert [row for row in compare() if not is_explained(row)] == []


@pytest.mark.nightly
def test_every_difference_is_within_its_explanation() -> None:
    rows = [(name, row) for name, table in build_tables().items() for row in table]
    assert [(name, row) for name, row in rows if not is_explained(row)] == []


@pytest.mark.nightly
def test_published_page_is_up_to_date() -> None:
    assert PAGE_PATH.read_text(encoding="utf-8") == format_page(), (
        "run python -m tests.update_golden real-and-simulated"
    )

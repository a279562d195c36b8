"""Tests of the time series behind the plots of the Timeline view."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.model.analysis.time_series import RESOLUTION_NS, CountSeries, LevelSeries, LongestWaitSeries, PeakSeries
from totemviz.units import SECOND


@pytest.mark.slow
@given(st.lists(st.integers(0, 500), min_size=1), st.integers(1, 600))
def test_the_highest_rate_does_not_depend_on_the_width_of_the_columns(ticks: list[int], column_ticks: int) -> None:
    times_ns = [tick * RESOLUTION_NS for tick in sorted(ticks)]
    column_ns = column_ticks * RESOLUTION_NS
    series = CountSeries()
    for time_ns in times_ns:
        series.add(time_ns)
        series.get_peak(0, time_ns + 1)  # A query must not hide the occurrences that are added later.
    columns = [series.get_peak(start_ns, start_ns + column_ns) for start_ns in range(0, 6 * SECOND, column_ns)]
    assert max(columns) == max(sum(end_ns - SECOND < each <= end_ns for each in times_ns) for end_ns in times_ns)


def test_the_peak_of_any_period_matches_a_plain_search():
    rng = Random(1)
    series = PeakSeries()
    values = [rng.randrange(10**9) for _ in range(10_000)]
    for index, value in enumerate(values):
        series.add(index * RESOLUTION_NS, value)
    for _ in range(200):
        first, end = sorted(rng.sample(range(len(values)), 2))
        assert series.get_peak(first * RESOLUTION_NS, end * RESOLUTION_NS) == max(values[first:end])


def test_a_wait_grows_until_it_ends():
    waits = LongestWaitSeries(includes_open_waits=True)
    waits.restart(1, 0)
    waits.restart(2, SECOND)
    waits.stop(2, 2 * SECOND)
    assert waits.get_peak(2 * SECOND, 3 * SECOND) == 3 * SECOND
    waits.stop(1, 4 * SECOND)
    assert [waits.get_peak(start * SECOND, (start + 1) * SECOND) // SECOND for start in range(6)] == [1, 2, 3, 4, 4, 0]


def test_a_level_lasts_until_the_next_sample():
    levels = LevelSeries()
    for time_ns, value in ((0, 9), (1, 4), (3 * SECOND, 0)):
        levels.add(time_ns, value)
    assert [levels.get_peak(start * SECOND, (start + 1) * SECOND) for start in (0, 1, 4)] == [9, 4, 0]

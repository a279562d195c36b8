"""Tests of the time series behind the plots of the Timeline view."""

from hypothesis import given
from hypothesis import strategies as st
from totemviz.analysis.history.time_series import RESOLUTION_NS, CountSeries

from totemviz.units import SECOND


@given(st.lists(st.integers(0, 500), min_size=1), st.integers(1, 600))
def test_the_highest_rate_does_not_depend_on_the_width_of_the_columns(ticks: list[int], column_ticks: int) -> None:
    times_ns, column_ns = [tick * RESOLUTION_NS for tick in sorted(ticks)], column_ticks * RESOLUTION_NS
    series = CountSeries()
    for time_ns in times_ns:
        series.add(time_ns)
        series.get_peak(0, time_ns + 1)  # A query must not hide the occurrences that are added later.
    columns = [series.get_peak(start_ns, start_ns + column_ns) for start_ns in range(0, 6 * SECOND, column_ns)]
    assert max(columns) == max(sum(end_ns - SECOND < each <= end_ns for each in times_ns) for end_ns in times_ns)

"""The drawing of plots: the time since the last token, and the latencies, rates, and queues that matter."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from enum import StrEnum
from itertools import groupby, pairwise, takewhile
from typing import NamedTuple, TypeVar

from totemviz.analysis.history.history_data import HistoryData, TimelineSource
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.state_lanes import Lane, LaneSeverity
from totemviz.analysis.history.time_series import CountSeries, PeakSeries
from totemviz.narration.formatting import format_duration
from totemviz.state.cluster_facts import MEMBERSHIP_KEY
from totemviz.state.fact_log import NEVER_NS
from totemviz.state.facts import Status
from totemviz.tui.drawing.palette import Blend, Paint, Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.timeline.run_canvas import RunCanvas, find_longest_true_streak, tint
from totemviz.units import MS, SECOND

SLOW_FSYNC_NS = 50 * MS
LONG_QUEUE = 50
"""From these values on, a plot is part of the story."""

_CLIPPED_RATIO = 1.25
"""A bar ends in an arrow if its height exceeds the height of the token plot by more than this factor."""

_EIGHTHS = " ▁▂▃▄▅▆▇█"
_Key = TypeVar("_Key")


class Plot(NamedTuple):
    """The definition of a bar chart in the Timeline view, such as the fsync latency. Pass it to `draw_plot`.

    Attributes:
        place: The name by which `StepType.place` refers to the plot, such as `write_latency`.
        name: The label to the left of the plot.
        term: The glossary entry that explains the plot.
        tone: The color of the bars.
        get_series: Returns the data to plot from a run's history.
        format_value: Formats the highest value, which is a rate per second for a `CountSeries`.
    """

    place: str
    name: str
    term: str
    tone: Tone
    get_series: Callable[[HistoryData], PeakSeries | CountSeries]
    format_value: Callable[[float], str]


def _format_latency(value_ns: float) -> str:
    return format_duration(round(value_ns))


def _format_rate(per_second: float) -> str:
    return f"{per_second:.0f}/s"


FSYNC = Plot("fsync", "fsync time", "fsync", Tone.DATA, lambda c: c.fsync_waits, _format_latency)
WRITES = Plot("write_latency", "write time", "client", Tone.DATA, lambda c: c.write_latency, _format_latency)
USER_WRITES = WRITES._replace(name="your writes", get_series=lambda c: c.user_write_latency)
QUEUE = Plot("queue", "send queue", "send queue", Tone.DATA, lambda c: c.queue_depth, str)
TOKENS_RESENT = Plot("tokens_resent", "token retry", "token", Tone.TOKEN, lambda c: c.tokens_resent, _format_rate)
MESSAGES_RESENT = Plot("messages_resent", "retransmits", "rtr", Tone.DATA, lambda c: c.messages_resent, _format_rate)
MESSAGES = Plot("messages", "messages", "multicast", Tone.DATA, lambda c: c.messages_sent, _format_rate)


def choose_plots(surface: RunCanvas, steps: Sequence[IncidentStep]) -> list[Plot]:
    """Return the plots that are worth showing for the visible period of a run, with the most important one first.

    For example, the fsync latency is included if it was high. `steps` has the steps of the visible incident. If no
    run has any, the plots of normal activity are added. The token plot is never in the result.
    """

    def measure(plot: Plot) -> float:
        return plot.get_series(surface.data).get_peak(surface.edges_ns[0], surface.edges_ns[-1])

    repeated = {step.type.place for step in steps if len(step.repeats_ns) > 2}
    plots = [FSYNC] if measure(FSYNC) >= SLOW_FSYNC_NS else []
    plots += [plot for plot in (MESSAGES_RESENT, TOKENS_RESENT) if plot.place in repeated and measure(plot)]
    is_lossy = MESSAGES_RESENT in plots or TOKENS_RESENT in plots
    if any(step.kind == "write_slow" for step in steps):  # A longer write by HA would seem to contradict the card.
        plots.append(USER_WRITES)
    elif (is_lossy or any(step.kind == "delay" for step in steps)) and measure(WRITES):
        plots.append(WRITES)
    # In an explanation, a peak would seem to be an effect of the few steps that are shown.
    if measure(QUEUE) >= LONG_QUEUE and surface.scene.explanation is None:
        plots.append(QUEUE)
    if not any(surface.scene.steps):  # If only one run had these plots, the runs would seem to differ.
        plots += [plot for plot in (WRITES, MESSAGES) if plot not in plots and measure(plot)]
    return plots


def draw_plot(surface: RunCanvas, top: int, height: int, plot: Plot) -> str:
    """Draw a plot's bars and name in the `height` canvas rows from `top`, scaled to the highest visible value.

    Returns:
        The label of that value, such as `max 685 ms`. Pass it to `draw_plot_scale_label` after everything else is
            drawn.
    """
    series = plot.get_series(surface.data)
    values = [series.get_peak(start_ns, end_ns) for start_ns, end_ns in pairwise(surface.edges_ns)]
    peak = max(values, default=0) or 1
    colors = [surface.shade(plot.tone, 0.5, column) for column in range(len(values))]
    _draw_bars(surface, top, height, [value / peak * height for value in values], colors)
    name_y = top + max(0, height - 2)
    surface.put_name(name_y, plot.name)
    surface.canvas.explain(0, name_y, surface.left, plot.term)
    is_partial = isinstance(series, CountSeries) and not surface.data.is_simulation  # A node sees only some packets.
    return f"max {plot.format_value(peak)}{' seen' if is_partial else ''}"


def draw_plot_scale_label(surface: RunCanvas, top: int, height: int, label: str) -> None:
    """Draw a plot's scale label, as returned by `draw_plot` for the same `top` (a canvas row) and `height`.

    The label goes below the plot's name. If `height` is 1, the label goes in an empty part of the plot instead.
    """
    if height > 1:
        surface.put_name(top + height - 1, label, Tone.FAINT)
    elif not _annotate(surface, top, [True] * surface.axis.width, [label], Tone.FAINT) and len(surface.scene.runs) > 1:
        surface.put(0, top, f"{label} ", Tone.FAINT)  # Each run has its own scale, so bars alone would mislead.


def _draw_bars(surface: RunCanvas, top: int, height: int, heights: list[float], colors: Sequence[Blend]) -> None:
    """Draw a bar in each column. `heights` is in rows, and any value above 0 is visible."""
    eighths = [max(round(rows * 8), rows > 0) for rows in heights]
    for level in range(height):
        cells = [(min(8, max(0, count - 8 * level)), color) for count, color in zip(eighths, colors, strict=True)]
        column = 0
        for (filled, color), same in groupby(cells):
            count = len(list(same))
            if filled:
                background = color if filled == 8 else None  # A full block leaves gaps in some fonts.
                surface.put(column, top + height - 1 - level, _EIGHTHS[filled] * count, color, background)
            column += count


def _annotate(surface: RunCanvas, y: int, allowed: list[bool], labels: Sequence[str], color: Paint) -> bool:
    """Write the first label that fits in the longest empty stretch of the allowed columns. Return whether one fits."""
    room = find_longest_true_streak(
        is_allowed and surface.canvas.get_cell(x, y)[0] in " ╌─" and surface.is_clear(x, y)
        for x, is_allowed in enumerate(allowed, surface.left)
    )
    text = choose_label((f" {label} " for label in labels), len(room))
    surface.put(room.start + (len(room) - len(text)) // 2, y, text, color)
    return bool(text)


_DEPARTURES = ("removed", "left", "split")


class _Wait(StrEnum):
    """How the wait for the token in a column is to be judged."""

    NORMAL = "normal"
    LATE = "late"
    TIMED_OUT = "timed out"
    FORMING = "forming"


_WAIT_COLORS = {
    _Wait.NORMAL: (Tone.SUCCESS, 0.3),
    _Wait.LATE: (Tone.TOKEN, 0.75),
    _Wait.TIMED_OUT: (Tone.PROBLEM, 0.7),
    _Wait.FORMING: (Tone.MEMBERSHIP, 0.7),
}


def _has_problem(lane: Lane, start_ns: int, end_ns: int) -> bool:
    """Return whether a lane shows a problem at the start of a period, or one that begins during it."""
    return lane.get_state(start_ns).is_problem or lane.states[lane.find_worst_index(start_ns, end_ns)].is_problem


def _group_columns(keys: Sequence[_Key]) -> list[tuple[_Key, range]]:
    """Return each stretch of columns that have the same key, together with that key."""
    groups = groupby(range(len(keys)), keys.__getitem__)
    return [(key, range(first := next(same), max(same, default=first) + 1)) for key, same in groups]


class TokenPlot:
    """A bar chart of the longest time that any running node has waited for the token, with the timeout as a line.

    The scale depends only on the timeout, so it doesn't change when a timeout occurs. If the timeout changes, each
    period gets its own line. If a ring has longer idle waits because of a longer timeout, that gets a second line.
    A plot with only one row looks like a lane instead, with a thin line while the token circulates normally. Call
    `draw`, then draw anything that goes on top of the plot, and call `draw_labels` last.

    Args:
        surface: The drawing area of the run, which supplies the data.
        top: The first canvas row of the plot.
        height: The number of rows.
    """

    def __init__(self, surface: RunCanvas, top: int, height: int) -> None:
        self._surface, self._top, self._height = surface, top, height
        data = surface.data
        self._columns = list(pairwise(surface.edges_ns))
        self._waits_ns = [data.token_waits.get_peak(start, end) for start, end in self._columns]
        ends_ns = [edge_ns + surface.run.origin_ns - 1 for edge_ns in surface.axis.edges_ns[1:]]
        self._timeouts_ns = [self._get_timeout_ns(end_ns) for end_ns in ends_ns]
        """The token timeout in each column, or 0 if it is unknown."""
        self._is_shortest = [data.do_token_timeouts_differ(end_ns) for end_ns in ends_ns]
        """Whether the token timeout in each column is only the shortest of several."""
        self._nodes_by_timeout = [data.group_by_token_timeout(end_ns) for end_ns in ends_ns]
        self._longest_ns = [data.get_longest_token_timeout_ns(end_ns) for end_ns in ends_ns]
        self._is_assumed = [data.are_timeouts_assumed(end_ns) for end_ns in ends_ns]
        self._initial_ns = data.get_timeout_ns("token", 0) if data.source is TimelineSource.CAPTURE else 0
        """A capture's first token timeout, which gives the order of magnitude after a reload has made it unknown."""
        fallback_ns = self._initial_ns or max([SECOND, *self._waits_ns])
        self._scale_ns = data.get_timeout_ns("token", surface.cursor_ns) or fallback_ns
        level = max(int(height * 0.45 - 0.5), 1 if height > 1 else 0)
        self._row_ns = max(self._scale_ns / (level + 0.5), max(self._timeouts_ns + self._longest_ns) / (height - 0.5))
        self._verdicts = self._judge_waits()
        is_relevant = _Wait.TIMED_OUT in self._verdicts or self._verdicts[-1:] == [_Wait.LATE]
        self._tone = Tone.PROBLEM if is_relevant else Tone.DIM

    def find_y(self, column: int, *, is_timeout: bool) -> int:
        """Return the canvas row of the timeout's line if `is_timeout` is true and there is one, or else of a bar's top.

        `column` selects the bar, and counts from 0 at the left edge of the time axis.
        """
        if is_timeout and self._timeouts_ns[column]:
            return self._to_y(self._timeouts_ns[column])
        return self._to_y(self._waits_ns[column] if column < len(self._waits_ns) else 0)

    def _get_timeout_ns(self, time_ns: int) -> int:
        """Return the token timeout, or 0 if it is unknown. A capture shows the real waits, so it needs no guess."""
        data = self._surface.data
        is_guess = data.are_timeouts_assumed(time_ns) and data.source is TimelineSource.CAPTURE
        return 0 if is_guess else data.get_timeout_ns("token", time_ns)

    def _to_y(self, wait_ns: float) -> int:
        return max(self._top, self._top + self._height - 1 - int(wait_ns / self._row_ns))

    def _to_label_y(self, timeout_ns: int) -> int:
        return min(self._to_y(timeout_ns), self._top + self._height - 2)  # Bars fill the bottom row.

    def _list_timeout_periods(self) -> list[tuple[int, range]]:
        """Return each token timeout in nanoseconds, or 0 if it is unknown, with the columns in which it applies."""
        keys = zip(self._timeouts_ns, self._is_shortest, self._is_assumed, self._nodes_by_timeout, strict=True)
        pairs = zip(self._longest_ns, self._timeouts_ns, strict=True)
        upper = (longest if self._to_y(longest) < self._to_label_y(shortest) else 0 for longest, shortest in pairs)
        periods = [(key[0], columns) for key, columns in _group_columns([*keys])]
        upper_keys = [(ns, groups.get(ns)) for ns, groups in zip(upper, self._nodes_by_timeout, strict=True)]
        return periods + [(key[0], columns) for key, columns in _group_columns(upper_keys) if key[0]]

    def _get_normal_wait_ns(self, time_ns: int) -> float:
        """Return the longest wait that an idle ring causes at the virtual time `time_ns`, with a margin."""
        return self._surface.data.get_normal_wait_ns(time_ns) or self._initial_ns * 0.75 or self._scale_ns / 4

    def draw(self) -> None:
        """Draw the bars, the line of the timeout, and the name of the plot."""
        surface, verdicts, bottom = self._surface, self._verdicts, self._top + self._height - 1
        colors = [surface.shade(*_WAIT_COLORS[verdict], column) for column, verdict in enumerate(verdicts)]
        heights = [wait_ns / self._row_ns for wait_ns in self._waits_ns]
        if self._height > 1:
            for timeout_ns, columns in self._list_timeout_periods():
                gap = columns.stop < surface.axis.width  # It marks a change that is too small for another row.
                length = len(columns) - gap if timeout_ns else 0
                surface.put(columns.start, self._to_y(timeout_ns), "╌" * length, tint(self._tone, 0.55))
        else:
            for column, verdict in enumerate(verdicts):
                if verdict is _Wait.NORMAL and heights[column]:
                    surface.put(column, bottom, "─", surface.shade(Tone.SUCCESS, 0.4, column))
                    heights[column] = 0
        _draw_bars(surface, self._top, self._height, heights, colors)
        for column, rows in enumerate(heights):
            if rows > self._height * _CLIPPED_RATIO and self._height > 2:
                surface.put(column, self._top, "↑", Tone.INK, colors[column])
        surface.put_name(bottom, "token wait")
        surface.canvas.explain(0, bottom, surface.left, "token timeout")

    def draw_labels(self) -> None:
        """Write the timeout, the longest wait, and notes about calm periods in the empty parts of the plot.

        The text avoids other text, so call this after `draw` and after the numbers of the incident's steps are drawn.
        """
        peak = self._label_peak(self._verdicts)
        unlabeled_ns = 0  # The value under which a timeout occurred, if its own period has no room for a label.
        for timeout_ns, columns in self._list_timeout_periods() if self._height > 1 else ():
            is_labeled = self._label_timeout(timeout_ns, columns, unlabeled_ns)
            is_certain = not (self._is_shortest[columns.start] or self._is_assumed[columns.start])
            if is_certain and _Wait.TIMED_OUT in self._verdicts[columns.start : columns.stop]:
                unlabeled_ns = 0 if is_labeled else timeout_ns
        self._describe_calm_periods(self._verdicts, peak)
        self._label_forming_periods()
        if self._surface.data.source is TimelineSource.CAPTURE:
            self._label_unseen_periods()

    def _label_unseen_periods(self) -> None:
        """Label the periods in which a capture has no bars, which would otherwise suggest that no node waited."""
        lane = self._surface.data.lanes.get(MEMBERSHIP_KEY) or Lane()
        for has_bars, columns in _group_columns([*map(bool, self._waits_ns)]):
            start_ns, end_ns = self._columns[columns[0]][0], self._columns[columns[-1]][1]
            if has_bars or end_ns - start_ns < SECOND // 2:
                continue
            fact = lane.get_state((start_ns + end_ns) // 2).fact
            is_alone = fact is not None and {*map(len, fact.memberships)} == {1}
            labels = ["a lone node's token isn't captured"] * is_alone + ["unknown", "?"]
            allowed = [column in columns for column in range(columns.stop)]
            _annotate(self._surface, self._top + self._height - 1, allowed, labels, Tone.FAINT)

    def _label_forming_periods(self) -> None:
        """If a bar exceeds the timeout but no timeout occurred, label it with the reason that there is no token."""
        surface, y = self._surface, self._top + self._height - 1
        for verdict, columns in _group_columns(self._verdicts):
            if verdict is not _Wait.FORMING:
                continue
            room = find_longest_true_streak(surface.canvas.get_cell(surface.left + x, y)[0] == "█" for x in columns)
            text = choose_label(("no token while a membership forms", "membership forms", "forming"), len(room))
            start = columns[0] + room.start + (len(room) - len(text)) // 2
            surface.put(start, y, text, Tone.HEAD, surface.shade(Tone.MEMBERSHIP, 0.4, start))

    def _label_timeout(self, timeout_ns: int, columns: range, earlier_ns: int) -> bool:
        """Label a timeout's line, and return whether the label fits. It also names `earlier_ns`, unless that is 0."""
        surface = self._surface
        limit = f"{timeout_ns / SECOND:g} s"
        labels: tuple[str, ...] = (f"token timeout {limit}", f"timeout {limit}", f"limit {limit}")
        if self._to_label_y(timeout_ns) == self._top:
            # Next to the notes about calm periods, "timeout" alone would be read as an event.
            labels = (f"token timeout limit {limit}", labels[-1])
        if earlier_ns not in (0, timeout_ns):
            labels = (*(f"{label}, earlier {earlier_ns / SECOND:g} s" for label in labels), f"new limit {limit}")
        elif timeout_ns // MS in surface.data.extended_timeouts_ms:
            labels = (f"{labels[0]}, including token_coefficient", *labels)
        if self._is_shortest[columns.start]:
            labels = self._list_labels_with_nodes(timeout_ns, columns.start)
        if self._is_assumed[columns.start]:
            labels = (f"token timeout unknown, {limit} assumed", f"assumed timeout {limit}", f"limit ≈ {limit}")
        if not timeout_ns:
            reason = "without corosync.conf" if self._is_assumed[columns.start] else "after the reload"
            labels = (f"the token timeout is unknown {reason}", "limit unknown")
        allowed = [column in columns for column in range(surface.axis.width)]
        y = self._to_label_y(timeout_ns or self._scale_ns)
        return _annotate(surface, y, allowed, labels, Tone.DIM)  # In red, it would seem to mark a timeout at this time.

    def _list_labels_with_nodes(self, timeout_ns: int, column: int) -> tuple[str, ...]:
        """Return the labels for one of several token timeouts. They include the longest timeout if it isn't drawn."""
        groups, name = self._nodes_by_timeout[column], self._surface.data.format_range
        values = {each_ns: f"{each_ns / SECOND:g} s on {name(nodes)}" for each_ns, nodes in groups.items()}
        limit = f"{timeout_ns / SECOND:g} s"
        own, longest = values.get(timeout_ns, limit), values.get(max(groups, default=0))
        if timeout_ns > self._timeouts_ns[column]:
            return f"longest token timeout {own}", f"longest timeout {own}", f"longest timeout {limit}"
        short = [f"timeout {own}"] if timeout_ns in values else []  # Without its nodes, it would seem to apply to all.
        labels = f"shortest token timeout {own}", f"shortest timeout {own}", *short, f"shortest timeout {limit}"
        has_line = self._to_y(self._longest_ns[column]) < self._to_label_y(timeout_ns)
        return (
            labels
            if has_line or not longest
            else (*(f"{one}, longest timeout {longest}" for one in labels[:3]), *labels)
        )

    def _judge_waits(self) -> list[_Wait]:
        data, verdicts = self._surface.data, []
        membership = data.lanes.get(MEMBERSHIP_KEY) or Lane()
        is_log = data.source is TimelineSource.LOG
        can_time_out = data.is_simulation and "token_timeout" not in data.facts.state.missing_rules
        for wait_ns, (start_ns, end_ns) in zip(self._waits_ns, self._columns, strict=True):
            # A wait can begin before a reload and end after it.
            times_ns = end_ns - 1, start_ns - wait_ns, end_ns - 1 - wait_ns
            # A log shows a wait only if the token was late.
            is_late = wait_ns > (0 if is_log else max(map(self._get_normal_wait_ns, times_ns)))
            timeouts_ns = [*map(self._get_timeout_ns, times_ns)]
            # A node that has a longer timeout than the others, or had one when its timer started, is only waiting.
            is_overdue = wait_ns >= max(timeouts_ns) and not any(map(data.do_token_timeouts_differ, times_ns))
            # A recording can show that a membership forms without showing whose token timed out.
            can_be_forming = data.source is TimelineSource.CAPTURE or (is_overdue and not data.is_simulation)
            fact = membership.get_state(start_ns).fact if can_be_forming else None
            is_forming = fact is not None and fact.status is Status.FORMING and is_late
            if wait_ns >= min(timeouts_ns) and data.token_timeouts.get_count(start_ns - wait_ns, end_ns):
                verdicts.append(_Wait.TIMED_OUT)
            elif is_forming or (can_time_out and is_overdue and _has_problem(membership, start_ns, end_ns)):
                verdicts.append(_Wait.FORMING)  # A node in the gather state has no token and no token timer.
            else:
                verdicts.append(_Wait.LATE if is_late else _Wait.NORMAL)
        return verdicts

    def _label_peak(self, verdicts: list[_Wait]) -> range:
        """Write the longest wait if it is abnormal, and return the columns of that text if it is near the bottom."""
        surface, peak_ns = self._surface, max(self._waits_ns, default=0)
        if not peak_ns:
            return range(0)
        column = self._waits_ns.index(peak_ns)
        # A warning is logged while the wait continues, so the wait might even have reached the timeout.
        is_warning = surface.data.source is TimelineSource.LOG and peak_ns < self._timeouts_ns[column]
        if self._is_assumed[column] and surface.data.source is TimelineSource.LOG and not is_warning:
            return range(0)  # The estimate would only repeat the assumed timeout.
        y = max(self._top, self._top + self._height - math.ceil(peak_ns / self._row_ns))
        cells = range(surface.left + column + 1, surface.left + surface.axis.width)
        room = len(list(takewhile(lambda x: surface.canvas.get_cell(x, y)[0] in " ╌─", cells)))
        duration = format_duration(round(peak_ns, -8) if peak_ns >= SECOND else peak_ns)
        duration, brief = self._attribute_wait(duration, column)
        label = f" longest wait {'seen ' * (surface.data.source is TimelineSource.CAPTURE)}{duration} "
        if surface.data.omitted_waits.get_peak(surface.edges_ns[0], NEVER_NS) > peak_ns:
            label = f" this wait: {duration} " if brief == duration else f" this time, {brief} "
        short = f" at least {duration} " if is_warning else f" {brief} "
        label = f" the wait lasted{short}" if is_warning else label
        text, start = choose_label((label, short), room), column + 1
        if not text:  # A peak at the right edge has room only on its left.
            is_free = [surface.canvas.get_cell(surface.left + x, y)[0] == " " for x in range(column)]
            free = find_longest_true_streak(is_free)
            text = choose_label((label,), len(free) if column - free.stop < 8 else 0)
            start = free.stop - len(text)
        if verdicts[column] is _Wait.NORMAL:
            return range(0)
        surface.put(start, y, text, surface.shade(_WAIT_COLORS[verdicts[column]][0], 1, column))
        return range(start, start + len(text) if y > self._top + self._height - 4 else start)

    def _attribute_wait(self, duration: str, column: int) -> tuple[str, str]:
        """Return (label suffix, standalone label) for the longest wait. Both name the nodes if necessary."""
        data = self._surface.data
        node = data.token_waits.find_longest_waiter(*self._columns[column])
        # A log reports one wait several times, so only a membership shows that the other nodes had a token.
        fact = (data.lanes.get(MEMBERSHIP_KEY) or Lane()).get_state(self._columns[column][0] - SECOND).fact
        is_left_out = fact is not None and fact.memberships and node not in fact.memberships[0]
        if node and (data.is_simulation or (data.source is TimelineSource.LOG and is_left_out)):
            duration = f"{duration} on {data.format_nodes([node])}"
        elif data.token_captured_nodes and data.names.keys() - data.token_captured_nodes:
            # A node without its own capture might have waited longer.
            nodes = data.format_nodes(data.token_captured_nodes)
            return f"on {nodes}: {duration}", f"{nodes} waited {duration}"
        return duration, duration

    def _describe_calm_periods(self, verdicts: list[_Wait], peak: range) -> None:
        surface, bottom = self._surface, self._top + self._height - 1
        if surface.data.source is TimelineSource.LOG:
            labels = ["only logged waits are shown"]
            _annotate(surface, bottom, [not wait_ns for wait_ns in self._waits_ns], labels, Tone.FAINT)
            return
        y = bottom - math.ceil(self._get_normal_wait_ns(surface.cursor_ns) / 1.2 / self._row_ns - 0.06)
        if y == self._to_y(self._scale_ns):
            y -= 1
        y = max(y, self._top)
        membership = surface.data.lanes.get(MEMBERSHIP_KEY) or Lane()
        severities = [
            membership.get_state(start_ns).severity if wait_ns and verdict is _Wait.NORMAL else None
            for wait_ns, verdict, (start_ns, _) in zip(self._waits_ns, verdicts, self._columns, strict=True)
        ]
        whole = [severity in (LaneSeverity.HEALTHY, LaneSeverity.UNKNOWN) for severity in severities]
        whole[peak.start : peak.stop] = [False] * len(peak)  # The two texts would be read as one.
        labels = ["the token keeps circulating", "circulating"]
        has_timed_out = surface.data.token_losses.get_count(0, surface.edges_ns[-1])
        has_stopped = not surface.data.is_simulation and set(verdicts) != {_Wait.NORMAL}
        if has_stopped or membership.get_state(surface.cursor_ns).severity is LaneSeverity.OFFLINE:
            labels = labels[-1:]  # The sentence would contradict a card or the headline.
        elif set(verdicts) == {_Wait.NORMAL} and surface.data.is_simulation and not has_timed_out:
            labels.insert(0, f"{labels[0]}: no node waited longer than {format_duration(max(self._waits_ns))}")
        if not (surface.data.is_capture_interrupted or self._label_shorter_waits(y, whole)):
            _annotate(surface, y, whole, labels, tint(Tone.SUCCESS, 0.8))
        reduced = [severity is LaneSeverity.WARNING for severity in severities]
        # A node that was added but hasn't joined also makes the membership incomplete.
        is_new = any(step.kind in _DEPARTURES for step in surface.data.chain.steps)
        new_labels = ["the new membership has its own token", "a new token circulates"]
        _annotate(surface, y, reduced, new_labels if is_new else labels[-2:], Tone.DIM)
        inquorate = [severity is LaneSeverity.FAULT for severity in severities]
        _annotate(surface, y, inquorate, ["tokens circulate even without quorum"], Tone.DIM)

    def _label_shorter_waits(self, y: int, calm: list[bool]) -> bool:
        """If a delay has shortened the waits, say so in the `calm` columns. Return whether a label was drawn."""
        since_ns = self._surface.data.find_start_of_shorter_waits_ns(self._surface.edges_ns[-1])
        if since_ns is None:
            return False
        allowed = [is_calm and start_ns > since_ns for is_calm, (start_ns, _) in zip(calm, self._columns, strict=False)]
        labels = "waits are shorter only because the token idles less", "the token idles less"
        return _annotate(self._surface, y, allowed, labels, Tone.DIM)

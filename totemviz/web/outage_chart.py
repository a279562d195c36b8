"""Renders the outage chart, a timeline that shows when each node was unavailable.

The chart is based on the findings alone, and doesn't run a simulation. It is HTML that `site/analyzer.css` animates
once: each bar grows when the caption of its event appears.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from html import escape
from itertools import pairwise

from totemviz.diagnosis.incident.outage_chart import OutageChart, OutageInterval
from totemviz.units import SECOND

MAX_CHART_NODES = 12
"""Maximum number of rows. In larger clusters, only nodes that had an outage are shown."""

TIME_LABEL_WIDTH_PERCENT = 28
"""The width of a time label on a phone. Labels that would overlap are left out."""

CAPTION_BASE_S = 1.6
CAPTION_CHARACTERS_PER_S = 22


def render_outage_chart(chart: OutageChart) -> str:
    """Return the chart as an HTML fragment. Text from the user's logs is escaped."""
    positions = _compute_positions(chart)
    nodes = [*chart.nodes.items()]
    if len(nodes) > MAX_CHART_NODES:
        nodes = [(node, intervals) for node, intervals in nodes if intervals][:MAX_CHART_NODES]
    captions, delay_s, caption_delays_s = "", 0.0, {0: 0.0}
    for caption in chart.captions:
        caption_delays_s[caption.time_ns] = delay_s
        duration_s = CAPTION_BASE_S + len(caption.text) / CAPTION_CHARACTERS_PER_S
        style = f"--delay:{delay_s:.1f}s;--duration:{duration_s:.1f}s"
        captions += f'<p style="{style}"><b>{escape(caption.clock)}</b> {escape(caption.text)}</p>'
        delay_s += duration_s
    rows = f"<b></b><div>{''.join(_render_time_labels(chart, positions))}</div>"
    for node, intervals in nodes:
        label = f"node {node}" if node.isdecimal() else node
        rows += f"<b>{escape(label)}</b><div>{''.join(_render_bars(intervals, positions, caption_delays_s))}</div>"
    return f'<section class="outage">{rows}<section>{captions}</section></section>'


def _compute_positions(chart: OutageChart) -> dict[int, float]:
    """Map each timestamp (ns) to its horizontal position in percent. Gaps are scaled logarithmically."""
    intervals = (interval for node_intervals in chart.nodes.values() for interval in node_intervals)
    bounds_ns = (time_ns for interval in intervals for time_ns in (interval.since_ns, interval.until_ns))
    times_ns = sorted(
        {time_ns for time_ns in bounds_ns if time_ns is not None} | {caption.time_ns for caption in chart.captions}
    )
    gaps = [0.6, *(math.log10(2 + (later - earlier) / SECOND) for earlier, later in pairwise(times_ns))]
    scale = 100 / (sum(gaps) + 1)
    return {time_ns: scale * sum(gaps[: index + 1]) for index, time_ns in enumerate(times_ns)}


def _render_time_labels(chart: OutageChart, positions: dict[int, float]) -> Iterator[str]:
    """Yield the time of day of each caption that has room for a label."""
    next_free = 0.0
    for caption in chart.captions:
        left = positions[caption.time_ns]
        if next_free <= left <= 100 - TIME_LABEL_WIDTH_PERCENT:
            yield f'<time style="left:{left:.1f}%">{escape(caption.clock.split()[-1])}</time>'
            next_free = left + TIME_LABEL_WIDTH_PERCENT


def _render_bars(
    intervals: list[OutageInterval], positions: dict[int, float], caption_delays_s: dict[int, float]
) -> Iterator[str]:
    """Yield a bar for each outage of a node. A bar appears together with the last caption at or before its start."""
    for condition, start_ns, end_ns in intervals:
        width = (100 if end_ns is None else positions[end_ns]) - positions[start_ns]
        delay_s = caption_delays_s[max(time_ns for time_ns in caption_delays_s if time_ns <= start_ns)]
        style = f"--delay:{delay_s:.1f}s;left:{positions[start_ns]:.1f}%;width:{width:.1f}%"
        yield f'<i class="{condition.name}" style="{style}">{condition}</i>'

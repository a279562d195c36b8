"""The picture of a night: who was away, from when to when, and beside it what happened, moment by moment.

It comes from findings, and no cluster is simulated. It is HTML that moves by CSS alone (`site/report.css`), and once:
a bar grows when its moment is told, and what is seen at the end tells all but the sentences.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from html import escape
from itertools import pairwise

from totemviz.diagnosis.incident.outage_chart import OutageChart, OutageInterval
from totemviz.units import SECOND

MOST = 12
"""So many nodes are drawn; of more those to which something happened."""

CLOCK = 28
"""The width of a time of day on a phone, in percent: nearer to each other they cannot be read."""


def picture(night: OutageChart) -> str:
    """In the colours around it; its text is the visitor's."""
    places, nodes = _places(night), [*night.nodes.items()]
    if len(nodes) > MOST:
        nodes = [one for one in nodes if one[1]][:MOST]
    told, at_s, begins_s = "", 0.0, {0: 0.0}
    for scene in night.captions:
        begins_s[scene.time_ns] = at_s
        lasts_s = 1.6 + len(scene.text) / 22  # its sentence must be read
        when = f"--at:{at_s:.1f}s;--for:{lasts_s:.1f}s"
        told += f'<p style="{when}"><b>{escape(scene.clock)}</b> {escape(scene.text)}</p>'
        at_s += lasts_s
    rows = f"<b></b><div>{''.join(_clocks(night, places))}</div>"
    for node, spells in nodes:
        name = f"node {node}" if node.isdecimal() else node
        rows += f"<b>{escape(name)}</b><div>{''.join(_bars(spells, places, begins_s))}</div>"
    return f'<section class="night">{rows}<section>{told}</section></section>'


def _places(night: OutageChart) -> dict[int, float]:
    """Where each moment is, in percent: a minute takes more room than a second, but not sixty times as much."""
    spells = (spell for every in night.nodes.values() for spell in every)
    ends = (moment for spell in spells for moment in (spell.since_ns, spell.until_ns) if moment is not None)
    moments = sorted({*ends, *(scene.time_ns for scene in night.captions)})
    steps = [0.6, *(math.log10(2 + (after - before) / SECOND) for before, after in pairwise(moments))]
    part = 100 / (sum(steps) + 1)
    return {moment: part * sum(steps[: place + 1]) for place, moment in enumerate(moments)}


def _clocks(night: OutageChart, places: dict[int, float]) -> Iterator[str]:
    """The time of day above what is told, where there is room for it."""
    free = 0.0
    for scene in night.captions:
        if free <= places[scene.time_ns] <= 100 - CLOCK:
            yield f'<time style="left:{places[scene.time_ns]:.1f}%">{escape(scene.clock.split()[-1])}</time>'
            free = places[scene.time_ns] + CLOCK


def _bars(spells: list[OutageInterval], places: dict[int, float], begins_s: dict[int, float]) -> Iterator[str]:
    """What was the matter with a node; each with the last moment that is told until then."""
    for fate, since_ns, until_ns in spells:
        width = (100 if until_ns is None else places[until_ns]) - places[since_ns]
        at_s = begins_s[max(moment for moment in begins_s if moment <= since_ns)]
        style = f"--at:{at_s:.1f}s;left:{places[since_ns]:.1f}%;width:{width:.1f}%"
        yield f'<i class="{fate.name}" style="{style}">{fate}</i>'

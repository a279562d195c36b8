"""Fills in the wordings of `events/states.toml`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from typing import TypeAlias

from totemviz.events.events import WORLD
from totemviz.events.state_table import FIELD_PATTERN, load_table
from totemviz.events.status import State
from totemviz.formatting import format_duration, format_seconds, join_with_and
from totemviz.model.narration.formatting import MAX_NAMED_GUESTS, format_guest
from totemviz.model.state.spans import Span
from totemviz.units import SECOND

NodeFormatter: TypeAlias = Callable[[Collection[int]], str]
"""Returns the words for some node IDs, such as `A and B` or `pve1 and pve2`."""


def fill_wording(wording: str, spans: Sequence[Span], format_nodes: NodeFormatter, now_ns: int) -> str:
    """Return a wording for one or more spans of the same state, or "" if one of its placeholders has no value.

    For several spans, `{left}` refers to the earliest deadline, and `{duration}` to the longest span.
    """
    nodes = sorted({span.node for span in spans} - {WORLD})
    peers = sorted({peer for span in spans for peer in span.status.peers})
    names = sorted({_format_name(span) for span in spans})
    values = {
        "who": format_nodes(nodes) if nodes else "",
        "peers": format_nodes(peers) if peers else "",
        "links": _format_links(spans, format_nodes) if "{links}" in wording else "",
        "name": f"{len(names)} guests" if len(names) > MAX_NAMED_GUESTS and not nodes else join_with_and(names),
        "detail": spans[0].status.detail,
        "left": format_time_left(spans, now_ns),
        "duration": _format_longest(spans, now_ns),
    }
    if not values["detail"]:
        wording = wording.removesuffix(" ({detail})")
    if any(values.get(field) == "" for field in FIELD_PATTERN.findall(wording)):
        return ""
    is_plural = len(nodes or names) > 1

    def fill(field: re.Match[str]) -> str:
        if field[1] in values:
            return values[field[1]]
        singular, plural = field[1].split("|")
        return plural if is_plural else singular

    return FIELD_PATTERN.sub(fill, wording)


def list_labels(span: Span, format_nodes: NodeFormatter, now_ns: int) -> list[str]:
    """Return the labels of a span, from the longest to the shortest. An inactive or unknown part has none."""
    wordings = span.row.labels
    if span.state is State.OK:
        wordings = load_table().parts[span.status.part].healthy_labels
    labels = (fill_wording(wording, [span], format_nodes, now_ns) for wording in wordings)
    return [label for label in labels if label]


def format_time_left(spans: Sequence[Span], now_ns: int) -> str:
    """Return the time until the earliest deadline, such as `41 s`, or "" if none of the spans has a running timer."""
    deadlines_ns = (span.status.deadline_ns or 0 for span in spans)
    times_left_ns = [deadline_ns - now_ns for deadline_ns in deadlines_ns if deadline_ns > now_ns]
    if not times_left_ns:
        return ""
    left_ns = min(times_left_ns)
    return format_seconds(left_ns) if left_ns >= 5 * SECOND else format_duration(left_ns)


def _format_links(spans: Sequence[Span], format_nodes: NodeFormatter) -> str:
    """Return `to C` if the links between the nodes and their peers have only C in common, or else `between A and B`."""
    links = [{span.node, peer} for span in spans for peer in span.status.peers]
    if not links:
        return ""
    shared = set.intersection(*links)
    if len(shared) == 1:
        return f"to {format_nodes(shared)}"
    return f"between {format_nodes(sorted(set.union(*links)))}"


def _format_name(span: Span) -> str:
    return format_guest(span.status.name) if span.node == WORLD else span.status.name


def _format_longest(spans: Sequence[Span], now_ns: int) -> str:
    durations_ns = [span.get_duration_ns(now_ns) for span in spans]
    longest = format_duration(max(durations_ns))
    return longest if max(durations_ns) - min(durations_ns) < SECOND else f"up to {longest}"

"""Defines and selects the lanes of the Timeline view. A lane is a row that shows the states of one part over time."""

from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.tiles import Tile
from totemviz.views.timeline.run_canvas import RunCanvas, group_columns

MAX_COLUMN_SHIFT = 2
"""Lanes share a row if their problems begin and end within this many columns of each other."""

_RELATED_PARTS = {Part.PMXCFS: (Part.COROSYNC,), Part.DISK: (Part.COROSYNC, Part.PMXCFS)}
"""The related lanes to include for each part. They show whether its problem has spread."""

_DEFAULT_PARTS = (Part.COROSYNC, Part.QUORUM)
"""The lanes of a run without problems."""

_REACTING_PARTS = (Part.TOKEN, Part.KNET, Part.HA)
"""The parts that react to a problem on any node. Their lanes are redundant unless a tile refers to them."""


class LaneKey(NamedTuple):
    """The `part` of a `node`, or a `guest`. Several parts of one kind, such as a node's HA daemons, share a lane."""

    node: int
    part: Part
    guest: str = ""


class Segment(NamedTuple):
    """The `columns` in which a lane shows a `span`."""

    span: Span
    columns: range


@dataclass(eq=False)
class Lane:
    """A row that shows the states of a part or a guest. Several nodes or guests can share a row.

    `segments` describes the first entry in `keys`. `twins` has the lanes of the other keys, whose problems match
    these one for one, but can have other peers and timers.
    """

    keys: list[LaneKey]
    segments: list[Segment]
    twins: list[Lane] = field(default_factory=list)

    @property
    def part(self) -> Part:
        """The kind of part."""
        return self.keys[0].part

    @property
    def nodes(self) -> list[int]:
        """The IDs of the nodes, in order. A guest has none."""
        return sorted(key.node for key in self.keys if key.node)

    @property
    def problems(self) -> list[Segment]:
        """The segments that are drawn as bars."""
        return [segment for segment in self.segments if not segment.span.is_neutral]

    def list_alike(self, span: Span) -> list[Span]:
        """Return the spans of the other keys that share the bar of `span`."""
        bars = zip(self.problems, *(twin.problems for twin in self.twins), strict=True)
        return next(([other.span for other in others] for first, *others in bars if first.span is span), [])


def get_lane_key(span: Span) -> LaneKey:
    """Return the lane in which a span is marked."""
    if span.state is State.FENCED:  # This continues the watchdog's countdown, and saves a row.
        return LaneKey(span.node, Part.WATCHDOG)
    part = span.status.part
    return LaneKey(span.node, part, span.status.name if part is Part.GUEST else "")


def list_marked_spans(tile: Tile) -> list[Span]:
    """Return the spans whose lanes show a tile's number. For an action, these are the states that it set."""
    return tile.restated if tile.is_action else tile.spans


def list_lanes(surface: RunCanvas, *, has_token_plot: bool) -> list[Lane]:
    """Return the lanes of the visible period, starting with the most important one.

    If the token has a plot, it gets no lanes, unless the scene asks for all steps.
    """
    spans = _collect_visible_spans(surface)
    keys = _rank_keys(surface, spans)
    if has_token_plot and not surface.scene.lists_all_steps:
        keys = [key for key in keys if not _is_shown_by_token_plot(key, spans[key])]
    if not keys:
        keys = sorted(key for key in spans if key.part in _DEFAULT_PARTS)
    lanes: list[Lane] = []
    for key in keys:
        lane = Lane([key], _list_segments(surface, spans[key]))
        twin = next((other for other in lanes if _look_alike(surface.history.spans, lane, other)), None)
        if twin is None:
            lanes.append(lane)
        else:
            twin.keys.append(key)
            twin.twins.append(lane)
    return lanes


def _is_shown_by_token_plot(key: LaneKey, spans: list[Span]) -> bool:
    # The token keeps circulating during a synchronization, so its plot doesn't show that wait.
    return key.part is Part.TOKEN and all(span.state is not State.SERVICES_SYNCING for span in spans)


def _collect_visible_spans(surface: RunCanvas) -> dict[LaneKey, list[Span]]:
    now_ns = surface.history.end_ns
    spans = defaultdict(list)
    for span in surface.history.spans:
        is_over = span.end_ns is not None and span.end_ns < surface.start_ns
        is_visible = not is_over and span.start_ns < surface.end_ns
        if not is_visible or span.state in (State.ACTION, State.UNKNOWN):
            continue
        if span.is_neutral or span.is_notable(now_ns):
            spans[get_lane_key(span)].append(span)
    return dict(spans)


def _rank_keys(surface: RunCanvas, spans: dict[LaneKey, list[Span]]) -> list[LaneKey]:
    """Return the lane keys in order of importance.

    The lanes that tiles refer to come first, each followed by its related lanes. Other lanes with a problem come last.
    """
    scene = surface.scene
    keys = []
    for tile in scene.rank_tiles(surface.run):
        for key in dict.fromkeys(map(get_lane_key, list_marked_spans(tile))):
            keys.append(key)
            keys += (LaneKey(key.node, part) for part in _RELATED_PARTS.get(key.part, ()))
    if scene.explanation is None:
        troubled = [key for key in sorted(spans) if not all(span.is_neutral for span in spans[key])]
        keys += [key for key in troubled if scene.lists_all_steps or key.part not in _REACTING_PARTS]
    return [key for key in dict.fromkeys(keys) if key in spans]


def _list_segments(surface: RunCanvas, spans: list[Span]) -> list[Segment]:
    """Return the segments of a lane. Each column shows its worst state, so that a brief problem stays visible."""
    width = surface.column_count
    shown: list[Span | None] = [None] * width
    # Worse spans come later, so they overwrite the others.
    for span in sorted(spans, key=lambda span: (-span.rank, span.id)):
        start = surface.to_column(span.start_ns)
        if span.status.part is Part.CLIENT and span.status.since_ns is not None:  # A write is reported once it is slow.
            start = surface.to_column(span.status.since_ns)
        end = width if span.end_ns is None else surface.to_column(span.end_ns)
        if not span.is_neutral:
            end = max(end, start + 1)
        columns = range(max(0, start), min(width, end))
        shown[columns.start : columns.stop] = [span] * len(columns)
    return [Segment(span, columns) for span, columns in group_columns(shown) if span is not None]


def _look_alike(log: SpanLog, lane: Lane, other: Lane) -> bool:
    if lane.part is not other.part or len(lane.problems) != len(other.problems):
        return False
    return all(map(partial(_match_segments, log), lane.problems, other.problems, strict=True))


def _match_segments(log: SpanLog, one: Segment, other: Segment) -> bool:
    shift = max(abs(one.columns.start - other.columns.start), abs(one.columns.stop - other.columns.stop))
    return shift <= MAX_COLUMN_SHIFT and _get_bar_identity(log, one.span) == _get_bar_identity(log, other.span)


def _get_bar_identity(log: SpanLog, span: Span) -> object:
    """Return a key that is equal for spans that can share a bar: what happened, what followed, and the root causes."""
    root_causes = {log[root_id].fact for root_id in span.roots}
    side = span.status.peers if span.state is State.CUT else ()  # A shared bar would look like one side of the cut.
    return span.fact, span.status.detail, side, span.next_state, span.is_too_late, root_causes

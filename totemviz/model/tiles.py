"""Tiles, which group the notable spans into the numbered steps of an incident.

A *tile* is a box in the Timeline view, such as "C disk hangs", and represents an action, or the start or the end of
equivalent spans on one or more nodes. An *incident* is a group of tiles that are related by cause or close in time.

A tile is numbered when it first becomes notable, so later events never change its number. Everything that is specific
to a state comes from its entry in `states.toml`, which is `Span.row`.
"""

from bisect import insort
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from totemviz.events.actions import describe_action_tile
from totemviz.events.events import EventId
from totemviz.events.state_table import Severity, load_table
from totemviz.events.status import Part, State
from totemviz.events.wordings import NodeFormatter
from totemviz.model.narration.status_text import SAME_TIME_NS, fill_wording, mark_too_late
from totemviz.model.spans.causes import find_lingering_links
from totemviz.model.spans.periods import is_ordinary_use, skip_transition
from totemviz.model.spans.planned_stops import condense_stops
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.units import SECOND

MAX_MAIN_TILES = 9

INCIDENT_GAP_NS = 180 * SECOND
"""The minimum time after the previous tile at which a tile that has no cause begins a new incident."""

SPREAD_NS = 15 * SECOND
"""Nodes that reach a state within this time share a tile. The rounds of their HA daemons can be 10 s apart."""

_OUTCOME_PARTS = (Part.MEMBERSHIP, Part.CLIENT)
"""The parts whose problems are included in the outcome even if a more severe problem has occurred."""

_MAX_WORST_OUTCOMES = 3


class Edge(IntEnum):
    """The start or the end of a span. Within one event, the old span ends before the new one starts."""

    END = 0
    START = 1

    def get_time_ns(self, span: Span) -> int:
        """Return the time of this edge of a span. For `END`, the span must have ended."""
        time_ns = span.start_ns if self is Edge.START else span.end_ns
        assert time_ns is not None
        return time_ns

    def get_event_id(self, span: Span) -> EventId:
        """Return the ID of the event at this edge of a span. For `END`, the span must have ended."""
        event_id = span.id if self is Edge.START else span.end_id
        assert event_id is not None
        return event_id


@dataclass(eq=False)
class Tile:
    """One step of an incident: an action, the start of a state on some nodes, or their recovery.

    Attributes:
        edge: Whether the tile is about the start of its spans or about their end.
        spans: The spans for all affected nodes and all occurrences. They all record the same fact.
        causes: The earlier tiles that led directly to its first occurrence.
        origin: The tiles for the root causes that all its spans share. It is empty for a root or a recovery.
        number: Its position in the incident, from 1.
        restated: The spans that have no tile because they only restate this tile, such as the `disk_hung` span that
            follows the action to hang a disk.
    """

    edge: Edge
    spans: list[Span]
    causes: list[Tile] = field(repr=False)
    origin: frozenset[Tile] = field(default=frozenset(), repr=False)
    number: int = 0
    restated: list[Span] = field(default_factory=list, repr=False)

    @property
    def span(self) -> Span:
        """The first span."""
        return self.spans[0]

    @property
    def kind(self) -> str:
        """An identifier, such as `power_loss` for an action, `removed` for a state, or `removed_ended` for its end."""
        if self.is_action:
            return self.span.status.name
        return f"{self.span.state}_ended" if self.edge is Edge.END else self.span.state.value

    @property
    def is_action(self) -> bool:
        """Whether the tile is an intervention."""
        return self.span.state is State.ACTION

    @property
    def is_problem(self) -> bool:
        """Whether the tile is the start of a fault or a warning."""
        return self.edge is Edge.START and self.span.is_problem

    @property
    def is_too_late(self) -> bool:
        """Whether the tile is a recovery of nodes that are going to be reset anyway."""
        return self.edge is Edge.END and self.span.is_too_late

    @property
    def time_ns(self) -> int:
        """The time of the first occurrence."""
        return self.edge.get_time_ns(self.span)

    @property
    def last_ns(self) -> int:
        """The time of the last occurrence."""
        return self.edge.get_time_ns(self.spans[-1])

    @property
    def spread_ns(self) -> int:
        """The time from `time_ns` until the last subject was affected, or 0 if all were affected together."""
        first_by_subject = {span.subject: span for span in reversed(self.spans)}
        return measure_spread_ns(first_by_subject.values(), self.edge)

    @property
    def event_id(self) -> EventId:
        """The ID of the event of the first occurrence."""
        return self.edge.get_event_id(self.span)

    @cached_property
    def subjects(self) -> set[Hashable]:
        """What the spans are about. Both ends report a lost connection, so its subject is the pair of nodes."""
        if self.span.state is State.KNET_DOWN:
            return {frozenset((span.node, peer)) for span in self.spans for peer in span.status.peers}
        return {span.subject for span in self.spans}

    @cached_property
    def count(self) -> int:
        """The highest number of occurrences on any one node or guest.

        For an instantaneous state that recurs, this is the total number of occurrences instead.
        """
        continuation_ids = {span.end_id for span in self.spans}  # Back-to-back spans count as one occurrence.
        counts = Counter(_get_owner(span) for span in self.spans if span.id not in continuation_ids)
        highest_count = max(counts.values())
        if highest_count > 1 and self.span.row.is_moment:
            return len(self.spans)
        return highest_count

    @cached_property
    def roots(self) -> frozenset[Tile]:
        """The tiles for the root causes of this tile. The set is empty if the tile has no cause."""
        roots: set[Tile] = set()
        for cause in self.causes:
            if cause.roots:
                roots |= cause.roots
            else:
                roots.add(cause)
        return frozenset(roots)

    def describe(self, format_nodes: NodeFormatter, now_ns: int) -> list[str]:
        """Return the two lines of the tile, such as `C disk` and `hangs`. Durations are measured up to `now_ns`."""
        if self.span.intervention is not None:
            return describe_action_tile(self.span.intervention, format_nodes)
        row = self.span.row
        title = load_table().parts[self.span.status.part].title
        templates = row.end_tile if self.edge is Edge.END else row.tile
        if not templates:
            templates = f"{{who}} {title}", _get_shortest_label(self.span)
        names = {span.status.name for span in self.spans}
        overrides = {"name": f"{len(names)} guests"} if len(names) > 1 else {}
        subject, verb = (fill_wording(line, self.spans, format_nodes, now_ns, **overrides) for line in templates)
        verb = verb or _get_shortest_label(self.span)
        return [subject or title, mark_too_late(verb) if self.is_too_late else verb]


@dataclass(eq=False)
class Incident:
    """A group of tiles that are related by cause or close in time.

    Attributes:
        tiles: The tiles, in numerical order.
        end_ns: The time of the last occurrence of any tile.
    """

    tiles: list[Tile] = field(default_factory=list)
    end_ns: int = 0

    @property
    def start_ns(self) -> int:
        """The time of the first tile, from which the times of the other tiles are counted."""
        return self.tiles[0].time_ns

    @cached_property
    def is_uncertain(self) -> bool:
        """Whether the causes are only likely, because the problems don't all stem from one known action."""
        effects = [tile for tile in self.tiles if tile.is_problem and tile.causes]
        faults = {tile for tile in self.tiles if tile.is_action and any(span.is_problem for span in tile.restated)}
        for effect in effects:
            faults |= effect.roots
        is_single_action = len(faults) == 1 and all(fault.is_action for fault in faults)
        return bool(effects) and not is_single_action

    @cached_property
    def _ancestors(self) -> dict[Tile, set[Tile]]:
        """The direct and indirect causes of each tile. Causes in another incident aren't traced further."""
        ancestors: dict[Tile, set[Tile]] = {}
        for tile in self.tiles:  # A cause precedes its effects.
            ancestors[tile] = set(tile.causes).union(*(ancestors.get(cause, ()) for cause in tile.causes))
        return ancestors

    def list_ancestors(self, tile: Tile) -> list[Tile]:
        """Return the tiles of this incident that led to a tile, directly or indirectly, in numerical order."""
        return [other for other in self.tiles if other in self._ancestors.get(tile, ())]

    def list_arrows(self, tiles: Iterable[Tile]) -> list[tuple[Tile, Tile]]:
        """Return the (cause, effect) pairs among `tiles`, including those that are linked through omitted tiles."""
        import networkx  # noqa: PLC0415 - The import is slow, and only pictures need it.

        shown = set(tiles)
        arrows = [(cause, tile) for tile in shown for cause in shown.intersection(self._ancestors.get(tile, ()))]
        reduced = networkx.transitive_reduction(networkx.DiGraph(arrows))
        return sorted(reduced.edges, key=lambda arrow: _rank_arrow(*arrow))

    @cached_property
    def ranking(self) -> list[Tile]:
        """All tiles in order of importance, starting with the outcomes, their root causes, and the steps in between."""
        outcomes = list_outcomes(self.tiles)
        ancestors = [tile for outcome in outcomes for tile in self.list_ancestors(outcome)]
        roots = [tile for tile in ancestors if not tile.causes]
        actions = [tile for tile in self.tiles if tile.is_action]
        writes = [tile for tile in self.tiles if tile.span.status.part is Part.CLIENT]
        worst_outcome = outcomes[:1]
        first_root = roots[:1]
        first_tile = self.tiles[:1]
        last_action = actions[-1:]
        steps_between = sorted([*ancestors, *self._list_resolved_problems(roots)], key=lambda tile: tile.number)
        worst_first = sorted(self.tiles, key=lambda tile: tile.span.rank)
        tiers = (  # A tile can be in several tiers, but the first one wins.
            worst_outcome,
            first_root,
            [tile for tile in outcomes if tile not in writes],
            roots,
            first_tile,
            last_action,
            self._list_recoveries(worst_outcome),
            _select_faults(steps_between),
            steps_between,
            outcomes,
            writes,
            self._list_recoveries(outcomes),
            actions,
            _select_faults(worst_first),
            worst_first,
        )
        return list(dict.fromkeys(chain.from_iterable(tiers)))

    def _list_recoveries(self, problems: list[Tile]) -> list[Tile]:
        spans = [problem.span for problem in problems]
        return [tile for tile in self.tiles if tile.edge is Edge.END and tile.span in spans]

    def _list_resolved_problems(self, actions: list[Tile]) -> list[Tile]:
        """Return the problems that `actions` resolved, such as a loss of quorum that `pvecm expected` ended."""
        action_ids = {action.span.id for action in actions}
        return [tile for tile in self.tiles if tile.is_problem and action_ids.intersection(tile.span.ended_by)]

    def main_chain(self, limit: int = MAX_MAIN_TILES) -> list[Tile]:
        """Return at most `limit` tiles that lead from the root cause to the outcome, in numerical order."""
        return sorted(self.ranking[:limit], key=lambda tile: tile.number)


def _get_shortest_label(span: Span) -> str:
    return span.row.labels[-1]


def _rank_arrow(cause: Tile, effect: Tile) -> tuple[int, int]:
    """Return a sort key that orders arrows by their effects, with the latest cause of each effect first."""
    return effect.number, -cause.number


def _select_faults(tiles: list[Tile]) -> list[Tile]:
    return [tile for tile in tiles if tile.span.row.severity is Severity.FAULT]


def _rank_problem(tile: Tile) -> tuple[int, bool]:
    """Return a sort key that puts the worst state first, and an ongoing problem before a resolved one."""
    return tile.span.rank, tile.spans[-1].has_recovered


def list_outcomes(tiles: Iterable[Tile]) -> list[Tile]:
    """Return the tiles for the worst problems, followed by the worst membership problem and client problem."""
    problems = [tile for tile in tiles if tile.is_problem]
    unplanned = [tile for tile in problems if not tile.span.is_planned]
    problems = [tile for tile in unplanned or problems if tile.span.is_outcome]
    if not problems:
        return []
    problems.sort(key=_rank_problem)
    worst_rank = problems[0].span.rank
    outcomes = [tile for tile in problems[:_MAX_WORST_OUTCOMES] if tile.span.rank == worst_rank]
    for part in _OUTCOME_PARTS:
        of_part = [tile for tile in problems if tile.span.status.part is part]
        if of_part:
            outcomes.append(of_part[0])
    return list(dict.fromkeys(outcomes))


def list_incidents(spans: SpanLog, now_ns: int) -> list[Incident]:
    """Return the incidents that a timeline's spans show by the virtual time `now_ns`, oldest first."""
    builder = _TileBuilder(spans)
    for notable in sorted(_iter_notable_edges(spans, now_ns)):
        builder.add(spans[notable.span_id], notable.edge, notable.time_ns)
    return builder.incidents


def measure_spread_ns(spans: Iterable[Span], edge: Edge) -> int:
    """Return the time from the earliest to the latest `edge` of `spans`, or 0 if it is too short to show."""
    times_ns = [edge.get_time_ns(span) for span in spans]
    spread_ns = max(times_ns) - min(times_ns)
    return spread_ns if spread_ns >= SAME_TIME_NS else 0


class _NotableEdge(NamedTuple):
    """The moment at which a span became notable, or its component recovered. Instances sort by time."""

    time_ns: int
    event_id: EventId
    edge: Edge
    span_id: EventId


def _iter_notable_edges(spans: SpanLog, now_ns: int) -> Iterator[_NotableEdge]:
    notable = condense_stops(spans, [span for span in spans if span.is_notable(now_ns)], now_ns)
    # Ordinary use gets a tile only if nothing unplanned has happened.
    if not all(is_ordinary_use(span) or span.is_planned for span in notable):
        notable = [span for span in notable if not is_ordinary_use(span)]
    for span in notable:
        yield _NotableEdge(span.notable_ns, span.id, Edge.START, span.id)
        if span.has_recovered:
            yield _NotableEdge(Edge.END.get_time_ns(span), Edge.END.get_event_id(span), Edge.END, span.id)


class _TileBuilder:
    """Assigns each span to a new tile, an existing tile, or the tiles of its causes."""

    def __init__(self, spans: SpanLog) -> None:
        self.incidents: list[Incident] = []
        self._spans = spans
        self._now_ns = 0
        self._lingering_links = find_lingering_links(spans)
        self._incident_of: dict[Tile, Incident] = {}
        self._starts: dict[EventId, list[Tile]] = {}
        """The tiles for the start of each span. A span without its own tile maps to the tiles of its nearest causes."""
        self._ends: dict[EventId, list[Tile]] = {}
        """The tiles for the end of each span."""

    def add(self, span: Span, edge: Edge, now_ns: int) -> None:
        self._now_ns = now_ns
        if edge is Edge.END:
            self._ends[span.id] = self._add_end(span)
        elif span.state is not State.ACTION or span.is_injected:
            self._get_or_add_tiles([span.id])

    def _get_or_add_tiles(self, span_ids: Iterable[EventId]) -> list[Tile]:
        """Return the tiles that represent the given spans, creating them if necessary. Causes are created first."""
        tiles = []
        for span_id in span_ids:
            if span_id not in self._starts:
                self._starts[span_id] = []  # This ends the recursion if a span's causes lead back to the span.
                self._starts[span_id] = self._add_start(self._spans[span_id])
            tiles += self._starts[span_id]
        return list(dict.fromkeys(tiles))

    def _add_start(self, span: Span, *, needs_tile: bool = False) -> list[Tile]:
        for link in self._lingering_links.get(span.id, ()):  # Only now does the link turn out to matter.
            if not any(link in tile.spans for tile in self._get_or_add_tiles([link.id])):
                self._starts[link.id] = self._add_start(link, needs_tile=True)
        causes = self._get_or_add_tiles(span.causes)
        successor = skip_transition(self._spans, span)
        if successor is not span:  # The span was only a brief transition to another problem.
            return self._get_or_add_tiles([successor.id]) or causes
        was_routine = span.has_ended(self._now_ns) and not span.is_notable(self._now_ns)
        if was_routine:
            return causes
        if span.row.tile or needs_tile or not causes:
            origin = frozenset(self._get_or_add_tiles(span.roots))
            return [self._place(Tile(Edge.START, [span], causes, origin))]
        # The state has no tile of its own, because it only restates its cause.
        first_cause = self._spans[span.causes[0]]
        if first_cause.state is State.ACTION:
            for cause in causes:
                if cause.is_action:
                    cause.restated.append(span)
        return causes

    def _add_end(self, span: Span) -> list[Tile]:
        repairs = self._get_or_add_tiles(span.ended_by)
        # Without a repair, the span has ended because its causes have ended.
        lasting_causes = [cause for cause in span.causes if not span.is_triggered_by(self._spans[cause])]
        ended_causes = [tile for cause in lasting_causes for tile in self._ends.get(cause, ())]
        causes = repairs or ended_causes
        restates_repair = repairs and not span.row.tile
        if restates_repair or not span.row.end_tile:
            return causes
        return [self._place(Tile(Edge.END, [span], list(dict.fromkeys(causes))))]

    def _place(self, tile: Tile) -> Tile:
        """Add a new tile to its incident, or merge it into an equivalent tile. Return the resulting tile."""
        incident = self._choose_incident(tile)
        incident.end_ns = max(incident.end_ns, tile.time_ns)
        for earlier in reversed(incident.tiles):
            if _is_same_step(earlier, tile):
                _merge(earlier, tile)
                return earlier
        incident.tiles.append(tile)
        tile.number = len(incident.tiles)
        self._incident_of[tile] = incident
        return tile

    def _choose_incident(self, tile: Tile) -> Incident:
        related = tile.causes or self._starts.get(tile.span.id)
        if related:
            return max((self._incident_of[other] for other in related), key=lambda incident: incident.start_ns)
        if not self.incidents or self._begins_incident(tile, self.incidents[-1]):
            self.incidents.append(Incident())
        return self.incidents[-1]

    def _begins_incident(self, tile: Tile, latest: Incident) -> bool:
        is_first_fault = tile.span.is_injected and not latest.tiles[0].is_action
        return is_first_fault or tile.time_ns - latest.end_ns > INCIDENT_GAP_NS


def _is_same_step(earlier: Tile, tile: Tile) -> bool:
    """Return whether a new tile repeats an earlier one, or is the same step on another node."""
    if (earlier.edge, earlier.origin) != (tile.edge, tile.origin) or earlier.span.fact != tile.span.fact:
        return False
    if (earlier.span.is_planned, earlier.is_too_late) != (tile.span.is_planned, tile.is_too_late):
        return False
    return _is_simultaneous(earlier, tile) or tile.subjects <= earlier.subjects


def _is_simultaneous(earlier: Tile, tile: Tile) -> bool:
    return -SAME_TIME_NS < tile.time_ns - earlier.time_ns <= SPREAD_NS


def _merge(earlier: Tile, tile: Tile) -> None:
    edge = tile.edge
    earlier.subjects.update(tile.subjects)
    # The first span defines the tile, so it stays first.
    insort(earlier.spans, tile.span, lo=1, key=lambda span: (edge.get_time_ns(span), edge.get_event_id(span)))
    if _is_simultaneous(earlier, tile):
        preceding_causes = [cause for cause in tile.causes if cause.number < earlier.number]
        earlier.causes = list(dict.fromkeys([*earlier.causes, *preceding_causes]))


def _get_owner(span: Span) -> int | str:
    """Return the node or guest that a span belongs to."""
    return span.node or span.status.name

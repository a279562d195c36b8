"""The "Explain why" command: what to explain, and its causes as lines of text.

The *topic* of an explanation is a state change, or any other event. A change is explained by the spans that led to it.
Any other event is explained by `packet_causes`.
"""

from collections.abc import Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.actions import ActionTopic, get_action_row
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_count, format_duration
from totemviz.model.analysis.counterfactuals import ActionEffect
from totemviz.model.analysis.history import History
from totemviz.model.analysis.packet_causes import trace_causes
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.event_text import describe_event, is_milestone
from totemviz.model.narration.status_text import SAME_TIME_NS
from totemviz.model.spans.causes import list_ancestors
from totemviz.model.spans.periods import select_spans, skip_transition
from totemviz.model.spans.spans import Span
from totemviz.model.steps.step import Step, StepKind
from totemviz.model.tiles import Edge, Tile, list_outcomes, measure_spread_ns
from totemviz.protocols.totem import effects as totem
from totemviz.units import MS, SECOND

DIRECT_EFFECT_NS = SECOND
"""The time after an intervention during which even its routine effects are worth explaining."""

SAME_MOMENT_NS = 10 * MS
"""A new membership is reported by the first node that installs it, and the other nodes follow within this time."""

SAME_LINE_NS = SECOND
"""Nodes that reach a state within this time share a line of an explanation."""

UNCOLLAPSED_FINAL_EVENTS = 3
"""The number of events at the end of a path of causes that are listed even if they are routine."""

_STAMP_WIDTH = len("12345.678901 s")

_CRITICAL_PARTS = (Part.WATCHDOG, Part.GUEST, Part.HA, Part.PMXCFS)
"""The parts whose ongoing problems, such as a pending reset, are included in the explanation of an outcome."""

_SYMPTOMS: dict[type, Part] = {
    ev.WatchdogWarned: Part.WATCHDOG,
    ev.LrmStateChanged: Part.LOCK,
    ev.WriteFinished: Part.CLIENT,
}
"""The events that can result from a part's state long after that state began."""

_PACKET_EVENTS = (
    ev.DatagramSent,
    ev.DatagramReceived,
    ev.DatagramDropped,
    totem.MessageSubmitted,
    totem.PacketDelivered,
    totem.TokenReceived,
    totem.RetransmitChecked,
    totem.MessagesMulticast,
    totem.TokenPassed,
    totem.TokenReleased,
    totem.TokenIgnored,
)


class Change(NamedTuple):
    """The start or end of a span.

    `related` lists other spans to include in the explanation, such as those of other nodes.
    """

    span: Span
    edge: Edge = Edge.START
    related: tuple[Span, ...] = ()

    @property
    def time_ns(self) -> int:
        """When the change happened."""
        return self.edge.get_time_ns(self.span)

    @property
    def event_id(self) -> ev.EventId:
        """The ID of the event that reported the change."""
        return self.edge.get_event_id(self.span)


type Topic = Change | ev.Event


class Reason(NamedTuple):
    """One line of an explanation.

    Attributes:
        text: What happened, as a sentence.
        event: The event at which it happened, or None for a remark about the previous line.
        meaning: A sentence that explains why this matters, or "".
        tile: The tile that shows it, or None.
        spread_ns: The delay until the last node was affected, or 0.
    """

    text: str
    event: ev.Event | None = None
    meaning: str = ""
    tile: Tile | None = None
    spread_ns: int = 0


# What to explain


def choose_topic(
    history: History, cursor_id: ev.EventId, now_ns: int, picked_id: ev.EventId = -1, step: Step | None = None
) -> Topic:
    """Return the topic to explain when the user asks "why?" at the event `cursor_id` and the time `now_ns`.

    The displayed `step` or the selected event `picked_id` takes priority, followed by the worst outcome of the latest
    incident and then the result of the latest action. `history` must be up to date.
    """
    if step is not None and step.spans:
        first, *others = history.spans.refresh(step.spans)
        is_recovery = step.kind is StepKind.ENDS and first.row.end_tile is not None
        return Change(first, Edge.END if is_recovery else Edge.START, tuple(others))
    event: ev.Event = history.timeline[cursor_id]
    event_topic = find_topic(history, event)
    is_at_change = isinstance(event_topic, Change) and event.time_ns == now_ns
    is_direct_effect = _follows_recent_action(history.timeline, event, now_ns)
    is_selected = step is not None or cursor_id == picked_id
    is_about_event = is_selected or is_at_change or is_direct_effect
    is_at_outcome = step is not None and step.kind is StepKind.OUTCOME
    if is_about_event and not is_at_outcome:
        return event_topic
    tiles = [tile for tile in history.find_incident(now_ns).tiles if tile.time_ns <= now_ns]
    return _find_result(history, tiles, event, now_ns)


def find_topic(history: History, event: ev.Event) -> Topic:
    """Return the change of a state that an event stands for, such as `fenced` for `NodeFenced`, or else the event."""
    changes = [Change(span, tile.edge) for tile in history.tiles for span in tile.spans]
    if type(event.body) in _SYMPTOMS:
        return next((change for change in reversed(changes) if _is_symptom_of(change, event)), event)
    simultaneous = [change for change in changes if 0 <= event.time_ns - change.time_ns <= SAME_MOMENT_NS]
    for change in simultaneous:
        if change.event_id == event.id:
            return change
    related = [change for change in simultaneous if _is_report_of(change, event)]
    return min(related, key=lambda change: _rank_change(change, event), default=event)


def _is_symptom_of(change: Change, event: ev.Event) -> bool:
    span = change.span
    is_same_part = span.node == event.node and span.status.part is _SYMPTOMS[type(event.body)]
    if change.edge is Edge.END or not is_same_part:
        return False
    end_ns = span.end_ns or event.time_ns
    return span.start_ns <= event.time_ns <= end_ns


def _is_report_of(change: Change, event: ev.Event) -> bool:
    """Return whether an event and a simultaneous change concern the same node or guest."""
    span = change.span
    if isinstance(event.body, ev.GuestStarted | ev.GuestStopped):
        return span.status.name == event.body.guest
    if isinstance(event.body, ev.HaStateChanged) and span.status.name == event.body.name:
        return True
    is_related = event.node in (span.node, *span.status.peers)
    return is_related and (isinstance(event.body, Status) or is_milestone(event))


def _rank_change(change: Change, event: ev.Event) -> tuple[bool, int]:
    """Return a sort key that puts the changes reported before `event` last, and otherwise sorts by severity."""
    was_reported_before = change.event_id < event.id
    return was_reported_before, change.span.rank


def _follows_recent_action(timeline: Timeline, event: ev.Event, now_ns: int) -> bool:
    root, *_ = trace_causes(timeline, event.id)
    return isinstance(root.body, ev.Intervened) and now_ns - root.time_ns <= DIRECT_EFFECT_NS


def _find_result(history: History, tiles: list[Tile], current_event: ev.Event, now_ns: int) -> Topic:
    """Return the incident's outcome, or a pending reset if that is worse.

    If the incident was over before the latest action, return that action's result.
    """
    begun = [span for span in history.spans if span.id <= current_event.id and span.is_notable(now_ns)]
    ongoing = [span for span in begun if not span.has_ended(now_ns)]
    actions = select_spans(begun, State.ACTION)
    if actions and not ongoing:
        latest_action = actions[-1]
        if all(tile.last_ns < latest_action.start_ns for tile in tiles):
            return _find_reply(history.timeline, latest_action, current_event)
    if not tiles:
        return current_event
    return _find_worst_change(tiles, ongoing, now_ns)


def _find_worst_change(tiles: list[Tile], ongoing: list[Span], now_ns: int) -> Change:
    """Return the worst result among an incident's tiles, together with the related `ongoing` problems."""
    countdowns = select_spans(ongoing, State.WATCHDOG_OVERDUE)
    worst, *others = _rank_results(tiles, countdowns)
    writes = [tile for tile in others if tile.span.status.part is Part.CLIENT]
    # If the outcome has directly affected the user's write, the write's explanation includes the outcome.
    chosen = next((tile for tile in writes if worst in tile.causes), worst)
    reached = [span for span in chosen.spans if chosen.edge.get_time_ns(span) <= now_ns]
    longest = max(reached, key=lambda span: span.get_duration_ns(now_ns))
    candidates = [span for span in ongoing if span.status.part in _CRITICAL_PARTS]
    candidates += [tile.span for tile in writes]
    related = [span for span in candidates if longest.shares_root_with(span)]
    return Change(longest, chosen.edge, (*related, *countdowns))


def _rank_results(tiles: list[Tile], countdowns: list[Span]) -> list[Tile]:
    """Return the tiles for the outcomes and the latest pending reset, worst first. Fall back to the last tile."""
    results = list_outcomes(tiles)
    resets = [tile for tile in tiles if tile.is_problem and any(span in countdowns for span in tile.spans)]
    if resets:
        results.insert(0, resets[-1])  # The latest countdown can depend on every fault so far.
    if not results:
        return [tiles[-1]]
    return sorted(results, key=lambda tile: tile.span.rank)


def _find_reply(timeline: Timeline, action: Span, current_event: ev.Event) -> Topic:
    """Return the end of the write that an action began, or else the action."""
    following = timeline.iter_range(action.id, current_event.id + 1)
    for event in takewhile(lambda event: event.time_ns - action.start_ns <= DIRECT_EFFECT_NS, following):
        if isinstance(event.body, ev.WriteFinished) and event.body.is_requested and event.node == action.node:
            return event
    return Change(action)


def find_packet_event(topic: Topic) -> ev.EventId | None:
    """Return the ID of a topic's event if the topic is about a message or the token, and otherwise None."""
    if not isinstance(topic, Change):
        return topic.id if isinstance(topic.body, _PACKET_EVENTS) else None
    action = topic.span.intervention
    if action is None:
        return topic.event_id if topic.span.row.is_about_packet else None
    return topic.event_id if get_action_row(action).topic is ActionTopic.PACKET else None


def find_root_action(history: History, topic: Topic) -> ev.Event | None:
    """Return the earliest intervention that led to a topic, or None if there is none."""
    if isinstance(topic, Change):
        roots = [history.timeline[root] for root in topic.span.roots]
    else:
        roots = trace_causes(history.timeline, topic.id)[:1]
    return next((root for root in roots if isinstance(root.body, ev.Intervened)), None)


# The explanation


def explain(
    history: History,
    cursor: Cursor,
    topic: Topic,
    effects: Mapping[ev.EventId, ActionEffect] | None = None,
    now_ns: int = 0,
) -> list[Reason]:
    """Return the causes of a topic in time order, including the topic itself.

    Args:
        history: The history of the run, which must be up to date.
        cursor: Any cursor on the run's timeline. It doesn't move.
        topic: The result of `choose_topic` or `find_topic`.
        effects: The results of reruns, by the ID of the omitted action. An action that matters becomes a cause.
        now_ns: The reference time for verb tenses and timers, or 0 for the end of the history.
    """
    if not isinstance(topic, Change):
        return list(_explain_event(cursor, topic))
    effects = effects or {}
    needed = [history.spans[action] for action, effect in effects.items() if effect.matters]
    is_recorded = not history.is_simulation
    phraser = Phraser(history.names, now_ns or history.end_ns, is_recorded)
    reasons = []
    for group in _group_spans([*_list_causes(history, topic), *needed]):
        first = group[0]
        reasons.append(_describe_spans(history, cursor, group, phraser))
        if first.id in effects:
            reasons.append(Reason(effects[first.id].text))
        if not first.causes and first.state is not State.ACTION:
            reasons.append(Reason(f"No earlier cause is known. {phraser.fill(first.row.hint, group)}".strip()))
    if topic.edge is Edge.END:
        text = phraser.to_sentence(phraser.describe_end([topic.span]))
        reasons.append(Reason(text, history.timeline[topic.event_id], tile=find_tile(history, topic)))
    return reasons


def find_tile(history: History, change: Change) -> Tile | None:
    """Return the tile that shows a change, or None."""
    for tile in history.tiles:
        if tile.edge is change.edge and any(span.id == change.span.id for span in tile.spans):
            return tile
    return None


def _list_causes(history: History, topic: Change) -> list[Span]:
    """Return the topic's span and its causes. For the end of a span, include the repairs and their causes.

    A cause that ended before it became notable is omitted.
    """
    targets = [topic.span, *topic.related]
    if topic.edge is Edge.END:
        for span in (topic.span, *list_ancestors(history.spans, topic.span)):
            targets += [history.spans[repair] for repair in span.ended_by if repair < topic.event_id]
    causes = (cause for target in targets for cause in list_ancestors(history.spans, target))
    return [*targets, *(cause for cause in causes if cause.end_ns is None or cause.is_notable(cause.end_ns))]


def _group_spans(spans: list[Span]) -> list[list[Span]]:
    """Group spans that have the same fact, the same root causes, and similar times. The groups are in time order."""
    groups: list[list[Span]] = []
    latest_groups: dict[object, list[Span]] = {}
    by_id = {span.id: span for span in spans}
    for _, span in sorted(by_id.items()):
        other_roots = frozenset(span.roots) - {span.id}  # A span without a cause is its own root.
        key = span.fact, other_roots
        group = latest_groups.get(key, [])
        is_close_in_time = bool(group) and span.start_ns - group[0].start_ns <= SAME_LINE_NS
        if not is_close_in_time or span.state is State.ACTION:  # Each action gets its own line.
            group = []
            groups.append(group)
            latest_groups[key] = group
        group.append(span)
    return groups


def _describe_spans(history: History, cursor: Cursor, spans: list[Span], phraser: Phraser) -> Reason:
    first = spans[0]
    event = history.timeline[first.id]
    tile = find_tile(history, Change(skip_transition(history.spans, first)))
    if first.state is State.ACTION:
        return Reason(phraser.to_sentence(describe_event(event, cursor.state)), event, tile=tile)
    if tile is not None and tile.span.state is first.state:  # Otherwise, the other nodes would seem to be unaffected.
        simultaneous = [span for span in tile.spans if abs(span.start_ns - first.start_ns) < SAME_TIME_NS]
        spans = [*spans, *simultaneous]
    inferred_mark = "≈ " if first.is_inferred else ""
    text = inferred_mark + phraser.to_sentence(phraser.describe(spans))
    if not first.has_ended(phraser.now_ns):
        text = f"{text} {phraser.describe_timer(spans)}".strip()
    return Reason(text, event, first.row.meaning, tile, measure_spread_ns(spans, Edge.START))


def _explain_event(cursor: Cursor, event: ev.Event) -> Iterator[Reason]:
    """Yield the causes of an event. Routine events, such as token hops, are only counted."""
    path = trace_causes(cursor.timeline, event.id)
    root = path[0]
    replay = cursor.fork(cursor.timeline, root.id)
    always_shown_ids = {root.id, *(cause.id for cause in path[-UNCOLLAPSED_FINAL_EVENTS:])}
    routine_count = 0
    for cause in path:
        if cause.id not in always_shown_ids and not is_milestone(cause):
            routine_count += 1
            continue
        if routine_count:
            yield Reason(f"⋮ {format_count(routine_count, 'routine step')}")
            routine_count = 0
        replay.move_to(cause.id)
        yield Reason(describe_event(cause, replay.state, cursor.timeline), cause)


def explain_event(timeline: Timeline, event_id: ev.EventId) -> list[str]:
    """Return lines of text that explain an event. They start with the root cause, and have times in seconds.

    Raises:
        IndexError: The timeline has no event with this ID.
    """
    history = History(timeline)
    history.update()
    cursor = Cursor(timeline)
    cursor.move_to(0)
    lines = []
    for reason in explain(history, cursor, find_topic(history, timeline[event_id])):
        stamp = "" if reason.event is None else f"{reason.event.time_ns / SECOND:.6f} s"
        spread = f" (The last one followed {format_duration(reason.spread_ns)} later.)" if reason.spread_ns else ""
        lines.append(f"{stamp:>{_STAMP_WIDTH}}  {reason.text}{spread}")
    return lines

"""Spans, the intervals in which a part of the cluster is in one state, and their causes.

A span's *peers* are the other nodes that are involved in its state. A span is *neutral* if the part is healthy,
inactive, or unknown. Any other span becomes *notable* once it has lasted longer than is usual for its state.
`states.toml` defines that duration and all possible causes of each state.

An intervention is stored as a span with no duration. Every description of a fault in totemviz is derived from the
spans, for simulations and recordings alike.
"""

from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from totemviz.events.actions import get_action_row
from totemviz.events.events import WORLD, Event, EventId, Intervened
from totemviz.events.state_table import (
    NEUTRAL_STATES,
    Scope,
    Severity,
    StatePatterns,
    StateRow,
    StateSubject,
    get_rank,
    get_row,
)
from totemviz.events.status import Part, State, Status
from totemviz.model.copying import copy_with_fields
from totemviz.protocols.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.units import MS, SECOND

type PartKey = tuple[int, Part, str]
"""The node ID, the kind of part, and the name, which together identify a part."""

IMMEDIATE_NS = MS
"""How soon a change must follow an intervention to count as its direct effect."""

LEAVE_NS = 2 * SECOND
"""How soon the logs of the other nodes show that a corosync has left the membership on request."""

NEAR_MISS_NS = 20 * SECOND
"""A recovery this close to a deadline counts as a near miss.

The start and the end of an outage can each add a delay of one HA round (10 s).
"""

FLEETING_REMOVAL_NS = 250 * MS
"""A node that rejoins within this time was only missing from an intermediate membership."""

MAX_RESET_DELAY_NS = (RESET_AFTER_EXPIRY_S + 1) * SECOND
"""If a log shows no reset this long after a watchdog has expired, the reset has failed."""


class Span(msgspec.Struct, frozen=True, gc=False):
    """An interval in which a part is in one state. An instantaneous span, such as an intervention, has no duration.

    Attributes:
        id: The ID of the event that began the span.
        node: The ID of the node that the part belongs to, or `WORLD`.
        status: The latest report. For an intervention, `name` is the action.
        start_ns: When the state was first reported.
        is_inferred: Whether the state was inferred from a recording rather than observed.
        intervention: The body of the event, if the state is `State.ACTION`.
        causes: The IDs of the earlier spans that led to this one.
        roots: The IDs of its root causes. A span without a cause is its own root.
        is_planned: Whether the span is planned, as `planned_stops` defines it.
        end_ns: When the span ended, or None if it is still open.
        end_id: The ID of the event that ended it, which is also the ID of the part's next span.
        next_state: The state that followed.
        next_peers: The peers in the report that ended the span, such as the new node of a guest.
        next_detail: The detail in the report that ended the span.
        ended_by: The IDs of the spans that led to the end, such as a repair.
        was_interrupted: Whether the span ended only because its node's corosync was stopped on request.
        earlier_margin_ns: The least time that was left when a report postponed the deadline, or None.
        pending_reset: The ID of the expired watchdog's span, if the node's reset was pending when this span began.
        is_too_late: Whether the part has recovered while the node's reset was pending.
    """

    id: EventId
    node: int
    status: Status
    start_ns: int
    is_inferred: bool = False
    intervention: Intervened | None = None
    causes: tuple[EventId, ...] = ()
    roots: tuple[EventId, ...] = ()
    is_planned: bool = False
    end_ns: int | None = None
    end_id: EventId | None = None
    next_state: State | None = None
    next_peers: tuple[int, ...] = ()
    next_detail: str = ""
    ended_by: tuple[EventId, ...] = ()
    was_interrupted: bool = False
    earlier_margin_ns: int | None = None
    pending_reset: EventId | None = None
    is_too_late: bool = False

    @property
    def state(self) -> State:
        """The reported state."""
        return self.status.state

    @property
    def key(self) -> PartKey:
        """The part that is in this state."""
        return self.node, self.status.part, self.status.name

    @property
    def host(self) -> int:
        """The ID of the node that the span is about. For a guest, that is the node on which it runs or last ran."""
        return self.status.peers[0] if self.status.part is Part.GUEST and self.status.peers else self.node

    @property
    def row(self) -> StateRow:
        """The state's entry in `states.toml`."""
        return get_row(self.state)

    @property
    def rank(self) -> int:
        """The position of the state in the table, which is 0 for the worst state.

        A planned span ranks below all other spans. A fleeting removal is no worse than the token timeout before it. A
        duration of 0 comes from a log with one-second resolution, so it doesn't count as fleeting.
        """
        if self.is_planned:
            return len(State) + get_rank(self.state)
        has_rejoined = self.state is State.REMOVED and self.has_recovered
        if has_rejoined and self.end_ns is not None:
            removed_ns = self.end_ns - self.start_ns
            if 0 < removed_ns < FLEETING_REMOVAL_NS:
                return get_rank(State.TOKEN_TIMEOUT)
        return get_rank(self.state)

    @property
    def is_neutral(self) -> bool:
        """Whether the part is healthy, inactive, or unknown."""
        return self.state in NEUTRAL_STATES

    @property
    def is_problem(self) -> bool:
        """Whether the span is a fault or a warning."""
        return self.row.severity in (Severity.FAULT, Severity.WARNING)

    @property
    def is_unplanned_problem(self) -> bool:
        """Whether the span is a problem that isn't explained by a requested stop."""
        return self.is_problem and not self.is_planned

    @property
    def is_injected(self) -> bool:
        """Whether the span is an intervention that has a tile. Normal use, such as a write, has none."""
        return self.intervention is not None and get_action_row(self.intervention).tile is not None

    @property
    def last_change_ns(self) -> int:
        """The end of the span, or its start if it is still open."""
        return self.end_ns or self.start_ns

    @property
    def has_recovered(self) -> bool:
        """Whether the part was healthy afterward."""
        return self.next_state is State.OK

    @property
    def subject(self) -> tuple[int, str]:
        """The node ID and name of the state's subject, as defined in the state table."""
        match self.row.subject:
            case StateSubject.CLUSTER:
                return WORLD, ""
            case StateSubject.NODE:
                return self.node, ""
        return self.node, self.status.name

    @property
    def fact(self) -> tuple[object, ...]:
        """A key for the fact that the span records. Only spans with equal keys can share a tile or a line."""
        if self.intervention is not None:
            return self.intervention.action, repr(self.intervention.arguments)
        program = self.status.name if self.row.subject is StateSubject.PROGRAM else ""
        detail = self.status.detail if self.row.detail_matters else ""
        return self.state, program, detail

    @property
    def margin_ns(self) -> int:
        """The least time that was left until the deadline, or 0 if the part didn't recover in time."""
        if not self.has_recovered or self.status.deadline_ns is None or self.end_ns is None:
            return 0
        return self.measure_margin_ns(self.end_ns) or 0

    def measure_margin_ns(self, now_ns: int) -> int | None:
        """Return the least time that has been left until a deadline up to `now_ns`, or None if there was none."""
        margins_ns = [] if self.earlier_margin_ns is None else [self.earlier_margin_ns]
        if self.status.deadline_ns is not None:
            margins_ns.append(max(0, self.status.deadline_ns - now_ns))
        return min(margins_ns, default=None)

    @property
    def notable_ns(self) -> int:
        """The time at which the span becomes notable, if it lasts that long."""
        before_report_ns = self.get_duration_ns(self.start_ns)
        return self.start_ns + max(0, self.row.after - before_report_ns)

    @property
    def is_near_miss(self) -> bool:
        """Whether the part recovered just in time to avoid a worse state."""
        return bool(self.row.near_miss) and 0 < self.margin_ns < NEAR_MISS_NS

    @property
    def is_outcome(self) -> bool:
        """Whether the span can be reported as the result of an incident."""
        return self.row.is_outcome or self.is_near_miss

    def has_ended(self, now_ns: int) -> bool:
        """Return whether the span is over at `now_ns`."""
        return self.end_ns is not None and self.end_ns <= now_ns

    def get_duration_ns(self, now_ns: int) -> int:
        """Return how long the span has lasted by `now_ns`, including any wait before the report."""
        start_ns = self.start_ns if self.status.since_ns is None else self.status.since_ns
        end_ns = now_ns if self.end_ns is None else min(self.end_ns, now_ns)
        return end_ns - start_ns

    def is_notable(self, now_ns: int) -> bool:
        """Return whether the span is known by `now_ns` to be more than routine."""
        if self.status.state in NEUTRAL_STATES or now_ns < self.start_ns:
            return False
        return self.get_duration_ns(now_ns) >= self.row.after

    def is_triggered_by(self, cause: Span) -> bool:
        """Return whether `cause` only triggered this span. The end of a trigger doesn't end the span."""
        is_trigger = any(state is cause.state for _, state in self.row.trigger_changes)
        return is_trigger and cause.node not in self.status.peers

    def shares_root_with(self, other: Span) -> bool:
        """Return whether the two spans have a root cause in common."""
        return not set(self.roots).isdisjoint(other.roots)


class SpanLog:
    """The spans of a timeline. Iterate over it to get them in order, or look one up as `log[span_id]`.

    Attributes:
        event_id: The ID of the last event that changed the log, or -1.
    """

    def __init__(self) -> None:
        self.event_id: EventId = -1
        self._spans: dict[EventId, Span] = {}
        self._open: dict[PartKey, EventId] = {}
        """The open span of each part."""
        self._abnormal: dict[PartKey, EventId] = {}
        """The entries of `_open` that aren't neutral. Views query them on every frame."""
        self._latest_by_state: dict[State, dict[PartKey, EventId]] = {}
        """Each part's latest span in each state. Only these spans can become causes."""

    def __iter__(self) -> Iterator[Span]:
        return iter(self._spans.values())

    def __reversed__(self) -> Iterator[Span]:
        return reversed(self._spans.values())

    def __getitem__(self, span_id: EventId) -> Span:
        return self._spans[span_id]

    def __contains__(self, span_id: object) -> bool:
        return span_id in self._spans

    def copy(self) -> SpanLog:
        """Return a log that can continue independently of this one."""
        clone = copy_with_fields(self)
        clone._latest_by_state = {state: by_part.copy() for state, by_part in self._latest_by_state.items()}
        return clone

    # Queries

    def get_current(self, node: int, part: Part, name: str = "") -> Span | None:
        """Return the open span of a part, or None if the part has never reported."""
        span_id = self._open.get((node, part, name))
        return None if span_id is None else self._spans[span_id]

    def get_state(self, node: int, part: Part, name: str = "") -> State:
        """Return the current state of a part, which is `State.UNKNOWN` if the part has never reported."""
        span = self.get_current(node, part, name)
        return State.UNKNOWN if span is None else span.state

    def list_current(self) -> list[Span]:
        """Return the open span of every part, including the healthy ones."""
        return [self._spans[span_id] for span_id in self._open.values()]

    def list_problems(self, now_ns: int) -> list[Span]:
        """Return the open spans that are notable at `now_ns`, with the worst first."""
        spans = (self._spans[span_id] for span_id in self._abnormal.values())
        notable = [span for span in spans if span.is_notable(now_ns)]
        return sorted(notable, key=lambda span: (span.rank, span.id))

    def list_pending_resets(self, nodeids: Iterable[int], now_ns: int) -> list[Span]:
        """Return the spans of the expired watchdogs that are certain to reset one of these nodes after `now_ns`."""
        watchdogs = (self.get_current(nodeid, Part.WATCHDOG) for nodeid in sorted(set(nodeids)))
        expired = (span for span in watchdogs if span is not None and span.state is State.WATCHDOG_EXPIRED)
        return [span for span in expired if span.status.deadline_ns or now_ns - span.start_ns <= MAX_RESET_DELAY_NS]

    def mark_too_late(self, spans: Sequence[Span], now_ns: int) -> tuple[Span, ...]:
        """Return `spans`, with each recovery marked as too late if its node's reset is pending at `now_ns`."""
        nodeids = {reset.node for reset in self.list_pending_resets((span.node for span in spans), now_ns)}
        return tuple(replace(each, is_too_late=each.has_recovered) if each.node in nodeids else each for each in spans)

    def list_simultaneous_actions(self, action: Span) -> list[Span]:
        """Return `action` and any simultaneous actions of the same kind on other nodes, as in a power outage."""
        same_kind = (other for other in self._list_actions() if other.status.name == action.status.name)
        others = (other for other in same_kind if other.start_ns == action.start_ns and other.node != action.node)
        return [action, *others]

    def list_causes(self, span: Span) -> list[Span]:
        """Return the spans that led directly to `span`, oldest first."""
        return [self._spans[cause] for cause in span.causes]

    def refresh(self, spans: Iterable[Span]) -> tuple[Span, ...]:
        """Return the latest version of each span. A span is replaced when it ends, or when its timer changes."""
        return tuple(self._spans[span.id] for span in spans)

    def is_origin(self, span: Span) -> bool:
        """Return whether a span has no cause, or only restates an action, as `isolated` restates a partition."""
        if not span.causes:
            return True
        first_cause = self._spans[span.causes[0]]
        return not span.row.tile and first_cause.state is State.ACTION  # Such a state only restates the action.

    def find_matches(self, span: Span, patterns: StatePatterns, since_ns: int) -> list[Span]:
        """Return the spans that match `patterns` and didn't end before `since_ns`.

        A pattern consists of a state and a scope, such as "on the same node". Scopes are relative to `span`.
        """
        matches = {}
        for scope, state in patterns:
            for other in self._list_latest(state):
                is_recent = other.end_ns is None or other.end_ns >= since_ns
                if is_recent and _is_in_scope(scope, span, other):
                    matches[other.id] = other
        return list(matches.values())

    def find_causes(self, span: Span, since_ns: int) -> list[Span]:
        """Return the spans that best explain `span`, among those that hadn't ended before `since_ns`."""
        for patterns in span.row.causes:
            if matches := self.find_matches(span, patterns, since_ns):
                return matches
        return []

    def _list_latest(self, state: State) -> list[Span]:
        return [self._spans[span_id] for span_id in self._latest_by_state.get(state, {}).values()]

    # Updates

    def apply(self, event: Event) -> None:
        """Add a `Status` or `Intervened` event. Other events, and events that were already added, are ignored."""
        if event.id <= self.event_id:
            return
        body = event.body
        if isinstance(body, Status):
            self._apply_report(Span(event.id, event.node, body, event.time_ns, event.inferred))
        elif isinstance(body, Intervened):
            status = Status(Part.HOST, State.ACTION, body.action)
            self._apply_report(Span(event.id, event.node, status, event.time_ns, event.inferred, body))

    def _apply_report(self, span: Span) -> None:
        self.event_id = span.id
        if span.row.is_moment:
            self._add(replace(span, end_ns=span.start_ns))
            return
        if resets := self.list_pending_resets([span.host], span.start_ns):
            span = replace(span, pending_reset=resets[0].id)
        previous = self.get_current(*span.key)
        if previous is not None:
            if _is_continuation(previous.status, span.status):
                # For example, one of a watchdog's two clients can update it while the other is still overdue.
                margin_ns = previous.measure_margin_ns(span.start_ns) if previous.row.near_miss else None
                self._spans[previous.id] = replace(previous, status=span.status, earlier_margin_ns=margin_ns)
                return
            self._end(previous, span)
        self._open[span.key] = span.id
        if span.is_neutral:
            self._abnormal.pop(span.key, None)
        else:
            self._abnormal[span.key] = span.id
        self._add(span)

    def _add(self, span: Span) -> None:
        if not span.is_neutral:
            span = self._attach_causes(span)
            self._latest_by_state.setdefault(span.state, {})[span.key] = span.id
        self._spans[span.id] = span

    def _end(self, span: Span, successor: Span) -> None:
        ended_by = []
        if not span.is_neutral:
            ended_by = self._find_immediate_action(successor)
            if not ended_by:
                ended_by = self.find_matches(span, span.row.ended_by, span.start_ns)
        corosync = self.get_current(span.node, Part.COROSYNC)
        is_stopped = corosync is not None and corosync.status.is_requested
        self._spans[span.id] = replace(
            span,
            end_ns=successor.start_ns,
            end_id=successor.id,
            next_state=successor.state,
            next_peers=successor.status.peers,
            next_detail=successor.status.detail,
            ended_by=_list_ids(ended_by),
            was_interrupted=is_stopped and successor.state is State.INACTIVE and not span.is_planned,
            is_too_late=successor.state is State.OK and successor.pending_reset is not None,
        )

    def _attach_causes(self, span: Span) -> Span:
        """Return a new span with its causes and its roots filled in."""
        if span.state is State.ACTION:
            return replace(span, roots=(span.id,))
        earliest_ns = span.start_ns - span.row.lookback
        causes = (  # The most reliable evidence comes first.
            self._find_reported_action(span)
            or self.find_causes(span, span.start_ns)
            or self.find_causes(span, earliest_ns)
            or self._find_listed_action(span)
            or self._find_immediate_action(span)
        )
        if not causes and span.state is State.KNET_DOWN:  # Links come back one by one, even long after their cause.
            replaced = [other for other in self._list_latest(span.state) if other.end_id == span.id]
            causes = [other for other in replaced if set(span.status.peers) < set(other.status.peers)]
        possible_intermediates = self.find_matches(span, span.row.via, earliest_ns)
        is_planned = self._is_planned(span, sorted([*causes, *possible_intermediates], key=attrgetter("id")))
        if not is_planned:
            causes = self._drop_unrelated_stops(span, causes)
        if causes:
            causes += self._find_triggers(span)
        roots = sorted({root for cause in causes for root in cause.roots})
        span = replace(span, roots=tuple(roots or [span.id]))
        intermediates = filter(span.shares_root_with, possible_intermediates)
        return replace(span, causes=_list_ids([*causes, *intermediates]), is_planned=is_planned)

    def _drop_unrelated_stops(self, span: Span, causes: list[Span]) -> list[Span]:
        """Return the causes of an unplanned span, without the planned ones that can't explain it."""
        first_id = min((cause.id for cause in causes if not cause.is_planned), default=None)
        if first_id is not None:
            return [cause for cause in causes if not cause.is_planned or cause.id < first_id]
        if span.row.follows_stop:  # The span is unplanned, so a stop on another node can't be its only cause.
            return [cause for cause in causes if any(self[root].node == span.node for root in cause.roots)]
        return causes

    def _is_planned(self, span: Span, causes: list[Span]) -> bool:
        """Return whether a new span is a requested stop, or a normal effect of one.

        `causes` must be sorted by time. A node that left without a leave message has failed, even if another node was
        stopped at the same time.
        """
        if span.status.is_requested:
            return True
        if not span.row.follows_stop or span.status.is_unannounced:
            return False
        if causes and causes[-1].status.is_unannounced:
            return False
        stops = (stop for stop in self._list_latest(State.COROSYNC_DOWN) if stop.is_planned)
        recent_stops = [stop for stop in stops if span.start_ns - stop.start_ns <= LEAVE_NS]
        if span.state in (State.PMXCFS_DOWN, State.KNET_DOWN):  # A stop affects only its node's daemons and links.
            stopped_nodes = {stop.node for stop in (*recent_stops, *causes) if stop.is_planned}
            return span.node in stopped_nodes or stopped_nodes.issuperset(span.status.peers or [span.node])
        return bool(recent_stops) or (bool(causes) and _follows_from_stop(span, causes))

    def _find_triggers(self, span: Span) -> list[Span]:
        """Return the spans that triggered `span`, such as a restart while a disk hangs."""
        earliest_ns = span.start_ns - span.row.lookback
        matches = self.find_matches(span, span.row.trigger_changes, earliest_ns)
        changes = [match for match in matches if _locate_last_change(match).time_ns >= earliest_ns]
        # A span inherits the triggers of an earlier span with the same state, if there are any.
        changes = [change for change in changes if change.causes or change.state is not span.state]
        triggers = [match for match in self.find_matches(span, span.row.triggers, span.start_ns) if match.causes]
        if changes:
            latest_change = max(reversed(changes), key=_locate_last_change)
            triggers.append(latest_change)
        reasons = []
        for trigger in triggers:
            if repairs := self._find_repairs(trigger):
                reasons += repairs
            else:
                reasons.append(trigger)
        return reasons

    def _find_repairs(self, span: Span) -> list[Span]:
        """Return the repairs that led to the last change of a span, as when a node rejoins because it was turned on."""
        change_id = _locate_last_change(span).event_id
        faults = self.list_causes(span)
        for fault in list(faults):
            if not fault.row.tile:  # The state only restates its own causes.
                faults += self.list_causes(fault)
        repair_ids = [repair_id for fault in faults for repair_id in fault.ended_by]
        return [self._spans[repair_id] for repair_id in repair_ids if repair_id < change_id]

    def _find_reported_action(self, span: Span) -> list[Span]:
        """Return the interventions that caused a state.

        If the latest intervention only extended a fault to more peers, the earlier interventions are included.
        """
        if span.status.action not in self._spans:
            return []
        action_ids = [span.status.action]
        for previous in self._list_latest(span.state):
            has_gained_peers = set(previous.status.peers) < set(span.status.peers)
            if previous.end_id == span.id and has_gained_peers:
                action_ids += previous.causes
        return [self._spans[action_id] for action_id in action_ids]

    def _find_listed_action(self, span: Span) -> list[Span]:
        """Return a list with the latest intervention that the table allows as a cause, or an empty list."""
        actions = self._list_actions()
        # If several interventions are simultaneous, prefer the one on the span's own node.
        on_own_node = [action for action in actions if action.node == span.node]
        on_other_nodes = [action for action in actions if action.node != span.node]
        for action in sorted([*on_own_node, *on_other_nodes], key=lambda action: action.start_ns, reverse=True):
            for scope, name in span.row.actions:
                if action.status.name == name and _is_in_scope(scope, span, action):
                    return [action]
        return []

    def _find_immediate_action(self, span: Span) -> list[Span]:
        """Return a list with the latest intervention if `span` began right after it, or an empty list."""
        actions = self._list_actions()
        if not actions:
            return []
        latest = actions[0]
        return [latest] if span.start_ns - latest.start_ns <= IMMEDIATE_NS else []

    def _list_actions(self) -> list[Span]:
        """Return the latest intervention of each kind on each node, with the newest first."""
        return sorted(self._list_latest(State.ACTION), key=lambda action: -action.id)


def _follows_from_stop(span: Span, causes: list[Span]) -> bool:
    """Return whether the causes of a span, which are sorted by time, show that it is an effect of a requested stop."""
    latest = causes[-1]  # The earlier causes alone didn't lead to this state.
    if span.row.severity is not Severity.FAULT:
        return latest.is_planned
    is_prompt = span.start_ns - latest.start_ns <= LEAVE_NS  # A much later fault has another cause.
    return (latest.is_planned and is_prompt) or any(cause.status.is_requested for cause in causes)


def _is_continuation(old: Status, new: Status) -> bool:
    """Return whether a report only updates the timer or the detail of the open span."""
    if new.state in (State.LOSSY, State.DELAYED, State.SLIGHTLY_DELAYED) and old.detail != new.detail:
        return False  # A different loss rate or delay has its own cause.
    return (old.state, old.peers, old.action) == (new.state, new.peers, new.action)


class _Moment(NamedTuple):
    time_ns: int
    event_id: EventId


def _locate_last_change(span: Span) -> _Moment:
    """Return the end of a span, or its start if it is still open."""
    return _Moment(span.last_change_ns, span.end_id or span.id)


def _is_in_scope(scope: Scope, effect: Span, cause: Span) -> bool:
    match scope:
        case Scope.OWN:
            return cause.node == effect.node
        case Scope.PEER:
            return cause.node in effect.status.peers
        case Scope.SAME:
            return cause.status.name == effect.status.name
        case Scope.ANY:
            return True


def _list_ids(spans: Iterable[Span]) -> tuple[EventId, ...]:
    return tuple(sorted({span.id for span in spans}))

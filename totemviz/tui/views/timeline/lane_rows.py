"""The choice of which lanes get a row. Nodes or guests whose lanes look the same share their rows."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field, replace
from itertools import groupby, pairwise, product
from string import digits
from typing import Any, NamedTuple, TypeAlias

from rich.cells import cell_len

from totemviz.analysis.history.history_data import HistoryData, TimelineSource
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import BEGINNING_NS, Lane, LaneSeverity, LaneState, SpecialLaneState
from totemviz.ha.daemon_base import ROUND_S
from totemviz.narration.formatting import format_count, format_guest, format_id_assumption, format_seconds
from totemviz.state.cluster_facts import MEMBERSHIP_KEY, QDEVICE_KEY
from totemviz.state.facts import BLOCKED_STATUSES, NODE_COMPONENTS, Component, FactKey, Status
from totemviz.state.node import HA_DAEMONS
from totemviz.tui.drawing.text import choose_label
from totemviz.units import SECOND

_STORAGE_STACK = frozenset({Component.DISK, Component.PMXCFS, Component.COROSYNC})
"""If one of these has a problem, it is instructive to see whether the others have one too."""

_HEALTHY_LABELS = {
    TimelineSource.SIMULATION: "no local fault",
    TimelineSource.LOG: "no local fault logged",
}

_LABELS_WITHOUT_LANE = {
    "skew_clock": "its clock was changed",
    "crash_guest": "a guest crashed here",
    "guest_start_failed": "a guest failed to start here",
    "write_lost": "a write made here was lost",
}
_FAULTS_WITHOUT_LANE = tuple(_LABELS_WITHOUT_LANE)
_LOGGED_FAULTS_WITHOUT_LANE = ("finding:", "lock_expired", "removed", "corosync_restarted")
"""The kinds of the steps that keep a node out of the row of healthy nodes, although its lanes show no problem."""

_COUNTDOWN = (SpecialLaneState.COUNTDOWN,)
_BEFORE_COUNTDOWN = (LANE_TEMPLATES[Status.UPDATE_OVERDUE], LANE_TEMPLATES[Status.NOT_UPDATED])
_ROUND_NS = ROUND_S * SECOND
_WAITING_STATUSES = BLOCKED_STATUSES - {Status.PAUSED}

_PARTLY_COUNTING = LaneState(
    LaneSeverity.WARNING, ("counting down on some nodes", "some counting down", "some counting")
)
"""The state of a shared row while the watchdog counts down on only some of its nodes."""

_IDLE_STATES = tuple(LANE_TEMPLATES[status] for status in (Status.UNUSED, Status.NO_COROSYNC, Status.CONNECTING))


class _Stretch(NamedTuple):
    """The columns in which a lane has one problem, or none if `problem` is empty. `since_ns` is a virtual time."""

    problem: tuple[object, ...]
    column: int
    since_ns: int


_Shape: TypeAlias = list[_Stretch]
"""The appearance of a lane."""


class LaneSegment(NamedTuple):
    """A range of columns on the time axis in which a component stays in one state.

    Attributes:
        start: The first column, counted from 0 at the left edge of the axis.
        end: The column after the last one.
        state: The state that these columns show.
        since_ns: The run's virtual time at which the state began, which can be before the first column.
        is_current: Whether the state still applies at the end of the last column that the run has reached.
    """

    start: int
    end: int
    state: LaneState
    since_ns: int
    is_current: bool = False


@dataclass
class LaneRow:
    """One row of the Timeline view, which shows a lane (a component's states over time) or several that look alike.

    Attributes:
        keys: The lanes that the row stands for. Empty for a row that only summarizes the healthy nodes.
        spans: The states, from left to right.
        name: The label to the left of the axis, such as `disk`.
        owners: The names of the nodes, on the first row of a group of nodes, and otherwise "".
        is_last: Whether the row is the last one of its group.
    """

    keys: list[FactKey]
    spans: list[LaneSegment]
    name: str = ""
    owners: str = ""
    is_last: bool = True

    @property
    def has_problem(self) -> bool:
        """Whether any visible state is worse than healthy."""
        return any(span.state.is_problem for span in self.spans)


RowFilter: TypeAlias = Callable[[LaneRow], bool]


@dataclass
class _Group:
    """The nodes or guests whose problems look the same. `shapes` has only the lanes that show a problem."""

    shapes: dict[Component, _Shape]
    owners: list[int | str]
    rows: dict[Component, LaneRow] = field(default_factory=dict)

    @property
    def has_storage_problem(self) -> bool:
        """Whether the disk, pmxcfs, or corosync has a problem other than a resync, which follows a new membership."""
        states = (
            span.state for component in _STORAGE_STACK & self.shapes.keys() for span in self.rows[component].spans
        )
        return any(state.is_problem and state != LANE_TEMPLATES[Status.RESYNCING] for state in states)

    @property
    def first_problem_column(self) -> int:
        return min((each.column for shape in self.shapes.values() for each in shape if each.problem), default=10**6)


def sample_lane(lane: Lane, edges_ns: list[int]) -> list[LaneSegment]:
    """Divide a component's states over time into ranges of columns, and return these ranges from left to right.

    `edges_ns` has the run's virtual time at the left edge of each column, followed by the end of the last column. If
    the state changes within a column, the column shows the worst problem that began in it, or else its last state.
    """
    spans: list[LaneSegment] = []
    column, count = 0, len(edges_ns) - 1
    while column < count:
        index, end = lane.find_worst_index(edges_ns[column], edges_ns[column + 1]), column + 1
        if index == len(lane.states) - 1:
            end = count
        elif (next_ns := lane.times_ns[index + 1]) >= edges_ns[end]:
            end = min(count, bisect_right(edges_ns, next_ns) - 1)
        is_same = bool(spans) and spans[-1].state == lane.states[index]
        # What interrupts a healthy state is either a problem, which gets a column, or too brief to matter.
        if is_same and (spans[-1].since_ns == lane.times_ns[index] or spans[-1].state.severity is LaneSeverity.HEALTHY):
            spans[-1] = spans[-1]._replace(end=end)
        elif spans and _continues_countdown(spans[-1].state, lane.states[index]):
            spans[-1] = spans[-1]._replace(end=end, state=lane.states[index])  # It was the start of this countdown.
        else:
            spans.append(LaneSegment(column, end, lane.states[index], lane.times_ns[index]))
        column = end
    if spans and spans[-1].state == lane.get_state(edges_ns[-1] - 1):
        spans[-1] = spans[-1]._replace(is_current=True)
    return spans


def _continues_countdown(earlier: LaneState, later: LaneState) -> bool:
    """Return whether `later` can replace `earlier` as part of the same countdown.

    An overdue state can't, because updates stop before they become overdue.
    """
    is_overdue = later == LANE_TEMPLATES[Status.UPDATE_OVERDUE]
    return earlier in _BEFORE_COUNTDOWN and later.mark in _COUNTDOWN and not is_overdue


class LaneRows:
    """Chooses the rows in which the Timeline view shows one run's lanes (the states of each component over time).

    Nodes or guests whose problems look the same share their rows. Call `list_node_rows` and `list_cluster_rows` to get
    the rows.

    Args:
        data: The history of the run.
        edges_ns: The run's virtual time at the left edge of each column, followed by the end of the last column.
        owner_width: The number of columns for the names of the nodes.
        threatened_nodes: The nodes that are about to be fenced.

    Attributes:
        membership: The row of the membership lane, or None if the membership is unknown in these columns.
        components: The components that have a known state in these columns.
    """

    def __init__(self, data: HistoryData, edges_ns: list[int], owner_width: int, threatened_nodes: set[int]) -> None:
        self._threatened_nodes = threatened_nodes
        self._data, self._owner_width, self._edges_ns = data, owner_width, edges_ns
        rows: dict[FactKey, LaneRow] = {}
        for key, lane in data.lanes.items():
            spans = sample_lane(lane, edges_ns)
            if any(span.state.is_line or span.state.is_problem for span in spans):
                rows[key] = LaneRow([key], spans, key.component)
        self.membership, self._qdevice = rows.get(MEMBERSHIP_KEY), rows.get(QDEVICE_KEY)
        self.components = {key.component for key in rows}
        guests = sorted(str(key.owner) for key in rows if key.component is Component.GUEST)
        logged = data.logged_nodes if data.source is TimelineSource.LOG else set()
        # A node that was absent, or whose LRM was stopped, must not share the rows of those that kept running.
        is_capture = data.source is TimelineSource.CAPTURE
        kinds = ("removed", "joined", "rejoined", "corosync_restarted") if is_capture else ("lrm_stopped",)
        absences = (step for step in data.chain.steps if step.kind in kinds)
        since_ns = data.added_ns | {node: step.time_ns for step in absences for node in step.nodes}
        self._node_groups = _group_owners([*data.names], NODE_COMPONENTS, rows, since_ns, logged)
        if logged and (self.is_calm or _has_only_gaps(rows, logged)):
            # A shared row would hide either that one node has become unknown, or that the other nodes haven't.
            rows = {key: LaneRow([key], sample_lane(data.lanes[key], edges_ns), key.component) for key in rows}
            gaps = {node: _list_gaps(rows.get(FactKey(node, Component.COROSYNC))) for node in data.names}
            arrivals = (step for step in data.chain.steps if step.kind in ("joined", "booted"))
            joins = {node: step.time_ns for step in arrivals for node in step.nodes}
            cohorts = {node: (joins.get(node), gaps[node], node in logged) for node in data.names}
            self._node_groups = _group_owners([*data.names], NODE_COMPONENTS, rows, cohorts)
        self._guest_groups = _group_owners([*guests], (Component.GUEST,), rows, {})

    @property
    def is_calm(self) -> bool:
        """Whether no node has a problem in these columns."""
        return not any(group.shapes for group in self._node_groups)

    def put_threatened_first(self) -> None:
        """Move the nodes that are about to be fenced to the top, where they stay visible if not all rows fit.

        They are followed by the nodes that still have a problem, and then by those that were fenced.
        """
        steps = (step for step in self._data.chain.steps if self._edges_ns[0] <= step.time_ns < self._edges_ns[-1])
        fenced = {node for step in steps if step.kind == "fenced" for node in step.nodes}
        self._node_groups.sort(key=lambda group: fenced.isdisjoint(group.owners))
        self._node_groups.sort(key=lambda group: not any(row.spans[-1].state.is_problem for row in group.rows.values()))
        self._node_groups.sort(key=lambda group: self._threatened_nodes.isdisjoint(group.owners))

    def find_shared_lanes(self, other: LaneRows) -> set[FactKey]:
        """Return the lanes that have a problem, and whose rows look the same in another run."""
        theirs = {frozenset(row.keys): row for row in other._list_all_rows()}
        pairs = ((row, theirs.get(frozenset(row.keys))) for row in self._list_all_rows() if row.has_problem)
        return {key for row, twin in pairs if twin is not None and _matches_row(row, twin) for key in row.keys}

    def generalize_waits(self) -> None:
        """Say only that blocked processes wait for the disk, because the call that blocks can differ between runs."""
        for row in self._list_all_rows():
            for index, span in enumerate(row.spans):
                if span.state.fact is not None and span.state.fact.status in _WAITING_STATUSES:
                    row.spans[index] = span._replace(state=LANE_TEMPLATES[Status.BLOCKED_BY_DISK])

    def _list_all_rows(self) -> list[LaneRow]:
        rows = [row for group in (*self._node_groups, *self._guest_groups) for row in group.rows.values()]
        return [*rows, *filter(None, (self.membership, self._qdevice))]

    def list_node_rows(self, *, show_context: bool, show_healthy: bool, is_shown: RowFilter) -> list[LaneRow]:
        """Return a row for each component of a node that has a problem, with the earliest affected nodes first.

        Args:
            show_context: If the disk, pmxcfs, or corosync has a problem, show all three, and the watchdog if the node
                is about to be fenced. If no node has a problem, show all components.
            show_healthy: Add one row for all healthy nodes. If no node has a problem and `show_context` is false, this
                row is always added.
            is_shown: A function that says whether a row belongs in the panel.
        """
        is_calm = self.is_calm
        result: list[LaneRow] = []
        healthy: list[int] = []
        for group in self._node_groups:
            nodes = [int(owner) for owner in group.owners]
            if not group.shapes and not (is_calm and show_context):
                healthy += nodes
                continue
            wanted = set(group.shapes)
            if is_calm:
                wanted = set(NODE_COMPONENTS)
            elif show_context and group.has_storage_problem:
                wanted |= _STORAGE_STACK | ({Component.WATCHDOG} if self._threatened_nodes & set(nodes) else set())
            rows = [replace(row, is_last=False) for component, row in group.rows.items() if component in wanted]
            if not (rows := list(filter(is_shown, rows))):
                continue
            if _is_host_row_redundant(rows):
                host = rows.pop()
                rows[-1].keys = rows[-1].keys + host.keys
            width = self._owner_width + max(0, len(Component.WATCHDOG) - len(rows[0].name))
            rows[0].owners, rows[-1].is_last = self._format_owners(nodes, width), True
            result += rows
        if healthy and self._data.source is TimelineSource.LOG:  # Nothing at all might be known about a node.
            healthy += self._data.names.keys() - {owner for group in self._node_groups for owner in group.owners}
        if healthy and (show_healthy or is_calm):
            result += filter(is_shown, self._summarize_quiet_nodes(healthy))
        return result

    def _format_owners(self, nodes: list[int], width: int) -> str:
        """Format nodes in at most `width` columns. A long name keeps its end, where host names usually differ."""
        text = self._data.format_nodes(nodes, width)
        # A lane has no other place for the names, so give as many as fit.
        is_count = text == f"{len(nodes)} nodes" and len(nodes) < len(self._data.names)
        if is_count and not self._data.is_simulation:
            names = [self._data.names[node] for node in sorted(nodes)]
            stem, *others = {name.rstrip(digits) for name in names}
            numbers = ",".join(name.removeprefix(stem) for name in names)
            labels = [stem + numbers, numbers] if stem == "node " else [stem + numbers]  # `2 nodes` resembles `node 2`.
            text = text if others else choose_label(labels, width) or text  # For example, `pve2,3,5`.
        elif is_count:
            starts = (sorted(nodes)[:-rest] for rest in range(1, len(nodes)))
            partial = (f"{self._data.format_nodes(start, 10 * width)} …" for start in starts)
            text = choose_label(partial, width) or text
        if cell_len(text) <= width:
            return text
        if len(nodes) > 1:
            return f"{len(nodes)}×"
        return choose_label((f"…{text[start:]}" for start in range(len(text))), width)

    def _summarize_quiet_nodes(self, nodes: list[int]) -> list[LaneRow]:
        """Return the rows for nodes without a known problem. A node whose log is missing isn't known to be healthy."""
        if self._data.source is TimelineSource.CAPTURE:  # Packets prove only that corosync runs.
            return [
                replace(row, owners=self._format_owners([*map(int, group.owners)], self._owner_width))
                for group in self._node_groups
                if not group.shapes and (row := group.rows.get(Component.COROSYNC))
            ]
        is_log = self._data.source is TimelineSource.LOG
        unlogged = [node for node in nodes if is_log and node not in self._data.logged_nodes]
        kinds = _LOGGED_FAULTS_WITHOUT_LANE if is_log else _FAULTS_WITHOUT_LANE
        steps = (step for step in self._data.chain.steps if not step.is_incidental)
        faults = (step for step in steps if step.kind.startswith(kinds) or step.process in HA_DAEMONS)
        troubled = {node for step in faults for node in step.nodes}
        healthy = [node for node in nodes if node not in unlogged and node not in troubled]
        by_age = groupby(sorted(healthy), self._data.added_ns.get if self._data.is_simulation else bool)
        rows = [self._summarize_healthy([*same]) for _, same in by_age]
        if not is_log:
            rows[:0] = self._summarize_troubled([node for node in nodes if node in troubled])
        if unlogged:
            others = sorted(self._data.names.keys() - {*self._data.logged_nodes, *unlogged})
            labels = [f"no log provided (nor for {self._data.format_nodes(others)})"] if others else []
            assumption = format_id_assumption(self._data.facts.state)
            labels = [label + assumption for label in (*labels, "no log provided")]
            state = LaneState(LaneSeverity.INACTIVE, (*labels, *(["≈ no log provided"] if assumption else [])))
            rows.append(self._create_summary_row(unlogged, state))
        return rows

    def _summarize_troubled(self, nodes: list[int]) -> list[LaneRow]:
        """Return the rows of nodes whose only problem has no lane. The label says when the problem began."""
        rows, remaining = [], set(nodes)
        for step in self._data.chain.steps:
            label = None if step.is_incidental else _LABELS_WITHOUT_LANE.get(step.kind)
            if step.kind == "restart_service" and step.process in HA_DAEMONS:
                label = f"a restart of {step.process} was requested"
            if label and step.time_ns < self._edges_ns[-1] and (affected := sorted(remaining & {*step.nodes})):
                label += f" at {format_seconds(step.time_ns)}"
                state = LaneState(LaneSeverity.HEALTHY, (f"online, but {label}", label))
                rows.append(self._create_summary_row(affected, state))
                remaining -= set(affected)
        return rows

    def _summarize_healthy(self, nodes: list[int]) -> LaneRow:
        label = _HEALTHY_LABELS[self._data.source]
        is_alone = self._data.is_simulation and len(self._data.names) == 1 and self._qdevice is None
        if is_alone and any(step.type.place == Component.NETWORK for step in self._data.chain.steps):
            label = "a single node needs no network"
        guests = sum(len(group.owners) for group in self._guest_groups)
        # One count stands for the whole row, so it is right only for the whole cluster, and if no guest was ever down.
        is_constant = not any(group.shapes for group in self._guest_groups)
        shows_guests = guests and is_constant and len(nodes) == len(self._data.names)
        labels = (f"{label} · {format_count(guests, 'guest')} running", label) if shows_guests else (label,)
        return self._create_summary_row(nodes, LaneState(LaneSeverity.HEALTHY, labels))

    def _create_summary_row(self, nodes: list[int], state: LaneState) -> LaneRow:
        lane = Lane()
        lane.append(max(self._data.added_ns.get(node, 0) for node in nodes), state)
        spans = [span._replace(since_ns=BEGINNING_NS) for span in sample_lane(lane, self._edges_ns)]
        return LaneRow([], spans, owners=self._format_owners(nodes, self._owner_width + 8))

    def list_cluster_rows(self, *, show_guests: bool, show_healthy: bool) -> list[LaneRow]:
        """Return the rows that don't belong to a node: the membership, the QDevice, and the guests.

        Args:
            show_guests: Include the guests that have a problem. Healthy guests never get a row.
            show_healthy: Include the membership and the QDevice even if they have no problem.
        """
        rows = [row for row in (self.membership, self._qdevice) if row and (show_healthy or row.has_problem)]
        groups = [group for group in self._guest_groups if show_guests and group.shapes]
        is_count_ambiguous = sum(len(group.owners) > 1 for group in groups) > 1
        for group in groups:
            name, *others = (format_guest(str(owner)) for owner in group.owners)
            if others:
                names = ", ".join([name, *others]), f"{name} and {len(others)} more", f"{name}, …"
                name = choose_label(names if is_count_ambiguous else (), self._owner_width + 9)
                name = name or f"{len(group.owners)} guests"
            rows.append(replace(group.rows[Component.GUEST], name=name))
        return rows


def _is_host_row_redundant(rows: list[LaneRow]) -> bool:
    """Return whether a node's last row is its host row, and the other rows already show its outage and recovery."""
    first, last = rows[0], rows[-1]
    is_stopping = any(span.state == LANE_TEMPLATES[Status.SHUTTING_DOWN] for span in last.spans)
    # The watchdog row stays blank while the node has no guests, so only the host row can show the recovery.
    ends_blank = first.name == Component.WATCHDOG and first.spans[-1].state == LANE_TEMPLATES[Status.UNUSED]
    return first is not last and last.name == Component.HOST and not (is_stopping or ends_blank)


def _is_noteworthy(row: LaneRow, has_log: bool) -> bool:
    """Return whether a row has a problem, or shows a host whose log breaks off and later continues."""
    if row.has_problem or not (has_log and row.name == Component.HOST):
        return row.has_problem
    firsts = [next(spans) for _, spans in groupby(row.spans, lambda span: span.state.severity)]
    # A gap that is shorter than one HA round doesn't mean that the node was offline.
    gaps = (pair for pair in pairwise(firsts[1:]) if pair[0].state.severity is LaneSeverity.UNKNOWN)
    return any(following.since_ns - gap.since_ns >= _ROUND_NS for gap, following in gaps)


def _list_gaps(row: LaneRow | None) -> tuple[tuple[int, int], ...]:
    """Return the ranges of columns in which the state is unknown, except for the first column alone."""
    spans = () if row is None else (span for span in row.spans if span.end > 1)
    return tuple((span.start, span.end) for span in spans if span.state.severity is LaneSeverity.UNKNOWN)


def _has_only_gaps(rows: dict[FactKey, LaneRow], logged_nodes: Container[object]) -> bool:
    """Return whether no node has a problem, but a node with a log ends up unknown, so it can't count as healthy."""
    own = [(key, row) for key, row in rows.items() if key.component in NODE_COMPONENTS]
    ends = (row.spans[-1] for key, row in own if key.component is Component.COROSYNC and key.owner in logged_nodes)
    is_lost = any(span.state.severity is LaneSeverity.UNKNOWN for span in ends)
    return is_lost and not any(row.has_problem for _, row in own)


def _group_owners(
    owners: list[int | str],
    components: tuple[Component, ...],
    rows: dict[FactKey, LaneRow],
    cohorts: Mapping[Any, object],
    logged_nodes: Container[object] = (),
) -> list[_Group]:
    """Group nodes or guests by the appearance of their problems, in the order in which the problems began.

    Only nodes with equal values in `cohorts` share rows. For example, the lanes of a node that was added later are
    empty until then.
    """
    groups: list[_Group] = []
    redundant = _find_redundant_lanes(rows)
    for owner in owners:
        own = {component: rows[key] for component in components if (key := FactKey(owner, component)) in rows}
        if not own:
            continue
        if FactKey(owner, Component.PMXCFS) in redundant:
            del own[Component.PMXCFS]
        shapes = {
            component: _get_shape(row) for component, row in own.items() if _is_noteworthy(row, owner in logged_nodes)
        }
        peers = (group for group in groups if cohorts.get(group.owners[0]) == cohorts.get(owner))
        group = next((group for group in peers if _look_alike(group.shapes, shapes)), None)
        if group is None:
            groups.append(_Group(shapes, [owner], own))
            continue
        group.owners.append(owner)
        # A row can't stand for a node that doesn't use the component, such as a watchdog that was never armed.
        group.rows = {component: row for component, row in group.rows.items() if component in own}
        for component, row in group.rows.items():
            _merge_rows(row, own[component])
    return sorted(groups, key=lambda group: group.first_problem_column)


def _find_redundant_lanes(rows: dict[FactKey, LaneRow]) -> set[FactKey]:
    """Return the pmxcfs lanes that only repeat a lack of quorum, unless another node can get a row for pmxcfs.

    Next to such a row, a node without one would seem to be unaffected.
    """
    troubled = {key for key, row in rows.items() if key.component in _STORAGE_STACK and row.has_problem}
    are_all_redundant = all(
        key.component is Component.PMXCFS
        and _repeats_lack_of_quorum(rows[key], rows.get(FactKey(key.owner, Component.QUORUM)))
        for key in troubled
    )
    return troubled if are_all_redundant else set()


def _repeats_lack_of_quorum(pmxcfs: LaneRow, quorum: LaneRow | None) -> bool:
    """Return whether the only problem of pmxcfs is that it is disconnected while writes fail anyway."""
    if quorum is None:
        return False
    outages = [span for span in quorum.spans if span.state.is_problem]
    return all(
        span.state == LANE_TEMPLATES[Status.DISCONNECTED]
        and any(outage.start - 1 <= span.start and span.end <= outage.end for outage in outages)
        for span in pmxcfs.spans
        if span.state.is_problem
    )


def _merge_rows(row: LaneRow, other: LaneRow) -> None:
    """Let a row also stand for another one that has the same problems, and keep only the labels that fit both."""
    row.keys += other.keys
    if not row.has_problem or any(span.state.mark in _COUNTDOWN for span in (*row.spans, *other.spans)):
        row.spans = _unite_spans(row.spans, other.spans)
    for index, span in enumerate(row.spans):
        is_neutral = not span.state.is_problem and span.state.mark is not SpecialLaneState.MIXED and span.state.labels
        if is_neutral and any(_contradicts(theirs, span) for theirs in other.spans):
            row.spans[index] = span._replace(state=replace(span.state, labels=(), fact=None))


def _contradicts(theirs: LaneSegment, ours: LaneSegment) -> bool:
    """Return whether the label of `ours` is false for another lane. Past changes can be off by one column."""
    if theirs.state.mark is ours.state.mark is SpecialLaneState.RUNNING:  # Guests get a label without their nodes.
        return False
    overlap = min(ours.end, theirs.end) - max(ours.start, theirs.start)
    has_middle = theirs.start <= (ours.start + ours.end - 1) // 2 < theirs.end
    is_now = ours.is_current and theirs.is_current
    return (overlap > 1 or has_middle or is_now) and theirs.state.fact != ours.state.fact


def _unite_spans(spans: list[LaneSegment], others: list[LaneSegment]) -> list[LaneSegment]:
    """Return the states that two lanes have in common. A countdown can begin or end one column apart."""

    def choose(ours: LaneSegment, theirs: LaneSegment) -> LaneSegment:
        states = ours.state, theirs.state
        for one, other in ((ours, theirs), (theirs, ours)):
            is_brief = min(one.end, other.end) - max(one.start, other.start) == 1
            if one.state.mark in _COUNTDOWN and not other.state.is_problem and not is_brief:
                return one._replace(state=_PARTLY_COUNTING)
        if ours.state.mark in _COUNTDOWN and theirs.state.mark in _COUNTDOWN:  # The earlier stage is true of both.
            stages = (one for stage in _BEFORE_COUNTDOWN for one in (ours, theirs) if one.state == stage)
            return next(stages, ours) if ours.state != _PARTLY_COUNTING else ours
        for used, idle in (states, states[::-1]):  # A gap would mean that no node uses the component.
            if idle in _IDLE_STATES and used.severity is LaneSeverity.HEALTHY:
                labels = *(f"{label} on some nodes" for label in used.labels), "varies"
                return ours._replace(state=LaneState(LaneSeverity.INACTIVE, labels, SpecialLaneState.MIXED))
        prevails = theirs.state.mark is SpecialLaneState.COUNTDOWN or theirs.state.severity < ours.state.severity
        prevails |= theirs.state == replace(ours.state, inferred=True)
        return theirs if prevails and not ours.state.is_problem else ours

    united: list[LaneSegment] = []
    for ours, theirs in product(spans, others):
        start, end = max(ours.start, theirs.start), min(ours.end, theirs.end)
        if start >= end:
            continue
        span = choose(ours, theirs)
        if united and united[-1].state == span.state:
            united[-1] = united[-1]._replace(end=end, is_current=span.is_current)
        else:
            united.append(span._replace(start=start, end=end))
    return united


def _get_shape(row: LaneRow, *, is_exact: bool = True) -> _Shape:
    """Return the appearance of a row. Unless `is_exact` is true, it doesn't matter what a blocked process waits for."""

    def get_problem(span: LaneSegment) -> tuple[object, ...]:
        if span.state.mark is SpecialLaneState.COUNTDOWN:
            return _COUNTDOWN
        fact = span.state.fact
        if fact is not None and fact.status in _WAITING_STATUSES and not is_exact:
            return (Status.BLOCKED,)
        return (fact,) if span.state.is_problem else ()

    firsts = ((problem, next(spans)) for problem, spans in groupby(row.spans, get_problem))
    return [_Stretch(problem, first.start, first.since_ns) for problem, first in firsts]


def _matches_row(row: LaneRow, other: LaneRow) -> bool:
    """Return whether a row matches the row of another run, including the states between and after its problems."""
    ours, theirs = ([span.state.fact for span in each.spans if span.state.is_line] for each in (row, other))
    return ours == theirs and _are_alike(_get_shape(row, is_exact=False), _get_shape(other, is_exact=False))


def _are_alike(one: _Shape, other: _Shape, countdown_slack_ns: int = 0) -> bool:
    """Return whether two lanes have the same problems, at most one column apart.

    A countdown can also begin and be canceled up to `countdown_slack_ns` apart.
    """
    if [each.problem for each in one] != [each.problem for each in other]:
        return False
    return all(
        abs(ours.column - theirs.column) <= 1
        or (
            {before.problem, ours.problem} == {(), _COUNTDOWN}
            and abs(ours.since_ns - theirs.since_ns) < countdown_slack_ns
        )
        for before, ours, theirs in zip(one, one[1:], other[1:], strict=False)
    )


def _look_alike(one: dict[Component, _Shape], other: dict[Component, _Shape]) -> bool:
    """Return whether two nodes or guests are equally affected. Each LRM reacts at its own point of an HA round."""
    return one.keys() == other.keys() and all(_are_alike(one[key], other[key], _ROUND_NS) for key in one)

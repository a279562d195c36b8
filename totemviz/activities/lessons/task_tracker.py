"""Detection of completed lesson tasks, based on the events up to the cursor.

A check requires events, a goal (a condition on the cluster's state), or a quiet period (an interval without a forbidden
event).

Checks can be met in any order, unless a check names a predecessor in `after`. A learner therefore never has to repeat
an action because they did something else first.
"""

from collections.abc import Mapping
from typing import NamedTuple

from totemviz.activities.event_patterns import EventMatcher
from totemviz.activities.lessons.learner_actions import TIMED_COMMANDS
from totemviz.activities.lessons.placeholders import fill_placeholders
from totemviz.activities.lessons.schema import NEAR_MISS_EVENT_NAME, AnticipatedMistake, LessonStep, TaskCheck
from totemviz.events.events import BODY_BY_KIND, Event, NodeInfo
from totemviz.model.debugger.conditions import Condition, compile_condition
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.totem.states import COMMIT, RECOVERY
from totemviz.session.session import Session

FORMING_STATES = (COMMIT, RECOVERY)


def is_membership_forming(state: ClusterState) -> bool:
    """Return whether a membership is still forming, or its nodes don't yet agree on the votes.

    Tasks aren't completed during this phase, because its intermediate states last only microseconds.
    """
    nodes = [node for node in state.nodes.values() if node.corosync_alive]
    rings = {node.ring_id for node in nodes}
    votes_by_ring = {(node.ring_id, node.votes) for node in nodes}
    do_votes_differ = len(votes_by_ring) > len(rings)
    if do_votes_differ:
        return True
    return any(node.state in FORMING_STATES or node.quorum_ring_id != node.ring_id for node in nodes)


class NearMiss(NamedTuple):
    """An anticipated mistake that the learner has made, and the event that revealed it."""

    mistake: AnticipatedMistake
    event: Event

    def format_feedback(self, named_events: Mapping[str, Event], timeouts_ms: Mapping[str, int]) -> str:
        """Return the lesson's feedback on the mistake. For the arguments, see `fill_placeholders`."""
        return fill_placeholders(self.mistake.say, {**named_events, NEAR_MISS_EVENT_NAME: self.event}, timeouts_ms)


class _CheckState:
    """A compiled check and the events that have matched it so far.

    Attributes:
        after: The checks that must be completed before events count toward this check.
        forbidden: The matcher for `no_event`, or None.
        completed_by: The earliest event that completed the check, or None if the check isn't complete.
    """

    def __init__(self, check: TaskCheck, after: list[_CheckState], goal: Condition | None) -> None:
        self.check = check
        self.after = after
        self.goal = goal
        self.matcher = EventMatcher(check) if check.event else None
        self.forbidden = EventMatcher(check.no_event) if check.no_event is not None else None
        self.matched_events: list[Event] = []
        self.completed_by: Event | None = None

    @property
    def has_required_events(self) -> bool:
        """Whether the check needs no more events. Goals and quiet periods are evaluated separately."""
        return self.completed_by is not None or self.goal is not None or self.forbidden is not None

    def matches(self, event: Event) -> bool:
        return self.matcher is not None and self.matcher.matches(event)

    def is_in_order(self, event: Event) -> bool:
        """Return whether all predecessors of this check were completed before the event."""
        return all(other.completed_by is not None and other.completed_by.id < event.id for other in self.after)

    def update(self) -> None:
        """Recompute `completed_by`. The predecessors of this check must already be up to date."""
        if self.goal is None:
            eligible = [event for event in self.matched_events if self.is_in_order(event)]
            required_count = self.check.count
            self.completed_by = eligible[required_count - 1] if len(eligible) >= required_count else None


def _compile_checks(step: LessonStep, nodes: tuple[NodeInfo, ...]) -> list[_CheckState]:
    checks: list[_CheckState] = []
    for check in step.check:
        after = [tracked for tracked in checks if check.after and tracked.check.name == check.after]
        goal = compile_condition(check.goal, nodes) if check.goal else None
        checks.append(_CheckState(check, after, goal))
    return checks


class TaskTracker:
    """Tracker that decides when the task of one lesson step is complete.

    Call `update` whenever the cursor moves forward. Create a new tracker if the session switches to another branch.

    Args:
        step: The step whose requirements and anticipated mistakes are tracked.
        session: The session in which the learner works.
        start_event_id: The ID of the last event that doesn't count toward the task, or -1 if all events count.

    Attributes:
        done: Whether the task is complete.
        has_timed_task: Whether the step waits for a fault, or mentions the key of one of the `TIMED_COMMANDS`.
        completed_at: The ID of the event that completed the task. Until then, this is `start_event_id`.
        named_events: The event that met each named check, by check name. Empty until the task is complete.
        near_miss: The learner's mistake that hasn't been corrected yet, or None.
    """

    def __init__(self, step: LessonStep, session: Session, start_event_id: int) -> None:
        self.timeline = session.timeline
        self.completed_at = start_event_id
        self.named_events: dict[str, Event] = {}
        self.near_miss: NearMiss | None = None
        self.done = False
        self.has_timed_task = step.waits_for_fault or any(map(step.names_key, TIMED_COMMANDS))
        nodes = self.timeline.start.nodes
        self._checks = _compile_checks(step, nodes)
        self._goals = [tracked.goal for tracked in self._checks if tracked.goal is not None]
        if step.goal:
            self._goals.append(compile_condition(step.goal, nodes))
        self._mistakes = [(mistake, EventMatcher(mistake)) for mistake in step.near]
        self._mistake_goals = {
            mistake.goal: compile_condition(mistake.goal, nodes) for mistake in step.near if mistake.goal
        }
        self._next_event_id = start_event_id + 1
        has_start_event = 0 <= start_event_id < len(self.timeline)
        self._quiet_since_ns = self.timeline[start_event_id].time_ns if has_start_event else 0
        self._quiet_period_ns = max((check.during for check in step.check), default=0)
        self._was_forming = False
        # A recording doesn't show the votes of each node, so its memberships never appear to be complete.
        is_recording = bool(session.example_name)
        self._can_end_while_forming = step.at_once or is_recording
        self._relevant_types = {BODY_BY_KIND[pattern.event] for pattern in (*step.check, *step.near) if pattern.event}

    def is_relevant(self, event: Event, session: Session) -> bool:
        """Return whether an event of `session` could affect the task. If not, the caller can skip `update`."""
        might_match = type(event.body) in self._relevant_types or session.timeline is not self.timeline
        return might_match or self.has_timed_task or self._has_required_events

    def update(self, session: Session) -> bool:
        """Process all new events up to the cursor, and return whether the task is complete."""
        position = session.cursor.position
        while self._next_event_id <= position and self.failed_at is None:
            event = self.timeline[self._next_event_id]
            if not self._goals and self._has_quiet_period_passed(event.time_ns):
                break  # The task was already complete before this event.
            self._process_event(event, session)
            self._next_event_id += 1
        if self.near_miss is not None and not self._still_applies(self.near_miss.mistake, session):
            self.near_miss = None
        is_open = not self.done and self.failed_at is None
        if is_open and self._has_quiet_period_passed(session.cursor_time_ns):
            self._evaluate_goals(session, position)
        return self.done

    @property
    def last_seen_id(self) -> int:
        """The ID of the last event that `update` has processed, or else of the event at which the task began."""
        return self._next_event_id - 1

    def list_check_results(self, session: Session) -> tuple[bool, ...]:
        """Return whether each entry of the step's `check` list is met at the cursor of `session`.

        A check that requires a period without an event (`no_event`) is always reported as not met.
        """
        state = session.cursor.state
        now_ns = session.cursor_time_ns
        return tuple(
            check.goal.is_true(state, None, now_ns) if check.goal is not None else check.completed_by is not None
            for check in self._checks
        )

    @property
    def subtask_events(self) -> list[Event]:
        """The event that completed each finished subtask, which is a check that has its own `task` text.

        Checks with a `goal` are omitted, because they depend on the cluster state and not on one event.
        """
        return [
            tracked.completed_by for tracked in self._checks if tracked.completed_by is not None and tracked.check.task
        ]

    @property
    def _has_required_events(self) -> bool:
        return all(check.has_required_events for check in self._checks)

    @property
    def failed_at(self) -> int | None:
        """The ID of the event that made the task impossible, or None. Playback pauses at that event."""
        return self.near_miss.event.id if self.near_miss is not None and self.near_miss.mistake.spoils else None

    def _has_quiet_period_passed(self, now_ns: int) -> bool:
        """Return whether all required events occurred, with no forbidden event for `during` afterward."""
        return self._has_required_events and now_ns >= self._quiet_since_ns + self._quiet_period_ns

    def _evaluate_goals(self, session: Session, position: int) -> None:
        """Complete the task if all goals hold and no membership is forming."""
        state = session.cursor.state
        now_ns = session.cursor_time_ns
        event = self.timeline[position] if position >= 0 else None
        is_forming = is_membership_forming(state) and not self._can_end_while_forming
        if not is_forming and all(goal.is_true(state, event, now_ns) for goal in self._goals):
            # A task that needed only events ends at the last processed event, which can be before the cursor.
            waited_for_state = bool(self._goals) or self._was_forming
            self.completed_at = position if waited_for_state else min(position, self.last_seen_id)
            self.done = True
            self._collect_named_events(position)
        self._was_forming = is_forming

    def _process_event(self, event: Event, session: Session) -> None:
        """Record the checks that an event matches. If the event counts toward no check, test it for a near miss."""
        is_expected = False
        for tracked in self._checks:
            if tracked.forbidden is not None and tracked.forbidden.matches(event):
                self._quiet_since_ns = event.time_ns
            if tracked.matches(event):
                self._record_match(tracked, event)
                is_expected |= tracked.is_in_order(event)
        if is_expected:
            return
        met_names = {tracked.check.name for tracked in self._checks if tracked.completed_by is not None}
        for mistake, matcher in self._mistakes:
            is_now_allowed = bool(mistake.before) and mistake.before in met_names
            if not is_now_allowed and matcher.matches(event) and self._still_applies(mistake, session):
                self.near_miss = NearMiss(mistake, event)
                return

    def _still_applies(self, mistake: AnticipatedMistake, session: Session) -> bool:
        """Return whether the goal of a mistake holds at the cursor, or True if the mistake has no goal."""
        goal = self._mistake_goals.get(mistake.goal)
        return goal is None or goal.is_true(session.cursor.state, None, session.cursor_time_ns)

    def _record_match(self, matched: _CheckState, event: Event) -> None:
        """Record that an event matches a check, and update all checks."""
        matched.matched_events.append(event)
        completed_before = self._count_completed_checks()
        for tracked in self._checks:
            tracked.update()
        if self._count_completed_checks() > completed_before:
            self._quiet_since_ns = event.time_ns
            if self.near_miss is not None and self._corrects_near_miss(matched, self.near_miss.mistake):
                self.near_miss = None

    def _count_completed_checks(self) -> int:
        return sum(tracked.completed_by is not None for tracked in self._checks)

    def _corrects_near_miss(self, matched: _CheckState, mistake: AnticipatedMistake) -> bool:
        """Return whether completing the check `matched` clears a near miss.

        If any checks expect the same kind of event as the near miss, only those checks clear it. Otherwise, any check
        does.
        """
        similar = [tracked for tracked in self._checks if tracked.check.event == mistake.event]
        return matched in similar or not similar

    def _collect_named_events(self, position: int) -> None:
        """Fill `named_events`. If the learner repeated an action, the latest matching events are used.

        The checks are visited from last to first, so that each check gets an event that precedes its successors'
        events.
        """
        selected: dict[_CheckState, Event] = {}
        for tracked in reversed(self._checks):
            successor_ids = [event.id for other, event in selected.items() if tracked in other.after]
            end_id = min(successor_ids, default=position + 1)
            in_time = [event for event in tracked.matched_events if event.id < end_id]
            event = in_time[-1] if in_time else tracked.completed_by
            if event is None and tracked.matcher is not None:  # The goal already held before the task began.
                event = next(filter(tracked.matches, self.timeline.iter_before(position + 1)), None)
            if event is not None:
                selected[tracked] = event
                if tracked.check.name:
                    self.named_events[tracked.check.name] = event

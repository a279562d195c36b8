"""Whether a task is done: its checks and its goal, fed with the events a learner has seen.

It does not matter in which order things are done, unless a check says ``after``: what counts is that events which fit
are *there*. So nothing has to be done a second time because something else was done first.
"""

from __future__ import annotations

from totemviz.debugger.conditions import Condition, compile_condition
from totemviz.lessons.event_patterns import Matcher
from totemviz.lessons.schema import IT, Check, Near, Step
from totemviz.session.session import Session
from totemviz.state.cluster import ClusterView
from totemviz.trace.events import Event, RunStarted

FORMING = ("COMMIT", "RECOVERY")


def is_forming(view: ClusterView) -> bool:
    """Whether a ring is being formed, or not all of its nodes have counted its votes yet.

    No task ends then: what is to be seen lasts for some microseconds, and nobody means it.
    """
    nodes = [node for node in view.nodes.values() if node.corosync_alive]
    counts = {(node.ring_id, node.votes) for node in nodes}
    is_settled = len(counts) == len({node.ring_id for node in nodes})
    return not is_settled or any(node.state in FORMING or node.counted_in != node.ring_id for node in nodes)


class _Wanted:
    """A check, compiled, with the events that fit it so far."""

    def __init__(self, check: Check, after: list[_Wanted], goal: Condition | None) -> None:
        self.check = check
        self.after = after
        self.goal = goal
        self.event = Matcher(check) if check.event else None
        self.never = Matcher(check.no_event) if check.no_event is not None else None
        self.fits: list[Event] = []
        self.met: Event | None = None
        """The event that completed it: the first that can."""

    @property
    def is_there(self) -> bool:
        """Whether its event is there; a state, or silence, is looked at when all events are."""
        return self.met is not None or self.goal is not None or self.never is not None

    def fitted_by(self, event: Event) -> bool:
        """Whether this is an event the check counts."""
        return self.event is not None and self.event.matches(event)

    def may_count(self, event: Event) -> bool:
        """Whether everything it must come after came before this event."""
        return all(other.met is not None and other.met.id < event.id for other in self.after)

    def settle(self) -> None:
        """Find the event that completes it; those it must come after are settled already."""
        if self.goal is None:
            counting = [event for event in self.fits if self.may_count(event)]
            self.met = counting[self.check.count - 1] if len(counting) >= self.check.count else None


class TaskWatch:
    """Follows one task from the event ``anchor`` on, which does not count itself.

    ``last`` is the event at which it was done, ``found`` the events by the names of their checks; ``missed`` is the
    near miss the learner has made, with the event that showed it.
    """

    def __init__(self, step: Step, session: Session, anchor: int) -> None:
        self.timeline = session.timeline
        self.last = anchor
        self.found: dict[str, Event] = {}
        self.missed: tuple[Near, Event] | None = None
        self.done = False
        start = self.timeline[0].body if len(self.timeline) else None
        nodes = start.nodes if isinstance(start, RunStarted) else ()
        self._wanted: list[_Wanted] = []
        for check in step.check:
            after = [wanted for wanted in self._wanted if check.after and wanted.check.name == check.after]
            goal = compile_condition(check.goal, nodes) if check.goal else None
            self._wanted.append(_Wanted(check, after, goal))
        self._goals = [wanted.goal for wanted in self._wanted if wanted.goal is not None]
        self._goals += [compile_condition(step.goal, nodes)] if step.goal else []
        self._near = [(near, Matcher(near)) for near in step.near]
        self._states = {near.goal: compile_condition(near.goal, nodes) for near in step.near if near.goal}
        self._next = anchor + 1
        self._since_ns = self.timeline[anchor].time_ns if 0 <= anchor < len(self.timeline) else 0
        self._was_forming, self._at_once = False, step.at_once
        patterns = [wanted.event for wanted in self._wanted if wanted.event is not None]
        self._telling = {matcher.body for matcher in (*patterns, *(matcher for _, matcher in self._near))}

    def heeds(self, event: Event, session: Session) -> bool:
        """Whether anything can change for this task at an event the cursor has come to: mostly nothing can."""
        known = type(event.body) in self._telling or session.timeline is not self.timeline
        return known or self._all_there

    def look(self, session: Session) -> bool:
        """Look at everything new up to the cursor; True if the task is done."""
        position = session.cursor.position
        while self._next <= position and self.spoiled_at is None:
            event = self.timeline[self._next]
            if not self._goals and self._is_quiet(event.time_ns):
                break  # the task was done before, with nothing more to wait for
            self._feed(event, session)
            self._next += 1
        if self.missed is not None and not self._lasts(self.missed[0], session):
            self.missed = None
        if not self.done and self.spoiled_at is None and self._is_quiet(session.cursor_time_ns):
            self._judge(session, position)
        return self.done

    def ticks(self, session: Session) -> tuple[bool, ...]:
        """For each check whether it is met, as far as that is to be seen now."""
        view, now_ns = session.cursor.view, session.cursor_time_ns
        return tuple(
            wanted.goal.holds(view, None, now_ns) if wanted.goal is not None else wanted.met is not None
            for wanted in self._wanted
        )

    @property
    def counted(self) -> list[Event]:
        """The events that have met a part of the task which has words of its own."""
        return [wanted.met for wanted in self._wanted if wanted.met is not None and wanted.check.task]

    @property
    def _all_there(self) -> bool:
        return all(wanted.is_there for wanted in self._wanted)

    @property
    def spoiled_at(self) -> int | None:
        """The event since which the task cannot be done any more, if there is one: time stands there."""
        return self.missed[1].id if self.missed is not None and self.missed[0].spoils else None

    def _is_quiet(self, now_ns: int) -> bool:
        """Whether all events are there, and after them nothing that must not happen did, for as long as is asked."""
        return self._all_there and now_ns >= self._since_ns + max((w.check.during for w in self._wanted), default=0)

    def _judge(self, session: Session, position: int) -> None:
        """All events are there: look at the states, and whether they last longer than some microseconds."""
        view, now_ns = session.cursor.view, session.cursor_time_ns
        event = self.timeline[position] if position >= 0 else None
        forming = is_forming(view) and not self._at_once
        if not forming and all(goal.holds(view, event, now_ns) for goal in self._goals):
            self.last = position if self._goals or self._was_forming else min(position, self._next - 1)
            self.done = True
            self._name(position)
        self._was_forming = forming

    def _feed(self, event: Event, session: Session) -> None:
        counts = False
        for wanted in self._wanted:
            if wanted.never is not None and wanted.never.matches(event):
                self._since_ns = event.time_ns
            if wanted.fitted_by(event):
                self._count(wanted, event)
                counts |= wanted.may_count(event)
        if counts:
            return
        met = {wanted.check.name for wanted in self._wanted if wanted.met is not None} - {""}
        for near, matcher in self._near:
            if near.before not in met and matcher.matches(event) and self._lasts(near, session):
                self.missed = (near, event)
                return

    def _lasts(self, near: Near, session: Session) -> bool:
        """Whether a near miss is one as things stand."""
        state = self._states.get(near.goal)
        return state is None or state.holds(session.cursor.view, None, session.cursor_time_ns)

    def _count(self, fitting: _Wanted, event: Event) -> None:
        """An event fits a check: see what is met now."""
        fitting.fits.append(event)
        before = sum(wanted.met is not None for wanted in self._wanted)
        for wanted in self._wanted:
            wanted.settle()
        if sum(wanted.met is not None for wanted in self._wanted) > before:
            self._since_ns = event.time_ns
            if self.missed is not None and self._makes_up_for(fitting, self.missed[0]):
                self.missed = None

    def _makes_up_for(self, fitting: _Wanted, near: Near) -> bool:
        """Whether what looked like a check is done now: that check, if there is one; else the task has gone on."""
        alike = [wanted for wanted in self._wanted if wanted.check.event == near.event]
        return fitting in alike or not alike

    def _name(self, position: int) -> None:
        """Find the events that texts speak of: the latest ones that led to the end, if something was done twice."""
        taken: dict[int, Event] = {}
        for wanted in reversed(self._wanted):
            later = [taken[id(other)].id for other in self._wanted if wanted in other.after and id(other) in taken]
            limit = min(later, default=position + 1)
            event = next((event for event in reversed(wanted.fits) if event.id < limit), wanted.met)
            if event is None and wanted.event is not None:  # a state that was there before the task
                earlier = (self.timeline[index] for index in range(position, -1, -1))
                event = next((event for event in earlier if wanted.fitted_by(event)), None)
            if event is not None:
                taken[id(wanted)] = event
                if wanted.check.name:
                    self.found[wanted.check.name] = event


def words_of_miss(missed: tuple[Near, Event], found: dict[str, Event]) -> tuple[str, dict[str, Event]]:
    """What to tell about a near miss, and the events its text may speak of."""
    near, event = missed
    return near.say, found | {IT: event}

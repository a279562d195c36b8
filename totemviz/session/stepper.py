"""Moves a session's cursor from step to step."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import takewhile

from totemviz.events.events import Event
from totemviz.events.state_table import Severity
from totemviz.events.status import Status
from totemviz.model.debugger.cursor import FINE_CHECKPOINT_INTERVAL
from totemviz.model.steps.cascade import REPORT_TYPES
from totemviz.model.steps.focus import Focus, get_focus
from totemviz.model.steps.layers import SUBJECT_LAYERS, Layer, Subject
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.stages import find_stage, is_ring_idle
from totemviz.model.steps.step import Moment, Step, StepKind
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.session.jobs import Job, run_job
from totemviz.session.session import Session
from totemviz.session.settling import SETTLING_CHECK_NS, is_settled
from totemviz.session.simulation import Simulation

NO_LIMIT_NS = 1 << 63


class Arrival(Enum):
    """Where a forward move ended.

    Attributes:
        STEP: At the next step.
        LIMIT: At the time limit, on the way to the next step.
        PAUSE: At a breakpoint, or where a lesson waits. The session's `pause_reason` is set.
        OUTCOME: Where a simulation has settled, so that no further step is expected.
        END: At the end of a demo or a recording.
    """

    STEP = auto()
    LIMIT = auto()
    PAUSE = auto()
    OUTCOME = auto()
    END = auto()


@dataclass(frozen=True)
class Stepper:
    """Moves a session's cursor through the steps of a picture. Steppers are stateless, so create them as needed.

    Attributes:
        session: The session whose cursor moves.
        layers: The visible layers.
        size: How far one move goes.
        skips_idle_ring: Whether a move passes over the token visits of an idle ring, as playback does.
        stops_at_outcome: Whether a move ends when a simulation has settled.
        lap_node: The node at which to end a forward lap that spans several jobs, or 0 for `visited_node`.
    """

    session: Session
    layers: frozenset[Layer] = SUBJECT_LAYERS[Subject.TOKEN]
    size: StepSize = StepSize.STEP
    skips_idle_ring: bool = False
    stops_at_outcome: bool = True
    lap_node: int = 0

    @property
    def focus(self) -> Focus:
        """The visible contents of the picture."""
        return get_focus(self.layers)

    @property
    def step(self) -> Step | None:
        """The step at the cursor, or None if the cursor is between two steps."""
        moment = self.session.moment
        link = self.session.cascade.find_at(moment)
        if link is not None and self.focus.stops_at(link):
            return replace(link, waited_ns=self._measure_wait_ns(link))
        stage = find_stage(self.session.cursor.state, self.focus)
        return stage if stage is not None and stage.moment == moment else None

    @property
    def visited_node(self) -> int:
        """The node of the latest token visit, or 0."""
        visit = self.session.cursor.state.visit
        return visit.node if visit is not None else 0

    @property
    def is_idle(self) -> bool:
        """Whether the picture shows a ring with only routine activity."""
        return is_ring_idle(self.session.cursor.state, self.focus)

    @property
    def is_at_outcome(self) -> bool:
        """Whether the cursor is at the end of a simulation that has settled, and the picture has no more steps."""
        session = self.session
        if not isinstance(session, Simulation) or session.is_demo_unfinished:
            return False
        if session.cursor_time_ns % SETTLING_CHECK_NS or session.cursor_time_ns < session.world.now_ns:
            return False
        focus = self.focus if self.size is StepSize.STEP else get_focus(frozenset())
        return session.cursor.at_end and not is_ring_idle(session.cursor.state, focus) and is_settled(session)

    def find_hidden_link(self, start: Moment) -> Step | None:
        """Return the first cascade link between `start` and the cursor whose problem or recovery isn't visible."""
        passed = takewhile(lambda link: link.moment <= self.session.moment, self.session.cascade.iter_after(start))
        hidden = (link for link in passed if not self.focus.draws(link))
        return next((link for link in hidden if link.spans[0].row.severity is not Severity.INFO), None)

    # Forward

    def forward(self, limit_ns: int = NO_LIMIT_NS) -> Arrival:
        """Move to the next step. This is the blocking form of `forward_job`."""
        return run_job(self.forward_job(limit_ns))

    def iter_steps(self, limit_ns: int = NO_LIMIT_NS) -> Iterator[Step]:
        """Move to each step up to the virtual time `limit_ns`, and yield it."""
        while self.forward(limit_ns) is Arrival.STEP and (step := self.step):
            yield step

    def forward_job(self, limit_ns: int = NO_LIMIT_NS) -> Job[Arrival]:
        """Return a job that moves to the next step, but not past the virtual time `limit_ns`.

        A simulation runs only up to that step, so a fault that is injected there needs no branch. If the job is
        canceled, the cursor stays where it is, and another job can continue from there.

        Yields:
            0.0 periodically, because the distance is unknown. The work happens only while the job is iterated.
        """
        session = self.session
        start = session.moment
        lap_node = self.lap_node or self.visited_node
        end_ns = self._get_end_ns()
        session.pause_reason = None

        def needs_look(event: Event) -> bool:
            return type(event.body) in REPORT_TYPES or self._ends_stage(event, lap_node)

        while not (self.stops_at_outcome and self.is_at_outcome):
            event = yield from session.walk_job(min(limit_ns, end_ns, *self._list_wake_times_ns()), needs_look)
            if reason := session.pause_reason:
                if step := self.step:  # If a lesson's task ends on a cascade link, keep the later steps hidden.
                    session.show(step)
                    session.pause_reason = reason
                return Arrival.PAUSE
            if self._stop_at_link(start) or (event is not None and self._ends_stage(event, lap_node)):
                return Arrival.STEP
            if event is None and session.cursor_time_ns >= min(limit_ns, end_ns):
                return Arrival.END if end_ns <= limit_ns else Arrival.LIMIT
        return Arrival.OUTCOME

    def _get_end_ns(self) -> int:
        session = self.session
        if session.is_demo_unfinished:
            return session.demo_end_ns
        return NO_LIMIT_NS if session.can_intervene else max(session.now_ns, session.cursor_time_ns)

    def _list_wake_times_ns(self) -> list[int]:
        """Return the times at which a move might end without an event."""
        session = self.session
        cascade = session.cascade
        times_ns = cascade.list_due_times_ns()
        if link := next(cascade.iter_after(session.moment), None):
            times_ns.append(link.moment.time_ns)
        if session.can_intervene:
            times_ns.append((session.cursor_time_ns // SETTLING_CHECK_NS + 1) * SETTLING_CHECK_NS)
        return times_ns

    def _stop_at_link(self, start: Moment) -> bool:
        """If the cursor has reached the first cascade link after `start`, show that step and return True."""
        session = self.session
        if self._find_reached_link(start) is None:
            return False
        if isinstance(session, Simulation):  # Other events with the same timestamp can add nodes to this step.
            session.world.run_until(session.cursor_time_ns)
        if link := self._find_reached_link(start):
            session.show(link)
        return link is not None

    def _find_reached_link(self, start: Moment) -> Step | None:
        link = self._choose_link(self.session.cascade.iter_after(start))
        return link if link is not None and link.moment <= self.session.moment else None

    # Backward

    def return_to_first_step(self, since_id: int) -> None:
        """Go back to the first step after the event `since_id` that has the cursor's timestamp, if there is one.

        An action can topple several dominoes at once, and the user should see them one after another.
        """
        end = self.session.moment
        viewer = self.session.create_viewer()
        viewer.seek(since_id, 0)
        steps = Stepper(viewer, self.layers).iter_steps(end.time_ns)
        if first := next((step for step in steps if step.moment.time_ns == end.time_ns), None):
            self.session.show(first)

    def back(self) -> bool:
        """Move to the previous step. This is the blocking form of `back_job`."""
        return run_job(self.back_job())

    def back_job(self) -> Job[bool]:
        """Return a job that moves to the previous step. If there is none, the job returns False without moving.

        Yields:
            The progress, from 0 to 1. The work happens only while the job is iterated.
        """
        session = self.session
        link = self._choose_link(session.cascade.iter_before(session.moment))
        stage = None
        if self.size is not StepSize.STEP or self.focus.has_stages:
            stage = yield from self._find_previous_stage_job(link.moment.event_id if link else -1)
        if stage is not None:
            session.seek(stage.event_id, stage.time_ns)
        elif link is not None:
            session.show(link)
        return stage is not None or link is not None

    def _find_previous_stage_job(self, after_id: int) -> Job[Moment | None]:
        """Find the last stage between an event and the cursor.

        The search replays one section at a time, because the state can only be rebuilt in the forward direction.
        """
        start = self.session.moment
        lap_node = self.visited_node
        scout = replace(self, session=self.session.create_viewer())
        cursor = scout.session.cursor
        end = start.event_id + 1
        while end > after_id + 1:
            first = max(after_id + 1, (end - 1) // FINE_CHECKPOINT_INTERVAL * FINE_CHECKPOINT_INTERVAL)
            found = None
            for event in cursor.timeline.iter_range(first, end):
                cursor.move_to(event.id)
                if scout._ends_stage(event, lap_node) and (event.time_ns, event.id) < start:
                    found = Moment(event.time_ns, event.id)
            if found is not None:
                return found
            end = first
            yield (start.event_id - end) / (start.event_id - after_id)
        return None

    # Both directions

    def _choose_link(self, links: Iterator[Step]) -> Step | None:
        return next(filter(self.focus.stops_at, links), None) if self.size is StepSize.STEP else None

    def _measure_wait_ns(self, link: Step) -> int:
        previous = self._choose_link(self.session.cascade.iter_before(link.moment))
        if previous is None or self.focus.has_stages or link.kind is StepKind.ACTION:
            return 0
        return link.moment.time_ns - previous.moment.time_ns

    def _ends_stage(self, event: Event, lap_node: int) -> bool:
        """Return whether a move ends at `event` (the cursor position) for a reason other than a cascade link."""
        state = self.session.cursor.state
        if self.size is StepSize.STEP:
            stage = find_stage(state, self.focus)
            return stage is not None and not (self.skips_idle_ring and stage.is_routine and self.is_idle)
        if self.size is StepSize.EVENT:
            return not isinstance(event.body, Status)
        if not isinstance(event.body, TokenReceived):
            return False
        has_left = lap_node not in state.nodes[event.node].members
        return self.size is StepSize.HOP or event.node == lap_node or has_left

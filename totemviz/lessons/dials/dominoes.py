"""Reads from a run which dominoes have fallen, and how close the others came. A domino falls if its state occurs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from totemviz.events.events import WORLD
from totemviz.events.state_table import get_row
from totemviz.events.status import Part, State, Status
from totemviz.lessons.dials.dial import find_first_fault
from totemviz.model.analysis.outcome import Outcome
from totemviz.model.analysis.plot_series import Timeouts
from totemviz.model.analysis.time_series import LongestWaitSeries
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.summary import summarize
from totemviz.model.state.periods import list_periods
from totemviz.model.state.spans import Span
from totemviz.session.outcome import measure_outcome
from totemviz.session.settling import find_faults_end_ns
from totemviz.session.simulation import Simulation
from totemviz.units import SECOND

AFTERMATH_NS = 3 * SECOND
"""The minimum time that a run continues after the last fault ends and the last domino falls."""


class Domino(NamedTuple):
    """What became of one watched state in a run.

    Attributes:
        span: The first occurrence of the state, or None if the domino still stands.
        nodes: The labels of the nodes on which the state occurred, such as `A B`.
        margin_ns: For a standing domino, the least time that was left on the timer that leads to it, if there is one.
    """

    state: State
    span: Span | None = None
    nodes: str = ""
    margin_ns: int | None = None


class DialRun(NamedTuple):
    """What a dial keeps of one run.

    Attributes:
        outcome: The outcome, as `totemviz run --headless` reports it for a run of the same length.
        sentences: The opening sentences of the outcome, in which nodes have the same labels as in the views.
        start_ns: The time of the first fault.
        end_ns: The time at which the run ended.
    """

    dominoes: tuple[Domino, ...]
    outcome: Outcome
    sentences: list[str]
    token_waits: LongestWaitSeries
    timeouts: Timeouts
    start_ns: int
    end_ns: int

    @property
    def fallen(self) -> list[Domino]:
        """The dominoes that have fallen, in the order of the chain."""
        return [domino for domino in self.dominoes if domino.span is not None]

    @property
    def next_limit(self) -> Domino | None:
        """The first domino after the fallen ones that has a margin, or None."""
        first = self.dominoes.index(self.fallen[-1]) + 1 if self.fallen else 0
        return next((domino for domino in self.dominoes[first:] if domino.margin_ns is not None), None)

    @property
    def slowest_write_ns(self) -> int | None:
        """The duration of the slowest of the scenario's writes, or None unless there are some and all succeeded."""
        writes = self.outcome.writes
        if writes is None or writes.by_ha or writes.failed or writes.hanging or writes.longest_s is None:
            return None
        return round(writes.longest_s * SECOND)


def is_chain_decided(states: Sequence[State], session: Simulation) -> bool:
    """Return whether the faults are over, and either the cluster is healthy or all of `states` have occurred."""
    latest_ns = session.world.now_ns - AFTERMATH_NS
    if latest_ns < find_faults_end_ns(session.scenario.interventions):
        return False
    if all(span.is_neutral for span in session.cursor.state.spans.list_current()):
        return True
    occurred = {period.state for period in _list_consequences(session) if period.start_ns <= latest_ns}
    return occurred.issuperset(states)


def measure_run(states: Sequence[State], session: Simulation) -> DialRun:
    """Return the result of a simulation whose cursor is at the end, with one domino for each of `states`."""
    outcome = measure_outcome(session)
    periods = _list_consequences(session)
    dominoes = []
    for state in states:
        spans = [period for period in periods if period.state is state]
        if spans:
            nodes = session.history.abbreviate_nodes({span.node for span in spans} - {WORLD})
            dominoes.append(Domino(state, spans[0], nodes))
        else:
            margin_ns = _measure_margin_ns(state, session, outcome)
            dominoes.append(Domino(state, margin_ns=margin_ns if margin_ns > 0 else None))
    cluster = session.cursor.state
    end_ns = session.world.now_ns
    return DialRun(
        dominoes=tuple(dominoes),
        outcome=outcome,
        sentences=summarize(cluster.spans, periods, Phraser.with_labels(cluster, end_ns)),
        token_waits=session.history.series.token_waits,
        timeouts=session.history.series.get_timeouts(end_ns),
        start_ns=int(find_first_fault(session.scenario).at),
        end_ns=end_ns,
    )


def _list_consequences(session: Simulation) -> list[Span]:
    start_ns = find_first_fault(session.scenario).at
    periods = list_periods(session.cursor.state.spans, session.world.now_ns)
    return [period for period in periods if period.start_ns >= start_ns]


def _measure_margin_ns(state: State, session: Simulation, outcome: Outcome) -> int:
    """Return the minimum time left on the timer that triggers `state`, or a value <= 0 if there was no margin."""
    match state:
        case State.TOKEN_TIMEOUT:
            return round((outcome.token_timeout_s - outcome.longest_token_wait_s) * SECOND)
        case State.REMOVED | State.SEPARATED | State.NO_QUORUM:
            return min(_iter_consensus_margins_ns(session), default=0)
        case State.WATCHDOG_EXPIRED | State.FENCED:  # Nothing prevents the reset once the watchdog has expired.
            return round(min(outcome.watchdog_margins_s.values(), default=0) * SECOND)
        case _:
            return 0


def _iter_consensus_margins_ns(session: Simulation) -> Iterator[int]:
    """Yield the time that was left whenever a consensus timer was stopped or restarted after a token timeout."""
    for period in _list_consequences(session):
        if period.state is not State.TOKEN_TIMEOUT or period.end_id is None:
            continue
        deadline_ns = None
        # A span keeps only its last report, in which the timer has already stopped.
        for event in session.timeline.iter_range(period.id, period.end_id + 1):
            if isinstance(event.body, Status) and event.node == period.node and _is_token_state(event.body):
                if deadline_ns is not None:
                    yield deadline_ns - event.time_ns
                deadline_ns = event.body.deadline_ns


def _is_token_state(status: Status) -> bool:
    return status.part is Part.TOKEN and not get_row(status.state).is_moment

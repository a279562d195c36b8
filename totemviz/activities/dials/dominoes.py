"""Determines which dominoes fell in a run, and how close the others came to falling."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from totemviz.activities.dials.dial import find_first_fault
from totemviz.events.events import WORLD
from totemviz.events.state_table import get_rank, get_row
from totemviz.events.status import Part, State, Status
from totemviz.model.analysis.plot_series import Timeouts
from totemviz.model.analysis.time_series import LongestWaitSeries
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.outcomes.close_calls import is_close_call
from totemviz.model.outcomes.outcome import Outcome, depends_on_luck
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import is_serious, list_periods, select_spans
from totemviz.model.spans.spans import Span
from totemviz.session.omissions import list_caveats
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.settling import AFTERMATH_NS, are_faults_over
from totemviz.session.simulation import Simulation
from totemviz.units import SECOND

FENCING_STATES = (State.WATCHDOG_EXPIRED, State.FENCED)
"""The states that follow a watchdog timeout. Once the watchdog has expired, nothing can prevent the reset."""

_AFTERMATH_STATES = frozenset({State.FENCED, State.REMOVED, State.KNET_DOWN, State.GUEST_DOWN})
"""The states that persist while a fenced node boots but pose no risk to the other nodes."""


class Domino(NamedTuple):
    """The result for one tracked state in a run. A domino that hasn't fallen is standing.

    Attributes:
        span: The first occurrence of the state, or None if the domino still stands.
        nodes: The labels of the nodes on which the state occurred, such as `A B`.
        margin_ns: For a standing domino, the minimum time left on its timer, if it has a timer.
        is_close_call: Whether that margin is too small or too variable to rely on.
        nodeids: The IDs of the nodes on which the state occurred.
    """

    state: State
    span: Span | None = None
    nodes: str = ""
    margin_ns: int | None = None
    is_close_call: bool = False
    nodeids: tuple[int, ...] = ()


class DialRun(NamedTuple):
    """The data that a dial stores for one run.

    Attributes:
        dominoes: One domino for each of the dial's states, and one more if something even worse occurred.
        outcome: The outcome, as `totemviz run --headless` reports it for a run of the same length.
        sentences: The opening sentences of the outcome, in which nodes have the same labels as in the views.
        caveats: The caveats of the outcome, with the same labels.
        start_ns: The time of the first fault.
        end_ns: The time at which the run ended.
        longest_hang_ns: The longest time for which /etc/pve hung on a node, or 0 if it never did.
    """

    dominoes: tuple[Domino, ...]
    outcome: Outcome
    sentences: list[str]
    caveats: Caveats
    token_waits: LongestWaitSeries
    timeouts: Timeouts
    start_ns: int
    end_ns: int
    longest_hang_ns: int

    @property
    def fallen(self) -> list[Domino]:
        """The dominoes that have fallen, in the order of the chain."""
        return [domino for domino in self.dominoes if domino.span is not None]

    @property
    def has_writes(self) -> bool:
        """Whether the scenario writes a file. HA's own writes are measured only if it doesn't."""
        return self.outcome.writes is not None and not self.outcome.writes.by_ha

    @property
    def longest_wait_ns(self) -> int | None:
        """The value that a disk is judged by: `slowest_write_ns`, or `longest_hang_ns` if there are no writes."""
        return self.slowest_write_ns if self.has_writes else self.longest_hang_ns

    @property
    def slowest_write_ns(self) -> int | None:
        """The duration of the slowest of the scenario's writes, or None unless there are some and all succeeded."""
        writes = self.outcome.writes
        if writes is None or writes.by_ha or writes.failed or writes.hanging or writes.longest_s is None:
            return None
        return round(writes.longest_s * SECOND)


def is_chain_decided(states: Sequence[State], session: Simulation) -> bool:
    """Return whether the faults have ended and no further fencing or state in `states` is expected."""
    if not are_faults_over(session):
        return False
    problems = [span for span in session.cursor.state.spans.list_current() if not span.is_neutral]
    if not problems:
        return True
    is_only_aftermath = all(span.state in _AFTERMATH_STATES or span.status.part is Part.HA for span in problems)
    if not is_only_aftermath:
        return False
    cutoff_ns = session.world.now_ns - AFTERMATH_NS
    occurred = {period.state for period in _list_consequences(session) if period.start_ns <= cutoff_ns}
    return occurred.issuperset(states)


def measure_run(states: Sequence[State], session: Simulation) -> DialRun:
    """Return the result of a simulation whose cursor is at the end, with one domino for each of `states`."""
    outcome = measure_outcome(session)
    periods = _list_consequences(session)
    # A lower rank is worse.
    worst = min(filter(is_serious, periods), key=lambda period: period.rank, default=None)
    worst_watched_rank = min(map(get_rank, states))
    if worst is not None and worst.rank < worst_watched_rank:
        states = [*states, worst.state]
    cluster = session.cursor.state
    end_ns = session.world.now_ns
    phraser = Phraser.with_labels(cluster, end_ns)
    hangs = select_spans(periods, State.PMXCFS_BLOCKED)
    return DialRun(
        dominoes=tuple(_measure_domino(state, periods, session, outcome) for state in states),
        outcome=outcome,
        sentences=summarize(cluster.spans, periods, phraser),
        caveats=list_caveats(cluster, phraser),
        token_waits=session.history.series.token_waits,
        timeouts=session.history.series.get_timeouts(end_ns),
        start_ns=int(find_first_fault(session.scenario).at),
        end_ns=end_ns,
        longest_hang_ns=max((hang.get_duration_ns(end_ns) for hang in hangs), default=0),
    )


def _list_consequences(session: Simulation) -> list[Span]:
    start_ns = find_first_fault(session.scenario).at
    periods = list_periods(session.cursor.state.spans, session.world.now_ns)
    return [period for period in periods if period.start_ns >= start_ns]


def _measure_domino(state: State, periods: Sequence[Span], session: Simulation, outcome: Outcome) -> Domino:
    if spans := [period for period in periods if period.state is state]:
        nodeids = {span.node for span in spans if span.node != WORLD}
        return Domino(state, spans[0], session.history.abbreviate_nodes(nodeids), nodeids=tuple(sorted(nodeids)))
    margin_ns = _measure_margin_ns(state, session, outcome)
    if margin_ns <= 0:
        return Domino(state)
    is_close = is_close_call(outcome) if state in FENCING_STATES else _is_close_for_totem(margin_ns, outcome)
    return Domino(state, margin_ns=margin_ns, is_close_call=is_close)


def _is_close_for_totem(margin_ns: int, outcome: Outcome) -> bool:
    """Return whether the token timer or the consensus timer might have expired with different timing.

    By default, knet needs half a token timeout to bring a link back up. If the margin is smaller than that, one lost
    ping can cause a timeout.
    """
    was_unlucky = depends_on_luck(outcome) and State.TOKEN_LOST in outcome.states_s
    link_recovery_ns = outcome.token_timeout_s * SECOND / 2
    return was_unlucky or margin_ns < link_recovery_ns


def _measure_margin_ns(state: State, session: Simulation, outcome: Outcome) -> int:
    """Return the minimum time left on the timer that triggers `state`, or a value <= 0 if there was no margin."""
    match state:
        case State.TOKEN_TIMEOUT:
            return round((outcome.token_timeout_s - outcome.longest_token_wait_s) * SECOND)
        case State.REMOVED | State.SEPARATED | State.NO_QUORUM:
            return min(_iter_consensus_margins_ns(session), default=0)
        case _ if state in FENCING_STATES:
            return round(min(outcome.watchdog_margins_s.values(), default=0) * SECOND)
        case _:
            return 0


def _iter_consensus_margins_ns(session: Simulation) -> Iterator[int]:
    """Yield the time that was left whenever a consensus timer was stopped or restarted after a token timeout."""
    for period in _list_consequences(session):
        if period.state is not State.TOKEN_TIMEOUT or period.end_id is None:
            continue
        deadline_ns = None
        # The period stores only its last status, in which the timer has already stopped, so read the earlier events.
        for event in session.timeline.iter_range(period.id, period.end_id + 1):
            if isinstance(event.body, Status) and event.node == period.node and _is_token_state(event.body):
                if deadline_ns is not None:
                    yield deadline_ns - event.time_ns
                deadline_ns = event.body.deadline_ns


def _is_token_state(status: Status) -> bool:
    """Return whether a status reports a lasting state of the token, rather than a momentary event."""
    return status.part is Part.TOKEN and not get_row(status.state).is_moment

"""Builds the headline of an outcome, which covers the effects, their causes, any delays, and the final state."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.formatting import format_duration, format_seconds, join_with_and, pluralize
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import format_guest, format_guests
from totemviz.model.narration.summary import summarize
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.experiment import Experiment
from totemviz.model.state.periods import group_by_state, is_serious, list_periods
from totemviz.model.state.spans import Span
from totemviz.model.steps.recorded_text import describe_traffic
from totemviz.units import MS

SLOWDOWN_FACTOR = 10
"""The factor by which the duration of writes must increase to be reported as a slowdown."""

MAX_LISTED_MOVES = 3

_DAEMON_PARTS = (Part.PMXCFS, Part.COROSYNC)
_RESENT_PACKETS = {State.MESSAGE_RESENT: "message", State.TOKEN_RESENT: "token"}


def describe_outcome(state: ClusterState, now_ns: int, experiment: Experiment | None) -> list[str]:
    """Return sentences that summarize an experiment, or the whole recording if `experiment` is None."""
    phraser = Phraser.with_labels(state, now_ns)
    periods = list_periods(state.spans, now_ns)
    if experiment is None:
        sentences = [*_summarize_recording(state, periods, phraser), *describe_traffic(state)]
    else:
        sentences = list(map(phraser.to_sentence, _Outcome(state, experiment, periods, phraser).iter_sentences()))
    return [f"Outcome: {sentences[0]}", *sentences[1:]]


def _summarize_recording(state: ClusterState, periods: list[Span], phraser: Phraser) -> list[str]:
    resends = _describe_resends(periods)
    if not resends or any(is_serious(period) and period.is_outcome for period in periods):
        return summarize(state.spans, periods, phraser) or ["No problem was reported."]
    others = [period for period in periods if period.status.part is not Part.TOKEN]
    return [*summarize(state.spans, others, phraser), f"{resends}."]


def _describe_resends(periods: Sequence[Span]) -> str:
    """Return a clause about the kinds of packets that were resent, or "" if there were none."""
    resent = []
    for state, noun in _RESENT_PACKETS.items():
        if resends := [period for period in periods if period.state is state]:
            resent.append(pluralize(resends, f"a lost {noun}", f"lost {noun}s"))
    is_inferred = any(period.is_inferred for period in periods if period.state in _RESENT_PACKETS)
    return f"Totem resent {join_with_and(resent)}{' (inferred)' if is_inferred else ''}" if resent else ""


class _Outcome:
    """Describes one experiment. `periods` is the result of `list_periods` for the whole run."""

    def __init__(self, state: ClusterState, experiment: Experiment, periods: list[Span], phraser: Phraser) -> None:
        self._state = state
        self._experiment = experiment
        self._phraser = phraser
        self._new = [period for period in periods if period.id >= experiment.start_id]
        self._old = [period for period in periods if period.id < experiment.start_id]
        self._elapsed = format_seconds(phraser.now_ns - experiment.start_ns)

    def iter_sentences(self) -> Iterator[str]:
        # A state without a tile only restates the action, and a resent packet is routine.
        effects = [period for period in self._new if period.is_outcome and period.row.tile]
        effects = [period for period in effects if is_serious(period) or period.status.part is not Part.TOKEN]
        repaired = [period for period in self._old if self._is_repaired(period)]
        if any(map(is_serious, effects)) or (effects and not repaired):
            yield from summarize(self._state.spans, self._new, self._phraser)
            yield from self._describe_broken_daemons(effects)
            if any(period.row.is_erratic and period.end_ns is None for period in self._old + self._new):
                yield f"the fault is still active, and it was watched for only {self._elapsed}"
        elif repaired:
            yield from self._describe_repair(repaired)
        elif self._experiment.is_brief and self._state.visit is not None:
            yield self._describe_write() or self._describe_delivery()
            if costs := list(self._describe_costs()):
                yield from (*costs, "the membership didn't change")
            return
        else:
            yield self._describe_survived_faults()
            yield from self._describe_costs()
            yield from self._describe_write_times()
        yield self._describe_quorum()
        yield from self._describe_guests()

    # Effects

    def _describe_broken_daemons(self, effects: Sequence[Span]) -> Iterator[str]:
        """Yield a clause about an ongoing daemon failure, unless the worst effect already concerns a daemon."""
        worst, *others = group_by_state(effects)
        broken = [span for group in others for span in group if span.status.part in _DAEMON_PARTS and not span.end_ns]
        if broken and worst[0].status.part not in _DAEMON_PARTS:
            yield f"at the end, {self._phraser.describe(group_by_state(broken)[0])}"

    def _is_repaired(self, period: Span) -> bool:
        has_ended_since = (period.end_id or 0) > self._experiment.start_id
        return has_ended_since and period.has_recovered and period.row.severity is not Severity.INFO

    def _describe_repair(self, repaired: Sequence[Span]) -> Iterator[str]:
        remaining = self._state.spans.list_problems(self._phraser.now_ns)
        if remaining:
            yield f"the cluster has partly recovered, but {self._phraser.describe(group_by_state(remaining)[0])}"
        else:
            yield "the cluster has recovered"
        yield f"before that, {self._phraser.describe_past(group_by_state(repaired)[0])}"

    def _describe_survived_faults(self) -> str:
        faults = [period for period in self._new if self._state.spans.is_origin(period) and not period.row.is_moment]
        has_old_problem = any(period.end_ns is None for period in self._old)
        clause = f"nothing {'new ' if has_old_problem else ''}failed in {self._elapsed}"
        if not faults:
            return clause
        return f"{clause}, although {self._phraser.describe(group_by_state(faults)[0])}"

    def _describe_write(self) -> str:
        """Describe the latest write of the experiment, or return "" if it has none."""
        write = next(reversed(self._state.writes.values()), None)
        if write is None or write.finished_ns < self._experiment.start_ns or not write.changes:
            return ""
        writer = self._phraser.name_nodes([write.node])
        clause = f"the write on {writer} returned after {format_duration(write.finished_ns - write.started_ns)}"
        durable = sorted(write.changes[-1].durable)
        if not durable:
            return f"{clause}, but it isn't on any disk yet"
        disks = f"{pluralize(durable, 'disk', 'disks')} of {self._phraser.name_nodes(durable)}"
        return f"{clause}, and is now on the {disks}"

    def _describe_delivery(self) -> str:
        """Return a clause about the messages received by the ring in which the latest action took place."""
        state = self._state
        assert state.visit is not None and state.last_intervention is not None
        node = state.nodes[state.last_intervention.node or state.visit.node]
        members = node.members or (node.info.nodeid,)
        return f"{self._phraser.name_nodes(members)} {pluralize(members, 'has', 'have')} every message up to {node.aru}"

    # Retransmissions and delays

    def _describe_costs(self) -> Iterator[str]:
        if resends := _describe_resends(self._new):
            yield resends
        if self._experiment.slowest_hop_ns >= MS:
            timeout_ns = min(node.token_ms for node in self._state.nodes.values()) * MS
            hop = format_duration(self._experiment.slowest_hop_ns)
            yield f"the token's slowest hop took {hop}, and its timeout is {format_duration(timeout_ns)}"

    def _describe_write_times(self) -> Iterator[str]:
        slowest_ns = self._experiment.slowest_write_ns
        usual_ns = self._experiment.usual_write_ns
        if slowest_ns > SLOWDOWN_FACTOR * usual_ns > 0:
            yield f"writes to /etc/pve took up to {format_duration(slowest_ns)} instead of {format_duration(usual_ns)}"
        elif slowest_ns:
            yield f"writes to /etc/pve took at most {format_duration(slowest_ns)}"

    # The final state

    def _describe_quorum(self) -> str:
        spans = self._state.spans
        quorate = {
            span.node: span
            for span in spans.list_current()
            if span.status.part is Part.QUORUM and span.state in (State.OK, State.QUORUM_FORCED)
        }
        # If corosync is stopped or blocked, the node can't detect that it was removed.
        nodeids = sorted(each for each in quorate if spans.get_state(each, Part.COROSYNC) is State.OK)
        removed = {period.node for period in self._new if period.state is State.REMOVED}
        kept = [each for each in nodeids if quorate[each].id < self._experiment.start_id and each not in removed]
        gained = [nodeid for nodeid in nodeids if nodeid not in kept]
        name_nodes = self._phraser.name_nodes
        if not nodeids:
            return "no node has quorum"
        if not kept:
            return f"{name_nodes(gained)} {pluralize(gained, 'has', 'have')} quorum now"
        if not gained:
            return f"{name_nodes(kept)} kept quorum"
        return f"{name_nodes(kept)} kept quorum throughout, and {name_nodes(nodeids)} have quorum now"

    def _describe_guests(self) -> Iterator[str]:
        before: dict[str, Span] = {}
        now: dict[str, Span] = {}
        for span in self._state.spans:
            if span.status.part is Part.GUEST and not span.row.is_moment:
                now[span.status.name] = span
                if span.id < self._experiment.start_id:
                    before[span.status.name] = span
        down = [name for name, span in now.items() if span.state is State.GUEST_DOWN]
        moved = [name for name, span in now.items() if span.status.peers != before.get(name, span).status.peers]
        clauses = self._describe_moves([now[name] for name in moved if now[name].state is State.OK])
        if down and len(down) == len(now) > 1:
            clauses.append("no guest is running")
        elif down:
            clauses.append(f"{format_guests(down)} {pluralize(down, 'is', 'are')} still down")
        if clauses:
            yield join_with_and(clauses)
        elif now and not moved:
            yield "all guests are running on the same nodes as before"

    def _describe_moves(self, guests: Sequence[Span]) -> list[str]:
        if len(guests) > MAX_LISTED_MOVES:
            targets = sorted({peer for span in guests for peer in span.status.peers})
            return [f"{len(guests)} guests have moved to {self._phraser.name_nodes(targets)}"]
        name_nodes = self._phraser.name_nodes
        return [f"{format_guest(span.status.name)} now runs on {name_nodes(span.status.peers)}" for span in guests]

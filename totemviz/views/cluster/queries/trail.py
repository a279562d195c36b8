"""Builds the trail, the chain of causes for the current step, such as `C disk stalls → C pmxcfs blocked`.

For a write, a resync, or a membership change, the trail lists the stages so far. For a fault, it follows the causes of
a span. The entries reuse the labels of the Timeline view's tiles.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import filterfalse, groupby, islice, pairwise
from operator import attrgetter
from typing import NamedTuple

from totemviz.events.actions import apply_to_nodes, describe_action_tile, get_action_row
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.formatting import pluralize
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.status_text import fill_wording, mark_too_late
from totemviz.model.spans.periods import (
    collect_nodes,
    collect_roots,
    collect_states,
    list_periods,
    select_spans,
    skip_transition,
)
from totemviz.model.spans.planned_stops import condense_stops
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.durability import is_only_cached, is_overwritten
from totemviz.model.state.queries.followed_writes import find_current_write, is_background, list_followed_writes
from totemviz.model.state.records.file_sync import FileSync
from totemviz.model.state.records.node import FORMING_STATES
from totemviz.model.state.records.writes import FileOperationProgress, WriteProgress, WriteStage
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Step, StepKind, is_normal_operation
from totemviz.protocols.totem.config import ProtocolRule

_MAX_SEARCHED_STEPS = 20
_FINAL_PHASE = "new membership"
_PHASES = ("gather", "commit", "recovery", _FINAL_PHASE)


class Crumb(NamedTuple):
    """One entry of the trail.

    Attributes:
        text: A few words, such as `C pmxcfs blocked`.
        severity: `FAULT` or `WARNING` for a problem, `HEALTHY` for a recovery or a success, and otherwise `INFO`.
        short_text: The text without the nodes' names if the previous entry names the same nodes, or "".
        other_root: The text for the other faults that join the chain at this entry, or "".
        state: The state that begins with this entry, or None for an action, a recovery, or a stage.
        is_likely: Whether the entry is only a likely cause of the next one, because there are several faults.
    """

    text: str
    severity: Severity = Severity.INFO
    short_text: str = ""
    other_root: str = ""
    state: State | None = None
    is_likely: bool = False


def list_trail(
    state: ClusterState, now_ns: int, focus: Focus, step: Step | None, cascade_steps: Iterable[Step]
) -> list[Crumb]:
    """Return the trail at the cursor, starting with the root cause. It is empty if nothing is going on.

    Args:
        state: The cluster state at the cursor.
        now_ns: The time at the cursor.
        focus: The visible contents of the picture.
        step: The step at the cursor, or None between two steps.
        cascade_steps: The cascade steps up to the cursor, with the latest first.
    """
    if not focus.parts:  # The lesson hasn't introduced any part of a node.
        return []
    trail = _Trail(state, now_ns)
    cascade_step = next(filter(_has_entry, islice(cascade_steps, _MAX_SEARCHED_STEPS)), None)
    can_look_like_recovery = step is None or step.kind in (StepKind.MEMBERSHIP, StepKind.SYNC)
    if can_look_like_recovery and (resets := trail.trace_pending_resets(state.nodes)):
        return resets
    if step is None:
        return trail.trace_latest_change(cascade_step) or trail.trace_resync(focus) or trail.trace_write(focus)
    if step.is_cascade_step:
        return trail.trace_step(step)
    match step.kind:
        case StepKind.OUTCOME:
            return trail.trace_outcome(step) or trail.trace_remaining_write(focus)
        case StepKind.UNAFFECTED_TOKEN:
            return trail.trace_unaffected_token()
        case StepKind.MEMBERSHIP:
            return trail.trace_phase()
        case StepKind.SYNC:
            return trail.trace_resync(focus)
    if step.kind is StepKind.WRITE or list_followed_writes(state):
        return trail.trace_write(focus)
    return trail.trace_ongoing_problem(cascade_step) or trail.trace_write(focus)


def _has_entry(step: Step) -> bool:
    """Return whether a cascade step has an entry in the trail. Normal use, such as a write, has none."""
    action = step.spans[0].intervention
    return action is None or not is_normal_operation(action)


def _select_last_fact(spans: Sequence[Span]) -> list[Span]:
    """Return the last span, followed by the others that record the same fact, each only once."""
    alike_by_id = {span.id: span for span in reversed(spans) if span.fact == spans[-1].fact}
    return list(alike_by_id.values())


class _Directness(NamedTuple):
    """A sort key for the causes of a span. The fields are compared in order, and the most direct cause sorts last."""

    is_more_than_trigger: bool
    root_count: int
    was_ongoing: bool
    event_id: int


def _measure_directness(effect: Span, cause: Span) -> _Directness:
    return _Directness(
        is_more_than_trigger=not effect.is_triggered_by(cause),
        root_count=len(cause.roots),
        was_ongoing=not cause.has_ended(effect.start_ns - 1),
        event_id=cause.id,
    )


def _mark_as_inferred(text: str) -> str:
    return f"≈ {text}" if text else ""


class _Change(NamedTuple):
    """Spans in the same state that begin together or, if `is_end`, that end together."""

    spans: Sequence[Span]
    is_end: bool = False

    @property
    def tile(self) -> tuple[str, str] | None:
        row = self.spans[0].row
        return row.end_tile if self.is_end else row.tile

    @property
    def wording(self) -> str:
        row = self.spans[0].row
        if self.tile is not None:
            return " ".join(self.tile)
        return row.end_text if self.is_end else row.text

    @property
    def is_too_late(self) -> bool:
        return self.is_end and all(span.is_too_late for span in self.spans)

    @property
    def severity(self) -> Severity:
        if self.is_end and not self.is_too_late:
            return Severity.HEALTHY
        return Severity.INFO if self.spans[0].has_recovered else self.spans[0].row.severity


class _Trail:
    """Builds the trails for one moment. Each `trace` method returns an empty list if it has nothing to show."""

    def __init__(self, state: ClusterState, now_ns: int) -> None:
        self._state = state
        self._spans = state.spans
        self._now_ns = now_ns
        self._name_nodes = partial(format_nodes, state)

    # Faults

    def trace_step(self, step: Step | None) -> list[Crumb]:
        if step is None or step.spans[0].id not in self._spans:
            return []
        change = _Change(self._spans.refresh(step.spans), is_end=step.kind is StepKind.ENDS)
        late = [span for span in (step.spans if change.is_end else step.effects) if span.is_too_late]
        if not late:
            return self._trace(change)
        resets = self.trace_pending_resets(self._spans[span.end_id or span.id].host for span in late)
        return [*resets, self._describe(_Change(late, is_end=True), previous=late if resets else ())]

    def trace_pending_resets(self, nodeids: Iterable[int]) -> list[Crumb]:
        """Return the chain that has led to the expiry of the watchdogs that are about to reset these nodes."""
        resets = self._spans.list_pending_resets(nodeids, self._now_ns)
        return self._trace(_Change(resets)) if resets else []

    def trace_latest_change(self, latest_step: Step | None) -> list[Crumb]:
        """Return the trail between two steps, where the newest problem might not have had a step yet."""
        unshown = [span for span in self._spans.list_problems(self._now_ns) if span.row.tile]
        if latest_step is not None:
            unshown = [span for span in unshown if span.id > latest_step.moment.event_id]
        if not unshown:
            return self.trace_ongoing_problem(latest_step)
        return self._trace(_Change([max(unshown, key=attrgetter("id"))]))

    def trace_ongoing_problem(self, latest_step: Step | None) -> list[Crumb]:
        """Return the trail of the latest cascade step, as long as any problem is ongoing."""
        return self.trace_step(latest_step) if self._spans.list_problems(self._now_ns) else []

    def trace_unaffected_token(self) -> list[Crumb]:
        """Return the chain that has blocked pmxcfs on the node that has just passed the token on."""
        assert self._state.visit is not None
        blocked = self._spans.get_current(self._state.visit.node, Part.PMXCFS)
        assert blocked is not None
        return [*self._trace(_Change([blocked])), Crumb("the token keeps moving")]

    def trace_phase(self) -> list[Crumb]:
        """Return the current phase, preceded by the chain of an ongoing token timeout or by the earlier phases."""
        assert self._state.last_event is not None
        node = self._state.nodes[self._state.last_event.node]
        phase = node.state.lower() if node.state in FORMING_STATES else _FINAL_PHASE
        if timeouts := select_spans(self._spans.list_problems(self._now_ns), State.TOKEN_TIMEOUT):
            return [*self._trace(_Change(timeouts)), Crumb(phase)]
        earlier_phases = _PHASES[: _PHASES.index(phase)]
        return [*map(Crumb, earlier_phases), Crumb(phase)]

    def trace_outcome(self, step: Step) -> list[Crumb]:
        """Return the chain that led to the worst effect, or [] if there were several faults."""
        start_id = step.experiment.start_id if step.experiment else 0
        periods = condense_stops(self._spans, list_periods(self._spans, self._now_ns), self._now_ns)
        effects = [period for period in periods if period.id >= start_id and period.row.tile and period.is_outcome]
        worst = min(effects, key=lambda period: period.rank, default=None)
        if worst is None:
            return []
        if step.experiment and step.experiment.list_candidate_faults(self._spans, self._now_ns):
            return []
        return self._trace(_Change([self._spans[effect.id] for effect in effects if effect.fact == worst.fact]))

    def _trace(self, last: _Change) -> list[Crumb]:
        """Return the entries from the root cause of a change to the change itself."""
        chain = [last]
        while (cause := self._find_cause(chain[0])) and not self._is_undone(cause):
            chain.insert(0, cause)
        root = chain[0]
        # A state without a tile only restates its cause.
        shown = [change for change in chain if change is root or change is last or change.tile or self._recurs(change)]
        crumbs = [self._describe(root)]
        for cause, effect in pairwise(shown):
            if other := self._describe_other_root(cause, effect):
                crumbs[-1] = crumbs[-1]._replace(other_root=other)
                crumbs.append(self._describe(effect))
            else:
                crumbs.append(self._describe(effect, previous=cause.spans))
        # Merge identical adjacent entries, because a state can follow from an earlier period of the same state.
        crumbs = [next(repeats) for text, repeats in groupby(crumbs, lambda crumb: crumb.text) if text]
        if len(crumbs) > 1 and self._has_several_faults():
            crumbs[0] = crumbs[0]._replace(is_likely=True)
        return crumbs

    def _has_several_faults(self) -> bool:
        """Return whether the latest experiment has several faults. Those that affect only one packet don't count."""
        experiment = self._state.experiment or next(reversed(self._state.ended_experiments), None)
        faults = experiment.list_candidate_faults(self._spans, self._now_ns) if experiment else []
        actions = [fault.intervention for fault in faults if fault.intervention]
        return sum(not get_action_row(action).is_brief for action in actions) > 1

    def _is_undone(self, change: _Change) -> bool:
        """Return whether a change is a recovery from a state that has since returned, and so explains nothing now."""
        ongoing = {(span.key, span.state) for span in self._spans.list_problems(self._now_ns)}
        return change.is_end and any((span.key, span.state) in ongoing for span in change.spans)

    def _recurs(self, change: _Change) -> bool:
        """Return whether a state that has a `recurring_label` has begun again soon after it ended."""
        span = change.spans[0]
        if change.is_end or not span.row.recurring_label:
            return False
        for earlier in select_spans(self._spans, span.state):
            if earlier.key != span.key or earlier.end_ns is None or earlier.next_state is span.state:
                continue
            has_just_ended = 0 <= span.start_ns - earlier.end_ns <= span.row.lookback
            if has_just_ended and earlier.is_notable(earlier.end_ns):
                return True
        return False

    def _find_cause(self, change: _Change) -> _Change | None:
        """Return the most direct cause of a change, or None.

        For a recovery without a known cause, return the start of the problem.
        """
        if not change.is_end:
            causes = _select_last_fact(self._list_causes(*change.spans))
            return _Change(causes) if causes else None
        if repairs := [self._spans[repair] for span in change.spans for repair in span.ended_by]:
            return _Change(_select_last_fact(repairs))
        recovered = [cause for span in change.spans for cause in _select_last_fact(self._list_recovered_causes(span))]
        shared = self._spans.mark_too_late(self._find_shared_recovery(recovered), self._now_ns)
        in_time = [span for span in shared if not span.is_too_late]
        return _Change(in_time or shared, is_end=True) if shared else _Change(change.spans)

    def _find_shared_recovery(self, recovered: list[Span]) -> list[Span]:
        """Follow recoveries back until they have the same state. Return [] if they never do."""
        if len(collect_states(recovered)) <= 1:
            return recovered
        *others, latest = sorted(recovered, key=attrgetter("end_id"))
        earlier = _select_last_fact(self._list_recovered_causes(latest))
        return self._find_shared_recovery(others + earlier) if earlier else []

    def _list_recovered_causes(self, span: Span) -> list[Span]:
        """Return the causes that recovered before `span` ended. Omit any recovery that the trail can't explain."""
        lasting_causes = filterfalse(span.is_triggered_by, self._list_causes(span))
        causes = (skip_transition(self._spans, cause) for cause in lasting_causes)
        end_id = span.end_id or 0
        recovered = (cause for cause in causes if cause.has_recovered and (cause.end_id or 0) < end_id)
        return list(filter(self._can_explain_recovery, recovered))

    def _can_explain_recovery(self, span: Span) -> bool:
        return bool(span.row.end_tile or span.ended_by or self._list_recovered_causes(span))

    def _list_causes(self, *spans: Span) -> list[Span]:
        """Return the causes of `spans`, ending with the most direct one, which is usually the latest."""
        links = [(span, self._spans[cause]) for span in spans for cause in span.causes]
        links.sort(key=lambda link: _measure_directness(*link))
        return [cause for _, cause in links]

    def _describe_other_root(self, cause: _Change, effect: _Change) -> str:
        """Return the text for the other faults that have contributed to an effect, or ""."""
        if cause.is_end or effect.is_end:
            return ""
        shown_roots = collect_roots(cause.spans)
        others = [self._spans[root] for root in sorted(collect_roots(effect.spans) - shown_roots)]
        if not others:
            return ""
        texts = [self._describe(_Change([self._spans[root]])).text for root in shown_roots]
        other_texts = dict.fromkeys(self._describe(_Change([other])).text for other in others)
        return " + ".join(text for text in other_texts if text and text not in texts)

    def _describe(self, change: _Change, previous: Sequence[Span] = ()) -> Crumb:
        """Return the entry for a change. `previous` contains the spans of the previous entry."""
        span = change.spans[0]
        if span.intervention is not None:
            is_fault = any(span.id in problem.roots for problem in self._spans.list_problems(self._now_ns))
            texts = (self._describe_action(self._spans.list_simultaneous_actions(each)) for each in change.spans)
            return Crumb(" + ".join(dict.fromkeys(texts)), Severity.WARNING if is_fault else Severity.INFO)
        wording = span.row.recurring_label if self._recurs(change) else change.wording
        fill = partial(fill_wording, wording, change.spans, self._name_nodes, self._now_ns, duration="")
        text = fill()
        subjects = (cause.subject for cause in previous)
        has_same_nodes = collect_nodes(change.spans) == {nodeid for nodeid, _ in subjects}
        short_text = fill(who="") if has_same_nodes else ""
        if change.is_too_late and has_same_nodes:  # The long chain before it needs the room for its root cause.
            short_text = fill_wording(wording.removeprefix("{who} "), change.spans, self._name_nodes, self._now_ns)
        state = None if change.is_end or span.has_recovered else span.state
        if span.is_inferred:
            text = _mark_as_inferred(text)
            short_text = _mark_as_inferred(short_text)
        if change.is_too_late:
            text = mark_too_late(text)
            short_text = mark_too_late(short_text)
        return Crumb(text, change.severity, short_text, state=state)

    def _describe_action(self, spans: Sequence[Span]) -> str:
        action = spans[0].intervention
        assert action is not None
        if is_normal_operation(action):
            return ""
        if len(spans) > 1:
            action = apply_to_nodes(action, sorted(collect_nodes(spans)))
        return " ".join(describe_action_tile(action, self._name_nodes))

    # Writes

    def trace_write(self, focus: Focus) -> list[Crumb]:
        """Return the stages that the current write has reached, or [] if a later action has superseded it."""
        state = self._state
        write = find_current_write(state)
        if write is None or not focus.shows_cache_and_disk or is_background(state, write):
            return []
        has_later_action = write.is_finished and write.finished_ns < state.last_intervention_ns
        is_superseded = has_later_action and state.write_step is None
        return [] if is_superseded else list(self._iter_write_stages(write))

    def trace_remaining_write(self, focus: Focus) -> list[Crumb]:
        """Return the stages of the current write, or [] if its file has changed since then."""
        write = find_current_write(self._state)
        if write is not None and any(is_overwritten(self._state, write, nodeid) for nodeid in self._state.nodes):
            return []
        return self.trace_write(focus)

    def _iter_write_stages(self, write: WriteProgress) -> Iterator[Crumb]:
        yield Crumb(f"write on {format_node(self._state, write.node)}")
        if any(lost.write == write.write for lost in self._state.files.lost_writes):
            yield from (Crumb("OK"), Crumb("lost", Severity.FAULT))
            return
        yield from self._iter_sending(write)
        # A change can still reach the other nodes and their disks after its client has failed.
        record = self._state.write_step
        is_advancing = record is not None and record.stage is not WriteStage.FINISHED
        if write.failed and not is_advancing:
            yield Crumb("the client gets no OK", Severity.FAULT)
        else:
            yield from self._iter_storing(write)

    def _iter_sending(self, write: WriteProgress) -> Iterator[Crumb]:
        if not write.changes:
            return
        change = write.changes[-1]
        if change.is_ordered:
            yield Crumb("multicast")
            yield from self._iter_loss(change)
        elif change.is_queued and not write.failed:
            yield Crumb("send queue")

    def _iter_storing(self, write: WriteProgress) -> Iterator[Crumb]:
        is_rejected = any(change.failed and change.applied for change in write.changes)
        effective_changes = write.list_effective_changes()
        if is_rejected or not effective_changes:
            return
        change = effective_changes[-1]
        nodes = self._state.nodes
        if in_ram := sorted(nodeid for nodeid in change.applied if not nodes[nodeid].is_powered_off):
            yield Crumb(f"in RAM on {self._name_nodes(in_ram)}")
        if change.durable:
            yield Crumb(f"on disk on {self._name_nodes(sorted(change.durable))}", Severity.HEALTHY)
        elif any(is_only_cached(change, node) for node in nodes.values()):
            yield Crumb("OK, but not on disk yet" if write.succeeded else "not on disk yet")

    def _iter_loss(self, change: FileOperationProgress) -> Iterator[Crumb]:
        message = self._state.multicasts.messages.get((change.ring_id, change.seq))
        if message is not None and message.missed_by:
            yield Crumb(f"lost on its way to {self._name_nodes(sorted(message.missed_by))}", Severity.WARNING)
            if message.was_resent:
                yield Crumb("resent")

    # Resyncs

    def trace_resync(self, focus: Focus) -> list[Crumb]:
        """Return the stages of the synchronization that is bringing a node up to date."""
        sync = self._state.find_resync(self._now_ns) if Layer.SYNC in focus.layers else None
        return [] if sync is None else list(self._iter_resync_stages(sync))

    def _iter_resync_stages(self, sync: FileSync) -> Iterator[Crumb]:
        state = self._state
        yield Crumb("versions differ")
        if not sync.is_decided(state.nodes):
            return
        leader = format_node(state, sync.leader)
        yield Crumb(f"{leader} leads (highest version)", short_text=f"{leader} leads")
        if ProtocolRule.STATE_TRANSFER in state.missing_rules:
            yield Crumb("nothing is sent", Severity.FAULT)
        elif count := sync.update_count:
            entries = f"{count} {'entry' if count == 1 else 'entries'}"
            yield Crumb(f"{leader} sends only what differs: {entries}", short_text=f"{leader} sends {entries}")
        if updated := sync.list_updated(state.nodes, is_simulated=state.is_simulated):
            # This isn't always good news, because the leader can lack changes that these nodes had.
            yield Crumb(f"{self._name_nodes(updated)} {pluralize(updated, 'matches', 'match')} {leader}")

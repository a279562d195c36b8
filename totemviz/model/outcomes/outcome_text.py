"""Builds the text of an outcome: the results of the user's actions, the worst effect, and what has changed.

An outcome ends a recording or an experiment.
"""

from collections.abc import Iterator, Sequence
from itertools import chain, groupby

from totemviz.events.actions import ActionTopic, count_test_messages, is_repair
from totemviz.events.events import EventId, Intervened
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.formatting import format_count, format_duration, format_seconds, join_clauses, join_with_and, pluralize
from totemviz.model.narration.cause_text import describe_actions, describe_faults, list_causes
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import get_window_size
from totemviz.model.narration.message_text import list_test_texts
from totemviz.model.outcomes.recorded_downtime import describe_ring
from totemviz.model.outcomes.summary import summarize
from totemviz.model.outcomes.survival_text import describe_absent_ha, describe_qdevice_rescue
from totemviz.model.outcomes.timeout_text import explain_timeouts
from totemviz.model.outcomes.verdict import NO_VERDICT_TEXT, VerdictText
from totemviz.model.outcomes.verdict_text import describe_observation
from totemviz.model.outcomes.write_outcome_text import describe_competing_writes, describe_slowdown
from totemviz.model.spans.periods import (
    collect_nodes,
    collect_roots,
    group_by_state,
    has_harmless_timeout,
    is_serious,
    list_periods,
    select_spans,
)
from totemviz.model.spans.planned_stops import condense_stops
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.durability import is_overwritten
from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus, check_guarantees
from totemviz.model.state.queries.settling import list_erratic_faults, measure_observation_s
from totemviz.model.state.records.deliveries import Message
from totemviz.model.state.records.experiment import Experiment
from totemviz.model.state.records.writes import WriteProgress
from totemviz.model.steps.step import Step, is_normal_operation
from totemviz.protocols.pmxcfs.linux_errno import strerror
from totemviz.units import MS, SECOND

_RESENT_PACKETS = {State.MESSAGE_RESENT: "message", State.TOKEN_RESENT: "token"}
_MIN_CAUSE_NS = 5 * SECOND
_COVERED_STATES = (*_RESENT_PACKETS, State.WRITE_FAILED, State.WRITE_MISSED, State.GUEST_MIGRATED)
"""The states that the sentences about packets, writes, and guests already cover."""


def describe_outcome(state: ClusterState, step: Step, repeats: VerdictText = NO_VERDICT_TEXT) -> list[str]:
    """Return sentences that summarize the step's experiment, or the whole recording if there is no experiment.

    `repeats` describes the repeats of a close call.
    """
    now_ns = step.moment.time_ns
    experiment = step.experiment
    phraser = Phraser.with_labels(state, now_ns)
    periods = list_periods(state.spans, now_ns)
    if experiment is None:
        sentences = _describe_recording(state, step, periods, phraser)
    else:
        clauses = _Outcome(state, experiment, periods, phraser).list_clauses()
        observation = "" if experiment.is_brief else describe_observation(measure_observation_s(state, now_ns))
        sentences = repeats.surround(observation, [phraser.to_sentence(clause) for clause in clauses if clause])
    first, *rest = sentences
    return [first if step.is_slide else f"Outcome: {first}", *rest]


def _describe_recording(state: ClusterState, step: Step, periods: list[Span], phraser: Phraser) -> list[str]:
    periods = condense_stops(state.spans, periods, phraser.now_ns)
    ring = describe_ring(state, step, phraser)
    sentences = [*_summarize_recording(state, periods, phraser), *ring]
    is_uneventful = not any(period.is_outcome and not period.status.is_requested for period in periods)
    if not sentences or (is_uneventful and not ring):
        sentences.insert(0, "No incident was recognized.")
    total = state.deliveries.sent_count
    if total and not state.new_memberships and not any(period.is_unplanned_problem for period in periods):
        sentences.append(f"The capture shows {format_count(total, 'message')}.")
    return sentences


def _summarize_recording(state: ClusterState, periods: list[Span], phraser: Phraser) -> list[str]:
    """Summarize the periods. Resends are mentioned only if nothing serious went wrong."""
    unplanned = [period for period in periods if not period.is_planned]
    resends = _describe_resends(unplanned)
    if not resends or any(is_serious(period) and period.is_outcome for period in unplanned):
        return summarize(state.spans, periods, phraser)
    others = [period for period in unplanned if period.status.part is not Part.TOKEN]
    return [*summarize(state.spans, others, phraser), f"{resends}."]


def _describe_resends(periods: Sequence[Span]) -> str:
    """Return a clause about the kinds of packets that were resent, or "" if there were none."""
    resent = []
    for state, noun in _RESENT_PACKETS.items():
        if resends := select_spans(periods, state):
            resent.append(pluralize(resends, f"a lost {noun}", f"lost {noun}s"))
    if not resent:
        return ""
    clause = f"Totem resent {join_with_and(resent)}"
    is_inferred = any(period.is_inferred for period in select_spans(periods, *_RESENT_PACKETS))
    return f"{clause} (inferred)" if is_inferred else clause


def _is_effect(period: Span) -> bool:
    """Return whether a period can be reported as an effect. A state without a `tile` only restates an action."""
    return period.is_outcome and period.row.tile is not None and period.state not in _COVERED_STATES


def _is_hidden_cause(group: Sequence[Span]) -> bool:
    """Return whether a group is a cause that isn't obvious, and that lasted long enough to explain something."""
    row = group[0].row
    is_brief = all(span.end_ns is not None and span.get_duration_ns(span.end_ns) < _MIN_CAUSE_NS for span in group)
    return row.is_hidden_cause and (row.is_moment or not is_brief)


def leaves_cause_open(state: ClusterState, now_ns: int, experiment: Experiment) -> bool:
    """Return whether the outcome of an experiment lists several faults instead of naming the cause of its effects."""
    periods = list_periods(state.spans, now_ns)
    return bool(_Outcome(state, experiment, periods, Phraser.with_labels(state, now_ns)).candidate_faults)


class _Outcome:
    """Describes one experiment.

    Attributes:
        candidate_faults: The faults that might have caused the effects, or [] unless there are several.
    """

    def __init__(self, state: ClusterState, experiment: Experiment, periods: list[Span], phraser: Phraser) -> None:
        self._state = state
        self._log = state.spans
        self._experiment = experiment
        self._phraser = phraser
        self._periods = periods
        """The periods of the whole run."""
        self._spans = [span for span in state.spans if span.id >= experiment.start_id]
        self._new_periods = [period for period in periods if period.id >= experiment.start_id]
        """The periods that began during the experiment."""
        self._effects = group_by_state(filter(_is_effect, self._new_periods))
        """A group of periods for each effect, starting with the worst."""
        self._problems = state.spans.list_problems(phraser.now_ns)
        """The problems that are still ongoing."""
        self._actions = [(span, span.intervention) for span in self._spans if span.intervention]
        self._remedies = [span for span, action in self._actions if self._is_remedy(span, action)]
        """The actions that have ended a problem."""
        self.candidate_faults = experiment.list_candidate_faults(state.spans, phraser.now_ns) if self._effects else []

    def list_clauses(self) -> list[str]:
        """Return the clauses, some of which can be empty."""
        requests = [
            *describe_competing_writes(self._state, self._experiment, self._phraser),
            *self._describe_writes(),
            *self._describe_messages(),
        ]
        named = self._choose_effects()
        results = [*self._describe_candidate_faults(), *self._describe_remedies(named), *self._describe_effects(named)]
        if self._experiment.is_brief:
            clauses = [*requests, *results, *self._describe_minor_effects(), *self._describe_replicas()]
            return clauses or ["nothing failed"]
        if not named:
            if not results:
                results.append(self._describe_survival())
            results += self._describe_minor_effects()
        return [
            *requests,
            *results,
            *explain_timeouts(self._state, self._new_periods),
            *self._describe_harmless_timeout(named),
            *self._explain_survival(named),
            *self._describe_shutdowns(),
            *self._describe_moves(),
            *self._describe_ending(named),
            *self._describe_replicas(),
            *self._describe_dormant_faults(),
        ]

    def _is_remedy(self, span: Span, action: Intervened) -> bool:
        """Return whether an action has forced quorum, or is a repair after which a problem has ended."""
        if action.action == "expected_votes":
            return span.node in collect_nodes(select_spans(self._new_periods, State.QUORUM_FORCED))
        return is_repair(action) and bool(self._list_solved_problems(span.id))

    def _list_solved_problems(self, event_id: EventId) -> list[Span]:
        """Return the problems that existed at an event and have since been resolved."""
        recovered = (period for period in self._periods if period.has_recovered)
        return [period for period in recovered if period.end_id is not None and period.id < event_id < period.end_id]

    # The user's actions

    def _describe_writes(self) -> Iterator[str]:
        writes = [write for write in self._state.writes.values() if write.started_ns >= self._experiment.start_ns]
        failed = [write for write in writes if write.failed]
        if not failed and ActionTopic.WRITE not in self._experiment.topics:  # The write was only part of a command.
            return
        if len(writes) == 1:
            yield f"the {self._describe_write(writes[0])}"
        elif failed:
            yield f"{len(failed)} of {len(writes)} writes failed"
            if survivor := next(filter(WriteProgress.list_durable_nodes, failed), None):
                yield f"a {self._describe_write(survivor)}"
        elif hanging := [write for write in writes if not write.is_finished]:
            yield f"a {self._describe_write(hanging[0])}"
        elif writes:
            yield f"the last {self._describe_write(max(writes, key=WriteProgress.get_version))}"

    def _describe_write(self, write: WriteProgress) -> str:
        """Return a clause that gives the result of a write and the disks that have the change.

        The clause has no leading article, so that the caller can add one.
        """
        subject = f"write on {self._phraser.name_nodes([write.node])}"
        nodeids = [nodeid for nodeid in write.list_durable_nodes() if not is_overwritten(self._state, write, nodeid)]
        disks = f"the {pluralize(nodeids, 'disk', 'disks')} of {self._phraser.name_nodes(nodeids)}"
        if not write.is_finished:
            return f"{subject} hasn't returned"
        if write.failed:
            failure = f"{subject} failed ({strerror(write.result)})" if write.result else f"{subject} failed"
            return f"{failure}, but its change survived on {disks}" if nodeids else failure
        returned = f"{subject} returned after {format_duration(write.finished_ns - write.started_ns)}"
        if nodeids:
            return f"{returned}, and is now on {disks}"
        if any(is_overwritten(self._state, write, nodeid) for nodeid in self._state.nodes):
            return f"{returned}, but the file has changed since then"
        return f"{returned}, but it isn't on any disk"

    def _describe_messages(self) -> Iterator[str]:
        sent_count = sum(count_test_messages(action) for _, action in self._actions)
        if not sent_count:
            return
        delivered = self._experiment.delivered
        nodeids = [nodeid for nodeid in self._state.nodes if delivered.get(nodeid, 0) >= sent_count]
        who = self._phraser.name_nodes(nodeids) if nodeids else "no node"
        if sent_count == 1:
            yield f"{who} delivered the message"
        elif nodeids:
            messages = f"all {sent_count} messages" if self._experiment.burst else "all of your messages"
            yield f"{who} delivered {messages}{self._describe_order(nodeids, sent_count)}"
        else:
            yield f"no node delivered more than {max(delivered.values(), default=0)} of the {sent_count} messages"
        if (burst := self._experiment.burst) and self._experiment.test_packets and self._experiment.is_brief:
            fcc = f"fcc peaked at {burst.peak_fcc} of {get_window_size(self._state)} packets"
            yield f"they filled {format_count(self._experiment.test_packets, 'packet')}"
            yield f"{fcc}, and backlog at {burst.peak_backlog}"

    def _describe_order(self, nodeids: list[int], sent_count: int) -> str:
        """Return a phrase about the order of the last `sent_count` test messages, or "" if it can't be compared."""
        if len(nodeids) < 2:
            return ""
        if self._state.deliveries.conflict is None:
            return " in the same order"
        # The conflict might be about other messages, and only the latest deliveries are remembered.
        orders = {_list_test_deliveries(self._state, nodeid)[-sent_count:] for nodeid in nodeids}
        if any(len(order) < sent_count for order in orders):
            return ""
        return " in the same order" if len(orders) == 1 else ", but not in the same order"

    def _describe_candidate_faults(self) -> Iterator[str]:
        if self.candidate_faults:
            yield describe_faults(self.candidate_faults, self._phraser, self._periods)

    def _describe_remedies(self, named: Sequence[Sequence[Span]]) -> Iterator[str]:
        """Yield a clause that describes what the remedies achieved.

        A remedy that caused one of the effects in `named` is omitted, because it is reported with that effect.
        """
        harmful = collect_roots(chain(*named))
        remedies = [remedy for remedy in self._remedies if remedy.id not in harmful]
        if not remedies:
            return
        clause = describe_actions(remedies, self._phraser)
        remedy_ids = {remedy.id for remedy in remedies}
        repaired_roots = collect_roots(period for period in self._periods if remedy_ids.intersection(period.ended_by))
        # An intermittent fault might never have led to fencing, so don't claim that its repair prevented fencing.
        repaired_roots -= collect_roots(period for period in self._periods if period.row.is_erratic)
        forced_nodes = collect_nodes(select_spans(self._new_periods, State.QUORUM_FORCED))
        solved = chain.from_iterable(map(self._list_solved_problems, remedy_ids))
        saved_nodes = set()
        for countdown in select_spans(solved, State.WATCHDOG_OVERDUE):
            if countdown.node in forced_nodes or repaired_roots.intersection(countdown.roots):
                saved_nodes.add(countdown.node)
        fences = select_spans(self._new_periods, State.FENCED)
        saved_nodes -= collect_nodes(fences)
        if saved_nodes:
            yield f"{clause}, and {self._phraser.name_nodes(sorted(saved_nodes))} avoided being fenced"
        elif repaired_roots & collect_roots(fences):
            yield f"{clause}, but that didn't prevent fencing"
        else:
            yield clause

    # Effects

    def _choose_effects(self) -> list[list[Span]]:
        """Return the effects to report.

        These are any failed commands, the worst effect, any fencing or guest downtime, and the worst effect that has a
        different root cause. With several faults, the screen shows no chain of causes, so the worst intermediate cause
        that isn't obvious is reported too.
        """
        if not self._effects:
            return []
        worst, *others = self._effects
        named = [group for group in others if group[0].row.is_refusal]
        named.append(worst)
        named += [group for group in others if group[0].state in (State.FENCED, State.GUEST_DOWN)]
        if worst[0].state is State.TOKEN_TIMEOUT:  # The timeout outranks a brief removal. Report both.
            named += [group for group in others if group[0].state is State.REMOVED]

        known_roots = collect_roots(chain(*named))
        for group in self._effects:
            is_important = is_serious(group[0]) or _is_hidden_cause(group)
            if is_important and collect_roots(group) - known_roots:
                named.append(group)
                break
        if self.candidate_faults:
            hidden_causes = [group for group in others if _is_hidden_cause(group) and group not in named]
            named += hidden_causes[:1]
        return named

    def _describe_effects(self, groups: Sequence[Sequence[Span]]) -> Iterator[str]:
        """Yield a clause for each set of root causes. The cause is named only if there is just one candidate."""
        for _, related in groupby(groups, collect_roots):
            first, *others = related
            effects = join_clauses([self._phraser.describe_fully(first), *map(self._phraser.describe, others)])
            causes = [] if self.candidate_faults else list_causes(self._log, first, self._phraser, self._periods)
            is_explained = len(causes) == 1 and not first[0].row.is_refusal  # A refusal already names its command.
            yield f"because {causes[0]}, {effects}" if is_explained else effects

    def _describe_harmless_timeout(self, named: Sequence[Sequence[Span]]) -> Iterator[str]:
        timeouts = select_spans(self._new_periods, State.TOKEN_TIMEOUT)
        fences = select_spans(self._new_periods, State.FENCED)
        if timeouts and not fences and has_harmless_timeout(self._spans):
            noun = "member" if select_spans(self._problems, State.REMOVED, State.SEPARATED) else "node"
            clause = f"every {noun} answered in time"
            yield f"{clause}, so none was removed" if timeouts in named else f"the token timed out, but {clause}"

    def _describe_survival(self) -> str:
        has_failure = any(map(is_serious, self._problems + self._new_periods))
        elapsed = format_seconds(self._phraser.now_ns - self._experiment.start_ns)
        faults = [span for span, action in self._actions if not is_normal_operation(action)]
        clauses = [describe_actions(faults, self._phraser)] if faults else []
        clauses.append(f"nothing {'else ' if has_failure else ''}failed in {elapsed}")
        return ", and ".join(clauses)

    def _explain_survival(self, named: Sequence[Sequence[Span]]) -> Iterator[str]:
        since_ns = self._experiment.start_ns
        is_about_links = bool(named) and named[0][0].status.part is Part.KNET
        if rescue := describe_qdevice_rescue(self._state, self._periods, since_ns, self._phraser):
            yield rescue
        elif is_about_links and not any(map(is_serious, self._problems + self._new_periods)):
            yield "no node lost quorum"
        yield describe_absent_ha(self._state, self._periods, since_ns, self._phraser) or self._describe_arming()

    def _describe_arming(self) -> str:
        """Return a clause about the state of HA if the experiment has disarmed or armed it."""
        latest = select_spans(self._periods, State.HA_DISARMED)[-1:]
        if not latest or (latest[0].end_id or latest[0].id) < self._experiment.start_id:
            return ""
        return self._phraser.describe_end(latest) if latest[0].end_id else "HA is now disarmed"

    def _describe_minor_effects(self) -> Iterator[str]:
        experiment = self._experiment
        countdowns = select_spans(self._new_periods, State.WATCHDOG_OVERDUE)
        yield from map(self._phraser.describe, group_by_state(countdowns))
        if resends := _describe_resends(self._new_periods):
            yield resends
        if slowdown := describe_slowdown(experiment, self._periods):
            yield slowdown
        elif experiment.slowest_hop_ns >= MS:
            timeout_ns = min(node.token_ms for node in self._state.nodes.values()) * MS
            hop = format_duration(experiment.slowest_hop_ns)
            yield f"the token's slowest hop took {hop}, and its timeout is {format_duration(timeout_ns)}"

    # The final state

    def _describe_shutdowns(self) -> Iterator[str]:
        if ongoing := [span for span in select_spans(self._periods, State.SHUTTING_DOWN) if span.end_ns is None]:
            yield self._phraser.describe(ongoing)

    def _describe_moves(self) -> Iterator[str]:
        """Describe the guests that have moved since the experiment began, or since a fault that it repaired."""
        start_id = self._experiment.start_id
        since_id = min(collect_roots(self._list_solved_problems(start_id)), default=start_id)
        guests = [span for span in self._log if span.status.part is Part.GUEST and not span.row.is_moment]
        # A guest's only peer is the node on which it runs.
        old_nodes = {span.key: span.status.peers for span in guests if span.id < since_id}
        running = [span for span in select_spans(guests, State.OK) if span.end_ns is None]
        moved = [span for span in running if span.key in old_nodes and span.status.peers != old_nodes[span.key]]
        if moved:
            moved_before_experiment = moved[-1].id < start_id
            verb = "{stays|stay}" if moved_before_experiment else "now {runs|run}"
            yield self._phraser.fill("{name} " + verb + " on {peers}", moved)

    def _describe_dormant_faults(self) -> Iterator[str]:
        """Yield clauses that explain what would reveal the faults that have had no serious effect yet."""
        harm = [span for group in self._effects for span in group if is_serious(span)]
        stopped_nodes = collect_nodes(select_spans(self._new_periods, State.OFF, State.FENCED))
        dormant = (period for period in self._new_periods if period.row.dormant and not period.ended_by)
        for group in group_by_state(dormant):
            is_tested = collect_roots(group) & collect_roots(harm)
            is_disk_of_stopped_node = group[0].status.part is Part.DISK and group[0].node in stopped_nodes
            if not is_tested and not is_disk_of_stopped_node:
                yield self._phraser.fill(group[0].row.dormant, group)
        if not self._effects and any(action.action == "set_timeout" for _, action in self._actions):
            yield "a lost token or a failed node would test the timeouts"

    def _describe_ending(self, named: Sequence[Sequence[Span]]) -> Iterator[str]:
        """Yield a clause about the final state, such as the worst remaining effect.

        If an intermittent fault is active, the final state is a matter of chance, so there is no clause. If there are
        several faults, the intermittent fault might be harmless, so the clause is kept.
        """
        has_failed = any(group[0].row.severity is Severity.FAULT for group in named)
        if not has_failed and not any(is_repair(action) for _, action in self._actions):
            return
        named_problems = {(span.state, span.key) for span in chain(*named)}
        # A hung write is already reported.
        effects = [span for span in self._problems if _is_effect(span) and span.state is not State.WRITE_SLOW]
        unnamed_states = {span.state for span in effects if (span.state, span.key) not in named_problems}
        remaining = group_by_state(span for span in effects if span.state in unnamed_states)
        is_intact = not self._problems and not self._list_broken_guarantees()
        if list_erratic_faults(self._state, self._phraser.now_ns) and not self.candidate_faults:
            return
        if remaining:
            yield f"at the end, {self._phraser.describe(remaining[0])}"
        elif is_intact and (has_failed or self._remedies):
            yield "the cluster has recovered"

    def _describe_replicas(self) -> Iterator[str]:
        if Guarantee.SAME_FILES in self._list_broken_guarantees():
            yield "the replicas of /etc/pve differ"

    def _list_broken_guarantees(self) -> list[Guarantee]:
        verdicts = check_guarantees(self._state)
        return [guarantee for guarantee, verdict in verdicts.items() if verdict.status is GuaranteeStatus.BROKEN]


def _list_test_deliveries(state: ClusterState, nodeid: int) -> tuple[Message, ...]:
    """Return the multicast of each test message that a node has delivered recently, in the order of delivery."""
    messages = (item for _, item in state.deliveries.list_deliveries(nodeid) if isinstance(item, Message))
    return tuple(message for message in messages for _ in list_test_texts(message.contents))

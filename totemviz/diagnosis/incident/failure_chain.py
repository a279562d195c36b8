"""Selection of the main failure in a diagnosis, with its causes, its effects, and the recoveries from them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.diagnosis.incident.diagnosis import Diagnosis, is_same_incident
from totemviz.diagnosis.incident.finding import Finding, FindingCategory
from totemviz.diagnosis.incident.time_windows import REACTION_S, SAME_MOMENT_S
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.units import SECOND

_NODE_LOSSES = ("node_vanished", "corosync_gave_up")
_ABSENCES = (
    *_NODE_LOSSES,
    "split",
    "node_left_in_order",
    "process_not_scheduled",
    "fenced_by_watchdog",
    "node_crashed",
)
_CERTAIN_PARTITIONS = ("smaller", "majority_continued", "halves_running")
_CASES_WITH_REJOIN = ("kept_running", "rejoined_immediately", "corosync_restart")


class IncidentChain(NamedTuple):
    """The main failure of an incident with its causes and effects, which the summary describes.

    Attributes:
        worst: The most severe failure. If nothing failed, this is the first fault that isn't harmless.
        cause: The first finding in the chain that led to the failure, followed by the others of its kind that
            contributed. It is empty if no cause is known.
        effects: The most severe failures of the incident, in groups of one kind each.
        is_explained: Whether the logs show why the failure happened.
    """

    worst: Finding
    cause: list[Finding]
    effects: list[list[Finding]]
    is_explained: bool

    @property
    def groups(self) -> list[list[Finding]]:
        """The cause, if there is one, and the effects, in time order. A fault can be logged seconds late."""
        return sorted(
            filter(None, [self.cause, *self.effects]),
            key=lambda group: min(each.began_ns for each in group) - group[0].type.is_fault * REACTION_S * SECOND,
        )

    @property
    def first(self) -> Finding:
        """The finding with which the incident began."""
        return min(self.groups[0], key=lambda finding: finding.began_ns)


def build_incident_chain(diagnosis: Diagnosis) -> IncidentChain | None:
    """Return the worst failure in a diagnosis with its causes and effects, or None if nothing serious happened.

    Only past events count. Findings from command output, which describe the current state, are ignored.
    """
    graph, events = diagnosis.graph, [finding for finding in diagnosis.events if not finding.is_current]
    failures = [finding for finding in events if finding.type.category is FindingCategory.FAILURE]
    if not failures:
        harmful = (finding for finding in events if finding.type.is_fault and not finding.type.is_harmless_alone)
        roots = [finding for finding in harmful if not (diagnosis.verdict or graph.is_consequence(finding))]
        return IncidentChain(roots[0], [], _group_by_kind(roots), True) if roots else None
    failures = [finding for finding in failures if graph.find_superseding(finding) is None] or failures
    worst = min(failures, key=lambda finding: (finding.type.rank, finding.time_ns))
    steps = [step for step in graph.trace_causes(worst)[:-1] if not step.is_current]
    related = [
        finding
        for finding in failures
        if finding is worst
        or (is_same_incident(finding, worst) and (worst.type.is_symptom or not finding.type.is_symptom))
        # An earlier failure that was over when the worst one began has a sentence of its own.
        if finding.kind == worst.kind
        or finding.time_ns >= min(step.began_ns for step in (*steps, worst))
        or finding in steps
        or diagnosis.history.find_full_ring(finding.time_ns, worst.began_ns) is None
    ]
    faults = [step for step in steps if step.type.category is FindingCategory.CAUSE]
    root = next((step for step in (*faults, *steps) if step in (*faults, *related)), None)
    # The same fault can hit several nodes at once, as when their switch fails.
    candidates = [cause for step in (*steps, worst) for cause in graph.find_causes(step)] if faults else related
    cause = (
        []
        if root is None
        else [
            root,
            *(
                other
                for other in dict.fromkeys(candidates)
                if other.kind == root.kind and other is not root and not other.is_current
            ),
        ]
    )
    others = [finding for finding in related if root is None or finding.kind != root.kind]
    effects = _select_effects(diagnosis, cause, others)
    is_explained = bool(faults) or worst.is_explained
    return IncidentChain(worst, cause, effects, is_explained)


def _select_effects(diagnosis: Diagnosis, cause: list[Finding], failures: list[Finding]) -> list[list[Finding]]:
    """Return the two most severe kinds of failure, any loss of quorum or of another node, and a separate split."""
    groups = sorted(_group_by_kind(failures), key=lambda group: group[0].type.rank)
    resolve = diagnosis.history.resolve_names
    named = resolve(node for finding in chain(cause, *groups[:2]) for node in finding.nodes)
    lost = (each for each in chain(*groups[2:]) if each.kind in _NODE_LOSSES)
    lost = (each for each in lost if each.kind == "corosync_gave_up" or not named & resolve(each.nodes))
    splits = (each for each in chain(*groups[2:]) if each.kind == "split" and each.case in _CERTAIN_PARTITIONS)
    separate = _group_by_kind([*lost, *(each for each in splits if not diagnosis.graph.find_causes(each))])
    return [*groups[:2], *separate, *(group for group in groups[2:] if group[0].kind == "quorum_lost")]


def find_recoveries(
    diagnosis: Diagnosis, steps: Sequence[Sequence[Finding]], final: RingChange | None, others: Iterable[Finding] = ()
) -> list[list[Finding]]:
    """Return findings for the nodes that rejoined or regained quorum after the `steps`, grouped by time and case.

    A recovery is left out if it is part of the membership `final`, or if the summary omits a later failure of the node.
    `others` holds the findings that the summary describes in addition to the `steps`.
    """
    resolve, shown = diagnosis.history.resolve_names, [*chain(*steps, others)]
    losses = [each for each in diagnosis.events if each.kind in (*_ABSENCES, "quorum_lost")]
    ends = []
    for step in steps:
        for node, loss in {node: each for each in reversed(step) for node in resolve(each.nodes)}.items():
            line = _find_end(diagnosis, loss, node)
            if line is None or (final and abs(final.time_ns - line.time_ns) <= REACTION_S * SECOND):
                continue
            relapses = [each for each in losses if each.began_ns > line.time_ns and node in resolve(each.nodes)]
            if not relapses or any(each in shown for each in relapses):
                case = "quorate" if loss.kind == "quorum_lost" else "rejoined"
                ends.append(Finding((node,), [line], case, kind="node_joined"))
    groups = defaultdict(list)
    for index, moment in enumerate(split_at_gaps(sorted(ends, key=lambda end: end.time_ns), SAME_MOMENT_S * SECOND)):
        for end in moment:
            has_both = any(other.nodes == end.nodes and other.case != end.case for other in moment)
            case = "rejoined_quorate" if has_both else end.case
            groups[index, case].append(replace(end, case=case))
    return [*groups.values()]


def _find_end(diagnosis: Diagnosis, loss: Finding, node: str) -> LogEntry | None:
    """Return the line in which a node recovered from a finding, or None if there is none or the finding covers it."""
    if loss.time_ns == NO_TIME or loss.case in _CASES_WITH_REJOIN or "is_brief" in loss.values:
        return None
    if loss.kind not in _ABSENCES:
        return until if loss.kind == "quorum_lost" and isinstance(until := loss.values.get("until"), LogEntry) else None
    last = max(loss.evidence, key=lambda line: (line.time_ns, line.line))
    joins = (each for each in diagnosis.events if each.kind == "node_joined" and each.evidence[0].follows(last))
    history = diagnosis.history  # A node that has found only a minority of the nodes isn't back yet.
    joins = (
        each for each in joins if not isinstance(size := each.values.get("size"), int) or 2 * size > len(history.ids)
    )
    return next((join.first_entry for join in joins if node in history.resolve_names(join.nodes)), None)


def _group_by_kind(findings: Iterable[Finding]) -> list[list[Finding]]:
    groups: dict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        groups[finding.kind].append(finding)
    return list(groups.values())

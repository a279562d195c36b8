"""Selection of the main failure in a diagnosis, with its causes and effects."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from itertools import chain
from typing import NamedTuple

from totemviz.diagnosis.incident.diagnosis import Diagnosis, is_same_incident
from totemviz.diagnosis.incident.finding import Finding, FindingCategory
from totemviz.diagnosis.incident.time_windows import REACTION_S
from totemviz.units import SECOND

_NODE_LOSSES = ("node_vanished", "corosync_gave_up")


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
        if finding is worst or (is_same_incident(finding, worst) and not finding.type.is_symptom)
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
    """Return the two most severe kinds of failure, and any loss of quorum or of another node."""
    groups = sorted(_group_by_kind(failures), key=lambda group: group[0].type.rank)
    resolve = diagnosis.history.resolve_names
    named = resolve(node for finding in chain(cause, *groups[:2]) for node in finding.nodes)
    lost = (each for each in chain(*groups[2:]) if each.kind in _NODE_LOSSES and not named & resolve(each.nodes))
    return [*groups[:2], *_group_by_kind(lost), *(group for group in groups[2:] if group[0].kind == "quorum_lost")]


def _group_by_kind(findings: Iterable[Finding]) -> list[list[Finding]]:
    groups: dict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        groups[finding.kind].append(finding)
    return list(groups.values())

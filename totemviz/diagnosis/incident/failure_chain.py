"""Selection of the main failure in a diagnosis, with its causes and effects."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from totemviz.diagnosis.incident.diagnosis import Diagnosis, is_same_incident
from totemviz.diagnosis.incident.finding import FINDING_TYPES, Finding, FindingCategory
from totemviz.replay.logs import NO_TIME


class IncidentChain(NamedTuple):
    """The main failure of an incident with its causes and effects, which the summary describes.

    Attributes:
        worst: The most severe failure. If nothing failed, this is the first fault that isn't harmless.
        causes: The findings that led to the failure, in groups of one kind each.
        effects: The most severe failures of the incident, in groups of one kind each.
        is_explained: Whether the logs show why the failure happened.
        planned_offline: The nodes that were offline on purpose when quorum was lost.
    """

    worst: Finding
    causes: list[list[Finding]]
    effects: list[list[Finding]]
    is_explained: bool
    planned_offline: frozenset[str]


def build_incident_chain(diagnosis: Diagnosis) -> IncidentChain | None:
    """Return the worst failure in a diagnosis with its causes and effects, or None if nothing serious happened.

    Only past events count. Findings from command output, which describe the current state, are ignored.
    """
    events = [finding for finding in diagnosis.events if not finding.is_current]
    failures = [finding for finding in events if FINDING_TYPES[finding.kind].category is FindingCategory.FAILURE]
    causes = [finding for finding in events if FINDING_TYPES[finding.kind].category is FindingCategory.CAUSE]
    if not failures:
        if diagnosis.verdict:
            return None
        roots = [
            finding
            for finding in causes
            if diagnosis.find_origin(finding) is None and not FINDING_TYPES[finding.kind].is_harmless_alone
        ]
        return IncidentChain(roots[0], [], _group_by_kind(roots), True, frozenset()) if roots else None
    failures = [finding for finding in failures if diagnosis.find_superseding(finding) is None] or failures
    worst = min(failures, key=lambda finding: (FINDING_TYPES[finding.kind].rank, finding.time_ns))
    related = [
        finding
        for finding in failures
        if finding is worst or (is_same_incident(finding, worst) and not FINDING_TYPES[finding.kind].is_symptom)
    ]
    root = worst
    while (origin := diagnosis.find_origin(root)) in related and origin is not None and origin is not worst:
        root = origin
    explaining = diagnosis.find_root_causes(worst)
    leading_cause = [finding for finding in explaining if finding.kind == explaining[-1].kind]
    if not leading_cause and root is not worst:
        leading_cause = [finding for finding in related if finding.kind == root.kind]
    others = [finding for finding in related if not leading_cause or finding.kind != leading_cause[0].kind]
    effects = sorted(_group_by_kind(others), key=lambda group: FINDING_TYPES[group[0].kind].rank)[:2]
    effects.sort(key=lambda group: group[0].time_ns)
    is_explained = bool(explaining) or worst.is_explained
    return IncidentChain(
        worst,
        [leading_cause] if leading_cause else [],
        effects,
        is_explained,
        _find_planned_offline(diagnosis, worst, explaining),
    )


def _group_by_kind(findings: Iterable[Finding]) -> list[list[Finding]]:
    groups: dict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        groups[finding.kind].append(finding)
    return list(groups.values())


def _find_planned_offline(diagnosis: Diagnosis, worst: Finding, causes: Sequence[Finding]) -> frozenset[str]:
    """Return the nodes that were offline on purpose, and whose votes were missing, when quorum was lost."""
    departures = [
        finding
        for finding in diagnosis.findings
        if FINDING_TYPES[finding.kind].is_planned_absence and finding.time_ns < worst.time_ns
    ]
    if (
        not FINDING_TYPES[worst.kind].depends_on_votes
        or worst.time_ns == NO_TIME
        or any(finding in causes for finding in departures)
    ):
        return frozenset()
    offline: frozenset[str] = frozenset()
    for finding in departures:
        rings = (ring for host in diagnosis.history.hosts for ring in host.rings.iter_since(finding.time_ns))
        rejoined = {node for ring in rings if ring.time_ns < worst.time_ns for node in ring.joined}
        offline |= diagnosis.resolve_names(finding.nodes) - diagnosis.resolve_names(rejoined)
    return offline - diagnosis.resolve_names(worst.nodes)

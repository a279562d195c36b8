"""Diagnoses a cluster: runs the rules, puts their findings in order, and reaches a verdict."""

from __future__ import annotations

from enum import IntEnum
from functools import cached_property

import msgspec

from totemviz.diagnosis.incident import rules
from totemviz.diagnosis.incident.evidence_gaps import find_evidence_gaps, is_too_short_to_judge
from totemviz.diagnosis.incident.finding import Finding, FindingCategory, run_rules
from totemviz.diagnosis.incident.finding_graph import FindingGraph
from totemviz.diagnosis.incident.rules.packet_loss import attribute_to_packet_loss
from totemviz.diagnosis.incident.time_windows import INCIDENT_S
from totemviz.diagnosis.incident.unexplained_lines import find_unexplained_lines
from totemviz.logcatalog.matcher import PACEMAKER_PROGRAMS
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import PacemakerStatus
from totemviz.replay.logs.node_history import LogHistory
from totemviz.units import SECOND

assert rules, "importing them is what registers them"
NOTHING_BROKE, CANNOT_TELL, CAUSE_NOT_LOGGED = "nothing_broke", "cannot_tell", "cause_outside_the_log"
EVENT_CATEGORIES = (FindingCategory.FAILURE, FindingCategory.CAUSE, FindingCategory.HARMLESS)


class HealthStatus(IntEnum):
    """The overall result of a diagnosis.

    `QUIET` (0) means that only routine events happened, and `WORTH_A_LOOK` (1) that something unusual but harmless
    happened. `SOMETHING_BROKE` (2) means a failure, and `CANNOT_TELL` (3) that the input is inconclusive.
    """

    QUIET = 0
    WORTH_A_LOOK = 1
    SOMETHING_BROKE = 2
    CANNOT_TELL = 3


class Diagnosis(msgspec.Struct, dict=True):
    """The findings in a cluster's history, and their causes. `diagnose` creates one.

    Attributes:
        history: The logs and command output that were analyzed.
        findings: All findings, in log order, followed by those about the current state.
        verdict: `NOTHING_BROKE`, `CANNOT_TELL`, `CAUSE_NOT_LOGGED`, or "" if the findings explain the incident.
        conf_errors: Descriptions of definite errors in the cluster's corosync.conf.
        is_other_stack: Whether the cluster runs Pacemaker or another stack instead of Proxmox VE.
        has_complaint: Whether the text of a post describes a problem, to which even a routine message might belong.
    """

    history: LogHistory
    findings: list[Finding]
    verdict: str = ""
    conf_errors: tuple[str, ...] = ()
    is_other_stack: bool = False
    has_complaint: bool = False

    def filter_by_category(self, *categories: FindingCategory) -> list[Finding]:
        """Return the findings that belong to any of the given categories."""
        return [finding for finding in self.findings if finding.type.category in categories]

    @property
    def events(self) -> list[Finding]:
        """The findings that are failures, causes, or harmless events. Notes and other commentary are left out."""
        return self.filter_by_category(*EVENT_CATEGORIES)

    @property
    def health(self) -> HealthStatus:
        """The overall result as a monitoring status, from `QUIET` to `SOMETHING_BROKE`, or `CANNOT_TELL`."""
        if self.verdict == CANNOT_TELL:
            return HealthStatus.CANNOT_TELL
        if self.verdict != NOTHING_BROKE:
            return HealthStatus.SOMETHING_BROKE
        return (
            HealthStatus.QUIET if all(finding.type.is_routine for finding in self.events) else HealthStatus.WORTH_A_LOOK
        )

    @cached_property
    def unexplained_lines(self) -> list[LogEntry]:
        """The lines that might matter but that totemviz can't interpret, in time order."""
        return find_unexplained_lines(self.history, self.events)

    @cached_property
    def graph(self) -> FindingGraph:
        """The causes of the events."""
        return FindingGraph(self.history, self.events)


def is_same_incident(finding: Finding, other: Finding) -> bool:
    """Return whether two findings are at most 10 minutes apart (`INCIDENT_S`), or either has no time."""
    return NO_TIME in (finding.time_ns, other.time_ns) or abs(finding.time_ns - other.time_ns) <= INCIDENT_S * SECOND


def diagnose(history: LogHistory, *, is_damaged: bool = False) -> Diagnosis:
    """Run all rules on a cluster's history, and correlate their findings.

    `is_damaged` says that part of the input was unreadable, so the rest can't prove that nothing failed.
    """
    positions = {id(entry): position for position, entry in enumerate(history.logs.entries)}
    findings = sorted(
        attribute_to_packet_loss(history, [*run_rules(history)]),
        key=lambda finding: (
            finding.is_current,
            positions.get(id(finding.first_entry), 0),
            -finding.type.rank if finding.is_current else 0,
        ),
    )
    diagnosis = Diagnosis(history, _drop_resolved(history, findings), is_other_stack=_is_other_stack(history))
    diagnosis.verdict = _decide_verdict(diagnosis)
    if is_damaged and diagnosis.verdict == NOTHING_BROKE:
        diagnosis.verdict = CANNOT_TELL
        diagnosis.findings.append(Finding((), (), "damaged_input", kind="not_proven"))
    return diagnosis


def _is_other_stack(history: LogHistory) -> bool:
    """Return whether the logs come from a cluster that runs another stack than Proxmox VE on corosync."""
    has_pacemaker = bool(history.programs & PACEMAKER_PROGRAMS or history.get_outputs(PacemakerStatus))
    return has_pacemaker and not history.is_from_proxmox


def _drop_resolved(history: LogHistory, findings: list[Finding]) -> list[Finding]:
    """Remove findings from command output that were resolved when all nodes later formed one ring."""
    ring = history.latest_full_ring
    return [
        finding
        for finding in findings
        if not (
            ring is not None
            and finding.is_current
            and finding.type.ends_on_rejoin
            and NO_TIME < finding.time_ns < ring.time_ns
        )
    ]


def _decide_verdict(diagnosis: Diagnosis) -> str:
    """Return the value for `Diagnosis.verdict`. Any evidence gaps are appended to the findings."""
    failures, causes = (
        diagnosis.filter_by_category(FindingCategory.FAILURE),
        diagnosis.filter_by_category(FindingCategory.CAUSE),
    )
    if failures:
        chains = map(diagnosis.graph.trace_causes, failures)
        has_cause = any(step.type.category is FindingCategory.CAUSE for chain in chains for step in chain)
        has_cause |= any(cause.is_current for cause in causes)  # A command stated why it failed.
        return "" if has_cause or all(finding.is_explained for finding in failures) else CAUSE_NOT_LOGGED
    if not all(cause.type.is_harmless_alone for cause in causes):
        return ""
    is_healthy = any(finding.is_explained for finding in diagnosis.filter_by_category(FindingCategory.HEALTHY))
    evidence_gaps = [Finding((), (), "unexplained_error", kind="not_proven")] if diagnosis.unexplained_lines else []
    if diagnosis.history.logs.entries or not is_healthy:
        evidence_gaps += find_evidence_gaps(diagnosis.history, is_healthy=is_healthy)
    is_quiet = not evidence_gaps and all(finding.type.is_routine for finding in diagnosis.events)
    if is_quiet and not is_healthy and is_too_short_to_judge(diagnosis.history):
        evidence_gaps.append(Finding((), (), "short_excerpt", kind="not_proven"))
    diagnosis.findings += evidence_gaps
    return CANNOT_TELL if evidence_gaps else NOTHING_BROKE

"""The data for the outage chart: when each node was unavailable, and captions for the key events."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from totemviz.diagnosis.incident.correlate import Diagnosis
from totemviz.diagnosis.incident.finding import FINDING_TYPES, Finding, NodeCondition
from totemviz.diagnosis.incident.report import group_findings, select_key_findings
from totemviz.diagnosis.incident.summary import describe_briefly, finish_sentence, spans_multiple_days
from totemviz.diagnosis.incident.templates import format_date, format_time, sort_nodes
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.history import LogHistory

CONDITIONS_BY_SEVERITY = list(NodeCondition)


class OutageInterval(NamedTuple):
    """A period in which a node was unhealthy. `until_ns` is None if the logs don't show its end."""

    condition: NodeCondition
    since_ns: int
    until_ns: int | None


class ChartCaption(NamedTuple):
    """The description of one event in the outage chart. `clock` is its formatted time of day."""

    time_ns: int
    clock: str
    text: str


class OutageChart(NamedTuple):
    """The outage intervals of every known node, by name and in time order, and the chart's captions."""

    nodes: dict[str, list[OutageInterval]]
    captions: list[ChartCaption]


def build_outage_chart(diagnosis: Diagnosis) -> OutageChart | None:
    """Build the outage chart, or return None if no node was unavailable or the logs have no timestamps."""
    history, intervals = diagnosis.history, defaultdict[str, list[OutageInterval]](list)
    findings = [
        finding
        for finding in diagnosis.events
        if finding.time_ns != NO_TIME and not finding.is_current and not diagnosis.find_superseding(finding)
    ]
    for finding in findings:
        if (condition := FINDING_TYPES[finding.kind].condition) is not None:
            since_ns = finding.began_ns
            for node in diagnosis.resolve_names(finding.nodes):
                intervals[node].append(OutageInterval(condition, since_ns, _find_outage_end(history, finding, node)))
    if not intervals:
        return None
    known = diagnosis.resolve_names(host.name for host in history.hosts)
    # Otherwise, a node could appear twice, under its ID and under its name.
    if all(host.local_id for host in history.hosts):
        known |= diagnosis.resolve_names(history.ids)
    nodes = {node: _resolve_overlaps(intervals[node]) for node in sort_nodes(known | intervals.keys())}
    captions = sorted(_build_captions(diagnosis, findings))
    return OutageChart(nodes, captions) if captions else None


def _find_outage_end(history: LogHistory, finding: Finding, node: str) -> int | None:
    """Return when an outage ended: according to the finding, or when the node rejoined or restarted."""
    if FINDING_TYPES[finding.kind].condition is NodeCondition.PAUSED:
        return finding.time_ns
    if FINDING_TYPES[finding.kind].condition is NodeCondition.NO_QUORUM:
        until = finding.values.get("until")
        return until.time_ns if isinstance(until, LogEntry) else None
    ids = {nodeid for nodeid, name in history.names.items() if name == node} | {node}
    node_log = history.find_host(node)
    rejoin_times = [
        ring.time_ns
        for host in history.hosts
        for ring in host.rings.iter_since(finding.time_ns + 1)
        if ids & ring.joined or (host is node_log and ring.joined)
    ]
    start = node_log.starts.find_first_since(finding.time_ns + 1) if node_log is not None else None
    return min(rejoin_times, default=start.time_ns if start is not None else None)


def _resolve_overlaps(intervals: list[OutageInterval]) -> list[OutageInterval]:
    """Sort intervals and remove overlaps. A more severe condition cuts short or hides a milder one."""
    resolved: list[OutageInterval] = []
    for interval in sorted(
        intervals, key=lambda interval: (interval.since_ns, -CONDITIONS_BY_SEVERITY.index(interval.condition))
    ):
        last = resolved[-1] if resolved else None
        if last is not None and (last.until_ns is None or last.until_ns > interval.since_ns):
            if CONDITIONS_BY_SEVERITY.index(interval.condition) <= CONDITIONS_BY_SEVERITY.index(last.condition):
                continue
            resolved[-1] = last._replace(until_ns=interval.since_ns)
        resolved.append(interval)
    return [interval for interval in resolved if interval.since_ns != interval.until_ns]


def _build_captions(diagnosis: Diagnosis, charted: list[Finding]) -> Iterator[ChartCaption]:
    dates = spans_multiple_days(charted)
    for group in select_key_findings(group_findings(diagnosis)):
        findings = [finding for finding in group if finding in charted and not FINDING_TYPES[finding.kind].is_symptom]
        if findings and (line := findings[0].first_entry) is not None:
            timestamp = (
                f"{format_date(line) if dates else ''} {format_time(line, findings[0].earlier_ms).partition('.')[0]}"
            )
            yield ChartCaption(
                findings[0].began_ns,
                timestamp.strip(),
                finish_sentence(diagnosis.history, describe_briefly(diagnosis, findings)),
            )

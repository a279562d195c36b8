"""Formats the times of findings for an incident summary. If `dates` is true, the times include the date."""

from __future__ import annotations

from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.templates import format_date, format_time, mark_estimate
from totemviz.replay.logs import NO_TIME


def format_finding_time(finding: Finding, dates: bool) -> str:
    """Return a phrase such as `on May 30 at 06:01:06, `, or "" if the finding has no time."""
    first = finding.first_entry
    if first is None or first.time_ns == NO_TIME:
        return ""
    date = f"on {format_date(first)} " if dates and format_date(first) else ""
    time = format_time(first, finding.earlier_ms).partition(".")[0]
    if finding.might_be_earlier:
        return f"{date}by {time}, "
    # The node's last line can be hours older than its crash.
    is_later = finding.kind == "node_crashed" and "since" in finding.values and not finding.earlier_ms
    is_later |= finding.kind == "power_lost" and not finding.case
    return f"{date}{'after' if is_later else 'at'} {mark_estimate(finding.is_time_estimated)}{time}, "


def format_bare_time(finding: Finding, dates: bool) -> str:
    """Return a time without prepositions, such as `May 30 06:01:06`, or "" if the finding has no time."""
    first = finding.first_entry
    if first is None or first.time_ns == NO_TIME:
        return ""
    date = f"{format_date(first)} " if dates and format_date(first) else ""
    return f"{date}{mark_estimate(finding.is_time_estimated)}{format_time(first, finding.earlier_ms).partition('.')[0]}"


def format_finding_period(first: Finding, last: Finding, dates: bool) -> str:
    """Return a phrase such as `between 06:01:06 and 06:02:10, `."""
    start, end = format_bare_time(first, dates), format_bare_time(last, dates)
    # The last evidence of an unstable membership is a failed attempt, so it doesn't show the end of the problem.
    return f"from {start} until at least {end}, " if first.kind == "no_stable_ring" else f"between {start} and {end}, "

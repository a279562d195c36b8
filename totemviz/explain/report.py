"""The report of `totemviz explain`.

A recording can be incomplete, so the report never says that something didn't happen, or that a cluster is healthy.

The report lists the *steps* of the worst incident, and explains the other notable log lines. These lines are grouped by
*message*, which is an entry in the catalog of known log messages.
"""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec.structs import replace

from totemviz.events.events import UNNAMED_NODE
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.status import State
from totemviz.explain.clock import format_day, format_time, to_datetime
from totemviz.explain.conclusions import describe_pools, describe_same_members, explain_line, find_lost_link
from totemviz.explain.incidents import RecordedIncidents, get_worst_state, is_minor
from totemviz.explain.messages import (
    HINTS_TITLE,
    MessageKey,
    build_errors_section,
    build_hints_section,
    build_meanings_section,
    describe_message,
    group_by_message,
    select_opening,
    select_storage_messages,
)
from totemviz.filetypes.detection import FileType
from totemviz.formatting import format_count, join_with_and
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.outcomes.outcome_builder import build_outcome
from totemviz.model.outcomes.stall_text import describe_longest_stall
from totemviz.recording.inputs import Inputs
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.timestamps import has_date
from totemviz.report.document import Report, ReportSection, make_bullet_section
from totemviz.units import SECOND

_MAX_EXCERPT_LINES = 100
"""A file with at most this many lines is treated as an excerpt, in which every line is assumed to be relevant."""
_MAX_MESSAGES_WITHOUT_INCIDENT = 16
"""The maximum number of messages to explain if there is no incident. The report then focuses on the messages."""

_PROGRESS_EVENTS = (LogEvent.DAEMON_STARTED, LogEvent.NEW_MEMBERSHIP, LogEvent.QUORUM_GAINED, LogEvent.GUEST_STARTED)
"""The routine events to report for an excerpt, because they can mark the end of a problem that the excerpt omits."""

_STORAGE_DELAY_NS = 600 * SECOND
"""The longest time between a report of hung storage and its symptoms. The kernel and ZFS wait for minutes."""

_MAX_NAMED_NODES = 4

_UNEVENTFUL_LOG_HINT = (
    "A crash, a power loss, or a reset can end a log without any message. If a node went down, export its log "
    f"again so that it includes the next boot, and add the logs of the other nodes: `{JOURNALCTL_COMMAND}`"
)
_UNEVENTFUL_CAPTURE_HINT = "Check that the capture covers the time of the problem."


def build_explain_report(inputs: Inputs) -> Report:
    """Read logs and packet captures, and return the report on their worst incident.

    Raises:
        UserError: The inputs aren't a recording, or can't be understood.
        OSError: A file can't be read.
    """
    incidents = RecordedIncidents(inputs.merged)
    headline, sections = _describe_incidents(inputs, incidents) if incidents.ranked else _describe_lines(inputs)
    pools = describe_pools(inputs.logs, incidents.get_time_ns(incidents.ranked[0]) if incidents.ranked else None)
    headline = " ".join(filter(None, [headline, describe_longest_stall(incidents.state), pools]))
    return Report(
        headline=headline,
        sections=(*sections, make_bullet_section("About the input", _describe_input(inputs), "notes")),
        json_fields=_build_json_fields(inputs, incidents, headline),
        host_names=tuple(inputs.logs.by_host),
        warnings=tuple(str(warning) for warning in inputs.warnings if warning.is_damage),
    )


def _describe_incidents(inputs: Inputs, incidents: RecordedIncidents) -> tuple[str, list[ReportSection]]:
    worst = incidents.ranked[0]
    focus_ns = incidents.get_time_ns(worst)
    notable = _list_unexplained(inputs, incidents)
    hints = incidents.build_hints_section(worst)
    nearby = [lines for lines in notable if _has_line_near(lines, focus_ns)]
    storage = select_storage_messages(nearby)
    has_only_symptoms = all(tile.span.row.is_vague or tile.span.row.is_storage_symptom for tile in worst.tiles)
    if (storage and has_only_symptoms) or (notable and is_minor(worst)):
        quoted = select_opening(nearby if storage else notable)
        sentences = []
        hints = build_hints_section(quoted, notable)
    else:
        # The summary already names earlier problems.
        late_reports = [lines for lines in storage if lines[0].is_serious and lines[0].time_ns >= focus_ns]
        reasons = [lines for lines in notable if _explains_lost_link(lines[0], inputs, incidents)]
        reasons += [lines for lines in notable if _is_serious_without_step(lines[0]) and _is_excerpt(inputs)]
        quoted = late_reports or reasons[:1]
        sentences = [incidents.write_opening(worst), _conclude(inputs, incidents)]
        hints = replace(hints, items=(*build_hints_section(quoted).items, *hints.items))
    sentences += [describe_message(lines, inputs.logs) for lines in quoted]
    notable = [lines for lines in notable if lines not in quoted]
    # The start of a synchronization is routine, so its line produces a status only if the synchronization stalled.
    stalls = (line for line in inputs.merged.lines.values() if line.event is LogEvent.PMXCFS_MODE)
    notable += group_by_message(stalls).values()
    return " ".join(filter(None, sentences)), [
        hints,
        incidents.build_steps_section(worst),
        incidents.build_guests_section(worst),
        incidents.build_others_section(),
        build_meanings_section(notable, inputs.logs, focus_ns),
        build_errors_section(inputs.logs.iter_lines(), focus_ns),
    ]


def _has_line_near(lines: list[LogLine], time_ns: int) -> bool:
    starts_ns = (line.time_ns - int(line.values.get("age_s", 0)) * SECOND for line in lines)
    return any(abs(start_ns - time_ns) <= _STORAGE_DELAY_NS for start_ns in starts_ns)


def _is_serious_without_step(line: LogLine) -> bool:
    """Return whether a line might explain a failure but doesn't appear in any step."""
    return line.is_serious and not line.statuses and line.event in (None, LogEvent.ADDRESS_KEPT)


def _explains_lost_link(line: LogLine, inputs: Inputs, incidents: RecordedIncidents) -> bool:
    """Return whether a line is about a rejected address, and a link then failed during the worst incident."""
    loss = find_lost_link(line, inputs.logs) if line.event is LogEvent.ADDRESS_KEPT else None
    return loss is not None and incidents.covers(incidents.ranked[0], loss.time_ns)


def _conclude(inputs: Inputs, incidents: RecordedIncidents) -> str:
    """Return the conclusion about the worst incident, or "" unless it is a token timeout or has a stuck message."""
    worst = incidents.ranked[0]
    lines = [line for line in inputs.logs.iter_lines() if incidents.covers(worst, line.time_ns)]
    if get_worst_state(worst) is State.TOKEN_TIMEOUT:
        return describe_same_members(select_lines(lines, LogEvent.TOKEN_LOST), inputs.logs)
    retransmit_lines = select_lines(lines, LogEvent.RETRANSMIT)
    if retransmit_lines and any(tile.span.state is State.MESSAGE_STUCK for tile in worst.tiles):
        return explain_line(retransmit_lines[0], inputs.logs)
    return ""


def _list_unexplained(inputs: Inputs, incidents: RecordedIncidents) -> list[list[LogLine]]:
    """Return the lines of each notable message that the steps of the worst incident don't cover."""
    worst = incidents.ranked[0]
    explained = group_by_message(incidents.list_explained_lines(worst))
    wanted_events = _PROGRESS_EVENTS if _is_excerpt(inputs) else ()
    wanted_lines = (line for line in inputs.logs.iter_lines() if not line.is_routine or line.event in wanted_events)
    groups = group_by_message(wanted_lines)
    unexplained = []
    for key, lines in groups.items():
        has_step = any(_is_alike(key, other) for other in explained)
        is_covered = has_step and all(incidents.covers(worst, line.time_ns) for line in lines)
        if not is_covered or key.message.event is LogEvent.DAEMON_BLOCKED:  # This message says more than its step.
            unexplained.append(lines)
    return unexplained


def _is_excerpt(inputs: Inputs) -> bool:
    return all(line.number <= _MAX_EXCERPT_LINES for line in inputs.logs.iter_lines())


def _is_alike(key: MessageKey, other: MessageKey) -> bool:
    """Return whether two messages state the same thing, as corosync and pmxcfs both do for a loss of quorum."""
    if key.text != other.text or not (other.message.event or other.message.statuses):
        return False
    return key.message.event == other.message.event and key.message.statuses == other.message.statuses


def _describe_lines(inputs: Inputs) -> tuple[str, list[ReportSection]]:
    """Return the headline and the sections for an input that shows no incident."""
    lines = list(inputs.logs.iter_lines())
    if len(lines) == 1 and lines[0].message is not None:
        return explain_line(lines[0], inputs.logs), [build_hints_section([lines])]

    end_ns = max((line.time_ns for line in lines), default=0)
    notable = group_by_message(line for line in lines if not line.is_routine)
    includes_routine = _is_excerpt(inputs) or not notable
    standalone = (line for line in lines if line.event is not LogEvent.STACK_FRAME)
    by_message = (group_by_message(standalone) | notable) if includes_routine else notable
    groups = list(by_message.values())
    if notable:
        quoted = select_opening([*notable.values()])
        opening = " ".join(describe_message(group, inputs.logs) for group in quoted)
        hints = build_hints_section(quoted, notable.values())
        groups = [group for group in groups if group not in quoted]
    else:
        opening = "totemviz doesn't recognize an incident in this input. That doesn't rule one out."
        hints = make_bullet_section(HINTS_TITLE, [_UNEVENTFUL_LOG_HINT if lines else _UNEVENTFUL_CAPTURE_HINT], "hints")
    return opening, [
        hints,
        build_meanings_section(groups, inputs.logs, end_ns, _MAX_MESSAGES_WITHOUT_INCIDENT),
        build_errors_section(lines, end_ns),
    ]


def _describe_input(inputs: Inputs) -> Iterator[str]:
    """Yield sentences about what was read, and about what is missing."""
    logs = inputs.logs
    nodes = inputs.timeline.start.nodes
    if logs.by_host or inputs.capture is not None:
        yield _describe_coverage(inputs)
    unmatched = [node.name for node in nodes if node.might_be and node.name != UNNAMED_NODE]
    hosts = {*logs.by_host, *(line.host for line in logs.untimed)}
    missing = [node.name for node in nodes if node.name not in hosts]
    if unmatched:
        yield (
            f"The logs don't match {_name_some(unmatched)} to a node ID, so a node might appear under both its name "
            "and its ID. To avoid that, also pass corosync.conf."
        )
    elif logs.by_host and missing:
        yield f"Logs from {_name_some(missing)} are missing."
    if sum(line.header.stamp_format in ("", "boot") for line in logs.untimed) > 1:
        yield f"Lines without a timestamp aren't in the timeline. To export a full log, run `{JOURNALCTL_COMMAND}`."
    yield from (str(warning) for warning in inputs.warnings if not warning.is_damage)


def _name_some(names: list[str]) -> str:
    return join_with_and(names) if len(names) <= _MAX_NAMED_NODES else f"{len(names)} nodes"


def _describe_coverage(inputs: Inputs) -> str:
    parts = []
    bounds_ns = []
    for lines in inputs.logs.by_host.values():
        bounds_ns += [lines[0].time_ns, lines[-1].time_ns]
    if inputs.capture is not None:
        parts.append(format_count(len(inputs.sources[FileType.CAPTURE]), "packet capture"))
        start_ns = inputs.capture.timeline.start.epoch_ns + inputs.merged.capture_shift_ns
        bounds_ns += [start_ns, start_ns + inputs.capture.timeline[-1].time_ns]
    if inputs.logs.by_host:
        parts.append(f"log lines from {_name_some(list(inputs.logs.by_host))}")
    first_ns = min(bounds_ns)
    last_ns = max(bounds_ns)
    zone = to_datetime(first_ns, inputs.merged.utc_offset_ns).tzname() or ""
    if format_time(first_ns) == format_time(last_ns):
        period = f"only {format_time(first_ns)} {zone}"
    else:
        period = f"{format_time(first_ns)} to {format_time(last_ns, format_day(first_ns))} {zone}"
    return f"The input has {join_with_and(parts)}, and covers {period.strip()}."


def _build_json_outcome(incidents: RecordedIncidents) -> dict[str, Any]:
    """Return the outcome for JSON output. Simulation-only fields and unknown quorum fields are None."""
    outcome = build_outcome(incidents.state, incidents.end_ns)
    fields = Outcome.__struct_fields__
    unobserved = fields[fields.index("has_ha") :]  # `Outcome` ends with the simulation-only fields.
    if not (outcome.quorate or outcome.inquorate):
        unobserved += ("quorate", "inquorate")
    return {**msgspec.to_builtins(outcome), **dict.fromkeys(unobserved)}


def _build_json_fields(inputs: Inputs, incidents: RecordedIncidents, summary: str) -> dict[str, Any]:
    epoch_ns = inputs.timeline.start.epoch_ns
    began = to_datetime(epoch_ns, inputs.merged.utc_offset_ns)
    return {
        "summary": summary,
        "outcome": _build_json_outcome(incidents),
        "began": began.isoformat() if has_date(epoch_ns) else None,
        # The sections fill these in. A section that is absent must still appear as an empty list.
        **dict.fromkeys(("hints", "other_incidents", "log_messages", "unrecognized_errors"), ()),
    }

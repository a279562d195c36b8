"""The parts of a report that quote log lines: the meanings of notable messages, and the unrecognized errors."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence

from totemviz.events.logcatalog.rows import Message
from totemviz.recording.logs.parser import LogLine
from totemviz.recording.logs.timestamps import NO_TIME
from totemviz.report.document import ReportItem, ReportSection
from totemviz.session.explain.clock import format_time

MAX_MESSAGES = 8
MAX_ERRORS = 5
_MAX_QUOTE_LENGTH = 240


def quote_line(line: LogLine) -> str:
    """Return a log line without its time and process ID."""
    if line.is_boot_marker:
        return line.text
    host = line.host if line.header.node else ""
    writer = f"{host} {line.header.process or line.header.tag}".strip()
    text = line.text if len(line.text) <= _MAX_QUOTE_LENGTH else f"{line.text[:_MAX_QUOTE_LENGTH]}…"
    return f"{writer}: {text}" if writer else text


def group_by_message(lines: Iterable[LogLine]) -> dict[Message, list[LogLine]]:
    """Return the lines of each known message."""
    groups = defaultdict(list)
    for line in lines:
        if line.message is not None:
            groups[line.message].append(line)
    return groups


def build_meanings_section(groups: Sequence[list[LogLine]], focus_ns: int) -> ReportSection:
    """Explain the messages that are closest to the time `focus_ns`. Each group has the lines of one message."""
    items = []
    for line, count in _select_examples(groups, focus_ns, MAX_MESSAGES):
        assert line.message is not None
        items.append(ReportItem(line.message.meaning, "-", (_quote_with_time(line, count),)))
    title = _add_count("What the messages mean", len(items), len(groups))
    return ReportSection(title, tuple(items), key="log_messages")


def build_errors_section(lines: Iterable[LogLine], focus_ns: int) -> ReportSection:
    """Quote the unrecognized errors that are closest to the time `focus_ns`."""
    groups = defaultdict(list)
    for line in lines:
        if line.is_unknown_error:
            groups[re.sub(r"\d+", "", line.text)].append(line)
    examples = _select_examples(groups.values(), focus_ns, MAX_ERRORS)
    title = _add_count("Errors that totemviz doesn't recognize", len(examples), len(groups))
    quotes = tuple(_quote_with_time(line, count) for line, count in examples)
    return ReportSection(title, table=quotes, key="unrecognized_errors", is_evidence=True)


def _select_examples(groups: Iterable[list[LogLine]], focus_ns: int, limit: int) -> list[tuple[LogLine, int]]:
    """Return (nearest line, number of lines) for the groups that are closest to a time, in time order."""

    def measure_distance_ns(line: LogLine) -> int:
        return abs(line.time_ns - focus_ns)

    examples = [(min(lines, key=measure_distance_ns), sum(line.count for line in lines)) for lines in groups]
    examples.sort(key=lambda example: measure_distance_ns(example[0]))
    return sorted(examples[:limit], key=lambda example: (example[0].time_ns, example[0].number))


def _quote_with_time(line: LogLine, count: int) -> str:
    time = "" if line.time_ns == NO_TIME else f"{format_time(line.time_ns)} "
    repeats = f" (and {count - 1:,} more)" if count > 1 else ""
    return f"{time}{quote_line(line)}{repeats}"


def _add_count(title: str, shown: int, total: int) -> str:
    return title if shown == total else f"{title} ({shown} of {total})"

"""The parts of a report that quote log lines: the meanings of notable messages, and the unrecognized errors.

A *message* is an entry in the catalog of known log messages. Many lines can be occurrences of the same message.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from totemviz.events.logcatalog.rows import LogEvent, Message
from totemviz.events.state_table import get_rank, get_row
from totemviz.events.status import State
from totemviz.events.wordings import fill
from totemviz.explain.clock import describe_time, format_time
from totemviz.explain.conclusions import explain_line
from totemviz.grouping import group_by
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.log_line import LogLine
from totemviz.report.document import ReportItem, ReportSection, make_bullet_section
from totemviz.report.pve_manual import cite_manual
from totemviz.sentinels import NO_TIME

HINTS_TITLE = "What to check next"
MAX_MESSAGES = 8
MAX_ERRORS = 5
_MAX_QUOTE_LENGTH = 240

_EVENT_STATES: dict[LogEvent | None, State] = {
    LogEvent.RESET: State.FENCED,
    LogEvent.QUORUM_LOST: State.NO_QUORUM,
    LogEvent.MEMBERS_FAILED: State.REMOVED,
    LogEvent.GUEST_RECOVERED: State.GUEST_REASSIGNED,
    LogEvent.TOKEN_LOST: State.TOKEN_TIMEOUT,
    LogEvent.PAUSE_ENDED: State.COROSYNC_PAUSED,
    LogEvent.COROSYNC_LOST: State.COROSYNC_LOST,
    LogEvent.TOKEN_LATE: State.TOKEN_LATE,
    LogEvent.FORMING_FAILED: State.FORMING,
    LogEvent.SYNC_AWAITED: State.SERVICES_SYNCING,
    LogEvent.NO_LINKS: State.KNET_DOWN,
    LogEvent.LINK_DOWN: State.LINK_DOWN,
    LogEvent.RETRANSMIT: State.MESSAGE_RESENT,
    LogEvent.NEW_MEMBERSHIP: State.OK,
}
"""Maps each event to a state of equal severity, for the messages that don't report a state themselves."""

_DEFAULT_STATE = State.TOKEN_RESENT
"""The state that is used to rank all other messages. It ranks just below the warnings."""


class MessageKey(NamedTuple):
    """What the lines of one group share. `text` is "" unless the message's `text_matters`."""

    message: Message
    text: str


class _Example(NamedTuple):
    """The line that represents a group of similar lines, and the size of that group."""

    line: LogLine
    line_count: int

    def quote(self) -> str:
        time = "" if self.line.time_ns == NO_TIME else f"{format_time(self.line.time_ns)} "
        repeats = f" (and {self.line_count - 1:,} more)" if self.line_count > 1 else ""
        return f"{time}{quote_line(self.line)}{repeats}"


def quote_line(line: LogLine) -> str:
    """Return a log line without its time and process ID."""
    if line.is_boot_marker:
        return line.text
    host = line.host if line.header.node else ""
    writer = f"{host} {line.header.process or line.header.tag}".strip()
    text = _shorten(line.text)
    return f"{writer}: {text}" if writer else text


def _shorten(text: str) -> str:
    return text if len(text) <= _MAX_QUOTE_LENGTH else f"{text[:_MAX_QUOTE_LENGTH]}…"


def group_by_message(lines: Iterable[LogLine]) -> dict[MessageKey, list[LogLine]]:
    """Return the lines of each known message, starting with the earliest."""
    groups = group_by(lines, _get_message_key)
    return {key: sorted(group, key=lambda line: line.time_ns) for key, group in groups.items() if key}


def _get_message_key(line: LogLine) -> MessageKey | None:
    if line.message is None:
        return None
    return MessageKey(line.message, line.text if line.message.text_matters else "")


def select_opening(groups: Sequence[list[LogLine]]) -> list[list[LogLine]]:
    """Return the messages with which a report opens if it has no steps to summarize. Each group has one message."""
    storage = select_storage_messages(groups)
    # Of several serious messages, the earliest is the most likely to be the cause.
    serious = [lines for lines in groups if lines[0].is_serious]
    if not storage:
        return serious[:1] or [min(groups, key=_rank_state)]
    # A fault such as a hung NIC can make the storage fail.
    earlier = (lines for lines in groups[: groups.index(storage[0])] if lines[0].program == "kernel")
    causes = [lines for lines in earlier if lines in serious and not lines[0].event]
    outages = [lines for lines in groups if _rank_state(lines) <= get_rank(State.REMOVED) and lines not in causes]
    return causes[:1] + storage + sorted(outages, key=_rank_state)[:1]


def select_storage_messages(groups: Collection[list[LogLine]]) -> list[list[LogLine]]:
    """Return the first message about failed or hung storage, and the worst one about a hung daemon, if any."""
    faults = [lines for lines in groups if lines[0].message and lines[0].message.is_storage_fault]
    # A hung task doesn't name the device.
    faults.sort(key=lambda lines: (not lines[0].is_serious, lines[0].event is LogEvent.TASK_BLOCKED))
    daemons = [lines for lines in groups if lines[0].event is LogEvent.DAEMON_BLOCKED]
    return faults[:1] + sorted(daemons, key=_rank_state)[:1]


def _rank_state(lines: list[LogLine]) -> int:
    return min(map(get_rank, _list_states(lines[0])))


def _list_states(line: LogLine) -> list[State]:
    return [stated.state for stated in line.statuses] or [_EVENT_STATES.get(line.event, _DEFAULT_STATE)]


def build_hints_section(quoted: Iterable[list[LogLine]], others: Iterable[list[LogLine]] = ()) -> ReportSection:
    """Say what to check after the messages in a report's opening, or else after the worst other one that has a hint."""
    hints = [hint for lines in quoted if (hint := _write_hint(lines[0]))]
    other_hints = [hint for lines in sorted(others, key=_rank_state) if (hint := _write_hint(lines[0]))]
    return make_bullet_section(HINTS_TITLE, hints or other_hints[:1], "hints")


def _write_hint(line: LogLine) -> str:
    """Return what to check after a known line, or "" if neither its message nor its state has a hint."""
    assert line.message is not None
    hint = line.message.hint or get_row(_list_states(line)[0]).hint
    hint = fill(hint, {"who": line.values.get("host", line.host)})
    return f"{hint} {cite_manual(line.message.manual_section)}" if line.message.manual_section else hint


def describe_message(lines: Sequence[LogLine], logs: Logs) -> str:
    """Return sentences that quote the earliest occurrence of a known log message and explain its meaning."""
    count = sum(line.count for line in lines)
    line = lines[0]
    log = f"The log of {line.host}" if line.header.node else "The log"
    time = "" if line.time_ns == NO_TIME else f" {describe_time(line.time_ns)}"
    quote = _shorten(line.text).rstrip(". ")
    repeats = f" The input has {count:,} lines of this kind." if count > 1 else ""
    return f"{log} says “{quote}”{time}. {explain_line(line, logs)}{repeats}"


def build_meanings_section(
    groups: Sequence[list[LogLine]], logs: Logs, focus_ns: int, limit: int = MAX_MESSAGES
) -> ReportSection:
    """Explain the messages that are closest to the time `focus_ns`. Each group has the lines of one message."""
    examples = _select_examples(groups, focus_ns, limit)
    items = [ReportItem(explain_line(example.line, logs), "-", (example.quote(),)) for example in examples]
    title = _add_count("What the messages mean", len(items), len(groups))
    return ReportSection(title, tuple(items), key="log_messages")


def build_errors_section(lines: Iterable[LogLine], focus_ns: int) -> ReportSection:
    """Quote the unrecognized errors that are closest to the time `focus_ns`."""
    errors = (line for line in lines if line.is_unknown_error)
    groups = group_by(errors, lambda line: re.sub(r"\d+", "", line.text))
    examples = _select_examples(groups.values(), focus_ns, MAX_ERRORS)
    title = _add_count("Errors that totemviz doesn't recognize", len(examples), len(groups))
    quotes = tuple(example.quote() for example in examples)
    return ReportSection(title, table=quotes, key="unrecognized_errors", is_evidence=True)


def _select_examples(groups: Iterable[list[LogLine]], focus_ns: int, limit: int) -> list[_Example]:
    """Select the groups closest to `focus_ns`, and return the closest line from each, in chronological order.

    Routine messages are included only if there is room left.
    """

    def measure_distance_ns(line: LogLine) -> int:
        return abs(line.time_ns - focus_ns)

    examples = [_Example(min(lines, key=measure_distance_ns), sum(line.count for line in lines)) for lines in groups]
    examples.sort(key=lambda example: measure_distance_ns(example.line))
    notable = [example for example in examples if not example.line.is_routine]
    routine = [example for example in examples if example.line.is_routine]
    selected = (notable + routine)[:limit]
    return sorted(selected, key=lambda example: (example.line.time_ns, example.line.number))


def _add_count(title: str, shown: int, total: int) -> str:
    return title if shown == total else f"{title} ({shown} of {total})"

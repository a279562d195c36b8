"""Readers for structured logs, which have named fields.

The supported formats are those of `journalctl -o json`, `-o export`, and `-o verbose`, Docker's JSON logs, and the JSON
(at any depth) or CSV exports of Graylog, Loki, Elastic, and Splunk.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec

from totemviz.recording.logs.line_reader import JOURNAL_EXPORT_PREFIXES, clean_line
from totemviz.recording.logs.syslog_header import SplitLogLine, build_split_log_line, split_log_line
from totemviz.recording.logs.timestamps import TIMESTAMP_PATTERN

_JSON_START = re.compile(r"\x1e?(?:data: )?\s*(?:\{|\[\s*(?:\{|$))")
"""The start of an object, or of an array of objects. `journalctl -o json-seq` and `-o json-sse` add the prefixes."""
_VERBOSE_HEADER = re.compile(r"[^\[]{0,60}\[s=[0-9a-f]+;.{0,200};t=([0-9a-f]{1,16});")
"""The line before the fields of a verbose entry. Its `t` value is the time in microseconds."""

_TIME_FIELDS = ("__REALTIME_TIMESTAMP", "@timestamp", "timestamp", "_time", "time", "date")
_NODE_FIELDS = ("_HOSTNAME", "host.name", "hostname", "host", "source")
_PROGRAM_FIELDS = ("SYSLOG_IDENTIFIER", "_COMM", "syslog_identifier", "process.name", "application_name", "program")
_PID_FIELDS = ("_PID", "SYSLOG_PID", "process.pid", "process_id", "pid")
_MESSAGE_FIELDS = ("MESSAGE", "message", "_raw", "messages", "line", "log", "msg")
"""The field names that can hold each part of a log line, most reliable first."""
_UNIX_TIME = re.compile(r"\d{10,19}(?:\.\d+)?")
"""A Unix time in seconds, milliseconds, microseconds, or nanoseconds."""
_MICROSECOND_DIGITS = 16
"""The number of digits in a Unix time in microseconds."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MAX_FIELD_LENGTH = 64
_MAX_OBJECT_LINES = 400
"""Maximum number of lines in one pretty-printed JSON object."""

NumberedLines = Iterator[tuple[int, str]]
RecordReader = Callable[[NumberedLines], Iterator[tuple[int, SplitLogLine | None]]]


def is_journal_export(line: str) -> bool:
    """Return whether a file with this first line has the journal's export or verbose format."""
    return line.startswith(JOURNAL_EXPORT_PREFIXES) or _VERBOSE_HEADER.match(line) is not None


def is_json(line: str) -> bool:
    """Return whether a file with this first line contains JSON objects."""
    return _JSON_START.match(line) is not None


def is_csv_header(line: str) -> bool:
    """Return whether the line is a CSV header with a time column and a message column, such as `timestamp,message`."""
    columns = _parse_column_names(line)
    has_time = any(column in _TIME_FIELDS for column in columns)
    has_message = any(column in _MESSAGE_FIELDS for column in columns)
    return has_time and has_message


def _split_csv_line(line: str) -> list[str]:
    separator = max(",;\t", key=line.count)
    text = line.replace("\0", "").replace("\r", "")[: csv.field_size_limit()]
    return next(csv.reader([text], delimiter=separator), [])


def _parse_column_names(line: str) -> list[str]:
    return [cell.lower().replace(" ", "") for cell in _split_csv_line(line)]


def read_csv(lines: NumberedLines) -> Iterator[tuple[int, SplitLogLine | None]]:
    """Parse a CSV log, given as (line number, text) pairs of which the first is the header.

    Yields:
        A tuple of (line number, parsed log line) for each row. The parsed line is None if the row has no message.
    """
    _, header = next(lines)
    columns = _parse_column_names(header)
    for number, line in lines:
        yield number, _convert_record(dict(zip(columns, _split_csv_line(line), strict=False)))


def read_journal_export(lines: NumberedLines) -> Iterator[tuple[int, SplitLogLine | None]]:
    """Parse the output of `journalctl -o export` or `-o verbose`, given as (line number, text) pairs.

    Yields:
        A tuple of (number of the entry's last line, parsed log line) for each line of each entry's message. The parsed
        line is None if that line is empty.
    """
    fields: dict[str, str] = {}
    messages: list[str] = []
    number = 0
    for number, line in lines:
        name, equals, value = line.removeprefix("    ").partition("=")
        if (match := _VERBOSE_HEADER.match(line)) is not None:
            yield from _convert_entry(number - 1, fields, messages)
            fields = {"__REALTIME_TIMESTAMP": str(int(match[1], 16))}
            messages = []
        elif not line:
            yield from _convert_entry(number, fields, messages)
            fields = {}
            messages = []
        elif equals and name == "MESSAGE":
            messages.append(value)
        elif equals:
            fields.setdefault(name, value)
    yield from _convert_entry(number, fields, messages)


def _convert_entry(
    number: int, fields: dict[str, str], messages: list[str]
) -> Iterator[tuple[int, SplitLogLine | None]]:
    for message in messages:
        fields["MESSAGE"] = message
        yield number, _convert_record(fields)


def read_json(lines: NumberedLines) -> Iterator[tuple[int, SplitLogLine | None]]:
    """Parse a JSON log, given as (line number, text) pairs. Records can span lines, and can be in an array.

    Yields:
        A tuple of (number of the record's last line, parsed log line) for each record. The parsed line is None if the
        record is invalid or has no message.
    """
    record_lines: list[str] = []
    for number, line in lines:
        text = line.lstrip("\x1e").removeprefix("data: ")
        if text.startswith("{"):  # An unindented brace begins a new record, even if the previous one is incomplete.
            record_lines = []
        if not record_lines and text.strip() in ("", "[", "]"):
            continue
        record_lines.append(text)
        is_too_long = len(record_lines) > _MAX_OBJECT_LINES
        might_be_complete = text.rstrip(", \t\r").endswith(("}", "]"))
        if not (might_be_complete or is_too_long):
            continue
        records = _decode_records("".join(record_lines).strip().rstrip(","))
        is_indented = text[:1].isspace()
        if records is None and is_indented and not is_too_long:
            continue  # This line only closes a nested object.
        if records:
            yield from ((number, _convert_record(record)) for record in records)
        else:
            yield number, None
        record_lines = []


def _decode_records(text: str) -> list[Mapping[str, Any]] | None:
    """Return the objects that have a message field, or None if the JSON is invalid or incomplete."""
    try:
        return list(_find_records(msgspec.json.decode(text)))
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def _find_records(value: object) -> Iterator[Mapping[str, Any]]:
    if isinstance(value, dict) and any(isinstance(value.get(name), str | list) for name in _MESSAGE_FIELDS):
        yield _flatten(value)
    elif isinstance(value, dict):
        yield from _find_records(list(value.values()))
    elif isinstance(value, list):
        for inner in value:
            yield from _find_records(inner)


def _flatten(record: dict[str, Any]) -> dict[str, Any]:
    """Add the fields of nested objects, both by their own names and by dotted names like `host.name`."""
    nested = {name: _flatten(value) for name, value in record.items() if isinstance(value, dict)}
    if not nested:
        return record
    flattened = {f"{name}.{key}": value for name, fields in nested.items() for key, value in fields.items()}
    for fields in nested.values():
        flattened = fields | flattened  # If a name is ambiguous, the first object wins.
    top_level = {name: value for name, value in record.items() if name not in nested}
    return flattened | top_level


def _convert_record(fields: Mapping[str, Any]) -> SplitLogLine | None:
    """Convert the fields of a record to a log line, or return None if the record has no message."""
    message = _pick_field(fields, _MESSAGE_FIELDS)
    if not message:
        return None
    stamp_format, stamp = _normalize_timestamp(_pick_field(fields, _TIME_FIELDS)[:_MAX_FIELD_LENGTH])
    node = _pick_field(fields, _NODE_FIELDS)
    program = _pick_field(fields, _PROGRAM_FIELDS)
    # If the record doesn't name the program, its message might be a whole log line with a header.
    header = None if program else split_log_line(clean_line(message.strip()))
    if header is None:
        pid = _pick_field(fields, _PID_FIELDS)[:_MAX_FIELD_LENGTH]
        return build_split_log_line(stamp_format, stamp, node, program, pid, clean_line(message))
    if header.stamp_format:
        return header
    return header._replace(stamp_format=stamp_format, stamp=stamp, node=header.node or node)


def _pick_field(fields: Mapping[str, Any], names: tuple[str, ...]) -> str:
    """Return the text of the first nonempty field in `names`, or "" if there is none."""
    for name in names:
        if value := fields.get(name):
            return _format_field(value)
    return ""


def _format_field(value: object) -> str:
    """Convert a field to text. The journal stores binary data and repeated fields as lists."""
    if isinstance(value, list):
        is_binary = all(isinstance(item, int) and 0 <= item < 256 for item in value)
        if is_binary:
            return bytes(value).decode(errors="replace")
        return str(value[0])
    return str(value)


def _normalize_timestamp(time: str) -> tuple[str, str]:
    """Return the (format name, timestamp) of a time field, or two empty strings if it is invalid.

    This also accepts Unix times and Kibana's `Feb 10, 2026 @ 02:13:31.402`.
    """
    if _UNIX_TIME.fullmatch(time):
        digits = time.replace(".", "")
        micros = int(digits.ljust(_MICROSECOND_DIGITS, "0")[:_MICROSECOND_DIGITS])
        return "iso", (_EPOCH + timedelta(microseconds=micros)).isoformat()
    without_kibana_separators = time.replace(",", "", 1).replace(" @", "", 1)
    match = re.match(TIMESTAMP_PATTERN, without_kibana_separators)
    if match is None:
        return "", ""
    return match.lastgroup or "", match.group()


def find_structured_reader(first_line: str) -> RecordReader | None:
    """Return the function that reads a file with this first line, or None if the file is plain text."""
    if is_journal_export(first_line):
        return read_journal_export
    if is_json(first_line):
        return read_json
    return read_csv if is_csv_header(first_line) else None

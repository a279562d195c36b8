"""Readers for structured logs, which have named fields.

The supported formats are those of `journalctl -o json`, `-o export`, and `-o verbose`, Docker's JSON logs, and the JSON
(at any depth) or CSV exports of Graylog, Loki, Elastic, and Splunk.
"""

import csv
import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
from msgspec.structs import replace

from totemviz.recording.logs.damaged_lines import Damage, DamagedLines
from totemviz.recording.logs.json_lines import JSON_START, iter_json_lines, list_json_joins, might_end_json
from totemviz.recording.logs.line_reader import BINARY_FIELD_NAME, clean_line, is_separator
from totemviz.recording.logs.line_window import CONTEXT_LINES, LineWindow
from totemviz.recording.logs.lookup import look_up, split_line
from totemviz.recording.logs.syslog_header import SplitLogLine, build_split_log_line, split_log_line
from totemviz.recording.logs.timestamps import TIMESTAMP_PATTERN

_EXPORT_STARTS = ("__CURSOR=", "__REALTIME_TIMESTAMP=")
_SHORT_BINARY_VALUE = re.compile(r"([\x01-\x7f])\0{7}(.*)")
"""A length in eight bytes, and a value. Saving an export as text leaves a length below 128 intact."""
_VERBOSE_HEADER = re.compile(r"[^\[]{0,60}+\[s=[0-9a-f]+;.{0,200};t=([0-9a-f]{1,16});")
"""The line before the fields of a verbose entry. Its `t` value is the time in microseconds."""

# The source's time is when the message was sent. If journald is blocked, it receives the message much later.
_TIME_FIELDS = (
    "_SOURCE_REALTIME_TIMESTAMP",
    "__REALTIME_TIMESTAMP",
    "@timestamp",
    "timestamp",
    "_time",
    "time",
    "date",
)
_NODE_FIELDS = ("_HOSTNAME", "host.name", "hostname", "host", "source")
_PROGRAM_FIELDS = ("SYSLOG_IDENTIFIER", "_COMM", "syslog_identifier", "process.name", "application_name", "program")
_PID_FIELDS = ("_PID", "SYSLOG_PID", "process.pid", "process_id", "pid")
_MESSAGE_FIELDS = ("MESSAGE", "message", "_raw", "messages", "line", "log", "msg")
"""The field names that can hold each part of a log line, most reliable first."""
_MESSAGE_KEY = re.compile(rf"\"(?:__CURSOR|{'|'.join(_MESSAGE_FIELDS)})\" ?:|^\s*MESSAGE=")
_UNIX_TIME = re.compile(r"\d{10,19}(?:\.\d+)?")
"""A Unix time in seconds, milliseconds, microseconds, or nanoseconds."""
_ANY_TIME = re.compile(r"\d+(?:[-/.,]\d|$)|.*\d:\d\d")
"""Matches the start of a date or a time in any format, including a spreadsheet's serial number."""
_MICROSECOND_DIGITS = 16
"""The number of digits in a Unix time in microseconds."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MAX_FIELD_LENGTH = 64


class RecordReader:
    """Reads the records in a file, which can also have plain text between them.

    Args:
        window: The lines of the file.
        damaged: Where to count the records that can't be read.
    """

    def __init__(self, window: LineWindow, damaged: DamagedLines) -> None:
        self._window = window
        self._damaged = damaged
        self._csv_columns: list[str] = []

    def read(self, line: str) -> list[SplitLogLine] | None:
        """Consume the record that begins with the current line, and return its messages, or None for text."""
        if JSON_START.match(line):
            return self._read_json(line)
        if line.startswith(_EXPORT_STARTS) or _VERBOSE_HEADER.match(line):
            return self._read_journal_entry(line)
        return self._read_csv_row(line) if self._csv_columns else None

    def inspect_other_line(self, line: str) -> bool:
        """Return whether a line that has no header is the header of a CSV table, or the remainder of a record."""
        if _MESSAGE_KEY.search(line):
            self._damaged.add(Damage.RECORD, self._window.number)
            return True
        columns = [cell.lower().replace(" ", "") for cell in _split_csv_line(line)]
        is_csv_header = not set(columns).isdisjoint(_TIME_FIELDS) and not set(columns).isdisjoint(_MESSAGE_FIELDS)
        if is_csv_header:
            self._csv_columns = columns
        return is_csv_header

    def _read_csv_row(self, line: str) -> list[SplitLogLine] | None:
        """Return the messages in a row of the latest table, or None if the line isn't such a row."""
        cells = _split_csv_line(line)
        fields = dict(zip(self._csv_columns, cells, strict=False))
        row = _convert_record(fields)
        if any(header.stamp for header in row):
            return row
        has_unknown_time = _ANY_TIME.match(_pick_field(fields, _TIME_FIELDS)) is not None
        if has_unknown_time and len(cells) == len(self._csv_columns) and not split_line(line).pid:
            self._damaged.add(Damage.TIME, self._window.number)
            return row
        return None

    def _read_json(self, first_line: str) -> list[SplitLogLine] | None:
        """Read JSON objects from one line, or from several if they are indented or wrapped."""
        pieces = []
        for piece in iter_json_lines(first_line, self._window):
            pieces.append(piece)
            if not might_end_json(piece):
                continue
            texts = list_json_joins(pieces, self._window)
            readings = [headers for headers in map(_read_json_text, texts) if headers is not None]
            if readings:
                self._window.consume(len(pieces) - 1)
                return readings[0] if len(readings) == 1 else max(readings, key=_rate_reading)
        is_container = len(pieces) > CONTEXT_LINES  # The records inside it are read one by one.
        if is_container or not any(map(_MESSAGE_KEY.search, pieces)):
            return None
        self._damaged.add(Damage.RECORD, self._window.number)
        self._window.consume(len(pieces) - 1)
        return []

    def _read_journal_entry(self, first_line: str) -> list[SplitLogLine]:
        """Read an entry of `journalctl -o export` or `-o verbose`."""
        fields: dict[str, str] = {}
        messages = []
        damage = None
        number = self._window.number
        lines = iter(self._consume_entry())
        if verbose_header := _VERBOSE_HEADER.match(first_line):
            fields["__REALTIME_TIMESTAMP"] = str(int(verbose_header[1], 16))
        else:
            name, _, value = first_line.partition("=")
            fields[name] = value
        for line in lines:
            name, equals, value = line.removeprefix("    ").partition("=")
            if line == "MESSAGE":
                binary = _SHORT_BINARY_VALUE.fullmatch(next(lines, ""))
                if binary is not None and ord(binary[1]) == len(binary[2].encode()):
                    messages.append(binary[2])
                else:
                    damage = damage or Damage.BINARY_FIELD
            elif equals and name == "MESSAGE":
                messages.append(value)
            elif equals:
                fields.setdefault(name, value)
            elif not verbose_header:
                damage = damage or (Damage.BINARY_FIELD if BINARY_FIELD_NAME.fullmatch(line) else Damage.RECORD)
        if damage is not None:
            self._damaged.add(damage, number)
        return _convert_record(fields | {"MESSAGE": "\n".join(messages)})

    def _consume_entry(self) -> list[str]:
        """Consume and return the lines of a journal entry that follow its first line."""
        lines = []
        for line in self._window.list_next():
            if not line or line.startswith("__CURSOR=") or is_separator(line):
                break
            is_field = line.partition("=")[0].isupper() or line.startswith(" ")
            if not is_field and (_VERBOSE_HEADER.match(line) or split_line(line).stamp):
                break
            lines.append(line)
        self._window.consume(len(lines))
        return lines


def _split_csv_line(line: str) -> list[str]:
    separator = max(",;\t", key=line.count)
    text = line.replace("\0", "").replace("\r", "")[: csv.field_size_limit()]
    return next(csv.reader([text], delimiter=separator, skipinitialspace=True), [])


def _rate_reading(headers: list[SplitLogLine]) -> int:
    """Return how many characters of the messages the catalog recognizes."""
    matches = (look_up(header, might_be_pasted=False) for header in headers)
    return sum(match.literal_length for match in matches if match is not None)


def _read_json_text(text: str) -> list[SplitLogLine] | None:
    """Return the messages in JSON objects, or None if the JSON is invalid or incomplete."""
    objects = text[text.index("{") : text.rfind("}") + 1]  # This drops the parts of an array that spans several lines.
    try:
        records = list(_find_records(msgspec.json.decode(f"[{objects}]")))
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None
    return [header for record in records for header in _convert_record(record)] if objects else None


def _find_records(value: object) -> Iterator[Mapping[str, Any]]:
    if isinstance(value, dict) and "__CURSOR" in value:
        yield value  # The journal's records have no nested objects.
    elif isinstance(value, dict) and any(isinstance(value.get(name), (str, list)) for name in _MESSAGE_FIELDS):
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


def _convert_record(fields: Mapping[str, Any]) -> list[SplitLogLine]:
    """Convert the fields of a record to a log line for each line of its message."""
    stamp_format, stamp = _normalize_timestamp(_pick_field(fields, _TIME_FIELDS)[:_MAX_FIELD_LENGTH])
    node = _pick_field(fields, _NODE_FIELDS)
    program = _pick_field(fields, _PROGRAM_FIELDS)
    pid = _pick_field(fields, _PID_FIELDS)[:_MAX_FIELD_LENGTH]
    boot_id = _pick_field(fields, ("_BOOT_ID",))[:_MAX_FIELD_LENGTH]
    headers = []
    for message in filter(None, _pick_field(fields, _MESSAGE_FIELDS).split("\n")):
        # If the record doesn't name the program, its message might be a whole log line with a header.
        header = None if program else split_log_line(clean_line(message.strip()))
        if header is None:
            header = build_split_log_line(stamp_format, stamp, node, program, pid, clean_line(message))
        elif not header.stamp_format:
            header = replace(header, stamp_format=stamp_format, stamp=stamp, node=header.node or node)
        headers.append(replace(header, boot_id=boot_id))
    return headers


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
        utc = _EPOCH + timedelta(microseconds=micros)
        return "iso", utc.isoformat(timespec="microseconds").replace("+00:00", "Z")
    without_kibana_separators = time.replace(",", "", 1).replace(" @", "", 1)
    match = re.match(TIMESTAMP_PATTERN, without_kibana_separators)
    if match is None:
        return "", ""
    return match.lastgroup or "", match.group()

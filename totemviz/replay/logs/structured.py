"""Logs with named fields: the journal's own forms (``journalctl -o json``, ``export``, ``verbose``), Docker's, and what
those who collect logs write: Graylog, Loki, Elastic, Splunk, as JSON however deep, or as a table with commas.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec

from totemviz.replay.logs.reader import cleaned
from totemviz.replay.logs.syslog_header import Head, head_of, head_of_fields
from totemviz.replay.logs.timestamps import STAMP

_EXPORT = ("__CURSOR=", "__REALTIME_TIMESTAMP=")
_VERBOSE = re.compile(r"[^\[]{0,60}\[s=[0-9a-f]+;.{0,200};t=([0-9a-f]{1,16});")
"""The line above the fields of a verbose entry; ``t`` is its time in microseconds."""

_TIME = ("__REALTIME_TIMESTAMP", "@timestamp", "timestamp", "_time", "time", "date")
_NODE = ("_HOSTNAME", "host.name", "hostname", "host", "source")
_PROGRAM = ("SYSLOG_IDENTIFIER", "_COMM", "syslog_identifier", "process.name", "application_name", "program")
_PID = ("_PID", "SYSLOG_PID", "process.pid", "process_id", "pid")
_MESSAGE = ("MESSAGE", "message", "_raw", "messages", "line", "log", "msg")
"""What each part of a line is called, the surest name first."""
_COUNT = re.compile(r"(\d{10})(\d{0,9})(?:\.(\d+))?")
"""Seconds since 1970, or thousandths, millionths … of them."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_LONGEST_OBJECT = 400
"""Lines of one object of json-pretty."""

Lines = Iterator[tuple[int, str]]


def is_export(line: str) -> bool:
    """Does a file that begins so hold ``FIELD=value`` lines?"""
    return line.startswith(_EXPORT) or _VERBOSE.match(line) is not None


def is_json(line: str) -> bool:
    """Does a file that begins so hold JSON objects?"""
    return re.match(r"\x1e?(?:data: )?\s*(?:\{|\[\s*(?:\{|$))", line) is not None


def is_table(line: str) -> bool:
    """Are these the titles of columns, among them a time and a message?"""
    columns = _titles(line)
    return not {*_TIME}.isdisjoint(columns) and not {*_MESSAGE}.isdisjoint(columns)


def _cells(line: str) -> list[str]:
    separator = max(",;\t", key=line.count)
    return next(csv.reader([line.replace("\0", "")], delimiter=separator), [])


def _titles(line: str) -> list[str]:
    return [cell.lower().replace(" ", "") for cell in _cells(line)]


def table(lines: Lines) -> Iterator[tuple[int, Head | None]]:
    """The entries of a table, whose first line has the titles."""
    columns = _titles(next(lines)[1])
    yield from ((number, _head(dict(zip(columns, _cells(line), strict=False)))) for number, line in lines if line)


def exported(lines: Lines) -> Iterator[tuple[int, Head | None]]:
    """The entries of an export: fields, one a line, an empty line behind each entry; or a line with its time above."""
    fields: dict[str, str] = {}
    number = 0
    binary = ""
    for number, line in lines:
        if (found := _VERBOSE.match(line)) is not None:
            if fields:
                yield number - 1, _head(fields)
            fields, binary = {"__REALTIME_TIMESTAMP": str(int(found[1], 16))}, ""
            continue
        if not line:
            yield number, _head(fields)
            fields, binary = {}, ""
            continue
        name, equals, value = line.removeprefix("    ").partition("=")
        if binary:  # the line before was a name alone: eight bytes of length come first
            fields.setdefault(binary, value if not equals else line[8:])
            binary = ""
        elif equals:
            fields.setdefault(name, value)
        else:
            binary = name if name in _MESSAGE else ""
    if fields:
        yield number, _head(fields)


def decoded(lines: Lines) -> Iterator[tuple[int, Head | None]]:
    """The entries of a file of JSON objects, each on a line or on several, in a list or not; None for what is none."""
    pending: list[str] = []
    for number, line in lines:
        text = line.lstrip("\x1e").removeprefix("data: ")
        pending = [] if text.startswith("{") else pending
        if not pending and text.strip() in ("", "[", "]"):
            continue
        pending.append(text)
        if text.rstrip(", \t\r").endswith(("}", "]")) or len(pending) > _LONGEST_OBJECT:
            found = _objects("".join(pending).strip().rstrip(","))
            if found is None and text[:1].isspace() and len(pending) <= _LONGEST_OBJECT:
                continue  # the end of an inner one
            yield from ((number, _head(one)) for one in found or [{}])
            pending = []


def _objects(text: str) -> list[Mapping[str, Any]] | None:
    """All that has a message; None if this is no JSON, or only the beginning of it."""
    try:
        return list(_with_message(msgspec.json.decode(text)))
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def _with_message(value: object) -> Iterator[Mapping[str, Any]]:
    if isinstance(value, dict) and any(isinstance(value.get(name), str | list) for name in _MESSAGE):
        yield _flat(value)
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _with_message(inner)


def _flat(record: dict[str, Any]) -> dict[str, Any]:
    """With the fields of inner objects, by their own names and as ``host.name``."""
    inner = {name: _flat(value) for name, value in record.items() if isinstance(value, dict)}
    if not inner:
        return record
    found = {f"{name}.{key}": value for name, fields in inner.items() for key, value in fields.items()}
    for fields in inner.values():
        found = fields | found
    return found | {name: value for name, value in record.items() if name not in inner}


def _head(fields: Mapping[str, Any]) -> Head | None:
    time, node, program, pid, message = (
        _text(next((fields[name] for name in names if fields.get(name)), ""))
        for names in (_TIME, _NODE, _PROGRAM, _PID, _MESSAGE)
    )
    if not message:
        return None
    kind, stamp = _stamp(time)
    head = None if program else head_of(cleaned(message.strip()))
    if head is None:
        return head_of_fields(kind, stamp, node, program, pid, cleaned(message))
    return head if head.kind else head._replace(kind=kind, stamp=stamp, node=head.node or node)


def _text(value: object) -> str:
    """A field's value: bytes that are no text are a list of numbers, a field that occurs twice a list of texts."""
    if isinstance(value, list):
        if all(isinstance(part, int) and 0 <= part < 256 for part in value):
            return bytes(value).decode(errors="replace")
        return str(value[0])
    return str(value)


def _stamp(time: str) -> tuple[str, str]:
    """The kind of a time, and the time as logs write it; Kibana has ``Feb 10, 2026 @ 02:13:31.402``."""
    if (count := _COUNT.fullmatch(time)) is not None:
        micros = int("".join(filter(None, count.groups())).ljust(16, "0")[:16])
        return "iso", (_EPOCH + timedelta(microseconds=micros)).isoformat()
    found = re.match(STAMP, time.replace(",", "", 1).replace(" @", "", 1))
    return (found.lastgroup or "", found.group()) if found is not None else ("", "")


FORMS = ((is_export, exported), (is_json, decoded), (is_table, table))
"""How a file of each form begins, and who reads it."""

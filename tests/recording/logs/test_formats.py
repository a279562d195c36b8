"""Tests that the same log line is parsed identically in every supported format."""

import codecs
import json

import pytest

from tests.explain.reading import open_logs
from tests.recording.logs.formats import FORMATS
from totemviz.fileio.input_streams import InputSource, InputWarning
from totemviz.recording.logs.line_reader import LogError
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.parser import parse_log
from totemviz.sentinels import NO_TIME
from totemviz.units import SECOND

TEXT = "[QUORUM] Members[3]: 1 2 3"
EXPECTED_VALUES = {"count": "3", "ids": " 1 2 3"}
TIME_NS = 1_793_953_998 * SECOND  # November 6, 2026, 08:33:18


def parse_logs(*texts: str) -> list[LogLine]:
    return list(open_logs(*texts).logs.iter_lines())


def test_repeats_are_counted_and_copies_are_dropped():
    lines = parse_logs(
        "Nov 06 08:33:10 pve1 corosync[2815]: message repeated 3 times: [   [TOTEM ] Retransmit List: 1f2]\n"
        "Nov 06 08:33:12 pve1 corosync[2815]: Nov 06 08:33:12 notice  [TOTEM ] Retransmit List: 1f3\n"
        "Nov 06 08:33:12 pve1 corosync[2815]:   [TOTEM ] Retransmit List: 1f3\n"
    )
    assert [line.count for line in lines] == [3, 1]


def test_flood_is_counted_instead_of_stored():
    lines = parse_logs("Nov 06 08:33:12 pve1 corosync[2815]:   [TOTEM ] Retransmit List: 1f3\n" * 1000)
    assert len(lines) < sum(line.count for line in lines) == 1000


@pytest.mark.parametrize("form", FORMATS)
def test_every_format_gives_the_same_entry(form):
    [entry] = parse_logs(FORMATS[form])
    assert entry.values == EXPECTED_VALUES
    assert (entry.host, entry.program, entry.header.pid) == ("pve1", "corosync", 2815)
    seconds_of_year = 366 * 86400
    assert (entry.time_ns - TIME_NS) % SECOND == 0
    # The year comes from the file's modification time.
    assert abs(entry.time_ns - TIME_NS) < seconds_of_year * SECOND


def encode_binary_field(name: str, value: bytes, length: int | None = None) -> bytes:
    """Encode a field as the journal exports a value that has control characters, such as color codes."""
    return f"{name}\n".encode() + (len(value) if length is None else length).to_bytes(8, "little") + value + b"\n"


def encode_entry(*fields: bytes) -> bytes:
    header = f"__REALTIME_TIMESTAMP={TIME_NS // 1000}\n_HOSTNAME=pve1\nSYSLOG_IDENTIFIER=corosync\n"
    return header.encode() + b"".join(fields) + b"\n"


def parse_export(content: bytes) -> tuple[list[LogLine], list[InputWarning]]:
    """Return the known lines of a journal export, and its warnings."""
    source = InputSource("journal.export", content=content)
    return [line for line in parse_log(source) if line.message], source.warnings


def test_binary_message_of_any_length_is_read():
    """The bytes of a length can look like a line ending, or like a part of a UTF-8 character."""
    message = f"\x1b[1m{TEXT}\x1b[0m".encode()
    for length in (*range(len(message), 600), 0x0A0A, 0x0A0D, 0x0D00, 0xA9C3, 0x10000, 0x10001, 0x30000):
        [entry], warnings = parse_export(encode_entry(encode_binary_field("MESSAGE", message.ljust(length))))
        assert (entry.values, warnings) == (EXPECTED_VALUES, []), length


def test_binary_message_is_read_after_a_byte_order_mark():
    [entry], _ = parse_export(codecs.BOM_UTF8 + encode_entry(encode_binary_field("MESSAGE", TEXT.encode())))
    assert entry.values == EXPECTED_VALUES


def test_every_line_of_a_binary_message_is_read():
    message = f"[TOTEM ] A processor failed, forming new configuration.\n\n{TEXT}\n".encode()
    [first, second], _ = parse_export(encode_entry(encode_binary_field("MESSAGE", message), b"_PID=2815\n"))
    assert first.message != second.message
    assert (second.values, second.host, second.header.pid) == (EXPECTED_VALUES, "pve1", 2815)


def test_binary_field_cannot_pose_as_other_fields():
    other = encode_binary_field("COREDUMP", b"\nMESSAGE=[QUORUM] Members[1]: 1\n\n_HOSTNAME=pve9")
    [entry], _ = parse_export(encode_entry(other, f"MESSAGE={TEXT}\n".encode()))
    assert (entry.values, entry.host) == (EXPECTED_VALUES, "pve1")


@pytest.mark.parametrize(("length", "count"), [(2**64 - 1, 2), (3, 2), (2**30, 1)])
def test_wrong_length_of_a_binary_field_is_reported(length, count):
    intact = encode_entry(f"MESSAGE={TEXT}\n".encode())
    entries, [warning] = parse_export(
        intact + encode_entry(encode_binary_field("MESSAGE", b"damaged", length)) + intact
    )
    assert len(entries) == count
    assert warning.is_damage


def test_truncated_binary_field_is_reported():
    content = encode_entry(encode_binary_field("MESSAGE", TEXT.encode()))
    for end in range(content.index(b"MESSAGE\n") + len("MESSAGE\n"), len(content) - 1):
        entries, [warning] = parse_export(content[:end])
        assert not entries
        assert warning.is_damage


@pytest.mark.parametrize("line", [TEXT, f"corosync[2815]: {TEXT}", f"[2815] pve1 corosyncnotice  {TEXT}"])
def test_fragments_have_no_time(line):
    [entry] = parse_logs(line)
    assert entry.values == EXPECTED_VALUES
    assert entry.time_ns == NO_TIME


@pytest.mark.parametrize(
    ("line", "node"),
    [
        (f"Nov 06 08:33:18 corosync {TEXT}", ""),
        (f"08:33:18 corosync: {TEXT}", ""),
        (f"Nov 06 08:33:18 [node  1] corosync[2815]: {TEXT}", "[node  1]"),
        (f"corosync-1  | Nov 06 08:33:18 notice  {TEXT}", "corosync-1"),
        (f"[pod/cs-0/corosync] 2026-11-06T08:33:18.000Z Nov 06 08:33:18 notice  {TEXT}", "cs-0"),
        (f"2026-11-06T08:33:18.000Z stderr F Nov 06 08:33:18 notice  {TEXT}", ""),
        (f"agent-corosync[139963514406656] INFO run: Nov 06 08:33:18 notice  {TEXT}", ""),
        (json.dumps({"log": f"Nov 06 08:33:18 notice  {TEXT}\n", "stream": "stderr"}), ""),
    ],
)
def test_lines_without_a_host_name_are_parsed(line, node):
    [entry] = parse_logs(line)
    assert (entry.values, entry.header.node) == (EXPECTED_VALUES, node)
    assert entry.time_ns % (86400 * SECOND) == TIME_NS % (86400 * SECOND)


def test_lines_without_a_date_take_the_date_of_other_lines():
    entries = parse_logs(
        "Dec 23 23:59:58.716 [9] pve1 corosync notice  [QUORUM] Members[2]: 1 2\n"
        "Dec 24 00:00:10.956 [9] pve1 corosync notice  [QUORUM] Members[1]: 1\n"
        "23:59:59.333605 pve1 watchdog-mux: Watchdog driver 'Software Watchdog', version 0\n"
        "00:00:11.333605 pve1 pve-ha-crm[7]: master seems offline\n"
    )
    assert [entry.program for entry in entries] == ["corosync", "watchdog-mux", "corosync", "pve-ha-crm"]
    assert entries[-1].time_ns - entries[0].time_ns < 13 * SECOND


def test_newest_first_log_is_reversed():
    lines = [f"Nov 06 08:33:{second} pve1 corosync[9]:   [TOTEM ] Retransmit List: {second}" for second in (10, 10, 12)]
    lines[1] = lines[1].replace(": 10", ": 11")
    assert [entry.text[-2:] for entry in parse_logs("\n".join(lines[::-1]))] == ["10", "11", "12"]


@pytest.mark.parametrize(
    ("content", "hint"),
    [
        (b"", "is empty"),
        (b"hello\nworld\n", "journalctl --since yesterday"),
        (
            b"".join(b"Nov 06 08:33:18 pve%d corosync[1]: [QUORUM] Members[1]: 2\n" % node for node in range(200)),
            "from 200 nodes.*logs from only one cluster",
        ),
    ],
)
def test_invalid_log_is_rejected_with_a_hint(content, hint):
    with pytest.raises(LogError, match=hint):
        len(open_logs(content).timeline)

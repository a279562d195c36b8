"""Tests that the same log line is parsed identically in every supported format."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from tests.recording.logs.formats import FORMATS
from totemviz.replay.logs import NO_TIME, LogEntry, LogError, read_logs
from totemviz.units import SECOND

TEXT = "[QUORUM] Members[3]: 1 2 3"
EXPECTED_MATCH = ("Members[{}]: {}", ("3", "1 2 3"))
TIME_NS = 1_793_953_998 * SECOND  # November 6, 2026, 08:33:18


def parse_logs(tmp_path: Path, *texts: str) -> list[LogEntry]:
    paths = []
    for number, text in enumerate(texts):
        paths.append(tmp_path / f"{number}.log")
        paths[-1].write_text(text + "\n", encoding="utf-8")
    return read_logs(paths).entries


@pytest.mark.parametrize("form", FORMATS)
def test_every_format_gives_the_same_entry(tmp_path, form):
    [entry] = parse_logs(tmp_path, FORMATS[form])
    assert (entry.template, entry.values) == EXPECTED_MATCH
    assert (entry.node, entry.process, entry.pid) == ("pve1", "corosync", 2815)
    seconds_of_year = 366 * 86400
    assert (entry.time_ns - TIME_NS) % SECOND == 0
    # The year comes from the file's modification time.
    assert abs(entry.time_ns - TIME_NS) < seconds_of_year * SECOND


@pytest.mark.parametrize("line", [TEXT, f"corosync[2815]: {TEXT}", f"[2815] pve1 corosyncnotice  {TEXT}"])
def test_fragments_have_no_time(tmp_path, line):
    [entry] = parse_logs(tmp_path, line)
    assert (entry.template, entry.values) == EXPECTED_MATCH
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
def test_lines_without_a_host_name_are_parsed(tmp_path, line, node):
    [entry] = parse_logs(tmp_path, line)
    assert (entry.template, entry.values, entry.node) == (*EXPECTED_MATCH, node)
    assert entry.time_ns % (86400 * SECOND) == TIME_NS % (86400 * SECOND)


def test_truncated_gzip_file_is_read_with_a_warning(tmp_path):
    path = tmp_path / "syslog.2.gz"
    compressed = gzip.compress("".join(f"{FORMATS['journal']}{n}\n" for n in range(5000)).encode())
    path.write_bytes(compressed[: len(compressed) // 2])
    logs = read_logs([path])
    assert len(logs.entries) > 100
    assert "damaged" in logs.file_stats[0].warnings[0].message


def test_repeated_duplicate_truncated_and_wrapped_lines_are_parsed(tmp_path):
    parsed = parse_logs(
        tmp_path,
        "\n".join(
            (
                "Nov 06 08:33:10 pve1 corosync[2815]: message repeated 3 times: [   [TOTEM ] Retransmit List: 1f2]",
                "Nov 06 08:33:12 pve1 corosync[2815]: Nov 06 08:33:12 notice  [TOTEM ] Retransmit List: 1f3",
                "Nov 06 08:33:12 pve1 corosync[2815]:   [TOTEM ] Retransmit List: 1f3",
                "Nov 06 08:33:14 pve1 corosync[2815]:   [QUORUM] This node is within the non-primary component and >",
                "Nov 06 08:33:15 pve1 corosync[2815]:   [TOTEM ] A new membership (1.2ca) was formed.",
                "Members left: 2",
                "Nov 06 08:33:15 pve1 corosync[2815]:   [TOTEM ] A processor failed,",
                "forming new configuration.",
                "Nov 06 08:33:16 pve1 corosync[2815]:   [TOTEM ] A processor failed, ...",
            )
        ),
    )
    assert [(entry.template[:18], entry.values, entry.count, entry.is_truncated) for entry in parsed] == [
        ("Retransmit List: {", ("1f2",), 3, False),
        ("Retransmit List: {", ("1f3",), 1, False),
        ("This node is withi", (), 1, True),
        ("A new membership (", ("1.2ca", " left: 2"), 1, False),
        ("A processor failed", (), 1, False),
        ("A processor failed", (), 1, True),
    ]


def test_clock_skew_is_corrected_from_shared_memberships(tmp_path):
    ring = "corosync[9]:   [TOTEM ] A new membership (1.{:x}) was formed. Members joined: 2"
    first_log = "\n".join(f"Nov 06 08:33:{s:02} pve1 {ring.format(s)}" for s in range(10, 14))
    second_log = "\n".join(f"2026-11-06T07:33:{s + 7:02}Z pve2 {ring.format(s)}" for s in range(10, 14))
    paths = [tmp_path / "one", tmp_path / "other"]
    for path, text in zip(paths, (first_log, second_log), strict=True):
        path.write_text(text)
    logs = read_logs(paths)
    assert logs.ahead_ns["pve2"] % (3600 * SECOND) == 7 * SECOND
    assert [entry.node for entry in logs.entries] == ["pve1", "pve2"] * 4


@pytest.mark.parametrize(
    ("wait_ms", "ring_id", "ahead_s"),
    [
        pytest.param(2343, "a.11", 40, id="both sides waited equally long"),
        pytest.param(42343, "a.11", 0, id="the node was paused"),
        pytest.param(2343, "a.19", 0, id="the split is a later one"),
    ],
)
def test_clock_skew_is_corrected_from_the_two_sides_of_a_split(tmp_path, wait_ms, ring_id, ahead_s):
    warning = "corosync[9]:   [TOTEM ] Token has not been received in {} ms"
    ring = "corosync[9]:   [TOTEM ] A new membership ({}) was formed. Members left: {}"
    lines = [f"08:33:0{second} pve{node} {text}" for node in (1, 3) for second, text in ((1, warning), (5, ring))]
    lines = [line.format(2343) if "Token" in line else line.format("1.11", 10) for line in lines]
    lines += [f"08:33:41 pve2 {warning.format(wait_ms)}", f"08:33:45 pve2 {ring.format(ring_id, '1 3')}"]
    (path := tmp_path / "syslog").write_text("\n".join(f"Nov 06 {line}" for line in sorted(lines)))
    assert read_logs([path]).ahead_ns.get("pve2", 0) == ahead_s * SECOND


def test_a_watchdog_warning_precedes_a_renewal_in_the_same_second_of_another_log(tmp_path):
    paths = [tmp_path / "lrm", tmp_path / "mux"]
    lines = f"corosync[3]:   {TEXT}", "pve-ha-lrm[5]: status change lost_agent_lock => active"
    paths[0].write_text("\n".join(f"Nov 06 08:33:44 pve4 {line}" for line in lines))
    paths[1].write_text("Nov 06 08:33:44 pve4 watchdog-mux[4]: client (PID 5) watchdog is about to expire")
    assert [entry.process for entry in read_logs(paths).entries] == ["corosync", "watchdog-mux", "pve-ha-lrm"]


def test_lines_without_a_date_take_the_date_of_other_lines(tmp_path):
    path = tmp_path / "both"
    path.write_text(
        "Dec 23 23:59:58.716 [9] pve1 corosync notice  [QUORUM] Members[2]: 1 2\n"
        "Dec 24 00:00:10.956 [9] pve1 corosync notice  [QUORUM] Members[1]: 1\n"
        "23:59:59.333605 pve1 watchdog-mux: Watchdog driver 'Software Watchdog', version 0\n"
        "00:00:11.333605 pve1 pve-ha-crm[7]: master seems offline\n"
    )
    entries = read_logs([path]).entries
    assert [entry.process for entry in entries] == ["corosync", "watchdog-mux", "corosync", "pve-ha-crm"]
    assert entries[-1].time_ns - entries[0].time_ns < 13 * SECOND


def test_newest_first_log_is_reversed(tmp_path):
    lines = [f"Nov 06 08:33:{second} pve1 corosync[9]:   [TOTEM ] Retransmit List: {second}" for second in (10, 10, 12)]
    lines[1] = lines[1].replace(": 10", ": 11")
    assert [entry.values for entry in parse_logs(tmp_path, "\n".join(lines[::-1]))] == [("10",), ("11",), ("12",)]


def test_time_keeps_increasing_when_daylight_saving_time_ends(tmp_path):
    lines = [f"Oct 25 {clock} pve1 corosync[9]:   [TOTEM ] Retransmit List: 1" for clock in ("02:59:50", "02:00:10")]
    path = tmp_path / "autumn"
    path.write_text("\n".join(lines))
    import os

    os.utime(path, (TIME_NS / SECOND,) * 2)
    first, second = read_logs([path]).entries
    assert second.time_ns - first.time_ns == 20 * SECOND


@pytest.mark.parametrize(
    ("content", "hint"),
    [
        (b"", "empty"),
        (b"hello\nworld\n", "journalctl --since yesterday"),
        (
            b"".join(b"Nov 06 08:33:18 pve%d corosync[1]: [QUORUM] Members[1]: 2\n" % node for node in range(200)),
            "from 200 nodes.*logs from only one cluster",
        ),
    ],
)
def test_invalid_log_is_rejected_with_a_hint(tmp_path, content, hint):
    path = tmp_path / "file"
    path.write_bytes(content)
    with pytest.raises(LogError, match=hint):
        read_logs([path])

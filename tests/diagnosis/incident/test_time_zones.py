"""Tests that time zones and daylight saving time don't affect a diagnosis."""

from __future__ import annotations

import os
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.diagnosis import diagnose_logs, get_finding
from totemviz.diagnosis.incident import Diagnosis
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.syslog_header import split_log_line
from totemviz.units import SECOND

SWITCH_OUTAGE = """\
2026-09-09T03:24:15+02:00 pve3 kernel: igc nic0: NIC Link is Down
2026-09-09T03:24:15+02:00 pve4 kernel: bond0: now running without any active interface!
2026-09-09T03:24:15+02:00 pve5 kernel: bond0: now running without any active interface!
2026-09-09T03:24:17+02:00 pve4 corosync[9]:   [KNET  ] link: host: 5 link: 0 is down
2026-09-09T03:24:26+02:00 pve4 pmxcfs[8]: [status] notice: node lost quorum
2026-09-09T03:25:09+02:00 pve5 watchdog-mux[943]: client (PID 3438) watchdog expired - disable watchdog updates
2026-09-09T03:25:11+02:00 pve3 watchdog-mux[970]: client (PID 3512) watchdog expired - disable watchdog updates
2026-09-09T03:27:24+02:00 pve4 pmxcfs[8]: [status] notice: node has quorum
"""
"""An incident in which no two nodes log the same membership, so only the stated offsets can align the logs."""
WRITTEN_S = datetime(2026, 12, 25, tzinfo=UTC).timestamp()
STAMP_FORMATS = {
    "iso": lambda time: time.isoformat(),
    "short-iso": lambda time: time.strftime("%Y-%m-%dT%H:%M:%S.%f%z"),
    "short-full": lambda time: time.strftime("%a %Y-%m-%d %H:%M:%S.%f %z"),
    "short-unix": lambda time: f"{time.timestamp():.6f}",
}
Incident = list[tuple[datetime, str, str]]
"""The time, node, and remaining text of each line."""


def parse_incident(text: str) -> Incident:
    lines = []
    for line in text.splitlines():
        if (header := split_log_line(line)) is not None and header.node:
            stamp = header.stamp
            if header.stamp_format == "month":
                stamp = datetime.strptime(f"2026 {stamp}", "%Y %b %d %H:%M:%S.%f").isoformat() + "-05:00"
            lines.append((datetime.fromisoformat(stamp), header.node, line.removeprefix(header.stamp)))
    return lines


INCIDENTS = [
    parse_incident(SWITCH_OUTAGE),
    parse_incident(
        (Path(__file__).with_name("golden") / "watchdog-resets.log").read_text(encoding="utf-8")
        + "Dec 23 01:03:46.115 pve1 corosync[28423]: [TOTEM ] A new membership (1.11) was formed. Members joined: 3"
    ),
]


def write_log(path: Path, text: str) -> Path:
    path.write_text(text, encoding="utf-8")
    os.utime(path, (WRITTEN_S, WRITTEN_S))
    return path


def diagnose_files(directory: Path, lines: list[tuple[str, str]]) -> Diagnosis:
    """Write each (file name, line) pair to its file, and diagnose the files."""
    names = sorted({name for name, _ in lines})
    texts = {name: "".join(f"{line}\n" for other, line in lines if other == name) for name in names}
    return diagnose_logs(*(write_log(directory / name, text) for name, text in texts.items()))


def list_findings(diagnosis: Diagnosis) -> list[tuple[Any, ...]]:
    """Return the kind, nodes, and instant of each finding in the JSON output."""
    findings = build_incident_report(diagnosis).json_fields["findings"]
    return [(item["kind"], item["nodes"], item["at"] and datetime.fromisoformat(item["at"])) for item in findings]


@settings(max_examples=60, deadline=None, derandomize=True, database=None)
@given(st.data(), st.integers(-48, 56), st.sampled_from(sorted(STAMP_FORMATS)), st.booleans())
@pytest.mark.slow
def test_moving_one_log_to_another_time_zone_changes_no_finding(tmp_path_factory, data, quarters, style, is_one_file):
    incident = data.draw(st.sampled_from(INCIDENTS))
    moved = data.draw(st.sampled_from(sorted({node for _, node, _ in incident})))
    zone, directory = timezone(timedelta(minutes=15 * quarters)), tmp_path_factory.mktemp("zones")
    before, after = [], []
    for time, node, rest in incident:
        name = "all.log" if is_one_file else f"{node}.log"
        before.append((name, time.isoformat() + rest))
        after.append((name, STAMP_FORMATS[style](time.astimezone(zone)) + rest) if node == moved else before[-1])
    expected, actual = diagnose_files(directory, before), diagnose_files(directory, after)
    assert list_findings(actual) == list_findings(expected)
    assert not actual.history.logs.ahead_ns, "a time zone isn't a wrong clock"
    if len(expected.history.hosts) > 2:  # The other nodes determine the report's zone, so even the text is the same.
        assert build_incident_report(actual).json_fields == build_incident_report(expected).json_fields


@pytest.mark.parametrize("hours", [-11, -1, 2, 5.5])
@pytest.mark.parametrize("moved", ["pve1", "pve3"])
def test_unstated_time_zone_is_inferred_from_shared_memberships(tmp_path, moved, hours):
    def list_kinds(shift: timedelta) -> list[tuple[str, tuple[str, ...]]]:
        lines = [
            (f"{node}.log", (time + shift * (node == moved)).strftime("%b %d %H:%M:%S.%f") + rest)
            for time, node, rest in INCIDENTS[1]
        ]
        return sorted((finding.kind, finding.nodes) for finding in diagnose_files(tmp_path, lines).findings)

    assert list_kinds(timedelta(hours=hours)) == list_kinds(timedelta())


@pytest.mark.parametrize(
    ("before", "after", "apart_s"),
    [
        ("Mar 29 01:59:30", "Mar 29 03:00:24", 54),  # Central Europe
        ("Mar 29 00:59:30", "Mar 29 02:00:24", 54),  # United Kingdom
        ("Mar  8 01:59:30", "Mar  8 03:00:24", 54),  # North America
        ("Oct  4 01:59:30", "Oct  4 03:00:24", 54),  # Australia
        ("Oct 25 02:59:30", "Oct 25 02:00:24", 54),
        ("Nov  1 01:59:30", "Nov  1 01:00:24", 54),
        ("2026-03-29T01:59:30+01:00", "2026-03-29T03:00:24+02:00", 54),
        ("Sun 2026-10-25 02:59:30 CEST", "Sun 2026-10-25 02:00:24 CET", 54),
        ("Mar 22 01:59:30", "Mar 22 03:00:24", 3654),  # The clocks don't change on this Sunday.
        ("Mar 29 01:59:30", "Mar 29 02:00:24", 54),  # This node uses UTC.
        ("2026-03-29T01:59:30+00:00", "2026-03-29T03:00:24+00:00", 3654),
    ],
)
def test_daylight_saving_time_keeps_durations_and_displayed_times(tmp_path, before, after, apart_s):
    log = (
        f"{before} pve3 kernel: igc nic0: NIC Link is Down\n"
        f"{after} pve3 watchdog-mux[970]: client watchdog expired - disable watchdog updates\n"
    )
    diagnosis = diagnose_logs(write_log(tmp_path / "log", log))
    cause, effect = get_finding(diagnosis, "nic_down"), get_finding(diagnosis, "fenced_by_watchdog")
    assert effect.time_ns - cause.time_ns == apart_s * SECOND
    assert (diagnosis.graph.find_direct_cause(effect) is cause) is (apart_s < 60)
    reset = after[after.index(":") - 2 :][:8].replace(":24", ":35")  # The reset follows the expiry after 11 seconds.
    assert reset in build_incident_report(diagnosis).headline


def test_quiet_node_follows_the_end_of_daylight_saving_time(tmp_path):
    message = "corosync[9]:   [TOTEM ] Retransmit List: 1"
    busy = "".join(f"Oct 25 {time} a {message}\n" for time in ("02:59:50", "02:00:10", "02:30:00", "03:05:00"))
    logs = read_logs([write_log(tmp_path / "a", busy), write_log(tmp_path / "b", f"Oct 25 03:05:01 b {message}\n")])
    assert logs.entries[-1].time_ns - logs.entries[-2].time_ns == SECOND


def test_lines_that_are_slightly_out_of_order_are_not_a_clock_change(tmp_path):
    times = ("02:10:00", "02:10:05", "02:10:04", "02:10:06")
    log = "".join(f"Oct 25 {time} a corosync[9]:   [TOTEM ] Retransmit List: 1\n" for time in times)
    entries = read_logs([write_log(tmp_path / "log", log)]).entries
    assert entries[-1].time_ns - entries[0].time_ns == 6 * SECOND

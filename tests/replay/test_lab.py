"""Recordings of a lab, each read once: the captures against the logs, one by one and together, and the databases left.

They lie in a folder ``shared/traces`` beside the repository; without it nothing here runs.
"""

from __future__ import annotations

import calendar
import datetime
import gzip
import re
from functools import cached_property
from pathlib import Path

import pytest

from tests.diagnosis import explained
from tests.replay.test_recording import check_timeline, installed, memberships
from tests.replay.traces import TRACES, plain_captures
from tests.replica_export.replica import export_database
from tests.replica_export.test_export import real_rows, rows
from totemviz.diagnosis.incident.summary import headline
from totemviz.replay.loader import Recording, load_recording
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.history import history
from totemviz.replay.logs.to_timeline import log_timeline
from totemviz.totem.effects import MembershipInstalled, TokenReceived
from totemviz.trace.timeline import Timeline
from totemviz.units import MS, SECOND

SMALL_BYTES = 250_000
LARGE = {path.parent for path in plain_captures() if path.stat().st_size > SMALL_BYTES}
FOLDERS = sorted({path.parent for path in plain_captures()} - LARGE)
"""The others take minutes: ``python -m tests.conformance`` reads them."""
WITH_DATABASES = [folder for folder in FOLDERS if (folder / "config-pve1.db").exists()]
CALM = re.compile(r"[ab]-|k-two-links|n-coldboot-busy")

LINE = re.compile(
    r"^(\w+ \d+ [\d:.]+) .*A new membership \((\w+\.\w+)\) was formed\."
    r" Members(?: joined:((?: \d+)+))?(?: left:((?: \d+)+))?"
)


class Lab:
    """What was recorded of one story."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.captures = sorted(folder.glob("pve*.pcap*"))

    @cached_property
    def nodes(self) -> dict[int, Recording]:
        """What each node alone saw."""
        return {int(path.name[3]): load_recording([path]) for path in self.captures}

    @cached_property
    def together(self) -> Recording:
        return load_recording(self.captures)


@pytest.fixture(scope="module", params=FOLDERS, ids=lambda folder: folder.name)
def lab(request: pytest.FixtureRequest) -> Lab:
    return Lab(request.param)


def text_of(path: Path) -> str:
    return gzip.open(path, "rt").read() if path.suffix == ".gz" else path.read_text()


def ids(text: str | None) -> tuple[int, ...]:
    return tuple(int(word) for word in (text or "").split())


@pytest.mark.parametrize("node", [1, 2, 3])
def test_memberships_are_those_of_the_log(lab: Lab, node: int) -> None:
    if len(lab.captures) < 3:
        pytest.skip("with two nodes nobody knows whose capture one is")
    recording = lab.nodes[node]
    assert recording.summary.undecoded == []
    (log,) = lab.folder.glob(f"corosync-pve{node}.log*")
    epoch_ns = recording.timeline[0].body.epoch_ns
    year = datetime.datetime.fromtimestamp(epoch_ns // 1_000_000_000, datetime.UTC).year
    logged = []
    for line in text_of(log).splitlines():
        if (match := LINE.match(line)) is not None:
            stamp = datetime.datetime.strptime(f"{year} {match[1]}", "%Y %b %d %H:%M:%S.%f")
            time_ns = calendar.timegm(stamp.timetuple()) * 1_000_000_000 + stamp.microsecond * 1000 - epoch_ns
            logged.append((time_ns, match[2], ids(match[3]), ids(match[4])))
    end_ns = recording.timeline[-1].time_ns
    logged = [entry for entry in logged if entry[0] < end_ns]  # the capture may stop before the daemon
    seen = installed(recording, node)
    assert [(str(e.body.ring_id), e.body.joined, e.body.left) for e in seen] == [entry[1:] for entry in logged]
    for event, (time_ns, *_) in zip(seen, logged, strict=True):
        late_ns = event.time_ns - time_ns
        quiet = event.body.members == (node,) and "knet" in lab.folder.name  # nothing is sent before a link is up
        assert -1 * MS < late_ns < (3000 * MS if quiet else 10 * MS)
    assert not [e for e in recording.timeline if isinstance(e.body, MembershipInstalled) and e.node != node]
    check_timeline(recording)


def test_all_nodes_together(lab: Lab) -> None:
    check_timeline(lab.together)
    for node, alone in lab.nodes.items():
        assert memberships(lab.together, node) == memberships(alone, node)


def dated(timeline: Timeline) -> dict[tuple[int, str, tuple[int, ...]], int]:
    """When each ring stood at each node, on the wall clock. A ring of one node sends nothing: no capture dates it."""
    epoch_ns = timeline[0].body.epoch_ns
    return {
        (event.node, str(event.body.ring_id), event.body.members): event.time_ns + epoch_ns
        for event in timeline
        if isinstance(event.body, MembershipInstalled) and len(event.body.members) > 1
    }


def test_log_and_capture_agree(lab: Lab) -> None:
    """Two witnesses of the same minutes must tell one story."""
    logs, timeline = read_logs(sorted(lab.folder.glob("corosync-pve*.log*"))), lab.together.timeline
    logged, captured = dated(log_timeline(history(logs))), dated(timeline)
    began_ns = timeline[0].body.epoch_ns
    ended_ns = began_ns + timeline[-1].time_ns
    assert datetime.datetime.fromtimestamp(began_ns / SECOND, datetime.UTC).year == 2026
    logged = {ring: ns for ring, ns in logged.items() if ns <= ended_ns}  # the lab goes on being switched off
    assert logged.keys() == captured.keys()
    assert all(abs(ns - captured[ring]) < 50 * MS for ring, ns in logged.items())
    lists = [entry for entry in logs.entries if entry.template == "Retransmit List: {}"]
    asked = {seq for event in timeline if isinstance(event.body, TokenReceived) for seq in event.body.rtr}
    listed = {int(seq, 16) for entry in lists for seq in entry.values[0].split()}
    assert listed <= asked if any(entry.times > 1 for entry in lists) else listed == asked  # very many are folded


@pytest.mark.parametrize("lab", WITH_DATABASES, indirect=True, ids=lambda folder: folder.name)
@pytest.mark.parametrize("node", [1, 2, 3])
def test_messages_give_the_database_that_was_left(lab: Lab, node: int, tmp_path: Path) -> None:
    conf = (lab.folder / "corosync.conf").read_bytes()
    assert export_database(lab.nodes[node].timeline, node, tmp_path / "config.db", conf) >= 2
    assert rows(tmp_path / "config.db") == real_rows(lab.folder / f"config-pve{node}.db", tmp_path)


@pytest.mark.parametrize(
    "folder", sorted({log.parent for log in TRACES.glob("*/corosync-*")}), ids=lambda path: path.name
)
def test_the_logs_tell_the_right_story(folder: Path) -> None:
    account = explained(*sorted(folder.glob("corosync-*")), *sorted(folder.glob("pmxcfs-*")))
    assert account.verdict == ("nothing_broke" if CALM.match(folder.name) else "cause_outside_the_log")
    told = {finding.kind: set(finding.nodes) for finding in account.findings}
    if "partition" in folder.name:
        assert told["quorum_lost"] == {"pve3"}
        assert "node_vanished" not in told
    if folder.name in {"c-kill", "k-secauth"}:
        assert told["node_vanished"] == {"3"}
        assert "pve3" in headline(account), "all were stopped later, which does not tell this"
        assert "split" not in told

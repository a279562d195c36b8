"""Tests that cross-check the captures, logs, and databases of real clusters."""

import calendar
import datetime
import gzip
import re
from functools import cached_property
from pathlib import Path

import pytest

from tests.recording.recordings import LAB, SHIPPED
from tests.recording.timelines import check_timeline, find_membership_events, list_memberships
from tests.replica_export.databases import read_recorded_rows, read_rows
from tests.replica_export.replica import export_database
from tests.tiers import mark_all_but
from totemviz.events.events import SourceEnded
from totemviz.events.timeline import Timeline
from totemviz.examples.recordings import list_recordings
from totemviz.protocols.totem.effects import MembershipInstalled, TokenPassed, TokenReceived
from totemviz.recording.capture_loader import Recording, load_recording
from totemviz.recording.input_files import InputOpener
from totemviz.recording.packets.crypto import Keyring
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

DIRECTORIES = sorted(log.parent for log in LAB.glob("*/corosync-pve1.log.gz"))
WITH_DATABASES = [folder for folder in DIRECTORIES if (folder / "config-pve1.db").exists()]
EXAMPLES = [recording.directory for recording in list_recordings()]
SAMPLE = [SHIPPED / "packet-loss", SHIPPED / "recovery", WITH_DATABASES[0]]

MEMBERSHIP_LINE = re.compile(
    r"^(\w+ \d+ [\d:.]+|\S+T\S+) .*A new membership \((\w+\.\w+)\) was formed\."
    r" Members(?: joined:((?: \d+)+))?(?: left:((?: \d+)+))?"
)


class LabRecording:
    """The captures and logs of one experiment."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.captures = sorted(folder.glob("pve*.pcap*"))
        self.starts_in_a_ring = folder in EXAMPLES  # The first membership formed before the logs begin.
        self.keys = Keyring.load(list(folder.glob("authkey")))

    def find_logs(self, node: int | str = "*") -> list[Path]:
        """Return the corosync logs of one node, or of all nodes."""
        paths = (*self.folder.glob(f"corosync-pve{node}.log*"), *self.folder.glob(f"pve{node}.log"))
        return sorted(path for path in paths if path.stat().st_size)

    @cached_property
    def nodes(self) -> dict[int, Recording]:
        """The recording from each node's own capture, by node ID."""
        return {int(path.name[3]): load_recording([path], keys=self.keys) for path in self.captures}

    @cached_property
    def merged(self) -> Recording:
        return load_recording(self.captures, keys=self.keys)


@pytest.fixture(
    scope="module",
    params=mark_all_but(SAMPLE, [*EXAMPLES, *DIRECTORIES], pytest.mark.nightly),
    ids=lambda folder: folder.name,
)
def lab(request: pytest.FixtureRequest) -> LabRecording:
    return LabRecording(request.param)


def read_text(path: Path) -> str:
    return gzip.open(path, "rt").read() if path.suffix == ".gz" else path.read_text()


def parse_ids(text: str | None) -> tuple[int, ...]:
    return tuple(int(word) for word in (text or "").split())


def parse_log_time(text: str, year: int) -> datetime.datetime:
    """Parse an ISO 8601 time, or a syslog time without a year. All recordings use UTC."""
    if text[0].isdigit():
        return datetime.datetime.fromisoformat(text)
    return datetime.datetime.strptime(f"{year} {text}", "%Y %b %d %H:%M:%S.%f")


def test_inferred_memberships_match_the_log(lab: LabRecording) -> None:
    for node in lab.nodes:
        check_inferred_memberships(lab, node)


def check_inferred_memberships(lab: LabRecording, node: int) -> None:
    recording = lab.nodes[node]
    assert recording.summary.undecoded == []
    epoch_ns = recording.timeline[0].body.epoch_ns
    year = datetime.datetime.fromtimestamp(epoch_ns // 1_000_000_000, datetime.UTC).year
    logged = []
    for line in "".join(map(read_text, lab.find_logs(node))).splitlines():
        if (match := MEMBERSHIP_LINE.match(line)) is not None:
            stamp = parse_log_time(match[1], year)
            time_ns = calendar.timegm(stamp.timetuple()) * 1_000_000_000 + stamp.microsecond * 1000 - epoch_ns
            logged.append((time_ns, match[2], parse_ids(match[3]), parse_ids(match[4])))
    end_ns = recording.timeline[-1].time_ns
    logged = [entry for entry in logged if entry[0] < end_ns]  # The capture can stop before the daemon does.
    inferred = find_membership_events(recording, node)
    if lab.starts_in_a_ring:
        assert inferred.pop(0).body.members == (1, 2, 3)
    assert [
        (str(installed_event.body.ring_id), installed_event.body.joined, installed_event.body.left)
        for installed_event in inferred
    ] == [entry[1:] for entry in logged]
    for event, (time_ns, *_) in zip(inferred, logged, strict=True):
        late_ns = event.time_ns - time_ns
        # knet sends nothing until a link is up.
        quiet = event.body.members == (node,) and ("knet" in lab.folder.name or lab.folder.name == "disk-stops-token")
        assert -1 * MS < late_ns < (3000 * MS if quiet else 10 * MS)
    assert not [
        other_event
        for other_event in recording.timeline
        if isinstance(other_event.body, MembershipInstalled) and other_event.node != node
    ]
    check_timeline(recording)


def test_merged_captures_give_the_same_memberships(lab: LabRecording) -> None:
    check_timeline(lab.merged)
    for node, alone in lab.nodes.items():
        assert list_memberships(lab.merged, node) == list_memberships(alone, node)


def get_membership_times(timeline: Timeline) -> dict[tuple[int, str, tuple[int, ...]], int]:
    """Return the Unix time of each (node, ring ID, members), except for silent single-node rings."""
    epoch_ns = timeline[0].body.epoch_ns
    return {
        (event.node, str(event.body.ring_id), event.body.members): event.time_ns + epoch_ns
        for event in timeline
        if isinstance(event.body, MembershipInstalled) and len(event.body.members) > 1
    }


def read_logged_memberships(lab: LabRecording) -> dict[tuple[int, str, tuple[int, ...]], int]:
    """Return the same for the logs. They are read with the capture's year, which some of them lack."""
    with InputOpener() as opener:
        timeline = opener.open_inputs(map(str, [*lab.find_logs(), *lab.folder.glob("corosync.conf")])).timeline
    began = datetime.datetime.fromtimestamp(timeline[0].body.epoch_ns // SECOND, datetime.UTC)
    year = datetime.datetime.fromtimestamp(lab.merged.timeline[0].body.epoch_ns // SECOND, datetime.UTC).year
    shift_ns = round((began.replace(year=year) - began).total_seconds()) * SECOND
    return {key: time_ns + shift_ns for key, time_ns in get_membership_times(timeline).items()}


def test_logs_and_captures_agree_on_memberships_and_retransmits(lab: LabRecording) -> None:
    if not lab.find_logs():
        # A healthy cluster logs nothing, so its capture must show only one ring.
        assert len({ring_id for _, ring_id, _ in get_membership_times(lab.merged.timeline)}) == 1
        return
    timeline = lab.merged.timeline
    captured = get_membership_times(timeline)
    logged = read_logged_memberships(lab)
    if lab.starts_in_a_ring:
        first_ring_id = next(iter(captured))[1]
        captured = {ring: ns for ring, ns in captured.items() if ring[1] != first_ring_id}
    began_ns = timeline[0].body.epoch_ns
    ended_ns = began_ns + timeline[-1].time_ns
    assert datetime.datetime.fromtimestamp(began_ns / SECOND, datetime.UTC).year in (2026, 2027)
    # The logs continue while the lab shuts down.
    # The capture of a node that dies ends earlier, and doesn't continue when the node returns.
    ends_ns = {event.node: began_ns + event.time_ns for event in timeline if isinstance(event.body, SourceEnded)}
    logged = {ring: ns for ring, ns in logged.items() if ns <= ends_ns.get(ring[0], ended_ns) and ring[0] in lab.nodes}
    assert logged.keys() == captured.keys()
    assert all(abs(ns - captured[ring]) < 50 * MS for ring, ns in logged.items())
    lists = re.findall(r"Retransmit List: (.*)", "".join(map(read_text, lab.find_logs())))
    asked = {seq for event in timeline if isinstance(event.body, TokenReceived | TokenPassed) for seq in event.body.rtr}
    assert {int(seq, 16) for text in lists for seq in text.split()} == asked


@pytest.mark.parametrize(
    "lab", mark_all_but(SAMPLE, WITH_DATABASES, pytest.mark.nightly), indirect=True, ids=lambda folder: folder.name
)
@pytest.mark.parametrize("node", [1, 2, 3])
def test_replayed_messages_reproduce_the_final_database(lab: LabRecording, node: int, tmp_path: Path) -> None:
    conf = (lab.folder / "corosync.conf").read_bytes()
    assert export_database(lab.nodes[node].timeline, node, tmp_path / "config.db", conf) >= 2
    assert read_rows(tmp_path / "config.db") == read_recorded_rows(lab.folder / f"config-pve{node}.db", tmp_path)

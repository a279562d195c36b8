"""Event exports of every format. Each file in `data` is named after the release that wrote it, so don't update it."""

import json
import lzma
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from totemviz.errors import UserError
from totemviz.events import events as ev
from totemviz.events.event_upgrade import EVENT_FORMAT, upgrade_event
from totemviz.events.timeline import Timeline, encode_event
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.sim.scenario_files import parse_scenario

FORMAT_1 = Path(__file__).parent / "data" / "format-1"
FORMAT_2 = Path(__file__).parent / "data" / "format-2"


@pytest.fixture(scope="module")
def timeline():
    return Timeline.load(FORMAT_1 / "2.5.jsonl.xz")


def list_bodies(timeline, body_type):
    return [event.body for event in timeline if isinstance(event.body, body_type)]


def test_renamed_fields_keep_their_values(timeline):
    assert [body.is_scripted for body in list_bodies(timeline, ev.Intervened)] == [False, False, True, False]
    assert [body.reason for body in list_bodies(timeline, ev.GuestStopped)] == ["host"]
    assert {body.subject for body in list_bodies(timeline, ev.HaStateChanged)} == {"crm"}
    assert all(body.reason for body in list_bodies(timeline, ev.DatagramDropped | ev.ProcessBlocked))
    assert len(timeline) == lzma.decompress((FORMAT_1 / "2.5.jsonl.xz").read_bytes()).count(b"\n")


def test_export_of_version_3_keeps_every_value():
    """The run has 62 kinds of events, from a QDevice, HA, a lost packet, a hung disk, and a power failure."""
    path = FORMAT_2 / "3.0.jsonl.xz"
    stored_events = [json.loads(line) for line in lzma.decompress(path.read_bytes()).splitlines()]
    del stored_events[0]["format"]
    for stored, event in zip(stored_events, Timeline.load(path), strict=True):
        loaded = json.loads(encode_event(event))
        loaded["body"] = {name: loaded["body"][name] for name in stored["body"]}  # Later versions can add fields.
        assert loaded == stored


def test_upgrade_changes_only_the_names_of_fields():
    event = {"id": 1, "body": {"type": "intervened", "action": "why", "arguments": {"what": "story"}}}
    assert json.loads(upgrade_event(json.dumps(event).encode(), 1)) == event


def test_export_has_the_current_format_and_opens_again(timeline, tmp_path):
    timeline.save(path := tmp_path / "run.jsonl")
    content = path.read_bytes()
    assert json.loads(content.splitlines()[0])["format"] == EVENT_FORMAT
    assert b'"why"' not in content
    assert detect_file_type(content[:4096]) is FileType.RUN
    assert list(Timeline.load(path)) == list(timeline)


def test_export_of_version_1_is_replayed(tmp_path):
    result = run_totemviz("export", FORMAT_1 / "1.0.jsonl.gz", "--transcript", "--timeline", tmp_path / "run.svg")
    assert result.returncode == 0
    assert "disk_fault" in result.stdout


@pytest.mark.parametrize(("number", "problem"), [(EVENT_FORMAT + 1, "newer version"), ("2", "format"), (0, "format")])
def test_unknown_format_is_refused(tmp_path, number, problem):
    path = tmp_path / "run.jsonl"
    path.write_text(json.dumps({"id": 0, "body": {"type": "yet_to_be_invented"}, "format": number}) + "\n")
    with pytest.raises(UserError, match=f"run.jsonl.*{problem}"):
        Timeline.load(path)


def test_renamed_kind_is_upgraded_in_exports_and_in_saved_breakpoints(timeline):
    assert len(list_bodies(timeline, ev.DiskRepaired)) == 1
    text = 'format = 2\n[session]\nbranches = [{ name = "main" }]\nbreakpoints = ["happened(disk_mended, A)"]'
    assert parse_scenario(text, "run.toml", is_saved=True).session.breakpoints == ("happened(disk_repaired, A)",)

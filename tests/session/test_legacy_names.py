"""Files that use the former names of actions and keys still load.

The files in `legacy/` were written by commit 7eb13f9a, so don't update them. `expected.json` has, for each branch, the
number of events, the cursor position, and the IDs of the intervention events when that version restored the session.
"""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest

from totemviz.lessons.schema import parse_lesson
from totemviz.session.autosave import list_autosaves
from totemviz.session.paths import get_autosave_dir
from totemviz.session.serialize import load_share_string, restore_session
from totemviz.sim.interventions import INTERVENTION_TYPES
from totemviz.sim.legacy_names import ACTIONS, KEYS, upgrade_names
from totemviz.sim.scenario import ScenarioError, dump_scenario, load_scenario, parse_scenario
from totemviz.trace.events import BootStalled, Intervened, NodeBooted, NodePoweredOff, WatchdogDisarmed
from totemviz.tui.lesson_placeholders import fill_ui_placeholders, validate_ui_references

FIXTURES = Path(__file__).with_name("legacy")
LESSONS = Path(__file__).parents[2] / "lessons"
NEWER_EVENTS = (NodePoweredOff, NodeBooted, BootStalled, WatchdogDisarmed)
"""The event types that didn't exist when the fixtures were written."""


def test_a_saved_session_is_restored_exactly():
    session = restore_session(*load_scenario(FIXTURES / "saved.toml"))
    restored = {
        branch.name: {
            "events": len(bodies),
            "position": branch.cursor.position,
            "interventions": [index for index, body in enumerate(bodies) if isinstance(body, Intervened)],
        }
        for branch in session.branches
        if (bodies := [event.body for event in branch.timeline if not isinstance(event.body, NEWER_EVENTS)])
    }
    assert restored == json.loads((FIXTURES / "expected.json").read_text(encoding="utf-8"))
    assert not session.warning


def test_a_share_string_holds_the_same_session():
    scenario, _ = load_share_string((FIXTURES / "share-string.txt").read_text(encoding="utf-8"))
    assert scenario == load_scenario(FIXTURES / "saved.toml")[0]


def test_an_autosave_is_offered_and_holds_the_same_session(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    get_autosave_dir().mkdir()
    shutil.copy(FIXTURES / "autosave.toml", get_autosave_dir())
    (autosave,) = list_autosaves()
    assert load_scenario(autosave.path)[0] == load_scenario(FIXTURES / "saved.toml")[0]


def test_the_fixture_has_every_former_action_and_is_saved_with_current_names():
    former = (FIXTURES / "saved.toml").read_text(encoding="utf-8")
    current = dump_scenario(parse_scenario(former, "saved.toml"))
    for former_name, current_name in ACTIONS.items():
        assert f'action = "{former_name}"' in former
        assert f'action = "{current_name}"' in current
    assert not ACTIONS.keys() & INTERVENTION_TYPES.keys()


def test_every_alias_leads_to_a_field():
    for table, renames in KEYS.items():
        structs = (
            INTERVENTION_TYPES.values()
            if table == "interventions"
            else [getattr(parse_scenario(f"[{table}]", ""), table)]
        )
        fields = {field for struct in structs for field in struct.__struct_fields__}
        assert set(renames.values()) <= fields
        assert not renames.keys() & fields


def test_a_former_value_is_replaced():
    scenario = parse_scenario('interventions = [{ action = "crash_guest", node = 1, starts = "again" }]', "old")
    assert scenario.interventions[0].can_start == "anywhere"


def test_a_key_with_both_names_is_rejected():
    with pytest.raises(ScenarioError, match="unknown field `boot`"):
        parse_scenario('ha = { boot = "1s", boot_time = "2s" }', "both")


def test_an_event_pattern_keeps_the_field_names_of_the_event():
    pattern = {"where": {"action": {"not": "cut"}, "story": True}}
    assert upgrade_names(pattern) == {"where": {"action": {"not": "partition"}, "story": True}}


def test_a_lesson_with_former_names_loads():
    path = LESSONS / "lights-out.toml"
    current = path.read_text(encoding="utf-8")
    former = re.sub(r"\bpower_loss\b", "power_cut", current)
    assert former != current
    lesson = parse_lesson(former, path)
    validate_ui_references(lesson)
    for step, expected in zip(lesson.steps, parse_lesson(current, path).steps, strict=True):
        assert (step.solution, step.check) == (expected.solution, expected.check)
    assert fill_ui_placeholders("{fault:power_cut}", {}) == fill_ui_placeholders("{fault:power_loss}", {})

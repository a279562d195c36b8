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
from msgspec.structs import replace

from totemviz.corosync.effects import VotesChanged
from totemviz.lessons.schema import parse_lesson
from totemviz.session.autosave import list_autosaves
from totemviz.session.serialize import (
    REPLAYED_BY_TIME_WARNING,
    load_scenario_from_share_string,
    restore_session,
    serialize_session,
)
from totemviz.session.storage_paths import get_autosave_dir
from totemviz.sim.interventions import INTERVENTION_TYPES
from totemviz.sim.legacy_names import ACTIONS, KEYS, upgrade_names
from totemviz.sim.scenario import ScenarioError, dump_scenario, load_scenario, parse_scenario
from totemviz.trace.events import GuestCopyChanged, Intervened, WriteFinished, WriteStarted
from totemviz.tui.lesson.placeholders import fill_ui_placeholders, validate_ui_references
from totemviz.units import MS, Duration

FIXTURES = Path(__file__).with_name("legacy")
LESSONS = Path(__file__).parents[2] / "lessons"


@pytest.mark.slow
def test_a_saved_session_is_replayed_by_time():
    scenario, conf = load_scenario(FIXTURES / "saved.toml")
    session = restore_session(scenario, conf)
    expected = json.loads((FIXTURES / "expected.json").read_text(encoding="utf-8"))
    assert [branch.name for branch in session.branches] == [*expected]
    assert session.warning == REPLAYED_BY_TIME_WARNING
    for branch, saved in zip(session.branches, scenario.session.branches, strict=True):
        applied = [event for event in branch.timeline if isinstance(event.body, Intervened)]
        assert [event.time_ns for event in applied] == [
            item.at for item in saved.interventions or scenario.interventions
        ]
        # The two versions agree until the first knet link goes down, except that the old one didn't report votes.
        bodies = [event.body for event in branch.timeline if not isinstance(event.body, VotesChanged)]
        # The old version also recorded guest creation and migration as one write each, and didn't report the copy.
        parts = [body.write for body in bodies if isinstance(body, WriteStarted) and body.path.endswith("/200.conf")]
        added = {parts[1], parts[3]}
        bodies = [
            body
            for body in bodies
            if not isinstance(body, GuestCopyChanged)
            and not (isinstance(body, WriteStarted | WriteFinished) and body.write in added)
        ]
        event_ids = [index for index, body in enumerate(bodies) if isinstance(body, Intervened)]
        assert event_ids[:20] == expected[branch.name]["interventions"][:20]
    main, child = session.branches
    assert main.timeline[main.cursor.position + 1].body.action == "partition"
    assert child.cursor.at_end
    assert not restore_session(serialize_session(session), conf).warning, "saving it again makes it exact"


@pytest.mark.slow
def test_interventions_keep_their_times_if_the_event_numbers_have_changed():
    scenario, conf = load_scenario(FIXTURES / "saved.toml")
    # A later start of pmxcfs shifts all event and step numbers, as another version of the simulator would.
    shifted = replace(scenario, start=replace(scenario.start, pmxcfs_delay=Duration(1100 * MS)))
    session = restore_session(shifted, conf)
    main = session.branches[0]
    applied = [event for event in main.timeline if isinstance(event.body, Intervened)]
    assert [event.time_ns for event in applied] == [item.at for item in scenario.interventions]
    assert main.timeline[main.cursor.position + 1].body.action == "partition"
    assert session.warning == REPLAYED_BY_TIME_WARNING


def test_a_share_string_holds_the_same_session():
    scenario, _ = load_scenario_from_share_string((FIXTURES / "share-string.txt").read_text(encoding="utf-8"))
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
    path = LESSONS / "write-safety.toml"
    current = path.read_text(encoding="utf-8")
    former = re.sub(r"\bpower_loss\b", "power_cut", current)
    assert former != current
    lesson = parse_lesson(former, path)
    validate_ui_references(lesson)
    for step, expected in zip(lesson.steps, parse_lesson(current, path).steps, strict=True):
        assert (step.solution, step.check) == (expected.solution, expected.check)
    assert fill_ui_placeholders("{fault:power_cut}", {}) == fill_ui_placeholders("{fault:power_loss}", {})

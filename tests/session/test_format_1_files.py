"""Saved runs from version 1.0.0 still load.

That version wrote the files in `data/format-1`, so don't update them.
"""

import shutil
from pathlib import Path

import pytest

from totemviz.activities.assignments import find_assignment_path, load_assignment
from totemviz.events.events import Intervened
from totemviz.fileio.storage_paths import get_autosave_dir
from totemviz.session.storage.autosave import list_autosaves
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.sim.scenario_files import load_scenario

FILES = Path(__file__).parent / "data" / "format-1"


@pytest.mark.slow
def test_saved_run_repeats_every_intervention_at_its_time() -> None:
    scenario, conf = load_scenario(FILES / "saved.toml")
    session = restore_session(scenario, conf)
    for branch, saved in zip(session.branches, scenario.session.branches, strict=True):
        times_ns = [event.time_ns for event in branch.timeline if isinstance(event.body, Intervened)]
        assert times_ns == [item.at for item in saved.interventions or scenario.interventions]
    assert not restore_session(serialize_session(session), conf).warning, "saving it again makes it exact"


def test_share_string() -> None:
    scenario, _ = load_scenario_from_share_string((FILES / "share-string.txt").read_text(encoding="utf-8"))
    assert scenario == load_scenario(FILES / "saved.toml")[0]


def test_autosave_is_offered(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    get_autosave_dir().mkdir()
    shutil.copy(FILES / "saved.toml", get_autosave_dir())
    (autosave,) = list_autosaves()
    assert autosave.title == "Saved by version 1.0.0"


def test_handout_has_the_interventions_of_the_current_assignment() -> None:
    assignment = load_assignment(find_assignment_path("two-rooms"))
    assert load_scenario(FILES / "handout.toml")[0].interventions == assignment.scenario.interventions

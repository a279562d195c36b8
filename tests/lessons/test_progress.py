"""Progress survives the program, and a broken file loses nothing."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from totemviz.lessons.catalog import find_lesson
from totemviz.lessons.progress import FORMER_FILE, Progress
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.solver import take
from totemviz.sim.interventions import Kill
from totemviz.units import SECOND


def taken_to(index: int, part: Part = Part.TASK) -> LessonRun:
    run = LessonRun.open(find_lesson("domino"))
    while (run.index, run.part) != (index, part) and not run.finished:
        take(run, right=False)
    return run


@pytest.mark.parametrize(("index", "part"), [(0, Part.TASK), (1, Part.PREDICT), (1, Part.TASK), (2, Part.WHY)])
def test_coming_back_finds_the_same_cluster(tmp_path: Path, index: int, part: Part) -> None:
    old = taken_to(index, part)
    Progress(tmp_path).note(old)
    new = Progress(tmp_path).resume(old.lesson)
    assert (new.place, new.predicted, new.met) == (old.place, old.predicted, old.met)
    assert new.told(new.why) == old.told(old.why)
    assert new.session is not old.session
    assert new.session.cursor.event == old.session.cursor.event
    position = new.session.cursor.position
    assert list(new.session.timeline)[: position + 1] == list(old.session.timeline)[: position + 1]
    while not new.finished:
        take(new)


def test_what_is_played_freely_is_not_the_lesson(tmp_path: Path) -> None:
    run = taken_to(1)
    run.leave()
    run.session.intervene(Kill(node=2))
    run.session.advance(SECOND)
    Progress(tmp_path).note(run)
    again = Progress(tmp_path).resume(run.lesson)
    assert [action.text for action in again.session.scenario.interventions] == ["stall the disk of node 3 for 20s"]
    run.come_back()
    assert all(node.corosync_alive for node in run.session.cursor.view.nodes.values())
    while not run.finished:
        take(run)


def test_finished_lessons_start_afresh_and_stay_ticked(tmp_path: Path) -> None:
    run = taken_to(99)
    Progress(tmp_path).note(run)
    progress = Progress(tmp_path)
    assert progress.records["domino"].finished
    again = progress.resume(run.lesson)
    assert again.place == (1, 4)
    progress.note(again)
    assert Progress(tmp_path).mark(run.lesson) == "✓"


def test_what_is_learnt_in_one_terminal_stays_when_another_one_writes(tmp_path: Path) -> None:
    open_for_days = Progress(tmp_path)
    run = taken_to(1)
    Progress(tmp_path).note(run)
    open_for_days.note(LessonRun.open(find_lesson("four-things")))
    assert {name: record.done for name, record in Progress(tmp_path).records.items()} == {"domino": 1, "four-things": 0}
    looked_at = open_for_days.resume(run.lesson)
    assert looked_at.place == run.place
    Progress(tmp_path).note(taken_to(2))
    open_for_days.note(looked_at)
    assert Progress(tmp_path).records["domino"].done == 2, "who only looked takes nothing back"


def test_a_record_that_no_longer_fits_starts_afresh(tmp_path: Path) -> None:
    run = taken_to(2)
    progress = Progress(tmp_path)
    progress.note(run)
    file = progress.path("domino")
    text = file.read_text()
    for old, new in (('"steps": 4', '"steps": 5'), ('"1": 1', '"1": 7'), ("seed = 7", "sed = 7")):
        assert old in text
        file.write_text(text.replace(old, new))
        assert Progress(tmp_path).resume(run.lesson).place == (1, 4)


@pytest.mark.parametrize("name", [FORMER_FILE, "lessons/domino.json"])
def test_broken_file_is_set_aside(tmp_path: Path, name: str) -> None:
    path = tmp_path / name
    path.parent.mkdir(exist_ok=True)
    for number in (1, 2):
        path.write_text("{ no JSON")
        progress = Progress(tmp_path)
        assert progress.records == {}
        assert "\n" not in progress.warning
        assert str(path) in progress.warning
        aside = tmp_path / f"{name}.broken-{number}"
        assert aside.name in progress.warning
        assert aside.read_text() == "{ no JSON"
        assert not path.exists()


def test_progress_with_review_dates_and_daily_outages_still_loads(tmp_path: Path) -> None:
    """Commit 7eb13f9a also saved spaced repetition dates (`again.json`) and a record for each daily outage."""
    shutil.copytree(Path(__file__).parent / "data" / "progress-7eb13f9a", tmp_path, dirs_exist_ok=True)
    progress = Progress(tmp_path)
    assert progress.warning == ""
    assert progress.mark(find_lesson("four-things")) == "✓"
    resumed = progress.resume(find_lesson("domino"))
    assert resumed.index == 1
    assert resumed.session.cursor.position == progress.records["domino"].position
    assert not list(tmp_path.rglob("*.broken-*"))

"""Progress files of every format, and files that can't be read.

Each folder in `data` is named after the release that wrote its files, so don't update them.
"""

import json
import os
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.commands import run_totemviz
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.progress_upgrade import PROGRESS_FORMAT
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import complete_phase
from totemviz.activities.progress import ProgressStore

FORMAT_1 = Path(__file__).parent / "data" / "progress-format-1"
FORMAT_3 = Path(__file__).parent / "data" / "progress-format-3"
NEWER = json.dumps({"format": PROGRESS_FORMAT + 1, "completed_steps": "some"})


def open_release(directory, release, *names):
    """Return a store with copies of the named files of a release, or of all its files."""
    (directory / "lessons").mkdir(exist_ok=True)
    for path in sorted(((FORMAT_3 if release.startswith("3.0") else FORMAT_1) / release).iterdir()):
        if not names or path.stem in names:
            shutil.copy(path, directory / "lessons")
    return ProgressStore(directory)


def write_file(directory, name, content):
    path = directory / "lessons" / f"{name}.json"
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(content.encode(errors="surrogateescape"))
    return path


@pytest.mark.slow
@pytest.mark.parametrize(
    ("release", "finished"),
    [
        ("1.0", {"token", "break-order"}),
        ("2.2", {"domino", "hung-disk", "write-safety", "checkpoint"}),
        ("2.5", {"token", "break-resend", "domino", "hung-disk"}),
        ("3.0", {"token", "break-lost-ok"}),
    ],
)
def test_finished_lessons_stay_finished_when_a_file_is_replaced(tmp_path, release, finished):
    progress = open_release(tmp_path, release)
    assert (progress.finished_names, progress.warning) == (finished, "")
    progress.restart(find_lesson("domino"))
    progress.save(progress.resume(find_lesson("domino")))
    assert json.loads(progress.get_path("domino").read_text())["format"] == PROGRESS_FORMAT
    assert ProgressStore(tmp_path).finished_names == finished


@pytest.mark.parametrize(
    ("release", "name", "moves"), [("1.0", "break-order", 1), ("2.5", "break-resend", 3), ("3.0", "break-lost-ok", 3)]
)
def test_level_keeps_its_shortest_solution(tmp_path, release, name, moves):
    open_release(tmp_path, release).save_solution(name, moves + 1)
    assert ProgressStore(tmp_path).get_fewest_moves(name) == moves


def test_renamed_level_keeps_its_solution(tmp_path):
    write_file(tmp_path, "break-two-laps", (FORMAT_1 / "2.5" / "break-resend.json").read_text())
    for moves, fewest in ((4, 3), (2, 2)):
        ProgressStore(tmp_path).save_solution("break-second-reading", moves)
        assert ProgressStore(tmp_path).get_fewest_moves("break-second-reading") == fewest


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old_names", "name", "glyph"),
    [
        (["rebooted"], "watchdog", "✓"),
        (["rebooted", "partition"], "watchdog", "✓"),
        (["expected-votes"], "catching-up", "✓"),
        (["expected-votes"], "watchdog", "·"),
    ],
)
def test_merged_lessons_count_toward_their_replacement(tmp_path, old_names, name, glyph):
    progress = open_release(tmp_path, "2.3-finished", *old_names)
    lesson = find_lesson(name)
    assert progress.get_glyph(lesson) == glyph
    progress.save(progress.resume(lesson))
    assert (name in ProgressStore(tmp_path).finished_names) == (glyph == "✓")


@pytest.mark.slow
@pytest.mark.parametrize("modified_s", [0, 2**32])
def test_merged_lesson_does_not_displace_the_position_in_its_replacement(tmp_path, modified_s):
    progress = open_release(tmp_path, "2.3-finished", "rebooted")
    progress.save(LessonRun.open(find_lesson("watchdog")))
    os.utime(progress.get_path("rebooted"), (modified_s, modified_s))
    assert ProgressStore(tmp_path).records["watchdog"] == progress.records["watchdog"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["watchdog", "catching-up", "recovery"])
def test_rewritten_lesson_stays_finished(tmp_path, name):
    progress = open_release(tmp_path, "2.3-finished", name)
    lesson = find_lesson(name)
    progress.save(progress.resume(replace(lesson, revision=lesson.revision + 1, steps=lesson.steps[:1])))
    assert (ProgressStore(tmp_path).finished_names, progress.warning) == ({name}, "")


def test_saved_run_with_renamed_event_fields_continues_at_its_explanation(tmp_path):
    progress = open_release(tmp_path, "2.5")
    run = progress.resume(find_lesson("lost-packet"))
    assert (run.index, run.phase) == (1, Phase.EXPLAIN)
    assert "dropped by hand" in [getattr(event.body, "reason", "") for event in run.named_events.values()]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("release", "file_name", "name", "title", "is_earlier"),
    [
        ("1.0", "four-stages", "four-stages", "Stage 3: Multicast", False),
        ("1.0", "quorum", "quorum", "Change the majority", False),
        ("2.2", "aru", "aru", "Discarding the copy", True),
        ("2.2", "write-path", "write-path", "The first stop", True),
        ("2.2", "token", "token", "A message arrives too early", False),
        ("2.2", "real-recording", "real-recording", "What the logs show", False),
        pytest.param("2.3-unfinished", "partition", "watchdog", "A cable fails", True, marks=pytest.mark.nightly),
        ("2.3-unfinished", "expected-votes", "catching-up", "Node C returns", True),
        ("2.3-unfinished", "parts-of-a-node", "parts-of-a-node", "Where the configuration is kept", True),
        ("2.3-unfinished", "recovery", "recovery", "Lose a message", True),
        pytest.param(
            "2.3-unfinished",
            "virtual-synchrony",
            "virtual-synchrony",
            "Two changes, one gap",
            True,
            marks=pytest.mark.nightly,
        ),
        pytest.param("2.3-unfinished", "diagnose", "diagnose", "The fix", False, marks=pytest.mark.nightly),
        ("2.4", "dead-node", "dead-node", "Shorten the timeouts", False),
        pytest.param("2.4", "hung-disk", "hung-disk", "A close call", True, marks=pytest.mark.nightly),
        ("2.4", "membership-sets", "membership-sets", "After the agreement", False),
        pytest.param("2.4", "one-disk", "one-disk", "Turn off node C", True, marks=pytest.mark.nightly),
        ("3.0", "lost-packet", "lost-packet", "Fill the gap", False),
        ("3.0", "catching-up", "catching-up", "Repair the network", False),
        pytest.param("3.0", "watchdog", "watchdog", "Restore the network in time", False, marks=pytest.mark.nightly),
    ],
)
def test_unfinished_lesson_continues_to_its_end(tmp_path, release, file_name, name, title, is_earlier):
    progress = open_release(tmp_path, release, file_name)
    lesson = find_lesson(name)
    assert (progress.get_glyph(lesson), progress.warning) == ("▸", "")
    run = progress.resume(lesson)
    assert (run.step.title, bool(progress.resume_notice)) == (title, is_earlier)
    while not run.finished:
        complete_phase(run)
    progress.save(run)
    assert ProgressStore(tmp_path).finished_names == {name}


def test_file_of_a_newer_format_is_reported_and_never_changed(tmp_path):
    path = write_file(tmp_path, "token", NEWER)
    progress = ProgressStore(tmp_path)
    assert str(path) in progress.warning and "newer version" in progress.warning
    progress.warning = ""
    run = progress.resume(find_lesson("token"))
    assert str(path) in progress.warning, "opening the lesson repeats the warning"
    progress.save(run)
    assert str(path) in progress.save_error
    progress.save_solution("break-order", 1)
    assert path.read_text() == NEWER
    assert sorted(each.name for each in path.parent.iterdir()) == ["break-order.json", "token.json"]


@pytest.mark.parametrize(
    "content",
    ["{ no JSON", "", "[]", '{"format": "2"}', '{"done": 1, "steps": 2, "found": 3}', '{"a": "\udcff"}', "[" * 9999],
    ids=range(7),
)
def test_damaged_file_is_reported_and_renamed_before_it_is_replaced(tmp_path, content):
    for number in (1, 2):
        path = write_file(tmp_path, "break-order", content)
        damaged = path.read_bytes()
        progress = ProgressStore(tmp_path)
        assert (progress.records, path.read_bytes()) == ({}, damaged)
        assert str(path) in progress.warning
        progress.warning = ""
        progress.reload()
        assert not progress.warning, "each file is reported once"
        progress.save_solution("break-order", 1)
        backup = path.with_name(f"break-order.json.broken-{number}")
        assert backup.name in progress.warning
        assert backup.read_bytes() == damaged
        assert ProgressStore(tmp_path).finished_names == {"break-order"}


@pytest.mark.slow
def test_list_of_lessons_names_every_unreadable_file(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    paths = write_file(tmp_path, "token", "{"), write_file(tmp_path, "aru", NEWER)
    result = run_totemviz("lesson")
    assert result.returncode == 0
    assert [result.stderr.count(str(path)) for path in paths] == [1, 1]


@pytest.mark.slow
def test_lesson_from_version_3_continues_without_the_old_bugs(tmp_path):
    lesson = find_lesson("lost-packet")
    run = open_release(tmp_path, "3.0").resume(lesson)
    assert not run.session.scenario.old_bugs
    new_run = LessonRun.open(lesson)
    while (new_run.index, new_run.phase) != (run.index, run.phase):
        complete_phase(new_run)
    assert run.named_events == new_run.named_events


@pytest.mark.slow
def test_lesson_whose_events_have_moved_is_played_again(tmp_path):
    lesson = find_lesson("lost-packet")
    progress = open_release(tmp_path, "3.0", "lost-packet")
    expected = progress.resume(lesson).named_events
    path = progress.get_path("lost-packet")
    document = json.loads(path.read_text())
    for event in document["named_events"].values():
        event["id"] -= 100
    path.write_text(json.dumps(document))
    assert progress.resume(lesson).named_events == expected


@pytest.mark.slow
def test_lesson_that_is_played_again_keeps_a_wrong_prediction(tmp_path):
    progress = open_release(tmp_path, "3.0", "watchdog")
    path = progress.get_path("watchdog")
    path.write_text(json.dumps(json.loads(path.read_text()) | {"predictions": {"0": 1}}))
    run = progress.resume(find_lesson("watchdog"))
    assert not run.lesson.steps[0].predict.grade(1, run.named_events)
    progress.save(run)
    assert ProgressStore(tmp_path).records["watchdog"].predictions == {0: 1}


@pytest.mark.parametrize("is_replayed", [False, True])
@pytest.mark.parametrize(("old_index", "start"), [(0, "pause"), (1, "send"), (2, "number")])
def test_prediction_from_version_3_keeps_its_choice_after_the_reordering(tmp_path, old_index, start, is_replayed):
    """In version 3.0, the last question of the lesson had these choices, and the third one was correct."""
    lesson = find_lesson("the-problem")
    run = LessonRun.open(lesson)
    while run.index < 3:
        complete_phase(run)
    progress = ProgressStore(tmp_path)
    progress.save(run)
    path = progress.get_path(lesson.name)
    document = json.loads(path.read_text()) | {"format": 3, "predictions": {"2": 2, "3": old_index}}
    del document["is_spread"]
    path.write_text(json.dumps(document | ({"scenario": ""} if is_replayed else {})))
    for _ in range(2):  # The second pass reads the upgraded file.
        run = progress.resume(lesson)
        assert (run.index, run.phase, progress.resume_notice) == (3, Phase.EXPLAIN, "")
        assert run.step.predict.choices[run.predictions[3]].text.startswith(f"The nodes must {start}")
        assert run.prediction_result == (old_index == 2)
        progress.save(run)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "title", "predictions"),
    [
        ("the-problem", "What is missing", [("Node B will have 8192", False), ("must number the changes", True)]),
        ("flow-control", "The next laps", [("sends nothing", True), ("until their queues are empty", False)]),
        ("dead-node", "Shorten the timeouts", [("6.76 s", True), ("undone on all nodes", False)]),
        ("parts-of-a-node", "A file changes", [("from its memory", True)]),
        ("real-recording", "Another outage", [("shut down cleanly", False)]),
        ("system-disk", "Design a slow disk", [("fsync rate", False)]),
        ("challenge-2", "The fix", []),
    ],
)
def test_lesson_from_version_3_keeps_its_step_and_its_predictions(tmp_path, name, title, predictions):
    """Each prediction has words from the answer that version 3.0 showed, and whether that answer was correct."""
    progress = open_release(tmp_path, "3.0-predictions", name)
    run = progress.resume(find_lesson(name))
    assert (run.step.title, progress.resume_notice, progress.warning) == (title, "", "")
    for (index, answer), (words, is_correct) in zip(sorted(run.predictions.items()), predictions, strict=True):
        question = run.lesson.steps[index].predict
        assert words in question.format_answer(answer)
        assert question.grade(answer, run.named_events) is is_correct

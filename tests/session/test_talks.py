"""Tests for keeping chapters, and for saving them."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.examples.talk_script import Lecturer
from totemviz.api.scenario_builder import ClusterOptions, open_scenario
from totemviz.errors import UserError
from totemviz.examples.demos import find_talk_path
from totemviz.jobs import run_job
from totemviz.model.steps.layers import Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import StepKind
from totemviz.session.document import Document
from totemviz.session.storage.autosave import Autosaver, list_autosaves, prepare_autosave
from totemviz.session.storage.scenario_input import open_scenario_file
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import encode_share_string, load_scenario_from_share_string
from totemviz.session.storage.talk_storage import restore_talk, serialize_talk
from totemviz.session.talk import Look
from totemviz.session.talks.chapter_drafts import summarize_run_job
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.session.undo import redo, start_over_job, undo_job
from totemviz.session.variants import switch_host_model_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import DropToken, SendMessage
from totemviz.sim.interventions.disks import StallDisk
from totemviz.sim.interventions.hosts import CutPower
from totemviz.sim.saved_talk import LOOK_NAMES
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.scenario_limits import MAX_CHAPTER_STEPS
from totemviz.units import SECOND, Duration
from totemviz.views.names import Page

TALK_TEXT = find_talk_path().read_text(encoding="utf-8")


def list_moments(chapter):
    return [step.moment for step in chapter.steps]


def read_headlines(session, chapter):
    viewer = create_viewer(session, chapter)
    return [show_step(viewer, chapter, index).headline for index in range(len(chapter.steps))]


def play(lecturer, count):
    """Step forward, and return the moment of each step."""
    return [lecturer.stepper.forward() and lecturer.session.moment for _ in range(count)]


def play_message(lecturer, nodeid):
    """Send a message, step to its outcome, and return the moment of each step."""
    lecturer.act(SendMessage(node=nodeid))
    seen = [lecturer.session.moment]
    while not lecturer.stepper.is_at_outcome:
        seen += play(lecturer, 1)
    return seen


def list_choices(lecturer):
    return [list_moments(draft.chapter) for draft in lecturer.list_drafts()]


def test_a_chapter_has_the_steps_that_the_user_saw_and_can_begin_at_each_action():
    lecturer = Lecturer()
    idle = [lecturer.session.moment, *play(lecturer, 2)]
    first = play_message(lecturer, 1) + play(lecturer, 3)
    second = play_message(lecturer, 1)
    lecturer.stepper.back()
    second.pop()
    assert list_choices(lecturer) == [idle + first + second, first + second, second, second[-1:]]
    assert lecturer.session.moment == second[-1]


def test_idle_laps_that_the_user_has_not_stepped_through_are_no_steps():
    lecturer = Lecturer()
    first = play_message(lecturer, 1)
    replace(lecturer.stepper, skips_idle_ring=True, is_endless=True).forward(lecturer.session.cursor_time_ns + SECOND)
    second = play_message(lecturer, 2)
    assert list_choices(lecturer)[0] == first + second


def test_a_chapter_continues_the_previous_one_across_experiments():
    lecturer = Lecturer()
    lecturer.act(SendMessage(node=1))
    lecturer.keep("Queued", "", {})
    rest = play(lecturer, 1)
    while not lecturer.stepper.is_at_outcome:
        rest += play(lecturer, 1)
    rest += play_message(lecturer, 2)
    assert list_choices(lecturer)[0] == rest


@pytest.mark.parametrize("way_back", ["undo", "step", "start over"])
def test_after_going_back_a_chapter_has_only_what_no_chapter_has(way_back):
    lecturer = Lecturer()
    play(lecturer, 2)
    play_message(lecturer, 1)
    play_message(lecturer, 2)
    lecturer.keep("Two messages", "", {})
    if way_back == "step":
        for _ in range(3):
            lecturer.stepper.back()
    else:
        run_job((undo_job if way_back == "undo" else start_over_job)(lecturer.session))
    lecturer.act(DropToken())
    seen = [lecturer.session.moment, *play(lecturer, 2)]
    assert list_choices(lecturer)[0] == seen


def test_a_chapter_on_a_branch_counts_for_the_steps_that_its_parent_shares():
    lecturer = Lecturer()
    seen = play_message(lecturer, 1)
    main = lecturer.session.branch
    lecturer.session.seek_exactly(seen[2])
    lecturer.act(DropToken())
    lecturer.keep("A detour", "", {})
    assert lecturer.session.branch is not main
    lecturer.session.switch_branch(main)
    lecturer.session.seek_exactly(seen[-1])
    assert list_choices(lecturer)[0] == seen[3:]


@pytest.mark.slow
def test_the_next_chapter_begins_after_the_previous_one_and_names_the_inherited_fault():
    lecturer = Lecturer()
    lecturer.look = Look(picture=Picture.RACK)
    lecturer.act(StallDisk(node=3, duration=Duration(90 * SECOND)))
    first_part = [lecturer.session.moment, *play(lecturer, 1)]
    assert lecturer.list_drafts()[0].inherited_faults == ""
    lecturer.keep("The stall", "", {})
    lecturer.act(CutPower(node=1))
    second_part = [lecturer.session.moment, *play(lecturer, 1)]
    new, *_, whole = lecturer.list_drafts()
    assert list_moments(new.chapter)[-2:] == second_part
    assert list_moments(whole.chapter) == first_part + list_moments(new.chapter)
    assert "disk" in new.inherited_faults
    assert "C" in new.inherited_faults
    assert "power" not in new.inherited_faults
    assert whole.inherited_faults == ""
    assert (new.repeats_steps, whole.repeats_steps) == (False, True)


@pytest.mark.slow
def test_the_steps_beyond_the_limit_go_to_the_next_chapter():
    lecturer = Lecturer()
    lecturer.look = Look(step_size=StepSize.EVENT)
    lecturer.act(CutPower(node=3))
    seen = [lecturer.session.moment, *play(lecturer, MAX_CHAPTER_STEPS - 1)]
    assert list_choices(lecturer) == [seen, seen[-1:]]
    assert not lecturer.list_drafts()[0].is_cut_short
    rest = play(lecturer, 2)
    assert list_choices(lecturer)[0] == seen
    assert lecturer.list_drafts()[0].is_cut_short
    lecturer.keep("The first part", "", {})
    assert list_choices(lecturer)[0] == rest


@pytest.mark.slow
def test_an_action_in_the_same_instant_does_not_change_a_chapter():
    lecturer = Lecturer()
    lecturer.act(CutPower(node=3))
    lecturer.keep("C only", "", {})
    (chapter,) = lecturer.session.talk.chapters
    before = read_headlines(lecturer.session, chapter)
    lecturer.act(CutPower(node=2))
    assert read_headlines(lecturer.session, chapter) == before
    assert not create_viewer(lecturer.session, chapter).cursor.state.nodes[2].is_powered_off


@pytest.mark.slow
def test_a_slide_has_no_prefix_and_counts_the_wait_from_the_previous_slide():
    lecturer = Lecturer()
    lecturer.look = Look(picture=Picture.RACK)
    lecturer.act(CutPower(node=3))
    action = lecturer.stepper.headline[0]
    lecturer.step_to("out of the membership")
    chapter = lecturer.list_drafts()[0].chapter
    assert action.lower() == f"action: {read_headlines(lecturer.session, chapter)[0][0]}".lower()

    last = len(chapter.steps) - 1
    times_ns = [step.moment.time_ns for step in chapter.steps]
    viewer = create_viewer(lecturer.session, chapter)
    assert show_step(viewer, chapter, last).step.waited_ns == times_ns[-1] - times_ns[-2]
    shortened = chapter.with_step(last - 1, chapter.steps[-2]._replace(is_hidden=True))
    assert show_step(viewer, shortened, last).step.waited_ns == times_ns[-1] - times_ns[-3]


@pytest.mark.slow
def test_starting_over_gives_the_cluster_of_a_new_sandbox_and_can_be_canceled():
    lecturer = Lecturer()
    session = lecturer.session
    start = session.moment
    lecturer.act(CutPower(node=3))
    left = session.branch, session.moment
    job = start_over_job(session)
    next(job)
    job.close()
    assert (session.branches, session.moment) == ([left[0]], left[1])
    run_job(start_over_job(session))
    assert (session.moment, session.world.applied) == (start, [])
    redo(session)
    assert (session.branch, session.moment) == left


@pytest.mark.slow
def test_a_clean_cluster_keeps_the_host_model_and_a_demo_keeps_its_end():
    opened = open_scenario(ClusterOptions(fault=("drop_token at=6s",)))
    session = restore_session(opened.scenario, opened.conf)
    session.demo_end_ns = 9 * SECOND
    run_job(switch_host_model_job(session, HostModel.ARTICLE))
    run_job(start_over_job(session))
    assert (session.scenario.host_model, session.demo_end_ns, session.script_end_ns) == (HostModel.ARTICLE, -1, -1)
    redo(session)
    assert (session.demo_end_ns, session.script_end_ns) == (9 * SECOND, 6 * SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("faults", [(), ("drop_token at=6s",), ("drop_token at=6s", "drop_message at=9s target=1")])
def test_a_run_without_chapters_is_summarized_to_its_last_outcome(faults):
    opened = open_scenario(ClusterOptions(fault=faults))
    session = restore_session(opened.scenario, opened.conf)
    before = session.moment
    chapter = run_job(summarize_run_job(session, Look()))
    assert session.moment == before
    viewer = create_viewer(session, chapter)
    kinds = [show_step(viewer, chapter, index).step.kind for index in range(len(chapter.steps))]
    assert kinds.count(StepKind.ACTION) == len(faults)
    assert kinds[-1] is (StepKind.OUTCOME if faults else StepKind.VISIT)
    assert 2 < len(kinds) < 60


# Saving


def test_the_format_knows_every_look():
    assert {"view": tuple(Page), "picture": tuple(Picture), "step_size": tuple(StepSize)} == LOOK_NAMES


def test_the_share_string_and_the_autosave_have_the_talk_but_only_the_autosave_has_the_path(tmp_path):
    lecturer = Lecturer()
    session = lecturer.session
    autosaver = Autosaver(session)
    lecturer.keep("No action", "A note", {})
    session.document = Document(str(tmp_path / "secret.toml"), "1234")
    autosaver.save(at_exit=True)
    assert "1 chapter" in list_autosaves()[0].title

    resumed, job = prepare_autosave(autosaver.path)
    run_job(job)
    assert serialize_talk(resumed.talk) == serialize_talk(session.talk)
    assert (resumed.document, resumed.has_unsaved_talk) == (session.document, True)

    assert open_scenario_file(autosaver.path).document is None, "saving must not end up among the autosaves"
    autosaved, conf = load_scenario(autosaver.path)
    assert restore_session(autosaved, conf).document is None, "a file can't name another file to overwrite"
    shared, _ = load_scenario_from_share_string(encode_share_string(autosaved))
    assert (shared.session.talk, shared.session.origin.path) == (serialize_talk(session.talk), "")


@pytest.mark.slow
def test_a_resumed_talk_is_unsaved_only_if_it_was_before():
    session = restore_session(*load_scenario(find_talk_path()))
    autosaver = Autosaver(session)
    autosaver.save(at_exit=True)
    resumed, job = prepare_autosave(autosaver.path)
    next(job)
    assert "chapters" in resumed.warning, "the user might cancel now"
    run_job(job)
    assert (resumed.has_unsaved_talk, resumed.warning) == (False, "")


def test_steps_survive_a_simulator_that_has_other_event_ids():
    lecturer = Lecturer()
    lecturer.act(SendMessage(node=1))
    play(lecturer, 4)
    lecturer.keep("A message", "", {})
    session = lecturer.session
    (chapter,) = session.talk.chapters
    added_count = 7

    class LongerTimeline:
        def position_at(self, time_ns):
            return session.timeline.position_at(time_ns) + added_count

    class LongerBranch:
        timeline = LongerTimeline()

    (restored,) = restore_talk(serialize_talk(session.talk), {"main": LongerBranch()}).chapters
    assert list_moments(restored) == [(time_ns, event_id + added_count) for time_ns, event_id in list_moments(chapter)]


@pytest.mark.parametrize(
    ("old", "new", "fact"),
    [
        ('branch = "main"', 'branch = "gone"', "branch of chapter 1"),
        ('view = "timeline"', 'view = "cards"', "chapter 5 has an unknown view"),
        ('time = "4598725us"', 'time = "4598999us"', "out of order"),
        ('time = "4598725us"', 'time = "soon"', "soon"),
        ('title = "A lost packet"', f'title = "{"x" * 121}"', "120"),
    ],
)
def test_a_damaged_talk_gets_one_line(tmp_path: Path, old, new, fact):
    before, found, after = TALK_TEXT.partition("[session.talk]")
    assert old in after
    (path := tmp_path / "talk.toml").write_text(before + found + after.replace(old, new, 1), encoding="utf-8")
    with pytest.raises(UserError, match=fact) as caught:
        load_scenario(path)
    assert "\n" not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "is_document"),
    [
        (TALK_TEXT, True),
        (TALK_TEXT.replace("A lost packet", 'Packet \\"#1\\" #2'), True),
        (f"# My notes\n{TALK_TEXT}", False),
        (TALK_TEXT.replace("[ha]", "[ha]  # three guests"), False),
        ("seed = 3\n", False),
    ],
    ids=["saved", "hash in a title", "comment", "trailing comment", "handwritten"],
)
def test_only_a_saved_run_without_comments_can_be_overwritten(tmp_path: Path, text, is_document):
    (path := tmp_path / "talk.toml").write_text(text, encoding="utf-8")
    document = open_scenario_file(path).document
    assert (document is not None) == is_document
    if document is not None:
        assert document.is_safe_to_overwrite
        path.write_text(text + "\n", encoding="utf-8")
        assert not document.is_safe_to_overwrite


@pytest.mark.parametrize("option", [{"seed": 2}, {"host_model": "article"}, {"conf": "corosync.conf"}])
def test_an_option_that_discards_the_chapters_says_so(tmp_path: Path, monkeypatch, option):
    monkeypatch.chdir(tmp_path)
    Path("corosync.conf").write_text(generate_proxmox_conf(3, {"token": 5000}), encoding="utf-8")
    opened = open_scenario(ClusterOptions(str(find_talk_path()), prefix="--", **option))
    assert "chapters" in opened.warning
    assert (opened.scenario.saved_session.talk.chapters, opened.document) == ((), None)
    assert not open_scenario(ClusterOptions(str(find_talk_path()))).warning


def test_sharing_with_an_option_warns_about_the_chapters():
    result = run_totemviz("export", find_talk_path(), "--seed", "2", "--share")
    assert "chapters" in result.stderr


@pytest.mark.slow
def test_hiding_the_first_step_moves_the_note_of_the_chapter():
    lecturer = Lecturer()
    lecturer.act(SendMessage(node=1))
    play(lecturer, 1)
    chapter = replace(lecturer.list_drafts()[0].chapter, note="Watch A.")
    first, second = chapter.steps
    chapter = replace(chapter, steps=(first._replace(is_hidden=True), second._replace(note="Now.")))
    assert [chapter.get_note(0), chapter.get_note(1)] == ["", "Watch A. Now."]

"""A saved run stays whole if the simulator has changed, and says which chapters might differ.

Each test changes the simulator after a run has been saved.
"""

from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.examples.talk_script import Lecturer
from tests.session.replays import list_actions, list_slides
from tests.tui.harness import drive
from tests.tui.talk_user import open_file
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.cli.slides_export import export_simulation_slides
from totemviz.events import events as ev
from totemviz.examples.demos import find_talk_path
from totemviz.jobs import run_job
from totemviz.protocols.ha import watchdog_mux
from totemviz.session.storage.autosave import Autosaver, prepare_autosave
from totemviz.session.storage.serialize import restore_session, serialize_session, with_origin
from totemviz.session.undo import undo_job
from totemviz.sim.interventions import CutPower, SendMessage, StartNode, WriteFile
from totemviz.sim.saved_talk import SavedTalk
from totemviz.sim.scenario import SavedOrigin, Scenario, resolve_scenario
from totemviz.sim.scenario_files import dump_scenario, load_scenario, parse_scenario
from totemviz.sim.world import World
from totemviz.tui.app import TotemvizApp
from totemviz.tui.widgets.dialogs import PromptDialog
from totemviz.units import SECOND


def open_talk():
    return restore_session(*load_scenario(find_talk_path()))


@cache
def list_saved_slides():
    return list_slides(open_talk())


def reopen(saved):
    return restore_session(*resolve_scenario(parse_scenario(dump_scenario(saved), ""), ""))


def list_uncertain_chapters(session):
    return [number for number, chapter in enumerate(session.talk.chapters, start=1) if chapter.might_differ]


def describe_content(saved):
    """Return what the user has put into a saved run, without any event numbers."""
    runs = (saved, *saved.session.branches)
    chapters = saved.session.talk.chapters
    return (
        [[(action.at, action.describe()) for action in run.interventions] for run in runs],
        [(branch.name, branch.parent, branch.until) for branch in saved.session.branches],
        [replace(each, steps=tuple(replace(step, events=0) for step in each.steps)) for each in chapters],
    )


def add_to_boot(monkeypatch, event_count, step_count):
    """Make the boot have more events and scheduler steps, without changing its timing."""
    schedule_start = World._schedule_start

    def schedule_longer_start(world):
        for _ in range(event_count):
            world.record(ev.WORLD, ev.NO_CAUSE, ev.FileSystemChosen(world.scenario.filesystem))
        for _ in range(step_count):
            world.scheduler.at(0, lambda: None)
        schedule_start(world)

    monkeypatch.setattr(World, "_schedule_start", schedule_longer_start)


@pytest.fixture
def earlier_fencing(monkeypatch):
    """Make the watchdog expire earlier, which changes the talk's last two chapters. Most of their steps are gone."""
    monkeypatch.setattr(watchdog_mux, "CLIENT_TIMEOUT_S", 30)


@pytest.mark.slow
def test_longer_boot_keeps_the_slides(monkeypatch):
    expected = list_saved_slides()
    add_to_boot(monkeypatch, 3, 2)
    session = open_talk()
    assert (list_slides(session), session.warning) == (expected, "")


@pytest.mark.parametrize(("event_count", "step_count"), [(0, 2), (3, 0), (40, 7)])
@pytest.mark.parametrize("is_shorter", [False, True])
@pytest.mark.slow
def test_action_keeps_its_place_in_a_token_visit(monkeypatch, event_count, step_count, is_shorter):
    def list_last_events(session):
        return [type(event.body) for event in session.timeline if event.time_ns >= 2 * SECOND]

    if is_shorter:
        add_to_boot(monkeypatch, event_count, step_count)
    session = restore_session(*resolve_scenario(Scenario(), ""))
    session.intervene(SendMessage(node=1))
    session.advance(SECOND)
    monkeypatch.undo()
    if not is_shorter:
        add_to_boot(monkeypatch, event_count, step_count)
    reopened = reopen(serialize_session(session))
    assert (list_last_events(reopened), reopened.warning) == (list_last_events(session), "")


@pytest.mark.slow
@pytest.mark.parametrize("added_events", [pytest.param(0, marks=pytest.mark.nightly), 3])
def test_talk_that_takes_another_course_stays_whole(monkeypatch, earlier_fencing, added_events):
    add_to_boot(monkeypatch, added_events, 0)
    session = open_talk()
    assert list_uncertain_chapters(session) == [4, 5]
    assert "chapters 4 and 5" in session.warning
    saved_again = serialize_session(session)
    assert describe_content(saved_again) == describe_content(load_scenario(find_talk_path())[0])
    reopened = reopen(saved_again)
    assert (list_slides(reopened), reopened.warning) == (list_slides(session), "")


@pytest.mark.slow
def test_change_after_the_last_action_and_the_cursor_is_noticed(earlier_fencing):
    saved, _ = load_scenario(find_talk_path())
    main, other = saved.session.branches
    rewound = replace(other, position=-1, position_time=None)
    session = reopen(replace(saved, session=replace(saved.session, branches=(main, rewound))))
    assert list_uncertain_chapters(session) == [4, 5]


@pytest.mark.slow
def test_export_names_the_chapters(earlier_fencing, tmp_path, capsys):
    export_simulation_slides(ClusterOptions(str(find_talk_path())), str(tmp_path / "talk.html"))
    assert "chapters 4 and 5" in capsys.readouterr().err
    assert (tmp_path / "talk.html").read_text(encoding="utf-8").count("<section") == 48


@pytest.mark.slow
async def test_app_names_the_chapters_and_shows_their_steps(earlier_fencing):
    async with drive(TotemvizApp(open_talk()), (80, 24)) as user:
        assert "chapters 4 and 5" in " ".join(user.text.split())
        await user.press(">", ">", ">", *["pagedown"] * 10)
        assert "Chapter 5/5" in user.lines[0]


@pytest.mark.parametrize("has_later_action", [False, True])
@pytest.mark.slow
def test_branch_keeps_its_actions_if_its_parent_has_fewer_events(monkeypatch, has_later_action):
    """The parent's cursor is before its actions, so it doesn't reveal the change. The restart loses its effect."""
    session = restore_session(*resolve_scenario(Scenario(), ""))
    start = session.moment
    session.intervene(CutPower(node=3))
    session.advance(10 * SECOND)
    fork = session.moment
    session.advance(SECOND)
    if has_later_action:
        session.intervene(WriteFile(node=1))
    session.seek_exactly(fork)
    session.intervene(StartNode(node=3))
    session.branch.parent.cursor.move_to(start.event_id)
    session.branch.parent.left_at_ns = start.time_ns
    saved = serialize_session(session)

    monkeypatch.setattr(CutPower, "apply", lambda *_: None)
    reopened = reopen(saved)
    assert reopened.warning
    assert list(map(list_actions, reopened.branches)) == list(map(list_actions, session.branches))
    assert describe_content(serialize_session(reopened)) == describe_content(saved)
    assert reopened.branch.is_fork, "the branches still share their events, which counts for the event limit"
    run_job(undo_job(reopened))
    assert "restart" not in [action for _, action in list_actions(reopened.branch)]


@pytest.mark.slow
@pytest.mark.parametrize("has_changed", [False, True])
def test_end_of_a_branch_reveals_a_change_and_the_cursor_keeps_its_event(monkeypatch, has_changed):
    session = restore_session(*resolve_scenario(Scenario(), ""))
    start = session.moment
    session.intervene(CutPower(node=3))
    session.advance(SECOND)
    session.seek_exactly(start)
    saved = serialize_session(session)
    if has_changed:
        monkeypatch.setattr(CutPower, "apply", lambda *_: None)
    reopened = reopen(saved)
    assert (bool(reopened.warning), reopened.moment) == (has_changed, start)


@cache
def save_talk_with_another_end():
    """Return a talk whose file promises one event too many at the end, which only affects the second chapter."""
    lecturer = Lecturer()
    lecturer.session = restore_session(*resolve_scenario(Scenario(), ""))
    start = lecturer.session.moment
    for number in (1, 2):
        lecturer.act(SendMessage(node=1, number=number))
        lecturer.step_to("Outcome")
        lecturer.keep(f"Message {number}", "", {})
    lecturer.session.seek_exactly(start)
    saved = serialize_session(lecturer.session)
    (main,) = saved.session.branches
    return replace(saved, session=replace(saved.session, branches=(replace(main, event_count=main.event_count + 1),)))


@pytest.fixture(params=["talk", "run"])
def changed_file(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    saved = save_talk_with_another_end()
    if request.param == "run":
        saved = replace(saved, session=replace(saved.session, talk=SavedTalk()))
    path = Path("original.toml")
    path.write_text(dump_scenario(saved), encoding="utf-8")
    return path


@pytest.mark.slow
async def test_app_warns_once_and_keeps_the_original_file(changed_file):
    original = changed_file.read_bytes()
    async with drive(open_file(changed_file), (80, 24)) as user:
        session = user.workspace.simulation
        assert session.warning in " ".join(user.text.split())
        await user.press(*([">", "pagedown"] if session.has_talk else ["right"]))
        await user.wait_until(lambda: not user.workspace.playback.is_moving)
        await user.settle()
        assert "simulator has changed" not in user.text
        assert user.simulator.narration.sentences[0] in " ".join(user.text.split())
        if session.has_talk:
            await user.press("t")
            assert ["Message 2" in line for line in user.lines if "might differ" in line] == [True]
            await user.press("escape")

        await user.press("ctrl+s")
        assert isinstance(user.app.screen, PromptDialog)
        assert "simulator has changed" in user.text
        await user.submit(changed_file.name)
        assert isinstance(user.app.screen, PromptDialog)
        await user.press("ctrl+u")
        await user.submit("copy.toml")
        await user.press("ctrl+s")
        assert user.app.screen is user.simulator, "the copy is the run's own file"
    assert changed_file.read_bytes() == original
    assert not restore_session(*load_scenario(Path("copy.toml"))).warning


@pytest.mark.slow
def test_autosave_keeps_the_original_and_does_not_point_to_it(changed_file):
    """The new autosave replays exactly, so a session that resumes it would overwrite its origin without asking."""
    scenario, _ = load_scenario(changed_file)
    original = dump_scenario(with_origin(scenario, SavedOrigin("talk.toml", "1234")))
    changed_file.write_text(original, encoding="utf-8")
    session, job = prepare_autosave(changed_file)
    run_job(job)
    autosaver = Autosaver(session)
    session.seek_to_simulated_end()
    autosaver.save(at_exit=True)
    assert changed_file.read_text(encoding="utf-8") == original
    assert not load_scenario(autosaver.saved_path)[0].session.origin.path

"""Tests for autosaving sessions."""

import os
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.sim.runs import format_letters
from tests.tui.harness import drive
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.fileio.storage_paths import get_autosave_dir, list_autosave_paths, write_private_file
from totemviz.jobs import run_job
from totemviz.session.simulation import Simulation
from totemviz.session.storage.autosave import MAX_AUTOSAVES, PAGE_SIZE, Autosaver, list_autosaves, prepare_autosave
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import SavedBranch, SavedSession, Scenario, build_cluster_conf
from totemviz.sim.scenario_files import dump_scenario, load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.units import SECOND


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))


def start_simulation() -> Simulation:
    scenario = Scenario(seed=3)
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    return session


def write_file(session: Simulation, path: str) -> Simulation:
    session.intervene(WriteFile(node=1, path=path))
    return session


@pytest.mark.slow
def test_each_changed_session_gets_its_own_file():
    first = start_simulation()
    second = start_simulation()
    empty = start_simulation()
    autosavers = [Autosaver(session) for session in (first, second, empty)]
    write_file(first, "first.cfg")
    write_file(second, "second.cfg")
    empty.advance(SECOND)
    for autosaver in autosavers:
        autosaver.save(at_exit=True)
    os.utime(autosavers[0].path, (0, 0))  # Both files might have been written within one tick of the clock.
    assert [autosave.interventions for autosave in list_autosaves()] == [
        (WriteFile(node=1, path="second.cfg").describe(format_letters),),
        (WriteFile(node=1, path="first.cfg").describe(format_letters),),
    ]
    assert (autosavers[2].has_file, autosavers[2].has_unsaved_changes) == (False, False)


@pytest.mark.slow
def test_resuming_preserves_the_original_autosave():
    autosaver = Autosaver(session := write_file(start_simulation(), "old.cfg"))
    session.intervene(WriteFile(node=2))
    autosaver.save(at_exit=True)
    before = list_autosave_paths()[0]
    resumed, job = prepare_autosave(before)
    run_job(job)
    autosaver = Autosaver(resumed)
    resumed.advance(SECOND)
    autosaver.save(at_exit=True)
    assert list_autosave_paths() == [before], "moving the cursor creates no new file"
    assert restore_session(*load_scenario(before)).now_ns == resumed.now_ns, "the original file has the new position"
    os.utime(before, (0, 0))
    write_file(resumed, "new.cfg")
    autosaver.save(at_exit=True)
    assert list_autosave_paths() == [autosaver.path, before]
    assert [len(autosave.interventions) for autosave in list_autosaves()] == [3, 2]


@pytest.mark.needs("unix")
def test_unreadable_autosaves_are_reported_and_kept():
    paths = store_autosaves(Scenario(disks={"default": "floppy"}), *[Scenario()] * (MAX_AUTOSAVES + 2))
    for number, content in enumerate((b"\xff\0 = [", b"format = 99"), start=1):
        paths[number].write_bytes(content)
        os.utime(paths[number], (number, number))
    os.mkfifo(paths[0].with_name("pipe.toml"))
    saved = save_unchanged(seed=2)
    assert set(list_autosave_paths()) == {*paths, saved} - {paths[3]}
    errors = {autosave.path: autosave.error for autosave in list_autosaves() if autosave.error}
    assert errors.keys() == set(paths[:3])
    assert all(str(path) in error for path, error in errors.items())


def test_resume_reports_an_unreadable_autosave():
    write_private_file(path := get_autosave_dir() / "new.toml", "format = 99")
    result = run_totemviz("--resume")
    assert result.returncode == 2
    assert str(path) in result.stderr
    assert "update totemviz" in result.stderr


def test_deleted_autosave_is_written_again():
    autosaver = Autosaver(session := start_simulation())
    write_file(session, "new.cfg")
    autosaver.save(at_exit=True)
    autosaver.path.unlink()
    autosaver.save(at_exit=True)
    assert len(list_autosaves()[0].interventions) == 1


def store_autosaves(*scenarios: Scenario) -> list[Path]:
    """Write an old autosave for each scenario, and return the paths, oldest first."""
    paths = [get_autosave_dir() / f"{number}.toml" for number in range(len(scenarios))]
    for number, (path, scenario) in enumerate(zip(paths, scenarios, strict=True)):
        write_private_file(path, dump_scenario(scenario))
        os.utime(path, (number, number))
    return paths


def save_unchanged(seed: int) -> Path:
    autosaver = Autosaver(Simulation(*build_scenario(ClusterOptions(seed=seed))))
    autosaver.keeps_unchanged = True
    autosaver.save(at_exit=True)
    return autosaver.path


def test_only_runs_without_an_action_are_deleted():
    write = WriteFile(node=1)
    fork = SavedBranch(name="fork", parent="main", interventions=(write,))
    with_action = [Scenario(interventions=(write,)), Scenario(session=SavedSession(branches=(SavedBranch(), fork)))]
    demo = Scenario(interventions=(WriteFile(node=1, scripted=True),))
    paths = store_autosaves(*with_action, *[demo] * MAX_AUTOSAVES)
    saved = save_unchanged(seed=2)
    assert set(list_autosave_paths()) == {*paths, saved} - {paths[2]}


@pytest.mark.slow
def test_any_number_of_runs_with_an_action_is_kept():
    paths = store_autosaves(*[Scenario(interventions=(WriteFile(node=1),))] * (PAGE_SIZE + 5))
    unchanged = save_unchanged(seed=2)
    autosaver = Autosaver(session := start_simulation())
    write_file(session, "new.cfg")
    autosaver.save(at_exit=True)
    assert set(list_autosave_paths()) == {*paths, unchanged, autosaver.path}


@pytest.mark.slow
async def test_resume_list_reaches_every_file():
    oldest = Scenario(title="the oldest run", interventions=(WriteFile(node=1),))
    paths = store_autosaves(oldest, *[Scenario()] * PAGE_SIZE)
    paths[-1].write_text("format = 99")
    async with drive(TotemvizApp(start_screen=True, on_start=TotemvizApp.action_resume)) as user:
        assert "Can't be opened" in user.text
        await user.press("end", "enter")
        await user.press("enter")
        assert user.workspace.simulation.scenario.title == oldest.title


@pytest.mark.parametrize(
    ("options", "fact"),
    [
        (ClusterOptions(disk=("3=250",)), "250"),
        (ClusterOptions(totem=("consensus=9000",)), "9000"),
        (ClusterOptions(host_model="article"), "article"),
        (ClusterOptions(seed=77), "77"),
        (ClusterOptions(without=("quorum",)), "quorum"),
    ],
)
def test_the_summary_names_only_what_differs_from_the_default(options, fact):
    scenario, _ = build_scenario(options)
    store_autosaves(scenario)
    (autosave,) = list_autosaves()
    (difference,) = autosave.differences
    assert fact in difference


def test_switching_branches_triggers_a_save():
    autosaver = Autosaver(session := write_file(start_simulation(), "first.cfg"))
    main = session.branch_tree.current
    session.cursor.move_to(5)
    write_file(session, "second.cfg")
    autosaver.save()
    autosaver.save(at_exit=True)  # Wait for the background write.
    session.switch_branch(main)
    autosaver._next_save_s = 0.0
    autosaver.save()
    autosaver._write_lock.acquire()
    (path,) = list_autosave_paths()
    assert load_scenario(path)[0].session.current == main.name


@pytest.mark.slow
@pytest.mark.parametrize("forks", [False, True])
def test_the_summary_describes_the_moment_at_which_the_session_resumes(forks):
    autosaver = Autosaver(session := start_simulation())
    early_position = session.cursor.position
    session.advance(2 * SECOND)
    write_file(session, "later.cfg")
    session.cursor.move_to(early_position)
    if forks:
        write_file(session, "branch.cfg")
    autosaver.save(at_exit=True)
    (autosave,) = list_autosaves()
    assert autosave.interventions == ((WriteFile(node=1, path="branch.cfg").describe(format_letters),) if forks else ())
    assert autosave.cursor_time_ns == restore_session(*load_scenario(autosave.path)).cursor.state.time_ns


def save_periodically(autosaver: Autosaver, **options) -> None:
    """Save as the app's timer does, and wait for the background write."""
    autosaver._next_save_s = 0.0
    autosaver.save(**options)
    with autosaver._write_lock:
        pass


@pytest.mark.slow
@pytest.mark.parametrize("start", ["action", "own cluster", "resumed"])
def test_the_position_is_saved_without_an_exit(start):
    autosaver = Autosaver(session := start_simulation())
    if start == "own cluster":
        autosaver.keeps_unchanged = True
    else:
        write_file(session, "new.cfg")
    save_periodically(autosaver)
    (path,) = list_autosave_paths()
    if start == "resumed":
        session, job = prepare_autosave(path)
        run_job(job)
        autosaver = Autosaver(session)
    before_ns = session.cursor_time_ns

    session.advance(SECOND)
    save_periodically(autosaver, ignores_position=True)
    assert [autosave.cursor_time_ns for autosave in list_autosaves()] == [before_ns]
    save_periodically(autosaver)
    assert [autosave.cursor_time_ns for autosave in list_autosaves()] == [before_ns + SECOND]

    os.utime(path, (0, 0))
    save_periodically(autosaver)
    assert path.stat().st_mtime == 0, "a resting cursor causes no more writes"


@pytest.mark.slow
def test_untouched_new_session_does_not_move_an_identical_autosave_to_the_top():
    unchanged = Autosaver(start_simulation())
    unchanged.keeps_unchanged = True
    unchanged.save(at_exit=True)
    os.utime(unchanged.path, (0, 0))
    autosaver = Autosaver(session := start_simulation())
    session.advance(SECOND)
    autosaver.save(at_exit=True)
    assert [path.stat().st_mtime for path in list_autosave_paths()] == [0]


def test_stepping_in_a_resumed_session_keeps_what_another_instance_has_added():
    autosaver = Autosaver(session := start_simulation())
    write_file(session, "first.cfg")
    save_periodically(autosaver)
    resumed, job = prepare_autosave(autosaver.path)
    run_job(job)
    other_autosaver = Autosaver(resumed)
    resumed.advance(SECOND)
    save_periodically(other_autosaver)
    write_file(session, "second.cfg")
    save_periodically(autosaver)
    resumed.advance(SECOND)
    save_periodically(other_autosaver)
    assert sorted(len(autosave.interventions) for autosave in list_autosaves()) == [1, 2]

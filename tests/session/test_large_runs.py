"""Whatever is reported as saved can be opened."""

import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.tui.harness import drive
from totemviz.errors import UserError
from totemviz.fileio.strict_toml import MAX_TOML_BYTES
from totemviz.session.simulation import Simulation
from totemviz.session.storage.autosave import Autosaver, list_autosaves
from totemviz.session.storage.share_strings import encode_share_string, load_scenario_from_share_string
from totemviz.sim.host.initial_database import create_initial_database
from totemviz.sim.interventions import CutPower, WriteFile
from totemviz.sim.scenario import SavedBranch, SavedSession, Scenario, build_cluster_conf
from totemviz.sim.scenario_files import dump_scenario, load_scenario
from totemviz.sim.scenario_limits import MAX_DATABASE_BYTES
from totemviz.tui.app import TotemvizApp
from totemviz.tui.shutdown import _describe_exit
from totemviz.units import MIB, SECOND

CONF = build_cluster_conf(Scenario())
HUGE_WRITE = WriteFile(node=1, count=100, size_kib=1024)


@pytest.fixture(autouse=True)
def own_directory(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def create_scenario_file(database_bytes):
    """Write a scenario whose config.db has nearly this size, and can't be compressed."""
    Path("config.db").write_bytes(create_initial_database(CONF, 0, {}))
    with closing(sqlite3.connect("config.db")) as connection, connection:
        for inode in range(1000, 1000 + database_bytes // MIB):
            row = (inode, inode, f"file{inode}", Random(inode).randbytes(MIB - 8192))
            connection.execute("INSERT INTO tree VALUES (?, 0, ?, 1, 0, 8, ?, ?)", row)
        connection.execute("UPDATE tree SET version = 2000 WHERE inode = 0")
    Path("large.toml").write_text('stop_after = "1ms"\n[start]\ndatabase = "config.db"\n')
    return Path("large.toml")


@pytest.mark.slow
@pytest.mark.parametrize("size", [3 * MIB, pytest.param(MAX_DATABASE_BYTES, marks=pytest.mark.nightly)])
def test_saved_file_and_share_string_hold_a_large_database(size):
    path = create_scenario_file(size)
    start = load_scenario(path)[0].start
    assert len(start.database_compressed) > size > MAX_TOML_BYTES
    totemviz.simulate(path).save("saved.toml")
    assert load_scenario(Path("saved.toml"))[0].start == start
    Path("shared.txt").write_text(run_totemviz("export", "saved.toml", "--share").stdout)
    assert totemviz.simulate("shared.txt")._session.scenario.start == start


@pytest.mark.slow
async def test_app_saves_a_large_database():
    session = Simulation(*load_scenario(create_scenario_file(3 * MIB)))
    session.advance(2 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        session.intervene(CutPower(node=3))
        await user.command("share")
        await user.submit("yes")
        assert not user.app.clipboard, "no command line could take the string"
        await user.press("enter")
        user.workspace.autosaver.save(at_exit=True)
    (autosave,) = list_autosaves()
    assert len(autosave.interventions) == 1
    for path in (autosave.path, Path("session.toml")):
        assert load_scenario(path)[0].start == session.scenario.start


@pytest.mark.parametrize("save", [dump_scenario, encode_share_string])
@pytest.mark.parametrize(
    ("write", "branch_count", "limit"),
    [
        (HUGE_WRITE, 1, "64 MiB"),
        pytest.param(WriteFile(node=1, content="x" * 100_000), 21, "2 MiB", marks=pytest.mark.slow),
    ],
)
def test_run_that_could_not_be_opened_is_not_saved(save, write, branch_count, limit):
    branches = tuple(SavedBranch(name=str(number), interventions=(write,)) for number in range(branch_count))
    with pytest.raises(UserError, match=limit):
        save(Scenario(session=SavedSession(branches=branches)))


def test_failed_autosave_keeps_the_last_readable_file():
    autosaver = Autosaver(session := Simulation(Scenario(), CONF))
    session.intervene(CutPower(node=3))
    autosaver.save(at_exit=True)
    session.intervene(HUGE_WRITE)
    autosaver.save(at_exit=True)
    assert autosaver.has_unsaved_changes
    assert len(load_scenario(autosaver.path)[0].interventions) == 1


@pytest.mark.slow
async def test_app_says_why_it_cannot_save():
    session = Simulation(Scenario(), CONF)
    session.advance(2 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        session.intervene(HUGE_WRITE)
        await user.command("share")
        assert "64 MiB" in " ".join(user.text.split())
        assert not user.app.clipboard
        user.workspace.autosaver.save(at_exit=True)
        _, message, warning = _describe_exit(0, user.workspace)
        assert not message
        assert "64 MiB" in warning


@pytest.mark.parametrize(
    "content", ["ptr," + "0." * 32 + "ip6.arpa", f'\n[start]\ndatabase_compressed = "{"A" * 200}"']
)
def test_text_that_resembles_toml_stays_text(content):
    scenario = Scenario(title=content, interventions=(WriteFile(node=1, content=content),))
    assert load_scenario_from_share_string(encode_share_string(scenario))[0] == scenario

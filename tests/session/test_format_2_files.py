"""What versions 2.0 to 2.5 saved still opens.

Version 2.5 wrote the files in `data/format-2`, except `timed-faults` (2.4), `overlapping-calls`, and `refused-*` (2.3).
Don't update them.
"""

from pathlib import Path

import pytest

import totemviz
from tests.session.replays import list_actions
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events.events import FileSystem, Intervened
from totemviz.model.steps.layers import Picture
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.interventions import KillProcess, WriteFile
from totemviz.sim.scenario_files import load_scenario
from totemviz.units import SECOND, US

FILES = Path(__file__).parent / "data" / "format-2"


def load(name):
    return build_scenario(ClusterOptions(str(FILES / name)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "actions"),
    [
        (
            "api-save.toml",
            [(3, "send"), (4, "pause"), (4, "create_guest"), (5, "write"), (5, "kill"), (6, "partition")],
        ),
        ("zfs.toml", [(3, "disk_fault"), (4, "write")]),
        ("own-conf.toml", [(3, "flap_link"), (5, "power_loss")]),
    ],
)
def test_saved_run_is_replayed_exactly(name, actions):
    session = restore_session(*load(name))
    assert list_actions(session.branch) == actions
    assert not session.warning


def test_saved_runs_keep_their_clusters():
    assert load("zfs.toml")[0].filesystem is FileSystem.ZFS
    assert [node.name for node in load("own-conf.toml")[1].nodes] == ["alpha", "beta"]


@pytest.mark.slow
def test_autosave_keeps_its_branches():
    session = restore_session(*load("autosave.toml"))
    assert [list_actions(branch) for branch in session.branches] == [
        [(4.598715, "write_in_place"), (4.598815, "power_loss")],
        [(4.598715, "write_in_place"), (4.598815, "write_in_place")],
    ]
    assert session.branch is session.branches[1]
    assert session.cursor_time_ns == 4_598_815 * US


def test_share_string():
    scenario, _ = build_scenario(ClusterOptions((FILES / "share-string.txt").read_text(encoding="utf-8")))
    assert scenario.interventions == (KillProcess(at=3 * SECOND, node=3), WriteFile(at=4 * SECOND, node=1))
    assert not scenario.idle_writes


@pytest.mark.parametrize(("name", "is_on"), [("autosave.toml", False), ("handout.toml", False), ("zfs.toml", True)])
def test_idle_writes_are_off_unless_the_file_says_otherwise(name, is_on):
    assert load(name)[0].idle_writes is is_on


def test_steps_after_timed_faults_are_renumbered():
    # The pause and the creation of the guest each took one more step in format 2, where the last number is 1785.
    scenario, conf = load("api-save.toml")
    assert scenario.interventions[-1].after_step == 1783
    assert restore_session(scenario, conf).world.applied == list(scenario.interventions)


def test_unknown_panel_gets_the_automatic_picture(tmp_path: Path) -> None:
    path = tmp_path / "scenario.toml"
    path.write_text('[session]\npanel = "cards"\nbranches = [{ name = "main" }]\n', encoding="utf-8")
    session = restore_session(*load_scenario(path))
    assert choose_opening_picture(session) is Picture.RING


@pytest.mark.slow
@pytest.mark.parametrize("name", ["refused-faults.toml", "overlapping-calls.toml"])
def test_saved_run_repeats_every_intervention_at_its_time(name: str) -> None:
    scenario, conf = build_scenario(ClusterOptions(str(FILES / name)))
    session = restore_session(scenario, conf)
    times_ns = [event.time_ns for event in session.timeline if isinstance(event.body, Intervened)]
    assert times_ns == [each.at for each in scenario.interventions if each.after_event >= 0]
    assert session.warning, "the run differs from the one that was saved"


@pytest.mark.slow
def test_saved_run_with_overlapping_calls_continues_without_a_fence() -> None:
    outcome = totemviz.simulate(FILES / "overlapping-calls.toml").finish()
    assert (outcome.fenced, outcome.quorate) == ((), ("pve1",))


def test_only_a_new_fault_is_refused_in_a_saved_run() -> None:
    path = str(FILES / "refused-faults.toml")
    build_scenario(ClusterOptions(path, fault=("power_loss node=1",)))
    with pytest.raises(UserError, match="repair_guest"):
        build_scenario(ClusterOptions(path, fault=("repair_guest",)))


def test_run_that_was_saved_after_timed_faults_is_exact() -> None:
    # Version 2.4 wrote this file. It includes a disk load on a node that is off, whose step can't be renumbered.
    assert not restore_session(*load_scenario(FILES / "timed-faults.toml")).warning


def test_share_string_with_a_refused_fault() -> None:
    run = totemviz.simulate((FILES / "refused-fault-share-string.txt").read_text(encoding="utf-8")).advance("1ms")
    assert len(run.outcome().without_effect) == 1

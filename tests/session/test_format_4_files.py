"""What version 3.0 saved still opens.

That version wrote the files in `data/format-4`, so don't update them.
"""

import hashlib
import shutil

import pytest

from tests.session.replays import FORMAT_4 as FILES
from tests.session.replays import list_actions, list_slides, list_token_arrivals, read_lines
from totemviz.activities.assignments import check_answer_job, find_assignment_path, load_assignment
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.jobs import run_job
from totemviz.session.storage.cluster_differences import iter_cluster_differences
from totemviz.session.storage.last_cluster import get_last_cluster_path, load_last_cluster
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario
from totemviz.sim.scenario_files import dump_scenario, load_scenario, parse_scenario
from totemviz.units import US

OLD_BUGS = {
    "barrier_abort_keeps_joinlists",
    "rejoin_on_kept_handle",
    "rename_forgets_target_early",
    "truncate_makes_size_without_data",
    "writers_hang_in_error_mode",
}


@pytest.mark.slow
def test_saved_run_keeps_its_branches():
    session = restore_session(*load_scenario(FILES / "branches.toml"))
    assert [list_actions(branch) for branch in session.branches] == [
        [(4.598715, "write"), (5.598715, "power_loss")],
        [(4.598715, "write"), (5.598715, "partition"), (6.598715, "heal")],
    ]
    assert session.branch is session.branches[1]
    assert session.cursor_time_ns == 7_598_715 * US


def test_share_string():
    scenario, _ = load_scenario_from_share_string((FILES / "share-string.txt").read_text(encoding="utf-8"))
    assert scenario == load_scenario(FILES / "branches.toml")[0]


def test_last_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    shutil.copy(FILES / "cluster.toml", get_last_cluster_path())
    scenario, _ = load_last_cluster()
    cluster = ClusterSpec(nodes=4, links=2, qdevice=True)
    assert scenario == Scenario(cluster=cluster, ha=HaSpec((1, 2, 3, 4)), disks={"default": "sata-ssd"})


@pytest.mark.slow
def test_bundled_talk_has_the_same_slides():
    """With the title and the closing slide, there are 48."""
    session = restore_session(*load_scenario(FILES / "talk.toml"))
    assert list_slides(session) == read_lines("talk-slides.txt")


@pytest.mark.slow
def test_talk_with_a_partition_and_a_heal_has_the_same_slides():
    """The slides after the heal depend on how soon knet uses the repaired links."""
    session = restore_session(*load_scenario(FILES / "heal-talk.toml"))
    assert list_slides(session) == read_lines("heal-talk-slides.txt")


@pytest.mark.slow
def test_disk_faults_keep_their_levels_and_their_guessed_write_speeds():
    """The digest covers the time, the node, the cause, and the kind of each event that version 3.0 recorded."""
    session = restore_session(*load_scenario(FILES / "disk-faults.toml"))
    lines = [f"{event.time_ns} {event.node} {event.cause} {type(event.body).__name__}" for event in session.timeline]
    assert (len(lines), hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]) == (14374, "d18a3f7584e976fa")
    speeds = [host.disk.profile.transfer_mb_per_second for host in session.world.hosts.values()]
    assert speeds == [1000, 300, 12]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["warm-start", "ha", "qdevice", "cold-boot"])
def test_boot_and_idle_ring_keep_their_timing(name):
    """A talk finds its slides by time, so a change here would move the slides of every saved talk."""
    session = restore_session(*load_scenario(FILES / "idle" / f"{name}.toml"))
    assert list_token_arrivals(session.timeline) == read_lines(f"idle/{name}.txt")


@pytest.mark.parametrize("name", ["branches.toml", "talk.toml", "idle/ha.toml", "../format-2/zfs.toml"])
def test_saved_run_keeps_the_old_bugs(name):
    scenario, conf = load_scenario(FILES / name)
    assert scenario.old_bugs == OLD_BUGS
    assert conf.totem.quirks.barrier_abort_keeps_joinlists
    assert "with 5 old bugs" in iter_cluster_differences(scenario, conf)
    assert parse_scenario(dump_scenario(scenario), "") == scenario


@pytest.mark.parametrize("name", sorted(OLD_BUGS))
def test_old_bug_can_be_turned_off(name):
    scenario, _ = build_scenario(ClusterOptions(str(FILES / "branches.toml"), without=(name,)))
    assert scenario.old_bugs == OLD_BUGS - {name}
    assert parse_scenario(dump_scenario(scenario), "", is_saved=True).old_bugs == OLD_BUGS - {name}


def test_switch_that_was_off_stays_off():
    text = "format = 4\n[pmxcfs_quirks]\nrejoin_on_kept_handle = false\n"
    assert parse_scenario(text, "", is_saved=True).old_bugs == OLD_BUGS - {"rejoin_on_kept_handle"}


@pytest.mark.parametrize("name", ["cluster.toml", "handout.toml"])
def test_file_without_a_run_gets_the_fixes(name):
    assert not load_scenario(FILES / name)[0].old_bugs


def test_saved_answer_still_solves_its_assignment():
    assignment = load_assignment(find_assignment_path("recovery"))
    assert run_job(check_answer_job(assignment, *load_scenario(FILES / "answer.toml"))) is None

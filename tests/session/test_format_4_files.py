"""What version 3.0 saved still opens.

That version wrote the files in `data/format-4`, so don't update them.
"""

import hashlib
import shutil
from pathlib import Path

import pytest

from tests.session.replays import list_actions
from totemviz.session.storage.last_cluster import get_last_cluster_path, load_last_cluster
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario
from totemviz.sim.scenario_files import load_scenario
from totemviz.units import US, Duration

FILES = Path(__file__).parent / "data" / "format-4"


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
    """Each line of `talk-slides.txt` has the chapter, the time, and the headline that version 3.0 showed."""
    session = restore_session(*load_scenario(FILES / "talk.toml"))
    lines = []
    for number, chapter in enumerate(session.talk.chapters, start=1):
        viewer = create_viewer(session, chapter)
        for index in chapter.slide_indexes:
            headline = show_step(viewer, chapter, index).headline[0]
            lines.append(f"{number} {Duration(chapter.steps[index].moment.time_ns)} {headline}")
    assert lines == (FILES / "talk-slides.txt").read_text(encoding="utf-8").splitlines()


@pytest.mark.slow
def test_disk_faults_keep_their_levels_and_their_guessed_write_speeds():
    """The digest covers the time, the node, the cause, and the kind of each event that version 3.0 recorded."""
    session = restore_session(*load_scenario(FILES / "disk-faults.toml"))
    lines = [f"{event.time_ns} {event.node} {event.cause} {type(event.body).__name__}" for event in session.timeline]
    assert (len(lines), hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]) == (14374, "d18a3f7584e976fa")
    speeds = [host.disk.profile.transfer_mb_per_second for host in session.world.hosts.values()]
    assert speeds == [1000, 300, 12]

"""What version 3.0 saved still opens.

That version wrote the files in `data/format-4`, so don't update them.
"""

import hashlib
import json
import shutil
from base64 import b64decode

import msgspec
import pytest

from tests.session.replays import FORMAT_4 as FILES
from tests.session.replays import list_actions, list_slides, list_token_arrivals, read_lines
from totemviz.activities.assignments import check_answer_job, find_assignment_path, load_assignment
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.jobs import run_job
from totemviz.model.steps.layers import Picture
from totemviz.session.storage.autosave import prepare_autosave, read_autosave
from totemviz.session.storage.cluster_differences import iter_cluster_differences
from totemviz.session.storage.last_cluster import get_last_cluster_path, load_last_cluster
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.session.talk import Look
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


def select_fields(value, expected):
    """Return `value` as plain data, including its defaults, but without the fields that `expected` doesn't have."""
    if isinstance(value, tuple):
        return [select_fields(*pair) for pair in zip(value, expected, strict=True)]
    if not isinstance(value, msgspec.Struct):
        return value
    fields = {field.encode_name: getattr(value, field.name) for field in msgspec.structs.fields(value)}
    fields["action"] = value.__struct_config__.tag
    return {name: select_fields(fields[name], expected[name]) for name in expected}


def test_omitted_fields_of_every_action_and_table_keep_their_values():
    """A saved run omits most defaults. The JSON file has all values as version 3.0 read them from the same string."""
    scenario, _ = load_scenario_from_share_string(*read_lines("every-action-share-string.txt"))
    expected = json.loads((FILES / "every-action-values.json").read_bytes())
    assert select_fields(scenario, expected) == expected


@pytest.fixture(scope="module")
def resumed():
    """An autosave with the user's own files, an undo, a what-if run, another host model, and an unsaved talk."""
    session, job = prepare_autosave(FILES / "autosave.toml")
    run_job(job)
    return session


def test_autosave_is_listed():
    summary = read_autosave(FILES / "autosave.toml")
    assert (summary.error, summary.title, summary.cursor_time_ns) == ("", "Our cluster, 1 chapter", 4_283_641_519)
    assert len(summary.interventions) == 3


@pytest.mark.slow
def test_autosave_keeps_the_cluster(resumed):
    nodes = [(node.nodeid, node.name, node.votes) for node in resumed.conf.nodes]
    assert nodes == [(1, "atlas", 1), (2, "boreas", 1), (5, "castor", 2)]
    scenario = resumed.scenario
    assert (scenario.title, scenario.seed, scenario.network.delay) == ("Campus", 11, 80 * US)
    assert (scenario.disks, scenario.filesystems) == ({"default": "sata-ssd", "2": "hdd-2.5 at 33"}, {"5": "zfs"})
    assert (scenario.watch.file, resumed.conf.totem.quirks.sends_leave_message) == ("notes.txt", False)


@pytest.mark.slow
def test_autosave_keeps_the_database_and_the_writes(resumed):
    main, stalled = (branch.world.hosts[5].pmxcfs.memdb for branch in resumed.branches[:2])
    assert (main.read("notes.txt"), main.read("plan.txt").decode()) == (b"kept", "größer\n")
    assert stalled.read("plan.txt") == b"later\n"


@pytest.mark.slow
def test_autosave_keeps_the_branches_and_the_position(resumed):
    main, stalled, what_if, article = resumed.branches
    first_write, stall, second_write = (2.014905, "write"), (3.033641519, "stall_disk"), (3.533641519, "write")
    assert list_actions(main) == [first_write, (3.033641519, "power_loss")]
    assert list_actions(stalled) == list_actions(article) == [first_write, stall, second_write]
    assert list_actions(what_if) == [first_write, second_write]
    assert [branch.parent for branch in resumed.branches] == [None, main, stalled, stalled]
    assert (what_if.is_what_if, article.scenario.host_model) == (True, "article")
    assert [len(branch.timeline) for branch in resumed.branches] == [6149, 6887, 6884, 5681]
    assert (resumed.branch, resumed.cursor.position, resumed.cursor_time_ns) == (stalled, 6866, 4_283_641_519)
    assert list(resumed.breakpoints) == ["token.age > 2s", "happened(disk_repaired, B)"]
    assert (resumed.panel, resumed.picture, resumed.warning) == ("sequence", Picture.RACK, "")


@pytest.mark.slow
def test_autosave_keeps_the_unsaved_talk(resumed):
    (chapter,) = resumed.talk.chapters
    assert (resumed.talk.author, resumed.has_unsaved_talk, resumed.document.path) == ("Zoë", True, "campus.toml")
    assert (chapter.title, chapter.note, chapter.branch.name) == ("A write", "Who has it “first”?", "main")
    assert chapter.look == Look(picture=Picture.RACK, has_inspector=True, node=2)
    assert [(step.moment.event_id, step.is_hidden, step.note) for step in chapter.steps] == [
        (4815, False, ""),
        (4840, True, ""),
        (5447, False, "Watch seq."),
        (5449, False, ""),
    ]


@pytest.mark.slow
def test_links_on_the_last_slide_open_the_talk(tmp_path):
    file_url, web_url = read_lines("exported-links.txt")
    (path := tmp_path / "talk.toml").write_bytes(b64decode(file_url.removeprefix("data:application/toml;base64,")))
    scenario, conf = load_scenario(path)
    assert load_scenario_from_share_string(web_url)[0] == scenario
    session = restore_session(scenario, conf)
    assert list_slides(session) == read_lines("exported-slides.txt")
    assert [step.note for step in session.talk.chapters[0].steps] == ["", "", "", "It has a number now."]


def test_last_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    shutil.copy(FILES / "cluster.toml", get_last_cluster_path())
    scenario, _ = load_last_cluster()
    cluster = ClusterSpec(nodes=4, links=2, qdevice=True)
    assert scenario == Scenario(cluster=cluster, ha=HaSpec((1, 2, 3, 4)), disks={"default": "sata-ssd"})


def test_last_cluster_gets_no_write_speed_that_the_user_did_not_enter():
    scenario, conf = load_scenario(FILES / "custom-disk-cluster.toml")
    assert (scenario.disks, scenario.filesystems) == ({"default": "250 fsyncs/s", "3": "usb-stick"}, {"2": "zfs"})
    assert conf.totem.token_base_ms == 5000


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


@pytest.mark.parametrize("name", ["cluster.toml", "custom-disk-cluster.toml", "handout.toml"])
def test_file_without_a_run_gets_the_fixes(name):
    assert not load_scenario(FILES / name)[0].old_bugs


def test_bug_that_was_turned_on_manually_stays_on():
    text = "format = 4\n[quirks]\nbarrier_abort_keeps_joinlists = true\n"
    assert parse_scenario(text, "").old_bugs == {"barrier_abort_keeps_joinlists"}


def test_saved_answer_still_solves_its_assignment():
    assignment = load_assignment(find_assignment_path("recovery"))
    assert run_job(check_answer_job(assignment, *load_scenario(FILES / "answer.toml"))) is None

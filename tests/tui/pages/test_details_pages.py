"""Tests for what the Events page and the Node page of the Details view say."""

import pytest

from tests.recording.recordings import KNET, SHIPPED
from tests.views.cluster.situations import at, simulate
from tests.views.mechanism_runs import lose_a_message
from totemviz.events import events as ev
from totemviz.events.status import State, Status
from totemviz.protocols.pmxcfs.tree_entry import EntryType, TreeEntry
from totemviz.protocols.totem.effects import Log, StateEntered
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.input_files import InputOpener
from totemviz.session.session import Session
from totemviz.session.storage.input_loading import open_session
from totemviz.sim import interventions as do
from totemviz.tui.pages.details.events_page import EventsPage
from totemviz.tui.pages.details.files_page import FilesPage
from totemviz.tui.pages.details.log_page import LogPage
from totemviz.tui.pages.details.node_page import NodePage, draw_status_commands
from totemviz.units import MS
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone


def describe(session: Session, event: ev.Event) -> str:
    return EventsPage().format_event(event, RenderContext(session, session.cursor_time_ns))


def read_node_page(session: Session, nodeid: int, width: int = 80) -> str:
    lines = NodePage().list_lines(RenderContext(session, session.now_ns, selected_node=nodeid), width)
    return "\n".join("".join(text for text, _ in line) for line in lines)


def test_a_received_or_lost_message_is_named_for_its_purpose(snapshot):
    session = lose_a_message()
    events = (event for event in session.timeline if isinstance(event.body, ev.DatagramReceived | ev.DatagramDropped))
    texts = [describe(session, event) for event in events if event.body.kind == "mcast" and event.time_ns > 5e9]
    assert sorted(set(texts)) == snapshot


def test_a_timer_that_has_just_started_has_an_empty_bar():
    session = simulate(3)
    session.cursor.move_to(len(session.timeline) - 1)
    (line,) = (line for line in read_node_page(session, 2).splitlines() if "token loss" in line)
    assert line.count("█") < line.count("░")
    assert " left of 3.12 s" in line


def test_a_membership_that_is_not_installed_yet_is_called_new():
    session = simulate(3)
    entries = (event for event in session.timeline if isinstance(event.body, StateEntered))
    commit = next(event for event in entries if event.body.state == "COMMIT")
    session.cursor.move_to(commit.id)
    assert "new membership" in read_node_page(session, commit.node)


@pytest.mark.slow
def test_the_node_page_shows_nothing_of_daemons_that_have_ended():
    session = simulate(5, do.CutPower(at=at(3), node=3), do.StopClusterServices(at=at(2), node=2))
    session.cursor.move_to(len(session.timeline) - 1)
    assert "powered off" in read_node_page(session, 3)
    for nodeid in (2, 3):
        assert not any(label in read_node_page(session, nodeid) for label in ("proc set", "CPG", "send queue"))


def test_the_node_page_has_room_to_say_that_a_node_is_read_only():
    session = simulate(12, do.CutPower(at=at(3), node=2), do.CutPower(at=at(3), node=3))
    session.cursor.move_to(len(session.timeline) - 1)
    assert any("/etc/pve is read-only" in line[:110] for line in read_node_page(session, 1, 110).splitlines())


def test_the_cpg_groups_of_a_restarted_corosync_start_empty():
    session = simulate(4, do.RestartService(at=at(2), node=2, process="corosync"))
    session.cursor.move_to(len(session.timeline) - 1)
    assert not session.world.hosts[2].daemon.cpg.connections
    assert "CPG" not in read_node_page(session, 2)


def test_a_directory_counts_only_its_own_entries(snapshot):
    session = simulate(3)
    session.cursor.move_to(len(session.timeline) - 1)
    page = FilesPage()
    page.selected_path = "nodes"
    tree = session.cursor.state.files.get_tree(1)
    (line,) = page._draw_content(tree, tree, 10)
    assert line[0][0] == snapshot


@pytest.mark.slow
def test_files_are_compared_with_a_node_whose_copy_differs():
    session = simulate(15, do.CutLinks(at=at(2), nodes=(3,)), do.WriteFile(at=at(12), node=1))
    session.cursor.move_to(len(session.timeline) - 1)
    assert FilesPage()._choose_peer(RenderContext(session, session.now_ns), 1) == 3


def test_a_capture_shows_no_votes_and_no_duration_of_an_unknown_state():
    session = Session(load_recording([KNET]).timeline)
    session.cursor.move_to(0)
    assert read_node_page(session, 1).split()[:7] == ["node", "1", "node", "ID", "1", "state", "?"]


def test_a_log_line_is_not_attributed_to_the_step_before_it():
    session = lose_a_message()
    line = next(event for event in session.timeline if isinstance(event.body, Log) and event.cause >= 0)
    rows = LogPage().describe_highlighted(line, RenderContext(session, session.cursor_time_ns), 200, 20)
    assert rows
    assert not any("Cause" in text for row in rows for text, _ in row)


def test_the_node_page_omits_a_killed_process_from_the_cpg_groups():
    session = simulate(6, do.KillPermanently(at=at(4), node=3, process="pmxcfs"))
    page = NodePage()
    text = str(page.list_lines(RenderContext(session, session.now_ns, selected_node=1), 80))
    assert "B/" in text
    assert "C/" not in text


@pytest.mark.slow
def test_a_difference_at_the_end_of_a_long_file_is_visible(snapshot):
    session = simulate(5, do.WriteFile(at=at(3), node=1, path="long", content="same\n" * 30 + "old"))
    old = dict(session.cursor.state.files.get_tree(1))
    session.intervene(do.WriteFile(node=1, path="long", content="same\n" * 30 + "new"))
    session.advance(at(1))
    page = FilesPage()
    page.selected_path = "long"
    lines = page._draw_content(session.cursor.state.files.get_tree(1), old, 10)
    assert [line[-1][0] for line in lines[1:]] == snapshot
    assert lines[0][0][0].startswith(f"− other node (v{old['long'].version}), + this node")
    session.intervene(do.WriteFile(node=1, path="long", content="same\n" * 30 + "old"))
    session.advance(at(1))
    assert page._draw_content(session.cursor.state.files.get_tree(1), old, 10)[1][-1][0] == "same"


@pytest.mark.parametrize("line", [b"same\n", b"\xff" * 16], ids=["text", "binary"])
def test_a_diff_says_that_it_omits_the_end_of_a_long_file(line):
    old, new = (TreeEntry(1, 0, 1, 1, 0, EntryType.FILE, "long", line * 500 + end) for end in (b"old", b"new"))
    page = FilesPage()
    page.selected_path = "long"
    assert page._draw_content({"long": new}, {"long": old}, 10)[1][0][0] == "Only the first 400 lines are compared."


def test_a_paused_pmxcfs_that_has_fallen_behind_is_not_called_synced():
    pause = do.PauseProcess(at=at(2), node=2, process="pmxcfs", duration=at(5))
    page = read_node_page(simulate(4, pause, do.WriteFile(at=at(3), node=1)), 2)
    assert "paused" in page and "synced" not in page


@pytest.mark.slow
@pytest.mark.parametrize(
    ("time_s", "actions", "expected"),
    [
        (6, [do.PauseProcess(at=at(5), node=1, process="pmxcfs", duration=at(9))], "pmxcfs paused"),
        (6.5, [do.CutPower(at=at(5), node=1), do.StartNode(at=at(6), node=1)], "state down"),
        (6.5, [do.CutPower(at=at(5), node=1), do.StartNode(at=at(6), node=1)], "not in its CPG group"),
        (9, [do.CutPower(at=at(5), node=2)], "counted in the previous membership"),
        (6, [do.BreakWatchdog(at=at(5), node=1)], "watchdog broken"),
    ],
)
def test_node_page_shows_no_outdated_status(time_s, actions, expected):
    assert expected in " ".join(read_node_page(simulate(time_s, *actions, nodes=2, ha=True), 1).split())


def test_routine_timers_do_not_look_like_problems():
    session = simulate(3, nodes=1)
    state = session.cursor.state
    context = RenderContext(session, state.token.since_ns + state.get_timeout_ms(1, "hold") * MS - 1)
    assert all(tone is not Tone.PROBLEM for line in NodePage().list_lines(context, 80) for _, tone in line)


def open_pause(name: str) -> Session:
    """Open one file of a recording in which corosync was paused, and go to the start of the pause."""
    with InputOpener() as opener:
        session = open_session(opener.open_inputs([str(SHIPPED / "corosync-paused" / name)]))
    reports = (event for event in session.timeline if isinstance(event.body, Status))
    stops = (event for event in reports if event.body.state in (State.SILENT, State.COROSYNC_PAUSED))
    session.cursor.move_to(next(stops).id)
    return session


def test_a_missing_log_is_not_called_empty(snapshot):
    page = LogPage()
    session = open_pause("pve3.log")
    page.set_reactive(LogPage.render_context, RenderContext(session, session.cursor_time_ns, selected_node=1))
    assert page.format_empty_message() == snapshot


@pytest.mark.slow
def test_pmxcfs_without_quorum_is_synced_only_with_its_own_partition():
    session = simulate(20, do.CutLinks(at=at(3), nodes=(3,)))
    assert ["synced within its partition" in read_node_page(session, node) for node in (1, 3)] == [False, True]


@pytest.mark.parametrize("process", ["host", "pmxcfs"])
def test_status_commands_get_no_answer_from_a_paused_pmxcfs(process: str):
    session = simulate(5, do.PauseProcess(at=at(2), node=1, process=process, duration=at(9)), nodes=1)
    text = str(draw_status_commands(RenderContext(session, session.now_ns), 1))
    assert "doesn't respond" in text and "quorum OK" not in text


def test_a_page_without_rows_says_so(monkeypatch):
    monkeypatch.setattr(LogPage, "place_window", lambda *_: range(0))  # A scrollbar needs a running app.
    session = Session(load_recording([KNET]).timeline)
    context = RenderContext(session, session.cursor_time_ns, selected_node=1)
    page = LogPage()
    page.set_reactive(LogPage.render_context, context)
    assert page.draw(context, 100, 5).get_text(0).strip() == page.format_empty_message()

"""The Sequence view shows every packet with the fields that it had on the wire, and folds only what is routine."""

import re
from functools import cache
from itertools import pairwise
from types import SimpleNamespace

import pytest

from tests.headlines import read_headline
from tests.recording.recordings import DATA
from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views import mechanism_runs
from tests.views.cluster.situations import at, open_capture, seek, simulate
from tests.views.synthetic import B, Playable, Story, domino
from tests.views.timeline.situations import read_files
from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.protocols.totem import effects as totem
from totemviz.session.export.transcript import narrate_timeline
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.tui.pages.details.events_page import compile_event_filter
from totemviz.tui.pages.sequence import SequenceDiagramView
from totemviz.units import MS, SECOND, US, Duration
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone
from totemviz.views.sequence.folding import Detail, fold_rows
from totemviz.views.sequence.painter import TIME_WIDTH, SequencePainter
from totemviz.views.sequence.rows import Emphasis, Note, Row, RowBuilder, RowKind

RUNS = {
    "lost-message": (lambda: mechanism_runs.lose_a_message(ha=True), 6 * SECOND + 2 * MS),
    "lost-message-8-nodes": (lambda: mechanism_runs.lose_a_message(nodes=8), 6 * SECOND + 4 * MS),
    "recovery": (mechanism_runs.recover_a_message, None),
    "capture": (lambda: open_capture(20), None),
}
EACH_RUN = pytest.mark.parametrize("name", mark_all_but(["lost-message", "capture"], RUNS, pytest.mark.slow))


@cache
def get_session(name: str) -> Session:
    return RUNS[name][0]()


@cache
def get_rows(name: str) -> list[Row]:
    builder = RowBuilder(ClusterState())
    builder.add_events(get_session(name).timeline)
    return builder.rows


def draw(session: Session, position: int, size: tuple[int, int], view: SequenceDiagramView | None = None, **options):
    session.cursor.move_to(position)
    context = RenderContext(session, session.cursor.state.time_ns, **options)
    return (view or SequenceDiagramView()).draw(context, *size)


def read_lines(canvas: Canvas) -> list[str]:
    return [canvas.get_text(y).rstrip() for y in range(canvas.height)]


@pytest.mark.parametrize(
    ("name", "size"),
    [
        ("lost-message", (80, 20)),
        ("lost-message", (120, 34)),
        ("lost-message", (200, 54)),
        pytest.param("lost-message-8-nodes", (120, 34), marks=pytest.mark.slow),
        pytest.param("recovery", (120, 34), marks=pytest.mark.slow),
        pytest.param("capture", (120, 34), marks=pytest.mark.slow),
    ],
    ids=str,
)
def test_picture(name, size, snapshot):
    session = get_session(name)
    time_ns = RUNS[name][1]
    if time_ns is None:
        commits = [row for row in get_rows(name) if row.kind is RowKind.COMMIT_TOKEN]
        position = commits[-1].event.id
    else:
        notes = [row for row in get_rows(name) if row.note and row.event.time_ns < time_ns]
        position = notes[-5].event.id
    text = "\n".join(read_lines(draw(session, position, size))).rstrip() + "\n"
    assert text == snapshot(extension_class=TextSnapshot)


@EACH_RUN
def test_every_packet_has_one_row(name):
    sent = [event.id for event in get_session(name).timeline if isinstance(event.body, ev.DatagramSent)]
    assert [row.event.id for row in get_rows(name) if row.kind is not RowKind.EVENT] == sent


def test_each_hop_shows_the_fields_with_which_the_node_passed_the_token():
    rows = {row.event.id: row for row in get_rows("lost-message")}
    passed = {}
    checked = 0
    for event in get_session("lost-message").timeline:
        if isinstance(event.body, totem.TokenPassed):
            passed[event.node] = event.body
        elif event.time_ns > 5 * SECOND and event.id in rows and rows[event.id].kind is RowKind.TOKEN:
            body = passed[event.node]
            numbers = [int(number) for number in re.findall(r"\d+", rows[event.id].text)]
            assert numbers == [body.seq, body.aru, *body.rtr]
            if body.rtr:
                checked += 1
    assert checked


def test_a_lost_message_is_marked_while_the_node_lacks_it():
    rows = [row for row in get_rows("lost-message") if 6 * SECOND <= row.event.time_ns < 6 * SECOND + 5 * MS]
    lost = next(row for row in rows if row.note)
    assert (lost.kind, lost.labels[0][1]) == (RowKind.MESSAGE, Emphasis.SUBJECT)
    resent = next(row for row in rows if row.seq == lost.seq and row is not lost)
    for row in rows:
        lacking = [nodeid for nodeid, lifeline in row.lifelines.items() if lifeline.lacks_message]
        if not lost.event.id <= row.event.id <= resent.outcomes[3].id:
            assert lacking == []
        elif lost.outcomes[3].id < row.event.id < resent.event.id:
            assert lacking == [3]


@pytest.mark.slow
def test_a_token_that_is_sent_again_after_a_hold_cancel_does_not_look_like_a_new_hop(snapshot):
    session = seek(simulate(2), totem.TokenReleased)
    write = do.WriteFile(at=Duration(session.cursor_time_ns + 50 * US), node=1)
    events = list(simulate(3, write).timeline)
    builder = RowBuilder(ClusterState())
    builder.add_events(events)
    hops = [row for row in builder.rows if row.kind is RowKind.TOKEN]
    canceled = next(row for row in hops if row.event.node == 1 and row.event.time_ns > write.at)
    assert events[canceled.event.cause].body.reason == "hold canceled"
    copies = [row for row in hops if row.event.body.data == canceled.event.body.data]
    assert [row.note and row.note.text for row in copies] == snapshot


@pytest.mark.slow
@pytest.mark.parametrize("model", HostModel)
def test_every_fsync_is_marked_in_the_same_way_however_short_it_is(model: HostModel):
    timeline = simulate(3.1, do.WriteFile(at=at(3), node=1), nodes=7, host_model=model).timeline
    builder = RowBuilder(ClusterState())
    builder.add_events(timeline)
    rows = [row for row in builder.rows if row.kind is RowKind.EVENT and row.event.time_ns >= at(3)]
    fsyncs = [event for event in timeline if isinstance(event.body, ev.FsyncStarted) and event.time_ns >= at(3)]
    assert fsyncs and [event for row in rows if "fsync" in row.text for event in row.outcomes.values()] == fsyncs
    assert all(row.lifelines[row.event.node].is_blocked for row in rows if "fsync" in row.text)
    assert not any("blocked" in row.text or "resumed" in row.text for row in rows)


def test_ha_traffic_is_hidden_by_default_but_its_numbers_are_accounted_for():
    rows = get_rows("lost-message")
    background = [row for row in rows if row.is_background]
    assert background
    essential = fold_rows(rows, Detail.ESSENTIAL)
    assert not any(row.is_background for row in essential)
    assert any(row.kind is RowKind.FOLD and "hidden" in row.text for row in essential)
    assert set(background) <= set(fold_rows(rows, Detail.ALL_MESSAGES))


@pytest.mark.slow
def test_ring_of_one_node_is_shown_if_a_filter_selects_it_or_no_larger_ring_exists():
    def count_late_rows(session: Session, predicate=None) -> int:
        builder = RowBuilder(ClusterState())
        builder.add_events(session.timeline, predicate)
        rows = fold_rows(builder.rows, Detail.ESSENTIAL)
        return sum(row.event.node == 1 and row.event.time_ns > 11 * SECOND for row in rows)

    split = simulate(14, do.CutLinks(at=at(3), nodes=(1,)))
    assert not count_late_rows(split)
    assert count_late_rows(split, lambda event: event.node == 1)
    assert count_late_rows(simulate(14, do.CutPower(at=at(3), node=2), nodes=2))


@EACH_RUN
def test_only_routine_rows_are_folded(name):
    rows = get_rows(name)
    essential = set(fold_rows(rows, Detail.ESSENTIAL))
    detailed = set(fold_rows(rows, Detail.ALL_MESSAGES))
    assert len(essential) < len(rows)
    for row in rows:
        is_lost = any(isinstance(outcome.body, ev.DatagramDropped) for outcome in row.outcomes.values())
        if row.kind in (RowKind.EVENT, RowKind.COMMIT_TOKEN) or (row.kind is RowKind.MESSAGE and is_lost and row.note):
            is_implied = isinstance(row.event.body, totem.StateEntered) or row.targets == (row.event.node,)
            assert row in (detailed if is_implied else essential)


@pytest.mark.slow
def test_a_membership_change_fits_in_a_few_rows():
    rows = fold_rows(get_rows("recovery"), Detail.ESSENTIAL)
    first = max(index for index, row in enumerate(rows) if row.kind is RowKind.COMMIT_TOKEN) - 5
    last = max(index for index, row in enumerate(rows) if isinstance(row.event.body, totem.MembershipInstalled))
    assert [row.kind for row in rows[first : first + 6]] == [RowKind.COMMIT_TOKEN] * 6
    assert (*sorted(rows[last].outcomes),) == rows[last].event.body.members
    assert last - first < 16


def test_a_filter_can_show_every_change_of_state():
    timeline = get_session("recovery").timeline
    builder = RowBuilder(ClusterState())
    builder.add_events(timeline, lambda event: isinstance(event.body, totem.StateEntered))
    assert {row.text for row in fold_rows(builder.rows, Detail.ESSENTIAL)} == {"gather", "commit", "recovery"}


@pytest.mark.slow
def test_the_laps_of_two_rings_are_not_counted_together():
    session = simulate(16, do.CutLinks(at=at(3), nodes=(2, 3)), nodes=4)
    builder = RowBuilder(ClusterState())
    builder.add_events(session.timeline)
    folds = [row for row in fold_rows(builder.rows, Detail.ESSENTIAL) if row.kind is RowKind.FOLD]
    assert "more hops" in folds[-1].text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "count"),
    [
        (2, 3),
        (2, 5),
        (3, 4),
        (3, 7),
        (3, 8),
        pytest.param(5, 6, marks=pytest.mark.nightly),
        (5, 11),
        pytest.param(8, 17, marks=pytest.mark.nightly),
    ],
)
def test_laps_are_folded_only_after_the_resend_that_restores_the_ring(nodes, count):
    session = simulate(9, do.DropToken(at=at(4.321), count=count), nodes=nodes)
    builder = RowBuilder(ClusterState())
    builder.add_events(session.timeline)
    rows = [row for row in fold_rows(builder.rows, Detail.ESSENTIAL) if row.event.time_ns > at(4.321)]
    restoring = [row for row in builder.rows if row.is_resent and row.tone is Tone.TOKEN and row.readers][-1]
    assert restoring in rows
    assert all("attempt" in row.text for row in rows[3 : rows.index(restoring)] if row.kind is RowKind.FOLD)


def test_idle_laps_are_counted():
    story = Story()
    story.rotate(20)
    builder = RowBuilder(ClusterState())
    builder.add_events(story.timeline)
    rows = fold_rows(builder.rows, Detail.ESSENTIAL)
    assert [row.kind for row in rows] == [*[RowKind.TOKEN] * 2, RowKind.FOLD, *[RowKind.TOKEN] * 2]
    assert rows[2].text.startswith("18 more laps with seq")


@pytest.mark.slow
@pytest.mark.parametrize("detail", Detail)
@pytest.mark.parametrize("size", [(20, 2), (45, 8), (100, 30)], ids=str)
def test_cursor_is_visible_at_every_event(detail, size):
    session = Playable(domino().timeline)
    stepping = SequenceDiagramView()
    for position in range(0, len(session.timeline), 29):
        fresh = SequenceDiagramView()
        fresh.detail = stepping.detail = detail
        lines = read_lines(draw(session, position, size, fresh))
        assert read_lines(draw(session, position, size, stepping)) == lines, "the cache must not change the result"
        assert sum(line.startswith("▸") for line in lines) == 1


def test_a_click_on_an_arrowhead_goes_to_the_arrival():
    session = get_session("lost-message")
    lost = next(row for row in get_rows("lost-message") if row.note and row.event.time_ns > 6 * SECOND)
    canvas = draw(session, lost.outcomes[B].id, (120, 30))
    y = next(y for y, line in enumerate(read_lines(canvas)) if "lacks" in line)
    assert canvas.find_hotspots(canvas.get_text(y).index("▶"), y)[0].event_id == lost.outcomes[B].id


def test_filter_hides_other_events():
    session = Playable(domino().timeline)
    end = len(session.timeline) - 1
    everything = read_lines(draw(session, end, (100, 200)))
    only_a = read_lines(draw(session, end, (100, 200), event_filter=compile_event_filter("A", session)))
    assert 1 < len([*filter(None, only_a)]) < len([*filter(None, everything)])


@pytest.mark.slow
@pytest.mark.parametrize("nodes", mark_all_but([8], [3, 5, 8], pytest.mark.nightly))
def test_no_label_covers_the_mark_of_a_lost_packet(nodes):
    drop = do.DropMessage(at=at(3), target=2)
    session = simulate(4, drop, mechanism_runs.write(3, 1, 10**20), nodes=nodes)
    lost = next(event for event in session.timeline if isinstance(event.body, ev.DatagramDropped))
    for width in range(60, 101, 5):
        assert any("✕" in line for line in read_lines(draw(session, lost.id, (width, 18)))), width


def test_no_label_covers_the_tip_of_a_packet_that_only_one_node_has_missed():
    session = simulate(5.5, do.CutLinks(at=at(2), nodes=(2,)))
    lines = read_lines(draw(session, len(session.timeline) - 1, (90, 24)))
    joins = [line for line in lines if line.count("✕") == 1 and "proc" in line]
    assert joins and all({*line} & {*"▶◀▷◁"} for line in joins)


@pytest.mark.slow
def test_a_merge_detect_message_is_drawn_to_the_nodes_of_other_rings() -> None:
    session = simulate(13, do.CutLinks(at=at(2), nodes=(3,)))
    builder = RowBuilder(ClusterState())
    builder.add_events(session.timeline)
    sent = [row for row in builder.rows if row.kind is RowKind.CONTROL and row.event.body.kind == "memb_merge_detect"]
    assert [row for row in sent if row.event.node == 3][-1].targets == (1, 2)


@pytest.mark.slow
def test_a_node_is_not_said_to_change_the_aru_if_the_hops_before_it_are_hidden():
    changes = ("raises aru.", "lowers aru.")
    for nodeid in (1, 2, 3):
        builder = RowBuilder(ClusterState())
        builder.add_events(get_session("lost-message").timeline, lambda event, nodeid=nodeid: event.node == nodeid)
        shown = {row.event.id for row in builder.rows if row.note and row.note.text.endswith(changes)}
        assert shown <= {
            row.event.id for row in get_rows("lost-message") if row.note and row.note.text.endswith(changes)
        }


@pytest.mark.slow
def test_a_simulated_reset_is_named_before_the_processes_stop():
    builder = RowBuilder(ClusterState())
    builder.add_events(simulate(22, do.KillProcess(at=at(6), node=3, process="watchdog-mux"), ha=True).timeline)
    kinds = [type(row.event.body) for row in builder.rows if row.kind is RowKind.EVENT and row.event.time_ns > at(6)]
    assert kinds.index(ev.NodeFenced) < kinds.index(ev.ProcessKilled)


def list_rows(session: Session) -> list[Row]:
    builder = RowBuilder(ClusterState())
    builder.add_events(session.timeline)
    return builder.rows


@pytest.mark.slow
def test_a_temporary_file_is_not_shown_as_the_file_that_it_will_replace(snapshot):
    write = do.WriteFile(at=at(5), node=1, replace=True)
    session = simulate(6, write)
    rows = [row for row in list_rows(session) if row.kind is RowKind.MESSAGE and row.event.time_ns >= 5 * SECOND]
    labels = [row.text.partition("  ")[2] for row in rows]
    assert labels[:3] == snapshot
    cut_ns = rows[1].event.time_ns + 2 * US
    aborted = simulate(5.01, write, do.CutPower(at=Duration(cut_ns), node=1))
    headline = " ".join(Stepper(aborted, PICTURE_LAYERS[Picture.RACK]).headline)
    assert headline == snapshot


@pytest.mark.slow
@pytest.mark.parametrize("delay_ns", [50 * US, 200 * MS])
def test_a_duplicate_token_is_shown_as_ignored(delay_ns, snapshot):
    hops = (row for row in list_rows(simulate(6)) if row.kind is RowKind.TOKEN and row.event.time_ns > 5 * SECOND)
    hop = next(row.event for row in hops if row.event.node == 1)
    fault = do.DuplicatePacket(at=Duration(hop.time_ns + US), kind="orf_token", duration=Duration(delay_ns))
    session = simulate(7, fault)
    rows = [row for row in fold_rows(list_rows(session), Detail.ESSENTIAL) if row.event.id >= hop.id]
    assert [
        row.note.text if row.note else row.text for row in rows if row.note or row.kind is RowKind.EVENT
    ] == snapshot
    assert [line for line in narrate_timeline(session.timeline) if "duplicate" in line] == snapshot
    session.cursor.move_to(max(event.id for event in session.timeline if isinstance(event.body, totem.TokenIgnored)))
    assert read_headline(session) == snapshot


@pytest.mark.slow
def test_only_the_resend_that_replaces_a_lost_token_looks_like_a_hop():
    rows = list_rows(simulate(6, do.DropToken(at=Duration(5 * SECOND))))
    resends = [row for row in rows if row.is_resent and not row.is_routine and row.event.time_ns > 5 * SECOND]
    assert [(row.event.node, row.tone) for row in resends] == [(2, Tone.DIM), (3, Tone.DIM), (1, Tone.TOKEN)]


@pytest.mark.slow
def test_an_idle_ring_leaves_room_for_the_drops_of_several_seconds_ago():
    session = simulate(14, do.DropToken(at=at(8.2), count=3), nodes=5, ha=True)
    lines = read_lines(draw(session, len(session.timeline) - 1, (100, 25)))
    assert sum("✕" in line for line in lines) == 3


@pytest.mark.slow
def test_hidden_messages_precede_the_laps_that_count_them_and_include_all_ha_locks():
    builder = RowBuilder(ClusterState())
    builder.add_events(simulate(25, ha=True).timeline)
    rows = fold_rows(builder.rows, Detail.ESSENTIAL)
    folds = [first.text for first, second in pairwise(rows) if first.event is second.event]
    assert folds and all("hidden" in text for text in folds)
    assert not any(row.text.endswith("  lock") for row in rows)


@pytest.mark.slow
@pytest.mark.parametrize("is_hung", [False, True])
def test_an_fsync_is_red_only_if_it_stalls(is_hung: bool):
    faults = [do.InjectDiskFault(at=at(2.9), node=2, fault="stuck")] if is_hung else []
    session = simulate(3.5, *faults, do.WriteFile(at=at(3), node=1))
    canvas = draw(session, len(session.timeline) - 1, (120, 60))
    cells = (canvas.get_cell(x, y) for x in range(120) for y in range(60))
    colors = {cell[1].tone for cell in cells if cell[0] == "▒"}
    assert colors and (Tone.PROBLEM in colors) == is_hung


@pytest.mark.slow
def test_a_lifeline_is_stalled_from_the_row_of_a_pause_to_the_row_of_its_end():
    builder = RowBuilder(ClusterState())
    builder.add_events(simulate(4, do.PauseProcess(at=at(2), node=2, process="pmxcfs", duration=at(1))).timeline)
    stalled = {type(row.event.body): row.lifelines[2].is_stalled for row in builder.rows if row.event.time_ns >= at(2)}
    assert stalled[ev.ProcessBlocked]
    assert not stalled[ev.ProcessResumed]


@pytest.mark.slow
def test_a_hidden_message_follows_the_folded_laps_that_precede_it() -> None:
    builder = RowBuilder(ClusterState())
    builder.add_events(simulate(8, ha=True).timeline)
    rows = builder.rows
    last = max(
        i for i, row in enumerate(rows) if row.is_background and not any(r.is_background for r in rows[i - 20 : i])
    )
    laps, message = (
        row.text for row in fold_rows(rows[last - 20 : last + 3], Detail.ESSENTIAL) if row.kind is RowKind.FOLD
    )
    assert "more laps" in laps
    assert "hidden HA" in message


def list_event_rows(session: Session, after_s: float = 0) -> list[Row]:
    return [row for row in list_rows(session) if row.kind is RowKind.EVENT and row.event.time_ns >= at(after_s)]


def test_an_unrelated_change_does_not_announce_the_watched_value():
    tones = {row.tone for row in list_event_rows(simulate(5, nodes=1, ha=True))}
    assert tones
    assert Tone.DATA not in tones


@pytest.mark.slow
def test_a_resync_announces_the_watched_value():
    actions = do.CutPower(at=at(3), node=3), do.WriteFile(at=at(12), node=1), do.StartNode(at=at(13), node=3)
    rows = list_event_rows(simulate(22, *actions), after_s=13)
    assert [(row.event.node, row.tone) for row in rows if "memory: 2048" in row.text] == [(3, Tone.DATA)]


@pytest.mark.slow
def test_a_failed_write_has_its_error():
    writes = do.WriteFile(at=at(3), node=1), do.WriteFile(at=at(3.5), node=2)
    rows = list_event_rows(simulate(4, *writes))
    assert [(row.event.node, row.tone) for row in rows if "File exists" in row.text] == [(2, Tone.PROBLEM)]


@pytest.mark.slow
def test_a_refused_command_does_not_seem_to_work():
    rows = list_event_rows(simulate(4, do.SetExpectedVotes(at=at(3), node=1, votes=1)), after_s=3)
    results = [row for row in rows if not isinstance(row.event.body, ev.Intervened)]
    assert [(row.event.node, row.tone) for row in results] == [(1, Tone.PROBLEM)]


@pytest.mark.slow
def test_a_hidden_packet_has_no_row_for_its_late_arrival():
    rows = list_event_rows(simulate(6, do.SetLinkDelay(at=at(3), delay=at(0.4))))
    assert {row.event.body.kind for row in rows if isinstance(row.event.body, ev.DatagramReceived)} == {"orf_token"}


def test_a_label_does_not_cover_the_tip_of_a_multicast():
    session = get_session("recovery")
    rows = [row for row in get_rows("recovery") if len({*row.targets} - {row.event.node}) > 1]
    for row in rows:
        canvas = Canvas(50, 2)
        SequencePainter(canvas, RenderContext(session, row.event.time_ns)).draw([row], [row.event.id], 0)
        assert len(re.findall("[▶◀▷◁✕]", canvas.get_text(1))) >= len(row.targets), canvas.get_text(1)
    assert rows


@pytest.mark.parametrize("nodes", [2, 3, 5])
@pytest.mark.slow
def test_text_covers_no_end_of_a_message_and_cuts_no_number_short(nodes: int) -> None:
    write = do.WriteFile(at=at(3), node=1, content="memory: 204800000", replace=True)
    session = simulate(3.1, do.DropMessage(at=at(2.9), target=2), write, nodes=nodes)
    builder = RowBuilder(ClusterState())
    builder.add_events(session.timeline)
    rows = [row for row in builder.rows if row.kind is RowKind.MESSAGE and row.event.time_ns >= 3 * SECOND]
    for width in range(70, 90):
        canvas = Canvas(width, len(rows) + 1)
        SequencePainter(canvas, RenderContext(session, session.now_ns)).draw(rows, [0] * len(rows), 0)
        for line in read_lines(canvas)[1:]:
            assert len(re.findall("[●◀▶✕]", line)) == nodes and not re.search(r"\d…", line), line


@pytest.mark.slow
def test_setting_in_a_section_does_not_seem_to_describe_the_node() -> None:
    content = "vm: 110\n\tstate started\n\nvm: 120\n\tstate {}\n"
    first = do.WriteFile(at=at(2), node=1, path="resources.cfg", content=content.format("started"))
    second = do.WriteFile(at=at(3), node=1, path="resources.cfg", content=content.format("stopped"))
    [text] = {row.text for row in list_event_rows(simulate(3.1, first, second)) if "state stopped" in row.text}
    assert "vm:120" in text


def test_isolated_pmxcfs_does_not_seem_to_have_caught_up(snapshot) -> None:
    restart = do.RestartService(at=at(10), node=1, process="pmxcfs")
    rows = list_event_rows(simulate(13, do.CutLinks(at=at(2), nodes=(1,)), restart, nodes=2), after_s=2)
    assert [row.text for row in rows if "pmxcfs" in row.text] == snapshot


def test_a_recorded_pause_has_a_row():
    builder = RowBuilder(ClusterState())
    builder.add_events(read_files([DATA / "faults/pause-two-nodes/pve1.pcap.gz"]).timeline)
    paused = [row for row in builder.rows if 1 in row.lifelines and row.lifelines[1].is_stalled]
    silent = [row for row in paused if getattr(row.event.body, "state", None) is State.SILENT]
    assert [[*row.outcomes] for row in silent] == [[1]]
    assert silent[0].text.startswith("≈")


@pytest.mark.slow
def test_a_note_does_not_separate_an_arrow_from_its_start():
    session = get_session("lost-message")
    row = SimpleNamespace(note=Note("!", Tone.TEXT), event=session.timeline[0])
    arrow = range(TIME_WIDTH, 60)
    labels = range(arrow.start + 4, arrow.start + 10)
    canvas = Canvas(arrow.stop, 1)
    SequencePainter(canvas, RenderContext(session, session.now_ns))._draw_note(row, 0, arrow, labels, {arrow.start})
    assert canvas.get_text(0).index("!") > labels.stop

"""Tests that the screen doesn't fill in what a capture without corosync.conf, or of a failed node, can't show."""

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.read_back import export_capture
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes, open_capture, simulate
from tests.sim.runs import seconds
from totemviz.corosync.effects import QuorumChanged
from totemviz.export.logfiles import write_logs
from totemviz.export.pcapng import iter_packet_blocks, write_capture
from totemviz.lessons.recordings import find_recording
from totemviz.replay.capture_loader import load_recording
from totemviz.session.input_loading import Inputs
from totemviz.sim import interventions as act
from totemviz.sim.world import World
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow


def open_export(world: World, tmp_path: Path) -> Inputs:
    """Open the file that `--pcap` writes, which has the packets that all nodes sent."""
    write_capture(tmp_path / "all.pcapng", iter_packet_blocks(world.timeline, range(len(world.timeline))))
    return open_files(tmp_path / "all.pcapng")


def list_silences(inputs: Inputs) -> list[ev.NodeSilent]:
    return [event.body for event in inputs.timeline if isinstance(event.body, ev.NodeSilent)]


def list_agreed_rows(screen: str) -> list[list[str]]:
    return [line.replace("│", "").split() for line in screen.splitlines() if "agreed" in line]


def test_token_that_never_arrives_is_not_late(tmp_path: Path) -> None:
    world = simulate(4, 20, act.CutLinks(at=seconds(10), nodes=(3, 4)))
    inputs = open_export(world, tmp_path)
    (stop,) = list_silences(inputs)
    assert (len(stop.nodes), stop.silence_kind, stop.until_ns) == (1, "one of them", ev.UNKNOWN)
    assert "stops" in draw_lanes(inputs.timeline)
    findings = {finding.kind: finding for finding in inputs.diagnosis.events}
    assert "token_late" not in findings
    assert findings["token_lost"].case != "with_timeouts"
    began_ns = findings["split"].time_ns - findings["split"].earlier_ms * MS - world.epoch_s * SECOND
    assert seconds(10) <= began_ns < seconds(10.7)


def test_packets_on_the_wire_do_not_cross_a_partition(tmp_path: Path) -> None:
    timeline = open_export(simulate(3, 16, act.CutLinks(at=seconds(10), nodes=(3,))), tmp_path).timeline
    arrivals = [event for event in timeline if isinstance(event.body, ev.DatagramReceived)]
    assert not [event for event in arrivals if event.node == 3 and event.time_ns > seconds(10.1)]
    screen = draw_cluster(timeline, 14)
    assert "agreed" in screen
    assert "received a join" not in screen
    assert list_agreed_rows(screen) == [["agreed", "unknown"] * 3]


def test_agreement_is_unknown_if_the_arrival_of_join_messages_is_not_captured(tmp_path: Path) -> None:
    world = simulate(3, 16, act.CutPower(at=seconds(10), node=1))
    assert list_agreed_rows(draw_cluster(world.timeline, 15)) == [["agreed", "?", "✓", "✓"] * 2]
    assert list_agreed_rows(draw_cluster(open_export(world, tmp_path).timeline, 15)) == [["agreed", "unknown"] * 2]


def test_agreement_that_captures_prove_is_shown(tmp_path: Path) -> None:
    world = simulate(4, 16, act.CutLinks(at=seconds(10), nodes=(3, 4)))
    for node in 1, 3:
        export_capture(world, node, tmp_path / f"pve{node}.pcapng")
    one, both = (open_files(*sorted(tmp_path.iterdir())[:count]).timeline for count in (1, 2))
    assert list_agreed_rows(draw_cluster(one, 15, 160)) == [["agreed", "✓", "✓", "?", "?", "agreed", "unknown"]]
    assert "agreed   1 2 (others unknown)" in draw_cluster(both, 15, 160)


def test_isolation_without_a_known_end_gets_none(tmp_path: Path) -> None:
    inputs = open_export(simulate(3, 25, act.CutLinks(at=seconds(10), nodes=(3,))), tmp_path)
    findings = inputs.diagnosis.events
    assert not any("until" in finding.values for finding in findings if finding.kind == "split")
    assert not any(finding.kind == "quorum_awaited" for finding in findings)


@needs_lab_recordings
def test_restart_is_dated_by_the_first_ping() -> None:
    timeline = open_files(TRACES / "k-secauth" / "pve1.pcap.gz", TRACES / "k-secauth" / "authkey").timeline
    starts = [event for event in timeline if event.node == 3 and isinstance(event.body, ev.ProcessStarted)]
    assert len(starts) == 2
    assert (timeline[0].body.epoch_ns + starts[1].time_ns) / SECOND == pytest.approx(1797524817.87, abs=1)


@pytest.mark.parametrize("from_s", [11, 14])
def test_capture_that_begins_after_the_failure_shows_the_removal(tmp_path: Path, from_s: int) -> None:
    timeline = simulate(3, 20, act.CutPower(at=seconds(10), node=2)).timeline
    event_ids = {event.id for event in timeline if event.time_ns >= seconds(from_s)}
    write_capture(tmp_path / "late.pcapng", iter_packet_blocks(timeline, event_ids))
    inputs = open_files(tmp_path / "late.pcapng")
    assert "node 2 dropped out" in inputs.build_report().headline
    assert not list_silences(inputs)


def test_logs_without_a_year_fit_an_old_capture(tmp_path: Path) -> None:
    world = simulate(3, 22, act.PauseProcess(at=seconds(8), node=3, duration=seconds(10)))
    open_export(world, tmp_path)
    logs = write_logs(world.timeline, tmp_path, world.epoch_s)
    assert "was paused" in open_files(tmp_path / "all.pcapng", *logs).build_report().headline


def test_holds_reveal_a_long_token_timeout(tmp_path: Path) -> None:
    world = simulate(3, 40, act.SetTimeout(at=seconds(1), key="token", value=10_000))
    inputs = open_capture(world, tmp_path)
    assert inputs.timeline[0].body.timeouts_ms["token"] == fold(world.timeline).get_timeout_ms(1, "token")
    assert not list_silences(inputs)


def test_join_in_one_half_does_not_end_the_ring_of_the_other(tmp_path: Path) -> None:
    failures = [act.CutPower(at=seconds(at_s), node=node) for at_s, node in ((16, 4), (20, 1), (20, 2))]
    split, start = act.CutLinks(at=seconds(5), nodes=(3, 4)), act.StartNode(at=seconds(30), node=4)
    inputs = open_export(simulate(4, 36, split, *failures, start), tmp_path)
    assert {node for silence in list_silences(inputs) if silence.is_attributed for node in silence.nodes} == {1, 2, 4}
    # Node 3 lost quorum in the split, and not when node 4 failed.
    assert not any(isinstance(event.body, QuorumChanged) for event in inputs.timeline)


@needs_lab_recordings
def test_capture_of_a_dead_corosync_loses_sight_of_the_other_nodes() -> None:
    timeline = open_files(TRACES / "k-secauth" / "pve3.pcap.gz", TRACES / "k-secauth" / "authkey").timeline
    silence = next(event for event in timeline if isinstance(event.body, ev.NodeSilent))
    states = [node.state for node in fold(timeline, silence.time_ns + seconds(10)).nodes.values()]
    assert states == ["", "", "SILENT"]


@needs_lab_recordings
def test_token_is_forgotten_when_the_others_form_a_ring_without_the_capturing_node() -> None:
    timeline = load_recording([TRACES / "c-kill" / "pve3.pcap.gz"]).timeline
    assert fold(timeline, 9 * SECOND).token.node == 3
    state = fold(timeline, 21 * SECOND)
    assert state.nodes[1].state == "OPERATIONAL"
    assert state.token.status == "none"


@needs_lab_recordings
def test_clean_shutdown_loses_no_token() -> None:
    assert fold(load_recording([TRACES / "c-kill" / "pve1.pcap.gz"]).timeline).token.status != "lost"


@needs_lab_recordings
def test_node_that_resends_a_message_has_not_missed_it() -> None:
    resent = [write for write in load_recording([TRACES / "f-loss" / "pve2.pcap.gz"]).writes if write.resent_by]
    assert resent
    assert not any(write.resent_by in write.missed_by for write in resent)


def test_card_shows_a_blocked_pmxcfs_from_its_onset() -> None:
    timeline = open_files(*find_recording("hung-disk").list_input_paths()).timeline
    onset = next(event for event in timeline if isinstance(event.body, ev.ProcessBlocked))
    assert "sends nothing" in draw_cluster(timeline, onset.time_ns / SECOND + 0.001)


@needs_lab_recordings
def test_card_says_that_the_join_of_a_node_is_missing_from_the_capture() -> None:
    timeline = load_recording([TRACES / "n-one-way-loss" / "pve3.pcap.gz"]).timeline
    screen = draw_cluster(timeline, 16)
    assert (screen.count("state unknown"), screen.count("no join message captured")) == (1, 1)
    assert "no join" not in draw_cluster(timeline, 2)


@pytest.mark.parametrize("observer", [None, 1, 2])
def test_write_during_a_stall_does_not_postpone_its_start(tmp_path: Path, observer: int | None) -> None:
    """The write cancels the hold of an idle ring, but the token has already stopped at another node."""
    pause = act.PauseProcess(at=seconds(14), node=3, duration=seconds(9))
    world = simulate(4, 26, pause, act.WriteFile(at=seconds(14.8), node=1))
    if observer is None:
        inputs = open_export(world, tmp_path)
    else:
        export_capture(world, observer, tmp_path / "node.pcapng")
        inputs = open_files(tmp_path / "node.pcapng")
    (stall,) = list_silences(inputs)
    tokens = (event for event in world.timeline if isinstance(event.body, ev.DatagramQueued) and event.node == 3)
    stopped_ns = next(event.time_ns for event in tokens if event.body.kind == "orf_token")
    offset_ns = inputs.timeline[0].body.epoch_ns - world.epoch_s * SECOND
    assert stall.nodes == (3,)
    assert abs(offset_ns + stall.since_ns - stopped_ns) < MS
    if observer is None:
        screen = draw_cluster(inputs.timeline, stall.since_ns / SECOND + 1.55)
        assert "no reply for 1.6 s" in screen
        assert "token stopped for 1.6 s" in screen

"""Tests that the Timeline view claims nothing about a time or a node that a recording doesn't show."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.analysis.histories import list_arrows
from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.capture_files import read_frames, write_frames
from tests.replay.recordings import KNET, TRACES, needs_lab_recordings
from tests.tui.timeline.situations import read_capture, read_files, show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.history.state_lanes import LaneSeverity
from totemviz.debugger.cursor import Cursor
from totemviz.diagnosis.report import render_text
from totemviz.lessons.recordings import find_recording
from totemviz.state.facts import Component, FactKey
from totemviz.totem.effects import MembershipInstalled
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND


def test_gap_in_a_capture_is_not_a_wait_for_the_token(tmp_path: Path) -> None:
    frames = read_frames(KNET)
    last = max(index for index, (time_s, _) in enumerate(frames) if time_s < frames[0][0] + 6)
    for end in range(last - 5, last + 1):  # One of these gaps begins with the arrival of a token.
        remaining = [*frames[:end], *(frame for frame in frames if frame[0] > frames[end][0] + 4)]
        history = read_files([write_frames(tmp_path / "hole", remaining)])
        assert history.data.token_waits.get_peak(7 * SECOND, 9 * SECOND) < 2 * SECOND


def test_node_without_a_log_is_not_shown_as_healthy() -> None:
    history = read_files([find_recording("partition").directory / "pve3.log"])
    text = get_text(draw_timeline(show(history), 120, 34).canvas)
    assert "no log provided" in text
    assert "no local fault logged" not in text


def test_exit_that_only_a_restart_reveals_is_not_dated(tmp_path: Path) -> None:
    lines = (
        "10:00:00+00:00 pve1 corosync[10]:   [QUORUM] Sync members[2]: 1 2",
        "10:00:00+00:00 pve1 corosync[10]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 2",
        "10:00:01+00:00 pve1 corosync[10]:   [MAIN  ] Completed service synchronization, ready to provide service.",
        "10:00:15+00:00 pve1 corosync[20]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    )
    (tmp_path / "journal.txt").write_text("".join(f"2026-03-02T{line}\n" for line in lines))
    history = read_files([tmp_path / "journal.txt"])
    cards = [" ".join(history.describe(step)) for step in history.steps]
    assert cards == ["pve1 rebooted or restarted corosync"], cards
    lane = history.data.lanes[FactKey(1, Component.COROSYNC)]
    assert lane.states[lane.find_worst_index(8 * SECOND, 9 * SECOND)].severity is LaneSeverity.UNKNOWN


@pytest.mark.slow
@needs_lab_recordings
def test_stalled_corosync_does_not_wait_for_the_token() -> None:
    history = read_files([TRACES.parent / "recordings" / "all-captures" / "corosync-paused"])
    assert 6 * SECOND < history.data.token_waits.get_peak(0, history.end_ns) < 8 * SECOND


def test_node_that_failed_to_receive_one_message_is_not_shown_as_isolated(tmp_path: Path) -> None:
    lines = (
        "10:00:00+00:00 pve3 corosync[30]:   [QUORUM] Sync members[3]: 1 2 3",
        "10:00:00+00:00 pve3 corosync[30]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 1 2",
        "10:01:00+00:00 pve3 corosync[30]:   [TOTEM ] FAILED TO RECEIVE",
        "10:01:01+00:00 pve1 corosync[10]:   [QUORUM] Sync members[2]: 1 2",
        "10:01:01+00:00 pve1 corosync[10]:   [TOTEM ] A new membership (1.d) was formed. Members left: 3",
        "10:01:01+00:00 pve1 corosync[10]:   [TOTEM ] Failed to receive the leave message. failed: 3",
        "10:01:05+00:00 pve3 corosync[30]:   [QUORUM] Sync members[1]: 3",
        "10:01:05+00:00 pve3 corosync[30]:   [TOTEM ] A new membership (3.d) was formed. Members left: 1 2",
        "10:01:05+00:00 pve3 corosync[30]:   [TOTEM ] Failed to receive the leave message. failed: 1 2",
    )
    (tmp_path / "journal.txt").write_text("".join(f"2026-03-02T{line}\n" for line in lines))
    arrows = list_arrows(read_files([tmp_path / "journal.txt"]))
    assert any(arrow.endswith("> pve3 removed") for arrow in arrows), arrows
    assert "isolated" not in " ".join(arrows), arrows


def test_lines_without_times_claim_neither_an_order_nor_a_single_message(tmp_path: Path) -> None:
    lines = (f"[TOTEM] Retransmit List: fd fe 103 105 10d 117 11d 11e 124 12d 133 {last}\n" for last in (136, 137))
    (tmp_path / "journal.txt").write_text("".join(lines))
    history = read_files([tmp_path / "journal.txt"])
    text = get_text(draw_timeline(show(history), 120, 34).canvas)
    assert "The log has no times" in text
    assert "order" not in text  # The cards follow the causes, and quoted lines can come from several logs.
    assert history.describe(history.steps[0]) == ("retransmit list", "is stuck")


def test_recording_has_no_total_of_resent_messages() -> None:
    text = get_text(draw_timeline(show(read_capture("packet-loss")), 200, 54).canvas)
    assert "resent" in text
    assert "resent ×" not in text
    assert "resent at least" not in text
    assert "/s seen" in text


def test_isolation_is_outdated_when_the_nic_returns(tmp_path: Path) -> None:
    lines = (
        "10:00:00+00:00 pve3 kernel: igc nic0: NIC Link is Down",
        "10:00:02+00:00 pve3 corosync[30]:   [KNET  ] link: host: 1 link: 0 is down",
        "10:00:02+00:00 pve3 corosync[30]:   [KNET  ] link: host: 2 link: 0 is down",
        "10:00:07+00:00 pve3 corosync[30]:   [QUORUM] Sync members[1]: 3",
        "10:00:07+00:00 pve3 corosync[30]:   [QUORUM] Sync left[2]: 1 2",
        "10:00:07+00:00 pve3 pmxcfs[20]: [status] notice: node lost quorum",
        "10:01:00+00:00 pve3 kernel: igc nic0: NIC Link is Up 2500 Mbps",
        "10:03:00+00:00 pve3 pmxcfs[20]: [status] notice: node has quorum",
    )
    (tmp_path / "journal.txt").write_text("".join(f"2026-03-02T{line}\n" for line in lines))
    history = read_files([tmp_path / "journal.txt"])
    assert any(step.kind == "node_isolated" for step in history.steps)
    assert "isolated" not in history.data.lanes[FactKey(3, Component.NETWORK)].get_state(120 * SECOND).labels


@needs_lab_recordings
def test_removal_during_a_gap_is_not_dated_by_the_next_membership() -> None:
    history = read_files(TRACES.with_name("replay").glob("replaced.*"))
    cards = [" ".join(history.describe(step)) for step in history.steps]
    assert cards == ["no packets captured for 32.0 s", "node 4 joined", "node 3 missing"]


@needs_lab_recordings
@pytest.mark.slow
def test_retransmit_list_that_is_stuck_again_after_a_rejoin_gets_another_card() -> None:
    history = read_files([TRACES / "n-mtu-hole" / "pve1.pcap.gz"])
    assert [history.describe(step)[1] for step in history.steps][-2:] == ["rejoined", "is stuck"]


@needs_lab_recordings
def test_summary_names_the_node_that_is_missing_after_a_gap() -> None:
    def summarize(*paths: Path) -> str:
        return " ".join(" ".join(render_text(open_files(*paths).build_report())).split())

    assert "before the gap includes node 3, but no later" in summarize(*TRACES.with_name("replay").glob("replaced.*"))
    restart = TRACES.with_name("recordings") / "all-captures" / "power-loss"
    assert "before the gap" not in summarize(restart / "pve3.pcap.gz", restart / "authkey")


@needs_lab_recordings
def test_rate_of_messages_includes_the_nodes_without_a_capture() -> None:
    sent = read_files([TRACES / "n-coldboot-busy" / "pve3.pcap.gz"]).data.messages_sent
    assert 85 <= sent.get_count(3 * SECOND, 6 * SECOND) <= 95  # Three clients each send 10 messages per second.


@needs_lab_recordings
def test_capture_of_a_paused_node_shows_its_rejoin_but_no_current_members() -> None:
    directory = TRACES.with_name("recordings") / "all-captures" / "corosync-paused"
    history = read_files(directory / name for name in ("pve3.pcap.gz", "corosync.conf", "authkey"))
    assert [" ".join(history.describe(step)) for step in history.steps] == ["pve3 stalls", "pve3 rejoined"]
    cursor = Cursor(history.timeline)
    ring_id = next(event.body.ring_id for event in history.timeline if isinstance(event.body, MembershipInstalled))
    for at_s, is_current in (4, True), (15, False):
        cursor.move_to(history.timeline.position_at(at_s * SECOND))
        assert cursor.state.is_membership_current(ring_id) == is_current


def test_reset_at_the_end_of_a_pause_is_not_attributed_to_a_lost_lock(tmp_path: Path) -> None:
    lines = (
        "00+00:00 pve2 pve-ha-lrm[30]: status change active => lost_agent_lock",
        "46+00:00 pve2 corosync[20]:   [MAIN  ] Corosync main process was not scheduled (@1772445646000) for "
        "20996.0000 ms (threshold is 2400.0000 ms). Consider token timeout increase.",
        "46+00:00 pve2 kernel: softdog: Initiating system reboot",
    )
    (tmp_path / "journal.txt").write_text("".join(f"2026-03-02T10:00:{line}\n" for line in lines))
    assert "pve2 stalls > pve2 fenced" in list_arrows(read_files([tmp_path / "journal.txt"]))

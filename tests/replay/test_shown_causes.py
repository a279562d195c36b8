"""Tests that a recording attributes each failure to the right node, cause, and time."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files, open_log, open_story
from tests.replay.read_back import read_back
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import EXPIRY, draw_cluster, draw_lanes, open_logs, simulate
from tests.sim.runs import seconds
from totemviz.analysis.history import History
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import Lane
from totemviz.diagnosis.incident.diagnosis import HealthStatus
from totemviz.export.logfiles import write_logs
from totemviz.export.pcapng import iter_packet_blocks, write_capture
from totemviz.narration.headline import render_headline
from totemviz.session.input_loading import Inputs
from totemviz.session.session import Session
from totemviz.sim import interventions as act
from totemviz.state.facts import Component, FactKey, Status
from totemviz.totem.effects import StateEntered
from totemviz.trace import events as ev
from totemviz.tui.svg.timeline import build_incident_scene
from totemviz.tui.views.timeline.lane_rows import LaneRows
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND


def list_cards(inputs: Inputs) -> list[str]:
    history = History(inputs.timeline)
    history.update()
    return [" ".join(history.describe(step)) for step in history.data.chain.steps]


# Logs


@pytest.mark.slow
def test_reboot_of_one_node_does_not_explain_the_failure_of_another(tmp_path: Path) -> None:
    faults = act.ShutDownNode(at=seconds(20), node=2, reboot=True), act.CutPower(at=seconds(45), node=3)
    inputs = open_logs(simulate(3, 200, *faults, has_ha=True), tmp_path)
    findings = inputs.diagnosis.events
    assert [each.nodes for each in findings if each.kind == "node_left_in_order"] == [("pve2",)]
    assert "pve3 dropped out of the cluster unexpectedly" in inputs.build_report().headline
    assert not any(each.kind == "split" for each in findings)
    history = History(inputs.timeline)
    history.update()
    lane = history.data.lanes[FactKey(3, Component.NETWORK)]
    assert not any("links up" in lane.get_state(seconds(time_s)).labels for time_s in range(60, 190, 2))


@pytest.mark.slow
def test_clock_jump_applies_to_the_files_without_memberships(tmp_path: Path) -> None:
    world = simulate(3, 110, act.SkewClock(at=seconds(20), node=3, offset=seconds(200)), has_ha=True)
    timelines = world.timeline, open_logs(world, tmp_path).timeline
    (true_ns,), (shown_ns,) = ([each.time_ns for each in t if isinstance(each.body, ev.NodeFenced)] for t in timelines)
    assert abs(shown_ns - true_ns) < 2 * SECOND


@pytest.mark.slow
def test_narrow_card_says_which_links_of_a_minority_are_down() -> None:
    world = simulate(5, 25, act.CutLinks(at=seconds(10), nodes=(4, 5)))
    timeline = read_back(world, "all logs")
    assert timeline is not None
    assert draw_cluster(timeline, 24).count("✕ to 3 nodes") == 2


def test_inferred_boot_is_an_upper_bound(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path, EXPIRY.format("10:00:04", 1), "10:20:51+00:00 pve1 pve-ha-lrm[9]: starting service vm:100"
    )
    assert "pve1 booted" in list_cards(inputs)


def test_legend_does_not_deny_what_a_card_shows(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "09:59:09+00:00 pve1 kernel: tg3 nic0: Link is down",
        "09:59:16+00:00 pve1 pve-ha-crm[8]: status change slave => wait_for_quorum",
        EXPIRY.format("10:00:04", 1),
    )
    screen = draw_lanes(inputs.timeline)
    assert "no quorum" in screen
    assert "Unknown in this period: disk." in screen


def test_end_of_the_journal_does_not_mean_that_the_power_is_off(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 systemd-logind[9]: System is rebooting.",
        "10:00:10+00:00 pve1 corosync[8]:   [MAIN  ] Corosync Cluster Engine exiting normally",
        "10:00:12+00:00 pve1 systemd-journald[4]: Journal stopped",
    )
    assert render_headline(fold(inputs.timeline)).startswith("pve1 goes offline")


@needs_lab_recordings
@pytest.mark.parametrize("name", ["d-pmxcfs-stopped-90s", "c-master-power-cut"])
def test_late_takeover_of_a_lock_is_not_its_expiry(name: str) -> None:
    cards = list_cards(open_files(*sorted((TRACES / "ha" / name).glob("*.log"))))
    assert [card.partition(" HA lock ")[2] for card in cards if " HA lock " in card][-1] == "taken over"


@pytest.mark.slow
def test_links_to_a_stopped_node_are_not_up(tmp_path: Path) -> None:
    world = simulate(4, 30, act.StopClusterServices(at=seconds(10), node=2), act.StartNode(at=seconds(20), node=2))
    history = History(open_logs(world, tmp_path).timeline)
    history.update()
    lane = history.data.lanes[FactKey(4, Component.NETWORK)]
    assert lane.get_state(seconds(19)).labels[0] == "links up, except to pve2"
    assert lane.current.labels == ("links up",)


@pytest.mark.slow
def test_links_of_a_dead_node_do_not_seem_to_recover_when_a_peer_is_isolated(tmp_path: Path) -> None:
    faults = act.CutPower(at=seconds(10), node=1), act.CutLinks(at=seconds(25), nodes=(4,))
    history = History(open_logs(simulate(5, 40, *faults), tmp_path).timeline)
    history.update()
    lane = history.data.lanes[FactKey(1, Component.NETWORK)]
    assert lane.current.is_problem and lane.current == lane.get_state(seconds(20))


@pytest.mark.slow
def test_summary_says_that_a_loss_of_quorum_was_brief(tmp_path: Path) -> None:
    faults = act.CutPower(at=seconds(10), node=2), act.RestartService(at=seconds(10), node=1, process="corosync")
    assert "pve3 briefly lost quorum" in open_logs(simulate(3, 30, *faults), tmp_path).build_report().headline


# Captures


@pytest.mark.slow
@needs_lab_recordings
def test_fast_restart_shows_no_membership_without_the_node() -> None:
    timeline = open_files(TRACES / "n-fast-restarts" / "pve1.pcap.gz").timeline
    assert not re.search("without node 2|2 nodes", draw_lanes(timeline))


@pytest.mark.slow
@needs_lab_recordings
def test_paused_node_that_keeps_the_token_is_not_shown_as_working() -> None:
    timeline = open_files(*sorted((TRACES / "n-token-reload").glob("*.pcap.gz"))).timeline
    history = History(timeline)
    history.update()
    assert "running" not in history.data.lanes[FactKey(3, Component.COROSYNC)].get_state(seconds(10)).labels
    cluster = draw_cluster(timeline, 10)
    assert "has the token" in cluster and "sends" not in cluster


@pytest.mark.slow
def test_captured_leave_message_is_the_reason_for_gather(tmp_path: Path) -> None:
    world = simulate(4, 6, act.StopClusterServices(at=seconds(5), node=4))
    write_capture(tmp_path / "all.pcapng", iter_packet_blocks(world.timeline, range(len(world.timeline))))
    shown, true = (
        {
            (event.node, event.body.reason)
            for event in timeline
            if isinstance(event.body, StateEntered) and event.body.state == "GATHER" and event.body.failed
        }
        for timeline in (open_files(tmp_path / "all.pcapng").timeline, world.timeline)
    )
    assert shown == true != set()


@pytest.mark.slow
@pytest.mark.parametrize("spacing_s", [0, 3])
def test_power_failure_of_all_nodes_names_all_of_them(tmp_path: Path, spacing_s: int) -> None:
    cuts = (act.CutPower(at=seconds(10), node=node) for node in (1, 2, 3))
    starts = (act.StartNode(at=seconds(30 + node * spacing_s), node=node) for node in (1, 2, 3))
    world = simulate(3, 50, *cuts, *starts)
    write_capture(tmp_path / "all.pcapng", iter_packet_blocks(world.timeline, range(len(world.timeline))))
    inputs = open_files(tmp_path / "all.pcapng")
    assert "nodes 1, 2 and 3 went silent" in inputs.build_report().headline
    assert "go silent" in draw_lanes(inputs.timeline)


@pytest.mark.slow
@needs_lab_recordings
def test_nodes_that_shut_down_in_turn_are_no_partitions() -> None:
    assert "split" not in render_headline(fold(open_files(TRACES / "c-kill" / "pve1.pcap.gz").timeline))


@pytest.mark.slow
@needs_lab_recordings
def test_node_that_misses_only_large_packets_is_not_isolated() -> None:
    assert "isolated" not in open_files(TRACES / "n-mtu-hole" / "pve1.pcap.gz").build_report().headline


@pytest.mark.slow
@needs_lab_recordings
def test_packet_loss_does_not_explain_an_earlier_removal() -> None:
    cards = list_cards(open_files(TRACES / "n-one-way-loss" / "pve3.pcap.gz"))
    assert cards.index("some packets are lost") > cards.index("node 3 rejoined")


@pytest.mark.slow
@needs_lab_recordings
def test_link_is_down_although_its_nic_sends_no_pings() -> None:
    folder = TRACES / "k-two-links"
    inputs = open_files(folder / "pve2.pcap.gz", folder / "authkey")
    headline = inputs.build_report().headline
    assert "link to node 2 was down" in headline
    assert "wrote 14 files" in headline
    assert inputs.diagnosis.health is HealthStatus.WORTH_A_LOOK


# Summaries


@pytest.mark.slow
def test_halves_of_an_incomplete_cluster_are_no_tie(tmp_path: Path) -> None:
    faults = act.ShutDownNode(at=seconds(5), node=3), act.FailSwitch(at=seconds(50), duration=seconds(20))
    inputs = open_logs(simulate(3, 62, *faults), tmp_path)
    assert {each.values.get("is_tie") for each in inputs.diagnosis.events if each.kind == "split"} == {None}
    assert "pve3 was stopped cleanly" in inputs.build_report().headline


@pytest.mark.slow
@pytest.mark.parametrize("keeps_quorum", [False, True])
def test_halves_are_tied_only_if_both_lose_quorum(tmp_path: Path, keeps_quorum: bool) -> None:
    world = simulate(2, 22, act.CutLinks(at=seconds(10), nodes=(1,)))
    paths = write_logs(world.timeline, tmp_path, world.epoch_s)
    for path in paths if keeps_quorum else ():
        lines = path.read_text().splitlines(keepends=True)
        path.write_text("".join(line for line in lines if "pve2" in path.name or "non-primary" not in line))
    splits = [each for each in open_files(*paths).diagnosis.events if each.kind == "split"]
    assert {"is_tie" in each.values for each in splits} == {not keeps_quorum}


def test_summary_names_a_reboot_after_a_restart_of_corosync(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 corosync[8]:   [MAIN  ] Corosync Cluster Engine exiting normally",
        "10:00:01+00:00 pve1 corosync[9]:   [MAIN  ] Corosync Cluster Engine 3.1.9 starting up",
        "10:01:00+00:00 pve1 systemd-logind[7]: System is rebooting.",
    )
    assert "started again. At 10:01:00, pve1 shut down cleanly for a reboot." in inputs.build_report().headline


@pytest.mark.slow
@needs_lab_recordings
def test_planned_stop_without_a_leave_message_explains_the_token_timeout() -> None:
    headline = open_files(*sorted((TRACES / "ha" / "i-commands").glob("*.log"))).build_report().headline
    assert "pve3 began to shut down cleanly" in headline
    assert "root cause" not in headline


# Lanes, cards, and labels


@pytest.mark.slow
def test_guest_is_not_down_before_its_node_is_fenced(tmp_path: Path) -> None:
    world = simulate(3, 160, act.KillProcess(at=seconds(20), node=2, process="pmxcfs"), has_ha=True)
    timeline = open_logs(world, tmp_path).timeline
    history = History(timeline)
    history.update()
    fenced_ns = next(each.time_ns for each in timeline if isinstance(each.body, ev.NodeFenced))
    (lane,) = (lane for key, lane in history.data.lanes.items() if key.component is Component.GUEST)
    assert not lane.get_state(fenced_ns - 2 * SECOND).is_problem
    assert lane.get_state(fenced_ns + 2 * SECOND).is_problem
    assert "≈ no updates" in draw_cluster(timeline, fenced_ns / SECOND - 40)
    expiry = next(each for each in timeline if isinstance(each.body, ev.WatchdogExpired))
    session = Session(timeline)
    session.cursor.move_to(expiry.id)
    assert len(re.findall(r" (?:in about|within) \d+", render_headline(session.cursor.state))) == 1


def test_only_survivor_has_no_links_that_are_up(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 corosync[8]:   [KNET  ] link: host: 2 link: 0 is down",
        "10:00:05+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.9) was formed. Members left: 2",
        "10:00:05+00:00 pve1 corosync[8]:   [QUORUM] Members[1]: 1",
        "10:00:06+00:00 pve2 corosync[8]:   [QUORUM] Members[1]: 2",
        EXPIRY.format("10:01:00", 2),
        "10:02:00+00:00 pve1 pve-ha-lrm[9]: starting service vm:100",
    )
    assert "links up" not in draw_lanes(inputs.timeline)


def test_shared_row_is_healthy_only_where_all_of_its_lanes_are() -> None:
    data = History(simulate(2, 0).timeline).data
    for node, time_ns in ((1, 0), (2, 2)):
        data.lanes[FactKey(node, Component.WATCHDOG)] = lane = Lane()
        lane.append(time_ns, LANE_TEMPLATES[Status.ARMED])
    rows = LaneRows(data, [*range(10)], 20, set())
    (row, *_) = rows.list_node_rows(show_context=True, show_healthy=False, is_shown=lambda _: True)
    assert [span.start for span in row.spans if span.state.labels] == [2]


@pytest.mark.slow
def test_card_of_a_recording_shows_repeats_wherever_the_cursor_is() -> None:
    timeline = open_story("packet-loss").timeline
    scene = build_incident_scene(timeline)
    for cursor_ns in range(0, timeline[-1].time_ns, 3 * SECOND):
        canvas = draw_timeline(replace(scene, cursor_ns=cursor_ns), 120, None, flat=True).canvas
        assert "lost (repeated)" in "".join(map(canvas.get_text, range(canvas.height)))


def test_pacemaker_cluster_has_no_read_only_file_system() -> None:
    timeline = open_story("log-half-of-four").timeline
    screen = draw_cluster(timeline, 1) + draw_lanes(timeline)
    assert "no quorum" in screen
    assert "read-only" not in screen


@pytest.mark.parametrize("has_pmxcfs", [False, True])
def test_file_system_is_read_only_only_if_the_logs_show_pmxcfs(tmp_path: Path, has_pmxcfs: bool) -> None:
    lines = [
        "10:00:00 mail corosync[1]: [TOTEM ] A new membership (4.b1) was formed. Members left: 3",
        "10:00:00 mail corosync[1]: [QUORUM] This node is within the non-primary component and will NOT provide any "
        "services.",
        "10:00:00 mail corosync[1]: [QUORUM] Members[1]: 4",
        "10:00:02 mail corosync[1]: [KNET  ] link: host: 3 link: 0 is down",
    ]
    if has_pmxcfs:
        lines.append("10:00:02 mail pmxcfs[2]: [status] notice: node lost quorum")
    timeline = open_log(tmp_path, *lines).timeline
    screen = draw_cluster(timeline, 1) + draw_lanes(timeline)
    assert "no quorum" in screen
    assert ("read-only" in screen) == has_pmxcfs


def test_peer_without_a_log_is_not_operational_while_its_ring_forms() -> None:
    assert " members " not in draw_cluster(open_story("log-one-broken-pair-of-three").timeline, 5)


@pytest.mark.slow
@needs_lab_recordings
def test_restarting_corosync_is_not_reported_as_stopped() -> None:
    timeline = open_files(*sorted((TRACES / "n-fast-restarts").glob("*.log.gz"))).timeline
    session = Session(timeline)
    session.cursor.move_to(next(each.id for each in timeline if getattr(each.body, "undated_ns", 0)))
    assert "has stopped" not in render_headline(session.cursor.state)


@pytest.mark.slow
def test_stall_keeps_its_logged_start_if_another_node_failed_earlier(tmp_path: Path) -> None:
    faults = act.CutPower(at=seconds(10), node=4), act.PauseProcess(at=seconds(16), node=1, duration=seconds(14))
    timeline = open_logs(simulate(5, 50, *faults), tmp_path).timeline
    silences = {event.body.silence_kind: event for event in timeline if isinstance(event.body, ev.NodeSilent)}
    assert abs(silences["stalled"].time_ns - seconds(16)) < 2 * SECOND
    assert silences["gone"].cause != silences["stalled"].id
    assert abs(silences["gone"].time_ns - seconds(10)) < 2 * SECOND


# Repetitions


@pytest.mark.parametrize(
    "later_lines",
    [
        ["pve2 corosync[8]:   [TOTEM ] A processor failed, forming new configuration."],
        [
            "pve3 corosync[8]:   [MAIN  ] Corosync main process was not scheduled (@1) for 12829.4883 ms (threshold is "
            "2500.0000 ms). Consider token timeout increase.",
            "pve3 corosync[8]:   [TOTEM ] A processor failed, forming new configuration.",
        ],
    ],
    ids=["after its effect", "late report"],
)
def test_card_counts_only_the_timeouts_before_the_removal(tmp_path: Path, later_lines: list[str]) -> None:
    inputs = open_log(
        tmp_path,
        "18:53:26.990+00:00 pve1 corosync[8]:   [TOTEM ] A processor failed, forming new configuration.",
        "18:53:30.750+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.9) was formed. Members left: 3",
        "18:53:30.750+00:00 pve1 corosync[8]:   [TOTEM ] Failed to receive the leave message. failed: 3",
        "18:53:30.750+00:00 pve1 corosync[8]:   [QUORUM] Members[2]: 1 2",
        *(f"18:53:{32 + 4 * (len(later_lines) > 1)}.014+00:00 {line}" for line in later_lines),
    )
    screen = draw_lanes(inputs.timeline)
    assert "timeout" in screen
    assert "twice" not in screen
    assert len(later_lines) == 1 or "from 18:53:26" not in screen


def test_legend_does_not_deny_what_the_sentence_of_a_finding_says(tmp_path: Path) -> None:
    line = "10:0{}:00+00:00 pve1 pvescheduler[9]: replication: cfs-lock 'file-replication_cfg' error: no quorum!"
    inputs = open_log(tmp_path, line.format(0), line.format(1))
    assert "had no quorum" in render_headline(fold(inputs.timeline))
    assert not re.search("Unknown in this period: .*quorum", draw_lanes(inputs.timeline))


@needs_lab_recordings
def test_nodes_that_are_all_alone_are_a_split() -> None:
    cards = list_cards(open_files(*sorted((TRACES / "ha" / "h-switch-off").glob("pve[23]*.log"))))
    assert "cluster splits" in cards
    assert not any("removed" in card for card in cards)


def test_token_warning_and_unchanged_membership_are_shown(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 2 3",
        "10:00:00+00:00 pve1 corosync[8]:   [QUORUM] Members[3]: 1 2 3",
        "10:01:00+00:00 pve1 corosync[8]:   [TOTEM ] Token has not been received in 2737 ms",
        "10:01:02+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.d) was formed. Members",
        "10:01:02+00:00 pve1 corosync[8]:   [QUORUM] Members[3]: 1 2 3",
    )
    history = History(inputs.timeline)
    history.update()
    assert history.data.token_waits.get_peak(0, seconds(100)) == 4_737_000_000
    assert "membership forms again" in list_cards(inputs)
    assert "forming" in draw_lanes(inputs.timeline)


def test_token_warning_alone_gives_only_a_lower_bound(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 corosync[8]:   [QUORUM] Members[3]: 1 2 3",
        "10:01:00+00:00 pve1 corosync[8]:   [TOTEM ] Token has not been received in 2737 ms",
        "10:01:02+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.d) was formed. Members joined: 4",
        "10:01:02+00:00 pve1 corosync[8]:   [QUORUM] Members[4]: 1 2 3 4",
    )
    assert "at least 2.7 s" in draw_lanes(inputs.timeline)


@pytest.mark.parametrize("is_membership_known", [True, False])
@pytest.mark.parametrize(("second", "wait_ms"), [("05", 7737), ("30", 2737)])
def test_warned_wait_lasts_until_the_removal_that_it_leads_to(
    tmp_path: Path, is_membership_known: bool, second: str, wait_ms: int
) -> None:
    lines = (
        "10:00:00+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 2 3",
        "10:00:50+00:00 pve1 corosync[8]:   [KNET  ] link: host: 3 link: 0 is down",
        "10:01:00+00:00 pve1 corosync[8]:   [TOTEM ] Token has not been received in 2737 ms",
        f"10:01:{second}+00:00 pve1 corosync[8]:   [TOTEM ] A new membership (1.d) was formed. Members left: 3",
        f"10:01:{second}+00:00 pve1 corosync[8]:   [TOTEM ] Failed to receive the leave message. failed: 3",
    )
    history = History(open_log(tmp_path, *lines[not is_membership_known :]).timeline)
    history.update()
    assert history.data.token_waits.get_peak(0, seconds(100)) == wait_ms * MS


def test_headline_after_a_stated_cause_is_a_sentence(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 corosync[8]:   [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory",
    )
    assert "corosync on pve1 can't start" in render_headline(fold(inputs.timeline))


def test_debug_log_states_the_timeouts_at_the_start_of_corosync(tmp_path: Path) -> None:
    prefix = "10:00:00+00:00 pve1 corosync[8]:   [TOTEM ]"
    inputs = open_log(
        tmp_path,
        f"{prefix} Token Timeout (10650 ms) retransmit timeout (2535 ms)",
        f"{prefix} join (50 ms) send_join (0 ms) consensus (15000 ms) merge (200 ms)",
        f"{prefix} A new membership (1.9) was formed. Members joined: 2 3",
    )
    state = fold(inputs.timeline)
    assert (state.get_timeout_ms(1, "token"), state.get_timeout_ms(1, "consensus")) == (10650, 15000)


def test_warning_about_a_newer_wait_ends_the_previous_wait(tmp_path: Path) -> None:
    warnings = (("03", 2737), ("08", 7503), ("12", 2737), ("21", 12008))
    lines = (
        "10:00:00+00:00 pve1 corosync[8]: [TOTEM ] A new membership (1.9) was formed. Members joined: 2 3",
        *(f"10:01:{s}+00:00 pve1 corosync[8]: [TOTEM ] Token has not been received in {ms} ms" for s, ms in warnings),
        "10:01:22+00:00 pve1 corosync[8]: [TOTEM ] A new membership (1.d) was formed. Members left: 3",
    )
    history = History(open_log(tmp_path, *lines).timeline)
    history.update()
    assert history.data.token_waits.get_peak(0, seconds(100)) == 12_008 * MS

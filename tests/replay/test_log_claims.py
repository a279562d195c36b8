"""Tests that the cards and lanes of logs say only what the lines prove about a state, a time, or a cause."""

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_claims import render
from tests.diagnosis.incident.test_evidence import diagnose_text
from tests.diagnosis.incident.test_timeline_events import ROOT, open_files
from tests.replay.exported_runs import export_run
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.analysis.causal_chain import explain_event, find_last_event
from totemviz.analysis.history import History
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.diagnosis.incident.diagnosis import Diagnosis
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.export.pcapng import iter_packet_blocks, write_capture
from totemviz.narration.headline import render_headline
from totemviz.pmxcfs.effects import LockExpired
from totemviz.replay.logs import BOOT_MARKER, read_logs
from totemviz.replay.logs.to_timeline import build_log_timeline, find_first_anomaly
from totemviz.session.session import Session
from totemviz.sim.world import World
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.rings import RingStatus, find_rings
from totemviz.totem.effects import StateEntered
from totemviz.trace.events import GuestStopped, NodeBooted
from totemviz.trace.timeline import Timeline
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.tui.views.timeline.view import _build_explanation
from totemviz.units import SECOND

ERROR_CLEARED = (
    "00:00 pve1 pve-ha-lrm[8]: service status vm:105 started",
    "01:00 pve1 pve-ha-lrm[8]: starting service vm:105",
    "01:02 pve1 pve-ha-lrm[8]: unable to start service vm:105",
    "01:10 pve1 pve-ha-crm[7]: recovery policy for service vm:105 failed, entering error state. Failed nodes: pve1",
    "01:10 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'started' to 'error'",
    "02:00 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'error' to 'stopped'",
    "02:30 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'stopped' to 'started'  (node = pve1)",
    "02:31 pve1 pve-ha-lrm[8]: starting service vm:105",
    "02:33 pve1 pve-ha-lrm[8]: service status vm:105 started",
)
REMOVAL = (
    "00:36 pve1 corosync[5]: [TOTEM ] A new membership (10.0.0.1:240) was formed. Members left: 3",
    "00:36 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 3",
)
ISOLATION = (
    "00:00 pve1 corosync[5]: [QUORUM] Sync members[1]: 1",
    "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.10) was formed. Members left: 2 3",
    "00:00 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2 3",
    "00:00 pve1 corosync[5]: [QUORUM] This node is within the non-primary component and will NOT provide any services.",
)
SYNCED = "pve1 corosync[5]: [MAIN  ] Completed service synchronization, ready to provide service."
QUORATE_PAIR = (
    "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.9) was formed. Members joined: 2",
    "00:00 pve1 corosync[5]: [QUORUM] This node is within the primary component and will provide service.",
    "00:00 pve1 corosync[5]: [QUORUM] Members[2]: 1 2",
    f"00:00 {SYNCED}",
)
EXPIRY = "00:54 pve1 watchdog-mux[3]: client watchdog expired - disable watchdog updates"


def diagnose(*lines: str) -> Diagnosis:
    """Diagnose lines that start with the minutes and seconds after 10:00."""
    return diagnose_text("".join(f"Jan 05 10:{line}\n" for line in lines))


def replay(*lines: str) -> Timeline:
    return build_log_timeline(derive_timeline_events(diagnose(*lines)))


def read_history(*lines: str) -> History:
    history = History(replay(*lines))
    history.update()
    return history


def list_statuses(key: FactKey, *lines: str) -> list[tuple[int, Status]]:
    """Return (seconds since the first event, status) for each change of a fact."""
    changes = read_history(*lines).data.facts.changes
    return [(change.time_ns // SECOND, change.fact.status) for change in changes if change.key == key]


def explain_expiry(timeline: Timeline) -> str:
    return "\n".join(explain_event(timeline, find_last_event(timeline, "watchdog_expired") or 0))


def test_error_state_ends_when_the_log_says_so() -> None:
    assert fold(replay(*ERROR_CLEARED[:5])).guests["vm:105"].problem == "in error state"
    assert not fold(replay(*ERROR_CLEARED[:6])).guests["vm:105"].problem


def test_start_after_the_error_state_is_not_credited_to_ha() -> None:
    report = render(diagnose(*ERROR_CLEARED))
    assert "HA restarted" not in report
    assert "an administrator" in report


def test_fault_that_was_logged_too_late_for_an_expiry_is_dated_as_a_limit() -> None:
    timeline = replay(
        "00:36 pve1 corosync[5]: [QUORUM] Sync members[2]: 1 3",
        "00:36 pve1 corosync[5]: [TOTEM ] A new membership (1.77e) was formed. Members",
        "00:37 pve1 pmxcfs[4]: [status] notice: cpg_send_message retry 80",
        "00:49 pve1 pmxcfs[4]: [status] crit: cpg_send_message failed: CS_ERR_TRY_AGAIN",
        EXPIRY,
    )
    assert "by 10:00:36" in draw_lanes(timeline)
    assert "at least 18.0 s later" in explain_expiry(timeline)


def test_loss_of_quorum_causes_an_expiry_only_if_it_is_early_enough() -> None:
    loss = "pve1 pmxcfs[4]: [status] notice: node lost quorum"
    assert "quorum" in explain_expiry(replay(f"00:04 {loss}", EXPIRY))
    assert "quorum" not in explain_expiry(replay(f"00:49 {loss}", EXPIRY))


def test_failure_of_one_link_always_names_the_link() -> None:
    down, up = "[KNET  ] link: host: 2 link: 1 is down", "[KNET  ] rx: host: 2 link: 1 is up"
    lines = [
        f"0{minute}:{end}" for minute in "01" for end in (f"00 pve1 corosync[5]: {down}", f"09 pve1 corosync[5]: {up}")
    ]
    states = read_history(*lines).data.lanes[FactKey(3, Component.NETWORK)].states
    labels = [label for state in states if state.is_problem for label in state.labels]
    assert labels
    assert all("link 1" in label for label in labels)
    assert "link 1 to node 2 went down repeatedly" in render(diagnose(*lines))


def test_silence_that_only_the_removal_shows_is_dated_as_a_limit() -> None:
    assert "by 10:00:36" in draw_lanes(replay(*REMOVAL))


def test_silence_begins_with_the_token_wait() -> None:
    timeout = "00:28 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration."
    lanes = draw_lanes(replay(timeout, *REMOVAL))
    assert "≈ 10:00:25" in lanes
    assert "by 10:" not in lanes


def test_daemon_that_the_kernel_killed_has_not_crashed() -> None:
    history = read_history("00:10 pve1 kernel: Out of memory: Killed process 5 (corosync) total-vm:9kB")
    assert ("pve1 corosync", "is killed") in map(history.describe, history.data.chain.steps)


def test_retransmit_list_shows_only_requests() -> None:
    history = read_history(
        *(f"00:{second} pve1 corosync[5]: [TOTEM ] Retransmit List: {second}" for second in (10, 50))
    )
    assert ("messages", "requested again") in map(history.describe, history.data.chain.steps)


def list_causes(subject: str, verb: str, *lines: str) -> list[str]:
    """Return the causes of the last card with this text."""
    history = read_history(*lines)
    *_, step = (step for step in history.data.chain.steps if history.describe(step) == (subject, verb))
    return [" ".join(history.describe(cause)) for cause in step.causes]


def log_takeover(time: str) -> tuple[str, ...]:
    return (
        f"{time} pve2 pve-ha-crm[7]: node 'pve1': state changed from 'unknown' => 'fence'",
        f"{time} pve2 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve1'",
    )


def test_lock_expires_because_of_what_stopped_its_renewals() -> None:
    assert list_causes("pve1 HA lock", "taken over", *ISOLATION, EXPIRY, *log_takeover("02:00")) == ["pve1 no quorum"]
    assert list_causes("pve1 HA lock", "taken over", EXPIRY, *log_takeover("02:00")) == ["pve1 HA lock not renewed"]


def test_silence_that_is_younger_than_the_lock_timeout_does_not_explain_a_takeover() -> None:
    removal = [line.replace("pve1", "pve2").replace(": 3", ": 1") for line in REMOVAL]
    names = "00:00 pve2 pve-ha-crm[7]: node 'pve1': state changed from 'unknown' => 'online'"
    assert list_causes("pve1 HA lock", "taken over", names, *removal, *log_takeover("02:36"))
    assert not list_causes("pve1 HA lock", "taken over", names, *removal, *log_takeover("01:46"))


def test_reset_of_an_isolated_node_explains_neither_its_wait_nor_its_rejoin() -> None:
    lines = (
        *ISOLATION,
        EXPIRY,
        "01:50 pve1 kernel: Linux version 6.8.12-4-pve",
        "02:00 pve1 corosync[6]: [MAIN  ] Corosync Cluster Engine  starting up",
        "02:00 pve1 corosync[6]: [TOTEM ] A new membership (1.14) was formed. Members joined: 1",
        "03:10 pve1 corosync[6]: [TOTEM ] A new membership (1.18) was formed. Members joined: 2 3",
        "03:10 pve1 corosync[6]: [QUORUM] This node is within the primary component and will provide service.",
    )
    assert not list_causes("pve1", "waiting for quorum", *lines)
    assert not list_causes("pve1", "rejoined", *lines)


def test_second_start_is_a_crash_only_if_the_logs_would_show_a_move() -> None:
    restart = (ERROR_CLEARED[0], *ERROR_CLEARED[-2:])
    master = "00:00 pve2 pve-ha-crm[7]: status change slave => master"
    assert "exited" not in draw_lanes(replay(*restart))
    assert "exited" in draw_lanes(replay(master, *restart))


def test_guests_of_an_idle_lrm_might_have_moved() -> None:
    idle = "01:00 pve1 pve-ha-lrm[8]: status change active => maintenance"
    assert not fold(replay(ERROR_CLEARED[0], idle)).guests["vm:105"].runs_on


def test_error_state_is_not_the_last_card_of_a_running_guest() -> None:
    history = read_history(*ERROR_CLEARED[1:])
    assert history.describe(history.data.chain.steps[-1]) == ("VM 105", "started on pve1")


def test_stop_that_only_pmxcfs_implies_is_inferred() -> None:
    gone = "00:05 pve1 pmxcfs[4]: [quorum] crit: quorum_dispatch failed: CS_ERR_LIBRARY"
    assert "≈ 10:00:05" in draw_lanes(replay(gone, "01:50 pve1 kernel: Linux version 6.8.12-4-pve"))


def test_label_of_a_past_problem_does_not_describe_an_unknown_period() -> None:
    shutdown = "00:01 pve1 systemd-logind[9]: System is rebooting."
    lanes = draw_lanes(replay(*ISOLATION, shutdown, "00:50 pve1 kernel: Linux version 6.8.12-4-pve"))
    assert "◂ no quorum, then unknown" in lanes


def test_exit_of_an_ha_daemon_is_no_expiry() -> None:
    history = read_history("00:05 pve1 watchdog-mux[3]: client did not stop watchdog - disable watchdog updates")
    assert ("pve1 watchdog", "updates stop") in map(history.describe, history.data.chain.steps)
    states = history.data.lanes[FactKey(1, Component.WATCHDOG)].states
    assert not any("expired" in state.labels for state in states)


def test_links_to_one_dead_node_are_no_widespread_failure() -> None:
    lines = [
        f"00:00 pve{node} corosync[5]: [KNET  ] {text}"
        for node in (1, 2)
        for text in ("link: host: 3 link: 0 is down", "host: host: 3 has no active links")
    ]
    assert render_headline(fold(replay(*lines))).endswith("has no active link to node 3.")


def explain_last(kind: str, *lines: str) -> str:
    timeline = replay(*lines)
    return "\n".join(explain_event(timeline, find_last_event(timeline, kind) or 0))


def test_possible_recovery_does_not_claim_that_the_node_is_silent() -> None:
    later = "03:00 pve1 pve-ha-lrm[9]: status change startup => wait_for_agent_lock"
    assert "HA might have recovered VM 105" in explain_last("guest_stopped", ERROR_CLEARED[0], EXPIRY, later)


def test_node_that_the_master_misses_has_not_just_stopped_responding() -> None:
    missed = "00:10 pve2 pve-ha-crm[7]: node 'pve1': state changed from 'online' => 'unknown'"
    assert "the HA master can't see pve1" in explain_last("node_silent", missed, *log_takeover("02:00"))


def test_finding_is_not_its_own_cause() -> None:
    line = "00:00 pve1 corosync[5]: [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory"
    assert explain_last("problem_reported", line).count("failed to start") == 1


def test_node_in_its_own_membership_is_not_in_the_ring_that_another_node_forms() -> None:
    timeline = replay(
        "00:09 pve2 corosync[5]: [QUORUM] Members[1]: 2",
        "00:22 pve1 corosync[5]: [TOTEM ] entering GATHER state from 3(The consensus timeout expired.).",
        "00:28 pve1 corosync[5]: [TOTEM ] entering GATHER state from 3(The consensus timeout expired.).",
    )
    state = fold(timeline, 20 * SECOND)
    rings = {(state.nodes[ring.witness].info.name, ring.status) for ring in find_rings(state, 20 * SECOND)}
    assert rings == {("pve1", RingStatus.FORMING), ("pve2", RingStatus.OPERATIONAL)}


def test_headline_names_the_latest_event_if_the_members_are_unknown() -> None:
    state = fold(replay("00:00 pve1 kernel: INFO: task tar:5583 blocked for more than 120 seconds."))
    assert render_headline(state).startswith("The kernel on pve1 began to report")
    assert render_headline(state, state.time_ns + SECOND).startswith("Latest notable event: The kernel on pve1")


def test_headline_keeps_reporting_disk_errors_if_the_members_are_unknown() -> None:
    state = fold(replay("00:00 pve1 kernel: I/O error, dev nvme0n1, sector 2048 op 0x1:(WRITE)"))
    assert render_headline(state, state.time_ns + SECOND) == "pve1 has reported I/O errors on a disk."


def test_quorum_of_a_smaller_membership_is_pending_until_its_synchronization_ends() -> None:
    key = FactKey(1, Component.QUORUM)
    alone = (
        *QUORATE_PAIR,
        "00:20 pve1 corosync[5]: [QUORUM] Sync members[1]: 1",
        "00:20 pve1 corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members left: 2",
    )
    loss = ISOLATION[-1].replace("00:00", "00:25")
    pending = [(0, Status.QUORATE), (20, Status.QUORUM_PENDING)]
    assert list_statuses(key, *alone, loss, f"00:25 {SYNCED}") == [*pending, (25, Status.NO_QUORUM)]
    assert list_statuses(key, *alone, f"00:25 {SYNCED}") == [*pending, (25, Status.QUORATE)]
    assert list_statuses(key, *alone, f"00:20 {SYNCED}") == [(0, Status.QUORATE)]


def test_pending_quorum_does_not_look_like_the_start_of_the_bar_for_no_quorum() -> None:
    alone = "00:20 pve1 corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members left: 2"
    history = read_history(*QUORATE_PAIR, alone, ISOLATION[-1].replace("00:00", "00:25"), f"00:25 {SYNCED}")
    lane = history.data.lanes[FactKey(1, Component.QUORUM)]
    pending, lost = lane.get_state(22 * SECOND), lane.get_state(26 * SECOND)
    assert "status pending" in pending.labels
    assert (pending.is_problem, lost.is_problem) == (False, True)


def test_list_of_guests_from_a_log_does_not_look_complete() -> None:
    assert "● VM 105 (others unknown)" in draw_cluster(replay(*QUORATE_PAIR, ERROR_CLEARED[0]), 1)


def test_guest_that_is_down_is_listed_on_its_fenced_node() -> None:
    started = "00:00 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'stopped' to 'started'  (node = pve1)"
    timeline = replay(started, ERROR_CLEARED[0], EXPIRY, f"01:30 {SYNCED}".replace("pve1", "pve2"))
    assert "○ VM 105 down" in draw_cluster(timeline, 90)


def test_guest_that_is_down_is_not_listed_on_a_node_that_it_was_moved_from() -> None:
    moved = (
        "01:05 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'started' to 'relocate'  (node = pve1)",
        "01:15 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'relocate' to 'started'  (node = pve2)",
    )
    timeline = replay(*ERROR_CLEARED[:3], *moved)
    assert "○ VM 105" in draw_cluster(timeline, 70)
    assert "○ VM 105" not in draw_cluster(timeline, 80)


def test_links_of_a_removed_node_are_inferred_even_if_it_reported_on_links_earlier() -> None:
    history = read_history(
        "00:00 pve3 corosync[5]: [KNET  ] rx: host: 1 link: 0 is up",
        "00:00 pve3 corosync[5]: [KNET  ] rx: host: 2 link: 0 is up",
        *(f"00:30 pve{node} corosync[5]: [KNET  ] link: host: 3 link: 0 is down" for node in (1, 2)),
        *REMOVAL,
    )
    fact = history.data.facts.get_fact(3, Component.NETWORK)
    assert (fact.status, fact.is_inferred) == (Status.KNET_LINK_DOWN, True)


@pytest.mark.parametrize("end_s", [32, 55])
def test_synchronization_that_retransmissions_delay_is_shown_with_its_duration(end_s: int) -> None:
    lines = (
        *QUORATE_PAIR,
        "00:20 pve1 corosync[5]: [QUORUM] Sync members[3]: 1 2 3",
        "00:20 pve1 corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members joined: 3",
        *(f"00:{second} pve1 corosync[5]: [TOTEM ] Retransmit List: 9" for second in range(20, end_s)),
        f"00:{end_s} pve1 corosync[5]: [QUORUM] Members[3]: 1 2 3",
        f"00:{end_s} {SYNCED}",
    )
    statuses = list_statuses(FactKey(0, Component.MEMBERSHIP), *lines)
    assert statuses[-2:] == [(20, Status.SYNCHRONIZING), (end_s, Status.COMPLETE)]
    assert f"needed {end_s - 20}" in render(diagnose(*lines))
    assert "finished synchronizing" in draw_cluster(replay(*lines), 30.5)
    assert "finished synchronizing" not in draw_cluster(replay(*lines), end_s + 1)


def test_advice_for_lost_links_does_not_rule_out_a_pause() -> None:
    assert "paused" in render(diagnose("00:20 pve1 corosync[5]: [KNET  ] host: host: 4 has no active links"))


def test_summary_of_symptoms_names_each_of_them_with_all_its_nodes() -> None:
    lines = (
        "00:10 {} corosync[5]: [TOTEM ] A processor failed, forming new configuration.",
        "00:15 {} corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members",
        "00:22 {} corosync[5]: [TOTEM ] Retransmit List: 9",
        "00:23 {} corosync[5]: [MAIN  ] Completed service synchronization, ready to provide service.",
    )
    summary = summarize_incident(diagnose(*(line.format(node) for line in lines for node in ("pve1", "pve2"))))
    assert "token timed out on pve1 and pve2" in summary, summary
    assert "pve1 and pve2 needed 8" in summary, summary


def test_timeout_that_is_logged_after_a_reload_is_not_called_assumed() -> None:
    reload = "00:01 pve1 corosync[5]: [CFG   ] Config reload requested by node 1"
    timeout = (
        "00:34 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration: "
        "token timed out (1650ms), waiting 1980ms for consensus."
    )
    lanes = draw_lanes(replay(*QUORATE_PAIR, reload, timeout, *REMOVAL))
    assert "token timeout 1.65 s" in lanes
    assert "assumed" not in lanes


LATE_TOKEN = "00:33 pve1 corosync[5]: [TOTEM ] Token has not been received in 2250 ms"
FAST_RESTART = (
    "00:35 pve1 corosync[5]: [QUORUM] Sync members[2]: 1 2",
    "00:35 pve1 corosync[5]: [TOTEM ] A new membership (1.e) was formed. Members joined: 2 left: 2",
    "00:35 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2",
)


@pytest.mark.parametrize(("lines", "overdue_s"), [((LATE_TOKEN, *FAST_RESTART), 33.5), ((LATE_TOKEN,), 32)])
def test_member_without_a_log_is_not_shown_as_running_while_the_token_is_overdue(
    lines: tuple[str, ...], overdue_s: float
) -> None:
    timeline = replay(*QUORATE_PAIR, *lines, f"01:30 {SYNCED}")
    screen = draw_cluster(timeline, overdue_s)
    assert "The token is overdue on pve1" in screen
    assert "(inferred)" not in screen.partition("\n")[2] and "≈ running" not in screen
    for time_s in (29, 40):
        assert "≈ running" in draw_cluster(timeline, time_s)


@pytest.mark.parametrize(
    ("line", "card", "reason"),
    [
        ("got crm command: relocate vm:105 pve2", "relocate vm:105 pve2", "receives the command 'relocate vm:105"),
        ("node 'pve1': state changed from 'online' => 'maintenance'", "enters maintenance", "into maintenance mode"),
        ("node 'pve2': state changed from 'maintenance' => 'online'", "leaves maintenance", "out of maintenance mode"),
    ],
)
def test_relocation_is_attributed_to_a_command_or_to_maintenance_mode(line: str, card: str, reason: str) -> None:
    request = "service 'vm:105': state changed from 'started' to 'relocate'  (node = pve1, target = pve2)"
    history = read_history(ERROR_CLEARED[0], *(f"01:00 pve1 pve-ha-crm[7]: {text}" for text in (line, request)))
    (relocation,) = (step for step in history.steps if step.kind == "guest_relocated")
    assert [history.describe(cause)[1] for cause in relocation.causes] == [card]
    explanation = "\n".join(explain_event(history.timeline, relocation.event_id))
    assert reason in explanation
    assert "you:" not in explanation


def test_loss_of_quorum_is_certain_even_if_its_line_has_no_timestamp() -> None:
    lines = (*(line.removeprefix("00:00 ") for line in ISOLATION), f"Jan 05 10:00:00 {SYNCED}")
    timeline = build_log_timeline(derive_timeline_events(diagnose_text("\n".join(lines))))
    assert "pve1 has no quorum" in render_headline(fold(timeline))


def test_network_is_unknown_after_a_restart_while_a_peer_is_down_and_was_never_reached() -> None:
    lines = (
        *QUORATE_PAIR,
        "00:05 pve3 corosync[5]: [MAIN  ] Corosync Cluster Engine exiting normally",
        "01:00 pve1 corosync[6]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "01:00 pve1 corosync[6]: [KNET  ] host: host: 3 has no active links",
        "01:00 pve1 corosync[6]: [TOTEM ] A new membership (1.e) was formed. Members joined: 1",
        "01:02 pve1 corosync[6]: [KNET  ] rx: host: 2 link: 0 is up",
        "01:03 pve1 corosync[6]: [TOTEM ] A new membership (1.12) was formed. Members joined: 2",
    )
    key = FactKey(1, Component.NETWORK)
    assert not list_statuses(key, *lines)
    link_up = "01:30 pve1 corosync[6]: [KNET  ] rx: host: 3 link: 0 is up"
    assert list_statuses(key, *lines, link_up, f"02:00 {SYNCED}")


def test_summary_gives_a_period_for_resets_that_are_seconds_apart() -> None:
    reset = "kernel: softdog: Initiating system reboot"
    report = " ".join(render(diagnose(f"00:38 pve1 {reset}", f"00:41 pve2 {reset}", f"00:43 pve3 {reset}")).split())
    assert "between 10:00:38 and 10:00:43, pve1, pve2 and pve3 were fenced" in report.lower()


def test_lock_is_not_shown_as_held_after_its_renewal_has_failed() -> None:
    timeline = replay(
        "00:00 pve1 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
        "00:20 pve1 pve-ha-lrm[8]: lost lock 'ha_agent_pve1_lock - cfs lock update failed - Permission denied",
        "00:25 pve1 pve-ha-lrm[8]: status change active => lost_agent_lock",
    )
    assert "held" in draw_cluster(timeline, 19)
    assert "renewal failed" in draw_cluster(timeline, 22)


def test_kernel_line_of_a_peer_does_not_confirm_a_removal() -> None:
    cards = draw_lanes(replay("00:00 pve2 kernel: igc nic0: NIC Link is Down", *ISOLATION))
    assert "loses its peers" in cards


def test_logs_show_that_ha_is_disarmed_until_it_is_armed() -> None:
    timeline = replay(
        "00:00 pve1 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
        "00:10 pve1 pve-ha-crm[7]: got crm command: disarm-ha freeze",
        "00:30 pve1 pve-ha-crm[7]: all LRMs disarmed, HA stack is now fully disarmed",
        "00:30 pve1 pve-ha-crm[7]: HA stack fully disarmed, releasing CRM watchdog",
        "02:00 pve1 pve-ha-crm[7]: got crm command: arm-ha",
        "02:30 pve1 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
    )
    assert "HA is disarmed" in draw_cluster(timeline, 60)
    assert "disarmed" not in draw_cluster(timeline, 125)
    assert "armed again" in draw_lanes(timeline)


@pytest.mark.parametrize("removal", [(), [line.replace("00:36", "00:22") for line in REMOVAL]])
def test_watchdog_lane_is_dated_from_the_lost_lock_and_the_warning(removal: list[str]) -> None:
    history = read_history(
        "00:00 pve3 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
        "00:00 pve3 corosync[5]: [TOTEM ] A new membership (3.5) was formed. Members joined: 3",
        "00:20 pve3 pve-ha-lrm[8]: lost lock 'ha_agent_pve3_lock - cfs lock update failed - Permission denied",
        *removal,
        "00:25 pve3 pve-ha-lrm[8]: status change active => lost_agent_lock",
        "01:01 pve3 watchdog-mux[3]: client watchdog is about to expire",
    )
    changes = [change for change in history.data.facts.changes if change.key == (3, Component.WATCHDOG)]
    assert [(change.time_ns // SECOND, change.fact.status, change.fact.is_inferred) for change in changes[1:]] == [
        (20, Status.NOT_UPDATED, True),
        (21, Status.COUNTING_DOWN, True),
    ]


def test_relocation_is_not_called_an_outage() -> None:
    change = "pve1 pve-ha-crm[7]: service 'vm:120': state changed from"
    timeline = replay(
        "00:00 pve2 pve-ha-lrm[8]: service status vm:120 started",
        "00:20 pve1 pve-ha-crm[7]: relocate service 'vm:120' to node 'pve3'",
        f"00:20 {change} 'started' to 'relocate'  (node = pve2, target = pve3)",
        f"00:40 {change} 'relocate' to 'started'  (node = pve3)",
        "00:51 pve3 pve-ha-lrm[8]: service status vm:120 started",
    )
    assert "VM 120 is running on pve3 now." in draw_cluster(timeline, 51)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("count", "faults"),
    [
        (5, ("partition nodes=1,2 at=20s", "power_loss node=5 at=25s")),
        (3, ("partition nodes=3 at=20s", "pause node=3 duration=7s at=21s")),
    ],
)
def test_membership_lane_follows_the_larger_side_of_a_split(count: int, faults: tuple[str, ...]) -> None:
    run = export_run(ClusterOptions(nodes=count, ha=False, fault=faults, seed=1), 15)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    changes = [change for change in history.data.facts.changes if change.key.component is Component.MEMBERSHIP]
    assert changes[-1].fact.status is Status.SPLIT
    for change in changes:
        if (time_s := change.time_ns / SECOND) > 20:
            assert run.holds(0, f"membership {change.fact.status}", time_s, time_s + 0.5)


TIMEOUT = (
    "01:03 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration: token timed out (3000ms), "
    "waiting 3600ms for consensus."
)
RESTART = (
    "02:05 pve1 corosync[9]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    "02:06 pve1 corosync[9]: [TOTEM ] A new membership (1.20) was formed. Members joined: 1",
)
RESET = (EXPIRY, "01:05 pve1 kernel: softdog: Initiating system reboot")


@pytest.mark.parametrize(
    ("lines", "wait_s"),
    [((RESET[0], TIMEOUT, RESET[1], *RESTART), 5), ((TIMEOUT, *RESTART), 3), ((TIMEOUT, RESTART[1]), 3)],
)
def test_token_wait_does_not_continue_through_a_reboot(lines: tuple[str, ...], wait_s: int) -> None:
    history = read_history(*QUORATE_PAIR, *lines)
    assert round(history.data.token_waits.get_peak(0, history.end_ns) / SECOND) == wait_s


def test_timeout_after_the_reset_of_a_peer_needs_no_advice() -> None:
    reset = (
        "00:49 pve2 watchdog-mux[3]: client watchdog expired - disable watchdog updates",
        "01:00 pve2 kernel: softdog: Initiating system reboot",
    )
    assert "ip -s link" in render(diagnose(*QUORATE_PAIR, TIMEOUT))
    assert "The token timed out on pve1" not in render(diagnose(*QUORATE_PAIR, *reset, TIMEOUT))


def test_slow_shutdown_is_dated_by_the_exit_of_corosync() -> None:
    summary = summarize_incident(
        diagnose(
            *QUORATE_PAIR,
            "01:00 pve2 pve-ha-lrm[8]: got shutdown request with shutdown policy 'conditional'",
            "02:37 pve2 corosync[6]: [SERV  ] Unloading all Corosync service engines.",
            "02:37 pve1 corosync[5]: [TOTEM ] A new membership (1.10) was formed. Members left: 2",
            f"02:37{ISOLATION[-1][5:]}",
        )
    )
    assert "At 10:02:37, pve2 shut down cleanly. pve1 lost quorum." in summary, summary


def test_rejoin_of_one_node_does_not_end_the_silence_of_another() -> None:
    formed = "pve1 corosync[5]: [TOTEM ] A new membership"
    statuses = list_statuses(
        FactKey(2, Component.COROSYNC),
        f"00:00 {formed} (1.9) was formed. Members joined: 2 3 4 5",
        "00:00 pve1 corosync[5]: [QUORUM] Members[5]: 1 2 3 4 5",
        f"00:30 {formed} (1.10) was formed. Members left: 2 5",
        "00:30 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2 5",
        f"01:00 {formed} (1.11) was formed. Members joined: 5",
        f"01:40 {formed} (1.12) was formed. Members joined: 2",
    )
    assert [status for time_s, status in statuses if time_s < 100][-1] is Status.SILENT, statuses


def test_capture_with_an_undone_write_does_not_say_that_no_write_is_lost() -> None:
    session = Session(open_files(ROOT / "lessons" / "recordings" / "lost-write").timeline)
    for time_ns, is_shown in (2 * SECOND, True), (24 * SECOND, False):
        session.cursor.move_to(fold(session.timeline, time_ns).event_id)
        canvas = draw_scene(build_scene(RenderContext(session, time_ns)), 120, 40, flat=True)
        text = "\n".join(map(canvas.get_text, range(canvas.height)))
        assert "? same files" in text
        assert ("writes are lost" in text) == is_shown


def list_group(time: str, node: int, *members: int) -> str:
    listed = ", ".join(f"{member}/{member}002" for member in members)
    return f"{time} pve{node} pmxcfs[{node}002]: [dcdb] notice: members: {listed}"


FULL_GROUP = (
    *(f"00:00 pve{node} pmxcfs[{node}002]: [status] notice: node has quorum" for node in (1, 2, 3)),
    *(list_group("00:00", node, 1, 2, 3) for node in (1, 2, 3)),
)
GROUP_WITHOUT_3 = (*FULL_GROUP, list_group("00:30", 1, 1, 2), list_group("00:30", 2, 1, 2))


@pytest.mark.parametrize("component", [Component.COROSYNC, Component.QUORUM])
def test_node_that_leaves_the_pmxcfs_group_becomes_unknown(component: Component) -> None:
    time_s, status = list_statuses(FactKey(3, component), *GROUP_WITHOUT_3)[-1]
    assert status is Status.UNKNOWN and 20 < time_s < 30


def test_node_that_leaves_the_pmxcfs_group_gets_its_own_lanes() -> None:
    lanes = draw_lanes(replay(*GROUP_WITHOUT_3))
    assert "pve1, pve2" in lanes and "3 nodes" not in lanes, lanes


def test_late_member_list_of_a_stalled_node_does_not_outdate_the_other_nodes() -> None:
    lines = (*GROUP_WITHOUT_3, list_group("00:40", 3, 3), *(list_group("00:40", node, 1, 2, 3) for node in (1, 2, 3)))
    assert list_statuses(FactKey(1, Component.QUORUM), *lines) == [(0, Status.QUORATE)]


GROUP_WITH_3_AGAIN = (*GROUP_WITHOUT_3, *(list_group("00:40", node, 1, 2, 3) for node in (1, 2, 3)))


@pytest.mark.parametrize(
    ("component", "status"), [(Component.COROSYNC, Status.RUNNING), (Component.QUORUM, Status.QUORATE)]
)
def test_lanes_resume_when_a_node_logs_its_return_to_the_pmxcfs_group(component: Component, status: Status) -> None:
    key = FactKey(3, component)
    assert list_statuses(key, *GROUP_WITH_3_AGAIN)[-1] == (40, status)
    assert list_statuses(key, *GROUP_WITHOUT_3, list_group("00:40", 3, 3))[-1][1] is Status.UNKNOWN
    assert list_statuses(key, *GROUP_WITH_3_AGAIN, list_group("01:30", 1, 1, 2))[-1][1] is Status.UNKNOWN


def test_node_that_returns_and_node_that_stays_unknown_have_their_own_lanes() -> None:
    later = (list_group(time, node, 2, 3) for time in ("01:30", "01:40") for node in (2, 3))
    lanes = draw_lanes(replay(*GROUP_WITH_3_AGAIN, *later))
    assert "pve1, pve2" not in lanes and lanes.count("corosync") == 3, lanes


def test_completion_of_the_next_membership_is_not_a_late_synchronization() -> None:
    lines = (
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.1d) was formed. Members left: 3",
        "00:56 pve1 corosync[5]: [TOTEM ] A new membership (1.21) was formed. Members joined: 3",
        "00:56 pve1 corosync[5]: [TOTEM ] Retransmit List: 3",
        "00:56 pve1 corosync[5]: [MAIN  ] Completed service synchronization, ready to provide service.",
    )
    assert ("sync_not_completed", "late") not in [(each.kind, each.case) for each in diagnose(*lines).events]


@pytest.mark.parametrize("has_round", [False, True])
def test_round_of_the_ha_master_shows_that_a_synchronization_completed(has_round: bool) -> None:
    lines = (
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.1d) was formed. Members left: 3",
        *["00:10 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'"] * has_round,
        "00:56 pve1 corosync[5]: [TOTEM ] A new membership (1.21) was formed. Members joined: 3",
        "00:56 pve1 corosync[5]: [MAIN  ] Completed service synchronization, ready to provide service.",
    )
    assert any(each.kind == "sync_not_completed" for each in diagnose(*lines).events) != has_round


def test_return_to_a_pmxcfs_group_without_quorum_does_not_show_quorum() -> None:
    lost = "00:35 pve1 pmxcfs[1002]: [status] notice: node lost quorum"
    lines = (*GROUP_WITHOUT_3, lost, *(list_group("00:40", node, 1, 3) for node in (1, 3)))
    assert list_statuses(FactKey(3, Component.QUORUM), *lines)[-1][1] is Status.UNKNOWN


def test_summary_names_an_earlier_absence_from_the_pmxcfs_group_and_its_end() -> None:
    summary = summarize_incident(diagnose(*GROUP_WITH_3_AGAIN, *(list_group("01:30", node, 2, 3) for node in (2, 3))))
    assert (
        "At 10:00:30, pmxcfs on pve1 stopped listing pve3 among its members. pve1 listed pve3 again at 10:00:40."
        in summary
    )
    assert "At 10:01:30, pmxcfs on pve2 stopped listing pve1 among its members. These lines" in summary


def test_summary_names_a_node_that_leaves_the_pmxcfs_group() -> None:
    summary = summarize_incident(diagnose(*GROUP_WITHOUT_3))
    assert "At 10:00:30, pmxcfs on pve1 stopped listing pve3" in summary and "no node failure" not in summary


def test_advice_for_a_lost_link_allows_for_a_reset_of_the_peer() -> None:
    report = render(diagnose("00:00 pve1 corosync[5]: [KNET  ] host: host: 2 has no active links", *ISOLATION[3:]))
    assert "fenced, reset, or shut down" in report


def test_even_split_is_dated_as_a_loss_of_contact_and_not_as_a_membership_change() -> None:
    timeouts = "token timed out (3000ms), waiting 3600ms for consensus."
    lines = [
        f"{time} pve{node} corosync[5]: {text}"
        for node, members, gone in ((1, "1 3", "2 4"), (2, "2 4", "1 3"))
        for time, text in (
            ("00:00", "[QUORUM] Members[4]: 1 2 3 4"),
            ("00:26", f"[TOTEM ] A processor failed, forming new configuration: {timeouts}"),
            ("00:30", f"[TOTEM ] A new membership ({node}.15) was formed. Members left: {gone}"),
            ("00:30", f"[TOTEM ] Failed to receive the leave message. failed: {gone}"),
            ("00:30", f"[QUORUM] Members[2]: {members}"),
        )
    ]
    summary = summarize_incident(diagnose(*lines))
    assert "At about 10:00:23, the two halves of the cluster lost contact with each other." in summary, summary


GUEST_ON_FENCED_NODE = (
    "00:00 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'request_start' to 'started'  (node = pve2)",
    "01:00 pve2 watchdog-mux[3]: client watchdog expired - disable watchdog updates",
    "01:11 pve2 kernel: softdog: Initiating system reboot",
    f"03:00 {SYNCED}",
)


def test_guest_of_a_fenced_node_is_reported_although_no_later_line_mentions_it() -> None:
    summary = summarize_incident(diagnose(*GUEST_ON_FENCED_NODE))
    assert "vm:105 went down with pve2, and these logs show no later start." in summary, summary


@pytest.mark.parametrize("state", ["request_stop", "migrate"])
def test_guest_that_might_have_left_a_node_does_not_go_down_with_it(state: str) -> None:
    change = f"00:30 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'started' to '{state}'"
    assert "vm:105" not in summarize_incident(diagnose(GUEST_ON_FENCED_NODE[0], change, *GUEST_ON_FENCED_NODE[1:]))


GUEST_ON_SILENT_NODE = (
    "00:00 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'request_start' to 'started'  (node = pve2)",
    "00:00 pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/9, 3/9",
    "00:00 pve2 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
    "01:00 pve1 corosync[5]:   [TOTEM ] A new membership (1.8) was formed. Members left: 2",
    "01:00 pve1 corosync[5]:   [TOTEM ] Failed to receive the leave message. failed: 2",
    "01:00 pve1 corosync[5]:   [QUORUM] Members[2]: 1 3",
    f"01:30 {SYNCED}",
)


def test_guest_of_a_silent_node_might_be_down_before_ha_logs_it() -> None:
    timeline = replay(*GUEST_ON_SILENT_NODE)
    assert "might be down" in draw_lanes(timeline)
    assert " VM 105 might be down" in draw_cluster(timeline, 80, width=160)


@pytest.mark.parametrize(
    "line",
    [
        "00:30 pve1 pve-ha-crm[7]: service 'vm:105': state changed from 'started' to 'request_stop'",
        "01:20 pve1 corosync[5]:   [TOTEM ] A new membership (1.c) was formed. Members joined: 2",
        "01:25 pve2 pmxcfs[9]: [dcdb] notice: all data is up to date",
    ],
)
def test_guest_is_not_in_doubt_if_it_was_stopped_or_its_node_is_alive(line: str) -> None:
    lines = sorted((*GUEST_ON_SILENT_NODE, line), key=lambda each: each[:5])
    assert "might be down" not in draw_lanes(replay(*lines))


def test_card_for_a_lost_lock_has_the_time_of_the_failed_renewal() -> None:
    history = read_history(
        "00:00 pve1 pve-ha-lrm[8]: status change wait_for_agent_lock => active",
        "00:20 pve1 pve-ha-lrm[8]: lost lock 'ha_agent_pve1_lock - cfs lock update failed - Permission denied",
        "00:25 pve1 pve-ha-lrm[8]: status change active => lost_agent_lock",
    )
    assert [step.time_ns // SECOND for step in history.steps if step.kind == "lock_lost"] == [20]


def test_excerpt_that_mentions_two_nodes_does_not_imply_a_two_node_cluster() -> None:
    diagnosis = diagnose(
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.10) was formed. Members left: 2",
        "00:00 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2",
        ISOLATION[-1],
        "00:30 pve1 corosync[5]: [TOTEM ] A new membership (1.14) was formed. Members joined: 2",
        "00:30 pve1 corosync[5]: [QUORUM] Members[2]: 1 2",
    )
    assert "Both known nodes were in the membership again" in summarize_incident(diagnosis)


def test_repeated_sync_joined_line_is_not_a_rejoin() -> None:
    diagnosis = diagnose(
        "00:00 pve1 corosync[5]: [QUORUM] Sync members[2]: 1 3",
        "00:00 pve1 corosync[5]: [QUORUM] Sync joined[1]: 3",
        "00:00 pve1 corosync[5]: [QUORUM] Sync left[1]: 2",
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.45) was formed. Members left: 2",
    )
    assert not diagnosis.history.latest_ring.joined


UNLOGGED_GATHER = (
    *QUORATE_PAIR,
    "00:30 pve1 corosync[5]: [TOTEM ] Token has not been received in 2250 ms",
    "00:34 pve1 corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members left: 2",
    "00:34 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2",
)


def test_node_is_not_operational_after_its_wait_has_outlasted_the_token_timeout() -> None:
    timeline = replay(*UNLOGGED_GATHER)
    assert "gather" not in draw_cluster(timeline, 30.5)
    screen = draw_cluster(timeline, 32)
    assert "running" not in screen
    assert "gather (inferred)" in screen
    assert "pve1 is still trying to form a new membership (inferred)." in screen
    assert "gather" not in draw_cluster(timeline, 35)


def test_gather_is_not_inferred_if_the_token_returns_or_the_timeout_is_logged() -> None:
    later = "01:00 pve1 corosync[5]: [TOTEM ] Token has not been received in 2250 ms"
    assert "gather" not in draw_cluster(replay(*UNLOGGED_GATHER[:-2], later), 32)
    timeout = "00:31 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration."
    timeline = replay(*UNLOGGED_GATHER[:-2], timeout, *UNLOGGED_GATHER[-2:])
    assert not any(event.inferred for event in timeline if isinstance(event.body, StateEntered))


def test_inferred_gather_is_described_without_a_reason() -> None:
    timeline = replay(*UNLOGGED_GATHER)
    gather = next(event for event in timeline if isinstance(event.body, StateEntered) and event.body.state == "GATHER")
    assert "enters gather (inferred)" in explain_event(timeline, gather.id)[-1]


def test_timeout_that_is_logged_after_a_pause_names_its_node() -> None:
    lines = (
        *UNLOGGED_GATHER,
        "00:37 pve2 corosync[6]: [MAIN  ] Corosync main process was not scheduled (@1) for 9896.0000 ms "
        "(threshold is 2400.0000 ms). Consider token timeout increase.",
        "00:37 pve2 corosync[6]: [TOTEM ] A processor failed, forming new configuration.",
    )
    assert [step.detail for step in read_history(*lines).steps if step.kind == "token_timeout"] == ["on pve2"]


def test_request_for_a_shutdown_is_not_reported_as_its_end() -> None:
    request = "00:14 pve1 pve-ha-lrm[8]: got shutdown request with shutdown policy 'conditional'"
    text = render(diagnose(request, "00:14 pve1 pve-ha-lrm[8]: shutdown LRM, stop all services"))
    assert "pve1 began to shut down cleanly" in text and "pve1 shut down" not in text
    history = read_history(request, "00:14 pve1 pve-ha-lrm[8]: shutdown LRM, stop all services")
    assert [history.describe(step) for step in history.steps] == [("pve1", "begins shutdown")]


@pytest.mark.parametrize(("nodes", "after_s"), [((1, 4), 150), ((1, 2, 3, 4), 100)])
def test_guest_is_not_in_doubt_while_its_node_is_still_a_member(nodes: tuple[int, ...], after_s: int) -> None:
    run = export_run(ClusterOptions(nodes=4, fault=("kill node=2 process=pmxcfs at=17s",), seed=7377), after_s)
    (stop,) = (event for event in run.open_logs(nodes).timeline if isinstance(event.body, GuestStopped))
    assert stop.time_ns > 80 * SECOND  # The node is reset at 83 s.


def test_pause_that_is_only_likely_is_not_stated_on_its_card() -> None:
    history = read_history(
        "00:36 pve1 corosync[5]: [TOTEM ] A new membership (1.2c) was formed. Members joined: 2 3 left: 2 3"
    )
    assert ("pve1 corosync", "might have paused") in map(history.describe, history.steps)


def test_packet_loss_in_a_capture_is_not_taken_for_a_pause(tmp_path: Path) -> None:
    world = World(*build_scenario(ClusterOptions(fault=("loss target=2 percent=35 at=8s",), seed=7694)))
    world.run_until(35 * SECOND)
    write_capture(tmp_path / "all.pcapng", iter_packet_blocks(world.timeline, range(len(world.timeline))))
    report = render(open_files(tmp_path / "all.pcapng").diagnosis)
    assert "acket loss" in report and "paused" not in report


@pytest.mark.parametrize(
    ("reason", "is_corosync"),
    [
        ("cpg_initialize failed: CS_ERR_LIBRARY", True),
        ("cpg_join failed: CS_ERR_EXIST", False),
        ("serious internal error - stop cluster connection", False),
    ],
)
def test_service_that_cannot_initialize_does_not_blame_corosync(reason: str, is_corosync: bool) -> None:
    texts = reason, "can't initialize service"
    report = render(
        diagnose(*(f"00:{time} pve1 pmxcfs[4]: [dcdb] crit: {text}" for time in (10, 22) for text in texts))
    )
    assert ("couldn't connect to corosync" in report) == is_corosync


def test_explanation_of_a_service_that_cannot_initialize_refers_to_the_previous_lines() -> None:
    report = render(diagnose("00:10 pve1 pmxcfs[4]: [dcdb] crit: can't initialize service"))
    assert "The previous lines give the reason" in report
    assert "can't use corosync" not in report


def test_an_implied_membership_does_not_hide_the_gather_that_ends_it() -> None:
    lines = (
        "00:04 pve3 corosync[5]: [TOTEM ] A processor failed, forming new configuration.",
        "00:08 pve3 corosync[5]: [QUORUM] Sync members[1]: 3",
        "00:08 pve3 corosync[5]: [TOTEM ] A new membership (3.64) was formed. Members left: 1 2",
    )
    assert list_statuses(FactKey(0, Component.MEMBERSHIP), *lines)[0] == (0, Status.FORMING)


def test_nodes_that_enter_gather_without_a_log_line_are_not_said_to_carry_on() -> None:
    run = export_run(ClusterOptions(nodes=5, fault=("partition nodes=2,5 at=17s",), seed=9075), 30)
    session = Session(run.open_logs(run.nodes).timeline)
    gather = next(event for event in session.timeline[::-1] if getattr(event.body, "state", "") == "GATHER")
    session.cursor.move_to(session.timeline.position_at(gather.time_ns + SECOND))
    assert "at least pve2 and pve3 are" in render_headline(session.cursor.state, gather.time_ns + 2 * SECOND)


@pytest.mark.parametrize(("later_peers", "blamed"), [((2, 3), 1), ((2,), 2)])
def test_earlier_flapping_of_one_peer_is_a_separate_fault(later_peers: tuple[int, ...], blamed: int) -> None:
    outages = [("00:1", (3,)), ("00:2", (3,)), ("01:1", later_peers), ("01:2", later_peers)]
    lines = [
        f"{time}{second} pve1 corosync[5]: [KNET  ] {part}: host: {peer} link: 0 is {change}"
        for time, peers in outages
        for second, part, change in ((0, "link", "down"), (5, "rx", "up"))
        for peer in peers
    ]
    steps = read_history("00:00 pve1 corosync[5]: [QUORUM] Members[3]: 1 2 3", *lines).steps
    flaps = [(step.time_ns // SECOND, *step.nodes) for step in steps if step.kind == "finding:link_flapping"]
    assert flaps == [(10, 3), (70, blamed)]


def test_slow_ha_loop_gets_a_card_unless_another_problem_covers_it() -> None:
    loops = [f"00:50 pve1 pve-ha-{name}: loop took too long (48 seconds)" for name in ("crm[7]", "lrm[8]")]
    assert [step.kind for step in read_history(*QUORATE_PAIR, *loops).steps].count("finding:ha_loop_slow") == 1
    assert "finding:ha_loop_slow" not in [step.kind for step in read_history(*ISOLATION, *loops).steps]


def test_link_that_is_being_set_up_has_not_failed() -> None:
    texts = "(passive) best link: 0 (pri: 0)", "has no active links"
    assert not fold(replay(*(f"00:00 pve1 corosync[5]: [KNET  ] host: host: 3 {text}" for text in texts))).links


def test_implied_membership_does_not_vouch_for_an_unreachable_peer() -> None:
    lines = (
        "00:00 pve1 corosync[5]: [KNET  ] host: host: 2 has no active links",
        "00:02 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration.",
        "00:05 pve1 corosync[5]: [QUORUM] Sync members[1]: 1",
        "00:05 pve1 corosync[5]: [TOTEM ] A new membership (1.1e) was formed. Members left: 2",
        "00:05 pve1 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 2",
    )
    assert Status.RUNNING not in dict(list_statuses(FactKey(2, Component.COROSYNC), *lines)).values()


def test_node_with_a_log_does_not_share_the_lane_of_an_unknown_node() -> None:
    timeline = replay(
        "00:00 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration.",
        "00:04 pve1 corosync[5]: [TOTEM ] A new membership (1.1e) was formed. Members",
        "00:04 pve1 corosync[5]: [QUORUM] Members[2]: 1 2",
    )
    assert ["pve1", "corosync"] in [row.split()[:2] for row in draw_lanes(timeline).splitlines()]


@pytest.mark.parametrize(("time", "change", "quorate"), [("00:00", "has", True), ("00:30", "lost", False)])
def test_excerpt_without_a_failure_opens_where_it_shows_something(time: str, change: str, quorate: bool) -> None:
    session = Session(
        replay(
            "00:00 pve1 pmxcfs[4]: [dcdb] notice: data verification successful",
            f"{time} pve1 pmxcfs[4]: [status] notice: node {change} quorum",
        )
    )
    session.cursor.move_to(find_first_anomaly(session.timeline)[0])
    assert [node.quorate for node in session.cursor.state.nodes.values()] == [quorate]


def test_slow_ha_loop_without_a_readable_duration_states_none() -> None:
    timeline = replay(*QUORATE_PAIR, "00:50 pve1 pve-ha-lrm[8]: loop took too long (XX seconds)")
    assert any("took too long, so" in getattr(event.body, "description", "") for event in timeline)


def test_links_that_fail_seconds_apart_do_not_look_like_an_isolation() -> None:
    messages = "link: host: {} link: 0 is down", "host: host: {} has no active links"
    failures = (("20", 2), ("23", 3), ("24", 4))
    lines = [
        f"00:{time} pve1 corosync[5]: [KNET  ] {text.format(peer)}" for time, peer in failures for text in messages
    ]
    assert "one after another" in summarize_incident(diagnose(*lines))
    history = read_history(*lines)
    assert ("links to 3 nodes", "fail at different times") in map(history.describe, history.steps)


@pytest.mark.parametrize(("loop_s", "might_have_jumped"), [(93, True), (48, False)])
def test_times_after_a_possible_clock_jump_come_with_a_warning(loop_s: int, might_have_jumped: bool) -> None:
    loop = f"02:00 pve1 pve-ha-crm[7]: loop took too long ({loop_s} seconds)"
    lines = (*QUORATE_PAIR, loop, *(line.replace("00:36", "02:36") for line in REMOVAL))
    assert (f"might be up to {loop_s} s ahead" in summarize_incident(diagnose(*lines))) is might_have_jumped
    assert ("pve1's clock might have jumped" in draw_lanes(replay(*lines))) is might_have_jumped


RETURN = (
    "pve1 corosync[5]: [TOTEM ] A new membership (1.f4) was formed. Members joined: 3",
    "pve1 corosync[5]: [QUORUM] Members[3]: 1 2 3",
    SYNCED,
)
RESET_AND_RECOVERY = (
    EXPIRY,
    "01:05 pve1 kernel: softdog: Initiating system reboot",
    "02:10 pve2 pve-ha-crm[7]: recover service 'vm:100' from fenced node 'pve1' to node 'pve2'",
    "02:15 pve2 pve-ha-lrm[8]: service status vm:100 started",
)


def test_lines_keep_their_order_if_chrony_sets_the_clock_back() -> None:
    diagnosis = diagnose(
        *(line.replace("00:36", "05:36") for line in REMOVAL),
        "04:00 pve1 chronyd[4]: System clock was stepped by -120.1 seconds",
        *(f"04:20 {line}" for line in RETURN),
    )
    assert [entry.line for entry in diagnosis.history.logs.entries] == [1, 2, 3, 4, 5, 6]
    assert "was set back by 2 min, and its earlier timestamps were adjusted" in summarize_incident(diagnosis)


def test_downtime_is_not_measured_across_an_uncorrected_clock_jump() -> None:
    lines = (*ISOLATION, "00:54 pve1 watchdog-mux[3]: client watchdog is about to expire", *RESET_AND_RECOVERY)
    summary = summarize_incident(diagnose(*lines))
    assert "down for" not in summary
    assert "the order of events might be wrong" in summary
    assert "their order might be wrong" in draw_lanes(replay(*lines))


def test_downtime_of_a_fenced_guest_says_where_it_is_counted_from() -> None:
    assert "70 s (counted from the reset)" in summarize_incident(diagnose(*RESET_AND_RECOVERY))


def test_advice_finds_a_reset_by_its_time_because_the_node_might_have_booted_again() -> None:
    assert "-b -1" not in render(diagnose(*QUORATE_PAIR, *RESET_AND_RECOVERY))


@pytest.mark.slow
def test_summary_says_that_a_node_returned_after_a_clean_stop() -> None:
    run = export_run(ClusterOptions(nodes=3, ha=False, fault=("shutdown node=3 reboot=true at=40s",)), 70)
    assert "in the membership again" in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_recovery_after_a_shutdown_is_traced_to_the_shutdown() -> None:
    timeline = replay(
        "00:00 pve2 pve-ha-lrm[8]: got shutdown request with shutdown policy 'conditional'",
        "00:00 pve2 pve-ha-lrm[8]: shutdown LRM, stop all services",
        "00:03 pve2 pve-ha-lrm[8]: service status vm:100 stopped",
        "01:00 pve1 pve-ha-crm[7]: node 'pve2': state changed from 'unknown' => 'fence'",
        "01:00 pve1 pve-ha-crm[7]: node 'pve2': state changed from 'fence' => 'unknown'",
        "01:00 pve1 pve-ha-crm[7]: service 'vm:100': state changed from 'fence' to 'recovery'",
        "01:00 pve1 pve-ha-crm[7]: recover service 'vm:100' from fenced node 'pve2' to node 'pve1'",
        "01:00 pve1 pve-ha-crm[7]: service 'vm:100': state changed from 'recovery' to 'started'  (node = pve1)",
        "01:08 pve1 pve-ha-lrm[8]: service status vm:100 started",
    )
    assert "shut" in "".join(explain_event(timeline, find_last_event(timeline, "guest_started") or 0))


def test_summary_includes_a_qdevice_that_was_lost_before_quorum() -> None:
    later = (line.replace("00:", "02:", 1) for line in (*ISOLATION, EXPIRY))
    diagnosis = diagnose("00:30 pve1 corosync-qdevice[6]: Server didn't send echo reply message on time", *later)
    assert "10:00:30" in summarize_incident(diagnosis)


def test_one_link_does_not_show_that_all_links_are_up() -> None:
    lanes = draw_lanes(
        replay(
            "00:00 pve1 corosync[5]: [KNET  ] link: host: 2 link: 1 is down",
            "00:02 pve1 corosync[5]: [KNET  ] rx: host: 2 link: 1 is up",
            "00:30 pve1 corosync[5]: [KNET  ] link: host: 2 link: 1 is down",
        )
    )
    assert "links up" not in lanes
    assert "reachable from node 2" in lanes


def test_corrected_clock_jump_accounts_for_a_slow_loop() -> None:
    ring = "{} pve{} corosync[5]: [TOTEM ] A new membership (1.{}) was formed. Members"
    diagnosis = diagnose(
        *(ring.format("00:00", node, 5) for node in (1, 2, 3)),
        "02:00 pve1 pve-ha-crm[7]: loop took too long (93 seconds)",
        *(ring.format(time, node, 9) for time, node in (("03:00", 2), ("03:00", 3), ("04:30", 1))),
    )
    assert not diagnosis.unexplained_lines


def test_corosync_that_exits_as_it_joins_does_not_hang_in_synchronization() -> None:
    diagnosis = diagnose(
        *QUORATE_PAIR,
        "01:00 pve1 corosync[5]: [TOTEM ] A new membership (1.d) was formed. Members joined: 3",
        "01:00 pve1 corosync[5]: [SERV  ] Unloading all Corosync service engines.",
        "01:30 pve1 pmxcfs[9]: [status] notice: cpg_send_message retry 10",
    )
    assert "sync_not_completed" not in [finding.kind for finding in diagnosis.findings]


def test_guest_that_stopped_with_its_node_is_shown_on_that_node() -> None:
    timeline = replay(
        GUEST_ON_FENCED_NODE[0],
        "00:10 pve2 pve-ha-lrm[8]: shutdown LRM, stop all services",
        "00:12 pve2 pve-ha-lrm[8]: service status vm:105 stopped",
        f"00:50 {SYNCED}",
    )
    assert "VM 105 down" in draw_cluster(timeline, 40, width=160)


def log_membership(time: str, node: int, seq: int, members: str, change: str) -> list[str]:
    """Return the lines of a new membership. `change` is a text such as `left: 2 3`."""
    texts = [
        f"[QUORUM] Sync members[{len(members.split())}]: {members}",
        f"[TOTEM ] A new membership ({members[0]}.{seq:x}) was formed. Members {change}",
    ]
    if change.startswith("left"):
        texts.append(f"[TOTEM ] Failed to receive the leave message. {change.replace('left', 'failed')}")
    return [f"{time} pve{node} corosync[5]: {text}" for text in texts]


def test_two_nodes_that_drop_out_separately_are_not_half_of_a_split() -> None:
    lines = log_membership("01:00", 1, 13, "1 4", "left: 2 3") + log_membership("01:00", 2, 13, "2", "left: 1 3 4")
    assert "halves_running" not in [finding.case for finding in diagnose(*lines).findings]


def test_earlier_removal_is_not_blamed_if_a_split_alone_costs_quorum() -> None:
    diagnosis = diagnose(
        *log_membership("00:50", 1, 9, "1 2 3", "left: 4"),
        *log_membership("01:00", 1, 13, "1", "left: 2 3"),
        ISOLATION[-1].replace("00:00", "01:00"),
    )
    (loss,) = (finding for finding in diagnosis.events if finding.kind == "quorum_lost")
    assert [cause.kind for cause in diagnosis.graph.find_causes(loss)] == ["split"]


def test_membership_just_before_a_pending_reset_does_not_make_the_removal_unexpected() -> None:
    diagnosis = diagnose(
        *log_membership("00:00", 2, 5, "2", "joined: 2"),
        *log_membership("00:01", 1, 9, "1 2 3", "joined: 2 3"),
        "01:00 pve2 watchdog-mux[3]: client did not stop watchdog - disable watchdog updates",
        *log_membership("01:08", 1, 13, "1 2 3", ""),
        "01:11 pve2 kernel: softdog: Initiating system reboot",
        *log_membership("01:18", 1, 17, "1 3", "left: 2"),
    )
    assert "unexpectedly" not in summarize_incident(diagnosis)


def test_end_of_a_split_is_reported_before_a_later_stop() -> None:
    diagnosis = diagnose(
        *log_membership("01:00", 1, 9, "1 2", "left: 3 4"),
        *log_membership("01:05", 1, 13, "1 2 3 4", "joined: 3 4"),
        *log_membership("01:30", 1, 17, "1 3 4", "left: 2")[:2],
        f"01:30 {SYNCED}",
        *log_membership("02:30", 1, 21, "1 2 3 4", "joined: 2"),
    )
    assert "At 10:01:05, all known nodes formed a new membership." in summarize_incident(diagnosis)


def test_link_to_a_node_that_is_being_added_has_not_failed() -> None:
    timeline = replay(
        "00:00 pve1 corosync[5]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "00:00 pve1 corosync[5]: [KNET  ] host: host: 2 has no active links",
        *QUORATE_PAIR,
        "01:00 pve1 corosync[5]: [KNET  ] host: host: 3 has no active links",
        *log_membership("01:04", 1, 13, "1 2 3", "joined: 3"),
    )
    assert "✕" not in draw_cluster(timeline, 62)


@pytest.mark.slow
def test_isolated_node_does_not_remove_the_majority_because_one_peer_stalls() -> None:
    faults = "stall_disk node=3 duration=20s at=23.2s", "partition nodes=1,3 at=33.2s"
    history = History(export_run(ClusterOptions(ha=False, fault=faults, seed=155507), 12).open_logs((1, 2, 3)).timeline)
    history.update()
    assert [subject for subject, verb in map(history.describe, history.steps) if verb == "removed"] == ["pve2"]


def test_split_does_not_explain_a_qdevice_timeout_in_its_first_second() -> None:
    diagnosis = diagnose(
        "00:53 pve1 corosync-qdevice[3002]: Server didn't send echo reply message on time",
        "00:56 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration: "
        "token timed out (3250ms), waiting 3900ms for consensus.",
        *log_membership("01:00", 1, 13, "1", "left: 2 3 4"),
    )
    (loss,) = (finding for finding in diagnosis.events if finding.kind == "qdevice_unreachable")
    assert not diagnosis.graph.find_causes(loss)


def log_link_failures(*pairs: tuple[int, int]) -> list[str]:
    """Return the logs of three members, in which the first node of each pair loses its link to the second at 01:00."""
    peers = {1: "2 3", 2: "1 3", 3: "1 2"}
    lines = [line for node in peers for line in log_membership("00:00", node, 9, "1 2 3", f"joined: {peers[node]}")]
    texts = "link: host: {} link: 0 is down", "host: host: {} has no active links"
    return lines + [
        f"01:00 pve{node} corosync[5]: [KNET  ] {text.format(peer)}" for node, peer in pairs for text in texts
    ]


def test_link_failures_in_opposite_directions_are_not_an_isolation() -> None:
    picture = draw_cluster(replay(*log_link_failures((2, 1), (3, 2))), 62)
    assert "any node" not in picture and "no link to pve1" in picture and "no link to pve2" in picture


def test_no_node_is_singled_out_if_all_links_fail() -> None:
    lines = log_link_failures((3, 1), (3, 2), (1, 2), (1, 3), (2, 1), (2, 3))
    assert "Check what these nodes have in common" in render(diagnose(*lines))


def test_packets_that_arrive_before_a_link_is_up_are_not_a_loss_of_contact() -> None:
    line = "00:0{0} pve3 corosync[5]: [KNET  ] rx: Source host {0} not reachable yet"
    history = read_history(line.format(1), line.format(2))
    assert {history.describe(step)[1] for step in history.steps} == {"aren't up yet"}


def test_ring_ids_reveal_a_clock_that_was_set_back() -> None:
    start = "05:00 pve1 corosync[5]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
    removal = [line.replace("00:36", "05:36").replace("10.0.0.1:240", "1.f0") for line in REMOVAL]
    summary = summarize_incident(diagnose(start, *removal, *(f"04:20 {line}" for line in RETURN)))
    assert "shutdown" not in summary and "node 3 rejoined" in summary
    assert "After 10:05:36, the clock on pve1 was set back by at least 76 s" in summary
    pasted_out_of_order = diagnose(*(f"06:20 {line}" for line in RETURN), start, *removal)
    assert "clock" not in summarize_incident(pasted_out_of_order)


def test_return_of_pmxcfs_is_stated_despite_an_earlier_start_of_corosync() -> None:
    refusal = "pve1 pve-ha-crm[7]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    diagnosis = diagnose(
        "00:00 pve1 corosync[5]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        *(f"00:{second} {refusal}" for second in range(20, 41, 5)),
        "00:42 pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/4",
    )
    assert "It was running again at 10:00:42" in summarize_incident(diagnosis)


UNDATED_ERROR = (
    "Jan 05 10:00:00 pve1 pve-ha-lrm[8]: got shutdown request with shutdown policy 'conditional'\n"
    "Jan 05 10:00:00 pve1 pve-ha-lrm[8]: shutdown LRM, stop all services\n"
    "Jan 05 10:00:07 pve1 pve-ha-lrm[9]: stopping service vm:100\n"
    "TASK ERROR: no such logical volume pve/vm-100-disk-0\n"
    "service 'vm:100' in error state, must be disabled and fixed first\n"
)


def test_effect_without_a_time_follows_its_cause_in_the_summary() -> None:
    summary = summarize_incident(diagnose_text(UNDATED_ERROR))
    assert summary.index("shut down") < summary.index("error state")


def test_explanation_invents_no_time_for_a_line_without_one() -> None:
    session = Session(build_log_timeline(derive_timeline_events(diagnose_text(UNDATED_ERROR))))
    session.history.update(session.timeline[-1].time_ns)
    first, *_, last = _build_explanation(session, session.history.data.chain.steps[-1].event_id, {}).lines
    assert first.has_time and "error state" in last.text
    assert not last.has_time and "later" not in last.text


def test_summary_keeps_the_loss_of_contact_if_only_another_node_is_fenced() -> None:
    summary = summarize_incident(diagnose(*ISOLATION, EXPIRY.replace("pve1", "pve2")))
    assert "lost contact" in summary or "was isolated" in summary


def test_summary_names_the_pause_behind_an_earlier_loss_of_quorum() -> None:
    diagnosis = diagnose(
        *QUORATE_PAIR,
        *(line.replace("00:00", "01:07").replace("2 3", "2") for line in ISOLATION),
        "01:40 pve2 corosync[6]: [MAIN  ] Corosync main process was not scheduled (@1) for 40000.0 ms (threshold is "
        "2400.0 ms). Consider token timeout increase.",
        *(line.replace("00:00", "01:42").replace("1.9", "1.14") for line in QUORATE_PAIR),
        "01:42 pve2 corosync[6]: [TOTEM ] A new membership (1.14) was formed. Members joined: 1",
        "01:42 pve2 corosync[6]: [QUORUM] Members[2]: 1 2",
        EXPIRY.replace("00:54", "05:00"),
    )
    summary = summarize_incident(diagnosis)
    assert summary.index("was paused") < summary.index("lost quorum")


CRON = "00:30 pve1 CRON[4]: pam_unix(cron:session): session closed for user root"


def diagnose_until_reboot(*lines: str, after: str = "") -> Diagnosis:
    """Diagnose an excerpt in which the journal's boot marker is a host's last line."""
    return diagnose_text("".join(f"Jan 05 10:{line}\n" for line in lines) + f"-- Reboot --\n{after}")


@pytest.mark.parametrize("after", ["", "-- Reboot --\n"])
def test_final_boot_marker_confirms_a_reset_and_does_not_precede_it(after: str) -> None:
    diagnosis = diagnose_until_reboot(EXPIRY, after=after)
    assert not any(isinstance(draft.body, NodeBooted) for draft in derive_timeline_events(diagnosis).drafts)
    assert "pve1 was fenced" in summarize_incident(diagnosis)


def test_final_boot_marker_is_not_a_start_before_the_excerpt() -> None:
    diagnosis = diagnose_until_reboot(*ISOLATION, "00:30 pve1 pmxcfs[4]: [status] notice: received log")
    summary = summarize_incident(diagnosis)
    assert "or was reset after 10:00:30." in summary and "started" not in summary


def test_reboot_after_a_loss_of_quorum_is_not_blamed_on_hardware_first() -> None:
    report = render(diagnose_until_reboot(*ISOLATION))
    assert "If HA was active there, fencing is the likely cause" in report


@pytest.mark.parametrize(("separator", "owner"), [(f"Jan 05 10:{CRON}", "pve1"), ("", "pve2")])
def test_boot_marker_between_two_logs_adds_no_node(tmp_path: Path, separator: str, owner: str) -> None:
    line, path = "pmxcfs[4]: [status] notice: received log", tmp_path / "journal.txt"
    path.write_text(f"Jan 05 10:00:00 pve1 {line}\n{separator}\n-- Reboot --\nJan 05 10:00:40 pve2 {line}\n")
    assert [entry.node for entry in read_logs([path]).entries if entry.template == BOOT_MARKER] == [owner]


def test_routine_line_after_a_boot_marker_gives_only_the_latest_time_of_the_boot() -> None:
    later = f"Jan 05 15:00:00 {SYNCED}\n"
    diagnosis = diagnose_until_reboot(EXPIRY, after=later)
    drafts = derive_timeline_events(diagnosis).drafts
    assert [draft.inferred for draft in drafts if isinstance(draft.body, NodeBooted)] == [True]
    assert "pve1 was fenced" in summarize_incident(diagnosis)
    assert "By 15:00:00, pve1 booted" in summarize_incident(diagnose_until_reboot(after=later))


def test_undated_boots_long_apart_are_not_a_power_failure() -> None:
    line = "pmxcfs[4]: [status] notice: received log"
    diagnosis = diagnose_until_reboot(f"00:00 pve1 {line}", after=f"Jan 05 18:00:00 pve2 {line}\n-- Reboot --\n")
    assert "same time" not in summarize_incident(diagnosis)


def test_reboot_during_a_membership_change_might_be_a_fencing() -> None:
    timeout = "00:00 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration."
    assert "If HA was active there" in render(diagnose_until_reboot(timeout))


def test_power_failure_comes_after_the_last_lines() -> None:
    line = "pmxcfs[4]: [status] notice: received log"
    diagnosis = diagnose_until_reboot(f"00:00 pve1 {line}", after=f"Jan 05 10:00:20 pve2 {line}\n-- Reboot --\n")
    assert summarize_incident(diagnosis).startswith("After 10:00:00, both nodes went down")


def test_disk_error_after_a_reset_does_not_replace_its_logged_cause() -> None:
    refusal = "pve1 pve-ha-lrm[7]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    diagnosis = diagnose(
        *(f"00:{second:02} {refusal}" for second in range(0, 51, 10)),
        EXPIRY,
        "01:30 pve1 corosync[6]: [MAIN  ] Couldn't store new ring id 5 to stable storage: Input/output error (5)",
    )
    fencing = next(each for each in diagnosis.events if each.kind == "fenced_by_watchdog")
    assert diagnosis.graph.trace_causes(fencing)[0].kind == "pmxcfs_missing"


def test_recovery_follows_from_the_lock_takeover_without_a_known_outage() -> None:
    diagnosis = diagnose(
        "00:00 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'unknown' => 'fence'",
        "01:00 pve1 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve3'",
        "01:00 pve1 pve-ha-crm[7]: service 'vm:100': state changed from 'fence' to 'recovery'",
        "01:00 pve1 pve-ha-crm[7]: recover service 'vm:100' from fenced node 'pve3' to node 'pve2'",
    )
    drafts = derive_timeline_events(diagnosis).drafts
    cause = next(draft.cause for draft in drafts if getattr(draft.body, "new", "") == "recovery")
    assert cause is not None and isinstance(cause.body, LockExpired)


def test_peer_without_a_log_is_not_assumed_to_run_after_a_token_timeout() -> None:
    timeout = "00:35 pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration."
    lines = timeout, *REMOVAL, "00:36 pve1 corosync[5]: [QUORUM] Members[1]: 1"
    assert "≈ running" not in draw_lanes(replay(*lines)) + draw_cluster(replay(*lines), 0.5)

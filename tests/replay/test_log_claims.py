"""Tests that the cards and lanes of logs say only what the lines prove about a state, a time, or a cause."""

from tests.diagnosis.incident.test_claims import render
from tests.diagnosis.incident.test_evidence import diagnose_text
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_lanes
from totemviz.analysis.causal_chain import explain_event, find_last_event
from totemviz.analysis.history import History
from totemviz.diagnosis.incident.diagnosis import Diagnosis
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.replay.logs.to_timeline import build_log_timeline
from totemviz.state.facts import Component, FactKey
from totemviz.trace.timeline import Timeline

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

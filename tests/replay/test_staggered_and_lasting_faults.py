"""Tests that logs report a period instead of one time, and that the headline omits no fault that the lines show."""

from tests.replay.test_log_claims import QUORATE_PAIR, SYNCED, diagnose, replay
from tests.replay.test_read_back import fold
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.narration.headline import render_headline
from totemviz.units import SECOND


def read_headline(*lines: str) -> str:
    state = fold(replay(*lines))
    return render_headline(state, state.time_ns + SECOND)


def test_power_failure_is_dated_after_the_last_lines() -> None:
    diagnosis = diagnose(
        "00:50 pve1 corosync[5]: [QUORUM] Members[2]: 1 2",
        "00:10 pve2 pmxcfs[4]: [status] notice: received log",
        "02:10 pve1 kernel: Linux version 6.8.12-4-pve",
        "02:20 pve2 kernel: Linux version 6.8.12-4-pve",
    )
    assert "After 10:00:10, both nodes went down" in summarize_incident(diagnosis)


def test_series_of_link_outages_has_a_period() -> None:
    lines = [
        line
        for minute in ("00", "01")
        for line in (
            f"{minute}:10 pve2 corosync[5]: [KNET  ] link: host: 1 link: 0 is down",
            f"{minute}:10 pve2 corosync[5]: [KNET  ] host: host: 1 has no active links",
            f"{minute}:12 pve2 corosync[5]: [KNET  ] rx: host: 1 link: 0 is up",
        )
    ]
    assert "Between 10:00:10 and 10:01:10, all corosync links" in summarize_incident(diagnose(*lines))


def test_headline_reports_a_failed_pmxcfs() -> None:
    failure = (
        "00:20 pve1 pmxcfs[4]: [database] crit: commit transaction failed: database or disk is full#010",
        "00:20 pve1 pmxcfs[4]: [dcdb] crit: serious internal error - stop cluster connection",
    )
    assert "pmxcfs on pve1 has failed" in read_headline(*QUORATE_PAIR, *failure)


def test_headline_reports_a_guest_that_stays_frozen_after_its_stop() -> None:
    lines = (
        "00:05 pve2 pve-ha-lrm[8]: service status vm:120 started",
        "00:15 pve1 pve-ha-crm[7]: service 'vm:120': state changed from 'started' to 'freeze'",
        "00:16 pve2 pve-ha-lrm[8]: stopping service vm:120",
        "00:20 pve2 pve-ha-lrm[8]: service status vm:120 stopped",
    )
    assert "VM 120 has been down" in read_headline(*QUORATE_PAIR, *lines)
    assert "VM 120 has been down" not in read_headline(*QUORATE_PAIR, *lines[:2])


def test_membership_that_interrupts_a_synchronization_needs_its_own_to_prove_other_members() -> None:
    lines = (
        *QUORATE_PAIR,
        "00:10 pve1 corosync[5]: [QUORUM] Sync members[3]: 1 2 3",
        "00:10 pve1 corosync[5]: [TOTEM ] A new membership (1.2d) was formed. Members joined: 3",
        "00:39 pve1 corosync[5]: [QUORUM] Sync members[2]: 1 3",
        "00:39 pve1 corosync[5]: [TOTEM ] A new membership (1.45) was formed. Members left: 2",
    )
    assert fold(replay(*lines)).nodes[3].members == ()
    assert fold(replay(*lines, f"00:40 {SYNCED}")).nodes[3].members == (1, 3)

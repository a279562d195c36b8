"""Tests that the Timeline view gives each statement about logs no more certainty than their lines do."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.exported_runs import choose_options, export_run
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.tui.timeline.situations import read_files, show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.history import History
from totemviz.analysis.history.state_lanes import LaneSeverity, LaneState
from totemviz.diagnosis.report import render_text
from totemviz.session.input_loading import InputOpener
from totemviz.state.facts import Component, FactKey
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND

SLOW_REMOVAL = (
    "10:00:00 pve2 corosync[5]:   [TOTEM ] A processor failed, forming new configuration: token timed out (21200ms),"
    " waiting 40000ms for consensus.",
    "10:00:40 pve2 corosync[5]:   [QUORUM] Sync members[2]: 2 3",
    "10:00:40 pve2 corosync[5]:   [TOTEM ] A new membership (2.9) was formed. Members left: 1",
)


def read_lines(tmp_path: Path, *lines: str) -> History:
    (tmp_path / "journal.txt").write_text("".join(f"Mar 02 {line}\n" for line in lines))
    return read_files([tmp_path / "journal.txt"])


def read_recording(name: str, node: str = "") -> History:
    return read_files(sorted((TRACES / "ha" / name).glob(f"{node}*.log")))


def draw(history: History, width: int = 120, height: int = 34) -> str:
    return get_text(draw_timeline(show(history), width, height).canvas)


def get_state(history: History, owner: int | str, component: Component, time_ns: int) -> LaneState:
    return history.data.lanes[FactKey(owner, component)].get_state(time_ns)


def test_ha_master_misses_a_node_at_the_time_of_its_own_line(tmp_path: Path) -> None:
    history = read_lines(
        tmp_path,
        "10:00:00 pve1 corosync[5]:   [KNET  ] link: host: 3 link: 0 is down",
        "10:00:16 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'",
        "10:01:06 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'unknown' => 'fence'",
        "10:02:06 pve1 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve3'",
    )
    missed, taken_over = (step for step in history.steps if step.kind in ("node_missed", "lock_expired"))
    assert taken_over.time_ns - missed.time_ns == 110 * SECOND


@needs_lab_recordings
def test_failed_start_that_only_the_master_reports_has_no_exact_time() -> None:
    assert "by 01:02:37" in draw(read_recording("g-start-fails", "pve1"))


@needs_lab_recordings
def test_new_ha_master_has_a_card_after_a_failure() -> None:
    history = read_recording("c-master-power-cut")
    (step,) = (step for step in history.steps if step.kind == "master_changed")
    assert (step.nodes, [cause.kind for cause in step.causes]) == ([3], ["removed"])


@needs_lab_recordings
def test_guest_of_a_fenced_node_might_have_been_recovered_elsewhere() -> None:
    history = read_recording("a-cut-off", "pve3")
    assert get_state(history, "vm:102", Component.GUEST, history.end_ns).labels[0] == "might be down"


@needs_lab_recordings
def test_guest_that_returns_after_maintenance_was_not_found_stopped() -> None:
    steps = read_recording("i-commands", "pve3").steps
    assert not any(step.kind == "guest_crashed" and "ct:103" in step.guests for step in steps)


@needs_lab_recordings
def test_planned_reboot_is_neither_a_network_fault_nor_a_time_in_which_corosync_runs() -> None:
    history = read_recording("i-commands")
    stop = next(step for step in history.steps if step.kind == "finding:node_left_in_order")
    assert not get_state(history, 3, Component.NETWORK, stop.time_ns + 40 * SECOND).is_problem
    history = read_recording("i-commands", "pve3")
    boot = next(step for step in history.steps if step.kind == "booted")
    assert get_state(history, 3, Component.COROSYNC, boot.time_ns - 5 * SECOND).severity is LaneSeverity.UNKNOWN


def test_host_is_not_online_after_its_log_has_broken_off(tmp_path: Path) -> None:
    boot = "pve1 kernel: Linux version 6.8.12-4-pve (build@proxmox)"
    last = "10:20:00 pve1 pmxcfs[8]: [dcdb] notice: data verification successful"
    others = [f"10:19:{second:02} pve1 smartd[9]: Device: /dev/sda, temperature is {second}" for second in range(30)]
    history = read_lines(tmp_path, f"10:00:00 {boot}", *others, last, f"10:21:00 {boot}")
    broke_off = next(step for step in history.steps if step.kind == "log_broke_off")
    assert get_state(history, 1, Component.HOST, broke_off.time_ns + 30 * SECOND).severity is LaneSeverity.UNKNOWN


def test_node_that_is_removed_twice_was_not_absent_in_between(tmp_path: Path) -> None:
    removal = (
        "pve1 corosync[5]:   [TOTEM ] A new membership (1.{}) was formed. Members left: 3",
        "pve1 corosync[5]:   [TOTEM ] Failed to receive the leave message. failed: 3",
    )
    history = read_lines(tmp_path, *(f"1{hour}:00:00 {line.format(hour * 8)}" for hour in (1, 3) for line in removal))
    assert get_state(history, 3, Component.COROSYNC, 3600 * SECOND).severity is LaneSeverity.UNKNOWN


def test_delay_after_an_estimated_time_is_an_estimate(tmp_path: Path) -> None:
    text = draw(read_lines(tmp_path, *SLOW_REMOVAL), 160)
    assert "─ ≈ 21.2 s ─" in text
    assert "─ 40.0 s ─" in text


def test_token_plot_is_labeled_in_a_narrow_terminal(tmp_path: Path) -> None:
    text = draw(read_lines(tmp_path, *SLOW_REMOVAL), 80, 18)
    assert "longest wait 61.2 s" in text
    assert "╌ 21.2 s ╌" not in text


@needs_lab_recordings
def test_wait_for_the_lock_is_not_labeled_like_the_outage_before_it() -> None:
    assert "HA waits" in draw(read_recording("d-pmxcfs-stopped-90s"))


def test_fenced_node_is_not_shown_as_offline_long_after_its_reset(tmp_path: Path) -> None:
    history = read_lines(
        tmp_path,
        "10:00:00 pve1 watchdog-mux[4]: client (PID 31) watchdog expired - disable watchdog updates",
        "10:00:01 pve1 kernel: watchdog: watchdog0: watchdog did not stop!",
        "10:20:00 pve1 pve-ha-lrm[9]: starting service vm:100",
    )
    assert "fenced" in get_state(history, 1, Component.HOST, 60 * SECOND).labels
    assert get_state(history, 1, Component.HOST, 600 * SECOND).severity is LaneSeverity.UNKNOWN
    assert history.steps[-1].kind == "booted"


@needs_lab_recordings
def test_long_unexplained_line_is_shortened() -> None:
    report = open_files(*sorted((TRACES / "ha" / "d-pmxcfs-stopped-90s").glob("*.log"))).build_report()
    quotes = report.sections[0].table
    assert quotes
    assert all(len(quote) < 200 and quote.endswith("…") for quote in quotes)


def test_line_without_a_prefix_gets_neither_a_time_nor_a_host(tmp_path: Path) -> None:
    error = "service 'ct:107' in error state, must be disabled and fixed first"
    (tmp_path / "journal.txt").write_text(f"Mar 02 10:00:00 pve1 pve-ha-lrm[6]: stopping service ct:107\n{error}\n")
    (line,) = (line for line in draw(read_files([tmp_path / "journal.txt"])).splitlines() if error in line)
    assert line.split(error)[0].split() == ["no", "time", "HA:"]
    with InputOpener() as opener:
        report = render_text(opener.open_inputs([str(tmp_path / "journal.txt")]).build_report())
    assert f"  {error}" in report


def test_card_from_a_line_without_a_timestamp_has_no_time_and_no_delay(tmp_path: Path) -> None:
    (tmp_path / "journal.txt").write_text(
        "Mar 02 10:00:00 pve1 pve-ha-lrm[5]: got shutdown request with shutdown policy 'conditional'\n"
        "Mar 02 10:00:00 pve1 pve-ha-lrm[5]: shutdown LRM, stop all services\n"
        "Mar 02 10:00:10 pve1 pve-ha-lrm[6]: stopping service ct:107\n"
        "service 'ct:107' in error state, must be disabled and fixed first\n"
    )
    text = draw(read_files([tmp_path / "journal.txt"]))
    assert next(line for line in text.splitlines() if "10:00:00" in line).split() == [
        "1",
        "10:00:00",
        "2",
        "no",
        "time",
    ]
    assert "10.0 s" not in text


def test_first_sign_of_a_running_node_is_only_the_latest_time_of_its_boot(tmp_path: Path) -> None:
    history = read_lines(
        tmp_path,
        "10:00:04 pve1 watchdog-mux[3]: client watchdog expired - disable watchdog updates",
        "10:20:42 pve1 kernel: tg3 nic0: Link is up at 1000 Mbps, full duplex",
        "10:20:51 pve1 pve-ha-lrm[9]: starting service vm:100",
    )
    assert "by 10:20:42" in draw(history)


@needs_lab_recordings
def test_node_whose_log_breaks_off_has_a_lane_of_its_own() -> None:
    text = draw(read_files([TRACES.with_name("cases") / "post-seven-nodes-at-once" / "journal.txt"]))
    assert [line.split()[0] for line in text.splitlines() if " host " in line] == ["pve7"]


@needs_lab_recordings
def test_ruler_with_one_row_has_two_times_between_its_compressed_waits() -> None:
    picture = draw(read_recording("a-cut-off", "pve3"), 80, 18)
    assert picture.count("╵01:0") >= 2, picture


LONG_PAUSE = (
    "10:00:55 pve1 corosync[5]:   [MAIN  ] Corosync main process was not scheduled (@1) for {}.0000 ms"
    " (threshold is 2700.0000 ms). Consider token timeout increase."
)


def read_random_run(seed: int) -> History:
    run = export_run(choose_options(seed), after_s=20)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    return history


def test_wait_is_not_the_longest_if_a_stalled_node_logs_a_longer_one(tmp_path: Path) -> None:
    warning = "10:00:55 pve1 corosync[5]:   [TOTEM ] Token has not been received in 76000 ms"
    assert "this wait: 61.2 s" in draw(read_lines(tmp_path, *SLOW_REMOVAL, LONG_PAUSE.format(76000), warning))


@pytest.mark.parametrize(("pause_ms", "causes"), [(12000, ["node_stalled"]), (4000, [])])
def test_stall_that_outlasts_the_watchdog_device_causes_the_reset(
    tmp_path: Path, pause_ms: int, causes: list[str]
) -> None:
    history = read_lines(
        tmp_path, LONG_PAUSE.format(pause_ms), "10:00:55 pve1 kernel: softdog: Initiating system reboot"
    )
    assert [cause.kind for step in history.steps if step.kind == "fenced" for cause in step.causes] == causes


def test_watchdog_is_not_shown_as_healthy_after_a_missed_update(tmp_path: Path) -> None:
    history = read_lines(
        tmp_path,
        "10:00:00 pve1 pve-ha-lrm[7]: status change wait_for_agent_lock => active",
        "10:00:47 pve1 pve-ha-lrm[7]: status change active => lost_agent_lock",
        "10:01:13 pve1 watchdog-mux[4]: client (PID 7) watchdog is about to expire",
    )
    (node,) = history.data.names
    states = [get_state(history, node, Component.WATCHDOG, time_s * SECOND) for time_s in (20, 40, 60)]
    assert [state.is_line for state in states] == [True, False, False]
    assert states[-1].is_problem


@pytest.mark.slow
def test_stall_during_a_membership_change_causes_the_removal() -> None:
    (removal,) = (step for step in read_random_run(50043).steps if step.kind == "removed")
    assert "node_stalled" in [cause.kind for cause in removal.causes]


@pytest.mark.slow
def test_boot_is_shown_although_a_flapping_link_hides_the_absence() -> None:
    assert any(step.kind == "booted" and step.nodes == [2] for step in read_random_run(50003).steps)

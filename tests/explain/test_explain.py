"""Tests for the facts that `explain` reports, and for the inference rules for logs."""

import json
import re
from pathlib import Path

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.explain.reading import BOOT, CASES, CRON, EXPIRY, SAMPLE_LOGS, explain, make_log, open_logs
from tests.recording.capture_files import read_frames, write_frames
from tests.recording.recordings import SHIPPED
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.model.outcomes.outcome import Outcome
from totemviz.report.renderers import render_json, render_text

WARNING = "watchdog-mux[7]: client (PID 9) watchdog is about to expire"
UPDATE = "watchdog-mux[7]: client (PID 9) watchdog was updated before expiring"
REBOOT = "systemd-logind[5]: System is rebooting."
MUX_START = "watchdog-mux[2]: Watchdog driver 'Software Watchdog', version 0"


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        pytest.param({0: EXPIRY}, "fenced", id="the log ends at the expiry"),
        pytest.param({0: EXPIRY, 8: CRON, 90: BOOT}, "fenced", id="a boot follows the expiry"),
        pytest.param({0: WARNING, 90: BOOT}, "fenced", id="a boot follows the warning"),
        pytest.param({0: WARNING, 90: MUX_START}, "fenced", id="only watchdog-mux shows the boot"),
        pytest.param({0: WARNING}, None, id="the log ends at the warning"),
        pytest.param({0: EXPIRY, 40: CRON}, None, id="the node outlives its watchdog"),
        pytest.param({0: WARNING, 5: UPDATE, 90: BOOT}, "restarted", id="the watchdog was updated"),
        pytest.param({0: WARNING, 60: CRON, 200: BOOT}, "restarted", id="the node outlives the warning"),
        pytest.param({0: REBOOT, 90: BOOT}, "shutting_down", id="a requested reboot"),
        pytest.param({0: CRON, 1: BOOT}, None, id="the log begins with a boot"),
    ],
)
def test_restart_is_classified_by_the_lines_before_it(lines: dict[float, str], expected: str | None) -> None:
    states = explain(make_log(lines))["outcome"]["states_s"]
    assert states.keys() & {"fenced", "restarted", "shutting_down"} == {expected} - {None}


def test_inferred_reset_names_its_rule() -> None:
    spans = RecordedIncidents(open_logs(make_log({0: EXPIRY})).merged).state.spans
    [reset] = [span for span in spans if span.state is State.FENCED]
    assert (reset.is_inferred, reset.status.rule, reset.start_ns) == (True, "L5", 11e9)


def test_node_that_restarts_during_its_absence_was_silent() -> None:
    result = explain(*(path.read_text() for path in sorted((SHIPPED / "power-loss").glob("*.log"))))
    assert "pve3 was silent" in result["summary"]
    assert "restart" in result["summary"]
    assert "knet_down" not in [step["kind"] for step in result["outcome"]["chain"]]


def test_boot_marker_between_two_hosts_is_not_a_restart() -> None:
    before = make_log({0: UPDATE})
    after = f"-- Boot 5c47 --\n{make_log({90: UPDATE})}"
    assert "restarted" in explain(before + after)["outcome"]["states_s"]
    assert not explain(before + make_log({30: UPDATE}, "pve2") + after)["outcome"]["states_s"]


def test_hosts_get_their_ids_from_process_ids_and_by_elimination() -> None:
    lines = {
        0: "corosync[8]: [QUORUM] Sync members[2]: 1 2",
        0.1: "corosync[8]: [TOTEM ] A new membership (1.d) was formed. Members left: 3",
        0.2: "pmxcfs[40]: [dcdb] notice: members: 1/30, 2/40",
        9: "pve-ha-crm[6]: node 'ash': state changed from 'online' => 'unknown'",
    }
    nodes = open_logs(make_log(lines, "oak"), make_log({0: lines[0]}, "yew")).timeline[0].body.nodes
    assert [(node.nodeid, node.name) for node in nodes] == [(1, "yew"), (2, "oak"), (3, "ash")]


def test_two_link_failures_among_five_nodes_are_separate_and_in_order() -> None:
    inputs = open_logs((CASES / "log-one-late-then-one-cut-off.txt").read_text())
    assert len(inputs.timeline[0].body.nodes) == 5
    report = build_explain_report(inputs)
    assert [step["count"] for step in render_json(report)["outcome"]["chain"] if step["kind"] == "knet_down"] == [1, 1]
    times = re.findall(r"^ +\d+ +(\d\d:\d\d:\d\d)", "\n".join(render_text(report)), re.MULTILINE)
    assert times and times == sorted(times)


def test_host_gets_no_id_if_its_possible_ids_fail_separately() -> None:
    failure = "corosync[8]: [KNET  ] link: host: {} link: 0 is down"
    witness = make_log({0: failure.format(2), 60: failure.format(3)}, "oak")
    member = make_log({90: "corosync[8]: [QUORUM] Members[2]: 2 3"}, "elm")
    nodes = open_logs(witness, member).timeline[0].body.nodes
    assert [node.might_be for node in nodes if node.name == "elm"] == [(2, 3)]


def test_logged_hosts_are_named_in_order_instead_of_counting_as_the_whole_cluster() -> None:
    hosts = ["pve1", "pve2", "pve10"]
    summary = explain(*(make_log({0: EXPIRY}, host) for host in hosts))["summary"]
    assert re.findall(r"pve\d+", summary) == hosts


def test_event_of_another_recording_is_not_taken_for_an_own_one() -> None:
    first = open_logs(make_log({0: WARNING})).timeline
    second = open_logs(make_log({0: EXPIRY})).timeline
    assert first.has_event(first[1])
    assert not second.has_event(first[1])


def test_process_name_in_parentheses_does_not_hide_the_host() -> None:
    inputs = open_logs((CASES / "log-planned-reboot-warnings.txt").read_text())
    assert list(inputs.logs.by_host) == ["pve1", "pve2", "pve5"]


def test_other_incident_has_the_time_of_what_its_summary_names() -> None:
    [shutdown] = explain((CASES / "log-nic-hang-both-links.txt").read_text())["other_incidents"]
    assert "00:35:03" in shutdown


def test_wrong_clock_is_moved_to_that_of_the_majority() -> None:
    ring = "corosync[8]: [TOTEM ] A new membership (1.d) was formed. Members joined: 4"
    inputs = open_logs(make_log({47: ring}, "a"), make_log({7: ring}, "b"), make_log({7: ring}, "c"))
    assert [warning.file for warning in inputs.merged.warnings] == ["a"]
    assert len({line.time_ns for line in inputs.logs.iter_lines()}) == 1


def test_memberships_within_one_second_are_not_replayed_by_the_next_host() -> None:
    messages = [
        "[QUORUM] Sync members[2]: 1 2",
        "[TOTEM ] A new membership (1.9) was formed. Members",
        "[QUORUM] Sync members[3]: 1 2 3",
        "[TOTEM ] A new membership (1.d) was formed. Members joined: 3",
    ]
    logs = ["".join(make_log({0: f"corosync[8]: {text}"}, host) for text in messages) for host in ("pve1", "pve2")]
    assert not explain(*logs)["outcome"]["removed"]


def test_stated_time_zones_are_converted() -> None:
    local = f"2026-09-09T05:00:02+02:00 pve2 {EXPIRY}\n"
    assert explain(make_log({0: EXPIRY}), local) == explain(make_log({0: EXPIRY}), make_log({2: EXPIRY}, "pve2"))


def test_unstated_change_of_daylight_saving_time_is_noted() -> None:
    for day, note_count in (("Mar 29", 1), ("Mar 30", 0)):
        inputs = open_logs(f"{day} 01:59:55 pve1 {WARNING}\n{day} 03:00:05 pve1 {EXPIRY}\n")
        assert inputs.timeline and len(inputs.warnings) == note_count


def test_failure_outranks_a_later_planned_stop() -> None:
    change = "corosync[8]: [TOTEM ] A new membership (1.{}) was formed. Members {}"
    lines = {
        0: change.format(5, "left: 2"),
        30: change.format(6, "joined: 2"),
        900: "corosync[8]: [CFG   ] Node 3 was shut down by sysadmin",
        901: change.format(7, "left: 3"),
    }
    incidents = RecordedIncidents(open_logs(make_log(lines)).merged)
    assert [incident.tiles[0].span.node for incident in incidents.ranked] == [2, 3]


def test_message_is_routine_only_at_startup() -> None:
    failure = "pmxcfs[4]: [quorum] crit: quorum_initialize failed: 2"
    assert not explain(make_log({0: BOOT, 9: failure, 500: EXPIRY}))["log_messages"]
    assert explain(make_log({0: BOOT, 400: failure, 500: EXPIRY}))["log_messages"]


@pytest.mark.parametrize("program", ["corosync[8]", "zed[2]"])
def test_unknown_error_is_quoted_even_if_nothing_is_recognized(program: str) -> None:
    [quote] = explain(make_log({0: CRON, 1: f"{program}: the flux capacitor failed", 2: CRON}))["unrecognized_errors"]
    assert "flux capacitor" in quote


def test_lines_without_a_time_have_a_meaning_but_no_state() -> None:
    report = explain((CASES / "log-watchdog-client-died.txt").read_text())
    assert report["log_messages"] and not report["outcome"]["states_s"]


def test_command_output_gets_one_line_about_what_to_collect() -> None:
    result = run_totemviz("explain", "Quorate: No\nExpected votes: 3\n")
    assert (result.returncode, result.stderr.count("\n"), "journalctl" in result.stderr) == (2, 1, True)


def test_empty_logs_beside_captures_are_only_notes() -> None:
    paths = sorted(find_recording("one-write").directory.iterdir())
    report = json.loads(run_totemviz("explain", "--json", *paths).stdout)
    assert tuple(report["outcome"]) == Outcome.__struct_fields__
    assert not report["warnings"] and any("pve1.log" in note for note in report["notes"])
    with pytest.warns(UserWarning, match="is empty"):
        assert totemviz.load(*paths).nodes == ("pve1", "pve2", "pve3")


def test_uneventful_capture_gets_no_advice_about_logs(tmp_path: Path, snapshot) -> None:
    directory = find_recording("one-write").directory
    idle = write_frames(tmp_path / "idle.pcap", read_frames(directory / "pve1.pcap.gz")[:60])
    [hint] = json.loads(run_totemviz("explain", "--json", idle, directory / "authkey").stdout)["hints"]
    assert hint == snapshot


def test_logs_alone_show_an_overwritten_majority() -> None:
    for name, overwritten in (("lost-write-returns", ["pve2", "pve3"]), ("catch-up", [])):
        logs = [path.read_text() for path in find_recording(name).directory.glob("*.log")]
        assert list(explain(*logs)["outcome"]["states_s"].get("tree_replaced", ())) == overwritten


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "kinds"),
    [
        ("one-write", "file_written"),
        ("hung-disk", "pmxcfs_blocked fenced guest_down_ended"),
        ("disk-stops-token", "corosync_down corosync_blocked token_timeout removed"),
        ("one-disk-fences-all", "pmxcfs_blocked pmxcfs_syncing fenced"),
        ("power-loss", "token_timeout removed caught_up"),
        ("packet-loss", "message_lost message_resent"),
        ("partition", "no_quorum caught_up"),
        ("corosync-paused", "corosync_paused removed"),
        ("recovery", "write_recovered"),
        ("lost-write", "write_lost"),
        ("lost-write-returns", "tree_replaced write_restored"),
        ("catch-up", "corosync_down caught_up"),
    ],
)
def test_example_makes_its_point(name: str, kinds: str) -> None:
    outcome = json.loads(run_totemviz("explain", "--json", "--example", name).stdout)["outcome"]
    assert {step["kind"] for step in outcome["chain"]} >= set(kinds.split())


@pytest.mark.golden
def test_report_matches_its_snapshot(update_snapshots: bool) -> None:
    report = build_explain_report(open_logs((SAMPLE_LOGS / "card-hangs.log").read_text()))
    text = "\n".join(render_text(report)) + "\n"
    snapshot = Path(__file__).with_name("nic-hang-report.txt")
    if update_snapshots:
        snapshot.write_text(text, encoding="utf-8")
    assert text == snapshot.read_text(encoding="utf-8")

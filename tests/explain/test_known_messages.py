"""Tests of what `explain` makes of the messages of Proxmox VE 9.3, and of codes such as exit statuses.

The directories in `known_messages` have the logs of real daemons: corosync 3.2.0, knet 1.36, and pve-cluster 9.1.17.
The single files were written for these tests.
"""

import json
import re
from pathlib import Path

import pytest

from tests.explain.reading import CRON, EXPIRY, NO_LINKS, START, explain, find_roots, make_log, open_logs
from totemviz.errors import UserError
from totemviz.events.logcatalog.matcher import match_line
from totemviz.events.status import State
from totemviz.explain.report import build_explain_report
from totemviz.protocols.totem.states import GatherReason
from totemviz.report.pve_manual import MANUAL_SECTIONS
from totemviz.report.renderers import render_text

SAMPLES = Path(__file__).with_name("known_messages")
LOST_QUORUM = "pmxcfs[4]: [status] notice: node lost quorum"
LOST_COROSYNC = "pmxcfs[4]: [quorum] crit: quorum_dispatch failed: CS_ERR_LIBRARY"
HAS_QUORUM = "pmxcfs[4]: [status] notice: node has quorum"
PRIMARY = "corosync[9]: [QUORUM] This node is within the primary component and will provide service."
FRACTION = re.compile(r"\.\d{3}(?=\+)")
EXITED = "systemd[1]: corosync.service: Main process exited, "
EXIT_WORDS = {
    4: "background",
    7: "logging",
    8: "configuration",
    9: "priority",
    12: "database",
    13: "services",
    15: "fatal",
    16: "state directory",
    17: "PID file",
    18: "already running",
    19: "/dev/null",
    20: "failed to load",
    21: "ring ID",
    22: "statistics",
    99: "load test",
}


def read(pattern):
    return [path.read_text(encoding="utf-8") for path in sorted(SAMPLES.glob(pattern))]


def list_missing(words, value):
    text = json.dumps(value, ensure_ascii=False)
    return [word for word in words if word not in text]


# New messages


@pytest.mark.parametrize(("name", "count"), [("new-lines.log", 59), ("new-messages.log", 7)])
def test_every_new_line_is_known_and_whole(name, count):
    inputs = open_logs(*read(name))
    lines = list(inputs.logs.iter_lines())
    assert len(lines) == count
    assert [line.text for line in lines if not match_line(line.program, line.text)] == []
    assert not inputs.warnings


@pytest.mark.parametrize(
    ("number", "words"),
    [
        (5, ["I/O error", "might have applied"]),
        (11, ["cluster log"]),
        (15, ["200 ms", "can't start"]),
        (28, ["disarmed", "without stopping"]),
        (29, ["stays on this node"]),
        (30, ["node affinity"]),
        (31, ["offline"]),
        (32, ["already on"]),
        (33, ["maintenance", "online"]),
    ],
)
def test_new_line_has_its_meaning(number, words):
    line = read("new-lines.log")[0].splitlines()[number - 1]
    assert not list_missing(words, explain(line)["summary"])


@pytest.mark.parametrize(
    ("name", "effect", "root", "node"),
    [
        ("boot-and-rejoin", State.REMOVED, State.SILENT, "pve3"),
        ("full-disk", State.PMXCFS_FAILED, State.DISK_FULL, "pve3"),
        ("link-down", State.NO_QUORUM, State.KNET_DOWN, "pve3"),
        ("lock-age", State.NO_QUORUM, State.KNET_DOWN, "pve1"),
        ("write-in-flight", State.NO_QUORUM, State.COROSYNC_LOST, "pve3"),
    ],
)
def test_recording_is_explained(name, effect, root, node):
    logs = read(f"{name}/*.log")
    report = explain(*logs)
    assert find_roots(logs, effect) == {root}
    assert list(report["outcome"]["states_s"][effect]) == [node]
    assert "unknown" not in report["summary"]
    assert not report["unrecognized_errors"] and not report["warnings"]


# The connection to corosync


@pytest.mark.parametrize("error", ["CS_ERR_LIBRARY", "2"])
@pytest.mark.parametrize("call", ["quorum_dispatch", "cpg_dispatch", "cmap_dispatch"])
def test_broken_connection_explains_lost_quorum_but_proves_no_exit(call, error):
    log = make_log({0: f"pmxcfs[4]: [dcdb] crit: {call} failed: {error}", 0.1: LOST_QUORUM, 9: CRON})
    assert find_roots([log], State.NO_QUORUM) == {State.COROSYNC_LOST}
    assert set(explain(log)["outcome"]["states_s"]) == {"corosync_lost", "no_quorum"}


def test_broken_connection_is_the_root_cause_of_fencing():
    lost_lock = "pve-ha-lrm[5]: status change active => lost_agent_lock"
    log = make_log({0: LOST_COROSYNC, 0.1: LOST_QUORUM, 12: lost_lock, 58: EXPIRY})
    assert find_roots([log], State.FENCED) == {State.COROSYNC_LOST}


def test_several_nodes_lose_their_connections():
    logs = [make_log({0: LOST_COROSYNC, 0.1: LOST_QUORUM}, host) for host in ("pve1", "pve2")]
    assert "pmxcfs on pve1 and pve2 lost its connection" in explain(*logs)["summary"]


@pytest.mark.parametrize("exit_s", [0.9, 1.2])
def test_logged_exit_replaces_the_broken_connection(exit_s):
    lines = {1: LOST_COROSYNC, 1.1: LOST_QUORUM, exit_s: f"{EXITED}code=killed, status=9/KILL", 9: CRON}
    states = explain(make_log(dict(sorted(lines.items()))))["outcome"]["states_s"]
    assert "corosync_exited" in states and "corosync_lost" not in states


@pytest.mark.parametrize("has_fractions", [True, False])
@pytest.mark.parametrize(
    "last_words",
    [
        "[MAIN  ] Node was shut down by a signal",
        "[MAIN  ] Completed service synchronization, ready to provide service.",
    ],
    ids=["logged stop", "unlogged stop"],
)
def test_restart_within_a_second_loses_no_quorum_afterward(last_words, has_fractions):
    corosync = make_log({1.1: f"corosync[8]: {last_words}", 1.5: START, 1.9: PRIMARY})
    pmxcfs = make_log({1.11: LOST_COROSYNC, 1.12: LOST_QUORUM, 7: HAS_QUORUM})
    logs = [corosync if has_fractions else FRACTION.sub("", corosync), FRACTION.sub("", pmxcfs)]
    assert not find_roots(logs, State.NO_QUORUM) and not find_roots(logs, State.COROSYNC_LOST)


@pytest.mark.parametrize("rounded_count", [0, 1, 2])
def test_restart_without_a_new_quorum_keeps_the_loss(rounded_count):
    corosync = make_log({1.1: "corosync[8]: [MAIN  ] Node was shut down by a signal", 1.5: START})
    pmxcfs = make_log({1.11: LOST_COROSYNC, 1.12: LOST_QUORUM, 41: HAS_QUORUM})
    logs = [FRACTION.sub("", log) if index < rounded_count else log for index, log in enumerate([pmxcfs, corosync])]
    assert explain(*logs)["outcome"]["states_s"]["awaiting_quorum"] == {"pve1": pytest.approx(40, abs=1)}


@pytest.mark.parametrize(("reconnection", "loss_s"), [({0.3: HAS_QUORUM}, 0.5), ({}, 0.8), ({}, 30)])
def test_broken_connection_to_the_new_corosync_counts(reconnection, loss_s):
    log = make_log({0: START, 0.2: PRIMARY, **reconnection, loss_s: LOST_COROSYNC, loss_s + 0.1: LOST_QUORUM, 50: CRON})
    assert find_roots([log], State.NO_QUORUM) == {State.COROSYNC_LOST}


# Codes


@pytest.mark.parametrize("wording", ["{0.value}({0.text}).", "{0.value}."])
def test_each_gather_reason_has_its_own_meaning(wording):
    texts = [f"corosync[8]: [TOTEM ] entering GATHER state from {wording.format(reason)}" for reason in GatherReason]
    meanings = {explain(make_log({0: text}))["summary"] for text in texts}
    assert len(meanings) == len(explain(make_log(dict(enumerate(texts))))["log_messages"]) == len(texts)
    assert not any("can't decode" in meaning for meaning in meanings)


@pytest.mark.parametrize(("status", "words"), EXIT_WORDS.items())
def test_exit_status_is_decoded_in_both_lines(status, words):
    own_line = f"corosync[8]: [MAIN  ] Corosync Cluster Engine exiting with status {status} at main.c:1."
    for text in own_line, f"{EXITED}code=exited, status={status}/n/a":
        report = explain(make_log({0: text}))
        assert words in report["summary"]
        assert ("corosync_exited" in report["outcome"]["states_s"]) is (status != 18)


@pytest.mark.parametrize(("status", "cause"), [(8, "address"), (15, "Totem layer"), (20, "quorum section")])
def test_exit_status_has_only_the_causes_that_lead_to_it(status, cause):
    meaning = match_line(
        "corosync", f"Corosync Cluster Engine exiting with status {status} at main.c:1."
    ).message.meaning
    assert [each for each in ("address", "Totem layer", "quorum section", "nodelist") if each in meaning] == [cause]


@pytest.mark.parametrize(
    ("path", "is_stale"),
    [
        *((path, True) for path in ("/etc/pve", "ls: /etc/pve/", "open '/etc/pve/.vmlist'", "cp /etc/pve2 /etc/pve")),
        *((path, False) for path in ("/mnt/etc/pve-backup", "/mnt/etc/pve", "/etc/pve-backup", "ls: /etc/pve.old/a")),
    ],
)
def test_only_a_path_in_etc_pve_shows_a_stale_mount(path, is_stale):
    match = match_line("backup", f"{path}: Transport endpoint is not connected")
    assert (match is not None and "umount" in match.message.hint) is is_stale


@pytest.mark.parametrize(
    ("error", "words"),
    [
        ("Transport endpoint is not connected", "stale mount"),
        ("File exists", "isn't empty"),
        ("No such device", "/dev/fuse"),
        ("No such file or directory", "directory /etc/pve or the device /dev/fuse"),
        ("Operation not permitted", "container"),
        ("Permission denied", "container"),
    ],
)
def test_mount_error_is_decoded(error, words):
    assert words in explain(make_log({0: f"pmxcfs[4]: [main] crit: fuse_mount error: {error}"}))["summary"]


@pytest.mark.parametrize(
    ("start", "values"),
    [
        ("corosync[8]: [TOTEM ] entering GATHER state from ", ["16(UNKNOWN).", "42."]),
        ("pmxcfs[4]: [main] crit: fuse_mount error: ", ["Invalid argument", "Cannot allocate memory"]),
        (EXITED, ["code=exited, status=1/FAILURE", "code=killed, status=6/ABRT"]),
    ],
)
def test_other_values_are_each_quoted(start, values):
    inputs = open_logs(make_log({second: start + value for second, value in enumerate(values)}))
    assert not list_missing(values, list(render_text(build_explain_report(inputs))))


# Public cases


@pytest.mark.parametrize(
    ("name", "key", "words"),
    [
        ("locked-command-timed-out.txt", "summary", ["60 s", "slow storage", "wasn't waiting"]),
        ("leftover-lock.txt", "summary", ["/etc/pve/priv/lock", "120 s"]),
        ("leftover-lock.txt", "hints", ["two minutes"]),
        ("gather-reasons.log", "log_messages", ["merge detect message", "consensus timeout expired"]),
        ("exit-status-18.log", "summary", ["already running"]),
        ("stale-mount.log", "summary", ["stale mount"]),
        ("stale-mount.log", "hints", ["umount", "pve-cluster"]),
        ("changed-address.log", "summary", ["old address", "explains why the link to node 2"]),
        ("changed-address.log", "hints", ["address", "restarts", MANUAL_SECTIONS["edit_conf"].url]),
    ],
)
def test_public_case_is_answered(name, key, words):
    report = explain(*read(name))
    assert not list_missing(words, report[key])
    assert not report["unrecognized_errors"] and not report["warnings"]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("'storage-shared'-locked command timed out - aborting", "60 s"),
        ("ls: cannot access '/etc/pve': Transport endpoint is not connected", "stale mount"),
    ],
)
def test_error_of_a_command_is_explained(text, words):
    assert words in explain(text)["summary"]


@pytest.mark.parametrize("has_restarted", [False, True])
def test_kept_address_explains_a_lost_link_in_a_long_log_until_corosync_restarts(has_restarted):
    rejection = "corosync" + read("changed-address.log")[0].splitlines()[0].partition("corosync")[2]
    lines = {**dict.fromkeys(range(200), CRON), 200: rejection, 210: START if has_restarted else CRON, 500: NO_LINKS}
    report = explain(make_log(lines))
    assert ("explains why" in json.dumps(report)) is not has_restarted
    assert ("corosync.conf" in report["hints"][0]) is not has_restarted


def test_output_of_pveperf_is_refused_with_a_pointer():
    with pytest.raises(UserError, match=re.escape("`totemviz run --disk 390.00`") + ".*Choose a system disk"):
        explain(*read("pveperf.txt"))

"""Tests that a report claims only what its input shows, however that input was pasted."""

from __future__ import annotations

import json
import os
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.diagnosis import diagnose_logs, get_finding
from totemviz.diagnosis.incident import Diagnosis
from totemviz.diagnosis.incident.diagnosis import CANNOT_TELL, NOTHING_BROKE
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.incident.templates import ENGINE, load_finding_templates
from totemviz.session.input_loading import InputOpener

POSTS = Path(__file__).parents[2] / "session" / "posts"
QUIET_LOG = """\
2026-12-24T02:17:01+00:00 pve2 CRON[81235]: (root) CMD (cd / && run-parts --report /etc/cron.hourly)
2026-12-24T02:41:13+00:00 pve2 pmxcfs[1102]: [dcdb] notice: data verification successful
2026-12-24T02:58:40+00:00 pve2 pmxcfs[1102]: [status] notice: received log
2026-12-24T03:01:07+00:00 pve2 sshd[81300]: Server listening on :: port 22.
"""


def diagnose_text(text: str) -> Diagnosis:
    with InputOpener() as opener:
        return opener.open_inputs([text]).diagnosis


def write_quiet_log(path: Path, written: datetime, ending: str = "") -> Path:
    path.write_text(QUIET_LOG + ending)
    os.utime(path, (written.timestamp(), written.timestamp()))
    return path


def test_log_that_ends_without_a_shutdown_is_inconclusive(tmp_path):
    path = write_quiet_log(tmp_path / "log", datetime(2026, 12, 24, 9, tzinfo=UTC))
    diagnosis = diagnose_logs(path)
    assert (diagnosis.verdict, get_finding(diagnosis, "not_proven").case) == (CANNOT_TELL, "ends_without_shutdown")
    report = build_incident_report(diagnosis)
    assert "03:01:07" in report.headline, "the end is the last line from any program"
    assert report.get_texts("advice")
    assert run_totemviz("explain", "--check", path).returncode == 3


def test_log_that_was_just_exported_passes_the_check_but_still_mentions_its_end(tmp_path):
    path = write_quiet_log(tmp_path / "log", datetime(2026, 12, 24, 3, 10, tzinfo=UTC))
    result = run_totemviz("explain", "--check", path)
    assert result.returncode == 0
    assert "without a shutdown" in result.stdout


def test_log_that_ends_with_a_shutdown_is_conclusive(tmp_path):
    ending = "2026-12-24T03:05:00+00:00 pve2 systemd-logind[700]: System is powering down.\n"
    diagnosis = diagnose_logs(write_quiet_log(tmp_path / "log", datetime(2026, 12, 25, tzinfo=UTC), ending))
    assert diagnosis.verdict == NOTHING_BROKE
    assert "without a shutdown" not in build_incident_report(diagnosis).headline


def test_input_without_cluster_messages_says_what_to_collect():
    diagnosis = diagnose_text("Dec 24 02:17:01 pve2 CRON[81235]: (root) CMD (true)\n" * 2)
    assert diagnosis.verdict == CANNOT_TELL
    assert "journalctl --since" in build_incident_report(diagnosis).get_texts("advice")[0]


def test_every_inference_says_how_to_settle_it():
    for key, texts in load_finding_templates().items():
        is_included = texts.likely.lstrip().startswith("{% include")
        likely = ENGINE.load_include(texts.likely.split('"')[1]) if is_included else texts.likely
        assert not likely or re.search(r"\bTo (?:confirm|check|find out|test|see|narrow)", likely), key


def test_untimed_watchdog_lines_do_not_prove_a_clock_jump():
    diagnosis = diagnose_text(
        "watchdog-mux: client watchdog is about to expire\n"
        "watchdog-mux: client watchdog expired - disable watchdog updates\n"
    )
    finding = get_finding(diagnosis, "fenced_by_watchdog")
    assert (finding.case, finding.is_explained) == ("", False)


def test_running_corosync_that_rejects_a_file_did_not_fail_to_start():
    diagnosis = diagnose_text(
        "Jun 02 09:00:00 a corosync[11]:   [KNET  ] rx: host: 2 link: 0 is up\n"
        "Jun 02 11:22:34 a corosync[11]:   [MAIN  ] parse error in config: No interfaces defined\n"
    )
    assert get_finding(diagnosis, "corosync_refuses").case == "reload"


@pytest.mark.parametrize(
    ("text", "kind", "case"),
    [
        ("tg3 nic0: Link is down\ntg3 nic0: Link is up at 1000 Mbps", "nic_down", ""),
        ("09:59:09 tg3 nic0: Link is down", "nic_down", ""),
        ("| Time | Message |\n|---|---|\n| 09:59:09 | kernel: tg3 nic0: Link is down |", "nic_down", ""),
        ("- 09:59:09Z — `tg3 nic0: Link is down`\n- later, it came back", "nic_down", ""),
        ("2026/09/09 03:24:15 pve1 pmxcfs[9]: [status] notice: node lost quorum", "quorum_lost", ""),
        ("kernel: igc nic0: NIC Link is Down\npmxcfs[9]: [status] notice: node lost quorum", "nic_down", ""),
        ("watchdog-mux[7]: client (PID 9) did not stop watchdog", "fenced_by_watchdog", "daemon_exited"),
        ('The console shows "Detected Hardware Unit Hang" all the time.', "nic_down", "hung"),
        ('I see "client watchdog\nexpired - disable watchdog updates" at the end.', "fenced_by_watchdog", ""),
        ("nvme nvme0: Disabling device after reset failure: -19", "disk_fault", "nvme_lost"),
        ("[ 9.1] sd 0:0:0:0: [sda] tag#3 FAILED Result: hostbyte=DID_BAD_TARGET", "disk_fault", "disk_lost"),
        (
            "WARNING: Pool 'rpool' has encountered an uncorrectable I/O failure and has been suspended.",
            "disk_fault",
            "pool_suspended",
        ),
        ("  pool: rpool\n state: SUSPENDED", "disk_fault", "pool_suspended"),
        ("node lost quorum\nA processor failed, forming new configuration", "token_lost", ""),
        ("EXT4-fs (dm-1): Remounting filesystem read-only", "file_system_read_only", ""),
        ("INFO: task pveproxy:1234 blocked for more than 120 seconds.", "tasks_hung", "pve_only"),
    ],
)
def test_pasted_message_is_recognized(tmp_path, text, kind, case):
    (tmp_path / "post").write_text(text, encoding="utf-8")
    assert get_finding(diagnose_text(str(tmp_path / "post")), kind).case == case


@pytest.mark.parametrize(
    "sentence",
    [
        "I wondered whether the Link is Down on that port.",
        "Question: is the Link down or is it the switch?",
        'There is no "client watchdog expired - disable watchdog updates" in the log.',
        "I don't see `Detected Hardware Unit Hang` anywhere.",
    ],
)
def test_sentence_that_only_mentions_a_message_is_not_evidence(sentence):
    diagnosis = diagnose_text(f"Hello,\n\n{sentence}\n\nJun 02 09:00:00 a pmxcfs[9]: [status] notice: received log\n")
    assert not diagnosis.events


@pytest.mark.parametrize("name", ["quorum-device", "both-others-are-off", "two-sides", "both-are-quorate"])
def test_quoted_status_gives_the_same_report(name):
    post = (POSTS / f"{name}.txt").read_text(encoding="utf-8")
    variants = (post, re.sub("(?m)^", "> ", post.replace("\n", "\n\n")), re.sub("(?m)^", "> ", re.sub(" +", " ", post)))
    plain, *quoted = (json.loads(run_totemviz(text, "--json").stdout) for text in variants)
    assert all((report["headline"], report["notes"]) == (plain["headline"], plain["notes"]) for report in quoted)


def test_status_without_its_member_list_keeps_its_qdevice():
    status = "> Nodes:            2\n> Quorate: Yes\n> Expected votes: 3\n> Total votes: 3\n> Flags: Quorate Qdevice\n"
    diagnosis = diagnose_text(status)
    assert not diagnosis.events
    assert get_finding(diagnosis, "all_there").values["count"] == 2


STARTUP_LOG = """\
2026-12-24T02:00:00+00:00 pve1 corosync[900]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
2026-12-24T02:00:01+00:00 pve1 corosync[900]:   [KNET  ] host: host: 2 (passive) best link: 0 (pri: 1)
2026-12-24T02:00:01+00:00 pve1 corosync[900]:   [KNET  ] host: host: 2 has no active links
2026-12-24T02:00:01+00:00 pve1 corosync[900]:   [QUORUM] Members[1]: 1
"""


@pytest.mark.parametrize(
    ("later_lines", "is_reported"),
    [
        pytest.param("", False, id="the log ends"),
        pytest.param("[KNET  ] rx: host: 2 link: 0 is up", False, id="the link comes up"),
        pytest.param("[QUORUM] Members[2]: 1 2", False, id="the peer joins"),
        pytest.param("[QUORUM] Members[1]: 1", True, id="the peer never answers"),
    ],
)
def test_peer_that_is_unreachable_at_startup_is_reported_only_if_it_stays_so(later_lines, is_reported):
    ending = later_lines and f"2026-12-24T02:00:20+00:00 pve1 corosync[900]:   {later_lines}\n"
    kinds = {finding.kind for finding in diagnose_text(STARTUP_LOG + ending).findings}
    assert ("node_unreachable" in kinds) == is_reported


@pytest.mark.parametrize(("last_time", "is_reported"), [("03:01:09", True), ("03:20:00", False)])
def test_kernel_oops_is_reported_only_if_the_log_ends_soon_afterward(last_time, is_reported):
    log = (
        f"{QUIET_LOG}2026-12-24T03:01:08+00:00 pve2 kernel: BUG: kernel NULL pointer dereference, address: 00000008\n"
        f"2026-12-24T{last_time}+00:00 pve2 pmxcfs[1102]: [status] notice: received log\n"
    )
    assert ("kernel_panic" in {finding.kind for finding in diagnose_text(log).findings}) == is_reported


def test_fencing_emails_about_two_nodes_are_both_reported():
    diagnosis = diagnose_text("FENCE: Try to fence node 'oak'\nFENCE: Try to fence node 'elm'\n")
    assert build_incident_report(diagnosis).headline.startswith("HA marked elm and oak as failed")

"""Tests that short logs produce the expected kinds of findings, and no wrong ones."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable
from pathlib import Path
from textwrap import wrap

import pytest

from tests.diagnosis import diagnose_logs, get_finding
from tests.sim.runs import run_cluster, seconds
from totemviz.diagnosis import incident
from totemviz.diagnosis.incident.diagnosis import CANNOT_TELL, CAUSE_NOT_LOGGED, EVENT_CATEGORIES, NOTHING_BROKE
from totemviz.diagnosis.incident.failure_chain import build_incident_chain
from totemviz.diagnosis.incident.finding import FINDING_TYPES, Finding, register_rule
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.incident.templates import format_time, load_finding_templates, render_finding
from totemviz.export.logfiles import write_logs
from totemviz.logcatalog import phrases
from totemviz.logcatalog.command_errors import COMMAND_ERROR_PATTERNS
from totemviz.logcatalog.matcher import COROSYNC, TEMPLATES_BY_PROGRAM
from totemviz.pmxcfs.process_context import EPOCH_S
from totemviz.sim.interventions import KillProcess

COMMAND_OUTPUT_KINDS = {name.partition(".")[0] for name in COMMAND_ERROR_PATTERNS}
COMMAND_OUTPUT_KINDS |= {
    "clock_differs",
    "configurations_deleted",
    "file_written",
    "fsync_rate_unusual",
    "write_lost",
    "write_recovered",
    "ha_silent",
    "node_missing",
    "own_address",
    "service_stopped",
}
"""Kinds that come only from command output or captures. See `tests/session/posts` and `test_recordings.py`."""
CASES = {
    name: (expected, forbidden, tuple(lines.splitlines()))
    for name, expected, forbidden, lines in re.findall(
        r"== (.*)\n(.*) [|] ?(.*)\n((?:(?!== ).*\n)*)",
        Path(__file__).with_name("kinds.txt").read_text(encoding="utf-8"),
    )
}
"""The cases in `kinds.txt` by name, as (expected kinds, forbidden kinds, log lines)."""


def test_every_kind_has_a_case_and_all_references_exist():
    expected, forbidden = ({kind for case in CASES.values() for kind in case[column].split()} for column in (0, 1))
    related = {name for kind in FINDING_TYPES.values() for name in (*kind.superseded_by, *kind.caused_by)}
    log_kinds = {
        name for name, kind in FINDING_TYPES.items() if kind.category in EVENT_CATEGORIES
    } - COMMAND_OUTPUT_KINDS
    assert not log_kinds - expected, "these need a case"
    assert (
        not (expected | forbidden | related) - FINDING_TYPES.keys() - {NOTHING_BROKE, CANNOT_TELL, CAUSE_NOT_LOGGED}
    ), "no such kinds"


def test_every_text_belongs_to_a_kind_and_has_a_source():
    texts = load_finding_templates()
    assert {kind for kind, _ in texts} == FINDING_TYPES.keys()
    assert not [kind for (kind, case), page in texts.items() if not (case or page.source)]


def test_rules_leave_the_wording_of_log_lines_to_the_catalog():
    code = "".join(file.read_text(encoding="utf-8") for file in Path(incident.__file__).parent.rglob("*.py"))
    defined = tomllib.loads(Path(phrases.__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    assert set(re.findall(r"\bphrases\.([A-Z]\w+)", code)) == defined.keys()
    assert re.findall(r'\s"[^"]+" (?:not )?in [\w\[\]]+\.text\b', code) == []


def test_rule_for_unknown_kind_is_rejected():
    with pytest.raises(LookupError, match="Unknown kind of finding: disk_falt"):
        register_rule("disk_falt")


@pytest.mark.parametrize("name", CASES)
def test_log_produces_expected_kinds(tmp_path, name):
    expected, forbidden, lines = CASES[name]
    path = tmp_path / "log"
    path.write_text("\n".join(lines), encoding="utf-8")
    diagnosis = diagnose_logs(path)
    kinds = {finding.kind for finding in diagnosis.findings} | {diagnosis.verdict}
    assert set(expected.split()) <= kinds
    assert not set(forbidden.split()) & kinds


def test_pacemaker_cluster_gets_no_advice(tmp_path):
    path = tmp_path / "log"
    path.write_text("\n".join((*CASES["crash"][2], "Apr 12 02:15:00 alpha crmd[3248]:   notice: State transition")))
    diagnosis = diagnose_logs(path)
    assert diagnosis.is_other_stack
    assert get_finding(diagnosis, "node_crashed").nodes == ("alpha",)
    assert not build_incident_report(diagnosis).get_texts("advice")


@pytest.mark.slow
def test_only_harmless_lines_are_called_harmless(tmp_path):
    path = tmp_path / "log"
    headlines = {}
    for line, program in {line: program for program, table in TEMPLATES_BY_PROGRAM.items() for line in table}.items():
        path.write_text(f"{program}[1]: {'[TOTEM ] ' * (program == COROSYNC)}{line.replace('{}', '1')}\n")
        headlines[line] = build_incident_report(diagnose_logs(path)).headline
        assert ("harmless" in headlines[line]) <= line.harmless, line
    assert sum("harmless" in headline for headline in headlines.values()) > 150
    for dangerous in (
        ("node needs to be fenced - releasing agent_lock", "will reset itself"),
        ("exit watchdog-mux with active connections", "will be reset in 10 s"),
        ("client ({}) watchdog is about to expire", "was about to expire when the log ended"),
        ("Unable to reload config file: {}", "won't start again"),
    ):
        assert dangerous[1] in headlines[dangerous[0]]


def wrap_lines(lines: tuple[str, ...]) -> list[str]:
    return [part for line in lines for part in wrap(line, 78, drop_whitespace=True) or [""]]


NEWLINE = "\n"
FORUM_FORMATS = {
    "code": lambda lines: ["Hi, 1 of 3 nodes is gone.", "[CODE]", *lines, "[/CODE]", "2 questions: why? And 3 nodes?"],
    "code on the line": lambda lines: [*f"[code=bash]{NEWLINE.join(lines)}[/code]".split(NEWLINE), "4 5 what now?"],
    "quoted": lambda lines: ["> On Tue Ana wrote:", *(f"> {line}" for line in lines), "", "6 nodes, and it fails"],
    "wrapped": wrap_lines,
    "wrapped and quoted": lambda lines: [f"> {line}" for line in wrap_lines(lines)],
    "cut out": lambda lines: ["root@pve1:~# journalctl -u corosync", "...", *lines, "[...]", "root@pve1:~# 7 8"],
}


@pytest.mark.parametrize("forum", FORUM_FORMATS)
@pytest.mark.slow
def test_forum_markup_does_not_change_findings(tmp_path, forum):
    path = tmp_path / "log"

    def diagnose_lines(lines: Iterable[str]) -> tuple[object, ...]:
        path.write_text("\n".join(lines), encoding="utf-8")
        diagnosis = diagnose_logs(path)
        assert all(stats.unknown >= 0 for stats in diagnosis.history.logs.file_stats)
        # A prompt names the node of the lines that have no host name.
        return diagnosis.verdict, {
            (finding.kind, frozenset(finding.nodes) - {"", "pve1"}) for finding in diagnosis.findings
        }

    for name, (_, _, lines) in CASES.items():
        assert diagnose_lines(FORUM_FORMATS[forum](lines)) == diagnose_lines(lines), name


@pytest.mark.parametrize(("status", "case"), [("6/ABRT", "crashed"), ("9/KILL", "killed")])
def test_corosync_exit_signal_is_described(tmp_path, status, case):
    path = tmp_path / "log"
    path.write_text(f"systemd[1]: corosync.service: Main process exited, code=killed, status={status}\n")
    finding = get_finding(diagnose_logs(path), "corosync_gave_up")
    assert (finding.case, finding.values["message"]) == (case, f"code=killed, status={status}")


def test_summary_starts_with_root_cause(tmp_path):
    path = tmp_path / "log"
    damaged = "Apr 12 02:14:08 alpha kernel: EXT4-fs error (device dm-1): ext4_find_entry:1455: reading directory"
    path.write_text("\n".join((damaged, *CASES["a file system made read-only"][2])))
    chain = build_incident_chain(diagnose_logs(path))
    assert [group[0].kind for group in chain.groups] == ["disk_fault", "quorum_lost"]


def test_pause_is_reported_at_its_start_time(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "[ 100.5] alpha corosync[1400]:   [MAIN  ] Corosync main process was not scheduled (@1) for 9000.0 ms "
        "(threshold is 800.0 ms). Consider token timeout increase.\n"
    )
    assert re.match(r"At about \[91\], .*alpha.* 9.0 s", build_incident_report(diagnose_logs(path)).headline)
    path.write_text("\n".join(line.replace("alpha", node) for node in "ab" for line in path.read_text().splitlines()))
    assert re.match(r"At about \[91\], .* a and b .* 9.0 s", build_incident_report(diagnose_logs(path)).headline)


CRASH_LOG = """\
Apr 12 02:14:10 alpha corosync[1400]:   [TOTEM ] The token was lost in the OPERATIONAL state.
Apr 12 02:14:10 alpha corosync[1400]:   [TOTEM ] A processor failed, forming new configuration: token timed out \
(3650ms), waiting 4380ms for consensus.
Apr 12 02:14:14 alpha corosync[1400]:   [TOTEM ] A new membership (1.5c) was formed. Members left: 2
Apr 12 02:14:14 alpha corosync[1400]:   [TOTEM ] Failed to receive the leave message. failed: 2
Apr 12 02:13:59 beta pmxcfs[1500]: [status] notice: received log
-- Boot 5a7f0d0b1c2d4e5f --
Apr 12 02:16:10 beta kernel: Linux version 6.8.12-4-pve
Apr 12 02:16:39 beta corosync[1200]:   [TOTEM ] A new membership (1.60) was formed. Members joined: 1 3
Apr 12 02:16:39 beta corosync[1200]:   [QUORUM] Members[3]: 1 2 3
"""


@pytest.mark.parametrize(
    ("log", "since"),
    [
        (CRASH_LOG, "02:13:59"),
        ("".join(line for line in CRASH_LOG.splitlines(keepends=True) if "alpha" not in line), "02:13:59"),
        (
            "Apr 12 02:14:10 beta corosync[1400]: [TOTEM ] A processor failed, forming new configuration.\n"
            "-- Reboot --\n"
            "Apr 12 02:16:10 beta kernel: Linux version 6.8.12-4-pve\n",
            "02:14:10",
        ),
    ],
    ids=["both logs", "own log", "reboot marker"],
)
def test_crash_is_timed_from_the_log_of_the_crashed_node(tmp_path, log, since):
    path = tmp_path / "log"
    path.write_text(log)
    crash = build_incident_chain(diagnose_logs(path)).worst
    assert (crash.kind, crash.nodes, crash.case) == ("node_crashed", ("beta",), "")
    assert [format_time(crash.values[name]) for name in ("since", "until")] == [since, "02:16:10"]


def test_qnetd_log_names_the_silent_client(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:10 w corosync-qnetd[1]: Client 10.0.0.1:5 doesn't sent any message during 9ms. Disconnecting"
    )
    finding = get_finding(diagnose_logs(path), "qdevice_unreachable")
    assert finding.values == {
        "qnetd_host": ["w"],
        "clients": "10.0.0.1",
    }


def test_node_id_is_inferred_from_own_shutdown_message(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha corosync[1400]:   [CFG   ] Node 3 was shut down by sysadmin\n"
        "Apr 12 02:14:09 alpha corosync[1400]:   [SERV  ] Unloading all Corosync service engines.\n"
    )
    diagnosis = diagnose_logs(path)
    assert diagnosis.history.names == {"3": "alpha"}
    assert [finding.nodes for finding in diagnosis.events] == [("alpha",)]


def test_node_id_is_inferred_from_killed_daemon(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL\n"
        "Apr 12 02:14:17 beta corosync[1400]:   [TOTEM ] A new membership (1.60) was formed. Members left: 7\n"
        "Apr 12 02:14:17 beta corosync[1400]:   [TOTEM ] Failed to receive the leave message. failed: 7\n"
    )
    assert diagnose_logs(path).history.names["7"] == "alpha"


def test_report_asks_only_for_missing_logs(tmp_path):
    logs = write_logs(run_cluster(20, KillProcess(at=seconds(5), node=3)).timeline, tmp_path, EPOCH_S)
    for inputs, asked in ((logs, False), (logs[:1], True)):
        limitations = build_incident_report(diagnose_logs(*inputs)).get_texts("not_shown")
        assert any("no log from" in line or "logs from the other" in line for line in limitations) is asked


def test_boot_without_cluster_lines_is_inconclusive(tmp_path):
    path = tmp_path / "log"
    path.write_text("-- Boot 5a7f0d0b1c2d4e5f --\nApr 12 02:14:09 alpha kernel: Linux version 6.8.12-4-pve\n")
    diagnosis = diagnose_logs(path)
    assert diagnosis.verdict == "cannot_tell"
    assert get_finding(diagnosis, "not_proven").case == "no_cluster"


def test_late_token_at_end_of_log_is_not_reported_as_arrived(tmp_path):
    path = tmp_path / "log"
    path.write_text("Apr 12 02:14:09 alpha corosync[1400]:   [TOTEM ] Token has not been received in 2737 ms\n")
    late = get_finding(diagnose_logs(path), "token_late")
    assert (late.case, late.values["waited_ms"]) == ("at_end_of_log", 2737)


def test_failed_guest_is_reported_first_with_its_fix(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha pve-ha-lrm[1278]: got shutdown request with shutdown policy 'conditional'\n"
        "Apr 12 02:14:10 alpha pve-ha-lrm[1279]: no such logical volume pve/vm-107-disk-0\n"
        "Apr 12 02:14:21 alpha pve-ha-lrm[1278]: service 'ct:107' in error state, must be disabled and fixed first\n"
        "Apr 12 02:19:09 beta pve-ha-crm[1600]: recovering service 'vm:8' from fenced node 'c' failed, no recovery "
        "node found\n"
    )
    result = build_incident_report(diagnose_logs(path))
    assert "ct:107" in result.headline
    first, second = result.get_texts("advice")[:2]
    assert "ct:107 can start only on a node that has its disks" in first
    assert "vm:8" in second


def test_each_run_of_steps_is_renumbered(tmp_path):
    path = tmp_path / "log"
    path.write_text(CRASH_LOG)
    source = "Intro:\n7. First.\n7. Second.\nThen:\n1. Only step."
    lines = render_finding(source, Finding((), []), diagnose_logs(path).history).split("\n")
    assert [line.split()[0] for line in lines] == ["Intro:", "1.", "2.", "Then:", "Only"]

"""Kinds of findings that few lines are enough for: which of them are told, and which would be wrong."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from textwrap import wrap

import pytest

from tests.diagnosis import explained
from tests.sim.runs import run, seconds
from totemviz.diagnosis.incident.correlate import CANNOT_TELL, EVENTS, NOTHING_BROKE, OUTSIDE
from totemviz.diagnosis.incident.finding import KINDS, also
from totemviz.diagnosis.incident.report import report
from totemviz.diagnosis.incident.templates import find_runbooks, load_finding_texts
from totemviz.diagnosis.report import Mask
from totemviz.diagnosis.runbooks import names
from totemviz.export.logfiles import write_logs
from totemviz.logcatalog.command_errors import REFUSALS
from totemviz.logcatalog.matcher import COROSYNC, TABLES
from totemviz.pmxcfs.context import EPOCH_S
from totemviz.sim.interventions import Kill

OF_OUTPUTS = {name.partition(".")[0] for name in REFUSALS}
OF_OUTPUTS |= {
    "clock_differs",
    "configurations_deleted",
    "ha_silent",
    "node_missing",
    "node_not_in_conf",
    "own_address",
    "service_stopped",
}
"""Kinds that only commands tell of; their cases are in ``tests/session/posts``."""
CASES = {
    name: (wanted, wrong, tuple(lines.splitlines()))
    for name, wanted, wrong, lines in re.findall(
        r"== (.*)\n(.*) [|] ?(.*)\n((?:(?!== ).*\n)*)",
        Path(__file__).with_name("kinds.txt").read_text(encoding="utf-8"),
    )
}
"""Below each name the kinds that must be told ``|`` those that would be wrong, then the lines of a log."""


def test_every_kind_has_a_case_and_is_spelt_right():
    wanted, wrong = ({kind for case in CASES.values() for kind in case[column].split()} for column in (0, 1))
    related = {name for kind in KINDS.values() for name in (*kind.told_by, *kind.comes_of)}
    of_logs = {name for name, kind in KINDS.items() if kind.weight in EVENTS} - OF_OUTPUTS
    assert not of_logs - wanted, "these need a case"
    assert not (wanted | wrong | related) - KINDS.keys() - {NOTHING_BROKE, CANNOT_TELL, OUTSIDE}, "no such kinds"


def test_every_page_belongs_to_a_kind_and_has_a_source():
    """Every runbook that a template includes must exist, too."""
    every = load_finding_texts()
    assert {kind for kind, _ in every} == KINDS.keys()
    assert not [kind for (kind, case), page in every.items() if not (case or page.source)]
    assert {name for page in every.values() for text in page for name in find_runbooks(text)} <= set(names())


def test_a_rule_says_what_is_wrong_with_it():
    with pytest.raises(LookupError, match="no page is called disk_falt"):
        also("disk_falt")


@pytest.mark.parametrize("name", CASES)
def test_kinds(tmp_path, name):
    wanted, wrong, lines = CASES[name]
    path = tmp_path / "log"
    path.write_text("\n".join(lines), encoding="utf-8")
    account = explained(path)
    found = {finding.kind for finding in account.findings} | {account.verdict}
    assert set(wanted.split()) <= found
    assert not set(wrong.split()) & found


def test_of_another_stack_only_what_corosync_did_is_told(tmp_path):
    path = tmp_path / "log"
    path.write_text("\n".join((*CASES["crash"][2], "Apr 12 02:15:00 alpha crmd[3248]:   notice: State transition")))
    found = report(explained(path))
    assert "alpha crashed, lost power or was reset" in found.headline
    assert "nothing but corosync's own lines is read here" in found.headline
    assert not found.said("advice")


def test_harmless_is_said_only_of_lines_that_are(tmp_path):
    path = tmp_path / "log"
    told = {}
    for line, program in {line: program for program, table in TABLES.items() for line in table}.items():
        path.write_text(f"{program}[7]: {'[TOTEM ] ' * (program == COROSYNC)}{line.replace('{}', '1')}\n")
        told[line] = report(explained(path)).headline
        assert ("harmless" in told[line]) <= line.harmless, line
    assert sum("harmless" in one for one in told.values()) > 150
    for dangerous in (
        ("node needs to be fenced - releasing agent_lock", "it will reset itself"),
        ("exit watchdog-mux with active connections", "is reset in 10 s"),
        ("client ({}) watchdog is about to expire", "the node is reset"),
        ("Unable to reload config file: {}", "would not start with it again"),
    ):
        assert dangerous[1] in told[dangerous[0]]


def wrapped(lines: tuple[str, ...]) -> list[str]:
    return [part for line in lines for part in wrap(line, 78, drop_whitespace=True) or [""]]


LINE = "\n"
FORUMS = {
    "code": lambda lines: ["Hi, 1 of 3 nodes is gone.", "[CODE]", *lines, "[/CODE]", "2 questions: why? And 3 nodes?"],
    "code on the line": lambda lines: [*f"[code=bash]{LINE.join(lines)}[/code]".split(LINE), "4 5 what now?"],
    "quoted": lambda lines: ["> On Tue Ana wrote:", *(f"> {line}" for line in lines), "", "6 nodes, and it fails"],
    "wrapped": wrapped,
    "wrapped and quoted": lambda lines: [f"> {line}" for line in wrapped(lines)],
    "cut out": lambda lines: ["root@pve1:~# journalctl -u corosync", "...", *lines, "[...]", "root@pve1:~# 7 8"],
}


@pytest.mark.parametrize("forum", FORUMS)
def test_text_around_a_log_changes_nothing(tmp_path, forum):
    path = tmp_path / "log"

    def found(lines: Iterable[str]) -> tuple[object, ...]:
        path.write_text("\n".join(lines), encoding="utf-8")
        account = explained(path)
        assert all(tally.unknown >= 0 for tally in account.history.logs.tallies)
        return account.verdict, {(finding.kind, finding.nodes) for finding in account.findings}

    for name, (_, _, lines) in CASES.items():
        assert found(FORUMS[forum](lines)) == found(lines), name


def test_times_of_day_are_no_addresses(tmp_path):
    path = tmp_path / "journal.txt"
    path.write_text("\n".join(CASES["crash"][2]) + "\n", encoding="utf-8")
    mask = Mask(report(explained(path)).private)
    assert mask("At 02:14:09 alpha, 02:14:09.250") == "At 02:14:09 node-a, 02:14:09.250"
    assert mask("fe80:1::2 and 10.0.0.5") == "2001:db8::1 and 192.0.2.2"
    assert mask("rhost=::ffff:10.0.0.6 -o 'HostKeyAlias=srv1'") == "rhost=2001:db8::3 -o 'HostKeyAlias=NAME'"


@pytest.mark.parametrize(("status", "how"), [("6/ABRT", "crashed"), ("9/KILL", "was killed")])
def test_how_corosync_ended(tmp_path, status, how):
    path = tmp_path / "log"
    path.write_text(f"systemd[1]: corosync.service: Main process exited, code=killed, status={status}\n")
    found, *_ = report(explained(path)).data["findings"]
    assert found["text"] == f"corosync on this node {how} (code=killed, status={status})"


def test_what_comes_of_a_cause_is_not_the_cause(tmp_path):
    path = tmp_path / "log"
    damaged = "Apr 12 02:14:08 alpha kernel: EXT4-fs error (device dm-1): ext4_find_entry:1455: reading directory"
    path.write_text("\n".join((damaged, *CASES["a file system made read-only"][2])))
    headline = report(explained(path)).headline
    assert headline == "At 02:14:08 a disk of alpha failed or hung; then alpha lost quorum."


def test_a_pause_is_told_from_its_beginning(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "[ 100.5] alpha corosync[1400]:   [MAIN  ] Corosync main process was not scheduled (@1) for 9000.0 ms "
        "(threshold is 800.0 ms). Consider token timeout increase.\n"
    )
    assert "At [91] corosync on alpha stood still for 9.0 s" in report(explained(path)).headline
    path.write_text("\n".join(line.replace("alpha", node) for node in "ab" for line in path.read_text().splitlines()))
    assert report(explained(path)).headline.startswith("At [91] corosync on a and b stood still for 9.0 s. ")


OWN_LOG_ENDS = """\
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


def test_who_is_surprised_by_no_goodbye_is_told_how_that_nodes_own_log_ends(tmp_path):
    path = tmp_path / "log"
    path.write_text(OWN_LOG_ENDS)
    found = report(explained(path))
    assert found.headline.startswith("beta crashed, lost power or was reset between 02:13:59 and 02:16:10.")
    assert found.said("advice")[0].startswith("The log of beta breaks off without a reason")
    path.write_text(
        "Apr 12 02:14:10 beta corosync[1400]: [TOTEM ] A processor failed, forming new configuration.\n"
        "-- Reboot --\n"
        "Apr 12 02:16:10 beta kernel: Linux version 6.8.12-4-pve\n"
    )
    found = report(explained(path))
    assert found.headline.startswith("beta crashed, lost power or was reset between 02:14:10 and 02:16:10.")
    path.write_text(
        "Apr 12 02:14:10 w corosync-qnetd[1]: Client 10.0.0.1:5 doesn't sent any message during 9ms. Disconnecting"
    )
    found = report(explained(path))
    assert found.headline.startswith("At 02:14:10 the quorum device on w did not hear from 10.0.0.1 any")
    path.write_text(
        "".join(line for line in OWN_LOG_ENDS.splitlines(keepends=True) if "beta" in line or "Boot" in line)
    )
    found = report(explained(path))
    assert found.headline.startswith("beta crashed, lost power or was reset between 02:13:59 and 02:16:10.")
    assert found.said("advice")[0].startswith("The log of beta breaks off")


def test_who_logs_its_own_shutdown_has_that_id(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha corosync[1400]:   [CFG   ] Node 3 was shut down by sysadmin\n"
        "Apr 12 02:14:09 alpha corosync[1400]:   [SERV  ] Unloading all Corosync service engines.\n"
    )
    account = explained(path)
    assert account.history.names == {"3": "alpha"}
    assert [finding.nodes for finding in account.findings] == [("alpha",)]


def test_whom_the_others_miss_when_a_daemon_was_killed_is_its_node(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL\n"
        "Apr 12 02:14:17 beta corosync[1400]:   [TOTEM ] A new membership (1.60) was formed. Members left: 7\n"
        "Apr 12 02:14:17 beta corosync[1400]:   [TOTEM ] Failed to receive the leave message. failed: 7\n"
    )
    assert explained(path).history.names["7"] == "alpha"


def test_nobody_is_asked_for_logs_that_are_there(tmp_path):
    logs = write_logs(run(20, Kill(at=seconds(5), node=3)).timeline, tmp_path, EPOCH_S)
    for given, asked in ((logs, False), (logs[:1], True)):
        told = report(explained(*given)).said("not_shown")
        assert any("log of pve3" in line or "logs of the other" in line for line in told) is asked


def test_a_boot_alone_tells_nothing_of_the_cluster(tmp_path):
    path = tmp_path / "log"
    path.write_text("-- Boot 5a7f0d0b1c2d4e5f --\nApr 12 02:14:09 alpha kernel: Linux version 6.8.12-4-pve\n")
    account = explained(path)
    assert account.verdict == "cannot_tell"
    assert "no line of corosync" in report(account).headline


def test_a_log_that_ends_with_a_late_token_does_not_say_that_it_came(tmp_path):
    path = tmp_path / "log"
    path.write_text("Apr 12 02:14:09 alpha corosync[1400]:   [TOTEM ] Token has not been received in 2737 ms\n")
    late, _ = report(explained(path)).data["findings"]
    assert late["text"] == "the token was late once on alpha (2737 ms), and these lines end before it came"


def test_a_guest_that_needs_a_person_comes_first_and_with_its_command(tmp_path):
    path = tmp_path / "log"
    path.write_text(
        "Apr 12 02:14:09 alpha pve-ha-lrm[1278]: got shutdown request with shutdown policy 'conditional'\n"
        "Apr 12 02:14:10 alpha pve-ha-lrm[1279]: no such logical volume pve/vm-107-disk-0\n"
        "Apr 12 02:14:21 alpha pve-ha-lrm[1278]: service 'ct:107' in error state, must be disabled and fixed first\n"
        "Apr 12 02:19:09 beta pve-ha-crm[1600]: recovering service 'vm:8' from fenced node 'c' failed, no recovery "
        "node found\n"
    )
    found = report(explained(path))
    assert "HA gave up on ct:107" in found.headline
    first, second = found.said("advice")[:2]
    assert first.startswith("The disk of ct:107 is not on the node")
    assert "ha-manager set ct:107 --state disabled" in first
    assert "allows vm:8 only on nodes that are down" in second

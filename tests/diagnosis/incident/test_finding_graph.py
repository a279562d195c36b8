"""Tests that the report and the timeline give one account of causes, also for a new kind of finding."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.diagnosis import diagnose_logs
from tests.diagnosis.cause_agreement import find_disagreements, iter_ancestors
from tests.diagnosis.incident.test_kinds import CASES
from tests.diagnosis.incident.test_timeline_events import ROOT, list_arrows, open_log
from tests.diagnosis.incident.test_timeline_steps import TIMEOUT, format_line, format_membership
from tests.diagnosis.test_cases import USER_INPUTS, has_logs_or_output
from tests.replay.exported_runs import choose_options, export_run
from tests.replay.read_back_causes import list_subsets
from tests.replay.test_log_claims import (
    EXPIRY,
    ISOLATION,
    QUORATE_PAIR,
    diagnose,
    list_causes,
    log_takeover,
    read_history,
)
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident import Diagnosis
from totemviz.diagnosis.incident.failure_chain import build_incident_chain
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.diagnosis.incident.timeline_events import build_episodes
from totemviz.session.input_loading import InputOpener


def iter_bundled_diagnoses(tmp_path: Path) -> Iterator[tuple[str, Diagnosis]]:
    """Yield the name and the diagnosis of each case, forum post, short log, and set of recorded logs."""
    for file in filter(has_logs_or_output, USER_INPUTS):
        with InputOpener() as opener:
            yield str(file), opener.open_inputs([str(file)]).diagnosis
    for name, (_, _, lines) in CASES.items():
        (tmp_path / "log").write_text("\n".join(lines), encoding="utf-8")
        yield name, diagnose_logs(tmp_path / "log")
    for directory in sorted((*ROOT.glob("lessons/recordings/*/"), *ROOT.glob("tests/ha/recordings/*/"))):
        if logs := [log for log in sorted(directory.glob("*.log")) if log.stat().st_size]:
            yield directory.name, diagnose_logs(*logs)


@pytest.mark.slow
def test_the_report_and_the_timeline_name_the_same_cause(tmp_path: Path) -> None:
    disagreements, explained = [], 0
    for name, diagnosis in iter_bundled_diagnoses(tmp_path):
        disagreements += [f"{name}: {text}" for text in find_disagreements(diagnosis)]
        if (chain := build_incident_chain(diagnosis)) is None:
            continue
        shown = build_episodes(diagnosis).by_finding
        ancestors = {ancestor for draft in shown[chain.worst] for ancestor in iter_ancestors(draft)}
        drawn = [finding for finding, drafts in shown.items() if finding is not chain.worst and ancestors & {*drafts}]
        reported = diagnosis.graph.trace_causes(chain.worst)
        explained += bool(chain.cause)
        if chain.cause and chain.cause[0].kind not in {finding.kind for finding in drawn}:
            disagreements.append(f"{name}: only the report has {chain.cause[0].kind}")
        for fault in {finding.kind for finding in drawn if finding.type.is_fault} - {step.kind for step in reported}:
            disagreements.append(f"{name}: only the timeline has {fault}")
    assert disagreements == []
    assert explained > 30


@pytest.mark.slow
@pytest.mark.parametrize("seed", [77217, 77227, 77473])
def test_the_report_and_the_cards_agree_about_exported_runs(seed: int) -> None:
    run = export_run(choose_options(seed))
    for nodes in list_subsets(run):
        for logs in (run, run.cut("HA", nodes)):
            assert not logs.lines or [*find_disagreements(logs.open_logs(nodes).diagnosis)] == []


RESYNC = "00:01 pve1 pmxcfs[2]: [dcdb] notice: starting data syncronisation"
REFUSALS = [
    f"00:{second} pve1 pve-ha-lrm[8]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    for second in ("02", "22")
]
QUORUM_RETURNS = QUORATE_PAIR[1].replace("00:00", "00:05")


@pytest.mark.parametrize(
    ("lines", "kinds"),
    [
        pytest.param([*QUORATE_PAIR, RESYNC, EXPIRY], ["pmxcfs_blocked", "fenced_by_watchdog"], id="stalled resync"),
        pytest.param([*REFUSALS, *log_takeover("02:00")], ["pmxcfs_missing", "node_fenced"], id="no pmxcfs"),
        pytest.param(
            [*ISOLATION, *sorted([*REFUSALS, QUORUM_RETURNS]), EXPIRY],
            ["pmxcfs_missing", "fenced_by_watchdog"],
            id="missing pmxcfs outlasts a loss of quorum",
        ),
        pytest.param(
            [*(line.replace("00:00", "00:45") for line in ISOLATION), EXPIRY],
            ["fenced_by_watchdog"],
            id="late isolation",
        ),
        pytest.param(
            [ISOLATION[-1], QUORUM_RETURNS, *log_takeover("02:00")], ["node_fenced"], id="brief loss of quorum"
        ),
    ],
)
def test_the_graph_applies_the_timeouts_of_ha(lines: list[str], kinds: list[str]) -> None:
    diagnosis = diagnose(*lines)
    (effect,) = (finding for finding in diagnosis.events if finding.kind == kinds[-1])
    assert [finding.kind for finding in diagnosis.graph.trace_causes(effect)] == kinds
    assert [*find_disagreements(diagnosis)] == []


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "excerpt"), [(77187, "window per node"), (77553, "gap")])
def test_the_report_and_the_cards_agree_if_an_excerpt_lacks_the_fault(seed: int, excerpt: str) -> None:
    run = export_run(choose_options(seed))
    assert [*find_disagreements(run.cut(excerpt, run.nodes).open_logs(run.nodes).diagnosis)] == []


def test_each_fencing_of_a_node_has_its_own_finding() -> None:
    diagnosis = diagnose(EXPIRY, *log_takeover("02:00"), *log_takeover("30:00"))
    fencings = (finding for finding in diagnosis.events if finding.kind == "node_fenced")
    assert [len(diagnosis.graph.find_causes(finding)) for finding in fencings] == [1, 0]


def test_the_exit_of_a_peer_does_not_explain_the_fencing_of_a_node_that_was_removed_with_it() -> None:
    faults = "kill node=3 process=corosync at=23.8s", "stall_disk node=2 duration=90s at=25.8s"
    run = export_run(ClusterOptions(nodes=3, ha=True, fault=faults, seed=1), 70)
    diagnosis = run.open_logs(run.nodes).diagnosis
    (reset,) = (each for each in diagnosis.events if (each.kind, each.writer) == ("fenced_by_watchdog", "pve2"))
    assert diagnosis.graph.find_causes(reset) == []


def test_a_missing_pmxcfs_explains_failed_writes() -> None:
    failure = "00:30 pve1 pve-ha-lrm[8]: unable to write lrm status file - unable to open file 'x' - No such file"
    assert list_causes("pve1 /etc/pve", "not writable", *REFUSALS, failure) == ["pve1 pmxcfs isn't running"]
    assert list_causes("pve2 /etc/pve", "not writable", *REFUSALS, failure.replace("pve1", "pve2")) == []


def test_the_summary_names_the_cause_of_a_loss_of_quorum_that_did_not_cause_the_fencing() -> None:
    run = export_run(choose_options(77507), 120)
    summary = summarize_incident(run.open_logs(run.nodes).diagnosis)
    assert "pve2 dropped out" in summary
    assert "pmxcfs wasn't running on pve1" in summary


def test_the_summary_names_the_causes_that_the_cards_give_for_a_reset() -> None:
    assert "began to synchronize" in summarize_incident(diagnose(*QUORATE_PAIR, RESYNC, EXPIRY))
    lines = (
        "00:00 pve1 watchdog-mux[3]: Watchdog driver 'Software Watchdog', version 0",
        "00:30 pve1 kernel: watchdog: watchdog0: watchdog did not stop!",
        "00:40 pve1 kernel: softdog: Initiating system reboot",
    )
    assert list_causes("pve1", "fenced", *lines) == ["pve1 watchdog-mux exits"]
    assert "watchdog-mux had exited" in summarize_incident(diagnose(*lines))


def test_the_report_lists_a_slow_ha_loop_that_has_a_card() -> None:
    lines = *ISOLATION, QUORUM_RETURNS, "05:00 pve1 pve-ha-lrm[8]: loop took too long (48 seconds)"
    assert read_history(*lines).steps[-1].kind == "finding:ha_loop_slow"
    assert [line.text for line in diagnose(*lines).unexplained_lines] == ["loop took too long (48 seconds)"]


def test_every_cause_in_a_log_is_only_likely() -> None:
    history = read_history(*ISOLATION, EXPIRY)
    assert history.data.select_uncertain_effects(history.steps) == history.steps


def test_a_node_whose_nic_failed_is_blamed_instead_of_its_peer(tmp_path: Path) -> None:
    failure = "10:00:00+00:00 pve1 kernel: igc nic0: NIC Link is Down"
    inputs = open_log(tmp_path, failure, format_line("00:03", TIMEOUT), *format_membership("00:07", 9, "left: 2", "1"))
    assert not [arrow for arrow in list_arrows(inputs) if "node_silent" in arrow]
    assert list_arrows(inputs)[0] == "nic_down pve1"


def test_a_fault_that_is_logged_after_its_effect_is_drawn_before_it(tmp_path: Path) -> None:
    inputs = open_log(tmp_path, format_line("00:00", TIMEOUT), "10:00:03+00:00 pve1 kernel: igc nic0: NIC Link is Down")
    assert list_arrows(inputs) == ["nic_down pve1", "nic_down pve1 > token_timeout"]
    assert inputs.timeline[1].inferred, "the log states another time"


NEW_MESSAGE = """
[kernel.CONNTRACK_FULL."nf_conntrack_core.c: __nf_conntrack_alloc"]
"nf_conntrack: table full, dropping packet" = "The kernel drops new connections."
"""
NEW_KIND = """
[conntrack_full]
category = "cause"
messages = ["CONNTRACK_FULL"]
template = "the connection tracking table on {{ nodes }} was full"
"""
PRINT_REPORT_AND_ARROWS = """
from pathlib import Path
from tests.diagnosis.incident.test_timeline_events import list_arrows, open_files
inputs = open_files(Path("journal.txt"))
print(inputs.build_report().headline, *list_arrows(inputs), sep="\\n")
"""


@pytest.mark.slow
def test_a_new_kind_needs_only_its_message_and_its_table(tmp_path: Path) -> None:
    package = shutil.copytree(ROOT / "totemviz", tmp_path / "totemviz")
    (tmp_path / "tests").symlink_to(ROOT / "tests")
    (tmp_path / "lessons").symlink_to(ROOT / "lessons")
    with (package / "logcatalog" / "messages" / "system.toml").open("a") as messages:
        messages.write(NEW_MESSAGE)
    (package / "diagnosis" / "incident" / "kinds" / "new.toml").write_text(NEW_KIND)
    fault = "10:00:00+00:00 pve1 kernel: nf_conntrack: table full, dropping packet"
    open_log(tmp_path, fault, format_line("00:05", TIMEOUT), *format_membership("00:09", 9, "left: 2 3", "1"))
    output = subprocess.check_output([sys.executable, "-c", PRINT_REPORT_AND_ARROWS], cwd=tmp_path, text=True)
    headline, *arrows = output.splitlines()
    assert headline.startswith("At 10:00:00, the connection tracking table on pve1 was full.")
    assert arrows[:2] == ["conntrack_full pve1", "conntrack_full pve1 > node_isolated pve1"]

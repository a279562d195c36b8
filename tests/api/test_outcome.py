"""Tests for the outcome of a headless run and of repeated runs."""

from __future__ import annotations

import json
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import totemviz
from tests.commands import run_totemviz
from totemviz.analysis.counterfactuals import MissingQuorum
from totemviz.api import repeated_runs
from totemviz.session.serialize import load_scenario_from_share_string, restore_session
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import Component, Fact, FactKey, Status
from totemviz.units import SECOND

CASES = Path(__file__).with_name("cases")
ROOT = Path(__file__).parents[2]
SHORT_RUNS = "--no-ha", "--fault", "fail_switch duration=4s at=3s", "--for", "12s"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "answer"),
    [
        ("switch-down-for-30-seconds.toml", "All 3 nodes lost quorum for 25 to 26 s, and no node was fenced."),
        (
            "node-1-reaches-the-qdevice-again.toml",
            "pve2 has quorum with the QDevice's vote at the end, and pve1 has no quorum.",
        ),
        (
            "--fault 'shutdown node=3 reboot=true'",
            "pve3 left the membership and rejoined, pve1 and pve2 kept quorum, no node was fenced, and VM 130 was down "
            "for 81 s.",
        ),
        (
            "--fault 'disk_fault node=3 fault=stuck' --for 50s",
            "No node lost quorum, /etc/pve is unusable on pve3, and the watchdog of pve3 was still counting down",
        ),
        (
            "--no-ha --fault 'disk_fault node=3 fault=stuck' --fault 'write node=3'",
            "No node lost quorum, /etc/pve is unusable on pve3, and 1 write to /etc/pve hadn't returned when the run "
            "ended.",
        ),
        (
            "--no-ha --fault 'stall_disk node=3 duration=5s' --fault 'write node=3 count=600 interval=1ms'",
            "No node lost quorum, and a write to /etc/pve took ",
        ),
        (
            "--nodes 7 --fault 'fail_switch duration=50s at=20s' --for 85s",
            "pve4 and pve5 were fenced, all 7 nodes lost quorum for 45 s",
        ),
        (
            "--nodes 6 --fault 'stall_disk node=1 duration=45s at=10s' --for 40s "
            "--fault 'restart_service node=4 process=pmxcfs at=20s'",
            "No node lost quorum, /etc/pve is unusable on pve1, the watchdogs of all 6 nodes were still counting down",
        ),
        (
            "--fault 'shutdown node=1 reboot=true policy=migrate at=20s' --for 60s",
            "pve1 went offline, pve2 and pve3 kept quorum, and no watchdog reset a node.",
        ),
        ("--fault break_watchdog --fault 'partition nodes=3'", "The guarantee “one owner per VM” was broken, "),
        (
            "--no-ha --fault 'power_loss node=1' --fault 'power_loss node=2' --fault 'power_loss node=3' "
            "--fault 'restart node=2 at=30s' --fault 'restart node=3 at=40s'",
            "pve1 went offline, pve2 and pve3 rebooted, pve2 lost quorum for 12 s, and ",
        ),
        (
            "--nodes 2 --qdevice --seed 4853 --fault 'qdevice_power power=off at=12s' --for 190s "
            "--fault 'shutdown node=1 reboot=true at=41s'",
            "pve2 was fenced, pve1 rebooted, both nodes lost quorum",
        ),
        (
            "--no-ha --nodes 1 --fault 'kill node=1 process=corosync at=5s' --fault 'restart node=1 at=8s' --for 20s",
            "corosync restarted on pve1.",
        ),
        (
            "--no-ha --fault 'pause node=3 process=corosync duration=30s at=3s' --for 20s",
            "corosync on pve3 hangs, pve3 was removed from the membership, and pve1 and pve2 kept quorum.",
        ),
        (
            "--no-ha --fault 'kill node=3 process=corosync at=3s' --for 4s",
            "corosync on pve3 isn't running, and pve1 and pve2 kept quorum.",
        ),
        (
            "--no-ha --fault 'kill node=3 process=corosync at=3s' --fault 'restart node=3 at=3100ms' --for 3500ms",
            "pve1 and pve2 have quorum at the end, and pve3 has no quorum.",
        ),
        (
            "--no-ha --fault 'add_node at=5s' --for 7s",
            "pve1, pve2, and pve3 have quorum at the end, and pve4 has no quorum.",
        ),
        (
            "--no-ha --nodes 4 --qdevice --fault 'partition nodes=3,4 at=3s' --for 12s",
            "No node lost quorum, and a new membership was still forming when the run ended.\n  Token:",
        ),
        (
            "--no-ha --nodes 4 --qdevice --fault 'power_loss node=4 at=3s' --for 25s",
            "pve4 went offline, pve1, pve2, and pve3 kept quorum, and ",
        ),
        (
            "--no-ha --nodes 4 --qdevice --fault 'qdevice_power at=3s' --for 4s",
            "No node lost quorum.\n  QDevice:    At the end, it votes for no node.",
        ),
        ("--no-ha --nodes 1 --fault 'add_node at=5s' --for 20s", "pve1 lost quorum for 3.55 s.\n"),
        (
            "--no-ha --nodes 2 --fault 'power_loss node=2'",
            "pve2 went offline, no node has quorum at the end, and VM 120 is still down.",
        ),
        (
            """--fault 'ha_manager node=1 command="set vm:120 --state stopped" at=5s' --for 25s""",
            "No node lost quorum, no node was fenced, and VM 120 is stopped on request.",
        ),
        (
            "--no-ha --fault 'partition nodes=3' --fault 'expected_votes node=3 votes=1 at=40s'",
            "The cluster is split into 2 partitions that each have quorum.",
        ),
    ],
)
def test_first_line_answers_the_question(arguments: str, answer: str) -> None:
    assert run_totemviz("run", "--headless", *shlex.split(arguments), cwd=CASES).stdout.startswith(answer)


@pytest.mark.slow
def test_figures_agree_with_the_events() -> None:
    run = totemviz.simulate(faults=["partition nodes=3"])
    counting = run.advance("40s").outcome()
    fenced = run.run_until("node_fenced")
    assert (counting.fenced, fenced.node) == ((), "pve3")
    assert counting.pending_resets_s["pve3"] == pytest.approx(fenced.time_s - counting.duration_s, abs=1)
    assert "Without another watchdog update, pve3 will be fenced in" in str(counting)
    assert counting.watchdog_margin_s == pytest.approx(run.events("watchdog_expired")[0].time_s - 60, abs=1)
    lost = run.events("quorum_changed", node=3)[-1]
    assert run.outcome().without_quorum_s == {"pve3": pytest.approx(fenced.time_s - lost.time_s)}
    outcome = run.finish()
    restarted = run.events("guest_started")[-1]
    assert outcome.downtime_s == {"vm:110": 0, "vm:120": 0, "vm:130": pytest.approx(restarted.time_s - fenced.time_s)}
    assert (outcome.guests_down, outcome.watchdog_margin_s, outcome.pending_resets_s) == ((), 0, {})
    assert run.advance("3min").chain() == outcome.chain, "the run was finished too early"


@pytest.mark.slow
def test_downtime_of_a_stopped_guest_lasts_only_while_its_start_is_requested() -> None:
    commands = {5: "stopped", 35: "started", 45: "stopped"}
    faults = [f"ha_manager node=1 command='set vm:120 --state {state}' at={at}s" for at, state in commands.items()]
    run = totemviz.simulate(faults=[*faults, "pause node=2 process=pve-ha-lrm duration=30s at=31s"])
    outcome, changes = run.advance("53s").outcome(), run._session.history.data.facts.changes
    *_, stopped, down, retracted = (change for change in changes if change.key.owner == "vm:120")
    assert [change.fact.status for change in (stopped, down, retracted)] == [
        Status.STOPPED,
        Status.DOWN,
        Status.STOPPED,
    ]
    assert outcome.downtime_s["vm:120"] == (retracted.time_ns - down.time_ns) / SECOND


@pytest.mark.slow
def test_outcome_says_since_when_no_write_has_succeeded() -> None:
    text = str(totemviz.simulate(nodes=2, faults=["power_loss node=2 at=15s"]).advance("58s").outcome())
    assert "From 15.0 s on, none of HA's writes to /etc/pve succeeded." in text


@pytest.mark.slow
def test_outcome_has_the_reloaded_token_timeout() -> None:
    run = totemviz.simulate(faults=["edit_conf node=2 key=totem.token value=20000 at=6s"], ha=False)
    assert run.advance("5s").outcome().token_timeout_s == 20.125


@pytest.mark.slow
def test_nodes_are_without_quorum_only_while_they_run_and_until_the_end() -> None:
    starts = ["restart node=1 at=10s", "restart node=2 at=25s"]
    faults = ["partition nodes=1 at=5s", *(f"power_loss node={node} at=6s" for node in (1, 2, 3)), *starts]
    outcome = totemviz.simulate(faults=faults, ha=False).advance("35s").outcome()
    losses = [(step.nodes, step.time_s > 25) for step in outcome.chain if step.kind == "quorum_lost"]
    assert losses == [(("pve1",), False), (("pve2",), True)]
    assert "At the end, pve1 and pve2 still have no quorum." in str(outcome)


@pytest.mark.parametrize(("setting", "expected_s"), [("", 70), ('stop_after = "60s"', 60)])
def test_only_an_explicit_stop_time_cuts_a_run_short(setting: str, expected_s: int, tmp_path: Path) -> None:
    text = f'{setting}\ncluster.nodes = 1\ninterventions = [{{ at = "3s", action = "write", node = 1 }}]'
    (tmp_path / "run.toml").write_text(text)
    output = json.loads(run_totemviz("run", "run.toml", "--headless", "--json", cwd=tmp_path).stdout)
    assert (output["summary"], output["outcome"]["duration_s"]) == ("No node lost quorum.", expected_s)


def test_slow_startup_is_not_an_incident(tmp_path: Path) -> None:
    (tmp_path / "run.toml").write_text('start.stagger = "6s"\ncluster.nodes = 2')
    run = totemviz.simulate(tmp_path / "run.toml")
    assert "quorum_lost" in [step.kind for step in run.chain()]
    assert (run.outcome().summary, run.outcome().chain) == ("No node lost quorum.", ())


@pytest.mark.parametrize("time_s", [0, 61])
def test_until_reaches_any_time(time_s: int) -> None:
    result = run_totemviz("run", "--nodes", 1, "--no-ha", "--headless", "--json", "--until", f"{time_s}s")
    assert (result.returncode, json.loads(result.stdout)["virtual_seconds"]) == (0, time_s)
    assert f"became true at {time_s}.000000 s" in result.stderr


@pytest.mark.slow
def test_repeated_runs_are_the_same_on_any_number_of_cpus_and_can_be_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    outputs = []
    for cpus in (1, 3):
        monkeypatch.setattr(repeated_runs, "count_cpus", lambda cpus=cpus: cpus)
        outputs.append(run_totemviz("run", *SHORT_RUNS, "--shift", "1ms", "--runs", 6, "--json").stdout)
    assert outputs[0] == outputs[1]
    groups = json.loads(outputs[0])["groups"]
    assert len(groups) > 1
    assert sum(len(group["outcomes"]) for group in groups) == 6
    for group in groups:
        expected, shared = group["outcomes"][0], run_totemviz(*shlex.split(group["command"])[1:], "--share")
        session = restore_session(*load_scenario_from_share_string(shared.stdout))  # As the terminal UI does.
        session.advance(round(expected["duration_s"] * SECOND) - session.cursor_time_ns)
        session.history.update()
        assert [step.time_ns / SECOND for step in session.history.steps] == [
            step["time_s"] for step in expected["chain"]
        ]


INTERRUPTED_PROGRAM = """
import os, signal
signal.signal(signal.SIGINT, signal.default_int_handler)  # A test run in the background inherits SIG_IGN.
from totemviz.api import repeated_runs
from totemviz.cli import main
run_trial = repeated_runs._run_trial
def interrupt_after_two(text, index):
    while index > 1:
        signal.pause()
    return run_trial(text, index)
def create_bar(*arguments, **options):
    bar = progressbar(*arguments, **options)
    bar.update = lambda steps, count=iter(range(9)): next(count) and os.killpg(0, signal.SIGINT)
    return bar
import click
progressbar, click.progressbar = click.progressbar, create_bar
repeated_runs._run_trial, repeated_runs.count_cpus = interrupt_after_two, lambda: 2
main()
"""


@pytest.mark.slow
@pytest.mark.needs("linux")
def test_ctrl_c_prints_the_finished_runs_and_ends_the_child_processes() -> None:
    command = [sys.executable, "-c", INTERRUPTED_PROGRAM, "run", *SHORT_RUNS, "--runs", "50"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, cwd=ROOT, text=True, start_new_session=True, **pipes) as process:
        try:
            stdout, stderr = process.communicate(timeout=120)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)  # Otherwise, leaving the block would wait forever.
            raise
    assert (process.returncode, stderr) == (130, "Interrupted after 2 of 50 runs.\n")
    assert " 2 runs" in stdout.splitlines()[0]
    with pytest.raises(ProcessLookupError):
        os.killpg(process.pid, signal.SIGCONT)


@pytest.mark.slow
def test_step_that_reaches_its_nodes_at_different_times_names_the_last_time() -> None:
    run = totemviz.simulate(faults=["fail_switch duration=60s at=30s"]).advance("102s")
    first_s, *_, last_s = (event.time_s for event in run.events("node_fenced"))
    assert last_s - first_s > 1
    assert f"{first_s:.1f} s  A B C fenced (the last one at {last_s:.1f} s)" in str(run.outcome())


def test_count_of_a_step_that_can_skip_repetitions_is_omitted() -> None:
    run = totemviz.simulate(faults=["partition_one_way source=2 target=3 at=3s"], ha=False).advance("15s")
    assert "token timeout (repeated)" in str(run.outcome())


def test_opposite_cuts_are_not_shown_as_a_single_cut_in_one_direction() -> None:
    faults = ["partition_one_way source=1 target=2 at=3s", "partition_one_way source=2 target=1 at=3s"]
    chain = totemviz.simulate(faults=faults, ha=False).advance("3100ms").chain()
    assert [step.text for step in chain[:2]] == ["A → B cut one way", "B → A cut one way"]


def test_outcome_names_the_nodes_whose_token_timeouts_differ() -> None:
    edit = "edit_conf node=2 key=totem.token value=10000 file=/etc/corosync/corosync.conf increment_version=false at=3s"
    run = totemviz.simulate(faults=[edit, "restart_service node=2 process=corosync at=4s"], ha=False).advance("15s")
    assert run.outcome().token_timeouts_s == {"pve1": 3.125, "pve2": 10.125, "pve3": 3.125}
    assert "is 3.12 s on pve1 and pve3, and 10 s on pve2." in " ".join(str(run.outcome()).split())


@pytest.mark.parametrize(("fault", "winner"), [("nodes=1 keep_qnetd=true", "pve1"), ("nodes=1", "pve2")])
def test_outcome_names_the_side_that_had_the_qdevice_vote_before_a_repair(fault: str, winner: str) -> None:
    faults = "--fault", f"partition {fault} at=5s", "--fault", "heal at=30s"
    text = run_totemviz("run", "--headless", "--no-ha", "--nodes", "2", "--qdevice", *faults, "--for", "45s").stdout
    assert f"QDevice:    Earlier, it chose {winner} at " in text
    assert " s. At the end, it votes for both nodes." in text


def test_median_of_two_writes_lies_between_them() -> None:
    writes = "write node=1 path=a at=11s", "write node=1 path=b at=15s"
    outcome = totemviz.simulate(faults=["pause node=1 process=pmxcfs duration=10s at=10s", *writes]).finish()
    assert outcome.writes is not None
    assert outcome.writes.median_s == pytest.approx(7, abs=0.1)


def test_a_node_whose_quorum_was_only_pending_has_kept_it() -> None:
    run = totemviz.simulate().advance("5s")
    history, key = run._session.history, FactKey(1, Component.QUORUM)
    kept, quorate, pending = run.outcome().kept_quorum, Fact(Status.QUORATE), Fact(Status.QUORUM_PENDING)
    history.data.facts.changes += (
        FactChange(key, pending, 5 * SECOND - 2, old_fact=quorate),
        FactChange(key, quorate, 5 * SECOND - 1, old_fact=pending),
    )
    assert run.outcome().kept_quorum == kept == ("pve1", "pve2", "pve3")
    assert MissingQuorum((1,), 5 * SECOND - 3).compare(history, history.timeline[0]) is not None

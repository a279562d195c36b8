"""Tests for the outcome of a headless run and of repeated runs."""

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
from tests.paths import ROOT
from tests.sim.first_runs import finish_first_run, measure_first_run
from totemviz.session.runs import trials
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.units import SECOND

SHORT_RUNS = "--no-ha", "--fault", "fail_switch duration=4.3s at=3s", "--for", "12s"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "field"),
    [
        ("power_loss node=3", "offline"),
        ("kill node=3 process=corosync", "without_corosync"),
        ("pause node=3 process=corosync duration=30s", "hanging"),
        ("partition nodes=3", "inquorate"),
    ],
)
def test_a_removed_node_is_not_counted_as_quorate(fault: str, field: str) -> None:
    outcome = totemviz.simulate(faults=[f"{fault} at=3s"], ha=False).advance("9s").outcome()
    assert getattr(outcome, field) == outcome.removed == ("pve3",)
    assert outcome.quorate == outcome.kept_quorum == ("pve1", "pve2")


@pytest.mark.slow
def test_a_node_whose_corosync_is_blocked_has_not_kept_quorum() -> None:
    faults = ["disk_fault node=3 fault=stuck at=3s", "power_loss node=1 at=4s", "power_loss node=2 at=4s"]
    outcome = measure_first_run(totemviz.simulate(faults=faults, ha=False).advance("20s"))
    assert outcome.hanging == ("pve3",)
    assert not outcome.kept_quorum


@pytest.mark.slow
def test_a_near_miss_is_reported_even_if_another_node_was_fenced() -> None:
    faults = ["partition nodes=3 at=5s", "pause node=2 process=pmxcfs duration=45s at=21s"]
    outcome = measure_first_run(totemviz.simulate(faults=faults).advance("80s"))
    assert outcome.fenced == ("pve3",)
    assert 0 < outcome.watchdog_margin_s == outcome.watchdog_margins_s["pve2"] < 20
    assert outcome.verdict.is_close_call


@pytest.mark.slow
def test_a_run_does_not_end_before_a_lock_expires() -> None:
    outcome = totemviz.simulate(faults=["break_watchdog", "partition nodes=1"]).finish()
    assert outcome.guarantees["one_owner"] == "broken"


@pytest.mark.slow
def test_figures_agree_with_the_events() -> None:
    run = totemviz.simulate(faults=["partition nodes=3"])
    counting = measure_first_run(run.advance("40s"))
    fenced = run.run_until("node_fenced")
    assert (counting.fenced, fenced.node) == ((), "pve3")
    assert counting.pending_resets_s["pve3"] == pytest.approx(fenced.time_s - counting.duration_s, abs=1)
    assert counting.watchdog_margin_s == pytest.approx(run.events("watchdog_expired")[0].time_s - 60, abs=1)
    lost = run.events("quorum_changed", node=3)[-1]
    assert measure_first_run(run).without_quorum_s == {"pve3": pytest.approx(fenced.time_s - lost.time_s)}
    outcome = finish_first_run(run)
    restarted = run.events("guest_started")[-1]
    assert outcome.downtime_s == {"vm:110": 0, "vm:120": 0, "vm:130": pytest.approx(restarted.time_s - fenced.time_s)}
    assert (outcome.guests_down, outcome.watchdog_margins_s["pve3"], outcome.pending_resets_s) == ((), 0, {})
    assert run.advance("3min").chain() == outcome.chain, "the run was finished too early"


@pytest.mark.slow
def test_outcome_has_the_reloaded_token_timeout() -> None:
    run = totemviz.simulate(faults=["edit_conf node=2 key=totem.token value=20000 at=6s"], ha=False)
    assert run.advance("5s").outcome().token_timeout_s == 20.125


@pytest.mark.slow
@pytest.mark.parametrize(("setting", "expected_s"), [("", 70), ('stop_after = "60s"', 60)])
def test_only_an_explicit_stop_time_cuts_a_run_short(setting: str, expected_s: int, tmp_path: Path) -> None:
    text = f'{setting}\ncluster.nodes = 1\ninterventions = [{{ at = "3s", action = "write", node = 1 }}]'
    (tmp_path / "run.toml").write_text(text)
    output = json.loads(run_totemviz("run", "run.toml", "--headless", "--json", cwd=tmp_path).stdout)
    assert output["outcome"]["duration_s"] == expected_s
    assert output["outcome"]["kept_quorum"] == ["pve1"]


def test_slow_startup_is_not_an_incident(tmp_path: Path) -> None:
    (tmp_path / "run.toml").write_text('start.stagger = "12s"\ncluster.nodes = 2')
    run = totemviz.simulate(tmp_path / "run.toml")
    assert "awaiting_quorum" in [step.kind for step in run.chain()]
    assert run.outcome().kept_quorum == ("pve1", "pve2")
    assert run.outcome().chain == ()


@pytest.mark.parametrize("time_s", [0, 61])
def test_until_reaches_any_time(time_s: int) -> None:
    result = run_totemviz("run", "--nodes", 1, "--no-ha", "--headless", "--json", "--until", f"{time_s}s")
    assert (result.returncode, json.loads(result.stdout)["virtual_seconds"]) == (0, time_s)
    assert f" {time_s}.000000 s" in result.stderr


@pytest.mark.slow
def test_repeated_runs_are_the_same_on_any_number_of_cpus_and_can_be_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    options = "--no-ha", "--fault", "fail_switch duration=4.6s at=3s", "--for", "12s"  # The ending depends on timing.
    outputs = []
    for cpus in (1, 3):
        monkeypatch.setattr(trials, "count_cpus", lambda cpus=cpus: cpus)
        outputs.append(run_totemviz("run", *options, "--shift", "1ms", "--runs", 6, "--json").stdout)
    assert outputs[0] == outputs[1]
    groups = json.loads(outputs[0])["groups"]
    assert len(groups) > 1
    assert sum(len(group["outcomes"]) for group in groups) == 6
    for group in groups:
        expected = group["outcomes"][0]
        shared = run_totemviz("export", *shlex.split(group["command"])[2:], "--share")
        session = restore_session(*load_scenario_from_share_string(shared.stdout))  # As the terminal UI does.
        session.advance(round(expected["duration_s"] * SECOND) - session.cursor_time_ns)
        assert [step.time_s for step in totemviz.Run(session).chain()] == [step["time_s"] for step in expected["chain"]]


INTERRUPTED_PROGRAM = """
import os, signal
signal.signal(signal.SIGINT, signal.default_int_handler)  # A test run in the background inherits SIG_IGN.
from totemviz.session.runs import trials
from totemviz.cli import main
run_trial = trials.run_trial
def interrupt_after_two(trial):
    while trial.repetition > 1:
        signal.pause()
    return run_trial(trial)
def create_bar(*arguments, **options):
    bar = progressbar(*arguments, **options)
    bar.update = lambda steps, count=iter(range(9)): next(count) and os.killpg(0, signal.SIGINT)
    return bar
import click
progressbar, click.progressbar = click.progressbar, create_bar
trials.run_trial, trials.count_cpus = interrupt_after_two, lambda: 2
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
def test_outcome_names_the_nodes_whose_token_timeouts_differ() -> None:
    edit = "edit_conf node=2 key=totem.token value=10000 file=/etc/corosync/corosync.conf increment_version=false at=3s"
    run = totemviz.simulate(faults=[edit, "restart_service node=2 process=corosync at=4s"], ha=False).advance("15s")
    assert run.outcome().token_timeouts_s == {"pve1": 3.125, "pve2": 10.125, "pve3": 3.125}


@pytest.mark.slow
def test_outcome_has_the_side_that_lacked_the_qdevice_vote_before_a_repair() -> None:
    faults = ["partition nodes=1 keep_qnetd=true at=5s", "heal at=30s"]
    outcome = totemviz.simulate(nodes=2, qdevice=True, ha=False, faults=faults).advance("40s").outcome()
    assert list(outcome.states_s["no_qdevice_vote"]) == ["pve2"]
    assert outcome.qdevice_votes_for == ("pve1", "pve2")


@pytest.mark.slow
def test_median_of_two_writes_lies_between_them() -> None:
    writes = "write node=1 path=a at=11s", "write node=1 path=b at=15s"
    outcome = (
        totemviz.simulate(faults=["pause node=1 process=pmxcfs duration=10s at=10s", *writes]).advance("12s").outcome()
    )
    assert outcome.writes is not None
    assert outcome.writes.median_s == pytest.approx(7, abs=0.1)


@pytest.mark.slow
@pytest.mark.parametrize(("disk", "count"), [("48 and 90 MB/s", 1), ("48", 2)])
def test_disk_load_names_the_omitted_host_stalls_and_a_guessed_speed(disk: str, count: int) -> None:
    options = "--nodes", 1, "--disk", disk, "--fault", "disk_load node=1 at=2s", "--for", "4s"
    outcome = json.loads(run_totemviz("run", *options, "--headless", "--json").stdout)["outcome"]
    assert (len(outcome["not_modeled"]), len(outcome["assumptions"])) == (1, count)

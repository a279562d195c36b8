"""An answer says what it assumed, and its figures and its cause support its verdict."""

import json
import re

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.sim.first_runs import measure_first_run


def measure(fault, duration="10ms", **options):
    return measure_first_run(totemviz.simulate(faults=[f"{fault} at=3s"], **options).advance(duration))


@pytest.mark.parametrize(
    ("fault", "options", "phrases"),
    [
        ("fail_switch duration=5s", {"links": 2}, ["separate switch"]),
        ("fail_switch duration=5s all_switches=true", {"links": 2}, []),
        ("fail_switch duration=5s", {}, []),
        ("disk_load node=3", {"disks": "250"}, ["nearly full write-ahead log on pve3", "110 MB/s on pve3"]),
        ("disk_load node=3 keep_wal=true", {"disks": "250 and 110 MB/s"}, ["starts nearly empty"]),
        ("stall_disk node=3 duration=1s keep_wal=true", {"host_model": "article"}, []),
    ],
)
def test_assumptions(fault, options, phrases):
    outcome = measure(fault, **options)
    for phrase, assumption in zip(phrases, outcome.assumptions, strict=True):
        assert phrase in assumption
        assert assumption in str(outcome)


@pytest.mark.parametrize(
    ("fault", "is_unsupported"),
    [
        ("delay nodes=3 delay=2.5ms", True),
        ("delay nodes=3 delay=2ms", False),
        ("delay nodes=3 delay=1ms jitter=2ms", True),
        ("delay nodes=qnetd delay=50ms", False),
    ],
)
def test_high_latency_between_nodes_is_unsupported(fault, is_unsupported):
    assert bool(measure(fault, qdevice=True).unsupported) is is_unsupported


@pytest.mark.slow
def test_every_format_states_the_assumption(tmp_path):
    options = "--links", 2, "--fault", "fail_switch duration=1s at=3s", "--for", "4s"
    dial = tmp_path / "dial.toml"
    dial.write_text(
        'title = "t"\nfield = "interventions.0.duration"\nvalues = ["1ms", "1s"]\nruns = 1\n'
        '[dominoes]\nmeasured = ["token_lost"]\n[scenario]\nstop_after = "4s"\ncluster = { links = 2 }\n'
        'interventions = [{ at = "3s", action = "fail_switch", duration = "1s" }]\n'
    )
    outputs = [
        run_totemviz("run", *options, "--headless").stdout,
        run_totemviz("run", *options, "--runs", 1).stdout,
        run_totemviz("export", *options, "--transcript", "--kind", "intervened").stderr,
        json.loads(run_totemviz("run", *options, "--json").stdout)["outcome"]["assumptions"][0],
        run_totemviz("dial", dial, "--headless").stdout,
    ]
    assert ["separate switch" in output for output in outputs] == [True] * len(outputs)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["pause node=3 process=pmxcfs duration=15s", "stall_disk node=3 duration=15s"])
def test_write_times_are_left_out_if_they_miss_a_wait(fault):
    outcome = measure(fault, "25s")
    assert outcome.writes.succeeded
    assert outcome.writes.longest_s is None or outcome.writes.longest_s > 10
    assert "µs" not in str(outcome)


def test_time_of_a_requested_write_includes_its_wait():
    faults = ["pause node=3 process=pmxcfs duration=2s at=3s", "write node=3 path=notes.txt at=3s"]
    assert measure_first_run(totemviz.simulate(faults=faults).advance("3s")).writes.longest_s > 1.9


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "options"),
    [("partition nodes=3,4", {"nodes": 4, "qdevice": True}), ("fail_switch duration=52s at=23s", {})],
    ids=["not-a-brief-synchronization", "not-a-near-miss"],
)
def test_cause_of_a_fencing_is_the_lost_quorum(fault, options):
    outcome = measure_first_run(totemviz.simulate(faults=[fault], **options).advance("80s"))
    assert outcome.fenced
    assert "without quorum" in next(sentence for sentence in outcome.summary.split(". ") if "because" in sentence)


@pytest.mark.slow
def test_near_miss_has_the_smallest_margin_of_both_watchdog_clients():
    faults = ["stall_disk node=1 duration=40s", "shutdown node=2 reboot=true"]
    outcome = measure_first_run(totemviz.simulate(filesystem="zfs", faults=faults).advance("60s"))
    (margin_s,) = re.findall(r"with ([0-9.]+) s left", outcome.summary)
    assert float(margin_s) == pytest.approx(outcome.watchdog_margins_s["pve1"], abs=0.1)

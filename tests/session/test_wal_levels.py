"""Tests for the level of the write-ahead log at which repeated runs begin their disk faults."""

import json
import shlex
from itertools import pairwise

import pytest

import totemviz
from tests.commands import run_totemviz
from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.session.runs import second_run
from totemviz.session.runs.variations import vary_scenario
from totemviz.sim.interventions.disks import FillWal
from totemviz.units import SECOND

STALL = "stall_disk node=3 duration=10s"


def list_fills(repetition, *faults):
    scenario, _ = build_scenario(ClusterOptions(fault=faults))
    added = vary_scenario(scenario, repetition).interventions[len(faults) :]
    assert all(isinstance(action, FillWal) for action in added)
    return added


def count_wal_pages(run, node):
    writes = (event.body for event in run._session.timeline if event.node == node and hasattr(event.body, "wal_pages"))
    return [io.wal_pages for io in writes if io.op == "write" and io.file.endswith("-wal")][-1]


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3, 4, 5, 8, 20, 100])
def test_any_number_of_runs_covers_the_levels_evenly(count):
    levels = sorted([0, *(list_fills(repetition, STALL)[0].percent for repetition in range(1, count))])
    assert levels[-1] == 99.9
    assert max(high - low for low, high in pairwise(levels)) <= 200 / count


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        (["power_loss node=3"], []),
        (["disk_fault node=3 fault=full"], []),
        ([STALL, "disk_load node=3", "disk_load node=1 at=30s"], [(3, 26), (1, 36)]),
        ([STALL, f"{STALL} at=5min"], [(3, 26), (3, 306)]),
        ([STALL, "fill_wal node=3 percent=10", f"{STALL} at=5min"], [(3, 306)]),
        ([STALL, "fill_wal node=3 at=5s", "disk_load node=2"], [(3, 26), (2, 26)]),
    ],
)
def test_each_disk_fault_gets_a_level_unless_the_user_has_set_one(faults, expected):
    assert [(fill.node, fill.at // SECOND) for fill in list_fills(1, *faults)] == expected
    assert list_fills(0, *faults) == ()


@pytest.mark.slow
@pytest.mark.parametrize("ha", [True, False])
@pytest.mark.parametrize("at", ["0s", "20s"])
def test_second_run_has_a_checkpoint_during_a_short_fault(ha, at):
    scenario, conf = build_scenario(ClusterOptions(ha=ha, fault=(f"disk_load node=3 duration=8s at={at}",)))
    scenario = vary_scenario(scenario, 1)
    start_s = scenario.interventions[0].at / SECOND
    run = totemviz.Run(create_simulation(scenario, conf)).advance(f"{start_s + 8}s")
    assert [event for event in run.events("fsync_started", node=3) if event.time_s >= max(start_s, 2)]


@pytest.mark.slow
@pytest.mark.parametrize(("exact", "expected_pages"), [("true", 250), ("false", 801)])
def test_only_an_exact_level_can_be_lower_than_the_current_one(exact, expected_pages):
    run = totemviz.simulate(faults=["fill_wal node=3 percent=80 at=5s"]).advance("500ms")
    run.inject("stall_disk node=3 duration=1s").inject("fill_wal", node=3, percent=25, exact=exact).advance("1ms")
    assert count_wal_pages(run, 3) == expected_pages
    run.inject("power_loss node=3").advance("1s").inject("restart node=3").advance("20s")
    assert run.outcome().without_pmxcfs == ()


@pytest.mark.nightly
def test_each_example_reproduces_its_run(monkeypatch):
    monkeypatch.setattr(second_run, "plan_second_run", lambda _: None)  # It belongs to no group.
    fault = "stall_disk node=2 duration=3min at=30s"
    output = run_totemviz("run", "--filesystem", "zfs", "--fault", fault, "--shift", "1s", "--runs", 2, "--json")
    fenced, survived = json.loads(output.stdout)["groups"]
    assert (fenced["outcomes"][0]["fenced"], survived["outcomes"][0]["fenced"]) == (["pve2"], [])
    reproduced = run_totemviz(*shlex.split(fenced["command"])[1:], "--headless", "--json")
    assert json.loads(reproduced.stdout)["outcome"] == fenced["outcomes"][0]

    group = totemviz.repeat(totemviz.simulate(filesystem="zfs", faults=[fault], shift="1s"), 2).groups[0]
    run = totemviz.simulate(filesystem="zfs", faults=[fault, *group.added_faults], seed=group.seed, shift=group.shift)
    assert run.finish() == group.outcomes[0]
    assert run.outcome().fenced == ("pve2",)


def test_example_for_a_scenario_file_keeps_its_stop_time(tmp_path):
    path = tmp_path / "scenario.toml"
    path.write_text('stop_after = "9s"\n[[interventions]]\nat = "5s"\naction = "stall_disk"\nnode = 3\nduration = "2s"')
    run = totemviz.simulate(path, faults=["fill_wal node=3 percent=99.9 exact=true at=5s"])
    run.finish()
    assert run.time_s == 9

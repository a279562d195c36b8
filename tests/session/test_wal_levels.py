"""Tests for the level of the write-ahead log at which disk faults begin."""

from itertools import pairwise

import pytest

import totemviz
from tests.sim.first_runs import finish_first_run, measure_first_run
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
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


@pytest.mark.parametrize("count", [4, 8, 20, 100])
def test_any_number_of_runs_covers_the_levels_of_a_permanent_fault_evenly(count):
    hang = "disk_fault node=3 fault=stuck"
    levels = sorted([0, 100, *(list_fills(repetition, hang)[0].percent for repetition in range(1, count))])
    assert max(high - low for low, high in pairwise(levels)) <= 200 / count


@pytest.mark.parametrize(
    "faults", [["stall_disk node=3 duration=55s"], ["disk_fault node=3 fault=stuck", "repair_disk node=3 at=75s"]]
)
def test_repeats_of_a_temporary_fault_meet_a_checkpoint_and_later_runs_spread_the_levels(faults):
    levels = [list_fills(repetition, *faults)[0].percent for repetition in range(1, 16)]
    assert len(set(levels[:7])) == 7
    assert min(levels[:7]) > 97
    assert {level // 25 for level in levels[7:]} == {0, 1, 2, 3}


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        (["power_loss node=3"], []),
        (["disk_fault node=3 fault=full"], []),
        ([STALL, "disk_load node=3", "disk_load node=1 at=30s"], [(3, 38), (1, 48)]),
        ([STALL, f"{STALL} at=5min"], [(3, 38), (3, 318)]),
        ([STALL, "fill_wal node=3 percent=10 at=1min", f"{STALL} at=5min"], [(3, 38)]),
        ([STALL, "fill_wal node=3 percent=10", f"{STALL} at=5min"], [(3, 318)]),
        ([STALL, "fill_wal node=3 at=5s", "disk_load node=2"], [(2, 38)]),
        ([f"{STALL} keep_wal=true"], []),
    ],
)
def test_each_disk_fault_gets_a_level_unless_the_user_has_set_one(faults, expected):
    assert [(fill.node, fill.at // SECOND) for fill in list_fills(1, *faults)] == expected
    assert list_fills(0, *faults) == ()


@pytest.mark.slow
@pytest.mark.parametrize("ha", [True, False])
@pytest.mark.parametrize("at", ["0s", "20s"])
def test_first_run_has_a_checkpoint_during_a_short_fault(ha, at):
    run = totemviz.simulate(ha=ha, faults=[f"disk_load node=3 duration=8s at={at}"])
    start_s = run.time_s
    assert [event for event in run.advance("8s").events("fsync_started", node=3) if event.time_s >= max(start_s, 2)]


@pytest.mark.parametrize(
    ("faults", "options", "expected_pages"),
    [
        ([STALL], {}, 999),
        (["disk_fault node=3 fault=stuck"], {"filesystem": "zfs"}, 999),
        (["disk_fault node=3 fault=stuck"], {"host_model": "article"}, 999),
        (["disk_fault node=3 fault=stuck"], {}, None),
        (["disk_fault node=3 fault=full"], {}, None),
        (["disk_fault node=3 fault=lies"], {}, None),
        ([f"{STALL} keep_wal=true"], {}, None),
        ([STALL, "fill_wal node=3 percent=45"], {}, 450),
        (["fill_wal node=3 percent=45", STALL], {}, 450),
    ],
)
def test_level_at_the_start_of_a_fault(faults, options, expected_pages):
    """None means that the log is left as it is."""
    run = totemviz.simulate(faults=[f"{fault} at=4500ms" for fault in faults], **options)
    pages_before = count_wal_pages(run, 3)
    outcome = measure_first_run(run.advance("1ms"))
    assert count_wal_pages(run, 3) == (expected_pages or pages_before)
    assert any("nearly full write-ahead log on pve3" in phrase for phrase in outcome.assumptions) == (
        expected_pages == 999
    )


def test_saved_run_replays_a_level_that_was_set_after_its_fault(tmp_path):
    run = totemviz.simulate(faults=["send node=1 at=2500ms"], ha=False)
    run.inject(STALL).inject("fill_wal node=3 percent=25 exact=true").advance("1ms").save(tmp_path / "run.toml")
    replay = totemviz.simulate(tmp_path / "run.toml")
    replay.run_until("2501ms")
    assert list(replay._session.timeline) == list(run._session.timeline)


@pytest.mark.slow
@pytest.mark.parametrize(("exact", "expected_pages"), [("true", 250), ("false", 801)])
def test_only_an_exact_level_can_be_lower_than_the_current_one(exact, expected_pages):
    run = totemviz.simulate(faults=["fill_wal node=3 percent=80 at=5s"]).advance("500ms")
    run.inject("stall_disk node=3 duration=1s keep_wal=true").inject(
        "fill_wal", node=3, percent=25, exact=exact
    ).advance("1ms")
    assert count_wal_pages(run, 3) == expected_pages
    run.inject("power_loss node=3").advance("1s").inject("restart node=3").advance("20s")
    assert measure_first_run(run).without_pmxcfs == ()


def test_example_for_a_scenario_file_keeps_its_stop_time(tmp_path):
    path = tmp_path / "scenario.toml"
    path.write_text('stop_after = "9s"\n[[interventions]]\nat = "5s"\naction = "stall_disk"\nnode = 3\nduration = "2s"')
    run = totemviz.simulate(path, faults=["fill_wal node=3 percent=99.9 exact=true at=5s"])
    finish_first_run(run)
    assert run.time_s == 9

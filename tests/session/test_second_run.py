"""Tests for the second run, which tests a disk fault against a nearly full write-ahead log."""

import json
import re
import shlex

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.sim.first_runs import measure_first_run
from totemviz.model.outcomes.outcome import WRITE_TIMES_CAVEAT
from totemviz.session.runs import second_run
from totemviz.session.runs.second_run import measure_partial_outcome, plan_second_run
from totemviz.session.runs.variations import sweep_timing

pytestmark = pytest.mark.slow

BACKUP = "disk_load node=3"
USB = {"disks": {3: "usb-stick"}}


@pytest.fixture
def limit_sweep(monkeypatch, exhaustive):
    """Return a function that makes CI try only the sweep's timings with the given indexes. Each costs a run."""

    def limit(*indexes):
        def sample_timing(*arguments):
            return [run for index, run in enumerate(sweep_timing(*arguments)) if index in indexes]

        if not exhaustive:
            monkeypatch.setattr(second_run, "sweep_timing", sample_timing)

    return limit


MORE_FENCINGS = [
    (["disk_load node=1 duration=2min at=33s"], {"disks": "usb-stick"}, "pve1"),
    (["stall_disk node=4 duration=90s at=1min"], {"nodes": 4, "filesystem": {4: "zfs"}}, "pve4"),
    *(([f"{BACKUP} at={at}"], USB, "pve3") for at in ("4.6s", "8s", "13s", "20s")),
    # The first run hangs too, but its timing is lucky.
    (["stall_disk node=3 duration=55s"], {}, "pve3"),
    # The fault ends shortly before the first checkpoint.
    (["stall_disk node=2 duration=100s at=6min"], {"filesystem": "zfs"}, "pve2"),
]
"""CI follows a backup and the lucky timing in other tests of this file."""


@pytest.mark.parametrize(
    ("faults", "cluster", "victim"),
    [
        (["fill_wal node=3 percent=10 at=10s", "stall_disk node=3 duration=3min"], {"filesystem": "zfs"}, "pve3"),
        # An fsync meets only the first of two faults.
        (
            ["disk_load node=1", "fill_wal node=1 percent=100", "stall_disk node=2 duration=80s"],
            {"filesystem": "zfs"},
            "pve2",
        ),
        *(pytest.param(*case, marks=pytest.mark.nightly) for case in MORE_FENCINGS),
    ],
)
def test_second_run_reports_the_fencing(faults, cluster, victim):
    outcome = totemviz.simulate(faults=faults, **cluster).finish()
    assert (outcome.fenced, outcome.second_run.fenced) == ((), (victim,))
    assert f"{victim} was fenced" in outcome.summary.split(". ")[0]


def test_fsync_in_the_last_seconds_of_a_fault_does_not_count_as_a_test():
    faults = ["fill_wal node=2 percent=95 at=5s", "stall_disk node=2 duration=25s at=10s"]
    run = totemviz.simulate(faults=faults, filesystem="zfs").advance("35s")
    assert "pmxcfs_blocked" in measure_first_run(run).states_s
    assert plan_second_run(run._session) is not None


@pytest.mark.parametrize("at", ["0s", pytest.param("47s", marks=pytest.mark.nightly)])
def test_near_miss_does_not_reassure(at, limit_sweep):
    limit_sweep(3, 5)
    outcome = totemviz.simulate(faults=[f"{BACKUP} at={at}"], **USB).finish()
    assert outcome.second_run.watchdog_margin_s < 12
    assert "might be fenced" in outcome.summary.split(". ")[0]


@pytest.mark.nightly
def test_command_reproduces_the_second_run():
    arguments = "run", "--disk", "3=usb-stick", "--fault", f"{BACKUP} at=19s", "--shift", "1s", "--headless", "--json"
    output = json.loads(run_totemviz(*arguments).stdout)
    assert (output["outcome"]["fenced"], output["outcome"]["second_run"]["fenced"]) == ([], ["pve3"])
    reproduced = json.loads(run_totemviz(*shlex.split(output["second_run_command"])[1:], "--headless", "--json").stdout)
    assert reproduced["outcome"] == output["outcome"]["second_run"]
    assert reproduced["second_run_command"] is None


def test_command_reproduces_a_second_run_that_was_cut_short():
    arguments = "run", "--filesystem", "zfs", "--fault", "stall_disk node=3 duration=3min", "--for", "45s", "--headless"
    output = json.loads(run_totemviz(*arguments, "--json").stdout)
    assert "quorum" not in output["summary"].split(". ")[0]
    reproduced = json.loads(run_totemviz(*shlex.split(output["second_run_command"])[1:], "--json").stdout)
    assert reproduced["outcome"] == output["outcome"]["second_run"]


def test_worse_result_of_the_first_run_comes_first(limit_sweep):
    limit_sweep()
    outcome = totemviz.simulate(faults=["stall_disk node=3 duration=3min at=0s"]).finish()
    assert outcome.second_run is not None
    assert "one owner per VM" in outcome.summary.split(". ")[0]


def test_repetitions_report_the_fencing_that_they_have_missed(limit_sweep):
    limit_sweep(1)
    result = totemviz.repeat(totemviz.simulate(faults=["stall_disk node=3 duration=55s"]), 2)
    assert result.fenced_runs == 0
    assert "pve3 was fenced" in result.summary.split(". ")[0]
    # HA's writes were fast, but /etc/pve hung, so their times never stand alone.
    (rest_of_line,) = re.findall(r"at most \d+ µs(.*)", str(result))
    assert WRITE_TIMES_CAVEAT in rest_of_line
    group = result.additional_run
    run = totemviz.simulate(faults=["stall_disk node=3 duration=55s", *group.added_faults], shift=group.shift)
    assert run.finish() == group.outcomes[0]
    assert WRITE_TIMES_CAVEAT in str(result.groups[0].outcomes[0])


def test_repetitions_report_a_near_miss_of_the_second_run(limit_sweep):
    limit_sweep(6)
    result = totemviz.repeat(totemviz.simulate(filesystem="zfs", faults=["stall_disk node=3 duration=40s"]), 1)
    assert 11 < result.additional_run.outcomes[0].watchdog_margin_s < 13
    assert "might be fenced" in result.summary.split(". ")[0]


def test_backup_on_a_fast_disk_does_no_harm(monkeypatch):
    monkeypatch.delattr(second_run, "sweep_timing")  # One attempt must be enough.
    outcome = totemviz.simulate(faults=[BACKUP]).finish()
    assert (outcome.second_run, outcome.second_run_faults) == (None, ())
    assert "second run" not in str(outcome)
    assert WRITE_TIMES_CAVEAT not in str(outcome)


def test_without_ha_the_second_run_reports_the_hang():
    outcome = totemviz.simulate(faults=[BACKUP], ha=False, **USB).finish()
    assert "pmxcfs_blocked" not in outcome.states_s
    assert outcome.second_run.states_s["pmxcfs_blocked"]["pve3"] > 30


@pytest.mark.nightly
def test_one_repetition_is_tested_too():
    result = totemviz.repeat(totemviz.simulate(filesystem="zfs", faults=["stall_disk node=3 duration=80s"]), 1)
    assert (result.fenced_runs, result.additional_run.outcomes[0].fenced) == (0, ("pve3",))
    assert result.additional_run.added_faults[0] in str(result)


@pytest.mark.parametrize(
    ("faults", "options", "is_needed"),
    [
        ([BACKUP], {}, True),
        (["set_disk node=3 profile=usb-stick"], {}, True),
        (["power_loss node=3"], USB, False),
        ([BACKUP, "fill_wal node=3 percent=10"], {}, False),
        ([BACKUP], {"host_model": "article"}, False),
    ],
)
def test_only_an_untested_disk_fault_needs_a_second_run(faults, options, is_needed):
    run = totemviz.simulate(faults=faults, **options).advance("12s")
    assert (plan_second_run(run._session) is not None) == is_needed
    assert ("second run" in measure_partial_outcome(run._session).summary) == is_needed


def test_outcome_says_if_the_second_run_is_too_long(monkeypatch):
    monkeypatch.setattr(second_run, "MAX_EVENTS", 1000)
    outcome = totemviz.simulate(faults=[BACKUP]).advance("1s").outcome()
    assert (outcome.second_run, len(outcome.second_run_faults)) == (None, 1)
    assert "too long" in outcome.summary.split(". ")[0]

"""Tests that a dial finds its limit, and gives more runs to the values next to a failure."""

import json
import random
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT
from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.pictures.picture import draw_dial
from totemviz.activities.dials.text import describe_limit, list_caveat_lines
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import make_default_scenario

SWITCH_DIAL = (ROOT / "lessons/dials/switch-outage.toml").read_text(encoding="utf-8")


def get_limit(experiment: DialExperiment) -> tuple | None:
    limit = experiment.find_limit(HostModel.MEASURED)
    return limit and tuple(chain and chain.position.value for chain in limit)


def test_switch_dial_finds_the_failure_that_its_first_run_misses() -> None:
    result = json.loads(run_totemviz("dial", "switch-outage", "--json").stdout)
    positions = {position["value"]: position for position in result["positions"]}
    assert result["limits"] == {"measured": {"passed": "40s", "failed": "45s"}}
    assert [len(positions[value]["runs"]) for value in ("10s", "30s", "40s")] == [3, 8, 10]
    is_fenced = [bool(run["outcome"]["fenced"]) for run in positions["45s"]["runs"]]
    assert is_fenced == [False, True, False], "the repeats stop at the first fencing"
    assert positions["45s"]["failed_run_count"] == 1

    experiment = DialExperiment(find_dial("switch-outage"), cache=RunCache())
    limit = describe_limit(experiment, HostModel.MEASURED)
    assert "40 s" in limit
    assert limit in run_totemviz("dial", "switch-outage", "--headless").stdout
    canvas = draw_dial(experiment, 80, 23).canvas
    assert any(limit in canvas.get_text(y) for y in range(23))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first_failures", "limit", "extended"),
    [
        ({}, ("2min", None), {"2min"}),
        ({"2min": 0}, ("30s", "2min"), {"30s"}),
        ({"2min": 0, "30s": 9, "9s": 3}, ("1s", "9s"), {"30s", "9s", "1s"}),
        ({"2min": 7}, ("30s", "2min"), {"2min", "30s"}),
        ({"9s": 2}, ("1s", "9s"), {"1s", "30s"}),
        ({"500ms": 0, "1s": 0}, (None, "500ms"), {"9s"}),
    ],
)
def test_limit_does_not_depend_on_the_order_of_the_runs(tmp_path: Path, first_failures, limit, extended) -> None:
    """`first_failures` has the repetition that fails for each value. The values aren't sorted in the file."""
    bundled = DialExperiment(find_dial("switch-outage"), cache=RunCache())
    good, bad = bundled.results[0][0].runs[0], bundled.results[-1][0].runs[0]
    path = tmp_path / "dial.toml"
    lines = [line for line in SWITCH_DIAL.splitlines() if not line.startswith("values")]
    path.write_text("\n".join(['values = ["30s", "1s", "2min", "500ms", "9s"]', *lines]), encoding="utf-8")
    dial = find_dial(str(path))
    for seed in range(20):
        choose = random.Random(seed).choice
        experiment = DialExperiment(dial)
        while waiting := experiment.list_waiting_chains():
            chain = choose(waiting)
            chain.add_run(bad if first_failures.get(chain.position.value) == len(chain.runs) else good)
            assert get_limit(experiment) in (None, limit)
        assert get_limit(experiment) == limit
        assert {chain.position.value for chain in experiment.list_all_chains() if len(chain.runs) > 3} == extended


def describe_switch_limit(*, fails: bool, abandoned_index: int | None = None) -> str:
    """Return the limit if all runs pass or all fail. The second run at one position can be abandoned."""
    dial = find_dial("switch-outage")
    run = DialExperiment(dial, cache=RunCache()).results[-1 if fails else 0][0].runs[0]
    experiment = DialExperiment(dial)
    if abandoned_index is not None:
        (chain,) = experiment.results[abandoned_index]
        chain.add_run(run)
        chain.error = "The run has too many events."
    while chain := next(iter(experiment.list_waiting_chains()), None):
        chain.add_run(run)
    return describe_limit(experiment, HostModel.MEASURED)


def test_worst_case_does_not_begin_like_the_best_case() -> None:
    best, worst = (describe_switch_limit(fails=fails).partition(".")[0] for fails in (False, True))
    assert best != worst


def test_abandoned_run_ends_the_search_for_the_limit() -> None:
    labels = [position.label for position in find_dial("switch-outage").positions]
    assert f"{labels[2]} was abandoned" in describe_switch_limit(fails=False, abandoned_index=2)
    assert f"{labels[0]}, failed" in describe_switch_limit(fails=True, abandoned_index=0)


def test_stall_dial_finds_a_failure_that_needs_the_worst_timing() -> None:
    """A watchdog's last update can be 10 s old, so 55 s is too long if the stall blocks pmxcfs immediately."""
    assert get_limit(DialExperiment(find_dial("fsync-stall"), cache=RunCache())) == ("45s", "55s")


def test_disks_have_no_limit() -> None:
    experiment = DialExperiment(find_dial("system-disk"), cache=RunCache())
    assert not experiment.list_waiting_chains()
    assert get_limit(experiment) is None
    assert not describe_limit(experiment, HostModel.MEASURED)


@pytest.mark.slow
def test_loss_of_quorum_is_a_failure_only_without_ha() -> None:
    for cluster, failure_count in (make_default_scenario(), 0), (make_default_scenario().without_ha(), 1):
        experiment = DialExperiment(find_dial("switch-outage", cluster), 1, RunCache())
        (chain,) = experiment.results[experiment.dial.file.values.index("10s")]
        while not chain.runs:
            chain.advance()
        assert chain.runs[0].outcome.without_quorum_s
        assert len(chain.failed_runs) == failure_count


@pytest.mark.parametrize("name", ["fsync-stall", "system-disk"])
def test_every_position_of_a_disk_fault_meets_a_nearly_full_log(name: str) -> None:
    for chain in DialExperiment(find_dial(name), cache=RunCache()).list_all_chains():
        assert "nearly full write-ahead log" in chain.outcomes[0].assumptions[0]
        assert "nearly full write-ahead log" in " ".join(list_caveat_lines(chain))


def test_disk_race_finds_that_a_usb_stick_can_get_its_node_fenced() -> None:
    positions = json.loads(run_totemviz("dial", "system-disk", "--json").stdout)["positions"]
    verdicts = {position["value"]: position["runs"][0]["outcome"]["verdict"] for position in positions}
    assert verdicts["usb-stick"]["fenced"] == ["pve3"]
    assert (verdicts["nvme"]["fenced"], verdicts["nvme"]["runs"]) == ([], 1)


def test_table_has_the_label_and_the_note() -> None:
    dial = find_dial("packet-loss")
    output = run_totemviz("dial", "packet-loss", "--headless").stdout
    assert "of its packets for a minute" in output
    assert dial.file.note in output

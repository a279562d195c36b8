"""Tests for close calls: which runs get repeats, and what the answer then says."""

import json
import shlex

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.session.invented_outcomes import make_outcome
from tests.sim.first_runs import LUCKY_PAUSE, finish_first_run, measure_first_run
from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import SimulationLimitError
from totemviz.model.outcomes.close_calls import find_second_run, judge_runs, needs_repeat
from totemviz.model.outcomes.endings import classify_ending
from totemviz.model.outcomes.verdict_text import describe_verdict
from totemviz.model.state.queries.settling import SETTLING_CHECK_NS
from totemviz.session.runs import close_calls
from totemviz.session.settling import iter_durations_until_settled


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"watchdog_margin_s": 24.9}, True),
        ({"watchdog_margin_s": 25.1}, False),
        ({"longest_hang_s": 25}, True),
        ({"longest_hang_s": 24}, False),
        ({"states_s": {"lossy": {"pve3": 900}, "removed": {"pve3": 2}}}, True),
        ({"states_s": {"lossy": {"pve3": 900}, "token_lost": {"pve3": 0}}}, False),
        ({"states_s": {"lossy": {"pve3": 60}, "token_timeout": {"pve3": 9}}, "watchdog_margin_s": 34}, True),
        ({"states_s": {"off": {"pve3": 900}, "removed": {"pve3": 900}}}, False),
        ({"states_s": {"lossy": {"pve3": 900}, "removed": {"pve3": 2}}, "fenced": ("pve1", "pve2", "pve3")}, False),
    ],
)
def test_what_makes_a_close_call(changes, expected):
    assert needs_repeat([make_outcome(**changes)]) is expected


def test_repeats_stop_after_eight_runs_or_at_another_fencing():
    first = make_outcome(watchdog_margin_s=10, fenced=("pve3",))
    closer = make_outcome(watchdog_margin_s=2, fenced=("pve3",))
    worse = make_outcome(fenced=("pve1", "pve3"))
    assert [needs_repeat([first] * count) for count in (7, 8)] == [True, False]
    assert not needs_repeat([first, closer, worse])

    runs = [first, closer, worse, make_outcome(fenced=("pve1", "pve2", "pve3"))]
    verdict = judge_runs(runs)
    assert (verdict.fenced, verdict.runs, verdict.watchdog_margin_s) == (("pve1", "pve3"), 3, 2)
    assert find_second_run(runs) == 2
    assert describe_verdict(runs).worse_result == "pve1 and pve3 can be fenced."
    assert find_second_run([first, closer, make_outcome()]) is None


def test_worse_result_does_not_hide_the_first_run_or_the_remaining_risk():
    runs = [make_outcome(watchdog_margin_s=1, fenced=(name,)) for name in ("pve3", "pve1")]
    worse_result, remark = describe_verdict(runs)
    assert worse_result.startswith("pve1 can also")
    assert "more nodes" in remark


def test_repeats_that_end_during_a_countdown_do_not_reassure():
    runs = [make_outcome(watchdog_margin_s=20, pending_resets_s={"pve3": 31})] * 8
    assert not judge_runs(runs).is_complete
    assert "worse" not in describe_verdict(runs).remark


def test_only_another_broken_guarantee_makes_a_repeat_worse():
    both = make_outcome(watchdog_margin_s=10, guarantees={"nothing_lost": "broken", "one_owner": "broken"})
    one = make_outcome(watchdog_margin_s=10, guarantees={"one_owner": "broken"})
    assert classify_ending(both) > classify_ending(one)
    assert find_second_run([both, one]) is None
    assert find_second_run([one, both]) == 1
    assert "nothing lost" in describe_verdict([one, both]).worse_result


def test_fencing_is_named_even_if_another_repeat_was_worse():
    broken = make_outcome(guarantees={"one_owner": "broken"})
    worse_result, remark = describe_verdict(
        [make_outcome(watchdog_margin_s=10), broken, make_outcome(fenced=("pve1",))]
    )
    assert "one owner" in worse_result
    assert "pve1 was fenced" in remark


@pytest.mark.parametrize(("margin_s", "is_warned"), [(5, True), (20, False)])
def test_near_miss_does_not_reassure(margin_s, is_warned):
    remark = describe_verdict([make_outcome(watchdog_margin_s=margin_s)] * 8).remark
    assert ("might be fenced" in remark) is is_warned


def test_second_run_can_be_worse_without_a_fencing():
    runs = [make_outcome(watchdog_margin_s=10), make_outcome(without_quorum_s={"pve2": 3}), make_outcome()]
    assert find_second_run(runs) == 1
    assert "pve2 can lose quorum" in describe_verdict(runs).worse_result


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        (["disk_load node=3", "power_loss node=2"], True),
        (["disk_load node=3", "write node=1 path=notes.txt", "fill_wal node=3"], False),
        (["power_loss node=3", "power_loss node=2 at=3001ms"], False),
    ],
)
def test_disk_fault_with_another_fault_is_a_close_call(faults, expected):
    run = totemviz.simulate(faults=[fault if "at=" in fault else f"{fault} at=3s" for fault in faults])
    assert measure_first_run(run.advance("10ms")).verdict.is_close_call is expected


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), pytest.param(("--shift", "10s", "--for", "100s"), marks=pytest.mark.nightly)])
def test_answer_begins_with_the_second_run_and_its_command_reproduces_it(options):
    output = json.loads(run_totemviz("run", "--fault", LUCKY_PAUSE, *options, "--json").stdout)
    outcome = output["outcome"]
    assert (outcome["fenced"], outcome["verdict"]["fenced"]) == ([], ["pve3"])
    assert output["summary"].startswith("pve3 can be fenced.")
    reproduced = json.loads(run_totemviz(*shlex.split(output["second_run_command"])[1:], "--json").stdout)
    assert reproduced["outcome"] == outcome["second_run"]


@pytest.mark.slow
def test_few_repetitions_still_get_the_repeats_of_a_close_call():
    result = totemviz.repeat(totemviz.simulate(faults=[LUCKY_PAUSE]), 1)
    assert (result.fenced_runs, result.verdict.fenced) == (0, ("pve3",))
    assert result.additional_run.outcomes[0].fenced == ("pve3",)
    assert str(result).startswith("pve3 can be fenced.")


@pytest.mark.slow
def test_example_of_a_group_reproduces_its_level():
    options = {"filesystem": "zfs", "shift": "1s"}
    fault = "disk_fault node=2 fault=stuck at=4s"
    result = totemviz.repeat(totemviz.simulate(faults=[fault], **options), 2, duration="80s")
    fenced, survived = result.groups
    assert (fenced.added_faults, survived.outcomes[0].fenced) == ((), ())
    assert "probabilities" in str(result)
    assert "nearly full" in str(result)
    assert "other levels" in result.summary
    run = totemviz.simulate(faults=[fault, *survived.added_faults], filesystem="zfs", shift=survived.shift)
    run.run_until(f"{round(survived.outcomes[0].duration_s * 1000)}ms")
    assert measure_first_run(run) == survived.outcomes[0]


@pytest.mark.slow
def test_export_names_the_second_run(tmp_path):
    result = run_totemviz("export", "--fault", LUCKY_PAUSE, "--timeline", tmp_path / "timeline.svg")
    (line,) = result.stderr.splitlines()
    assert line.startswith("pve3 can be fenced.")
    assert "--shift" in line
    assert "pve3 can be fenced." in (tmp_path / "timeline.svg").read_text(encoding="utf-8").replace("\xa0", " ")


def test_answer_says_if_a_repeat_is_too_long(monkeypatch):
    def fail(*_):
        raise SimulationLimitError("A run has too many events.")
        yield

    monkeypatch.setattr(close_calls, "measure_scenario_job", fail)
    outcome = totemviz.simulate(faults=["disk_load node=3 at=3s", "power_loss node=2 at=3s"]).advance("1ms").outcome()
    assert (outcome.verdict.is_close_call, outcome.verdict.is_complete) == (True, False)
    assert "weren't completed" in outcome.summary


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "fenced"), [("disk_load node=3", ()), ("disk_fault node=3 fault=stuck", ("pve3",))])
def test_clear_result_needs_no_repeat(fault, fenced):
    verdict = totemviz.simulate(faults=[fault]).finish().verdict
    assert (verdict.fenced, verdict.is_close_call, verdict.runs) == (fenced, False, 1)


@pytest.mark.slow
def test_long_hang_is_a_close_call_even_without_a_watchdog():
    run = totemviz.simulate(ha=False, faults=["stall_disk node=3 duration=40s at=5s"]).advance("35s")
    assert measure_first_run(run).verdict.is_close_call


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("faults", "cluster", "victim"),
    [
        (["disk_load node=1 duration=2min at=33s"], {"disks": "usb-stick"}, "pve1"),
        (["stall_disk node=4 duration=90s at=1min"], {"nodes": 4, "filesystem": {4: "zfs"}}, "pve4"),
        *(([f"disk_load node=3 at={at}"], {"disks": {3: "usb-stick"}}, "pve3") for at in ("4.6s", "8s", "13s")),
        (["disk_load node=3"], {"disks": "250 and 12 MB/s"}, "pve3"),
        (["stall_disk node=3 duration=55s"], {}, "pve3"),
        (["stall_disk node=2 duration=100s at=6min"], {"filesystem": "zfs"}, "pve2"),
    ],
)
def test_disk_fault_can_fence_its_node(faults, cluster, victim):
    assert totemviz.simulate(faults=faults, **cluster).finish().verdict.fenced == (victim,)


@pytest.mark.nightly
def test_repeats_find_a_level_that_is_worse_than_a_full_log():
    faults = ["disk_fault node=3 fault=stuck", "shutdown node=2 reboot=true at=180s"]
    outcome = totemviz.simulate(nodes=5, filesystem="zfs", faults=faults).finish()
    assert outcome.fenced == ("pve3",)
    assert len(outcome.verdict.fenced) > 1


@pytest.mark.slow
@pytest.mark.parametrize(("percent", "is_fenced"), [(0.5, False), pytest.param(20, True, marks=pytest.mark.nightly)])
def test_endless_packet_loss_is_observed_for_15_minutes_unless_it_fences(percent, is_fenced):
    outcome = finish_first_run(totemviz.simulate(faults=[f"loss nodes=3 percent={percent}"]))
    assert bool(outcome.fenced) is is_fenced
    assert (outcome.verdict.observed_s >= 900) is not is_fenced
    opening = " ".join(outcome.summary.split(". ")[:2])
    assert "still active" in opening
    assert f"{outcome.verdict.observed_s // 60:.0f} min" in opening


def test_packet_loss_in_the_network_settings_is_observed_too(tmp_path):
    (tmp_path / "lossy.toml").write_text("[network]\nloss_percent = 1\n", encoding="utf-8")
    session = create_simulation(*build_scenario(ClusterOptions(str(tmp_path / "lossy.toml"))))
    assert next(iter_durations_until_settled(session)) == SETTLING_CHECK_NS, "the run doesn't just end at 60 s"

"""Tests the arrows and explanations by repeating a run without each of its actions.

This works only for runs in which each problem has one sufficient set of causes, so it doesn't use the random runs.
The deadline of a forecast is tested by repeating a run with a repair at the last moment.
"""

from __future__ import annotations

import re

import pytest

from tests.oracle.runner import take_samples
from tests.oracle.runs import Run, make_run
from tests.tui.cluster import situations
from tests.tui.cluster.situations import at
from totemviz.analysis.causal_chain import build_causal_chain
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.narration.headline import render_headline
from totemviz.sim import interventions as do
from totemviz.units import SECOND

RUNS = {
    "a link is restored before the heartbeat times out": make_run(
        26, (6, "Disconnect", 2), (16, "Repair all links", 2), nodes=2, has_qdevice=True
    ),
    "a stalled disk is also slow": make_run(20, (5, "Stall the disk", 2, "30s"), (6, "Slow down the disk", 2, "20")),
    "a node boots while all packets are lost": make_run(
        24, (5, "Cut the power to {node}", 3), (12, "Set packet loss", 1, "100"), (13, "Start {node}", 3)
    ),
    "pmxcfs fails before it is stopped": make_run(57, (12, "Cause disk I/O", 1), (17, "Stop corosync", 1), seed=50127),
    "an offline node is isolated": make_run(14, (5, "Cut the power to {node}", 3), (7, "Isolate", 3)),
    "an isolated node loses power": make_run(14, (5, "Isolate", 3), (7, "Cut the power to {node}", 3)),
    "a paused node is killed": make_run(14, (5, "Pause corosync", 3, "30s"), (7, "Kill", 3)),
    "a link that loses every packet is cut": make_run(14, (5, "Set packet loss", 1, "100"), (7, "Isolate", 3)),
}
"""Runs whose actions are at different seconds."""


def simulate(run: Run) -> History:
    *_, sample = take_samples(run._replace(step_share=0))
    return sample.history


def is_same_problem(step: IncidentStep, other: IncidentStep) -> bool:
    return (step.kind, {*step.nodes}) == (other.kind, {*other.nodes}) and abs(step.time_ns - other.time_ns) < SECOND


@pytest.mark.slow
@pytest.mark.parametrize("run", RUNS.values(), ids=RUNS)
def test_a_problem_is_traced_only_to_actions_that_it_depends_on(run: Run) -> None:
    history = simulate(run)
    problems = [step for step in history.steps if step.is_problem]
    assert problems
    without = {
        action.at_s: simulate(run._replace(actions=tuple(other for other in run.actions if other != action))).steps
        for action in run.actions
    }
    for step in problems:
        needed = {at_s for at_s, steps in without.items() if not any(is_same_problem(step, other) for other in steps)}
        named = {cause.time_ns // SECOND for cause in trace_ancestors(step) if cause.type.role == "action"}
        explained = build_causal_chain(history.graph, step.event_id).first.time_ns // SECOND
        assert explained in named <= needed, history.describe(step)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "repair"),
    [("Hang the disk", "Repair the disk"), ("Stop corosync", "Start {node}"), ("Isolate", "Repair all links")],
)
def test_a_repair_saves_a_node_as_long_as_the_headline_shows_time_to_act(fault: str, repair: str) -> None:
    """With this seed, the HA master decides to fence the stopped node before its watchdog expires."""
    run = make_run(82, (15, fault, 3), seed=82074)._replace(step_share=0)
    *_, sample = take_samples(run)
    assert sample.state.nodes[3].is_fenced

    def shows_time_to_act(time_s: int) -> bool:
        sample.session.cursor.seek_time(time_s * SECOND)
        headline = render_headline(sample.session.cursor.state, time_s * SECOND)
        return bool(re.search(r"will fence C [^.]* (within|immediately)", headline))

    last_s = next(filter(shows_time_to_act, range(80, 40, -1)))
    *_, sample = take_samples(run._replace(actions=run.actions + make_run(0, (last_s, repair, 3)).actions))
    assert not sample.state.nodes[3].is_fenced


@pytest.mark.slow
def test_a_reset_might_be_unavoidable_only_after_the_last_safe_moment_for_a_repair() -> None:
    stop = do.RestartService(at=at(12), node=3, process="corosync", downtime=at(100))
    for time_s, is_late in (56, False), (63, True):
        session = situations.simulate(time_s, stop, ha=True)
        session.history.update()
        forecast = session.history.find_deadline(at(time_s))
        assert forecast is not None and ("might be unavoidable" in forecast.detail) == is_late
        session.intervene(do.StartNode(node=3))
        session.advance(at(82 - time_s))
        assert session.cursor.state.nodes[3].is_fenced == is_late

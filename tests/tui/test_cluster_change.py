"""After a change of the cluster, the sandbox repeats the faults and compares the two runs."""

import pytest
from msgspec.structs import replace

from tests.tui.harness import User, drive
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.session.cluster_change import plan_cluster_change
from totemviz.session.cluster_facts import extract_cluster
from totemviz.session.runs.comparison_runs import SettlingRun
from totemviz.session.simulation import WARM_UP_HA_NS, Simulation
from totemviz.session.storage.autosave import list_autosaves
from totemviz.session.undo import undo_job
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.app import TotemvizApp
from totemviz.tui.cluster_choice import choose_cluster
from totemviz.units import SECOND, Duration
from totemviz.views.names import Page

EARLY = Duration(2 * SECOND)


def make_cluster(**options: object) -> Scenario:
    return extract_cluster(*build_scenario(ClusterOptions(**{"ha": False} | options)))


def plan(cluster: Scenario, *actions: do.Intervention) -> Simulation:
    return Simulation(replace(cluster, interventions=actions), build_cluster_conf(cluster))


async def change_cluster(user: User, cluster: Scenario) -> list[Scenario]:
    """Choose a cluster in the dialog, and return the list that collects the clusters of all checkups."""
    checkups: list[Scenario] = []
    user.app.call_later(choose_cluster, user.workspace, user.workspace.cluster, checkups.append)
    await user.settle()
    user.app.screen.dismiss(cluster)
    await user.settle()
    return checkups


def test_nothing_is_repeated_without_a_change_or_an_action() -> None:
    assert plan_cluster_change(plan(make_cluster(), do.CutPower(node=1)), make_cluster()) is None
    assert plan_cluster_change(plan(make_cluster()), make_cluster(links=2)) is None


def test_actions_that_do_not_apply_are_left_out() -> None:
    session = plan(
        make_cluster(nodes=4, qdevice=True),
        do.CutPower(node=4),
        do.CutPower(node=3, with_previous=True),
        do.CutLinks(nodes=("qnetd",)),
        do.DropPacket(sent_event=100),
    )
    change = plan_cluster_change(session, make_cluster())
    assert change.after.interventions == (do.CutPower(node=3),)
    assert len(change.left_out) == 3


def test_faults_wait_for_ha_to_start() -> None:
    change = plan_cluster_change(plan(make_cluster(), do.CutPower(node=1, at=EARLY)), make_cluster(ha=True))
    assert change.after.interventions[0].at == WARM_UP_HA_NS == EARLY + change.delay_ns


def test_run_before_the_change_continues_to_its_own_outcome() -> None:
    session = plan(make_cluster(nodes=2), do.CutPower(node=2, at=EARLY))
    run = SettlingRun(session.scenario, session.conf, "", 0)
    run_job(run.advance_job(EARLY))
    assert any(span.state is State.NO_QUORUM and span.start_ns > EARLY for span in run.history.spans)
    assert run.world.now_ns < 120 * SECOND


def test_repeated_action_on_several_nodes_is_undone_as_one() -> None:
    session = plan(make_cluster(), do.CutPower(node=2, at=EARLY), do.CutPower(node=3, at=EARLY, with_previous=True))
    session.advance(EARLY + SECOND)
    run_job(undo_job(session))
    assert not session.to_scenario().interventions


@pytest.mark.slow
async def test_repeat_is_compared_with_the_run_before_the_change() -> None:
    async with drive(TotemvizApp(plan(make_cluster())), (80, 24)) as user:
        workspace = user.workspace
        returns = []
        workspace.simulation.intervene(do.CutPower(node=3))
        workspace.simulation.intervene(do.StallDisk(node=2, duration=Duration(SECOND)))
        _, stall = workspace.simulation.world.applied
        assert await change_cluster(user, make_cluster()) == [make_cluster()]

        assert not await change_cluster(user, make_cluster(nodes=2))
        await user.press("enter")
        assert workspace.simulation.to_scenario().without_positions().interventions == (stall.without_position(),)
        assert workspace.session.cursor_time_ns == stall.at
        assert "power to C" in user.text
        assert any(len(autosave.interventions) == 2 for autosave in list_autosaves())

        await user.press("c")
        assert user.simulator.page is Page.TIMELINE
        before = user.simulator.comparison.run
        assert (len(before.history.start.nodes), before.origin_ns) == (3, 0)
        assert "3 nodes → 2 nodes" in before.label

        workspace.return_to_origin = lambda: returns.append(True)
        await change_cluster(user, make_cluster(nodes=2, links=2))
        await user.press("down", "down", "enter", "escape")
        assert not workspace.simulation.to_scenario().interventions
        assert workspace.cluster_change is None
        assert workspace.has_own_session
        assert returns

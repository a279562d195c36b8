"""Tests that the views and the report of exported logs name what happened in the simulation, and no more."""

import pytest

from tests.replay.exported_runs import ExportedRun, export_run
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from tests.sim.runs import seconds
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.report import render_text
from totemviz.narration.headline import render_headline

pytestmark = pytest.mark.slow


def simulate(nodes: int, after_s: float, *faults: str, ha: bool = False, qdevice: bool = False) -> ExportedRun:
    return export_run(ClusterOptions(nodes=nodes, ha=ha, qdevice=qdevice, fault=faults, seed=1), after_s)


def explain(run: ExportedRun) -> tuple[str, str]:
    """Return the summary and the advice of the report about all logs of a run."""
    build_report = run.open_logs(run.nodes).build_report
    text = " ".join(" ".join(render_text(build_report())).split())
    summary, _, advice = text.partition(" Evidence ")[0].partition(" What to do ")
    return summary, advice


def test_nodes_that_are_cut_off_together_are_not_called_isolated() -> None:
    run = simulate(5, 15, "partition nodes=4,5 at=20s")
    assert run.holds(4, "members: 4 5", 30, 30)
    timeline = run.open_logs(run.nodes).timeline
    for picture in (draw_lanes(timeline), draw_cluster(timeline, 24, 200)):
        assert "split off" in picture, picture
        assert "isolated" not in picture, picture


@pytest.mark.parametrize(("fault", "is_host"), [("shutdown", True), ("stop_services", False)])
def test_card_tells_a_shutdown_from_a_stop_of_corosync(fault: str, is_host: bool) -> None:
    run = simulate(3, 20, f"{fault} node=2 at=20s", ha=is_host)
    cards = draw_lanes(run.open_logs(run.nodes).timeline)
    assert ("begins shutdown" in cards, "stops cleanly" in cards) == (is_host, not is_host), cards


def test_each_piece_of_advice_names_its_finding() -> None:
    faults = "pause node=2 duration=14s at=20s", "partition nodes=3 at=60s"
    _, advice = explain(simulate(4, 15, *faults))
    assert "- corosync on pve2 was paused" in advice
    assert "- pve3 was isolated from the other nodes. Check" in advice


def test_headline_names_a_lost_qdevice() -> None:
    run = simulate(2, 25, "qdevice_power at=20s", qdevice=True)
    assert all(run.holds(node, "loses the QDevice", 20, 40) for node in run.nodes)
    timeline = run.open_logs(run.nodes).timeline
    before, after = (render_headline(fold(timeline, seconds(at_s)), seconds(at_s)) for at_s in (15, 44))
    assert "QDevice" not in before
    assert "pve1 and pve2 recently failed to reach the QDevice" in after


def test_lane_predicts_no_fencing_in_a_split_brain() -> None:
    run = simulate(3, 70, "partition nodes=3 at=20s", "expected_votes node=3 votes=1 at=35s", ha=True)
    assert not run.holds(3, "host fenced", 0, 105)
    lanes = draw_lanes(run.open_logs(run.nodes).timeline)
    assert "might be down" in lanes
    assert "fenced" not in lanes


def test_advice_omits_a_blocked_pmxcfs_that_has_recovered() -> None:
    run = simulate(3, 145, "kill node=2 process=pmxcfs at=20s", ha=True)
    assert run.holds(2, "pmxcfs running", 164, 164)
    _, advice = explain(run)
    assert "watchdog" in advice
    assert "still fail" not in advice


def test_nodes_that_restart_after_a_power_loss_are_no_network_fault() -> None:
    losses = "power_loss node=1 at=20s", "power_loss node=2 at=22s"
    summary, advice = explain(simulate(3, 55, *losses, "restart node=1 at=120s", "restart node=2 at=125s", ha=True))
    assert "pve1 and pve2 dropped out" in summary
    assert "pve3 lost quorum" in summary
    assert "network" not in summary
    assert "switch" not in advice
    assert "wasn't writable" not in advice


def test_summary_names_an_exit_of_corosync_between_a_cause_and_its_effect() -> None:
    faults = "disk_fault node=2 fault=full at=20s", "kill node=3 process=corosync at=40s", "restart node=3 at=50s"
    summary, _ = explain(simulate(3, 50, *faults, ha=True))
    assert "pve2 was fenced" in summary
    assert "corosync on pve3 exited" in summary


@pytest.mark.parametrize("node", [2, 3])
def test_summary_does_not_end_with_a_rejoin_that_a_stop_has_undone(node: int) -> None:
    run = simulate(3, 10, "pause node=2 duration=12s at=20s", f"stop_services node={node} at=50s")
    summary, _ = explain(run)
    assert f"corosync on pve{node} was stopped cleanly" in summary
    assert "in the membership again" not in summary


def test_restart_is_named_before_the_brief_loss_of_quorum_that_it_causes() -> None:
    faults = "disk_fault node=2 fault=io_error at=20s", "restart_service node=1 process=corosync at=40s"
    run = simulate(3, 140, *faults, ha=True)
    summary, _ = explain(run)
    assert summary.index("corosync on pve1 was stopped cleanly") < summary.index("pve3 briefly lost quorum")
    picture = draw_lanes(run.open_logs(run.nodes).timeline)
    assert "exited: unexpectedly" not in picture
    assert "no quorum" not in picture or "quorate" in picture, picture


def test_stop_after_a_loss_of_quorum_is_not_blamed_for_the_fencing() -> None:
    run = simulate(3, 70, "partition nodes=1 at=20s", "stop_services node=1 at=35s", ha=True)
    summary, advice = explain(run)
    assert "pve1 was isolated" in summary
    assert "fenced" in summary
    assert "Disarm HA before" not in advice


def test_card_names_the_component_before_a_number_of_nodes() -> None:
    run = simulate(3, 20, *(f"stop_services node={node} at=20s" for node in (1, 2, 3)), ha=False)
    assert "corosync on 3 nodes" in draw_lanes(run.open_logs(run.nodes).timeline)

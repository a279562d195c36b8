"""Tests that the screen names the cause that decided an outcome, and doesn't blame a fault that changed nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.analysis.test_event_to_explain import ask_why
from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.exported_runs import export_run
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline, simulate
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.history import History
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.export.pcapng import iter_packet_blocks, write_capture
from totemviz.session.input_loading import Inputs
from totemviz.session.simulation import Simulation
from totemviz.state.facts import Component, FactKey, Status
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def list_known_causes(session: Simulation, kind: str) -> list[str]:
    """Return the cards that lead to the last card of a kind."""
    history = index_world(session.world)
    step = [step for step in history.steps if step.kind == kind][-1]
    return [" ".join(history.describe(cause)) for cause in trace_ancestors(step)]


def read_history(inputs: Inputs) -> History:
    history = History(inputs.timeline)
    history.update()
    return history


def test_an_exit_right_after_a_restart_is_a_cause_of_the_fencing() -> None:
    edit = "edit_conf node=3 key=totem.config_version value=1 file=/etc/corosync/corosync.conf increment_version=false"
    session = simulate(80, f"{edit} at=8s", "restart_service node=3 process=corosync at=12s", seed=7864)
    assert "C corosync exits" in list_known_causes(session, "fenced")


def test_an_outage_is_not_blamed_for_fencing_a_node_whose_pmxcfs_had_already_failed() -> None:
    faults = "disk_fault node=1 fault=full at=10s", "fail_switch duration=20s at=25s", "repair_disk node=1 at=50s"
    causes = list_known_causes(simulate(76, *faults, seed=7833), "fenced")
    assert "A disk is full" in causes and "switch fails" not in causes


def test_a_missing_file_is_traced_to_its_renaming() -> None:
    faults = "write node=1 path=a at=3s", "rename node=3 path=a to=b at=5s", "delete node=2 path=a at=6s"
    lines = explain_last(simulate(7, *faults, ha=False), "write_finished").splitlines()
    assert "you: rename" in lines[0] and "ENOENT" in lines[-1]


def test_a_regained_lock_is_not_credited_to_a_rejoin_that_only_delayed_it() -> None:
    session = simulate(42, "stall_disk node=1 duration=25s at=14s", "add_node at=16s", seed=7854)
    arrows = list_arrows(index_world(session.world))
    assert any(arrow.endswith("C HA lock regained") for arrow in arrows)
    assert "A rejoined > C HA lock regained" not in arrows


def test_a_second_cause_of_a_fencing_stays_visible_when_cards_fold() -> None:
    faults = "partition nodes=1,2,3 at=10s", "kill node=5 process=pmxcfs at=30s", "heal at=45s"
    history = index_world(simulate(100, *faults, nodes=6, seed=7835).world)
    assert "due to 1 ▶" not in get_text(draw_timeline(show(history), 80, 19).canvas)
    assert getattr(ask_why(history, 77.9).last.body, "kind", "") != "memb_merge_detect"


@pytest.mark.parametrize(("downtime_s", "is_too_late"), [(46, False), (52, True)])
def test_a_node_that_returns_after_the_decision_to_fence_it_cannot_save_itself(
    downtime_s: int, *, is_too_late: bool
) -> None:
    session = simulate(76, f"restart_service node=2 process=corosync downtime={downtime_s}s at=19s", seed=7813)
    expected = "The watchdog will reset B in 14 s. B rejoined too late"
    assert read_headline(session).startswith(expected) == is_too_late
    assert ("too late to renew the lock" in read_cluster(session)) == is_too_late


def test_no_renewal_is_reported_as_missed_before_one_is_due() -> None:
    assert "A can't renew its HA lock" in read_headline(simulate(14, "add_node at=13s", nodes=1, seed=7812))


def test_the_headline_follows_a_request_for_ha_instead_of_its_flush() -> None:
    session = simulate(12, "ha_manager node=1 command='set vm:120 --state stopped' at=10s")
    assert read_headline(session).startswith("A has written a request for HA to resources.cfg.")
    session.advance(12 * SECOND)
    assert "resources.cfg" not in read_headline(session)


def test_a_capture_reports_that_the_nodes_of_a_minority_have_restarted(tmp_path: Path) -> None:
    timeline = simulate(160, "partition nodes=2,5 at=17s", "heal at=130s", nodes=5, seed=7875).world.timeline
    write_capture(tmp_path / "all.pcapng", iter_packet_blocks(timeline, range(len(timeline))))
    inputs = open_files(tmp_path / "all.pcapng")
    summary = summarize_incident(inputs.diagnosis)
    assert "corosync started on node 2" in summary and "corosync started on node 5" in summary
    steps = read_history(inputs).steps
    assert {node for step in steps if step.kind == "corosync_restarted" for node in step.nodes} == {2, 5}


def test_a_node_is_not_shown_as_isolated_after_its_log_has_broken_off() -> None:
    faults = "fail_switch duration=25s at=14s", "power_loss node=4 at=25s", "restart node=4 at=70s"
    history = read_history(export_run(ClusterOptions(nodes=4, fault=faults, seed=7881), 30).open_logs((1, 2, 3, 4)))
    changes = [change for change in history.data.facts.changes if change.key == FactKey(4, Component.NETWORK)]
    statuses = [change.fact.status for change in changes if change.time_ns < 50 * SECOND]
    assert statuses[-2:] == [Status.ISOLATED, Status.UNKNOWN]

"""Tests that a true statement can't be taken to be about another node, event, or time."""

from __future__ import annotations

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.tui.test_combined_faults import explain_last, read_headline, read_timeline, simulate
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.state.forecasts import forecast_fencing
from totemviz.trace import events as ev
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

PAUSE_AND_CRASH = "delay delay=2ms at=19s", "pause node=3 duration=69s at=32s", "crash_guest node=3 at=36s"


def test_an_idle_disk_is_distinguished_from_one_that_blocks_pmxcfs() -> None:
    faults = "disk_fault node=2 fault=stuck at=5s", "write node=2 at=6s", "disk_load node=1 duration=60s at=8s"
    assert "No cluster service is waiting for that disk now." in read_headline(simulate(12, *faults, nodes=2, ha=False))


def test_the_forecast_includes_the_node_that_is_fenced_first() -> None:
    session = simulate(16, "pause node=1 process=host duration=85s at=6s", nodes=2, seed=31016)
    assert [forecast.node for forecast in forecast_fencing(session.cursor.state, 16 * SECOND)] == [2, 1]
    session.advance(65 * SECOND)
    assert [node.is_fenced for node in session.cursor.state.nodes.values()] == [False, True]


def test_a_retransmit_follows_the_loss_instead_of_the_request_to_drop_a_message() -> None:
    session = simulate(12, "drop_message target=3 at=5s", "write node=1 at=9s", ha=False)
    resend = index_world(session.world).steps[-1]
    assert (resend.kind, resend.root.kind) == ("messages_resent", "drop_message")
    assert resend.time_ns - resend.causes[0].time_ns < 10 * MS


def test_a_fencing_is_explained_although_its_guest_had_already_crashed() -> None:
    session = simulate(133, *PAUSE_AND_CRASH, nodes=4, seed=31046)
    history = index_world(session.world)
    assert isinstance(session.timeline[find_event_to_explain(history, session.cursor.state)].body, ev.NodeFenced)


def test_a_folded_watchdog_warning_names_its_cause() -> None:
    history = index_world(simulate(133, *PAUSE_AND_CRASH, nodes=4, seed=31046).world)
    assert "due to  …" in get_text(draw_timeline(show(history), 120, 34).canvas)


@pytest.mark.parametrize(("repair_s", "is_needed"), [(10, True), (30, False)])
def test_a_repair_is_a_cause_of_a_start_only_if_the_guest_needed_it(repair_s: int, is_needed: bool) -> None:
    session = simulate(70, "crash_guest node=2 can_start=elsewhere at=9s", f"repair_guest at={repair_s}s")
    assert (session.cursor.state.guests["vm:120"].runs_on == (2,)) == is_needed
    assert ("guest repaired" in str(list_arrows(index_world(session.world)))) == is_needed


def test_a_repair_is_not_suspected_of_delaying_a_write() -> None:
    faults = "disk_fault node=2 fault=stuck at=5s", "write node=2 at=6s", "repair_disk node=2 at=15s"
    assert "repair the disk on B)" in explain_last(simulate(16, *faults, ha=False), "write_finished")


def test_a_node_whose_ha_daemon_restarts_keeps_a_row() -> None:
    faults = "restart_service node=3 process=pve-ha-crm downtime=40s at=6s", "power_loss node=2 at=20s"
    assert "a restart of pve-ha-crm was requested" in read_timeline(simulate(60, *faults))

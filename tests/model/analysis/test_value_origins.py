"""Tests that each displayed value is traced to the event that last changed it."""

import pytest

from tests.sim.runs import run_cluster, seconds
from totemviz.events.events import get_event_kind
from totemviz.model.analysis.value_origins import find_node_value_origins, iter_cluster_wide_value_origins
from totemviz.model.debugger.cursor import Cursor
from totemviz.sim.interventions import CutLinks, WriteFile


@pytest.mark.slow
def test_values_of_isolated_node_are_traced_to_events():
    world = run_cluster(14, WriteFile(node=1, at=seconds(3)), CutLinks(nodes=(3,), at=seconds(4)))
    cursor = Cursor(world.timeline)
    cursor.move_to(len(world.timeline) - 1)
    value_origins = {origin.name: origin for origin in find_node_value_origins(cursor, 3)}
    assert value_origins["quorum"].value == "1 vote, 2 needed ✖"
    assert get_event_kind(value_origins["quorum"].event.body) == "quorum_changed"
    assert value_origins["quorum"].event.time_ns > 10 * 10**9
    assert get_event_kind(value_origins["ring id"].event.body) == "membership_installed" or "state" in get_event_kind(
        value_origins["ring id"].event.body
    )
    assert value_origins["/etc/pve"].event.time_ns < 4 * 10**9


def test_write_stages_and_links_are_traced_to_events():
    world = run_cluster(
        14, WriteFile(node=1, at=seconds(3)), CutLinks(nodes=(3,), at=seconds(4)), WriteFile(node=3, at=seconds(13))
    )
    cursor = Cursor(world.timeline)
    cursor.move_to(len(world.timeline) - 1)
    value_origins = [*iter_cluster_wide_value_origins(cursor)]
    assert all(origin.event is not None for origin in value_origins)
    kinds = {(origin.name, origin.value): get_event_kind(origin.event.body) for origin in value_origins}
    assert {kind for (name, _), kind in kinds.items() if name == "write 1 ordered"} == {"message_ordered"}
    assert kinds["write 1 applied", "C"] == "change_applied"
    assert kinds["write 2 caller", "Permission denied (EACCES)"] == "write_finished"
    assert kinds["C → A", "cut"] == "link_changed"
    assert kinds["token's aru", next(value for name, value in kinds if name == "token's aru")] == "token_passed"

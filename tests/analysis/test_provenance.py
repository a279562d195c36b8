"""Where a value comes from: the event that set it, not one that only left it as it was."""

from tests.sim.runs import run, seconds
from totemviz.analysis.provenance import origins, other_origins
from totemviz.debugger.cursor import Cursor
from totemviz.sim.interventions import Cut, Write
from totemviz.trace.events import kind_of


def test_values_of_a_node_that_was_cut_off():
    world = run(14, Write(node=1, at=seconds(3)), Cut(nodes=(3,), at=seconds(4)))
    cursor = Cursor(world.timeline)
    cursor.move_to(len(world.timeline) - 1)
    found = {origin.name: origin for origin in origins(cursor, 3)}
    assert found["quorum"].value == "1 vote, 2 needed ✖"
    assert kind_of(found["quorum"].event.body) == "quorum_changed"
    assert found["quorum"].event.time_ns > 10 * 10**9
    assert kind_of(found["ring id"].event.body) == "membership_installed" or "state" in kind_of(
        found["ring id"].event.body
    )
    assert found["/etc/pve"].event.time_ns < 4 * 10**9


def test_every_mark_of_a_write_and_every_link_has_its_event():
    world = run(14, Write(node=1, at=seconds(3)), Cut(nodes=(3,), at=seconds(4)), Write(node=3, at=seconds(13)))
    cursor = Cursor(world.timeline)
    cursor.move_to(len(world.timeline) - 1)
    found = [*other_origins(cursor)]
    assert all(origin.event is not None for origin in found)
    kinds = {(origin.name, origin.value): kind_of(origin.event.body) for origin in found}
    assert kinds["w1 ordered", "seq 43"] == "message_ordered"
    assert kinds["w1 applied", "C"] == "change_applied"
    assert kinds["w2 caller", "Permission denied (EACCES)"] == "write_finished"
    assert kinds["C → A", "cut"] == "link_changed"
    assert kinds["token's aru", next(value for name, value in kinds if name == "token's aru")] == "token_passed"

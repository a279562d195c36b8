"""Each check accepts a true run, and notices a false report."""

import pytest
from msgspec.structs import replace

from tests.oracle.checks import check_roots, check_statuses, check_timers, check_world
from tests.oracle.runs import find_mismatches, make_random_run
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State, Status
from totemviz.model.spans.spans import SpanLog
from totemviz.sim.world import World
from totemviz.units import SECOND


@pytest.fixture(scope="module")
def world():
    world = World(*build_scenario(ClusterOptions(nodes=3, ha=True, fault=("partition nodes=3 at=5s",))))
    world.run_until(90 * SECOND)
    return world


@pytest.mark.slow
def test_true_reports_pass(world):
    assert check_world(world) == []


@pytest.mark.slow
def test_nodes_can_wait_for_a_blocked_representative_after_their_consensus_timers_expire():
    assert list(find_mismatches(make_random_run(16298, is_varied=True), [check_timers])) == []


@pytest.mark.parametrize(
    ("check", "state", "changes"),
    [
        (check_statuses, State.FENCED, {"state": State.OK}),
        (check_statuses, State.REMOVED, {"state": State.OK}),
        (check_timers, State.WATCHDOG_OVERDUE, {"deadline_ns": 30 * SECOND}),
        (check_timers, State.WATCHDOG_EXPIRED, {"deadline_ns": 300 * SECOND}),
        (check_timers, State.TOKEN_TIMEOUT, {"deadline_ns": 6 * SECOND}),
        (check_roots, State.ISOLATED, {"state": State.OK}),
    ],
)
def test_a_false_report_is_noticed(world, check, state, changes):
    spans = SpanLog()
    for event in world.timeline:
        is_target = isinstance(event.body, Status) and event.body.state is state
        spans.apply(replace(event, body=replace(event.body, **changes)) if is_target else event)
    assert list(check(world, spans))

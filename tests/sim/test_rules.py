"""Tests for the switches that turn off rules of the protocols, and for safe delivery.

The levels of "Break the protocol" show the damage that each missing rule allows. See
`tests/activities/puzzles/test_puzzles.py`.
"""

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events import events as ev
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.formatting import RULE_NAMES
from totemviz.protocols.pmxcfs.effects import ChangeApplied
from totemviz.protocols.totem.config import Quirks, Rules
from totemviz.protocols.totem.effects import MessageOrdered
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, Scenario, ScenarioError, build_cluster_conf, switch_off
from totemviz.sim.scenario_files import parse_scenario


def test_every_rule_is_on_by_default_and_has_a_name() -> None:
    assert Rules().missing == ()
    assert tuple(RULE_NAMES) == Rules.__struct_fields__


def test_option_and_scenario_file_switch_off_the_same_rule() -> None:
    scenario, conf = switch_off(Scenario(idle_writes=True), build_cluster_conf(Scenario()), ["quorum"])
    assert scenario == parse_scenario("[rules]\nquorum = false", "file")
    assert conf == build_cluster_conf(scenario)
    with pytest.raises(ScenarioError, match=r"unknown quirk or rule qorum.*quorum"):
        switch_off(scenario, conf, ["qorum"])


@pytest.mark.parametrize("rules", [Rules(), Rules(recovery=False, quorum=False)])
def test_state_names_the_missing_rules(rules: Rules) -> None:
    cursor = Cursor(run_cluster(0, rules=rules).timeline)
    cursor.seek_time(0)
    assert cursor.state.missing_rules == rules.missing
    assert bool(find_events(cursor.timeline, ev.RulesSwitchedOff)) == bool(rules.missing)


def test_write_in_place_is_one_message() -> None:
    write = do.WriteInPlace(at=seconds(3), node=2, content="cores: 2\nmemory: 4096\n")
    world = run_cluster(3.1, write, ha=HaSpec(guests={"100": 1}, managed=False))
    assert len(find_events(world.timeline, MessageOrdered, after_s=3)) == 1
    assert all(host.processes.read_file(write.path).startswith(write.content.encode()) for host in world.hosts.values())


def test_safe_delivery_answers_a_write_that_a_failed_member_never_received() -> None:
    world = run_cluster(
        15,
        do.DropMessage(at=seconds(3), target=3),
        do.MakeDirectory(at=seconds(3), node=1, path="new"),
        do.CutPower(at=seconds(3.0002), node=3),
        quirks=Quirks(only_agreed_delivery=False),
    )
    [(event, finished)] = find_events(world.timeline, ev.WriteFinished)
    assert finished.result == 0
    assert event.time_ns > seconds(9)  # The answer has to wait for the new membership.
    assert {event.node for event, _ in find_events(world.timeline, ChangeApplied, after_s=3)} == {1, 2}

"""Tests of the reruns that show which actions an outcome depends on."""

from __future__ import annotations

import pytest
from totemviz.analysis.causal_chain import find_last_event

from tests.tui.harness import drive
from tests.tui.sessions import simulate
from totemviz.analysis.counterfactuals import ActionEffect, Outage, find_ruled_out_actions, find_topic
from totemviz.session import reruns
from totemviz.session.jobs import run_job
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutPower
from totemviz.trace.events import NodeFenced
from totemviz.tui.app import TotemvizApp
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

TWO_FAILURES = "power_loss node=1 at=8s", "skew_clock node=3 offset=1s at=9s", "power_loss node=2 at=20s"


def find_effects(session: Simulation, kind: str, node: int = 0) -> dict[float, ActionEffect]:
    """Return the effects on the last event of a kind, by the time of each action in seconds."""
    session.history.update(session.now_ns)
    event_id = find_last_event(session.timeline, kind, node)
    topic = find_topic(session.history, event_id, session.cursor.state, session.cursor_time_ns)
    actions = reruns.list_actions_to_test(session, topic, event_id)
    effects = run_job(reruns.rerun_without_each_job(session, topic, event_id, actions))
    return {session.timeline[action_id].time_ns / SECOND: effect for action_id, effect in effects.items()}


def list_needed(effects: dict[float, ActionEffect]) -> list[float]:
    return [at_s for at_s, effect in effects.items() if effect.matters]


def test_a_fencing_that_needs_two_faults_depends_on_both_and_on_nothing_else():
    session = simulate(100, *TWO_FAILURES)
    before = session.timeline.digest(), session.cursor.position, len(session.branches)
    effects = find_effects(session, "node_fenced", 3)
    assert list_needed(effects) == [8, 20]
    assert effects[8].text.startswith("without this action, “C fenced” doesn't occur in a rerun up to ")
    assert effects[9].text == "“C fenced” occurs even without this action"
    assert find_last_event(simulate(200, *TWO_FAILURES[1:]).timeline, "node_fenced") is None
    assert (session.timeline.digest(), session.cursor.position, len(session.branches)) == before


def test_a_fault_that_only_brings_a_fencing_forward_says_by_how_much():
    faults = "kill node=3 process=watchdog-mux at=15s", "partition nodes=3 at=12s"
    session, other = simulate(40, *faults), simulate(120, faults[1])
    own_ns, other_ns = (run.timeline[find_last_event(run.timeline, "node_fenced")].time_ns for run in (session, other))
    expected = f"without this action, “C fenced” occurs {(other_ns - own_ns) // SECOND} s later"
    assert find_effects(session, "node_fenced")[15] == ActionEffect(True, expected)


def test_two_faults_that_are_each_enough_are_not_ruled_out():
    effects = find_effects(
        simulate(90, "partition nodes=3 at=12s", "kill node=3 process=corosync at=13s"), "node_fenced"
    )
    assert sorted(effects) == [12, 13]
    assert list_needed(effects) == []
    assert find_ruled_out_actions({1: effects[12], 2: effects[13]}, root_id=1) == set()
    assert find_ruled_out_actions({1: ActionEffect(True, ""), 2: effects[13]}, root_id=1) == {2}


def test_the_downtime_of_a_crashed_guest_depends_on_the_fault_that_kept_it_down():
    faults = (
        "kill node=2 process=watchdog-mux at=10s",
        "kill node=1 process=pve-ha-crm at=15s",
        "crash_guest node=3 at=20s",
    )
    effects = find_effects(simulate(170, *faults, seed=8836), "guest_started", 3)
    other = simulate(170, faults[0], faults[2], seed=8836).cursor.state.guests["vm:130"]
    assert (
        effects[15].text == f"without this action, VM 130 would be down for only {other.total_downtime_ns // SECOND} s"
    )
    assert list_needed(effects) == [15, 20]  # Without the first fault, the guest happens to be down for longer.


def test_a_slow_write_depends_on_both_changes_of_the_membership():
    session = simulate(26, "add_node at=10s", "power_loss node=2 at=10.5s", "write node=1 at=12s", seed=8853)
    session.history.update(session.now_ns)
    step = session.history.data.chain.get_latest("write_slow")
    topic = find_topic(session.history, step.event_id, session.cursor.state, session.cursor_time_ns)
    effects = run_job(
        reruns.rerun_without_each_job(
            session, topic, step.event_id, reruns.list_actions_to_test(session, topic, step.event_id)
        )
    )
    assert [effect.text for effect in effects.values()] == [
        "without this action, the write takes 5.21 s",
        "without this action, the write takes 335 µs",
    ]


def test_a_lock_timeout_depends_on_the_command_that_holds_the_lock():
    creations = (f"create_guest node={node} vmid=50{node} storage=ceph at={at}s" for node, at in ((2, 10), (1, 20)))
    assert 10 in list_needed(find_effects(simulate(31, *creations, "power_loss node=2 at=10.1s"), "tool_answered", 1))


def test_a_node_is_not_omitted_if_a_later_fault_needs_it():
    session = simulate(40, "add_node at=8s", "power_loss node=4 at=20s", "power_loss node=3 at=30s")
    assert sorted(find_effects(session, "quorum_changed", 1)) == [20, 30]


def test_with_random_packet_loss_a_different_outcome_proves_nothing():
    assert list_needed(find_effects(simulate(100, "loss percent=1 at=6s", *TWO_FAILURES), "node_fenced", 3)) == []


def test_an_action_that_the_user_adds_during_the_run_is_tested_too():
    session = simulate(20, TWO_FAILURES[0])
    session.world.intervene(CutPower(node=2))
    session.advance(20 * SECOND)
    assert list_needed(find_effects(session, "quorum_changed", 3)) == [8, 20]


def test_a_run_that_is_too_long_is_not_repeated(monkeypatch):
    session = simulate(100, *TWO_FAILURES)
    monkeypatch.setattr(reruns, "MAX_RERUN_EVENTS", 1000)
    session.history.update(session.now_ns)
    event_id = find_last_event(session.timeline, "node_fenced")
    topic = find_topic(session.history, event_id, session.cursor.state, session.cursor_time_ns)
    assert reruns.list_actions_to_test(session, topic, event_id) == []


async def test_explain_why_shows_the_needed_faults_and_clears_the_others():
    async with drive(TotemvizApp(simulate(70, *TWO_FAILURES)), size=(200, 60)) as user:
        await user.press("y")
        assert user.text.count("(without this action, “C watchdog") == 2
        assert "Causes of “" in user.text
        assert "clock on C" not in user.text


def test_an_earlier_outage_of_a_guest_does_not_clear_the_cause_of_a_later_one():
    session = simulate(90, "crash_guest node=3 at=10s", "crash_guest node=3 at=60s")
    effects = find_effects(session, "guest_started", 3)
    assert (list_needed(effects), effects[60].is_decisive) == ([60], True)


def test_a_live_migration_is_not_explained_by_an_earlier_outage():
    session = simulate(100, "crash_guest node=3 at=10s", "migrate_guest node=3 vmid=130 target=1 at=50s")
    session.history.update(session.now_ns)
    event_id = find_last_event(session.timeline, "guest_started")
    assert find_topic(session.history, event_id, session.cursor.state, session.cursor_time_ns) is None


def test_the_effect_of_a_later_fault_is_not_mistaken_for_the_same_problem():
    session = simulate(17, "partition nodes=3 at=10s", "heal at=18s", "partition nodes=3 at=20s")
    assert find_effects(session, "quorum_changed", 3) == {}


def test_a_lost_write_depends_on_the_forced_quorum():
    faults = "partition nodes=3 at=10s", "expected_votes node=3 votes=1 at=20s", "write node=3 at=25s", "heal at=30s"
    session = simulate(40, *faults)
    session.history.update(session.now_ns)
    event_id = session.history.data.chain.get_latest("write_lost").event_id
    topic = find_topic(session.history, event_id, session.cursor.state, session.cursor_time_ns)
    assert [action.time_ns // SECOND for action in reruns.list_actions_to_test(session, topic, event_id)] == [
        10,
        20,
        25,
    ]


def test_a_start_without_quorum_is_not_matched_with_a_later_loss_of_quorum():
    faults = "power_loss node=1 at=11s", "expected_votes node=2 votes=1 at=35s", "kill node=2 process=pmxcfs at=60s"
    effects = find_effects(simulate(240, *faults, nodes=2, seed=9232), "quorum_changed", 2)
    expected = ActionEffect(True, "without this action, B has quorum at 199 s", is_decisive=True)
    assert effects == {60: expected}
    for kept, is_lasting in ((faults[1:], False), (faults[:2], True)):
        rerun = simulate(199, *kept, nodes=2, seed=9232)
        assert rerun.cursor.state.nodes[2].quorate
        rerun.advance(41 * SECOND)
        assert rerun.cursor.state.nodes[2].quorate == is_lasting


def test_an_action_after_the_first_occurrence_of_a_problem_is_not_said_to_cause_it():
    session = simulate(100, "power_loss node=1 at=8s", "power_loss node=2 at=8s", nodes=4)
    first, *_ = (event for event in session.timeline if isinstance(event.body, NodeFenced))
    skew = f"skew_clock node=1 offset=1s at={first.time_ns // MS + 1}ms"
    session = simulate(100, "power_loss node=1 at=8s", "power_loss node=2 at=8s", skew, nodes=4)
    assert list_needed(find_effects(session, "node_fenced")) == [8]


def test_a_problem_that_the_rerun_had_earlier_is_only_said_not_to_occur_again():
    session = simulate(
        70, "partition nodes=3 at=10s", "heal at=25s", "skew_clock node=1 offset=1s at=30s", "partition nodes=3 at=50s"
    )
    assert "“C no quorum” doesn't recur in a rerun up to" in find_effects(session, "quorum_changed", 3)[50].text


def test_a_repair_without_which_a_guest_stays_down_is_not_ruled_out():
    session = simulate(200, "power_loss node=1 at=10s", "power_loss node=2 at=12s", "restart node=2 at=30s")
    assert 30 not in find_effects(session, "guest_started", 2)


async def test_the_deciding_action_stays_visible_on_a_small_screen():
    async with drive(TotemvizApp(simulate(100, *TWO_FAILURES)), size=(80, 24)) as user:
        await user.press("y")
        await user.wait_until(lambda: "without this action" in user.text)
        assert "you: cut the power to A" in user.text
        assert "you: cut the power to B" in user.text


async def test_the_explanation_of_a_guest_that_is_down_ends_with_what_it_waits_for():
    session = simulate(100, "power_loss node=3 at=5s", "restart node=3 at=30s")
    async with drive(TotemvizApp(session), size=(120, 40)) as user:
        await user.press("y")
        assert "At 100 s, VM 130 is still down. C must wait until its HA lock expires" in user.text


def test_a_brief_loss_of_quorum_in_a_rerun_is_not_equated_with_a_lasting_one():
    edit = "edit_conf node=1 key=totem.token value=2000 at=5s"
    session = simulate(
        45, "stop_services node=2 at=3s", edit, "power_loss node=1 at=8s", "restart node=2 at=10s", ha=False, seed=7
    )
    session.history.update(session.now_ns)
    loss = next(step for step in session.history.steps if step.kind == "quorum_lost" and 3 in step.nodes)
    topic = find_topic(session.history, loss.event_id, session.cursor.state, session.cursor_time_ns)
    actions = reruns.list_actions_to_test(session, topic, loss.event_id)
    effects = run_job(reruns.rerun_without_each_job(session, topic, loss.event_id, actions))
    assert "without this action, “C no quorum” also occurs, but ends sooner" in [each.text for each in effects.values()]


def test_a_branch_keeps_saying_which_action_it_omits():
    session = simulate(8, "power_loss node=1 at=5s", ha=False)
    name = run_job(session.what_if_job(find_last_event(session.timeline, "intervened"))).name
    run_job(session.intervene_job(CutPower(node=3)))
    assert session.branch.name == name


def test_a_write_is_not_tested_as_a_cause_while_a_nic_flaps():
    faults = "write node=1 at=4s", "flap_link node=3 at=5s", "power_loss node=2 at=6s"
    session = simulate(18, *faults, ha=False)
    session.history.update(session.now_ns)
    event_id = session.history.data.chain.get_latest("removed").event_id
    topic = find_topic(session.history, event_id, session.cursor.state, session.cursor_time_ns)
    actions = reruns.list_actions_to_test(session, topic, event_id)
    assert [action.body.action for action in actions] == ["flap_link", "power_loss"]


def test_an_action_that_shortens_an_outage_does_not_seem_to_make_no_difference():
    rerun = simulate(60, "power_loss node=1 at=5s", "restart node=1 at=30s", nodes=1)
    rerun.history.update(rerun.now_ns)
    effect = Outage("vm:110", 5 * SECOND, 15 * SECOND, is_over=True).compare(rerun.history, rerun.timeline[0])
    assert effect.text.startswith("without this action, the downtime of VM 110 would increase to ")


def test_a_rerun_that_ends_during_a_countdown_says_so():
    effect = find_effects(simulate(25, "partition nodes=3 at=6s", "power_loss node=3 at=15s"), "guest_stopped")[15]
    assert effect.text.endswith(", but by then the watchdog is counting down on C")
    assert not effect.is_decisive

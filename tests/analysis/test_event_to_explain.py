"""Tests for what the "Explain why" command explains, and that it agrees with the cards."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.analysis.histories import DEMOS, read_state, run_demo, simulate
from tests.sim.runs import find_events, seconds
from totemviz.analysis.causal_chain import CausalChain, build_causal_chain, describe_wait, explain_event, narrate_chain
from totemviz.analysis.counterfactuals import ActionEffect, find_topic
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import StepRole
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.trace import events as ev
from totemviz.units import MS

HA = HaSpec(nodes=(1, 2, 3))
START = seconds(5)


def ask_why(history: History, at_s: float) -> CausalChain:
    event_id = find_event_to_explain(history, read_state(history, history.timeline.position_at(seconds(at_s))))
    return build_causal_chain(history.graph, event_id)


@pytest.mark.parametrize("number", range(1, len(DEMOS) + 1))
@pytest.mark.slow
def test_the_explanation_of_each_card_starts_at_an_action_that_the_arrows_lead_to(number):
    history = run_demo(number)
    for step in history.steps:
        root = build_causal_chain(history.graph, step.event_id).first
        assert isinstance(root.body, ev.Intervened), history.describe(step)
        actions = [one for one in history.explain(step.event_id, "") if one.type.role is StepRole.ACTION]
        assert history.data.chain.by_event[root.id] in actions, history.describe(step)


@pytest.mark.parametrize(
    ("demo", "at_s", "kind"),
    [(1, 5.5, "intervened"), (1, 30, "process_blocked"), (5, 23.5, "change_committed"), (7, 24, "watchdog_expired")],
)
def test_while_the_ring_is_idle_the_latest_step_is_explained(demo, at_s, kind):
    assert ev.get_event_kind(ask_why(run_demo(demo), at_s).last.body) == kind


@pytest.mark.parametrize(
    ("action", "until_s", "kind"),
    [
        (do.DropToken(at=START), 16, "token_released"),
        (do.WriteFile(at=START, node=2), 16, "write_finished"),
        (do.SetLinkDelay(at=START, delay=seconds(0.002)), 16, "intervened"),
        (do.RunHaManager(at=START, node=3, command="crm-command migrate vm:110 pve2"), 35, "guest_started"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_long_after_a_harmless_action_its_result_is_explained(action, until_s, kind):
    chain = ask_why(simulate(until_s, action, ha=HA), until_s)
    assert (chain.root_kind, chain.first.time_ns, ev.get_event_kind(chain.last.body)) == ("done", START, kind)


def test_an_event_of_a_write_and_a_picked_event_are_explained_themselves():
    history = simulate(12, do.WriteFile(at=START, node=2))
    (call, _), *_ = find_events(history.timeline, ev.SystemCallMade, after_s=4)
    last_id = len(history.timeline) - 1
    assert find_event_to_explain(history, read_state(history, call.id)) == call.id
    assert find_event_to_explain(history, read_state(history, last_id)) < last_id
    assert find_event_to_explain(history, read_state(history, last_id), last_id) == last_id


def test_a_routine_event_is_not_explained_only_because_it_descends_from_an_old_action():
    history = simulate(9, do.SetLinkDelay(at=START, delay=seconds(0.002)))
    action, _ = find_events(history.timeline, ev.Intervened)[-1]
    timeline = history.timeline.fork(len(history.timeline))
    timeline.append(history.end_ns, 1, action.id, ev.DiskWrittenBack(()))
    history = History(timeline)
    history.update()
    assert find_event_to_explain(history, read_state(history, len(timeline) - 1)) == action.id


def test_the_explanation_of_an_idle_ring_is_short_and_says_that_it_is_routine():
    chain = ask_why(run_demo(1), 2.9)
    assert chain.root_kind == "routine"
    assert sum(step.collapsed + 1 for step in chain.steps) < 30


def test_a_past_event_is_described_with_the_state_of_its_time():
    history = simulate(
        20, do.CutLinks(at=START, nodes=(3,)), do.WriteFile(at=seconds(13), node=3), do.RestoreLinks(at=seconds(14))
    )
    (failure,) = (step for step in history.steps if step.kind == "write_failed")
    cursor = Cursor(history.timeline)
    cursor.move_to(len(history.timeline) - 1)
    *_, (_, text) = narrate_chain(build_causal_chain(history.graph, failure.event_id), cursor)
    assert cursor.state.nodes[3].quorate
    assert "because C has no quorum" in text


def list_lines(history: History, at_s: float) -> list[str]:
    return [text for _, text in narrate_chain(ask_why(history, at_s), Cursor(history.timeline))]


def test_the_other_actions_during_a_chain_are_named_but_writes_are_not():
    actions = do.CutPower(at=START, node=3), do.WriteFile(at=seconds(6), node=1), do.CutPower(at=seconds(7), node=2)
    lines = list_lines(simulate(20, *actions), 20)
    assert lines[0] == "you: cut the power to C"
    assert [line for line in lines if "meanwhile" in line] == ["(meanwhile, you: cut the power to B)"]


@pytest.mark.slow
def test_the_restart_of_a_guest_in_the_headline_is_explained_instead_of_a_later_rejoin():
    history = simulate(165, do.CutPower(at=START, node=3), do.StartNode(at=seconds(155), node=3), ha=HA)
    assert history.steps[-1].kind == "rejoined"
    assert isinstance(ask_why(history, 165).last.body, ev.GuestStarted)


def test_a_write_is_explained_up_to_its_result_even_if_that_has_another_cause():
    history = simulate(12, do.SetLinkDelay(at=START, delay=seconds(0.05)), do.WriteFile(at=seconds(6), node=2))
    assert isinstance(ask_why(history, 12).last.body, ev.WriteFinished)


@pytest.mark.parametrize(
    ("process", "line"),
    [
        ("corosync", "→ corosync on B is paused"),
        ("host", "→ corosync on B is paused along with all other processes, because the whole node is frozen"),
    ],
)
def test_a_paused_process_is_not_called_blocked(process, line):
    history = simulate(9, do.PauseProcess(at=START, node=2, process=process, duration=seconds(9)))
    assert line in list_lines(history, 9)


@pytest.mark.slow
def test_a_watchdog_warning_is_traced_to_the_first_of_two_obstacles():
    faults = (
        do.InjectDiskFault(at=START, node=3, fault="io_error"),
        do.PauseProcess(at=seconds(30), node=3, process="pmxcfs", duration=seconds(40)),
    )
    history = simulate(62, *faults, ha=HA)
    (warning, _), *_ = find_events(history.timeline, ev.WatchdogWarned)
    assert build_causal_chain(history.graph, warning.id).first.time_ns == START


@pytest.mark.slow
def test_a_command_for_another_guest_does_not_explain_a_migration():
    commands = "crm-command migrate vm:110 pve2", "set vm:130 --state started"
    actions = [do.RunHaManager(at=seconds(6 + index), node=1, command=text) for index, text in enumerate(commands)]
    history = simulate(35, *actions, ha=HA)
    step = history.data.chain.get_latest("guest_migrated")
    assert build_causal_chain(history.graph, step.event_id).first.time_ns == seconds(6)


def test_a_lost_lock_is_traced_to_a_kill_even_if_the_daemon_has_just_been_started_again():
    kill = do.KillProcess(at=START, node=3, process="corosync")
    (loss, _), *_ = find_events(simulate(22, kill, ha=HA).timeline, ev.LrmStateChanged, after_s=6)
    history = simulate(22, kill, do.StartNode(at=seconds(loss.time_ns / 1e9 - 1.5), node=3), ha=HA)
    assert build_causal_chain(history.graph, history.data.chain.get_latest("lock_lost").event_id).first.time_ns == START


@pytest.mark.parametrize("delay_s", [0, 0.25, 0.5])
def test_a_dropped_token_is_explained_up_to_the_resend_that_replaces_it(delay_s):
    chain = ask_why(simulate(9, do.DropToken(at=seconds(5 + delay_s))), 9)
    (lost,) = (step.event.body for step in chain.steps if isinstance(step.event.body, ev.DatagramDropped))
    assert chain.last.node == lost.source


@pytest.mark.parametrize(("nodes", "count"), [(2, 3), (3, 3), (3, 4)])
def test_a_resent_token_is_not_blamed_on_the_loss_of_an_older_token(nodes, count):
    history = simulate(9, do.DropToken(at=START, count=count), cluster=ClusterSpec(nodes=nodes))
    (_, first), *_ = find_events(history.timeline, ev.DatagramDropped, after_s=4)
    timers = find_events(history.timeline, ev.TimerExpired, after_s=5)
    blamed = [history.graph.trace_back(event.id)[1][0].body for event, body in timers if "token re" in body.timer]
    assert {body.source for body in blamed if isinstance(body, ev.DatagramDropped)} == {first.source}


def test_a_write_that_hangs_is_explained_by_the_failure_of_pmxcfs():
    writes = (do.WriteFile(at=seconds(at_s), node=node) for at_s, node in ((6, 1), (7, 2)))
    history = simulate(10, do.InjectDiskFault(at=START, node=2, fault="full"), *writes)
    assert ask_why(history, 10).first.body.action == "disk_fault"


@pytest.mark.parametrize("process", ["pmxcfs", "corosync"])
def test_a_write_that_hangs_is_explained_by_a_pause_on_its_node(process):
    pause = do.PauseProcess(at=START, node=2, process=process, duration=seconds(20))
    history = simulate(7, pause, do.WriteFile(at=seconds(5.5), node=2))
    assert ask_why(history, 7).first.body.action == "pause"


@pytest.mark.slow
def test_a_pending_reset_is_explained_instead_of_a_later_recovery_or_an_old_action():
    actions = do.CutLinks(at=START, nodes=(3,)), do.SetLinkDelay(at=seconds(25), delay=seconds(0.002))
    history = simulate(70, *actions, do.RestoreLinks(at=seconds(63)), ha=HA)
    assert [step.kind for step in history.steps[-2:]] == ["quorum_regained", "lock_regained_late"]
    assert [ask_why(history, at_s).first.time_ns for at_s in (28, 40)] == [seconds(25), START]
    assert isinstance(ask_why(history, 70).last.body, ev.WatchdogExpired)


@pytest.mark.parametrize(
    "fault",
    [do.PauseProcess(at=START, node=3, process="pmxcfs", duration=seconds(30)), do.CutPower(at=START, node=3)],
    ids=["pause", "power loss"],
)
def test_a_lasting_problem_is_explained_instead_of_a_write_that_succeeded_a_while_ago(fault):
    history = simulate(18, fault, do.WriteFile(at=seconds(15), node=1))
    assert isinstance(ask_why(history, 15.9).last.body, ev.WriteFinished)
    assert ask_why(history, 18).first.time_ns == START


def test_a_pending_reset_is_not_blamed_on_an_earlier_problem_of_the_node():
    pause = do.PauseProcess(at=START, node=2, process="corosync", duration=seconds(8))
    kill = do.KillProcess(at=seconds(20), node=2, process="watchdog-mux")
    history = simulate(25, pause, kill, do.WriteFile(at=seconds(22), node=1), ha=HA)
    assert ask_why(history, 25).first.body.action == "kill"


@pytest.mark.parametrize(
    "faults",
    [
        [do.CutLinks(at=START, nodes=(3,))],
        [do.CutPower(at=START, node=3)],
        [do.CutPower(at=START, node=3), do.CutPower(at=START, node=2)],
        [do.PauseProcess(at=START, node=3, process="pmxcfs", duration=seconds(60))],
    ],
    ids=["partition", "offline", "no quorum", "pause"],
)
def test_the_problem_in_the_headline_is_explained_instead_of_an_old_unrelated_action(faults):
    history = simulate(32, *faults, do.SkewClock(at=seconds(20), node=1, offset=seconds(2)))
    assert ask_why(history, 22).first.time_ns == seconds(20)
    assert ask_why(history, 32).first.time_ns == START


@pytest.mark.parametrize(("delay_ms", "is_mentioned"), [(0, False), (20, True)])
def test_a_fault_is_mentioned_for_a_successful_write_only_if_that_was_delayed(delay_ms, is_mentioned):
    writes = do.WriteFile(at=START, node=2, count=4)
    history = simulate(12, writes, do.SetLinkDelay(at=seconds(6), nodes=(3,), delay=delay_ms * MS + 50_000))
    finished = [event for event, body in find_events(history.timeline, ev.WriteFinished) if body.write > 0][-1]
    chain = build_causal_chain(history.graph, finished.id)
    assert bool(chain.other_actions) == is_mentioned


@pytest.mark.parametrize(
    ("fault", "later"),
    [
        (do.DropToken(at=START), do.WriteFile(at=seconds(9), node=1)),
        (do.ReloadConf(at=START, node=1), do.WriteFile(at=seconds(9), node=1)),
        (do.BreakWatchdog(at=START, node=2), do.SetLinkDelay(at=seconds(9), delay=MS)),
    ],
)
def test_an_old_action_without_consequences_does_not_hide_an_earlier_fault(fault, later):
    assert ask_why(simulate(21, fault, later, ha=HA), 21).first.time_ns == START


def test_a_fencing_in_the_headline_is_explained_instead_of_the_removal_that_follows():
    history = simulate(45, do.SkewClock(at=seconds(12), node=2, offset=seconds(300)), ha=HA)
    assert isinstance(ask_why(history, 45).last.body, ev.NodeFenced)


def test_a_token_timeout_is_not_blamed_on_a_single_lost_packet():
    history = simulate(26, do.SetPacketLoss(at=START, percent=5))
    timeouts = (event for event, body in find_events(history.timeline, ev.TimerExpired) if body.timer == "token loss")
    losses = [line for one in timeouts for line in explain_event(history.timeline, one.id) if "(random packet" in line]
    assert any("because knet has marked the link as down" in line for line in losses)


def test_a_refused_command_has_a_reason():
    history = simulate(8, do.SetExpectedVotes(at=START, node=1, votes=1))
    assert list_lines(history, 8)[-1].endswith("INVALID_PARAM (the value is below the total votes)")


def test_only_a_repeated_failure_says_again():
    timeline = simulate(40, do.CrashGuest(at=seconds(12), node=2, can_start="elsewhere"), ha=HA).timeline
    lines = [explain_event(timeline, event.id)[-1] for event, _ in find_events(timeline, ev.GuestStartFailed)]
    assert [line.endswith(" again") for line in lines] == [False, True]


@pytest.mark.slow
def test_a_start_without_quorum_mentions_the_reset_that_preceded_it():
    lines = list_lines(simulate(145, do.CutLinks(at=seconds(12), nodes=(3,)), ha=HaSpec(nodes=(3,))), 145)
    assert any(line.startswith("the watchdog resets C") for line in lines)


def test_the_start_of_a_restarted_lrm_is_not_called_routine():
    restart = do.RestartService(at=seconds(12), node=2, process="pve-ha-lrm", downtime=seconds(10))
    assert ask_why(simulate(45, restart, ha=HA), 45).first.time_ns == seconds(12)


def test_an_earlier_action_that_a_rerun_has_ruled_out_is_not_called_a_cause():
    history = simulate(18, do.DropToken(at=START), do.CutLinks(at=seconds(8), nodes=(3,)))
    (drop, _), _ = find_events(history.timeline, ev.Intervened)
    chain, effects = replace(ask_why(history, 18), preconditions=(drop,)), {drop.id: ActionEffect(False, "no effect")}
    assert next(narrate_chain(chain, Cursor(history.timeline), effects=effects))[1].endswith("(no effect)")


@pytest.mark.slow
def test_a_pending_reset_on_a_lossy_network_is_explained_by_the_token_timeout():
    history = simulate(47.5, do.SetPacketLoss(at=seconds(12), percent=10), ha=HA, seed=112000)
    state = read_state(history, len(history.timeline) - 1)
    (note,) = describe_wait(find_topic(history, find_event_to_explain(history, state), state, state.time_ns), state)
    assert "HA on A, B and C is waiting for a stable membership" in note


def test_a_lasting_problem_outranks_a_name_conflict_after_a_second():
    writes = do.WriteFile(at=seconds(3), node=1), do.WriteFile(at=seconds(13), node=2)
    history = simulate(16, do.CutLinks(at=START, nodes=(3,)), *writes)
    assert history.steps[-1].kind == "name_in_use"
    assert ask_why(history, 16).first.time_ns == START

"""Tests of what "Explain why" explains, and of the causes that it finds."""

import pytest

import totemviz
from tests.model.analysis.histories import run_demo, simulate
from tests.sim.runs import seconds
from totemviz.events.events import WriteFinished
from totemviz.model.analysis.history import History
from totemviz.model.analysis.packet_causes import trace_causes
from totemviz.model.analysis.why import Topic, choose_topic, explain, find_root_action, find_topic
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.debugger.event_search import find_last_event
from totemviz.protocols.pmxcfs.effects import ChangeApplied
from totemviz.protocols.totem.effects import RetransmitChecked
from totemviz.sim import interventions as do
from totemviz.units import SECOND


def ask(history: History, time_s: int) -> Topic:
    return choose_topic(history, history.timeline.position_at(time_s * SECOND), time_s * SECOND)


def list_kinds(history: History, topic: Topic) -> list[str]:
    return [reason.tile.kind for reason in explain(history, Cursor(history.timeline), topic) if reason.tile]


@pytest.mark.slow
@pytest.mark.parametrize(("time_s", "kind"), [(9, "pmxcfs_blocked"), (40, "watchdog_overdue"), (77, "guest_down")])
def test_the_explanation_leads_from_the_fault_to_what_is_at_stake(time_s, kind):
    kinds = list_kinds(run_demo(1), ask(run_demo(1), time_s))
    assert (kinds[0], kinds[-1]) == ("disk_fault", kind)


@pytest.mark.parametrize(
    ("kind", "state"), [("node_fenced", "fenced"), ("guest_stopped", "guest_down"), ("membership_installed", "removed")]
)
def test_an_event_is_explained_by_the_state_that_it_begins(kind, state):
    history = run_demo(1)
    event = history.timeline[find_last_event(history.timeline, kind)]
    assert list_kinds(history, find_topic(history, event))[-1] == state


def test_after_a_stall_the_topic_is_the_slowest_write():
    writes = [do.WriteFile(at=seconds(time_s), node=3, path=f"{time_s}.cfg") for time_s in (6, 9)]
    history = simulate(20, do.StallDisk(at=seconds(5), node=3, duration=seconds(10)), *writes)
    topic = ask(history, 20)
    assert list_kinds(history, topic)[-2:] == ["pmxcfs_blocked", "write_slow"]
    assert round(topic.span.get_duration_ns(history.end_ns) / SECOND) == 9


def test_in_a_healthy_cluster_the_topic_is_the_latest_write():
    history = simulate(9, do.WriteFile(at=seconds(5), node=2))
    topic = ask(history, 9)
    assert isinstance(topic.body, WriteFinished)
    assert find_root_action(history, topic).body.action == "write"
    assert find_root_action(history, ask(history, 4)) is None


def test_a_retransmit_leads_to_the_loss():
    timeline = simulate(7, do.DropMessage(at=seconds(5), target=3), do.WriteFile(at=seconds(5), node=1)).timeline
    *_, resend = (event for event in timeline if isinstance(event.body, RetransmitChecked) and event.body.resent)
    assert trace_causes(timeline, resend.id)[0].body.action == "drop_message"


def test_changes_that_share_a_packet_lead_to_their_own_writes():
    timeline = simulate(6, *(do.WriteFile(at=seconds(5), node=2, path=name) for name in ("a.cfg", "b.cfg"))).timeline
    applied = [event for event in timeline if isinstance(event.body, ChangeApplied) and event.node == 1]
    changes = [event for event in applied if event.time_ns >= seconds(5)]
    assert len({timeline[event.cause].body.seq for event in changes}) < len(changes)
    for event in changes:
        assert event.body.path.startswith(trace_causes(timeline, event.id)[0].body.arguments["path"])


def test_a_late_symptom_is_explained_by_the_state_of_its_own_part():
    history = run_demo(1)
    warning = history.timeline[find_last_event(history.timeline, "watchdog_warned")]
    span = find_topic(history, warning).span
    assert (span.node, span.state) == (warning.node, "watchdog_overdue")


@pytest.mark.slow
def test_a_pmxcfs_that_fails_again_after_the_reboot_is_part_of_the_outcome():
    run = totemviz.simulate(faults=["disk_fault node=1 fault=full at=5s"])
    run.advance("150s")
    history = run._session.history
    history.update(seconds(150))
    topic = ask(history, 150)
    assert any(span.state == "pmxcfs_failed" and span.start_ns > topic.time_ns for span in topic.related)

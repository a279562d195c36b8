"""A burst of messages shows flow control in a few steps, and each count has the right unit."""

import pytest

from tests.session.tour import check_steps
from tests.views.cluster.situations import seek, simulate
from totemviz.events.actions import describe_action
from totemviz.events.events import Intervened
from totemviz.model.state.queries.flow_control import find_send_limit, is_burst_step
from totemviz.model.state.records.burst import SendLimit
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem.effects import MessagesMulticast, TokenPassed
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.tui.faults.catalog import list_bursts
from totemviz.tui.faults.interventions import number_messages
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.flow_labels import format_gauge, label_queue
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext


def start_burst(*senders: int, nodes: int = 3, count: int = 200) -> Simulation:
    session = simulate(4.9, nodes=nodes)
    for nodeid in senders:
        session.intervene(do.SendMessage(node=nodeid, count=count, size_kib=12))
    return session


def list_visits(session: Simulation) -> list[tuple[SendLimit, int, int, int]]:
    """Return the limit, the number of packets sent, the fcc, and the backlog of each visit that is a step."""
    visits = []
    for step in Stepper(session).iter_steps():
        state = session.cursor.state
        if step.kind is StepKind.OUTCOME:
            break
        if is_burst_step(state) and (token := state.visit.passed):
            visits.append((find_send_limit(state, state.visit), state.visit.sent_count, token.fcc, token.backlog))
    return visits


def list_headlines(session: Simulation) -> list[str]:
    """Return the headline of each step up to the outcome, and check that each sentence fits on a line."""
    stepper = Stepper(session)
    headlines = []
    while not headlines or not headlines[-1].startswith("Outcome"):
        assert len(headlines) < 20
        stepper.forward()
        assert max(map(len, stepper.headline)) <= 76
        headlines.append(" ".join(stepper.headline))
    return headlines


@pytest.mark.parametrize("sender", [1, 2])
def test_waiting_message_becomes_part_of_a_burst(sender: int) -> None:
    session = simulate(4.9)
    session.intervene(do.SendMessage(node=2))
    Stepper(session).forward()
    session.intervene(do.SendMessage(node=sender, count=200, size_kib=12))
    queued, first_visit, *later, outcome = list_headlines(session)
    assert "201 messages" in queued and "KiB" not in queued
    assert first_visit.startswith("B sends")
    assert not any("retransmit" in headline for headline in later)
    assert "40 packets" in outcome


def test_outcome_counts_the_packet_of_a_message_that_was_sent_before_the_burst() -> None:
    session = simulate(4.9)
    session.intervene(do.SendMessage(node=2))
    seek(session, MessagesMulticast, lambda multicast: multicast.count)
    session.intervene(do.SendMessage(node=1, count=200, size_kib=12))
    assert "40 packets" in list_headlines(session)[-1]


def test_messages_that_do_not_fit_in_the_send_queue_are_counted() -> None:
    headlines = list_headlines(start_burst(1, count=300))
    assert "227 messages" in headlines[0] and "73 messages" in headlines[0]
    assert "213 messages" in headlines[1]
    assert sum("empties" in headline for headline in headlines) == 1


def test_step_names_the_queue_that_backlog_counts() -> None:
    assert "had 22 packets" in list_headlines(start_burst(1))[3]
    assert "from 39 to 78 packets" in list_headlines(start_burst(1, 2, 3))[3]


def test_bursts_continue_the_numbers_of_earlier_messages() -> None:
    session = simulate(4.9, do.SendMessage(at=Duration(4 * SECOND), node=2))
    *_, from_all = list_bursts(session.cursor.state, 1).values()
    assert [action.number for action in number_messages(session, from_all)] == [2, 202, 402]


def test_one_sender_reaches_only_the_limit_of_a_visit() -> None:
    assert list_visits(start_burst(1)) == [
        (SendLimit.VISIT, 17, 17, 39),
        (SendLimit.VISIT, 17, 17, 22),
        (SendLimit.QUEUE, 5, 5, 5),
        (SendLimit.QUEUE, 0, 0, 0),
    ]


def test_three_senders_fill_the_window() -> None:
    visits = list_visits(start_burst(1, 2, 3))
    assert visits[2:4] == [(SendLimit.WINDOW, 16, 50, 117), (SendLimit.FULL_WINDOW, 0, 33, 100)]
    assert visits[-1] == (SendLimit.QUEUE, 0, 0, 0)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2, 5])
def test_burst_from_every_node_takes_few_steps_in_both_directions(nodes: int) -> None:
    session = start_burst(*range(1, nodes + 1), nodes=nodes)
    steps = check_steps(Stepper(session), count=15)
    experiment = next(step.experiment for step in steps if step.kind is StepKind.OUTCOME)
    assert steps[0].kind is StepKind.QUEUED
    assert experiment.delivered == dict.fromkeys(range(1, nodes + 1), 200 * nodes)
    assert experiment.test_packets == experiment.burst.peak_backlog == 39 * nodes


def test_burst_that_overflows_the_send_queue_ends_after_its_last_message() -> None:
    steps = Stepper(start_burst(1, nodes=1, count=300)).iter_steps()
    assert next(step.experiment for step in steps if step.kind is StepKind.OUTCOME).delivered == {1: 300}


def test_packets_behind_a_lost_one_get_no_steps() -> None:
    session = start_burst(1)
    session.intervene(do.DropMessage(target=2))
    steps = check_steps(Stepper(session), count=25)
    kinds = [step.kind for step in steps]
    assert kinds.count(StepKind.ARRIVAL) == 1
    assert StepKind.OUTCOME in kinds


def test_each_route_has_one_chip() -> None:
    session = start_burst(1)
    stepper = Stepper(session)
    stepper.forward()
    stepper.forward()
    (packet,) = build_scene(RenderContext(session, session.cursor_time_ns), PICTURE_LAYERS[Picture.RING]).packets
    assert (packet.targets, packet.label.longest) == ((2, 3), "17 packets")


def test_queue_of_small_writes_has_as_many_packets_as_the_backlog() -> None:
    session = simulate(4.9)
    session.intervene(do.WriteFile(node=1, path="qemu-server/1{n}.conf", count=200, interval=Duration(0)))
    for _ in Stepper(session).iter_steps(5 * SECOND):
        node = session.cursor.state.nodes[1]
        if node.queue == 200 and isinstance(node.last_token, TokenPassed) and node.last_token.backlog:
            break
    assert node.queued_packets == node.last_token.backlog == 1
    assert "200 messages in 1 packet" in label_queue(node).wordings


def test_menu_offers_a_burst_only_from_running_nodes() -> None:
    state = simulate(4.9, do.CutPower(at=Duration(4 * SECOND), node=2)).cursor.state
    assert [[action.node for action in burst] for burst in list_bursts(state, 3).values()] == [[3], [1, 3]]
    assert not list_bursts(state, 2)


def test_message_cannot_be_larger_than_pmxcfs_allows() -> None:
    session = simulate(1)
    assert session.find_intervention_error(do.SendMessage(node=1, size_kib=33))


def test_burst_is_refused_if_the_saved_run_could_not_be_opened() -> None:
    session = simulate(1)
    burst = do.SendMessage(node=1, count=1000, size_kib=32)
    session.intervene(burst)
    assert session.find_intervention_error(burst)


def test_action_without_a_count_is_one_message() -> None:
    stored = Intervened("send", arguments={"node": 1, "number": 1})
    assert describe_action(stored) == do.SendMessage(node=1).describe()


@pytest.mark.parametrize(("value", "cells"), [(0, 0), (1, 1), (17, 2), (49, 4), (50, 5), (60, 5)])
def test_gauge_is_full_only_at_the_limit(value: int, cells: int) -> None:
    assert format_gauge(value, 50, 5).count("█") == cells

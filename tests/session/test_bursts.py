"""A burst of messages shows flow control in a few steps, and each count has the right unit."""

import pytest

from tests.session.tour import check_steps
from tests.views.cluster.situations import simulate
from totemviz.events.actions import describe_action
from totemviz.events.events import Intervened
from totemviz.model.state.queries.flow_control import find_send_limit, is_burst_step
from totemviz.model.state.records.burst import SendLimit
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem.effects import TokenPassed
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.tui.faults.catalog import list_bursts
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
    assert experiment.burst.packets == experiment.burst.peak_backlog == 39 * nodes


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

"""A step stops where something changes, and skips nothing that matters."""

from __future__ import annotations

from itertools import pairwise

import pytest

from tests.views.cluster.situations import CUT, DROP, HANG, simulate, start_write
from totemviz.model.debugger.step_sizes import STEP_DESCRIPTIONS, StepSize
from totemviz.model.narration.headline import render_headline
from totemviz.model.state.writes import WriteStage
from totemviz.protocols.totem import effects as totem
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutPower, InjectDiskFault, WriteFile
from totemviz.sim.scenario import Scenario, resolve_scenario
from totemviz.units import SECOND, Duration


def walk(session: Session, size: StepSize, count: int, **options: bool) -> list[tuple[int, str]]:
    """Take steps, and return the position and the narration after each one."""
    stops = []
    for _ in range(count):
        assert session.step(size, **options)
        stops.append((session.cursor.position, render_headline(session.cursor.state, session.cursor_time_ns)))
    return stops


def follow_save(session: Simulation, size: StepSize) -> list[tuple[int, object, int]]:
    """Save a file on B and step until it is on every disk. Return the position, stage, and node of each step."""
    save = WriteFile(node=2, replace=True)
    session.intervene(save)
    session.advance(save.settle_ns)
    state = session.cursor.state
    assert state.nodes[2].queue == 1
    stops = []
    while state.writes[1].finished_ns < 0 or len(state.writes[1].changes[-1].durable) < len(state.nodes):
        assert session.step(size)
        state = session.cursor.state
        stage = state.write_step.stage if state.write_step else type(state.last_event.body)
        stops.append((state.event_id, stage, state.last_event.node))
    return stops


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"nodes": 5}, {"ha": True}, {"host_model": HostModel.ARTICLE}], ids=str)
def test_save_takes_at_most_16_steps_and_its_content_is_followed_in_detail(options):
    session = simulate(5, **options)
    stops = follow_save(session, StepSize.STAGE)
    assert len(stops) <= 16
    visit = [totem.TokenReceived, totem.RetransmitChecked, "sent", totem.TokenPassed]
    assert [stage for _, stage, _ in stops[1:9]] == ["called", "queued", *visit, "delivered", "applied"]
    backward = walk(session, StepSize.STAGE, len(stops) - 1, backward=True)
    assert [stop[0] for stop in backward] == [stop[0] for stop in stops[-2::-1]]


def test_finest_step_shows_every_message_of_a_save_on_every_node():
    stops = follow_save(simulate(5, host_model=HostModel.ARTICLE), StepSize.EVENT)
    assert sorted(node for _, stage, node in stops if stage == "applied") == [1, 1, 1, 2, 2, 2, 3, 3, 3]


@pytest.mark.slow
def test_stage_shows_the_token_again_while_a_write_is_stuck():
    session = simulate(8, HANG, ha=True)
    session.intervene(WriteFile(node=3))
    stops = [session.timeline[position].body for position, _ in walk(session, StepSize.STAGE, 20)]
    assert any(isinstance(body, totem.MessagesMulticast) and body.count == 0 for body in stops)
    assert session.cursor_time_ns < 11 * SECOND


@pytest.mark.slow
@pytest.mark.parametrize("size", [StepSize.STAGE, StepSize.ACTIVITY])
@pytest.mark.parametrize("create_session", [lambda: start_write(DROP), lambda: simulate(10, CUT)], ids=["write", "cut"])
def test_each_step_has_its_own_sentence_and_can_be_taken_back(create_session, size):
    session = create_session()
    count = 60 if size is StepSize.STAGE else 11
    forward = walk(session, size, count)
    assert all(before != after for (_, before), (_, after) in pairwise(forward))
    assert walk(session, size, count - 1, backward=True) == forward[-2::-1]


def test_starting_a_write_shows_its_first_stage():
    session = simulate(3)
    session.intervene(WriteFile(node=2))
    session.advance(0)
    assert session.cursor.state.write_step.stage is WriteStage.CALLED


def test_stage_skips_the_stages_of_a_write_on_request():
    session = start_write()
    for _ in range(30):
        session.step(StepSize.STAGE, follow_writes=False)
        step = session.cursor.state.write_step
        assert step is None or step.stage is WriteStage.SENT


def test_timed_step_does_not_jump_over_commit_and_recovery():
    session = simulate(11.35, CUT)
    phases = []
    while session.cursor.state.nodes[1].members != (1, 2):
        session.step(StepSize.TENTH_OF_A_SECOND)
        event = session.cursor.event
        if event.node == 1 and isinstance(event.body, totem.StateEntered):
            phases.append(event.body.state)
    assert phases == ["GATHER", "COMMIT", "RECOVERY"]
    session.step(StepSize.SECOND, backward=True)
    assert session.cursor.state.nodes[1].state == "RECOVERY"


def test_every_size_is_described():
    assert list(STEP_DESCRIPTIONS) == list(StepSize)


def test_stages_stop_at_a_scheduled_fault():
    scenario = Scenario(interventions=(CutPower(at=Duration(3 * SECOND), node=1),))
    session = Simulation(*resolve_scenario(scenario, "test"))
    session.advance(3 * SECOND - 1)
    assert session.step(StepSize.STAGE, follow_writes=True)
    assert session.cursor.event.body.action == "power_loss"


@pytest.mark.slow
@pytest.mark.parametrize("size", [StepSize.STAGE, StepSize.HOP])
def test_a_simulation_stops_where_a_search_of_its_finished_timeline_does(size: StepSize):
    session = start_write()
    start = session.cursor.position
    stops = walk(session, size, 60)
    replay = Session(session.timeline)
    replay.cursor.move_to(start)
    assert walk(replay, size, 60) == stops


@pytest.mark.slow
def test_stage_does_not_wait_for_a_flush_on_a_node_whose_pmxcfs_has_failed():
    fault = InjectDiskFault(at=Duration(6 * SECOND), node=3, fault="full")
    session = simulate(42, fault, WriteFile(at=Duration(25 * SECOND), node=1), ha=True)
    assert session.cursor.state.writes[1].changes[-1].durable.keys() == {1, 2}
    session.step(StepSize.STAGE)
    assert session.cursor_time_ns < 43 * SECOND

"""A step stops where something changes, and skips nothing that matters."""

from __future__ import annotations

from itertools import pairwise

import pytest

from tests.tui.cluster.situations import CUT, DROP, HANG, simulate, start_write
from totemviz.debugger.step_sizes import STEP_DESCRIPTIONS, StepSize
from totemviz.narration.headline import render_headline
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutPower, InjectDiskFault, WriteFile
from totemviz.sim.scenario import Scenario, resolve_scenario
from totemviz.state.writes import WriteStage
from totemviz.totem import effects as totem
from totemviz.units import SECOND, Duration


def walk(session: Session, size: StepSize, count: int, **options: bool) -> list[tuple[int, str]]:
    """Take steps, and return the position and the narration after each one."""
    stops = []
    for _ in range(count):
        assert session.step(size, **options)
        stops.append((session.cursor.position, render_headline(session.cursor.state, session.cursor_time_ns)))
    return stops


def test_activity_follows_a_write_until_it_is_durable_on_every_node():
    session, stages = start_write(), []
    while len(session.cursor.state.writes[2].changes[-1].durable) < 3:
        assert session.step(StepSize.ACTIVITY)
        step = session.cursor.state.write_step
        stages.append((step.stage, step.node))
    on_each_node = [(stage, node) for stage in ("delivered", "applied", "cached") for node in (1, 2, 3)]
    for_each_message = [("queued", 1), ("sent", 1), *on_each_node]
    once = [("called", 1), ("finished", 1), ("durable", 1), ("durable", 2), ("durable", 3)]
    assert sorted(stages) == sorted(2 * for_each_message + once)


@pytest.mark.parametrize("options", [{}, {"ha": True}, {"host_model": HostModel.ARTICLE}], ids=["plain", "ha", "fsync"])
def test_stage_follows_a_write_until_it_is_safe_and_then_shows_the_token_again(options):
    session = simulate(5, **options)
    session.intervene(WriteFile(node=1))
    session.advance(0)
    stops = walk(session, StepSize.STAGE, 44)
    last = next(index for index, (_, text) in enumerate(stops) if "is now safe on every node" in text)
    assert not any("has nothing to send" in text for _, text in stops[:last])
    assert sum("A receives the token" in text for _, text in stops[:last]) == 2
    assert any("has nothing to send" in text for _, text in stops[last:] + walk(session, StepSize.STAGE, 4))
    session.cursor.move_to(stops[-1][0])
    assert walk(session, StepSize.STAGE, len(stops) - 1, backward=True) == stops[-2::-1]


def test_stage_shows_the_token_again_while_a_write_is_stuck():
    session = simulate(8, HANG, ha=True)
    session.intervene(WriteFile(node=3))
    assert any("has nothing to send" in text for _, text in walk(session, StepSize.STAGE, 20))
    assert session.cursor_time_ns < 11 * SECOND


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
    assert render_headline(session.cursor.state).startswith("The client on B creates 100.conf.")


def test_stage_skips_the_stages_of_a_write_on_request():
    session = start_write()
    for _ in range(30):
        session.step(StepSize.STAGE, follow_writes=False)
        step = session.cursor.state.write_step
        assert step is None or step.stage is WriteStage.SENT


def test_timed_step_does_not_jump_over_commit_and_recovery():
    session, phases = simulate(11.35, CUT), []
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


@pytest.mark.parametrize("size", [StepSize.STAGE, StepSize.HOP])
def test_a_simulation_stops_where_a_search_of_its_finished_timeline_does(size: StepSize):
    session = start_write()
    start = session.cursor.position
    stops = walk(session, size, 60)
    replay = Session(session.timeline)
    replay.cursor.move_to(start)
    assert walk(replay, size, 60) == stops


def test_stage_does_not_wait_for_a_flush_on_a_node_whose_pmxcfs_has_failed():
    fault = InjectDiskFault(at=Duration(6 * SECOND), node=3, fault="full")
    session = simulate(42, fault, WriteFile(at=Duration(25 * SECOND), node=1), ha=True)
    assert session.cursor.state.writes[1].changes[-1].durable.keys() == {1, 2}
    session.step(StepSize.STAGE)
    assert session.cursor_time_ns < 43 * SECOND

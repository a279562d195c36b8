"""One press shows one thing, and the other arrow key takes it back."""

from itertools import islice
from pathlib import Path

import pytest

from tests.headlines import open_stepper
from tests.session.tour import MAX_STEPS, Tour, check_steps, look
from tests.tiers import mark_all_but
from tests.views.cluster.situations import CUT, DROP, HANG, at, open_capture, simulate, start_write
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.examples.demos import list_demo_paths
from totemviz.examples.recordings import ExampleRecording, list_recordings
from totemviz.jobs import run_job
from totemviz.model.steps.layers import CASCADE_LAYERS, PICTURE_LAYERS, Picture
from totemviz.model.steps.sizes import STEP_DESCRIPTIONS, StepSize
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.session.pacer import FRAME_S, ROUTINE_HOLD_S, Pacer
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import build_cluster_conf, make_default_scenario
from totemviz.sim.scenario_files import load_scenario
from totemviz.units import SECOND

TOKEN = PICTURE_LAYERS[Picture.RING]
WRITE = PICTURE_LAYERS[Picture.RACK]
FAULT = CASCADE_LAYERS


@pytest.mark.slow
@pytest.mark.parametrize(
    "path", mark_all_but(list_demo_paths()[1::6], list_demo_paths(), pytest.mark.nightly), ids=lambda path: path.stem
)
def test_steps_of_a_demo(path: Path) -> None:
    session = Simulation(*load_scenario(path))
    session.advance(SECOND)
    check_steps(open_stepper(session), session.scenario.stop_after)


@pytest.mark.slow
@pytest.mark.parametrize(
    "recording",
    mark_all_but(list_recordings()[::2], list_recordings(), pytest.mark.nightly),
    ids=lambda recording: recording.name,
)
def test_steps_of_a_recording(recording: ExampleRecording) -> None:
    session = recording.open_session()
    session.seek(0, 0)
    check_steps(open_stepper(session))


@pytest.mark.slow
def test_article_stall_topples_one_domino_per_step_and_explains_each() -> None:
    faults = do.StallDisk(at=at(5), node=3, duration=at(7)), do.WriteFile(at=at(5), node=1)
    steps = check_steps(Stepper(simulate(4.9, *faults, ha=True, host_model=HostModel.ARTICLE), FAULT), at(25))
    states = [step.spans[0].state for step in steps if step.kind is StepKind.BEGINS]
    dominoes = "fsync_stalled pmxcfs_blocked corosync_blocked token_stuck write_slow token_timeout removed"
    assert states[:7] == dominoes.split()
    assert states.index(State.NO_QUORUM) == states.index(State.LOCK_LOST) - 1
    assert State.PMXCFS_DISCONNECTED not in states
    assert State.WRITE_SLOW in [step.spans[0].state for step in steps if step.kind is StepKind.ENDS]


@pytest.mark.slow
@pytest.mark.parametrize("nodes", mark_all_but([2, 5], [2, 5, 9], pytest.mark.nightly))
def test_steps_have_a_highlight_in_other_cluster_sizes(nodes: int) -> None:
    check_steps(Stepper(simulate(4.9, do.CutLinks(at=at(5), nodes=(1,)), nodes=nodes, ha=True), FAULT), at(22))


@pytest.mark.slow
def test_guest_stays_on_its_node_until_its_own_step() -> None:
    scenario = make_default_scenario()
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    stepper = Stepper(session, FAULT)
    Tour(stepper).act(do.CutPower(node=3))
    assert stepper.step.kind is StepKind.ACTION
    assert "130" in look(stepper).pictures[0]
    assert next(stepper.iter_steps()).spans[0].state is State.GUEST_DOWN


@pytest.mark.slow
def test_last_step_is_followed_by_the_outcome_where_a_fault_needs_no_branch() -> None:
    session = simulate(4.9, CUT)
    stepper = Stepper(session, FAULT)
    *_, last, outcome = stepper.iter_steps()
    assert outcome.kind is StepKind.OUTCOME
    assert stepper.back() and stepper.step == last
    assert [stepper.forward(), stepper.forward(), stepper.step] == [MoveResult.OUTCOME, MoveResult.IDLE, outcome]
    session.intervene(do.CutPower(node=1))
    assert len(session.branches) == 1


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"nodes": 5}, {"ha": True}, {"host_model": HostModel.ARTICLE}], ids=str)
def test_save_takes_at_most_16_steps_and_its_content_is_followed_in_detail(options) -> None:
    session = simulate(5, **options)
    save = do.WriteFile(node=2)
    session.intervene(save)
    session.advance(save.settle_ns)
    stages = []
    for _ in Stepper(session, WRITE, skips_idle_ring=True).iter_steps(at(45)):
        state = session.cursor.state
        stages.append(state.write_step.stage if state.write_step else type(state.last_event.body))
    assert stages.pop() is totem.TokenPassed, "the outcome"
    assert len(stages) <= 16
    visit = [totem.TokenReceived, totem.RetransmitChecked, "sent", totem.TokenPassed]
    assert stages[1:9] == ["called", "queued", *visit, "delivered", "applied"]
    assert stages[-1] == "durable"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "layers"),
    [
        pytest.param(DROP, TOKEN, id="drop-token"),
        pytest.param(DROP, WRITE, id="drop-write", marks=pytest.mark.nightly),
        pytest.param(CUT, TOKEN, id="cut-token", marks=pytest.mark.nightly),
        pytest.param(CUT, WRITE, id="cut-write"),
        pytest.param(HANG, TOKEN, id="hang-token", marks=pytest.mark.nightly),
        pytest.param(HANG, WRITE, id="hang-write"),
    ],
)
def test_stages_during_a_fault(fault, layers) -> None:
    steps = check_steps(Stepper(start_write(fault), layers, skips_idle_ring=True), at(20))
    assert any(step.kind is StepKind.WRITE for step in steps) == (layers == WRITE)


@pytest.mark.slow
def test_every_node_that_loses_quorum_has_a_step() -> None:
    session = Simulation(*build_scenario(ClusterOptions(nodes=4, fault=("partition nodes=1,2 at=5s",))))
    spans = [span for step in Stepper(session, FAULT).iter_steps(at(15)) for span in step.spans]
    assert sorted(span.node for span in spans if span.state is State.NO_QUORUM) == [1, 2, 3, 4]


@pytest.mark.slow
def test_write_that_waits_and_then_fails_has_no_recovery_and_no_resends() -> None:
    session = simulate(3, do.CutLinks(at=at(3), nodes=(1,)), do.WriteFile(at=at(4), node=1))
    steps = check_steps(Stepper(session, WRITE), at(12))
    assert {State.WRITE_SLOW, State.WRITE_FAILED} <= {span.state for step in steps for span in step.spans}
    assert {StepKind.ENDS, StepKind.VISIT}.isdisjoint(step.kind for step in steps)


@pytest.mark.slow
def test_fault_just_before_the_events_of_the_latest_instant_needs_no_branch() -> None:
    """A state that becomes notable by lasting has its step there."""
    session = start_write()
    session.seek(session.timeline.position_at(at(4) - 1), at(4))
    session.intervene(do.CutPower(node=3))
    assert len(session.branches) == 1


def test_saved_run_opens_with_the_subject_of_its_actions() -> None:
    assert choose_opening_picture(Session(start_write().timeline)) is Picture.RACK


def test_headline_about_a_node_without_a_name_is_capitalized() -> None:
    stepper = Stepper(open_capture(0))
    stepper.session.seek(0, 0)
    assert all(look(stepper).headline[0][0].isupper() for _ in islice(stepper.iter_steps(), 16))


def send_and_lose() -> Simulation:
    session = simulate(3)
    for action in do.DropMessage(target=2), do.SendMessage(node=1), do.SendMessage(node=3):
        session.intervene(action)
    return session


@pytest.mark.slow
def test_message_behind_a_lost_one_is_held_back_and_then_both_are_delivered() -> None:
    session = send_and_lose()
    steps = check_steps(Stepper(session, TOKEN, skips_idle_ring=True), at(3.5))
    events = [session.timeline[step.moment.event_id] for step in steps if step.kind is StepKind.ARRIVAL]
    held, resent, released = (event.body for event in events if event.node == 2)
    assert not isinstance(held, totem.PacketDelivered)
    assert released.seq == resent.seq + 1


def test_lost_token_has_a_step_when_it_is_resent() -> None:
    session = simulate(3)
    session.intervene(do.DropToken())
    *_, lost, resent, outcome = check_steps(Stepper(session, TOKEN, skips_idle_ring=True), at(6))
    assert lost.spans[0].state is State.TOKEN_LOST
    assert session.timeline[resent.moment.event_id].body.kind == "orf_token"
    assert outcome.kind is StepKind.OUTCOME


@pytest.mark.slow
@pytest.mark.parametrize(("size", "nodes"), [(StepSize.HOP, 3), (StepSize.LAP, 1)])
def test_hops_and_laps_stop_at_arrivals_of_the_token(size: StepSize, nodes: int) -> None:
    session = simulate(3)
    stepper = Stepper(session, TOKEN, size)
    events = [session.cursor.event for _ in islice(stepper.iter_steps(), 6)]
    assert {type(event.body) for event in events} == {totem.TokenReceived}
    assert len({event.node for event in events}) == nodes
    assert stepper.back() and session.cursor.event == events[-2]


def test_lap_ends_on_another_node_if_its_first_node_has_left() -> None:
    session = simulate(3)
    stepper = Stepper(session, TOKEN, StepSize.LAP, is_endless=True)
    session.intervene(do.CutPower(node=stepper.visited_node))
    assert stepper.forward(at(15)) is MoveResult.STEP
    assert len(session.cursor.state.nodes[stepper.visited_node].members) == 2


@pytest.mark.slow
def test_stepping_back_stops_at_the_latest_of_several_outcomes() -> None:
    tour = Tour(Stepper(simulate(3), FAULT))
    for action in do.CutLinks(nodes=(3,)), do.RestoreLinks():
        tour.act(action)
        tour.finish(MAX_STEPS)
    outcome = tour.stepper.step
    tour.session.advance(SECOND)
    tour.back()
    assert tour.stepper.step == outcome


def test_problem_counts_as_recurring_the_second_time_during_an_intermittent_fault() -> None:
    session = simulate(3)
    session.intervene(do.SetPacketLoss(percent=20.0))
    steps = Stepper(session, FAULT).iter_steps(at(30))
    recurring = next(step for step in steps if step.kind is StepKind.RECURS)
    earlier = [step.spans[0].state for step in session.cascade.iter_before(recurring.moment)]
    assert earlier.count(recurring.spans[0].state) == 1


@pytest.mark.slow
def test_outcome_does_not_claim_that_a_removed_node_answered_in_time() -> None:
    tour = Tour(Stepper(simulate(3), FAULT))
    tour.act(do.PauseProcess(node=3, duration=at(10)))
    tour.finish(MAX_STEPS)
    outcome = " ".join(tour.stepper.headline)
    assert "C was out of the membership" in outcome
    assert "in time" not in outcome


def test_every_size_has_a_description() -> None:
    assert list(STEP_DESCRIPTIONS) == list(StepSize) == ["step", "hop", "lap", "event"]


@pytest.mark.slow
@pytest.mark.parametrize("speed", [1, 2])
def test_playback_holds_the_same_steps_and_then_runs_by_the_clock(speed: float) -> None:
    expected = list(Stepper(send_and_lose(), skips_idle_ring=True).iter_steps(at(4)))
    stepper = Stepper(send_and_lose())
    pacer = Pacer(stepper)
    moments = []
    while stepper.session.cursor_time_ns < at(4):
        assert run_job(pacer.play_job(stepper, FRAME_S, speed)) is MoveResult.LIMIT
        moments.append(stepper.session.moment)
    shortest_s = min(moments.count(step.moment) for step in expected) * FRAME_S
    assert shortest_s == pytest.approx(ROUTINE_HOLD_S / speed, abs=2 * FRAME_S)
    assert pacer.step == expected[-1]
    assert moments[-1].time_ns - moments[-2].time_ns == pytest.approx(FRAME_S * speed * SECOND)

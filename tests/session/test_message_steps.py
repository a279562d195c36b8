"""The steps and outcomes of resent tokens, lost messages, and test messages."""

import pytest

from tests.tui.sessions import started
from totemviz.events.status import State, Status
from totemviz.examples.recordings import find_recording
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem.config import Rules
from totemviz.protocols.totem.effects import RetransmitChecked
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario
from totemviz.units import SECOND


def list_resend_steps(*actions: do.AnyIntervention) -> list[tuple[StepKind, int]]:
    session = started()
    for action in actions:
        session.intervene(action)
    steps = Stepper(session).iter_steps(session.cursor_time_ns + 5 * SECOND)
    counts = ((step.kind, session.cursor.state.token.resends) for step in steps if not step.is_cascade_step)
    return [(kind, count) for kind, count in counts if count and kind is not StepKind.MEMBERSHIP]


def test_the_resends_before_a_token_timeout_are_counted_in_one_step() -> None:
    (first_kind, first), (kind, count) = list_resend_steps(do.CutLinks(nodes=(3,)))
    assert (first_kind, first, kind) == (StepKind.VISIT, 1, StepKind.RESENDS)
    assert count > 2


def test_the_resends_are_counted_when_a_later_one_arrives() -> None:
    steps = list_resend_steps(do.DropToken(count=4))
    assert steps == [(StepKind.VISIT, 1), (StepKind.RESENDS, 2)]


@pytest.mark.slow
@pytest.mark.parametrize("index", range(6))
def test_stepping_from_any_lost_message_of_a_recording_shows_its_request_and_resend(index: int) -> None:
    session = find_recording("packet-loss").open_session()
    reports = (event for event in session.timeline if isinstance(event.body, Status))
    loss = [event for event in reports if event.body.state is State.MESSAGE_LOST][index]
    session.seek(session.timeline.position_at(loss.time_ns), loss.time_ns)
    seq = max(message.seq for message in session.cursor.state.multicasts.messages.values() if message.lost)
    stepper = Stepper(session)
    stepper.follow_lost_message()
    bodies = [session.cursor.event.body for _ in stepper.iter_steps()]
    checks = [body for body in bodies if isinstance(body, RetransmitChecked)]
    assert any(seq in check.requested for check in checks)
    assert any(seq in check.resent for check in checks)


@pytest.mark.parametrize("has_total_order", [True, False])
def test_the_outcome_says_whether_messages_arrived_in_the_same_order(has_total_order: bool) -> None:
    session = started(Scenario(rules=Rules(total_order=has_total_order)))
    session.intervene(do.DropMessage(target=2))
    session.intervene(do.SendMessage(node=1))
    session.intervene(do.SendMessage(node=3, number=2))
    stepper = Stepper(session)
    while stepper.forward() is MoveResult.STEP:
        pass
    messages = (delivery.item for delivery in session.cursor.state.deliveries.list_deliveries(2)[-2:])
    assert {message.contents[0].data for message in messages} == {b"hello", b"hello #2"}
    outcome = " ".join(stepper.headline)
    assert "in the same order" in outcome
    assert ("not in the same order" in outcome) is not has_total_order

"""The inspector in the few rows that a phone has for it."""

import pytest

from tests.views.cluster.inspecting import inspect, lose_a_message, step_to

PHONE_SIZES = (50, 8), (50, 11), (50, 14), (54, 17)


def inspect_on_phones(stepper):
    return [inspect(stepper, size=size) for size in PHONE_SIZES]


def test_each_change_of_the_token_is_visible_together_with_its_message():
    stepper = step_to(lose_a_message(), "multicasts")
    seq = stepper.session.cursor.state.visit.received.seq + 1
    for text in inspect_on_phones(stepper):
        assert "3 multicast" in text and f"seq {seq - 1} → {seq}" in text and f"message {seq} from C" in text
    for headline, *facts in (
        ("passes it", f"aru {seq - 1} → {seq}"),
        ("lowers aru", f"aru {seq} → {seq - 1}", "aru_addr – → B"),
        ("retransmit list", f"rtr – → {seq}"),
        ("resends message", f"rtr {seq} → –", f"message {seq} resent by C", "on its way B"),
    ):
        for text in inspect_on_phones(step_to(stepper, headline)):
            assert all(fact in text for fact in facts), text


@pytest.mark.parametrize("size", PHONE_SIZES)
def test_a_lost_message_says_who_lacks_it(size):
    assert "missing B" in inspect(step_to(lose_a_message(), "was lost"), size=size)

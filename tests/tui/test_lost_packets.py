"""Tests that the views distinguish a packet that was lost from one that has arrived or still can."""

from __future__ import annotations

import pytest

from tests.oracle.checks.explanations import check_lost_tokens
from tests.oracle.runner import find_mismatches
from tests.oracle.runs import make_run
from tests.tui.test_combined_faults import read_headline, simulate
from totemviz.units import MS

STOP = "restart_service node=2 process=corosync downtime=20s at=5s"


@pytest.mark.parametrize("fault", ["partition nodes=2 at=4900ms", "loss percent=100 at=4990ms"])
def test_a_lost_leave_message_is_not_about_to_be_processed(fault: str) -> None:
    session = simulate(5, fault, STOP, ha=False)
    session.advance(10 * MS)
    assert "corosync on B has stopped, but the other nodes haven't noticed yet." in read_headline(session)


def test_a_delayed_leave_message_is_about_to_be_processed() -> None:
    session = simulate(5, "delay delay=50ms at=4990ms", STOP, ha=False)
    session.advance(10 * MS)
    assert "B sent a leave message that the other nodes haven't processed yet." in read_headline(session)


def test_a_timer_is_not_blamed_on_a_lost_copy_of_a_token_that_has_arrived() -> None:
    run = make_run(
        9, (4, "Run any", 1, "action=pause node=3 duration=6s"), (5, "Run any", 1, "action=partition nodes=1")
    )
    assert [str(mismatch) for mismatch in find_mismatches(run, [check_lost_tokens])] == []

"""Tests that the views give the real reason for a wait, a loss, or a quorum, and name the right subject."""

from __future__ import annotations

import re

import pytest

from tests.tui.test_combined_faults import explain_last, read_headline, simulate
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def test_a_restarted_lock_timeout_is_not_given_as_the_age_of_the_lock() -> None:
    faults = "pause node=2 process=host duration=50s at=18s", "flap_link node=3 duration=20s downtime=5s at=40s"
    session = simulate(180, *faults, seed=5438)
    assert "minutes old" not in read_headline(session)
    assert re.search(r"B's HA lock\. pmxcfs restarted the 2-minute timeout 1\d\d s ago\.", read_headline(session))
    session.advance(40 * SECOND)
    assert "resync of pmxcfs restarted the timeout" in explain_last(session, "lock_expired")


def test_a_changed_clock_does_not_change_the_age_of_a_lock() -> None:
    headline = read_headline(simulate(95, "power_loss node=3 at=10s", "skew_clock node=1 offset=20s at=50s"))
    assert "The HA master waits for C's HA lock to expire." in headline

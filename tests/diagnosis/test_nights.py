"""How long guests were off, told by logs alone: of a recorded cluster, whose guests noted it, and of simulated ones."""

from __future__ import annotations

import pytest

from tests.diagnosis import explained
from tests.diagnosis.nights import draw, judge
from tests.ha.recorded import FOLDER, read
from totemviz.diagnosis.incident.report import report
from totemviz.replay.logs.guest_outages import outages
from totemviz.units import SECOND


@pytest.mark.parametrize(("logs", "sure"), [("*.log", True), ("pve1-*.log", False)])
def test_a_recorded_night(logs, sure):
    account = explained(*sorted((FOLDER / "a-cut-off").glob(logs)))
    told = {one.guest: one for one in outages(account.history)}
    guests = read(FOLDER / "a-cut-off").outcome.stays
    moved = {guest: stays for guest, stays in guests.items() if len(stays) > 1}
    assert told.keys() == moved.keys() == {"vm:102", "ct:103"}
    for guest, (before, after) in moved.items():
        off_s = after.start_s - before.end_s
        more_s = told[guest].off_ns / SECOND - off_s
        assert told[guest].sure is sure
        assert abs(more_s) < 1 if sure else 0 < more_s < 72, "it may have run on until its watchdog's reset"
    assert "a normal wait" in report(account).headline


@pytest.mark.parametrize("seed", [10, 16, 44], ids=lambda seed: draw(seed).cause)
def test_a_drawn_night(seed):
    _, wrong, _ = judge(seed)
    assert not wrong

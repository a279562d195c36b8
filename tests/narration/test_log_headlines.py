"""Tests for the narration at each step of an incident that was read from logs."""

from __future__ import annotations

import pytest

from tests.tui.timeline.situations import CASES, read_files
from totemviz.debugger.cursor import Cursor
from totemviz.narration.headline import render_headline


@pytest.mark.parametrize(
    ("case", "card", "beginning"),
    [
        ("log-nic-hang-both-links", "pve2 NIC hangs", "The network interface nic0 on pve2 hangs."),
        ("log-nic-hang-both-links", "pve2 removed", "pve2 forms a single-node membership."),
        ("log-nic-hang-both-links", "token timeout", "Gather: pve2 hasn't seen the token for 4.95 s"),
        ("log-eight-seconds-or-at-once", "token timeout", "Gather: pve1 hasn't received the token in time"),
        ("log-one-message-again-and-again", "membership is unstable", "The ring ID on pve2 advanced by 107"),
    ],
)
def test_the_headline_describes_the_selected_step(case, card, beginning):
    history = read_files([CASES / case / "journal.txt"])
    cursor = Cursor(history.timeline)
    cursor.move_to(next(one.event_id for one in history.dominoes if " ".join(history.describe(one)) == card))
    assert render_headline(cursor.state).startswith(beginning)

"""Tests that the description of a failed write says what might have become of its change."""

import pytest

from tests.sim.runs import run_faults
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.write_text import describe_failed_write


@pytest.mark.parametrize(
    ("write", "errno", "hints"),
    [
        ("replace=false at=3.05s", "EIO", ["might have been applied"]),
        ("at=3.05s", "EIO", ["user.cfg is unchanged"]),
        ("at=4.5s", "EACCES", []),
    ],
)
def test_only_an_unconfirmed_change_might_have_been_applied(write, errno, hints):
    faults = "partition nodes=3 at=3s", "kill_permanently node=3 process=corosync at=4s"
    timeline = run_faults(5, *faults, f"write node=3 path=user.cfg {write}").timeline
    cursor = Cursor(timeline)
    cursor.move_to(len(timeline) - 1)
    failure, *details = describe_failed_write(cursor.state, cursor.state.writes[1])
    assert errno in failure
    assert all(hint in detail for hint, detail in zip(hints, details, strict=True))

"""The labels of a fence and a failover can't be misread, and the trail agrees with them."""

import re
from collections import Counter

import pytest

from tests.views.cluster.motion_audit import Press, iter_presses
from tests.views.cluster.situations import at, simulate
from totemviz.events.status import State
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.rack.label_placer import break_lines
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Blend

NARROW_BOX_WIDTH = 17


def check_trail(press: Press) -> None:
    """Check that the trail's highlight has the color of the step's label, and doesn't touch the last arrow."""
    canvas = press.after.canvas
    y = max(row for row in range(canvas.height) if "→" in canvas.get_text(row))
    backgrounds = {x: canvas.get_cell(x, y)[1] for x in range(canvas.width)}
    start = min(x for x, background in backgrounds.items() if isinstance(background, Blend))
    assert canvas.get_character(start - 1, y) == " "
    assert {node.highlight.tone for node in press.scene.nodes.values() if node.highlight} == {backgrounds[start].tone}


@pytest.mark.slow
def test_labels_of_a_fence_and_a_failover() -> None:
    session = simulate(3, do.InjectDiskFault(at=at(3.1), node=3, fault="stuck"), ha=True)
    seen = Counter()
    for press in iter_presses(Stepper(session, PICTURE_LAYERS[Picture.RACK]), [(120, 33)]):
        state = press.step.spans[0].state if press.step and press.step.spans else None
        seen[state] += 1
        waits = [node for node in press.scene.nodes.values() if node.ha_role and node.ha.kind == State.AWAITING_LOCK]
        if state in (State.WATCHDOG_OVERDUE, State.WATCHDOG_EXPIRED):
            watchdog = press.scene.nodes[3].watchdog
            assert not any("reset in" in wording for wording in watchdog.wordings)
            brief = watchdog.fit(NARROW_BOX_WIDTH - len(MARKER))
            assert re.search(r"\d+ s$", brief)
            assert ("fenc" in brief) == (state is State.WATCHDOG_EXPIRED), "only the last countdown ends in a fence"
        if state is State.AWAITING_LOCK:
            assert waits
        if state is State.LOCK_EXPIRED:
            assert not waits
        if state in (State.WATCHDOG_EXPIRED, State.AWAITING_LOCK, State.LOCK_EXPIRED):
            check_trail(press)
    assert all(seen[each] for each in (State.WATCHDOG_OVERDUE, State.WATCHDOG_EXPIRED, State.AWAITING_LOCK))
    assert seen[State.LOCK_EXPIRED]


@pytest.mark.slow
def test_every_wording_of_a_waiting_master_has_a_verb() -> None:
    session = simulate(100, do.CutPower(at=at(5), node=3), ha=True)
    scene = build_scene(RenderContext(session, session.cursor_time_ns))
    master = next(node for node in scene.nodes.values() if node.ha_role)
    assert master.ha.kind == State.AWAITING_LOCK
    assert all(wording.startswith(("waits", "needs")) for wording in master.ha.wordings)


def test_name_of_a_node_is_not_alone_in_its_line() -> None:
    assert break_lines(("waits for A",), len("waits for"), range(2, 3)) == ["waits", "for A"]

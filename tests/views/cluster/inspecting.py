"""Helpers that step to a packet and read the inspector."""

import re

from tests.views.cluster.situations import at, simulate
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim import interventions as do
from totemviz.views.cluster.inspector.picture import Inspector
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

B, C = 2, 3


def step_to(stepper: Stepper, pattern: str) -> Stepper:
    """Step until the headline matches."""
    for _ in range(400):
        assert stepper.forward() is MoveResult.STEP
        if re.search(pattern, " ".join(stepper.headline)):
            return stepper
    raise AssertionError(f"no headline matches {pattern!r}")


def get_context(stepper: Stepper, selected: int = 0, *, is_open: bool = True) -> RenderContext:
    session = stepper.session
    return RenderContext(session, session.cursor_time_ns, selected, latest_step=stepper.step, shows_inspector=is_open)


def inspect(stepper: Stepper, selected: int = 0, size: tuple[int, int] = (64, 33)) -> str:
    """Return the inspector's text, with single spaces."""
    canvas = Inspector(build_scene(get_context(stepper, selected), stepper.layers), *size).draw()
    return "\n".join(" ".join(canvas.get_text(y).split()) for y in range(canvas.height))


def lose_a_message(*faults: object, nodes: int = 3) -> Stepper:
    return Stepper(
        simulate(3, do.DropMessage(at=at(3), target=B), do.SendMessage(at=at(3.0001), node=C), *faults, nodes=nodes)
    )

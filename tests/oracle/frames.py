"""Steps through a run as a user would, and pairs each picture with the true state of the simulated cluster."""

from collections.abc import Iterator
from typing import NamedTuple

from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.step import Step
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.world import World
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

MAX_STEPS = 120


class Frame(NamedTuple):
    """What the user sees at one step. It is valid only until the next frame is requested.

    Attributes:
        world: The simulated cluster. It is ahead of the picture by at most the rest of the current instant.
    """

    picture: Picture
    context: RenderContext
    step: Step | None
    headline: list[str]
    scene: ClusterScene
    world: World


def iter_frames(options: ClusterOptions, picture: Picture, end_ns: int) -> Iterator[Frame]:
    """Yield the frame after each press of the right arrow key, up to the outcome of the last fault or to `end_ns`."""
    session = Simulation(*build_scenario(options))
    session.warm_up()
    stepper = Stepper(session, PICTURE_LAYERS[picture])
    for _ in range(MAX_STEPS):
        if stepper.forward(end_ns) not in (MoveResult.STEP, MoveResult.OUTCOME):
            return
        context = RenderContext(session, session.cursor_time_ns, latest_step=stepper.step)
        scene = build_scene(context, stepper.layers)
        yield Frame(picture, context, stepper.step, stepper.headline, scene, session.world)
        if stepper.is_at_outcome and session.cursor_time_ns > session.script_end_ns:
            return

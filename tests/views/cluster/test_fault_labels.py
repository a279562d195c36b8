"""The rack's labels for a fault and its recovery are complete, and are beside the right node."""

from collections.abc import Sequence
from functools import cache

import pytest

from tests.views.cluster.rack_reader import DrawnRack
from tests.views.cluster.situations import at, simulate
from totemviz.events.status import State
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim import interventions as do
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

pytestmark = pytest.mark.slow

SIZE = (80, 19)
MAX_STEPS = 45
KILL_B_AND_POWER_OFF_C = do.KillProcess(at=at(6), node=2), do.CutPower(at=at(6), node=3)


@cache
def list_scenes(*faults: object) -> list[ClusterScene]:
    """Return the scene of each step from the faults to the outcome. Each scene has its own cursor."""
    session = simulate(5.9, *faults, ha=True)
    stepper = Stepper(session, PICTURE_LAYERS[Picture.RACK])
    scenes = []
    result = MoveResult.STEP
    while result is MoveResult.STEP and len(scenes) < MAX_STEPS:
        result = stepper.forward()
        context = RenderContext(session.create_viewer(), session.cursor_time_ns, latest_step=stepper.step)
        scenes.append(build_scene(context, stepper.layers))
    return scenes


def test_guest_is_in_its_box_in_the_step_in_which_it_runs_again() -> None:
    scenes = list_scenes(*KILL_B_AND_POWER_OFF_C)
    scene = next(scene for scene in scenes if "VM 130" in scene.nodes[1].highlight.wordings[0])
    assert "VM 130" in DrawnRack(scene, SIZE).read_box(1, "guests")


@pytest.mark.parametrize(
    "faults", [KILL_B_AND_POWER_OFF_C, pytest.param([do.CutPower(at=at(6), node=2)], marks=pytest.mark.nightly)]
)
def test_no_membership_forms_beside_a_node_that_is_off(faults: Sequence[object]) -> None:
    captioned = []
    for scene in list_scenes(*faults):
        if not any(node.is_forming for node in scene.nodes.values()):
            continue
        for height in range(13, 22):
            rack = DrawnRack(scene, (80, height))
            captioned += (node for node in scene.nodes.values() if rack.find(node.nodeid, "ring_forming"))
    assert captioned
    assert [node.nodeid for node in captioned if node.is_offline] == []


def test_label_of_a_recovery_names_what_has_recovered() -> None:
    labels = [node.highlight for scene in list_scenes(*KILL_B_AND_POWER_OFF_C) for node in scene.nodes.values()]
    shortest = {label.wordings[-1] for label in labels if label.kind == "recovered"}
    assert {"pmxcfs reconnects", "separation ends"} <= shortest


@pytest.mark.nightly
def test_restoring_the_links_reveals_no_new_link_problem() -> None:
    links = []
    for scene in list_scenes(do.CutLinks(at=at(6), nodes=(3,)), do.RestoreLinks(at=at(80))):
        links += (node.link.kind for node in scene.nodes.values())
    assert State.ISOLATED in links
    assert State.KNET_DOWN not in links

"""Snapshots of every step of some short experiments. Each step is also compared with the simulated daemons.

A step has its time, kind, and headline, followed by the numbered rows of the picture that have changed. Below a row,
letters give its colors (see `COLOR_LETTERS`). A capital letter stands for a solid background.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import pytest

from tests.session.tour import Tour, read_scene, start
from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views.cluster.situations import get_context
from totemviz.model.steps.layers import SHOW_NAMES, Picture, resolve_layers
from totemviz.sim import interventions as do
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import SENDER_TONES, Tone

COLOR_LETTERS = {
    Tone.TOKEN: "t",
    Tone.PROBLEM: "p",
    Tone.SUCCESS: "s",
    Tone.MEMBERSHIP: "m",
    **dict(zip(SENDER_TONES, "abcde", strict=True)),
}
PATH = "nodes/pve1/qemu-server/110.conf"
LARGE = (120, 33)
PHONE = (45, 25)


class Experiment(NamedTuple):
    """What the user does. A number in the script stands for that many presses of the right arrow key."""

    picture: Picture
    script: Sequence[do.Intervention | int]
    options: Mapping[str, object] = {}
    size: tuple[int, int] = (80, 19)


def write(nodeid: int) -> do.WriteInPlace:
    return do.WriteInPlace(node=nodeid, path=PATH, content="cores: 4\nmemory: 2048\n")


def stall(seconds: int) -> do.StallDisk:
    return do.StallDisk(node=3, duration=Duration(seconds * SECOND))


ISOLATE = do.CutLinks(nodes=(3,))
EXPERIMENTS = {
    "lost-message": Experiment(
        Picture.RING, [do.DropMessage(target=2), do.SendMessage(node=1), do.SendMessage(node=3), 28], {"ha": False}
    ),
    "lost-token": Experiment(Picture.RING, [4, do.DropToken(), 4], {"ha": False}, LARGE),
    "new-membership": Experiment(Picture.RING, [do.CutPower(node=2), 7], {"ha": False}),
    "split-ring": Experiment(Picture.RING, [do.CutLinks(nodes=(2, 4)), 8], {"ha": False, "nodes": 4}),
    "one-way-cut": Experiment(Picture.RACK, [do.CutLinkOneWay(source=1, target=2), 4], {"nodes": 2, "qdevice": True}),
    "write": Experiment(Picture.RACK, [write(2), 12], size=LARGE),
    "lost-write": Experiment(Picture.RACK, [write(1), 10, *(do.CutPower(node=each) for each in (1, 2, 3)), 1]),
    "failover": Experiment(Picture.RACK, [ISOLATE, 15]),
    "resync": Experiment(Picture.RACK, [ISOLATE, 6, write(3), write(1), 10, do.RestoreLinks(), 8]),
    "stalled-sync": Experiment(Picture.RACK, [stall(15), 2, do.KillProcess(node=1, process="pmxcfs"), 7], size=LARGE),
    "stalled-fsync": Experiment(Picture.RACK, [stall(4), write(3), 22], {"host_model": "article"}),
    "full-disk-on-a-phone": Experiment(
        Picture.RACK, [do.InjectDiskFault(node=3, fault="full"), write(3), 11], size=PHONE
    ),
}


def play(tour: Tour, experiment: Experiment) -> Iterator[ClusterScene]:
    """Yield the scene at the start, and after each action and each press."""
    yield read_scene(tour)
    for item in experiment.script:
        if isinstance(item, int):
            for _ in range(item):
                tour.forward()
                yield read_scene(tour)
        else:
            tour.act(item)
            yield read_scene(tour)


def format_rows(canvas: Canvas) -> Iterator[str]:
    for y in range(canvas.height):
        cells = zip(canvas._foregrounds[y], canvas._backgrounds[y], strict=True)
        colors = (COLOR_LETTERS.get(back, "").upper() or COLOR_LETTERS.get(front, " ") for front, back in cells)
        text = f"{y:2} {canvas.get_text(y)}".rstrip()
        yield f"{text}\n   {''.join(colors)}".rstrip()


def check_against_daemons(tour: Tour, scene: ClusterScene) -> None:
    session = tour.session
    if not session.cursor.at_end:  # The daemons are ahead of the picture.
        return
    for nodeid, host in session.world.hosts.items():
        node = session.cursor.state.nodes[nodeid]
        assert node.corosync_alive == (host.daemon is not None)
        if host.daemon is not None:
            assert node.members == host.totem.members
        memory = scene.nodes[nodeid].values.memory
        if memory.kind == "value":
            assert memory.wordings[0] in dict(host.pmxcfs.memdb.walk())[PATH].data.decode().splitlines()


@pytest.mark.parametrize("name", mark_all_but(["lost-message", "lost-write"], EXPERIMENTS, pytest.mark.slow))
def test_experiment(name: str, snapshot) -> None:
    experiment = EXPERIMENTS[name]
    tour = start(experiment.picture, **experiment.options)
    lines = []
    shown = []
    for scene in play(tour, experiment):
        check_against_daemons(tour, scene)
        frame = tour.frames[-1]
        rows = list(format_rows(draw_scene(scene, *experiment.size)))
        lines.append(f"=== {frame.moment.time_ns / SECOND:.6f} s: {frame.step.kind if frame.step else 'no step'}")
        lines += [*frame.headline, *(row for row in rows if row not in shown), ""]
        shown = rows
    assert "\n".join(lines) == snapshot(extension_class=TextSnapshot)


def format_hotspots(canvas: Canvas) -> Iterator[str]:
    """Yield the text and the purpose of each area that reacts to the mouse."""
    for spot in canvas.hotspots:
        text = canvas.get_text(spot.region.y)[spot.region.x : spot.region.right]
        fields = [name for name, default in spot._field_defaults.items() if getattr(spot, name) != default]
        yield f"[{' '.join(text.split())}] " + " ".join(f"{name}={getattr(spot, name)!r}" for name in fields)


@pytest.mark.parametrize("situation", ["write", "write-returned", "hung-disk", "partition"])
def test_each_set_of_layers_that_a_lesson_can_show(situation: str, snapshot) -> None:
    """Each picture lists only the rows and the areas that no earlier picture has."""
    lines = []
    for name in SHOW_NAMES:
        canvas = draw_scene(build_scene(get_context(situation), resolve_layers([name])), 80, 16)
        rows = dict.fromkeys([*format_rows(canvas), *format_hotspots(canvas)])
        lines += [f"=== {name}", *(row for row in rows if row not in lines), ""]
    assert "\n".join(lines) == snapshot(extension_class=TextSnapshot)

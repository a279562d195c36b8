"""Every label of the round ring has one place, in the steps of many faults, at many sizes, and during slides."""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from itertools import product

import pytest

from tests.views.cluster.motion_audit import Press, iter_presses, locate_nodes
from tests.views.cluster.ring_reader import RING, read
from tests.views.cluster.situations import at, simulate
from totemviz.events.status import Part
from totemviz.model.steps.layers import resolve_layers
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.layout import lay_out_round_ring
from totemviz.views.cluster.round_ring_node import find_title
from totemviz.views.cluster.scene import ClusterScene, NodeScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.sprite import Leg

SIZES = [(45, 14), (45, 24), (62, 17), (80, 13), (80, 19), (100, 25), (200, 55)]
START = at(3.1)
FAULTS: dict[str, Callable[[int], list[object]]] = {
    "lost message": lambda last: [do.DropMessage(at=at(3), target=last), do.SendMessage(at=START, node=1)],
    "lost token": lambda _: [do.DropToken(at=START), do.SendMessage(at=START, node=1)],
    "power cut": lambda last: [do.CutPower(at=START, node=last)],
    "isolation": lambda _: [do.CutLinks(at=START, nodes=(1,))],
    "split": lambda last: [do.CutLinks(at=START, nodes=tuple(range(2, last + 1, 2)))],
    "hung disk": lambda last: [do.InjectDiskFault(at=START, node=last, fault="stuck")],
}
SHOWS = {"sandbox": RING, "plain": resolve_layers(["order", "quorum"]), "slots": resolve_layers(["slots", "timers"])}
RUNS = [
    ("lost message", 1, "sandbox"),
    ("hung disk", 1, "plain"),
    *product(["lost message", "isolation"], [2, 3], SHOWS),
    *product(["lost token", "power cut", "hung disk"], [3], ["sandbox"]),
    *zip(FAULTS, [4, 5, 6, 7, 8, 4], ["sandbox"] * 6, strict=True),
    *zip(FAULTS, [8, 7, 5, 4, 6, 5], ["plain", "slots"] * 3, strict=True),
]
QUICK_RUN = ("lost message", 3, "sandbox")
SAMPLED_RUNS = [
    ("lost message", 8, "plain"),
    ("lost token", 5, "sandbox"),
    ("isolation", 2, "slots"),
]
"""The other runs that CI checks. The nightly tier checks the rest."""


def list_wordings(scene: ClusterScene, node: NodeScene) -> dict[str, tuple[str, ...]]:
    """Return the wordings of each label that is about one node, by the name of the label."""
    ring = scene.find_ring(node.nodeid)
    is_alone = len(ring.nodeids) == 1 < len(scene.nodes)
    return {
        "step": node.highlight.add_prefix(MARKER).wordings,
        "votes": ring.captions[0].wordings if is_alone and ring.captions else (),
        "problem": (*node.problem.wordings, *node.link.wordings),
        "queue": node.corosync.detail.wordings,
        "activity": (*node.timeout.wordings, *node.gap.wordings, *node.corosync.content.wordings),
    }


def measure_gap(one: Region, other: Region) -> float:
    """Return the distance between the nearest cells of two regions. A row counts as two columns."""
    columns = max(one.x - other.right + 1, 0, other.x - one.right + 1)
    rows = max(one.y - other.bottom + 1, 0, other.y - one.bottom + 1)
    return math.hypot(columns, 2 * rows)


def iter_node_labels(scene: ClusterScene, canvas: Canvas) -> Iterator[tuple[int, str, Region]]:
    """Check that each label about a node seems to belong to that node. Yield the node, label name, and region."""
    boxes = locate_nodes(canvas)
    wordings = {nodeid: list_wordings(scene, node) for nodeid, node in scene.nodes.items()}
    shared = [ring for ring in scene.rings if len(ring.nodeids) > 1]
    captions = {text for ring in shared for caption in ring.captions for text in caption.wordings}
    texts = {text for labels in wordings.values() for each in labels.values() for text in each} - captions - {""}
    for spot in canvas.hotspots:
        text = " ".join(read(canvas, spot.region)).strip()
        if text not in texts or spot.nodeid:
            continue
        owner, *others = sorted(boxes, key=lambda nodeid: measure_gap(spot.region, boxes[nodeid]))
        names = [name for name, each in wordings[owner].items() if text in each]
        assert names, f"{text!r} is next to the wrong node"
        assert not spot.region.overlaps(boxes[owner]), f"{text!r} covers its node"
        assert not any(boxes[each].pad(columns=2, rows=1).overlaps(spot.region) for each in others), f"{text!r} touches"
        yield owner, names[0], spot.region


def check_names(scene: ClusterScene, canvas: Canvas) -> None:
    for nodeid, box in locate_nodes(canvas).items():
        (title,) = read(canvas, find_title(scene, box))
        assert title.startswith(f" {scene.nodes[nodeid].short_name} "), title
        assert "◆" not in title[:-2], title


def check_slide(press: Press, seen: Counter) -> None:
    """Check that a moving token is in every frame, and that it covers neither a name nor anything below the ring."""
    still = press.after.canvas
    ring = lay_out_round_ring(press.scene, still.width, still.height).ring
    moves = press.list_moves(Leg.TOKEN)
    is_only_token = len(moves) == len(press.transition.moves)
    cells = [cell for move in moves for cell in (*move.sprite.path, *still.sprites[move.key].covered)]
    exists = any(move.key in press.before.canvas.sprites for move in moves)  # A commit token is created in the press.
    frames = press.list_frames(12) if moves else []
    for frame in frames:
        seen["frames"] += 1
        is_visible = any(frame.get_character(*cell) in "◆✕" for cell in cells)
        assert is_visible or not exists, "the token has vanished"
        exists = is_visible
        assert all(frame.has_same_row(still, y) for y in range(ring.bottom, still.height))
        if is_only_token:
            check_names(press.scene, frame)


def check_panel(press: Press, seen: Counter) -> None:
    """Check that a step about HA doesn't show the stages of a token visit."""
    spans = press.step.spans if press.step else ()
    if spans and spans[0].intervention is None and spans[0].status.part in (Part.HA, Part.LOCK, Part.WATCHDOG):
        seen["HA"] += 1
        assert not any(spot.term.endswith(" stage") for spot in press.after.canvas.hotspots)


@pytest.mark.parametrize(
    "run",
    [
        QUICK_RUN,
        *(
            pytest.param(run, marks=pytest.mark.slow if run in SAMPLED_RUNS else pytest.mark.nightly)
            for run in RUNS
            if run != QUICK_RUN
        ),
    ],
    ids=str,
)
def test_every_label_has_one_place(run: tuple[str, int, str]) -> None:
    fault, count, show = run
    session = simulate(3, *FAULTS[fault](count), nodes=count, ha=count <= 5)
    rows = defaultdict(set)
    seen = Counter()
    for press in iter_presses(Stepper(session, SHOWS[show]), SIZES, limit=24):
        scene = press.scene
        canvas = press.after.canvas
        size = canvas.width, canvas.height
        screen = "\n".join(read(canvas, Region(0, 0, *size)))
        try:
            assert screen.count("forming a new") <= 1
            if lay_out_round_ring(scene, *size) is None:
                continue
            check_names(scene, canvas)
            check_slide(press, seen)
            check_panel(press, seen)
            for nodeid, name, region in iter_node_labels(scene, canvas):
                seen[name] += 1
                places = rows[size, nodeid, name]
                places.add(region.y)
                assert len(places) == 1, f"the {name} of node {nodeid} has moved"
            if count <= 5 and any(node.highlight for node in scene.nodes.values()):
                assert MARKER.strip() in screen
            assert not re.search(r"» [^→\n]*\w…", screen), "the label of the step is cut"
        except AssertionError as error:
            error.add_note(screen)
            raise
    if count > 1 and fault == "lost message":
        assert seen["frames"] and seen["step"], seen
    if (fault, show) == ("hung disk", "sandbox"):
        assert seen["HA"] and seen["queue"] and seen["activity"], seen

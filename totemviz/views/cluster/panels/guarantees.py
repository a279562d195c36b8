"""The line that names the broken guarantees. Those that hold appear only if a lesson is about them."""

from __future__ import annotations

from totemviz.model.state.guarantees import Guarantee, Status
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.scene import ClusterScene, Label, create_label
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone

_NAMES = {
    Guarantee.SAME_ORDER: "same order",
    Guarantee.SAME_FILES: "same files",
    Guarantee.NOTHING_LOST: "none of your writes are lost",
    Guarantee.ONE_OWNER: "one owner per VM",
}
_VIOLATIONS = {
    Guarantee.SAME_ORDER: "the order differs",
    Guarantee.SAME_FILES: "files differ",
    Guarantee.NOTHING_LOST: "an acknowledged write is lost",
    Guarantee.ONE_OWNER: "a VM was started twice",
}


def label_broken_guarantees(scene: ClusterScene) -> list[Label]:
    """Return a label for each broken guarantee."""
    return [
        create_label("guarantee", Tone.PROBLEM, f"✕ {_VIOLATIONS[guarantee]}", solid=True, term=_NAMES[guarantee])
        for guarantee, verdict in scene.guarantees.items()
        if verdict.status is Status.BROKEN and scene.shows_ring
    ]


def draw_broken_guarantees(canvas: Canvas, scene: ClusterScene, region: Region) -> int:
    """Draw the broken guarantees in a region of one line, and return the next free column."""
    x = region.x
    for label in label_broken_guarantees(scene):
        end = canvas.put_chip(x, region.y, label.wordings[0], label.tone)
        canvas.explain(x, region.y, end - x, label.term)
        x = end + 1
    return x


def draw_guarantees(canvas: Canvas, scene: ClusterScene, region: Region) -> int:
    """Draw the violated guarantees on one line, and return the next free column.

    The other guarantees are also drawn if their layer is visible.
    """
    x = draw_broken_guarantees(canvas, scene, region)
    if Layer.GUARANTEES not in scene.layers:
        return x
    marks = {Status.HOLDING: (" ✓ ", Tone.SUCCESS), Status.PENDING: (" ◌ ", Tone.HEAD)}
    for guarantee, verdict in scene.guarantees.items():
        name = _NAMES[guarantee]
        applies = guarantee is not Guarantee.ONE_OWNER or Layer.GUESTS in scene.layers
        if applies and verdict.status in marks and x + len(name) + 3 <= canvas.width:
            canvas.explain(x, region.y, len(name) + 3, name)
            x = canvas.put_line(x, region.y, [marks[verdict.status], (name, Tone.FAINT)])
    return x

"""The line that names the broken guarantees. Those that hold appear only if a lesson is about them."""

from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus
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
_VIOLATIONS: dict[Guarantee, tuple[str, ...]] = {
    Guarantee.SAME_ORDER: ("✕ the order differs", "✕ order differs"),
    Guarantee.SAME_FILES: ("✕ files differ",),
    Guarantee.NOTHING_LOST: ("✕ an acknowledged write is lost", "✕ write lost"),
    Guarantee.ONE_OWNER: ("✕ a VM was started twice", "✕ VM ran twice"),
}
"""The wordings for each broken guarantee, from the longest to the shortest."""
_MARKS = {GuaranteeStatus.HOLDING: (" ✓ ", Tone.SUCCESS), GuaranteeStatus.PENDING: (" ◌ ", Tone.HEAD)}


def label_broken_guarantees(scene: ClusterScene) -> list[Label]:
    """Return a label for each broken guarantee, or an empty list if a lesson hides the ring."""
    if not scene.shows_ring:
        return []
    return [
        create_label("guarantee", Tone.PROBLEM, *_VIOLATIONS[guarantee], solid=True, term=_NAMES[guarantee])
        for guarantee, verdict in scene.guarantees.items()
        if verdict.status is GuaranteeStatus.BROKEN
    ]


def draw_guarantees(canvas: Canvas, scene: ClusterScene, region: Region) -> int:
    """Draw the broken guarantees on one line, even if they overflow `region`, and return the next free column.

    The other guarantees are also drawn if their layer is visible and they fit.
    """
    x = _draw_broken_guarantees(canvas, scene, region)
    if Layer.GUARANTEES not in scene.layers:
        return x
    for guarantee, verdict in scene.guarantees.items():
        is_relevant = guarantee is not Guarantee.ONE_OWNER or Layer.GUESTS in scene.layers
        if not is_relevant or verdict.status not in _MARKS:
            continue
        name = _NAMES[guarantee]
        mark, tone = _MARKS[verdict.status]
        width = len(mark + name)
        if x + width <= region.right:
            canvas.explain(x, region.y, width, name)
            x = canvas.put_line(x, region.y, [(mark, tone), (name, Tone.FAINT)])
    return x


def _draw_broken_guarantees(canvas: Canvas, scene: ClusterScene, region: Region) -> int:
    labels = label_broken_guarantees(scene)
    is_crowded = sum(len(f" {label.longest}  ") for label in labels) > region.width
    x = region.x
    for label in labels:
        text = label.shortest if is_crowded else label.longest
        end = canvas.put_chip(x, region.y, text, label.tone)
        canvas.explain(x, region.y, end - x, label.term)
        x = end + 1
    return x

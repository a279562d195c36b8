"""Highlights the part affected by a cascade step. Protocol stages are highlighted by the code that draws them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from totemviz.events.actions import describe_action_tile
from totemviz.events.status import Part
from totemviz.model.narration.formatting import format_guest, format_nodes
from totemviz.model.narration.status_text import fill_wording, list_labels
from totemviz.model.state.spans import Span
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Step
from totemviz.views.cluster.scene import ClusterScene, Label, NodeScene, PlaceLabels, create_label
from totemviz.views.cluster.status_labels import label_span, name_part
from totemviz.views.drawing.palette import Tone

MARKER = "» "
"""The prefix that identifies a highlighted label even without color."""


class _Place(NamedTuple):
    """The position of a label: a field of `NodeScene`, or one `line` of such a field, and the layer that draws it.

    `is_standalone` is true if the part's name isn't drawn next to the label.
    """

    layer: Layer | None
    field: str
    line: str = ""
    is_standalone: bool = False

    def get(self, node: NodeScene) -> Label:
        value = getattr(node, self.field)
        label: Label = getattr(value, self.line) if self.line else value
        return label

    def put(self, node: NodeScene, label: Label) -> NodeScene:
        value: Any = getattr(node, self.field)._replace(**{self.line: label}) if self.line else label
        return replace(node, **{self.field: value})


_TITLE = _Place(None, "status", is_standalone=True)

_PLACES = {
    Part.DISK: _Place(Layer.DISK, "disk", "state", is_standalone=True),
    Part.FSYNC: _Place(Layer.DISK, "disk", "detail"),
    Part.PMXCFS: _Place(Layer.PMXCFS, "pmxcfs", "state"),
    Part.REPLICATION: _Place(Layer.PMXCFS, "pmxcfs", "state"),
    Part.COROSYNC: _Place(Layer.COROSYNC, "corosync", "state"),
    Part.TOKEN: _Place(Layer.COROSYNC, "corosync", "content"),
    Part.CLIENT: _Place(Layer.FUSE, "fuse"),
    Part.HA_DAEMON: _Place(Layer.LOCK, "feed"),
    Part.LOCK: _Place(Layer.LOCK, "lock"),
    Part.WATCHDOG: _Place(Layer.WATCHDOG, "watchdog"),
    Part.GUEST: _Place(Layer.GUESTS, "guests"),
}
"""Where a card shows each part. Any other part is highlighted in the title."""


def highlight_step(scene: ClusterScene, step: Step) -> ClusterScene:
    """Return a scene that highlights only the part affected by a cascade step.

    Recoveries and instantaneous states also get a label.
    """
    nodes = {nodeid: _remove_emphasis(node) for nodeid, node in scene.nodes.items()}
    for span in step.effects or step.spans:
        place = _PLACES.get(span.status.part, _TITLE)
        if place.layer not in scene.layers:
            place = _TITLE
        for nodeid in _list_nodes(scene, span):
            if nodes[nodeid].highlight:  # An action's first effect is its most direct one.
                continue
            label = _choose_label(scene, span, place.get(nodes[nodeid]))._replace(solid=True, is_highlight=True)
            standalone = name_part(label, span).add_prefix(MARKER)
            node = place.put(nodes[nodeid], standalone if place.is_standalone else label.add_prefix(MARKER))
            nodes[nodeid] = replace(node, highlight=standalone)
    return replace(scene, nodes=nodes)


def _remove_emphasis(node: NodeScene) -> NodeScene:
    for place in (_TITLE, *_PLACES.values()):
        if (label := place.get(node)).solid:
            node = place.put(node, label._replace(solid=False))
    return replace(node, values=PlaceLabels(*(value._replace(solid=False) for value in node.values)))


def _list_nodes(scene: ClusterScene, span: Span) -> Iterable[int]:
    """Return the nodes on which to show a span.

    A guest appears on its current node, and a cluster-wide state appears on all nodes.
    """
    latest = span if span.end_id is None else scene.state.spans[span.end_id]
    nodeids = [span.node] if span.node else latest.status.peers
    if span.intervention is not None and not nodeids:
        arguments = span.intervention.arguments
        group = arguments.get("nodes")  # Events that were loaded from a file can have arguments of any type.
        named = arguments.get("source"), arguments.get("target"), *(group if isinstance(group, list | tuple) else ())
        nodeids = [nodeid for nodeid in scene.nodes if nodeid in named]
    return [nodeid for nodeid in nodeids if nodeid in scene.nodes] or scene.nodes


def _choose_label(scene: ClusterScene, span: Span, shown: Label) -> Label:
    """Return the label for a span. `shown` is the label that would otherwise appear in the same position."""
    name_nodes = partial(format_nodes, scene.state)
    if span.intervention is not None:
        lines = describe_action_tile(span.intervention, name_nodes)
        return create_label("action", Tone.DATA, " ".join(lines), lines[-1])
    if span.has_recovered:
        wording = span.row.end_tile[1] if span.row.end_tile else span.row.end_label
        label = create_label("recovered", Tone.SUCCESS, fill_wording(wording, [span], name_nodes, scene.now_ns), "OK")
    elif shown.kind == span.state and span.status.part is Part.GUEST:  # The existing label lists all affected guests.
        return shown
    elif span.row.has_separate_timer:
        label = create_label(span.state, Tone.PROBLEM, *list_labels(span, name_nodes, scene.now_ns))
    else:
        label = label_span(scene.state, span, scene.now_ns)
    if span.status.part is not Part.GUEST:
        return label
    guest = format_guest(span.status.name)
    named = label.add_prefix(f"{guest} ")
    # This position shows each guest in turn as HA recovers it.
    short = (guest,) if span.row.is_moment else label.wordings
    return label._replace(wordings=named.wordings + short)

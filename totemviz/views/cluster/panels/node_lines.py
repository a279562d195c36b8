"""The lines of a table that has one line per node. If they don't fit, nodes that look the same share a line."""

from collections.abc import Hashable, Mapping, Sequence
from typing import NamedTuple

from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_nodes
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_fitting_wording


class NodeLine(NamedTuple):
    """The nodes in one line. If `are_alike` is false, the line only counts nodes for which there was no room."""

    nodeids: tuple[int, ...]
    are_alike: bool = True


def group_nodes(contents: Mapping[int, Hashable], line_count: int) -> list[NodeLine]:
    """Distribute nodes over at most `line_count` lines. `contents` has what the table shows, by node ID."""
    if len(contents) <= line_count:
        return [NodeLine((nodeid,)) for nodeid in contents]
    groups: dict[Hashable, list[int]] = {}
    for nodeid, content in contents.items():
        groups.setdefault(content, []).append(nodeid)
    lines = [NodeLine(tuple(nodeids)) for nodeids in groups.values()]
    if len(lines) <= line_count:
        return lines
    shown_count = line_count - 1  # The last line shows the number of remaining nodes.
    hidden = tuple(nodeid for line in lines[shown_count:] for nodeid in line.nodeids)
    return [*lines[:shown_count], NodeLine(hidden, are_alike=False)]


def draw_node_names(canvas: Canvas, scene: ClusterScene, lines: Sequence[NodeLine], region: Region) -> None:
    """Draw the names of each line's nodes in `region`.

    Nodes without power are dimmed and marked, because their line shows the past.
    """
    for y, (nodeids, are_alike) in enumerate(lines, region.y):
        if not are_alike:
            canvas.put(region.x, y, f"{len(nodeids)} more", Tone.FAINT)
            continue
        wordings = [format_nodes(scene.state, nodeids)]
        if len(nodeids) > 1:
            wordings.append(format_count(len(nodeids), "node"))
        name = choose_fitting_wording(region.width, *wordings)
        if all(scene.nodes[nodeid].is_offline for nodeid in nodeids):
            canvas.put(region.x, y, choose_fitting_wording(region.width, f"{name} off", name), Tone.FAINT)
        else:
            canvas.put(region.x, y, name, Tone.HEAD, bold=True)

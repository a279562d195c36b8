"""The building blocks of the Cluster view: the rows of a card, and the panels under the cards.

`contents` lists the rows and panels that exist.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import HUES, TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label

FULL_CARD_WIDTH = 35
"""From this width on, a card has room for the long wordings and for the names of all stages."""

BRANCH_INDENT = 2
"""The indentation of the config.db rows, in columns. It leaves room for the line from pmxcfs to its clients."""


class Space(NamedTuple):
    """A request for `height` lines, which are granted together or not at all.

    A `priority` of 0 is required. If the screen is too small, the highest numbers are dropped first.
    """

    priority: int
    height: int = 1


class Column(NamedTuple):
    """The form that a row takes in a cluster whose cards don't fit, where each node gets one line.

    Attributes:
        name: The heading.
        width: The minimum width, in cells.
        rank: Columns with a lower rank get their space first, after those that show a problem.
        label: Returns what the column shows for a node. If that is `NO_LABEL` for all nodes, the column is hidden.
        term: The glossary entry that explains the column, if it isn't `name`.
    """

    name: str
    width: int
    rank: int
    label: Callable[[ClusterScene, NodeScene], Label]
    term: str = ""


@dataclass(frozen=True, eq=False)
class CardRow:
    """A horizontal section of a card, such as the watchdog. It has the same vertical position on all cards.

    Attributes:
        layers: The layers that must all be visible for the row to be shown.
        spaces: The row's height requirements. The first entry is the minimum, and each further entry adds lines.
        draw: Draws the row on one card, in the lines from `card.y` to `card.y + card.height`.
        column: The row's compact form, or None if it has none.
        unless: A layer that hides this row because another row then shows the same content, or None.
    """

    layers: set[Layer]
    spaces: Sequence[Space]
    draw: Callable[[Card], None]
    column: Column | None = None
    unless: Layer | None = None


@dataclass(frozen=True, eq=False)
class Panel:
    """A drawing below the cards that spans their full width, such as the order log.

    Attributes:
        layers: If any of these layers is visible, space is reserved for the panel, even while it is empty.
        measure: Returns the panel's height requirements for a given number of nodes.
        draw: Draws the panel in its allocated region.
    """

    layers: set[Layer]
    measure: Callable[[int], Sequence[Space]]
    draw: Callable[[Canvas, ClusterScene, Region], None]


def draw_timeout_bar(canvas: Canvas, timeout: Label, line: Region) -> None:
    """Draw a bar in `line` that shrinks as a node's timeout approaches. If `timeout` is `NO_LABEL`, draw nothing."""
    if timeout.share is None:
        return
    length = round(line.width * (1 - timeout.share))
    stroke, tone = ("─", Tone.LINE) if timeout.tone is Tone.FAINT else ("━", timeout.tone)
    end = canvas.put(line.x, line.y, stroke * length, tone)
    canvas.put(end, line.y, "┄" * (line.width - length), Tone.LINE)
    canvas.hotspots.append(timeout.create_hotspot(line))


class Card:
    """A node card that is being drawn, with methods that give all rows a consistent look.

    Only the layer that acts or causes a problem has a solid color. Layers that a problem affects are tinted, and the
    rest are gray. A red arrow means "waits for", so following the arrows leads to the cause.

    Attributes:
        frame: The whole card, including its border if it has one.
        x: The first column inside the border.
        width: The number of columns inside the border.
        y: The first line of the row that is being drawn.
        height: The number of lines allocated to this row.
        rows: The lines of each row that the card shows.
        has_neighbors: Whether the cards of all nodes are side by side, so that a row can compare them.
        has_highlight: Whether a row has drawn the highlight of the current step.
    """

    def __init__(
        self,
        canvas: Canvas,
        scene: ClusterScene,
        node: NodeScene,
        frame: Region,
        rows: Mapping[CardRow, range],
        has_neighbors: bool,
    ) -> None:
        self.has_neighbors = has_neighbors
        self.has_highlight = False
        self.canvas = canvas
        self.scene = scene
        self.node = node
        self.frame = frame
        self.rows = rows
        inset = 1 if canvas.flat else 0
        self.x = frame.x + inset
        self.width = frame.width - 2 * inset
        self.y = frame.y
        self.height = 1

    @property
    def right(self) -> int:
        """The column after the last one inside the border."""
        return self.x + self.width

    def choose_background(self, state: Label) -> Paint:
        """Return the background of a layer whose status is `state`."""
        if state.tone in (Tone.PROBLEM, Tone.MEMBERSHIP) or state.solid or state.kind == "client_waits":
            return Blend(Tone.PAGE, state.tone, TINT)
        return Tone.BOX if self.node.is_offline else Tone.BLOCK

    def fill(self, state: Label) -> None:
        """Give all lines of the row the background of a layer whose status is `state`."""
        self.canvas.shade(self.x, self.y, self.width, self.height, self.choose_background(state))

    def put_header(self, name: str, state: Label, *, term: str = "") -> range:
        """Draw a line with `name` on the left and `state` on the right, and return the free columns between them.

        `term` is the glossary entry for the tooltip, if that isn't `name`.
        """
        canvas = self.canvas
        self.has_highlight |= state.is_highlight
        is_urgent = state.is_highlight or state.tone in (Tone.PROBLEM, Tone.MEMBERSHIP)
        if is_urgent and len(name) + len(state.wordings[-1]) >= self.width:
            term = term or name
            name = ""
        room = self.width - len(name) - 1
        # Drop the margins if the label doesn't fit between them.
        margin = 1 if choose_label(state.wordings, room - 2) or not state.wordings[-1] else 0
        text = state.fit(room - 2 * margin)
        if state.solid:
            content = name + text.rjust(self.width - len(name) - 2 * margin)
            canvas.put(self.x, self.y, content.center(self.width), Tone.INK, state.tone, bold=True)
        else:
            canvas.fill(Region(self.x, self.y, self.width, 1), self.choose_background(state))
            color = Tone.FAINT if self.node.is_offline else Tone.HEAD if state.tone in HUES else Tone.DIM
            canvas.put(self.x + margin, self.y, name, color, bold=color is Tone.HEAD)
            canvas.put_right(self.x + self.width - margin, self.y, text, state.tone, bold=state.tone is Tone.PROBLEM)
        canvas.explain(self.x, self.y, self.width, term or name)
        if state.tooltip:
            canvas.hotspots.append(state.create_hotspot(Region(self.x + len(name) + 1, self.y, room, 1)))
        return range(self.x + len(name) + 2, self.x + self.width - len(text) - 1 - bool(text))

    def put_line(self, label: Label, state: Label, term: str = "", *, indent: int = 0) -> None:
        """Draw `label` in a line of a layer whose status is `state`. `term` is the glossary entry for the tooltip."""
        x = self.x + indent
        y = self.y
        width = self.width - indent
        self.canvas.shade(x, y, width, 1, self.choose_background(state))
        self.has_highlight |= label.is_highlight
        if label.is_highlight or (label.solid and indent):
            self.canvas.put_chip(x, y, label.fit(width - 2).ljust(width - 2), label.tone)
        else:
            self.canvas.put(x + 1, y, label.fit(width - 2), label.tone, bold=label.tone is Tone.PROBLEM)
        if term:
            self.canvas.explain(x, y, width, term)

    def put_rail(self) -> None:
        """Draw the current row's part of the vertical line from pmxcfs to its client, highlighted if it is in use."""
        # Highlight the line only if the FUSE row is there to explain why.
        has_fuse_row = any(Layer.FUSE in row.layers for row in self.rows)
        fuse = self.node.fuse if has_fuse_row else NO_LABEL
        stroke, tone = ("┃", fuse.tone) if fuse else ("│", Tone.LINE)
        has_client = Layer.CLIENT in self.scene.layers and (self.node.client.state or self.scene.is_lesson)
        if (fuse or has_client) and not self.node.is_offline:
            for y in range(self.y, self.y + self.height):
                self.canvas.put(self.x + 1, y, stroke, tone)

    def put_connector(self, label: Label, term: str) -> int:
        """Draw a label between two layers, and return the column after it.

        `term` names the tooltip's glossary entry.
        """
        text = label.fit(self.width - 2)
        self.has_highlight |= label.is_highlight
        self.canvas.explain(self.x + 1, self.y, len(text), term)
        if not text:
            return self.x
        if label.solid:
            return self.canvas.put_chip(self.x, self.y, text, label.tone)
        return self.canvas.put(self.x + 1, self.y, text, label.tone, bold=label.tone is Tone.PROBLEM)

"""The row of tiles in the Timeline view, with arrows from causes to effects.

An arc is an arrow that passes over another tile.
"""

from dataclasses import dataclass
from typing import NamedTuple

from rich.cells import cell_len

from totemviz.model.tiles import MAX_MAIN_TILES, Edge, Tile
from totemviz.views.drawing.canvas import Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import truncate
from totemviz.views.timeline.run_canvas import FADED_SHARE, RunCanvas, choose_tone, tint

FULL_HEIGHT = 3
"""The height of a tile that shows its time. A shorter tile shows only its text and number."""

MAX_TEXT_WIDTH = 28
_ARROWS = {1: "▸", 2: "─▶", 3: " ▶"}
"""The arrow between two tiles, keyed by the width of the gap."""

# The color intensities of a tile's background, from 0 to 1.
_TILE_SHARE = 0.26
_ACTION_SHARE = 0.15
_SELECTION_BOOST = 0.16
_FUTURE_NUMBER_SHARE = 0.2


class Spacing(NamedTuple):
    """The number of blank columns inside a tile and between tiles."""

    padding: int
    gap: int


@dataclass(eq=False)
class TileBox:
    """The layout of a tile that starts at canvas column `x`.

    The tile's number is drawn before the last of its `lines`.
    """

    tile: Tile
    lines: list[str]
    x: int = 0
    padding: int = 0

    @property
    def width(self) -> int:
        """The number of columns."""
        *upper, last = self.lines
        numbered_width = cell_len(f"{self.tile.number} {last}") + min(1, self.padding)
        return max(numbered_width, *(cell_len(line) + self.padding for line in upper))

    @property
    def right(self) -> int:
        """The canvas column after the tile."""
        return self.x + self.width


class _Arrow(NamedTuple):
    cause: TileBox
    effect: TileBox


def choose_tile_tone(tile: Tile) -> Tone:
    """Return the color of a tile."""
    if tile.is_too_late:
        return Tone.DIM
    return Tone.SUCCESS if tile.edge is Edge.END else choose_tone(tile.span)


def format_tile_time(surface: RunCanvas, tile: Tile, preposition: str = "") -> str:
    """Return a tile's time, which is absolute for the fault (`5.0 s`) and relative for other tiles (`+60.0 s`).

    If the times of the tile's nodes differ, the result is a range. `preposition` precedes the exact time of a fault.
    """
    mark = "≈ " if surface.history.timeline[tile.event_id].inferred else ""
    is_first = tile.number <= 1
    if not is_first or surface.run.fault is not None:
        return mark + surface.format_delay(tile.time_ns, tile.spread_ns)
    return (mark or preposition) + surface.format_time(tile.time_ns, tile.spread_ns)


def format_repeats(tile: Tile) -> str:
    """Return a suffix such as ` ×3` for a step that happened more than once, or else ""."""
    return f" ×{tile.count}" if tile.count > 1 else ""


def draw_number(surface: RunCanvas, x: int, y: int, tile: Tile) -> None:
    """Draw a tile's number at (`x`, `y`) in the tile's color. Clicking the number selects the tile."""
    tone = choose_tile_tone(tile)
    if tile.time_ns > surface.cursor_ns:
        end = surface.canvas.put(x, y, str(tile.number), tone, tint(tone, _FUTURE_NUMBER_SHARE), bold=True)
    else:
        end = surface.canvas.put(x, y, str(tile.number), Tone.INK, tone, bold=True)
    add_hotspot(surface, Region(x, y, end - x, 1), tile)


def add_hotspot(surface: RunCanvas, region: Region, tile: Tile) -> None:
    """Give a region the tooltip of a tile, and let a click on it select the tile."""
    lines = [f"{surface.history.describe(tile)} at {surface.format_time(tile.time_ns, tile.spread_ns)}"]
    if tile.edge is Edge.START:
        lines.append(tile.span.row.meaning)
    axis_ns = tile.time_ns - surface.run.origin_ns
    event_id = tile.event_id if surface.has_cursor else -1
    surface.canvas.hotspots.append(Hotspot(region, tooltip="\n".join(lines), time_ns=axis_ns, event_id=event_id))


class TileRow:
    """A row with as many of a run's most important tiles as fit. Each tile is `height` rows tall.

    Attributes:
        boxes: The tiles from left to right.
        arcs: The arrows that pass over another tile, in the row above the tiles.
    """

    box_type = TileBox
    spacings: tuple[Spacing, ...] = (
        Spacing(2, gap=3),
        Spacing(2, gap=2),
        Spacing(2, gap=1),
        Spacing(1, gap=1),
        Spacing(0, gap=1),
    )
    """The possible spacings, from widest to narrowest."""
    margin = 0
    """The columns to keep free at the left edge."""

    def __init__(self, surface: RunCanvas, height: int) -> None:
        self._surface = surface
        self._height = height
        self._room = surface.canvas.width - self.margin
        self.boxes = sorted(self._select(), key=lambda box: box.tile.number)
        self._arrange()
        by_tile = {box.tile: box for box in self.boxes}
        arrows = surface.incident.list_arrows(by_tile) if by_tile else []
        self._arrows = [_Arrow(by_tile[cause], by_tile[effect]) for cause, effect in arrows]
        self.arcs = self._list_arcs()

    def _select(self) -> list[TileBox]:
        """Return as many tiles as fit. The tile at the cursor displaces the least important one if necessary."""
        ranking = self._surface.scene.rank_tiles(self._surface.run)
        selected = [tile for tile in ranking if tile is self._surface.scene.selected_tile]
        ranking = selected + [tile for tile in ranking if tile is not self._surface.scene.selected_tile]
        boxes = [self._create_box(tile) for tile in ranking[:MAX_MAIN_TILES]]
        while len(boxes) > 1 and _measure_row(boxes, gap=1) > self._room:
            boxes.pop()
        return boxes

    def _create_box(self, tile: Tile) -> TileBox:
        history = self._surface.history
        subject, verb = tile.describe(history.abbreviate_nodes, history.end_ns)
        if len(subject) == 1:  # A node's letter alone would be unclear.
            subject = f"node {subject}"
        lines = [truncate(subject, MAX_TEXT_WIDTH), truncate(verb, MAX_TEXT_WIDTH) + format_repeats(tile)]
        if self._height >= FULL_HEIGHT:
            lines.append(format_tile_time(self._surface, tile, preposition="at "))
        narrowest = self.spacings[-1]
        return self.box_type(tile, lines, padding=narrowest.padding)

    def _arrange(self) -> None:
        """Place the tiles side by side with the widest spacing that fits."""
        if not self.boxes:
            return
        for padding, gap in self.spacings:
            for box in self.boxes:
                box.padding = padding
            spare = self._room - _measure_row(self.boxes, gap)
            if spare >= 0:
                break
        x = self._choose_left(spare)
        for box in self.boxes:
            box.x = x
            x = box.right + gap

    def _choose_left(self, spare: int) -> int:
        """Return the first tile's column, which is as close to the tile's time on the axis as `spare` columns allow."""
        first = self.boxes[0]
        time_x = self._surface.left + self._surface.to_column(first.tile.time_ns)
        return max(0, min(time_x - first.width // 2, spare - 1))

    def _get_arrow_row(self) -> int:
        """Return the row for the arrows between adjacent tiles, relative to the top of the tiles."""
        return self._height - 2

    def _are_adjacent(self, cause: TileBox, effect: TileBox) -> bool:
        return self.boxes.index(effect) == self.boxes.index(cause) + 1

    def _list_arcs(self) -> list[_Arrow]:
        """Return the long arrows that fit in one row. Two arrows can share it if they have an end in common."""
        ranking = self._surface.incident.ranking
        drawn: list[_Arrow] = []
        for cause, effect in sorted(self._arrows, key=lambda arrow: ranking.index(arrow.effect.tile)):
            overlapping = [(start, end) for start, end in drawn if start.x < effect.x and cause.x < end.x]
            is_readable = all(start is cause or end is effect for start, end in overlapping)
            if is_readable and not self._are_adjacent(cause, effect):
                drawn.append(_Arrow(cause, effect))
        return drawn

    def draw(self, top: int) -> None:
        """Draw the tiles and the arrows between neighbors, from the canvas row `top`."""
        for box in self.boxes:
            self._draw_tile(box, top)
        for cause, effect in self._arrows:
            if self._are_adjacent(cause, effect):
                arrow = _ARROWS[effect.x - cause.right]
                self._surface.canvas.put(cause.right, top + self._get_arrow_row(), arrow, Tone.DIM)

    def draw_arcs(self, y: int) -> None:
        """Draw the arrows that pass over other tiles in the canvas row `y`."""
        longest_first = sorted(self.arcs, key=lambda arc: arc.effect.x - arc.cause.x, reverse=True)
        for cause, effect in longest_first:
            start = cause.right - len("╭─")
            self._surface.canvas.put(start, y, f"╭{'─' * (effect.x - start)}▼", Tone.DIM)

    def _draw_tile(self, box: TileBox, top: int) -> None:
        surface = self._surface
        canvas = surface.canvas
        tile = box.tile
        tone = choose_tile_tone(tile)
        is_future = tile.time_ns > surface.cursor_ns
        is_selected = tile is surface.scene.selected_tile
        share = _ACTION_SHARE if tile.is_action else _TILE_SHARE
        if is_selected:
            share += _SELECTION_BOOST
        region = Region(box.x, top, box.width, self._height)
        canvas.fill(region, tint(tone, share * FADED_SHARE if is_future else share))
        add_hotspot(surface, region, tile)

        *upper, last = box.lines
        indent = min(1, box.padding)
        for y, line in enumerate(upper, top):
            if canvas.flat:  # Without a background color, a bar marks the left edge.
                canvas.put(box.x + indent - 1, y, "█" if is_selected else "┃", tone)
            canvas.put(box.x + indent, y, line, Tone.TEXT if is_future else Tone.HEAD, bold=not is_future)
        canvas.put_right(box.right - indent, region.bottom - 1, last, tone)
        draw_number(surface, box.x, region.bottom - 1, tile)


def _measure_row(boxes: list[TileBox], gap: int) -> int:
    return sum(box.width + gap for box in boxes) - gap

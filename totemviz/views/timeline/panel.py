"""The panel for one run in the Timeline view. From top to bottom, it contains the title, tiles, lanes, and plots."""

from functools import cache, partial
from itertools import groupby
from typing import NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.tiles import Tile
from totemviz.short_names import shorten_names
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import truncate
from totemviz.views.timeline.connectors import Connector, draw_connectors
from totemviz.views.timeline.detail_level import DetailLevel
from totemviz.views.timeline.domino_row import DominoRow
from totemviz.views.timeline.lane_painter import draw_lane, draw_lane_labels
from totemviz.views.timeline.lanes import Lane, get_lane_key, list_lanes, list_marked_spans
from totemviz.views.timeline.plots import TokenPlot, choose_plots, draw_plot
from totemviz.views.timeline.run_canvas import RunCanvas
from totemviz.views.timeline.tile_row import TileRow, choose_tile_tone, draw_number
from totemviz.views.timeline.title import draw_title

NAME_WIDTH = 13
"""The columns for the name of a lane or a plot, with its margins."""

MAX_NUMBER_SHIFT = 4
"""The number of columns by which a number in a lane can move to the right of its time, to avoid other numbers."""

_LOWER_PARTS = (Part.MEMBERSHIP, Part.GUEST)
"""The lanes that show consequences for the whole cluster, and are therefore below the plots."""

_YIELDS_TO_CURSOR = " ─╌┊▏▁▂▒░"
"""The characters that the cursor's line can cover."""


class _Rows(NamedTuple):
    """The canvas rows at which the parts of a panel begin, and the row after its end."""

    tiles: int
    body: int
    lanes: dict[Lane, int]
    token_plot: int | None
    plots: range
    end: int


class Panel:
    """Draws one run on its drawing area. Call `measure` to find a level of detail that fits, and then call `draw`."""

    def __init__(self, surface: RunCanvas) -> None:
        self.surface = surface
        is_visible = surface.column_count > 0
        token_waits = surface.history.series.token_waits
        self._has_token_plot = is_visible and token_waits.get_peak(surface.start_ns, surface.end_ns) > 0
        shows_lanes = surface.scene.shows_lanes
        self._plots = choose_plots(surface) if shows_lanes else []
        self._lanes = list_lanes(surface, has_token_plot=self._has_token_plot) if shows_lanes else []
        # `measure` is called for many levels of detail, so the layouts are cached by tile height and by lane count.
        row_type = TileRow if shows_lanes else DominoRow
        self._get_tiles = cache(partial(row_type, surface))
        self._get_groups = cache(self._group_lanes)

    def measure(self, detail: DetailLevel) -> int:
        """Return the number of rows that the panel needs at a level of detail."""
        return self._assign_rows(0, detail).end

    def _group_lanes(self, count: int) -> tuple[list[list[Lane]], list[Lane]]:
        """Return the most important lanes: those above the plots, grouped by their nodes, and those below."""
        lanes = sorted(self._lanes[:count], key=lambda lane: list(Part).index(lane.part))
        node_order = [lane.nodes for lane in lanes]
        upper = [lane for lane in lanes if lane.part not in _LOWER_PARTS]
        upper.sort(key=lambda lane: node_order.index(lane.nodes))
        groups = [list(group) for _, group in groupby(upper, lambda lane: lane.nodes)]
        return groups, [lane for lane in lanes if lane.part in _LOWER_PARTS]

    def _assign_rows(self, top: int, detail: DetailLevel) -> _Rows:
        tiles = self._get_tiles(detail.tile_height)
        arc_height = detail.arc_height if tiles.arcs else 0
        below_title_y = top + 1
        tiles_y = below_title_y + max(detail.section_gap, arc_height)
        y = tiles_y
        if tiles.boxes:
            y += detail.tile_height + detail.connector_height
        body_y = y

        groups, lower = self._get_groups(min(detail.lane_count, len(self._lanes)))
        lane_rows = {}
        for group in groups:
            for lane in group:
                lane_rows[lane] = y
                y += 1 + detail.lane_gap
            y += max(0, detail.section_gap - detail.lane_gap)
        token_y = None
        if self._has_token_plot and detail.token_height:
            token_y = y
            y += detail.token_height + detail.section_gap
        pitch = detail.plot_height + detail.section_gap
        plot_rows = range(y, y + pitch * min(detail.plot_count, len(self._plots)), pitch)
        y = plot_rows.stop
        for lane in lower:
            lane_rows[lane] = y
            y += 1 + detail.lane_gap
        last_gap = detail.lane_gap if lower else detail.section_gap
        return _Rows(tiles_y, body_y, lane_rows, token_y, plot_rows, max(body_y, y - last_gap))

    def draw(self, top: int, detail: DetailLevel) -> None:
        """Draw the run at a level of detail, from the canvas row `top`."""
        surface = self.surface
        rows = self._assign_rows(top, detail)
        tiles = self._get_tiles(detail.tile_height)
        surface.canvas.fill(Region(0, top, surface.canvas.width, rows.end - top), Tone.BOX)
        draw_title(surface, top, [box.tile for box in tiles.boxes])
        tiles.draw(rows.tiles)
        if detail.arc_height:
            tiles.draw_arcs(rows.tiles - 1)

        self._draw_lanes(rows)
        for plot, y in zip(self._plots, rows.plots, strict=False):
            draw_plot(surface, y, detail.plot_height, plot)
        token_plot = None
        if rows.token_plot is not None:
            token_plot = TokenPlot(surface, rows.token_plot, detail.token_height)
            token_plot.draw()

        connectors = self._draw_numbers(tiles, rows, token_plot) if surface.scene.shows_lanes else []
        for lane, y in rows.lanes.items():
            draw_lane_labels(surface, y, lane)
        if token_plot is not None:
            token_plot.draw_labels()
        if detail.connector_height:
            draw_connectors(surface, rows.tiles + detail.tile_height, detail.connector_height, connectors)
        self._draw_cursor(rows)

    def _draw_lanes(self, rows: _Rows) -> None:
        surface = self.surface
        width = surface.left - NAME_WIDTH - 1
        previous_nodes = None
        for lane, y in rows.lanes.items():
            if lane.nodes != previous_nodes or lane.part in _LOWER_PARTS:
                names = surface.history.abbreviate_nodes(lane.nodes, width)
                if not names and lane.part is not Part.GUEST:
                    names = "all"
                names = shorten_names(surface.history.names.values(), width).get(names, names)
                surface.canvas.put(1, y, truncate(names, width), Tone.HEAD, bold=True)
            previous_nodes = lane.nodes
            draw_lane(surface, y, lane)

    def _draw_numbers(self, tiles: TileRow, rows: _Rows, token_plot: TokenPlot | None) -> list[Connector]:
        """Put the number of each tile in its lane, and return the lines that connect the tiles with these numbers."""
        surface = self.surface
        connectors = []
        for box in tiles.boxes:
            tile = box.tile
            time_x = surface.left + surface.to_column(tile.time_ns)
            y = _find_row(tile, rows, token_plot)
            if y is None or not surface.left <= time_x < surface.canvas.width - 1:
                continue
            tile_x = min(max(time_x, box.x), box.right - 1)
            connectors.append(Connector(tile_x, time_x, y, choose_tile_tone(tile)))
            for x in range(time_x, time_x + MAX_NUMBER_SHIFT + 1):
                last_digit_x = x + len(str(tile.number)) - 1
                if surface.is_clear(x, y) and surface.is_clear(last_digit_x, y):
                    draw_number(surface, x, y, tile)
                    break
        return connectors

    def _draw_cursor(self, rows: _Rows) -> None:
        """Draw a vertical line that gives way to text."""
        surface = self.surface
        if not 0 <= surface.cursor_column < surface.axis.width:
            return
        x = surface.left + surface.cursor_column
        for y in range(rows.body, rows.end):
            if surface.canvas.get_character(x, y) in _YIELDS_TO_CURSOR and surface.is_clear(x, y):
                surface.canvas.put(x, y, "│", Tone.HEAD)


def _find_row(tile: Tile, rows: _Rows, token_plot: TokenPlot | None) -> int | None:
    """Return the canvas row of the lane or the plot in which a tile is marked, or None if that isn't shown."""
    spans = list_marked_spans(tile)
    if not spans:
        return None
    key = get_lane_key(spans[0])
    # The token keeps circulating during a synchronization, so its plot doesn't show that wait.
    is_token_wait = key.part is Part.TOKEN and spans[0].state is not State.SERVICES_SYNCING
    if is_token_wait and token_plot is not None:
        return token_plot.find_y(tile.time_ns)
    return next((y for lane, y in rows.lanes.items() if key in lane.keys), None)

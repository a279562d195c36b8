"""Draws the order log, which shows what each node has delivered, with one column per message or configuration.

A configuration is corosync's notification of a new membership. A membership change delivers a transitional
configuration and then a regular one. An edit is a message that changes a file in /etc/pve. The log omits routine
messages, picks the most informative columns, and marks omissions with `⋯`. It is drawn either as a separate table or as
an extension of the rack.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from rich.cells import cell_len

from totemviz.model.narration.formatting import format_node, shorten_seq
from totemviz.model.narration.message_text import describe_message, label_message
from totemviz.model.state.records.deliveries import Configuration, Message
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.sanitize import escape_controls
from totemviz.views.cluster.label_row import PADDING
from totemviz.views.cluster.panels.node_lines import draw_node_names, group_nodes
from totemviz.views.cluster.panels.panel import Panel
from totemviz.views.cluster.queries.order_blocks import OrderBlock, list_order_blocks
from totemviz.views.cluster.queries.order_table import (
    Absence,
    Item,
    OrderTable,
    find_rejected_packets,
    summarize_order_inputs,
)
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.value_labels import find_displayed_loss, list_line_wordings
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import choose_fitting_wording, fit_text

_TITLE = "Order"
_MAX_CONTENT_WIDTH = 15
_MIN_CELL_WIDTH = 13
_MAX_NAME_WIDTH = 12
_MAX_SENDER_WIDTH = 8
_MAX_MEMBERS_WIDTH = 16
_MAX_EDITS = 6
_NAME_SLACK = 3
_COLUMN_GAP = 1
_CONFIGURATIONS_PER_MEMBERSHIP = 2
_HIGHLIGHT_TINT = 0.28
_EDIT_TINT = 0.1
_ORDINALS = {1: "1st", 2: "2nd", 3: "3rd"}
_SKIP = "⋯ "
_SKIP_TO_NEW_MEMBERSHIP = "⋯ new membership "
_SKIP_TO_OTHER_PARTITION = "⋯ other partition "
"""Memberships without a common node have no common order, so the later column might have come first."""

_ABSENCES = {
    Absence.NOT_A_MEMBER: (Tone.FAINT, ("–",)),
    Absence.ON_ITS_WAY: (Tone.FAINT, ("◌ on its way",)),
    Absence.MISSING: (Tone.PROBLEM, ("✕ missing",)),
    Absence.RECEIVED: (Tone.DIM, ("◌ received",)),
    Absence.HELD_BACK: (Tone.DATA, ("◌ held back",)),
    Absence.NEVER: (Tone.PROBLEM, ("✕ not delivered", "✕ missed")),
    Absence.UNKNOWN: (Tone.FAINT, ("? unconfirmed", "? unknown")),
    Absence.NOT_APPLIED: (Tone.DIM, ("not applied",)),
    Absence.COPIED: (Tone.DIM, ("copied later",)),
    Absence.OVERWRITTEN: (Tone.DIM, ("overwritten",)),
}


class _PictureKey(NamedTuple):
    """The cache key for a rendered log. The fields are used only for comparison."""

    block: OrderBlock
    size: tuple[int, int]
    rows: dict[int, int]
    is_flat: bool
    layers: frozenset[Layer]
    missing_rules: object
    deliveries: object
    watched_line: object
    lost_write: object
    sender_tones: dict[int, Tone]
    node_names: list[str]
    offline_flags: list[bool]


_recent_pictures: deque[tuple[_PictureKey, Canvas]] = deque(maxlen=4)
"""Rendered logs are cached, because the log takes a third of the frame time and most steps only move the token."""


class _Column(NamedTuple):
    """The column for a message or configuration. `skip` is the marker for any items omitted before it, or ""."""

    item: Item
    x: int
    width: int
    skip: str

    @property
    def end(self) -> int:
        """The first cell after the column and its gap."""
        return self.x + self.width + _COLUMN_GAP


def _draw(canvas: Canvas, scene: ClusterScene, region: Region, rows: Mapping[int, int] | None = None) -> None:
    """Draw the order log as a table. If `rows` maps node IDs to rows, draw each node's entries in its row."""
    own_rows = {nodeid: y - region.y for nodeid, y in (rows or {}).items()}
    # The log follows the history of the largest partition, but has a line for every node.
    largest = max(list_order_blocks(scene.state), key=lambda block: len(block.nodeids))
    block = largest._replace(nodeids=tuple(sorted(scene.nodes)))
    key = _PictureKey(
        block=block,
        size=region.size,
        rows=own_rows,
        is_flat=canvas.flat,
        layers=scene.layers,
        missing_rules=scene.state.missing_rules,
        deliveries=summarize_order_inputs(scene.state),
        watched_line=scene.watched,
        lost_write=find_displayed_loss(scene.state),
        sender_tones=scene.sender_tones,
        node_names=[node.short_name for node in scene.nodes.values()],
        offline_flags=[node.is_offline for node in scene.nodes.values()],
    )
    picture = next((picture for cached_key, picture in _recent_pictures if cached_key == key), None)
    if picture is None:
        picture = Canvas(*region.size, flat=canvas.flat)
        picture.shade(0, 0, *region.size, Tone.BOX)
        painter = _LogPainter(picture, scene, block)
        if own_rows:
            painter.draw_beside_rack(own_rows)
        else:
            painter.draw_table()
        _recent_pictures.appendleft((key, picture))
    canvas.paste(picture, *region.offset)


def _has_wrong_heading(items: list[Item]) -> bool:
    """Return whether a message would follow the regular configuration of another membership, and seem to be from it."""
    heading = None
    for item in items:
        if isinstance(item, Configuration):
            if not item.is_transitional:
                heading = item.membership
        elif heading is not None and item.membership != heading:
            return True
    return False


class _LogPainter:
    """Draws the deliveries in `block` on a separate canvas.

    If the delivery order can differ between nodes, the headings are positions, such as "1st", not sequence numbers.
    """

    def __init__(self, canvas: Canvas, scene: ClusterScene, block: OrderBlock) -> None:
        self._canvas = canvas
        self._scene = scene
        self._state = scene.state
        self._block = block
        self._line_count = canvas.height - 1
        self._max_content_width = _MAX_CONTENT_WIDTH
        self._table = OrderTable(scene.state, block)
        self._shows_positions = ProtocolRule.TOTAL_ORDER in scene.state.missing_rules or scene.state.deliveries.conflict
        self._wordings: dict[Message, tuple[str, ...]] = {}
        self._rejected_packets = find_rejected_packets(scene.state)
        self._lost_message_key = None
        if lost := find_displayed_loss(scene.state):
            self._lost_message_key = lost.membership, scene.state.writes[lost.write].changes[lost.change].seq

    def draw_beside_rack(self, rows: Mapping[int, int]) -> None:
        canvas = self._canvas
        heading_y = min(rows.values()) - 1
        canvas.put(1, heading_y - 1, f"{_TITLE} of delivery", Tone.DIM)
        canvas.hotspots.append(Hotspot(Region(0, 0, canvas.width, canvas.height), "total order"))
        max_column_width = canvas.width // 2 - _COLUMN_GAP  # Two columns must fit.
        self._max_content_width = min(_MAX_CONTENT_WIDTH, max_column_width - len(" A ") - PADDING)
        self._draw_columns(self._place_columns(0), heading_y, rows)

    def draw_table(self) -> None:
        canvas = self._canvas
        nodeids = self._block.nodeids
        canvas.put(1, 0, _TITLE, Tone.DIM)
        canvas.explain(0, 0, canvas.width, "total order")
        longest_name = max(cell_len(self._scene.nodes[nodeid].short_name) for nodeid in nodeids)
        name_width = _MAX_NAME_WIDTH
        if self._line_count >= len(nodeids):  # No line has to list several nodes.
            name_width = min(_MAX_NAME_WIDTH, max(len(_TITLE), longest_name + _NAME_SLACK))
        columns = self._place_columns(name_width + PADDING)
        nodes = self._scene.nodes
        contents = {nodeid: (*self._list_cells(nodeid, columns), nodes[nodeid].is_offline) for nodeid in nodeids}
        lines = group_nodes(contents, self._line_count)
        draw_node_names(canvas, self._scene, lines, Region(1, 1, name_width, len(lines)))
        rows = {line.nodeids[0]: y for y, line in enumerate(lines, 1) if line.are_alike}
        self._draw_columns(columns, 0, rows)

    def _list_cells(self, nodeid: int, columns: list[_Column]) -> list[Item | Absence]:
        return [self._table.get_outcome(nodeid, column.item) for column in columns]

    def _draw_columns(self, columns: list[_Column], heading_y: int, rows: Mapping[int, int]) -> None:
        messages = [column.item for column in columns if isinstance(column.item, Message)]
        for column in columns:
            self._draw_heading(column, heading_y, messages)
        for nodeid, y in rows.items():
            cells = self._list_cells(nodeid, columns)
            if self._shows_positions:  # Pending messages go last, because the delivered ones have overtaken them.
                pending = [cell for cell in cells if cell in (Absence.ON_ITS_WAY, Absence.MISSING)]
                cells = [cell for cell in cells if cell not in pending] + pending
            for column, cell in zip(columns, cells, strict=True):
                self._draw_cell(cell, column, y, nodeid)

    # Choosing the columns

    def _rank_columns(self) -> Iterator[Item]:
        """Yield the columns from most to least informative. A column can appear more than once."""
        newest_first = self._table.columns[::-1]
        messages = [item for item in newest_first if isinstance(item, Message)]
        edits = [message for message in messages if message.file_changes]
        if oldest_missed := next(filter(self._is_missed, reversed(messages)), None):
            yield oldest_missed
        yield from (edit for edit in edits if (edit.membership, edit.seq) == self._lost_message_key)
        if conflict := self._state.deliveries.conflict:
            yield from (item for item in (conflict.message, conflict.other) if item in messages)
        if edits:
            newest_edit, *older_edits = edits
            yield newest_edit
            # Keep the previous edit too, so that the columns don't shift just as recovery fills a gap.
            if older_edits and self._is_from_earlier_membership(newest_edit):
                yield older_edits[0]
        yield from self._list_configurations()
        yield from edits[:_MAX_EDITS]

    def _is_from_earlier_membership(self, edit: Message) -> bool:
        """Return whether an edit is from an earlier membership and the configurations layer is hidden."""
        return edit.membership != self._block.membership and Layer.CONFIGURATIONS not in self._scene.layers

    def _list_configurations(self) -> list[Configuration]:
        """Return the columns for the latest membership change of the largest partition, newest first."""
        configurations = [item for item in reversed(self._table.columns) if isinstance(item, Configuration)]
        # The memberships that form during startup aren't informative.
        if not any(item.left for item in configurations):
            return []
        members = set(self._block.membership.members if self._block.membership else self._block.nodeids)
        related = [item for item in configurations if members.intersection(item.members)]
        latest = related[:_CONFIGURATIONS_PER_MEMBERSHIP]
        if Layer.CONFIGURATIONS in self._scene.layers:
            return latest
        return [item for item in latest if not item.is_transitional]

    def _is_missed(self, message: Message) -> bool:
        progress = self._state.multicasts.messages.get((message.membership.ring_id, message.seq))
        return progress is not None and bool(progress.missed_by) and message.membership == self._block.membership

    def _measure(self, item: Item) -> int:
        if isinstance(item, Configuration):
            members = self._label_configuration(item, _MAX_MEMBERS_WIDTH)
            return max(len(self._name_configuration(item)), len(f"┃{members}")) + PADDING
        content = choose_fitting_wording(self._max_content_width, *self._label_message(item))
        return max(_MIN_CELL_WIDTH, cell_len(content) + self._measure_sender(item) + PADDING)

    def _label_message(self, message: Message) -> tuple[str, ...]:
        if message not in self._wordings:
            *longer, shortest = self._list_contents(message)
            self._wordings[message] = *longer, *list_line_wordings(shortest)
        return self._wordings[message]

    def _list_contents(self, message: Message) -> tuple[str, ...]:
        """Return the wordings that describe a message's contents or its failure."""
        if (message.membership.ring_id, message.seq) in self._rejected_packets:
            changes = message.file_changes
            return (f"failed {changes[0].operation}", "failed") if changes else ("failed",)
        wordings = label_message(self._state, message.contents)
        watched = self._scene.watched
        if watched is None:
            return wordings
        # The rack already names the watched file.
        return tuple(text for text in wordings if not text.endswith(f" {watched.file_name}")) or wordings

    def _measure_sender(self, message: Message) -> int:
        return min(_MAX_SENDER_WIDTH, cell_len(format_node(self._state, message.sender))) + PADDING

    def _place_columns(self, left: int) -> list[_Column]:
        """Return the most informative columns that fit between the column `left` and the right edge."""
        positions = {item: index for index, item in enumerate(self._table.columns)}
        widths: dict[Item, int] = {}
        placed: list[_Column] = []
        for item in self._rank_columns():
            if item in widths:
                continue
            items = sorted((*widths, item), key=positions.__getitem__)
            if _has_wrong_heading(items):
                continue
            widths[item] = min(self._measure(item), self._canvas.width - left - _COLUMN_GAP)
            columns = self._line_up(items, widths, left)
            is_too_narrow = widths[item] < _MIN_CELL_WIDTH // 2
            if is_too_narrow or columns[-1].end > self._canvas.width:
                break
            placed = columns
        return placed

    def _line_up(self, items: list[Item], widths: Mapping[Item, int], left: int) -> list[_Column]:
        """Lay out the columns for `items` starting at `left`, leaving room for the skip markers."""
        columns: list[_Column] = []
        x = left
        for item in items:
            skip = self._label_skip(columns[-1].item, item) if columns else ""
            column = _Column(item, x + len(skip), widths[item], skip)
            columns.append(column)
            x = column.end
        return columns

    def _label_skip(self, item: Item, following: Item) -> str:
        """Return the mark for what lies between two columns. The sequence numbers restart in each membership."""
        if isinstance(item, Message) and isinstance(following, Message) and item.membership != following.membership:
            before = {*item.membership.members}
            after = {*following.membership.members}
            is_disjoint = before and after and before.isdisjoint(after)
            return _SKIP_TO_OTHER_PARTITION if is_disjoint else _SKIP_TO_NEW_MEMBERSHIP
        return "" if self._table.is_consecutive(item, following) else _SKIP

    # Drawing

    def _name_configuration(self, item: Configuration) -> str:
        if Layer.CONFIGURATIONS not in self._scene.layers:
            return "new membership"
        return "transitional" if item.is_transitional else "regular"

    def _label_configuration(self, item: Configuration, width: int) -> str:
        names = " ".join(format_node(self._state, nodeid) for nodeid in item.members)
        if not names:
            return "?"
        wordings = [names, f"{len(item.members)} nodes"]
        if left := " ".join(format_node(self._state, nodeid) for nodeid in item.left):
            wordings.insert(0, f"{names} ({left} left)")
        return choose_fitting_wording(width, *wordings)

    def _name_message(self, message: Message, shown: list[Message]) -> str:
        """Return the heading of a message's column. Without total order, the column can contain other messages too."""
        if not self._shows_positions:
            return shorten_seq(message.seq)
        position = shown.index(message) + 1
        return _ORDINALS.get(position, f"{position}th")

    def _draw_heading(self, column: _Column, y: int, messages: list[Message]) -> None:
        canvas = self._canvas
        canvas.put(column.x - len(column.skip), y, column.skip, Tone.FAINT if column.skip == _SKIP else Tone.MEMBERSHIP)
        if isinstance(column.item, Message):
            self._explain_message(column.item, Region(column.x, y, column.width, canvas.height - y))
            name = self._name_message(column.item, messages)
            canvas.put(column.x + 1, y, name, Tone.DIM if column.item.file_changes else Tone.FAINT)
            return
        name = fit_text(f" {self._name_configuration(column.item)}", column.width)
        canvas.put(column.x, y, name, Tone.MEMBERSHIP)
        term = "transitional configuration" if column.item.is_transitional else "membership"
        canvas.explain(column.x, y, column.width, term)

    def _draw_cell(self, cell: Item | Absence, column: _Column, y: int, nodeid: int) -> None:
        canvas = self._canvas
        x = column.x
        width = column.width
        is_edit = isinstance(column.item, Message) and column.item.file_changes
        if isinstance(cell, Message):
            self._draw_message(cell, column, y)
        elif isinstance(cell, Configuration):
            mark = "┇ " if cell.is_transitional else "┃ "
            text = mark + self._label_configuration(cell, width - len(mark))
            canvas.put(x, y, fit_text(text, width), Tone.MEMBERSHIP, Blend(Tone.BOX, Tone.MEMBERSHIP, TINT))
        elif cell is Absence.NEVER and (self._scene.nodes[nodeid].is_offline or not is_edit):
            canvas.put(x + 1, y, "–", Tone.FAINT)  # Nothing depends on this message, or the node is off.
        else:
            tone, wordings = _ABSENCES[cell]
            background = Blend(Tone.BOX, tone, TINT) if tone is Tone.PROBLEM else None
            text = fit_text(f" {choose_fitting_wording(width - 1, *wordings)}", width)
            canvas.put(x, y, text, tone, background, bold=tone is Tone.PROBLEM)

    def _is_highlighted(self, message: Message) -> bool:
        """Return whether a message writes to the file shown in the rack, which also colors values by writer."""
        watched = self._scene.watched
        writes = (change for change in message.file_changes if change.operation == "write")
        return any(watched is None or watched.matches(write.file) for write in writes)

    def _draw_message(self, message: Message, column: _Column, y: int) -> None:
        canvas = self._canvas
        tone = self._scene.get_sender_tone(message.sender)
        sender_width = min(self._measure_sender(message), column.width // 2)
        sender = fit_text(f" {format_node(self._state, message.sender)}", sender_width)
        width = column.width - sender_width
        text = fit_text(f" {choose_fitting_wording(width - 1, *self._label_message(message))}", width)
        if message is not column.item:  # The node delivered another message in this place.
            canvas.put(column.x, y, sender, Tone.INK, tone, bold=True)
            canvas.put(column.x + sender_width, y, f"✕{text[1:]}", Tone.PROBLEM, Blend(Tone.BOX, Tone.PROBLEM, TINT))
            self._explain_message(message, Region(column.x, y, column.width, 1))
        elif self._is_highlighted(message):
            canvas.put(column.x, y, sender, Tone.INK, tone, bold=True)
            canvas.put(column.x + sender_width, y, text, Tone.HEAD, Blend(Tone.BOX, tone, _HIGHLIGHT_TINT))
        else:
            background = Blend(Tone.BOX, tone, _EDIT_TINT) if message.file_changes else Tone.BLOCK
            canvas.put(column.x, y, sender, tone, background)
            canvas.put(column.x + sender_width, y, text, Tone.FAINT, background)

    def _explain_message(self, message: Message, region: Region) -> None:
        sender = escape_controls(format_node(self._state, message.sender))
        sentence = f"{sender} sent {describe_message(message.contents)}."
        self._canvas.hotspots.append(Hotspot(region, tooltip=f"Message {message.seq}\n{sentence}"))


ORDER_LOG = Panel({Layer.ORDER}, measure=lambda node_count: 1 + node_count, draw=_draw, draw_beside=_draw)

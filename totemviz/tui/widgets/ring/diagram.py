"""The ring panel: nodes on a circle in the order of the token's way, the token where it is, cut links, partitions."""

from __future__ import annotations

from itertools import islice

from rich.cells import cell_len

from totemviz.narration.formatting import format_duration, format_node
from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.tui.render import glyphs
from totemviz.tui.render.braille_canvas import Canvas, cell_of
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    BLOCKED_GLYPH,
    CHANGED,
    DIM,
    ERROR,
    FAINT,
    LINK_ID_BASE,
    PLAIN,
    REQUESTED_GLYPH,
    TOKEN,
    TOKEN_GLYPH,
    USER,
    ClickRegion,
    Drawing,
    Line,
    clip_line,
    line_width,
)
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.ring.center import draw_middle
from totemviz.tui.widgets.ring.geometry import Circle, Home, partitions, rings, towards
from totemviz.tui.widgets.ring.guests import GUESTS_NAMED, guests_of
from totemviz.tui.widgets.ring.links import draw_links, draw_quorum, link_words
from totemviz.tui.widgets.ring.multicast import NO_NEWS, SLOW_MOTION, flown
from totemviz.tui.widgets.ring.qdevice import ROWS, draw_device
from totemviz.units import MS

STATE_ROOM = 16
"""Columns a part of the panel must have for states in words beside the letters."""

LETTERS_UP_TO = 5
"""With more nodes a label has no room for long words."""

WORDS_UP_TO = 8
"""With more nodes their labels would run into each other: the node's sign alone tells its state."""

NOTICED_NS = 100 * MS
"""What takes less is no news."""

RECENT_WRITES = 40


class RingPanel(Panel):
    """The circle."""

    help_text = (
        "Who is in which ring, and where the token is. Nodes that cannot hear each other stand in rings of their "
        "own. Click a node to choose it."
    )

    def title(self, context: RenderContext) -> str:
        up = rings(context.nodes)
        if not up:
            return "no ring"
        if len(up) > 1:
            return f"{len(up)} rings" if context.in_lesson else " and ".join(f"ring {ring}" for ring in up)
        ring, members = next(iter(up.items()))
        if not any(node.members for node in context.nodes):
            return f"ring {ring}"
        return f"ring {'' if context.in_lesson else f'{ring} '}· {len(members)} of {len(context.nodes)}"

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        view, nodes = context.state, context.nodes
        if not nodes:
            return Drawing([[]] * (height // 2) + [[("nobody is here yet", DIM)]])
        told = [] if context.beginner_mode or context.presentation_mode else link_words(view, context.session.network)
        canvas = Canvas(width, height - bool(told))
        has_device = view.qdevice is not None and not context.presentation_mode
        circle = Circle(canvas, _apart(context), ROWS if has_device else 0)
        edges: list[ClickRegion] = []
        for members in rings(nodes).values():
            for index, nodeid in enumerate(members):
                following = members[(index + 1) % len(members)]
                if len(members) > 1:
                    circle.edge(nodeid, following, FAINT)
                    column, row = circle.link_cell(nodeid, following, 0.5)
                    edges.append(ClickRegion(column - 1, row, 3, "link", nodeid * LINK_ID_BASE + following))
        if has_device:
            draw_device(circle, view)
        hits = draw_links(circle, view)
        hits += self._draw_flight(circle, context)
        is_told = context.beginner_mode or context.presentation_mode or self.styles.border_top[0]
        if self.is_attached and not is_told and len(rings(nodes)) == 1:
            canvas.text(
                0, 0, self.title(context), DIM
            )  # there is no frame to hold it, nor words of quorum in its place
        taken = draw_middle(circle, context)
        for node in nodes:
            hits += self._draw_node(circle, context, node)
        draw_quorum(circle, view)
        if not taken:
            self._draw_caption(circle, context)
        hits += [*edges, ClickRegion(0, height - 1, width, "link", 0)]
        return Drawing([*canvas.lines(), *([clip_line(told, width)] if told else [])], tuple(hits))

    def _draw_flight(self, circle: Circle, moment: RenderContext) -> list[ClickRegion]:
        view, place = moment.state, moment.state.token
        if place.status not in ("flying", "lost") or place.target not in circle.home or place.node not in circle.home:
            return []
        is_watched = moment.playing and moment.speed <= SLOW_MOTION and place.status == "flying"
        share = flown(moment, place.since_ns) if is_watched else 0.5
        circle.edge(place.node, place.target, TOKEN, share)
        column, row = circle.cell(place.node, place.target, share)
        if place.status == "lost":
            circle.canvas.text(column, row, "✖", ERROR)
            return []
        circle.canvas.text(column, row, TOKEN_GLYPH, TOKEN)
        here, there = (circle.way(place.node, place.target, share + more) for more in (0.0, 0.1))
        ahead = circle.cell(place.node, place.target, share + 0.12)
        if ahead == (column, row):
            ahead = (column + (1 if there[0] >= here[0] else -1), row)
        circle.canvas.text(*ahead, towards(here, there), TOKEN)
        way = (place.node, place.target)
        sent = [
            f.send_event_id
            for f in view.packets_in_flight.values()
            if f.kind == "orf_token" and (f.source, f.target) == way
        ]
        return [ClickRegion(column, row, 1, "flight", event_id) for event_id in sent[-1:]]

    def _draw_node(self, circle: Circle, moment: RenderContext, node: NodeSnapshot) -> list[ClickRegion]:
        """The node's sign on the circle, and outside, beside it, its letter and what is the matter with it."""
        canvas, nodeid, home = circle.canvas, node.info.nodeid, circle.home[node.info.nodeid]
        column, row = cell_of(circle.at(nodeid))
        label = self._label(circle, moment, node)
        first, room = circle.region(home.group)
        outside = first + room - column - 2 - circle.divided if home.is_right else column - first - 1
        free = (outside if home.is_beside else room // 2) - line_width(label)
        guests = guests_of(moment, nodeid, free)
        under = _under(moment, nodeid, free, circle.height - row if home.below > 0 else row + 1)
        if under and home.is_beside:
            guests = under[:1]
        beside = [part for guest in guests for part in ((" ", PLAIN), guest)]
        most = room // 2 - 1 if home.is_beside else room - 1  # the other half is for those who lie there
        if line_width([*label, *beside]) > most:
            under, beside = [("", PLAIN), *guests_of(moment, nodeid, most)], []
        if home.is_right or not home.is_beside or line_width([*label, *beside]) > outside:
            label += beside
        else:
            label = [*beside[1:], *beside[:1], *label]  # the letter is next to its node
        while len(label) > 1 and line_width(label) > most:
            label.pop()
        top, start = _place(circle, home, (column, row), line_width(label), outside)
        x = start
        for text, role in label:
            canvas.text(x, top, text, role)
            x += cell_len(text)
        for line, (text, role) in enumerate(under[1:] if home.is_beside else [], 1):
            canvas.text(x - cell_len(text) if home.is_right else start, top + line * home.below, text, role)
        self._draw_sign(canvas, moment, node, column, row)
        return [ClickRegion(column, row, 1, "node", nodeid), ClickRegion(start, top, x - start, "node", nodeid)]

    def _draw_sign(self, canvas: Canvas, moment: RenderContext, node: NodeSnapshot, column: int, row: int) -> None:
        """What the node does; the circle does not touch it."""
        for side in (column - 1, column + 1):
            if canvas.is_free(side, row, 1):
                canvas.text(side, row, " ", PLAIN)
        canvas.text(column, row, *glyphs.draw_status_glyphs(moment.state, node)[0])
        nodeid = node.info.nodeid
        if moment.state.has_token(nodeid) and _asked_for(moment.state, nodeid) and not moment.hides_cause:
            canvas.text(column + 1, row, REQUESTED_GLYPH, ERROR)

    def _label(self, circle: Circle, moment: RenderContext, node: NodeSnapshot) -> Line:
        """Its letter; its state if that is not the normal one; what it waits for; a file it has not sent yet."""
        nodeid = node.info.nodeid
        before = self.changes.record(f"state {nodeid}", node.state)
        spans: Line = [glyphs.draw_node_label(moment.state, node, moment.selected_node)]
        if not moment.beginner_mode:
            _, room = circle.region(circle.home[nodeid].group)
            has_room = room >= STATE_ROOM and len(moment.nodes) <= WORDS_UP_TO and not moment.presentation_mode
            if has_room and node.state and (node.state != "OPERATIONAL" or before is not None):
                short = len(moment.nodes) > LETTERS_UP_TO or circle.divided
                word, word_role = glyphs.draw_state_name(node, short, in_lesson=moment.in_lesson)
                spans.append((f" {word}", CHANGED if before is not None else word_role))
            spans += _waits(moment, node)
        if file := _unsent(moment, nodeid):
            spans.append((f" ✎ {file}" if len(moment.nodes) <= LETTERS_UP_TO else " ✎", USER))
        return spans

    def _draw_caption(self, circle: Circle, moment: RenderContext) -> None:
        """In the middle of the ring, or under the partitions: where the token is, in words, unless ◆ says it."""
        view = moment.state
        up = [ring for ring in rings(moment.nodes) if ring in view.tokens]
        place = view.tokens[up[0]] if len(up) == 1 else view.token
        if "states" in moment.simplified_panels or (not circle.divided and place.status not in NO_NEWS):
            return
        name = format_node(view, place.node)
        words = {
            "none": ("no token", ""),
            "at": ("token", f"at {name}"),
            "held": ("token held", f"by {name}, idle"),
            "flying": ("token", f"{name} → {format_node(view, place.target)}"),
            "waiting": ("token waits", f"at {name}"),
            "lost": ("token lost", f"after {name}"),
        }
        first, second = words[place.status]
        role = {"none": DIM, "lost": ERROR, "waiting": ERROR}.get(place.status, TOKEN)
        if circle.divided and moment.presentation_mode:
            return
        if circle.divided:
            text = "each ring has a token of its own" if len(up) > 1 else f"{first} {second}".rstrip()
            circle.canvas.text((circle.canvas.width - cell_len(text)) // 2, circle.height - 1, text, role)
            return
        middle = circle.height // 2
        for row, text in ((middle - 1, first), (middle, second)):
            column = circle.canvas.width // 2 - cell_len(text) // 2
            if text and circle.canvas.is_free(column - 1, row, cell_len(text) + 2):
                circle.canvas.text(column, row, text, role)


def _place(circle: Circle, home: Home, cell: tuple[int, int], width: int, outside: int) -> tuple[int, int]:
    """The row and first column of a node's label: beside it if that has room `outside`, else over or under it."""
    (column, row), (first, room) = cell, circle.region(home.group)
    if not home.is_beside:
        start = column - (width // 2 if home.nodes == 1 or width < 3 else 0)
        return row + home.below, max(first + circle.divided, min(start, first + room - width))
    if width <= outside:
        return row, column + 2 if home.is_right else column - 1 - width
    if home.is_right:
        return row + home.below, max(first + room // 2 + 1, min(column + 2, first + room) - width)
    return row + home.below, max(first + circle.divided, min(column - 2, first + room // 2 - width))


def _under(moment: RenderContext, nodeid: int, free: int, rows: int) -> Line:
    """A node's guests one under the other, where they keep their numbers only so; else nothing."""
    named = guests_of(moment, nodeid, free * GUESTS_NAMED)
    fits = len(named) <= rows and all(cell_len(text) < free for text, _ in named)
    return named if fits and named != guests_of(moment, nodeid, free) else []


def _apart(moment: RenderContext) -> list[list[int]]:
    """Who is drawn apart: the partitions, once no ring goes through the cut any more."""
    groups = partitions(moment.state)
    is_noticed = all(any({*ring} <= {*group} for group in groups) for ring in rings(moment.nodes).values())
    return groups if is_noticed else [sorted(moment.state.nodes)]


def _waits(moment: RenderContext, node: NodeSnapshot) -> Line:
    """What holds the node up, once it is long enough to be noticed."""
    fsync_ns = moment.now_ns - node.fsync_since_ns if node.fsync_since_ns >= 0 and node.state != "DOWN" else 0
    blocked_ns = moment.now_ns - node.blocked_since_ns if node.is_blocked else 0
    if max(fsync_ns, blocked_ns) < NOTICED_NS:
        return []
    words = f"fsync {format_duration(fsync_ns)}" if fsync_ns >= NOTICED_NS else f"blocked {format_duration(blocked_ns)}"
    sign: Line = [(f" {BLOCKED_GLYPH}", ERROR)] if blocked_ns else []
    return [*sign, (f" {words}", ERROR if blocked_ns else DIM)] if len(moment.nodes) <= LETTERS_UP_TO else sign


def _unsent(moment: RenderContext, nodeid: int) -> str:
    """The file that a node has to tell everybody about, and has not yet: the one that was saved first."""
    writes = islice(reversed(moment.state.writes.values()), RECENT_WRITES)
    waiting = [
        write.path.rsplit("/", 1)[-1]
        for write in writes
        if write.node == nodeid and write.finished_ns < 0
        if any(change.queued_ns >= 0 and change.seq < 0 and change.result is None for change in write.changes)
    ]
    return waiting[-1] if waiting else ""


def _asked_for(view: ClusterState, nodeid: int) -> bool:
    """Whether the token at this node carries a request."""
    visit = view.visit
    token = (visit.passed or visit.received) if visit is not None and visit.node == nodeid else None
    return token is not None and bool(token.rtr)

"""The ring in one line, for small terminals: `A○ → B○ ━◆▶ C○⏳`."""

from __future__ import annotations

from totemviz.narration.formatting import format_duration, format_node
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    DIM,
    ERROR,
    FAINT,
    SUCCESS,
    TOKEN,
    ClickRegion,
    Drawing,
    Line,
    clip_line,
    fit_line,
    line_width,
)
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.ring.geometry import partitions, quorum_words, rings
from totemviz.tui.widgets.ring.guests import guests_of
from totemviz.tui.widgets.ring.links import CUT, link_words
from totemviz.tui.widgets.ring.multicast import in_short, said
from totemviz.tui.widgets.ring.qdevice import device_words

WAY_COLUMNS = 13
"""So much of a node's share of the line is for itself, the way to the next one, and news."""


class RingStrip(Panel):
    """The token's way from left to right; nodes outside the ring behind a bar."""

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        told = self._words(context)
        for left_out in ((), ("rings",), ("rings", "quorum")):  # before a node is
            line, hits = self._way(context, width, left_out)
            if max((hit.x + hit.width for hit in hits), default=0) <= width - line_width(told):
                break
        if told:
            line = [*fit_line(line, width - line_width(told)), *told]
        return Drawing([clip_line(line, width)], tuple(hits))

    def _way(self, moment: RenderContext, width: int, left_out: tuple[str, ...]) -> tuple[Line, list[ClickRegion]]:
        view, nodes = moment.state, moment.nodes
        line: Line = [(" ", DIM)]
        hits: list[ClickRegion] = []
        place = view.token
        up = rings(nodes)
        divided = len(partitions(view)) > 1
        room = width // max(1, len(nodes)) - WAY_COLUMNS
        inside = [nodeid for members in up.values() for nodeid in members]

        def put(nodeid: int) -> None:
            node = view.nodes[nodeid]
            start = line_width(line)
            line.extend(
                [glyphs.draw_node_label(view, node, moment.selected_node), *glyphs.draw_status_glyphs(view, node)]
            )
            line.extend(part for guest in guests_of(moment, nodeid, room) for part in ((" ", DIM), guest))
            hits.append(ClickRegion(start, 0, line_width(line) - start, "node", nodeid))

        for number, (ring, members) in enumerate(up.items()):
            if number:
                line.append((f"{CUT}  ", ERROR) if divided else ("┊  ", DIM))
            line.append((f"ring {ring}  " if "rings" not in left_out else "", DIM))
            for index, nodeid in enumerate(members):
                put(nodeid)
                after = members[(index + 1) % len(members)]
                here = place.node == nodeid and place.target == after and len(members) > 1
                if here and place.status == "flying":
                    line.append((" ━◆▶ ", TOKEN))
                elif here and place.status == "lost":
                    line.append((" ━✖  ", ERROR))
                elif index < len(members) - 1:
                    line.append((" ──→ ", FAINT))
            words, good = quorum_words(view, members) if divided and "quorum" not in left_out else ("", True)
            line.append((f"  {words}" if words else "", SUCCESS if good else ERROR))
            line.append(("  ", DIM))
        outside = [node.info.nodeid for node in nodes if node.info.nodeid not in inside]
        if outside:
            line.append(("not in a ring: " if not up else "┊ ", DIM))
            for nodeid in outside:
                put(nodeid)
                line.append((" ", DIM))
        line += device_words(view, "device")
        if len(up) < 2:
            line += link_words(view, moment.session.network)
        return line, hits

    def _words(self, moment: RenderContext) -> Line:
        """The message that is on its way; else where the token is, unless ◆ says it."""
        view, place = moment.state, moment.state.token
        if (message := said(moment)) is not None:
            return in_short(moment, message)
        if place.status == "waiting":
            return [
                (
                    f"token waits at {format_node(view, place.node)} for {format_duration(moment.now_ns - place.since_ns)} ",
                    ERROR,
                )
            ]
        return [("token lost ", ERROR)] if place.status == "lost" else []

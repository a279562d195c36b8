"""The ring in one line, for small terminals: ``A○ → B○ ━◆▶ C○⏳``."""

from __future__ import annotations

from totemviz.narration.formatting import span, who
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, GOOD, TOKEN, TROUBLE, Drawing, Hit, Line, cell, clip, line_width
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

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        told = self._words(moment)
        for left_out in ((), ("rings",), ("rings", "quorum")):  # before a node is
            line, hits = self._way(moment, width, left_out)
            if max((hit.x + hit.width for hit in hits), default=0) <= width - line_width(told):
                break
        if told:
            line = [*cell(line, width - line_width(told)), *told]
        return Drawing([clip(line, width)], tuple(hits))

    def _way(self, moment: Moment, width: int, left_out: tuple[str, ...]) -> tuple[Line, list[Hit]]:
        view, nodes = moment.view, moment.nodes
        line: Line = [(" ", DIM)]
        hits: list[Hit] = []
        place = view.token
        up = rings(nodes)
        divided = len(partitions(view)) > 1
        room = width // max(1, len(nodes)) - WAY_COLUMNS
        inside = [nodeid for members in up.values() for nodeid in members]

        def put(nodeid: int) -> None:
            node = view.nodes[nodeid]
            start = line_width(line)
            line.extend([glyphs.named(view, node, moment.chosen), *glyphs.marks(view, node)])
            line.extend(part for guest in guests_of(moment, nodeid, room) for part in ((" ", DIM), guest))
            hits.append(Hit(start, 0, line_width(line) - start, "node", nodeid))

        for number, (ring, members) in enumerate(up.items()):
            if number:
                line.append((f"{CUT}  ", TROUBLE) if divided else ("┊  ", DIM))
            line.append((f"ring {ring}  " if "rings" not in left_out else "", DIM))
            for index, nodeid in enumerate(members):
                put(nodeid)
                after = members[(index + 1) % len(members)]
                here = place.node == nodeid and place.target == after and len(members) > 1
                if here and place.how == "flying":
                    line.append((" ━◆▶ ", TOKEN))
                elif here and place.how == "lost":
                    line.append((" ━✖  ", TROUBLE))
                elif index < len(members) - 1:
                    line.append((" ──→ ", FAINT))
            words, good = quorum_words(view, members) if divided and "quorum" not in left_out else ("", True)
            line.append((f"  {words}" if words else "", GOOD if good else TROUBLE))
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

    def _words(self, moment: Moment) -> Line:
        """The message that is on its way; else where the token is, unless ◆ says it."""
        view, place = moment.view, moment.view.token
        if (message := said(moment)) is not None:
            return in_short(moment, message)
        if place.how == "waiting":
            return [(f"token waits at {who(view, place.node)} for {span(moment.now_ns - place.since_ns)} ", TROUBLE)]
        return [("token lost ", TROUBLE)] if place.how == "lost" else []

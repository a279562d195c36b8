"""Chooses the place of the inspector, and draws the subject of a scene in it."""

from totemviz.events.labels import PACKET_LABELS
from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.model.narration.flow_text import choose_packet_noun
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.packet_fields import read_fields
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.steps.recorded_deliveries import has_message
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.views.cluster.inspector import membership, token_visit
from totemviz.views.cluster.inspector.sheet import NAME_X, VALUE_X, WIDE_WIDTH, Sheet
from totemviz.views.cluster.layout import lay_out_round_ring
from totemviz.views.cluster.queries.subject import Packet
from totemviz.views.cluster.rack.layout import lay_out_rack
from totemviz.views.cluster.scene import ClusterScene, TokenMotion
from totemviz.views.cluster.stage_panel import draw_phases, label_token_title
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone

_NARROW_WIDTH = 36
_MIN_WIDTHS = {WIDE_WIDTH: 116, _NARROW_WIDTH: 72}
"""The width that the Cluster view needs for each width of an inspector beside the picture."""
_TOKEN_HEIGHT = 14
_BRIEF_TOKEN_HEIGHT = 9
"""The title, the stages, and the fields other than the counters."""
_MIN_STAGE_HEIGHT = 2
"""A stage that sends a message, and the field that it changes."""
_MESSAGE_HEIGHT = 5
_PICTURE_MARGIN = 2


def place_inspector(scene: ClusterScene, width: int, height: int, *, is_slide: bool = False) -> tuple[Region, Region]:
    """Return the regions of the picture and the inspector, which is beside the picture or else below it.

    With the rack, it takes the first place that leaves room for the most boxes. On a slide, it is narrow, because
    most steps fill only a few rows of a wide one, and the picture must not move from slide to slide.
    """
    own_widths = [_NARROW_WIDTH] if is_slide else _MIN_WIDTHS
    columns = [width - own_width for own_width in own_widths if width >= _MIN_WIDTHS[own_width]]
    places = [(Region(0, 0, x - 1, height), Region(x, 0, width - x, height)) for x in columns]
    y = height // 2
    if not scene.is_lesson:  # The token gets more than half if it needs it, as long as each node keeps a row.
        y = min(y, max(height - _TOKEN_HEIGHT, len(scene.nodes) + _PICTURE_MARGIN))
    places.append((Region(0, 0, width, y), Region(0, y, width, height - y)))
    if lay_out_round_ring(scene, width, height):
        return places[0]
    return min(places, key=lambda place: len(lay_out_rack(scene, place[0].width, place[0].height).omitted))


class Inspector:
    """The picture of a scene's `subject` in `width` × `height` cells. Call `draw` once. A slide has no tips."""

    def __init__(self, scene: ClusterScene, width: int, height: int, *, is_slide: bool = False) -> None:
        assert scene.subject is not None
        self._is_slide = is_slide
        self._scene = scene
        self._state = scene.state
        self._subject = scene.subject
        self._node = scene.state.nodes[scene.subject.nodeid]
        self._ring = scene.find_ring(scene.subject.nodeid)
        self._sheet = Sheet(width, height)

    def draw(self) -> Canvas:
        """Draw the title, the fields, and the phases of any membership change, and return the canvas."""
        sheet = self._sheet
        nodeid, visit, packet = self._subject
        fits_both = sheet.free_rows >= _BRIEF_TOKEN_HEIGHT + _MESSAGE_HEIGHT
        # The token comes first, so that it stays in the same place between steps.
        if visit is not None and (packet is None or fits_both or self._has_just_changed_token(visit)):
            self._draw_visit(visit, precedes_message=packet is not None)
        if packet is not None:
            self._draw_packet(packet)
        elif visit is None:
            self._draw_summary()
        draw_phases(sheet.canvas, self._scene, nodeid, Region(0, sheet.y, sheet.width, sheet.free_rows))
        return sheet.canvas

    def _add_heading(self, title: str, tone: Tone, ring_id: RingId | None = None) -> None:
        """Add a title bar. The first one also has the ring's ID and, if there are several rings, its nodes."""
        sheet = self._sheet
        is_first = sheet.y == 0
        sheet.add_title(title, tone, f"ring {ring_id}" if ring_id and is_first else "")
        if is_first and self._scene.is_partitioned:
            sheet.add_line([(f"in the ring of {format_nodes(self._state, self._ring.nodeids)}", Tone.TEXT)])
        if is_first:
            sheet.skip_row()

    def _is_in_progress(self, visit: TokenVisit) -> bool:
        token = self._ring.token
        return token is not None and token.motion is TokenMotion.VISITING and token.node == visit.node

    def _has_just_changed_token(self, visit: TokenVisit) -> bool:
        fields = token_visit.read_visit(self._state, self._scene.timeline, visit)
        names = token_visit.FIELDS_BY_STAGE[visit.stage - 1]
        return self._is_in_progress(visit) and any(fields[name].has_changed for name in names if name in fields)

    def _draw_visit(self, visit: TokenVisit, *, precedes_message: bool) -> None:
        """Draw the token, followed by its notes, or else by enough free rows for a message."""
        sheet = self._sheet
        token = self._ring.token
        ring_id = visit.received.ring_id
        if token is None:
            self._add_heading("◆ token", Tone.TOKEN, ring_id)
        elif token.motion is TokenMotion.LOST and token.node != visit.node:  # This is an older copy, such as a resend.
            self._add_heading(f"◆ token from {format_node(self._state, visit.node)}", Tone.TOKEN, ring_id)
        else:
            title = label_token_title(self._state, token)
            self._add_heading(title.longest, title.tone, ring_id)
        fields = token_visit.read_visit(self._state, self._scene.timeline, visit)
        lit = visit.stage if self._is_in_progress(visit) else 0
        max_rows = max(_MIN_STAGE_HEIGHT, sheet.free_rows - (_MESSAGE_HEIGHT if precedes_message else 0))
        token_visit.draw_visit(sheet, self._state, visit, fields, lit=lit, max_rows=max_rows)
        if not precedes_message:
            token_visit.draw_notes(sheet, self._state, visit, fields)

    def _draw_packet(self, packet: Packet) -> None:
        sent = packet.body
        sender = format_node(self._state, packet.body.source)
        route = f"{sender} → {format_node(self._state, sent.target)}"
        match decoded := decode_if_valid(sent.data):
            case wire.Mcast():
                self._draw_message(packet, decoded)
                token = self._node.commit_token
                if token and token.ring_id == decoded.ring_id and self._subject.visit is None:
                    self._add_heading("◆ commit token", Tone.MEMBERSHIP)
                    membership.draw_commit_token(self._sheet, self._state, token)
            case wire.Join():
                self._add_heading(f"● {'leave' if decoded.is_leave else 'join'} message from {sender}", Tone.MEMBERSHIP)
                membership.draw_sets(self._sheet, self._state, self._node, decoded)
            case wire.CommitToken():
                self._add_heading(f"◆ commit token {route}", Tone.MEMBERSHIP, decoded.ring_id)
                membership.draw_commit_token(self._sheet, self._state, decoded)
            case wire.Token():
                self._add_heading(f"◆ token {route}", Tone.TOKEN, decoded.ring_id)
                for name, value in read_fields(self._state, sent.data).items():
                    if name != "retrans_flg" or self._node.state == RECOVERY:
                        self._sheet.add_field(sent.kind, name, value.text)
            case _:
                self._add_heading(f"● packet from {sender}", Tone.DATA)
                self._sheet.add_note(f"It is {PACKET_LABELS.get(sent.kind, sent.kind)}.", Tone.TEXT)

    def _draw_message(self, packet: Packet, mcast: wire.Mcast) -> None:
        """Draw the fields of a message that its title doesn't repeat, and how far it has reached each node."""
        state = self._state
        message = state.multicasts.find_by_event(packet.id)
        is_wrapped = mcast.encapsulated == wire.ENCAPSULATED
        is_resent = message is not None and message.send_event_ids[0] != packet.id and not is_wrapped
        name = f"{choose_packet_noun(state)} {mcast.seq}"
        title = f"● {name} {'resent by' if is_resent else 'from'} {format_node(state, packet.body.source)}"
        self._add_heading(title, self._scene.get_sender_tone(mcast.system_from), mcast.ring_id)
        is_shown = {
            "payload": True,
            "system_from": mcast.system_from != packet.body.source,
            "encapsulated": is_wrapped,
        }
        for name, value in read_fields(state, packet.body.data).items():
            if is_shown.get(name):
                self._sheet.add_field("mcast", name, value.text)
        if message is None:
            return
        members = self._find_members(mcast.ring_id, message)
        holders = message.received | {nodeid for nodeid in members if has_message(state, nodeid, message)}
        for status, tone, nodeids in (
            ("missing", Tone.PROBLEM, message.lacking - holders),
            ("on its way", Tone.DIM, message.in_flight - holders - message.lacking),
            ("has it", Tone.TEXT, holders - message.delivered),
            ("delivered", Tone.SUCCESS, message.delivered),
        ):
            if shown := sorted(nodeids & members):
                text = status.ljust(VALUE_X - NAME_X) + format_nodes(state, shown)
                self._sheet.add_line([(text, tone)], NAME_X)
        if is_wrapped and not self._sheet.is_wide:
            self._sheet.add_meaning("mcast", "encapsulated")

    def _find_members(self, ring_id: RingId, message: MulticastProgress) -> set[int]:
        """Return the nodes in a packet's ring whose corosync has kept running since the message was first sent."""
        members = set()
        for nodeid, receive_state in self._state.multicasts.receive_states.items():
            installed_ring_ids = receive_state.ring_id, receive_state.previous_ring_id
            is_member = ring_id in (*installed_ring_ids, self._state.nodes[nodeid].ring_id)
            if is_member and message.ring_id in installed_ring_ids:
                members.add(nodeid)
        return members

    def _draw_summary(self) -> None:
        """Draw the little that applies if the step isn't about a packet, or if the token is too fast to follow."""
        node = self._node
        token = self._ring.token
        if node.state == GATHER and node.proc:  # The node is about to send these sets in a join message.
            self._add_heading(f"the sets of {format_node(self._state, node.info.nodeid)}", Tone.MEMBERSHIP)
            membership.draw_sets(self._sheet, self._state, node, node)
        elif node.state == COMMIT and node.commit_token is None and not self._state.is_from_logs:
            self._add_heading("◆ commit token, not seen yet", Tone.MEMBERSHIP)
        elif token is not None and token.motion is TokenMotion.CIRCLING:
            self._add_heading("◆ token", Tone.TOKEN, node.ring_id)
            self._sheet.add_note("  ".join(field.longest for field in self._ring.token_fields), Tone.TEXT)
        else:
            title = "logs contain no packets" if self._state.is_from_logs else "no packet in this step"
            self._add_heading(title, Tone.FAINT, node.ring_id if node.state == OPERATIONAL else None)
            if node.state == OPERATIONAL and node.ring_id:
                self._sheet.add_meaning("orf_token", "ring_id", f"ring {node.ring_id}")
            if self._scene.is_partitioned and not self._state.is_from_logs and not self._is_slide:
                self._sheet.add_note("To follow the token of a ring, select one of its nodes.", Tone.DIM)

"""Which message to everybody is worth showing now, and how far its copies are: the same for the ring and its strip."""

from __future__ import annotations

import math

from totemviz.narration.formatting import OPERATION_LABELS, format_node
from totemviz.state.multicasts import MulticastProgress
from totemviz.trace.dissect import extract_file_path
from totemviz.trace.events import DatagramSent
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    ARRIVED_GLYPH,
    DIM,
    DONE_GLYPH,
    DOWN_GLYPH,
    ERROR,
    HEADING,
    PENDING_GLYPH,
    REQUESTED_GLYPH,
    SUCCESS,
    USER,
    Line,
    Span,
)

FLIGHT_S, LINGER_S = 0.4, 0.8
"""While time runs a flight is drawn as so much of the viewer's time, and is gone after as much again."""

SLOW_MOTION = 0.0005
"""At this speed, or slower, the real flight takes long enough to be watched."""

SHORT_UP_TO = 5
"""With more nodes than this one line names only those that have not got it."""

NO_NEWS = ("none", "lost", "waiting")
"""States of the token that are told instead."""

UNDER_WAY = 0.55
"""Where a copy in flight stands while time does."""


def is_fresh(moment: RenderContext, message: MulticastProgress) -> bool:
    """Whether it was sent just now: the token has moved once since, or the viewer has had no time to see it."""
    if not moment.playing:
        return moment.state.multicasts.count_hops_since_sent(message) <= 1
    linger_ns = LINGER_S * 1e9 * (moment.speed if math.isfinite(moment.speed) else 1.0)
    return 0 <= moment.now_ns - message.sent_ns < linger_ns


def missing(moment: RenderContext, message: MulticastProgress) -> frozenset[int]:
    """Who runs, is in its ring and did not get it. Nobody, as far as is told while a lesson asks what has happened."""
    if moment.hides_cause:
        return frozenset()
    takes = moment.state.multicasts.is_receiving_from
    return frozenset(nodeid for nodeid in message.lost | message.requested_by if takes(nodeid, message.ring_id))


def said(moment: RenderContext) -> MulticastProgress | None:
    """The message to show: the latest while it is fresh, else the first one that somebody misses."""
    messages = moment.state.multicasts
    known = [
        message
        for message in messages.messages.values()
        if message.recipients and messages.is_receiving_from(message.source, message.ring_id)
    ]
    others = (
        moment.is_recording if moment.playing else not (moment.beginner_mode or "states" in moment.simplified_panels)
    )
    fresh = [message for message in known if (message.is_user_write or others) and is_fresh(moment, message)]
    if moment.state.token.status in NO_NEWS:  # what everybody has is no news beside that
        fresh = [message for message in fresh if message.in_flight or missing(moment, message)]
    if fresh:
        return max(fresh, key=lambda message: (message.is_user_write, message.sent_ns, message.seq))
    holes = [message for message in known if missing(moment, message)]
    return min(holes, key=lambda message: message.seq, default=None)


def share(moment: RenderContext, message: MulticastProgress, nodeid: int) -> float:
    """How far the copy for a node is on its way, 1 = there."""
    if not moment.playing or not math.isfinite(moment.speed):
        return UNDER_WAY if nodeid in message.in_flight else 1.0
    passed_ns = moment.now_ns - message.sent_ns
    if moment.speed <= SLOW_MOTION:
        return flown(moment, message.sent_ns) if nodeid in message.in_flight else 1.0
    return min(1.0, passed_ns / (FLIGHT_S * moment.speed * 1e9))


def flown(moment: RenderContext, since_ns: int) -> float:
    """The share of its way that a datagram sent then has behind it, as the network is."""
    delay_ns = max(1, int(moment.session.network.delay))
    return min(0.95, max(0.05, (moment.now_ns - since_ns) / delay_ns))


def sign(moment: RenderContext, message: MulticastProgress, nodeid: int) -> Span:
    """✓ a node has it, ✖ it missed it, ? it asks for it, · not yet; how a copy ended that nobody knows of: an arrow."""
    if nodeid in message.delivered:
        return DONE_GLYPH, SUCCESS
    if nodeid in missing(moment, message):
        return (REQUESTED_GLYPH if nodeid in message.requested_by else DOWN_GLYPH), ERROR
    return (ARRIVED_GLYPH if moment.is_recording else PENDING_GLYPH), DIM


def role_of(message: MulticastProgress) -> str:
    """Blue is yours."""
    return USER if message.is_user_write else HEADING


def name_of(moment: RenderContext, message: MulticastProgress) -> str:
    """The file it is about, else its number."""
    carried = moment.state.write_tracker.find_changes_in_packet(message.ring_id, message.seq)
    if carried:
        more = f" +{len(carried) - 1}" if len(carried) > 1 else ""
        return f"✎ {carried[0][0].path.rsplit('/', 1)[-1]}{more}"
    first = message.send_event_ids[0] if message.send_event_ids else -1
    body = moment.timeline[first].body if first >= 0 else None
    path = extract_file_path(body.data) if isinstance(body, DatagramSent) else ""
    return path.rsplit("/", 1)[-1] or f"message {message.seq}"


def told(moment: RenderContext, message: MulticastProgress) -> Span:
    """What is to be said of it, the worst first: who misses it, who sends it again, what it carries."""
    without = sorted(missing(moment, message))
    names = " ".join(format_node(moment.state, nodeid) for nodeid in without)
    if len(without) > SHORT_UP_TO:
        names = f"{len(without)} nodes"
    if names:
        asks = f"ask{'s' if len(without) == 1 else ''} for it"
        return f"{names} {asks if message.requested_by else 'missed it'}", ERROR
    if len(message.send_event_ids) > 1 and is_fresh(moment, message):
        return f"{format_node(moment.state, message.source)} sends it again", role_of(message)
    carried = (
        [] if moment.beginner_mode else moment.state.write_tracker.find_changes_in_packet(message.ring_id, message.seq)
    )
    operation = carried[0][1].operation if len(carried) == 1 else ""
    return OPERATION_LABELS.get(operation, operation), DIM


def in_short(moment: RenderContext, message: MulticastProgress) -> Line:
    """The whole message in one line: `✎ 100.conf A → B✓ C✖`; of many nodes only those that have not got it."""
    takes = moment.state.multicasts.is_receiving_from
    ends = [
        (nodeid, sign(moment, message, nodeid))
        for nodeid in sorted(message.recipients)
        if takes(nodeid, message.ring_id)
    ]
    line: Line = [(f" {name_of(moment, message)} {format_node(moment.state, message.source)} → ", role_of(message))]
    if len(ends) > SHORT_UP_TO:
        having = [end for end in ends if end[1][0] == DONE_GLYPH]
        ends = [end for end in ends if end not in having][:SHORT_UP_TO]
        line.append((f"{len(having)}{DONE_GLYPH} ", SUCCESS))
    for nodeid, (text, role) in ends:
        line.append((f"{format_node(moment.state, nodeid)}{text} ", role))
    return line

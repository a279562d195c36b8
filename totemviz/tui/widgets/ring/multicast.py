"""Which message to everybody is worth showing now, and how far its copies are: the same for the ring and its strip."""

from __future__ import annotations

import math

from totemviz.narration.formatting import OPERATION_WORDS, who
from totemviz.state.multicasts import Message
from totemviz.trace.dissect import file_of
from totemviz.trace.events import DatagramSent
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import ARRIVED, ASKS, DIM, DOWN_MARK, GOOD, HEAD, PENDING, TROUBLE, YES, YOU, Line, Span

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


def is_fresh(moment: Moment, message: Message) -> bool:
    """Whether it was sent just now: the token has moved once since, or the viewer has had no time to see it."""
    if not moment.playing:
        return moment.view.messages.age(message) <= 1
    linger_ns = LINGER_S * 1e9 * (moment.speed if math.isfinite(moment.speed) else 1.0)
    return 0 <= moment.now_ns - message.sent_ns < linger_ns


def missing(moment: Moment, message: Message) -> frozenset[int]:
    """Who runs, is in its ring and did not get it. Nobody, as far as is told while a lesson asks what has happened."""
    if moment.secret:
        return frozenset()
    takes = moment.view.messages.takes
    return frozenset(nodeid for nodeid in message.lost | message.asked if takes(nodeid, message.ring_id))


def said(moment: Moment) -> Message | None:
    """The message to show: the latest while it is fresh, else the first one that somebody misses."""
    messages = moment.view.messages
    known = [
        message
        for message in messages.known.values()
        if message.wanted and messages.takes(message.source, message.ring_id)
    ]
    others = moment.recorded if moment.playing else not (moment.plain or "states" in moment.few)
    fresh = [message for message in known if (message.yours or others) and is_fresh(moment, message)]
    if moment.view.token.how in NO_NEWS:  # what everybody has is no news beside that
        fresh = [message for message in fresh if message.flying or missing(moment, message)]
    if fresh:
        return max(fresh, key=lambda message: (message.yours, message.sent_ns, message.seq))
    holes = [message for message in known if missing(moment, message)]
    return min(holes, key=lambda message: message.seq, default=None)


def share(moment: Moment, message: Message, nodeid: int) -> float:
    """How far the copy for a node is on its way, 1 = there."""
    if not moment.playing or not math.isfinite(moment.speed):
        return UNDER_WAY if nodeid in message.flying else 1.0
    passed_ns = moment.now_ns - message.sent_ns
    if moment.speed <= SLOW_MOTION:
        return flown(moment, message.sent_ns) if nodeid in message.flying else 1.0
    return min(1.0, passed_ns / (FLIGHT_S * moment.speed * 1e9))


def flown(moment: Moment, since_ns: int) -> float:
    """The share of its way that a datagram sent then has behind it, as the network is."""
    delay_ns = max(1, int(moment.session.network.delay))
    return min(0.95, max(0.05, (moment.now_ns - since_ns) / delay_ns))


def sign(moment: Moment, message: Message, nodeid: int) -> Span:
    """✓ a node has it, ✖ it missed it, ? it asks for it, · not yet; how a copy ended that nobody knows of: an arrow."""
    if nodeid in message.delivered:
        return YES, GOOD
    if nodeid in missing(moment, message):
        return (ASKS if nodeid in message.asked else DOWN_MARK), TROUBLE
    return (ARRIVED if moment.recorded else PENDING), DIM


def role_of(message: Message) -> str:
    """Blue is yours."""
    return YOU if message.yours else HEAD


def name_of(moment: Moment, message: Message) -> str:
    """The file it is about, else its number."""
    carried = moment.view.journeys.carried(message.ring_id, message.seq)
    if carried:
        more = f" +{len(carried) - 1}" if len(carried) > 1 else ""
        return f"✎ {carried[0][0].path.rsplit('/', 1)[-1]}{more}"
    first = message.sent[0] if message.sent else -1
    body = moment.timeline[first].body if first >= 0 else None
    path = file_of(body.data) if isinstance(body, DatagramSent) else ""
    return path.rsplit("/", 1)[-1] or f"message {message.seq}"


def told(moment: Moment, message: Message) -> Span:
    """What is to be said of it, the worst first: who misses it, who sends it again, what it carries."""
    without = sorted(missing(moment, message))
    names = " ".join(who(moment.view, nodeid) for nodeid in without)
    if len(without) > SHORT_UP_TO:
        names = f"{len(without)} nodes"
    if names:
        asks = f"ask{'s' if len(without) == 1 else ''} for it"
        return f"{names} {asks if message.asked else 'missed it'}", TROUBLE
    if len(message.sent) > 1 and is_fresh(moment, message):
        return f"{who(moment.view, message.source)} sends it again", role_of(message)
    carried = [] if moment.plain else moment.view.journeys.carried(message.ring_id, message.seq)
    operation = carried[0][1].operation if len(carried) == 1 else ""
    return OPERATION_WORDS.get(operation, operation), DIM


def in_short(moment: Moment, message: Message) -> Line:
    """The whole message in one line: ``✎ 100.conf A → B✓ C✖``; of many nodes only those that have not got it."""
    takes = moment.view.messages.takes
    ends = [
        (nodeid, sign(moment, message, nodeid)) for nodeid in sorted(message.wanted) if takes(nodeid, message.ring_id)
    ]
    line: Line = [(f" {name_of(moment, message)} {who(moment.view, message.source)} → ", role_of(message))]
    if len(ends) > SHORT_UP_TO:
        having = [end for end in ends if end[1][0] == YES]
        ends = [end for end in ends if end not in having][:SHORT_UP_TO]
        line.append((f"{len(having)}{YES} ", GOOD))
    for nodeid, (text, role) in ends:
        line.append((f"{who(moment.view, nodeid)}{text} ", role))
    return line

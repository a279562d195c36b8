"""Defines a burst, which is many test messages that are sent at once to show flow control."""

from enum import Enum, auto

import msgspec

from totemviz.events.events import UNKNOWN, EventId


class SendLimit(Enum):
    """What has determined the number of packets that a node sent in a token visit (`totemsrp.c: fcc_calculate`).

    Attributes:
        QUEUE: The node sent everything in its send queue, which might have been empty.
        VISIT: The node sent `max_messages` packets.
        WINDOW: The node sent `window_size` minus the token's fcc.
        FULL_WINDOW: The token's fcc had reached `window_size`, so the node sent nothing.
        SHARE: The node sent its share of the window, which is proportional to its share of the token's backlog.
    """

    QUEUE = auto()
    VISIT = auto()
    WINDOW = auto()
    FULL_WINDOW = auto()
    SHARE = auto()


class Burst(msgspec.Struct, frozen=True):
    """The progress of a burst. Single test messages that wait for the token at any time during it are part of it.

    Attributes:
        size_kib: The size of each message, or 0 if the messages are small or differ in size.
        unsent: The number of messages that each sender has yet to send, by node ID. A sender stays until one lap after
            its last packet, because the token's fcc and backlog count its packets until then.
        unqueued: The number of messages that corosync has yet to accept, by node ID.
        blocked: The IDs of the nodes whose send queues are too full to accept messages.
        queued_id: The ID of the first event since the latest action after which no sender could queue more.
        shown: The limit of each visit that has had a step since the latest action.
        shown_visit_id: The `start_id` of the latest such visit.
        folded: The number of the senders' visits that had no step, between the two latest steps.
        folding: The number of such visits since the latest step.
        peak_fcc: The highest fcc of a token, in packets.
        peak_backlog: The highest backlog of a token, in packets.
    """

    size_kib: int
    unsent: dict[int, int] = {}
    unqueued: dict[int, int] = {}
    blocked: frozenset[int] = frozenset()
    queued_id: EventId = UNKNOWN
    shown: tuple[SendLimit, ...] = ()
    shown_visit_id: EventId = UNKNOWN
    folded: int = 0
    folding: int = 0
    peak_fcc: int = 0
    peak_backlog: int = 0

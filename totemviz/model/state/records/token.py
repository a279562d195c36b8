"""The position of the token, the current token visit, the aru readings, and the packets in flight.

The token has three main fields. `seq` is the highest sequence number in use, `aru` ("all received up to") indicates
that all nodes have the messages up to that number, and `rtr` lists the messages whose retransmission is requested.
"""

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.protocols.totem import effects as totem
from totemviz.sentinels import NO_NODE


class AruReadings(msgspec.Struct, frozen=True, gc=False):
    """The aru values that a node read at its last two token visits, and the copies of messages that it has discarded.

    Each number can be `UNKNOWN`. See `totemviz.model.state.queries.kept_copies`.

    Attributes:
        ring_id: The ring of the token.
        previous: The aru at the visit before the latest one.
        latest: The aru at the latest visit.
        discarded: The sequence number up to which the node has discarded its copies.
        discarded_before: The value of `discarded` before the latest visit.
    """

    ring_id: totem.RingId
    previous: int = UNKNOWN
    latest: int = UNKNOWN
    discarded_before: int = UNKNOWN
    discarded: int = UNKNOWN


class TokenVisit(msgspec.Struct, gc=False):
    """One visit of the token at a node, with the result of each of the four stages.

    The results of stages 2 to 4 are None until the node has completed the stage.

    Attributes:
        node: The ID of the node.
        started_ns: The virtual time at which the node received the token.
        start_id: The ID of the event in which it did so.
        stage: The last stage that was reached, from 1 to 4.
        received: Stage 1, in which the token arrives.
        checked: Stage 2, in which the node handles retransmit requests.
        multicast: Stage 3, in which the node sends new messages.
        passed: Stage 4, in which the node passes the token on.
        hop_ns: How long the token took from the previous node, or 0 if that is unknown or the node held it.
        lowered_by: In a capture, the uncaptured node that has just lowered the aru after a loss, or `NO_NODE`.
        stuck_hops: The number of hops for which the token's aru has stayed at the same value below its seq.
    """

    node: int
    started_ns: int
    start_id: int
    stage: int
    received: totem.TokenReceived
    checked: totem.RetransmitChecked | None = None
    multicast: totem.MessagesMulticast | None = None
    passed: totem.TokenPassed | None = None
    hop_ns: int = 0
    lowered_by: int = NO_NODE
    stuck_hops: int = 0

    @property
    def sent_count(self) -> int:
        """The number of packets that the node has sent or resent so far. Flow control counts both."""
        resent = len(self.checked.resent) if self.checked else 0
        new = self.multicast.count if self.multicast else 0
        return resent + new

    def apply_stages(self, token: totem.TokenReceived) -> totem.TokenReceived:
        """Return the received token, with its rtr and seq updated by stages 2 and 3 if they have run."""
        if self.checked:
            unanswered = (seq for seq in token.rtr if seq not in self.checked.resent)
            token = msgspec.structs.replace(token, rtr=(*unanswered, *self.checked.requested))
        if self.multicast:
            token = msgspec.structs.replace(token, seq=token.seq + self.multicast.count)
        return token


class TokenPosition(msgspec.Struct, frozen=True, gc=False):
    """The current position of a token.

    Attributes:
        status: One of `none` (there is no ring), `at` (being processed), `held` (paused on an idle ring), `flying`
            (from `node` to `target`), `waiting` (in the socket of a blocked node), or `lost` (dropped, or its holder
            crashed).
        node: The ID of the node that has the token or last sent it, or `NO_NODE`.
        target: The ID of the node that receives the token next, or `NO_NODE`.
        since_ns: The virtual time at which this status began.
        resends: How often the token was sent again after it was lost on this hop.
    """

    status: str = "none"
    node: int = NO_NODE
    target: int = NO_NODE
    since_ns: int = 0
    resends: int = 0

    @property
    def is_live(self) -> bool:
        """Whether the token exists, and is neither lost nor waiting for a blocked node."""
        return self.status not in ("none", "lost", "waiting")


class InFlightPacket(msgspec.Struct, frozen=True, gc=False):
    """A packet that has been sent and hasn't arrived yet.

    Attributes:
        source: The ID of the sending node.
        target: The ID of the receiving node.
        send_event_id: The ID of the `DatagramSent` event.
        kind: The Totem message type, such as `orf_token` or `mcast`.
        since_ns: The virtual time at which the packet was sent.
    """

    source: int
    target: int
    send_event_id: int
    kind: str
    since_ns: int


def is_duplicate_token(body: object) -> bool:
    """Return whether an event's body says that a node has ignored a token because it had already seen it."""
    return isinstance(body, totem.TokenIgnored) and body.reason == "duplicate"

"""The position of the token, the current token visit, and the packets in flight."""

from __future__ import annotations

import msgspec

from totemviz.totem import effects as totem


class TokenVisit(msgspec.Struct):
    """One visit of the token at a node, with the result of each of the four stages.

    Attributes:
        stage: The last stage that was reached, from 1 to 4, or 0 before the first stage.
    """

    node: int
    started_ns: int
    stage: int = 0
    received: totem.TokenReceived | None = None
    checked: totem.RetransmitChecked | None = None
    multicast: totem.MessagesMulticast | None = None
    passed: totem.TokenPassed | None = None


class TokenPosition(msgspec.Struct, frozen=True):
    """The current position of a token.

    Attributes:
        status: One of `none` (there is no ring), `at` (being processed), `held` (by the representative), `flying` (from
            `node` to `target`), `waiting` (in the socket of a blocked node), or `lost` (dropped, or its holder
            crashed).
        hold_cancelers: The nodes that have something to send and have sent a hold cancel message while the token is
            held.
    """

    status: str = "none"
    node: int = 0
    target: int = 0
    since_ns: int = 0
    hold_cancelers: tuple[int, ...] = ()


class InFlightPacket(msgspec.Struct, frozen=True, gc=False):
    """A packet that is in flight between two nodes. `send_event_id` is its `DatagramSent` event."""

    source: int
    target: int
    send_event_id: int
    kind: str
    since_ns: int

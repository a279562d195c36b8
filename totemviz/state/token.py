"""The token and the datagrams as they are known at some event: the parts of a ``ClusterView`` that travel."""

from __future__ import annotations

import msgspec

from totemviz.totem import effects as totem


class Visit(msgspec.Struct):
    """One token visit: what each of the four stages said. ``stage`` is the last one reached, 0 = not begun.

    ``state`` of the node when the token came: in recovery it goes round to make the ring.
    """

    node: int
    number: int
    started_ns: int
    stage: int = 0
    received: totem.TokenReceived | None = None
    checked: totem.RetransmitChecked | None = None
    multicast: totem.MessagesMulticast | None = None
    passed: totem.TokenPassed | None = None
    ordered: tuple[int, ...] = ()
    state: str = ""


class TokenPlace(msgspec.Struct, frozen=True):
    """Where the token is.

    ``how``: ``none`` (no ring), ``at`` (being processed), ``held`` (by the representative), ``flying`` (node → target),
    ``waiting`` (arrived at a blocked node), ``lost`` (dropped on its way, or its holder died). ``callers`` have
    something to send while it is held, and say so by a hold cancel.
    """

    how: str = "none"
    node: int = 0
    target: int = 0
    since_ns: int = 0
    callers: tuple[int, ...] = ()


class Flight(msgspec.Struct, frozen=True, gc=False):
    """A copy of a datagram between two nodes: ``sent`` is the id of its ``DatagramSent`` event."""

    source: int
    target: int
    sent: int
    kind: str
    since_ns: int

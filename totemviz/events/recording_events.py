"""The bodies of the events that occur only in recordings, such as the gaps in the data.

`totemviz.events.events` registers them and makes them available with all other events.
"""

from totemviz.protocols.totem.effects import Observation

UNKNOWN = -1
"""Placeholder for a number that a recording can't determine. It is displayed as `?`."""


class SourceEnded(Observation, frozen=True, gc=False, tag="source_ended"):
    """The node's log or capture ends or has a gap, so whatever only that source showed is now unknown."""


class CaptureGap(Observation, frozen=True, gc=False, tag="capture_gap", omit_defaults=True):
    """A gap in a capture: `lasted_ns` of traffic is missing, because tcpdump, its node, or its NIC was down.

    `lasted_ns` is `UNKNOWN` at the end of a capture whose timeline continues with logs.
    """

    lasted_ns: int


class StallEnded(Observation, frozen=True, gc=False, tag="stall_ended"):
    """The token moved again after its longest stall so far. `lasted_ns` is how long a node waited for the token.

    A wait counts only if it reaches the retransmit timeout, so the pauses of an idle ring aren't stalls.
    """

    lasted_ns: int

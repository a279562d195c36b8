"""The bodies of the events that occur only in recordings: inferred silences and gaps in the data.

`totemviz.trace.events` registers them and makes them available with all other events.
"""

from __future__ import annotations

from typing import Literal, TypeAlias

import msgspec

from totemviz.totem.effects import Observation, RingId
from totemviz.units import MS, SECOND

UNKNOWN = -1
"""Placeholder for a number that a recording can't determine. It is displayed as `?`."""

SilenceKind: TypeAlias = Literal[
    "stalled", "cut off", "ended", "gone", "silent", "kept", "one of them", "lost", "missed"
]
"""Why a recorded token was delayed. See `NodeSilent`."""

STALLED: SilenceKind = "stalled"


class NodeSilent(Observation, frozen=True, gc=False, tag="node_silent", omit_defaults=True):
    """The token was late in a recording because of these nodes.

    The event's own time is that of the first request that went unanswered. All times are relative to the start of the
    run.

    Attributes:
        nodes: The IDs of the nodes that held the token or didn't accept it. Empty if the token was lost in transit.
        silence_kind: What is known about the nodes: `stalled` (the process hung), `cut off` (isolated), `ended`
            (corosync restarted), `gone` (never heard again), `silent` (reason unknown), `kept` (responsive, but held
            the token), `one of them` (one of them held it, or the network is to blame), `lost` (the token packet
            was lost), or `missed` (only the HA master's log shows that the node is missing, but not since when).
        heard_ns: When the node was last heard before the silence. It is `UNKNOWN` if only logs show the silence.
        since_ns: When the silence began.
        until_ns: When the node was heard again or the late token arrived, or `UNKNOWN` if that never happened.
        might_be_older: Whether logs show only that the silence had begun by this time.
        is_one_sided: Whether only its own capture shows that a node is `cut off`, so all of its peers might have failed
            instead.
    """

    nodes: tuple[int, ...]
    silence_kind: SilenceKind = msgspec.field(name="how")
    heard_ns: int
    since_ns: int
    until_ns: int
    might_be_older: bool = False
    is_one_sided: bool = False

    @property
    def is_attributed(self) -> bool:
        """Whether `nodes` were silent. Otherwise, only the token is known to have been late."""
        return self.silence_kind not in ("kept", "one of them", "lost")

    @property
    def is_logged_wait(self) -> bool:
        """Whether this is only the start of a wait that a later log line reports, without a known reason."""
        return self.silence_kind == "one of them" and self.heard_ns == UNKNOWN

    @property
    def lasted_ns(self) -> int:
        """The duration of the silence, or `UNKNOWN` if the node was never heard again.

        If the start is uncertain by 250 ms or more, a duration above 1 s is rounded to seconds. It is rounded up unless
        the silence would then begin well before the node was last heard.
        """
        if self.until_ns == UNKNOWN:
            return UNKNOWN
        lasted_ns = self.until_ns - self.since_ns
        if self.since_ns - self.heard_ns < SECOND // 4 or lasted_ns < SECOND:
            return lasted_ns
        rounded_up_ns = -(-lasted_ns // SECOND) * SECOND
        is_possible = 0 <= self.heard_ns <= self.until_ns - rounded_up_ns + SECOND // 10
        return rounded_up_ns if is_possible else round(lasted_ns / SECOND) * SECOND

    def breaks_ring(self, token_ms: int) -> bool:
        """Return whether a known node was silent for longer than the token timeout `token_ms`, or never returned.

        A `token_ms` of 0 means that the timeout is unknown. The result is always False if `silence_kind` is
        `kept`, `one of them`, or `lost`.
        """
        return self.is_attributed and (self.until_ns == UNKNOWN or self.until_ns - self.since_ns > token_ms * MS > 0)

    def is_ongoing_at(self, time_ns: int) -> bool:
        """Return whether the silence hasn't ended yet at `time_ns`, which counts from the start of the run."""
        return self.until_ns == UNKNOWN or time_ns < self.until_ns


class SourceEnded(Observation, frozen=True, gc=False, tag="source_ended"):
    """The node's log or capture ends or has a gap, so whatever only that source showed is now unknown."""


class CaptureGap(Observation, frozen=True, gc=False, tag="not_recorded", omit_defaults=True):
    """A gap in a capture: `lasted_ns` of traffic is missing, because tcpdump or its node wasn't running.

    `lasted_ns` is `UNKNOWN` at the end of a capture whose timeline continues with logs. `still_blocked` has the IDs of
    the nodes whose pmxcfs is blocked both before and after the gap. `surviving_rings` has the rings whose token made
    laps during the gap and reappears after it.
    """

    lasted_ns: int
    still_blocked: tuple[int, ...] = ()
    surviving_rings: tuple[RingId, ...] = ()


class MembershipImplied(Observation, frozen=True, gc=False, tag="membership_implied"):
    """The first membership change in the logs implies that the nodes with the IDs `members` were together before it."""

    members: tuple[int, ...]


class LogInterrupted(Observation, frozen=True, gc=False, tag="log_interrupted", omit_defaults=True):
    """The node's log lacks the next change, so the state of the node, or only that of `guest`, becomes unknown."""

    guest: str = ""


class CaptureEnded(Observation, frozen=True, gc=False, tag="capture_ended", omit_defaults=True):
    """The node's own capture ends while the node keeps running, or its packets no longer reach any capture.

    `is_unheard` is true if no capture has had any packet from the node for a while, not even a ping.
    """

    is_unheard: bool = False

"""The data types that describe the outage of a guest. `guest_outages` finds the outages in logs."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from totemviz.replay.logs import NO_TIME, LogEntry


class OutageCause(StrEnum):
    """The reason that a guest was down.

    `FENCED` means that its node was fenced, `NODE` that its node rebooted, `CRASHED` that the guest exited
    unexpectedly, and `MOVED` that it was relocated. Each value is a clause that describes the cause.
    """

    FENCED = "its node was fenced, and another node started it"
    NODE = "its node rebooted and started it again"
    CRASHED = "it exited unexpectedly"
    MOVED = "it was moved to another node"


class GuestOutage(msgspec.Struct):
    """A period in which a guest was down although it should have been running.

    Times are local times in nanoseconds since 1970, as in `LogEntry.time_ns`, and are `NO_TIME` if they are unknown.

    Attributes:
        guest: The HA service ID, such as `vm:100`.
        original_node: The name of the node on which the guest was running.
        since_ns: The start of the outage.
        is_start_certain: False if `since_ns` is only the earliest possible start.
        cause: The reason for the outage.
        evidence: The log entries that show the outage.
        node: The name of the node that restarted the guest, or "" if none did.
        until_ns: The end of the outage, if the logs show it.
        fence_started_ns: When the HA master decided to fence the original node.
        recovered_ns: When the HA master confirmed the fencing and recovered the guest.
        new_master: Whether a new HA master had to take over first.
    """

    guest: str
    original_node: str
    since_ns: int
    is_start_certain: bool
    cause: OutageCause
    evidence: list[LogEntry]
    node: str = ""
    until_ns: int = NO_TIME
    fence_started_ns: int = NO_TIME
    recovered_ns: int = NO_TIME
    new_master: bool = False

    @property
    def is_unreported(self) -> bool:
        """Whether no line mentions the guest after its node went down."""
        return self.until_ns == NO_TIME and all(entry.time_ns < self.since_ns for entry in self.evidence)

    @property
    def duration_ns(self) -> int:
        """The longest possible duration of the outage. It is meaningful only if `until_ns` is known."""
        return self.until_ns - self.since_ns

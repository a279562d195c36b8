"""The state of one HA-managed guest at a point in a timeline."""

from __future__ import annotations

import msgspec

STOPPED_STATES = ("stopped", "request_stop")
"""The HA states of a guest that was stopped on purpose."""

MIGRATING_STATES = ("migrate", "relocate")
"""The HA states of a guest that is being moved to another node."""

STATES_THAT_KEEP_STOPPED = ("fence", "recovery", "freeze", "ignored")
"""HA states that don't start a guest that was stopped on purpose."""


class GuestSnapshot(msgspec.Struct, frozen=True):
    """The state of an HA-managed guest at a point in a timeline.

    Attributes:
        name: The HA service ID, such as `vm:130`.
        home: The ID of the node that has the guest's configuration, or 0 if it is unknown.
        runs_on: The nodes that run the guest. With more than one, several instances write to the same disk.
        previous_node: The ID of the node on which the guest last stopped, or 0.
        state: The guest's state according to the HA master.
        down_since_ns: When the guest stopped or was frozen with its host, or -1 if it is running or never ran. For a
            simulated guest that was stopped on purpose, it is -1 until HA requests the next start.
        total_downtime_ns: The total duration of all completed outages.
        last_downtime_ns: The duration of the last completed outage.
        recovered_ns: When the last outage ended, or -1 if there was none.
        config_missing_on: The nodes whose /etc/pve lacked the guest's configuration when they last loaded all of it.
        ran_twice_on: The nodes on which the guest has ever run while it was also running on another node.
        double_start_ns: When HA last started the guest although the logs don't show that it had stopped, or -1.
        stop_reason: The `reason` of the guest's last `GuestStopped` event, or "".
        is_being_recovered: Whether HA has fenced the guest's node, and the guest hasn't started elsewhere yet.
        is_start_inferred: Whether a log shows only that HA assigned the guest to its node, and not the start.
        is_start_requested: Whether HA is waiting for the start of a simulated guest that was stopped on purpose.
        broken_on: The IDs of the nodes on which an injected fault keeps the guest from starting, with 0 for all.
        has_moved: Whether a log shows that HA has moved the guest to another node since it last started.
        problem: Why a log says that the guest can't run, in a few words, or "". It can contain `{node}`.
        problem_node: The ID of the node on which that problem occurred.
        failed_start_node: The ID of the node on which the last start of a simulated guest failed, or 0.
        migration_source: The ID of the node that HA is moving a simulated guest away from, or 0.
        copy_target: The ID of the node to which a manual migration is copying the running guest, or 0.
        is_migration_manual: Whether the user started the migration that failed, rather than HA.
        migration_failed_ns: When the latest attempt to move the guest failed, or when HA then noticed that, or -1.
    """

    name: str
    home: int = 0
    runs_on: tuple[int, ...] = ()
    previous_node: int = 0
    state: str = ""
    down_since_ns: int = -1
    total_downtime_ns: int = 0
    last_downtime_ns: int = 0
    recovered_ns: int = -1
    config_missing_on: frozenset[int] = frozenset()
    ran_twice_on: tuple[int, ...] = ()
    double_start_ns: int = -1
    stop_reason: str = ""
    is_being_recovered: bool = False
    is_start_inferred: bool = False
    is_start_requested: bool = False
    broken_on: tuple[int, ...] = ()
    has_moved: bool = False
    problem: str = ""
    problem_node: int = 0
    failed_start_node: int = 0
    migration_source: int = 0
    copy_target: int = 0
    is_migration_manual: bool = False
    migration_failed_ns: int = -1

    def get_downtime_ns(self, now_ns: int) -> int:
        """Return the total time that the guest has been down up to `now_ns`, including an ongoing outage."""
        return self.total_downtime_ns + (now_ns - self.down_since_ns if self.down_since_ns >= 0 else 0)

    @property
    def is_broken(self) -> bool:
        """Whether an injected fault keeps the guest from starting on the node that has its configuration."""
        return 0 in self.broken_on or self.home in self.broken_on

    @property
    def is_interrupted(self) -> bool:
        """Whether the guest has run before, and is now down or stopped on purpose."""
        return self.down_since_ns >= 0 or bool(self.stop_reason and not self.runs_on)

    @property
    def is_migration_pending(self) -> bool:
        """Whether HA wants to move the guest away from `migration_source`, and the attempt hasn't failed."""
        return bool(self.migration_source) and self.migration_failed_ns < 0

    @property
    def vmid(self) -> str:
        """The guest's numeric ID, such as `130` for `vm:130`."""
        return self.name.partition(":")[2]

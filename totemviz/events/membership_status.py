"""Which nodes count as removed, given the memberships that the nodes install.

Each side of a partition removes the other from its own membership. To keep the reports consistent, only the smaller
side is reported as removed. If neither side is larger, the nodes are reported as separated.
"""

from collections.abc import Collection

from totemviz.events.status import Part, State, Status


class MembershipStatuses:
    """The `Part.MEMBERSHIP` status of each node that has been in a membership with another node."""

    def __init__(self) -> None:
        self._states: dict[int, State] = {}
        """The latest membership state of each node, by node ID."""

    def install(
        self, members: Collection[int], left: Collection[int], stopped: Collection[int] = ()
    ) -> dict[int, Status]:
        """Apply a new membership, and return the statuses that it changes, by node ID.

        Args:
            members: The IDs of the nodes in the membership.
            left: The IDs of the nodes that were in the previous membership of the node that installed it.
            stopped: The IDs of the nodes whose corosync is known not to be running, which form no side of their own.
        """
        if len(members) == 1 and not left:  # Every corosync starts in a membership of its own.
            return {}
        for nodeid in left:
            self._states.setdefault(nodeid, State.UNKNOWN)
        absent = sorted(self._states.keys() - members)
        other_side = tuple(nodeid for nodeid in absent if nodeid not in stopped)
        is_majority = len(members) > len(absent)
        previous_states = {self._states.get(nodeid) for nodeid in members}
        if previous_states == {State.REMOVED} and not is_majority:  # These nodes have only found each other.
            return {}
        # Separated nodes don't count as rejoined just because the other partition has stopped.
        stay_separated = previous_states == {State.SEPARATED} and not is_majority
        is_larger_side = len(members) > len(other_side) and not stay_separated

        statuses = {}
        for nodeid in absent:
            was_already_absent = nodeid not in left
            # After all nodes have stopped, the last node to restart counts as late rather than removed.
            if was_already_absent and self._states[nodeid] is State.INACTIVE:
                continue
            # When partitions merge, the last node to rejoin doesn't count as newly removed.
            is_still_separated = was_already_absent and self._states[nodeid] is State.SEPARATED
            is_outnumbered = is_larger_side and not is_still_separated
            if is_outnumbered or nodeid in stopped:
                statuses[nodeid] = Status(Part.MEMBERSHIP, State.REMOVED, peers=tuple(members))
        for nodeid in members:
            if is_larger_side:
                statuses[nodeid] = Status(Part.MEMBERSHIP, State.OK)
            elif self._states.get(nodeid) is not State.REMOVED:
                statuses[nodeid] = Status(Part.MEMBERSHIP, State.SEPARATED, peers=other_side)
        return self._apply_statuses(statuses)

    def remove(self, nodeids: Collection[int], majority: Collection[int]) -> dict[int, Status]:
        """Record that `nodeids` have left the `majority`, and return the changed statuses by node ID."""
        removed = Status(Part.MEMBERSHIP, State.REMOVED, peers=tuple(majority))
        return self._apply_statuses(dict.fromkeys(nodeids, removed))

    def change(self, nodeid: int, joined: Collection[int], gone: Collection[int]) -> dict[int, Status]:
        """Apply a membership change that `nodeid` logged without a member list, and return the changed statuses."""
        statuses = {peer: Status(Part.MEMBERSHIP, State.OK) for peer in joined if peer != nodeid}
        if statuses:  # Another node has joined.
            statuses[nodeid] = Status(Part.MEMBERSHIP, State.OK)
        if len(gone) == 1:  # One node is never the larger side.
            statuses |= dict.fromkeys(gone, Status(Part.MEMBERSHIP, State.REMOVED, peers=(nodeid,)))
        elif gone and self._states.get(nodeid) is not State.REMOVED:
            statuses[nodeid] = Status(Part.MEMBERSHIP, State.SEPARATED, peers=tuple(gone))
        return self._apply_statuses(statuses)

    def forget(self, nodeid: int) -> dict[int, Status]:
        """Note that a recording no longer shows a node, and return the statuses that this changes, by node ID."""
        if nodeid not in self._states:
            return {}
        return self._apply_statuses({nodeid: Status(Part.MEMBERSHIP, State.UNKNOWN)})

    def stop(self, nodeid: int) -> dict[int, Status]:
        """Note that corosync has stopped on a node, and return the statuses that this changes, by node ID."""
        if nodeid not in self._states or self._states[nodeid] is State.REMOVED:
            return {}
        return self._apply_statuses({nodeid: Status(Part.MEMBERSHIP, State.INACTIVE)})

    def _apply_statuses(self, statuses: dict[int, Status]) -> dict[int, Status]:
        """Record the statuses, and return those that differ from the previous ones."""
        changes = {}
        for nodeid, status in statuses.items():
            if self._states.get(nodeid) is not status.state:
                self._states[nodeid] = status.state
                changes[nodeid] = status
        return changes

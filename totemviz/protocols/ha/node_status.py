"""The HA master's tracking and fencing of nodes (`NodeStatus.pm`)."""

from collections.abc import Mapping

from totemviz.protocols.ha.cluster_fs import ClusterFs
from totemviz.protocols.ha.states import NODE_STATES, HaNodeState, NodePresence
from totemviz.protocols.ha.syscalls import DaemonProcessApi, HaCoroutine

FENCE_DELAY_S = 60
"""How long a node must be offline before the master tries to fence it."""
FORGET_AFTER_S = 3600
"""How long the master keeps listing a node that was removed from the cluster."""


class NodeStatusTracker:
    """The HA master's record of each node's state and of when the node was last online.

    Call `update` once per round. `tracker[name]` returns a node's state, which is `UNKNOWN` for an unknown name. The
    times aren't saved, so a new master doesn't know them.

    Args:
        host: The master's process, which provides the clock and the log.
        fs: The master's interface to /etc/pve, which is used for fencing.
        states: The state of each node, by name, from the manager status. It is updated in place.
    """

    def __init__(self, host: DaemonProcessApi, fs: ClusterFs, states: dict[str, HaNodeState]) -> None:
        self.states = states
        self._host = host
        self._fs = fs
        self._last_online_s: dict[str, int] = {}

    def __getitem__(self, node: str) -> HaNodeState:
        return self.states.get(node, HaNodeState.UNKNOWN)

    @property
    def online(self) -> list[str]:
        """The sorted names of the nodes whose state is `ONLINE`, which excludes nodes in maintenance mode."""
        return sorted(node for node, state in self.states.items() if state is HaNodeState.ONLINE)

    def update(self, online: Mapping[str, bool], modes: Mapping[str, str]) -> None:
        """Update the state of each node at the start of a round of the HA master.

        Args:
            online: Whether each configured node is a member of the pmxcfs group, by node name.
            modes: The mode of each node's LRM, such as "active" or "maintenance", by node name.
        """
        for node in sorted(online):
            if online[node]:
                self._last_online_s[node] = self._host.now_s
                is_leaving = modes.get(node) == "maintenance"
                self._apply_presence(node, NodePresence.MEMBER_LEAVING if is_leaving else NodePresence.MEMBER)
        for node in sorted(self.states):
            if node not in online:
                self._apply_presence(node, NodePresence.REMOVED)
            elif not online[node]:
                is_leaving = modes.get(node) == "maintenance"
                self._apply_presence(node, NodePresence.ABSENT_LEAVING if is_leaving else NodePresence.ABSENT)

    def _apply_presence(self, node: str, presence: NodePresence) -> None:
        state = self[node]
        if state is HaNodeState.GONE and presence is NodePresence.REMOVED:
            if self.is_offline_delayed(node, FORGET_AFTER_S):
                del self.states[node]
                self._last_online_s.pop(node, None)
                self._host.log("notice", f"deleting gone node '{node}', not a cluster member anymore.")
            return
        self._set_state(node, NODE_STATES[state].next.get(presence, state))

    def _set_state(self, node: str, state: HaNodeState) -> None:
        old_state = self[node]
        if state is not old_state:
            self.states[node] = state
            self._host.log("info", f"node '{node}': state changed from '{old_state}' => '{state}'")
            self._host.report_state_change("node", node, old_state, state)

    def is_offline_delayed(self, node: str, delay_s: int = FENCE_DELAY_S) -> bool:
        """Return whether the node with the name `node` has been offline for at least `delay_s` seconds.

        The result is False for a node whose state is `ONLINE`. If this master has never seen the node online, the time
        counts from the first call for that node.
        """
        if self[node] is HaNodeState.ONLINE:
            return False
        last_online_s = self._last_online_s.setdefault(node, self._host.now_s)
        return self._host.now_s - last_online_s >= delay_s

    def fence(self, node: str) -> HaCoroutine[bool]:
        """Mark the node named `node` for fencing, and try once to take its agent lock.

        Source: `NodeStatus.pm: fence_node`.

        Returns:
            Whether the lock was acquired, which means that the node no longer runs
            HA-managed guests. The node's state is then `unknown`.
        """
        if self[node] is not HaNodeState.FENCE:
            self._set_state(node, HaNodeState.FENCE)
            self._host.notify(f"FENCE: Try to fence node '{node}'")
        # The master can't reset the node, so it waits for the node's lock to expire.
        if not (yield from self._fs.acquire_lock(f"ha_agent_{node}_lock")):
            return False
        acknowledged = f"fencing: acknowledged - got agent lock for node '{node}'"
        self._host.log("info", acknowledged)
        self._set_state(node, HaNodeState.UNKNOWN)
        self._host.notify(f"SUCCEED: {acknowledged}")
        return True

"""The master's view of the nodes: who is there, since when not, and fencing (``NodeStatus.pm``)."""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.ha.cluster_fs import Files
from totemviz.ha.states import NODE_STATES, NodeState, Seen
from totemviz.ha.syscalls import Host, Program

FENCE_DELAY_S = 60
FORGET_AFTER_S = 3600


class Nodes:
    """``states`` is part of the manager's status; when a node was last online only this master knows."""

    def __init__(self, host: Host, files: Files, states: dict[str, NodeState]) -> None:
        self.states = states
        self._host = host
        self._files = files
        self._online_s: dict[str, int] = {}

    def __getitem__(self, node: str) -> NodeState:
        return self.states.get(node, NodeState.UNKNOWN)

    @property
    def online(self) -> list[str]:
        """Nodes that may get guests, by name."""
        return sorted(node for node, state in self.states.items() if state is NodeState.ONLINE)

    def update(self, online: Mapping[str, bool], modes: Mapping[str, str]) -> None:
        """Take in who is in pmxcfs' group, and the modes of the LRMs."""
        for node in sorted(online):
            if online[node]:
                self._online_s[node] = self._host.now_s
                self._look(node, Seen.MEMBER_LEAVING if modes.get(node) == "maintenance" else Seen.MEMBER)
        for node in sorted(self.states):
            if not online.get(node):
                leaving = modes.get(node) == "maintenance"
                absent = Seen.ABSENT_LEAVING if leaving else Seen.ABSENT
                self._look(node, absent if node in online else Seen.REMOVED)

    def _look(self, node: str, seen: Seen) -> None:
        state = self[node]
        if state is NodeState.GONE and seen is Seen.REMOVED:
            if self.is_overdue(node, FORGET_AFTER_S):
                del self.states[node]
                self._online_s.pop(node, None)
                self._host.log("notice", f"deleting gone node '{node}', not a cluster member anymore.")
            return
        self._set(node, NODE_STATES[state].next.get(seen, state))

    def _set(self, node: str, state: NodeState) -> None:
        old = self[node]
        if state is not old:
            self.states[node] = state
            self._host.log("info", f"node '{node}': state changed from '{old}' => '{state}'")
            self._host.changed("node", node, old, state)

    def is_overdue(self, node: str, delay_s: int = FENCE_DELAY_S) -> bool:
        """Whether a node has not been online for so long; a new master begins to count when it first asks."""
        if self[node] is NodeState.ONLINE:
            return False
        return self._host.now_s - self._online_s.setdefault(node, self._host.now_s) >= delay_s

    def fence(self, node: str) -> Program[bool]:
        """Try to get a node's lock: who has it knows that the node's watchdog has run out."""
        if self[node] is not NodeState.FENCE:
            self._set(node, NodeState.FENCE)
            self._host.notify(f"FENCE: Try to fence node '{node}'")
        if not (yield from self._files.lock(f"ha_agent_{node}_lock")):
            return False
        acknowledged = f"fencing: acknowledged - got agent lock for node '{node}'"
        self._host.log("info", acknowledged)
        self._set(node, NodeState.UNKNOWN)
        self._host.notify(f"SUCCEED: {acknowledged}")
        return True

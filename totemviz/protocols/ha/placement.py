"""Selection of a node for a guest: by affinity, then fewest guests, and then by name.

Source: `Manager.pm: select_service_node`.
"""

from collections.abc import Collection, Iterable, Sequence
from enum import Enum

from totemviz.protocols.ha.file_formats import HaResource, NodeAffinityRule, ServiceStatus

_UNLISTED_PRIORITY = -1
"""The priority of a node that a rule doesn't list, which is lower than that of any listed node."""


class NodePreference(Enum):
    """How to choose among the nodes that the affinity rules allow.

    `STAY` keeps a guest on its current node if that is among the best. `BEST` selects the best node. `NEXT` avoids the
    nodes on which the guest has failed to start.
    """

    STAY = "the current node, if it is among the best"
    BEST = "the best node"
    NEXT = "a node on which the guest hasn't failed"


class PlacementScheduler:
    """The scheduler that selects a node for a guest, by affinity rule, then by fewest guests, and then by name.

    The HA master creates a new scheduler in every round. It reports where the guests are with `set_usage`, and then
    calls `select_node`.

    Args:
        nodes: The names of the online nodes.
        rules: The node affinity rules, as `affinity_rules.resolve_rules` returns them.
    """

    def __init__(self, nodes: Iterable[str], rules: Sequence[NodeAffinityRule]) -> None:
        self._rule_by_sid = {sid: rule for rule in rules for sid in rule.resources}
        self._guests_by_node: dict[str, set[str]] = {node: set() for node in nodes}

    def set_usage(self, sid: str, nodes: Collection[str]) -> None:
        """Count the guest with the service ID `sid` toward the load of the named `nodes`, and of no other node."""
        for node, guests in self._guests_by_node.items():
            if node in nodes:
                guests.add(sid)
            else:
                guests.discard(sid)

    def select_node(self, service: ServiceStatus, resource: HaResource, preference: NodePreference) -> str | None:
        """Return the name of the node on which a service should run, or None if no node is suitable.

        The candidates are the online nodes with the highest priority under the guest's affinity rule. A guest returns
        to the node that it left for maintenance, if that is a candidate.

        Args:
            service: The master's record of the guest, with its current node and the nodes on which it has failed.
            resource: The guest's HA configuration. With `STAY`, a guest without `failback` stays on any allowed node.
            preference: Whether to favor the current node, or to avoid the nodes on which the guest has failed.
        """
        allowed, best = self._find_candidate_nodes(resource.sid)
        if not best:
            return None
        if preference is NodePreference.STAY and not resource.failback and service.node in allowed:
            return service.node
        if preference is NodePreference.NEXT:
            best -= set(service.failed_nodes)
        if service.maintenance_node in best:
            return service.maintenance_node
        if preference is NodePreference.STAY and service.node in best:
            return service.node
        ranked = sorted(best, key=lambda node: (len(self._guests_by_node[node]), node))
        has_successor = service.node in ranked[:-1]
        if preference is NodePreference.NEXT and has_successor:
            return ranked[ranked.index(service.node) + 1]
        return ranked[0] if ranked else None

    def forbids_move(self, resource: HaResource, node: str) -> bool:
        """Return whether an affinity rule keeps an administrator from moving a guest to the node named `node`.

        With `failback`, only the nodes with the highest priority are accepted, because the guest would move back
        immediately. The result is False for a node that isn't online. Source: `Helpers.pm: get_resource_motion_info`.
        """
        allowed, best = self._find_candidate_nodes(resource.sid)
        accepted = best if resource.failback else allowed
        return node in self._guests_by_node and node not in accepted

    def _find_candidate_nodes(self, sid: str) -> tuple[set[str], set[str]]:
        """Return (allowed online nodes, those among them with the highest priority) for service `sid`."""
        rule = self._rule_by_sid.get(sid)
        if rule is None:
            return set(self._guests_by_node), set(self._guests_by_node)
        allowed = [node for node in self._guests_by_node if node in rule.nodes or not rule.strict]
        priorities = {node: rule.nodes.get(node, _UNLISTED_PRIORITY) for node in allowed}
        highest = max(priorities.values(), default=0)
        return set(allowed), {node for node in allowed if priorities[node] == highest}

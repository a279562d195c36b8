"""Where a guest should run: node affinity, then fewest guests, then by name (``Manager.pm: select_service_node``)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from enum import Enum

from totemviz.ha.formats import Resource, Rule, Service


class Prefer(Enum):
    """What counts besides the rules."""

    STAY = "the node it is on, if that is among the best"
    BEST = "the best node"
    NEXT = "another node than those where it failed"


class Placement:
    """The online nodes, what runs on each, and the rules; made anew in every round of the master."""

    def __init__(self, nodes: Iterable[str], rules: Sequence[Rule]) -> None:
        self._rule_of = {sid: rule for rule in rules for sid in rule.resources}
        self._on: dict[str, set[str]] = {node: set() for node in nodes}

    def count(self, sid: str, loaded: Collection[str]) -> None:
        """Count a guest on these nodes, and nowhere else."""
        for node, guests in self._on.items():
            (guests.add if node in loaded else guests.discard)(sid)

    def select(self, service: Service, resource: Resource, prefer: Prefer) -> str | None:
        """The node where a service should be; None if no node will do."""
        allowed, best = self._by_rule(resource.sid)
        if not best:
            return None
        if prefer is Prefer.STAY and not resource.failback and service.node in allowed:
            return service.node
        if prefer is Prefer.NEXT:
            best -= set(service.failed_nodes)
        if service.maintenance_node in best:
            return service.maintenance_node
        if prefer is Prefer.STAY and service.node in best:
            return service.node
        ranked = sorted(best, key=lambda node: (len(self._on[node]), node))
        if prefer is Prefer.NEXT and service.node in ranked[:-1]:
            return ranked[ranked.index(service.node) + 1]
        return ranked[0] if ranked else None

    def _by_rule(self, sid: str) -> tuple[set[str], set[str]]:
        """Online nodes where a service may be, and those among them of the highest priority."""
        rule = self._rule_of.get(sid)
        if rule is None:
            return set(self._on), set(self._on)
        priorities = {node: rule.nodes.get(node, -1) for node in self._on if node in rule.nodes or not rule.strict}
        highest = max(priorities.values(), default=0)
        return set(priorities), {node for node, priority in priorities.items() if priority == highest}


def feasible(rules: Sequence[Rule]) -> tuple[list[Rule], list[str]]:
    """The rules without those that share a guest, and why each of these is dropped (``Rules.pm: transform``)."""
    uses: dict[str, list[str]] = {}
    for rule in rules:
        for sid in rule.resources:
            uses.setdefault(sid, []).append(rule.name)
    dropped = sorted({(name, sid) for sid, names in uses.items() if len(names) > 1 for name in names})
    reasons = [
        f"Drop rule '{name}', because resource '{sid}' is already used in another node affinity rule."
        for name, sid in dropped
    ]
    return [rule for rule in rules if rule.name not in {name for name, _ in dropped}], reasons

"""The checks and conversions that turn the node affinity rules in `ha/rules.cfg` into those that the scheduler uses.

Source: `Rules.pm: transform` and `Rules/NodeAffinity.pm`.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from totemviz.protocols.ha.file_formats import NodeAffinityRule


def resolve_rules(
    rules: Sequence[NodeAffinityRule], nodes: Collection[str]
) -> tuple[list[NodeAffinityRule], list[str]]:
    """Drop the rules that can't be applied, and turn each negative rule into a positive rule for the other nodes.

    `nodes` holds the names of all nodes that the HA master tracks, including those that are offline.

    Returns:
        A tuple (positive rules, a log message for each reason to drop a rule).
    """
    rule_count_by_sid = Counter(sid for rule in rules for sid in rule.resources)
    resolved = []
    messages = []
    for rule in sorted(rules, key=lambda rule: rule.name):
        if problems := list(_iter_problems(rule, nodes, rule_count_by_sid)):
            messages += [f"Drop rule '{rule.name}', because {problem}." for problem in problems]
        elif rule.is_negative:
            other_nodes = {node: 0 for node in nodes if node not in rule.nodes}
            resolved.append(rule._replace(nodes=other_nodes, is_negative=False))
        else:
            resolved.append(rule)
    return resolved, messages


def _iter_problems(rule: NodeAffinityRule, nodes: Collection[str], rule_count_by_sid: Counter[str]) -> Iterator[str]:
    """Yield each reason to drop a rule, in the order and the words of the master's log."""
    if rule.is_negative:
        if all(node in rule.nodes for node in nodes):
            yield "negative node affinity rule must not specify all cluster nodes"
        if any(rule.nodes.values()):
            yield "negative node affinity rule must not specify node priorities"
    for sid in sorted(rule.resources):
        if rule_count_by_sid[sid] > 1:
            yield f"resource '{sid}' is already used in another node affinity rule"

"""Rules for error messages that commands print.

`totemviz/logcatalog/command_errors.toml` maps each known message to its kind of finding.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import chain

from totemviz.diagnosis.incident.finding import Finding, make_finding, register_rule
from totemviz.diagnosis.incident.rules.nics import get_network_prefix
from totemviz.logcatalog.command_errors import COMMAND_ERROR_PATTERNS
from totemviz.replay.logs.command_output import (
    CommandErrorOutput,
    DiskFreeOutput,
    JoinCommandOutput,
    QuorumStatus,
    SystemdUnitStatus,
)
from totemviz.replay.logs.node_history import LogHistory

_PREFERRED_OUTPUTS = {"quorum_lost": QuorumStatus, "disk_fault": DiskFreeOutput, "daemon_refuses": SystemdUnitStatus}
"""For these kinds, the output of another command is more informative than the error message."""


def _detect_command_errors(kind: str, history: LogHistory) -> Iterator[Finding]:
    """Detect error messages of one kind. Each is reported once, because a post might also quote it.

    The value `subjects` lists the first variable part of all occurrences, such as the nodes of several emails.
    """
    if any(isinstance(output, _PREFERRED_OUTPUTS.get(kind, ())) for output in history.outputs):
        return
    has_network_cause = any(True for _ in _detect_join_on_wrong_network(history))
    seen = {"join_refused.unreachable"} if has_network_cause else set()
    for output in sorted(history.get_outputs(CommandErrorOutput), key=lambda output: not output.host):
        name, _, case = output.error_name.partition(".")
        if name == kind and output.error_name not in seen:
            seen.add(output.error_name)
            values = dict(zip("0123", output.error_values, strict=False))
            same = (each for each in history.get_outputs(CommandErrorOutput) if each.error_name == output.error_name)
            by_subject = {each.error_values[:1]: each for each in same} | {output.error_values[:1]: output}
            evidence = [entry for each in by_subject.values() for entry in each.to_entries("why")]
            yield make_finding([output.host], evidence, case, values, subjects=[*filter(None, chain(*by_subject))])


for _kind in dict.fromkeys(name.partition(".")[0] for name in COMMAND_ERROR_PATTERNS):
    register_rule(_kind)(partial(_detect_command_errors, _kind))


@register_rule("join_refused")
def _detect_join_on_wrong_network(history: LogHistory) -> Iterator[Finding]:
    """Detect that a joining node can't reach the cluster because an address is in a different network."""
    if not any(output.error_name == "join_refused.unreachable" for output in history.get_outputs(CommandErrorOutput)):
        return
    for join in history.get_outputs(JoinCommandOutput):
        link0_addresses = {name: addresses[0] for name, addresses in history.addresses.items() if addresses}
        own_address, lines = join.local_address or link0_addresses.get(join.host, ""), join.to_entries(*join.lines)
        outliers = {
            address: name
            for name, address in link0_addresses.items()
            if get_network_prefix(address) != get_network_prefix(join.peer_address)
        }
        if (
            own_address
            and get_network_prefix(own_address) == get_network_prefix(join.peer_address)
            and len(outliers) > 1
        ):
            yield make_finding([join.host], lines, "new_node_address", address=own_address, other=next(iter(outliers)))

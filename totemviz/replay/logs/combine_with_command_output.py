"""Combination of logs, command output, and a corosync.conf into one history.

Command output describes the present, which is the end of the history. The result doesn't depend on the order in which
the inputs were pasted.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from totemviz.corosync.conf import CorosyncConf
from totemviz.replay.logs import MergedLogs
from totemviz.replay.logs.command_output import (
    BootList,
    ClusterMembersFile,
    CommandOutput,
    HaManagerStatus,
    LinkStatus,
    QuorumStatus,
)
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.node_names import build_history

IP_ADDRESS_PATTERN = re.compile(r"[\d.]+|.*:.*")


def combine_evidence(
    logs: MergedLogs, outputs: Sequence[CommandOutput] = (), conf: CorosyncConf | None = None, written_s: float = 0.0
) -> LogHistory:
    """Build the history of a cluster, which the diagnosis examines, from logs, command output, and a corosync.conf.

    Args:
        logs: The merged log files.
        outputs: The parsed output of commands such as `pvecm status`.
        conf: The cluster's corosync.conf, or None if it is unknown.
        written_s: The Unix time at which the input was saved, or 0 if it is unknown. It determines the year of the
            dates in a list of boots.
    """
    nodes = conf.nodes if conf is not None else ()
    boot_lists = [output for output in outputs if isinstance(output, BootList)]
    boots = [entry for output in boot_lists for entry in output.to_boot_entries(written_s)]
    complete = {output.host for output in boot_lists if output.is_complete}
    if boots:
        logs = replace(logs, entries=sorted([*logs.entries, *boots], key=lambda entry: entry.time_ns))
    names = logs.names | {str(node.nodeid): node.name for node in nodes}
    cluster_history = build_history(logs, names, _collect_ha_node_names(outputs), complete)
    cluster_history.outputs = _drop_outdated_statuses(outputs)
    cluster_history.conf = conf
    for output in cluster_history.get_outputs(QuorumStatus):
        if not output.local_id and len(cluster_history.hosts) == len(cluster_history.get_outputs(QuorumStatus)) == 1:
            output.local_id = cluster_history.hosts[0].local_id
    cluster_history.names = dict(_iter_node_names(outputs)) | cluster_history.names
    return cluster_history


def _drop_outdated_statuses(outputs: Sequence[CommandOutput]) -> tuple[CommandOutput, ...]:
    """Return the outputs with only the last quorum status of each node, because a post can show before and after."""
    statuses = [
        each for each in outputs if isinstance(each, QuorumStatus) and each.local_id and each.quorate is not None
    ]
    statuses.sort(key=lambda status: (status.time_s, status.line_numbers))
    latest = {(status.local_id, status.host): status for status in statuses}
    return tuple(output for output in outputs if output not in statuses or output in latest.values())


def _collect_ha_node_names(outputs: Iterable[CommandOutput]) -> set[str]:
    """Return the node names in `ha-manager status` output, or an empty set if a list is incomplete."""
    statuses = [output for output in outputs if isinstance(output, HaManagerStatus)]
    if any(output.host and output.host not in output.lrm_states for output in statuses):
        return set()  # The list is truncated.
    return {name for output in statuses for name in (*output.lrm_states, output.master) if name}


def _iter_node_names(outputs: Iterable[CommandOutput]) -> Iterable[tuple[str, str]]:
    """Yield each (node ID, host name) pair that the command output reveals."""
    for output in outputs:
        if isinstance(output, QuorumStatus):
            yield from (
                (node, name.partition(".")[0])
                for node, name in output.members.items()
                if not IP_ADDRESS_PATTERN.fullmatch(name)
            )
        if isinstance(output, ClusterMembersFile):
            yield from ((fields["id"], fields["name"]) for fields in output.matches)
        if isinstance(output, QuorumStatus | LinkStatus) and output.local_id and output.host:
            yield output.local_id, output.host

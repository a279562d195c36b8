"""Whether a corosync.conf describes the cluster that the logs and captures come from.

A file from another cluster, or from before a node was added, would put its names and timeouts into the report. It is
therefore used only if it has every node that the recording shows. It can have more nodes, which might be offline.
"""

from collections.abc import Collection, Iterator, Mapping
from ipaddress import ip_address

from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS_AND_HA
from totemviz.fileio.input_streams import InputWarning
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.node_ids import collect_mentioned_ids, contradicts_id, find_configured_node, is_address
from totemviz.recording.packets.pcapng import get_placeholder_address


def compare_with_logs(conf: CorosyncConf, logs: Logs) -> InputWarning | None:
    """Return a warning if the logs show a node that isn't in the nodelist, or that has another ID there."""
    return _make_warning(conf, "logs", next(_iter_log_differences(conf, logs), ""))


def compare_with_capture(conf: CorosyncConf, addresses: Mapping[int, Collection[str]]) -> InputWarning | None:
    """Return a warning if a capture shows a node that isn't in the nodelist, or that has other addresses there.

    `addresses` has the IP addresses that the capture shows, by node ID.
    """
    return _make_warning(conf, "capture", next(_iter_capture_differences(conf, addresses), ""))


def warn_if_unconfirmed(conf: CorosyncConf, logs: Logs) -> InputWarning | None:
    """Return a warning if the logs have lines of nodes, but no name that shows that the file belongs to them."""
    hosts = {line.host for line in logs.iter_lines() if line.program in (COROSYNC, *PMXCFS_AND_HA)}
    if not hosts or any(find_configured_node(conf, host) for host in hosts | _collect_node_names(logs)):
        return None
    message = "None of this file's node names is in the logs. Check that the file belongs to the same cluster."
    return InputWarning(conf.path, message, is_damage=False)


def _make_warning(conf: CorosyncConf, evidence: str, difference: str) -> InputWarning | None:
    if not difference:
        return None
    problem = f"The file wasn't used, because its nodes don't match the {evidence}. {difference}"
    return InputWarning(conf.path, f"{problem} Pass the corosync.conf that this cluster had at the time.")


def _iter_log_differences(conf: CorosyncConf, logs: Logs) -> Iterator[str]:
    has_all_names = not any(is_address(node.name) for node in conf.nodes)
    for host in sorted(_collect_node_names(logs)):
        node = find_configured_node(conf, host)
        if node is None:
            if has_all_names:
                yield f"It has no node that is named {host}."
        elif not node.nodeid_generated and contradicts_id(logs.by_host.get(host, []), node.nodeid):
            yield f"It gives {host} the node ID {node.nodeid}, but the log of {host} shows another ID."
    yield from _iter_unknown_ids(conf, collect_mentioned_ids(logs))


def _collect_node_names(logs: Logs) -> set[str]:
    """Return the names that certainly belong to nodes. A QNetd host isn't a node, and a file's name proves nothing."""
    lines = [line for line in logs.iter_lines() if line.program in (COROSYNC, *PMXCFS_AND_HA)]
    writers = {line.host for line in lines if line.header.node}
    return writers | {line.values["host"] for line in lines if "host" in line.values}


def _iter_capture_differences(conf: CorosyncConf, addresses: Mapping[int, Collection[str]]) -> Iterator[str]:
    yield from _iter_unknown_ids(conf, addresses)
    for node in conf.nodes:
        captured = addresses.get(node.nodeid)
        is_exported = captured == {get_placeholder_address(node.nodeid)}  # `export --pcap` makes up the addresses.
        if not captured or is_exported or node.nodeid_generated or not all(map(is_address, node.addresses)):
            continue
        if set(map(ip_address, node.addresses)).isdisjoint(map(ip_address, captured)):
            yield f"It gives node {node.nodeid} the address {node.addresses[0]}, but the capture shows {min(captured)}."


def _iter_unknown_ids(conf: CorosyncConf, nodeids: Collection[int]) -> Iterator[str]:
    if not any(node.nodeid_generated for node in conf.nodes):
        for nodeid in sorted(set(nodeids) - {node.nodeid for node in conf.nodes}):
            yield f"It has no node with the ID {nodeid}."

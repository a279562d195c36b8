"""The text of the dialog that shows the status of a recording's links."""

from totemviz.events.events import HostLinkChanged
from totemviz.formatting import format_duration
from totemviz.model.narration.formatting import format_node
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import DaemonState


def format_link_status(state: ClusterState, now_ns: int) -> list[str]:
    """Return the lines of a dialog that lists a recording's knet links, with their round-trip time or downtime.

    `now_ns` is the current virtual time. If the recording has no link data, the only line says so.
    """
    if not state.host_links:
        return ["The recording doesn't show the status of any link at this point."]
    lines = []
    are_memberships_unchanged = []  # One flag for each link that is down.
    has_active_link = False
    is_redundant = any(link != 0 for _, _, link in state.host_links)
    for (nodeid, peer, link), event in sorted(state.host_links.items()):
        assert isinstance(event.body, HostLinkChanged)
        node = state.nodes[nodeid]
        age = format_duration(now_ns - event.time_ns)
        is_active_link = False
        status = "down" if event.body.change == "down" else "up"
        # Only a running corosync reports the changes of its links.
        if node.state in (DaemonState.UNKNOWN, DaemonState.DOWN):
            status = f"unknown (was {status} {age} ago)"
        elif event.body.change == "down":
            status += f" for {age}"
            are_memberships_unchanged.append(peer in node.members and node.state_since_ns < event.time_ns)
        else:
            is_latency_known = event.body.latency_ns >= 0
            if is_latency_known:
                status += f", round trip {format_duration(event.body.latency_ns)}"
            is_active_link = is_redundant and state.best_links.get((nodeid, peer)) == link
        has_active_link |= is_active_link
        name = f"{format_node(state, nodeid)} → {format_node(state, peer)} link {link}"
        lines.append(f"{'◆' if is_active_link else ' '} {name}  {status}")
    if has_active_link:
        lines += ["", "◆ marks the link that carries the token and the messages."]
    if are_memberships_unchanged and all(are_memberships_unchanged):
        lines += ["", "The membership has not changed since the link went down."]
    return lines

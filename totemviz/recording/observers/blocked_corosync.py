"""Detection of a corosync that blocks during a membership change (`Rule.BLOCKED_COROSYNC`).

knet answers pings in its own threads, but Totem runs in the main thread, which also writes the ring ID file
(corosync's `main.c: corosync_ring_id_store`). A running node would resend its commit token, and then send joins.
"""

from collections.abc import Iterator

from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.recording.observers.findings import JUST_AFTER_NS, Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule

_BLOCKED = Status(Part.COROSYNC, State.COROSYNC_BLOCKED, detail="probably on its ring ID file")


def find_blocked_corosync(traffic: Traffic) -> Iterator[Inference]:
    """Yield a status for the start and the end of each period in which a node answers only pings."""
    committed_ns: dict[int, int] = {}  # The nodes whose last message was a commit token, and when they sent it.
    answered_ns: dict[int, int] = {}  # When each of those nodes last answered a ping.
    max_pong_interval_ns = traffic.token_ns // 2  # knet sends two pings in this time.
    blocked_nodes: set[int] = set()
    for time_ns, route, packet_type, _ in traffic:
        node = route.source
        if packet_type not in knet.HEARTBEAT_TYPES:
            committed_ns.pop(node, None)
            if node in blocked_nodes:
                blocked_nodes.remove(node)
                yield Inference(time_ns, node, Status(Part.COROSYNC, State.OK), Rule.BLOCKED_COROSYNC)
            if packet_type == wire.COMMIT_TOKEN:
                committed_ns[node] = answered_ns[node] = time_ns
        elif packet_type == knet.PONG and node in committed_ns:
            has_missed_ping = time_ns - answered_ns[node] > max_pong_interval_ns
            answered_ns[node] = time_ns
            if has_missed_ping:  # The whole process or its network has stopped, not just the main thread.
                del committed_ns[node]
            elif time_ns - committed_ns[node] > traffic.token_ns:
                since_ns = committed_ns.pop(node)
                if not _has_random_loss(traffic, since_ns - traffic.token_ns, time_ns):
                    blocked_nodes.add(node)
                    yield Inference(since_ns + JUST_AFTER_NS, node, _BLOCKED, Rule.BLOCKED_COROSYNC)


def _has_random_loss(traffic: Traffic, since_ns: int, until_ns: int) -> bool:
    """Return whether pings were lost in a period, and no single node was involved in all of the losses.

    Random loss can take down all of a node's links. The node then can't send, although its corosync isn't blocked.
    """
    routes = [loss.route for loss in traffic.ping_losses if since_ns <= loss.time_ns <= until_ns]
    if not routes:
        return False
    common_nodes = set.intersection(*({route.source, route.target} for route in routes))
    return not common_nodes

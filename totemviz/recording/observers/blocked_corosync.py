"""Rule C7 detects when corosync blocks during a membership change.

knet answers pings in its own threads, but Totem runs in the main thread, which also writes the ring ID file
(corosync's `main.c: corosync_ring_id_store`). A running node would resend its commit token, and then send joins.
"""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.recording.observers.traffic import Inference, Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule

_BLOCKED = Status(Part.COROSYNC, State.COROSYNC_BLOCKED, detail="probably on its ring ID file")


def find_blocked_corosync(traffic: Traffic) -> Iterator[Inference]:
    """Yield a status for the start and the end of each period in which a node answers only pings."""
    committed_ns: dict[int, int] = {}
    answered_ns: dict[int, int] = {}
    blocked: set[int] = set()
    for time_ns, route, data in traffic:
        node = route.source
        if data[0] != knet.VERSION:
            committed_ns.pop(node, None)
            if node in blocked:
                blocked.remove(node)
                yield Inference(time_ns, node, Status(Part.COROSYNC, State.OK), Rule.BLOCKED_COROSYNC)
            if data[3] == wire.COMMIT_TOKEN:
                committed_ns[node] = answered_ns[node] = time_ns
        elif data[1] == knet.PONG and node in committed_ns:
            has_missed_ping = time_ns - answered_ns[node] > traffic.token_ns // 2
            answered_ns[node] = time_ns
            if has_missed_ping:
                del committed_ns[node]
            elif time_ns - committed_ns[node] > traffic.token_ns:
                since_ns = committed_ns.pop(node)
                if not _has_random_loss(traffic, since_ns - traffic.token_ns, time_ns):
                    blocked.add(node)
                    yield Inference(since_ns + 1, node, _BLOCKED, Rule.BLOCKED_COROSYNC)


def _has_random_loss(traffic: Traffic, since_ns: int, until_ns: int) -> bool:
    """Return whether pings were lost in a period, and no single node was involved in all of the losses.

    Random loss can take down all of a node's links. The node then can't send, although its corosync isn't blocked.
    """
    ends = [{route.source, route.target} for time_ns, route in traffic.lost_pings if since_ns <= time_ns <= until_ns]
    return bool(ends) and not set.intersection(*ends)

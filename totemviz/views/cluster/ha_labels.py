"""The labels of a node's role, its guests, and its healthy watchdog and HA lock."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import product

from totemviz.events.events import WORLD
from totemviz.events.status import Part, State
from totemviz.formatting import format_count, format_seconds
from totemviz.model.narration.formatting import format_guest
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.guest import GuestSnapshot
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.spans import Span
from totemviz.views.cluster.scene import NO_LABEL, Label, create_label
from totemviz.views.cluster.status_labels import label_span
from totemviz.views.drawing.palette import Tone


def label_master(state: ClusterState, node: NodeSnapshot) -> Label:
    """Return a label if a node is the HA master. A former master might not have noticed its successor yet."""
    masters = (peer for peer in state.nodes.values() if peer.crm_state == "master")
    if node is not max(masters, key=lambda peer: peer.crm_since_ns, default=None):
        return NO_LABEL
    return create_label("ha_master", Tone.FAINT, "HA master", "master", term="HA master")


def label_guests(state: ClusterState, nodeid: int, problems: Sequence[Span], now_ns: int) -> Label:
    """Return a label that covers a node's worst-affected guests and its running guests."""
    spans = [span for span in problems if span.status.part is Part.GUEST and nodeid in span.status.peers]
    running = [guest.name for guest in state.guests.values() if nodeid in _list_hosts(state, guest)]
    if spans:
        status = label_span(state, spans[0], now_ns)
        names = _list_names([span.status.name for span in spans if span.state is spans[0].state])
        wordings = [*map(" ".join, product(names, status.wordings))]
        if healthy := [name for name in running if state.spans.get_state(WORLD, Part.GUEST, name) is State.OK]:
            wordings[:0] = map(", ● ".join, product(wordings, _list_names(healthy)))
        return status._replace(wordings=(*wordings, status.wordings[-1]))
    if not running:
        return NO_LABEL
    if state.nodes[nodeid].is_powered_off:  # A separate step reports that the guests are down.
        return create_label("guests", Tone.FAINT, *_list_names(running))
    return create_label("guests", Tone.TEXT, *_list_names(running)).add_prefix("● ")


def _list_hosts(state: ClusterState, guest: GuestSnapshot) -> Collection[int]:
    """Return the nodes on which to show a guest. A stopped guest stays visible until a step reports its outage."""
    span = state.spans.get_current(WORLD, Part.GUEST, guest.name)
    return guest.runs_on or (span.status.peers if span and span.state is State.OK else ())


def _list_names(service_ids: Sequence[str]) -> list[str]:
    """Return the wordings for some guests, from the longest to the shortest."""
    names = ", ".join(map(format_guest, service_ids))
    vmids = ", ".join(service_id.partition(":")[2] for service_id in service_ids)
    return [names, vmids, min(vmids, format_count(len(service_ids), "guest"), key=len)]


def label_healthy_watchdog(state: ClusterState, node: NodeSnapshot) -> Label:
    """Return whether the watchdog is armed, or `NO_LABEL` if the node is off or that is unknown."""
    status = state.spans.get_state(node.info.nodeid, Part.WATCHDOG)
    if node.is_powered_off or status is State.UNKNOWN:
        return NO_LABEL
    return create_label("watchdog", Tone.FAINT, *(("not armed", "idle") if status is State.INACTIVE else ("armed",)))


def label_lock_age(state: ClusterState, node: NodeSnapshot, now_ns: int, tone: Tone) -> Label:
    """Return when a node last renewed its HA lock, or `NO_LABEL` if it has none or that is unknown."""
    if node.ha_lock_renewed_ns < 0 or state.spans.get_state(node.info.nodeid, Part.LOCK) is not State.OK:
        return NO_LABEL
    age = format_seconds(now_ns - node.ha_lock_renewed_ns)
    return create_label("lock_age", tone, f"renewed {age} ago", f"{age} old")

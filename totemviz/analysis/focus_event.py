"""What ``y`` explains: the event that the headline speaks of."""

from __future__ import annotations

from totemviz.corosync import effects as corosync
from totemviz.debugger.idle import is_idle
from totemviz.narration.event_text import KINDS, is_turning_point
from totemviz.narration.headline import MERGE_DETECT, claims, is_told_as_it_is
from totemviz.narration.statements import Claim, guests, nodes, ring
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.cluster import ClusterView
from totemviz.state.watchdog import danger
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline

_BEHIND: dict[type[Claim], tuple[type, ...]] = {
    ring.TokenLost: (ev.DatagramDropped, ev.ProcessKilled),
    guests.Back: (ev.GuestStarted,),
    nodes.Gone: (ev.NodeFenced, ev.ProcessKilled, corosync.DaemonExited),
    nodes.SaveLost: (pmxcfs.TreeLoaded, pmxcfs.ChangeCommitted),
    guests.Off: (ev.GuestStopped, ev.NodeFenced),
}
"""What the headline claims, first things first, and the events that it speaks of; all else is the latest news."""


def subject(timeline: Timeline, view: ClusterView, picked: int = -1) -> int:
    """The event to explain at the cursor; while the ring idles the latest news, or what last changed the cluster.

    An event that somebody has ``picked`` is explained itself, as long as the cursor stands there.
    """
    here, now_ns = view.event_id, view.time_ns
    if view.last is None or here == picked or is_told_as_it_is(view.last):
        return here
    is_routine = is_idle(view.last) or getattr(view.last.body, "kind", "") == MERGE_DETECT
    is_routine = is_routine or isinstance(view.last.body, ev.DiskWrittenBack) or _is_of_a_reset(timeline, view.last)
    is_routine = is_routine or (view.token.how == "lost" and not is_turning_point(view.last))
    if not is_routine and not any(ring.new_ring(view, now_ns)):
        return here
    claimed = claims(view)
    if all(isinstance(claim, ring.OfToken) for claim in claimed):
        return view.turn if view.turn >= 0 else here
    in_danger = {nodeid for nodeid, node in view.nodes.items() if danger(node, now_ns)}
    known = {type(claim) for claim in claimed}
    kinds = next((kinds for claim, kinds in _BEHIND.items() if not in_danger and claim in known), ())
    for event in map(timeline.__getitem__, range(here, -1, -1) if kinds else ()):
        is_it = isinstance(event.body, kinds) and _is_whole(event) and not _is_of_a_reset(timeline, event)
        if is_it and getattr(event.body, "source", view.token.node) == view.token.node:
            return int(event.id)
    hanging = {
        nodeid
        for nodeid, node in view.nodes.items()
        if node.disk_trouble or node.disk_hangs(now_ns) or node.loaded_until_ns > now_ns
    }
    left_behind = {nodeid for nodeid, node in view.nodes.items() if node.state == "DOWN" and node.old_conf}
    about = in_danger or hanging or left_behind or {*view.nodes}
    events = map(timeline.__getitem__, range(here, -1, -1))
    again = () if in_danger else ev.GuestStarted  # what became of it, wherever that is
    news = (event for event in events if _is_news(event) and (event.node in about or isinstance(event.body, again)))
    return next((event.id for event in news if not _is_of_a_reset(timeline, event)), here)


def _is_news(event: ev.Event) -> bool:
    return KINDS[type(event.body)].news and _is_whole(event)


def _is_whole(event: ev.Event) -> bool:
    """Of what a node commits only a tree that it took from another is news; of what gets lost, only the token."""
    body = event.body
    if isinstance(body, ev.DatagramDropped):
        return body.kind == "orf_token"
    return not isinstance(body, pmxcfs.ChangeCommitted) or bool(body.rows)


def _is_of_a_reset(timeline: Timeline, event: ev.Event) -> bool:
    """What dies with its host is no news beside the reset."""
    return event.cause >= 0 and isinstance(timeline[event.cause].body, ev.NodeFenced)

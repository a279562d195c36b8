"""The line a learner reads first: which claims matter at the cursor (``trace.claims``), trouble before routine."""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.corosync import effects as corosync
from totemviz.narration.event_text import KINDS
from totemviz.narration.statements import Claim, Happened, NothingYet, guests, nodes, ring, watchdog
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster import ClusterView
from totemviz.trace import events as ev

MERGE_DETECT = "memb_merge_detect"


def headline(view: ClusterView, now_ns: int | None = None, *, ring_only: bool = False) -> str:
    """What is going on and why, in words. ``now_ns`` lets a running clock be later than the last event."""
    return in_words(claims(view, now_ns, ring_only=ring_only), view)


def news(found: Iterable[Claim]) -> list[Claim]:
    """The same without where the token is, for who sees that; empty if there is nothing else to tell."""
    return [claim for claim in found if not isinstance(claim, ring.OfToken)]


def in_words(found: Iterable[Claim], view: ClusterView) -> str:
    """The claims one after the other."""
    return " ".join(claim.told(view) for claim in found)


def claims(view: ClusterView, now_ns: int | None = None, *, ring_only: bool = False) -> list[Claim]:
    """What matters now, trouble first.

    ``ring_only``: of the ring and its messages; nothing of guests, watchdogs and disks.
    """
    now_ns = view.time_ns if now_ns is None else max(now_ns, view.time_ns)
    if view.run is None or view.last is None:
        return [NothingYet()]
    if isinstance(view.last.body, ev.NodeFenced):
        return [*nodes.none_runs(view, now_ns)] or [watchdog.WereReset((view.last.node,))]
    if ring_only:
        return _trouble(view, now_ns) or _latest(view, view.last, now_ns)
    threats = [*watchdog.threats(view, now_ns)]
    first = threats or [*nodes.loses_quorum(view, now_ns)]
    if trouble := _trouble(view, now_ns):
        return first + trouble
    main, back, disk = _latest(view, view.last, now_ns), [*guests.back(view, now_ns)], [*nodes.idle_disk(view, now_ns)]
    if back and isinstance(main[0], Happened) and isinstance(view.last.body, ev.GuestStarted):
        main, back = back, []
    elif disk and view.token.how == "held" and isinstance(main[0], ring.Place):
        main, disk = disk, []
    if threats:
        return [*threats, *(claim for claim in nodes.read_only(view) if isinstance(claim, nodes.Start)), *main]
    says_it = isinstance(main[0], nodes.InParts) or _says_who_cannot_write(view.last, main)
    sides = [] if says_it else [*nodes.read_only(view)]
    sides += nodes.left_behind(view, now_ns)
    sides += nodes.gone(view, now_ns)
    sides += nodes.lost_saves(view, now_ns)
    sides += guests.off(view, now_ns)
    sides += [*back, *nodes.link_down(view), *nodes.device_missed(view), *disk]
    if sides and isinstance(main[0], ring.OfToken):
        return first + sides + main  # where there is room for one of them, it is not the routine
    return first + main + (sides or ([*ring.held_until(view, now_ns)] if isinstance(main[-1], ring.Place) else []))


def _latest(view: ClusterView, last: ev.Event, now_ns: int) -> list[Claim]:
    """The news: that there are several rings, what has happened, a new ring; else where the token is."""
    is_answer = isinstance(last.body, ev.WriteFinished) and last.body.write > 0  # to who wrote it
    is_somebodys = is_answer or isinstance(last.body, ev.Intervened)
    if view.token.how != "at" and not is_somebodys and (parts := [*nodes.in_parts(view)]):
        return parts
    if is_told_as_it_is(last):
        return [Happened(last)]
    return [*ring.new_ring(view, now_ns)] or [*ring.of_token(view)]


def _trouble(view: ClusterView, now_ns: int) -> list[Claim]:
    """What the ring suffers from: the first of these."""
    gathering = [nodeid for nodeid, node in view.nodes.items() if node.state == "GATHER"]
    gathering = [nodeid for nodeid in gathering if not nodes.is_left_behind(view, nodeid)]
    return (
        [*ring.forming(view, now_ns)]
        or [*nodes.blocked(view, now_ns)]
        or [*ring.gathering(view, now_ns, gathering)]
        or [*ring.lost_token(view, now_ns)]
        or [*nodes.dead(view, now_ns)]
        or [*nodes.none_runs(view, now_ns)]
    )


def is_told_as_it_is(event: ev.Event) -> bool:
    """Whether the event is the news. A search for other rings that nobody hears is routine where a node is gone."""
    return KINDS[type(event.body)].headline and getattr(event.body, "kind", "") != MERGE_DETECT


def _says_who_cannot_write(event: ev.Event, main: list[Claim]) -> bool:
    """Whether the news is already that a node has no quorum."""
    body = event.body
    if not isinstance(main[0], Happened):
        return False
    if isinstance(body, ev.WriteFinished):
        return body.result == -Errno.EACCES
    return isinstance(body, corosync.QuorumChanged) and not body.quorate

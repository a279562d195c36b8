"""What led to an event: its causes, and the way through it that explains most.

Every event names the one event that made it happen. That is true and often says little: a token is there because
another node passed it on. So some kinds of events also have a *reason*, found by rules: a node that looks for members
because it heard another ring could hear it only since a link was mended or since somebody runs again; a quorum changed
because a ring did; a message was sent again because it was lost. ``Causes.of`` gives all of an event's causes, the one
that explains it first; ``chain`` follows those.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable
from itertools import pairwise
from typing import Any, NamedTuple

from totemviz.corosync import effects as corosync
from totemviz.narration.formatting import AGAIN
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.totem import effects as totem
from totemviz.totem.states import Gather
from totemviz.totem.wire import Mcast, WireError, decode
from totemviz.trace import events as ev
from totemviz.trace.events import Event, kind_of
from totemviz.trace.incremental_index import Follower
from totemviz.trace.timeline import Timeline

HEARD = (
    Gather.FOREIGN_MESSAGE_OPERATIONAL,
    Gather.FOREIGN_MESSAGE_GATHER,
    Gather.MERGE_OPERATIONAL,
    Gather.MERGE_GATHER,
)
"""Reasons to gather that say: I heard somebody I did not hear before."""

MEMBERSHIP_REASONS = (corosync.ConfchgReason.NODEDOWN, corosync.ConfchgReason.NODEUP)
CHAIN_MAX = 100_000
FREED = ("the lock of a silent node was taken",)
"""What all nodes are about that the HA master has given up."""


class Cause(NamedTuple):
    """An earlier event that led to one, and how: ``because`` is the cause the event itself names."""

    event_id: int
    relation: str = "because"


class Causes(Follower):
    """Finds causes in one timeline, which may grow but not change its past.

    The rules are the methods ``_why_KIND``. What they ask for are earlier events of some kind that are about the same:
    a node, a link, a message (``_ABOUT``).
    """

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        super().__init__()

    # ------------------------------------------------------------------------------------------------------ questions

    def of(self, event: Event) -> list[Cause]:
        """All causes of an event, the one that explains it first; none for a beginning."""
        self.sync(self.timeline, len(self.timeline))
        found: list[Cause] = []
        rule = getattr(self, f"_why_{kind_of(event.body)}", None)
        reason = rule(event, event.body) if rule is not None else None
        if reason is not None and 0 <= reason.event_id < event.id:
            found.append(reason)
        others = [Cause(event.cause), Cause(getattr(event.body, "sent", -1), "sent")]
        if isinstance(event.body, corosync.QuorumChanged) and not event.body.quorate:
            voted = self._prev(ev.DeviceVoted, event.node, event)
            others += [Cause(voted)] if voted >= 0 and not self.timeline[voted].body.votes else []
        for cause in others:
            if 0 <= cause.event_id < event.id and all(cause.event_id != other.event_id for other in found):
                found.append(cause)
        return found

    def chain(self, event_id: int, links_max: int = CHAIN_MAX) -> list[tuple[Event, str]]:
        """The event and what explains it, nearest first, back to a beginning; with how each led to the one before.

        At most ``links_max`` of them.
        """
        found: list[tuple[Event, str]] = []
        relation = ""
        while len(found) < links_max and 0 <= event_id < len(self.timeline):
            event = self.timeline[event_id]
            found.append((event, relation))
            causes = self.of(event)
            if not causes:
                break
            event_id, relation = causes[0]
        return found

    # ----------------------------------------------------------------------------------------------------- the tables

    def _restart(self) -> None:
        self._known: dict[tuple[type, object], list[int]] = {}

    def _take(self, event: Event) -> None:
        about = _ABOUT.get(type(event.body))
        for what in about(event, event.body, self.timeline) if about is not None else ():
            self._known.setdefault((type(event.body), what), []).append(event.id)

    def _prev(self, kind: type | tuple[type, ...], what: object, before: Event) -> int:
        """The latest event of a kind about something, earlier than one; -1 if there is none."""
        kinds = kind if isinstance(kind, tuple) else (kind,)
        found = (self._known.get((one, what), ()) for one in kinds)
        return max((ids[at - 1] for ids in found if (at := bisect_left(ids, before.id))), default=-1)

    def _of_reset(self, event_id: int) -> int:
        """The reset of a host of which something died; else the event itself."""
        cause = self.timeline[event_id].cause if event_id >= 0 else -1
        return cause if cause >= 0 and isinstance(self.timeline[cause].body, ev.NodeFenced) else event_id

    # ------------------------------------------------------------------------------------------------------ the rules

    def _why_datagram_received(self, event: Event, body: ev.DatagramReceived) -> Cause | None:
        queued = self._prev(ev.DatagramQueued, (body.sent, event.node), event)
        if queued < 0 or not isinstance(self.timeline[self.timeline[queued].cause].body, ev.ProcessBlocked):
            return None  # else it waited for too short a time to tell
        return Cause(max(queued, self._prev(ev.ProcessResumed, event.node, event)), "it had waited there")

    def _why_datagram_sent(self, event: Event, body: ev.DatagramSent) -> Cause | None:
        """A message sent again: the one that was lost."""
        message = _mcast(body) if body.kind == "mcast" else None
        lost = self._prev(ev.DatagramDropped, message.seq, event) if message is not None else -1
        first = _mcast(self.timeline[self.timeline[lost].body.sent].body) if lost >= 0 else None
        is_same = first is not None and message is not None and first.ring_id == message.ring_id
        return Cause(lost, "it was lost") if is_same else None

    def _why_message_ordered(self, event: Event, body: totem.MessageOrdered) -> Cause | None:
        """A message: who wanted to send it, not how the token came."""
        return Cause(self._prev(totem.MessageSubmitted, (event.node, *body.numbers[-1:]), event))

    def _why_packet_delivered(self, event: Event, body: totem.PacketDelivered | corosync.CpgDelivered) -> Cause | None:
        """A node's own message, which it has as soon as it has sent it: that, not the token."""
        sent = self._prev(totem.MessageOrdered, (event.node, body.seq), event)
        return Cause(sent) if sent > event.cause else None

    _why_cpg_delivered = _why_packet_delivered

    def _why_tree_loaded(self, event: Event, body: pmxcfs.TreeLoaded) -> Cause | None:
        """What a node reads from its disk when it starts again: how it ended."""
        return Cause(self._prev(ev.ProcessKilled, ("pmxcfs", event.node), event), "what its disk had not kept is gone")

    def _why_state_entered(self, event: Event, body: totem.StateEntered) -> Cause | None:
        """Why a node hears of a ring it did not hear of before: the latest mended link or resumed process.

        Of a recorded node only its messages are known: it forms a ring since it looked for members.
        """
        if event.inferred:
            if body.state != "GATHER":
                return Cause(self._prev(totem.StateEntered, event.node, event))
            return Cause(event.cause, "nobody answered") if body.reason == Gather.TOKEN_LOST_OPERATIONAL else None
        if body.reason not in HEARD or event.cause < 0:
            return None
        heard = self.timeline[event.cause].body
        if not isinstance(heard, ev.DatagramReceived):
            return None
        here, there = event.node, heard.source
        since = min(self._prev(totem.MembershipInstalled, node, event) for node in (here, there))
        mended = (self._mended(pair, event) for pair in ((there, here), (here, there)))
        latest = max(*mended, *(self._prev(ev.ProcessResumed, node, event) for node in (here, there)))
        return Cause(latest, "only since then can it hear the other ring") if latest > since else None

    def _mended(self, pair: tuple[int, int], before: Event) -> int:
        """When a link was last whole again that had been cut; -1 if it never was."""
        changes = [index for index in self._known.get((ev.LinkChanged, pair), ()) if index < before.id]
        mended = (
            later
            for earlier, later in pairwise(changes)
            if self.timeline[earlier].body.cut and not self.timeline[later].body.cut
        )
        return max(mended, default=-1)

    def _why_token_released(self, event: Event, body: totem.TokenReleased) -> Cause | None:
        """A recorded token that is sent again."""
        return Cause(event.cause, "nobody answered") if event.inferred and body.reason == AGAIN else None

    def _why_quorum_changed(self, event: Event, body: corosync.QuorumChanged | corosync.SyncCompleted) -> Cause | None:
        ring = self._prev(totem.MembershipInstalled, (event.node, body.ring_id), event)
        voted = self._prev(ev.DeviceVoted, event.node, event)
        is_decisive = isinstance(body, corosync.QuorumChanged) and body.quorate and voted > ring
        return Cause(voted, "with its vote") if is_decisive else Cause(ring, "in this ring")

    _why_sync_completed = _why_quorum_changed

    def _why_cpg_confchg(self, event: Event, body: corosync.CpgConfchg) -> Cause | None:
        if not any(member.reason in MEMBERSHIP_REASONS for member in (*body.left, *body.joined)):
            return None
        return Cause(self._prev(totem.MembershipInstalled, event.node, event), "in this ring")

    def _why_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> Cause | None:
        """A process that waits for a disk: what is the matter with the disk, not why it was needed."""
        if body.disk != "fails":
            return None
        trouble = self._prev((ev.DiskFaulted, ev.DiskChanged, ev.DiskLoaded), event.node, event)
        return Cause(trouble, "since then the disk makes it wait")

    def _why_watchdog_warned(self, event: Event, body: ev.WatchdogWarned) -> Cause | None:
        """Between the two is something that does not happen."""
        blocked = event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ProcessBlocked)
        return Cause(event.cause, "so its HA lock is not renewed") if blocked else None

    def _why_retransmit_checked(self, event: Event, body: totem.RetransmitChecked) -> Cause | None:
        seqs = (*body.resent, *body.requested, *(seq for seq, _ in body.missing))
        return Cause(
            max((self._prev(ev.DatagramDropped, seq, event) for seq in seqs), default=-1), "somebody misses it"
        )

    def _why_timer_expired(self, event: Event, body: ev.TimerExpired) -> Cause | None:
        """A token sent again: the one that was lost."""
        if body.timer != totem.TotemTimer.TOKEN_RETRANSMIT.value:
            return None
        lost = self._prev(ev.DatagramDropped, ("token", event.node), event)
        return Cause(lost, "nobody has it") if lost > event.cause else None

    def _why_change_applied(self, event: Event, body: pmxcfs.ChangeApplied) -> Cause | None:
        """A lock taken from its holder: the judgement."""
        judged = self._prev(pmxcfs.LockExpired, body.path, event) if body.operation == "unlock" else -1
        return Cause(judged, "so it tells everybody")

    def _why_lock_expired(self, event: Event, body: pmxcfs.LockExpired) -> Cause | None:
        """The lock of a node's HA manager: what became of it, or of its node. That others want it is no reason."""
        node = re.fullmatch(r"priv/lock/ha_agent_(.+)_lock", body.path)
        if node is None or (event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ClockSet)):
            return None
        nodeid = self._named().get(node[1], 0)
        killed = self._of_reset(self._prev(ev.ProcessKilled, ("corosync", nodeid), event))
        silent = self._prev((ev.NodeFenced, ev.LrmStateChanged), nodeid, event)
        return Cause(max(killed, silent), "since then nobody renews it")

    def _named(self) -> dict[str, int]:
        """The ids of the nodes by their names."""
        added = (self.timeline[index].body.info for index in self._known.get((ev.NodeAdded, ev.WORLD), ()))
        return {info.name: info.nodeid for info in (*self.timeline[0].body.nodes, *added)}

    def _why_ha_state_changed(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        """Why the HA master sees a node or a guest in another way."""
        if body.what == "node" and body.old == "fence":
            lock = f"priv/lock/ha_agent_{body.name}_lock"
            return Cause(self._prev(pmxcfs.LockExpired, lock, event), "so it can be taken")
        if body.what == "service" and body.old == "fence":
            return Cause(self._prev(ev.HaStateChanged, FREED, event), "so")
        if body.what == "service" and body.old == "recovery":
            return Cause(self._prev((ev.HaStateChanged, ev.GuestStopped), body.name, event), "a node was found for it")
        return None

    def _why_guest_started(self, event: Event, body: ev.GuestStarted) -> Cause | None:
        """The decision of the HA master, or the end of the guest that its own node noticed.

        If it still runs elsewhere: why its old node was not reset.
        """
        old = self._prev(ev.GuestStarted, body.guest, event)
        if not body.source and old > self._prev(ev.GuestStopped, body.guest, event):
            expired = self._prev(ev.WatchdogExpired, self.timeline[old].node, event)
            if expired >= 0 and self._why_watchdog_expired(self.timeline[expired]) is not None:
                return Cause(expired, "nothing has reset its old node")
        before = self._prev((ev.HaStateChanged, ev.GuestStopped), body.guest, event)
        return Cause(before, "so its node starts it") if not body.source else None

    def _why_watchdog_expired(self, event: Event, _body: object = None) -> Cause | None:
        """Why it resets nothing."""
        broken = max(self._prev(ev.Intervened, ("break_watchdog", node), event) for node in (ev.WORLD, event.node))
        return Cause(broken, "since then it resets nothing") if broken >= 0 else None

    def _why_log(self, event: Event, body: totem.Log) -> Cause | None:
        """What a node's HA manager does with a guest: what was decided, or became, of that guest."""
        guest = re.search(r"\b(vm|ct):\d+", body.text) if body.subsystem == "pve-ha-lrm" else None
        return Cause(self._prev((ev.HaStateChanged, ev.GuestStopped), guest[0], event), "so") if guest else None


def _mcast(body: ev.Body) -> Mcast | None:
    """The ordered message in a datagram that was sent, None if there is none."""
    try:
        message = decode(body.data) if isinstance(body, ev.DatagramSent) else None
    except WireError:
        return None
    return message if isinstance(message, Mcast) else None


def _about_dropped(event: Event, body: ev.DatagramDropped, timeline: Timeline) -> tuple[object, ...]:
    """A lost token is about who sent it, a lost message about its number."""
    if body.kind == "orf_token":
        return (("token", body.source),)
    message = _mcast(timeline[body.sent].body) if body.kind == "mcast" and 0 <= body.sent < event.id else None
    return (message.seq,) if message is not None else ()


_ABOUT: dict[type, Callable[[Event, Any, Timeline], tuple[object, ...]]] = {
    **dict.fromkeys(
        (
            *(ev.ProcessResumed, ev.DiskFaulted, ev.DiskChanged, ev.DiskLoaded),
            *(ev.NodeFenced, ev.WatchdogExpired, ev.DeviceVoted),
        ),
        lambda event, body, _: (event.node,),
    ),
    ev.NodeAdded: lambda event, body, _: (ev.WORLD,),
    ev.LinkChanged: lambda event, body, _: ((body.source, body.target),),
    ev.ProcessKilled: lambda event, body, _: ((body.process, event.node),),
    ev.DatagramQueued: lambda event, body, _: ((body.sent, event.node),),
    ev.DatagramDropped: _about_dropped,
    ev.HaStateChanged: lambda event, body, _: (
        (body.name, FREED) if (body.what, body.old) == ("node", "fence") else (body.name,)
    ),
    **dict.fromkeys((ev.GuestStarted, ev.GuestStopped), lambda event, body, _: (body.guest,)),
    ev.LrmStateChanged: lambda event, body, _: (event.node,) if body.new == "lost_agent_lock" else (),
    ev.Intervened: lambda event, body, _: ((body.action, event.node),),
    totem.MembershipInstalled: lambda event, body, _: (event.node, (event.node, body.ring_id)),
    totem.StateEntered: lambda event, body, _: (event.node,) if event.inferred else (),
    totem.MessageSubmitted: lambda event, body, _: ((event.node, body.number),),
    totem.MessageOrdered: lambda event, body, _: ((event.node, body.seq),),
    pmxcfs.LockExpired: lambda event, body, _: (body.path,),
}
"""What the events that rules ask for are about."""

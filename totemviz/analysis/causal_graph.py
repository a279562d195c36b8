"""The causes of each event, and the path through them that best explains the event.

Every event records the event that directly triggered it. That cause is often uninformative: a token arrives because
another node passed it on. Rules therefore find a more meaningful cause for some kinds of events. For example, a node
detects another ring only because a link was repaired or a process resumed, quorum changes because the membership
changed, and a message is retransmitted because it was lost.

`CausalGraph.find_causes` returns all causes of an event, with the best explanation first. `CausalGraph.trace_back`
follows the best explanations.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable
from itertools import groupby, pairwise
from typing import Any, NamedTuple

from totemviz.corosync import effects as corosync
from totemviz.narration.formatting import RETRANSMIT_TIMEOUT
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.totem import effects as totem
from totemviz.totem.states import GatherReason
from totemviz.totem.wire import Mcast, WireError, decode
from totemviz.trace import events as ev
from totemviz.trace.events import Event, get_event_kind
from totemviz.trace.incremental_index import IncrementalIndex
from totemviz.trace.timeline import Timeline

FOREIGN_NODE_REASONS = (
    GatherReason.FOREIGN_MESSAGE_OPERATIONAL,
    GatherReason.FOREIGN_MESSAGE_GATHER,
    GatherReason.MERGE_OPERATIONAL,
    GatherReason.MERGE_GATHER,
)
"""The reasons for entering GATHER that mean that a node outside the ring was detected."""

MEMBERSHIP_REASONS = (corosync.ConfchgReason.NODEDOWN, corosync.ConfchgReason.NODEUP)
MAX_CHAIN_STEPS = 100_000
FENCED_NODE_KEY = ("the lock of a failed node was taken",)
"""The index key of the events in which any node leaves the HA state `fence`."""


class Cause(NamedTuple):
    """An earlier event that led to another event.

    Attributes:
        event_id: The ID of the earlier event.
        relation: A phrase that connects the two events, such as `it was lost`. The default, `because`, is for a cause
            that needs no explanation.
    """

    event_id: int
    relation: str = "because"


class CausalGraph(IncrementalIndex):
    """An index that finds the causes of the events in an append-only timeline.

    Create it with the timeline, and call `find_causes` or `trace_back`. Both read any new events first.

    The rules are the methods named `_why_KIND`, where KIND is an event kind. Each rule returns the best explanation, or
    None. Rules look up earlier events by type and by a key such as a node, link, or message (see `_INDEX_KEYS`).
    """

    routine = False

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        super().__init__()

    # Queries

    def find_causes(self, event: Event) -> list[Cause]:
        """Return all causes of an event, with the best explanation first. A root cause has none."""
        self.sync(self.timeline, len(self.timeline))
        causes: list[Cause] = []
        rule = getattr(self, f"_why_{get_event_kind(event.body)}", None)
        reason = rule(event, event.body) if rule is not None else None
        if reason is not None and 0 <= reason.event_id < event.id:
            causes.append(reason)
        others = [Cause(event.cause), Cause(getattr(event.body, "sent", -1), "sent")]
        if isinstance(event.body, corosync.QuorumChanged) and not event.body.quorate:
            voted = self._find_vote(event, event.body)
            others += [Cause(voted)] if voted >= 0 and not self.timeline[voted].body.votes else []
        for cause in others:
            if 0 <= cause.event_id < event.id and all(cause.event_id != other.event_id for other in causes):
                causes.append(cause)
        return causes

    def trace_back(self, event_id: int, max_steps: int = MAX_CHAIN_STEPS) -> list[tuple[Event, str]]:
        """Follow the best explanation of each event, from the given event back to its root cause.

        Returns:
            At most `max_steps` pairs of (event, relation), starting with the given event. Each relation is a phrase
                such as `because` that says how the event led to the previous entry in the list, and is "" for the first
                entry. The list is empty if the timeline has no event with this ID.
        """
        chain: list[tuple[Event, str]] = []
        relation = ""
        while len(chain) < max_steps and 0 <= event_id < len(self.timeline):
            event = self.timeline[event_id]
            chain.append((event, relation))
            causes = self.find_causes(event)
            if not causes:
                break
            event_id, relation = causes[0]
        return chain

    # Index

    def _reset(self) -> None:
        self._event_ids: dict[tuple[type, object], list[int]] = {}

    def _add_event(self, event: Event) -> None:
        get_keys = _INDEX_KEYS.get(type(event.body))
        for key in get_keys(event, event.body, self.timeline) if get_keys is not None else ():
            self._event_ids.setdefault((type(event.body), key), []).append(event.id)

    def _find_previous(self, kind: type | tuple[type, ...], key: object, before: Event) -> int:
        """Return the ID of the latest event of this type and key that precedes `before`, or -1."""
        kinds = kind if isinstance(kind, tuple) else (kind,)
        id_lists = (self._event_ids.get((body_type, key), ()) for body_type in kinds)
        return max((ids[index - 1] for ids in id_lists if (index := bisect_left(ids, before.id))), default=-1)

    def _find_vote(self, event: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of the QDevice's vote that applied at a change of quorum, or -1.

        In a log, only a vote at the time of the change counts, because logs omit some votes.
        """
        voted = self._find_previous(ev.QdeviceVoted, event.node, event)
        is_logged = body.votes == ev.UNKNOWN and not event.inferred
        return -1 if is_logged and voted >= 0 and self.timeline[voted].time_ns < event.time_ns else voted

    def _resolve_to_reset(self, event_id: int) -> int:
        """Return the ID of the watchdog reset that caused an event, or `event_id` if no reset did."""
        cause = self.timeline[event_id].cause if event_id >= 0 else -1
        return cause if cause >= 0 and isinstance(self.timeline[cause].body, ev.NodeFenced) else event_id

    # Rules

    def _why_datagram_received(self, event: Event, body: ev.DatagramReceived) -> Cause | None:
        queued = self._find_previous(ev.DatagramQueued, (body.sent, event.node), event)
        if queued < 0 or not isinstance(self.timeline[self.timeline[queued].cause].body, ev.ProcessBlocked):
            return None  # The wait was too short to be worth reporting.
        return Cause(
            max(queued, self._find_previous(ev.ProcessResumed, event.node, event)), "the packet was queued there"
        )

    def _why_datagram_sent(self, event: Event, body: ev.DatagramSent) -> Cause | None:
        """Attribute a retransmitted message to the loss of the original."""
        message = _decode_mcast(body) if body.kind == "mcast" else None
        lost = self._find_previous(ev.DatagramDropped, message.seq, event) if message is not None else -1
        first = _decode_mcast(self.timeline[self.timeline[lost].body.sent].body) if lost >= 0 else None
        is_same = first is not None and message is not None and first.ring_id == message.ring_id
        return Cause(lost, "it was lost") if is_same else None

    def _why_message_ordered(self, event: Event, body: totem.MessageOrdered) -> Cause | None:
        """Attribute an ordered message to its submission instead of the token's arrival."""
        return Cause(self._find_previous(totem.MessageSubmitted, (event.node, *body.numbers[-1:]), event))

    def _why_packet_delivered(self, event: Event, body: totem.PacketDelivered | corosync.CpgDelivered) -> Cause | None:
        """Attribute the delivery of a node's own message to its sending instead of the token."""
        sent = self._find_previous(totem.MessageOrdered, (event.node, body.seq), event)
        return Cause(sent) if sent > event.cause else None

    _why_cpg_delivered = _why_packet_delivered

    def _why_tree_loaded(self, event: Event, body: pmxcfs.TreeLoaded) -> Cause | None:
        """Attribute the tree that pmxcfs loads at startup to the kill of the previous process."""
        return Cause(
            self._find_previous(ev.ProcessKilled, ("pmxcfs", event.node), event), "data that wasn't on the disk is lost"
        )

    def _why_state_entered(self, event: Event, body: totem.StateEntered) -> Cause | None:
        """Attribute the detection of another ring to the latest repaired link, knet link that came up, or resume.

        A recording shows only the messages of a node, so there each state after GATHER is attributed to the previous
        state.
        """
        if event.inferred:
            if body.state != "GATHER":
                return Cause(self._find_previous(totem.StateEntered, event.node, event))
            return (
                Cause(event.cause, "no node answered") if body.reason == GatherReason.TOKEN_LOST_OPERATIONAL else None
            )
        if body.reason not in FOREIGN_NODE_REASONS or event.cause < 0:
            return None
        trigger = self.timeline[event.cause].body
        if not isinstance(trigger, ev.DatagramReceived):
            return None
        local, remote = event.node, trigger.source
        since = min(self._find_previous(totem.MembershipInstalled, node, event) for node in (local, remote))
        pairs = ((remote, local), (local, remote))
        repairs = [self._find_last_repair(pair, event) for pair in pairs]
        repairs += [self._find_previous(ev.HostLinkChanged, (*pair, "up"), event) for pair in pairs]
        latest = max(*repairs, *(self._find_previous(ev.ProcessResumed, node, event) for node in (local, remote)))
        return Cause(latest, "the node can now reach the other ring") if latest > since else None

    def _find_last_repair(self, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the latest event that restored a cut (source, target) link, or -1."""
        changes = [index for index in self._event_ids.get((ev.LinkChanged, pair), ()) if index < before.id]
        repairs = (
            later
            for earlier, later in pairwise(changes)
            if self.timeline[earlier].body.cut and not self.timeline[later].body.cut
        )
        return max(repairs, default=-1)

    def _why_token_released(self, event: Event, body: totem.TokenReleased) -> Cause | None:
        """Attribute a recorded token retransmission to the lack of a response."""
        return Cause(event.cause, "no node answered") if event.inferred and body.reason == RETRANSMIT_TIMEOUT else None

    def _why_quorum_changed(self, event: Event, body: corosync.QuorumChanged) -> Cause | None:
        """Attribute a change of quorum to the latest change of the membership, the votes, or the expected votes."""
        membership = self._why_sync_completed(event, body)
        voted = self._find_vote(event, body)
        changes = [Cause(voted, "with its vote")] if body.quorate else []
        # Votes can also change within a membership. Only changes since the previous report can be the cause.
        reported = self._find_previous(corosync.QuorumChanged, event.node, event)
        if reported > membership.event_id:
            reloaded = self._find_previous(corosync.ConfigReloaded, event.node, event)
            commands = (self._find_previous(ev.Intervened, ("expected_votes", node), event) for node in body.members)
            others = [
                Cause(reloaded, "with these votes"),
                Cause(max(commands, default=-1), "with these expected votes"),
            ]
            changes += [cause for cause in (Cause(voted, "without its vote"), *others) if cause.event_id > reported]
        return max((membership, *changes), key=lambda cause: cause.event_id)

    def _why_sync_completed(self, event: Event, body: corosync.QuorumChanged | corosync.SyncCompleted) -> Cause:
        return Cause(
            self._find_previous(totem.MembershipInstalled, (event.node, body.ring_id), event), "in this membership"
        )

    def _why_datagram_dropped(self, event: Event, body: ev.DatagramDropped) -> Cause | None:
        """Attribute a random packet loss to the change that made the link lossy."""
        if body.reason != ev.RANDOM_LOSS_REASON:
            return None
        changes = self._event_ids.get((ev.LinkChanged, (body.source, body.target)), [])
        earlier = map(self.timeline.__getitem__, changes[: bisect_left(changes, event.id)])
        # A later change of the delay keeps the loss rate, so the cause is the first event with the current rate.
        firsts = [next(same) for _, same in groupby(earlier, key=lambda change: change.body.loss_percent)]
        return Cause(firsts[-1].id, "at random") if firsts else None

    def _why_boot_stalled(self, event: Event, body: ev.BootStalled) -> Cause | None:
        fault = self._find_previous((ev.DiskFaulted, ev.DiskChanged), event.node, event)
        return Cause(fault, "the disk still doesn't respond")

    def _why_cpg_confchg(self, event: Event, body: corosync.CpgConfchg) -> Cause | None:
        if not any(member.reason in MEMBERSHIP_REASONS for member in (*body.left, *body.joined)):
            return None
        return Cause(self._find_previous(totem.MembershipInstalled, event.node, event), "in this membership")

    def _why_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> Cause | None:
        """Attribute a process that is blocked on a failing disk to the disk fault."""
        if body.disk != "fails":
            return None
        fault = self._find_previous((ev.DiskFaulted, ev.DiskChanged, ev.DiskLoadStarted), event.node, event)
        return Cause(fault, "the process has been waiting for the disk")

    def _why_process_resumed(self, event: Event, body: ev.ProcessResumed) -> Cause | None:
        """Attribute the end of a block to a repair of the disk during the block."""
        repaired = self._find_previous(ev.DiskRepaired, event.node, event)
        is_during_block = repaired >= 0 and self.timeline[repaired].time_ns > event.time_ns - body.blocked_ns
        return Cause(repaired, "the disk responds again") if is_during_block else None

    def _why_daemon_exited(self, event: Event, body: corosync.DaemonExited) -> Cause | None:
        """Attribute an exit because of an outdated corosync.conf to the edit that the node missed."""
        edit = self._find_previous(ev.Intervened, "edit_conf", event) if body.old_conf else -1
        return Cause(edit, "the node missed this change")

    def _why_node_booted(self, event: Event, body: ev.NodeBooted) -> Cause | None:
        """Attribute a boot that follows a clean exit of corosync to the `shutdown` intervention."""
        if event.cause < 0 or not isinstance(self.timeline[event.cause].body, corosync.DaemonExited):
            return None
        return Cause(self._find_previous(ev.Intervened, ("shutdown", event.node), event))

    def _why_write_finished(self, event: Event, body: ev.WriteFinished) -> Cause | None:
        """Attribute a user's rejected write to the lack of quorum, and a slow write to a blocked process."""
        if body.write <= 0 or body.result is None:
            return None
        if -body.result in (Errno.EACCES, Errno.EPERM):
            quorum = self._find_previous(corosync.QuorumChanged, event.node, event)
            lacks_quorum = quorum >= 0 and not self.timeline[quorum].body.quorate
            return Cause(quorum, "/etc/pve is read-only without quorum") if lacks_quorum else None
        started_ns, resume = event.time_ns - body.took_ns, event
        while (resumed := self._find_previous(ev.ProcessResumed, event.node, resume)) >= 0:
            resume = self.timeline[resumed]
            if resume.time_ns < started_ns:
                break
            if 2 * min(resume.body.blocked_ns, resume.time_ns - started_ns) > body.took_ns:
                blocked = self._find_previous(ev.ProcessBlocked, (event.node, resume.body.processes), resume)
                return Cause(blocked, "the write has to wait")
        return None

    def _why_lrm_state_changed(self, event: Event, body: ev.LrmStateChanged) -> Cause | None:
        """Attribute a lost HA lock to the end of pmxcfs or corosync, if that daemon hasn't been started again."""
        if body.new != "lost_agent_lock":
            return None
        for daemon, exited in (("pmxcfs", pmxcfs.PmxcfsExited), ("corosync", corosync.DaemonExited)):
            ended = self._find_previous((ev.ProcessKilled, exited), (daemon, event.node), event)
            if ended > self._find_previous(ev.ProcessStarted, (daemon, event.node), event):
                return Cause(ended, f"the lock can't be renewed without {daemon}")
        return None

    def _why_watchdog_warned(self, event: Event, body: ev.WatchdogWarned) -> Cause | None:
        """Connect a watchdog warning to a blocked process through the HA lock that wasn't renewed."""
        blocked = event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ProcessBlocked)
        return Cause(event.cause, "so its HA lock is not renewed") if blocked else None

    def _why_retransmit_checked(self, event: Event, body: totem.RetransmitChecked) -> Cause | None:
        seqs = (*body.resent, *body.requested, *(seq for seq, _ in body.missing))
        return Cause(
            max((self._find_previous(ev.DatagramDropped, seq, event) for seq in seqs), default=-1),
            "a node is missing the message",
        )

    def _why_timer_expired(self, event: Event, body: ev.TimerExpired) -> Cause | None:
        """Attribute the expiry of the token retransmit timer to the loss of the token."""
        if body.timer != totem.TotemTimer.TOKEN_RETRANSMIT.value:
            return None
        lost = self._find_previous(ev.DatagramDropped, ("token", event.node), event)
        return Cause(lost, "no node has the message") if lost > event.cause else None

    def _why_change_applied(self, event: Event, body: pmxcfs.ChangeApplied) -> Cause | None:
        """Attribute the forced release of a lock to the decision that the lock had expired."""
        expired = self._find_previous(pmxcfs.LockExpired, body.path, event) if body.operation == "unlock" else -1
        return Cause(expired, "so it notifies all nodes")

    def _why_lock_expired(self, event: Event, body: pmxcfs.LockExpired) -> Cause | None:
        """Attribute an expired HA agent lock to the failure of its LRM or node.

        The request of another node for the lock is only the trigger.
        """
        node = re.fullmatch(r"priv/lock/ha_agent_(.+)_lock", body.path)
        if node is None or (event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ClockSet)):
            return None
        nodeid = self._map_names_to_ids().get(node[1], 0)
        killed = self._resolve_to_reset(self._find_previous(ev.ProcessKilled, ("corosync", nodeid), event))
        silent = self._find_previous((ev.NodeFenced, ev.LrmStateChanged), nodeid, event)
        return Cause(max(killed, silent), "the lock is no longer renewed")

    def _map_names_to_ids(self) -> dict[str, int]:
        """Return the node IDs by node name."""
        added = (self.timeline[index].body.info for index in self._event_ids.get((ev.NodeAdded, ev.WORLD), ()))
        return {info.name: info.nodeid for info in (*self.timeline[0].body.nodes, *added)}

    def _why_ha_state_changed(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        """Find why the HA master changed the state of a node or guest."""
        if body.subject == "node" and body.old == "fence":
            expired = self._find_previous(pmxcfs.LockExpired, f"priv/lock/ha_agent_{body.name}_lock", event)
            shutdown = self._find_previous(ev.Intervened, ("shutdown", self._map_names_to_ids().get(body.name)), event)
            if shutdown > expired:
                return Cause(shutdown, "the node has released its HA lock")
            return Cause(expired, "so it can be taken")
        if body.subject == "service" and body.old == "fence":
            return Cause(self._find_previous(ev.HaStateChanged, FENCED_NODE_KEY, event), "so")
        if body.subject == "service" and body.old == "recovery":
            return Cause(
                self._find_previous((ev.HaStateChanged, ev.GuestStopped), body.name, event), "a node was found for it"
            )
        return None

    def _why_guest_started(self, event: Event, body: ev.GuestStarted) -> Cause | None:
        """Attribute a guest start to the HA master's decision, or to a stop that its node detected.

        If the guest still runs on its old node, the cause is the watchdog that didn't reset that node.
        """
        if event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ProblemReported | ev.NodeBooted):
            return None  # The diagnosis of the logs has already found the cause.
        old = self._find_previous(ev.GuestStarted, body.guest, event)
        if not body.source and old > self._find_previous(ev.GuestStopped, body.guest, event):
            expired = self._find_previous(ev.WatchdogExpired, self.timeline[old].node, event)
            if expired >= 0 and self._why_watchdog_expired(self.timeline[expired]) is not None:
                return Cause(expired, "its old node wasn't reset")
        before = self._find_previous((ev.HaStateChanged, ev.GuestStopped), body.guest, event)
        return Cause(before, "so its node starts it") if not body.source else None

    def _why_watchdog_expired(self, event: Event, _body: object = None) -> Cause | None:
        """Find the intervention that broke the watchdog, if there was one."""
        broken = max(
            self._find_previous(ev.Intervened, ("break_watchdog", node), event) for node in (ev.WORLD, event.node)
        )
        return Cause(broken, "the watchdog no longer works") if broken >= 0 else None

    def _why_log(self, event: Event, body: totem.Log) -> Cause | None:
        """Attribute an LRM log line about a guest to the guest's latest state change or stop."""
        guest = re.search(r"\b(vm|ct):\d+", body.text) if body.subsystem == "pve-ha-lrm" else None
        return (
            Cause(self._find_previous((ev.HaStateChanged, ev.GuestStopped), guest[0], event), "so") if guest else None
        )


def _decode_mcast(body: ev.Body) -> Mcast | None:
    """Return the multicast in a `DatagramSent` body, or None for any other body or message."""
    try:
        message = decode(body.data) if isinstance(body, ev.DatagramSent) else None
    except WireError:
        return None
    return message if isinstance(message, Mcast) else None


def _get_dropped_keys(event: Event, body: ev.DatagramDropped, timeline: Timeline) -> tuple[object, ...]:
    """Return the index keys of a dropped packet: a token's sender, or a message's sequence number."""
    if body.kind == "orf_token":
        return (("token", body.source),)
    message = _decode_mcast(timeline[body.sent].body) if body.kind == "mcast" and 0 <= body.sent < event.id else None
    return (message.seq,) if message is not None else ()


_INDEX_KEYS: dict[type, Callable[[Event, Any, Timeline], tuple[object, ...]]] = {
    **dict.fromkeys(
        (
            *(ev.ProcessResumed, ev.DiskFaulted, ev.DiskChanged, ev.DiskLoadStarted, ev.DiskRepaired),
            *(ev.NodeFenced, ev.WatchdogExpired, ev.QdeviceVoted, corosync.QuorumChanged, corosync.ConfigReloaded),
        ),
        lambda event, body, _: (event.node,),
    ),
    ev.NodeAdded: lambda event, body, _: (ev.WORLD,),
    ev.HostLinkChanged: lambda event, body, _: ((event.node, body.host, body.change),),
    ev.LinkChanged: lambda event, body, _: ((body.source, body.target),),
    **dict.fromkeys((ev.ProcessKilled, ev.ProcessStarted), lambda event, body, _: ((body.process, event.node),)),
    ev.ProcessBlocked: lambda event, body, _: ((event.node, body.processes),),
    corosync.DaemonExited: lambda event, body, _: (("corosync", event.node),),
    pmxcfs.PmxcfsExited: lambda event, body, _: (("pmxcfs", event.node),),
    ev.DatagramQueued: lambda event, body, _: ((body.sent, event.node),),
    ev.DatagramDropped: _get_dropped_keys,
    ev.HaStateChanged: lambda event, body, _: (
        (body.name, FENCED_NODE_KEY) if (body.subject, body.old) == ("node", "fence") else (body.name,)
    ),
    **dict.fromkeys((ev.GuestStarted, ev.GuestStopped), lambda event, body, _: (body.guest,)),
    ev.LrmStateChanged: lambda event, body, _: (event.node,) if body.new == "lost_agent_lock" else (),
    ev.Intervened: lambda event, body, _: (body.action, (body.action, event.node)),
    totem.MembershipInstalled: lambda event, body, _: (event.node, (event.node, body.ring_id)),
    totem.StateEntered: lambda event, body, _: (event.node,) if event.inferred else (),
    totem.MessageSubmitted: lambda event, body, _: ((event.node, body.number),),
    totem.MessageOrdered: lambda event, body, _: ((event.node, body.seq),),
    pmxcfs.LockExpired: lambda event, body, _: (body.path,),
}
"""For each body type that rules look up, a function that returns the event's index keys."""

CausalGraph.kinds = _INDEX_KEYS

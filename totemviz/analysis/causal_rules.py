"""The rules that find a meaningful cause for an event.

Every event records the event that directly triggered it. That cause is often uninformative: a token arrives because
another node passed it on. Rules therefore find a more meaningful cause for some kinds of events. For example, a node
detects another ring only because a link was repaired or a process resumed, quorum changes because the membership
changed, and a message is retransmitted because it was lost. The rules about HA are in `ha_causal_rules`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from itertools import pairwise, permutations
from posixpath import basename

import msgspec

from totemviz.analysis.causal_index import (
    FOREIGN_NODE_REASONS,
    CausalIndex,
    decode_mcast,
)
from totemviz.corosync import effects as corosync
from totemviz.narration.formatting import RETRANSMIT_TIMEOUT
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster_data import PLANNED_STOP_FINDING
from totemviz.state.fact_log import BRIEF_NS
from totemviz.state.facts import CLEAN_EXIT_REASONS
from totemviz.totem import effects as totem
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import MS, SECOND

MEMBERSHIP_REASONS = (corosync.ConfchgReason.NODEDOWN, corosync.ConfchgReason.NODEUP)

DAEMONS = ("pmxcfs", "corosync")
_BOOTS = (ev.Intervened, ev.NodeFenced, ev.NodeAdded)  # Any other cause of a boot is the last step of a shutdown.
_ABSENCES = "gone", "ended", "silent"
_HARMLESS_TO_LINKS = (ev.ProcessStarted, ev.ProcessResumed, ev.TimeoutsChanged, ev.NodeAdded, corosync.ConfigReloaded)

MAX_EXPLAINED_GATHERS = 50
"""After this many restarts of the gather state, further ones are attributed to the first. There can be thousands."""

MAX_HOPS_PER_WRITE = 100
"""An upper limit on the token hops that a write needs, used to decide whether latency explains a slow write."""

_WRITE_FAULTS = ("full", "io_error")
_RETRANSMIT_FINDINGS = ("packet_loss", "message_never_arrived")

STOP_DELAY_NS = 30 * SECOND
"""The longest time from the start of a clean stop to the new membership, in a recording."""

LOSS_PERIOD_NS = 30 * SECOND
"""For this long, a finding of packet loss explains the retransmits in a recording."""


BECAUSE = "because"

_TOKEN_LOSS_TIMER, _TOKEN_RETRANSMIT_TIMER = totem.TotemTimer.TOKEN_LOSS.value, totem.TotemTimer.TOKEN_RETRANSMIT.value


class Cause(msgspec.Struct, frozen=True, gc=False):
    """An earlier event that led to another event.

    Attributes:
        event_id: The ID of the earlier event.
        relation: A phrase that connects the two events, such as `it was lost`. The default, `because`, is for a cause
            that needs no explanation.
    """

    event_id: int
    relation: str = BECAUSE


class CausalRules(CausalIndex):
    """The rules for the causes of events, which `CausalGraph` applies.

    The rules are the methods named `_why_KIND`, where KIND is an event kind. Each rule returns the best explanation, or
    None. The methods named `_also_KIND` return the IDs of further causes, which rank below the event's own `cause`.
    """

    def _find_vote(self, event: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of the QDevice's vote that applied at a change of quorum, or -1.

        In a log, only a vote at the time of the change counts, because logs omit some votes.
        """
        voted = self._find_previous(ev.QdeviceVoted, event.node, event)
        is_logged = body.votes == ev.UNKNOWN and not event.inferred
        return -1 if is_logged and voted >= 0 and self.timeline[voted].time_ns < event.time_ns else voted

    def _find_ongoing_block(self, process: str, node: int, before: Event) -> int:
        """Return the ID of the event that has blocked a process until `before`, or -1."""
        blocked = self._find_previous(ev.ProcessBlocked, (process, node), before)
        ended = self._find_previous((ev.ProcessResumed, ev.ProcessStarted, ev.ProcessKilled), (process, node), before)
        return blocked if blocked > ended else -1

    def _why_datagram_received(self, event: Event, body: ev.DatagramReceived) -> Cause | None:
        queued = self._find_previous(ev.DatagramQueued, (body.sent, event.node), event)
        if queued < 0 or not isinstance(self.timeline[self.timeline[queued].cause].body, ev.ProcessBlocked):
            return None  # The wait was too short to be worth reporting.
        return Cause(
            max(queued, self._find_previous(ev.ProcessResumed, event.node, event)), "the packet was queued there"
        )

    def _why_datagram_sent(self, event: Event, body: ev.DatagramSent) -> Cause | None:
        """Attribute a retransmitted message to the loss of the original."""
        is_original = event.cause >= 0 and isinstance(self.timeline[event.cause].body, totem.MessageOrdered)
        message = decode_mcast(body) if body.kind == "mcast" and not is_original else None
        lost = self._find_lost_message(message.seq, event) if message is not None else -1
        first = decode_mcast(self.timeline[self.timeline[lost].body.sent].body) if lost >= 0 else None
        is_same = first is not None and message is not None and first.ring_id == message.ring_id
        return Cause(lost, "it was lost") if is_same else None

    def _find_first_loss(self, verdict_id: int) -> int:
        """Return the ID of the first of the consecutive reports in which a node had no quorum, given a later one."""
        while True:
            verdict = self.timeline[verdict_id]
            earlier = self._find_previous(corosync.QuorumChanged, verdict.node, verdict)
            is_same_process = earlier > self._find_previous(ev.ProcessStarted, ("corosync", verdict.node), verdict)
            if not is_same_process or self.timeline[earlier].body.quorate:
                return verdict_id
            verdict_id = earlier

    def _find_lost_message(self, seq: int, event: Event) -> int:
        """Return the ID of the latest drop of a message between two members of the node's current ring, or -1.

        Each ring numbers its messages from 1, and corosync also sends them to the nodes that aren't members.
        """
        lost = self._find_previous(ev.DatagramDropped, seq, event)
        if lost < 0 or not self._is_simulated:
            return lost
        gather = self._find_previous(totem.StateEntered, ("gather", event.node), event)
        if (agreed := self._find_previous(totem.StateEntered, ("agreed", event.node), event)) < 0:
            return -1
        members = set(self.timeline[agreed].body.proc) - set(self.timeline[agreed].body.failed)
        while lost > gather and not {self.timeline[lost].body.source, self.timeline[lost].body.target} <= members:
            lost = self._find_previous(ev.DatagramDropped, seq, self.timeline[lost])
        return lost if lost > gather else -1

    def _why_message_ordered(self, event: Event, body: totem.MessageOrdered) -> Cause | None:
        """Attribute an ordered message to its submission instead of the token's arrival."""
        return Cause(self._find_previous(totem.MessageSubmitted, (event.node, *body.numbers[-1:]), event))

    def _why_packet_delivered(self, event: Event, body: totem.PacketDelivered | corosync.CpgDelivered) -> Cause | None:
        """Attribute the delivery of a node's own message to its sending instead of the token."""
        if (body.source if isinstance(body, totem.PacketDelivered) else body.nodeid) != event.node:
            return None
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
                if event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.NodeSilent):
                    return Cause(event.cause)  # An isolated node's capture shows no gather.
                return Cause(self._find_previous(totem.StateEntered, event.node, event))
            return (
                Cause(event.cause, "no node answered") if body.reason == GatherReason.TOKEN_LOST_OPERATIONAL else None
            )
        if body.reason not in FOREIGN_NODE_REASONS or event.cause < 0:
            return None
        trigger = self.timeline[event.cause].body
        if not isinstance(trigger, ev.DatagramReceived):
            return None
        if (reconnection := self._find_reconnection(event, trigger.source)) >= 0:
            return Cause(reconnection, "the node can now reach the other ring")
        gathers = self._event_ids.get((totem.StateEntered, ("gather", event.node)), [])
        first = bisect_left(gathers, self._find_previous(totem.MembershipInstalled, event.node, event))
        is_stuck = bisect_left(gathers, event.id) - first > MAX_EXPLAINED_GATHERS
        return Cause(gathers[first], "the nodes can't agree") if is_stuck else None

    def _find_reconnection(self, event: Event, peer: int) -> int:
        """Return the ID of the latest event that reconnected two nodes since their last shared membership, or -1."""
        pairs = (event.node, peer), (peer, event.node)
        links_up = (self._find_previous(ev.HostLinkChanged, (*pair, "up"), event) for pair in pairs)
        latest = max(self._find_end_of_fault(event, peer), *links_up)
        shared = self._find_membership(event, lambda body: peer in body.members)
        return latest if latest > shared else -1

    def _find_membership(self, event: Event, is_match: Callable[[totem.MembershipInstalled], bool]) -> int:
        """Return the ID of the latest earlier membership of the event's node that matches, or -1."""
        installed = self._event_ids.get((totem.MembershipInstalled, event.node), [])
        earlier = reversed(installed[: bisect_left(installed, event.id)])
        return next((index for index in earlier if is_match(self.timeline[index].body)), -1)

    def _find_end_of_fault(self, event: Event, peer: int) -> int:
        """Return the ID of the latest repair of the links between two nodes, or end of a stall on either, or -1."""
        pairs = (event.node, peer), (peer, event.node)
        resumes = (self._find_previous(ev.ProcessResumed, ("stall", node), event) for node in (event.node, peer))
        return max(*resumes, *(self._find_last_repair(pair, event) for pair in pairs))

    def _why_host_link_changed(self, event: Event, body: ev.HostLinkChanged) -> Cause | None:
        """Attribute a simulated knet link that goes down to lost pings, and one that comes up to a fault's end."""
        if body.change not in ("up", "down") or event.cause < 0 or event.inferred:
            return None
        if body.change == "down":
            # The recorded cause is the latest change on either host, even if it was harmless or came after the fault.
            change = self.timeline[event.cause]
            if isinstance(change.body, ev.ProcessResumed) and change.time_ns == event.time_ns:
                return Cause(change.cause, "no pings got through during the pause")
            is_setting = isinstance(change.body, ev.Intervened) and change.body.action == "set_timeout"
            is_harmless = (is_setting or isinstance(change.body, _HARMLESS_TO_LINKS)) and change.time_ns < event.time_ns
            pairs = (event.node, body.host), (body.host, event.node)
            fault = self._find_link_fault(pairs, change)
            was_dead = fault >= 0 and _loses_everything(self.timeline[fault].body)
            if is_harmless and fault < 0:
                return Cause(self._find_ongoing_block("corosync", body.host, event), "pings go unanswered")
            return Cause(fault, "pings are lost") if is_harmless or was_dead else None
        down = self._find_previous(ev.HostLinkChanged, (event.node, body.host, "down"), event)
        ended = self._find_end_of_fault(event, body.host)
        return Cause(ended, "knet's pings get through again") if ended > max(down, event.cause) else None

    def _also_state_entered(self, event: Event, body: totem.StateEntered) -> Iterator[int]:
        """Find a stall that only a log reports, and that explains the token timeout in a capture."""
        start = self.timeline[0].body
        if body.reason == GatherReason.TOKEN_LOST_OPERATIONAL and event.inferred and isinstance(start, ev.RunStarted):
            window_ns = start.timeouts_ms.get("token", 0) * MS + SECOND
            yield self._find_latest(ev.NodeSilent, [ev.STALLED], event, window_ns)

    def _find_last_repair(self, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the latest event that ended the cut or the packet loss of a (source, target) link, or -1."""
        changes = [
            self.timeline[index] for index in self._event_ids.get((ev.LinkChanged, pair), ()) if index < before.id
        ]
        repairs = (
            later.id
            for earlier, later in pairwise(changes)
            if earlier.body.cut > later.body.cut or (earlier.body.loss_percent and not later.body.loss_percent)
        )
        return max(repairs, default=-1)

    def _why_membership_installed(self, event: Event, body: totem.MembershipInstalled) -> Cause | None:
        """Attribute a clean departure to the node's stop, and a simulated merge to what reconnected the nodes.

        If the same membership also removes a node that has failed, that failure is the better explanation.
        """
        if self._is_simulated and (failure := self._find_masked_failure(event, body)) >= 0:
            return Cause(failure, "the node no longer answers")
        if left := _list_clean_departures(body):
            return Cause(self._find_stop(left, event), "the node sends a leave message")
        peers = set(body.joined) - {event.node} if self._is_simulated else ()
        reconnection = max((self._find_reconnection(event, peer) for peer in peers), default=-1)
        if reconnection < 0 and peers:  # No fault had to end, so the merge only undoes the split.
            split = self._find_membership(event, lambda earlier: not set(peers).isdisjoint(earlier.left))
            return Cause(split, "the rings detect each other")
        discovery = self._find_previous(totem.StateEntered, "discovery", event)
        if 0 <= reconnection < discovery and self.timeline[discovery].node in body.members:
            return Cause(discovery, "the nodes agree on a membership")
        return Cause(reconnection, "the nodes can reach each other again")

    def _find_masked_failure(self, event: Event, body: totem.MembershipInstalled) -> int:
        """Return the ID of the token timeout or fault behind a removal that coincides with another change, or -1."""
        if not (failed := set(body.unannounced) - set(body.members)):
            return -1
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        if (timeout := self._find_previous(totem.StateEntered, "timeout", event)) > installed:
            return timeout if _list_clean_departures(body) else -1
        killed = max(self._find_previous(ev.ProcessKilled, ("corosync", node), event) for node in failed)
        if killed > installed or not _list_clean_departures(body):
            return killed if killed > installed else -1
        # The leave message has started the gather state before any token timeout.
        blocked = max(self._find_ongoing_block("corosync", node, event) for node in failed)
        return blocked if blocked >= 0 else self._find_link_fault([(event.node, node) for node in failed], event)

    def _is_resolved(self, timeout: Event, later: Event) -> bool:
        """Return whether a recorded token timeout had led to another membership before a later event."""
        installed = self._find_previous(totem.MembershipInstalled, timeout.node, later)
        has_formed = installed > timeout.id and later.time_ns - self.timeline[installed].time_ns > 2 * SECOND
        return has_formed or later.time_ns - timeout.time_ns > 60 * SECOND  # An excerpt can omit that membership.

    def _find_link_fault(self, pairs: Collection[tuple[int, int]], before: Event) -> int:
        """Return the ID of the latest lasting cut, or else packet loss, on some (source, target) links, or -1."""
        outage = max((self._find_outage(pair, before) for pair in pairs), default=-1)
        losses = (self._find_start_of("loss_percent", pair, before) for pair in pairs)
        return outage if outage >= 0 else max(losses, default=-1)

    def _find_outage(self, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the first lasting fault that makes a (source, target) link lose every packet, or -1."""
        cut, loss = (self._find_start_of(field, pair, before) for field in ("cut", "loss_percent"))
        is_total = loss >= 0 and self.timeline[loss].body.loss_percent == 100
        return loss if is_total and not 0 <= cut < loss else cut

    def _find_main_outage(self, pairs: Collection[tuple[int, int]], event: Event) -> int:
        """Return the ID of the fault that cut the most links in `pairs` since the previous membership, or -1."""
        since = self._find_previous(totem.MembershipInstalled, event.node, event)
        faults: list[int] = []
        for pair in pairs:
            outage = self._find_outage(pair, event)
            if outage < 0 and (repair := self._find_last_repair(pair, event)) > since:
                outage = self._find_outage(pair, self.timeline[repair])
            faults += [self.timeline[outage].cause] if outage >= 0 else []
        return max(faults, key=lambda fault: (faults.count(fault), fault), default=-1)

    def _find_failures(self, peer: int, event: Event) -> list[int]:
        """Return the IDs of the faults that keep a simulated node from hearing a peer, oldest first.

        A fault is left out if an earlier fault is still active, because the later fault makes no difference.
        """
        since = self._find_previous(totem.MembershipInstalled, event.node, event)
        killed = self._find_previous(ev.ProcessKilled, ("corosync", peer), event)
        killed = killed if killed > since else -1
        blocked = self._find_ongoing_block("corosync", peer, self.timeline[killed] if killed >= 0 else event)
        has_restarted = 0 <= killed < self._find_previous(ev.ProcessStarted, ("corosync", peer), event)
        faults = sorted(one for one in (killed, blocked, self._find_outage((event.node, peer), event)) if one >= 0)
        return faults if has_restarted and faults[0] in (killed, blocked) else faults[:1]

    def _also_membership_installed(self, event: Event, body: totem.MembershipInstalled) -> Iterator[int]:
        """Find a clean stop, a second failure, and what led to a removal in a recording, which omits some steps."""
        yield self._find_stop(_list_clean_departures(body), event)
        failed = set(body.unannounced) - set(body.members)
        if not failed:
            return
        if self._is_simulated:  # If the token is already lost, a failing node doesn't cause another timeout.
            for fault in (self.timeline[one] for node in sorted(failed) for one in self._find_failures(node, event)):
                yield from (fault.id, fault.cause) if isinstance(fault.body, ev.ProcessBlocked) else (fault.cause,)
            return
        timeout = self._find_previous(totem.StateEntered, "timeout", event)
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        # A node that fails while the token is already stuck, or during gather, causes no timeout of its own.
        silences = (self._find_previous(ev.NodeSilent, (kind, node), event) for node in failed for kind in _ABSENCES)
        since = max(installed, self.timeline[timeout].cause if timeout >= 0 else -1)
        yield from sorted(silence for silence in silences if silence > since and event.inferred)
        if timeout > installed and not self._is_resolved(self.timeline[timeout], event):
            yield timeout
            return
        # A node that gives up after FAILED TO RECEIVE is removed immediately, without a token timeout.
        keys = [(kind, node) for kind in ("cut off", "failed_to_receive") for node in (*failed, *body.members)]
        isolation = self._find_latest((ev.NodeSilent, ev.ProblemReported), keys, event, SECOND)
        yield isolation if isolation >= 0 else self._find_stop(failed, event)

    def _find_stop(self, nodes: set[int], before: Event) -> int:
        """Return the ID of the event that began a recent stop of corosync on one of the nodes, or -1."""
        kinds = ev.Intervened, ev.ProblemReported, corosync.DaemonExited
        names = "stop_services", "shutdown", PLANNED_STOP_FINDING, "error"
        # A shutdown can wait for minutes, but only a simulation is sure to show whether corosync has started since.
        window_ns = before.time_ns if self._is_simulated else STOP_DELAY_NS
        stops = {node: self._find_latest(kinds, [(name, node) for name in names], before, window_ns) for node in nodes}
        starts = {node: self._find_previous(ev.ProcessStarted, ("corosync", node), before) for node in nodes}
        return max((stop for node, stop in stops.items() if stop > starts[node]), default=-1)

    def _why_token_released(self, event: Event, body: totem.TokenReleased) -> Cause | None:
        """Attribute a recorded token retransmission to the lack of a response."""
        return Cause(event.cause, "no node answered") if event.inferred and body.reason == RETRANSMIT_TIMEOUT else None

    def _why_quorum_changed(self, event: Event, body: corosync.QuorumChanged) -> Cause | None:
        """Attribute a change of quorum to the latest change of the membership, the votes, or the expected votes."""
        membership = self._why_sync_completed(event, body)
        if not body.quorate and membership.event_id >= 0 and (cut := self._find_cut_at_startup(event, body)) >= 0:
            return Cause(cut, "the node still can't reach the others")
        voted = self._find_vote(event, body)
        changes = [Cause(voted, "with its vote")] if body.quorate else []
        # Votes can also change within a membership. Only changes since the previous report can be the cause.
        reported = self._find_previous(corosync.QuorumChanged, event.node, event)
        if reported > membership.event_id and body.quorate and body.votes == ev.UNKNOWN:
            return None  # A log doesn't show what changed the votes, such as `pvecm expected`.
        if reported > membership.event_id:
            reloaded = self._find_previous(corosync.ConfigReloaded, event.node, event)
            added = self._find_previous(ev.Intervened, "add_node", event)
            commands = (self._find_previous(ev.Intervened, ("expected_votes", node), event) for node in body.members)
            others = [
                Cause(max(reloaded, added), "with these votes"),
                Cause(max(commands, default=-1), "with these expected votes"),
            ]
            changes += [cause for cause in (Cause(voted, "without its vote"), *others) if cause.event_id > reported]
        return max((membership, *changes), key=lambda cause: cause.event_id)

    def _find_cut_at_startup(self, event: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of a dead link that has kept a node from gaining quorum since it started, or -1."""
        started = self._find_previous(ev.ProcessStarted, ("corosync", event.node), event)
        if self._find_previous(corosync.QuorumChanged, event.node, event) > started or body.votes == ev.UNKNOWN:
            return -1
        faults = [self._find_link_fault([(event.node, peer)], event) for peer in self._node_ids.values()]
        dead = [fault for fault in faults if fault >= 0 and _loses_everything(self.timeline[fault].body)]
        return max(dead) if 2 * len(dead) >= len(faults) else -1  # Otherwise, a majority is within reach.

    def _also_quorum_changed(self, event: Event, body: corosync.QuorumChanged) -> Iterator[int]:
        """Find the missing vote of the QDevice that contributed to a loss of quorum."""
        if not body.quorate and (voted := self._find_vote(event, body)) >= 0 and not self.timeline[voted].body.votes:
            yield voted

    def _why_device_voted(self, event: Event, body: ev.QdeviceVoted) -> Cause | None:
        """Attribute a lost connection to the cut that made it time out, even if the link has been restored since."""
        change = self.timeline[event.cause] if event.cause >= 0 and body.vote == "silent" else event
        if not isinstance(link := change.body, ev.LinkChanged):
            return None
        fault = self._find_link_fault([(link.source, link.target)], event if _loses_everything(link) else change)
        is_dead = fault >= 0 and _loses_everything(self.timeline[fault].body)
        return Cause(fault, "a heartbeat is lost") if is_dead else None

    def _why_sync_completed(self, event: Event, body: corosync.QuorumChanged | corosync.SyncCompleted) -> Cause:
        return Cause(
            self._find_previous(totem.MembershipInstalled, (event.node, body.ring_id), event), "in this membership"
        )

    _why_device_asked = _why_sync_completed

    def _why_datagram_dropped(self, event: Event, body: ev.DatagramDropped) -> Cause | None:
        """Attribute a lost packet to the change that cut its link or made it lossy, instead of the latest change."""
        if body.reason == ev.RANDOM_LOSS_REASON:
            return Cause(self._find_start_of("loss_percent", (body.source, body.target), event), "at random")
        if body.reason == ev.KNET_LINK_DOWN_REASON and self._is_simulated:
            installed = self._find_previous(totem.MembershipInstalled, "joined", event)
            if installed > event.cause and {body.source, body.target} <= set(self.timeline[installed].body.members):
                return Cause(installed, "knet hasn't brought up all links to the new member yet")
        is_cut = event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.LinkChanged)
        return Cause(self._find_outage((body.source, body.target), event)) if is_cut else None

    def _find_start_of(self, field: str, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the event that set a field of a (source, target) link, or -1 if the field is 0."""
        changes, start = self._event_ids.get((ev.LinkChanged, pair), []), -1
        # Changes to other fields repeat this value, so the cause is the event that introduced it.
        for index in reversed(changes[: bisect_left(changes, before.id)]):
            value = getattr(self.timeline[index].body, field)
            if not value or (start >= 0 and value != getattr(self.timeline[start].body, field)):
                break
            start = index
        return start

    def _why_boot_stalled(self, event: Event, body: ev.BootStalled) -> Cause | None:
        return Cause(self._find_hang(event), "the disk still doesn't respond")

    def _find_disk_fault(self, faults: tuple[str, ...], event: Event) -> int:
        """Return the ID of the latest of these `faults` on the node's disk, even if it was repaired, or -1.

        A fault that the disk already had doesn't count.
        """
        latest = max(self._find_previous(ev.DiskFaulted, (fault, event.node), event) for fault in faults)
        if latest < 0 or not self._is_simulated:
            return latest
        earlier = self._find_disk_fault(faults, self.timeline[latest])
        return earlier if earlier > self._find_previous(ev.DiskRepaired, event.node, self.timeline[latest]) else latest

    def _find_hang(self, event: Event) -> int:
        """Return the ID of the stall or hang that keeps the disk on the event's node from responding, or -1."""
        stall = self._find_previous(ev.DiskChanged, ("stalled", event.node), event)
        if stall >= 0 and event.time_ns > self.timeline[stall].time_ns + self.timeline[stall].body.stall_ns:
            stall = -1
        repaired = self._find_previous(ev.DiskRepaired, event.node, event)
        return min(
            (fault for fault in (stall, self._find_disk_fault(("stuck",), event)) if fault > repaired), default=-1
        )

    def _why_cpg_confchg(self, event: Event, body: corosync.CpgConfchg) -> Cause | None:
        """Attribute a CPG group change to the new membership, or to the reason why a pmxcfs joined the group."""
        if any(member.reason in MEMBERSHIP_REASONS for member in (*body.left, *body.joined)):
            return Cause(self._find_previous(totem.MembershipInstalled, event.node, event), "in this membership")
        joined = [member.nodeid for member in body.joined]
        starts = (self._find_previous(ev.ProcessStarted, (name, node), event) for node in joined for name in DAEMONS)
        leaves = (self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "LEAVE", node), event) for node in joined)
        return Cause(max((-1, *starts, *leaves)), "pmxcfs joins the group")

    def _why_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> Cause | None:
        """Attribute a block on a failing disk to the fault, and a long block on a busy or new disk to that change."""
        if body.disk == "works":
            return Cause(self._find_slowdown(event, body), "the disk is slow")
        if body.disk != "fails":
            return None
        if (fault := self._find_hang(event)) < 0:
            fault = self._find_previous((ev.DiskFaulted, ev.DiskChanged, ev.DiskLoadStarted), event.node, event)
        return Cause(fault, "the process has been waiting for the disk")

    def _find_slowdown(self, event: Event, body: ev.ProcessBlocked) -> int:
        """Return the ID of the disk load or disk replacement that causes a long block without a fault, or -1."""
        change = self._find_previous(ev.DiskLoadStarted, event.node, event)
        if change < 0 or event.time_ns - self.timeline[change].time_ns > self.timeline[change].body.duration_ns:
            change = self._find_previous(ev.DiskChanged, ("replaced", event.node), event)
        if change < 0 or event.cause < 0:
            return -1
        request = self.timeline[event.cause]
        causes = (self.timeline[index].body for index in (request.id, request.cause) if index >= 0)
        if any(isinstance(cause, ev.DiskFaulted | ev.DiskChanged | ev.DiskLoadStarted) for cause in causes):
            return -1
        resumes = self._event_ids.get((ev.ProcessResumed, (body.processes[0], event.node)), [])
        end = bisect_left(resumes, event.id)
        is_long = end == len(resumes) or self.timeline[resumes[end]].body.blocked_ns >= BRIEF_NS
        return change if is_long else -1

    def _why_process_resumed(self, event: Event, body: ev.ProcessResumed) -> Cause | None:
        """Attribute the end of a wait for the disk to a repair of the disk during that wait."""
        if self._is_simulated and not self.timeline[event.cause].body.disk:
            return None
        repaired = self._find_previous(ev.DiskRepaired, event.node, event)
        is_during_block = repaired >= 0 and self.timeline[repaired].time_ns > event.time_ns - body.blocked_ns
        return Cause(repaired, "the disk responds again") if is_during_block else None

    def _why_daemon_exited(self, event: Event, body: corosync.DaemonExited) -> Cause | None:
        """Attribute an exit to its command, to a missed edit of corosync.conf, or to a disk that refuses writes."""
        if body.reason in CLEAN_EXIT_REASONS:
            return self._find_stop_command("corosync", event)
        if body.old_conf:
            return Cause(self._find_previous(ev.Intervened, "edit_conf", event), "the node missed this change")
        fault = self._find_disk_fault(_WRITE_FAULTS, event)
        is_current = self._is_simulated and fault > self._find_previous(ev.DiskRepaired, event.node, event)
        return Cause(fault, "corosync can't store its ring ID") if is_current else None

    def _why_pmxcfs_exited(self, event: Event, body: pmxcfs.PmxcfsExited) -> Cause | None:
        return None if body.signal else self._find_stop_command("pmxcfs", event)

    def _find_stop_command(self, daemon: str, event: Event) -> Cause | None:
        """Find the intervention that asked a daemon to exit. The daemon might have had other work to finish first."""
        actions = "stop_services", "shutdown", "restart_service"
        command = max(self._find_previous(ev.Intervened, (action, event.node), event) for action in actions)
        started = self._find_previous(ev.ProcessStarted, (daemon, event.node), event)
        return Cause(command) if command > started or self._is_simulated else None  # A shutdown can outlast a start.

    def _why_node_booted(self, event: Event, body: ev.NodeBooted) -> Cause | None:
        """Attribute a boot to the repair of the disk that it waited for, or to the `shutdown` intervention."""
        repaired = self._find_latest(ev.DiskRepaired, [event.node], event, SECOND)
        if 0 <= event.cause < self._find_previous(ev.BootStalled, event.node, event) < repaired:
            return Cause(repaired, "the disk responds again")
        last_step = self.timeline[event.cause].body if event.cause >= 0 else None
        if not (isinstance(last_step, corosync.DaemonExited) or self._is_simulated) or isinstance(last_step, _BOOTS):
            return None
        return Cause(self._find_previous(ev.Intervened, ("shutdown", event.node), event))

    def _why_write_finished(self, event: Event, body: ev.WriteFinished) -> Cause | None:
        """Attribute a failed write to the lack of pmxcfs or quorum, and a slow write to a block or a new membership."""
        if body.write <= 0 or body.result is None:
            return None
        if -body.result == Errno.ENOTCONN:
            ended = self._find_previous((ev.ProcessKilled, pmxcfs.PmxcfsExited), ("pmxcfs", event.node), event)
            stop = self._find_previous(ev.Intervened, ("stop_services", event.node), event)  # It unmounts first.
            return Cause(max(ended, stop), "pmxcfs isn't running")
        if -body.result == Errno.EEXIST:
            return Cause(self._find_competing_change(event, body), "the name is already in use")
        if -body.result == Errno.EIO and (fault := self._find_database_fault(event)):
            return fault
        if -body.result == Errno.EBUSY and (left := self._find_exit_from_group(event)) >= 0:
            return Cause(left, "pmxcfs can't send changes")
        if -body.result in (Errno.EACCES, Errno.EPERM):
            lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
            lacks_quorum = 0 <= lost == self._find_previous(corosync.QuorumChanged, event.node, event)
            if lacks_quorum or 0 <= self._find_last_sync(event) < lost:  # pmxcfs can learn late that quorum is back.
                return Cause(self._find_first_loss(lost), "/etc/pve is read-only without quorum")
            return self._find_disconnection(event)
        if -body.result == Errno.EBUSY and (disconnection := self._find_disconnection(event)):
            return disconnection
        started_ns, resume = event.time_ns - body.took_ns, event
        while (resumed := self._find_previous(ev.ProcessResumed, event.node, resume)) >= 0:
            resume = self.timeline[resumed]
            if resume.time_ns < started_ns:
                break
            if 2 * min(resume.body.blocked_ns, resume.time_ns - started_ns) > body.took_ns:
                blocked = self._find_previous(ev.ProcessBlocked, (event.node, resume.body.processes), resume)
                return Cause(blocked, "the write has to wait")
        return self._find_blocked_peer(event, body) or self._find_delay_in_ring(event, body)

    def _find_blocked_peer(self, event: Event, body: ev.WriteFinished) -> Cause | None:
        """Find the block of another node's pmxcfs that has held up a synchronization for most of a write's wait."""
        if body.took_ns < BRIEF_NS or not self._is_simulated:
            return None
        started = self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "START_SYNC", event.node), event)
        for node in self._node_ids.values():
            resumed = self._find_latest(ev.ProcessResumed, [("pmxcfs", node)], event, BRIEF_NS)
            if 0 <= started < resumed < self._find_last_sync(event):
                resume = self.timeline[resumed]
                if 2 * min(resume.body.blocked_ns, resume.time_ns - self.timeline[started].time_ns) > body.took_ns:
                    blocked = self._find_previous(ev.ProcessBlocked, ("pmxcfs", node), resume)
                    return Cause(blocked, "the write has to wait")
        return None

    def _find_delay_in_ring(self, event: Event, body: ev.WriteFinished) -> Cause:
        """Find the new membership that a write has waited for, or else the latency that makes each lap slow."""
        installed = self._find_latest(totem.MembershipInstalled, [event.node], event, body.took_ns)
        if installed < 0 and self._is_simulated:  # Clients can send again only when the votes have been counted.
            installed = self._find_latest(corosync.QuorumChanged, [event.node], event, body.took_ns)
        if installed >= 0 or body.took_ns < BRIEF_NS or not self._is_simulated:
            return Cause(installed, "the write had to wait for it")
        gather = self._find_previous(totem.StateEntered, ("gather", event.node), event)
        if gather > self._find_previous(totem.MembershipInstalled, event.node, event):
            return Cause(gather, "the write can't complete without a membership")
        delays = (self._find_start_of("delay_ns", pair, event) for pair in permutations(self._node_ids.values(), 2))
        long = (
            one for one in delays if one >= 0 and self.timeline[one].body.delay_ns * MAX_HOPS_PER_WRITE > body.took_ns
        )
        return Cause(max(long, default=-1), "the token is slow")

    def _find_competing_change(self, event: Event, body: ev.WriteFinished) -> int:
        """Return the ID of the change that took the name that a write wanted, or -1."""
        if (refused := self._find_latest(pmxcfs.ChangeApplied, [event.node], event, body.took_ns)) < 0:
            return -1
        change = self.timeline[refused].body
        name = basename(change.path)  # A guest's file has the same name in the directory of every node.
        name = name.partition(".tmp.")[0] if change.operation == "rename" else name
        return self._find_previous(pmxcfs.ChangeApplied, (event.node, name), self.timeline[refused])

    def _find_last_sync(self, event: Event) -> int:
        """Return the ID of the latest event in which pmxcfs on the event's node became synchronized, or -1."""
        return self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "SYNCED", event.node), event)

    def _find_disconnection(self, event: Event) -> Cause | None:
        """Find the exit of corosync after which a simulated pmxcfs hasn't synchronized yet."""
        ended = self._find_previous((ev.ProcessKilled, corosync.DaemonExited), ("corosync", event.node), event)
        joined = self._find_last_sync(event)
        return Cause(ended, "pmxcfs isn't connected to corosync") if ended > joined and self._is_simulated else None

    def _why_dfsm_mode_changed(self, event: Event, body: pmxcfs.DfsmModeChanged) -> Cause | None:
        """Attribute a simulated pmxcfs that leaves its group or fails to a lack of quorum, a disk, or a rejoin."""
        if body.mode not in ("LEAVE", "ERROR") or not self._is_simulated:
            return None
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        is_latest = lost == self._find_previous(corosync.QuorumChanged, event.node, event)
        if (
            body.mode == "LEAVE"
            and lost >= 0
            and (is_latest or event.time_ns - self.timeline[lost].time_ns <= BRIEF_NS)
        ):
            return Cause(lost, "a change was still in transit")
        if fault := self._find_database_fault(event):
            return fault
        # Until it has synchronized, pmxcfs can get a message from a member that it doesn't know yet.
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        started = self._find_previous(ev.ProcessStarted, ("pmxcfs", event.node), event)
        change = max(self._find_exit_from_group(event), started, installed)
        joined = self._find_last_sync(event)
        return Cause(change, "pmxcfs hasn't synchronized yet") if body.mode == "LEAVE" and change > joined else None

    def _find_database_fault(self, event: Event) -> Cause | None:
        """Find the disk fault that makes pmxcfs fail. It remembers a failed write even if the disk is repaired."""
        fault = self._find_disk_fault(_WRITE_FAULTS, event)
        started = self._find_previous(ev.ProcessStarted, ("pmxcfs", event.node), event)
        is_over = fault < self._find_previous(ev.DiskRepaired, event.node, event) < started
        return Cause(fault, "a write to config.db has failed") if fault >= 0 and not is_over else None

    def _find_exit_from_group(self, event: Event) -> int:
        """Return the ID of the event in which a simulated pmxcfs left its CPG group, or -1 if it is a member again."""
        keys = [("dcdb", mode, event.node) for mode in ("LEAVE", "ERROR")]
        left = self._find_latest(pmxcfs.DfsmModeChanged, keys, event, event.time_ns)
        joined = self._find_last_sync(event)
        return left if left > joined and self._is_simulated else -1

    def _why_retransmit_checked(self, event: Event, body: totem.RetransmitChecked) -> Cause | None:
        """Attribute a retransmit to the lost packet. In a recording, only a finding about the same period shows it."""
        seqs = (*body.resent, *body.requested, *(seq for seq, _ in body.missing))
        lost = max((self._find_lost_message(seq, event) for seq in seqs), default=-1)
        if lost < 0 and not self._is_simulated and (seqs or not event.inferred):
            lost = self._find_latest(ev.ProblemReported, _RETRANSMIT_FINDINGS, event, LOSS_PERIOD_NS)
            lost = lost if lost > self._find_previous(totem.MembershipInstalled, "joined", event) else -1
        return Cause(lost, "a node is missing the message")

    def _why_timer_expired(self, event: Event, body: ev.TimerExpired) -> Cause | None:
        """Attribute a token retransmit or timeout to the loss of the token, or an early timeout to a lower setting."""
        if body.timer == _TOKEN_LOSS_TIMER:
            changed = max(self._find_previous(ev.TimeoutsChanged, node, event) for node in (ev.WORLD, event.node))
            timeouts_ms = self.timeline[changed].body.timeouts_ms if changed >= 0 else {}
            if timeouts_ms.get("token", 0) <= timeouts_ms.get("hold", -1):
                return Cause(changed, "an idle ring holds the token for longer")
            # The simulator records the lost token as the cause, unless it was resent, or was a commit token.
            start = self.timeline[event.cause].body if event.cause >= 0 else None
            if not isinstance(start, totem.TokenPassed) and getattr(start, "kind", "") != "memb_commit_token":
                return None
        elif body.timer != _TOKEN_RETRANSMIT_TIMER:
            return None
        lost = self._find_previous(ev.DatagramDropped, "token", event)
        return Cause(lost, "no node has the message") if lost > event.cause else None

    def _why_change_applied(self, event: Event, body: pmxcfs.ChangeApplied) -> Cause | None:
        """Attribute a forced unlock to the lock's expiry, and a change that shared a packet to its own write."""
        if body.operation == "unlock":
            return Cause(self._find_previous(pmxcfs.LockExpired, body.path, event), "so it notifies all nodes")
        delivery = self.timeline[event.cause].body if event.cause >= 0 else None
        if not isinstance(delivery, corosync.CpgDelivered):
            return None
        ordered = self._find_previous(totem.MessageOrdered, (delivery.nodeid, delivery.seq), event)
        if ordered < 0 or len(self.timeline[ordered].body.numbers) < 2:
            return None
        # The chain of a packet follows its last message, which can belong to another client.
        if (queued := self._find_previous(pmxcfs.ChangeQueued, (body.nodeid, body.count), event)) < 0:
            return None
        call = self._find_previous(ev.SystemCallMade, (body.nodeid, self.timeline[queued].body.call_id), event)
        write = self.timeline[call].body.write if call >= 0 else None
        return Cause(self._find_previous(ev.WriteStarted, (body.nodeid, write), event))

    def _why_change_committed(self, event: Event, body: pmxcfs.ChangeCommitted) -> Cause | None:
        """Attribute the adoption of another node's tree to the start of the synchronization."""
        started = self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "START_SYNC", event.node), event)
        return Cause(started, "the leader has another tree") if body.rows else None


def is_random_loss(event: Event) -> bool:
    """Return whether the event is a packet that a lossy link dropped at random."""
    return isinstance(event.body, ev.DatagramDropped) and event.body.reason == ev.RANDOM_LOSS_REASON


def _loses_everything(link: ev.LinkChanged) -> bool:
    return link.cut or link.loss_percent == 100


def _list_clean_departures(body: totem.MembershipInstalled) -> set[int]:
    """Return the IDs of the nodes that have left a membership with a leave message."""
    return set(body.left) - set(body.unannounced) - set(body.members)

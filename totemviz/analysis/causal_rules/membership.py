"""The rules that find the causes of events about the membership: Totem states, quorum, and CPG groups."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from itertools import groupby, permutations, product

from totemviz.analysis.causal_index import (
    FOREIGN_NODE_REASONS,
)
from totemviz.analysis.causal_rules.cause import Cause
from totemviz.analysis.causal_rules.network import NetworkRules, loses_everything
from totemviz.analysis.causal_rules.processes import ProcessRules
from totemviz.corosync import effects as corosync
from totemviz.ha.daemon_base import ROUND_S
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.cluster_data import PLANNED_STOP_FINDING
from totemviz.state.fact_log import BRIEF_NS
from totemviz.state.stall_detection import STALL_NS
from totemviz.totem import effects as totem
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import MS, SECOND

MEMBERSHIP_REASONS = (corosync.ConfchgReason.NODEDOWN, corosync.ConfchgReason.NODEUP)
DAEMONS = ("pmxcfs", "corosync")
EXIT_EVENTS = (ev.ProcessKilled, pmxcfs.PmxcfsExited, corosync.DaemonExited)
_ABSENCES = "gone", "ended", "silent"
MIN_DISRUPTIVE_LOSS_PERCENT = 10
"""Lighter packet loss isn't assumed to be the reason for a removal, because retransmits usually make up for it."""

MAX_EXPLAINED_GATHERS = 50
"""After this many restarts of the gather state, further ones are attributed to the first. There can be thousands."""

_RECENT_GATHER_NS = 20 * SECOND
"""A node that has entered the gather state this recently might not have had time to renew its HA lock."""

_MAX_MERGE_NS = 15 * SECOND
"""The longest time that two rings need to merge after they can reach each other, unless another fault interferes."""

_QDEVICE_TIMEOUT_NS = 30 * SECOND
"""Within this time after a stall, a node notices that it has lost its connection to the QNetd host."""

_LINK_UP_NS = 3 * SECOND
"""The time that knet needs to bring a link up again after a silence has ended."""

STOP_DELAY_NS = 30 * SECOND
"""The longest time from the start of a clean stop to the new membership, in a recording."""


class MembershipRules(NetworkRules, ProcessRules):
    """The rules for nodes that leave or join a membership, and for the votes that decide on quorum."""

    def _find_vote(self, event: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of the QDevice's vote that applied at a change of quorum, or -1.

        In a log, only a vote at the time of the change counts, because logs omit some votes.
        """
        voted = self._find_previous(ev.QdeviceVoted, event.node, event)
        is_logged = body.votes == ev.UNKNOWN and not event.inferred
        return -1 if is_logged and voted >= 0 and self.timeline[voted].time_ns < event.time_ns else voted

    def _why_state_entered(self, event: Event, body: totem.StateEntered) -> Cause | None:
        """Attribute the detection of another ring to the latest repaired link, knet link that came up, or resume.

        A recording shows only the messages of a node, so there each state after GATHER is attributed to the previous
        state.
        """
        if event.inferred:
            if body.state != "GATHER":
                if event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.NodeSilent):
                    return Cause(event.cause)  # An isolated node's capture shows no gather.
                previous = self._find_previous(totem.StateEntered, event.node, event)
                is_before_gap = previous < self._find_previous(ev.CaptureGap, ev.WORLD, event)
                return Cause(-1 if is_before_gap else previous)
            return (
                Cause(event.cause, "no node answered") if body.reason == GatherReason.TOKEN_LOST_OPERATIONAL else None
            )
        if body.reason == GatherReason.CONSENSUS_TIMEOUT and self._is_simulated:
            return Cause(self._find_link_left_down(body.failed, event), "knet discards the join messages")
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

    def _find_link_left_down(self, peers: Collection[int], event: Event) -> int:
        """Return the ID of the event in which a stall took down a knet link to a peer that is running again, or -1.

        The link must still be down, and none of the peers may have another fault that explains its silence.
        """
        found = [
            max(self._find_stalled_link(pair, event) for pair in permutations((event.node, peer))) for peer in peers
        ]
        return -1 if any(self._find_failures(peer, event) for peer in peers) else min(found, default=-1)

    def _find_stalled_link(self, pair: tuple[int, ...], before: Event) -> int:
        """Return the ID of the event in which a stall took down a (node, peer) link that is still down, or -1."""
        down, up = (self._find_previous(ev.HostLinkChanged, (*pair, change), before) for change in ("down", "up"))
        cause = self.timeline[down].cause if down > up else -1
        is_stall = cause >= 0 and isinstance(self.timeline[cause].body, ev.ProcessBlocked | ev.ProcessResumed)
        return down if is_stall else -1

    def _find_reconnection(self, event: Event, peer: int, node: int = 0) -> int:
        """Return the ID of the latest event that reconnected a peer to `node`, by default the event's node, or -1.

        Only the events since the last membership that the peer shared with the event's node count.
        """
        node = node or event.node
        links_up = (
            self._find_previous(ev.HostLinkChanged, (*pair, "up"), event) for pair in permutations((node, peer))
        )
        latest = max(self._find_end_of_fault(event, node, peer), *links_up)
        shared = self._find_membership(event, lambda body: peer in body.members)
        return latest if latest > shared else -1

    def _prefer_own_repair(self, reconnection: int, event: Event, nodes: Collection[int]) -> int:
        """Return the ID of the event that brought some nodes back into a membership, which is usually `reconnection`.

        If `reconnection` is due to the NIC or switch port of another node, the repair of their own takes precedence.
        """
        if self._find_repaired_node(reconnection) in (ev.WORLD, *nodes):
            return reconnection
        assert isinstance(event.body, totem.MembershipInstalled)
        pairs = product(nodes, set(event.body.members).difference(nodes))
        found = (self._find_reconnection(event, *(pair[::-1] if event.node in nodes else pair)) for pair in pairs)
        return max((one for one in found if self._find_repaired_node(one) in nodes), default=reconnection)

    def _find_repaired_node(self, reconnection: int) -> int:
        """Return the ID of the node whose NIC or switch port works again at a reconnection, or 0 if there is none."""
        if reconnection < 0:
            return ev.WORLD
        change = self.timeline[reconnection]
        if isinstance(change.body, ev.HostLinkChanged) and (cause := self._why_host_link_changed(change, change.body)):
            change = self.timeline[cause.event_id]
        return self.timeline[change.cause].node if isinstance(change.body, ev.LinkChanged) else ev.WORLD

    def _find_membership(self, event: Event, is_match: Callable[[totem.MembershipInstalled], bool]) -> int:
        """Return the ID of the latest earlier membership of the event's node that matches, or -1."""
        installed = self._event_ids.get((totem.MembershipInstalled, event.node), [])
        earlier = reversed(installed[: bisect_left(installed, event.id)])
        return next((index for index in earlier if is_match(self.timeline[index].body)), -1)

    def _also_state_entered(self, event: Event, body: totem.StateEntered) -> Iterator[int]:
        """Find the silence that explains a token timeout in a capture, even if only a log reports one of the two."""
        start = self.timeline[0].body
        if body.reason != GatherReason.TOKEN_LOST_OPERATIONAL or not isinstance(start, ev.RunStarted):
            return
        token_ns = start.timeouts_ms.get("token", 0) * MS
        if event.inferred:
            yield self._find_latest(ev.NodeSilent, [ev.STALLED], event, token_ns + SECOND)
        if start.transport and (event.inferred or event.cause < 0):
            silence = self._find_latest(ev.NodeSilent, ["cut off", "silent", "one of them"], event, token_ns + SECOND)
            if silence >= 0 and event.time_ns - self.timeline[silence].time_ns > token_ns // 2:
                yield silence

    def _why_membership_installed(self, event: Event, body: totem.MembershipInstalled) -> Cause | None:
        """Attribute a clean departure to the node's stop, and a simulated merge to what reconnected the nodes.

        If the same membership also removes a node that has failed, that failure is the better explanation.
        So is a stall that has separated two working nodes, even if something else began the membership change.
        """
        if not (self._is_simulated or body.left or body.joined):
            return Cause(self._find_first_timeout(event, body.members), "the nodes agree on a membership")
        if self._is_simulated and (stall := self._find_masked_stall(event, body)) >= 0:
            return Cause(stall, "the nodes lose contact")
        if self._is_simulated and (failure := self._find_masked_failure(event, body)) >= 0:
            return Cause(failure, "the node no longer answers")
        if left := _list_clean_departures(body):
            return Cause(self._find_stop(left, event), "the node sends a leave message")
        peers = set(body.joined) - {event.node} if self._is_simulated else ()
        reconnection = max((self._find_reconnection(event, peer) for peer in peers), default=-1)
        if reconnection < 0 and peers:  # No fault had to end, so the merge only undoes the split.
            split = self._find_membership(event, lambda earlier: not set(peers).isdisjoint(earlier.left))
            return Cause(split, "the rings detect each other")
        return self._explain_merge(event, body, reconnection)

    def _find_first_timeout(self, event: Event, members: Collection[int]) -> int:
        """Return the ID of the recent token timeout with which a member began a membership change, or -1."""
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        since = max(installed, self.timeline.position_at(event.time_ns - _RECENT_GATHER_NS))
        timeouts = self._event_ids.get((totem.StateEntered, "timeout"), [])
        recent = timeouts[bisect_left(timeouts, since + 1) : bisect_left(timeouts, event.id)]
        return next((each for each in recent if self.timeline[each].node in members), -1)

    def _explain_merge(self, event: Event, body: totem.MembershipInstalled, reconnection: int) -> Cause:
        """Attribute a merge to the detection of the other ring, or else to the event `reconnection`."""
        cause = reason = Cause(reconnection, "the nodes can reach each other again")
        discovery = self._find_previous(totem.StateEntered, "discovery", event)
        if 0 <= reconnection < discovery and (gather := self.timeline[discovery]).node in body.members:
            cause = Cause(discovery, "the nodes agree on a membership")
            reason = self._why_state_entered(gather, gather.body) or reason
        if reason.event_id >= 0 and event.time_ns - self.timeline[reason.event_id].time_ns > _MAX_MERGE_NS:
            # The rings could already reach each other, so a fault on another link must have prevented the merge.
            repair = max(self._find_last_repair(pair, event) for pair in permutations(body.members, 2))
            if repair >= 0 and event.time_ns - self.timeline[repair].time_ns < _MAX_MERGE_NS:
                return Cause(repair, "the nodes can agree on a membership again")
        peers = set(body.joined) - {event.node}
        own = self._prefer_own_repair(reason.event_id, event, min(peers, set(body.members) - peers, key=len))
        return cause if own == reason.event_id else Cause(own, "the nodes can reach each other again")

    def _find_masked_stall(self, event: Event, body: totem.MembershipInstalled) -> int:
        """Return the ID of the block or stalled link that made a node exclude a working peer, or -1."""
        failed = set(body.unannounced) - set(body.members)
        if body.joined or (not _list_clean_departures(body) and self._find_link_left_down(failed, event) >= 0):
            return -1  # The other rules already lead to the end of the stall, or to that link.
        return max((self._find_separating_stall(peer, event) for peer in failed), default=-1)

    def _find_separating_stall(self, peer: int, event: Event) -> int:
        """Return the ID of the block or stalled link that made a node and a peer exclude each other, or -1.

        The result is -1 if the peer or the network has a fault that explains the peer's silence.
        """
        if self._find_failures(peer, event) or max(self._find_link_problems(event.node, [peer], event)) >= 0:
            return -1
        removed = self._find_previous(totem.MembershipInstalled, (peer, "left", event.node), event)
        if removed <= self._find_previous(totem.MembershipInstalled, event.node, event):
            return self._find_link_left_down([peer], event)
        removal = self.timeline[removed]  # The peer gave up first, so the stall can be over by now.
        blocked = self._find_ongoing_block("corosync", event.node, removal)
        is_long = blocked >= 0 and removal.time_ns - self.timeline[blocked].time_ns >= BRIEF_NS
        return blocked if is_long else self._find_link_left_down([event.node], removal)

    def _find_masked_failure(self, event: Event, body: totem.MembershipInstalled) -> int:
        """Return the ID of the token timeout or fault behind a removal that coincides with another change, or -1."""
        if not (failed := set(body.unannounced) - set(body.members)):
            return -1
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        if (timeout := self._find_previous(totem.StateEntered, "timeout", event)) > installed:
            # If the majority was already out of reach, a later failure has only delayed this membership.
            has_later_failure = any(self._find_downtime("corosync", node, event) > timeout for node in failed)
            absences = self._find_absent_majority(event.node, event, failed) if has_later_failure else ()
            return timeout if _list_clean_departures(body) or max(absences, default=timeout) < timeout else -1
        kills = (self._find_previous(ev.ProcessKilled, ("corosync", node), event) for node in failed)
        killed = max((kill for kill in kills if kill > installed and not self._was_excluded(kill, event)), default=-1)
        if killed >= 0:
            return killed
        if not _list_clean_departures(body):
            starts = (self._find_previous(ev.ProcessStarted, ("corosync", node), event) for node in self._votes)
            # Starting corosync doesn't remove a node, so look for another cause.
            return self._find_loss_behind_removal(failed, event) if max(starts) > timeout else -1
        # The leave message has started the gather state before any token timeout.
        down = max(self._find_downtime("corosync", node, event) for node in failed)
        return down if down >= 0 else self._find_link_fault([(event.node, node) for node in failed], event)

    def _find_loss_behind_removal(self, peers: set[int], event: Event) -> int:
        """Return the ID of the packet loss that affects some excluded peers, if they have no other fault, or -1."""
        if any(self._find_failures(peer, event) for peer in peers):
            return -1
        return min(self._find_start_of("loss_percent", (peer, event.node), event) for peer in peers)

    def _was_excluded(self, failure_id: int, event: Event) -> bool:
        """Return whether a node failed after the event's node had already excluded it from the next membership."""
        failure = self.timeline[failure_id]
        gather = self._find_previous(totem.StateEntered, ("gather", event.node), failure)
        is_current = gather > self._find_previous(totem.MembershipInstalled, event.node, event)
        return is_current and failure.node in self.timeline[gather].body.failed

    def _is_resolved(self, timeout: Event, later: Event) -> bool:
        """Return whether a recorded token timeout had led to another membership before a later event."""
        installed = self._find_previous(totem.MembershipInstalled, timeout.node, later)
        has_formed = installed > timeout.id and later.time_ns - self.timeline[installed].time_ns > 2 * SECOND
        return has_formed or later.time_ns - timeout.time_ns > 60 * SECOND  # An excerpt can omit that membership.

    def _find_link_problems(self, node: int, peers: Collection[int], event: Event) -> list[int]:
        """Return the IDs of the faults that disrupt the most links between a node and its peers, in either direction.

        The list has three IDs: (1) an outage since the previous membership, (2) heavy packet loss or a long delay, and
        (3) any packet loss on a link that has the second kind of fault. An ID is -1 if there is no such fault. The NIC
        or switch port of a peer doesn't count, because that is the peer's problem.
        """
        since = self._find_previous(totem.MembershipInstalled, event.node, event)
        outages, degradations, losses = [], [], []
        for pair in (pair for peer in peers for pair in ((node, peer), (peer, node))):
            outage = self._find_outage(pair, event)
            if outage < 0 and (repair := self._find_last_repair(pair, event)) > since:
                outage = self._find_outage(pair, self.timeline[repair])
            outages.append(outage)
            degradations.append(self._find_degradation(pair, event) if outage < 0 else -1)
            losses.append(self._find_start_of("loss_percent", pair, event) if degradations[-1] >= 0 else -1)
        return [self._find_main_fault(node, changes) for changes in (outages, degradations, losses)]

    def _find_degradation(
        self, pair: tuple[int, int], before: Event, min_loss_percent: float = MIN_DISRUPTIVE_LOSS_PERCENT
    ) -> int:
        """Return the ID of the change that made a link lossy or slow enough to break up a membership, or -1."""
        limits = {"loss_percent": min_loss_percent, "max_delay_ns": STALL_NS}
        starts = ((field, self._find_start_of(field, pair, before)) for field in limits)
        severe = (one for field, one in starts if one >= 0 and getattr(self.timeline[one].body, field) >= limits[field])
        return next(severe, -1)

    def _find_destabilizing_faults(self, node: int, before: Event) -> list[int]:
        """Return the IDs of the link faults that keep a node from forming a stable, quorate membership.

        These are packet loss, delays, and partial cuts. If one fault degrades all of the node's links, the others are
        left out.
        """
        verdict = self._find_previous(corosync.QuorumChanged, node, before)
        gather = self._find_latest(totem.StateEntered, [("gather", node)], before, _RECENT_GATHER_NS)
        if gather < 0 and (verdict < 0 or self.timeline[verdict].body.quorate):
            return []
        running = {peer for peer in self._node_ids.values() if self._find_downtime("corosync", peer, before) < 0}
        degraded: defaultdict[int, set[tuple[int, int]]] = defaultdict(set)
        for pair in permutations(running, 2):
            # Even light packet loss can keep a synchronization from completing.
            if (
                (change := self._find_degradation(pair, before, min_loss_percent=0))
                >= 0
                > self._find_outage(pair, before)
            ):
                degraded[self.timeline[change].cause].add(pair)
        own = [
            fault
            for fault, pairs in degraded.items()
            if all((node, peer) in pairs or (peer, node) in pairs for peer in running - {node})
        ]
        return sorted(own or {*degraded, *self._find_partial_cuts(running, before)})

    def _find_partial_cuts(self, nodes: set[int], before: Event) -> set[int]:
        """Return the IDs of the interventions that have cut a link whose two ends still reach a third node."""
        outages = {pair: self._find_outage(pair, before) for pair in permutations(nodes, 2)}
        working = {pair for pair, outage in outages.items() if max(outage, outages[pair[::-1]]) < 0}
        return {
            self.timeline[outage].cause
            for (source, target), outage in outages.items()
            if outage >= 0 and any({(source, third), (target, third)} <= working for third in nodes)
        }

    def _find_main_fault(self, node: int, changes: list[int]) -> int:
        """Return the ID of the fault of a node or the network that is behind the most `changes` of links, or -1."""
        faults = [self.timeline[change].cause for change in changes if change >= 0]
        own = (fault for fault in faults if self.timeline[fault].node in (node, ev.WORLD))
        return max(own, key=lambda fault: (faults.count(fault), fault), default=-1)

    def _find_failures(self, peer: int, event: Event) -> list[int]:
        """Return the IDs of the faults that keep a simulated node from hearing a peer, oldest first.

        A fault is left out if an earlier fault is still active, because the later fault makes no difference.
        A wait for a slow disk doesn't hide later faults, because it might have ended in time.
        """
        since = self._find_previous(totem.MembershipInstalled, event.node, event)
        killed = self._find_previous(ev.ProcessKilled, ("corosync", peer), event)
        killed = killed if killed > since and not self._was_excluded(killed, event) else -1
        blocked = self._find_ongoing_block("corosync", peer, self.timeline[killed] if killed >= 0 else event)
        has_restarted = 0 <= killed < self._find_previous(ev.ProcessStarted, ("corosync", peer), event)
        faults = sorted(one for one in (killed, blocked, self._find_outage((event.node, peer), event)) if one >= 0)
        is_slow = blocked >= 0 and self.timeline[blocked].body.disk and self._find_hang(self.timeline[blocked]) < 0
        return faults if (has_restarted or is_slow) and faults[0] in (killed, blocked) else faults[:1]

    def _also_membership_installed(self, event: Event, body: totem.MembershipInstalled) -> Iterator[int]:
        """Find a clean stop, a repaired disk, a second failure, and the steps of a removal that a recording omits."""
        yield self._find_stop(_list_clean_departures(body), event)
        if self._is_simulated and body.joined and not body.left:
            yield from (self._find_needed_disk_repair(node, event, body) for node in body.members)
        failed = set(body.unannounced) - set(body.members)
        if not failed:
            return
        timeout = self._find_previous(totem.StateEntered, "timeout", event)
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        if self._is_simulated:  # If the token is already lost, a failing node doesn't cause another timeout.
            for fault in (self.timeline[one] for node in sorted(failed) for one in self._find_failures(node, event)):
                yield from (fault.id, fault.cause) if isinstance(fault.body, ev.ProcessBlocked) else (fault.cause,)
            exits = (self._find_previous(corosync.DaemonExited, ("error", node), event) for node in sorted(failed))
            yield from (
                one for one in exits if one > installed and not self._find_failures(self.timeline[one].node, event)
            )
            if timeout > installed and self._find_link_left_down(failed, event) >= 0:
                yield timeout  # The best explanation leads to the link instead.
            return
        # A node that fails while the token is already stuck, or during gather, causes no timeout of its own.
        silences = (self._find_previous(ev.NodeSilent, (kind, node), event) for node in failed for kind in _ABSENCES)
        since = max(installed, self.timeline[timeout].cause if timeout >= 0 else -1)
        yield from sorted(silence for silence in silences if silence > since and event.inferred)
        if timeout > installed and not self._is_resolved(self.timeline[timeout], event):
            yield timeout
            return
        for key in product(("cut off", ev.STALLED), sorted(failed) if event.inferred else ()):
            silence = self._find_previous(ev.NodeSilent, key, event)  # A capture doesn't always prove the timeout.
            if silence > installed and self.timeline[silence].body.is_ongoing_at(event.time_ns - _LINK_UP_NS):
                yield silence
        # A node that gives up after FAILED TO RECEIVE is removed immediately, without a token timeout.
        keys = [(kind, node) for kind in ("cut off", "failed_to_receive") for node in (*failed, *body.members)]
        isolation = self._find_latest((ev.NodeSilent, ev.ProblemReported), keys, event, SECOND)
        yield isolation if isolation >= 0 else self._find_stop(failed, event)

    def _find_needed_disk_repair(self, node: int, merge: Event, body: totem.MembershipInstalled) -> int:
        """Return the ID of the repair without which a restarted node couldn't have stored its ring ID, or -1."""
        repaired = self._find_previous(ev.DiskRepaired, node, merge)
        if not 0 <= repaired < self._find_previous(ev.ProcessStarted, ("corosync", node), merge):
            return -1
        repair, installed = self.timeline[repaired], self._event_ids.get((totem.MembershipInstalled, node), ())
        rings = (self.timeline[one].body for one in installed if repaired < one < merge.id)
        if any(ring.members[1:] and ring.ring_id != body.ring_id for ring in rings):
            return -1
        has_exited = self._find_previous(corosync.DaemonExited, ("error", node), repair) >= 0
        # A full disk usually still has room for the ring ID.
        fault = self._find_disk_fault(("stuck", "io_error", "full") if has_exited else ("stuck", "io_error"), repair)
        keys = ("corosync", node), ("dcdb", "ERROR", node), node
        kinds = *EXIT_EVENTS, pmxcfs.DfsmModeChanged, ev.WatchdogExpired
        failure = self._find_latest(kinds, keys, repair, repair.time_ns)
        return repair.cause if self._find_previous(ev.DiskRepaired, node, repair) < fault < failure else -1

    def _also_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> Iterator[int]:
        """Find the clean stop of a peer that made corosync store a new ring ID (`main.c: corosync_ring_id_store`)."""
        if event.cause >= 0 and type(self.timeline[event.cause].body) is ev.RingIdStored:
            installed = self._find_previous(totem.MembershipInstalled, event.node, event)
            members = self.timeline[installed].body.members if installed >= 0 else ()
            exits = {peer: self._find_previous(corosync.DaemonExited, ("clean", peer), event) for peer in members}
            yield self._find_stop({peer for peer in members if exits[peer] > installed}, event)

    def _find_stop(self, nodes: set[int], before: Event) -> int:
        """Return the ID of the event that began a recent stop of corosync on one of the nodes, or -1."""
        kinds = ev.Intervened, ev.ProblemReported, corosync.DaemonExited
        names = "stop_services", "shutdown", PLANNED_STOP_FINDING, "error"
        # A shutdown can wait for minutes, but only a simulation is sure to show whether corosync has started since.
        window_ns = before.time_ns if self._is_simulated else STOP_DELAY_NS
        keys = {node: [*product(names, [node]), ("restart_service", node, "corosync")] for node in nodes}
        stops = {node: self._find_latest(kinds, keys[node], before, window_ns) for node in nodes}
        starts = {node: self._find_previous(ev.ProcessStarted, ("corosync", node), before) for node in nodes}
        return max((stop for node, stop in stops.items() if stop > starts[node]), default=-1)

    def _why_quorum_changed(self, event: Event, body: corosync.QuorumChanged) -> Cause | None:
        """Attribute a change of quorum to the latest change of the membership, the votes, or the expected votes."""
        membership = self._why_sync_completed(event, body)
        if not body.quorate and membership.event_id >= 0 and (fault := self._find_fault_at_startup(event, body)) >= 0:
            return Cause(fault, "the node still can't reach enough nodes")
        voted = self._find_vote(event, body)
        changes = [Cause(voted, "with its vote")] if body.quorate else []
        # Votes can also change within a membership. Only changes since the previous report can be the cause.
        reported = self._find_previous(corosync.QuorumChanged, event.node, event)
        is_logged_loss = body.votes == ev.UNKNOWN and not body.quorate and voted < 0
        if is_logged_loss and 0 <= membership.event_id < (synced := self._find_old_sync(event)):
            return Cause(synced, "the votes have probably changed")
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

    def _find_old_sync(self, loss: Event) -> int:
        """Return the ID of the last synchronization before a logged loss of quorum, or -1 if it was just before it.

        The result is also -1 unless corosync has logged the loss, because its log might lack a new membership.
        """
        line = self.timeline[min(loss.id + 1, len(self.timeline) - 1)]
        synced = self._find_previous(corosync.SyncCompleted, loss.node, loss)
        is_from_corosync = line.cause == loss.id and getattr(line.body, "subsystem", "") == "QUORUM"
        return synced if is_from_corosync and loss.time_ns - self.timeline[synced].time_ns > 2 * SECOND else -1

    def _find_fault_at_startup(self, event: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of a dead link or a peer's failure that keeps a starting node from gaining quorum, or -1."""
        started = self._find_previous(ev.ProcessStarted, ("corosync", event.node), event)
        if self._find_previous(corosync.QuorumChanged, event.node, event) > started or body.votes == ev.UNKNOWN:
            return -1
        faults = [self._find_link_fault([(event.node, peer)], event) for peer in self._node_ids.values()]
        dead = [fault for fault in faults if fault >= 0 and loses_everything(self.timeline[fault].body)]
        if 2 * len(dead) < len(faults):  # The dead links alone leave a majority within reach.
            absence = max(self._find_absent_majority(event.node, event), default=-1) if self._is_simulated else -1
            is_over = absence < self._find_previous(ev.NodeBooted, self.timeline[absence].node, event)
            return -1 if is_over and isinstance(self.timeline[absence].body, EXIT_EVENTS) else absence
        # A link to a node that is down makes no difference, so prefer another one, even if it leads to the QNetd host.
        useful = (one for one in dead if self._find_downtime("corosync", self.timeline[one].body.target, event) < 0)
        qdevice = self._find_outage((event.node, ev.WORLD), event)
        is_vote_enough = qdevice >= 0 and body.votes + 1 >= body.quorum
        downtime = max(self._find_downtime("corosync", self.timeline[one].body.target, event) for one in dead)
        return max(useful, default=qdevice if is_vote_enough else min(downtime, max(dead)))

    def _also_quorum_changed(self, event: Event, body: corosync.QuorumChanged) -> Iterator[int]:
        """Find the other votes that a node without quorum lacks: the QDevice's, and those of nodes that left or failed.

        A missing vote is ignored if a later link failure would have made the vote unreachable anyway.
        """
        if not body.quorate and (voted := self._find_vote(event, body)) >= 0 and not self.timeline[voted].body.votes:
            is_current = voted > self._find_previous(ev.ProcessStarted, ("corosync", event.node), event)
            is_current = is_current or not self._is_simulated or self._find_qnetd_power_off(event) >= 0
            device_votes = max(1, body.expected_votes - sum(self._votes.values()))
            is_decisive = is_current and (not self._is_simulated or body.votes + device_votes >= body.quorum)
            if self.timeline[voted].body.vote == "missing" and body.members:  # A capture has no vote counts.
                vote_ids = self._event_ids[ev.QdeviceVoted, event.node]
                answers = (self.timeline[each].body for each in vote_ids if each <= voted)
                is_decisive = 2 * len(body.members) + max(1, *(each.votes for each in answers)) > len(self._votes)
            yield from [voted] if is_decisive and self._find_outage((event.node, ev.WORLD), event) < voted else []
        if not body.quorate and self._is_simulated:
            missing = set() if self._is_behind_failed_switch(event) else self._votes.keys() - body.members
            decisive = {node for node in missing if body.votes + self._votes[node] >= body.quorum}
            yield from sorted(self._find_earlier_departures(event, decisive))
            yield from self._find_failed_voters(event, missing)
            yield self._find_raised_expected_votes(event, body)

    def _find_failed_voters(self, event: Event, missing: set[int]) -> Iterator[int]:
        """Yield the IDs of the host faults behind a node's loss of quorum, unless a `missing` peer is healthy."""
        installed = self._find_previous(totem.MembershipInstalled, event.node, event)
        if installed >= 0 and min((self._find_absence(event.node, peer, event) for peer in missing), default=-1) >= 0:
            change = self.timeline[installed]
            reachable = (peer for peer in change.body.unannounced if self._find_outage((event.node, peer), event) < 0)
            failures = {one for peer in reachable for one in self._find_failures(peer, change)}
            absences = self._find_absent_majority(event.node, event, missing)
            yield from (self._resolve_to_fault(absence) for absence in absences if absence in failures)

    def _is_behind_failed_switch(self, event: Event) -> bool:
        """Return whether the event's node can't reach any peer, because the switch or its own port has failed."""
        outages = (self._find_outage((event.node, peer), event) for peer in self._votes)
        faults = (self.timeline[self.timeline[outage].cause] for outage in outages if outage >= 0)
        own = (fault.body for fault in faults if fault.node in (ev.WORLD, event.node))
        return any(isinstance(body, ev.Intervened) and body.action == "fail_switch" for body in own)

    def _find_raised_expected_votes(self, loss: Event, body: corosync.QuorumChanged) -> int:
        """Return the ID of the `pvecm expected` that has left a majority of the nodes without quorum, or -1."""
        command = self._find_previous(ev.Intervened, "expected_votes", loss)
        is_in_effect = command >= 0 and self.timeline[command].body.arguments.get("votes") == body.expected_votes
        has_qdevice = self._find_vote(loss, body) >= 0
        return command if is_in_effect and 2 * body.votes > sum(self._votes.values()) + has_qdevice else -1

    def _find_earlier_departures(self, event: Event, nodes: set[int]) -> Iterator[int]:
        """Yield the ID of the last departure of each node that was already missing before a loss of quorum.

        Every member reports a departure. The first report is used, because it has the Timeline's card.
        """
        started = self._find_previous(ev.ProcessStarted, ("corosync", event.node), event)
        # Quorum can also be lost without a new membership, as when a node is added to corosync.conf.
        latest = self._find_previous((totem.MembershipInstalled, corosync.QuorumChanged), event.node, event)
        for node in sorted(nodes):
            left = self._find_previous(totem.MembershipInstalled, (event.node, "left", node), event)
            if max(started, self._find_outage((event.node, node), event)) < left < latest:
                then, now = (self._find_absence(event.node, node, at) for at in (self.timeline[left], event))
                if 0 <= then < now and isinstance(self.timeline[then].body, ev.LinkChanged):
                    yield self._resolve_to_fault(now)  # The link works again, but another fault keeps the node away.
                    continue
                keys = ((member, self.timeline[left].body.ring_id) for member in self.timeline[left].body.members)
                reports = (self._find_previous(totem.MembershipInstalled, key, event) for key in keys)
                yield min(report for report in reports if report >= 0)

    def _why_device_voted(self, event: Event, body: ev.QdeviceVoted) -> Cause | None:
        """Attribute a lost connection to the first fault that made it time out, and a new connection to its repair."""
        if body.vote == "granted" and self._is_simulated:
            return Cause(self._find_repair_of_qdevice(event), "the node reconnects")
        change = self.timeline[event.cause] if event.cause >= 0 and body.vote == "silent" else event
        if body.vote == "silent" and (switched := self._find_qnetd_power_off(event)) >= 0:
            cut = self._find_outage((event.node, ev.WORLD), event)
            return Cause(cut if 0 <= cut < switched else switched, "a heartbeat is lost")
        if not isinstance(link := change.body, ev.LinkChanged):
            return None
        fault = self._find_link_fault([(link.source, link.target)], event if loses_everything(link) else change)
        if fault < 0 and link.max_delay_ns < STALL_NS:  # The recorded cause is only the latest change of the link.
            resumed = self._find_latest(ev.ProcessResumed, [("corosync stall", event.node)], event, _QDEVICE_TIMEOUT_NS)
            return Cause(self.timeline[resumed].cause, "a heartbeat is missed") if resumed >= 0 else None
        is_dead = fault >= 0 and loses_everything(self.timeline[fault].body)
        return Cause(fault, "a heartbeat is lost") if is_dead else None

    def _find_repair_of_qdevice(self, vote: Event) -> int:
        """Return the ID of the repair that let a node reach the QDevice again within the same membership, or -1."""
        previous = self._find_previous((ev.QdeviceVoted, totem.MembershipInstalled), vote.node, vote)
        lost = self._find_previous(ev.QdeviceVoted, vote.node, vote)
        if lost < 0 or self.timeline[lost].body.vote != "silent":
            return -1
        switched = self._find_previous(ev.Intervened, "qdevice_power", vote)
        was_off = switched >= 0 and self._find_qnetd_power_off(self.timeline[switched]) >= 0
        links = (self._find_last_repair(pair, vote) for pair in permutations((vote.node, ev.WORLD), 2))
        repair = max(*links, switched if was_off else -1)
        return repair if repair > previous else -1

    def _find_qnetd_power_off(self, before: Event) -> int:
        """Return the ID of the intervention that turned off the QNetd host, or -1 if the host is on."""
        first = -1
        while (switched := self._find_previous(ev.Intervened, "qdevice_power", before)) >= 0:
            if self.timeline[switched].body.arguments.get("power", "off") != "off":
                break
            first, before = switched, self.timeline[switched]
        return first

    def _why_sync_completed(self, event: Event, body: corosync.QuorumChanged | corosync.SyncCompleted) -> Cause:
        return Cause(
            self._find_previous(totem.MembershipInstalled, (event.node, body.ring_id), event), "in this membership"
        )

    _why_device_asked = _why_sync_completed

    def _why_cpg_confchg(self, event: Event, body: corosync.CpgConfchg) -> Cause | None:
        """Attribute a CPG group change to the new membership, or to the reason why a pmxcfs joined the group."""
        if any(member.reason in MEMBERSHIP_REASONS for member in (*body.left, *body.joined)):
            return Cause(self._find_previous(totem.MembershipInstalled, event.node, event), "in this membership")
        joined = [member.nodeid for member in body.joined]
        starts = (self._find_previous(ev.ProcessStarted, (name, node), event) for node in joined for name in DAEMONS)
        leaves = (self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "LEAVE", node), event) for node in joined)
        return Cause(max((-1, *starts, *leaves)), "pmxcfs joins the group")

    def _find_downtime(self, daemon: str, node: int, before: Event) -> int:
        """Return the ID of the exit or the block that has kept a daemon from running until `before`, or -1."""
        ended = self._find_previous(EXIT_EVENTS, (daemon, node), before)
        if ended > self._find_previous(ev.ProcessStarted, (daemon, node), before):
            return ended
        return self._find_ongoing_block(daemon, node, before)

    def _resolve_to_fault(self, start_id: int) -> int:
        """Return the ID of the intervention or the reset behind an outage, an exit, or a block."""
        start: Event = self.timeline[start_id]
        trigger = self.timeline[start.cause].body
        if isinstance(start.body, ev.LinkChanged) or isinstance(trigger, ev.Intervened | ev.NodeFenced):
            return start.cause
        stop = self._find_stop({start.node}, start) if isinstance(start.body, EXIT_EVENTS) else -1
        return stop if stop >= 0 else start_id

    def _find_absence(self, node: int, peer: int, before: Event) -> int:
        """Return the ID of the oldest outage, exit, or block that still separates a peer from a node, or -1."""
        outages = (self._find_outage(pair, before) for pair in ((node, peer), (peer, node)))
        return min((one for one in (*outages, self._find_downtime("corosync", peer, before)) if one >= 0), default=-1)

    def _find_lack_of_majority(self, node: int, before: Event) -> list[int]:
        """Return the IDs of the oldest absences that are enough to keep a node without quorum, in time order."""
        verdict = self._find_previous(corosync.QuorumChanged, node, before)
        if verdict < 0 or self.timeline[verdict].body.quorate:
            return []
        # If enough peers have left in one membership change, those that were already missing make no difference.
        installed = self._find_previous(totem.MembershipInstalled, node, self.timeline[verdict])
        left = self.timeline[installed].body.left if installed >= 0 else ()
        absences = self._find_absent_majority(node, before, left) or self._find_absent_majority(node, before)
        # Even if the peers were already absent, a fault that cuts all links also takes away the QDevice's vote.
        outages = [self._find_outage((node, peer), before) for peer in (ev.WORLD, *self._votes.keys() - {node})]
        is_one_fault = min(outages) >= 0 and len({self.timeline[outage].cause for outage in outages}) == 1
        return sorted({*absences, outages[0]}) if absences and is_one_fault else absences

    def _find_recent_isolation(self, node: int, before: Event) -> list[int]:
        """Return the IDs of the outages that cut a node off from the majority within a round before an event."""
        links = [(node, peer) for peer in self._votes]
        if (change := self._find_latest(ev.LinkChanged, links, before, ROUND_S * SECOND)) < 0:
            return []
        earlier = self.timeline[max(0, self.timeline.position_at(self.timeline[change].time_ns - 1))]
        return self._find_absent_majority(node, earlier) or self._find_absent_majority(node, before)

    def _find_absent_majority(self, node: int, before: Event, peers: Collection[int] = ()) -> list[int]:
        """Return the IDs of the oldest absences of peers that have at least half of the votes, in time order.

        If one fault has separated enough peers at once, the peers that were already absent make no difference.
        If `peers` has node IDs, only these count.
        """
        starts = sorted((self._find_absence(node, peer, before), peer) for peer in {*(peers or self._votes)} - {node})
        absences = [(start, self._votes[peer]) for start, peer in starts if start >= 0]
        needed, earlier = sum(self._votes.values()) / 2, dict[int, int]()
        for _, group in groupby(absences, lambda absence: self.timeline[absence[0]].time_ns):
            simultaneous = dict(group)
            earlier |= simultaneous
            for candidates in (simultaneous, earlier):
                if sum(candidates.values()) >= needed:
                    return list(candidates)
        return []


def _list_clean_departures(body: totem.MembershipInstalled) -> set[int]:
    """Return the IDs of the nodes that have left a membership with a leave message."""
    return set(body.left) - set(body.unannounced) - set(body.members)

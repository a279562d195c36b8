"""The rules that find the causes of events about the network: links, packets, and retransmits."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection
from itertools import pairwise

from totemviz.analysis.causal_index import (
    TOKEN_KEY,
    CausalIndex,
    decode_sent,
)
from totemviz.analysis.causal_rules.cause import Cause
from totemviz.corosync import effects as corosync
from totemviz.pmxcfs.corosync_connections import RETRY_DELAY_S, SERVICE_TIMER
from totemviz.state.stall_detection import STALL_NS
from totemviz.totem import effects as totem
from totemviz.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.totem.wire import Mcast, Token
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import SECOND

_RECONNECT_NS = (RETRY_DELAY_S + 2) * SECOND
"""The time within which pmxcfs notices that corosync is running again."""

_RECONFIGURATIONS = (ev.TimeoutsChanged, ev.NodeAdded, corosync.ConfigReloaded)
_HARMLESS_TO_LINKS = (ev.ProcessStarted, ev.ProcessResumed, *_RECONFIGURATIONS)
_TOKEN_LOSS_TIMER, _TOKEN_RETRANSMIT_TIMER = totem.TotemTimer.TOKEN_LOSS.value, totem.TotemTimer.TOKEN_RETRANSMIT.value
_EFFECTS_OF_PACKET_LOSS = ev.RANDOM_LOSS_REASON, ev.KNET_LINK_DOWN_REASON
LOSS_PERIOD_NS = 30 * SECOND
"""For this long, a finding of packet loss explains the retransmits in a recording."""


class NetworkRules(CausalIndex):
    """The rules for knet links, and for the packets and tokens that are sent, lost, and delivered."""

    def _find_ongoing_block(self, process: str, node: int, before: Event) -> int:
        """Return the ID of the event that has blocked a process until `before`, or -1."""
        blocked = self._find_previous(ev.ProcessBlocked, (process, node), before)
        ended = self._find_previous((ev.ProcessResumed, ev.ProcessStarted, ev.ProcessKilled), (process, node), before)
        return blocked if blocked > ended else -1

    def _why_datagram_received(self, event: Event, body: ev.DatagramReceived) -> Cause | None:
        queued = self._find_previous(ev.DatagramQueued, (body.sent, event.node), event)
        if queued < 0 or not isinstance(self.timeline[self.timeline[queued].cause].body, ev.ProcessBlocked):
            return None  # The wait was too short to be worth reporting.
        # While corosync works through its backlog, it can be blocked again. The longest block explains the wait.
        blocks_ns, resumed = {queued: -1}, event.id
        while (resumed := self._find_previous(ev.ProcessResumed, event.node, self.timeline[resumed])) > queued:
            blocks_ns[resumed] = self.timeline[resumed].body.blocked_ns
        return Cause(max(blocks_ns, key=blocks_ns.__getitem__), "the packet was queued there")

    def _why_datagram_sent(self, event: Event, body: ev.DatagramSent) -> Cause | None:
        """Attribute a retransmitted message to the loss of the original."""
        is_original = event.cause >= 0 and isinstance(self.timeline[event.cause].body, totem.MessageOrdered)
        message = decode_sent(body, Mcast) if body.kind == "mcast" and not is_original else None
        lost = self._find_lost_message(message.seq, event) if message is not None else -1
        first = decode_sent(self.timeline[self.timeline[lost].body.sent].body, Mcast) if lost >= 0 else None
        is_same = first is not None and message is not None and first.ring_id == message.ring_id
        return Cause(lost, "it was lost") if is_same else None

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

    def _find_end_of_fault(self, event: Event, node: int, peer: int) -> int:
        """Return the ID of the latest repair of the links between two nodes, or end of a corosync stall, or -1."""
        pairs = (node, peer), (peer, node)
        resumes = (self._find_previous(ev.ProcessResumed, ("corosync stall", each), event) for each in (node, peer))
        return max(*resumes, *(self._find_last_repair(pair, event) for pair in pairs))

    def _why_host_link_changed(self, event: Event, body: ev.HostLinkChanged) -> Cause | None:
        """Attribute a simulated knet link that goes down to lost pings, and one that comes up to a fault's end."""
        if body.change not in ("up", "down") or event.cause < 0 or event.inferred or body.low_setting:
            return None
        if body.change == "down":
            return self._find_cause_of_link_failure(event, body)
        down = self._find_previous(ev.HostLinkChanged, (event.node, body.host, "down"), event)
        ended = self._find_end_of_fault(event, event.node, body.host)
        if down > max(ended, event.cause) and self.timeline[down].body.low_setting:
            return Cause(down)
        is_reload = isinstance(self.timeline[event.cause].body, _RECONFIGURATIONS)
        is_latest = ended > max(down, -1 if is_reload else event.cause)
        return Cause(ended, "knet's pings get through again") if is_latest else None

    def _find_cause_of_link_failure(self, event: Event, body: ev.HostLinkChanged) -> Cause | None:
        """Find the fault that made knet mark a simulated link as down."""
        # The recorded cause is the latest change on either host, even if it was harmless or came after the fault.
        change = self.timeline[event.cause]
        if isinstance(change.body, ev.ProcessResumed) and change.time_ns == event.time_ns:
            return Cause(change.cause, "no pings got through during the pause")
        is_setting = isinstance(change.body, ev.Intervened) and change.body.action == "set_timeout"
        is_harmless = (is_setting or isinstance(change.body, _HARMLESS_TO_LINKS)) and change.time_ns < event.time_ns
        pairs = (event.node, body.host), (body.host, event.node)
        fault = self._find_link_fault(pairs, change)
        came_up = self._find_previous(ev.HostLinkChanged, (event.node, body.host, "up"), event)
        if fault >= 0 and came_up > change.id and (lasting := self._find_link_fault(pairs, event)) >= 0:
            return Cause(lasting, "pings are lost")  # The link has recovered from the earlier fault.
        if (ended := self._find_fault_ended_by(change, pairs)) >= 0 and self._find_link_fault(pairs, event) < 0:
            return Cause(ended, "pings went unanswered")
        was_dead = fault >= 0 and loses_everything(self.timeline[fault].body)
        if is_harmless and fault < 0:
            return Cause(self._find_ongoing_block("corosync", body.host, event), "pings go unanswered")
        return Cause(fault, "pings are lost") if is_harmless or was_dead else None

    def _find_fault_ended_by(self, action: Event, pairs: Collection[tuple[int, int]]) -> int:
        """If an event ends the packet loss or the delay on some links, return the ID of its start, or else -1."""
        fields = action.body.arguments if isinstance(action.body, ev.Intervened) else {}
        is_normal_delay = fields.get("jitter") == 0 and fields["delay"] <= ev.NORMAL_DELAY_NS
        field = "max_delay_ns" if is_normal_delay else "loss_percent" if fields.get("percent") == 0 else ""
        return max(self._find_start_of(field, pair, action) for pair in pairs) if field else -1

    def _find_last_repair(self, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the latest event that ended a fault of a (source, target) link, or -1."""
        changes = [
            self.timeline[index] for index in self._event_ids.get((ev.LinkChanged, pair), ()) if index < before.id
        ]
        return max(
            (later.id for earlier, later in pairwise(changes) if _is_repair(earlier.body, later.body)), default=-1
        )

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

    def _why_token_released(self, event: Event, body: totem.TokenReleased) -> Cause | None:
        """Attribute the resend of a held token to its loss, and a recorded retransmission to the lack of a response."""
        if self._is_simulated and body.reason != RETRANSMIT_TIMEOUT:
            return Cause(self._find_lost_copy(event, body.token_seq), "no other node has the token")
        return Cause(event.cause, "no node answered") if event.inferred and body.reason == RETRANSMIT_TIMEOUT else None

    def _find_lost_copy(self, release: Event, token_seq: int) -> int:
        """Return the ID of the latest token drop if the node is now resending that token, or -1."""
        lost = self._find_previous(ev.DatagramDropped, TOKEN_KEY, release)
        if lost <= self._find_previous(totem.MembershipInstalled, release.node, release):
            return -1
        drop = self.timeline[lost].body
        token = decode_sent(self.timeline[drop.sent].body, Token) if drop.source == release.node else None
        return lost if token is not None and token.token_seq == token_seq else -1

    def _why_datagram_dropped(self, event: Event, body: ev.DatagramDropped) -> Cause | None:
        """Attribute a lost packet to the change that cut its link or made it lossy, instead of the latest change."""
        if body.reason == ev.RANDOM_LOSS_REASON:
            return Cause(self._find_start_of("loss_percent", (body.source, body.target), event), "at random")
        if body.reason == ev.KNET_LINK_DOWN_REASON and self._is_simulated:
            installed = self._find_previous(totem.MembershipInstalled, "joined", event)
            if installed > event.cause and self._is_link_late(body, installed, event):
                return Cause(installed, "knet hasn't brought up all links to the new member yet")
        is_cut = event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.LinkChanged)
        return Cause(self._find_outage((body.source, body.target), event)) if is_cut else None

    def _is_link_late(self, drop: ev.DatagramDropped, installed: int, before: Event) -> bool:
        """Return whether a packet's link leads to a node that has joined, and has been free of faults since then."""
        ends, pairs = {drop.source, drop.target}, ((drop.source, drop.target), (drop.target, drop.source))
        membership = self.timeline[installed].body
        if not ends <= set(membership.members) or len(ends.intersection(membership.joined)) != 1:
            return False
        repaired = max(self._find_last_repair(pair, before) for pair in pairs)
        return repaired < installed and self._find_link_fault(pairs, before) < 0

    def _find_start_of(self, field: str, pair: tuple[int, int], before: Event) -> int:
        """Return the ID of the event that set a field of a (source, target) link, or -1 if the field is 0."""
        changes, start = self._event_ids.get((ev.LinkChanged, pair), []), -1
        # Changes to other fields repeat this value, so the cause is the event that introduced it.
        for index in reversed(changes[: bisect_left(changes, before.id)]):
            value = getattr(self.timeline[index].body, field)
            if not value or (start >= 0 and value != getattr(self.timeline[start].body, field)):
                break
            if field == "cut" and start >= 0 and self.timeline[index].body == self.timeline[start].body:
                break  # The earlier fault has ended, and another one keeps the link cut.
            start = index
        return start

    def _why_retransmit_checked(self, event: Event, body: totem.RetransmitChecked) -> Cause | None:
        """Attribute a retransmit to the lost packet. In a recording, only a finding about the same period shows it."""
        seqs = (*body.resent, *body.requested, *(seq for seq, _ in body.missing))
        lost = max((self._find_lost_message(seq, event) for seq in seqs), default=-1)
        if lost < 0 and not self._is_simulated and (seqs or not event.inferred):
            lost = self._find_latest(ev.ProblemReported, ("packet_loss",), event, LOSS_PERIOD_NS)
            lost = lost if lost > self._find_previous(totem.MembershipInstalled, "joined", event) else -1
        return Cause(lost, "a node is missing the message")

    def _why_timer_expired(self, event: Event, body: ev.TimerExpired) -> Cause | None:
        """Find why a timer expired. If a token was lost at random, prefer a fault that made its retransmits fail."""
        if body.timer == SERVICE_TIMER:
            return self._find_reason_to_reconnect(event)
        cause = self._find_cause_of_expiry(event, body)
        lost = cause.event_id if cause else event.cause
        if body.timer == _TOKEN_LOSS_TIMER and lost >= 0 and is_random_loss(self.timeline[lost]):
            copies = sorted(self._find_copies(self.timeline[lost], event).values())
            for copy in copies:
                is_other_fault = copy > lost and self.timeline[copy].body.reason not in _EFFECTS_OF_PACKET_LOSS
                if is_other_fault and self._find_loss_of_last_copy(copy, event) == copy:
                    return Cause(copy, "the token didn't arrive")
            drop = self.timeline[lost].body
            blocks = (self._find_ongoing_block("corosync", node, event) for node in (drop.source, drop.target))
            killed = self._find_previous(ev.ProcessKilled, ("corosync", drop.source), event)
            if len(copies) == 1 and (failure := max(*blocks, killed if killed > lost else -1)) >= 0:
                return Cause(failure, "a retransmit can't replace the lost token")
        return cause

    def _find_reason_to_reconnect(self, event: Event) -> Cause | None:
        """Find the corosync restart that pmxcfs waited for, because the recorded cause might be unrelated."""
        key = "corosync", event.node
        started = self._find_latest(ev.ProcessStarted, [key], event, _RECONNECT_NS)
        exited = self._find_previous((corosync.DaemonExited, ev.ProcessKilled), key, event)
        has_waited = self._find_previous(ev.ProcessStarted, ("pmxcfs", event.node), event) < exited < started
        return Cause(started, "pmxcfs tries to connect again") if has_waited else None

    def _find_cause_of_expiry(self, event: Event, body: ev.TimerExpired) -> Cause | None:
        """Attribute a token retransmit or timeout to the loss of the token, or an early timeout to a lower setting."""
        if self._blames_spare_copy(event):
            if (lost := self._find_loss_of_last_copy(event.cause, event)) >= 0:
                return Cause(lost, "the token didn't arrive")
            receiver = self.timeline[event.cause].body.target
            if (stuck := self._find_ongoing_block("corosync", receiver, event)) >= 0:
                return Cause(stuck, "the token is stuck")
        if body.timer == _TOKEN_LOSS_TIMER:
            changed = max(self._find_previous(ev.TimeoutsChanged, node, event) for node in (ev.WORLD, event.node))
            timeouts_ms = self.timeline[changed].body.timeouts_ms if changed >= 0 else {}
            if timeouts_ms.get("token", 0) <= timeouts_ms.get("hold", -1):
                return Cause(changed, "an idle ring holds the token for longer")
            # The simulator records the lost token as the cause, unless it was resent, or was a commit token.
            start = self.timeline[event.cause].body if event.cause >= 0 else None
            is_commit = isinstance(start, ev.RingIdStored) or getattr(start, "kind", "") == "memb_commit_token"
            is_recorded = not (is_commit or isinstance(start, totem.TokenPassed))
            if is_recorded and not self._blames_spare_copy(event):
                return None
        elif body.timer != _TOKEN_RETRANSMIT_TIMER:
            return None
        if (lost := self._find_lost_token(event)) >= 0 and (last := self._find_loss_of_last_copy(lost, event)) >= 0:
            return Cause(last, "the token didn't arrive")
        if body.timer != _TOKEN_LOSS_TIMER:
            return None
        block = self._find_block_at_deadline(event, body)
        if block.event_id < 0 <= lost:  # An intact copy of the token is still on its way.
            drop = self.timeline[lost].body
            slowed = self._find_start_of("max_delay_ns", (drop.source, drop.target), event)
            if slowed >= 0 and self.timeline[slowed].body.max_delay_ns > STALL_NS:
                return Cause(slowed, "the token is late")
        return block

    def _find_lost_token(self, expiry: Event) -> int:
        """Return the ID of the loss of the newest token while a timer ran, or -1.

        The other nodes also resend older tokens, whose loss makes no difference.
        """
        latest = lost = self._find_previous(ev.DatagramDropped, TOKEN_KEY, expiry)
        installed = self._find_previous(totem.MembershipInstalled, expiry.node, expiry)
        losses, token_seqs = list[int](), dict[int, int]()
        while lost > expiry.cause >= 0 and installed >= 0:
            drop = self.timeline[lost]
            losses.append(lost)
            token = decode_sent(self.timeline[drop.body.sent].body, Token) if 0 <= drop.body.sent < lost else None
            if token is not None and token.ring_id == self.timeline[installed].body.ring_id:
                token_seqs[lost] = token.token_seq
            lost = self._find_previous(ev.DatagramDropped, TOKEN_KEY, drop)
        if not token_seqs:  # A ring that is still forming has another ID.
            fatal = (one for one in losses if self._find_loss_of_last_copy(one, expiry) >= 0)
            return next(fatal, latest if latest > expiry.cause else -1)
        newest = max(token_seqs, key=token_seqs.__getitem__)
        return newest if token_seqs[newest] >= getattr(self.timeline[expiry.cause].body, "token_seq", 0) else -1

    def _has_harmless_trigger(self, event: Event) -> bool:
        """Return whether an event's recorded cause is harmless, such as a spare token, or quorum before a lost lock."""
        body = event.body
        if type(body) is ev.HaLockChanged and body.state == "lost":
            trigger = self.timeline[event.cause].body
            return isinstance(trigger, corosync.QuorumChanged) and trigger.quorate
        if type(body) is ev.HostLinkChanged and body.change == "down":
            cause = self._why_host_link_changed(event, body)
            if cause is None or cause.event_id < 0:
                return False
            recovered = self._find_previous(ev.HostLinkChanged, (event.node, body.host, "up"), event)
            return recovered > event.cause or event.time_ns - self.timeline[event.cause].time_ns > LOSS_PERIOD_NS
        return type(body) is ev.TimerExpired and self._blames_spare_copy(event)

    def _blames_spare_copy(self, expiry: Event) -> bool:
        """Return whether a timeout's recorded cause is a dropped token that wasn't the last remaining copy."""
        is_drop = expiry.cause >= 0 and type(self.timeline[expiry.cause].body) is ev.DatagramDropped
        return is_drop and self._find_loss_of_last_copy(expiry.cause, expiry) != expiry.cause

    def _find_loss_of_last_copy(self, drop_id: int, expiry: Event) -> int:
        """Return the ID of the last loss among a dropped token and its earlier copies.

        Return -1 if an earlier copy was still intact when the timer expired.
        """
        drop = self.timeline[drop_id]
        losses = [lost for sent, lost in self._find_copies(drop, expiry).items() if sent < drop.body.sent]
        return -1 if -1 in losses else max([drop_id, *losses])

    def _find_copies(self, loss: Event, before: Event) -> dict[int, int]:
        """If `loss` is a simulated token drop, find the earlier copies of that token, and all of its lost copies.

        Returns:
            For the ID of each copy's sending event, the ID of its drop, or -1 if it was still intact at `before`.
        """
        drop = self.timeline[loss.id].body
        is_token = type(drop) is ev.DatagramDropped and drop.kind in ("orf_token", "memb_commit_token")
        if not (self._is_simulated and is_token and 0 <= drop.sent < loss.id):
            return {}
        send, copies = self.timeline[drop.sent], {}
        for event in self.timeline.iter_before(send.id + 1):
            if event.node != send.node:
                continue
            if type(event.body) is ev.DatagramSent and event.body == send.body:
                copies[event.id] = -1
            elif type(event.body) is totem.TokenPassed or (
                type(event.body) is totem.StateEntered and event.body.state == "GATHER"
            ):
                break  # All copies follow this event.
        drop_ids = self._event_ids.get((ev.DatagramDropped, TOKEN_KEY), [])
        for lost in drop_ids[bisect_left(drop_ids, min(copies, default=send.id)) : bisect_left(drop_ids, before.id)]:
            if self.timeline[sent := self.timeline[lost].body.sent].body == send.body:
                copies[sent] = lost
        return copies

    def _find_block_at_deadline(self, event: Event, body: ev.TimerExpired) -> Cause:
        """Find the block that kept corosync from reading the token until its timer was overdue."""
        after_deadline = self.timeline[min(event.id, self.timeline.position_at(event.time_ns - body.late_ns) + 1)]
        return Cause(self._find_ongoing_block("corosync", event.node, after_deadline), "corosync can't read the token")


def _is_repair(old: ev.LinkChanged, new: ev.LinkChanged) -> bool:
    """Return whether a change of a link ends a cut, packet loss, or a long delay."""
    has_loss_ended = bool(old.loss_percent) and not new.loss_percent
    return old.cut > new.cut or has_loss_ended or old.max_delay_ns > STALL_NS >= new.max_delay_ns


def is_random_loss(event: Event) -> bool:
    """Return whether the event is a packet that a lossy link dropped at random."""
    return isinstance(event.body, ev.DatagramDropped) and event.body.reason == ev.RANDOM_LOSS_REASON


def loses_everything(link: ev.LinkChanged) -> bool:
    """Return whether a link is cut or drops every packet."""
    return link.cut or link.loss_percent == 100

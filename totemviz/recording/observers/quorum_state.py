"""Inference of quorum and of the QDevice's vote from the votequorum messages in a capture.

Each node announces its votes, the expected votes, and its flags in every new membership, and whenever the QDevice's
vote changes (`votequorum.c: votequorum_exec_send_nodeinfo`). Two things can prove that a node had no quorum:

- Its membership has too few votes, and no option such as `two_node` could make up for that.
- It still reports that it isn't quorate when it enters its next membership.

Only a loss of quorum and the end of that loss become events. If the packets prove neither, quorum stays unknown.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict, deque
from collections.abc import Collection
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.corosync.conf import CorosyncConf
from totemviz.corosync.effects import QuorumChanged
from totemviz.corosync.vote_table import QDEVICE_NODEID, NodeFlag, compute_majority
from totemviz.corosync.votequorum import ReconfigureParameter
from totemviz.corosync.wire import PREFIX_SERVICES, VOTEQUORUM, NodeInfoMessage, VotequorumReconfigure
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.node_silences import FOREVER_NS, RECONNECT_NS
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.effects import MembershipInstalled, RingId
from totemviz.trace.events import UNKNOWN, NodeSilent, QdeviceVoted
from totemviz.trace.multicast_dissector import iter_service_messages
from totemviz.units import SECOND

MAX_UNSYNCHRONIZED_RING_NS = SECOND
"""A membership that is replaced within this time might never have finished counting its votes."""

QDEVICE_POLL_NS = 5 * SECOND
"""How often corosync-qdevice reports its vote by default. votequorum waits for that before it counts the votes."""

_MESSAGE_PREFIXES = tuple(PREFIX_SERVICES + bytes((function, 0, VOTEQUORUM, 0)) for function in (0, 1))
"""The first bytes of votequorum's nodeinfo and reconfigure messages."""
_BY_TIME = attrgetter("time_ns")


class _Announcement(NamedTuple):
    """The votes and the `NodeFlag` bits that a node reported in a ring at the Unix time `time_ns`."""

    time_ns: int
    node: int
    ring_id: RingId
    votes: int
    expected_votes: int
    flags: int


class QuorumObserver:
    """An observer that infers when nodes lose and regain quorum and the QDevice's vote.

    Pass all messages to `scan` first. Then call `advance` and `handle_membership` in time order.

    Args:
        pending: The buffer that receives the inferred events.
        facts: What the whole capture reveals about each ring.
        conf: The source of the quorum options, and of the votes that no message shows. None means that they are
            unknown.

    Attributes:
        captured_nodes: The IDs of the nodes whose own memberships are passed to `handle_membership`. The caller
            maintains this set.
        next_announcement_ns: The Unix time at which `advance` must be called next, or `FOREVER_NS`.
    """

    def __init__(self, pending: PendingEventBuffer, facts: RingFacts, conf: CorosyncConf | None) -> None:
        self.captured_nodes: set[int] = set()
        self.next_announcement_ns = FOREVER_NS
        self._pending, self._facts, self._conf = pending, facts, conf
        self._announcements: defaultdict[int, list[_Announcement]] = defaultdict(list)
        self._first_announcements: dict[tuple[int, RingId], _Announcement] = {}
        self._upcoming: deque[_Announcement] = deque()
        self._read_messages: set[tuple[RingId, int]] = set()
        self._qdevice_votes = 0
        self._memberships: dict[int, MembershipInstalled] = {}
        self._quorate: set[int] = set()
        self._lost_quorum: set[int] = set()
        self._have_qdevice_vote: set[int] = set()

    def scan(self, messages: MessageTable) -> None:
        """Read the votequorum messages that earlier scans haven't read."""
        nodeinfo, reconfigure = _MESSAGE_PREFIXES
        for time_ns, data in zip(messages.times_ns, messages.data, strict=True):
            if data[3] == wire.MCAST and data[0] != knet.VERSION and (nodeinfo in data or reconfigure in data):
                message = wire.decode(data)
                assert isinstance(message, wire.Mcast)
                if message.encapsulated == wire.ORDINARY and (message.ring_id, message.seq) not in self._read_messages:
                    self._read_messages.add((message.ring_id, message.seq))
                    self._read_multicast(time_ns, message)

    def _read_multicast(self, time_ns: int, message: wire.Mcast) -> None:
        for body in iter_service_messages(message):
            new = []
            if isinstance(body, NodeInfoMessage) and body.nodeid == QDEVICE_NODEID:
                self._qdevice_votes = max(self._qdevice_votes, body.votes)
            elif isinstance(body, NodeInfoMessage):
                new = [
                    _Announcement(time_ns, body.nodeid, message.ring_id, body.votes, body.expected_votes, body.flags)
                ]
            elif isinstance(body, VotequorumReconfigure) and body.parameter == ReconfigureParameter.EXPECTED_VOTES:
                new = [
                    earlier[-1]._replace(time_ns=time_ns, expected_votes=body.value)
                    for earlier in self._announcements.values()
                    if earlier and earlier[-1].ring_id == message.ring_id
                ]
            for announcement in new:
                self._announcements[announcement.node].append(announcement)
                self._first_announcements.setdefault((announcement.node, announcement.ring_id), announcement)
            self._upcoming += new
        self._note_next_announcement()

    def _note_next_announcement(self) -> None:
        # The loop over all packets reads this time, so it is stored instead of computed.
        self.next_announcement_ns = self._upcoming[0].time_ns if self._upcoming else FOREVER_NS

    def advance(self, until_ns: int, nodes: Collection[int]) -> None:
        """Add the events that follow from the announcements up to the Unix time `until_ns`.

        `nodes` holds the IDs of the cluster's nodes. Any other ID comes from a corrupt message, and is ignored.
        """
        while self._upcoming and self._upcoming[0].time_ns <= until_ns:
            announcement = self._upcoming.popleft()
            self._note_next_announcement()
            node = announcement.node
            if node not in nodes:
                continue
            voted = self._update_qdevice_vote(announcement, until_ns)
            membership = self._memberships.get(node)
            if membership is not None and membership.ring_id == announcement.ring_id:
                is_quorate = self._count_votes(node, membership, announcement.time_ns)
                # Within a membership, only the QDevice can take quorum away.
                has_lost_vote = voted is not None and node not in self._have_qdevice_vote
                if is_quorate:
                    self._report(node, membership, voted or until_ns, is_quorate=True)
                elif is_quorate is False and has_lost_vote:
                    is_entering = announcement is self._first_announcements[node, membership.ring_id]
                    is_delayed = is_entering and not self._facts.predates_capture(membership.ring_id)
                    lost_ns = self._estimate_count_ns(node, membership.ring_id, until_ns) if is_delayed else until_ns
                    # The membership might have been too small even with the vote, so a loss gets no direct cause.
                    self._report(node, membership, lost_ns, is_quorate=False)

    def _update_qdevice_vote(self, announcement: _Announcement, time_ns: int) -> PendingEvent | None:
        """Add and return an event if the announcement shows that the node got, kept, or lost the QDevice's vote."""
        node, has_vote = announcement.node, bool(announcement.flags & NodeFlag.QDEVICE_CAST_VOTE)
        is_first = announcement is self._announcements[node][0]
        if is_first and not has_vote and self._facts.predates_capture(announcement.ring_id):
            self._have_qdevice_vote.add(node)  # Within a membership, a node announces its flags only if they change.
        is_entering = announcement is self._first_announcements[node, announcement.ring_id]
        is_undated = is_entering and not (is_first and self._facts.predates_capture(announcement.ring_id))
        missing = QdeviceVoted("missing", 0, is_undated)
        if not has_vote and self._joins_without_vote(announcement):
            self._have_qdevice_vote.discard(node)
            return self._pending.add(time_ns, node, missing, inferred=True)
        if has_vote == (node in self._have_qdevice_vote) and not (has_vote and is_entering):
            return None
        (self._have_qdevice_vote.add if has_vote else self._have_qdevice_vote.discard)(node)
        if not announcement.flags & NodeFlag.QDEVICE_REGISTERED:
            return None  # corosync was restarted, or corosync-qdevice was stopped on purpose.
        if is_entering and not has_vote and self._is_merge(announcement.ring_id):
            return None  # The node lost the vote at an unknown time while it was away.
        body = QdeviceVoted("granted", self._qdevice_votes or 1) if has_vote else missing
        return self._pending.add(time_ns, node, body, inferred=True)

    def _is_merge(self, ring_id: RingId) -> bool:
        return len({*self._facts.get_previous_rings(ring_id).values()}) > 1

    def _joins_without_vote(self, first: _Announcement) -> bool:
        """Return whether a node enters a ring with new peers, and doesn't get the QDevice's vote in time."""
        node, ring_id, due_ns = first.node, first.ring_id, first.time_ns + 2 * QDEVICE_POLL_NS
        if not (self._is_merge(ring_id) and first.flags & NodeFlag.QDEVICE_REGISTERED):
            return False
        later = (each for each in self._announcements[node] if first.time_ns <= each.time_ns < due_ns)
        gets_vote = any(each.flags & NodeFlag.QDEVICE_CAST_VOTE for each in later)
        return not gets_vote and self._facts.has_token_after(due_ns)

    def handle_membership(self, installed: PendingEvent) -> None:
        """Add the changes of quorum that follow from a `MembershipInstalled` event.

        They concern the node of the event, and the nodes that have no capture of their own.
        """
        membership = installed.body
        assert isinstance(membership, MembershipInstalled)
        for node in membership.members:
            is_new = node not in self._memberships or self._memberships[node].ring_id != membership.ring_id
            if not is_new or (node != installed.node and node in self.captured_nodes):
                continue
            self._memberships[node] = membership
            if membership.joined == membership.members == (node,):
                self._have_qdevice_vote.discard(node)  # A process that has just started has no vote to lose.
            is_quorate = self._judge_membership(node, membership, installed.time_ns)
            if not membership.left or node in membership.joined:
                self._quorate.discard(node)  # A process that has just started had no quorum to lose.
            elif (
                first := self._first_announcements.get((node, membership.ring_id))
            ) and first.flags & NodeFlag.QUORATE:
                self._quorate.add(node)  # This flag still describes the previous membership.
            if is_quorate is not None:
                self._report(node, membership, installed, is_quorate=is_quorate)
            elif membership.left and not self._is_brief(node, membership.ring_id, installed.time_ns):
                self._quorate.discard(node)  # It might lose quorum now, so a later membership can't date the loss.
        for node in membership.unannounced:
            if node not in self.captured_nodes and node not in membership.members:
                self._handle_removed_node(node, membership, installed)

    def _handle_removed_node(self, node: int, membership: MembershipInstalled, installed: PendingEvent) -> None:
        """Add a loss of quorum for an isolated node that has too few votes, or later reports that it had no quorum.

        Both sides of a partition have the same timeouts, so they form their rings at about the same moment.
        """
        silence = self._facts.token_delay.body if self._facts.token_delay is not None else None
        if not isinstance(silence, NodeSilent) or silence.silence_kind != "cut off":
            return
        if not silence.is_ongoing_at(installed.time_ns - RECONNECT_NS - self._pending.epoch_ns):
            return
        if node not in silence.nodes and len(membership.left) > len(membership.members):
            return  # The larger side can have lost quorum through another fault, at any time.
        former = {*membership.members, *membership.left}
        if former <= {*silence.nodes} and not self._qdevice_votes:  # Each node is alone, but some might merge unseen.
            alone = MembershipInstalled(RingId(node, membership.ring_id.seq), (node,), (), (*former - {node},), ())
            if self._count_votes(node, alone, installed.time_ns) is False:
                self._report(node, replace(alone, members=()), installed, is_quorate=False)
        returned = self._find_next_announcement(node, membership.ring_id, installed.time_ns)
        if returned is None or self._was_quorate(returned):
            return
        own_ring = self._facts.get_previous_rings(returned.ring_id).get(node)
        if own_ring is None or own_ring.seq != membership.ring_id.seq:
            return
        if not (self._qdevice_votes and self._is_brief(node, own_ring, installed.time_ns)):
            self._report(node, MembershipInstalled(own_ring, (), (), (), ()), installed, is_quorate=False)

    def _report(
        self, node: int, membership: MembershipInstalled, cause: PendingEvent | int, *, is_quorate: bool
    ) -> None:
        """Record whether a node is quorate, and add an event if it lost or regained quorum.

        `cause` is the event that changed the votes or, if there is none, the Unix time of the change.
        """
        time_ns, event = (cause, None) if isinstance(cause, int) else (cause.time_ns, cause)
        is_change = node in (self._lost_quorum if is_quorate else self._quorate)
        if is_change and (is_quorate or not self._qdevice_votes) and self._has_stuck_sync(node, membership, time_ns):
            return
        (self._quorate.add if is_quorate else self._quorate.discard)(node)
        if not is_change:
            return
        (self._lost_quorum.discard if is_quorate else self._lost_quorum.add)(node)
        body = QuorumChanged(is_quorate, UNKNOWN, UNKNOWN, UNKNOWN, membership.ring_id, membership.members)
        is_delayed = self._lacks_vote(node, body.ring_id, time_ns) if is_quorate else self._qdevice_votes
        if is_delayed and event is not None and isinstance(event.body, MembershipInstalled):
            time_ns = self._estimate_count_ns(node, body.ring_id, time_ns)
        self._pending.add(time_ns, node, body, event, inferred=True)

    def _lacks_vote(self, node: int, ring_id: RingId, time_ns: int) -> bool:
        """Return whether there is a QDevice, and a node doesn't announce its vote in a ring at a Unix time."""
        own = self._find_announcement(node, ring_id, time_ns)
        return bool(self._qdevice_votes) and not (own and own.flags & NodeFlag.QDEVICE_CAST_VOTE)

    def _has_stuck_sync(self, node: int, membership: MembershipInstalled, time_ns: int) -> bool:
        """Return whether a ring that exists at a Unix time might have failed before a node counted its votes."""
        ring_id, members = membership.ring_id, membership.members
        if len(members) <= 1 or self._facts.is_live:
            return False
        is_brief = self._facts.find_last_token_ns(ring_id) - time_ns < 2 * QDEVICE_POLL_NS
        if is_brief and self._lacks_vote(node, ring_id, time_ns):
            return True  # The node's flags can already say that it is quorate while it still waits for the QDevice.
        return not (self._facts.has_gaps or any((member, ring_id) in self._first_announcements for member in members))

    def _estimate_count_ns(self, node: int, ring_id: RingId, installed_ns: int) -> int:
        """Return the Unix time by which a node with a QDevice has counted the votes of a new membership.

        The packets don't show that moment, so this is the QDevice's next poll, unless something else changes first. If
        the node might still have the vote, corosync-qdevice first has to give up on QNetd, which takes as long again.
        """
        first = self._first_announcements.get((node, ring_id))  # Its flags describe the previous membership.
        voted_ns = (
            later.time_ns
            for earlier, later in pairwise(self._announcements[node])
            if later.time_ns > installed_ns and (earlier.flags ^ later.flags) & NodeFlag.QDEVICE_CAST_VOTE
            if later is not first
        )
        changed_ns = min(self._facts.find_end_ns(node, ring_id, FOREVER_NS), next(voted_ns, FOREVER_NS))
        earlier = [announcement for announcement in self._announcements[node] if announcement.time_ns < installed_ns]
        had_no_vote = earlier and not earlier[-1].flags & NodeFlag.QDEVICE_CAST_VOTE
        delay_ns = QDEVICE_POLL_NS * (1 if had_no_vote else 2)
        return max(installed_ns, min(installed_ns + delay_ns, changed_ns - 1))

    def _judge_membership(self, node: int, membership: MembershipInstalled, time_ns: int) -> bool | None:
        """Return whether a node is quorate in a membership that it has just installed, or None if that is unknown."""
        ring_id, counted = membership.ring_id, self._count_votes(node, membership, time_ns)
        following = self._find_next_announcement(node, ring_id, time_ns)
        is_brief = self._is_brief(node, ring_id, time_ns)
        if following is None or self._facts.get_previous_rings(following.ring_id).get(node) != ring_id:
            if counted is None and following and not following.flags and membership.members == (node,):
                counted = False  # The node later lacks quorum with no fewer votes, so `two_node` isn't set.
            return None if is_brief and not counted else counted
        was_quorate = self._was_quorate(following)
        if counted is False and is_brief and (was_quorate or self._qdevice_votes):
            return None
        # The votes can be out of date if the node's announcements in this ring never reached the wire.
        is_observed = (node, ring_id) in self._first_announcements
        return was_quorate if counted is None or (counted and membership.left and not is_observed) else counted

    def _was_quorate(self, first: _Announcement) -> bool:
        """Return whether a node was quorate in its previous ring, given its first announcement in a new one.

        A node that announces late has already counted the votes of the new members, so its old peers must agree.
        """
        rings = {} if self._qdevice_votes else self._facts.get_previous_rings(first.ring_id)
        peers = (node for node, ring_id in rings.items() if ring_id == rings.get(first.node))
        reports = (self._first_announcements.get((node, first.ring_id), first) for node in peers)
        return all(report.flags & NodeFlag.QUORATE for report in (first, *reports))

    def _is_brief(self, node: int, ring_id: RingId, installed_ns: int) -> bool:
        """Return whether a membership might have ended before its votes were counted, which a QDevice can delay."""
        is_alone = node in self._memberships and self._memberships[node].members == (node,)
        if is_alone and not self._qdevice_votes and (node, ring_id) in self._first_announcements:
            return False  # A single node has all announcements as soon as it has sent its own.
        counting_ns = 2 * QDEVICE_POLL_NS if self._qdevice_votes else MAX_UNSYNCHRONIZED_RING_NS
        end_ns = self._facts.find_end_ns(node, ring_id, FOREVER_NS)
        return min(end_ns, self._facts.find_first_join_ns(node, ring_id.seq, end_ns)) - installed_ns < counting_ns

    def _count_votes(self, node: int, membership: MembershipInstalled, time_ns: int) -> bool | None:
        """Return whether a node has enough votes in a membership, or None if that depends on something unknown."""
        reports = [self._find_announcement(member, membership.ring_id, time_ns) for member in membership.members]
        own = self._find_announcement(node, membership.ring_id, time_ns)
        if own is None or None in reports:
            return None
        known = [report for report in reports if report is not None]
        has_qdevice_vote = own.flags & NodeFlag.QDEVICE_CAST_VOTE
        total = sum(report.votes for report in known) + ((self._qdevice_votes or 1) if has_qdevice_vote else 0)
        expected = max(report.expected_votes for report in known)
        if total >= compute_majority(expected):
            return None if own.flags & NodeFlag.WFA_STATUS and total < expected else True
        if self._conf is not None:
            has_two_node, has_tie_breaker = self._conf.quorum.two_node, self._conf.quorum.auto_tie_breaker
        else:  # corosync disables both options if there is a QDevice (`votequorum.c: votequorum_readconfig`).
            has_tie_breaker = not self._qdevice_votes
            has_two_node = has_tie_breaker and len({*self._announcements, *membership.left}) <= 2
        can_win_tie = total == expected // 2 and len(membership.left) < compute_majority(expected)
        return None if has_two_node or (has_tie_breaker and can_win_tie) else False

    def _find_announcement(self, node: int, ring_id: RingId, time_ns: int) -> _Announcement | None:
        """Return the announcement that best describes a node in a ring at a Unix time, or None if there is none.

        Without any announcement, the votes come from corosync.conf, unless they depend on a QDevice.
        """
        announcements = self._announcements.get(node, [])
        index = bisect_right(announcements, time_ns, key=_BY_TIME)
        nearest = announcements[max(0, index - 1) : index + 1]
        if nearest:
            return next((announcement for announcement in nearest if announcement.ring_id == ring_id), nearest[0])
        conf = self._conf
        if conf is None or not conf.has_quorum or conf.quorum.device is not None:
            return None
        votes = next((entry.votes for entry in conf.nodes if entry.nodeid == node), None)
        return None if votes is None else _Announcement(time_ns, node, ring_id, votes, conf.expected_votes, 0)

    def _find_next_announcement(self, node: int, ring_id: RingId, time_ns: int) -> _Announcement | None:
        """Return a node's first announcement after a Unix time that belongs to a later ring, or None."""
        announcements = self._announcements.get(node, [])
        indexes = range(bisect_right(announcements, time_ns, key=_BY_TIME), len(announcements))
        later = map(announcements.__getitem__, indexes)
        return next((announcement for announcement in later if announcement.ring_id.seq > ring_id.seq), None)

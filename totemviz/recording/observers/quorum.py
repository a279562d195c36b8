"""Inference of quorum and the QDevice's vote from the votequorum messages in a capture (`Rule.VOTES`).

Each node announces its votes, the expected votes, and its flags in every new membership, and whenever the QDevice's
vote changes (`votequorum.c: votequorum_exec_send_nodeinfo`). If the result depends on an option that the packets don't
show, such as `two_node`, quorum is unknown.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from totemviz.events.events import UNKNOWN, QdeviceVoted
from totemviz.events.multicast_dissector import iter_service_messages
from totemviz.events.status import Part, State, Status
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.corosync.vote_table import QDEVICE_NODEID, NodeFlag, compute_majority
from totemviz.protocols.corosync.votequorum import ReconfigureParameter
from totemviz.protocols.corosync.wire import PREFIX_SERVICES, VOTEQUORUM, NodeInfoMessage, VotequorumReconfigure
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import SECOND

QDEVICE_WAIT_NS = 10 * SECOND
"""How long votequorum can wait for corosync-qdevice, with its default settings, before it counts a new membership."""

_NODEINFO_OR_RECONFIGURE = b"[\0\1]"  # This pattern matches the low byte of the message ID.
_VOTEQUORUM_MESSAGE = re.compile(re.escape(PREFIX_SERVICES) + _NODEINFO_OR_RECONFIGURE + bytes((0, VOTEQUORUM, 0)))
"""The first bytes of votequorum's nodeinfo and reconfigure messages."""


class _Announcement(NamedTuple):
    """The votes and the `NodeFlag` bits that a node reported at the Unix time `time_ns`."""

    time_ns: int
    node: int
    votes: int
    expected_votes: int
    flags: int


class QuorumObserver:
    """An observer that counts the votes in each membership.

    Args:
        traffic: The whole capture.
        conf: The source of the quorum options, or None if they are unknown.
    """

    def __init__(self, traffic: Traffic, conf: CorosyncConf | None) -> None:
        self._traffic = traffic
        self._conf = conf
        self._by_ring: defaultdict[RingId, list[_Announcement]] = defaultdict(list)
        self._by_node: defaultdict[int, list[_Announcement]] = defaultdict(list)
        self._reported_rings: set[RingId] = set()
        """The rings whose quorum has been reported."""
        self._qdevice_votes = 0
        """The number of votes that the QDevice has, or 0 if no message has mentioned one."""
        seen_messages: set[tuple[RingId, int]] = set()
        for time_ns, message in traffic.iter_multicasts(_VOTEQUORUM_MESSAGE):
            if message.encapsulated == wire.ORDINARY and (message.ring_id, message.seq) not in seen_messages:
                seen_messages.add((message.ring_id, message.seq))
                for body in iter_service_messages(message):
                    self._read(time_ns, message.ring_id, body)

    def _read(self, time_ns: int, ring_id: RingId, body: object) -> None:
        match body:
            case NodeInfoMessage() if body.nodeid == QDEVICE_NODEID:
                self._qdevice_votes = max(self._qdevice_votes, body.votes)
            case NodeInfoMessage():
                self._add(ring_id, _Announcement(time_ns, body.nodeid, body.votes, body.expected_votes, body.flags))
            case VotequorumReconfigure(parameter=ReconfigureParameter.EXPECTED_VOTES):
                latest = {announcement.node: announcement for announcement in self._by_ring[ring_id]}
                for announcement in latest.values():
                    self._add(ring_id, announcement._replace(time_ns=time_ns, expected_votes=body.value))

    def _add(self, ring_id: RingId, announcement: _Announcement) -> None:
        self._by_ring[ring_id].append(announcement)
        self._by_node[announcement.node].append(announcement)

    @property
    def _cast_qdevice_votes(self) -> int:
        """The number of votes that the QDevice casts. The default is 1 if no message specifies the number."""
        return self._qdevice_votes or 1

    def iter_qdevice_votes(self) -> Iterator[Inference]:
        """Yield an event whenever a node announces that it has gained or lost the QDevice's vote."""
        for node, announcements in self._by_node.items():
            had_vote = None
            for announcement in announcements:
                has_vote = bool(announcement.flags & NodeFlag.QDEVICE_CAST_VOTE)
                if announcement.flags & NodeFlag.QDEVICE_REGISTERED and has_vote != had_vote:
                    body = QdeviceVoted("granted", self._cast_qdevice_votes) if has_vote else QdeviceVoted("missing", 0)
                    yield Inference(announcement.time_ns, node, body, Rule.VOTES)
                had_vote = has_vote

    def follow_membership(self, installed_ns: int, membership: MembershipInstalled) -> Iterator[Inference]:
        """Yield the quorum of all members for the lifetime of a membership that was installed at a Unix time."""
        if membership.ring_id in self._reported_rings:
            return
        self._reported_rings.add(membership.ring_id)
        announcements_by_time = self._collect_announcements(installed_ns, membership)
        for node in membership.members:
            if not announcements_by_time:
                yield Inference(installed_ns, node, _build_quorum_event(None, membership), Rule.VOTES)
            previous_body = None
            for time_ns, announcements in announcements_by_time.items():
                body = _build_quorum_event(self._has_quorum(node, announcements), membership)
                if body != previous_body:
                    previous_body = body
                    yield Inference(time_ns, node, body, Rule.VOTES)

    def _collect_announcements(
        self, installed_ns: int, membership: MembershipInstalled
    ) -> dict[int, dict[int, _Announcement]]:
        """Map each Unix time at which the votes are counted to the announcement of each member, by node ID."""
        announcements = self._by_ring[membership.ring_id] or self._reuse_isolated_announcement(installed_ns, membership)
        # The membership ends when one of its members sends a join message.
        first_joins_ns = self._traffic.rings.first_joins_ns
        end_ns = min(first_joins_ns.get((node, membership.ring_id.seq), FOREVER_NS) for node in membership.members)
        # Until the QDevice has answered, a node keeps the quorum that it had in the larger membership.
        is_delayed = self._qdevice_votes and membership.left
        earliest_ns = installed_ns + QDEVICE_WAIT_NS if is_delayed else installed_ns
        latest: dict[int, _Announcement] = {}
        announcements_by_time = {}
        for announcement in announcements:
            latest[announcement.node] = announcement
            time_ns = max(earliest_ns, announcement.time_ns)
            has_all_members = latest.keys() == set(membership.members)
            if has_all_members and time_ns <= end_ns:
                announcements_by_time[time_ns] = dict(latest)
        return announcements_by_time

    def _reuse_isolated_announcement(self, time_ns: int, membership: MembershipInstalled) -> list[_Announcement]:
        """Return a list with an isolated node's vote announcement that is closest to `time_ns`, or an empty list.

        The announcement is reused because a node without links can't send a new one.
        """
        node, *peers = membership.members
        if peers or self._qdevice_votes or not self._by_node[node]:
            return []
        nearest = min(self._by_node[node], key=lambda announcement: abs(announcement.time_ns - time_ns))
        return [nearest._replace(time_ns=time_ns)]

    def _has_quorum(self, node: int, announcements: dict[int, _Announcement]) -> bool | None:
        """Return whether a node has enough votes, or None if that depends on something unknown."""
        flags = announcements[node].flags
        total_votes = sum(announcement.votes for announcement in announcements.values())
        expected_votes = max(announcement.expected_votes for announcement in announcements.values())
        if flags & NodeFlag.QDEVICE_CAST_VOTE:
            total_votes += self._cast_qdevice_votes
        if total_votes >= compute_majority(expected_votes):
            might_wait_for_all = flags & NodeFlag.WFA_STATUS and total_votes < expected_votes
            return None if might_wait_for_all else True
        is_tie = 2 * total_votes == expected_votes
        return None if is_tie and self._might_break_ties else False

    @property
    def _might_break_ties(self) -> bool:
        """Whether `two_node` or `auto_tie_breaker` might grant quorum to a partition with half of the votes."""
        if self._conf is None:
            # corosync disables both options if there is a QDevice (`votequorum.c: votequorum_readconfig`).
            return not self._qdevice_votes
        return bool(self._conf.quorum.two_node or self._conf.quorum.auto_tie_breaker)


def _build_quorum_event(is_quorate: bool | None, membership: MembershipInstalled) -> QuorumChanged | Status:
    if is_quorate is None:
        return Status(Part.QUORUM, State.UNKNOWN)
    return QuorumChanged(is_quorate, UNKNOWN, UNKNOWN, UNKNOWN, membership.ring_id, membership.members)

"""The votequorum service, which decides whether a partition is quorate (`votequorum.c`).

Each node keeps a table of all nodes' votes (see `vote_table`), which it fills from nodeinfo messages. A partition is
quorate if its votes reach the quorum, which is half of the expected votes, rounded down, plus one. The quorum can rise
automatically, but it normally doesn't fall (`calculate_quorum`).

The expected votes fall only in these cases:

- With `last_man_standing`, the remaining nodes recalculate some time after losing a node.
- With `allow_downscale`, a node announces that it is leaving. The other nodes stop expecting its votes, although the
  quorum stays the same.
- An administrator sets the expected votes.

The QDevice is node 0 in the table. Its votes count on each node that it votes for (see `votequorum_qdevice`).
The file for `expected_votes_tracking` isn't simulated, because corosync never writes it.
"""

from enum import IntEnum

from totemviz.protocols.corosync import wire
from totemviz.protocols.corosync.conf import QuorumOptions
from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import CpgError, QdeviceVoteRequested, QuorumChanged, VotesChanged
from totemviz.protocols.corosync.log_messages import FLAG_NAMES
from totemviz.protocols.corosync.quorum import QuorumService
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.vote_table import (
    QDEVICE_NODEID,
    NodeFlag,
    VoteNode,
    VoteNodeState,
    VoteTable,
    compute_majority,
)
from totemviz.protocols.corosync.votequorum_qdevice import QdeviceState
from totemviz.protocols.totem.effects import LogLevel, RingId

NOT_IN_NODELIST_MESSAGES = (
    "configuration error: nodelist or quorum.expected_votes must be configured!",
    "will continue with current runtime data",
)


LAST_MAN_STANDING_TIMER = "last_man_standing"
"""The timer that runs for `last_man_standing_window`."""


class ReconfigureParameter(IntEnum):
    """The setting that a votequorum reconfigure message changes: the expected votes, or the votes of one node."""

    EXPECTED_VOTES = 1
    NODE_VOTES = 2


class Votequorum(ServiceEngine):
    """The votequorum service, which counts the members' votes and decides whether the partition is quorate.

    Call `start` once. The daemon then drives the service through the `ServiceEngine` callbacks.

    Args:
        core: The daemon that the service runs in.
        quorum: The service to which the decisions are reported.
        votes: This node's own votes.
        expected_votes: The expected votes of the cluster at startup.
        options: The `quorum` section of corosync.conf.

    Attributes:
        quorate: Whether the partition is quorate.
        total_votes: The votes that the partition has.
        quorum: The number of votes that are needed for quorum.
        table: The votes of all known nodes.
        device: The state of the QDevice.
    """

    service_id = wire.VOTEQUORUM
    subsystem = "VOTEQ"

    def __init__(
        self, core: CoreApi, quorum: QuorumService, votes: int, expected_votes: int, options: QuorumOptions
    ) -> None:
        super().__init__(core)
        self._quorum_service = quorum
        self.options = options
        self.us = VoteNode(core.nodeid, votes, expected_votes, NodeFlag.FIRST, VoteNodeState.MEMBER)
        self.table = VoteTable(self.us, options.device or 0, self._log)
        self.device = QdeviceState(core, self.table, options, self._send_nodeinfo)
        self._expected_votes_barrier = expected_votes
        """The value below which `allow_downscale` doesn't lower the expected votes."""
        self._tracked_expected_votes = 0
        """The highest expected votes so far, which override a reloaded file, or 0 if they aren't tracked."""
        self.quorum = 0
        self.total_votes = 0
        self.quorate = False
        self.waiting_for_all = False
        self._members: tuple[int, ...] = ()
        self._previous_members: tuple[int, ...] = ()
        self.ring_id = RingId(0, 0)
        self._syncing = False
        self._reported_votes: VotesChanged | None = None
        self._nodeinfo_sent = False
        self._last_man_standing = options.last_man_standing

    def start(self) -> None:
        """Compute the initial quorum, and announce this node's votes to the members (`votequorum_exec_init_fn`)."""
        self._log_config_read(self.options, at_run_time=False)
        self._set_waiting_for_all(self.options.wait_for_all)
        self._recalculate()
        self._send_nodeinfo(self.us)

    def _log_config_read(self, options: QuorumOptions, *, at_run_time: bool) -> None:
        self._log(f"Reading configuration (runtime: {at_run_time:d})")
        self._log(f"ev_tracking=0, ev_tracking_barrier = 0: expected_votes = {options.expected_votes or 0}")

    def refresh_config(self, votes: int, node_votes: int, options: QuorumOptions) -> None:
        """Apply the settings of a reloaded corosync.conf that can change at run time.

        `votes` are this node's own votes, and `node_votes` is the sum for the whole nodelist. `QuorumOptions.reload`
        decides which of the `options` take effect.

        Source: `votequorum.c: votequorum_refresh_config`.
        """
        self._log_config_read(options, at_run_time=True)
        self.options = self.options.reload(options, node_votes)
        if self.options.lacks_wait_for_all(node_votes):  # With last_man_standing, corosync keeps the old votes.
            self._send_nodeinfo(self.us)
            self._send_nodeinfo(self.table.qdevice)
            return

        old_votes = self.us.votes
        old_expected = self.us.expected_votes
        self.us.votes = votes
        self.us.expected_votes = self._tracked_expected_votes or self.options.get_expected_votes(node_votes)
        self._expected_votes_barrier = self.us.expected_votes
        self.table.qdevice.votes = options.device or 0
        self._report_votes()
        if self.options.wait_for_all_implied and not self.options.wait_for_all and self.waiting_for_all:
            self._set_waiting_for_all(False)
        self._send_nodeinfo(self.us)
        self._send_nodeinfo(self.table.qdevice)
        if votes != old_votes:
            self._send_reconfigure(ReconfigureParameter.NODE_VOTES, votes)
        if self.us.expected_votes != old_expected:
            self._send_reconfigure(ReconfigureParameter.EXPECTED_VOTES, self.us.expected_votes)
            self._report_votes()

    def log_missing_from_nodelist(self) -> None:
        """Log that the reloaded corosync.conf doesn't list this node. The settings stay unchanged."""
        self._log("Reading configuration (runtime: 1)")
        for text in NOT_IN_NODELIST_MESSAGES:
            self._log(text, LogLevel.CRITICAL)

    # Synchronization

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Prepare for the new ring `ring_id` by no longer counting the votes of nodes that aren't in `members`.

        `members` holds node IDs, and `transitional` is unused. This also starts the timers for `last_man_standing` and
        for the QDevice's vote, if they apply.
        """
        self._syncing = True
        self._nodeinfo_sent = False
        if len(members) > 1:
            self.us.flags &= ~NodeFlag.FIRST
        lost = [nodeid for nodeid in self._members if nodeid not in members]
        for nodeid in lost:
            if node := self.table.find(nodeid):
                node.state = VoteNodeState.DEAD
        if self._last_man_standing and self._needs_last_man_standing_timer(len(members), bool(lost)):
            window_ms = self.options.last_man_standing_window_ms
            self._core.set_timer(LAST_MAN_STANDING_TIMER, window_ms)
        self._previous_members = self._members
        self._members = members
        self.ring_id = ring_id
        self.device.sync_init()

    def _needs_last_man_standing_timer(self, member_count: int, has_lost_node: bool) -> bool:
        """Return whether to recalculate the quorum after the last man standing window.

        The check always uses the lowest node ID, regardless of `auto_tie_breaker_node`.
        """
        if member_count >= self.quorum and has_lost_node:
            return True
        has_tie_breaker = self.options.auto_tie_breaker and self.table.is_member(self.table.lowest)
        return member_count <= self.quorum and has_tie_breaker

    def sync_process(self) -> bool:
        """Announce the votes of this node and the QDevice on the first call, and return whether the service is done.

        The result is False while a registered QDevice has yet to vote on the new ring and hasn't timed out.
        """
        if not self._nodeinfo_sent:
            self._send_nodeinfo(self.us)
            self._send_nodeinfo(self.table.qdevice)
            self.device.send_name()
            self._log(f"Sending nodelist callback. ring_id = {self.ring_id}")
            self._request_qdevice_vote()
            self._nodeinfo_sent = True
        return not (self.device.registered and self.device.waiting_for_poll)

    def _request_qdevice_vote(self) -> None:
        """Notify corosync-qdevice of the current ring, if it has registered."""
        if self.device.registered:
            self._core.emit(QdeviceVoteRequested(self.ring_id, self._members))

    def sync_activate(self) -> None:
        """Finish the synchronization after a membership change, once all members have sent their votes.

        This recalculates the quorum, and notifies the quorum service even if nothing has changed.
        """
        self._recalculate()
        self._send_quorum_notification()
        self._syncing = False

    # Timers and client requests

    def handle_last_man_standing_timeout(self) -> None:
        """Lower the expected votes to the number of remaining nodes, if the partition is quorate."""
        if self.quorate:
            self._recalculate(allow_decrease=True, by_node_count=True)

    def leave(self) -> bool:
        """Announce a shutdown if `allow_downscale` is set, and return whether a message was queued."""
        if self.options.allow_downscale:
            self.us.flags |= NodeFlag.LEAVING
            self._send_nodeinfo(self.us)
        return self.options.allow_downscale

    def set_expected(self, votes: int) -> CpgError:
        """Set the expected votes on all members, as `pvecm expected` and `corosync-quorumtool -e` do.

        Returns:
            INVALID_PARAM if `votes` is less than the current votes, or is so high that a quorate partition would lose
            quorum. Otherwise, OK.
        """
        total, voters, _ = self.table.count_quorum_votes()
        would_lose_quorum = self.quorate and self._calculate_quorum(total, voters, votes, allow_decrease=True) > total
        if votes < total or would_lose_quorum:
            return CpgError.INVALID_PARAM
        self.table.set_expected_votes(votes)
        self._report_votes()
        self._send_reconfigure(ReconfigureParameter.EXPECTED_VOTES, votes)
        return CpgError.OK

    # Delivered messages

    def deliver(self, source: int, message: wire.ServiceMessage, seq: int) -> None:
        """Handle a votequorum message that the ring has delivered from the node with the ID `source`.

        The message announces a node's votes, changes a setting, or concerns the QDevice. The quorum is recalculated if
        necessary. `seq` is unused.
        """
        if isinstance(message, wire.NodeInfoMessage):
            self._deliver_nodeinfo(source, message)
        elif isinstance(message, wire.VotequorumReconfigure):
            self._deliver_reconfigure(source, message)
        elif isinstance(message, wire.QdeviceRegister):
            is_known = self.device.registered
            self.device.deliver_registration(source, message)
            if not is_known:
                self._request_qdevice_vote()
        elif isinstance(message, wire.QdeviceExtraInfo) and (node := self.table.find(source)):
            node.set_flag(NodeFlag.QDEVICE_EXTRA_INFO_SET, bool(message.extra_info))

    def _deliver_nodeinfo(self, source: int, info: wire.NodeInfoMessage) -> None:
        self._log(f"got nodeinfo message from cluster node {source}")
        text = f"votes: {info.votes}, expected: {info.expected_votes} flags: {info.flags}"
        self._log(f"nodeinfo message[{info.nodeid}]: {text}")
        if info.nodeid == QDEVICE_NODEID:
            self._deliver_qdevice_info(source, info)
            return
        self._log_flags(info.flags)
        node = self.table.find(info.nodeid)
        is_new = node is None
        if node is None:
            node = self.table.add(info.nodeid)
        before = node.snapshot()
        leaving = bool(info.flags & NodeFlag.LEAVING)
        node.flags = info.flags
        node.votes = info.votes
        node.state = VoteNodeState.LEAVING if leaving else VoteNodeState.MEMBER
        sender_quorate = bool(node.flags & NodeFlag.QUORATE)
        adopts_expected_votes = sender_quorate and not self.quorate
        if adopts_expected_votes:
            self.us.expected_votes = info.expected_votes
        trusts_sender = sender_quorate or self.options.tracks_expected_votes
        node.expected_votes = info.expected_votes if trusts_sender else self.us.expected_votes
        if self._last_man_standing and node.votes > 1:
            self._stop_last_man_standing()
        has_changed = is_new or before != node.snapshot()
        if has_changed or node is self.us or node.flags & NodeFlag.FIRST:
            self._recalculate(allow_decrease=adopts_expected_votes or leaving, by_node_count=leaving)
        has_sender_stopped_waiting = sender_quorate and not node.flags & NodeFlag.WFA_STATUS
        if self.options.wait_for_all and has_sender_stopped_waiting:
            self._set_waiting_for_all(False)

    def _stop_last_man_standing(self) -> None:
        # The missing space is in corosync's message.
        text = "Last Man Standing feature is supported only when allcluster nodes votes are set to 1. Disabling LMS."
        self._log(text, LogLevel.WARNING)
        self._last_man_standing = False
        self._core.cancel_timer(LAST_MAN_STANDING_TIMER)

    def _deliver_qdevice_info(self, source: int, info: wire.NodeInfoMessage) -> None:
        device = self.table.qdevice
        before = device.snapshot()
        sender = self.table.find(source)
        if not self.quorate and sender is not None and sender.flags & NodeFlag.QUORATE:
            device.votes = info.votes
        else:
            device.votes = max(device.votes, info.votes)
        if before != device.snapshot():
            self._recalculate()

    def _deliver_reconfigure(self, source: int, message: wire.VotequorumReconfigure) -> None:
        self._log(f"got reconfigure message from cluster node {source} for {message.nodeid}")
        if message.parameter == ReconfigureParameter.EXPECTED_VOTES:
            self.table.set_expected_votes(message.value)
            self._expected_votes_barrier = message.value
            self.us.expected_votes = max(self.us.expected_votes, self._tracked_expected_votes)
            self._log("Sending expected votes callback")
            self._recalculate(allow_decrease=True)
        elif message.parameter == ReconfigureParameter.NODE_VOTES and (node := self.table.find(message.nodeid)):
            node.votes = message.value
            self._recalculate(allow_decrease=True)

    def _send_reconfigure(self, parameter: ReconfigureParameter, value: int) -> None:
        self._core.multicast(wire.VotequorumReconfigure(self.us.nodeid, value, parameter).encode())

    def _send_nodeinfo(self, node: VoteNode) -> None:
        if node.nodeid != QDEVICE_NODEID:
            self._log_flags(node.flags)
        self._core.multicast(wire.NodeInfoMessage(node.nodeid, node.votes, node.expected_votes, node.flags).encode())

    # Quorum calculation

    def _recalculate(self, allow_decrease: bool = False, by_node_count: bool = False) -> None:
        """Recount the votes, update the quorum, and decide whether the partition is quorate.

        Source: `votequorum.c: recalculate_quorum`.
        """
        total, voter_count = self.table.count_present_votes()
        forced_expected = voter_count if by_node_count else 0  # With 0, the members' own values apply.
        self._log(f"total_votes={total}, expected_votes={self.us.expected_votes}")
        if total > self.us.expected_votes:
            self.us.expected_votes = total
            self._log("Sending expected votes callback")
        if self.options.tracks_expected_votes:
            self._tracked_expected_votes = max(self._tracked_expected_votes, self.us.expected_votes)
        self.total_votes, voters, highest = self.table.count_quorum_votes()
        expected = forced_expected or highest
        if self.options.allow_downscale and allow_decrease and forced_expected:
            expected = max(expected, self._expected_votes_barrier)
        needed = self._calculate_quorum(self.total_votes, voters, expected, allow_decrease=allow_decrease)
        self.quorum = needed & 0xFF  # Corosync stores the quorum in 8 bits.
        self.table.set_expected_votes(forced_expected)
        self._update_quorate()
        self._report_votes()

    def _calculate_quorum(self, total: int, voters: int, expected: int, *, allow_decrease: bool) -> int:
        """Return the number of votes that are needed for quorum (`calculate_quorum`)."""
        quorum = max(compute_majority(expected), compute_majority(total))
        if not allow_decrease:
            quorum = max(quorum, self.quorum)
        if self.options.two_node and voters <= 2:
            quorum = 1
        return quorum

    def _update_quorate(self) -> None:
        """Decide whether the partition is quorate (`votequorum.c: are_we_quorate`)."""
        total = self.total_votes
        if self.options.wait_for_all and self.waiting_for_all:
            if total != self.us.expected_votes:
                expected = self.us.expected_votes
                text = f"Current votes: {total} expected_votes: {expected}"
                self._log(f"Waiting for all cluster members. {text}", LogLevel.NOTICE)
                return
            self._set_waiting_for_all(False)
        # Without quorum, both sides of a partition would accept writes
        # (puzzle `break-quorum`).
        quorate = total >= self.quorum or not self._core.totem.config.rules.quorum
        if quorate:
            self.table.record_lowest_and_highest()
        self._set_quorate(self._wins_tie() or quorate)

    def _wins_tie(self) -> bool:
        choice = self.options.auto_tie_breaker_node
        previous = self._previous_members
        return self._tie_breaker_applies() and self.table.wins_tie_breaker(choice, self._members, previous)

    def _set_quorate(self, quorate: bool) -> None:
        """Store whether the partition is quorate, and report any change."""
        changed = quorate != self.quorate
        if changed:
            self._log("quorum regained, resuming activity" if quorate else "quorum lost, blocking activity")
        self.quorate = quorate
        self.us.set_flag(NodeFlag.QUORATE, quorate)
        if self.options.wait_for_all:
            self._set_waiting_for_all(not quorate)
        if changed and not self._syncing:
            self._send_quorum_notification()

    def _tie_breaker_applies(self) -> bool:
        """Return whether `auto_tie_breaker` is on and the cluster is split so that neither half is quorate."""
        return (
            self.options.auto_tie_breaker
            and self.total_votes == self.us.expected_votes // 2
            and len(self._previous_members) - len(self._members) < self.quorum
        )

    def _set_waiting_for_all(self, waiting: bool) -> None:
        self.waiting_for_all = waiting
        self.us.set_flag(NodeFlag.WFA_STATUS, waiting)

    # Helpers

    def _report_votes(self) -> None:
        """Emit the counts if they have changed since the last report. A sync ends with a notification instead."""
        votes = VotesChanged(self.us.votes, self.total_votes, self.us.expected_votes, self.quorum)
        has_changed = self._reported_votes is not None and self._reported_votes != votes
        if has_changed and not self._syncing:
            self._reported_votes = votes
            self._core.emit(votes)

    def _send_quorum_notification(self) -> None:
        """Notify the quorum service and its clients (`votequorum_exec_send_quorum_notification`)."""
        change = QuorumChanged(
            quorate=self.quorate,
            votes=self.total_votes,
            expected_votes=self.us.expected_votes,
            quorum=self.quorum,
            ring_id=self.ring_id,
            members=self._members,
        )
        # The notification omits the node's own votes, so a change of them remains to be reported.
        own_votes = self._reported_votes.own_votes if self._reported_votes else self.us.votes
        self._reported_votes = VotesChanged(own_votes, change.votes, change.expected_votes, change.quorum)
        self._quorum_service.set_quorum(change)
        self._log(f"Sending quorum callback, quorate = {self.quorate:d}")

    def _log_flags(self, flags: int) -> None:
        logged_flags = zip(FLAG_NAMES, NodeFlag, strict=False)
        labels = (f"{name}: {'Yes' if flags & flag else 'No'}" for name, flag in logged_flags)
        self._log(f"flags: {' '.join(labels)}")

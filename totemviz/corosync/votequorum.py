"""votequorum: votes, the majority, and whether this partition has it (``votequorum.c``).

Every node keeps its own table of everybody's votes (``votes``), filled by nodeinfo messages. A partition is quorate
when the votes of its members reach the quorum: half of the expected votes, rounded down, plus one. Quorum may rise by
itself and never falls without a reason (``calculate_quorum``).

What lets it fall: under last_man_standing the nodes that are left count themselves anew some time after a loss; under
allow_downscale a node says that it is leaving, and the others no longer expect it, although quorum stays; an operator
sets other expected votes. A quorum device is the pseudo node 0 in the table: its votes count for a member to which it
gives them (``qdevice``). Not simulated: the file of expected_votes_tracking, which corosync never writes.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

import msgspec

from totemviz.corosync import wire
from totemviz.corosync.conf import QuorumOptions
from totemviz.corosync.effects import CpgError, DeviceAsked, QuorumChanged
from totemviz.corosync.log_messages import FLAG_NAMES
from totemviz.corosync.qdevice import QuorumDevice
from totemviz.corosync.quorum import Quorum
from totemviz.corosync.service import Service
from totemviz.corosync.vote_table import QDEVICE_NODEID, NodeFlag, NodeState, VoteNode, VoteTable, majority
from totemviz.totem.effects import Level, RingId

if TYPE_CHECKING:
    from totemviz.corosync.daemon import Daemon

NOT_IN_NODELIST = (
    "configuration error: nodelist or quorum.expected_votes must be configured!",
    "will continue with current runtime data",
)


LAST_MAN_STANDING = "last_man_standing"
"""The timer of its window."""


class Reconfigured(IntEnum):
    """What an operator changed."""

    EXPECTED_VOTES = 1
    NODE_VOTES = 2


class Votequorum(Service):
    """Service engine 5; ``votes`` and ``expected_votes`` come from corosync.conf."""

    service_id = wire.VOTEQUORUM
    subsystem = "VOTEQ"

    def __init__(self, core: Daemon, quorum: Quorum, votes: int, expected_votes: int, options: QuorumOptions) -> None:
        super().__init__(core)
        self._quorum_service = quorum
        self.options = options
        self.us = VoteNode(core.nodeid, votes, expected_votes, NodeFlag.FIRST, NodeState.MEMBER)
        self.table = VoteTable(self.us, options.device or 0, self._log)
        self.device = QuorumDevice(core, self.table, options, self._send_nodeinfo)
        self._barrier = expected_votes
        self.quorum = 0
        self.total_votes = 0
        self.quorate = False
        self.waiting_for_all = False
        self._members: tuple[int, ...] = ()
        self._previous_members: tuple[int, ...] = ()
        self.ring_id = RingId(0, 0)
        self._syncing = False
        self._nodeinfo_sent = False
        self._last_man_standing = options.last_man_standing

    def start(self) -> None:
        """Read the configuration and tell the others who we are (``votequorum_exec_init_fn``)."""
        self._read(self.options, at_run_time=False)
        self._set_waiting_for_all(self.options.wait_for_all)
        self._recalculate()
        self._send_nodeinfo(self.us)

    def _read(self, options: QuorumOptions, *, at_run_time: bool) -> None:
        self._log(f"Reading configuration (runtime: {at_run_time:d})")
        self._log(f"ev_tracking=0, ev_tracking_barrier = 0: expected_votes = {options.expected_votes or 0}")

    def reread(self, votes: int, expected_votes: int, options: QuorumOptions) -> None:
        """Take what can change at run time from a corosync.conf that was read again (``votequorum_refresh_config``).

        That is votes, expected votes, two_node with the wait_for_all it implies, and the device's votes. The tie
        breaker is switched off where the new file forbids it, never on.
        """
        self._read(options, at_run_time=True)
        implied = self.options.wait_for_all_implied
        self.options = msgspec.structs.replace(
            self.options,
            expected_votes=options.expected_votes,
            two_node=options.two_node,
            wait_for_all=options.two_node if implied else self.options.wait_for_all,
            auto_tie_breaker=self.options.auto_tie_breaker and options.auto_tie_breaker,
            device=options.device,
        )
        old_votes, old_expected = self.us.votes, self.us.expected_votes
        self.us.votes, self.us.expected_votes = votes, expected_votes
        self.table.qdevice.votes = options.device or 0
        if implied and not self.options.wait_for_all and self.waiting_for_all:
            self._set_waiting_for_all(False)
        self._send_nodeinfo(self.us)
        self._send_nodeinfo(self.table.qdevice)
        if votes != old_votes:
            self._core.multicast(wire.Reconfigure(self.us.nodeid, votes, Reconfigured.NODE_VOTES).encode())
        if self.us.expected_votes != old_expected:
            changed = wire.Reconfigure(self.us.nodeid, self.us.expected_votes, Reconfigured.EXPECTED_VOTES)
            self._core.multicast(changed.encode())

    def not_in_nodelist(self) -> None:
        """A corosync.conf was read again that does not name this node: nothing changes."""
        self._log("Reading configuration (runtime: 1)")
        for text in NOT_IN_NODELIST:
            self._log(text, Level.CRITICAL)

    # -------------------------------------------------------------------------------------------------------- sync

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Nodes that are no longer here are dead; nobody with company is first any more."""
        self._syncing = True
        self._nodeinfo_sent = False
        if len(members) > 1:
            self.us.flags &= ~NodeFlag.FIRST
        lost = [nodeid for nodeid in self._members if nodeid not in members]
        for nodeid in lost:
            if node := self.table.find(nodeid):
                node.state = NodeState.DEAD
        if self._last_man_standing and self._must_count_anew(len(members), bool(lost)):
            window_ms = self.options.last_man_standing_window_ms
            self._core.set_timer(LAST_MAN_STANDING, window_ms)
        self._previous_members, self._members = self._members, members
        self.ring_id = ring_id
        self.device.sync_init()

    def _must_count_anew(self, members: int, lost: bool) -> bool:
        """Should the members count themselves after the window? The lowest node decides, whatever breaks a tie."""
        if members >= self.quorum and lost:
            return True
        return members <= self.quorum and self.options.auto_tie_breaker and self.table.is_member(self.table.lowest)

    def sync_process(self) -> bool:
        """Send our row and the quorum device's, once; then wait until the device has spoken about this ring."""
        if not self._nodeinfo_sent:
            self._send_nodeinfo(self.us)
            self._send_nodeinfo(self.table.qdevice)
            self.device.send_name()
            self._log(f"Sending nodelist callback. ring_id = {self.ring_id}")
            self._ask_device()
            self._nodeinfo_sent = True
        return not (self.device.registered and self.device.waiting_for_poll)

    def _ask_device(self) -> None:
        """Tell its daemon of the ring, if it is there."""
        if self.device.registered:
            self._core.emit(DeviceAsked(self.ring_id, self._members))

    def sync_activate(self) -> None:
        """Everybody's row is in: decide, and tell the quorum service in any case."""
        self._recalculate()
        self._inform()
        self._syncing = False

    # -------------------------------------------------------------------------------------------- timers, requests

    def count_anew(self) -> None:
        """The window is over: who is still here counts (``last_man_standing``)."""
        if self.quorate:
            self._recalculate(allow_decrease=True, by_node_count=True)

    def leave(self) -> bool:
        """The node shuts down; True if the others must hear that it does (allow_downscale)."""
        if self.options.allow_downscale:
            self.us.flags |= NodeFlag.LEAVING
            self._send_nodeinfo(self.us)
        return self.options.allow_downscale

    def set_expected(self, votes: int) -> CpgError:
        """An operator sets the expected votes of all members (``pvecm expected``, ``corosync-quorumtool -e``).

        INVALID_PARAM for fewer votes than are here, or so many that a quorate partition would no longer be quorate.
        """
        total, voters, _ = self.table.counted()
        if votes < total or (self.quorate and self._needed(total, voters, votes, allow_decrease=True) > total):
            return CpgError.INVALID_PARAM
        self.table.expect(votes)
        self._core.multicast(wire.Reconfigure(self.us.nodeid, votes, Reconfigured.EXPECTED_VOTES).encode())
        return CpgError.OK

    # ---------------------------------------------------------------------------------------------------- messages

    def deliver(self, source: int, message: wire.ServiceMessage, seq: int) -> None:
        """An ordered message of another votequorum, or our own."""
        if isinstance(message, wire.NodeInfo):
            self._deliver_nodeinfo(source, message)
        elif isinstance(message, wire.Reconfigure):
            self._deliver_reconfigure(source, message)
        elif isinstance(message, wire.QdeviceRegister):
            is_known = self.device.registered
            self.device.deliver_registration(source, message)
            if not is_known:
                self._ask_device()

    def _deliver_nodeinfo(self, source: int, info: wire.NodeInfo) -> None:
        self._log(f"got nodeinfo message from cluster node {source}")
        text = f"votes: {info.votes}, expected: {info.expected_votes} flags: {info.flags}"
        self._log(f"nodeinfo message[{info.nodeid}]: {text}")
        if info.nodeid == QDEVICE_NODEID:
            self._deliver_qdevice_info(source, info)
            return
        self._log_flags(info.flags)
        node = self.table.find(info.nodeid)
        known = node is not None
        if node is None:
            node = self.table.add(info.nodeid)
        before = node.key()
        leaving = bool(info.flags & NodeFlag.LEAVING)
        node.flags, node.votes = info.flags, info.votes
        node.state = NodeState.LEAVING if leaving else NodeState.MEMBER
        sender_quorate = bool(node.flags & NodeFlag.QUORATE)
        convinced = sender_quorate and not self.quorate
        if convinced:
            self.us.expected_votes = info.expected_votes
        node.expected_votes = info.expected_votes if sender_quorate else self.us.expected_votes
        if self._last_man_standing and node.votes > 1:
            self._stop_last_man_standing()
        if not known or node is self.us or node.flags & NodeFlag.FIRST or before != node.key():
            self._recalculate(allow_decrease=convinced or leaving, by_node_count=leaving)
        if self.options.wait_for_all and sender_quorate and not node.flags & NodeFlag.WFA_STATUS:
            self._set_waiting_for_all(False)

    def _stop_last_man_standing(self) -> None:
        # sic
        text = "Last Man Standing feature is supported only when allcluster nodes votes are set to 1. Disabling LMS."
        self._log(text, Level.WARNING)
        self._last_man_standing = False
        self._core.cancel_timer(LAST_MAN_STANDING)

    def _deliver_qdevice_info(self, source: int, info: wire.NodeInfo) -> None:
        device = self.table.qdevice
        before = device.key()
        sender = self.table.find(source)
        if not self.quorate and sender is not None and sender.flags & NodeFlag.QUORATE:
            device.votes = info.votes
        else:
            device.votes = max(device.votes, info.votes)
        if before != device.key():
            self._recalculate()

    def _deliver_reconfigure(self, source: int, message: wire.Reconfigure) -> None:
        self._log(f"got reconfigure message from cluster node {source} for {message.nodeid}")
        if message.parameter == Reconfigured.EXPECTED_VOTES:
            self.table.expect(message.value)
            self._barrier = message.value
            self._log("Sending expected votes callback")
            self._recalculate(allow_decrease=True)
        elif message.parameter == Reconfigured.NODE_VOTES and (node := self.table.find(message.nodeid)):
            node.votes = message.value
            self._recalculate(allow_decrease=True)

    def _send_nodeinfo(self, node: VoteNode) -> None:
        if node.nodeid != QDEVICE_NODEID:
            self._log_flags(node.flags)
        self._core.multicast(wire.NodeInfo(node.nodeid, node.votes, node.expected_votes, node.flags).encode())

    # ------------------------------------------------------------------------------------------------- arithmetic

    def _recalculate(self, allow_decrease: bool = False, by_node_count: bool = False) -> None:
        """Sum up, set the quorum, decide (``votequorum.c: recalculate_quorum``)."""
        total, present = self.table.present()
        given_expected = present if by_node_count else 0
        self._log(f"total_votes={total}, expected_votes={self.us.expected_votes}")
        if total > self.us.expected_votes:
            self.us.expected_votes = total
            self._log("Sending expected votes callback")
        self.total_votes, voters, highest = self.table.counted()
        expected = given_expected or highest
        if self.options.allow_downscale and allow_decrease and given_expected:
            expected = max(expected, self._barrier)
        needed = self._needed(self.total_votes, voters, expected, allow_decrease=allow_decrease)
        self.quorum = needed & 0xFF  # corosync keeps it in 8 bits
        self.table.expect(given_expected)
        self._are_we_quorate()

    def _needed(self, total: int, voters: int, expected: int, *, allow_decrease: bool) -> int:
        """The quorum (``calculate_quorum``)."""
        quorum = max(majority(expected), majority(total))
        if not allow_decrease:
            quorum = max(quorum, self.quorum)
        if self.options.two_node and voters <= 2:
            quorum = 1
        return quorum

    def _are_we_quorate(self) -> None:
        total = self.total_votes
        if self.options.wait_for_all and self.waiting_for_all:
            if total != self.us.expected_votes:
                text = f"Current votes: {total} expected_votes: {self.us.expected_votes}"
                self._log(f"Waiting for all cluster members. {text}", Level.NOTICE)
                return
            self._set_waiting_for_all(False)
        quorate = total >= self.quorum
        if quorate:
            self.table.find_extremes()
        choice = self.options.auto_tie_breaker_node
        if self._tie_breaker_applies() and self.table.breaks_tie(choice, self._members, self._previous_members):
            quorate = True
        changed = quorate != self.quorate
        if changed:
            self._log("quorum regained, resuming activity" if quorate else "quorum lost, blocking activity")
        self.quorate = quorate
        self.us.flags = self.us.flags & ~NodeFlag.QUORATE | (NodeFlag.QUORATE if quorate else 0)
        if self.options.wait_for_all:
            self._set_waiting_for_all(not quorate)
        if changed and not self._syncing:
            self._inform()

    def _tie_breaker_applies(self) -> bool:
        """An even split, whose other half cannot have quorum by itself."""
        return (
            self.options.auto_tie_breaker
            and self.total_votes == self.us.expected_votes // 2
            and len(self._previous_members) - len(self._members) < self.quorum
        )

    def _set_waiting_for_all(self, waiting: bool) -> None:
        self.waiting_for_all = waiting
        self.us.flags = self.us.flags & ~NodeFlag.WFA_STATUS | (NodeFlag.WFA_STATUS if waiting else 0)

    # ----------------------------------------------------------------------------------------------------- helpers

    def _inform(self) -> None:
        """The verdict to the quorum service and to its clients (``votequorum_exec_send_quorum_notification``)."""
        change = QuorumChanged(
            quorate=self.quorate,
            votes=self.total_votes,
            expected_votes=self.us.expected_votes,
            quorum=self.quorum,
            ring_id=self.ring_id,
            members=self._members,
        )
        self._quorum_service.set_quorum(change)
        self._log(f"Sending quorum callback, quorate = {self.quorate:d}")

    def _log_flags(self, flags: int) -> None:
        words = (f"{name}: {'Yes' if flags & flag else 'No'}" for name, flag in zip(FLAG_NAMES, NodeFlag, strict=True))
        self._log(f"flags: {' '.join(words)}")

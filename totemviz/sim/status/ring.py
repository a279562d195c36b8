"""The status of each node's token, membership, and quorum.

A ring is a membership, around which the token circulates. While a ring is idle, its representative holds the token for
a while before it passes the token on. A corosync is stalled if it is paused or is in a long disk wait.
"""

from dataclasses import dataclass
from itertools import combinations

from totemviz.events import events as ev
from totemviz.events.membership_status import MembershipStatuses
from totemviz.events.status import Part, State, Status
from totemviz.protocols.corosync.effects import DaemonExited, QuorumChanged, SyncCompleted, VotesChanged
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import OPERATIONAL, TOKEN_LOSS_REASONS, GatherReason
from totemviz.sim.host.host import Host
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.status.board import Reporter, StatusBoard
from totemviz.sim.status.hosts import LIFECYCLE_EVENTS, PROCESS_EVENTS
from totemviz.units import MS

DEADLINE_STEP_NS = 100 * MS
"""The smallest change in the consensus deadline that triggers a new report. Each join can restart the timer."""


@dataclass
class _Observations:
    """What one corosync process has observed.

    Attributes:
        timeout_peers: The ring in which the token has timed out, until a new ring has formed.
        awaited: The members of the next ring that have blocked while forming it, until they resume or are marked as
            failed.
        is_hold_too_long: Whether the process is holding the idle token for longer than another member expects.
        is_token_late: Whether the token warning was given, and no token has arrived since then.
        consensus_deadline_ns: The deadline that was last reported.
        quorum: The latest announcement of the quorum status.
        has_had_quorum: Whether the process has ever been quorate.
        has_exited: Whether the process exited on its own. If so, a token sent to it isn't reported as missing.
    """

    timeout_peers: tuple[int, ...] = ()
    awaited: frozenset[int] = frozenset()
    is_hold_too_long: bool = False
    is_token_late: bool = False
    consensus_deadline_ns: int = 0
    quorum: QuorumChanged | None = None
    has_had_quorum: bool = False
    has_exited: bool = False


class RingReporter(Reporter):
    """Reports the parts `TOKEN`, `MEMBERSHIP`, and `QUORUM`."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._memberships = MembershipStatuses()
        self._new_nodes: set[int] = set()
        """The added nodes that haven't been in a membership with another node yet."""
        self._observed = {node: _Observations() for node in self._world.hosts}
        self._resenders: dict[int, int] = {}
        """The ID of each node that is resending a lost token, by the ID of the receiver."""
        board.watch_nodes(self._report_token, totem.StateEntered, SyncCompleted, ev.DatagramQueued, *PROCESS_EVENTS)
        board.watch_nodes(self._report_quorum, QuorumChanged, VotesChanged, *LIFECYCLE_EVENTS)
        board.watch_cluster(self._report_split_brain, QuorumChanged, *LIFECYCLE_EVENTS)
        board.listen(self._on_start, ev.NodeAdded, ev.ProcessStarted)
        board.listen(self._on_exit, DaemonExited)
        board.listen(self._on_blocked, ev.ProcessBlocked)
        board.listen(self._on_resumed, ev.ProcessResumed)
        board.listen(self._on_state_entered, totem.StateEntered)
        board.listen(self._on_token_released, totem.TokenReleased)
        board.listen(self._on_timer, ev.TimerExpired)
        board.listen(self._on_retransmit_check, totem.RetransmitChecked)
        board.listen(self._on_drop, ev.DatagramDropped)
        board.listen(self._on_membership, totem.MembershipInstalled)
        board.listen(self._on_quorum, QuorumChanged)

    def _on_start(self, node: int, body: ev.NodeAdded | ev.ProcessStarted) -> None:
        if isinstance(body, ev.NodeAdded) or body.process == COROSYNC:
            self._observed[node] = _Observations()
        if isinstance(body, ev.NodeAdded):
            self._new_nodes.add(node)

    def _on_exit(self, node: int, body: DaemonExited) -> None:
        self._observed[node].has_exited = True

    # The token

    def _on_blocked(self, node: int, body: ev.ProcessBlocked) -> None:
        host = self._world.hosts[node]
        machine = host.totem
        if COROSYNC not in body.processes or not _is_stalled(host):
            return
        if machine is None or machine.state is OPERATIONAL:
            return
        next_ring_peers = set(machine.proc) - {node, *machine.failed}
        for member in next_ring_peers:
            self._observed[member].awaited |= {node}
            self._board.refresh(self._report_token, member)

    def _on_resumed(self, node: int, body: ev.ProcessResumed) -> None:
        for member, observed in self._observed.items():
            if COROSYNC in body.processes and node in observed.awaited:
                observed.awaited -= {node}
                self._board.refresh(self._report_token, member)

    def _on_state_entered(self, node: int, body: totem.StateEntered) -> None:
        observed = self._observed[node]
        observed.is_token_late = False
        observed.is_hold_too_long = False
        self._resenders = {receiver: sender for receiver, sender in self._resenders.items() if sender != node}
        if body.state == OPERATIONAL:
            observed.awaited = frozenset()
            observed.timeout_peers = ()
        elif body.reason in TOKEN_LOSS_REASONS:
            observed.awaited = frozenset()
            observed.timeout_peers = _list_ring_nodes(self._world.hosts[node])
        elif body.reason == GatherReason.FAILED_TO_RECEIVE:
            self._board.report_moment(node, Status(Part.TOKEN, State.RECEIVE_FAILED))

    def _on_timer(self, node: int, body: ev.TimerExpired) -> None:
        if body.timer in (totem.TotemTimer.TOKEN_WARNING, totem.TotemTimer.TOKEN_LOSS):
            self._check_hold(self._world.hosts[node])
        if body.timer == totem.TotemTimer.TOKEN_WARNING:
            self._observed[node].is_token_late = True
            self._board.refresh(self._report_token, node)
        elif self._board.get_state(node, Part.TOKEN) is State.JOIN_STORM:  # No event marks the end of a storm.
            self._board.refresh(self._report_token, node)

    def _check_hold(self, waiting: Host) -> None:
        """Report the token hold if it is the reason why the token is late on a host."""
        assert waiting.totem is not None
        holder = self._world.hosts[waiting.totem.ring_id.rep]
        machine = holder.totem
        if machine is None or machine.state is not OPERATIONAL:
            return
        if not self._share_ring(waiting.nodeid, holder.nodeid):
            return
        is_holding = machine.hold_running and self._world.stall_causes.is_holding_token(holder.nodeid)
        # The hold time is normally a fifth of the token timeout.
        is_excessive = machine.config.hold_ms > waiting.totem.config.token_ms // 2
        if is_holding and is_excessive:
            self._observed[holder.nodeid].is_hold_too_long = True
            self._report_token(holder.nodeid)

    def _on_token_released(self, node: int, body: totem.TokenReleased) -> None:
        observed = self._observed[node]
        if observed.is_hold_too_long:
            observed.is_hold_too_long = False
            self._board.refresh(self._report_token, node)

    def _on_retransmit_check(self, node: int, body: totem.RetransmitChecked) -> None:
        """Report the token's arrival, and any token or message retransmission that the visit reveals."""
        observed = self._observed[node]
        if observed.is_token_late:
            observed.is_token_late = False
            self._board.refresh(self._report_token, node)
        if node in self._resenders and self._share_ring(node, self._resenders[node]):
            self._board.report_moment(self._resenders.pop(node), Status(Part.TOKEN, State.TOKEN_RESENT))
        if body.resent:
            self._board.report_moment(node, Status(Part.TOKEN, State.MESSAGE_RESENT))

    def _share_ring(self, *nodes: int) -> bool:
        """Return whether all `nodes` are in the same ring. A restarted corosync begins in a single-node ring."""
        machines = (self._world.hosts[node].totem for node in nodes)
        ring_ids = {None if machine is None else machine.ring_id for machine in machines}
        return len(ring_ids) == 1

    def _on_drop(self, node: int, body: ev.DatagramDropped) -> None:
        action = self._board.event_cause if body.reason == ev.MANUAL_DROP_REASON else None
        is_single_loss = body.reason in (ev.MANUAL_DROP_REASON, ev.RANDOM_LOSS_REASON)
        if body.kind == "mcast" and is_single_loss:
            state = State.MESSAGE_LOST
        elif body.kind == "orf_token" and self._is_new_token_loss(node, body):
            state = State.TOKEN_LOST
            self._resenders[node] = body.source
        else:
            return
        self._board.report_moment(node, Status(Part.TOKEN, state, peers=(body.source,), action=action))

    def _is_new_token_loss(self, node: int, drop: ev.DatagramDropped) -> bool:
        """Return whether a ring still needs a dropped token, and nothing has reported that the token is missing."""
        sender = self._world.hosts[drop.source]
        is_removed_by_sender = sender.totem is not None and node not in _list_ring_nodes(sender)
        is_obsolete = is_removed_by_sender or self._has_removed(self._world.hosts[node], drop.source)
        is_stuck = self._board.get_state(node, Part.TOKEN) is State.TOKEN_STUCK
        is_reported = is_stuck or self._resenders.get(node) == drop.source or self._observed[node].has_exited
        return not (drop.is_spare or is_obsolete or is_reported)

    def _has_removed(self, host: Host, peer: int) -> bool:
        """Return whether a host's ring has continued without a peer, which might not have noticed that yet."""
        is_apart = self._board.get_state(peer, Part.MEMBERSHIP) in (State.REMOVED, State.SEPARATED)
        return is_apart and host.totem is not None and peer not in _list_ring_nodes(host)

    def _report_token(self, node: int) -> None:
        self._board.report(node, self._read_token(self._world.hosts[node]))

    def _read_token(self, host: Host) -> Status:
        if host.daemon is None:
            return Status(Part.TOKEN, State.INACTIVE)
        if _is_stalled(host):
            has_token = self._world.stall_causes.is_holding_token(host.nodeid)
            is_removed = self._board.get_state(host.nodeid, Part.MEMBERSHIP) is State.REMOVED
            return Status(Part.TOKEN, State.TOKEN_STUCK if has_token and not is_removed else State.INACTIVE)

        observed = self._observed[host.nodeid]
        is_forming = host.daemon.totem.state is not OPERATIONAL
        if is_forming and host.join_limiter.is_storming(self._world.now_ns):
            observed.timeout_peers = ()  # Otherwise, the end of the storm would look like another token timeout.
            return Status(Part.TOKEN, State.JOIN_STORM)
        if is_forming and observed.awaited:
            observed.timeout_peers = ()  # Otherwise, the end of the wait would look like another token timeout.
        if observed.timeout_peers:
            deadline_ns = _read_consensus_deadline_ns(host, observed)
            return Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=observed.timeout_peers, deadline_ns=deadline_ns)
        if is_forming:
            deadline_ns = _read_consensus_deadline_ns(host, observed)
            return Status(Part.TOKEN, State.FORMING, peers=tuple(sorted(observed.awaited)), deadline_ns=deadline_ns)
        if observed.is_hold_too_long:
            deadline_ns = host.processes.timers.get_deadline_ns(COROSYNC, totem.TotemTimer.HOLD_RETRANSMIT)
            return Status(Part.TOKEN, State.TOKEN_HELD, deadline_ns=deadline_ns)
        if observed.is_token_late:
            deadline_ns = host.processes.timers.get_deadline_ns(COROSYNC, totem.TotemTimer.TOKEN_LOSS)
            return Status(Part.TOKEN, State.TOKEN_LATE, peers=_list_ring_nodes(host), deadline_ns=deadline_ns)
        return Status(Part.TOKEN, State.SERVICES_SYNCING if host.daemon.flow.in_sync else State.OK)

    # Membership and quorum

    def _on_membership(self, node: int, body: totem.MembershipInstalled) -> None:
        stopped = [host.nodeid for host in self._world.hosts.values() if host.daemon is None or _is_stalled(host)]
        other_side = [peer for peer in body.left if peer not in stopped]
        if self._is_cut_off_minority(body.members, other_side):
            changes = self._memberships.remove(body.members, other_side)
        else:
            changes = self._memberships.install(body.members, body.left, stopped)
        for member, status in changes.items():
            self._board.report(member, status)
            self._board.refresh(self._report_token, member)
        if node in self._new_nodes and len(body.members) > 1:
            self._new_nodes.remove(node)
            self._board.report_moment(node, Status(Part.MEMBERSHIP, State.JOINED))

    def _is_cut_off_minority(self, members: tuple[int, ...], other_side: list[int]) -> bool:
        """Return whether a partition separates `members` from a larger group of nodes.

        The larger group might not have installed its membership yet.
        """
        is_cut_off = self._board.get_state(members[0], Part.NETWORK) in (State.ISOLATED, State.CUT)
        are_others_connected = all(self._board.get_state(peer, Part.NETWORK) is State.OK for peer in other_side)
        return is_cut_off and are_others_connected and len(other_side) > len(members)

    def _on_quorum(self, node: int, body: QuorumChanged) -> None:
        observed = self._observed[node]
        observed.quorum = body
        if body.quorate:
            observed.has_had_quorum = True

    def _report_quorum(self, node: int) -> None:
        host = self._world.hosts[node]
        self._board.report(node, self._read_quorum(host))
        if host.daemon is None:
            for status in self._memberships.stop(node).values():
                self._board.report(node, status)

    def _read_quorum(self, host: Host) -> Status:
        daemon = host.daemon
        if daemon is None:
            return Status(Part.QUORUM, State.INACTIVE)
        if not daemon.quorum.quorate:
            has_had_quorum = self._observed[host.nodeid].has_had_quorum
            return Status(Part.QUORUM, State.NO_QUORUM if has_had_quorum else State.AWAITING_QUORUM)
        node_votes = daemon.conf.node_votes
        has_majority = daemon.votequorum.total_votes * 2 > node_votes
        is_forced = daemon.votequorum.us.expected_votes < node_votes and not has_majority
        return Status(Part.QUORUM, State.QUORUM_FORCED if is_forced else State.OK)

    def _report_split_brain(self, _: int) -> None:
        partitions = set()
        for node, observed in self._observed.items():
            is_running = self._world.hosts[node].daemon is not None
            if is_running and observed.quorum is not None and observed.quorum.quorate:
                partitions.add(frozenset(observed.quorum.members))
        if any(first.isdisjoint(second) for first, second in combinations(partitions, 2)):
            nodes = sorted(frozenset().union(*partitions))
            self._board.report(ev.WORLD, Status(Part.QUORUM, State.SPLIT_BRAIN, peers=tuple(nodes)))
        elif self._board.get_state(ev.WORLD, Part.QUORUM) is State.SPLIT_BRAIN:
            self._board.report(ev.WORLD, Status(Part.QUORUM, State.OK))


def _is_stalled(host: Host) -> bool:
    return host.processes.threads[COROSYNC].is_stalled


def _list_ring_nodes(host: Host) -> tuple[int, ...]:
    """Return the members of the node's ring, and of any ring that it is forming."""
    assert host.totem is not None
    return tuple(sorted({*host.totem.members, *host.totem.new_members}))


def _read_consensus_deadline_ns(host: Host, observed: _Observations) -> int | None:
    """Return when the consensus timer expires, ignoring changes of less than `DEADLINE_STEP_NS`."""
    deadline_ns = host.processes.timers.get_deadline_ns(COROSYNC, totem.TotemTimer.CONSENSUS)
    if deadline_ns is None:
        return None
    if abs(deadline_ns - observed.consensus_deadline_ns) >= DEADLINE_STEP_NS:
        observed.consensus_deadline_ns = deadline_ns
    return observed.consensus_deadline_ns

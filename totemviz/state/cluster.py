"""The state of the whole cluster, rebuilt by applying events in order.

Everything that the user sees is read from a `ClusterState`. It depends only on events, so simulations and recordings
work the same way. Numbers that a recording doesn't show stay `UNKNOWN`. Use `totemviz.debugger.cursor.Cursor` to get
the state at any point in a timeline.

Event handlers are found by the class name of the event's body. For example, a `DiskChanged` event goes to the first of
these methods that exists: `ClusterState._on_disk_changed`, `NodeSnapshot.on_disk_changed`, and
`WriteTracker.on_disk_changed`.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable
from typing import Any, cast

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.multicasts import MulticastTracker
from totemviz.state.node import STATES_THAT_KEEP_STOPPED, STOPPED_STATES, GuestSnapshot, NodeSnapshot
from totemviz.state.token import InFlightPacket, TokenPosition, TokenVisit
from totemviz.state.writes import WriteProgress, WriteStep, WriteTracker
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.totem.seq import seq_lt
from totemviz.trace import events as ev
from totemviz.units import MS

REMOVED, LEFT_CLEANLY = "removed", "left cleanly"
"""The `state_text` values of a recorded node that left the membership. A removed node might be down or isolated."""


MAX_PENDING_JOINS = 1000
"""Maximum number of join messages to remember. Joins pile up while their receiver is blocked."""


class ClusterState:
    """The state of the cluster after the events that have been applied so far.

    A new instance is empty. Call `apply` with each event in order.

    Attributes:
        time_ns: The time of the last event.
        event_id: The ID of the last event, or -1 before the first event.
        nodes: The state of each node, by node ID.
        token: The position of the token that moved last.
        tokens: The position of each ring's token. A partitioned cluster has several rings.
        visit: The most recent token visit.
        links: The latest change of each link that was ever changed, by (source, target).
        host_links: The latest change of each knet link in a recording, by (node, host, link number).
        packets_in_flight: Packets that haven't arrived yet, by (ID of the sending event, target node).
        guests: The HA-managed guests, by service ID, such as `vm:130`.
        last_intervention_ns: The time of the latest intervention, or -1 if there was none.
    """

    def __init__(self) -> None:
        self.time_ns = 0
        self.event_id = -1
        self.run: ev.RunStarted | None = None
        self.nodes: dict[int, NodeSnapshot] = {}
        self.token = TokenPosition()
        self.tokens: dict[totem.RingId, TokenPosition] = {}
        self.visit: TokenVisit | None = None
        self.links: dict[tuple[int, int], ev.LinkChanged] = {}
        self.qdevice: ev.QnetdConnectionsChanged | None = None
        """The latest status of the QDevice, or None if the cluster has no QDevice."""
        self.host_links: dict[tuple[int, int, int], ev.Event] = {}
        self.best_links: dict[tuple[int, int], int] = {}
        """The number of the knet link that carries the traffic, by (node, host)."""
        self.packets_in_flight: dict[tuple[int, int], InFlightPacket] = {}
        self.joins: dict[int, wire.Join] = {}
        """The most recent join messages, by the ID of the event that sent them."""
        self.write_tracker = WriteTracker()
        self.multicasts = MulticastTracker()
        self.guests: dict[str, GuestSnapshot] = {}
        self.last_event: ev.Event | None = None
        self.silence_event: ev.Event | None = None
        """In a recording, the `NodeSilent` event that shows where the token stopped. A new membership clears it."""
        self.milestone_event_id = -1
        """The ID of the latest milestone of a failure, or -1.

        The milestones are the loss of a member, each later membership, a fenced node, and a recovered guest.
        """
        self.last_intervention_ns = -1

    @property
    def cut_links(self) -> dict[tuple[int, int], ev.LinkChanged]:
        """The latest change of each link that is cut or loses packets, by (source node ID, target node ID)."""
        return {pair: link for pair, link in self.links.items() if 0 not in pair and (link.cut or link.loss_percent)}

    @property
    def current_token(self) -> totem.TokenReceived | totem.TokenPassed | None:
        """The latest observation of the token that moved last, with its seq, aru, and other fields.

        This is None if there is no token or none was seen.
        """
        if self.visit is None or self.token.status == "none":
            return None
        return self.visit.passed or self.visit.received

    @property
    def is_from_logs(self) -> bool:
        """Whether the state was read from logs alone, which show neither the token nor the messages."""
        return self.run is not None and not self.is_simulated and not self.run.transport

    @property
    def write_step(self) -> WriteStep | None:
        """The stage that a write reached with the latest event, or None if that event didn't advance a write."""
        step = self.write_tracker.last_step
        return step if step is not None and step.event_id == self.event_id else None

    @property
    def writes(self) -> dict[int, WriteProgress]:
        """The writes to /etc/pve that the user or the scenario has started, by their number, which counts from 1."""
        return self.write_tracker.writes

    def copy(self) -> ClusterState:
        """Return an independent copy of this state. Events are immutable, so both copies share them."""
        clone = ClusterState.__new__(ClusterState)
        for name, value in vars(self).items():
            setattr(clone, name, value.copy() if isinstance(value, dict | WriteTracker | MulticastTracker) else value)
        clone.nodes = {nodeid: copy.copy(node) for nodeid, node in self.nodes.items()}
        clone.visit = copy.copy(self.visit)
        return clone

    def apply(self, event: ev.Event) -> None:
        """Update the state with the next event of the timeline."""
        self.time_ns = event.time_ns
        self.event_id = event.id
        self.last_event = event
        handler = _HANDLERS.get(type(event.body))
        if handler is not None:
            handler(self, event, event.body)

    def _get_or_add_node(self, event: ev.Event) -> NodeSnapshot:
        node = self.nodes.get(event.node)
        if node is None:  # A recording can mention a node that its `RunStarted` event doesn't list.
            info = ev.NodeInfo(event.node, f"node{event.node}")
            node = self.nodes[event.node] = NodeSnapshot(info, self._get_token_timeout_ms())
        return node

    def _get_token_timeout_ms(self) -> int:
        return self.run.timeouts_ms.get("token", 0) if self.run else 0

    def _move_token(self, position: TokenPosition) -> None:
        """Record the position of the token that moved last, both overall and for its ring."""
        self.token = position
        node = self.nodes.get(position.node)
        if node is not None and node.ring_id is not None:
            self.tokens[node.ring_id] = position

    def has_token(self, nodeid: int) -> bool:
        """Return whether a token is at the node: being processed, held, or waiting in its socket."""
        node = self.nodes[nodeid]
        own_ring_position = (
            self.tokens.get(node.ring_id) if node.ring_id is not None and node.state == "OPERATIONAL" else None
        )
        positions = [self.token]
        if (
            own_ring_position is not None
            and self.token.node in self.nodes
            and self.nodes[self.token.node].ring_id != node.ring_id
        ):
            positions.append(own_ring_position)
        return any(position.node == nodeid and position.status in ("at", "held", "waiting") for position in positions)

    def _find_token(self, nodeid: int) -> TokenPosition:
        """Return the position of the token of a node's membership, or else of the token that moved last."""
        node = self.nodes.get(nodeid)
        if self.token.node == nodeid or node is None or node.ring_id is None or node.state != "OPERATIONAL":
            return self.token
        return self.tokens.get(node.ring_id, self.token)

    def _is_token_in_flight(self, source: int, target: int) -> bool:
        position = self._find_token(source)
        return position.status == "flying" and position.target == target

    def _arm_token_timer(self, node: NodeSnapshot) -> None:
        node.token_deadline_ns = self.time_ns + node.token_ms * MS

    @property
    def is_simulated(self) -> bool:
        """Whether the events come from a simulation. Unlike a recording, a simulation shows everything."""
        return self.run is not None and self.run.world == "simulated"

    def _on_run_started(self, event: ev.Event, body: ev.RunStarted) -> None:
        self.run = body
        self.multicasts = MulticastTracker(self.is_simulated)
        for info in body.nodes:
            self.nodes[info.nodeid] = NodeSnapshot(info, body.timeouts_ms.get("token", 0), disk=info.disk)

    def _on_node_added(self, event: ev.Event, body: ev.NodeAdded) -> None:
        if self.run is not None:
            self.run = msgspec.structs.replace(self.run, nodes=(*self.run.nodes, body.info))
        self.nodes[event.node] = NodeSnapshot(body.info, self._get_token_timeout_ms(), disk=body.info.disk)

    def _on_timeouts_changed(self, event: ev.Event, body: ev.TimeoutsChanged) -> None:
        changed = [*self.nodes.values()] if event.node == ev.WORLD else [self._get_or_add_node(event)]
        for node in changed:
            node.token_ms = body.timeouts_ms.get("token", 0)
            node.own_timeouts_ms = body.timeouts_ms
        if self.run is not None and all(node.own_timeouts_ms == body.timeouts_ms for node in self.nodes.values()):
            self.run = msgspec.structs.replace(self.run, timeouts_ms=body.timeouts_ms, limits=body.limits)
            for node in self.nodes.values():
                node.own_timeouts_ms = {}

    def get_timeout_ms(self, nodeid: int, key: str) -> int:
        """Return the timeout that is in effect on a node, or 0 if it is unknown.

        `key` is the name of the timeout in corosync.conf, such as `token` or `consensus`.
        """
        node = self.nodes.get(nodeid)
        node_timeouts_ms = node.own_timeouts_ms if node is not None else {}
        return (node_timeouts_ms or (self.run.timeouts_ms if self.run is not None else {})).get(key, 0)

    # Token and messages

    def _on_token_received(self, event: ev.Event, body: totem.TokenReceived) -> None:
        node = self._get_or_add_node(event)
        self.visit = TokenVisit(event.node, event.time_ns, 1, body)
        self._move_token(TokenPosition("at", event.node, 0, event.time_ns))
        self.multicasts.record_token(event.node, body.ring_id, body.aru)
        node.seq = body.seq
        node.aru = body.my_aru
        node.last_token, node.last_token_ns = body, event.time_ns
        self._arm_token_timer(node)

    def _get_current_visit(self, event: ev.Event) -> TokenVisit | None:
        visit = self.visit
        return visit if visit is not None and visit.node == event.node else None

    def _on_retransmit_checked(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        if body.requested:
            self.multicasts.record_retransmit_request(event.node, self._get_or_add_node(event).ring_id, body.requested)
        if visit := self._get_current_visit(event):
            visit.checked = body
            visit.stage = 2

    def _on_message_ordered(self, event: ev.Event, body: totem.MessageOrdered) -> None:
        node = self._get_or_add_node(event)
        self.write_tracker.record_ordered(event, body, node.ring_id)
        # In recovery, a new message only wraps a message of the old ring.
        if node.ring_id is not None and node.state != "RECOVERY":
            is_user_write = bool(self.write_tracker.find_changes_in_packet(node.ring_id, body.seq))
            self.multicasts.add_message(event, (node.ring_id, body.seq), node.members, is_user_write)

    def _on_packet_delivered(self, event: ev.Event, body: totem.PacketDelivered) -> None:
        """Record a delivery. Messages are also delivered between token visits, so update `aru` and `seq`."""
        self.multicasts.record_delivered(event.node, body.ring_id, body.seq)
        self.write_tracker.record_delivered(event, body)
        node = self._get_or_add_node(event)
        if body.ring_id != node.ring_id or node.aru < 0:
            return
        if seq_lt(node.aru, body.seq):
            node.aru = body.seq
        if seq_lt(node.seq, body.seq):
            node.seq = body.seq

    def _on_messages_multicast(self, event: ev.Event, body: totem.MessagesMulticast) -> None:
        node = self._get_or_add_node(event)
        node.queue = body.queued
        if body.count:
            self.write_tracker.record_multicast(event, body, node.ring_id)
        if visit := self._get_current_visit(event):
            visit.multicast = body
            visit.stage = 3

    def _on_token_passed(self, event: ev.Event, body: totem.TokenPassed) -> None:
        node = self._get_or_add_node(event)
        node.aru = body.my_aru
        node.seq = body.seq
        node.last_token, node.last_token_ns = body, event.time_ns
        self.multicasts.advance_aru(event.node, node.ring_id, body.my_aru)
        if visit := self._get_current_visit(event):
            visit.passed = body
            visit.stage = 4
        if body.held:
            self._move_token(TokenPosition("held", event.node, body.successor, event.time_ns))

    def _on_datagram_sent(self, event: ev.Event, body: ev.DatagramSent) -> None:
        if self.is_simulated:  # A recording doesn't show which packets are still in flight.
            for target in (body.target,) if body.target else self.nodes:
                if target != event.node:
                    packet = InFlightPacket(event.node, target, event.id, body.kind, event.time_ns)
                    self.packets_in_flight[event.id, target] = packet
        if body.kind == "mcast":
            self.multicasts.record_sent(event, body, self._get_or_add_node(event).members)
        elif body.kind in ("memb_join", "memb_commit_token"):
            self._record_membership_packet(event, body)
        elif body.kind == "orf_token" and self._find_token(event.node).node == event.node:
            self._move_token(TokenPosition("flying", event.node, body.target, event.time_ns))
        elif body.kind == "token_hold_cancel" and self.token.status == "held":
            ring_members = [
                other for other, node in self.nodes.items() if node.ring_id == self.nodes[self.token.node].ring_id
            ]
            callers = {*self.token.hold_cancelers, event.node} & {*ring_members}
            self.token = msgspec.structs.replace(self.token, hold_cancelers=tuple(sorted(callers)))

    def _on_datagram_received(self, event: ev.Event, body: ev.DatagramReceived) -> None:
        self.packets_in_flight.pop((body.sent, event.node), None)
        if body.kind == "mcast":
            node = self._get_or_add_node(event)
            self.multicasts.record_received(event, body.sent, node.ring_id, node.state)
        elif body.kind == "memb_join" and (join := self.joins.get(body.sent)) is not None:
            node = self._get_or_add_node(event)
            if (set(join.proc), set(join.failed)) == (set(node.proc), set(node.failed)):
                node.answered |= {body.source}

    def _on_datagram_dropped(self, event: ev.Event, body: ev.DatagramDropped) -> None:
        self.packets_in_flight.pop((body.sent, body.target), None)
        if body.kind == "mcast":
            self.multicasts.record_lost(body.target, body.sent)
        if body.kind == "orf_token" and self._is_token_in_flight(body.source, body.target):
            self._move_token(TokenPosition("lost", body.source, body.target, event.time_ns))

    def _on_node_silent(self, event: ev.Event, body: ev.NodeSilent) -> None:
        self.silence_event = event
        for node in self.nodes.values():
            if node.info.nodeid in body.nodes and body.breaks_ring(node.token_ms) and not node.is_powered_off:
                node.state, node.state_text, node.state_since_ns = "SILENT", body.silence_kind, event.time_ns
                node.token_deadline_ns = -1

    def _on_capture_gap(self, event: ev.Event, _body: ev.CaptureGap) -> None:
        self._move_token(TokenPosition("none", 0, 0, event.time_ns))

    def _on_datagram_queued(self, event: ev.Event, body: ev.DatagramQueued) -> None:
        self.packets_in_flight.pop((body.sent, event.node), None)
        node = self._get_or_add_node(event)
        node.queued_packets += 1
        if body.kind == "mcast":
            self.multicasts.record_queued(event, body.sent)
        if body.kind == "orf_token" and self._is_token_in_flight(body.source, event.node):
            self._move_token(TokenPosition("waiting", event.node, 0, event.time_ns))

    # Membership

    def _record_membership_packet(self, event: ev.Event, body: ev.DatagramSent) -> None:
        """Decode a join message or a commit token, and record what it shows.

        A join lists the nodes that the sender knows. A commit token lists what each member received in its old ring.
        """
        try:
            message = wire.decode(body.data)
        except wire.WireError:
            return  # A timeline that was loaded from a file can contain invalid packets.
        if isinstance(message, wire.Join):
            self.joins[event.id] = message
            if len(self.joins) > MAX_PENDING_JOINS:
                self.joins = dict([*self.joins.items()][MAX_PENDING_JOINS // 2 :])
        elif isinstance(message, wire.CommitToken):
            for nodeid, entry in zip(message.addr, message.entries, strict=True):
                self.multicasts.advance_aru(nodeid, entry.ring_id, entry.aru)

    def _on_state_entered(self, event: ev.Event, body: totem.StateEntered) -> None:
        node = self._get_or_add_node(event)
        node.state = body.state
        node.state_text = body.text
        node.state_since_ns = event.time_ns
        if node.ring_id != body.ring_id:
            node.last_token = None
        node.ring_id = body.ring_id
        node.corosync_alive, node.is_inferred = True, False
        if body.state == "OPERATIONAL":
            self.multicasts.install_ring(event.node, body.ring_id, node.aru)
            if not self.is_simulated:
                node.members = body.proc
        if body.state == "GATHER":
            self.multicasts.discard_provisional(event.node)
            node.proc, node.failed, node.answered = body.proc, body.failed, frozenset((event.node,))
            node.token_deadline_ns = -1
        # A recording shows the token only on the nodes where it was captured.
        elif self.is_simulated or node.seq != ev.UNKNOWN:
            self._arm_token_timer(node)
        if body.state != "OPERATIONAL" and self.token.node in (0, event.node):
            self._move_token(TokenPosition("none", 0, 0, event.time_ns))

    def _on_membership_installed(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        node = self._get_or_add_node(event)
        node.ring_id = body.ring_id
        node.members = body.members
        node.corosync_alive = True
        if body.left or self.milestone_event_id >= 0:
            self.milestone_event_id = event.id
        if not self.is_simulated:
            self.silence_event = None
            self._infer_peer_states(event, body)

    def _infer_peer_states(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        """Infer from a new membership the state of the nodes that a recording doesn't show directly.

        Also clear the old ring's token if it was at a node that left. A single-node ring gets no token deadline,
        because its token never leaves the node.
        """
        if self.token.node in body.left or self.token.target in body.left:
            self._move_token(TokenPosition("none", 0, 0, event.time_ns))
        if len(body.members) == 1:
            self._get_or_add_node(event).token_deadline_ns = -1
        for nodeid in (*body.members, *body.left):
            peer = self.nodes.get(nodeid)
            if peer is None or peer.ring_id == body.ring_id:
                continue
            if nodeid in body.members and (peer.is_inferred or peer.state in ("", "SILENT")):
                peer.is_inferred = True
                peer.state, peer.state_text, peer.state_since_ns = "OPERATIONAL", "", event.time_ns
                peer.ring_id, peer.members, peer.corosync_alive = body.ring_id, body.members, True
                self.multicasts.install_ring(nodeid, body.ring_id, ev.UNKNOWN)
            elif nodeid in body.left and peer.state in ("OPERATIONAL", "SILENT"):
                reason = REMOVED if nodeid in body.unannounced else LEFT_CLEANLY
                peer.state, peer.state_text, peer.state_since_ns = "", reason, event.time_ns
                peer.token_deadline_ns = -1
                self.multicasts.remove_node(nodeid)

    # Daemons and hosts

    def _on_process_killed(self, event: ev.Event, body: ev.ProcessKilled) -> None:
        node = self._get_or_add_node(event)
        if body.process in ("corosync", "pmxcfs"):
            node.on_process_resumed(event, body)
            node.fsync_since_ns = -1
        if body.process == "pmxcfs":
            node.on_pmxcfs_exited(event, body)
        elif body.process == "corosync":
            self._mark_corosync_down(event, "killed")

    def _on_daemon_exited(self, event: ev.Event, body: corosync.DaemonExited) -> None:
        self._mark_corosync_down(event, body.reason)
        self._get_or_add_node(event).has_outdated_conf = body.old_conf

    def _mark_corosync_down(self, event: ev.Event, reason: str) -> None:
        if self.token.node == event.node and self.token.status in ("at", "held", "waiting"):
            # Do this first, while the node's ring ID is still known.
            self._move_token(TokenPosition("lost", event.node, 0, event.time_ns))
        self._get_or_add_node(event).mark_corosync_down(event, reason)
        self.multicasts.remove_node(event.node)

    def _on_fsync_started(self, event: ev.Event, body: ev.FsyncStarted) -> None:
        self._get_or_add_node(event).on_fsync_started(event, body)
        if body.process == "pmxcfs":
            self.write_tracker.record_sync_started(event)

    def _on_fsync_finished(self, event: ev.Event, body: ev.FsyncFinished) -> None:
        node = self._get_or_add_node(event)
        node.fsync_since_ns = -1
        node.last_fsync_ns = body.took_ns
        if body.process == "pmxcfs" and not node.only_wal_header_written:
            self._mark_durable(event, node)

    def _mark_durable(self, event: ev.Event, node: NodeSnapshot) -> None:
        node.durable_version, node.cached_changes = node.version, 0
        self.write_tracker.record_synced(event)

    def _on_disk_written_back(self, event: ev.Event, body: ev.DiskWrittenBack) -> None:
        if any(name.endswith("-wal") for name in body.files):
            self._mark_durable(event, self._get_or_add_node(event))

    def _on_intervened(self, event: ev.Event, body: ev.Intervened) -> None:
        self.last_intervention_ns = event.time_ns
        if body.action == "break_watchdog":
            for nodeid, node in self.nodes.items():
                node.watchdog_broken |= event.node in (0, nodeid)
        elif body.action == "power_loss":
            node = self._get_or_add_node(event)
            node.lrm_state, node.watchdog_fed_ns = "", -1
            node.is_powered_off, node.cached_changes = True, 0

    def _on_node_fenced(self, event: ev.Event, body: ev.NodeFenced) -> None:
        """Mark all processes and guests of a fenced node as stopped.

        Separate events for each process and guest follow with the same timestamp.
        """
        self._get_or_add_node(event).fenced_ns = event.time_ns
        self._stop_host(event)

    def _on_node_powered_off(self, event: ev.Event, body: ev.NodePoweredOff) -> None:
        if not self.is_simulated:  # A simulation has an event for each process and guest.
            self._stop_host(event)

    def _on_node_booted(self, event: ev.Event, body: ev.NodeBooted) -> None:
        node = self._get_or_add_node(event)
        if not self.is_simulated and node.state == "DOWN":  # The logs might not show the start of corosync.
            node.state, node.state_text, node.state_since_ns, node.is_powered_off = "", "", event.time_ns, False

    def _stop_host(self, event: ev.Event) -> None:
        node = self._get_or_add_node(event)
        node.lrm_state, node.watchdog_fed_ns, node.loaded_until_ns = "", -1, -1
        node.is_powered_off, node.cached_changes = True, 0
        self.milestone_event_id = event.id
        for process in ("corosync", "pmxcfs") if node.corosync_alive or not self.is_simulated else ("pmxcfs",):
            self._on_process_killed(event, ev.ProcessKilled(process))
        for guest in [guest.name for guest in self.guests.values() if event.node in guest.runs_on]:
            self._on_guest_stopped(event, ev.GuestStopped(guest, "host"))

    # Guests

    def _update_guest(self, name: str, **changes: Any) -> None:
        guest = self.guests.get(name) or GuestSnapshot(name)
        self.guests[name] = msgspec.structs.replace(guest, **changes)

    def _on_guest_config_placed(self, event: ev.Event, body: ev.GuestConfigPlaced) -> None:
        self._update_guest(body.guest, home=event.node)

    def _on_guest_started(self, event: ev.Event, body: ev.GuestStarted) -> None:
        guest = self.guests.get(body.guest) or GuestSnapshot(body.guest)
        self._update_guest(body.guest, runs_on=(*guest.runs_on, event.node), down_since_ns=-1)
        if guest.down_since_ns >= 0:
            downtime_ns = event.time_ns - guest.down_since_ns
            total_downtime_ns = guest.total_downtime_ns + downtime_ns
            self._update_guest(
                body.guest,
                total_downtime_ns=total_downtime_ns,
                last_downtime_ns=downtime_ns,
                recovered_ns=event.time_ns,
            )
            self.milestone_event_id = event.id

    def _on_guest_stopped(self, event: ev.Event, body: ev.GuestStopped) -> None:
        guest = self.guests.get(body.guest) or GuestSnapshot(body.guest)
        remaining_nodes = tuple(nodeid for nodeid in guest.runs_on if nodeid != event.node)
        self._update_guest(
            body.guest,
            runs_on=remaining_nodes,
            previous_node=event.node,
            down_since_ns=-1 if remaining_nodes else event.time_ns,
        )

    def _on_ha_state_changed(self, event: ev.Event, body: ev.HaStateChanged) -> None:
        if body.subject == "service":
            guest = self.guests.get(body.name) or GuestSnapshot(body.name)
            stays_stopped = guest.state in STOPPED_STATES and body.new in STATES_THAT_KEEP_STOPPED
            self._update_guest(body.name, state=guest.state if stays_stopped else body.new)
        elif body.subject == "crm":
            node = self._get_or_add_node(event)
            node.crm_state, node.crm_since_ns = body.new, event.time_ns

    def _on_host_link_changed(self, event: ev.Event, body: ev.HostLinkChanged) -> None:
        if body.change == "best":
            self.best_links[event.node, body.host] = body.link
        else:
            self.host_links[event.node, body.host, body.link] = event

    def _on_link_changed(self, event: ev.Event, body: ev.LinkChanged) -> None:
        self.links[body.source, body.target] = body

    def _on_qnetd_connections_changed(self, event: ev.Event, body: ev.QnetdConnectionsChanged) -> None:
        self.qdevice = body

    # Writes to /etc/pve

    def _on_message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        node = self._get_or_add_node(event)
        node.queue = max(node.queue, 0) + 1
        self.write_tracker.on_message_submitted(event, body)

    def _on_change_applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        self._get_or_add_node(event).version = body.version
        self.write_tracker.record_applied(event, body)

    def _on_lock_expired(self, event: ev.Event, body: pmxcfs.LockExpired) -> None:
        for node in self.nodes.values():
            if body.path == f"priv/lock/ha_agent_{node.info.name}_lock":
                node.ha_lock_renewed_ns = -1

    def _on_change_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted | pmxcfs.TreeLoaded) -> None:
        node = self._get_or_add_node(event)
        node.version = body.version
        if isinstance(body, pmxcfs.ChangeCommitted) and body.version != node.durable_version:
            node.cached_changes += 1
            self.write_tracker.record_committed(event, body)
        if body.rows:
            self._get_or_add_node(event).lock_ages_reset_ns = event.time_ns
            self.write_tracker.record_tree_replaced(event, body.rows)
            if isinstance(body, pmxcfs.ChangeCommitted) and self.run is not None and self.run.host_model == "article":
                self._mark_durable(event, node)  # The sync of this update came before its version was known.
            names = {entry.name for entry in body.rows} if self.guests else set()
            for name, guest in list(self.guests.items()):
                self._update_guest(name, is_config_lost=f"{guest.vmid}.conf" not in names)

    _on_tree_loaded = _on_change_committed


EventHandler = Callable[[ClusterState, ev.Event, Any], None]


def _find_handler(body_type: type) -> EventHandler | None:
    """Return the handler for a type of event, or None if such events don't change the state."""
    name = "on" + re.sub("[A-Z]", r"_\g<0>", body_type.__name__).lower()
    if cluster_handler := getattr(ClusterState, f"_{name}", None):
        return cast("EventHandler", cluster_handler)
    if node_handler := getattr(NodeSnapshot, name, None):
        return lambda state, event, body: node_handler(state._get_or_add_node(event), event, body)
    if write_handler := getattr(WriteTracker, name, None):
        return lambda state, event, body: write_handler(state.write_tracker, event, body)
    return None


_HANDLERS = {body: handler for body in ev.BODY_BY_KIND.values() if (handler := _find_handler(body)) is not None}

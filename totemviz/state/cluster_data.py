"""The fields of the cluster state, and the queries on them. `totemviz.state.cluster` fills them from events."""

from __future__ import annotations

from totemviz.state.deliveries import DeliveryLog
from totemviz.state.file_sync import RECENT_SYNC_NS, FileSync
from totemviz.state.files import FileTracker
from totemviz.state.guest import GuestSnapshot
from totemviz.state.multicasts import MulticastTracker
from totemviz.state.node import LEFT_CLEANLY, REMOVED, NodeSnapshot
from totemviz.state.spans import SpanLog
from totemviz.state.token import InFlightPacket, TokenPosition, TokenVisit
from totemviz.state.writes import WriteProgress, WriteStageRecord, WriteTracker
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.trace import events as ev

START_FAILED_FINDING = "guest_start_failed"
"""The `finding` of the `ProblemReported` event for a logged failure to start a guest."""
QDEVICE_LOST_FINDING = "qdevice_unreachable"
"""The `finding` of the `ProblemReported` event for a logged loss of the QDevice."""
PMXCFS_MISSING_FINDING = "pmxcfs_missing"
"""The `finding` of the `ProblemReported` event that says that pmxcfs isn't running."""
SYNC_HANG_FINDING = "sync_not_completed"
"""The `finding` of the `ProblemReported` event for a new membership that never finishes synchronizing."""
NOT_RESET_FINDING = "watchdog_warning"
"""The `finding` of the `ProblemReported` event for a watchdog that expired, but didn't reset its node."""
MIGHT_RUN_TWICE_FINDING = "guest_ran_twice"
"""The `finding` of the `ProblemReported` event for a guest that HA started before its old node had been reset."""
CLOCK_JUMPED_FINDING = "clock_jumped"
"""The `ProblemReported.finding` for a clock that has probably jumped forward."""
UNCORRECTED_JUMP_FINDING = "uncorrected_clock_jump"
"""Like `CLOCK_JUMPED_FINDING`, but the later times in the node's log still include the jump."""
POSSIBLE_CLOCK_JUMP_FINDING = "possible_clock_jump"
"""The `ProblemReported.finding` for an HA loop that took so long that the later times of its node might be wrong."""
WRITE_LOST_FINDING = "write_lost"
"""The `finding` of the `ProblemReported` event for a captured write that didn't reach the other nodes."""
RUNNING_COROSYNC_FINDINGS = ("stranger_refused", "message_never_arrived")
"""The `finding` of each `ProblemReported` event whose lines only a running corosync on the event's node writes."""
PLANNED_STOP_FINDING = "node_left_in_order"
"""The `finding` of the `ProblemReported` event that says that a recorded node was stopped on purpose."""


class ClusterData:
    """What is known about the cluster at one point in time.

    This class has the fields and the queries. To fill them from events, use the subclass `ClusterState`.

    Attributes:
        time_ns: The virtual time of the last event.
        event_id: The ID of the last event, or -1 before the first event.
        run: The settings of the run, or None before the first event.
        is_simulated: Whether the events come from a simulation. Unlike a recording, a simulation shows everything.
        is_from_logs: Whether the state was read from logs alone, which show neither the token nor the messages.
        are_timeouts_assumed: Whether the recording doesn't state the timeouts in `run`.
        missing_rules: The rules that the simulation runs without, by their names in `totem.config.Rules`.
        nodes: The state of each node, by node ID.
        spans: The states that the parts of the cluster have reported so far.
        token: The position of the token that moved last.
        tokens: The position of each ring's token. A partitioned cluster has several rings.
        visit: The most recent token visit, or None.
        links: The latest change of each link that was ever changed, by (source node ID, target node ID).
        host_links: The latest change of each knet link, by (node ID, peer's node ID, link number).
        packets_in_flight: Packets that haven't arrived yet, by (ID of the sending event, target node ID).
        deliveries: What each node has delivered, in its own order.
        files: The files on each node, and the user's writes that are stored or lost.
        guests: The HA-managed guests, by service ID, such as `vm:130`.
        gap_event: The latest `CaptureGap` event with a known length, or None.
        has_manual_cut: Whether the user has cut links since the last repair. A temporary outage can hide that cut.
        has_stranded_write: Whether a recording has shown a write that didn't reach the other nodes.
        last_intervention: The latest `Intervened` event, or None if there was none.
    """

    def __init__(self) -> None:  # noqa: PLR0915
        self.time_ns = 0
        self.event_id = -1
        self.run: ev.RunStarted | None = None
        self.is_simulated = self.is_from_logs = False
        self.are_timeouts_assumed = self.has_manual_cut = False
        self.missing_rules: tuple[str, ...] = ()
        self.nodes: dict[int, NodeSnapshot] = {}
        self.spans = SpanLog()
        self.token = TokenPosition()
        self.tokens: dict[totem.RingId, TokenPosition] = {}
        self.visit: TokenVisit | None = None
        self.links: dict[tuple[int, int], ev.LinkChanged] = {}
        self.links_changed_ns = 0
        """The virtual time at which a link was last cut or restored, or the QDevice's connections changed."""
        self.link_restored_ns = -1
        """The virtual time at which a cut link between two nodes was last restored, or -1 if none was."""
        self.flapping_until_ns: dict[int, int] = {}
        """The virtual time at which each simulated NIC stops flapping, by node ID."""
        self.switch_down_until_ns: dict[int, int] = {}
        """The virtual time at which each simulated switch port works again, by node ID, or 0 for the whole switch."""
        self.outage_lengths_ns: dict[int, int] = {}
        """How long each flapping NIC or failed switch stays down, by the ID of its `Intervened` event."""
        self.cut_lengths_ns: dict[tuple[int, int], int] = {}
        """How long the latest cut of each link is scheduled to last, or 0 if it has no scheduled end."""
        self.is_script_modified = False
        """Whether the run has both scripted and user interventions."""
        self.sync_hang_ns: int | None = None
        """The virtual time of the latest membership in a log that never finishes synchronizing, if there is one."""
        self.ha_stack = "armed"
        """`disarming` or `disarmed` if HA is known to be in that state, and otherwise `armed`."""
        self.is_ha_overridden = False
        """Whether ha-manager was run or a service was restarted. Either can take effect much later, without notice."""
        self.qdevice: ev.QnetdConnectionsChanged | None = None
        """The latest status of the QDevice, or None if the cluster has no QDevice."""
        self.granted_qdevice_votes = 0
        """The number of votes that the QDevice last granted to a node, or 0 if it hasn't granted any."""
        self.host_links: dict[tuple[int, int, int], ev.Event] = {}
        self.best_links: dict[tuple[int, int], int] = {}
        """The number of the knet link that carries the traffic, by (node, host)."""
        self.packets_in_flight: dict[tuple[int, int], InFlightPacket] = {}
        self.joins: dict[int, wire.Join] = {}
        """The most recent join messages, by the ID of the event that sent them."""
        self.queued_joins: dict[tuple[int, int], wire.Join] = {}
        """The join messages that wait in a socket, with the same keys as `packets_in_flight`."""
        self.file_syncs: dict[totem.RingId, FileSync] = {}
        """The latest synchronization of /etc/pve in each ring."""
        self.write_tracker = WriteTracker()
        self.multicasts = MulticastTracker()
        self.deliveries = DeliveryLog()
        self.has_uninferred_deliveries = False
        """In a capture, whether a node isn't known to have the latest multicast yet."""
        self.latest_membership: totem.MembershipInstalled | None = None
        self.files = FileTracker()
        self.guests: dict[str, GuestSnapshot] = {}
        self.created_guests: tuple[str, ...] = ()
        """The service IDs of the guests that the user has tried to create. Use `guest_recovery.list_node_guests`."""
        self.last_event: ev.Event | None = None
        self.last_notable_event: ev.Event | None = None
        """In logs, the latest event that isn't merely a log line or a routine report."""
        self.gap_event: ev.Event | None = None
        self.silence_event: ev.Event | None = None
        """In a recording, the `NodeSilent` event that shows where the token stopped. A new membership clears it."""
        self.has_stranded_write = False
        self.last_intervention: ev.Event | None = None
        self.refused_command: ev.Event | None = None
        """The `ToolAnswered` event if a command has failed since the latest intervention, or else None."""

    @property
    def last_intervention_ns(self) -> int:
        """The virtual time of the latest intervention, or -1 if there was none."""
        return -1 if self.last_intervention is None else self.last_intervention.time_ns

    def find_scripted_cause(self, event: ev.Event) -> ev.Event | None:
        """Return the latest intervention if the scenario scripted it and `event` is its immediate effect, else None."""
        cause = self.last_intervention
        if cause is None or (cause.id, cause.time_ns) != (event.cause, event.time_ns):
            return None
        return cause if isinstance(cause.body, ev.Intervened) and cause.body.is_scripted else None

    @property
    def cut_links(self) -> dict[tuple[int, int], ev.LinkChanged]:
        """The latest change of each link that is cut or loses packets, by (source node ID, target node ID).

        Links to and from the QDevice are left out.
        """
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
    def has_pmxcfs(self) -> bool:
        """Whether the nodes are known to have /etc/pve. The nodes of other stacks, such as Pacemaker, don't."""
        return self.run is None or self.run.has_pmxcfs

    @property
    def has_times(self) -> bool:
        """Whether the times of the events mean anything. A log without timestamps has only the order of its lines."""
        return not self.is_from_logs or bool(self.run and self.run.epoch_ns)

    @property
    def write_step(self) -> WriteStageRecord | None:
        """The stage that a write reached with the latest event, or None if that event didn't advance a write."""
        step = self.write_tracker.last_step
        return step if step is not None and step.event_id == self.event_id else None

    @property
    def writes(self) -> dict[int, WriteProgress]:
        """The writes to /etc/pve that the user or the scenario has started, by their number, which counts from 1."""
        return self.write_tracker.writes

    def is_corosync_reporting(self, nodeid: int) -> bool:
        """Return whether a node's own reports, such as about links or quorum, show that its corosync is running."""
        node = self.nodes[nodeid]
        has_reported = node.quorate is not None or bool(node.corosync_finding)
        has_reported = has_reported or any(key[0] == nodeid for key in (*self.host_links, *self.links))
        return has_reported and node.state_text not in (REMOVED, LEFT_CLEANLY)

    def is_membership_current(self, ring_id: totem.RingId) -> bool:
        """Return whether a membership is known to last. A recording must still show one of its members in it."""
        return self.is_simulated or any(
            node.ring_id == ring_id and node.state == "OPERATIONAL" for node in self.nodes.values()
        )

    def might_be_member(self, peer: int, nodeid: int) -> bool:
        """Return whether `peer` is in a node's membership, or logs show neither that membership nor its absence."""
        node, other = self.nodes[nodeid], self.nodes.get(peer)
        is_unknown = self.is_from_logs and not (node.state or node.state_text)
        return peer in node.members or (is_unknown and other is not None and not other.state_text)

    def find_file_sync(self, nodeid: int, now_ns: int) -> FileSync | None:
        """Return the synchronization of /etc/pve in which a node takes part, or None if there is nothing to catch up.

        A synchronization also counts for a moment after its end, because it is often over within a millisecond.
        """
        node = self.nodes[nodeid]
        sync = self.file_syncs.get(node.ring_id) if node.ring_id and node.state == "OPERATIONAL" else None
        if sync is None or nodeid not in sync.participants or 0 <= sync.finished_ns < now_ns - RECENT_SYNC_NS:
            return None
        if self.is_simulated and not all(self.nodes[each].pmxcfs_alive for each in sync.participants):
            return None
        return sync if sync.has_differences else None

    def get_or_add_node(self, event: ev.Event) -> NodeSnapshot:
        """Return the node on which an event happened, adding the node if it is new."""
        node = self.nodes.get(event.node)
        if node is None:  # A recording can mention a node that its `RunStarted` event doesn't list.
            info = ev.NodeInfo(event.node, f"node{event.node}")
            node = self.nodes[event.node] = NodeSnapshot(info, self.get_initial_token_ms())
        return node

    def get_initial_token_ms(self) -> int:
        """Return the token timeout with which a new node starts, or 0 if it is unknown."""
        return self.run.timeouts_ms.get("token", 0) if self.run else 0

    def move_token(self, position: TokenPosition) -> None:
        """Set `token` to a new position, and also the entry in `tokens` for the ring of `position.node`, if any."""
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

    def get_timeout_ms(self, nodeid: int, key: str) -> int:
        """Return the timeout that is in effect on a node, or 0 if it is unknown or only assumed.

        `key` is the name of the timeout in corosync.conf, such as `token` or `consensus`.
        """
        if self.are_timeouts_assumed:
            return 0
        node = self.nodes.get(nodeid)
        node_timeouts_ms = node.own_timeouts_ms if node is not None else {}
        return (node_timeouts_ms or (self.run.timeouts_ms if self.run is not None else {})).get(key, 0)

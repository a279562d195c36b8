"""The fields and queries of the cluster state. `totemviz.model.state.cluster` populates the fields from events.

The events come from a simulation or from a *recording* of a real cluster, which consists of logs or packet captures.
"""

from dataclasses import dataclass, field
from itertools import takewhile

from totemviz.events import events as ev
from totemviz.model.spans.spans import SpanLog
from totemviz.model.state.records.databases import DatabaseTracker
from totemviz.model.state.records.deliveries import DeliveryLog, Message
from totemviz.model.state.records.experiment import Experiment
from totemviz.model.state.records.file_sync import RECENT_SYNC_NS, FileSync
from totemviz.model.state.records.files import FileTracker
from totemviz.model.state.records.guest import GuestSnapshot
from totemviz.model.state.records.multicasts import MulticastTracker
from totemviz.model.state.records.node import FORMING_STATES, NodeSnapshot
from totemviz.model.state.records.retransmissions import RetransmissionSeries
from totemviz.model.state.records.token import InFlightPacket, TokenPosition, TokenVisit
from totemviz.model.state.records.write_tracker import WriteTracker
from totemviz.model.state.records.writes import WriteProgress, WriteStageRecord
from totemviz.protocols.corosync.vote_table import QDEVICE_NODEID
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import TOTEM_KEYS, ProtocolRule
from totemviz.protocols.totem.states import OPERATIONAL


@dataclass(eq=False, repr=False)
class ClusterData:
    """What is known about the cluster at one point in time.

    This class has the fields and the queries. To fill them from events, use the subclass `ClusterState`.
    """

    # The run

    last_event: ev.Event | None = None
    event_id: int = -1
    """The ID of the last event, or -1 before the first one."""
    time_ns: int = 0
    """The virtual time of the last event."""
    run: ev.RunStarted | None = None
    """The settings of the run."""
    epoch_ns: int = 0
    """The Unix time at the start of the run, or 0 if the run has no date."""
    has_pmxcfs: bool = True
    """Whether the nodes are known to have /etc/pve. The nodes of other stacks, such as Pacemaker, don't."""
    is_article_model: bool = False
    """Whether the run uses the `article` host model, in which every commit's fsync blocks pmxcfs and corosync."""
    filesystems: dict[int, ev.FileSystem] = field(default_factory=lambda: {ev.WORLD: ev.FileSystem.EXT4})
    """The file systems of a simulation by node ID, with the default under `ev.WORLD`. Use `get_filesystem`."""
    is_simulated: bool = False
    is_recorded: bool = False
    """Whether the events come from logs or captures instead of a simulation."""
    is_from_logs: bool = False
    """Whether the state was read from logs alone, which show neither the token nor the messages."""
    are_timeouts_assumed: bool = False
    """Whether the recording doesn't state the timeouts in `run`."""
    longest_stall_ns: int = 0
    """The longest token stall that a captured ring has recovered from, or 0 if there was none."""
    earlier_stall_ns: int = 0
    """The value of `longest_stall_ns` before the latest stall."""
    not_modeled: tuple[str, ...] = ()
    """The settings and changes that the simulation has ignored so far."""
    missing_rules: tuple[ProtocolRule, ...] = ()
    """The rules that the simulation runs without, by their names in `totem.config.Rules`."""
    last_intervention: ev.Event | None = None
    is_script_modified: bool = False
    """Whether the run has both scripted and user interventions."""

    # Experiments

    experiment: Experiment | None = None
    """The experiment in progress as of the last event, or None."""
    ended_experiments: tuple[Experiment, ...] = ()
    retransmissions: RetransmissionSeries | None = None
    """The retransmissions of background messages since the latest action of the experiment, or None."""
    next_check_ns: int = 0
    """The time of the next check for the end of the experiment."""
    latest_write_ns: int = 0
    """How long the latest successful write to /etc/pve took, including HA's own writes."""

    # The parts of the cluster

    nodes: dict[int, NodeSnapshot] = field(default_factory=dict)
    guests: dict[str, GuestSnapshot] = field(default_factory=dict)
    """The guests, by service ID, such as `vm:130`."""
    qdevice: ev.QnetdConnectionsChanged | None = None
    """The latest status of the QNetd host, or None if the cluster has no QDevice."""
    spans: SpanLog = field(default_factory=SpanLog)
    """The states that the components, such as disks and daemons, have reported so far, with their durations."""
    long_timeouts_ms: dict[int, int] = field(default_factory=dict)
    """The sum of the token and consensus timeouts, by the ID of each watchdog expiry that they might have caused."""

    # The network

    links: dict[tuple[int, int], ev.LinkChanged] = field(default_factory=dict)
    """The latest change of each link that was ever changed, by (source node ID, target node ID)."""
    longest_round_trip_ns: int = 0
    """The longest round trip that the simulated links between two nodes have had, including their jitter."""
    host_links: dict[tuple[int, int, int], ev.Event] = field(default_factory=dict)
    """The latest change of each knet link, by (node ID, peer's node ID, link number)."""
    best_links: dict[tuple[int, int], int] = field(default_factory=dict)
    """The number of the knet link that carries the traffic, by (node ID, peer's node ID)."""
    packets_in_flight: dict[tuple[int, int], InFlightPacket] = field(default_factory=dict)
    """The packets that haven't arrived yet, by (ID of the sending event, target node ID)."""
    joins: dict[int, wire.Join] = field(default_factory=dict)
    """The most recent join messages, by the ID of the event that sent them."""
    queued_joins: dict[tuple[int, int], wire.Join] = field(default_factory=dict)
    """The join messages that wait in a socket, with the same keys as `packets_in_flight`."""

    # The token and the messages

    token: TokenPosition = field(default_factory=TokenPosition)
    """The position of the token that moved last."""
    tokens: dict[totem.RingId, TokenPosition] = field(default_factory=dict)
    """The position of each ring's token. A partitioned cluster has several rings."""
    visit: TokenVisit | None = None
    """The most recent token visit."""
    multicasts: MulticastTracker = field(default_factory=MulticastTracker)
    deliveries: DeliveryLog = field(default_factory=DeliveryLog)
    has_uninferred_deliveries: bool = False
    """In a capture, whether a node isn't known to have the latest multicast yet."""
    last_inference_id: int | None = None
    """The ID of the last event from which deliveries were inferred."""
    last_inferred_deliveries: tuple[tuple[int, Message], ...] = ()
    """The (node ID, message) pairs that were inferred from that event."""
    latest_membership: totem.MembershipInstalled | None = None
    new_memberships: dict[totem.RingId, totem.MembershipInstalled] = field(default_factory=dict)
    """The first report of each membership that has formed during a recording."""
    formed_rings: dict[totem.RingId, int] = field(default_factory=dict)
    """For each recorded ring, the ID of the first event after which no member was known to still be forming it."""

    # The files

    write_tracker: WriteTracker = field(default_factory=WriteTracker)
    files: FileTracker = field(default_factory=FileTracker)
    databases: DatabaseTracker = field(default_factory=DatabaseTracker)
    file_syncs: dict[totem.RingId, FileSync] = field(default_factory=dict)
    """The latest synchronization of /etc/pve in each ring."""

    @property
    def last_action(self) -> ev.Intervened | None:
        """The body of `last_intervention`."""
        body = self.last_intervention.body if self.last_intervention else None
        return body if isinstance(body, ev.Intervened) else None

    @property
    def last_intervention_ns(self) -> int:
        """The virtual time of the latest intervention, or -1 if there was none."""
        return -1 if self.last_intervention is None else self.last_intervention.time_ns

    @property
    def cut_links(self) -> dict[tuple[int, int], ev.LinkChanged]:
        """The latest change of each link that is cut or loses packets, by (source node ID, target node ID).

        Links to and from the QDevice are left out.
        """
        faulty = {pair: link for pair, link in self.links.items() if link.cut or link.loss_percent}
        return {pair: link for pair, link in faulty.items() if QDEVICE_NODEID not in pair}

    @property
    def current_token(self) -> totem.TokenReceived | totem.TokenPassed | None:
        """The latest observation of the token that moved last, with its seq, aru, and other fields.

        This is None if there is no token or none was seen.
        """
        if self.visit is None or self.token.status == "none":
            return None
        return self.visit.passed or self.visit.received

    @property
    def sorted_nodes(self) -> list[NodeSnapshot]:
        """All nodes, sorted by node ID."""
        return [node for _, node in sorted(self.nodes.items())]

    @property
    def node_infos(self) -> list[ev.NodeInfo]:
        """The descriptions of all nodes, sorted by node ID."""
        return [node.info for node in self.sorted_nodes]

    @property
    def has_times(self) -> bool:
        """Whether the times of the events mean anything. A log without timestamps has only the order of its lines."""
        return not self.is_from_logs or bool(self.epoch_ns)

    @property
    def write_step(self) -> WriteStageRecord | None:
        """The stage that a write reached with the latest event, or None if that event didn't advance a write."""
        step = self.write_tracker.last_step
        return step if step is not None and step.event_id == self.event_id else None

    @property
    def inferred_deliveries(self) -> tuple[tuple[int, Message], ...]:
        """A (node ID, message) pair for each delivery that was inferred from the latest event of a capture."""
        return self.last_inferred_deliveries if self.last_inference_id == self.event_id else ()

    @property
    def writes(self) -> dict[int, WriteProgress]:
        """The writes to /etc/pve that the user or the scenario has started, by their number, which counts from 1."""
        return self.write_tracker.writes

    def find_file_sync(self, nodeid: int, now_ns: int) -> FileSync | None:
        """Return the synchronization of /etc/pve that involves a node, or None if there is none or no files differ.

        A synchronization often takes less than a millisecond, so it is still returned for `RECENT_SYNC_NS` after it
        ends, unless another action has occurred since then.
        """
        node = self.nodes[nodeid]
        if node.ring_id is None or node.state != OPERATIONAL:
            return None
        sync = self.file_syncs.get(node.ring_id)
        if sync is None or nodeid not in sync.participants:
            return None
        shown_since_ns = max(now_ns - RECENT_SYNC_NS, self.last_intervention_ns)
        if sync.is_finished and sync.finished_ns < shown_since_ns:
            return None
        if self.is_simulated and not all(self.nodes[member].pmxcfs_alive for member in sync.participants):
            return None
        return sync if sync.has_differences else None

    def find_resync(self, now_ns: int) -> FileSync | None:
        """Return the first result of `find_file_sync` for any node."""
        syncs = (self.find_file_sync(nodeid, now_ns) for nodeid in self.nodes)
        return next(filter(None, syncs), None)

    def syncs_every_commit(self, nodeid: int) -> bool:
        """Return whether each commit is durable on a node, as in the article model."""
        return self.is_article_model and not self.nodes[nodeid].ignores_fsync

    def list_ring_peers(self, nodeid: int) -> list[NodeSnapshot]:
        """Return the other known nodes in a node's `ring_members`."""
        members = self.nodes[nodeid].ring_members
        return [self.nodes[member] for member in members if member != nodeid and member in self.nodes]

    def is_phase_complete(self, nodeid: int) -> bool:
        """Return whether no other member of a node's new ring is known to be in an earlier phase than the node.

        The phases are gather, commit, recovery, and operational. The result is false in the gather state, and for a
        node that is alone in its ring.
        """
        node = self.nodes[nodeid]
        earlier_phases = list(takewhile(lambda phase: phase != node.state, FORMING_STATES))
        others = self.list_ring_peers(nodeid)
        if any(other.has_later_ring_than(node) for other in others):
            return False  # A member has already left this ring.
        return bool(others) and not any(other.state in earlier_phases for other in others)

    def get_or_add_node(self, event: ev.Event) -> NodeSnapshot:
        """Return the node on which an event happened, adding the node if it is new."""
        node = self.nodes.get(event.node)
        if node is None:  # A recording can mention a node that its `RunStarted` event doesn't list.
            node = self.add_node(ev.NodeInfo(event.node, f"node{event.node}"))
        return node

    def add_node(self, info: ev.NodeInfo) -> NodeSnapshot:
        """Add a node with the cluster's token timeout, and return it."""
        token_ms = self.run.timeouts_ms.get("token", 0) if self.run else 0
        self.nodes[info.nodeid] = NodeSnapshot(info, token_ms, disk=info.disk)
        return self.nodes[info.nodeid]

    def clear_token(self) -> None:
        """Record that the token that moved last no longer exists, or that a recording no longer shows it."""
        self.token = TokenPosition(since_ns=self.time_ns)

    def move_token(self, position: TokenPosition) -> None:
        """Set `token` to a new position, and also the entry in `tokens` for the ring of `position.node`, if any."""
        self.token = position
        node = self.nodes.get(position.node)
        if node is not None and node.ring_id is not None:
            self.tokens[node.ring_id] = position

    def get_limit(self, key: str) -> int:
        """Return a Totem limit, such as `window_size`, or its default if the run doesn't specify it."""
        limits = self.run.limits if self.run is not None else {}
        return limits.get(key, TOTEM_KEYS[key].default or 0)

    def get_filesystem(self, nodeid: int) -> ev.FileSystem:
        """Return the file system of a simulated node's system disk."""
        return self.filesystems.get(nodeid, self.filesystems[ev.WORLD])

    def get_timeout_ms(self, nodeid: int, key: str) -> int:
        """Return the timeout that is in effect on a node, or 0 if it is unknown or only assumed.

        `key` is the name of the timeout in corosync.conf, such as `token` or `consensus`.
        """
        if self.are_timeouts_assumed:
            return 0
        node = self.nodes.get(nodeid)
        if node is not None and node.own_timeouts_ms:
            return node.own_timeouts_ms.get(key, 0)
        return self.run.timeouts_ms.get(key, 0) if self.run is not None else 0

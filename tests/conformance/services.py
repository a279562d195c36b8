"""Comparison of our corosync services with the messages that a recorded node sent.

Our daemon receives the configuration changes and messages that the node's ring delivered, in order. Its clients join,
leave, and send when the real clients did. Its sync, CPG, votequorum, and cmap messages must then match the real ones
byte for byte, except for uninitialized padding and the memory address of a connection.

Periods that the capture doesn't show aren't compared. In a single-node knet ring, the daemon receives only its own
messages. A process that started before the capture is placed in the first ring with all its members, and its clients
are taken from the next joinlist.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec

from tests.conformance.delivery_order import DaemonHistory, collect_daemon_histories
from tests.conformance.recorded_daemon import CURRENT_QUIRKS, MAX_SYNC_TOKENS, RecordedDaemon, apply_quirks, build_conf
from totemviz.events.events import RunStarted
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.cmap_config_version import CONFIG_VERSION
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.protocols.corosync.vote_table import NodeFlag
from totemviz.protocols.corosync.wire import (
    CmapMcast,
    CpgMcast,
    CryptoReconfig,
    DownList,
    JoinList,
    NodeInfoMessage,
    OpaqueMessage,
    ProcJoin,
    ProcLeave,
    QdeviceExtraInfo,
    QdeviceRegister,
    ReloadConfig,
    ServiceMessage,
    ShutdownMessage,
    SyncBarrier,
    SyncServiceBuild,
    VotequorumReconfigure,
    decode_message,
)
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import ConfigurationChange, DeliverPacket, Output, RingId, TokenSent
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.totempg import PacketError, Reassembler

LEAVE_REASON_REQUESTED = 2
"""The reason code of a procleave that the client requested."""

OPERATOR_MESSAGES = (ShutdownMessage, ReloadConfig, CryptoReconfig, VotequorumReconfigure)
"""The messages that a daemon sends only because of an operator's command or configuration change."""


class ServiceDifference(msgspec.Struct, frozen=True):
    """A service message of the real node that ours didn't match, with its position and both contents."""

    ring_id: str
    seq: int
    type: str
    expected: str
    got: str


class ServiceCount(msgspec.Struct):
    """The number of messages of one type that the real node sent, and how many of them we matched."""

    total: int = 0
    matched: int = 0


class ServiceResult(msgspec.Struct):
    """The result of the service comparison for one node.

    The counts exclude operator commands, messages in a ring that formed before the capture, and messages from clients
    whose join wasn't captured.
    """

    total: int = 0
    matched: int = 0
    by_type: dict[str, ServiceCount] = msgspec.field(default_factory=dict)
    mismatches: list[ServiceDifference] = msgspec.field(default_factory=list)


def shadow_services(
    timeline: Timeline, nodeid: int, confs: Sequence[CorosyncConf] = (), quirks: Quirks = CURRENT_QUIRKS
) -> ServiceResult:
    """Replay node `nodeid` of a recorded timeline through our services, and compare the messages.

    `confs` holds the initial corosync.conf and the one after each reload. By default, the nodes, votes, and
    config_version are derived from the messages. `quirks` has the bugs of the recorded version.
    """
    result = ServiceResult()
    files = deque(apply_quirks(conf, quirks) for conf in confs)

    def next_conf() -> CorosyncConf:
        if len(files) > 1:
            files.popleft()
        return files[0]

    started = timeline[0].body
    if not isinstance(started, RunStarted):
        return result
    nodeids = [node.nodeid for node in started.nodes]
    for history in collect_daemon_histories(timeline, nodeid):
        if files:
            ServicesShadow(nodeid, files[0], history, result, next_conf).play()
        elif (derived_conf := _derive_conf(history, nodeid, nodeids)) is not None:
            ServicesShadow(nodeid, apply_quirks(derived_conf, quirks), history, result).play()
    return result


class ServicesShadow:
    """A replay of one corosync process through our services."""

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        history: DaemonHistory,
        result: ServiceResult,
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self._nodeid = nodeid
        self._life = history
        self._result = result
        self._daemon = RecordedDaemon(nodeid, conf, self._listen, read_conf)
        self._clients: dict[tuple[int, bytes], int] = {}
        self._is_ring_unobserved = False
        self._last_delivered_seq = 0
        self._daemon.start()

    def play(self) -> None:
        """Replay the process from its first ring to its last message."""
        first = True
        for step in self._life.iter_ring_outputs():
            if isinstance(step, DeliverPacket):
                self._handle_packet(step)
                continue
            if step.transitional:
                self._pass_token(U32_MASK)
                if self._is_ring_unobserved:
                    self._reconcile_clients(step.ring_id)
            else:
                alone = step.members == (self._nodeid,)
                predates_capture = first and self._predates_ring(step.ring_id, alone)
                silent = alone and 1 not in self._life.mcasts.get(step.ring_id, {})
                self._is_ring_unobserved = predates_capture or (silent and not self._has_deferred_sync(step.ring_id))
                first = False
                self._last_delivered_seq = 0
            self._push(step)
            if self._is_ring_unobserved and not step.transitional:
                self._loop_back(step.members)

    def _handle_packet(self, delivery: DeliverPacket) -> None:
        self._pass_token(delivery.seq)
        self._last_delivered_seq = delivery.seq
        for message in self._daemon.unpack_messages(delivery):
            if self._is_ring_unobserved:
                continue
            if delivery.source == self._nodeid:
                self._compare(delivery, message)
            self._push(DeliverPacket(delivery.ring_id, delivery.seq, delivery.source, message))

    def _pass_token(self, until: int) -> None:
        """Signal a token pass if the real node passed the token between the last delivery and `until`."""
        if self._life.has_passed_token_between(self._daemon.ring_id, self._last_delivered_seq, until):
            self._daemon.feed(TokenSent())

    def _compare(self, delivery: DeliverPacket, message: bytes) -> None:
        """Reproduce the client action behind a real message, and check that our daemon sends the message too."""
        body = _decode(message)
        if not self._replay_client_action(body):
            return
        kind = str(body.__struct_config__.tag)
        count = self._result.by_type.setdefault(kind, ServiceCount())
        count.total += 1
        self._result.total += 1
        expected = normalize_message(body)
        for _ in range(MAX_SYNC_TOKENS):
            sent = [normalize_message(_decode(ours)) for ours in self._daemon.sent]
            if expected in sent:
                del self._daemon.sent[sent.index(expected)]
                count.matched += 1
                self._result.matched += 1
                return
            if not self._daemon.is_synchronizing:
                break
            self._daemon.feed(TokenSent())
        similar = [index for index, ours in enumerate(sent) if type(ours) is type(expected)]
        got = repr(sent[similar[0]]) if similar else "nothing"
        if similar:
            del self._daemon.sent[similar[0]]
        position = str(delivery.ring_id), delivery.seq, kind
        self._result.mismatches.append(ServiceDifference(*position, repr(expected), got))

    # Clients

    def _replay_client_action(self, body: ServiceMessage) -> bool:
        """Perform the client action that a message implies. Return False for operators and unknown clients."""
        cpg = self._daemon.cpg
        if isinstance(body, OPERATOR_MESSAGES):
            return False
        if isinstance(body, QdeviceRegister):
            if body.operation and not self._daemon.device.registered and not self._daemon.is_synchronizing:
                self._daemon.device.register(body.name.partition(b"\0")[0].decode("latin-1"))
        elif isinstance(body, QdeviceExtraInfo) and not body.extra_info:
            self._daemon.device.unregister()
        elif isinstance(body, NodeInfoMessage) and body.nodeid == self._nodeid:
            self._poll(body.flags)
        elif isinstance(body, SyncBarrier) and self._daemon.is_synchronizing and self._daemon.device.waiting_for_poll:
            self._daemon.device.poll(bool(self._daemon.flags & NodeFlag.QDEVICE_CAST_VOTE))
        elif isinstance(body, ProcJoin):
            self._join(body.pid, body.group)
        elif isinstance(body, ProcLeave | CpgMcast):
            client = self._clients.get((body.pid, body.group))
            if client is None or client not in cpg.connections:
                return False
            if isinstance(body, CpgMcast):
                cpg.mcast(client, body.payload)
            elif body.reason == LEAVE_REASON_REQUESTED:
                cpg.leave(client)
            else:
                cpg.disconnect(client)
        return True

    def _poll(self, flags: int) -> None:
        """Make the QDevice poll or time out, so that our node flags match the recorded ones."""
        qdevice_flags = NodeFlag.QDEVICE_ALIVE | NodeFlag.QDEVICE_CAST_VOTE
        if not self._daemon.device.registered or not (flags ^ self._daemon.flags) & qdevice_flags:
            return
        if flags & NodeFlag.QDEVICE_ALIVE:
            self._daemon.device.poll(bool(flags & NodeFlag.QDEVICE_CAST_VOTE))
        else:
            self._daemon.device.expire()

    def _join(self, pid: int, group: bytes) -> None:
        cpg = self._daemon.cpg
        before = self._clients.get((pid, group))
        if before in cpg.connections:  # The client left earlier, and its connection was closed.
            cpg.connections.pop(before)
        self._clients[pid, group] = self._daemon.join(pid, group)

    def _reconcile_clients(self, ring_id: RingId) -> None:
        """Add and remove clients whose joins and leaves weren't captured, using the new ring's joinlist."""
        listed = self._find_join_list(ring_id)
        if listed is None:
            return
        for pid, group in [known for known in self._clients if known not in listed]:
            client = self._clients.pop((pid, group))
            if client in self._daemon.cpg.connections:
                self._daemon.cpg.disconnect(client)
        for pid, group in listed:
            if (pid, group) not in self._clients:
                self._join(pid, group)
        self._loop_back((self._nodeid,))

    def _find_join_list(self, ring_id: RingId) -> list[tuple[int, bytes]] | None:
        """Return the (pid, group) pairs that the node listed in a ring, or None if it never synchronized."""
        clients: list[tuple[int, bytes]] | None = None
        for body in iter_sent_messages(self._life, ring_id, self._nodeid):
            if isinstance(body, SyncServiceBuild):
                clients = []
            elif isinstance(body, JoinList) and clients is not None:
                return [(entry.pid, entry.group) for entry in body.entries]
        return clients

    def _has_deferred_sync(self, ring_id: RingId) -> bool:
        """Return whether a ring's synchronization messages were still queued when the ring ended."""
        builds = (
            body
            for other in self._life.mcasts
            if other != ring_id
            for body in iter_sent_messages(self._life, other, self._nodeid)
            if isinstance(body, SyncServiceBuild)
        )
        return any(build.ring_id == ring_id for build in builds)

    def _predates_ring(self, ring_id: RingId, alone: bool) -> bool:
        """Return whether the daemon was already running before its first known ring."""
        own = iter_sent_messages(self._life, ring_id, self._nodeid)
        remembered = [body.old_members for body in own if isinstance(body, DownList)]
        return any(remembered) if remembered else not (alone or self._life.is_start_captured)

    # The daemon

    def _listen(self, output: Output) -> None:
        """Handle an output of the daemon. Subclasses override this to attach clients."""

    def _push(self, step: ConfigurationChange | DeliverPacket) -> None:
        """Pass a ring output to the daemon. If the node's tokens weren't captured, also pass a token."""
        self._daemon.feed(step)
        if not self._life.passed.get(self._daemon.ring_id):
            self._daemon.feed(TokenSent())

    def _loop_back(self, members: Iterable[int]) -> None:
        """Simulate an unrecorded period by delivering the daemon's messages as if every member sent them."""
        for _ in range(100 * MAX_SYNC_TOKENS):
            if not self._daemon.sent and not self._daemon.is_synchronizing:
                return
            sent = self._daemon.sent[:]
            self._daemon.sent.clear()
            for message in sent:
                for source in members:
                    echo = message if source == self._nodeid else _rewrite_sender(source, self._nodeid, message)
                    self._daemon.feed(DeliverPacket(self._daemon.ring_id, 0, source, echo))
            self._daemon.feed(TokenSent())


def normalize_message(body: ServiceMessage) -> ServiceMessage:
    """Clear the undetermined parts of a message: a connection address, and bytes after a name's NUL."""
    if isinstance(body, QdeviceRegister):
        return msgspec.structs.replace(body, name=body.name.partition(b"\0")[0])
    return msgspec.structs.replace(body, source=(body.source[0], 0)) if isinstance(body, CpgMcast) else body


def _decode(message: bytes) -> ServiceMessage:
    try:
        return decode_message(message)[1]
    except ValueError:
        return OpaqueMessage(message)


def _rewrite_sender(source: int, nodeid: int, message: bytes) -> bytes:
    """Return this node's message as `source` would have sent it. Only `NodeInfoMessage` names its sender."""
    header_size = len(message) - len(_decode(message).encode())
    body = _decode(message)
    if isinstance(body, NodeInfoMessage) and body.nodeid == nodeid:
        body = msgspec.structs.replace(body, nodeid=source)
    return message[:header_size] + body.encode()


def iter_sent_messages(history: DaemonHistory, ring_id: RingId, nodeid: int) -> Iterator[ServiceMessage]:
    """Yield the service messages that a node sent in a ring, in order."""
    packets = Reassembler()
    for _, mcast in sorted(history.mcasts.get(ring_id, {}).items()):
        if mcast.system_from == nodeid:
            try:
                messages = packets.receive(nodeid, mcast.payload)
            except PacketError:
                continue
            yield from map(_decode, messages)


def _derive_conf(history: DaemonHistory, nodeid: int, nodeids: list[int]) -> CorosyncConf | None:
    """Build a corosync.conf from the recorded votes and version, or return None if it is invalid."""
    votes: dict[int, int] = {}
    version = 0
    for ring_id in history.mcasts:
        for source in nodeids:
            for body in iter_sent_messages(history, ring_id, source):
                if isinstance(body, NodeInfoMessage) and body.nodeid == source:
                    votes.setdefault(source, body.votes)
                elif isinstance(body, CmapMcast) and source == nodeid:
                    version = next(
                        (int.from_bytes(item.value, "little") for item in body.items if item.key == CONFIG_VERSION), 0
                    )
    try:
        return build_conf(nodeids, votes, version)
    except ConfError:
        return None

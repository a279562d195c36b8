"""Shadowing the services: our daemon above a recorded ring, compared with what the real one sent through it.

The daemon is told the configurations and messages that the node's ring delivered, in their order (``order``);
its clients join, leave and send when the recorded node's did. What it sends then, sync, CPG, votequorum and cmap alike,
must be what the real node sent, byte for byte. Left out: bytes in gaps that nobody initialised, and the address of a
connection in the daemon's memory.

Where the capture is silent, so is the comparison: in a ring of one on knet the daemon hears itself; of a life that was
going on when the capture began, it is put into the first ring, with everybody there; its clients are those that the
next joinlist names.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec

from tests.conformance.daemon import TOKENS, RecordedDaemon, recorded_conf
from tests.conformance.order import DaemonLife, daemon_lives
from totemviz.corosync.cmap import CONFIG_VERSION
from totemviz.corosync.conf import ConfError, CorosyncConf
from totemviz.corosync.vote_table import NodeFlag
from totemviz.corosync.wire import (
    Barrier,
    CmapMcast,
    CpgMcast,
    CryptoReconfig,
    DownList,
    JoinList,
    NodeInfo,
    Opaque,
    ProcJoin,
    ProcLeave,
    QdeviceRegister,
    Reconfigure,
    ReloadConfig,
    ServiceBuild,
    ServiceMessage,
    Shutdown,
    decode_message,
)
from totemviz.totem.effects import ConfigurationChange, Deliver, Output, RingId, TokenSent
from totemviz.totem.seq import U32
from totemviz.totem.totempg import PacketError, Reassembler
from totemviz.trace.events import RunStarted
from totemviz.trace.timeline import Timeline

LEFT = 2
"""The reason of a procleave that the client asked for."""

OPERATORS = (Shutdown, ReloadConfig, CryptoReconfig, Reconfigure)
"""What only an operator makes a daemon say, with a command or with other files on its disk."""


class ServiceDifference(msgspec.Struct, frozen=True):
    """A message of the real node that ours did not send: where it stood, and the two contents."""

    ring_id: str
    seq: int
    type: str
    expected: str
    got: str


class ServiceCount(msgspec.Struct):
    """Messages of one type the real node sent, and how many of them ours sent too."""

    total: int = 0
    matched: int = 0


class ServiceResult(msgspec.Struct):
    """How the services of one node compare. Not counted: what an operator asked for, what was said in a ring that was
    up when the capture began, and clients that nobody saw join.
    """

    total: int = 0
    matched: int = 0
    by_type: dict[str, ServiceCount] = msgspec.field(default_factory=dict)
    mismatches: list[ServiceDifference] = msgspec.field(default_factory=list)


def shadow_services(timeline: Timeline, nodeid: int, confs: Sequence[CorosyncConf] = ()) -> ServiceResult:
    """Put our daemon in the place of node ``nodeid`` of a recorded timeline.

    ``confs``: the cluster's corosync.conf at the beginning, and after each reload; without it nodes, votes and
    config_version are taken from the messages.
    """
    result, files = ServiceResult(), deque(confs)

    def next_conf() -> CorosyncConf:
        if len(files) > 1:
            files.popleft()
        return files[0]

    started = timeline[0].body
    if not isinstance(started, RunStarted):
        return result
    nodeids = [node.nodeid for node in started.nodes]
    for life in daemon_lives(timeline, nodeid):
        if files:
            ServicesShadow(nodeid, files[0], life, result, next_conf).play()
        elif (told := _conf(life, nodeid, nodeids)) is not None:
            ServicesShadow(nodeid, told, life, result).play()
    return result


class ServicesShadow:
    """One life of the node's daemon."""

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        life: DaemonLife,
        result: ServiceResult,
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self._nodeid = nodeid
        self._life = life
        self._result = result
        self._daemon = RecordedDaemon(nodeid, conf, self._listen, read_conf)
        self._clients: dict[tuple[int, bytes], int] = {}
        self._heard_only = False
        self._heard = 0
        self._daemon.start()

    def play(self) -> None:
        """From the first ring to the last message."""
        first = True
        for step in self._life.steps():
            if isinstance(step, Deliver):
                self._packet(step)
                continue
            if step.transitional:
                self._pass_token(U32)
                if self._heard_only:
                    self._reconcile(step.ring_id)
            else:
                alone = step.members == (self._nodeid,)
                begun_before = first and self._begun_before(step.ring_id, alone)
                silent = alone and 1 not in self._life.mcasts.get(step.ring_id, {})
                self._heard_only = begun_before or (silent and not self._late(step.ring_id))
                first, self._heard = False, 0
            self._push(step)
            if self._heard_only and not step.transitional:
                self._loop_back(step.members)

    def _packet(self, delivery: Deliver) -> None:
        self._pass_token(delivery.seq)
        self._heard = delivery.seq
        for message in self._daemon.messages(delivery):
            if self._heard_only:
                continue
            if delivery.source == self._nodeid:
                self._compare(delivery, message)
            self._push(Deliver(delivery.ring_id, delivery.seq, delivery.source, message))

    def _pass_token(self, until: int) -> None:
        """Let a token leave if one did between the message heard last and another."""
        if self._life.passed_between(self._daemon.ring_id, self._heard, until):
            self._daemon.hear(TokenSent())

    def _compare(self, delivery: Deliver, message: bytes) -> None:
        """The real node sent this: so must ours have, now that its client did what the message tells."""
        body = _decoded(message)
        if not self._act(body):
            return
        kind = str(body.__struct_config__.tag)
        count = self._result.by_type.setdefault(kind, ServiceCount())
        count.total += 1
        self._result.total += 1
        expected = plain(body)
        for _ in range(TOKENS):
            sent = [plain(_decoded(ours)) for ours in self._daemon.sent]
            if expected in sent:
                del self._daemon.sent[sent.index(expected)]
                count.matched += 1
                self._result.matched += 1
                return
            if not self._daemon.synchronises:
                break
            self._daemon.hear(TokenSent())
        similar = [index for index, ours in enumerate(sent) if type(ours) is type(expected)]
        got = repr(sent[similar[0]]) if similar else "nothing"
        if similar:
            del self._daemon.sent[similar[0]]
        place = str(delivery.ring_id), delivery.seq, kind
        self._result.mismatches.append(ServiceDifference(*place, repr(expected), got))

    # ----------------------------------------------------------------------------------------------------- clients

    def _act(self, body: ServiceMessage) -> bool:
        """Let a client do what this message shows that it did; False if it is not known, or an operator."""
        cpg = self._daemon.cpg
        if isinstance(body, OPERATORS):
            return False
        if isinstance(body, QdeviceRegister):
            if not self._daemon.device.registered and not self._daemon.synchronises:
                self._daemon.device.register(body.name.partition(b"\0")[0].decode("latin-1"))
        elif isinstance(body, NodeInfo) and body.nodeid == self._nodeid:
            self._poll(body.flags)
        elif isinstance(body, Barrier) and self._daemon.synchronises and self._daemon.device.waiting_for_poll:
            self._daemon.device.poll(bool(self._daemon.flags & NodeFlag.QDEVICE_CAST_VOTE))
        elif isinstance(body, ProcJoin):
            self._join(body.pid, body.group)
        elif isinstance(body, ProcLeave | CpgMcast):
            client = self._clients.get((body.pid, body.group))
            if client is None or client not in cpg.connections:
                return False
            if isinstance(body, CpgMcast):
                cpg.mcast(client, body.payload)
            elif body.reason == LEFT:
                cpg.leave(client)
            else:
                cpg.disconnect(client)
        return True

    def _poll(self, flags: int) -> None:
        """Let the quorum device's daemon have said, or not have said in time, what the node tells of it."""
        said = NodeFlag.QDEVICE_ALIVE | NodeFlag.QDEVICE_CAST_VOTE
        if not self._daemon.device.registered or not (flags ^ self._daemon.flags) & said:
            return
        if flags & NodeFlag.QDEVICE_ALIVE:
            self._daemon.device.poll(bool(flags & NodeFlag.QDEVICE_CAST_VOTE))
        else:
            self._daemon.device.expire()

    def _join(self, pid: int, group: bytes) -> None:
        cpg = self._daemon.cpg
        before = self._clients.get((pid, group))
        if before in cpg.connections:  # it left, and its connection was closed
            cpg.connections.pop(before)
        self._clients[pid, group] = self._daemon.join(pid, group)

    def _reconcile(self, ring_id: RingId) -> None:
        """Clients that came or went where nobody saw it: the joinlist of the ring that begins names those there are."""
        listed = self._join_list(ring_id)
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

    def _join_list(self, ring_id: RingId) -> list[tuple[int, bytes]] | None:
        """The node's processes as it listed them in a ring; None if the ring was never synchronised."""
        found: list[tuple[int, bytes]] | None = None
        for body in own_messages(self._life, ring_id, self._nodeid):
            if isinstance(body, ServiceBuild):
                found = []
            elif isinstance(body, JoinList) and found is not None:
                return [(entry.pid, entry.group) for entry in body.entries]
        return found

    def _late(self, ring_id: RingId) -> bool:
        """Whether what was to be said in this ring was still waiting when it ended."""
        builds = (
            body
            for other in self._life.mcasts
            if other != ring_id
            for body in own_messages(self._life, other, self._nodeid)
            if isinstance(body, ServiceBuild)
        )
        return any(build.ring_id == ring_id for build in builds)

    def _begun_before(self, ring_id: RingId, alone: bool) -> bool:
        """Whether the daemon lived before its first known ring: it was up already, or remembers another."""
        own = own_messages(self._life, ring_id, self._nodeid)
        remembered = [body.old_members for body in own if isinstance(body, DownList)]
        return any(remembered) if remembered else not (alone or self._life.begun)

    # -------------------------------------------------------------------------------------------------- the daemon

    def _listen(self, output: Output) -> None:
        """What the daemon does, for those who live on it."""

    def _push(self, step: ConfigurationChange | Deliver) -> None:
        """Give the daemon something its ring says; if nobody saw the node's tokens, one leaves after each message."""
        self._daemon.hear(step)
        if not self._life.passed.get(self._daemon.ring_id):
            self._daemon.hear(TokenSent())

    def _loop_back(self, members: Iterable[int]) -> None:
        """Nobody recorded what was said here: the daemon hears itself, and of the others what it says itself."""
        for _ in range(100 * TOKENS):
            if not self._daemon.sent and not self._daemon.synchronises:
                return
            sent = self._daemon.sent[:]
            self._daemon.sent.clear()
            for message in sent:
                for source in members:
                    echo = message if source == self._nodeid else _as_if_from(source, self._nodeid, message)
                    self._daemon.hear(Deliver(self._daemon.ring_id, 0, source, echo))
            self._daemon.hear(TokenSent())


def plain(body: ServiceMessage) -> ServiceMessage:
    """A message without what nobody determines: the address of a connection, and what stands behind a name's NUL."""
    if isinstance(body, QdeviceRegister):
        return msgspec.structs.replace(body, name=body.name.partition(b"\0")[0])
    return msgspec.structs.replace(body, source=(body.source[0], 0)) if isinstance(body, CpgMcast) else body


def _decoded(message: bytes) -> ServiceMessage:
    try:
        return decode_message(message)[1]
    except ValueError:
        return Opaque(message)


def _as_if_from(source: int, nodeid: int, message: bytes) -> bytes:
    """A message of this node as another would have sent it; only a vote says who it is about."""
    names = len(message) - len(_decoded(message).encode())
    body = _decoded(message)
    if isinstance(body, NodeInfo) and body.nodeid == nodeid:
        body = msgspec.structs.replace(body, nodeid=source)
    return message[:names] + body.encode()


def own_messages(life: DaemonLife, ring_id: RingId, nodeid: int) -> Iterator[ServiceMessage]:
    """What the node itself sent through a ring, in order."""
    packets = Reassembler()
    for _, mcast in sorted(life.mcasts.get(ring_id, {}).items()):
        if mcast.system_from == nodeid:
            try:
                messages = packets.receive(nodeid, mcast.payload)
            except PacketError:
                continue
            yield from map(_decoded, messages)


def _conf(life: DaemonLife, nodeid: int, nodeids: list[int]) -> CorosyncConf | None:
    """A corosync.conf with the votes and the version that the recorded messages tell; None if nobody can have it."""
    votes: dict[int, int] = {}
    version = 0
    for ring_id in life.mcasts:
        for source in nodeids:
            for body in own_messages(life, ring_id, source):
                if isinstance(body, NodeInfo) and body.nodeid == source:
                    votes.setdefault(source, body.votes)
                elif isinstance(body, CmapMcast) and source == nodeid:
                    version = next(
                        (int.from_bytes(item.value, "little") for item in body.items if item.key == CONFIG_VERSION), 0
                    )
    try:
        return recorded_conf(nodeids, votes, version)
    except ConfError:
        return None

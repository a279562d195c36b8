"""A deterministic fake of the Totem ring, for testing corosync's services.

Tests form and break memberships explicitly. The fake models only the ring's two send queues and the order of events in
a token visit: the other nodes receive the messages, the token is sent, the node delivers its own messages, and the
token-sent callback runs.
"""

from collections.abc import Iterable

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.daemon import CorosyncDaemon
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.effects import (
    CancelTimer,
    ConfigurationChange,
    DeliverPacket,
    Log,
    MembershipInstalled,
    Output,
    RingId,
    SetTimer,
    TokenSent,
    TotemTimer,
)


class FakeRing:
    """A fake `TotemStateMachine` whose `receive` method returns the outputs that the bus has put in `pending`."""

    def __init__(self, nodeid: int, config: TotemConfig, queue_size: int = 64) -> None:
        self.nodeid = nodeid
        self.config = config
        self.send_queue_size = queue_size
        self.waiting_trans_ack = True
        self.trans_queue: list[bytes] = []
        self.new_queue: list[bytes] = []
        self.submitted: list[bytes] = []
        self.pending: list[Output] = []
        self.ring_id = RingId(nodeid, 1)
        self.members: tuple[int, ...] = ()
        self.left = False

    @property
    def send_queue_free(self) -> int:
        return self.send_queue_size - 2 - len(self.trans_queue if self.waiting_trans_ack else self.new_queue)

    def start(self, now_ns: int) -> list[Output]:
        return [SetTimer(TotemTimer.STARTUP, 100_000_000)]

    def receive(self, now_ns: int, datagram: bytes) -> list[Output]:
        pending = self.pending
        self.pending = []
        return pending

    def expire(self, now_ns: int, timer: str) -> list[Output]:
        return []

    def submit(self, now_ns: int, *parts: bytes) -> list[Output]:
        message = b"".join(parts)
        self.submitted.append(message)
        (self.trans_queue if self.waiting_trans_ack else self.new_queue).append(message)
        return []

    def leave(self, now_ns: int) -> list[Output]:
        self.left = True
        return []

    def trans_ack(self) -> None:
        self.waiting_trans_ack = False


class CorosyncBus:
    """The daemons of a corosync.conf, connected by fake rings. `outputs` has their outputs by node ID."""

    def __init__(self, conf: CorosyncConf, nodeids: Iterable[int] | None = None) -> None:
        self.conf = conf
        self.ring_seq = 1
        self.seq = 0
        self.now_ns = 0
        self.outputs: dict[int, list[Output]] = {}
        self.rings: dict[int, FakeRing] = {}
        self.daemons: dict[int, CorosyncDaemon] = {}
        for nodeid in nodeids if nodeids is not None else [node.nodeid for node in conf.nodes]:
            self.boot(nodeid)

    def boot(self, nodeid: int) -> None:
        ring = FakeRing(nodeid, self.conf.totem)
        daemon = CorosyncDaemon(nodeid, self.conf, ring)
        daemon.reassembler.receive = lambda _, payload: [payload]  # Every packet holds exactly one message.
        self.rings[nodeid] = ring
        self.daemons[nodeid] = daemon
        self.outputs.setdefault(nodeid, []).extend(daemon.start(self.now_ns))
        self.outputs[nodeid].extend(daemon.expire(self.now_ns, TotemTimer.STARTUP))

    def kill(self, nodeid: int) -> None:
        del self.rings[nodeid], self.daemons[nodeid]

    def push(self, nodeid: int, *outputs: Output) -> None:
        """Pass `outputs` to a node's daemon as if its ring had returned them in one step."""
        self.rings[nodeid].pending.extend(outputs)
        self.outputs[nodeid].extend(self.daemons[nodeid].receive(self.now_ns, b""))

    def form(self, *members: int) -> RingId:
        """Install a new ring with `members` and return its ID. The sync has started, but not finished."""
        members = tuple(sorted(members))
        self.ring_seq += 4
        ring_id = RingId(members[0], self.ring_seq)
        old = {node: (self.rings[node].ring_id, self.rings[node].members) for node in members}
        for node in members:
            ring = self.rings[node]
            together = tuple(other for other in members if old[other][0] == old[node][0] and other in old[node][1])
            left = tuple(other for other in old[node][1] if other not in together)
            joined = tuple(other for other in members if other not in together)
            ring.ring_id = ring_id
            ring.members = members
            ring.waiting_trans_ack = True
            self.push(
                node,
                ConfigurationChange(True, ring_id, together, left, ()),
                ConfigurationChange(False, ring_id, members, (), joined),
                MembershipInstalled(ring_id, members, joined, left, ()),
            )
        return ring_id

    def visit(self, nodeid: int) -> bool:
        """Simulate a token visit at a node, and return whether the node sent any messages."""
        ring = self.rings[nodeid]
        queue = ring.trans_queue if ring.waiting_trans_ack else ring.new_queue
        deliveries: list[Output] = []
        for message in queue:
            self.seq += 1
            deliveries.append(DeliverPacket(ring.ring_id, self.seq, nodeid, message))
        queue.clear()
        for other in ring.members:
            if other != nodeid and other in self.rings and self.rings[other].ring_id == ring.ring_id and deliveries:
                self.push(other, *deliveries)
        self.push(nodeid, *deliveries, TokenSent())
        return bool(deliveries)

    def rotate(self, *members: int) -> int:
        """Rotate the token until nothing is left to send, and return the number of rotations.

        Each rotation starts at the node after the representative.
        """
        order = [*sorted(members)[1:], sorted(members)[0]]
        for rotations in range(1, 100):
            work = [self.visit(node) for node in order]
            if not any(work) and not any(self.daemons[node].sync.has_pending_work for node in order):
                return rotations
        raise AssertionError("the ring never became idle")

    def form_and_sync(self, *members: int) -> RingId:
        """Install a new ring with `members`, complete its sync, and return its ID."""
        ring_id = self.form(*members)
        self.rotate(*members)
        return ring_id

    def expire(self, timer: str, *nodeids: int) -> None:
        """Assert that `timer` is running on each of the nodes, and make it expire."""
        for nodeid in nodeids:
            timer_effects = [output for output in self.outputs[nodeid] if isinstance(output, SetTimer | CancelTimer)]
            assert isinstance([output for output in timer_effects if output.timer == timer][-1], SetTimer)
            self.outputs[nodeid].extend(self.daemons[nodeid].expire(self.now_ns, timer))

    def outputs_of(self, nodeid: int, kind: type) -> list[Output]:
        """Return a node's outputs of type `kind`, in order."""
        return [output for output in self.outputs[nodeid] if isinstance(output, kind)]

    def log_lines(self, nodeid: int, *subsystems: str) -> list[str]:
        """Return a node's log as `level subsystem text` lines, optionally only for some subsystems."""
        return [
            f"{line.level} {line.subsystem} {line.text}"
            for line in self.outputs[nodeid]
            if isinstance(line, Log) and (not subsystems or line.subsystem in subsystems)
        ]

    def clear_outputs(self) -> None:
        """Discard the outputs that have been collected so far."""
        for collected in self.outputs.values():
            collected.clear()

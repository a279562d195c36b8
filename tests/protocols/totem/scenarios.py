"""Scenarios on small clusters that check their own results, used to detect mutants."""

from collections.abc import Callable
from zlib import crc32

import msgspec

from tests.protocols.totem.cluster import MS, PacketHook, RingCluster, make_config
from totemviz.events.events import Event
from totemviz.protocols.totem.config import Quirks, TotemConfig, Transport
from totemviz.protocols.totem.effects import RingId, StateEntered, TokenReceived
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.wire import EMPTY_ENTRY, ORDINARY, CommitToken, Join, Mcast, Token, TotemMessage

EVENTS_MAX = 150_000
CPG_MCAST = (2 << 16 | 3).to_bytes(4, "little")


class ScenarioCheckError(Exception):
    """A scenario didn't produce the expected result."""


class ScenarioCluster(RingCluster):
    """A cluster whose clients wait for the sync, as in corosync, and that limits its number of events."""

    def __init__(self, nodes: int, conf: TotemConfig | None = None) -> None:
        super().__init__(nodes, conf)
        self.written: list[tuple[int, bytes]] = []
        self._pending_writes: dict[int, list[bytes]] = {nodeid: [] for nodeid in self.nodeids}

    def record(self, node: int, cause: int, body: object) -> int:
        if len(self.timeline) > EVENTS_MAX:
            raise ScenarioCheckError("the scenario exceeded the event limit")
        return super().record(node, cause, body)

    def write(self, nodeid: int, text: bytes, size: int = 0) -> None:
        """Queue a client message, padded to `size` bytes, and send it when the node allows it."""
        self._pending_writes[nodeid].append(text.ljust(size, b"."))
        self.flush(nodeid)

    def flush(self, nodeid: int) -> None:
        ring = self.rings.get(nodeid)
        if ring is None or ring.waiting_trans_ack:
            return
        pending = self._pending_writes[nodeid]
        while pending and ring.packer.count_slots_needed(len(pending[0]) + 9) <= ring.send_queue_free - 2:
            text = pending.pop(0)
            self.written.append((nodeid, text))
            self.submit(nodeid, CPG_MCAST, text)

    def run_ms(self, ms: int) -> None:
        """Run for `ms` milliseconds, and send waiting client messages whenever possible."""
        for _ in range(max(1, ms // 5)):
            self.run(min(ms, 5) * MS)
            for nodeid in self.nodeids:
                self.flush(nodeid)

    def verify(self, *, everywhere: bool = True) -> None:
        """Raise `ScenarioCheckError` if the ring hasn't converged or an invariant is violated.

        If `everywhere` is true, also check that every node has delivered every message.
        """
        if not self.is_converged():
            raise ScenarioCheckError("the nodes haven't formed one ring")
        if everywhere:
            for nodeid in self.nodeids:
                delivered = [message[9:] for message in self.delivered[nodeid]]
                if sorted(delivered) != sorted(text for _, text in self.written):
                    raise ScenarioCheckError(f"node {nodeid} has {len(delivered)} of {len(self.written)} messages")
        violations = self.check()
        if violations:
            raise ScenarioCheckError(str(violations[0]))


def node_lifecycle() -> None:
    """Send on an idle ring, kill and restart one node, and then shut down and restart another."""
    cluster = ScenarioCluster(3)
    cluster.form(idle=True)
    if operational_token_seqs(cluster, cluster.rings[1].ring_id) != {2: 9, 3: 10, 1: 11}:
        raise ScenarioCheckError("the ring is not installed at its 10th, 11th and 12th hop")
    cluster.run_ms(400)
    for nodeid in (2, 1, 3):
        cluster.write(nodeid, b"from %d" % nodeid)
        cluster.run_ms(200)
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()
    cluster.kill(3)
    cluster.run(400 * MS)
    cluster.write(1, b"while there is no ring")
    cluster.run_ms(1500)
    cluster.verify(everywhere=False)
    cluster.start(3)
    cluster.run_ms(2500)
    cluster.leave(2)
    cluster.run_ms(600)
    cluster.verify(everywhere=False)
    cluster.start(2)
    cluster.run(convergence_time_ns(cluster))
    cluster.verify(everywhere=False)


def operational_token_seqs(cluster: RingCluster, ring_id: RingId) -> dict[int, int]:
    """Return the `token_seq` of the visit at which each member became OPERATIONAL, by node ID."""
    visits: dict[int, int] = {}
    token_seqs: dict[int, int] = {}
    for event in cluster.timeline:
        if isinstance(event.body, TokenReceived) and event.body.ring_id == ring_id:
            visits[event.node] = event.body.token_seq
        elif isinstance(event.body, StateEntered) and event.body.state == "OPERATIONAL" and event.node in visits:
            token_seqs[event.node] = visits[event.node]
    return token_seqs


def convergence_time_ns(cluster: RingCluster) -> int:
    """Return how long a cluster must run without faults before its liveness and accuracy are checked."""
    return (cluster.config.failure_detection_ms * (len(cluster.nodeids) + 1) + 1500) * MS


def heavy_load() -> None:
    """Exceed the window from all nodes, on a network that drops, duplicates, and delays packets."""
    conf = _with_udpu(make_config(4))
    cluster = ScenarioCluster(4, conf)
    cluster.form()
    counter = 0

    def faults(source: int, target: int, message: TotemMessage) -> list[int] | None:
        nonlocal counter
        counter += 1
        dice = crc32(b"%d" % counter) % 1000
        if isinstance(message, Mcast) and dice < 60:
            return []
        if isinstance(message, Token) and dice < 30:
            return [] if dice < 4 else [cluster.delay_ns, 3 * cluster.delay_ns]
        return [cluster.delay_ns * 4] if dice > 900 else None

    for number in range(400):
        cluster.write(1 + number % 4, b"message %d" % number, 1300)
    cluster.hooks.append(faults)
    cluster.run_ms(900)
    cluster.hooks.clear()
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()


def node_misses_messages() -> None:
    """Drop all messages to one node for a while, but not tokens, to create a long retransmit list."""
    cluster = ScenarioCluster(3, _with_udpu(make_config(3)))
    cluster.form()
    cluster.hooks.append(lambda source, target, message: [] if target == 3 and isinstance(message, Mcast) else None)
    for number in range(90):
        cluster.write(1 + number % 2, b"message %d" % number, 1300)
    cluster.run(3 * MS)
    cluster.hooks.clear()
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()


def _with_udpu(conf: TotemConfig) -> TotemConfig:
    """Return `conf` with small packets, and without the quirks that would violate invariant 18."""
    quirks = Quirks(token_copy_frees_messages=False, recovery_counters_survive=False)
    return msgspec.structs.replace(conf, transport=Transport.UDPU, quirks=quirks)


def failure_with_missing_messages(*, failing_attempts: int = 0, seqno_start: int = 0) -> None:
    """Kill a node while the others are missing different messages, including some from that node."""
    cluster = ScenarioCluster(4, _with_udpu(make_config(4, seqno_start_msg=seqno_start, seqno_start_token=seqno_start)))
    ring_id = cluster.form()
    lost = {1: (4,), 2: (1, 4), 3: (2,)}

    def drop_some(source: int, target: int, message: TotemMessage) -> list[int] | None:
        if isinstance(message, Mcast) and message.ring_id == ring_id:
            if source == 4 and message.seq % 2:
                return []  # Only the node that is about to be killed has these messages.
            if target in lost.get(source, ()) and message.seq % 3 == 0:
                return []
        return None

    cluster.hooks.append(drop_some)
    for number in range(24):
        cluster.write(1 + number % 4, b"message %d" % number, 1300)
    cluster.run(2 * cluster.delay_ns * 4)
    cluster.kill(4)
    cluster.hooks.append(_breaks_recovery(cluster, failing_attempts))
    cluster.run_ms(1500 + 500 * failing_attempts)
    cluster.hooks.clear()
    cluster.start(4)
    cluster.run(convergence_time_ns(cluster))
    cluster.verify(everywhere=False)
    histories = {
        frozenset(packet for packet in cluster.packets[nodeid] if packet[0] == ring_id) for nodeid in (1, 2, 3)
    }
    if len(histories) != 1:
        raise ScenarioCheckError("survivors delivered different messages of the old ring")
    for nodeid in (1, 2, 3):
        delivered = [message[9:] for message in cluster.delivered[nodeid]]
        missing = [text for source, text in cluster.written if source != 4 and text not in delivered]
        if missing:
            raise ScenarioCheckError(f"node {nodeid} lacks {len(missing)} messages of survivors")


def _breaks_recovery(cluster: ScenarioCluster, attempts: int) -> PacketHook:
    failed: set[RingId] = set()

    def hook(source: int, target: int, message: TotemMessage) -> list[int] | None:
        if isinstance(message, Token) and cluster.rings[source].state is MembershipState.RECOVERY:
            if message.ring_id not in failed and len(failed) < attempts:
                failed.add(message.ring_id)
            if message.ring_id in failed:
                return []
        return None

    return hook


def partition_with_traffic() -> None:
    """Partition and merge a ring with traffic and packet loss, while old tokens arrive late."""
    cluster = ScenarioCluster(4, _with_udpu(make_config(4)))
    ring_id = cluster.form()
    late: list[TotemMessage] = []

    def hook(source: int, target: int, message: TotemMessage) -> list[int] | None:
        if isinstance(message, Token) and message.ring_id == ring_id and len(late) < 3:
            late.append(message)
            return [cluster.delay_ns, 900 * MS, 1600 * MS]
        return None

    cluster.hooks.append(hook)
    cluster.run(5 * MS)
    cluster.cut(1, 2)
    cluster.run_ms(1500)
    for number in range(60):
        cluster.write((1, 3, 3)[number % 3], b"message %d" % number, 1300)

    def drop_to_node_4(source: int, target: int, message: TotemMessage) -> list[int] | None:
        lossy = isinstance(message, Mcast) and message.encapsulated == ORDINARY and message.seq % 4 == 0
        return [] if lossy and (source, target) == (3, 4) else None

    cluster.hooks.append(drop_to_node_4)
    cluster.run(cluster.delay_ns * 40)
    cluster.heal()
    cluster.hooks.append(drop_to_node_4)
    cluster.run(200 * MS)
    cluster.heal()
    cluster.run(convergence_time_ns(cluster))
    cluster.verify(everywhere=False)


def idle_partitions_merge() -> None:
    """Partition an idle ring, and check that the halves find each other after the network heals."""
    cluster = ScenarioCluster(4)
    cluster.form()
    cluster.cut(1, 2)
    cluster.run(convergence_time_ns(cluster))
    violations = cluster.check()
    if violations:
        raise ScenarioCheckError(str(violations[0]))
    cluster.heal()
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()


def full_outage() -> None:
    """Kill all nodes, and restart them one at a time."""
    cluster = ScenarioCluster(3)
    cluster.form()
    for nodeid in cluster.nodeids:
        cluster.kill(nodeid)
    for nodeid in cluster.nodeids:
        cluster.start(nodeid)
        cluster.run_ms(700)
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()


def failed_to_receive() -> None:
    """Keep one message from a node until the node marks itself as failed and then rejoins."""
    cluster = ScenarioCluster(3, make_config(3, fail_recv_const=40))
    ring_id = cluster.form()
    cluster.run(200 * MS)
    cluster.hooks.append(
        lambda source, target, message: (
            [] if target == 2 and isinstance(message, Mcast) and message.ring_id == ring_id else None
        )
    )
    cluster.write(1, b"lost on node 2")

    def failures() -> list[Event]:
        return [event for event in cluster.timeline if type(event.body) is StateEntered and event.body.reason == 6]

    cluster.run_until(lambda: bool(failures()), 6000 * MS)
    if (failures()[0].node, failures()[0].body.failed) != (2, (2,)):
        raise ScenarioCheckError("the wrong node was marked as failed")
    cluster.hooks.clear()
    cluster.run(convergence_time_ns(cluster))
    cluster.verify(everywhere=False)


def large_messages() -> None:
    """Send a mix of small messages and messages that need many fragments."""
    cluster = ScenarioCluster(3, _with_udpu(make_config(3)))
    cluster.form()
    for number in range(30):
        cluster.write(1 + number % 3, b"%d" % number, (20, 1394, 5000, 1402, 300, 9000)[number % 6])
    cluster.run(convergence_time_ns(cluster))
    cluster.verify()


def recovery_skips_lost_message() -> None:
    """Check that a node skips a message that no survivor has, and still recovers the next message."""
    cluster = ScenarioCluster(4)
    ring_id = cluster.form()
    cluster.hooks.append(
        lambda source, target, message: (
            [] if isinstance(message, Mcast) and message.ring_id == ring_id and (source == 4 or target == 1) else None
        )
    )
    cluster.write(4, b"nobody hears this")
    cluster.run(4 * cluster.delay_ns)
    cluster.write(2, b"node 1 does not hear this")
    cluster.run(4 * cluster.delay_ns)
    cluster.kill(4)
    cluster.run_ms(1500)
    cluster.hooks.clear()
    cluster.start(4)
    cluster.run(convergence_time_ns(cluster))
    cluster.verify(everywhere=False)
    for nodeid in (1, 2, 3):
        if not any(b"node 1 does not" in message for message in cluster.delivered[nodeid]):
            raise ScenarioCheckError(f"node {nodeid} didn't deliver a message that the other survivors have")


def invalid_commit_token() -> None:
    """Check that a node ignores a commit token with the wrong members or an old ring ID."""
    cluster = ScenarioCluster(2)
    cluster.form()
    cluster.kill(1)
    cluster.run_until(lambda: cluster.rings[2].state is MembershipState.GATHER)
    old = cluster.rings[2].ring_id
    for ring_id, addr in ((RingId(1, 1000), (1, 2, 9)), (old, (1, 2))):
        cluster.inject(2, CommitToken(1, 2, 1, ring_id, 1, addr, (EMPTY_ENTRY,) * len(addr)))
        if cluster.rings[2].state is not MembershipState.GATHER:
            raise ScenarioCheckError("the node accepted a commit token with an unknown member or an old ring ID")


def ignored_joins() -> None:
    """Check that a node ignores a stale join, and a join from a node that it has marked as failed."""
    cluster = ScenarioCluster(3)
    ring_id = cluster.form()
    cluster.inject(1, Join(2, 0, 2, ring_id.seq - 4, (1, 2, 3, 9), ()))
    if cluster.rings[1].state is not MembershipState.OPERATIONAL:
        raise ScenarioCheckError("a stale join broke the ring")
    cluster.kill(3)
    cluster.run_until(lambda: cluster.rings[1].state is MembershipState.GATHER)
    node = cluster.rings[1]
    node.failed = [3]
    cluster.inject(1, Join(3, 0, 3, ring_id.seq, (1, 2, 3, 9), (2,)))
    if 9 in node.proc:
        raise ScenarioCheckError("the node processed a join from a failed node")


def restart_increments_ring_id() -> None:
    """Check that a restarted node uses a ring sequence number above the one that it stored."""
    cluster = ScenarioCluster(1)
    cluster.form()
    cluster.kill(1)
    restarted = len(cluster.timeline)
    stored = cluster.stored.get(1)
    if stored is None:
        raise ScenarioCheckError("the node didn't store its ring sequence number")
    cluster.start(1)
    cluster.run(200 * MS)
    joins = [message for _, message in cluster.sent_messages(restarted) if isinstance(message, Join)]
    if joins[0].ring_seq <= stored:
        raise ScenarioCheckError("the node reused its last ring sequence number")


def sequence_numbers_wrap() -> None:
    """Run a recovery with message and token sequence numbers that start just below 2**32."""
    failure_with_missing_messages(seqno_start=0xFFFFFFF0)


def recovery_fails_twice() -> None:
    """Make recovery fail twice before it succeeds."""
    failure_with_missing_messages(failing_attempts=2)


SCENARIOS: tuple[Callable[[], None], ...] = (
    node_lifecycle,
    heavy_load,
    node_misses_messages,
    failure_with_missing_messages,
    recovery_fails_twice,
    partition_with_traffic,
    failed_to_receive,
    large_messages,
    idle_partitions_merge,
    full_outage,
    recovery_skips_lost_message,
    invalid_commit_token,
    ignored_joins,
    restart_increments_ring_id,
    sequence_numbers_wrap,
)

"""Our corosync daemon on top of a recorded ring, for the service and pmxcfs comparisons.

The daemon receives what the real ring delivered, and the messages that it sends are collected.
"""

from collections.abc import Callable, Iterable, Mapping

from msgspec.structs import replace

from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.daemon import CorosyncDaemon
from totemviz.protocols.corosync.votequorum_qdevice import QdeviceState
from totemviz.protocols.totem.config import Quirks, TotemConfig
from totemviz.protocols.totem.effects import ConfigurationChange, DeliverPacket, Output, RingId, TokenSent, TotemTimer
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.totempg import PacketError, Reassembler

MAX_SYNC_TOKENS = 16
"""Number of token visits that a service gets between two messages to finish its synchronization."""

CURRENT_QUIRKS = Quirks()
COROSYNC_3_1_QUIRKS = Quirks(barrier_abort_keeps_joinlists=True)
"""The bugs of the version that made the captures in `tests/recording`."""


class _FakeRing(TotemStateMachine):
    """A ring that returns recorded deliveries and collects the messages that the services submit."""

    def __init__(self, nodeid: int, config: TotemConfig) -> None:
        super().__init__(nodeid, config)
        self.sent_messages: list[bytes] = []
        self.pending: list[Output] = []

    def start(self, now_ns: int) -> list[Output]:
        return []

    def receive(self, now_ns: int, datagram: bytes) -> list[Output]:
        pending = self.pending
        self.pending = []
        return pending

    def expire(self, now_ns: int, timer: str) -> list[Output]:
        return []

    def submit(self, now_ns: int, *parts: bytes) -> list[Output]:
        self.sent_messages.append(b"".join(parts))
        return []


class _PassThroughReassembler(Reassembler):
    """A totempg layer that passes messages through, so that the test can unpack and inspect them first."""

    def receive(self, source: int, payload: bytes) -> list[bytes]:
        """Return the payload unchanged, as one message."""
        return [payload]

    def unpack(self, source: int, payload: bytes) -> list[bytes]:
        """Return the messages that a packet completes."""
        return super().receive(source, payload)


class RecordedDaemon:
    """One corosync process that is driven by recorded deliveries.

    `listen` is called with each output of the daemon.
    """

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        listen: Callable[[Output], None],
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self._listen = listen
        self._ring = _FakeRing(nodeid, conf.totem)
        self._reassembler = _PassThroughReassembler()
        self._last_client = 0
        self._daemon = CorosyncDaemon(nodeid, conf, self._ring, read_conf=read_conf)
        self._daemon.reassembler = self._reassembler
        self.cpg = self._daemon.cpg

    def start(self) -> None:
        """Start the daemon."""
        for output in [*self._daemon.start(0), *self._daemon.expire(0, TotemTimer.STARTUP)]:
            self._listen(output)

    @property
    def sent(self) -> list[bytes]:
        """The messages that the daemon submitted, oldest first. The caller removes those that it has handled."""
        return self._ring.sent_messages

    @property
    def ring_id(self) -> RingId:
        """The ring that the daemon is synchronizing in."""
        return self._daemon.sync.ring_id

    @property
    def device(self) -> QdeviceState:
        """The daemon's QDevice state, which accepts the requests of a local client."""
        return self._daemon.votequorum.device

    @property
    def flags(self) -> int:
        """The node flags that the daemon sends in votequorum messages."""
        return self._daemon.votequorum.us.flags

    @property
    def quorate(self) -> bool:
        """Whether the daemon is quorate."""
        return self._daemon.votequorum.quorate

    @property
    def is_synchronizing(self) -> bool:
        """Whether a service is waiting for the token to continue its synchronization."""
        return self._daemon.sync.has_pending_work

    def unpack_messages(self, delivery: DeliverPacket) -> list[bytes]:
        """Return the messages that a delivered packet contains or completes."""
        try:
            return self._reassembler.unpack(delivery.source, delivery.payload)
        except PacketError:
            return []

    def feed(self, ring_output: ConfigurationChange | DeliverPacket | TokenSent) -> None:
        """Pass one output of the ring to the daemon."""
        self._ring.pending.append(ring_output)
        for output in self._daemon.receive(0, b""):
            self._listen(output)

    def join(self, pid: int, group: bytes) -> int:
        """Connect a new client, join it to a group, and return the client number."""
        self._last_client += 1
        self.cpg.connect(self._last_client)
        self.cpg.join(self._last_client, pid, group)
        return self._last_client


def apply_quirks(conf: CorosyncConf, quirks: Quirks) -> CorosyncConf:
    """Return a configuration whose daemon has the given bugs."""
    return replace(conf, totem=replace(conf.totem, quirks=quirks))


def build_conf(nodeids: Iterable[int], votes: Mapping[int, int], version: int = 0) -> CorosyncConf:
    """Build a corosync.conf from node IDs, votes (1 by default), and a config_version (0 for none).

    Raises:
        ConfError: The configuration is invalid.
    """
    nodes = "".join(
        f"node {{\nnodeid: {node}\nname: n{node}\n"
        f"ring0_addr: 10.{node >> 16 & 255}.{node >> 8 & 255}.{node & 255}\nquorum_votes: {votes.get(node, 1)}\n}}\n"
        for node in nodeids
    )
    versioned = f"config_version: {version}\n" if version else ""
    text = (
        f"totem {{\nversion: 2\ncluster_name: recorded\ntransport: udpu\n{versioned}}}\nnodelist {{\n{nodes}}}\n"
        "quorum {\nprovider: corosync_votequorum\n}\n"
    )
    return parse(text, "recorded cluster")

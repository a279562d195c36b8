"""Our corosync daemon above a recorded ring: it is told what the ring delivered, and what it sends is kept.

``services`` leads it and compares; ``export`` lets pmxcfs live on it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from totemviz.corosync.conf import CorosyncConf, parse
from totemviz.corosync.daemon import Daemon
from totemviz.corosync.qdevice import QuorumDevice
from totemviz.totem.config import TotemConfig
from totemviz.totem.effects import ConfigurationChange, Deliver, Output, RingId, TokenSent, TotemTimer
from totemviz.totem.ring import Ring
from totemviz.totem.totempg import PacketError, Reassembler

TOKENS = 16
"""Token visits that a service gets between two messages to finish its part of a synchronisation."""


class _StandInRing(Ring):
    """Stands in for the ring: says what was recorded, and keeps what the services send."""

    def __init__(self, nodeid: int, config: TotemConfig) -> None:
        super().__init__(nodeid, config)
        self.said: list[bytes] = []
        self.pending: list[Output] = []

    def start(self, now_ns: int) -> list[Output]:
        return []

    def receive(self, now_ns: int, datagram: bytes) -> list[Output]:
        pending, self.pending = self.pending, []
        return pending

    def expire(self, now_ns: int, timer: str) -> list[Output]:
        return []

    def submit(self, now_ns: int, *parts: bytes) -> list[Output]:
        self.said.append(b"".join(parts))
        return []


class _WholeMessages(Reassembler):
    """totempg for the daemon: its packets are unpacked before, so that each message can be looked at."""

    def receive(self, source: int, payload: bytes) -> list[bytes]:
        """The message as it is."""
        return [payload]

    def unpacked(self, source: int, payload: bytes) -> list[bytes]:
        """The messages that a packet completes."""
        return super().receive(source, payload)


class RecordedDaemon:
    """One life of a node's daemon. ``sent`` is what it wanted to say, oldest first: whoever leads it empties it.

    ``listen`` is told what the daemon does.
    """

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        listen: Callable[[Output], None],
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self._listen = listen
        self._ring = _StandInRing(nodeid, conf.totem)
        self._whole = _WholeMessages()
        self._last_client = 0
        self._daemon = Daemon(nodeid, conf, self._ring, read_conf=read_conf)
        self._daemon.packets = self._whole
        self.cpg = self._daemon.cpg

    def start(self) -> None:
        """It begins to run."""
        for output in [*self._daemon.start(0), *self._daemon.expire(0, TotemTimer.STARTUP)]:
            self._listen(output)

    @property
    def sent(self) -> list[bytes]:
        """The messages it sent since somebody emptied this."""
        return self._ring.said

    @property
    def ring_id(self) -> RingId:
        """The ring it synchronises in."""
        return self._daemon.sync.ring_id

    @property
    def device(self) -> QuorumDevice:
        """The quorum device as it sees it: its requests are those of a local client."""
        return self._daemon.votequorum.device

    @property
    def flags(self) -> int:
        """What it says of itself in votequorum's messages."""
        return self._daemon.votequorum.us.flags

    @property
    def quorate(self) -> bool:
        """Whether it has quorum."""
        return self._daemon.votequorum.quorate

    @property
    def synchronises(self) -> bool:
        """Whether a service waits for the token to go on with its synchronisation."""
        return self._daemon.sync.work_waiting

    def messages(self, delivery: Deliver) -> list[bytes]:
        """The messages in a packet, and those of which it holds the last part."""
        try:
            return self._whole.unpacked(delivery.source, delivery.payload)
        except PacketError:
            return []

    def hear(self, said: ConfigurationChange | Deliver | TokenSent) -> None:
        """The ring says something."""
        self._ring.pending.append(said)
        for output in self._daemon.receive(0, b""):
            self._listen(output)

    def join(self, pid: int, group: bytes) -> int:
        """A new client connects and joins a group; its number."""
        self._last_client += 1
        self.cpg.connect(self._last_client)
        self.cpg.join(self._last_client, pid, group)
        return self._last_client


def recorded_conf(nodeids: Iterable[int], votes: Mapping[int, int], version: int = 0) -> CorosyncConf:
    """A corosync.conf as the recorded messages tell: nodes, votes (one if unknown), config_version if there is one.

    Raises ConfError if no cluster can have it.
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

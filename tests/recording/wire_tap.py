"""The captures that tcpdump would make on the nodes of a simulated cluster."""

import struct
from collections import Counter
from collections.abc import Iterable
from contextlib import ExitStack
from functools import partial, partialmethod
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

from totemviz.recording.packets import knet
from totemviz.recording.packets.pcapng import encode_packet_block, write_capture
from totemviz.sim.host.host import Host
from totemviz.sim.net.heartbeat import LinkHeartbeat
from totemviz.sim.net.links import Link, Network
from totemviz.sim.world import World


class Packet(NamedTuple):
    """A packet that the NIC of the node `seen_by` sent or received."""

    time_ns: int
    seen_by: int
    source: int
    target: int
    data: bytes


class WireTap:
    """Records the packets of a world. The simulator has no knet packets, so this builds them (libknet: `onwire.h`)."""

    def __init__(self, world: World) -> None:
        self.packets: list[Packet] = []
        self._world = world
        self._seqs: dict[int, int] = {}
        """The knet sequence number of each message, by the ID of the event that sent it."""
        self._last_seqs: Counter[object] = Counter()
        self._ping_seqs: dict[tuple[int, int], int] = {}

    def run_until(self, end_ns: int) -> None:
        """Run the world, with heartbeats that never become idle."""
        with ExitStack() as patches:
            for owner, name, tap in (
                (Network, "_send_copy", self._send_message),
                (Host, "receive_packet", self._receive_message),
                (LinkHeartbeat, "_transmit", self._send_heartbeat),
            ):
                patches.enter_context(patch.object(owner, name, partialmethod(partial(tap, getattr(owner, name)))))
            patches.enter_context(patch.object(LinkHeartbeat, "_is_steady", lambda _: False))
            self._world.run_until(end_ns)

    def _record(self, seen_by: int, source: int, target: int, data: bytes) -> None:
        if source != target and self._world.hosts[seen_by].processes.powered:
            self.packets.append(Packet(self._world.now_ns, seen_by, source, target, data))

    def _wrap(self, source: int, sent: int, data: bytes) -> bytes:
        return struct.pack(">BBHHH6B", knet.VERSION, knet.DATA, source, 0, self._seqs[sent], 0, 0, 0, 1, 0, 0) + data

    def _send_message(self, send: Any, network: Network, source: int, target: int, data: bytes, *rest: Any) -> None:
        sent = rest[0]
        daemon = self._world.hosts[source].daemon
        if sent not in self._seqs:
            self._seqs[sent] = self._last_seqs[daemon] = self._last_seqs[daemon] % 0xFFFF + 1
        if network.links[source, target].knet_down_event < 0:
            self._record(source, source, target, self._wrap(source, sent, data))
        send(network, source, target, data, *rest)

    def _receive_message(self, receive: Any, host: Host, source: int, sent: int, data: bytes, **options: bool) -> None:
        if source != host.nodeid:
            self._record(host.nodeid, source, host.nodeid, self._wrap(source, sent, data))
        receive(host, source, sent, data, **options)

    def _send_heartbeat(self, send: Any, heartbeat: LinkHeartbeat, link: Link, on_arrival: Any, sent_ns: int) -> None:
        source, target = next(pair for pair, other in self._world.network.links.items() if other is link)
        kind = {"_receive_ping": knet.PING, "_receive_pong": knet.PONG}.get(on_arrival.__name__)
        if kind is None:  # The packet is an ICMP error.
            send(heartbeat, link, on_arrival, sent_ns)
            return
        ping = (source, sent_ns) if kind == knet.PING else (target, sent_ns)
        seq = self._ping_seqs.setdefault(ping, self._last_seqs[self._world.hosts[source].daemon])
        # The clock of a real node has advanced between its pings to two hosts.
        stamp = sent_ns, source + target
        data = struct.pack(">BBHHBQQHB", knet.VERSION, kind, source, 0, 0, *stamp, seq, 1)

        def arrive(sent_ns: int) -> None:
            self._record(target, source, target, data)
            on_arrival(sent_ns)

        self._record(source, source, target, data)
        send(heartbeat, link, arrive, sent_ns)


def write_packets(path: Path, packets: Iterable[Packet], epoch_ns: int) -> Path:
    """Write a capture of a run that starts at the Unix time `epoch_ns`, and return its path."""
    blocks = (
        encode_packet_block(epoch_ns + time_ns, f"10.0.0.{source}", f"10.0.0.{target}", (5405, 5405), data, "")
        for time_ns, _, source, target, data in packets
    )
    write_capture(path, blocks)
    return path

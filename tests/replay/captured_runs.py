"""Random simulated runs, and the captures that tcpdump would have made of them on each node."""

from __future__ import annotations

import os
import re
import struct
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial, partialmethod
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest.mock import patch

from tests.replay.exported_runs import ExportedRun, choose_options, export_world
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.export.pcapng import encode_packet_block, iter_packet_blocks, write_capture
from totemviz.replay.capture import knet
from totemviz.session.input_loading import InputOpener, Inputs
from totemviz.sim.host.host import Host
from totemviz.sim.net.heartbeat import LinkHeartbeat
from totemviz.sim.net.links import Link, Network
from totemviz.sim.world import World
from totemviz.totem.effects import TokenReceived
from totemviz.trace.events import DatagramReceived, DatagramSent
from totemviz.units import SECOND


class Packet(NamedTuple):
    """A packet that the NIC of the node `seen_by` sent or received."""

    time_ns: int
    seen_by: int
    source: int
    target: int
    data: bytes


class Viewpoint(NamedTuple):
    """Where and when a run is captured.

    Attributes:
        nodes: The nodes that run tcpdump. If there are none, the capture is the one that `--pcap` exports.
        has_logs: Whether the logs of all nodes are opened together with the captures.
        tolerance_s: How far the time of a claim can be off. A failure is dated by the first ping that gets no answer,
            and a large cluster pings only every 1.6 s.
        has_knet: If False, the captures of `nodes` have only the Totem messages, without knet's headers and pings.
    """

    nodes: tuple[int, ...]
    since_s: float
    until_s: float
    has_logs: bool = False
    tolerance_s: float = 2
    has_knet: bool = True


class CapturedRun(NamedTuple):
    """A simulated run, its packets on each node, and the pcapng blocks of its export."""

    truth: ExportedRun
    packets: list[Packet]
    exported: list[bytes]
    end_s: float
    totem_packets: list[Packet]

    def choose_viewpoints(self) -> list[Viewpoint]:
        """Return whole and randomly cut captures from each node, from two nodes, with logs, and from the export."""
        rng, nodes = Random(self.truth.options.seed), self.truth.nodes
        faulty = [node for node in nodes if any(f"={node} " in fault for fault in self.truth.options.fault)] or nodes
        own, other = faulty[0], rng.choice([node for node in nodes if node != faulty[0]])

        def cut() -> list[float]:
            since_s = round(rng.uniform(15, min(50, self.end_s - 10)), 1)
            return [since_s, round(rng.uniform(since_s + 5, self.end_s), 1)]

        return [
            Viewpoint((own,), 15, self.end_s),
            Viewpoint((other,), 15, self.end_s),
            Viewpoint((rng.choice(nodes),), *cut()),
            Viewpoint((own, other), *cut()),
            Viewpoint((rng.choice(nodes),), *cut(), has_logs=True),
            Viewpoint((), 0, self.end_s),
            Viewpoint((), 0, cut()[0], has_logs=True),
            # Without pings, a new process is first heard when its links are up.
            *(Viewpoint((node,), 15, self.end_s, tolerance_s=4, has_knet=False) for node in (own, other)),
        ]

    def open(self, view: Viewpoint) -> Inputs | None:
        """Open the files of a viewpoint as `totemviz replay` does. The result is None if a capture has no message."""
        with TemporaryDirectory() as directory, InputOpener() as opener:
            if not (paths := self.write(view, Path(directory))):
                return None
            inputs = opener.open_inputs(map(str, paths))
            assert len(inputs.timeline)  # This reads the files.
            return inputs

    def write(self, view: Viewpoint, directory: Path) -> list[Path]:
        """Write the files of a viewpoint and return their paths, unless a capture would have no Totem message."""
        paths, period_ns = [], range(round(view.since_s * SECOND), round(view.until_s * SECOND))
        for node in view.nodes:
            packets = self.packets if view.has_knet else self.totem_packets
            packets = [each for each in packets if each.seen_by == node and each.time_ns in period_ns]
            if not any(each.data[1] == knet.DATA or not view.has_knet for each in packets):
                return []
            paths.append(directory / f"pve{node}.pcapng")
            write_capture(paths[-1], self._encode(packets))
        if not view.nodes:
            paths.append(directory / "export.pcapng")
            end_ns = self.truth.epoch_s * SECOND + period_ns.stop
            write_capture(paths[-1], [block for block in self.exported if _read_time_ns(block) <= end_ns])
        for name, text in self.truth.files.items() if view.has_logs else ():
            paths.append(directory / name)
            paths[-1].write_text(text)
            os.utime(paths[-1], (self.truth.epoch_s + 3600,) * 2)  # A log has no year, so it is taken from the file.
        return paths

    def _encode(self, packets: list[Packet]) -> Iterator[bytes]:
        for time_ns, _, source, target, data in packets:
            addresses = f"10.0.0.{source}", f"10.0.0.{target}"
            yield encode_packet_block(self.truth.epoch_s * SECOND + time_ns, *addresses, (5405, 5405), data, "")


def _read_time_ns(block: bytes) -> int:
    high, low = struct.unpack_from("<II", block, 12)
    return int(high << 32 | low)


class _WireTap:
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
        sent, daemon = rest[0], self._world.hosts[source].daemon
        if sent not in self._seqs:
            self._seqs[sent] = self._last_seqs[daemon] = self._last_seqs[daemon] % 0xFFFF + 1
        if network.links[source, target].knet_down_event < 0:
            self._record(source, source, target, self._wrap(source, sent, data))
        send(network, source, target, data, *rest)

    def _receive_message(self, receive: Any, host: Host, source: int, sent: int, data: bytes) -> None:
        if source != host.nodeid:
            self._record(host.nodeid, source, host.nodeid, self._wrap(source, sent, data))
        receive(host, source, sent, data)

    def _send_heartbeat(self, send: Any, heartbeat: LinkHeartbeat, link: Link, on_arrival: Any, sent_ns: int) -> None:
        source, target = next(pair for pair, other in self._world.network.links.items() if other is link)
        kind = {"_receive_ping": knet.PING, "_receive_pong": knet.PING + 1}.get(on_arrival.__name__)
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


def capture_run(options: ClusterOptions, after_s: float = 25) -> CapturedRun:
    """Simulate a run until `after_s` after its last intervention, and record its packets."""
    world = World(*build_scenario(options))
    tap = _WireTap(world)
    tap.run_until(max(fault.at for fault in world.scenario.interventions) + round(after_s * SECOND))
    exported = [*iter_packet_blocks(world.timeline, range(len(world.timeline)))]
    truth = export_world(options, world)
    for event in world.timeline:
        if isinstance(event.body, TokenReceived):
            truth.periods.setdefault((event.node, "gets the token"), []).append((event.time_ns / SECOND,) * 2)
    return CapturedRun(truth, tap.packets, exported, world.now_ns / SECOND, [*_iter_totem_packets(world)])


def _iter_totem_packets(world: World) -> Iterator[Packet]:
    """Yield the messages that each corosync sends and reads."""
    for event in world.timeline:
        if isinstance(body := event.body, DatagramSent):
            for target in sorted(({body.target} if body.target else {*world.hosts}) - {event.node}):
                yield Packet(event.time_ns, event.node, event.node, target, body.data)
        elif isinstance(body, DatagramReceived) and body.source != event.node:
            yield Packet(event.time_ns, event.node, body.source, event.node, world.timeline[body.sent].body.data)


def choose_captured_options(seed: int) -> ClusterOptions:
    """Return the cluster of `choose_options` without HA. Faults that packets can't show become overlapping failures."""
    options, rng = choose_options(seed), Random(seed)
    faults = [fault for fault in options.fault if not re.search(r"guest|pve-ha|watchdog|skew|at=1\d\d", fault)]
    if not faults:
        nodes, times_s = rng.sample(range(1, options.nodes + 1), 2), (25, rng.uniform(25, 34))
        faults = [f"power_loss node={node} at={at_s:.1f}s" for node, at_s in zip(nodes, times_s, strict=True)]
    return options._replace(ha=False, fault=tuple(faults))


def choose_qdevice_options(seed: int) -> ClusterOptions:
    """Return a cluster with a QDevice in which a fault closely follows a merge, which `choose_options` rarely does."""
    rng = Random(seed)
    count, healed_s = rng.choice((2, 2, 4)), rng.choice((30, 36, 42))
    second = rng.choice(("power_loss node", "stop_services node", "partition nodes", "pause duration=12s node"))
    faults = [f"partition nodes={rng.randint(1, count)} at=20s", f"heal at={healed_s}s"]
    faults += [f"{second}={rng.randint(1, count)} at={healed_s + rng.uniform(2, 14):.1f}s"]
    faults += [f"qdevice_power at={healed_s + rng.randint(-20, 10)}s"] * (rng.random() < 0.7)
    return ClusterOptions(nodes=count, qdevice=True, ha=False, fault=tuple(faults), seed=seed)

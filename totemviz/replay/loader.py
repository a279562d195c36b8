"""The recorded world: captures of a real cluster become the same timeline that a simulation writes.

Reading is in two steps. (1) Datagrams are taken as they come, in order of time over all files; what is kept of them is
their messages, and what they tell about who is who (``traffic``). The node that is in every frame of a file made that
file. (2) In the same order they become events (``teller``). Of a finished capture the first step is done before the
second begins; of one that goes on (``Recorder``) it is a moment ahead.

Seen: datagrams. Inferred, and marked so: everything a machine would have announced itself. Never invented: a number
the capture does not show is UNKNOWN, a reason it does not show is named as such. Several files are brought to one clock
(``clocks``).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.export.summary import Membership, memberships
from totemviz.fileio.streams import STDIN, Source
from totemviz.narration.formatting import plural
from totemviz.replay.capture.clock_sync import set_right
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.capture.pcap import Capture, CaptureError, Datagram, in_order
from totemviz.replay.inference.event_builder import Teller
from totemviz.replay.inference.flows import Traffic
from totemviz.replay.inference.node_identity import Cluster
from totemviz.replay.inference.pending_events import Drafts
from totemviz.totem import wire
from totemviz.totem.config import TotemConfig, Transport
from totemviz.trace.events import (
    UNKNOWN,
    WORLD,
    Event,
    NodeInfo,
    RunStarted,
)
from totemviz.trace.timeline import PackedTimeline, Timeline
from totemviz.units import MS

_READ_AT_ONCE = 1024


class Summary(msgspec.Struct, frozen=True):
    """Figures of a recording.

    ``frames``: UDP datagrams on the cluster's ports; ``decoded``: those understood; ``undecoded``: the first of the
    others, each with its place and the reason; ``messages``: those of totemsrp by type, every unicast copy counted;
    ``cut``: of how many datagrams only the beginning is there.
    """

    frames: int
    decoded: int
    messages: dict[str, int]
    memberships: tuple[Membership, ...]
    undecoded: list[str]
    cut: int
    duration_seconds: float
    warnings: list[str]


class Recording(msgspec.Struct, frozen=True):
    """One recorded history of a cluster. ``news``: its first event, and those that the daemons would log."""

    timeline: Timeline
    summary: Summary
    news: list[Event]


def load_recording(
    paths: Sequence[Path | str | Source], keys: Keys | None = None, conf: CorosyncConf | None = None
) -> Recording:
    """Read captures of one cluster, made on one or several of its nodes, into one timeline.

    ``keys`` open encrypted traffic. ``conf`` has the nodes' names and the timeouts; without it these are the defaults
    for the number of nodes seen (RunStarted is then inferred).
    Raises CaptureError, with one line, if a file is no capture or nothing of a cluster is in it.
    """
    if not paths:
        raise CaptureError("no capture given; name one or more files written by tcpdump -w")
    recorder = Recorder(paths, keys, conf)
    recorder.set_clocks()
    while recorder.read():
        pass
    return recorder.end()


class Recorder:
    """Makes a recording of datagrams as they come; ``timeline`` grows whenever it is asked to ``tell``.

    ``told_ns``: up to there the timeline is whole.
    """

    def __init__(
        self, files: Sequence[Path | str | Source], keys: Keys | None = None, conf: CorosyncConf | None = None
    ) -> None:
        self.timeline = PackedTimeline()
        self.told_ns = 0
        self._captures = [Capture(file) for file in files]
        self._traffic = Traffic(keys)
        self._conf = conf
        self._teller: Teller | None = None
        self._clocks: list[str] = []
        self._coming = self.datagrams()

    def set_clocks(self) -> None:
        """Bring files of several nodes to one clock: they are read once more for it."""
        self._clocks = [*set_right(self._captures)]

    def datagrams(self) -> Iterator[tuple[int, Datagram]]:
        """The datagrams of all files as they come, in order of time, with the number of the place."""
        return in_order(self._captures)

    def read(self) -> bool:
        """Take some of the datagrams that come; False if there is none left."""
        for place, datagram in (some := [*islice(self._coming, _READ_AT_ONCE)]):
            self.take(place, datagram)
        return len(some) == _READ_AT_ONCE

    def so_far(self) -> Recording:
        """What it would be if nothing more came."""
        twin = Recorder((), None, self._conf)
        twin._captures, twin._clocks, twin._traffic = self._captures, self._clocks, self._traffic.copied()
        return twin.end()

    @property
    def has_messages(self) -> bool:
        """Whether anything of a cluster has come."""
        return bool(self._traffic.kinds)

    @property
    def token_ns(self) -> int:
        """When the token went on last, also if nothing of that is told yet; 0: never."""
        return self._traffic.token_ns

    def heard_ns(self) -> dict[int, int]:
        """When each node sent something last, were it only an answer to a ping."""
        found: dict[int, int] = {}
        for flow in self._traffic.flows:
            node = self._traffic.facts.node_at(flow.source_ip, flow.heard_ns)
            found[node] = max(flow.heard_ns, found.get(node, 0))
        return found

    def take(self, place: int, datagram: Datagram) -> None:
        """The next datagram."""
        self._traffic.take(place, datagram)

    def tell(self, until_ns: int | None = None) -> None:
        """Make events of all messages, or of those up to a moment, with what is known by now; these are forgotten."""
        traffic = self._traffic
        cluster = Cluster(traffic, self._captures)
        traffic.facts.gaps = any(capture.cut for capture in self._captures)
        if self._teller is None:
            self._teller = self._begin(cluster)
        self._teller.learn(cluster)
        self.told_ns = self._teller.run(traffic, until_ns)

    def _begin(self, cluster: Cluster) -> Teller:
        """The first event, and who tells the others."""
        ports = self._traffic.chosen.values()
        transport = Transport.KNET if any(port.link != UNKNOWN for port in ports) else Transport.UDPU
        most = max(len(cluster.present(time_ns)) for time_ns in cluster.moments)
        config = TotemConfig.derive(max(most, cluster.pinged()), transport=transport)
        effective = dict((self._conf.totem if self._conf is not None else config).timeouts_ms)
        names = {node.nodeid: node.name for node in self._conf.nodes} if self._conf is not None else {}
        epoch_ns = min(port.first_ns for port in ports)
        started = RunStarted(
            world="recorded",
            title=", ".join(Path(capture.file).name for capture in self._captures if capture.file != STDIN),
            nodes=tuple(NodeInfo(node, names.get(node, f"node {node}")) for node in cluster.nodes),
            timeouts_ms=effective,
            transport=str(config.transport),
            epoch_ns=epoch_ns,
        )
        drafts = Drafts(self.timeline, epoch_ns)
        drafts.add(epoch_ns, WORLD, started, inferred=self._conf is None)
        hold_ns = effective.get("hold", config.hold_ms) * MS
        again_ms = effective.get("token_retransmit", config.timeouts_ms["token_retransmit"])
        return Teller(cluster.nodes, drafts, effective.get("token", config.token_ms), hold_ns, again_ms)

    def end(self) -> Recording:
        """No more datagrams follow. Raises CaptureError if there was no message of a cluster among them."""
        self._traffic.check(self._captures)
        self.tell()
        assert self._teller is not None
        news = self._teller.drafts.news
        return Recording(self.timeline, self._summary(memberships(news)), news)

    def _summary(self, rings: tuple[Membership, ...]) -> Summary:
        """The figures, and what is missing."""
        ports, kinds = self._traffic.chosen, self._traffic.kinds
        warnings, cut = [*self._clocks], 0
        for capture in self._captures:
            warnings += capture.warnings
            if here := sum(capture.cut[port] for port in ports):
                cut += here
                warnings.append(
                    f"{capture.file}: {here} of {capture.frames} frames are cut at {capture.cut_at} bytes: what they"
                    " said is unknown, and nothing is concluded from their absence; capture with tcpdump -s 0"
                )
        failed = sum(port.failed for port in ports.values())
        undecoded = [problem for port in ports.values() for problem in port.undecoded]
        if failed:
            warnings.append(f"{plural(failed, 'datagram')} not understood, the first: {undecoded[0]}")
        frames = sum(port.frames for port in ports.values())
        begin_ns, end_ns = min(port.first_ns for port in ports.values()), max(port.last_ns for port in ports.values())
        return Summary(
            frames=frames,
            decoded=frames - failed,
            messages={name: kinds[number] for number, name in enumerate(wire.TYPE_NAMES)},
            memberships=rings,
            undecoded=undecoded,
            cut=cut,
            duration_seconds=(end_ns - begin_ns) / 1e9,
            warnings=warnings,
        )

"""Loading of packet captures from a real cluster into a timeline.

Loading has two passes:

1. `TrafficCollector` reads the datagrams of all files in time order. It stores their messages and collects the evidence
that maps addresses to nodes.
2. `EventBuilder` converts the messages into events, in the same order.

For a finished capture, the first pass completes before the second begins. For a live capture, the first pass stays
slightly ahead.

Only datagrams are observed. All events that a state machine would have emitted are marked as inferred. A number that
the capture doesn't show is `UNKNOWN`, and a reason that it doesn't show is reported as unknown. The clocks of several
captures are synchronized by `clock_sync`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.export.summary import InstalledMembership, collect_memberships
from totemviz.fileio.input_streams import STDIN, InputSource, InputWarning, ignore_progress
from totemviz.narration.formatting import format_count, format_time_of_day
from totemviz.recording.observers.event_builder import EventBuilder
from totemviz.recording.observers.node_identity import NodeIdentities
from totemviz.recording.observers.pending_events import PendingEventBuffer
from totemviz.recording.observers.ping_loss import LossyPeriod
from totemviz.recording.observers.pmxcfs_activity import (
    CapturedSync,
    CapturedWrite,
    PmxcfsBlockedPeriod,
    has_pmxcfs_traffic,
)
from totemviz.recording.observers.quorum_state import QuorumObserver
from totemviz.recording.observers.retransmit_requests import RetransmitRequests
from totemviz.recording.observers.token_timeout import estimate_token_ms
from totemviz.recording.observers.traffic_collector import LINK_PORTS, TrafficCollector
from totemviz.recording.packets.clock_sync import synchronize_clocks
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import Capture, CapturedDatagram, CaptureError, merge_captures
from totemviz.totem import wire
from totemviz.totem.config import TotemConfig, Transport
from totemviz.trace.events import (
    UNKNOWN,
    WORLD,
    CaptureGap,
    Event,
    NodeAdded,
    NodeInfo,
    RunStarted,
)
from totemviz.trace.timeline import CompressedTimeline, Timeline
from totemviz.units import MS, SECOND

_BATCH_SIZE = 1024

_CLOCK_SYNC_SHARE, _READING_SHARE, _INFERENCE_SHARE = 0.15, 0.25, 0.5
"""The measured shares of the loading time. The caller needs the rest to diagnose the recording."""


class CaptureSummary(msgspec.Struct, frozen=True):
    """Statistics of a loaded capture.

    Attributes:
        frames: The number of UDP datagrams on the cluster's ports.
        decoded: The number of those datagrams that were decoded.
        messages: The number of totemsrp messages by type, counting every unicast copy.
        memberships: The memberships that the nodes installed, in order.
        undecoded: The location and reason of the first decoding failures.
        cut: The number of datagrams that were truncated by the snapshot length.
        duration_seconds: The time from the first to the last datagram.
        warnings: Messages about damage, gaps, and clock problems.
    """

    frames: int
    decoded: int
    messages: dict[str, int]
    memberships: tuple[InstalledMembership, ...]
    undecoded: list[str]
    cut: int
    duration_seconds: float
    warnings: list[str]


class Recording(msgspec.Struct, frozen=True):
    """The packet captures of a cluster, converted to a timeline.

    Attributes:
        timeline: All events.
        summary: Statistics of the packets.
        notable_events: The `RunStarted` event, followed by the events that the daemons would have logged.
        warnings: The damage, gaps, and clock problems in the captures.
        writes: The writes to /etc/pve, except those that Proxmox VE makes continuously.
        pmxcfs_blocks: The periods in which a node's pmxcfs was blocked.
        retransmit_requests: The tokens that requested retransmissions.
        syncs: The synchronizations in which pmxcfs sent updates.
        unheard_addresses: The IP addresses of the nodes that never sent a packet, and whose IDs are unknown.
        lossy_periods: The periods in which pings were lost at random.
    """

    timeline: Timeline
    summary: CaptureSummary
    notable_events: list[Event]
    warnings: list[InputWarning]
    writes: Sequence[CapturedWrite] = ()
    pmxcfs_blocks: Sequence[PmxcfsBlockedPeriod] = ()
    retransmit_requests: Sequence[RetransmitRequests] = ()
    syncs: Sequence[CapturedSync] = ()
    unheard_addresses: Sequence[str] = ()
    lossy_periods: Sequence[LossyPeriod] = ()


def load_recording(
    paths: Sequence[Path | str | InputSource],
    keys: Keyring | None = None,
    conf: CorosyncConf | None = None,
    on_progress: Callable[[float], object] = ignore_progress,
) -> Recording:
    """Load the captures from one or more nodes of a cluster into one timeline.

    Args:
        paths: The capture files.
        keys: The keys for decrypting knet traffic.
        conf: The source of node names and timeouts. Without it, the timeouts are estimated, and `RunStarted` is
            marked as inferred.
        on_progress: See `CaptureLoader`.

    Raises:
        CaptureError: A file isn't a capture, or the files contain no cluster traffic.
    """
    if not paths:
        raise CaptureError("No capture was given. Specify one or more files created with tcpdump -w.")
    loader = CaptureLoader(paths, keys, conf, on_progress)
    loader.synchronize_clocks()
    while loader.read_batch():
        pass
    return loader.finish()


class CaptureLoader:
    """An incremental converter from packet captures to a timeline, for large files and live captures.

    Call `read_batch` until it returns False, and then call `finish`. For a live capture, call `add_datagram` and
    `build_events` as datagrams arrive.

    Args:
        files: The capture files or pipes.
        keys: The keys for decrypting knet traffic, or None if it isn't encrypted.
        conf: The source of node names and timeouts, or None to estimate the timeouts.
        on_progress: Called regularly with the completed fraction of the loading, from 0 to 0.9. The rest is left for
            the diagnosis.

    Attributes:
        on_progress: The callback, which can be replaced.
        timeline: The events so far. It grows with each call to `build_events`.
        complete_until_ns: The time since the start of the timeline up to which no events are missing.
    """

    def __init__(
        self,
        files: Sequence[Path | str | InputSource],
        keys: Keyring | None = None,
        conf: CorosyncConf | None = None,
        on_progress: Callable[[float], object] = ignore_progress,
    ) -> None:
        self.on_progress = on_progress
        self._sources = [file for file in files if isinstance(file, InputSource)]
        self._total_bytes = max(1, sum(source.size for source in self._sources))
        self.timeline = CompressedTimeline()
        self.complete_until_ns = 0
        self._captures = [Capture(file) for file in files]
        self._traffic = TrafficCollector(keys)
        self._conf = conf
        self._builder: EventBuilder | None = None
        self._clock_warnings: list[InputWarning] = []
        self._unheard_addresses: list[str] = []
        self._unread_datagrams = self.iter_datagrams()

    def synchronize_clocks(self) -> None:
        """Correct the clock differences between captures from several nodes. Call this before reading any datagrams.

        This reads the files an extra time. It does nothing if there is only one capture, or if any input is a pipe.
        """
        read_bytes = 0

        def on_read(count: int) -> None:
            nonlocal read_bytes
            read_bytes += count
            self.on_progress(_CLOCK_SYNC_SHARE * min(1, read_bytes / self._total_bytes))

        self._clock_warnings = [*synchronize_clocks(self._captures, on_read)]

    def iter_datagrams(self) -> Iterator[tuple[int, CapturedDatagram]]:
        """Read all files, and iterate over their datagrams in time order.

        Each item is (capture number, datagram), which are the arguments of `add_datagram`.
        """
        return merge_captures(self._captures)

    def read_batch(self) -> bool:
        """Read and store the next batch of datagrams. Return True if more might follow, or False if the input ended.

        No events are created until you call `build_events` or `finish`.

        Raises:
            CaptureError: A file can't be read, or isn't a capture.
        """
        for capture_point, datagram in (batch := [*islice(self._unread_datagrams, _BATCH_SIZE)]):
            self.add_datagram(capture_point, datagram)
        read_bytes = sum(source.reported_bytes for source in self._sources)
        self.on_progress(_CLOCK_SYNC_SHARE + _READING_SHARE * min(1, read_bytes / self._total_bytes))
        return len(batch) == _BATCH_SIZE

    def build_partial_recording(self) -> Recording:
        """Build a recording from the datagrams that were read so far, without affecting this loader.

        Raises:
            CaptureError: There has been no cluster traffic so far.
        """
        copy = CaptureLoader((), None, self._conf)
        copy._captures, copy._clock_warnings, copy._traffic = self._captures, self._clock_warnings, self._traffic.copy()
        return copy.finish()

    @property
    def has_messages(self) -> bool:
        """Whether any totemsrp message has been read."""
        return bool(self._traffic.type_counts)

    @property
    def last_token_ns(self) -> int:
        """The Unix time of the last token hop, even if it has no event yet, or 0 if there was none."""
        return self._traffic.last_token_ns

    def get_last_heard_ns(self) -> dict[int, int]:
        """Return the Unix time of each node's last packet, including knet pings and pongs, by node ID.

        Senders that aren't identified yet share the key `UNKNOWN`. Nodes are identified by `build_events`.
        """
        last_heard_ns: dict[int, int] = {}
        for flow in self._traffic.flows:
            node = self._traffic.facts.node_at(flow.source_ip, flow.heard_ns)
            last_heard_ns[node] = max(flow.heard_ns, last_heard_ns.get(node, 0))
        return last_heard_ns

    def add_datagram(self, capture_point: int, datagram: CapturedDatagram) -> None:
        """Collect the next datagram in time order, for `build_events` to convert.

        `capture_point` is the number of the datagram's capture, which `iter_datagrams` yields together with it.
        """
        self._traffic.add_datagram(capture_point, datagram)

    def build_events(self, until_ns: int | None = None) -> None:
        """Convert the messages that were collected so far to events, and append those to `timeline`.

        `until_ns` is the Unix time of the last message to convert, or None to convert all. Converted messages are
        discarded.
        """
        traffic = self._traffic
        cluster = NodeIdentities(traffic, self._captures, self._conf)
        traffic.facts.has_gaps = any(capture.truncated for capture in self._captures)
        if self._builder is None:
            self._builder = self._start_timeline(cluster)
        self._builder.update_identities(cluster)
        self._unheard_addresses = cluster.list_unheard_addresses()
        self.complete_until_ns = self._builder.process(traffic, until_ns, self._report_inference_progress)

    def _report_inference_progress(self, fraction: float) -> None:
        self.on_progress(_CLOCK_SYNC_SHARE + _READING_SHARE + _INFERENCE_SHARE * fraction)

    def _start_timeline(self, cluster: NodeIdentities) -> EventBuilder:
        """Queue the `RunStarted` event, and return the builder for all later events."""
        ports = self._traffic.cluster_ports.values()
        transport = Transport.KNET if any(port.link != UNKNOWN for port in ports) else Transport.UDPU
        max_node_count = max(len(cluster.get_nodes_at(time_ns)) for time_ns in cluster.change_times_ns)
        config = TotemConfig.derive(max(max_node_count, cluster.count_knet_hosts()), transport=transport)
        if self._conf is None:
            self._traffic.messages.sort()
            settings = {"token": estimate_token_ms(self._traffic.messages, config), "token_coefficient": 0}
            config = TotemConfig.derive(config.node_count, settings, transport=transport)
        effective = dict((self._conf.totem if self._conf is not None else config).timeouts_ms)
        names = {node.nodeid: node.name for node in self._conf.nodes} if self._conf is not None else {}
        epoch_ns = min(port.first_ns for port in ports)
        late_nodes = cluster.find_late_nodes(epoch_ns) if self._conf is None else {}
        nodes = [NodeInfo(node, names.get(node, f"node {node}"), is_configured=node in names) for node in cluster.nodes]
        started = RunStarted(
            world="recorded",
            title=", ".join(Path(capture.file).name for capture in self._captures if capture.file != STDIN),
            nodes=tuple(info for info in nodes if info.nodeid not in late_nodes),
            timeouts_ms=effective,
            transport=str(config.transport),
            epoch_ns=epoch_ns,
            has_pmxcfs=has_pmxcfs_traffic(self._traffic.messages),
        )
        pending = PendingEventBuffer(self.timeline, epoch_ns)
        pending.add(epoch_ns, WORLD, started, inferred=self._conf is None)
        for info in nodes:
            if info.nodeid in late_nodes:
                pending.add(late_nodes[info.nodeid], info.nodeid, NodeAdded(info), inferred=True)
        hold_ns = effective.get("hold", config.hold_ms) * MS
        retransmit_ms = effective.get("token_retransmit", config.timeouts_ms["token_retransmit"])
        token_ms, quorum = effective.get("token", config.token_ms), QuorumObserver(pending, cluster.facts, self._conf)
        return EventBuilder(cluster.nodes, pending, token_ms, hold_ns, retransmit_ms, quorum)

    def finish(self) -> Recording:
        """Convert the remaining messages and return the finished recording.

        Raises:
            CaptureError: The input contained no cluster traffic.
        """
        self._traffic.check_has_messages(self._captures)
        self.build_events()
        assert self._builder is not None
        notable_events = self._builder.pending.notable_events
        warnings = [*self._clock_warnings, *self._iter_damage_warnings(), *self._iter_gap_warnings(notable_events)]
        summary = self._summarize(collect_memberships(notable_events), warnings)
        builder = self._builder
        return Recording(
            self.timeline,
            summary,
            notable_events,
            warnings,
            builder.pmxcfs.writes,
            builder.pmxcfs.blocks,
            builder.retransmit_requests.series,
            builder.pmxcfs.syncs,
            self._unheard_addresses,
            builder.lossy_periods,
        )

    @property
    def _file_names(self) -> str:
        return ", ".join(capture.file for capture in self._captures)

    def _iter_damage_warnings(self) -> Iterator[InputWarning]:
        """Yield a warning for each kind of packet that was captured but couldn't be used."""
        numbers = {*self._traffic.cluster_ports, *LINK_PORTS}
        for capture in self._captures:
            yield from capture.warnings
            if not capture.frames and not capture.warnings:
                yield InputWarning(capture.file, "The capture contains no packets.")
            if truncated := sum(capture.truncated[number] for number in numbers):
                message = f"{truncated} of {capture.frames} frames were truncated at {capture.snapshot_length} bytes"
                yield InputWarning(capture.file, f"{message}, so they were skipped. Capture again with tcpdump -s 0.")
            if unfinished := sum(capture.unfinished[number] for number in numbers):
                message = f"IP fragments are missing from {format_count(unfinished, 'packet')}."
                yield InputWarning(capture.file, f"{message} Capture again, and filter by host instead of by port.")
        ports = [port for number, port in self._traffic.ports.items() if number in numbers]
        if failed := sum(port.failed for port in ports):
            file, first = next(problem[:2] for port in ports for problem in port.undecoded)
            fix = "Copy the file again. If the cluster used several keys, pass each one with --authkey."
            message = f"{format_count(failed, 'packet')} couldn't be decoded, starting with {first}. {fix}"
            yield InputWarning(file, message)
        if unverified := sum(port.unverified for port in ports if port.verified):
            message = f"The HMAC is missing or invalid in {format_count(unverified, 'packet')}. Copy the file again."
            yield InputWarning(self._file_names, message)

    def _iter_gap_warnings(self, notable_events: Sequence[Event]) -> Iterator[InputWarning]:
        """Yield one warning if there are periods in which the cluster ran but nothing was captured."""
        gaps = [(event.time_ns, event.body.lasted_ns) for event in notable_events if isinstance(event.body, CaptureGap)]
        if gaps:
            assert self._builder is not None
            start = format_time_of_day(self._builder.pending.epoch_ns + gaps[0][0])
            total_s = sum(lasted_ns for _, lasted_ns in gaps) / SECOND
            message = f"The capture has {format_count(len(gaps), 'gap')}, starting at {start}."
            yield InputWarning(self._file_names, f"{message} Nothing was captured for {total_s:.1f} s in total.")

    def _summarize(self, rings: tuple[InstalledMembership, ...], warnings: Sequence[InputWarning]) -> CaptureSummary:
        """Compute the statistics of the capture."""
        ports, kinds = self._traffic.cluster_ports, self._traffic.type_counts
        failed = sum(port.failed for port in ports.values())
        frames = sum(port.frames for port in ports.values())
        begin_ns, end_ns = min(port.first_ns for port in ports.values()), max(port.last_ns for port in ports.values())
        return CaptureSummary(
            frames=frames,
            decoded=frames - failed,
            messages={name: kinds[number] for number, name in enumerate(wire.TYPE_NAMES)},
            memberships=rings,
            undecoded=[str(problem) for port in ports.values() for problem in port.undecoded],
            cut=sum(capture.truncated[port] for capture in self._captures for port in ports),
            duration_seconds=(end_ns - begin_ns) / 1e9,
            warnings=[*map(str, warnings)],
        )

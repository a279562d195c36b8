"""Loading of packet captures from a real cluster into a timeline.

`TrafficCollector` first reads and stores the datagrams of all files. The observers, each of which looks for one kind of
event or fault, then scan them. Finally, `EventBuilder` converts the datagrams and the findings into events.

Only datagrams are observed. All events that a state machine would have emitted are marked as inferred. If the capture
doesn't show a number, the number is `UNKNOWN`. Missing reasons are also reported as unknown. The clocks of several
captures are synchronized by `clock_sync`.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path

import msgspec
from msgspec.structs import replace

from totemviz.events.events import WORLD, Event, NodeAdded, NodeInfo, RunStarted
from totemviz.events.installed_memberships import InstalledMembership, collect_memberships
from totemviz.events.timeline import Timeline
from totemviz.fileio.input_streams import STDIN, InputSource, InputWarning, ignore_progress
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import TotemConfig, Transport
from totemviz.recording.capture_probe import probe_capture
from totemviz.recording.capture_problems import iter_warnings, make_missing_messages_error
from totemviz.recording.conf_match import compare_with_capture
from totemviz.recording.node_labels import label_nodes
from totemviz.recording.observers.blocked_corosync import find_blocked_corosync
from totemviz.recording.observers.blocked_pmxcfs import PMXCFS_GROUPS, find_blocked_pmxcfs
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.cuts import find_cuts, report_cuts
from totemviz.recording.observers.event_builder import EventBuilder
from totemviz.recording.observers.findings import Drop, Inference
from totemviz.recording.observers.isolation import find_isolations
from totemviz.recording.observers.links import find_link_changes
from totemviz.recording.observers.node_identity import NodeIdentities, list_node_addresses
from totemviz.recording.observers.pending_events import PendingEventBuffer
from totemviz.recording.observers.quorum import QuorumObserver
from totemviz.recording.observers.restarts import find_knet_starts
from totemviz.recording.observers.retransmits import find_lossy_periods, find_lost_messages
from totemviz.recording.observers.silences import find_silences
from totemviz.recording.observers.stalled_syncs import find_stalled_syncs
from totemviz.recording.observers.token_stalls import find_token_stalls
from totemviz.recording.observers.token_timeout import estimate_token_ms, find_reload
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.observers.writes import find_writes
from totemviz.recording.packets.clock_sync import synchronize_clocks
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import Capture, CaptureError, merge_captures
from totemviz.recording.packets.unreadable_packets import Obstacle
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import SECOND

_BATCH_SIZE = 1024

# These are the measured shares of the loading time. The caller needs the rest to index the timeline.
_CLOCK_SYNC_SHARE = 0.15
_READING_SHARE = 0.35
_SCANNING_SHARE = 0.15
_BUILDING_SHARE = 0.25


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
        notable_events: The `RunStarted` event, followed by the status reports and the events that lead to them.
        warnings: The damage, gaps, and clock problems in the captures.
        conf: The corosync.conf that was used, or None if there is none that matches the captures.
    """

    timeline: Timeline
    summary: CaptureSummary
    notable_events: list[Event]
    warnings: list[InputWarning]
    conf: CorosyncConf | None = None


def load_recording(
    paths: Sequence[Path | str | InputSource],
    keys: Keyring | None = None,
    conf: CorosyncConf | None = None,
    on_progress: Callable[[float], object] = ignore_progress,
    *,
    is_outline: bool = False,
) -> Recording:
    """Load the captures from one or more nodes of a cluster into one timeline.

    Args:
        paths: The capture files.
        keys: The keys for decrypting knet traffic.
        conf: The source of node names and timeouts. Without it, the timeouts are estimated, and `RunStarted` is
            marked as inferred.
        on_progress: See `CaptureLoader`.
        is_outline: Whether only the notable events are needed, without packets and token visits. That is faster.

    Raises:
        CaptureError: A file isn't a capture, or the files contain no cluster traffic.
    """
    if not paths:
        raise CaptureError("No capture was given. Specify one or more files created with tcpdump -w.")
    loader = CaptureLoader(paths, keys, conf, on_progress)
    loader.is_outline = is_outline
    loader.synchronize_clocks()
    return loader.finish()


class CaptureLoader:
    """A converter from packet captures to a timeline that can be interrupted, for large files.

    Call `synchronize_clocks`, then `read_batch` until it returns False, and then `finish`.

    Args:
        files: The capture files or pipes.
        keys: The keys for decrypting knet traffic, or None if it isn't encrypted.
        conf: The source of node names and timeouts, or None to estimate the timeouts.
        on_progress: Called regularly with the completed fraction of the loading, from 0 to 0.9.

    Attributes:
        on_progress: The callback, which can be replaced.
        is_outline: See `load_recording`.

    Raises:
        CaptureError: A file isn't a capture, or begins with too many unusable packets.
    """

    is_outline = False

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
        self._captures = [Capture(file) for file in files]
        for capture in self._captures:
            probe_capture(capture, keys, is_only_capture=len(files) == 1)
        self._traffic = TrafficCollector(keys)
        self._conf = conf
        self._keys = keys
        self._clock_warnings: list[InputWarning] = []
        self._unread_datagrams = merge_captures(self._captures)

    def synchronize_clocks(self) -> None:
        """Correct the clock differences between captures from several nodes. Call this before reading any datagrams.

        This reads the files an extra time. It does nothing if there is only one capture, or if any input is a pipe.
        """
        read_bytes = 0

        def on_read(count: int) -> None:
            nonlocal read_bytes
            read_bytes += count
            self.on_progress(_CLOCK_SYNC_SHARE * min(1, read_bytes / self._total_bytes))

        self._clock_warnings = synchronize_clocks(self._captures, on_read)

    def read_batch(self) -> bool:
        """Read and store the next batch of datagrams. Return True if more might follow, or False if the input ended.

        Raises:
            CaptureError: A file can't be read, or isn't a capture.
        """
        batch = list(islice(self._unread_datagrams, _BATCH_SIZE))
        for capture_point, datagram in batch:
            self._traffic.add_datagram(capture_point, datagram)
        read_bytes = sum(source.reported_bytes for source in self._sources)
        self.on_progress(_CLOCK_SYNC_SHARE + _READING_SHARE * min(1, read_bytes / self._total_bytes))
        return len(batch) == _BATCH_SIZE

    def build_partial_recording(self) -> Recording:
        """Build a recording from the datagrams that were read so far, without affecting this loader.

        Raises:
            CaptureError: There has been no cluster traffic so far.
        """
        return self._build(self._traffic.copy(), ignore_progress)

    @property
    def has_messages(self) -> bool:
        """Whether any totemsrp message has been read."""
        return any(port.message_count for port in self._traffic.ports.values())

    def finish(self) -> Recording:
        """Read the remaining datagrams, convert all of them, and return the finished recording.

        Raises:
            CaptureError: The input contained no cluster traffic.
        """
        while self.read_batch():
            pass
        completed_share = _CLOCK_SYNC_SHARE + _READING_SHARE
        return self._build(self._traffic, lambda share: self.on_progress(completed_share + share))

    def _build(self, collected: TrafficCollector, on_progress: Callable[[float], object]) -> Recording:
        if not self.has_messages:
            raise make_missing_messages_error(self._captures, collected, has_keys=self._keys is not None)
        collected.finish()
        collected.rings.is_truncated = bool(self._count_truncated())
        mismatch = compare_with_capture(self._conf, list_node_addresses(collected)) if self._conf else None
        conf = None if mismatch else self._conf
        identities = NodeIdentities(collected, self._captures, conf)
        started, node_additions = self._describe_cluster(collected, identities, conf)
        traffic = Traffic(collected, identities, started.timeouts_ms)
        started = replace(started, has_pmxcfs=any(traffic.iter_multicasts(PMXCFS_GROUPS)))
        coverage = Coverage(traffic)
        quorum = QuorumObserver(traffic, conf)

        pending = PendingEventBuffer(started.epoch_ns, is_outline=self.is_outline)
        are_timeouts_estimated = conf is None
        pending.add(started.epoch_ns, WORLD, started, rule=Rule.RING if are_timeouts_estimated else None)
        builder = EventBuilder(traffic, coverage, quorum, pending)
        scans = [node_additions, quorum.iter_qdevice_votes(), *_list_scans(traffic, coverage)]
        for number, scan in enumerate(scans):
            on_progress(_SCANNING_SHARE * number / len(scans))
            builder.schedule(scan)
        builder.build(lambda fraction: on_progress(_SCANNING_SHARE + _BUILDING_SHARE * fraction))

        notable_events = pending.writer.notable_events
        warnings = [*self._clock_warnings, *iter_warnings(self._captures, collected, coverage.gaps)]
        warnings += [mismatch] if mismatch else []
        summary = self._summarize(collected, notable_events, warnings)
        return Recording(pending.timeline, summary, notable_events, warnings, conf)

    def _count_truncated(self) -> Counter[int]:
        """Return the number of partly captured packets, by target port."""
        counts: Counter[int] = Counter()
        for capture in self._captures:
            for (obstacle, port), group in capture.unreadable.groups.items():
                if obstacle is Obstacle.TRUNCATED and port:
                    counts[port] += group.count
        return counts

    def _describe_cluster(
        self, collected: TrafficCollector, identities: NodeIdentities, conf: CorosyncConf | None
    ) -> tuple[RunStarted, list[Inference]]:
        """Return the first event of the timeline, and a `NodeAdded` event for each node that appears later."""
        ports = collected.cluster_ports.values()
        epoch_ns = min(port.first_ns for port in ports)
        transport = Transport.KNET if any(port.has_pings for port in ports) else Transport.UDPU
        if conf is None:
            config = _estimate_config(collected, identities, transport)
            names = {}
            late_nodes = identities.find_late_nodes(epoch_ns)
        else:
            config = conf.totem
            names = {node.nodeid: node.name for node in conf.nodes}
            late_nodes = {}
        nodes = []
        node_additions = []
        for node in identities.nodes:
            info = NodeInfo(node, names.get(node, f"node {node}"))
            if node in late_nodes:
                node_additions.append(Inference(late_nodes[node], node, NodeAdded(info), Rule.PACKET_HEADERS))
            else:
                nodes.append(info)
        started = RunStarted(
            world="recorded",
            title=", ".join(Path(capture.file).name for capture in self._captures if capture.file != STDIN),
            nodes=label_nodes(nodes),
            timeouts_ms=dict(config.timeouts_ms),
            transport=str(transport),
            epoch_ns=epoch_ns,
        )
        return started, node_additions

    def _summarize(
        self, collected: TrafficCollector, notable_events: list[Event], warnings: list[InputWarning]
    ) -> CaptureSummary:
        ports = collected.cluster_ports
        failed = sum(port.failed_count for port in ports.values())
        frames = sum(port.datagram_count for port in ports.values())
        begin_ns = min(port.first_ns for port in ports.values())
        end_ns = max(port.last_ns for port in ports.values())
        type_counts = Counter(collected.messages.types)
        memberships: dict[object, InstalledMembership] = {}
        # After a gap, the timeline repeats the current membership.
        for membership in collect_memberships(notable_events):
            memberships.setdefault((membership.node, membership.ring_id, membership.members), membership)
        return CaptureSummary(
            frames=frames,
            decoded=frames - failed,
            messages={name: type_counts[number] for number, name in enumerate(wire.TYPE_NAMES)},
            memberships=tuple(memberships.values()),
            undecoded=[str(problem) for port in ports.values() for problem in port.first_failures],
            cut=sum(count for port, count in self._count_truncated().items() if port in ports),
            duration_seconds=(end_ns - begin_ns) / SECOND,
            warnings=list(map(str, warnings)),
        )


def _estimate_config(collected: TrafficCollector, identities: NodeIdentities, transport: Transport) -> TotemConfig:
    """Return the most likely settings of a cluster whose corosync.conf wasn't given."""
    seen_count = max(len(identities.get_nodes_at(time_ns)) for time_ns in identities.change_times_ns)
    default = TotemConfig.derive(max(seen_count, identities.count_knet_hosts()), transport=transport)
    # The estimate is the effective timeout, so it needs no adjustment for the cluster size.
    settings = {"token": estimate_token_ms(collected.messages, default), "token_coefficient": 0}
    return TotemConfig.derive(default.node_count, settings, transport=transport)


def _list_scans(traffic: Traffic, coverage: Coverage) -> list[Iterable[Inference | Drop]]:
    """Return the results of the observers. Most of them read the packets only when they are iterated."""
    # After each of these events, the state of a node's links is unknown.
    resets = [*coverage.iter_interruptions(), *find_knet_starts(traffic)]
    reload = find_reload(traffic)
    reload_ns = FOREVER_NS if reload is None else reload.time_ns  # A reload can change the timeouts.
    return [
        resets,
        [] if reload is None else [reload],
        find_silences(traffic, coverage),
        find_link_changes(traffic, resets),
        _find_losses(traffic, coverage, reload_ns),
        find_blocked_corosync(traffic),
        find_blocked_pmxcfs(traffic),
        find_stalled_syncs(traffic, coverage),
        find_writes(traffic),
        find_isolations(traffic, coverage, reload_ns),
    ]


def _find_losses(traffic: Traffic, coverage: Coverage, reload_ns: int) -> Iterator[Inference | Drop]:
    """Yield the lost messages and tokens, and their causes: a cut link or a lossy network."""
    losses = [*find_lost_messages(traffic, coverage), *find_token_stalls(traffic, coverage, reload_ns)]
    reports = [loss for loss in losses if isinstance(loss, Inference)]
    cuts = find_cuts(traffic, coverage)
    not_during_cuts = [report for report in reports if not any(cut.includes(report.time_ns) for cut in cuts)]
    yield from (loss for loss in losses if isinstance(loss, Drop))
    yield from report_cuts(cuts, traffic)  # A cause must be reported before its effects.
    yield from find_lossy_periods(not_during_cuts)
    yield from reports

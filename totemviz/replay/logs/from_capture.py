"""Conversion of a capture's events to log entries, so that the same diagnosis rules apply to both.

Each entry has the template and values that the daemon would have logged. Its text is totemviz's own description,
because no daemon wrote the line.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from msgspec.structs import replace

from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.narration.event_text import describe_event
from totemviz.replay.logs import CAPTURE_GAP, TOKEN_DELAYED, LogEntry, MergedLogs, ParseStats
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.history import LogHistory
from totemviz.replay.logs.to_timeline import estimate_log_offset_ns
from totemviz.state.cluster import ClusterState
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace.events import CaptureGap, Event, HostLinkChanged, NodeSilent, ProcessStarted, RunStarted
from totemviz.units import MS

EquivalentLine = tuple[int, str, tuple[str, ...]]
"""A log line that an event corresponds to: (node ID, template, values)."""


def iter_token_delay_entries(history: LogHistory, notable_events: Sequence[Event]) -> Iterator[LogEntry]:
    """Yield the capture's late-token entries, using the clock and node names of the logs.

    Logs can't show which node was holding a late token.
    """
    started = notable_events[0].body
    assert isinstance(started, RunStarted)
    nodes = tuple(replace(info, name=history.names.get(str(info.nodeid), info.name)) for info in started.nodes)
    epoch_ns = started.epoch_ns + estimate_log_offset_ns(notable_events, started.epoch_ns, history)
    first = replace(notable_events[0], body=replace(started, nodes=nodes, epoch_ns=epoch_ns))
    yield from (
        entry
        for entry in convert_capture_to_logs([first, *notable_events[1:]]).entries
        if entry.template == TOKEN_DELAYED
    )


def convert_capture_to_logs(notable_events: Sequence[Event], frames: int = 0) -> MergedLogs:
    """Convert the notable events of a capture, which start with `RunStarted`, to log entries.

    `frames` is the number of captured frames, which is reported in place of a line count.
    """
    started = notable_events[0].body
    assert isinstance(started, RunStarted)
    state = ClusterState()
    state.apply(notable_events[0])
    names = {info.nodeid: info.name.removeprefix("node ") for info in started.nodes}
    entries = []
    links: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
    for event in notable_events:
        time_ns = started.epoch_ns + event.time_ns
        text = describe_event(replace(event, inferred=False), state)
        stamp = datetime.fromtimestamp(time_ns // MS / 1000, UTC).isoformat(timespec="milliseconds").partition("+")[0]
        for node, template, values in _iter_equivalent_lines(event, started, links):
            fields = (COROSYNC, 0, "", "", text, template, values, 0, 0, stamp, CAPTURE_CHANNEL)
            entries.append(LogEntry(time_ns, time_ns, names.get(node, str(node)), *fields))
    stats = ParseStats(started.title, frames, known=frames, others=frames, is_unfiltered=True)
    if entries:
        stats.first_ns, stats.last_ns = entries[0].time_ns, entries[-1].time_ns
    return MergedLogs(entries, [stats], {}, {str(node): name for node, name in names.items()})


def _iter_equivalent_lines(
    event: Event, started: RunStarted, links: dict[tuple[int, int], set[int]]
) -> Iterator[EquivalentLine]:
    """Yield the lines that nodes would log for an event.

    `links` holds the links that are up for each (node, host) pair, and is updated in place.
    """
    node, body = event.node, event.body
    if isinstance(body, MembershipInstalled):
        yield node, catalog.SYNC_MEMBERS[0], (str(len(body.members)), _format_node_ids(body.members))
        yield (
            node,
            catalog.NEW_RING[0],
            (str(body.ring_id), f" joined:{_format_node_ids(body.joined)} left:{_format_node_ids(body.left)}"),
        )
        if body.unannounced:
            yield node, catalog.NO_LEAVE_MESSAGE[0], (f" failed:{_format_node_ids(body.unannounced)}",)
    elif isinstance(body, StateEntered):
        timeouts_ms = started.timeouts_ms
        yield node, catalog.TOKEN_LOST[0], (str(timeouts_ms.get("token", 0)), str(timeouts_ms.get("consensus", 0)))
    elif isinstance(body, ProcessStarted) and event.time_ns:
        yield node, catalog.COROSYNC_STARTS[0], ()
    elif isinstance(body, HostLinkChanged):
        up = links[node, body.host]
        (up.discard if body.change == "down" else up.add)(body.link)
        yield (
            node,
            (catalog.LINK_DOWN if body.change == "down" else catalog.LINK_UP)[0],
            (str(body.host), str(body.link)),
        )
        if not up:
            yield node, catalog.NO_ACTIVE_LINKS[0], (str(body.host),)
    elif isinstance(body, CaptureGap):
        yield started.nodes[0].nodeid, CAPTURE_GAP, (str(body.lasted_ns / MS),)
    elif isinstance(body, NodeSilent):
        lasted = (str(max(0, body.lasted_ns) / MS), str((body.until_ns - event.time_ns) / MS))
        for nodeid in body.nodes or (started.nodes[0].nodeid,):
            yield nodeid, TOKEN_DELAYED, (body.silence_kind, _format_node_ids(body.nodes), *lasted)


def _format_node_ids(nodes: Sequence[int]) -> str:
    return "".join(f" {node}" for node in nodes)

"""What a capture shows, as entries like those of a log: so the same rules find out what happened, and tell it.

An entry has the values that the daemon's line would have, and the words of the cockpit: nobody logged it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from msgspec.structs import replace

from totemviz.logcatalog.matcher import COROSYNC, row
from totemviz.narration.event_text import sentence
from totemviz.replay.logs import HOLE, TOKEN_KEPT, LogEntry, Logs, Tally
from totemviz.replay.logs.command_output import CAPTURED
from totemviz.replay.logs.history import History
from totemviz.replay.logs.to_timeline import ahead_ns
from totemviz.state.cluster import ClusterView
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace.events import Event, HostLinkChanged, NodeSilent, NotRecorded, ProcessStarted, RunStarted
from totemviz.units import MS

Said = tuple[int, str, tuple[str, ...]]


def beside(past: History, news: Sequence[Event]) -> Iterator[LogEntry]:
    """What the logs of the same nodes cannot tell, by their clock: who had the token when it did not come on."""
    started = news[0].body
    assert isinstance(started, RunStarted)
    nodes = tuple(replace(info, name=past.names.get(str(info.nodeid), info.name)) for info in started.nodes)
    epoch_ns = started.epoch_ns + ahead_ns(news, started.epoch_ns, past)
    first = replace(news[0], body=replace(started, nodes=nodes, epoch_ns=epoch_ns))
    yield from (entry for entry in seen([first, *news[1:]]).entries if entry.template == TOKEN_KEPT)


def seen(news: Sequence[Event], frames: int = 0) -> Logs:
    """The news of a capture, which begin with its first event, as the logs of its nodes."""
    started = news[0].body
    assert isinstance(started, RunStarted)
    view = ClusterView()
    view.apply(news[0])
    named = {info.nodeid: info.name.removeprefix("node ") for info in started.nodes}
    entries = []
    links: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
    for event in news:
        time_ns = started.epoch_ns + event.time_ns
        words = sentence(replace(event, inferred=False), view)
        stamp = datetime.fromtimestamp(time_ns // MS / 1000, UTC).isoformat(timespec="milliseconds").partition("+")[0]
        for node, template, values in _said(event, started, links):
            told = (COROSYNC, 0, "", "", words, template, values, 0, 0, stamp, CAPTURED)
            entries.append(LogEntry(time_ns, time_ns, named.get(node, str(node)), *told))
    tally = Tally(started.title, frames, known=frames, others=frames, whole=True)
    if entries:
        tally.first_ns, tally.last_ns = entries[0].time_ns, entries[-1].time_ns
    return Logs(entries, [tally], {}, {str(node): name for node, name in named.items()})


def _said(event: Event, started: RunStarted, links: dict[tuple[int, int], set[int]]) -> Iterator[Said]:
    """What a node logs when this happens: its lines, each with its values."""
    node, body = event.node, event.body
    if isinstance(body, MembershipInstalled):
        yield node, row.SYNC_MEMBERS[0], (str(len(body.members)), _ids(body.members))
        yield node, row.NEW_RING[0], (str(body.ring_id), f" joined:{_ids(body.joined)} left:{_ids(body.left)}")
        if body.unannounced:
            yield node, row.NO_GOODBYE[0], (f" failed:{_ids(body.unannounced)}",)
    elif isinstance(body, StateEntered):
        timeouts_ms = started.timeouts_ms
        yield node, row.TOKEN_LOST[0], (str(timeouts_ms.get("token", 0)), str(timeouts_ms.get("consensus", 0)))
    elif isinstance(body, ProcessStarted) and event.time_ns:
        yield node, row.COROSYNC_STARTS[0], ()
    elif isinstance(body, HostLinkChanged):
        up = links[node, body.host]
        (up.discard if body.change == "down" else up.add)(body.link)
        yield node, (row.LINK_DOWN if body.change == "down" else row.LINK_UP)[0], (str(body.host), str(body.link))
        if not up:
            yield node, row.NO_ACTIVE_LINKS[0], (str(body.host),)
    elif isinstance(body, NotRecorded):
        yield started.nodes[0].nodeid, HOLE, (str(body.lasted_ns / MS),)
    elif isinstance(body, NodeSilent):
        lasted = (str(max(0, body.lasted_ns) / MS), str((body.until_ns - event.time_ns) / MS))
        for one in body.nodes or (started.nodes[0].nodeid,):
            yield one, TOKEN_KEPT, (body.how, _ids(body.nodes), *lasted)


def _ids(nodes: Sequence[int]) -> str:
    return "".join(f" {node}" for node in nodes)

"""What each node went through, put together from its lines: rings, links, starts and stops.

Nothing is judged here. Node ids and host names are kept as the log names them; ``History.names`` tells which id is
which host where the lines prove it.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import msgspec

from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, row
from totemviz.replay.logs import BOOTED, BOOTS, LAST_WORDS, NO_TIME, LogEntry, Logs
from totemviz.replay.logs.ring_changes import RingChange, ring_changes
from totemviz.replay.logs.time_index import Moments
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.replay.logs.command_output import Status
    from totemviz.replay.logs.guest_outages import Outage

S = TypeVar("S", bound="Status")

EXPIRED = (*row.WATCHDOG_EXPIRED, *row.HA_DAEMON_ENDED, *row.WATCHDOG_FIRES)
"""After each of these the node is reset."""
WATCHDOG_MS = 1000 * CLIENT_TIMEOUT_S
"""watchdog-mux waits so long for a sign of life of the HA services."""

STOPS = frozenset(
    (
        *row.UNLOADING,
        *row.NODE_SHUTS_DOWN,
        *row.STOPPED,
        *row.EXITS_NORMALLY,
        *row.STOPPED_BY_SYSTEMD,
        *row.JOURNAL_STOPPED,
    )
)
"""Lines of a node whose corosync is stopped on purpose."""
_LAST_WORDS_NS = 10 * SECOND
_MISSED_S = 40
_RUNNING_NS = 600 * SECOND
"""Picked lines that have nothing for longer before a boot may end before the node did."""
NEW_MASTER_S = 131
"""If the dead node was HA's master, it takes the next one so long to miss it."""


class HostLog(msgspec.Struct, dict=True):
    """One node's log. ``lines``: its entries by template. ``own``: its node id, if the lines prove it.

    ``starts``, ``stops``: of the node or its corosync; stops are on purpose.
    """

    name: str
    entries: Moments[LogEntry]
    lines: dict[str, list[LogEntry]]
    rings: Moments[RingChange]
    starts: Moments[LogEntry]
    stops: Moments[LogEntry]
    own: str = ""
    ended: list[End] | None = None
    _moments: dict[tuple[str, ...], Moments[LogEntry]] = msgspec.field(default_factory=dict)

    def of(self, *templates: str) -> Iterator[LogEntry]:
        """The entries of these kinds, one kind after the other."""
        for template in templates:
            yield from self.lines.get(template, ())

    def said(self, *templates: str) -> Moments[LogEntry]:
        """When it said one of these."""
        if templates not in self._moments:
            self._moments[templates] = Moments(self.of(*templates))
        return self._moments[templates]

    @cached_property
    def _ring_of(self) -> dict[int, RingChange]:
        return {id(entry): ring for ring in self.rings for entry in ring.entries}

    def ring_of(self, entry: LogEntry) -> RingChange | None:
        """The change of the ring that this line belongs to."""
        return self._ring_of.get(id(entry))

    @cached_property
    def peers(self) -> frozenset[str]:
        """Ids it ever spoke of, its own among them."""
        seen = {entry.values[0] for entry in self.of(*_OF_PEERS)}
        for ring in self.rings:
            seen |= ring.members or frozenset()
            seen |= ring.joined | ring.left
        return frozenset(seen)

    def stopping(self, time_ns: int, before_s: float = 120.0, after_s: float = 10.0) -> bool:
        """Was corosync, or the whole node, being stopped on purpose at that time?"""
        return self.stops.near(time_ns, before_s, after_s)

    def starting(self, time_ns: int, before_s: float = 60.0) -> bool:
        """Had the node, or its corosync, started just before?"""
        return self.starts.near(time_ns, before_s, 1.0)


def amount(text: str) -> float:
    """A number in a line; 0 where it is damaged or cut off, which no daemon writes there."""
    return float(text) if re.fullmatch(r"[0-9]{1,12}(?:\.[0-9]+)?", text) is not None else 0.0


class End(NamedTuple):
    """A node's life that ended without a goodbye: its last line, and the first one after the boot.

    ``sure``: it ran until then, so it crashed, lost power or was reset; else lines may be missing.
    """

    last: LogEntry
    boot: LogEntry
    sure: bool


class Back(NamedTuple):
    """Where the others list a node's pmxcfs again; ``anew``: it is another process, so the node had restarted."""

    entry: LogEntry
    anew: bool


class Before(NamedTuple):
    """A moment that was so long before a line."""

    entry: LogEntry
    ms: float


class History(msgspec.Struct, dict=True):
    """All nodes of the logs, and what commands showed at their end. ``names``: host names by node id.

    ``conf``: its corosync.conf, if that is known. ``complete``: who has a record of each shutdown.
    ``is_picked``: somebody chose these lines.
    """

    logs: Logs
    hosts: list[HostLog]
    names: dict[str, str]
    outputs: tuple[Status, ...] = ()
    conf: CorosyncConf | None = None
    complete: set[str] = set()
    is_picked: bool = False
    outages: list[Outage] | None = None

    def of(self, *templates: str) -> Iterator[LogEntry]:
        """The entries of these kinds, one node after the other."""
        return (entry for host in self.hosts for entry in host.of(*templates))

    def shown(self, form: type[S]) -> list[S]:
        """What this command showed, wherever it was asked."""
        return [output for output in self.outputs if isinstance(output, form)]

    @cached_property
    def addresses(self) -> dict[str, tuple[str, ...]]:
        """Those of each node in its corosync.conf, by name."""
        return {node.name: node.addresses for node in self.conf.nodes} if self.conf is not None else {}

    @cached_property
    def ids(self) -> frozenset[str]:
        """All nodes that any log speaks of, by id."""
        return frozenset().union(*(host.peers for host in self.hosts))

    @cached_property
    def latest_ring(self) -> RingChange | None:
        """The last ring that the logs tell of."""
        rings = (host.rings[-1] for host in self.hosts if host.rings)
        return max(rings, key=lambda ring: ring.time_ns, default=None)

    @property
    def together(self) -> RingChange | None:
        """The last ring that the logs tell of, if it is one of all nodes."""
        latest = self.latest_ring
        return latest if latest is not None and latest.size == len(self.ids) else None

    def host_of(self, node: str) -> HostLog | None:
        """The log of a node, by its id or name; None if there is none."""
        name = self.names.get(node, node)
        return next((host for host in self.hosts if host.name == name), None)

    def ends(self, host: HostLog) -> list[End]:
        """All boots of a node before which nothing says that it was shut down."""
        if host.ended is None:
            host.ended = list(self._ends(host))
        return host.ended

    def _ends(self, host: HostLog) -> Iterator[End]:
        last = before = None
        spoke = False  # somebody else than the kernel, which says no goodbye
        for entry in host.entries:
            booted = entry.template in BOOTS
            if before is None and booted:
                before = last
            if before is not None and (entry.time_ns != NO_TIME or entry is host.entries[-1]):
                soon = NO_TIME in (before.time_ns, entry.time_ns) or entry.time_ns - before.time_ns < _RUNNING_NS
                if not host.stopping(before.time_ns, 600, 600):
                    tallies = self.logs.tallies if before.way else ()
                    whole = host.name in self.complete or any(
                        one.whole for one in tallies[before.file : before.file + 1]
                    )
                    yield End(before, entry, whole or (spoke and soon))
                before, spoke = None, False
            spoke = spoke or entry.process not in ("kernel", "")
            last = entry if entry.template != BOOTED else None

    def back(self, node: str, missed_ns: int) -> Back | None:
        """How a node, by its id or name, came back after the others had missed it; None if no line tells."""
        ids = {one for one, name in self.names.items() if node in (one, name)} or {node}
        for host in self.hosts:
            pids: list[str] = []
            for entry in host.of(*row.PMXCFS_MEMBERS):
                listed = dict(member.split("/", 1) for member in entry.values[0].split(", ") if "/" in member)
                pid = next((listed[one] for one in ids if one in listed), "")
                if pid and entry.time_ns < missed_ns:
                    pids = [pid]
                elif pid and pids:
                    return Back(entry, pids != [pid])
        return None

    def others(self, host: HostLog) -> frozenset[str]:
        """Ids of all other nodes this one ever spoke of."""
        return host.peers - {host.own}


_OF_PEERS = (*row.LINK_DOWN, *row.NO_ACTIVE_LINKS, *row.BEST_LINK)


def history(
    logs: Logs, names: dict[str, str] | None = None, listed: Iterable[str] = (), complete: Iterable[str] = ()
) -> History:
    """Sort the lines by node and see what belongs together.

    ``names``: host names by id, of a corosync.conf; ``listed``: names of nodes whose ids nobody told;
    ``complete``: see ``History``.
    """
    by_node: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in logs.entries:
        by_node[entry.node].append(entry)
    hosts = [_host(name, entries) for name, entries in by_node.items()]
    known = dict(names or {})
    for host in hosts:
        host.own = next((node for node, name in known.items() if name == host.name), "") or _own_id(host)
    settled = False
    while not settled:  # whoever is found out is no candidate for the others
        settled = True
        taken = {host.own for host in hosts}
        for host in hosts:
            possible = candidates(host) - taken
            if not host.own and len(possible) == 1:
                host.own, settled = possible.pop(), False
    ids = {node for host in hosts for node in host.peers}
    for host in hosts:
        spoken_of = {entry.values[0] for entry in host.of(*_OF_PEERS)}
        if not (host.own or host.rings) and len(spoken_of) > 1 and len(left := ids - spoken_of) == 1:
            host.own = left.pop()  # it speaks of all others
        if host.own and host.name:
            known.setdefault(host.own, host.name)
    for host in hosts:
        known |= _named_by_ha(host, known)
    past = History(logs, hosts, known | _last_one(hosts, known, listed), complete={*complete})
    for host in hosts:
        gone = _missed(past, host) if host.name and not host.own else set()
        if len(gone) == 1 and past.names.get(node := gone.pop()) not in by_node:
            host.own = node
            past.names[host.name] = past.names.setdefault(node, host.name)  # HA may know it by another name
    return past


def _missed(past: History, host: HostLog) -> set[str]:
    """Whom the others missed while this node's log has a gap, or just after its end was told in it."""
    ends = (end for end in past.ends(host) if end.sure and end.last.time_ns > NO_TIME)
    spans = [(end.boot.time_ns, (end.boot.time_ns - end.last.time_ns) / SECOND) for end in ends]
    spans += [
        (told.time_ns + _MISSED_S * SECOND, _MISSED_S)
        for told in host.of(*EXPIRED, *row.COROSYNC_FAILED, *row.KERNEL_PANIC)
    ]
    rings = (ring for span in spans for one in past.hosts if one is not host for ring in one.rings.within(*span, 0))
    return {node for ring in rings for node in ring.gone}


def _named_by_ha(host: HostLog, known: dict[str, str]) -> dict[str, str]:
    """Who is out of HA's list, or back in it, by name, just after one node left or joined the ring, by id: the same
    one.
    """
    found = {}
    said = host.said(*row.HA_NODE_STATE)
    for entry in host.of(*row.HA_NODE_STATE):
        is_back = entry.values[2] == "online"
        near = said.within(entry.time_ns, 30, 30)
        names = {one.values[0] for one in near if one.values[2] == ("online" if is_back else "unknown")}
        rings = host.rings.within(entry.time_ns, 30 if is_back else NEW_MASTER_S, 0)
        ids = {node for ring in rings for node in (ring.joined if is_back else ring.gone)}
        if not is_back:
            ids |= {one.values[0] for one in host.said(*row.NO_ACTIVE_LINKS).within(entry.time_ns, 30, 0)}
        if len(names) == len(ids) == 1 and names.isdisjoint(known.values()) and ids.isdisjoint(known):
            found[ids.pop()] = names.pop()
    return found


def _last_one(hosts: list[HostLog], known: dict[str, str], listed: Iterable[str]) -> dict[str, str]:
    """The one id that no name is known of, if there is one name left: of HA's list, or of who has a ring."""
    names = {entry.values[0] for host in hosts for entry in host.of(*row.HA_NODE_STATE)}.union(listed)
    names |= {host.name for host in hosts if any(entry.process == COROSYNC for entry in host.entries)}
    names -= {"", *known.values()}
    ids = {node for host in hosts for node in host.peers} - set(known)
    if len(ids) != 1 or len(names) != 1:
        return {}
    speaks_of = {entry.values[0] for host in hosts if host.name in names for entry in host.of(*_OF_PEERS)}
    speaks_of |= {node for host in hosts if host.name in names for ring in host.rings for node in ring.gone}
    return {} if ids & speaks_of else {ids.pop(): names.pop()}


def candidates(host: HostLog) -> set[str]:
    """Ids that this node may have: it is in all of its rings, and never speaks of itself as of another.

    Only the first ring after its start may say that it joined itself: then all did.
    """
    lists = [ring.members for ring in host.rings if ring.members]
    possible = set(frozenset.intersection(*lists)) if lists else set()
    possible -= {entry.values[0] for entry in host.of(*_OF_PEERS)}
    came = {node for ring in host.rings if ring.joined != ring.members for node in ring.joined - ring.left}
    return possible - came - {node for ring in host.rings for node in ring.gone}


def _host(name: str, entries: list[LogEntry]) -> HostLog:
    lines: dict[str, list[LogEntry]] = defaultdict(list)
    starts, stops = [], []
    pid = 0
    booted = False
    for entry in entries:
        lines[entry.template].append(entry)
        if entry.template in (*row.COROSYNC_STARTS, *row.COROSYNC_2_STARTS, *BOOTS) or (
            booted and entry.time_ns != NO_TIME
        ):
            starts.append(entry)  # the journal's mark has no time; the first line behind it has
            booted = entry.template == BOOTED
        elif entry.template in STOPS:
            stops.append(entry)
        elif entry.process == COROSYNC and entry.pid and pid and entry.pid != pid:
            starts.append(entry)
        if entry.process == COROSYNC and entry.pid:
            pid = entry.pid
    stops += _last_words(entries)
    misread = Moments(lines.get(row.CONFIG_VERSION_MISMATCH[0], ()))
    stops = [entry for entry in stops if not misread.near(entry.time_ns, 10, 0)]
    rings = Moments(ring_changes(name, entries))
    return HostLog(name, Moments(entries), dict(lines), rings, Moments(starts), Moments(stops))


def _last_words(entries: list[LogEntry]) -> Iterator[LogEntry]:
    """Where pmxcfs lost its corosync, or was to end, and a boot is the next thing in the log."""
    goodbye = last = None
    for entry in entries:
        if entry.template in (*row.COROSYNC_GONE, *row.PMXCFS_STOPS):
            goodbye = entry
        elif entry.template in BOOTS and goodbye is not None and last is not None:
            if last.time_ns <= goodbye.time_ns + _LAST_WORDS_NS:
                yield goodbye
            goodbye = None
        last = last if entry.template == LAST_WORDS else entry


def _own_id(host: HostLog) -> str:
    """The node's id: it is the only member of a ring it is alone in, and its pmxcfs has its pid in the group."""
    for ring in host.rings:
        if ring.size == 1 and ring.members is not None and len(ring.members) == 1:
            return next(iter(ring.members))
    for entry in host.of(*row.RING_NUMBER_LOADED):
        if re.fullmatch(r"[0-9a-f]{1,8}\.[0-9a-f]+", entry.values[0]) is not None:
            return str(int(entry.values[0].partition(".")[0], 16))
    for entry in host.of(*row.LOWEST_NODE):
        return entry.values[1]
    for entry in host.of(*row.UNLOADING):  # everybody logs who is shut down; it alone ends then
        asked = host.said(*row.SHUT_DOWN_BY_ADMIN).last(entry.time_ns + 1)
        if asked is not None and entry.time_ns - asked.time_ns < SECOND:
            return asked.values[0]
    for stop in (one for one in host.stops if one.text.startswith("Stopping corosync")):
        if goodbye := host.said(*row.SHUT_DOWN_BY_ADMIN).within(stop.time_ns, 0, 2):
            return goodbye[0].values[0]
    for entry in host.of(*row.PMXCFS_MEMBERS):
        for member in entry.values[0].split(", "):
            node, _, pid = member.partition("/")
            if entry.process == PMXCFS and pid == str(entry.pid) and entry.pid:
                return node
    return ""

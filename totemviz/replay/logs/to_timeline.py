"""Logs as a timeline, so that every view of the cockpit can read them.

Every line is there as it was said. What follows from it (a ring, a state, quorum, a mode of pmxcfs) stands before it,
marked as inferred; what a log cannot know (the token's way, messages, who holds what) is not there, and drawn as ``?``.
A line without a time has that of the line before it in its file.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from statistics import median

import msgspec

from totemviz.corosync.effects import DaemonExited, QuorumChanged, SyncCompleted
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, row
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.pmxcfs.modes import Mode
from totemviz.replay.logs import NO_TIME, TOKEN_KEPT, LogEntry
from totemviz.replay.logs.history import EXPIRED, WATCHDOG_MS, History, HostLog, amount, candidates
from totemviz.replay.logs.merge import why_nothing
from totemviz.replay.logs.reader import LogError
from totemviz.replay.logs.ring_changes import RingChange
from totemviz.totem.config import TotemConfig
from totemviz.totem.effects import Level, Log, MembershipInstalled, RingId, StateEntered
from totemviz.totem.states import Gather
from totemviz.trace import events as ev
from totemviz.trace.timeline import PackedTimeline, Timeline
from totemviz.units import MS, SECOND

NO_RING = RingId(0, 0)
_ZONE_STEP_NS, _SAME_NS = 900 * SECOND, 1_500_000_000
_STATES: dict[str, str] = {line: line.split()[1] for line in row.STATE_ENTERED}
_MODES = {mode.text: mode.name for mode in Mode}
_LEVELS = {"err": Level.ERROR, "critical": Level.CRITICAL, "warn": Level.WARNING} | {
    str(level): level for level in Level
}


def log_timeline(past: History, timeouts_ms: Mapping[str, int] | None = None) -> Timeline:
    """All nodes' logs as one recorded history. ``timeouts_ms``: those of the cluster's corosync.conf, if known.

    Raises LogError if no line is of interest.
    """
    if not past.logs.entries:
        tallies = past.logs.tallies
        raise LogError(f"{', '.join(tally.path for tally in tallies)}: {why_nothing(tallies)}")
    nodes = _numbered(past)
    known = set(nodes.values())
    times = [entry.time_ns for entry in past.logs.entries if entry.time_ns != NO_TIME]
    epoch_ns = times[0] if times else 0
    effective = dict(timeouts_ms or TotemConfig.derive(len(known)).timeouts_ms)
    for entry in past.of(*row.TOKEN_LOST):
        said = zip(("token", "consensus"), entry.values, strict=True)
        effective |= {key: round(amount(value)) for key, value in said if amount(value)}
    timeline = Timeline()
    names = {number: name for name, number in nodes.items()}
    started = ev.RunStarted(
        world="recorded",
        title=", ".join(Path(tally.path).name for tally in past.logs.tallies),
        nodes=tuple(ev.NodeInfo(number, names[number]) for number in sorted(known)),
        timeouts_ms=effective,
        epoch_ns=epoch_ns,
    )
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, started, inferred=timeouts_ms is None)
    teller = _Teller(past, nodes)
    now_ns = 0
    for entry in past.logs.entries:
        if entry.time_ns != NO_TIME:
            now_ns = max(now_ns, entry.time_ns - epoch_ns)
        teller.tell(timeline, now_ns, entry)
    return timeline


def with_logs(seen: Timeline, past: History) -> Timeline:
    """A capture with what the nodes' logs say of the same minutes: every line, and what no datagram shows.

    Raises LogError if no line is from these minutes.
    """
    started = seen[0].body
    assert isinstance(started, ev.RunStarted)
    nodes = _numbered(past)
    teller = _Teller(past, nodes)
    names = {number: name for name, number in nodes.items()}
    infos = tuple(msgspec.structs.replace(info, name=names.get(info.nodeid, info.name)) for info in started.nodes)
    begin_ns = started.epoch_ns + ahead_ns(seen, started.epoch_ns, past)
    joined, numbers = PackedTimeline(), array("q")

    def say(until_ns: int) -> None:
        while lines and lines[-1].time_ns - begin_ns <= until_ns:
            entry = lines.pop()
            teller.tell(joined, entry.time_ns - begin_ns, entry, beside=True)

    logged = (entry for entry in past.logs.entries if entry.template != TOKEN_KEPT)
    lines = [entry for entry in logged if 0 <= entry.time_ns - begin_ns <= seen[-1].time_ns][::-1]
    if not lines:
        raise LogError("no line of these logs is from the minutes of the capture; give logs of the same time")
    for event in seen:
        if event.id:
            say(event.time_ns - 1)
        body = msgspec.structs.replace(started, nodes=infos) if event.id == 0 else event.body
        cause = numbers[event.cause] if event.cause >= 0 else event.cause
        if isinstance(body, ev.DatagramReceived):
            body = msgspec.structs.replace(body, sent=cause)
        numbers.append(joined.append(event.time_ns, event.node, cause, body, event.inferred))
    say(seen[-1].time_ns)
    return joined


_SEEN = (MembershipInstalled, StateEntered)
"""What a capture shows better than a log."""


def ahead_ns(seen: Iterable[ev.Event], epoch_ns: int, past: History) -> int:
    """How far the logs' clock is ahead of the capture's, by the rings that both know.

    That is their time zone, for a capture counts in UTC, unless one of the clocks is wrong.
    """
    formed = {(e.node, e.body.ring_id): e.time_ns for e in seen if isinstance(e.body, MembershipInstalled)}
    nodes = _numbered(past)
    apart = [
        ring.time_ns - epoch_ns - time_ns
        for host in past.hosts
        for ring in host.rings
        if (time_ns := formed.get((nodes[host.name], ring_id_of(ring)))) is not None and ring.time_ns != NO_TIME
    ]
    found_ns = round(median(apart)) if apart else 0
    zone_ns = round(found_ns / _ZONE_STEP_NS) * _ZONE_STEP_NS
    return zone_ns if abs(found_ns - zone_ns) < _SAME_NS else found_ns


def first_trouble(events: Iterable[ev.Event]) -> tuple[int, bool]:
    """Where a recording is opened: at the first sign of what broke; else where a ring or link changed; else at event 0.
    And whether something broke there. ``events``: all, or the news of captures.

    A log tells of a search for members only if something is wrong; a capture shows those of every start, too.
    """
    rings: dict[int, tuple[int, ...]] = {}
    changed, is_log = 0, False
    for event in events:
        body = event.body
        if event.id == 0:
            if not isinstance(body, ev.RunStarted) or body.world != "recorded":
                break
            is_log = not body.transport
        elif isinstance(body, MembershipInstalled):
            if body.unannounced:
                return event.id, True
            if not changed and len(rings.get(event.node, ())) > 1:
                changed = event.id
            rings[event.node] = body.members
        elif isinstance(body, StateEntered) and body.state == "GATHER":
            if is_log or body.reason == Gather.TOKEN_LOST_OPERATIONAL:
                return event.id, True
        elif isinstance(body, ev.WatchdogExpired | ev.NodeSilent):
            return event.id, True
        elif isinstance(body, ev.NotRecorded) or (isinstance(body, ev.HostLinkChanged) and body.change == "down"):
            changed = changed or event.id
    return 0 if is_log else changed, False


def _numbered(past: History) -> dict[str, int]:
    """A number for every node: its id, else one that nobody has. Nodes without a log are called by their id."""
    ids = {node for host in past.hosts for node in (*past.others(host), host.own) if node.isdecimal()}
    numbers = {past.names.get(node, f"node {node}"): int(node) for node in ids | set(past.names) if node.isdecimal()}
    spare = max(numbers.values(), default=0)
    for host in past.hosts:
        if host.name in numbers:
            continue
        digits = host.name[len(host.name.rstrip("0123456789")) :]
        free = [node for node in candidates(host) if f"node {node}" in numbers]
        if free:  # it is one of these; pve2 is most often node 2, and nothing that is said rests on it
            numbers[host.name] = numbers.pop(f"node {min(free, key=lambda node: (node != digits, int(node)))}")
        else:
            spare += 1
            numbers[host.name] = spare
    return numbers


class _Teller:
    """What follows from each line of a log."""

    def __init__(self, past: History, nodes: dict[str, int]) -> None:
        self._past = past
        self._nodes = nodes
        self._hosts = {host.name: host for host in past.hosts}
        self._pids: dict[tuple[str, str], int] = {}
        self._ring_ids: dict[str, RingId] = {}
        self._members: dict[str, tuple[int, ...]] = {}

    def tell(self, timeline: Timeline, time_ns: int, entry: LogEntry, *, beside: bool = False) -> None:
        """Write the line behind the events it is the sign of; ``beside`` a capture only what that does not show."""
        node, cause = self._nodes[entry.node], ev.NO_CAUSE
        for body in self._implied(entry):
            if not beside or not (isinstance(body, _SEEN) or getattr(body, "process", "") == COROSYNC):
                cause = timeline.append(time_ns, node, cause, body, inferred=True)
        level = _LEVELS.get(entry.level, Level.NOTICE)
        timeline.append(time_ns, node, cause, Log(level, entry.tag or entry.process, entry.text))

    def _implied(self, entry: LogEntry) -> Iterator[ev.Body]:
        """The events that this line is the sign of."""
        key = entry.node, entry.process
        started = entry.template in row.COROSYNC_STARTS
        if entry.process in (COROSYNC, PMXCFS) and (started or entry.pid):
            before = self._pids.get(key, entry.pid)  # who is seen for the first time need not have started
            if started or before != entry.pid:
                yield ev.ProcessStarted(entry.process, entry.pid)
            self._pids[key] = entry.pid
        if entry.process == COROSYNC:
            yield from self._of_corosync(entry, self._hosts[entry.node])
        elif entry.process == PMXCFS:
            if (mode := _MODES.get(entry.template)) is not None and entry.tag in ("dcdb", "status"):
                yield DfsmModeChanged(entry.tag, mode)
        elif entry.template in EXPIRED:
            yield ev.WatchdogExpired(WATCHDOG_MS // 1000)
        elif entry.template in row.HA_STATUS and entry.process == "pve-ha-lrm":
            yield ev.LrmStateChanged(*entry.values)

    def _of_corosync(self, entry: LogEntry, host: HostLog) -> Iterator[ev.Body]:
        template, ring_id = entry.template, self._ring_ids.get(host.name, NO_RING)
        ring = host.ring_of(entry)
        if template in row.NEW_RING and ring is not None:
            yield from self._new_ring(host, ring)
        elif template in (*row.TOKEN_LOST, *row.TOKEN_LOST_BEFORE_31):
            lost = Gather.TOKEN_LOST_OPERATIONAL
            yield StateEntered("GATHER", lost.value, lost.text, ring_id, (), ())
        elif template in row.GATHER and entry.values[0].isdecimal():
            yield StateEntered("GATHER", int(entry.values[0]), entry.values[1], ring_id, (), ())
        elif template in _STATES:
            yield StateEntered(_STATES[template], ev.UNKNOWN, "", ring_id, (), ())
        elif template in (*row.QUORATE, *row.NOT_QUORATE):
            members = self._members.get(host.name, ())
            yield QuorumChanged(template in row.QUORATE, ev.UNKNOWN, ev.UNKNOWN, ev.UNKNOWN, ring_id, members)
        elif template in row.SYNC_COMPLETED:
            yield SyncCompleted(ring_id)
        elif template in row.EXITS_NORMALLY:
            yield DaemonExited("stopped")
        elif template in row.NOT_SCHEDULED:
            yield ev.ProcessResumed((COROSYNC,), round(amount(entry.values[-2]) * MS), ev.UNKNOWN)
        elif template in row.NO_ACTIVE_LINKS or template in row.LINK_UP:
            peer = self._number(entry.values[0])
            yield ev.LinkChanged(self._nodes[host.name], peer, template in row.NO_ACTIVE_LINKS, 0.0, 0)

    def _new_ring(self, host: HostLog, ring: RingChange) -> Iterator[ev.Body]:
        """The ring that a line names; its members are those before it, if no line lists them."""
        ring_id = ring_id_of(ring)
        before = self._members.get(host.name, (self._nodes[host.name],))
        members = tuple(sorted(map(self._number, ring.members or ())))
        if ring.members is None:
            gone = set(map(self._number, ring.gone))
            members = tuple(sorted((set(before) - gone) | set(map(self._number, ring.joined))))
        self._ring_ids[host.name], self._members[host.name] = ring_id, members
        yield MembershipInstalled(
            ring_id,
            members,
            tuple(sorted(map(self._number, ring.joined))),
            tuple(sorted(map(self._number, ring.left))),
            tuple(sorted(map(self._number, ring.unannounced or ()))),
        )
        yield StateEntered("OPERATIONAL", ev.UNKNOWN, "", ring_id, members, ())

    def _number(self, node: str) -> int:
        return int(node) if node.isdecimal() else self._nodes.get(self._past.names.get(node, node), ev.UNKNOWN)


def ring_id_of(ring: RingChange) -> RingId:
    """A ring's id as our events have it; corosync 2 names the representative by its address, which is no id."""
    return RingId(int(ring.representative) if ring.representative.isdecimal() else 0, ring.seq)

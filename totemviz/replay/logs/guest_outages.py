"""What the guests under HA went through: when each one was off, since when, and who started it again.

The daemons tell of starts, of stops and of what the master decides, never of a guest that dies with its node. When that
was follows from the node's own last lines, or from the moment at which the others missed it.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from enum import StrEnum

import msgspec

from totemviz.ha.node_status import FENCE_DELAY_S
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import BOOTS, NO_TIME, LogEntry
from totemviz.replay.logs.history import EXPIRED, NEW_MASTER_S, History, HostLog, amount
from totemviz.units import SECOND

RESET_AFTER_NS = 11 * SECOND
"""From the watchdog's last word to the reset: watchdog-mux ends a second later, the device runs out in 10."""
ROUND_NS = 10 * SECOND
"""An LRM looks after its guests so often: one that crashed has been off for that long at most when it is started."""
_ONE_BOOT_NS = 300 * SECOND
_ONE_LOSS_NS = 20 * SECOND
"""HA misses a node up to 10 s after the ring, and each node in a ring of its own."""
_MISSED_WITHIN_S = 130.0
"""So long after the last sign of a node a ring without it may stand: token + consensus of slow clusters."""
_FOR_EVER_NS = 10_000 * 86_400 * SECOND
HA_MISSES_S = 20
"""A node may have been gone for so long when HA notices: the ring needs some seconds, then comes the next round."""
_STILL_SPEAKS_NS = 15 * SECOND
_NODE = re.compile(r"\bnode = ([\w.-]+)")

_OF_GUESTS = frozenset(
    (
        *(
            *row.GUEST_STARTING,
            *row.GUEST_STARTED,
            *row.GUEST_NOT_STARTED,
            *row.GUEST_STOPPED,
            *row.GUEST_RECOVERED,
            *row.GUEST_RELOCATED,
        ),
        *(*row.NO_RECOVERY_NODE, *row.GUEST_STATE, *row.GUEST_IN_ERROR),
    )
)
"""Lines whose first value is a guest, as HA names it: ``vm:100``."""


class Why(StrEnum):
    """What a guest was off for."""

    FENCED = "its node was given up, and another one started it"
    NODE = "its node went down, and started it again"
    CRASHED = "it ended by itself"
    MOVED = "it was moved to another node"


class Outage(msgspec.Struct):
    """A time in which a guest that should run was off.

    ``home`` is where it had run, ``node`` where it was started again ("": it was not). ``until_ns`` is unknown if only
    that node's own log tells it, and is missing. ``sure``: it was off from ``since_ns`` on; else then at the earliest.
    ``given_up_ns``, ``taken_ns``: when the master gave up its node, and when it was sure that the node was down.
    ``new_master``: one had to be found first.
    """

    guest: str
    home: str
    since_ns: int
    sure: bool
    why: Why
    evidence: list[LogEntry]
    node: str = ""
    until_ns: int = NO_TIME
    given_up_ns: int = NO_TIME
    taken_ns: int = NO_TIME
    new_master: bool = False

    @property
    def off_ns(self) -> int:
        """How long it was off, at the most."""
        return self.until_ns - self.since_ns


class _Down(msgspec.Struct, frozen=True):
    """When a node went down; not ``sure``: it may have run on for a while."""

    time_ns: int
    sure: bool


def outages(past: History) -> list[Outage]:
    """All of them, in the order in which they began."""
    if past.outages is None:
        by_guest: dict[str, list[LogEntry]] = defaultdict(list)
        for host in past.hosts:
            for entry in host.of(*_OF_GUESTS):
                if entry.time_ns != NO_TIME:
                    by_guest[entry.values[0]].append(entry)
        found = [outage for guest, lines in by_guest.items() for outage in _Guest(past, guest).outages(lines)]
        found = [one for one in found if one.until_ns != one.since_ns]  # of those only the end is known
        past.outages = sorted(found, key=lambda one: (one.since_ns, one.guest))
    return past.outages


class _Guest:
    """Goes through the lines about one guest. ``runs_ns``: when it was last known to run, ``home`` where."""

    def __init__(self, past: History, guest: str) -> None:
        self._past = past
        self._guest = guest
        self._home = ""
        self._runs_ns = NO_TIME
        self._off: Outage | None = None
        self._unwanted = False
        self._frozen_ns = NO_TIME

    def outages(self, lines: list[LogEntry]) -> Iterator[Outage]:
        """What these lines tell of it."""
        for entry in sorted(lines, key=lambda entry: entry.time_ns):
            kind = entry.template
            if kind in row.GUEST_STATE:
                self._in_state(entry)
            elif kind in row.GUEST_STOPPED and not self._unwanted:
                self._home = entry.node
                self._ends(entry.node, _Down(entry.time_ns, True), Why.NODE)
            elif kind in row.GUEST_RELOCATED:
                self._ends(self._home, _Down(entry.time_ns, False), Why.MOVED)
            elif kind in row.GUEST_RECOVERED:
                self._recovered(entry)
            elif kind in (*row.GUEST_STARTING, *row.GUEST_STARTED, *row.GUEST_NOT_STARTED):
                self._started_by(entry)
            if self._off is not None:
                self._off.evidence.append(entry)
            if self._off is not None and (kind in row.GUEST_STARTED or self._seen_last(entry)):
                self._off.until_ns, self._off.node = entry.time_ns, self._home
                yield self._off
                self._off, self._runs_ns = None, entry.time_ns
            elif kind in row.GUEST_STARTED:
                self._runs_ns = entry.time_ns
        if self._off is None and self._home and not self._unwanted and self._past.host_of(self._home) is None:
            down = went_down(self._past, self._home, self._runs_ns, lines[0].time_ns + _FOR_EVER_NS)
            if down is not None and (back := self._past.back(self._home, down.time_ns)) is not None and back.anew:
                self._off = Outage(self._guest, self._home, down.time_ns, down.sure, Why.NODE, [], node=self._home)
        if self._off is not None:
            last = self._off.evidence[-1] if self._off.evidence else None
            if last is not None and last.template in row.GUEST_STARTING:  # and there the lines end
                self._off.until_ns, self._off.node = last.time_ns, last.node
            yield self._off

    def _in_state(self, entry: LogEntry) -> None:
        """What the master wants of it: who stops it on purpose does not miss it."""
        old, new = entry.values[1:3]
        if len(entry.values) > 3 and (node := _NODE.search(entry.values[3])) is not None:
            self._home = node[1]
            if self._off is not None and not self._off.home:
                self._off.home = node[1]
        if new == "started" and old in ("request_start", "started"):
            self._unwanted = False
            self._runs_ns = entry.time_ns + 2 * ROUND_NS  # only then must it have been started
        elif new == "freeze":
            self._frozen_ns = entry.time_ns
        elif old == "freeze":
            self._home = self._home or self._out(entry, "unknown", (entry.time_ns - self._frozen_ns) / SECOND)
            seen = self._past.host_of(self._home) is not None  # its own lines tell
            if not seen and (down := went_down(self._past, self._home, self._frozen_ns, entry.time_ns)) is not None:
                since_ns = down.time_ns - 2 * ROUND_NS if self._frozen_ns == NO_TIME else self._frozen_ns
                self._ends(self._home, _Down(since_ns, False), Why.NODE)
        elif new == "fence":
            self._home = self._home or self._out(entry, "fence", 1)
            if self._off is None and (down := went_down(self._past, self._home, self._runs_ns, entry.time_ns)):
                self._ends(self._home, down, Why.FENCED)
        elif new in ("request_stop", "stopped") and old in ("started", "request_start"):
            self._unwanted, self._off = True, None

    def _out(self, entry: LogEntry, state: str, within_s: float) -> str:
        """The node of which the master said that it is in this state, "" if there is none, or more than one."""
        host = self._past.host_of(entry.node)
        seen = host.said(*row.HA_NODE_STATE).within(entry.time_ns, within_s, 1) if host is not None else ()
        nodes = {one.values[0] for one in seen if one.values[2] == state}
        return nodes.pop() if len(nodes) == 1 else ""

    def _ends(self, home: str, down: _Down, why: Why) -> None:
        if self._off is None:
            self._off = Outage(self._guest, home, down.time_ns, down.sure, why, [])

    def _recovered(self, entry: LogEntry) -> None:
        """The master starts it elsewhere: it was off since its node went down."""
        home, target = entry.values[1:3]
        if self._off is None:
            down = went_down(self._past, home, self._runs_ns, entry.time_ns) or _Down(entry.time_ns, False)
            self._ends(home, down, Why.FENCED)
        if self._off is not None:
            off = self._off
            off.home, off.why, off.taken_ns = home, Why.FENCED, entry.time_ns
            for host in self._past.hosts:
                for seen in host.said(*row.HA_NODE_STATE).within(entry.time_ns, 3600, 0):
                    if seen.values[0] == home and seen.values[2] == "fence":
                        off.given_up_ns = seen.time_ns
                silent_s = (off.given_up_ns - off.since_ns) / SECOND
                masters = host.said(*row.HA_LOCK_TAKEN).within(off.given_up_ns, silent_s, 0)
                off.new_master |= any(seen.values[0] == "ha_manager_lock" for seen in masters)
        self._home = target

    def _started_by(self, entry: LogEntry) -> None:
        """A node starts it: if nothing told of its end, it crashed, or went down with that node."""
        if self._off is None and not self._unwanted and self._home in ("", entry.node):
            if (down := went_down(self._past, entry.node, self._runs_ns, entry.time_ns)) is not None:
                self._ends(entry.node, down, Why.NODE)
            elif NO_TIME < self._runs_ns < entry.time_ns:
                self._ends(entry.node, _Down(max(self._runs_ns, entry.time_ns - ROUND_NS), False), Why.CRASHED)
        self._home = entry.node

    def _seen_last(self, entry: LogEntry) -> bool:
        """Is there no log of the node that is to start it? Then this is the last that is known."""
        moved = entry.template in row.GUEST_STATE and entry.values[1] in ("relocate", "freeze")
        if not (moved and entry.values[2] == "started") and entry.template not in row.GUEST_RECOVERED:
            return False
        host = self._past.host_of(self._home)
        if host is None and self._failed_after(entry):
            return False
        return (
            host is None
            or host.said(*row.GUEST_STARTING, *row.GUEST_STARTED, *row.GUEST_NOT_STARTED).first(entry.time_ns) is None
        )

    def _failed_after(self, entry: LogEntry) -> bool:
        """Does the master say soon after that it was not started there?"""
        kinds = (*row.GUEST_NOT_STARTED_THERE, *row.GUEST_IN_ERROR, *row.GUEST_STATE)
        lines = (one for host in self._past.hosts for one in host.said(*kinds).within(entry.time_ns + 1, 0, 300))
        return any(
            one.values[0].split("'")[0] == self._guest
            and (one.template not in row.GUEST_STATE or one.values[2].startswith("error"))
            for one in lines
        )


def went_down(past: History, name: str, after_ns: int, before_ns: int) -> _Down | None:
    """When a node went down for the last time between two moments, by its own lines and by those of the others."""
    host = past.host_of(name)
    missed_ns = silent_since(past, name, after_ns, before_ns)
    if host is None:
        return _Down(missed_ns, False) if missed_ns != NO_TIME else None
    if (last := host.said(*EXPIRED).last(before_ns)) is not None and last.time_ns > after_ns:
        return _Down(last.time_ns + (0 if last.template in row.WATCHDOG_FIRES else RESET_AFTER_NS), True)
    boot_ns = _booted(host, after_ns, before_ns)
    last = host.entries.last(boot_ns if boot_ns != NO_TIME else before_ns)
    if missed_ns != NO_TIME and (last is None or last.time_ns < missed_ns + _STILL_SPEAKS_NS):
        return _Down(missed_ns, last is not None)
    if boot_ns != NO_TIME and last is not None:
        return _Down(last.time_ns, False)
    return _Down(missed_ns, False) if NO_TIME not in (missed_ns, boot_ns) else None


def silent_since(past: History, name: str, after_ns: int, before_ns: int) -> int:
    """When the others had the last sign of a node before they missed it for the last time; ``NO_TIME`` if never."""
    missed = list(_missed(past, name, after_ns, before_ns))
    last_ns = max((seen_ns for seen_ns, _ in missed), default=NO_TIME)  # each of them has its own last sign of it
    return min((sign_ns for seen_ns, sign_ns in missed if seen_ns > last_ns - _ONE_LOSS_NS), default=NO_TIME)


def _booted(host: HostLog, after_ns: int, before_ns: int) -> int:
    """When the boot began whose end is the last before a moment: corosync alone may start at any time."""
    found = host.said(*row.WATCHDOG_STARTS, *BOOTS).last(before_ns)
    if found is None or found.time_ns <= after_ns:
        return NO_TIME
    begins = [entry.time_ns for entry in host.starts.within(found.time_ns, _ONE_BOOT_NS / SECOND, 0)]
    return min([found.time_ns, *(ns for ns in begins if ns > after_ns)])


def _missed(past: History, name: str, after_ns: int, before_ns: int) -> Iterator[tuple[int, int]]:
    """Each time a node was out of the others' ring or HA's list, and when they had last heard of it."""
    ids = {name, *(node for node, known in past.names.items() if known == name)}
    for host in past.hosts:
        if host.name == name:
            continue
        for ring in host.rings.since(after_ns + 1):
            if ring.time_ns >= before_ns:
                break
            if ids & ring.gone:
                yield ring.time_ns, _last_sign(host, ids, ring.time_ns)
        seen = host.said(*row.HA_NODE_STATE).last(before_ns)
        given_up_ns = NO_TIME
        while seen is not None and seen.time_ns > after_ns:
            if seen.values[0] == name and seen.values[2] == "fence":
                given_up_ns = seen.time_ns
            if seen.values[0] == name and seen.values[1:] == ("online", "unknown"):
                if not any(ids & ring.gone for ring in host.rings.within(seen.time_ns, _MISSED_WITHIN_S, 0)):
                    sign_ns = _last_sign(host, ids, seen.time_ns)
                    since_office = host.said(*row.HA_LOCK_TAKEN).within(seen.time_ns, 2, 0)
                    if sign_ns == seen.time_ns:  # no sign: the dead node was the master, if one took office just now
                        sign_ns -= (NEW_MASTER_S if since_office else HA_MISSES_S) * SECOND
                    yield seen.time_ns, sign_ns
                break
            seen = host.said(*row.HA_NODE_STATE).last(seen.time_ns)
        else:
            if given_up_ns != NO_TIME:  # the lines begin after it was missed
                yield given_up_ns, given_up_ns - (FENCE_DELAY_S + HA_MISSES_S) * SECOND


def _last_sign(host: HostLog, ids: Iterable[str], missed_ns: int) -> int:
    """When the last token went round, or the last link to the node was lost, before it was missed."""
    before = host.rings.last(missed_ns)
    from_ns = max(before.time_ns if before is not None else NO_TIME, missed_ns - _MISSED_WITHIN_S * SECOND)
    signs = [missed_ns]
    for entry in host.said(*row.TOKEN_LOST, *row.NO_ACTIVE_LINKS).since(from_ns):
        if entry.time_ns > missed_ns:
            break
        if entry.template in row.TOKEN_LOST:
            signs.append(entry.time_ns - int(amount(entry.values[0]) * 1e6))
        elif entry.values[0] in ids:
            signs.append(entry.time_ns)
    return min(signs)

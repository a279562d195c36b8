"""How a machine's life ended: a boot without a shutdown before it is a crash, a power cut or a reset.

Other lines decide which. What all nodes tell together decides more than each one alone.
"""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import Finding, found, rule
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import NO_TIME, UNREAD
from totemviz.replay.logs.command_output import RECORDED
from totemviz.replay.logs.history import EXPIRED, End, History, HostLog
from totemviz.units import SECOND

TOGETHER_NS = 120 * SECOND
"""Clocks, and lines that never reached a disk, leave so much open."""
QUORUM_S, RESET_S = 600, 150
"""A loss of quorum so long before an end may have led to it; the watchdog resets a node within the latter."""


def _unexplained(past: History, *, unsure: bool = False) -> list[tuple[HostLog, End]]:
    """Ends without a goodbye, but for those that the watchdog itself tells of.

    ``unsure``: also where somebody has picked lines, so that others may be missing.
    """
    return [
        (host, end)
        for host in past.hosts
        for end in past.ends(host)
        if (end.sure or (unsure and end.last.way != RECORDED))
        and not host.said(*EXPIRED).near(end.last.time_ns, 120, 60)
    ]


def _is_end_unknown(end: End) -> bool:
    """Does only ``last`` tell of it? It knows the next boot, and that no shutdown came before."""
    return end.boot.time_ns == end.last.time_ns and end.last.way == RECORDED


def _lost_quorum(host: HostLog, end: End, within_s: float) -> bool:
    return end.last.time_ns != NO_TIME and host.said(*row.NOT_QUORATE).near(end.last.time_ns, within_s, 1)


@rule
def node_crashed(past: History) -> Iterator[Finding]:
    """A boot without a shutdown before it."""
    for host, end in _unexplained(past):
        has_ha = any("active" in entry.values for entry in host.of(*row.HA_STATUS))
        case = ""
        if has_ha and _lost_quorum(host, end, RESET_S):
            case = "without_quorum"
        elif host.said(*row.NO_ACTIVE_LINKS).near(end.last.time_ns, 86_400, 1):
            case = "cut_off"
        last_words = host.said(*row.KERNEL_STUCK, *row.HARDWARE_ERROR, UNREAD).within(end.last.time_ns, 300, 1)
        words = last_words[-1].text if last_words else None
        since = None if _is_end_unknown(end) else end.last
        yield found([host.name], [end.last, end.boot], case, since=since, until=end.boot, last_words=words)


@rule
def power_lost(past: History) -> Iterator[Finding]:
    """All nodes break off in the same minute, and none had lost quorum before: they share the power."""
    ends = sorted(_unexplained(past, unsure=True), key=lambda one: one[1].boot.time_ns)
    count = max(len(past.hosts), len(past.ids))
    counted: dict[str, int | None] = {"both": count == 2 or None, "count": count if count > 2 else None}
    for place, (_, first) in enumerate(ends):
        near = [one for one in ends[place:] if one[1].boot.time_ns - first.boot.time_ns < TOGETHER_NS]
        nodes = {host.name for host, _ in near}
        lasts = [end.last.time_ns for _, end in near]
        is_sure = all(end.sure for _, end in near) or NO_TIME < max(lasts) < min(lasts) + TOGETHER_NS
        if is_sure and 1 < count == len(nodes) and not any(_lost_quorum(host, end, QUORUM_S) for host, end in near):
            case = "came_back" if all(_is_end_unknown(end) for _, end in near) else ""
            yield found(sorted(nodes), [end.last for _, end in near], case, counted, says_why=True)
            return

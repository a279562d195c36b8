"""The times at which a node's watchdog reset it.

The reset itself is rarely logged, because the last lines don't reach the disk. It follows watchdog-mux's messages after
a fixed delay.
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S, CLIENT_WARNING_S, DEVICE_TIMEOUT_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.replay.logs import BOOT_TEMPLATES, NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.node_history import IMMINENT_RESET_TEMPLATES, HostLog, LogHistory
from totemviz.replay.logs.time_index import TimeIndexedList
from totemviz.units import MS, SECOND

EXPIRY_TO_RESET_NS = (1 + DEVICE_TIMEOUT_S) * SECOND
"""The time from an expiry to the reset. watchdog-mux exits after 1 s, and then the device's timeout runs."""
WARNING_TO_RESET_NS = (CLIENT_TIMEOUT_S - CLIENT_WARNING_S) * SECOND + EXPIRY_TO_RESET_NS
_TOLERANCE_NS = 4 * SECOND
_COMPARED_S = 600
_REMOVAL_S = 40


class WatchdogReset(NamedTuple):
    """One reset of a node by its watchdog, as inferred from the node's log.

    Attributes:
        entries: The lines that show the reset: the expiry and the kernel's message, the warning and the next boot,
            or only the exit of watchdog-mux.
        delay_ns: The time from the first of these lines to the reset.
    """

    entries: list[LogEntry]
    delay_ns: int

    @property
    def time_ns(self) -> int:
        """The estimated local time of the reset, like `LogEntry.time_ns`, or `NO_TIME` if the log has no timestamps."""
        return NO_TIME if self.entries[0].time_ns == NO_TIME else self.entries[0].time_ns + self.delay_ns

    @property
    def last_update_ms(self) -> float:
        """The time from the HA services' last update of the watchdog to the first log line in `entries`.

        It is derived from the watchdog's fixed timeouts, and doesn't apply if an HA service died.
        """
        template = self.entries[0].template
        if template in catalog.WATCHDOG_FIRES:
            return 1000.0 * CLIENT_TIMEOUT_S + EXPIRY_TO_RESET_NS / MS
        return 1000.0 * (CLIENT_WARNING_S if template in catalog.WATCHDOG_ABOUT_TO_EXPIRE else CLIENT_TIMEOUT_S)


def find_watchdog_resets(host: HostLog) -> list[WatchdogReset]:
    """Return the watchdog resets that a node's log shows or implies, in time order."""
    groups: list[list[LogEntry]] = []
    for entry in sorted(host.iter_entries(*IMMINENT_RESET_TEMPLATES), key=lambda entry: (entry.time_ns, entry.line)):
        if not groups or entry.time_ns - groups[-1][0].time_ns > EXPIRY_TO_RESET_NS + 30 * SECOND:
            groups.append([])
        groups[-1].append(entry)
    expiries = host.select(*IMMINENT_RESET_TEMPLATES)
    for warning in host.iter_entries(*catalog.WATCHDOG_ABOUT_TO_EXPIRE):
        is_known = expiries.has_any_within(warning.time_ns, 0, 30) or any(
            0 <= warning.time_ns - group[0].time_ns <= WARNING_TO_RESET_NS for group in groups[-1:]
        )
        if not is_known and (boot := _find_boot_after_warning(host, warning)) is not None:
            groups.append([warning, boot])
    shown = TimeIndexedList(group[0] for group in groups)
    # An excerpt can begin just after the expiry.
    exits = (line for line in host.iter_entries(*catalog.WATCHDOG_MUX_EXITS) if not host.is_stopping(line.time_ns))
    groups += [[line] for line in exits if line.time_ns != NO_TIME and not shown.has_any_within(line.time_ns, 30, 30)]
    resets = [WatchdogReset(entries, _estimate_delay_ns(host, entries)) for entries in groups]
    return sorted((reset for reset in resets if not _has_survived(host, reset)), key=lambda reset: reset.time_ns)


def is_reset_confirmed(history: LogHistory, host: HostLog, reset: WatchdogReset) -> bool:
    """Return whether the logs show that a reset happened, and not only that it was due.

    A log that ends at the expiry proves nothing, because an isolated node with a broken watchdog is silent too. The
    proof is the kernel's message, a later start, or other nodes that lose the node at the time of the reset.
    """
    since_ns = reset.entries[0].time_ns
    has_fired = any(entry.template in catalog.WATCHDOG_FIRES for entry in reset.entries)
    if not has_fired and host.select(*catalog.EXITS_NORMALLY).find_within(since_ns, 0, reset.delay_ns / SECOND):
        return False  # The node might have completed its shutdown first.
    signs = host.select(*catalog.WATCHDOG_FIRES, *catalog.WATCHDOG_STARTS, *BOOT_TEMPLATES, *catalog.COROSYNC_STARTS)
    has_marker = bool(host.undated_boots) or max(host.boot_marker_times_ns.values(), default=NO_TIME) > since_ns
    rings = (ring for other in history.hosts for ring in other.rings.find_within(reset.time_ns, 0, _REMOVAL_S))
    return (
        signs.find_first_since(since_ns) is not None
        or (has_marker and reset.entries[0].template not in catalog.WATCHDOG_ABOUT_TO_EXPIRE)
        or ((rejoin := history.find_rejoin(host.name, since_ns)) is not None and bool(rejoin.has_restarted))
        or host.select(TOKEN_DELAYED).has_any_within(reset.time_ns, 2, 2)
        or any(host.name in history.resolve_names(ring.gone) for ring in rings)
    )


def _has_survived(host: HostLog, reset: WatchdogReset) -> bool:
    """Return whether the same corosync and pmxcfs processes keep logging after a reset was due.

    That happens if the watchdog is broken. Processes can get the same IDs after a boot, so a logged start rules it out.
    """
    since_ns, starts = reset.entries[0].time_ns, host.select(*BOOT_TEMPLATES, *catalog.COROSYNC_STARTS)
    if since_ns == NO_TIME:
        return False
    start = starts.find_first_since(since_ns)
    until_ns = inf if start is None else start.time_ns
    nearby = host.entries.find_within(since_ns, _COMPARED_S, _COMPARED_S)
    before = {(entry.process, entry.pid) for entry in nearby if entry.time_ns <= since_ns and entry.pid}
    after = {(entry.process, entry.pid) for entry in nearby if reset.time_ns + _TOLERANCE_NS < entry.time_ns < until_ns}
    return {process for process, _ in before & after} >= {COROSYNC, PMXCFS}


def _find_boot_after_warning(host: HostLog, warning: LogEntry) -> LogEntry | None:
    """Return the boot that follows a warning, if the log ends before the reset was due and resumes soon."""
    start = host.starts.find_first_since(warning.time_ns + 1)
    if start is not None and start.time_ns - warning.time_ns > _COMPARED_S * SECOND and warning.time_ns != NO_TIME:
        return None  # An excerpt might omit that the watchdog was updated in time.
    index = next(index for index, entry in enumerate(host.entries) if entry is warning)
    for entry in host.entries[index + 1 :]:
        if entry.template in BOOT_TEMPLATES:
            return entry
        if entry.time_ns > warning.time_ns + WARNING_TO_RESET_NS + _TOLERANCE_NS:
            break
    return None


def _estimate_delay_ns(host: HostLog, entries: list[LogEntry]) -> int:
    """Return the time from the first line to the reset, preferring the kernel's message and then a capture."""
    first = entries[0]
    if fired := next((entry for entry in entries if entry.template in catalog.WATCHDOG_FIRES), None):
        return fired.time_ns - first.time_ns
    delay_ns = WARNING_TO_RESET_NS if first.template in catalog.WATCHDOG_ABOUT_TO_EXPIRE else EXPIRY_TO_RESET_NS
    if first.template in catalog.WATCHDOG_MUX_EXITS:
        delay_ns = DEVICE_TIMEOUT_S * SECOND
    if first.time_ns != NO_TIME:
        for silence in host.select(TOKEN_DELAYED).find_within(first.time_ns + delay_ns, 2, 2):
            return silence.time_ns - first.time_ns - 1  # The reset precedes the silence that it causes.
        starts = host.select(*BOOT_TEMPLATES, *catalog.WATCHDOG_STARTS)
        if (start := starts.find_first_since(first.time_ns + 1)) is not None:  # The reset can't follow the next boot.
            return min(delay_ns, start.time_ns - first.time_ns - 1)
    return delay_ns

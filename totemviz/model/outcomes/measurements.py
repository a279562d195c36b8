"""Figures that only the events of a simulation provide: the watchdogs' margins, and the durations of writes."""

from collections.abc import Iterable, Sequence
from posixpath import dirname
from statistics import median

import msgspec

from totemviz.events import events as ev
from totemviz.protocols.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.units import SECOND

_WATCHDOG_EVENTS = (ev.WatchdogChanged, ev.NodeFenced, ev.NodePoweredOff)

MEASURED_EVENTS = frozenset({*_WATCHDOG_EVENTS, ev.WriteStarted, ev.WriteFinished})
"""The types of the events that an outcome is measured from."""

_HANGING_AFTER_NS = SECOND


class WriteTimes(msgspec.Struct, frozen=True):
    """How long the writes to /etc/pve took, from the first fault on.

    These are the writes that you or the scenario requested. If there are none, HA's own writes are measured instead.
    An HA daemon usually hangs in a read, before it writes, so its durations are left out if it waited for longer.

    Attributes:
        by_ha: Whether these are HA's own writes.
        since_s: The time from which HA's own writes are measured.
        succeeded: The number of writes that succeeded.
        failed: The number of requested writes that failed.
        hanging: The number of writes that have been waiting for more than a second, and haven't returned yet.
        median_s: The median duration of the successful writes, or None if there are none or it is left out.
        longest_s: The longest duration of a successful write, or None as for `median_s`.
        usual_s: The median duration of HA's writes before the first fault, or None for requested writes.
    """

    by_ha: bool
    since_s: float
    succeeded: int
    failed: int
    hanging: int
    median_s: float | None
    longest_s: float | None
    usual_s: float | None


def measure_watchdog_margins_s(events: Iterable[ev.Event], now_ns: int) -> dict[int, float]:
    """Return the least time that each armed watchdog has had left until its expiry, by node ID, or 0 if it expired."""
    expiries_ns: dict[int, int] = {}
    margins_ns: dict[int, list[int]] = {}
    for event in events:
        # Each of these events ends the running countdown, and a watchdog update starts the next one.
        if isinstance(event.body, _WATCHDOG_EVENTS) and event.node in expiries_ns:
            expiry_ns = expiries_ns.pop(event.node)
            margins_ns[event.node].append(expiry_ns - event.time_ns)
        if isinstance(event.body, ev.WatchdogChanged) and _is_counting_down(event.body):
            expiries_ns[event.node] = event.body.reset_ns - RESET_AFTER_EXPIRY_S * SECOND
            margins_ns.setdefault(event.node, [])
        if isinstance(event.body, ev.NodeFenced):
            margins_ns[event.node] = [0]
    for nodeid, expiry_ns in expiries_ns.items():
        margins_ns[nodeid].append(expiry_ns - now_ns)
    least_margins_ns = {nodeid: min(node_margins_ns) for nodeid, node_margins_ns in margins_ns.items()}
    return {nodeid: max(0, margin_ns) / SECOND for nodeid, margin_ns in least_margins_ns.items()}


def _is_counting_down(watchdog: ev.WatchdogChanged) -> bool:
    return watchdog.reset_ns >= 0


def measure_writes(
    events: Sequence[ev.Event], since_ns: int, now_ns: int, *, has_ha: bool, longest_hang_ns: int
) -> WriteTimes | None:
    """Return statistics for the requested writes, falling back to HA's writes. Return None if there are neither.

    `since_ns` is the time of the first fault. HA's writes before that time serve only as the baseline.
    `longest_hang_ns` is the longest time for which HA was held up on a node.
    """
    finished = {event.body.write: event.body for event in events if isinstance(event.body, ev.WriteFinished)}
    # Each dict maps a write's number to its start time.
    requested: dict[int, int] = {}
    ha_before_fault: dict[int, int] = {}
    ha_after_fault: dict[int, int] = {}
    for event in events:
        if not isinstance(event.body, ev.WriteStarted):
            continue
        if event.body.is_requested:
            requested[event.body.write] = event.time_ns
            continue
        creates_node_directory = dirname(event.body.path) == "nodes"  # A new node does this, even without HA.
        if not has_ha or creates_node_directory:
            continue
        if event.time_ns < since_ns:
            ha_before_fault[event.body.write] = event.time_ns
        else:
            ha_after_fault[event.body.write] = event.time_ns
    if requested:
        return _summarize_writes(requested, finished, since_ns, now_ns)
    if not ha_after_fault:
        return None
    times = _summarize_writes(ha_after_fault, finished, since_ns, now_ns)
    if longest_hang_ns / SECOND > (times.longest_s or 0):
        times = msgspec.structs.replace(times, median_s=None, longest_s=None)
    return msgspec.structs.replace(
        times,
        by_ha=True,
        failed=0,  # HA's attempts to take a lock fail routinely.
        usual_s=_summarize_writes(ha_before_fault, finished, since_ns, now_ns).median_s,
    )


def _summarize_writes(
    started_ns: dict[int, int], finished: dict[int, ev.WriteFinished], since_ns: int, now_ns: int
) -> WriteTimes:
    """Return the statistics of the writes in `started_ns`. The keys of both dicts are the numbers of writes."""
    ended = [finished[number] for number in started_ns if number in finished]
    durations_s = [write.took_ns / SECOND for write in ended if not write.failed]
    waits_ns = [now_ns - time_ns for number, time_ns in started_ns.items() if number not in finished]
    return WriteTimes(
        by_ha=False,
        since_s=since_ns / SECOND,
        succeeded=len(durations_s),
        failed=len(ended) - len(durations_s),
        hanging=sum(wait_ns > _HANGING_AFTER_NS for wait_ns in waits_ns),
        median_s=median(durations_s) if durations_s else None,
        longest_s=max(durations_s, default=None),
        usual_s=None,
    )

"""Chooses how full the write-ahead log (WAL) of config.db is when a disk fault begins in a repetition.

The level determines when the next checkpoint runs. The log of a real node can be at any level, and no single level is
the worst for every fault.
"""

from collections.abc import Sequence

from totemviz.events.actions import measure_action_ns
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import NEARLY_FULL_PERCENT, DiskFault, FillWal, RepairDisk
from totemviz.units import SECOND, Duration

_WAL_PERCENT_PER_S = 0.25
"""About how fast the HA daemons of three nodes fill the log."""

_MIN_RANGE_PERCENT = ROUND_S * _WAL_PERCENT_PER_S


def list_faults_without_level(actions: Sequence[Intervention]) -> list[DiskFault]:
    """Return the faults that affect an fsync, unless the user has chosen the level of the log for them."""
    faults = (action.adapt_to(actions) for action in actions if isinstance(action, DiskFault))
    return [fault for fault in faults if fault.affects_fsync and not fault.keep_wal]


def list_fills(actions: Sequence[Intervention], free_share: float, *, seeks_worst: bool) -> tuple[FillWal, ...]:
    """Return the actions that set the level at the start of each fault in `list_faults_without_level`.

    Args:
        actions: The interventions of the run.
        free_share: The position within the range of levels, from 0 for a full log to 1 for the lowest level.
        seeks_worst: Whether to leave out the levels from which a checkpoint would come too late to fence a node.
    """
    ranges_percent: dict[tuple[int, Duration], float] = {}
    for fault in list_faults_without_level(actions):
        range_percent = _measure_risky_range_percent(fault, actions) if seeks_worst else 100
        ranges_percent[fault.node, fault.at] = min(range_percent, ranges_percent.get((fault.node, fault.at), 100))
    fills = []
    for (node, at), range_percent in ranges_percent.items():
        percent = min(round(100 - free_share * range_percent, 1), NEARLY_FULL_PERCENT)
        fills.append(FillWal(at=at, node=node, percent=percent, exact=True))
    return tuple(fills)


def _measure_risky_range_percent(fault: DiskFault, actions: Sequence[Intervention]) -> float:
    """Return how far from full the log can be, if a checkpoint is to hang for as long as the watchdog allows."""
    repairs = (action for action in actions if isinstance(action, RepairDisk) and action.node == fault.node)
    durations_ns = [repair.at - fault.at for repair in repairs if repair.at > fault.at]
    if duration_ns := measure_action_ns(fault.to_event_body()):
        durations_ns.append(duration_ns)
    if not durations_ns:
        return 100
    spare_s = min(durations_ns) / SECOND - (CLIENT_TIMEOUT_S - ROUND_S)
    return min(max(spare_s * _WAL_PERCENT_PER_S, _MIN_RANGE_PERCENT), 100)


def format_fills(fills: Sequence[FillWal], shift_ns: int) -> tuple[str, ...]:
    """Return each fill in the syntax of `--fault`, for a command whose `--shift` postpones it by `shift_ns`."""
    return tuple(
        f"fill_wal node={fill.node} percent={fill.percent:g} exact=true at={Duration(max(0, fill.at - shift_ns))}"
        for fill in fills
    )

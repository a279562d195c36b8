"""Sets how full the write-ahead log (WAL) of config.db is when a disk fault begins.

pmxcfs calls fsync only in a checkpoint, which runs when the log is full. A simulation starts with a nearly empty log,
but the log of a real node can be at any level, so a disk fault has to be tested at other levels too.
"""

from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import NEARLY_FULL_PERCENT, DiskFault, FillWal
from totemviz.sim.scenario import Scenario
from totemviz.units import Duration


def list_faults_without_level(actions: Sequence[Intervention]) -> list[DiskFault]:
    """Return the faults that affect an fsync, unless `actions` have a `fill_wal` for the same node and time."""
    filled = {(action.node, action.at) for action in actions if isinstance(action, FillWal)}
    faults = (cast(DiskFault, action) for action in actions if action.affects_fsync)
    return [fault for fault in faults if (fault.node, fault.at) not in filled]


def list_fills(actions: Sequence[Intervention], percent: float = NEARLY_FULL_PERCENT) -> tuple[FillWal, ...]:
    """Return the actions that set the log to `percent` at the start of each fault in `list_faults_without_level`."""
    starts = dict.fromkeys((fault.node, fault.at) for fault in list_faults_without_level(actions))
    return tuple(FillWal(at=at, node=node, percent=percent, exact=True) for node, at in starts)


def add_fills(scenario: Scenario, fills: Sequence[FillWal]) -> Scenario:
    """Return a scenario with `fills` after its own interventions, which is also where `--fault` puts them."""
    return replace(scenario, interventions=(*scenario.interventions, *fills))


def format_fills(fills: Sequence[FillWal], shift_ns: int) -> tuple[str, ...]:
    """Return each fill in the syntax of `--fault`, for a command whose `--shift` postpones it by `shift_ns`."""
    return tuple(
        f"fill_wal node={fill.node} percent={fill.percent:g} exact=true at={Duration(max(0, fill.at - shift_ns))}"
        for fill in fills
    )

"""Sets how full the write-ahead log (WAL) of config.db is when a disk fault begins.

pmxcfs calls fsync only in a checkpoint, which runs when the log is full. A simulation starts with a nearly empty log,
but the log of a real node can be at any level, so a disk fault has to be tested at other levels too.
"""

from collections.abc import Sequence
from typing import TypeGuard

from msgspec.structs import replace

from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import (
    NEARLY_FULL_PERCENT,
    AddDiskLoad,
    FillWal,
    InjectDiskFault,
    SetDiskProfile,
    StallDisk,
)
from totemviz.sim.scenario import Scenario
from totemviz.units import Duration

DiskFault = StallDisk | AddDiskLoad | SetDiskProfile | InjectDiskFault


def affects_fsync(action: Intervention) -> TypeGuard[DiskFault]:
    """Return whether an action is a disk fault whose effect depends on a checkpoint. Write errors don't need one."""
    fails_writes = isinstance(action, InjectDiskFault) and action.fault in ("full", "io_error")
    return isinstance(action, DiskFault) and not fails_writes


def list_faults_without_level(actions: Sequence[Intervention]) -> list[DiskFault]:
    """Return the disk faults for which `actions` have no `fill_wal` on the same node and at the same time."""
    filled = {(action.node, action.at) for action in actions if isinstance(action, FillWal)}
    return [fault for fault in filter(affects_fsync, actions) if (fault.node, fault.at) not in filled]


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

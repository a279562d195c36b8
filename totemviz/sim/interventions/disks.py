"""Disk faults and disk load."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from totemviz.events.events import EventId
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.interventions.base import FieldError, Intervention
from totemviz.sim.storage.disk_profiles import find_profile_error, get_profile
from totemviz.units import SECOND, Duration

if TYPE_CHECKING:
    from totemviz.sim.interventions.simulation_api import SimulationApi


class StallDisk(Intervention, frozen=True, kw_only=True, tag="stall_disk"):
    """Make the disk of `node` unresponsive for `duration`."""

    node: int
    duration: Duration

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.stall(int(self.duration), event)


class SetDiskProfile(Intervention, frozen=True, kw_only=True, tag="set_disk"):
    """Change the disk of `node` to another `profile`, such as `usb-stick`. The data is kept."""

    node: int
    profile: str

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        return ("profile", unknown) if (unknown := find_profile_error(self.profile)) else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.set_profile(get_profile(self.profile), event)


class AddDiskLoad(Intervention, frozen=True, kw_only=True, tag="disk_load"):
    """Keep the disk of `node` busy with other I/O for `duration`.

    `kind` is `backup` (large requests) or `vm-io` (small writes by guests).
    """

    needs_power = True

    node: int
    duration: Duration = Duration(60 * SECOND)
    kind: Literal["backup", "vm-io"] = "backup"

    def apply(self, world: SimulationApi, event: EventId) -> None:
        if world.hosts[self.node].processes.powered:
            world.hosts[self.node].storage.add_load(self.kind, int(self.duration), event)


class InjectDiskFault(Intervention, frozen=True, kw_only=True, tag="disk_fault"):
    """Make the disk of `node` fail until it is repaired.

    `fault` is `full` (ENOSPC), `io_error` (EIO), `stuck` (requests never complete), `slow` (requests take `factor`
    times as long), or `lies` (syncs are acknowledged but not performed).
    """

    node: int
    fault: Literal["full", "io_error", "stuck", "slow", "lies"]
    factor: int = 10

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.inject_fault(self.fault, self.factor, event)


class RepairDisk(Intervention, frozen=True, kw_only=True, tag="repair_disk"):
    """Repair the disk of `node`. Requests that were waiting then complete."""

    node: int

    def explain_no_effect(self, world: SimulationApi) -> str:
        return "" if world.hosts[self.node].storage.has_fault else "the disk has no fault"

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.repair(event)

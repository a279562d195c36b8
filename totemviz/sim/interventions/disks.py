"""Disk faults and disk load."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Literal, Self

from msgspec.structs import replace

from totemviz.events.events import DiskWrittenBack, EventId, FileSystem
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES, DiskIo
from totemviz.sim.host.threads import PMXCFS, HostModel
from totemviz.sim.interventions.base import FieldError, Intervention, NoEffect
from totemviz.sim.storage.disk_profiles import find_profile_error, get_profile
from totemviz.units import SECOND, Duration

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi

NEARLY_FULL_PERCENT = 100 * (CHECKPOINT_PAGES - 1) / CHECKPOINT_PAGES
"""The level of the write-ahead log at which the next change starts a checkpoint."""

_SAME_DISK_TYPE = NoEffect("the node already has this type of disk", "choose another type")
_NO_DISK_FAULT = NoEffect("the disk has no fault")


class DiskFault(Intervention, frozen=True, kw_only=True):
    """The base class for the interventions that can impair the disk of `node`. Most also apply while it is off.

    pmxcfs calls fsync only in a checkpoint, which runs when the write-ahead log is full. A simulation starts with a
    nearly empty log, so a fault could be over before any fsync meets it. Therefore, the log is nearly full when a fault
    that delays fsync begins, unless `keep_wal` is true or a `fill_wal` has given the level.
    """

    node: int
    keep_wal: bool = False

    @property
    def affects_fsync(self) -> bool:
        return True

    @property
    def arguments(self) -> dict[str, object]:
        return {name: value for name, value in super().arguments.items() if name != "keep_wal"}

    def explain_delayed_effect(self, world: SimulationApi) -> str:
        host = world.hosts[self.node]
        return "" if host.processes.powered or host.is_boot_stalled else "the node is off"

    def adapt_to(self, actions: Sequence[Intervention]) -> Self:
        """Return a copy with `keep_wal` set if a `fill_wal` gave the level since the node's previous disk fault."""
        own_actions = [
            action for action in actions if isinstance(action, DiskFault | FillWal) and action.node == self.node
        ]
        earlier_faults = (action for action in own_actions if action.affects_fsync and action.at < self.at)
        previous_ns = max((fault.at for fault in earlier_faults), default=-1)
        is_level_given = any(
            isinstance(action, FillWal) and previous_ns < action.at <= self.at for action in own_actions
        )
        return replace(self, keep_wal=True) if is_level_given else self

    def name_assumption(self, world: SimulationApi) -> str:
        return "full_wal" if self._fills_wal(world) else ""

    def _fills_wal(self, world: SimulationApi) -> bool:
        """Return whether the fault begins with a nearly full log. A pmxcfs that is already stalled can't fill it."""
        host = world.hosts[self.node]
        can_write = host.pmxcfs is not None and not host.processes.threads[PMXCFS].is_stalled
        is_starting = world.now_ns < _get_opening_ns(world, self.node)
        return self.affects_fsync and not self.keep_wal and (can_write or is_starting)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        self._impair(world, event)
        if self._fills_wal(world):
            FillWal(node=self.node, percent=NEARLY_FULL_PERCENT, exact=True).apply(world, event)

    def _impair(self, world: SimulationApi, event: EventId) -> None:
        """Change the disk. Subclasses override this method, and `apply` calls it."""
        raise NotImplementedError


class StallDisk(DiskFault, frozen=True, kw_only=True, tag="stall_disk"):
    """Make the disk of `node` unresponsive for `duration`."""

    undone_by = "repair_disk"

    duration: Duration

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return self._explain_zero_duration(self.duration, plan)

    def _impair(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.stall(int(self.duration), event)


class SetDiskProfile(DiskFault, frozen=True, kw_only=True, tag="set_disk"):
    """Change the disk of `node` to another `profile`, such as `usb-stick`. The data is kept."""

    profile: str

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        message = find_profile_error(self.profile)
        return ("profile", message) if message else None

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        is_initial = get_profile(self.profile) == plan.get_disk_profile(self.node)
        return _SAME_DISK_TYPE.refusal if is_initial and not plan.might_undo(self.action_name) else ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        is_unchanged = get_profile(self.profile) == world.hosts[self.node].disk.device.profile
        return _SAME_DISK_TYPE if is_unchanged else None

    def restores_setting(self, world: SimulationApi) -> bool:
        return get_profile(self.profile).name == world.hosts[self.node].info.disk

    def _impair(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.set_profile(get_profile(self.profile), event)


class AddDiskLoad(DiskFault, frozen=True, kw_only=True, tag="disk_load"):
    """Keep the disk of `node` busy with other I/O for `duration`.

    `kind` is `backup` (large requests) or `vm-io` (small writes by guests).
    """

    needs_power = True

    duration: Duration = Duration(60 * SECOND)
    kind: Literal["backup", "vm-io"] = "backup"

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return self._explain_zero_duration(self.duration, plan)

    def _impair(self, world: SimulationApi, event: EventId) -> None:
        if world.hosts[self.node].processes.powered:
            world.hosts[self.node].storage.add_load(self.kind, int(self.duration), event)


class InjectDiskFault(DiskFault, frozen=True, kw_only=True, tag="disk_fault"):
    """Make the disk of `node` fail until it is repaired.

    `fault` is `full` (ENOSPC), `io_error` (EIO), `stuck` (requests never complete), `slow` (requests take `factor`
    times as long), or `lies` (syncs are acknowledged but not performed).
    """

    undone_by = "repair_disk"

    fault: Literal["full", "io_error", "stuck", "slow", "lies"]
    factor: int = 10

    @property
    def affects_fsync(self) -> bool:
        return self.fault not in ("full", "io_error")  # These fail the write, which comes before any fsync.

    def _fills_wal(self, world: SimulationApi) -> bool:
        if self.fault == "lies":  # A checkpoint wouldn't stall.
            return False
        # In the recordings, a hung ext4 disk blocks pmxcfs within seconds, in a write.
        host = world.hosts[self.node]
        can_block_write = host.disk.filesystem is FileSystem.EXT4 and host.processes.model is HostModel.MEASURED
        return super()._fills_wal(world) and not (self.fault == "stuck" and can_block_write)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if self.fault == "slow" and self.factor == 1 and not plan.follows(self.action_name):
            return "a factor of 1 doesn't slow down the disk; use a larger factor"
        return ""

    def _impair(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.inject_fault(self.fault, self.factor, event)


class FillWal(Intervention, frozen=True, kw_only=True, tag="fill_wal"):
    """Fill the write-ahead log of config.db on `node` to `percent`, as earlier writes would have done.

    No data changes. When the log is full, the next change makes pmxcfs run a checkpoint, which calls fsync. A log
    that is already fuller is left unchanged, unless `exact` is true.

    This gives the level for the node's next disk fault. Otherwise, the log is nearly full when a fault that
    delays fsync begins, except for a stuck ext4 disk in the measured model. With `keep_wal`, a fault leaves the log as
    it is.
    """

    needs_power = True

    node: int
    percent: float = 90
    exact: bool = False

    def apply(self, world: SimulationApi, event: EventId) -> None:
        pages = min(round(self.percent / 100 * CHECKPOINT_PAGES), CHECKPOINT_PAGES - 1)
        host = world.hosts[self.node]

        def fill(_: object) -> list[DiskIo]:
            if self.exact and (files := host.disk.restart_wal_above(pages)):
                host.processes.record(event, DiskWrittenBack(files))
            return host.disk.fill_wal(pages)

        # For a fault that begins at the start of the run, wait until pmxcfs has opened its database.
        opened_ns = _get_opening_ns(world, self.node)
        if self.exact and world.now_ns < opened_ns:
            world.scheduler.at(opened_ns, host.processes.post_pmxcfs, event, fill)
        else:
            host.processes.post_pmxcfs(event, fill)


def _get_opening_ns(world: SimulationApi, nodeid: int) -> int:
    """Return the time by which a node's first pmxcfs has opened its database."""
    return world.hosts[nodeid].settings.pmxcfs_delay_ns + SECOND


class RepairDisk(Intervention, frozen=True, kw_only=True, tag="repair_disk"):
    """Repair the disk of `node`. Requests that were waiting then complete."""

    node: int

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return "" if plan.might_undo(self.action_name) else _NO_DISK_FAULT.refusal

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return None if world.hosts[self.node].storage.has_fault else _NO_DISK_FAULT

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].storage.repair(event)

"""What can happen to a disk."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from totemviz.corosync.conf import CorosyncConf
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.sim.storage.disk_profiles import PROFILES, unknown_disk
from totemviz.units import SECOND, Duration

if TYPE_CHECKING:
    from totemviz.sim.world import World


class StallDisk(Intervention, frozen=True, kw_only=True, tag="stall_disk"):
    """The disk of ``node`` answers nothing for ``duration``."""

    node: int
    duration: Duration

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].storage.stall(int(self.duration), event)


class SetDisk(Intervention, frozen=True, kw_only=True, tag="set_disk"):
    """Give ``node`` a disk of another profile; the data stays."""

    node: int
    profile: str

    def problem(self, conf: CorosyncConf) -> Problem:
        return ("profile", unknown) if (unknown := unknown_disk(self.profile)) else None

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].storage.change_disk(PROFILES[self.profile], event)


class LoadDisk(Intervention, frozen=True, kw_only=True, tag="disk_load"):
    """Others on the host of ``node`` keep the queue of its disk full for ``duration``.

    ``kind``: a ``backup`` with large requests, or ``vm-io``, small writes of guests.
    """

    node: int
    duration: Duration = Duration(60 * SECOND)
    kind: Literal["backup", "vm-io"] = "backup"

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].storage.load(self.kind, int(self.duration), event)


class DiskFault(Intervention, frozen=True, kw_only=True, tag="disk_fault"):
    """The disk of ``node`` fails from now on, until it is mended.

    ``fault``: ``full`` (ENOSPC), ``io_error`` (EIO), ``stuck`` (nothing is ever answered), ``slow`` (everything takes
    ``factor`` times as long) or ``lies`` (acknowledges syncs it has not done).
    """

    node: int
    fault: Literal["full", "io_error", "stuck", "slow", "lies"]
    factor: int = 10

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].storage.fault(self.fault, self.factor, event)


class MendDisk(Intervention, frozen=True, kw_only=True, tag="mend_disk"):
    """The disk of ``node`` works again, and answers what waited for it."""

    node: int

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].storage.mend(event)

"""What an administrator does to guests, with Proxmox' own tools."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from totemviz.corosync.conf import CorosyncConf
from totemviz.sim.host import pve_commands
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.sim.interventions.ha import HaManager
from totemviz.units import MS, Duration

if TYPE_CHECKING:
    from totemviz.sim.world import World

VMID_MIN, VMID_MAX = 100, 999_999_999

_DISKS = Duration(200 * MS)


class OfGuest(Intervention, frozen=True, kw_only=True):
    """By a tool on ``node``, of the guest ``vmid``; it must be there unless it is being created."""

    node: int
    vmid: int = 100

    def problem(self, conf: CorosyncConf) -> Problem:
        if not VMID_MIN <= self.vmid <= VMID_MAX:
            return "vmid", f"{self.vmid} is no VMID; use {VMID_MIN} to {VMID_MAX}"
        return None

    def guest(self, world: World) -> pve_commands.Guest:
        """The guest as a tool on this node would name it: on this very node, of the kind the guest list has."""
        host = world.hosts[self.node]
        known = None if host.pmxcfs is None else host.pmxcfs.memdb.guests.guests.get(self.vmid)
        return pve_commands.Guest(self.vmid, "qemu" if known is None else known.type, host.info.name)


class CreateGuest(OfGuest, frozen=True, kw_only=True, tag="create_guest"):
    """``qm create`` or ``pct create`` (``kind`` qemu or lxc).

    Its disks take ``takes`` to make, under a cluster-wide lock if they are on a shared ``storage``. A VMID in use
    anywhere is refused, by pmxcfs at the latest.
    """

    kind: Literal["qemu", "lxc"] = "qemu"
    config: str = "cores: 2\nmemory: 2048\n"
    storage: str = ""
    takes: Duration = _DISKS

    def do(self, world: World, event: int) -> None:
        clients, config = world.clients, self.config.encode()
        process = clients.hosts[self.node].tool()
        guest = pve_commands.Guest(self.vmid, self.kind, world.hosts[self.node].info.name)
        program = pve_commands.create_guest(process, guest, config, self.storage, int(self.takes))
        clients.run(self.node, guest.path, program, event, size=len(self.config))


class MigrateGuest(OfGuest, frozen=True, kw_only=True, tag="migrate_guest"):
    """``qm migrate VMID`` to the node ``target``; copying takes ``takes``."""

    target: int
    takes: Duration = Duration(1000 * MS)

    def problem(self, conf: CorosyncConf) -> Problem:
        if self.target == self.node:
            return "target", "a guest migrates to another node; name one"
        return super().problem(conf)

    def do(self, world: World, event: int) -> None:
        name, target_name = world.guests.name(self.guest(world)), world.hosts[self.target].info.name
        if world.guests.is_protected(name, self.node):  # Proxmox' tools leave it to the HA manager then
            HaManager(node=self.node, command=f"crm-command migrate {name} {target_name}").do(world, event)
        else:
            world.guests.move(name, self.node, target_name, event, takes_ns=int(self.takes), service=False)

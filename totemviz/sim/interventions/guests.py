"""Commands that create and migrate guests."""

from typing import TYPE_CHECKING, Literal

from totemviz.events.events import EventId
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sentinels import ANY_NODE
from totemviz.sim.host import pve_commands
from totemviz.sim.interventions.base import FieldError, Intervention, NoEffect
from totemviz.sim.interventions.ha import RunHaManager
from totemviz.units import MS, Duration

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi

VMID_MIN = 100
VMID_MAX = 999_999_999

_DISK_CREATION_TIME = Duration(200 * MS)


class GuestIntervention(Intervention, frozen=True, kw_only=True):
    """The base class for commands that run on the node with the ID `node` and apply to the guest with the ID `vmid`."""

    needs_power = True

    node: int
    vmid: int = 100

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if not VMID_MIN <= self.vmid <= VMID_MAX:
            return "vmid", f"{self.vmid} isn't a valid VMID; use {VMID_MIN} to {VMID_MAX}"
        return None


class CreateGuest(GuestIntervention, frozen=True, kw_only=True, tag="create_guest"):
    """Create the guest `vmid` on `node`, with `qm create` if `kind` is `qemu`, or `pct create` if it is `lxc`.

    `config` is the text of the guest's configuration file. Creating its disks lasts for `duration`, and holds a
    cluster-wide lock if `storage` names a shared storage. The command fails if the VMID is in use, or after it has
    held that lock for 60 s.
    """

    kind: Literal["qemu", "lxc"] = "qemu"
    config: str = "cores: 2\nmemory: 2048\n"
    storage: str = ""
    duration: Duration = _DISK_CREATION_TIME

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        is_in_use = self.vmid in plan.initial_guests and not plan.might_undo(self.action_name)
        return self._describe_conflict().refusal if is_in_use else ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        pmxcfs = world.hosts[self.node].pmxcfs
        if pmxcfs is not None and self.vmid in pmxcfs.memdb.guests.guests:
            return self._describe_conflict()
        return super().explain_no_effect(world)

    def _describe_conflict(self) -> NoEffect:
        return NoEffect(f"guest {self.vmid} already exists", "use another VMID")

    def apply(self, world: SimulationApi, event: EventId) -> None:
        clients = world.clients
        config = self.config.encode()
        process = clients.hosts[self.node].make_client_process()
        guest = pve_commands.GuestRef(self.vmid, self.kind, world.hosts[self.node].info.name)
        program = pve_commands.create_guest(process, guest, config, self.storage, int(self.duration))
        clients.run(self.node, guest.path, program, event)


class MigrateGuest(GuestIntervention, frozen=True, kw_only=True, tag="migrate_guest"):
    """Run `qm migrate` on `node` to move the guest `vmid` from that node to the node `target`.

    Copying the guest lasts for `duration`. If the guest is HA-managed, the request goes to the HA manager instead, and
    `duration` is ignored.
    """

    target: int
    duration: Duration = Duration(1000 * MS)

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if self.target == self.node:
            return "target", "the guest is already on that node; choose a different target"
        return super().validate_fields(conf)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        # HA accepts the request on any node.
        source = ANY_NODE if plan.might_use_ha else self.node
        return plan.explain_missing_guest(self.vmid, source) or plan.explain_needless_move(self.vmid, self.target)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        sid = world.guests.get_service_id(world.guests.resolve_guest(self.vmid, self.node))
        target_name = world.hosts[self.target].info.name
        # Proxmox VE passes the request for an HA-managed guest to the HA manager.
        if world.guests.is_ha_managed(sid, self.node):
            RunHaManager(node=self.node, command=f"crm-command migrate {sid} {target_name}").apply(world, event)
        else:
            world.guests.migrate(sid, self.node, target_name, event, copy_ns=int(self.duration), by_daemon=False)

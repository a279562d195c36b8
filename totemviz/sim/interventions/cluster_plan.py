"""Holds what is known about a cluster before the simulation starts, to reject faults that would have no effect.

An intervention's `action` is the name of its type, such as `power_loss`.
"""

from collections.abc import Callable
from itertools import permutations
from typing import NamedTuple

from totemviz.events.actions import ActionTopic, collect_actions
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sentinels import QNETD_ID
from totemviz.sim.host.threads import HA_DAEMONS, PVE_HA_LRM, WATCHDOG_MUX
from totemviz.sim.net.links import NetworkSpec
from totemviz.sim.storage.disk_profiles import DiskProfile

NO_WATCHDOG = "the simulator has no watchdog without HA (a real node does); enable HA"
"""The error message for an intervention that needs a watchdog, in a cluster without HA."""


class ClusterPlan(NamedTuple):
    """A cluster at the time of an intervention, as far as its scenario determines it.

    The result of an earlier action depends on the run, so the plan assumes that the action might have changed anything
    that an action of its type can change.

    Attributes:
        conf: The corosync configuration after the earlier actions.
        network: The initial settings of all links.
        get_disk_profile: Returns the initial disk type of the node with a given ID.
        initial_guests: The ID of the node on which each guest starts, by VMID.
        has_unknown_guests: Whether the cluster starts from a config.db, whose guests aren't in `initial_guests`.
        has_local_disks: Whether some guests can start only on their own node.
        has_ha: Whether the cluster starts with HA-managed guests.
        has_idle_lrm: Whether pve-ha-lrm runs even without HA-managed guests.
        is_stable: Whether the network, the disks, and the protocol rules use their defaults, so that only an action can
            cause a failure.
        earlier_actions: The names of the actions that come before the intervention, such as `power_loss`.
        undoing_actions: The names of the actions that can undo those earlier actions, such as `repair_disk`.
        all_actions: The names of all actions of the run, including the later ones.
    """

    conf: CorosyncConf
    network: NetworkSpec
    get_disk_profile: Callable[[int], DiskProfile]
    initial_guests: dict[int, int]
    has_unknown_guests: bool
    has_local_disks: bool
    has_ha: bool
    has_idle_lrm: bool
    is_stable: bool
    earlier_actions: frozenset[str]
    undoing_actions: frozenset[str]
    all_actions: frozenset[str]

    def follows(self, action: str) -> bool:
        """Return whether the action with this name comes before the intervention."""
        return action in self.earlier_actions

    def might_undo(self, action: str) -> bool:
        """Return whether the action with this name might have an earlier action to undo. See `undone_by`."""
        return action in self.undoing_actions

    @property
    def follows_write(self) -> bool:
        """Whether an earlier action might have changed any file in /etc/pve."""
        return any(map(self.follows, collect_actions(ActionTopic.WRITE)))

    @property
    def might_edit_conf(self) -> bool:
        """Whether an action might change corosync.conf, at any time in the run."""
        editing_actions = {"add_node", "edit_conf", *collect_actions(ActionTopic.WRITE)}
        return not self.all_actions.isdisjoint(editing_actions)

    @property
    def is_undisturbed(self) -> bool:
        """Whether it is certain that no node has stopped and no guest has moved yet."""
        return self.is_stable and not self.earlier_actions

    def might_have_link(self, is_selected: Callable[[int, int], bool]) -> bool:
        """Return whether `is_selected` might accept the source and target ID of a link, at any time in the run."""
        if "add_node" in self.all_actions:
            return True
        endpoints = [node.nodeid for node in self.conf.nodes]
        if self.conf.quorum.device is not None:
            endpoints.append(QNETD_ID)
        return any(is_selected(*link) for link in permutations(endpoints, 2))

    @property
    def might_use_ha(self) -> bool:
        """Whether a guest might be HA-managed by the time of the intervention."""
        return self.has_ha or self.follows("ha_manager")

    def explain_missing_daemon(self, process: str) -> str:
        """Return why the simulator doesn't run the daemon with this name, or "" if the daemon might run."""
        is_idle_lrm = process == PVE_HA_LRM and self.has_idle_lrm
        if process not in HA_DAEMONS or self.might_use_ha or is_idle_lrm:
            return ""
        if process == WATCHDOG_MUX:
            return NO_WATCHDOG
        return f"{process} is simulated only with HA-managed guests; enable HA"

    def explain_missing_guest(self, vmid: int, nodeid: int = 0) -> str:
        """Return why a guest can't be on a node, or "" if it might be. A `vmid` or `nodeid` of 0 is a wildcard."""
        if self.has_unknown_guests or self.follows_write:
            return ""
        guests = self.initial_guests
        if not guests:
            return "the cluster has no guests; add a guest first"
        if vmid and vmid not in guests:
            return f"there is no guest {vmid}; use an existing VMID, such as {min(guests)}"
        might_have_failed_over = self.might_use_ha and not self.is_undisturbed
        might_have_moved = self.might_undo("migrate_guest") or might_have_failed_over
        if not nodeid or might_have_moved:
            return ""
        if vmid and guests[vmid] != nodeid:
            return f"guest {vmid} is on node {guests[vmid]}; choose that node"
        return "" if nodeid in guests.values() else f"node {nodeid} has no guests; choose another node"

    def explain_needless_move(self, vmid: int, target: int) -> str:
        """Return an error message if the guest is already on the node with the ID `target`, and otherwise ""."""
        is_there = self.is_undisturbed and self.initial_guests.get(vmid) == target
        return f"guest {vmid} is already on node {target}; choose another target" if is_there else ""

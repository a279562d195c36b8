"""The three-node cluster on which every level is played, and the facts about it that goals depend on.

Each node has an admin who can set the memory of VM 100 to a value that is unique to that node.
"""

import re
from dataclasses import dataclass
from typing import Literal

from totemviz.activities.puzzles.moves import INITIAL_VALUE, NODE_IDS, NODES, VALUES, Move, Node, Verb
from totemviz.events import events as ev
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration

VMID = "100"
GUEST_NODE_ID = 3
"""The node that runs the VM. It isn't the HA master, because replacing the master takes another minute."""

CONFIG_PATH = "nodes/pve{nodeid}/qemu-server/100.conf"

DELAY_HOPS = 6
"""A delayed packet arrives two laps of the token late."""

# The virtual time at which a level starts. By then, the cluster has booted, and HA has chosen its master.
START_NS = 3 * SECOND
START_WITH_HA_NS = 20 * SECOND

OBSERVED_TYPES = frozenset((ev.WriteFinished, MembershipInstalled, ev.GuestStarted))
"""The types of the events that `PuzzleCluster.observe` needs."""


def parse_value(text: bytes | None) -> int:
    """Return the value of the `memory:` line in a VM's configuration or in a packet, or 0 if there is none."""
    match = re.search(rb"memory: (\d{4})", text or b"")
    return int(match[1]) if match else 0


@dataclass
class Write:
    """A write by a node's admin.

    Attributes:
        node: The node on which the admin works.
        isolated: The node that was isolated when the write began, or None.
        result: The answer that the admin got. It is `aborted` if the node lost power first.
    """

    node: Node
    isolated: Node | None
    result: Literal["waiting", "ok", "refused", "aborted"] = "waiting"

    @property
    def value(self) -> int:
        """The memory that the write sets."""
        return VALUES[self.node]


class PuzzleCluster:
    """A simulated cluster that has booted, and on which every node has `memory: 2048` in the configuration of VM 100.

    The constructor takes the scenario. Pass the later events of `world` to `observe`.

    Attributes:
        world: The simulation.
        writes: The admins' writes since the start of the level, by node, in order. Each admin writes at most once.
        isolated: The node whose links are cut, or None.
        acknowledged_value: The value of the latest write that got an OK, or 0.
        has_new_membership: Whether a membership has formed since the start of the level.
        guest_ran_twice: Whether VM 100 has started on one node while it was running on another.
    """

    def __init__(self, scenario: Scenario) -> None:
        self.world = World(scenario, build_cluster_conf(scenario))
        self.writes: dict[Node, Write] = {}
        self.isolated: Node | None = None
        self.acknowledged_value = 0
        self.has_new_membership = False
        self.guest_ran_twice = False
        start_ns = START_WITH_HA_NS if self.world.has_ha else START_NS
        # The first change after a boot waits for the disk, which would distort the timing of the level's first write.
        self.world.run_until(start_ns - SECOND)
        self._write_value("A", INITIAL_VALUE)
        self.world.run_until(start_ns)

    @property
    def running(self) -> list[Node]:
        """The nodes that have power."""
        return [node for node, nodeid in NODE_IDS.items() if self.world.hosts[nodeid].processes.powered]

    @property
    def values(self) -> dict[Node, int]:
        """The memory of VM 100 according to each node on which pmxcfs is running."""
        hosts = {node: self.world.hosts[nodeid] for node, nodeid in NODE_IDS.items()}
        return {
            node: parse_value(host.processes.read_file(self._find_config(node)))
            for node, host in hosts.items()
            if host.pmxcfs is not None
        }

    @property
    def guest_hosts(self) -> list[Node]:
        """The nodes on which VM 100 is running."""
        return [node for node, nodeid in NODE_IDS.items() if self.world.guests.is_running(f"vm:{VMID}", nodeid)]

    def get_totem(self, node: Node) -> TotemStateMachine | None:
        """Return a node's Totem state machine, or None if its corosync isn't running."""
        return self.world.hosts[NODE_IDS[node]].totem

    def list_members(self, node: Node) -> list[Node]:
        """Return the members of a node's membership, or an empty list if its corosync isn't running."""
        machine = self.get_totem(node)
        return [NODES[nodeid] for nodeid in machine.members] if machine else []

    def allows(self, verb: Verb, node: Node) -> bool:
        """Return whether a verb can be applied to a node, or to a packet that is on its way to that node."""
        is_running = node in self.running
        match verb:
            case Verb.WRITE:
                return is_running and node not in self.writes
            case Verb.BOOT:
                return not is_running
            case Verb.ISOLATE:
                return is_running and self.isolated is None
            case Verb.RECONNECT:
                return self.isolated == node
        return is_running

    def apply(self, move: Move, sent_event: int) -> None:
        """Make a move. If it applies to a packet, `sent_event` is the ID of the event that sent the packet."""
        world = self.world
        nodeid = NODE_IDS[move.node]
        hop_time = world.scenario.network.delay
        match move.verb:
            case Verb.DROP:
                world.intervene(do.DropPacket(sent_event=sent_event, target=nodeid))
            case Verb.DELAY:
                delay = Duration(DELAY_HOPS * hop_time)
                world.intervene(do.DelayPacket(sent_event=sent_event, target=nodeid, duration=delay))
            case Verb.DUPLICATE:
                world.intervene(do.DuplicatePacket(sent_event=sent_event, target=nodeid, duration=hop_time))
            case Verb.WRITE:
                self.write(move.node)
            case Verb.CUT_POWER:
                world.intervene(do.CutPower(node=nodeid))
            case Verb.BOOT:
                world.intervene(do.StartNode(node=nodeid))
            case Verb.ISOLATE:
                self.isolated = move.node
                world.intervene(do.CutLinks(nodes=(nodeid,)))
            case Verb.RECONNECT:
                self.isolated = None
                world.intervene(do.RestoreLinks())

    def write(self, node: Node) -> None:
        """Let the admin of a node write that node's value."""
        self.writes[node] = Write(node, self.isolated)
        self._write_value(node, VALUES[node])

    def observe(self, event: ev.Event) -> Write | None:
        """Update the facts that the daemons don't keep, and return the write that the event acknowledges, if any."""
        match event.body:
            case ev.WriteFinished(is_requested=True, result=result):
                write = self.writes[NODES[event.node]]
                if result is None:
                    write.result = "aborted"
                elif result < 0:
                    write.result = "refused"
                else:
                    write.result = "ok"
                    self.acknowledged_value = write.value
                    return write
            case MembershipInstalled():
                self.has_new_membership = True
            case ev.GuestStarted(twice=True):
                self.guest_ran_twice = True
        return None

    def _write_value(self, node: Node, value: int) -> None:
        content = f"cores: 2\nmemory: {value}\n"
        self.world.intervene(do.WriteInPlace(node=NODE_IDS[node], path=self._find_config(node), content=content))

    def _find_config(self, node: Node) -> str:
        """Return the path of the VM's configuration on a node. HA moves the file when it recovers the VM."""
        read_file = self.world.hosts[NODE_IDS[node]].processes.read_file
        paths = [CONFIG_PATH.format(nodeid=nodeid) for nodeid in NODES]
        path_of_new_file = paths[0]
        return next((path for path in paths if read_file(path) is not None), path_of_new_file)

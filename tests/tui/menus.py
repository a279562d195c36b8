"""Situations and results that the tests of the menus share."""

from tests.tui.harness import User
from tests.tui.sessions import started
from totemviz.events.events import DatagramDropped, Event, NodeInfo
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.effects import MessagesMulticast
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.units import MS

NODES = [NodeSnapshot(NodeInfo(index + 1, f"pve{index + 1}", 1, letter="ABC"[index]), 1000) for index in range(3)]


def multicast_from_a(nodes: int = 3) -> Simulation:
    """Return a cluster at the end of the stage in which A multicasts a test message."""
    session = started(Scenario(cluster=ClusterSpec(nodes=nodes)))
    session.intervene(do.SendMessage(node=1))
    while not (isinstance(body := session.cursor.event.body, MessagesMulticast) and body.count):
        Stepper(session, size=StepSize.EVENT).forward()
    return session


def list_results(session: Simulation, kind: type) -> list[Event]:
    """Run for a moment, and return the events of a kind since the first intervention."""
    session.advance(10 * MS)
    first = session.world.applied[0].after_event
    return [event for event in session.timeline if event.id > first and isinstance(event.body, kind)]


def list_drops(session: Simulation) -> list[tuple[str, int]]:
    return [(event.body.kind, event.body.target) for event in list_results(session, DatagramDropped)]


def list_actions(user: User) -> list[do.Intervention]:
    return list(user.workspace.simulation.world.applied)

"""Tests the heading of the Packet page."""

from tests.views.synthetic import Playable
from totemviz.events.events import DatagramReceived
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.tui.pages.details.packet_page import PacketPage
from totemviz.units import SECOND
from totemviz.views.drawing.context import RenderContext


def test_the_sending_event_has_the_number_that_go_to_accepts() -> None:
    """The user interface counts events from 1, and event IDs count from 0."""
    world = World(Scenario(), build_cluster_conf(Scenario()))
    world.run_until(2 * SECOND)
    received = next(event for event in world.timeline[:] if isinstance(event.body, DatagramReceived))
    session = Playable(world.timeline)
    session.cursor.move_to(received.id)
    heading = PacketPage().list_lines(RenderContext(session, received.time_ns), 100)[0]
    assert heading[-1][0].endswith(f"(event #{received.body.sent + 1})")

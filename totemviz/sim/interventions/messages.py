"""Messages that show how Totem works, without changing any file."""

from typing import TYPE_CHECKING

from totemviz.events.events import EventId
from totemviz.events.message_contents import TEST_MESSAGE_KEY
from totemviz.sim.host.processes import IPC_NS
from totemviz.sim.host.threads import COROSYNC, PMXCFS
from totemviz.sim.interventions.base import Intervention, NoEffect

if TYPE_CHECKING:
    from totemviz.sim.interventions.simulation_api import SimulationApi


class SendMessage(Intervention, frozen=True, kw_only=True, tag="send"):
    """Add one test message to the send queue of `node`, which multicasts it when it gets the token.

    The message is a status update of pmxcfs, so it needs no quorum and isn't written to disk. If several small messages
    wait on the same node, corosync packs them into one Totem message. The text is `hello`, or `hello #2` if `number`
    is 2, and so on.
    """

    needs_power = True
    settle_ns = IPC_NS

    node: int
    number: int = 1

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        if no_effect := super().explain_no_effect(world):
            return no_effect
        for process in COROSYNC, PMXCFS:
            if not world.hosts[self.node].processes.is_alive(process):
                return NoEffect(f"{process} isn't running on the node")
        return None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        processes = world.hosts[self.node].processes
        text = "hello" if self.number == 1 else f"hello #{self.number}"

        def send() -> None:
            if processes.pmxcfs is not None:
                effects = processes.pmxcfs.set_status(world.now_ns, TEST_MESSAGE_KEY, text.encode())
                processes.execute_effects(PMXCFS, effects, event)

        processes.run_on_worker_thread(PMXCFS, send)

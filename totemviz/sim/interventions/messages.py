"""Messages that show how Totem works, without changing any file."""

from typing import TYPE_CHECKING

from totemviz.events.events import EventId
from totemviz.events.message_contents import TEST_MESSAGE_KEY
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.host.processes import IPC_NS
from totemviz.sim.host.threads import COROSYNC, PMXCFS
from totemviz.sim.interventions.base import FieldError, Intervention, NoEffect

if TYPE_CHECKING:
    from totemviz.sim.interventions.simulation_api import SimulationApi

MAX_SIZE_KIB = 32
"""The largest status value that pmxcfs accepts (`CFS_MAX_STATUS_SIZE`)."""


class SendMessage(Intervention, frozen=True, kw_only=True, tag="send"):
    """Add `count` test messages to the send queue of `node`, which multicasts them when it gets the token.

    Each is a status update of pmxcfs, so it needs no quorum and isn't written to disk. Its text, such as `hello #2`, is
    numbered from `number` and padded to `size_kib`. Corosync packs waiting messages into packets of up to 64 KiB, so it
    takes a burst such as `count=200 size_kib=12` to reach the limits of flow control.
    """

    needs_power = True
    settle_ns = IPC_NS

    node: int
    number: int = 1
    count: int = 1
    size_kib: int = 0

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if self.size_kib > MAX_SIZE_KIB:
            return "size_kib", f"pmxcfs refuses a status update of {self.size_kib} KiB; use 0 to {MAX_SIZE_KIB}"
        return None

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        if no_effect := super().explain_no_effect(world):
            return no_effect
        for process in COROSYNC, PMXCFS:
            if not world.hosts[self.node].processes.is_alive(process):
                return NoEffect(f"{process} isn't running on the node")
        return None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        processes = world.hosts[self.node].processes

        def send() -> None:
            if processes.pmxcfs is None:
                return
            for number in range(self.number, self.number + self.count):
                text = "hello" if number == 1 else f"hello #{number}"
                value = text.encode().ljust(self.size_kib * 1024, b"\0")
                effects = processes.pmxcfs.set_status(world.now_ns, TEST_MESSAGE_KEY, value)
                processes.execute_effects(PMXCFS, effects, event)

        processes.run_on_worker_thread(PMXCFS, send)

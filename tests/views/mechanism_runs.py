"""Runs in which one mechanism of the protocols is at work. Each function returns a session at the end of its run."""

from tests.views.cluster.situations import at, simulate
from totemviz.session.session import Session
from totemviz.sim import interventions as do

PATH = "nodes/pve1/qemu-server/100.conf"


def write(seconds: float, node: int, memory: int) -> do.WriteFile:
    return do.WriteFile(at=at(seconds), node=node, path=PATH, content=f"memory: {memory}\n", replace=False)


def lose_a_message(nodes: int = 3, *, ha: bool = False) -> Session:
    """C misses the message that carries `memory: 2048`, and requests it."""
    drop = do.DropMessage(at=at(6.0002), target=3)
    return simulate(7, write(5, 1, 1024), write(6, 1, 2048), drop, nodes=nodes, ha=ha)


def lose_a_node(nodes: int = 4) -> Session:
    """The last node loses power, and the others agree on a new membership."""
    return simulate(14, do.CutPower(at=at(3), node=nodes), nodes=nodes)


def recover_a_message() -> Session:
    """C misses a message from D, which then loses power, so that recovery has to resend the message."""
    faults = do.DropMessage(at=at(3.0003), target=3), do.CutPower(at=at(3.00045), node=4)
    return simulate(12, write(2, 1, 1024), write(3, 4, 4096), *faults, nodes=4)


def catch_up() -> Session:
    """C is isolated while two files change, and then rejoins."""
    storage = do.WriteFile(at=at(13), node=2, path="storage.cfg", content="dir: backup\n")
    return simulate(
        22,
        write(2, 1, 1024),
        do.CutLinks(at=at(3), nodes=(3,)),
        write(12, 1, 2048),
        storage,
        do.RestoreLinks(at=at(15)),
    )

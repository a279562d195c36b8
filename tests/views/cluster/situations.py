"""The situations that the Cluster view is designed for. Each one is a session with the cursor at a telling point."""

import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

from tests.interop.qdevice_recorder import build_conf
from tests.paths import TESTS
from totemviz.events import events as ev
from totemviz.model.steps.layers import ALL_LAYERS
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import Rules
from totemviz.recording.input_files import InputOpener
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.session.storage.input_loading import open_session
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, StartSpec, build_cluster_conf
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext


def at(seconds: float) -> Duration:
    return Duration(round(seconds * SECOND))


def simulate(
    seconds: float, *actions: Any, nodes: int = 3, ha: bool | HaSpec = False, conf: str = "", **options: Any
) -> Simulation:
    """Return a simulation with its cursor at this time."""
    scenario = Scenario(
        seed=options.pop("seed", 7),
        host_model=options.pop("host_model", HostModel.MEASURED),
        cluster=ClusterSpec(nodes=nodes, totem=options.pop("totem", {})),
        ha=HaSpec(tuple(range(1, nodes + 1))) if ha is True else ha or HaSpec(),
        interventions=actions,
        **options,
    )
    session = Simulation(scenario, parse(conf, "corosync.conf") if conf else build_cluster_conf(scenario))
    session.advance(at(seconds))
    return session


def seek(session: Session, kind: type, matches: Callable[[Any], object] = bool, times: int = 1) -> Session:
    """Step to the next event of a kind whose body matches, several times over."""
    limit_ns = session.cursor_time_ns + 60 * SECOND
    while times:
        assert Stepper(session, size=StepSize.EVENT).forward() is MoveResult.STEP and session.cursor_time_ns < limit_ns
        body = session.cursor.event.body
        if isinstance(body, kind) and matches(body):
            times -= 1
    return session


def start_write(*actions: Any, node: int = 1, **options: Any) -> Simulation:
    """Return a simulation in which a client has just started to overwrite a file."""
    return simulate(4, do.WriteFile(at=at(3), node=node), *actions, do.WriteFile(at=at(4), node=node), **options)


def reach_multicast(session: Session) -> Session:
    return seek(session, totem.MessagesMulticast, lambda body: body.count, times=2)


def write_in_large_cluster(count: int) -> Session:
    """Return a cluster in which one disk hangs while another node multicasts a write. 32 nodes take about 10 s."""
    start = StartSpec(stagger=Duration(0), pmxcfs_delay=at(0.2))
    actions = do.InjectDiskFault(at=at(0.6), node=count - 3, fault="stuck"), do.WriteFile(at=at(3), node=5)
    return reach_multicast(simulate(3, *actions, nodes=count, start=start))


def open_files(*paths: Path) -> Session:
    with InputOpener() as opener:
        return open_session(opener.open_inputs([str(path) for path in paths]), load_fully=True)


def open_capture(seconds: float) -> Session:
    session = open_files(TESTS / "recording/data/kill-pve1.pcap.gz")
    session.advance(at(seconds))
    return session


def open_logs() -> Session:
    session = open_files(TESTS / "explain/cases/log-one-late-then-one-cut-off.txt")
    session.cursor.move_to(len(session.timeline) - 1)
    return session


def with_second_link(conf: str) -> str:
    return re.sub(r"ring0_addr: \S+\.(\d+)", r"\g<0>\n    ring1_addr: 10.0.1.\1", conf)


def set_memory(seconds: float, node: int, memory: int) -> do.WriteFile:
    return do.WriteFile(
        at=at(seconds), node=node, path="nodes/pve1/qemu-server/100.conf", content=f"memory: {memory}\n", replace=False
    )


def write_on_two_nodes(**options: Any) -> Session:
    session = simulate(6, set_memory(5, 1, 1024), set_memory(6, 1, 2048), set_memory(6, 3, 4096), **options)
    return seek(seek(session, ev.WriteFinished, times=2), totem.TokenReceived, times=2)


def lose_a_write() -> Session:
    faults = do.DropMessage(at=at(3.0002)), do.CutPower(at=at(3.00045), node=1), do.StartNode(at=at(20), node=1)
    return simulate(27, set_memory(2, 1, 1024), set_memory(3, 1, 2048), *faults, seed=1)


def recover_a_message() -> Session:
    faults = do.DropMessage(at=at(3.0003), target=3), do.CutPower(at=at(3.00045), node=4)
    session = simulate(10, set_memory(2, 1, 1024), set_memory(3, 4, 4096), *faults, nodes=4, seed=1)
    return seek(session, totem.MembershipInstalled, times=3)


def deliver_out_of_order() -> Session:
    delay = do.SetLinkDelay(at=at(2.9), source=3, target=2, delay=at(0.0004))
    edits = [do.WriteInPlace(at=at(3), node=node, content=f"memory: {size}\n") for node, size in ((1, 4096), (3, 8192))]
    return simulate(3.1, set_memory(2, 1, 1024), delay, *edits, rules=Rules(total_order=False), seed=1)


DROP = do.DropMessage(at=at(4), target=3)
HANG = do.InjectDiskFault(at=at(5), node=3, fault="stuck")
CUT = do.CutLinks(at=at(5), nodes=(3,))
QDEVICE = {"nodes": 2, "ha": True, "conf": build_conf(2, "ffsplit")}
BURST = do.WriteFile(at=at(3), node=1, path="file{n}", content="x" * 4096, count=60, interval=Duration(100))

SITUATIONS: dict[str, Callable[[], Session]] = {
    "idle": lambda: simulate(3),
    "write": lambda: reach_multicast(start_write()),
    "write-returned": lambda: seek(start_write(), ev.WriteFinished),
    "write-durable": lambda: seek(start_write(), ev.DiskWrittenBack, times=3),
    "two-writes": lambda: write_on_two_nodes(ha=True),
    "lost-write": lose_a_write,
    "configurations": recover_a_message,
    "order-differs": deliver_out_of_order,
    "request": lambda: seek(start_write(DROP), totem.TokenPassed, lambda body: body.rtr),
    "retransmit": lambda: seek(start_write(DROP), totem.RetransmitChecked, lambda body: body.resent),
    "window": lambda: seek(
        simulate(3, BURST, totem={"window_size": 2}), totem.MessagesMulticast, lambda body: body.queued
    ),
    "hung-disk": lambda: simulate(45.2, HANG, ha=True),
    "fenced": lambda: simulate(81.2, HANG, ha=True),
    "article": lambda: simulate(8.2, HANG, ha=True, host_model=HostModel.ARTICLE),
    "gather": lambda: simulate(10.4, CUT),
    "join": lambda: seek(simulate(10.4, CUT), totem.StateEntered, lambda body: body.failed == (3,)),
    "recovery": lambda: seek(simulate(10.4, CUT), totem.StateEntered, lambda body: body.state == "RECOVERY", times=2),
    "partition": lambda: simulate(30.2, CUT, ha=True),
    "middle-isolated": lambda: simulate(14, do.CutLinks(at=at(3), nodes=(2,))),
    "five-split": lambda: simulate(14, do.CutLinks(at=at(3), nodes=(4, 5)), nodes=5),
    "one-way-cut": lambda: simulate(5.5, do.CutLinkOneWay(at=at(5), source=1, target=3)),
    "duplicates": lambda: simulate(4, do.SetPacketDuplication(at=at(3), percent=20.0, target=2)),
    "qdevice": lambda: simulate(9, **QDEVICE),
    "qdevice-node-offline": lambda: simulate(45, do.CutPower(at=at(10), node=2), **QDEVICE),
    "redundant-links": lambda: simulate(
        8, do.FailSwitch(at=at(3), duration=at(30)), nodes=2, conf=with_second_link(build_conf(2, "ffsplit"))
    ),
    "one-node": lambda: simulate(3, nodes=1),
    "five-nodes": lambda: reach_multicast(start_write(node=2, nodes=5)),
    "eight-nodes": lambda: reach_multicast(start_write(do.DropMessage(at=at(4), target=7), node=5, nodes=8)),
    "capture": lambda: open_capture(2.2),
    "logs": open_logs,
}


def render(context: RenderContext, size: tuple[int, int], layers=ALL_LAYERS) -> str:
    """Return the picture as it looks without color."""
    canvas = draw_scene(build_scene(context, layers), *size, flat=True)
    return "\n".join(canvas.get_text(y).rstrip() for y in range(canvas.height)).strip("\n") + "\n"


def find_named_nodes(scene: ClusterScene, canvas: Canvas) -> set[int]:
    """Return the IDs of the nodes whose name is visible in their own area of a picture."""
    nodeids = set()
    for spot in canvas.hotspots:
        if spot.nodeid and spot.event_id < 0:
            rows = (canvas.get_text(y)[spot.region.x : spot.region.right] for y in spot.region.line_range)
            if re.search(rf"\b{scene.nodes[spot.nodeid].short_name}\b", " ".join(rows)):
                nodeids.add(spot.nodeid)
    return nodeids


@cache
def get_context(situation: str) -> RenderContext:
    session = SITUATIONS[situation]()
    return RenderContext(session, session.cursor_time_ns)

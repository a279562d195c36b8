"""Records the pictures of the README and the manual from the real program: `python -m tests.manual.pictures [NAME...]`.

Each picture is recorded twice, once for a desktop and once for a phone.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

from tests.interop.qdevice_recorder import build_conf
from tests.manual.reference import DOCS
from totemviz.api.scenario_builder import READY_TIME, ClusterOptions, build_scenario
from totemviz.debugger.conditions import compile_condition
from totemviz.debugger.step_sizes import StepSize
from totemviz.lessons.catalog import find_lesson
from totemviz.lessons.recordings import find_recording
from totemviz.lessons.schema import Lesson
from totemviz.session.disk_comparison import DiskTrial, TrialResult
from totemviz.session.jobs import run_job
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, build_cluster_conf
from totemviz.sim.world import build_node_infos
from totemviz.tui.svg.headless_recorder import ScreenRecorder, record_app
from totemviz.units import SECOND, US, Duration
from totemviz.web.manual import NARROW_SUFFIX

IMAGES = DOCS / "images"
PHONE_SIZE = (46, 34)
_DISK_TRIAL_RESULTS: dict[DiskTrial, TrialResult] = {}
"""The disk trials take a long time, so both sizes of their picture share the results."""


def start_cluster(scenario: Scenario | None = None) -> Simulation:
    """Return a simulation whose cluster is up and idle."""
    scenario = scenario or Scenario()
    simulation = Simulation(scenario, build_cluster_conf(scenario))
    simulation.advance(20 * SECOND)
    return simulation


def start_ha_cluster() -> Simulation:
    return start_cluster(Scenario(ha=HaSpec((1, 2, 3))))


def start_qdevice_cluster() -> Simulation:
    return start_cluster(Scenario(cluster=ClusterSpec(conf_text=build_conf(2, "ffsplit"))))


def get_simulation(recorder: ScreenRecorder) -> Simulation:
    session = recorder.app.workspace.session
    assert isinstance(session, Simulation)
    return session


async def intervene(recorder: ScreenRecorder, *interventions: do.Intervention, duration_s: float = 2.0) -> None:
    """Apply interventions, and add a frame."""
    for intervention in interventions:
        get_simulation(recorder).intervene(intervention)
    await recorder.refresh()
    recorder.capture(duration_s)


async def run_until(recorder: ScreenRecorder, condition: str, duration_s: float = 2.5) -> None:
    """Run the simulation until a condition is true, and add a frame."""
    simulation = get_simulation(recorder)
    compiled = compile_condition(condition, build_node_infos(simulation.world.conf))
    assert run_job(simulation.run_until_job(compiled, 300 * SECOND)), condition
    await recorder.refresh()
    recorder.capture(duration_s)


async def step_until(
    recorder: ScreenRecorder, condition: str, size: StepSize = StepSize.STAGE, duration_s: float = 1.8
) -> None:
    """Add a frame for each step until a condition is true."""
    simulation = get_simulation(recorder)
    compiled = compile_condition(condition, build_node_infos(simulation.world.conf))
    for _ in range(100):
        simulation.step(size)
        await recorder.refresh()
        recorder.capture(duration_s)
        if compiled.is_true(simulation.cursor.state, None, simulation.cursor_time_ns):
            return
    raise AssertionError(f"{condition} didn't become true")


async def show_write(recorder: ScreenRecorder, duration_s: float = 1.8) -> None:
    await intervene(recorder, do.WriteFile(node=1))
    await step_until(recorder, "write(1).done and write(1).applied == 3", duration_s=duration_s)


async def show_overview(recorder: ScreenRecorder) -> None:
    await show_write(recorder, duration_s=0.6)
    await intervene(recorder, do.InjectDiskFault(node=3, fault="stuck"))
    await recorder.play(60 * SECOND, frame_count=12, duration_s=0.7)
    await run_until(recorder, "node_fenced")


async def show_token(recorder: ScreenRecorder) -> None:
    for _ in range(6):
        get_simulation(recorder).step(StepSize.HOP)
        await recorder.refresh()
        recorder.capture(1.5)


async def show_four_stages(recorder: ScreenRecorder) -> None:
    get_simulation(recorder).intervene(do.WriteFile(node=2))
    await run_until(recorder, "happened(token_received, B)")
    for _ in range(4):
        get_simulation(recorder).step(StepSize.STAGE, follow_writes=False)
        await recorder.refresh()
        recorder.capture(2.5)


async def show_lost_packet(recorder: ScreenRecorder) -> None:
    get_simulation(recorder).intervene(do.DropMessage(target=3))
    get_simulation(recorder).intervene(do.WriteFile(node=1))
    await run_until(recorder, "happened(datagram_dropped, C)")
    await run_until(recorder, "happened(retransmit_checked, C)")
    await run_until(recorder, "token.rtr > 0")
    await step_until(recorder, "write(1).applied == 3", duration_s=2.2)


async def show_aru(recorder: ScreenRecorder) -> None:
    get_simulation(recorder).intervene(do.DropMessage(target=3))
    get_simulation(recorder).intervene(do.WriteFile(node=1))
    await run_until(recorder, "happened(datagram_dropped, C)")
    await step_until(recorder, "token.aru < token.seq", StepSize.HOP, duration_s=2.5)
    await run_until(recorder, "node(C).aru == token.seq")
    await step_until(recorder, "token.aru == token.seq", StepSize.HOP, duration_s=2.5)


async def show_concurrent_writes(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.WriteFile(node=1), do.WriteFile(node=3, path="qemu-server/101.conf"))
    await run_until(recorder, "node(A).queue > 0 and node(C).queue > 0")
    for condition in ("write(1).delivered > 0 or write(2).delivered > 0", "write(1).done or write(2).done"):
        await run_until(recorder, condition)
    await run_until(recorder, "write(1).applied == 3 and write(2).applied == 3")


async def show_write_safety(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.WriteFile(node=1))
    await run_until(recorder, "write(1).done and write(1).applied == 3")
    await recorder.play(24 * SECOND, frame_count=3, duration_s=1.0)
    await run_until(recorder, "write(1).durable == 3")


async def show_catching_up(recorder: ScreenRecorder) -> None:
    simulation = get_simulation(recorder)
    simulation.intervene(do.CutLinks(nodes=(3,)))
    simulation.advance(10 * SECOND)
    simulation.intervene(do.WriteFile(node=1))
    await run_until(recorder, "write(1).done and write(1).applied == 2")
    await intervene(recorder, do.RestoreLinks())
    for condition in ("node(C).mode == START_SYNC", "node(C).mode == UPDATE", "every(mode == SYNCED)"):
        await run_until(recorder, condition)
    await recorder.play(SECOND)


async def show_write_despite_hung_disk(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.InjectDiskFault(node=3, fault="stuck"), do.WriteFile(node=3))
    await run_until(recorder, "node(C).blocked > 5s")
    await intervene(recorder, do.WriteFile(node=1, path="qemu-server/101.conf"))
    await run_until(recorder, "write(2).done")
    await recorder.play(3 * SECOND, frame_count=3)


async def show_hung_ring_id_write(recorder: ScreenRecorder) -> None:
    simulation = get_simulation(recorder)
    simulation.intervene(do.StopClusterServices(node=2))
    simulation.advance(5 * SECOND)
    await intervene(recorder, do.InjectDiskFault(node=3, fault="stuck"), do.StartNode(node=2))
    await run_until(recorder, "node(C).blocked > 500ms")
    await recorder.play(4 * SECOND, frame_count=2)
    await recorder.play(12 * SECOND)


async def show_saturated_disks(recorder: ScreenRecorder) -> None:
    usb_stick = do.SetDiskProfile(node=3, profile="usb-stick")
    await intervene(recorder, usb_stick, do.AddDiskLoad(node=2), do.AddDiskLoad(node=3))
    writes = do.WriteFile(node=2, path="notes-{n}.txt", replace=True, count=200, interval=Duration(500 * US))
    get_simulation(recorder).intervene(writes)
    await recorder.play(9 * SECOND, frame_count=3, duration_s=1.5)


async def show_membership(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.CutPower(node=3))
    await recorder.play(2 * SECOND, frame_count=4, duration_s=0.8)
    await run_until(recorder, "some(GATHER)")
    await recorder.play(3 * SECOND, frame_count=4, duration_s=0.8)
    for condition in ("some(COMMIT)", "some(RECOVERY)", "node(A).members == 2 and node(B).members == 2"):
        await run_until(recorder, condition)
    await recorder.play(SECOND)


async def show_partition(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.CutLinks(nodes=(3,)))
    await recorder.play(10 * SECOND, frame_count=8, duration_s=0.9)


async def show_qdevice(recorder: ScreenRecorder) -> None:
    recorder.capture(2.0)
    await intervene(recorder, do.CutPower(node=2))
    await recorder.play(16 * SECOND, frame_count=8, duration_s=0.9)


async def show_fencing(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.CutLinks(nodes=(3,)))
    await recorder.play(60 * SECOND, frame_count=15, duration_s=0.8)
    await run_until(recorder, "node_fenced")


async def show_failover(recorder: ScreenRecorder) -> None:
    get_simulation(recorder).intervene(do.CutLinks(nodes=(3,)))
    await recorder.press("2")
    await recorder.play(160 * SECOND, frame_count=16, duration_s=0.7)


async def show_hung_disk_timeline(recorder: ScreenRecorder) -> None:
    simulation = get_simulation(recorder)
    simulation.intervene(do.InjectDiskFault(node=3, fault="stuck"))
    simulation.advance(85 * SECOND)
    await recorder.press("2")


async def show_two_models(recorder: ScreenRecorder) -> None:
    get_simulation(recorder).intervene(do.InjectDiskFault(node=3, fault="stuck"))
    get_simulation(recorder).advance(5 * SECOND)
    await recorder.press("2", "c")
    await recorder.play(80 * SECOND, frame_count=5, duration_s=1.5)


async def show_recording(recorder: ScreenRecorder) -> None:
    await recorder.press("end", "2", "c")


async def show_lesson(recorder: ScreenRecorder) -> None:
    await recorder.refresh()


async def show_disks(recorder: ScreenRecorder) -> None:
    await recorder.run_command("disks")
    comparison = recorder.app.screen.comparison
    comparison.results = _DISK_TRIAL_RESULTS
    while comparison.advance_trials() or comparison.advance_loops(SECOND // 3):
        pass
    await recorder.press("left", "right")


def simulate_what_if(**options: Any) -> Callable[[], Simulation]:
    """Return a function that starts the cluster of a `totemviz run` command in the guide "What if?"."""

    def start() -> Simulation:
        simulation = Simulation(*build_scenario(ClusterOptions(**options)))
        simulation.advance(READY_TIME)
        return simulation

    return start


def show_timeline_after(duration_s: int) -> Callable[[ScreenRecorder], Awaitable[None]]:
    async def show(recorder: ScreenRecorder) -> None:
        get_simulation(recorder).advance(duration_s * SECOND)
        await recorder.press("2")

    return show


async def show_distant_write(recorder: ScreenRecorder) -> None:
    await intervene(recorder, do.WriteFile(node=1))
    await step_until(recorder, "write(1).done and write(1).applied == 3", StepSize.HOP, duration_s=1.2)


class Picture(NamedTuple):
    """How to record one picture. `still_index` selects the frame for viewers that prefer reduced motion."""

    title: str
    open_source: Callable[[], Session | Lesson | None]
    show: Callable[[ScreenRecorder], Awaitable[None]]
    size: tuple[int, int] = (100, 26)
    still_index: int = -1


PICTURES = {
    "overview": Picture("A write, and then a hung disk", start_ha_cluster, show_overview, (120, 36), -5),
    "write": Picture("The path of a write", start_cluster, show_write, (110, 30)),
    "token": Picture("The token", start_cluster, show_token),
    "four-stages": Picture("The four stages of a token visit", start_cluster, show_four_stages, (110, 26)),
    "lost-packet": Picture("A lost packet", start_cluster, show_lost_packet, (110, 30), 2),
    "aru": Picture("A node lowers aru", start_cluster, show_aru, (110, 30), 3),
    "cpg": Picture("Two writes at the same time", start_cluster, show_concurrent_writes, (110, 30)),
    "write-safety": Picture("A write becomes durable", start_cluster, show_write_safety, (110, 30), 1),
    "catching-up": Picture("A node catches up", start_cluster, show_catching_up, (110, 30), -3),
    "hung-disk": Picture(
        "A write while another node's disk hangs", start_cluster, show_write_despite_hung_disk, (110, 30)
    ),
    "ring-id": Picture("A disk hangs during a membership change", start_cluster, show_hung_ring_id_write, (110, 30)),
    "saturated-disks": Picture(
        "An SSD and a USB stick during a backup", start_cluster, show_saturated_disks, (110, 30)
    ),
    "membership": Picture("A new membership", start_cluster, show_membership),
    "partition": Picture("A network partition", start_cluster, show_partition),
    "qdevice": Picture("Two nodes and a QDevice", start_qdevice_cluster, show_qdevice, (100, 30)),
    "fencing": Picture("A node is fenced", start_ha_cluster, show_fencing, (110, 32), -6),
    "failover": Picture("The timeline of a failover", start_ha_cluster, show_failover, (110, 30)),
    "timeline": Picture("A hung disk in the Timeline view", start_ha_cluster, show_hung_disk_timeline, (120, 32)),
    "two-models": Picture("A hung disk in both host models", start_ha_cluster, show_two_models, (120, 44)),
    "recording": Picture(
        "A real recording and its simulation",
        lambda: find_recording("hung-disk").open_session(),
        show_recording,
        (120, 44),
    ),
    "what-if-switch": Picture(
        "The switch is down for 30 seconds",
        simulate_what_if(fault=("fail_switch duration=30s",)),
        show_timeline_after(45),
        (120, 32),
    ),
    "what-if-distance": Picture(
        "A write in a cluster with a distant node",
        simulate_what_if(ha=False, fault=("delay nodes=3 delay=32.5ms at=10s",)),
        show_distant_write,
        (110, 30),
    ),
    "what-if-rooms": Picture(
        "Two rooms and a QDevice",
        simulate_what_if(nodes=4, qdevice=True, fault=("partition nodes=3,4 keep_qnetd=true",)),
        show_timeline_after(150),
        (120, 36),
    ),
    "what-if-token": Picture(
        "A token timeout of 30 seconds",
        simulate_what_if(totem=("token=30000",), fault=("power_loss node=3",)),
        show_timeline_after(75),
        (120, 32),
    ),
    "lesson": Picture("A lesson", lambda: find_lesson("four-stages"), show_lesson, (120, 32)),
    "disks": Picture("Compare disks", lambda: None, show_disks, (120, 40)),
}


async def render_picture(picture: Picture, size: tuple[int, int]) -> str:
    async with record_app(picture.open_source(), size) as recorder:
        await picture.show(recorder)
        return recorder.render(picture.title, still_index=picture.still_index)


def render_files(name: str) -> dict[Path, str]:
    """Return the SVG text of a picture's desktop and phone versions, by the path of their file."""
    picture = PICTURES[name]
    sizes = {".svg": picture.size, NARROW_SUFFIX: PHONE_SIZE}
    # The pictures must not depend on the terminal in which they are recorded.
    with patch.dict(os.environ, TERM="xterm-256color"):
        os.environ.pop("NO_COLOR", None)
        return {IMAGES / f"{name}{end}": asyncio.run(render_picture(picture, size)) for end, size in sizes.items()}


def main(names: list[str]) -> None:
    for name in names or PICTURES:
        for path, svg in render_files(name).items():
            path.write_text(svg, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])

"""Records the pictures of the README and the manual from the real program: `python -m tests.manual.pictures [NAME...]`.

Each picture is recorded twice, once for a desktop and once for a phone. This module has the pictures of the whole
screen. The command also writes the figures of "How it works", which `tests.manual.figures` defines.
"""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest.mock import patch

from rich.segment import Segment
from rich.style import Style

from tests.activities.exercises.samples import check_quickly_in_child
from tests.checkup.clusters import JOB_A, get_checkup
from tests.manual.figures.catalog import FIGURES, IMAGES, record_steps, render_figure_files
from tests.tui.key_recorder import KeyRecorder, record_keys
from totemviz.activities.catalog import find_lesson
from totemviz.activities.exercises.catalog import ARU, DISCARD, EXERCISES, assemble_solution
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.stall.cluster import START_NS
from totemviz.activities.stall.run import MAX_FRAME_S
from totemviz.api.scenario_builder import READY_TIME, ClusterOptions, build_scenario
from totemviz.events.events import Event
from totemviz.examples.recordings import find_recording
from totemviz.model.debugger.conditions import compile_condition
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.effects import PacketDelivered, RetransmitChecked, TokenPassed
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.sim.world import build_node_infos
from totemviz.tui.animated_canvas import TRANSITION_FRAMES, AnimatedCanvas
from totemviz.tui.files.frame_capture import STEP_DURATION_S
from totemviz.tui.headless.idle_wait import wait_until_settled
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.transition import Still, Transition
from totemviz.views.svg.renderer import Frame
from totemviz.web.manual import NARROW_SUFFIX

SUFFIXES = ".svg", NARROW_SUFFIX
"""How the file names of a picture's desktop and phone versions end."""
PHONE_SIZE = (46, 34)
MOTION_S = 0.64
"""The duration of a transition. It is longer than in the app, because the reader doesn't know when a step begins."""

STALL_AT_NS = START_NS + 3 * SECOND
STALL_TIME_LAPSE = 2
"""How many times faster than the live screen its recording plays."""
VERDICT_S = 8

MAX_STEPS = 40
"""The number of key presses after which a recording gives up."""


def start_ha_cluster() -> Simulation:
    """Return a simulation whose cluster is up and idle, with an HA-managed guest on each node."""
    scenario = Scenario(ha=HaSpec((1, 2, 3)))
    simulation = Simulation(scenario, build_cluster_conf(scenario))
    simulation.advance(20 * SECOND)
    return simulation


class MotionRecorder(KeyRecorder):
    """A recorder that also captures how the sprites slide from the previous frame to the current one."""

    _previous = Still(Canvas(0, 0))

    def capture(self, duration_s: float = STEP_DURATION_S) -> None:
        for picture in self.app.screen.query(AnimatedCanvas):
            if picture.size:
                self._capture_transition(picture)
        super().capture(duration_s)

    def _capture_transition(self, picture: AnimatedCanvas) -> None:
        picture.transition = Transition(self._previous, picture.still)
        self._previous = picture.still
        if picture.transition:
            for frame in range(TRANSITION_FRAMES):
                picture.frame = frame
                picture.request_redraw()
                picture.refresh()
                super().capture(MOTION_S / TRANSITION_FRAMES)
        picture.frame = TRANSITION_FRAMES
        picture.refresh()


def get_simulation(recorder: KeyRecorder) -> Simulation:
    session = recorder.app.workspace.session
    assert isinstance(session, Simulation)
    return session


async def step_until(
    recorder: KeyRecorder, condition: str, size: StepSize = StepSize.STEP, duration_s: float = 1.8
) -> None:
    """Add a frame for each step until a condition is true."""
    simulation = get_simulation(recorder)
    compiled = compile_condition(condition, build_node_infos(simulation.world.conf))
    for _ in range(100):
        Stepper(simulation, recorder.app.workspace.layers, size).forward()
        await recorder.refresh()
        recorder.capture(duration_s)
        if compiled.is_true(simulation.cursor.state, None, simulation.cursor_time_ns):
            return
    raise AssertionError(f"{condition} didn't become true")


def start_sandbox() -> Session:
    """Return the session of `totemviz run`."""
    simulation = Simulation(*build_scenario(ClusterOptions()))
    simulation.warm_up()
    return simulation


async def step_to(recorder: KeyRecorder, is_reached: Callable[[Event], object]) -> None:
    """Press → until the cursor is at some event."""
    for _ in range(MAX_STEPS):
        await recorder.press("right")
        if is_reached(recorder.app.workspace.state.last_event):
            return
    raise AssertionError("The steps don't reach the event")


async def show_overview(recorder: KeyRecorder) -> None:
    """Send a message, drop one copy, and follow its repair, with the keys that the README names."""
    await recorder.step("m", duration_s=1)
    await recorder.step(count=2, duration_s=1.2)
    await recorder.step(count=2, duration_s=1.6)
    await recorder.step("d", duration_s=1.2)
    await recorder.step("enter", duration_s=2)
    await step_to(recorder, lambda event: isinstance(event.body, RetransmitChecked) and event.body.missing)
    recorder.capture(2.5)
    await step_to(recorder, lambda event: isinstance(event.body, RetransmitChecked) and event.body.requested)
    recorder.capture(2.5)
    await step_to(recorder, lambda event: isinstance(event.body, RetransmitChecked) and event.body.resent)
    recorder.capture(2.5)
    await step_to(recorder, lambda event: isinstance(event.body, PacketDelivered))
    recorder.capture()


async def show_inspector(recorder: KeyRecorder) -> None:
    """Open the inspector, and step through the four stages of a token visit in which a message is multicast."""
    await recorder.press("i", "m")
    await recorder.step(count=4, duration_s=3)


async def show_write_path(recorder: KeyRecorder) -> None:
    """Follow a write from the client to the disks, without the token stages that do nothing to it."""
    await recorder.step("w", duration_s=1.5)
    for _ in range(MAX_STEPS):
        await recorder.press("right")
        state = recorder.app.workspace.state
        if len(state.writes[1].list_durable_nodes()) == len(state.nodes):
            recorder.capture()
            return
        if not isinstance(get_simulation(recorder).cursor.event.body, RetransmitChecked | TokenPassed):
            recorder.capture(2)
    raise AssertionError("The write doesn't reach every disk")


async def show_hung_disk_timeline(recorder: KeyRecorder) -> None:
    simulation = get_simulation(recorder)
    simulation.intervene(do.InjectDiskFault(node=3, fault="stuck"))
    simulation.advance(85 * SECOND)
    await recorder.press("2")


async def show_recording(recorder: KeyRecorder) -> None:
    await recorder.press("end", "2")


async def show_lesson(recorder: KeyRecorder) -> None:
    """Play the first lesson up to its last question, which is about the copies that now disagree."""
    run = recorder.app.workspace.lesson
    assert run is not None
    for _ in range(MAX_STEPS):
        if run.step is run.lesson.steps[-1]:
            return
        if run.question is not None:
            await recorder.press("a")
        else:
            await recorder.press("enter" if recorder.app.simulator.lessons.can_advance else "h")
    raise AssertionError("The hints don't reach the last step")


async def show_disks(recorder: KeyRecorder) -> None:
    recorder.app.call_later(recorder.app.activities.dials.open, "system-disk")
    await recorder.refresh()


async def show_checkup(recorder: KeyRecorder) -> None:
    recorder.app.call_later(recorder.app.activities.checkups.show, get_checkup(JOB_A))
    await recorder.refresh()


async def show_stall(recorder: KeyRecorder) -> None:
    """Stall the disk on the live screen, and let the clock run until the verdict appears."""
    # The recording advances the run itself, so the screen's own clock must not advance.
    with patch("totemviz.tui.stall.screen.monotonic", lambda: 0.0):
        recorder.app.call_later(recorder.app.activities.open_stall)
        await recorder.refresh()
        run = recorder.app.screen.run
        run.set_paused(False)
        while not run.has_ended:
            if not run.is_stalled and run.now_ns >= STALL_AT_NS:
                await recorder.press("x")
            for _ in range(STALL_TIME_LAPSE):
                run.play(MAX_FRAME_S)
            recorder.app.screen.redraw()
            await wait_until_settled(recorder.app)
            recorder.capture(VERDICT_S if run.has_ended else MAX_FRAME_S)


async def show_ending_on_zfs(recorder: KeyRecorder) -> None:
    """Show only the ending of a stall on ZFS, which has the survival chart."""
    recorder.app.call_later(recorder.app.activities.open_stall)
    await recorder.refresh()
    screen = recorder.app.screen
    screen.action_switch_filesystem()
    screen.run.toggle_disk()
    while not screen.run.has_ended:
        screen.run.tick()
    screen.redraw()
    await wait_until_settled(recorder.app)
    recorder.capture(VERDICT_S)


async def show_build(recorder: KeyRecorder) -> None:
    """Step through the test that catches code that trusts a single reading of the aru."""
    exercise = EXERCISES[DISCARD].solution
    mistake = exercise[exercise.index("def receive") : exercise.rindex("    node.last_aru")]
    mistake = mistake.replace("min(token.aru, node.last_aru)", "token.aru")
    with (
        TemporaryDirectory() as directory,
        patch("totemviz.tui.exercises.screen.check_in_child", check_quickly_in_child),
    ):
        file = Path(directory, "my_totem.py")
        file.write_text(f"{assemble_solution(ARU)}\n\n{mistake}", encoding="utf-8")
        recorder.app.call_later(recorder.app.activities.open_build, file)
        await recorder.refresh()
        await recorder.press("home", "right")
        while not recorder.app.screen.course.is_at_end:
            await recorder.step(duration_s=2)


def simulate_what_if(**options: Any) -> Callable[[], Simulation]:
    """Return a function that starts the cluster of a `totemviz run` command in the guide "What if?"."""

    def start() -> Simulation:
        simulation = Simulation(*build_scenario(ClusterOptions(**options)))
        simulation.advance(READY_TIME)
        return simulation

    return start


def show_timeline_after(duration_s: int) -> Callable[[KeyRecorder], Awaitable[None]]:
    async def show(recorder: KeyRecorder) -> None:
        get_simulation(recorder).advance(duration_s * SECOND)
        await recorder.press("2")

    return show


async def show_distant_write(recorder: KeyRecorder) -> None:
    await recorder.press("w")
    recorder.capture(2)
    await step_until(recorder, "write(1).done and write(1).applied == 3", StepSize.HOP, duration_s=1.2)


class Picture(NamedTuple):
    """How to record one picture. `still_index` selects the frame for viewers that prefer reduced motion."""

    title: str
    open_source: Callable[[], Session | Lesson | None]
    show: Callable[[KeyRecorder], Awaitable[None]]
    size: tuple[int, int] = (100, 26)
    still_index: int = -1


README_PICTURES = {
    "overview": Picture("A message is sent, dropped, and resent", start_sandbox, show_overview, (92, 28), 3),
    "inspector": Picture("The token's fields change stage by stage", start_sandbox, show_inspector, (100, 28)),
    "stall": Picture("A disk stalls in two clusters", lambda: None, show_stall, (92, 30)),
    "write-path": Picture("A write travels from the client to every disk", start_sandbox, show_write_path, (92, 30), 3),
    "checkup": Picture("The checkup of four nodes", lambda: None, show_checkup, (110, 36)),
    "lesson": Picture(
        "A question about copies that disagree", lambda: find_lesson("the-problem"), show_lesson, (92, 28)
    ),
    "recording": Picture(
        "A real recording of a paused corosync",
        lambda: find_recording("corosync-paused").open_session(),
        show_recording,
        (92, 24),
    ),
    "build": Picture("A lost packet breaks a learner's code", lambda: None, show_build, (100, 26)),
}
"""The pictures of the README. They get a margin, because GitHub draws no border around an image."""

PICTURES = {
    **README_PICTURES,
    "timeline": Picture("A hung disk in the Timeline view", start_ha_cluster, show_hung_disk_timeline, (120, 32)),
    "stall-zfs": Picture("How long a node survives on ext4 and on ZFS", lambda: None, show_ending_on_zfs, (100, 36)),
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
    "disks": Picture("Compare disks", lambda: None, show_disks, (100, 32)),
}


def add_margin(frame: Frame, width: int, style: Style) -> Frame:
    """Return a frame of `width` columns with an empty row above and below it, and empty columns beside it."""
    side = Segment(" " if width <= PHONE_SIZE[0] else "  ", style)
    empty_row = [Segment(" " * width, style)]
    return frame._replace(rows=[[side, *row, side] for row in (empty_row, *frame.rows, empty_row)])


async def render_picture(picture: Picture, size: tuple[int, int]) -> str:
    async with record_keys(picture.open_source(), size) as plain:
        recorder = MotionRecorder(plain.app)
        await picture.show(recorder)
        if picture in README_PICTURES.values():
            if not recorder.frames:
                recorder.capture()
            recorder.frames = [add_margin(frame, size[0], plain.app.screen.rich_style) for frame in recorder.frames]
        steps = [index for index, frame in enumerate(recorder.frames) if frame.duration_s > MOTION_S] or [-1]
        return recorder.render(picture.title, still_index=steps[picture.still_index])


def render_file(name: str, suffix: str) -> str:
    """Return the SVG text of the version of a picture that has one of the `SUFFIXES`."""
    picture = PICTURES[name]
    # The pictures must not depend on the terminal in which they are recorded.
    with patch.dict(os.environ, TERM="xterm-256color"):
        os.environ.pop("NO_COLOR", None)
        return asyncio.run(render_picture(picture, PHONE_SIZE if suffix == NARROW_SUFFIX else picture.size))


def render_files(name: str) -> dict[Path, str]:
    """Return the SVG text of a picture's desktop and phone versions, by the path of their file."""
    return {IMAGES / f"{name}{suffix}": render_file(name, suffix) for suffix in SUFFIXES}


def main(names: list[str]) -> None:
    for name in names or (*FIGURES, *PICTURES):
        files = render_figure_files(name, record_steps(name)) if name in FIGURES else render_files(name)
        for path, text in files.items():
            path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])

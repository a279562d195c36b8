"""The scenes that the tests of the Timeline view draw."""

from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path

from tests.interop.qdevice_recorder import build_conf
from tests.model.analysis.histories import run_demo, simulate
from tests.paths import TESTS
from tests.sim.runs import seconds
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.model.analysis.history import History
from totemviz.recording.input_files import InputOpener
from totemviz.session.runs.comparison_runs import compare_with_scenario
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Blend
from totemviz.views.timeline.scene import DisplayedRun, KnownFault, TimelineScene

CASES = TESTS / "explain/cases"
HA = HaSpec(nodes=(1, 2, 3))


def show(*histories: History, at_s: float | None = None, can_grow: bool = False) -> TimelineScene:
    """Return a scene of some runs, by default with the cursor at the end of the first one."""
    cursor_ns = histories[0].end_ns if at_s is None else round(at_s * SECOND)
    return TimelineScene(tuple(map(DisplayedRun, histories)), cursor_ns, can_grow=can_grow)


def read_files(paths: Iterable[Path]) -> History:
    with InputOpener() as opener:
        history = History(opener.open_inputs(map(str, paths)).timeline)
    history.update()
    return history


def read_logs(recording: str) -> History:
    return read_files(sorted(find_recording(recording).directory.glob("*.log")))


def read_capture(recording: str) -> History:
    directory = find_recording(recording).directory
    return read_files([*directory.glob("*.pcap.gz"), directory / "authkey", directory / "corosync.conf"])


def stack_logs_and_simulation() -> TimelineScene:
    recording = find_recording("hung-disk")
    logs = read_logs("hung-disk")
    fault_ns = recording.get_fault_time_ns(logs.timeline)
    comparison = compare_with_scenario(*recording.load_scenario(), fault_ns)
    run_job(comparison.advance_job(logs.end_ns))
    runs = (
        DisplayedRun(logs, fault=KnownFault(recording.fault, fault_ns)),
        DisplayedRun(comparison.history, comparison.offset_ns),
    )
    return TimelineScene(runs, logs.end_ns)


def lose_packets() -> TimelineScene:
    history = simulate(
        25,
        do.WriteFile(at=seconds(3), node=1, count=50, interval=seconds(0.4)),
        do.SetPacketLoss(at=seconds(6), percent=2),
        do.SetPacketLoss(at=seconds(21), percent=0),
    )
    return show(history, at_s=17)


def unplug_one_of_seven() -> TimelineScene:
    return show(simulate(18, do.CutLinks(at=seconds(5), nodes=(6,)), cluster=ClusterSpec(nodes=7)))


def split_two_nodes_with_a_qdevice() -> TimelineScene:
    return show(
        simulate(
            30,
            do.CutLinks(at=seconds(6), nodes=(2,)),
            cluster=ClusterSpec(conf_text=build_conf(2, "ffsplit")),
            title="Two nodes and a QDevice",
        )
    )


_BUILDERS: dict[str, Callable[[], TimelineScene]] = {
    "hung-disk-midway": lambda: show(run_demo(1, 45), can_grow=True),
    "hung-disk": lambda: show(run_demo(1)),
    "two-models": lambda: show(run_demo(1, 90, HostModel.ARTICLE), run_demo(1), at_s=90),
    "switch-failure": lambda: show(run_demo(2)),
    "failover": lambda: show(simulate(161, do.CutPower(at=seconds(5), node=3), ha=HA)),
    "packet-loss": lose_packets,
    "healthy": lambda: show(simulate(20, ha=HA), can_grow=True),
    "seven-nodes": unplug_one_of_seven,
    "qdevice": split_two_nodes_with_a_qdevice,
    "capture": lambda: show(read_capture("partition")),
    "logs-hung-disk": lambda: show(read_logs("hung-disk")),
    "logs-switch-outage": lambda: show(read_files([CASES / "log-switch-outage-two-fenced.txt"]), at_s=75),
    "real-and-simulated": stack_logs_and_simulation,
}
SITUATIONS = tuple(_BUILDERS)


@cache
def get_scene(situation: str) -> TimelineScene:
    """Return one of the `SITUATIONS`, or a switch failure among hosts with long names if given `long-names`."""
    if situation != "long-names":
        return _BUILDERS[situation]()
    history = simulate(16, do.CutLinks(at=seconds(6), nodes=(1, 2)), cluster=ClusterSpec(nodes=5))
    history.names = {node: f"proxmox-frankfurt-{node:02}" for node in history.names}
    return show(history)


def get_text(canvas: Canvas) -> str:
    return "\n".join(canvas.get_text(y).rstrip() for y in range(canvas.height)).rstrip() + "\n"


def get_tints(canvas: Canvas) -> str:
    """Return the first letter of the tone of each tinted background. A capital letter is a strong tint."""

    def get_letter(x: int, y: int) -> str:
        _, background = canvas.get_cell(x, y)
        if not isinstance(background, Blend):
            return " "
        return background.tone.name[0] if background.share > 0.3 else background.tone.value[0]

    rows = ("".join(get_letter(x, y) for x in range(canvas.width)).rstrip() for y in range(canvas.height))
    return "\n".join(rows).rstrip() + "\n"

"""Compares simulated packet loss with 40 runs of real corosync, whose figures are in `packet_loss.csv`.

`python -m tests.sim.packet_loss` updates the table in the manual, which takes several minutes.
"""

import csv
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import product
from multiprocessing import get_context
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from msgspec.structs import replace

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, apply_quirks
from tests.paths import ROOT
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.first_runs import measure_first_run
from totemviz.api.run import Run, create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import HostLinkChanged
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.units import SECOND

PAGE = ROOT / "assets/docs/accuracy/packet-loss.md"
ROWS = tuple(product((3, 5, 8), (2, 5, 10, 20, 30)))
"""The number of nodes and the percentage of lost packets, for each row of the table."""

SEEDS = (1, 2, 3)
LOSS_START_S = 20
LOSS_END_S = 200
LINKS_TOLERANCE = 0.25
QUORUM_TOLERANCE_S = 40
TABLE_HEADER = """\
| Nodes | Loss | Link failures, real | Simulated | Time without quorum, real | Simulated | Within the tolerances |
|---|---|---|---|---|---|---|
"""


class Figures(NamedTuple):
    """The link failures of a cluster and the mean time without quorum of its nodes, and the cost of simulating them."""

    links_down: float
    no_quorum_s: float
    events: int = 0
    memory_mb: int = 0


def combine(runs: list[Figures]) -> Figures:
    """Return the mean results and the highest costs of several runs."""
    return Figures(
        mean(run.links_down for run in runs),
        mean(run.no_quorum_s for run in runs),
        max(run.events for run in runs),
        max(run.memory_mb for run in runs),
    )


def read_real_row(nodes: int, percent: int) -> Figures:
    """Return the mean figures of the real runs of one row."""
    runs = csv.DictReader(Path(__file__).with_suffix(".csv").read_text().splitlines())
    matching = [run for run in runs if (int(run["nodes"]), int(run["loss_percent"])) == (nodes, percent)]
    return combine([Figures(int(run["links_down"]), int(run["no_quorum_s"])) for run in matching])


def simulate_run(nodes: int, percent: int, seed: int) -> Figures:
    """Simulate one run as `run --headless` does. The memory is the peak of this process."""
    faults = (f"loss percent={percent} at={LOSS_START_S}s", f"loss percent=0 at={LOSS_END_S}s")
    scenario, conf = build_scenario(ClusterOptions(nodes=nodes, ha=False, fault=faults, seed=seed))
    scenario = replace(
        scenario, idle_writes=False, quirks=COROSYNC_3_1_QUIRKS, pmxcfs_quirks=PMXCFS_9_1_6
    )  # The real nodes had no LRM.
    simulation = create_simulation(scenario, apply_quirks(conf, COROSYNC_3_1_QUIRKS))
    measure_first_run(Run(simulation).advance("230s"))

    links_down = 0
    no_quorum_s = 0.0
    lost_at_s: dict[int, float] = {}
    for event in simulation.timeline:
        time_s = event.time_ns / SECOND
        if not LOSS_START_S <= time_s < LOSS_END_S:
            continue
        match event.body:
            case HostLinkChanged(change="down"):
                links_down += 1
            case QuorumChanged(quorate=False):
                lost_at_s.setdefault(event.node, time_s)
            case QuorumChanged(quorate=True):
                no_quorum_s += time_s - lost_at_s.pop(event.node, time_s)
    no_quorum_s += sum(LOSS_END_S - time_s for time_s in lost_at_s.values())

    import resource  # Windows lacks this module.

    memory_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1000
    return Figures(links_down, no_quorum_s / nodes, simulation.world.event_count, memory_mb)


def simulate_row(nodes: int, percent: int) -> Figures:
    """Simulate all seeds of one row, each in a new process so that its memory can be measured."""
    # A spawned process would inherit the peak memory of this one.
    with ProcessPoolExecutor(1, get_context("forkserver"), max_tasks_per_child=1) as pool:
        return combine(list(pool.map(partial(simulate_run, nodes, percent), SEEDS)))


def format_row(nodes: int, percent: int, simulated: Figures) -> str:
    """Return one line of the table in the manual."""
    real = read_real_row(nodes, percent)
    links_match = abs(simulated.links_down - real.links_down) <= LINKS_TOLERANCE * real.links_down
    quorum_matches = abs(simulated.no_quorum_s - real.no_quorum_s) <= QUORUM_TOLERANCE_S
    verdict = "Yes" if links_match and quorum_matches else "**No**"
    return (
        f"| {nodes} | {percent}% | {real.links_down:.0f} | {simulated.links_down:.0f} "
        f"| {real.no_quorum_s:.0f} s | {simulated.no_quorum_s:.0f} s | {verdict} |\n"
    )


def main() -> None:
    """Replace the table at the end of the page."""
    text = PAGE.read_text(encoding="utf-8").partition(TABLE_HEADER)[0] + TABLE_HEADER
    for nodes, percent in ROWS:
        simulated = simulate_row(nodes, percent)
        print(nodes, percent, simulated, flush=True)
        text += format_row(nodes, percent, simulated)
    PAGE.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()

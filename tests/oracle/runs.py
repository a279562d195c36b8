"""The runs that the oracle checks: each fault alone, the demos, and random combinations."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from random import Random
from typing import NamedTuple

from tests.oracle.checks import CHECKS, check_statuses, update_spans
from tests.oracle.claims import CLAIM_CHECKS
from tests.oracle.frames import Frame, iter_frames
from tests.oracle.packets import PACKET_CHECKS
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.examples.demos import list_demo_paths
from totemviz.model.spans.spans import SpanLog
from totemviz.model.steps.layers import Picture
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

DURATION_S = 200
FRAME_CHECKS = (*PACKET_CHECKS, *CLAIM_CHECKS)
ALL_CHECKS = (*CHECKS, *FRAME_CHECKS)

FAULTS = {
    "kill node={node}": "",
    "kill node={node} process=corosync": "restart node={node}",
    "kill node={node} process=pve-ha-lrm": "",
    "stop_services node={node}": "restart node={node}",
    "power_loss node={node}": "restart node={node}",
    "shutdown node={node} reboot=true": "",
    "restart_service node={node} process=pmxcfs downtime={seconds}s": "",
    "pause node={node} duration={seconds}s": "",
    "pause node={node} duration={seconds}s process=pmxcfs": "",
    "pause node={node} duration={seconds}s process=host": "",
    "skew_clock node={node} offset=5min": "",
    "skew_clock node={node} offset=-5min": "",
    "stall_disk node={node} duration={seconds}s": "",
    "disk_fault node={node} fault=stuck": "repair_disk node={node}",
    "disk_fault node={node} fault=full": "repair_disk node={node}",
    "disk_fault node={node} fault=io_error": "repair_disk node={node}",
    "disk_fault node={node} fault=slow factor=10000": "repair_disk node={node}",
    "disk_load node={node} duration={seconds}s": "",
    "partition nodes={node}": "heal",
    "partition_one_way source=1 target=2": "heal",
    "fail_switch duration={seconds}s": "",
    "flap_link node={node} duration={seconds}s": "",
    "loss percent=5": "loss percent=0",
    "delay delay=50ms": "",
    "drop_token": "",
    "crash_guest node={node} can_start=nowhere": "repair_guest",
    "break_watchdog node={node}": "",
    "expected_votes node={node} votes=1": "",
}
"""The faults to draw from, and the repair of each one that has a repair."""


class Run(NamedTuple):
    name: str
    options: ClusterOptions


def make_random_run(seed: int, *, is_varied: bool = False) -> Run:
    """Return a run with up to three faults on two to five nodes. A varied run also has writes, and might have no HA."""
    rng = Random(seed)
    nodes = rng.randint(2, 5)
    actions = []
    for fault in rng.sample(list(FAULTS), rng.randint(1, 3)):
        values = {"node": rng.randint(1, nodes), "seconds": rng.randint(1, 90)}
        at_s = rng.randint(5, 50)
        actions.append(f"{fault.format(**values)} at={at_s}s")
        if FAULTS[fault] and rng.random() < 0.5:
            actions.append(f"{FAULTS[fault].format(**values)} at={at_s + rng.randint(5, 90)}s")
        if is_varied:
            actions.append(f"write node={rng.randint(1, nodes)} at={at_s + rng.randint(0, 20)}s")
    options = ClusterOptions(
        nodes=nodes,
        qdevice=nodes % 2 == 0 and rng.random() < 0.3,
        ha=not is_varied or rng.random() < 0.7,
        host_model="article" if rng.random() < 0.2 else "measured",
        seed=seed,
        fault=tuple(actions),
    )
    if not options.ha:  # Without HA, there is no watchdog to break.
        options = options._replace(fault=tuple(each for each in actions if not each.startswith("break_watchdog")))
    return Run(f"{'varied' if is_varied else 'random'} {seed}", options)


def list_runs(seeds: range) -> Iterator[Run]:
    """Yield a run for each fault, each demo, and each seed."""
    for template in FAULTS:
        fault = template.format(node=3, seconds=45)
        yield Run(f"menu: {fault}", ClusterOptions(nodes=3, ha=True, fault=(f"{fault} at=20s",)))
    for path in list_demo_paths():
        yield Run(f"demo: {path.stem}", ClusterOptions(scenario=str(path)))
    yield from map(make_random_run, seeds)


def find_mismatches(run: Run, checks: Sequence[Callable[..., Iterable[str]]] = ALL_CHECKS) -> Iterator[str]:
    """Describe each mismatch that one of the checks finds in a run."""
    if span_checks := [check for check in checks if check in CHECKS]:
        yield from _check_spans(run, span_checks)
    if frame_checks := [check for check in checks if check in FRAME_CHECKS]:
        yield from _check_frames(run, frame_checks)


def _check_frames(run: Run, checks: Sequence[Callable[[Frame], Iterable[str]]]) -> Iterator[str]:
    """Step through a run in each picture, and check every frame."""
    for picture in Picture:
        for frame in iter_frames(run.options, picture, DURATION_S * SECOND):
            place = f"{frame.context.now_ns / SECOND:.6f} s in the {picture}"
            yield from (f"{place}: {mismatch}" for check in checks for mismatch in check(frame))


def _check_spans(run: Run, checks: Sequence[Callable[[World, SpanLog], Iterable[str]]]) -> Iterator[str]:
    """Simulate a run, compare the statuses once a second, and run the other checks at the end."""
    world = World(*build_scenario(run.options))
    spans = SpanLog()
    for second in range(DURATION_S):
        world.run_until(second * SECOND + 517 * MS)
        update_spans(world, spans)
        if check_statuses in checks:
            yield from (f"{second} s: {mismatch}" for mismatch in check_statuses(world, spans))
    for check in checks:
        yield from check(world, spans)

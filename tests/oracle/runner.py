"""Simulates a run, and passes its samples to all checks."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Iterator, Sequence
from functools import cache
from random import Random
from typing import NamedTuple

from tests.oracle import checks
from tests.oracle.runs import Action, Run
from tests.oracle.sample import Check, Sample
from totemviz.debugger.idle_rotations import is_idle_rotation_event
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import resolve_scenario
from totemviz.tui.commands.faults import FaultInputError
from totemviz.units import MS, SECOND

SAMPLE_OFFSET_NS = 500 * MS
"""The regular samples fall between whole seconds, because the HA daemons and the user act on whole seconds."""

CALM_INTERVAL_S = 4
"""The time between two regular samples once nothing has changed for as long. Otherwise, it is one second."""

MAX_EVENTS = 400_000
"""Nodes that keep restarting each other's membership protocol produce about this many events in each second."""

MAX_SAMPLED_STEPS = 300
"""The limit for one virtual second. Only a storm of join messages reaches it, whose samples would take many minutes."""


class EventLimitError(Exception):
    """A run was checked only up to the point at which it had `MAX_EVENTS` events. The message says when that was."""


class Mismatch(NamedTuple):
    """Something false or missing that the check with the name `check` found at the virtual time `time_ns`."""

    check: str
    time_ns: int
    text: str

    def __str__(self) -> str:
        return f"{self.time_ns / SECOND:.6f} s, {self.check}: {self.text}"


@cache
def list_checks() -> tuple[Check, ...]:
    """Return every function named `check_*` in the modules of `checks`."""
    modules = [
        importlib.import_module(f"{checks.__name__}.{info.name}") for info in pkgutil.iter_modules(checks.__path__)
    ]
    return tuple(value for module in modules for name, value in vars(module).items() if name.startswith("check_"))


def find_mismatches(run: Run, selected: Sequence[Check] = ()) -> Iterator[Mismatch]:
    """Simulate a run, and yield what the `selected` checks, or else all checks, find in it.

    Raises:
        EventLimitError: The run has too many events. This follows the mismatches up to that point.
    """
    for sample in take_samples(run):
        is_cut_short = sample.world.event_count >= MAX_EVENTS and not sample.is_mid_step
        is_last = is_cut_short or sample.now_ns == run.duration_s * SECOND - SAMPLE_OFFSET_NS
        for check in selected or list_checks():
            if sample.is_mid_step and not hasattr(check, "accepts_mid_step"):
                continue
            # Each check has its own random numbers, so that a new check doesn't change what the others see.
            sample.rng = sample.notes.get(check) or sample.notes.setdefault(
                check, Random(f"{run.name} {check.__name__}")
            )
            if is_last or sample.rng.random() < getattr(check, "share", 1):
                yield from (Mismatch(check.__name__, sample.now_ns, text) for text in check(sample))


def take_samples(run: Run) -> Iterator[Sample]:
    """Simulate a run, and yield samples at regular times and at some steps. Each is valid only until the next one."""
    session, rng, notes = Simulation(*resolve_scenario(run.scenario, run.name)), Random(run.name), {}
    world = session.world

    def run_until(end_ns: int) -> Iterator[Sample]:
        sampled_steps = 0
        while (next_ns := world.next_ns) is not None and next_ns <= end_ns:
            first = len(world.timeline)
            if not world.step():
                break
            if world.event_count >= MAX_EVENTS:
                session.seek_to_simulated_end()
                yield Sample(session, rng, notes)
                raise EventLimitError(f"checked only up to {world.now_ns / SECOND:.3f} s, after {MAX_EVENTS} events")
            last, draw = len(world.timeline) - 1, rng.random()
            if first > last or draw > run.step_share or sampled_steps >= MAX_SAMPLED_STEPS:
                continue
            if draw < run.step_share / 10 or not is_idle_rotation_event(world.timeline[last]):
                sampled_steps += 1
                for position in sorted({rng.randint(first, last), last}):
                    session.seek(position, world.now_ns)
                    yield Sample(session, rng, notes, is_mid_step=position < last)
        world.run_until(end_ns)
        session.seek_to_simulated_end()

    change_count = changed_s = 0
    for second in range(run.duration_s):
        for action in (action for action in run.actions if action.at_s == second):
            yield from run_until(second * SECOND)
            _perform(action, session)
        yield from run_until(second * SECOND + SAMPLE_OFFSET_NS)
        sample = Sample(session, rng, notes)
        if (count := len(sample.history.data.facts.changes) + len(world.applied)) != change_count:
            change_count, changed_s = count, second
        if second - changed_s < CALM_INTERVAL_S or (second + 1) % CALM_INTERVAL_S == 0 or second + 1 == run.duration_s:
            yield sample


def _perform(action: Action, session: Simulation) -> None:
    """Apply an entry of the menu, unless the menu would refuse it."""
    nodes = [*session.cursor.state.nodes.values()]
    half = " ".join(str(node.info.nodeid) for node in nodes[: len(nodes) // 2])
    text = action.text or action.entry.default.replace("{half}", half)
    try:
        intervention = action.entry.build_intervention(action.node, text, nodes)
    except FaultInputError:
        return
    if not session.find_intervention_error(intervention):
        session.intervene(intervention)

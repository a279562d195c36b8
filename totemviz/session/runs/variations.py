"""The repetitions of a scenario, which have other timing, other levels of the write-ahead log, or another seed.

There is only one sequence of repetitions. A close call, `--runs`, and a dial all take their runs from its start, so
they can't disagree. Repetition 0 is the scenario itself.

The first `MAX_RUNS` repetitions look for the worst case. They keep the seed, which sets the timing of the HA daemons,
and move the faults evenly through the 10-second cycle of those daemons (an *HA round*). The later ones also change the
seed.
"""

from typing import NamedTuple

from msgspec.structs import replace

from totemviz.model.outcomes.close_calls import MAX_RUNS
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.session.runs.wal_levels import list_faults_without_level, list_fills
from totemviz.sim.interventions.disks import FillWal
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario
from totemviz.units import MS, SECOND, Duration

_SEED_LIMIT = 2**63
"""Seeds must fit in a TOML integer."""

SHIFT_STEP_MS = 6181
"""An HA round divided by the golden ratio, so that any number of shifts stay far apart."""

_DISK_CYCLE_ROUNDS = 3
"""These rounds span the ext4 `DIRTY_EXPIRE_NS`, because writeback to a busy disk prolongs a running checkpoint."""


class Variation(NamedTuple):
    """How a repetition differs from its scenario.

    Attributes:
        shift_ns: The time by which the faults are postponed.
        fills: The actions that set the level of the write-ahead log, before they are postponed.
    """

    seed: int
    shift_ns: int
    fills: tuple[FillWal, ...]

    def apply(self, scenario: Scenario) -> Scenario:
        """Return the varied scenario. The fills follow its own interventions, as they would with `--fault`."""
        filled = replace(scenario, seed=self.seed, interventions=(*scenario.interventions, *self.fills))
        return shift_interventions(filled, self.shift_ns)


def choose_variation(scenario: Scenario, repetition: int) -> Variation:
    """Return the seed, the timing, and the log levels of one of a scenario's repetitions."""
    if repetition == 0:
        return Variation(scenario.seed, 0, ())
    seeks_worst = repetition < MAX_RUNS
    keeps_seed = seeks_worst and not _is_random(scenario)
    seed = scenario.seed if keeps_seed else (scenario.seed + repetition) % _SEED_LIMIT
    rounds = _DISK_CYCLE_ROUNDS if list_faults_without_level(scenario.interventions) else 1
    shift_ns = rounds * (repetition * SHIFT_STEP_MS * MS % (ROUND_S * SECOND))
    return Variation(seed, shift_ns, list_fills(scenario.interventions, _spread(repetition), seeks_worst=seeks_worst))


def _is_random(scenario: Scenario) -> bool:
    """Return whether chance decides the fate of packets. With the same seed, the same pings would be lost again."""
    is_network_random = bool(scenario.network.loss_percent or scenario.network.jitter)
    return is_network_random or any(action.is_random for action in scenario.interventions)


def _spread(number: int) -> float:
    """Return 1/2, 1/4, 3/4, 1/8, and so on, which is the van der Corput sequence. Each value halves the largest gap."""
    digits = f"{number:b}"
    return float(int(digits[::-1], 2) / 2 ** len(digits))


def vary_scenario(scenario: Scenario, repetition: int) -> Scenario:
    """Return the scenario of a repetition."""
    return choose_variation(scenario, repetition).apply(scenario)


def shift_interventions(scenario: Scenario, shift_ns: int) -> Scenario:
    """Return a scenario whose interventions and end come `shift_ns` later, and aren't tied to the events of one run.

    Interventions at time 0 stay there, because they describe how the cluster starts.
    """
    interventions = tuple(
        replace(action.without_position(), at=Duration(action.at + shift_ns) if action.at else action.at)
        for action in scenario.interventions
    )
    stop_after = Duration(scenario.stop_after + shift_ns) if scenario.has_stop_time else DEFAULT_STOP_AFTER
    return replace(scenario, interventions=interventions, stop_after=stop_after)

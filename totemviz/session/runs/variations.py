"""Variations of a scenario, with another seed, other timing, or another level of the write-ahead log.

Each *repetition* shifts the faults within the 10-second cycle of the HA daemons (an *HA round*), because the result can
depend on their timing. For the same reason, it sets the write-ahead log to another level when a disk fault begins.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.session.runs.wal_levels import add_fills, list_fills
from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import NEARLY_FULL_PERCENT, FillWal
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario
from totemviz.units import MS, SECOND, Duration

_SEED_LIMIT = 2**63
"""Seeds must fit in a TOML integer."""

SHIFT_STEP_MS = 6181
"""An HA round divided by the golden ratio, so that the shifts stay far apart. The seed also shifts the HA rounds."""

SWEEP_RUNS = 7
"""The usual number of runs for `sweep_timing`."""

_DISK_SWEEP_ROUNDS = 3
"""These rounds span the ext4 `DIRTY_EXPIRE_NS`, because writeback to a busy disk prolongs a running checkpoint."""

_WAL_PERCENT_PER_S = 0.25
"""About how fast the HA daemons of three nodes fill the write-ahead log."""


def get_shift_ns(repetition: int) -> int:
    """Return the time by which a repetition postpones the faults, which is less than an HA round."""
    return (repetition * SHIFT_STEP_MS * MS) % (ROUND_S * SECOND)


def list_repetition_fills(scenario: Scenario, repetition: int) -> tuple[FillWal, ...]:
    """Return the actions with which a repetition sets the level of the write-ahead log, before they are postponed.

    Repetition 0 keeps the level, which starts nearly empty, and repetition 1 has a nearly full log. Each later one
    halves the largest remaining gap (50%, 75%, 25%, and so on), so any number of runs covers the levels evenly.
    """
    if repetition == 0:
        return ()
    digits = f"{repetition - 1:b}"
    free_share = int(digits[::-1], 2) / 2 ** len(digits)  # This is the van der Corput sequence.
    return list_fills(scenario.interventions, min(round(100 * (1 - free_share), 1), NEARLY_FULL_PERCENT))


def vary_scenario(scenario: Scenario, repetition: int) -> Scenario:
    """Return a scenario with the seed, timing, and log level of one of its repetitions. Repetition 0 changes none."""
    filled = add_fills(scenario, list_repetition_fills(scenario, repetition))
    shifted = shift_interventions(filled, get_shift_ns(repetition))
    return replace(shifted, seed=(scenario.seed + repetition) % _SEED_LIMIT)


def sweep_timing(scenario: Scenario, faults: Sequence[Intervention], count: int) -> list[tuple[int, Scenario]]:
    """Return (shift in nanoseconds, scenario) for `count` runs that look for the worst timing of a scenario.

    The runs share a seed, which sets the timing of the HA daemons, and move the interventions through an HA round in
    even steps. Disk faults among `faults` get a nearly full log. The steps then spread over the kernel's writeback
    cycle, and still cover each part of a round unless `count` is a multiple of `_DISK_SWEEP_ROUNDS`.
    """
    fills = list_fills(faults)
    period_ms = (_DISK_SWEEP_ROUNDS if fills else 1) * ROUND_S * 1000
    runs = []
    for step in range(count):
        shift_ms = round((step + 0.5) * period_ms / count)  # The caller already has a run without a shift.
        # A fault at time 0 can't be postponed, but a lower level postpones its checkpoint.
        percent = round(NEARLY_FULL_PERCENT - _WAL_PERCENT_PER_S * shift_ms / 1000, 1)
        filled = add_fills(scenario, [fill if fill.at else replace(fill, percent=percent) for fill in fills])
        runs.append((shift_ms * MS, shift_interventions(filled, shift_ms * MS)))
    return runs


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

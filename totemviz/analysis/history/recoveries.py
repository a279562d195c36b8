"""The causes of the steps in which something recovers, such as a node that rejoins or regains quorum."""

from __future__ import annotations

from totemviz.analysis.history.history_data import HistoryData
from totemviz.analysis.history.incident_steps import (
    IncidentStep,
    StepChain,
    StepRole,
)
from totemviz.trace import events as ev

REPAIR_ACTIONS = ("heal", "repair_disk", "restart")
_ADMINISTRATION = (
    *("add_node", "edit_conf", "expected_votes", "reload_conf", "restart_service", "shutdown", "stop_services"),
    *REPAIR_ACTIONS,
)
"""The interventions that can cause a recovery or a clean departure, whose causal path can also contain faults."""


def can_cause_recovery(step: IncidentStep) -> bool:
    """Return whether a step is an earlier recovery, the end of a fault, or routine administration."""
    return step.type.role in (StepRole.SUCCESS, StepRole.NEUTRAL) or step.ends_fault or step.kind in _ADMINISTRATION


def find_recovery_causes(chain: StepChain, event: ev.Event) -> list[IncidentStep]:
    """Return the causes of a recovery. Its causal path can lead through the very fault that it ends."""
    return list(filter(can_cause_recovery, chain.find_causes(event, can_add=False)))


def find_recurring_fault(data: HistoryData, kind: str, repairs: list[IncidentStep]) -> IncidentStep | None:
    """Return the fault that ended without a repair, so that its recovery is counted each time the fault recurs."""
    return data.chain.get_latest(kind) if data.is_simulation and not repairs else None

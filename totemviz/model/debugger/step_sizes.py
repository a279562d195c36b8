"""The step sizes that a user chooses from."""

from __future__ import annotations

from enum import StrEnum

from totemviz.model.debugger.cursor import StepUnit
from totemviz.units import MS, SECOND


class StepSize(StrEnum):
    """How far one press of an arrow key moves the cursor. The values are the labels on the screen.

    Attributes:
        EVENT: To the next event.
        STAGE: To the next stage of a write, a token visit, or a membership change.
        HOP: Until the token reaches the next node.
        LAP: Until the token returns to the same node.
        MESSAGE: Until the next message is delivered on all nodes.
        ACTIVITY: To the next stage of a write or the next problem, skipping idle rotations.
        MEMBERSHIP: Until a node installs a new membership.
        TENTH_OF_A_SECOND: 100 ms of virtual time, or less if the membership changes or a node is fenced.
        SECOND: The same for 1 s.
    """

    EVENT = "event"
    STAGE = "stage"
    HOP = "hop"
    LAP = "lap"
    MESSAGE = "message"
    ACTIVITY = "activity"
    MEMBERSHIP = "membership"
    TENTH_OF_A_SECOND = "100 ms"
    SECOND = "1 s"


STEP_DESCRIPTIONS = {
    StepSize.EVENT: "The next event, however small",
    StepSize.STAGE: "The next stage of a write, a token visit, or a membership change",
    StepSize.HOP: "Until the token reaches the next node",
    StepSize.LAP: "Until the token returns to the same node",
    StepSize.MESSAGE: "Until the next message is delivered on all nodes",
    StepSize.ACTIVITY: "The next stage of a write or a problem, skipping idle laps",
    StepSize.MEMBERSHIP: "Until a node installs a new membership",
    StepSize.TENTH_OF_A_SECOND: "100 ms, or less if the membership changes or a node is fenced",
    StepSize.SECOND: "1 s, or less if the membership changes or a node is fenced",
}

STEP_DURATIONS_NS = {StepSize.TENTH_OF_A_SECOND: 100 * MS, StepSize.SECOND: SECOND}

_UNITS = {
    StepSize.EVENT: StepUnit.EVENT,
    StepSize.STAGE: StepUnit.STAGE,
    StepSize.HOP: StepUnit.HOP,
    StepSize.LAP: StepUnit.ROTATION,
    StepSize.MESSAGE: StepUnit.DELIVERED,
    StepSize.ACTIVITY: StepUnit.EVENTFUL,
    StepSize.MEMBERSHIP: StepUnit.MEMBERSHIP,
}


def get_step_unit(size: StepSize, *, follow_writes: bool) -> StepUnit:
    """Return the `StepUnit` that the cursor uses for a step size that the user chose.

    Args:
        size: Any size except the fixed durations in `STEP_DURATIONS_NS`, which raise `KeyError`.
        follow_writes: Whether the size `STAGE` also stops at each stage of a write to /etc/pve.
    """
    return StepUnit.WRITE_STAGE if size is StepSize.STAGE and follow_writes else _UNITS[size]

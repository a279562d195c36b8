"""The step sizes that a user chooses from."""

from __future__ import annotations

from enum import StrEnum, auto

_MERGED_SIZES = ("stage", "write_stage", "delivered", "message", "eventful", "activity", "membership", "time", "second")

OLD_SIZE_NAMES = {"rotation": "lap", **dict.fromkeys(_MERGED_SIZES, "step")}
"""Maps the step size names in older lessons and settings to the current names."""


class StepSize(StrEnum):
    """How far one press of an arrow key moves the cursor. The values are the labels on the screen."""

    STEP = auto()
    HOP = auto()
    LAP = auto()
    EVENT = auto()

    @classmethod
    def _missing_(cls, value: object) -> StepSize | None:
        name = OLD_SIZE_NAMES.get(str(value))
        return cls(name) if name else None


STEP_DESCRIPTIONS = {
    StepSize.STEP: "The next thing that happens in the picture",
    StepSize.HOP: "Until the token reaches the next node",
    StepSize.LAP: "Until the token returns to the same node",
    StepSize.EVENT: "The next event, however small",
}

"""The step sizes that a user chooses from."""

from enum import StrEnum, auto


class StepSize(StrEnum):
    """How far one press of an arrow key moves the cursor. The values are the labels on the screen."""

    STEP = auto()
    HOP = auto()
    LAP = auto()
    EVENT = auto()


STEP_DESCRIPTIONS = {
    StepSize.STEP: "The next thing that happens in the picture",
    StepSize.HOP: "Until the token reaches the next node",
    StepSize.LAP: "Until the token returns to the same node",
    StepSize.EVENT: "The next event, however small",
}

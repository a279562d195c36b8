"""The phases of a lesson step."""

from enum import Enum


class Phase(Enum):
    """The phases of a lesson step, in order. The simulation runs only during the task phase.

    The learner predicts what will happen (`PREDICT`), performs the task (`TASK`), answers a question about what
    happened (`OBSERVE`), and reads the explanation (`EXPLAIN`). A step skips the phases for which it has no content.
    """

    PREDICT = "predict"
    TASK = "task"
    OBSERVE = "saw"
    EXPLAIN = "why"

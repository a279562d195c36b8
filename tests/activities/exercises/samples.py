"""The sample answers to the exercises of `totemviz build`, and ways to check them without the full search."""

from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import msgspec

from totemviz.activities.exercises.catalog import DISCARD, PASS, assemble_solution
from totemviz.activities.exercises.checker import Checker
from totemviz.activities.exercises.process import check_in_child
from totemviz.activities.exercises.reports import Abort, Progress, Report, Request, Update


class Sample(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    code: str
    base: int = DISCARD
    exercise: int = 0
    says: str = ""
    marks: str = ""

    @property
    def source(self) -> str:
        return f"{assemble_solution(self.base)}\n\n{self.code}"


_SAMPLES = msgspec.toml.decode(Path(__file__).with_suffix(".toml").read_bytes(), type=dict[str, dict[str, Sample]])
WRONG = _SAMPLES["wrong"]
RIGHT = _SAMPLES["right"]


def check_quickly(source: str, exercise: int = PASS) -> Report | Abort:
    """Run the quick search in this process."""
    return next(each for each in Checker(Request(source, exercise)).iter_updates() if not isinstance(each, Progress))


async def check_quickly_in_child(request: Request) -> AsyncIterator[Update]:
    """Replace `check_in_child`, and end the child after the quick search."""
    test_count = 0
    async with aclosing(check_in_child(request)) as updates:
        async for update in updates:
            yield update
            if not isinstance(update, Progress):
                break
            test_count = update.test_count
    yield Progress(test_count, is_done=True)

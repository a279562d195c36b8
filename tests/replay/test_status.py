"""Outputs of commands, in whatever order somebody pastes them."""

from __future__ import annotations

import re
from itertools import pairwise
from pathlib import Path
from random import Random

from totemviz.replay.logs.command_output import read_statuses

POSTS = Path(__file__).parents[1] / "session" / "posts"
PROMPT = re.compile(r"(?m)^(?=root@[\w-]+:.*# )")
SHUFFLES = 50


def blocks(text: str) -> list[str]:
    """What stands behind each prompt, with it."""
    starts = [match.start() for match in PROMPT.finditer(text)]
    return [text[begin:end].strip("\n") for begin, end in pairwise([*starts, len(text)])]


def read(pasted: list[str]) -> list[str]:
    """All that is read, but for where it stood, in an order of its own."""
    found = read_statuses("\n".join(pasted).split("\n"))
    for one in found:
        one.numbers.clear()
    return sorted(f"{type(one).__name__} {vars(one)}" for one in found)


def test_the_order_of_pasted_blocks_changes_nothing_that_is_read() -> None:
    every = [block for path in sorted(POSTS.glob("*.txt")) for block in blocks(path.read_text(encoding="utf-8"))]
    chance = Random(1)
    for _ in range(SHUFFLES):
        pasted = chance.sample(every, 6)
        as_it_was = read(pasted)
        assert as_it_was
        assert read(chance.sample(pasted, len(pasted))) == as_it_was

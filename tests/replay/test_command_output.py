"""Tests that the order of pasted command output doesn't affect the result."""

from __future__ import annotations

import re
from itertools import pairwise
from pathlib import Path
from random import Random

from totemviz.replay.logs.command_output import parse_command_outputs

POSTS = Path(__file__).parents[1] / "session" / "posts"
PROMPT = re.compile(r"(?m)^(?=root@[\w-]+:.*# )")
SHUFFLES = 50


def split_at_prompts(text: str) -> list[str]:
    """Split a text into blocks that each start with a shell prompt."""
    starts = [match.start() for match in PROMPT.finditer(text)]
    return [text[begin:end].strip("\n") for begin, end in pairwise([*starts, len(text)])]


def parse_blocks(pasted: list[str]) -> list[str]:
    """Return a sorted description of the parsed outputs, without their line numbers."""
    outputs = parse_command_outputs("\n".join(pasted).split("\n"))
    for output in outputs:
        output.line_numbers.clear()
    return sorted(f"{type(output).__name__} {vars(output)}" for output in outputs)


def test_order_of_pasted_blocks_does_not_matter() -> None:
    all_blocks = [
        block for path in sorted(POSTS.glob("*.txt")) for block in split_at_prompts(path.read_text(encoding="utf-8"))
    ]
    random = Random(1)
    for _ in range(SHUFFLES):
        pasted = random.sample(all_blocks, 6)
        expected = parse_blocks(pasted)
        assert expected
        assert parse_blocks(random.sample(pasted, len(pasted))) == expected

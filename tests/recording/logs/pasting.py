"""The ways in which a log changes when people copy, mail, and paste it."""

import textwrap
from itertools import groupby
from random import Random

from totemviz.grouping import group_by
from totemviz.recording.logs.lookup import split_line

SEPARATORS = (
    "root@pve1:~# journalctl --since today",
    "[root@node1 ~]# journalctl -b",
    "```\n\nHere is some more of the log:\n\n```text",
    "[/CODE]\nand then\n[CODE]",
    "\nThis is what happened next.\n",
)


def wrap_like_a_terminal(lines: list[str], width: int) -> list[str]:
    return [line[start : start + width].rstrip() for line in lines for start in range(0, len(line), width)]


def wrap_like_a_mail(lines: list[str], width: int) -> list[str]:
    wrapper = textwrap.TextWrapper(width, break_long_words=False, break_on_hyphens=False)
    return [piece for line in lines for piece in wrapper.wrap(line)]


def wrap_and_quote(lines: list[str], width: int) -> list[str]:
    return [f"> {line}" for line in wrap_like_a_mail(lines, width)]


def cut_like_a_pager(lines: list[str], width: int) -> list[str]:
    return [line if len(line) <= width else f"{line[: width - 1]}>" for line in lines]


def cut_without_a_mark(lines: list[str], width: int) -> list[str]:
    return [line[:width].rstrip() for line in lines]


def interleave_within_seconds(lines: list[str], random: Random) -> list[str]:
    """Merge the lines of each timestamp in another order, as a log tool does. Each program's lines keep their order."""
    merged = []
    for _, group in groupby(lines, key=lambda line: split_line(line).stamp):
        by_writer = group_by(group, lambda line: (split_line(line).node, split_line(line).process))
        writers = [writer for writer, own_lines in by_writer.items() for _ in own_lines]
        random.shuffle(writers)
        merged += [by_writer[writer].pop(0) for writer in writers]
    return merged


def split_into_outputs(lines: list[str], random: Random) -> list[list[str]]:
    """Return the log as two outputs. The second continues the first, or repeats it and goes on."""
    ends = [end for end in range(1, len(lines) + 1) if not lines[end - 1].startswith("-- ")]
    end = random.choice(ends)
    return [lines[:end], lines[random.choice([end, 0]) :]]


def concatenate(outputs: list[list[str]], random: Random) -> list[str]:
    """Put a prompt, a comment, or a code fence before each output."""
    return [line for output in outputs for line in (*random.choice(SEPARATORS).split("\n"), *output)]

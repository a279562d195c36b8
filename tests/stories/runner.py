"""Runs the commands of a story, and compares the results with its text."""

import difflib
import textwrap
from itertools import takewhile
from pathlib import Path

from tests.stories.player import Player
from tests.stories.queries import FACTS, OUTPUTS
from tests.stories.script import Line, format_story, parse_story
from tests.stories.statements import list_false_statements
from totemviz.units import Duration

OUTPUT_WIDTH = 120


def check_story(path: Path, *, update: bool = False) -> list[str]:
    """Run a story, and describe each false fact, violated invariant, and difference in its output.

    With `update`, the file gets the actual output. The facts and the invariants are still checked.

    Raises:
        ValueError: The story has an invalid command.
    """
    lines = parse_story(path.read_text(encoding="utf-8"))
    source, *commands = (line for line in lines if line.words)
    faults = list(takewhile(lambda line: line.words[0] == "fault", commands))
    player = Player(source, faults)

    problems = []
    for line in commands[len(faults) :]:
        problem = run_command(player, line)
        if problem:
            problems.append(f"{path.name}:{line.number}: {problem}")
        if line.words[0] in ("at", "finish"):
            problems += list_false_statements(player)
    problems += player.list_violations()

    return problems + compare_output(path, lines, update=update)


def compare_output(path: Path, lines: list[Line], *, update: bool) -> list[str]:
    """Describe how the output in `lines` differs from that in the file. With `update`, rewrite the file instead."""
    expected = path.read_text(encoding="utf-8")
    actual = format_story(lines)
    if update:
        path.write_text(actual, encoding="utf-8")
    elif actual != expected:
        diff = difflib.unified_diff(expected.splitlines(), actual.splitlines(), path.name, "actual", lineterm="")
        return ["\n".join(["The output has changed. To accept it, use --snapshot-update.", *diff])]
    return []


def run_command(player: Player, line: Line) -> str | None:
    """Run a command and replace its output. If the command states a false fact, return a description."""
    line.output = []
    match line.words:
        case ["at", time]:
            player.move_to(Duration.parse(time))
        case ["finish"]:
            player.finish()
        case ["expect", fact, *words] if fact in FACTS and "=" in words:
            equals = words.index("=")
            actual = sorted(FACTS[fact](player, *words[:equals])) or ["none"]
            if actual != sorted(words[equals + 1 :]):
                return f"{line.text}, but found: {' '.join(actual)}"
        case [command, *arguments] if command in OUTPUTS:
            line.output = wrap(OUTPUTS[command](player, *arguments)) or ["(nothing)"]
        case _:
            raise ValueError(f"line {line.number}: This command isn't valid here: {line.text}")
    return None


def wrap(text: str) -> list[str]:
    """Wrap long lines. Empty lines are dropped, because they would end the output."""
    wrapper = textwrap.TextWrapper(OUTPUT_WIDTH, subsequent_indent="    ", break_on_hyphens=False)
    return [row for line in text.splitlines() for row in wrapper.wrap(line)]

"""The parser for the scripts in a situation. The `situations` package describes the syntax."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

MANUAL_COMMAND = re.compile(r"(pve[\d,]+|all|one)([#?!]) (.*)")


class CommandStep(NamedTuple):
    """A command to run on one or more nodes.

    Attributes:
        where: The nodes, such as "pve1,2", "all", or "one".
        mode: "#" runs it once, "!" also allows it to fail, and "?" repeats it until it succeeds.
        command: The command line.
        advised: The runbook's (nodes, command) pair, or None if the step isn't from the runbook.
        values: Values for the placeholders in the command.
        until: A pattern that the output must eventually match, or "".
    """

    where: str
    mode: str
    command: str
    advised: tuple[str, str] | None = None
    values: Mapping[str, str] = {}
    until: str = ""


class ExternalStep(NamedTuple):
    """An action from outside the machines, such as a power cut."""

    verb: str
    arguments: list[str]


def parse_script(script: str, runbook_commands: Sequence[tuple[str, str]] = ()) -> Iterator[CommandStep | ExternalStep]:
    """Yield the steps of a script. Its `type` and `until` lines consume `runbook_commands` in order."""
    index = 0
    for line in filter(None, (line.partition("  #")[0].strip() for line in script.splitlines())):
        verb, _, rest = line.partition(" ")
        if manual := MANUAL_COMMAND.fullmatch(line):
            yield CommandStep(manual[1], manual[2], manual[3])
        elif verb == "edit":
            yield CommandStep("one", "#", f"edit-conf {rest}")
        elif verb in ("skip", "back"):
            index += int(rest or 1) * (1 if verb == "skip" else -1)
        elif verb in ("type", "until"):
            words = shlex.split(rest)
            values = dict(word.split("=", 1) for word in words if re.match(r"\w+=", word))
            arguments = [word for word in words if not re.match(r"\w+=", word)]
            count = int(arguments[0]) if verb == "type" and arguments else 1
            for where, command in runbook_commands[index : index + count]:
                yield CommandStep(
                    where, "#", command, (where, command), values, arguments[0] if verb == "until" else ""
                )
            index += count
        else:
            yield ExternalStep(verb, rest.split())

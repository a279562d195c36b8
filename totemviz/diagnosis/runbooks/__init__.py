"""Runbooks: the repair procedures that reports recommend. All of them are tested on real daemons.

Each TOML file holds the runbooks for one `subject`. Each line is one step, and an indented line continues the previous
step:

    [forget-node]
    title = "Remove a node that has failed permanently"
    steps = '''
    Power off the node. Then, on a remaining node, run `one# pvecm delnode NODE`.
    Don't start the node on this network again
      with its old installation.
    '''

A command is enclosed in backticks and starts with where to run it: `one#` for any quorate node, `all#` for each node in
turn, or `NODE#` for the affected node. Readers don't see this prefix, so the sentence must also say where to run the
command. An uppercase word is a placeholder that the admin fills in. A line that starts with `Warning:` or `Note:` isn't
numbered. Put a warning before the step that it applies to.

An advice template includes a runbook with `{{ runbook("disarm-ha") }}`. The steps of a runbook are a Jinja2 template
too. There, `{{ runbook("name") }}` includes another runbook in the current step, and `{{ runbook_steps("name") }}` on a
line of its own includes it as separate steps.

`tests/interop` runs the commands on real corosync, pmxcfs, and HA daemons and records the results. The regular tests
fail if a runbook has changed since it was last run.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from functools import cache
from itertools import count
from pathlib import Path
from typing import NamedTuple

from totemviz.templating import TemplateEngine

REMARK_LABELS = ("Warning:", "Note:")
"""A line of a runbook that starts with one of these is a remark, so it gets no number."""

_COMMAND = re.compile(r"`(\S+)# ([^`]+)`")


class Runbook(NamedTuple):
    """A repair procedure for admins, with a `title` and the text of its `steps`.

    References to other runbooks are already expanded. Commands in the steps still have a prefix that says where to run
    them, so use `number_steps` to get the text for readers.
    """

    title: str
    steps: tuple[str, ...]

    def list_commands(self) -> list[tuple[str, str]]:
        """Return (location, shell command) for each command in the runbook, in order.

        The location is `one` for any quorate node, `all` for each node in turn, or a placeholder such as `NODE`.
        """
        return [(where, command) for step in self.steps for where, command in _COMMAND.findall(step)]

    def number_steps(self) -> list[tuple[str, str]]:
        """Return (label, text) for each step, as readers see it.

        The label is a step number such as "1.", or else "Warning:" or "Note:".
        """
        numbers = count(1)
        labeled = []
        for step in self.steps:
            text = _COMMAND.sub(r"`\2`", step)
            first_word, _, rest = text.partition(" ")
            labeled.append((first_word, rest) if first_word in REMARK_LABELS else (f"{next(numbers)}.", text))
        return labeled


@cache
def load_runbook(name: str) -> Runbook:
    """Return the runbook (repair procedure) with the given name, which is one of `list_runbooks`.

    Raises:
        KeyError: There is no such runbook.
    """
    table = _load_tables()[name]
    steps = re.split(r"\n(?! )", _STEPS_ENGINE.render(table["steps"].strip()))
    return Runbook(table["title"], tuple(" ".join(step.split()) for step in steps))


def list_runbooks() -> list[str]:
    """Return the names of all runbooks (repair procedures) in one list, in which related runbooks are adjacent."""
    return list(_load_tables())


def list_runbook_subjects() -> dict[str, list[str]]:
    """Return the names of the runbooks (repair procedures), grouped in a dict by the title of their subject."""
    return {subject: list(tables) for subject, tables in _load_subjects().items()}


def render_runbook(name: str, **placeholders: str) -> str:
    """Return the steps of the runbook (repair procedure) called `name` as one paragraph.

    Each keyword argument fills in a placeholder in the text, as in `NODE="pve3"`.

    Raises:
        KeyError: There is no such runbook.
    """
    return fill_placeholders(_COMMAND.sub(r"`\2`", " ".join(load_runbook(name).steps)), placeholders)


def fill_placeholders(text: str, placeholders: Mapping[str, str]) -> str:
    """Replace each whole word in `text` that is a key of `placeholders`, such as `NODE`, with its value."""
    return (
        re.sub("|".join(rf"\b{word}\b" for word in placeholders), lambda word: placeholders[word[0]], text)
        if placeholders
        else text
    )


def render_advice(source: str, variables: Mapping[str, object] | None = None) -> str:
    """Render a Jinja2 template for advice, in which `runbook("name")` inserts a runbook as one paragraph.

    Args:
        source: The text of the template. It must come from totemviz's own files.
        variables: The values that the template can use, by name.

    Raises:
        KeyError: The template refers to a runbook that doesn't exist.
    """
    return ADVICE_ENGINE.render(source, variables)


@cache
def _load_subjects() -> dict[str, dict[str, dict[str, str]]]:
    """Return the TOML table of each runbook, by subject and name."""
    files = (tomllib.loads(file.read_text(encoding="utf-8")) for file in sorted(Path(__file__).parent.glob("*.toml")))
    return {file.pop("subject"): file for file in files}


def _load_tables() -> dict[str, dict[str, str]]:
    return {name: table for tables in _load_subjects().values() for name, table in tables.items()}


ADVICE_ENGINE = TemplateEngine(globals={"runbook": render_runbook})
_STEPS_ENGINE = TemplateEngine(
    globals={
        "runbook": lambda name: " ".join(load_runbook(name).steps),
        "runbook_steps": lambda name: "\n".join(load_runbook(name).steps),
    },
    join_lines=False,
)

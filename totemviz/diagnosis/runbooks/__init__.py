"""What an admin is told to do to a cluster stands here, once, and has been done on real daemons.

Each file has the recipes of one subject. To correct one no Python is needed:

    [forget-node]                            its name: with a hyphen
    title = "Take out a node that is dead for good"
    steps = '''
    Switch it off for good. Then, on a node that stays: `one# pvecm delnode NODE`.
    Never start it again in this network
      with its old installation.             (a step goes on where a line is indented)
    '''

Between backticks stands what is typed, behind the place where: ``one#`` any node that has quorum, ``all#`` every node
of the cluster, one after the other, ``NODE#`` the one that it is about. A word in capitals is the admin's own.
Readers do not see the places, so the sentence says them, too.

Advice templates include a runbook with `{{ runbook("disarm-ha") }}`. The steps of a runbook are a Jinja2 template too.
There, `{{ runbook("name") }}` includes another runbook in the current step, and `{{ runbook_steps("name") }}` on a line
of its own includes it as separate steps.

``tests/interop`` plays what stands between the backticks, on real corosync, pmxcfs and HA daemons, and keeps what came
of it. The ordinary tests fail if a recipe was changed and not played again.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

from totemviz.templating import TemplateEngine

_COMMAND = re.compile(r"`(\S+)# ([^`]+)`")


class Recipe(NamedTuple):
    """``steps``: as in the file, but with the recipes that are named in them."""

    title: str
    steps: tuple[str, ...]

    def commands(self) -> list[tuple[str, str]]:
        """Where, and what is typed there, in order."""
        return [(where, command) for step in self.steps for where, command in _COMMAND.findall(step)]


@cache
def recipe(name: str) -> Recipe:
    """Raises KeyError if there is none of that name."""
    found = _files()[name]
    steps = re.split(r"\n(?! )", _STEPS_ENGINE.render(found["steps"].strip()))
    return Recipe(found["title"], tuple(" ".join(step.split()) for step in steps))


def names() -> list[str]:
    """Of all recipes, by subject."""
    return list(_files())


def told(name: str, **own: str) -> str:
    """A recipe as one paragraph. ``own``: the admin's words, as ``NODE="pve3"``. Raises KeyError as ``recipe`` does."""
    return with_own(_COMMAND.sub(r"`\2`", " ".join(recipe(name).steps)), own)


def with_own(text: str, own: Mapping[str, str]) -> str:
    """A text or a command with the admin's own words in the place of those in capitals."""
    return re.sub("|".join(rf"\b{word}\b" for word in own), lambda word: own[word[0]], text) if own else text


def filled(source: str, variables: Mapping[str, object] | None = None) -> str:
    """Render one of the package's own Jinja2 templates, in which `runbook("name")` includes a runbook as a paragraph.

    Raises:
        KeyError: The template names a runbook that doesn't exist.
    """
    return ADVICE_ENGINE.render(source, variables)


@cache
def _files() -> dict[str, dict[str, str]]:
    files = sorted(Path(__file__).parent.glob("*.toml"))
    return {name: found for file in files for name, found in tomllib.loads(file.read_text(encoding="utf-8")).items()}


ADVICE_ENGINE = TemplateEngine(globals={"runbook": told})
_STEPS_ENGINE = TemplateEngine(
    globals={
        "runbook": lambda name: " ".join(recipe(name).steps),
        "runbook_steps": lambda name: "\n".join(recipe(name).steps),
    },
    join_lines=False,
)

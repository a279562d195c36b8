"""The list as it stands in the files beside this."""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path
from typing import NamedTuple

from totemviz.diagnosis.runbooks import parts


class Answer(NamedTuple):
    """One answer by its name; all else as in its file, ``also`` and ``always_for`` one by one.

    ``told``: paragraphs; one of several texts is a list of steps.
    """

    name: str
    subject: str
    asked: str
    also: tuple[str, ...]
    told: tuple[tuple[str, ...], ...]
    source: str
    only_for: str
    always_for: frozenset[str]

    @property
    def text(self) -> str:
        """All that is told, in one line."""
        return " ".join(text for paragraph in self.told for text in paragraph)


@cache
def answers() -> tuple[Answer, ...]:
    """All of them, subject by subject."""
    tables = [tomllib.loads(path.read_text(encoding="utf-8")) for path in sorted(Path(__file__).parent.glob("*.toml"))]
    return tuple(
        _answer(name, table["subject"], one)
        for table in tables
        if "subject" in table
        for name, one in table.items()
        if name != "subject"
    )


def _answer(name: str, subject: str, one: dict[str, str]) -> Answer:
    also, told = (" ".join(one[key].split()) for key in ("also", "told"))
    return Answer(
        name,
        subject,
        one["asked"],
        tuple(also.split(" / ")),
        tuple(parts(told)),
        one.get("source", ""),
        one.get("only_for", ""),
        frozenset(one.get("always_for", "").split()),
    )

"""The pages of questions in other languages: a file for each, ``texts/languages/CODE.toml``, and nothing else.

``[pages]`` has what is said in English and the same in that language. ``[films]`` has the cockpit's sentences as films
say them, also in English, one at a time, with ``{}`` in place of nodes, figures, files and guests; who needs them in
another order counts them: ``{0}``. The tests name what has no translation; it is shown in English.
"""

from __future__ import annotations

import re
import tomllib
from functools import cache
from pathlib import Path

FOLDER = Path(__file__).parent / "texts" / "languages"

PARTS = re.compile(
    r"[\w/-]+\.(?:cfg|conf)\b"
    r"|(?:VM |pve|\bw)?\d(?:[\d.]*\d)?(?: ?(?:(?:[µm]?s|min|h)\b|%))?"
    r"|\b[A-C](?:, [A-C])*(?: and [A-C])?\b(?: │ [A-C](?: and [A-C])?\b)*"
)
"""What differs from film to film."""


class Language:
    """One of them. Called with a text of a page it says the same in that language; ``missing`` is what it cannot."""

    def __init__(self, code: str) -> None:
        file = tomllib.loads((FOLDER / f"{code}.toml").read_text(encoding="utf-8"))
        self.code, self.name = code, file["name"]
        self._pages, self._films = file.get("pages", {}), file["films"]
        self.folder, self.root = (f"{code}/", "../") if self._pages else ("", "")
        self.missing: set[str] = set()

    def __call__(self, text: str) -> str:
        return self._found(self._pages, text)

    def told(self, text: str) -> str:
        """What a film says, in one sentence or more."""
        return " ".join(map(self._sentence, re.split(r"(?<=\.) ", text))).replace("。 ", "。")

    def _sentence(self, told: str) -> str:
        parts = (part.replace(" and ", self._found(self._films, " and ")) for part in PARTS.findall(told))
        return self._found(self._films, PARTS.sub("{}", told)).format(*parts)

    def _found(self, words: dict[str, str], text: str) -> str:
        if self.folder and text not in words:
            self.missing.add(text)
        return words.get(text, text)


ENGLISH = Language("en")


@cache
def languages() -> list[Language]:
    """All, English first."""
    codes = {path.stem for path in FOLDER.glob("*.toml")}
    return [ENGLISH, *map(Language, sorted(codes - {ENGLISH.code}))]

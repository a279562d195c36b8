"""What the texts of lessons say of the screen: keys, faults. Taken from the tables they stand in."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import chain

import msgspec

from totemviz.errors import use_one_of
from totemviz.lessons.placeholders import OF_THE_SCREEN, PLACEHOLDER
from totemviz.lessons.schema import Lesson, LessonError
from totemviz.trace.events import BODY_BY_KIND
from totemviz.tui.keymap import KEYS, Key
from totemviz.tui.screens.fault_menu import MENU
from totemviz.tui.tabs import PAGES

PARTS = ("ring", "order", "stages", "visit", "writes", "nodes", "states", *PAGES)
"""What a step may show: panels, the same with few figures (visit, states), and the pages of the tabs."""

_CODE = re.compile(r"`([^`\n]+)`")
_TAB_NUMBER = re.compile(r"\btabs?\s+`?\d")


def fault_words() -> dict[str, str]:
    """The lines of the fault menu by the action they do, the first of each: ``stall the disk of …``."""
    words: dict[str, str] = {}
    for fault in MENU:
        if fault.kind is not None:
            label = fault.label.partition(":")[0].replace("{node}", "…")
            words.setdefault(str(fault.kind.__struct_config__.tag), label)
    return words


def with_screen_words(text: str, keys: Mapping[str, Key]) -> str:
    """The text with the keys of this key map, and the words on the screen, in the place of their placeholders."""

    def word(match: re.Match[str]) -> str:
        kind, what = match.groups()
        if kind == "key":
            return f"`{keys[what].told}`"
        if kind == "fault":
            return fault_words()[what]
        return what if kind == "see" else match[0]

    return PLACEHOLDER.sub(word, text)


def check_words(lesson: Lesson) -> None:
    """Raises LessonError with file and line if a text names what the screen does not have."""
    unknown = (name for step in lesson.steps for name in step.show if name not in PARTS)
    parts = ((f"there is no such part of the screen; {use_one_of(PARTS, name)}", name) for name in unknown)
    problem = next(chain(parts, _problems(msgspec.to_builtins(lesson.steps, enc_hook=str))), None)
    if problem is None:
        return
    what, where = problem
    before, found, _ = (
        lesson.path.read_text(encoding="utf-8").partition(where) if lesson.path.exists() else ("", "", "")
    )
    raise LessonError(f"{lesson.path}:{before.count(chr(10)) + 1 if found else 1}: {where}: {what}")


def _problems(tree: object) -> Iterator[tuple[str, str]]:
    """(what is wrong, the words) for every text below."""
    if isinstance(tree, dict | list | tuple):
        for part in tree.values() if isinstance(tree, dict) else tree:
            yield from _problems(part)
    if not isinstance(tree, str):
        return
    known = {"key": [key.id for key in KEYS], "fault": [*fault_words()]}
    for match in PLACEHOLDER.finditer(tree):
        kind, what = match.groups()
        if kind in OF_THE_SCREEN and kind in known and what not in known[kind]:
            yield f"there is no such {kind}; {use_one_of(known[kind], what)}", match[0]
    shown = {key.shown: key.id for key in KEYS}
    for match in _CODE.finditer(tree):
        if match[1] in shown:
            yield f"keys can be changed; write {{key:{shown[match[1]]}}}", match[0]
        if match[1] in BODY_BY_KIND and "_" in match[1]:
            yield "the screen tells events in sentences, not by their kinds; say what happens", match[0]
    for match in _TAB_NUMBER.finditer(tree):
        yield "tabs can move; write {key:tab.…} with the name of one", match[0]

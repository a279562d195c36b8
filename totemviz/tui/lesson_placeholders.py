"""Substitution and validation of the lesson placeholders that refer to keys and faults in the UI."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import chain

import msgspec

from totemviz.errors import suggest_names
from totemviz.lessons.placeholders import PLACEHOLDER_PATTERN, UI_PLACEHOLDERS
from totemviz.lessons.schema import Lesson, LessonError
from totemviz.sim.legacy_names import resolve_action
from totemviz.trace.events import BODY_BY_KIND
from totemviz.tui.keymap import KEY_BINDINGS, KeyBinding
from totemviz.tui.screens.fault_menu import ALL_FAULTS
from totemviz.tui.tabs import TABS

SHOWABLE_PANELS = ("ring", "order", "stages", "visit", "writes", "nodes", "states", *TABS)
"""The names that a step's `show` list can contain: panels, simplified panels (`visit`, `states`), and tabs."""

_INLINE_CODE = re.compile(r"`([^`\n]+)`")
_TAB_NUMBER = re.compile(r"\btabs?\s+`?\d")


def get_fault_labels() -> dict[str, str]:
    """Map each action name to its first label in the fault menu, such as "stall the disk of …"."""
    labels: dict[str, str] = {}
    for fault in ALL_FAULTS:
        if fault.kind is not None:
            label = fault.label.partition(":")[0].replace("{node}", "…")
            labels.setdefault(str(fault.kind.__struct_config__.tag), label)
    return labels


def fill_ui_placeholders(text: str, keys: Mapping[str, KeyBinding]) -> str:
    """Replace the `{key:...}`, `{fault:...}`, and `{see:...}` placeholders in a lesson text."""

    def substitute(match: re.Match[str]) -> str:
        kind, name = match.groups()
        if kind == "key":
            return f"`{keys[name].prose_label}`"
        if kind == "fault":
            return get_fault_labels()[resolve_action(name)]
        return name if kind == "see" else match[0]

    return PLACEHOLDER_PATTERN.sub(substitute, text)


def validate_ui_references(lesson: Lesson) -> None:
    """Check that a lesson refers only to panels, keys, and faults that exist.

    Raises:
        LessonError: A reference is invalid. The message gives the file and line.
    """
    unknown = (name for step in lesson.steps for name in step.show if name not in SHOWABLE_PANELS)
    panel_problems = (
        (f"there is no such part of the screen; {suggest_names(SHOWABLE_PANELS, name)}", name) for name in unknown
    )
    problem = next(chain(panel_problems, _find_problems(msgspec.to_builtins(lesson.steps, enc_hook=str))), None)
    if problem is None:
        return
    message, excerpt = problem
    before, match, _ = (
        lesson.path.read_text(encoding="utf-8").partition(excerpt) if lesson.path.exists() else ("", "", "")
    )
    raise LessonError(f"{lesson.path}:{before.count(chr(10)) + 1 if match else 1}: {excerpt}: {message}")


def _find_problems(tree: object) -> Iterator[tuple[str, str]]:
    """Yield (message, offending text) for each invalid reference in the strings nested in `tree`."""
    if isinstance(tree, dict | list | tuple):
        for child in tree.values() if isinstance(tree, dict) else tree:
            yield from _find_problems(child)
    if not isinstance(tree, str):
        return
    known = {"key": [key.id for key in KEY_BINDINGS], "fault": [*get_fault_labels()]}
    for match in PLACEHOLDER_PATTERN.finditer(tree):
        kind, name = match.groups()
        if kind == "fault":
            name = resolve_action(name)
        if kind in UI_PLACEHOLDERS and kind in known and name not in known[kind]:
            yield f"there is no such {kind}; {suggest_names(known[kind], name)}", match[0]
    id_by_label = {key.label: key.id for key in KEY_BINDINGS}
    for match in _INLINE_CODE.finditer(tree):
        if match[1] in id_by_label:
            yield f"keys can be changed; write {{key:{id_by_label[match[1]]}}}", match[0]
        if match[1] in BODY_BY_KIND and "_" in match[1]:
            yield "the screen tells events in sentences, not by their kinds; say what happens", match[0]
    for match in _TAB_NUMBER.finditer(tree):
        yield "tabs can move; write {key:tab.…} with the name of one", match[0]

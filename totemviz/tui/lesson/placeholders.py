"""Substitution and validation of the lesson placeholders that refer to keys and faults in the UI."""

import re
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from totemviz.activities.lessons.placeholders import PLACEHOLDER_PATTERN
from totemviz.activities.lessons.schema import Lesson, LessonError
from totemviz.errors import suggest_names
from totemviz.events.events import BODY_BY_KIND
from totemviz.filetypes.small_text import read_small_text
from totemviz.model.steps.layers import SHOW_NAMES, Layer
from totemviz.model.steps.sizes import StepSize
from totemviz.tui.commands.table import COMMANDS, Keymap
from totemviz.tui.faults.catalog import ALL_FAULTS
from totemviz.tui.lesson.markup import COLORED_TERM, OBJECT_TONES
from totemviz.views.names import PAGES_BY_NAME

SHOWABLE_NAMES = (*SHOW_NAMES, *PAGES_BY_NAME)
"""The names that a step's `show` list can contain: layers of the Cluster view, other views, and pages."""


class StepKey(NamedTuple):
    """The ID of an arrow key's command, and the step size that the lesson chooses for it."""

    command_id: str
    size: StepSize


class _Problem(NamedTuple):
    """An invalid reference, with a `message` for the author and the `excerpt` of the lesson that contains it."""

    message: str
    excerpt: str


STEP_KEYS = {
    f"{size}.{direction}": StepKey(f"step.{direction}", size) for size in StepSize for direction in ("next", "back")
}
"""The names such as `hop.next`, which stand for an arrow key and make the lesson choose a step size."""

_INLINE_CODE = re.compile(r"`(?P<code>[^`\n]+)`")
_TAB_NUMBER = re.compile(r"\btabs?\s+`?\d")


def get_fault_labels() -> dict[str, str]:
    """Map each action name of scenario files to its label in the fault menu, such as "Stall the disk of …".

    If an action has several menu entries, the first one is used. Actions without an entry are left out.
    """
    labels: dict[str, str] = {}
    for fault in ALL_FAULTS:
        if fault.kind is not None:
            label = fault.label.replace("{node}", "…")
            labels.setdefault(str(fault.kind.__struct_config__.tag), label)
    return labels


def _resolve_key(name: str) -> str:
    """Return the ID of the command that `{key:NAME}` stands for."""
    return STEP_KEYS[name].command_id if name in STEP_KEYS else name


def _list_key_names(text: str) -> list[str]:
    return [name for kind, name in PLACEHOLDER_PATTERN.findall(text) if kind == "key"]


def find_mentioned_commands(text: str) -> list[str]:
    """Return the IDs of the commands that a lesson text's `{key:NAME}` placeholders name, without duplicates."""
    return [*dict.fromkeys(map(_resolve_key, _list_key_names(text)))]


def find_mentioned_step_size(text: str) -> StepSize | None:
    """Return the step size that a lesson text asks for, or None if it asks for none.

    The size comes from the first placeholder that names one. For example, `{key:hop.next}` gives `StepSize.HOP`.
    """
    return next((STEP_KEYS[name].size for name in _list_key_names(text) if name in STEP_KEYS), None)


def fill_ui_placeholders(text: str, keymap: Keymap) -> str:
    """Replace the `{key:...}`, `{fault:...}`, and `{see:...}` placeholders in a lesson text.

    A key becomes the user's key for that command in backticks, a fault becomes its label in the fault menu, and
    `{see:TEXT}` becomes TEXT. Other placeholders are left unchanged. On a touch screen, a click becomes a tap.
    """

    def substitute(match: re.Match[str]) -> str:
        kind, name = match.groups()
        if kind == "key" and _resolve_key(name) in keymap:
            return f"`{keymap.describe(_resolve_key(name))}`"
        if kind == "fault":
            return get_fault_labels()[name]
        return name if kind == "see" else match.group()

    return PLACEHOLDER_PATTERN.sub(substitute, keymap.reword_clicks(text))


def validate_ui_references(lesson: Lesson) -> None:
    """Check that a lesson refers only to pages, keys, faults, and layers of the Cluster view that exist.

    Literal keys, tab numbers, and internal event names in the text are rejected too.

    Raises:
        LessonError: A reference is invalid. The message gives the file and line.
    """
    for step in lesson.steps:
        for name in step.show:
            if name == Layer.CACHE:
                raise _create_error(lesson, 'the page cache is shown with the disk; use "disk"', f'"{name}"')
            if name not in SHOWABLE_NAMES:
                raise _create_error(lesson, f"unknown layer or page; {suggest_names(SHOWABLE_NAMES, name)}", name)
    problems = _find_problems(msgspec.to_builtins(lesson.steps, enc_hook=str))
    if problem := next(problems, None):
        raise _create_error(lesson, *problem)


def _create_error(lesson: Lesson, message: str, excerpt: str) -> LessonError:
    """Return an error that points to the first line of the lesson's file that contains `excerpt`, or else to line 1."""
    source = read_small_text(lesson.path) if lesson.path.exists() else ""
    line_number = source.count("\n", 0, source.index(excerpt)) + 1 if excerpt in source else 1
    return LessonError(f"{lesson.path}:{line_number}: {excerpt}: {message}")


def _find_problems(tree: object) -> Iterator[_Problem]:
    """Yield each invalid reference in the strings nested in `tree`."""
    if isinstance(tree, dict):
        yield from _find_problems(list(tree.values()))
    elif isinstance(tree, list | tuple):
        for child in tree:
            yield from _find_problems(child)
    elif isinstance(tree, str):
        yield from _find_unknown_placeholders(tree)
        yield from _find_hard_coded_names(tree)
        for match in COLORED_TERM.finditer(tree):
            if match["object"] not in OBJECT_TONES:
                yield _Problem(f"unknown object; {suggest_names(OBJECT_TONES, match['object'])}", match.group())


def _find_unknown_placeholders(text: str) -> Iterator[_Problem]:
    valid_names = {"key": [command.id for command in COMMANDS], "fault": [*get_fault_labels()]}
    for match in PLACEHOLDER_PATTERN.finditer(text):
        kind, name = match.groups()
        if kind == "key":
            name = _resolve_key(name)
        if kind in valid_names and name not in valid_names[kind]:
            yield _Problem(f"unknown {kind}; {suggest_names(valid_names[kind], name)}", match.group())


def _find_hard_coded_names(text: str) -> Iterator[_Problem]:
    id_by_label = {command.key_label: command.id for command in COMMANDS if command.keys}
    for match in _INLINE_CODE.finditer(text):
        code = match["code"]
        if code in id_by_label:
            yield _Problem(f"Users can change keys, so write {{key:{id_by_label[code]}}} instead.", match.group())
        if code in BODY_BY_KIND and "_" in code:  # A name without an underscore can be an ordinary word.
            message = "The screen doesn't show the names of events. Describe what happens instead."
            yield _Problem(message, match.group())
    for match in _TAB_NUMBER.finditer(text):
        yield _Problem("Pages don't have numbers. Write {key:tab.NAME} instead.", match.group())

"""All keys and all signs on one page of 80 columns, made from the table of keys; first, the panel in focus."""

from __future__ import annotations

from itertools import zip_longest

from totemviz.tui.keymap import DO, LESSON, LOOK, PROGRAM, TIME, Key
from totemviz.tui.render.spans import BLOCKED_MARK, DOWN_MARK, GATHER_MARK, OPERATIONAL_MARK, TOKEN_MARK, fit, wrap
from totemviz.tui.widgets.base import Panel

COLUMN = 36
SIGNS = (
    (TOKEN_MARK, "the token is here"),
    (OPERATIONAL_MARK, "operational: in a ring"),
    (GATHER_MARK, "looks for members, or starts"),
    (BLOCKED_MARK, "blocked, waits for its disk"),
    (DOWN_MARK, "down, or lost on the way"),
    ("■ □", "a VM runs; is off, or waits"),
    ("◧ ◫", "a VM starts; is frozen"),
    ("╳", "a cut link"),
    ("⊕", "quorum device: one vote more"),
    ("▲", "you did something"),
    ("╂", "a new ring"),
    ("· ✓", "not yet, done"),
    ("?", "a recording does not show it"),
)
MOUSE = (
    "[ ] are Shift, { } Ctrl with ← →, too: not every keyboard has them.",
    "Click a node to choose it, an event to go there,",
    "a link of the ring for its loss and delay; drag the ● on the time bar.",
    "Right button: what can be done to a node. Shift + drag selects text.",
)


def _key_lines(keys: tuple[Key, ...], group: str) -> list[str]:
    return [group, *(f"  {fit(key.shown, 6)}{key.help}" for key in keys if key.group == group), ""]


def about(panel: Panel) -> list[str]:
    """What a panel is about, and the keys that work only in it."""
    own = [binding for _, binding in panel._bindings if binding.description]
    lines = wrap(panel.about, 2 * COLUMN, 9)
    return [*lines, *(f"  {fit(binding.key.split(',')[0], 10)}{binding.description}" for binding in own), ""]


def help_lines(keys: tuple[Key, ...]) -> list[str]:
    """All keys and signs, two columns."""
    left = [*_key_lines(keys, TIME), *_key_lines(keys, DO)]
    right = [*_key_lines(keys, LOOK), *_key_lines(keys, PROGRAM), *_key_lines(keys, LESSON)]
    signs = [f"  {fit(sign, 6)}{words}" for sign, words in SIGNS]
    half = (len(signs) + 1) // 2
    return [*_beside(left, right), "Signs", *_beside(signs[:half], signs[half:]), "", *MOUSE]


def _beside(left: list[str], right: list[str]) -> list[str]:
    return [f"{fit(a, COLUMN)} {fit(b, COLUMN)}".rstrip() for a, b in zip_longest(left, right, fillvalue="")]

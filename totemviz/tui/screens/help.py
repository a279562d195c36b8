"""The text of the help screen, which lists all keys and glyphs in 80 columns."""

from __future__ import annotations

from itertools import zip_longest

from totemviz.tui.keymap import (
    APP_GROUP,
    INSPECTION_GROUP,
    INTERVENTION_GROUP,
    LESSON_GROUP,
    PLAYBACK_GROUP,
    KeyBinding,
)
from totemviz.tui.render.spans import (
    BLOCKED_GLYPH,
    DOWN_GLYPH,
    GATHER_GLYPH,
    OPERATIONAL_GLYPH,
    TOKEN_GLYPH,
    fit_text,
    wrap_text,
)
from totemviz.tui.widgets.base import Panel

COLUMN_WIDTH = 36
GLYPH_LEGEND = (
    (TOKEN_GLYPH, "the token is here"),
    (OPERATIONAL_GLYPH, "operational: in a ring"),
    (GATHER_GLYPH, "looks for members, or starts"),
    (BLOCKED_GLYPH, "blocked, waits for its disk"),
    (DOWN_GLYPH, "down, or lost on the way"),
    ("■ □", "a VM runs; is off, or waits"),
    ("◧ ◫", "a VM starts; is frozen"),
    ("╳", "a cut link"),
    ("⊕", "quorum device: one vote more"),
    ("▲", "you did something"),
    ("╂", "a new ring"),
    ("· ✓", "not yet, done"),
    ("?", "a recording does not show it"),
)
USAGE_TIPS = (
    "[ ] are Shift, { } Ctrl with ← →, too: not every keyboard has them.",
    "Click a node to choose it, an event to go there,",
    "a link of the ring for its loss and delay; drag the ● on the time bar.",
    "Right button: what can be done to a node. Shift + drag selects text.",
)


def _format_key_group(keys: tuple[KeyBinding, ...], group: str) -> list[str]:
    return [group, *(f"  {fit_text(key.label, 6)}{key.help}" for key in keys if key.group == group), ""]


def format_panel_help(panel: Panel) -> list[str]:
    """Return the lines that describe a panel and the keys that work only in that panel."""
    bindings = [binding for _, binding in panel._bindings if binding.description]
    lines = wrap_text(panel.help_text, 2 * COLUMN_WIDTH, 9)
    return [*lines, *(f"  {fit_text(binding.key.split(',')[0], 10)}{binding.description}" for binding in bindings), ""]


def format_help(keys: tuple[KeyBinding, ...]) -> list[str]:
    """Return the lines that list all keys and glyphs, in two columns."""
    left = [*_format_key_group(keys, PLAYBACK_GROUP), *_format_key_group(keys, INTERVENTION_GROUP)]
    right = [
        *_format_key_group(keys, INSPECTION_GROUP),
        *_format_key_group(keys, APP_GROUP),
        *_format_key_group(keys, LESSON_GROUP),
    ]
    legend = [f"  {fit_text(glyph, 6)}{meaning}" for glyph, meaning in GLYPH_LEGEND]
    half = (len(legend) + 1) // 2
    return [*_join_columns(left, right), "Signs", *_join_columns(legend[:half], legend[half:]), "", *USAGE_TIPS]


def _join_columns(left: list[str], right: list[str]) -> list[str]:
    return [
        f"{fit_text(a, COLUMN_WIDTH)} {fit_text(b, COLUMN_WIDTH)}".rstrip()
        for a, b in zip_longest(left, right, fillvalue="")
    ]

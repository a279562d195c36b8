"""The drawing of the ruler below the runs."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime

from totemviz.narration.formatting import format_round_duration
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.units import MS, SECOND

_TICK_STEPS_NS = (
    *(step * MS for step in (100, 200, 500)),
    *(step * SECOND for step in (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)),
)
_MIN_LABELS = 2
"""The number of times that a reader needs to work out the scale."""
_MAX_OVERLAP = 2
"""The number of columns that a label can extend into a compressed wait if there would be too few labels otherwise."""


def draw_ruler(surface: RunCanvas, y: int, height: int) -> None:
    """Draw the time scale of the Timeline view, with its labels, its compressed periods, and the cursor's position.

    `y` is the ruler's first canvas row, and `height` is 1 or 2. With two rows, the ruler also shows the cursor's time.
    """
    axis, scene, canvas = surface.axis, surface.scene, surface.canvas
    is_tall, label_y = height > 1, y + height - 1
    taken: set[int] = set()
    margins: set[int] = set()

    def claim(column: int, width: int) -> bool:
        """Reserve the room for a label, and return False if it isn't free."""
        columns = range(column - 1, column + width + 1)
        is_free = taken.isdisjoint(columns) and column + width <= axis.width + 1
        taken.update(columns if is_free else ())
        return is_free

    surface.put(0, y, "─" * axis.width, Tone.LINE)
    chip = f" {scene.format_time(scene.cursor_ns, 0 if scene.has_date and axis.column_ns > 200 * MS else 1)} "
    chip_column = min(max(surface.cursor_column - len(chip) // 2, 0), axis.width + 1 - len(chip))
    is_cursor_visible = 0 <= surface.cursor_column < axis.width
    if is_cursor_visible:
        claim(*((chip_column, len(chip)) if is_tall else (surface.cursor_column, 1)))
    for wait in axis.waits:
        start, end = max(0, axis.to_column(wait.start_ns)), min(axis.width, axis.to_column(wait.end_ns))
        if start < end:
            duration = format_round_duration(wait.end_ns - wait.start_ns)
            hides_label = not is_tall and start <= surface.cursor_column < end
            label = "" if hides_label else choose_label([f" ({duration}) "], end - start)
            surface.put(start, y, label.center(end - start, "┄"), Tone.DIM)
            surface.put_name(y, choose_label(["┄ compressed", "┄ skipped"], surface.left - 1), Tone.FAINT)
            taken.update(() if is_tall else range(start, end))
            if not (is_tall or hides_label):  # The name of a wait is in its middle.
                margins.update(range(start, start + min(_MAX_OVERLAP, (end - start - len(label)) // 2)))
    if (count := _draw_ticks(surface, y, label_y, claim)) < _MIN_LABELS and margins:
        taken.difference_update(margins)
        _draw_ticks(surface, y, label_y, claim, count)
    if is_cursor_visible:
        if not is_tall or surface.is_clear(surface.left + surface.cursor_column, y):
            surface.put(surface.cursor_column, y, "│" if is_tall else "▲", Tone.HEAD)
        if is_tall:
            canvas.put(surface.left + chip_column, label_y, chip, Tone.INK, Tone.HEAD, bold=True)


def _draw_ticks(
    surface: RunCanvas, y: int, label_y: int, claim: Callable[[int, int], bool], label_count: int = 0
) -> int:
    """Draw the ticks in row `y`, and in row `label_y` each label for whose column and width `claim` returns True.

    Return the number of labels, including the `label_count` that are already drawn.
    """
    is_tall = label_y > y
    for step_ns in _list_tick_steps(surface):
        for column, label in _list_ticks(surface, step_ns):
            if is_tall:
                surface.put(column, y, "┬", Tone.FAINT)
            start, text = (column - len(label) // 2, label) if is_tall else (column, f"╵{label}")
            if claim(start, len(text)):
                surface.put(start, label_y, text, Tone.DIM)
                label_count += 1
        if is_tall or label_count >= _MIN_LABELS:  # In one row, labels fit only between the compressed waits.
            break
    return label_count


def _list_tick_steps(surface: RunCanvas) -> list[int]:
    """Return the ideal time between two ticks, followed by the shorter steps whose labels have the same format."""
    axis, scene = surface.axis, surface.scene
    spacing_ns = axis.column_ns * (12 if scene.has_date else 8)
    step_ns = next((step for step in _TICK_STEPS_NS if step >= spacing_ns), None)
    step_ns = step_ns or -(-round(spacing_ns) // _TICK_STEPS_NS[-1]) * _TICK_STEPS_NS[-1]
    return [step_ns, *(step for step in reversed(_TICK_STEPS_NS) if SECOND <= step < step_ns < _TICK_STEPS_NS[-1])]


def _list_ticks(surface: RunCanvas, step_ns: int) -> list[tuple[int, str]]:
    """Return the column and the label of each multiple of `step_ns` outside the compressed waits."""
    axis, scene = surface.axis, surface.scene
    ticks = []
    for column in range(axis.width):
        start_ns, end_ns = axis.edges_ns[column : column + 2]
        tick_ns = start_ns + -(start_ns + scene.clock_offset_ns) % step_ns
        is_compressed = any(wait.start_ns < tick_ns < wait.end_ns for wait in axis.waits)
        if tick_ns < end_ns and not is_compressed and tick_ns + scene.clock_offset_ns >= 0:
            label = scene.format_time(tick_ns, 1 if step_ns < SECOND else 0)
            if scene.has_date and step_ns >= _TICK_STEPS_NS[-1]:
                label = f"{datetime.fromtimestamp((tick_ns + scene.clock_offset_ns) // SECOND, UTC):%b %d}"
            ticks.append((column, label))
    return ticks

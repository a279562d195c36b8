"""The drawing of the ruler below the runs, and of the text below the ruler."""

from __future__ import annotations

import textwrap
from bisect import bisect_right

from textual.geometry import Region

from totemviz.narration.formatting import format_round_duration
from totemviz.tui.palette import Tone
from totemviz.tui.timeline.scene import Step
from totemviz.tui.timeline.surface import Surface, Target, choose_label
from totemviz.units import MS, SECOND

_TICK_STEPS_NS = (
    *(step * MS for step in (100, 200, 500)),
    *(step * SECOND for step in (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)),
)


def draw_ruler(surface: Surface, y: int, height: int) -> None:
    """Draw the ticks, the compressed waits, and the cursor in one or two rows."""
    axis, scene, canvas = surface.axis, surface.scene, surface.canvas
    is_tall, label_y = height > 1, y + height - 1
    taken: set[int] = set()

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
            label = choose_label([f" {format_round_duration(wait.end_ns - wait.start_ns)} "], end - start - 2)
            surface.put(start, y, label.center(end - start, "┄"), Tone.DIM)
            surface.put_name(y, choose_label(["┄ compressed", "┄ skipped"], surface.left - 1), Tone.FAINT)
            taken.update(() if is_tall else range(start + 1, end))
    for column, label in _list_ticks(surface):
        if is_tall:
            surface.put(column, y, "┬", Tone.FAINT)
        start, text = (column - len(label) // 2, label) if is_tall else (column, f"╵{label}")
        if claim(start, len(text)):
            surface.put(start, label_y, text, Tone.DIM)
    if is_cursor_visible:
        surface.put(surface.cursor_column, y, "│" if is_tall else "▲", Tone.HEAD)
        if is_tall:
            canvas.put(surface.left + chip_column, label_y, chip, Tone.INK, Tone.HEAD, bold=True)


def _list_ticks(surface: Surface) -> list[tuple[int, str]]:
    """Return the column and the label of each round time outside the compressed waits."""
    axis, scene = surface.axis, surface.scene
    spacing_ns = axis.column_ns * (12 if scene.has_date else 8)
    step_ns = next((step for step in _TICK_STEPS_NS if step >= spacing_ns), None)
    step_ns = step_ns or -(-round(spacing_ns) // _TICK_STEPS_NS[-1]) * _TICK_STEPS_NS[-1]
    ticks = []
    for column in range(axis.width):
        start_ns, end_ns = axis.edges_ns[column : column + 2]
        tick_ns = start_ns + -(start_ns + scene.clock_offset_ns) % step_ns
        is_compressed = any(wait.start_ns < tick_ns < wait.end_ns for wait in axis.waits)
        if tick_ns < end_ns and not is_compressed and tick_ns + scene.clock_offset_ns >= 0:
            ticks.append((column, scene.format_time(tick_ns, 1 if step_ns < SECOND else 0)))
    return ticks


def list_log_lines(surface: Surface, count: int) -> list[Step]:
    """Return the last log lines of a recording up to the cursor."""
    timeline, event_ids = surface.run.history.timeline, surface.chronicle.log_event_ids
    end = bisect_right(event_ids, timeline.position_at(surface.cursor_ns))
    events = (timeline[event_id] for event_id in event_ids[max(0, end - count) : end])
    return [
        Step(
            f"{surface.chronicle.format_nodes([event.node])} {event.body.subsystem}: {event.body.text}",
            event.id,
            event.time_ns,
        )
        for event in events
    ]


def wrap_steps(steps: list[Step], width: int) -> list[Step]:
    """Split long steps into several lines."""
    return [
        step._replace(text=line, is_continuation=index > 0)
        for step in steps
        for index, line in enumerate(textwrap.wrap(step.text, max(width, 10), subsequent_indent="  "))
    ]


def draw_steps(surface: Surface, top: int, steps: list[Step]) -> None:
    """Draw lines of text with their times. The line at the cursor is highlighted."""
    canvas, scene = surface.canvas, surface.scene
    current = max((step.event_id for step in steps if step.event_id <= scene.cursor_event_id), default=-1)
    for y, step in enumerate(steps, top):
        if step.event_id < 0:
            canvas.put(surface.left, y, step.text, Tone.FAINT)
            continue
        axis_ns = step.time_ns - surface.run.origin_ns
        times = (scene.format_time(axis_ns, decimals) for decimals in (3, 1, 0))
        if not step.is_continuation:
            surface.put_name(y, choose_label(times, surface.left - 2), Tone.FAINT)
        canvas.put(surface.left, y, step.text, Tone.HEAD if step.event_id == current else Tone.DIM)
        surface.targets.append(Target(Region(0, y, canvas.width, 1), step.text, axis_ns, step.event_id))

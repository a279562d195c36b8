"""The title of a run in the Timeline view. The title shows the run's source and outcome.

The title appears above the tiles. The UI calls the tiles "steps."
"""

from datetime import UTC, datetime

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.events.timeline import detect_recording_source
from totemviz.model.tiles import Tile, list_outcomes
from totemviz.units import SECOND
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.host_model_labels import MODEL_EXPLANATIONS
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label, truncate
from totemviz.views.timeline.run_canvas import RunCanvas
from totemviz.views.timeline.tile_row import format_tile_time

_RECORDING_LABELS = {"capture": "REAL CAPTURE", "log": "REAL LOGS"}

_GAP = 2
"""The minimum number of columns between the notes and the summary."""

_FIRST_DATED_S = 366 * 86_400
"""Earlier Unix times come from logs whose timestamps have no date."""


def draw_title(surface: RunCanvas, y: int, shown: list[Tile]) -> None:
    """Draw the title in the canvas row `y`. `shown` has the tiles that are drawn below it."""
    canvas = surface.canvas
    history = surface.history
    canvas.fill(Region(0, y, canvas.width, 1), Tone.BLOCK)
    if history.is_simulation:
        source_end = canvas.put_chip(0, y, f"{history.start.host_model.upper()} MODEL", Tone.DIM)
    else:
        source_end = canvas.put_chip(0, y, _RECORDING_LABELS[detect_recording_source(history.timeline)], Tone.HEAD)

    text_area = Region.from_corners(source_end + 1, y, canvas.width - 1, y + 1)
    room = text_area.width - _GAP
    notes = _list_required_notes(surface)
    summary = choose_label(_list_summaries(surface), room - cell_len(" · ".join(notes)))
    canvas.put_right(text_area.right, y, summary, Tone.HEAD, bold=True)
    room -= cell_len(summary)
    for note in _list_optional_notes(surface, shown):
        if cell_len(" · ".join([*notes, note])) <= room:
            notes.append(note)
    canvas.put(text_area.x, y, truncate(" · ".join(notes), room), Tone.DIM)


def _list_required_notes(surface: RunCanvas) -> list[str]:
    """Return the notes that the user needs to interpret the tiles correctly."""
    run = surface.run
    notes = [run.label] if run.label else []
    if run.fault is not None:
        notes.append(f"{run.fault.text} at {surface.format_time(run.fault.time_ns)}")
    if surface.incident.is_uncertain:
        notes.append("▶ likely cause")
    return notes


def _list_optional_notes(surface: RunCanvas, shown: list[Tile]) -> list[str]:
    history = surface.history
    notes = []
    shown_models = {run.history.start.host_model for run in surface.scene.runs}
    compares_models = shown_models == set(MODEL_EXPLANATIONS)
    if compares_models:
        notes.append(MODEL_EXPLANATIONS[history.start.host_model].long.capitalize())
    if any(history.timeline[tile.event_id].inferred for tile in shown):
        notes.append("≈ inferred")
    if len(shown) < len(surface.incident.tiles) and surface.scene.explanation is None:
        notes.append(f"{len(shown)} of {len(surface.incident.tiles)} steps")
    incidents = history.incidents
    if len(incidents) > 1 and surface.incident in incidents:
        notes.append(f"incident {incidents.index(surface.incident) + 1} of {len(incidents)}")
    cursor_unix_s = (history.start.epoch_ns + surface.cursor_ns) // SECOND
    if cursor_unix_s > _FIRST_DATED_S:
        notes.append(f"{datetime.fromtimestamp(cursor_unix_s, UTC):%b %d}")
    return notes


def _list_summaries(surface: RunCanvas) -> list[str]:
    """Return the texts for the right end of the title, from the longest to the shortest."""
    scene = surface.scene
    if scene.is_behind:
        return ["Still reading the events…", "Reading…"]
    is_comparison_run = not surface.has_cursor
    lags_behind_cursor = surface.history.end_ns < surface.cursor_ns - SECOND
    if is_comparison_run and lags_behind_cursor:
        return ["Still simulating…"]
    if scene.explanation is not None:
        progress = scene.explanation.rerun_progress
        if progress is None:
            return [scene.explanation.title, "Causes"]
        return [f"Testing which actions mattered… {progress:.0%} done", f"Testing… {progress:.0%} done"]
    if len(scene.runs) > 1 and not surface.incident.tiles:
        return ["No problem found"]
    outcomes = list_outcomes(tile for tile in surface.incident.tiles if tile.time_ns <= surface.cursor_ns)
    return [_summarize(surface, outcomes[:count]) for count in range(len(outcomes), 0, -1)]


def _summarize(surface: RunCanvas, outcomes: list[Tile]) -> str:
    phrases = []
    for tile in sorted(outcomes, key=lambda tile: tile.number):
        phrase = surface.history.describe(tile)
        if tile.span.state is not State.WRITE_SLOW:  # The tile for a slow write shows the duration instead.
            phrase += f" at {format_tile_time(surface, tile)}"
        phrases.append(phrase)
    return " · ".join(phrases)

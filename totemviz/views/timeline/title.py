"""The title of a run, which names its source and its outcome."""

from __future__ import annotations

from datetime import UTC, datetime

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.events.timeline import detect_recording_source
from totemviz.model.analysis.tiles import Tile, list_outcomes
from totemviz.units import SECOND
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.host_model_labels import MODEL_EXPLANATIONS
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label, truncate
from totemviz.views.timeline.run_canvas import RunCanvas
from totemviz.views.timeline.tile_row import format_tile_time

_RECORDING_CHIPS = {"capture": "REAL CAPTURE", "log": "REAL LOGS"}

_FIRST_DATED_S = 366 * 86_400
"""Earlier Unix times come from logs whose timestamps have no date."""


def draw_title(surface: RunCanvas, y: int, shown: list[Tile]) -> None:
    """Draw the title in the canvas row `y`. `shown` has the tiles that are drawn below it."""
    canvas = surface.canvas
    history = surface.history
    canvas.fill(Region(0, y, canvas.width, 1), Tone.BLOCK)
    if history.is_simulation:
        x = canvas.put_chip(0, y, f"{history.start.host_model.upper()} MODEL", Tone.DIM) + 1
    else:
        x = canvas.put_chip(0, y, _RECORDING_CHIPS[detect_recording_source(history.timeline)], Tone.HEAD) + 1

    room = canvas.width - x - 3
    notes = _list_required_notes(surface)
    summary = choose_label(_list_summaries(surface), room - cell_len(" · ".join(notes)))
    canvas.put_right(canvas.width - 1, y, summary, Tone.HEAD, bold=True)
    room -= cell_len(summary)
    for note in _list_optional_notes(surface, shown):
        if cell_len(" · ".join([*notes, note])) <= room:
            notes.append(note)
    canvas.put(x, y, truncate(" · ".join(notes), room), Tone.DIM)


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
    if {run.history.start.host_model for run in surface.scene.runs} == MODEL_EXPLANATIONS.keys():
        notes.append(MODEL_EXPLANATIONS[history.start.host_model][0].capitalize())
    if any(history.timeline[tile.event_id].inferred for tile in shown):
        notes.append("≈ inferred")
    if len(shown) < len(surface.incident.tiles) and surface.scene.explanation is None:
        notes.append(f"{len(shown)} of {len(surface.incident.tiles)} steps")
    incidents = history.incidents
    if len(incidents) > 1 and surface.incident in incidents:
        notes.append(f"incident {incidents.index(surface.incident) + 1} of {len(incidents)}")
    shown_s = (history.start.epoch_ns + surface.cursor_ns) // SECOND
    if shown_s > _FIRST_DATED_S:
        notes.append(f"{datetime.fromtimestamp(shown_s, UTC):%b %d}")
    return notes


def _list_summaries(surface: RunCanvas) -> list[str]:
    """Return the texts for the right end of the title, from the longest to the shortest."""
    scene = surface.scene
    if scene.is_behind:
        return ["Still reading the events…", "Reading…"]
    if surface.history.end_ns < surface.cursor_ns - SECOND and not surface.has_cursor:
        return ["Still simulating…"]
    if scene.explanation is not None:
        progress = scene.explanation.rerun_progress
        if progress is None:
            return [scene.explanation.title, "Causes"]
        return [f"Testing which actions mattered… {progress:.0%}", f"Testing… {progress:.0%}"]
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

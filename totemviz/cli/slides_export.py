"""Writes the slides of `totemviz export --slides`."""

from pathlib import Path
from typing import TYPE_CHECKING

from totemviz.cli.output import show_fraction_bar, warn
from totemviz.fileio.atomic import write_atomic

if TYPE_CHECKING:
    from totemviz.api.scenario_builder import ClusterOptions
    from totemviz.examples.recordings import ExampleRecording
    from totemviz.recording.inputs import Inputs
    from totemviz.session.session import Session


def export_simulation_slides(cluster: ClusterOptions, file_name: str) -> None:
    """Write the slides of a talk, or else those of a run from its first action to its outcome."""
    from totemviz.api.scenario_builder import open_scenario
    from totemviz.jobs import run_job
    from totemviz.session.storage.serialize import prepare_session

    opened = open_scenario(cluster)
    session, restore_job = prepare_session(opened.scenario, opened.conf, str(opened.path or "session"))
    with show_fraction_bar("Simulating") as show_progress:
        run_job(restore_job or session.warm_up_job(), show_progress)
    for warning in filter(None, (opened.warning, session.warning)):
        warn(f"Warning: {warning}")
    _write_slides(session, file_name)


def export_recording_slides(
    inputs: Inputs, example: ExampleRecording | None, start: str | None, file_name: str
) -> None:
    """Write the slides of a recording. They begin at `start`, the value of `--from`, or else where a replay does."""
    from totemviz.model.debugger.event_search import select_event_range
    from totemviz.session.storage.input_loading import open_session

    session = open_session(inputs, load_fully=True)
    session.example_name = example.name if example is not None else ""
    if start is not None:
        session.opening_ns = session.timeline[select_event_range(session.timeline, start, None).start].time_ns
    if session.cursor.state.is_from_logs:  # Logs show too little of a cluster for the Cluster view.
        session.panel = "timeline"
    _write_slides(session, file_name)


def _write_slides(session: Session, file_name: str) -> None:
    import asyncio

    from totemviz.tui.headless.recorder import record_slides

    with show_fraction_bar("Drawing the slides") as show_progress:
        slides = asyncio.run(record_slides(session, on_progress=show_progress))
    write_atomic(Path(file_name), slides.html)
    warn(slides.describe(file_name))

"""Turns the user's files into a session."""

from functools import partial

from totemviz.events.timeline import CompressedTimeline
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.filetypes.detection import FileType
from totemviz.model.steps.layers import Picture
from totemviz.protocols.corosync.conf_versions import require_current_version
from totemviz.recording.capture_loader import CaptureLoader, Recording
from totemviz.recording.inputs import Inputs
from totemviz.session.capture_preview import CapturePreviewSession, read_to_first_problem
from totemviz.session.first_message import find_start_of_loss, find_start_of_traffic
from totemviz.session.session import Session
from totemviz.session.storage.scenario_input import open_scenario_file
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.scenario import make_default_scenario


def open_session(inputs: Inputs, *, load_fully: bool = False) -> Session:
    """Open a session: a recording at the start of its worst incident, or a simulation with the cluster running.

    A capture without an incident opens just before its first message. A large capture opens before it is fully
    read, unless `load_fully` is true.

    Raises:
        UserError: The inputs are invalid, or are of a type that can't be shown.
    """
    match inputs.primary_type:
        case FileType.CONF if inputs.conf is not None:
            return restore_session(make_default_scenario(inputs.conf), require_current_version(inputs.conf))
        case FileType.SCENARIO | FileType.LESSON | FileType.DIAL:  # The loader rejects all but a scenario.
            source = inputs.sources[inputs.primary_type][0]
            opened = open_scenario_file(source)
            opened.refuse_inapplicable_interventions(opened.scenario, opened.conf)
            return restore_session(opened.scenario, opened.conf, source.name, opened.document)
        case FileType.RUN:
            session = Session(inputs.timeline)
            session.cursor.move_to(0)
            return session
        # Only a capture without logs can open before it is fully read.
        case FileType.CAPTURE if not load_fully and not inputs.sources[FileType.LOG]:
            return _open_capture_early(inputs)
    return _open_recording(inputs, inputs.capture)


def _open_capture_early(inputs: Inputs) -> Session:
    sources = inputs.sources[FileType.CAPTURE]
    loader = CaptureLoader(sources, inputs.keys, inputs.conf, inputs.on_capture_progress)
    loader.synchronize_clocks()
    beginning = read_to_first_problem(loader, sources)
    if beginning is None:
        return _open_recording(inputs, loader.finish())
    return CapturePreviewSession(beginning, loader, sources, partial(_open_recording, inputs))


def _open_recording(inputs: Inputs, capture: Recording | None) -> Session:
    inputs.capture = capture
    session = Session(inputs.timeline)
    session.build_report = partial(build_explain_report, inputs)
    problem_id = RecordedIncidents(inputs.merged).first_problem_id
    has_problem = problem_id != 0
    if capture is not None and not has_problem:
        assert isinstance(session.timeline, CompressedTimeline)
        session.cursor.move_to(find_start_of_traffic(session.timeline))
        if not any(warning.is_damage for warning in inputs.warnings):
            session.picture = Picture.RING  # Show the token and the messages, because no fault was found.
    else:
        session.cursor.move_to(find_start_of_loss(session.timeline, problem_id))
        # If a step reports the problem, stop there, so that its description appears.
        steps = (step for step in session.cascade.steps if step.is_about(session.cursor.position))
        if step := next(steps, None):
            session.show(step)
    session.opening_ns = session.cursor_time_ns
    return session

"""A session that shows the first problem in a large capture while the rest is still loading.

When loading finishes, the full timeline replaces the partial timeline. If the user has moved the cursor, it stays at
the same time.
"""

import sys
from collections.abc import Callable, Sequence
from threading import Thread

from totemviz.errors import UserError
from totemviz.explain.incidents import RecordedIncidents
from totemviz.fileio.input_streams import InputSource, ignore_progress
from totemviz.recording.capture_loader import CaptureLoader, Recording
from totemviz.recording.merge import MergedRecording
from totemviz.session.first_message import find_start_of_loss
from totemviz.session.session import Session
from totemviz.units import SECOND

LARGE_CAPTURE_BYTES = 16 * 1024 * 1024
"""Minimum size for partial loading. Smaller captures load fast enough to be read in full."""

FIRST_CHECK_FRACTION = 1 / 16
"""The fraction of the input to read before the first search for problems. It doubles each time."""

PROBLEM_CONTEXT_NS = 20 * SECOND
"""How much traffic after a problem must be loaded before the problem is shown."""


class CapturePreviewSession(Session):
    """A session that shows the beginning of a large capture while a background thread reads the rest.

    Call `grow` regularly, to start the thread and to switch to the full timeline when it is ready.

    Args:
        partial: The part of the capture that is already loaded.
        loader: The loader that produced `partial`, and that continues to read.
        sources: The capture files, for the progress indicator.
        make_session: Builds the final session from the complete recording. It runs in the background thread.
    """

    def __init__(
        self,
        partial: Recording,
        loader: CaptureLoader,
        sources: Sequence[InputSource],
        make_session: Callable[[Recording], Session],
    ) -> None:
        super().__init__(partial.timeline)
        self._loader = loader
        self._sources = sources
        self._make_session = make_session
        self._full_session: Session | None = None
        self._error = ""
        self._is_complete = False
        self.cursor.move_to(find_start_of_loss(partial.timeline, _find_first_problem(partial)))
        self._opening_position = self.cursor.position
        self.opening_ns = self.cursor_time_ns
        loader.on_progress = ignore_progress  # Disable progress reports, because the progress bar is gone.
        self._reader = Thread(target=self._read_rest, name="reading", daemon=True)

    def _read_rest(self) -> None:
        try:
            self._full_session = self._make_session(self._loader.finish())
        except UserError as error:
            self._error = f"Can't read the rest of the capture: {error}"

    @property
    def is_growing(self) -> bool:
        return not self._is_complete and not self._error

    def grow(self) -> None:
        """Start the background thread on the first call, and switch to the full timeline once it has been read."""
        has_started = self._reader.ident is not None
        if not has_started:
            self._reader.start()
        full_session = self._full_session
        if full_session is None:
            return
        time_ns = self.cursor_time_ns
        has_moved = self.cursor.position != self._opening_position
        self.timeline = full_session.timeline
        self.cursor = full_session.cursor
        self.opening_ns = full_session.opening_ns
        self.build_report = full_session.build_report
        self._is_complete = True
        self._full_session = None
        if has_moved:
            self.seek(self.timeline.position_at(time_ns), time_ns)

    @property
    def data_warning(self) -> str:
        if not self.is_growing:
            return self._error
        return f"Showing the start of the capture while the rest loads ({get_read_fraction(self._sources):.0%} done)."


def _find_first_problem(capture: Recording) -> int:
    """Return the event ID at which the first problem of the worst incident starts, or 0 if there is none."""
    return RecordedIncidents(MergedRecording(capture.timeline, capture.notable_events, [])).first_problem_id


def _has_problem_with_context(capture: Recording) -> bool:
    problem_id = _find_first_problem(capture)
    if not problem_id:
        return False
    context_ns: int = capture.timeline[-1].time_ns - capture.timeline[problem_id].time_ns
    return context_ns > PROBLEM_CONTEXT_NS


def get_read_fraction(sources: Sequence[InputSource]) -> float:
    """Return the fraction of the sources' total size that has been read, from 0.0 to 1.0.

    This counts the bytes that each source has reported with `report_progress`. At least one source must be a nonempty
    file, because a pipe has no size.
    """
    return sum(source.reported_bytes for source in sources) / sum(source.size for source in sources)


def read_to_first_problem(loader: CaptureLoader, sources: Sequence[InputSource]) -> Recording | None:
    """Read a large capture until shortly after its first problem, such as a lost token.

    Args:
        sources: The capture files that the loader reads, which provide the size and the progress.
        loader: The loader to read with. The caller can continue to read with it afterward.

    Returns:
        The recording so far, or None if the whole capture was read because it is small or has no early problem. In that
        case, call `loader.finish()`.
    """
    is_large = sum(source.size for source in sources) >= LARGE_CAPTURE_BYTES
    has_threads = sys.platform != "emscripten"
    next_check_fraction = FIRST_CHECK_FRACTION if is_large and has_threads else 1.0  # 1.0 is never exceeded.
    while loader.read_batch():
        if loader.has_messages and get_read_fraction(sources) > next_check_fraction:
            next_check_fraction *= 2
            partial = loader.build_partial_recording()
            if _has_problem_with_context(partial):
                return partial
    return None

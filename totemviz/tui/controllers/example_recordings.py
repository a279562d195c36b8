"""The controller for the example recordings."""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise
from textwrap import wrap

from totemviz.errors import UserError
from totemviz.lessons.recordings import ExampleRecording, find_recording, list_recordings
from totemviz.session.session import Session
from totemviz.trace.status import State
from totemviz.tui.screens.dialogs import MenuDialog, MenuItem, TextDialog
from totemviz.tui.workspace_state import Workspace
from totemviz.units import MS

MAX_TEXT_WIDTH = 76
MIN_PAUSE_GAP_NS = MS
"""Key events that are closer together than this share one pause."""


def choose_recording(workspace: Workspace, open_session: Callable[[Session], None]) -> None:
    """Open a menu of the bundled example recordings, load the chosen one, and call `open_session` with it."""
    items = [MenuItem(recording, recording.title, recording.look_for) for recording in list_recordings()]
    menu = MenuDialog("Recordings of real clusters", items, {"enter": "open"})
    workspace.show_dialog(menu, lambda choice: _load_recording(workspace, choice.value, open_session))


def _load_recording(workspace: Workspace, recording: ExampleRecording, open_session: Callable[[Session], None]) -> None:
    """Show a message while the recording is read, which can take a few seconds."""

    def load() -> None:
        try:
            session = recording.open_session()
        except (UserError, OSError) as error:
            message.app.switch_screen(TextDialog("The recording can't be opened", [str(error)]))
        else:
            open_session(session)

    message = TextDialog(recording.title, ["Reading the recording…"])
    workspace.show_dialog(message)
    message.call_after_refresh(message.app.call_later, load)


def introduce_recording(workspace: Workspace) -> None:
    """Show a notice that says what to look for in the example recording that the workspace has just opened.

    If the cursor is at the start, it moves to the time of the recording's fault. The recording plays like a demo,
    fast and with a pause at each key event. The session must be a bundled example recording.
    """
    session = workspace.session
    recording = find_recording(session.example_name)
    if session.cursor.position <= 0:  # Nothing went wrong, so skip the idle seconds at the start.
        session.cursor.seek_time(recording.get_fault_time_ns(session.timeline))
    workspace.start_demo(session.now_ns, pauses=[f"time > {time_ns}ns" for time_ns in _list_key_times_ns(session)])
    workspace.show_notice(f"{recording.look_for} For caveats, press {workspace.keymap.describe('about')}.")


def _list_key_times_ns(session: Session) -> list[int]:
    """Return the times after the cursor at which the main cards begin, or the writes if nothing went wrong."""
    history = session.history
    history.update(session.now_ns)
    if history.has_problem:
        times_ns = [card.time_ns for incident in history.incidents for card in incident.main_chain()]
    else:
        times_ns = [span.start_ns for span in history.spans if span.state is State.FILE_WRITTEN]
    ahead = sorted(time_ns for time_ns in times_ns if time_ns > session.cursor_time_ns)
    return [time_ns for time_ns, next_ns in pairwise([*ahead, session.now_ns]) if next_ns - time_ns >= MIN_PAUSE_GAP_NS]


def show_recording_description(workspace: Workspace) -> None:
    """Open a dialog that describes the workspace's example recording and how it differs from a production cluster.

    The session must be a bundled example recording.
    """
    recording = find_recording(workspace.session.example_name)
    width, describe = min(MAX_TEXT_WIDTH, workspace.text_width), workspace.keymap.describe
    introduction = (
        f"{recording.look_for} The action starts at {recording.fault_time:%H:%M:%S} (“{recording.fault}”). "
        f"To compare the recording with a simulation, close this dialog and press {describe('compare.next')}."
    )
    lines = [*wrap(introduction, width), "", *wrap("The daemons are real, but this isn't a production cluster:", width)]
    for limitation in recording.limitations:
        lines += wrap(limitation, width, initial_indent="• ", subsequent_indent="  ")
    workspace.show_dialog(TextDialog(recording.title, lines))

"""The controller for the example recordings."""

from __future__ import annotations

from textwrap import wrap

from totemviz.errors import UserError
from totemviz.lessons.recordings import ExampleRecording, list_recordings
from totemviz.session.session import Session
from totemviz.tui.screens.dialogs import MenuDialog, MenuItem, TextDialog
from totemviz.tui.workspace import Workspace

MAX_TEXT_WIDTH = 76


def choose_recording(workspace: Workspace) -> None:
    """Let the user choose an example recording, and open it."""
    items = [MenuItem(recording, recording.title, recording.look_for) for recording in list_recordings()]
    menu = MenuDialog("Recordings of real clusters", items, {"enter": "open"})
    workspace.show_dialog(menu, lambda choice: _load_recording(workspace, choice.value))


def _load_recording(workspace: Workspace, recording: ExampleRecording) -> None:
    """Show a message while the recording is read, which can take a few seconds."""

    def load() -> None:
        try:
            session = recording.open_session()
        except (UserError, OSError) as error:
            message.app.switch_screen(TextDialog("The recording can't be opened", [str(error)]))
        else:
            show_recording(workspace, recording, session)

    message = TextDialog(recording.title, ["Reading the recording…"])
    workspace.show_dialog(message)
    message.call_after_refresh(message.app.call_later, load)


def show_recording(workspace: Workspace, recording: ExampleRecording, session: Session) -> None:
    """Show the session of a recording, with a dialog about what to look for and what isn't real."""
    if session.cursor.position <= 0:  # Nothing went wrong, so skip the idle seconds at the start.
        session.cursor.seek_time(recording.get_fault_time_ns(session.timeline))
    workspace.open(session)
    width, describe = min(MAX_TEXT_WIDTH, workspace.text_width), workspace.keymap.describe
    introduction = (
        f"{recording.look_for} At {recording.fault_time:%H:%M:%S}, {recording.fault}. "
        f"To see a simulation of the same events below the recording, press {describe('compare')}."
    )
    lines = [*wrap(introduction, width), "", *wrap("The daemons are real, but this isn't a production cluster:", width)]
    for limitation in recording.limitations:
        lines += wrap(limitation, width, initial_indent="• ", subsequent_indent="  ")
    workspace.show_dialog(TextDialog(recording.title, lines))

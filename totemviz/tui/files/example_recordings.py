"""The menu of the bundled example recordings, and their introductions."""

from collections.abc import Callable
from textwrap import wrap

from totemviz.errors import UserError
from totemviz.examples.recordings import ExampleRecording, find_recording, list_recordings
from totemviz.session.session import Session
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem, TextDialog
from totemviz.tui.workspace.state import Workspace

MAX_TEXT_WIDTH = 76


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
    # Loading blocks the app, so wait until the message is on the screen.
    message.call_after_refresh(message.app.call_later, load)


def introduce_recording(workspace: Workspace) -> None:
    """Show a notice that explains what to look for in the newly opened example recording.

    The session must be a bundled example recording.
    """
    session = workspace.session
    recording = find_recording(session.example_name)
    workspace.playback.start_demo(session.now_ns)
    workspace.show_notice(f"{recording.look_for} For caveats, press {workspace.keymap.describe('about')}.")


def show_recording_description(workspace: Workspace) -> None:
    """Open a dialog that describes the workspace's example recording and how it differs from a production cluster.

    The session must be a bundled example recording.
    """
    recording = find_recording(workspace.session.example_name)
    width = min(MAX_TEXT_WIDTH, workspace.text_width)
    describe = workspace.keymap.describe
    introduction = (
        f"{recording.look_for} The action starts at {recording.fault_time:%H:%M:%S} (“{recording.fault}”). "
        f"To compare the recording with a simulation, close this dialog and press {describe('compare.next')}."
    )
    lines = [*wrap(introduction, width), "", *wrap("The daemons are real, but this isn't a production cluster:", width)]
    for limitation in recording.limitations:
        lines += wrap(limitation, width, initial_indent="• ", subsequent_indent="  ")
    workspace.show_dialog(TextDialog(recording.title, lines))

"""The controller for the example recordings."""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise
from textwrap import wrap

from totemviz.errors import UserError
from totemviz.events.status import State
from totemviz.lessons.recordings import ExampleRecording, find_recording, list_recordings
from totemviz.model.analysis.history import History
from totemviz.session.session import Session
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem, TextDialog
from totemviz.tui.workspace.state import Workspace
from totemviz.units import MS

MAX_TEXT_WIDTH = 76
MIN_PAUSE_GAP_NS = 200 * MS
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
    workspace.start_demo(session.now_ns, pauses=_list_pauses(session))
    workspace.show_notice(f"{recording.look_for} For caveats, press {workspace.keymap.describe('about')}.")


def _list_key_events(history: History) -> list[tuple[int, str]]:
    """Return the time and the name of each main card or, if nothing went wrong, of each write."""
    if history.has_problem:
        cards = [card for incident in history.incidents for card in incident.main_chain()]
        return [(card.time_ns, history.describe(card)) for card in cards]
    writes = [span for span in history.spans if span.state is State.FILE_WRITTEN]
    return [(span.start_ns, f"{history.format_nodes([span.node])} saves a file") for span in writes]


def _list_pauses(session: Session) -> dict[str, str]:
    """Return the names of the key events after the cursor, by the condition that pauses just after them."""
    session.history.update(session.now_ns)
    ahead = sorted(event for event in _list_key_events(session.history) if event[0] > session.cursor_time_ns)
    pauses = {}
    names = []
    for (time_ns, name), (next_ns, _) in pairwise([*ahead, (session.now_ns, "")]):
        names.append(name)
        if next_ns - time_ns >= MIN_PAUSE_GAP_NS:
            pauses[f"time > {time_ns}ns"] = ", ".join(names)
            names.clear()
    return pauses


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

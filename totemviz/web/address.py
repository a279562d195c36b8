"""Finds the URL fragment that opens the current screen again. `site/links.js` does the reverse."""

from typing import TYPE_CHECKING, Any

from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.lesson.host_screen import LessonHostScreen
from totemviz.tui.puzzle.screen import PuzzleScreen
from totemviz.tui.start_screen import StartScreen

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp


def find_address(app: TotemvizApp) -> dict[str, Any] | None:
    """Return the address of the screen behind any dialogs, or None if nothing has been opened yet.

    Returns:
        A dict with the URL fragment as `hash`. A simulation outside of a lesson also has a `sessionId`, which changes
        when another session opens, and `savedRun`, which is the path of its autosave or "".
    """
    workspace = app.workspace
    screen = next(screen for screen in reversed(app.screen_stack) if not screen.is_modal)
    if isinstance(screen, StartScreen):
        return {"hash": "#play"}
    if isinstance(screen, PuzzleScreen):
        return {"hash": f"#lesson={screen.game.level.name}"}
    if isinstance(screen, LessonHostScreen) and screen.lesson_run is None:
        return {"hash": f"#dial={screen.experiment.dial.name}" if isinstance(screen, DialScreen) else "#stall"}
    if workspace.lesson is not None:
        return {"hash": f"#lesson={workspace.lesson.lesson.name}"}
    session = workspace.session
    if session.can_intervene:
        return {"hash": "#run", "sessionId": id(session), "savedRun": str(app.session_opener.find_autosave() or "")}
    if session.example_name:
        return {"hash": f"#recording={session.example_name}"}
    return {"hash": "#file"} if workspace.has_session else None

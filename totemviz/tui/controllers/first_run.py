"""The first thing that anybody sees of the program: a question. It needs no cluster and no lesson yet."""

from __future__ import annotations

from importlib import import_module
from threading import Thread
from typing import TYPE_CHECKING

from totemviz.lessons.resources import list_entry_points
from totemviz.session.paths import get_state_dir, list_autosave_paths
from totemviz.tui.screens.dialogs import MenuDialog

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp


OWN = "own"
"""What stands for somebody's own files, beside the lessons that one may begin with."""


def is_new() -> bool:
    """Whether nobody has done anything here: neither lesson nor session is kept."""
    return not list_autosave_paths() and not any((get_state_dir() / "lessons").glob("*.json"))


def greet(cockpit: TotemvizApp, *, resumes: bool = False) -> bool:
    """Somebody new is asked which way he takes, others stand at the doors, or before what they did.

    False if no cluster is needed behind that.
    """
    if not (resumes or cockpit.settings.tour):
        return True
    if is_new():
        ask_way(cockpit)
        return False
    cockpit.main_menu.show_at_startup(resume=resumes)
    return True


def ask_way(cockpit: TotemvizApp) -> None:
    """Which way into the course somebody new likes."""
    found = list_entry_points()
    if cockpit.settings.page:  # a web page takes no keys before a whole screen was drawn
        cockpit.main_menu.handle_first_run_choice([*found][-1])
        return
    options = [*found.items(), (OWN, "“Here is my log.”")]
    leave = f"esc play · {cockpit.keys['quit'].label} quit"

    def answered(answer: tuple[str, str] | None) -> None:
        if answer is not None and answer[1] == OWN:
            cockpit.main_menu.prompt_for_files(lambda: ask_way(cockpit))
            cockpit.startup_dialog = cockpit.screen
        else:
            cockpit.main_menu.handle_first_run_choice(answer[1] if answer is not None else "")

    cockpit.push_screen(
        MenuDialog("what brings you here?", options, {"enter": "begin"}, classes="alone", cancel_hint=leave), answered
    )
    cockpit.startup_dialog = cockpit.screen
    Thread(
        target=import_module, args=("totemviz.tui.controllers.main_menu",), daemon=True
    ).start()  # while somebody reads

"""The first thing that anybody sees of the program: a question. It needs no cluster and no lesson yet."""

from __future__ import annotations

from importlib import import_module
from threading import Thread
from typing import TYPE_CHECKING

from totemviz.lessons.resources import ways
from totemviz.session.paths import kept_sessions, state_folder
from totemviz.tui.screens.dialogs import Menu

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit


OWN = "own"
"""What stands for somebody's own files, beside the lessons that one may begin with."""


def is_new() -> bool:
    """Whether nobody has done anything here: neither lesson nor session is kept."""
    return not kept_sessions() and not any((state_folder() / "lessons").glob("*.json"))


def greet(cockpit: Cockpit, *, resumes: bool = False) -> bool:
    """Somebody new is asked which way he takes, others stand at the doors, or before what they did.

    False if no cluster is needed behind that.
    """
    if not (resumes or cockpit.settings.tour):
        return True
    if is_new():
        ask_way(cockpit)
        return False
    cockpit.doors.welcome(resumes=resumes)
    return True


def ask_way(cockpit: Cockpit) -> None:
    """Which way into the course somebody new likes."""
    found = ways()
    if cockpit.settings.page:  # a web page takes no keys before a whole screen was drawn
        cockpit.doors.enter([*found][-1])
        return
    options = [*found.items(), (OWN, "“Here is my log.”")]
    leave = f"esc play · {cockpit.keys['quit'].shown} quit"

    def answered(answer: tuple[str, str] | None) -> None:
        if answer is not None and answer[1] == OWN:
            cockpit.doors.ask_own(lambda: ask_way(cockpit))
            cockpit.first = cockpit.screen
        else:
            cockpit.doors.enter(answer[1] if answer is not None else "")

    cockpit.push_screen(
        Menu("what brings you here?", options, {"enter": "begin"}, classes="alone", leave=leave), answered
    )
    cockpit.first = cockpit.screen
    Thread(
        target=import_module, args=("totemviz.tui.controllers.main_menu",), daemon=True
    ).start()  # while somebody reads

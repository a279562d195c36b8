"""The controller for saving a run to a file, and for sharing it as a string or a link."""

import os
import shlex
from collections.abc import Callable
from functools import partial
from itertools import chain, count
from pathlib import Path

from totemviz.fileio.atomic import write_atomic
from totemviz.session.document import Document
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import describe_private_data, serialize_session
from totemviz.session.storage.share_strings import (
    MAX_ARGUMENT_CHARS,
    SHARE_URL_FRAGMENT,
    SHARED_CONTENT_NOTE,
    encode_share_string,
    explain_opening,
)
from totemviz.sim.scenario import Scenario, ScenarioError
from totemviz.sim.scenario_files import dump_scenario
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem, PromptDialog, PromptField, TextDialog
from totemviz.tui.workspace.state import Workspace

# A longer share string doesn't fit a small terminal, so only a preview of it is shown.
MAX_SHOWN_CHARS = 500
MAX_PREVIEW_CHARS = 60
MAX_LINK_CHARS = 1_000_000
"""Browsers refuse addresses of more than 1 to 2 MiB."""


class SaveAndShareController:
    """The controller that saves the open session to a file, or shares it as a string or a link."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace

    def save(self, on_saved: Callable[[], object] = lambda: None) -> None:
        """Save the simulation to its file, and call `on_saved`. If it has no file that can be written, ask for one."""
        workspace = self.workspace
        session = workspace.session
        if not isinstance(session, Simulation):
            workspace.show_notice("A recording can't be changed, so there is nothing to save.")
            return

        def finish(name: str) -> None:
            self._report_saved(name)
            on_saved()

        workspace.playback.pause()
        write = partial(self._save, serialize_session(session))
        label = "File name"
        if session.document is not None:
            try:
                name = write(_format_file_name(session))
            except ValueError as error:
                label = str(error)
            else:
                finish(name)
                return
        field = PromptField(label, self._suggest_new_name())
        workspace.show_dialog(PromptDialog("Save this run", [field], write, "save"), finish)

    def confirm_quit(self, quit_app: Callable[[], object]) -> None:
        """Ask whether to save each talk that has changed, and then call `quit_app`, unless the user cancels."""
        workspace = self.workspace
        if (talk := workspace.unsaved_talk) is None:
            quit_app()
            return

        def finish(choice: MenuChoice[bool]) -> None:
            if talk is not workspace.session:  # Even without saving, a failed autosave must be reported at exit.
                workspace.open(talk, boot=False)
            if choice.value:
                self.save(partial(self.confirm_quit, quit_app))
            else:
                quit_app()

        items = [
            MenuItem(True, "Save and quit", _format_file_name(talk) or "You choose a file name."),
            MenuItem(False, "Quit without saving", "Only “Resume a session” will have your changes."),
        ]
        owner = "Your talk" if talk is workspace.session else "An earlier talk"
        workspace.show_dialog(MenuDialog(f"{owner} has unsaved changes", items, {"enter": "choose"}), finish)

    def _suggest_new_name(self) -> str:
        return find_unused_filename("talk" if self.workspace.simulation.talk.chapters else "session", ".toml")

    def share(self) -> None:
        """Copy the simulation to the clipboard as a share string or a link, and offer to save it to a file.

        If the simulation includes the user's own files, ask for confirmation first. A recording can't be shared,
        so a notice says to share its files.
        """
        workspace = self.workspace
        session = self.workspace.session
        if not isinstance(session, Simulation):
            workspace.show_notice("To share a recording, share the files that you opened.")
            return
        workspace.playback.pause()
        workspace.refresh()
        scenario = serialize_session(session)
        if private := describe_private_data(scenario):
            warning = f"This run contains {private}, which anyone who receives it can read. Type yes to continue."
            prompt = PromptDialog("Share your own files?", [PromptField(warning)], _require_yes, "continue")
            workspace.show_dialog(prompt, lambda _: self._share(scenario))
        else:
            self._share(scenario)

    def _share(self, scenario: Scenario) -> None:
        try:
            label = self._copy_share_string(scenario)
        except ScenarioError as error:
            self.workspace.show_dialog(TextDialog("Save or share this run", [str(error)]))
            return
        label = f"{SHARED_CONTENT_NOTE}\n\n{label}"
        field = PromptField(label, _format_file_name(self.workspace.simulation) or self._suggest_new_name())
        prompt = PromptDialog("Save or share this run", [field], partial(self._save, scenario), "save")
        self.workspace.show_dialog(prompt, self._report_saved)

    def _copy_share_string(self, scenario: Scenario) -> str:
        """Copy the share string or link if it is short enough to be opened, and return the text of the prompt."""
        web_url = self.workspace.settings.page
        max_chars = MAX_LINK_CHARS if web_url else MAX_ARGUMENT_CHARS
        # Encoding a large config.db takes seconds, and doesn't make it shorter.
        text = encode_share_string(scenario) if len(scenario.start.database_compressed) <= max_chars else ""
        if not 0 < len(text) <= max_chars:
            return "This run is too large to share as text. To save it as a file that you can share, enter a file name:"
        instructions = explain_opening(text)
        if web_url:
            text = f"{web_url}{SHARE_URL_FRAGMENT}{text}"
            has_talk = bool(scenario.saved_session.talk.chapters)
            instructions = f"This link opens {'the talk' if has_talk else 'the run as you see it now'}:"
        self.workspace.screen.app.copy_to_clipboard(text)
        if len(text) <= MAX_SHOWN_CHARS:
            return (
                f"{instructions}\n\n{text}\n\n"
                "It has been copied to the clipboard, if your terminal allows that. To save the run, enter a file name:"
            )
        fallback = "share the file" if web_url else "print the string with `totemviz export FILE --share`"
        return (
            f"{instructions}\n\n{text[:MAX_PREVIEW_CHARS]}…\n\nIt has {len(text)} characters. "
            f"All of them have been copied to the clipboard, if your terminal allows that. Otherwise, save the run "
            f"to a file, and {fallback}. File name:"
        )

    def _save(self, scenario: Scenario, name: str) -> str:
        """Save the scenario and return `name`. Only this session's own file can be overwritten.

        Raises:
            ValueError: The file exists, has changed, or can't be written, or the run exceeds a limit.
        """
        session = self.workspace.simulation
        path = Path(os.path.expanduser(name))
        if session.document is None or session.document.path != os.path.abspath(path):
            validate_new_filename(name)
        elif not session.document.is_safe_to_overwrite:
            raise ValueError(f"{name} has been changed elsewhere, so it wasn't overwritten. Enter another name.")
        text = dump_scenario(scenario)
        try:
            is_private = bool(describe_private_data(scenario))
            write_atomic(path, text, private=is_private)
        except (OSError, RuntimeError, ValueError) as error:
            reason = getattr(error, "strerror", None) or error
            raise ValueError(f"Can't write {name}: {reason}. Enter another name.") from None
        session.document = Document.from_text(path, text)
        session.saved_talk = session.talk
        return name

    def _report_saved(self, name: str) -> None:
        notice = f"Saved. To open the file, run `totemviz {shlex.quote(str(Path(name).expanduser()))}`."
        self.workspace.show_notice(notice)
        if notice not in self.workspace.exit_message:
            self.workspace.exit_message = f"{self.workspace.exit_message}\n{notice}".strip()


def _format_file_name(session: Simulation) -> str:
    """Return the path of a simulation's file, or only its name if it is in the current directory, or ""."""
    if (document := session.document) is None:
        return ""
    directory, name = os.path.split(document.path)
    return name if directory == os.path.abspath(os.curdir) else document.path


def _require_yes(text: str) -> bool:
    if text.lower() != "yes":
        raise ValueError("Type yes, or press Esc to cancel.")
    return True


def find_unused_filename(stem: str, suffix: str) -> str:
    """Return a file name that doesn't exist in the current directory, such as `session.toml` or `session-2.toml`.

    `suffix` includes the dot.
    """
    names = chain([stem + suffix], (f"{stem}-{number}{suffix}" for number in count(2)))
    return next(name for name in names if not os.path.lexists(name))


def validate_new_filename(name: str) -> str:
    """Return `name`, or raise `ValueError` if it is empty or the file already exists."""
    if not name:
        raise ValueError("Enter a file name.")
    if os.path.lexists(os.path.expanduser(name)):
        raise ValueError(f"{name} already exists. Enter another name.")
    return name

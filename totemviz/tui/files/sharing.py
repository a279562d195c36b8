"""The controller for saving a run to a file, and for sharing it as a string or a link."""

import os
import shlex
import textwrap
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
from totemviz.tui.widgets.dialogs import (
    MenuChoice,
    MenuDialog,
    MenuItem,
    PromptDialog,
    PromptField,
    ReflowingTextDialog,
)
from totemviz.tui.widgets.link_dialog import LinkDialog
from totemviz.tui.workspace.state import Workspace

# A longer share string doesn't fit a small terminal, so only a preview of it is shown.
MAX_SHOWN_CHARS = 500
MAX_PREVIEW_CHARS = 60
MAX_LINK_CHARS = 1_000_000
"""Browsers refuse addresses of more than 1 to 2 MiB."""

_SHARE_HEADING = "Save or share this run"
_KEEP_ORIGINAL_LABEL = (
    "The simulator has changed, so this run might differ from the saved one. To keep the original, enter a new name."
)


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
        label = _KEEP_ORIGINAL_LABEL if session.differs_from_saved else "File name"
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
            self._confirm_sharing(private, partial(self._share, scenario))
        else:
            self._share(scenario)

    def _confirm_sharing(self, private: str, share: Callable[[], None]) -> None:
        heading = "Share your own files?"
        warning = f"This run contains {private}, which anyone who receives it can read."
        dialog: ReflowingTextDialog | PromptDialog[bool]
        if self.workspace.keymap.is_touch_screen:  # Typing is awkward there.
            dialog = ReflowingTextDialog(heading, partial(textwrap.wrap, warning), "share them")
        else:
            dialog = PromptDialog(heading, [PromptField(f"{warning} Type yes to continue.")], _require_yes, "continue")
        self.workspace.show_dialog(dialog, lambda _: share())

    def _share(self, scenario: Scenario) -> None:
        workspace = self.workspace
        try:
            text = self._encode(scenario)
        except ScenarioError as error:
            workspace.show_dialog(ReflowingTextDialog(_SHARE_HEADING, partial(textwrap.wrap, str(error))))
            return
        if not text:
            advice = (
                "This run is too large to share as text. To save it as a file that you can share, enter a file name:"
            )
            self._offer_saving(scenario, advice)
            return
        workspace.screen.app.copy_to_clipboard(text)
        if workspace.settings.page:
            has_talk = bool(scenario.saved_session.talk.chapters)
            instructions = f"This link opens {'the talk' if has_talk else 'the run as you see it now'}:"
        else:
            instructions = explain_opening(text)
        if workspace.keymap.is_touch_screen:
            dialog = LinkDialog(_SHARE_HEADING, f"{SHARED_CONTENT_NOTE}\n\n{instructions}", text, "save as a file")
            workspace.show_dialog(dialog, lambda _: self._offer_saving(scenario, "File name:"))
        else:
            self._offer_saving(scenario, f"{instructions}\n\n{self._quote(text)}")

    def _encode(self, scenario: Scenario) -> str:
        """Return the link, or the share string if there is no website, or "" if it is too long to be opened."""
        web_url = self.workspace.settings.page
        max_chars = MAX_LINK_CHARS if web_url else MAX_ARGUMENT_CHARS
        # Encoding a large config.db takes seconds, and doesn't make it shorter.
        text = encode_share_string(scenario) if len(scenario.start.database_compressed) <= max_chars else ""
        if not 0 < len(text) <= max_chars:
            return ""
        return f"{web_url}{SHARE_URL_FRAGMENT}{text}" if web_url else text

    def _quote(self, text: str) -> str:
        """Return as much of a copied string or link as a terminal can show, followed by the request for a file name."""
        clipboard = self.workspace.keymap.describe_clipboard()
        if len(text) <= MAX_SHOWN_CHARS:
            return f"{text}\n\nIt has been copied to {clipboard}. To save the run, enter a file name:"
        is_link = bool(self.workspace.settings.page)
        fallback = "share the file" if is_link else "print the string with `totemviz export FILE --share`"
        return (
            f"{text[:MAX_PREVIEW_CHARS]}…\n\nIt has {len(text)} characters. All of them have been copied to "
            f"{clipboard}. Otherwise, save the run to a file, and {fallback}. File name:"
        )

    def _offer_saving(self, scenario: Scenario, label: str) -> None:
        name = _format_file_name(self.workspace.simulation) or self._suggest_new_name()
        field = PromptField(f"{SHARED_CONTENT_NOTE}\n\n{label}", name)
        prompt = PromptDialog(_SHARE_HEADING, [field], partial(self._save, scenario), "save")
        self.workspace.show_dialog(prompt, self._report_saved)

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
        if not self.workspace.keymap.has_shell:
            self.workspace.show_notice(f"Downloaded {Path(name).name}. To open it later, choose Open file.")
            return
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

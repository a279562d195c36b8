"""The controller for undo, redo, what-if branches, comparisons, saving, and sharing."""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial
from itertools import chain, count, zip_longest
from pathlib import Path
from typing import TYPE_CHECKING

from totemviz.analysis.causal_chain import build_causal_chain
from totemviz.analysis.causal_graph import CausalGraph
from totemviz.analysis.diff import Comparison, DiffRow, compare_nodes, compare_runs
from totemviz.analysis.focus_event import find_focus_event
from totemviz.fileio.atomic import write_atomic
from totemviz.narration.event_text import describe_event, describe_intervention
from totemviz.narration.formatting import format_sentence
from totemviz.session.branches import Branch
from totemviz.session.live import LiveSession
from totemviz.session.serialize import SHARE_URL_FRAGMENT, describe_private_data, encode_share_string, serialize_session
from totemviz.session.session import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, dump_scenario
from totemviz.state.node import NodeSnapshot
from totemviz.trace.events import Event
from totemviz.tui.render import glyphs
from totemviz.tui.render.glyphs import replace_node_ids
from totemviz.tui.render.spans import fit_text, wrap_text
from totemviz.tui.screens.dialogs import MenuDialog, PromptDialog, TextDialog

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

HOST_MODEL_DESCRIPTIONS = {
    HostModel.ARTICLE: "one loop per host, a slow disk stops everything",
    HostModel.MEASURED: "separate processes as on a real node, the token does not wait for a disk",
}
HOST_MODEL_REMARK = (
    "True of the articles' story: a disk that hangs costs a node with HA its life, by way of pmxcfs, the HA lock and "
    "the watchdog. Only the token never waits for it."
)
SAVE_LABELS = ("what you have seen is written", "esc give it up")
MAX_DISPLAYED_SHARE_CHARS = 400
CLIPBOARD_NOTICE = "Sent to your terminal's clipboard, if it takes that."
MAX_LABEL_WIDTH = 28
MAX_CELL_ROWS = 4


class BranchController:
    """The controller that creates, switches, compares, and saves the branches of a simulation."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self.saved_path = ""
        """The file that this session was last saved to, which can be overwritten, or ""."""

    # Undo and redo

    def undo(self) -> None:
        """Remove the last intervention, even if the cursor is before it, and return to that point in time."""
        self.app.lesson.return_to_present()
        self.app.playback.pause()

        def on_undone(undone: str) -> None:
            notice = f"Undone: {replace_node_ids(undone, self.app.list_nodes())}."
            self.app.playback.refresh_after_move(
                suppress_highlights=True, notice=f"{notice} {self.app.keys['redo'].prose_label} takes that back."
            )

        self.app.playback.run_job(self.app.simulation.undo_job(), on_undone, on_error=self._show_error)

    def redo(self) -> None:
        """Return to the state before the last undo."""
        self.app.playback.pause()
        try:
            self.app.simulation.redo()
        except ValueError as error:
            self._show_error(error)
        else:
            self.app.playback.refresh_after_move(suppress_highlights=True, notice="Done again.")

    def _show_error(self, error: Exception) -> None:
        self.app.show_notice(format_sentence(str(error)))

    def branch_without_cause(self) -> None:
        """Rerun the simulation without the intervention that caused the current event, and compare the runs."""
        session = self.app.simulation
        if session.cursor.position < 0:
            return
        self.app.playback.pause()
        chain = build_causal_chain(
            CausalGraph(session.timeline),
            find_focus_event(session.timeline, session.cursor.state, self.app.playback.picked_event_id),
        )
        if chain.root_kind != "done":
            text = describe_event(chain.first, session.cursor.state)
            self.app.show_notice(f"Nobody did that: it began when {text}. Only what somebody did can be left out.")
            return
        original = session.branch_tree.current
        notice = f"Now without “{describe_intervention(chain.first, session.cursor.state)}”."

        def on_branched(without: Branch) -> None:
            # The lesson continues on the new branch, which is easier to follow than a table.
            if (lesson := self.app.guiding_lesson) is not None:
                lesson.attach(session)
                self.app.playback.refresh_after_move(suppress_highlights=True, notice=notice)
                return
            self.app.playback.refresh_after_move(
                suppress_highlights=True, notice=f"{notice} {self.app.keys['redo'].prose_label} brings it back."
            )
            self._show_comparison(original, without)

        self.app.playback.run_job(session.what_if_job(chain.first.id), on_branched)

    def switch_host_model(self) -> None:
        """Rerun the simulation up to the current time with the other host model, as a new branch."""
        session = self.app.simulation
        current = session.world.scenario.host_model
        other = HostModel.MEASURED if current is HostModel.ARTICLE else HostModel.ARTICLE
        self.app.playback.pause()
        old_branch, has_interventions = session.branch_tree.current, bool(session.world.applied)

        def on_branched(_: object) -> None:
            notice = f"Now the {other.value} model ({self.app.keys['model'].label} leads back): {HOST_MODEL_DESCRIPTIONS[other]}."
            self.app.playback.refresh_after_move(
                suppress_highlights=True, notice=f"{notice} The same run, the same time."
            )
            if has_interventions:
                names = (f"{current.value} model", f"{other.value} model")
                self._show_comparison(old_branch, session.branch_tree.current, names, HOST_MODEL_REMARK)

        self.app.playback.run_job(session.switch_host_model_job(other), on_branched)

    # Branch menu

    def show_branch_menu(self) -> None:
        session = self.app.simulation
        self.app.playback.pause()
        tree = [*session.branch_tree.walk()]
        options = []
        for depth, branch in tree:
            mark = "●" if branch is session.branch_tree.current else "○"
            indent = "   " * (depth - 1) + "└─ " if depth else ""
            end_ns = branch.timeline[-1].time_ns if len(branch.timeline) else 0
            start_text = f"{branch.timeline[branch.forked_at].time_ns / 1e9:.3f} – " if branch.forked_at >= 0 else "to "
            time_range = f"{start_text}{end_ns / 1e9:.3f} s"
            options.append(
                (branch, fit_text(f"{indent}{mark} {self.app.format_branch_name(branch)}", 42) + f" {time_range:>22}")
            )
        current_index = next(index for index, (_, branch) in enumerate(tree) if branch is session.branch_tree.current)
        keys = {"enter": "go there", "v": "compare", "d": "forget"}
        self.app.show_menu(MenuDialog("branches", options, keys, current_index), self._handle_branch_choice)

    def _handle_branch_choice(self, key: str, branch: Branch) -> None:
        session = self.app.simulation
        if key == "enter":
            session.switch_branch(branch)
            self.app.playback.refresh_after_move(
                suppress_highlights=True, notice=f"Now on “{self.app.format_branch_name(branch)}”."
            )
        elif key == "d":
            try:
                session.branch_tree.remove(branch)
            except ValueError as error:
                self._show_error(error)
            else:
                self.show_branch_menu()
        elif branch is session.branch_tree.current:
            self.app.show_notice("That is the one on screen: choose another one to compare it with.")
        else:
            self._show_comparison(session.branch_tree.current, branch)

    # Comparison

    def compare(self) -> None:
        """Let the user choose another branch or node to compare with the current one."""
        nodes = self.app.list_nodes()
        selected = next(
            (node for node in nodes if node.info.nodeid == self.app.selected_node), nodes[0] if nodes else None
        )
        options: list[tuple[Callable[[], None], str]] = [
            (
                partial(self._show_comparison, self.app.session.branch, branch),
                f"this branch with “{self.app.format_branch_name(branch)}”",
            )
            for branch in self.app.session.branches
            if self.app.session.branch not in (None, branch)
        ]
        if selected is not None:
            options += [
                (
                    partial(self._compare_nodes, selected, node),
                    f"{glyphs.node_letter(selected)} with {glyphs.node_letter(node)}",
                )
                for node in nodes
                if node is not selected
            ]
        if options:
            self.app.show_menu(
                MenuDialog("compare, side by side", options, {"enter": "compare"}), lambda _, compare: compare()
            )
        else:
            self.app.show_notice("There is only this branch: change something in the past, and there are two.")

    def _compare_nodes(self, first: NodeSnapshot, second: NodeSnapshot) -> None:
        rows = compare_nodes(self.app.session.cursor.state, first.info.nodeid, second.info.nodeid)
        self.app.push_screen(
            TextDialog(
                "two nodes",
                format_comparison_table(
                    rows, glyphs.node_letter(first), glyphs.node_letter(second), self.app.table_width
                ),
            )
        )

    def _show_comparison(
        self, first: Branch, second: Branch, names: tuple[str, str] | None = None, remark: str = ""
    ) -> None:
        now_ns = self.app.session.cursor_time_ns
        comparison = compare_runs(first.cursor, second.cursor, now_ns)
        names = names or (self.app.format_branch_name(first), self.app.format_branch_name(second))
        lines = [
            *([*wrap_text(remark, self.app.table_width, len(remark)), ""] if remark else []),
            f"both at {now_ns / 1e9:.6f} s",
            "",
            *self._format_first_difference(comparison, names),
            "",
            *format_comparison_table(comparison.rows, *names, self.app.table_width),
        ]
        self.app.push_screen(TextDialog("two branches", lines))

    def _format_first_difference(self, comparison: Comparison, names: tuple[str, str]) -> list[str]:
        if comparison.first_difference is None:
            return ["what has happened is the same as far as both have run"]
        state = self.app.session.cursor.state

        def describe(event: Event | None) -> str:
            return "it has ended" if event is None else f"{event.time_ns / 1e9:.6f} s  {describe_event(event, state)}"

        pairs = zip(names, comparison.first_difference, strict=True)
        entries = ((f"  {name}", f"    {describe(event)}") for name, event in pairs)
        return ["the first event that differs:", *chain.from_iterable(entries)]

    # Saving and sharing

    def share(self) -> None:
        """Copy the simulation to the clipboard as a share string, and offer to save it to a file.

        If the simulation includes the user's own files, ask for confirmation first. A live capture is saved as a trace
        file instead.
        """
        session = self.app.session
        if isinstance(session, LiveSession):
            self._save_live_capture(session)
            return
        if not isinstance(session, Simulation):
            self.app.show_notice("This is a recording: share the files that it was made from.")
            return
        self.app.playback.pause()
        scenario = serialize_session(session)
        private = describe_private_data(scenario)
        if not private:
            self._share(scenario)
            return
        hint = f"It would take along {private}. Whoever gets it can read that. Type yes to go on."

        def on_confirm(answer: bool | None) -> None:
            if answer:
                self._share(scenario)
            else:
                self.app.show_notice("Nothing is shared.")

        self.app.push_screen(PromptDialog("your own files travel with it", hint, "", _require_yes), on_confirm)

    def _save_live_capture(self, session: LiveSession) -> None:
        """Prompt for a file name and save the events of a live capture, which exist only in memory."""

        def save(name: str | None) -> None:
            if name:
                notice = f"totemviz {name} opens what you have seen."
                self.app.playback.run_job(
                    session.save_job(Path(name).expanduser()), lambda _: self.app.show_notice(notice), SAVE_LABELS
                )

        hint = "All that came so far, for later, or for somebody else. The ring's traffic stands in it in the clear."
        self.app.push_screen(
            PromptDialog(
                "save what you have seen", hint, _find_unused_filename("seen", ".jsonl.gz"), _validate_new_filename
            ),
            save,
        )

    def _share(self, scenario: Scenario) -> None:
        text = encode_share_string(scenario)
        instructions = "“totemviz run STRING” opens it"
        if self.app.settings.page:
            text, instructions = (
                f"{self.app.settings.page}{SHARE_URL_FRAGMENT}{text}",
                "whoever opens this link sees what you see",
            )
        self.app.copy_to_clipboard(text)
        preview = (
            text
            if len(text) <= MAX_DISPLAYED_SHARE_CHARS
            else f"{text[:MAX_DISPLAYED_SHARE_CHARS]}… ({len(text)} characters)"
        )
        hint = f"{instructions}:\n\n{preview}\n\n{CLIPBOARD_NOTICE}\nA file always works:"

        def on_close(name: str | None) -> None:
            self.app.show_notice(f"Saved; totemviz {name} opens it again." if name else CLIPBOARD_NOTICE)
            notice = f"totemviz {name} opens what you saved." if name else ""
            if notice not in self.app.exit_message:
                self.app.exit_message = f"{self.app.exit_message}\n{notice}".strip()

        self.app.push_screen(
            PromptDialog(
                "save and share", hint, self.saved_path or _find_unused_filename(), partial(self._save, scenario)
            ),
            on_close,
        )

    def _save(self, scenario: Scenario, name: str) -> str:
        """Save the scenario and return `name`. Only this session's own file can be overwritten.

        Raises:
            ValueError: The file exists or can't be written. The prompt then stays open.
        """
        if name != self.saved_path:
            _validate_new_filename(name)
        try:
            write_atomic(
                Path(name).expanduser(), dump_scenario(scenario), private=bool(describe_private_data(scenario))
            )
        except (OSError, ValueError) as error:
            reason = getattr(error, "strerror", None) or error
            raise ValueError(f"that cannot be written: {reason}; type another name") from None
        self.saved_path = name
        return name


def _require_yes(text: str) -> bool:
    if text.lower() != "yes":
        raise ValueError("type yes, or leave with escape")
    return True


def _find_unused_filename(stem: str = "session", suffix: str = ".toml") -> str:
    """Return a file name that doesn't exist yet, such as `session.toml` or `session-2.toml`."""
    names = chain([stem + suffix], (f"{stem}-{number}{suffix}" for number in count(2)))
    return next(name for name in names if not Path(name).exists())


def _validate_new_filename(name: str) -> str:
    """Return `name`, or raise `ValueError` if it is empty or the file already exists."""
    if not name:
        raise ValueError("type a name")
    if os.path.lexists(os.path.expanduser(name)):
        raise ValueError(f"there is a {name} already; type another name")
    return name


def format_comparison_table(rows: tuple[DiffRow, ...], first: str, second: str, width: int) -> list[str]:
    """Format a table with a label column and two value columns, titled `first` and `second`.

    Rows that differ are marked with ≠. Long cells wrap onto the following lines.
    """
    label_width = min(MAX_LABEL_WIDTH, max((len(row.label) for row in rows), default=0))
    value_width = (width - 2 - label_width - 2) // 2
    lines = [f"  {fit_text('', label_width)} {fit_text(first, value_width)} {fit_text(second, value_width)}"]
    for row in rows:
        pairs = ((row.label, label_width), (row.first, value_width), (row.second, value_width))
        wrapped = zip_longest(*(wrap_text(text, size, MAX_CELL_ROWS) for text, size in pairs), fillvalue="")
        for number, texts in enumerate(wrapped):
            mark = "≠" if row.differs and not number else " "
            cells = (
                fit_text(text, size) for text, size in zip(texts, (label_width, value_width, value_width), strict=True)
            )
            lines.append(f"{mark} {' '.join(cells)}".rstrip())
    return lines

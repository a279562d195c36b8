"""The controller for read-only actions: help, glossary, value origins, copying, and filtering."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from textual.widgets import Input

from totemviz.analysis.provenance import ValueOrigin, find_node_origins, iter_cluster_origins
from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_duration, format_node
from totemviz.narration.glossary import GLOSSARY
from totemviz.tui.screens.dialogs import MenuDialog, TextDialog
from totemviz.tui.screens.glossary import GlossaryDialog
from totemviz.tui.screens.help import format_help, format_panel_help
from totemviz.tui.tabs.events import EventListPanel, compile_event_filter
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.tab_bar import TabBar, TabContainer

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp


class InspectionController:
    """The controller for the keys that show information without changing the cluster."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app

    def show_help(self) -> None:
        """Show the help screen, starting with a description of the focused panel."""
        panel, answer_keys = self.app.layout.focused_panel, self.app.lesson.describe_answer_keys()
        intro = [*([answer_keys, ""] if answer_keys else []), *(format_panel_help(panel) if panel is not None else [])]
        self.app.push_screen(TextDialog("keys and signs", [*intro, *format_help(tuple(self.app.keys.values()))]))

    def show_glossary(self) -> None:
        """Show the glossary, starting with the terms that are currently on screen."""
        self.app.playback.pause()
        lines = (
            line for panel in self.app.main_screen.query(Panel) if panel.is_on_screen for line in panel.drawing.lines
        )
        screen_text = "\n".join("".join(text for text, _ in line) for line in lines)
        names = sorted(GLOSSARY, key=lambda name: re.search(rf"(?<!\w){re.escape(name)}(?!\w)", screen_text) is None)
        self.app.push_screen(GlossaryDialog(names), lambda _: self.app.refresh_panels())

    def show_origins(self) -> None:
        """List the displayed values with the event that set each one.

        Selecting a value moves the cursor to its event and opens the why tab.
        """
        cursor, state = self.app.session.cursor, self.app.session.cursor.state
        nodeid = self.app.selected_node or state.token.node or next(iter(state.nodes), 0)
        if nodeid not in state.nodes:
            return
        self.app.playback.pause()
        node_origins = [
            origin._replace(name=f"{format_node(state, nodeid)}: {origin.name}")
            for origin in find_node_origins(cursor, nodeid)
        ]
        options = []
        for origin in [*node_origins, *iter_cluster_origins(cursor)]:
            description = "since before anything here"
            if (event := origin.event) is not None:
                description = f"{format_duration(self.app.session.cursor_time_ns - event.time_ns)} ago: {describe_event(event, state)}"
            options.append((origin, f"{origin.name:<14} {origin.value:<13} {description}"))

        def on_select(_: str, origin: ValueOrigin) -> None:
            if origin.event is None:
                self.app.refresh_panels()
                return
            event_number = cursor.position + 1
            self.app.playback.picked_event_id = origin.event.id
            cursor.move_to(origin.event.id)
            self.app.layout.open("why")
            self.app.playback.refresh_after_move(
                suppress_highlights=True, notice=f"“{origin.name}” comes from here. g #{event_number} goes back."
            )

        self.app.show_menu(
            MenuDialog("where does it come from?", options, {"enter": "go there, and ask why"}), on_select
        )

    def copy_panel(self) -> None:
        """Copy the text of the current panel to the clipboard."""
        panel = self.app.layout.shown_panel
        lines = ["".join(text for text, _ in line).rstrip() for line in panel.drawing.lines]
        if not any(lines):
            self.app.show_notice("There is nothing to copy here: choose a panel with tab, or a click.")
            return
        self.app.copy_to_clipboard("\n".join(lines) + "\n")
        self.app.show_notice(
            f"Copied {len(lines)} lines of “{panel.border_title or (panel.id or '').removeprefix('page-')}”."
        )

    # Event filter

    def prompt_for_filter(self) -> None:
        self.app.layout.open("events")
        field = self.app.query_one(TabContainer).get_filter_input()
        field.display = True
        self.app.screen.set_focus(field)  # Set the focus immediately, because more keys might already be queued.

    def apply_filter(self, query: str) -> None:
        """Show only the events that match `query` in the event list and the space-time diagram."""
        self.app.event_filter = compile_event_filter(query, self.app.session.cursor.state)
        self.app.query_one("#page-events", EventListPanel).set_filter(self.app.event_filter)
        bar = self.app.query_one(TabBar)
        bar.filter_query = query.strip()
        bar.redraw()

    def clear_filter(self) -> None:
        for field in self.app.query("#filter").results(Input):
            field.display = False
            field.value = ""
        self.apply_filter("")

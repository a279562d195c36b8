"""Asking the screen: what its words and keys mean, where a value comes from, which events have some words."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from textual.widgets import Input

from totemviz.analysis.provenance import Origin, origins, other_origins
from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import span, who
from totemviz.narration.glossary import GLOSSARY
from totemviz.tui.screens.dialogs import Menu, Table
from totemviz.tui.screens.glossary import Words
from totemviz.tui.screens.help import about, help_lines
from totemviz.tui.tabs.events import EventList, matcher
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.tab_bar import TabBar, Tabs

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit


class Looking:
    """The keys that only look."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit

    def help(self) -> None:
        """All keys; first what the focused panel is about."""
        panel, others = self.app.arrangement.focused_panel, self.app.lesson.other_keys()
        first = [*([others, ""] if others else []), *(about(panel) if panel is not None else [])]
        self.app.push_screen(Table("keys and signs", [*first, *help_lines(tuple(self.app.keys.values()))]))

    def words(self) -> None:
        """What the words mean, first those on the screen."""
        self.app.travel.pause()
        lines = (line for panel in self.app.base.query(Panel) if panel.is_on_screen for line in panel.drawing.lines)
        seen = "\n".join("".join(text for text, _ in line) for line in lines)
        names = sorted(GLOSSARY, key=lambda name: re.search(rf"(?<!\w){re.escape(name)}(?!\w)", seen) is None)
        self.app.push_screen(Words(names), lambda _: self.app.refresh_panels())

    def origins(self) -> None:
        """What stands on the screen, each with the event that set it; enter goes there, and on as ``y`` does."""
        cursor, view = self.app.session.cursor, self.app.session.cursor.view
        nodeid = self.app.chosen or view.token.node or next(iter(view.nodes), 0)
        if nodeid not in view.nodes:
            return
        self.app.travel.pause()
        own = [origin._replace(name=f"{who(view, nodeid)}: {origin.name}") for origin in origins(cursor, nodeid)]
        options = []
        for origin in [*own, *other_origins(cursor)]:
            told = "since before anything here"
            if (event := origin.event) is not None:
                told = f"{span(self.app.session.cursor_time_ns - event.time_ns)} ago: {sentence(event, view)}"
            options.append((origin, f"{origin.name:<14} {origin.value:<13} {told}"))

        def go(_: str, origin: Origin) -> None:
            if origin.event is None:
                self.app.refresh_panels()
                return
            here = cursor.position + 1
            self.app.travel.picked = origin.event.id
            cursor.move_to(origin.event.id)
            self.app.arrangement.open("why")
            self.app.travel.arrived(quiet=True, notice=f"“{origin.name}” comes from here. g #{here} goes back.")

        self.app.offer(Menu("where does it come from?", options, {"enter": "go there, and ask why"}), go)

    def copy(self) -> None:
        panel = self.app.arrangement.shown_panel
        lines = ["".join(text for text, _ in line).rstrip() for line in panel.drawing.lines]
        if not any(lines):
            self.app.say("There is nothing to copy here: choose a panel with tab, or a click.")
            return
        self.app.copy_to_clipboard("\n".join(lines) + "\n")
        self.app.say(f"Copied {len(lines)} lines of “{panel.border_title or (panel.id or '').removeprefix('page-')}”.")

    # ------------------------------------------------------------------------------------------------------ the filter

    def ask_filter(self) -> None:
        self.app.arrangement.open("events")
        box = self.app.query_one(Tabs).filter_field()
        box.display = True
        self.app.screen.set_focus(box)  # at once: the next keys may be here already

    def filter(self, words: str) -> None:
        """Show only events that have these words, in the list and in the diagram."""
        self.app.keep = matcher(words, self.app.session.cursor.view)
        self.app.query_one("#page-events", EventList).set_filter(self.app.keep)
        bar = self.app.query_one(TabBar)
        bar.filter_words = words.strip()
        bar.redraw()

    def forget_filter(self) -> None:
        for box in self.app.query("#filter").results(Input):
            box.display = False
            box.value = ""
        self.filter("")

"""The help, which lists the keys, the mouse actions, the symbols, and the glossary, and can be searched."""

from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any, ClassVar, NamedTuple

from rich.cells import cell_len
from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import VerticalScroll
from textual.content import Content
from textual.screen import Screen
from textual.widgets import Input, Static

from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.narration.packet_fields import FIELDS, TABLE_TITLES
from totemviz.tui.commands.table import CommandGroup, Keymap, format_key
from totemviz.tui.widgets.dialogs import Dialog

MOUSE_ACTIONS = (
    ("Click", "Open the menu of a node, the token, or a message, or go to an event."),
    ("Drag", "Move through time with the bar at the bottom. To select text, hold Shift."),
    ("Hover", "Hover over a term in the Cluster view to see what it means."),
)
TOUCH_ACTIONS = (
    ("Tap", "Open the menu of a node, the token, or a message, or go to an event."),
    ("Drag", "Move through time with the bar at the bottom."),
    ("Swipe", "Scroll a list or a log."),
)
SYMBOLS = (
    ("◆", "The token, in amber. Only the node that has the token can send messages."),
    ("Blue", "Data, such as a write or a message. A message or a new value has the color of the node that sent it."),
    ("72", "In a node on the ring, a delivered message, in its sender's color. Routine traffic is gray."),
    ("(72), ✕ 72", "A message that the node can't deliver yet, and one that it is missing. ·· is still on its way."),
    ("━━┄┄, ▄▄▁▁", "The time left on a timer, such as the token timeout or the watchdog."),
    ("Rack", "The picture that shows the parts of each node as boxes. A change follows the wires to the disk."),
    ("┏━┓", "The box that the current step is about."),
    ("╔═╗", "The disk. A power failure erases the values in all other boxes, because they are in RAM."),
    ("━ ━ ━", "A network partition between two nodes."),
    ("■■■", "Messages that wait in a queue, either for the token or for a blocked pmxcfs."),
    ("Trail", "The last line of the Cluster view. It lists the causes or stages that have led to the current step."),
    ("◌", "A delay. A packet or a repair can still complete this."),
    ("Red", "A problem. The red arrows lead from the affected part to the cause."),
    ("Violet", "A membership change (╂ on the time bar), or HA's response to one."),
    ("Green", "Success. A finished step is marked with ✓."),
    ("»", "What has changed in the current step."),
    ("▲", "On the time bar, an action that you took."),
    ("✖", "A failure, such as a lost packet or a node that is offline."),
    ("◂", "In the Timeline view, a label for the short bar on its left."),
    ("×3", "In the Timeline view, how often a step happened. The tile has the time of the first occurrence."),
    ("≈", "Something that a recording only implies, so it is inferred."),
    ("?", "A value that the recording doesn't contain."),
)
KEY_COLUMN_WIDTH = 36
MIN_TERM_WIDTH = 6
MIN_TEXT_WIDTH = 8
TERM_GAP = 2
MAX_WIDTH = 84
CHROME_WIDTH = 7
"""The number of columns in the dialog that aren't available for text."""


class HelpSection(NamedTuple):
    """A section of the help dialog, with its `heading` and its `entries`, which are (term, explanation) pairs."""

    heading: str
    entries: Sequence[tuple[str, str]]


def describe_screen(screen: Screen[Any], keymap: Keymap) -> HelpSection | None:
    """Return a screen's own help section, including its active keys, or None if the screen doesn't define one."""
    if not screen.HELP:
        return None
    if keymap.is_touch_screen:
        return HelpSection("This screen", [("Overview", getattr(screen, "TOUCH_HELP", screen.HELP))])
    own_bindings = [active.binding for active in screen.active_bindings.values() if active.node is screen]
    command_bindings = [binding for binding in own_bindings if binding.id and binding.description]
    keys = [(format_key(binding.key), binding.description) for binding in command_bindings]
    return HelpSection("This screen", [("Overview", screen.HELP), *keys])


def _list_key_sections(keymap: Keymap) -> list[HelpSection]:
    """Return a section for each group of commands that has keys."""
    sections = []
    for group in CommandGroup:
        commands = [command for command in keymap.values() if command.keys and command.group is group]
        entries = [(command.key_label, command.title) for command in commands]
        entries += [(key.lower(), title) for key, title in keymap.list_other_keys(group)]
        if entries:
            sections.append(HelpSection(group.value, entries))
    return sections


def _describe_buttons(keymap: Keymap) -> HelpSection:
    """Return the section that replaces the keys on a touch screen, without the buttons of lessons and talks."""
    groups = CommandGroup.TIME, CommandGroup.LOOK, CommandGroup.CHANGE, CommandGroup.GENERAL
    commands = (command for command in keymap.values() if command.group in groups and command.id != "page.down")
    entries = [(keymap.describe(command.id), command.title) for command in commands if command.id in keymap.buttons]
    return HelpSection("Buttons", entries)


def _list_field_sections() -> Iterator[HelpSection]:
    """Yield a section with the fields of each type of packet, except for those that the glossary lists by name."""
    for kind, title in TABLE_TITLES.items():
        entries = [(name, field.explanation) for name, field in FIELDS[kind].items() if field.term != name]
        yield HelpSection(f"Fields: {title}", entries)


def _draw_section(section: HelpSection, width: int) -> Iterator[Content]:
    """Yield the lines of a section. The terms form a column, or headings if the screen is narrow."""
    yield Content.styled(section.heading, "bold $accent")
    term_width = max(MIN_TERM_WIDTH, *(cell_len(term) for term, _ in section.entries))
    max_term_width = width // 4
    indent = min(term_width, max_term_width) + TERM_GAP
    for term, text in section.entries:
        label = Content.styled(term, "bold")
        if cell_len(term) >= indent:
            yield label
            label = Content()
        for line in Content(text).wrap(max(MIN_TEXT_WIDTH, width - indent)):
            yield label.pad_right(indent - label.cell_length) + line.rstrip()
            label = Content()
    yield Content()


def _draw_sections(sections: Sequence[HelpSection], width: int) -> list[Content]:
    return [line for section in sections for line in _draw_section(section, width)]


def _draw_two_columns(key_sections: Sequence[HelpSection]) -> list[Content]:
    """Lay out the key sections in two columns, with the first two sections side by side at the top."""
    first, second, *others = key_sections
    more_on_left = 2  # This makes the columns roughly equal in length.
    left_lines = _draw_sections([first, *others[:more_on_left]], KEY_COLUMN_WIDTH)
    right_lines = _draw_sections([second, *others[more_on_left:]], KEY_COLUMN_WIDTH)
    pairs = zip_longest(left_lines, right_lines, fillvalue=Content())
    return [left.pad_right(KEY_COLUMN_WIDTH + 1 - left.cell_length) + right for left, right in pairs]


class HelpDialog(Dialog[None]):
    """The searchable help dialog, which lists the keys, the mouse actions, the symbols, and the glossary.

    Args:
        keymap: The commands and their keys.
        view_help: The name and the description of the current view, or None.
        search: The initial search text.
        screen_help: The description and keys of a screen that doesn't use the simulator's keys, or None.
    """

    AUTO_FOCUS = "Input"

    def __init__(
        self,
        keymap: Keymap,
        view_help: tuple[str, str] | None = None,
        search: str = "",
        screen_help: HelpSection | None = None,
    ) -> None:
        super().__init__("Help and glossary", {"down": "scroll", "escape": "close"})
        self._key_sections: list[HelpSection] = []
        if screen_help:
            self._text_sections = [screen_help]
        else:
            if keymap.is_touch_screen:
                controls = [_describe_buttons(keymap), HelpSection("Touch", TOUCH_ACTIONS)]
            else:
                self._key_sections = _list_key_sections(keymap)
                controls = [HelpSection("Mouse", MOUSE_ACTIONS)]
            self._text_sections = [*controls, HelpSection("Legend", SYMBOLS)]
            if view_help:
                self._text_sections.insert(0, HelpSection("This view", [view_help]))
        glossary = [(term, GLOSSARY[term]) for term in sorted(GLOSSARY, key=str.lower)]
        self._text_sections += *_list_field_sections(), HelpSection("Glossary", glossary)
        self._search = search.lower()
        self._text = Static()

    def compose_content(self) -> ComposeResult:
        yield Input(self._search, placeholder="Type to search", id="search", compact=True)
        with VerticalScroll(can_focus=False):
            yield self._text

    def on_mount(self) -> None:
        self._draw()

    def on_resize(self) -> None:
        self._draw()

    @on(Input.Changed)
    def search(self, event: Input.Changed) -> None:
        if event.value.endswith("?"):  # The key that opens the help also closes it.
            self.action_cancel()
        self._search = event.value.strip().lower()
        self._draw()
        self.query_one(VerticalScroll).scroll_home(animate=False)

    def _filter(self, sections: list[HelpSection]) -> list[HelpSection]:
        """Return the matching entries, beginning with those whose term matches."""
        found = []
        for heading, entries in sections:
            matches = [entry for entry in entries if self._search in " ".join(entry).lower()]
            if not matches and self._search in heading.lower():
                matches = list(entries)
            if matches:
                found.append(HelpSection(heading, sorted(matches, key=self._rank_entry)))
        return found

    def _rank_entry(self, entry: tuple[str, str]) -> int:
        """Return a sort key that puts an exact match first, followed by the terms that contain the search text."""
        term, _ = entry
        if term.lower() == self._search:
            return 0
        return 1 if self._search in term.lower() else 2

    def _draw(self) -> None:
        width = min(MAX_WIDTH, self.size.width) - CHROME_WIDTH
        keys = self._filter(self._key_sections)
        texts = self._filter(self._text_sections)
        if self._search:  # The glossary comes first.
            lines = _draw_sections([*reversed(texts), *keys], width)
        elif keys and width >= 2 * KEY_COLUMN_WIDTH:
            lines = _draw_two_columns(keys) + _draw_sections(texts, width)
        else:
            lines = _draw_sections([*keys, *texts], width)
        self._text.update(Content("\n").join(lines) if lines else "Nothing matches your search.")

    def action_scroll_text(self, lines: int) -> None:
        self.query_one(VerticalScroll).scroll_relative(y=lines, animate=False)

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down", "scroll_text(2)", show=False),
        Binding("up", "scroll_text(-2)", show=False),
        Binding("pagedown", "scroll_text(12)", show=False),
        Binding("pageup", "scroll_text(-12)", show=False),
        Binding("enter,f1", "cancel", show=False, priority=True),
    ]

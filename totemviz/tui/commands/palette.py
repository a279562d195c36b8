"""The command palette, which finds every command and fault by its name or its keywords."""

import re
from collections.abc import Callable, Sequence
from enum import IntEnum, auto
from typing import Any, NamedTuple

from textual import events
from textual.await_complete import AwaitComplete
from textual.command import CommandPalette, DiscoveryHit, Hit, Hits, Provider
from textual.content import Content


class MatchQuality(IntEnum):
    """How well an entry matches the search terms, from worst to best.

    Whole words outrank parts of words, so that "HA" doesn't find "Change" and "Share" first.
    """

    PARTS_ANYWHERE = auto()
    PARTS_OF_TITLE = auto()
    START_OF_TITLE = auto()
    WORDS_ANYWHERE = auto()
    WORDS_OF_TITLE = auto()
    WHOLE_TITLE = auto()


def _has_words(text: str, terms: Sequence[str]) -> bool:
    """Return whether each term is a whole word of `text`. A hyphen doesn't end a word."""
    return all(re.search(rf"(?<![\w-]){re.escape(term)}(?![\w-])", text) for term in terms)


class PaletteEntry(NamedTuple):
    """A row of the command palette.

    Attributes:
        title: The name of the command.
        run: Called when the user selects the row.
        description: The dimmed text after the title, which is also searched.
        key: The label of the command's key, or "".
        keywords: Additional search terms, separated by spaces.
    """

    title: str
    run: Callable[[], object]
    description: str = ""
    key: str = ""
    keywords: str = ""

    def rank(self, query: str) -> MatchQuality | None:
        """Return how well the entry matches what the user has typed, or None if any word is missing."""
        terms = query.lower().split()
        title = self.title.lower()
        text = f"{title} {self.description} {self.keywords}".lower()
        if not all(term in text for term in terms):
            return None
        # In "reboot c d," the letters are nodes. They occur in almost any text, but the entry would ignore them.
        has_several_letters = sum(len(term.strip(",")) == 1 for term in terms) > 1
        if has_several_letters and " ".join(terms) not in text:
            return None
        if title.split() == terms:
            return MatchQuality.WHOLE_TITLE
        if _has_words(title, terms):
            return MatchQuality.WORDS_OF_TITLE
        if _has_words(text, terms):
            return MatchQuality.WORDS_ANYWHERE
        if title.startswith(" ".join(terms)):
            return MatchQuality.START_OF_TITLE
        if all(term in title for term in terms):
            return MatchQuality.PARTS_OF_TITLE
        return MatchQuality.PARTS_ANYWHERE

    def draw(self, title: Content) -> Content:
        """Return the styled row, which consists of `title` (this entry's title as content), key, and description."""
        return Content.assemble(title, (f"  {self.key}", "bold $secondary"), (f"  {self.description}", "not bold dim"))


class PaletteEntryProvider(Provider):
    """A provider for Textual's command palette that searches a fixed list of commands.

    To use it, create a subclass whose class attribute `entries` lists the `PaletteEntry` items to offer.
    """

    entries: Sequence[PaletteEntry] = ()

    async def discover(self) -> Hits:
        for entry in self.entries:
            yield DiscoveryHit(entry.draw(Content(entry.title)), entry.run, entry.title)

    async def search(self, query: str) -> Hits:
        """Yield the entries that contain every word of the query. Equally good matches keep their order."""
        for index, entry in enumerate(self.entries):
            if quality := entry.rank(query):
                order_penalty = index / len(self.entries)  # This is less than 1, so it only breaks ties.
                score = (quality - order_penalty) / max(MatchQuality)  # Textual expects a score from 0 to 1.
                yield Hit(score, entry.draw(Content(entry.title)), entry.run, entry.title)


class SearchPalette(CommandPalette):
    """Textual's command palette, restricted to a fixed list of entries.

    Args:
        entries: The rows to offer, in the order in which they are shown before the user types.
        placeholder: The text in the empty search field.
    """

    def __init__(self, entries: Sequence[PaletteEntry], placeholder: str) -> None:
        class BoundProvider(PaletteEntryProvider):  # Textual creates the providers itself, from their classes.
            pass

        BoundProvider.entries = entries
        super().__init__([BoundProvider], placeholder=placeholder)

    def on_click(self, event: events.Click) -> None:
        """Ignore a click that is outside the screen because the terminal has shrunk. Textual would crash on it."""
        if not self.size.contains_point(event.screen_offset):
            event.prevent_default()

    def dismiss(self, result: Any = None) -> AwaitComplete:
        """Close the palette, unless it is already closed. Textual asks twice if Enter is pressed twice."""
        return super().dismiss(result) if self.is_active else AwaitComplete()

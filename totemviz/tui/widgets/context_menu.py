"""A context menu that opens beside its target."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from rich.cells import cell_len
from textual import events, on
from textual.app import ComposeResult
from textual.content import Content
from textual.geometry import Region
from textual.widgets import OptionList

from totemviz.tui.widgets.dialogs import Dialog

type Action = Callable[[], object]


class Surroundings(NamedTuple):
    """The regions of the screen that determine where a menu opens.

    Attributes:
        anchor: The region beside which the menu opens.
        obstacles: The regions that the menu should cover as little as possible.
        top: The first row below the headline. The menu opens higher only if it wouldn't fit otherwise.
    """

    anchor: Region
    obstacles: Sequence[Region]
    top: int

    def measure_covered_share(self, place: Region) -> float:
        """Return a score for how much a menu at `place` would hide: the sum of each obstacle's covered fraction."""
        return sum(place.intersection(obstacle).area / obstacle.area for obstacle in self.obstacles)


class ContextMenu(Dialog[Action | None]):
    """A menu that leaves the underlying screen visible. The result is the chosen action, or None on cancellation.

    Args:
        heading: The name of the menu's target.
        entries: The actions in display order, keyed by label.
        shortcuts: A mapping from Textual key names to additional actions.
        locate: Returns the current surroundings of the target, which change when the terminal is resized.
        tab_caption: The caption for the Tab key, such as "next node", or "" for no caption.
    """

    AUTO_FOCUS = "OptionList"
    CHROME_WIDTH = 4
    CHROME_HEIGHT = 3

    def __init__(
        self,
        heading: str,
        entries: Mapping[str, Action],
        shortcuts: Mapping[str, Action],
        locate: Callable[[], Surroundings],
        tab_caption: str = "",
    ) -> None:
        keys = {"tab": tab_caption, "escape": "cancel"} if tab_caption else {"escape": "cancel"}
        super().__init__(heading, keys)
        self.entries = entries
        self._shortcuts = shortcuts
        self._locate = locate
        self._tab_caption = tab_caption

    def compose_content(self) -> ComposeResult:
        yield OptionList(*map(Content, self.entries), compact=True)

    def on_mount(self) -> None:
        if self._tab_caption:
            self.query_one(".box").border_subtitle = f"tab {self._tab_caption}"
        self._move_beside_target()

    def on_resize(self) -> None:
        self.call_after_refresh(self._move_beside_target)  # Wait until the underlying screen has been laid out.

    def _move_beside_target(self) -> None:
        region = self._choose_region()
        self.query(".box").set_styles(width=region.width, offset=region.offset)

    def _choose_region(self) -> Region:
        width = max(map(cell_len, (self._heading, *self.entries))) + self.CHROME_WIDTH
        height = len(self.entries) + self.CHROME_HEIGHT
        surroundings = self._locate()
        anchor = surroundings.anchor
        # The candidates, in order of preference: beside the anchor, and then aligned with one of its edges.
        columns = anchor.right, anchor.x - width, anchor.x, anchor.right - width
        # Level with the anchor, below it, and above it.
        rows = [max(y, surroundings.top) for y in (anchor.y - 1, anchor.bottom, anchor.y - height)]
        places = [Region(x, y, width, height).translate_inside(self.app.size.region) for y in rows for x in columns]
        clear_of_anchor = [place for place in places if not place.overlaps(anchor)]
        return min(clear_of_anchor or places, key=surroundings.measure_covered_share)

    @on(OptionList.OptionSelected)
    def choose_entry(self, event: OptionList.OptionSelected) -> None:
        self.dismiss(list(self.entries.values())[event.option_index])

    def on_key(self, event: events.Key) -> None:
        if event.key in self._shortcuts:
            event.stop()
            self.dismiss(self._shortcuts[event.key])

"""The parts of the main screen that Escape closes. Explanations, comparisons, and lessons define their own."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from totemviz.sentinels import NO_NODE
from totemviz.tui.simulator.screen_api import ScreenApi
from totemviz.tui.widgets.footer import HIGH_PRIORITY, LOW_PRIORITY, RAISED_PRIORITY, KeyHint
from totemviz.tui.widgets.header import NODE_PAGES
from totemviz.tui.workspace.open_things import OpenThing
from totemviz.views.names import Page

if TYPE_CHECKING:
    from totemviz.tui.pages.timeline import TimelineView

_PAGES_WITH_SELECTION = (Page.CLUSTER, Page.SEQUENCE, *NODE_PAGES)


@dataclass(eq=False)
class OpenFilter(OpenThing):
    """The field that filters events, which is visible on every page."""

    screen: ScreenApi

    hint = KeyHint("back", "close filter")

    @property
    def is_open(self) -> bool:
        return self.screen.filter_field.display

    def close(self) -> None:
        self.screen.close_filter()


@dataclass(eq=False)
class OpenStepList(OpenThing):
    """The list of all steps in the Timeline view."""

    screen: ScreenApi
    view: TimelineView

    hint = KeyHint("back", "close list", RAISED_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.view.lists_all_steps

    @property
    def is_reachable(self) -> bool:
        return self.screen.views.timeline is self.view

    def close(self) -> None:
        self.view.lists_all_steps = False


@dataclass(eq=False)
class OpenInspector(OpenThing):
    """An inspector that was asked for. The one that the settings or a lesson open by default doesn't count."""

    screen: ScreenApi

    hint = KeyHint("back", "close inspector", LOW_PRIORITY)

    @property
    def is_open(self) -> bool:
        return bool(self.screen.wants_inspector)

    @property
    def is_reachable(self) -> bool:
        return self.screen.page is Page.CLUSTER and self.screen.shows_inspector

    def close(self) -> None:
        self.screen.close_inspector()


@dataclass(eq=False)
class SelectedNode(OpenThing):
    """The selection of a node."""

    screen: ScreenApi

    hint = KeyHint("back", "deselect", LOW_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.screen.selected_node != NO_NODE

    @property
    def is_reachable(self) -> bool:
        exists = self.screen.selected_node in self.screen.workspace.state.nodes  # The node might be added later.
        return exists and self.screen.page in _PAGES_WITH_SELECTION

    def close(self) -> None:
        self.screen.selected_node = NO_NODE


@dataclass(eq=False)
class PendingRepeats(OpenThing):
    """The repeats of a close call, while they are being simulated."""

    screen: ScreenApi

    hint = KeyHint("back", "cancel repeats", HIGH_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.screen.second_run.is_pending

    def close(self) -> None:
        self.screen.second_run.cancel()


@dataclass(eq=False)
class OpenSecondRun(OpenThing):
    """The branch with the second run of a close call."""

    screen: ScreenApi

    hint = KeyHint("back", "close second run", HIGH_PRIORITY)

    @property
    def is_open(self) -> bool:
        # A comparison of packets can visit another branch, from which it returns to the second run.
        return self.screen.second_run.is_open or self.screen.has_packet_comparison

    @property
    def is_reachable(self) -> bool:
        return self.screen.second_run.is_open

    def close(self) -> None:
        self.screen.second_run.close()

"""The part of the main screen that its open things can use."""

from typing import TYPE_CHECKING, Protocol

from textual.widgets import Input

from totemviz.tui.navigation.comparison_stage import Stage
from totemviz.tui.pages.view_switcher import ViewSwitcher
from totemviz.tui.workspace.open_things import OpenThings

if TYPE_CHECKING:
    from totemviz.tui.navigation.second_run import SecondRunController


class ScreenApi(Stage, Protocol):
    """The interface that `WorkspaceScreen` offers to what it opens. `WorkspaceScreen` documents the members."""

    open_things: OpenThings
    views: ViewSwitcher
    filter_field: Input

    @property
    def selected_node(self) -> int: ...

    @selected_node.setter
    def selected_node(self, nodeid: int) -> None: ...

    @property
    def second_run(self) -> SecondRunController: ...

    @property
    def has_packet_comparison(self) -> bool: ...

    @property
    def shows_inspector(self) -> bool: ...

    def close_inspector(self) -> None: ...

    def close_filter(self) -> None: ...

    def redraw(self) -> None: ...

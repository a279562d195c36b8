"""The part of the simulator's screen that comparisons can use."""

from typing import Protocol

from totemviz.tui.workspace.state import Workspace
from totemviz.views.names import Page


class Stage(Protocol):
    """The interface that `WorkspaceScreen` offers to comparisons. `WorkspaceScreen` documents the members."""

    workspace: Workspace

    @property
    def wants_inspector(self) -> bool | None: ...

    @wants_inspector.setter
    def wants_inspector(self, is_wanted: bool | None) -> None: ...

    @property
    def page(self) -> Page: ...

    @property
    def underlying_page(self) -> Page: ...

    def switch_page(self, page: Page) -> None: ...

    def show_in_inspector(self, event_id: int | None) -> None: ...

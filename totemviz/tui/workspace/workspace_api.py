"""The part of the workspace that playback and its notices can use."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

from textual.screen import Screen

from totemviz.jobs import Job
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.layers import Layer
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.tui.commands.table import Keymap
from totemviz.tui.settings import Settings

if TYPE_CHECKING:
    from totemviz.activities.lessons.runner import LessonRun


class WorkspaceApi(Protocol):
    """The interface that `Workspace` offers to the `Playback` that it owns. `Workspace` documents the members."""

    screen: Screen[Any]
    settings: Settings
    keymap: Keymap
    session: Session
    lesson: LessonRun | None
    notice: str
    is_notice_optional: bool
    picked_event_id: int
    return_to_origin: Callable[[], None] | None

    @property
    def state(self) -> ClusterState: ...

    @property
    def simulation(self) -> Simulation: ...

    @property
    def guiding_lesson(self) -> LessonRun | None: ...

    @property
    def suggested_model(self) -> str: ...

    @property
    def layers(self) -> frozenset[Layer]: ...

    @property
    def stepper(self) -> Stepper: ...

    def refresh(self) -> None: ...

    def show_notice(self, text: str, *, is_optional: bool = False) -> None: ...

    def run_job[T](
        self,
        job: Job[T],
        on_done: Callable[[T], object],
        heading: str,
        *,
        on_cancel: Callable[[], object] | None = None,
    ) -> None: ...

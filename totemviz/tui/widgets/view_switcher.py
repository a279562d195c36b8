"""The container for the four views, which creates each view when it is first shown."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from textual.app import ComposeResult
from textual.containers import Container, Vertical
from textual.reactive import var
from textual.widget import Widget

from totemviz.session.session import Session
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.drawing.palette import Palette
from totemviz.tui.views.cluster.revealable_layers import ALL_LAYERS, Layer
from totemviz.tui.views.cluster.view import ClusterView
from totemviz.tui.views.names import Page
from totemviz.tui.widgets.canvas_widget import CanvasWidget

if TYPE_CHECKING:
    from totemviz.tui.views.timeline.view import TimelineView

MIN_STRIP_HEIGHT, GOOD_STRIP_HEIGHT, MAX_STRIP_HEIGHT = 6, 10, 12
MAX_EVENTS_PER_CHECK = 40_000


class ClusterViewContainer(Vertical):
    """The container of the Cluster view, which adds a compact timeline (the history strip) below it if there is room.

    Until something happens to the cluster, the strip has little to show, so it gets only the rows that the Cluster view
    can't use. Call `show` to redraw.
    """

    BLANK = True

    def __init__(self) -> None:
        super().__init__()
        self.cluster = ClusterView()
        self.strip: TimelineView | None = None
        self._strip_height = 0
        self._layout_key: object = None
        self._applied_layout: tuple[bool, int] | None = None

    def compose(self) -> ComposeResult:
        yield self.cluster

    def show(self, context: RenderContext, palette: Palette, revealed: frozenset[Layer], phase: float) -> None:
        """Redraw the Cluster view and the compact timeline below it.

        Args:
            context: The session and the playback state.
            palette: The colors.
            revealed: The kinds of detail (layers) that the Cluster view shows.
            phase: The wall-clock time in seconds, which moves the token during fast playback.
        """
        self.cluster.palette = palette
        self.cluster.revealed = revealed
        self.cluster.selected_node = context.selected_node
        self.cluster.phase = phase
        self.cluster.render_context = context if context.state.nodes else None
        self._update_strip()

    def on_resize(self) -> None:
        self._update_strip()

    def _measure_strip(self, is_eventful: bool) -> int:
        """Return the height of the strip, including the blank rows around a strip that can afford them."""
        spare = self.size.height - self.cluster.get_ideal_height(self.size.width, is_complete=not is_eventful)
        return min(spare, max(GOOD_STRIP_HEIGHT + 1, spare - 2), MAX_STRIP_HEIGHT + 1)

    def _update_strip(self) -> None:
        context = self.cluster.render_context
        if context is not None:
            # The cards need more or fewer rows from one step to the next, and the strip must not follow that.
            is_eventful = not context.in_lesson and _is_eventful(context.session)
            key = self.size, len(context.state.nodes), bool(context.state.guests), context.in_lesson, is_eventful
            if key != self._layout_key:
                self._layout_key = key
                self._strip_height = 0 if context.in_lesson else self._measure_strip(is_eventful)
        is_shown = context is not None and self._strip_height >= MIN_STRIP_HEIGHT
        if self.strip is None and is_shown:
            self.strip = _create_timeline(compact=True)
            self.mount(self.strip)
        if self.strip is not None:
            if (is_shown, self._strip_height) != self._applied_layout:
                self._applied_layout = is_shown, self._strip_height
                # The row below comes first, because it separates the strip's axis from the time bar's other scale.
                above, below = (int(self._strip_height > MIN_STRIP_HEIGHT + rows) for rows in (1, 0))
                self.strip.display, self.strip.styles.height = is_shown, max(0, self._strip_height - above - below)
                self.strip.styles.margin = (above, 0, below, 0)
            self.strip.palette = self.cluster.palette
            if context is None or self.strip.render_context is None or not context.only_stage_changed:
                self.strip.render_context = context


def _is_eventful(session: Session) -> bool:
    """Return whether a session is a recording, or a simulation with a problem or with a fault that a lane shows."""
    if not session.can_intervene:
        return True
    from totemviz.analysis.history.incident_steps import StepRole

    history = session.history
    if not history.update(session.now_ns, MAX_EVENTS_PER_CHECK) or history.has_problem:
        return True
    return any(step.type.role is StepRole.ACTION and step.type.place for step in history.steps)


def _create_timeline(*, compact: bool = False, explains: bool = False) -> TimelineView:
    from totemviz.tui.views.timeline.view import TimelineView

    return TimelineView(compact=compact, explains=explains)


def _create_view(page: Page) -> Widget:
    """Create the widget of a page. The imports are local, because the first frame needs only the Cluster view."""
    if page is Page.CLUSTER:
        return ClusterViewContainer()
    if page.view == Page.TIMELINE:
        return _create_timeline(explains=page is Page.WHY)
    from totemviz.tui.views.details.events_page import EventsPage
    from totemviz.tui.views.details.files_page import FilesPage
    from totemviz.tui.views.details.log_page import LogPage
    from totemviz.tui.views.details.node_page import NodePage
    from totemviz.tui.views.details.packet_page import PacketPage
    from totemviz.tui.views.details.source_code_page import SourceCodePage
    from totemviz.tui.views.sequence.view import SequenceDiagramView

    widgets: dict[Page, type[CanvasWidget]] = {
        Page.SEQUENCE: SequenceDiagramView,
        Page.EVENTS: EventsPage,
        Page.LOG: LogPage,
        Page.PACKET: PacketPage,
        Page.SOURCE: SourceCodePage,
        Page.FILES: FilesPage,
        Page.NODE: NodePage,
    }
    return widgets[page]()


class ViewSwitcher(Container):
    """The container for the views, which shows the one that is assigned to `page` and creates it on first use.

    Only the visible view is redrawn, so hidden views cost nothing.
    """

    BLANK = True  # The container has nothing of its own to draw, so Textual can skip its styles.

    page = var(Page.CLUSTER, init=False)

    def __init__(self) -> None:
        self._views = {Page.CLUSTER: _create_view(Page.CLUSTER)}
        super().__init__(*self._views.values())

    @property
    def current(self) -> Widget:
        """The widget of the current page."""
        return self._views[self.page]

    @property
    def timeline(self) -> TimelineView | None:
        """The widget of the current page if that belongs to the Timeline view, and otherwise None."""
        return cast("TimelineView", self.current) if self.page.view == Page.TIMELINE else None

    def watch_page(self, previous: Page, page: Page) -> None:
        self._views[previous].display = False
        if page not in self._views:
            self._views[page] = _create_view(page)
            self.mount(self._views[page])
        self._views[page].display = True
        if self.timeline is not None:
            self.timeline.fit()

    def show(
        self, context: RenderContext, palette: Palette, revealed: frozenset[Layer] = ALL_LAYERS, phase: float = 0.0
    ) -> None:
        """Redraw the current page.

        Args:
            context: The session and the playback state.
            palette: The colors.
            revealed: The kinds of detail (layers) that the Cluster view shows.
            phase: The wall-clock time in seconds, which moves the token during fast playback.
        """
        view = self.current
        if isinstance(view, ClusterViewContainer):
            view.show(context, palette, revealed, phase)
        elif isinstance(view, CanvasWidget):
            view.palette, view.render_context = palette, context

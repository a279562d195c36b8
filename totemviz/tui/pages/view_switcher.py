"""The container for the four views, which creates each view when it is first shown."""

from typing import TYPE_CHECKING, cast

from textual.reactive import var
from textual.widget import Widget
from textual.widgets import ContentSwitcher

from totemviz.model.steps.layers import Layer, Picture
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette
from totemviz.views.names import Page

if TYPE_CHECKING:
    from totemviz.tui.pages.details.source_code_page import SourcePanel
    from totemviz.tui.pages.sequence import SequenceDiagramView
    from totemviz.tui.pages.timeline import TimelineView

SOURCE_WIDTH = 90
"""The width, in columns, of the source code panel beside the Cluster view."""

MIN_PICTURE_WIDTH = 80
WIDTH_PER_NODE = {Picture.RING: 15, Picture.RACK: 0}
"""The minimum width per node, in columns, that the Cluster view needs when the source code panel is shown.

The ring draws the nodes around a circle. The rack, which draws their parts as boxes, needs only `MIN_PICTURE_WIDTH`.
"""


def create_view(page: Page) -> Widget:
    """Create the widget of a page. The imports are local, because the first frame needs only the Cluster view."""
    if page is Page.CLUSTER:
        return ClusterView()
    if page.view == Page.TIMELINE:
        from totemviz.tui.pages.timeline import TimelineView

        return TimelineView(explains=page is Page.WHY)
    from totemviz.tui.pages.details.events_page import EventsPage
    from totemviz.tui.pages.details.files_page import FilesPage
    from totemviz.tui.pages.details.log_page import LogPage
    from totemviz.tui.pages.details.node_page import NodePage
    from totemviz.tui.pages.details.packet_page import PacketPage
    from totemviz.tui.pages.details.source_code_page import SourceCodePage
    from totemviz.tui.pages.sequence import SequenceDiagramView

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


def _get_view_id(page: Page) -> str:
    return f"{page}-view"


class ViewSwitcher(ContentSwitcher):
    """The container for the views, which shows the one that is assigned to `page` and creates it on first use.

    Only the visible view is redrawn, so hidden views cost nothing.
    """

    BLANK = True  # The container has nothing of its own to draw, so Textual can skip its styles.

    page = var(Page.CLUSTER, init=False)

    def __init__(self) -> None:
        view = create_view(Page.CLUSTER)
        view.id = _get_view_id(Page.CLUSTER)
        super().__init__(view, initial=view.id)
        self.source: SourcePanel | None = None  # The panel beside the Cluster view, once it has been shown.

    @property
    def timeline(self) -> TimelineView | None:
        """The widget of the current page if that belongs to the Timeline view, and otherwise None."""
        return cast("TimelineView", self.visible_content) if self.page.view == Page.TIMELINE else None

    @property
    def sequence(self) -> SequenceDiagramView | None:
        """The widget of the Sequence view if that is the current page, and otherwise None."""
        return cast("SequenceDiagramView", self.visible_content) if self.page is Page.SEQUENCE else None

    def watch_page(self, page: Page) -> None:
        view_id = _get_view_id(page)
        if not self.query_children(f"#{view_id}"):
            view = create_view(page)
            view.id = view_id
            self.mount(view)  # `add_content` would add the view later, but the screen draws it right away.
        self.current = view_id
        if self.timeline is not None:
            self.timeline.fit()

    def show(self, context: RenderContext, palette: Palette, revealed: frozenset[Layer], phase: float) -> None:
        """Redraw the current page.

        Args:
            context: The session and the playback state.
            palette: The colors.
            revealed: The kinds of detail (layers) that the Cluster view shows.
            phase: The wall-clock time in seconds, which moves the token during fast playback.
        """
        view = self.visible_content
        if isinstance(view, ClusterView):
            view.revealed = revealed
            view.selected_node = context.selected_node
            view.phase = phase
        if isinstance(view, CanvasWidget):
            view.palette = palette
            view.render_context = context

    def show_source(self, context: RenderContext, palette: Palette, picture: Picture, *, is_wanted: bool) -> None:
        """Show the source code panel beside the Cluster view if the panel is enabled and fits. Otherwise, hide it."""
        picture_width = max(MIN_PICTURE_WIDTH, WIDTH_PER_NODE[picture] * len(context.state.nodes))
        has_room = self.is_mounted and self.app.size.width >= picture_width + SOURCE_WIDTH
        is_shown = is_wanted and has_room and self.page is Page.CLUSTER
        if not is_shown:
            if self.source is not None:
                self.source.display = False
            return
        if self.source is None:
            from totemviz.tui.pages.details.source_code_page import SourcePanel

            self.source = SourcePanel(id="source-beside")
            self.source.styles.width = SOURCE_WIDTH
            self.mount(self.source)
        self.source.display = True
        self.source.palette = palette
        self.source.render_context = context

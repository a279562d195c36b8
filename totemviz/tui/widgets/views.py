"""The container for the four views, which creates each view when it is first shown."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.containers import Container, Vertical
from textual.reactive import var
from textual.widget import Widget

from totemviz.tui.cluster.layers import ALL_LAYERS, Layer
from totemviz.tui.cluster.view import ClusterView
from totemviz.tui.pages import Page
from totemviz.tui.palette import Palette
from totemviz.tui.render.context import RenderContext
from totemviz.tui.widgets.base import Panel


class ClusterPage(Vertical):
    """The first view: the cluster, and below it the place for the history strip."""

    def __init__(self) -> None:
        super().__init__()
        self.cluster = ClusterView()

    def compose(self) -> ComposeResult:
        yield self.cluster

    def show(self, context: RenderContext, palette: Palette, revealed: frozenset[Layer], phase: float) -> None:
        self.cluster.palette = palette
        self.cluster.revealed = revealed
        self.cluster.selected_node = context.selected_node
        self.cluster.phase = phase
        self.cluster.render_context = context if context.state.nodes else None


def _create_view(page: Page) -> Widget:
    """Create the widget of a page. The imports are local, because the first frame needs only the Cluster view."""
    if page is Page.CLUSTER:
        return ClusterPage()
    from totemviz.tui.tabs import events, files, log, node, packet, source, spacetime, why

    panels: dict[Page, type[Panel]] = {
        Page.TIMELINE: events.EventListPanel,
        Page.SEQUENCE: spacetime.SpaceTimePanel,
        Page.EVENTS: events.FilteredEventsPanel,
        Page.LOG: log.LogPanel,
        Page.PACKET: packet.PacketPanel,
        Page.SOURCE: source.SourcePanel,
        Page.FILES: files.FilesPanel,
        Page.NODE: node.NodeDetailsPanel,
        Page.WHY: why.WhyPanel,
    }
    return panels[page]()


class ViewSwitcher(Container):
    """Shows one page at a time. Only that page gets the render context, so hidden pages cost nothing."""

    page = var(Page.CLUSTER, init=False)

    def __init__(self) -> None:
        self._views = {Page.CLUSTER: _create_view(Page.CLUSTER)}
        super().__init__(*self._views.values())

    @property
    def current(self) -> Widget:
        """The widget of the current page."""
        return self._views[self.page]

    def watch_page(self, previous: Page, page: Page) -> None:
        self._views[previous].display = False
        if page not in self._views:
            self._views[page] = _create_view(page)
            self.mount(self._views[page])
        self._views[page].display = True

    def show(
        self, context: RenderContext, palette: Palette, revealed: frozenset[Layer] = ALL_LAYERS, phase: float = 0.0
    ) -> None:
        """Redraw the current page. See `ClusterView` for the arguments."""
        view = self.current
        if isinstance(view, ClusterPage):
            view.show(context, palette, revealed, phase)
        elif isinstance(view, Panel):
            view.render_context = context

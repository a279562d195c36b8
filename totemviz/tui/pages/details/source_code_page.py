"""The source code of the current step, as a panel beside the Cluster view and as a page of the Details view."""

from totemviz.tui.widgets.code_panel import CodePanel
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone
from totemviz.views.source.decision import create_listing


class SourcePanel(CodePanel):
    """A panel that shows the function responsible for the current step, if there is one, and the step's values."""

    def watch_render_context(self) -> None:
        assert self.render_context is not None
        self.listing = create_listing(self.render_context)


class SourceCodePage(SourcePanel):
    """The source panel as a full page. If there is no code to show, the page explains why."""

    help_text = "The function in totemviz that decides the current step, and the values of that step."

    def create_canvas(self, width: int, height: int) -> Canvas:
        canvas = super().create_canvas(width, height)
        if self.listing is None:
            canvas.put(1, 0, "There is no source code for this moment.", Tone.DIM)
        return canvas

"""The dialog that shows the diagnosis of logs or a capture, or the report of a checkup."""

import textwrap
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import VerticalScroll
from textual.content import Content
from textual.widgets import Static

from totemviz.report.document import Report
from totemviz.report.renderers import ReportLineType, render_lines_with_roles
from totemviz.tui.commands.table import COMMANDS
from totemviz.tui.widgets.dialogs import Dialog, TextDialog
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.views.names import VIEWS

_LINE_STYLES = {
    ReportLineType.HEADLINE: "bold",
    ReportLineType.TITLE: "bold $accent",
    ReportLineType.EVIDENCE: "$frame-title",
}
_EVIDENCE_INDENT = " " * 8
_CLOSING_COMMAND_IDS = ("step.next", "step.back", *(f"view.{view}" for view in VIEWS))


class ReportDialog(Dialog[None]):
    """A dialog with a report. Stepping or switching to another view closes it.

    Args:
        report: The report to show.
        docked: Whether the dialog covers only the lower half of the screen, so that the Timeline view stays visible.
        heading: The title of the dialog.
    """

    AUTO_FOCUS = "VerticalScroll"

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter,space", "cancel", "Close", show=False),
        Binding("z", "toggle_size", "Resize", show=False),
        # With the IDs of the simulator's commands, the user's own keys work here too.
        *(
            Binding(command.keys, f"close_and_run({command.id!r})", command.title, show=False, id=command.id)
            for command in COMMANDS
            if command.id in _CLOSING_COMMAND_IDS
        ),
    ]

    def __init__(self, report: Report, *, docked: bool = False, heading: str = "Diagnosis") -> None:
        super().__init__(heading, {"escape": "close", "down": "scroll", "z": "resize"})
        self._report = report
        self.set_class(docked, "docked")

    def compose_content(self) -> ComposeResult:
        with VerticalScroll(classes="scrolling"):
            yield Static(self._wrap(self.app.size.width), id="report")

    def on_resize(self) -> None:
        self.query_one("#report", Static).update(self._wrap(self.size.width))

    def action_toggle_size(self) -> None:
        self.toggle_class("docked")

    def action_close_and_run(self, command_id: str) -> None:
        self.dismiss(None)
        self.app.post_message(CommandRequested(command_id))

    def _wrap(self, screen_width: int) -> Content:
        lines = []
        width = TextDialog.get_text_width(screen_width)
        for line_type, text in render_lines_with_roles(self._report, width):
            is_long_quote = line_type is ReportLineType.EVIDENCE and len(text) > width
            parts = textwrap.wrap(text, width, subsequent_indent=_EVIDENCE_INDENT) if is_long_quote else [text]
            lines += [Content.styled(part, _LINE_STYLES.get(line_type, "")) for part in parts]
        return Content("\n").join(lines)

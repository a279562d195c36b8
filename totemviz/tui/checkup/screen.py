"""The screen that computes and shows a checkup."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import ClassVar, Literal

from textual import events, on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.message import Message
from textual.reactive import var
from textual.screen import Screen

from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.checkup.text import DEFINITIONS, METHOD, describe_progress
from totemviz.tui.commands.table import Command, Keymap
from totemviz.tui.series_runner import SeriesRunner
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.footer import HIGH_PRIORITY, LOW_PRIORITY, RAISED_PRIORITY, TOP_PRIORITY, KeyFooter, KeyHint
from totemviz.views.checkup.picture import CheckupPicture, draw_checkup
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

type Request = Literal["run", "lesson", "change", "details", "save", "sandbox", "back"]
"""What the user can ask for that leaves the screen, or opens a dialog."""

_OWN_COMMANDS = (
    Command("checkup.lesson", "Open the lesson that explains this", "request('lesson')", "l", "lesson"),
    Command("checkup.details", "Show the full report", "request('details')", "d", "details"),
)


class CheckupView(CanvasWidget):
    """A widget that draws a checkup. `draw_picture` takes the size, and whether the palette is flat."""

    @dataclass
    class RowClicked(Message):
        """A message that the user clicked the row of a situation."""

        row: Row

    def __init__(self, draw_picture: Callable[[tuple[int, int], bool], CheckupPicture]) -> None:
        super().__init__()
        self._draw_picture = draw_picture
        self._rows_by_y: dict[int, Row] = {}

    def create_canvas(self, width: int, height: int) -> Canvas:
        canvas, self._rows_by_y = self._draw_picture((width, height), self.palette.flat)
        return canvas

    def on_click(self, event: events.Click) -> None:
        if row := self._rows_by_y.get(event.y):
            self.post_message(self.RowClicked(row))


class CheckupScreen(Screen[None]):
    """Shows a checkup, and computes its missing runs.

    Args:
        checkup: The checkup, which keeps its results after the screen has closed.
        chosen: The row that the user has selected, or None to follow the worst row.
        keymap: The commands and their keys.
        on_request: Called with the screen and the user's request.
    """

    AUTO_FOCUS = ""
    HELP = f"Each row is an everyday situation that was simulated on your cluster. {METHOD} {DEFINITIONS}"

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(
        self, checkup: Checkup, chosen: Row | None, keymap: Keymap, on_request: Callable[[CheckupScreen, Request], None]
    ) -> None:
        super().__init__()
        self.checkup = checkup
        self.chosen = chosen
        self.keymap = keymap.with_buttons({"checkup.details": "Details", "play": "Continue"})
        self.keymap.update({command.id: command for command in _OWN_COMMANDS})
        self.view = CheckupView(self._draw)
        self.footer = KeyFooter(self.keymap)
        self._on_request = partial(on_request, self)
        self._runner = SeriesRunner(self, checkup.list_waiting_checks, self.redraw)

    @property
    def row(self) -> Row:
        """The selected row."""
        return self.chosen or self.checkup.rank_rows()[0]

    @property
    def is_computing(self) -> bool:
        """Whether the checkup is neither finished nor stopped."""
        return not (self.checkup.is_stopped or self.checkup.is_final)

    @property
    def status(self) -> str:
        """A sentence about the progress, or "" if the checkup is finished."""
        if self.checkup.is_final:
            return ""
        if self.checkup.is_stopped:
            return f"Stopped before the end. To continue, press {self.keymap.describe('play')}."
        return describe_progress(self.checkup)

    def compose(self) -> ComposeResult:
        yield self.view
        yield self.footer

    def on_mount(self) -> None:
        self.watch_palette(self.palette)

    def on_screen_resume(self) -> None:
        self._continue()

    def on_unmount(self) -> None:
        self._runner.stop()

    def watch_palette(self, palette: Palette) -> None:
        self.view.palette = palette

    # Drawing

    def redraw(self) -> None:
        """Update the picture and the footer."""
        self.footer.hints = (
            KeyHint("down", "select", LOW_PRIORITY),
            KeyHint("lesson.next", "watch", HIGH_PRIORITY),
            KeyHint("checkup.lesson", priority=RAISED_PRIORITY),
            KeyHint("compare.next", "change", HIGH_PRIORITY),
            KeyHint("save", "save", HIGH_PRIORITY),
            KeyHint("fault", "sandbox", RAISED_PRIORITY),
            KeyHint("checkup.details"),
            KeyHint("back", "stop", TOP_PRIORITY) if self.is_computing else KeyHint("back", "back", RAISED_PRIORITY),
        )
        self.view.request_redraw()

    def _draw(self, size: tuple[int, int], flat: bool) -> CheckupPicture:
        hint = f"Press {self.keymap.describe('checkup.details')} to see what was assumed, and what isn't modeled."
        return draw_checkup(self.checkup, self.row, size, status=self.status, hint=hint, flat=flat)

    def _continue(self) -> None:
        self.redraw()
        if self.is_computing:
            self._runner.resume()

    # Input

    def run_command(self, command_id: str) -> bool:
        """Run one of the screen's own commands, which the user has clicked in the footer."""
        actions = {command.id: command.action for command in _OWN_COMMANDS}
        return command_id in actions and self.call_later(self.run_action, actions[command_id])

    def action_request(self, request: Request) -> None:
        self._on_request(request)

    def action_move(self, steps: int) -> None:
        rows = self.checkup.rank_rows()
        self.chosen = rows[max(0, min(rows.index(self.row) + steps, len(rows) - 1))]
        self._continue()

    def action_move_to_end(self, direction: int) -> None:
        self.action_move(direction * len(self.checkup.rows))

    @on(CheckupView.RowClicked)
    def select_row(self, message: CheckupView.RowClicked) -> None:
        self.chosen = message.row
        self._continue()

    def action_back(self) -> None:
        if self.is_computing:
            self.action_stop()
        else:
            self._on_request("back")

    def action_stop(self) -> None:
        self.checkup.is_stopped = True
        self._runner.stop()
        self.redraw()

    def action_stop_or_continue(self) -> None:
        if self.is_computing:
            self.action_stop()
        else:
            self.checkup.is_stopped = False
            self._continue()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return whether Textual can run an action. Unless there is something to stop, Ctrl+C says how to quit."""
        return action != "stop" or self.is_computing

    # With the IDs of the simulator's commands, the user's own keys work here too.
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up", "move(-1)", "Previous situation", id="up"),
        Binding("down", "move(1)", "Next situation", id="down"),
        Binding("home", "move_to_end(-1)", id="start"),
        Binding("end", "move_to_end(1)", id="end"),
        Binding("enter", "request('run')", "Step through the worst run", id="lesson.next"),
        *(Binding(command.keys, command.action, command.title, id=command.id) for command in _OWN_COMMANDS),
        Binding("c", "request('change')", "Change the cluster, and compare", id="compare.next"),
        Binding("ctrl+s", "request('save')", "Save a page to share", id="save"),
        Binding("x", "request('sandbox')", "Try other faults in the sandbox", id="fault"),
        Binding("space", "stop_or_continue", "Stop or continue the checkup", id="play"),
        Binding("ctrl+c", "stop"),
        Binding("escape", "back", "Stop the checkup, or go back", id="back"),
    ]

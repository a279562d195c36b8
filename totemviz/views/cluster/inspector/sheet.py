"""The canvas of the inspector, which is filled from top to bottom."""

from rich.cells import cell_len

from totemviz.model.narration.packet_fields import get_field
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line, wrap_text

WIDE_WIDTH = 64
"""The width from which each field's meaning fits beside its value."""
ROOMY_HEIGHT = 30
"""The height from which each field of the token has a second row for the reason of its change."""

NAME_X = 3
VALUE_X = 16
MEANING_X = 32
_MAX_NOTE_ROWS = 3


class Sheet:
    """A canvas with a cursor. Rows beyond its height are clipped, so draw the most important ones first.

    Attributes:
        y: The next free row.
    """

    def __init__(self, width: int, height: int) -> None:
        self.canvas = Canvas(width, height)
        self.canvas.fill(Region(0, 0, width, height), Tone.BOX)
        self.width = width
        self.is_wide = width >= WIDE_WIDTH
        self.is_roomy = height >= ROOMY_HEIGHT
        self.y = 0

    @property
    def free_rows(self) -> int:
        return self.canvas.height - self.y

    def skip_row(self) -> None:
        """Leave a row empty if there is plenty of room."""
        if self.is_roomy:
            self.y += 1

    def add_title(self, title: str, tone: Tone, remark: str) -> None:
        """Add a colored bar. The remark about the ring appears at its right end if it fits."""
        self.canvas.fill(Region(0, self.y, self.width, 1), tone)
        end = self.canvas.put(1, self.y, title, Tone.INK, bold=True)
        if remark and end + cell_len(remark) + 2 <= self.width:
            self.canvas.put_right(self.width - 1, self.y, remark, Tone.INK)
            self.canvas.explain(end, self.y, self.width - end, "ring ID")
        self.y += 1

    def add_line(self, line: Line, x: int = 1) -> None:
        self.canvas.put_line(x, self.y, line)
        self.y += 1

    def add_note(self, text: str, tone: Tone = Tone.HEAD) -> None:
        """Add a text, which is wrapped if necessary."""
        fits = cell_len(text) < self.width
        for line in [text] if fits else wrap_text(text, self.width - 2, _MAX_NOTE_ROWS):
            self.canvas.put(1, self.y, line, tone)
            self.y += 1

    def add_field(self, kind: str, name: str, value: str) -> None:
        """Add a row with the name, value, and meaning of a field in a packet of the type `kind`."""
        self.canvas.put(NAME_X, self.y, name)
        end = self.canvas.put_line(VALUE_X, self.y, [(value, Tone.HEAD)])
        self.finish_field(kind, name, end)

    def finish_field(self, kind: str, name: str, value_end: int) -> None:
        """Add a field's meaning to the current row if it fits after the column `value_end`, and go to the next row."""
        field = get_field(kind, name)
        x = max(MEANING_X, value_end + 1)
        if self.is_wide and x + len(field.meaning) <= self.width:
            self.canvas.put(x, self.y, field.meaning, Tone.FAINT)
        row = Region(0, self.y, self.width, 1)
        self.canvas.hotspots.append(Hotspot(row, tooltip=f"{name}\n{field.explanation}"))
        self.y += 1

    def add_meaning(self, kind: str, name: str, label: str = "") -> None:
        """Add the meaning of a field whose row has no room for it. `label` replaces the field's name."""
        self.add_note(f"{label or name}: {get_field(kind, name).meaning}", Tone.FAINT)

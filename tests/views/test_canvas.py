"""Tests of the grid that all pictures are drawn on."""

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset
from totemviz.views.drawing.palette import Tone


def test_scattered_characters_are_clipped_keep_the_background_and_can_be_erased() -> None:
    canvas = Canvas(3, 2)
    canvas.put_chip(0, 1, "x", Tone.DATA)
    before = [canvas.read_row(y) for y in range(2)]
    outside = Offset(-1, 0), Offset(3, 0), Offset(0, -1), Offset(0, 2)
    with canvas.track_covered() as covered:
        canvas.scatter(dict.fromkeys((Offset(1, 1), *outside), "⠉"), Tone.TOKEN)
    assert [canvas.get_text(y) for y in range(2)] == ["   ", " ⠉ "]
    assert canvas.read([(1, 1)]) == {(1, 1): ("⠉", Tone.TOKEN, Tone.DATA, False)}
    assert canvas.read_row(1) != before[1]
    canvas.restore(covered)
    assert [canvas.read_row(y) for y in range(2)] == before

"""Snapshots of the Timeline view, and properties that hold at every size.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

import pytest
from rich.cells import cell_len

from tests.analysis.histories import DEMOS, run_demo, start_demo
from tests.tui.cluster.test_pictures import TextSnapshot
from tests.tui.timeline.situations import CASES, SITUATIONS, get_scene, read_files, show
from totemviz.analysis.history import History
from totemviz.narration.glossary import GLOSSARY
from totemviz.tui.cluster.canvas import Canvas
from totemviz.tui.color_palette import Blend, create_palette
from totemviz.tui.theme import DARK
from totemviz.tui.timeline.picture import draw_timeline, render_timeline
from totemviz.tui.timeline.time_axis import Axis, fit_incident
from totemviz.tui.timeline.viewport import Viewport
from totemviz.units import SECOND

LARGE, SMALL, PHONE, STRIP = (120, 35), (80, 20), (45, 24), (120, 8)


def get_text(canvas: Canvas) -> str:
    return "\n".join(canvas.get_text(y).rstrip() for y in range(canvas.height)).rstrip() + "\n"


def get_tints(canvas: Canvas) -> str:
    """Return the first letter of the tone of each tinted background. A capital letter is a strong tint."""

    def get_letter(x: int, y: int) -> str:
        _, background = canvas.get_cell(x, y)
        if not isinstance(background, Blend):
            return " "
        return background.tint.name[0] if background.share > 0.3 else background.tint.value[0]

    rows = ("".join(get_letter(x, y) for x in range(canvas.width)).rstrip() for y in range(canvas.height))
    return "\n".join(rows).rstrip() + "\n"


@pytest.mark.parametrize(
    ("situation", "size"),
    [*((situation, LARGE) for situation in SITUATIONS), ("two-models", SMALL), ("hung-disk", PHONE)],
    ids=lambda value: "x".join(map(str, value)) if isinstance(value, tuple) else value,
)
def test_picture(situation, size, snapshot):
    canvas = draw_timeline(get_scene(situation), *size).canvas
    assert f"{get_text(canvas)}\n{get_tints(canvas)}" == snapshot(extension_class=TextSnapshot)


def test_picture_without_color(snapshot):
    canvas = draw_timeline(get_scene("two-models"), *LARGE, flat=True).canvas
    assert get_text(canvas) == snapshot(extension_class=TextSnapshot)


def test_history_strip(snapshot):
    canvas = draw_timeline(replace(get_scene("hung-disk-midway"), is_compact=True), *STRIP, flat=True).canvas
    assert get_text(canvas) == snapshot(extension_class=TextSnapshot)


@pytest.mark.parametrize("number", range(1, len(DEMOS) + 1))
def test_a_wide_picture_has_a_card_for_each_domino_of_a_demo(number):
    history = run_demo(number)
    picture = draw_timeline(show(history), 200, 40)
    cards = {target.event_id for target in picture.targets if target.region.height == 3} - {-1}
    assert len(cards) == min(9, len(history.dominoes))
    assert cards <= {domino.event_id for domino in history.dominoes}


@pytest.mark.parametrize("situation", SITUATIONS)
def test_every_size_keeps_the_ruler_and_has_no_overlapping_cards(situation):
    for width, height in ((45, 12), (60, 16), (80, 9), (100, 26), (200, 60)):
        picture = draw_timeline(get_scene(situation), width, height)
        canvas = picture.canvas
        assert all(cell_len(canvas.get_text(y)) == width for y in range(height))
        assert any(mark in get_text(canvas) for mark in "╵┬▲"), (width, height)
        assert {hotspot.term for hotspot in canvas.hotspots} <= GLOSSARY.keys()
        cards = [target.region for target in picture.targets if target.axis_ns is not None and target.region.width > 1]
        assert all(card.right <= width for card in cards)
        assert not any(one.overlaps(other) for one, other in pairwise(cards))


@pytest.mark.parametrize("size", [(1, 1), (12, 3), (20, 2), (300, 1)])
def test_a_tiny_size_is_no_error(size):
    for situation in ("two-models", "healthy", "logs-switch-outage"):
        assert draw_timeline(get_scene(situation), *size).canvas.height == size[1]


def test_a_run_that_has_not_started_has_an_axis():
    scene = replace(get_scene("healthy"), cursor_ns=0, planned_end_ns=0)
    (run,) = scene.runs
    scene = replace(scene, runs=(replace(run, origin_ns=run.history.end_ns),))
    assert fit_incident(scene, 80).column_ns > 0


def test_scrolling_reveals_the_lanes_that_dont_fit():
    scene = get_scene("hung-disk")
    first = draw_timeline(scene, 80, 6)
    last = draw_timeline(replace(scene, scroll=first.scroll_range[-1]), 80, 6)
    assert "membership" not in get_text(first.canvas)
    assert "membership" in get_text(last.canvas)


def test_a_timeline_can_be_rendered_without_an_app():
    lines = render_timeline([run_demo(3).timeline], 100, None, create_palette(DARK))
    assert {sum(segment.cell_length for segment in line) for line in lines} == {100}
    assert "C removed at +6.5 s" in "".join(segment.text for segment in lines[0])


def test_columns_and_times_are_inverse_across_compressed_waits():
    axis = fit_incident(get_scene("failover"), 100).scroll(7)
    assert axis.waits
    assert [axis.to_column(axis.to_time_ns(column + 0.5)) for column in range(-20, 120)] == list(range(-20, 120))


def test_zooming_keeps_the_anchor_in_its_column():
    axis, anchor_ns = fit_incident(get_scene("failover"), 100), 140 * SECOND
    assert axis.zoom(4, anchor_ns).to_column(anchor_ns) == axis.to_column(anchor_ns)


def test_during_playback_the_axis_only_scrolls_and_only_at_its_edge():
    world, viewport = start_demo(1), Viewport()
    history = History(world.timeline)
    axes: list[Axis] = []
    for time_s in range(4, 130):
        world.run_until(time_s * SECOND)
        history.update(world.now_ns)
        axes.append(viewport.choose_axis(show(history, can_grow=True), 100, is_playing=True))
        assert axes[-1].contains(world.now_ns)
    assert len({replace(axis, offset=0) for axis in axes}) == 1
    assert all(0 <= later.offset - earlier.offset <= 2 for earlier, later in pairwise(axes))
    assert axes[85 - 4].offset == 0  # The whole cascade fits before any scrolling.


def test_every_log_case_is_drawn_as_logs():
    cases = sorted(CASES.glob("log-*"))
    assert cases
    for case in cases:
        history = read_files(path for path in sorted(case.iterdir()) if path.name != "case.toml")
        picture = draw_timeline(show(history, at_s=0), *SMALL)
        assert "REAL LOGS" in picture.canvas.get_text(0), case.name
        assert bool(history.dominoes) == any(target.region.height > 1 for target in picture.targets), case.name

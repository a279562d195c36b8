"""Snapshots of the Timeline view, and properties that hold at every size.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise, product

import pytest
from rich.cells import cell_len

from tests.analysis.histories import DEMOS, run_demo, simulate, start_demo
from tests.sim.runs import seconds
from tests.tui.snapshots import TextSnapshot
from tests.tui.timeline.situations import (
    CASES,
    SITUATIONS,
    get_scene,
    get_text,
    get_tints,
    read_capture,
    read_files,
    show,
)
from totemviz.analysis.history import History
from totemviz.narration.glossary import GLOSSARY
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.tui.views.timeline.time_axis import TimeAxis, fit_axis_to_incident
from totemviz.tui.views.timeline.viewport import Viewport
from totemviz.units import SECOND

LARGE, SMALL, PHONE, STRIP = (120, 35), (80, 20), (45, 24), (120, 8)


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
def test_a_wide_picture_has_a_card_for_each_step_of_a_demo(number):
    history = run_demo(number)
    picture = draw_timeline(show(history), 200, 40)
    cards = {target.event_id for target in picture.canvas.hotspots if target.region.height == 3} - {-1}
    assert len(cards) == len(history.steps)
    assert cards <= {step.event_id for step in history.steps}


@pytest.mark.parametrize("situation", SITUATIONS)
def test_every_size_keeps_the_ruler_and_has_no_overlapping_cards(situation):
    for width, height in ((45, 12), (60, 16), (80, 9), (100, 26), (200, 60)):
        picture = draw_timeline(get_scene(situation), width, height)
        canvas = picture.canvas
        assert all(cell_len(canvas.get_text(y)) == width for y in range(height))
        assert any(mark in get_text(canvas) for mark in "╵┬▲"), (width, height)
        assert {hotspot.term for hotspot in canvas.hotspots if not hotspot.tooltip} <= GLOSSARY.keys()
        cards = [
            target.region
            for target in picture.canvas.hotspots
            if target.time_ns is not None and target.region.width > 2
        ]
        assert all(card.right <= width for card in cards)
        assert not any(one.overlaps(other) for one, other in pairwise(cards))


@pytest.mark.parametrize("size", [(1, 1), (12, 3), (20, 2), (300, 1)])
def test_a_tiny_size_is_no_error(size):
    for situation in ("two-models", "healthy", "logs-switch-outage"):
        assert draw_timeline(get_scene(situation), *size).canvas.height == size[1]


def test_an_arrow_passes_over_cards_and_is_replaced_by_words_if_there_is_no_row_for_it():
    picture = draw_timeline(get_scene("failover"), *LARGE)
    cards = {
        target.tooltip.split("\n")[0]: target.region for target in picture.canvas.hotspots if target.region.height == 3
    }
    row = picture.canvas.get_text(cards["node C loses power"].y - 1)
    assert row.index("╭") in cards["node C loses power"].column_range
    assert row.index("▼") in cards["C HA lock found expired"].column_range
    assert "│ due to 1 ▶" in get_text(draw_timeline(get_scene("failover"), 200, 6).canvas)


def test_the_next_stop_always_has_a_selected_card():
    for whole in (show(run_demo(4)), show(run_demo(7)), get_scene("logs-switch-outage")):
        scene = replace(whole, cursor_ns=whole.runs[0].end_ns + 1)
        visited = []
        while stop := scene.find_next_stop(scene.cursor_ns, scene.cursor_event_id, backward=True):
            scene = replace(scene, cursor_ns=stop[0], cursor_event_id=stop[1])
            visited.append(scene.selected_step)
            cards = [target for target in draw_timeline(scene, *PHONE).canvas.hotspots if target.region.height > 1]
            assert scene.selected_step.event_id in {card.event_id for card in cards}
        assert visited[::-1] == scene.runs[0].history.steps


@pytest.mark.slow
@pytest.mark.parametrize("situation", [*SITUATIONS, "long-names"])
def test_no_text_touches_or_covers_other_text(situation, monkeypatch):
    """Follow each word onto the canvas, and check that it arrives whole and with a gap on each side."""
    pieces: list[tuple[Canvas, int, int, str]] = []
    put = Canvas.put

    def record(canvas: Canvas, x: int, y: int, text: str, *args, **kwargs) -> int:
        pieces.extend((canvas, x + match.start(), y, match[0]) for match in re.finditer(r"[^\s─┄]*\w[^\s─┄]*", text))
        return put(canvas, x, y, text, *args, **kwargs)

    monkeypatch.setattr(Canvas, "put", record)
    scene = get_scene(situation)
    sizes = ((60, 16), (80, 15), SMALL, (97, 24), LARGE, (200, 56))
    for size, share in product(sizes, (0.3, 0.8, 1)):
        pieces.clear()
        draw_timeline(replace(scene, cursor_ns=round(scene.cursor_ns * share)), *size)
        for canvas, x, y, text in (piece for piece in pieces if piece[2] < size[1]):
            row = f" {canvas.get_text(y)} "
            assert row[x + 1 : x + 1 + len(text)] == text, f"{text!r} is covered in {row}"
            assert not re.search(r"[\w│┊◂≈]", row[x] + row[x + 1 + len(text)]), f"{text!r} touches something in {row}"


def test_no_card_says_that_the_token_is_fine_while_it_is_stuck():
    faults = do.InjectDiskFault(at=seconds(5), node=3, fault="stuck"), do.WriteFile(at=seconds(5.5), node=3)
    for model, expected in ((HostModel.MEASURED, True), (HostModel.ARTICLE, False)):
        history = simulate(7, *faults, host_model=model)  # Without HA, because pending fencing replaces this card.
        picture = draw_timeline(show(history, can_grow=True), *LARGE)
        assert ("didn't time out" in get_text(picture.canvas)) == expected


def test_a_run_that_has_not_started_has_an_axis():
    scene = replace(get_scene("healthy"), cursor_ns=0, planned_end_ns=0)
    (run,) = scene.runs
    scene = replace(scene, runs=(replace(run, origin_ns=run.history.end_ns),))
    assert fit_axis_to_incident(scene, 80).column_ns > 0


def test_scrolling_reveals_the_lanes_that_dont_fit():
    scene = get_scene("hung-disk")
    first = draw_timeline(scene, 80, 5)
    last = draw_timeline(replace(scene, scroll=first.scroll_range[-1] - 1), 80, 5)
    assert "membership" not in get_text(first.canvas)
    assert "membership" in get_text(last.canvas)


def test_columns_and_times_are_inverse_across_compressed_waits():
    axis = fit_axis_to_incident(get_scene("failover"), 100).scroll(7)
    assert axis.waits
    assert [axis.to_column(axis.to_time_ns(column + 0.5)) for column in range(-20, 120)] == list(range(-20, 120))


def test_zooming_keeps_the_anchor_in_its_column():
    axis, anchor_ns = fit_axis_to_incident(get_scene("failover"), 100), 140 * SECOND
    assert axis.zoom(4, anchor_ns).to_column(anchor_ns) == axis.to_column(anchor_ns)


def test_during_playback_the_axis_only_scrolls_and_only_at_its_edge():
    world, viewport = start_demo(1), Viewport()
    history = History(world.timeline)
    axes: list[TimeAxis] = []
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
        assert bool(history.steps) == any(target.region.height > 1 for target in picture.canvas.hotspots), case.name


@pytest.mark.parametrize("until_s", [70, 90])
def test_a_comparison_names_a_fencing_that_is_under_way(until_s):
    article = run_demo(1, until_s, HostModel.ARTICLE)
    text = get_text(draw_timeline(show(run_demo(1), article, at_s=70, can_grow=True), *SMALL).canvas)
    assert "C removed at 12.9 s · C will be fenced at 76.0 s" in text


def test_a_second_run_that_lags_behind_has_no_verdict():
    scene = show(run_demo(1), run_demo(1, 7, HostModel.ARTICLE), at_s=90)
    assert "Still simulating…" in get_text(draw_timeline(scene, *LARGE).canvas)


def test_a_small_picture_explains_inferred_times():
    assert "≈ means inferred" in get_text(draw_timeline(get_scene("logs-hung-disk"), 80, 18).canvas)
    assert "started on pve1 and pve2" in get_text(draw_timeline(get_scene("logs-hung-disk"), 200, 40).canvas)


def test_lines_to_different_times_never_merge():
    for height in range(30, 38):
        rows = get_text(draw_timeline(get_scene("two-models"), 120, height).canvas).splitlines()
        for row in (row for row in rows if set(row) <= set(" │─╯╮┤╰╭├┴┬┼")):
            assert all(len(re.findall("[┬╮╭├┤┼]", line)) <= 1 for line in re.findall("[╰╭├][─┴┬┼]*[╮╯┤]", row)), row


@pytest.mark.parametrize("situation", ["hung-disk", "sixteen-nodes", "healthy"])
def test_a_simulation_fills_a_tall_screen(situation):
    assert len(get_text(draw_timeline(get_scene(situation), 200, 56).canvas).splitlines()) >= 55


def test_a_token_plot_with_one_row_still_says_what_happened():
    rows = get_text(draw_timeline(get_scene("two-models"), 80, 19).canvas).splitlines()
    article, measured = (row for row in rows if "token wait" in row)
    assert "longest wait 6.9 s" in article
    assert "the token keeps circulating" in measured


def test_a_lesson_gives_the_steps_so_far_most_of_the_axis():
    scene = replace(show(run_demo(1, 13, HostModel.ARTICLE), can_grow=True), in_lesson=True)
    axis, (first, *_, last) = fit_axis_to_incident(scene, 100), scene.steps[0]
    assert axis.to_column(last.time_ns) - axis.to_column(first.time_ns) > 40


def test_the_first_log_lines_are_listed_before_the_cursor_reaches_them():
    scene = replace(get_scene("logs-hung-disk"), cursor_ns=-1)
    assert "watchdog-mux" in get_text(draw_timeline(scene, 200, 56).canvas)


def test_the_title_counts_the_incidents_and_a_default_timeout_is_not_plotted():
    history = read_files([CASES / "log-eight-seconds-or-at-once" / "journal.txt"])
    first, last = (get_text(draw_timeline(show(history, at_s=at_s), *LARGE).canvas) for at_s in (0, None))
    assert "period 1 of 2" in first
    assert "period 2 of 2" in last
    assert "token wait" not in last


@pytest.mark.parametrize(("recording", "is_steady"), [("one-write", True), ("catch-up", False), ("power-loss", False)])
def test_only_an_uninterrupted_capture_says_that_the_token_keeps_circulating(recording, is_steady):
    text = get_text(draw_timeline(show(read_capture(recording), at_s=0), 200, 50).canvas)
    assert ("circulating" in text) is is_steady


def test_a_card_at_the_time_of_its_cause_is_marked_as_inferred():
    history = read_files([CASES / "log-sbd-resets-survivor" / "journal.txt"])
    assert get_text(draw_timeline(show(history, at_s=0), 120, 35).canvas).count("≈ 14:59:20") == 1


@pytest.mark.parametrize(("count", "end_s", "expected"), [(40, 10, False), (2, 12, True)])
def test_the_token_is_said_not_to_have_timed_out_only_once_it_is_back(count, end_s, expected):
    history = simulate(end_s, do.DropToken(at=seconds(8), count=count))
    picture = draw_timeline(show(history, can_grow=True), *LARGE)
    assert ("didn't time out" in get_text(picture.canvas)) == expected

"""Snapshots of the Timeline view, and properties that hold at every size.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

import re
from dataclasses import replace
from itertools import pairwise, product

import pytest
from rich.cells import cell_len

from tests.model.analysis.histories import run_demo, simulate, start_demo
from tests.sim.runs import seconds
from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views.timeline.situations import CASES, HA, SITUATIONS, get_scene, get_text, get_tints, read_files, show
from totemviz.events.state_table import get_row, load_table
from totemviz.events.status import Part, State
from totemviz.model.analysis.history import History
from totemviz.model.debugger.event_search import find_last_event
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.tiles import MAX_MAIN_TILES
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND, Duration
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone
from totemviz.views.timeline.scene_renderer import draw_timeline
from totemviz.views.timeline.time_axis import TimeAxis, fit_axis_to_incident
from totemviz.views.timeline.viewport import Viewport

LARGE = (120, 35)
SMALL = (80, 20)
PHONE = (45, 24)


@pytest.mark.parametrize(
    ("situation", "size"),
    [
        ("hung-disk", LARGE),
        ("hung-disk", PHONE),
        pytest.param("two-models", SMALL, marks=pytest.mark.slow),
        *(pytest.param(name, LARGE, marks=pytest.mark.slow) for name in SITUATIONS if name != "hung-disk"),
    ],
    ids=lambda value: "x".join(map(str, value)) if isinstance(value, tuple) else value,
)
def test_picture(situation, size, snapshot):
    canvas = draw_timeline(get_scene(situation), *size).canvas
    assert f"{get_text(canvas)}\n{get_tints(canvas)}" == snapshot(extension_class=TextSnapshot)


@pytest.mark.slow
def test_picture_without_color(snapshot):
    canvas = draw_timeline(get_scene("two-models"), *LARGE, flat=True).canvas
    assert get_text(canvas) == snapshot(extension_class=TextSnapshot)


@pytest.mark.parametrize("situation", SITUATIONS)
@pytest.mark.slow
def test_every_size_keeps_the_ruler_and_has_no_overlapping_tiles(situation):
    for width, height in ((45, 12), (60, 16), (80, 9), (100, 26), (200, 60)):
        picture = draw_timeline(get_scene(situation), width, height)
        canvas = picture.canvas
        assert all(cell_len(canvas.get_text(y)) == width for y in range(height))
        assert any(mark in get_text(canvas) for mark in "╵┬▲"), (width, height)
        assert {hotspot.term for hotspot in canvas.hotspots if not hotspot.tooltip} <= GLOSSARY.keys()
        tiles = [
            target.region
            for target in picture.canvas.hotspots
            if target.time_ns is not None and target.region.width > 2
        ]
        assert all(tile.right <= width for tile in tiles)
        assert not any(one.overlaps(other) for one, other in pairwise(tiles))


@pytest.mark.slow
@pytest.mark.parametrize("size", [(1, 1), (12, 3), (20, 2), (300, 1)])
def test_a_tiny_size_is_no_error(size):
    for situation in ("two-models", "healthy", "logs-switch-outage"):
        assert draw_timeline(get_scene(situation), *size).canvas.height == size[1]


@pytest.mark.parametrize(
    "situation",
    mark_all_but(
        {"two-models", "seven-nodes", "capture", "long-names"}, [*SITUATIONS, "long-names"], pytest.mark.nightly
    ),
)
@pytest.mark.slow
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
        for canvas, x, y, text in pieces:
            if y >= canvas.height:
                continue
            row = f" {canvas.get_text(y)} "
            assert row[x + 1 : x + 1 + len(text)] == text, f"{text!r} is covered in {row}"
            assert not re.search(r"[\w│┊◂≈]", row[x] + row[x + 1 + len(text)]), f"{text!r} touches something in {row}"


def test_a_run_that_has_not_started_has_an_axis():
    scene = replace(get_scene("healthy"), cursor_ns=0, planned_end_ns=0)
    (run,) = scene.runs
    scene = replace(scene, runs=(replace(run, origin_ns=run.history.end_ns),))
    assert fit_axis_to_incident(scene, 80).column_ns > 0


@pytest.mark.slow
def test_columns_and_times_are_inverse_across_compressed_waits():
    axis = fit_axis_to_incident(get_scene("failover"), 60).scroll(7)
    assert axis.compressed
    assert [axis.to_column(axis.to_time_ns(column + 0.5)) for column in range(-20, 120)] == list(range(-20, 120))


def test_zooming_keeps_the_anchor_in_its_column():
    axis = fit_axis_to_incident(get_scene("failover"), 100)
    anchor_ns = 140 * SECOND
    assert axis.zoom(4, anchor_ns).to_column(anchor_ns) == axis.to_column(anchor_ns)


@pytest.mark.slow
def test_during_playback_the_axis_only_scrolls_and_only_at_its_edge():
    world = start_demo(1)
    viewport = Viewport()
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


@pytest.mark.slow
def test_a_second_run_that_lags_behind_has_no_verdict():
    scene = show(run_demo(1), run_demo(1, 7, HostModel.ARTICLE), at_s=90)
    assert "Still simulating…" in get_text(draw_timeline(scene, *LARGE).canvas)


def test_lines_to_different_times_never_merge():
    for height in range(30, 38):
        rows = get_text(draw_timeline(get_scene("two-models"), 120, height).canvas).splitlines()
        for row in (row for row in rows if set(row) <= set(" │─╯╮┤╰╭├┴┬┼")):
            assert all(len(re.findall("[┬╮╭├┤┼]", line)) <= 1 for line in re.findall("[╰╭├][─┴┬┼]*[╮╯┤]", row)), row


@pytest.mark.parametrize("situation", ["hung-disk", "seven-nodes", "healthy"])
def test_a_simulation_fills_a_tall_screen(situation):
    assert len(get_text(draw_timeline(get_scene(situation), 200, 56).canvas).splitlines()) >= 55


@pytest.mark.slow
def test_a_lesson_gives_the_steps_so_far_most_of_the_axis():
    scene = replace(show(run_demo(1, 13, HostModel.ARTICLE), can_grow=True), in_lesson=True)
    axis = fit_axis_to_incident(scene, 100)
    first, *_, last = scene.runs[0].history.tiles
    assert axis.to_column(last.time_ns) - axis.to_column(first.time_ns) > 40


def list_tile_hotspots(canvas):
    return [hotspot for hotspot in canvas.hotspots if hotspot.region.height > 1]


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_the_dominoes_of_the_article_are_one_row_above_the_measured_chain(size):
    article = run_demo(1, 90, HostModel.ARTICLE)
    hotspots = list_tile_hotspots(draw_timeline(show(run_demo(1), article, at_s=90), *size).canvas)
    top = min(hotspot.region.y for hotspot in hotspots)
    upper = [hotspot.tooltip for hotspot in hotspots if hotspot.region.y == top]
    for tile, tooltip in zip(article.tiles[:7], upper[:7], strict=True):
        assert tooltip.startswith(article.describe(tile))
    assert hotspots[len(upper)].event_id == run_demo(1).tiles[0].event_id


@pytest.mark.slow
def test_the_tile_at_the_cursor_is_always_drawn():
    whole = show(run_demo(5))
    tiles = whole.runs[0].history.tiles
    assert len(tiles) > MAX_MAIN_TILES
    for tile, size in product(tiles, (PHONE, (300, 40))):
        scene = replace(whole, cursor_ns=tile.time_ns, cursor_event_id=tile.event_id)
        event_ids = [hotspot.event_id for hotspot in list_tile_hotspots(draw_timeline(scene, *size).canvas)]
        assert tile.event_id in event_ids
        assert len(event_ids) <= MAX_MAIN_TILES


def test_every_log_case_is_drawn_with_its_tiles():
    cases = sorted(CASES.glob("log-*.txt"))
    assert cases
    for case in cases:
        history = read_files([case])
        canvas = draw_timeline(show(history, at_s=0), *SMALL).canvas
        assert bool(history.tiles) == bool(list_tile_hotspots(canvas)), case.name


def test_without_shades_a_label_leaves_no_gap_in_its_bar():
    canvas = draw_timeline(get_scene("hung-disk"), *LARGE, flat=True).canvas
    y, bar = next((y, bar) for y in range(canvas.height) if (bar := re.search(r"─\d(.*\w.*?)█", canvas.get_text(y))))
    assert {canvas.get_cell(x, y)[1] for x in range(*bar.span(1))} == {Tone.PROBLEM}


@pytest.mark.slow
def test_the_label_of_a_past_problem_does_not_displace_the_healthy_state():
    history = simulate(60, do.RestartService(at=seconds(6), node=1, downtime=seconds(1)))
    lines = get_text(draw_timeline(show(history), *LARGE).canvas).splitlines()
    (lane,) = (line for line in lines if "◂" in line and "pmxcfs" in line)
    after_label = lane.partition(get_row(State.PMXCFS_DOWN).labels[0])[2]
    assert load_table().parts[Part.PMXCFS].healthy_labels[0] in after_label


@pytest.mark.slow
def test_a_shared_lane_shows_the_timers_of_all_its_nodes():
    history = simulate(25, do.FailSwitch(at=seconds(12), duration=seconds(65)), ha=HA)
    deadlines_ns = [history.spans.get_current(node, Part.WATCHDOG).status.deadline_ns for node in HA.nodes]
    assert max(deadlines_ns) - min(deadlines_ns) > SECOND
    lines = get_text(draw_timeline(show(history, can_grow=True), *LARGE).canvas).splitlines()
    timers = " ".join(line for line in lines if "┄" in line)
    for deadline_ns in (min(deadlines_ns), max(deadlines_ns)):
        assert f"{(deadline_ns - history.end_ns) // SECOND} s" in timers


@pytest.mark.slow
def test_the_wait_for_the_first_token_of_a_new_ring_is_plotted():
    power_loss = do.CutPower(at=seconds(3), node=2)
    timeline = simulate(11, power_loss).timeline
    formed_ns = timeline[find_last_event(timeline, "membership_installed")].time_ns
    history = simulate(13, power_loss, do.FailSwitch(at=Duration(formed_ns - 1), duration=seconds(20)))
    assert history.series.token_waits.get_peak(12 * SECOND, 13 * SECOND) > 2 * SECOND


def test_a_piece_of_the_lane_separates_a_past_state_from_the_current_one():
    history = simulate(40, do.RestartService(at=seconds(9), node=1, process="corosync"))
    rows = [row for row in get_text(draw_timeline(show(history), *LARGE).canvas).splitlines() if "was:" in row]
    row = next(row for row in rows if "removed" in row)
    assert re.search("was: removed[^─]*─+ member", row)

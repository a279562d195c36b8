"""The disk table, which shows each disk's longest wait as a bar that races toward the watchdog timeout.

Each disk has one chain, and one track (`lane`) for its bar. During the animated race, all bars grow as `race_ns`
increases. Otherwise, `race_ns` is None, and the bars are drawn at their final lengths.
"""

from math import ceil

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.disks import (
    Verdict,
    format_longest_wait,
    get_disk,
    is_fenced,
    judge_disk,
    measure_bar_ns,
)
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.formatting import format_wait
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, TINT, Blend, Tone
from totemviz.views.drawing.text import choose_label, truncate
from totemviz.views.drawing.wires import IDLE_COLOR

_VERDICT_MARKS = {
    Verdict.GOOD: ("✓", Tone.SUCCESS),
    Verdict.USABLE: ("~", Tone.TEXT),
    Verdict.UNFIT: ("✗", Tone.PROBLEM),
}
_INDENT = len("▶ ")
_NAME_WIDTH = 12
_VERDICT_WIDTH = len("┃ watchdog")
_MIN_WIDTH_WITH_LONG_HEADINGS = 72
_MIN_SPACIOUS_HEIGHT = 26


def draw_disk_race(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw a row for each disk, and an "Add your own disk" row until the user adds one. Return the rows' regions.

    The scale is linear. The watchdog countdown starts up to one HA round before a wait, so its timeout is a zone.
    """
    is_narrow = area.width < _MIN_WIDTH_WITH_LONG_HEADINGS
    is_spacious = area.height >= _MIN_SPACIOUS_HEIGHT
    is_stacked = is_narrow and is_spacious  # On a phone, each lane is below its disk's statistics.
    is_racing = experiment.race_ns is not None
    pitch = 2 if is_spacious else 1
    row_height = 2 if is_stacked else 1
    rate_x = area.x + _NAME_WIDTH + len("4,000")
    speed_x = rate_x + len(" 1,000")
    left = area.x + _INDENT if is_stacked else speed_x + 1
    right = area.right - _VERDICT_WIDTH
    length = max(1, right - left)

    # The headings
    canvas.put(area.x + _INDENT, area.y, "Disk", Tone.FAINT)
    canvas.put_right(rate_x, area.y, "fsyncs/s", Tone.FAINT)
    canvas.put_right(speed_x, area.y, "MB/s", Tone.FAINT)
    if is_narrow:
        canvas.put(right, area.y, "┃ watchdog", Tone.PROBLEM)
    else:
        limit = f"watchdog: {CLIENT_TIMEOUT_S - ROUND_S}–{CLIENT_TIMEOUT_S} s ┃"
        canvas.put(left + 1, area.y, choose_label(["Longest wait", "Wait"], length - len(limit) - 1), Tone.FAINT)
        canvas.put_right(right + 1, area.y, limit, Tone.PROBLEM)

    # The name and statistics of each disk
    row_count = len(experiment.dial.positions) + 1  # The last row is for the user's own disk.
    top = area.y + 1 + pitch - row_height
    rows = [Region(area.x, top + pitch * index, area.width, row_height) for index in range(row_count)]
    chains = [chains_by_model[experiment.chain_index] for chains_by_model in experiment.results]
    disk_rows = rows[: len(chains)]
    for row, chain in zip(disk_rows, chains, strict=False):
        is_selected = chain is experiment.chain and not is_racing
        if is_selected:
            canvas.fill(row, CURSOR_BACKGROUND)
            canvas.put(row.x, row.y, "▶", Tone.DATA)
        tone = Tone.HEAD if is_selected else Tone.TEXT
        canvas.put(row.x + _INDENT, row.y, chain.position.label, tone, bold=is_selected)
        canvas.put_right(rate_x, row.y, f"{get_disk(chain).fsync_per_second:,}", Tone.DIM)
        canvas.put_right(speed_x, row.y, get_disk(chain).write_speed, Tone.DIM)

    # The lanes, which are drawn over the watchdog's zone
    _draw_watchdog_zone(canvas, Region.from_corners(left, area.y + 1, right, disk_rows[-1].bottom))
    for row, chain in zip(disk_rows, chains, strict=False):
        _draw_lane(canvas, Region(left, row.bottom - 1, length, 1), chain, experiment.race_ns)
    has_own_disk = len(chains) >= row_count
    if not has_own_disk and not is_racing:
        canvas.put(area.x, rows[-1].y, "+ Add your own disk", Tone.DATA)
    return rows


def _measure_zone(lane: Region) -> int:
    return lane.width * ROUND_S // CLIENT_TIMEOUT_S


def _draw_watchdog_zone(canvas: Canvas, lanes: Region) -> None:
    width = _measure_zone(lanes)
    canvas.shade(lanes.right - width, lanes.y, width, lanes.height, Blend(Tone.PAGE, Tone.PROBLEM, TINT))
    for y in lanes.line_range:
        canvas.put(lanes.right, y, "┃", Tone.PROBLEM)


def _draw_lane(canvas: Canvas, lane: Region, chain: Chain, race_ns: int | None) -> None:
    """Draw a disk's longest wait and its duration. When the wait is over, draw the verdict after the lane."""
    bar_ns = measure_bar_ns(chain)
    verdict = judge_disk(chain)
    canvas.put(lane.x, lane.y, "┄" * lane.width, IDLE_COLOR)
    if race_ns is not None and race_ns < max(bar_ns, 1):  # Even an empty bar has no result before the start.
        if race_ns > 0:
            _draw_bar(canvas, lane, race_ns, format_wait(race_ns), Tone.DATA)
    elif verdict is None:
        canvas.put(lane.x, lane.y, truncate(" simulating… ", lane.width), Tone.FAINT)
    elif is_fenced(chain):
        x = canvas.put(lane.x, lane.y, "▆" * (lane.width + 1), Tone.PROBLEM)
        canvas.put_chip(x, lane.y, "fenced", Tone.PROBLEM)
    else:
        mark, tone = _VERDICT_MARKS[verdict]
        _draw_bar(canvas, lane, bar_ns, format_longest_wait(chain), tone)
        x = lane.right + len("┃ ")
        canvas.put(x, lane.y, choose_label([f"{mark} {verdict}", mark], canvas.width - x), tone)


def _draw_bar(canvas: Canvas, lane: Region, duration_ns: int, label: str, tone: Tone) -> None:
    """Draw a bar and its label. If the label would overlap the watchdog zone, draw it inside the bar if it fits."""
    share = duration_ns / (CLIENT_TIMEOUT_S * SECOND)
    x = canvas.put(lane.x, lane.y, "▆" * ceil(lane.width * share), tone)
    padded = f" {label} "
    reaches_zone = x + len(padded) > lane.right - _measure_zone(lane)
    fits_inside = x - lane.x >= len(padded)
    if reaches_zone and fits_inside:
        canvas.put_chip(x - len(padded), lane.y, label, tone)
    else:
        canvas.put(x, lane.y, padded[: lane.right - x], Tone.TEXT)

"""Draws a checkup: the cluster, the changes that helped, a row for each situation, and the selected row's details.

Text is wrapped, and a paragraph that doesn't fit is left out, so no sentence is ever cut off.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from totemviz.formatting import join_with_and
from totemviz.session.checkup import text
from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.checkup import Attempt, Checkup
from totemviz.session.checkup.findings import Reach
from totemviz.session.checkup.report import iter_warnings, list_disks
from totemviz.session.cluster_facts import list_all_facts
from totemviz.views.checkup.cards import CARD_HEIGHT, can_draw_cards, draw_cards
from totemviz.views.checkup.tones import REACH_TONES, choose_tone
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line, Span, join_columns, measure_line, wrap_text

_MAX_WIDTH = 104
_TITLE_WIDTH = 29
_MIN_RESULT_WIDTH = 36
_MIN_TABLE_HEIGHT = 6
_MIN_DETAILS_HEIGHT = 4
_ROOMY_DETAILS_HEIGHT = 7
_CARDS_Y = 2
_MAX_WRAPPED_LINES = 1_000


class CheckupPicture(NamedTuple):
    """A drawn checkup, and the row of the checkup that each line of the `canvas` belongs to."""

    canvas: Canvas
    rows_by_y: dict[int, Row]


class _TableLine(NamedTuple):
    """A line of the table. A heading has no row."""

    line: Line
    row: Row | None = None


def draw_checkup(
    checkup: Checkup, selected: Row, size: tuple[int, int], *, status: str, hint: str, flat: bool = False
) -> CheckupPicture:
    """Draw a checkup.

    Args:
        checkup: The checkup, which can be unfinished.
        selected: The row whose details are shown.
        size: The width and the height in cells.
        status: What the checkup is doing, or "" if it has finished.
        hint: The sentence that replaces the assumptions if they don't fit.
        flat: See `Canvas`.
    """
    canvas = Canvas(*size, flat=flat)
    margin = max(1, (canvas.width - _MAX_WIDTH) // 2)
    width = canvas.width - 2 * margin
    caveats = _wrap_all(((line, Tone.FAINT) for line in text.list_caveats(checkup).describe()), width)
    short_caveats = _wrap(hint, Tone.FAINT, width)
    # The first arrangement that leaves room for the details is used.
    for is_roomy, bottom in ((True, caveats), (True, short_caveats), (False, caveats), (False, short_caveats)):
        has_cards = is_roomy and can_draw_cards(checkup, width)
        top = _build_header(checkup, status, width, is_roomy=is_roomy, has_cards=has_cards)
        table = _build_table(checkup, selected, width, is_roomy=is_roomy)
        if len(top) + len(table) + _ROOMY_DETAILS_HEIGHT + len(bottom) <= canvas.height:
            break
    if len(top) + _MIN_TABLE_HEIGHT + len(bottom) > canvas.height:  # The report has everything that is left out.
        top = _wrap(status or text.describe_headline(checkup), Tone.HEAD, width)
    free_height = canvas.height - len(top) - len(bottom)
    table = _scroll(table, selected, free_height)

    if has_cards:
        draw_cards(canvas, Region(margin, _CARDS_Y, width, CARD_HEIGHT), checkup, selected)
    for y, line in (*enumerate(top), *enumerate(bottom, canvas.height - len(bottom))):
        canvas.put_line(margin, y, line)
    for y, (line, row) in enumerate(table, len(top)):
        if row is selected:
            canvas.fill(Region(margin, y, width, 1), Tone.BLOCK)
        canvas.put_line(margin, y, line)
    gap = int(free_height - len(table) > _MIN_DETAILS_HEIGHT)
    details = Region(margin, len(top) + len(table) + gap, width, free_height - len(table) - gap)
    _draw_details(canvas, details, checkup, selected)
    return CheckupPicture(canvas, {y: row for y, (_, row) in enumerate(table, len(top)) if row is not None})


def _wrap(paragraph: str, tone: Tone, width: int) -> list[Line]:
    return [[(line, tone)] for line in wrap_text(paragraph, width, _MAX_WRAPPED_LINES)] if paragraph else []


def _wrap_all(paragraphs: Iterable[Span], width: int) -> list[Line]:
    return [line for paragraph, tone in paragraphs for line in _wrap(paragraph, tone, width)]


def _flow(spans: Sequence[Span], width: int, separator: str = " ") -> list[Line]:
    """Put as many spans into each line as fit. A span that is wider than a line is wrapped, ideally at a comma."""
    lines: list[Line] = []
    for span in spans:
        if lines and measure_line([*lines[-1], (separator, Tone.FAINT), span]) <= width:
            lines[-1] += [(separator, Tone.FAINT), span]
        else:
            phrase, tone = span
            start, comma, rest = phrase.rpartition(", ")
            is_split = comma and measure_line([span]) > width
            lines += _wrap_all([(f"{start},", tone), (rest, tone)] if is_split else [span], width)
    return lines


# The cluster and the changes that helped


def _build_header(checkup: Checkup, status: str, width: int, *, is_roomy: bool, has_cards: bool) -> list[Line]:
    facts = [(fact, Tone.TEXT) for fact in list_all_facts(checkup.simulated_cluster)]
    disks = [(disk, Tone.DIM) for disk in list_disks(checkup)]
    has_disks = is_roomy or checkup.previous_cluster is None  # The differences name any disk that has changed.
    gap: list[Line] = [[]] if is_roomy else []
    return [
        *_flow([("Checkup", Tone.HEAD), *facts], width, " · "),
        *(gap * (1 + CARD_HEIGHT) if has_cards else _flow(disks if has_disks else [], width, " · ")),
        *(_wrap(text.describe_differences(checkup), Tone.MEMBERSHIP, width) or [[]]),
        *_wrap(text.describe_effect(checkup), Tone.MEMBERSHIP, width),
        *(gap if checkup.previous_cluster else []),
        *_wrap(text.describe_headline(checkup), Tone.HEAD, width),
        *gap,
        *_build_remedies(checkup, status, width, is_roomy=is_roomy),
        [],
    ]


def _build_remedies(checkup: Checkup, status: str, width: int, *, is_roomy: bool) -> list[Line]:
    """Return the changes that helped. Until all have been tried, their order isn't known, so show the status."""
    if status:
        return _wrap(status, Tone.TOKEN, width)
    lines = _wrap_all(((warning, Tone.TOKEN) for warning in iter_warnings(checkup)), width)
    remedies = checkup.rank_remedies()
    if not remedies:
        return lines + _wrap(text.describe_lack_of_remedies(checkup), Tone.DIM, width)
    first, *others = (remedy.change for remedy in remedies)
    if not is_roomy:
        label = "Helped most:" if checkup.previous_cluster is None else "Next:"
        lines += _flow([(label, Tone.DIM), (f"{text.describe_change(checkup, first)}.", Tone.SUCCESS)], width)
        if others and checkup.previous_cluster is None:  # A comparison needs the room for its table.
            names = join_with_and(text.name_change(checkup, other) for other in others)
            lines += _flow([("Also helped:", Tone.DIM), (f"{names}.", Tone.TEXT)], width)
        return lines
    lines.append([(text.get_remedies_heading(checkup), Tone.DIM)])
    for number, change in enumerate([first, *others], 1):
        tone = Tone.SUCCESS if change is first else Tone.TEXT
        lines += _wrap(f"{number}. {text.describe_change(checkup, change)}", tone, width)
    return lines


# The table


def _build_table(checkup: Checkup, selected: Row, width: int, *, is_roomy: bool) -> list[_TableLine]:
    table: list[_TableLine] = []
    for reach, rows in groupby(checkup.rank_rows(), text.get_reach):
        if table and is_roomy:
            table.append(_TableLine([]))
        table.append(_TableLine([(text.REACH_HEADINGS[reach], REACH_TONES[reach])]))
        for row in rows:
            table += (_TableLine(line, row) for line in _build_row(checkup, row, width, is_selected=row is selected))
    names = {row.situation.name for row in checkup.rows}
    if gone := [f"“{row.situation.title}”" for name, row in checkup.previous_rows.items() if name not in names]:
        table += map(_TableLine, _wrap(f"Not simulated for this cluster: {join_with_and(gone)}", Tone.FAINT, width))
    return table


def _build_row(checkup: Checkup, row: Row, width: int, *, is_selected: bool) -> list[Line]:
    title = [(f"▸ {row.situation.title}", Tone.HEAD) if is_selected else (f"  {row.situation.title}", Tone.TEXT)]
    result = text.describe_result(row)
    before = text.describe_previous_result(checkup, row)
    tone = Tone.TEXT if text.get_reach(row) is Reach.EXPECTED else choose_tone(row)
    spans = [(result, tone)]
    if before and before != result:
        spans = [(before, Tone.FAINT), (f"→ {result}", tone)]
    elif before and row.worst is not None and len(f"{result} (same)") <= width - _TITLE_WIDTH:
        spans.append(("(same)", Tone.FAINT))
    if width >= _TITLE_WIDTH + _MIN_RESULT_WIDTH:
        return join_columns([title], _flow(spans, width - _TITLE_WIDTH), _TITLE_WIDTH)
    return [title, *join_columns([], _flow(spans, width - 4), 4)]


def _scroll(table: list[_TableLine], selected: Row, height: int) -> list[_TableLine]:
    """Return the whole rows around the selected one that fit in `height` lines, with a mark if there are more."""
    if len(table) <= height:
        return table
    blocks = [list(lines) for _, lines in groupby(table, lambda line: line.row)]
    last = next(index for index, block in enumerate(blocks) if block[0].row is selected)
    first = 0
    while first < last and sum(map(len, blocks[first : last + 1])) >= height:
        first += 1
    shown: list[_TableLine] = []
    for block in blocks[first:]:
        if shown and len(shown) + len(block) >= height:
            return [*shown, _TableLine([("  ↓ more", Tone.FAINT)])]
        shown += block
    return [_TableLine([("  ↑ more", Tone.FAINT)]), *shown]


# The details


def _draw_details(canvas: Canvas, area: Region, checkup: Checkup, row: Row) -> None:
    lines: list[Line] = []
    for paragraph in _iter_details(checkup, row, area.width - 2):
        if len(lines) + len(paragraph) > area.height:
            break
        lines += paragraph
    canvas.fill(area._replace(height=len(lines)), Tone.BOX)
    for y, line in enumerate(lines, area.y):
        canvas.put_line(area.x + 1, y, line)


def _iter_details(checkup: Checkup, row: Row, width: int) -> Iterator[list[Line]]:
    """Yield the lines of each paragraph about a row, beginning with the most important one."""
    yield _wrap(text.describe_story(row), Tone.TEXT, width)
    for attempt in checkup.list_attempts(row):
        change = text.describe_change(checkup, attempt.change)
        tone = _choose_attempt_tone(attempt)
        yield _flow([(change, Tone.TEXT), (f"→ {text.describe_attempt(attempt)}", tone)], width)
    yield _wrap(text.describe_open_risk(row), Tone.DIM, width)
    yield _wrap(text.describe_other_disks(row), Tone.DIM, width)
    if row.worst is not None:
        yield _wrap(row.worst.worst_run.summary, Tone.DIM, width)


def _choose_attempt_tone(attempt: Attempt) -> Tone:
    if not attempt.has_helped:
        return Tone.DIM
    return Tone.TOKEN if text.get_reach(attempt.after) is Reach.SPREADS else Tone.SUCCESS

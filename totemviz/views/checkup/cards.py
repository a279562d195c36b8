"""Draws a card for each node, with its disk and what happened to it in the selected situation."""

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.checkup.findings import Harm
from totemviz.session.cluster_facts import describe_disks
from totemviz.views.checkup.tones import choose_tone
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import Span

CARD_HEIGHT = 3

_MAX_CARD_WIDTH = 34
_PADDING = 1
_LABELS = {
    Harm.HANG: "/etc/pve hangs",
    Harm.TOKEN_WAIT: "/etc/pve hangs",
    Harm.OFFLINE: "offline",
    Harm.NO_QUORUM: "no quorum",
    Harm.CLOSE_CALL: "nearly fenced",
    Harm.FENCED: "fenced",
    Harm.BROKEN_GUARANTEE: "inconsistent",
}


def can_draw_cards(checkup: Checkup, width: int) -> bool:
    """Return whether all cards fit side by side in `width` cells."""
    disks = describe_disks(checkup.simulated_cluster)
    text_width = max(map(cell_len, (*disks, *disks.values(), *_LABELS.values())))
    return text_width + 2 * _PADDING < _measure_pitch(len(disks), width)


def _measure_pitch(count: int, width: int) -> int:
    return min((width + 1) // count, _MAX_CARD_WIDTH + 1)


def draw_cards(canvas: Canvas, area: Region, checkup: Checkup, row: Row) -> None:
    """Draw the cards from left to right, with a gap of one cell."""
    disks = describe_disks(checkup.simulated_cluster)
    pitch = _measure_pitch(len(disks), area.width)
    for index, (name, disk) in enumerate(disks.items()):
        card = area._replace(x=area.x + index * pitch, width=pitch - 1)
        label, tone = _describe_fate(row, name)
        canvas.fill(card, Blend(Tone.BOX, tone, TINT) if label else Tone.BOX)
        for y, span in enumerate([(name, Tone.HEAD), (disk, Tone.DIM), (label, tone)], card.y):
            canvas.put_line(card.x + _PADDING, y, [span])


def _describe_fate(row: Row, name: str) -> Span:
    """Return the label for a node that suffered the worst harm of a row or was offline, and otherwise ""."""
    check = row.worst
    if check is not None and name in check.finding.nodes:
        return _LABELS[check.finding.harm], choose_tone(row)
    if check is not None and name in check.worst_run.states_s.get(State.OFF, {}):
        return _LABELS[Harm.OFFLINE], Tone.DATA
    return "", Tone.DIM

"""The rows of config.db: the page cache, the fsync line, the disk, and the write-ahead log.

A power failure erases everything above the fsync line, and a reboot restores what is below it. These rows are indented,
because a call doesn't pass through them on its way between a client and pmxcfs.
"""

from __future__ import annotations

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import BRANCH_INDENT, Card, CardRow, Column, Space
from totemviz.views.cluster.rows.value import draw_value, measure_values
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_fitting_wording

CHECKPOINT_BYTES = 32 + 1000 * (24 + 4096)
"""The size of a write-ahead log with 1,000 pages, at which SQLite checkpoints (`SQLITE_DEFAULT_WAL_AUTOCHECKPOINT`)."""

_DISK_BACKGROUND = Blend(Tone.BLOCK, Tone.TEXT, 0.08)


def _draw_place(card: Card, names: tuple[str, ...], value: Label, tone: Tone, background: Paint) -> None:
    """Draw a storage location, such as the page cache, and its value.

    `names` contains the glossary term, followed by the alternative wordings of the location's name.
    """
    card.put_rail()
    line = Region(card.x + BRANCH_INDENT, card.y, card.width - BRANCH_INDENT, 1)
    card.canvas.fill(line, background)
    room = line.width - (measure_values(card) if value else 0)
    margin = int(room > len("cache"))
    card.canvas.put(
        line.x + margin, line.y, choose_fitting_wording(room - margin, *names[1:]), tone, bold=tone is Tone.PROBLEM
    )
    card.canvas.explain(line.x, line.y, line.width, names[0])
    if value:
        draw_value(card, value)


def _draw_cache(card: Card) -> None:
    names = "page cache", "page cache", "cache"
    _draw_place(card, names, card.node.values.cache, Tone.DIM, card.choose_background(NO_LABEL))


def _choose_line_label(node: NodeScene) -> Label:
    """Return the label for the fsync line. A blocked call normally takes priority over the state of the disk."""
    fault, _, call = node.disk
    is_call_urgent = call.tone is Tone.PROBLEM and not fault.is_highlight
    return call if is_call_urgent or call.is_highlight else fault or call


def _draw_line(card: Card) -> None:
    card.put_rail()
    label = _choose_line_label(card.node)
    x = card.x + BRANCH_INDENT
    width = card.width - BRANCH_INDENT
    is_blocked = label.tone is Tone.PROBLEM
    card.canvas.put(x, card.y, ("━" if is_blocked else "─") * width, Tone.PROBLEM if is_blocked else Tone.FAINT)
    card.canvas.explain(x, card.y, width, "fsync")
    if not label:
        return
    card.has_highlight |= label.is_highlight
    text = label.fit(width - 2)
    start = x + (width - len(text) - 2) // 2
    if label.solid:
        card.canvas.put_chip(start, card.y, text, label.tone)
    else:
        card.canvas.put(start, card.y, f" {text} ", label.tone, bold=is_blocked)
    card.canvas.hotspots.append(label._replace(term="fsync").create_hotspot(Region(start, card.y, len(text) + 2, 1)))


def _draw_disk(card: Card) -> None:
    fault, disk_type, _ = card.node.disk
    names = "disk", *filter(None, disk_type.wordings), "disk"
    if fault.tone is Tone.PROBLEM:
        _draw_place(card, names, card.node.values.disk, Tone.PROBLEM, Blend(Tone.PAGE, Tone.PROBLEM, TINT))
    else:
        _draw_place(card, names, card.node.values.disk, Tone.TEXT, _DISK_BACKGROUND)


def _draw_log(card: Card) -> None:
    """Draw the write-ahead log as a gauge. Below it, draw the main database file, which checkpoints write to."""
    card.put_rail()
    node = card.scene.state.nodes[card.node.nodeid]
    if node.is_powered_off:
        return
    x = card.x + BRANCH_INDENT + 1
    start = card.canvas.put(x, card.y, "log ", Tone.DIM)
    card.canvas.put_bar(start, card.y, card.right - start - 1, node.wal_bytes / CHECKPOINT_BYTES, Tone.DATA)
    card.canvas.explain(x, card.y, card.right - x, "write-ahead log")
    end = card.canvas.put(x, card.y + 1, "main file ", Tone.DIM)
    if not node.last_wrote_wal:
        text = choose_fitting_wording(card.right - end - 2, "▼ checkpoint copies the log", "▼ checkpoint", "▼ copy")
        card.canvas.put_chip(end, card.y + 1, text, Tone.DATA)
    card.canvas.explain(x, card.y + 1, card.right - x, "checkpoint")


def _summarize_cache(_scene: ClusterScene, node: NodeScene) -> Label:
    return NO_LABEL if node.is_offline else node.values.cache


def _summarize_disk(_scene: ClusterScene, node: NodeScene) -> Label:
    return node.disk.state or node.values.disk


CACHE = CardRow(
    {Layer.DISK, Layer.FILE},
    [Space(2)],
    _draw_cache,
    Column("cache", 10, 3, _summarize_cache, "page cache"),
)
LINE = CardRow({Layer.DISK}, [Space(0)], _draw_line)
DISK = CardRow({Layer.DISK}, [Space(0)], _draw_disk, Column("disk", 10, 2, _summarize_disk))
LOG = CardRow({Layer.WAL}, [Space(1, 2)], _draw_log)

"""The rows on the path of a write: the client, FUSE, pmxcfs, the disk with its write-ahead log, and CPG.

The disk is a side branch of pmxcfs, because a change doesn't pass through it on its way to corosync.
"""

from __future__ import annotations

from rich.cells import cell_len

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import FULL_CARD_WIDTH, Card, CardRow, Column, Space
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import choose_label

CHECKPOINT_BYTES = 32 + 1000 * (24 + 4096)
"""The size of a write-ahead log with 1,000 pages, at which SQLite checkpoints (`SQLITE_DEFAULT_WAL_AUTOCHECKPOINT`)."""
DEFAULT_DISK = "nvme"


def _name_stop(card: Card, name: str) -> Label:
    """Return the label for an idle component on the write path. By default, only the client's node shows it."""
    write = card.scene.write
    is_writer = write is None or write.node == card.node.nodeid
    is_named = Layer.NAMES in card.scene.layers or (is_writer and {Layer.CLIENT, Layer.FUSE} <= card.scene.layers)
    return create_label("idle", Tone.FAINT, name) if is_named and not card.node.is_offline else NO_LABEL


def _draw_client(card: Card) -> None:
    state, content, _ = card.node.client
    write = card.scene.write
    is_save = write is not None and any(map(write.uses_temporary_file, write.changes))
    room = card.width - len(" client ") - 1
    text = choose_label(content.wordings, room - len(state.wordings[-1]) - 3)
    if text:
        state = state.narrow_to(room - cell_len(text) - 3)
    free = card.put_header("web UI" if is_save else "client", state, term="client")
    if text and state.solid:
        card.canvas.put(free.start + 1, card.y, text, Tone.INK, bold=True)
    elif text:
        tone = card.scene.get_sender_tone(card.node.nodeid)
        card.canvas.put(free.start, card.y, f" {text} ", Tone.HEAD, Blend(Tone.BLOCK, tone, 0.25))


def _draw_fuse(card: Card) -> None:
    card.put_connector(card.node.fuse or _name_stop(card, "│ FUSE"), "FUSE")


def _draw_header(card: Card) -> None:
    state = card.node.pmxcfs.state or _name_stop(card, "memdb")
    if state.kind == "applies" and not card.scene.shows_ring:  # The first lesson hasn't introduced memdb.
        state = NO_LABEL
    free = card.put_header("pmxcfs", state)
    if card.scene.watched and card.node.value:
        name = choose_label([card.scene.watched.file_name], len(free))
        card.canvas.put(free.start, card.y, name, Tone.INK if state.solid else Tone.DIM)
    if state.kind in ("idle", "applies"):
        card.canvas.explain(free.stop, card.y, card.right - free.stop, "memdb")


def _begin_branch(card: Card) -> int:
    """Draw the line that passes the disk on its way to corosync, and return the indent of the disk."""
    for y in range(card.y, card.y + card.height):
        card.canvas.put(card.x + 2, y, "" if card.node.is_offline else "│", Tone.LINE)
    return 7 if card.frame.width >= FULL_CARD_WIDTH else 4


def _is_disk_of_interest(card: Card) -> bool:
    is_unusual = card.scene.state.nodes[card.node.nodeid].disk != DEFAULT_DISK
    is_taught = card.scene.is_lesson and Layer.WAL in card.scene.layers and Layer.GUESTS not in card.scene.layers
    return is_taught or is_unusual or card.node.disk.state.tone is Tone.PROBLEM


def _draw_arrow_to_disk(card: Card, indent: int, line: int) -> None:
    """Draw the side branch, which is an arrow while pmxcfs writes to the disk or waits for it."""
    database = card.node.disk.detail
    use = card.node.pmxcfs.detail or (database if database.solid else NO_LABEL)
    branch = ("┗━▶" if use else "╰──")[: indent - 3]
    if not card.node.is_offline:
        card.canvas.put(card.x + indent - len(branch), card.y + line, branch, use.tone if use else Tone.LINE)


def _draw_disk_header(card: Card, state: Label, indent: int) -> None:
    disk_type = card.node.disk.content
    names = disk_type.add_prefix("disk: ").wordings + disk_type.wordings if _is_disk_of_interest(card) else ()
    name = choose_label(names, card.width - indent - len(state.wordings[-1]) - 2)
    card.put_header(name or "disk", state, indent=indent, term="disk")


def _draw_disk(card: Card) -> None:
    status, _, database = card.node.disk
    indent = _begin_branch(card)
    shows_file = Layer.FILE in card.scene.layers
    # A write that stays in the page cache reaches config.db, but not the disk.
    is_cached = shows_file and database.kind == "cached" and not card.node.pmxcfs.detail
    _draw_arrow_to_disk(card, indent, card.height - 1 if is_cached else 0)
    if card.height == 1:
        if database.is_highlight:
            card.put_line(database, status, "fsync", indent=indent)
        elif shows_file and not status and not _is_disk_of_interest(card):
            card.put_header("config.db", database, indent=indent)
        else:
            _draw_disk_header(card, status or database, indent)
        return
    _draw_disk_header(card, status, indent)
    if shows_file:
        card.put_header("config.db", database, indent=indent, line=1)
    else:
        card.put_line(database, status, "fsync", line=1, indent=indent)


def _draw_log(card: Card) -> None:
    """Draw the write-ahead log as a gauge that ends at the fsync of a checkpoint."""
    indent = _begin_branch(card)
    if card.node.is_offline or not _is_disk_of_interest(card):
        return
    state = card.scene.state
    status = card.node.disk.state
    if state.run is not None and state.run.host_model == "article":
        caption = create_label("log", Tone.DIM, "fsync after every change", "fsync each time", "always fsync")
        card.put_line(caption, status, "article model", indent=indent)
        return
    share = state.nodes[card.node.nodeid].wal_bytes / CHECKPOINT_BYTES
    is_checkpoint = share >= 1 and card.node.disk.detail.kind == "fsync"
    percent = f"{int(100 * min(1, share))}%"
    wordings = (
        ["log is full: checkpoint", "checkpoint"] if is_checkpoint else [f"write-ahead log {percent}", f"log {percent}"]
    )
    card.put_line(create_label("log", Tone.DIM, *wordings), status, "write-ahead log", indent=indent)
    card.put_line(NO_LABEL, status, "checkpoint", line=1, indent=indent)
    end = card.right - len(" fsync ")
    card.canvas.put_bar(card.x + indent + 1, card.y + 1, end - card.x - indent - 1, share, Tone.DATA)
    if is_checkpoint:
        card.canvas.put_chip(end, card.y + 1, "fsync", Tone.DATA)
    else:
        card.canvas.put(end, card.y + 1, "▸fsync", Tone.FAINT)


def _summarize_disk(_scene: ClusterScene, node: NodeScene) -> Label:
    return node.disk.state or node.disk.detail


def _draw_cpg(card: Card) -> None:
    card.put_connector(card.node.cpg or _name_stop(card, "│ CPG"), "CPG")


CLIENT = CardRow({Layer.CLIENT}, [Space(0)], _draw_client)
FUSE = CardRow({Layer.FUSE}, [Space(2)], _draw_fuse)
HEADER = CardRow({Layer.PMXCFS}, [Space(0)], _draw_header, Column("pmxcfs", 10, 4, lambda _, node: node.pmxcfs.state))
DISK = CardRow({Layer.DISK}, [Space(0), Space(6)], _draw_disk, Column("disk", 10, 5, _summarize_disk))
LOG = CardRow({Layer.WAL}, [Space(2, 2)], _draw_log)
CPG = CardRow({Layer.PMXCFS, Layer.COROSYNC}, [Space(2)], _draw_cpg)

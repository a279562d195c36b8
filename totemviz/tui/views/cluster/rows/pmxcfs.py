"""The rows on the path of a write: the client, FUSE, pmxcfs, the disk, and CPG.

The disk is a side branch of pmxcfs, because a change doesn't pass through it on its way to corosync.
"""

from __future__ import annotations

from rich.cells import cell_len

from totemviz.tui.drawing.palette import HUES, Blend, Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.cluster.parts import FULL_CARD_WIDTH, Card, CardRow, Column, Space
from totemviz.tui.views.cluster.revealable_layers import HA_LAYERS, Layer
from totemviz.tui.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene


def _teaches_writes(scene: ClusterScene) -> bool:
    """Return whether a lesson follows a write, so that its text talks about each stop on the way."""
    return scene.explains_layers and Layer.CLIENT in scene.layers and not scene.layers & HA_LAYERS


def _measure_client(scene: ClusterScene, _width: int) -> list[Space]:
    if Layer.CLIENT not in scene.layers:
        return []
    is_used = any(node.client.state for node in scene.nodes.values())
    return [Space(0 if not scene.layers & HA_LAYERS else 1 if is_used else 4)]


def _draw_client(card: Card) -> None:
    canvas, (state, content, _) = card.canvas, card.node.client
    room = card.width - len(" client ") - 1
    if state.tone is Tone.PROBLEM and not choose_label(state.wordings[:1], room - len(content.wordings[-1]) - 3):
        content = NO_LABEL  # The error message matters more.
    text = choose_label(content.wordings, room - len(state.wordings[-1]) - 3)
    free = card.put_header("client", state.narrow_to(room - cell_len(text) - 3) if text else state)
    if text and state.solid:
        canvas.put(free.start + 1, card.y, text, Tone.INK, bold=True)
    elif text:
        tone = card.scene.get_sender_tone(card.node.nodeid)
        canvas.put(free.start, card.y, f" {text} ", Tone.HEAD, Blend(Tone.BLOCK, tone, 0.25))


def _measure_fuse(scene: ClusterScene, _width: int) -> list[Space]:
    has_lock = Layer.LOCK in scene.layers and scene.expands_ha
    if Layer.CLIENT not in scene.layers and not has_lock:
        return []
    is_needed = (has_lock and scene.explains_ha) or scene.names_write_path
    return [Space(1 if _teaches_writes(scene) else 2 if is_needed else 4)]


def _name_if_useful(scene: ClusterScene, connector: Label) -> Label:
    """Reduce an idle connector to a plain line, unless a write or a lesson calls for its name."""
    is_plain = connector.tone is Tone.FAINT and connector and not scene.names_write_path
    return connector._replace(wordings=("│",), tone=Tone.LINE) if is_plain else connector


def _draw_fuse(card: Card) -> None:
    if Layer.PMXCFS in card.scene.layers or card.node.fuse.tone is Tone.PROBLEM:
        card.put_connector(_name_if_useful(card.scene, card.node.fuse), "FUSE")


def _draw_header(card: Card) -> None:
    scene, (state, memdb, _) = card.scene, card.node.pmxcfs
    name = scene.watched.file_name if scene.watched and card.node.value else ""
    names = [name]
    if not scene.shows_ring:
        card.canvas.put(card.put_header("pmxcfs", NO_LABEL).start, card.y, name, Tone.DIM)
        return
    if state.kind == "pmxcfs_applies":  # The version changes at this moment, so it has to stay visible.
        state = state._replace(wordings=memdb.wordings)
    elif name and state.kind == "unrecorded":  # The value can't be understood without the name of its file.
        state = state._replace(wordings=state.wordings[-1:])
    elif not state and memdb.kind == "memdb_version":
        has_room = len(f" pmxcfs {name} {memdb.wordings[0]} ") <= card.width
        state = (
            memdb
            if scene.explains_layers or (scene.names_write_path and has_room)
            else memdb._replace(wordings=memdb.wordings[-1:])
        )
        # Without its extension, a name such as `corosync` wouldn't look like a file name.
        stem = name.partition(".")[0]
        short_name = f"{stem}…" if stem.isdigit() else min(name, f"{name[:4]}…{name[-5:]}", key=len)
        is_crowded = len(f" pmxcfs {short_name} ") <= card.width < len(f" pmxcfs {name} {state.wordings[-1]} ")
        if name and is_crowded and len(scene.nodes) > 3:
            # The value can't be understood without its file, but it can without the version.
            state, names = NO_LABEL, [name, short_name]
    free = card.put_header("pmxcfs", state)
    card.canvas.put(free.start, card.y, choose_label(names, len(free)), Tone.INK if state.solid else Tone.DIM)
    if "memdb" in state.wordings[0]:
        card.canvas.explain(free.stop, card.y, card.right - free.stop, "memdb")


def _summarize_pmxcfs(_scene: ClusterScene, node: NodeScene) -> Label:
    state, memdb, detail = node.pmxcfs
    if state or memdb.kind != "memdb_version":
        return state or detail
    return memdb._replace(tone=Tone.FAINT, wordings=memdb.wordings[-1:])


def _measure_disk(scene: ClusterScene, _width: int) -> list[Space]:
    if Layer.DISK not in scene.layers:
        return []
    if not scene.shows_disks:
        # If there is room, keep it free, so that the ring doesn't move when a write begins.
        return [Space(9, 2)] if scene.state.is_simulated else []
    return [Space(0), Space(2 if scene.is_lesson and not scene.layers & HA_LAYERS else 4)]


def _draw_disk(card: Card) -> None:
    canvas, node, (state, database, durability) = card.canvas, card.node, card.node.disk
    for line in range(0 if node.is_offline else card.height):
        canvas.put(card.x + 2, card.y + line, "│", Tone.FAINT if card.scene.names_write_path else Tone.LINE)
    if not card.scene.shows_disks or (node.is_offline and state.tone is not Tone.PROBLEM):
        return
    is_wide = card.frame.width >= FULL_CARD_WIDTH
    indent = 8 if is_wide else 5 if card.width > 21 else 4
    branch = node.storage.fit(3 if is_wide else 1)
    canvas.put(card.x + indent - len(branch), card.y, branch, node.storage.tone)
    is_quiet = state.kind in ("disk_type", "")
    if card.height > 1:
        if is_wide and state.tone is not Tone.PROBLEM:
            state = state.narrow_to(card.width - indent - len(" disk config.db  "))
        names_file = is_quiet and not is_wide and card.scene.write and card.width - indent >= len(" disk config.db ")
        free = card.put_header("disk", database if names_file else state, indent)
        if is_wide:
            canvas.put(
                free.start, card.y, choose_label(database.wordings, len(free)), Tone.INK if state.solid else Tone.DIM
            )
        card.put_line(durability, state, "page cache", line=1, indent=indent)
    else:
        has_room = card.width - indent >= len(" config.db ○ RAM ")
        names_file = has_room and card.scene.write and not card.scene.is_lesson and state.tone is not Tone.PROBLEM
        name = database.wordings[-1] if names_file else "disk"
        # Next to the name of the file, the type of the disk would seem to say that the changes are stored there.
        shows_durability = is_quiet and (names_file or durability.tone is not Tone.FAINT)
        card.put_header(name, durability if shows_durability else state, indent)


def _summarize_disk(scene: ClusterScene, node: NodeScene) -> Label:
    is_active = node.disk.state.tone in HUES
    return (node.disk.state or node.disk.detail) if scene.shows_disks or is_active else NO_LABEL


def _measure_cpg(scene: ClusterScene, _width: int) -> list[Space]:
    if not scene.layers >= {Layer.PMXCFS, Layer.COROSYNC}:
        return []
    return [Space(1 if _teaches_writes(scene) else 2 if scene.names_write_path else 4)]


CLIENT = CardRow(_measure_client, _draw_client)
FUSE = CardRow(_measure_fuse, _draw_fuse)
HEADER = CardRow(
    lambda scene, _: [Space(0)] if Layer.PMXCFS in scene.layers else [],
    _draw_header,
    Column("pmxcfs", 10, 4, _summarize_pmxcfs),
)
DISK = CardRow(_measure_disk, _draw_disk, Column("disk", 8, 5, _summarize_disk))
CPG = CardRow(_measure_cpg, lambda card: card.put_connector(_name_if_useful(card.scene, card.node.cpg), "CPG"))

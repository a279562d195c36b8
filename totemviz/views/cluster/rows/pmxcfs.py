"""The rows on the path of a write: the client, FUSE, pmxcfs with its value, and CPG."""

from __future__ import annotations

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import BRANCH_INDENT, Card, CardRow, Column, Space
from totemviz.views.cluster.rows.high_availability import draw_lock, is_client_active
from totemviz.views.cluster.rows.storage import LOG
from totemviz.views.cluster.rows.value import draw_comparison, draw_value, measure_values
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label


def _name_part(card: Card, name: str) -> Label:
    """Return a label with the name of an idle part, or `NO_LABEL` if names are hidden or the node is offline."""
    is_named = Layer.NAMES in card.scene.layers and not card.node.is_offline
    return create_label("idle", Tone.FAINT, name) if is_named else NO_LABEL


def _draw_client(card: Card) -> None:
    """Draw the client. The HA lock shares this row, because HA is another program that writes to /etc/pve."""
    state, content, _ = card.node.client
    if Layer.LOCK in card.scene.layers and card.node.lock and not is_client_active(card):
        draw_lock(card)
        return
    if not (state or card.scene.is_lesson):
        return
    write = card.scene.write
    is_save = write is not None and any(map(write.uses_temporary_file, write.changes))
    room = card.width - len(" client ") - 1
    text = choose_label(content.wordings, room - len(state.wordings[-1]) - 1)
    if text:
        state = state.narrow_to(room - cell_len(text) - 1)
    free = card.put_header("web UI" if is_save else "client", state, term="client")
    tone = Tone.INK if state.solid else card.scene.get_sender_tone(card.node.nodeid)
    card.canvas.put(free.start, card.y, text, tone, bold=True)


def _draw_file_name(card: Card, start: int) -> None:
    """Draw the file name in the value column, if it fits to the right of `start`."""
    if card.scene.watched and any(card.node.values):
        name = choose_label([card.scene.watched.file_name], card.right - start - 2)
        x = card.right - max(cell_len(name) + 1, (measure_values(card) + cell_len(name)) // 2)
        card.canvas.put(x, card.y, name, Tone.FAINT)


def _draw_fuse(card: Card) -> None:
    card.put_rail()
    label = card.node.fuse or _name_part(card, "│ FUSE" if Layer.CLIENT in card.scene.layers else "")
    end = card.put_connector(label, "FUSE")
    # The file name is normally in the CPG row. Directly below the write-ahead log, it would look like the name of the
    # main database file.
    if card.rows.keys().isdisjoint((CPG, LOG)) and not card.node.fuse:
        _draw_file_name(card, end)


def _is_state_in_header(card: Card) -> bool:
    return card.node.values.memory.tone is Tone.FAINT or NOTE not in card.rows


def _draw_header(card: Card) -> None:
    state = card.node.pmxcfs.state
    if state and _is_state_in_header(card):
        card.put_header("pmxcfs", state)
        return
    name = choose_label(["pmxcfs"], card.width - measure_values(card) - 1)  # On a phone, the value needs the room.
    card.put_header(name, state._replace(wordings=("",), solid=False, is_highlight=False), term="pmxcfs")
    if card.node.values.memory:
        draw_value(card, card.node.values.memory)
        draw_comparison(card)


def _draw_note(card: Card) -> None:
    """Draw the highest-priority status label for pmxcfs and its files."""
    card.put_rail()
    state, activity, wait = card.node.pmxcfs
    own_state = NO_LABEL if _is_state_in_header(card) else state
    labels = (
        own_state if own_state.is_highlight or own_state.kind == State.PMXCFS_SYNCING else NO_LABEL,
        wait,
        card.node.version,
        card.node.value_notice,
        own_state if own_state.tone is not Tone.FAINT else NO_LABEL,
        activity,
        _name_part(card, "▲ memdb ▼ config.db" if Layer.DISK in card.scene.layers else "memdb"),
    )
    label = next(filter(None, labels), NO_LABEL)
    if label or card.scene.shows_storage:
        card.put_line(label, state, label.term or "memdb", indent=BRANCH_INDENT)


def _draw_cpg(card: Card) -> None:
    label = card.node.cpg if Layer.COROSYNC in card.scene.layers else NO_LABEL
    end = card.put_connector(label or _name_part(card, "│ CPG"), "CPG")
    if not label:
        _draw_file_name(card, end)


def _summarize_value(_scene: ClusterScene, node: NodeScene) -> Label:
    value = node.values.memory
    if node.value_notice.kind == "write_lost_here":
        return node.value_notice
    return value.add_prefix("✕ ") if node.value_notice.kind == "value_differs" else value


CLIENT = CardRow({Layer.CLIENT}, [Space(0)], _draw_client)
FUSE = CardRow({Layer.FUSE}, [Space(2)], _draw_fuse)
HEADER = CardRow({Layer.PMXCFS}, [Space(0)], _draw_header, Column("pmxcfs", 10, 4, lambda _, node: node.pmxcfs.state))
NOTE = CardRow({Layer.PMXCFS}, [Space(1)], _draw_note, Column("in pmxcfs", 10, 1, _summarize_value, "watched line"))
CPG = CardRow({Layer.PMXCFS}, [Space(2)], _draw_cpg)

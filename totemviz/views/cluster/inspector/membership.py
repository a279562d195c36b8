"""Draws the two sets of a join message and the table of the commit token."""

from rich.cells import cell_len

from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.packet_fields import EMPTY, ENTRY, read_entry
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.totem import wire
from totemviz.views.cluster.inspector.sheet import NAME_X, Sheet
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import truncate

_SET_X = 10
_SET_TONES = {"proc": Tone.MEMBERSHIP, "failed": Tone.PROBLEM}
_NARROW_HEADINGS = {"ring_id": "ring_id", "aru": "aru", "high_delivered": "deliv.", "received_flg": "recv."}
_WIDE_COLUMN_ENDS = 21, 30, 47, 62
_NARROW_COLUMN_ENDS = 14, 21, 29, 35


def draw_sets(sheet: Sheet, state: ClusterState, sender: NodeSnapshot, sets: wire.Join | NodeSnapshot) -> None:
    """Draw the sets of a join message or of its sender. A node that the sender has just added gets a chip."""
    is_current = {*sets.proc} == {*sender.proc} and {*sets.failed} == {*sender.failed}
    added = sender.added_to_sets if is_current else frozenset()
    chips = {"proc": added.difference(sets.failed), "failed": added.intersection(sets.failed)}
    names = {nodeid: format_node(state, nodeid) for nodeid in sorted({*sets.proc, *sets.failed})}
    has_columns = _SET_X + sum(cell_len(name) + 2 for name in names.values()) <= sheet.width
    for field, tone in _SET_TONES.items():
        nodeids = sorted(getattr(sets, field))
        if not has_columns:
            sheet.add_note(f"{field}: {format_nodes(state, nodeids) if nodeids else EMPTY}", tone)
            continue
        sheet.canvas.put(NAME_X, sheet.y, field)
        x = _SET_X
        for nodeid, name in names.items():
            if nodeid in chips[field]:
                x = sheet.canvas.put_chip(x, sheet.y, name, tone)
            else:
                text, color = (name, tone) if nodeid in nodeids else ("·".center(cell_len(name)), Tone.FAINT)
                x = sheet.canvas.put(x, sheet.y, f" {text} ", color)
        sheet.finish_field("memb_join", field, x)
    sheet.skip_row()
    if members := sorted({*sets.proc} - {*sets.failed}):
        sheet.add_note(f"{format_node(state, sender.info.nodeid)} proposes {format_nodes(state, members)}.")
    for field in () if sheet.is_wide else _SET_TONES:
        sheet.add_meaning("memb_join", field)


def find_missed_messages(token: wire.CommitToken) -> dict[int, int]:
    """Return the first message that each member lacks although another member of its old ring has it, by node ID.

    Recovery resends these messages (`totemsrp.c: memb_state_recovery_enter`).
    """
    return {
        nodeid: entry.aru + 1
        for nodeid, entry in zip(token.addr, token.entries, strict=True)
        if any(other.ring_id == entry.ring_id and other.aru > entry.aru for other in token.entries)
    }


def draw_commit_token(sheet: Sheet, state: ClusterState, token: wire.CommitToken) -> None:
    """Draw a row for each member of the new ring, and say what the entries show."""
    canvas = sheet.canvas
    headings = {name: name if sheet.is_wide else heading for name, heading in _NARROW_HEADINGS.items()}
    ends = dict(zip(headings, _WIDE_COLUMN_ENDS if sheet.is_wide else _NARROW_COLUMN_ENDS, strict=True))
    lap = 1 if token.token_seq <= len(token.addr) else 2  # Each hop increments the counter.
    for name, end in ends.items():
        canvas.put_right(end, sheet.y, headings[name], Tone.DIM)
    sheet.add_line([(f"lap {lap}", Tone.MEMBERSHIP)])
    missed = find_missed_messages(token)
    for index, (nodeid, entry) in enumerate(zip(token.addr, token.entries, strict=True)):
        if sheet.free_rows == 1 < len(token.addr) - index:
            sheet.add_note(f"… and {len(token.addr) - index} more", Tone.DIM)
        if lap == 1 and nodeid == token.nodeid:  # The sender has just filled in this row.
            canvas.shade(0, sheet.y, sheet.width, 1, Blend(Tone.PAGE, Tone.MEMBERSHIP, TINT))
        values = read_entry(entry)
        for name, end in ends.items():
            canvas.put_right(end, sheet.y, values[name], Tone.FAINT if values[name] == EMPTY else Tone.TEXT)
        if nodeid in missed:
            canvas.put_chip(ends["aru"] - len(values["aru"]) - 1, sheet.y, values["aru"], Tone.PROBLEM)
        sheet.add_line(
            [(truncate(format_node(state, nodeid), ends["ring_id"] - len(values["ring_id"]) - 2), Tone.HEAD)]
        )
    sheet.skip_row()
    sheet.add_note(_conclude(state, token, missed))
    sheet.skip_row()
    for name, heading in headings.items():
        sheet.add_meaning(ENTRY, name, heading)


def _conclude(state: ClusterState, token: wire.CommitToken, missed: dict[int, int]) -> str:
    if len(missed) > 1:
        return f"{format_nodes(state, list(missed))} reported a lower aru, so they missed old messages."
    for nodeid, seq in missed.items():  # The aru doesn't show which of the later messages the node has.
        return f"{format_node(state, nodeid)} missed message {seq} of its old ring."
    if wire.EMPTY_ENTRY in token.entries:
        return "In the first lap, each member fills in its entry."
    return "The members that shared an old ring have the same aru."

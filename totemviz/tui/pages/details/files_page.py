"""The Files page of the Details view, which shows /etc/pve on one node and compares it with another node."""

import difflib
from itertools import zip_longest
from posixpath import dirname

from textual import events

from totemviz.events.timeline import detect_recording_source
from totemviz.formatting import pluralize
from totemviz.model.narration.formatting import format_node
from totemviz.model.state.records.file_trees import FileTree
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.tui.widgets.scrolling_page import SCROLLBAR_WIDTH, ScrollingPage
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext, choose_displayed_node
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, Tone
from totemviz.views.drawing.text import Line, wrap_text

HEADING_HEIGHT = 1
DIVIDER = "│ "
MIN_TREE_WIDTH = 36
MAX_TREE_WIDTH = 64
SAME = " "
DIFFERS = "≠"
ONLY_LOCAL = "+"
ONLY_ON_PEER = "−"
MARK_TONES = {SAME: Tone.FAINT, DIFFERS: Tone.PROBLEM, ONLY_LOCAL: Tone.SUCCESS, ONLY_ON_PEER: Tone.PROBLEM}
MAX_COMPARED_LINES = 400
"""The limit for a diff, whose running time can grow with the square of the number of lines."""
DIFF_CONTEXT_LINES = 2
HEX_BYTES_PER_LINE = 16
ADDED_NODE_NOTE = "The simulator doesn't list added nodes in this file. A real cluster lists all of its nodes here."


def compare_trees(tree: FileTree, peer_tree: FileTree) -> dict[str, str]:
    """Compare two nodes' copies of /etc/pve, and return a mark for each path in either copy, in tree order.

    The marks are `SAME`, `DIFFERS` (in content or metadata), `ONLY_LOCAL` (only in `tree`), and `ONLY_ON_PEER`.
    """
    marks: dict[str, str] = {}
    for path in sorted({*tree, *peer_tree}, key=lambda path: path.split("/")):
        if path not in peer_tree:
            marks[path] = ONLY_LOCAL
        elif path not in tree:
            marks[path] = ONLY_ON_PEER
        else:
            marks[path] = SAME if tree[path] == peer_tree[path] else DIFFERS
    return marks


class FilesPage(ScrollingPage):
    """The Files page, which compares the selected node's /etc/pve with the newest copy that differs from it.

    The left side shows the tree. The right side shows the content of the selected file, or its differences from the
    other node's file. Assign to `render_context` to draw the page.
    """

    help_text = (
        "/etc/pve on the selected node, compared with another node. An entry can differ (≠), exist only on this node "
        "(+), or exist only on the other node (−). The right side shows its content or the differences."
    )

    def __init__(self) -> None:
        super().__init__()
        self.selected_path = ""
        self._paths: list[str] = []
        self._visible_rows = range(0)

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        canvas = Canvas(width, height)
        state = context.state
        nodeid = choose_displayed_node(context.selected_node, state)
        tree = state.files.get_tree(nodeid)
        if tree is None:
            self.clear_window(height)
            self._visible_rows = range(0)
            canvas.put_line(1, 0, [(_explain_unknown_files(context, nodeid), Tone.DIM)])
            return canvas
        peer_id = self._choose_peer(context, nodeid)
        peer_tree = state.files.get_tree(peer_id)
        compared_tree = tree if peer_tree is None else peer_tree
        marks = compare_trees(tree, compared_tree)
        self._paths = list(marks)
        if self.selected_path not in marks:
            changed_paths = [path for path in marks if marks[path] != SAME]
            default_paths = ["corosync.conf"] if "corosync.conf" in marks else list(marks)
            self.selected_path = next(iter(changed_paths or default_paths), "")
        tree_width = max(MIN_TREE_WIDTH, min(MAX_TREE_WIDTH, width // 2))
        rows = height - HEADING_HEIGHT
        selected_index = self._paths.index(self.selected_path) if self._paths else 0
        self._visible_rows = self.place_window(len(self._paths), rows, self.selected_path, selected_index - rows // 2)
        canvas.put_line(0, 0, _draw_heading(context, nodeid, peer_id, tree, peer_tree, marks))
        self._put_tree(canvas, tree, compared_tree, marks, tree_width)
        content = self._draw_content(tree, compared_tree, rows)
        if self.selected_path == "corosync.conf" and any(node.is_added for node in context.nodes):
            note = wrap_text(ADDED_NODE_NOTE, width - tree_width - SCROLLBAR_WIDTH - len(DIVIDER), rows)
            content = [[(line, Tone.DIM)] for line in (*note, "")] + content
        for y, line in zip_longest(range(HEADING_HEIGHT, height), content[:rows]):
            canvas.put_line(tree_width, y, [(DIVIDER, Tone.FAINT), *(line or [])], width - SCROLLBAR_WIDTH)
        return canvas

    def _put_tree(self, canvas: Canvas, tree: FileTree, peer_tree: FileTree, marks: dict[str, str], width: int) -> None:
        for y, row in enumerate(self._visible_rows, start=HEADING_HEIGHT):
            path = self._paths[row]
            is_selected = path == self.selected_path
            entry = tree.get(path) or peer_tree[path]
            size = "" if entry.is_directory else f"{entry.size} B"
            version = f"v{entry.version}"
            details = f"{size:>8} {version:>6} "
            name = _draw_entry(path, entry, marks[path], is_selected)
            canvas.put_line(0, y, name, width - len(details))
            canvas.put_right(width, y, details, Tone.DIM)
            if is_selected:
                canvas.shade(0, y, width, 1, CURSOR_BACKGROUND)

    def _choose_peer(self, context: RenderContext, nodeid: int) -> int:
        """Return the ID of the peer with the newest tree, or 0 if none is known. Prefer peers whose trees differ."""
        state = context.state
        own_tree = context.state.files.get_tree(nodeid)
        peers = [peer for peer in sorted(state.files.replicas) if peer != nodeid]
        differing_peers = [peer for peer in peers if state.files.get_tree(peer) != own_tree]
        return max(differing_peers or peers, key=lambda peer: state.nodes[peer].version, default=0)

    def _draw_content(self, tree: FileTree, peer_tree: FileTree, rows: int) -> list[Line]:
        own_entry = tree.get(self.selected_path)
        peer_entry = peer_tree.get(self.selected_path)
        entry = own_entry or peer_entry
        if entry is not None and entry.is_directory:
            paths = tree if own_entry else peer_tree
            children = [path for path in paths if dirname(path) == self.selected_path]
            return [[(f"a directory with {len(children)} {pluralize(children, 'entry', 'entries')}", Tone.DIM)]]
        if own_entry != peer_entry:
            return _draw_diff(own_entry, peer_entry)[:rows]
        return [[(line, Tone.TEXT)] for line in _decode_lines(own_entry)[:rows]]

    # Navigation

    def move(self, rows: int) -> None:
        if self._paths:
            index = self._paths.index(self.selected_path) + rows
            self.selected_path = self._paths[max(0, min(len(self._paths) - 1, index))]
            self.request_redraw()

    def on_click(self, event: events.Click) -> None:
        index = event.y - HEADING_HEIGHT
        if 0 <= index < len(self._visible_rows):
            self.selected_path = self._paths[self._visible_rows[index]]
            self.request_redraw()


def _draw_heading(
    context: RenderContext, nodeid: int, peer_id: int, tree: FileTree, peer_tree: FileTree | None, marks: dict[str, str]
) -> Line:
    node = context.state.nodes[nodeid]
    line: Line = [(f" {node.info.label} ", Tone.HEAD)]
    line.append((f" /etc/pve, version {node.version}, {len(tree)} entries", Tone.TEXT))
    if peer_tree is not None:
        peer = context.state.nodes[peer_id]
        different = [mark for mark in marks.values() if mark != SAME]
        line += [
            ("   compared with ", Tone.DIM),
            (peer.info.label, Tone.HEAD),
            (f" (version {peer.version}): ", Tone.DIM),
        ]
        verdict = f"{len(different)} {pluralize(different, 'differs', 'differ')}"
        line.append((verdict, Tone.PROBLEM) if different else ("identical", Tone.SUCCESS))
    return line


def _draw_entry(path: str, entry: TreeEntry, mark: str, is_selected: bool) -> Line:
    name = "  " * path.count("/") + entry.name + ("/" if entry.is_directory else "")
    tone = Tone.HEAD if is_selected or entry.is_directory else Tone.TEXT
    return [(mark, MARK_TONES[mark]), ("›" if is_selected else " ", Tone.HEAD), (name, tone)]


def _explain_unknown_files(context: RenderContext, nodeid: int) -> str:
    source = detect_recording_source(context.timeline)
    reason = f"a {source} doesn't contain them" if context.is_recording else "pmxcfs isn't running"
    return f"The files of {format_node(context.state, nodeid)} are unknown, because {reason}."


def _decode_lines(entry: TreeEntry | None) -> list[str]:
    if entry is None:
        return []
    try:
        return entry.data.decode().expandtabs().split("\n")
    except UnicodeDecodeError:
        starts = range(0, len(entry.data), HEX_BYTES_PER_LINE)
        return [entry.data[start : start + HEX_BYTES_PER_LINE].hex(" ") for start in starts]


def _draw_diff(own_entry: TreeEntry | None, peer_entry: TreeEntry | None) -> list[Line]:
    """Draw a line diff of two entries, marking lines unique to `own_entry` with `+` and to `peer_entry` with `−`."""
    lines: list[Line] = []
    if own_entry is not None and peer_entry is not None:
        sides = f"{ONLY_ON_PEER} other node (v{peer_entry.version}), {ONLY_LOCAL} this node (v{own_entry.version})"
        lines.append([(sides, Tone.DIM)])
    peer_lines = _decode_lines(peer_entry)
    own_lines = _decode_lines(own_entry)
    if max(len(peer_lines), len(own_lines)) > MAX_COMPARED_LINES:
        lines.append([(f"Only the first {MAX_COMPARED_LINES} lines are compared.", Tone.DIM)])
        peer_lines = peer_lines[:MAX_COMPARED_LINES]
        own_lines = own_lines[:MAX_COMPARED_LINES]
    hunks = list(difflib.SequenceMatcher(None, peer_lines, own_lines).get_grouped_opcodes(DIFF_CONTEXT_LINES))
    if not hunks:  # The compared lines are equal.
        return lines + _draw_diff_lines(SAME, own_lines)
    for hunk in hunks:
        _, _, _, hunk_start, _ = hunk[0]  # The index of the hunk's first line in `own_lines`.
        if hunk_start > 0:
            lines.append([(f"⋮ from line {hunk_start + 1}", Tone.FAINT)])
        for tag, peer_start, peer_end, own_start, own_end in hunk:
            if tag == "equal":
                lines += _draw_diff_lines(SAME, own_lines[own_start:own_end])
            else:
                lines += _draw_diff_lines(ONLY_ON_PEER, peer_lines[peer_start:peer_end])
                lines += _draw_diff_lines(ONLY_LOCAL, own_lines[own_start:own_end])
    return lines


def _draw_diff_lines(mark: str, texts: list[str]) -> list[Line]:
    tone = Tone.DIM if mark == SAME else Tone.TEXT
    return [[(f"{mark} ", MARK_TONES[mark]), (text, tone)] for text in texts]

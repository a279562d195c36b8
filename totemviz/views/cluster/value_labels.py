"""The labels for the watched line on each node: its value, who wrote it, and whether it differs or was lost."""

from __future__ import annotations

from itertools import cycle
from typing import NamedTuple

from totemviz.events.message_contents import Purpose
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.watched_value_text import format_value, list_absence_wordings
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.deliveries import Message
from totemviz.model.state.files import StoredWrite
from totemviz.model.state.guarantees import Status, Verdict
from totemviz.model.state.watched_line import Presence, WatchedLine, has_line
from totemviz.model.state.watched_values import read_content, read_watched_value
from totemviz.views.cluster.scene import NO_LABEL, Label, create_label
from totemviz.views.drawing.palette import SENDER_TONES, Tone

# How many characters of a key remain if it has to be shortened.
_MIN_KEY_LENGTH = 3
_MAX_KEY_LENGTH = 24


class NodeValue(NamedTuple):
    """The watched line on a node, the name of its writer, and a remark. Each label can be `NO_LABEL`."""

    value: Label = NO_LABEL
    writer: Label = NO_LABEL
    notice: Label = NO_LABEL


def choose_sender_tones(state: ClusterState) -> dict[int, Tone]:
    """Return a color for each node ID. In a large cluster, the colors repeat."""
    return dict(zip(sorted(state.nodes), cycle(SENDER_TONES)))


def choose_message_tone(state: ClusterState, message: Message | None) -> Tone:
    """Return the color of a message's sender, or gray for background traffic and unknown messages."""
    purposes = Purpose.FILE_CHANGE, Purpose.TEST_MESSAGE, Purpose.OTHER_PROGRAM
    if message is None or not any(content.purpose in purposes for content in message.contents):
        return Tone.DIM
    return choose_sender_tones(state).get(message.sender, Tone.DATA)


def list_line_wordings(line: str) -> tuple[str, ...]:
    """Return a line such as `memory: 2048`, followed by its value alone if it has one."""
    value = line.partition(":")[2].strip()
    return (line, value) if value else (line,)


def _list_shortened_lines(line: str) -> tuple[str, ...]:
    """Return the wordings of `list_line_wordings`, and between them the line with less and less of its key."""
    key, colon, value = line.partition(":")
    lengths = range(min(len(key) - 2, _MAX_KEY_LENGTH), _MIN_KEY_LENGTH - 1, -1) if value else ()
    return line, *(f"{key[:length]}…{colon}{value}" for length in lengths), *list_line_wordings(line)[1:]


def find_displayed_loss(state: ClusterState) -> StoredWrite | None:
    """Return the latest lost write, unless the user has made another write since it was lost."""
    lost = state.files.lost_writes
    if not lost:
        return None
    latest = state.writes[next(reversed(state.writes))]
    is_superseded = latest.started_ns > lost[-1].lost_ns and not latest.failed
    return None if is_superseded else lost[-1]


class ValueLabels:
    """Creates the labels for the watched line `watched`. `verdict` says whether the nodes have the same files."""

    def __init__(self, state: ClusterState, watched: WatchedLine | None, verdict: Verdict) -> None:
        self._state = state
        self._watched = watched
        self._verdict = verdict
        self._values = {nodeid: read_watched_value(state, nodeid, watched) for nodeid in state.nodes if watched}
        self._tones = choose_sender_tones(state)
        self._lost = find_displayed_loss(state)
        self._newest = max(state.files.replicas, key=lambda nodeid: state.nodes[nodeid].version, default=0)

    def label_node(self, nodeid: int, is_new: bool) -> NodeValue:
        """Return the labels for a node. `is_new` says whether the node has just applied the displayed write."""
        if self._watched is None or self._state.nodes[nodeid].is_powered_off:
            return NodeValue()
        value = self._values[nodeid]
        presence = value.presence
        writer = value.writer
        if presence is Presence.UNKNOWN:
            return NodeValue()
        notice = self._label_difference(nodeid) or self._label_loss(nodeid) or self._label_delay(nodeid)
        tone = self._tones.get(writer, Tone.DATA)
        if not (text := format_value(value)):
            wordings = list_absence_wordings(self._watched, presence)
            text_tone = Tone.PROBLEM if notice.kind == "value_differs" else Tone.DIM
            return NodeValue(create_label("no_value", text_tone, *wordings), NO_LABEL, notice)
        name = format_node(self._state, writer)
        mark = "" if nodeid in self._state.files.replicas else "≈ "  # Otherwise, only the message was seen.
        signature = create_label("writer", tone, f"{mark}from {name}", f"{mark}by {name}", mark + name)
        return NodeValue(
            create_label(
                "value",
                Tone.PROBLEM if notice.kind == "value_differs" else tone,
                *_list_shortened_lines(text),
                solid=is_new and not notice,
            ),
            # An imported file has no writer.
            signature if writer and not self._has_failed_to_write(writer) else NO_LABEL,
            notice,
        )

    def _has_failed_to_write(self, nodeid: int) -> bool:
        """Return whether a node's last write to the watched file has failed."""
        writes = (write for write in reversed(self._state.writes.values()) if write.node == nodeid)
        return next((write.failed for write in writes if self._watched and self._watched.matches(write.path)), False)

    def _has_same_value(self, nodeid: int, other: int) -> bool:
        ours = self._values[nodeid]
        theirs = self._values[other]
        return (ours.presence, ours.text) == (theirs.presence, theirs.text)

    def _label_difference(self, nodeid: int) -> Label:
        if self._verdict.status is not Status.BROKEN or nodeid not in self._verdict.nodes:
            return NO_LABEL
        peers = [other for other in self._state.files.replicas if other not in self._verdict.nodes]
        if others := sorted(other for other in peers if not self._has_same_value(nodeid, other)):
            wordings = [f"✕ differs from {format_nodes(self._state, others)}", "✕ differs"]
            return create_label("value_differs", Tone.PROBLEM, *wordings)
        return create_label("files_differ", Tone.PROBLEM, "✕ files differ")

    def _label_loss(self, nodeid: int) -> Label:
        if self._lost is None or self._watched is None:
            return NO_LABEL
        name = self._lost.path.rpartition("/")[2]
        request = self._state.writes.get(self._lost.write)
        is_edit = self._watched.matches(self._lost.path) and (request is None or request.operation != "rename")
        written = self._watched.select(self._lost.content)
        line = written.text if is_edit and written.presence is Presence.PRESENT else ""
        content = read_content(self._state, nodeid, self._watched)
        if line and content == self._lost.content:  # Another write had the same content.
            wordings = [f"✕ the write on {format_node(self._state, self._lost.node)} is lost"]
        elif line and not has_line(content, line):
            wordings = [f"✕ {subject} is lost" for subject in list_line_wordings(line)]
        else:  # The file itself can still exist.
            wordings = [f"✕ the change to {name} is lost", f"✕ change to {name} lost"]
        wordings += [f"✕ {format_node(self._state, self._lost.node)}'s write lost", "✕ write lost"]
        return create_label("write_lost_here", Tone.PROBLEM, *wordings, solid=True)

    def _label_delay(self, nodeid: int) -> Label:
        if self._verdict.status is not Status.PENDING or self._has_same_value(nodeid, self._newest):
            return NO_LABEL
        return create_label("value_behind", Tone.DIM, "◌ not up to date", "◌ outdated")

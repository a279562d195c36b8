"""The messages with which widgets ask the screen or the app to do something."""

from __future__ import annotations

from dataclasses import dataclass

from textual.message import Message


@dataclass
class SeekToEvent(Message):
    """Move the cursor to an event."""

    event_id: int


@dataclass
class SeekToTime(Message):
    """Move the cursor to the last event at or before a virtual time."""

    time_ns: int


@dataclass
class NodeClicked(Message):
    """Select a node, or clear the selection if the node is already selected."""

    nodeid: int


@dataclass
class CommandRequested(Message):
    """Run a command from `totemviz.tui.commands`."""

    command_id: str


@dataclass
class Answered(Message):
    """The user has answered a question. `number` is the index of the choice, or a duration in nanoseconds."""

    number: int


class LessonResized(Message):
    """The lesson text has started or stopped needing a scrollbar."""

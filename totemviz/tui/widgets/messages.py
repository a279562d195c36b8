"""The messages with which widgets ask the screen or the app to do something."""

from dataclasses import dataclass

from textual.message import Message

from totemviz.model.steps.step import Step


@dataclass
class SeekToEvent(Message):
    """A message that asks the screen to move the cursor to the event with the ID `event_id`."""

    event_id: int


@dataclass
class SeekToTime(Message):
    """A message that asks the screen to move the cursor to the last event at or before the virtual time `time_ns`."""

    time_ns: int


@dataclass
class SeekToStep(Message):
    """A message that asks the screen to move the cursor to a step."""

    step: Step


@dataclass
class NodeClicked(Message):
    """A message that asks the screen to select the node with the ID `nodeid`, or to deselect it if it is selected."""

    nodeid: int


@dataclass
class CommandRequested(Message):
    """A message that asks the app to run the command with the ID `command_id` from `totemviz.tui.commands.table`."""

    command_id: str


@dataclass
class QuestionAnswered(Message):
    """A message that the user has answered a lesson's question.

    Attributes:
        number: The zero-based index of the choice or, if the question asks for a time, the duration in nanoseconds.
    """

    number: int


class LessonOverflowChanged(Message):
    """A message that the lesson text has started or stopped needing a scrollbar."""

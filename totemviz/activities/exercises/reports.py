"""The data that the app exchanges, as lines of JSON, with the process that checks the learner's code."""

from typing import NamedTuple

from msgspec import Raw, Struct

from totemviz.activities.exercises.attacks import Attack, FaultKind
from totemviz.activities.exercises.catalog import PASS, STAGES, list_called_functions
from totemviz.formatting import join_with_and


class Request(Struct, frozen=True):
    """A request to check the learner's code.

    Attributes:
        exercise: The exercise that the learner is working on. A failure isn't attributed to an earlier one.
        attack: The test of that exercise that has failed before, or None.
    """

    source: str
    exercise: int = PASS
    attack: Attack | None = None


class Mistake(Struct, frozen=True):
    """A broken rule or an error. `line` is its line in the learner's file, or 0 if no single line is at fault."""

    text: str
    line: int = 0


class MistakeError(Exception):
    """Raised to stop a test, a node, or the finale at its first mistake."""

    def __init__(self, mistake: Mistake) -> None:
        self.mistake = mistake


class NodeState(Struct, frozen=True):
    """The state of one node.

    Attributes:
        aru: The sequence number up to which the node has received all messages.
        copies: The keys of `node.copies`, sorted.
        queue: The texts of the messages in `node.queue`.
        delivered: The texts of the messages that the node has delivered most recently.
        variables: The learner's own variables, formatted as text and keyed by name.
    """

    name: str
    aru: int
    copies: tuple[int, ...]
    queue: tuple[str, ...]
    delivered: tuple[str, ...]
    variables: dict[str, str]


class TokenState(Struct, frozen=True):
    """The fields of the token, as the starter file describes them."""

    seq: int
    aru: int
    lowered_by: str | None = None
    rtr: tuple[int, ...] = ()


class Packet(Struct, frozen=True):
    """A message on its way to one node. `fault` is what the network has done to it, or None."""

    source: str
    target: str
    seq: int
    word: str
    fault: FaultKind | None = None


class FrameValue(NamedTuple):
    """A call's argument, changed value, or line of output. `old` is the value before the call, or ""."""

    name: str
    new: str
    old: str = ""


class Frame(Struct, frozen=True, omit_defaults=True):
    """One step of a run, with the state after that step.

    Attributes:
        headline: The sentence that describes the step.
        holder: The node that has the token, or that has just passed it if `is_passed` is true.
        packets: The packets in flight, and the lost ones that their targets still lack.
        node: The node whose code runs in this step, or "" if no code runs.
        function: The function that is called, or "".
        lines: The numbers of the lines that ran.
        values: The values to show below the code.
        refused_word: The text of a message whose delivery was rejected, or "".
    """

    headline: str
    nodes: tuple[NodeState, ...]
    token: TokenState
    holder: str
    is_passed: bool = False
    packets: tuple[Packet, ...] = ()
    node: str = ""
    function: str = ""
    lines: tuple[int, ...] = ()
    values: tuple[FrameValue, ...] = ()
    refused_word: str = ""


class Run(Struct, frozen=True):
    """A recorded test run. If it failed, the last frame shows the mistake. For the finale, `attack` is None."""

    exercise: int
    attack: Attack | None
    frames: list[Frame]
    mistake: Mistake | None = None


class Highlight(Struct, frozen=True):
    """One step of the finale.

    Attributes:
        name: The key of its caption in `FinaleTexts.captions`.
        event_id: The last event that the picture includes.
        frame: The call to the learner's code that led to this event, or None.
    """

    name: str
    event_id: int
    frame: Frame | None = None


class Finale(Struct, frozen=True):
    """The simulation in which pmxcfs runs on the learner's code.

    Attributes:
        events: The timeline, with each event as JSON.
        highlights: The steps to show, in time order.
    """

    events: list[Raw]
    highlights: list[Highlight]


class Definition(Struct, frozen=True):
    """A function in the learner's file.

    Attributes:
        first_line: The line of `def`, counted from 1.
        body_line: The line of the first statement.
        names: The variables and attributes that the function uses. An unwritten function has none.
        checksum: A number that changes with the code, but not with its comments or its position.
    """

    name: str
    first_line: int
    body_line: int
    last_line: int
    names: frozenset[str]
    checksum: int


class Report(Struct, frozen=True, tag=True):
    """The result of the quick tests. If the remaining tests find a failure, a second report replaces the first.

    Attributes:
        passed: The number of exercises that are done.
        success: A passing run of the last completed exercise, or None if no such run was recorded.
        failure: A failed test of the next exercise, or None if the finale has passed too.
        goal: The sample solution's run of the next exercise. It is None after the last exercise and in a second report.
        finale: The recorded finale if it passed, and otherwise None.
    """

    passed: int
    definitions: list[Definition]
    success: Run | None = None
    failure: Run | None = None
    goal: Run | None = None
    finale: Finale | None = None

    def describe_unused_code(self) -> str:
        """Return a sentence that lists the stages that are written but not called in the next exercise, or ""."""
        called = list_called_functions(self.passed + 1)
        written = [definition.name for definition in self.definitions if definition.names]
        unused = [name for name in STAGES if name in written and name not in called]
        return f"This exercise runs without your {join_with_and(unused)}." if unused else ""


class Progress(Struct, frozen=True, tag=True):
    """The number of tests of the current exercise that have passed, and whether the check is over."""

    test_count: int = 0
    is_done: bool = False


class Abort(Struct, frozen=True, tag=True):
    """An update that ends a check without a test run to show, for example after a syntax error."""

    mistake: Mistake


Update = Report | Progress | Abort

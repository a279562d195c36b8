"""One node that runs the learner's code, with the rules that can be checked without looking at other nodes.

A member keeps its own record of what it has received and delivered, so the rules don't rely on the learner's variables.
Invalid actions are rejected before they reach the network or the application.
"""

from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from copy import copy
from types import CodeType
from typing import NamedTuple, NoReturn
from weakref import WeakKeyDictionary, WeakValueDictionary, ref

from msgspec import Struct, field

from totemviz.activities.exercises.api import (
    NODE_FIELDS,
    Message,
    Node,
    Token,
    format_value,
    freeze_token,
    iter_invalid_fields,
)
from totemviz.activities.exercises.program import Program
from totemviz.activities.exercises.reports import Mistake, NodeState, TokenState

_MAX_SHOWN_WORDS = 9


class Snapshot(NamedTuple):
    """The state of a node, and the state of the token during its latest visit to that node."""

    node: NodeState
    token: TokenState


class Call(Struct):
    """A call to one of the learner's functions. `lines` and the attributes after it are set only in a recorded run.

    Attributes:
        seq: For `on_message`, the number of the message. Otherwise, it is 0.
        sent: The numbers of the new messages.
        successor: The node to which the token was passed, or "".
        refused_word: The text of a message whose delivery was rejected, or "".
        lines: The numbers of the lines that ran.
        writers: The line that last changed each field, such as `token.aru`.
        snapshots: The values before and after the call. If the call leaves an invalid value, the second snapshot is
            omitted.
    """

    node: str
    function: str
    seq: int = 0
    sent: list[int] = field(default_factory=list)
    resent: list[int] = field(default_factory=list)
    delivered: list[int] = field(default_factory=list)
    successor: str = ""
    refused_word: str = ""
    mistake: Mistake | None = None
    lines: set[int] = field(default_factory=set)
    writers: dict[str, int] = field(default_factory=dict)
    printed: str = ""
    snapshots: list[Snapshot] = field(default_factory=list)

    @property
    def before(self) -> Snapshot:
        """The values before a recorded call."""
        return self.snapshots[0]

    @property
    def after(self) -> Snapshot:
        """The last valid values of a recorded call."""
        return self.snapshots[-1]

    def blame(self, name: str, text: str) -> Mistake:
        """Return a `Mistake` that points to the line that last changed the field `name`."""
        return Mistake(text, self.writers.get(name, 0))


class Member:
    """A node in one membership. Call `start` first. For a visit, call `take_token`, and then `run_stage` four times.

    The caller carries out the actions in each returned `Call`, and stops at the first one that has a mistake.

    Args:
        code: The learner's compiled file.
        name: The letter of this node.
        members: The letters of all nodes, in ring order.
        start_seq: The sequence number up to which this node has already delivered all messages.
        max_steps: The number of loop iterations and calls after which a call counts as an endless loop.
        is_recorded: Whether to record the lines and values of each call, which is much slower.

    Attributes:
        arrived_token: The token as it was at the start of the latest visit.
        words: The text of each message that this node has sent or received, by sequence number.
        delivered_seq: The number of the last delivered message.
        undelivered: The numbers of the messages that have arrived, but haven't been delivered.
        unsent: The messages that are waiting to be sent, oldest first.
        referenced: The messages that any of the learner's variables still refers to, by number.
    """

    def __init__(
        self, code: CodeType, name: str, members: str, start_seq: int, *, max_steps: int, is_recorded: bool
    ) -> None:
        self.name = name
        self.members = members
        self.node = Node(name, members, start_seq, self)
        self.words: dict[int, str] = {}
        self.delivered_seq = start_seq
        self.undelivered: set[int] = set()
        # Weak references reveal which messages the learner's code still holds, regardless of where it stores them.
        self.unsent: deque[ref[Message]] = deque()
        self.referenced: WeakValueDictionary[int, Message] = WeakValueDictionary()
        self._seqs: WeakKeyDictionary[Message, int] = WeakKeyDictionary()
        self._delivered_words: deque[str] = deque(maxlen=_MAX_SHOWN_WORDS)
        self._is_recorded = is_recorded
        self._program = Program(code, max_steps, self._note_line if is_recorded else None)
        self._call = Call(name, "")  # The current or most recent call.
        self._fields: dict[str, object] = {}  # The values after the previous line, used to detect changes.
        self._passed_fields: dict[str, object] = {}  # The token's values when it was passed.
        self.take_token(TokenState(start_seq, start_seq))

    def has_received(self, seq: int) -> bool:
        """Return whether a message has reached this node, regardless of what the code did with it."""
        return seq <= self.delivered_seq or seq in self.undelivered

    # Inputs

    def start(self) -> Call:
        """Execute the learner's file, and call `start`."""
        return self._run(Call(self.name, "start"))

    def enqueue(self, word: str) -> None:
        """Append a new message to `node.queue`."""
        message = Message(self.name, word)
        self.node.queue.append(message)
        self.unsent.append(ref(message))

    def get_message(self, seq: int, sender: str, word: str) -> Message:
        """Return this node's `Message` object for a sequence number, creating the object if necessary."""
        message = self.referenced.get(seq) or Message(sender, word)
        self._assign_number(message, seq)
        return message

    def receive_message(self, seq: int, sender: str, word: str) -> Call:
        """Pass a received message to the learner's `on_message` function."""
        if seq > self.delivered_seq:
            self.undelivered.add(seq)
        return self._run(Call(self.name, "on_message", seq), seq, self.get_message(seq, sender, word))

    def take_token(self, token: TokenState) -> None:
        """Begin a token visit with a mutable copy of `token`."""
        self.arrived_token = token
        self.token = Token(token.seq, token.aru, token.lowered_by, list(token.rtr))
        self._last_seq = token.seq

    def run_stage(self, function: str) -> Call:
        """Call one of the learner's `STAGES` functions, and check the result."""
        call = self._run(Call(self.name, function), self.token)
        call.mistake = call.mistake or next(self._iter_stage_mistakes(call), None)
        return call

    def _run(self, call: Call, *arguments: object) -> Call:
        self._call = call
        if self._is_recorded:
            call.snapshots.append(self.take_snapshot())
            self._fields = self._copy_fields()
        call.mistake = self._program.call(call.function, self.node, *arguments)
        if invalid := next(iter_invalid_fields(self.node, self.token, self.members), None):
            name, kind, value = invalid
            call.mistake = call.mistake or call.blame(name, f"{name} must be {kind}, not {format_value(value)}.")
            return call
        if self._is_recorded:
            call.snapshots.append(self.take_snapshot())
            call.printed = self._program.printed
        return call

    def _iter_stage_mistakes(self, call: Call) -> Iterator[Mistake]:
        name = self.name
        if self.token.seq != self._last_seq:
            text = f"{name} leaves token.seq at {self.token.seq}, but the last number used is {self._last_seq}."
            yield call.blame("token.seq", text)
        if self.unsent and self._get_oldest_unsent() is None:
            yield call.blame("node.queue", f"{name} has removed a message from node.queue without sending it.")
        for seq in call.sent:
            if self.referenced.get(seq) in self.node.queue:
                yield Mistake(f"{name} sends “{self.words[seq]},” but leaves it in node.queue.")
        if call.function != "update_and_pass":
            return
        if not call.successor:
            yield Mistake(f"{name} keeps the token, so no other node can send.")
        for changed in _list_changed(self._passed_fields, self._copy_token_fields()):
            yield call.blame(changed, f"{name} changes {changed} after it has passed the token.")

    # The learner's actions

    def pass_token(self, name: str) -> None:
        """Record a call to `node.pass_token`. If the call breaks a rule, stop the learner's function instead."""
        self._require_function("update_and_pass", "pass the token")
        if self._call.successor:
            self._refuse("pass the token twice, which would let two nodes send at the same time")
        successor = self.members[(self.members.index(self.name) + 1) % len(self.members)]
        if name != successor:
            self._refuse(f"pass the token to {format_value(name)}, but the next member is {successor!r}")
        self._call.successor = successor
        self._passed_fields = self._copy_token_fields()

    def multicast(self, seq: int, message: Message) -> None:
        """Record a call to `node.multicast`. If the call breaks a rule, stop the learner's function instead."""
        if message in self._seqs:
            self._resend(seq, message)
            return
        self._require_function("multicast", "send a new message")
        if message is not self._get_oldest_unsent():
            self._refuse(f"send “{message.text},” which isn't its oldest unsent message")
        if seq <= self._last_seq:
            self._refuse(f"use the number {seq}, but the next unused number is {self._last_seq + 1}")
        if seq > self._last_seq + 1:
            self._refuse(f"use the number {seq}, which skips {self._last_seq + 1}")
        self.unsent.popleft()
        self._last_seq = seq
        self._assign_number(message, seq)
        self._call.sent.append(seq)

    def _resend(self, seq: int, message: Message) -> None:
        if seq != self._seqs[message]:
            self._refuse(f"send message {self._seqs[message]} again, with the number {seq}")
        if seq not in self.arrived_token.rtr:
            self._refuse(f"resend message {seq}, which wasn't in token.rtr when the token arrived")
        if seq in self._call.resent:
            self._refuse(f"resend message {seq} twice in one visit")
        self._require_function("retransmit", "resend a message")
        self._call.resent.append(seq)

    def deliver(self, message: Message) -> None:
        """Record a call to `node.deliver`. If the call breaks a rule, stop the learner's function instead."""
        seq = self._seqs.get(message)
        self._call.refused_word = message.text  # This is cleared if all the checks pass.
        if seq is None:
            self._refuse(f"deliver “{message.text},” which hasn't been sent yet")
        if seq <= self.delivered_seq:
            self._refuse(f"deliver message {seq} a second time")
        if seq > self.delivered_seq + 1:
            self._refuse(f"deliver message {seq} before message {self.delivered_seq + 1}")
        self._call.refused_word = ""
        self.delivered_seq = seq
        self.undelivered.discard(seq)
        self._delivered_words.append(message.text)
        self._call.delivered.append(seq)

    def _get_oldest_unsent(self) -> Message | None:
        """Return the next message to send, or None if there is none or the learner's code has lost it."""
        if not self.unsent:
            return None
        weak_reference = self.unsent[0]
        return weak_reference()

    def _assign_number(self, message: Message, seq: int) -> None:
        self.referenced[seq] = message
        self.words[seq] = message.text
        self._seqs[message] = seq

    def _require_function(self, function: str, action: str) -> None:
        if self._call.function != function:
            self._refuse(f"{action} in {self._call.function}, but that belongs in {function}")

    def _refuse(self, action: str) -> NoReturn:
        self._program.stop(f"{self.name} tries to {action}.")

    # Recording

    def take_snapshot(self) -> Snapshot:
        """Return the current state of the node and the token. Their fields must have valid values."""
        node = self.node
        added = {f"node.{name}": value for name, value in vars(node).items() if name not in NODE_FIELDS}
        variables = {name: format_value(value) for name, value in (added | self._program.variables).items()}
        queue = tuple(item.text if isinstance(item, Message) else format_value(item) for item in node.queue)
        delivered = tuple(self._delivered_words)
        state = NodeState(self.name, node.aru, tuple(sorted(node.copies)), queue, delivered, variables)
        return Snapshot(state, freeze_token(self.token))

    def _note_line(self, line: int) -> None:
        self._call.lines.add(line)
        with suppress(AttributeError, TypeError):  # An invalid field is reported after the call.
            fields = self._copy_fields()
            self._call.writers |= dict.fromkeys(_list_changed(self._fields, fields), line)
            self._fields = fields

    def _copy_fields(self) -> dict[str, object]:
        """Return a summary of each field, for detecting changes.

        The result must not refer to any messages, because the learner's code would then appear to be keeping them.
        """
        node = self.node
        fields = {"node.aru": node.aru, "node.copies": len(node.copies), "node.queue": len(node.queue)}
        return fields | self._copy_token_fields()

    def _copy_token_fields(self) -> dict[str, object]:
        token = self.token
        return {
            "token.seq": token.seq,
            "token.aru": token.aru,
            "token.lowered_by": token.lowered_by,
            "token.rtr": copy(token.rtr),
        }


def _list_changed(before: dict[str, object], after: dict[str, object]) -> list[str]:
    return [name for name, value in before.items() if after[name] != value]

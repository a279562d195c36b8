"""The objects that the learner's code works with in the programming exercises.

`lessons/exercises/starter.py` describes them. In Totem, `seq` is the last sequence number used, `aru` is the number up
to which all messages have been received, and `rtr` lists the retransmission requests.
"""

import re
import reprlib
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

from totemviz.activities.exercises.reports import TokenState
from totemviz.sanitize import escape_controls

NODE_FIELDS = ("name", "members", "queue", "copies", "aru")
_MAX_SEQ = 2**31
_UNSTABLE_REPR = re.compile(r"<[^<>]* 0x\w+>|<[^<>]*\.\.\.[^<>]*>")
"""Matches a default `repr` with a memory address, including one that `reprlib` has abbreviated."""


@dataclass(slots=True)
class Token:
    """The token during one visit. The class uses `__slots__`, so assigning to a misspelled field raises an error."""

    seq: int
    aru: int
    lowered_by: str | None
    rtr: list[int]


@dataclass(frozen=True, eq=False, repr=False)
class Message:
    """One node's copy of a message. It has no sequence number, because the learner's code must assign one."""

    sender: str
    text: str

    def __repr__(self) -> str:
        return f"<{self.text}>"

    # The checker recognizes a message by its identity, and an immutable object can serve as its own copy.
    def __copy__(self) -> Message:
        return self

    def __deepcopy__(self, _: object) -> Message:
        return self


class Actions(Protocol):
    """The interface of the object that validates and records a node's actions."""

    def pass_token(self, name: str) -> None: ...
    def multicast(self, seq: int, message: Message) -> None: ...
    def deliver(self, message: Message) -> None: ...


class Node:
    """A node as the learner sees it. Any instance attribute that isn't in `NODE_FIELDS` was added by the learner."""

    __slots__ = ("__actions", "__dict__")

    def __init__(self, name: str, members: str, aru: int, actions: Actions) -> None:
        self.name = name
        self.members = list(members)
        self.queue: list[Message] = []
        self.copies: dict[int, Message] = {}
        self.aru = aru
        self.__actions = actions

    def __repr__(self) -> str:
        return f"<node {self.name}>"

    def pass_token(self, name: str) -> None:
        self.__actions.pass_token(name)

    def multicast(self, seq: int, message: Message) -> None:
        if not is_seq(seq):
            raise TypeError(f"node.multicast takes a sequence number first, not {format_value(seq)}")
        if not isinstance(message, Message):
            raise TypeError(f"node.multicast takes a message, not {format_value(message)}")
        self.__actions.multicast(seq, message)

    def deliver(self, message: Message) -> None:
        if not isinstance(message, Message):
            raise TypeError(f"node.deliver takes a message, not {format_value(message)}")
        self.__actions.deliver(message)


def is_seq(value: object) -> bool:
    """Return whether a value can be a sequence number."""
    return type(value) is int and 0 <= value < _MAX_SEQ


def format_value(value: object) -> str:
    """Return a short, printable representation of a value. It omits memory addresses so that it is reproducible."""
    try:
        text = reprlib.repr(dict(value) if isinstance(value, dict) else value)
    except ValueError:  # Python limits the size of integers that can be converted to strings.
        text = "..."
    return escape_controls(_UNSTABLE_REPR.sub("<object>", text))


def freeze_token(token: Token) -> TokenState:
    """Return an immutable copy of a token's fields."""
    return TokenState(token.seq, token.aru, token.lowered_by, tuple(token.rtr))


def iter_invalid_fields(node: Node, token: Token, members: str) -> Iterator[tuple[str, str, object]]:
    """Yield (name, expected kind, value) for each field that has the wrong kind of value or has been deleted."""
    node_aru = getattr(node, "aru", None)
    if not is_seq(node_aru):
        yield "node.aru", "a sequence number", node_aru
    queue = getattr(node, "queue", None)
    if not isinstance(queue, (list, deque)):
        yield "node.queue", "a list", queue
    copies = getattr(node, "copies", None)
    if not isinstance(copies, dict) or not all(map(is_seq, copies)):
        yield "node.copies", "a dict whose keys are sequence numbers", copies
    seq = getattr(token, "seq", None)
    if not is_seq(seq):
        yield "token.seq", "a sequence number", seq
    token_aru = getattr(token, "aru", None)
    if not is_seq(token_aru):
        yield "token.aru", "a sequence number", token_aru
    lowered_by = getattr(token, "lowered_by", "")  # None is a valid value, so it can't mean a deleted field.
    if lowered_by not in (None, *members):
        yield "token.lowered_by", "a member's name or None", lowered_by
    rtr = getattr(token, "rtr", None)
    if not isinstance(rtr, (list, tuple, set, deque)) or not all(map(is_seq, rtr)):
        yield "token.rtr", "a list of sequence numbers", rtr

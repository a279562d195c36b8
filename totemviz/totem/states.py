"""Names of the membership protocol: states and the reasons to gather (``totemsrp.c: memb_state, gather_state_from``).

What each input does in each state is a table too: ``totemviz.totem.transitions``.
"""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Self


class State(StrEnum):
    """Membership state of a node."""

    OPERATIONAL = "OPERATIONAL"
    GATHER = "GATHER"
    COMMIT = "COMMIT"
    RECOVERY = "RECOVERY"

    @property
    def number(self) -> int:
        """The state's number in corosync's debug lines, from 1 (``totemsrp.c: enum memb_state``)."""
        return list(State).index(self) + 1


OPERATIONAL, GATHER, COMMIT, RECOVERY = State
"""The states by themselves, for what runs at every token: to find a member in its class costs Python 3.11 as much as
three calls.
"""


class Worded(IntEnum):
    """Numbers of a real program, each with the words (``text``) that it prints for it."""

    text: str

    def __new__(cls, number: int, text: str) -> Self:
        """The number with its words."""
        made = int.__new__(cls, number)
        made._value_ = number
        made.text = text
        return made


class Gather(Worded):
    """Why GATHER was entered, as corosync logs it."""

    CONSENSUS_TIMEOUT = 0, "consensus timeout"
    MISSING = 1, "MISSING"
    TOKEN_LOST_OPERATIONAL = 2, "The token was lost in the OPERATIONAL state."
    CONSENSUS_EXPIRED = 3, "The consensus timeout expired."
    TOKEN_LOST_COMMIT = 4, "The token was lost in the COMMIT state."
    TOKEN_LOST_RECOVERY = 5, "The token was lost in the RECOVERY state."
    FAILED_TO_RECEIVE = 6, "failed to receive"
    FOREIGN_MESSAGE_OPERATIONAL = 7, "foreign message in operational state"
    FOREIGN_MESSAGE_GATHER = 8, "foreign message in gather state"
    MERGE_OPERATIONAL = 9, "merge during operational state"
    MERGE_GATHER = 10, "merge during gather state"
    MERGE_JOIN = 11, "merge during join"
    JOIN_OPERATIONAL = 12, "join during operational state"
    JOIN_COMMIT = 13, "join during commit state"
    JOIN_RECOVERY = 14, "join during recovery"
    INTERFACE_CHANGE = 15, "interface change"


TOKEN_LOST = frozenset({Gather.TOKEN_LOST_OPERATIONAL, Gather.TOKEN_LOST_COMMIT, Gather.TOKEN_LOST_RECOVERY})

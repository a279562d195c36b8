"""The membership states and the reasons for entering GATHER.

They mirror `memb_state` and `gather_state_from` in `totemsrp.c`. For the transitions between the states, see
`totemviz.protocols.totem.transitions`.
"""

from enum import IntEnum, StrEnum
from typing import Self


class MembershipState(StrEnum):
    """The state of a node in the Totem membership protocol.

    A node is normally `OPERATIONAL`. To form a new ring, it agrees on the members in `GATHER`, confirms them with the
    commit token in `COMMIT`, and exchanges the old ring's missing messages in `RECOVERY`.
    """

    OPERATIONAL = "OPERATIONAL"
    GATHER = "GATHER"
    COMMIT = "COMMIT"
    RECOVERY = "RECOVERY"


OPERATIONAL, GATHER, COMMIT, RECOVERY = MembershipState
"""Module-level aliases of the states, for code that runs on every token visit.

Looking up an enum member on its class is slower than looking up a global name.
"""


class DescribedIntEnum(IntEnum):
    """A base class for integer enums whose members also have a `text` attribute, with the wording of the real log.

    Define each member as a pair, as in `CONSENSUS_TIMEOUT = 0, "consensus timeout"`.
    """

    text: str

    def __new__(cls, number: int, text: str) -> Self:
        """Create a member from its value and its text."""
        member = int.__new__(cls, number)
        member._value_ = number
        member.text = text
        return member


class GatherReason(DescribedIntEnum):
    """The reason why a node entered the GATHER state, in which the nodes agree on a new membership.

    A member's value and its `text` attribute are the number and the words in corosync's log message, "entering GATHER
    state from 0(consensus timeout)".
    """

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


NO_GATHER_REASON = -1
"""The `reason` with which a node enters any state other than GATHER."""

TOKEN_LOSS_REASONS = frozenset(
    {GatherReason.TOKEN_LOST_OPERATIONAL, GatherReason.TOKEN_LOST_COMMIT, GatherReason.TOKEN_LOST_RECOVERY}
)

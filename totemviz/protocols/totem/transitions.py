"""The transition table of the Totem membership state machine.

The table defines what each input does in each state. It drives `TotemStateMachine`, and the state panel, the
documentation, and the tests also read it. In its texts, a number in parentheses is the `GatherReason` code that
corosync logs.
"""

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Any

import msgspec

from totemviz.protocols.totem import membership, ordering, recovery, token
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY, GatherReason, MembershipState
from totemviz.protocols.totem.wire import CommitToken


class RingInput(StrEnum):
    """An input to the Totem state machine, which selects a row of `TRANSITIONS` in `dispatch_input`.

    `TOKEN_LOSS`, `CONSENSUS`, and `JOIN_TIMER` are timeouts. The other members are the types of received messages.
    `ORF_TOKEN` is the regular token. `OWN_MCAST` comes from this node's ring, and the `FOREIGN_*` messages come from
    another ring.
    """

    TOKEN_LOSS = "token loss timer"
    CONSENSUS = "consensus timer"
    JOIN_TIMER = "join timer"
    ORF_TOKEN = "ORF token"
    COMMIT_TOKEN = "commit token"
    OWN_MCAST = "own-ring mcast"
    FOREIGN_MCAST = "foreign mcast"
    FOREIGN_MERGE_DETECT = "foreign merge detect"
    JOIN = "join"
    HOLD_CANCEL = "hold cancel"


class Transition(msgspec.Struct, frozen=True):
    """The response of the Totem state machine to one input in one state, as an entry of `TRANSITIONS`.

    Attributes:
        text: A short description for users.
        handler: The function to call, or None if the input is ignored.
        arguments: Extra arguments for the handler, such as a `GatherReason`.
        to: The states that the handler can enter.
    """

    text: str
    handler: Callable[..., None] | None = None
    arguments: tuple[Any, ...] = ()
    to: tuple[MembershipState, ...] = ()


IGNORED = Transition("ignored")


def _handle_commit_token_in_recovery(node: TotemInstance, message: CommitToken) -> None:
    """Send the first ORF token when the commit token first returns to the representative in RECOVERY."""
    if node.is_rep and not node.originated_orf_token:
        node.originated_orf_token = True
        token.send_initial_token(node)
        token.arm_token_timers(node)


_STORE = Transition("store, advance my_aru", ordering.store_message)
_VISIT = Transition("process the token; after FAILED TO RECEIVE, enter GATHER (6)", token.handle_token, to=(GATHER,))
_HOLD = Transition("if this node is the representative, resend the token", token.handle_hold_cancel)

TRANSITIONS: Mapping[RingInput, Mapping[MembershipState, Transition]] = {
    RingInput.TOKEN_LOSS: {
        OPERATIONAL: Transition(
            "log 'A processor failed …' and enter GATHER (2)", membership.handle_token_loss_in_operational, to=(GATHER,)
        ),
        GATHER: Transition(
            "no commit token followed the consensus, so enter GATHER again (3)",
            membership.handle_token_loss_in_gather,
            to=(GATHER,),
        ),
        COMMIT: Transition("GATHER (4)", membership.handle_token_loss_in_commit, to=(GATHER,)),
        RECOVERY: Transition(
            "restore the old ring and enter GATHER (5)", membership.handle_token_loss_in_recovery, to=(GATHER,)
        ),
    },
    RingInput.CONSENSUS: {
        OPERATIONAL: IGNORED,
        GATHER: Transition(
            "mark the nodes that didn't agree as failed, and enter GATHER (0)",
            membership.handle_consensus_timeout,
            to=(GATHER,),
        ),
        COMMIT: IGNORED,
        RECOVERY: IGNORED,
    },
    RingInput.JOIN_TIMER: {
        OPERATIONAL: IGNORED,
        GATHER: Transition("send join", membership.handle_join_timeout),
        COMMIT: Transition("send join", membership.handle_join_timeout),
        RECOVERY: IGNORED,
    },
    RingInput.ORF_TOKEN: {
        OPERATIONAL: _VISIT,
        GATHER: Transition("ignored (discard flag)", token.handle_token),
        COMMIT: Transition("ignored", token.handle_token),
        RECOVERY: Transition(
            "process the token; after two rotations without retransmits, enter OPERATIONAL",
            token.handle_token,
            to=(OPERATIONAL,),
        ),
    },
    RingInput.COMMIT_TOKEN: {
        OPERATIONAL: IGNORED,
        GATHER: Transition(
            "if it lists this node's candidates and a newer ring ID, enter COMMIT",
            membership.handle_commit_token_in_gather,
            to=(COMMIT,),
        ),
        COMMIT: Transition("if complete: RECOVERY", recovery.handle_commit_token_in_commit, to=(RECOVERY,)),
        RECOVERY: Transition(
            "if this node is the representative, send the first ORF token", _handle_commit_token_in_recovery
        ),
    },
    RingInput.OWN_MCAST: {
        OPERATIONAL: Transition("store the message, advance my_aru, and deliver", ordering.store_message),
        GATHER: _STORE,
        COMMIT: _STORE,
        RECOVERY: Transition(
            "store the message in the regular or recovery queue, and advance my_aru", ordering.store_message
        ),
    },
    RingInput.FOREIGN_MCAST: {
        OPERATIONAL: Transition(
            "add the sender and enter GATHER (7)",
            membership.handle_foreign_message_in_operational,
            (GatherReason.FOREIGN_MESSAGE_OPERATIONAL,),
            (GATHER,),
        ),
        GATHER: Transition(
            "if the sender is unknown, add it and enter GATHER (8)",
            membership.handle_foreign_message_in_gather,
            (GatherReason.FOREIGN_MESSAGE_GATHER,),
            (GATHER,),
        ),
        COMMIT: IGNORED,
        RECOVERY: IGNORED,
    },
    RingInput.FOREIGN_MERGE_DETECT: {
        OPERATIONAL: Transition(
            "add the sender and enter GATHER (9)",
            membership.handle_foreign_message_in_operational,
            (GatherReason.MERGE_OPERATIONAL,),
            (GATHER,),
        ),
        GATHER: Transition(
            "if the sender is unknown, add it and enter GATHER (10)",
            membership.handle_foreign_message_in_gather,
            (GatherReason.MERGE_GATHER,),
            (GATHER,),
        ),
        COMMIT: IGNORED,
        RECOVERY: IGNORED,
    },
    RingInput.JOIN: {
        OPERATIONAL: Transition(
            "unless it is outdated or lists this node as failed, compare the lists and enter GATHER (11 or 12)",
            membership.handle_join_in_operational,
            to=(GATHER,),
        ),
        GATHER: Transition(
            "compare the lists; on consensus, the lowest node enters COMMIT; if they differ, enter GATHER (11)",
            membership.process_join,
            to=(COMMIT, GATHER),
        ),
        COMMIT: Transition(
            "if it is a current join from a candidate, compare the lists and enter GATHER (13)",
            membership.handle_join_in_commit,
            to=(GATHER,),
        ),
        RECOVERY: Transition(
            "if it is a current join from a candidate, restore the old ring and enter GATHER (5, then 14)",
            membership.handle_join_in_recovery,
            to=(GATHER,),
        ),
    },
    RingInput.HOLD_CANCEL: {
        OPERATIONAL: _HOLD,
        GATHER: Transition("note that the ring is no longer idle", token.handle_hold_cancel),
        COMMIT: _HOLD,
        RECOVERY: _HOLD,
    },
}


def dispatch_input(node: TotemInstance, ring_input: RingInput, *arguments: Any) -> None:
    """Call the handler for `ring_input` in the node's current state, if there is one.

    The handler comes from `TRANSITIONS`. It receives `node`, then `arguments` (such as the received message), and then
    the transition's own arguments. Its effects are appended to `node.out`.
    """
    transition = TRANSITIONS[ring_input][node.state]
    if transition.handler is not None:
        transition.handler(node, *arguments, *transition.arguments)

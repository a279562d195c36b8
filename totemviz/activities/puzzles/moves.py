"""The moves that a learner can make in a puzzle, such as dropping a packet, and the turns at which they are possible.

A move names its moment by content, such as "the message that sets the memory to 4096," and never by a time or an event
ID. The same moves can therefore be replayed after a rule has changed the timing of the run.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Literal, NamedTuple

type Node = Literal["A", "B", "C"]

NODE_IDS: dict[Node, int] = {"A": 1, "B": 2, "C": 3}
NODES: dict[int, Node] = {nodeid: node for node, nodeid in NODE_IDS.items()}

INITIAL_VALUE = 2048
VALUES: dict[Node, int] = {"A": 4096, "B": 6144, "C": 8192}
"""The memory of VM 100 that each node's admin sets, in MiB. A value therefore identifies its author."""


class Verb(StrEnum):
    """What a move does to a packet (`DROP`, `DELAY`, and `DUPLICATE`) or to a node."""

    DROP = "drop"
    DELAY = "delay"
    DUPLICATE = "duplicate"
    WRITE = "write"
    CUT_POWER = "cut_power"
    BOOT = "boot"
    ISOLATE = "isolate"
    RECONNECT = "reconnect"


class CueKind(StrEnum):
    """A kind of moment at which a level can offer moves.

    Attributes:
        MESSAGE: A message with an admin's write is in flight.
        TOKEN: The token that follows such a message is in flight.
        OK: An admin has just got an OK for a write.
        QUIET: The cluster has had time to settle.
    """

    MESSAGE = "message"
    TOKEN = "token"
    OK = "ok"
    QUIET = "quiet"


class Cue(NamedTuple):
    """The name of a moment at which a move is possible.

    Attributes:
        kind: What happens at that moment.
        value: The value of the write that the moment belongs to, or 0 if the cluster is quiet.
        transmission: For a packet, 1 when it is first sent, 2 when it is first resent, and so on.
    """

    kind: CueKind
    value: int = 0
    transmission: int = 1

    @property
    def is_packet(self) -> bool:
        """Whether the moves at this moment apply to a packet, rather than to a node."""
        return self.kind in (CueKind.MESSAGE, CueKind.TOKEN)

    @property
    def is_resent(self) -> bool:
        """Whether the packet has been sent before."""
        return self.transmission > 1

    @property
    def content(self) -> str:
        """What the packet is or carries, such as `the token` or `memory: 4096`."""
        if self.kind is CueKind.TOKEN:
            return "the resent token" if self.is_resent else "the token"
        return f"the resent memory: {self.value}" if self.is_resent else f"memory: {self.value}"


QUIET = Cue(CueKind.QUIET)

_DESCRIPTIONS = {
    Verb.DROP: "dropped {content} to {node}",
    Verb.DELAY: "delayed {content} to {node}",
    Verb.DUPLICATE: "duplicated {content} to {node}",
    Verb.WRITE: "wrote memory: {value} on {node}",
    Verb.CUT_POWER: "cut the power to {node}",
    Verb.BOOT: "turned {node} on",
    Verb.ISOLATE: "isolated {node}",
    Verb.RECONNECT: "reconnected {node}",
}


class Move(NamedTuple):
    """One move. At the moment `cue`, it applies `verb` to `node`, or to the packet that is on its way to `node`."""

    cue: Cue
    node: Node
    verb: Verb

    def describe(self) -> str:
        """Return the words that follow "You" in a sentence about this move, such as "dropped the token to A"."""
        return _DESCRIPTIONS[self.verb].format(content=self.cue.content, node=self.node, value=VALUES[self.node])


class Target(NamedTuple):
    """A packet or a node that the learner can choose at a turn.

    Attributes:
        cue: The moment.
        node: The node, or the recipient of the packet.
        source: The sender of the packet, or the node itself.
        sent_event: The ID of the event that sent the packet, or 0.
        verbs: The actions that are available for the target.
    """

    cue: Cue
    node: Node
    source: Node
    sent_event: int = 0
    verbs: tuple[Verb, ...] = ()

    def make_move(self, verb: Verb) -> Move:
        """Return the move that applies `verb` to this target."""
        return Move(self.cue, self.node, verb)


def list_playable(targets: Sequence[Target]) -> list[int]:
    """Return the indexes of the targets on which a move is possible."""
    return [index for index, target in enumerate(targets) if target.verbs]


class Turn(NamedTuple):
    """A point at which the run waits for the learner.

    Attributes:
        number: The count of the turn in its attack. It stays the same while the learner makes several moves at once.
        targets: The packets in flight, or else the nodes. A target that has no possible move left has no verbs.
    """

    number: int
    targets: tuple[Target, ...]

    @property
    def moves(self) -> list[Move]:
        """All moves that are possible now."""
        return [target.make_move(verb) for target in self.targets for verb in target.verbs]

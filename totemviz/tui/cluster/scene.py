"""Everything that the Cluster view shows at one point in time, independent of the size of the screen."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from totemviz.narration.formatting import format_duration
from totemviz.state.rings import RingStatus
from totemviz.tui.cluster.layers import Layer
from totemviz.tui.color_palette import Tone
from totemviz.units import SECOND


class Label(NamedTuple):
    """One fact, with several wordings so that it fits into any width.

    Attributes:
        kind: What the label states, such as `disk_hung`. The tests check each kind against the simulation.
        wordings: The wordings, from the longest to the shortest.
        solid: Whether the layer is acting or is the cause of a problem, and is therefore filled with its color.
        value: The number or the numbers that the wordings contain, if any.
    """

    kind: str = ""
    tone: Tone = Tone.FAINT
    wordings: tuple[str, ...] = ("",)
    solid: bool = False
    value: object = None

    def __bool__(self) -> bool:
        return bool(self.kind)

    def fit(self, width: int) -> str:
        """Return the longest wording that fits, or else the shortest one, truncated."""
        return fit_text(width, *self.wordings)


NO_LABEL = Label()


def create_label(kind: str, tone: Tone, *wordings: str, solid: bool = False, value: object = None) -> Label:
    """Return a label with these wordings, from the longest to the shortest."""
    return Label(kind, tone, wordings, solid, value)


def fit_text(width: int, *wordings: str) -> str:
    """Return the first wording that fits, or else the last one, truncated."""
    for wording in wordings:
        if len(wording) <= width:
            return wording
    return f"{wordings[-1][: width - 1]}…" if width > 1 else ""


def format_countdown(duration_ns: int) -> str:
    """Format a duration with few digits, so that it doesn't flicker: `315 µs`, `2.2 s`, `41 s`."""
    if duration_ns < SECOND:
        return format_duration(max(0, duration_ns))
    return f"{duration_ns / SECOND:.1f} s" if duration_ns < 10 * SECOND else f"{duration_ns // SECOND} s"


class Block(NamedTuple):
    """A layer of a node: its state, its content, and one more detail."""

    state: Label = NO_LABEL
    content: Label = NO_LABEL
    detail: Label = NO_LABEL


class Receipt(Enum):
    """Whether a node has a message.

    `OLD` and `NEW` messages are delivered. A `BUFFERED` one waits for an earlier message, which is `MISSING`.
    """

    OLD = auto()
    NEW = auto()
    BUFFERED = auto()
    MISSING = auto()
    PENDING = auto()


class MessageRow(NamedTuple):
    """The recent messages of a node, from `first_seq` on. All nodes of a membership have the same columns.

    Attributes:
        gap_index: The index of the first message that any member is missing, or None.
    """

    first_seq: int = 0
    receipts: tuple[Receipt, ...] = ()
    gap_index: int | None = None

    @property
    def cell_width(self) -> int:
        """The number of columns that one message takes."""
        return len(str(self.first_seq + len(self.receipts) - 1)) + 2

    def select(self, count: int) -> list[tuple[int, Receipt]]:
        """Return up to `count` pairs of sequence number and receipt: the latest ones, or those from a gap on."""
        start = max(0, len(self.receipts) - count)
        if self.gap_index is not None:
            start = min(start, self.gap_index)
        return list(enumerate(self.receipts[start : start + max(0, count)], self.first_seq + start))


class Checklist(NamedTuple):
    """How far the current write is on one node.

    Each tuple has one entry for each message of the write. A message that isn't sent yet has the sequence number -1.
    """

    seqs: tuple[int, ...] = ()
    delivered: tuple[bool, ...] = ()
    applied: tuple[bool, ...] = ()
    durable: tuple[bool, ...] = ()
    is_lost: bool = False

    @property
    def columns(self) -> tuple[tuple[bool, ...], ...]:
        """The delivered, applied, and durable marks."""
        return self.delivered, self.applied, self.durable


@dataclass(frozen=True, slots=True)
class NodeScene:
    """One node.

    Attributes:
        short_name: The node's letter, or its host name if it has no letter.
        watchdog_share: The part of the watchdog's countdown that has passed, from 0 to 1.
        feed: The connection from the watchdog to the HA lock. `fuse`, `storage`, and `cpg` are the connections from
            pmxcfs to the layers above it, to the disk, and to corosync.
        timeout_share: The part of the token or consensus timeout that has passed, or None if neither is a threat.
        stop: The current stage of the token visit or of the membership change, from 1. It is 0 if there is none.
        replies: In gather, each node that this node waits for, and whether it has agreed.
        link: A problem with the packets that are sent to this node.
        qdevice: The node's connection to the QDevice.
    """

    nodeid: int
    short_name: str
    host_name: str
    is_offline: bool
    is_forming: bool
    status: Label
    guests: Label
    watchdog: Label
    watchdog_share: float
    feed: Label
    lock: Label
    client: Block
    fuse: Label
    pmxcfs: Block
    storage: Label
    disk: Block
    cpg: Label
    corosync: Block
    timeout_share: float | None
    stop: int
    replies: tuple[tuple[str, bool], ...]
    messages: MessageRow
    checklist: Checklist
    link: Label
    qdevice: Label

    @property
    def labels(self) -> Iterator[Label]:
        """All labels of the node that aren't empty."""
        single = self.status, self.guests, self.watchdog, self.feed, self.lock, self.fuse, self.storage, self.cpg
        blocks = *self.client, *self.pmxcfs, *self.disk, *self.corosync
        return filter(None, (*single, *blocks, self.link, self.qdevice))

    @property
    def has_problem(self) -> bool:
        """Whether anything is wrong with the node."""
        return any(label.tone is Tone.PROBLEM for label in self.labels)


class TokenMotion(Enum):
    """How a token is drawn. `CIRCLING` stands for a token that moves too fast to be followed."""

    VISITING = auto()
    HELD = auto()
    IN_FLIGHT = auto()
    UNREAD = auto()
    LOST = auto()
    CIRCLING = auto()


class TokenScene(NamedTuple):
    """A token or a commit token.

    Attributes:
        node: The node that has the token or that sent it.
        progress: The part of the hop (`IN_FLIGHT`) or of the lap (`CIRCLING`) that the token has covered.
        tags: What the token carries.
    """

    motion: TokenMotion
    node: int
    tags: tuple[Label, ...]
    progress: float = 0.0
    tone: Tone = Tone.TOKEN


class PacketScene(NamedTuple):
    """A multicast on the network.

    Attributes:
        progress: The part of the way that the packet has covered.
        event_id: The event that sent the packet, or -1.
    """

    source: int
    targets: tuple[int, ...]
    label: Label
    progress: float
    event_id: int


@dataclass(frozen=True, slots=True)
class RingScene:
    """Nodes that share a ring, or the nodes that have no ring.

    Attributes:
        captions: What is written on the ring, with the most important label first.
        aru: The aru of the token, or None if it is unknown.
        network: What is written on the network while no packet is on it.
    """

    nodeids: tuple[int, ...]
    status: RingStatus
    is_stalled: bool
    token: TokenScene | None
    captions: tuple[Label, ...]
    aru: int | None
    packet: PacketScene | None
    network: Label


@dataclass(frozen=True, slots=True)
class Scene:
    """The whole picture.

    Attributes:
        is_lesson: Whether only some layers are revealed. Explanations then matter more than white space.
        nodes: The nodes by ID, in the order in which they are drawn.
        splits: The pairs of neighboring nodes between which the network is cut in two.
        faulty_links: For each node with a `link` label, the source and target of one faulty link.
        redundant_links: The state of each link, if corosync has more than one.
        write: The current write, and `verdict` is whether it is safe.
    """

    layers: frozenset[Layer]
    is_lesson: bool
    nodes: dict[int, NodeScene]
    rings: tuple[RingScene, ...]
    splits: tuple[tuple[int, int], ...] = ()
    faulty_links: dict[int, tuple[int, int]] = field(default_factory=dict)
    redundant_links: tuple[Label, ...] = ()
    qdevice: Label = NO_LABEL
    write: Label = NO_LABEL
    verdict: Label = NO_LABEL
    order_note: Label = NO_LABEL

    def find_ring(self, nodeid: int) -> RingScene:
        """Return the ring that a node belongs to."""
        return next(ring for ring in self.rings if nodeid in ring.nodeids)

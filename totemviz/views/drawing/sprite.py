"""Sprites, which are the moving parts of a picture. `totemviz.views.drawing.transition` animates them.

A moving sprite is drawn as a *chip*, which is a short text on a colored background.
"""

import sys
from collections.abc import Mapping, Sequence
from enum import IntEnum, auto
from types import MappingProxyType
from typing import NamedTuple

from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Paint, Tone

type Cell = tuple[str, Paint, Paint, bool]
"""A character, its color, its background color, and whether it is bold."""

type Patch = Mapping[tuple[int, int], Cell]
"""A subset of the cells of a canvas, keyed by (column, row)."""

ON_APPEARANCE = sys.maxsize
"""The `departure` value that makes a sprite slide from its origin whenever the sprite first appears."""


class Leg(IntEnum):
    """The types of movement. The legs of a message's journey are in chronological order, so they can be compared.

    Attributes:
        TOKEN: The token moves along its loop.
        QUEUE: A change goes from the client to the send queue.
        SEND: A packet leaves its sender.
        FLIGHT: A packet that was already in flight continues.
        DELIVER: A change leaves corosync on a node that has received it.
        APPLY: The change enters pmxcfs.
        CACHE: The change reaches the page cache.
        FLUSH: The change reaches the disk.
        REPLY: The result returns to the client.
        STALL: A red line grows to show a stall spreading from one process to the next.
    """

    TOKEN = auto()
    QUEUE = auto()
    SEND = auto()
    FLIGHT = auto()
    DELIVER = auto()
    APPLY = auto()
    CACHE = auto()
    FLUSH = auto()
    REPLY = auto()
    STALL = auto()


class Sprite(NamedTuple):
    """Something in a picture that travels along a path, such as the token or one copy of a packet.

    Attributes:
        text: The text of the chip that represents the sprite while it moves, or "" for a line that grows.
        tone: The color of that chip.
        path: The cells from the origin to the destination. For the token, these are the cells of one lap.
        position: The sprite's index in `path`. Each completed lap adds the length of the path.
        leg: The type of movement.
        departure: The ID of the event at which the sprite left its origin, or -1 if it has no origin.
        origin: The position at which it started. For the token, this is the latest node that it has reached.
        goal: The region at the destination, which keeps its previous content until the sprite has arrived.
        covered: The cells that the sprite has replaced, as `Canvas.track_covered` collects them.
        route: The cells of the line that the sprite follows. They stay visible until the sprite arrives.
        is_lost: Whether the sprite will never move again.
    """

    text: str
    tone: Tone
    path: Sequence[Offset]
    position: int
    leg: Leg = Leg.SEND
    departure: int = -1
    origin: int = 0
    goal: Region = Region()
    covered: Patch = MappingProxyType({})
    route: Patch = MappingProxyType({})
    is_lost: bool = False

    def lose(self, tone: Tone) -> Sprite:
        """Return a copy that is marked as lost. It moves as a plain square, because the packet was intact when sent."""
        return self._replace(text="■", tone=tone, is_lost=True)

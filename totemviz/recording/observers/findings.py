"""The results that the observers report after analyzing a capture."""

from typing import NamedTuple

from totemviz.events.events import Body
from totemviz.recording.rules import Rule

JUST_AFTER_NS = 1
"""Add this to the time of a packet to place an event directly after that packet."""


class Inference(NamedTuple):
    """An event on `node` (or `WORLD`) at the Unix time `time_ns`, which follows from the packets by `rule`."""

    time_ns: int
    node: int
    body: Body
    rule: Rule


class Drop(NamedTuple):
    """A copy of a message that `source` sent at the Unix time `time_ns`, and that never reached `target`.

    `knet_seq` is the knet sequence number of its packet, or 0 if it has none or wasn't captured.
    """

    time_ns: int
    source: int
    target: int
    knet_seq: int
    data: bytes

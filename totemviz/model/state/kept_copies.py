"""The copies of messages that each node keeps for retransmission, and the aru readings that let it discard them.

A node discards its copy of a message only after the token's aru has covered the message at two visits in a row
(`totemsrp.c: messages_free`). One reading isn't enough, because a node that lacks the message might not have had the
token yet. A simulation reports each discard. For a capture, the discards are inferred from the readings.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum, auto

from totemviz.events.events import UNKNOWN
from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.multicasts import NO_ARU, MulticastProgress
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.token import AruReadings
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.effects import TokenIgnored, TokenReceived


class CopyStatus(Enum):
    """What a node has of one message. `NOT_YET` means that the message isn't known to have arrived or been lost."""

    DISCARDED = auto()
    KEPT = auto()
    MISSING = auto()
    NOT_YET = auto()


def record_reading(state: ClusterData, node: NodeSnapshot, token: TokenReceived) -> None:
    """Record the aru that a node has read from the token, and the copies that it discarded as a result."""
    old = node.aru_readings
    if old is None or old.ring_id != token.ring_id:
        old = AruReadings(token.ring_id)
    aru = 0 if token.aru == NO_ARU else token.aru
    covered_twice = min(aru, old.latest)
    discarded = old.discarded
    if token.freed == UNKNOWN:
        discarded = max(discarded, covered_twice)
    elif token.freed > 0:
        covered = aru if ProtocolRule.SECOND_ARU_READING in state.missing_rules else covered_twice
        limit = min(covered, token.my_aru)
        # The sum is an estimate, which is too high if safe delivery holds messages back. The limit corrects it.
        discarded = min(discarded + token.freed, limit) if discarded >= 0 else limit
    node.aru_readings = AruReadings(token.ring_id, old.latest, aru, old.discarded, discarded)


def record_ignored_token(node: NodeSnapshot, token: TokenIgnored) -> None:
    """Record the copies that a node discarded before it noticed that the token was a duplicate or a foreign one."""
    old = node.aru_readings
    if old is not None and old.discarded >= 0 and token.freed > 0:
        discarded = old.discarded + token.freed
        # The ignored token was the other reading that covered these messages.
        node.aru_readings = old._replace(previous=max(old.previous, discarded), discarded=discarded)


def get_copy_status(state: ClusterData, nodeid: int, seq: int) -> CopyStatus | None:
    """Return what a node has of the message `seq` of the ring whose token it read last, or None if that is unknown."""
    readings = state.nodes[nodeid].aru_readings
    if readings is None or readings.discarded < 0:
        return None
    if seq <= readings.discarded:
        return CopyStatus.DISCARDED
    message = state.multicasts.messages.get((readings.ring_id, seq))
    is_received = message is not None and nodeid in message.received
    if is_received or seq <= state.multicasts.get_aru(nodeid, readings.ring_id):
        return CopyStatus.KEPT
    is_missing = message is not None and nodeid in message.lacking
    return CopyStatus.MISSING if is_missing else CopyStatus.NOT_YET


def find_missed_message(state: ClusterData, nodeids: Collection[int]) -> MulticastProgress | None:
    """Return the oldest message that one of the nodes has missed, and that the nodes haven't finished discarding.

    A message still counts during the visit in which the last node discards it. Return None if there is no such message.
    """
    for message in state.multicasts.messages.values():
        if not message.missed_by.isdisjoint(nodeids) and any(_is_kept(state, nodeid, message) for nodeid in nodeids):
            return message
    return None


def _is_kept(state: ClusterData, nodeid: int, message: MulticastProgress) -> bool:
    readings = state.nodes[nodeid].aru_readings
    if readings is None or readings.ring_id != message.ring_id:
        return False
    has_token = state.token.node == nodeid
    discarded = readings.discarded_before if has_token else readings.discarded
    return 0 <= discarded < message.seq

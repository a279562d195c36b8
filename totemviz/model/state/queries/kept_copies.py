"""The copies of messages that each node keeps for retransmission, and the aru readings that let it discard them.

A *reading* is the aru value that a node sees during a token visit. A node discards its copy of a message only after two
readings in a row have covered the message (`totemsrp.c: messages_free`). One reading isn't enough, because a node that
lacks the message might not have had the token yet. A simulation reports each discard in `TokenReceived.freed`. For a
capture, the discards are inferred from the readings.
"""

from collections.abc import Collection
from enum import Enum, auto

from msgspec.structs import replace

from totemviz.events.events import UNKNOWN
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.multicasts import NO_ARU, MulticastProgress
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.token import AruReadings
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
    readings = node.aru_readings
    if readings is None or readings.ring_id != token.ring_id:
        readings = AruReadings(token.ring_id)
    aru = 0 if token.aru == NO_ARU else token.aru
    covered_twice = min(aru, readings.latest)
    discarded = readings.discarded
    if token.freed == UNKNOWN:
        discarded = max(discarded, covered_twice)
    elif token.freed > 0:
        covered = aru if ProtocolRule.SECOND_ARU_READING in state.missing_rules else covered_twice
        limit = min(covered, token.my_aru)
        # Adding `freed` overshoots if safe delivery holds messages back, so the sum is capped.
        discarded = limit if discarded == UNKNOWN else min(discarded + token.freed, limit)
    node.aru_readings = AruReadings(
        token.ring_id, previous=readings.latest, latest=aru, discarded_before=readings.discarded, discarded=discarded
    )


def record_ignored_token(node: NodeSnapshot, token: TokenIgnored) -> None:
    """Record the copies that a node discarded before it noticed that the token was a duplicate or a foreign one."""
    readings = node.aru_readings
    if readings is None or readings.discarded == UNKNOWN or token.freed <= 0:
        return
    discarded = readings.discarded + token.freed
    # The ignored token was the other reading that covered these messages.
    node.aru_readings = replace(readings, previous=max(readings.previous, discarded), discarded=discarded)


def get_copy_status(state: ClusterData, nodeid: int, seq: int) -> CopyStatus | None:
    """Return what a node has of the message `seq` of the ring whose token it read last, or None if that is unknown."""
    readings = state.nodes[nodeid].aru_readings
    if readings is None or readings.discarded == UNKNOWN:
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
        was_missed = not message.missed_by.isdisjoint(nodeids)
        if was_missed and any(_is_kept(state, nodeid, message) for nodeid in nodeids):
            return message
    return None


def _is_kept(state: ClusterData, nodeid: int, message: MulticastProgress) -> bool:
    readings = state.nodes[nodeid].aru_readings
    if readings is None or readings.ring_id != message.ring_id:
        return False
    has_token = state.token.node == nodeid
    discarded = readings.discarded_before if has_token else readings.discarded
    return discarded != UNKNOWN and discarded < message.seq

"""The causes of a packet, a message, or a write, found by following `Event.cause`.

A timeout results from something that didn't happen, so `Event.cause` can't explain it. `why` handles those cases. A
*milestone* is an event that is worth showing in an explanation, unlike routine work such as passing the token.
"""

from collections.abc import Iterator
from itertools import islice

from totemviz.events import events as ev
from totemviz.events.multicast_dissector import decode_multicast
from totemviz.events.timeline import Timeline
from totemviz.model.narration.event_text import is_milestone
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import MembershipState
from totemviz.units import SECOND

MAX_CAUSES = 4_000
"""The maximum length of a path of causes."""

MIN_ROUND_NS = 4 * SECOND
"""An event that follows its cause by more than this is assumed to belong to a daemon's next periodic round."""

MAX_SEARCHED_EVENTS = 20_000
"""How far back to look for an earlier stage of a message."""

MAX_ROUTINE_LAPS = 16
"""Every event descends from a token visit, so a path through more laps without a milestone proves nothing."""


def trace_causes(timeline: Timeline, event_id: int) -> list[ev.Event]:
    """Return the events that led to an event, from the earliest to the event itself.

    The list begins at an event without a cause, such as an intervention, or where the cluster was doing routine work.
    """
    event: ev.Event = timeline[event_id]
    path = [event]
    token_holders: list[int] = []  # The node of each token visit since the last milestone.
    while len(path) < MAX_CAUSES and not _has_too_many_laps(token_holders):
        cause_id = _find_cause(timeline, event)
        has_cause = 0 <= cause_id < event.id
        if not has_cause or _is_previous_round(timeline[cause_id], event):
            break
        event = timeline[cause_id]
        path.append(event)
        if _is_idle(event.body):
            break
        if is_milestone(event):
            token_holders.clear()
        elif isinstance(event.body, totem.TokenReceived):
            token_holders.append(event.node)
    return path[::-1]


def _has_too_many_laps(token_holders: list[int]) -> bool:
    ring_size = len(set(token_holders))
    return len(token_holders) > MAX_ROUTINE_LAPS * ring_size


def _is_previous_round(cause: ev.Event, event: ev.Event) -> bool:
    """Return whether a cause has only scheduled the next round of a daemon, which would have run anyway."""
    has_lasting_effect = isinstance(cause.body, ev.Intervened | ev.ProcessBlocked)
    return event.time_ns - cause.time_ns > MIN_ROUND_NS and not has_lasting_effect


def _is_idle(body: ev.Body) -> bool:
    """Return whether an event shows that HA was healthy or the ring was idle, which rules out earlier causes."""
    if isinstance(body, totem.TokenReleased):
        return body.reason == totem.HOLD_TIME_OVER
    return isinstance(body, ev.WatchdogFed)


def _find_cause(timeline: Timeline, event: ev.Event) -> int:
    if stage := next(_iter_earlier_stages(timeline, event), None):
        return stage.id
    if event.cause != ev.NO_CAUSE:
        return event.cause
    return getattr(event.body, "sent", ev.NO_CAUSE)  # An arrival or a drop refers to the packet's send event.


def _iter_earlier_stages(timeline: Timeline, event: ev.Event) -> Iterator[ev.Event]:
    """Yield the previous stage of a message, if that explains an event better than the token that triggered it."""
    node = event.node
    match event.body:
        case totem.MessageOrdered(numbers=(*_, last_number)):  # One packet can carry several messages.
            yield from _search(timeline, event, totem.MessageSubmitted, node, number=last_number)
        case totem.PacketDelivered(source=sender, seq=seq) | CpgDelivered(nodeid=sender, seq=seq) if sender == node:
            yield from _search(timeline, event, totem.MessageOrdered, node, seq=seq)
        case pmxcfs.ChangeApplied(nodeid=sender, count=count) if _follows_shared_packet(timeline, event):
            yield from _search(timeline, event, pmxcfs.ChangeQueued, sender, count=count)
        case pmxcfs.FuseReply(call_id=call_id) if _follows_shared_packet(timeline, event):
            yield from _search(timeline, event, ev.SystemCallMade, node, call_id=call_id)
        case pmxcfs.ChangeQueued(call_id=call_id) if call_id:
            yield from _search(timeline, event, ev.SystemCallMade, node, call_id=call_id)
        case ev.SystemCallMade(write=write, is_requested=True):
            yield from _search(timeline, event, ev.WriteStarted, node, write=write)
        case totem.RetransmitChecked(resent=resent, requested=requested, missing=missing):
            seqs = {*resent, *requested, *(seq for seq, _ in missing)}
            if seqs:
                yield from _iter_losses(timeline, event, seqs)


def _search(timeline: Timeline, before: ev.Event, kind: type, node: int, **fields: object) -> Iterator[ev.Event]:
    """Yield a node's earlier events that match `kind` and `fields`, newest first."""
    for event in islice(timeline.iter_before(before.id), MAX_SEARCHED_EVENTS):
        if type(event.body) is not kind or event.node != node:
            continue
        if all(getattr(event.body, name) == value for name, value in fields.items()):
            yield event


def _follows_shared_packet(timeline: Timeline, event: ev.Event) -> bool:
    """Return whether an event was caused by a packet that contains several messages.

    The last message in such a packet might belong to another client.
    """
    if event.cause == ev.NO_CAUSE:
        return False
    delivery = timeline[event.cause].body
    if not isinstance(delivery, CpgDelivered):
        return False
    ordered = next(_search(timeline, event, totem.MessageOrdered, delivery.nodeid, seq=delivery.seq), None)
    if ordered is None:
        return False
    assert isinstance(ordered.body, totem.MessageOrdered)
    return len(ordered.body.numbers) > 1


def _iter_losses(timeline: Timeline, before: ev.Event, seqs: set[int]) -> Iterator[ev.Event]:
    """Yield the drops of the messages with some sequence numbers, starting with the latest."""
    for event in islice(timeline.iter_before(before.id), MAX_SEARCHED_EVENTS):
        match event.body:
            case totem.StateEntered(state=MembershipState.RECOVERY) if event.node == before.node:
                return  # Each membership numbers its messages from 1.
            case ev.DatagramDropped(kind="mcast", sent=send_id) if send_id != ev.UNKNOWN:
                sending = timeline[send_id].body
                message = decode_multicast(sending.data) if isinstance(sending, ev.DatagramSent) else None
                if message and message.seq in seqs:
                    yield event

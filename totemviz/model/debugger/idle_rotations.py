"""Detection of idle token rotations, in which nothing is sent, retransmitted, or delayed."""

from totemviz.events import events as ev
from totemviz.protocols.totem import effects as totem

_IDLE_DATAGRAMS = ("orf_token", "memb_merge_detect")
"""The packets that an idle ring sends: the token, and the periodic probe for other rings."""
_IDLE_TIMERS = (
    totem.TotemTimer.HOLD_RETRANSMIT.value,
    totem.TotemTimer.MERGE_DETECT.value,
    totem.TotemTimer.PAUSE.value,
)
"""The timers that expire periodically on a healthy ring."""


def is_idle_rotation_event(event: ev.Event) -> bool:
    """Return whether the event is part of an idle token rotation, in which nothing is sent, resent, or delayed."""
    body = event.body
    if isinstance(body, ev.DatagramSent | ev.DatagramReceived):
        return body.kind in _IDLE_DATAGRAMS
    if isinstance(body, totem.TokenReceived | totem.TokenPassed):
        return not body.rtr and body.backlog == 0  # No retransmission is requested, and no message is queued.
    if isinstance(body, totem.RetransmitChecked):
        return not (body.resent or body.requested or body.missing)
    if isinstance(body, totem.MessagesMulticast):
        return body.count == 0
    if isinstance(body, totem.TokenReleased):
        return body.reason != totem.RETRANSMIT_TIMEOUT
    if isinstance(body, ev.TimerExpired):
        return body.timer in _IDLE_TIMERS and body.late_ns == 0
    return False

"""The ring machine: bytes and timer expiries in, an ordered list of effects and observations out.

One ``Ring`` is one node's life from start to death. It decodes, looks the input up in ``table.TABLE`` and lets the
procedure there change the ``Instance``. It reads no clock: every input carries the world's time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from totemviz.totem import membership, token
from totemviz.totem.config import STARTUP_DELAY_MS, TotemConfig
from totemviz.totem.effects import Level, Log, MessageSubmitted, Output, RingId, SetTimer, TotemTimer
from totemviz.totem.instance import Instance
from totemviz.totem.states import Gather
from totemviz.totem.transitions import Input, react
from totemviz.totem.wire import CommitToken, Join, Mcast, MergeDetect, Message, Token, WireError, decode
from totemviz.units import MS


class Ring(Instance):
    """One node's Totem machine, totempg's sending half included."""

    def __init__(self, nodeid: int, config: TotemConfig, stored_ring_seq: int = 0) -> None:
        """``stored_ring_seq`` is what the ring-id file holds, 0 if there is none."""
        super().__init__(nodeid, config, stored_ring_seq)
        self.listening = False
        """Have the links reported in? Until then no socket is bound, and whatever arrives is lost."""

    def start(self, now_ns: int) -> list[Output]:
        """Begin: the links report in after the startup delay, then the machine gathers."""
        self.now_ns = self.pause_timestamp_ns = now_ns
        self.set_timer(TotemTimer.PAUSE)
        self.out.append(SetTimer(TotemTimer.STARTUP, STARTUP_DELAY_MS * MS))
        return self._taken()

    def receive(self, now_ns: int, datagram: bytes) -> list[Output]:
        """A datagram arrived, from another node or from this node's own multicast."""
        if not self.listening:
            return []
        self.now_ns = now_ns
        try:
            message = decode(datagram)
        except WireError as error:
            return [Log(Level.WARNING, "TOTEM", str(error))]
        self._hear(message, datagram)
        return self._taken()

    def expire(self, now_ns: int, timer: str) -> list[Output]:
        self.now_ns = now_ns
        _TIMERS[TotemTimer(timer)](self)
        return self._taken()

    def submit(self, now_ns: int, *parts: bytes) -> list[Output]:
        """Queue a message, given as a gather list that begins with its group address (``totempg.c: mcast_msg``).

        Raises OverflowError if the send queue has no room: callers reserve first (``send_queue_free``).
        """
        self.now_ns = now_ns
        length = sum(map(len, parts))
        if self.packer.slots(length) > self.send_queue_free:
            raise OverflowError(f"send queue has no room for {length} bytes")
        token.cancel_hold(self)
        self.submitted += 1
        self.out.append(MessageSubmitted(self.submitted, length))
        queue = self.new_trans_queue if self.waiting_trans_ack else self.new_queue
        queue += self.packer.add(self.submitted, parts)
        return self._taken()

    def trans_ack(self) -> None:
        """The sync service is done: ordinary messages flow again (``totemsrp_trans_ack``)."""
        self.waiting_trans_ack = False

    def leave(self, now_ns: int) -> list[Output]:
        """Clean shutdown: one leave multicast (``totemsrp_finalize``)."""
        self.now_ns = now_ns
        if self.config.quirks.goodbye_is_said:
            membership.send_leave(self)
        return self._taken()

    def _taken(self) -> list[Output]:
        out, self.out = self.out, []
        return out

    def _hear(self, message: Message, datagram: bytes) -> None:
        if isinstance(message, Token):
            react(self, _ORF_TOKEN, message)
        elif isinstance(message, Mcast):
            if message.ring_id == self.ring_id:
                react(self, _OWN_MCAST, message, datagram)
            else:
                react(self, Input.FOREIGN_MCAST, message.system_from)
        elif isinstance(message, MergeDetect):
            if message.ring_id != self.ring_id:
                react(self, Input.FOREIGN_MERGE_DETECT, message.system_from)
        elif isinstance(message, CommitToken):
            self.log(Level.DEBUG, "got commit token")
            react(self, Input.COMMIT_TOKEN, message)
        elif not isinstance(message, Join):
            react(self, Input.HOLD_CANCEL, message)
        elif not membership.pause_detected(self):
            self.token_ring_id_seq = max(self.token_ring_id_seq, message.ring_seq)
            react(self, Input.JOIN, message)


_ORF_TOKEN, _OWN_MCAST = Input.ORF_TOKEN, Input.OWN_MCAST


def _pause(node: Ring) -> None:
    node.pause_timestamp_ns = node.now_ns
    node.set_timer(TotemTimer.PAUSE)


def _startup(node: Ring) -> None:
    """All links reported: load the ring id, one step on so that it cannot be used twice, and gather."""
    node.listening = True
    node.ring_id = RingId(node.nodeid, node.ring_id.seq + 1)
    node.token_ring_id_seq = node.ring_id.seq
    node.log(Level.DEBUG, f"Created or loaded sequence id {node.ring_id} for this ring.")
    membership.enter_gather(node, Gather.INTERFACE_CHANGE)


_TIMERS: dict[TotemTimer, Callable[[Ring], None]] = {
    TotemTimer.TOKEN_LOSS: partial(react, what=Input.TOKEN_LOSS),
    TotemTimer.CONSENSUS: partial(react, what=Input.CONSENSUS),
    TotemTimer.JOIN: partial(react, what=Input.JOIN_TIMER),
    TotemTimer.TOKEN_WARNING: token.warning,
    TotemTimer.TOKEN_RETRANSMIT: token.retransmit,
    TotemTimer.HOLD_RETRANSMIT: token.hold_expired,
    TotemTimer.MERGE_DETECT: membership.merge_detect_timer,
    TotemTimer.PAUSE: _pause,
    TotemTimer.STARTUP: _startup,
}

"""The Totem state machine of one node, which turns packets and timeouts into effects.

A `TotemStateMachine` lasts as long as one corosync process. It decodes each input and calls the handler that
`transitions.TRANSITIONS` lists for it. It never reads a clock, so the caller passes the current time with every input.
"""

from collections.abc import Callable
from functools import partial

from totemviz.protocols.totem import membership, token
from totemviz.protocols.totem.config import STARTUP_DELAY_MS, TotemConfig
from totemviz.protocols.totem.effects import Log, LogLevel, MessageSubmitted, Output, RingId, SetTimer, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.shared_decode_cache import shared_by_receivers
from totemviz.protocols.totem.states import GatherReason
from totemviz.protocols.totem.transitions import RingInput, dispatch_input
from totemviz.protocols.totem.wire import (
    IMMUTABLE_PREFIXES,
    PREFIX_SIZE,
    CommitToken,
    Join,
    Mcast,
    MergeDetect,
    Token,
    TotemMessage,
    WireError,
    decode,
)
from totemviz.units import MS


class TotemStateMachine(TotemInstance):
    """The Totem protocol for one node, which orders multicast messages and agrees on the membership.

    It performs no I/O. Call `start` first, and then `receive` for each packet, `expire` for each timer, and `submit`
    for each message to send. These methods take the current virtual time as `now_ns`, and return an ordered list of
    effects (actions for the caller to execute) and observations (facts to record).

    Args:
        nodeid: The ID of this node.
        config: The effective Totem settings.
        stored_ring_seq: The sequence number in the node's ring ID file, or 0 if there is no file.
    """

    def __init__(self, nodeid: int, config: TotemConfig, stored_ring_seq: int = 0) -> None:
        super().__init__(nodeid, config, stored_ring_seq)
        self.listening = False
        """Whether the links are up. Until then, no socket is bound and incoming packets are dropped."""

    def start(self, now_ns: int) -> list[Output]:
        """Start the timers at the virtual time `now_ns`, and return the effects for the caller to execute.

        The node enters GATHER when the startup timer expires.
        """
        self.now_ns = self.pause_timestamp_ns = now_ns
        self.set_timer(TotemTimer.PAUSE)
        self.out.append(SetTimer(TotemTimer.STARTUP, STARTUP_DELAY_MS * MS))
        return self._drain_outputs()

    def receive(self, now_ns: int, datagram: bytes) -> list[Output]:
        """Handle a Totem packet that arrived at the virtual time `now_ns`, and return the effects for the caller.

        The packet comes from another node or from this node's own multicast. An invalid packet is logged and dropped.
        All packets are ignored until the startup timer has expired.
        """
        if not self.listening:
            return []
        self.now_ns = now_ns
        try:
            message = _decode_multicast(datagram) if datagram[:PREFIX_SIZE] in IMMUTABLE_PREFIXES else decode(datagram)
        except WireError as error:
            return [Log(LogLevel.WARNING, "TOTEM", str(error))]
        self._dispatch_message(message, datagram)
        return self._drain_outputs()

    def expire(self, now_ns: int, timer: str) -> list[Output]:
        """Handle the expiration of `timer`, a `TotemTimer` value, and return the effects for the caller to execute."""
        self.now_ns = now_ns
        _TIMER_HANDLERS[TotemTimer(timer)](self)
        return self._drain_outputs()

    def submit(self, now_ns: int, *parts: bytes) -> list[Output]:
        """Queue a message until the token arrives, and return the effects.

        The message is the concatenation of `parts`, and starts with its totempg group
        address. `now_ns` is the virtual time. Source: `totempg.c: mcast_msg`.

        Raises:
            OverflowError: The message doesn't fit in the send queue.
        """
        self.now_ns = now_ns
        length = sum(map(len, parts))
        if self.packer.count_slots_needed(length) > self.send_queue_free:
            raise OverflowError(f"send queue has no room for {length} bytes")
        token.send_hold_cancel(self)
        self.submitted += 1
        # Only the token holder can send, so the message has to wait.
        queue = self.new_trans_queue if self.waiting_trans_ack else self.new_queue
        queue += self.packer.add(self.submitted, parts)
        full_packets = len(self.new_queue) + len(self.new_trans_queue)
        packets = full_packets + bool(self.packer.staged)
        self.out.append(MessageSubmitted(self.submitted, length, packets))
        return self._drain_outputs()

    def trans_ack(self) -> None:
        """Resume sending regular messages after the sync service has finished (`totemsrp_trans_ack`)."""
        self.waiting_trans_ack = False

    def leave(self, now_ns: int) -> list[Output]:
        """Return the effects that multicast a leave message, for a clean shutdown (`totemsrp_finalize`).

        The list is empty if the `sends_leave_message` quirk is off. `now_ns` is the current virtual time.
        """
        self.now_ns = now_ns
        if self.config.quirks.sends_leave_message:
            membership.send_leave(self)
        return self._drain_outputs()

    def _drain_outputs(self) -> list[Output]:
        out = self.out
        self.out = []
        return out

    def _dispatch_message(self, message: TotemMessage, datagram: bytes) -> None:
        if isinstance(message, Token):
            dispatch_input(self, _ORF_TOKEN, message)
        elif isinstance(message, Mcast):
            if message.ring_id == self.ring_id:
                dispatch_input(self, _OWN_MCAST, message, datagram)
            else:
                dispatch_input(self, RingInput.FOREIGN_MCAST, message.system_from)
        elif isinstance(message, MergeDetect):
            if message.ring_id != self.ring_id:
                dispatch_input(self, RingInput.FOREIGN_MERGE_DETECT, message.system_from)
        elif isinstance(message, CommitToken):
            self.log(LogLevel.DEBUG, "got commit token")
            dispatch_input(self, RingInput.COMMIT_TOKEN, message)
        elif isinstance(message, Join):
            if not membership.flush_after_pause(self):
                self.token_ring_id_seq = max(self.token_ring_id_seq, message.ring_seq)
                dispatch_input(self, RingInput.JOIN, message)
        else:
            dispatch_input(self, RingInput.HOLD_CANCEL, message)


# These aliases avoid slow enum member lookups for the most frequent inputs.
_ORF_TOKEN = RingInput.ORF_TOKEN
_OWN_MCAST = RingInput.OWN_MCAST

_decode_multicast = shared_by_receivers(decode)


def _handle_pause_timer(node: TotemStateMachine) -> None:
    node.pause_timestamp_ns = node.now_ns
    node.set_timer(TotemTimer.PAUSE)


def _handle_startup_timer(node: TotemStateMachine) -> None:
    """Start listening, increment the stored ring ID so that it isn't reused, and enter GATHER."""
    node.listening = True
    node.ring_id = RingId(node.nodeid, node.ring_id.seq + 1)
    node.token_ring_id_seq = node.ring_id.seq
    node.log(LogLevel.DEBUG, f"Created or loaded sequence id {node.ring_id} for this ring.")
    membership.enter_gather(node, GatherReason.INTERFACE_CHANGE)


_TIMER_HANDLERS: dict[TotemTimer, Callable[[TotemStateMachine], None]] = {
    TotemTimer.TOKEN_LOSS: partial(dispatch_input, ring_input=RingInput.TOKEN_LOSS),
    TotemTimer.CONSENSUS: partial(dispatch_input, ring_input=RingInput.CONSENSUS),
    TotemTimer.JOIN: partial(dispatch_input, ring_input=RingInput.JOIN_TIMER),
    TotemTimer.TOKEN_WARNING: token.handle_token_warning_timeout,
    TotemTimer.TOKEN_RETRANSMIT: token.retransmit_token,
    TotemTimer.HOLD_RETRANSMIT: token.handle_hold_timeout,
    TotemTimer.MERGE_DETECT: membership.handle_merge_detect_timeout,
    TotemTimer.PAUSE: _handle_pause_timer,
    TotemTimer.STARTUP: _handle_startup_timer,
}

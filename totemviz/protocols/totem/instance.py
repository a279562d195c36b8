"""The Totem protocol state of one node, with helpers that emit effects.

The attribute names follow `totemsrp.c`. The handlers in `ordering`, `token`, `membership`, and `recovery` update a
`TotemInstance` and append their effects to its `out` list.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import TotemConfig, get_pause_check_interval_ns
from totemviz.protocols.totem.effects import (
    CancelTimer,
    Log,
    LogLevel,
    Output,
    RingId,
    SendPacket,
    SetTimer,
    TotemTimer,
)
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.sort_queue import SortQueue
from totemviz.protocols.totem.states import OPERATIONAL, RECOVERY, MembershipState
from totemviz.protocols.totem.totempg import Packer, QueuedPacket
from totemviz.protocols.totem.wire import CommitToken, Token, TotemMessage
from totemviz.units import MS


class TotemInstance:
    """The Totem protocol state of one node (`struct totemsrp_instance`), with helpers that emit effects.

    The handler functions of this package take it as their `node` argument, update it, and append their effects to
    `out`. To run a node, use the subclass `TotemStateMachine`.

    Args:
        nodeid: The ID of this node.
        config: The effective Totem settings.
        stored_ring_seq: The sequence number in the node's ring ID file, or 0 if there is no file.

    Attributes:
        out: The effects and observations that the handlers have produced for the current input.
        members: The node IDs of the last operational ring.
        proc: The IDs of the nodes that this node knows of while it gathers.
        failed: The IDs of the nodes that this node considers failed.
        aru: The sequence number up to which this node has received all messages ("all received up to").
        regular: The stored messages of the current ring.
        recovery: The stored messages of a new ring during RECOVERY.
    """

    def __init__(self, nodeid: int, config: TotemConfig, stored_ring_seq: int) -> None:
        self.nodeid = nodeid
        self.config = config
        self.out: list[Output] = []
        self.now_ns = 0

        # Membership
        self.state = OPERATIONAL
        self.ring_id = RingId(nodeid, stored_ring_seq)
        self.old_ring_id = RingId(0, 0)
        self.token_ring_id_seq = 0
        self.proc: list[int] = []
        self.failed: list[int] = []
        self.consensus: set[int] = set()
        self.members: tuple[int, ...] = ()
        self.new_members: tuple[int, ...] = ()
        self.trans_members: tuple[int, ...] = ()
        self.deliver_members: tuple[int, ...] = ()
        self.announced_leave: list[int] = []
        self.old_ring_saved = False
        self.old_ring_aru = 0
        self.old_ring_high_seq_received = 0
        self.commit_token: CommitToken | None = None
        self.originated_orf_token = False
        self.orf_token_discard = False
        self.failed_to_recv = False
        self.pause_timestamp_ns = 0
        # Set by the caller: the number of packets queued in the socket after the current one.
        self.datagrams_waiting = 0

        # Ordering
        self.aru = self.high_seq_received = self.high_delivered = config.seqno_start_msg
        self.last_released = 0
        self.last_aru = 0
        self.aru_count = 0
        self.passed_aru = self.safe_seq = self.high_ring_delivered = config.seqno_start_msg
        self.regular = SortQueue(config.seqno_start_msg)
        self.recovery = SortQueue(config.seqno_start_msg)
        self.delivered_early: set[tuple[RingId, int]] = set()
        """The messages that were delivered ahead of a gap. It stays empty unless the `total_order` rule is off."""

        self._set_up_token()
        self._set_up_send_side()

    def _set_up_token(self) -> None:
        self.token_seq = (self.config.seqno_start_token - 1) & U32_MASK
        self.last_seq = 0
        self.seq_unchanged = 0
        self.token_held = False
        self.merge_detect_running = False
        self.hold_running = False
        self.token_accepted_ns = 0
        self.last_sent: Token | CommitToken | None = None
        self.last_sent_bytes = b""
        self.last_sent_target = 0
        self.global_seqno = 0

        # Recovery counters
        self.received_flg = True
        self.install_seq = 0
        self.retrans_flg_count = 0
        self.set_retrans_flg = False
        self.rotation_counter = 0

        # Flow control
        self.trc = 0
        self.pbl = 0
        self.cbl = 0

    def _set_up_send_side(self) -> None:
        config = self.config
        self.waiting_trans_ack = True
        self.packer = Packer(config.net_mtu)
        self.send_queue_size = max(64, 4 * 1_048_576 // config.net_mtu)
        self.new_queue: deque[QueuedPacket] = deque()
        self.new_trans_queue: deque[QueuedPacket] = deque()
        self.retrans_queue: deque[QueuedPacket] = deque()
        self.submitted = 0
        self.recorded_backlog = 0
        """Number of queued packets that were never submitted here. It is nonzero only for recordings."""

        # Every token restarts the same timers, so their effects are built only once.
        self._timers = _build_timer_effects(config)
        self.token_timers = self._enabled_timer_effects(_TOKEN_TIMERS)
        self._cancels = {timer: CancelTimer(timer) for timer in TotemTimer}

    @property
    def is_rep(self) -> bool:
        """Whether this node is the representative of its ring, which is the member with the lowest node ID."""
        return self.ring_id.rep == self.nodeid

    @property
    def send_queue_free(self) -> int:
        """The number of free slots in the send queue (`totemsrp_avail`)."""
        queue = self.new_trans_queue if self.waiting_trans_ack else self.new_queue
        return max(0, self.send_queue_size - len(queue) - 2)

    def get_active_send_queue(self) -> deque[QueuedPacket]:
        """Return the queue that the next token visit multicasts from (`orf_token_mcast`).

        During RECOVERY, this is the queue of the old ring's messages. While the services synchronize, it is the queue
        of their sync messages. Otherwise, it is the regular queue.
        """
        if self.state is RECOVERY:
            return self.retrans_queue
        return self.new_trans_queue if self.waiting_trans_ack else self.new_queue

    def get_active_sort_queue(self) -> SortQueue:
        """Return the store of the current ring's messages: `recovery` in the RECOVERY state, or else `regular`."""
        return self.recovery if self.state is RECOVERY else self.regular

    def log(self, level: LogLevel, text: str) -> None:
        """Write a message to corosync's log, with the subsystem `TOTEM`."""
        self.out.append(Log(level, "TOTEM", text))

    def reconfigure(self, config: TotemConfig) -> None:
        """Switch to a new configuration.

        As in `totemsrp.c`, running timers are unaffected. A new timeout applies when its timer is next started.
        """
        self.config = config
        self._timers = _build_timer_effects(config)
        self.token_timers = self._enabled_timer_effects(_TOKEN_TIMERS)

    def _enabled_timer_effects(self, timers: Iterable[TotemTimer]) -> tuple[SetTimer, ...]:
        """Return the effects that start or restart `timers`, skipping timers that are disabled."""
        return tuple(self._timers[timer] for timer in timers if self.is_timer_enabled(timer))

    def is_timer_enabled(self, timer: TotemTimer) -> bool:
        """Return whether the timer's configured delay is greater than 0."""
        return self._timers[timer].delay_ns > 0

    def set_timer(self, timer: TotemTimer) -> None:
        """Start or restart a timer with its configured delay, unless the timer is disabled."""
        effect = self._timers[timer]
        if effect.delay_ns:
            self.out.append(effect)

    def cancel_timer(self, timer: TotemTimer) -> None:
        """Stop a timer, if it is running."""
        self.out.append(self._cancels[timer])

    def multicast(self, message: TotemMessage) -> None:
        """Append an effect to `out` that sends `message` to every configured node, including this one."""
        self.out.append(SendPacket(0, message.encode()))

    def send_token(self, message: Token | CommitToken, target: int) -> None:
        """Send a token to the node with the ID `target`, and save a copy for the retransmit and hold timers."""
        self.save_token(message, target)
        self.out.append(SendPacket(target, self.last_sent_bytes))

    def save_token(self, message: Token | CommitToken, target: int) -> None:
        """Save a token without sending it, so that `resend_token` can later send it to the node ID `target`."""
        self.last_sent = message
        self.last_sent_bytes = message.encode()
        self.last_sent_target = target

    def resend_token(self, reason: str) -> None:
        """Send the saved copy of the token, if there is one (`token_retransmit`).

        `reason` is reported in the `TokenReleased` event: "hold time over", "hold canceled", or "retransmit timeout".
        """
        if self.last_sent is None:
            return
        self.out.append(totem.TokenReleased(reason, self.last_sent.token_seq))
        self.out.append(SendPacket(self.last_sent_target, self.last_sent_bytes))

    def get_successor(self) -> int:
        """Return the ID of the node to which this node passes the token.

        This is the next higher node ID in the newest ring, or the lowest ID if this node has the highest.
        """
        ring = self.new_members
        return ring[(ring.index(self.nodeid) + 1) % len(ring)]

    def emit_state_entered(self, state: MembershipState, reason: int, text: str) -> None:
        """Append a `StateEntered` event for `state` to `out`, with the current ring ID and the known and failed nodes.

        `reason` is the `GatherReason` code for GATHER, and otherwise -1. `text` is a short description for users.
        """
        self.out.append(totem.StateEntered(state, reason, text, self.ring_id, tuple(self.proc), tuple(self.failed)))


_TOKEN_TIMERS = (TotemTimer.TOKEN_LOSS, TotemTimer.TOKEN_WARNING, TotemTimer.TOKEN_RETRANSMIT)
"""The timers that every accepted token restarts."""


def merge_node_ids(ids: Iterable[int], into: list[int]) -> None:
    """Append to `into` each of `ids` that it doesn't already contain (`memb_set_merge`)."""
    for nodeid in ids:
        if nodeid not in into:
            into.append(nodeid)


def _build_timer_effects(config: TotemConfig) -> dict[TotemTimer, SetTimer]:
    delays_ms = {
        TotemTimer.TOKEN_LOSS: config.token_ms,
        TotemTimer.TOKEN_WARNING: config.token_warning_ms,
        TotemTimer.TOKEN_RETRANSMIT: config.token_retransmit_ms,
        TotemTimer.HOLD_RETRANSMIT: config.hold_ms,
        TotemTimer.JOIN: config.join_ms,
        TotemTimer.CONSENSUS: config.consensus_ms,
        TotemTimer.MERGE_DETECT: config.merge_ms,
    }
    delays_ns = {timer: delay * MS for timer, delay in delays_ms.items()}
    delays_ns[TotemTimer.PAUSE] = get_pause_check_interval_ns(config.token_ms)
    return {timer: SetTimer(timer, delay_ns) for timer, delay_ns in delays_ns.items()}

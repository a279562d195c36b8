"""The Totem protocol state of one node, with helpers that emit effects.

The attribute names follow `totemsrp.c`. The handlers in `ordering`, `token`, `membership`, and `recovery` update a
`TotemInstance` and append their effects to its `out` list.
"""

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
    `out`. To run a node, use the subclass `TotemStateMachine`. Lists and sets of nodes contain node IDs.

    Args:
        nodeid: The ID of this node.
        config: The effective Totem settings.
        stored_ring_seq: The sequence number in the node's ring ID file, or 0 if there is no file.
    """

    def __init__(self, nodeid: int, config: TotemConfig, stored_ring_seq: int) -> None:
        self.nodeid = nodeid
        """The ID of this node."""
        self.config = config
        """The effective Totem settings."""
        self.out: list[Output] = []
        """The effects and observations that the handlers have produced for the current input."""
        self.now_ns = 0
        """The virtual time of the current input."""

        self._set_up_membership(stored_ring_seq)
        self._set_up_ordering()
        self._set_up_token()
        self._set_up_send_side()

    def _set_up_membership(self, stored_ring_seq: int) -> None:
        self.state = OPERATIONAL
        """The state of the membership protocol, which selects the handler for each input."""
        self.ring_id = RingId(self.nodeid, stored_ring_seq)
        """The ID of the newest ring that this node has committed to, even if that ring isn't operational yet."""
        self.old_ring_id = RingId(0, 0)
        """The ID of the last operational ring, whose messages a recovery resends."""
        self.token_ring_id_seq = 0
        """The highest ring sequence number from the last commit or a later join. A new ring gets a higher one."""
        self.proc: list[int] = []
        """The nodes ("processors") that this node knows of, including itself and the failed ones."""
        self.failed: list[int] = []
        """The nodes that this node considers failed, and therefore excludes from the next ring."""
        self.consensus: set[int] = set()
        """The nodes that have sent the same `proc` and `failed` lists as this node since it last entered GATHER."""
        self.members: tuple[int, ...] = ()
        """The members of the last operational ring."""
        self.new_members: tuple[int, ...] = ()
        """The members of the ring `ring_id`, in the order in which the token visits them."""
        self.trans_members: tuple[int, ...] = ()
        """The transitional configuration, which consists of the new members that come from this node's old ring."""
        self.deliver_members: tuple[int, ...] = ()
        """The senders whose old messages are still delivered after a gap that recovery couldn't fill."""
        self.announced_leave: list[int] = []
        """The nodes that have sent a leave message, so that the log doesn't report them as failed."""
        self.old_ring_saved = False
        """Whether the old ring's state is saved, so that another attempt to form a ring doesn't overwrite it."""
        self.old_ring_aru = 0
        """The saved `aru` of the old ring. The commit token reports it to the other members."""
        self.old_ring_high_seq_received = 0
        """The saved `high_seq_received` of the old ring. Recovered messages can raise it."""
        self.commit_token: CommitToken | None = None
        """The commit token with which this node last entered COMMIT, or None."""
        self.originated_orf_token = False
        """Whether this node has created the new ring's regular (ORF) token, which it must do only once."""
        self.orf_token_discard = False
        """Whether regular tokens are ignored, which is the case from GATHER until RECOVERY begins."""
        self.failed_to_recv = False
        """Whether this node has repeatedly failed to receive a message. If so, it forms a single-node ring next."""
        self.pause_timestamp_ns = 0
        """When the pause timer last ran. An old value suggests that the process was paused."""
        self.datagrams_waiting = 0
        """The number of packets that wait in the socket behind the current one. The caller sets it."""

    def _set_up_ordering(self) -> None:
        config = self.config
        self.aru = config.seqno_start_msg
        """The sequence number up to which this node has received all messages ("all received up to")."""
        self.high_seq_received = config.seqno_start_msg
        """The highest sequence number that this node has received or sent. If it is above `aru`, there is a gap."""
        self.high_delivered = config.seqno_start_msg
        """The sequence number up to which this node has delivered the messages to corosync's services."""
        self.last_released = 0
        """The sequence number up to which this node has discarded its copies of the messages."""
        self.last_aru = 0
        """The token's aru at the previous visit. A stored message is freed only if two consecutive arus cover it."""
        self.aru_count = 0
        """The number of consecutive visits in which the token's aru was stuck. `fail_recv_const` limits it."""
        self.passed_aru = config.seqno_start_msg
        """The token's aru when this node last passed the token on. It is used only to calculate `safe_seq`."""
        self.safe_seq = config.seqno_start_msg
        """The sequence number up to which all members have every message. Only the paper's safe delivery uses it."""
        self.high_ring_delivered = config.seqno_start_msg
        """The highest `high_delivered` among `trans_members`. Only the paper's safe delivery uses it."""
        self.regular = SortQueue(config.seqno_start_msg)
        """The stored messages of the last operational ring, which are kept for delivery and for resending."""
        self.recovery = SortQueue(config.seqno_start_msg)
        """The stored messages of the new ring during RECOVERY, which encapsulate messages of old rings."""
        self.delivered_early: set[tuple[RingId, int]] = set()
        """The messages that were delivered ahead of a gap. It stays empty unless the `total_order` rule is off."""

    def _set_up_token(self) -> None:
        self.token_seq = (self.config.seqno_start_token - 1) & U32_MASK
        """The counter of the last accepted token. A token whose counter isn't higher is a duplicate."""
        self.last_seq = 0
        """The token's `seq` when the token last arrived. If it is the same next time, nothing new was sent."""
        self.seq_unchanged = 0
        """The number of consecutive tokens that arrived without a new message, which shows that the ring is idle."""
        self.token_held = False
        """Whether the ring counts as idle, so that the representative holds the token until a node asks for it."""
        self.merge_detect_running = False
        """Whether the merge detect timer is running, so that further visits don't restart it."""
        self.hold_running = False
        """Whether the timer that releases a held token is running."""
        self.token_accepted_ns = 0
        """When this node last accepted the token. The token warning reports the time since then."""
        self.last_sent: Token | CommitToken | None = None
        """The token or commit token that this node last sent or held, or None. It is kept for resending."""
        self.last_sent_bytes = b""
        """The encoded form of `last_sent`."""
        self.last_sent_target = 0
        """The ID of the node that `last_sent` is addressed to."""
        self.global_seqno = 0
        """The number of new packets that this node has multicast. Each one carries it, but ordering doesn't use it."""

        # Recovery counters
        self.received_flg = True
        """Whether this node has all messages of its old ring, as far as it knows."""
        self.install_seq = 0
        """The token's `seq` after all old messages were resent. The aru must reach it before the ring is installed."""
        self.retrans_flg_count = 0
        """The number of consecutive visits in which the token showed that no member has old messages to resend."""
        self.set_retrans_flg = False
        """Whether this node has set the token's `retrans_flg`. Only the node that sets the flag clears it."""
        self.rotation_counter = 0
        """The number of consecutive visits in which the token's aru covered `install_seq`. Recovery ends at 2."""

        # Flow control
        self.trc = 0
        """The number of messages that this node sent or resent in its last visit, which is its share of `fcc`."""
        self.pbl = 0
        """The previous backlog, which is the `cbl` of the last visit and this node's share of the token's backlog."""
        self.cbl = 0
        """The current backlog, which is the number of packets that were waiting to be sent when this visit began."""

    def _set_up_send_side(self) -> None:
        config = self.config
        self.waiting_trans_ack = True
        """Whether corosync's services are still synchronizing after a membership change, so that `new_queue` waits."""
        self.packer = Packer(config.net_mtu)
        """The buffer that combines small messages into one packet, and splits large messages into several."""
        self.send_queue_size = max(64, 4 * 1_048_576 // config.net_mtu)
        """The capacity of a send queue, in packets."""
        self.new_queue: deque[QueuedPacket] = deque()
        """The packets that wait for the token in normal operation."""
        self.new_trans_queue: deque[QueuedPacket] = deque()
        """The packets that were queued while the services synchronize. They are sent before those in `new_queue`."""
        self.retrans_queue: deque[QueuedPacket] = deque()
        """The old ring's messages that this node still has to resend during RECOVERY."""
        self.submitted = 0
        """The number of messages that have been submitted. Events use it to identify a message before it is sent."""
        self.recorded_backlog = 0
        """The number of queued packets that were never submitted here. It is nonzero only for recordings."""

        # Every token restarts the same timers, so their effects are built only once.
        self._timers = _build_timer_effects(config)
        """The effect that starts each timer with its configured delay."""
        self.token_timers = self._enabled_timer_effects(_TOKEN_TIMERS)
        """The effects that restart the token loss, token warning, and token retransmit timers."""
        self._cancels = {timer: CancelTimer(timer) for timer in TotemTimer}
        """The effect that stops each timer."""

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

        `reason` is the `GatherReason` code for GATHER, or else `NO_GATHER_REASON`. `text` describes it for users.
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

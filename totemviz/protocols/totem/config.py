"""Totem configuration: corosync's keys, their defaults and minimums, and the derived timeouts.

`TotemConfig.derive` applies the table in `keys.toml` in the same order as `totemconfig.c: totem_volatile_config_read`.
Times are integer milliseconds, as in corosync.conf.
"""

import tomllib
from collections.abc import Mapping
from enum import StrEnum, auto
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from totemviz.protocols.totem.seq import U32_MASK
from totemviz.units import MS

HZ = 100  # The value that corosync uses to compute the hold time.
RETRANSMIT_ENTRIES_MAX = 30
SORT_QUEUE_SLOTS = 16384
TOKEN_SIZE_MAX = 1500
PROCESSOR_COUNT_MAX = 384
MCAST_HEADER_SIZE = 45
FRAME_SIZE_MAX = 65536
UDP_MTU = 1500
STARTUP_DELAY_MS = 100
RING_SEQ_STEP = 4
SOCKET_BUFFER_PACKETS = 184
"""Number of small packets that fit in corosync's socket receive buffer.

Corosync requests 1 MiB, but gets twice the default Linux limit of 212,992 bytes. The kernel charges about 2,304 bytes
for a small packet. If corosync is paused and the buffer fills up, newer packets are dropped.
"""


class Transport(StrEnum):
    """The `transport` setting of corosync.conf: Kronosnet (`KNET`), UDP unicast (`UDPU`), or UDP multicast (`UDP`).

    The transport determines the default maximum packet size.
    """

    KNET = "knet"
    UDPU = "udpu"
    UDP = "udp"


class TotemKeySpec(msgspec.Struct, frozen=True):
    """The default and minimum value of an integer key in the `totem` section.

    Attributes:
        default: The value if the key isn't set, or None if the default is computed from other keys.
        minimum: The smallest value that corosync accepts, or None if there is no limit.
        zero_is_default: Whether a value of 0 selects the default.
    """

    default: int | None = None
    minimum: int | None = None
    zero_is_default: bool = True


TOTEM_KEYS = msgspec.convert(
    tomllib.loads(Path(__file__).with_name("keys.toml").read_text(encoding="utf-8")), dict[str, TotemKeySpec]
)
"""The integer keys of the `totem` section, by name."""


class TokenCoefficients(NamedTuple):
    """The two defaults for `token_coefficient`: the built-in `corosync` value and the value that `pvecm create` writes.

    `pvecm create` has set the key since pve-cluster 9.1.0 (`API2/ClusterConfig.pm`), which is in Proxmox VE 9.2.
    """

    corosync: int
    pvecm: int


DEFAULT_TOKEN_COEFFICIENTS_MS = TokenCoefficients(corosync=650, pvecm=125)

COUNTER_KEYS = (
    "window_size",
    "max_messages",
    "miss_count_const",
    "seqno_unchanged_const",
    "fail_recv_const",
    "seqno_start_msg",
    "seqno_start_token",
)
"""The settings that are counts rather than times, including the two initial sequence numbers."""


class Quirks(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Switches for the ways in which corosync differs from the Totem paper, by design or by mistake.

    The defaults match the simulated release. A bug that has been fixed is off, and its description names the version.
    `assets/docs/accuracy/totem-paper.md` compares a run with and without each quirk.
    """

    holds_idle_token: bool = True
    """After 30 idle laps, the node with the lowest ID briefly holds the token on each lap.

    If another node needs to send, it asks for the token with a hold cancel message (`token_hold_cancel_send`). For
    details, see `my_token_held` in `message_handler_orf_token`.
    """

    only_agreed_delivery: bool = True
    """A message is delivered as soon as all earlier messages have arrived.

    Clients can request safe delivery, but the request has no effect. Although `totemsrp_mcast` transmits the
    `guarantee` field, no code ever reads it.
    """

    delays_retransmit_request: bool = True
    """A node requests a retransmission only after it has received the token five times without the message.

    See `miss_count_const` in `orf_token_rtr`.
    """

    only_token_ends_resending: bool = True
    """A node keeps retransmitting the token until a newer token arrives, even if it receives messages.

    `message_handler_mcast` doesn't cancel the timer, although the comment above
    `timer_function_token_retransmit_timeout` says that it does.
    """

    sends_merge_detect: bool = True
    """In an idle ring, the node with the lowest ID sends merge detect messages (`memb_merge_detect_transmit`)."""

    sends_leave_message: bool = True
    """On a clean shutdown, a node sends a join message that lists itself as failed (`memb_leave_message_send`)."""

    pause_flushes_joins: bool = True
    """After a pause of more than half the token timeout, corosync discards queued join messages as stale.

    Corosync also logs "Process pause detected" (`pause_flush`).
    """

    failing_node_expels_itself: bool = True
    """A node marks itself as failed if it keeps receiving the token but never a message that it has requested.

    The node logs "FAILED TO RECEIVE" and forms a ring of its own (`message_handler_orf_token`). If this quirk is
    disabled, the other nodes mark the node as failed instead.
    """

    token_copy_frees_messages: bool = True
    """A node uses the token to decide which messages to discard before it checks whether the token is valid.

    A duplicate token or a token from another ring can therefore make the node discard messages too early
    (`message_handler_orf_token`).
    """

    recovery_counters_survive: bool = True
    """A failed recovery doesn't reset its rotation counters.

    The counters are `my_retrans_flg_count`, `my_rotation_counter`, and `my_set_retrans_flg`. In the next recovery, the
    node can enter the OPERATIONAL state too early and start sending new messages. Nodes that are still recovering then
    mix up these messages with messages from the old ring.
    """

    ring_id_not_synced: bool = True
    """The ring ID file is written without fsync (`main.c: corosync_ring_id_store`).

    After a power failure, a node can reuse a ring ID.
    """

    barrier_abort_keeps_joinlists: bool = False
    """If a ring fails in the last phase of CPG synchronization, the next synchronization reuses its member lists.

    A node that joined and then failed during the synchronization is therefore still listed as a group member. pmxcfs
    waits indefinitely for that node to send its state (`sync.c: sync_abort`). An old `config_version` can trigger this
    bug, because it makes corosync exit during the synchronization. The bug is fixed in corosync 3.2.0, and in
    version 3.1.10-pve3 of the Proxmox VE package, so this quirk is off by default.
    """

    join_list_outlives_leave: bool = True
    """If a process leaves its group during CPG synchronization, an outdated member list can add it back.

    The other nodes list the process as a member until the next synchronization (`cpg.c: joinlist_inform_clients`).
    """


class ProtocolRule(StrEnum):
    """A rule that can be switched off. Each value is the name of a field of `Rules`."""

    TOTAL_ORDER = auto()
    RETRANSMIT_LIST = auto()
    SECOND_ARU_READING = auto()
    TOKEN_RESEND = auto()
    TOKEN_TIMEOUT = auto()
    RECOVERY = auto()
    STATE_TRANSFER = auto()
    QUORUM = auto()
    FENCING = auto()


class Rules(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Switches for the rules that keep the cluster correct. Turn one off to see why it is needed.

    Unlike a quirk, a rule that is off doesn't describe any real program.
    """

    total_order: bool = True
    """A node delivers messages in the order of their sequence numbers. If this is off, it delivers them on arrival."""

    retransmit_list: bool = True
    """A node uses the token to request the messages that it has missed."""

    second_aru_reading: bool = True
    """A node discards a message only after the aru has covered it in two consecutive token visits."""

    token_resend: bool = True
    """A node resends the token if it doesn't come back in time."""

    token_timeout: bool = True
    """If the token stays away for too long, the nodes form a new ring."""

    recovery: bool = True
    """Before a new ring starts, its members exchange the messages of the old ring that some of them have missed."""

    state_transfer: bool = True
    """After a membership change, pmxcfs copies the newest tree to the outdated members."""

    quorum: bool = True
    """Only a partition with a majority of the votes is quorate. If this is off, every partition is quorate."""

    fencing: bool = True
    """When the watchdog of a node expires, it resets the node. If this is off, the node and its guests keep running."""

    @property
    def missing(self) -> tuple[ProtocolRule, ...]:
        """The rules that are off."""
        return tuple(ProtocolRule(name) for name in self.__struct_fields__ if not getattr(self, name))


def get_default_consensus_ms(token_ms: int) -> int:
    """Return the consensus timeout that applies if corosync.conf doesn't set one: 1.2 times `token_ms`."""
    return _cast_to_int(token_ms * 1.2)


def _cast_to_int(value: float) -> int:
    """Convert a positive value as corosync's casts to `int` do on x86, where an overflow results in 2**31."""
    return min(int(value), 2**31)


def get_pause_check_interval_ns(token_ms: int) -> int:
    """Return how often Totem checks whether its process was paused, which is every fifth of the token timeout."""
    return token_ms * MS // 5


class TotemConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The effective Totem settings of one node, including defaults and derived timeouts. Use `derive` to build it.

    Most fields are named after their key in the `totem` section of corosync.conf, with the unit appended.

    Attributes:
        token_base_ms: The `token` key, before the coefficient is added.
        token_ms: The effective token timeout.
        netmtu: The frame size in bytes, or 0 if corosync.conf doesn't set one.
        seqno_start_msg: The sequence number that precedes the first message of a ring. In corosync, this is a
            compile-time constant of 0. Set it close to 2**32 to see the counter wrap around.
        seqno_start_token: The equivalent of `seqno_start_msg` for the token's sequence number.
        node_count: The number of nodes from which the token timeout was computed.
        quirks: The switches that select which corosync bugs are reproduced.
        rules: The switches that turn off rules of the protocols, for teaching.
    """

    transport: Transport
    node_count: int
    token_base_ms: int
    token_coefficient_ms: int
    token_ms: int
    token_warning_percent: int
    token_retransmits_before_loss_const: int
    token_retransmit_ms: int
    hold_ms: int
    join_ms: int
    consensus_ms: int
    merge_ms: int
    downcheck_ms: int
    send_join_ms: int
    max_network_delay_ms: int
    heartbeat_failures_allowed: int
    window_size: int
    max_messages: int
    miss_count_const: int
    fail_recv_const: int
    seqno_unchanged_const: int
    cancel_token_hold_on_retransmit: bool = False
    netmtu: int = 0
    quirks: Quirks = Quirks()
    rules: Rules = Rules()
    seqno_start_msg: int = 0
    seqno_start_token: int = 0

    @property
    def net_mtu(self) -> int:
        """The maximum payload of a multicast packet in bytes: the frame size, minus the space for two mcast headers."""
        frame = FRAME_SIZE_MAX if self.transport is Transport.KNET else UDP_MTU
        return (self.netmtu or frame) - 2 * MCAST_HEADER_SIZE

    @property
    def has_token_overflow(self) -> bool:
        """Whether the token timeout has wrapped around, because the sum with the coefficient exceeds 32 bits."""
        return self.token_ms != self.token_base_ms + max(0, self.node_count - 2) * self.token_coefficient_ms

    @property
    def token_warning_ms(self) -> int:
        """The time without a token after which corosync logs a warning, or 0 if warnings are disabled."""
        return (self.token_ms * self.token_warning_percent & U32_MASK) // 100

    @property
    def failure_detection_ms(self) -> int:
        """The token timeout plus the consensus timeout, which is about how long it takes to remove a failed node."""
        return self.token_ms + self.consensus_ms

    @property
    def timeouts_ms(self) -> dict[str, int]:
        """The main effective timeouts, by their key in corosync.conf, such as `token` and `consensus`.

        `token_warning` is also in milliseconds here, although corosync.conf gives it as a percentage.
        """
        return {
            "token": self.token_ms,
            "token_retransmit": self.token_retransmit_ms,
            "hold": self.hold_ms,
            "consensus": self.consensus_ms,
            "join": self.join_ms,
            "merge": self.merge_ms,
            "token_warning": self.token_warning_ms,
        }

    @property
    def counters(self) -> dict[str, int]:
        """The settings that are counts rather than times, such as `window_size` and `max_messages`, by name."""
        return {key: getattr(self, key) for key in COUNTER_KEYS}

    def with_build_options(self, other: TotemConfig) -> TotemConfig:
        """Return a copy that has the quirks, rules, and initial sequence numbers of `other`.

        These settings belong to the corosync build, so corosync.conf can't change them.
        """
        return msgspec.structs.replace(
            self,
            quirks=other.quirks,
            rules=other.rules,
            seqno_start_msg=other.seqno_start_msg,
            seqno_start_token=other.seqno_start_token,
        )

    @classmethod
    def derive(
        cls,
        node_count: int,
        settings: Mapping[str, int] | None = None,
        *,
        transport: Transport = Transport.KNET,
        cancel_token_hold_on_retransmit: bool = False,
        netmtu: int = 0,
    ) -> TotemConfig:
        """Compute the effective configuration, as `totemconfig.c: totem_volatile_config_read` does.

        `node_count` is the number of nodelist entries on link 0. `settings` maps the keys that are set in the `totem`
        section to their values, as in `{"token": 3000}`. The keyword arguments are the values of the keys with the same
        names. A `netmtu` of 0 selects the transport's default.

        Raises:
            ValueError: Corosync would reject a value. The message names the key, the value, and the allowed range.
        """
        configured = dict(settings or {})
        overflow = ""  # The error message if the token timeout has wrapped around.

        def resolve(name: str, default: int | None = None, added: int = 0) -> int:
            """Return a key's checked value. `default` is a computed default, and `added` counts toward the minimum."""
            key = TOTEM_KEYS[name]
            fallback = default if key.default is None else key.default
            assert fallback is not None
            effective = configured.get(name, fallback)
            if effective == 0 and key.zero_is_default:
                effective = fallback
            if key.minimum is not None and effective + added < key.minimum:
                is_derived = default is not None and effective == default
                problem = f"totem.{name}: {effective} is too small; use {key.minimum} or more"
                raise ValueError(overflow if overflow and is_derived else problem)
            return effective

        retransmits = resolve("token_retransmits_before_loss_const")
        coefficient_ms = resolve("token_coefficient")
        added_ms = max(0, node_count - 2) * coefficient_ms
        token_base_ms = resolve("token", added=added_ms)
        token_ms = (token_base_ms + added_ms) & U32_MASK
        if token_ms != token_base_ms + added_ms:
            overflow = (
                f"totem.token: with token_coefficient, the timeout of {token_base_ms + added_ms} ms exceeds 32 bits "
                f"and wraps around to {token_ms} ms, so corosync refuses the file; lower token or token_coefficient"
            )
            if token_ms < (TOTEM_KEYS["token"].minimum or 0):
                raise ValueError(overflow)
        warning = resolve("token_warning")
        if warning > 100:
            raise ValueError(f"totem.token_warning: {warning} is not a percentage; use 0 to 100")
        retransmit_ms = resolve("token_retransmit", _cast_to_int(token_ms / (retransmits + 0.2)))
        join_ms = resolve("join")
        consensus_ms = resolve("consensus", get_default_consensus_ms(token_ms))
        if consensus_ms < join_ms:
            raise ValueError(f"totem.consensus: {consensus_ms} is below totem.join {join_ms}; use {join_ms} or more")
        counters: dict[str, Any] = {name: resolve(name) for name in COUNTER_KEYS if name in TOTEM_KEYS}
        return cls(
            transport=transport,
            node_count=node_count,
            token_base_ms=token_base_ms,
            token_coefficient_ms=coefficient_ms,
            token_ms=token_ms,
            token_warning_percent=warning,
            token_retransmits_before_loss_const=retransmits,
            token_retransmit_ms=retransmit_ms,
            hold_ms=resolve("hold", _cast_to_int(retransmit_ms * 0.8 - 1000 / HZ)),
            join_ms=join_ms,
            consensus_ms=consensus_ms,
            merge_ms=resolve("merge"),
            downcheck_ms=resolve("downcheck"),
            send_join_ms=resolve("send_join"),
            max_network_delay_ms=resolve("max_network_delay"),
            heartbeat_failures_allowed=resolve("heartbeat_failures_allowed"),
            cancel_token_hold_on_retransmit=cancel_token_hold_on_retransmit,
            netmtu=netmtu,
            **counters,
        )

"""Tracks how far the effects of a stalled disk have spread on its node and in the ring, and which timers are running.

A stalled disk blocks pmxcfs, which can block corosync. The token then stops, the other nodes remove the node, and the
node's watchdog fences it. Each state is read from a span.
"""

from enum import Enum, auto
from typing import NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.stalls import depends_on_checkpoint
from totemviz.model.state.queries.timers import find_timeout
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.units import MS

MIN_WAIT_NS = 50 * MS
"""Shorter waits, such as an fsync on a healthy disk, are ignored so that the display doesn't flicker."""

_DOMINO_STATES = (
    State.DISK_HUNG,
    State.PMXCFS_BLOCKED,
    State.COROSYNC_BLOCKED,
    State.REMOVED,
    State.WATCHDOG_EXPIRED,
    State.FENCED,
)
"""The states that a stalled disk can cause on its own node. The user sees them as a row of falling dominoes."""


class Stage(Enum):
    """How far the effects of a node's stalled disk have spread. If several stages apply, the first one wins."""

    FENCED_AND_REMOVED = auto()
    FENCED = auto()
    TIMED_OUT = auto()
    """The token has timed out on another node."""
    FORMING = auto()
    """The other nodes are forming a new membership."""
    REMOVED = auto()
    STUCK = auto()
    """The token is stuck on the node."""
    EXPIRED = auto()
    """The node's watchdog has expired."""
    OVERDUE = auto()
    """An update of the node's watchdog is overdue."""
    BLOCKED = auto()
    """pmxcfs is blocked."""
    DISCONNECTED = auto()
    """pmxcfs has lost its connection to corosync."""
    STALLED = auto()
    """Only the disk is stalled."""
    HEALTHY = auto()


class Countdown(NamedTuple):
    """The time until the node enters a worse state.

    Attributes:
        limit: The worse state: `REMOVED`, `WATCHDOG_EXPIRED`, or `FENCED`.
        token_timeout_ns: The time at which the token times out if `limit` is `REMOVED`, and None otherwise.
    """

    limit: State
    start_ns: int
    end_ns: int
    token_timeout_ns: int | None = None


class DiskChain(NamedTuple):
    """The state of one node and of the ring at one moment.

    Attributes:
        is_pmxcfs_disconnected: Whether pmxcfs refuses writes because it has lost its connection to corosync.
        waits_for_pmxcfs: Whether corosync is blocked by pmxcfs. Corosync can also block on its own disk write.
        is_in_fsync: Whether pmxcfs is waiting for fsync to return.
        queued: The number of changes that corosync has delivered to the blocked pmxcfs.
        is_token_stuck: Whether the node's corosync holds the token that the other nodes need and can't pass it on.
        is_circulating: Whether the other nodes receive the token. A brief hold on an idle ring doesn't count as a stop.
        wal_pages: The number of pages in the write-ahead log.
        awaits_checkpoint: Whether pmxcfs keeps working on the stalled disk until that log is full.
        removal: The countdown to the node's removal, or None.
        watchdog: The countdown to the watchdog's expiry or, after the expiry, to the reset. None if neither is running.
    """

    stage: Stage
    is_disk_stalled: bool
    is_pmxcfs_blocked: bool
    is_pmxcfs_disconnected: bool
    is_corosync_blocked: bool
    waits_for_pmxcfs: bool
    is_in_fsync: bool
    queued: int
    is_token_stuck: bool
    is_circulating: bool
    is_removed: bool
    is_fenced: bool
    wal_pages: int
    awaits_checkpoint: bool
    removal: Countdown | None
    watchdog: Countdown | None

    @property
    def countdown(self) -> Countdown | None:
        """The countdown to display, or None. The removal takes priority because it occurs sooner."""
        return self.removal or self.watchdog

    @property
    def is_doomed(self) -> bool:
        """Whether the node has been reset or its reset can no longer be prevented."""
        return self.is_fenced or (self.watchdog is not None and self.watchdog.limit is State.FENCED)


def read_disk_chain(state: ClusterState, nodeid: int, witness_id: int, now_ns: int) -> DiskChain:
    """Return the state of node `nodeid`, and the state of the ring as seen by the healthy node `witness_id`."""

    def find(part: Part, wanted: State, after_ns: int = 0) -> Span | None:
        """Return the current span of a component if it has been in the `wanted` state for at least `after_ns`."""
        span = state.spans.get_current(nodeid, part)
        if span is not None and span.state is wanted and span.get_duration_ns(now_ns) >= after_ns:
            return span
        return None

    disk = find(Part.DISK, State.DISK_HUNG)
    pmxcfs = find(Part.PMXCFS, State.PMXCFS_BLOCKED, after_ns=MIN_WAIT_NS)
    disconnected = find(Part.REPLICATION, State.PMXCFS_DISCONNECTED)
    corosync = find(Part.COROSYNC, State.COROSYNC_BLOCKED, after_ns=MIN_WAIT_NS)
    removed = find(Part.MEMBERSHIP, State.REMOVED)
    fenced = find(Part.HOST, State.FENCED)
    stuck = None if removed else find(Part.TOKEN, State.TOKEN_STUCK, after_ns=MIN_WAIT_NS)
    overdue = find(Part.WATCHDOG, State.WATCHDOG_OVERDUE)
    expired = find(Part.WATCHDOG, State.WATCHDOG_EXPIRED)

    witness = state.nodes[witness_id]
    others = [other for other in state.nodes if other != nodeid]
    has_timed_out = any(state.spans.get_state(other, Part.TOKEN) is State.TOKEN_TIMEOUT for other in others)
    is_forming = witness.state != OPERATIONAL and now_ns - witness.state_since_ns >= MIN_WAIT_NS
    is_dead_member = fenced is not None and removed is None  # The ring still sends the token to the fenced node.
    is_ring_stopped = stuck is not None or has_timed_out or is_forming or is_dead_member
    evidence_by_stage = {
        Stage.FENCED_AND_REMOVED: fenced and removed,
        Stage.FENCED: fenced,
        Stage.TIMED_OUT: has_timed_out,
        Stage.FORMING: is_forming,
        Stage.REMOVED: removed,
        Stage.STUCK: stuck,
        Stage.EXPIRED: expired,
        Stage.OVERDUE: overdue,
        Stage.BLOCKED: pmxcfs,
        Stage.DISCONNECTED: disconnected,
        Stage.STALLED: disk,
    }
    return DiskChain(
        stage=next((stage for stage, evidence in evidence_by_stage.items() if evidence), Stage.HEALTHY),
        is_disk_stalled=disk is not None,
        is_pmxcfs_blocked=pmxcfs is not None,
        is_pmxcfs_disconnected=disconnected is not None,
        is_corosync_blocked=corosync is not None,
        waits_for_pmxcfs=corosync is not None and bool(corosync.status.peers),
        is_in_fsync=state.nodes[nodeid].is_in_fsync,
        queued=state.files.count_backlog(nodeid) if pmxcfs else 0,
        is_token_stuck=stuck is not None and not fenced,
        is_circulating=not is_ring_stopped,
        is_removed=removed is not None,
        is_fenced=fenced is not None,
        wal_pages=state.nodes[nodeid].wal_pages,
        awaits_checkpoint=depends_on_checkpoint(state, nodeid) and pmxcfs is None,
        removal=_read_removal(state, witness) if is_ring_stopped and not removed else None,
        watchdog=_read_watchdog(overdue or expired),
    )


def _read_removal(state: ClusterState, witness: NodeSnapshot) -> Countdown | None:
    timer = find_timeout(witness, state)
    if timer is None:
        return None
    consensus_ns = state.get_timeout_ms(witness.info.nodeid, "consensus") * MS
    # In the gather state, the token has already timed out, and the running timer is the consensus timer.
    timeout_ns = timer.deadline_ns - consensus_ns if witness.state == GATHER else timer.deadline_ns
    last_token_ns = timeout_ns - witness.token_ms * MS
    removal_ns = timeout_ns + consensus_ns
    return Countdown(State.REMOVED, last_token_ns, removal_ns, token_timeout_ns=timeout_ns)


def _read_watchdog(span: Span | None) -> Countdown | None:
    if span is None or span.status.deadline_ns is None:
        return None
    if span.state is State.WATCHDOG_EXPIRED:
        return Countdown(State.FENCED, span.start_ns, span.status.deadline_ns)
    last_update_ns = span.status.since_ns or span.start_ns
    return Countdown(State.WATCHDOG_EXPIRED, last_update_ns, span.status.deadline_ns)


def list_fallen_dominoes(state: ClusterState, nodeid: int, now_ns: int) -> dict[State, Span]:
    """Return the first span of each state in the chain since the node's disk first stalled, in time order.

    The token timeout comes from another node. All other states belong to the node itself.
    """
    fallen: dict[State, Span] = {}
    for span in state.spans:
        if not fallen and span.state is not State.DISK_HUNG:
            continue  # The disk hasn't stalled yet.
        wanted_states = _DOMINO_STATES if span.node == nodeid else (State.TOKEN_TIMEOUT,)
        is_blocking = span.state in (State.PMXCFS_BLOCKED, State.COROSYNC_BLOCKED)
        is_routine = is_blocking and span.get_duration_ns(now_ns) < MIN_WAIT_NS
        if span.state in wanted_states and not is_routine:
            fallen.setdefault(span.state, span)
    return fallen

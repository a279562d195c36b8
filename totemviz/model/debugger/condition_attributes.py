"""The values that a breakpoint condition can refer to, such as `node(2).state`, with their types."""

from collections.abc import Callable
from typing import Any, NamedTuple

from totemviz.events.events import Event
from totemviz.events.status import Part
from totemviz.model.spans.watchdog_timer import measure_time_to_reset_ns
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.multicasts import NO_ARU
from totemviz.model.state.records.node import DaemonState, NodeSnapshot
from totemviz.model.state.records.writes import WriteProgress
from totemviz.protocols.totem.states import OPERATIONAL, MembershipState
from totemviz.sentinels import NO_TIME


class EvaluationContext(NamedTuple):
    """The inputs with which a compiled breakpoint condition is evaluated.

    Attributes:
        state: The cluster state.
        event: The event that was just applied, or None between two events.
        now_ns: The current virtual time.
        node: The node that `some(...)` or `every(...)` is testing, or None outside of these functions.
    """

    state: ClusterState
    event: Event | None
    now_ns: int
    node: NodeSnapshot | None = None


def _elapsed_ns(since_ns: int, context: EvaluationContext) -> int:
    return 0 if since_ns == NO_TIME else context.now_ns - since_ns


def _measure_stall_ns(node: NodeSnapshot, context: EvaluationContext) -> int:
    stall = find_stall(context.state.spans, node.info.nodeid, Part.COROSYNC, Part.PMXCFS)
    return 0 if stall is None else stall.get_duration_ns(context.now_ns)


def _count_nodes_at_stage(write: WriteProgress, stage: str) -> int:
    """Return the number of nodes on which all changes of a write have reached `stage`, such as `applied`."""
    reached = [set(getattr(change, stage)) for change in write.changes]
    return len(set.intersection(*reached)) if reached else 0


def _is_unsent(write: WriteProgress) -> bool:
    has_sequence_number = bool(write.changes) and write.changes[0].is_ordered
    return not write.failed and not has_sequence_number


def _is_in_progress(write: WriteProgress, state: ClusterState) -> bool:
    if write.failed:
        return False
    running_nodes = sum(node.pmxcfs_alive for node in state.nodes.values())
    return not write.is_finished or _count_nodes_at_stage(write, "applied") < running_nodes


def _get_token_aru(state: ClusterState, context: EvaluationContext) -> int | None:
    token = state.current_token
    if token is None or token.aru == NO_ARU:
        return None
    return token.aru


def _measure_write_age_ns(write: WriteProgress, context: EvaluationContext) -> int:
    end_ns = write.finished_ns if write.is_finished else context.now_ns
    return end_ns - write.started_ns


class ConditionAttribute(NamedTuple):
    """A value that a condition can refer to, such as `token.seq`.

    Attributes:
        kind: The value type, such as `NUMBER` or a key of `ENUM_VALUES`.
        description: One sentence for the manual.
        get: Returns the value, or None if it is unknown. It receives the owner (a node, a write, or the cluster state)
            and the `EvaluationContext`.
    """

    kind: str
    description: str
    get: Callable[[Any, EvaluationContext], Any]


# The value types. Error messages show these words.
BOOLEAN = "truth"
NUMBER = "number"
TIME = "time"
TEXT = "text"
NODEID = "node"

ENUM_VALUES = {
    "state": (*MembershipState, DaemonState.DOWN, DaemonState.STARTING),
    "mode": ("START", "START_SYNC", "SYNCED", "UPDATE", "LEAVE", "DISCONNECTED", "ERROR"),
    "how": ("none", "at", "held", "flying", "waiting", "lost"),
}
"""The valid values of each enumerated type: Totem state, pmxcfs mode, and token position."""

NODE_ATTRIBUTES = {
    "state": ConditionAttribute("state", "The node's Totem state.", lambda node, context: node.state),
    "state_age": ConditionAttribute(
        TIME,
        "The time since the node entered its Totem state.",
        lambda node, context: _elapsed_ns(node.state_since_ns, context),
    ),
    "members": ConditionAttribute(
        NUMBER, "The number of nodes in the node's membership.", lambda node, context: len(node.members)
    ),
    "aru": ConditionAttribute(NUMBER, "The node's own aru.", lambda node, context: node.aru),
    "seq": ConditionAttribute(
        NUMBER, "The highest sequence number that the node has received.", lambda node, context: node.seq
    ),
    "queue": ConditionAttribute(
        NUMBER, "The number of messages in the node's send queue.", lambda node, context: node.queue
    ),
    "blocked": ConditionAttribute(
        TIME,
        "How long corosync or pmxcfs on the node has been blocked or paused.",
        _measure_stall_ns,
    ),
    "fsync": ConditionAttribute(
        TIME,
        "How long the node's current fsync has been running.",
        lambda node, context: _elapsed_ns(node.fsync_since_ns, context),
    ),
    "reset_in": ConditionAttribute(
        TIME,
        "The time until the watchdog resets the node, if it is counting down.",
        lambda node, context: measure_time_to_reset_ns(context.state.spans, node.info.nodeid, context.now_ns),
    ),
    "quorate": ConditionAttribute(BOOLEAN, "Whether the node has quorum.", lambda node, context: node.quorate),
    "votes": ConditionAttribute(NUMBER, "The votes in the node's membership.", lambda node, context: node.votes),
    "expected_votes": ConditionAttribute(
        NUMBER, "The votes that the node expects.", lambda node, context: node.expected_votes
    ),
    "mode": ConditionAttribute("mode", "The mode of the node's pmxcfs.", lambda node, context: node.dcdb_mode),
    "version": ConditionAttribute(NUMBER, "The version of the node's memdb.", lambda node, context: node.version),
    "corosync": ConditionAttribute(BOOLEAN, "Whether corosync is running.", lambda node, context: node.corosync_alive),
    "pmxcfs": ConditionAttribute(BOOLEAN, "Whether pmxcfs is running.", lambda node, context: node.pmxcfs_alive),
}
"""The names that can follow `node(...).`, or stand alone inside `some(...)` and `every(...)`."""

TOKEN_ATTRIBUTES = {
    "seq": ConditionAttribute(
        NUMBER,
        "The highest sequence number that has been used.",
        lambda state, context: token.seq if (token := state.current_token) else None,
    ),
    "aru": ConditionAttribute(NUMBER, "The token's aru.", _get_token_aru),
    "rtr": ConditionAttribute(
        NUMBER,
        "The number of retransmit requests.",
        lambda state, context: len(token.rtr) if (token := state.current_token) else None,
    ),
    "age": ConditionAttribute(
        TIME,
        "The time since the latest token visit began.",
        lambda state, context: context.now_ns - state.visit.started_ns if state.visit is not None else None,
    ),
    "how": ConditionAttribute("how", "What the token is doing.", lambda state, context: state.token.status),
    "node": ConditionAttribute(NODEID, "The node that has the token.", lambda state, context: state.token.node),
    "lost": ConditionAttribute(
        BOOLEAN, "Whether the token is lost.", lambda state, context: state.token.status == "lost"
    ),
}

WRITE_ATTRIBUTES = {
    "done": ConditionAttribute(BOOLEAN, "Whether the write has returned.", lambda write, context: write.is_finished),
    "failed": ConditionAttribute(BOOLEAN, "Whether the write has failed.", lambda write, context: write.failed),
    "age": ConditionAttribute(TIME, "How long the write took, or has taken so far.", _measure_write_age_ns),
    "delivered": ConditionAttribute(
        NUMBER,
        "The number of nodes to which the write was delivered.",
        lambda write, context: _count_nodes_at_stage(write, "delivered"),
    ),
    "applied": ConditionAttribute(
        NUMBER,
        "The number of nodes that have applied the write.",
        lambda write, context: _count_nodes_at_stage(write, "applied"),
    ),
    "durable": ConditionAttribute(
        NUMBER,
        "The number of nodes that have the write on disk.",
        lambda write, context: _count_nodes_at_stage(write, "durable"),
    ),
}

CLUSTER_ATTRIBUTES = {
    "time": ConditionAttribute(TIME, "The time since the start of the run.", lambda state, context: context.now_ns),
    "rings": ConditionAttribute(
        NUMBER,
        "The number of operational memberships.",
        lambda state, context: len({node.ring_id for node in state.nodes.values() if node.state == OPERATIONAL}),
    ),
    "unsent": ConditionAttribute(
        NUMBER,
        "The number of writes that are waiting for the token.",
        lambda state, context: sum(map(_is_unsent, state.writes.values())),
    ),
    "underway": ConditionAttribute(
        NUMBER,
        "The number of writes that haven't reached all running nodes.",
        lambda state, context: sum(_is_in_progress(write, state) for write in state.writes.values()),
    ),
    "cuts": ConditionAttribute(
        NUMBER,
        "The number of one-way connections that are cut.",
        lambda state, context: sum(link.cut for link in state.cut_links.values()),
    ),
}
"""The names that a condition can use without a prefix."""

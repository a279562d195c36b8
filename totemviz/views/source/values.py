"""The values that the source panel shows below the code. Where possible, they use the code's variable names.

Values that a recording doesn't provide are `UNKNOWN` and are omitted.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from totemviz.events import events as ev
from totemviz.events.events import UNKNOWN, Event
from totemviz.formatting import format_duration
from totemviz.model.narration.formatting import format_node, get_miss_count, list_node_labels
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import GATHER, RECOVERY
from totemviz.sim.host.watchdog import TIMEOUT_NS
from totemviz.views.listing import Value

type _Fields = dict[str, object]


class _Change(NamedTuple):
    """The values of a variable before and after the event."""

    old: object
    new: object


def list_event_values(state: ClusterState, event: Event) -> tuple[Value, ...]:
    """Return the node and the known values of an event at or shortly before the cursor, or () if it has no values."""
    body = event.body
    if type(body) in _READERS:
        fields = _READERS[type(body)](state, event, body)
    else:
        fields = {name: getattr(body, field) for name, field in _FIELD_NAMES.get(type(body), {}).items()}
    if not state.is_recorded:
        fields |= _CONSTANTS.get(type(body), {})
    values = _format_fields(fields)
    return (Value("node", format_node(state, event.node)), *values) if values else ()


def list_resync_values(state: ClusterState, event: Event) -> tuple[Value, ...]:
    """Return the versions that the nodes have announced in the resync that `event` belongs to."""
    sync = state.find_file_sync(event.node, state.time_ns)
    assert sync is not None
    trees = sorted(sync.versions.items())
    return _format_fields(
        {f"version announced by {format_node(state, nodeid)}": tree.version for nodeid, tree in trees}
    )


def get_incoming_token(state: ClusterState, passed: totem.TokenPassed) -> totem.TokenReceived | totem.TokenPassed:
    """Return the `TokenReceived` event of the visit that ended with `passed`, or `passed` if none was captured."""
    visit = state.visit
    return visit.received if visit and visit.passed == passed else passed


def _format_fields(fields: _Fields) -> tuple[Value, ...]:
    values = []
    for name, field in fields.items():
        old, new = field if isinstance(field, _Change) else (field, field)
        if new != UNKNOWN:
            values.append(Value(name, str(new), "" if old == new else str(old)))
    return tuple(values)


def _format_nodes(state: ClusterState, nodeids: Iterable[int]) -> str:
    return f"[{', '.join(list_node_labels(state, sorted(nodeids)))}]"


def _read_retransmit_check(state: ClusterState, event: Event, check: totem.RetransmitChecked) -> _Fields:
    fields: _Fields = {"resent": list(check.resent), "requested": list(check.requested)}
    visit = state.visit
    if visit and visit.node == event.node and visit.started_ns == event.time_ns:  # The event is part of this visit.
        token = visit.received
        rtr = _Change(list(token.rtr), list(visit.apply_stages(token).rtr))
        fields = {"token.rtr": rtr, "token.seq": token.seq, "node.aru": token.my_aru}
    if check.missing and not state.is_recorded:
        fields |= {"missing": list(check.missing), "miss_count_const": get_miss_count(state)}
    return fields


def _read_multicast(state: ClusterState, event: Event, sent: totem.MessagesMulticast) -> _Fields:
    node = state.nodes[event.node]
    if node.state == RECOVERY:
        return {"resent": list(state.multicasts.list_recovery_resends(event.node, node.ring_id))}
    previous_seq = sent.first_seq - 1
    seq = _Change(previous_seq, previous_seq + sent.count)
    return {"count": sent.count, "token.seq": seq, "len(queue)": sent.queued}


def _read_token_pass(state: ClusterState, event: Event, passed: totem.TokenPassed) -> _Fields:
    incoming = get_incoming_token(state, passed)
    owners = (format_node(state, token.aru_addr) if token.aru_addr else 0 for token in (incoming, passed))
    return {
        "node.aru": UNKNOWN if state.is_recorded else passed.my_aru,
        "token.seq": passed.seq,
        "token.aru": _Change(incoming.aru, passed.aru),
        "token.aru_addr": _Change(*owners),
    }


def _read_phase(state: ClusterState, event: Event, entered: totem.StateEntered) -> _Fields:
    if not entered.proc:  # Logs don't include the lists of known and failed nodes.
        return {}
    if entered.state != GATHER:
        return {"ring_id": entered.ring_id, "candidates": _format_nodes(state, {*entered.proc} - {*entered.failed})}
    return {
        "node.proc": _format_nodes(state, entered.proc),
        "node.failed": _format_nodes(state, entered.failed),
        "token_ms": state.get_timeout_ms(event.node, "token") or UNKNOWN,
        "consensus_ms": state.get_timeout_ms(event.node, "consensus") or UNKNOWN,
    }


def _read_membership(state: ClusterState, event: Event, installed: totem.MembershipInstalled) -> _Fields:
    if state.is_recorded:  # The lists might be inferred from earlier memberships.
        is_ring_id_known = installed.ring_id.seq > 0
        return {"ring_id": installed.ring_id if is_ring_id_known else UNKNOWN}
    return {
        "ring_id": installed.ring_id,
        "node.members": _format_nodes(state, installed.members),
        "left": _format_nodes(state, installed.left),
        "joined": _format_nodes(state, installed.joined),
    }


def _read_quorum(state: ClusterState, event: Event, change: QuorumChanged) -> _Fields:
    return {} if event.inferred else {"total": change.votes, "self.quorum": change.quorum, "quorate": change.quorate}


_READERS: dict[type, Callable[[ClusterState, Event, Any], _Fields]] = {
    totem.RetransmitChecked: _read_retransmit_check,
    totem.MessagesMulticast: _read_multicast,
    totem.TokenPassed: _read_token_pass,
    totem.StateEntered: _read_phase,
    totem.MembershipInstalled: _read_membership,
    QuorumChanged: _read_quorum,
}

_FIELD_NAMES: dict[type, dict[str, str]] = {
    totem.TokenReceived: {"token.seq": "seq", "token.aru": "aru", "node.aru": "my_aru", "freed": "freed"},
    totem.TokenReleased: {"reason": "reason", "token_seq": "token_seq"},
    totem.MessageSubmitted: {"length": "length"},
    totem.PacketDelivered: {"seq": "seq"},
    pmxcfs.ChangeQueued: {"call.operation": "operation", "call.path": "path", "count": "count"},
    pmxcfs.ChangeApplied: {"operation": "operation", "path": "path", "memdb.version": "version"},
    pmxcfs.ChangeCommitted: {"version": "version"},
    pmxcfs.LockExpired: {"path": "path", "now_s - timer.since_s": "age_s"},
    ev.FsyncStarted: {"process": "process", "io.file": "file"},
    ev.FsyncFinished: {"process": "process", "io.file": "file", "took_ns": "took_ns"},
    ev.WriteFinished: {"result": "result"},
    ev.WatchdogExpired: {"silent_s": "silent_s"},
}
"""Maps variable names in the code to event fields, for the event types whose fields are shown unchanged."""

_CONSTANTS: dict[type, _Fields] = {
    pmxcfs.LockExpired: {"LOCK_TIMEOUT_S": LOCK_TIMEOUT_S},
    ev.WatchdogExpired: {"CLIENT_TIMEOUT_S": CLIENT_TIMEOUT_S},
    ev.NodeFenced: {"TIMEOUT_NS": format_duration(TIMEOUT_NS)},
}

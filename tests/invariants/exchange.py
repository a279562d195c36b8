"""Invariants of the pmxcfs state exchange after a group change: who leads, and who sends what.

An exchange is identified by its epoch. A node's current epoch is read from its log, because messages that corosync has
delivered might still be waiting in the node's queue.
"""

import re
import struct
from collections.abc import Mapping
from typing import ClassVar

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from tests.invariants.replica import DCDB, parse_dcdb_header
from totemviz.events.events import Event
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs.effects import ChangeCommitted, DfsmModeChanged
from totemviz.protocols.pmxcfs.tree_index import MalformedIndexError, decode_index
from totemviz.protocols.pmxcfs.wire import DfsmMessageType
from totemviz.protocols.totem.effects import Log

_EPOCH = struct.Struct("<IIII")  # Counter, time, node ID, and PID. They follow the base header.
_BASE_BYTES = 16
_STATE_BYTES = _BASE_BYTES + _EPOCH.size
_REQUEST = re.compile(r"received sync request \(epoch (\d+/\d+/[0-9A-F]{8})\)")


def _format_epoch(body: CpgDelivered) -> str:
    """Return the epoch of a state message in the format that the log uses."""
    counter, _, nodeid, pid = _EPOCH.unpack_from(body.payload, _BASE_BYTES)
    return f"{nodeid}/{pid}/{counter:08X}"


class _ExchangeInvariant(Invariant):
    """Base class that tracks which exchange each node is in."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.epochs: dict[int, str] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {Log: self._on_log} | dict(self.get_extra_handlers())

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        """Return the subclass's handlers for events other than log lines."""
        return {}

    def on_dcdb_log(self, event: Event, text: str) -> None:
        """Handle a line that the node's dcdb logged."""

    def _on_log(self, event: Event, body: Log) -> None:
        if body.subsystem != DCDB:
            return
        if (match := _REQUEST.match(body.text)) is not None:
            self.epochs[event.node] = match[1]
        self.on_dcdb_log(event, body.text)


class OneLeader(_ExchangeInvariant):
    """Invariant 123: all members elect the same, correct leader. Malformed states are ignored."""

    number = 123
    name = "one leader"
    description = (
        "All members that have all states of an exchange name the same leader and the same synced members; the leader "
        "has the highest version, then the latest time, then the lowest id."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._states: dict[str, dict[tuple[int, int], bytes]] = {}
        self._named: dict[tuple[str, str], tuple[int, str]] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {CpgDelivered: self._on_cpg_delivered}

    def _on_cpg_delivered(self, event: Event, body: CpgDelivered) -> None:
        message = parse_dcdb_header(body)
        if message is not None and message[0] == DfsmMessageType.STATE and len(body.payload) > _STATE_BYTES:
            states = self._states.setdefault(_format_epoch(body), {})
            states[body.nodeid, body.pid] = body.payload[_STATE_BYTES:]

    def on_dcdb_log(self, event: Event, text: str) -> None:
        epoch = self.epochs.get(event.node, "")
        for start in ("leader is ", "synced members: "):
            if text.startswith(start) and epoch:
                node, other = self._named.setdefault((epoch, start), (event.node, text))
                if other != text:
                    self.fail(event, f"in exchange {epoch} this node says '{text}', node {node} said '{other}'")
        if text.startswith("leader is ") and epoch in self._states:
            self._check_leader(event, text.removeprefix("leader is "), self._states[epoch])

    def _check_leader(self, event: Event, leader: str, states: Mapping[tuple[int, int], bytes]) -> None:
        try:
            indices = {member: decode_index(state) for member, state in sorted(states.items())}
        except MalformedIndexError:
            return
        nodeid, pid = max(indices, key=lambda member: (indices[member].version, indices[member].mtime))
        if leader != f"{nodeid}/{pid}":
            shown = ", ".join(f"{n}/{p} has {index.version}" for (n, p), index in indices.items())
            self.fail(event, f"{leader} leads, but {nodeid}/{pid} should: {shown}")


class CommitsLeaderVersion(_ExchangeInvariant):
    """Invariant 124: a member that adopts the leader's tree ends up at the leader's version."""

    number = 124
    name = "commits the master"
    description = "A member that takes over the leader's tree is at the leader's version then."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._versions: dict[str, dict[str, int]] = {}
        self._leaders: dict[int, str] = {}
        self._updating: set[int] = set()

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {
            CpgDelivered: self._on_cpg_delivered,
            DfsmModeChanged: self._on_dfsm_mode_changed,
            ChangeCommitted: self._on_change_committed,
        }

    def on_dcdb_log(self, event: Event, text: str) -> None:
        if text.startswith("leader is "):
            self._leaders[event.node] = text.removeprefix("leader is ")

    def _on_cpg_delivered(self, event: Event, body: CpgDelivered) -> None:
        message = parse_dcdb_header(body)
        if message is not None and message[0] == DfsmMessageType.STATE and len(body.payload) >= _STATE_BYTES + 8:
            version = int.from_bytes(body.payload[_STATE_BYTES : _STATE_BYTES + 8], "little")
            self._versions.setdefault(_format_epoch(body), {})[f"{body.nodeid}/{body.pid}"] = version

    def _on_dfsm_mode_changed(self, event: Event, body: DfsmModeChanged) -> None:
        if body.machine == DCDB:
            (self._updating.add if body.mode == "UPDATE" else self._updating.discard)(event.node)

    def _on_change_committed(self, event: Event, body: ChangeCommitted) -> None:
        if event.node not in self._updating:
            return
        versions = self._versions.get(self.epochs.get(event.node, ""), {})
        leader = self._leaders.get(event.node, "")
        if leader in versions and versions[leader] != body.version:
            self.fail(event, f"commits version {body.version}; its leader {leader} had {versions[leader]}")


class OneStatePerMember(_ExchangeInvariant):
    """Invariant 126: each member sends its state once, and only the leader ends the updates."""

    number = 126
    name = "one of each"
    description = (
        "In one exchange each member sends its state once, and the leader, nobody else, says once that it is over."
    )

    _types: ClassVar[Mapping[int, str]] = {
        DfsmMessageType.STATE: "state",
        DfsmMessageType.UPDATE_COMPLETE: "end of the updates",
    }

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._seen: set[tuple[int, str, str, str]] = set()
        self._leaders: dict[str, str] = {}
        self._enders: dict[str, tuple[str, Event]] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {CpgDelivered: self._on_cpg_delivered}

    def on_dcdb_log(self, event: Event, text: str) -> None:
        epoch = self.epochs.get(event.node, "")
        if text.startswith("leader is ") and epoch:
            leader = self._leaders.setdefault(epoch, text.removeprefix("leader is "))
            ender, ended = self._enders.get(epoch, (leader, event))
            if ender != leader:
                self.fail(ended, f"{ender} ends the updates of exchange {epoch}, which {leader} leads")

    def _on_cpg_delivered(self, event: Event, body: CpgDelivered) -> None:
        message = parse_dcdb_header(body)
        if message is None or message[0] not in self._types:
            return
        what = self._types[message[0]]
        epoch = _format_epoch(body)
        sender = f"{body.nodeid}/{body.pid}"
        key = event.node, epoch, what, sender if message[0] == DfsmMessageType.STATE else ""
        if key in self._seen:
            self.fail(event, f"a second {what} from {sender} in exchange {epoch}")
        self._seen.add(key)
        if message[0] == DfsmMessageType.UPDATE_COMPLETE:
            leader = self._leaders.get(epoch)
            if leader is not None and leader != sender:
                self.fail(event, f"{sender} ends the updates of exchange {epoch}, which {leader} leads")
            self._enders.setdefault(epoch, (sender, event))

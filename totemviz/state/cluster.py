"""The state of the whole cluster, rebuilt by applying events in order.

Everything that the user sees is read from a `ClusterState`. It depends only on events, so simulations and recordings
work the same way. Numbers that a recording doesn't show stay `UNKNOWN`. Use `totemviz.debugger.cursor.Cursor` to get
the state at any point in a timeline.

Event handlers are found by the class name of the event's body. For example, a `DiskChanged` event goes to the first
`on_disk_changed` that exists in `ring_event_handlers`, `ha_event_handlers`, `host_event_handlers`, `NodeSnapshot`, or
`WriteTracker`. After that, it also goes to the handler of that name in `data_event_handlers`, if there is one.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable
from typing import Any, cast

from totemviz.corosync.effects import QuorumChanged, SyncCompleted
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.state import data_event_handlers, ha_event_handlers, host_event_handlers, ring_event_handlers
from totemviz.state.cluster_data import ClusterData
from totemviz.state.multicasts import MulticastTracker
from totemviz.state.node import NodeSnapshot
from totemviz.state.watchdog import keep_countdown
from totemviz.state.writes import WriteTracker
from totemviz.totem.effects import Log, MembershipInstalled, StateEntered
from totemviz.trace import events as ev


class ClusterState(ClusterData):
    """The state of the cluster after the events that have been applied so far.

    A new instance is empty. Call `apply` with each event in order.
    """

    def copy(self) -> ClusterState:
        """Return an independent copy of this state. Events are immutable, so both copies share them."""
        clone = ClusterState.__new__(ClusterState)
        for name, value in vars(self).items():
            setattr(clone, name, value.copy() if isinstance(value, dict | WriteTracker | MulticastTracker) else value)
        clone.nodes = {nodeid: copy.copy(node) for nodeid, node in self.nodes.items()}
        clone.deliveries, clone.files = self.deliveries.copy(), self.files.copy()
        clone.visit = copy.copy(self.visit)
        clone.spans = self.spans.copy()
        return clone

    def apply(self, event: ev.Event, *, tracks_data: bool = True) -> None:
        """Update the state with the next event. Without `tracks_data`, skip the deliveries and the files."""
        self.time_ns = event.time_ns
        self.event_id = event.id
        self.last_event = event
        if type(event.body) in (ev.Status, ev.Intervened):
            self.spans.apply(event)
        if self.is_from_logs and _is_notable(event.body, self.last_notable_event):
            self.last_notable_event = event
        for handler in (_HANDLERS if tracks_data else _HANDLERS_WITHOUT_DATA).get(type(event.body), ()):
            handler(self, event, event.body)


EventHandler = Callable[[ClusterState, ev.Event, Any], None]

_ROUTINE_EVENTS = frozenset({Log, ev.Status, ev.RunStarted, ev.NodeAdded, ev.LrmStateChanged})

_RECOVERY_EVENTS = ev.ProcessStarted, ev.ProcessResumed, ev.DiskRepaired, QuorumChanged, DfsmModeChanged
"""The events that can remove the reason why a node doesn't update its watchdog."""


def _is_notable(body: ev.Body, previous: ev.Event | None) -> bool:
    """Return whether an event in a log replaces `previous` as the latest notable event."""
    earlier = previous.body if previous else None
    if isinstance(body, ev.HostLinkChanged):
        is_repair = body.change == "up" and isinstance(earlier, ev.ProblemReported) and earlier.lane == "network"
        return is_repair or isinstance(earlier, ev.HostLinkChanged)
    if isinstance(body, SyncCompleted) or (isinstance(body, StateEntered) and body.state == "OPERATIONAL"):
        return not isinstance(earlier, MembershipInstalled)  # That event also says which nodes joined or left.
    return type(body) not in _ROUTINE_EVENTS


def _list_handlers(body_type: type, *, tracks_data: bool) -> tuple[EventHandler, ...]:
    """Return the handlers for a type of event, which are none if such events don't change the state."""
    name = "on" + re.sub("[A-Z]", r"_\g<0>", body_type.__name__).lower()
    before = _keep_countdown if body_type in _RECOVERY_EVENTS else None
    after = getattr(data_event_handlers, name, None) if tracks_data else None
    return tuple(filter(None, (before, _find_handler(name), after)))


def _keep_countdown(state: ClusterState, event: ev.Event, body: object) -> None:
    if state.is_simulated and event.node in state.nodes:
        keep_countdown(state.nodes[event.node], state.nodes.values(), event.time_ns)


def _find_handler(name: str) -> EventHandler | None:
    for module in ring_event_handlers, ha_event_handlers, host_event_handlers:
        if cluster_handler := getattr(module, name, None):
            return cast("EventHandler", cluster_handler)
    if node_handler := getattr(NodeSnapshot, name, None):
        return lambda state, event, body: node_handler(state.get_or_add_node(event), event, body)
    if write_handler := getattr(WriteTracker, name, None):
        return lambda state, event, body: write_handler(state.write_tracker, event, body)
    return None


_HANDLERS = {body: _list_handlers(body, tracks_data=True) for body in ev.BODY_BY_KIND.values()}
_HANDLERS_WITHOUT_DATA = {body: _list_handlers(body, tracks_data=False) for body in _HANDLERS}

"""Updates the cluster state for events about the HA daemons and the guests."""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.status import State, Status
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.guest import GuestSnapshot


def on_lrm_state_changed(state: ClusterData, event: ev.Event, body: ev.LrmStateChanged) -> None:
    """Record the new state of the node's local resource manager (LRM)."""
    state.get_or_add_node(event).lrm_state = body.new


def on_watchdog_fed(state: ClusterData, event: ev.Event, body: ev.WatchdogFed) -> None:
    """Record that the LRM has renewed its HA lock. The LRM updates the watchdog only after a renewal."""
    state.get_or_add_node(event).ha_lock_renewed_ns = event.time_ns


def on_ha_lock_changed(state: ClusterData, event: ev.Event, body: ev.HaLockChanged) -> None:
    """Record when the LRM acquires its HA lock."""
    if body.state == "held":
        state.get_or_add_node(event).ha_lock_renewed_ns = event.time_ns


def on_ha_state_changed(state: ClusterData, event: ev.Event, body: ev.HaStateChanged) -> None:
    """Record the new HA state of a guest, or of the node's cluster resource manager (CRM)."""
    if body.subject == "service":
        state.guests[body.name] = replace(_get_guest(state, body.name), state=body.new)
    elif body.subject == "crm":
        node = state.get_or_add_node(event)
        node.crm_state = body.new
        node.crm_since_ns = event.time_ns


def on_guest_config_placed(state: ClusterData, event: ev.Event, body: ev.GuestConfigPlaced) -> None:
    """Record that the node now has the guest's configuration file."""
    state.guests[body.guest] = replace(_get_guest(state, body.guest), home=event.node)


def on_guest_started(state: ClusterData, event: ev.Event, body: ev.GuestStarted) -> None:
    """Record that a guest runs on the node."""
    guest = _get_guest(state, body.guest)
    guest = replace(guest, runs_on=(*guest.runs_on, event.node))
    if body.twice:
        guest = _mark_as_run_twice(guest, guest.runs_on)
    state.guests[body.guest] = guest


def on_status(state: ClusterData, event: ev.Event, body: Status) -> None:
    """Record that a guest is running twice. This can happen without a start event if a frozen host resumes."""
    if body.state is State.GUEST_TWICE:
        guest = _get_guest(state, body.name)
        state.guests[body.name] = _mark_as_run_twice(guest, body.peers)


def _mark_as_run_twice(guest: GuestSnapshot, nodeids: tuple[int, ...]) -> GuestSnapshot:
    all_nodeids = {*guest.ran_twice_on, *nodeids}
    return replace(guest, ran_twice_on=tuple(sorted(all_nodeids)))


def on_guest_stopped(state: ClusterData, event: ev.Event, body: ev.GuestStopped) -> None:
    """Record that a guest no longer runs on the node."""
    guest = _get_guest(state, body.guest)
    remaining = tuple(nodeid for nodeid in guest.runs_on if nodeid != event.node)
    state.guests[body.guest] = replace(guest, runs_on=remaining)


def _get_guest(state: ClusterData, name: str) -> GuestSnapshot:
    return state.guests.get(name) or GuestSnapshot(name)

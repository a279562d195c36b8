"""Updates the cluster state for events about the run, the hosts, their daemons, and their links.

`state.spans` keeps the history of the states that `Status` events report. In a recording of a real cluster, a part can
become unknown, for example when its log ends.
"""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.model.state.handlers import ha_event_handlers
from totemviz.model.state.queries.long_timeouts import record_long_timeouts
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.multicasts import MulticastTracker
from totemviz.model.state.records.node import JOINED_MODES, DaemonState
from totemviz.model.state.records.token import TokenPosition
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.sentinels import NO_TIME

# The run


def on_run_started(state: ClusterData, event: ev.Event, body: ev.RunStarted) -> None:
    """Store the settings of the run, and add the nodes that it starts with."""
    state.run = body
    state.are_timeouts_assumed = event.inferred
    state.epoch_ns = body.epoch_ns
    state.has_pmxcfs = body.has_pmxcfs
    state.is_article_model = body.host_model == "article"
    state.is_recorded = body.world == "recorded"
    state.is_simulated = body.world == "simulated"
    state.is_from_logs = not state.is_simulated and not body.transport  # Only packets reveal the transport.
    state.multicasts = MulticastTracker(state.is_simulated)
    for info in body.nodes:
        state.add_node(info)


def on_rules_switched_off(state: ClusterData, event: ev.Event, body: ev.RulesSwitchedOff) -> None:
    """Record which rules the simulation runs without."""
    state.missing_rules = body.rules


def on_file_system_chosen(state: ClusterData, event: ev.Event, body: ev.FileSystemChosen) -> None:
    """Record the file system of one system disk, or the default for all of them."""
    state.filesystems = state.filesystems | {event.node: body.name}


def on_not_modeled(state: ClusterData, event: ev.Event, body: ev.NotModeled) -> None:
    """Record something that the simulation ignores."""
    state.not_modeled += (body.subject,)


def on_node_added(state: ClusterData, event: ev.Event, body: ev.NodeAdded) -> None:
    """Add a node that joins the configuration during the run."""
    if event.inferred and event.node in state.nodes:
        return  # Logs named the node before a capture showed it.
    if state.run is not None:
        state.run = replace(state.run, nodes=(*state.run.nodes, body.info))
    node = state.add_node(body.info)
    node.is_added = True


def on_timeouts_changed(state: ClusterData, event: ev.Event, body: ev.TimeoutsChanged) -> None:
    """Record the new timeouts of one node or of all nodes. Once all nodes agree, the timeouts move to `state.run`."""
    state.are_timeouts_assumed = not body.timeouts_ms
    changed = list(state.nodes.values()) if event.node == ev.WORLD else [state.get_or_add_node(event)]
    for node in changed:
        node.token_ms = body.timeouts_ms.get("token", 0)
        node.own_timeouts_ms = body.timeouts_ms
    do_all_agree = all(node.own_timeouts_ms == body.timeouts_ms for node in state.nodes.values())
    if state.run is not None and do_all_agree:
        state.run = replace(state.run, timeouts_ms=body.timeouts_ms, limits=body.limits)
        for node in state.nodes.values():
            node.own_timeouts_ms = {}


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record an action by the user or the scenario.

    A power loss is applied immediately, because playback pauses at this event and the effect must be visible then.
    """
    state.spans.apply(event)
    if state.last_action is not None and state.last_action.is_scripted != body.is_scripted:
        state.is_script_modified = True
    state.last_intervention = event
    if body.action == "power_loss":
        on_node_powered_off(state, event, body)


# Status reports


def on_status(state: ClusterData, event: ev.Event, body: Status) -> None:
    """Add a report to the spans. A recording might have no other event for a change of a host or a daemon."""
    state.spans.apply(event)
    node = state.nodes.get(event.node)
    if node is None:
        return
    match body.state:
        case State.UNKNOWN:
            _forget_part(state, event, body.part)
        case State.OK if body.part is Part.HOST:
            node.is_powered_off = False
        case State.OFF | State.FENCED:
            on_node_powered_off(state, event, body)
        case State.COROSYNC_DOWN | State.COROSYNC_EXITED:
            _stop_corosync(state, event, body.detail)
        case State.PMXCFS_DOWN:
            on_pmxcfs_exited(state, event, body)
        case State.WATCHDOG_EXPIRED:
            record_long_timeouts(state, node)


def _forget_part(state: ClusterData, event: ev.Event, part: Part) -> None:
    """Clear the stored state of a part that the recording no longer covers."""
    node = state.nodes[event.node]
    match part:
        case Part.COROSYNC:
            if state.spans.get_state(event.node, Part.TOKEN) is not State.OK:  # A log might still show the ring.
                node.enter(DaemonState.UNKNOWN, "", event.time_ns)
                node.forget_membership()
            node.forget_token()
            node.dcdb_mode = ""
            state.multicasts.remove_node(event.node)
            _forget_links(state, event.node)
        case Part.TOKEN if node.state != DaemonState.STARTING:
            node.enter(DaemonState.UNKNOWN, "", event.time_ns)
            node.forget_membership()
        case Part.KNET:
            _forget_links(state, event.node)
        case Part.QUORUM:
            node.quorate = None
        case Part.QDEVICE:
            node.qdevice_vote = ""
        case Part.PMXCFS:
            node.pmxcfs_alive = False
            node.dcdb_mode = ""


def _forget_links(state: ClusterData, nodeid: int) -> None:
    state.host_links = {
        (owner, peer, link): change for (owner, peer, link), change in state.host_links.items() if owner != nodeid
    }
    state.best_links = {(owner, peer): link for (owner, peer), link in state.best_links.items() if owner != nodeid}


# Hosts


def on_node_booted(state: ClusterData, event: ev.Event, body: ev.NodeBooted) -> None:
    """Record that the node has power again."""
    state.get_or_add_node(event).is_powered_off = False


def on_node_powered_off(state: ClusterData, event: ev.Event, body: ev.Body) -> None:
    """Stop all processes and guests of the node. In a simulation, an event for each of them follows."""
    node = state.get_or_add_node(event)
    node.is_powered_off = True
    node.fsync_since_ns = NO_TIME
    node.lrm_state = ""
    node.crm_state = ""
    _stop_corosync(state, event, "killed")
    on_pmxcfs_exited(state, event, body)
    for guest in state.guests:
        ha_event_handlers.on_guest_stopped(state, event, ev.GuestStopped(guest, "host"))


on_node_fenced = on_node_powered_off


def on_clock_set(state: ClusterData, event: ev.Event, body: ev.ClockSet) -> None:
    """Record how far the node's wall clock is now ahead or behind."""
    state.get_or_add_node(event).clock_ahead_ns = body.ahead_ns


# Daemons


def on_process_started(state: ClusterData, event: ev.Event, body: ev.ProcessStarted) -> None:
    """Record that corosync or pmxcfs is running on the node."""
    node = state.get_or_add_node(event)
    node.is_powered_off = False
    if body.process == "pmxcfs":
        node.pmxcfs_alive = True
        node.dcdb_mode = ""
    elif body.process == "corosync":
        _stop_corosync(state, event, reason="")  # A recording might not show the previous process exiting.
        node.corosync_alive = True
        node.enter(DaemonState.STARTING, "links are coming up", event.time_ns)


def on_process_killed(state: ClusterData, event: ev.Event, body: ev.ProcessKilled) -> None:
    """Record that corosync or pmxcfs has died on the node."""
    node = state.get_or_add_node(event)
    if body.process == "pmxcfs":
        node.fsync_since_ns = NO_TIME
        on_pmxcfs_exited(state, event, body)
    elif body.process == "corosync":
        node.fsync_since_ns = NO_TIME
        _stop_corosync(state, event, "killed")


def on_pmxcfs_exited(state: ClusterData, event: ev.Event, body: ev.Body) -> None:
    """Record that pmxcfs is no longer running on the node."""
    node = state.get_or_add_node(event)
    node.pmxcfs_alive = False
    node.dcdb_mode = ""


def on_daemon_exited(state: ClusterData, event: ev.Event, body: DaemonExited) -> None:
    """Record that corosync has exited on the node."""
    _stop_corosync(state, event, "stopped" if body.reason == "signal" else body.reason)


def _stop_corosync(state: ClusterData, event: ev.Event, reason: str) -> None:
    node = state.get_or_add_node(event)
    if node.state == DaemonState.DOWN:
        return
    has_token = state.token.node == event.node and state.token.status in ("at", "held", "waiting")
    if has_token:
        status = "lost" if state.is_simulated else "none"  # A capture might not show that the token was passed on.
        state.move_token(TokenPosition(status, event.node, since_ns=event.time_ns))
    node.corosync_alive = False
    node.enter(DaemonState.DOWN, reason, event.time_ns)
    node.forget_membership()
    node.ring_id = None
    node.queue = ev.UNKNOWN
    node.quorate = None
    node.quorum_ring_id = None
    node.qdevice_vote = ""
    node.qdevice_votes = 0
    if node.dcdb_mode in JOINED_MODES:  # The connection breaks now, but pmxcfs changes its mode only when it retries.
        node.dcdb_mode = "DISCONNECTED" if state.is_simulated else ""
    state.multicasts.remove_node(event.node)
    state.queued_joins = {
        (sent, target): join for (sent, target), join in state.queued_joins.items() if target != event.node
    }


# Links


def on_host_link_changed(state: ClusterData, event: ev.Event, body: ev.HostLinkChanged) -> None:
    """Record that a knet link went up or down, or now carries the traffic."""
    if body.change == "best":
        state.best_links[event.node, body.host] = body.link
    else:
        state.host_links[event.node, body.host, body.link] = event


def on_link_changed(state: ClusterData, event: ev.Event, body: ev.LinkChanged) -> None:
    """Record the new properties of a simulated link."""
    state.links[body.source, body.target] = body
    way_back = state.links.get((body.target, body.source))
    if body.source in state.nodes and body.target in state.nodes:  # The QNetd host can be far away.
        round_trip_ns = sum(link.delay_ns + link.jitter_ns for link in filter(None, [body, way_back]))
        state.longest_round_trip_ns = max(state.longest_round_trip_ns, round_trip_ns)


def on_qnetd_connections_changed(state: ClusterData, event: ev.Event, body: ev.QnetdConnectionsChanged) -> None:
    """Record which nodes are connected to the QNetd host."""
    state.qdevice = body

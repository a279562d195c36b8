"""Updates the cluster state for events about the run, daemons, hosts, links, and writes to /etc/pve."""

from __future__ import annotations

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state import outdated_facts
from totemviz.state.cluster_data import (
    CLOCK_JUMPED_FINDING,
    PLANNED_STOP_FINDING,
    PMXCFS_MISSING_FINDING,
    QDEVICE_LOST_FINDING,
    RUNNING_COROSYNC_FINDINGS,
    START_FAILED_FINDING,
    SYNC_HANG_FINDING,
    UNCORRECTED_JUMP_FINDING,
    WRITE_LOST_FINDING,
    ClusterData,
)
from totemviz.state.guest import GuestSnapshot
from totemviz.state.ha_event_handlers import end_outage, on_guest_stopped, reset_ha, update_guest
from totemviz.state.multicasts import MulticastTracker
from totemviz.state.node import HA_DAEMONS, JOINED_MODES, LEFT_CLEANLY, MAX_STARTUP_NS, REMOVED, NodeSnapshot
from totemviz.state.stall_detection import is_sync_blocked
from totemviz.state.token import TokenPosition
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.units import MS

_HA_LOCK_PREFIX = "priv/lock/ha_"

# The run


def on_run_started(state: ClusterData, event: ev.Event, body: ev.RunStarted) -> None:
    """Store the settings of the run in `state`, and add the nodes that the run starts with."""
    state.run, state.are_timeouts_assumed = body, event.inferred
    state.is_simulated = body.world == "simulated"
    state.is_from_logs = not (state.is_simulated or body.transport)
    state.multicasts = MulticastTracker(state.is_simulated)
    for info in body.nodes:
        state.nodes[info.nodeid] = NodeSnapshot(info, body.timeouts_ms.get("token", 0), disk=info.disk)
        reset_ha(state, state.nodes[info.nodeid])


def on_rules_switched_off(state: ClusterData, event: ev.Event, body: ev.RulesSwitchedOff) -> None:
    """Record which rules the simulation runs without."""
    state.missing_rules = body.rules


def on_node_added(state: ClusterData, event: ev.Event, body: ev.NodeAdded) -> None:
    """Add a node that joins the configuration during the run."""
    if event.inferred and event.node in state.nodes:
        return  # Logs named the node before a capture showed it.
    if state.run is not None:
        state.run = msgspec.structs.replace(state.run, nodes=(*state.run.nodes, body.info))
    state.nodes[event.node] = NodeSnapshot(body.info, state.get_initial_token_ms(), disk=body.info.disk)
    state.nodes[event.node].is_booting = state.is_simulated
    state.nodes[event.node].is_added = True
    reset_ha(state, state.nodes[event.node])


def on_timeouts_changed(state: ClusterData, event: ev.Event, body: ev.TimeoutsChanged) -> None:
    """Record the new corosync timeouts of the event's node, or of all nodes if `event.node` is `WORLD`.

    Once all nodes have the same timeouts, they are stored in `state.run` instead of in each node.
    """
    state.are_timeouts_assumed = not body.timeouts_ms
    changed = [*state.nodes.values()] if event.node == ev.WORLD else [state.get_or_add_node(event)]
    for node in changed:
        node.token_ms = body.timeouts_ms.get("token", 0)
        if any(new_ms < state.get_timeout_ms(node.info.nodeid, key) for key, new_ms in body.timeouts_ms.items()):
            node.timeouts_lowered_ns = event.time_ns
        longest_ms = max(state.get_timeout_ms(node.info.nodeid, key) for key in ("token", "consensus"))
        node.old_timers_end_ns = max(node.old_timers_end_ns, event.time_ns + longest_ms * MS)
        node.own_timeouts_ms = body.timeouts_ms
    if state.run is not None and all(node.own_timeouts_ms == body.timeouts_ms for node in state.nodes.values()):
        state.run = msgspec.structs.replace(state.run, timeouts_ms=body.timeouts_ms, limits=body.limits)
        for node in state.nodes.values():
            node.own_timeouts_ms = {}


# Daemons and hosts


def on_process_started(state: ClusterData, event: ev.Event, body: ev.ProcessStarted) -> None:
    """Record that a daemon runs on the event's node. A recording might not have shown the end of the previous one."""
    node = state.get_or_add_node(event)
    if not state.is_simulated and body.process == "corosync":
        outdated_facts.forget_membership(state, node, event.time_ns)
        outdated_facts.forget_corosync(state, node)
        node.qdevice_vote, node.qdevice_votes, node.is_stop_logged = "", 0, False
        if state.is_from_logs:
            outdated_facts.end_silence(state, node, event.time_ns)
        if state.is_from_logs or not event.inferred:
            node.min_startup_ns = MAX_STARTUP_NS  # Logs might not state the timeouts that determine the startup.
    elif not state.is_simulated and body.process == "pmxcfs":
        node.forget_waits()
    node.on_process_started(event, body)
    shared = next((wait for wait in node.waits.values() if body.process in wait.thread), None)
    if state.is_simulated and shared:  # A daemon that starts on a blocked thread is blocked too.
        node.waits = node.waits | {body.process: shared}


def on_process_blocked(state: ClusterData, event: ev.Event, body: ev.ProcessBlocked) -> None:
    """Record which processes are blocked. A simulated thread also lists a daemon that isn't running on it.

    If the whole host is frozen, the downtime of its guests begins.
    """
    node = state.get_or_add_node(event)
    if body.disk:  # A process that was waiting for the disk before a freeze doesn't report that it has resumed.
        _end_freeze(state, node, event)
    node.on_process_blocked(event, body)
    action = state.last_intervention
    if action and action.id == event.cause and isinstance(action.body, ev.Intervened) and action.body.action == "pause":
        node.schedule_pause_end(body.processes, event.time_ns + action.body.arguments["duration"])
    for guest in [*state.guests.values()] if body.is_frozen else ():
        if guest.runs_on == (event.node,) and guest.down_since_ns < 0:
            update_guest(state, guest.name, down_since_ns=event.time_ns)
    if state.is_simulated and len(body.processes) > 1:
        is_alive = {"corosync": node.corosync_alive, "pmxcfs": node.pmxcfs_alive}
        node.waits = {process: wait for process, wait in node.waits.items() if is_alive.get(process, True)}


def _end_freeze(state: ClusterData, node: NodeSnapshot, event: ev.Event) -> None:
    """Record that a frozen host and its guests run again, because `event` shows that one of its processes does."""
    if node.is_frozen:
        node.thaw()
        for guest in [*state.guests.values()]:
            if event.node in guest.runs_on:
                end_outage(state, guest, event.time_ns)


def on_process_resumed(state: ClusterData, event: ev.Event, body: ev.ProcessResumed) -> None:
    """Record that processes run again. If a log reports that, the node is no longer silent either."""
    node = state.get_or_add_node(event)
    _end_freeze(state, node, event)
    node.on_process_resumed(event, body)
    node.has_pmxcfs_traffic |= event.inferred and "pmxcfs" in body.processes
    if state.is_from_logs and node.state == "SILENT":
        outdated_facts.forget_membership(state, node, event.time_ns)


def on_process_killed(state: ClusterData, event: ev.Event, body: ev.ProcessKilled) -> None:
    """Mark corosync or pmxcfs on the event's node as stopped and no longer blocked, or an HA daemon as killed.

    If corosync had the token, the token is marked as lost.
    """
    node = state.get_or_add_node(event)
    if body.process in ("corosync", "pmxcfs"):
        node.on_process_resumed(event, body)
        node.fsync_since_ns = -1
    if body.process == "pmxcfs":
        node.on_pmxcfs_exited(event, body)
    elif body.process == "corosync":
        _mark_corosync_down(state, event, "killed")
    elif body.process in HA_DAEMONS and state.is_simulated and not node.is_powered_off:
        node.killed_ha_daemons += (body.process,)


def on_daemon_exited(state: ClusterData, event: ev.Event, body: corosync.DaemonExited) -> None:
    """Mark corosync on the event's node as stopped after it has exited. A token that it had is gone too."""
    if body.undated_ns:  # The exit is only inferred from the restart that follows.
        return
    state.get_or_add_node(event).on_process_resumed(event, ev.ProcessKilled("corosync"))
    _mark_corosync_down(state, event, body.reason)
    state.get_or_add_node(event).has_outdated_conf = body.old_conf


def _mark_corosync_down(state: ClusterData, event: ev.Event, reason: str) -> None:
    if state.token.node == event.node and state.token.status in ("at", "held", "waiting"):
        # Do this first, while the node's ring ID is still known.
        state.move_token(TokenPosition("lost" if state.is_simulated else "none", event.node, 0, event.time_ns))
    node = state.get_or_add_node(event)
    if state.is_from_logs:
        outdated_facts.forget_witnessed(state, node, event.time_ns)
        if node.is_shutting_down:
            outdated_facts.forget_guests(state, event.node)
    node.mark_corosync_down(event, reason)
    if node.dcdb_mode in JOINED_MODES:  # The connection breaks now, but pmxcfs changes its mode only when it retries.
        node.dcdb_mode = "DISCONNECTED"
    state.multicasts.remove_node(event.node)
    state.queued_joins = {key: join for key, join in state.queued_joins.items() if key[1] != event.node}
    if not state.is_simulated:
        has_pmxcfs_failed = node.dcdb_mode == "ERROR"  # Only a restart of pmxcfs ends that.
        outdated_facts.forget_corosync(state, node)
        node.dcdb_mode = "ERROR" if has_pmxcfs_failed else ""


def on_fsync_started(state: ClusterData, event: ev.Event, body: ev.FsyncStarted) -> None:
    """Record that an fsync has begun on the event's node. If pmxcfs called it, pending writes reach `SYNCING`."""
    state.get_or_add_node(event).on_fsync_started(event, body)
    if body.process == "pmxcfs":
        state.write_tracker.record_sync_started(event)


def on_fsync_finished(state: ClusterData, event: ev.Event, body: ev.FsyncFinished) -> None:
    """Record the end and the duration of an fsync on the event's node.

    If pmxcfs called it, the node's changes to /etc/pve become durable, unless the fsync covered only the header of
    SQLite's write-ahead log, or the disk ignored it.
    """
    node = state.get_or_add_node(event)
    node.fsync_since_ns = -1
    node.last_fsync_ns = body.took_ns
    if body.process == "pmxcfs" and not node.only_wal_header_written and node.disk_fault != "lies":
        _mark_durable(state, event, node)


def _mark_durable(state: ClusterData, event: ev.Event, node: NodeSnapshot) -> None:
    node.durable_version = node.committed_version if node.dcdb_mode == "ERROR" else node.version
    node.cached_changes, node.has_unsynced_wal = 0, False
    state.write_tracker.record_synced(event)


def on_disk_written_back(state: ClusterData, event: ev.Event, body: ev.DiskWrittenBack) -> None:
    """Mark the changes to /etc/pve on the event's node as durable if Linux has flushed SQLite's write-ahead log."""
    if not any(name.endswith("-wal") for name in body.files):
        return
    node = state.get_or_add_node(event)
    if node.version > node.committed_version and node.dcdb_mode != "ERROR":
        # pmxcfs is still writing the latest change, so only the earlier ones are durable.
        node.durable_version, node.cached_changes, node.has_unsynced_wal = node.committed_version, 0, False
    else:
        _mark_durable(state, event, node)


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record an action of the user or the scenario, such as an injected fault.

    For `power_loss`, also mark the node, its processes, and its guests as stopped. An event for each one follows.
    """
    previous = state.last_intervention and state.last_intervention.body
    state.is_script_modified |= isinstance(previous, ev.Intervened) and previous.is_scripted != body.is_scripted
    state.last_intervention, state.refused_command = event, None
    state.is_ha_overridden |= body.action in ("ha_manager", "restart_service")
    _record_network_outage(state, event, body)
    _record_guest_creation(state, body)
    _record_guest_fault(state, event, body)
    if body.action == "stop_services" or (body.action, body.arguments.get("process")) == ("restart_service", "pmxcfs"):
        node = state.get_or_add_node(event)
        node.is_pmxcfs_stopping = node.pmxcfs_alive
    if body.action == "power_loss":
        node = state.get_or_add_node(event)
        _stop_host(state, event)
        node.is_rebooting = False
        if node.is_fenced:  # It no longer reboots.
            node.state_since_ns = max(event.time_ns, node.fenced_ns + 1)
    elif body.action == "shutdown":
        node = state.get_or_add_node(event)
        if not (node.is_powered_off or node.is_shutting_down):
            node.shutdown_since_ns = event.time_ns
    elif body.action == "ha_manager" and event.node in state.nodes:
        state.nodes[event.node].command_started_ns = event.time_ns
    elif body.action == "restart":
        node = state.get_or_add_node(event)
        node.is_booting = not node.corosync_alive and not node.is_powered_off
    elif body.action == "restart_service" and "process" in body.arguments:
        node, process = state.get_or_add_node(event), body.arguments["process"]
        node.restarting = node.restarting | ({} if node.is_powered_off else {process: body.arguments["downtime"]})
        if not {"corosync": node.corosync_alive, "pmxcfs": node.pmxcfs_alive}.get(process, True):
            node.schedule_start(process, event.time_ns)
    elif body.action == "pause" and body.arguments.get("process") == "host":  # A freeze extends all current pauses.
        node = state.get_or_add_node(event)
        node.schedule_pause_end(node.waits, event.time_ns + body.arguments["duration"])


def _record_guest_fault(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record which guests an intervention keeps from starting, or repairs."""
    is_fault = body.arguments.get("can_start") in ("elsewhere", "nowhere")
    for guest in [*state.guests.values()] if is_fault or body.action == "repair_guest" else ():
        is_selected = str(body.arguments.get("vmid", 0)) in ("0", guest.vmid)
        if is_selected and (event.node in guest.runs_on or not is_fault):
            nodeid = event.node if body.arguments.get("can_start") == "elsewhere" else 0
            update_guest(state, guest.name, broken_on=(*guest.broken_on, nodeid) if is_fault else ())


def _record_guest_creation(state: ClusterData, body: ev.Intervened) -> None:
    if body.action == "create_guest" and body.arguments:
        name = f"{'ct' if body.arguments['kind'] == 'lxc' else 'vm'}:{body.arguments['vmid']}"
        state.created_guests = tuple(sorted({*state.created_guests, name}))


def _record_network_outage(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record until when a NIC flaps or a switch is down. A repair of the links doesn't stop the flapping."""
    if body.action == "heal":
        state.switch_down_until_ns, state.has_manual_cut = {}, False
    elif body.action in ("partition", "partition_one_way"):
        state.has_manual_cut = True
    elif body.action in ("flap_link", "fail_switch") and "duration" in body.arguments:
        ends_ns = state.flapping_until_ns if body.action == "flap_link" else state.switch_down_until_ns
        nodeid, duration_ns = body.arguments.get("node", 0), body.arguments["duration"]
        # The end of the flapping also ends the last downtime.
        downtime_ns = state.outage_lengths_ns[event.id] = min(duration_ns, body.arguments.get("downtime", duration_ns))
        interval_ns = body.arguments.get("interval")
        last_start_ns = max(0, duration_ns - 1) // interval_ns * interval_ns if interval_ns else 0
        ends_ns[nodeid] = max(ends_ns.get(nodeid, 0), event.time_ns + min(duration_ns, last_start_ns + downtime_ns))


def on_tool_answered(state: ClusterData, event: ev.Event, body: ev.ToolAnswered) -> None:
    """Record that a user's command has failed."""
    if body.answer != "OK" and state.last_intervention is not None:
        state.refused_command = event


def on_node_fenced(state: ClusterData, event: ev.Event, body: ev.NodeFenced) -> None:
    """Mark all processes and guests of a fenced node as stopped.

    Separate events for each process and guest follow with the same timestamp.
    """
    node = state.get_or_add_node(event)
    node.fenced_ns, node.is_rebooting = event.time_ns, state.is_simulated and not body.stays_off
    _stop_host(state, event)
    node.is_inferred &= body.is_assumed  # If other lines confirm the reset, only its time is inferred.


def on_node_powered_off(state: ClusterData, event: ev.Event, body: ev.NodePoweredOff) -> None:
    """Mark the event's node as powered off. In a recording, also mark all its processes and guests as stopped."""
    if state.is_simulated:  # A simulation has an event for each process and guest.
        _mark_powered_off(state, state.get_or_add_node(event))
        state.get_or_add_node(event).is_rebooting = body.will_reboot
    elif body.is_undated:
        node = state.get_or_add_node(event)
        if node.state == "DOWN":  # corosync stays down whether or not the host is running.
            outdated_facts.forget_ha(node)
            node.pmxcfs_alive = False
        else:
            outdated_facts.forget_witnessed(state, node, event.time_ns)
            outdated_facts.forget_host(state, node, event.time_ns)
        node.booted_ns = -1  # That boot no longer shows that the host is online.
    else:
        _stop_host(state, event)


def on_log_interrupted(state: ClusterData, event: ev.Event, body: ev.LogInterrupted) -> None:
    """Forget what the node's log has shown so far about the node, or about one guest."""
    if body.guest:
        update_guest(state, body.guest, runs_on=(), stop_reason="")
    else:
        outdated_facts.apply_log_gap(state, event)


def on_node_booted(state: ClusterData, event: ev.Event, body: ev.NodeBooted) -> None:
    """Mark the event's node as powered on. In a recording, also forget what it was doing before."""
    node = state.get_or_add_node(event)
    node.is_powered_off = node.is_boot_stalled = node.is_rebooting = False
    node.booted_ns, node.clock_catches_up_ns = event.time_ns, -1
    node.failed_nics, node.pmxcfs_exit, node.is_booting = {}, "", state.is_simulated
    if not state.is_simulated:
        outdated_facts.forget_host(state, node, event.time_ns)
        for guest in [*state.guests.values()]:
            update_guest(state, guest.name, runs_on=tuple(nodeid for nodeid in guest.runs_on if nodeid != event.node))


def _mark_powered_off(state: ClusterData, node: NodeSnapshot) -> None:
    node.is_powered_off, node.is_boot_stalled, node.cached_changes, node.loaded_until_ns = True, False, 0, -1
    node.has_unsynced_wal = node.is_booting = False
    node.shutdown_since_ns = -1
    node.restarting, node.starts_ns = {}, {}
    node.waits = {process: wait for process, wait in node.waits.items() if process in ("corosync", "pmxcfs")}
    reset_ha(state, node)


def _stop_host(state: ClusterData, event: ev.Event) -> None:
    node = state.get_or_add_node(event)
    _mark_powered_off(state, node)
    for process in ("corosync", "pmxcfs") if node.corosync_alive or not state.is_simulated else ("pmxcfs",):
        on_process_killed(state, event, ev.ProcessKilled(process))
    for guest in [guest.name for guest in state.guests.values() if event.node in guest.runs_on]:
        on_guest_stopped(state, event, ev.GuestStopped(guest, "host"))


# Findings in logs


def on_problem_reported(state: ClusterData, event: ev.Event, body: ev.ProblemReported) -> None:
    """Record a finding from a log: the reason that a guest can't run, a planned stop, or a failed service."""
    if body.finding == PLANNED_STOP_FINDING and event.node in state.nodes:
        outdated_facts.apply_planned_stop(state, event, body)
    if body.finding == QDEVICE_LOST_FINDING and event.node in state.nodes:
        on_qdevice_voted(state, event, ev.QdeviceVoted("silent", 0))
    if body.finding in RUNNING_COROSYNC_FINDINGS and event.node in state.nodes:
        state.nodes[event.node].corosync_finding = body.finding
    outdated_facts.apply_missed_reset(state, event, body)
    state.has_stranded_write |= body.finding == WRITE_LOST_FINDING
    if body.finding in (CLOCK_JUMPED_FINDING, UNCORRECTED_JUMP_FINDING):
        state.get_or_add_node(event).clock_jumped_ns = event.time_ns
    if body.finding == SYNC_HANG_FINDING:
        state.sync_hang_ns = event.time_ns
    if body.finding == PMXCFS_MISSING_FINDING and event.node in state.nodes:
        outdated_facts.mark_pmxcfs_missing(state.nodes[event.node], is_down=body.is_daemon_down)
    if body.finding == START_FAILED_FINDING:  # The logs might not show that the guest had stopped.
        update_guest(state, body.guest, runs_on=())
    guest = state.guests.get(body.guest) or GuestSnapshot(body.guest)
    # A guest can keep running if it is frozen, can't migrate, or is in the error state.
    is_down = body.finding == START_FAILED_FINDING or guest.stop_reason or guest.problem or guest.is_being_recovered
    if body.guest and body.lane == "guest" and is_down and not guest.runs_on:
        update_guest(state, body.guest, problem=body.summary, problem_node=event.node, is_being_recovered=False)


# Links


def on_host_link_changed(state: ClusterData, event: ev.Event, body: ev.HostLinkChanged) -> None:
    """Record that a knet link went up or down, or now carries the traffic."""
    if body.change == "best":
        state.best_links[event.node, body.host] = body.link
    else:
        state.host_links[event.node, body.host, body.link] = event
    if state.is_from_logs and body.change == "up" and body.host in state.nodes:
        outdated_facts.apply_restored_link(state, state.nodes[body.host], event.time_ns)


def on_qdevice_voted(state: ClusterData, event: ev.Event, body: ev.QdeviceVoted) -> None:
    """Record the QDevice's answer. In a recording, which has no `VotesChanged` events, also update the node's votes."""
    node = state.get_or_add_node(event)
    if not state.is_simulated and node.votes != ev.UNKNOWN:
        node.votes += body.votes - node.qdevice_votes
    node.qdevice_vote, node.qdevice_votes, node.qdevice_voted_ns = body.vote, body.votes, event.time_ns
    state.granted_qdevice_votes = body.votes or state.granted_qdevice_votes


def on_link_changed(state: ClusterData, event: ev.Event, body: ev.LinkChanged) -> None:
    """Record the new properties of a simulated link."""
    previous = state.links.get((body.source, body.target))
    if body.cut != (previous is not None and previous.cut):
        state.links_changed_ns = event.time_ns
        if body.source and body.target and not body.cut:
            state.link_restored_ns = event.time_ns
    if body.cut and (previous is None or not previous.cut or previous == body):  # Another fault can continue a cut.
        state.cut_lengths_ns[body.source, body.target] = state.outage_lengths_ns.get(event.cause, 0)
    state.links[body.source, body.target] = body
    if state.is_from_logs and body.cut and body.source in state.nodes:
        outdated_facts.apply_lost_link(state, state.nodes[body.source], event.time_ns)


def on_qnetd_connections_changed(state: ClusterData, event: ev.Event, body: ev.QnetdConnectionsChanged) -> None:
    """Record which nodes are connected to the QDevice."""
    state.qdevice, state.links_changed_ns = body, event.time_ns


# Writes to /etc/pve


def on_message_submitted(state: ClusterData, event: ev.Event, body: totem.MessageSubmitted) -> None:
    """Count a new message in the send queue of the event's node, and advance the write that it carries, if any."""
    node = state.get_or_add_node(event)
    node.queue = max(node.queue, 0) + 1
    state.write_tracker.on_message_submitted(event, body)


def on_change_applied(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
    """Record that pmxcfs on the event's node has applied a change to its in-memory copy of /etc/pve."""
    node = state.get_or_add_node(event)
    node.version = body.version
    state.write_tracker.record_applied(event, body)
    if body.path.startswith(_HA_LOCK_PREFIX) and body.result == 0:
        name = body.path.rpartition("/")[2]
        if body.gone:
            node.lock_timers_ns = {lock: since_ns for lock, since_ns in node.lock_timers_ns.items() if lock != name}
        elif body.entry is not None:
            node.lock_timers_ns = node.lock_timers_ns | {name: event.time_ns + node.clock_ahead_ns}
            node.lock_renewals_ns = node.lock_renewals_ns | {name: event.time_ns}


def on_dfsm_mode_changed(state: ClusterData, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
    """Record the mode of pmxcfs on the event's node. If it has failed, an uncommitted change stays only in memory."""
    node = state.get_or_add_node(event)
    if body.machine == "dcdb" and not (state.is_simulated or event.inferred):
        node.has_joined_group = True  # pmxcfs doesn't log its initial mode, so even `START` follows a connection.
    node.on_dfsm_mode_changed(event, body)
    if body.machine == "dcdb":
        node.is_sync_blocked = is_sync_blocked(state, node, event.time_ns)
    if (body.machine, body.mode) == ("dcdb", "ERROR"):
        state.write_tracker.record_commit_failed(event, node.committed_version)


def on_lock_expired(state: ClusterData, event: ev.Event, body: pmxcfs.LockExpired) -> None:
    """If the expired lock is a node's HA lock, mark it as expired. In a split brain, the node keeps its own copy."""
    for node in state.nodes.values():
        if body.path == f"priv/lock/{node.ha_lock_name}" and not node.has_quorum_without(event.node):
            node.ha_lock_renewed_ns = -1
            if state.is_from_logs and node.state == "SILENT":  # An armed watchdog would have expired long ago.
                node.watchdog = None
            if state.is_from_logs and not node.ha_lock and node.state_text in (REMOVED, LEFT_CLEANLY):
                node.ha_lock = "taken over"
            node.ha_lock = "expired" if node.ha_lock in ("held", "lost") else node.ha_lock


def on_change_committed(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeCommitted | pmxcfs.TreeLoaded) -> None:
    """Record that pmxcfs on the event's node has written a change to config.db, or has replaced all of /etc/pve.

    After a replacement, also update which writes and guest configurations were lost.
    """
    node = state.get_or_add_node(event)
    node.version = node.committed_version = body.version
    if isinstance(body, pmxcfs.ChangeCommitted) and body.version != node.durable_version:
        node.cached_changes += 1
        state.write_tracker.record_committed(event, body)
    elif node.has_unsynced_wal and not node.cached_changes:  # A new node has just created its database.
        node.cached_changes = 1
    if body.rows:
        locks = [row.name for row in body.rows if row.name.startswith("ha_") and row.name.endswith("_lock")]
        node.lock_timers_ns = dict.fromkeys(locks, event.time_ns + node.clock_ahead_ns)  # All timeouts start again.
        node.lock_renewals_ns, node.lock_timers_restarted_ns = {}, event.time_ns
        state.write_tracker.record_tree_replaced(event, body.rows)
        is_synced = state.run is not None and state.run.host_model == "article" and node.disk_fault != "lies"
        if isinstance(body, pmxcfs.ChangeCommitted) and is_synced:
            _mark_durable(state, event, node)  # The sync of this update came before its version was known.
        names = {entry.name for entry in body.rows} if state.guests else set()
        for name, guest in list(state.guests.items()):
            missing_on = {event.node} if f"{guest.vmid}.conf" not in names else set()
            update_guest(state, name, config_missing_on=guest.config_missing_on - {event.node} | missing_on)


on_tree_loaded = on_change_committed

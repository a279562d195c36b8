"""Updates the delivery log and the files in the cluster state.

`ClusterState` calls these handlers after those in the other modules, so they see the effects of the same event.

The *delivery log* lists the messages that Totem has delivered on each node, and the membership changes
(*configurations*) between them. A packet capture doesn't show deliveries, so they are inferred from each node's aru.
"""

from totemviz.events import events as ev
from totemviz.events.message_contents import has_purpose
from totemviz.model.state.queries.guarantees import check_replicas, check_writes_without_replicas
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.deliveries import Message
from totemviz.model.state.records.file_sync import SYNC_PURPOSES, advance_sync
from totemviz.model.state.records.files import StoredWrite
from totemviz.model.state.records.watched_line import WatchedLine
from totemviz.model.state.records.writes import FileOperationProgress
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs import wire
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import OPERATIONAL

# Deliveries


def on_datagram_sent(state: ClusterData, event: ev.Event, body: ev.DatagramSent) -> None:
    """Remember the content of a multicast. In a capture, also watch the file that it writes."""
    progress = state.multicasts.find_by_event(event.id)
    if state.is_recorded and progress is not None and progress.was_resent:
        return  # A retransmission changes nothing until it arrives.
    if state.has_uninferred_deliveries and body.kind in ("mcast", "orf_token"):
        _infer_deliveries(state)  # The token's aru might have confirmed a message, or a new membership has begun.
    if body.kind != "mcast":
        return
    message = state.deliveries.record_sent(body.data)
    if message is None:
        return
    if has_purpose(message.contents, *SYNC_PURPOSES):
        _record_sync_message(state, message)
    if not state.is_simulated:
        state.files.record_captured_send(message)
        _infer_deliveries(state)


def on_datagram_received(state: ClusterData, event: ev.Event, body: ev.DatagramReceived) -> None:
    """In a capture, infer the delivery of a multicast that the event's node received in order."""
    if not state.has_uninferred_deliveries:
        return
    progress = state.multicasts.find_by_event(body.sent)
    if progress is not None and event.node in progress.recipients:
        _infer_deliveries(state)


def _record_sync_message(state: ClusterData, message: Message) -> None:
    """Advance the synchronization of /etc/pve in the message's ring, and forget those of rings that have ended."""
    ring_id = message.membership.ring_id
    group = state.files.groups.get(message.sender, ())
    sync = advance_sync(state.file_syncs.get(ring_id), message, group, state.time_ns)
    in_use = {node.ring_id for node in state.nodes.values()}
    state.file_syncs = {ring: ring_sync for ring, ring_sync in state.file_syncs.items() if ring in in_use}
    if sync is not None:
        state.file_syncs[ring_id] = sync


def on_packet_delivered(state: ClusterData, event: ev.Event, body: totem.PacketDelivered) -> None:
    """Append the message to the log of the event's node."""
    state.deliveries.record_delivered(event.node, body, has_receiver=state.nodes[event.node].replicates_files)


def on_configuration_change(state: ClusterData, event: ev.Event, body: totem.ConfigurationChange) -> None:
    """Append the configuration to the log of the event's node."""
    state.deliveries.record_configuration(event.id, event.node, body)


def on_state_entered(state: ClusterData, event: ev.Event, body: totem.StateEntered) -> None:
    """In a capture, note that the log of the event's node might lack a new membership."""
    state.has_uninferred_deliveries = not state.is_simulated


def on_membership_installed(state: ClusterData, event: ev.Event, body: totem.MembershipInstalled) -> None:
    """In a capture, append the implied configurations to the logs of the nodes that installed the membership."""
    state.latest_membership = body
    if state.is_simulated or state.is_from_logs:
        return
    has_traffic = state.deliveries.latest_sent is not None or state.deliveries.get_latest(event.node) is not None
    is_logged_before_capture = not event.inferred and not has_traffic
    if not is_logged_before_capture:
        state.multicasts.install_ring(event.node, body.ring_id, ev.UNKNOWN)  # Only a log might show the new ring.
        _infer_deliveries(state)


def on_token_passed(state: ClusterData, event: ev.Event, body: totem.TokenPassed) -> None:
    """Compare the replicas once per lap of the token if they have changed."""
    if not state.files.unchecked:
        return
    membership = state.deliveries.get_membership(event.node)
    if membership is None or membership.ring_id.rep != event.node:
        return  # Each lap begins at the representative.
    if state.nodes[event.node].state == OPERATIONAL:
        check_replicas(state, membership)


def _infer_deliveries(state: ClusterData) -> None:
    """Log the deliveries that a capture implies for each node, and update `has_uninferred_deliveries`."""
    latest_sent = state.deliveries.latest_sent
    state.has_uninferred_deliveries = False
    for nodeid in state.nodes:
        receive_state = state.multicasts.receive_states.get(nodeid)
        if receive_state is None:
            state.deliveries.remove_node(nodeid)
            state.files.forget_captured(nodeid)
            continue
        _infer_configurations(state, nodeid, receive_state.ring_id)
        aru = _infer_node_deliveries(state, nodeid, receive_state.ring_id)
        if latest_sent is None or latest_sent.membership.ring_id != receive_state.ring_id:
            continue
        if aru < latest_sent.seq:
            state.has_uninferred_deliveries = True


def _infer_configurations(state: ClusterData, nodeid: int, ring_id: totem.RingId) -> None:
    """If a node has moved to another ring, record the rest of its old ring and the configurations that follow."""
    previous = state.deliveries.get_membership(nodeid)
    installed = state.latest_membership
    if previous is not None:
        if previous.ring_id == ring_id or ring_id.seq < previous.ring_id.seq:
            return  # A node's own log can still name its previous ring after another log has reported the new one.
        _infer_node_deliveries(state, nodeid, previous.ring_id)
    members = state.nodes[nodeid].members
    if installed is not None and installed.ring_id == ring_id:
        members = installed.members
        stayed = tuple(member for member in members if member not in installed.joined)
        if previous is not None and nodeid in stayed:
            transitional = totem.ConfigurationChange(
                transitional=True, ring_id=ring_id, members=stayed, left=installed.left, joined=()
            )
            state.deliveries.record_configuration(state.event_id, nodeid, transitional)
    regular = totem.ConfigurationChange(transitional=False, ring_id=ring_id, members=members, left=(), joined=())
    state.deliveries.record_configuration(state.event_id, nodeid, regular)


def _infer_node_deliveries(state: ClusterData, nodeid: int, ring_id: totem.RingId) -> int:
    """Record that a node has delivered the messages of a ring up to its aru, and return that aru."""
    aru = state.multicasts.get_aru(nodeid, ring_id, state.deliveries.get_highest_seq(nodeid))
    for message in state.deliveries.infer_deliveries(nodeid, ring_id, aru):
        state.files.record_captured_delivery(nodeid, message)
        state.last_inferred_deliveries = (*state.inferred_deliveries, (nodeid, message))
        state.last_inference_id = state.event_id
    return aru


def on_daemon_exited(state: ClusterData, event: ev.Event, body: object) -> None:
    """Record that the event's node no longer delivers messages, and is in no CPG group."""
    state.deliveries.remove_node(event.node)
    state.files.forget_groups(event.node, *wire.GROUPS.values())


def on_process_killed(state: ClusterData, event: ev.Event, body: ev.ProcessKilled) -> None:
    """Record that corosync or pmxcfs has died on the event's node. Other processes are ignored."""
    if body.process == "corosync":
        on_daemon_exited(state, event, body)
    elif body.process == "pmxcfs":
        on_pmxcfs_exited(state, event, body)


# Files


def on_line_watched(state: ClusterData, event: ev.Event, body: ev.LineWatched) -> None:
    """Watch the line that the scenario specifies for the rest of the run. A scenario can specify up to two lines."""
    line = WatchedLine(body.path, body.key, is_pinned=True)
    if state.files.watched is None:
        state.files.watched = line
    else:
        state.files.second_watched = line


def on_write_started(state: ClusterData, event: ev.Event, body: ev.WriteStarted) -> None:
    """Watch the line that a user's write changes, if it writes any data."""
    if body.is_requested and body.size:
        state.files.watch_write(event.node, body.path, body.content)


def on_write_finished(state: ClusterData, event: ev.Event, body: ev.WriteFinished) -> None:
    """Record whether the client received an OK for its write."""
    state.files.record_write_finished(body)


def on_cpg_confchg(state: ClusterData, event: ev.Event, body: corosync.CpgConfchg) -> None:
    """Record the new members of one of the CPG groups of pmxcfs."""
    state.files.record_group(event.node, body)


def on_cpg_delivered(state: ClusterData, event: ev.Event, body: corosync.CpgDelivered) -> None:
    """Record that pmxcfs on the event's node has a change to apply."""
    latest = state.deliveries.get_latest(event.node)
    state.files.record_delivered(event.node, body, latest.number if latest else 0)
    if state.nodes[event.node].dcdb_mode == "START" and body.group == wire.GROUPS["dcdb"]:
        state.deliveries.record_received(event.node)  # pmxcfs has joined its group in the same packet.


def on_dfsm_mode_changed(state: ClusterData, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
    """Record that pmxcfs on the event's node has reacted to a change of its group."""
    if body.mode in ("LEAVE", "START") and body.machine in wire.GROUPS:  # A saved run can have any name.
        state.files.forget_groups(event.node, wire.GROUPS[body.machine])
    if body.machine == "dcdb":
        state.files.record_mode(event.node, body.mode)


def on_change_applied(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
    """Apply a change to the replica of the event's node, and record whether it is the result of a user's write."""
    is_own_rename = body.operation == "rename" and body.nodeid == event.node
    if is_own_rename and body.entry is not None:  # A write ends by renaming its temporary file.
        for write, _ in state.write_tracker.find_changes_by_count(body.nodeid, body.count):
            if write.operation == "write" and not write.content:  # The content wasn't known when the write began.
                state.files.watch_write(event.node, write.path, body.entry.data)
    path = state.files.record_applied(event.node, body)
    if path is None:
        return
    for write, index in state.write_tracker.find_changes_by_count(body.nodeid, body.count):
        if write.path in (path, body.path):  # The other operations concern a lock or a temporary file.
            membership = state.deliveries.get_membership(event.node)
            state.files.record_write_applied(event.node, write, index, path, membership)


def on_change_committed(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeCommitted | pmxcfs.TreeLoaded) -> None:
    """Replace the replica of the event's node if it has loaded its tree from disk or adopted the leader's tree."""
    if body.rows:
        state.files.record_tree_replaced(event.node, body.rows)


on_tree_loaded = on_change_committed


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record that a power loss with torn writes can leave any unsynced write on the disk of the event's node."""
    if body.action == "power_loss" and body.arguments.get("torn_writes"):
        state.databases.on_disk.pop(event.node, None)
        state.files.unknown_disks.add(event.node)


def on_pmxcfs_exited(state: ClusterData, event: ev.Event, body: object) -> None:
    """Discard the replica of the event's node. If the node has lost power, its page cache is gone too."""
    unsaved = _list_unsaved_writes(state, event.node)
    if any(_might_be_on_disk(state, stored, event.node) for stored in unsaved):
        state.files.unknown_disks.add(event.node)
    if backlog_start := state.files.find_backlog_start(event.node):
        state.deliveries.record_discarded(event.node, backlog_start)
    state.files.remove_replica(event.node, unsaved)
    check_writes_without_replicas(state)
    state.files.forget_captured(event.node)


def _list_unsaved_writes(state: ClusterData, nodeid: int) -> list[StoredWrite]:
    """Return the writes that aren't known to be on a node's disk, or [] if the node still has power."""
    if not state.files.stored or not state.nodes[nodeid].is_powered_off:
        return []
    return [stored for stored in state.files.stored.values() if nodeid not in _get_change(state, stored).durable]


def _might_be_on_disk(state: ClusterData, stored: StoredWrite, nodeid: int) -> bool:
    # Linux can flush a change while pmxcfs writes a later one, which doesn't mark the change as durable.
    version = _get_change(state, stored).get_version(nodeid)
    return nodeid in stored.holders and version <= state.nodes[nodeid].durable_version


def _get_change(state: ClusterData, stored: StoredWrite) -> FileOperationProgress:
    return state.writes[stored.write].changes[stored.change]


def on_node_powered_off(state: ClusterData, event: ev.Event, body: ev.NodePoweredOff) -> None:
    """Discard the writes that an earlier pmxcfs has left in the page cache of the event's node."""
    if state.files.stored and event.node not in state.files.replicas:
        on_pmxcfs_exited(state, event, body)

"""Builds the scene of the Cluster view from the cluster state at the cursor."""

from __future__ import annotations

from collections.abc import Collection
from itertools import islice

from totemviz.analysis.history.state_lanes import SpecialLaneState
from totemviz.narration.formatting import format_count, format_node, format_nodes
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Component, FactKey, Status, read_power_off
from totemviz.state.forecasts import find_endangered_nodes, forecast_fencing
from totemviz.state.guarantees import Guarantee, check_guarantees
from totemviz.state.host_status import is_in_maintenance
from totemviz.state.node import LEFT_CLEANLY, STOPPING, NodeSnapshot
from totemviz.state.order_table import list_order_blocks
from totemviz.state.rings import (
    FORMING_STATES,
    RingGroup,
    RingStatus,
    find_removed_stalled_nodes,
    group_rings,
    is_isolated,
    is_removal_pending,
)
from totemviz.state.stall_detection import STALL_NS, measure_silence_ns
from totemviz.state.votes import is_quorum_stale
from totemviz.state.watched_line import WatchedLine, choose_lost_line, find_watched_line
from totemviz.state.write_checklist import (
    MAX_CHECKLIST_MESSAGES,
    WriteChecklist,
    create_checklist,
    is_safe_everywhere,
    is_seq_outdated,
)
from totemviz.state.writes import WriteProgress
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.corosync_labels import (
    CorosyncLabels,
    label_ring,
    label_token_fields,
)
from totemviz.tui.views.cluster.host_labels import HostLabels
from totemviz.tui.views.cluster.network_labels import NetworkLabels
from totemviz.tui.views.cluster.revealable_layers import ALL_LAYERS, HA_LAYERS, Layer
from totemviz.tui.views.cluster.scene import (
    NO_LABEL,
    ClusterScene,
    Label,
    NodeScene,
    RingScene,
    TokenMotion,
    TokenScene,
    create_label,
)
from totemviz.tui.views.cluster.value_labels import ValueLabels, choose_sender_tones, find_displayed_loss
from totemviz.units import MS, SECOND

CIRCLING_SPEED = 0.1
"""From this playback speed on, a lap takes less than a frame, so the token is drawn circling at a steady pace."""

CIRCLING_LAP_S = 2.5
"""The wall-clock time of one lap of a circling token."""

RECORDED_HOP_NS = 5 * MS
"""How long a captured token is drawn in flight. After that, it has probably moved on to nodes that have no capture."""

MAX_CONCURRENT_WRITES = 4

DEFAULT_DISK = "nvme"
"""The disk profile that is too fast to be worth showing."""

SAFE_WRITE_VISIBLE_NS = 10 * SECOND
"""How long the picture follows a write after it has become durable on all nodes, or has failed."""

OLD_WRITE_NS = 45 * SECOND
"""After this time, a resync no longer makes the view show a write again."""

_FINDING_WORDINGS = {
    "stranger_refused": ("logged rejected packets", "rejected packets"),
    "message_never_arrived": ("logged a stuck retransmit list", "messages stuck"),
}
"""The label for each of the `RUNNING_COROSYNC_FINDINGS`."""


def _label_finding(node: NodeSnapshot) -> Label:
    """Return the label for a problem that corosync has logged, if the log shows nothing else about its state."""
    if node.state or not node.corosync_finding:
        return NO_LABEL
    return create_label("logged_problem", Tone.PROBLEM, *_FINDING_WORDINGS[node.corosync_finding])


def is_too_fast_to_follow(context: RenderContext) -> bool:
    """Return whether playback is running at `CIRCLING_SPEED` or faster, so that the token's position can't be seen."""
    return context.playing and context.speed >= CIRCLING_SPEED


def build_scene(context: RenderContext, layers: frozenset[Layer] = ALL_LAYERS, phase: float = 0.0) -> ClusterScene:
    """Return everything that the Cluster view shows at the cursor, as immutable data for `draw_scene`.

    Args:
        context: The session and the playback state.
        layers: The parts of the view to show. Those that don't apply, such as HA in a cluster without it, are left out.
        phase: The wall-clock time in seconds, which moves the token during fast playback.
    """
    return _SceneBuilder(context, layers, phase).build()


class _SceneBuilder:
    def __init__(self, context: RenderContext, layers: frozenset[Layer], phase: float) -> None:
        self._context, self._phase = context, phase
        self._state = state = context.state
        self._now_ns = max(context.now_ns, state.time_ns)
        self._is_lesson = layers != ALL_LAYERS
        if state.is_from_logs:
            layers -= {Layer.MESSAGES, Layer.TOKEN, Layer.STAGES, Layer.ORDER, Layer.GUARANTEES, Layer.MEMBERSHIP}
        if not state.guests:
            layers -= {Layer.GUESTS}
        if not state.guests and not any(node.lrm_state or node.is_watchdog_inferred for node in state.nodes.values()):
            layers -= HA_LAYERS
        if not state.is_simulated:
            layers -= {Layer.CLIENT, Layer.CHECKLIST}
        if not (state.has_pmxcfs or state.is_from_logs):
            layers -= {Layer.PMXCFS}
        self._layers = layers
        self._rings = group_rings(state, self._now_ns)
        self._removed_nodeids = find_removed_stalled_nodes(state, self._now_ns) if state.is_simulated else set()
        node_order = [nodeid for ring in self._rings for nodeid in ring.nodeids]
        self._network = NetworkLabels(state, self._now_ns, node_order)
        self._write = _find_current_write(state, self._now_ns)
        self._forecasts = {forecast.node: forecast for forecast in forecast_fencing(state, self._now_ns)}
        self._endangered = find_endangered_nodes(state, self._now_ns)
        self._faulty_links: dict[int, tuple[int, int]] = {}
        self._watched, self._guarantees = _choose_line(state, self._write), check_guarantees(state)
        self._values = ValueLabels(state, self._watched, self._guarantees[Guarantee.SAME_FILES])

    def build(self) -> ClusterScene:
        state, write = self._state, self._write
        nodes = {nodeid: self._build_node(state.nodes[nodeid], ring) for ring in self._rings for nodeid in ring.nodeids}
        return ClusterScene(
            state=state,
            now_ns=self._now_ns,
            layers=self._layers - _find_blank_layers(nodes.values()) if state.is_from_logs else self._layers,
            is_lesson=self._is_lesson,
            nodes=nodes,
            rings=tuple(map(self._build_ring, self._rings)),
            splits=self._network.splits,
            faulty_links=self._faulty_links,
            redundant_links=self._network.label_redundant_links(self._context.session.link_numbers),
            qdevice=self._network.label_qdevice() if Layer.QUORUM in self._layers else NO_LABEL,
            write=_label_write(state, write) if write else NO_LABEL,
            verdict=_label_verdict(state, write) if write else NO_LABEL,
            watched=self._watched,
            order_blocks=tuple(list_order_blocks(state)) if Layer.ORDER in self._layers else (),
            guarantees=self._guarantees,
            sender_tones=choose_sender_tones(state),
            expands_ha=self._wants_details or not state.guests or any(map(self._is_ha_eventful, nodes.values())),
            explains_ha=self._is_lesson or any(node.watchdog.kind == "watchdog_fences" for node in nodes.values()),
            shows_disks=self._wants_details or write is not None or any(map(self._is_disk_notable, nodes.values())),
        )

    @property
    def _wants_details(self) -> bool:
        return self._is_lesson or self._context.selected_node in self._state.nodes

    def _is_ha_eventful(self, node: NodeScene) -> bool:
        """Return whether HA is disarmed, a renewal is late, or anything else is wrong that HA might react to."""
        if node.watchdog.kind == "ha_disarmed":
            return True
        if node.watchdog.kind == "watchdog_idle" and self._state.nodes[node.nodeid].lrm_state:
            guests = (guest for guest in self._state.guests.values() if node.nodeid in guest.runs_on)
            if any(guest.state in ("freeze", "ignored") for guest in guests):
                return True
        labels = node.status, node.guests, node.watchdog, node.lock, node.pmxcfs.state, node.corosync.state
        return any(label.tone is Tone.PROBLEM for label in (*labels, node.feed))

    def _is_disk_notable(self, node: NodeScene) -> bool:
        """Return whether a disk is slow, busy, or faulty, or can delay the token."""
        run, snapshot = self._state.run, self._state.nodes[node.nodeid]
        if snapshot.disk not in ("", DEFAULT_DISK) or (run is not None and run.host_model == "article"):
            return True
        return node.disk.state.tone is Tone.PROBLEM or snapshot.loaded_until_ns > self._now_ns

    def _is_countdown_implied(self, nodeid: int) -> bool:
        """Return whether a node's watchdog lane shows a countdown, which a log reveals only with a later warning."""
        if not self._state.is_from_logs:
            return False
        history = self._context.session.history
        history.update()
        lane = history.data.lanes.get(FactKey(nodeid, Component.WATCHDOG))
        return lane is not None and lane.get_state(self._now_ns).mark is SpecialLaneState.COUNTDOWN

    def _is_circling(self, ring: RingGroup) -> bool:
        is_moving = (
            ring.position is not None and ring.position.status in ("at", "held", "flying") and not ring.stalled_ns
        )
        return is_moving and ring.status is RingStatus.OPERATIONAL and is_too_fast_to_follow(self._context)

    def _build_node(self, node: NodeSnapshot, ring: RingGroup) -> NodeScene:
        state, nodeid = self._state, node.info.nodeid
        host = HostLabels(state, node, self._now_ns, self._write, self._watched, self._forecasts.get(nodeid))
        corosync = CorosyncLabels(state, node, ring, self._now_ns, self._is_circling(ring))
        is_implied, is_endangered = self._is_countdown_implied(nodeid), nodeid in self._endangered
        watchdog, watchdog_share = host.label_watchdog(is_countdown_implied=is_implied, is_endangered=is_endangered)
        value = self._values.label_node(nodeid, host.has_new_value)
        link, faulty_link = self._network.label_link(node)
        if faulty_link:
            self._faulty_links[nodeid] = faulty_link
        return NodeScene(
            nodeid=nodeid,
            short_name=format_node(state, nodeid),
            host_name=node.info.name,
            is_offline=node.is_powered_off,
            is_forming=node.state in FORMING_STATES,
            status=self._label_problem(node, ring) or _label_finding(node) or self._label_role(node),
            guests=host.label_guests(),
            watchdog=watchdog,
            watchdog_share=watchdog_share,
            feed=host.label_feed(),
            lock=host.label_lock(is_countdown_implied=self._is_countdown_implied(nodeid)),
            client=host.label_client(),
            fuse=host.label_fuse(),
            pmxcfs=host.label_pmxcfs(),
            storage=host.label_storage(),
            disk=host.label_disk(),
            cpg=host.label_cpg(),
            corosync=corosync.block,
            timeout_share=corosync.timeout_share,
            stop=corosync.stop,
            value=value.value,
            writer=value.writer,
            value_notice=value.notice,
            checklist=create_checklist(state, self._write, nodeid) if self._write else WriteChecklist(),
            link=link,
            qdevice=self._network.label_qdevice_vote(node),
        )

    def _label_problem(self, node: NodeSnapshot, ring: RingGroup) -> Label:
        if node.is_powered_off:
            is_rebooting = read_power_off(self._state, node).status is Status.REBOOTING
            kind = "fenced" if node.is_fenced else "rebooting" if is_rebooting else "offline"
            wordings = [f"probably {kind}", f"≈ {kind}"] if node.is_inferred else [kind]
            return create_label(kind, Tone.PROBLEM, *wordings, solid=True)
        if node.failed_nics and not self._state.is_simulated:
            word = "hangs" if "hung" in node.failed_nics.values() else "is down"
            return create_label("nic_failed", Tone.PROBLEM, f"NIC {word}", "NIC", solid=True)
        if measure_silence_ns(self._state, node, self._now_ns):
            word = "isolated" if node.get_silence(self._now_ns) == "cut off" else "silent"
            word = "no peers" if node.hears_no_peers else "missing" if node.is_missed_by_ha else word
            word = "split off" if 0 < len(node.get_split_group(self._now_ns)) < len(self._state.nodes) else word
            return create_label("silent", Tone.PROBLEM, f"{word} (inferred)", f"≈ {word}")
        if node.has_vanished:
            return create_label("vanished", Tone.PROBLEM, "last seen without quorum", "no longer seen", "unseen")
        if node.state_text == LEFT_CLEANLY:
            return create_label("left", Tone.TEXT, "left the membership", "left")
        if node.info.nodeid in self._removed_nodeids or (
            ring.status is RingStatus.NONE
            and node.state not in ("STARTING", "DOWN", "SILENT")
            and (node.members or node.state_text not in ("", STOPPING))
        ):
            is_pending = is_removal_pending(self._state, node.info.nodeid)
            wordings = ["being removed", "dropping"] if is_pending else ["removed from membership", "removed"]
            return create_label("removed", Tone.PROBLEM, *wordings)
        return self._label_lack_of_quorum(node)

    def _label_lack_of_quorum(self, node: NodeSnapshot) -> Label:
        no_quorum = ["≈ no quorum", "≈no quorum"] if node.is_quorum_inferred else ["no quorum"]
        if not node.quorate and is_isolated(self._state, node, self._now_ns):
            # A capture doesn't show whether the peers are down instead, and a log can begin with a normal startup.
            is_logged = self._state.is_from_logs and (node.quorate is False or bool(self._state.cut_links))
            word = "isolated" if self._state.is_simulated or is_logged else "no peers"
            wordings = [f"{word}, {no_quorum[0]}", *no_quorum] if node.quorate is False else [word]
            return create_label("isolated", Tone.PROBLEM, *wordings)
        # corosync has no quorum until its first notification.
        if node.quorate is False or (node.quorate is None and node.state == "OPERATIONAL" and self._state.is_simulated):
            return create_label("no_quorum", Tone.PROBLEM, *no_quorum)
        if self._state.is_simulated and node.state != "OPERATIONAL" and is_quorum_stale(self._state, node):
            return create_label("too_few_votes", Tone.PROBLEM, "too few votes", "minority")
        return NO_LABEL

    def _label_role(self, node: NodeSnapshot) -> Label:
        if node.is_shutting_down:
            return create_label("shutting_down", Tone.TEXT, "shutting down", "stopping")
        # A master that has lost its lock notices that only in its next round, so another node can already have it.
        # Only a quorate partition of its own can have a second master.
        is_stale = not node.quorate or node.is_blocked
        peers = (peer for peer in self._state.nodes.values() if is_stale or peer.ring_id == node.ring_id)
        masters = (peer for peer in peers if peer.crm_state == "master")
        master = max(masters, key=lambda peer: peer.crm_since_ns, default=None)
        is_master = Layer.GUESTS in self._layers and node is master
        if is_in_maintenance(self._state, node) and is_master:
            wordings = "HA master, in maintenance", "master, maintenance", "master, maint.", "maint."
            return create_label("master_in_maintenance", Tone.TEXT, *wordings)
        if is_in_maintenance(self._state, node):
            return create_label("maintenance", Tone.TEXT, "in maintenance mode", "maintenance", "maint.")
        if self._state.is_simulated and node.crm_state == "stopped" and Layer.GUESTS in self._layers:
            return create_label("crm_stopped", Tone.TEXT, "pve-ha-crm isn't running", "CRM stopped", "no CRM")
        if self._state.is_simulated and node.info.votes != 1:  # Otherwise, the ring's votes don't seem to add up.
            votes = format_count(node.info.votes, "vote")
            wordings_with_role = (f"HA master, {votes}", f"master, {votes}") if is_master else ()
            return create_label("node_votes", Tone.DIM, *wordings_with_role, votes, value=(node.info.votes, is_master))
        if is_master:
            return create_label("ha_master", Tone.DIM, "HA master", "master")
        if twins := node.info.might_be:
            names = " or ".join(self._state.nodes[nodeid].info.name for nodeid in twins)
            return create_label("assumed_id", Tone.DIM, f"might be {names}", "might appear twice", "ID unknown")
        assumed = f"assumed to be node {node.info.nodeid}", f"≈ node {node.info.nodeid}"
        return create_label("assumed_id", Tone.DIM, *assumed) if node.info.is_id_assumed else NO_LABEL

    def _build_ring(self, ring: RingGroup) -> RingScene:
        has_ring = ring.status is not RingStatus.NONE
        captions = (
            label_ring(self._state, ring, self._layers, len(self._rings) > 1, self._is_lesson) if has_ring else ()
        )
        is_operational = ring.status is RingStatus.OPERATIONAL
        return RingScene(
            nodeids=ring.nodeids,
            status=ring.status,
            is_stalled=bool(ring.stalled_ns),
            might_have_more_nodes=ring.might_have_more_nodes,
            token=self._build_token(ring),
            captions=tuple(captions),
            aru=ring.token.aru if ring.token and is_operational else None,
            packet=self._network.find_packet(ring) if has_ring else None,
            network=self._network.label_network(ring),
        )

    def _build_token(self, ring: RingGroup) -> TokenScene | None:
        position = ring.position
        if position is None:
            witness = self._state.nodes[ring.witness]
            if witness.state not in ("COMMIT", "RECOVERY") or ring.status is RingStatus.NONE:
                return None
            if self._now_ns - witness.state_since_ns > STALL_NS and "corosync" not in witness.waits:
                return None  # The node passed the commit token on long ago.
            # A node enters commit and recovery when the commit token reaches it, so the latest one has that token.
            tag = create_label("commit_token", Tone.MEMBERSHIP, "commit token", "commit")
            return TokenScene(TokenMotion.VISITING, ring.witness, (tag,), tone=Tone.MEMBERSHIP)
        if position.status == "lost":
            tag = create_label("token_lost", Tone.PROBLEM, "token lost", "lost")
            return TokenScene(TokenMotion.LOST, position.node, (tag,), float(bool(position.target)), Tone.PROBLEM)
        is_out_of_sight = position.status == "flying" and self._now_ns - position.since_ns > RECORDED_HOP_NS
        if (ring.stalled_ns or is_out_of_sight) and not (self._state.is_simulated or self._is_circling(ring)):
            seen_at = position.target if position.status == "flying" and position.target > 0 else position.node
            wordings = f"token last seen at {format_node(self._state, seen_at)}", "token last seen", "last seen"
            if seen_at != position.node:  # Nothing shows that it has arrived.
                target = format_node(self._state, seen_at)
                wordings = f"token last seen going to {target}", "last seen going here", "last seen"
            tag = create_label("token_last_seen", Tone.TOKEN, *wordings)
            return TokenScene(TokenMotion.UNREAD, seen_at, (tag,))
        if position.status == "waiting":
            tag = create_label("token_unread", Tone.TOKEN, "token unread", "unread")
            return TokenScene(TokenMotion.UNREAD, position.node, (tag,))
        tags = label_token_fields(ring, self._layers)
        if self._is_circling(ring):
            return TokenScene(TokenMotion.CIRCLING, position.node, tags, self._phase / CIRCLING_LAP_S % 1)
        if position.status == "flying":
            progress = self._network.measure_progress(position.node, position.target, position.since_ns)
            return TokenScene(TokenMotion.IN_FLIGHT, position.node, tags, progress)
        return TokenScene(TokenMotion.HELD if position.status == "held" else TokenMotion.VISITING, position.node, tags)


def _find_blank_layers(nodes: Collection[NodeScene]) -> set[Layer]:
    """Return the layers about which logs say nothing, for any node."""
    labels = {
        Layer.PMXCFS: [label for node in nodes for label in (node.pmxcfs.state, node.disk.state)],
        Layer.WATCHDOG: [node.watchdog for node in nodes],
        Layer.LOCK: [node.lock for node in nodes],
    }
    return {layer for layer, each in labels.items() if all(label.kind in ("", "unrecorded") for label in each)}


def _list_latest_writes(state: ClusterState) -> list[WriteProgress]:
    return list(islice(reversed(state.writes.values()), MAX_CONCURRENT_WRITES))


def _find_current_write(state: ClusterState, now_ns: int) -> WriteProgress | None:
    """Return the latest write, unless it has been safe or has been given up for a while."""
    latest = _list_latest_writes(state)
    if not latest:
        return None
    step = state.write_tracker.last_step
    if step is not None and step is state.write_step and now_ns == state.time_ns:
        return state.writes[step.write]  # The headline describes this write.
    if latest[0].finished_ns < 0:  # Of several writes in progress, follow the one that has advanced last.
        return state.writes[step.write] if step and state.writes[step.write].finished_ns < 0 else latest[0]
    # Of several concurrent writes, the one that ends last determines the result.
    write = max(latest, key=lambda write: write.finished_ns)
    change = write.changes[-1] if write.changes else None
    if change is None or write.failed:
        ended_ns = write.finished_ns
    elif change.durable and now_ns - write.finished_ns > OLD_WRITE_NS:
        ended_ns = min(change.durable.values())
    elif any(state.nodes[nodeid].pmxcfs_alive for nodeid in change.applied.keys() - change.durable.keys()):
        return write
    else:
        ended_ns = max(write.finished_ns, *change.durable.values(), *change.lost.values(), *change.applied.values(), 0)
    return write if now_ns - ended_ns < SAFE_WRITE_VISIBLE_NS else None


def _choose_line(state: ClusterState, write: WriteProgress | None) -> WatchedLine | None:
    """Return the line that the cards show. Unless it is pinned, it is in the file of the write that they report on."""
    watched, lost = find_watched_line(state), find_displayed_loss(state)
    if watched is None or watched.is_pinned:
        return watched
    if lost and (write is None or write.write == lost.write):
        return choose_lost_line(state, lost, watched.key)
    if write is None or write.operation == "mkdir" or watched.matches(write.path):
        return watched
    return next((line for line in state.files.recently_watched if line.path == write.path), WatchedLine(write.path))


def _label_write(state: ClusterState, write: WriteProgress) -> Label:
    """Name a write by its file, and also by its node if it has failed and could be mistaken for another node's."""
    name = write.path.rpartition("/")[2]
    if write.failed and any(each.node != write.node for each in _list_latest_writes(state)):
        writer = format_node(state, write.node)
        wordings = f"{name} from {writer}", f"write on {writer}"
        return create_label("write_by_node", Tone.TEXT, *wordings, value=write.write)
    changes = [each for each in write.changes[-MAX_CHECKLIST_MESSAGES:] if not is_seq_outdated(state, each)]
    parts = ", ".join(f"{change.operation} {change.seq}" if change.seq >= 0 else change.operation for change in changes)
    return create_label("write", Tone.TEXT, f"{name} ({parts})" if parts else name, name, value=write.write)


def _label_verdict(state: ClusterState, write: WriteProgress) -> Label:
    """Say whether the write would survive a power failure."""
    change = write.changes[-1] if write.changes else None
    if write.failed:
        changes = write.list_effective_changes()
        has_effect = not write.is_discarded and any(each.applied and (each.result or 0) >= 0 for each in changes)
        wordings = ["✕ It failed, but it had an effect.", "✕ failed midway"] if has_effect else ["✕ It failed."]
        return create_label("write_failed", Tone.PROBLEM, *wordings, "✕ failed")
    if write.finished_ns < 0 or change is None:
        return create_label("write_running", Tone.DIM, "in progress")
    if not change.applied or any(lost.write == write.write for lost in state.files.lost_writes):
        return create_label("write_lost", Tone.PROBLEM, "✕ The write is lost on every node.", "✕ lost")
    if not change.durable and all(state.nodes[nodeid].is_powered_off for nodeid in change.applied):
        return create_label(
            "write_in_memory", Tone.PROBLEM, "It was only in RAM when the nodes went down.", "was only in RAM"
        )
    if not change.durable:
        return create_label("write_in_memory", Tone.DATA, "Not safe yet: it is only in RAM.", "only in RAM")
    nodeids = tuple(sorted(change.durable))
    if is_safe_everywhere(state, change):
        return create_label("write_safe", Tone.SUCCESS, "✓ Safe: it is on every disk.", "✓ safe", value=nodeids)
    # The files of the other nodes can still win, as they do after a split brain.
    disks = format_count(len(nodeids), "disk")
    wordings = [f"Durable on {disks} ({format_nodes(state, nodeids)}).", f"on {disks}"]
    return create_label("write_safe", Tone.TEXT, *wordings, value=nodeids)

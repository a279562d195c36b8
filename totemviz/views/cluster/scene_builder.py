"""Builds the scene of the Cluster view from the cluster state at the cursor."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import combinations

from totemviz.events.actions import ActionTopic, collect_actions
from totemviz.events.status import Part, State
from totemviz.formatting import format_count, format_countdown
from totemviz.model.narration.formatting import format_node
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.durability import find_current_write
from totemviz.model.state.guarantees import Guarantee, Verdict, check_guarantees
from totemviz.model.state.node import FORMING_STATES, NodeSnapshot
from totemviz.model.state.rings import RingGroup, RingStatus, group_rings
from totemviz.model.state.spans import Span
from totemviz.model.state.watched_line import WatchedLine
from totemviz.model.state.watched_values import choose_lost_line, find_watched_line
from totemviz.model.state.writes import WriteProgress
from totemviz.model.steps.focus import get_focus
from totemviz.model.steps.layers import ALL_LAYERS, HA_LAYERS, PICTURE_LAYERS, Layer
from totemviz.model.steps.stages import narrow_layers
from totemviz.model.steps.step import StepKind
from totemviz.model.steps.trail import Crumb, list_trail
from totemviz.protocols.totem.states import COMMIT, RECOVERY
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.session import Session
from totemviz.units import MS
from totemviz.views.cluster import ha_labels, network_labels, version_labels
from totemviz.views.cluster.corosync_labels import (
    CorosyncLabels,
    label_ring,
    label_token_fields,
    measure_token_delay_ns,
)
from totemviz.views.cluster.highlight import highlight_step
from totemviz.views.cluster.scene import (
    NO_LABEL,
    ClusterScene,
    Label,
    LayerLabels,
    NodeScene,
    PlaceLabels,
    RingScene,
    TokenMotion,
    TokenScene,
    create_label,
)
from totemviz.views.cluster.status_labels import PMXCFS_PARTS, TITLE_PARTS, StatusLabels
from totemviz.views.cluster.value_labels import ValueLabels, choose_sender_tones, find_displayed_loss
from totemviz.views.cluster.write_labels import WriteLabels, label_disk_type
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone

CIRCLING_LAP_S = 2.5
"""The wall-clock time of one lap of a circling token."""
MAX_UNSEEN_HOP_NS = 5 * MS
"""How long a token is drawn in flight if no known packet carries it. After that, it has probably moved on."""

_INVITATION = create_label("invitation", Tone.DATA, "click a node")
_HA_PARTS = frozenset({Part.WATCHDOG, Part.LOCK, Part.HA})
_STORAGE_PARTS = frozenset({Part.DISK, Part.FSYNC, Part.PMXCFS})
_MESSAGE_STEPS = (StepKind.WRITE, StepKind.VISIT, StepKind.ARRIVAL, StepKind.SYNC)
"""The kinds of steps that track a message.

During these steps, the labels for the HA lock and HA's waits would be distracting, so they are hidden.
"""
_WRITE_PATH = (*PMXCFS_PARTS, Part.QUORUM, Part.COROSYNC, Part.TOKEN)
"""The parts that a write to /etc/pve can wait for. Renewing the HA lock is such a write."""


def build_scene(context: RenderContext, layers: frozenset[Layer] = ALL_LAYERS, phase: float = 0.0) -> ClusterScene:
    """Return everything that the Cluster view shows at the cursor, as immutable data for `draw_scene`.

    Args:
        context: The session and the playback state.
        layers: The parts to show. With `ALL_LAYERS`, the layers of the session's default picture are used.
        phase: The wall-clock time in seconds, which moves the token during fast playback.
    """
    if layers == ALL_LAYERS:
        layers = PICTURE_LAYERS[choose_opening_picture(context.session)]
    scene = _SceneBuilder(context, layers, phase).build()
    return highlight_step(scene, context.step) if context.step and context.step.spans else scene


def _find_absent_layers(session: Session) -> set[Layer]:
    """Return the layers for components that the cluster isn't known to have.

    The entire recording is searched for HA activity, so that the layout doesn't change during playback.
    """
    state = session.cursor.state
    absent: set[Layer] = set()
    cascade = session.cascade
    if state.is_recorded:
        cascade.read_until(session.now_ns)
    has_lrm = any(node.lrm_state for node in state.nodes.values())
    if not (state.guests or has_lrm or cascade.troubled_parts & _HA_PARTS):
        absent |= HA_LAYERS
    if not state.is_simulated:  # A recording shows neither the page cache nor the disk.
        absent |= {Layer.DISK, Layer.WAL}
    if not state.has_pmxcfs:
        absent |= {Layer.CLIENT, Layer.FUSE, Layer.PMXCFS, Layer.FILE}
    return absent


def _order_nodes(rings: Sequence[RingGroup]) -> list[int]:
    """Return the node IDs from left to right. They stay sorted, unless two rings would cross each other."""
    grouped = [nodeid for ring in rings for nodeid in ring.nodeids]
    loops = [ring.nodeids for ring in rings if ring.status is not RingStatus.NONE and len(ring.nodeids) > 1]
    would_cross = any(first[-1] > second[0] for first, second in combinations(loops, 2))
    return grouped if would_cross else sorted(grouped)


class _SceneBuilder:
    def __init__(self, context: RenderContext, layers: frozenset[Layer], phase: float) -> None:
        state = context.state
        self._context = context
        self._phase = phase
        self._state = state
        self._now_ns = max(context.now_ns, state.time_ns)
        self._has_chosen_layers = layers not in PICTURE_LAYERS.values()
        self._is_lesson = context.in_lesson or self._has_chosen_layers
        self._absent = layers & _find_absent_layers(context.session)
        self._layers = layers - self._absent
        self._label_layers = narrow_layers(state, self._layers, context.step)
        self._rings = group_rings(state)
        self._problems = state.spans.list_problems(self._now_ns)
        self._statuses = {nodeid: StatusLabels(state, nodeid, self._problems, self._now_ns) for nodeid in state.nodes}
        self._write = find_current_write(state) if Layer.FILE in layers else None
        self._watched = _choose_line(state, self._write)
        self._guarantees = _choose_guarantees(state)
        troubled = {span.status.part for span in self._problems}
        self._has_ha_trouble = not troubled.isdisjoint(_HA_PARTS)
        self._shows_ha_chain = context.step is None or context.step.kind not in _MESSAGE_STEPS
        # If nothing was written, file values don't help to explain a fault. The storage rows are then shown only for
        # faults that involve a disk or pmxcfs.
        self._is_about_fault = bool(troubled) and state.files.watched is None and not self._is_lesson
        self._shows_storage = not self._is_about_fault or any(map(self._concerns_storage, self._problems))
        displayed_line = self._watched if Layer.FILE in layers and self._shows_storage else None
        self._values = ValueLabels(state, displayed_line, self._guarantees[Guarantee.SAME_FILES])

    def _concerns_storage(self, problem: Span) -> bool:
        """Return whether a problem is in pmxcfs or a disk, or began with a disk fault."""
        actions = {self._state.spans[root].status.name for root in problem.roots}
        return problem.status.part in _STORAGE_PARTS or not actions.isdisjoint(collect_actions(ActionTopic.DISK_FAULT))

    def build(self) -> ClusterScene:
        state = self._state
        rings = {nodeid: ring for ring in self._rings for nodeid in ring.nodeids}
        order = _order_nodes(self._rings)
        qdevice = network_labels.label_qdevice(state, self._problems, self._now_ns)
        is_fast = self._context.is_time_lapse
        ring_scenes = tuple(map(self._build_ring, self._rings))
        return ClusterScene(
            state=state,
            now_ns=self._now_ns,
            layers=self._layers,
            is_lesson=self._is_lesson,
            nodes={nodeid: self._build_node(state.nodes[nodeid], rings[nodeid]) for nodeid in order},
            rings=ring_scenes,
            active_ring=max(ring_scenes, key=self._rank_ring, default=None),
            packets=() if is_fast else network_labels.list_packets(state, self._now_ns, self._layers),
            lost_packets=() if is_fast else tuple(network_labels.iter_lost_packets(state, self._layers)),
            splits=network_labels.find_splits(self._problems, order),
            qdevice=qdevice if Layer.QUORUM in self._layers else NO_LABEL,
            write=self._write,
            watched=self._watched,
            guarantees=self._guarantees,
            shows_storage=self._shows_storage,
            trail=self._list_trail(),
            sender_tones=choose_sender_tones(state),
        )

    def _list_trail(self) -> list[Crumb]:
        context = self._context
        focus = get_focus(self._layers | self._absent)
        moment = context.session.moment
        cascade_steps = context.session.cascade.iter_before(moment._replace(event_id=moment.event_id + 1))
        return list_trail(self._state, self._now_ns, focus, context.step, cascade_steps)

    # Nodes

    def _build_node(self, node: NodeSnapshot, ring: RingGroup) -> NodeScene:
        state = self._state
        nodeid = node.info.nodeid
        statuses = self._statuses[nodeid]
        write = WriteLabels(state, node, self._now_ns, self._write, self._watched)
        shows_visit = self._label_layers == self._layers and not (self._is_circling(ring) or self._is_stalled(ring))
        position = ring.position if shows_visit else None
        corosync = CorosyncLabels(state, node, position, self._now_ns, self._label_layers)
        values = self._values.label_places(nodeid)
        if self._is_about_fault:
            values = PlaceLabels(*(value._replace(tone=Tone.FAINT) for value in values))
        disk = statuses.label(Part.DISK)
        disk = disk._replace(wordings=disk.add_prefix("disk ").wordings + disk.wordings)
        call = write.label_fsync_line(statuses, is_unflushed=self._values.is_unflushed(nodeid))
        unplaced_disk = disk if Layer.DISK in self._absent else NO_LABEL
        lock = statuses.label(Part.LOCK) or statuses.label_lock_timeout() or self._label_held_lock(node, statuses)
        return NodeScene(
            nodeid=nodeid,
            short_name=format_node(state, nodeid),
            host_name=node.info.name,
            is_offline=node.is_powered_off,
            is_forming=node.state in FORMING_STATES,
            problem=statuses.summarize(),
            status=statuses.label(*TITLE_PARTS) or unplaced_disk or self._label_role(node),
            guests=ha_labels.label_guests(state, nodeid, self._problems, self._now_ns),
            watchdog=statuses.label(Part.WATCHDOG) or self._label_calm_watchdog(node, statuses),
            feed=self._label_feed(statuses) if self._shows_ha_chain else NO_LABEL,
            lock=lock if self._shows_ha_chain else NO_LABEL,
            client=write.label_client(),
            fuse=self._label_fuse(write, statuses),
            pmxcfs=LayerLabels(
                self._label_pmxcfs(node, statuses), write.label_temporary_file(), _label_disk_as_cause(statuses)
            ),
            disk=LayerLabels(disk, label_disk_type(node), call or statuses.label(Part.FSYNC)),
            cpg=_label_corosync_wait(statuses) or write.label_cpg(),
            corosync=corosync.label(statuses),
            timeout=corosync.label_timeout(statuses),
            gap=corosync.gap,
            stop=corosync.stop,
            values=values,
            value_notice=self._values.label_notice(nodeid),
            version=self._label_version(node),
            link=network_labels.label_link(state, node, statuses),
            qdevice=network_labels.label_qdevice_vote(node, statuses),
        )

    def _label_role(self, node: NodeSnapshot) -> Label:
        if Layer.QUORUM in self._layers and node.info.votes > 1:  # Otherwise, the votes wouldn't seem to add up.
            return create_label("node_votes", Tone.DIM, format_count(node.info.votes, "vote"), term="votes")
        return ha_labels.label_master(self._state, node) if Layer.GUESTS in self._layers else NO_LABEL

    def _label_pmxcfs(self, node: NodeSnapshot, statuses: StatusLabels) -> Label:
        if problem := statuses.label(*PMXCFS_PARTS):
            return problem
        if node.quorate is False and statuses.find(Part.QUORUM):
            return create_label("read_only", Tone.PROBLEM, "read-only")
        return statuses.label_if_unknown(Part.PMXCFS)

    def _label_version(self, node: NodeSnapshot) -> Label:
        if Layer.SYNC not in self._layers:
            return NO_LABEL
        role = version_labels.label_sync_role(self._state, node, self._now_ns)
        return role or (version_labels.label_version(node) if self._has_chosen_layers else NO_LABEL)

    def _label_calm_watchdog(self, node: NodeSnapshot, statuses: StatusLabels) -> Label:
        is_wanted = self._is_lesson or self._has_ha_trouble
        healthy = ha_labels.label_healthy_watchdog(self._state, node) if is_wanted else NO_LABEL
        return healthy or statuses.label_if_unknown(Part.WATCHDOG)

    def _label_feed(self, statuses: StatusLabels) -> Label:
        """Return why the watchdog isn't being updated, or `NO_LABEL`."""
        if daemon := statuses.label(Part.HA_DAEMON):
            return daemon.add_prefix("✕ ")
        wait = statuses.label_wait("▲", [Part.WATCHDOG], [Part.LOCK, *_WRITE_PATH])
        return wait and wait._replace(wordings=("▲ waits for the HA lock", "▲ waits for lock", "▲ waits"))

    def _label_held_lock(self, node: NodeSnapshot, statuses: StatusLabels) -> Label:
        if statuses.label_wait("", [Part.WATCHDOG], _WRITE_PATH):
            age = ha_labels.label_lock_age(self._state, node, self._now_ns, Tone.PROBLEM)
            return age or create_label("lock_age", Tone.PROBLEM, "waits")
        is_wanted = self._is_lesson or self._context.selected_node == node.info.nodeid
        return ha_labels.label_lock_age(self._state, node, self._now_ns, Tone.FAINT) if is_wanted else NO_LABEL

    def _label_fuse(self, write: WriteLabels, statuses: StatusLabels) -> Label:
        """Return the label for the FUSE row, which shows the client's call or the reason that a write waits."""
        ha_parts = [Part.LOCK, Part.WATCHDOG] if self._shows_ha_chain and Layer.LOCK in self._layers else []
        # These labels name the waiting component. Otherwise, they would seem to refer to the disk directly above them.
        labels = (
            write.label_fuse() if Layer.CLIENT in self._layers else NO_LABEL,
            statuses.label_wait("▲", [Part.CLIENT], _WRITE_PATH, "write"),
            statuses.label_wait("▲", ha_parts, _WRITE_PATH, "HA"),
            statuses.label(Part.CLIENT).add_prefix("▲ "),
        )
        return next(filter(None, labels), NO_LABEL)

    # Rings

    def _is_stalled(self, ring: RingGroup) -> bool:
        return any(self._statuses[nodeid].find(Part.TOKEN, Part.COROSYNC) for nodeid in ring.nodeids)

    def _is_circling(self, ring: RingGroup) -> bool:
        if ring.position is None or ring.status is not RingStatus.OPERATIONAL or self._is_stalled(ring):
            return False
        is_delayed = measure_token_delay_ns(self._state, ring.position, self._now_ns) > 0
        return ring.position.status in ("at", "held", "flying") and self._context.is_time_lapse and not is_delayed

    def _rank_ring(self, ring: RingScene) -> tuple[int, ...]:
        """Return a sort key that favors the most recently active ring.

        Recent activity is ignored during fast playback to prevent flicker.
        """
        event = self._state.last_event
        is_forming = ring.status is RingStatus.FORMING
        actor = event.node if event and is_forming else self._state.token.node
        has_acted = actor in ring.nodeids and not self._context.is_time_lapse
        return ring.status is not RingStatus.NONE, has_acted, is_forming, len(ring.nodeids)

    def _build_ring(self, ring: RingGroup) -> RingScene:
        is_stalled = self._is_stalled(ring)
        members = self._state.nodes[ring.witness].members
        is_unidentified = len(ring.nodeids) == 1 and members and ring.witness not in members  # Its ID is unknown.
        fields = label_token_fields(self._state, ring, self._label_layers)
        captions = tuple(label_ring(self._state, ring, self._layers, is_stalled=is_stalled))
        return RingScene(
            nodeids=ring.nodeids,
            status=RingStatus.NONE if is_unidentified else ring.status,
            witness=ring.witness,
            is_stalled=is_stalled,
            might_have_more_nodes=ring.might_have_more_nodes,
            token=self._build_token(ring, fields),
            token_fields=fields,
            captions=(*captions, _INVITATION) if self._context.invites_click else captions,
        )

    def _build_commit_token(self, ring: RingGroup) -> TokenScene | None:
        # A node enters commit and recovery when the commit token reaches it, so the latest one has that token.
        witness = self._state.nodes[ring.witness]
        age_ns = self._now_ns - witness.state_since_ns
        tags = (create_label("commit_token", Tone.MEMBERSHIP, "commit token", "commit", term="commit token"),)
        for packet in self._state.packets_in_flight.values():
            if (packet.kind, packet.source) == ("memb_commit_token", ring.witness):
                progress = network_labels.measure_progress(self._state, packet.source, packet.target, age_ns)
                return TokenScene(TokenMotion.IN_FLIGHT, ring.witness, tags, progress, Tone.MEMBERSHIP)
        if witness.state not in (COMMIT, RECOVERY) or age_ns > MAX_UNSEEN_HOP_NS:
            return None
        return TokenScene(TokenMotion.VISITING, ring.witness, tags, tone=Tone.MEMBERSHIP)

    def _build_token(self, ring: RingGroup, tags: tuple[Label, ...]) -> TokenScene | None:
        position = ring.position
        if position is None or position.node not in ring.nodeids:
            return self._build_commit_token(ring)
        if position.status == "lost":
            tag = create_label("token_lost", Tone.PROBLEM, "token lost", "lost")
            return TokenScene(TokenMotion.LOST, position.node, (tag,), float(bool(position.target)), Tone.PROBLEM)
        if position.status == "waiting":
            tag = create_label("token_unread", Tone.TOKEN, "token unread", "unread")
            return TokenScene(TokenMotion.UNREAD, position.node, (tag,))
        if self._is_circling(ring):
            return TokenScene(TokenMotion.CIRCLING, position.node, (), self._phase / CIRCLING_LAP_S % 1)
        if position.status != "flying":
            return TokenScene(TokenMotion.VISITING, position.node, tags)
        age_ns = self._now_ns - position.since_ns
        if age_ns > MAX_UNSEEN_HOP_NS and not self._state.packets_in_flight:
            tags = (create_label("token_last_seen", Tone.TOKEN, "token last seen", "last seen"),)
        elif delay_ns := measure_token_delay_ns(self._state, position, self._now_ns):
            delay = format_countdown(delay_ns)
            tags = (create_label("token_delayed", Tone.TOKEN, f"delayed {delay}", delay),)
        progress = network_labels.measure_progress(self._state, position.node, position.target, age_ns)
        return TokenScene(TokenMotion.IN_FLIGHT, position.node, tags, progress)


def _label_corosync_wait(statuses: StatusLabels) -> Label:
    """Return a label for what a blocked corosync waits for. If that is both pmxcfs and the disk, name pmxcfs."""
    wait = partial(statuses.label_wait, "▼", [Part.COROSYNC])
    return wait([Part.PMXCFS]) or wait([Part.DISK])


def _label_disk_as_cause(statuses: StatusLabels) -> Label:
    """Return a label if the disk has blocked pmxcfs, or has made it fail."""
    wait = statuses.label_wait("▼", [Part.PMXCFS], [Part.DISK])
    if not wait:
        return NO_LABEL
    if statuses.label(Part.PMXCFS).kind == State.PMXCFS_BLOCKED:
        return wait._replace(wordings=("▼ blocked by the disk", "▼ blocked by disk", "▼ blocked"))
    return wait._replace(wordings=("▼ failed due to the disk", "▼ failed (disk)", "▼ failed"))


def _choose_guarantees(state: ClusterState) -> dict[Guarantee, Verdict]:
    """Return the verdicts to show.

    An earlier lost write is omitted, because it could be mistaken for the latest one.
    """
    verdicts = dict(check_guarantees(state))
    if state.files.lost_writes and find_displayed_loss(state) is None:
        del verdicts[Guarantee.NOTHING_LOST]
    return verdicts


def _choose_line(state: ClusterState, write: WriteProgress | None) -> WatchedLine | None:
    """Return the line that the cards show. Unless it is pinned, it is in the file of the write that they report on."""
    watched = find_watched_line(state)
    if watched is None or watched.is_pinned:
        return watched
    lost = find_displayed_loss(state)
    if lost and (write is None or write.started_ns < lost.lost_ns):
        return choose_lost_line(state, lost, watched.key)
    if write is None or write.operation == "mkdir" or watched.matches(write.path):
        return watched
    return next((line for line in state.files.recently_watched if line.path == write.path), WatchedLine(write.path))

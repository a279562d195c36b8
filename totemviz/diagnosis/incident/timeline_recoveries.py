"""The recoveries in the timeline of a log: boots, repaired NICs, and the rejoins that they lead to."""

from __future__ import annotations

from collections import defaultdict

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.diagnosis.incident.time_windows import BOOT_S, INCIDENT_S, REACTION_S, RESTART_S, SETTLING_S
from totemviz.diagnosis.incident.timeline_episodes import BY_ORDER, EpisodeBuilder
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.replay.logs import BOOT_TEMPLATES
from totemviz.replay.logs.events_from_lines import DraftEvent
from totemviz.replay.logs.node_history import HostLog
from totemviz.totem.effects import Log, MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import SECOND

_JOIN_S = SETTLING_S + REACTION_S
"""A node joins within this time after corosync has started or its link is up, unless something else keeps it out."""
_HOST_SHUTDOWNS = tuple(
    line for line in (*catalog.STOPPED_BY_SYSTEMD, *catalog.NODE_SHUTS_DOWN) if COROSYNC not in line.lower()
)


def add_recoveries(episodes: EpisodeBuilder) -> None:
    """Add the boots and repairs that must have happened before a node rejoined, and link them to the rejoin.

    Call this after all failures have been added and linked to their causes.
    """
    tracker = _RecoveryTracker(episodes)
    for draft in sorted(episodes.events.drafts, key=BY_ORDER):
        tracker.read(draft)


def _follows_quorum_loss(draft: DraftEvent) -> bool:
    while draft.cause is not None and draft.cause.order < draft.order:
        draft = draft.cause
        if isinstance(draft.body, QuorumChanged | ev.LrmStateChanged):
            return True
    return False


def _is_same_corosync(host: HostLog, absent_ns: int, joined_ns: int) -> bool:
    """Return whether the process that logged a node's rejoin also logged that it had lost its peers before."""
    rings = host.rings.find_within(joined_ns, (joined_ns - absent_ns) / SECOND, REACTION_S)
    pids = {ring.entries[0].pid for ring in rings if ring.gone} - {0}
    return any(ring.joined and ring.entries[0].pid in pids for ring in rings)


class _RecoveryTracker:
    """A state machine that follows each node from its failure to its return. Pass all events to `read` in order."""

    def __init__(self, episodes: EpisodeBuilder) -> None:
        self._episodes, self._events = episodes, episodes.events
        self._hosts = {self._events.node_ids.get(host.name, ev.WORLD): host for host in episodes.history.hosts}
        self._onset_nodes: defaultdict[DraftEvent, list[int]] = defaultdict(list)
        for node, onsets in episodes.onsets.items():
            for onset in onsets:
                self._onset_nodes[onset].append(node)
        self._absences: dict[int, DraftEvent] = {}
        """The event with which each node dropped out, until the node boots or rejoins."""
        self._removals: dict[int, DraftEvent] = {}
        """The first membership that removed each node since the node was last a member of any."""
        self._offline: dict[int, DraftEvent] = {}
        self._booted_ns: dict[int, int] = {}
        self._hung_nics: defaultdict[int, set[str]] = defaultdict(set)
        self._recoveries: dict[int, tuple[DraftEvent, int]] = {}
        """The latest boot or repair of each node, and the time until which it explains a rejoin."""

    def read(self, draft: DraftEvent) -> None:
        body, node = draft.body, draft.node
        for absent in self._onset_nodes.get(draft, ()):
            self._absences[absent] = draft
            self._recoveries.pop(absent, None)
        offline = self._offline.get(node)
        if offline is not None and isinstance(body, Log | ev.NicChanged) and not draft.inferred:
            self._add_boot_if_late(offline, draft)
        if isinstance(body, ev.NodeFenced | ev.NodePoweredOff):
            self._offline[node] = draft
        elif isinstance(body, ev.NodeBooted):
            self._note_boot(draft)
        elif isinstance(body, ev.NicChanged):
            self._note_nic_change(draft, body)
        elif isinstance(body, ev.ProcessStarted):
            self._add_missing_boot(node, draft)
            if body.process == COROSYNC and node in self._recoveries:
                self._recoveries[node] = self._recoveries[node][0], draft.time_ns + _JOIN_S * SECOND
        elif isinstance(body, MembershipInstalled):
            self._note_membership(draft, body)

    def _note_membership(self, draft: DraftEvent, body: MembershipInstalled) -> None:
        if body.joined and len(body.members) > 1:
            self._note_join(draft, body)
        elif draft.node in body.joined and draft.node in self._offline:  # A node lists itself only when it starts.
            self._add_missing_boot(draft.node, draft)
        removals = dict.fromkeys(body.unannounced, draft) | self._removals
        self._removals = {node: removal for node, removal in removals.items() if node not in body.members}

    def _add_boot_if_late(self, offline: DraftEvent, line: DraftEvent) -> None:
        """Add a missing boot if an offline node starts watchdog-mux, or logs a line long after it went offline."""
        host = self._hosts[line.node]
        has_started = host.select(*catalog.WATCHDOG_STARTS).find_within(line.time_ns, 0, 0)
        is_running = line.time_ns - offline.time_ns > (0 if has_started else RESTART_S * SECOND)
        if is_running and not host.select(*BOOT_TEMPLATES).has_any_within(line.time_ns, 0, BOOT_S):
            self._add_missing_boot(line.node, line)

    def _note_boot(self, boot: DraftEvent) -> None:
        self._booted_ns[boot.node] = boot.time_ns
        reset = self._offline.pop(boot.node, None)
        if (
            reset is not None
            and isinstance(reset.body, ev.NodeFenced)
            and boot.time_ns - reset.time_ns <= (INCIDENT_S + BOOT_S) * SECOND
        ):
            boot.cause = reset
        self._absences.pop(boot.node, None)
        self._hung_nics.pop(boot.node, None)
        if reset is None or not _follows_quorum_loss(reset):  # Otherwise, the rejoin also needs a repair.
            self._recoveries[boot.node] = boot, boot.time_ns + BOOT_S * SECOND

    def _note_nic_change(self, draft: DraftEvent, body: ev.NicChanged) -> None:
        self._hung_nics[draft.node].discard(body.interface)
        if body.change == "hung":
            self._hung_nics[draft.node].add(body.interface)
        absence = self._absences.get(draft.node)
        failure = absence.cause if absence is not None else None
        if body.change == "up" and failure is not None and isinstance(failure.body, ev.NicChanged):
            self._recoveries[draft.node] = draft, draft.time_ns + _JOIN_S * SECOND

    def _note_join(self, draft: DraftEvent, body: MembershipInstalled) -> None:
        for node in dict.fromkeys((*body.joined, draft.node)):
            if node in body.joined or node in self._offline:
                self._add_missing_boot(node, draft)
            for interface in sorted(self._hung_nics.pop(node, ())):
                repair = ev.NicChanged(interface, "up")
                self._note_nic_change(self._events.add_at(draft.time_ns, draft.position - 0.5, node, repair), repair)
            recovery, until_ns = self._recoveries.get(node, (None, 0))
            if draft.time_ns <= until_ns and not body.left:
                draft.cause = draft.cause or recovery
            if recovery is not None:  # It doesn't explain that yet another node joins later.
                self._recoveries[node] = recovery, min(until_ns, draft.time_ns + REACTION_S * SECOND)
            if node in body.joined:
                self._absences.pop(node, None)

    def _add_missing_boot(self, node: int, evidence: DraftEvent) -> None:
        """Add a boot just before an event that shows that a node is running, if the node had gone down."""
        if node in self._offline or self._has_rebooted(node, evidence.time_ns):
            removal = self._removals.pop(node, None)
            if removal is not None and node not in self._absences | self._offline:  # Another fault hid the failure.
                body = ev.NodeSilent(
                    (node,), "gone", ev.UNKNOWN, removal.time_ns, evidence.time_ns, might_be_older=True
                )
                self._episodes.note_onset(self._events.add_at(removal.time_ns, removal.position - 0.5, node, body))
            self._add_end_of_log(node, evidence.time_ns)
            self._note_boot(self._events.add_at(evidence.time_ns, evidence.position - 0.75, node, ev.NodeBooted()))

    def _add_end_of_log(self, node: int, boot_ns: int) -> None:
        """Mark a node's last line before a boot if only corosync is known to have exited, which doesn't stop a host."""
        absence, host = self._absences.get(node), self._hosts.get(node)
        if host and absence and isinstance(absence.body, DaemonExited) and node not in self._offline:
            last = host.entries.find_last_before(boot_ns - REACTION_S * SECOND)
            if last is not None and not (absence.body.undated_ns or host.is_stopping(last.time_ns)):
                time_ns, position = max(absence.order, self._events.locate(last))
                end = self._events.add_at(time_ns, position + 0.25, node, ev.NodePoweredOff(is_undated=True))
                self._episodes.note_onset(end)

    def _has_rebooted(self, node: int, time_ns: int) -> bool:
        """Return whether the log of a node shows a shutdown of the host, or a start of watchdog-mux."""
        absence, host = self._absences.get(node), self._hosts.get(node)
        if host is None:
            return False
        if absence is None:  # Another fault can hide the absence, but then all daemons start together.
            ring = host.rings.find_last_before(time_ns)
            starts = host.starts, host.select(*catalog.WATCHDOG_STARTS)
            is_new = ring is not None and ring.time_ns > self._booted_ns.get(node, 0) + _JOIN_S * SECOND
            is_logged = host.select(*BOOT_TEMPLATES).has_any_within(time_ns, BOOT_S, BOOT_S)
            return is_new and not is_logged and all(each.has_any_within(time_ns, 0, REACTION_S) for each in starts)
        absent_s = (time_ns - absence.time_ns) / SECOND
        is_shut_down = host.select(*_HOST_SHUTDOWNS).has_any_within(time_ns, absent_s, 0)
        exits_later = host.select(*catalog.EXITS_NORMALLY).has_any_within(time_ns, 0, BOOT_S)
        is_running = exits_later or _is_same_corosync(host, absence.time_ns, time_ns)
        if is_running and not host.starts.has_any_within(time_ns, absent_s, _JOIN_S):
            return False  # The node is still shutting down.
        return is_shut_down or host.select(*catalog.WATCHDOG_STARTS).has_any_within(time_ns, absent_s, _JOIN_S)

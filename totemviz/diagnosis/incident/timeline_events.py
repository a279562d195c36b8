"""The events that follow from the findings of a diagnosis, which complete the timeline of a recording."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import pairwise

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.diagnosis.incident.diagnosis import Diagnosis
from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.rules.membership.clean_shutdowns import HOST_SHUTDOWN_CASES
from totemviz.diagnosis.incident.rules.membership.departures import (
    find_clean_leavers,
    find_unclean_leavers,
    has_only_unannounced_stops,
    was_stopped,
)
from totemviz.diagnosis.incident.rules.pmxcfs import find_late_sync_members, find_next_pmxcfs_start
from totemviz.diagnosis.incident.rules.qdevice import is_failure_to_connect
from totemviz.diagnosis.incident.rules.start_failures_and_exits import measure_corosync_uptime_ms
from totemviz.diagnosis.incident.time_windows import (
    BOOT_S,
    HA_LOCK_S,
    INCIDENT_S,
    REACTION_S,
    SAME_MOMENT_S,
    get_failure_detection_s,
)
from totemviz.diagnosis.incident.timeline_episodes import (
    CARD_TEXTS,
    CardText,
    EpisodeBuilder,
    get_membership_event_body,
    is_over_before,
    select_draft_events_between,
)
from totemviz.diagnosis.incident.timeline_guests import add_guest_events, add_guest_failure
from totemviz.diagnosis.incident.timeline_ha import (
    add_lock_takeover,
    add_missed_reset,
    add_pmxcfs_block,
    add_slow_loops,
    add_takeovers_after_clean_stops,
    add_watchdog_episodes,
    mark_late_causes_of_countdowns,
)
from totemviz.diagnosis.incident.timeline_network import (
    add_flapping_link,
    add_link_failure,
    add_link_outage,
    add_nic_failures,
    add_packet_loss,
    add_peer_shutdown,
)
from totemviz.diagnosis.incident.timeline_recoveries import add_recoveries
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.replay.logs import CAPTURE_GAP, NO_TIME, PMXCFS_SILENT, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.events_from_lines import DraftEvent, LogEvents, to_ring_id
from totemviz.replay.logs.group_departures import find_common_group, find_group_departures
from totemviz.replay.logs.guest_outages import find_last_contact_ns
from totemviz.replay.logs.node_history import HostLog
from totemviz.replay.logs.node_ids_and_timeouts import infer_timeouts_ms
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.state.cluster_data import NOT_RESET_FINDING
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

_ISOLATION_SYMPTOMS = (
    *catalog.LINK_DOWN,
    *catalog.TOKEN_LOST,
    *catalog.TOKEN_LOST_BEFORE_31,
    *catalog.NEW_RING,
    *catalog.NOT_QUORATE,
)
_PMXCFS_RESTARTED = ev.ProblemReported(
    "pmxcfs_restarted", "{node} pmxcfs", "restarts", "pmxcfs", True, description="pmxcfs on {node} is being restarted"
)
_RESYNC_DELAYED = ev.ProblemReported(
    "resync_delayed",
    "{node} pmxcfs",
    "delays resync",
    "pmxcfs",
    description="the resync is probably waiting for {node}",
)


def derive_timeline_events(diagnosis: Diagnosis) -> LogEvents:
    """Return the events for the timeline of a log, with causes linked to effects.

    The result has the events that the log lines state, and those that the findings of the diagnosis imply. Pass it to
    `build_log_timeline` or `merge_capture_with_logs`.
    """
    return build_episodes(diagnosis).events


def build_episodes(diagnosis: Diagnosis) -> EpisodeBuilder:
    """Like `derive_timeline_events`, but return the builder, which also knows the events that show each finding."""
    episodes = EpisodeBuilder(diagnosis)
    for host in diagnosis.history.hosts:
        add_watchdog_episodes(episodes, host)
        _mark_assumed_leaves(episodes, host)
        _mark_unclean_leavers(episodes, host)
    # A finding comes before those that it can explain or supersede, because those reuse its first event.
    handlers: dict[str, Callable[[EpisodeBuilder, Finding], None]] = {
        "nic_down": add_nic_failures,
        "disk_fault": _add_disk_fault,
        "tasks_hung": _add_hung_tasks,
        "packet_loss": add_packet_loss,
        "link_down": add_link_failure,
        "node_left_in_order": _add_shutdown,
        "corosync_gave_up": _add_corosync_exit,
        "out_of_memory": _add_out_of_memory,
        "config_version_mismatch": _add_outdated_config,
        "corosync_refuses": _add_start_failure,
        "authkey_too_short": _add_start_failure,
        "sbd_warning": EpisodeBuilder.add_card,
        "self_fenced": _add_self_fencing,
        "power_lost": _add_power_failure,
        "node_crashed": _add_crash,
        "process_not_scheduled": _add_pause,
        "split": _add_removal,
        "node_vanished": _add_removal,
        "node_fenced": add_lock_takeover,
        "pmxcfs_blocked": _add_blocked_pmxcfs,
        "node_unreachable": add_link_outage,
        "token_lost": partial(_add_stated, body_type=StateEntered),
        "qdevice_unreachable": _add_qdevice_outage,
        "quorum_lost": _add_quorum_loss,
        "guest_failed": add_guest_failure,
        "write_lost": _add_lost_write,
        "pmxcfs_missing": _add_missing_pmxcfs,
        "fenced_by_watchdog": _add_reset_without_countdown,
        "link_flapping": add_flapping_link,
        "links_interrupted": add_link_outage,
    }
    ranks = {kind: rank for rank, kind in enumerate(handlers)}
    findings = [finding for finding in diagnosis.events if not finding.is_current]
    findings = findings or [*diagnosis.events]  # If only status output shows a problem, that is all there is to draw.
    for finding in sorted(findings, key=lambda finding: (ranks.get(finding.kind, len(ranks)), finding.began_ns)):
        if (finding.kind, finding.case) == (NOT_RESET_FINDING, "not_reset"):
            add_missed_reset(episodes, finding)
        elif finding.is_current and finding.kind in ("nic_down", "disk_fault", "node_fenced"):
            episodes.add_card(finding)  # The handlers for these kinds need the lines of a log.
        elif finding not in episodes.by_finding:
            handlers.get(finding.kind, EpisodeBuilder.add_card)(episodes, finding)
    for host in diagnosis.history.hosts:
        _link_stops_without_leave_message(episodes, host)
        _add_brief_pmxcfs_stops(episodes, host)
        add_takeovers_after_clean_stops(episodes, host)
        _add_missed_nodes(episodes, host)
    _add_group_departures(episodes)
    add_slow_loops(episodes)
    _add_ring_id_gaps(episodes, findings)
    episodes.events.add_remaining_exits()
    episodes.link_causes()
    mark_late_causes_of_countdowns(episodes)
    add_recoveries(episodes)
    add_guest_events(episodes)
    return episodes


def _add_stated(episodes: EpisodeBuilder, finding: Finding, body_type: type[ev.Body]) -> None:
    drafts = episodes.events.find_stated(finding.evidence, body_type)
    for draft in drafts:
        episodes.add_episode(finding, [draft])
    if not drafts:
        episodes.add_card(finding)


# Hosts


def _add_disk_fault(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a disk fault, and add it again after each restart, because a restart would otherwise seem to repair it."""
    host = episodes.history.find_host(finding.writer)
    periods: dict[int, list[LogEntry]] = {}
    for entry in finding.evidence:
        periods.setdefault(id(host and host.starts.find_last_before(entry.time_ns)), []).append(entry)
    for lines in periods.values():
        _add_disk_errors(episodes, finding, lines)


def _add_disk_errors(episodes: EpisodeBuilder, finding: Finding, lines: list[LogEntry]) -> None:
    errors = [
        entry
        for entry in lines
        if entry.template not in catalog.HUNG_TASK and (entry.process != PMXCFS or all(entry.values))
    ]
    if not errors:  # A task can hang for other reasons than its disk, and pmxcfs might not say why a write failed.
        episodes.add_card(finding, replace(finding, evidence=lines))
        return
    is_full = errors[0].template in catalog.DISK_FULL or phrases.DISK_IS_FULL.search(errors[0].text)
    body = ev.DiskFaulted("full" if is_full else "io_error", might_be_older=True)
    episodes.add_episode(finding, [episodes.events.add(errors[0], episodes.events.node_ids[errors[0].node], body)])


def _add_hung_tasks(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a card for each period in which tasks hung. The kernel repeats its warning every 2 minutes."""
    lines = sorted(finding.evidence, key=episodes.events.locate)
    for period in split_at_gaps(lines, INCIDENT_S * SECOND):
        episodes.add_card(finding, replace(finding, evidence=period))


def _add_shutdown(episodes: EpisodeBuilder, finding: Finding) -> None:
    host = episodes.history.find_host(finding.evidence[0].node)
    if host is None or not any(entry is finding.evidence[0] for entry in host.stops):
        add_peer_shutdown(episodes, finding)
        return
    node, stops = episodes.events.node_ids[host.name], sorted(finding.evidence, key=episodes.events.locate)
    card = episodes.create_cards(replace(finding, nodes=(host.name,)), stops[0])[0]
    if "is_interrupted" not in finding.values:
        episodes.move_before_departure(card)
        episodes.note_onset(card)
    assert isinstance(card.body, ev.ProblemReported)
    card.inferred |= stops[0].process == PMXCFS  # Its line doesn't say that the stop was requested.
    is_host = finding.case in HOST_SHUTDOWN_CASES and "command" not in finding.values
    text = "{node} is shutting down cleanly" if is_host else "corosync on {node} is being stopped cleanly"
    # The report dates a long shutdown by its end.
    is_slow = finding.earlier_ms or stops[-1].process == "pve-ha-lrm"
    variant, summary = ("slow_host", "begins shutdown") if is_slow else ("host", "shuts down")
    if is_host:
        card.body = replace(
            card.body, subject="{node}", summary=summary, lane="host", also_about="corosync", variant=variant
        )
    card.body = replace(card.body, description=text)  # The finding's own text would reveal how the stop ended.
    episodes.add_episode(finding, [card])
    for entry in stops:
        if entry.template in catalog.JOURNAL_STOPPED:
            time_ns, position = episodes.events.locate(entry)
            episodes.events.add_at(time_ns, position + 0.5, node, ev.NodePoweredOff()).cause = card


def _add_ring_id_gaps(episodes: EpisodeBuilder, findings: list[Finding]) -> None:
    """Mark a node's state as unknown between two logged memberships whose ring IDs are far apart."""
    for finding in findings:
        if finding.case != "ring_id_jumped" or episodes.events.history.logs.captured_ns is not None:
            continue
        for (start_ns, position), (end_ns, _) in pairwise(sorted(map(episodes.events.locate, finding.evidence))):
            for node in episodes.find_node_ids(finding) if end_ns - start_ns > SAME_MOMENT_S * SECOND else ():
                episodes.events.add_at(start_ns + SECOND, position, node, ev.LogInterrupted())
                _repeat_membership(episodes.events, node, end_ns)


def _repeat_membership(events: LogEvents, node: int, since_ns: int) -> None:
    """Add a membership for the first list of members after a gap, if it has no event because it is unchanged."""
    hosts = (host for host in events.history.hosts if events.node_ids.get(host.name) == node)
    ring = next((ring for host in hosts for ring in host.rings.iter_since(since_ns) if ring.members), None)
    if ring is None or events.find_stated(ring.entries, MembershipInstalled):
        return
    ring_id, members = to_ring_id(ring), tuple(sorted(map(events.find_node_id, ring.members or ())))
    place = events.locate(ring.entries[0])
    events.add_at(*place, node, MembershipInstalled(ring_id, members, (), (), ()), inferred=False)
    events.add_at(*place, node, StateEntered("OPERATIONAL", ev.UNKNOWN, "", ring_id, members, ()), inferred=False)


def _add_corosync_exit(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the exit of corosync. A finding about new processes can stand for several exits."""
    logged_ns, position = episodes.events.locate(finding.first_entry)
    exits = [(logged_ns - round(finding.earlier_ms * MS) - bool(finding.earlier_ms), position)]
    is_logged = finding.case not in ("new_process", "all_new_processes", "connection_lost", "unlogged")
    pauses_ns: list[tuple[int, int]] = []
    if finding.case in ("new_process", "all_new_processes"):  # The evidence has two lines for each restart.
        restarts = zip(finding.evidence[2::2], finding.evidence[3::2], strict=True)
        exits += [
            (_estimate_exit_ns(episodes, last, start), episodes.events.locate(last)[1]) for last, start in restarts
        ]
        times_ns = [episodes.events.locate(entry)[0] for entry in finding.evidence]
        pauses_ns = list(zip(times_ns[::2], times_ns[1::2], strict=False))
    for node in episodes.find_node_ids(finding):
        for time_ns, position in exits:
            # If nothing dates an exit, it is placed just before the restart.
            undated_ns = sum(time_ns - last_ns for last_ns, start_ns in pauses_ns if 0 < start_ns - time_ns < MS)
            if undated_ns > SECOND:
                episodes.events.add_at(time_ns - undated_ns + SECOND, position, node, ev.LogInterrupted())
            body = DaemonExited("unexpectedly", undated_ns=undated_ns)
            exited = episodes.events.add_at(time_ns, position + 0.25, node, body, inferred=not is_logged)
            episodes.add_episode(finding, [episodes.note_onset(exited)])


def _add_out_of_memory(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add events for a node that ran out of memory, and for the daemon that the kernel killed."""
    episodes.add_card(finding)
    for process in (COROSYNC, PMXCFS):
        if entry := next((entry for entry in finding.evidence if f"({process})" in entry.text), None):
            _add_end_of_daemon(episodes, finding, entry, ev.ProcessKilled(process))


def _add_missing_pmxcfs(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the card for a pmxcfs that doesn't work. If it isn't running, its next line shows that it has started."""
    if finding.case == "left_group":
        _add_absence_from_group(episodes, finding)
        return
    is_noticed_late = finding.case in ("", "over")  # Other services notice it only when they next need pmxcfs.
    episodes.add_card(finding, text=replace(CARD_TEXTS[finding.kind], might_be_older=is_noticed_late))
    host = episodes.history.find_host(finding.writer)
    if host is None or finding.case == "not_a_member":
        return
    lines = (line for line in host.entries.iter_since(finding.time_ns) if line.process == PMXCFS)
    answer = next(lines, None)
    if answer is not None and answer.time_ns <= finding.time_ns:
        return  # The line can be from the old process or from a new one.
    for card in episodes.by_finding.get(finding, ()):
        card.body = replace(card.body, is_daemon_down=True)
        if answer is not None and not episodes.events.find_stated([answer], ev.ProcessStarted):
            time_ns, position = episodes.events.locate(answer)
            episodes.events.add_at(time_ns, position - 0.25, card.node, ev.ProcessStarted(PMXCFS, answer.pid))


def _add_absence_from_group(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the period in which a peer's log shows pmxcfs outside its group. A capture has its own events for that."""
    departure, end = finding.evidence[0], finding.values.get("returned_at")
    for node in episodes.find_node_ids(finding) if departure.template in catalog.PMXCFS_MEMBERS else ():
        episodes.add_episode(finding, [episodes.events.add(departure, node, ev.PmxcfsGroupChanged(is_member=False))])
        if isinstance(end, LogEntry):
            episodes.events.add(end, node, ev.PmxcfsGroupChanged(is_member=True))


def _add_outdated_config(episodes: EpisodeBuilder, finding: Finding) -> None:
    episodes.add_card(finding)
    _add_end_of_daemon(episodes, finding, finding.evidence[0], DaemonExited("outdated corosync.conf", old_conf=True))


def _add_start_failure(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a failure of corosync to start, and its exit if the log has shown the process as starting."""
    episodes.add_card(finding)
    host = episodes.history.find_host(finding.writer)
    if finding.case != "reload" and host is not None and host.is_starting(finding.time_ns):
        lines = (finding.evidence[0], *host.starts.find_within(finding.time_ns, 0, 0))
        _add_end_of_daemon(episodes, finding, max(lines, key=episodes.events.locate), DaemonExited("failed to start"))


def _add_end_of_daemon(
    episodes: EpisodeBuilder, finding: Finding, entry: LogEntry, body: ev.ProcessKilled | DaemonExited
) -> None:
    """Add the end of a daemon as the effect of a finding's card, unless another finding already shows that end."""
    node, (time_ns, position) = episodes.events.node_ids[entry.node], episodes.events.locate(entry)
    is_corosync = isinstance(body, DaemonExited) or body.process == COROSYNC
    cards = [card for card in episodes.by_kind[finding.kind] if card.node == node][-1:]
    exits = select_draft_events_between(episodes.by_kind["corosync_gave_up"], time_ns, time_ns + episodes.change_ns)
    if is_corosync and any(exited.node == node for exited in exits):
        return
    ended = episodes.events.add_at(time_ns, position + 0.25, node, body, inferred=False)
    ended.cause = cards[0] if cards else None
    if is_corosync:
        episodes.note_onset(ended)


def _estimate_exit_ns(episodes: EpisodeBuilder, last: LogEntry, start: LogEntry) -> int:
    """Return when corosync exited, given the last line of the old process and the first line of the new one."""
    last_ns, start_ns = episodes.events.locate(last)[0], episodes.events.locate(start)[0]
    if uptime_ms := measure_corosync_uptime_ms(episodes.history, last, start):
        return last_ns + round(uptime_ms * MS) - 1  # It precedes its effects.
    timeout = episodes.find_token_timeout(start_ns)
    if timeout is not None and timeout.time_ns > last_ns:  # The node was back before the other nodes removed it.
        token_ms = infer_timeouts_ms(episodes.history, episodes.events.node_count)["token"]
        return max(last_ns, timeout.time_ns - token_ms * MS - 1)
    return max(last_ns, start_ns - 1)


def _add_power_off(episodes: EpisodeBuilder, last: LogEntry, boot: LogEntry | None) -> DraftEvent:
    """Add the moment at which a node went down: after its last line, and when its peers last heard it."""
    node, (time_ns, position) = episodes.events.node_ids[last.node], episodes.events.locate(last)
    body = ev.NodePoweredOff()
    if boot is not None:
        contact_ns = find_last_contact_ns(episodes.history, last.node, time_ns, episodes.events.locate(boot)[0])
        time_ns, body = max(time_ns, contact_ns), ev.NodePoweredOff(is_undated=contact_ns == NO_TIME)
    return episodes.note_onset(episodes.events.add_at(time_ns, position + 0.25, node, body))


def _add_crash(episodes: EpisodeBuilder, finding: Finding) -> None:
    last, boot = finding.evidence[:2]
    since_ns, until_ns = episodes.events.locate(last)[0] - episodes.change_ns, episodes.events.locate(boot)[0]
    onsets = select_draft_events_between(episodes.onsets[episodes.events.node_ids[last.node]], since_ns, until_ns)
    if not any(isinstance(onset.body, ev.NodeFenced | ev.NodePoweredOff) for onset in onsets):
        episodes.add_episode(finding, [_add_power_off(episodes, last, boot)])


def _add_reset_without_countdown(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Link a finding to its reset if the log shows no step of the countdown, such as a warning or an expiry."""
    node = episodes.events.node_ids[finding.writer]
    if reset := episodes.find_onset(node, finding.time_ns, finding.began_ns + SECOND):
        episodes.events.add(finding.evidence[0], node, ev.WatchdogChanged("unknown"), inferred=True)
        episodes.add_episode(finding, [reset])
    else:
        episodes.add_card(finding)


def _add_power_failure(episodes: EpisodeBuilder, finding: Finding) -> None:
    first = min(finding.evidence, key=episodes.events.locate)
    (card,) = episodes.create_cards(replace(finding, nodes=()), first)
    card.inferred = True  # The power failed at some time after this line.
    for last in finding.evidence:
        episodes.add_episode(finding, [card, _add_power_off(episodes, last, None)])


# The membership


def _mark_assumed_leaves(episodes: EpisodeBuilder, host: HostLog) -> None:
    """Mark the memberships that a node seems to have left cleanly, although no line states that it was stopped."""
    for ring in host.rings:
        for draft in episodes.events.find_stated(ring.entries, MembershipInstalled):
            body = get_membership_event_body(draft)
            for node in {*body.left} - {*body.unannounced}:
                names = str(node), *(own.name for own in episodes.select_hosts([node]))
                if not any(was_stopped(episodes.history, name, ring) for name in names):
                    draft.body = replace(body, is_leave_assumed=True)


def _mark_unclean_leavers(episodes: EpisodeBuilder, host: HostLog) -> None:
    """Correct the memberships for which the line about missing leave messages might have been left out of the log."""
    for ring in (ring for ring in host.rings if ring.unannounced is None and ring.gone):
        doubtful = frozenset() if ring.completed else ring.gone - find_clean_leavers(episodes.history, host, ring)
        if gone := doubtful | find_unclean_leavers(episodes.history, host, ring):
            for draft in episodes.events.find_stated(ring.entries, MembershipInstalled):
                unannounced = tuple(sorted(map(episodes.events.find_node_id, gone)))
                draft.body = replace(get_membership_event_body(draft), unannounced=unannounced)


def _link_stops_without_leave_message(episodes: EpisodeBuilder, host: HostLog) -> None:
    """Link a planned stop to the token timeout and the removal that follow if no leave message arrives."""
    for ring in host.rings:
        if not has_only_unannounced_stops(episodes.history, host, ring):
            continue
        for membership in episodes.events.find_stated(ring.entries, MembershipInstalled):
            since_ns = membership.time_ns - BOOT_S * SECOND
            for node in sorted(map(episodes.events.find_node_id, (ring.unannounced or frozenset()) - ring.joined)):
                stop = episodes.find_onset(node, since_ns, membership.time_ns)
                if stop is not None and isinstance(stop.body, ev.ProblemReported):
                    timeout = episodes.find_token_timeout(membership.time_ns)
                    is_late = timeout is not None and episodes.is_too_late(stop, timeout)
                    for cause, effect in pairwise(filter(None, (None if is_late else stop, timeout, membership))):
                        effect.cause = effect.cause or cause


def _add_missed_nodes(episodes: EpisodeBuilder, master: HostLog) -> None:
    """Add the silence of each node that the HA master misses, if neither corosync's log nor another event shows it."""
    for line in () if episodes.history.latest_ring else master.select(*catalog.HA_NODE_STATE):
        node, time_ns = episodes.events.find_node_id(line.values[0]), episodes.events.locate(line)[0]
        onset = episodes.find_onset(node, time_ns - INCIDENT_S * SECOND, time_ns + HA_LOCK_S * SECOND)
        if line.values[1:3] == ("online", "unknown") and onset is None:
            episodes.add_silence(Finding(line.values[:1], [line]), (node,), "missed")


def _add_pause(episodes: EpisodeBuilder, finding: Finding) -> None:
    nodes = episodes.find_node_ids(finding)
    if not nodes or not (finding.earlier_ms or finding.evidence[0].template == TOKEN_DELAYED):
        # The log doesn't show when the pause began, but a gap in a capture does.
        gaps = [
            gap
            for gap in episodes.history.iter_entries(CAPTURE_GAP)
            if 0 <= finding.began_ns - gap.time_ns - float(gap.values[0]) * MS < episodes.change_ns
        ]
        episodes.add_card(finding, replace(finding, evidence=gaps[-1:]) if gaps else None)
        return
    began_ns = episodes.events.locate(finding.first_entry)[0] - round(finding.earlier_ms * MS)
    onset = episodes.find_onset(nodes[0], began_ns - SAME_MOMENT_S * SECOND, began_ns + SAME_MOMENT_S * SECOND)
    if onset is not None and not isinstance(onset.body, ev.NodeSilent):
        onset = None  # The process survived the pause, so a stop or an exit is a separate event.
    episodes.add_episode(finding, [onset or episodes.add_silence(finding, nodes, ev.STALLED)])


def _add_removal(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the episode of nodes that fell silent or were isolated: the onset, the timeout, and the membership."""
    changes = episodes.events.find_stated(finding.evidence, MembershipInstalled)
    memberships = [draft for draft in changes if get_membership_event_body(draft).left]
    shown = episodes.locate_fault(finding)
    nodes = episodes.find_node_ids(shown)
    if not memberships and not (nodes and finding.evidence[0].template == TOKEN_DELAYED):
        episodes.add_card(finding)
        return
    logged_ns = episodes.events.locate(finding.first_entry)[0]
    since_ns = logged_ns - round(finding.earlier_ms * MS) - episodes.change_ns
    onsets = _find_onsets(episodes, finding, nodes, since_ns, logged_ns)
    causes = [onset for onset in dict.fromkeys(onsets.values()) if onset is not None]
    causes += _find_pauses(episodes, memberships[0], since_ns) if memberships and not nodes else []
    # A node that gives up on a message leaves on its own. It still has the token, so it isn't silent or isolated.
    gave_up = {
        episodes.events.node_ids[host.name]
        for host in episodes.history.hosts
        for entry in host.iter_entries(*catalog.FAILED_TO_RECEIVE)
        if since_ns <= episodes.events.locate(entry)[0] <= logged_ns
    }
    resends = (host.select(*catalog.RETRANSMIT) for host in episodes.history.hosts)
    is_resending = any(lines.find_within(finding.time_ns, SAME_MOMENT_S / 2, 0) for lines in resends)
    if finding.case in ("gave_up", "heard_nothing") or (is_resending and not finding.earlier_ms):
        gave_up.update(nodes)  # The token was circulating until the removal, or a capture already shows the isolation.
    if memberships and not episodes.history.is_captured(logged_ns):
        gave_up |= episodes.find_blameless_nodes(nodes, memberships[0])
    unexplained = tuple(node for node, onset in onsets.items() if onset is None and node not in gave_up)
    is_back = finding.case == "rejoined_immediately"  # Only a new process shows that the node itself had failed.
    restarts = (host.has_restarted_between(since_ns, logged_ns) for host in episodes.select_hosts(nodes))
    is_open = is_back and not any(restarts)
    is_open |= finding.case in ("lost_all_peers", "reason_unknown") or "might_be_reachable" in finding.values
    is_open |= finding.case == "only_peer" and not episodes.history.is_captured(logged_ns)
    if is_open and not episodes.diagnosis.graph.find_causes(finding):
        unexplained = ()  # The log doesn't show which node failed, or whether any did.
    if unexplained and not _is_silence_ruled_out(episodes, finding):
        # An isolated node notices that at the same time as its peers. One that hangs forms its own membership later.
        is_isolated = (finding.kind == "split" or shown is not finding) and all(
            episodes.history.is_captured(logged_ns)
            or host.select(*_ISOLATION_SYMPTOMS).has_any_within(
                finding.time_ns, get_failure_detection_s(episodes.history), SAME_MOMENT_S
            )
            for host in episodes.select_hosts(unexplained)
        )
        later = episodes.find_later_failures(nodes, logged_ns)
        causes += _add_silences(episodes, finding, unexplained, later, is_isolated=is_isolated)
    timeout = episodes.find_token_timeout(logged_ns) if memberships else None
    if causes and timeout is not None and episodes.is_ambiguous(timeout):
        timeout = None
    for cause in sorted(causes, key=partial(episodes.is_after_token_loss, timeout=timeout)):
        is_late = timeout is not None and episodes.is_too_late(cause, timeout)
        is_late |= getattr(cause.body, "silence_kind", "") == "cut off" and episodes.is_after_token_loss(cause, timeout)
        episodes.add_episode(finding, [cause, None if is_late else timeout, *memberships])
    if not causes or (is_back and (unexplained or isinstance(causes[0].body, DaemonExited))):
        # The log of a removed node can show that it had been on its own for a while.
        is_shown = episodes.find_departure(episodes.events.find_node_id(finding.writer), since_ns, logged_ns - SECOND)
        cards = episodes.create_cards(finding) if is_back and not is_shown else []
        episodes.add_episode(finding, [timeout, *cards, *memberships])


def _find_pauses(episodes: EpisodeBuilder, removal: DraftEvent, since_ns: int) -> list[DraftEvent]:
    """Return the pauses of the nodes that a membership removed, if all of these nodes were still paused."""
    onsets = {episodes.find_onset(node, since_ns, removal.time_ns) for node in get_membership_event_body(removal).left}
    pauses = [each for each in episodes.by_kind["process_not_scheduled"] if not is_over_before(each, removal.time_ns)]
    return [each for each in pauses if each in onsets] if onsets <= {*pauses} else []


def _find_onsets(
    episodes: EpisodeBuilder, finding: Finding, nodes: tuple[int, ...], since_ns: int, logged_ns: int
) -> dict[int, DraftEvent | None]:
    """Return the event that explains each node's removal, or None. Omit a node that splits off during its shutdown."""
    onsets = {node: episodes.find_onset(node, since_ns, logged_ns) for node in nodes}
    if finding.earlier_ms:  # A pause that had ended before the failure began doesn't explain it.
        began_ns = since_ns + episodes.change_ns
        onsets |= {node: None for node, onset in onsets.items() if onset and is_over_before(onset, began_ns)}
    if finding.kind == "split":  # Both sides kept running, so a shutdown hadn't stopped corosync yet.
        onsets = {node: onset for node, onset in onsets.items() if onset not in episodes.by_kind["node_left_in_order"]}
    return onsets


def _add_silences(
    episodes: EpisodeBuilder,
    finding: Finding,
    nodes: tuple[int, ...],
    later: dict[int, DraftEvent],
    *,
    is_isolated: bool,
) -> list[DraftEvent]:
    """Add one silence for the nodes that failed first, and one for each node whose link failed `later`."""
    if is_isolated:
        return [episodes.add_silence(finding, nodes, "cut off")]
    for host in episodes.select_hosts(nodes):  # A node that logs its own side of the outage isn't silent.
        window_s = episodes.change_ns / SECOND
        has_noticed = any(ring.gone for ring in host.rings.find_within(finding.time_ns, 0, window_s))
        has_noticed &= not host.has_restarted_between(finding.time_ns - episodes.change_ns, finding.time_ns)
        before = host.select(*catalog.LINK_DOWN).find_within(finding.time_ns, REACTION_S, 0)
        after = host.select(*catalog.LINK_UP).find_within(finding.time_ns, 0, REACTION_S)
        keeps_logging = {line.pid for line in before} & {line.pid for line in after}
        if keeps_logging or (
            has_noticed and host.select(*catalog.LINK_UP).has_any_within(finding.time_ns, REACTION_S, 0)
        ):
            nodes = tuple(node for node in nodes if node != episodes.events.node_ids[host.name])
    first = tuple(node for node in nodes if node not in later)
    silences = [episodes.add_silence(finding, first, "gone")] if first else []
    return silences + [episodes.add_silence(finding, (node,), "gone", later[node]) for node in nodes if node in later]


def _is_silence_ruled_out(episodes: EpisodeBuilder, finding: Finding) -> bool:
    """Return whether another log shows that the removed nodes were in a partition or sent a leave message."""
    superseding = None if finding.kind == "split" else episodes.diagnosis.graph.find_superseding(finding)
    return superseding is not None and (superseding.kind == "split" or superseding.case == "leave_message")


# Quorum


def _add_qdevice_outage(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the loss of the QDevice, and each failed attempt to reconnect, which shows that the outage continues."""
    episodes.add_card(finding)
    for card in episodes.by_finding[finding][:1]:
        first = finding.first_entry
        if finding.might_be_earlier or (first and is_failure_to_connect(first)):
            card.body = replace(card.body, might_be_older=True)
        for line in (line for line in finding.evidence if line.template in catalog.NO_QNETD):
            time_ns, position = episodes.events.locate(line)
            if time_ns > card.time_ns:
                episodes.events.add_at(time_ns, position - 0.25, card.node, ev.QdeviceVoted("silent", 0)).cause = card


def _add_quorum_loss(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a loss of quorum, and the missing vote of the QDevice if the finding gives it as a reason."""
    events = episodes.events
    _add_stated(episodes, finding, QuorumChanged)
    outage = finding.values.get("qdevice_lost_at")
    for loss in events.find_stated(finding.evidence, QuorumChanged):
        if isinstance(outage, LogEntry):
            since_ns = events.locate(outage)[0]
            cards = select_draft_events_between(episodes.by_kind["qdevice_unreachable"], since_ns, loss.time_ns)
            card = next((card for card in cards if card.node == loss.node), None)
            if card is None:  # The finding about the QDevice has a card only for the first outage in the log.
                card = episodes.create_cards(replace(finding, kind="qdevice_unreachable"), outage)[0]
            events.add_at(loss.time_ns, loss.position - 0.25, loss.node, ev.QdeviceVoted("silent", 0)).cause = card
        elif finding.values.get("qdevice_voted_for_other_side"):
            events.add_at(loss.time_ns, loss.position - 0.25, loss.node, ev.QdeviceVoted("withheld", 0))


# pmxcfs


def _add_blocked_pmxcfs(episodes: EpisodeBuilder, finding: Finding) -> None:
    if finding.evidence[0].template == PMXCFS_SILENT:
        episodes.add_episode(finding, [add_pmxcfs_block(episodes, finding.evidence[0])])
    else:
        for failure in episodes.events.find_stated(finding.evidence, DfsmModeChanged):
            episodes.add_episode(finding, [failure])
        # Without quorum, no node can write, but only those that tried to write log that.
        if not any(cause.kind == "quorum_lost" for cause in episodes.diagnosis.graph.find_causes(finding)):
            if any(entry.template not in catalog.RETRY for entry in finding.evidence):
                episodes.add_card(finding)
            elif not all(_is_during_brief_sync(episodes, entry) for entry in finding.evidence):
                text = CardText("writes on {node}", "are delayed", "pmxcfs", variant="retries")
                episodes.add_card(finding, replace(finding, case="retries"), text)
    if finding.case == "sync_stalled" and episodes.diagnosis.graph.find_direct_cause(finding) is None:
        _add_late_sync_members(episodes, finding)


def _is_during_brief_sync(episodes: EpisodeBuilder, retry: LogEntry) -> bool:
    """Return whether pmxcfs only waited for an ordinary membership change to complete, as all members must."""
    host = episodes.history.find_host(retry.node)
    rings = host.rings.find_within(retry.time_ns, episodes.change_ns / SECOND, 0) if host is not None else ()
    return any(ring.completed and 0 <= ring.entries[-1].time_ns - retry.time_ns < episodes.change_ns for ring in rings)


def _add_late_sync_members(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the nodes that a stalled synchronization probably waited for, as the cause of its cards."""
    events, start = episodes.events, finding.evidence[0]
    for card in episodes.by_finding.get(finding, [])[:1]:
        period_ns = card.time_ns - episodes.change_ns, card.time_ns + episodes.change_ns
        for host in find_late_sync_members(episodes.history, start):
            node = events.node_ids[host.name]
            nearby = select_draft_events_between(episodes.by_kind[finding.kind], *period_ns)
            cause = next((each for each in nearby if each.body is _RESYNC_DELAYED and each.node == node), None)
            cause = cause or events.add_at(card.time_ns, card.position - 0.25, node, _RESYNC_DELAYED)
            episodes.add_episode(finding, [cause, card])


def _add_brief_pmxcfs_stops(episodes: EpisodeBuilder, host: HostLog) -> None:
    """Add a card for each clean stop of only pmxcfs that did no harm, and therefore has no finding."""
    shown = [finding.first_entry for finding in episodes.by_finding if finding.kind == "pmxcfs_stopped"]
    for stop in host.select(*catalog.PMXCFS_STOPS):
        if host.rings and stop not in shown and not host.is_stopping(stop.time_ns):
            start = find_next_pmxcfs_start(host, stop)
            is_restart = start is not None and start.time_ns - stop.time_ns <= REACTION_S * SECOND
            for card in episodes.create_cards(Finding((host.name,), [stop], kind="pmxcfs_stopped")):
                card.body = _PMXCFS_RESTARTED if is_restart else replace(card.body, is_harmless=True)


def _add_group_departures(episodes: EpisodeBuilder) -> None:
    """Add cards for a peer that leaves and rejoins the member list of pmxcfs, if the logs show no other problem."""
    events = episodes.events
    names = {node: name for name, node in events.node_ids.items() if episodes.history.names.get(str(node)) == name}
    for node, line in () if any(episodes.by_finding.values()) else find_group_departures(episodes.history):
        host, peer = episodes.history.find_host(line.node), names.get(node, f"node {node}")
        end = find_common_group(host, node, line) if host else None
        for entry, summary in ((line, f"loses {peer}"), (end, f"sees {peer} again")):
            if entry is not None:
                text = f"pmxcfs on {{node}} {summary}"
                body = ev.ProblemReported("group_changed", "{node} pmxcfs", summary, "", entry is end, description=text)
                events.add(entry, events.node_ids[line.node], replace(body, variant=f"{node}_{entry is end}"))


def _add_lost_write(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the moment at which the other nodes turned out to lack a write, and the one at which it was undone."""
    cards = episodes.create_cards(replace(finding, case=""))
    if finding.case == "undone":
        cards += episodes.create_cards(finding, finding.evidence[1])
    episodes.add_episode(finding, cards)


# Pacemaker and sbd


def _add_self_fencing(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add events for the decision of Pacemaker or sbd to reset its own node, and for the immediate reset."""
    last = finding.evidence[0 if finding.case == "watchdog" else -1]
    time_ns, position = episodes.events.locate(last)
    node = episodes.events.node_ids[last.node]
    if finding.case == "watchdog":
        steps = [episodes.note_onset(episodes.events.add_at(time_ns, position + 0.25, node, ev.NodeFenced()))]
    else:
        steps = [*episodes.create_cards(finding), _add_power_off(episodes, last, None)]
    episodes.add_episode(finding, steps)

"""The events that follow from the findings of a diagnosis, which complete the timeline of a recording."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.diagnosis.incident.diagnosis import SAME_INCIDENT_S, Diagnosis
from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.rules.ha import find_blocked_pmxcfs_evidence, was_shutdown_planned
from totemviz.diagnosis.incident.rules.membership import find_unclean_leavers
from totemviz.diagnosis.incident.timeline_causes import (
    BY_ORDER,
    SAME_ONSET_NS,
    FindingEpisodeLinker,
    get_membership_event_body,
    select_draft_events_between,
)
from totemviz.logcatalog.matcher import PMXCFS, catalog
from totemviz.pmxcfs.effects import DfsmModeChanged, LockExpired
from totemviz.replay.logs import NO_TIME, PMXCFS_SILENT, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.events_from_lines import DraftEvent, LogEvents
from totemviz.replay.logs.guest_outage_types import OutageCause
from totemviz.replay.logs.guest_outages import (
    find_guest_outages,
    find_last_contact_ns,
    measure_uptime_after_last_line_ms,
)
from totemviz.replay.logs.node_history import HostLog
from totemviz.replay.logs.node_ids_and_timeouts import infer_timeouts_ms
from totemviz.replay.logs.watchdog_resets import find_watchdog_resets
from totemviz.totem.effects import MembershipInstalled, RetransmitChecked, StateEntered
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

WATCHDOG_EPISODE_NS = 90 * SECOND
"""The longest time from a lost HA lock to the reset."""

SHUTDOWN_NS = 120 * SECOND
"""The longest time from the start of a shutdown to the removal of the node."""

_INTERFACE_NAME = re.compile(
    r"port \d+\((\S+)\)|WATCHDOG: (\S+) |\(slave (\S+)\)"
    r"|([a-z][\w.-]*):? (?:NIC |Link |Det|TX|now|car)"
)
"""The name of the interface in a kernel message from a bridge, the network core, a bond, or a driver."""


def derive_timeline_events(diagnosis: Diagnosis) -> LogEvents:
    """Return the events for the timeline of a log, with causes linked to effects.

    The result has the events that the log lines state, and those that the findings of the diagnosis imply. Pass it to
    `build_log_timeline` or `merge_capture_with_logs`.
    """
    episodes = FindingEpisodeLinker(diagnosis)
    for host in diagnosis.history.hosts:
        _add_watchdog_episodes(episodes, host)
        _mark_unclean_leavers(episodes, host)
    # A finding comes before those that it can explain or supersede, because those reuse its first event.
    handlers: dict[str, Callable[[FindingEpisodeLinker, Finding], None]] = {
        "nic_down": _add_nic_failures,
        "disk_fault": _add_disk_fault,
        "packet_loss": _add_packet_loss,
        "node_left_in_order": _add_shutdown,
        "corosync_gave_up": _add_corosync_exit,
        "power_lost": _add_power_failure,
        "node_crashed": _add_crash,
        "process_not_scheduled": _add_pause,
        "split": _add_removal,
        "node_vanished": _add_removal,
        "node_fenced": _add_lock_takeover,
        "pmxcfs_blocked": _add_blocked_pmxcfs,
        "node_unreachable": _add_unreachable_node,
        "token_lost": partial(_add_stated, body_type=StateEntered),
        "quorum_lost": partial(_add_stated, body_type=QuorumChanged),
    }
    ranks = {kind: rank for rank, kind in enumerate(handlers)}
    findings = [finding for finding in diagnosis.events if not finding.is_current]
    findings = findings or [*diagnosis.events]  # If only status output shows a problem, that is all there is to draw.
    for finding in sorted(findings, key=lambda finding: (ranks.get(finding.kind, len(ranks)), finding.began_ns)):
        handlers.get(finding.kind, FindingEpisodeLinker.add_card)(episodes, finding)
    for host in diagnosis.history.hosts:
        _link_stops_without_leave_message(episodes, host)
    episodes.link_causes()
    _add_guest_outages(episodes)
    _add_missing_recoveries(episodes)
    return episodes.events


def _add_stated(episodes: FindingEpisodeLinker, finding: Finding, body_type: type[ev.Body]) -> None:
    drafts = episodes.events.find_stated(finding.evidence, body_type)
    for draft in drafts:
        episodes.add_episode(finding.kind, [draft])
    if not drafts:
        episodes.add_card(finding)


# Hosts


def _add_nic_failures(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    host = episodes.history.find_host(finding.evidence[0].node)
    assert host is not None
    node, failed = episodes.events.node_ids[host.name], set[str]()
    ups = host.iter_entries(*catalog.NIC_UP, *catalog.NIC_SLOW)
    for entry in sorted((*finding.evidence, *ups), key=episodes.events.locate):
        match = _INTERFACE_NAME.search(entry.text)
        interface = match[match.lastindex or 0] if match is not None else "?"
        if entry.template in (*catalog.NIC_UP, *catalog.NIC_SLOW):
            # A bond works again as soon as one of its NICs does.
            for name in sorted(name for name in failed if name in (interface, "?") or name.startswith("bond")):
                episodes.events.add(entry, node, ev.NicChanged(name, "up"), inferred=name != interface)
                failed.remove(name)
        else:
            failed.add(interface)
            body = ev.NicChanged(interface, "hung" if entry.template in catalog.NIC_HANGS else "down")
            episodes.add_episode(finding.kind, [episodes.events.add(entry, node, body)])


def _add_packet_loss(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    """Add a period of packet loss as the cause of the lost tokens and retransmissions in it."""
    (card,) = episodes.create_cards(finding)
    card.time_ns -= 1  # It must precede its first sign, even if a capture shows that.
    episodes.add_period(finding.kind, card, episodes.events.locate(finding.evidence[-1])[0])
    signs = episodes.events.find_stated(finding.evidence, RetransmitChecked)
    for entry in finding.evidence:
        if entry.template == TOKEN_DELAYED:  # In the timeline, the capture's own event takes the place of this one.
            lost = ev.NodeSilent((), "lost", ev.UNKNOWN, entry.time_ns, entry.time_ns)
            signs.append(episodes.events.add(entry, ev.WORLD, lost, inferred=True))
    for sign in signs:
        sign.cause = card


def _add_disk_fault(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    errors = [entry for entry in finding.evidence if entry.template not in catalog.HUNG_TASK]
    if not errors:  # A task can hang for other reasons than its disk.
        episodes.add_card(finding)
        return
    is_full = errors[0].template in catalog.DISK_FULL or "disk is full" in errors[0].text
    body = ev.DiskFaulted("full" if is_full else "io_error")
    episodes.add_episode(finding.kind, [episodes.events.add(errors[0], episodes.events.node_ids[errors[0].node], body)])


def _add_shutdown(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    host = episodes.history.find_host(finding.evidence[0].node)
    if host is None or not any(entry is finding.evidence[0] for entry in host.stops):
        for membership in episodes.events.find_stated(finding.evidence, MembershipInstalled):
            episodes.add_episode(finding.kind, [membership])
        return
    node, card = episodes.events.node_ids[host.name], None
    previous_ns = NO_TIME
    for entry in sorted(host.stops, key=episodes.events.locate):
        has_restarted = host.starts.find_first_since(previous_ns + 1) is not host.starts.find_first_since(
            entry.time_ns + 1
        )
        is_new_stop = card is None or has_restarted or entry.time_ns - previous_ns > SAME_INCIDENT_S * SECOND
        previous_ns = entry.time_ns
        if is_new_stop:
            card = episodes.note_onset(episodes.create_cards(replace(finding, nodes=(host.name,)), entry)[0])
            episodes.add_episode(finding.kind, [card])
        if entry.template in catalog.JOURNAL_STOPPED:
            time_ns, position = episodes.events.locate(entry)
            episodes.events.add_at(time_ns, position + 0.5, node, ev.NodePoweredOff()).cause = card


def _add_corosync_exit(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    """Add the exit of corosync. A finding about new processes can stand for several exits."""
    logged_ns, position = episodes.events.locate(finding.first_entry)
    exits = [(logged_ns - round(finding.earlier_ms * MS) - bool(finding.earlier_ms), position)]
    if finding.case in ("new_process", "all_new_processes"):  # The evidence has two lines for each restart.
        restarts = zip(finding.evidence[2::2], finding.evidence[3::2], strict=True)
        exits += [
            (_estimate_exit_ns(episodes, last, start), episodes.events.locate(last)[1]) for last, start in restarts
        ]
    for node in episodes.find_node_ids(finding):
        for time_ns, position in exits:
            exited = episodes.events.add_at(time_ns, position + 0.25, node, DaemonExited("unexpectedly"))
            episodes.add_episode(finding.kind, [episodes.note_onset(exited)])


def _estimate_exit_ns(episodes: FindingEpisodeLinker, last: LogEntry, start: LogEntry) -> int:
    """Return when corosync exited, given the last line of the old process and the first line of the new one."""
    last_ns, start_ns = episodes.events.locate(last)[0], episodes.events.locate(start)[0]
    if uptime_ms := measure_uptime_after_last_line_ms(episodes.history, last, start):
        return last_ns + round(uptime_ms * MS) - 1  # It precedes its effects.
    timeout = episodes.find_token_timeout(start_ns)
    if timeout is not None and timeout.time_ns > last_ns:  # The node was back before the other nodes removed it.
        token_ms = infer_timeouts_ms(episodes.history, len(episodes.events.node_ids))["token"]
        return max(last_ns, timeout.time_ns - token_ms * MS - 1)
    return max(last_ns, start_ns - 1)


def _add_power_off(episodes: FindingEpisodeLinker, last: LogEntry, boot: LogEntry | None) -> DraftEvent:
    """Add the moment at which a node went down: after its last line, and when its peers last heard it."""
    node, (time_ns, position) = episodes.events.node_ids[last.node], episodes.events.locate(last)
    if boot is not None:
        boot_ns = episodes.events.locate(boot)[0]
        time_ns = max(time_ns, find_last_contact_ns(episodes.history, last.node, time_ns, boot_ns))
    return episodes.note_onset(episodes.events.add_at(time_ns, position + 0.25, node, ev.NodePoweredOff()))


def _add_crash(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    last, boot = finding.evidence[:2]
    since_ns, until_ns = episodes.events.locate(last)[0] - SAME_ONSET_NS, episodes.events.locate(boot)[0]
    onsets = select_draft_events_between(episodes.onsets[episodes.events.node_ids[last.node]], since_ns, until_ns)
    if not any(isinstance(onset.body, ev.NodeFenced | ev.NodePoweredOff) for onset in onsets):
        episodes.add_episode(finding.kind, [_add_power_off(episodes, last, boot)])


def _add_power_failure(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    first = min(finding.evidence, key=episodes.events.locate)
    cards = episodes.create_cards(replace(finding, nodes=()), first)
    for last in finding.evidence:
        episodes.add_episode(finding.kind, [*cards, _add_power_off(episodes, last, None)])


# The membership


def _mark_unclean_leavers(episodes: FindingEpisodeLinker, host: HostLog) -> None:
    """Correct the memberships for which the line about missing leave messages isn't in the log."""
    for ring in host.rings:
        if ring.unannounced is None and (gone := find_unclean_leavers(episodes.history, host, ring)):
            for draft in episodes.events.find_stated(ring.entries, MembershipInstalled):
                unannounced = tuple(sorted(map(episodes.events.find_node_id, gone)))
                draft.body = replace(get_membership_event_body(draft), unannounced=unannounced)


def _link_stops_without_leave_message(episodes: FindingEpisodeLinker, host: HostLog) -> None:
    """Link a planned stop to the token timeout and the removal that follow if no leave message arrives.

    This applies only to the memberships in which the diagnosis attributes every departure to a planned stop.
    """
    for ring in host.rings:
        missing = (ring.unannounced or frozenset()) - ring.joined
        if not missing or find_unclean_leavers(episodes.history, host, ring):
            continue
        for membership in episodes.events.find_stated(ring.entries, MembershipInstalled):
            since_ns = membership.time_ns - SHUTDOWN_NS
            for node in sorted(map(episodes.events.find_node_id, missing)):
                stop = episodes.find_onset(node, since_ns, membership.time_ns)
                if stop is not None and isinstance(stop.body, ev.ProblemReported):
                    timeout = episodes.find_token_timeout(membership.time_ns)
                    episodes.add_episode("node_left_in_order", [stop, timeout, membership])


def _add_pause(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    nodes = episodes.find_node_ids(finding)
    if not nodes or not (finding.earlier_ms or finding.evidence[0].template == TOKEN_DELAYED):
        episodes.add_card(finding)  # The log doesn't show when the pause began.
        return
    began_ns = episodes.events.locate(finding.first_entry)[0] - round(finding.earlier_ms * MS)
    onset = episodes.find_onset(nodes[0], began_ns - 2 * SECOND, began_ns + 2 * SECOND)
    episodes.add_episode(finding.kind, [onset or episodes.add_silence(finding, nodes, ev.STALLED)])


def _add_removal(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    """Add the episode of nodes that fell silent or were isolated: the onset, the timeout, and the membership."""
    memberships = episodes.events.find_stated(finding.evidence, MembershipInstalled)
    nodes = episodes.find_node_ids(finding)
    if not memberships and not (nodes and finding.evidence[0].template == TOKEN_DELAYED):
        episodes.add_card(finding)
        return
    logged_ns = episodes.events.locate(finding.first_entry)[0]
    since_ns = logged_ns - round(finding.earlier_ms * MS) - SAME_ONSET_NS
    onsets = {node: episodes.find_onset(node, since_ns, logged_ns) for node in nodes}
    causes = [onset for onset in dict.fromkeys(onsets.values()) if onset is not None]
    unexplained = tuple(node for node, onset in onsets.items() if onset is None)
    if unexplained and (finding.kind == "split" or not _is_superseded_by_split(episodes, finding)):
        causes.append(episodes.add_silence(finding, unexplained, "cut off" if finding.kind == "split" else "gone"))
    timeout = episodes.find_token_timeout(logged_ns) if memberships else None
    for cause in causes:
        episodes.add_episode(finding.kind, [cause, timeout, *memberships])
    if not causes:
        episodes.add_episode(finding.kind, [timeout, *memberships])


def _is_superseded_by_split(episodes: FindingEpisodeLinker, finding: Finding) -> bool:
    superseding = episodes.diagnosis.find_superseding(finding)
    return superseding is not None and superseding.kind == "split"


def _add_unreachable_node(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    time_ns = episodes.events.locate(finding.first_entry)[0]
    since_ns, until_ns = time_ns - SAME_ONSET_NS, time_ns + SAME_ONSET_NS
    nodes = episodes.find_node_ids(finding)
    if not any(select_draft_events_between(episodes.onsets[node], since_ns, until_ns) for node in nodes):
        episodes.add_card(finding)


# pmxcfs


def _add_block(episodes: FindingEpisodeLinker, entry: LogEntry) -> DraftEvent:
    """Add a block of pmxcfs that a capture shows. In the timeline, the capture's own event takes its place."""
    body = ev.ProcessBlocked((PMXCFS,), "")
    return episodes.events.add(entry, episodes.events.node_ids[entry.node], body, inferred=True)


def _add_blocked_pmxcfs(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    if finding.evidence[0].template == PMXCFS_SILENT:
        episodes.add_episode(finding.kind, [_add_block(episodes, finding.evidence[0])])
    else:
        for failure in episodes.events.find_stated(finding.evidence, DfsmModeChanged):
            episodes.add_episode(finding.kind, [failure])
        episodes.add_card(finding)


# High availability


def _add_watchdog_episodes(episodes: FindingEpisodeLinker, host: HostLog) -> None:
    """Add each countdown of a node's watchdog, and the reset in which it ended."""
    node = episodes.events.node_ids[host.name]
    lost_locks = [entry for entry in host.iter_entries(*catalog.HA_STATUS) if entry.values[1] == "lost_agent_lock"]
    steps = episodes.events.find_stated(lost_locks, ev.LrmStateChanged)
    steps += episodes.events.find_stated(host.iter_entries(*catalog.WATCHDOG_ABOUT_TO_EXPIRE), ev.WatchdogWarned)
    for reset in find_watchdog_resets(host):
        steps += episodes.events.find_stated(reset.entries, ev.WatchdogExpired)
        if not (fenced := episodes.events.find_stated(reset.entries, ev.NodeFenced)):
            logged_ns, position = episodes.events.locate(reset.entries[0])
            fenced = [episodes.events.add_at(logged_ns + reset.delay_ns, position + 0.25, node, ev.NodeFenced())]
        steps.append(episodes.note_onset(fenced[0]))
        if (block := find_blocked_pmxcfs_evidence(host, reset.time_ns)) is not None:
            steps.append(_add_block(episodes, block))
    countdowns: list[list[DraftEvent]] = []
    for step in sorted(steps, key=BY_ORDER):
        if not countdowns or not _continues_countdown(countdowns[-1], step):
            countdowns.append([])
        countdowns[-1].append(step)
    for countdown in countdowns:
        episodes.add_episode("fenced_by_watchdog", countdown)


def _add_lock_takeover(episodes: FindingEpisodeLinker, finding: Finding) -> None:
    """Add the expiry of a failed node's HA lock, and the failure if nothing else shows it."""
    name = finding.nodes[0]
    node = episodes.events.find_node_id(name)
    logged_ns = episodes.events.locate(finding.first_entry)[0]
    if finding.earlier_ms and episodes.find_onset(node, logged_ns - SAME_INCIDENT_S * SECOND, logged_ns) is None:
        episodes.add_episode(finding.kind, [episodes.add_silence(finding, (node,), "gone")])
    for entry in episodes.history.iter_entries(*catalog.HA_TOOK_OVER):
        if entry.values[0] == name and not was_shutdown_planned(episodes.history, name, entry.time_ns):
            body = LockExpired(f"priv/lock/ha_agent_{name}_lock", ev.UNKNOWN)
            expired = episodes.events.add(entry, episodes.events.node_ids[entry.node], body, inferred=True)
            onset = episodes.find_onset(node, expired.time_ns - SAME_INCIDENT_S * SECOND, expired.time_ns)
            episodes.add_episode(finding.kind, [onset, expired])


def _add_guest_outages(episodes: FindingEpisodeLinker) -> None:
    """Add the ends of each guest outage that no line states, which are the times that the report uses."""
    events = episodes.events
    for outage in find_guest_outages(episodes.history):
        node = events.find_node_id(outage.original_node)
        stops = events.find_stated(outage.evidence, ev.GuestStopped)
        onset = episodes.find_onset(node, outage.since_ns - SAME_ONSET_NS, outage.since_ns + SAME_ONSET_NS)
        if not stops and node != ev.UNKNOWN and outage.since_ns != NO_TIME:
            reason = {OutageCause.CRASHED: "crashed", OutageCause.MOVED: "moved"}.get(outage.cause, "host")
            time_ns, position = (outage.since_ns, 0) if onset is None else onset.order
            events.add_at(time_ns, position + 0.1, node, ev.GuestStopped(outage.guest, reason)).cause = onset
        for change in events.find_stated(outage.evidence, ev.HaStateChanged):
            if isinstance(change.body, ev.HaStateChanged) and change.body.new == "recovery":
                takeovers = select_draft_events_between(
                    episodes.by_kind["node_fenced"], outage.since_ns, change.time_ns
                )
                locks = [draft for draft in takeovers if isinstance(draft.body, LockExpired)]
                change.cause = locks[-1] if locks else onset
        target = events.find_node_id(outage.node)
        is_start_logged = bool(events.find_stated(outage.evidence, ev.GuestStarted))
        if outage.until_ns != NO_TIME and target != ev.UNKNOWN and not is_start_logged:
            events.add_at(outage.until_ns, len(events.drafts), target, ev.GuestStarted(outage.guest))


def _add_missing_recoveries(episodes: FindingEpisodeLinker) -> None:
    """Add the boots and repairs that aren't logged, but that must have happened before a node rejoined."""
    offline: set[int] = set()
    hung_nics: defaultdict[int, set[str]] = defaultdict(set)
    for draft in sorted(episodes.events.drafts, key=BY_ORDER):
        body, recovered = draft.body, list[int]()
        if isinstance(body, ev.NodeFenced | ev.NodePoweredOff):
            offline.add(draft.node)
            hung_nics.pop(draft.node, None)
        elif isinstance(body, ev.NodeBooted):
            offline.discard(draft.node)
            hung_nics.pop(draft.node, None)
        elif isinstance(body, ev.NicChanged):
            hung_nics[draft.node].discard(body.interface)
            if body.change == "hung":
                hung_nics[draft.node].add(body.interface)
        elif isinstance(body, ev.ProcessStarted) and draft.node in offline:
            recovered = [draft.node]
        elif isinstance(body, MembershipInstalled) and body.joined and len(body.members) > 1:
            recovered = [*dict.fromkeys((draft.node, *body.joined))]
        for node in recovered:
            for recovery in _iter_recoveries(node in offline, hung_nics.pop(node, set())):
                episodes.events.add_at(draft.time_ns, draft.position - 0.5, node, recovery)
            offline.discard(node)


def _iter_recoveries(is_offline: bool, hung_nics: set[str]) -> Iterator[ev.Body]:
    if is_offline:
        yield ev.NodeBooted()
    yield from (ev.NicChanged(interface, "up") for interface in sorted(hung_nics))


def _continues_countdown(episode: list[DraftEvent], step: DraftEvent) -> bool:
    """Return whether a watchdog event is a later stage of the countdown in an episode."""
    stages = [ev.ProcessBlocked, ev.LrmStateChanged, ev.WatchdogWarned, ev.WatchdogExpired, ev.NodeFenced]
    is_later_stage = stages.index(type(step.body)) >= stages.index(type(episode[-1].body))
    is_daemon_death = isinstance(step.body, ev.WatchdogExpired) and not step.body.silent_s
    return is_later_stage and not is_daemon_death and step.time_ns - episode[0].time_ns <= WATCHDOG_EPISODE_NS

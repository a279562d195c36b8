"""The events about guests in the timeline of a log: their outages, their failed starts, and the error state."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.corosync.effects import DaemonExited
from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.time_windows import HA_LOCK_S, HA_ROUND_S, INCIDENT_S, REACTION_S, WATCHDOG_S
from totemviz.diagnosis.incident.timeline_episodes import (
    BY_ORDER,
    EpisodeBuilder,
    select_draft_events_between,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.pmxcfs.effects import LockExpired
from totemviz.replay.logs import NO_TIME
from totemviz.replay.logs.events_from_lines import DraftEvent, LogEvents
from totemviz.replay.logs.guest_outage_types import GuestOutage, OutageCause
from totemviz.replay.logs.guest_outages import (
    LRM_INTERVAL_NS,
    find_awaited_takeover,
    find_guest_outages,
    find_last_placements,
)
from totemviz.replay.logs.node_history import LogHistory
from totemviz.state.cluster_data import MIGHT_RUN_TWICE_FINDING, START_FAILED_FINDING
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import SECOND

_EARLIEST_RECOVERY_NS = (HA_LOCK_S - WATCHDOG_S - HA_ROUND_S) * SECOND
"""The time from a watchdog reset until the HA lock of the node can expire."""


def add_guest_failure(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the cards for a `guest_failed` finding, unless it is only about failed starts, which have their own cards."""
    if (
        finding.is_current
        or finding.evidence[0].template not in catalog.GUEST_NOT_STARTED
        or finding.case == "in_error"
    ):
        episodes.add_card(finding)


def add_guest_events(episodes: EpisodeBuilder) -> None:
    """Add the outages and the failed starts of guests, and link the steps of each guest.

    Call this after the failures and the boots of the nodes have been added.
    """
    _add_guest_outages(episodes)
    _add_undated_recoveries(episodes)
    _add_double_starts(episodes)
    _add_guests_of_silent_nodes(episodes)
    _add_possible_recoveries(episodes.events)
    _link_failed_starts(episodes.events)


def _add_guest_outages(episodes: EpisodeBuilder) -> None:
    """Add the start and the end of each guest outage if no line states them, at the times that the report uses."""
    events = episodes.events
    boots = sorted((draft for draft in events.drafts if isinstance(draft.body, ev.NodeBooted)), key=BY_ORDER)
    recoveries = sorted((each for each in events.drafts if _ends_fencing(each.body)), key=BY_ORDER)
    for outage in find_guest_outages(episodes.history):
        node = events.find_node_id(outage.original_node)
        stops = events.find_stated(outage.evidence, ev.GuestStopped)
        latest_ns = outage.since_ns + (REACTION_S * SECOND if outage.is_start_certain else episodes.change_ns)
        onset = episodes.find_onset(node, outage.since_ns - episodes.change_ns, latest_ns)
        if onset is None and not outage.is_start_certain:  # The report only gives the earliest possible start.
            onset = episodes.find_onset(node, outage.since_ns, outage.evidence[0].time_ns)
            onset = onset or _find_later_onset(episodes, outage, node)
        onset = _find_power_off_after_exit(episodes, outage, node) or onset
        if onset is not None and isinstance(onset.body, DaemonExited) and onset.body.undated_ns:
            onset = None  # It has the time of the restart, which can be long after the failure.
        if outage.cause is OutageCause.CRASHED:
            kills = select_draft_events_between(
                episodes.by_kind["guest_killed"],
                outage.since_ns - episodes.change_ns,
                outage.since_ns + LRM_INTERVAL_NS,
            )
            onset = next((kill for kill in kills if _get_guest(kill.body) == outage.guest), None)
        if not stops and node != ev.UNKNOWN and outage.since_ns != NO_TIME:
            reason = {OutageCause.CRASHED: "crashed", OutageCause.MOVED: "moved"}.get(outage.cause, "host")
            is_undated = onset is None or getattr(onset.body, "is_undated", isinstance(onset.body, ev.NodeSilent))
            if reason == "host" and not outage.is_start_certain and (is_undated or outage.cause is OutageCause.FENCED):
                reason = "unreachable"
            time_ns, position = (outage.since_ns, 0) if onset is None else onset.order
            is_late = reason == "crashed" and onset is None  # The first sign is that HA starts the guest again.
            time_ns = outage.evidence[0].time_ns if is_late else time_ns
            events.add_at(time_ns, position + 0.1, node, ev.GuestStopped(outage.guest, reason, is_late)).cause = onset
        _link_recoveries(episodes, outage, recoveries, onset)
        starts = events.find_stated(outage.evidence, ev.GuestStarted) or _add_assignment(events, outage)
        for start in starts if outage.cause is OutageCause.NODE else ():
            start.cause = _find_cause_of_restart(events, outage, start, boots)


def _ends_fencing(body: ev.Body) -> bool:
    """Return whether HA considers a node fenced, or begins to recover a guest."""
    return isinstance(body, ev.HaStateChanged) and (
        body.new == "recovery" or (body.old, body.new) == ("fence", "unknown")
    )


def _add_assignment(events: LogEvents, outage: GuestOutage) -> list[DraftEvent]:
    """End an outage whose end only the HA master has logged. Return the inferred start, if its node is known."""
    if outage.until_ns == NO_TIME:
        return []
    place = outage.until_ns, len(events.drafts)
    if (target := events.find_node_id(outage.node)) != ev.UNKNOWN:
        return [events.add_at(*place, target, ev.GuestStarted(outage.guest))]
    events.add_at(*place, ev.WORLD, ev.GuestStopped(outage.guest, "recoverable"))
    return []


def _add_undated_recoveries(episodes: EpisodeBuilder) -> None:
    """Add the assignment of each recovered guest to its new node, if the logs show neither the outage nor the start."""
    events = episodes.events
    recoveries = sorted((each for each in events.drafts if _ends_fencing(each.body)), key=BY_ORDER)
    shown = {outage.guest for outage in find_guest_outages(events.history)}
    shown |= {line.values[0] for line in events.history.iter_entries(*catalog.GUEST_STARTED)}
    shown |= {_get_guest(failure.body) for failure in _iter_failed_starts(events)}
    for line in events.history.iter_entries(*catalog.GUEST_RECOVERED):
        if line.values[0] not in shown:
            time_ns, target = events.locate(line)[0], events.find_node_id(line.values[2])
            events.add_at(time_ns, len(events.drafts), target, ev.GuestStarted(line.values[0]))
            for change in select_draft_events_between(recoveries, time_ns - SECOND, time_ns):
                if isinstance(change.body, ev.HaStateChanged) and change.body.name == line.values[0]:
                    change.cause = _find_takeover(episodes, line.values[1], time_ns - SECOND, change) or change.cause


def _find_takeover(episodes: EpisodeBuilder, node: str, since_ns: int, effect: DraftEvent) -> DraftEvent | None:
    """Return the last takeover of a node's HA lock between `since_ns` and the event `effect`, or None."""
    path = f"priv/lock/ha_agent_{node}_lock"
    takeovers = reversed(select_draft_events_between(episodes.by_kind["node_fenced"], since_ns, effect.time_ns))
    return next((each for each in takeovers if isinstance(each.body, LockExpired) and each.body.path == path), None)


def _link_recoveries(
    episodes: EpisodeBuilder, outage: GuestOutage, recoveries: list[DraftEvent], onset: DraftEvent | None
) -> None:
    """Attribute the recovery of a guest to the takeover of its node's HA lock, or else to the node's failure."""
    times_ns = [episodes.events.locate(entry)[0] for entry in outage.evidence]
    for change in select_draft_events_between(recoveries, min(times_ns) - SECOND, max(times_ns)):
        if isinstance(change.body, ev.HaStateChanged) and change.body.name in (outage.guest, outage.original_node):
            takeover = _find_takeover(episodes, outage.original_node, outage.since_ns, change)
            change.cause = takeover or change.cause or onset


def _add_double_starts(episodes: EpisodeBuilder) -> None:
    """Add a warning card for each guest that was started while its old node might still have been running."""
    events = episodes.events
    for finding in episodes.diagnosis.findings:
        if finding.kind != "guests_off" or finding.case not in ("ran_twice", "not_reset"):
            continue
        for start in events.find_stated(finding.evidence, ev.GuestStarted):
            guest = _get_guest(start.body)
            text = "{guest} might be running on two nodes, because the logs don't show that it stopped"
            body = ev.ProblemReported(
                MIGHT_RUN_TWICE_FINDING, "{guest}", "might run twice", lane="guest", guest=guest, description=text
            )
            events.add_at(start.time_ns, start.position + 0.25, ev.WORLD, body).cause = start.cause


def _find_power_off_after_exit(episodes: EpisodeBuilder, outage: GuestOutage, node: int) -> DraftEvent | None:
    """Return when a guest's host went down, if corosync had exited before. Guests keep running without corosync."""
    period_ns = outage.since_ns - episodes.change_ns, outage.evidence[-1].time_ns
    match select_draft_events_between(episodes.onsets[node], *period_ns):
        case [DraftEvent(body=DaemonExited()), DraftEvent(body=ev.NodePoweredOff()) as power_off, *_]:
            return power_off
    return None


def _find_later_onset(episodes: EpisodeBuilder, outage: GuestOutage, node: int) -> DraftEvent | None:
    """Return the event that removed a guest's node from the membership after HA reported it missing, or None.

    If only pmxcfs fails, HA reports the node missing, but its guests keep running.
    """
    later = (onset for onset in episodes.onsets[node] if onset.time_ns >= outage.evidence[0].time_ns)
    return next((onset for onset in later if outage.until_ns == NO_TIME or onset.time_ns <= outage.until_ns), None)


def _find_cause_of_restart(
    events: LogEvents, outage: GuestOutage, start: DraftEvent, boots: list[DraftEvent]
) -> DraftEvent | None:
    """Return the last thing that a guest needed to start on its own node again: a new HA master, or the node's boot."""
    takeover = find_awaited_takeover(events.history, outage)
    if takeover is not None and (elections := events.find_stated([takeover], ev.HaStateChanged)):
        return elections[0]
    during = select_draft_events_between(boots, outage.since_ns, start.time_ns)
    return next((boot for boot in reversed(during) if boot.node == start.node), None)


def _add_guests_of_silent_nodes(episodes: EpisodeBuilder) -> None:
    """Mark a guest as possibly down if the logs end before its silent node returns or HA reacts."""
    history, events = episodes.history, episodes.events
    if not any(history.iter_entries(*catalog.GUEST_STATE, *catalog.HA_NODE_STATE)):
        return  # Without the HA master's log, a guest might have moved unnoticed.
    for name, line in find_last_placements(history):
        guest, node, host = line.values[0], events.find_node_id(name), history.find_host(name)
        onset = episodes.onsets[node][-1] if episodes.onsets[node] else None
        if onset is None or onset.time_ns <= line.time_ns or not _is_final_silence(events, onset, node):
            continue
        is_alive = host is not None and host.entries[-1].time_ns > onset.time_ns + REACTION_S * SECOND
        is_shown = any(each.guest == guest and each.until_ns == NO_TIME for each in find_guest_outages(history))
        if not (is_alive or is_shown):
            events.add_at(
                onset.time_ns, onset.position + 0.1, node, ev.GuestStopped(guest, "unreachable")
            ).cause = onset


def _is_final_silence(events: LogEvents, onset: DraftEvent, node: int) -> bool:
    """Return whether an event is an unexplained silence after which a node doesn't join a membership again."""
    if not isinstance(onset.body, ev.NodeSilent) or onset.body.silence_kind != "gone":
        return False
    later = (draft.body for draft in events.drafts if draft.order > onset.order)
    return not any(isinstance(body, MembershipInstalled) and node in body.joined for body in later)


def _add_possible_recoveries(events: LogEvents) -> None:
    """Stop claiming that a guest is down once HA might have recovered it, if no log shows what became of the guest."""
    outages = find_guest_outages(events.history)
    drafts = sorted(events.drafts, key=BY_ORDER)
    ongoing = (outage for outage in outages if outage.until_ns == NO_TIME)
    unreported = {each.guest: each for each in ongoing if each.is_unreported or each.cause is OutageCause.NODE}
    for guest, outage in unreported.items():
        time_ns, node = outage.since_ns + _EARLIEST_RECOVERY_NS, events.find_node_id(outage.original_node)
        if node != ev.UNKNOWN and time_ns < drafts[-1].time_ns and not _would_show_start(events.history, outage):
            events.add_at(time_ns, len(events.drafts), node, ev.GuestStopped(guest, "recoverable"))
    running: dict[str, int] = {}
    for draft in drafts:
        if isinstance(draft.body, ev.GuestStarted):
            running[draft.body.guest] = draft.node
        elif isinstance(draft.body, ev.GuestStopped):
            running.pop(draft.body.guest, None)
        elif isinstance(draft.body, ev.NodeFenced | ev.NodePoweredOff):
            time_ns = draft.time_ns + _EARLIEST_RECOVERY_NS
            for guest in [guest for guest, node in running.items() if node == draft.node]:
                del running[guest]
                is_followed = any(each.guest == guest and each.evidence[-1].time_ns > draft.time_ns for each in outages)
                if not (is_followed or guest in unreported) and time_ns < drafts[-1].time_ns:
                    events.add_at(time_ns, draft.position, draft.node, ev.GuestStopped(guest, "recoverable"))


def _would_show_start(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether the logs include every possible HA master and, if the guest's node came back, that node's LRM."""
    crm_nodes = {host.name for host in history.hosts if any(line.process == "pve-ha-crm" for line in host.entries)}
    host = history.find_host(outage.original_node)
    if host is None or not history.ids or not history.resolve_names(history.ids) <= crm_nodes:
        return False
    has_lrm = any(line.process == "pve-ha-lrm" for line in host.entries.iter_since(outage.since_ns))
    return has_lrm or history.find_rejoin(host.name, outage.since_ns) is None


def _link_failed_starts(events: LogEvents) -> None:
    """Add a card for each node on which a guest failed to start, and link it to the guest's previous and next step."""
    steps = [draft for draft in events.drafts if _get_guest(draft.body)]
    previous: dict[str, DraftEvent] = {}
    for step in sorted((*steps, *_iter_failed_starts(events)), key=BY_ORDER):
        guest = _get_guest(step.body)
        before = previous.pop(guest, None)
        if before is not None and step.time_ns - before.time_ns > INCIDENT_S * SECOND:
            before = None
        follows_failed_start = before is not None and _is_finding(before, START_FAILED_FINDING)
        if isinstance(step.body, ev.GuestStarted):
            step.cause = before if follows_failed_start else step.cause
            continue
        if (
            before is not None
            and follows_failed_start
            and _is_finding(step, START_FAILED_FINDING)
            and step.node == before.node
        ):
            previous[guest] = before  # The LRM tried again, or the master reports the same failure.
            continue
        if _is_finding(step, START_FAILED_FINDING):
            events.drafts.append(step)
        if _is_finding(step, START_FAILED_FINDING, "guest_failed"):
            step.cause = before or step.cause
        if not _is_finding(step, "guest_failed", "guest_hangs"):  # Only an admin's action ends these.
            previous[guest] = step


def _iter_failed_starts(events: LogEvents) -> Iterator[DraftEvent]:
    """Yield an event for each line of an LRM or the HA master about a failed start. It isn't in `events` yet.

    The master reports a failure only after the LRM has given up, so the time of that line is only a limit.
    """
    for entry in events.history.iter_entries(*catalog.GUEST_NOT_STARTED, *catalog.GUEST_START_FAILED_ON_NODE):
        is_own = entry.template in catalog.GUEST_NOT_STARTED
        node = events.node_ids[entry.node] if is_own else events.find_node_id(entry.values[1])
        summary = "fails on {node}" if node != ev.UNKNOWN else "fails"
        guest = entry.values[0].partition(" ")[0]
        body = ev.ProblemReported(
            START_FAILED_FINDING, "start of {guest}", summary, "guest", guest=guest, might_be_older=not is_own
        )
        time_ns, position = events.locate(entry)
        yield DraftEvent(time_ns, position - 0.25, ev.WORLD if node == ev.UNKNOWN else node, body, inferred=not is_own)


def _get_guest(body: ev.Body) -> str:
    """Return the service ID of the guest for which an event is a step, or "" for any other event."""
    if isinstance(body, ev.GuestStarted | ev.GuestStopped | ev.ProblemReported):
        return body.guest
    return body.name if isinstance(body, ev.HaStateChanged) and body.new == "recovery" else ""


def _is_finding(draft: DraftEvent, *kinds: str) -> bool:
    return isinstance(draft.body, ev.ProblemReported) and draft.body.finding in kinds

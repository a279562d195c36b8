"""The events about HA in the timeline of a log: watchdog countdowns, resets, and expired HA locks."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.finding_graph import is_reset_by_pause
from totemviz.diagnosis.incident.rules.ha import (
    find_blocked_pmxcfs_evidence,
    was_shutdown_planned,
)
from totemviz.diagnosis.incident.time_windows import (
    DAY_S,
    HA_LOCK_S,
    HA_OVERDUE_S,
    HA_ROUND_S,
    INCIDENT_S,
    REACTION_S,
    get_failure_detection_s,
)
from totemviz.diagnosis.incident.timeline_episodes import (
    BY_ORDER,
    COUNTDOWN_STAGES,
    EpisodeBuilder,
    select_draft_events_between,
)
from totemviz.diagnosis.incident.unexplained_lines import find_unexplained_slow_loops, might_be_clock_jump
from totemviz.logcatalog.matcher import PMXCFS, catalog
from totemviz.pmxcfs.effects import LockExpired
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.events_from_lines import DraftEvent
from totemviz.replay.logs.node_history import HostLog, TimeRelativeToEntry, parse_number
from totemviz.replay.logs.time_index import TimeIndexedList
from totemviz.replay.logs.watchdog_resets import (
    find_watchdog_resets,
    is_reset_confirmed,
)
from totemviz.state.cluster_data import CLOCK_JUMPED_FINDING, POSSIBLE_CLOCK_JUMP_FINDING, UNCORRECTED_JUMP_FINDING
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

_WATCHDOG_KINDS = ("fenced_by_watchdog", "watchdog_warning")
_RENEWALS_STOPPED = ev.ProblemReported(
    "renewals_stopped", "{node} HA lock", "not renewed", "watchdog", description="{node} stops renewing its HA lock"
)
_MAYBE_FENCED = ev.ProblemReported(
    "maybe_fenced", "{node}", "might be fenced", description="{node} might have been fenced", might_be_older=True
)
_CLOCK_JUMPED = ev.ProblemReported(
    CLOCK_JUMPED_FINDING,
    "{node} clock",
    "probably jumps",
    "host",
    description="the clock on {node} probably jumps forward",
)
_UNCORRECTED_JUMP = replace(_CLOCK_JUMPED, finding=UNCORRECTED_JUMP_FINDING)
_MUX_EXITED = ev.ProblemReported(
    "mux_exited", "{node} watchdog-mux", "exits", "watchdog", description="watchdog-mux on {node} has exited"
)
_HA_DAEMON_DIED = ev.ProblemReported(
    "ha_daemon_died", "{node} HA daemon", "exits", "watchdog", description="an HA daemon on {node} exited unexpectedly"
)


def add_watchdog_episodes(episodes: EpisodeBuilder, host: HostLog) -> None:
    """Add each countdown of a node's watchdog, and the reset in which it ended."""
    node = episodes.events.node_ids.get(host.name, ev.WORLD)
    lost_locks = [entry for entry in host.iter_entries(*catalog.HA_STATUS) if entry.values[1] == "lost_agent_lock"]
    steps = episodes.events.find_stated(lost_locks, ev.LrmStateChanged)
    steps += episodes.events.find_stated(host.iter_entries(*catalog.WATCHDOG_ABOUT_TO_EXPIRE), ev.WatchdogWarned)
    for reset in find_watchdog_resets(host):
        steps += episodes.events.find_stated(reset.entries, ev.WatchdogExpired)
        if not (fenced := episodes.events.find_stated(reset.entries, ev.NodeFenced)):
            logged_ns, position = episodes.events.locate(reset.entries[0])
            body = ev.NodeFenced(is_assumed=not is_reset_confirmed(episodes.history, host, reset))
            fenced = [episodes.events.add_at(logged_ns + reset.delay_ns, position + 0.25, node, body)]
        steps.append(episodes.note_onset(fenced[0]))
        if (block := find_blocked_pmxcfs_evidence(host, reset.time_ns)) is not None:
            steps.append(add_pmxcfs_block(episodes, block))
    findings = TimeIndexedList(
        finding
        for finding in episodes.diagnosis.events
        if finding.kind in _WATCHDOG_KINDS and finding.writer == host.name
    )
    countdowns: list[list[DraftEvent]] = []
    for step in sorted(steps, key=BY_ORDER):
        is_due = countdowns and isinstance(countdowns[-1][-1].body, ev.WatchdogExpired)
        if is_due and isinstance(step.body, ev.LrmStateChanged):
            continue  # A lock that is lost after the expiry isn't the cause of the reset.
        if not countdowns or not _continues_countdown(host, countdowns[-1], step):
            countdowns.append([])
        countdowns[-1].append(step)
    for countdown in countdowns:
        first = countdown[0]
        if isinstance(first.body, ev.WatchdogExpired) and not first.body.silent_s:
            countdown.insert(0, episodes.events.add_at(first.time_ns, first.position - 0.25, node, _HA_DAEMON_DIED))
        during = findings.find_possibly_within(first.time_ns, 0, (countdown[-1].time_ns - first.time_ns) / SECOND)
        if any(each.case == "clock_jumped" and not episodes.diagnosis.graph.find_causes(each) for each in during):
            jump = _CLOCK_JUMPED if host.name in episodes.history.logs.ahead_ns else _UNCORRECTED_JUMP
            for expiry in (step for step in countdown if isinstance(step.body, ev.WatchdogExpired)):
                expiry.cause = episodes.events.add_at(expiry.time_ns, expiry.position - 0.25, node, jump)
        _add_countdown(episodes, host, countdown, during)


def _add_countdown(
    episodes: EpisodeBuilder, host: HostLog, steps: list[DraftEvent], findings: Sequence[Finding]
) -> None:
    """Add the episode of a countdown. A lock that was lost too late to have started it can have a cause of its own."""
    first, graph = steps[0], episodes.diagnosis.graph
    # A lost lock or a repeated warning has no finding of its own, but has the same causes as a reset.
    line = host.entries.find_first_since(first.time_ns) or host.entries[-1]
    update = TimeRelativeToEntry(line, 1000.0 * getattr(first.body, "silent_s", HA_OVERDUE_S))
    kind = "watchdog_warning" if isinstance(first.body, ev.WatchdogWarned) else "fenced_by_watchdog"
    stand_in = Finding((host.name,), [line], values={"last_update": update}, kind=kind)
    resets = [each for each in findings if any(is_reset_by_pause(each, cause) for cause in graph.find_causes(each))]
    if resets and steps[1:]:  # A pause reset the node before the countdown could end.
        episodes.add_episode(resets[0], steps[-1:])
        steps, findings = steps[:-1], [each for each in findings if each not in resets]
    if findings and _is_lock_lost_late(steps) and findings[0].case != "clock_jumped":
        missed_ns = _get_missed_update_ns(steps[1])
        if host.select(*catalog.HA_STATUS).find_last_before(missed_ns):
            episodes.events.add_at(missed_ns, steps[1].position, first.node, ev.WatchdogChanged("unknown"))
        if (cause := graph.find_direct_cause(findings[0])) is None or cause.kind != "quorum_lost":
            episodes.add_episode(stand_in, [first])
            steps = steps[1:]
    for finding in findings or [stand_in]:
        if isinstance(closed := finding.values.get("mux_exited_at"), LogEntry):
            steps[-1].cause = episodes.events.add(closed, first.node, _MUX_EXITED, inferred=True)
            episodes.events.add(closed, first.node, ev.WatchdogChanged("unknown"), inferred=True)
        episodes.add_episode(finding, steps)


def _is_lock_lost_late(steps: list[DraftEvent]) -> bool:
    """Return whether the updates of a watchdog had stopped more than a round before the LRM lost its lock."""
    has_both = isinstance(steps[0].body, ev.LrmStateChanged) and any(map(_is_timed_stage, steps[1:2]))
    return has_both and steps[0].time_ns - _get_missed_update_ns(steps[1]) > HA_ROUND_S * SECOND


def _is_timed_stage(draft: DraftEvent) -> bool:
    """Return whether an event is a warning or an expiry that shows when the watchdog was last updated."""
    return isinstance(draft.body, ev.WatchdogWarned | ev.WatchdogExpired) and bool(draft.body.silent_s)


def _get_missed_update_ns(stage: DraftEvent) -> int:
    assert isinstance(stage.body, ev.WatchdogWarned | ev.WatchdogExpired)
    return stage.time_ns - round((stage.body.silent_s - HA_ROUND_S) * SECOND)


def mark_late_causes_of_countdowns(episodes: EpisodeBuilder) -> None:
    """Mark each root cause as possibly older if it was logged after a watchdog's updates had stopped."""
    for stage in filter(_is_timed_stage, episodes.events.drafts):
        root = stage
        while root.cause is not None and root.cause.order < root.order:
            root = root.cause
        is_late = root.time_ns > _get_missed_update_ns(stage) + REACTION_S * SECOND
        is_first = (
            stage.cause is not None
            and not _is_timed_stage(stage.cause)
            and root.body not in (_CLOCK_JUMPED, _UNCORRECTED_JUMP)
        )
        # A resync can prolong an earlier outage, so its late start needs no explanation.
        is_resync = getattr(root.body, "finding", "") in ("pmxcfs_blocked", "resync_delayed")
        if is_late and is_first and not is_resync and isinstance(root.body, ev.ProblemReported | ev.NodeSilent):
            root.body = replace(root.body, might_be_older=True)


def add_lock_takeover(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the expiry of a failed node's HA lock, and the failure if nothing else shows it."""
    name = finding.nodes[0]
    node = episodes.events.find_node_id(name)
    logged_ns = episodes.events.locate(finding.first_entry)[0]
    # If only pmxcfs fails, HA misses the node long before the other nodes do.
    period_ns = logged_ns - INCIDENT_S * SECOND, logged_ns + HA_LOCK_S * SECOND
    onsets = select_draft_events_between(episodes.onsets[node], *period_ns)
    cause, steps = episodes.diagnosis.graph.find_direct_cause(finding), []
    if finding.earlier_ms and not (onsets or episodes.find_departure(node, *period_ns)):
        logs = (host.select(*catalog.HA_NODE_STATE) for host in episodes.history.hosts)
        changes = (line for log in logs for line in log.find_within(logged_ns, finding.earlier_ms / 1000, 0))
        misses = TimeIndexedList(entry for entry in changes if entry.values[:3] == (name, "online", "unknown"))
        first = misses.find_last_before(logged_ns) or finding.first_entry
        silence = episodes.add_silence(replace(finding, evidence=[first], earlier_ms=0), (node,), "missed")
        silence.cause = _find_lost_contact(episodes, silence) if cause is None else None
        steps.append(silence)
    if isinstance(takeover := finding.values.get("confirmed_at"), LogEntry):
        steps.append(_add_lock_expiry(episodes, takeover))
        if cause is not None and episodes.diagnosis.graph.find_direct_cause(cause) is None:
            _add_end_of_renewals(episodes, cause)
    episodes.add_episode(finding, steps)


def _add_end_of_renewals(episodes: EpisodeBuilder, cause: Finding) -> None:
    """If the cause of an expired lock is an unexplained countdown, add the moment at which that began."""
    stages = episodes.by_finding.get(cause, []) if cause.case != "clock_jumped" else []
    for stage in filter(_is_timed_stage, stages[:1]):
        place = _get_missed_update_ns(stage), stage.position, stage.node
        episodes.add_episode(cause, [episodes.events.add_at(*place, _RENEWALS_STOPPED), stage])
        episodes.events.add_at(*place, ev.WatchdogChanged("unknown"))


def _find_lost_contact(episodes: EpisodeBuilder, miss: DraftEvent) -> DraftEvent | None:
    """Return the loss of the last link to a node shortly before the HA master missed it, unless a link came back."""
    since_ns = miss.time_ns - round((get_failure_detection_s(episodes.history) + HA_ROUND_S) * SECOND)
    for draft in reversed(select_draft_events_between(episodes.link_changes, since_ns, miss.time_ns - 1)):
        body = draft.body
        if isinstance(body, ev.LinkChanged) and body.target == miss.node:
            return draft if body.cut else None
    return None


def add_takeovers_after_clean_stops(episodes: EpisodeBuilder, master: HostLog) -> None:
    """Add the expiry of each HA lock that a node kept when it left cleanly, as it does if only corosync is stopped."""
    for entry in master.select(*catalog.HA_TOOK_OVER):
        name, host = entry.values[0], episodes.history.find_host(entry.values[0])
        node, since_ns = episodes.events.find_node_id(name), entry.time_ns - INCIDENT_S * SECOND
        left = episodes.find_departure(node, since_ns, entry.time_ns)
        is_released = host and host.select(*catalog.WATCHDOG_CLOSED).has_any_within(entry.time_ns, INCIDENT_S, 0)
        has_waited = left and entry.time_ns - left.time_ns >= (HA_LOCK_S - HA_OVERDUE_S) * SECOND
        if left and has_waited and not is_released and was_shutdown_planned(episodes.history, name, entry.time_ns):
            expired = _add_lock_expiry(episodes, entry)
            stand_in = Finding((name,), [entry], "", {"confirmed_at": entry}, (entry.time_ns - left.time_ns) / MS)
            episodes.add_episode(replace(stand_in, kind="node_fenced", caused_by=("node_left_in_order",)), [expired])
            if host is None and node != ev.UNKNOWN:  # A node that keeps its lock also keeps its watchdog armed.
                episodes.events.add_at(expired.time_ns, expired.position - 0.25, node, _MAYBE_FENCED)


def _add_lock_expiry(episodes: EpisodeBuilder, takeover: LogEntry) -> DraftEvent:
    body = LockExpired(f"priv/lock/ha_agent_{takeover.values[0]}_lock", ev.UNKNOWN)
    return episodes.events.add(takeover, episodes.events.node_ids[takeover.node], body, inferred=True)


def _continues_countdown(host: HostLog, episode: list[DraftEvent], step: DraftEvent) -> bool:
    """Return whether a watchdog event is a later stage of the countdown in an episode."""
    stages = [ev.ProcessBlocked, *COUNTDOWN_STAGES]
    is_later_stage = stages.index(type(step.body)) >= stages.index(type(episode[-1].body))
    is_daemon_death = isinstance(step.body, ev.WatchdogExpired) and not step.body.silent_s
    since = host.select(*catalog.HA_STATUS).find_within(step.time_ns, (step.time_ns - episode[-1].time_ns) / SECOND, 0)
    is_over = isinstance(episode[-1].body, ev.LrmStateChanged) and (
        isinstance(step.body, ev.LrmStateChanged) or any(line.values[0] == "lost_agent_lock" for line in since)
    )
    is_in_time = step.time_ns - episode[0].time_ns <= HA_LOCK_S * SECOND
    return is_later_stage and is_in_time and not (is_daemon_death or is_over)


def add_missed_reset(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the card for a watchdog that didn't reset its node, directly after the expiry."""
    for expiry in episodes.events.find_stated(finding.evidence, ev.WatchdogExpired)[-1:]:
        for card in episodes.create_cards(finding):
            card.time_ns, card.position, card.cause = expiry.time_ns, expiry.position + 0.25, expiry


def add_pmxcfs_block(episodes: EpisodeBuilder, entry: LogEntry) -> DraftEvent:
    """Add a block of pmxcfs that a capture shows. In the timeline, the capture's own event takes its place."""
    body = ev.ProcessBlocked((PMXCFS,), "")
    return episodes.events.add(entry, episodes.events.node_ids[entry.node], body, inferred=True)


def add_slow_loops(episodes: EpisodeBuilder) -> None:
    """Add a card for each slow loop of an HA daemon that no finding explains."""
    for line in find_unexplained_slow_loops(episodes.history, episodes.diagnosis.events):
        duration = f"{duration_s} s" if (duration_s := round(parse_number(line.values[0]))) else "too long"
        text = f"a loop of an HA daemon on {{node}} took {duration}, so it was blocked or the clock jumped"
        card = "ha_loop_slow", "{node} HA loop", "took too long"
        if might_be_clock_jump(episodes.history, line):
            card = POSSIBLE_CLOCK_JUMP_FINDING, "{node} clock", "might have jumped"
        body = ev.ProblemReported(*card, "watchdog", description=text)
        episodes.events.add(line, episodes.events.node_ids.get(line.node, ev.WORLD), body)
        if (host := episodes.history.find_host(line.node)) is not None:
            _mark_watchdog_unknown(episodes, host, line, duration_s)


def _mark_watchdog_unknown(episodes: EpisodeBuilder, host: HostLog, loop: LogEntry, duration_s: int) -> None:
    """Mark an armed watchdog as unknown during a slow loop, unless other lines show what happened to it."""
    lines = host.select(*catalog.HA_STATUS).find_within(loop.time_ns, DAY_S, 0)
    states = [line for line in lines if line.process == "pve-ha-lrm"]
    processes = {line.process for line in host.entries.find_within(loop.time_ns, duration_s, HA_ROUND_S)}
    if states and states[-1].values[1] == "active" and "watchdog-mux" not in processes:
        node, (time_ns, position) = episodes.events.node_ids[host.name], episodes.events.locate(loop)
        since_ns = max(states[-1].time_ns, time_ns - duration_s * SECOND)
        episodes.events.add_at(since_ns, position - 0.25, node, ev.WatchdogChanged("unknown"))
        episodes.events.add(loop, node, ev.WatchdogChanged("armed"), inferred=True)

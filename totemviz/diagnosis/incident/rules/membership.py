"""Rules for membership changes: nodes that left, failed, were partitioned, joined, or restarted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby

from totemviz.diagnosis.incident.finding import (
    Finding,
    FindingValue,
    make_finding,
    register_host_rule,
    register_output_rule,
    register_rule,
)
from totemviz.diagnosis.incident.rules.captured_silences import (
    find_late_silences,
    find_token_stalls,
    has_just_resumed,
    have_returned_without_restart,
)
from totemviz.diagnosis.incident.rules.ring_instability import (
    PAUSE_MESSAGES,
    TOKEN_LOSS_MESSAGES,
    find_next_ring,
    summarize_retransmits,
)
from totemviz.diagnosis.incident.time_windows import (
    BOOT_S,
    DAY_S,
    FAILOVER_S,
    INCIDENT_S,
    REACTION_S,
    RESTART_S,
    SAME_MOMENT_S,
    SERIES_S,
    SETTLING_S,
    get_failure_detection_s,
    get_membership_change_s,
    get_partition_window_s,
)
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import BOOT_MARKER, NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL, RECORD_CHANNEL, TypedNodeDeletionCommand
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory, TimeRelativeToEntry, parse_number
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.trace.events import STALLED
from totemviz.units import MS, SECOND

MIN_FAILED_COMMITS = 2
HOST_SHUTDOWN_CASES = ("reboot", "power_key", "command")
_SILENCE_CASES = {"ended": "new_process", "silent": "answered_again", "gone": "went_silent", "cut off": "heard_nothing"}


# Classifying how nodes left


def find_clean_leavers(history: LogHistory, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Return the IDs of the nodes that provably shut down cleanly in the membership change `ring`.

    `host` is the log that contains the change. A node that shuts down cleanly sends a leave message. Nodes for which
    the logs are inconclusive are left out.
    """
    if ring.ring_id is None or not ring.gone:
        # If the membership line is missing, the line about missing leave messages might be missing too.
        return frozenset()
    if ring.unannounced is not None:
        return ring.gone if len(ring.gone) == 1 and _find_guest_freezes(history, ring) else ring.gone - ring.unannounced
    if ring.entries[0].channel == CAPTURE_CHANNEL:
        return ring.gone  # Unlike an excerpt of a log, a capture always names the nodes that sent no leave message.
    # The log might end, or have been filtered, so that it lacks the line about missing leave messages.
    signs = host.select(*catalog.SHUT_DOWN_BY_ADMIN, *catalog.LINK_DOWN)  # Links fail after a clean departure.
    has_sign = signs.has_any_within(ring.time_ns, SAME_MOMENT_S / 2, REACTION_S)
    were_stopped = all(_was_stopped(history, node, ring) for node in ring.gone)
    is_filtered = not (ring.completed or has_sign or were_stopped) and ring.quorate is None
    ends_here = is_filtered or (ring.entries[-1].template in catalog.NEW_RING and host.entries[-1] is ring.entries[-1])
    late = host.select(*catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES).has_any_within(
        ring.time_ns, 2 * get_failure_detection_s(history), 0
    )
    # Several nodes don't shut down at exactly the same moment.
    if ends_here or late or len(ring.gone) > 1 or _follows_token_loss(history, host, ring):
        return frozenset()
    silent: set[str] = set()  # A node that shuts down cleanly leaves the membership before its links go down.
    for entry in host.select(*catalog.LINK_DOWN, *catalog.NO_ACTIVE_LINKS, *catalog.LINK_UP).find_within(
        ring.time_ns, 2 * get_failure_detection_s(history), -SAME_MOMENT_S / 2
    ):
        (silent.discard if entry.template in catalog.LINK_UP else silent.add)(entry.values[0])
    return ring.gone - silent


def _find_guest_freezes(history: LogHistory, ring: RingChange) -> list[LogEntry]:
    """Return the lines in which HA froze guests for a planned restart of the one node that left in a change.

    The lines don't name the node, so the result is empty if the logs show that another node was stopping.
    """
    before_s = history.measure_time_since_departure_s(ring, BOOT_S)
    for host in history.hosts:
        later = host.rings.find_within(ring.time_ns, 0, RESTART_S)
        has_left = any(other.ring_id and other.gone - ring.gone - (other.unannounced or set()) for other in later)
        has_stopped = host.stops.has_any_within(ring.time_ns, before_s, 0)
        if has_left or (has_stopped and host.local_id and host.local_id not in ring.gone):
            return []
    lines = (host.select(*catalog.GUEST_STATE).find_within(ring.time_ns, before_s, 0) for host in history.hosts)
    states = {entry.values[0]: entry for entries in lines for entry in entries}
    # A guest that has been thawed since then belongs to an earlier restart.
    return [entry for entry in states.values() if entry.values[2] == "freeze"]


def _follows_token_loss(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether the token was lost shortly before a membership change, which rules out a clean leave."""
    lost = host.select(*TOKEN_LOSS_MESSAGES).find_last_before(ring.time_ns + 1)
    return lost is not None and lost.time_ns >= _find_start_of_change_ns(history, host, ring)


def _did_links_fail_first(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether all departed nodes lost their links seconds earlier, which rules out a clean leave."""
    since_s = (ring.time_ns - _find_start_of_change_ns(history, host, ring)) / SECOND
    since_s = min(since_s, get_membership_change_s(history))
    lines = host.select(*catalog.NO_ACTIVE_LINKS).find_within(ring.time_ns, since_s, -SAME_MOMENT_S)
    return bool(ring.gone) and ring.gone <= {entry.values[0] for entry in lines}


def _was_stopped(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether the node's own log shows a shutdown at that time, even if its leave message was lost."""
    host = history.find_host(node)
    return host is not None and host.is_stopping(ring.time_ns, get_membership_change_s(history), REACTION_S)


def find_unclean_leavers(history: LogHistory, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Return the IDs of the nodes that dropped out without a leave message in the membership change `ring`.

    `host` is the log that contains the change. Nodes for which the logs are inconclusive are left out.
    """
    if not _is_unannounced(history, host, ring) and (
        ring.ring_id is not None or all(entry in ring.entries for entry in host.entries if entry.process == COROSYNC)
    ):
        return frozenset()  # The membership line has no warning, or the input quotes only this membership change.
    gone = ring.gone if ring.unannounced is None else ring.unannounced - ring.joined
    gone -= find_clean_leavers(history, host, ring)
    return frozenset(node for node in gone if not _was_stopped(history, node, ring))


def _is_unannounced(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether any line shows that the nodes that left in a membership change didn't announce it."""
    return (
        ring.unannounced is not None
        or _follows_token_loss(history, host, ring)
        or _did_links_fail_first(history, host, ring)
    )


def _is_immediate(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether a debug log shows a change without a timeout, so another node might have a leave message."""
    lines = host.select(*catalog.GATHER, *catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES)
    first = lines.find_first_since(_find_start_of_change_ns(history, host, ring) + 1)
    is_prompt = first is not None and first.template in catalog.GATHER and 0 <= ring.time_ns - first.time_ns < SECOND
    return is_prompt and not _follows_token_loss(history, host, ring)


def has_only_unannounced_stops(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether leave messages are missing in a membership change, although every departure was planned."""
    return bool((ring.unannounced or frozenset()) - ring.joined) and not find_unclean_leavers(history, host, ring)


def is_in_minority(history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str]) -> bool:
    """Return whether a node ended up on the smaller side of a membership change, so that it was isolated itself.

    Args:
        history: The logs of all nodes.
        host: The log of the node.
        ring: A membership change in that log.
        gone: The IDs of the peers that the node lost in the change.
    """
    if ring.size is None:
        # A log might not mention the remaining members. Node IDs usually count up, so the highest suggests the size.
        return len(gone) > 1 and 2 * len(gone) > max(map(parse_number, (*gone, *history.ids)))
    return len(gone) > ring.size and not all(_was_silent(history, node, ring) for node in gone)


def _was_silent(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether a node's own log has earlier memberships, but no sign that it noticed this change."""
    host, detection_s = history.find_host(node), get_failure_detection_s(history)
    if host is None or ring.time_ns == NO_TIME or host.rings.find_last_before(ring.time_ns) is None:
        return False
    since_ns, start = ring.time_ns - round(detection_s * SECOND), host.starts.find_first_since(ring.time_ns)
    if start is not None and host.rings.find_last_before(start.time_ns) is host.rings.find_last_before(since_ns):
        return not did_node_keep_running(history, node, ring)  # It went down before it could form a membership.
    signs = host.rings, host.select(*catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES)
    has_noticed = any(each.has_any_within(ring.time_ns, detection_s, detection_s) for each in signs)
    return not (has_noticed or did_node_keep_running(history, node, ring))


def _estimate_detection_delay_ms(history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str]) -> float:
    """Return how long before the new membership the failure began, or 0 if that is unknown."""
    previous = host.rings.find_last_before(ring.time_ns)
    for nodes in (gone, ring.members or ()):
        stalls_ns = (entry.time_ns for node in nodes for entry in find_token_stalls(history, node, ring))
        if recent_ns := [time_ns for time_ns in stalls_ns if previous is None or time_ns >= previous.time_ns]:
            return (ring.time_ns - min(recent_ns)) / 1e6
    since_ns = _find_start_of_change_ns(history, host, ring)
    # Not every node logs the timeout, but a warning also says how long the token has been missing.
    signs = (host.select(*each).find_last_before(ring.time_ns + 1) for each in (catalog.TOKEN_LOST, catalog.TOKEN_LATE))
    if (lost := next((entry for entry in signs if entry is not None and entry.time_ns >= since_ns), None)) is None:
        return 0.0
    if host.select(*catalog.NOT_SCHEDULED).has_any_within(lost.time_ns, SAME_MOMENT_S, SAME_MOMENT_S):
        return 0.0  # This node's own pause caused the timeout.
    token_ms = parse_number(lost.values[0])
    delay_ms, detection_ms = (ring.time_ns - lost.time_ns) / MS + token_ms, 1000 * get_failure_detection_s(history)
    # If a link failed after the timeout, or the change took several attempts, another fault might have come first.
    downs = host.select(*catalog.NO_ACTIVE_LINKS).find_within(ring.time_ns - 1, (ring.time_ns - since_ns) / SECOND, 0)
    down_ns = max((entry.time_ns for entry in downs if entry.values[0] in gone), default=NO_TIME)
    if down_ns > lost.time_ns + SECOND:
        return (ring.time_ns - down_ns) / MS
    if any(entry.values[0] in (ring.members or ()) for entry in downs):
        return 0.0  # The fault of a node that is still a member might have stopped the token.
    return delay_ms if token_ms and (down_ns != NO_TIME or delay_ms < 1.5 * detection_ms) else 0.0


def _find_start_of_change_ns(history: LogHistory, host: HostLog, ring: RingChange) -> int:
    """Return the earliest time of a line that belongs to a membership change, which is after the previous change."""
    before = host.rings.find_last_before(ring.time_ns - SECOND)
    return max(before.time_ns if before else NO_TIME, ring.time_ns - round(get_partition_window_s(history) * SECOND))


def _list_lost_peers(history: LogHistory, host: HostLog, ring: RingChange, *, lasting: bool = False) -> set[str]:
    """Return the IDs of the former members to which all links failed before a change, or were still down at it."""
    peers, since_ns = set[str](), _find_start_of_change_ns(history, host, ring)
    lines = host.select(*catalog.NO_ACTIVE_LINKS, *(catalog.LINK_UP if lasting else ()))
    for entry in lines.find_within(since_ns, 0, (ring.time_ns - since_ns) / SECOND):
        (peers.discard if entry.template in catalog.LINK_UP else peers.add)(entry.values[0])
    return peers & (((ring.members or frozenset()) - ring.joined) | ring.gone)


def _has_working_links(history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str]) -> bool:
    """Return whether a log reports knet link states, and at least one of the `gone` nodes didn't lose its links."""
    return bool(host.select(*catalog.LINK_UP, *catalog.LINK_DOWN)) and not gone <= _list_lost_peers(history, host, ring)


def _is_split_unlike_links(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether the links that failed aren't those between the two sides of a membership change.

    If links fail briefly or in one direction, the node that corosync removes needn't be the one with the fault.
    """
    gone, lost = find_unclean_leavers(history, host, ring), _list_lost_peers(history, host, ring)
    if ring.time_ns == NO_TIME or gone <= _list_lost_peers(history, host, ring, lasting=True):
        return False
    # In an excerpt, a link that is never mentioned might have failed too.
    has_kept_links = gone - lost and host.starts.find_last_before(ring.time_ns) is not None
    is_running = is_in_minority(history, host, ring, gone) or any(
        did_node_keep_running(history, node, ring) for node in gone - lost
    )
    return bool(gone & lost and has_kept_links and is_running) or any(
        _list_lost_peers(history, other, change) - change.gone
        for other in history.hosts
        for change in other.rings.find_within(ring.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
        if change.gone
    )


def did_node_keep_running(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether the logs show that a node's corosync kept running after the node dropped out of a membership.

    If so, the node was isolated and didn't crash.

    Args:
        history: The logs of all nodes.
        node: The ID of the node.
        ring: The membership change, in another node's log, that removed the node.
    """
    if ring.time_ns == NO_TIME:
        return False
    node_log = history.find_host(node)
    if any(entry.values[0] == "cut off" for entry in find_token_stalls(history, node, ring)):
        return True
    if node_log is not None and node_log.select(*catalog.FAILED_TO_RECEIVE).has_any_within(
        ring.time_ns, REACTION_S, SAME_MOMENT_S
    ):
        return True
    if any(entry.values[0] == STALLED for entry in find_token_stalls(history, node, ring)):
        return False
    stayed = ring.members or history.ids - ring.gone
    for host in history.hosts:
        if host.name == ring.host or host.select(*PAUSE_MESSAGES).has_any_within(
            ring.time_ns, get_failure_detection_s(history), get_partition_window_s(history)
        ):
            # A node that was paused wasn't isolated, even though it finds its peers gone when it resumes.
            continue
        for other in host.rings.find_within(
            ring.time_ns, get_partition_window_s(history), get_partition_window_s(history)
        ):
            start = host.starts.find_first_since(ring.time_ns)
            if start is not None and start.time_ns <= other.time_ns:
                break  # A new process formed this membership.
            apart = node in (other.members or ()) and (other.members or frozenset()).isdisjoint(stayed)
            lost = apart and other.gone and not host.is_starting(other.time_ns, REACTION_S)
            # This is an earlier ring that contained both nodes.
            together = bool(other.members and ring.members) and not apart
            is_isolated = lost or (host is node_log and not together and find_unclean_leavers(history, host, other))
            if is_isolated and not history.have_merged_between(ring, other):  # They might be two failures.
                return True
    return False


# Nodes that left


@register_host_rule("token_lost")
def detect_token_loss(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that the token timed out, so corosync started to form a new membership.

    The rule yields one finding for each occurrence in the log.
    """
    lost = sorted(
        host.iter_entries(*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31), key=lambda entry: entry.time_ns
    )
    for entry in lost or host.iter_entries(*catalog.TOKEN_LOST_IN_OPERATIONAL):
        token_ms, consensus_ms = map(parse_number, entry.values) if entry.template in catalog.TOKEN_LOST else (0.0, 0.0)
        case = "with_timeouts" if token_ms and consensus_ms else ""
        if host.select(*catalog.NOT_SCHEDULED).has_any_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S):
            case = "after_pause"
        ring = find_next_ring(host, entry, FAILOVER_S)
        start = host.starts.find_first_since(entry.time_ns + 1)
        ring = None if ring is not None and start is not None and start.time_ns <= ring.time_ns else ring
        later_ms = (ring.time_ns - entry.time_ns) / 1e6 if ring is not None else None
        was_planned = ring is not None and has_only_unannounced_stops(history, host, ring)
        yield make_finding(
            [host.name],
            [entry],
            "after_stop" if was_planned else case,
            summarize_retransmits(host, entry),
            caused_by=("node_left_in_order",) if was_planned else None,
            token_ms=round(token_ms),
            consensus_ms=round(consensus_ms),
            delay=later_ms,
            total_timeout=token_ms + consensus_ms,
        )


@register_rule("node_left_in_order")
def detect_clean_shutdown(history: LogHistory) -> Iterator[Finding]:
    """Detect that a node, or its corosync, was shut down cleanly.

    The rule yields findings from the node's own log or, if that doesn't show the shutdown, from the logs of its peers.
    """
    reported = {host.name for host in history.hosts if host.stops or host.select(*catalog.CONFIG_VERSION_MISMATCH)}
    for host in history.hosts:
        yield from (_make_shutdown_finding(host, stops) for stops in _group_by_stop(host))
    for host in history.hosts:
        for ring in host.rings:
            left = {
                node
                for node in find_clean_leavers(history, host, ring)
                if history.names.get(node, node) not in reported and not did_node_keep_running(history, node, ring)
            }
            if left and not host.is_stopping(ring.time_ns, after_s=0):
                frozen = _find_guest_freezes(history, ring)
                yield make_finding(
                    sorted(left), [*frozen[:1], *ring.entries], "restarted" if frozen else "leave_message"
                )
        for entry in host.iter_entries(*catalog.SHUT_DOWN_BY_ADMIN):
            if (
                not host.is_stopping(entry.time_ns)
                and history.names.get(entry.values[0], entry.values[0]) not in reported
            ):
                yield make_finding([entry.values[0]], [entry])


def _group_by_stop(host: HostLog) -> Iterator[Sequence[LogEntry]]:
    """Split a node's shutdown lines into one list per stop. A stop that only a boot record shows is left out."""
    for _, lines in groupby(host.stops, lambda entry: id(host.starts.find_first_since(entry.time_ns + 1))):
        stops = split_at_gaps([*lines], INCIDENT_S * SECOND)
        yield from (stop for stop in stops if any(entry.channel != RECORD_CHANNEL for entry in stop))


def _make_shutdown_finding(host: HostLog, stops: Sequence[LogEntry]) -> Finding:
    """Create a finding from a node's own log that says how it was stopped and whether it is still off."""
    last = stops[-1]
    restart = host.starts.find_first_since(last.time_ns)
    command = next((entry.values[0] for entry in stops if " ; COMMAND=" in entry.template), "")
    case = "reboot" if any(phrases.REBOOTING.search(entry.text) for entry in stops) else ""
    if not case and restart is not None and restart.time_ns - last.time_ns < RESTART_S * SECOND:
        case = "corosync_restart"
    elif command:
        case = "command"
    elif any(phrases.POWER_KEY.search(entry.text) for entry in stops):
        case = "power_key"
    elif not case and any(entry.template in catalog.NODE_SHUTS_DOWN for entry in stops):
        case = "command"  # The whole node was stopped.
    is_off = restart is None and any(
        entry.template in catalog.STOPPED_BY_SYSTEMD and phrases.POWERING_OFF.search(entry.text) for entry in stops
    )
    until = restart if restart is not None and restart.time_ns - stops[0].time_ns > REACTION_S * SECOND else None
    return make_finding(
        [host.name], stops, case, command=command, powered_off=[host.name] if is_off else (), until=until
    )


@register_output_rule("configurations_deleted", TypedNodeDeletionCommand)
def detect_deleted_guest_configs(history: LogHistory, typed: TypedNodeDeletionCommand) -> Iterator[Finding]:
    """Detect that a node's directory in /etc/pve was deleted, along with its guests' configurations.

    The rule yields one finding for each such `rm` command in a pasted shell session.
    """
    yield make_finding([typed.get_last_value("deleted")], typed.to_entries("command"))


def _has_rejoined(history: LogHistory, node: str, after_ns: int, before_ns: int) -> bool:
    """Return whether another node's log shows that a node joined the membership between two times."""
    seconds = (before_ns - after_ns) / SECOND
    return any(
        node in ring.joined for host in history.hosts for ring in host.rings.find_within(after_ns + 1, 0, seconds)
    )


def _classify_vanished_node(
    history: LogHistory, node: str, ring: RingChange
) -> tuple[str, dict[str, FindingValue | None]]:
    """Return the case and values that say whether a vanished node restarted or kept running."""
    host = history.find_host(node)
    start = host.starts.find_first_since(ring.time_ns) if host is not None and ring.time_ns != NO_TIME else None
    if host is not None and start is not None and not _has_rejoined(history, node, ring.time_ns, start.time_ns):
        pmxcfs_start = host.find_pmxcfs_start(ring.time_ns, start)
        if start.channel == CAPTURE_CHANNEL and pmxcfs_start is None:
            return "restarted_in_capture", {"restarted_at": start}
        first = min(start, pmxcfs_start or start, key=lambda entry: entry.time_ns)
        last = host.entries.find_last_before(min(first.time_ns, ring.time_ns))
        is_logged = last is not None and last.channel != CAPTURE_CHANNEL
        has_gap = is_logged and last is host.entries.find_last_before(first.time_ns)
        has_booted = pmxcfs_start is not None or start.process == "kernel"
        return "crashed", {
            "restarted_at": first,
            "last_line": last if has_gap else None,
            "has_booted": has_booted or None,
        }
    rejoin = history.find_rejoin(node, ring.time_ns)
    if rejoin is None:
        observer = history.find_host(ring.host)
        later = observer.rings.find_within(ring.time_ns, 0, SETTLING_S) if observer is not None else ()
        rejoined = next((other for other in later if node in other.joined and other.seq > ring.seq), None)
        return ("", {}) if rejoined is None else ("rejoined_quickly", {"until": rejoined.entries[0]})
    return "crashed" if rejoin.has_restarted else "kept_running", {"until": rejoin.entry}


def _make_vanished_finding(
    history: LogHistory, host: HostLog, ring: RingChange, dead: frozenset[str], earlier_ms: float
) -> Finding:
    """Create the finding for nodes that dropped out of a membership, including what became of them."""
    outcomes = [_classify_vanished_node(history, node, ring) for node in sorted(dead)]
    cases = {case for case, _ in outcomes}
    if ring.size == 1 and "crashed" not in cases and not any(map(history.find_host, dead)):
        cases = {"only_peer"}  # Two nodes look the same to each other, whichever of them has the fault.
    if not _is_unannounced(history, host, ring) or _is_immediate(history, host, ring):
        cases = {"reason_unknown"}
    return make_finding(
        sorted(dead),
        ring.entries,
        cases.pop() if len(cases) == 1 else "",
        outcomes[0][1] if len(outcomes) == 1 else {},
        observer=[host.name],
        earlier_ms=earlier_ms,
    )


@register_host_rule("node_vanished")
def detect_vanished_node(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a node that dropped out without a leave message, and isn't known to have kept running.

    The rule yields one finding for each such membership change in the log.
    """
    for ring in host.rings:
        gone = find_unclean_leavers(history, host, ring)
        if is_in_minority(history, host, ring, gone) or host.select(*catalog.FAILED_TO_RECEIVE).has_any_within(
            ring.time_ns, get_membership_change_s(history), REACTION_S
        ):
            continue  # This node was isolated itself, or it left the membership on its own.
        dead = frozenset(node for node in gone if not did_node_keep_running(history, node, ring))
        if dead and not _is_split_unlike_links(history, host, ring):
            late = find_late_silences(history, ring, dead) or host.find_late_failures(ring)
            if first := dead - late.keys():
                delay_ms = _estimate_detection_delay_ms(history, host, ring, first)
                if late and not delay_ms:  # Otherwise, the first failure would seem to follow the later ones.
                    down = host.select(*catalog.NO_ACTIVE_LINKS).find_last_before(min(late.values()))
                    delay_ms = (ring.time_ns - down.time_ns) / MS if down is not None else 0.0
                yield _make_vanished_finding(history, host, ring, first, delay_ms)
            for node in sorted(dead & late.keys()):
                yield _make_vanished_finding(history, host, ring, frozenset([node]), (ring.time_ns - late[node]) / MS)
    for ring in (ring for ring in host.rings if len(ring.returned) == 1):
        if not has_just_resumed(history, host, ring) and not host.select(*PAUSE_MESSAGES).has_any_within(
            ring.time_ns, get_membership_change_s(history), REACTION_S
        ):
            yield make_finding(sorted(ring.returned), ring.entries, "rejoined_immediately")


@register_host_rule("node_vanished")
def _detect_silent_node_in_capture(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a node that went silent in a capture that doesn't show the resulting membership change."""
    for entry in host.iter_entries(TOKEN_DELAYED):
        rings = (
            ring
            for other in history.hosts
            for ring in other.rings.find_within(entry.time_ns, 0, get_partition_window_s(history))
        )
        is_cut_off = entry.values[0] == "cut off"  # An isolated node lists the other nodes as gone.
        is_shown = (host.local_id in ring.gone or (is_cut_off and ring.unannounced) for ring in rings)
        if (case := _SILENCE_CASES.get(entry.values[0])) and not any(is_shown):
            yield make_finding([host.name], [entry], case, duration=float(entry.values[2]))


@register_rule("split")
def detect_partition(history: LogHistory) -> Iterator[Finding]:
    """Detect a partition in which both sides kept running. The smaller side is reported as affected.

    The rule yields one finding for each such membership change in each node's log.
    """
    for host in history.hosts:
        for ring in host.rings:
            gone = find_unclean_leavers(history, host, ring)
            alive = frozenset(node for node in gone if did_node_keep_running(history, node, ring))
            if host.select(*PAUSE_MESSAGES, *catalog.FAILED_TO_RECEIVE).has_any_within(
                ring.time_ns, get_membership_change_s(history), REACTION_S
            ):
                continue  # This node was paused, or it left the membership on its own.
            if not gone or has_just_resumed(history, host, ring):
                continue
            far_side = (log for log in map(history.find_host, alive) if log is not None)
            changes = (
                (log, change) for log in far_side for change in log.rings.find_within(ring.time_ns, 0, REACTION_S)
            )
            if any(_is_split_unlike_links(history, *view) for view in ((host, ring), *changes)):
                values = {"observer": [host.name], "others": gone}
                since_ms = _estimate_detection_delay_ms(history, host, ring, gone)
                yield make_finding([], ring.entries, "other_links", values, earlier_ms=since_ms)
            elif alive or (len(gone) > 1 and (len(gone) == ring.size or is_in_minority(history, host, ring, gone))):
                yield _make_partition_finding(history, host, ring, gone, alive)
    yield from _detect_node_stuck_outside_ring(history)


def _make_partition_finding(
    history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str], alive: frozenset[str]
) -> Finding:
    """Create the finding for a partition. It names the smaller side, or no nodes if the sides are equal."""
    values: dict[str, FindingValue | None] = (
        {"remaining": ring.size, "total": ring.size + len(gone)} if ring.size is not None else {}
    )
    since_ms = _estimate_detection_delay_ms(history, host, ring, gone)
    stalls = [entry for node in sorted(alive) for entry in find_token_stalls(history, node, ring)]
    if ring.entries[0].channel == CAPTURE_CHANNEL and not any(stall.values[0] == "cut off" for stall in stalls):
        values["might_be_reachable"] = True  # Heavy or one-way loss splits the membership too.
        losses = (entry for entry in history.iter_entries(TOKEN_DELAYED) if entry.values[0] == "lost")
        if any(0 < ring.time_ns - entry.time_ns < 2 * since_ms * MS for entry in losses):
            since_ms = 0  # The token then stops long before the nodes split, and it can stop anywhere.
    elif _has_working_links(history, host, ring, gone):
        values["might_be_reachable"] = True
    elif stalls and float(stalls[0].values[3]) > 0:  # Otherwise, the end is unknown.
        values |= {"since": stalls[0], "until": TimeRelativeToEntry(stalls[0], -float(stalls[0].values[3]))}
    might_be_down = not (alive or have_returned_without_restart(history, ring, gone)) or None
    if is_in_minority(history, host, ring, gone):
        members = (ring.members or history.ids - gone) - ring.joined
        alone = sorted(members) if len(members) > 1 else [host.name]
        # Without logs from the other nodes, it is unknown whether they kept running.
        case = "all_isolated" if _are_all_isolated(history, ring) else "smaller" if alive else "lost_all_peers"
        case = "" if case == "smaller" and _have_split_too(history, ring, gone) else case
        is_single_node = case == "smaller" and ring.size == 1 and len(gone) > 1
        values |= {"isolated_node": alone if is_single_node else None, "might_be_down": might_be_down}
        return make_finding(alone, ring.entries, case, values, earlier_ms=since_ms, others=gone)
    if ring.size == len(gone):
        window_s = get_partition_window_s(history)
        sides = (other for other in history.hosts if other.rings.has_any_within(ring.time_ns, window_s, window_s))
        is_tie = 2 * len(gone) >= len(history.ids) and all(  # A QDevice or a quorum option lets one half continue.
            side.select(*catalog.NOT_QUORATE).has_any_within(ring.time_ns, window_s, window_s) for side in sides
        )
        is_tie &= not host.select(*catalog.WAITING_FOR_QDEVICE)
        case = "halves_running" if alive else "halves"
        values = {"is_tie": is_tie or None, "might_be_down": might_be_down}
        return make_finding([], ring.entries, case, values, earlier_ms=since_ms, others=gone)
    values["isolated_node"] = alive if len(gone) == 1 and ring.size not in (None, 1) else None
    return make_finding(sorted(alive), ring.entries, "majority_continued", values, earlier_ms=since_ms)


def _have_split_too(history: LogHistory, ring: RingChange, gone: frozenset[str]) -> bool:
    """Return whether the logs show that the nodes that a membership lost didn't all stay together."""
    rings = (other for host in history.hosts for other in host.rings.find_within(ring.time_ns, REACTION_S, REACTION_S))
    return any(other.gone and other.members and other.members < gone for other in rings)


@register_rule("quorum_twice")
def detect_split_brain(history: LogHistory) -> Iterator[Finding]:
    """Detect a split brain: the minority regained quorum on its own while the other nodes kept running.

    The rule yields one finding for each occurrence in a node's log.
    """
    for host in history.hosts:
        for entry in host.iter_entries(*catalog.QUORATE):
            ring, own_ring = host.rings.find_last_before(entry.time_ns), host.get_ring_change(entry)
            if ring is None or own_ring is None or not own_ring.members or own_ring.joined:
                continue  # The member list that follows the line must show that the node is still without its peers.
            if own_ring.members & ring.gone or not is_in_minority(history, host, ring, ring.gone):
                continue
            if (start := host.starts.find_last_before(entry.time_ns)) is not None and start.time_ns > ring.time_ns:
                continue
            alive = {node for node in ring.gone if did_node_keep_running(history, node, ring)}
            if others := {node for node in alive if not _lacks_quorum(history.find_host(node), entry.time_ns)}:
                yield make_finding([host.name], [entry], others=others)


def _lacks_quorum(host: HostLog | None, time_ns: int) -> bool:
    last = host.select(*catalog.QUORATE, *catalog.NOT_QUORATE).find_last_before(time_ns) if host is not None else None
    return last is not None and last.template in catalog.NOT_QUORATE


def _are_all_isolated(history: LogHistory, ring: RingChange) -> bool:
    """Return whether the logs of all nodes, or of at least three, show each node alone at that time."""
    alone = [
        host
        for host in history.hosts
        if any(
            other_ring.size == 1 and other_ring.gone
            for other_ring in host.rings.find_within(ring.time_ns, SETTLING_S, SETTLING_S)
        )
    ]
    return len(alone) > 2 or len(alone) == 1 + len(ring.gone)


def _detect_node_stuck_outside_ring(history: LogHistory) -> Iterator[Finding]:
    """Detect that one node has a working ring while another node repeatedly fails to form one."""
    for other in history.hosts:
        failed_commits = other.select(*catalog.NO_COMMIT)
        if len([*failed_commits.iter_since(0)]) < MIN_FAILED_COMMITS:
            continue
        for host in history.hosts:
            for ring in host.rings:
                is_partial = ring.size is not None and ring.size < len(history.hosts) and not ring.gone
                if (
                    is_partial
                    and other.local_id not in (ring.members or ())
                    and failed_commits.has_any_within(ring.time_ns, get_membership_change_s(history), SERIES_S)
                ):
                    yield make_finding(
                        [],
                        [*ring.entries, failed_commits[0]],
                        "stuck_outside",
                        member=[host.name],
                        outsider=[other.name],
                    )
                    return


# Nodes that joined


@register_host_rule("node_joined")
def detect_node_join(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that nodes joined or rejoined. The smaller side is reported as the one that joined.

    The rule yields one finding for each such membership change in the log.
    """
    for ring in host.rings:
        new = ring.joined - ring.left
        if not new or (ring.members is not None and new >= ring.members and ring.size == len(new)):
            continue  # The first ring of a node that has just started contains only that node.
        previous_size = ring.size - len(new) if ring.size is not None else 1
        newcomers = new
        if host.is_starting(ring.time_ns, REACTION_S):
            newcomers = frozenset([host.name])
        elif len(new) > previous_size or (len(new) == previous_size and host.is_starting(ring.time_ns)):
            newcomers = frozenset([host.name]) if previous_size == 1 else (ring.members or frozenset()) - new
        yield make_finding(sorted(newcomers), ring.entries, size=ring.size)


@register_host_rule("node_restarted")
def detect_node_restart(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that a node, or its corosync, started again.

    The rule yields one finding for each occurrence in the log.
    """
    for lines in _group_by_start([entry for entry in host.starts if entry.channel != RECORD_CHANNEL]):
        booted = any(entry.process == "kernel" for entry in lines)
        # Otherwise, the finding for the shutdown covers the restart.
        if booted or not host.stops.has_any_within(lines[0].time_ns, RESTART_S, 0):
            yield make_finding([host.name], lines, "booted" if booted else "")
    recorded_boots = [
        end for end in history.find_unclean_reboots(host) if end.boot.channel == RECORD_CHANNEL and not end.is_certain
    ]
    for end in (
        reboot
        for reboot in recorded_boots
        if recorded_boots[-1].boot.time_ns - reboot.boot.time_ns < DAY_S / 2 * SECOND
    ):
        yield make_finding([host.name], [end.boot, end.last], "listed", since=end.last, until=end.boot)


def _group_by_start(entries: Sequence[LogEntry]) -> Iterator[list[LogEntry]]:
    """Split startup lines into one list per start. Lines of the same start are at most a minute apart."""
    run: list[LogEntry] = []
    for entry in entries:
        later = run and run[-1].time_ns != NO_TIME and entry.time_ns - run[-1].time_ns > RESTART_S * SECOND
        if run and (later or entry.template in (BOOT_MARKER, run[-1].template)):
            yield run
            run = []
        run.append(entry)
    if run:
        yield run

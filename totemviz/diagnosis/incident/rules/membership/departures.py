"""How nodes left in a membership change: cleanly, by failing, or by being isolated. This module has no rules."""

from __future__ import annotations

from totemviz.diagnosis.incident.rules.captured_silences import (
    find_token_stalls,
)
from totemviz.diagnosis.incident.rules.ring_instability import (
    PAUSE_MESSAGES,
    TOKEN_LOSS_MESSAGES,
)
from totemviz.diagnosis.incident.time_windows import (
    BOOT_S,
    REACTION_S,
    RESTART_S,
    SAME_MOMENT_S,
    SETTLING_S,
    get_failure_detection_s,
    get_link_detection_window_s,
    get_membership_change_s,
    get_partition_window_s,
    get_timeouts_ms,
)
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.totem.states import GatherReason
from totemviz.trace.events import STALLED
from totemviz.units import MS, SECOND

_SILENCE_SIGNS = (*catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES, *catalog.LINK_DOWN)
_CONSENSUS_TIMEOUTS = (GatherReason.CONSENSUS_TIMEOUT.value, GatherReason.CONSENSUS_EXPIRED.value)


def find_clean_leavers(history: LogHistory, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Return the IDs of the nodes that provably shut down cleanly in the membership change `ring`.

    `host` is the log that contains the change. A node that shuts down cleanly sends a leave message. Nodes for which
    the logs are inconclusive are left out.
    """
    if ring.ring_id is None or not ring.gone:
        # If the membership line is missing, the line about missing leave messages might be missing too.
        return frozenset()
    if ring.unannounced is not None:
        return ring.gone if len(ring.gone) == 1 and find_guest_freezes(history, ring) else ring.gone - ring.unannounced
    if ring.entries[0].channel == CAPTURE_CHANNEL:
        return ring.gone  # Unlike an excerpt of a log, a capture always names the nodes that sent no leave message.
    # The log might end, or have been filtered, so that it lacks the line about missing leave messages.
    signs = host.select(*catalog.SHUT_DOWN_BY_ADMIN, *catalog.LINK_DOWN)  # Links fail after a clean departure.
    has_sign = signs.has_any_within(ring.time_ns, SAME_MOMENT_S / 2, REACTION_S)
    # The next change, or this node's own stop, can interrupt the synchronization.
    ends = host.select(*catalog.SYNC_COMPLETED, *catalog.EXITS_NORMALLY).find_within(ring.time_ns, 0, SAME_MOMENT_S / 2)
    has_end = ring.completed or any(end.follows(ring.entries[-1]) for end in ends)
    were_stopped = all(was_stopped(history, node, ring) for node in ring.gone)
    is_filtered = not (has_end or has_sign or were_stopped) and ring.quorate is None
    ends_here = is_filtered or (ring.entries[-1].template in catalog.NEW_RING and host.entries[-1] is ring.entries[-1])
    late_s = 2 * get_failure_detection_s(history)
    previous = host.rings.find_last_before(ring.time_ns - SECOND)
    if has_end and previous and (previous.unannounced or previous.completed):
        late_s = min(late_s, (ring.time_ns - previous.time_ns) / SECOND)  # That change explains the earlier warnings.
    late = host.select(*catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES).has_any_within(ring.time_ns, late_s, 0)
    # Several nodes don't shut down at exactly the same moment.
    if (ends_here and not were_stopped) or late or len(ring.gone) > 1 or _follows_token_loss(history, host, ring):
        return frozenset()
    silent: set[str] = set()  # A node that shuts down cleanly leaves the membership before its links go down.
    for entry in host.select(*catalog.LINK_DOWN, *catalog.NO_ACTIVE_LINKS, *catalog.LINK_UP).find_within(
        ring.time_ns, 2 * get_failure_detection_s(history), -SAME_MOMENT_S / 2
    ):
        (silent.discard if entry.template in catalog.LINK_UP else silent.add)(entry.values[0])
    return ring.gone - silent


def find_guest_freezes(history: LogHistory, ring: RingChange) -> list[LogEntry]:
    """Return the lines in which HA froze guests for a planned restart of the one node that left in a change.

    The lines don't name the node, so the result is empty if the logs show that another node was stopping.
    """
    before_s = history.measure_time_since_departure_s(ring, BOOT_S)
    for host in history.hosts:
        later = host.rings.find_within(ring.time_ns, 0, RESTART_S)
        has_left = any(other.ring_id and other.gone - ring.gone - (other.unannounced or set()) for other in later)
        has_stopped = host.stops.has_any_within(ring.time_ns, before_s, 0)
        is_other = host.local_id and host.local_id not in ring.gone
        if has_left or (has_stopped and (is_other or host.is_shutdown_interrupted(ring.time_ns))):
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


def was_stopped(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether a line states that a node, given by ID or name, was being stopped when it left a membership.

    If its leave message is missing, only the node's own log counts.
    """
    host, observer = history.find_host(node), history.find_host(ring.host)
    requests = observer.select(*catalog.SHUT_DOWN_BY_ADMIN).find_within(ring.time_ns, SETTLING_S, 0) if observer else ()
    if node not in (ring.unannounced or ()) and any(line.values[0] == node for line in requests):
        return True
    if host is None:
        return False
    if any(own.unannounced for own in host.rings.find_within(ring.time_ns, SAME_MOMENT_S / 4, REACTION_S)):
        return False  # A node that forms a membership of its own hasn't stopped yet.
    return host.is_stopping(ring.time_ns, get_membership_change_s(history), REACTION_S)


def find_unclean_leavers(history: LogHistory, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Return the IDs of the nodes that dropped out without a leave message in the membership change `ring`.

    `host` is the log that contains the change. Nodes for which the logs are inconclusive are left out.
    """
    if not is_unannounced(history, host, ring) and (
        ring.ring_id is not None or all(entry in ring.entries for entry in host.entries if entry.process == COROSYNC)
    ):
        return frozenset()  # The membership line has no warning, or the input quotes only this membership change.
    gone = ring.gone if ring.unannounced is None else ring.unannounced - ring.joined
    gone -= find_clean_leavers(history, host, ring)
    return frozenset(node for node in gone if not was_stopped(history, node, ring))


def is_unannounced(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether any line shows that the nodes that left in a membership change didn't announce it."""
    return (
        ring.unannounced is not None
        or _follows_token_loss(history, host, ring)
        or _did_links_fail_first(history, host, ring)
    )


def is_immediate(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether a log shows a change without a timeout, so another node might have a leave message."""
    lines = host.select(*catalog.GATHER, *_SILENCE_SIGNS)
    first = lines.find_first_since(_find_start_of_change_ns(history, host, ring) + 1)
    if first is None or first.time_ns > ring.time_ns:  # A full log of corosync 3 would warn about a missing token.
        start = host.select(*catalog.COROSYNC_STARTS).find_last_before(ring.time_ns)
        is_full = start is not None and start.values and start.values[0].startswith("3.") and ring.completed
        would_warn = is_full and (history.conf is None or history.conf.totem.token_warning_percent > 0)
        return bool(would_warn) and not lines.has_any_within(ring.time_ns, 2 * get_failure_detection_s(history), 0)
    is_prompt = first.template in catalog.GATHER and ring.time_ns - first.time_ns < SECOND
    is_prompt = is_prompt and parse_number(first.values[0]) not in _CONSENSUS_TIMEOUTS
    return is_prompt and not _follows_token_loss(history, host, ring)


def was_retransmitting(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether the token was circulating with retransmit requests right up to a membership change."""
    last = host.select(*catalog.RETRANSMIT).find_last_before(ring.time_ns)
    if last is None or last.until_ns < ring.time_ns - SECOND or last.channel == CAPTURE_CHANNEL:
        return False
    sign = host.select(*_SILENCE_SIGNS).find_last_before(ring.time_ns + 1)
    return sign is None or sign.time_ns < _find_start_of_change_ns(history, host, ring)


def is_onset_unknown(ring: RingChange, delay_ms: float) -> bool:
    """Return whether a log shows only when a failure was detected, given the estimated detection delay."""
    return not delay_ms and ring.entries[0].channel != CAPTURE_CHANNEL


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
    others = frozenset(node for node in gone if not _was_paused(history, node, ring))
    if any(did_node_keep_running(history, node, ring) for node in others):
        others = gone  # The network has split, and a paused node is on one of the sides.
    return len(others) > ring.size and not all(_was_silent(history, node, ring) for node in others)


def find_related_pauses(
    history: LogHistory, host: HostLog, ring: RingChange, before_s: float, after_s: float
) -> list[LogEntry]:
    """Return a node's reports of a pause near a membership change, unless all nodes were together in between."""
    reports = host.select(*PAUSE_MESSAGES).find_within(ring.time_ns, before_s, after_s)
    return [report for report in reports if not history.find_full_ring(report.time_ns, ring.time_ns)]


def _was_paused(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether a node's own log shows that its corosync was paused during a membership change."""
    host = history.find_host(node)
    return host is not None and host.find_pause_start_ns(ring.time_ns) != NO_TIME


def _was_silent(history: LogHistory, node: str, ring: RingChange) -> bool:
    """Return whether a node's own log has earlier memberships, but no sign that it noticed this change."""
    host, detection_s = history.find_host(node), get_failure_detection_s(history)
    if host is None or ring.time_ns == NO_TIME or host.rings.find_last_before(ring.time_ns) is None:
        return False
    if ring.entries[0].channel == CAPTURE_CHANNEL and not find_token_stalls(history, node, ring):
        return False  # The capture might only have lost sight of the node.
    since_ns, start = ring.time_ns - round(detection_s * SECOND), host.starts.find_first_since(ring.time_ns)
    if start is not None and host.rings.find_last_before(start.time_ns) is host.rings.find_last_before(since_ns):
        return not did_node_keep_running(history, node, ring)  # It went down before it could form a membership.
    signs = host.rings, host.select(*catalog.TOKEN_LATE, *TOKEN_LOSS_MESSAGES)
    has_noticed = any(each.has_any_within(ring.time_ns, detection_s, detection_s) for each in signs)
    return not (has_noticed or did_node_keep_running(history, node, ring))


def estimate_detection_delay_ms(history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str]) -> float:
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
    timeout_ms = get_timeouts_ms(history)["token"]
    if token_ms and (down_ns - lost.time_ns) / MS + token_ms > timeout_ms:
        # The token was missing before the links failed, because knet needs only about half of the timeout to notice.
        return (ring.time_ns - down_ns) / MS + timeout_ms / 2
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


def find_total_outage(history: LogHistory, ring: RingChange) -> list[LogEntry]:
    """Return the link failures before a change if every log shows the loss of all peers at once, or else []."""
    downs: list[LogEntry] = []
    for host in history.hosts:
        before_s = (ring.time_ns - _find_start_of_change_ns(history, host, ring)) / SECOND
        lines = host.select(*catalog.NO_ACTIVE_LINKS).find_within(ring.time_ns, before_s, 0)
        if len({line.values[0] for line in lines}) < max(2, len(history.ids) - 1):
            return []
        downs += lines
    downs.sort(key=lambda line: line.time_ns)
    return downs if downs[-1].time_ns - downs[0].time_ns <= get_link_detection_window_s(history) * SECOND else []


def has_working_links(history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str]) -> bool:
    """Return whether a log reports knet link states, and at least one of the `gone` nodes didn't lose its links."""
    return bool(host.select(*catalog.LINK_UP, *catalog.LINK_DOWN)) and not gone <= _list_lost_peers(history, host, ring)


def _shows_all_links(host: HostLog, ring: RingChange) -> bool:
    """Return whether the input would show every link failure, as a capture or a log that includes a startup does."""
    return ring.entries[0].channel == CAPTURE_CHANNEL or host.starts.find_last_before(ring.time_ns) is not None


def find_only_failed_link(history: LogHistory, host: HostLog, ring: RingChange) -> list[LogEntry]:
    """If only one pair of nodes lost contact, return the line in which each node reports that.

    Return [] unless the membership change removed exactly one of the two nodes.
    """
    since_ns = _find_start_of_change_ns(history, host, ring)
    members = ((ring.members or frozenset()) - ring.joined) | ring.gone
    first: dict[tuple[str, str], LogEntry] = {}
    for log in history.hosts if len(members) > 2 and ring.time_ns != NO_TIME else ():
        for line in log.select(*catalog.NO_ACTIVE_LINKS).find_within(since_ns, 0, (ring.time_ns - since_ns) / SECOND):
            if not _shows_all_links(log, ring):
                return []
            first.setdefault((log.local_id, line.values[0]), line)
    ends = {node for pair in first for node in pair}
    return [*first.values()] if len(first) == len(ends) == 2 and ends <= members and len(ends & ring.gone) == 1 else []


def is_split_unlike_links(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether the links that failed aren't those between the two sides of a membership change.

    If links fail briefly or in one direction, the node that corosync removes needn't be the one with the fault.
    """
    if find_only_failed_link(history, host, ring):
        return True
    gone, lost = find_unclean_leavers(history, host, ring), _list_lost_peers(history, host, ring)
    if ring.time_ns == NO_TIME or gone <= _list_lost_peers(history, host, ring, lasting=True):
        return False
    has_kept_links = gone - lost and _shows_all_links(host, ring)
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
        if host.name == ring.host or find_related_pauses(
            history, host, ring, get_failure_detection_s(history), get_partition_window_s(history)
        ):
            # A node that was paused wasn't isolated, even though it finds its peers gone when it resumes.
            continue
        for other in host.rings.find_within(
            ring.time_ns, get_partition_window_s(history), get_partition_window_s(history)
        ):
            start = host.starts.find_first_since(ring.time_ns)
            if start is not None and start.time_ns <= other.time_ns:
                break  # A new process formed this membership.
            apart = node in other.known_members and other.known_members.isdisjoint(stayed)
            lost = apart and other.gone and not host.is_starting(other.time_ns, REACTION_S)
            # This is an earlier ring that contained both nodes.
            together = bool(other.members and ring.members) and not apart
            is_isolated = lost or (host is node_log and not together and find_unclean_leavers(history, host, other))
            if is_isolated and not _are_separate_failures(history, node, ring, other):
                return True
    return False


def _are_separate_failures(history: LogHistory, node: str, ring: RingChange, other: RingChange) -> bool:
    """Return whether a node rejoined between its removal in `ring` and its own membership `other`.

    An excerpt can omit the merge, but a node that is removed twice must have rejoined.
    """
    observer = history.find_host(ring.host)
    earlier = observer.rings.find_within(ring.time_ns, get_partition_window_s(history), 0) if observer else ()
    is_second_removal = any(node in each.gone and 0 < other.seq <= each.seq < ring.seq for each in earlier)
    return is_second_removal or history.have_merged_between(ring, other)

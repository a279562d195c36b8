"""Rules for token loss, scheduling pauses, retransmissions, and unstable memberships."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, groupby, pairwise

from totemviz.diagnosis.incident.finding import Finding, FindingValue, make_finding, register_host_rule, register_rule
from totemviz.diagnosis.incident.rules.pmxcfs import find_sync_blocked_by_retransmits
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    RESUME_S,
    SAME_MOMENT_S,
    SERIES_S,
    SETTLING_S,
    get_failure_detection_s,
    get_membership_change_s,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.membership_changes import SEQ_STEP, RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory, TimeRelativeToEntry, parse_number
from totemviz.replay.logs.node_ids_and_timeouts import PAUSE_THRESHOLD_FRACTION
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.trace.events import STALLED
from totemviz.units import SECOND

TOKEN_LOSS_MESSAGES = (*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31, *catalog.TOKEN_LOST_IN_OPERATIONAL)
PAUSE_MESSAGES = (*catalog.NOT_SCHEDULED, *catalog.PAUSED)
"""Messages in which corosync reports that it wasn't scheduled."""
MIN_REPEATS = 3
STUCK_RETRANSMIT_COUNT = 20
"""A message is stuck if it is requested more often than this, for at least `REACTION_S`."""
MIN_BACKLOG_SIZES = 6
"""A retransmit list that has had this many lengths without losing an entry, or keeps this many, isn't being served."""
_LATE_TOKEN_CASES = {"kept": "held", "one of them": "holder_unknown", "lost": "lost"}


def find_next_ring(host: HostLog, entry: LogEntry, within_s: float) -> RingChange | None:
    """Return the host's next membership change within `within_s` seconds after an entry, or None.

    Lines that only repeat the member list, without a new ring ID or a node that joined or left, don't count.
    """
    following = host.rings.find_within(entry.time_ns, 0, within_s)
    return next((ring for ring in following if ring.ring_id is not None or ring.left or ring.joined), None)


def split_at_recoveries(history: LogHistory, host: HostLog, lines: list[LogEntry]) -> list[list[LogEntry]]:
    """Split a node's lines wherever a full membership forms after a link outage, unless the links keep flapping."""
    outages = host.select(*catalog.NO_ACTIVE_LINKS)
    recoveries = TimeIndexedList(
        ring
        for previous, ring in zip((None, *host.rings), host.rings, strict=False)
        if ring.is_established and ring.size == len(history.ids)
        if (last := outages.find_last_before(ring.time_ns)) is not None
        if ring.joined or previous is None or previous.time_ns < last.time_ns
        if ring.joined or not outages.has_any_within(ring.time_ns, 0, SETTLING_S)
    )
    return [[*period] for _, period in groupby(lines, lambda line: id(recoveries.find_last_before(line.time_ns)))]


@register_host_rule("token_late")
def detect_late_token(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a warning about a late token that wasn't followed by a token timeout or a new membership."""
    lost, no_ring = host.select(*TOKEN_LOSS_MESSAGES), host.select(*catalog.CANNOT_FORM_CLUSTER)
    late = [
        entry
        for entry in host.iter_entries(*catalog.TOKEN_LATE)
        if find_next_ring(host, entry, get_failure_detection_s(history) + SAME_MOMENT_S) is None
        and not lost.has_any_within(entry.time_ns, SAME_MOMENT_S, get_membership_change_s(history))
        and not no_ring.has_any_within(entry.time_ns, SERIES_S, SERIES_S)
    ]
    if late:
        is_last = history.is_outcome_unknown(host, late[-1])
        waited_ms = max(round(parse_number(entry.values[0])) for entry in late)
        yield make_finding([host.name], late, "at_end_of_log" if is_last else "", times=len(late), waited_ms=waited_ms)


@register_host_rule("token_late")
def _detect_late_token_before_same_members(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a late token that ended with an unchanged membership, if no log has the timeout or a fault behind it."""
    window_s = get_failure_detection_s(history) + SAME_MOMENT_S
    reasons = [log.select(*TOKEN_LOSS_MESSAGES, *PAUSE_MESSAGES, *catalog.NO_ACTIVE_LINKS) for log in history.hosts]
    for entry in host.iter_entries(*catalog.TOKEN_LATE):
        ring = find_next_ring(host, entry, window_s)
        is_unchanged = ring is not None and ring.completed and not ring.left | ring.joined
        if is_unchanged and not any(lines.has_any_within(entry.time_ns, REACTION_S, window_s) for lines in reasons):
            yield make_finding([host.name], [entry], "new_membership")


def summarize_retransmits(host: HostLog, entry: LogEntry) -> dict[str, FindingValue]:
    """Summarize the retransmit requests that a node logged within `INCIDENT_S` before `entry`, as values for a finding.

    Returns:
        `{"message": sequence number as logged, "times": number of
        requests}` if only one message was requested, `{"retransmitted": number of different messages}` if several were,
        or an empty dict if none was.
    """
    retransmits = host.select(*catalog.RETRANSMIT).find_within(entry.time_ns, INCIDENT_S, 0)
    numbers = {number for retransmit in retransmits for number in retransmit.values[0].split()}
    if len(numbers) == 1:
        return {"message": numbers.pop(), "times": sum(retransmit.count for retransmit in retransmits)}
    return {"retransmitted": len(numbers)} if numbers else {}


@register_rule("process_not_scheduled")
def detect_scheduling_pause(history: LogHistory) -> Iterator[Finding]:
    """Detect that corosync wasn't scheduled for a while, so it couldn't pass on the token.

    The rule yields one finding for each occurrence in a node's log.
    """
    timeouts = [host.select(*catalog.TOKEN_LOST) for host in history.hosts]
    for host in history.hosts:
        for entry in host.iter_entries(*catalog.NOT_SCHEDULED):
            if find_captured_pause(host, entry) is not None:
                continue
            pause_ms, threshold_ms = parse_number(entry.values[-2]), parse_number(entry.values[-1])
            following = find_next_ring(host, entry, get_failure_detection_s(history))
            nearby_timeouts = (each.has_any_within(entry.time_ns, RESUME_S, threshold_ms / 1000) for each in timeouts)
            yield make_finding(
                [host.name],
                [entry],
                _classify_pause(pause_ms, threshold_ms / PAUSE_THRESHOLD_FRACTION),
                earlier_ms=pause_ms,
                pause=pause_ms or None,  # A truncated line can lack the duration.
                token_ms=round(threshold_ms / PAUSE_THRESHOLD_FRACTION),
                since=TimeRelativeToEntry(entry, pause_ms) if entry.time_ns != NO_TIME else None,
                until=entry,
                has_dropped_out=_shows_own_removal(history, host, entry) or None,
                has_timed_out=any(nearby_timeouts) or None,
                has_new_ring=(following is not None and bool(following.left or not following.joined)) or None,
            )
        pauses = host.select(*PAUSE_MESSAGES, *catalog.FAILED_TO_RECEIVE)  # A node that gives up sees the same pattern.
        for ring in host.rings:
            # Rings also merge at a cold start.
            known = pauses.has_any_within(
                ring.time_ns, get_membership_change_s(history), REACTION_S
            ) or host.is_starting(ring.time_ns, SETTLING_S)
            stalls = host.select(TOKEN_DELAYED).find_within(ring.time_ns, INCIDENT_S, 0)
            known = known or any(stall.values[0] == STALLED for stall in stalls)  # A capture shows the pause.
            # Packet loss can exclude a running node in the same way.
            delays = (other.select(TOKEN_DELAYED).find_within(ring.time_ns, INCIDENT_S, 0) for other in history.hosts)
            kinds = {delay.values[0] for delay in chain.from_iterable(delays)}
            has_kept_peers = len(ring.members or ()) > len(ring.returned) + 1  # A paused node loses all of them.
            known = known or "lost" in kinds or bool(kinds and has_kept_peers)
            # The same pattern appears if a partition heals while the new memberships are still forming.
            known = known or host.select(*catalog.NO_ACTIVE_LINKS).has_any_within(
                ring.time_ns, get_membership_change_s(history), -SAME_MOMENT_S
            )
            nearby = [
                other for other in host.rings.find_within(ring.time_ns, SETTLING_S, SAME_MOMENT_S) if other is not ring
            ]
            # corosync was running, or the pattern repeats, which one pause doesn't explain.
            known = known or any((other.gone and other.seq < ring.seq) or other.returned for other in nearby)
            if len(ring.returned) > 1 and ring.returned == ring.left and not known:
                yield make_finding([host.name], ring.entries, "inferred", others=ring.returned)


def find_captured_pause(host: HostLog, report: LogEntry) -> LogEntry | None:
    """Return the entry, derived from a packet capture, for the pause that corosync reports in the log entry `report`.

    `report` must match `catalog.NOT_SCHEDULED`. The result is None if no capture shows the pause. The capture is more
    precise, because corosync counts from the last expiry of a timer, up to a second earlier.
    """
    delays = host.select(TOKEN_DELAYED).find_within(
        report.time_ns, parse_number(report.values[-2]) / 1000 + SAME_MOMENT_S, 0
    )
    return next((entry for entry in reversed(delays) if entry.values[0] == STALLED), None)


@register_rule("process_not_scheduled")
def detect_pause_in_capture(history: LogHistory) -> Iterator[Finding]:
    """Detect in a packet capture that corosync was paused: a node held the token, and answered pings late.

    The rule yields one finding for each pause.
    """
    for host in history.hosts:
        for entry in host.iter_entries(TOKEN_DELAYED):
            cause, _, lasted_ms, until_ms = entry.values
            if cause == STALLED:
                reports = host.iter_entries(*catalog.NOT_SCHEDULED)
                lines = [entry, *(report for report in reports if find_captured_pause(host, report) is entry)]
                back = TimeRelativeToEntry(entry, -float(until_ms))
                yield make_finding([host.name], lines, "held_token", pause=float(lasted_ms), since=entry, until=back)


@register_rule("token_late")
def _detect_late_token_in_capture(history: LogHistory) -> Iterator[Finding]:
    """Detect in a capture that the token was late although no node went silent."""
    for entry in history.iter_entries(TOKEN_DELAYED):
        cause, nodes, lasted_ms, _ = entry.values
        if (case := _LATE_TOKEN_CASES.get(cause)) and float(lasted_ms):  # Otherwise, the token never arrived.
            yield make_finding(nodes.split(), [entry], case, duration=float(lasted_ms))


def _formed_ring_during_pause(host: HostLog, pause: LogEntry) -> bool:
    """Return whether corosync formed a ring during a pause that it reported, which disproves the pause.

    Each new ring restarts the timer with which corosync notes that it is running. A quick series of rings therefore
    looks like a pause (`totemsrp.c: memb_state_operational_enter, reset_pause_timeout`).
    """
    since_ns = pause.time_ns - round(parse_number(pause.values[0]) * 1e6)
    return any(since_ns < ring.time_ns < pause.time_ns - RESUME_S * SECOND for ring in host.rings)


@register_host_rule("pause_claimed")
def detect_unverified_pause(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a message about a pause that neither the scheduler's message confirms nor a new membership disproves.

    The rule yields one finding for each occurrence in the log.
    """
    for entry in host.iter_entries(*catalog.PAUSED):
        is_confirmed = host.select(*catalog.NOT_SCHEDULED).has_any_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
        if not (is_confirmed or _formed_ring_during_pause(host, entry)):
            yield make_finding([host.name], [entry], pause=parse_number(entry.values[0]))


def _shows_own_removal(history: LogHistory, host: HostLog, pause: LogEntry) -> bool:
    """Return whether all peers come from another membership after a pause, and no other log can report the removal."""
    ring = find_next_ring(host, pause, REACTION_S) if len(history.hosts) == 1 and pause.time_ns != NO_TIME else None
    return ring is not None and bool(ring.returned) and ring.size == len(ring.returned) + 1


def _classify_pause(pause_ms: float, token_ms: float) -> str:
    """Return the case for a pause, by comparing it with the token timeout and with token plus consensus."""
    if not (pause_ms and token_ms):
        return ""
    return "short" if pause_ms < token_ms else "removed" if pause_ms > 2.2 * token_ms else "long"


def find_ring_failures(host: HostLog) -> list[LogEntry]:
    """Return a node's log entries that show a failed ring, in no particular order.

    These are token timeouts, `FAILED TO RECEIVE` messages, and the first line of each new membership that a node's
    failure caused or that has the same members as before.
    """
    ends = [
        ring.entries[0] for ring in host.rings if ring.unannounced or (ring.ring_id and not ring.left | ring.joined)
    ]
    return [*host.iter_entries(*TOKEN_LOSS_MESSAGES, *catalog.FAILED_TO_RECEIVE), *ends]


@register_rule("retransmits_harmless")
def detect_harmless_retransmits(history: LogHistory) -> Iterator[Finding]:
    """Detect retransmissions that didn't lead to a ring failure.

    The rule yields one finding for each node whose log shows this. It yields nothing if a message was stuck or pmxcfs
    was blocked by retransmissions on any node.
    """
    failures = TimeIndexedList(entry for host in history.hosts for entry in find_ring_failures(host))
    if any(
        find_stuck_retransmit(host) or _find_backlog(host) or find_sync_blocked_by_retransmits(history, host)
        for host in history.hosts
    ):
        return
    for host in history.hosts:
        retransmits = list(host.iter_entries(*catalog.RETRANSMIT))
        if not retransmits or any(
            failures.has_any_within(entry.time_ns, REACTION_S, INCIDENT_S) for entry in retransmits
        ):
            continue
        numbers = sorted({number for entry in retransmits for number in entry.values[0].split()})
        times, receiver = sum(entry.count for entry in retransmits), _find_receiver(history, host, retransmits[0])
        if len(numbers) == 1:
            yield make_finding([host.name], retransmits, "one", message=numbers[0], times=times, receiver=receiver)
        else:
            yield make_finding([host.name], retransmits, messages=len(numbers), times=times, receiver=receiver)


def _find_receiver(history: LogHistory, host: HostLog, request: LogEntry) -> list[str]:
    """Return the ID of the node that missed the messages in a `Retransmit List` line, or [] if that is unknown.

    The node that logs the line is the one that receives the request, so it follows the requester in the ring, which is
    ordered by node ID. The line says little if other nodes log it too, or if a link failed, because both ends then miss
    messages.
    """
    ring = host.rings.find_last_before(request.time_ns + 1)
    members = sorted(filter(str.isdecimal, ring.members or ()), key=int) if ring is not None else []
    is_misleading = any(
        other.select(*catalog.LINK_DOWN, *(catalog.RETRANSMIT if other is not host else ())).has_any_within(
            request.time_ns, SERIES_S, SERIES_S
        )
        for other in history.hosts
    )
    return [] if is_misleading or host.local_id not in members else [members[members.index(host.local_id) - 1]]


def find_stuck_retransmit(host: HostLog, since_ns: int = NO_TIME) -> list[LogEntry]:
    """Find a message whose retransmission was requested over 20 times in a row, for at least 5 seconds.

    Lines before `since_ns` are ignored.

    Returns:
        The first `Retransmit List` entry of the series and the entry that exceeded both limits, or an empty list.
    """
    requests: dict[str, tuple[LogEntry, int]] = {}
    last_ns = 0
    for entry in host.select(*catalog.RETRANSMIT).iter_since(since_ns):
        if entry.time_ns - last_ns > SAME_MOMENT_S * SECOND:
            requests = {}
        last_ns = entry.time_ns
        requests = {number: requests.get(number, (entry, 0)) for number in entry.values[0].split()}
        for number, (first, times) in requests.items():
            requests[number] = first, times + entry.count
            if entry.time_ns - first.time_ns >= REACTION_S * SECOND and times > STUCK_RETRANSMIT_COUNT:
                return [first, entry]
    return []


def _find_backlog(host: HostLog) -> list[LogEntry]:
    """Return the first and last line of a retransmit list that isn't served until the log ends, or [].

    The list must only grow or, if the lines have no times that would show how long it took, keep many of its messages.
    """
    lines = list(host.iter_entries(*catalog.RETRANSMIT))
    lists = [set(entry.values[0].split()) for entry in lines]
    if len(lines) < 2 or host.entries[-1].time_ns - lines[-1].time_ns > SAME_MOMENT_S * SECOND:
        return []
    start = max((index for index in range(1, len(lists)) if not lists[index - 1] <= lists[index]), default=0)
    if len({*map(len, lists[start:])}) >= MIN_BACKLOG_SIZES:
        return [lines[start], lines[-1]]
    return lines[-2:] if lines[-1].time_ns == NO_TIME and len(lists[-2] & lists[-1]) >= MIN_BACKLOG_SIZES else []


@register_host_rule("message_never_arrived")
def detect_stuck_retransmit(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that the same message is requested in every token rotation, at most once in each membership."""
    first_lines = lines = find_stuck_retransmit(host)
    while lines:
        lasted_ms = (lines[1].time_ns - lines[0].time_ns) / 1e6
        yield make_finding([], lines, duration=lasted_ms, receiver=_find_receiver(history, host, lines[0]))
        ring = host.rings.find_first_since(lines[1].time_ns)
        lines = [] if ring is None else find_stuck_retransmit(host, ring.time_ns)
    if not first_lines and (lines := _find_backlog(host)):
        first, last = (set(entry.values[0].split()) for entry in lines)
        case, messages = ("backlog", last) if first < last else ("repeated_list", first & last)
        receiver = _find_receiver(history, host, lines[0])
        yield make_finding([], lines, case, observer=[host.name], messages=len(messages), receiver=receiver)


@register_host_rule("failed_to_receive")
def detect_failed_to_receive(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that a node receives the token but never receives a certain message."""
    if entries := list(host.iter_entries(*catalog.FAILED_TO_RECEIVE)):
        yield make_finding([host.name], entries, "", summarize_retransmits(host, entries[0]))


@register_host_rule("no_stable_ring")
def detect_unstable_membership(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect repeated attempts to form a ring, or repeated new rings with the same members."""
    tries = [entry for entry in host.iter_entries(*catalog.NO_COMMIT) if entry.time_ns != NO_TIME]
    delays = history.iter_entries(TOKEN_DELAYED)
    silences = TimeIndexedList(each for each in delays if each.values[0] not in _LATE_TOKEN_CASES)
    # The first membership in a capture formed before the capture began.
    unchanged = [
        ring
        for index, ring in enumerate(host.rings)
        if ring.ring_id and not (ring.gone or ring.joined) and (index or ring.entries[0].channel != CAPTURE_CHANNEL)
        if not silences.has_any_within(ring.time_ns, get_failure_detection_s(history), 0)  # A silence caused this ring.
    ]
    # If a link failed between two memberships, the first one might have been stable until then.
    outages = host.iter_entries(*catalog.NO_ACTIVE_LINKS)
    changes = TimeIndexedList([*outages, *(ring.entries[0] for ring in host.rings if ring.gone or ring.joined)])
    pairs = (
        (before, ring)
        for before, ring in pairwise(unchanged)
        if not changes.has_any_within(before.time_ns + 1, 0, (ring.time_ns - before.time_ns) / SECOND)
    )
    periods = split_at_recoveries(history, host, [ring.entries[0] for ring in unchanged])
    if run := _find_longest_burst(tries):
        yield make_finding([host.name], run, "no_commit", summarize_retransmits(host, run[0]), rings=len(run))
    elif run := max(map(_find_longest_burst, periods), key=len, default=()):
        yield make_finding([host.name], run, "repeated", rings=len(run))
    elif skipped := next(filter(None, (_count_skipped_rings(*pair) for pair in pairs)), None):
        before, ring, rings = skipped
        took_ms = (ring.time_ns - before.time_ns) / 1e6
        lines = [*before.entries, *ring.entries]
        yield make_finding(
            [host.name],
            lines,
            "ring_id_jumped",
            summarize_retransmits(host, lines[0]),
            rings=rings,
            duration=took_ms,
        )
    elif entries := list(host.iter_entries(*catalog.CANNOT_FORM_CLUSTER)):
        yield make_finding([host.name], entries, "no_membership", reason=next(iter(entries[0].values), None))


def _count_skipped_rings(before: RingChange, ring: RingChange) -> tuple[RingChange, RingChange, int] | None:
    """Return both rings and the number of rings between them if that is high for the time, or else None."""
    rings, took_ns = (ring.seq - before.seq) // SEQ_STEP, ring.time_ns - before.time_ns
    return (before, ring, rings) if rings >= MIN_REPEATS and 0 < took_ns < rings * SERIES_S * SECOND else None


def _find_longest_burst(entries: Sequence[LogEntry]) -> Sequence[LogEntry]:
    """Return the longest series of entries, or () if it has fewer than `MIN_REPEATS`."""
    longest = max(split_at_gaps(entries, SERIES_S * SECOND), key=len, default=())
    return longest if len(longest) >= MIN_REPEATS else ()

"""Rules for partitions in which both sides kept running, and for split brains."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import (
    Finding,
    FindingValue,
    make_finding,
    register_rule,
)
from totemviz.diagnosis.incident.rules.captured_silences import (
    find_token_stalls,
    has_just_resumed,
    have_returned_without_restart,
)
from totemviz.diagnosis.incident.rules.membership.departures import (
    did_node_keep_running,
    estimate_detection_delay_ms,
    find_only_failed_link,
    find_total_outage,
    find_unclean_leavers,
    has_working_links,
    is_in_minority,
    is_onset_unknown,
    is_split_unlike_links,
)
from totemviz.diagnosis.incident.rules.qdevice import has_qdevice
from totemviz.diagnosis.incident.rules.ring_instability import (
    PAUSE_MESSAGES,
)
from totemviz.diagnosis.incident.time_windows import (
    REACTION_S,
    SERIES_S,
    SETTLING_S,
    get_failure_detection_s,
    get_membership_change_s,
    get_partition_window_s,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import TOKEN_DELAYED
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory, TimeRelativeToEntry
from totemviz.units import MS, SECOND

MIN_FAILED_COMMITS = 2


@register_rule("split")
def detect_partition(history: LogHistory) -> Iterator[Finding]:
    """Detect a partition in which both sides kept running. The smaller side is reported as affected.

    The rule yields one finding for each such membership change in each node's log.
    """
    for host in history.hosts:
        for ring in host.rings:
            gone = find_unclean_leavers(history, host, ring)
            alive = frozenset(node for node in gone if did_node_keep_running(history, node, ring))
            if not gone or _has_dropped_out(history, host, ring) or has_just_resumed(history, host, ring):
                continue
            far_side = (log for log in map(history.find_host, alive) if log is not None)
            changes = (
                (log, change) for log in far_side for change in log.rings.find_within(ring.time_ns, 0, REACTION_S)
            )
            if any(is_split_unlike_links(history, *view) for view in ((host, ring), *changes)):
                yield _make_link_finding(history, host, ring, gone, alive)
            elif alive or (
                len(gone) > 1
                and (_might_be_even_split(history, ring, gone) or is_in_minority(history, host, ring, gone))
            ):
                yield _make_partition_finding(history, host, ring, gone, alive)
    yield from _detect_node_stuck_outside_ring(history)


def _make_link_finding(
    history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str], alive: frozenset[str]
) -> Finding:
    """Create the finding for a split that doesn't match the links that failed. It blames no node."""
    values: dict[str, FindingValue | None] = {"observer": [host.name], "others": gone}
    since_ms = estimate_detection_delay_ms(history, host, ring, gone)
    if downs := find_only_failed_link(history, host, ring):
        values["ends"] = sorted(down.node for down in downs)
        since_ms = max(since_ms, *((ring.time_ns - down.time_ns) / MS for down in downs))
    elif downs := find_total_outage(history, ring):
        values["disconnected"] = sorted({down.node for down in downs})
        since_ms = max(since_ms, (ring.time_ns - downs[0].time_ns) / MS)
    else:
        since_ns = ring.time_ns - get_membership_change_s(history) * SECOND
        has_restart = any(log.has_restarted_between(since_ns, ring.time_ns) for log in history.hosts)
        values["might_be_down"] = (
            has_restart or not (alive or have_returned_without_restart(history, ring, gone)) or None
        )
    values["might_be_earlier"] = not since_ms or None
    return make_finding([], ring.entries, "other_links", values, earlier_ms=since_ms)


def _has_dropped_out(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether a node was paused or left on its own shortly before a change, and didn't recover in between."""
    before_s, previous = get_membership_change_s(history), host.rings.find_last_before(ring.time_ns)
    if previous is not None and previous.completed and (previous.joined or previous.size == len(history.ids)):
        before_s = min(before_s, (ring.time_ns - previous.time_ns) / SECOND)
    return host.select(*PAUSE_MESSAGES, *catalog.FAILED_TO_RECEIVE).has_any_within(ring.time_ns, before_s, REACTION_S)


def _might_be_even_split(history: LogHistory, ring: RingChange, gone: frozenset[str]) -> bool:
    """Return whether half of the members have dropped out, unless their own logs show that all of them were reset."""
    window_s = get_membership_change_s(history)
    logs = map(history.find_host, gone)
    were_reset = all(
        log and log.select(*catalog.WATCHDOG_FIRES).has_any_within(ring.time_ns, window_s, 0) for log in logs
    )
    return len(gone) == ring.size and not were_reset


def _make_partition_finding(
    history: LogHistory, host: HostLog, ring: RingChange, gone: frozenset[str], alive: frozenset[str]
) -> Finding:
    """Create the finding for a partition. It names the smaller side, or no nodes if the sides are equal."""
    values: dict[str, FindingValue | None] = (
        {"remaining": ring.size, "total": ring.size + len(gone)} if ring.size is not None else {}
    )
    since_ms = estimate_detection_delay_ms(history, host, ring, gone)
    values["might_be_earlier"] = is_onset_unknown(ring, since_ms) or None
    stalls = [entry for node in sorted(alive) for entry in find_token_stalls(history, node, ring)]
    if ring.entries[0].channel == CAPTURE_CHANNEL and not any(stall.values[0] == "cut off" for stall in stalls):
        values["might_be_reachable"] = True  # Heavy or one-way loss splits the membership too.
        losses = (entry for entry in history.iter_entries(TOKEN_DELAYED) if entry.values[0] == "lost")
        losses = (entry for entry in losses if float(entry.values[2]))  # Count only tokens that arrived later.
        is_lossy = any(0 < ring.time_ns - entry.time_ns < 2 * since_ms * MS for entry in losses)
        values["is_lossy"] = is_lossy
        is_dated = any(stall.values[0] == "cut off" for stall in find_token_stalls(history, host.name, ring))
        if is_lossy or (ring.size != len(gone) and not is_dated):
            since_ms = 0  # The token can stop long before the nodes split, and it can stop anywhere.
    elif has_working_links(history, host, ring, gone) or _has_other_partition_kept_links(history, ring, alive):
        values["might_be_reachable"] = True
    elif stalls and float(stalls[0].values[3]) > 0:  # Otherwise, the end is unknown.
        values |= {"since": stalls[0], "until": TimeRelativeToEntry(stalls[0], -float(stalls[0].values[3]))}
    undated = {"might_be_earlier": True} if ring.entries[0].channel == CAPTURE_CHANNEL and not since_ms else {}
    might_be_down = not (alive or have_returned_without_restart(history, ring, gone)) or None
    if is_in_minority(history, host, ring, gone):
        members = (ring.members or history.ids - gone) - ring.joined
        alone = sorted(members) if len(members) > 1 else [host.name]
        case = _classify_minority(history, ring, gone, alive)
        if case == "smaller" and any(
            each.values[0] == "cut off" and gone < {*each.values[1].split()} for each in stalls
        ):
            case, alone = "all_isolated", sorted(members | gone)  # A capture shows that each peer was alone too.
        is_single_node = case == "smaller" and ring.size == 1 and len(gone) > 1
        values |= {"isolated_node": alone if is_single_node else None, "might_be_down": might_be_down}
        return make_finding(alone, ring.entries, case, {**values, **undated}, earlier_ms=since_ms, others=gone)
    if (ring.size or len(history.ids - gone)) == len(gone):
        if _have_split_too(history, ring, gone):
            return make_finding([], ring.entries, "", undated, earlier_ms=since_ms, others=gone)
        is_remainder = 2 * len(gone) < len(history.ids)
        is_tie = not is_remainder and _have_both_halves_lost_quorum(history, host, ring)
        case = "halves_running" if alive else "halves"
        values = {name: values.get(name) for name in ("is_lossy", "might_be_earlier")}
        values |= {"is_tie": is_tie or None, "might_be_down": might_be_down, "is_remainder": is_remainder or None}
        return make_finding([], ring.entries, case, {**values, **undated}, earlier_ms=since_ms, others=gone)
    values["isolated_node"] = alive if len(gone) == 1 and ring.size not in (None, 1) else None
    return make_finding(sorted(alive), ring.entries, "majority_continued", {**values, **undated}, earlier_ms=since_ms)


def _classify_minority(history: LogHistory, ring: RingChange, gone: frozenset[str], alive: frozenset[str]) -> str:
    """Return the case of a partition that a node in a minority has logged."""
    if _are_all_isolated(history, ring):
        return "all_isolated"
    if not alive:  # Without logs from the other nodes, it is unknown whether they kept running.
        return "lost_all_peers"
    return "" if _have_split_too(history, ring, gone) else "smaller"


def _have_both_halves_lost_quorum(history: LogHistory, host: HostLog, ring: RingChange) -> bool:
    """Return whether an even split is a tie. A QDevice or a quorum option can let one half continue."""
    window_s = get_partition_window_s(history)
    sides = (other for other in history.hosts if other.rings.has_any_within(ring.time_ns, window_s, window_s))
    losses = (side.select(*catalog.NOT_QUORATE).has_any_within(ring.time_ns, window_s, window_s) for side in sides)
    return all(losses) and not has_qdevice(host)


def _has_other_partition_kept_links(history: LogHistory, ring: RingChange, alive: frozenset[str]) -> bool:
    """Return whether a removed node logged a working link to a node in the other partition."""
    window_s = get_failure_detection_s(history)
    return any(
        has_working_links(history, log, change, find_unclean_leavers(history, log, change))
        for log in map(history.find_host, alive)
        if log is not None
        for change in log.rings.find_within(ring.time_ns, window_s, window_s)
        if change.entries[0].channel != CAPTURE_CHANNEL  # A capture doesn't show the state of every link.
    )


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

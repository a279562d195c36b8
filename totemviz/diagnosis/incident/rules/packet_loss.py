"""Rules for a network that drops packets: links that fail briefly, lost tokens, and retransmissions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from totemviz.diagnosis.incident.finding import Finding, FindingValue, make_finding, register_rule
from totemviz.diagnosis.incident.rules.links import LinkHistory, find_unreachable_peer_entries
from totemviz.diagnosis.incident.rules.nics import find_nic_failures
from totemviz.diagnosis.incident.rules.ring_instability import PAUSE_MESSAGES, find_stuck_retransmit
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    SAME_MOMENT_S,
    SETTLING_S,
    get_failure_detection_s,
    get_membership_change_s,
    get_timeouts_ms,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import NO_TIME, PING_LOST, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.units import MS, SECOND

_SYMPTOMS = ("node_unreachable", "link_flapping", "links_interrupted", "mtu_shrank", "mtu_discovery_failed")
"""A lost probe looks like a smaller MTU to knet (`threads_pmtud.c: _handle_check_link_pmtud`)."""
_MIN_LINKS_TO_BLAME = 3
"""With fewer failed links, a node is often common to all of them by chance. Each end of a link counts separately."""
_RESTART_CASES = ("crashed", "new_process", "restarted_in_capture")


class _BriefOutage(NamedTuple):
    """A loss of all links between two nodes that ended soon. `has_survived` means that the membership didn't change."""

    entry: LogEntry
    ends: frozenset[str]
    recovery: LogEntry
    has_survived: bool

    @property
    def time_ns(self) -> int:
        return self.entry.time_ns

    @property
    def link(self) -> tuple[str, str]:
        """The node that reported the outage, and the ID of its peer. Each end judges a link by its own pings."""
        return self.entry.node, self.entry.values[0]


def _find_brief_outages(history: LogHistory, longest_s: float) -> list[_BriefOutage]:
    outages = []
    for host in history.hosts:
        links = LinkHistory(history, host)
        for entry in find_unreachable_peer_entries(host, links):
            if (recovery := links.find_end_of_outage(entry, longest_s)) is not None:
                ends = frozenset((host.name, history.names.get(entry.values[0], entry.values[0])))
                outages.append(_BriefOutage(entry, ends, recovery, links.has_survived(entry)))
    return sorted(outages, key=lambda outage: outage.time_ns)


def _iter_outages_from_loss(history: LogHistory, losses: TimeIndexedList[LogEntry]) -> Iterator[_BriefOutage]:
    """Yield the brief outages, except for a burst that changed the membership without any of the `losses` nearby."""
    for burst in split_at_gaps(_find_brief_outages(history, get_failure_detection_s(history)), SETTLING_S * SECOND):
        if any(each.has_survived or losses.has_any_within(each.time_ns, SETTLING_S, SETTLING_S) for each in burst):
            yield from burst


def _iter_scattered_outages(history: LogHistory) -> Iterator[_BriefOutage]:
    """Yield the outages of each period in which several links failed and recovered independently.

    One fault, even if it recurs, takes its links down within a ping timeout of each other, and restores them together.
    """
    detection_s, timeout_s = get_failure_detection_s(history), get_timeouts_ms(history)["token"] / 2000
    outages = TimeIndexedList(_find_brief_outages(history, 2 * detection_s))
    faults = TimeIndexedList(line for host in history.hosts for line in (*find_nic_failures(host), *host.starts))

    def has_failed_with(outage: _BriefOutage, other: _BriefOutage) -> bool:
        return any(each.link == outage.link for each in outages.find_within(other.time_ns, timeout_s, timeout_s))

    def are_independent(first: _BriefOutage, second: _BriefOutage, *, is_series: bool) -> bool:
        if second.time_ns > first.recovery.time_ns + timeout_s / 2 * SECOND:  # These might be two separate faults.
            return is_series and not (has_failed_with(first, second) or has_failed_with(second, first))
        spread_ns = max(second.time_ns - first.time_ns, abs(second.recovery.time_ns - first.recovery.time_ns))
        return first.link != second.link and spread_ns > max(timeout_s, SAME_MOMENT_S) * SECOND

    for period in split_at_gaps(outages, round(2 * detection_s * SECOND)):
        first_ns, last_ns = period[0].time_ns, period[-1].time_ns
        if len(period) < 3 or faults.has_any_within(first_ns, REACTION_S, (last_ns - first_ns) / SECOND + REACTION_S):
            continue
        is_series = any(min(each.time_ns - first_ns, last_ns - each.time_ns) > timeout_s * SECOND for each in period)
        pairs = ((first, second) for first in period for second in outages.find_within(first.time_ns, 0, SETTLING_S))
        if any(are_independent(*pair, is_series=is_series) for pair in pairs) and not _is_flapping(period, timeout_s):
            yield from period


def _is_flapping(outages: Sequence[_BriefOutage], timeout_s: float) -> bool:
    """Return whether the same links usually fail together, so that any other outages are due to a second fault."""
    bursts = [frozenset(each.link for each in burst) for burst in split_at_gaps(outages, round(timeout_s * SECOND))]
    links, count = Counter(bursts).most_common(1)[0]
    return len(links) >= _MIN_LINKS_TO_BLAME and count >= max(3, len(bursts) / 2)


def _find_common_node(outages: Sequence[_BriefOutage]) -> frozenset[str]:
    """Return the one node that all failed links have in common, or an empty set."""
    common = frozenset.intersection(*(outage.ends for outage in outages)) if outages else frozenset()
    return common if len(common) == 1 else frozenset()


def _find_suspect(outages: Sequence[_BriefOutage]) -> frozenset[str]:
    """Return the node that the outages have in common, unless only that node reported them.

    A node's log or capture shows only that node's links, so the node is part of every outage that it reports.
    """
    if len({outage.link for outage in outages}) < _MIN_LINKS_TO_BLAME:
        return frozenset()
    witnesses = {outage.entry.node for outage in outages}
    return _find_common_node(outages).difference(witnesses if len(witnesses) == 1 else ())


def _get_requested_seqs(retransmit: LogEntry) -> set[str]:
    return set(retransmit.values[0].split())


@register_rule("links_interrupted")
def detect_brief_link_outages(history: LogHistory) -> Iterator[Finding]:
    """Detect that nodes lost all links to each other so briefly that the membership didn't change.

    The rule yields one finding for each series of outages that are at most `INCIDENT_S` apart.
    """
    survived = [each for each in _find_brief_outages(history, get_failure_detection_s(history)) if each.has_survived]
    for outages in split_at_gaps(survived, INCIDENT_S * SECOND):
        ends, common = frozenset().union(*(outage.ends for outage in outages)), _find_common_node(outages)
        is_scattered = not common and len(ends) > 2  # `ends` might then list a node twice, by name and by ID.
        yield make_finding(
            sorted({outage.entry.node for outage in outages} if is_scattered else common or ends),
            [outage.entry for outage in outages],
            "scattered" if is_scattered else "",
            others=sorted(ends - common) if common else None,
            times=len(outages),
            longest=max(outage.recovery.time_ns - outage.time_ns for outage in outages) / MS,
        )


def _proves_loss(period: Sequence[LogEntry], tokens: int, requests: int, *, has_outage: bool) -> bool:
    """Return whether the lost tokens and the retransmit requests in a period are more than outages can explain."""
    moments = len({(entry.time_ns - period[0].time_ns) // (SAME_MOMENT_S * SECOND) for entry in period})
    if tokens:
        return moments >= 2 and tokens + requests > 1
    return moments >= 3 and has_outage and requests > 0  # Retransmissions alone can also mean that a node is slow.


def _find_retransmits_from_loss(history: LogHistory) -> list[LogEntry]:
    joins = TimeIndexedList(
        ring for host in history.hosts for ring in host.rings if ring.joined or (ring.ring_id and not ring.left)
    )
    # A message that never arrives has a finding of its own, because its path is blocked and not lossy.
    stuck = [lines for host in history.hosts if (lines := find_stuck_retransmit(host))]
    stuck_numbers = {
        number for first, last in stuck for number in _get_requested_seqs(first) & _get_requested_seqs(last)
    }
    # Retransmissions are normal during a join or after an outage, because some links are still coming up.
    return [
        entry
        for entry in history.iter_entries(*catalog.RETRANSMIT)
        if entry.time_ns != NO_TIME
        and not joins.has_any_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
        and stuck_numbers.isdisjoint(_get_requested_seqs(entry))
    ]


@register_rule("packet_loss")
def detect_packet_loss(history: LogHistory) -> Iterator[Finding]:
    """Detect a period in which packets were lost repeatedly, unless a paused node explains the signs.

    The rule yields one finding for each period.
    """
    delays = list(history.iter_entries(TOKEN_DELAYED))
    lost_tokens = [entry for entry in delays if entry.values[0] == "lost"]
    isolations = TimeIndexedList(entry for entry in delays if entry.values[0] in ("cut off", "silent"))
    retransmits, lost_pings = _find_retransmits_from_loss(history), history.iter_entries(PING_LOST)
    scattered = TimeIndexedList(_iter_scattered_outages(history))
    if not (lost_tokens or retransmits or scattered):
        return
    losses = TimeIndexedList([*lost_tokens, *retransmits, *lost_pings])
    brief = _iter_outages_from_loss(history, losses)
    outages = TimeIndexedList({id(outage.entry): outage for outage in (*brief, *scattered)}.values())
    pauses = TimeIndexedList(history.iter_entries(*PAUSE_MESSAGES))
    downs = TimeIndexedList(history.iter_entries(*catalog.NO_ACTIVE_LINKS))  # A flapping link loses tokens too.
    signs = sorted((*losses, *(outage.entry for outage in outages)), key=lambda entry: entry.time_ns)
    gap_s = 2 * get_failure_detection_s(history) if scattered else get_membership_change_s(history)
    for period in split_at_gaps(signs, round(gap_s * SECOND)):
        duration_s = (period[-1].time_ns - period[0].time_ns) / SECOND
        failed = outages.find_within(period[0].time_ns, 0, duration_s)
        tokens = sum(entry.template == TOKEN_DELAYED for entry in period)
        requests = sum(entry.count for entry in period if entry.template in catalog.RETRANSMIT)
        unexplained = [each for each in failed if not isolations.has_any_within(each.time_ns, REACTION_S, 0)]
        pings = [entry for entry in period if entry.template == PING_LOST]
        dropped = 0 if downs.has_any_within(period[0].time_ns, SAME_MOMENT_S, duration_s + REACTION_S) else tokens
        is_proven = bool(pings) or _proves_loss(period, dropped, requests, has_outage=bool(unexplained))
        own = scattered.find_within(period[0].time_ns, 0, duration_s) if unexplained else ()
        if (is_proven or own) and not pauses.has_any_within(period[0].time_ns, REACTION_S, duration_s + REACTION_S):
            yield make_finding(
                sorted(set.intersection(*({*ping.values} for ping in pings)) if pings else _find_suspect(failed)),
                sorted((*period, *(outage.recovery for outage in own)), key=lambda entry: entry.time_ns),
                "" if is_proven else "only_links",
                is_scattered=bool(pings or own) or None,
                duration=1000.0 * duration_s,
                is_one_link=len({outage.ends for outage in failed}) == 1 or None,
                pings=len(pings) or None,
                tokens=tokens or None,
                requests=requests or None,
                link_failures=len(failed) or None,
            )


def attribute_to_packet_loss(history: LogHistory, findings: Sequence[Finding]) -> Iterator[Finding]:
    """Yield the findings, except those that blame a node, a link, or the MTU while links fail at random.

    Chance decides which node corosync removes in such a period, so a removal becomes a split that names no node.
    """
    losses = TimeIndexedList(each for each in findings if "is_scattered" in each.values)
    for finding in findings:
        if not _is_during_loss(history, finding, losses) or _has_stayed_unreachable(history, finding):
            yield finding
        elif finding.kind not in _SYMPTOMS and (host := history.find_host(finding.writer)):
            ring = host.get_ring_change(finding.evidence[0])
            if ring is not None and ring.gone:
                values: dict[str, FindingValue] = {"observer": [host.name], "others": ring.gone, "follows_loss": True}
                yield Finding((), finding.evidence, "other_links", values, kind="split")


def _is_during_loss(history: LogHistory, finding: Finding, losses: TimeIndexedList[Finding]) -> bool:
    """Return whether a finding is of a kind that packet loss can produce, and was logged during the `losses`."""
    if (
        finding.kind not in (*_SYMPTOMS, "split", "node_vanished")
        or finding.case in _RESTART_CASES
        or finding.is_current
    ):
        return False
    lines = finding.evidence if finding.kind in _SYMPTOMS else finding.evidence[:1]
    tail_ns = (get_failure_detection_s(history) + SAME_MOMENT_S) * SECOND
    latest = ((line, losses.find_last_before(line.time_ns + REACTION_S * SECOND)) for line in lines)
    others_ns = [
        line.time_ns for line, loss in latest if not loss or line.time_ns > loss.evidence[-1].time_ns + tail_ns
    ]
    if finding.kind == "link_flapping" and 0 < len(others_ns) < len(lines):  # One other outage doesn't make a series.
        return others_ns[-1] - others_ns[0] <= REACTION_S * SECOND
    return not others_ns


def _has_stayed_unreachable(history: LogHistory, finding: Finding) -> bool:
    """Return whether links to a finding's nodes failed at about its time, and none of their links recovered."""
    window_s, changes = get_failure_detection_s(history), set[bool]()
    nodes = history.resolve_names(finding.nodes)
    if any(host.select(PING_LOST).has_any_within(finding.time_ns, window_s, window_s) for host in history.hosts):
        # Heavy loss keeps links down too, but a capture shows whether a node fell silent.
        delays = (host.select(TOKEN_DELAYED).find_within(finding.time_ns, 2 * window_s, 0) for host in history.hosts)
        if all(delay.values[0] == "lost" for each in delays for delay in each):
            return False
    for host in history.hosts:
        for line in host.select(*catalog.LINK_DOWN, *catalog.LINK_UP).find_within(finding.time_ns, window_s, window_s):
            if nodes & history.resolve_names((host.name, line.values[0])):
                changes.add(line.template in catalog.LINK_UP)
    return changes == {False} and finding.kind != "link_flapping"

"""Rules for corosync links and their MTU, based on knet messages and `corosync-cfgtool` output."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property

from totemviz.diagnosis.incident.finding import (
    Finding,
    make_finding,
    register_host_rule,
    register_output_rule,
    register_rule,
)
from totemviz.diagnosis.incident.rules.membership.departures import find_clean_leavers, find_unclean_leavers
from totemviz.diagnosis.incident.rules.nics import check_own_addresses, find_nic_failures, find_outlier_address
from totemviz.diagnosis.incident.rules.ring_instability import MIN_REPEATS, split_at_recoveries
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    RESTART_S,
    SAME_MOMENT_S,
    SERIES_S,
    SETTLING_S,
    get_failure_detection_s,
    get_link_detection_window_s,
    get_membership_change_s,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.command_output import LinkStatus, PingOutput
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.replay.logs.time_index import T, TimeIndexedList
from totemviz.units import MS, SECOND

STARTUP_MESSAGES = (*catalog.LINK_SET_UP, *catalog.WATCHDOG_OFF)
"""Messages that indicate a corosync start. The last one remains even if a log has only warnings."""
INITIAL_MTU = 469
"""The packet size at which knet starts path MTU discovery."""
_MAX_MTU_DIP_BYTES = 16
"""If the largest probe is lost, the MTU decreases by one byte or one AES block.

See `threads_pmtud.c: _handle_check_link_pmtud`.
"""


class LinkHistory:
    """An index of one node's knet link messages, for judging whether a link that went down indicates a fault.

    Args:
        history: The logs of all nodes.
        host: The log of the node.

    Attributes:
        downs: The entries in which a link went down, by (peer's node ID, link number).
    """

    def __init__(self, history: LogHistory, host: HostLog) -> None:
        self._history, self._host = history, host
        self._detection_s, self._change_s = get_failure_detection_s(history), get_membership_change_s(history)
        self._others = [other for other in history.hosts if other is not host]
        self.downs: dict[tuple[str, str], list[LogEntry]] = defaultdict(list)
        for entry in host.iter_entries(*catalog.LINK_DOWN):
            self.downs[entry.values[0], entry.values[1]].append(entry)
        self._downs_by_peer = _index_by_peer(
            (entry.values[0], entry) for entry in host.iter_entries(*catalog.LINK_DOWN)
        )
        ups = [(entry.values[0], entry) for entry in host.iter_entries(*catalog.LINK_UP)]
        self._ups = _index_by_peer(
            ups + [(entry.values[1], entry) for entry in host.iter_entries(*catalog.LINK_UP_AGAIN)]
        )
        self._clean_leaves = _index_by_peer(
            (node, ring) for ring in host.rings for node in find_clean_leavers(history, host, ring)
        )
        self._unclean_leaves = _index_by_peer(
            (node, ring) for ring in host.rings for node in find_unclean_leavers(history, host, ring)
        )

    def is_explained_by_stop(self, peer: str, entry: LogEntry) -> bool:
        """Return whether a clean shutdown of either end, or the peer's fencing, explains that a link is down.

        `peer` is the ID of the node at the other end of the link.
        """
        leaves = self._clean_leaves[peer].find_within(entry.time_ns, self._change_s, self._change_s)
        next_up = self._ups[peer].find_first_since(entry.time_ns + 1)
        leaves = [ring for ring in leaves if not self._history.find_full_ring(ring.time_ns, entry.time_ns)]
        has_left = any(next_up is None or next_up.time_ns > ring.time_ns for ring in leaves)
        stopped = any(
            other.local_id in (peer, "") and other.is_stopping(entry.time_ns, RESTART_S, REACTION_S)
            for other in self._others
        )
        has_left = has_left or (entry.time_ns == NO_TIME and bool(self._clean_leaves[peer]))
        expiries = (other.select(*catalog.WATCHDOG_EXPIRED) for other in self._others if other.local_id == peer)
        is_fenced = any(lines.has_any_within(entry.time_ns, 2 * SETTLING_S, 0) for lines in expiries)
        return has_left or stopped or is_fenced or self._host.is_stopping(entry.time_ns)

    def is_membership_lost(self, peer: str, entry: LogEntry) -> bool:
        """Return whether the node with the ID `peer` dropped out of the membership at about the time of a log entry.

        A clean leave doesn't count.
        """
        return self._unclean_leaves[peer].has_any_within(entry.time_ns, SETTLING_S, self._change_s)

    def is_startup_noise(self, peer: str, entry: LogEntry) -> bool:
        """Return whether a log entry about an unreachable peer only means that the link hadn't come up yet.

        That is normal just after corosync starts. `peer` is the ID of the node at the other end of the link.
        """
        if self._downs_by_peer[peer].has_any_within(entry.time_ns, SETTLING_S, SAME_MOMENT_S):
            return False
        if not self._host.is_starting(entry.time_ns) and not self._host.select(*STARTUP_MESSAGES).has_any_within(
            entry.time_ns, self._change_s, REACTION_S
        ):
            soon = self._ups[peer].find_within(entry.time_ns, 0, SETTLING_S)
            is_new = self._is_about_to_join(peer, entry.time_ns)
            return is_new or any((up.time_ns, up.line) > (entry.time_ns, entry.line) for up in soon)
        ends_here = self._host.entries.find_first_since(entry.time_ns + REACTION_S * SECOND) is None
        # A filtered log can show that the peer joined, but not that its link came up.
        has_joined = any(peer in (ring.members or ()) for ring in self._host.rings)
        has_only_warnings = self._host.is_starting(entry.time_ns, SAME_MOMENT_S / 2) and not (
            self._host.rings or self._host.select(*catalog.BEST_LINK)
        )
        return bool(self._ups[peer]) or has_joined or ends_here or has_only_warnings or self._is_stopped(peer, entry)

    def _is_stopped(self, peer: str, entry: LogEntry) -> bool:
        """Return whether the last thing that the other logs show about a peer before an entry is a clean leave."""
        changes = (
            (other, ring)
            for other in self._others
            for ring in other.rings
            if NO_TIME < ring.time_ns <= entry.time_ns and peer in ring.gone | ring.joined
        )
        if (last := max(changes, key=lambda change: change[1].time_ns, default=None)) is None:
            return False
        own = self._history.find_host(peer)
        start = own.starts.find_last_before(entry.time_ns) if own is not None else None
        has_restarted = start is not None and start.time_ns > last[1].time_ns
        return not has_restarted and peer in find_clean_leavers(self._history, *last)

    def _is_about_to_join(self, peer: str, time_ns: int) -> bool:
        """Return whether a peer joins in the next membership. If this node's log lacks one, another log can show it."""
        own = self._host.rings.find_within(time_ns, 0, SETTLING_S)
        if own and (own[0].joined or own[0].left):  # An excerpt can end before these lines.
            return peer in own[0].joined
        rings = [ring for other in self._others for ring in other.rings.find_within(time_ns, 0, SETTLING_S)[:1]]
        is_last = self._host.entries.find_first_since(time_ns + REACTION_S * SECOND) is None  # Then a start is enough.
        return any(peer in ring.joined - ring.left and (ring.size != 1 or is_last) for ring in rings)

    def measure_brief_outage_ms(self, entry: LogEntry) -> float | None:
        """Return how long a peer was unreachable after a `host: N has no active links` entry.

        The result is None if no link came back before the peer would have been removed, or if the entry is another
        knet message about a peer.
        """
        up = self.find_end_of_outage(entry, self._detection_s)
        return None if up is None else (up.time_ns - entry.time_ns) / MS

    def find_end_of_outage(self, entry: LogEntry, within_s: float) -> LogEntry | None:
        """Return the line in which a link came back soon after a `host: N has no active links` entry, or None."""
        soon = self._ups[entry.values[0]].find_within(entry.time_ns, 0, within_s)
        later = (up for up in soon if (up.time_ns, up.line) > (entry.time_ns, entry.line))
        return next(later, None) if entry.template in catalog.NO_ACTIVE_LINKS else None

    def has_survived(self, entry: LogEntry) -> bool:
        """Return whether the outage in a `host: N has no active links` entry was harmless.

        It was harmless if a link came back within seconds, the ring kept working, and no NIC of this node
        failed. If an excerpt omits a new membership, the synchronization of pmxcfs can still reveal it.
        """
        syncs = self._host.select(*catalog.DATA_SYNCING, *catalog.DATA_SYNCED)
        has_changed = self._host.rings.has_any_within(entry.time_ns, SAME_MOMENT_S, 2 * self._detection_s)
        has_changed = has_changed or syncs.has_any_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
        has_changed |= self._host.select(*catalog.TOKEN_LOST).has_any_within(entry.time_ns, 0, self._detection_s)
        return self.measure_brief_outage_ms(entry) is not None and not has_changed and not self._has_nic_failed

    @cached_property
    def _has_nic_failed(self) -> bool:
        return bool(find_nic_failures(self._host))


def _index_by_peer(pairs: Iterable[tuple[str, T]]) -> dict[str, TimeIndexedList[T]]:
    """Build a time index for each peer from (peer, item) pairs. Unknown peers get an empty index."""
    by_peer: dict[str, list[T]] = defaultdict(list)
    for peer, item in pairs:
        by_peer[peer].append(item)
    return defaultdict(lambda: TimeIndexedList(()), {peer: TimeIndexedList(items) for peer, items in by_peer.items()})


def _select_affected_nodes(history: LogHistory, host: HostLog, peers: Iterable[str], first: LogEntry) -> list[str]:
    """Return the lost peers, or the host itself if it lost all of the several peers that it had before a line."""
    lost, ring = set(peers), host.rings.find_last_before(first.time_ns)
    known = ring.members - {host.local_id} if ring is not None and ring.members else history.get_peer_ids(host)
    logs = [log for log in map(history.find_host, lost) if log is not None]
    # Peers that keep running lose their links to this host too.
    downs = (log.select(*catalog.LINK_DOWN).find_possibly_within(first.time_ns, SETTLING_S, SETTLING_S) for log in logs)
    is_mutual = len(logs) < len(lost) or any(down.values[0] not in lost for lines in downs for down in lines)
    # A log without memberships might not mention the peers that kept working.
    reports = (
        log.iter_entries(*catalog.LINK_DOWN, *catalog.NO_ACTIVE_LINKS) for log in history.hosts if log is not host
    )
    is_shared = ring is None and any(lost <= {entry.values[0] for entry in entries} for entries in reports)
    return [host.name] if len(lost) > 1 and lost >= known and is_mutual and not is_shared else sorted(lost)


# Unreachable nodes


def find_unreachable_peer_entries(host: HostLog, links: LinkHistory) -> list[LogEntry]:
    """Return the entries in which a node reports that it can't reach a peer on any link.

    Entries are left out if a start, a clean shutdown, a fencing, or a pause of corosync explains them.

    Args:
        host: The log of the node.
        links: The `LinkHistory` of the same node.
    """
    return [
        entry
        for entry in host.iter_entries(*catalog.NO_ACTIVE_LINKS, *catalog.NOT_REACHABLE_YET)
        if not links.is_explained_by_stop(entry.values[0], entry)
        and not links.is_startup_noise(entry.values[0], entry)
        and not host.select(*catalog.NOT_SCHEDULED).find_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
    ]


@register_rule("node_unreachable")
def detect_unreachable_node(history: LogHistory) -> Iterator[Finding]:
    """Detect that all links to a node are down.

    The rule yields one finding for each group of peers that a node lost at the same time, according to its log or its
    `corosync-cfgtool` output.
    """
    for host in history.hosts:
        links = LinkHistory(history, host)
        losses = [entry for entry in find_unreachable_peer_entries(host, links) if not links.has_survived(entry)]
        for period in split_at_recoveries(history, host, losses):
            yield from _detect_lost_peers(history, host, period)
        if address_errors := [
            entry for entry in host.iter_entries(*catalog.ADDRESS_GONE) if not host.is_stopping(entry.time_ns)
        ]:
            yield make_finding([host.name], address_errors, "address_gone", is_explained=True)
    for output in history.get_outputs(LinkStatus):
        links_to = output.group_by_node()
        dead = [node for node, links in links_to.items() if not any(links.values())]
        if dead and not check_own_addresses(history, output):
            keys = [f"{link} {node}" for node in dead for link in links_to[node]]
            case = (
                "answers_ping" if history.get_outputs(PingOutput) else "several_peers" if len(dead) > 1 else "one_peer"
            )
            own = [output.local_id or output.host]
            yield make_finding(dead, output.to_entries(*keys), case, observer=own, networks=", ".join(output.addresses))


def _detect_lost_peers(history: LogHistory, host: HostLog, losses: list[LogEntry]) -> Iterator[Finding]:
    """Yield a finding for the first loss of each peer, together with the peers that were lost at the same time."""
    reported: set[str] = set()
    was_isolated = False
    while new := [entry for entry in losses if entry.values[0] not in reported]:
        first_ns = min(entry.time_ns for entry in new)
        simultaneous: dict[str, LogEntry] = {}  # This includes peers that had also been lost earlier.
        for entry in losses:
            if 0 <= entry.time_ns - first_ns <= REACTION_S * SECOND:
                simultaneous.setdefault(entry.values[0], entry)
        just_lost = {entry.values[0] for entry in losses if 0 < first_ns - entry.time_ns <= REACTION_S * SECOND}
        # If this node is isolated again, a peer that has joined since the last time isn't to blame.
        if not (was_isolated and reported <= just_lost):
            yield (finding := _make_unreachable_finding(history, host, simultaneous))
            was_isolated = host.name in finding.nodes
        reported |= simultaneous.keys()


def _make_unreachable_finding(history: LogHistory, host: HostLog, lost: dict[str, LogEntry]) -> Finding:
    """Create the finding for peers that a node couldn't reach."""
    lines = sorted(lost.values(), key=lambda entry: entry.time_ns)
    case = "packets_ignored" if all(entry.template in catalog.NOT_REACHABLE_YET for entry in lines) else ""
    is_simultaneous = lines[-1].time_ns - lines[0].time_ns <= get_link_detection_window_s(history) * SECOND
    return make_finding(
        _select_affected_nodes(history, host, lost, lines[0]) if is_simultaneous else sorted(lost),
        lines,
        case,
        observer=[host.name],
        others=sorted(lost),
        until=_find_restoration(host, lines),
        is_staggered=not is_simultaneous or None,
    )


def _find_restoration(host: HostLog, losses: list[LogEntry]) -> LogEntry | None:
    """Return the line in which the last lost peer is reachable again, unless a membership is logged in the meantime."""
    ends = []
    for loss in losses:
        ups = (up for up in host.select(*catalog.LINK_UP).iter_since(loss.time_ns) if up.follows(loss))
        if (end := next((up for up in ups if (up.values[0], up.pid) == (loss.values[0], loss.pid)), None)) is None:
            return None
        ends.append(end)
    last = max(ends, key=lambda end: end.time_ns)
    outage_s = (last.time_ns - losses[0].time_ns) / SECOND
    has_changed = host.rings.has_any_within(last.time_ns, outage_s + SETTLING_S, SETTLING_S)
    return None if has_changed or last.time_ns == NO_TIME else last


# Single links


def _find_single_link_failures(
    history: LogHistory, host: HostLog, repeated: bool
) -> dict[str, dict[str, list[LogEntry]]]:
    """Return the link-down lines by link number and peer, except those caused by the loss of a node.

    With `repeated`, return the links that went down at least twice. Otherwise, return those that went down once.
    """
    links, pauses = LinkHistory(history, host), host.select(*catalog.NOT_SCHEDULED)
    unreachable = _index_by_peer((entry.values[0], entry) for entry in host.iter_entries(*catalog.NO_ACTIVE_LINKS))
    by_link: dict[str, dict[str, list[LogEntry]]] = defaultdict(dict)
    for (peer, link), downs in links.downs.items():
        failures = [entry for entry in downs if not links.is_explained_by_stop(peer, entry)]
        failures = [down for down in failures if not pauses.has_any_within(down.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)]
        series = TimeIndexedList(failures if len(failures) > 2 else ())
        failures = [  # A node can fail twice although its link is fine.
            down
            for down in failures
            if not links.is_membership_lost(peer, down) or series.find_within(down.time_ns, SERIES_S, SERIES_S)[1:]
        ]
        if failures[2:] and links.is_membership_lost(peer, failures[0]):
            first = _find_peers_lost_with(host, failures[0])
            if all(first < _find_peers_lost_with(host, down) for down in failures[1:]):
                del failures[0]  # The peer had failed before this node's link began to flap.
        if len(failures) == len({frozenset(_find_peers_lost_with(host, down)) for down in failures}) == 2 and (
            history.find_full_ring(failures[0].time_ns, failures[1].time_ns)
        ):
            continue  # These were two different outages, each of which has its own finding.
        shared = [down for down in failures if _find_peers_lost_with(host, down) != {peer}] if failures[2:] else []
        if len(shared) == 1 and all(
            links.is_membership_lost(each, shared[0]) for each in _find_peers_lost_with(host, shared[0])
        ):
            failures.remove(shared[0])  # That was a partition, which says nothing about the link to this peer.
        if len(failures) == 1 and unreachable[peer].has_any_within(failures[0].time_ns, SAME_MOMENT_S, REACTION_S):
            continue
        if failures and (len(failures) > 1) == repeated:
            by_link[link][peer] = failures
    return by_link


def _find_peers_lost_with(host: HostLog, down: LogEntry) -> set[str]:
    """Return the IDs of the peers to which a link went down at about the same time as in the line `down`."""
    lines = host.select(*catalog.LINK_DOWN).find_within(down.time_ns, REACTION_S, REACTION_S)
    return {line.values[0] for line in lines if line.values[1] == down.values[1]}


def find_token_delayed_by_link(history: LogHistory, down_ns: int) -> LogEntry | None:
    """Return the late token that dates the failure of a link, which knet noticed only at `down_ns`, or None."""
    delays = history.iter_entries(TOKEN_DELAYED)
    recent = [entry for entry in delays if 0 <= down_ns - entry.time_ns <= REACTION_S * SECOND]
    is_only_delay = len({entry.time_ns for entry in recent}) == 1  # Possible token holders share a timestamp.
    return recent[0] if is_only_delay and recent[0].values[0] in ("lost", "one of them") else None


@register_rule("link_down")
def detect_link_down(history: LogHistory) -> Iterator[Finding]:
    """Detect that a link was down, without any sign that the node was unreachable.

    The rule yields one finding for each failed link in a node's log or `corosync-cfgtool` output.
    """
    for host in history.hosts:
        for link, peers in _find_single_link_failures(history, host, repeated=False).items():
            downs = [entry for entries in peers.values() for entry in entries]
            first = next(iter(peers))
            best = _find_replacement_link(host, downs[0], first)
            down_ns = min(down.time_ns for down in downs)
            delay = find_token_delayed_by_link(history, down_ns)
            yield make_finding(
                _select_affected_nodes(history, host, peers, downs[0]),
                downs,
                earlier_ms=0 if delay is None else (down_ns - delay.time_ns + 1) / MS,
                link=link,
                observer=[host.name],
                others=sorted(peers),
                until=_find_link_recovery(host, downs[0], link, first),
                active_link=best if best != link else None,
            )
        yield from _detect_faulty_rings(host, repeated=False)
    for output in history.get_outputs(LinkStatus):
        yield from _detect_links_down_in_status(history, output)


def _detect_links_down_in_status(history: LogHistory, output: LinkStatus) -> Iterator[Finding]:
    """Detect links that are down while another link to the same node is up, and check their addresses."""
    links_to = output.group_by_node()
    alive = {node: links for node, links in links_to.items() if any(links.values())}
    for index, link in enumerate(sorted({link for links in links_to.values() for link in links})):
        disconnected = [node for node, links in alive.items() if not links.get(link, True)]
        if not disconnected:
            continue
        lines = output.to_entries(*(f"{link} {node}" for node in disconnected))
        outlier_address = find_outlier_address(history, disconnected[0], index) if len(disconnected) == 1 else ""
        case = "current"
        if outlier_address:
            case = "different_network"
        elif any(phrases.FAULTY_RING.search(line.text) for line in lines):
            case = "marked_faulty"
        elif len(disconnected) == len(links_to) > 1:
            case = "all_peers"
        yield make_finding(
            disconnected, lines, case, link=link, observer=[output.local_id or output.host], address=outlier_address
        )


def _detect_faulty_rings(host: HostLog, *, repeated: bool) -> Iterator[Finding]:
    """Detect link failures in corosync 2, which calls links rings and doesn't log the peer."""
    by_ring: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in host.iter_entries(*catalog.RING_FAULTY):
        by_ring[entry.values[-3]].append(entry)
    for ring, lines in by_ring.items():
        if (len(lines) > 1) == repeated:
            yield make_finding([], lines, "faulty", link=ring, observer=[host.name], times=len(lines))


def _find_link_recovery(host: HostLog, down: LogEntry, link: str, peer: str) -> LogEntry | None:
    ups = [entry for entry in host.iter_entries(*catalog.LINK_UP) if entry.values[:2] == (peer, link)]
    ups += [entry for entry in host.iter_entries(*catalog.LINK_UP_AGAIN) if entry.values == (link, peer)]
    timed = (entry for entry in ups if entry.time_ns != NO_TIME and entry.time_ns >= down.time_ns)
    return min(timed, key=lambda up: up.time_ns, default=None)


def _find_replacement_link(host: HostLog, down: LogEntry, peer: str) -> str:
    after = (
        entry
        for entry in host.iter_entries(*catalog.BEST_LINK)
        if entry.values[0] == peer and entry.time_ns >= down.time_ns
    )
    return next((entry.values[1] for entry in after), "")


def _iter_flapping_links(history: LogHistory, host: HostLog) -> Iterator[tuple[str, dict[str, list[LogEntry]]]]:
    """Yield (link number, link-down lines by peer). A peer whose link flapped before all others is a separate fault."""
    for link, peers in _find_single_link_failures(history, host, repeated=True).items():
        first, *others = sorted(peers, key=lambda peer: peers[peer][0].time_ns)
        until_ns = peers[others[0]][0].time_ns - REACTION_S * SECOND if others else NO_TIME
        if (count := sum(down.time_ns < until_ns for down in peers[first])) > 1:
            yield link, {first: peers[first][:count]}
            del peers[first][:count]
        yield link, {peer: downs for peer, downs in peers.items() if downs}


@register_host_rule("link_flapping")
def detect_link_flapping(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a link that went down at least twice.

    The rule yields one finding for each such link in the log.
    """
    for link, peers in _iter_flapping_links(history, host):
        downs = [entry for entries in peers.values() for entry in entries]
        most = max(sum(entry.count for entry in entries) for entries in peers.values())
        other_side = TimeIndexedList(
            entry
            for other in history.hosts
            for entry in other.iter_entries(*catalog.LINK_DOWN)
            if other is not host and entry.values[1] == link
            if entry.values[0] == host.local_id or (len(history.hosts) == 2 and not host.local_id)
        )
        one_way = other_side and not any(
            other_side.has_any_within(down.time_ns, REACTION_S, REACTION_S) for down in downs
        )
        # knet can miss a short outage, so one of the links might have gone down only once.
        lost = {*peers, *(_find_peers_lost_with(host, downs[0]) if len(peers) > 1 else ())}
        is_own = _select_affected_nodes(history, host, lost, downs[0]) == [host.name]
        yield make_finding(
            [host.name] if is_own else sorted(peers),
            sorted(downs, key=lambda entry: entry.time_ns),
            link=link,
            observer=[host.name],
            others=sorted(peers),
            times=most,
            one_way=one_way or None,
            is_own=(is_own and len(history.hosts) == 1) or None,
        )
    yield from _detect_faulty_rings(host, repeated=True)


@register_output_rule("links_up", LinkStatus)
def detect_healthy_links(history: LogHistory, output: LinkStatus) -> Iterator[Finding]:
    """Detect that `corosync-cfgtool` shows all links of a node as connected.

    The rule yields one finding for each such output.
    """
    links_to = output.group_by_node()
    # Outputs have no times, so one that shows a failed link outweighs the same node's other outputs.
    own = (
        each for each in history.get_outputs(LinkStatus) if (each.local_id, each.host) == (output.local_id, output.host)
    )
    if links_to and all(all(each.up.values()) for each in own):
        count = len({link for links in links_to.values() for link in links})
        lines = output.to_entries(*output.lines)
        yield make_finding(
            [output.local_id or output.host], lines, "one" if count == 1 else "", count=count, others=links_to
        )


# MTU


def _is_mtu_dip(history: LogHistory, line: LogEntry) -> bool:
    """Return whether all MTU changes near a line are temporary decreases that lost probes can explain.

    Such a decrease is small, or comes while links are failing. If both apply, the log can end before the MTU recovers.
    While a link keeps failing, any decrease counts.
    """
    if (host := history.find_host(line.node)) is None:
        return False
    changes = host.select(*catalog.LINK_MTU)
    nearby = changes.find_within(line.time_ns, SAME_MOMENT_S / 2, SAME_MOMENT_S / 2)
    # knet warns about the first lost probe, and changes the MTU when the search has ended.
    current = [each.values for each in nearby or changes.find_within(line.time_ns, 0, SETTLING_S)[:1]]
    later = [each.values for each in changes.find_within(line.time_ns, 0, INCIDENT_S)]
    downs = host.select(*catalog.LINK_DOWN).find_within(line.time_ns, SERIES_S, SERIES_S)
    is_at_end = host.entries.find_first_since(line.time_ns + SERIES_S * SECOND) is None
    if any(count >= MIN_REPEATS for count in Counter(down.values[:2] for down in downs).values()):
        return True  # Even the small pings keep getting lost.
    if line.template not in catalog.LINK_MTU and any(
        abs(each.time_ns - line.time_ns) < REACTION_S * SECOND for each in downs
    ):
        return True  # A small ping was lost together with the probe.
    current = [each for each in current if parse_number(each[3]) < parse_number(each[2])]
    for peer, link, before, now in current:
        decrease = parse_number(before) - parse_number(now)
        signs = decrease <= _MAX_MTU_DIP_BYTES, any(down.values[1] == link for down in downs)
        if not (any(signs) if (peer, link, now, before) in later else all(signs) and is_at_end):
            return False
    return bool(current)


@register_rule("mtu_shrank")
def detect_mtu_decrease(history: LogHistory) -> Iterator[Finding]:
    """Detect that a link's MTU decreased. Normal discovery only raises it.

    The rule yields one finding for each such log line.
    """
    for entry in history.iter_entries(*catalog.LINK_MTU):
        peer, link, before, now = entry.values
        if INITIAL_MTU < parse_number(now) < parse_number(before) and not _is_mtu_dip(history, entry):
            yield make_finding([peer], [entry], link=link, observer=[entry.node], bytes=now, before=before)


@register_rule("mtu_discovery_failed")
def detect_mtu_discovery_failure(history: LogHistory) -> Iterator[Finding]:
    """Detect that knet's path MTU discovery failed.

    The rule yields one finding for each node whose log shows this.
    """
    failed = {host.name: list(host.iter_entries(*catalog.MTU_DISCOVERY_FAILED)) for host in history.hosts}
    failed = {name: [line for line in lines if not _is_mtu_dip(history, line)] for name, lines in failed.items()}
    mtu_errors = {
        name: match
        for name, lines in failed.items()
        if lines and (match := phrases.UNACKNOWLEDGED_MTU.search(lines[0].text))
    }
    peers = {match[2] for match in mtu_errors.values()}
    for name, lines in failed.items():
        if (match := mtu_errors.get(name)) is not None:
            case = "several_senders" if len(peers) == 1 < len(mtu_errors) else "one_sender"
            yield make_finding([name], lines, case, is_explained=True, bytes=match[1], other=[match[2]], link=match[3])
        elif lines:
            yield make_finding([name], lines)

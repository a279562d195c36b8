"""Links: who can be reached over which, in knet's own words and in those of ``corosync-cfgtool``."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

from totemviz.diagnosis.incident.finding import Finding, found, rule
from totemviz.diagnosis.incident.rules.membership import announced, silently_gone
from totemviz.diagnosis.incident.rules.nics import card_failures, elsewhere, own_addresses
from totemviz.diagnosis.incident.rules.ring import NO_TOKEN
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import Links, Ping
from totemviz.replay.logs.history import History, HostLog, amount
from totemviz.replay.logs.time_index import Moments, T
from totemviz.units import SECOND

SETTING_UP = (*row.LINK_SET_UP, *row.WATCHDOG_OFF)
"""Of a start; the last one is there, too, if only warnings were kept."""
SEARCH_BEGINS = 469
"""The packet size with which knet begins to look for the MTU."""
_WITH_THE_RING_S = 30.0
_TOGETHER_S = 10
_OUTLASTED_S = 8
"""Token and consensus of a small cluster."""
_TOO_BIG = re.compile(r"reporting MTU: (\d+) bytes for host (\d+) link (\d+)")


class _Links:
    """The links of one node: when each went down, and which peers had none left."""

    def __init__(self, past: History, host: HostLog) -> None:
        self._host = host
        self._others = [other for other in past.hosts if other is not host]
        self.downs: dict[tuple[str, str], list[LogEntry]] = defaultdict(list)
        for entry in host.of(*row.LINK_DOWN):
            self.downs[entry.values[0], entry.values[1]].append(entry)
        self._fell = _by_peer((entry.values[0], entry) for entry in host.of(*row.LINK_DOWN))
        ups = [(entry.values[0], entry) for entry in host.of(*row.LINK_UP)]
        self._ups = _by_peer(ups + [(entry.values[1], entry) for entry in host.of(*row.LINK_UP_AGAIN)])
        self._left = _by_peer((node, ring) for ring in host.rings for node in announced(past, host, ring))
        self._silent = _by_peer((node, ring) for ring in host.rings for node in silently_gone(past, host, ring))

    def left(self, peer: str, entry: LogEntry) -> bool:
        """Did the peer, or this node, go in order about then? Its links go down with it."""
        goodbyes = self._left[peer].within(entry.time_ns, _WITH_THE_RING_S, _WITH_THE_RING_S)
        back = self._ups[peer].first(entry.time_ns + 1)
        goodbye = any(back is None or back.time_ns > ring.time_ns for ring in goodbyes)
        stopped = any(other.own in (peer, "") and other.stopping(entry.time_ns, 60, 5) for other in self._others)
        goodbye = goodbye or (entry.time_ns == NO_TIME and bool(self._left[peer]))
        return goodbye or stopped or self._host.stopping(entry.time_ns)

    def with_ring(self, peer: str, entry: LogEntry) -> bool:
        """Did the ring lose the peer about then, too?"""
        return self._silent[peer].near(entry.time_ns, 10, _WITH_THE_RING_S)

    def first_seen(self, peer: str, entry: LogEntry) -> bool:
        """Was there no link to the peer *yet*? Every start begins so; it is harmless if one came up later."""
        if self._fell[peer].near(entry.time_ns, 10, 1):
            return False
        if not self._host.starting(entry.time_ns) and not self._host.said(*SETTING_UP).near(entry.time_ns, 30, 5):
            soon = self._ups[peer].within(entry.time_ns, 0, 10)
            return any((up.time_ns, up.line) > (entry.time_ns, entry.line) for up in soon)
        ends_here = self._host.said().first(entry.time_ns + 5 * SECOND) is None
        return bool(self._ups[peer]) or ends_here

    def outlasted(self, peer: str, entry: LogEntry) -> float | None:
        """For how many milliseconds there was no link to the peer, if nobody left the ring meanwhile."""
        soon = self._ups[peer].within(entry.time_ns, 0, _OUTLASTED_S)
        up = next((up for up in soon if (up.time_ns, up.line) > (entry.time_ns, entry.line)), None)
        left = self._host.rings.near(entry.time_ns, 2, 2 * _OUTLASTED_S) or card_failures(self._host)
        return None if up is None or left else (up.time_ns - entry.time_ns) / 1e6


def _by_peer(seen: Iterable[tuple[str, T]]) -> dict[str, Moments[T]]:
    """When something was said of each peer."""
    by_peer: dict[str, list[T]] = defaultdict(list)
    for peer, one in seen:
        by_peer[peer].append(one)
    return defaultdict(lambda: Moments(()), {peer: Moments(ones) for peer, ones in by_peer.items()})


def _told_from_larger(past: History, host: HostLog, peers: Iterable[str]) -> list[str]:
    """A node that loses all others at once is the one it happened to."""
    lost = set(peers)
    return [host.name] if len(lost) > 1 and lost >= past.others(host) else sorted(lost)


# ------------------------------------------------------------------------------------------------- nobody reached


@rule
def node_unreachable(past: History) -> Iterator[Finding]:
    """No link to a node is up."""
    for host in past.hosts:
        links = _Links(past, host)
        every = [
            entry
            for entry in host.of(*row.NO_ACTIVE_LINKS, *row.NOT_REACHABLE_YET)
            if not links.left(entry.values[0], entry) and not links.first_seen(entry.values[0], entry)
        ]
        told: set[str] = set()
        while new := [entry for entry in every if entry.values[0] not in told]:
            first_ns = min(entry.time_ns for entry in new)
            near: dict[str, LogEntry] = {}  # at one time, with those that had been lost before, too
            for entry in every:
                if 0 <= entry.time_ns - first_ns <= _TOGETHER_S * SECOND:
                    near.setdefault(entry.values[0], entry)
            yield _without_links(past, host, links, near)
            told |= near.keys()
        if gone := [entry for entry in host.of(*row.ADDRESS_GONE) if not host.stopping(entry.time_ns)]:
            yield found([host.name], gone, "address_gone", says_why=True)
    for output in past.shown(Links):
        links_to = output.by_node()
        dead = [node for node, links in links_to.items() if not any(links.values())]
        if dead and not own_addresses(past, output):
            keys = [f"{link} {node}" for node in dead for link in links_to[node]]
            case = "answers_ping" if past.shown(Ping) else "of_all" if len(dead) > 1 else "of_one"
            own = [output.own or output.host]
            yield found(dead, output.shows(*keys), case, by=own, networks=", ".join(output.addresses))


def _without_links(past: History, host: HostLog, links: _Links, lost: dict[str, LogEntry]) -> Finding:
    """Whom a node did not reach any more, and whether the ring outlasted it."""
    lines = sorted(lost.values(), key=lambda entry: entry.time_ns)
    drops = {entry.line: entry for entry in (*lines, *host.of(*row.NO_ACTIVE_LINKS)) if entry.values[0] in lost}
    away_ms = [links.outlasted(entry.values[0], entry) for entry in drops.values()]
    downs = [one for one in host.of(*row.LINK_DOWN) if host.said(*row.NO_ACTIVE_LINKS).near(one.time_ns, 1, 1)]
    case = "heard" if all(entry.template in row.NOT_REACHABLE_YET for entry in lines) else ""
    longest = max(filter(None, away_ms)) if all(away_ms) else None
    return found(
        _told_from_larger(past, host, lost),
        lines,
        "outlasted" if longest is not None else case,
        says_why=longest is not None,
        by=[host.name],
        others=sorted(lost),
        longest=longest,
        times=len(drops),
        all_links=[host.name] if len({one.values[1] for one in downs}) > 1 else (),
    )


# ------------------------------------------------------------------------------------------------- one of several


def _single_links(past: History, host: HostLog, often: bool) -> dict[str, dict[str, list[LogEntry]]]:
    """Downs by link and peer, of links that went down twice or more, or once; without those that went with a node."""
    links = _Links(past, host)
    unreachable = _by_peer((entry.values[0], entry) for entry in host.of(*row.NO_ACTIVE_LINKS))
    single: dict[str, dict[str, list[LogEntry]]] = defaultdict(dict)
    for (peer, link), downs in links.downs.items():
        own = [entry for entry in downs if not links.left(peer, entry)]
        if len(own) == 1:
            cut_off = unreachable[peer]
            own = [down for down in own if not cut_off.near(down.time_ns, 2, 5) and not links.with_ring(peer, down)]
        if own and (len(own) > 1) == often:
            single[link][peer] = own
    return single


@rule
def link_down(past: History) -> Iterator[Finding]:
    """One link was down, another carried on."""
    for host in past.hosts:
        for link, peers in _single_links(past, host, often=False).items():
            downs = [entry for entries in peers.values() for entry in entries]
            first = next(iter(peers))
            best = _best(host, downs[0], first)
            yield found(
                _told_from_larger(past, host, peers),
                downs,
                link=link,
                by=[host.name],
                others=sorted(peers),
                back=_back(host, downs[0], link, first),
                carried_on=best if best != link else None,
            )
        yield from _faulty_rings(host, often=False)
    for output in past.shown(Links):
        yield from _down_now(past, output)


def _down_now(past: History, output: Links) -> Iterator[Finding]:
    """Links that are down while another one to the same node is up, and why, as far as the addresses tell."""
    links_to = output.by_node()
    alive = {node: links for node, links in links_to.items() if any(links.values())}
    for place, link in enumerate(sorted({link for links in links_to.values() for link in links})):
        without = [node for node, links in alive.items() if not links.get(link, True)]
        if not without:
            continue
        lines = output.shows(*(f"{link} {node}" for node in without))
        odd = elsewhere(past, without[0], place) if len(without) == 1 else ""
        case = "now"
        if odd:
            case = "other_network"
        elif any("FAULTY" in line.text for line in lines):
            case = "marked_faulty"
        elif len(without) == len(links_to) > 1:
            case = "own_end"
        yield found(without, lines, case, link=link, by=[output.own or output.host], address=odd)


def _faulty_rings(host: HostLog, *, often: bool) -> Iterator[Finding]:
    """The links of corosync 2, which called them rings and did not say to whom they lead."""
    by_ring: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in host.of(*row.RING_FAULTY):
        by_ring[entry.values[-3]].append(entry)
    for ring, lines in by_ring.items():
        if (len(lines) > 1) == often:
            held = not host.said(*NO_TOKEN).near(lines[-1].time_ns, 0, 30)
            yield found([], lines, "faulty", link=ring, by=[host.name], times=len(lines), held=held or None)


def _back(host: HostLog, down: LogEntry, link: str, peer: str) -> LogEntry | None:
    ups = [entry for entry in host.of(*row.LINK_UP) if entry.values[:2] == (peer, link)]
    ups += [entry for entry in host.of(*row.LINK_UP_AGAIN) if entry.values == (link, peer)]
    timed = (entry for entry in ups if entry.time_ns != NO_TIME and entry.time_ns >= down.time_ns)
    return min(timed, key=lambda up: up.time_ns, default=None)


def _best(host: HostLog, down: LogEntry, peer: str) -> str:
    after = (entry for entry in host.of(*row.BEST_LINK) if entry.values[0] == peer and entry.time_ns >= down.time_ns)
    return next((entry.values[1] for entry in after), "")


@rule
def link_flapping(past: History) -> Iterator[Finding]:
    """The same link went down twice or more."""
    for host in past.hosts:
        for link, peers in _single_links(past, host, often=True).items():
            downs = [entry for entries in peers.values() for entry in entries]
            most = max(sum(entry.times for entry in entries) for entries in peers.values())
            other_side = Moments(
                entry
                for other in past.hosts
                for entry in other.of(*row.LINK_DOWN)
                if other is not host and entry.values[1] == link
                if entry.values[0] == host.own or (len(past.hosts) == 2 and not host.own)
            )
            one_way = other_side and not any(other_side.near(down.time_ns, 3, 3) for down in downs)
            yield found(
                _told_from_larger(past, host, peers),
                sorted(downs, key=lambda entry: entry.time_ns),
                link=link,
                by=[host.name],
                others=sorted(peers),
                times=most,
                one_way=one_way or None,
            )
        yield from _faulty_rings(host, often=True)


@rule
def links_up(past: History) -> Iterator[Finding]:
    """All links of a node work, says ``corosync-cfgtool``."""
    for output in past.shown(Links):
        links_to = output.by_node()
        if links_to and all(all(links.values()) for links in links_to.values()):
            count = len({link for links in links_to.values() for link in links})
            lines = output.shows(*output.lines)
            yield found([output.own or output.host], lines, "one" if count == 1 else "", count=count, others=links_to)


# ------------------------------------------------------------------------------------------------- packet sizes


@rule
def mtu_shrank(past: History) -> Iterator[Finding]:
    """The largest packet that passes a link became smaller: the search itself only goes upwards."""
    for entry in past.of(*row.LINK_MTU):
        peer, link, before, now = entry.values
        if SEARCH_BEGINS < amount(now) < amount(before):
            yield found([peer], [entry], link=link, by=[entry.node], bytes=now, before=before)
    for output in past.shown(Links):
        for link in sorted({link for link, _ in output.mtu}):
            sizes = {node: size for (one, node), size in output.mtu.items() if one == link}
            if small := [node for node, size in sizes.items() if size < max(sizes.values())]:
                lines = output.shows(*(f"{link} {node}" for node in small))
                yield found(small, lines, "now", link=link, by=[output.own or output.host])


@rule
def mtu_discovery_failed(past: History) -> Iterator[Finding]:
    """Knet cannot find out how big a packet may be."""
    failed = {host.name: list(host.of(*row.MTU_DISCOVERY_FAILED)) for host in past.hosts}
    too_big = {name: big for name, lines in failed.items() if lines and (big := _TOO_BIG.search(lines[0].text))}
    odd = {big[2] for big in too_big.values()}
    for name, lines in failed.items():
        if (big := too_big.get(name)) is not None:
            case = "from_all" if len(odd) == 1 < len(too_big) else "too_big"
            yield found([name], lines, case, says_why=True, bytes=big[1], other=[big[2]], link=big[3])
        elif lines:
            yield found([name], lines)

"""Network cards, cables and addresses, which lie below corosync's links: as the kernel and ``ip`` tell of them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain

from totemviz.diagnosis.incident.finding import Finding, found, rule
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.combine import ADDRESS
from totemviz.replay.logs.command_output import Cards, Interfaces, Links, Votes
from totemviz.replay.logs.history import History, HostLog
from totemviz.units import SECOND

_VIRTUAL = re.compile(r"\b(?:tap|veth|fwbr|fwln|fwpr|docker|lo\b)")
_E1000E = re.compile(r"(?:e1000e .* |WATCHDOG: )(\w+)(?:: Detected| \(e1000e\))")
AT_ONCE_NS = 3 * SECOND


def network(address: str) -> str:
    """All but its last part."""
    return address.rpartition(".")[0]


def elsewhere(past: History, node: str, place: int) -> str:
    """The node's address on this link if it alone is in another network than all others in corosync.conf; else ""."""
    name = past.names.get(node, node)
    here = {other: every[place] for other, every in past.addresses.items() if place < len(every)}
    others = {network(address) for other, address in here.items() if other != name}
    is_odd = len(here) > 2 and name in here and len(others) == 1 and network(here[name]) not in others
    return here[name] if is_odd else ""


def card_failures(host: HostLog) -> list[LogEntry]:
    """When a real card of a running node lost its link or hung."""
    return [
        entry
        for entry in sorted(host.of(*row.NIC_DOWN, *row.NIC_HANGS), key=lambda entry: entry.time_ns)
        if not _VIRTUAL.search(entry.text) and not host.stopping(entry.time_ns) and not host.starting(entry.time_ns)
    ]


@rule
def nic_down(past: History) -> Iterator[Finding]:
    """The kernel reports the network card, the cable or the switch port; or ``ip`` shows a card without a link."""
    failed = {host.name: lines for host in past.hosts if (lines := card_failures(host))}
    first_ns = min((lines[0].time_ns for lines in failed.values()), default=0)
    at_once = [name for name, lines in failed.items() if lines[0].time_ns - first_ns <= AT_ONCE_NS]
    for name, lines in failed.items():
        hung = [entry for entry in lines if entry.template in row.NIC_HANGS]
        card = next((one[1] for entry in hung if (one := _E1000E.search(entry.text))), None)
        case = "e1000e" if card else "hung" if hung else "at_once" if len(at_once) > 1 and name in at_once else ""
        yield found([name], lines, case, card=card)
    spoken_to = {address for output in past.shown(Links) for address in output.addresses}
    spoken_to = spoken_to.union(*(output.members.values() for output in past.shown(Votes)))
    networks = {network(address) for address in spoken_to} - {""}
    for cards in past.shown(Cards):
        for address, card in cards.by_address.items():
            if card in cards.without_link and network(address) in networks:
                yield found([cards.host], cards.shows(card), "now", card=card, address=address)


@rule
def port_missing(past: History) -> Iterator[Finding]:
    """A bridge, or a line of /etc/network/interfaces, names a card that does not exist."""
    for host in past.hosts:
        if lines := list(host.of(*row.PORT_MISSING)):
            yield found([host.name], lines, card=lines[0].values[1])
    named = (one["ports"].split() for output in past.shown(Interfaces) for one in output.all_of("ports"))
    ports = [*chain(*named)]
    for cards in past.shown(Cards):
        idle = sorted(cards.without_link - {*cards.by_address.values()})
        for port in ports:
            if "lo" in cards.lines and port not in cards.lines:
                alike = [card for card in idle if card.startswith(port)] or idle
                new = alike[0] if len(alike) == 1 else None
                yield found([cards.host], cards.shows(*alike), "now", card=port, idle=", ".join(alike), new=new)


def own_addresses(past: History, links: Links) -> list[Finding]:
    """Why a node without any link is reached by nobody: its own address leads to itself, or is on none of its cards."""
    if inner := [one for one in links.addresses if one.startswith("127.")]:
        return [found([links.own or links.host], links.shows("own"), "loopback", address=inner[0])]
    cards = next((one for one in past.shown(Cards) if one.host == links.host), None)
    return [] if cards is None else [*_on_no_card(cards, links.addresses)]


def _on_no_card(cards: Cards, addresses: list[str]) -> Iterator[Finding]:
    """Of corosync's own addresses those that no card has; one that is down without any may be the one."""
    for address in addresses:
        if ADDRESS.fullmatch(address) and "127.0.0.1" in cards.by_address and address not in cards.by_address:
            idle = sorted(cards.without_link - {*cards.by_address.values()})
            lines = cards.shows(*(idle or sorted({*cards.by_address.values()} - {"lo"})))
            case = "idle_card" if idle else ""
            yield found([cards.host], lines, case, address=address, idle=", ".join(idle), card=next(iter(idle), None))


@rule
def own_address(past: History) -> Iterator[Finding]:
    """Corosync's own address is not this machine's."""
    for links in past.shown(Links):
        dead = [node for node, to in links.by_node().items() if not any(to.values())]
        yield from own_addresses(past, links) if dead else ()
    for cards in past.shown(Cards):
        alone = [one for one in past.shown(Votes) if one.host == cards.host and one.nodes == 1]
        named = {address for one in alone for node, address in one.members.items() if node == one.own}
        yield from _on_no_card(cards, sorted(named.union(past.addresses.get(cards.host, ()))))

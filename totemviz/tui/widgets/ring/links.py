"""The links that do not work as they should: marks on the ring, and one line of words."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import permutations

from totemviz.narration.formatting import format_duration, format_node
from totemviz.sim.net.links import NetworkSpec
from totemviz.state.cluster import ClusterState
from totemviz.trace.events import HostLinkChanged, LinkChanged
from totemviz.tui.render.spans import ERROR, LINK_ID_BASE, SUCCESS, ClickRegion, Span
from totemviz.tui.widgets.ring.geometry import Circle, partitions, quorum_words

CUT = "╳"
BESIDE_THE_TOKEN = 0.3
"""Where on its way the percent of a lossy link stands; a token in flight is drawn at the middle."""
UNTOUCHED = NetworkSpec()
SLOW_NS = 1_000_000
"""Links that take so long are told."""

CROSSES_MAX = 12
"""More marks than this would hide the ring; the line below tells."""


def draw_links(circle: Circle, view: ClusterState) -> list[ClickRegion]:
    """Marks ╳ on cut links and the percent on lossy ones, once per pair of nodes; a wall of ╳ between partitions."""
    hits: list[ClickRegion] = []
    marks: dict[tuple[int, int], tuple[str, int]] = {}
    walls: dict[int, list[int]] = {}
    for (source, target), link in view.cut_links.items():
        if source not in circle.home or target not in circle.home:
            continue
        place = source * LINK_ID_BASE + target
        here, there = sorted((circle.home[source].group, circle.home[target].group))
        if link.cut and here != there:
            walls.setdefault(there, []).append(place)
            continue
        pair = (min(source, target), max(source, target))
        text = CUT if link.cut else f"{link.loss_percent:g}%"
        if marks.get(pair, ("", 0))[0] != CUT:
            marks[pair] = (text, place)
    if len(marks) <= CROSSES_MAX:
        for (source, target), (text, place) in marks.items():
            column, row = circle.link_cell(source, target, 0.5 if text == CUT else BESIDE_THE_TOKEN)
            column = circle.canvas.text(column - len(text) // 2, row, text, ERROR)
            hits.append(ClickRegion(column, row, len(text), "link", place))
    for group in range(1, len(circle.groups)):
        column = circle.region(group)[0]
        places = walls.get(group, [])
        for row in range(1, circle.height - 1, 2):
            circle.canvas.text(column, row, CUT, ERROR)
            if places:
                hits.append(ClickRegion(column, row, 1, "link", places[(row // 2) % len(places)]))
    return hits


def draw_quorum(circle: Circle, view: ClusterState) -> None:
    """Over each partition, what its nodes say of quorum."""
    if not circle.divided:
        return
    for index, group in enumerate(circle.groups):
        words, good = quorum_words(view, group)
        first, width = circle.region(index)
        text = words if len(words) < width - 1 else words.removeprefix("quorum: ")
        circle.canvas.text(first + (width - len(text)) // 2, 0, text, SUCCESS if good else ERROR)


def link_words(view: ClusterState, base: NetworkSpec = UNTOUCHED) -> list[Span]:
    """One line about links that do not work as they should: who is cut off, else each cut pair; what is lost or slow.

    `base` is what a link does that nobody has changed.
    """
    cut = {key for key, link in view.links.items() if link.cut}
    spans = _host_link_words(view)
    if cut:
        groups = partitions(view, has_device=view.qdevice is not None and view.qdevice.powered)
        off = [group for group in groups if len(group) < max(map(len, groups))]
        if len(groups) == 1:
            text = f"cut: {' '.join(_pairs(view, cut, '╳', '→╳'))}"
        elif len(off) == len(groups) - 1:  # all others are together: it is plain whose cable it is
            text = f"cut off: {' ╳ '.join(_ends(view, group) for group in off)}"
        else:
            text = f"cut: {' ╳ '.join(_ends(view, group) for group in groups)}"
        spans.append((f" {text} ", ERROR))
    losses: dict[float, set[tuple[int, int]]] = {}
    delays: dict[int, set[tuple[int, int]]] = {}
    for key in permutations(sorted(view.nodes), 2):
        link = view.links.get(key) or LinkChanged(*key, False, base.loss_percent, int(base.delay))
        if link.loss_percent and not link.cut:
            losses.setdefault(link.loss_percent, set()).add(key)
        if link.delay_ns >= SLOW_NS and not link.cut:
            delays.setdefault(link.delay_ns, set()).add(key)

    def where(links: set[tuple[int, int]]) -> str:
        everywhere = len(links) + len(cut) >= len(view.nodes) * (len(view.nodes) - 1)
        return "" if everywhere else " " + " ".join(_pairs(view, links, "–", "→"))

    spans += [(f" loss {percent:g} %{where(links)} ", ERROR) for percent, links in sorted(losses.items())[::-1]]
    spans += [
        (f" delay {format_duration(delay)}{where(links)} ", ERROR) for delay, links in sorted(delays.items())[::-1]
    ]
    return spans


def _host_link_words(view: ClusterState) -> list[Span]:
    """What of knet's links is down."""
    links = (place for place, event in view.host_links.items() if getattr(event.body, "change", "") == "down")
    down = sorted({(link, *sorted(ends)) for *ends, link in links})  # both ends say so
    if not down:
        return []
    link, nodeid, host = down[0]
    others = f" and {len(down) - 1} more" if len(down) > 1 else ""
    return [(f" down: link {link} {format_node(view, nodeid)}–{format_node(view, host)}{others} ", ERROR)]


def host_link_table(view: ClusterState, now_ns: int) -> list[str]:
    """Every link that a recording shows: up or down, how far it is, and which one carries the traffic."""
    lines, lost = [], []
    for (nodeid, host, link), event in sorted(view.host_links.items()):
        assert isinstance(event.body, HostLinkChanged)
        mark = "◆" if view.best_links.get((nodeid, host)) == link else " "
        is_down = event.body.change == "down"
        state = (
            f"down for {format_duration(now_ns - event.time_ns)}"
            if is_down
            else f"{format_duration(event.body.latency_ns)} there and back"
        )
        lines.append(f"{mark} {format_node(view, nodeid)} → {format_node(view, host)} link {link}  {state}")
        if is_down:
            ring = view.nodes[nodeid]
            stayed = host in ring.members and ring.state_since_ns < event.time_ns
            lost.append("The ring stayed as it was." if stayed else "The ring is another one since.")
    if not lines:
        return ["Nothing is known of the links: a capture of knet shows its pings."]
    return [*lines, "◆ carries the token and all messages", *dict.fromkeys(lost)]


def _ends(view: ClusterState, ends: Iterable[int]) -> str:
    return " ".join(format_node(view, end) if end else "device" for end in ends)


def _pairs(view: ClusterState, links: set[tuple[int, int]], both: str, one: str) -> list[str]:
    """Pairs of nodes; a link that is only affected one way says which."""
    words = []
    for source, target in sorted(links):
        here, there = _ends(view, [source]), _ends(view, [target])
        if (target, source) not in links:
            words.append(f"{here}{one}{there}")
        elif source < target:
            words.append(f"{here}{both}{there}")
    return words

"""Fills in the wordings in `events/states.toml`.

The values come from spans. The top of `states.toml` explains the placeholders.
"""

from collections.abc import Callable, Sequence
from itertools import combinations, product

from totemviz.events.events import WORLD
from totemviz.events.state_table import load_table
from totemviz.events.status import State
from totemviz.events.wordings import NodeFormatter, fill
from totemviz.formatting import format_countdown, format_duration, join_with_and
from totemviz.model.narration.formatting import MAX_NAMED_GUESTS, format_guest
from totemviz.model.spans.periods import collect_nodes
from totemviz.model.spans.spans import Span
from totemviz.units import MS

SAME_TIME_NS = 100 * MS
"""Times that differ by less than this are treated as equal, because the display resolution is 0.1 s."""

TOO_LATE = "too late"


def fill_wording(
    wording: str, spans: Sequence[Span], format_nodes: NodeFormatter, now_ns: int, **overrides: str
) -> str:
    """Fill in a template for one or more spans of the same state. Return "" if a required placeholder has no value.

    For several spans, `{left}` refers to the earliest deadline, and `{detail}` has a value only if all spans have the
    same detail. `overrides` replaces the values of placeholders.
    """
    if "{" not in wording:
        return wording
    nodes = sorted(collect_nodes(spans) - {WORLD})
    peers = sorted({peer for span in spans for peer in span.status.peers})
    next_peers = sorted({peer for span in spans for peer in span.next_peers})
    names = sorted(set(map(_format_subject, spans)))
    details = {span.status.detail for span in spans}
    next_details = {span.next_detail for span in spans}
    durations_ns = [span.get_duration_ns(now_ns) for span in spans]
    values: dict[str, Callable[[], str]] = {
        "who": lambda: format_nodes(nodes) if nodes else "",
        "peers": lambda: format_nodes(peers) if peers else "",
        "next_peers": lambda: format_nodes(next_peers) if next_peers else "",
        "separation": lambda: _format_separation(spans, format_nodes),
        "separated": lambda: "split up" if any(_list_pairs_apart(spans)) else "separated",
        "links": lambda: _format_links(spans, format_nodes),
        "name": lambda: _format_names(names, are_guests=not nodes),
        "detail": lambda: _get_common_detail(details),
        "next_detail": lambda: _get_common_detail(next_details),
        "left": lambda: format_time_left(spans, now_ns, at_least="at least "),
        "duration": lambda: _format_range(durations_ns),
        "minimum": lambda: _format_range([min(durations_ns)]),
        "margin": lambda: _format_range([span.margin_ns for span in spans]),
    }
    used = {name: read() for name, read in values.items() if name in wording}  # Formatting unused values is slow.
    return fill(wording, used | overrides, is_plural=len(nodes or names) > 1)


def list_labels(span: Span, format_nodes: NodeFormatter, now_ns: int, alike: Sequence[Span] = ()) -> list[str]:
    """Return the labels of a span, from the longest to the shortest. An inactive or unknown part has none.

    `alike` has the spans of other nodes or guests that share the labels. Their peers differ, so they aren't named.
    """
    wordings = span.row.labels
    if span.state is State.OK:
        wordings = load_table().parts[span.status.part].healthy_labels
    overrides = {"peers": ""} if alike else {}
    labels = (fill_wording(wording, [span, *alike], format_nodes, now_ns, **overrides) for wording in wordings)
    return list(dict.fromkeys(filter(None, labels)))


def mark_too_late(text: str) -> str:
    """Return a short text about a recovery with the note that the node is going to be reset anyway."""
    return f"{text}, {TOO_LATE}" if text else ""


def format_time_left(spans: Sequence[Span], now_ns: int, at_least: str = "≥") -> str:
    """Return the time until the earliest deadline, such as `41 s`, or "" if none of the spans has a running timer.

    If that timer might expire later, the result starts with `at_least`.
    """
    timers = [(span.status.deadline_ns or 0, span.status.is_deadline_earliest) for span in spans]
    running = [(deadline_ns, is_earliest) for deadline_ns, is_earliest in timers if deadline_ns > now_ns]
    if not running:
        return ""
    deadline_ns, is_earliest = min(running)
    return (at_least if is_earliest else "") + format_countdown(deadline_ns - now_ns)


def _format_names(names: Sequence[str], *, are_guests: bool) -> str:
    if are_guests and len(names) > MAX_NAMED_GUESTS:
        return f"{len(names)} guests"
    return join_with_and(names)


def _get_common_detail(details: set[str]) -> str:
    return next(iter(details)) if len(details) == 1 else ""


def _list_pairs_apart(spans: Sequence[Span]) -> list[bool]:
    """Return a flag for each pair of separated nodes that is true if the two are in different partitions."""
    peers = {span.node: span.status.peers for span in spans}
    return [one in peers[other] or other in peers[one] for one, other in combinations(peers, 2)]


def _format_separation(spans: Sequence[Span], format_nodes: NodeFormatter) -> str:
    """Describe separated nodes. Several peers aren't named, because they might not be able to reach each other."""
    are_apart = _list_pairs_apart(spans)
    if any(are_apart):
        return "separated from each other" if all(are_apart) else "in different partitions"
    peers = {peer for span in spans for peer in span.status.peers}
    return f"separated from {format_nodes(peers) if len(peers) == 1 else 'other nodes'}"


def _format_links(spans: Sequence[Span], format_nodes: NodeFormatter) -> str:
    """Describe the network links between the nodes and their peers, as in `between A and B` or `from C to A and B`."""
    links = {frozenset((span.node, peer)) for span in spans for peer in span.status.peers}
    if not links:
        return ""
    ends = frozenset.union(*links)
    is_full_mesh = links == set(map(frozenset, combinations(ends, 2)))
    if is_full_mesh:
        return f"between {format_nodes(sorted(ends))}"
    # Check whether the links are exactly those between two groups. The near side contains the lowest node ID.
    far_side = [end for end in sorted(ends) if {min(ends), end} in links]
    near_side = sorted(ends.difference(far_side))
    if links == set(map(frozenset, product(near_side, far_side))):
        smaller, larger = sorted((near_side, far_side), key=len)
        return f"from {format_nodes(smaller)} to {format_nodes(larger)}"
    return "between some nodes"


def _format_subject(span: Span) -> str:
    return format_guest(span.status.name) if span.node == WORLD else span.status.name


def _format_range(durations_ns: Sequence[int]) -> str:
    """Format the range of `durations_ns`, such as `6 s` or `6 s to 11.0 s`. Return "" if any duration is 0."""
    shortest_ns = min(durations_ns)
    longest_ns = max(durations_ns)
    if shortest_ns <= 0:
        return ""
    if longest_ns - shortest_ns < SAME_TIME_NS:
        return format_duration(longest_ns)
    return " to ".join(dict.fromkeys(map(format_duration, (shortest_ns, longest_ns))))

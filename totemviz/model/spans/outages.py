"""Finds the outages of each node, which are the intervals in which it had no working ring.

An outage consists of consecutive spans of one node. For example, the token times out, a new membership forms, and
corosync synchronizes its services.
"""

from collections.abc import Iterable
from typing import NamedTuple

from totemviz.events.events import EventId
from totemviz.events.status import State
from totemviz.model.spans.periods import collect_states, select_spans
from totemviz.model.spans.spans import Span
from totemviz.units import SECOND

_OUTAGE_STATES = (State.TOKEN_TIMEOUT, State.FORMING, State.SERVICES_SYNCING)


class Outage(NamedTuple):
    """The time from a node's token timeout, or from its first join message, until it is in a working ring again.

    Attributes:
        node: The ID of the node.
        start_ns: The time at which the first span was reported. The token usually stopped earlier.
        duration_ns: The total duration of the spans.
        has_stalled: Whether the membership change got stuck, because the synchronization of the services stalled or
            the token timed out during the change.
        has_known_end: Whether a working ring follows the outage, or the outage ends with a logged stall.
        unconfirmed_ns: The part of the duration outside logged stalls. A log shows only the start and end of such an
            interval, so the interval might be a gap in the log.
    """

    node: int
    start_ns: int
    duration_ns: int
    has_stalled: bool
    has_known_end: bool
    unconfirmed_ns: int


def list_outages(spans: Iterable[Span], now_ns: int) -> list[Outage]:
    """Return the outages of all nodes up to the virtual time `now_ns`. `spans` must be sorted by time."""
    groups = _group_consecutive(select_spans(spans, *_OUTAGE_STATES))
    return [_create_outage(group, now_ns) for group in groups]


def select_longest(outages: Iterable[Outage]) -> list[Outage]:
    """Return the longest outage and any others within one second of its duration, longest first."""
    ranked = sorted(outages, key=lambda outage: (outage.duration_ns, outage.node, outage.start_ns), reverse=True)
    longest_ns = max((outage.duration_ns for outage in ranked), default=0)
    return [outage for outage in ranked if longest_ns - outage.duration_ns < SECOND]


def _group_consecutive(spans: Iterable[Span]) -> list[list[Span]]:
    """Group the spans that directly follow each other on a node."""
    groups = []
    # The event that ends a span begins the next one, so a span's `end_id` is the ID of its successor.
    by_next_id: dict[EventId, list[Span]] = {}
    for span in spans:
        group = by_next_id.pop(span.id, None)
        if group is None:
            group = []
            groups.append(group)
        group.append(span)
        if span.end_id is not None:
            by_next_id[span.end_id] = group
    return groups


def _create_outage(spans: list[Span], now_ns: int) -> Outage:
    first, *later = spans
    last = spans[-1]
    has_sync_stalled = State.SERVICES_SYNCING in collect_states(spans)
    has_timed_out_again = State.TOKEN_TIMEOUT in collect_states(later)
    return Outage(
        node=first.node,
        start_ns=first.start_ns,
        duration_ns=sum(span.get_duration_ns(now_ns) for span in spans),
        has_stalled=has_sync_stalled or has_timed_out_again,
        has_known_end=last.has_recovered or _is_logged_stall(last),
        unconfirmed_ns=sum(span.get_duration_ns(now_ns) for span in spans if not _is_logged_stall(span)),
    )


def _is_logged_stall(span: Span) -> bool:
    """Return whether a span is a stall that was inferred from log lines, which show how long it lasted."""
    return span.is_inferred and span.state is not State.TOKEN_TIMEOUT

"""Uses the spans to find the periods in which a node had no working ring."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from totemviz.events.events import EventId
from totemviz.events.status import State
from totemviz.model.state.spans import Span
from totemviz.units import SECOND

_CHANGING = (State.FORMING, State.TOKEN_TIMEOUT, State.SERVICES_SYNCING)


class Outage(NamedTuple):
    """The time from a node's token timeout, or from its first join message, until it is in a working ring again.

    Attributes:
        duration_ns: The duration that the recording shows. The token usually stopped earlier.
        has_stalled: Whether a synchronization stalled, or the token was lost during the membership change.
        has_known_end: Whether the outage ends with a working ring, or with the last evidence of a stall.
        assumed_ns: The part of the duration for which the only evidence in a log is a line at its start.
    """

    duration_ns: int
    node: int
    since_ns: int
    has_stalled: bool = False
    has_known_end: bool = False
    assumed_ns: int = 0


def list_outages(spans: Iterable[Span], now_ns: int) -> list[Outage]:
    """Return the outages of all nodes up to the virtual time `now_ns`. `spans` must be in order."""
    by_end_id: dict[tuple[int, EventId | None], Outage] = {}
    for span in spans:
        if span.state not in _CHANGING:
            continue
        earlier = by_end_id.pop((span.node, span.id), None)
        outage = earlier or Outage(0, span.node, span.start_ns)
        has_stalled = span.state is State.SERVICES_SYNCING or (span.state is State.TOKEN_TIMEOUT and bool(earlier))
        duration_ns = span.get_duration_ns(now_ns)
        is_logged_stall = span.is_inferred and span.state is not State.TOKEN_TIMEOUT
        by_end_id[span.node, span.end_id] = outage._replace(
            duration_ns=outage.duration_ns + duration_ns,
            has_stalled=outage.has_stalled or has_stalled,
            has_known_end=span.next_state is State.OK or is_logged_stall,
            assumed_ns=outage.assumed_ns + (0 if is_logged_stall else duration_ns),
        )
    return list(by_end_id.values())


def select_longest(outages: Iterable[Outage]) -> list[Outage]:
    """Return the outages that were within a second of the longest one, starting with that one."""
    ranked = sorted(outages, reverse=True)
    return [outage for outage in ranked if ranked[0].duration_ns - outage.duration_ns < SECOND]

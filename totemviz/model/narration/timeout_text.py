"""Names the token and consensus timeouts in an outcome if they got healthy nodes fenced, or nearly did."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from totemviz.events.events import WORLD
from totemviz.events.status import State
from totemviz.formatting import format_seconds
from totemviz.lint.timeouts import allows_second_attempt
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.periods import select_spans
from totemviz.model.state.spans import Span
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.units import MS


def describe_long_timeouts(state: ClusterState, periods: Sequence[Span]) -> Iterator[str]:
    """Yield a clause if the timeouts are too long, and have made a watchdog expire or nearly expire in `periods`."""
    expiries = select_spans(periods, State.WATCHDOG_EXPIRED)
    total_ms = max((state.long_timeouts_ms.get(expiry.id, 0) for expiry in expiries), default=0)
    if total_ms:
        timeouts = _describe_timeouts(total_ms)
        yield f"enough votes remained, but {timeouts} left too little time to update the {CLIENT_TIMEOUT_S} s watchdog"
    elif any(period.is_near_miss for period in periods) and select_spans(periods, State.TOKEN_TIMEOUT):
        token_ms = state.get_timeout_ms(WORLD, "token")
        consensus_ms = state.get_timeout_ms(WORLD, "consensus")
        if not allows_second_attempt(token_ms, consensus_ms):
            yield f"{_describe_timeouts(token_ms + consensus_ms)} are long for a {CLIENT_TIMEOUT_S} s watchdog"


def _describe_timeouts(total_ms: int) -> str:
    return f"the token and consensus timeouts ({format_seconds(total_ms * MS)} in total)"

"""Names the token and consensus timeouts in an outcome if they got healthy nodes fenced."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from totemviz.events.status import State
from totemviz.formatting import format_seconds
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.periods import select_spans
from totemviz.model.state.spans import Span
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.units import MS


def describe_long_timeouts(state: ClusterState, periods: Iterable[Span]) -> Iterator[str]:
    """Yield a clause if a watchdog has expired in `periods` because the timeouts are too long."""
    expiries = select_spans(periods, State.WATCHDOG_EXPIRED)
    total_ms = max((state.long_timeouts_ms.get(expiry.id, 0) for expiry in expiries), default=0)
    if total_ms:
        yield (
            f"enough votes remained, but the token and consensus timeouts ({format_seconds(total_ms * MS)} in total) "
            f"were too long for the {CLIENT_TIMEOUT_S} s watchdog"
        )

"""Explains a token timeout after a shorter stall, and timeouts that got healthy nodes fenced, or nearly did."""

from collections.abc import Iterator, Sequence

from totemviz.events.events import WORLD
from totemviz.events.status import State
from totemviz.formatting import format_seconds
from totemviz.lint.timeouts import are_timeouts_safe_for_ha
from totemviz.model.spans.causes import find_lingering_links
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.long_timeouts import RECOVERY_NS
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.units import MS


def explain_timeouts(state: ClusterState, periods: Sequence[Span]) -> Iterator[str]:
    """Yield a clause if knet caused every token timeout in `periods`, and one if long timeouts risked fencing."""
    links = find_lingering_links(state.spans)
    first_timeouts = {span.roots: span for span in reversed(select_spans(periods, State.TOKEN_TIMEOUT))}
    if first_timeouts and all(links.get(timeout.id) for timeout in first_timeouts.values()):
        yield "the token timed out after corosync resumed, because knet first had to bring its links back up"
    expiries = [span for span in select_spans(periods, State.WATCHDOG_EXPIRED) if span.id in state.long_timeouts_ms]
    total_ms = max((state.long_timeouts_ms[expiry.id] for expiry in expiries), default=0)
    if expiries and not _was_network_unstable(state, expiries[0].start_ns):
        timeouts = _describe_timeouts(total_ms)
        yield f"enough votes remained, but {timeouts} were too long for the {CLIENT_TIMEOUT_S} s watchdog"
    elif total_ms := total_ms or _measure_after_near_miss_ms(state, periods):
        yield f"{_describe_timeouts(total_ms)} are so long that even healthy nodes can be fenced"


def _was_network_unstable(state: ClusterState, time_ns: int) -> bool:
    """Return whether a network fault that depends on chance was active at or shortly before `time_ns`.

    Such a fault can get nodes fenced regardless of the timeouts.
    """
    faults = (span for span in state.spans if span.row.depends_on_luck)
    return any(fault.start_ns <= time_ns and not fault.has_ended(time_ns - RECOVERY_NS) for fault in faults)


def _measure_after_near_miss_ms(state: ClusterState, periods: Sequence[Span]) -> int:
    """Return the sum of the timeouts if they are too long and `periods` has a near miss. Otherwise, return 0."""
    token_ms = state.get_timeout_ms(WORLD, "token")
    consensus_ms = state.get_timeout_ms(WORLD, "consensus")
    has_near_miss = any(period.is_near_miss for period in periods)
    if has_near_miss and select_spans(periods, State.TOKEN_TIMEOUT):
        return 0 if are_timeouts_safe_for_ha(token_ms, consensus_ms) else token_ms + consensus_ms
    return 0


def _describe_timeouts(total_ms: int) -> str:
    return f"the token and consensus timeouts ({format_seconds(total_ms * MS)} in total)"

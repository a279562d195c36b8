"""Describes how close a recorded ring came to a token timeout. A *stall* is an interval without token movement."""

from totemviz.events.events import WORLD
from totemviz.events.state_table import Severity
from totemviz.model.spans.outages import list_outages
from totemviz.model.spans.periods import list_periods
from totemviz.model.state.cluster import ClusterState
from totemviz.units import MS


def describe_longest_stall(state: ClusterState) -> str:
    """Return a sentence about the longest stall so far that didn't end in a new membership.

    If the token timeout is known, the sentence also gives the remaining margin. The result is "" if the run is a
    simulation, if there was no stall, or if something worse has happened.
    """
    if not state.longest_stall_ns or _has_worse_problem(state):
        return ""
    stall_ms = round(state.longest_stall_ns / MS)  # Corosync states its timeouts in milliseconds too.
    stall = f"The longest stall that the ring survived lasted {stall_ms} ms (inferred)"
    timeout_ms = state.get_timeout_ms(WORLD, "token")
    if timeout_ms <= stall_ms:  # This includes an unknown timeout, which is 0.
        return f"{stall}."
    return f"{stall}, which is {timeout_ms - stall_ms} ms less than the token timeout of {timeout_ms} ms."


def _has_worse_problem(state: ClusterState) -> bool:
    """Return whether there was an unplanned fault, a longer outage, or a new membership of the same nodes."""
    periods = list_periods(state.spans, state.time_ns)
    return (
        any(span.row.severity is Severity.FAULT and not span.is_planned for span in periods)
        or any(outage.duration_ns > state.longest_stall_ns for outage in list_outages(state.spans, state.time_ns))
        or any(not (membership.joined or membership.left) for membership in state.new_memberships.values())
    )

"""Describes how close a recorded ring came to a token timeout."""

from __future__ import annotations

from totemviz.events.events import WORLD
from totemviz.model.state.cluster import ClusterState
from totemviz.units import MS


def describe_longest_stall(state: ClusterState) -> str:
    """Return a sentence about the longest stall so far that didn't end in a new membership, or "" if there was none.

    The sentence includes the time that was left only if the token timeout is known. For a simulation, the result is "".
    """
    if not state.longest_stall_ns:
        return ""
    stall_ms = round(state.longest_stall_ns / MS)  # Corosync states its timeouts in milliseconds too.
    stall = f"The longest stall that the ring survived lasted {stall_ms} ms (inferred)"
    timeout_ms = state.get_timeout_ms(WORLD, "token")
    if timeout_ms <= stall_ms:
        return f"{stall}."
    return f"{stall}, which is {timeout_ms - stall_ms} ms less than the token timeout of {timeout_ms} ms."

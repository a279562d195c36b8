"""Helpers for the tests of saved runs."""

from totemviz.events.events import Intervened
from totemviz.units import SECOND


def list_actions(branch):
    """Return the time in seconds and the name of each action that a replay has applied."""
    events = [event for event in branch.timeline if isinstance(event.body, Intervened)]
    return [
        (event.time_ns / SECOND, each.action_name) for event, each in zip(events, branch.world.applied, strict=True)
    ]

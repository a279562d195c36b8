"""Advances a cursor until a breakpoint triggers.

Breakpoints are edge-triggered. They pause playback when their condition changes from false to true, so resuming doesn't
immediately pause again. A *timed* condition, such as `token.age > 2s`, can also become true between two events.
"""

import msgspec

from totemviz.events.events import Event
from totemviz.model.debugger.conditions import Condition
from totemviz.model.debugger.cursor import Cursor


class PauseReason(msgspec.Struct, frozen=True):
    """The reason why playback paused.

    Attributes:
        text: The condition of the breakpoint, or another description of the reason.
        time_ns: The virtual time of the pause, which can be between two events.
    """

    text: str
    time_ns: int


Breakpoints = dict[str, Condition]
"""Breakpoint conditions, keyed by their source text."""


def run_to_breakpoint(
    breakpoints: Breakpoints, cursor: Cursor, target: int, begin_ns: int, until_ns: int | None = None
) -> PauseReason | None:
    """Advance the cursor one event at a time until it reaches `target` or a breakpoint triggers.

    A breakpoint triggers when its condition changes from false to true.

    Args:
        breakpoints: The conditions to check, by their source text.
        cursor: The cursor to move. It never moves backward.
        target: The ID of the last event to apply.
        begin_ns: The current virtual time. Conditions that are already true then don't trigger.
        until_ns: If set, also check time-dependent conditions from the last event up to this virtual time.

    Returns:
        The text of the breakpoint that triggered and the time at which it did, or None if none did.
    """
    timed_conditions = [condition for condition in breakpoints.values() if condition.timed]
    was_true = {
        text: condition.is_true(cursor.state, event=None, now_ns=begin_ns) for text, condition in breakpoints.items()
    }
    timeline = cursor.timeline
    now_ns = begin_ns
    while cursor.position < target:
        event = timeline[cursor.position + 1]
        if pause_reason := _find_timed_trigger(cursor, timed_conditions, was_true, now_ns, event.time_ns):
            return pause_reason
        cursor.move_to(event.id)
        now_ns = max(now_ns, event.time_ns)
        triggered = _find_event_trigger(breakpoints, cursor, was_true, event, now_ns)
        if triggered is not None:
            return PauseReason(triggered, now_ns)
    if until_ns is not None:
        return _find_timed_trigger(cursor, timed_conditions, was_true, now_ns, until_ns)
    return None


def _find_event_trigger(
    breakpoints: Breakpoints, cursor: Cursor, was_true: dict[str, bool], event: Event, now_ns: int
) -> str | None:
    """Return the text of the first breakpoint that an event has made true, or None, and update `was_true`."""
    triggered = None
    for text, condition in breakpoints.items():
        is_true = condition.is_true(cursor.state, event, now_ns)
        became_true = is_true and not was_true[text]
        if became_true and triggered is None:
            triggered = text
        # An event condition is false again after its event, so the next matching event triggers it again.
        was_true[text] = is_true and condition.is_true(cursor.state, event=None, now_ns=now_ns)
    return triggered


def _find_timed_trigger(
    cursor: Cursor, conditions: list[Condition], was_true: dict[str, bool], begin_ns: int, end_ns: int
) -> PauseReason | None:
    """Return the first condition that becomes true before `end_ns` only because time passes, or None."""
    last_ns = end_ns - 1
    if last_ns < begin_ns:
        return None
    triggers = []
    for condition in conditions:
        if not was_true[condition.text] and condition.is_true(cursor.state, event=None, now_ns=last_ns):
            time_ns = _find_first_true_ns(condition, cursor, begin_ns, last_ns)
            triggers.append(PauseReason(condition.text, time_ns))
    return min(triggers, key=lambda trigger: trigger.time_ns, default=None)


def _find_first_true_ns(condition: Condition, cursor: Cursor, low_ns: int, high_ns: int) -> int:
    """Use binary search to find when a condition becomes true. The condition must be true at `high_ns`."""
    while low_ns < high_ns:
        middle_ns = (low_ns + high_ns) // 2
        if condition.is_true(cursor.state, event=None, now_ns=middle_ns):
            high_ns = middle_ns
        else:
            low_ns = middle_ns + 1
    return low_ns

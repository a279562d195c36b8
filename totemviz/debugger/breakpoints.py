"""Stops: conditions that hold a run while it is played or searched, the walk that heeds them, and what is between two.

A stop holds where its condition *becomes* true; so going on from there is going on, not staying.
"""

from __future__ import annotations

import msgspec

from totemviz.debugger.conditions import Condition, ConditionError, compile_condition
from totemviz.debugger.cursor import Cursor
from totemviz.errors import UserError
from totemviz.trace.events import RunStarted
from totemviz.trace.timeline import Timeline


class Halt(msgspec.Struct, frozen=True):
    """Why a run was held, in words, and at which virtual time (it may lie between two events)."""

    why: str
    time_ns: int


Stops = dict[str, Condition]
"""By their texts."""


def walk(stops: Stops, cursor: Cursor, target: int, begin_ns: int, until_ns: int | None = None) -> Halt | None:
    """Move the cursor on to ``target``, event by event, until the condition of a stop becomes true.

    ``begin_ns`` is the time from which on it is looked at; ``until_ns`` lets time pass after the last event.
    """
    timed = [condition for condition in stops.values() if condition.timed]
    were = {text: condition.holds(cursor.view, None, begin_ns) for text, condition in stops.items()}
    timeline, now_ns = cursor.timeline, begin_ns
    while cursor.position < target:
        event = timeline[cursor.position + 1]
        if timed and event.time_ns > now_ns and (halt := _between(cursor, timed, were, now_ns, event.time_ns)):
            return halt
        cursor.move_to(event.id)
        now_ns = max(now_ns, event.time_ns)
        held = None
        for text, condition in stops.items():
            is_true = condition.holds(cursor.view, event, now_ns)
            held = held or (text if is_true and not were[text] else None)
            were[text] = is_true and condition.holds(cursor.view, None, now_ns)
        if held is not None:
            return Halt(held, now_ns)
    if until_ns is not None and timed and until_ns > now_ns:
        return _between(cursor, timed, were, now_ns, until_ns)
    return None


def stretch(timeline: Timeline, begin: str | None, until: str | None) -> tuple[Cursor, range]:
    """The events from one moment until another, by their ids, and a cursor at the last.

    Each is a time, a clock's or that of the run, or a condition; None: from the begin, to the end. Raises UserError if
    one never comes.
    """
    cursor = Cursor(timeline)
    first = _seek(cursor, "--from", begin) if begin else 0
    if until:
        _seek(cursor, "--until", until)
    else:
        cursor.move_to(len(timeline) - 1)
    return cursor, range(first, cursor.position + 1)


def span_of(timeline: Timeline, within: range) -> tuple[int, int]:
    """What a right clock shows at the first and the last of these events, in nanoseconds since 1970."""
    started = timeline[0].body
    begun_ns = started.began_ns if isinstance(started, RunStarted) else 0
    return begun_ns + timeline[within.start].time_ns, begun_ns + timeline[within.stop - 1].time_ns


def _seek(cursor: Cursor, option: str, when: str) -> int:
    """Go on to a moment. Returns the first event there."""
    started = cursor.timeline[0].body if len(cursor.timeline) else None
    try:
        condition = compile_condition(when, started.nodes if isinstance(started, RunStarted) else ())
    except ConditionError as error:
        raise UserError(f"{option} {error}") from None
    if (found := cursor.seek(condition)) is None:
        raise UserError(f"{option} {when}: that never comes; name an earlier time, or another condition")
    return found


def _between(
    cursor: Cursor, conditions: list[Condition], were: dict[str, bool], begin_ns: int, end_ns: int
) -> Halt | None:
    """Whether time alone makes a condition true before ``end_ns``, while nothing happens; and when, to the ns."""
    best: Halt | None = None
    for condition in conditions:
        if were[condition.text]:
            continue
        low, high = begin_ns, end_ns - 1
        if high < low or not condition.holds(cursor.view, None, high):
            continue
        while low < high:
            middle = (low + high) // 2
            if condition.holds(cursor.view, None, middle):
                high = middle
            else:
                low = middle + 1
        if best is None or low < best.time_ns:
            best = Halt(condition.text, low)
    return best

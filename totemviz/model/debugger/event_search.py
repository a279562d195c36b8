"""Finds events in a timeline by their kind, their time, or a breakpoint condition."""

from totemviz.errors import UserError
from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.model.debugger.conditions import ConditionError, compile_condition
from totemviz.model.debugger.cursor import Cursor
from totemviz.sentinels import ANY_NODE


def find_last_event(timeline: Timeline, kind: str, node: int = ANY_NODE, until: int | None = None) -> int | None:
    """Return the ID of the latest event of a given kind, or None if there is none.

    Args:
        timeline: The timeline to search.
        kind: The event kind in snake case, such as `node_fenced`.
        node: The ID of the event's node, or `ANY_NODE`.
        until: The ID of the last event to consider, or None for the end of the timeline.
    """
    end_id = len(timeline) if until is None else until + 1
    for event in timeline.iter_before(end_id):
        if node in (ANY_NODE, event.node) and ev.get_event_kind(event.body) == kind:
            return event.id
    return None


def select_event_range(timeline: Timeline, begin: str | None, until: str | None) -> range:
    """Return the IDs of the events between the `--from` and `--until` options.

    Args:
        timeline: The timeline to search.
        begin: A time since the start of the run (`4.7s`), a time of day (`00:51:38`), or a breakpoint condition
            (`node(2).state == GATHER`). None or "" means the first event.
        until: The end, in the same format. The search for it starts at `begin`. None or "" means the last event.

    Raises:
        UserError: A condition is invalid or never becomes true.
    """
    cursor = Cursor(timeline)
    first = _seek(cursor, "--from", begin) if begin else 0
    if not until:
        return range(first, len(timeline))
    _seek(cursor, "--until", until)
    return range(first, cursor.position + 1)


def _seek(cursor: Cursor, option: str, condition_text: str) -> int:
    """Advance the cursor until a condition is true, and return the ID of the first event there.

    `option` is the name of the command-line option, for error messages.
    """
    try:
        condition = compile_condition(condition_text, cursor.timeline.start.nodes)
    except ConditionError as error:
        raise UserError(f"{option} {error}") from None
    event_id = cursor.seek(condition)
    if event_id is None:
        raise UserError(
            f"{option} {condition_text}: This point is never reached. Use an earlier time or another condition."
        )
    return event_id


def get_wall_time_range(timeline: Timeline, event_ids: range) -> tuple[int, int]:
    """Return the wall-clock times of the first and last event in a range, in Unix nanoseconds.

    `event_ids` must not be empty.
    """
    epoch_ns = timeline.start.effective_epoch_ns
    first_event = timeline[event_ids.start]
    last_event = timeline[event_ids.stop - 1]
    return epoch_ns + first_event.time_ns, epoch_ns + last_event.time_ns

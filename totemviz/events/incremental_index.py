"""The base class of indexes that process each event of a growing timeline once."""

from totemviz.events.events import Event
from totemviz.events.timeline import Timeline

MAX_EVENTS_PER_SYNC = 50_000


class IncrementalIndex:
    """An index over a timeline, which `sync` brings up to date.

    A subclass implements `_reset` and `_add_range`.
    """

    def __init__(self) -> None:
        self._processed_count = 0
        self._last_processed: Event | None = None
        self._reset()

    def _reset(self) -> None:
        """Clear the index."""
        raise NotImplementedError

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        """Add the events with IDs from `first` up to, but not including, `end`."""
        raise NotImplementedError

    def sync(self, timeline: Timeline, budget: int = MAX_EVENTS_PER_SYNC) -> bool:
        """Process up to `budget` new events, and return whether the index is up to date.

        If the timeline no longer contains the events that were already processed, the index is rebuilt.
        """
        length = len(timeline)
        if self._last_processed is not None and not timeline.has_event(self._last_processed):
            self._processed_count = 0
            self._reset()
        if self._processed_count == length:
            return True
        end = min(length, self._processed_count + budget)
        self._add_range(timeline, self._processed_count, end)
        self._processed_count = end
        self._last_processed = timeline[end - 1] if end else None
        return end == length

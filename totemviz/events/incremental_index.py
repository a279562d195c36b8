"""The base class of indexes that process each event of a growing timeline once."""

from __future__ import annotations

from collections.abc import Container
from typing import ClassVar

from totemviz.events.events import Event
from totemviz.events.timeline import Timeline

MAX_EVENTS_PER_SYNC = 50_000


class IncrementalIndex:
    """The base class of indexes that process each event of a growing timeline once. Call `sync` to update one.

    A subclass implements `_reset()`, which clears its data, and `_add_event(event)`, which adds one event. It can also
    override the class attributes below.

    Attributes:
        kinds: The types of the event bodies to process, or None for all.
        routine: Whether the index needs the uneventful token visits of a recording. Skipping them is much faster.
    """

    kinds: ClassVar[Container[type] | None] = None
    routine: ClassVar[bool] = True

    def __init__(self) -> None:
        self._processed_count = 0
        self._last_processed: Event | None = None
        self._reset()

    def _reset(self) -> None:
        """Clear the index."""
        raise NotImplementedError

    def _add_event(self, event: Event) -> None:
        """Add the next event whose body type is in `kinds`."""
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

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        kinds = self.kinds
        for event in timeline.iter_range(first, end, routine=self.routine):
            if kinds is None or type(event.body) in kinds:
                self._add_event(event)

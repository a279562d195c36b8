"""A big capture, opened where the trouble begins as soon as that is read; the rest is read behind the screen.

Until then it is what it would be if the files ended there; then all of it takes that place, at the same moment.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from threading import Thread

from totemviz.errors import UserError
from totemviz.fileio.streams import Source
from totemviz.replay.loader import Recorder, Recording
from totemviz.replay.logs.to_timeline import first_trouble
from totemviz.session.session import Session
from totemviz.units import SECOND

BIG_BYTES = 16 << 20
"""Less is read before anybody wonders."""

LOOKS_AT = 1 / 16
"""After this part of it somebody looks whether something broke, then after twice as much."""

SETTLED_NS = 20 * SECOND
"""What broke is understood when so much is known of what came after it."""


class Reading(Session):
    """``seen``: what was found so far; ``whole`` makes a session of all, when ``recorder`` has it."""

    def __init__(
        self, seen: Recording, recorder: Recorder, sources: Sequence[Source], whole: Callable[[Recording], Session]
    ) -> None:
        super().__init__(seen.timeline)
        self._recorder, self._sources, self._make = recorder, sources, whole
        self._whole: Session | None = None
        self._problem, self._is_whole = "", False
        self.cursor.move_to(first_trouble(seen.news)[0])
        self._opened_at = self.cursor.position
        for source in sources:
            source.progress = int  # the bar of the command line has gone
        self._reader = Thread(target=self._read, name="reading", daemon=True)

    def _read(self) -> None:
        try:
            while self._recorder.read():
                pass
            self._whole = self._make(self._recorder.end())
        except UserError as error:
            self._problem = f"The rest cannot be read: {error}"

    @property
    def grows(self) -> bool:
        return not self._is_whole and not self._problem

    def grow(self) -> bool:
        """Read on, once there is a first frame; put all of it in the place of its beginning, when it is read."""
        if self._reader.ident is None:
            self._reader.start()
        whole, time_ns = self._whole, self.cursor_time_ns
        if whole is not None:
            has_moved = self.cursor.position != self._opened_at
            self.timeline, self.cursor, self.told = whole.timeline, whole.cursor, whole.told
            self._is_whole, self._whole = True, None
            if has_moved:
                self.stand_at(self.timeline.position_at(time_ns), time_ns)
        return False

    @property
    def warning(self) -> str:
        if self._problem or not self.grows:
            return self._problem
        return f"This is only its beginning: the rest is still read ({read_part(self._sources):.0%})."


def read_part(sources: Sequence[Source]) -> float:
    """How much of these files is read."""
    return sum(source.told for source in sources) / sum(source.size for source in sources)


def read_to_trouble(recorder: Recorder, sources: Sequence[Source]) -> Recording | None:
    """Read until it shows that something broke: what is known by then; None if all is read."""
    is_big, has_threads = sum(source.size for source in sources) >= BIG_BYTES, sys.platform != "emscripten"
    looks_at = LOOKS_AT if is_big and has_threads else 1.0
    while recorder.read():
        if recorder.has_messages and read_part(sources) > looks_at:
            looks_at *= 2
            seen = recorder.so_far()
            at, is_trouble = first_trouble(seen.news)
            if is_trouble and seen.timeline[-1].time_ns - seen.timeline[at].time_ns > SETTLED_NS:
                return seen
    return None

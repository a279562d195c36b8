"""A recording that goes on while somebody looks: what a pipe brings becomes events, and the view can follow.

One thread only reads, so that nobody waits for what has not come yet; all else happens when it is asked for (``grow``).
The view follows a little behind the ring (``AHEAD_NS`` and more), for what a datagram means shows in those after it.
"""

from __future__ import annotations

import gzip
from collections.abc import Callable, Iterator
from pathlib import Path
from queue import Empty, Queue
from threading import Thread

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.atomic import named
from totemviz.narration.formatting import names, span
from totemviz.replay.capture.pcap import Datagram
from totemviz.replay.loader import Recorder, Recording
from totemviz.session.jobs import INSTALMENT_EVENTS, Instalments
from totemviz.session.session import Session
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS, SECOND

SETTLED_NS = 3 * SECOND
"""By then the token has been everywhere, and it shows who is who."""

AHEAD_NS = 500 * MS
"""So much of what comes after a message is known when it is told."""

LATE_NS = 750 * MS
"""Who follows is never further behind what is told: so long an idle ring holds the token, and all is told by visits."""
CATCHES_UP = 1.25
"""How much faster than time the view goes until then."""

OVERDUE_NS = 250 * MS
"""A token that is longer away than an idle ring holds it, by this, is the first sign of a node that died."""

NEAR_NS = 3 * SECOND
"""Who looks at a moment so near goes on with the ring."""

SILENT_NS = 1100 * MS
"""Whoever lives pings the others once a second, and answers them."""

BEHIND_NS = 5 * SECOND
SILENT_S = 5.0
"""When it is said that the picture is old, or that nothing comes."""

WAITING_MAX = 5_000
"""So many datagrams may wait; then the pipe has to."""


class _Reader(Thread):
    """Reads datagrams as they come; None is the end of them."""

    def __init__(self, datagrams: Iterator[tuple[int, Datagram]]) -> None:
        super().__init__(name="reader", daemon=True)
        self.came: Queue[tuple[int, Datagram] | None] = Queue(WAITING_MAX)
        self.newest_ns = 0
        self.problem: UserError | None = None
        self._datagrams = datagrams

    def run(self) -> None:
        try:
            for item in self._datagrams:
                self.newest_ns = item[1].time_ns
                self.came.put(item)
        except UserError as error:
            self.problem = error
        self.came.put(None)


class Live(Session):
    """What comes through a pipe, as far as it has come."""

    def __init__(self, recorder: Recorder, now_s: Callable[[], float]) -> None:
        super().__init__(recorder.timeline)
        self._recorder, self._now_s = recorder, now_s
        self._reader = _Reader(recorder.datagrams())
        self._reader.start()
        self._came_s = now_s()
        self._last_ns = self._ahead_ns = 0

    def settle(self) -> Recording | None:
        """Wait until it shows who is who. If all has come by then, it is a recording like any other.

        What comes faster than time passes is no ring but a file, and read to its end. Raises CaptureError if there is
        nothing of a cluster in it.
        """
        first: tuple[float, int] | None = None
        while (item := self._reader.came.get()) is not None:
            self._recorder.take(*item)
            self._last_ns = item[1].time_ns
            first = first or (self._now_s(), item[1].time_ns)
            passed_ns = (self._now_s() - first[0]) * SECOND
            if passed_ns >= SETTLED_NS and item[1].time_ns - first[1] < 2 * passed_ns:
                if not self._recorder.has_messages:
                    break
                self.goes_on = True
                self.grow()
                self.stand_at(self.timeline.position_at(self.now_ns), self.now_ns)
                return None
        if self._reader.problem is not None:
            raise self._reader.problem
        return self._recorder.end()

    def _take(self, file: int, datagram: Datagram) -> None:
        """The next datagram. If the clock there was set back, time goes on here."""
        back_ns = self._last_ns - datagram.time_ns - self._ahead_ns
        if back_ns > SECOND:
            self._ahead_ns += back_ns
        time_ns = max(self._last_ns, datagram.time_ns + self._ahead_ns)
        if time_ns != datagram.time_ns:
            datagram = msgspec.structs.replace(datagram, time_ns=time_ns)
        self._recorder.take(file, datagram)
        self._last_ns = time_ns

    def grow(self, datagrams_max: int = 200) -> bool:
        """Take in what has come, up to so many datagrams; False if nothing more waits."""
        if not self.goes_on:
            return False
        last_ns = self._last_ns
        try:
            for _ in range(datagrams_max):
                item = self._reader.came.get_nowait()
                if item is None:
                    self._recorder.end()
                    self.goes_on = False
                    return False
                self._take(*item)
        except Empty:
            pass
        if self._last_ns != last_ns or not len(self.timeline):
            self._came_s = self._now_s()
            self._recorder.tell(self._last_ns - AHEAD_NS)
        return not self._reader.came.empty()

    @property
    def now_ns(self) -> int:
        """Up to here it is known what happened."""
        return self._recorder.told_ns

    @property
    def warning(self) -> str:
        behind_ns, silent_s = self._reader.newest_ns + self._ahead_ns - self._last_ns, self._now_s() - self._came_s
        if not self.goes_on:
            return "The pipe has ended: this is all there is."
        if behind_ns > BEHIND_NS:
            return (
                f"The ring is faster than this machine reads: what you see is {span(behind_ns)} older than it could be."
            )
        if silent_s > SILENT_S:
            return f"Nothing has come through the pipe for {silent_s:.0f} s: does tcpdump still run?"
        return self._overdue()

    def _overdue(self) -> str:
        """That the token does not come back, and who is silent: said at once, long before anybody is declared dead."""
        token_ns, run = self._recorder.token_ns, self.cursor.view.run
        now_ns = self._last_ns + int((self._now_s() - self._came_s) * SECOND)
        if not token_ns or run is None or now_ns - token_ns < run.timeouts_ms.get("hold", 0) * MS + OVERDUE_NS:
            return ""
        heard_ns = self._recorder.heard_ns()
        silent = {
            node: now_ns - ns
            for node, ns in heard_ns.items()
            if now_ns - ns > SILENT_NS and ns < token_ns and node != UNKNOWN
        }
        away = f"No token for {(now_ns - token_ns) / SECOND:.1f} s"
        if not silent:
            return f"{away}."
        return f"{away}, and nothing from {names(self.cursor.view, silent)} for {min(silent.values()) / SECOND:.1f} s."

    def saving(self, path: Path) -> Instalments[None]:
        """Write all that was seen up to now into a new file, packed: ``totemviz FILE`` opens it. Raises OSError."""
        try:
            with named(path), gzip.open(path, "xb", 1) as file:
                for number, line in enumerate(self.timeline.lines()):
                    file.write(line)
                    if not number % INSTALMENT_EVENTS:
                        yield number / len(self.timeline)
        except GeneratorExit:
            path.unlink()
            raise

    def start_following(self) -> None:
        is_near = self.cursor.at_end or self.now_ns - self.cursor_time_ns <= NEAR_NS
        self.follows = self.goes_on and is_near

    def follow(self, duration_ns: int) -> bool:
        self.halt = None
        soon_ns = self.cursor_time_ns + int(duration_ns * CATCHES_UP)
        until_ns = min(self.now_ns, max(soon_ns, self.now_ns - LATE_NS))
        if self._go(self.timeline.position_at(until_ns), until_ns, heed=True):
            return False
        self._clock = (self.cursor.position, max(until_ns, self.cursor.view.time_ns))
        return self.goes_on

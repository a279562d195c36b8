"""However a cockpit ends, what was done is kept and the terminal is as it was.

The user leaves, the program fails, the system wants it to end (SIGTERM), the terminal is closed (SIGHUP). Only SIGKILL
cannot be answered: then what was done until a second before is on the disk.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from totemviz.session.serialize import private_parts, saved_session, share_string

if TYPE_CHECKING:
    from totemviz.tui.base_app import Program

SIGNALS = ("SIGHUP", "SIGTERM", "SIGINT")
KEEP_EVERY_S = 1.0
TOLD_EVERY_S = 60.0
PATIENCE_S = 3.0
"""So long an ending may take to put the terminal right; a closed one cannot be waited for."""


class Ending(NamedTuple):
    """The exit code, and lines for whoever has the terminal again: what he was told, and before it what is wrong."""

    code: int
    told: str
    warned: str = ""


class Watch:
    """Looks after one run of an app."""

    def __init__(self, app: Program) -> None:
        self._app = app
        self._has_terminal = sys.stdin is not None and sys.stdin.isatty()
        self._told_s = 0.0
        self._loop: asyncio.AbstractEventLoop | None = None
        self._former: dict[int, Any] = {}

    def begin(self) -> None:
        """Called by the running app."""
        self._loop = asyncio.get_running_loop()
        for name in SIGNALS:
            with suppress(AttributeError, OSError, ValueError):  # not on every system
                number = getattr(signal, name)
                self._former[number] = signal.signal(number, self._asked)
        self._app.set_interval(KEEP_EVERY_S, self.look)
        self.look()

    def look(self) -> None:
        """Keep what is new; say while there is time if that fails; end if the terminal has gone without a word."""
        if self._has_terminal and not os.isatty(sys.stdin.fileno()):
            self._asked(signal.SIGHUP)
            return
        if (keeper := self._app.keeper) is None:
            return
        keeper.keep()
        if keeper.problem and time.monotonic() - self._told_s > TOLD_EVERY_S:
            self._told_s = time.monotonic()
            mend = f"{self._app.keys['share'].shown} saves it elsewhere"
            text = f"What you do here is not kept! {keeper.problem}. Make room there, or {mend}."
            self._app.notify(text, severity="error", timeout=TOLD_EVERY_S / 2)

    def _asked(self, number: int, _frame: object = None) -> None:
        """The system wants an end: keep everything first, then leave in good order.

        The app cannot answer while it waits for a terminal that takes nothing more, such as a link that hangs. Then a
        thread keeps everything, and ends without good order.
        """
        last = threading.Timer(PATIENCE_S, self._end_now, (number,))
        last.daemon = True
        last.start()
        assert self._loop is not None
        self._loop.call_soon_threadsafe(self._end, number)

    def over(self) -> None:
        """The app has ended; from now on signals mean what they meant before."""
        self._app.keep_all()
        for number, former in self._former.items():
            signal.signal(number, former)

    def _end(self, number: int) -> None:
        self._app.keep_all()
        self._app.exit(return_code=128 + number)

    def _end_now(self, number: int) -> None:
        try:
            self._app.keep_all()
        finally:
            os._exit(128 + number)


async def run(app: Program) -> Ending:
    """Run an app to its end, whichever that is."""
    watch = Watch(app)
    app.call_later(watch.begin)
    try:
        await app.run_async()
    finally:
        watch.over()
    code, keeper = app.return_code or 0, app.keeper
    if keeper is None or not keeper.unkept:
        kept = "What you did is kept: totemviz --resume goes on there." if app.has_kept else ""
        return Ending(code, f"{app.farewell}\n{kept}")
    session = saved_session(keeper.session)
    why = f"{keeper.problem}: what you did cannot be kept there. It is all in this string; totemviz run STRING"
    private = private_parts(session)
    more = f"\nIt holds {private}; think of that before you give it away." if private else ""
    return Ending(code, share_string(session), why + more)

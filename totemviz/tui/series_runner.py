"""Computes the runs of a dial or a checkup between the frames of its screen, and in child processes."""

import sys
import time
from collections.abc import Callable, Sequence
from typing import Any

from textual.screen import Screen

from totemviz.session.runs.background import BackgroundRuns
from totemviz.session.runs.series import RunSeries
from totemviz.tui.terminal.delayed_call import call_after_delay

SLICE_S = 0.03 if sys.platform == "emscripten" else 0.015
"""How long a simulation runs before the screen handles input again. A browser's longer gaps need longer slices."""

SLICE_GAP_S = 0.005 if sys.platform == "emscripten" else 0.001
"""The pause between time slices. Pyodide ignores delays of 2 ms or less, so they leave no time to handle input."""

POLL_INTERVAL_S = 0.05
"""How often the child processes are checked for results."""

INPUT_PAUSE_S = 0.06
"""How long the simulations pause after user input.

Drawing takes many iterations of the event loop, and without the pause, a simulation slice would delay each one.
"""

PROGRESS_INTERVAL_S = 0.3
"""How often the progress of an unfinished run is redrawn."""


class SeriesRunner[RunT]:
    """Computes series of runs while a screen is active. Call `resume` to begin, and `stop` when the screen closes.

    Args:
        screen: The screen that shows the results.
        list_waiting: Returns the series that are waiting, the most urgent one first.
        redraw: Called after each run, and regularly during a run.
    """

    def __init__(
        self, screen: Screen[Any], list_waiting: Callable[[], Sequence[RunSeries[RunT]]], redraw: Callable[[], None]
    ) -> None:
        self._screen = screen
        self._list_waiting = list_waiting
        self._redraw = redraw
        self._background = BackgroundRuns(list_waiting)
        self._is_stopped = False
        self._is_slice_scheduled = False
        self._resume_at_s = 0.0  # The end of the pause after user input.
        self._drawn_at_s = 0.0

    def resume(self) -> None:
        """Continue after a short pause, in which the screen can respond to the user's input."""
        self._is_stopped = False
        self._resume_at_s = time.monotonic() + INPUT_PAUSE_S
        self._schedule_slice()

    def stop(self) -> None:
        """Stop computing, and discard the unfinished runs."""
        self._is_stopped = True
        self._background.close()
        for series in self._list_waiting():
            series.cancel()

    def _schedule_slice(self, gap_s: float = SLICE_GAP_S) -> None:
        if not self._is_slice_scheduled:
            self._is_slice_scheduled = True
            call_after_delay(self._screen, max(gap_s, self._resume_at_s - time.monotonic()), self._run_slice)

    def _run_slice(self) -> None:
        self._is_slice_scheduled = False
        if self._is_stopped or not self._screen.is_active:  # Computing while a dialog is open would slow down typing.
            return
        has_new_results = self._background.update()
        if has_new_results:
            self._redraw()
        if waiting := self._list_waiting():
            if time.monotonic() >= self._resume_at_s:
                self._advance(waiting[0])
            self._schedule_slice()
        elif self._background.is_busy:
            self._schedule_slice(POLL_INTERVAL_S)
        else:
            self._background.close()

    def _advance(self, series: RunSeries[RunT]) -> None:
        """Continue a run for one slice, and redraw if it has ended or its progress is due."""
        run_count = len(series.runs)
        until_s = time.monotonic() + SLICE_S
        has_ended = False
        while not has_ended and time.monotonic() < until_s:
            series.advance()
            has_ended = len(series.runs) > run_count or bool(series.error)
        if has_ended or until_s >= self._drawn_at_s + PROGRESS_INTERVAL_S:
            self._drawn_at_s = until_s
            self._redraw()

"""No more frames than the terminal takes: over a slow link what stops on the screen has stopped.

Between program and terminal there is room for seconds of frames (ssh, its daemon, the network), and nobody can take
them back. So each frame ends with a question that every terminal answers, where its cursor is (``CSI 6 n``). Until the
answer is there nothing is drawn, and then only what is true by then.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from totemviz.tui.base_app import Program

ASK = "\x1b[6n"
PATIENCE_S = 5.0
"""A terminal that owes an answer for so long has lost the question."""

LAST_S = 1.0
"""So long an end waits for an answer: it would stand on the shell's line else."""


class Pace:
    """Asks the terminal after each frame of a program, and has it draw again when the answer is late."""

    def __init__(self, program: Program) -> None:
        self.app = program
        self._answers = False
        self._asked_s = 0.0
        self._is_late = False
        self._leave: Callable[[], None] | None = None

    @property
    def _owes(self) -> bool:
        return self._answers and self._asked_s > 0 and time.monotonic() - self._asked_s < PATIENCE_S

    def must_wait(self) -> bool:
        """Whether the last frame is still on its way; then the next one is drawn when it has arrived."""
        self._is_late = self._is_late or self._owes
        return self._owes

    def has_drawn(self) -> None:
        """Ask the terminal, once this frame is written."""
        if not self.app.is_headless and self._leave is None and (self._answers or not self._asked_s):
            self._asked_s = time.monotonic()
            self.app.call_after_refresh(self._ask)

    def _ask(self) -> None:
        if self.app._driver is not None and self._leave is None:
            self.app._driver.write(ASK)

    def answered(self) -> None:
        """The terminal has taken the frame."""
        self._answers, self._asked_s = True, 0.0
        if self._leave is not None:
            self._leave()
        elif self._is_late:
            self._is_late = False
            self.app.refresh_panels()

    def end(self, leave: Callable[[], None]) -> None:
        """Leave, once no answer is on its way any more."""
        if self._leave is not None:
            return
        if self._owes:
            self._leave = leave
            self.app.set_timer(LAST_S, leave)
        else:
            leave()

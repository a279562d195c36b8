"""Playing: virtual time that follows the wall clock at a chosen speed, with fewer frames than steps.

The player owes the session an amount of virtual time and pays it in instalments, as long as a frame allows. A machine
too slow for the speed simply falls behind; it never freezes the screen, and ``is_late`` says so.
"""

from __future__ import annotations

import math
from collections.abc import Callable

from totemviz.session.session import Session
from totemviz.units import SECOND, US

_SLOW = (0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5)
SPEEDS = (*_SLOW, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0)
FRAMES_PER_SECOND = 12
BUDGET_S = 0.045
GAP_MAX_S = 0.25
INSTALMENT_MAX_NS = SECOND
"""A cluster in which nothing happens any more would run into the end of days."""


class Player:
    """Advances a session in step with a clock that is given to it (seconds), at the speed nearest to ``speed``."""

    def __init__(self, now_s: Callable[[], float], speed: float = 1.0) -> None:
        self._now_s = now_s
        self.set_speed(speed)
        self.playing = self.backward = False
        self.time_ns = 0
        self._last_s = 0.0
        self._instalment_ns = 100 * US
        self.is_late = False

    @property
    def speed(self) -> float:
        """Virtual seconds per second."""
        return SPEEDS[self.speed_index]

    def set_speed(self, speed: float) -> None:
        self.speed_index = min(range(len(SPEEDS)), key=lambda index: abs(math.log(SPEEDS[index] / speed)))

    def change_speed(self, steps: int) -> None:
        self.speed_index = max(0, min(len(SPEEDS) - 1, self.speed_index + steps))

    def start(self, time_ns: int, *, backward: bool = False) -> None:
        """Play on from this virtual time, or back."""
        self.playing, self.backward = True, backward
        self.time_ns = time_ns
        self._last_s = self._now_s()
        self.is_late = False

    def stop(self) -> None:
        self.playing = False

    def frame(self, session: Session) -> bool:
        """Let the time since the last frame pass; False when a finished run has come to its end."""
        began_s = self._now_s()
        passed_s = min(GAP_MAX_S, began_s - self._last_s)
        self._last_s = began_s
        if session.follows:
            more = session.follow(int(passed_s * SECOND))
            self.time_ns = session.cursor_time_ns
            return more
        self.is_late = False
        if self.backward:  # any way back is equally short
            more = session.retreat(max(1, int(passed_s * self.speed * SECOND)))
            self.time_ns = session.cursor_time_ns
            return more
        target_ns = self.time_ns + int(passed_s * self.speed * SECOND)
        while self.time_ns < target_ns:
            before_s = self._now_s()
            if before_s - began_s > BUDGET_S:
                self.is_late = True  # too fast for this machine
                break
            self.time_ns = min(target_ns, self.time_ns + self._instalment_ns)
            more = session.advance(max(0, self.time_ns - session.cursor_time_ns))
            if session.halt is not None:
                self.time_ns = session.cursor_time_ns
                return False
            took_s = self._now_s() - before_s
            if took_s < BUDGET_S / 8:
                self._instalment_ns = min(INSTALMENT_MAX_NS, 2 * self._instalment_ns)
            elif took_s > BUDGET_S / 2:
                self._instalment_ns = max(US, self._instalment_ns // 4)
            if not session.can_intervene and not more and session.cursor.at_end:
                self.time_ns = session.cursor_time_ns
                session.start_following()
                return session.follows
        return True

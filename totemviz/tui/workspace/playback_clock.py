"""The playback clock, which advances virtual time in proportion to real time.

Each frame advances the session in chunks until it catches up or uses up its time budget. If the computer is too slow
for the chosen speed, playback runs slower and `is_lagging` is set, but the UI stays responsive.
"""

from __future__ import annotations

from collections.abc import Callable

from totemviz.model.debugger.speeds import SPEEDS, round_speed
from totemviz.session.session import Session
from totemviz.units import SECOND, US

FRAMES_PER_SECOND = 12
FRAME_BUDGET_S = 0.045
MAX_FRAME_GAP_S = 0.25
MAX_CHUNK_NS = SECOND
"""The limit for the adaptive chunk size, which would otherwise grow forever when no events occur."""


class PlaybackClock:
    """A clock that advances a session at a selectable speed.

    Call `start`, and then call `advance_frame` once per frame.

    Args:
        now_s: Returns the real time in seconds.
        speed: Virtual seconds per real second. It is rounded to the nearest value in `SPEEDS`.
    """

    def __init__(self, now_s: Callable[[], float], speed: float = 1.0) -> None:
        self._now_s = now_s
        self.set_speed(speed)
        self.playing = self.backward = False
        self.time_ns = 0
        self._last_s = 0.0
        self._chunk_ns = 100 * US
        self.is_lagging = False

    @property
    def speed(self) -> float:
        """The playback speed, in virtual seconds per real second."""
        return SPEEDS[self.speed_index]

    def set_speed(self, speed: float) -> None:
        """Set the speed to the value in `SPEEDS` that is nearest to `speed`, in virtual seconds per real second."""
        self.speed_index = SPEEDS.index(round_speed(speed))

    def change_speed(self, steps: int) -> None:
        """Move up `steps` entries in `SPEEDS`, or down if `steps` is negative, and stop at either end."""
        self.speed_index = max(0, min(len(SPEEDS) - 1, self.speed_index + steps))

    def start(self, time_ns: int, *, backward: bool = False) -> None:
        """Start playback at the virtual time `time_ns`, in reverse if `backward` is true.

        The session moves only when you call `advance_frame`.
        """
        self.playing = True
        self.backward = backward
        self.time_ns = time_ns
        self._last_s = self._now_s()
        self.is_lagging = False

    def stop(self) -> None:
        self.playing = False

    def advance_frame(self, session: Session) -> bool:
        """Move the session by the virtual time that corresponds to the real time since the last frame.

        If the computer can't keep up, the session moves less, and `is_lagging` is set.

        Returns:
            False if playback should stop, because a breakpoint triggered or the timeline ended, and otherwise True.
        """
        frame_start_s = self._now_s()
        elapsed_s = min(MAX_FRAME_GAP_S, frame_start_s - self._last_s)
        self._last_s = frame_start_s
        self.is_lagging = False
        if self.backward:  # Moving backward costs the same for any distance, so it needs no chunks.
            has_more = session.rewind(max(1, int(elapsed_s * self.speed * SECOND)))
            self.time_ns = session.cursor_time_ns
            return has_more
        target_ns = self.time_ns + int(elapsed_s * self.speed * SECOND)
        while self.time_ns < target_ns:
            before_s = self._now_s()
            if before_s - frame_start_s > FRAME_BUDGET_S:
                self.is_lagging = True  # This computer can't keep up with the speed.
                break
            self.time_ns = min(target_ns, self.time_ns + self._chunk_ns)
            has_more = session.advance(max(0, self.time_ns - session.cursor_time_ns))
            if session.pause_reason is not None:
                self.time_ns = session.cursor_time_ns
                return False
            took_s = self._now_s() - before_s
            if took_s < FRAME_BUDGET_S / 8:
                self._chunk_ns = min(MAX_CHUNK_NS, 2 * self._chunk_ns)
            elif took_s > FRAME_BUDGET_S / 2:
                self._chunk_ns = max(US, self._chunk_ns // 4)
            if not session.can_intervene and not has_more and session.cursor.at_end:
                self.time_ns = session.cursor_time_ns
                return False
        return True

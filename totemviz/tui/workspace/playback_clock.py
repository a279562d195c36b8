"""The playback clock, which advances a session frame by frame in real time.

Each frame has a time budget. If the computer is too slow, playback runs slower and `is_lagging` is set, but the UI
stays responsive.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from enum import Enum, auto

from totemviz.model.debugger.speeds import SPEEDS, round_speed
from totemviz.session.jobs import Job
from totemviz.session.pacer import CIRCLING_SPEED, FRAME_S, Pacer
from totemviz.session.stepper import Arrival, Stepper
from totemviz.units import SECOND

FRAMES_PER_SECOND = round(1 / FRAME_S)
FRAME_BUDGET_S = 0.045
WAIT_BUDGET_S = 0.15
"""The time budget per frame while the user waits for a step. Speed then matters more than smooth motion."""
PRESS_BUDGET_S = 0.3
"""The time budget for handling a key press. An unfinished move continues between frames."""
MAX_FRAME_GAP_S = 0.25


class Motion(Enum):
    """How the cursor moves between frames.

    Attributes:
        PAUSED: It doesn't move.
        PLAYING: It goes from step to step.
        REWINDING: It goes backward at a constant speed.
        WAITING: It fast-forwards to the next step and stops there.
        SKIPPING: It goes to the next step as fast as the computer can simulate, and stops there.
    """

    PAUSED = auto()
    PLAYING = auto()
    REWINDING = auto()
    WAITING = auto()
    SKIPPING = auto()


class PlaybackClock:
    """A clock that moves a session at a selectable speed. Call `start`, and then `advance_frame` once per frame.

    Args:
        now_s: Returns the real time in seconds.
        speed: The factor by which playback is faster than normal. It is rounded to the nearest value in `SPEEDS`.

    Attributes:
        motion: How the cursor moves.
        pacer: The pacer for the current playback, or None if the clock is paused.
        is_lagging: Whether the last frame ran out of time.
    """

    def __init__(self, now_s: Callable[[], float], speed: float = 1.0) -> None:
        self._now_s = now_s
        self._last_s = 0.0
        self.set_speed(speed)
        self.motion = Motion.PAUSED
        self.pacer: Pacer | None = None
        self.is_lagging = False

    @property
    def playing(self) -> bool:
        """Whether the cursor is moving in any way."""
        return self.motion is not Motion.PAUSED

    @property
    def is_stepping(self) -> bool:
        """Whether the cursor is moving to a step that the user requested."""
        return self.motion in (Motion.WAITING, Motion.SKIPPING)

    @property
    def is_time_lapse(self) -> bool:
        """Whether time passes too fast to follow the token."""
        if self.motion is Motion.REWINDING:
            return self.speed >= CIRCLING_SPEED
        return self.pacer is not None and (self.is_stepping or self.pacer.is_time_lapse)

    @property
    def speed(self) -> float:
        """The factor by which playback is faster than normal. At 1, an idle ring runs in real time."""
        return SPEEDS[self.speed_index]

    def set_speed(self, speed: float) -> None:
        """Set the speed to the value in `SPEEDS` that is nearest to `speed`."""
        self.speed_index = SPEEDS.index(round_speed(speed))

    def change_speed(self, steps: int) -> None:
        """Move up `steps` entries in `SPEEDS`, or down if `steps` is negative, and stop at either end."""
        self.speed_index = max(0, min(len(SPEEDS) - 1, self.speed_index + steps))

    def start(self, motion: Motion, pacer: Pacer | None) -> None:
        """Start a motion. The session moves only when you call `advance_frame`. Rewinding needs no pacer."""
        self.motion = motion
        self.pacer = pacer
        self._last_s = self._now_s()
        self.is_lagging = False

    def stop(self) -> None:
        self.start(Motion.PAUSED, None)

    def advance_frame(self, stepper: Stepper) -> Arrival:
        """Move the session by the real time since the last frame. Return `Arrival.LIMIT` if the motion continues."""
        now_s = self._now_s()
        elapsed_s = min(MAX_FRAME_GAP_S, now_s - self._last_s)
        self._last_s = now_s
        if self.pacer is None:  # Moving backward costs the same for any distance, so it needs no budget.
            has_more = stepper.session.rewind(max(1, int(elapsed_s * self.speed * SECOND)))
            return Arrival.LIMIT if has_more else Arrival.PAUSE
        if self.motion is Motion.PLAYING:
            job = self.pacer.play_job(stepper, elapsed_s, self.speed)
            return self.run_within(job, FRAME_BUDGET_S if stepper.is_idle else WAIT_BUDGET_S)
        job = self.pacer.wait_job(stepper) if self.motion is Motion.WAITING else stepper.forward_job()
        return self.run_within(job, WAIT_BUDGET_S)

    def run_within(self, job: Job[Arrival], budget_s: float) -> Arrival:
        """Run a move for up to about `budget_s` seconds. Return `Arrival.LIMIT` if it doesn't finish in time."""
        until_s = self._now_s() + budget_s
        self.is_lagging = False
        with closing(job):
            while not self.is_lagging:
                try:
                    next(job)
                except StopIteration as stop:
                    arrival: Arrival = stop.value
                    return arrival
                self.is_lagging = self._now_s() > until_s
        return Arrival.LIMIT

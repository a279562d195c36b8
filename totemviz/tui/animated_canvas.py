"""The base class of the pictures in which the token and the messages slide from one step to the next."""

from __future__ import annotations

from time import monotonic

from textual import events
from textual.reactive import var

from totemviz.tui.base_app import BaseApp
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.transition import Still, Transition

TRANSITION_S = 0.4
FRAME_COUNT = 16

MIN_STEP_INTERVAL_S = 0.15
"""The minimum time between animated steps. Faster steps, such as those from a held key, aren't animated."""


class AnimatedCanvas(CanvasWidget):
    """A picture whose sprites slide to their new places when its run moves forward. Subclasses implement `draw_still`.

    Attributes:
        still: The final picture of the animation.
        transition: The animation that is running, or None.
        frame: The progress of that animation, from 0 to `FRAME_COUNT`.
    """

    app: BaseApp

    frame: var[float] = var(0.0, init=False)

    def __init__(self) -> None:
        super().__init__()
        self.still = Still(Canvas(0, 0))
        self.transition: Transition | None = None
        self._is_still_current = False
        self._stepped_at_s = 0.0

    def draw_still(self, width: int, height: int) -> Still:
        """Return the finished picture, which must have `width` × `height` cells. Subclasses must implement this."""
        raise NotImplementedError

    def on_mount(self) -> None:
        self.app.input_signal.subscribe(self, self._finish_transition, immediate=True)

    def on_hide(self) -> None:
        """Discard the picture, because the run can advance while the widget is hidden."""
        self.still = Still(Canvas(0, 0))

    def request_redraw(self) -> None:
        self._is_still_current = False
        super().request_redraw()

    def _finish_transition(self, event: events.Event) -> None:
        """Show the finished picture immediately."""
        self.app.animator.force_stop_animation(self, "frame")
        # On a slow connection, redraws are too infrequent to reveal that a key is held down.
        if isinstance(event, events.Key) and self.app.input_queue.is_key_held:
            self._stepped_at_s = monotonic()

    def watch_frame(self, old: float, new: float) -> None:
        if new == FRAME_COUNT:
            self.transition = None
            super().request_redraw()
        elif int(new) > int(old) and self.app.throttle.admit_optional_frame():
            super().request_redraw()

    def create_canvas(self, width: int, height: int) -> Canvas:
        before = self.still
        if not self._is_still_current or (before.canvas.width, before.canvas.height) != (width, height):
            self._is_still_current = True
            self.still = self.draw_still(width, height)
            self._update_transition(before, self.still)
        if self.transition:
            return self.transition.draw(self.still.canvas, (int(self.frame) + 1) / (FRAME_COUNT + 1))
        return self.still.canvas

    def _update_transition(self, before: Still, after: Still) -> None:
        if not after.follows(before):
            self.transition = None
        elif after.event_id == before.event_id or self.app.animation_level != "full":
            return
        elif not after.is_time_lapse:
            interval_s = monotonic() - self._stepped_at_s
            self._stepped_at_s += interval_s
            self._start_transition(before, interval_s)
        elif not self.transition:  # During a time lapse, let the current transition finish first.
            self._start_transition(before, monotonic() - self._stepped_at_s)

    def _start_transition(self, before: Still, interval_s: float) -> None:
        """Start a new transition. It lasts at most `interval_s`, which is how long the previous step lasted."""
        self.transition = Transition(before, self.still) if interval_s >= MIN_STEP_INTERVAL_S else None
        if self.transition:
            self.frame = 0
            self.app.throttle.measure_round_trip()
            self.animate("frame", FRAME_COUNT, duration=min(TRANSITION_S, interval_s), easing="linear")

"""The base class of the pictures in which the token and the messages slide from one step to the next.

A `Still` is the finished picture of one step. In a time lapse, playback is too fast to show each step.
"""

from time import monotonic

from textual import events
from textual.reactive import var

from totemviz.tui.base_app import BaseApp
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.transition import Still, Transition

TRANSITION_S = 0.4
TRANSITION_FRAMES = 16
"""The number of frames between two finished pictures."""

MIN_STEP_INTERVAL_S = 0.15
"""The minimum time between animated steps. Faster steps, such as those from a held key, aren't animated."""


class AnimatedCanvas(CanvasWidget):
    """A picture whose sprites slide to their new places when its run moves forward.

    Subclasses implement `draw_still`, which draws only the finished picture. This class compares that picture with the
    previous one, and draws the frames in between. Any key or click ends the animation.

    Attributes:
        still: The latest finished picture, at which the animation ends.
        transition: The animation that is running, or None.
        frame: The progress of that animation, which Textual's animator moves from 0 to `TRANSITION_FRAMES`.
    """

    app: BaseApp

    frame: var[float] = var(0.0, init=False)

    def __init__(self) -> None:
        super().__init__()
        self.still = Still(Canvas(0, 0))
        self.transition: Transition | None = None
        self._is_still_current = False
        self._stepped_at_s = 0.0  # The wall-clock time of the user's last step.

    def draw_still(self, width: int, height: int) -> Still:
        """Return the finished picture, which must have `width` × `height` cells. Subclasses must implement this."""
        raise NotImplementedError

    def on_mount(self) -> None:
        self.app.input_signal.subscribe(self, self._finish_transition, immediate=True)

    def on_hide(self) -> None:
        """Discard the picture, because the run can advance while the widget is hidden."""
        self.still = Still(Canvas(0, 0))

    def request_redraw(self) -> None:
        """Request a new finished picture because the widget's content has changed."""
        self._is_still_current = False
        super().request_redraw()

    def _request_frame(self) -> None:
        """Draw the next frame of the animation, but keep the finished picture."""
        super().request_redraw()

    def _finish_transition(self, event: events.Event) -> None:
        """Show the finished picture immediately."""
        self.app.animator.force_stop_animation(self, "frame")
        # On a slow connection, redraws are too infrequent to reveal that a key is held down.
        if isinstance(event, events.Key) and self.app.input_queue.is_key_held:
            self._stepped_at_s = monotonic()

    def watch_frame(self, old: float, new: float) -> None:
        if new == TRANSITION_FRAMES:
            self.transition = None
            self._request_frame()
        elif int(new) > int(old) and self.app.throttle.admit_optional_frame():
            self._request_frame()

    def create_canvas(self, width: int, height: int) -> Canvas:
        before = self.still
        is_resized = (before.canvas.width, before.canvas.height) != (width, height)
        if is_resized or not self._is_still_current:
            self._is_still_current = True
            self.still = self.draw_still(width, height)
            self._update_transition(before, self.still)
        if not self.transition:
            return self.still.canvas
        # The fraction is never 0 or 1, because those are the two finished pictures.
        fraction = (int(self.frame) + 1) / (TRANSITION_FRAMES + 1)
        return self.transition.draw(self.still.canvas, fraction)

    def _update_transition(self, before: Still, after: Still) -> None:
        """Start, keep, or cancel the animation after a new finished picture has been drawn."""
        if not after.follows(before):
            self.transition = None
            return
        is_same_step = after.event_id == before.event_id
        if is_same_step or self.app.animation_level != "full":
            return
        if after.is_time_lapse and self.transition:
            return  # A time lapse changes the picture constantly, so let the current animation finish.

        now_s = monotonic()
        since_last_step_s = now_s - self._stepped_at_s
        if not after.is_time_lapse:
            self._stepped_at_s = now_s
        if since_last_step_s < MIN_STEP_INTERVAL_S:
            self.transition = None
        else:
            # If the user keeps this pace, the animation ends before the next step.
            self._start_transition(Transition(before, after), min(TRANSITION_S, since_last_step_s))

    def _start_transition(self, transition: Transition, duration_s: float) -> None:
        self.transition = transition
        if transition:  # A transition is falsy if no sprite has moved.
            self.frame = 0
            self.app.throttle.measure_round_trip()
            self.animate("frame", TRANSITION_FRAMES, duration=duration_s, easing="linear")

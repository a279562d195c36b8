"""The part of time that the Timeline view shows, and the rules for when it changes."""

from totemviz.views.timeline.scene import TimelineScene
from totemviz.views.timeline.time_axis import TimeAxis, fit_axis_to_incident, fit_axis_to_whole_run, list_tile_times

ZOOM_FACTOR = 4
ZOOM_STEPS = 2
"""The zoom key magnifies this many times. Then it shows the whole run, and then the incident again."""
_WHOLE_RUN_STEP = ZOOM_STEPS + 1


class Viewport:
    """Keeps the visible period of the Timeline view between frames, and changes it as rarely as possible.

    Create it without arguments, and call `choose_axis` before each frame. During playback, the scale never changes, and
    the axis scrolls only when the cursor reaches its edge. While playback is paused, the axis is fitted again if the
    cursor or a step of the incident lies outside it, unless the user has zoomed or scrolled.
    """

    def __init__(self) -> None:
        self._axis: TimeAxis | None = None
        self._is_manual = False  # Whether the user has zoomed or scrolled.
        self._zoom_step = 0  # The number of `cycle_zoom` calls since the last reset.
        self._previous_cursor_ns = 0

    def reset(self) -> None:
        """Forget any zooming and scrolling, so that the next `choose_axis` fits the axis to the incident."""
        self._axis = None
        self._is_manual = False
        self._zoom_step = 0

    def choose_axis(self, scene: TimelineScene, width: int, *, is_playing: bool) -> TimeAxis:
        """Return the time axis of `width` columns for the next frame, and remember it.

        During playback (`is_playing`), the previous axis only scrolls to follow the cursor. Otherwise, it is kept if it
        still shows the cursor and the incident, or if the user has zoomed or scrolled. A new width always gives a new
        axis.
        """
        axis = self._axis
        has_moved = scene.cursor_ns != self._previous_cursor_ns
        self._previous_cursor_ns = scene.cursor_ns
        if axis is None or axis.width != width:
            self.reset()
            axis = fit_axis_to_incident(scene, width)
        elif is_playing:
            axis = axis.follow(scene.cursor_ns)
        elif self._is_manual:
            if has_moved and not axis.contains(scene.cursor_ns):
                axis = axis.follow(scene.cursor_ns)
        elif not _shows_everything(axis, scene):
            axis = fit_axis_to_incident(scene, width)
        self._axis = axis
        return axis

    def zoom(self, factor: float, anchor_ns: int) -> None:
        """Magnify the time axis by `factor`, or zoom out if that is below 1, keeping the time `anchor_ns` in place.

        Before the first `choose_axis` and right after `reset`, this does nothing.
        """
        if self._axis is not None:
            self._axis = self._axis.zoom(factor, anchor_ns)
            self._is_manual = True

    def scroll(self, columns: int, scene: TimelineScene) -> None:
        """Scroll the time axis by `columns` to the future, or to the past if it is negative.

        The axis stops at the start and at the end of the runs of `scene`. Nothing happens if there is no axis yet.
        """
        if self._axis is None:
            return
        min_columns = min(0, self._axis.to_column(scene.start_ns))
        max_columns = max(0, self._axis.to_column(scene.end_ns) - (self._axis.width - 1))
        columns = min(max(columns, min_columns), max_columns)
        if columns != 0:
            self._axis = self._axis.scroll(columns)
            self._is_manual = True

    def cycle_zoom(self, scene: TimelineScene) -> str:
        """Switch to the next zoom level, and return a phrase for the period that it shows.

        The levels are 4× and 16× around the cursor, then the whole run, and then the incident.
        """
        if self._axis is None or self._zoom_step == _WHOLE_RUN_STEP:
            self.reset()
            return "the incident"
        self._zoom_step += 1
        self._is_manual = True
        if self._zoom_step == _WHOLE_RUN_STEP:
            self._axis = fit_axis_to_whole_run(scene, self._axis.width)
            return "the whole run"
        axis = self._axis.zoom(ZOOM_FACTOR, scene.cursor_ns)
        self._axis = axis.scroll(axis.to_column(scene.cursor_ns) - axis.width // 2)
        return f"the time around the cursor, magnified {ZOOM_FACTOR**self._zoom_step}×"


def _shows_everything(axis: TimeAxis, scene: TimelineScene) -> bool:
    """Return whether the cursor and all steps are on the axis, and no step lies in a compressed period."""
    times_ns = list_tile_times(scene)
    is_compressed = any(map(axis.is_compressed, times_ns))
    return not is_compressed and all(map(axis.contains, (scene.cursor_ns, *times_ns)))

"""Describes what the Timeline view shows, independent of its size."""

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from totemviz.formatting import format_time_of_day
from totemviz.model.analysis.history import History
from totemviz.model.analysis.why import Reason
from totemviz.model.steps.step import Step, StepKind
from totemviz.model.tiles import Incident, Tile
from totemviz.units import SECOND


class KnownFault(NamedTuple):
    """A fault that a recording doesn't show, such as `pve3 disk hangs`, with the run's virtual time."""

    text: str
    time_ns: int


class Stop(NamedTuple):
    """A place to move the cursor to: a time on the axis, and the ID of an event of the first run or -1."""

    time_ns: int
    event_id: int = -1


@dataclass(frozen=True)
class DisplayedRun:
    """One simulation or recording in the Timeline view, and its position on the time axis that all runs share.

    Attributes:
        history: The states, plots, and incidents of the run.
        origin_ns: The run's own virtual time at time 0 of the axis. Subtract it to get a time on the axis.
        label: The title that distinguishes the run from the other one, or "" for the run's own title.
        fault: The fault from which the times on the tiles are counted, if it isn't the first tile.
    """

    history: History
    origin_ns: int = 0
    label: str = ""
    fault: KnownFault | None = None

    @property
    def end_ns(self) -> int:
        """The time on the axis up to which the run is known."""
        return self.history.end_ns - self.origin_ns


class Explanation(NamedTuple):
    """The causes of one event, which the Timeline view shows after the "Explain why" command.

    Attributes:
        title: The heading, such as `Causes of “C fenced”`.
        reasons: The lines of text. Only the tiles that they refer to are drawn.
        rerun_progress: The progress of the reruns that test the user's actions, from 0 to 1, or None if no rerun is in
            progress.
    """

    title: str
    reasons: list[Reason]
    rerun_progress: float | None = None


@dataclass(frozen=True)
class TimelineScene:
    """Everything that the Timeline view shows, independent of its size. Pass it to `draw_timeline`.

    Times are on the axis that all runs share, which is a run's virtual time minus its `origin_ns`.

    Attributes:
        runs: At least one run. The first one has the cursor, and the axis is labeled with its clock.
        cursor_ns: The time of the cursor.
        step: The step at the cursor, or None.
        cursor_event_id: The ID of the first run's event at the cursor, or -1 if that doesn't matter.
        can_grow: Whether the runs might continue, so that the axis should leave room for that.
        planned_end_ns: The time at which a scripted run ends, or 0 if no end is planned.
        explanation: If set, the first run shows the causes of one event instead of the whole incident.
        lists_all_steps: Whether all tiles of the first run's incident are listed below the axis.
        shows_lanes: Whether to show lanes. If false, only the tiles and the token plot are shown.
        scroll: The number of rows by which the text below the axis is scrolled down.
        in_lesson: Whether a lesson is running. If so, the axis reserves less room for future events.
        is_behind: Whether the first run's history has yet to read some events, as after a long jump.
    """

    runs: tuple[DisplayedRun, ...]
    cursor_ns: int
    cursor_event_id: int = -1
    can_grow: bool = False
    planned_end_ns: int = 0
    explanation: Explanation | None = None
    lists_all_steps: bool = False
    shows_lanes: bool = True
    scroll: int = 0
    in_lesson: bool = False
    is_behind: bool = False
    step: Step | None = None

    @property
    def main_run(self) -> DisplayedRun:
        """The first run, which is the session's own."""
        return self.runs[0]

    @cached_property
    def incidents(self) -> dict[DisplayedRun, Incident]:
        """The incident at the cursor in each run. At the outcome of a recording, it is the one that the text names."""
        incidents = {run: run.history.find_incident(self.cursor_ns + run.origin_ns) for run in self.runs}
        for incident in self.main_run.history.incidents:
            if any(tile in incident.tiles for tile in self._named_tiles[:1]):
                incidents[self.main_run] = incident
        return incidents

    @cached_property
    def _named_tiles(self) -> list[Tile]:
        """The tiles that the outcome of a recording names, or [] at any other step."""
        history = self.main_run.history
        is_at_outcome = self.step is not None and self.step.kind is StepKind.OUTCOME
        return history.list_summarized_tiles() if is_at_outcome and not history.is_simulation else []

    @cached_property
    def selected_tile(self) -> Tile | None:
        """The tile of the first run whose event is at the cursor, or None."""
        for tile in self.incidents[self.main_run].tiles:
            event_ids = (tile.edge.get_event_id(span) for span in tile.spans)
            if self.step is not None and any(map(self.step.is_about, event_ids)):
                return tile
            if tile.time_ns == self.cursor_ns and tile.event_id == self.cursor_event_id:
                return tile
        return None

    def rank_tiles(self, run: DisplayedRun) -> list[Tile]:
        """Return the tiles that a run can show, starting with the most important one."""
        ranking = self.incidents[run].ranking
        if self.explanation is None or run is not self.main_run:
            named = [tile for tile in ranking if tile in self._named_tiles]
            return list(dict.fromkeys([*named, *ranking]))
        event_ids = [reason.tile.event_id for reason in self.explanation.reasons if reason.tile is not None]
        explained = [tile for tile in ranking if tile.event_id in event_ids]
        # The root cause and the explained event matter more than the steps between them.
        ends = [tile for tile in explained if tile.event_id in (event_ids[0], event_ids[-1])]
        return ends + [tile for tile in explained if tile not in ends]

    def list_stops(self) -> list[Stop]:
        """Return additional stops for the arrow keys.

        These are the causes if an explanation is shown, and the comparison run's tiles otherwise.
        """
        if self.explanation is not None:
            events = (reason.event for reason in self.explanation.reasons)
            return sorted(Stop(event.time_ns, event.id) for event in events if event is not None)
        first, *others = self.runs
        other_times_ns = {tile.time_ns - run.origin_ns for run in others for tile in run.history.tiles}
        other_times_ns -= {tile.time_ns for tile in first.history.tiles}
        return sorted(Stop(time_ns) for time_ns in other_times_ns if 0 <= time_ns <= first.end_ns)

    @property
    def start_ns(self) -> int:
        """The time at which the earliest run starts."""
        return min(-run.origin_ns for run in self.runs)

    @property
    def end_ns(self) -> int:
        """The time up to which the longest run is known."""
        return max(run.end_ns for run in self.runs)

    @property
    def clock_offset_ns(self) -> int:
        """The value to add to a time on the axis to get the Unix time or the virtual time that the labels show."""
        return self.main_run.history.start.epoch_ns + self.main_run.origin_ns

    @property
    def has_date(self) -> bool:
        """Whether the first run has a real date, so that times are shown as the time of day."""
        return bool(self.main_run.history.start.epoch_ns)

    def format_time(self, axis_ns: int, decimals: int = 1) -> str:
        """Format a time on the axis as `03:04:05.6` if the first run has a date, and otherwise as `12.5 s`.

        `decimals` is the number of digits after the decimal point, from 0 to 3.
        """
        if not self.has_date:
            return f"{(axis_ns + self.clock_offset_ns) / SECOND:.{decimals}f} s"
        time_of_day = format_time_of_day(axis_ns + self.clock_offset_ns)
        return time_of_day[: len("03:04:05.") + decimals].removesuffix(".")

"""The description of what the Timeline view shows, independent of its size."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from totemviz.analysis.history import History
from totemviz.analysis.history.dominoes import Domino
from totemviz.analysis.history.index import INCIDENT_GAP_NS
from totemviz.narration.formatting import format_time_of_day
from totemviz.units import SECOND


@dataclass(frozen=True)
class DisplayedRun:
    """One run on the time axis.

    Attributes:
        origin_ns: The run's own time at time 0 of the axis.
        label: The text that distinguishes the run from the other one. By default, the run's title is shown.
        note: A fact that the recording doesn't show, such as `pve3 disk hangs`, or "".
        note_ns: The run's own time at which that happened.
    """

    history: History
    origin_ns: int = 0
    label: str = ""
    note: str = ""
    note_ns: int = 0

    @property
    def end_ns(self) -> int:
        """The time on the axis up to which the run is known."""
        return self.history.end_ns - self.origin_ns

    def find_dominoes(self, axis_ns: int) -> list[Domino]:
        """Return the incident around the axis time `axis_ns`, with the note and with a deadline that is running."""
        history = self.history
        dominoes = history.find_incident(axis_ns + self.origin_ns)
        while dominoes[1:] and dominoes[-1].kind == "left" and dominoes[-1].time_ns > axis_ns + self.origin_ns:
            dominoes.pop()  # A later clean shutdown isn't part of the incident.
        if self.note:
            subject, _, verb = self.note.partition(" ")
            dominoes.append(Domino("note", self.note_ns, process=subject, detail=verb))
            dominoes.sort(key=lambda domino: domino.order)
        deadline = history.find_deadline()
        if deadline is not None and (not dominoes or history.end_ns - dominoes[-1].last_ns < INCIDENT_GAP_NS):
            dominoes.append(deadline)
        return dominoes


class TimedTextLine(NamedTuple):
    """A line of text below the axis. If it belongs to no event, `event_id` is -1."""

    text: str
    event_id: int = -1
    time_ns: int = 0
    is_continuation: bool = False


class EventExplanation(NamedTuple):
    """The answer to why an event happened, as dominoes and as detailed steps. Both end with the event itself."""

    dominoes: list[Domino]
    steps: list[TimedTextLine]


@dataclass(frozen=True)
class TimelineScene:
    """The runs on the axis, and the user's position in them.

    Attributes:
        runs: The runs from top to bottom. The axis is labeled with the clock of the first one.
        cursor_ns: The time of the cursor on the axis.
        cursor_event_id: The event of the first run at the cursor, or -1 if that doesn't matter.
        can_grow: Whether the runs might continue, so that the axis should leave room for that.
        planned_end_ns: The time at which a scripted run ends, or 0.
        is_compact: Whether to omit titles and text, as in the history strip.
        explanation: If set, the first run shows only the dominoes that explain one event.
        scroll: The rows by which the lanes or the steps are scrolled if not all of them fit.
    """

    runs: tuple[DisplayedRun, ...]
    cursor_ns: int
    cursor_event_id: int = -1
    can_grow: bool = False
    planned_end_ns: int = 0
    is_compact: bool = False
    explanation: EventExplanation | None = None
    scroll: int = 0

    @cached_property
    def dominoes(self) -> tuple[list[Domino], ...]:
        """The dominoes to show for each run."""
        found = [run.find_dominoes(self.cursor_ns) for run in self.runs]
        return tuple(found) if self.explanation is None else (self.explanation.dominoes, *found[1:])

    @cached_property
    def selected_domino(self) -> Domino | None:
        """The domino that the cursor is on, or None. Of simultaneous dominoes, it is the one at the cursor's event."""
        first_run, *other_runs = (
            [domino for domino in dominoes if domino.event_id >= 0 and domino.time_ns - run.origin_ns == self.cursor_ns]
            for run, dominoes in zip(self.runs, self.dominoes, strict=True)
        )
        reached = [domino for domino in first_run if domino.event_id <= self.cursor_event_id]
        return next(iter([*reached[::-1], *first_run, *(domino for run in other_runs for domino in run)]), None)

    @cached_property
    def fault_ns(self) -> int:
        """The time on the axis of the first domino in any run, from which the cards count."""
        firsts = zip(self.runs, self.dominoes, strict=True)
        return min((dominoes[0].time_ns - run.origin_ns for run, dominoes in firsts if dominoes), default=0)

    @property
    def clock_offset_ns(self) -> int:
        """The Unix time at time 0 of the axis, or the first run's own time there if the run has no date."""
        return self.runs[0].history.data.start.epoch_ns + self.runs[0].origin_ns

    @property
    def has_date(self) -> bool:
        """Whether the first run has a real date, so that times are shown as the time of day."""
        return bool(self.runs[0].history.data.start.epoch_ns)

    def find_next_stop(self, axis_ns: int, event_id: int, *, backward: bool) -> tuple[int, int] | None:
        """Return the time on the axis and the event ID of the next domino in any run, or None if there is none.

        Args:
            axis_ns: The time to start from.
            event_id: The event of the first run to start from, which tells simultaneous dominoes apart.
            backward: Whether to find the previous domino instead.

        The returned ID is -1 unless the domino belongs to the first run and fell at the very time of its event.
        """
        first_run, direction = self.runs[0], -1 if backward else 1
        stops = []
        for run in self.runs:
            for domino in run.history.dominoes:
                time_ns = domino.time_ns - run.origin_ns
                has_event = run is first_run and run.history.timeline[domino.event_id].time_ns == domino.time_ns
                distance = time_ns - axis_ns or (domino.event_id - event_id if has_event else 0)
                if distance * direction > 0 and 0 <= time_ns + first_run.origin_ns <= first_run.history.end_ns:
                    stops.append((time_ns, domino.event_id if has_event else -1))
        return min(stops, key=lambda stop: (stop[0] * direction, stop[1] < 0, stop[1] * direction), default=None)

    def format_time(self, axis_ns: int, decimals: int = 1) -> str:
        """Format the axis time `axis_ns` like the clock of the first run, as `03:04:05` or as `12.5 s`.

        `decimals` is the number of digits for fractions of a second.
        """
        if not self.has_date:
            return f"{(axis_ns + self.clock_offset_ns) / SECOND:.{decimals}f} s"
        return format_time_of_day(axis_ns + self.clock_offset_ns)[: 9 + decimals].removesuffix(".")

    def format_domino_time(self, axis_ns: int) -> str:
        """Format the axis time `axis_ns` for a card.

        A single recording shows the time of day. Other scenes show the time since the first domino, such as `+1.0 s`.
        """
        if self.has_date and len(self.runs) == 1:
            return self.format_time(axis_ns, 0)
        if axis_ns == self.fault_ns and not self.has_date:
            return f"at {self.format_time(axis_ns)}"
        elapsed_s = (axis_ns - self.fault_ns) / SECOND
        return f"+{elapsed_s:.{1 if elapsed_s < 99.95 else 0}f} s"

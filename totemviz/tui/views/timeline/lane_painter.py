"""The drawing of state lanes.

A plain label lies only over the period that it describes. A label that doesn't fit there goes next to that period, and
says when it applies, as in `◂ stopped, then running` or `now: stopped`. If a recording stops showing a state during a
problem, the label says so, because a blank period would suggest that the problem had ended.
"""

from __future__ import annotations

from typing import NamedTuple

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.analysis.history.state_lanes import BEGINNING_NS, LaneSeverity, LaneState, SpecialLaneState
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.watchdog import URGENT_NS
from totemviz.tui.drawing.canvas import Hotspot
from totemviz.tui.drawing.palette import Blend, Paint, Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.timeline.lane_rows import LaneRow, LaneSegment
from totemviz.tui.views.timeline.run_canvas import RunCanvas

_FLAT_FILLS = {LaneSeverity.FAULT: "█", LaneSeverity.WARNING: "▒"}
"""The characters that replace the shaded backgrounds if the terminal can't show them. Offline is the lightest."""

_MAX_LABEL_WIDTH = 30
_MAX_ARROW_GAP = 3
"""The number of columns between a bar and a label that points to it, which leaves room for a step's number."""

_UNKNOWN_LABELS = ("then unknown", "unknown", "?")
"""The labels of a period that follows a problem, and in which a recording doesn't show the state."""

_GLOSSARY_TERMS = {Component.HOST: "fencing", Component.GUEST: "guests"}
"""The glossary entries of the lanes whose entry doesn't have the same name."""


class _Label(NamedTuple):
    """The text of a span, which is placed after the badges of the steps so that it can avoid them.

    Attributes:
        choices: The possible texts, from the longest to the shortest.
    """

    span: LaneSegment
    y: int
    choices: tuple[str, ...]
    color: Paint


def _list_labels(state: LaneState) -> tuple[str, ...]:
    return tuple(f"≈ {label}" for label in state.labels) if state.inferred else state.labels


def _is_plain(state: LaneState) -> bool:
    """Return whether the label of a neighboring bar can be drawn over a state without seeming to describe it."""
    return state.severity is LaneSeverity.HEALTHY or not (state.labels or state.is_problem)


def _has_members(label: _Label) -> bool:
    return label.span.state.fact is not None and bool(label.span.state.fact.memberships)


def _is_adjacent(previous: _Label, label: _Label) -> bool:
    return (previous.y, previous.span.end) == (label.y, label.span.start)


def _continues(previous: _Label, label: _Label) -> bool:
    """Return whether two adjacent spans have the same status, so that a label beside them would describe both."""
    earlier, later = previous.span.state.fact, label.span.state.fact
    has_same_status = earlier is not None and later is not None and earlier.status is later.status
    return has_same_status and _is_adjacent(previous, label)


class LanePainter:
    """Draws lanes, which are the rows of the Timeline view that show the states of a component over time.

    The constructor takes the run's drawing area. Call `draw_row` for each row, and then `draw_labels` once.

    Attributes:
        positions: The canvas row of each lane that has been drawn.
    """

    def __init__(self, surface: RunCanvas) -> None:
        self._surface = surface
        self._labels: list[_Label] = []
        self._offline_ends: set[tuple[int, int]] = set()
        """The (row, column) of the cells just after each gray bar of an offline node."""
        self._row_count = 0
        self.positions: dict[FactKey, int] = {}

    def draw_row(self, y: int, row: LaneRow, *, fill_above: bool = False) -> None:
        """Draw a row's name and states in the canvas row `y`, with bars for problems and lines for healthy periods.

        The text on the bars and lines is left for `draw_labels`. If `fill_above` is true, the gray bar of a node that
        is offline also covers the row `y - 1`.
        """
        surface, canvas = self._surface, self._surface.canvas
        canvas.put(1, y, row.owners, Tone.HEAD if row.keys else Tone.DIM, bold=bool(row.keys))
        surface.put_name(y, row.name, Tone.TEXT if row.has_problem else Tone.DIM)
        if row.keys:
            component = row.keys[0].component
            canvas.explain(0, y, surface.left, _GLOSSARY_TERMS.get(component, component))
        self.positions |= dict.fromkeys(row.keys, y)
        self._row_count += 1
        for before, span in zip([None, *row.spans], row.spans, strict=False):
            state = span.state
            if state.is_problem or state.mark is SpecialLaneState.HOST_OFFLINE:
                self._draw_bar(y, row, span)
                if before is not None and before.state.severity is state.severity is LaneSeverity.OFFLINE:
                    # Without a boundary, the label of one gray bar would seem to describe both.
                    surface.put(span.start, y, "▏", surface.shade(Tone.DIM, 1, span.start))
                if state.mark is SpecialLaneState.HOST_OFFLINE:
                    self._offline_ends |= {(y, span.end + gap) for gap in range(3)}
                if fill_above and state.mark is SpecialLaneState.HOST_OFFLINE:
                    self._fill(y - 1, span, Tone.DIM, 0.16)
            elif state.is_line:
                self._draw_line(y, row, span, before)
            elif before is not None and before.state.is_problem and self._is_unrecorded(span):
                self._labels.append(_Label(span, y, _UNKNOWN_LABELS, Tone.DIM))
            elif self._is_unrecorded(span) and row.spans[1:]:  # A blank would look like a state of its own.
                self._labels.append(_Label(span, y, state.labels or ("unknown",), Tone.FAINT))
            else:
                self._labels.append(_Label(span, y, state.labels, Tone.FAINT))
            if state.labels and span.since_ns != BEGINNING_NS and surface.data.has_times:
                since = "≈ " * state.inferred + surface.scene.format_time(span.since_ns - surface.run.origin_ns)
                region = Region(surface.left + span.start, y, span.end - span.start, 1)
                surface.canvas.hotspots.append(Hotspot(region, tooltip=f"{row.name}: {state.labels[0]}\nsince {since}"))

    def _is_unrecorded(self, span: LaneSegment) -> bool:
        return span.state.severity is LaneSeverity.UNKNOWN and not self._surface.data.is_simulation

    def _draw_line(self, y: int, row: LaneRow, span: LaneSegment, before: LaneSegment | None) -> None:
        surface, character = self._surface, "─" if span.state.severity is LaneSeverity.HEALTHY else "╌"
        for start, end in surface.split_at_cursor(span.start, span.end):
            surface.put(start, y, character * (end - start), surface.shade(Tone.SUCCESS, 0.4, start))
        if before and before.state.fact and before.state.fact.status is Status.OTHER_LINKS_UP:
            # Mark where the previous state ends, because its label would otherwise seem to apply to the whole line.
            surface.put(span.start, y, "▏", surface.shade(Tone.SUCCESS, 0.8, span.start))
        is_group_of_guests = span.state.mark is SpecialLaneState.RUNNING and len(row.keys) > 1
        labels = ("running",) if is_group_of_guests else _list_labels(span.state)
        is_connecting = span.state.mark is SpecialLaneState.CONNECTING
        color: Paint = Tone.DIM if is_connecting else surface.shade(Tone.SUCCESS, 0.8, span.start)
        self._labels.append(_Label(span, y, labels, color))

    def _get_tone(self, row: LaneRow, span: LaneSegment) -> Tone:
        if span.state.severity <= LaneSeverity.OFFLINE or self._surface.is_gray:
            return Tone.DIM
        is_membership_change = (
            row.keys[0].component is Component.MEMBERSHIP and span.state.severity is LaneSeverity.WARNING
        )
        return Tone.MEMBERSHIP if is_membership_change else Tone.PROBLEM

    def _draw_bar(self, y: int, row: LaneRow, span: LaneSegment) -> None:
        surface, state, tone = self._surface, span.state, self._get_tone(row, span)
        if state.mark is SpecialLaneState.COUNTDOWN:  # The bar gets stronger as the deadline approaches.
            for column in range(span.start, span.end):
                progress = (surface.edges_ns[column] - span.since_ns) / URGENT_NS
                share = 0.1 + 0.2 * round(min(1, max(0, progress)), 1)
                self._fill(y, span._replace(start=column, end=column + 1), tone, share)
        elif state.severity <= LaneSeverity.OFFLINE:
            self._fill(y, span, tone, 0.16)
        else:
            share = 0.4 if state.severity is LaneSeverity.FAULT or state.mark is SpecialLaneState.FORMING else 0.22
            self._fill(y, span, tone, share - 0.05 * (self._row_count % 2))  # Alternate, to tell adjacent bars apart.
        if state.severity > LaneSeverity.OFFLINE and not surface.canvas.flat and span.since_ns >= surface.edges_ns[0]:
            surface.put(span.start, y, "▏", surface.shade(tone, 1, span.start))
        if state.severity is not LaneSeverity.INACTIVE or row.is_last:
            labels = _list_labels(state)
            color: Paint = Tone.HEAD if state.severity is LaneSeverity.FAULT else Blend(Tone.HEAD, tone, 0.45)
            color = Tone.FAINT if span.start > surface.cursor_column else color
            self._labels.append(_Label(span, y, labels, color))
        elif surface.data.is_simulation:  # The empty bar has room for the label of a short bar before it.
            self._labels.append(_Label(span._replace(state=LaneState(state.severity)), y, (), Tone.DIM))

    def _fill(self, y: int, span: LaneSegment, tone: Tone, share: float) -> None:
        surface = self._surface
        character = _FLAT_FILLS.get(span.state.severity, "░") if surface.canvas.flat else " "
        for start, end in surface.split_at_cursor(span.start, span.end):
            surface.put(start, y, character * (end - start), tone, surface.shade(tone, share, start))

    def draw_labels(self) -> None:
        """Write the description of each state that `draw_row` has drawn on its bar or line, if there is room.

        The text avoids other text, so call this after the numbers of the incident's steps have been drawn.
        """
        unlabeled: list[_Label] = []  # Adjacent bars without a label look like one bar, which the widest one names.
        for previous, label in zip([None, *self._labels], self._labels, strict=False):
            span, is_drawn = label.span, False
            if unlabeled and not _is_adjacent(unlabeled[-1], label):
                unlabeled = []
            if unlabeled and _is_plain(span.state):
                widest = max(reversed(unlabeled), key=lambda bar: bar.span.end - bar.span.start)
                # The arrow touches the last bar, so it must not name the members of an earlier one.
                if not (_has_members(widest) and any(map(_has_members, unlabeled[unlabeled.index(widest) + 1 :]))):
                    span, is_drawn = self._label_from_right(widest, label)
            rest = label._replace(span=span)
            is_drawn = is_drawn or self._label_inside(rest)
            if not is_drawn and self._is_latest(span) and not self._label_after_end(rest):
                self._label_from_left(label, previous)
            is_drawn |= previous is not None and not unlabeled and _continues(previous, label)
            unlabeled = [*unlabeled, label] if span.state.is_problem and not is_drawn else []
            # A single column can be the few milliseconds in which pmxcfs connects to a corosync that already runs.
            if span.state.mark is SpecialLaneState.CONNECTING and not is_drawn and span.end - span.start > 1:
                unlabeled = [label]

    def _is_latest(self, span: LaneSegment) -> bool:
        """Return whether a span has the lane's last state. That is unknown while the run has unread events."""
        surface = self._surface
        is_behind = surface.scene.is_behind and surface.run is surface.scene.runs[0]
        return span.is_current and span.end == len(surface.edges_ns) - 1 and not is_behind

    def _label_inside(self, label: _Label) -> bool:
        """Draw the longest text that fits on the label's own span, and return whether any text fits."""
        surface, (span, y, choices, color) = self._surface, label
        is_line = span.state.is_line
        is_padded = is_line or surface.canvas.flat
        room = surface.find_room(y, span.start + 1, span.end - 1)
        text = choose_label(choices, len(room) - is_line)
        while earlier_text := choose_label(
            choices, len(earlier := surface.find_room(y, span.start + 1, room.start)) - is_line
        ):
            # A label after a step number would suggest that the state began with that step.
            room, text = earlier, earlier_text
        if not text and not is_padded:  # Give up the right margin.
            room = surface.find_room(y, span.start + 1, span.end)
            text = choose_label(choices, len(room))
        if text:
            # A label keeps one more column of distance from the start of its span.
            column = room.start + (room.start == span.start + 1 and len(room) > cell_len(text))
            surface.put(column - is_padded, y, f" {text} " if is_padded else text, color)
        return bool(text)

    def _list_latest_labels(self, label: _Label) -> list[str]:
        """Return the texts for a lane's last state outside of its span. They say `now` only if the cursor is in it."""
        span = label.span
        choices = ("unknown",) if self._is_unrecorded(span) and label.choices else label.choices[-2:]
        when = "now" if self._is_now(span) else "later" if self._is_later(span) else "latest"
        return [f"{when}: {choice}" for choice in choices]

    def _is_later(self, span: LaneSegment) -> bool:
        return span.since_ns > self._surface.cursor_ns or self._begins_in_later_event(span)

    def _is_now(self, span: LaneSegment) -> bool:
        return not self._is_later(span) and self._surface.cursor_column <= span.end

    def _begins_in_later_event(self, span: LaneSegment) -> bool:
        """Return whether a simulated state begins at the cursor's time, but with an event after the cursor."""
        surface = self._surface
        if (
            span.since_ns != surface.cursor_ns
            or not surface.data.is_simulation
            or surface.run is not surface.scene.runs[0]
        ):
            return False
        changes = (each for each in surface.data.facts.changes if each.time_ns == span.since_ns)
        event_ids = [each.event.id for each in changes if each.event is not None and each.fact == span.state.fact]
        return 0 <= surface.scene.cursor_event_id < min(event_ids, default=-1)

    def _is_interrupted(self, label: _Label) -> bool:
        """Return whether a lane's healthy last state has just ended, which the headline might already report."""
        keys = (key for key, y in self.positions.items() if y == label.y)
        return label.span.state.is_line and any(map(self._surface.data.facts.is_interrupted, keys))

    def _label_after_end(self, label: _Label) -> bool:
        """Draw the label of a lane's last state, using the columns after the run's end. Return whether it fits."""
        surface, span = self._surface, label.span
        if self._is_interrupted(label):
            return False
        room = surface.find_room(label.y, max(span.start, span.end + 1), surface.axis.width)
        text = choose_label(self._list_latest_labels(label), len(room))
        if not text and span.start < span.end and not self._is_unrecorded(span):  # An arrow is enough here.
            room = surface.find_room(label.y, span.end, surface.axis.width)
            width = len(room) if room.start <= span.end + _MAX_ARROW_GAP else 0
            text = choose_label((f"◂ {choice}" for choice in label.choices[-2:]), width)
        # In a recording, the label would otherwise be drawn on the problem that has ended.
        if not text and span.state.is_line and not surface.data.is_simulation:
            room = surface.find_room(label.y, span.start + 1, surface.axis.width)
            text = choose_label(self._list_latest_labels(label), len(room))
        surface.put(room.start, label.y, text, label.color)
        return bool(text)

    def _label_from_left(self, bar: _Label, previous: _Label | None) -> None:
        """Draw a label to the left of a short bar at the end of a lane, unless the label would cover another bar.

        If the last line of a recording ends a problem or an unknown period, draw the new state's label on that period.
        Otherwise, the period would seem to continue.
        """
        follows_problem = previous is not None and previous.y == bar.y and previous.span.state.is_problem
        ends_problem = follows_problem and not (self._surface.data.is_simulation or self._is_interrupted(bar))
        ends_gap = previous is not None and _is_adjacent(previous, bar) and self._is_unrecorded(previous.span)
        if not (bar.span.state.is_problem or ends_problem or ends_gap) or (bar.y, bar.span.start) in self._offline_ends:
            return
        start = previous.span.start if previous is not None and previous.y == bar.y else 0
        if previous is not None and follows_problem and bar.span.state.is_problem:
            # Two memberships look like one bar, so the earlier label would seem to describe both.
            start = start if _has_members(bar) and _continues(previous, bar) else previous.span.end
        room = self._surface.find_room(bar.y, max(start + 1, bar.span.start - _MAX_LABEL_WIDTH), bar.span.start)
        text = choose_label((f" {choice} ▸" for choice in self._list_latest_labels(bar)), len(room))
        if text and room.stop >= bar.span.start - _MAX_ARROW_GAP:
            self._surface.put(room.stop - cell_len(text), bar.y, text, bar.color)

    def _label_from_right(self, bar: _Label, label: _Label) -> tuple[LaneSegment, bool]:
        """Draw the label of a short bar at the start of the following span, whose own label is `label`.

        The text points to the bar and names both states in order. If only one label fits, the bar's label is omitted,
        because it would seem to describe the following span.

        Returns:
            The rest of the following span, and whether the text has named its state.
        """
        surface, following = self._surface, label.span
        end = surface.axis.width if self._is_latest(following) and not self._is_interrupted(label) else following.end
        room = surface.find_room(bar.y, following.start, end)
        is_warning = bar.span.state.severity is LaneSeverity.WARNING or bar.span.state.is_line
        is_unrecorded = self._is_unrecorded(following)
        # The shortest label of a warning, such as `pending`, is too vague to stand apart from its bar.
        choices = (bar.choices[1:2] or bar.choices) if is_warning else bar.choices[-2:]
        if bar.span.state.has_explanation:  # The next state would seem to be part of the explanation.
            choices = bar.choices[-1:]
        next_choices = _UNKNOWN_LABELS[1:] if is_unrecorded else label.choices
        # Next to the cursor, "then" would be read as a forecast.
        is_near_cursor = end > following.end and following.end - following.start < _MAX_LABEL_WIDTH
        when = "now" if is_near_cursor and self._is_now(following) else "then"
        endings = {f"◂ {choice}, {when} {ending} ": f"{ending} " for ending in next_choices for choice in choices}
        text = choose_label(endings, len(room))
        if not (text or next_choices):
            text = choose_label((f"◂ was: {choice} " for choice in choices), len(room))
        if not text or room.start > following.start + _MAX_ARROW_GAP:
            return following, False
        surface.put(room.start, bar.y, text, Tone.FAINT if bar.color is Tone.FAINT else Tone.DIM)
        text_end = room.start + cell_len(text)
        if text in endings and not is_unrecorded:
            surface.put(text_end - cell_len(endings[text]), bar.y, endings[text], label.color)
        return following._replace(start=text_end + 1), text in endings

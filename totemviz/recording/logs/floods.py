"""The thinning of floods of similar lines, which are counted instead of stored."""

from collections import Counter

from totemviz.events.logcatalog.rows import LogEvent, Message
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.log_line import LogLine
from totemviz.units import SECOND

_FLOOD_LINES = 200
_FLOOD_INTERVAL_NS = 60 * SECOND
"""After a host has logged a message `_FLOOD_LINES` times, repeats within this time are only counted."""


class FloodFilter:
    """Selects the lines of one file that are worth storing. The `count` of a stored line includes its repeats.

    During a quiet period, which begins after `_FLOOD_LINES` routine lines, the window skips those lines altogether.

    Attributes:
        lines: The stored lines.
    """

    def __init__(self, window: LineWindow) -> None:
        self.lines: list[LogLine] = []
        self._window = window
        self._counts: Counter[tuple[str, Message | None]] = Counter()
        """The number of lines, by (host, catalog row)."""
        self._latest_kept: dict[tuple[str, Message | None], LogLine] = {}
        """The latest kept line, by (host, catalog row)."""
        self._latest_event_lines: dict[str, LogLine] = {}
        """The latest line of each host that reports an event or a status."""
        self._hosts: set[str] = set()
        self._routine_count = 0
        """The number of routine lines since the last line that reported an event, a status, or a failure."""
        self._quiet_shapes: dict[bytes, LogLine] = {}
        """The shapes that the window skips in this quiet period, and the stored line that stands for each."""

    def add(self, line: LogLine, *, is_whole_text: bool) -> None:
        """Store a line, or only count it.

        Args:
            line: The latest line.
            is_whole_text: Whether it is the window's current line, and neither a record nor cut off nor wrapped.
        """
        stored = self._store(line)
        if line.host and line.host not in self._hosts:
            self._hosts.add(line.host)
            self.end_quiet_period()
        if _is_background(line):
            self._routine_count += 1
            # The hosts pve1 and pve2 share their shapes, and the last line of each host dates its failure.
            if self._routine_count > _FLOOD_LINES and is_whole_text and len(self._hosts) <= 1:
                self._quiet_shapes[self._window.count_same_shape()] = stored
        elif _has_event_or_status(line) or line.is_serious:
            self.end_quiet_period()

    def end_quiet_period(self) -> None:
        """Count the skipped routine lines, and read such lines again, because they show what the host did next."""
        self._routine_count = 0
        for shape, line in self._quiet_shapes.items():
            line.count += self._window.stop_skipping(shape)
        self._quiet_shapes.clear()

    def _store(self, line: LogLine) -> LogLine:
        """Store a line unless it repeats an earlier one, and return the line that stands for it."""
        key = line.host, line.message
        self._counts[key] += 1
        is_flood = self._counts[key] > _FLOOD_LINES
        if is_flood and self._only_repeats(line, self._latest_kept[key]):
            earlier = self._latest_kept[key]
            earlier.count += line.count
            if line.values != earlier.values:
                earlier.has_other_values = True
            return earlier
        self._latest_kept[key] = line
        if _has_event_or_status(line):
            self._latest_event_lines[line.host] = line
        self.lines.append(line)
        return line

    def _only_repeats(self, line: LogLine, earlier: LogLine) -> bool:
        """Return whether a line adds nothing to a recent line with the same message."""
        if not line.is_informative or abs(line.time_ns - earlier.time_ns) >= _FLOOD_INTERVAL_NS:
            return False
        # One line per second is enough to show how long a message stays in the retransmit list.
        if line.event is LogEvent.RETRANSMIT:
            return line.values != earlier.values or line.time_ns - earlier.time_ns < SECOND
        if not _has_event_or_status(line):
            return True
        has_nothing_happened_since = self._latest_event_lines[line.host] is earlier
        return has_nothing_happened_since and line.values == earlier.values


def _is_background(line: LogLine) -> bool:
    """Return whether a line shows only that a program is running."""
    return line.is_routine and not line.statuses and line.event in (None, LogEvent.PMXCFS_PROGRESSED)


def _has_event_or_status(line: LogLine) -> bool:
    return line.message is not None and bool(line.message.event or line.message.statuses)

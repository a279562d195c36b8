"""Detection of the log lines that a pager or a narrow window has cut off."""

import re
from itertools import takewhile

from totemviz.recording.logs.line_reader import is_separator
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.lookup import split_line

_TAG_OR_ARROW_AT_END = re.compile(r"(?:<[^<>]*| [=-])>$")
_MIN_ENDINGS = 3
"""If the longest lines have the same length but this many different endings, a window has cut them."""
_ENDING_LENGTH = 4
_DIGIT = re.compile(r"[0-9a-f]")


class CutDetector:
    """Recognizes cut lines by the pager's mark, or by a right edge that no line crosses."""

    def __init__(self, window: LineWindow) -> None:
        self._window = window
        self._edge: int | None = None
        self._valid_until = 0
        """The number of the last line that `_edge` applies to."""

    def is_cut(self, line: str, *, might_be_pasted: bool) -> bool:
        """Return whether the end of the window's current line is probably missing.

        An edge is sought only among the lines that might be pasted, and then for as long as it continues.
        """
        if line.endswith(">"):
            return _TAG_OR_ARROW_AT_END.search(line) is None
        if self._window.number > self._valid_until and (might_be_pasted or self._edge is not None):
            self._find_edge(line)
        # A line that was cut after a space has lost that space too.
        return self._edge is not None and self._edge - 1 <= len(line) <= self._edge

    def _find_edge(self, first_line: str) -> None:
        self._edge = None
        lines = [first_line, *takewhile(lambda line: not is_separator(line), self._window.list_next())]
        self._valid_until = self._window.number + len(lines) - 1
        width = max(len(line) for line in lines if line[:2] == first_line[:2])
        longest = [line for line in lines if len(line) == width and not line.endswith(">")]
        endings = {_DIGIT.sub("", line[-_ENDING_LENGTH:]) for line in longest if split_line(line).stamp}
        if len(endings) < _MIN_ENDINGS:
            return
        # Wrapped lines also end at the edge, but each has a continuation without a timestamp.
        unstamped_count = sum(not split_line(line).stamp for line in lines if line.strip())
        if unstamped_count < len(longest) / 2:
            self._edge = width

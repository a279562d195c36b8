"""Recognition of the source of a mail, whose quoted-printable encoding (RFC 2045) would garble the messages."""

import re
from itertools import pairwise

from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.lookup import split_line
from totemviz.recording.logs.wrapped_lines import list_nearby_lines

_MAX_WIDTH = 76
_MIN_BROKEN_WIDTH = 64
"""Some mail programs break a line after the last word that fits."""
_ENCODED_LINE = re.compile(rf"(?=.{{,{_MAX_WIDTH}}}$)(?:[^=]|=(?:3D|20|09|[89A-F][0-9A-F]|$))*")
"""A line in which `=` only marks a break, or encodes what mail programs have to encode."""
_CERTAIN_CODE = re.compile(r"=3D|=[C-E][0-9A-F]=[89AB][0-9A-F]| [0-9a-f]*=20$")
"""The codes that aren't likely to be a value, as in `timeout=20`: `=`, a character of UTF-8, and a final space."""


def is_quoted_printable(line: str, window: LineWindow) -> bool:
    """Return whether the window's current line is quoted-printable, and differs from its decoded form."""
    if "=" not in line or not _ENCODED_LINE.fullmatch(line):
        return False
    following = "".join(window.list_next(1))
    if line.endswith("=") and _is_broken(line, following):
        return _ENCODED_LINE.fullmatch(following) is not None and _are_breaks_marked(window)
    might_matter = bool(split_line(line).process) or line.startswith("__")  # A journal export has such fields.
    return might_matter and _CERTAIN_CODE.search(line) is not None


def _is_broken(line: str, following: str) -> bool:
    is_base64 = " " not in line and '"' not in line and "=3D" not in line
    return len(line) >= _MIN_BROKEN_WIDTH and not is_base64 and bool(following) and not split_line(following).stamp


def _are_breaks_marked(window: LineWindow) -> bool:
    """Return whether most nearby breaks have the mark. A wrapped line ends with `=` only by chance."""
    pairs = pairwise(list_nearby_lines(window))
    broken = [line for line, following in pairs if len(line) <= _MAX_WIDTH and _is_broken(line, following)]
    return sum(line.endswith("=") for line in broken) > len(broken) / 2

"""The lookup of a line in the catalog of known messages (`totemviz.events.logcatalog`), even if it was cut off."""

import re
from functools import lru_cache

from totemviz.events.logcatalog import matcher
from totemviz.events.logcatalog.matcher import COROSYNC, LineMatch
from totemviz.recording.logs.line_reader import clean_line
from totemviz.recording.logs.syslog_header import UNRELATED_PROCESS, SplitLogLine, split_log_line, strip_function_name

BOOT_MARKERS = ("-- Boot ", "-- Reboot ")
_ELLIPSIS = re.compile(r"…|\.\.\.(?! +[Ii]gnoring)")
"""What people put at the end of a line that they shortened, and what `systemctl status` puts in the middle.

Corosync's whole messages about bad packets also have three dots, before the word "ignoring".
"""


@lru_cache(maxsize=128)
def split_line(raw_text: str) -> SplitLogLine:
    """Clean and split a line of text. If it has no known header, the result has only the text."""
    text = clean_line(raw_text)
    if text.startswith(BOOT_MARKERS):
        return SplitLogLine(process="journalctl", text=text)
    return split_log_line(text) or SplitLogLine(text=text)


def look_up(header: SplitLogLine, *, might_be_pasted: bool) -> LineMatch | None:
    """Return the catalog's row for a whole line, or None. Only a pasted line can lack the name of its program."""
    text = header.text.strip()
    if header.process == UNRELATED_PROCESS:
        is_pasted_without_header = might_be_pasted and not header.tag
        return matcher.match_bare_message(text) if is_pasted_without_header else None
    match = matcher.match_line(header.process, text)
    if match is None and header.process == COROSYNC:
        return matcher.match_line(COROSYNC, strip_function_name(text))
    return match


def look_up_start(header: SplitLogLine, *, is_known_cut: bool) -> LineMatch | None:
    """Return the catalog's row for a truncated line, or None if the line's start doesn't identify a row."""
    start = _ELLIPSIS.split(header.text.strip().removesuffix(">"), maxsplit=1)[0]
    if header.process == COROSYNC:
        start = strip_function_name(start)
    return matcher.match_cut_line(header.process or None, start, is_known_cut=is_known_cut or _is_shortened(header))


def _is_shortened(header: SplitLogLine) -> bool:
    """Return whether an ellipsis replaces a part of a line that the catalog doesn't know as a whole."""
    return header.process != "systemd" and bool(_ELLIPSIS.search(header.text))  # Whole messages of systemd have one.

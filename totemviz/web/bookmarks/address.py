"""Finds the URL fragment for a bookmark. `site/links.js` opens such a fragment.

Others can see an address, so it has only the name of something that is bundled, or a link that the visitor has opened.
"""

from totemviz.web.bookmarks.schema import (
    Bookmark,
    CheckupMark,
    DialMark,
    LessonMark,
    LevelMark,
    RecordingMark,
    SimulationMark,
    StallMark,
)


def find_address(bookmark: Bookmark) -> str:
    """Return the fragment that opens the visible activity in another tab, as far as a link can."""
    visible = bookmark.screen or (None if bookmark.has_start_screen else bookmark.session)
    match visible:
        case None:
            return "#play"
        case StallMark():
            return "#stall"
        case CheckupMark():
            return "#checkup"
        case SimulationMark():
            return visible.link or "#run"
        case DialMark():
            kind = "dial"
        case LessonMark() | LevelMark():
            kind = "lesson"
        case RecordingMark():
            kind = "recording"
    return f"#{kind}={visible.name}" if visible.name else "#file"

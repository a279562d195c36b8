"""Names each multicast message after its purpose.

One multicast can carry several *contents*, each of which is one message from a daemon.
"""

from collections.abc import Sequence
from posixpath import basename

from totemviz.events.labels import PURPOSE_LABELS
from totemviz.events.message_contents import MessageContent, Purpose
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.watched_line import WatchedLine
from totemviz.sanitize import escape_controls

_OPERATION_VERBS = {"truncate": "clear", "mtime": "touch"}
_MAX_LISTED_TEXTS = 3


def select_main_content(contents: Sequence[MessageContent]) -> MessageContent:
    """Return the content that names a multicast: its last file change, its first test message, or its first content."""
    changes = [content for content in contents if content.purpose is Purpose.FILE_CHANGE]
    if changes:
        return changes[-1]
    return next((content for content in contents if content.purpose is Purpose.TEST_MESSAGE), contents[0])


def label_message(state: ClusterState, contents: Sequence[MessageContent]) -> tuple[str, ...]:
    """Return the labels for a multicast with these contents, from the longest to the shortest.

    Examples are `memory: 4096`, `clear 100.conf`, and `HA lock`. A label can contain untrusted text.
    """
    content = select_main_content(contents)
    is_file_index = content.version >= 0
    if is_file_index:
        return f"file index: version {content.version}", f"version {content.version}"
    updates = (item for item in contents if item.purpose is Purpose.SYNC_UPDATE)
    if names := [update.path for update in updates if update.path]:
        return f"update: {', '.join(names)}", PURPOSE_LABELS[Purpose.SYNC_UPDATE].label
    if content.purpose is not Purpose.FILE_CHANGE:
        texts = list_test_texts(contents)
        return _label_test_messages(texts) if texts else (PURPOSE_LABELS[content.purpose].label,)
    return _label_file_change(content, state.files.watched)


def list_test_texts(contents: Sequence[MessageContent]) -> list[str]:
    """Return the texts of the test messages that end in a multicast with these contents."""
    tests = (content for content in contents if content.purpose is Purpose.TEST_MESSAGE)
    return [content.data.decode(errors="replace") for content in tests if content.data and content.is_complete]


def _label_test_messages(texts: Sequence[str]) -> tuple[str, ...]:
    first, *others = texts
    if not others:
        return first, PURPOSE_LABELS[Purpose.TEST_MESSAGE].label
    summaries = f"{first} and {len(others)} more", f"{first} +{len(others)}"
    return (", ".join(texts), *summaries) if len(texts) <= _MAX_LISTED_TEXTS else summaries


def _label_file_change(content: MessageContent, watched: WatchedLine | None) -> tuple[str, ...]:
    name = basename(content.file)
    verb = _OPERATION_VERBS.get(content.operation, content.operation)
    line = ""
    is_watched = watched is not None and watched.matches(content.file)
    if content.shows_start_of_file:
        shown_line = watched if watched and is_watched else WatchedLine(content.file)
        line = format_value(shown_line.select(content.data))
    if content.is_temporary:  # The content reaches the file itself only with a later rename.
        longest = f"temp file: {line}" if line and is_watched else f"{verb} temp file for {name}"
        return longest, f"{verb} temp file", f"{verb} temp"
    if content.operation == "rename" and content.path.startswith(f"{content.file}.tmp."):
        return f"rename temp file to {name}", "rename temp file", "rename temp"
    if line:
        return (line,) if is_watched else (f"{name}: {line}", f"write {name}", name)
    can_be_directory = content.operation in ("mkdir", "delete", "rename")
    return (f"{verb} {name}", verb) if can_be_directory else (f"{verb} {name}", f"{verb} file", verb)


def describe_message(contents: Sequence[MessageContent]) -> str:
    """Return a noun phrase for a multicast with these contents, such as `an HA status update`."""
    content = select_main_content(contents)
    if (count := sum(item.purpose is Purpose.FILE_CHANGE for item in contents if item.is_complete)) > 1:
        return f"{count} changes to /etc/pve"
    if content.purpose is Purpose.FILE_CHANGE:
        name = escape_controls(basename(content.file))
        phrase = f"a change to the temporary file for {name}" if content.is_temporary else f"a change to {name}"
    elif (count := len(list_test_texts(contents))) > 1:
        return f"{count} test messages"
    else:
        phrase = PURPOSE_LABELS[content.purpose].phrase
    is_partial = not content.is_complete or content.purpose is Purpose.FRAGMENT
    return f"part of {phrase}" if is_partial else phrase

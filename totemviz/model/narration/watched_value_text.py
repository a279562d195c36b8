"""The text for the watched line."""

from totemviz.formatting import join_with_and, pluralize
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import format_nodes
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.model.state.records.watched_line import Presence, WatchedLine, WatchedValue
from totemviz.protocols.ha.file_formats import CRM_COMMANDS_PATH

_EMPTY_QUEUE_WORDINGS = {CRM_COMMANDS_PATH: ("no unread HA requests", "no requests", "none")}
"""The wordings for files that their reader empties, so that a write to them doesn't seem to be lost."""


def format_value(value: WatchedValue) -> str:
    """Return a text such as `memory: 4096` or `onboot: 1 removed`, or "" if the file has no content or is unknown."""
    if value.presence is Presence.BINARY_FILE:
        return "(binary data)"
    if value.is_removed_resource:  # The guest itself still exists.
        return f"{value.text.replace(' ', '')} not in HA"
    return f"{value.text} removed" if value.presence is Presence.REMOVED else value.text


def list_absence_wordings(line: WatchedLine, presence: Presence) -> tuple[str, ...]:
    """Return the wordings for a file that is missing, is empty, or is a directory, from longest to shortest."""
    if presence is Presence.NO_FILE:  # Without the name, the previously watched file would seem to have been deleted.
        return f"no {line.file_name}", "no such file", "no file"
    if presence is Presence.DIRECTORY:
        return "a directory", "directory"
    return _EMPTY_QUEUE_WORDINGS.get(line.path, ("the file is empty", "empty file", "empty"))


def describe_watched_values(state: ClusterState) -> list[str]:
    """Return a sentence such as "A and C have memory: 4096, but B has memory: 8192," unless no node has the line."""
    holders = group_by(sorted(state.nodes), lambda nodeid: format_value(read_watched_value(state, nodeid)))
    holders.pop("", None)  # These nodes have no known value.
    clauses = [
        f"{format_nodes(state, nodeids)} {pluralize(nodeids, 'has', 'have')} {text}"
        for text, nodeids in holders.items()
    ]
    text = ", but ".join(clauses) if len(clauses) <= 2 else join_with_and(clauses)
    return [f"{text}."] if text else []

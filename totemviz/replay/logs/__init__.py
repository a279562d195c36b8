"""Parsing of logs and command output from real nodes.

- `line_reader` reads the lines of a file and removes copy-and-paste artifacts.
- `structured_formats` reads JSON, CSV, and journal export formats.
- `syslog_header` splits a line into time, node, daemon, and text, and `timestamps` parses the time.
- `line_writer` recognizes the prompts and headings that name the node of the following lines.
- `parser` matches the lines against `totemviz.logcatalog` to produce log entries.
- `merge_files` combines the entries of several files and corrects clock skew, and `time_zones` aligns their time zones.
- `false_signs` removes the lines that only look like a start, a stop, or a failure.
- `node_history` reconstructs each node's starts, stops, and membership changes (`group_ring_changes`).
- `node_names` matches node IDs to host names, which completes the history.
- `command_output` parses the output of status commands, and `combine_with_command_output` adds it to the history.
- `forum_post_splitter` finds the logs, configuration, and command output in a forum post, and `headerless_lines`
  restores the messages that lack a header.
- `guest_outages` finds the periods in which HA-managed guests were down (`guest_outage_types`).
- `watchdog_resets` dates the resets of a node, and `node_ids_and_timeouts` infers node IDs and timeouts.
- `events_from_lines` converts log entries to events, and `to_timeline` puts those into a timeline, with or without a
  capture. `log_gaps` finds the places at which an excerpt must lack lines.
- `from_capture` converts a capture to log entries.
"""

from totemviz.replay.logs.line_reader import JOURNALCTL_COMMAND, LogError
from totemviz.replay.logs.merge_files import MergedLogs, read_logs
from totemviz.replay.logs.parser import (
    BOOT_MARKER,
    BOOT_TEMPLATES,
    CAPTURE_GAP,
    CAPTURE_ONLY_TEMPLATES,
    FILE_DELETED,
    FILE_TEMPLATES,
    FILE_WRITTEN,
    FILES_SYNCED,
    LAST_LINE_BEFORE_BOOT,
    OTHER_ERROR,
    PING_LOST,
    PMXCFS_LEFT,
    PMXCFS_RETURNED,
    PMXCFS_SILENT,
    TOKEN_DELAYED,
    UNKNOWN_ERROR,
    WRITE_LOST,
    WRITE_RECOVERED,
    LogEntry,
    ParseStats,
)
from totemviz.replay.logs.timestamps import NO_TIME
from totemviz.units import SECOND

__all__ = [
    "BOOT_MARKER",
    "BOOT_TEMPLATES",
    "CAPTURE_GAP",
    "CAPTURE_ONLY_TEMPLATES",
    "FILES_SYNCED",
    "FILE_DELETED",
    "FILE_TEMPLATES",
    "FILE_WRITTEN",
    "JOURNALCTL_COMMAND",
    "LAST_LINE_BEFORE_BOOT",
    "NO_TIME",
    "OTHER_ERROR",
    "PING_LOST",
    "PMXCFS_LEFT",
    "PMXCFS_RETURNED",
    "PMXCFS_SILENT",
    "SECOND",
    "TOKEN_DELAYED",
    "UNKNOWN_ERROR",
    "WRITE_LOST",
    "WRITE_RECOVERED",
    "LogEntry",
    "LogError",
    "MergedLogs",
    "ParseStats",
    "read_logs",
]

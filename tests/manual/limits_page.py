"""Generates the manual's page of limits on size and duration, from the constants that enforce them."""

from typing import TypeAliasType, get_args

from totemviz.activities.dials import cache, chain, dial
from totemviz.activities.exercises import child, program
from totemviz.activities.lessons import field_validator, pacing_validator
from totemviz.activities.puzzles import attack, level, solver
from totemviz.api import repeated_runs
from totemviz.cli import svg_export
from totemviz.cli.dial import dial as dial_command
from totemviz.fileio import input_limits, input_streams, strict_toml
from totemviz.filetypes import detection, small_text
from totemviz.model.state.queries import settling
from totemviz.recording import capture_probe
from totemviz.recording.logs import hosts, line_reader
from totemviz.recording.packets import unreadable_packets
from totemviz.session import branches
from totemviz.session.runs import reruns
from totemviz.session.storage import autosave, share_strings
from totemviz.sim import scenario_limits
from totemviz.tui import base_app, cluster_dialog
from totemviz.tui.files import frame_capture, sharing
from totemviz.tui.widgets import dialogs
from totemviz.tui.workspace import playback
from totemviz.units import SECOND

INTRODUCTION = (
    "This page lists the limits that totemviz sets on size and duration. "
    "For the limits of a real cluster, see [the questions about `/etc/pve`]"
    "(../guides/faq-pmxcfs.md#what-are-the-size-limits). For what the simulator doesn't model, see "
    "[Limitations](../accuracy/index.md#limitations)."
)


def format_size(size_bytes: int) -> str:
    for unit, unit_bytes in (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("MB", 10**6)):
        if size_bytes % unit_bytes == 0:
            return f"{size_bytes // unit_bytes} {unit}"
    return f"{size_bytes:,} bytes"


def format_duration(duration_ns: float) -> str:
    for unit, unit_s in (("days", 86_400), ("hours", 3600), ("minutes", 60)):
        count, rest = divmod(duration_ns, unit_s * SECOND)
        if count > 1 and not rest:
            return f"{count:,.0f} {unit}"
    return f"{duration_ns / SECOND:g} seconds"


def format_length(text_type: TypeAliasType) -> str:
    _, constraints = get_args(text_type.__value__)
    return f"{constraints.max_length} characters"


_DIAL_RUNS = next(option.type for option in dial_command.params if option.name == "runs")
_FSYNC_WAIT_NS = max(settling._MAX_FSYNC_WAITS_NS.values())

LIMITS_BY_SECTION = {
    "Input files": (
        ("The start of a file, from which its type is detected", format_size(input_streams.START_BYTES)),
        (
            "All logs, captures, and event exports together, after decompression. This also applies to pipes, and to "
            "all files in archives.",
            format_size(input_limits.MAX_INPUT_BYTES),
        ),
        (
            f"The same, if they expand more than {input_limits.MAX_COMPRESSION_RATIO}-fold",
            format_size(input_limits.MAX_HIGHLY_COMPRESSED_BYTES),
        ),
        ("The same, if they are compressed with bzip2", format_size(input_limits.MAX_BZIP2_BYTES)),
        ("Packets before the first corosync packet in a capture", capture_probe.MAX_LEADING_FRAMES),
        ("UDP packets among those, including ones that no key decrypts", capture_probe.MAX_LEADING_DATAGRAMS),
        ("Unreadable packets in a row. The rest of the capture is ignored.", unreadable_packets.MAX_UNREADABLE_RUN),
        (
            "Consecutive lines that aren't log messages, or consecutive blank lines in an event export",
            f"{input_limits.MAX_FILLER_LINES:,} lines or {input_limits.MAX_FILLER_CHARS:,} characters",
        ),
        ("A zip archive that is read from a pipe", format_size(small_text.MAX_SMALL_FILE_BYTES)),
        ("A `corosync.conf`, or your code for the exercises", format_size(small_text.MAX_SMALL_FILE_BYTES)),
        ("A lesson, a level, a dial, or the settings", format_size(strict_toml.MAX_TOML_BYTES)),
        ("An authkey. The rest is ignored, as in corosync.", format_size(detection.MAX_KEY_BYTES)),
        ("Nodes in the logs", hosts.MAX_NODES),
        ("A message in a log. The rest is ignored.", f"{line_reader.MAX_MESSAGE_LENGTH:,} characters"),
        ("A line in a log", f"{line_reader.MAX_LINE_LENGTH:,} characters"),
        ("An event in an exported timeline", f"{input_streams._MAX_LINE_LENGTH:,} characters"),
    ),
    "Simulations": (
        ("Nodes", scenario_limits.MAX_NODES),
        ("Nodes in the cluster dialog", cluster_dialog.NODE_COUNTS[-1]),
        ("Simulated time in `--for` or `stop_after`", format_duration(scenario_limits.MAX_RUN_NS)),
        ("Any other duration in a scenario", format_duration(scenario_limits.YEAR)),
        ("Events in a run without the terminal UI, or in a saved run", scenario_limits.MAX_EVENTS),
        ("New events before playback pauses", playback.MAX_EVENTS_PER_PLAY),
        ("Events in a rerun that tests which action caused a problem", reruns.MAX_RERUN_EVENTS),
        ("The wait for the outcome after the last fault", format_duration(settling.MAX_SETTLING_NS)),
        ("The wait for a node to shut down", format_duration(settling.MAX_SHUTDOWN_NS)),
        ("The wait for the first fsync on a slow disk", format_duration(_FSYNC_WAIT_NS)),
        ("Repetitions of an action (`count`)", scenario_limits.LIMITS_BY_KEY["count"].maximum),
        ("One write (`size_kib`)", format_size(scenario_limits.LIMITS_BY_KEY["size_kib"].maximum * 1024)),
        ("Runs in `totemviz run --runs`", repeated_runs.MAX_RUNS),
    ),
    "Saved and shared runs": (
        ("The `config.db` that a cluster starts with", format_size(scenario_limits.MAX_DATABASE_BYTES)),
        ("A scenario or a saved run, without its `config.db`", format_size(strict_toml.MAX_TOML_BYTES)),
        ("A scenario or a saved run, with its `config.db`", format_size(scenario_limits.MAX_SCENARIO_BYTES)),
        ("A `corosync.conf` that a scenario names", format_size(scenario_limits.MAX_ATTACHED_CONF_BYTES)),
        ("All writes on one branch", format_size(scenario_limits.MAX_WRITTEN_BYTES)),
        ("Actions on all branches", scenario_limits.MAX_INTERVENTIONS),
        ("Chapters in a talk", scenario_limits.MAX_CHAPTERS),
        ("Steps in a chapter, or in the slides of a run without chapters", scenario_limits.MAX_CHAPTER_STEPS),
        ("The title of a talk or a chapter", f"{scenario_limits.MAX_TITLE_CHARS} characters"),
        ("A note in a talk", f"{scenario_limits.MAX_NOTE_CHARS} characters"),
        ("The name of a branch", f"{branches.MAX_BRANCH_NAME_LENGTH} characters"),
        ("A share string on the command line", f"{share_strings.MAX_ARGUMENT_CHARS:,} characters"),
        ("A link to a run on the website", f"{sharing.MAX_LINK_CHARS:,} characters"),
        ("Saved sessions without an action, before older ones can be deleted", autosave.MAX_AUTOSAVES),
    ),
    "The terminal UI and pictures": (
        ("A paste into a field of one line", f"{base_app.MAX_PASTE_CHARS:,} characters"),
        ("The content of a file that you enter in a dialog", f"{dialogs.MAX_FIELD_CHARS:,} characters"),
        ("An exported picture", f"{svg_export.MAX_SIZE.columns} columns and {svg_export.MAX_SIZE.rows} rows"),
        ("Keyframes in an exported animation", frame_capture.MAX_FRAMES),
    ),
    "Lessons": (
        ("Simulated time in `start`, `during`, or `duration`", format_duration(field_validator._MAX_DURATION)),
        ("Repetitions (`times`)", field_validator._RUN_LIMITS["times"]),
        ("The playback of a task", format_duration(pacing_validator.MAX_PLAYBACK_S * SECOND)),
        ("Waiting during that playback", format_duration(pacing_validator.MAX_WAIT_S * SECOND)),
    ),
    "Levels": (
        ("Moves", level.MAX_MOVES),
        ("`settle`", format_duration(level.MAX_SETTLE_NS)),
        ("`wait`", format_duration(level.MAX_WAIT_NS)),
        ("`title`, `effect`, `task`, and `source`", format_length(level._Line)),
        ("Any other text", format_length(level._Text)),
        ("Events in one attempt", attack.MAX_EVENTS),
        ("Events in the search that checks a level", solver.MAX_SEARCH_EVENTS),
    ),
    "Dials": (
        ("Values", dial.MAX_VALUES),
        ("Dominoes", dial.MAX_DOMINOES),
        ("A text", format_length(dial._Text)),
        ("Runs for each value in the file", dial.MAX_RUNS),
        ("Runs for each value in `totemviz dial --runs`", _DIAL_RUNS.max),
        ("Simulated time until the faults are over", format_duration(dial.MAX_SCRIPT_TIME)),
        ("Events before a run is abandoned", chain.MAX_RUN_EVENTS),
        ("Cached results", format_size(cache.MAX_CACHE_BYTES)),
    ),
    "Your code in the exercises": (
        ("Real time in one test", format_duration(child.MAX_TEST_S * SECOND)),
        ("Real time without any response", format_duration(child.MAX_SILENCE_S * SECOND)),
        ("Memory, on Linux", format_size(child.MAX_MEMORY_BYTES)),
        ("Printed output in one call", f"{program.MAX_OUTPUT_CHARS:,} characters"),
    ),
}
"""The rows of each table. A row has a description and a count or a formatted amount."""

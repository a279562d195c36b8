"""The format number of saved runs, and the steps that convert earlier formats to the current one.

To change the format, append a step to `_STEPS`, and add files in the previous format to `tests/session/data`. A step
describes the past, so it uses literal names and values instead of those of the current code.
"""

import re
from bisect import bisect_right, insort
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from totemviz.events.event_upgrade import FORMAT_1_KINDS
from totemviz.fileio.format_numbers import read_format_number
from totemviz.fileio.strict_toml import find_line_number
from totemviz.units import Duration

type Table = dict[str, Any]

_LAST_UNMARKED_FORMAT = 2
"""Up to this format, the number doesn't show that totemviz wrote a file. Format 1 didn't even have the key."""
_HANDOUT_COMMENT = "\n# Keep the rest of this file. For the format, run: totemviz run --actions\n"
"""The line that marks the handout of an assignment. In format 1, a handout counts as handwritten, because its writes
must match those of the current assignment."""

_COUNTED_DURATIONS = {
    "create_guest": "200ms",
    "migrate_guest": "1s",
    "flap_link": "30s",
    "fail_switch": "",
    "pause": "",
}
"""The actions whose end took a scheduler step in format 2, each with its default duration."""

_MB_PER_S_BY_FSYNC_RATE = {1000: 1000, 4000: 1000, 420: 300, 59: 90, 40: 12}
"""The write speed and the fsync rate of each disk type from which format 4 guessed a speed."""

_FORMAT_5_QUIRK_COUNT = 13


def _upgrade_from_1(document: Table) -> None:
    """In format 1, a killed daemon was never restarted, and a write didn't use a temporary file by default."""
    for interventions in _iter_intervention_lists(document):
        for intervention in interventions:
            if intervention.get("action") == "kill":
                intervention["action"] = "kill_permanently"
            elif intervention.get("action") == "write":
                intervention.setdefault("replace", False)


def _upgrade_from_2(document: Table) -> None:
    """Format 2 omitted `idle_writes` if it was off, and its `after_step` included a step after most timed actions."""
    document.setdefault("idle_writes", False)
    breakpoints = document.get("session", {}).get("breakpoints", [])
    words_and_strings = re.compile(r""""[^"]*"|'[^']*'|\w+""")
    breakpoints[:] = [
        words_and_strings.sub(lambda word: FORMAT_1_KINDS.get(word[0], word[0]), each) for each in breakpoints
    ]
    for interventions in _iter_intervention_lists(document):
        ends_ns: list[int] = []
        for intervention in interventions:  # They were saved in time order.
            at_ns = Duration.parse(intervention.get("at", "0s"))
            if intervention.get("after_step", -1) >= 0:
                intervention["after_step"] -= bisect_right(ends_ns, at_ns)
            action = intervention.get("action")
            if action in _COUNTED_DURATIONS and intervention.get("node") and intervention.get("process") != "host":
                duration_ns = Duration.parse(intervention.get("duration", _COUNTED_DURATIONS[action]))
                if duration_ns:
                    insort(ends_ns, at_ns + duration_ns + 1)


def _upgrade_from_3(document: Table) -> None:
    """Format 3 had no talk, and needs no change."""


def _upgrade_from_4(document: Table) -> None:
    """In format 4, a disk fault kept the level of the write-ahead log."""
    for interventions in _iter_intervention_lists(document):
        for intervention in interventions:
            if intervention.get("action") in ("stall_disk", "set_disk", "disk_load", "disk_fault"):
                intervention.setdefault("keep_wal", True)


def _keep_guessed_speeds(document: Table) -> None:
    """Format 4 guessed a missing write speed differently."""
    for interventions in _iter_intervention_lists(document):
        for intervention in interventions:
            if intervention.get("action") == "set_disk":
                intervention["profile"] = add_format_4_speed(intervention.get("profile", ""))
    disks = document.get("disks", {})
    disks.update({node: add_format_4_speed(name) for node, name in disks.items()})


def add_format_4_speed(disk_name: str) -> str:
    """Add the write speed of the type with the most similar fsync rate to a name that has only an fsync rate."""
    match = re.fullmatch(r"([0-9]{1,9}(?:\.[0-9]{1,9})?)(?: fsyncs/s)?", disk_name)
    if match is None or float(match[1]) < 1:
        return disk_name
    rate = round(float(match[1]))
    similar_rate = min(_MB_PER_S_BY_FSYNC_RATE, key=lambda other: max(other / rate, rate / other))
    return f"{disk_name} and {_MB_PER_S_BY_FSYNC_RATE[similar_rate]} MB/s"


def _upgrade_from_5(document: Table) -> None:
    """Up to format 5, many files listed all quirks, including a bug that was on only because that was the default."""
    quirks = document.get("quirks", {})
    if len(quirks) == _FORMAT_5_QUIRK_COUNT and quirks.get("barrier_abort_keeps_joinlists") is True:
        del quirks["barrier_abort_keeps_joinlists"]


def _keep_old_bugs(document: Table) -> None:
    """In format 5, the bugs that Proxmox VE 9.3 has fixed were on by default."""
    document.setdefault("quirks", {}).setdefault("barrier_abort_keeps_joinlists", True)
    pmxcfs_quirks = document.setdefault("pmxcfs_quirks", {})
    for name in (
        "truncate_makes_size_without_data",
        "rename_forgets_target_early",
        "rejoin_on_kept_handle",
        "writers_hang_in_error_mode",
    ):
        pmxcfs_quirks.setdefault(name, True)


_STEPS = (_upgrade_from_1, _upgrade_from_2, _upgrade_from_3, _upgrade_from_4, _upgrade_from_5)

_STEPS_ONLY_FOR_RUNS = {4: _keep_guessed_speeds, 5: _keep_old_bugs}
"""The additional steps that bring back old guesses and fixed bugs, by format. A file without a run, such as the last
cluster or the handout of an assignment, skips them, because the user asks new questions about it."""

FORMAT_VERSION = len(_STEPS) + 1
"""The value of `format` in the scenarios that totemviz writes."""


def upgrade_scenario(document: Table, text: str, path: str, *, is_saved: bool) -> None:
    """Convert a parsed scenario to the current format in place, and remove its `format` key.

    A handwritten scenario isn't converted, because it always means what the current manual says.

    Args:
        document: The parsed TOML document, which hasn't been validated.
        text: The source of the document.
        path: The name of the file, for error messages.
        is_saved: Whether totemviz is known to have written the document, as it has for a share string.

    Raises:
        UserError: The number is invalid or belongs to a newer format.
    """
    number = read_format_number(document, FORMAT_VERSION, f"{path}:{find_line_number(text, ['format'])}")
    document.pop("format", None)
    is_handout = number == _LAST_UNMARKED_FORMAT and _HANDOUT_COMMENT in text
    # A step stops at a malformed value, which validation then reports with its line.
    with suppress(AttributeError, TypeError, ValueError):
        is_run = is_saved or _has_position(document)
        if is_run or number > _LAST_UNMARKED_FORMAT or is_handout:
            for old_number, step in enumerate(_STEPS[number - 1 :], start=number):
                step(document)
                if is_run and old_number in _STEPS_ONLY_FOR_RUNS:
                    _STEPS_ONLY_FOR_RUNS[old_number](document)


def _has_position(document: Table) -> bool:
    """Return whether a document has a position in a run, which totemviz wrote in every saved session."""
    has_cursor = any("position_time" in branch for branch in _get_branches(document))
    interventions = (intervention for run in _iter_intervention_lists(document) for intervention in run)
    return has_cursor or any(intervention.get("after_event", -1) >= 0 for intervention in interventions)


def _get_branches(document: Table) -> list[Table]:
    branches: list[Table] = document.get("session", {}).get("branches", [])
    return branches


def _iter_intervention_lists(document: Table) -> Iterator[list[Table]]:
    for run in (document, *_get_branches(document)):
        yield run.get("interventions", [])

"""Upgrades progress files to the current format.

If you rename a field of `ProgressRecord`, or rename, merge, or split a lesson, increase `PROGRESS_FORMAT`, and add the
change here. A change to the steps of a lesson needs no upgrade.
"""

from typing import Any

import msgspec

from totemviz.events.event_upgrade import upgrade_event

PROGRESS_FORMAT = 6

_FORMAT_1_KEYS = {
    "done": "completed_steps",
    "steps": "total_steps",
    "once": "ever_finished",
    "predicted": "predictions",
    "met": "completed_at",
    "found": "named_events",
    "begin": "start_event_id",
    "rounds": "times_finished",
}
_REPLACEMENTS = {
    "rebooted": "watchdog",
    "partition": "watchdog",
    "expected-votes": "catching-up",
    "break-two-laps": "break-second-reading",
}
_SPLIT_OFF = {"domino": "hung-disk", "write-safety": "checkpoint"}
"""Maps a lesson to the lesson that was split off from it after revision 2."""


def upgrade_progress(name: str, document: dict[str, Any], format_number: int) -> dict[str, dict[str, Any]]:
    """Return the records in the parsed progress file of the lesson `name`, in the current format.

    Returns:
        The fields of a `ProgressRecord` for this lesson, and for each lesson that inherits its progress, by lesson
        name. The lesson that the learner was last working on comes last.

    Raises:
        msgspec.MsgspecError: The file is malformed.
    """
    if format_number > 1:
        return {name: document}
    record = {_FORMAT_1_KEYS.get(key, key): value for key, value in document.items()}
    record["named_events"] = {
        check: msgspec.json.decode(upgrade_event(msgspec.json.encode(event), format_number=1))
        for check, event in msgspec.convert(record.get("named_events", {}), dict).items()
    }
    records = {name: record}
    if name in _REPLACEMENTS:
        # Use revision 0, because the saved run doesn't match any revision of the replacement lesson.
        records[_REPLACEMENTS[name]] = record | {"revision": 0}
    was_finished_unsplit = record.get("ever_finished") and record.get("revision", 1) in (1, 2)
    if name in _SPLIT_OFF and (was_finished_unsplit or record.get("also_finished")):
        return {_SPLIT_OFF[name]: {"completed_steps": 0, "total_steps": 0, "ever_finished": True}} | records
    return records

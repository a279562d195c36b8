"""Upgrades stored events to the current format.

If you rename a kind of event or a field, increase `EVENT_FORMAT`, and add the old name here. Lesson progress contains
events too, so also increase `PROGRESS_FORMAT`.
"""

import re

import msgspec

EVENT_FORMAT = 2
"""The `format` in the first line of an event export."""

FORMAT_1_KINDS = {
    "device_asked": "qdevice_vote_requested",
    "device_hears": "qnetd_connections_changed",
    "device_voted": "qdevice_voted",
    "disk_loaded": "disk_load_started",
    "disk_mended": "disk_repaired",
    "guest_placed": "guest_config_placed",
    "not_recorded": "capture_gap",
    "system_called": "system_call_made",
}
_FORMAT_1_FIELDS = {"why": "reason", "what": "subject", "story": "is_scripted"}
_FORMAT_1_PATTERN = re.compile(f'"(?:{"|".join(FORMAT_1_KINDS | _FORMAT_1_FIELDS)})"'.encode())


def upgrade_event(event_json: bytes, format_number: int) -> bytes:
    """Return an event's JSON in the current format. Raise `msgspec.MsgspecError` if it is malformed."""
    if format_number > 1 or not _FORMAT_1_PATTERN.search(event_json):  # Searching is faster than decoding.
        return event_json
    event = msgspec.json.decode(event_json, type=dict)
    body = msgspec.convert(event.get("body"), dict)
    kind = str(body.get("type"))
    body["type"] = FORMAT_1_KINDS.get(kind, kind)
    event["body"] = {_FORMAT_1_FIELDS.get(name, name): value for name, value in body.items()}
    return msgspec.json.encode(event)

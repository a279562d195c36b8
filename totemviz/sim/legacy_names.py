"""The former names of scenario actions and keys, so that older scenarios, saved sessions, and lessons still load."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

FORMAT_VERSION = 2
"""The value of `format` in a saved scenario. Version 1.0 of totemviz didn't write this key."""

ACTIONS = {
    "cut": "partition",
    "cut_one_way": "partition_one_way",
    "delay_datagram": "delay_packet",
    "drop_datagram": "drop_packet",
    "duplicate_datagram": "duplicate_packet",
    "hold_datagram": "reorder_packet",
    "leave": "stop_services",
    "mend_disk": "repair_disk",  # former name
    "mend_guest": "repair_guest",  # former name
    "power_cut": "power_loss",
    "quorum_device": "qdevice_power",
    "shut_down": "shutdown",
}
"""The current name of each renamed action, by its former name."""

KEYS = {
    "interventions": {
        "ahead": "offset",
        "bump": "increment_version",
        "down": "downtime",
        "every": "interval",
        "sent": "sent_event",
        "starts": "can_start",
        "story": "scripted",
        "takes": "duration",
        "together": "with_previous",
        "torn": "torn_writes",
    },
    "ha": {"boot": "boot_time", "protects": "managed"},
    "quirks": {
        "goodbye_is_said": "sends_leave_message",  # former name
        "idle_rings_call": "sends_merge_detect",
        "idle_token_rests": "holds_idle_token",
        "waits_before_asking": "delays_retransmit_request",
    },
    "session": {"stops": "breakpoints"},
    "start": {"database_packed": "database_compressed", "pmxcfs_after": "pmxcfs_delay"},
}
"""The current name of each renamed key, by its table and its former name."""

OBSOLETE_KEYS = {"network": ("logged", "log_link_changes")}
"""The keys that are ignored, by their table. Changes of knet links are now always logged."""


def resolve_legacy_action_name(name: str) -> str:
    """Return the current name of a scenario action, such as `partition` for the former name `cut`.

    Current and unknown names are returned unchanged.
    """
    return ACTIONS.get(name, name)


def upgrade_scenario(document: dict[str, Any], *, is_saved: bool = False) -> Any:
    """Return a copy of a parsed scenario that has the current names and no `format` key.

    In version 1.0, a killed daemon was never restarted, so `kill` becomes `kill_permanently` in the runs that it saved.
    In a handwritten scenario, `kill` does what it does on a real node.

    Args:
        document: The parsed TOML document.
        is_saved: Whether the document is known to come from totemviz. Otherwise, its saved positions reveal that.
    """
    document = upgrade_names(document)
    if document.get("format") == FORMAT_VERSION:
        del document["format"]
        return document

    tables = list(_iter_tables(document))
    if is_saved or any("after_event" in table or "branches" in table for table in tables):
        for table in tables:
            if table.get("action") == "kill":
                table["action"] = "kill_permanently"
    return document


def _iter_tables(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _iter_tables(item)


def upgrade_names(value: Any, table_name: str = "") -> Any:
    """Return a copy of a parsed scenario or lesson in which the former names of actions and keys are updated.

    If a table has both the former and the current name of a key, both are kept, so that validation rejects the table.

    Args:
        value: A parsed TOML document, or a part of one.
        table_name: The key under which `value` is stored.
    """
    if isinstance(value, list):
        return [upgrade_names(item, table_name) for item in value]
    if not isinstance(value, dict):
        return resolve_legacy_action_name(value) if table_name == "action" and isinstance(value, str) else value
    if table_name == "action":  # A comparison in a lesson's event pattern, such as {not = "cut"}.
        return {comparison: upgrade_names(operand, "action") for comparison, operand in value.items()}

    # Lessons keep interventions under several keys. A `where` table names the fields of an event, which are unchanged.
    is_intervention = "action" in value and table_name != "where"
    renames = KEYS.get("interventions" if is_intervention else table_name, {})
    renames = {former: current for former, current in renames.items() if current not in value}
    obsolete = OBSOLETE_KEYS.get(table_name, ())
    table = {renames.get(key, key): upgrade_names(item, key) for key, item in value.items() if key not in obsolete}
    if is_intervention and value.get("starts") == "again":
        table["can_start"] = "anywhere"
    if is_intervention and table["action"] in ("partition", "partition_one_way"):
        table |= {key: _name_qnetd_host(table[key]) for key in ("nodes", "source", "target") if key in table}
    return table


def _name_qnetd_host(value: Any) -> Any:
    """Replace the ID 0, which once stood for the QNetd host in a partition, with that host's name."""
    if isinstance(value, list):
        return [_name_qnetd_host(item) for item in value]
    return "qnetd" if type(value) is int and value == 0 else value

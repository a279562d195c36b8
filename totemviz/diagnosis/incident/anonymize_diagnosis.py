"""Creates a copy of a diagnosis that contains no private names, for `--anonymous`.

Every string that can be reached from the diagnosis is masked, unless its field is listed here as totemviz's own. A new
field is therefore private by default.
"""

from __future__ import annotations

import re
from copy import copy
from enum import Enum
from typing import Any

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.diagnosis.anonymize import Anonymizer
from totemviz.diagnosis.incident.diagnosis import Diagnosis
from totemviz.diagnosis.incident.rules.host_faults import extract_storage_names
from totemviz.fileio.input_streams import InputWarning
from totemviz.logcatalog.matcher import TEMPLATES_BY_PROGRAM, catalog
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL, CommandOutput
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.node_ids_and_timeouts import find_host_numbers

_OWN_FIELDS = frozenset(("kind", "case", "verdict", "error_name", "programs"))
"""The fields whose values are identifiers from totemviz."""
_OWN_KEY_FIELDS = frozenset(("values", "matches", "entries_by_template", "timeouts_ms"))
"""The fields whose dictionary keys are identifiers from totemviz."""
_HA_NODE_NAME = re.compile(r"\bnode (?:= '?|')([A-Za-z][\w-]*)")
_HEX_SEQ = re.compile(r"[0-9a-f]{1,6}")
_HEX_RING_ID = re.compile(r"[0-9a-f]{1,3}\.[0-9a-f]{1,8}")


def register_private_names(anonymizer: Anonymizer, diagnosis: Diagnosis) -> None:
    """Register the node, storage, and file names of a diagnosis with an anonymizer, before `anonymize_diagnosis`.

    Their pseudonyms then show what they stand for, as in `node-a` or `storage-b`.
    """
    history = diagnosis.history
    names = {host.name for host in history.hosts} | {output.host for output in history.outputs}
    ha_texts = {entry.text for entry in history.logs.entries if entry.process.startswith("pve-ha")}
    names.update(history.names.values(), history.addresses, *map(_HA_NODE_NAME.findall, ha_texts))
    anonymizer.add_names("node", names.union(*(finding.nodes for finding in diagnosis.findings)))
    anonymizer.add_node_ids([*history.ids, *history.names, *(host.local_id for host in history.hosts)])
    anonymizer.add_names("storage", extract_storage_names(history.iter_entries(*catalog.STORAGE_NOT_RESPONDING)))
    anonymizer.add_names("file", (stats.path for stats in history.logs.file_stats))
    # These messages start with a ring ID or with sequence numbers, which can look like words.
    for templates, pattern in (catalog.RETRANSMIT, _HEX_SEQ), (catalog.NEW_RING, _HEX_RING_ID):
        entries = history.iter_entries(*templates)
        anonymizer.allow(word for entry in entries for word in entry.values[0].split() if pattern.fullmatch(word))


def anonymize_diagnosis(diagnosis: Diagnosis, anonymizer: Anonymizer) -> Diagnosis:
    """Return a copy of a diagnosis with pseudonyms for all private names. Call `register_private_names` first.

    The copy has no corosync.conf and no `conf_errors`. To get those, parse the result of `Anonymizer.mask_conf`.
    """
    find_host_numbers(diagnosis.history)  # The copy needs the cached result, because pseudonyms have no numbers.
    masked: Diagnosis = _MaskingCopier(anonymizer, diagnosis.history).copy(diagnosis)
    masked.conf_errors = ()
    return masked


class _MaskingCopier:
    """Makes a deep copy in which all strings are masked. Objects that were shared are still shared in the copy."""

    def __init__(self, anonymizer: Anonymizer, history: LogHistory) -> None:
        self._anonymizer = anonymizer
        self._node_names = {*history.names.values(), *(host.name for host in history.hosts)}
        self._copies: dict[int, Any] = {}

    def copy(self, value: Any, field: str = "") -> Any:
        """Return a masked copy of a value. `field` is the name of the attribute that contains it."""
        if value is None or isinstance(value, int | float | Enum) or field in _OWN_FIELDS:
            return value
        if isinstance(value, str):
            return self._anonymizer.mask(value)
        if isinstance(value, InputWarning):
            return self._anonymizer.mask_warning(value)
        if isinstance(value, CorosyncConf):
            return None
        if isinstance(value, dict):
            keeps_keys = field in _OWN_KEY_FIELDS
            return {key if keeps_keys else self.copy(key): self.copy(item) for key, item in value.items()}
        if isinstance(value, list | tuple | set | frozenset):
            # Sort sets, because the order in which words are met decides their pseudonyms.
            items = sorted(value, key=str) if isinstance(value, set | frozenset) else value
            return getattr(value, "_make", type(value))([self.copy(item, field) for item in items])
        if id(value) not in self._copies:
            self._copies[id(value)] = self._copy_object(value)
        return self._copies[id(value)]

    def _copy_object(self, value: object) -> object:
        if isinstance(value, LogEntry):
            return self._copy_entry(value)
        if isinstance(value, msgspec.Struct):  # This drops the cached properties.
            return type(value)(**{name: self.copy(getattr(value, name), name) for name in value.__struct_fields__})
        if isinstance(value, CommandOutput):
            output = copy(value)
            vars(output).update({name: self.copy(item, name) for name, item in vars(value).items()})
            return output
        raise TypeError(f"Can't anonymize a {type(value).__name__}.")

    def _copy_entry(self, entry: LogEntry) -> LogEntry:
        mask = self._anonymizer.mask
        if entry.channel == CAPTURE_CHANNEL:  # The text is totemviz's own, except for the node names and the values.
            private = sorted((word for word in {*self._node_names, *entry.values} if mask(word) != word), key=len)
            pattern = "|".join(map(re.escape, reversed(private))) or "(?!)"
            text = re.sub(rf"(?<!\w)(?:{pattern})(?!\w)", lambda match: mask(match[0]), entry.text)
        else:
            text = self._anonymizer.mask_message(entry.text, entry.template, entry.values)
        return msgspec.structs.replace(
            entry,
            node=mask(entry.node),
            process=entry.process if entry.process in TEMPLATES_BY_PROGRAM else mask(entry.process),
            level=mask(entry.level),
            tag=mask(entry.tag),
            text=text,
            values=tuple(map(mask, entry.values)),
        )

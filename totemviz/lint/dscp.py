"""Checks `totem.ip_dscp`, the priority with which corosync marks its packets (`coroparse.c: get_dscp_value`).

The key is new in corosync 3.1.10. Earlier versions ignore it, so only `lint` rejects an invalid value, and the
simulator accepts the file.
"""

import re

from totemviz.protocols.corosync.conf import ConfError, CorosyncConf

_MAX_DSCP = 63
_CLASS_NAME = re.compile(r"cs[0-7]|af[1-4][1-3]|ef")
_NUMBER_BY_BASE = {
    8: re.compile(r"[+-]?0[0-7]*"),
    10: re.compile(r"[+-]?[1-9][0-9]?"),
    16: re.compile(r"[+-]?0[xX][0-9a-fA-F]+"),
}


def find_dscp_errors(conf: CorosyncConf) -> list[ConfError]:
    """Return an error for each `ip_dscp` line that keeps corosync from starting, even if a later line overrides it."""
    hint = f"use 0 to {_MAX_DSCP}, or a class in lowercase, such as af41, cs6, or ef"
    return [
        ConfError(
            conf.path, entry.line, f"{entry.value!r} is not allowed as of corosync 3.1.10; {hint}", "totem.ip_dscp"
        )
        for section in conf.tree.find_sections("totem")
        for entry in section.entries
        if entry.key == "ip_dscp" and not _is_valid(entry.value)
    ]


def _is_valid(value: str) -> bool:
    if not value or _CLASS_NAME.fullmatch(value):  # `strtol` reads an empty value as 0.
        return True
    return any(
        number.fullmatch(value) and 0 <= int(value, base) <= _MAX_DSCP for base, number in _NUMBER_BY_BASE.items()
    )

"""Replaces host names and addresses in a report with pseudonyms, so that it can be posted in public."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

_ADDRESS = re.compile(
    r"(?<![\w.])(?:\d{1,3}\.){3}\d{1,3}(?!\w|\.\w)"
    r"|(?<![\w:])(?:(?=[0-9a-f:]*::)|(?=(?:[0-9a-f]{1,4}:){7}))[0-9a-f:]*[0-9a-f](?:(?:\.\d{1,3}){3})?(?!:?\w)"
    r"|(?<![\w:])(?:[0-9a-f]{2}:){5}[0-9a-f]{2}(?!:?\w)"
)
"""Matches IPv4, IPv6, and MAC addresses, but not times of day or PCI addresses such as 0000:03:00.0."""
_CLUSTER_OR_HOST_NAME = re.compile(r"(cluster name  ?|HostKeyAlias=(?!node-))([^,')]+)")


def assign_pseudonyms(names: Iterable[str], ids: Iterable[str] = (), **others: Iterable[str]) -> dict[str, str]:
    """Return a mapping from real names to pseudonyms such as `node-a`.

    Args:
        names: Host names. Empty and numeric names are ignored.
        ids: Node IDs. Only those that were derived from an IP address are replaced.
        **others: Other names to hide, by the prefix of their pseudonyms, such as `storage` or `file`.
    """
    pseudonyms: dict[str, str] = {}
    for kind, real_names in {**others, "node": names}.items():
        known = sorted({name for name in real_names if name and not name.isdecimal()})
        pseudonyms |= {name: f"{kind}-{chr(97 + index % 26)}{index // 26 or ''}" for index, name in enumerate(known)}
    address_ids = sorted({node for node in ids if node.isdecimal() and int(node) >= 1 << 24})
    return pseudonyms | {node: str(101 + index) for index, node in enumerate(address_ids)}


class Anonymizer:
    """A callable that replaces names and addresses in text, always with the same pseudonyms."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._names = names
        words = sorted(self._names, key=lambda name: (-len(name), name))
        self._pattern = (
            re.compile(rf"(?<![\w-])(?<!/etc/)(?:{'|'.join(map(re.escape, words))})(?:\.[\w.-]+\w)?(?![\w-])")
            if words
            else None
        )
        self._addresses: dict[str, str] = {}

    def __call__(self, text: str) -> str:
        """Return the text with all identifying names and addresses replaced."""
        if self._pattern is not None:
            text = self._pattern.sub(self._replace_name, text)
        return _CLUSTER_OR_HOST_NAME.sub(r"\1NAME", _ADDRESS.sub(self._replace_address, text))

    def _replace_name(self, match: re.Match[str]) -> str:
        matched = match.group()
        return next(
            (pseudonym for name, pseudonym in self._names.items() if matched == name or matched.startswith(f"{name}.")),
            matched,
        )

    def _replace_address(self, match: re.Match[str]) -> str:
        address = match.group()
        if address.startswith("127."):
            return address  # Loopback addresses don't identify a host.
        number = len(self._addresses) + 1
        is_mac = address.count(":") == 5 and "::" not in address
        pseudonym = f"02:00:00:00:00:{number % 256:02x}" if is_mac else f"2001:db8::{number}"
        return self._addresses.setdefault(address, pseudonym if ":" in address else f"192.0.2.{number}")

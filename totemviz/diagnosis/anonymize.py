"""Masking of the input for `--anonymous`, so that a report can be posted in public.

Two rules make this safe. First, a word is kept only if it is known to be harmless, and every other word is replaced by
a pseudonym. Second, the input is masked before the report is built. The report's own text is therefore never altered,
and the code that builds the report never sees a private name.
"""

from __future__ import annotations

import errno
import os
import re
import tomllib
from collections import Counter
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from functools import cache
from ipaddress import IPv6Address, ip_address
from pathlib import Path

from totemviz.corosync.conf_parser import LINE_BYTES_MAX
from totemviz.corosync.conf_schema import ALLOWED_KEYS, CONF_SCHEMA, UNCHECKED_SECTIONS
from totemviz.fileio.input_streams import InputWarning
from totemviz.logcatalog.matcher import TEMPLATES_BY_PROGRAM

REVIEW_NOTICE = "Names and addresses were replaced with placeholders. Read the result before you post it."

_WORD = r"""[^\s,;:()\[\]{}<>'"=/|*`\\#?&+~$\xad\u200b-\u200f\u2018-\u201f\u2026\u2060\ufeff\uff1a]+"""
_TIME = r"(?:\d{4}-\d\d-\d\dT)?[012]?\d:[0-5]\d:[0-6]\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?"
_PCI_ADDRESS = r"0000:[0-9a-f]{2}:[0-9a-f]{2}\.\d"
_COLON_ADDRESS = r"(?:[0-9a-f]{1,4}(?::[0-9a-f]{1,4}){2,8}(?!::)|[0-9a-f:]{0,39}::[0-9a-f:]{0,39})(?:(?:\.\d{1,3}){3})?"
_TOKEN = re.compile(
    rf"(?P<keep>(?:{_TIME}|{_PCI_ADDRESS})(?!:?\w|::)|/(?:etc|mnt)/pve(?![\w.-]))"
    rf"|(?P<address>(?=:{{0,2}}[0-9a-f]){_COLON_ADDRESS}(?!\w))|{_WORD}",
    re.IGNORECASE | re.ASCII,
)
_HARMLESS_WORD = re.compile(
    r"\d{1,7}(?:\.\d{1,9})?%?|0\d{7}|\d{1,12}(?:\.\d{1,9})?(?:[mun]?s|min|[kKMGT]i?B?|[MG]bps)"  # Numbers.
    r"|\d[0-9a-f]{0,3}(?:\.[0-9a-f]{1,6})?|0x0*[0-9a-fA-F]{1,6}"  # Ring IDs and other short hexadecimal numbers.
    r"|\d{4}-\d\d-\d\d|\d\.\d{1,2}\.\d{1,3}(?:-\d{1,3})?(?:-pve\d?)?|\d{1,2}-\d{1,2}"  # Dates, versions, USB ports.
    r"|(?:eth|eno|ens|enp|nic|bond|vmbr|vlan|tap|veth|fwbr|fwln|fwpr)\d{1,4}(?:(?:[fsipv.]|np)\d{1,4}){0,4}"
    r"|sd[a-z]\d{0,2}|nvme\d{1,2}(?:n\d(?:p\d)?)?|(?:dm-|zd|md|ata|u|watchdog)\d{1,3}"
    r"|CS_ERR_[A-Z_]{1,24}|some-node-\d{1,3}|(?:vm|subvol|base)-\d{1,7}-disk-\d{1,3}|@1\d{12}|[\u2022\u25cb\u25cf\xd7]",
    re.ASCII,
)
_FILE_SUFFIX = re.compile(r"(.+?)(\.(?:conf|cfg|service|target|db|pem|key|pm|c)|\.tmp\.\d{1,7})")
_HA_LOCK = re.compile(r"ha_agent_(.+)_lock")
_PUNCTUATION = ".!-%^_"
_DOCUMENTATION_NETWORKS = ("192.0.2", "198.51.100", "203.0.113")
_MIN_ADDRESS_ID = 1 << 24
"""corosync derives node IDs from this value upward from an IPv4 address."""

_CONF_NAME = re.compile(
    r"""\b(name|cluster_name|ring\w{0,4}_a\w{0,6}|host|key)([ \t]*[:\uff1a][ \t]*"?)([^\s"#{}/]+)"""
)
_CONF_NODE_ID = re.compile(r"\bnodeid[ \t]*:[ \t]*([0-9]+)")
_OTHER_CONF_WORDS = """
device model net host port tls required algorithm ffsplit lms 2nodelms tie_breaker lowest highest votes timeout
sync_timeout heuristics mode connect_timeout force_ip_version ringnumber member memberaddr cat EOF
"""
"""The keywords of the QDevice and of corosync 2, and the words by which a pasted shell command is recognized."""


@cache
def _load_harmless_words() -> frozenset[str]:
    """Return the lowercase words that can't identify a site."""
    lists = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    templates = (template for table in TEMPLATES_BY_PROGRAM.values() for template in table)
    texts = (*lists.values(), *TEMPLATES_BY_PROGRAM, *templates, *map(os.strerror, errno.errorcode))
    return frozenset(word.strip(_PUNCTUATION) for text in texts for word in re.findall(_WORD, text.lower()))


@cache
def _load_conf_words() -> frozenset[str]:
    """Return the section names, keys, and keywords of corosync.conf."""
    words = {*_OTHER_CONF_WORDS.split(), *(key for keys in ALLOWED_KEYS.values() for key in keys)}
    words.update(name for path in (*CONF_SCHEMA, *UNCHECKED_SECTIONS) for name in path.split("."))
    for rules in CONF_SCHEMA.values():
        words.update(rules, *(getattr(rule, "keywords", ()) for rule in rules.values()))
    return frozenset(words)


class Anonymizer:
    """A filter that replaces private words in text with pseudonyms such as `node-a`.

    The same word always gets the same pseudonym. Create one without arguments, register all known names with
    `add_names`, and then call `mask`.
    """

    def __init__(self) -> None:
        self._pseudonyms: dict[str, str] = {}
        self._counts: Counter[str] = Counter()
        self._networks: dict[int, dict[bytes, int]] = {4: {}, 6: {}}
        self._allowed: set[str] = set()
        self._masked_texts: dict[str, str] = {}

    def add_names(self, kind: str, names: Iterable[str]) -> None:
        """Register private names, so that `mask` replaces them even if they are ordinary words.

        Args:
            kind: What the names stand for, such as `node` or `storage`. Their pseudonyms start with it, as in `node-a`.
            names: The names. Empty and numeric ones are ignored.
        """
        for name in sorted({name for name in names if name.strip("-") and not name.isdecimal()}):
            if kind == "node":
                self._mask_host(name, kind)
            else:
                self._assign(name, kind)

    def add_node_ids(self, node_ids: Iterable[str]) -> None:
        """Register decimal node IDs, so that `mask` replaces those that corosync derived from an IP address.

        Such an ID reveals the address, so it gets another number. Ordinary small IDs are kept.
        """
        for node in sorted({node for node in node_ids if re.fullmatch("[0-9]{8,10}", node)}):
            if int(node) >= _MIN_ADDRESS_ID and node not in self._pseudonyms:
                self._counts["id"] += 1
                self._pseudonyms[node] = str(100_000 + self._counts["id"])

    def allow(self, words: Iterable[str]) -> None:
        """Register words that the caller knows to be harmless, so that `mask` leaves them unchanged.

        A word that already has a pseudonym, such as a name from `add_names`, is still replaced.
        """
        self._allowed.update(words)

    def mask(self, text: str) -> str:
        """Return the text with a pseudonym for each word that isn't known to be harmless.

        Harmless words include the words of known log messages, small numbers, times, and standard device names. An IP
        address is replaced by one from a documentation range.
        """
        if text in self._pseudonyms:
            return self._pseudonyms[text]
        if text not in self._masked_texts:
            self._masked_texts[text] = _TOKEN.sub(self._mask_token, text)
        return self._masked_texts[text]

    def mask_message(self, text: str, template: str, values: Sequence[str]) -> str:
        """Return a log message in which only the variable parts are masked.

        Args:
            text: The message. If it doesn't consist of the template and the values, all of it is passed to `mask`.
            template: The catalog template that it matches, with `{}` for each variable part.
            values: The text that matched each `{}`.
        """
        first, *parts = template.split("{}")
        fields = list(zip(values, parts, strict=False))
        if len(values) != len(parts) or text != first + "".join(value + part for value, part in fields):
            return self.mask(text)
        return first + "".join(self.mask(value) + part for value, part in fields)

    def mask_warning(self, warning: InputWarning) -> InputWarning:
        """Return the warning with a pseudonym for its file name."""
        return warning._replace(file=self._assign(warning.file, "file"))

    def mask_conf(self, text: str) -> str:
        """Return a corosync.conf with its names and addresses replaced.

        The result has the same line numbers, networks, and mistakes, so it gets the same warnings.
        """
        self.add_node_ids(_CONF_NODE_ID.findall(text))
        self.add_names("node", (name for key, _, name in _CONF_NAME.findall(text) if key == "name"))
        return "\n".join(map(self._mask_conf_line, text.split("\n")))

    def _mask_conf_line(self, line: str) -> str:
        if len(line.encode(errors="replace")) > LINE_BYTES_MAX:
            return "x" * (LINE_BYTES_MAX + 1)
        if line.lstrip(" \t").startswith("#"):
            return "#"
        parts, position = [], 0
        for match in _CONF_NAME.finditer(line):
            kind = "cluster" if match[1] == "cluster_name" else "host"
            parts += [
                _TOKEN.sub(self._mask_conf_token, line[position : match.start(3)]),
                self._mask_host(match[3], kind),
            ]
            position = match.end()
        return "".join([*parts, _TOKEN.sub(self._mask_conf_token, line[position:])])

    def _mask_conf_token(self, match: re.Match[str]) -> str:
        """Mask a token of a corosync.conf, but keep numbers, keywords, and misspelled keywords."""
        word, keywords = match[0], _load_conf_words()
        if word in keywords:
            return word
        if word not in self._pseudonyms and (
            re.fullmatch("-?[0-9]+", word) or get_close_matches(word.lower(), keywords, 1, 0.75)
        ):
            return word
        return self._mask_token(match)

    def _mask_token(self, match: re.Match[str]) -> str:
        token = match[0]
        if match["keep"]:
            return token
        if match["address"]:
            return self._mask_address(token)
        word = token if token in self._pseudonyms else token.strip(_PUNCTUATION)
        return token.replace(word, self._mask_word(word), 1) if word else token

    def _mask_word(self, word: str) -> str:
        if word in self._pseudonyms:
            return self._pseudonyms[word]
        if word.lower() in _load_harmless_words() or word in self._allowed or _HARMLESS_WORD.fullmatch(word):
            return word
        if len(word) > LINE_BYTES_MAX:
            return self._assign(word, "name")
        if "@" in word:
            user, _, realm = word.partition("@")
            realm, has_token, token = realm.partition("!")
            user = user if user == "root" else self._assign(user, "user")
            realm = realm if realm in ("pam", "pve") else self._mask_host(realm, "host")
            return f"{user}@{realm}{has_token and '!' + self._assign(token, 'token')}"
        if lock := _HA_LOCK.fullmatch(word):
            return f"ha_agent_{self._mask_host(lock[1], 'node')}_lock"
        if file := _FILE_SUFFIX.fullmatch(word):
            return self._mask_word(file[1]) + file[2]
        return self._assign(word, "nic") if word.startswith(("enx", "wlx")) else self._mask_host(word, "name")

    def _mask_host(self, name: str, kind: str) -> str:
        """Return the pseudonym of an address or a host name. A domain is replaced separately from the host."""
        if name not in self._pseudonyms:
            host, dot, domain = name.partition(".")
            if ":" in name or re.fullmatch(r"[0-9]+(?:\.[0-9]+){2,}", name):
                return self._mask_address(name)
            if dot and host and domain and not host.isdecimal():
                self._pseudonyms[name] = f"{self._assign(host, kind)}.{self._assign(f'.{domain}', 'domain')}"
        return self._assign(name, kind)

    def _mask_address(self, text: str) -> str:
        """Return an address from a documentation range. Addresses in the same /24 or /64 network stay together."""
        try:
            address = ip_address(text)
        except ValueError:  # It is a MAC address, or an incomplete or mistyped IP address.
            return self._assign(text, "address")
        if address.is_loopback or address.is_unspecified or text.startswith("255."):
            return text
        if (key := str(address)) not in self._pseudonyms:
            is_ipv6 = isinstance(address, IPv6Address)
            prefix = address.packed[: 8 if is_ipv6 else 3]
            networks = self._networks[address.version]
            network = networks.setdefault(prefix, len(networks))
            host = 0
            if any(address.packed[len(prefix) :]):
                host = self._counts[prefix.hex()] = self._counts[prefix.hex()] + 1
            if is_ipv6:
                self._pseudonyms[key] = f"{'ff15' if address.is_multicast else '2001:db8'}:{network:x}::{host:x}"
            elif address.is_multicast:
                self._pseudonyms[key] = f"239.192.{network % 256}.{host}"
            elif network < len(_DOCUMENTATION_NETWORKS):
                self._pseudonyms[key] = f"{_DOCUMENTATION_NETWORKS[network]}.{host}"
            else:
                self._pseudonyms[key] = f"198.18.{network % 256}.{host}"
        return self._pseudonyms[key]

    def _assign(self, word: str, kind: str) -> str:
        """Return the pseudonym of a word, and create one of the given kind if it has none."""
        if word not in self._pseudonyms:
            number, letter = divmod(self._counts[kind], 26)
            self._counts[kind] += 1
            self._pseudonyms[word] = f"{kind}-{chr(ord('a') + letter)}{number or ''}"
        return self._pseudonyms[word]

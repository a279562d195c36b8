"""Lint rules for misspelled keys, timeouts, redundant links, and encryption in a corosync.conf.

A rule is a function that takes a parsed file and returns a `LintWarning` or None. Each rule checks for one common
mistake, and its text in `rules.toml` explains the consequence and the fix. More rules are in `quorum_rules` and
`link_rules`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from difflib import get_close_matches

from totemviz.lint.fixes import ConfEdit, apply_edits, can_apply_edits, describe_edits
from totemviz.lint.warning import LintWarning, make_warning
from totemviz.protocols.corosync.conf import CONF_SCHEMA, CorosyncConf
from totemviz.protocols.corosync.conf_parser import ConfSection
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.protocols.totem.config import DEFAULT_TOKEN_COEFFICIENTS_MS, Transport, get_default_consensus_ms

WATCHDOG_MS = 1000 * CLIENT_TIMEOUT_S
"""How long a node with active HA resources can fail to renew its lock before it is fenced."""


def is_proxmox(conf: CorosyncConf) -> bool:
    """Return whether Proxmox VE probably wrote the file. Few other tools set `config_version`."""
    return conf.config_version > 0


def list_sections(conf: CorosyncConf, parent: str, name: str) -> list[ConfSection]:
    """Return the sections called `name` in all top-level sections called `parent`."""
    return [section for outer in conf.tree.find_sections(parent) for section in outer.find_sections(name)]


def check_general_rules(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Yield warnings about misspelled keys, timeouts, redundant links, and encryption in a corosync.conf."""
    yield from _check_misspelled_keys(conf)
    yield from filter(None, (rule(conf) for rule in GENERAL_RULES))


# Timeouts


def _check_watchdog_margin(conf: CorosyncConf) -> LintWarning | None:
    """Check that a new membership forms before the watchdog expires. Until then, no HA lock is renewed."""
    out_ms = conf.totem.failure_detection_ms
    token_ms = conf.totem.token_ms
    if not is_proxmox(conf) or out_ms + token_ms < WATCHDOG_MS:
        return None
    name = "watchdog" if out_ms >= WATCHDOG_MS else "watchdog.second_try"
    return make_warning(
        conf,
        name,
        _find_totem_line(conf, *_TIMEOUT_KEYS),
        *_shorten_timeouts(conf),
        out=_format_seconds(out_ms),
        token=_format_seconds(token_ms),
    )


_TIMEOUT_KEYS = "token", "token_coefficient", "consensus"


def _list_timeout_removals(conf: CorosyncConf) -> list[ConfEdit]:
    return [ConfEdit(f"totem.{key}") for key in ("token", "consensus") if conf.tree.get_effective_entry("totem", key)]


def _shorten_timeouts(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    """Return the fewest edits that restore default timeouts so that a second attempt beats the watchdog."""
    resets = _list_timeout_removals(conf)
    resets.insert(0, ConfEdit("totem.token_coefficient", str(DEFAULT_TOKEN_COEFFICIENTS_MS.pvecm)))
    for edits in (*([edit] for edit in resets), resets[1:], resets):
        if can_apply_edits(conf, *edits):
            totem = apply_edits(conf, edits, []).totem
            if totem.failure_detection_ms + totem.token_ms < WATCHDOG_MS:
                break
    return tuple(edits)


def _check_effective_token_timeout(conf: CorosyncConf) -> LintWarning | None:
    totem = conf.totem
    if totem.has_token_overflow:
        line = _find_totem_line(conf, "token", "token_coefficient")
        return make_warning(conf, "token.overflow", line, token_ms=totem.token_ms)
    entry = conf.tree.get_effective_entry("totem", "token")
    if entry is None or int(entry.value) == 0 or totem.token_ms == totem.token_base_ms:
        return None
    return make_warning(conf, "token", entry.line, given=entry.value, token_ms=totem.token_ms)


def _check_short_token(conf: CorosyncConf) -> LintWarning | None:
    token_ms = conf.totem.token_ms
    if token_ms >= 3000:
        return None
    removals = _list_timeout_removals(conf)
    return make_warning(
        conf, "short_token", _find_totem_line(conf, "token"), *removals, token=_format_seconds(token_ms)
    )


def _check_fixed_consensus(conf: CorosyncConf) -> LintWarning | None:
    totem = conf.totem
    usual_ms = get_default_consensus_ms(totem.token_ms)
    entry = conf.tree.get_effective_entry("totem", "consensus")
    if entry is None or int(entry.value) == 0 or totem.consensus_ms == usual_ms:
        return None
    times = {"consensus_ms": totem.consensus_ms, "token_ms": totem.token_ms, "usual_ms": usual_ms}
    if totem.consensus_ms < totem.token_ms:
        return make_warning(conf, "consensus.below", entry.line, ConfEdit("totem.consensus"), **times)
    return make_warning(conf, "consensus", entry.line, **times)


# Network


def _check_redundant_link(conf: CorosyncConf) -> LintWarning | None:
    if len(conf.nodes) < 2 or len(conf.links) > 1:
        return None
    spare = int(conf.links[0] == 0)
    edits: tuple[ConfEdit, ...] = ()
    fix = "Only the knet transport supports more than one link."
    if conf.transport is Transport.KNET:
        addresses = (ConfEdit(f"nodelist.node.{index}.ring{spare}_addr", "ADDRESS") for index in range(len(conf.nodes)))
        edits = (*_add_interface_sections(conf, spare), *_add_node_names(conf), *addresses)
        direct_cable = "such as a direct cable between the two nodes with its own subnet"
        cabling = direct_cable if len(conf.nodes) == 2 else "on a separate NIC and switch"
        fix = f"Add a redundant link, {cabling}. {describe_edits(conf, edits)}"
    name = "one_link" if is_proxmox(conf) else "one_link.elsewhere"
    return make_warning(conf, name, conf.nodes[0].line, *edits, fix=fix)


def _add_node_names(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    """Return edits that name all nodes. With several links, corosync finds its own entry by name."""
    nodes = enumerate(list_sections(conf, "nodelist", "node"))
    return tuple(ConfEdit(f"nodelist.node.{index}.name", "NAME") for index, node in nodes if not node.get("name"))


def _add_interface_sections(conf: CorosyncConf, *new_links: int) -> tuple[ConfEdit, ...]:
    """Return edits that add the interface sections that `pvecm` requires.

    If the file has any interface section, `pvecm` requires one for each link (`PVE/Corosync.pm`).
    """
    interfaces = list_sections(conf, "totem", "interface")
    missing = {*conf.links, *new_links} - {
        section.get_int("linknumber", section.get_int("ringnumber")) for section in interfaces
    }
    if not interfaces or not is_proxmox(conf):
        return ()
    numbered = enumerate(sorted(missing), len(interfaces))
    return tuple(ConfEdit(f"totem.interface.{index}.linknumber", str(link)) for index, link in numbered)


def _check_interface_sections(conf: CorosyncConf) -> LintWarning | None:
    missing = _add_interface_sections(conf)
    return make_warning(conf, "interface_missing", _find_totem_line(conf, "version"), *missing) if missing else None


def _check_encryption(conf: CorosyncConf) -> LintWarning | None:
    if conf.encrypted:
        return None
    keys = "secauth", "crypto_cipher", "crypto_hash", "transport"
    configured = {key: entry.value for key in keys if (entry := conf.tree.get_effective_entry("totem", key))}
    line = _find_totem_line(conf, "crypto_cipher", "secauth", "transport")
    is_knet = conf.transport is Transport.KNET
    digest = configured.get("crypto_hash", "none")
    if is_knet and digest != "none":
        return make_warning(conf, "encryption.signed", line, ConfEdit("totem.crypto_cipher", "aes256"), digest=digest)
    reason = _explain_missing_encryption(conf.transport, configured.get("secauth", "off"))
    key = "Encryption needs the same /etc/corosync/authkey on every node."
    conflicting = ("crypto_cipher", "crypto_hash") if is_knet else ("crypto_cipher", "crypto_hash", "transport")
    to_remove = [key for key in conflicting if key in configured]
    edits = [
        *(ConfEdit(f"totem.{key}") for key in to_remove),
        ConfEdit("totem.secauth", "on"),
        *suggest_node_id_edits(conf),
    ]
    name = "encryption.without_knet" if is_proxmox(conf) and not is_knet else "encryption"
    return make_warning(conf, name, line, *edits, reason=reason, key="" if is_proxmox(conf) else key)


def _explain_missing_encryption(transport: Transport, secauth: str) -> str:
    """Return a clause that says why traffic isn't encrypted, or "" if encryption is simply off."""
    if secauth not in ("on", "off"):
        return f", because secauth: {secauth} is treated as off"
    if transport is not Transport.KNET:
        return f", because {transport} doesn't support encryption"
    if secauth == "on":
        return ", because crypto_cipher: none overrides secauth: on"
    return ""


def suggest_node_id_edits(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    """Return edits that set an explicit `nodeid` for each node that has none.

    Each edit sets the ID that was generated for the node. The tuple is empty if all nodes have an ID.
    """
    nodes = enumerate(conf.nodes)
    return tuple(
        ConfEdit(f"nodelist.node.{index}.nodeid", str(node.nodeid)) for index, node in nodes if node.nodeid_generated
    )


def _check_misspelled_keys(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Check for unknown keys that resemble a known key. `ringX_addr` keys are checked elsewhere.

    In a Proxmox VE file, a misspelled quorum option is removed rather than corrected, because it isn't needed.
    """
    for path, section in _iter_key_sections(conf):
        known = CONF_SCHEMA.get(re.sub(r"\.\d+", "", path), {})
        for entry in section.entries:
            if entry.key in known or entry.key.startswith("ring"):
                continue
            if close := get_close_matches(entry.key, known, 1, 0.8):
                edit = ConfEdit(f"{path}.{close[0]}", entry.value, entry.key)
                is_needed = path != "quorum" or close[0] == "provider" or not is_proxmox(conf)
                if not (is_needed and can_apply_edits(conf, edit)):
                    edit = ConfEdit(f"{path}.{entry.key}")
                name = "misspelt.two_node" if edit.key == "quorum.two_node" else "misspelt"
                yield make_warning(conf, name, entry.line, edit, key=entry.key)


def _iter_key_sections(conf: CorosyncConf) -> Iterator[tuple[str, ConfSection]]:
    """Yield (path, section) for the sections in which a typo matters most. Paths are as in `ConfEdit.key`."""
    for name in ("totem", "quorum", "nodelist"):
        counts: Counter[str] = Counter()
        for section in conf.tree.find_sections(name):
            yield name, section
            for inner in section.sections:
                path = f"{name}.{inner.name}"
                yield f"{path}.{counts[path]}" if inner.name in ("node", "interface") else path, inner
                counts[path] += 1


GENERAL_RULES = (
    _check_watchdog_margin,
    _check_effective_token_timeout,
    _check_short_token,
    _check_fixed_consensus,
    _check_redundant_link,
    _check_interface_sections,
    _check_encryption,
)


def _find_totem_line(conf: CorosyncConf, *keys: str) -> int:
    """Return the line number of the first of these totem keys that the file sets, or 0."""
    return next((entry.line for key in keys if (entry := conf.tree.get_effective_entry("totem", key))), 0)


def _format_seconds(milliseconds: int) -> str:
    """Format a duration in milliseconds as seconds, such as `1.5 s`."""
    return f"{milliseconds / 1000:g} s"

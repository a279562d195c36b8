"""Lint rules for misspelled keys, timeouts, redundant links, and encryption in a corosync.conf.

A rule is a function that takes a parsed file and returns a `LintWarning` or None. Each rule checks for one common
mistake, and its text in `rules.toml` explains the consequence and the fix. More rules are in `quorum_rules` and
`link_rules`.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from difflib import get_close_matches

from totemviz.lint.conf_queries import is_proxmox, list_sections
from totemviz.lint.fixes import ConfEdit, apply_edits, can_apply_edits, describe_edits, suggest_node_id_edits
from totemviz.lint.quorum_rules import can_stay_quorate_alone
from totemviz.lint.timeouts import (
    HA_LIMIT_MS,
    RECOMMENDED_LIMIT_MS,
    SUGGESTED_LIMIT_MS,
    WATCHDOG_MS,
    are_timeouts_safe_for_ha,
)
from totemviz.lint.warning import LintWarning, make_warning
from totemviz.protocols.corosync.conf import CONF_SCHEMA, IGNORED_CIPHER_NAMES, CorosyncConf
from totemviz.protocols.corosync.conf_parser import ConfEntry, ConfSection
from totemviz.protocols.totem.config import DEFAULT_TOKEN_COEFFICIENTS_MS, Transport, get_default_consensus_ms

_MIN_SAFE_TOKEN_MS = 3000
_MIN_TYPO_SIMILARITY = 0.8


def check_general_rules(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Yield warnings about misspelled keys, timeouts, redundant links, and encryption in a corosync.conf."""
    yield from _check_misspelled_keys(conf)
    yield from filter(None, (rule(conf) for rule in GENERAL_RULES))


# Timeouts


def _check_watchdog_margin(conf: CorosyncConf) -> LintWarning | None:
    """Check that a new membership forms before the watchdog expires. Until then, no HA lock is renewed."""
    name = _classify_timeouts(conf)
    if not is_proxmox(conf) or not name:
        return None
    return make_warning(
        conf,
        name,
        _find_totem_line(conf, "token", "token_coefficient", "consensus"),
        *_suggest_shorter_timeouts(conf),
        removal_time=_format_seconds(conf.totem.failure_detection_ms),
        token=_format_seconds(conf.totem.token_ms),
        suggested_limit=_format_seconds(SUGGESTED_LIMIT_MS),
        recommended_limit=_format_seconds(RECOMMENDED_LIMIT_MS),
        ha_limit=_format_seconds(HA_LIMIT_MS),
    )


def _classify_timeouts(conf: CorosyncConf) -> str:
    """Return the name of the warning about the token and consensus timeouts, or "" if they are short enough."""
    totem = conf.totem
    removal_ms = totem.failure_detection_ms
    if removal_ms >= WATCHDOG_MS:
        return "watchdog"
    if removal_ms > HA_LIMIT_MS:
        return "watchdog.no_margin"
    if not are_timeouts_safe_for_ha(totem.token_ms, totem.consensus_ms):
        return "watchdog.second_try"
    if removal_ms > RECOMMENDED_LIMIT_MS:
        return "watchdog.small_margin"
    if removal_ms > SUGGESTED_LIMIT_MS:
        return "watchdog.slow"
    return ""


def _list_timeout_removals(conf: CorosyncConf) -> list[ConfEdit]:
    return [ConfEdit(f"totem.{key}") for key in ("token", "consensus") if conf.tree.get_effective_entry("totem", key)]


def _suggest_shorter_timeouts(conf: CorosyncConf) -> list[ConfEdit]:
    """Return the fewest edits that restore default timeouts so that no warning about their length remains."""
    _, proxmox_coefficient_ms = DEFAULT_TOKEN_COEFFICIENTS_MS
    removals = _list_timeout_removals(conf)
    all_edits = [ConfEdit("totem.token_coefficient", str(proxmox_coefficient_ms)), *removals]
    single_edits = [[edit] for edit in all_edits]
    for edits in (*single_edits, removals):
        if not can_apply_edits(conf, *edits):
            continue
        edited = apply_edits(conf, edits, errors=[])  # With an `errors` list, the file's existing errors are tolerated.
        if not _classify_timeouts(edited):
            return edits
    return all_edits


def _find_custom_timeout(conf: CorosyncConf, key: str) -> ConfEntry | None:
    """Return the entry that sets a timeout, or None if the default applies because the entry is missing or 0."""
    entry = conf.tree.get_effective_entry("totem", key)
    return None if entry is None or int(entry.value) == 0 else entry


def _check_effective_token_timeout(conf: CorosyncConf) -> LintWarning | None:
    """Check whether the token coefficient makes the effective timeout differ from the value in the file."""
    totem = conf.totem
    if totem.has_token_overflow:
        line = _find_totem_line(conf, "token", "token_coefficient")
        return make_warning(conf, "token.overflow", line, token_ms=totem.token_ms)
    entry = _find_custom_timeout(conf, "token")
    if entry is None or totem.token_ms == totem.token_base_ms:
        return None
    return make_warning(conf, "token", entry.line, given=entry.value, token_ms=totem.token_ms)


def _check_short_token(conf: CorosyncConf) -> LintWarning | None:
    token_ms = conf.totem.token_ms
    if token_ms >= _MIN_SAFE_TOKEN_MS:
        return None
    removals = _list_timeout_removals(conf)
    return make_warning(
        conf, "short_token", _find_totem_line(conf, "token"), *removals, token=_format_seconds(token_ms)
    )


def _check_fixed_consensus(conf: CorosyncConf) -> LintWarning | None:
    totem = conf.totem
    usual_ms = get_default_consensus_ms(totem.token_ms)
    entry = _find_custom_timeout(conf, "consensus")
    if entry is None or totem.consensus_ms == usual_ms:
        return None
    times = {"consensus_ms": totem.consensus_ms, "token_ms": totem.token_ms, "usual_ms": usual_ms}
    if totem.consensus_ms < totem.token_ms:
        return make_warning(conf, "consensus.below", entry.line, ConfEdit("totem.consensus"), **times)
    return make_warning(conf, "consensus", entry.line, **times)


# Network


def _check_redundant_link(conf: CorosyncConf) -> LintWarning | None:
    if len(conf.nodes) < 2 or len(conf.links) > 1:
        return None
    new_link = 1 if conf.links[0] == 0 else 0
    edits: tuple[ConfEdit, ...] = ()
    fix = "Only the knet transport supports more than one link."
    if conf.transport is Transport.KNET:
        keys = (f"nodelist.node.{index}.ring{new_link}_addr" for index in range(len(conf.nodes)))
        addresses = (ConfEdit(key, "ADDRESS") for key in keys)
        edits = (*_suggest_interface_sections(conf, new_link), *_suggest_node_names(conf), *addresses)
        direct_cable = "such as a direct cable between the two nodes with its own subnet"
        cabling = direct_cable if len(conf.nodes) == 2 else "on a separate NIC and switch"
        fix = f"Add a redundant link, {cabling}. {describe_edits(conf, edits)}"
    is_fencing_certain = is_proxmox(conf) and not can_stay_quorate_alone(conf)
    name = "one_link.fenced" if is_fencing_certain else "one_link"
    return make_warning(conf, name, conf.nodes[0].line, *edits, fix=fix)


def _suggest_node_names(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    """Return edits that name all nodes. With several links, corosync finds its own entry by name."""
    nodes = enumerate(list_sections(conf, "nodelist", "node"))
    return tuple(ConfEdit(f"nodelist.node.{index}.name", "NAME") for index, node in nodes if not node.get("name"))


def _suggest_interface_sections(conf: CorosyncConf, *new_links: int) -> tuple[ConfEdit, ...]:
    """Return edits that add the interface sections that `pvecm` requires.

    If the file has any interface section, `pvecm` requires one for each link (`PVE/Corosync.pm`).
    """
    interfaces = list_sections(conf, "totem", "interface")
    if not interfaces or not is_proxmox(conf):
        return ()
    existing = {section.get_int("linknumber", section.get_int("ringnumber")) for section in interfaces}
    missing = {*conf.links, *new_links} - existing
    numbered = enumerate(sorted(missing), start=len(interfaces))
    return tuple(ConfEdit(f"totem.interface.{index}.linknumber", str(link)) for index, link in numbered)


def _check_interface_sections(conf: CorosyncConf) -> LintWarning | None:
    missing = _suggest_interface_sections(conf)
    return make_warning(conf, "interface_missing", _find_totem_line(conf, "version"), *missing) if missing else None


def _check_encryption(conf: CorosyncConf) -> LintWarning | None:
    if conf.encrypted:
        return None
    configured = {}
    for key in ("secauth", "crypto_cipher", "crypto_hash", "transport"):
        if entry := conf.tree.get_effective_entry("totem", key):
            configured[key] = entry.value
    line = _find_totem_line(conf, "crypto_cipher", "secauth", "transport")
    is_knet = conf.transport is Transport.KNET
    digest = configured.get("crypto_hash", "none")
    is_signed = is_knet and digest != "none"
    if is_signed:
        return make_warning(conf, "encryption.signed", line, ConfEdit("totem.crypto_cipher", "aes256"), digest=digest)
    reason = _explain_missing_encryption(conf.transport, configured.get("secauth", "off"))
    edits = _suggest_encryption(conf, configured)
    name = "encryption.without_knet" if is_proxmox(conf) and not is_knet else "encryption"
    key_advice = "" if is_proxmox(conf) else "Encryption needs the same /etc/corosync/authkey on every node."
    return make_warning(conf, name, line, *edits, reason=reason, key=key_advice)


def _check_cipher_name(conf: CorosyncConf) -> LintWarning | None:
    entry = conf.tree.get_effective_entry("totem", "crypto_cipher")
    if entry is None or entry.value not in IGNORED_CIPHER_NAMES:
        return None
    edit = ConfEdit("totem.crypto_cipher", IGNORED_CIPHER_NAMES[entry.value])
    # Without encryption, the other warning has the complete fix.
    edits = [edit] if conf.encrypted else []
    return make_warning(conf, "cipher_name", entry.line, *edits, cipher=entry.value)


def _suggest_encryption(conf: CorosyncConf, configured_keys: Collection[str]) -> list[ConfEdit]:
    """Return the edits that enable encryption with the default algorithms. Encryption requires knet and node IDs."""
    edits = [ConfEdit(f"totem.{key}") for key in ("crypto_cipher", "crypto_hash") if key in configured_keys]
    if conf.transport is not Transport.KNET and "transport" in configured_keys:
        edits.append(ConfEdit("totem.transport"))
    return [*edits, ConfEdit("totem.secauth", "on"), *suggest_node_id_edits(conf)]


def _explain_missing_encryption(transport: Transport, secauth: str) -> str:
    """Return a clause that says why traffic isn't encrypted, or "" if encryption is simply off."""
    if secauth not in ("on", "off"):
        return f", because secauth: {secauth} is treated as off"
    if transport is not Transport.KNET:
        return f", because {transport} doesn't support encryption"
    if secauth == "on":
        return ", because crypto_cipher: none overrides secauth: on"
    return ""


# Misspelled keys


def _check_misspelled_keys(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Check for unknown keys that resemble a known key. `ringX_addr` keys are checked elsewhere."""
    for path, section in _iter_key_sections(conf):
        path_without_indexes = re.sub(r"\.\d+", "", path)
        valid_keys = CONF_SCHEMA.get(path_without_indexes, {})
        for entry in section.entries:
            if entry.key in valid_keys or entry.key.startswith("ring"):
                continue
            if matches := get_close_matches(entry.key, valid_keys, n=1, cutoff=_MIN_TYPO_SIMILARITY):
                [intended_key] = matches
                edit = _suggest_spelling_fix(conf, path, entry, intended_key)
                name = "misspelt.two_node" if edit.key == "quorum.two_node" else "misspelt"
                yield make_warning(conf, name, entry.line, edit, key=entry.key)


def _suggest_spelling_fix(conf: CorosyncConf, path: str, entry: ConfEntry, intended_key: str) -> ConfEdit:
    """Return an edit that corrects a misspelled key, or removes it if Proxmox VE doesn't need the intended option."""
    correction = ConfEdit(f"{path}.{intended_key}", entry.value, replaces=entry.key)
    is_quorum_option = path == "quorum" and intended_key != "provider"
    is_unneeded = is_quorum_option and is_proxmox(conf)
    if is_unneeded or not can_apply_edits(conf, correction):
        return ConfEdit(f"{path}.{entry.key}")
    return correction


def _iter_key_sections(conf: CorosyncConf) -> Iterator[tuple[str, ConfSection]]:
    """Yield (path, section) for the sections in which a typo matters most. Paths are as in `ConfEdit.key`."""
    for name in ("totem", "quorum", "nodelist"):
        counts: Counter[str] = Counter()
        for section in conf.tree.find_sections(name):
            yield name, section
            for inner in section.sections:
                path = f"{name}.{inner.name}"
                if inner.name in ("node", "interface"):  # These sections repeat, so their paths have an index.
                    yield f"{path}.{counts[path]}", inner
                    counts[path] += 1
                else:
                    yield path, inner


GENERAL_RULES = (
    _check_watchdog_margin,
    _check_effective_token_timeout,
    _check_short_token,
    _check_fixed_consensus,
    _check_redundant_link,
    _check_interface_sections,
    _check_encryption,
    _check_cipher_name,
)


def _find_totem_line(conf: CorosyncConf, *keys: str) -> int:
    """Return the line number of the first of these totem keys that the file sets, or 0."""
    for key in keys:
        if entry := conf.tree.get_effective_entry("totem", key):
            return entry.line
    return 0


def _format_seconds(milliseconds: int) -> str:
    """Format a duration in milliseconds as seconds, such as `1.5 s`."""
    return f"{milliseconds / 1000:g} s"

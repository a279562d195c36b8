"""The errors for which current versions of corosync reject a corosync.conf that older versions accept.

`conf.parse` doesn't raise these errors, because logs, captures, and saved runs can come with a file for an older
version. `lint` reports them, and `require_current_version` keeps a new simulation from starting with such a file.
"""

import re
from collections.abc import Iterator

from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.protocols.corosync.knet_pings import TIMER_RESOLUTION_MS, PingSettings, read_ping_settings
from totemviz.protocols.totem.config import Transport

_MAX_DSCP = 63
_DSCP_CLASS_NAME = re.compile(r"cs[0-7]|af[1-4][1-3]|ef")
_NUMBER_BY_BASE = {
    8: re.compile(r"[+-]?0[0-7]*"),
    10: re.compile(r"[+-]?[1-9][0-9]?"),
    16: re.compile(r"[+-]?0[xX][0-9a-fA-F]+"),
}


def find_version_errors(conf: CorosyncConf) -> list[ConfError]:
    """Return the errors that keep only newer versions of corosync from starting. Each names the first such version."""
    return [*_check_ping_timeouts(conf), *_check_subsections(conf), *_check_dscp(conf)]


def require_current_version(conf: CorosyncConf) -> CorosyncConf:
    """Return `conf` unchanged, or raise the first `ConfError` of `find_version_errors`."""
    if errors := find_version_errors(conf):
        raise errors[0]
    return conf


def describe_overlooked_error(conf: CorosyncConf) -> str:
    """Return a warning if a simulation starts despite an error of `find_version_errors`, and otherwise ""."""
    if errors := find_version_errors(conf):
        return f"This run assumes an older corosync, because the current one wouldn't start: {errors[0].message}."
    return ""


def _check_ping_timeouts(conf: CorosyncConf) -> Iterator[ConfError]:
    """Check that knet accepts each link's ping timeout.

    Sources: `totemknet.c: totemknet_member_add`, and libknet's `links.c: knet_link_set_ping_timers`.
    """
    if conf.transport is not Transport.KNET:
        return
    # A single node has only its loopback link, which uses the settings of link 0.
    links = conf.links if len(conf.nodes) > 1 else (0,)
    for link in links:
        pings = read_ping_settings(conf.get_interface_section(link), conf.totem.token_ms)
        is_passed_to_knet = pings.interval_ms > 0
        if is_passed_to_knet and pings.timeout_ms < TIMER_RESOLUTION_MS:
            yield _describe_short_ping_timeout(conf, link, pings)


def _describe_short_ping_timeout(conf: CorosyncConf, link: int, pings: PingSettings) -> ConfError:
    problem = f"a ping timeout below {TIMER_RESOLUTION_MS} ms is not allowed as of corosync 3.1.8 with knet 1.27"
    if pings.timeout_entry is not None:
        reason = f"{problem}; use {TIMER_RESOLUTION_MS} or more, or remove the line"
        return ConfError(conf.path, pings.timeout_entry.line, reason, "totem.interface.knet_ping_timeout")
    totem = conf.tree.merged("totem")
    location = conf.get_interface_section(link).get("knet_pong_count") or totem.get("token") or totem
    calculation = f"token / knet_pong_count is {conf.totem.token_ms} / {pings.pong_count} = {pings.timeout_ms} ms"
    fix = f"raise the token timeout to {TIMER_RESOLUTION_MS * pings.pong_count} ms, or set knet_ping_timeout"
    return ConfError(conf.path, location.line, f"{calculation}, but {problem}; {fix}", f"link {link}")


def _check_subsections(conf: CorosyncConf) -> Iterator[ConfError]:
    """Check the two sections that can't have subsections (`coroparse.c: main_config_parser_cb`)."""
    sections = {
        "uidgid": conf.tree.merged("uidgid"),
        "totem.interface.member": conf.tree.merged("totem").merged("interface").merged("member"),
    }
    for path, section in sections.items():
        for child in section.sections:
            reason = f"a subsection of {path} is not allowed as of corosync 3.1.10; remove it"
            yield ConfError(conf.path, child.line, reason, f"{path}.{child.name}")


def _check_dscp(conf: CorosyncConf) -> Iterator[ConfError]:
    """Check each `ip_dscp` line, even if a later line overrides it (`coroparse.c: get_dscp_value`)."""
    hint = f"use 0 to {_MAX_DSCP}, or a class in lowercase, such as af41, cs6, or ef"
    for entry in conf.tree.merged("totem").entries:
        if entry.key == "ip_dscp" and not _is_valid_dscp(entry.value):
            reason = f"{entry.value!r} is not allowed as of corosync 3.1.10; {hint}"
            yield ConfError(conf.path, entry.line, reason, "totem.ip_dscp")


def _is_valid_dscp(value: str) -> bool:
    if not value or _DSCP_CLASS_NAME.fullmatch(value):  # `strtol` reads an empty value as 0.
        return True
    return any(
        number.fullmatch(value) and 0 <= int(value, base) <= _MAX_DSCP for base, number in _NUMBER_BY_BASE.items()
    )

"""The timeouts that result from a corosync.conf, with the calculations that corosync uses."""

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from totemviz.lint.conf_queries import is_proxmox
from totemviz.protocols.corosync.conf import CorosyncConf, count_address_only_nodes
from totemviz.protocols.corosync.conf_parser import ConfEntry
from totemviz.protocols.corosync.knet_pings import read_ping_settings
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.protocols.totem.config import TOTEM_KEYS, TotemConfig, Transport

WATCHDOG_MS = 1000 * CLIENT_TIMEOUT_S
"""How long a node with active HA resources can fail to renew its lock before it is fenced."""

# The limits for the sum of the token and consensus timeouts in the Proxmox VE manual (`pvecm.adoc`). Above them, it
# suggests, recommends, and strongly recommends shorter timeouts.
SUGGESTED_LIMIT_MS = 30_000
RECOMMENDED_LIMIT_MS = 40_000
HA_LIMIT_MS = 45_000

_RECOVERY_NODE_COUNTS = range(3, 33)
_OVERFLOW_NOTE = ", which overflows"
"""The note for a timeout that is shorter than its formula says, because of an integer overflow in corosync."""
_FORMULA_INPUT_KEYS = ("token", "token_warning")
"""Keys whose configured value is an input to a formula rather than the effective value."""


class Timeout(NamedTuple):
    """An effective timeout and its calculation, such as `Timeout("consensus", 3600, "1.2 x 3000")`."""

    name: str
    value_ms: int
    calculation: str


def are_timeouts_safe_for_ha(token_ms: int, consensus_ms: int) -> bool:
    """Return whether the sum is within `HA_LIMIT_MS`, and one more token timeout would end before the watchdog does."""
    removal_ms = token_ms + consensus_ms
    return removal_ms <= HA_LIMIT_MS and removal_ms + token_ms < WATCHDOG_MS


def list_timeouts(conf: CorosyncConf) -> Iterator[Timeout]:
    """Yield each timeout that results from a corosync.conf, in the order in which corosync calculates them."""
    for timeout in _iter_totem_timeouts(conf):
        entry = conf.tree.get_effective_entry("totem", timeout.name)
        if entry is None or _selects_default(entry):
            yield timeout
        else:
            calculation = timeout.calculation if timeout.name in _FORMULA_INPUT_KEYS else "as set"
            yield timeout._replace(calculation=f"{calculation} (line {entry.line})")
    if conf.transport is Transport.KNET:
        yield from _iter_link_timeouts(conf)
    totem = conf.totem
    watchdog = f"; the watchdog expires at {WATCHDOG_MS}" if is_proxmox(conf) else ""
    calculation = f"{totem.token_ms} + {totem.consensus_ms}{watchdog}"
    yield Timeout("failed node removed", totem.failure_detection_ms, calculation)


def _selects_default(entry: ConfEntry) -> bool:
    return int(entry.value) == 0 and TOTEM_KEYS[entry.key].zero_is_default


def _iter_totem_timeouts(conf: CorosyncConf) -> Iterator[Timeout]:
    """Yield the timeouts of the totem section, each with the formula that applies unless the file sets it."""
    totem = conf.totem
    token_ms = totem.token_ms
    yield Timeout("token", token_ms, _explain_token(conf))

    percent = totem.token_warning_percent
    overflow = _OVERFLOW_NOTE if totem.token_warning_ms < token_ms * percent // 100 else ""
    yield Timeout("token_warning", totem.token_warning_ms, f"{percent} % of {token_ms}{overflow}")

    retransmits = totem.token_retransmits_before_loss_const
    yield Timeout("token_retransmit", totem.token_retransmit_ms, f"{token_ms} / ({retransmits} + 0.2)")
    yield Timeout("hold", totem.hold_ms, f"0.8 x {totem.token_retransmit_ms} - 10")
    yield Timeout("join", totem.join_ms, "default")

    overflow = _OVERFLOW_NOTE if totem.consensus_ms < int(token_ms * 1.2) else ""
    yield Timeout("consensus", totem.consensus_ms, f"1.2 x {token_ms}{overflow}")


def _explain_token(conf: CorosyncConf) -> str:
    totem = conf.totem
    if 0 not in conf.links:
        return "no coefficient without ring0_addr"
    nodes = len(conf.nodes) + count_address_only_nodes(conf.tree)  # corosync counts address-only nodes twice.
    overflow = _OVERFLOW_NOTE if totem.has_token_overflow else ""
    if nodes <= 2:
        return f"no coefficient with 1 or 2 nodes{overflow}"
    return f"{totem.token_base_ms} + ({nodes} - 2) x {totem.token_coefficient_ms}{overflow}"


def _iter_link_timeouts(conf: CorosyncConf) -> Iterator[Timeout]:
    token_ms = conf.totem.token_ms
    for link in conf.links:
        name = f"link {link} is down after"
        pings = read_ping_settings(conf.get_interface_section(link), token_ms)
        if pings.timeout_entry is None:
            yield Timeout(name, pings.timeout_ms, f"{token_ms} / {pings.pong_count}")
        else:
            yield Timeout(name, pings.timeout_ms, f"as set (line {pings.timeout_entry.line})")


def calculate_recovery_times_ms(conf: CorosyncConf, coefficient_ms: int) -> dict[int, int]:
    """Return token plus consensus for 3 to 32 nodes, by node count.

    All other settings come from the file. Sizes that corosync would reject are left out.
    """
    settings = {}
    for key in TOTEM_KEYS:
        if entry := conf.tree.get_effective_entry("totem", key):
            settings[key] = int(entry.value)
    settings["token_coefficient"] = coefficient_ms
    times_ms = {}
    for nodes in _RECOVERY_NODE_COUNTS:
        with suppress(ValueError):
            times_ms[nodes] = TotemConfig.derive(nodes, settings).failure_detection_ms
    return times_ms

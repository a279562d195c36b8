"""The ping settings that corosync passes to knet for each link (`totemconfig.c: totem_calc_knet_ping_timers`)."""

from typing import NamedTuple

from totemviz.protocols.corosync.conf_parser import ConfEntry, ConfSection

TIMER_RESOLUTION_MS = 200
"""The interval at which knet checks its links (`KNET_THREADS_TIMERES`)."""

DEFAULT_PONG_COUNT = 2
"""The number of pongs that must precede the pong that brings a link up (`knet_pong_count`)."""


class PingSettings(NamedTuple):
    """The effective ping settings of one knet link.

    Attributes:
        interval_ms: The time between two pings.
        timeout_ms: The time without a pong after which the link goes down.
        pong_count: The number of pongs that must precede the pong that brings the link up.
        timeout_entry: The line that sets the timeout, or None if it is derived from the token timeout.
    """

    interval_ms: int
    timeout_ms: int
    pong_count: int
    timeout_entry: ConfEntry | None


def read_ping_settings(interface: ConfSection, token_ms: int) -> PingSettings:
    """Return the ping settings of a link, given its `interface` section and the effective token timeout.

    A key that is missing or 0 gets its default.
    """
    pong_count = interface.get_int("knet_pong_count") or DEFAULT_PONG_COUNT
    interval_ms = interface.get_int("knet_ping_interval") or token_ms // (2 * pong_count)
    if timeout_ms := interface.get_int("knet_ping_timeout"):
        return PingSettings(interval_ms, timeout_ms, pong_count, interface.get("knet_ping_timeout"))
    return PingSettings(interval_ms, token_ms // pong_count, pong_count, None)

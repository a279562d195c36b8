"""The one number that stands for the packet loss, the duplication, or the delay of several links."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from totemviz.trace import events as ev


class Impairment(NamedTuple):
    """The highest amount of an impairment, and whether that is only an upper limit because some packets get less."""

    amount: float
    is_maximum: bool


def measure_delay(*delays_ns: tuple[int, int]) -> Impairment:
    """Return the longest delay in nanoseconds, given the fixed delay and the jitter of each link."""
    longest_ns = max(map(sum, delays_ns))
    return Impairment(longest_ns, any(fixed_ns < longest_ns for fixed_ns, _ in delays_ns))


def measure_links(links: Collection[ev.LinkChanged], field: str) -> Impairment:
    """Return the highest `loss_percent`, `duplicate_percent`, or `max_delay_ns` of at least one link."""
    if field == "max_delay_ns":
        return measure_delay(*((link.delay_ns, link.jitter_ns) for link in links))
    amounts = {getattr(link, field) for link in links}
    return Impairment(max(amounts), len(amounts) > 1)

"""Good to know: what this cluster's own numbers say beside what happened."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.corosync.conf import CorosyncConf
from totemviz.diagnosis.incident.finding import Finding, found, rule
from totemviz.diagnosis.incident.rules.links import node_unreachable
from totemviz.diagnosis.incident.rules.ring import STOOD_STILL
from totemviz.diagnosis.lint.quorum_rules import quorum_arithmetic
from totemviz.diagnosis.lint.rules import WATCHDOG_MS
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs.command_output import Votes
from totemviz.replay.logs.history import EXPIRED, History, amount
from totemviz.replay.logs.ring_changes import SEQ_STEP

MANY_RINGS = 100_000
LONG_MS = 25_000
"""Token and consensus of a cluster whose timeouts somebody has made long."""


@rule
def many_rings(past: History) -> Iterator[Finding]:
    """The ring's number tells how often one was formed since the cluster was made."""
    seq = max((ring.seq for host in past.hosts for ring in host.rings), default=0)
    if seq > MANY_RINGS * SEQ_STEP:
        yield found([], [], seq=seq, rings=f"{seq // SEQ_STEP:,}")


@rule
def long_timeouts(past: History) -> Iterator[Finding]:
    """Corosync itself says how long it waits for a lost node."""
    lost = past.of(*row.TOKEN_LOST)
    if (still_ms := max((sum(map(amount, entry.values)) for entry in lost), default=0.0)) > LONG_MS:
        yield found([], [], still=still_ms)


@rule
def few_left(past: History) -> Iterator[Finding]:
    """After a planned shutdown those that are left may be just enough."""
    latest, count = past.latest_ring, len(past.ids)
    size = latest.size if latest is not None else None
    is_planned = any(host.stops for host in past.hosts) or any(ring.gone for host in past.hosts for ring in host.rings)
    if is_planned and size is not None and 2 * (size - 1) <= count < 2 * size < 2 * count:
        yield found([], [], size=size, count=count)


@rule
def own_timeouts(past: History) -> Iterator[Finding]:
    """The arithmetic of this cluster's corosync.conf, set against what happened."""
    lost = any(ring.gone for host in past.hosts for ring in host.rings) or any(past.shown(Votes))
    if (conf := past.conf) is None or not (lost or any(past.of(*row.TOKEN_LOST))):
        return
    totem, votes = conf.totem, quorum_arithmetic(conf)
    if past.logs.tallies:
        sums = {"token_ms": totem.token_ms, "consensus_ms": totem.consensus_ms, "silent_ms": totem.silent_death_ms}
        yield found([], [], "", sums, quorum=votes.quorum, expected=votes.expected, may_fail=votes.may_fail)
    yield from _against_pauses(past, conf)
    if any(past.of(*EXPIRED)):
        left_ms = float(max(0, WATCHDOG_MS - totem.silent_death_ms))
        yield found([], [], "watchdog", silent=float(totem.silent_death_ms), left=left_ms)
    if len(conf.links) == 1 and any(True for _ in node_unreachable(past)):
        yield found([], [], "one_link")


def _against_pauses(past: History, conf: CorosyncConf) -> Iterator[Finding]:
    """A pause that was longer than the token timeout, and what a longer one would have cost."""
    pauses = [entry.values for entry in past.of(*STOOD_STILL)]
    stood_ms = max((amount(values[-2] if len(values) > 1 else values[0]) for values in pauses), default=0.0)
    if stood_ms > conf.totem.token_ms:
        wanted_ms = -(-round(stood_ms) // 1000) * 1000 + 1000
        dead_ms = 2.2 * wanted_ms
        yield found([], [], "pause", stood=stood_ms, token_ms=conf.totem.token_ms, wanted_ms=wanted_ms, dead=dead_ms)


@rule
def node_not_in_conf(past: History) -> Iterator[Finding]:
    """The cluster expects more votes than the nodelist and the quorum device give: a node is missing in the file."""
    if (conf := past.conf) is None:
        return
    listed = sum(node.votes for node in conf.nodes) + (conf.quorum.device or 0)
    for output in past.shown(Votes):
        if output.expected > listed and output.has_device == (conf.quorum.device is not None):
            yield found([], output.shows("Expected votes"), expected=output.expected, listed=listed)
            return

"""Rules for informational notes about the cluster's own settings and numbers."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.corosync.conf import CorosyncConf
from totemviz.diagnosis.incident.finding import Finding, make_finding, register_rule
from totemviz.diagnosis.incident.rules.ha import detect_watchdog_reset
from totemviz.diagnosis.incident.rules.membership.partitions import detect_partition
from totemviz.diagnosis.incident.rules.nics import find_nic_failures
from totemviz.diagnosis.incident.rules.ring_instability import detect_pause_in_capture, detect_scheduling_pause
from totemviz.diagnosis.incident.time_windows import REACTION_S, WATCHDOG_S
from totemviz.diagnosis.lint.general_rules import WATCHDOG_MS
from totemviz.diagnosis.lint.quorum_rules import calculate_votes
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs.command_output import QuorumStatus
from totemviz.replay.logs.membership_changes import SEQ_STEP
from totemviz.replay.logs.node_history import IMMINENT_RESET_TEMPLATES, LogHistory, parse_number

MANY_RINGS = 100_000


@register_rule("many_rings")
def detect_frequent_membership_changes(history: LogHistory) -> Iterator[Finding]:
    """Detect a ring sequence number that shows an unusually high number of past membership changes.

    The rule yields at most one finding, which is a note about the whole cluster.
    """
    seq = max((ring.seq for host in history.hosts for ring in host.rings), default=0)
    if seq > MANY_RINGS * SEQ_STEP:
        yield make_finding([], [], seq=seq, rings=f"{seq // SEQ_STEP:,}")


@register_rule("long_timeouts")
def detect_long_timeouts(history: LogHistory) -> Iterator[Finding]:
    """Detect token and consensus timeouts so long that two attempts to form a membership almost outlast the watchdog.

    The rule yields at most one finding, which is a note about the whole cluster.
    """
    lost = history.iter_entries(*catalog.TOKEN_LOST)
    if (timeouts_ms := max((sum(map(parse_number, entry.values)) for entry in lost), default=0.0)) > 1000 * (
        WATCHDOG_S / 2 - REACTION_S
    ):
        yield make_finding([], [], timeouts=timeouts_ms)


@register_rule("few_left")
def detect_bare_majority(history: LogHistory) -> Iterator[Finding]:
    """Detect that nodes have left the membership, and that the remaining nodes are just enough for quorum.

    The rule assumes one vote for each node. It yields at most one finding, which is a note about the whole cluster.
    It yields none if the node that reported the last membership has stopped since then.
    """
    latest, count = history.latest_ring, len(history.ids)
    stops_ns = (stop.time_ns for host in history.hosts if latest in host.rings for stop in host.stops)
    size = latest.size if latest is not None and max(stops_ns, default=0) <= latest.time_ns else None
    is_planned = any(host.stops for host in history.hosts) or any(
        ring.gone for host in history.hosts for ring in host.rings
    )
    if is_planned and size is not None and 2 * (size - 1) <= count < 2 * size < 2 * count:
        yield make_finding([], [], size=size, count=count)


@register_rule("fencing_scope")
def report_which_nodes_self_fence(history: LogHistory) -> Iterator[Finding]:
    """Yield a note that explains which nodes fence themselves, if the watchdog reset a node that had no quorum."""
    if any(finding.case == "isolated" for finding in detect_watchdog_reset(history)):
        yield make_finding([], [])


@register_rule("own_timeouts")
def report_configured_timeouts(history: LogHistory) -> Iterator[Finding]:
    """Yield notes that relate the timeouts, votes, and links in corosync.conf to the incident.

    Nothing is yielded unless the input has a corosync.conf, and also a lost token, a node that left, or the output of
    `pvecm status`.
    """
    lost = any(ring.gone for host in history.hosts for ring in host.rings) or any(history.get_outputs(QuorumStatus))
    if (conf := history.conf) is None or not (lost or any(history.iter_entries(*catalog.TOKEN_LOST))):
        return
    totem, votes = conf.totem, calculate_votes(conf)
    if history.logs.file_stats:
        timeouts = {
            "token_ms": totem.token_ms,
            "consensus_ms": totem.consensus_ms,
            "detection_ms": totem.failure_detection_ms,
        }
        yield make_finding([], [], "", timeouts, quorum=votes.quorum, expected=votes.expected, may_fail=votes.may_fail)
    if not (history.logs.has_captured_reload or any(history.iter_entries(*catalog.CONFIG_RELOAD))):
        yield from _compare_pauses_with_timeout(history, conf)
    has_lost_quorum = any(history.iter_entries(*catalog.NOT_QUORATE, *catalog.PMXCFS_LOST_QUORUM))
    if has_lost_quorum and any(history.iter_entries(*IMMINENT_RESET_TEMPLATES)):
        left_ms = float(max(0, WATCHDOG_MS - totem.failure_detection_ms))
        yield make_finding([], [], "watchdog", detection_time=float(totem.failure_detection_ms), remaining=left_ms)
    # Another link can't help a node that crashed or hung.
    has_network_failed = any(detect_partition(history)) or any(map(find_nic_failures, history.hosts))
    if len(conf.links) == 1 and has_network_failed:
        yield make_finding([], [], "one_link")


def _compare_pauses_with_timeout(history: LogHistory, conf: CorosyncConf) -> Iterator[Finding]:
    """Yield a note if a pause exceeded the token timeout, with the cost of a sufficiently long timeout."""
    pauses = (
        finding.values.get("pause")
        for finding in (*detect_scheduling_pause(history), *detect_pause_in_capture(history))
    )
    pause_ms = max((pause for pause in pauses if isinstance(pause, float)), default=0.0)
    if pause_ms > conf.totem.token_ms:
        needed_token_ms = -(-round(pause_ms) // 1000) * 1000 + 1000
        dead_ms = 2.2 * needed_token_ms
        yield make_finding(
            [],
            [],
            "pause",
            pause=pause_ms,
            token_ms=conf.totem.token_ms,
            needed_token_ms=needed_token_ms,
            detection_time=dead_ms,
        )

"""The text of the stall screen, on which the user stalls the disk of node C and watches the effects in real time.

The screen can compare two clusters with different host models. One behaves the way popular articles describe, and the
other behaves the way real nodes did in our tests. Each sentence about a cluster depends only on that cluster's own
state and history.
"""

from __future__ import annotations

from totemviz.events.status import State
from totemviz.lessons.stall.cluster import StallCluster
from totemviz.lessons.stall.run import StallRun
from totemviz.model.analysis.disk_chain import Stage
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND

TITLES = {HostModel.ARTICLE: "What articles claim", HostModel.MEASURED: "What real nodes do"}

_SENTENCE_BY_STAGE = {
    Stage.FENCED: "The watchdog has reset C, so the token is lost.",
    Stage.TIMED_OUT: "The token timed out, so A and B check who is online.",
    Stage.FORMING: "The nodes are agreeing on a new membership.",
    Stage.REMOVED: "A and B have removed C and continue without it.",
    Stage.STUCK: "Corosync on C is blocked, so the token is stuck.",
    Stage.EXPIRED: "The watchdog expired. Nothing can stop the reset.",
    Stage.OVERDUE: "C can't renew its lock, so its watchdog counts down.",
    Stage.BLOCKED: "pmxcfs is blocked, but the token keeps moving.",
    Stage.DISCONNECTED: "C is a member again, but pmxcfs has to reconnect.",
    Stage.STALLED: "Nothing is waiting for the disk yet.",
    Stage.HEALTHY: "All nodes are healthy and can write.",
}
_INTRODUCTIONS = {
    HostModel.ARTICLE: "This cluster behaves as popular articles claim.",
    HostModel.MEASURED: "This cluster behaves as real nodes did in our tests.",
}

_COMPONENTS_NOTE = (
    "Corosync passes a token between the nodes, and only the token holder can send. "
    "pmxcfs stores the cluster's configuration on each node's disk."
)
_HA_NOTE = (
    "With high availability (HA), each node must keep renewing a lock in pmxcfs. "
    "After a minute without a renewal, a watchdog resets (reboots) the node."
)
_RESET_NOTE = (
    "An expired watchdog resets (reboots) the node after a short delay, so HA can safely restart its VMs elsewhere."
)
_NO_HA_NOTE = "Without high availability (HA), a node has no lock to renew, so a blocked pmxcfs doesn't cause a reset."

_NO_HA_VERDICT = (
    "The articles are right that a stalled disk blocks the node's writes. "
    "Without HA, however, a real node stays a member and isn't reset."
)
_RESCUE_VERDICT = "You released the disk in time for a real node, but too late for the node in the articles."
_RESET_VERDICT = "The articles are right that a stalled disk can take the node down."
_WATCHDOG_VERDICT = f"{_RESET_VERDICT} However, the cause is usually the watchdog, not the token."

MAX_NOTE_LENGTH = max(map(len, (_COMPONENTS_NOTE, _HA_NOTE, _NO_HA_VERDICT, _WATCHDOG_VERDICT)))


def format_wait(duration_ns: int) -> str:
    """Format an elapsed time with few enough digits to read while it changes, such as `0.4 s` or `41 s`."""
    if duration_ns < 10 * SECOND:
        tenths = duration_ns * 10 // SECOND
        return f"{tenths / 10:.1f} s"
    return f"{duration_ns // SECOND} s"


def describe_cluster(run: StallRun, cluster: StallCluster) -> str:
    """Return the status sentence that appears above a cluster."""
    stage = cluster.chain.stage
    has_ever_stalled = run.stalled_ns is not None
    if not has_ever_stalled:
        return _INTRODUCTIONS[cluster.model]
    if stage is Stage.FENCED_AND_REMOVED:
        return _describe_reset_order(cluster)
    if run.has_ended:
        return _describe_survivor(cluster)
    if stage is Stage.STALLED and cluster.model is HostModel.MEASURED:
        return "Nothing is blocked yet, because writes go to RAM."
    if stage is Stage.OVERDUE and not cluster.chain.is_pmxcfs_blocked:
        return "The watchdog counts down until C renews its lock."
    return _SENTENCE_BY_STAGE[stage]


def _has_timed_out_before_reset(cluster: StallCluster) -> bool:
    states_in_order = list(cluster.list_dominoes())
    states_before_reset = states_in_order[: states_in_order.index(State.FENCED)]
    return State.TOKEN_TIMEOUT in states_before_reset


def _describe_reset_order(cluster: StallCluster) -> str:
    if _has_timed_out_before_reset(cluster):
        return "The token timed out first. C was reset later."
    return "C was reset first. Only then did the token time out."


def _describe_survivor(cluster: StallCluster) -> str:
    if cluster.chain.stage is Stage.HEALTHY:
        return "C recovered in time."
    if cluster.chain.is_removed:
        return "C was removed, but it wasn't reset."
    return "C is still a member, but it can't write."


def choose_note(run: StallRun) -> str:
    """Return the verdict if a run with both models has ended. Otherwise, return a note that explains the terms."""
    if run.has_ended:
        return _give_verdict(run)
    if any(cluster.chain.is_doomed for cluster in run.clusters):
        return _RESET_NOTE
    if any(cluster.chain.watchdog for cluster in run.clusters):
        return _HA_NOTE
    if not run.has_ha:
        return _NO_HA_NOTE
    return _COMPONENTS_NOTE


def _give_verdict(run: StallRun) -> str:
    measured = next(cluster for cluster in run.clusters if cluster.model is HostModel.MEASURED)
    if not run.has_ha:
        return _NO_HA_VERDICT
    if not measured.chain.is_fenced:
        return _RESCUE_VERDICT
    return _RESET_VERDICT if _has_timed_out_before_reset(measured) else _WATCHDOG_VERDICT


def describe_run(run: StallRun) -> str:
    """Return the status sentences of all clusters, for screen readers."""
    return " ".join(f"{TITLES[cluster.model]}: {describe_cluster(run, cluster)}" for cluster in run.clusters)

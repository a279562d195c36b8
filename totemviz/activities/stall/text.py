"""The text of the stall screen.

The screen can compare two clusters with different host models. One behaves the way popular articles describe, and the
other behaves the way lab nodes did in our tests. Each sentence about a cluster depends only on that cluster's own
state and history.
"""

from totemviz.activities.stall.cluster import WAL_START_PERCENT, StallCluster
from totemviz.activities.stall.disk_chain import Stage
from totemviz.activities.stall.run import StallRun
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.sim.host.threads import HostModel

_SENTENCE_BY_STAGE = {
    Stage.FENCED: "The watchdog has reset C, so the token is lost.",
    Stage.TIMED_OUT: "The token timed out. A and B check who is online.",
    Stage.FORMING: "The nodes are agreeing on a new membership.",
    Stage.REMOVED: "A and B have removed C and continue without it.",
    Stage.STUCK: "Corosync on C is blocked, so the token is stuck.",
    Stage.EXPIRED: "The watchdog expired. Nothing can stop the reset.",
    Stage.OVERDUE: "C can't renew its lock. Its watchdog counts down.",
    Stage.BLOCKED: "pmxcfs is blocked, but the token keeps moving.",
    Stage.DISCONNECTED: "C is a member again, but pmxcfs has to reconnect.",
    Stage.STALLED: "Nothing is waiting for the disk yet.",
    Stage.HEALTHY: "All nodes are healthy and can write.",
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
_LOG_NOTE = (
    "On ZFS, pmxcfs's write-ahead log fills in RAM. A full log forces an fsync, which waits for the disk. "
    f"Here, the log starts at least {WAL_START_PERCENT}% full."
)
_NO_HA_NOTE = "Without high availability (HA), a node has no lock to renew, so a blocked pmxcfs doesn't cause a reset."

_NO_HA_VERDICT = (
    "The articles are right that a stalled disk blocks the node's writes. "
    "Without HA, however, a lab node stays a member and isn't reset."
)
_EXPIRED_VERDICT = (
    "You saved C only in the lower cluster. "
    "The upper C stopped renewing its lock sooner, so its watchdog had already expired."
)
_REJOIN_VERDICT = (
    "You saved C only in the lower cluster. "
    "The upper C had been removed, and its watchdog expired before it could rejoin and renew its lock."
)
_RESCUE_VERDICT = "You saved C in both clusters. The stall ended before C was removed or reset."
_REMOVAL_VERDICT = (
    "You saved C in both clusters. In the upper one, C was removed and had to rejoin. In the lower one, C never left."
)
_RESET_VERDICT = "The articles are right that a stalled disk can take the node down."
_WATCHDOG_VERDICT = "The articles blame the token, but the real cause is usually the watchdog."

MAX_NOTE_LENGTH = max(map(len, (_COMPONENTS_NOTE, _HA_NOTE, _LOG_NOTE)))


def format_title(cluster: StallCluster) -> str:
    """Return the title above a cluster. The title of the measured model names the file system."""
    if cluster.model is HostModel.ARTICLE:
        return "What articles claim"
    return f"What lab nodes do ({cluster.filesystem.label})"


def describe_setup(run: StallRun, cluster: StallCluster) -> str:
    """Return the caption that names a cluster's host model, and HA if it is on."""
    return f"{cluster.model.value} model{' with HA' if run.has_ha else ''}"


def describe_cluster(run: StallRun, cluster: StallCluster) -> str:
    """Return the status sentence that appears above a cluster."""
    stage = cluster.chain.stage
    has_ever_stalled = run.stalled_ns is not None
    if not has_ever_stalled:
        return _introduce(cluster)
    if stage is Stage.FENCED_AND_REMOVED:
        return _describe_reset_order(cluster)
    if run.has_ended:
        return _describe_survivor(cluster)
    if stage is Stage.HEALTHY and cluster.has_recent_checkpoint:
        return "The fsync completed, so pmxcfs empties its log."
    if stage is Stage.STALLED and cluster.filesystem is FileSystem.ZFS:
        return "pmxcfs keeps working until its log is full."
    if stage is Stage.STALLED and cluster.model is HostModel.MEASURED:
        return "Nothing is blocked yet, because writes go to RAM."
    if stage is Stage.OVERDUE and cluster.chain.is_pmxcfs_disconnected:
        return _SENTENCE_BY_STAGE[Stage.DISCONNECTED]
    if stage is Stage.OVERDUE and not cluster.chain.is_pmxcfs_blocked:
        return "The watchdog counts down until C renews its lock."
    return _SENTENCE_BY_STAGE[stage]


def _introduce(cluster: StallCluster) -> str:
    if cluster.model is HostModel.ARTICLE:
        return "This cluster behaves as popular articles claim."
    return "This cluster behaves as lab nodes did in tests."


def _has_timed_out_before_reset(cluster: StallCluster) -> bool:
    states_in_order = list(cluster.list_dominoes())
    states_before_reset = states_in_order[: states_in_order.index(State.FENCED)]
    return State.TOKEN_TIMEOUT in states_before_reset


def _describe_reset_order(cluster: StallCluster) -> str:
    if _has_timed_out_before_reset(cluster):
        return "The token timed out first. C was reset later."
    return "C was reset first. The token timed out later."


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
    measured = run.clusters[-1]
    has_watchdog_bar = run.has_ha and bool(measured.chain.watchdog or measured.rescue)
    if run.filesystem is FileSystem.ZFS and not has_watchdog_bar:
        return _LOG_NOTE
    if has_watchdog_bar or any(cluster.chain.watchdog for cluster in run.clusters):
        return _HA_NOTE
    if not run.has_ha:
        return _NO_HA_NOTE
    return _COMPONENTS_NOTE


def _has_expired_during_stall(cluster: StallCluster) -> bool:
    expired_ns = cluster.list_dominoes()[State.WATCHDOG_EXPIRED].start_ns
    return any(stall.start_ns <= expired_ns < (stall.end_ns or cluster.now_ns) for stall in cluster.list_stalls())


def _give_verdict(run: StallRun) -> str:
    article = run.get_cluster(HostModel.ARTICLE)
    measured = run.get_cluster(HostModel.MEASURED)
    if run.is_rescued:
        return _REMOVAL_VERDICT if State.REMOVED in article.list_dominoes() else _RESCUE_VERDICT
    if not run.has_ha:
        return _NO_HA_VERDICT
    if not measured.chain.is_fenced:
        return _EXPIRED_VERDICT if _has_expired_during_stall(article) else _REJOIN_VERDICT
    return _RESET_VERDICT if _has_timed_out_before_reset(measured) else _WATCHDOG_VERDICT


def describe_run(run: StallRun) -> str:
    """Return the status sentences of all clusters, for screen readers."""
    return " ".join(f"{format_title(cluster)}: {describe_cluster(run, cluster)}" for cluster in run.clusters)

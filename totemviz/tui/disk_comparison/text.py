"""The labels and sentences of the disk comparison."""

from __future__ import annotations

from totemviz.narration.formatting import format_duration
from totemviz.session.disk_comparison import (
    LOOP_DURATION_NS,
    TRIAL_DURATION_NS,
    WRITE_BYTES,
    WRITE_COUNT,
    DiskComparison,
    DiskTrial,
    TrialOutcome,
    TrialResult,
    Verdict,
)
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, find_similar_profile
from totemviz.units import SECOND

ADVICE = (
    "Slow fsyncs alone don't break a real cluster. A saturated disk can block /etc/pve and delay new memberships. "
    "A hung disk can get a node fenced."
)

NOTES = (
    f"Each result comes from one simulation of a three-node HA cluster (up to {TRIAL_DURATION_NS // SECOND} s, "
    f"with {WRITE_COUNT} writes of {WRITE_BYTES // 1024} KiB). Results might vary between runs. "
    "The model ignores flash wear. PLP means power-loss protection."
)

BENCHMARK_HEADINGS = {
    False: (
        "Idle disk",
        f"Each dot is one fsync (a flush to disk) in a {LOOP_DURATION_NS // SECOND} s loop, as in pveperf.",
        "Each dot is one fsync, as in pveperf.",
        "Each dot is one fsync.",
    ),
    True: (
        "During a backup",
        "Each dot is one fsync (a flush to disk) while a backup saturates the disk.",
        "Each dot is one fsync while a backup saturates the disk.",
        "Each dot is one fsync.",
    ),
}
"""The heading of the plots without and with a backup, followed by explanations from the longest to the shortest."""

MODEL_HEADINGS = {
    HostModel.MEASURED: (
        "Measured model",
        "How long a write to /etc/pve takes, and how the cluster is affected, in a model of real nodes.",
        "Slowest write (modeled on real nodes).",
        "Slowest write (simulated)",
    ),
    HostModel.ARTICLE: (
        "Article model",
        "The same test, assuming that the cluster waits for every fsync, as some articles claim.",
        "Assumes that the cluster waits for every fsync.",
        "Assumes fsync blocks token",
    ),
}
"""The name of each host model, followed by its explanations from the longest to the shortest."""

VERDICT_LABELS = {
    Verdict.GOOD: ("✓ good",),
    Verdict.USABLE: ("~ usable",),
    Verdict.UNFIT: ("✗ not good enough", "✗ avoid"),
}
"""The labels of each verdict, from the longest to the shortest."""

_VERDICT_CLAUSES = {
    Verdict.GOOD: "good enough as a system disk",
    Verdict.USABLE: "usable as a system disk if backups don't read from it or write to it",
    Verdict.UNFIT: "not good enough as a system disk",
}

OUTCOME_LABELS = {
    TrialOutcome.HEALTHY: ("✓ healthy", "healthy"),
    TrialOutcome.SLOW_WRITES: ("writes stall", "stalls"),
    TrialOutcome.TOKEN_TIMEOUT: ("token timeout", "timeout"),
    TrialOutcome.WATCHDOG_WARNING: ("almost fenced", "at risk"),
    TrialOutcome.NODE_REMOVED: ("node removed", "removed"),
    TrialOutcome.NODE_FENCED: ("node fenced", "fenced"),
}
"""The labels of each outcome, from the longest to the shortest."""

_OUTCOME_CLAUSES = {
    TrialOutcome.TOKEN_TIMEOUT: "the token times out",
    TrialOutcome.WATCHDOG_WARNING: "the node is almost fenced",
    TrialOutcome.NODE_REMOVED: "the node is removed from the membership",
    TrialOutcome.NODE_FENCED: "a node is fenced",
}


def format_rate(fsyncs_per_second: float) -> str:
    """Format a rate without its unit, as in `1,250`, `4.5` (below 10), or `0.25` (below 1)."""
    return f"{fsyncs_per_second:,.{0 if fsyncs_per_second >= 9.95 else 1 if fsyncs_per_second >= 0.995 else 2}f}"


def describe_progress(comparison: DiskComparison) -> str:
    """Return a label that says that the figures are simulated and, until all runs have finished, how many have."""
    total, unfinished = len(comparison.list_trials()), comparison.count_unfinished_trials()
    return f"Simulating: {total - unfinished} of {total} done" if unfinished else "All figures are simulated"


def judge_selection(comparison: DiskComparison) -> tuple[str, str]:
    """Return a sentence that says whether the selected disk is good enough as a system disk, and the reasons.

    Until the deciding trial has finished, the sentences say that the test is running.
    """
    profile = comparison.selected
    result = comparison.results.get(comparison.get_verdict_trial(profile))
    if result is None:
        return f"{profile.title}: testing…", "The simulator is running a backup on a cluster node that has this disk."
    reasons = [f"During a backup, {_describe_result(result)}."]
    if (idle := comparison.results.get(DiskTrial(profile.name, HostModel.MEASURED, backup=False))) is not None:
        reasons.append(f"When idle, {_describe_result(idle)}.")
    if profile.name not in DISK_PROFILES:
        similar = find_similar_profile(profile.fsync_per_second)
        reasons.append(
            f"This assumes that the disk writes {similar.transfer_mb_per_second:,} MB/s, "
            f"like the closest disk type ({similar.short_title})."
        )
    return f"{profile.title}: {_VERDICT_CLAUSES[result.verdict]}.", " ".join(reasons)


def _describe_result(result: TrialResult) -> str:
    if result.slowest_write_ns is None:
        writes = "no write to /etc/pve completes"
    elif result.failed_writes:
        writes = f"{result.failed_writes} of {WRITE_COUNT} writes to /etc/pve fail"
    elif result.outcome is TrialOutcome.HEALTHY:
        writes = f"writes take up to {format_duration(result.slowest_write_ns)}"
    else:
        writes = f"/etc/pve is blocked for {format_duration(result.slowest_write_ns)}"
    if result.fenced_nodes > 1:
        return f"{writes}, and {result.fenced_nodes} nodes are fenced"
    return f"{writes}, and {_OUTCOME_CLAUSES[result.outcome]}" if result.outcome in _OUTCOME_CLAUSES else writes

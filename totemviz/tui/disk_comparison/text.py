"""The labels and sentences of the disk comparison."""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.narration.formatting import format_duration
from totemviz.session.disk_comparison import (
    BACKUP_RUN_COUNT,
    LOOP_DURATION_NS,
    WRITE_BYTES,
    WRITE_COUNT,
    DiskComparison,
    DiskTrial,
    TrialOutcome,
    TrialResult,
    Verdict,
    find_worst_result,
)
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import (
    DISK_PROFILES,
    HIGH_FSYNCS_PER_SECOND,
    LOW_FSYNCS_PER_SECOND,
)
from totemviz.units import SECOND

ADVICE = (
    "Slow fsyncs alone don't break a real cluster. A saturated disk can block /etc/pve and delay new memberships. "
    "A hung disk can get a node fenced."
)

NOTES = (
    f"Each run simulates a three-node HA cluster with {WRITE_COUNT} writes of {WRITE_BYTES // 1024} KiB. "
    f"A verdict is based on the worst of {BACKUP_RUN_COUNT} runs in the measured model. "
    "The model ignores flash wear. PLP means power-loss protection."
)

SKIPPED_FLUSHES_WARNING = (
    "Only a fast NVMe SSD or a protected cache reaches this rate. On any other disk, flushes are being skipped, so a "
    "power failure can lose or damage data."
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
        f"How long /etc/pve is blocked during a backup, in {BACKUP_RUN_COUNT} runs. The token doesn't wait for pmxcfs.",
        f"How long a backup blocks /etc/pve, in {BACKUP_RUN_COUNT} runs.",
        "Time that /etc/pve is blocked",
        "/etc/pve blocked",
    ),
    HostModel.ARTICLE: (
        "Article model",
        "The same runs if the token waited for every fsync, as some articles claim. On real nodes, it doesn't.",
        "If the token waited for fsync. On real nodes, it doesn't.",
        "Not how real nodes behave",
    ),
}
"""The name of each host model, followed by its explanations from the longest to the shortest."""

VERDICT_LABELS = {
    Verdict.GOOD: ("✓ good",),
    Verdict.USABLE: ("~ usable",),
    Verdict.WEAK: ("! low fsync rate", "! low rate", "low rate"),
    Verdict.UNFIT: ("✗ not good enough", "✗ avoid"),
}
"""The labels of each verdict, from the longest to the shortest. `WEAK` names its reason, which the bars don't show."""

_VERDICT_CLAUSES = {
    Verdict.GOOD: "good enough as a system disk",
    Verdict.USABLE: "usable as a system disk if backups don't read from it or write to it",
    Verdict.WEAK: f"a poor system disk, because fewer than {LOW_FSYNCS_PER_SECOND} fsyncs/s is a warning sign",
    Verdict.UNFIT: "not good enough as a system disk",
}

OUTCOME_LABELS = {
    TrialOutcome.HEALTHY: ("✓ healthy", "healthy"),
    TrialOutcome.SLOW_WRITES: ("slow writes", "slow"),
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

    Until the deciding trials have finished, the sentences say that the test is running.
    """
    profile, verdict = comparison.selected, comparison.get_verdict(comparison.selected)
    is_custom = profile.name not in DISK_PROFILES
    figures = f"{comparison.entered_rate} fsyncs/s, assuming {profile.transfer_mb_per_second:,} MB/s"
    title = f"Your disk ({figures})" if is_custom else profile.title
    reasons = [SKIPPED_FLUSHES_WARNING] if is_custom and profile.fsync_per_second > HIGH_FSYNCS_PER_SECOND else []
    if verdict is None or not comparison.is_verdict_final(profile):
        return f"{title}: testing…", " ".join(reasons) or "The simulator is running backups on a node with this disk."
    condition = " if it really flushes its cache" if reasons else ""
    results = comparison.get_backup_results(profile, HostModel.MEASURED)
    model = "" if comparison.host_model is HostModel.MEASURED else " in the measured model"
    reasons.append(f"During a backup{model}, {_describe_results(results)}.")
    if (idle := comparison.results.get(DiskTrial(profile.name, HostModel.MEASURED, backup=False))) is not None:
        reasons.append(f"When idle, {_describe_results([idle])}. Most writes need no fsync.")
    if is_custom:
        reasons.append(
            "pveperf doesn't measure the write speed, which matters most here, so the result is only an estimate."
        )
    return f"{title}: {_VERDICT_CLAUSES[verdict]}{condition}.", " ".join(reasons)


def _describe_results(results: Sequence[TrialResult]) -> str:
    worst = find_worst_result(results)
    if worst.outcome is TrialOutcome.HEALTHY:
        return f"writes to /etc/pve take up to {format_duration(worst.blocked_ns)}"
    limit = f"more than {CLIENT_TIMEOUT_S} s" if worst.is_over_limit else f"up to {format_duration(worst.blocked_ns)}"
    blocked = f"/etc/pve is blocked for {limit}"
    if worst.outcome not in _OUTCOME_CLAUSES:
        return blocked
    count = sum(result.outcome is worst.outcome for result in results)
    runs = f" in {count} of {len(results)} runs" if len(results) > 1 else ""
    return f"{blocked}, and {_OUTCOME_CLAUSES[worst.outcome]}{runs}"

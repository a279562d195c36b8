"""The labels and sentences of the disk comparison."""

from __future__ import annotations

from totemviz.analysis.history.ha_tracker import UPDATE_INTERVAL_NS
from totemviz.narration.formatting import format_duration
from totemviz.session.disk_comparison import (
    LOOP_DURATION_NS,
    TRIAL_DURATION_NS,
    WRITE_BYTES,
    WRITE_COUNT,
    DiskComparison,
    TrialOutcome,
    TrialResult,
)
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, find_similar_profile
from totemviz.units import SECOND

HEADLINE = (
    "On a real node, a slow disk doesn't delay the token. A saturated disk can block /etc/pve and delay new "
    "memberships. A hung disk can get a node fenced."
)

NOTES = {
    "PLP": "Power-loss protection, which enterprise SSDs have.",
    "dots": f"Each dot is one fsync in a {LOOP_DURATION_NS // SECOND} s loop, as in pveperf.",
    "write": f"The median of {WRITE_COUNT} writes of {WRITE_BYTES // 1024} KiB to /etc/pve on the node with this disk.",
    "cluster": (
        f"The worst event in one run of three HA nodes, for up to {TRIAL_DURATION_NS // SECOND} s. "
        "Other runs can end differently."
    ),
    "Simulated": "All figures come from a model, which ignores flash wear.",
}
"""The explanations below the table, by the label that they explain."""

MODEL_HEADINGS = {
    HostModel.MEASURED: (
        "Measured model",
        "As on real nodes, a write to /etc/pve rarely waits for an fsync, and the token never does.",
        "As on real nodes, a write rarely waits for an fsync.",
        "This matches real nodes.",
    ),
    HostModel.ARTICLE: (
        "Article model",
        "As popular articles claim, every write to /etc/pve waits for an fsync, and so does the token.",
        "As articles claim, writes and the token wait for every fsync.",
        "The token waits for fsync.",
    ),
}
"""The name of each host model, followed by its explanations from the longest to the shortest."""

OUTCOME_LABELS = {
    TrialOutcome.HEALTHY: ("✓ healthy", "healthy"),
    TrialOutcome.SLOW_WRITES: ("writes stall", "stalls"),
    TrialOutcome.TOKEN_TIMEOUT: ("token timeout", "timeout"),
    TrialOutcome.WATCHDOG_WARNING: ("watchdog warning", "near fencing", "at risk"),
    TrialOutcome.NODE_REMOVED: ("node removed", "removed"),
    TrialOutcome.NODE_FENCED: ("node fenced", "fenced"),
}
"""The labels of each outcome, from the longest to the shortest."""

_OUTCOME_CLAUSES = {
    TrialOutcome.HEALTHY: "the cluster stays healthy",
    TrialOutcome.SLOW_WRITES: "the membership holds",
    TrialOutcome.TOKEN_TIMEOUT: "the token times out",
    TrialOutcome.WATCHDOG_WARNING: "the watchdog comes within 10 s of expiring",
    TrialOutcome.NODE_REMOVED: "the node is removed from the membership",
    TrialOutcome.NODE_FENCED: "a node is fenced",
}


def format_rate(fsyncs_per_second: float) -> str:
    """Format a rate without its unit, as in `1,250`, `4.5` (below 10), or `0.25` (below 1)."""
    return f"{fsyncs_per_second:,.{0 if fsyncs_per_second >= 9.95 else 1 if fsyncs_per_second >= 0.995 else 2}f}"


def judge_selection(comparison: DiskComparison) -> tuple[str, bool]:
    """Return a sentence that says whether the selected disk is good enough as a system disk, and True if it isn't.

    The simulated backup on that disk decides. Until it has finished, the sentence says that the test is running, with
    False. If the table shows the idle disk, a warning also says how to see the backup.
    """
    result = comparison.results.get(comparison.get_verdict_trial(comparison.selected))
    if result is None:
        return "Testing whether this disk is good enough as a system disk…", False
    if result.slowest_write_ns is None or result.failed_writes:
        verdict, is_warning = "not good enough as a system disk: during a backup, writes to /etc/pve fail.", True
    else:
        delay = format_duration(result.slowest_write_ns)
        if result.outcome > TrialOutcome.SLOW_WRITES or result.slowest_write_ns >= UPDATE_INTERVAL_NS:
            verdict, is_warning = f"not good enough as a system disk: a backup blocks /etc/pve for {delay}.", True
        elif result.outcome is TrialOutcome.SLOW_WRITES:
            verdict, is_warning = f"usable as a system disk, but a backup blocks /etc/pve for {delay}.", False
        else:
            return f"Good enough as a system disk: during a backup, a write takes at most {delay}.", False
    shown = comparison.results.get(comparison.get_trial(comparison.selected, HostModel.MEASURED))
    if is_warning and shown is not None and shown.outcome is TrialOutcome.HEALTHY:
        verdict = f"healthy while idle, but {verdict}"
    return f"{verdict[0].upper()}{verdict[1:]}{'' if comparison.backup else ' Press b to see it.'}", is_warning


def describe_selected_disk(comparison: DiskComparison) -> tuple[str, str]:
    """Return the (heading, text) of the caption for the selected disk.

    The heading names the disk and says whether a backup is running. The text summarizes the simulated cluster runs on
    that disk that have finished so far.
    """
    profile, sentences = comparison.selected, []
    for host_model in MODEL_HEADINGS:
        if (result := comparison.results.get(comparison.get_trial(profile, host_model))) is None:
            sentences.append(f"Simulating the {host_model} model…")
            break
        sentences.append(f"In the {host_model} model, {_describe_result(result)}.")
    if profile.name not in DISK_PROFILES:
        similar = find_similar_profile(profile.fsync_per_second)
        sentences.append(f"The model assumes a throughput of {similar.transfer_mb_per_second} MB/s.")
    return f"{profile.title}, {'during a backup' if comparison.backup else 'idle'}.", " ".join(sentences)


def _describe_result(result: TrialResult) -> str:
    if result.slowest_write_ns is None:
        writes = "no write completes"
    elif result.failed_writes:
        writes = f"only {WRITE_COUNT - result.failed_writes} of {WRITE_COUNT} writes succeed"
    else:
        writes = f"the slowest write takes {format_duration(result.slowest_write_ns)}"
    cluster = f"{result.fenced_nodes} nodes are fenced" if result.fenced_nodes > 1 else _OUTCOME_CLAUSES[result.outcome]
    return f"{writes}, and {cluster}"

"""Exports simulated runs as logs, and compares the findings and the views that are read back with the truth.

Each run is read from all logs, from the logs of single nodes, and from all logs but those of the first faulty node.
Each of these sets is also read as each kind of excerpt. To try other runs, use
`python -m tests.replay.read_back_causes FIRST N`.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Collection, Iterator

from tests.replay.exported_runs import (
    CUT,
    DEAD,
    DETECTION_S,
    EXCERPTS,
    GUEST_DOWN,
    ISOLATED,
    LOCK_S,
    NO_QUORUM,
    NOT_WRITABLE,
    OFF,
    OUTSIDE_GROUP,
    PAUSED,
    SILENT,
    STOPPED,
    TOLERANCE_S,
    ExportedRun,
    TrueStep,
    choose_options,
    export_run,
)
from tests.replay.read_back_report import find_false_sentences
from tests.replay.read_back_views import find_false_statements
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.diagnosis.incident import Finding
from totemviz.replay.logs import LogError
from totemviz.replay.logs.guest_outage_types import GuestOutage
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.session.input_loading import Inputs
from totemviz.state.facts import Status
from totemviz.trace.events import might_be_older
from totemviz.units import SECOND

Claim = tuple[str, float, float]
"""Conditions of which one must hold for each named node, and how many seconds before and after the claimed time."""
FINDING_CLAIMS: dict[str, Claim] = {
    "node_vanished": ("is removed", 0, 2 * DETECTION_S),  # Its time is that of the token loss before the removal.
    "node_vanished.reason_unknown": ("is removed, leaves", 0, 2 * DETECTION_S),
    "node_vanished.crashed": (DEAD, 0, LOCK_S),
    "node_left_in_order": (f"{STOPPED}, leaves, host shutting_down", DETECTION_S, 2 * DETECTION_S),
    "node_crashed": (OFF, 0, 0),
    "node_fenced": (f"{NOT_WRITABLE}, watchdog counting_down, watchdog expired, watchdog_expired", DETECTION_S, 10),
    "node_fenced.undated": (NOT_WRITABLE, LOCK_S, 0),
    "node_unreachable": (f"{SILENT}, {STOPPED}, {ISOLATED}", DETECTION_S, 10),  # Or peers that are lost soon after.
    "split": (f"{CUT}, is removed", DETECTION_S, 0),
    "split.lost_all_peers": ("loses peers", 0, DETECTION_S),
    "split.smaller": (CUT, DETECTION_S, 0),
    "split.majority_continued": (CUT, DETECTION_S, 0),
    "process_not_scheduled": (PAUSED, 0, 0),
    "corosync_gave_up": (f"dies, {DEAD}", 0, 0),
    "corosync_gave_up.new_process": (f"dies, starts, {DEAD}", 0, 0),
    "corosync_gave_up.all_new_processes": (f"dies, starts, {DEAD}", 0, 0),
    "fenced_by_watchdog": ("node_fenced", 0, 0),
    "fenced_by_watchdog.daemon_exited": ("watchdog_expired", 0, 0),
    "fenced_by_watchdog.clock_jumped": ("clock jumps", LOCK_S, 0),
    "quorum_lost": (NO_QUORUM, 0, 0),
    "quorum_twice": ("quorum quorate", 0, 0),
    "token_lost": ("times out, token_timeout", 0, 0),
    "packet_loss": (CUT, DETECTION_S, 0),
    "link_flapping": ("has a failed link", DETECTION_S, 0),
    "link_down": ("has a failed link", DETECTION_S, 0),
    "links_interrupted": (f"{CUT}, {PAUSED}", DETECTION_S, 0),
    "disk_fault": ("disk disk_fails, disk disk_full, disk disk_hung, disk disk_stalled", DETECTION_S, 0),
    "majority_overwritten": ("overwrites", 0, 0),
    "pmxcfs_stopped": ("pmxcfs stopped", 0, 0),
    "pmxcfs_missing": ("pmxcfs killed, pmxcfs crashed, pmxcfs stopped", 0, 0),
    "pmxcfs_missing.left_group": (OUTSIDE_GROUP, 0, 0),
}
"""The claim of each kind of finding, or of one of its cases."""
_LINK_KINDS = ("node_unreachable", "link_down", "link_flapping", "links_interrupted")
"""The findings that are true if either end of the link has the fault."""
CARD_CLAIMS: dict[str, Claim] = {
    "node_silent": (f"{SILENT}, {STOPPED}", 0, 0),
    "node_missed": (NOT_WRITABLE, DETECTION_S, 0),
    "node_isolated": (ISOLATED, 0, 0),
    "node_stalled": (PAUSED, 0, 0),
    "corosync_exited": ("dies", 0, 0),
    "corosync_restarted": ("starts", 0, 0),
    "powered_off": (OFF, 0, 0),
    "booted": ("node_booted", LOCK_S, 0),
    "fenced": ("node_fenced", 0, 0),
    "watchdog_expired": ("watchdog_expired", 0, 0),
    "removed": ("is removed, leaves, loses peers", 0, 0),  # Only the card `left` says how it happened.
    "left": ("leaves", 0, 0),
    "partition_split": ("loses peers, is removed", DETECTION_S, 0),
    "pmxcfs_rejoined": ("pmxcfs is outside its group: False", 0, 0),
    "finding:pmxcfs_restarted": ("pmxcfs stopped", 0, 0),
    "rejoined": ("joins", 0, 0),
    "quorum_lost": (NO_QUORUM, 0, 0),
    "quorum_regained": ("quorum quorate", 0, 0),
    **{f"finding:{kind}": claim for kind, claim in FINDING_CLAIMS.items() if kind not in _LINK_KINDS},
    "finding:quorum_lost": (NO_QUORUM, 0, 0),
}
GUEST_CLAIMS: dict[str, Claim] = {
    "guest_restarted": ("starts on {node}", 0, 0),
    "guest_crashed": ("stops: crashed", 0, 0),
}
_ONSETS = ("node_silent", "node_isolated", "node_stalled", "corosync_exited", "powered_off")
_RECOVERIES = ("rejoined", "quorum_regained", "booted", "guest_restarted")


def find_false_claims(run: ExportedRun, nodes: Collection[int]) -> list[str]:
    """Return a description of each claim about the logs of some nodes that the run contradicts."""
    try:
        inputs = run.open_logs(nodes)
    except LogError:  # An excerpt can lack any relevant line.
        return []
    run = run._replace(lines=[line for line in run.lines if int(line.node.removeprefix("pve")) in nodes])
    history = History(inputs.timeline)
    history.update()
    offset_s = _to_run_time_s(run, inputs.timeline[0].body.epoch_ns)
    return [
        *(text for finding in inputs.diagnosis.events for text in _check_finding(run, inputs, finding)),
        *(text for outage in find_guest_outages(inputs.diagnosis.history) for text in _check_outage(run, outage)),
        *_check_guest_lanes(run, history, offset_s),
        *(text for step in history.steps for text in _check_card(run, history, step, offset_s)),
        *find_false_sentences(run, inputs.diagnosis),
        *find_false_statements(run, history, offset_s),
    ]


def _to_run_time_s(run: ExportedRun, local_ns: int) -> float:
    return local_ns / SECOND - run.epoch_s


def _is_true(run: ExportedRun, claim: Claim, node: int | str, since_s: float, until_s: float) -> bool:
    conditions, before_s, after_s = claim
    return run.holds(node, conditions, since_s - before_s - TOLERANCE_S, until_s + after_s + TOLERANCE_S)


def _check_finding(run: ExportedRun, inputs: Inputs, finding: Finding) -> Iterator[str]:
    name = f"{finding.kind}.{finding.case}"
    claim = FINDING_CLAIMS.get(name) or FINDING_CLAIMS.get(finding.kind)
    if claim is None or inputs.diagnosis.graph.find_superseding(finding) is not None:
        return
    if "might_be_reachable" in finding.values:  # The nodes only "split off."
        claim = "is removed, loses peers", 0, 2 * DETECTION_S
    time_s = _to_run_time_s(run, finding.began_ns)
    since_s = _to_run_time_s(run, finding.time_ns) if finding.might_be_earlier else time_s  # From the previous line.
    for node in (int(node.removeprefix("pve")) for node in finding.nodes):
        ends = run.nodes if finding.kind == "links_interrupted" else (node,)  # It names both ends of each link.
        ends = (*ends, int(finding.writer.removeprefix("pve"))) if finding.kind in _LINK_KINDS else ends
        if not any(_is_true(run, claim, end, since_s, time_s) for end in ends):
            yield f"finding {name}: node {node} at {time_s:.0f} s"


def _check_outage(run: ExportedRun, outage: GuestOutage) -> Iterator[str]:
    """After an uncertain start, the guest "might be down." `read_back_report` checks the stated downtimes."""
    since_s = _to_run_time_s(run, outage.since_ns)
    claim = ("stops, guest frozen_with_node", 0, 0) if outage.is_start_certain else (f"stops, {GUEST_DOWN}", 0, LOCK_S)
    if not _is_true(run, claim, outage.guest, since_s, since_s):
        yield f"outage {outage.cause.name}: {outage.guest} at {since_s:.0f} s"


def _check_guest_lanes(run: ExportedRun, history: History, offset_s: float) -> Iterator[str]:
    """A crash is noticed only in the next round of the LRM, and a start is logged when it is complete."""
    for change in history.data.facts.changes:
        time_s, claim = change.time_ns / SECOND + offset_s, (GUEST_DOWN, 0, 12)
        is_down = change.fact.status in (Status.DOWN, Status.AWAITING_FENCING)
        if is_down and not _is_true(run, claim, change.key.owner, time_s, time_s):
            yield f"lane {change.fact.status}: {change.key.owner} at {time_s:.0f} s"


def _find_latest_start_s(run: ExportedRun, guest: str, time_s: float) -> float:
    """Return when a guest last started, or 0. A start at about `time_s` doesn't count, because it reveals the crash."""
    starts_s = (start_s for start_s, _ in run.periods.get((guest, "starts on a node"), ()))
    return max((start_s for start_s in starts_s if start_s < time_s - TOLERANCE_S), default=0)


def _check_card(run: ExportedRun, history: History, step: IncidentStep, offset_s: float) -> Iterator[str]:
    time_s = step.time_ns / SECOND + offset_s
    ids = {node: int(match[0]) for node, name in history.data.names.items() if (match := re.search(r"\d+", name))}
    nodes = {ids[node] for node in step.nodes}
    for node in nodes if step.kind in CARD_CLAIMS else ():
        claim = CARD_CLAIMS[step.kind]
        if step.kind == "corosync_restarted" and history.timeline[step.event_id].inferred:  # It "has restarted."
            claim = "starts", time_s, 0
        if not _is_true(run, claim, node, time_s, time_s + step.spread_ns / SECOND):
            yield f"card {step.kind.removeprefix('finding:')}: node {node} at {time_s:.0f} s"
    is_assignment = step.kind == "guest_restarted" and history.timeline[step.event_id].inferred
    for guest in step.guests if step.kind in GUEST_CLAIMS and not is_assignment else ():
        conditions, before_s, after_s = GUEST_CLAIMS[step.kind]
        if might_be_older(history.timeline[step.event_id].body):  # The card says "by."
            before_s = time_s - _find_latest_start_s(run, guest, time_s)
        claim = ", ".join(conditions.format(node=node) for node in nodes or [0]), before_s, after_s
        if not _is_true(run, claim, guest, time_s, time_s + step.spread_ns / SECOND):
            yield f"card {step.kind}: {guest} at {time_s:.0f} s"
    effects = _match_true_steps(run, step.kind, nodes, time_s)
    for cause in step.causes:
        cause_s = cause.time_ns / SECOND + offset_s
        if cause.kind == "token_timeout" and step.kind in ("removed", "split") and _is_one_change(run, cause_s, time_s):
            continue
        is_sufficient = _DIRECT_CAUSES.get((cause.kind, step.kind))
        if is_sufficient and any(is_sufficient(run, ids[node], cause_s, time_s) for node in cause.nodes):
            continue
        causes = [
            true_step
            for at_s in (cause_s, *(ns / SECOND + offset_s for ns in cause.repeats_ns if ns <= step.time_ns))
            for true_step in _match_true_steps(run, cause.kind, {ids[node] for node in cause.nodes}, at_s)
        ]
        is_back = any(run.holds(ids[node], "joins", cause_s, time_s - TOLERANCE_S) for node in cause.nodes)
        if step.kind == "quorum_lost" and cause.kind in ("removed", "left") and not is_back:
            continue  # The node's vote is still missing.
        is_armed = any(run.holds(ids[node], "watchdog armed", cause_s + 1, time_s - 1) for node in cause.nodes)
        if (cause.kind, step.kind) == ("lock_lost", "watchdog_warned") and not is_armed:
            continue  # The watchdog hasn't been updated since.
        if (cause.kind, step.kind) == ("booted", "rejoined") and {*cause.nodes} & {*step.nodes}:
            continue  # The boot was necessary, even if the node then had to wait for a peer.
        is_backward = cause.kind in _RECOVERIES and step.is_problem
        if is_backward or (effects and causes and not _get_origins(effects) & _get_origins(causes)):
            yield f"arrow {cause.kind} to {step.kind.removeprefix('finding:')}: from {cause_s:.0f} s to {time_s:.0f} s"


def _is_one_change(run: ExportedRun, timeout_s: float, formed_s: float) -> bool:
    """Return whether a token timed out at one time, and a node formed its next membership only at the other time."""
    return any(run.holds(node, "times out", timeout_s - 1, timeout_s + 1) for node in run.nodes) and any(
        run.holds(node, "installs", formed_s - 1, formed_s + 1)
        and not run.holds(node, "installs", timeout_s + 1, formed_s - 1)
        for node in run.nodes
    )


def _times_out_on_resume(run: ExportedRun, node: int, paused_s: float, timeout_s: float) -> bool:
    """Return whether a node's own token timed out at the end of its pause.

    The simulation adds that timeout to the card for the earlier ones of the other nodes, which can have another cause.
    """
    pauses = (period for name in PAUSED.split(", ") for period in run.periods.get((node, name), ()))
    return any(
        max(abs(start_s - paused_s), abs(end_s - timeout_s)) <= TOLERANCE_S
        and run.holds(node, "times out", end_s, end_s + 0.1)
        for start_s, end_s in pauses
    )


def _was_last_master(run: ExportedRun, node: int, removed_s: float, replaced_s: float) -> bool:
    """Return whether a node was the HA master at its removal, and no node became the master until a later time.

    The simulation names the event that delayed the takeover instead, if there is one.
    """
    starts_s = (start_s for each in run.nodes for start_s, _ in run.periods.get((each, "CRM: master"), ()))
    is_vacant = not any(removed_s < start_s < replaced_s - TOLERANCE_S for start_s in starts_s)
    return is_vacant and run.holds(node, "CRM: master", removed_s - DETECTION_S, removed_s)


_DIRECT_CAUSES = {
    ("node_stalled", "token_timeout"): _times_out_on_resume,
    ("removed", "master_changed"): _was_last_master,
}
"""The checks for arrows that can be true although the simulation's own cards name another cause."""


def _match_true_steps(run: ExportedRun, kind: str, nodes: set[int], time_s: float) -> list[TrueStep]:
    """Return the cards of the simulation that a card stands for. The start of a failure stands for its removal."""
    kinds, after_s = ((kind, "removed", "split"), DETECTION_S) if kind in _ONSETS else ((kind,), TOLERANCE_S)
    return [
        step
        for step in run.steps
        if step.kind in kinds and step.origins and (nodes & step.nodes or not nodes or not step.nodes)
        if step.period_s[0] - after_s <= time_s <= step.period_s[1] + TOLERANCE_S
    ]


def _get_origins(steps: list[TrueStep]) -> frozenset[float]:
    return frozenset().union(*(step.origins for step in steps))


def list_subsets(run: ExportedRun) -> list[tuple[int, ...]]:
    """Return the sets of nodes whose logs are opened together."""
    faulty = [int(node) for node in re.findall(r"nodes?=(\d+)", " ".join(run.options.fault))] or [1]
    healthy = [node for node in run.nodes if node not in faulty]
    others = [node for node in run.nodes if node != faulty[0]]
    subsets = [run.nodes, faulty[:1], healthy[:1], others]
    if any("skew_clock" in fault for fault in run.options.fault):
        subsets = subsets[:1]  # Only a majority of the logs can show the true time.
    return [*dict.fromkeys(tuple(nodes) for nodes in subsets if nodes)]


def iter_readings(run: ExportedRun) -> Iterator[tuple[str, ExportedRun, tuple[int, ...]]]:
    """Yield (kind of excerpt, run with only that excerpt, nodes) for each way in which a run is read."""
    for nodes in list_subsets(run):
        yield "whole logs", run, nodes
        for kind in () if any("skew_clock" in fault for fault in run.options.fault) else EXCERPTS:
            if (excerpt := run.cut(kind, nodes)).lines:
                yield kind, excerpt, nodes


def main(first_seed: int, count: int) -> int:
    """Print the false claims in `count` runs, and return 1 if there are any."""
    failures = total = 0
    for seed in range(first_seed, first_seed + count):
        run = export_run(choose_options(seed))
        for kind, excerpt, nodes in iter_readings(run):
            total += 1
            if claims := find_false_claims(excerpt, nodes):
                failures += 1
                print(f"Seed {seed}, {kind} of {nodes} of {len(run.nodes)} nodes: {', '.join(run.options.fault)}")
                print(*(f"  {claim}" for claim in claims), sep="\n")
    print(f"{failures} of {total} sets of logs have false claims.")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))

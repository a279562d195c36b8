"""Selection of the main failure in a diagnosis, with its causes, its effects, and the recoveries from them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.diagnosis.incident.diagnosis import Diagnosis, is_same_incident
from totemviz.diagnosis.incident.finding import Finding, FindingCategory
from totemviz.diagnosis.incident.rules.qdevice import has_qdevice
from totemviz.diagnosis.incident.rules.quorum import QUORUM_GAINED_MESSAGES
from totemviz.diagnosis.incident.rules.ring_instability import find_next_ring
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    SAME_MOMENT_S,
    get_failure_detection_s,
    get_membership_change_s,
)
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, TimeRelativeToEntry
from totemviz.replay.logs.node_ids_and_timeouts import assign_node_ids
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.units import SECOND

_NODE_LOSSES = ("node_vanished", "corosync_gave_up", "node_crashed")
_DEPARTURES = (*_NODE_LOSSES, "split", "node_left_in_order", "fenced_by_watchdog")
_ABSENCES = (*_DEPARTURES, "process_not_scheduled")
INTERRUPTIONS = ("token_lost", "node_unreachable")
"""The kinds of failure that don't imply the removal of a node."""
CAPTURED_SILENCES = ("answered_again", "heard_nothing", "held_token", "went_silent")
"""The cases in which a capture shows that a node stopped the token, whether or not the node was then removed."""
_CERTAIN_PARTITIONS = ("", "smaller", "majority_continued", "halves_running", "all_isolated")
_CASES_WITH_REJOIN = ("kept_running", "rejoined_immediately", "corosync_restart")


class IncidentChain(NamedTuple):
    """The main failure of an incident with its causes and effects, which the summary describes.

    Attributes:
        worst: The most severe failure. If nothing failed, this is the first fault that isn't harmless.
        cause: The first finding in the chain that led to the failure, followed by the others of its kind that
            contributed. It is empty if no cause is known.
        effects: The most severe failures of the incident, in groups of one kind each.
        is_explained: Whether the logs show why the failure happened.
    """

    worst: Finding
    cause: list[Finding]
    effects: list[list[Finding]]
    is_explained: bool

    @property
    def groups(self) -> list[list[Finding]]:
        """The cause, if there is one, and the effects, in time order. An effect without a time follows the cause."""

        def get_start_ns(group: list[Finding]) -> int:
            if self.cause and all(each.time_ns == NO_TIME for each in group):
                group = self.cause
            # A fault can be logged seconds late.
            return min(each.began_ns for each in group) - group[0].type.is_fault * REACTION_S * SECOND

        effects = sorted(self.effects, key=lambda group: "follows_loss" not in group[0].values)
        return sorted(filter(None, [self.cause, *effects]), key=get_start_ns)

    @property
    def first(self) -> Finding:
        """The finding with which the incident began."""
        return min(self.groups[0], key=lambda finding: finding.began_ns)


def build_incident_chain(diagnosis: Diagnosis) -> IncidentChain | None:
    """Return the worst failure in a diagnosis with its causes and effects, or None if nothing serious happened.

    Only past events count. Findings from command output, which describe the current state, are ignored.
    """
    graph, events = diagnosis.graph, [finding for finding in diagnosis.events if not finding.is_current]
    failures = [finding for finding in events if finding.type.category is FindingCategory.FAILURE]
    if not failures:
        harmful = (finding for finding in events if finding.type.is_fault and not finding.type.is_harmless_alone)
        roots = [finding for finding in harmful if not (diagnosis.verdict or graph.is_consequence(finding))]
        return IncidentChain(roots[0], [], _group_by_kind(roots), True) if roots else None
    failures = [finding for finding in failures if graph.find_superseding(finding) is None] or failures
    worst = min(failures, key=lambda finding: (finding.type.rank, finding.time_ns))
    steps = [step for step in graph.trace_causes(worst)[:-1] if not step.is_current]
    related = _select_related(diagnosis, worst, steps, failures)
    faults = [step for step in steps if step.type.category is FindingCategory.CAUSE]
    root = next((step for step in (*faults, *steps) if step in (*faults, *related)), None)
    # The same fault can hit several nodes at once, as when their switch fails.
    candidates = [cause for step in (*steps, worst) for cause in graph.find_causes(step)] if faults else related
    cause = (
        []
        if root is None
        else [
            root,
            *(
                other
                for other in dict.fromkeys(candidates)
                if other.kind == root.kind and other is not root and not other.is_current
            ),
        ]
    )
    others = [finding for finding in related if root is None or finding.kind != root.kind]
    effects = _select_effects(diagnosis, cause, others)
    is_explained = bool(faults) or worst.is_explained
    return IncidentChain(worst, cause, effects, is_explained)


def _select_related(
    diagnosis: Diagnosis, worst: Finding, steps: list[Finding], failures: list[Finding]
) -> list[Finding]:
    """Return the failures that belong to the same incident as the worst one. `steps` has the causes of that failure."""
    if worst.type.is_symptom and (end := _find_end_of_interruption(diagnosis, worst)):
        failures = [each for each in failures if each.kind not in INTERRUPTIONS or each.time_ns <= end.time_ns]
    return [
        finding
        for finding in failures
        if finding is worst
        or (finding in steps and finding.case == "sync_stalled")  # No other failure covers this symptom.
        or (is_same_incident(finding, worst) and (worst.type.is_symptom or not finding.type.is_symptom))
        # An earlier failure that was over when the worst one began has a sentence of its own.
        if finding.kind == worst.kind
        or finding.time_ns >= min(step.began_ns for step in (*steps, worst))
        or finding in steps
        or diagnosis.history.find_full_ring(finding.time_ns, worst.began_ns) is None
    ]


def _select_effects(diagnosis: Diagnosis, cause: list[Finding], failures: list[Finding]) -> list[list[Finding]]:
    """Return the two most severe kinds of failure, any loss of quorum or of another node, and separate faults."""
    groups = sorted(_group_by_kind(failures), key=lambda group: group[0].type.rank)
    resolve = diagnosis.history.resolve_names
    # A watchdog warning doesn't show that a node left. The case "removed" means that a long pause removed a node.
    shown = (each for each in chain(cause, *groups[:2]) if each.kind != "watchdog_warning")
    named = resolve(node for finding in shown for node in finding.nodes)
    lost = (each for each in chain(*groups[2:]) if each.kind in _NODE_LOSSES or each.case in ("removed", "held_token"))
    decisive = {diagnosis.graph.find_direct_cause(each) for each in failures if each.kind == "quorum_lost"}
    decisive |= {each for each in failures if each.kind in ("corosync_gave_up", "process_not_scheduled")}
    lost = (each for each in lost if each in decisive or not named & resolve(each.nodes))
    splits = (each for each in chain(*groups[2:]) if each.kind == "split")
    splits = (each for each in splits if each.case in _CERTAIN_PARTITIONS or each in decisive)
    separate = _group_by_kind([*lost, *(each for each in splits if not diagnosis.graph.find_causes(each))])
    separate += _group_by_kind(_find_earlier_qdevice_losses(diagnosis, chain(*groups[2:]), failures))
    kinds = {each.kind for each in cause}  # A second node can be fenced for a fault of its own.
    fencings = (each for each in failures if each.kind == "fenced_by_watchdog")
    roots = dict.fromkeys(diagnosis.graph.trace_causes(each)[0] for each in fencings)
    separate += _group_by_kind(
        each for each in roots if each.type.is_fault and not each.is_current and each.kind not in kinds
    )
    flaps = [each for each in diagnosis.events if each.kind == "link_flapping"]
    is_unsteady = not any(each.type.is_fault for each in cause) and _have_flapped_during(diagnosis, flaps, failures)
    if is_unsteady or any(each.kind in (*INTERRUPTIONS, "no_stable_ring") for each in failures):
        separate += _group_by_kind(flaps)  # Otherwise, several brief outages would seem to be one long outage.
    return [*groups[:2], *separate, *(group for group in groups[2:] if group[0].kind == "quorum_lost")]


def _find_earlier_qdevice_losses(
    diagnosis: Diagnosis, omitted: Iterable[Finding], failures: list[Finding]
) -> list[Finding]:
    """Return the losses of the QDevice that came well before a loss of quorum, which its vote might have prevented."""
    lost_ns = min((each.time_ns for each in failures if each.kind == "quorum_lost"), default=NO_TIME)
    losses = (each for each in omitted if each.kind == "qdevice_unreachable" and not diagnosis.graph.find_causes(each))
    return [each for each in losses if each.time_ns < lost_ns - REACTION_S * SECOND]


def _have_flapped_during(diagnosis: Diagnosis, flaps: list[Finding], failures: list[Finding]) -> bool:
    """Return whether a node's links failed again between a split or a removal and the next complete membership."""
    return any(
        not diagnosis.history.find_full_ring(loss.time_ns, line.time_ns)
        for flap in flaps
        for lines in [TimeIndexedList(flap.evidence)]
        for loss in failures
        if loss.kind in ("split", "node_vanished", "quorum_lost") and flap.writer == loss.writer
        if flap.time_ns < loss.time_ns and (line := lines.find_first_since(loss.time_ns + 1))
    )


def find_separate_failure(diagnosis: Diagnosis, incident: IncidentChain, reported: Sequence[Finding]) -> Finding | None:
    """Return the worst fencing or loss of a node in another incident, or else an unrelated fault, or None.

    For another stack, any failure counts, because the rest of such a report has only log lines.
    """
    graph, worst = diagnosis.graph, incident.worst
    failures = [each for each in diagnosis.filter_by_category(FindingCategory.FAILURE) if not each.is_current]
    covered = TimeIndexedList([*reported, *(each for each in failures if each.kind == worst.kind)])

    def is_serious(finding: Finding) -> bool:
        if diagnosis.is_other_stack or finding.kind in ("fenced_by_watchdog", "self_fenced", "node_fenced"):
            return True
        is_covered = covered.has_any_within(finding.time_ns, INCIDENT_S, INCIDENT_S)
        return finding.kind in (*_ABSENCES, "quorum_lost") and not (is_covered or graph.find_superseding(finding))

    separate = (each for each in failures if each.kind != worst.kind and not is_same_incident(each, worst))
    described = {finding.kind for group in incident.groups for finding in group}
    others = [*filter(is_serious, separate)] or [
        finding
        for finding in diagnosis.filter_by_category(FindingCategory.CAUSE)
        if finding.type.is_fault and not finding.is_current
        if "is_scattered" in finding.values or not finding.type.is_harmless_alone
        if finding.kind not in described and not graph.find_causes(finding)
    ]
    return min(others, key=lambda finding: (finding.type.rank, finding.time_ns), default=None)


def find_final_interruptions(diagnosis: Diagnosis, reported: Iterable[Finding]) -> list[Sequence[Finding]]:
    """Return the token timeouts, or else the link outages, after the recovery from the `reported` findings.

    The result is grouped by time.
    """
    if (last := max(reported, key=lambda finding: finding.time_ns, default=None)) is None:
        return []
    since_ns = last.evidence[-1].time_ns if last.kind == "no_stable_ring" else last.time_ns
    symptoms = (each for each in diagnosis.events if each.kind in INTERRUPTIONS and each.time_ns > since_ns)
    is_over = last.kind == "node_joined" or last.case == "rejoined_immediately"
    if last.case == "held_token":  # A ring can survive a pause.
        symptoms, is_over = (each for each in symptoms if not diagnosis.graph.find_superseding(each)), True
    later = [each for each in symptoms if is_over or diagnosis.history.find_full_ring(last.time_ns, each.time_ns)]
    return [*split_at_gaps([each for each in later if each.kind == "token_lost"] or later, SAME_MOMENT_S * SECOND)]


def _find_end_of_interruption(diagnosis: Diagnosis, finding: Finding) -> RingChange | None:
    """Return the membership that ended a token timeout, a link outage, or a pause without removing a node, or None."""
    history, host = diagnosis.history, diagnosis.history.find_host(finding.writer)
    if finding.case in CAPTURED_SILENCES:
        hosts, within_s = history.hosts, get_failure_detection_s(history) + SAME_MOMENT_S
    elif host is not None and (finding.kind in INTERRUPTIONS or "has_new_ring" in finding.values):
        hosts, within_s = [host], get_membership_change_s(history)
    else:
        return None
    ring = next(filter(None, (find_next_ring(each, finding.evidence[0], within_s) for each in hosts)), None)
    is_full = ring and ring.is_established and ring.size == len(history.ids) and not ring.left | ring.joined
    return ring if is_full else None


def find_recoveries(
    diagnosis: Diagnosis, steps: Sequence[Sequence[Finding]], final: RingChange | None, others: Iterable[Finding] = ()
) -> list[list[Finding]]:
    """Return findings for the nodes that rejoined or regained quorum after the `steps`, grouped by time and case.

    A recovery is left out if it is part of the membership `final`, or if the summary omits a later failure of the node.
    Despite such a failure, a recovery is kept if the summary would imply that quorum never returned. In that case,
    `final` or `find_omitted_losses` covers what follows.

    `others` holds the findings that the summary describes in addition to the `steps`.
    """
    resolve, shown = diagnosis.history.resolve_names, [*chain(*steps, others)]
    losses = [each for each in diagnosis.events if each.kind in (*_ABSENCES, "quorum_lost")]
    ends, interim = list[Finding](), list[Finding]()
    for step in steps:
        for node, loss in {node: each for each in reversed(step) for node in resolve(each.nodes)}.items():
            end = _find_recovery(diagnosis, loss, node)
            if end is None or (final and abs(final.time_ns - end.time_ns) <= REACTION_S * SECOND):
                continue
            relapses = [each for each in losses if each.began_ns > end.time_ns and node in resolve(each.nodes)]
            if not end.might_be_earlier and (not relapses or any(each in shown for each in relapses)):
                ends.append(end)
            elif loss.kind == "quorum_lost":
                interim.append(end)
    splits_ns = [each.time_ns for each in chain(*steps) if each.kind == "split" and not each.nodes]
    if splits_ns and not any(each.kind == "quorum_lost" for each in shown):  # No node's recovery ends such a split.
        last_ns = max(each.began_ns for each in shown)
        if last_ns > max(splits_ns) and (ring := diagnosis.history.find_full_ring(max(splits_ns), last_ns)):
            ends.append(Finding((), ring.entries, "formed_again", kind="node_joined"))
    return _group_recoveries(ends, interim) if final else _group_recoveries([*ends, *interim], [])


def _group_recoveries(ends: list[Finding], optional: list[Finding]) -> list[list[Finding]]:
    """Group recoveries by time and case. The `optional` ones are included only if they coincide with another one."""
    groups = defaultdict(list)
    moments = split_at_gaps(sorted([*ends, *optional], key=lambda end: end.time_ns), SAME_MOMENT_S * SECOND)
    for index, moment in enumerate(each for each in moments if not all(end in optional for end in each)):
        dated = [end.nodes for end in moment if not end.might_be_earlier]
        for end in (each for each in moment if not (each.might_be_earlier and each.nodes in dated)):
            has_both = {other.case for other in moment if other.nodes == end.nodes} >= {"rejoined", "quorate"}
            case = "rejoined_quorate" if has_both else end.case
            groups[index, case, end.might_be_earlier].append(replace(end, case=case))
    return [*groups.values()]


def find_omitted_losses(diagnosis: Diagnosis, reported: Iterable[tuple[Sequence[Finding], int]]) -> list[list[Finding]]:
    """Return the findings that a summary must end with, so that no node wrongly seems to have quorum at the end.

    `reported` has the findings of each sentence so far, with the latest time that the sentence states. The result is
    grouped by time and kind.
    """
    lasting = _find_lasting_losses(diagnosis)
    omitted = {node for node, loss in lasting.items() if loss.kind == "quorum_lost"}
    for step, stated_ns in reported:
        nodes = lasting.keys() & diagnosis.history.resolve_names(node for each in step for node in each.nodes)
        if step[0].kind == "node_joined" and step[0].case != "rejoined":
            omitted |= nodes
        elif step[0].kind in (*_DEPARTURES, "quorum_lost"):
            omitted -= {node for node in nodes if lasting[node].began_ns <= stated_ns + SAME_MOMENT_S * SECOND}
    groups: list[list[Finding]] = []
    for loss in sorted(dict.fromkeys(lasting.values()), key=lambda each: each.began_ns):
        first = groups[-1][0] if groups else None
        if first is None or first.kind != loss.kind or loss.began_ns - first.began_ns > SAME_MOMENT_S * SECOND:
            groups.append([])
        groups[-1].append(loss)
    return [group for group in groups if any(lasting[node] in group for node in omitted)]


def find_unreported_missing_nodes(diagnosis: Diagnosis, reported: Iterable[Finding]) -> frozenset[str]:
    """Return the removed nodes that didn't rejoin in the last merge, unless a `reported` finding explains that.

    A partition can hide that a node failed at the same time. The other nodes' recovery would then seem complete.
    """
    history, ring = diagnosis.history, diagnosis.history.latest_ring
    if ring is None or not (ring.joined and ring.members and ring.quorate):
        return frozenset()
    removed = {node for host in history.hosts for each in host.rings for node in each.unannounced or ()}
    named = (node for each in reported if each.kind in _ABSENCES and each.kind != "split" for node in each.nodes)
    return history.resolve_names(removed - ring.members) - history.resolve_names(named)


def find_lone_nodes(diagnosis: Diagnosis) -> list[str]:
    """Return the nodes whose logs end in a single-node membership.

    Omit a node if a removal or a lack of quorum already shows that the node is isolated.
    """
    hosts, lone = diagnosis.history.hosts, []
    for host in hosts if diagnosis.history.logs.captured_ns is None else ():
        if host.rings and host.rings[-1].size == 1 and not any(ring.gone and ring.size == 1 for ring in host.rings):
            later = (ring for other in hosts for ring in other.rings.iter_since(host.rings[-1].time_ns))
            lone += (
                [] if any(ring.host != host.name and host.local_id in ring.joined for ring in later) else [host.name]
            )
    waits = (each for each in diagnosis.events if each.kind in ("quorum_lost", "quorum_awaited", "waiting_for_all"))
    return sorted({*lone} - {each.writer for each in waits})


def find_possible_aliases(diagnosis: Diagnosis, reported: Iterable[Sequence[Finding]]) -> list[tuple[int, str]]:
    """Return the ID and the name of each node that might appear under both in the `reported` findings or guest outages.

    corosync logs only IDs, and HA logs only names. The views assume the same pairs.
    """
    history = diagnosis.history
    nodes = history.resolve_names(node for each in chain(*reported) for node in each.nodes)
    if not any(node.isdecimal() for node in nodes):
        return []
    names = {name for name in nodes if name and not name.isdecimal()}
    names |= {outage.original_node for outage in find_guest_outages(history)} - {""}
    return sorted(
        (node, name) for name, node in assign_node_ids(history).items() if name in names and str(node) in nodes
    )


def _find_lasting_losses(diagnosis: Diagnosis) -> dict[str, Finding]:
    """Return, by node, the loss of quorum or else the departure from which no log shows a recovery."""
    latest: dict[tuple[bool, str], Finding] = {}
    for each in diagnosis.events:
        is_loss = each.kind in (*_DEPARTURES, "quorum_lost") and each.time_ns != NO_TIME and not each.is_current
        if is_loss and not (each.kind in _DEPARTURES and diagnosis.graph.find_superseding(each)):
            latest |= {(each.kind == "quorum_lost", node): each for node in diagnosis.history.resolve_names(each.nodes)}
    lasting = {}
    for (_, node), loss in sorted(latest.items()):  # A loss of quorum comes last, so it replaces a departure.
        end = _find_recovery(diagnosis, latest.get((True, node), loss), node)
        if not ((end and end.time_ns >= loss.time_ns) or _is_over(diagnosis, loss, node)):
            lasting[node] = loss
    return lasting


def _is_over(diagnosis: Diagnosis, loss: Finding, node: str) -> bool:
    """Return whether any log shows that a node recovered from a loss of quorum or a departure."""
    host = diagnosis.history.find_host(node)
    has_quorum = host is not None and host.select(*QUORUM_GAINED_MESSAGES).find_first_since(loss.time_ns + 1)
    return bool(has_quorum or _includes_recovery(loss) or _find_recovery(diagnosis, loss, node))


def _includes_recovery(loss: Finding) -> bool:
    return loss.case in _CASES_WITH_REJOIN or "is_brief" in loss.values or "has_dropped_out" in loss.values


def _find_recovery(diagnosis: Diagnosis, loss: Finding, node: str) -> Finding | None:
    """Return a finding for a node's recovery from another finding, or None if there is none to report."""
    if (end := _find_end_of_interruption(diagnosis, loss)) and end.size != 1:
        return Finding((), end.entries, "formed_again", kind="node_joined")
    if line := _find_end(diagnosis, loss, node):
        values = {"might_be_earlier": True} if line.template in catalog.HA_STATUS else {}  # The CRM polls for quorum.
        return Finding((node,), [line], "rejoined" if loss.kind in _ABSENCES else "quorate", values, kind="node_joined")
    history, host = diagnosis.history, diagnosis.history.find_host(node)
    if loss.time_ns == NO_TIME or "until" in loss.values or host is None:
        return None
    if loss.kind != "quorum_lost":
        return _find_return_of_daemon(host, loss)
    # If the node's log ends without quorum, a later membership can still show that the node is back.
    since_ns = max(loss.time_ns + 1, host.entries[-1].time_ns - SAME_MOMENT_S * SECOND)
    rings = [
        ring
        for other in history.hosts
        for ring in other.rings.iter_since(since_ns)
        if other is host or host.local_id in (ring.members or ring.joined)
        if ring.quorate or (ring.quorate is None and ring.joined and 2 * (ring.size or 0) > len(history.ids))
    ]
    if (ring := min(rings, key=lambda each: each.time_ns, default=None)) is None:
        return None
    if not ring.quorate and any(map(has_qdevice, history.hosts)):
        return None  # Quorum returns only after the wait for the QDevice, if it does at all.
    case = "quorate" if ring.quorate else "rejoined"
    return Finding((node,), ring.entries, case, {"might_be_earlier": True}, kind="node_joined")


def _find_return_of_daemon(host: HostLog, loss: Finding) -> Finding | None:
    """Return a finding for the resync of a blocked pmxcfs, or for a corosync start after a failed start, or None."""
    since_ns = max(line.time_ns for line in loss.evidence) + 1
    if loss.kind == "pmxcfs_blocked":
        lines = (line for line in host.select(*catalog.DATA_SYNCED).iter_since(since_ns) if line.tag == "dcdb")
        return next((Finding((host.name,), [line], "synchronized", kind="node_joined") for line in lines), None)
    start = host.select(*catalog.COROSYNC_STARTS, *catalog.COROSYNC_2_STARTS).find_first_since(since_ns)
    has_failed = loss.kind in ("daemon_refuses", "corosync_refuses") and loss.evidence[0].process == COROSYNC
    return Finding((host.name,), [start], kind="node_restarted") if start and has_failed else None


def _find_end(diagnosis: Diagnosis, loss: Finding, node: str) -> LogEntry | None:
    """Return the line in which a node recovered from a finding, or None if there is none or the finding covers it."""
    if loss.time_ns == NO_TIME or _includes_recovery(loss):
        return None
    if loss.kind == "pmxcfs_blocked" and (host := diagnosis.history.find_host(node)) and loss.case == "no_quorum":
        gains = host.select(*QUORUM_GAINED_MESSAGES).iter_since(loss.time_ns)
        return next((gain for gain in gains if all(map(gain.follows, reversed(loss.evidence)))), None)
    if loss.kind not in _ABSENCES:
        return until if loss.kind == "quorum_lost" and isinstance(until := loss.values.get("until"), LogEntry) else None
    last = max(loss.evidence, key=lambda line: (line.time_ns, line.line))
    joins = (each for each in diagnosis.events if each.kind == "node_joined" and each.evidence[0].follows(last))
    history = diagnosis.history  # A node that has found only a minority of the nodes isn't back yet.
    joins = (
        each for each in joins if not isinstance(size := each.values.get("size"), int) or 2 * size > len(history.ids)
    )
    joins = (each for each in joins if node in _list_reunited(diagnosis, each))
    return next((each.first_entry for each in joins if not _has_failed_to_synchronize(diagnosis, each)), None)


def _list_reunited(diagnosis: Diagnosis, join: Finding) -> frozenset[str]:
    """Return the nodes in a join finding, and all nodes that joined in the same membership change."""
    host = diagnosis.history.find_host(join.writer)
    ring = host.get_ring_change(join.evidence[0]) if host is not None else None
    return diagnosis.history.resolve_names((*join.nodes, *(ring.joined if ring is not None else ())))


def _has_failed_to_synchronize(diagnosis: Diagnosis, join: Finding) -> bool:
    """Return whether the nodes that joined were removed again before corosync had synchronized its services."""
    host = diagnosis.history.find_host(join.writer)
    if host is None or (ring := host.get_ring_change(join.evidence[0])) is None or ring.completed:
        return False
    later = host.rings.find_within(ring.time_ns, 0, get_membership_change_s(diagnosis.history))
    return any(each.completed and each.seq > ring.seq and ring.joined <= {*(each.unannounced or ())} for each in later)


def _group_by_kind(findings: Iterable[Finding]) -> list[list[Finding]]:
    groups: dict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        groups[finding.kind].append(finding)
    return list(groups.values())


def find_restarts(diagnosis: Diagnosis, incident: IncidentChain) -> tuple[list[Finding], list[Finding]]:
    """Return the unexplained restarts in logs or, if there are none, captured restarts of affected nodes.

    If the input doesn't show a fencing, such a start is the only sign that the node didn't simply reconnect.
    The first list has the restarts before the incident began, and the second has the others.
    """
    losses = [finding for group in incident.groups for finding in group if finding.kind == "quorum_lost"]
    exits = (each for group in incident.groups for each in group if each.kind in ("corosync_gave_up", "power_lost"))
    returns = [each for group in incident.groups for each in group if each.case == "rejoined_immediately"]
    detection_ns = get_failure_detection_s(diagnosis.history) * SECOND
    covered = {node for each in exits for node in each.nodes}
    logged = (each for each in diagnosis.events if "lacks_stop" in each.values and each.writer not in covered)
    logged = (each for each in logged if any(is_same_incident(each, end) for end in (incident.first, incident.worst)))
    found = [each for each in logged if diagnosis.graph.find_superseding(each) is None] or [
        finding
        for finding in diagnosis.events
        if finding.kind == "node_restarted" and finding.first_entry and finding.first_entry.channel == CAPTURE_CHANNEL
        if is_same_incident(finding, incident.first)
        if any(loss.nodes == finding.nodes and loss.time_ns < finding.time_ns for loss in losses)
        or any(each.nodes == finding.nodes and 0 < each.time_ns - finding.time_ns < detection_ns for each in returns)
    ]
    # The sentence about an earlier loss of a node covers its return.
    resolve, began_ns = diagnosis.history.resolve_names, incident.first.began_ns
    earlier = (each for each in diagnosis.events if each.kind in _NODE_LOSSES and each.time_ns < began_ns)
    lost = {resolve(each.nodes) for each in earlier if each.case != "rejoined_immediately"}
    before = [each for each in found if each.time_ns < began_ns and resolve(each.nodes) not in lost]
    return before, [each for each in found if each.time_ns >= began_ns]


def is_restart_of_member(diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether a finding is a captured start of corosync on a node that had already been in a membership."""
    if finding.kind != "node_restarted" or not finding.first_entry or finding.first_entry.channel != CAPTURE_CHANNEL:
        return False
    host = diagnosis.history.find_host(finding.writer)
    return host is not None and host.rings.find_last_before(finding.time_ns - SECOND) is not None


def count_quorum_losses_before_fencing(diagnosis: Diagnosis, fencing: Finding) -> int:
    """Return how often a node lost quorum between the last update of its watchdog and its reset, or 0 if unknown."""
    update = fencing.values.get("last_update")
    if not isinstance(update, TimeRelativeToEntry):
        return 0
    losses = (each for each in diagnosis.events if (each.kind, each.nodes) == ("quorum_lost", fencing.nodes))
    return sum(update.time_ns <= loss.time_ns <= fencing.began_ns for loss in losses)

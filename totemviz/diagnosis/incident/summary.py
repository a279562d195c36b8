"""The opening summary of an incident report: what failed and why, guest downtime, and current state."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import dropwhile, groupby

from msgspec.structs import replace

from totemviz.diagnosis.incident.diagnosis import (
    CANNOT_TELL,
    NOTHING_BROKE,
    Diagnosis,
    is_same_incident,
)
from totemviz.diagnosis.incident.evidence_gaps import find_log_end_without_shutdown, is_deliberate_excerpt
from totemviz.diagnosis.incident.failure_chain import (
    CAPTURED_SILENCES,
    INTERRUPTIONS,
    IncidentChain,
    build_incident_chain,
    count_quorum_losses_before_fencing,
    find_final_interruptions,
    find_lone_nodes,
    find_omitted_losses,
    find_possible_aliases,
    find_recoveries,
    find_restarts,
    find_separate_failure,
    find_unreported_missing_nodes,
    is_restart_of_member,
)
from totemviz.diagnosis.incident.finding import Finding, FindingCategory
from totemviz.diagnosis.incident.rules.ha import find_uncorrected_clock_jumps
from totemviz.diagnosis.incident.rules.membership.clean_shutdowns import HOST_SHUTDOWN_CASES
from totemviz.diagnosis.incident.sentences import (
    as_name_set,
    can_share_time,
    describe_briefly,
    finish_sentence,
    get_summary_template,
    merge_findings,
    spans_multiple_days,
)
from totemviz.diagnosis.incident.summary_times import format_bare_time, format_finding_period, format_finding_time
from totemviz.diagnosis.incident.templates import (
    format_date,
    format_duration_ms,
    format_nodes,
    format_occurrence_count,
    format_time,
    get_finding_templates,
    render_finding,
    uses_variable,
)
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    RESTART_S,
    SAME_MOMENT_S,
    SERIES_S,
    SETTLING_S,
    get_membership_change_s,
)
from totemviz.diagnosis.incident.unexplained_lines import is_full_journal, might_be_clock_jump, might_have_caused
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import CAPTURE_GAP, NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.group_departures import find_common_group, find_group_departures
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.merge_files import read_clock_step_ns
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.node_ids_and_timeouts import assign_node_ids
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.units import MS, SECOND

_MAX_GROUP_DEPARTURES = 3
_MAX_REPEATS = 3
_MAX_MINOR_EVENTS = 5
_REMOVALS = ("split", "node_vanished")
_LASTING_KINDS = ("link_flapping", "links_interrupted", "no_stable_ring", "power_lost")
"""The kinds whose evidence spans a period, which the summary states instead of one time."""
_Reported = list[Sequence[Finding]]
"""The findings of each sentence so far. A function that writes such sentences appends their findings."""
OTHER_STACK_NOTICE = (
    "This looks like a Pacemaker cluster rather than Proxmox VE, so only the messages about corosync, quorum, and "
    "self-fencing were analyzed."
)


def summarize_incident(diagnosis: Diagnosis) -> str:
    """Return a paragraph that says what happened, how it affected guests, and what the state is now."""
    chain, happened, separate = build_incident_chain(diagnosis), "", ""
    reported: _Reported = []
    stops = [] if chain is None else _find_later_stops(diagnosis, chain)
    ring = _find_final_recovery(diagnosis, chain, stops)
    if chain is not None:
        happened, separate = _describe_failures(diagnosis, chain, stops, ring, reported)
    elif diagnosis.history.logs.file_stats or any(not finding.is_current for finding in diagnosis.events):
        happened = _describe_minor_events(diagnosis)
    sentences = [
        happened,
        _describe_possible_clock_jump(diagnosis),
        _describe_guest_downtime(diagnosis, chain),
        separate,
        _describe_lasting_losses(diagnosis, reported) if ring is None else _describe_full_ring(diagnosis, ring),
        "" if chain is None else _describe_final_absence(diagnosis, chain),
        _describe_lone_nodes(diagnosis),
        *(f"Node {node} might be {name}." for node, name in find_possible_aliases(diagnosis, reported)),
        _describe_current_state(diagnosis, happened),
        OTHER_STACK_NOTICE if diagnosis.is_other_stack else "",
    ]
    return " ".join(filter(None, sentences)) or "This output doesn't show whether anything is wrong."


# What happened


def _describe_incident(
    diagnosis: Diagnosis,
    chain: IncidentChain,
    stops: Sequence[Finding],
    final: RingChange | None,
    reported: _Reported,
    *,
    opening: str = "",
) -> str:
    """Describe the failures, stops, and recoveries in time order. The `final` recovery has a sentence of its own."""
    history, recurrences = diagnosis.history, _find_recurrences(diagnosis, chain)
    outages = (outage for group in chain.groups for outage in _split_by_outage(history, group))
    steps = [step for outage in outages for step in _split_by_onset(history, outage)]
    onsets = [onset for step in steps for onset in _find_onsets(history, step)]
    omitted = [group for group in recurrences if not any(finding in onsets for finding in group)]
    is_series = len(omitted) >= _MAX_REPEATS
    repeats = {finding for group in omitted for finding in group}  # They would erase the details of the first failure.
    steps = [*([each for each in step if each not in repeats] for step in steps), *([] if is_series else omitted)]
    last_ns = max(onset.began_ns for step in steps for onset in _find_onsets(history, step))
    for _, group in groupby(stops, lambda stop: stop.began_ns > last_ns):
        steps += _split_by_onset(history, [*group])
    before, after = find_restarts(diagnosis, chain)
    if after:
        steps += _split_by_onset(history, after)
    prelude, ends = _list_earlier_steps(diagnosis, chain, final)
    steps += [*find_recoveries(diagnosis, steps, final), *ends]
    # Sort a stop before failures in the same second, because the stop probably caused them.
    early = [stop for stop in stops if stop.began_ns <= last_ns]
    start = int(not early or steps[0][0].type.is_fault)  # A fault can be logged after its effects.
    early += [each for each in chain.cause if each.kind == "node_left_in_order"]
    steps[start:] = sorted(
        steps[start:], key=lambda step: min(each.began_ns - (each in early) * SECOND for each in step)
    )
    last_ns = max(last_ns, recurrences[-1][0].began_ns) if is_series else last_ns
    later = [step for step in steps[1:] if min(finding.began_ns for finding in step) > last_ns]
    prelude = sorted(filter(None, [*prelude, before]), key=lambda step: step[0].began_ns)
    main = [step for step in (*prelude, *steps) if step and step not in later]
    sentences = [_describe_in_sequence(diagnosis, main, opening)]
    reported += [*main, *(recurrences[-1:] if is_series else ()), *later]
    if is_series:
        sentences.append(_describe_in_sequence(diagnosis, recurrences[-1:]))
        sentences.append(f"That was the last of at least {len(recurrences) + 1} such failures.")
    if not recurrences and (losses := count_quorum_losses_before_fencing(diagnosis, chain.worst)) > 1:
        node = format_nodes(history, chain.worst.nodes)
        sentences.append(f"During the countdown of its watchdog, {node} lost quorum {format_occurrence_count(losses)}.")
    if might_have_caused(diagnosis.unexplained_lines, chain.first):
        sentences.append("This might be only a symptom, because totemviz can't account for the lines below.")
    elif not chain.is_explained:
        sentences.append(f"{_name_evidence(diagnosis)} don't show the root cause.")
    return " ".join(filter(None, [*sentences, _describe_in_sequence(diagnosis, later)]))


def _describe_failures(
    diagnosis: Diagnosis, chain: IncidentChain, stops: Sequence[Finding], final: RingChange | None, reported: _Reported
) -> tuple[str, str]:
    """Return the text about the incident, and the text about the worst failure or fault that isn't part of it.

    If a separate fault occurred shortly before the incident, the first text begins with it, and the second is empty.
    """
    incident = _describe_incident(diagnosis, chain, stops, final, reported)
    described = [finding for step in reported for finding in step]
    if (worst := find_separate_failure(diagnosis, chain, described)) is None:
        return incident, ""
    steps = [[worst], *find_recoveries(diagnosis, [[worst]], final, described)]
    reported += steps
    opening = "In addition, " if worst.type.is_fault else "Separately, "
    is_first = all(NO_TIME < steps[-1][0].time_ns < each.began_ns for each in described)
    if is_first and is_same_incident(worst, chain.first):
        incident = _describe_incident(diagnosis, chain, stops, final, [], opening=opening)
        return f"{_describe_in_sequence(diagnosis, steps)} {incident}", ""
    return incident, _describe_in_sequence(diagnosis, steps, opening)


def _find_earlier_failures(diagnosis: Diagnosis, first: Finding, described: Sequence[Finding]) -> list[Finding]:
    """Return the stops still in effect at the `first` finding, and earlier failures that ended or hit other nodes."""
    history = diagnosis.history
    named = history.resolve_names(node for finding in described for node in finding.nodes)
    until_ns = first.time_ns if first.kind in _REMOVALS else first.began_ns  # A removal's start is an estimate.
    earlier = [
        finding
        for finding in diagnosis.events
        if (is_stop := finding.kind == "node_left_in_order") or finding.type.category is FindingCategory.FAILURE
        if NO_TIME < finding.time_ns < min(first.began_ns, until_ns - SAME_MOMENT_S * SECOND)
        and not (is_stop and finding.began_ns + SAME_MOMENT_S * SECOND >= first.began_ns)
        and is_same_incident(finding, first)
        and diagnosis.graph.find_superseding(finding) is None
        if (finding.nodes or finding.kind == "split") and finding not in described
        if not (finding.type.is_symptom and diagnosis.graph.find_causes(finding))
        if not ((is_over := history.find_full_ring(finding.time_ns, until_ns)) and is_stop)
        if is_over or is_stop or finding.time_ns < first.began_ns - SETTLING_S * SECOND
        if is_over or is_stop or not named & history.resolve_names(finding.nodes)
    ]
    # If a long pause didn't break the ring, a capture shows it only as a late token.
    pauses = [
        finding
        for finding in diagnosis.events
        if finding.kind == "token_late" and finding.began_ns < first.began_ns and finding not in described
        if isinstance(delay_ms := finding.values.get("duration"), float) and delay_ms * MS > SAME_MOMENT_S * SECOND
    ]
    restarts = [each for each in diagnosis.events if is_restart_of_member(diagnosis, each) and each not in described]
    return earlier or pauses[-1:] or [each for each in restarts if each.time_ns < first.began_ns]


def _list_earlier_steps(
    diagnosis: Diagnosis, chain: IncidentChain, final: RingChange | None
) -> tuple[_Reported, _Reported]:
    """Return the worst earlier failure or stop with its cause and recoveries, split at the start of the incident."""
    described = [finding for group in chain.groups for finding in group]
    if not (earlier := _find_earlier_failures(diagnosis, chain.first, described)):
        return [], []
    worst = min(earlier, key=lambda finding: (finding.type.rank, finding.time_ns))
    alike = (each for each in diagnosis.events if each.kind == worst.kind and each not in described)
    same = [each for each in alike if each in earlier or (each.case == worst.case and can_share_time(worst, each))]
    outages = _split_by_outage(diagnosis.history, same)
    ends = find_recoveries(diagnosis, outages, final, described)
    count = sum(end[0].time_ns < chain.first.time_ns for end in ends)
    roots = [each for each in diagnosis.graph.trace_causes(worst) if each in earlier and each.kind != worst.kind]
    return [roots[:1], *outages, *ends[:count]], [*ends[count:]]


def _find_later_stops(diagnosis: Diagnosis, chain: IncidentChain) -> list[Finding]:
    """Return the clean stops outside the chain that soon follow the incident, or precede the failed node's return."""
    history, first, worst = diagnosis.history, chain.first, chain.worst
    failed = history.resolve_names(worst.nodes if worst.type.ends_on_rejoin else ())
    until_ns = until.time_ns if isinstance(until := worst.values.get("until"), LogEntry) else float("inf")
    # Each peer has its own finding about a stop.
    described = {(each.kind, each.nodes, each.began_ns) for group in chain.groups for each in group}
    return [
        finding
        for finding in diagnosis.events
        if finding.kind == "node_left_in_order" and (finding.kind, finding.nodes, finding.began_ns) not in described
        if finding.began_ns + SAME_MOMENT_S * SECOND >= first.began_ns > NO_TIME
        if (is_soon := is_same_incident(finding, first)) or (finding.writer in failed and finding.time_ns < until_ns)
        if is_soon or not history.find_full_ring(worst.time_ns, finding.time_ns)
    ]


def _describe_possible_clock_jump(diagnosis: Diagnosis) -> str:
    """Return a warning if the times of some findings might be wrong because a clock jumped before them, or ""."""
    history, times_ns = diagnosis.history, [finding.began_ns for finding in diagnosis.events]
    for step in history.logs.rewinds[:1]:
        return (
            f"At {format_time(step)}, the clock on {format_nodes(history, [step.node])} was set back by "
            f"{format_duration_ms(-read_clock_step_ns(step) / MS)}, and its earlier timestamps were adjusted."
        )
    for last, by_ns in history.logs.unlogged_rewinds[:1]:
        return (
            f"After {format_time(last)}, the clock on {format_nodes(history, [last.node])} was set back by at least "
            f"{format_duration_ms(by_ns / MS)}. Its later timestamps were adjusted, but might still be too early."
        )
    for jump in find_uncorrected_clock_jumps(history):
        if times_ns and min(times_ns) < jump.time_ns < max(times_ns):
            return (
                f"The times on {format_nodes(history, [jump.node])} from {format_time(jump)} on aren't corrected for "
                "the jump of its clock, so durations and the order of events might be wrong."
            )
    loop = next((line for line in diagnosis.unexplained_lines if might_be_clock_jump(diagnosis.history, line)), None)
    if loop is None or all(finding.time_ns <= loop.time_ns for finding in diagnosis.events):
        return ""
    return (
        f"The clock on {format_nodes(diagnosis.history, [loop.node])} might have jumped, so its log times after "
        f"{format_time(loop)} might be up to {loop.values[0]} s ahead."
    )


def _name_evidence(diagnosis: Diagnosis) -> str:
    history = diagnosis.history
    if diagnosis.is_other_stack:  # Pacemaker's own lines might show the cause.
        return "The analyzed lines"
    return "The packets" if {entry.channel for entry in history.logs.entries} == {CAPTURE_CHANNEL} else "These logs"


def _describe_minor_events(diagnosis: Diagnosis) -> str:
    """Summarize logs without a failure: list the minor events, and say what the logs don't prove."""
    history = diagnosis.history
    minor = [
        finding
        for finding in diagnosis.events
        if not finding.is_current and diagnosis.graph.find_superseding(finding) is None
    ]
    # A log usually begins with the start of the cluster, which isn't what the user asks about.
    starts = [each for each in diagnosis.events if each.kind in ("node_restarted", "node_joined")]
    first_starts = [each for each in starts if "lacks_stop" not in each.values]
    startup = next(iter(split_at_gaps(first_starts, SETTLING_S * SECOND)), ())
    later = [*dropwhile(lambda each: each in startup and not is_restart_of_member(diagnosis, each), minor)]
    minor = later if any(not each.type.is_symptom or each.kind == "token_late" for each in later) else minor
    groups: dict[tuple[object, ...], list[Finding]] = {}
    notable = [each for each in minor if not each.type.is_symptom or each.kind in ("link_down", "link_flapping")]
    for finding in minor if all(each.type.is_symptom for each in minor) else notable:
        # Stops share a sentence only if they end in the same way.
        is_final = finding.kind == "node_left_in_order" and all(each.time_ns < finding.time_ns for each in starts[-1:])
        outcome = finding.case if finding.case == "corosync_restart" else is_final
        groups.setdefault((finding.kind, finding.case in HOST_SHUTDOWN_CASES, outcome), []).append(finding)
    shown: _Reported = []
    for group in [*groups.values()][:_MAX_MINOR_EVENTS]:  # One period for two restarts would end too early.
        is_pair = len(group) == 2 and group[0].case == "corosync_restart" and not can_share_time(*group)
        shown += [group[:1], group[1:]] if is_pair else [group]
    text = _describe_in_sequence(diagnosis, sorted(shown, key=lambda group: group[0].began_ns))
    text = f"{text} {_describe_return_after_stop(diagnosis, minor, shown)}".strip()
    gaps = diagnosis.filter_by_category(FindingCategory.EVIDENCE_GAP)
    if diagnosis.verdict == CANNOT_TELL and gaps:
        gap = finish_sentence(history, render_finding(get_finding_templates(gaps[0]).template, gaps[0], history))
        return " ".join(filter(None, [text, _describe_group_departures(history), gap]))
    if diagnosis.verdict == NOTHING_BROKE:
        return _describe_quiet_logs(diagnosis, text)
    return text


def _describe_return_after_stop(diagnosis: Diagnosis, events: Sequence[Finding], shown: _Reported) -> str:
    """Say when all nodes were back after the clean stops among `events`, unless `shown` ends with a join."""
    stops, ring = [each for each in events if each.kind == "node_left_in_order"], diagnosis.history.latest_full_ring
    if ring is None or not ring.joined or ring.size == 1 or all(each.case == "corosync_restart" for each in stops):
        return ""
    is_last = all(NO_TIME < line.time_ns < ring.time_ns for stop in stops for line in stop.evidence)
    is_stated = max(shown, key=lambda group: group[0].began_ns)[0].kind == "node_joined"
    return _describe_full_ring(diagnosis, ring) if is_last and not is_stated else ""


def _describe_in_sequence(diagnosis: Diagnosis, groups: Sequence[Sequence[Finding]], opening: str = "") -> str:
    """Return a sentence for each group of findings. It has a time unless the previous one had about the same."""
    dates, sentences, stated = spans_multiple_days(diagnosis.events), list[str](), None
    for group in groups:
        first, last = min(group, key=lambda finding: finding.began_ns), _find_last_onset(diagnosis.history, group)
        merged, when = merge_findings(diagnosis, group), ""
        states_own_time = uses_variable(get_finding_templates(merged).summary, "since") and "since" in merged.values
        is_spread = first.time_ns != NO_TIME and last.began_ns - first.began_ns > SECOND
        is_vague = is_spread or first.might_be_earlier
        if not states_own_time and (is_vague or stated is None or not _is_time_implied(diagnosis, stated, first)):
            when, stated = format_finding_time(first, dates), None if is_vague else first
            if is_spread:
                is_one_period = first.kind in _LASTING_KINDS or can_share_time(first, last)
                when = f"{'' if is_one_period else 'at different times '}{format_finding_period(first, last, dates)}"
            elif _might_predate_packets(diagnosis.history, first):
                when = f"by {format_bare_time(first, dates)}, "
        times = (name for name, value in merged.values.items() if isinstance(value, LogEntry))
        if any(uses_variable(get_finding_templates(merged).summary, name) for name in times):
            stated = None  # The sentence ends with another time.
        sentences.append(finish_sentence(diagnosis.history, f"{opening}{when}{describe_briefly(diagnosis, group)}"))
        opening, stated = "", None if "lacks_stop" in merged.values else stated  # A rejoin comes seconds later.
    return " ".join(sentences)


def _is_time_implied(diagnosis: Diagnosis, stated: Finding, finding: Finding) -> bool:
    """Return whether a finding needs no timestamp because it coincides with `stated` or is its immediate effect."""
    is_effect = any(cause.kind == stated.kind for cause in diagnosis.graph.trace_causes(finding))
    return can_share_time(stated, finding) and (is_effect or abs(finding.began_ns - stated.began_ns) < SECOND / 2)


def _might_predate_packets(history: LogHistory, finding: Finding) -> bool:
    """Return whether a finding might have begun during a gap in a capture or, if it is a failure, before its start.

    The start of corosync always precedes its first captured packet.
    """
    if finding.kind == "node_restarted" and finding.first_entry and finding.first_entry.channel == CAPTURE_CHANNEL:
        return True
    starts_ns = [entry.time_ns + float(entry.values[0]) * MS for entry in history.iter_entries(CAPTURE_GAP)]
    is_failure, captured_ns = finding.type.category is FindingCategory.FAILURE, history.logs.captured_ns
    earlier_rings = (host.rings.find_last_before(finding.time_ns - SECOND) for host in history.hosts)
    if captured_ns and is_failure and not any(earlier_rings):
        starts_ns.append(captured_ns[0])
    window_s = get_membership_change_s(history) if is_failure else REACTION_S
    is_dated = finding.earlier_ms or (finding.first_entry and finding.first_entry.template == TOKEN_DELAYED)
    return not is_dated and any(0 <= finding.time_ns - start_ns <= window_s * SECOND for start_ns in starts_ns)


def _find_last_onset(history: LogHistory, findings: Sequence[Finding]) -> Finding:
    """Return the finding that reached its nodes last. A harmless event counts each time that it happens.

    For a lasting problem, a disk fault, or repeated exits, the result is a copy with only the last line of evidence.
    """
    if findings[0].kind == "power_lost" and not findings[0].case:
        return findings[0]  # The nodes lost power only after the last lines in their logs.
    is_repeated = findings[0].kind == "corosync_gave_up" and "times" in findings[0].values
    if is_repeated or findings[0].kind in (*_LASTING_KINDS, "disk_fault"):
        lines = (line for each in findings for line in each.evidence if line.process == each.evidence[0].process)
        return replace(findings[0], evidence=[max(lines, key=lambda line: line.time_ns)], earlier_ms=0.0)
    is_harmless = findings[0].type.category is FindingCategory.HARMLESS or findings[0].type.is_routine
    counted = findings if is_harmless else _find_onsets(history, findings)
    return max(counted, key=lambda finding: finding.began_ns)


def _find_onsets(history: LogHistory, findings: Sequence[Finding]) -> list[Finding]:
    """Return the first finding, and each later one that names another node or guest, in the order of their onsets."""
    onsets, named = list[Finding](), set[str]()
    for finding in sorted(findings, key=lambda finding: finding.began_ns):
        names = history.resolve_names(finding.nodes) or as_name_set(finding.values.get("guests"))
        if not (onsets and names <= named):
            onsets.append(finding)
            named |= names
    return onsets


def _split_by_outage(history: LogHistory, findings: Sequence[Finding]) -> Sequence[Sequence[Finding]]:
    """Group findings into outages, separated by memberships of all nodes, unless that takes too many sentences."""
    outages: list[list[Finding]] = []
    is_outage = findings[0].kind in (*_REMOVALS, "node_unreachable")
    for finding in sorted(findings, key=lambda each: each.time_ns) if is_outage else ():
        if not outages or history.find_full_ring(outages[-1][0].time_ns, finding.time_ns):
            outages.append([])
        outages[-1].append(finding)
    return outages if 1 < len(outages) <= _MAX_REPEATS else [findings]


def _split_by_onset(history: LogHistory, findings: Sequence[Finding]) -> Sequence[Sequence[Finding]]:
    """Split findings of one kind by when they reached their nodes, unless that would take too many sentences."""
    steps: list[list[Finding]] = []
    for onset in _find_onsets(history, findings):
        if not steps or not can_share_time(steps[-1][0], onset):
            steps.append([])
        steps[-1].append(onset)
    if len(steps) == 2 and (findings[0].kind == "quorum_lost" or steps[1][0].case == "all_isolated"):
        # The first node can be affected again, together with the others.
        steps[1] += [each for each in findings if can_share_time(steps[1][0], each) and each not in steps[0] + steps[1]]
    return steps if len(steps) == 2 else [findings]


def _describe_group_departures(history: LogHistory) -> str:
    """Describe the last times that nodes left the pmxcfs group without a logged stop, or return ""."""
    names = {node: name for name, node in assign_node_ids(history).items()}
    hosts = {host.name: host for host in history.hosts}
    steps: dict[tuple[str, str, str], list[str]] = {}
    for node, entry in find_group_departures(history):
        name = names.get(node, str(node))
        stops = hosts[name].select(*catalog.PMXCFS_STOPS) if name in hosts else None
        if stops is None or not stops.has_any_within(entry.time_ns, RESTART_S, SAME_MOMENT_S):
            end = find_common_group(hosts[entry.node], node, entry)
            steps.setdefault((format_time(entry), entry.node, format_time(end) if end else ""), []).append(name)
    sentences = []
    for (time, observer, end_time), nodes in [*steps.items()][-_MAX_GROUP_DEPARTURES:]:
        lister, absent = format_nodes(history, [observer]), format_nodes(history, nodes)
        sentences.append(f"At {time}, pmxcfs on {lister} stopped listing {absent} among its members.")
        if end_time:
            sentences.append(f"{lister} listed {'them' if nodes[1:] else absent} again at {end_time}.")
    advice = "These lines don't show why. To find out, add the output of `journalctl -u corosync`."
    return " ".join([*sentences, advice]) if sentences else ""


def _describe_quiet_logs(diagnosis: Diagnosis, events: str) -> str:
    """Say that no node failure appears, and what a partial log or one without a shutdown can't rule out."""
    history = diagnosis.history
    open_ends = {
        host.name: end for host in history.hosts if (end := find_log_end_without_shutdown(history, host)) is not None
    }
    captured_ns, entries = history.logs.captured_ns, history.logs.entries
    if captured_ns is not None and not entries:
        return "The capture shows no node failure."
    if captured_ns is not None and all(end.entry.time_ns <= captured_ns[1] for end in open_ends.values()):
        end_time = format_time(entries[-1], (entries[-1].time_ns - captured_ns[1]) / MS).partition(".")[0]
        delays = history.iter_entries(TOKEN_DELAYED)
        if stops := [
            each for each in delays if each.values[0] in ("kept", "one of them", "lost") and not float(each.values[2])
        ]:
            ring = history.latest_full_ring
            recovery = _describe_full_ring(diagnosis, ring) if ring and ring.time_ns > stops[-1].time_ns else ""
            stop = f"At {format_time(stops[-1]).partition('.')[0]}, the token stopped."
            return f"{events} {stop} {recovery}".strip()
        return f"{events} The capture ends at {end_time}, and it shows no node failure.".strip()
    for host in history.hosts:
        if host.starts_without_stop:
            node, start = format_nodes(history, [host.name]), host.starts_without_stop[0]
            gap_text = f"These lines don't show why corosync on {node} started again at {format_time(start)}."
            return f"{events} {gap_text}".strip()
    departure_text = _describe_group_departures(history)
    if departure_text or any("lacks_stop" in each.values for each in diagnosis.events):
        return f"{events} {departure_text}".strip()
    excerpt_summary = f"{events} These lines show no node failure, but a partial log can't rule one out.".strip()
    if not open_ends or diagnosis.filter_by_category(FindingCategory.HEALTHY):
        return f"These logs show no node failure. {events}".strip() if is_full_journal(history) else excerpt_summary
    # The log that continues the longest would show if another node had failed.
    node, end = max(open_ends.items(), key=lambda item: item[1].time_ns)
    if is_deliberate_excerpt(history, end):
        return excerpt_summary
    gap = Finding((node,), (), "ends_without_shutdown", {"last_line": end}, kind="not_proven")
    caveat = finish_sentence(history, render_finding(get_finding_templates(gap).template, gap, history))
    return " ".join(filter(None, ["No node failure is logged.", events, caveat]))


def _find_recurrences(diagnosis: Diagnosis, chain: IncidentChain) -> list[list[Finding]]:
    """Return the findings for each later occurrence of the worst failure."""
    groups = [[chain.worst]]
    for finding in diagnosis.filter_by_category(FindingCategory.FAILURE):
        last = groups[-1][0]
        if finding.kind != last.kind or finding.is_current or finding.time_ns < last.time_ns:
            continue
        is_much_later = finding.time_ns - last.time_ns > INCIDENT_S // 2 * SECOND
        until = last.values.get("until") if last.kind == "quorum_lost" and not diagnosis.history.latest_ring else None
        was_over = isinstance(until, LogEntry) and until.time_ns < finding.time_ns - SAME_MOMENT_S * SECOND
        if is_much_later or was_over or diagnosis.history.find_full_ring(last.time_ns - 1, finding.time_ns):
            groups.append([finding])
        elif finding.time_ns - last.time_ns <= REACTION_S * SECOND:
            groups[-1].append(finding)
    return groups[1:]


# Consequences


def _describe_guest_downtime(diagnosis: Diagnosis, chain: IncidentChain | None) -> str:
    """Return a sentence about the guests that came back, and one about each other outcome, or "".

    A normal outage that precedes a failure in the main incident is omitted, so that the failure doesn't seem normal.
    """
    since_ns = chain.first.began_ns - SERIES_S * SECOND if chain else NO_TIME
    last_ns = max(each.began_ns for group in chain.groups for each in group) if chain else NO_TIME
    outages = [
        finding
        for finding in diagnosis.filter_by_category(FindingCategory.GUEST_DOWNTIME)
        if get_finding_templates(finding).summary
        if not (finding.values.get("is_normal") and NO_TIME < finding.time_ns < since_ns)
        if not (finding.values.get("is_normal") and all(NO_TIME < line.time_ns < last_ns for line in finding.evidence))
    ]
    ended = [finding for finding in outages if uses_variable(get_summary_template(finding), "longest")]
    ended = [finding for finding in ended if finding.case != "crashed"]  # A guest's crash isn't part of the incident.
    open_cases = dict.fromkeys(finding.case for finding in outages if finding not in ended)
    groups = [[finding for finding in outages if finding.case == case] for case in open_cases]
    groups += [[_merge_outages(diagnosis, ended)]] if ended else []
    if chain and not groups:  # An excerpt can show a recovery without the start of the outage.
        recoveries = (each for each in diagnosis.events if each.kind == "guest_recovered" and each.time_ns >= last_ns)
        groups = [[each] for each in recoveries if is_same_incident(each, chain.worst)]
    return " ".join(finish_sentence(diagnosis.history, describe_briefly(diagnosis, group)) for group in groups)


def _merge_outages(diagnosis: Diagnosis, outages: Sequence[Finding]) -> Finding:
    """Combine outages that have ended into one finding that states only their guests and the range of their lengths."""
    if len(outages) == 1:
        return outages[0]
    merged = merge_findings(diagnosis, outages)
    ends = (outage.values.get(name) for outage in outages for name in ("shortest", "longest"))
    lengths = sorted(length for length in ends if isinstance(length, float))
    values = {
        name: True for name in ("is_upper_bound", "is_approximate") if any(name in each.values for each in outages)
    }
    shortest = {"shortest": lengths[0]} if format_duration_ms(lengths[0]) != format_duration_ms(lengths[-1]) else {}
    return replace(merged, case="", values={**merged.values, **values, **shortest, "longest": lengths[-1]})


def _list_outage_times_ns(history: LogHistory, failures: Sequence[Finding], worst_kind: str) -> list[int]:
    """Return the times of the failures that a membership of all nodes would end."""
    times_ns = [each.time_ns for each in failures if each.type.ends_on_rejoin]
    captured = (each for each in failures if history.is_captured(each.time_ns))  # A capture can miss the timeout.
    times_ns += [each.time_ns for each in captured if each.kind == "node_unreachable" == worst_kind]
    times_ns += [each.time_ns for each in failures if each.case in CAPTURED_SILENCES]
    times_ns += [max(each.time_ns, each.began_ns) for each in failures if each.kind == "fenced_by_watchdog"]
    times_ns += [each.began_ns for each in failures if each.kind == "node_fenced" == worst_kind]
    times_ns += [each.evidence[-1].time_ns - 1 for each in failures if each.kind == "no_stable_ring"]
    times_ns += [each.time_ns for each in failures if worst_kind in INTERRUPTIONS and each.kind == "token_lost"]
    times_ns += [each.time_ns for each in failures if each.values.keys() & {"has_new_ring", "follows_loss"}]
    return times_ns


def _find_final_recovery(
    diagnosis: Diagnosis, chain: IncidentChain | None, stops: Sequence[Finding]
) -> RingChange | None:
    """Return the membership that had all nodes again after the failures and `stops`, or None if unknown."""
    history, failures = diagnosis.history, diagnosis.filter_by_category(FindingCategory.FAILURE)
    worst_kind = chain.worst.kind if chain is not None else ""
    times_ns = _list_outage_times_ns(history, failures, worst_kind)
    if not times_ns or history.latest_ring is None or any(finding.is_current for finding in diagnosis.findings):
        return None
    flaps = [each for group in (chain.groups if chain else ()) for each in group if each.kind == "link_flapping"]
    times_ns += [line.time_ns for flap in flaps for line in flap.evidence]
    losses = (each for each in diagnosis.events if "is_scattered" in each.values)
    times_ns += [line.time_ns for each in losses for line in each.evidence if line.template in catalog.NO_ACTIVE_LINKS]
    # Such an exit follows a rejoin.
    exits = (each for each in diagnosis.events if each.kind == "config_version_mismatch")
    times_ns += [line.time_ns for stop in (*stops, *exits) for line in stop.evidence]
    times_ns += [each.time_ns for each in diagnosis.events if "lacks_stop" in each.values and each.case != "pmxcfs"]
    last_ns = max(*times_ns, *(max(each.time_ns, each.began_ns) for each in failures))  # A reset follows its last line.
    end_ns = max(last_ns, history.latest_ring.time_ns + REACTION_S * SECOND)
    ring = history.find_full_ring(last_ns, end_ns) or history.latest_full_ring
    if ring is None or ring.size == 1 or ring.time_ns <= max(times_ns):
        return None
    earlier = [each for host in history.hosts for each in host.rings if each.time_ns < ring.time_ns]
    former = frozenset(
        node for each in earlier if each.size != 1 or each.left for node in (*(each.members or ()), *each.left)
    )
    if any(each.members == former != ring.members and each.joined and each.time_ns > max(times_ns) for each in earlier):
        return None  # The cluster had already recovered, and this membership only added a new node.
    # A list of members alone can also follow a removal, unless an earlier membership lacked one of these nodes.
    has_grown = not ring.ring_id and any(each.gone or each.size not in (None, ring.size) for each in earlier)
    has_formed = ring.ring_id and (ring.completed or history.is_captured(ring.time_ns))
    return ring if ring.joined or has_grown or ((worst_kind in INTERRUPTIONS or flaps) and has_formed) else None


def _describe_full_ring(diagnosis: Diagnosis, ring: RingChange) -> str:
    """Say when all nodes were together. Without corosync.conf, the cluster can have nodes that no line mentions."""
    conf, line = diagnosis.history.conf, ring.entries[0]
    pair = "Both nodes" if conf is not None and len(conf.nodes) == 2 else "Both known nodes"
    nodes = pair if ring.size == 2 else f"All {ring.size} known nodes"
    verb = "formed a new membership" if ring.ring_id and not ring.joined else "were in the membership again"
    date = f"on {format_date(line)} " if spans_multiple_days(diagnosis.events) and format_date(line) else ""
    return f"{nodes} {verb} {date}at {format_time(line)}."


def _describe_lasting_losses(diagnosis: Diagnosis, reported: _Reported) -> str:
    """Describe lasting losses that the summary omits. If there are none, describe the final interruptions."""
    dated = [(step, _find_last_onset(diagnosis.history, step).began_ns) for step in reported]
    omitted = find_omitted_losses(diagnosis, dated)
    interruptions = find_final_interruptions(diagnosis, (each for step in reported for each in step))[-_MAX_REPEATS:]
    steps: _Reported = []
    for step in interruptions:  # Without its own cause, a timeout would seem to be an effect of the earlier fault.
        outages = (each for each in diagnosis.graph.find_causes(step[0]) if each.kind == "node_unreachable")
        known = {each for group in (*reported, *steps, step) for each in group}
        new = [each for each in outages if each.time_ns <= step[0].time_ns and each not in known]
        steps += filter(None, [new, step, *find_recoveries(diagnosis, [step], None)])
    text = _describe_in_sequence(diagnosis, omitted or steps)
    if absent := find_unreported_missing_nodes(diagnosis, (each for step in (*reported, *omitted) for each in step)):
        text += f" The last membership in these logs doesn't include {format_nodes(diagnosis.history, absent)}."
    return text.strip()


def _describe_lone_nodes(diagnosis: Diagnosis) -> str:
    nodes = find_lone_nodes(diagnosis)
    return f"The last membership on {format_nodes(diagnosis.history, nodes)} includes no peers." if nodes else ""


def _describe_final_absence(diagnosis: Diagnosis, chain: IncidentChain) -> str:
    """Return a sentence about a pmxcfs that left its group after the incident and stayed outside it, or ""."""
    history = diagnosis.history
    steps = (step for group in chain.groups for step in _split_by_onset(history, group))
    last_ns = max(onset.began_ns for step in steps for onset in _find_onsets(history, step))
    for finding in diagnosis.events:
        if finding.values.get("stays_outside") and finding.time_ns > last_ns:
            when = format_finding_time(finding, spans_multiple_days(diagnosis.events))
            return finish_sentence(history, f"{when}{describe_briefly(diagnosis, [finding])}")
    return ""


def _describe_current_state(diagnosis: Diagnosis, happened: str) -> str:
    """Return a sentence about the worst current problem or, if there is none, about what works."""
    history = diagnosis.history
    problems = [
        finding
        for finding in diagnosis.events
        if finding.is_current and diagnosis.graph.find_superseding(finding) is None
    ]
    roots = [finding for finding in problems if not diagnosis.graph.is_consequence(finding)]
    problems = roots if roots or happened else problems
    problems.sort(
        key=lambda finding: (
            finding.type.category is not FindingCategory.FAILURE,
            finding.type.rank,
        )
    )
    healthy = [
        render_finding(get_finding_templates(finding).template, finding, history)
        for finding in diagnosis.filter_by_category(FindingCategory.HEALTHY)
    ]
    if problems:
        worst = problems[0]
        same = [each for each in problems if each.kind == worst.kind]
        same = [each for each in same if each.case == worst.case or each.kind == "guest_failed"]
        text = describe_briefly(diagnosis, same)
        is_healthy = worst.type.category is FindingCategory.HARMLESS and healthy
        text = f"{healthy[0]}. However, {text}" if is_healthy else text
        time = format_time(worst.first_entry) if worst.first_entry is not None and worst.time_ns != NO_TIME else ""
        return finish_sentence(history, f"{f'as of {time}' if time else 'currently'}, {text}" if happened else text)
    texts = list(dict.fromkeys(healthy))
    if happened and texts:
        texts[0] = f"currently, {texts[0]}"
    return " ".join(finish_sentence(history, text) for text in texts)

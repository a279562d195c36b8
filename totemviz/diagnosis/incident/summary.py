"""The opening summary of an incident report: what failed and why, guest downtime, and current state."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from totemviz.diagnosis.incident.correlate import (
    CANNOT_TELL,
    NOTHING_BROKE,
    RECURRENCE_NS,
    SAME_EVENT_NS,
    Diagnosis,
    IncidentChain,
    build_incident_chain,
    is_same_incident,
)
from totemviz.diagnosis.incident.finding import FINDING_TYPES, Finding, FindingCategory, FindingValue
from totemviz.diagnosis.incident.templates import (
    DAY_NS,
    format_date,
    format_duration_ms,
    format_frequency,
    format_nodes,
    format_time,
    get_texts,
    render_finding,
    sort_nodes,
    uses_variable,
)
from totemviz.logcatalog.matcher import HARMLESS_TEMPLATES
from totemviz.narration.formatting import join_with_and
from totemviz.replay.logs import NO_TIME
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.history import LogHistory, TimeBeforeEntry
from totemviz.units import SECOND

CLEARLY_LATER_NS = 10 * SECOND
SIMULTANEOUS_NS = 5 * SECOND
OTHER_STACK_NOTICE = (
    "This seems to be a cluster with Pacemaker, not Proxmox VE: nothing but corosync's own lines is read here."
)


def summarize_incident(diagnosis: Diagnosis) -> str:
    """Return a paragraph that says what happened, how it affected guests, and what the state is now."""
    history = diagnosis.history
    happened = (
        _describe_incident(diagnosis)
        if history.logs.file_stats or any(not finding.is_current for finding in diagnosis.events)
        else ""
    )
    sentences = [
        happened,
        _describe_guest_downtime(diagnosis),
        _describe_recovery(diagnosis),
        _describe_current_state(diagnosis, happened),
        OTHER_STACK_NOTICE if diagnosis.is_other_stack else "",
    ]
    return " ".join(filter(None, sentences)) or "This status does not tell whether anything is wrong."


def spans_multiple_days(findings: Iterable[Finding]) -> bool:
    """Return whether the findings occurred on more than one calendar day."""
    times = [
        finding.time_ns
        for finding in findings
        if finding.first_entry is not None and ":" in finding.first_entry.stamp and finding.time_ns != NO_TIME
    ]
    return bool(times) and max(times) // DAY_NS != min(times) // DAY_NS


def merge_findings(diagnosis: Diagnosis, findings: Sequence[Finding]) -> Finding:
    """Combine findings of one kind into a single finding with all their nodes and their common values."""
    first = findings[0]
    names = {name for finding in findings for name in diagnosis.resolve_names(finding.nodes)}
    shared = dict(first.values)
    for finding in findings[1:]:
        shared = {
            key: combined
            for key, value in shared.items()
            if (combined := _merge_values(value, finding.values.get(key))) is not None
        }
    is_one_case = len({finding.case for finding in findings}) == 1
    nodes = tuple(sort_nodes(names)) if len(findings) > 1 else first.nodes
    case = first.case if is_one_case else ""
    return Finding(nodes, first.evidence, case, shared, first.earlier_ms, first.is_explained, kind=first.kind)


def _merge_values(value: FindingValue, other: FindingValue | None) -> FindingValue | None:
    """Return the union of two collections, or the value if both values are equal, or else None."""
    if isinstance(value, Collection) and isinstance(other, Collection) and not isinstance(value, str | TimeBeforeEntry):
        return sort_nodes({*value, *other})
    is_same = (
        isinstance(value, float) and isinstance(other, float) and format_duration_ms(value) == format_duration_ms(other)
    )
    return value if is_same or value == other else None


def describe_briefly(diagnosis: Diagnosis, findings: Sequence[Finding]) -> str:
    """Return a short clause that describes findings of one kind and names all affected nodes."""
    finding = merge_findings(diagnosis, findings)
    text = get_texts(finding)
    return render_finding(
        text.summary or text.template, finding, diagnosis.history, dates=spans_multiple_days(diagnosis.events)
    )


def finish_sentence(history: LogHistory, text: str) -> str:
    """Capitalize text, unless it starts with a host or daemon name, and end it with a period."""
    first_word = text.split(" ", 1)[0].rstrip(",:").removesuffix("'s")
    names = {host.name for host in history.hosts} | set(history.names.values()) | {"pmxcfs", "corosync"}
    names |= {node for output in history.outputs for node in [output.host]}
    capitalized = text if first_word in names or not first_word.isalpha() else f"{text[:1].upper()}{text[1:]}"
    return capitalized if capitalized.endswith((".", "?")) else f"{capitalized}."


# What happened


def _describe_incident(diagnosis: Diagnosis) -> str:
    chain = build_incident_chain(diagnosis)
    if chain is None:
        return _describe_minor_events(diagnosis)
    dates = spans_multiple_days(diagnosis.events)
    first = min((chain.causes or chain.effects)[0], key=lambda candidate: candidate.began_ns)
    finding = merge_findings(diagnosis, (chain.causes or chain.effects)[0])
    when = (
        ""
        if uses_variable(get_texts(finding).summary, "since") and "since" in finding.values
        else _format_time(first, dates)
    )
    causes, rest = chain.causes, chain.effects
    has_same_nodes = (
        causes and rest and diagnosis.resolve_names(causes[0][0].nodes) == diagnosis.resolve_names(rest[0][0].nodes)
    )
    if has_same_nodes and FINDING_TYPES[causes[0][0].kind].category is FindingCategory.FAILURE:
        causes, rest = [], [*causes, *rest]  # Report consecutive failures of the same nodes as one sequence.
    effects = _join_clauses(diagnosis, rest, since=first) + _describe_recurrences(diagnosis, chain, dates)
    if chain.planned_offline:
        away = format_nodes(diagnosis.history, chain.planned_offline)
        effects += f", while {away} {'was' if len(chain.planned_offline) == 1 else 'were'} off on purpose"
    text = "; then ".join(filter(None, [_join_clauses(diagnosis, causes), effects if rest else ""]))
    unknown = "" if chain.is_explained else f" {_name_evidence(diagnosis.history)} do not say why."
    return (
        finish_sentence(diagnosis.history, f"{when}{text}")
        + _describe_earlier_failure(diagnosis, chain, first)
        + unknown
    )


def _describe_earlier_failure(diagnosis: Diagnosis, chain: IncidentChain, first: Finding) -> str:
    """Return a sentence about a failure of other nodes shortly before the incident, or ""."""
    named = {
        node
        for group in (*chain.causes, *chain.effects)
        for finding in group
        for node in diagnosis.resolve_names(finding.nodes)
    }
    earlier = [
        finding
        for finding in diagnosis.filter_by_category(FindingCategory.FAILURE)
        if NO_TIME < finding.time_ns < first.began_ns - CLEARLY_LATER_NS
        and is_same_incident(finding, first)
        and diagnosis.find_superseding(finding) is None
        if finding.nodes and named.isdisjoint(diagnosis.resolve_names(finding.nodes))
    ]
    if not earlier:
        return ""
    worst = min(earlier, key=lambda finding: (FINDING_TYPES[finding.kind].rank, finding.time_ns))
    same = [finding for finding in earlier if finding.kind == worst.kind]
    history = diagnosis.history
    rings = (
        ring for host in history.hosts for ring in host.rings.iter_since(worst.time_ns) if ring.size == len(history.ids)
    )
    full_ring = next((ring for ring in rings if ring.time_ns < first.began_ns), None)
    end = ""
    if full_ring:
        end = f"; at {format_time(full_ring.entries[0]).partition('.')[0]} all {full_ring.size} nodes had a ring again"
    when = _format_time(worst, spans_multiple_days(diagnosis.events)).strip()
    return " " + finish_sentence(history, f"before that, {when}, {describe_briefly(diagnosis, same)}{end}")


def _name_evidence(history: LogHistory) -> str:
    return "The packets" if {entry.channel for entry in history.logs.entries} == {CAPTURE_CHANNEL} else "These lines"


def _describe_minor_events(diagnosis: Diagnosis) -> str:
    """Summarize logs without a failure: list the minor events, and say what the logs don't prove."""
    history = diagnosis.history
    minor = [
        finding
        for finding in diagnosis.events
        if not finding.is_current and diagnosis.find_superseding(finding) is None
    ]
    kinds = dict.fromkeys(finding.kind for finding in minor)
    notable_kinds = [kind for kind in kinds if not FINDING_TYPES[kind].is_symptom] or list(kinds)
    text = _describe_in_sequence(
        diagnosis, [[finding for finding in minor if finding.kind == kind] for kind in notable_kinds[:3]]
    )
    gaps = diagnosis.filter_by_category(FindingCategory.EVIDENCE_GAP)
    if diagnosis.verdict == CANNOT_TELL and gaps:
        is_calm = all(
            FINDING_TYPES[finding.kind].is_routine or FINDING_TYPES[finding.kind].category is FindingCategory.HARMLESS
            for finding in minor
        )
        is_calm &= bool(minor) or all(entry.template in HARMLESS_TEMPLATES for entry in history.logs.entries)
        lead_in = (
            "None of these lines is a fault; they do not show" if is_calm else f"{_name_evidence(history)} do not show"
        )
        return f"{text} {lead_in} {render_finding(get_texts(gaps[0]).template, gaps[0], history)}.".strip()
    if diagnosis.verdict == NOTHING_BROKE:
        return f"Nothing broke{_describe_log_end(history)}. {text}".strip()
    return text


def _describe_in_sequence(diagnosis: Diagnosis, groups: Sequence[Sequence[Finding]]) -> str:
    """Return one sentence that lists groups of findings in order, each with its time."""
    phases: list[list[Sequence[Finding]]] = []
    for group in groups:
        if not phases or group[0].time_ns - phases[-1][0][0].time_ns > SAME_EVENT_NS:
            phases.append([])
        phases[-1].append(group)
    dates = spans_multiple_days(diagnosis.events)
    clauses = (f"{_format_time_range(phase[0], dates)}{_join_clauses(diagnosis, phase)}" for phase in phases)
    return finish_sentence(diagnosis.history, "; ".join(clauses)) if groups else ""


def _describe_log_end(history: LogHistory) -> str:
    """Return a phrase that says when the first log ends. A power failure after that would leave no line."""
    ends = [host.entries[-1] for host in history.hosts if host.entries and host.entries[-1].time_ns != NO_TIME]
    return f" until {format_time(min(ends, key=lambda entry: entry.time_ns))}, the last line" if ends else ""


def _join_clauses(diagnosis: Diagnosis, groups: Sequence[Sequence[Finding]], since: Finding | None = None) -> str:
    """Describe groups of findings as clauses joined by "and", without repeating the same subject.

    Groups that began noticeably later than `since` get their own time.
    """
    clauses: list[list[str]] = []
    previous_subject = ""
    for group in groups:
        subject = f"{format_nodes(diagnosis.history, merge_findings(diagnosis, group).nodes)} "
        text = describe_briefly(diagnosis, group)
        first = min(group, key=lambda finding: finding.began_ns)
        is_later = since is not None and first.began_ns - since.began_ns > SIMULTANEOUS_NS
        when = _format_time(first, dates=False) if is_later else ""
        if subject == previous_subject and text.startswith(subject):
            clauses[-1].append(f"{when}{text.removeprefix(subject)}")
        else:
            clauses.append([f"{when}{text}"])
        previous_subject = subject if text.startswith(subject) else ""
    texts = [join_with_and(clause) for clause in clauses]
    if not texts:
        return ""
    if len(texts) > 1 and any(" and " in clause_text or "," in clause_text for clause_text in texts):
        return f"{', '.join(texts[:-1])}, and {texts[-1]}"
    return join_with_and(texts)


def _format_time(finding: Finding, dates: bool) -> str:
    first = finding.first_entry
    if first is None or first.time_ns == NO_TIME:
        return ""
    date = f"on {format_date(first)} " if dates and format_date(first) else ""
    return f"{date}at {format_time(first, finding.earlier_ms).partition('.')[0]} "


def _format_time_range(findings: Sequence[Finding], dates: bool) -> str:
    """Format the time of several findings, as a range if they are more than a minute apart."""
    first, last = findings[0].first_entry, findings[-1].first_entry
    if first is None or last is None or last.time_ns - first.time_ns <= SAME_EVENT_NS or dates:
        return _format_time(findings[0], dates)
    return f"from {format_time(first).partition('.')[0]} to {format_time(last).partition('.')[0]} "


def _describe_recurrences(diagnosis: Diagnosis, chain: IncidentChain, dates: bool) -> str:
    """Return a phrase that says how often the worst failure recurred, and on which other nodes."""
    times, last, others = 0, chain.worst, dict[str, Finding]()
    for finding in diagnosis.filter_by_category(FindingCategory.FAILURE):
        if finding.kind != last.kind or finding.is_current or finding.time_ns - last.time_ns <= RECURRENCE_NS:
            continue
        if diagnosis.resolve_names(finding.nodes) & diagnosis.resolve_names(chain.worst.nodes) or not finding.nodes:
            times, last = times + 1, finding
        else:
            others.setdefault(format_nodes(diagnosis.history, finding.nodes), finding)
    until = (
        ""
        if dates or last.first_entry is None
        else f" {'at' if times == 1 else 'until'} {format_time(last.first_entry)}"
    )
    more = f", and {format_frequency(times)} more{until}" if times else ""
    other_nodes = (f"{name} {_format_time(finding, dates).strip()}" for name, finding in others.items())
    return f"{more}; the same happened to {join_with_and(other_nodes)}" if others else more


# Consequences


def _describe_guest_downtime(diagnosis: Diagnosis) -> str:
    """Return one sentence about the guests that were down the longest, or ""."""
    outages = [
        finding
        for finding in diagnosis.filter_by_category(FindingCategory.GUEST_DOWNTIME)
        if get_texts(finding).summary
    ]
    if not outages:
        return ""
    lengths = {
        id(finding): length for finding in outages if isinstance(length := finding.values.get("longest", 0.0), float)
    }
    worst = max(outages, key=lambda finding: ("longest" not in finding.values, lengths.get(id(finding), 0.0)))
    return finish_sentence(diagnosis.history, render_finding(get_texts(worst).summary, worst, diagnosis.history))


def _describe_recovery(diagnosis: Diagnosis) -> str:
    """Return a sentence that says when all nodes were in one ring again, or "" if the logs don't show it."""
    ring, failures = (
        diagnosis.history.latest_full_ring,
        [
            finding
            for finding in diagnosis.filter_by_category(FindingCategory.FAILURE)
            if FINDING_TYPES[finding.kind].ends_on_rejoin
        ],
    )
    if not failures or ring is None or any(finding.is_current for finding in diagnosis.findings):
        return ""
    if ring.time_ns <= max(finding.time_ns for finding in failures):
        return ""
    every = "both" if ring.size == 2 else f"all {ring.size}"
    return f"From {format_time(ring.entries[0]).partition('.')[0]} on {every} nodes were together again."


def _describe_current_state(diagnosis: Diagnosis, happened: str) -> str:
    """Return a sentence about the worst current problem or, if there is none, about what works."""
    history = diagnosis.history
    problems = [
        finding for finding in diagnosis.events if finding.is_current and diagnosis.find_superseding(finding) is None
    ]
    roots = [finding for finding in problems if diagnosis.find_origin(finding) is None]
    problems = roots if roots or happened else problems
    problems.sort(
        key=lambda finding: (
            FINDING_TYPES[finding.kind].category is not FindingCategory.FAILURE,
            FINDING_TYPES[finding.kind].rank,
        )
    )
    healthy = [
        render_finding(get_texts(finding).template, finding, history)
        for finding in diagnosis.filter_by_category(FindingCategory.HEALTHY)
    ]
    if problems:
        worst = problems[0]
        text = describe_briefly(
            diagnosis, [finding for finding in problems if (finding.kind, finding.case) == (worst.kind, worst.case)]
        )
        is_healthy = FINDING_TYPES[worst.kind].category is FindingCategory.HARMLESS and healthy
        text = f"{healthy[0]}; but {text}" if is_healthy else text
        time = format_time(worst.first_entry) if worst.first_entry is not None and worst.time_ns != NO_TIME else ""
        return finish_sentence(history, f"{f'at {time}' if time else 'now'} {text}" if happened else text)
    if not healthy:
        return ""
    text = "; ".join(dict.fromkeys(healthy))
    return finish_sentence(history, f"now {text}" if happened else text)

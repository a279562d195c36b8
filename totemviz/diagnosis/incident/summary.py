"""The first sentences of an answer: what broke and why, what it meant for guests, and how it is now."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from totemviz.diagnosis.incident.correlate import (
    CANNOT_TELL,
    NEAR_NS,
    NOTHING_BROKE,
    TOGETHER_NS,
    Account,
    Story,
    near,
    story,
)
from totemviz.diagnosis.incident.finding import KINDS, Finding, Value, Weight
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
from totemviz.logcatalog.matcher import HARMLESS
from totemviz.narration.formatting import listed
from totemviz.replay.logs import NO_TIME
from totemviz.replay.logs.command_output import CAPTURED
from totemviz.replay.logs.history import Before, History
from totemviz.units import SECOND

LATER_NS = 10 * SECOND
AT_ONCE_NS = 5 * SECOND
ELSEWHERE = "This seems to be a cluster with Pacemaker, not Proxmox VE: nothing but corosync's own lines is read here."


def headline(account: Account) -> str:
    """What happened, to guests, too, and how it is now."""
    past = account.history
    happened = _happened(account) if past.logs.tallies or any(not one.is_now for one in account.events) else ""
    told = [
        happened,
        _guests(account),
        _together_again(account),
        _now(account, happened),
        ELSEWHERE if account.elsewhere else "",
    ]
    return " ".join(filter(None, told)) or "This status does not tell whether anything is wrong."


def over_days(findings: Iterable[Finding]) -> bool:
    """Do the findings come of several days?"""
    times = [
        one.time_ns for one in findings if one.first is not None and ":" in one.first.stamp and one.time_ns != NO_TIME
    ]
    return bool(times) and max(times) // DAY_NS != min(times) // DAY_NS


def merged(account: Account, findings: Sequence[Finding]) -> Finding:
    """Several findings of a kind as one: of all their nodes, with the values that they share."""
    first = findings[0]
    names = {name for one in findings for name in account.names(one.nodes)}
    shared = dict(first.values)
    for one in findings[1:]:
        shared = {key: both for key, value in shared.items() if (both := _both(value, one.values.get(key))) is not None}
    is_one_case = len({one.case for one in findings}) == 1
    nodes = tuple(sort_nodes(names)) if len(findings) > 1 else first.nodes
    case = first.case if is_one_case else ""
    return Finding(nodes, first.evidence, case, shared, first.earlier_ms, first.says_why, kind=first.kind)


def _both(value: Value, other: Value | None) -> Value | None:
    """A value of two findings: the same, or the names of both; None if they differ."""
    if isinstance(value, Collection) and isinstance(other, Collection) and not isinstance(value, str | Before):
        return sort_nodes({*value, *other})
    is_same = (
        isinstance(value, float) and isinstance(other, float) and format_duration_ms(value) == format_duration_ms(other)
    )
    return value if is_same or value == other else None


def briefly(account: Account, findings: Sequence[Finding]) -> str:
    """Findings of one kind in a few words, of all nodes they happened to."""
    one = merged(account, findings)
    words = get_texts(one)
    return render_finding(words.summary or words.template, one, account.history, dates=over_days(account.events))


def sentence(past: History, text: str) -> str:
    """With a capital letter, unless a name comes first, and a full stop."""
    first = text.split(" ", 1)[0].rstrip(",:").removesuffix("'s")
    names = {host.name for host in past.hosts} | set(past.names.values()) | {"pmxcfs", "corosync"}
    names |= {node for output in past.outputs for node in [output.host]}
    capital = text if first in names or not first.isalpha() else f"{text[:1].upper()}{text[1:]}"
    return capital if capital.endswith((".", "?")) else f"{capital}."


# ------------------------------------------------------------------------------------------------- what happened


def _happened(account: Account) -> str:
    told = story(account)
    if told is None:
        return _small(account)
    dates = over_days(account.events)
    first = min((told.causes or told.effects)[0], key=lambda one: one.began_ns)
    one = merged(account, (told.causes or told.effects)[0])
    when = "" if uses_variable(get_texts(one).summary, "since") and "since" in one.values else _when(first, dates)
    causes, rest = told.causes, told.effects
    is_one = causes and rest and account.names(causes[0][0].nodes) == account.names(rest[0][0].nodes)
    if is_one and KINDS[causes[0][0].kind].weight is Weight.BROKE:
        causes, rest = [], [*causes, *rest]  # it happened to the same nodes, one thing after the other
    effects = _clauses(account, rest, since=first) + _again(account, told, dates)
    if told.away:
        away = format_nodes(account.history, told.away)
        effects += f", while {away} {'was' if len(told.away) == 1 else 'were'} off on purpose"
    text = "; then ".join(filter(None, [_clauses(account, causes), effects if rest else ""]))
    unknown = "" if told.knows_why else f" {_these(account.history)} do not say why."
    return sentence(account.history, f"{when}{text}") + _before(account, told, first) + unknown


def _before(account: Account, told: Story, first: Finding) -> str:
    """What had happened to others shortly before, and passed."""
    named = {node for group in (*told.causes, *told.effects) for one in group for node in account.names(one.nodes)}
    earlier = [
        one
        for one in account.of(Weight.BROKE)
        if NO_TIME < one.time_ns < first.began_ns - LATER_NS and near(one, first) and account.told_by(one) is None
        if one.nodes and named.isdisjoint(account.names(one.nodes))
    ]
    if not earlier:
        return ""
    worst = min(earlier, key=lambda one: (KINDS[one.kind].rank, one.time_ns))
    same = [one for one in earlier if one.kind == worst.kind]
    past = account.history
    rings = (ring for host in past.hosts for ring in host.rings.since(worst.time_ns) if ring.size == len(past.ids))
    again = next((ring for ring in rings if ring.time_ns < first.began_ns), None)
    end = ""
    if again:
        end = f"; at {format_time(again.entries[0]).partition('.')[0]} all {again.size} nodes had a ring again"
    when = _when(worst, over_days(account.events)).strip()
    return " " + sentence(past, f"before that, {when}, {briefly(account, same)}{end}")


def _these(past: History) -> str:
    return "The packets" if {entry.way for entry in past.logs.entries} == {CAPTURED} else "These lines"


def _small(account: Account) -> str:
    """Where nothing broke: that, and what else the lines tell; else what is missing to say so."""
    past = account.history
    small = [one for one in account.events if not one.is_now and account.told_by(one) is None]
    kinds = dict.fromkeys(one.kind for one in small)
    worth = [kind for kind in kinds if not KINDS[kind].is_sign] or list(kinds)
    told = _one_after_the_other(account, [[one for one in small if one.kind == kind] for kind in worth[:3]])
    gaps = account.of(Weight.GAP)
    if account.verdict == CANNOT_TELL and gaps:
        is_calm = all(KINDS[one.kind].everyday or KINDS[one.kind].weight is Weight.HARMLESS for one in small)
        is_calm &= bool(small) or all(entry.template in HARMLESS for entry in past.logs.entries)
        so = "None of these lines is a fault; they do not show" if is_calm else f"{_these(past)} do not show"
        return f"{told} {so} {render_finding(get_texts(gaps[0]).template, gaps[0], past)}.".strip()
    if account.verdict == NOTHING_BROKE:
        return f"Nothing broke{_until(past)}. {told}".strip()
    return told


def _one_after_the_other(account: Account, groups: Sequence[Sequence[Finding]]) -> str:
    """A sentence in which each moment has its time."""
    moments: list[list[Sequence[Finding]]] = []
    for group in groups:
        if not moments or group[0].time_ns - moments[-1][0][0].time_ns > TOGETHER_NS:
            moments.append([])
        moments[-1].append(group)
    dates = over_days(account.events)
    told = (f"{_span(moment[0], dates)}{_clauses(account, moment)}" for moment in moments)
    return sentence(account.history, "; ".join(told)) if groups else ""


def _until(past: History) -> str:
    """Where the first of the logs ends: a power cut has no line, so nothing is known of what came then."""
    ends = [host.entries[-1] for host in past.hosts if host.entries and host.entries[-1].time_ns != NO_TIME]
    return f" until {format_time(min(ends, key=lambda entry: entry.time_ns))}, the last line" if ends else ""


def _clauses(account: Account, groups: Sequence[Sequence[Finding]], since: Finding | None = None) -> str:
    """``a and b``; with a comma where one of them has an "and" of its own. Nobody is named twice in a row.

    What broke later than that finding has its own time.
    """
    clauses: list[list[str]] = []
    before = ""
    for group in groups:
        subject = f"{format_nodes(account.history, merged(account, group).nodes)} "
        text = briefly(account, group)
        first = min(group, key=lambda one: one.began_ns)
        is_later = since is not None and first.began_ns - since.began_ns > AT_ONCE_NS
        when = _when(first, dates=False) if is_later else ""
        if subject == before and text.startswith(subject):
            clauses[-1].append(f"{when}{text.removeprefix(subject)}")
        else:
            clauses.append([f"{when}{text}"])
        before = subject if text.startswith(subject) else ""
    said = [listed(clause) for clause in clauses]
    if not said:
        return ""
    if len(said) > 1 and any(" and " in one or "," in one for one in said):
        return f"{', '.join(said[:-1])}, and {said[-1]}"
    return listed(said)


def _when(finding: Finding, dates: bool) -> str:
    first = finding.first
    if first is None or first.time_ns == NO_TIME:
        return ""
    date = f"on {format_date(first)} " if dates and format_date(first) else ""
    return f"{date}at {format_time(first, finding.earlier_ms).partition('.')[0]} "


def _span(findings: Sequence[Finding], dates: bool) -> str:
    """The same of several: from when to when, if it was one after the other."""
    first, last = findings[0].first, findings[-1].first
    if first is None or last is None or last.time_ns - first.time_ns <= TOGETHER_NS or dates:
        return _when(findings[0], dates)
    return f"from {format_time(first).partition('.')[0]} to {format_time(last).partition('.')[0]} "


def _again(account: Account, told: Story, dates: bool) -> str:
    """How often the worst happened later, too: then it is no accident; and to whom else."""
    times, last, others = 0, told.worst, dict[str, Finding]()
    for finding in account.of(Weight.BROKE):
        if finding.kind != last.kind or finding.is_now or finding.time_ns - last.time_ns <= NEAR_NS:
            continue
        if account.names(finding.nodes) & account.names(told.worst.nodes) or not finding.nodes:
            times, last = times + 1, finding
        else:
            others.setdefault(format_nodes(account.history, finding.nodes), finding)
    until = "" if dates or last.first is None else f" {'at' if times == 1 else 'until'} {format_time(last.first)}"
    more = f", and {format_frequency(times)} more{until}" if times else ""
    too = (f"{name} {_when(finding, dates).strip()}" for name, finding in others.items())
    return f"{more}; the same happened to {listed(too)}" if others else more


# ------------------------------------------------------------------------------------------------- what came of it


def _guests(account: Account) -> str:
    """What to say of guests in one sentence: of those that were off the longest."""
    off = [one for one in account.of(Weight.GUESTS) if get_texts(one).summary]
    if not off:
        return ""
    lengths = {id(one): length for one in off if isinstance(length := one.values.get("longest", 0.0), float)}
    worst = max(off, key=lambda one: ("longest" not in one.values, lengths.get(id(one), 0.0)))
    return sentence(account.history, render_finding(get_texts(worst).summary, worst, account.history))


def _together_again(account: Account) -> str:
    """Is it over? The logs know it if the last ring in them is one of all nodes."""
    ring, broke = account.history.together, [one for one in account.of(Weight.BROKE) if KINDS[one.kind].heals]
    if not broke or ring is None or any(one.is_now for one in account.findings):
        return ""
    if ring.time_ns <= max(one.time_ns for one in broke):
        return ""
    every = "both" if ring.size == 2 else f"all {ring.size}"
    return f"From {format_time(ring.entries[0]).partition('.')[0]} on {every} nodes were together again."


def _now(account: Account, happened: str) -> str:
    """How it is now: the worst there is, else what works."""
    past = account.history
    wrong = [one for one in account.events if one.is_now and account.told_by(one) is None]
    roots = [one for one in wrong if account.comes_of(one) is None]
    wrong = roots if roots or happened else wrong
    wrong.sort(key=lambda one: (KINDS[one.kind].weight is not Weight.BROKE, KINDS[one.kind].rank))
    well = [render_finding(get_texts(one).template, one, past) for one in account.of(Weight.WELL)]
    if wrong:
        worst = wrong[0]
        text = briefly(account, [one for one in wrong if (one.kind, one.case) == (worst.kind, worst.case)])
        is_well = KINDS[worst.kind].weight is Weight.HARMLESS and well
        text = f"{well[0]}; but {text}" if is_well else text
        time = format_time(worst.first) if worst.first is not None and worst.time_ns != NO_TIME else ""
        return sentence(past, f"{f'at {time}' if time else 'now'} {text}" if happened else text)
    if not well:
        return ""
    text = "; ".join(dict.fromkeys(well))
    return sentence(past, f"now {text}" if happened else text)

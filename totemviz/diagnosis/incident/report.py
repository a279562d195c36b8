"""An account in words: what happened, what to do, how we know, what these files cannot show.

With ``words`` and ``headline`` it is all that knows English; nobody reads what it wrote but people.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from totemviz.diagnosis.incident.correlate import CANNOT_TELL, EVENTS, NOTHING_BROKE, OUTSIDE, TOGETHER_NS, Account
from totemviz.diagnosis.incident.finding import KINDS, Finding, Weight
from totemviz.diagnosis.incident.rules.hosts import storages
from totemviz.diagnosis.incident.summary import LATER_NS, headline, merged, over_days, sentence
from totemviz.diagnosis.incident.templates import (
    find_runbooks,
    format_date,
    format_duration_ms,
    format_nodes,
    format_time,
    get_texts,
    render_finding,
)
from totemviz.diagnosis.lint.report import all_advice
from totemviz.diagnosis.lint.rules import Severity
from totemviz.diagnosis.report import Item, Report, ReportSection, as_found, plain, private
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, read, row
from totemviz.narration.formatting import as_sentence, plural
from totemviz.replay.logs import NO_TIME, SECOND, LogEntry
from totemviz.replay.logs.command_output import CAPTURED, RECORDED, SHOWN, Refused
from totemviz.replay.logs.history import History, candidates
from totemviz.replay.logs.timestamps import iso, zone_h

STATEMENTS = 10
"""So many are told one by one."""
LINES = 3
SHOWN_MS = 1000
"""Times are told in whole seconds."""
FEW = 2
"""With so few statements there is room to explain the lines themselves."""
MEANINGS = 5
ADVICE = 5
KEY_GROUPS, KEY_LINES = 3, 2
"""In a forum."""
_WORRIES = re.compile(r"no active|fail|error|can't|unable|did not|cannot|crit|lost|not |denied", re.IGNORECASE)
"""What frightens in a line: that is explained first."""
_NODE = re.compile(r"\bnode (?:= )?'?([A-Za-z][\w-]*)'?\)?")
_ORDER = {Weight.CAUSE: 0, Weight.BROKE: 1, Weight.HARMLESS: 2}


def report(account: Account) -> Report:
    """Put an account in words."""
    dates = over_days(account.events)
    told = worth_telling(groups_of(account))
    about_times = _about_times(account, told)
    statements = tuple(_statement(account, group, dates, about_times.get(at, "")) for at, group in enumerate(told))
    one_line, follows = alone(account)
    first = one_line or headline(account)
    is_few = account.verdict in (NOTHING_BROKE, CANNOT_TELL) and len(statements) < FEW
    to_do = tuple(dict.fromkeys(_to_do(account)))
    look = plain("What to look for", [as_sentence(follows)] if follows else (), "follows")
    gaps = () if follows else dict.fromkeys(_not_shown(account, told))
    not_shown = tuple(as_sentence(text.rstrip(".")) for text in gaps)
    notes = tuple(dict.fromkeys(_said(account, one) for one in account.of(Weight.NOTE)))
    off = tuple(_said(account, one) for one in account.of(Weight.GUESTS))
    key_lines = tuple(dict.fromkeys(_key_lines(told)))
    found = Report(
        headline=first,
        sections=(
            plain("What to do", to_do, "advice"),
            plain("Guests that were off", off, "guests"),
            _how_we_know(statements, first),
            plain("What these lines mean", _meanings(account) if is_few and not follows else ()),
            look,
            plain("What these files do not show", not_shown, "not_shown"),
            plain("Good to know", notes, "notes"),
        ),
        short=(
            ReportSection("", table=key_lines),
            look,
            plain("What to do", to_do[:2]),
            plain("What this does not show", not_shown[:1]),
            plain("Good to know", notes),
        ),
        data=_data(account, first),
        private=_private(account),
    )
    if not account.elsewhere:
        return found
    shown = (ReportSection("How we know", table=key_lines, is_evidence=True),)
    return replace(found, sections=shown, short=shown)


def _said(account: Account, finding: Finding) -> str:
    return sentence(account.history, render_finding(get_texts(finding).template, finding, account.history))


def _private(account: Account) -> dict[str, str]:
    """What to call everybody and everything of whom nobody is to know."""
    past = account.history
    said = [entry.text for host in past.hosts for entry in host.entries if entry.process.startswith("pve-ha")]
    said += [line for output in past.shown(Refused) for line in output.lines.values()]
    names = {host.name for host in past.hosts} | {*past.names.values(), *past.addresses}
    names |= {name for text in said for name in _NODE.findall(text)} | {output.host for output in past.outputs}
    return private(
        names | {node for finding in account.findings for node in finding.nodes if not node.isdecimal()},
        {node for host in past.hosts for node in (*past.others(host), host.own)},
        storage=storages(past.of(*row.STORAGE_SILENT)),
        file={tally.path for tally in past.logs.tallies} - {"-"},
    )


def _data(account: Account, told: str) -> dict[str, object]:
    findings = [_as_data(account, one) for one in account.events]
    if account.verdict:
        findings.append(as_found(account.verdict, (), "", told))
    return {
        "verdict": account.state.name.lower(),
        "findings": findings,
        "recipes": [name for one in _advised(account) for name in find_runbooks(get_texts(one).advice)],
        "node_names": account.history.names,
        "lines": {
            tally.path: {"read": tally.lines, "known": tally.known, "unknown": tally.unknown}
            for tally in account.history.logs.tallies
        },
    }


def _as_data(account: Account, finding: Finding) -> dict[str, object]:
    at = iso(finding.first.stamp, finding.time_ns, finding.earlier_ms) if finding.first is not None else ""
    return as_found(
        finding.kind, finding.nodes, at, render_finding(get_texts(finding).template, finding, account.history)
    )


# ------------------------------------------------------------------------------------------------- one line alone


def alone(account: Account) -> tuple[str, str]:
    """What the only kind of line means, if no finding tells it, and what would tell more; "" if there is more."""
    logs, events = account.history.logs, account.events
    is_more = account.history.outputs or any(tally.unknown or tally.whole or tally.journal for tally in logs.tallies)
    if is_more or len({entry.template for entry in logs.entries}) != 1:
        return "", ""
    reading = read(logs.entries[0].process, logs.entries[0].text)
    follows = next((get_texts(one).next_lines for one in events if get_texts(one).next_lines), "")
    if reading is None or any(KINDS[one.kind].weight is not Weight.HARMLESS for one in events):
        return "", follows if reading is not None else ""
    so = " Alone it is harmless." if reading.meaning.harmless else ""
    return f"{reading.meaning.text}{so}", follows


def _meanings(account: Account) -> tuple[str, ...]:
    """What the other lines of the cluster's daemons mean, one of each kind."""
    told = {entry.template for finding in account.events for entry in finding.evidence}
    of_ha = () if told else ("pve-ha-crm", "pve-ha-lrm")
    found: dict[str, str] = {}
    worry: set[str] = set()
    for entry in account.history.logs.entries:
        is_ours = entry.process in (COROSYNC, PMXCFS, *of_ha) or entry.text.startswith("watchdog: ")
        if entry.template in told or entry.template in found or not is_ours or entry.text.endswith("?"):
            continue  # a title that quotes a line: no daemon asks
        if (reading := read(entry.process, entry.text)) is not None:
            found[entry.template] = f"{entry.text.rstrip('. ')}: {reading.meaning.text}"
            worry |= {entry.template} if _WORRIES.search(entry.text) else set()
    return tuple(found[one] for one in sorted(found, key=lambda one: one not in worry))[:MEANINGS]


# ------------------------------------------------------------------------------------------------- how we know


def groups_of(account: Account) -> list[list[Finding]]:
    """Findings of one kind at one time: of the same nodes, seen by several, or of several nodes."""
    groups: list[list[Finding]] = []
    for finding in account.events:
        for group in reversed(groups[-20:]):
            apart_ns = abs(finding.time_ns - group[-1].time_ns)
            is_near = apart_ns <= (TOGETHER_NS if finding.nodes == group[-1].nodes else LATER_NS)
            if (group[0].kind, group[0].case) == (finding.kind, finding.case) and is_near:
                group.append(finding)
                break
        else:
            groups.append([finding])
    return groups


def worth_telling(groups: list[list[Finding]]) -> list[list[Finding]]:
    """The worst ones, in their order, from just before the trouble began."""
    kinds = [KINDS[group[0].kind] for group in groups]
    begins = next((at for at, kind in enumerate(kinds) if not kind.everyday), 0)
    while begins and NO_TIME < groups[begins][0].time_ns <= groups[begins - 1][-1].time_ns + TOGETHER_NS:
        begins -= 1
    last = [(kind.weight is Weight.HARMLESS, kind.is_sign, kind.weight is Weight.CAUSE) for kind in kinds]
    ranked = sorted(range(begins, len(groups)), key=last.__getitem__)
    told = [groups[index] for index in sorted(ranked[:STATEMENTS])]
    if any(group[0].time_ns == NO_TIME for group in told):
        return told
    return sorted(told, key=lambda group: (group[0].is_now, group[0].began_ns))


def _about_times(account: Account, told: Sequence[list[Finding]]) -> dict[int, str]:
    """Behind which statements to say, once each, why its lines bear another time."""
    notes: dict[int, str] = defaultdict(str)
    for at, group in enumerate(told):
        later_ms = group[0].earlier_ms
        if later_ms >= SHOWN_MS and later_ms not in group[0].values.values():  # else it tells so itself
            how = f"corosync wrote this {format_duration_ms(later_ms)} later, after its timeouts"
            if group[0].evidence[0].way == CAPTURED:
                how = f"the packets show it {format_duration_ms(later_ms)} later, after corosync's timeouts"
            notes[at] = f" The time is reckoned: {how}."
            break
    for node, off in _clocks(account.history).items():
        if not _are_own_times(account.history) and (first := _first_quoted(told, node)) is not None:
            notes[first] += f" {as_sentence(f'{off}, and its lines are stamped so')}"
    return notes


def _first_quoted(told: Sequence[list[Finding]], node: str) -> int | None:
    """The first statement below which a line of this node stands."""
    places = (at for at, group in enumerate(told) if any(one.node == node for one in _quoted(group).values()))
    return next(places, None)


def _quoted(group: Sequence[Finding]) -> dict[str, LogEntry]:
    """The few lines that stand below a statement."""
    lines = {line(entry): entry for finding in group[:2] for entry in _telling(finding)}
    return dict([*lines.items()][:LINES])


def _statement(account: Account, group: list[Finding], dates: bool, about_time: str) -> Item:
    one, first = merged(account, group), group[0].first
    time = ""
    if first is not None and first.time_ns != NO_TIME:
        time = (
            f"{format_date(first) if dates else ''} {format_time(first, group[0].earlier_ms).partition('.')[0]}".strip()
        )
    text = sentence(account.history, render_finding(get_texts(one).template, one, account.history, dates=dates))
    return Item(f"{text}{about_time}", time, tuple(_quoted(group)))


def _how_we_know(statements: tuple[Item, ...], first: str) -> ReportSection:
    """What is said already is not said again: then its lines stand alone."""
    if len(statements) == 1 and statements[0].text in first:
        return ReportSection("How we know", table=statements[0].lines, is_evidence=True)
    return ReportSection("How we know", statements)


def _key_lines(told: Sequence[list[Finding]]) -> Iterator[str]:
    """The few lines that show it to somebody who knows such logs."""
    worst = sorted(told, key=lambda group: (_ORDER[KINDS[group[0].kind].weight], KINDS[group[0].kind].rank))
    for group in told:
        if group in worst[:KEY_GROUPS]:
            yield from (line(entry) for entry in _telling(group[0])[:KEY_LINES])


def _telling(finding: Finding) -> Sequence[LogEntry]:
    """A few of the lines: of a ring's lines the ones that name it and who is gone."""
    named = [entry for entry in finding.evidence if "membership" in entry.template or "leave message" in entry.template]
    return (named or finding.evidence)[:LINES]


def line(entry: LogEntry) -> str:
    """An entry as a line of the journal, whatever form it came in; what a command printed stays as it is."""
    if entry.way in (SHOWN, RECORDED):
        return entry.text
    if entry.way == CAPTURED:
        return f"{entry.stamp.partition('T')[2]} {entry.text}"
    pid = f"[{entry.pid}]" if entry.pid else ""
    of_other = entry.process == "systemd" and entry.tag  # whoever is none of the cluster's own
    process = entry.tag if of_other else entry.process
    tag = f"[{entry.tag}] " if entry.tag and entry.tag != process else ""
    if not (entry.stamp or entry.node or entry.pid):
        return f"{tag}{entry.text}"  # it came without a head
    head = " ".join(part for part in (entry.stamp, entry.node, f"{process}{pid}:") if part)
    times = f"  ({entry.times} times)" if entry.times > 1 else ""
    return f"{head} {tag}{entry.text}{times}"


# ---------------------------------------------------------------------------------- what to do, what is missing


def _to_do(account: Account) -> Iterator[str]:
    """About what is wrong in a file, then about what was found."""
    yield from account.faults
    if (conf := account.history.conf) is not None:
        yield from (f"In corosync.conf: {one.text}" for one in all_advice(conf) if one.weight is Severity.DANGER)
    yield from (render_finding(get_texts(one).advice, one, account.history) for one in _advised(account))
    for node, ahead_ns in account.history.logs.ahead_ns.items():
        if abs(ahead_ns) > LATER_NS and not zone_h(ahead_ns):
            yield f"`chronyc tracking` on {node} shows whether its clock follows a time server."


def _advised(account: Account) -> list[Finding]:
    """What there is to do something about: what is wrong now, causes, then what broke, the worst first.

    Nothing is advised about what comes of something else that is told.
    """
    events = [one for one in account.events if not (one.is_over or account.told_by(one) or account.comes_of(one))]
    if any(KINDS[one.kind].weight is not Weight.HARMLESS for one in events):  # nobody looks at these beside worse
        events = [one for one in events if KINDS[one.kind].weight is not Weight.HARMLESS]
    groups: dict[tuple[str, str], list[Finding]] = {}
    for one in events:
        groups.setdefault((one.kind, one.case), []).append(one)

    def first(group: list[Finding]) -> tuple[bool, int, int]:
        kind, is_now = KINDS[group[0].kind], any(one.is_now for one in group)
        return not is_now, 0 if is_now else _ORDER[kind.weight], kind.rank

    every = (merged(account, group) for group in sorted(groups.values(), key=first))
    return [one for one in every if render_finding(get_texts(one).advice, one, account.history)][:ADVICE]


def _not_shown(account: Account, told: Sequence[list[Finding]]) -> Iterator[str]:
    """What these files cannot tell, and which one would."""
    past = account.history
    yield from (render_finding(get_texts(one).template, one, past) for one in account.of(Weight.GAP)[1:])
    broke = account.of(Weight.BROKE)
    if silent := _without_log(account, broke):
        yield f"there is no log of {format_nodes(past, silent)}: journalctl --since DATE there tells the other side"
    if account.verdict == OUTSIDE:
        logged = {host.name for host in past.hosts} | {host.own for host in past.hosts if host.own}
        whole = bool(past.hosts) and all(host.own and host.peers <= logged for host in past.hosts)
        untold = [one for one in broke if not one.says_why and account.told_by(one) is None]
        yield from (
            render_finding(get_texts(one).more_evidence, one, past)
            for one in untold[:LINES]
            if get_texts(one).more_evidence and not whole
        )
    for node, off in _clocks(past).items():
        if _are_own_times(past):
            yield f"{off} of the others', or theirs is wrong: each time above is that of its own node"
        elif _first_quoted(told, node) is None:
            yield f"{off}; its times are set right above"
    if unknown := sum(tally.unknown for tally in past.logs.tallies):
        yield f"{plural(unknown, 'line')} of corosync and pmxcfs not understood, and not used"
    yield from (warning for tally in past.logs.tallies for warning in tally.warnings)


def _clocks(past: History) -> dict[str, str]:
    """By how much the clocks of some nodes were off."""
    found = {}
    for node, ahead_ns in past.logs.ahead_ns.items():
        side, zone = "ahead" if ahead_ns > 0 else "behind", abs(zone_h(ahead_ns))
        off = f"log of {node} is in another time zone, {zone:g} h" if zone else ""
        found[node] = f"the {off or f'clock of {node} is {abs(ahead_ns) / SECOND:.1f} s'} {side}"
    return found


def _are_own_times(past: History) -> bool:
    """Does nobody know whose clock was right, so that all times are told as each node saw them?"""
    return any(entry.shown_ns for entry in past.logs.entries)


def _without_log(account: Account, broke: Sequence[Finding]) -> frozenset[str]:
    """Nodes to which something happened, and whose own log is not here."""
    past: History = account.history
    if not past.logs.tallies:
        return frozenset()
    logged = account.names(host.name for host in past.hosts) | account.names(host.own for host in past.hosts)
    silent = frozenset().union(*(account.names(one.nodes) for one in broke)) - logged
    for host in past.hosts:
        if not host.own:  # it may be any of these
            silent -= candidates(host) if host.rings else silent - host.peers
    return silent


assert set(_ORDER) == set(EVENTS)

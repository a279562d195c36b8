"""A night as a picture has it: who was away, from when to when, and what is told meanwhile. Findings tell all of it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from totemviz.diagnosis.incident.correlate import Account
from totemviz.diagnosis.incident.finding import KINDS, Fate, Finding
from totemviz.diagnosis.incident.report import groups_of, worth_telling
from totemviz.diagnosis.incident.summary import briefly, over_days, sentence
from totemviz.diagnosis.incident.templates import format_date, format_time, sort_nodes
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.history import History

WORST = list(Fate)


class Spell(NamedTuple):
    """A time in which a node was not as it should be; ``until_ns`` is None if no line shows its end."""

    fate: Fate
    since_ns: int
    until_ns: int | None


class Scene(NamedTuple):
    """What is told of a moment, and the time of day that its line has."""

    time_ns: int
    clock: str
    told: str


class Night(NamedTuple):
    """All nodes that are known, by name, each with its spells in order; and the scenes."""

    nodes: dict[str, list[Spell]]
    scenes: list[Scene]


def night(account: Account) -> Night | None:
    """None if nobody was away, or if the lines have no times."""
    past, spells = account.history, defaultdict[str, list[Spell]](list)
    told = [one for one in account.events if one.time_ns != NO_TIME and not one.is_now and not account.told_by(one)]
    for finding in told:
        if (fate := KINDS[finding.kind].fate) is not None:
            since_ns = finding.began_ns
            for node in account.names(finding.nodes):
                spells[node].append(Spell(fate, since_ns, _until_ns(past, finding, node)))
    if not spells:
        return None
    known = account.names(host.name for host in past.hosts)
    if all(host.own for host in past.hosts):  # else one of the ids is that of a node whose name is here, too
        known |= account.names(past.ids)
    nodes = {node: _in_turn(spells[node]) for node in sort_nodes(known | spells.keys())}
    scenes = sorted(_scenes(account, told))
    return Night(nodes, scenes) if scenes else None


def _until_ns(past: History, finding: Finding, node: str) -> int | None:
    """When it was over: as the finding says, or when the node was in a ring with others again, or else started."""
    if KINDS[finding.kind].fate is Fate.STILL:
        return finding.time_ns
    if KINDS[finding.kind].fate is Fate.NO_QUORUM:
        until = finding.values.get("until")
        return until.time_ns if isinstance(until, LogEntry) else None
    ids = {one for one, name in past.names.items() if name == node} | {node}
    own = past.host_of(node)
    together = [
        ring.time_ns
        for host in past.hosts
        for ring in host.rings.since(finding.time_ns + 1)
        if ids & ring.joined or (host is own and ring.joined)
    ]
    start = own.starts.first(finding.time_ns + 1) if own is not None else None
    return min(together, default=start.time_ns if start is not None else None)


def _in_turn(spells: list[Spell]) -> list[Spell]:
    """One after the other: what is worse ends what was before, and hides what begins meanwhile."""
    found: list[Spell] = []
    for spell in sorted(spells, key=lambda one: (one.since_ns, -WORST.index(one.fate))):
        last = found[-1] if found else None
        if last is not None and (last.until_ns is None or last.until_ns > spell.since_ns):
            if WORST.index(spell.fate) <= WORST.index(last.fate):
                continue
            found[-1] = last._replace(until_ns=spell.since_ns)
        found.append(spell)
    return [one for one in found if one.since_ns != one.until_ns]


def _scenes(account: Account, told: list[Finding]) -> Iterator[Scene]:
    dates = over_days(told)
    for group in worth_telling(groups_of(account)):
        findings = [one for one in group if one in told and not KINDS[one.kind].is_sign]
        if findings and (line := findings[0].first) is not None:
            at = f"{format_date(line) if dates else ''} {format_time(line, findings[0].earlier_ms).partition('.')[0]}"
            yield Scene(findings[0].began_ns, at.strip(), sentence(account.history, briefly(account, findings)))

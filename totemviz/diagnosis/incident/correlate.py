"""What explains what. All that decides it is declared by the kinds (``finding.Kind``), and nothing else.

A finding may be *told* by another one that knows more of the same nodes, *come of* another one, or have a *cause* that
was there at its time. Causes stand before their effects, by the clock; what is so now stands behind what happened.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from enum import IntEnum
from functools import cached_property
from typing import NamedTuple

import msgspec

from totemviz.diagnosis.incident import rules
from totemviz.diagnosis.incident.evidence_gaps import gaps
from totemviz.diagnosis.incident.finding import KINDS, Finding, Weight, ask
from totemviz.logcatalog.matcher import OTHER_STACKS
from totemviz.replay.logs import NO_TIME
from totemviz.replay.logs.command_output import Pacemaker
from totemviz.replay.logs.history import History
from totemviz.replay.logs.time_index import Moments
from totemviz.units import SECOND

assert rules, "importing them is what registers them"
NOTHING_BROKE, CANNOT_TELL, OUTSIDE = "nothing_broke", "cannot_tell", "cause_outside_the_log"
EVENTS = (Weight.BROKE, Weight.CAUSE, Weight.HARMLESS)
TOGETHER_NS = 60 * SECOND
NEAR_NS = 300 * SECOND
"""So much later the same is told as another time."""
STORY_S = 600
"""So far apart two findings may be one story."""


class State(IntEnum):
    """How bad the time was, in numbers that monitoring knows."""

    QUIET = 0
    WORTH_A_LOOK = 1
    SOMETHING_BROKE = 2
    CANNOT_TELL = 3


class Account(msgspec.Struct, dict=True):
    """What a history tells. ``findings`` in order; ``verdict``: "", or one of the three above.

    ``faults``: what is surely wrong in its corosync.conf;
    ``elsewhere``: another stack than Proxmox VE's runs there.
    """

    history: History
    findings: list[Finding]
    verdict: str = ""
    faults: tuple[str, ...] = ()
    elsewhere: bool = False

    def of(self, *weights: Weight) -> list[Finding]:
        return [finding for finding in self.findings if KINDS[finding.kind].weight in weights]

    @property
    def events(self) -> list[Finding]:
        """What happened, or is wrong now."""
        return self.of(*EVENTS)

    @property
    def state(self) -> State:
        """All that a script wants to know."""
        if self.verdict == CANNOT_TELL:
            return State.CANNOT_TELL
        if self.verdict != NOTHING_BROKE:
            return State.SOMETHING_BROKE
        return State.QUIET if all(KINDS[one.kind].everyday for one in self.events) else State.WORTH_A_LOOK

    def names(self, nodes: Iterable[str]) -> frozenset[str]:
        """Host names of nodes, where they are known."""
        return frozenset(self.history.names.get(node, node) for node in nodes if node)

    @cached_property
    def _kinds(self) -> dict[tuple[str, ...], Moments[Finding]]:
        return {}

    def _among(self, kinds: tuple[str, ...]) -> Moments[Finding]:
        """The findings of these kinds: a night may have thousands of others."""
        if kinds not in self._kinds:
            self._kinds[kinds] = Moments(one for one in self.findings if one.kind in kinds)
        return self._kinds[kinds]

    def told_by(self, finding: Finding) -> Finding | None:
        """Another finding that tells the same of all these nodes, and knows more.

        That is one of the kinds that its kind names; or a log's, where a command shows that it is still so.
        """
        others = self._among(KINDS[finding.kind].told_by).maybe_within(finding.time_ns, STORY_S, STORY_S)
        near = [one for one in others if _was_there([one], finding)]
        before = [one for one in self._among((finding.kind,)) if not one.is_now] if finding.is_now else []
        others, nodes = [*near, *before], self.names(finding.nodes)
        known = frozenset().union(*(self.names(one.nodes) for one in others))
        return others[0] if others and (nodes <= known or not all(one.nodes for one in others)) else None

    def comes_of(self, finding: Finding) -> Finding | None:
        """The first finding of which this one comes, as its kind declares; or who tells that one better."""
        causes = (one for one in self._among(KINDS[finding.kind].comes_of) if self._may_follow(one, finding))
        tellers = (self.told_by(one) or one for one in causes)
        return next((one for one in tellers if finding.kind not in (one.kind, *KINDS[one.kind].comes_of)), None)

    def _may_follow(self, cause: Finding, effect: Finding) -> bool:
        """Does the clock allow it? Lines about one node may be written in any order."""
        if cause is effect or NO_TIME in (cause.time_ns, effect.time_ns):
            return cause is not effect
        is_other = cause.nodes and effect.nodes and self.names(cause.nodes).isdisjoint(self.names(effect.nodes))
        return cause.began_ns <= effect.time_ns + (10 * SECOND if is_other else NEAR_NS)

    def causes_of(self, finding: Finding) -> list[Finding]:
        """Causes that were there when this broke, without those that come of another one."""
        causes = [cause for cause in self.of(Weight.CAUSE) if not cause.is_now and _was_there([cause], finding)]
        return [cause for cause in causes if self.comes_of(cause) not in causes]


def near(one: Finding, other: Finding) -> bool:
    """May both be parts of one story? What has no time may be."""
    return NO_TIME in (one.time_ns, other.time_ns) or abs(one.time_ns - other.time_ns) <= STORY_S * SECOND


def _was_there(causes: Sequence[Finding], effect: Finding) -> bool:
    """Was one of these causes, all of one kind, there when this broke?"""
    lasts_s = KINDS[causes[0].kind].lasts_s
    if lasts_s is None or effect.time_ns == NO_TIME or all(cause.time_ns == NO_TIME for cause in causes):
        return True
    lines = Moments(line for cause in causes for line in cause.evidence)
    return lines.near(effect.time_ns, lasts_s[0] + KINDS[effect.kind].late_s, lasts_s[1])


def settle(past: History) -> Account:
    """Ask every rule, and judge what they found."""
    places = {id(entry): place for place, entry in enumerate(past.logs.entries)}
    findings = sorted(
        ask(past),
        key=lambda one: (one.is_now, places.get(id(one.first), 0), -KINDS[one.kind].rank if one.is_now else 0),
    )
    account = Account(past, _still_true(past, findings), elsewhere=_is_elsewhere(past))
    account.verdict = _verdict(account)
    return account


def _is_elsewhere(past: History) -> bool:
    """Does another stack than Proxmox VE's stand on corosync there?"""
    programs = {program for tally in past.logs.tallies for program in tally.programs}
    is_proxmox = any(program.startswith(("pmxcfs", "pve-ha", "watchdog-mux")) for program in programs)
    return not is_proxmox and bool(programs & OTHER_STACKS or past.shown(Pacemaker))


def _still_true(past: History, findings: list[Finding]) -> list[Finding]:
    """Without what a status showed, and is over: later all nodes were together again."""
    ring = past.together
    return [
        one
        for one in findings
        if not (ring is not None and one.is_now and KINDS[one.kind].heals and NO_TIME < one.time_ns < ring.time_ns)
    ]


def _verdict(account: Account) -> str:
    """Did something break, and do these lines say why?"""
    broke, causes = account.of(Weight.BROKE), account.of(Weight.CAUSE)
    if broke:
        by_kind: dict[str, list[Finding]] = defaultdict(list)
        for cause in causes:
            by_kind[cause.kind].append(cause)
        known = any(_was_there(found, effect) for found in by_kind.values() for effect in broke)
        return "" if known or all(one.says_why for one in broke) else OUTSIDE
    if not all(KINDS[cause.kind].harmless_alone for cause in causes):
        return ""
    if any(one.says_why for one in account.of(Weight.WELL)) and not account.history.logs.entries:
        return NOTHING_BROKE
    missing = list(gaps(account.history, account.findings))
    account.findings += missing
    return CANNOT_TELL if missing else NOTHING_BROKE


class Story(NamedTuple):
    """What is told first: what broke worst, with what broke beside it, and what it came of.

    Groups of findings of one kind each; ``away``: who was off on purpose when quorum was lost.
    """

    worst: Finding
    causes: list[list[Finding]]
    effects: list[list[Finding]]
    knows_why: bool
    away: frozenset[str]


def story(account: Account) -> Story | None:
    """None if nothing broke, and nothing would have broken anything."""
    events = [one for one in account.events if not one.is_now]
    broke = [one for one in events if KINDS[one.kind].weight is Weight.BROKE]
    causes = [one for one in events if KINDS[one.kind].weight is Weight.CAUSE]
    if not broke:
        if account.verdict:
            return None
        roots = [one for one in causes if account.comes_of(one) is None and not KINDS[one.kind].harmless_alone]
        return Story(roots[0], [], _by_kind(roots), True, frozenset()) if roots else None
    broke = [one for one in broke if account.told_by(one) is None] or broke
    worst = min(broke, key=lambda one: (KINDS[one.kind].rank, one.time_ns))
    beside = [one for one in broke if one is worst or (near(one, worst) and not KINDS[one.kind].is_sign)]
    root = worst
    while (before := account.comes_of(root)) in beside and before is not None and before is not worst:
        root = before
    explaining = account.causes_of(worst)
    first = [one for one in explaining if one.kind == explaining[-1].kind]
    if not first and root is not worst:
        first = [one for one in beside if one.kind == root.kind]
    others = [one for one in beside if not first or one.kind != first[0].kind]
    effects = sorted(_by_kind(others), key=lambda group: KINDS[group[0].kind].rank)[:2]
    effects.sort(key=lambda group: group[0].time_ns)
    knows_why = bool(explaining) or worst.says_why
    return Story(worst, [first] if first else [], effects, knows_why, _away(account, worst, explaining))


def _by_kind(findings: Iterable[Finding]) -> list[list[Finding]]:
    groups: dict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        groups[finding.kind].append(finding)
    return list(groups.values())


def _away(account: Account, worst: Finding, causes: Sequence[Finding]) -> frozenset[str]:
    """Who was off on purpose when quorum was lost: without it the others would have been enough."""
    left = [one for one in account.findings if KINDS[one.kind].takes_votes and one.time_ns < worst.time_ns]
    if not KINDS[worst.kind].needs_votes or worst.time_ns == NO_TIME or any(one in causes for one in left):
        return frozenset()
    off: frozenset[str] = frozenset()
    for one in left:
        rings = (ring for host in account.history.hosts for ring in host.rings.since(one.time_ns))
        back = {node for ring in rings if ring.time_ns < worst.time_ns for node in ring.joined}
        off |= account.names(one.nodes) - account.names(back)
    return off - account.names(worst.nodes)

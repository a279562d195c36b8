"""Judges a run of a checkup by the worst harm, and by how far that harm reached."""

from collections.abc import Collection, Mapping
from enum import IntEnum
from typing import NamedTuple

from totemviz.events.status import State
from totemviz.model.outcomes.close_calls import CLOSE_CALL_S
from totemviz.model.outcomes.outcome import Outcome, list_broken_guarantees

MIN_HANG_S = 1
"""A shorter hang of /etc/pve doesn't count as harm."""


class Reach(IntEnum):
    """How far the harm reached. A greater value is worse."""

    NO_HARM = 0
    EXPECTED = 1
    NO_NODE_LEFT = 2
    SPREADS = 3


class Harm(IntEnum):
    """What happened to a node. A greater value is worse."""

    NONE = 0
    HANG = 1
    TOKEN_WAIT = 2
    OFFLINE = 3
    NO_QUORUM = 4
    CLOSE_CALL = 5
    FENCED = 6
    BROKEN_GUARANTEE = 7


class Finding(NamedTuple):
    """The worst harm of a run.

    Attributes:
        nodes: The names of the nodes that suffered it.
        time_s: How long a hang or a loss of quorum lasted, or the time that the watchdog had left in a close call.
        is_lasting: Whether a loss of quorum continues at the end of the run.
        has_lost_majority: Whether healthy nodes suffered because the admin took down most of the votes.
    """

    reach: Reach
    harm: Harm
    nodes: tuple[str, ...] = ()
    time_s: float = 0
    is_lasting: bool = False
    has_lost_majority: bool = False

    @property
    def level(self) -> tuple[Reach, Harm, bool]:
        """The kind of harm. A greater value is worse."""
        return self.reach, self.harm, self.is_lasting

    @property
    def severity(self) -> tuple[float, ...]:
        """A sort key. It ignores the guests' downtime, which depends mostly on which node is the HA master."""
        time_s = -self.time_s if self.harm is Harm.CLOSE_CALL else round(self.time_s)
        return *self.level, len(self.nodes), time_s


def find_harm(outcome: Outcome, hit: Collection[str], *, gives_up_majority: bool) -> Finding:
    """Return the finding of a run.

    Args:
        outcome: The outcome of the run.
        hit: The names of the nodes that the situation makes fail or reboot.
        gives_up_majority: Whether the admin takes down most of the nodes and votes, which no cluster can survive.
    """
    if list_broken_guarantees(outcome) or State.SPLIT_BRAIN in outcome.states_s:
        return Finding(Reach.SPREADS, Harm.BROKEN_GUARANTEE, tuple(outcome.letters))
    healthy = [name for name in outcome.letters if name not in hit]
    finding = _find_worst(outcome, healthy)
    if finding.harm in (Harm.FENCED, Harm.NO_QUORUM):  # Also name a node that was hit, or it would seem to be fine.
        offline = outcome.states_s.get(State.OFF, {})
        wider = _find_worst(
            outcome, [name for name in outcome.letters if name not in offline or name in outcome.fenced]
        )
        finding = wider if wider.harm is finding.harm else finding
    is_short_hang = finding.harm is Harm.HANG and finding.time_s < CLOSE_CALL_S
    if finding.harm is not Harm.NONE and not is_short_hang:
        return finding._replace(has_lost_majority=True) if gives_up_majority else finding._replace(reach=Reach.SPREADS)
    finding = _find_worst(outcome, outcome.letters)
    is_no_node_left = not healthy and finding.harm in (Harm.OFFLINE, Harm.FENCED)
    return finding._replace(reach=Reach.NO_NODE_LEFT) if is_no_node_left else finding


def _find_worst(outcome: Outcome, names: Collection[str]) -> Finding:
    """Return the worst harm to some nodes, as if it were expected."""

    def select(times_s: Mapping[str, float]) -> dict[str, float]:
        return {name: times_s[name] for name in names if name in times_s}

    if fenced := tuple(name for name in names if name in outcome.fenced):
        return Finding(Reach.EXPECTED, Harm.FENCED, fenced)
    # What a node goes through while it shuts down and boots is a part of its outage.
    if offline := select(outcome.states_s.get(State.OFF, {})):
        return Finding(Reach.EXPECTED, Harm.OFFLINE, tuple(offline))
    margins_s = {name: left_s for name, left_s in select(outcome.watchdog_margins_s).items() if left_s < CLOSE_CALL_S}
    if margins_s:
        return Finding(Reach.EXPECTED, Harm.CLOSE_CALL, tuple(margins_s), min(margins_s.values()))
    if lost_s := select(outcome.without_quorum_s):
        is_lasting = not lost_s.keys().isdisjoint(outcome.inquorate)
        return Finding(Reach.EXPECTED, Harm.NO_QUORUM, tuple(lost_s), max(lost_s.values()), is_lasting)
    if names and outcome.longest_token_wait_s >= CLOSE_CALL_S:
        return Finding(Reach.EXPECTED, Harm.TOKEN_WAIT, tuple(names), outcome.longest_token_wait_s)
    blocked_s = select(outcome.states_s.get(State.PMXCFS_BLOCKED, {}))
    if hangs_s := {name: time_s for name, time_s in blocked_s.items() if time_s >= MIN_HANG_S}:
        return Finding(Reach.EXPECTED, Harm.HANG, tuple(hangs_s), max(hangs_s.values()))
    return Finding(Reach.NO_HARM, Harm.NONE)

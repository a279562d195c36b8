"""Checkers for the protocol invariants. Each one examines events and reports where and why it is violated.

A checker reads only a timeline, so it works on a simulated run, a saved run, or a run that is still growing. `Facts`
collects what several checkers need, such as who is in which ring and who has received what. Each `Invariant` registers
for the event types that it needs and keeps its own state.

- `integrity`: packets are delivered as sent, once, in order, and without gaps (1-5, 8).
- `order`: total order and causality (6, 7).
- `synchrony`: nodes that move to a new ring together have the same history (9-12, 34).
- `rings`: ring IDs, the representative, and no client messages before sync (13-15).
- `token`: a single token, its path, its numbers, and its retransmit list (16, 17, 19, 22, 25, 26).
- `flow`, `stability`, `retransmission`, `hold`: flow control (20, 21), aru (18), gaps (23), and token hold (24).
- `membership`: agreement, the commit token, and the start of a ring (27-29, 33).
- `liveness`: what must happen eventually, in time, or never (30-32).
- `sync`: barriers (35) and equal groups (36).
- `services`: consistent CPG views (37), one quorate partition (38), and a stable quorum (39).
- `reassembly`: fragmented messages (41). `traffic` provides the sent messages for comparison.
- `replica`, `exchange`: /etc/pve (103-135).

Use `check` for a finished run, or feed a `Checker` event by event. Real corosync violates invariants 13 (after a power
failure), 18, 29, and 36, and so does the simulation. `Violation.quirk` names the responsible quirk, and
`filter_unexpected` removes such violations and their consequences.

A checker reports nothing that its timeline doesn't show, so most of them are silent on recordings.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from tests.invariants import (
    exchange,
    flow,
    hold,
    integrity,
    liveness,
    membership,
    order,
    reassembly,
    replica,
    retransmission,
    rings,
    services,
    stability,
    sync,
    synchrony,
    token,
)
from tests.invariants.base import Invariant, Violation
from tests.invariants.facts import Facts
from totemviz.events.events import Event

__all__ = ["CHECKERS", "Checker", "Invariant", "Violation", "check", "filter_unexpected"]

_INVARIANT_TYPES: tuple[type[Invariant], ...] = (
    integrity.NoInvention,
    integrity.NoDuplication,
    integrity.Agreement,
    integrity.RingOrder,
    integrity.GapFree,
    order.TotalOrder,
    order.Causality,
    integrity.SelfDelivery,
    synchrony.SameHistory,
    synchrony.TransitionalSets,
    synchrony.Alternation,
    synchrony.SelfInclusion,
    rings.RingIds,
    rings.Representative,
    rings.ClientsWaitForSync,
    token.OneToken,
    token.SeqMonotonic,
    stability.AruSoundness,
    token.AruBelowSeq,
    flow.SendWindow,
    flow.FlowControlSums,
    token.RtrList,
    retransmission.MissDelay,
    hold.TokenHold,
    token.Idempotence,
    token.DeliveryAfterForward,
    membership.CommitAgreement,
    membership.CompleteCommitToken,
    membership.Lockstep,
    liveness.Liveness,
    liveness.Accuracy,
    liveness.CrashBound,
    membership.CleanLists,
    synchrony.NothingLost,
    sync.Barriers,
    sync.EqualGroups,
    services.ConfchgBalance,
    services.OneQuoratePartition,
    services.QuorumStays,
    reassembly.Reassembly,
    replica.VersionIncrements,
    replica.SameResults,
    replica.AnswersAreApplied,
    replica.CountsRise,
    replica.AppliedWhenSynced,
    replica.AppliedWhenQuorate,
    exchange.OneLeader,
    exchange.CommitsLeaderVersion,
    exchange.OneStatePerMember,
    replica.LocksAreKept,
)

CHECKERS: Mapping[int, type[Invariant]] = {invariant.number: invariant for invariant in _INVARIANT_TYPES}
"""All invariant classes, by number."""

_FREED_EARLY = "token_copy_frees_messages"
_MAY_FOLLOW_FROM_FREEING = frozenset({6, 9, 34})
_RING_CONFUSING_QUIRKS = frozenset({"recovery_counters_survive", "ring_id_not_synced"})


class Checker:
    """Checks invariants on a timeline, one event at a time."""

    def __init__(self, numbers: Iterable[int] | None = None) -> None:
        """Create a checker for the invariants with the given numbers, or for all of them."""
        self.facts = Facts()
        selected = CHECKERS if numbers is None else numbers
        self.invariants = tuple(CHECKERS[number](self.facts) for number in selected)
        self._violations: list[Violation] = []
        self._handlers: dict[type, list[Callable[[Event, Any], None]]] = {}
        for invariant in self.invariants:
            invariant.violations = self._violations
            for kind, handler in invariant.get_handlers().items():
                self._handlers.setdefault(kind, []).append(handler)
        self._last: Event | None = None

    def feed(self, event: Event) -> list[Violation]:
        """Process the next event, and return the violations that it reveals."""
        self._last = event
        self.facts.apply(event)
        body = event.body
        handlers = self._handlers.get(type(body))
        if handlers is None:
            return []
        for handler in handlers:
            handler(event, body)
        return self._collect() if self._violations else []

    def finish(self, end_ns: int | None = None) -> list[Violation]:
        """Run the final checks and return their violations. `end_ns` defaults to the last event's time."""
        if self._last is None:
            return []
        for invariant in self.invariants:
            invariant.finish(self._last, self._last.time_ns if end_ns is None else end_ns)
        return self._collect()

    def _collect(self) -> list[Violation]:
        violations = self._violations.copy()
        self._violations.clear()
        return violations


def check(
    timeline: Iterable[Event], *, end_ns: int | None = None, numbers: Iterable[int] | None = None
) -> list[Violation]:
    """Return all violations in a finished timeline, in order.

    Pass `end_ns` if the run continued after its last event, and `numbers` to check only some invariants.
    """
    checker = Checker(numbers)
    violations: list[Violation] = []
    for event in timeline:
        violations += checker.feed(event)
    return violations + checker.finish(end_ns)


def filter_unexpected(violations: Sequence[Violation]) -> list[Violation]:
    """Return the violations that are neither caused by a known quirk nor a possible consequence of one.

    A message that was freed too early can be missing in a recovery (6, 9, 34). After a regular message in RECOVERY, or
    after a ring ID is reused following a power failure, the messages of two rings can be confused. All later violations
    are then ignored.
    """
    first_mixed = min(
        (violation.event_id for violation in violations if violation.quirk in _RING_CONFUSING_QUIRKS), default=None
    )
    freed = any(violation.quirk == _FREED_EARLY for violation in violations)
    return [
        violation
        for violation in violations
        if not violation.quirk
        and not (freed and violation.invariant in _MAY_FOLLOW_FROM_FREEING)
        and (first_mixed is None or violation.event_id < first_mixed)
    ]

"""The logged waits for the token: how long they lasted, and which of them no finding attributes to a node.

While the token is overdue, the latest membership no longer shows that its members are running.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from operator import attrgetter
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited
from totemviz.replay.logs.events_from_lines import NO_RING, DraftEvent
from totemviz.totem.effects import Log, MembershipInstalled, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

_FAILURES = (ev.NodeSilent, ev.NodeFenced, ev.NodePoweredOff, DaemonExited)
_TIME = attrgetter("time_ns")


class _Wait(NamedTuple):
    """An uninterrupted wait for the token.

    Attributes:
        ring: The node's latest membership, or None if the log doesn't show one.
        sign: The token warning or the timeout that reports the wait.
        due_ns: When the token timeout expires.
    """

    ring: DraftEvent | None
    sign: DraftEvent
    since_ns: int
    due_ns: int
    until_ns: int


def mark_continued_waits(drafts: list[DraftEvent], timeouts_ms: dict[str, int]) -> None:
    """Mark each token warning whose wait continued. The arguments are as in `find_unexplained_waits`.

    Only the nodes whose timer expires first log the timeout, so the warning can be all that the other nodes log.
    """
    for wait in _iter_waits(drafts, timeouts_ms):
        if isinstance(wait.sign.body, Log) and wait.until_ns > wait.sign.time_ns:
            wait.sign.body = replace(wait.sign.body, does_wait_continue=True)


def find_unlogged_gathers(drafts: list[DraftEvent], timeouts_ms: dict[str, int]) -> Iterator[DraftEvent]:
    """Yield an inferred gather state for each wait that outlasts the token timeout, unless a log has shown one by then.

    A node that receives a join message just before its own timeout expires enters gather without logging it,
    except at the debug level (`totemsrp.c: memb_state_gather_enter`). A stalled node isn't evidence that the
    other nodes are in gather. The arguments are as in `find_unexplained_waits`.
    """
    gathers = [draft for draft in drafts if isinstance(draft.body, StateEntered) and draft.body.state == "GATHER"]
    silences = [
        each for each in drafts if isinstance(each.body, ev.NodeSilent) and each.body.silence_kind == ev.STALLED
    ]
    for ring, sign, since_ns, due_ns, until_ns in _iter_waits(drafts, timeouts_ms):
        old = ring.body if ring is not None and isinstance(ring.body, MembershipInstalled) else None
        stalled = {each.node for each in _select(silences, due_ns - SECOND, until_ns)}
        is_shown = any(
            gather.node == sign.node or (gather.time_ns <= due_ns and (old is None or gather.node in old.members))
            for gather in _select(gathers, since_ns, until_ns)
            if gather.node not in stalled
        )
        if (stalled or sign.time_ns < due_ns) and due_ns < until_ns and not (is_shown or sign.node in stalled):
            body = StateEntered("GATHER", ev.UNKNOWN, "", old.ring_id if old else NO_RING, (), ())
            yield DraftEvent(due_ns, sign.position, sign.node, body, inferred=True, cause=sign)


def find_unexplained_waits(drafts: list[DraftEvent], timeouts_ms: dict[str, int]) -> Iterator[DraftEvent]:
    """For each unexplained token wait, yield a `NodeSilent` event that names the members that logged nothing.

    Args:
        drafts: The events of all nodes in time order.
        timeouts_ms: The timeouts at the start of the logs.
    """
    lines: defaultdict[int, list[DraftEvent]] = defaultdict(list)
    for draft in drafts:
        if isinstance(draft.body, Log):
            lines[draft.node].append(draft)
    failures = [draft for draft in drafts if isinstance(draft.body, _FAILURES)]
    covered_ns = 0
    for ring, sign, since_ns, _, until_ns in _iter_waits(drafts, timeouts_ms):
        if ring is None:
            continue
        assert isinstance(ring.body, MembershipInstalled)
        if since_ns < covered_ns or any(_lasts(each, since_ns) for each in _select(failures, ring.time_ns, until_ns)):
            continue
        # The other members can log the same wait a little later.
        quiet = (node for node in ring.body.members if not _select(lines[node], since_ns, sign.time_ns + SECOND))
        if nodes := tuple(quiet):
            covered_ns, body = until_ns, ev.NodeSilent(nodes, "one of them", ev.UNKNOWN, since_ns, until_ns)
            yield DraftEvent(since_ns, sign.position - 0.5, sign.node, body, inferred=True)


def _lasts(failure: DraftEvent, time_ns: int) -> bool:
    """Return whether a failure hasn't ended before `time_ns`. Only a silence can end without a new membership."""
    return not isinstance(failure.body, ev.NodeSilent) or failure.body.is_ongoing_at(time_ns)


def _iter_waits(drafts: list[DraftEvent], timeouts_ms: dict[str, int]) -> Iterator[_Wait]:
    """Yield each wait that the logs report.

    A wait lasts until the membership that follows its timeout, if there is one. A second warning about the same wait
    comes after the timeout, so such a wait lasts until any new membership. Otherwise, a wait ends with its line.
    """
    rings: dict[int, DraftEvent] = {}
    memberships = [draft for draft in drafts if isinstance(draft.body, MembershipInstalled)]
    warnings = [draft for draft in drafts if isinstance(draft.body, Log) and draft.body.token_wait_ns]
    for draft in drafts:
        body, waited_ns = draft.body, 0
        if isinstance(body, MembershipInstalled):
            rings[draft.node] = draft
        elif isinstance(body, ev.TimeoutsChanged):
            timeouts_ms = body.timeouts_ms or timeouts_ms
        elif isinstance(body, Log):
            waited_ns = body.token_wait_ns or 0
        elif isinstance(body, StateEntered) and body.reason == GatherReason.TOKEN_LOST_OPERATIONAL:
            waited_ns = timeouts_ms["token"] * MS
        since_ns, ring = draft.time_ns - waited_ns, rings.get(draft.node)
        if waited_ns and not draft.inferred and (ring is None or ring.time_ns < since_ns):
            limit_ns = since_ns + (timeouts_ms["token"] + timeouts_ms["consensus"]) * MS + SECOND
            own = [each for each in _select(memberships, draft.time_ns, limit_ns) if each.node == draft.node]
            nearby = _select(warnings, since_ns, limit_ns)
            repeats = [each for each in nearby if _warns_about(each, draft.node, since_ns)]
            is_last = not any(each.node == draft.node and each.time_ns > draft.time_ns for each in nearby)
            removals = [each for each in own if _follows_timeout(each.body, is_last_wait=is_last)]
            ends = [*own, repeats[-1]] if repeats[1:] else removals
            until_ns = max(draft.time_ns, ends[0].time_ns if ends else 0)
            yield _Wait(ring, draft, since_ns, since_ns + timeouts_ms["token"] * MS, until_ns)


def _follows_timeout(body: ev.Body, *, is_last_wait: bool) -> bool:
    """Return whether a membership reports a failed node, or if only the preceding wait can explain it."""
    assert isinstance(body, MembershipInstalled)
    return bool(body.unannounced) or (is_last_wait and not (body.joined or body.left))


def _warns_about(warning: DraftEvent, node: int, since_ns: int) -> bool:
    """Return whether a token warning is about the wait that began on a node within one second of `since_ns`."""
    assert isinstance(warning.body, Log)
    return warning.node == node and abs(warning.time_ns - (warning.body.token_wait_ns or 0) - since_ns) <= SECOND


def _select(drafts: list[DraftEvent], first_ns: int, last_ns: int) -> list[DraftEvent]:
    """Return the sorted drafts from `first_ns` up to and including `last_ns`."""
    return drafts[bisect_left(drafts, first_ns, key=_TIME) : bisect_right(drafts, last_ns, key=_TIME)]

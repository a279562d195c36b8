"""The one account of what caused what among the findings of a diagnosis.

The report reads the graph, and `timeline_episodes` copies its edges into `Event.cause`. A finding can explain another
one if their kinds, their nodes, and their times all fit. The properties of `FindingType` decide each of these.
The causes of a fencing must also fit the fixed timeouts of the watchdog and the HA lock.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import NamedTuple

from totemviz.diagnosis.incident.finding import Finding, FindingCategory
from totemviz.diagnosis.incident.time_windows import (
    HA_LOCK_S,
    HA_OVERDUE_S,
    HA_ROUND_S,
    REACTION_S,
    SAME_MOMENT_S,
    WATCHDOG_S,
    get_failure_detection_s,
    get_membership_change_s,
    get_window_s,
)
from totemviz.ha.watchdog_mux import CLIENT_WARNING_S, DEVICE_TIMEOUT_S, RESET_AFTER_EXPIRY_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.node_history import LogHistory, TimeRelativeToEntry
from totemviz.replay.logs.node_ids_and_timeouts import assign_node_ids
from totemviz.replay.logs.time_index import TimeIndexedList
from totemviz.replay.logs.watchdog_resets import WARNING_TO_RESET_NS
from totemviz.units import SECOND

_WATCHDOG_KINDS = ("fenced_by_watchdog", "watchdog_warning")
_MEMBERSHIP_EFFECTS = ("token_lost", "node_vanished", "quorum_lost", "qdevice_unreachable", *_WATCHDOG_KINDS)
_ABSENCES = (
    *("split", "node_vanished", "node_unreachable", "fenced_by_watchdog", "node_left_in_order"),
    *("corosync_gave_up", "process_not_scheduled"),
)
"""The kinds that end when the node rejoins. The first line of other kinds can be much older than their event."""
_RING_FAILURES = ("node_unreachable", "token_lost", "node_vanished", "split", "quorum_lost", "process_not_scheduled")


class _Sign(NamedTuple):
    """A time at which a finding was in effect."""

    time_ns: int
    finding: Finding


class FindingGraph:
    """The causes of each finding, which are worked out on demand.

    Args:
        history: The logs, which provide the names of the nodes and the timeouts.
        findings: The failures, causes, and harmless events, in log order.
    """

    def __init__(self, history: LogHistory, findings: Sequence[Finding]) -> None:
        self._history = history
        self._direct_causes: dict[Finding, Finding | None] = {}
        series: defaultdict[object, list[_Sign]] = defaultdict(list)
        # A shutdown that never reached corosync explains neither a removal nor a fencing.
        for finding in (each for each in findings if "is_interrupted" not in each.values):
            series[finding.kind, finding.nodes, finding.writer, finding.is_current].extend(_iter_signs(finding))
        # Findings of one series differ only in their times, so a binary search finds the one that matters.
        self._series = [TimeIndexedList(signs) for signs in series.values()]
        self._resyncs = TimeIndexedList(each for each in findings if each.case == "sync_stalled")

    def find_superseding(self, finding: Finding) -> Finding | None:
        """Return a finding that reports the same problem on the same nodes in more detail, or None.

        The candidates are the kinds in `FindingType.superseded_by`. A finding from command output is also superseded by
        a finding of the same kind from a log.
        """
        others: list[Finding] = []
        for signs in self._series:
            alike = signs[0].finding
            if alike.kind in finding.type.superseded_by:
                before_s = get_window_s(alike.type.lasts or "incident", self._history)
                after_s = get_window_s(alike.type.logged_within if alike.type.is_routine else "incident", self._history)
                nearby = signs.find_possibly_within(finding.time_ns, before_s, after_s)
                recent = (sign for sign in nearby if not self._follows_captured_pause(finding, sign.finding))
                others += islice((sign.finding for sign in recent if not self._are_separate(finding, sign)), 1)
            elif alike.kind == finding.kind and finding.is_current and not alike.is_current:
                others.append(alike)
        covered = self._resolve(node for other in others for node in other.nodes)
        nodes = self._resolve(finding.nodes)
        best = min(others, key=lambda other: nodes.isdisjoint(self._resolve(other.nodes) or nodes), default=None)
        return best if nodes <= covered or not all(other.nodes for other in others) else None

    def _are_separate(self, finding: Finding, sign: _Sign) -> bool:
        """Return whether a finding is about another change of the membership than a sign of a node's absence."""
        update, until = finding.values.get("last_update"), sign.finding.values.get("until")
        is_quorum_loss = sign.finding.kind == "quorum_lost"
        if is_quorum_loss and isinstance(until, LogEntry) and isinstance(update, TimeRelativeToEntry):
            return until.time_ns < update.time_ns  # The watchdog was updated after quorum had returned.
        can_be_separate = finding.kind in ("node_unreachable", "links_interrupted", *_MEMBERSHIP_EFFECTS)
        if not can_be_separate or sign.finding.kind not in _ABSENCES or finding.is_current:
            return False
        if NO_TIME in (finding.time_ns, sign.time_ns):
            return False
        absence, host = sign.finding, self._history.find_host(finding.writer)
        ring = host.rings.find_last_before(finding.time_ns) if host is not None else None
        is_settled = ring is not None and sign.time_ns <= ring.time_ns + SECOND and not absence.type.is_routine
        if finding.kind == "token_lost" and is_settled:
            return True  # The token had been circulating again.
        is_before_fencing = absence.kind == "fenced_by_watchdog" and finding.time_ns < absence.time_ns
        is_before_pause = absence.case == "removed" and absence.earlier_ms and finding.time_ns < absence.began_ns
        if finding.kind == "node_vanished" and (is_before_fencing or is_before_pause):
            return True  # The node had dropped out before its watchdog expired or its pause began.
        if finding.kind == "node_vanished" and self._is_exit_of_later_process(absence, finding.time_ns):
            return True
        if finding.kind == "node_vanished" and not absence.nodes:  # Only the time can tell.
            return abs(finding.time_ns - absence.time_ns) > REACTION_S * SECOND
        if isinstance(update, TimeRelativeToEntry):
            if absence.began_ns - update.time_ns > 2 * HA_ROUND_S * SECOND:
                # Otherwise, the watchdog had already missed two updates for another reason.
                return not is_reset_by_pause(finding, absence)
            return sign.time_ns < update.time_ns and bool(self._history.find_full_ring(update.time_ns, sign.time_ns))
        is_back = absence.case == "rejoined_immediately" and finding.time_ns > sign.time_ns + SAME_MOMENT_S * SECOND
        is_later_removal = absence.kind in ("split", "node_vanished") and sign.time_ns > finding.time_ns
        time_ns = absence.time_ns if is_later_removal else sign.time_ns  # A removal's start time is an estimate.
        return is_back or self._history.find_full_ring(finding.time_ns, time_ns) is not None

    def _follows_captured_pause(self, finding: Finding, pause: Finding) -> bool:
        """Return whether a capture shows that a pause ended too early to explain a token timeout or a failed link."""
        until = pause.values.get("until") if pause.case == "held_token" else None
        if finding.kind not in ("token_lost", "node_unreachable") or not isinstance(until, TimeRelativeToEntry):
            return False
        return finding.time_ns > until.time_ns + get_failure_detection_s(self._history) * SECOND

    def _has_outlasted_split(self, effect: Finding, split: Finding) -> bool:
        """Return whether a finding is about the watchdog of a node that might have kept quorum in a split."""
        host = self._history.find_host(effect.writer)
        if split.kind != "split" or effect.kind not in _WATCHDOG_KINDS or host is None:
            return False
        if split.case == "other_links":  # This names no partition, so only a logged loss of quorum counts.
            return True
        ring = host.rings.find_last_before(effect.time_ns)
        status = host.select(*catalog.QUORATE, *catalog.NOT_QUORATE).find_last_before(effect.time_ns)
        is_settled = ring and ring.completed and abs(ring.time_ns - split.time_ns) <= REACTION_S * SECOND
        return bool(is_settled and status and status.template in catalog.QUORATE and status.time_ns < split.began_ns)

    def _is_exit_of_later_process(self, absence: Finding, time_ns: int) -> bool:
        """Return whether a finding is the exit of a corosync process that started after a time."""
        host = self._history.find_host(absence.writer) if absence.kind == "corosync_gave_up" else None
        start = host.starts.find_first_since(time_ns) if host is not None else None
        return start is not None and start.time_ns <= absence.time_ns and start not in absence.evidence

    def find_causes(self, effect: Finding) -> list[Finding]:
        """Return every finding that can explain `effect`. Of several repeats, only the nearest one is included."""
        return [sign.finding for sign in self._select_causes(effect)]

    def find_direct_cause(self, effect: Finding) -> Finding | None:
        """Return the finding that led to `effect`, or None. `effect` needn't be one of the graph's findings.

        If several can explain it, the choice is one that goes back to a fault, so that a further symptom never hides
        the root cause. The next preferences are for one that began earlier, is on the same node, is furthest down a
        chain, and is most recent.
        """
        if effect not in self._direct_causes:
            self._direct_causes[effect] = None  # This ends the search if findings explain each other.
            signs = [sign for sign in self._select_causes(effect) if effect not in self.trace_causes(sign.finding)]
            best = max(signs, key=lambda sign: self._rank_cause(sign, effect), default=None)
            self._direct_causes[effect] = best.finding if best is not None else None
        return self._direct_causes[effect]

    def trace_causes(self, effect: Finding) -> list[Finding]:
        """Return the chain of direct causes that led to a finding, starting at its root and ending with `effect`."""
        cause = self.find_direct_cause(effect)
        return [effect] if cause is None else [*self.trace_causes(cause), effect]

    def is_consequence(self, effect: Finding) -> bool:
        """Return whether a fault that is known to lead to this kind of finding explains it, so it needs no advice."""
        kinds = effect.caused_by or effect.type.caused_by
        listed = (cause for cause in self.find_causes(effect) if cause.kind in kinds)
        reported = (self.find_superseding(cause) or cause for cause in listed)
        return any(
            not cause.type.is_routine and effect.kind not in (cause.kind, *cause.type.caused_by) for cause in reported
        )

    def _select_causes(self, effect: Finding) -> list[_Sign]:
        """Return the candidates whose start and end fit the timeouts of the watchdog and the HA lock."""
        signs = [*self._iter_candidates(effect)]
        if pauses := [sign for sign in signs if is_reset_by_pause(effect, sign.finding)]:
            return pauses
        if (update_ns := _get_countdown_start_ns(effect)) is not None:
            return self._select_causes_of_countdown(signs, effect, update_ns)
        if effect.kind == "node_fenced" and effect.time_ns != NO_TIME and not effect.is_current:
            signs = [sign for sign in signs if self._can_stop_renewals(sign.finding, effect)]
            own = [sign for sign in signs if self._is_about_fenced_node(sign.finding, effect)]
            return [sign for sign in own if sign.finding.kind == "fenced_by_watchdog"] or own or signs
        if effect.kind == "quorum_lost":
            signs = self._omit_irrelevant_absences(signs, effect)
        outages = (sign for sign in signs if sign.finding.kind == "pmxcfs_missing")
        ended = [sign for sign in outages if self._has_ended(sign.finding, effect.time_ns - HA_OVERDUE_S * SECOND)]
        return [sign for sign in signs if sign not in ended]

    def _omit_irrelevant_absences(self, signs: list[_Sign], loss: Finding) -> list[_Sign]:
        """If a split alone removed at least half of the nodes, return `signs` without the absences of other nodes."""
        for split in (sign.finding for sign in signs if sign.finding.kind == "split"):
            gone = split.values.get("others")
            if split.writer == loss.writer and isinstance(gone, frozenset) and 2 * len(gone) >= len(self._history.ids):
                involved = self._resolve((*gone, *loss.nodes))
                return [
                    sign
                    for sign in signs
                    if sign.finding.kind not in _ABSENCES or involved & (self._resolve(sign.finding.nodes) or involved)
                ]
        return signs

    def _select_causes_of_countdown(self, signs: list[_Sign], effect: Finding, update_ns: int) -> list[_Sign]:
        """Return the candidates that can have kept HA from updating a watchdog, or else a stalled resync."""
        warned_ns = update_ns + CLIENT_WARNING_S * SECOND
        signs = [sign for sign in signs if not self._is_removal_of_peer(sign.finding, effect)]
        ended = [sign for sign in signs if self._has_ended(sign.finding, warned_ns - HA_ROUND_S * SECOND)]
        lasting = [sign for sign in signs if sign not in ended]
        # A resync can prolong an outage that has ended. Otherwise, it must have blocked the first missed update.
        resyncs = self._resyncs.find_within(update_ns, HA_ROUND_S, CLIENT_WARNING_S if ended else HA_OVERDUE_S)
        own = (each for each in resyncs if each.writer == effect.writer and not self._has_ended(each, warned_ns))
        if not any(sign.finding.kind == "pmxcfs_missing" for sign in lasting):
            # Quorum might have returned too briefly for an update.
            lasting += [sign for sign in ended if sign.finding.kind == "quorum_lost"]
        else:  # The pmxcfs outage explains the reset, so ignore faults that began after the reset.
            lasting = [sign for sign in lasting if sign.finding.began_ns <= warned_ns + WARNING_TO_RESET_NS]
        return self._select_timely(lasting, update_ns) or [_Sign(each.time_ns, each) for each in own]

    def _select_timely(self, signs: list[_Sign], update_ns: int) -> list[_Sign]:
        """Return the candidates whose root cause began before a watchdog update was overdue.

        If no candidate qualifies, or only splits do, also include those whose root cause might have begun by then.
        A fault is always included, because it can be logged much later than its symptoms.
        """
        overdue_ns = update_ns + HA_OVERDUE_S * SECOND
        noticed_ns = overdue_ns + get_failure_detection_s(self._history) * SECOND
        roots = {sign: self.trace_causes(sign.finding)[0] for sign in signs}
        timely = [sign for sign, root in roots.items() if root.began_ns <= overdue_ns]
        if any(sign.finding.kind != "split" for sign in timely):  # Each node gives a split a different time.
            return [sign for sign, root in roots.items() if sign in timely or root.type.is_fault or root.is_current]
        return [sign for sign, root in roots.items() if root.began_ns <= noticed_ns or not _is_dated(root)]

    def _is_removal_of_peer(self, removal: Finding, effect: Finding) -> bool:
        """Return whether a removal goes back to the failure of a node that `effect` isn't about."""
        cause = self.find_direct_cause(removal) if removal.kind == "node_vanished" else None
        if cause is None or cause.kind == "split":
            return False
        return cause.kind in removal.type.superseded_by and self._is_about_other_host(cause, effect)

    def _can_stop_renewals(self, cause: Finding, fencing: Finding) -> bool:
        """Return whether a finding began early enough, and lasted long enough, to make a node's HA lock expire."""
        if cause.is_current or cause.time_ns == NO_TIME:
            return True
        takeover, began_ns = fencing.values.get("confirmed_at"), _get_countdown_start_ns(cause) or cause.began_ns
        is_late = isinstance(takeover, LogEntry) and takeover.time_ns - began_ns < (HA_LOCK_S - HA_OVERDUE_S) * SECOND
        return not (is_late or self._has_ended(cause, max(cause.began_ns, fencing.began_ns) + 2 * HA_ROUND_S * SECOND))

    def _has_ended(self, finding: Finding, time_ns: int) -> bool:
        """Return whether a pause, a removal, a loss of quorum, or an outage of pmxcfs was over before a time."""
        if finding.kind == "process_not_scheduled":
            return bool(finding.earlier_ms) and finding.time_ns < time_ns
        if finding.kind in ("node_vanished", "split") and finding.case != "crashed":
            return finding.time_ns < time_ns and bool(self._history.find_full_ring(finding.time_ns, time_ns))
        ends = map(finding.values.get, ("until", "returned_at", "restarted_at"))
        is_outage = finding.kind in ("quorum_lost", "pmxcfs_missing", "pmxcfs_blocked")
        return is_outage and any(isinstance(end, LogEntry) and end.time_ns < time_ns for end in ends)

    def _iter_candidates(self, effect: Finding) -> Iterator[_Sign]:
        for signs in self._series:
            alike = signs[0].finding
            if self._fits(alike, effect):
                nearest = (
                    sign for sign in self._iter_nearest_signs(signs, effect) if _is_in_effect(sign.finding, effect)
                )
                nearest = (sign for sign in nearest if not self._began_too_late(sign.finding, effect))
                nearest = (sign for sign in nearest if not self._follows_captured_pause(effect, sign.finding))
                nearest = (sign for sign in nearest if not self._has_outlasted_split(effect, sign.finding))
                yield from islice((sign for sign in nearest if not self._are_separate(effect, sign)), 1)

    def _began_too_late(self, cause: Finding, effect: Finding) -> bool:
        """Return whether a finding certainly began after a possible effect, although their lines are close enough."""
        if cause.is_current or effect.is_current or NO_TIME in (cause.time_ns, effect.time_ns):
            return False
        if cause.kind == "process_not_scheduled" and cause.earlier_ms:  # corosync has measured the pause.
            return cause.writer == effect.writer and cause.began_ns > effect.time_ns + SECOND
        if cause.kind == "quorum_lost" and isinstance(lost := effect.values.get("lock_lost_at"), LogEntry):
            return cause.time_ns > lost.time_ns + HA_OVERDUE_S * SECOND  # The lock was lost much earlier.
        if (cause.kind, effect.kind) == ("split", "qdevice_unreachable") and cause.earlier_ms:
            return cause.began_ns > effect.time_ns - SAME_MOMENT_S * SECOND  # A connection takes longer to time out.
        # HA reports a node long after the last contact, so an unrelated fault can begin in between.
        limit_s = get_window_s(cause.type.logged_within, self._history) + HA_ROUND_S
        is_late = cause.began_ns > effect.began_ns + limit_s * SECOND
        return is_late and effect.kind == "node_fenced" and cause.type.category is FindingCategory.CAUSE

    def _fits(self, cause: Finding, effect: Finding) -> bool:
        """Return whether the kinds and the nodes of two findings allow one to have led to the other."""
        if (cause.kind, effect.kind) == ("node_fenced", "node_unreachable"):
            return False  # The decision of the HA master breaks no link.
        listed = (*effect.type.superseded_by, *(effect.caused_by or effect.type.caused_by))
        if effect.kind == "node_fenced" and cause.kind in listed and self._is_about_fenced_node(cause, effect):
            return True
        if cause.kind in effect.type.superseded_by:  # One failure is seen from two sides, as in a crash and a removal.
            return not cause.nodes or not self._resolve(cause.nodes).isdisjoint(self._resolve(effect.nodes))
        if (cause.kind, effect.kind, cause.writer) == ("fenced_by_watchdog", "quorum_awaited", effect.writer):
            return False  # A node's own reset doesn't keep it from finding its peers.
        if effect.caused_by is not None:
            is_related = cause.kind in effect.caused_by
        else:
            is_related = cause.kind in effect.type.caused_by or (
                (cause.type.category, effect.type.category) == (FindingCategory.CAUSE, FindingCategory.FAILURE)
                and not (cause.type.is_linked_by_name or effect.type.is_linked_by_name)
                and effect.kind not in cause.type.caused_by
            )
        is_local = not (cause.type.affects_peers or effect.is_current)  # The current state includes indirect effects.
        needs_same_node = is_local or (cause.type.is_host_local and effect.type.is_host_local)
        return is_related and not (needs_same_node and self._is_about_other_host(cause, effect))

    def _is_about_fenced_node(self, cause: Finding, fencing: Finding) -> bool:
        """Return whether a finding is probably about a fenced node. HA logs a node's name, but corosync logs its ID."""
        ids = (str(self._node_ids.get(name, "")) for name in fencing.nodes)
        return not self._resolve(cause.nodes).isdisjoint(self._resolve((*fencing.nodes, *ids)))

    @cached_property
    def _node_ids(self) -> dict[str, int]:
        return assign_node_ids(self._history)

    def _is_about_other_host(self, cause: Finding, effect: Finding) -> bool:
        """Return whether two findings are certainly about different nodes. An ID without a name could be any node."""
        hosts, affected = self._resolve(cause.nodes), self._resolve(effect.nodes)
        if not hosts or not affected or hosts & affected:
            return False
        return hosts == {effect.writer} or not any(node.isdecimal() for node in affected)

    def _iter_nearest_signs(self, signs: TimeIndexedList[_Sign], effect: Finding) -> Iterator[_Sign]:
        """Yield the signs of a possible cause that are nearest to an effect, if they are near enough."""
        cause = signs[0].finding
        if effect.is_current or cause.is_current or NO_TIME in (effect.time_ns, cause.time_ns):
            yield signs[-1]
            return
        names = (cause.type.get_duration(), effect.type.follows_within)
        reach_s = max(get_window_s(name, self._history) for name in names if name is not None)
        earlier = signs.find_last_before(effect.time_ns + 1)
        if cause.kind == "packet_loss" and effect.kind in _RING_FAILURES and earlier is not None:
            # Severe packet loss is logged continuously. A capture shows it only while there is a ring.
            since_ns = earlier.time_ns - REACTION_S * SECOND
            if self._history.find_full_ring(since_ns, effect.began_ns):
                reach_s = REACTION_S  # The cluster had recovered, so a failure after a quiet period is a new fault.
            elif self._history.logs.captured_ns is None:
                reach_s = get_window_s("failure_detection", self._history)
        if isinstance(update := effect.values.get("last_update"), TimeRelativeToEntry):
            simultaneous = signs.find_within(effect.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
            yield from (sign for sign in simultaneous if is_reset_by_pause(effect, sign.finding))
            # If there were several outages, the first one stopped the updates of the watchdog.
            period_s = min(update.ms / 1000, HA_ROUND_S + get_membership_change_s(self._history))
            yield from signs.find_within(update.time_ns, 0, period_s)[:1]
        if (cause.kind, effect.kind) == ("fenced_by_watchdog", "node_fenced"):  # HA can give up before the reset.
            yield from signs.find_within(effect.time_ns, 0, WATCHDOG_S)[:1]
        if earlier is not None and earlier.time_ns >= min(effect.time_ns, effect.began_ns) - reach_s * SECOND:
            yield earlier
        yield from signs.find_within(effect.time_ns, 0, get_window_s(cause.type.logged_within, self._history))[:1]

    def _rank_cause(self, sign: _Sign, effect: Finding) -> tuple[bool, bool, bool, bool, int, int]:
        cause, chain = sign.finding, self.trace_causes(sign.finding)
        is_same_node = not self._resolve((*cause.nodes, cause.writer)).isdisjoint(self._resolve(effect.nodes))
        is_from_fault = any(step.type.is_fault and not step.is_current for step in chain)
        is_earlier = cause.began_ns <= effect.time_ns
        is_from_fault &= is_earlier or is_same_node or cause.kind != "corosync_gave_up"  # An exit is logged promptly.
        return not cause.is_current, is_from_fault, is_earlier, is_same_node, len(chain), sign.time_ns

    def _resolve(self, nodes: Iterable[str]) -> frozenset[str]:
        return self._history.resolve_names(nodes)


def _get_countdown_start_ns(finding: Finding) -> int | None:
    """Return the time of the last update if a finding is about a watchdog that counted down, or else None."""
    update = finding.values.get("last_update")
    if not isinstance(update, TimeRelativeToEntry) or finding.time_ns == NO_TIME or finding.case == "clock_jumped":
        return None
    return update.time_ns if finding.kind == "watchdog_warning" or "has_expired" in finding.values else None


def _is_dated(finding: Finding) -> bool:
    """Return whether a finding is a change of the membership or of quorum that was logged as soon as it happened."""
    is_prompt = any(line.process in (COROSYNC, PMXCFS) for line in finding.evidence)
    is_prompt &= finding.kind in ("split", "node_vanished") or not finding.might_be_earlier
    return is_prompt and finding.kind in (*_ABSENCES, "quorum_lost")


def is_reset_by_pause(reset: Finding, pause: Finding) -> bool:
    """Return whether the watchdog device fired, without an expiry in watchdog-mux, as a long enough pause ended."""
    is_long = pause.kind == "process_not_scheduled" and pause.earlier_ms >= 1000 * DEVICE_TIMEOUT_S
    is_logged = reset.kind == "fenced_by_watchdog" and "is_time_logged" in reset.values
    return is_long and is_logged and "has_expired" not in reset.values and abs(reset.time_ns - pause.time_ns) <= SECOND


def _is_in_effect(cause: Finding, effect: Finding) -> bool:
    """Return False if `cause` is a stop of pmxcfs, and `effect` began while pmxcfs was running."""
    if cause.kind != "pmxcfs_stopped":
        return True
    update, until = effect.values.get("last_update"), cause.values.get("until")
    began_ns = update.time_ns if isinstance(update, TimeRelativeToEntry) else effect.began_ns
    is_over = isinstance(until, LogEntry) and (effect.is_current or until.time_ns < began_ns)
    return not is_over and (effect.is_current or cause.time_ns <= began_ns + HA_OVERDUE_S * SECOND)


def _iter_signs(finding: Finding) -> Iterator[_Sign]:
    """Yield the start of a finding and the times of its later lines."""
    yield _Sign(NO_TIME if finding.time_ns == NO_TIME else finding.began_ns, finding)
    since_ns = finding.began_ns
    if finding.type.is_routine and finding.time_ns < since_ns:  # A shutdown has effects before corosync stops.
        yield _Sign(finding.time_ns, finding)
    if finding.case == "daemon_exited" and finding.time_ns != NO_TIME:  # The node remains a member until its reset.
        yield _Sign(since_ns + RESET_AFTER_EXPIRY_S * SECOND, finding)
    yield from (_Sign(line.time_ns, finding) for line in finding.evidence if line.time_ns > since_ns)

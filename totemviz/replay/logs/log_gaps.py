"""Detection of the places where lines must be missing from a log.

A healthy node logs nothing for days, so a pause alone proves nothing. Lines are missing if a state outlasts its
deadline, if a membership change doesn't start from the previous membership, or if a daemon starts twice in a row.
They are also missing if pmxcfs on another node stops listing a node, and no log shows what happened to that node,
or if pmxcfs lists a node again although that node's own log ends while it is in another partition.
Finally, they are missing if a log ends while corosync stops, or before a link comes up at its other end.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.ha.daemon_base import ROUND_S
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S, RESET_AFTER_EXPIRY_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS
from totemviz.pmxcfs.effects import PmxcfsExited
from totemviz.replay.logs.events_from_lines import UNLOGGED_RING, DraftEvent, LogEvents
from totemviz.replay.logs.group_departures import (
    GroupDeparture,
    find_common_group,
    find_group_departures,
    iter_wider_groups,
    stays_in_status_group,
)
from totemviz.replay.logs.timestamps import SAME_MOMENT_S
from totemviz.state.cluster_data import PLANNED_STOP_FINDING
from totemviz.totem.effects import Log, MembershipInstalled, StateEntered
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

_MAX_LOST_LOCK_NS = (CLIENT_TIMEOUT_S + RESET_AFTER_EXPIRY_S) * SECOND
_MAX_LRM_REACTION_NS = 2 * ROUND_S * SECOND
_REBOOT_NS = 120 * SECOND
"""How long a fenced node is assumed to stay offline if no log shows its boot."""
_RESTARTS = (ev.NodeBooted, ev.NodeFenced, ev.NodePoweredOff)
_COROSYNC_CHANGES = (StateEntered, DaemonExited, ev.ProcessStarted, *_RESTARTS)
_SIGNS_OF_LIFE = (QuorumChanged, StateEntered)
_ENDS = (DaemonExited, ev.NodeSilent, *_RESTARTS)
_LRM_CHANGES = (ev.LrmStateChanged, ev.WatchdogExpired, *_RESTARTS)


def find_log_gaps(drafts: list[DraftEvent], timeouts_ms: dict[str, int]) -> Iterator[DraftEvent]:
    """Yield a `LogInterrupted` event for each gap. `drafts` has the events of all nodes in time order."""
    by_node: defaultdict[int, list[DraftEvent]] = defaultdict(list)
    for draft in drafts:
        by_node[draft.node].append(draft)
    witnesses = {draft.node for draft in drafts if isinstance(draft.body, MembershipInstalled)}
    # Forming a membership can take two attempts.
    max_forming_ns = 2 * (timeouts_ms["token"] + timeouts_ms["consensus"]) * MS
    for node, own in by_node.items():
        deadlines_ns = (*_iter_missed_deadlines(own, drafts[-1], max_forming_ns), *_iter_missed_boots(own, drafts[-1]))
        deadlines_ns += (*_iter_unwitnessed_hangs(own, is_only_log=witnesses == {node}),)
        deadlines_ns += (*_iter_unwitnessed_exits(own if witnesses == {node} else []),)
        deadlines_ns += (*_iter_unlogged_pmxcfs_exits([] if node in witnesses else own),)
        # If the logs have memberships, those outdate the reports about links.
        deadlines_ns += (*(_iter_unfinished_stop(own) if witnesses else _iter_missed_links(own, by_node)),)
        for time_ns in {*deadlines_ns, *_iter_missed_changes(own), *_iter_missed_lock_loss(own, drafts[-1])}:
            yield DraftEvent(time_ns, len(drafts), node, ev.LogInterrupted(), inferred=True)
    if not any(isinstance(draft.body, ev.HaStateChanged) and draft.body.subject == "service" for draft in drafts):
        for own in by_node.values():
            yield from _iter_unlogged_guest_stops(own)


def _iter_unlogged_guest_stops(own: list[DraftEvent]) -> Iterator[DraftEvent]:
    """Yield a gap after the start of a guest if, with no stop in between, it starts again or its LRM becomes idle."""
    gaps: dict[str, DraftEvent] = {}
    for draft in own:
        match draft.body:
            case ev.GuestStarted(guest=guest):
                if guest in gaps and gaps[guest].time_ns < draft.time_ns:
                    yield gaps[guest]
                gap = ev.LogInterrupted(guest)
                gaps[guest] = DraftEvent(draft.time_ns + SECOND, draft.position, draft.node, gap, inferred=True)
            case ev.GuestStopped(guest=guest):
                gaps.pop(guest, None)
            case ev.LrmStateChanged(old="active", new="wait_for_agent_lock"):
                yield from gaps.values()
        if isinstance(draft.body, _LRM_CHANGES):
            gaps.clear()


def find_unlogged_departures(events: LogEvents, timeouts_ms: dict[str, int]) -> Iterator[DraftEvent]:
    """Yield a `LogInterrupted` event for each node that still seems to be running when it leaves the pmxcfs group.

    The other nodes notice a failure only after the timeouts, so the gap begins that much earlier, but after the node's
    last line. A node that leaves only the database group is still a member, so its log has no gap. If the node's own
    log shows its return, also yield the event that ends the gap.
    """
    delay_ns = (timeouts_ms["token"] + timeouts_ms["consensus"]) * MS
    for node, entry in find_group_departures(events.history):
        observer = events.history.find_host(entry.node)
        if observer is not None and stays_in_status_group(observer, node, entry.time_ns, SAME_MOMENT_S):
            continue
        left_ns = events.locate(entry)[0]
        own = [draft for draft in events.drafts if draft.node == node and draft.time_ns <= left_ns]
        changes = [draft for draft in own if isinstance(draft.body, (*_SIGNS_OF_LIFE, *_ENDS))]
        if changes and isinstance(max(changes, key=lambda draft: draft.order).body, _SIGNS_OF_LIFE):
            time_ns = min(left_ns, max(left_ns - delay_ns, max(draft.time_ns for draft in own) + SECOND))
            yield DraftEvent(time_ns, len(events.drafts), node, ev.LogInterrupted(), inferred=True)
            yield from _iter_return_to_group(events, GroupDeparture(node, entry))


def _iter_return_to_group(events: LogEvents, departure: GroupDeparture) -> Iterator[DraftEvent]:
    """If a dropped node rejoins the pmxcfs group and logs no change of quorum, infer that it is still quorate.

    pmxcfs logs only changes of quorum, and a node that has stalled can return without any.
    """
    node, entry = departure
    observer = events.node_ids[entry.node]
    hosts = (host for host in events.history.hosts if events.node_ids.get(host.name) == node)
    line = next(filter(None, (find_common_group(host, observer, entry) for host in hosts)), None)
    if line is None:
        return
    time_ns, position = events.locate(line)
    until_ns = time_ns + SAME_MOMENT_S * SECOND
    changes = [draft for draft in events.drafts if isinstance(draft.body, (*_SIGNS_OF_LIFE, *_ENDS))]
    latest = {
        draft.node: draft for draft in sorted(changes, key=lambda draft: draft.order) if draft.time_ns <= until_ns
    }
    bodies = [latest[each].body for each in (node, observer) if each in latest]
    is_quorate = all(isinstance(body, QuorumChanged) and body.quorate for body in bodies)
    if is_quorate and latest[node].time_ns < entry.time_ns:
        body = QuorumChanged(True, ev.UNKNOWN, ev.UNKNOWN, ev.UNKNOWN, UNLOGGED_RING, ())
        yield DraftEvent(time_ns, position + 0.5, node, body, inferred=True)


def find_unlogged_returns(events: LogEvents) -> Iterator[DraftEvent]:
    """Yield a `LogInterrupted` event for each node that pmxcfs lists with nodes that its last membership lacks."""
    drafts = sorted(events.drafts, key=lambda draft: draft.order)
    rings = [(draft, draft.body.members) for draft in drafts if isinstance(draft.body, MembershipInstalled)]
    for node, (last, members) in {draft.node: (draft, members) for draft, members in rings}.items():
        since_ns = last.time_ns + SAME_MOMENT_S * SECOND
        lines = () if last.inferred else iter_wider_groups(events.history, node, members)
        places = [place for place in map(events.locate, lines) if place[0] > since_ns]
        if places:
            time_ns, position = min(places)
            until_ns = time_ns + SAME_MOMENT_S * SECOND
            # A membership in another node's log already replaces the outdated one.
            if not any(node in others and since_ns < ring.time_ns <= until_ns for ring, others in rings):
                yield DraftEvent(time_ns, position, node, ev.LogInterrupted(), inferred=True)


def _iter_missed_deadlines(own: list[DraftEvent], last: DraftEvent, max_forming_ns: int) -> Iterator[int]:
    """Yield the times by which a node should have logged a new membership, or the outcome of a lost HA lock."""
    for types, limit_ns in (
        (_COROSYNC_CHANGES, max_forming_ns),
        ((*_LRM_CHANGES, ev.HaLockChanged), _MAX_LOST_LOCK_NS),
    ):
        for change, following in pairwise([*(draft for draft in own if isinstance(draft.body, types)), last]):
            if _is_temporary(change.body) and following.time_ns > change.time_ns + limit_ns:
                yield change.time_ns + limit_ns


def _iter_missed_lock_loss(own: list[DraftEvent], last: DraftEvent) -> Iterator[int]:
    """If a log ends without quorum and with an active LRM, yield the time by which the LRM should have reacted."""
    lrm, quorum, line = (
        next((draft for draft in reversed(own) if isinstance(draft.body, types)), None)
        for types in (_LRM_CHANGES, (QuorumChanged, *_RESTARTS), Log)
    )
    if lrm and quorum and line and getattr(lrm.body, "new", "") == "active":
        due_ns = quorum.time_ns + _MAX_LRM_REACTION_NS
        if isinstance(quorum.body, QuorumChanged) and not quorum.body.quorate and line.time_ns < due_ns < last.time_ns:
            yield due_ns


def _iter_missed_boots(own: list[DraftEvent], last: DraftEvent) -> Iterator[int]:
    """Yield the time by which a fenced node should have booted, unless a line shows that it booted later."""
    for change, following in pairwise([*(draft for draft in own if isinstance(draft.body, _RESTARTS)), last]):
        is_logged = isinstance(following.body, ev.NodeBooted) and not following.inferred
        if isinstance(change.body, ev.NodeFenced) and not is_logged and following.time_ns > change.time_ns + _REBOOT_NS:
            yield change.time_ns + _REBOOT_NS


def _iter_unfinished_stop(own: list[DraftEvent]) -> Iterator[int]:
    """Yield the time at which corosync began to stop, if the log shows its membership but not its exit."""
    stops_ns: list[int] = []
    for draft in reversed(own):
        body = draft.body
        if isinstance(body, _COROSYNC_CHANGES):
            yield from stops_ns[:1] if isinstance(body, StateEntered) else ()
            return
        if isinstance(body, ev.ProblemReported) and (body.finding, body.lane) == (PLANNED_STOP_FINDING, "corosync"):
            stops_ns.append(draft.time_ns)


def _iter_missed_links(own: list[DraftEvent], by_node: dict[int, list[DraftEvent]]) -> Iterator[int]:
    """If a node's log ends without a link to a peer, yield the time at which that peer logs a working link."""
    is_cut = {draft.body.target: draft.body.cut for draft in own if isinstance(draft.body, ev.LinkChanged)}
    for peer in filter(is_cut.get, is_cut):
        for draft in by_node.get(peer, ()):
            match draft.body:
                case ev.HostLinkChanged(host=host, change="up") if host == own[-1].node and draft.order > own[-1].order:
                    yield draft.time_ns
                    break


def _iter_unwitnessed_hangs(own: list[DraftEvent], *, is_only_log: bool) -> Iterator[int]:
    """Yield the time of the first missed watchdog update if a node was quorate and then stopped logging.

    The node has hung, and no peer's log would show if its corosync had hung too.
    """
    is_alone, is_quorate, line_ns = False, False, 0
    for draft in own:
        match draft.body:
            case MembershipInstalled(members=members):
                is_alone = len(members) == 1
            case QuorumChanged(quorate=quorate):
                is_quorate = quorate
            case Log():
                line_ns = draft.time_ns
            case ev.WatchdogWarned(silent_s=silent_s) if is_quorate and (is_alone or is_only_log):
                missed_ns = draft.time_ns - round((silent_s - ROUND_S) * SECOND)
                later = (each.body for each in own if each.order > draft.order)
                end = next((body for body in later if isinstance(body, (*_COROSYNC_CHANGES, ev.WatchdogChanged))), None)
                if line_ns < missed_ns and (is_alone or isinstance(end, ev.NodeFenced)):
                    yield missed_ns


def _iter_unwitnessed_exits(own: list[DraftEvent]) -> Iterator[int]:
    """Yield the time at which pmxcfs went missing, if corosync then shows no sign of life until the node goes down.

    Both might have been killed, which only the log of a peer would show.
    """
    changes = (
        each for each in own if isinstance(each.body, _COROSYNC_CHANGES) or getattr(each.body, "is_daemon_down", False)
    )
    for change, following in pairwise(changes):
        if isinstance(change.body, ev.ProblemReported) and isinstance(following.body, _RESTARTS):
            yield change.time_ns - 1


def _iter_unlogged_pmxcfs_exits(own: list[DraftEvent]) -> Iterator[int]:
    """Yield the start of each pause that ends with an unexplained start of pmxcfs. The node might have been down."""
    is_reporting = False
    for draft, following in pairwise(own):
        if isinstance(draft.body, (QuorumChanged, PmxcfsExited, ev.ProblemReported, *_RESTARTS)):
            is_reporting = isinstance(draft.body, QuorumChanged)
        is_start = isinstance(following.body, ev.ProcessStarted) and following.body.process == PMXCFS
        if is_reporting and is_start and following.time_ns > draft.time_ns + SECOND:
            yield draft.time_ns + SECOND


def _is_temporary(body: ev.Body) -> bool:
    if isinstance(body, StateEntered):
        return body.state != "OPERATIONAL"
    if isinstance(body, ev.HaLockChanged):
        return body.state == "lost"
    return isinstance(body, ev.LrmStateChanged) and body.new == "lost_agent_lock"


def _iter_missed_changes(own: list[DraftEvent]) -> Iterator[int]:
    """Yield the start of each gap that an unexpected membership or corosync start reveals.

    The gap is assumed to be the longest pause in the log since the previous membership. If the other nodes show when
    the node failed during that pause, the gap begins only then.
    """
    members: set[int] = set()
    absent: set[int] = set()
    times_ns: list[int] = []
    silences = [each for each in own if isinstance(each.body, ev.NodeSilent) and each.body.silence_kind == "gone"]
    for draft in own:
        body = draft.body
        has_left_twice = isinstance(body, MembershipInstalled) and absent & {*body.left} - {*body.joined}
        if has_left_twice or (members and _is_unexpected(draft, members)):
            start_ns, end_ns = max(pairwise([*times_ns, draft.time_ns]), key=lambda pair: pair[1] - pair[0])
            if end_ns - start_ns > SECOND:
                failures_ns = (each.time_ns - 1 for each in silences if start_ns + SECOND < each.time_ns < end_ns)
                yield next(failures_ns, start_ns + SECOND)
            members = set()
        if isinstance(body, Log):
            times_ns.append(draft.time_ns)
        elif isinstance(body, (DaemonExited, *_RESTARTS)):
            members, absent = set(), set()
        # If the exit isn't logged, it happened after the planned stop.
        elif getattr(body, "finding", "") == PLANNED_STOP_FINDING:
            times_ns = [draft.time_ns]
        elif isinstance(body, MembershipInstalled):
            members, times_ns = set() if draft.inferred else {*body.members}, [draft.time_ns]
            absent = {*body.left} - {*body.joined}


def _is_unexpected(draft: DraftEvent, members: set[int]) -> bool:
    """Return whether an event can't be the next change for a node that is in a membership."""
    body = draft.body
    if isinstance(body, MembershipInstalled):
        return members != ({*body.members} - {*body.joined}) | {*body.left}
    return isinstance(body, ev.NodeBooted) or (isinstance(body, ev.ProcessStarted) and body.process == COROSYNC)

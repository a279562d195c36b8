"""The outcome of a run, collected from the cluster state and from the history that the Timeline view draws."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import groupby, pairwise, takewhile
from operator import attrgetter
from statistics import median

import msgspec

from totemviz.api.outcome_text import format_outcome, summarize_outcome
from totemviz.api.scenario_builder import READY_TIME
from totemviz.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.state.cluster_facts import RECONNECT_NS
from totemviz.state.fact_log import NEVER_NS, FactChange
from totemviz.state.facts import BLOCKED_STATUSES, OFFLINE_STATUSES, QUORATE_STATUSES, Component, Status
from totemviz.state.forecasts import forecast_fencing
from totemviz.state.guarantees import check_guarantees
from totemviz.state.guest import STOPPED_STATES
from totemviz.state.membership_delays import MembershipDelays, measure_membership_delays
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import FORMING_STATES, has_removed
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.votes import count_votes, is_connected_to_qdevice
from totemviz.state.watchdog import WatchdogState
from totemviz.trace import events as ev
from totemviz.units import SECOND


class ChainStep(msgspec.Struct, frozen=True):
    """One step of an incident, which the Timeline view shows as a card.

    Attributes:
        time_s: The time of its first occurrence.
        kind: An identifier, such as `token_timeout`, `quorum_lost`, or `fenced`.
        text: The text of the card, in which simulated nodes have letters.
        nodes: The host names of the affected nodes.
        count: How often it occurred. For some kinds, such as `token_timeout`, this is only a lower bound.
        spread_s: The time from `time_s` until the step reached the last of its nodes or guests.
    """

    time_s: float
    kind: str
    text: str
    nodes: tuple[str, ...]
    count: int
    spread_s: float = 0


class WriteTimes(msgspec.Struct, frozen=True):
    """How long the writes to /etc/pve took, from the first fault on.

    These are the writes that you or the scenario requested. If there are none, HA's own writes are measured instead.

    Attributes:
        by_ha: Whether these are HA's own writes.
        since_s: The time from which HA's own writes are measured.
        succeeded: The number of writes that succeeded.
        failed: The number of requested writes that failed.
        hanging: The number of writes that have been waiting for more than a second, and haven't returned yet.
        median_s: The median duration of the successful writes, or None if there are none.
        longest_s: The longest duration of a successful write, or None if there is none.
        usual_s: The median duration of HA's writes before the first fault, or None for requested writes.
    """

    by_ha: bool
    since_s: float
    succeeded: int
    failed: int
    hanging: int
    median_s: float | None
    longest_s: float | None
    usual_s: float | None


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What happened in a run, apart from the normal startup. Get it from `Run.finish` or `Run.outcome`.

    `print(outcome)` shows the same text as `totemviz run --headless`. Nodes are given by host name, and guests by their
    HA ID, such as `vm:130`.

    Attributes:
        duration_s: The length of the run.
        letters: The letter of each node, for all nodes.
        has_ha: Whether any guest is HA-managed. Otherwise, no node can be fenced.
        fenced: The nodes that their watchdog has reset.
        removed: The nodes that were removed from the membership at some time. A split without a larger side doesn't
            count.
        left: The nodes that left the membership with a leave message at some time, and were never removed.
        restarted: The nodes on which corosync stopped at some time, and is running again at the end.
        rebooted: The nodes in `restarted` that also booted again after a shutdown, a power loss, or a reset.
        kept_quorum: The nodes that have had quorum without interruption since they first got it. An added node counts
            only if it got quorum before any node lost it or left. The nodes in `stale_quorum_s` don't count.
        without_quorum_s: The total time that a node was running without quorum, for each node that lost it.
        stale_quorum_s: The total time that a node still reported quorum although its membership had too few votes, if
            that was more than a second. corosync updates the status only when a membership change is complete.
        stale_quorate: The nodes in `stale_quorum_s` whose status is still stale at the end.
        blocked_writes_s: The longest time for which a membership change blocked the writes of a node that had quorum
            before, if that exceeds `longest_token_wait_s` by more than a second. It omits a node if its own pmxcfs
            was blocked or one of its processes was paused.
        partitions: The members of each membership at the end. There are several if the cluster is split.
        forming: The nodes that are still forming a membership or counting its votes at the end. Until they finish,
            their partition and their quorum are provisional.
        quorate: The nodes that have quorum at the end, except those that have yet to notice their removal.
        inquorate: The nodes that are running without quorum at the end.
        offline: The nodes that have no power at the end, or haven't booted yet after being fenced.
        without_corosync: The nodes that have power at the end, but on which corosync isn't running.
        hanging: The nodes on which corosync is paused or blocked at the end.
        without_pmxcfs: The nodes on which pmxcfs is blocked, has failed, or has stopped at the end.
        qdevice_votes_for: The nodes that have the QDevice's vote at the end, or None if there is no QDevice.
        earlier_qdevice_votes: The (start time, nodes) of each earlier period in which only some nodes had its vote.
        needs_qdevice: Whether the nodes that have quorum at the end have too few votes without the QDevice.
        pending_resets_s: The time left until a reset, for each node whose watchdog is counting down at the end.
        watchdog_margin_s: The least time that any watchdog had left before it would have expired, or None if none was
            armed. It is about 50 s in a healthy cluster, and 0 if a watchdog expired.
        downtime_s: The total time that each guest wasn't running, up to the end of the run. The time from a requested
            stop until HA requests the next start doesn't count.
        guests_down: The guests that aren't running at the end.
        guests_stopped: The guests in `guests_down` that HA keeps stopped on request.
        writes: How long writes to /etc/pve took, or None if there were none.
        longest_token_wait_s: The longest time that a node waited for the token. Below the token timeout, this is
            usually an idle pause. Above it, the node couldn't write for at least that long.
        token_timeout_s: The token timeout at the end. If it differs between the nodes, this is the shortest one.
        token_timeouts_s: The token timeout of each node that runs corosync at the end.
        guarantees: The status of each guarantee at the end, as from `Recording.guarantees`.
        chain: The steps of the incident, as from `Recording.chain`, but without a slow startup.
    """

    duration_s: float
    letters: dict[str, str]
    has_ha: bool
    fenced: tuple[str, ...]
    removed: tuple[str, ...]
    left: tuple[str, ...]
    restarted: tuple[str, ...]
    rebooted: tuple[str, ...]
    kept_quorum: tuple[str, ...]
    without_quorum_s: dict[str, float]
    stale_quorum_s: dict[str, float]
    stale_quorate: tuple[str, ...]
    blocked_writes_s: dict[str, float]
    partitions: tuple[tuple[str, ...], ...]
    forming: tuple[str, ...]
    quorate: tuple[str, ...]
    inquorate: tuple[str, ...]
    offline: tuple[str, ...]
    without_corosync: tuple[str, ...]
    hanging: tuple[str, ...]
    without_pmxcfs: tuple[str, ...]
    qdevice_votes_for: tuple[str, ...] | None
    earlier_qdevice_votes: tuple[tuple[float, tuple[str, ...]], ...]
    needs_qdevice: bool
    pending_resets_s: dict[str, float]
    watchdog_margin_s: float | None
    downtime_s: dict[str, float]
    guests_down: tuple[str, ...]
    guests_stopped: tuple[str, ...]
    writes: WriteTimes | None
    longest_token_wait_s: float
    token_timeout_s: float
    token_timeouts_s: dict[str, float]
    guarantees: dict[str, str]
    chain: tuple[ChainStep, ...]

    @property
    def summary(self) -> str:
        """The outcome in one sentence."""
        return summarize_outcome(self)

    def __str__(self) -> str:
        return "\n".join(format_outcome(self))

    __repr__ = __str__  # A notebook shows the result of `finish` in this way.


def list_chain(session: Session) -> tuple[ChainStep, ...]:
    """Return the steps of all incidents in a session whose cursor is at the end."""
    history, nodes = session.history, session.cursor.state.nodes
    history.update(session.cursor_time_ns)
    return tuple(
        ChainStep(
            step.time_ns / SECOND,
            step.kind,
            " ".join(history.describe(step)).strip(),
            tuple(nodes[nodeid].info.name for nodeid in sorted(step.nodes) if nodeid in nodes),
            1 + len(step.repeats_ns),
            step.spread_ns / SECOND,
        )
        for step in history.steps
    )


def list_guarantees(session: Session) -> dict[str, str]:
    """Return the status of each guarantee at the session's cursor."""
    return {name.value: verdict.status.value for name, verdict in check_guarantees(session.cursor.state).items()}


def build_outcome(session: Simulation) -> Outcome:
    """Return the outcome of a simulation whose cursor is at the end."""
    steps, history, state, world = list_chain(session), session.history, session.cursor.state, session.world
    quorum_changes = [change for change in history.data.facts.changes if change.key.component is Component.QUORUM]
    started_ns = _find_end_of_startup_ns(quorum_changes, session)
    chain = tuple(step for step in steps if step.time_s > started_ns / SECOND)
    restarted, kept_quorum = _list_restarted(quorum_changes, session), _list_kept_quorum(quorum_changes, session)
    quorum_changes = [change for change in quorum_changes if change.time_ns > started_ns]
    now_ns, nodes = world.now_ns, {node.info.name: node for _, node in sorted(state.nodes.items())}
    start_ns = min((applied.intervention.at for applied in world.applied), default=0) or READY_TIME
    resets_ns = {forecast.node: forecast.due_ns for forecast in forecast_fencing(state, now_ns)}
    outages_ns = {
        name: _measure_quorum_loss_ns(quorum_changes, node.info.nodeid, now_ns) for name, node in nodes.items()
    }
    measured = [event for event in session.timeline if type(event.body) in _MEASURED_TYPES]

    def select(condition: Callable[[NodeSnapshot], object]) -> tuple[str, ...]:
        return tuple(name for name, node in nodes.items() if condition(node))

    def list_affected(kind: str) -> tuple[str, ...]:
        return select(lambda node: any(node.info.name in step.nodes for step in chain if step.kind == kind))

    current = select(lambda node: node.corosync_alive and not _is_outdated(node, session))
    quorate = {name: nodes[name] for name in current if nodes[name].quorate}
    quorate_votes = count_votes(state, [node.info.nodeid for node in quorate.values()])
    voters = select(lambda node: node.qdevice_vote == "granted" and is_connected_to_qdevice(state, node.info.nodeid))
    hanging = select(lambda node: find_process_stall(node, "corosync", now_ns))
    removed = list_affected("removed")
    down = {name: guest for name, guest in sorted(state.guests.items()) if guest.is_interrupted}
    timeouts_s = {
        name: state.get_timeout_ms(nodes[name].info.nodeid, "token") / 1000
        for name in select(lambda node: node.corosync_alive)
    }
    delays = measure_membership_delays(session.cursor.state, session.timeline, quorum_changes, start_ns, now_ns)
    stale_s = _select_longer_s(delays, attrgetter("stale_quorum_ns"), SECOND)
    blocked = {*list_affected("pmxcfs_blocked"), *list_affected("pause")}
    unblocked_delays = {name: each for name, each in delays.items() if name not in blocked}
    token_wait_ns = history.data.token_waits.get_peak(min(start_ns, now_ns), now_ns)
    return Outcome(
        duration_s=now_ns / SECOND,
        letters={name: node.info.letter or name for name, node in nodes.items()},
        has_ha=world.has_ha,
        fenced=list_affected("fenced"),
        removed=removed,
        left=tuple(name for name in list_affected("left") if name not in removed),
        restarted=restarted,
        rebooted=tuple(name for name in restarted if nodes[name].booted_ns >= 0),
        kept_quorum=select(lambda node: node.info.name in kept_quorum and node.info.name not in stale_s),
        without_quorum_s={name: outage_ns / SECOND for name, outage_ns in outages_ns.items() if outage_ns},
        stale_quorum_s=stale_s,
        stale_quorate=select(lambda node: node.info.name in stale_s and delays[node.info.name].is_quorum_stale),
        blocked_writes_s=_select_longer_s(unblocked_delays, attrgetter("longest_change_ns"), token_wait_ns + SECOND),
        partitions=tuple(
            tuple(name for name in current if nodes[name].members == members)
            for members in dict.fromkeys(nodes[name].members for name in current if nodes[name].members)
        ),
        forming=select(lambda node: _is_forming(node) and node.info.name not in hanging),
        quorate=tuple(quorate),
        inquorate=select(lambda node: node.corosync_alive and not node.quorate),
        offline=select(lambda node: node.is_powered_off),
        without_corosync=select(lambda node: not (node.is_powered_off or node.corosync_alive)),
        hanging=hanging,
        without_pmxcfs=select(lambda node: _get_status(node, Component.PMXCFS, session) in _UNUSABLE_STATUSES),
        qdevice_votes_for=None if state.qdevice is None else tuple(name for name in voters if name in current),
        earlier_qdevice_votes=_list_earlier_qdevice_votes(session, started_ns),
        needs_qdevice=any(quorate_votes < node.quorum for name, node in quorate.items() if name in voters),
        pending_resets_s={
            state.nodes[nodeid].info.name: max(0, reset_ns - now_ns) / SECOND
            for nodeid, reset_ns in sorted(resets_ns.items())
        },
        watchdog_margin_s=_measure_watchdog_margin_s(measured, now_ns),
        downtime_s={name: guest.get_downtime_ns(now_ns) / SECOND for name, guest in sorted(state.guests.items())},
        guests_down=tuple(down),
        guests_stopped=tuple(
            name for name, guest in down.items() if guest.state in STOPPED_STATES or guest.down_since_ns < 0
        ),
        writes=_measure_writes(measured, start_ns, now_ns, has_ha=world.has_ha),
        longest_token_wait_s=token_wait_ns / SECOND,
        token_timeout_s=min(timeouts_s.values(), default=history.data.get_timeout_ns("token", now_ns) / SECOND),
        token_timeouts_s=timeouts_s,
        guarantees=list_guarantees(session),
        chain=chain,
    )


_UNUSABLE_STATUSES = BLOCKED_STATUSES | {Status.FAILED, Status.KILLED, Status.CRASHED, Status.EXITED, Status.STOPPED}
_MEASURED_TYPES = frozenset({ev.WriteStarted, ev.WriteFinished, ev.WatchdogChanged, ev.NodeFenced, ev.NodePoweredOff})


def _select_longer_s(
    delays: dict[str, MembershipDelays], get_time_ns: Callable[[MembershipDelays], int], limit_ns: int
) -> dict[str, float]:
    """Return one of the times in seconds, for each node on which it exceeds `limit_ns`."""
    return {name: get_time_ns(each) / SECOND for name, each in delays.items() if get_time_ns(each) > limit_ns}


def _get_status(node: NodeSnapshot, component: Component, session: Simulation) -> Status:
    return session.history.data.facts.get_fact(node.info.nodeid, component).status


def _is_outdated(node: NodeSnapshot, session: Simulation) -> bool:
    """Return whether a node has yet to notice its removal, so that its view of the members and of quorum is outdated.

    A member that is alone without quorum hasn't removed anyone, because it might have just restarted.
    """
    peers = (peer for nodeid, peer in session.cursor.state.nodes.items() if nodeid in node.members)
    is_removed = any(peer.quorate and not _is_forming(peer) and has_removed(peer, node.info.nodeid) for peer in peers)
    return is_removed or _get_status(node, Component.QUORUM, session) is Status.QUORUM_OUTDATED


def _is_forming(node: NodeSnapshot) -> bool:
    """Return whether corosync is forming a membership, or hasn't decided yet whether its new membership has quorum."""
    return node.corosync_alive and (node.state in FORMING_STATES or node.quorum_ring_id != node.ring_id)


def _list_earlier_qdevice_votes(session: Simulation, started_ns: int) -> tuple[tuple[float, tuple[str, ...]], ...]:
    """Return the periods for `Outcome.earlier_qdevice_votes`. Brief gaps between the nodes' votes are ignored."""
    changes = (change for change in session.history.data.facts.changes if change.key.component is Component.QDEVICE)
    answers = (change for change in changes if change.fact.status is not Status.AWAITING_VOTE)
    starts = [next(group) for _, group in groupby(answers, key=attrgetter("fact"))]
    nodes = session.cursor.state.nodes
    return tuple(
        (start.time_ns / SECOND, tuple(nodes[nodeid].info.name for nodeid in sorted(start.fact.nodes)))
        for start, end in pairwise(starts)
        if start.fact.status is Status.VOTES_FOR_SOME and started_ns < start.time_ns < end.time_ns - RECONNECT_NS
    )


def _list_restarted(quorum_changes: list[FactChange], session: Simulation) -> tuple[str, ...]:
    """Return the running nodes whose quorum lane has a gap, which it gets when corosync stops."""
    stopped = {
        change.key.owner
        for change in quorum_changes
        if change.old_fact.status in (Status.QUORATE, Status.NO_QUORUM, Status.QUORUM_OUTDATED, Status.QUORUM_PENDING)
        and change.fact.status in (Status.NO_COROSYNC, *OFFLINE_STATUSES)
    }
    nodes = sorted(session.cursor.state.nodes.items())
    return tuple(node.info.name for nodeid, node in nodes if node.corosync_alive and nodeid in stopped)


def _list_kept_quorum(quorum_changes: list[FactChange], session: Simulation) -> tuple[str, ...]:
    """Return the nodes that have quorum and, according to their lanes, never lost it. Omit nodes added late."""
    changes = [each for each in quorum_changes if not {each.old_fact.status, each.fact.status} <= QUORATE_STATUSES]
    interrupted = {change.key.owner for change in changes if change.old_fact.status in QUORATE_STATUSES}
    before = takewhile(lambda change: change.old_fact.status not in QUORATE_STATUSES, changes)
    early = {change.key.owner for change in before if change.fact.status is Status.QUORATE}
    kept = {*early, *(node.nodeid for node in session.history.data.start.nodes)} - interrupted
    nodes = sorted(session.cursor.state.nodes.items())
    return tuple(node.info.name for nodeid, node in nodes if node.quorate and nodeid in kept)


def _find_end_of_startup_ns(quorum_changes: list[FactChange], session: Simulation) -> int:
    """Return when all nodes first had quorum, or -1 unless that was before `READY_TIME` and any intervention.

    A large cluster takes so long to start that the Timeline view shows it as a loss of quorum.
    """
    quorate_ns: dict[int | str, int] = {}
    for change in quorum_changes:
        if change.fact.status is Status.QUORATE:
            quorate_ns.setdefault(change.key.owner, change.time_ns)
    end_ns = max(quorate_ns.get(node.nodeid, NEVER_NS) for node in session.conf.nodes)
    first_fault_ns = min((applied.intervention.at for applied in session.world.applied), default=NEVER_NS)
    return end_ns if end_ns < min(first_fault_ns, READY_TIME) else -1


def _measure_quorum_loss_ns(quorum_changes: list[FactChange], nodeid: int, now_ns: int) -> int:
    """Return the total time for which a node's quorum lane shows no quorum."""
    changes = [change for change in quorum_changes if change.key.owner == nodeid]
    periods = zip(changes, pairwise([*(change.time_ns for change in changes), now_ns]), strict=True)
    return sum(end_ns - start_ns for change, (start_ns, end_ns) in periods if change.fact.status is Status.NO_QUORUM)


def _measure_watchdog_margin_s(events: Iterable[ev.Event], now_ns: int) -> float | None:
    """Return the least time that was left until an expiry whenever a deadline was replaced, or at the end."""
    resets_ns: dict[int, int] = {}
    left_ns = []
    for event in events:
        body = event.body
        if isinstance(body, ev.WriteStarted | ev.WriteFinished):
            continue
        if event.node in resets_ns:
            left_ns.append(resets_ns.pop(event.node) - event.time_ns)
        if isinstance(body, ev.WatchdogChanged) and body.state == WatchdogState.EXPIRED:
            return 0.0
        if isinstance(body, ev.WatchdogChanged) and body.reset_ns >= 0:
            resets_ns[event.node] = body.reset_ns
    left_ns += [reset_ns - now_ns for reset_ns in resets_ns.values()]
    return max(0, min(left_ns) - RESET_AFTER_EXPIRY_S * SECOND) / SECOND if left_ns else None


def _measure_writes(events: list[ev.Event], start_ns: int, now_ns: int, *, has_ha: bool) -> WriteTimes | None:
    """Return the statistics of the requested writes, or else of HA's writes from `start_ns` on."""
    starts = ((event.body, event.time_ns) for event in events if isinstance(event.body, ev.WriteStarted))
    started = {body.write: time_ns for body, time_ns in starts if _is_measured(body, has_ha=has_ha)}
    finished = {event.body.write: event.body for event in events if isinstance(event.body, ev.WriteFinished)}
    requested = [number for number in started if number > 0]
    numbers = requested or [number for number, time_ns in started.items() if time_ns >= start_ns]
    if not numbers:
        return None
    ended = [finished[number] for number in numbers if number in finished]
    durations_s = _list_durations_s(ended)
    earlier_s = _list_durations_s(
        write for number, write in finished.items() if started.get(number, start_ns) < start_ns
    )
    return WriteTimes(
        by_ha=not requested,
        since_s=start_ns / SECOND,
        succeeded=len(durations_s),
        failed=len(ended) - len(durations_s) if requested else 0,  # HA's attempts to take a lock fail routinely.
        hanging=sum(number not in finished and now_ns - started[number] > SECOND for number in numbers),
        median_s=median(durations_s) if durations_s else None,
        longest_s=max(durations_s, default=None),
        usual_s=median(earlier_s) if earlier_s and not requested else None,
    )


def _is_measured(write: ev.WriteStarted, *, has_ha: bool) -> bool:
    """Return whether a write was requested or is HA's. A new node also writes, to create its directory in `nodes`."""
    return write.write > 0 or (has_ha and write.path.rpartition("/")[0] != "nodes")


def _list_durations_s(writes: Iterable[ev.WriteFinished]) -> list[float]:
    """Return the duration of each successful write."""
    return [write.took_ns / SECOND for write in writes if write.result is not None and write.result >= 0]

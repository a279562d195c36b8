"""Compares the facts, lanes, and headlines of exported logs with the truth, as a part of `read_back_causes`.

A claim must be true when it first appears. An excerpt can omit its end, so it can remain after it has become untrue.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator
from itertools import permutations, product
from math import inf
from typing import NamedTuple

from tests.replay.exported_runs import (
    CUT,
    DEAD,
    DETECTION_S,
    GUEST_DOWN,
    ISOLATED,
    LOCK_S,
    NO_QUORUM,
    NOT_WRITABLE,
    OFF,
    OUTSIDE_GROUP,
    PAUSED,
    SILENT,
    STOPPED,
    TOLERANCE_S,
    ExportedRun,
    name_fact,
)
from tests.replay.read_back import collect_facts
from totemviz.analysis.history import History
from totemviz.narration.headline import select_statements
from totemviz.narration.statements import EventOccurred, EventRecalled, Statement, guests, nodes, quorum, ring, watchdog
from totemviz.state.cluster import ClusterState
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import Component, Status
from totemviz.state.guest_recovery import RecoveryObstacle
from totemviz.trace.events import WORLD
from totemviz.units import SECOND

NOT_RUNNING = "corosync runs: False"
NOT_UPDATED = "watchdog counting_down, watchdog not_updated, watchdog expired"
ABSENT = "is absent"


class Claim(NamedTuple):
    """A claim that one of several conditions held from `before_s` before it is shown until `after_s` after that."""

    owner: Hashable
    conditions: str
    before_s: float = DETECTION_S
    after_s: float = 0


_SYNCHRONIZING = Claim(WORLD, "membership synchronizing, membership forming", 0)
_PARTITION_LISTS = ("lane membership split", "headline ClusterPartitioned")
"""A change in one partition repeats the claims about the others, which date from their last corosync lines."""
_OFFLINE_CAUSES = {
    "dead": NOT_RUNNING,
    "removed": NOT_RUNNING,
    "old_conf": NOT_RUNNING,
    "left_cleanly": f"{STOPPED}, leaves",
    "reset": "node_fenced",
    "booting": "node_booted",
    "rebooting": "host rebooting",
    "out": ABSENT,
}
_LANES = {
    (Component.HOST, Status.ONLINE): "is off: False",
    (Component.COROSYNC, Status.RUNNING): "corosync runs: True",
    (Component.COROSYNC, Status.STOPPED): f"{STOPPED}, leaves",
    (Component.COROSYNC, Status.STOPPING): STOPPED,
    (Component.COROSYNC, Status.CRASHED): DEAD,
    (Component.COROSYNC, Status.EXITED): DEAD,
    (Component.COROSYNC, Status.STALLED): PAUSED,
    (Component.COROSYNC, Status.BLOCKED): PAUSED,
    (Component.COROSYNC, Status.SILENT): f"{SILENT}, {STOPPED}",
    (Component.PMXCFS, Status.RUNNING): "is off: False",
    (Component.PMXCFS, Status.NOT_RUNNING): "pmxcfs killed, pmxcfs crashed, pmxcfs stopped",
    (Component.PMXCFS, Status.LEFT_GROUP): OUTSIDE_GROUP,
    (Component.QUORUM, Status.QUORATE): "quorate: True",
    (Component.QUORUM, Status.QUORUM_PENDING): "quorate: True",  # The clients still have the previous status.
    (Component.QUORUM, Status.NO_QUORUM): NO_QUORUM,
    (Component.HOST, Status.SILENT): NOT_WRITABLE,
    (Component.WATCHDOG, Status.COUNTING_DOWN): NOT_UPDATED,
    (Component.WATCHDOG, Status.NOT_UPDATED): NOT_UPDATED,
    (Component.NETWORK, Status.ISOLATED): ISOLATED,
    (Component.DISK, Status.DISK_FAILS): "disk disk_fails",
}
"""The conditions for a node's lane, if the simulation's own lane needn't have the same status."""
_NODE_STATEMENTS: dict[type, str] = {
    ring.MembershipsRepeating: "installs",
    ring.RetransmitsLogged: "is asked to retransmit",
    nodes.NodesShuttingDown: "shuts down",
    quorum.NodesWithoutQuorum: NO_QUORUM,
    quorum.QdeviceLossLogged: "loses the QDevice, has no QNetd host",  # After a boot, it had no vote to lose.
    watchdog.LockLossLogged: NOT_UPDATED,
}
"""The conditions for each node of a statement."""
_PAST_STATEMENTS_S: dict[type, float] = {
    ring.MembershipsRepeating: 60,
    ring.RetransmitsLogged: 2,
    quorum.QdeviceLossLogged: inf,
    watchdog.LockLossLogged: LOCK_S,
}
"""The maximum age of a loss whose words say neither when it happened nor that it lasts."""
_HA_STATES = {
    RecoveryObstacle.UNMANAGED: "ignored",
    RecoveryObstacle.GIVEN_UP: "error",
    RecoveryObstacle.FROZEN: "freeze",
    RecoveryObstacle.MASTER_ROUND: "fence",
}
"""The state that a guest must have if it is said to wait for an obstacle."""


def find_false_statements(run: ExportedRun, history: History, offset_s: float) -> Iterator[str]:
    """Yield a description of each false fact, lane, and headline. `offset_s` is the start of the logs in the run."""
    names = history.data.names.items()
    ids = {node: int(match[0]) for node, name in names if (match := re.search(r"\d+", name))}
    if len({*ids.values()}) < len(ids):
        yield f"nodes twice: {', '.join(history.data.names.values())}"
    lanes = (
        (change.time_ns, f"lane {change.key.component} {change.fact.status}", claim)
        for change in history.data.facts.changes
        for claim in _list_lane_claims(change, ids)
    )
    for time_ns, name, claim in (*lanes, *_iter_new_claims(history, ids)):
        time_s = time_ns / SECOND + offset_s
        since_s, until_s = time_s - claim.before_s - TOLERANCE_S, time_s + claim.after_s + TOLERANCE_S
        if name in _PARTITION_LISTS:
            since_s = min(since_s, _find_last_report_s(run, claim.owner, time_s))
        if not run.holds(claim.owner, claim.conditions, since_s, until_s):
            yield f"{name}: {claim.owner} ({claim.conditions.partition(', ')[0]}) at {time_s:.0f} s"


def _find_last_report_s(run: ExportedRun, node: Hashable, time_s: float) -> float:
    """Return when corosync last logged a line on a node. For a node without a log, return the oldest such time."""
    lines = (line for line in run.lines if line.process == "corosync" and line.time_ns / SECOND < time_s + 1)
    lasts_s = {line.node: line.time_ns / SECOND for line in lines}
    return lasts_s.get(f"pve{node}", min(lasts_s.values(), default=inf))


def _iter_new_claims(history: History, ids: dict[int, int]) -> Iterator[tuple[int, str, Claim]]:
    state, previous = ClusterState(), set()
    for event in history.timeline:
        state.apply(event)
        current = {
            *_list_fact_claims(state, ids),
            *(
                (f"headline {type(statement).__name__}", claim)
                for statement in select_statements(state)
                for claim in _list_statement_claims(statement, state, ids)
            ),
        }
        shown = {(name, claim.owner, claim.conditions) for name, claim in current}
        yield from (
            (event.time_ns, name, claim)
            for name, claim in sorted(current, key=str)
            if (name, claim.owner, claim.conditions) not in previous
        )
        previous = shown


def _name_members(members: tuple[int, ...], ids: dict[int, int]) -> str:
    return name_fact("members", tuple(ids[node] for node in members))


def _list_fact_claims(state: ClusterState, ids: dict[int, int]) -> Iterator[tuple[str, Claim]]:
    for (owner, name), value in collect_facts(state, state.time_ns).items():
        if name == "members":
            if not state.nodes[owner].are_members_assumed:
                yield "fact members", Claim(ids[owner], _name_members(value, ids))
        elif name == "runs":
            yield "fact runs", Claim((owner[0], ids[owner[1]]), name_fact(name, value))
        elif name == "token timeout" and not state.nodes[owner].state:
            continue  # The node might not have been added to the cluster yet.
        elif (name, value) == ("quorate", False):
            yield "fact quorate", Claim(ids[owner], NO_QUORUM)
        else:
            true_owner = tuple(ids[node] for node in owner) if isinstance(owner, tuple) else ids[owner]
            yield f"fact {name}", Claim(true_owner, name_fact(name, value))


def _list_lane_claims(change: FactChange, ids: dict[int, int]) -> Iterator[Claim]:
    (owner, component), fact = change.key, change.fact
    if fact.status is Status.SYNCHRONIZING:
        yield _SYNCHRONIZING
    elif component is Component.MEMBERSHIP:
        for members in fact.memberships if fact.is_size_known else ():
            yield from (Claim(ids[node], _name_members(members, ids)) for node in members)
    elif fact.status is Status.QDEVICE_ERRORS:
        yield from (Claim(ids[node], _NODE_STATEMENTS[quorum.QdeviceLossLogged], inf) for node in fact.nodes)
    elif component is Component.GUEST or fact.status in (Status.UNKNOWN, Status.UNUSED):
        return  # `read_back_causes` checks the guests.
    elif fact.status is Status.OFFLINE:
        yield Claim(ids[owner], OFF, 0)
    elif fact.status is Status.FENCED:
        yield Claim(ids[owner], "host fenced", 0)
    elif fact.status is Status.LINKS_CUT:  # knet notices a cut only after its pings have timed out.
        yield from (Claim((ids[owner], ids[peer]), "has a link down", 0, DETECTION_S) for peer in fact.nodes)
    elif fact.status is Status.KNET_LINK_DOWN:
        yield from (Claim((ids[owner], ids[peer]), "has a link down") for peer in fact.nodes)
    elif fact.status in (Status.LINKS_UP, Status.OTHER_LINKS_UP, Status.REACHABLE):
        peers = fact.nodes if fact.status is Status.REACHABLE else ids.keys() - {owner, *fact.nodes}
        yield from (Claim((ids[owner], ids[peer]), "link works") for peer in peers)
    elif fact.status is Status.COUNTING_DOWN:  # A simulation shows it only after the second update is missed.
        yield Claim(ids[owner], NOT_UPDATED, 0, 12)
    else:
        before_s = DETECTION_S if fact.status in (Status.RUNNING, Status.ONLINE, Status.QUORATE, Status.ARMED) else 0
        yield Claim(ids[owner], _LANES.get((component, fact.status), f"{component} {fact.status}"), before_s)


def _list_statement_claims(statement: Statement, state: ClusterState, ids: dict[int, int]) -> list[Claim]:
    """Return what a statement claims. A kind of statement that isn't listed here claims something that never holds."""
    named = [ids[node] for node in getattr(statement, "nodes", ())]
    if conditions := _NODE_STATEMENTS.get(type(statement)):
        before_s = _PAST_STATEMENTS_S.get(type(statement), DETECTION_S)
        return [Claim(node, conditions, before_s) for node in named]
    match statement:
        case EventOccurred() | EventRecalled() | ring.TokenLocated() | watchdog.WatchdogTimingExplained():
            return []  # The facts and cards that follow from an event are checked, and the timeouts are constants.
        case ring.RingFormed(node=node) if state.nodes[node].are_members_assumed:
            missing = (ids[other] for other in state.nodes if other not in statement.members)
            return [Claim(ids[node], f"lacks {other}", 0) for other in missing]
        case ring.RingFormed(node=node, members=members):
            return [Claim(ids[node], _name_members(members, ids), 0)]
        case ring.MembershipLogged(members=members, others=others):
            return [Claim(ids[members[0]], f"lacks {ids[other]}") for other in others]
        case ring.NodeGathering(node=node) | ring.MembershipForming(node=node):
            return [Claim(ids[node], "is forming: True")]
        case ring.NodesSilent(are_isolated=are_isolated):
            is_missed = all(state.nodes[node].is_missed_by_ha for node in statement.nodes)
            conditions = ISOLATED if are_isolated else NOT_WRITABLE if is_missed else f"{SILENT}, {STOPPED}, {ISOLATED}"
            return [Claim(node, conditions) for node in named]
        case nodes.NodesOffline():
            return _list_offline_claims(statement, named)
        case quorum.ClusterPartitioned(partitions=partitions, quorate_partitions=quorate):
            return [
                *(Claim(ids[each[0]], f"lacks {ids[other[0]]}") for each, other in permutations(partitions, 2)),
                *(Claim(ids[each[0]], f"quorate: {each in quorate}") for each in partitions if quorate is not None),
                *(Claim(ids[node], NO_QUORUM) for node in state.nodes if quorate == ()),
            ]
    return [_SYNCHRONIZING] if isinstance(statement, ring.SyncStalled) else _list_host_claims(statement, named, ids)


def _list_offline_claims(statement: nodes.NodesOffline, named: list[int]) -> list[Claim]:
    is_off = statement.is_powered_off and statement.cause in ("dead", "removed")
    conditions = OFF if is_off else _OFFLINE_CAUSES.get(statement.cause, statement.cause)
    if statement.cause in ("reset", "left_cleanly", "out"):  # These say how long ago it happened.
        ago_s = statement.ago_ns / SECOND
        return [Claim(node, conditions, *((ago_s, -ago_s) if ago_s >= 0 else (10 * LOCK_S, 0))) for node in named]
    return [Claim(node, conditions) for node in named]


def _list_obstacle_claims(statement: guests.GuestsWaiting, named: list[int], ids: dict[int, int]) -> list[Claim]:
    if statement.obstacle is RecoveryObstacle.NO_QUORUM:
        return [Claim(node, NO_QUORUM) for node in ids.values()]
    if statement.obstacle is RecoveryObstacle.SHUTDOWN:
        return [Claim(node, "shuts down") for node in named]
    return [Claim(guest, name_fact("HA state", _HA_STATES.get(statement.obstacle))) for guest in statement.guests]


def _name_outage(statement: nodes.PmxcfsUnavailable) -> str:
    if statement.has_failed:
        return "pmxcfs failed"
    return OUTSIDE_GROUP if statement.has_left_group else "pmxcfs killed, pmxcfs crashed, pmxcfs stopped"


def _list_host_claims(statement: Statement, named: list[int], ids: dict[int, int]) -> list[Claim]:
    match statement:
        case nodes.KnetLinkDown(node=node, host=host):
            pairs = product((node, *statement.other_nodes), (host, *statement.other_hosts))
            return [Claim((ids[source], ids[target]), "link is down: True") for source, target in pairs]
        case nodes.NicsFailed():
            return [Claim(node, CUT) for node in named]
        case nodes.NodeBlocked(node=node) | nodes.PmxcfsUnavailable(node=node):
            blocked = f"{PAUSED}, pmxcfs paused, pmxcfs blocked_in_fsync, pmxcfs blocked_by_disk"
            return [Claim(ids[node], blocked if isinstance(statement, nodes.NodeBlocked) else _name_outage(statement))]
        case nodes.LatentDiskProblem():
            return [Claim(node, "disk disk_fails, disk disk_full") for node in named]
        case watchdog.NodesFenced():
            return [Claim(node, "host fenced") for node in named]
        case watchdog.FencingPredicted(forecasts=forecasts, now_ns=now_ns):
            certain = {ids[each.node]: (each.due_ns - now_ns) / SECOND for each in forecasts if each.unless is None}
            return [
                Claim(node, "node_fenced, host powered_off", -certain[node], certain[node])
                if node in certain
                else Claim(node, NOT_UPDATED)
                for node in named
            ]
    return _list_guest_claims(statement, named, ids)


def _list_guest_claims(statement: Statement, named: list[int], ids: dict[int, int]) -> list[Claim]:
    match statement:
        case watchdog.DoubleStartSuspected():
            return [Claim(guest, "guest runs_twice, guest started_twice", 10 * LOCK_S) for guest in statement.guests]
        case guests.GuestsWaiting():
            return _list_obstacle_claims(statement, named, ids)
        case guests.GuestsDown():
            return [Claim(guest, GUEST_DOWN) for guest in statement.guests]
        case guests.GuestsRecovered():
            pairs = zip(statement.guests, named, strict=True)
            return [Claim(pair, "runs: True") for pair in pairs]
    return [Claim(0, "has no check")]

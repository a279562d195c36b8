"""Selects the statements of the narration.

What the current step did comes first, then problems, and then routine activity.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.narration.event_text import is_milestone
from totemviz.narration.headline import is_headline_event
from totemviz.narration.statements import (
    EventOccurred,
    EventRecalled,
    RunNotStarted,
    Statement,
    guests,
    mechanisms,
    nodes,
    quorum,
    ring,
    watchdog,
    writes,
)
from totemviz.state.cluster import ClusterState
from totemviz.state.file_sync import is_state_transfer
from totemviz.state.guest_recovery import LOCK_EXPIRY_NS, RecoveryObstacle
from totemviz.state.rings import is_network_healthy
from totemviz.state.stall_detection import are_all_links_down, is_token_link_down, is_token_lost_between_running_nodes
from totemviz.state.token import is_duplicate_token
from totemviz.state.watchdog import FenceCause
from totemviz.state.writes import WriteStage
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

MERGE_DETECT = "memb_merge_detect"

_MEMBERSHIP_STATEMENTS = (ring.NodeGathering, ring.MembershipForming, ring.RingFormed)
_WARNINGS = (watchdog.GuestsRunningTwice, watchdog.FencingPredicted, watchdog.NodesFenced)
_PREDICTIONS = (
    watchdog.FencingPredicted,
    watchdog.WatchdogsAtRisk,
    watchdog.LockLossLogged,
    watchdog.WatchdogTimingExplained,
)
_STAGE_EVENTS = (totem.TokenReceived, totem.RetransmitChecked, totem.MessagesMulticast, totem.TokenPassed)


class NarrationTopics(NamedTuple):
    """Flags that select what the narration can mention. All are true by default.

    The ring and its problems are always included. Pass an instance to `select_statements`.

    Attributes:
        stages: The four stages of a token visit, and the fields of the token.
        copies: Why a node keeps or discards its copy of a lost message.
        sync: How pmxcfs brings an outdated node up to date.
        writes: The stages of a write to /etc/pve.
        hosts: Quorum, guests, watchdogs, and disks.
        countdown: The prediction that a watchdog will fence a node.
        single_steps: Whatever is over too quickly to read during playback, such as the position of the token.
        advice: How to see a write reach the disks. A lesson turns this off, because it gives its own instructions.
    """

    stages: bool = True
    copies: bool = True
    sync: bool = True
    writes: bool = True
    hosts: bool = True
    countdown: bool = True
    single_steps: bool = True
    advice: bool = True


ALL_TOPICS = NarrationTopics()

_WITHOUT_HEADLINE = (ev.RunStarted, ev.HostLinkChanged)
"""The milestones in logs whose description isn't used as a headline. A link that is down has its own statement."""


def render_headline(state: ClusterState, now_ns: int | None = None) -> str:
    """Return an English paragraph that describes what is happening in the cluster, with the most important fact first.

    `now_ns` is the current virtual time, which defaults to the time of the last event.
    """
    return render_statements(select_statements(state, now_ns), state)


def render_statements(statements: Iterable[Statement], state: ClusterState) -> str:
    """Render statements as English sentences, and join them into one paragraph. `state` supplies the node labels."""
    return " ".join(statement.render(state) for statement in statements)


def select_statements(
    state: ClusterState, now_ns: int | None = None, topics: NarrationTopics = ALL_TOPICS
) -> list[Statement]:
    """Return the statements that best describe the cluster's current state, with the most important one first.

    Args:
        state: The cluster state to describe.
        now_ns: The current time, which can be later than the last event. Defaults to the time of the last event.
        topics: What the statements can mention.
    """
    now_ns = state.time_ns if now_ns is None else max(now_ns, state.time_ns)
    if state.run is None or state.last_event is None:
        return [RunNotStarted()]
    step = _describe_step(state, state.last_event, topics) if topics.single_steps and now_ns == state.time_ns else []
    ring_problems = _list_ring_problems(state, now_ns)
    blockages = ring_problems or [*nodes.report_blocked_pmxcfs(state, now_ns)]
    problems = _order_problems(state, now_ns, ring_problems) if topics.hosts else blockages
    if not topics.countdown:
        problems = [problem for problem in problems if not isinstance(problem, _PREDICTIONS)]
    refusal = [*nodes.report_refused_command(state, now_ns)]
    if topics.writes and not step and not refusal:
        refusal = [*writes.report_failed_write(state, now_ns - nodes.SHOW_REFUSAL_NS)]
    problems = _omit_repetitions(_omit_ended_wait(state, problems), step or refusal)
    refusal += writes.report_blocked_write(state, now_ns - nodes.SHOW_REFUSAL_NS) if topics.writes else ()
    routine: list[Statement] = []
    if not step and not blockages:
        routine = _describe_routine(state, now_ns, topics, is_brief=bool(problems))
    is_fault = bool(step) and isinstance(state.last_event.body, ev.Intervened)  # Its effects follow in later events.
    if topics.writes and not state.write_step and not blockages and not is_fault:
        for pending in writes.report_pending_write(state, has_advice=topics.advice):
            routine.insert(1 if isinstance(pending, writes.WritePending) else 0, pending)
    sync = mechanisms.report_file_sync(state, now_ns) if topics.sync and not blockages else ()
    is_flush = state.write_step is not None and state.write_step.stage is WriteStage.DURABLE
    # A refusal stays for several seconds, and a flush comes unasked. Neither may push a warning off the screen.
    if is_flush or (refusal and not step):
        refusal[:0] = [problem for problem in problems if _is_warning(problem, is_flush=is_flush)]
    statements = [
        *refusal,
        *_select_block_of_write(state, step, problems),
        *step[:1],
        *problems,
        *sync,
        *step[1:],
        *routine,
    ]
    return [statement for index, statement in enumerate(statements) if statement not in statements[:index]]


def _omit_ended_wait(state: ClusterState, problems: list[Statement]) -> list[Statement]:
    """Omit a node's wait for an fsync that has just returned. The node resumes only in the next event."""
    event = state.last_event
    if state.write_step is None or event is None or not isinstance(event.body, ev.FsyncFinished):
        return problems
    waits = [each for each in problems if isinstance(each, nodes.NodeBlocked) and each.is_for_disk]
    ended = [wait for wait in waits if wait.node == event.node]
    return [each for each in problems if each not in ended]


def _select_block_of_write(state: ClusterState, step: list[Statement], problems: list[Statement]) -> list[Statement]:
    """If the current step is a stage of a write on a blocked node, return the statement about that block."""
    if not step or state.write_step is None:
        return []
    return [each for each in problems if type(each) is nodes.NodeBlocked and each.node == state.write_step.node]


def _is_warning(problem: Statement, *, is_flush: bool) -> bool:
    """Return whether a statement is a warning.

    If the current step flushes a write to disk, fenced nodes, guest outages, and planned maintenance also count.
    """
    is_fenced = isinstance(problem, nodes.NodesOffline) and problem.cause in ("reset", "reset_on_hung_disk")
    is_maintenance = isinstance(
        problem, nodes.NodesShuttingDown | guests.MigrationsRequested | guests.MigrationInProgress
    )
    is_split_brain = isinstance(problem, quorum.ClusterPartitioned) and len(problem.quorate_partitions or ()) > 1
    is_outage = is_fenced or isinstance(problem, guests.GuestsDown)
    return is_split_brain or isinstance(problem, _WARNINGS) or (is_flush and (is_outage or is_maintenance))


def _omit_repetitions(problems: list[Statement], leading: list[Statement]) -> list[Statement]:
    """Return the problems that add something to the first of the `leading` statements."""
    return [problem for problem in problems if not (leading and _repeats_step(problem, leading[0]))]


def _repeats_step(problem: Statement, step: Statement) -> bool:
    """Return whether a statement about a problem adds nothing to the statement about the current step."""
    if isinstance(step, EventOccurred) and isinstance(step.event.body, QuorumChanged):
        return isinstance(problem, quorum.NodesWithoutQuorum) and problem.nodes == (step.event.node,)
    if isinstance(step, EventOccurred) and isinstance(step.event.body, DaemonExited | ev.NodePoweredOff):
        return step.event.inferred and isinstance(problem, nodes.NodesOffline) and problem.nodes == (step.event.node,)
    if isinstance(step, EventOccurred) and isinstance(step.event.body, ev.WatchdogExpired):
        return isinstance(problem, watchdog.FencingPredicted) and problem.nodes == (step.event.node,)
    if isinstance(step, writes.WriteFailed) and not step.is_pmxcfs_running:
        return isinstance(problem, nodes.PmxcfsUnavailable) and problem.node == step.node
    if isinstance(step, writes.WriteFailed) and not step.has_quorum:
        return isinstance(problem, quorum.NodesWithoutQuorum) and problem.nodes == (step.node,)
    if isinstance(step, watchdog.NodesFenced):
        return isinstance(problem, nodes.NodesOffline) and problem.nodes == step.nodes
    # One node's view of a membership change is enough.
    return isinstance(step, _MEMBERSHIP_STATEMENTS) and isinstance(problem, _MEMBERSHIP_STATEMENTS)


def _omit_reported_causes(problems: Iterable[Statement], warnings: list[Statement]) -> Iterator[Statement]:
    """Yield the problems, except for a pause or a stopped corosync that a warning already names as its cause.

    If such a pause blocks the synchronization of other nodes, that effect is still reported.
    """
    detailed = (each for each in warnings if isinstance(each, watchdog.FencingPredicted) and not each.is_brief)
    causes = [cause for warning in detailed for cause in warning.causes]
    for problem in problems:
        match problem:
            case nodes.NodeBlocked(is_for_disk=False) if (FenceCause.PAUSED, (problem.node,)) in causes:
                yield from [replace(problem, is_reported=True)] if problem.syncing_nodes else []
            case nodes.NodesOffline(cause="removed") if (FenceCause.NO_COROSYNC, problem.nodes) in causes:
                pass
            case _:
                yield problem


def _describe_step(state: ClusterState, event: ev.Event, topics: NarrationTopics) -> list[Statement]:
    """Return what the latest event did, if it is one at which a step can end."""
    body, node = event.body, state.nodes.get(event.node)
    if event.inferred and isinstance(body, ev.GuestStarted | ev.GuestStopped | ev.ProcessBlocked):
        return [EventOccurred(event)]  # Its description says that it is inferred.
    if isinstance(body, ev.NodeFenced) or (isinstance(body, ev.GuestStopped) and body.reason == "host"):
        loss = watchdog.NodesFenced((event.node,)) if isinstance(body, ev.NodeFenced) else EventOccurred(event)
        return [*nodes.report_all_nodes_down(state, event.time_ns)] or [loss]
    if isinstance(body, ev.NicChanged) and body.change == "down":
        failed = tuple(nodeid for nodeid, each in state.nodes.items() if "down" in each.failed_nics.values())
        return [nodes.NicsFailed(failed) if failed[1:] else EventOccurred(event)]
    if topics.writes and (write_step := [*writes.report_write_step(state)]):
        return write_step
    if isinstance(body, totem.MembershipInstalled) and state.is_from_logs and body.members:
        return [ring.RingFormed(event.node, body.members, False)]  # The node's state follows in the next event.
    if isinstance(body, totem.StateEntered | totem.MembershipInstalled) or (
        isinstance(body, _STAGE_EVENTS) and node is not None and node.state == "RECOVERY"
    ):
        return [*ring.report_membership_phase(state, event.node, event.time_ns)]
    if topics.copies and (decision := [*mechanisms.report_copy_decision(state)]):
        return decision
    if isinstance(body, _STAGE_EVENTS) and topics.stages and not state.is_from_logs:
        return [*ring.report_token_stage(state)]
    has_own_statement = isinstance(body, ev.NodeSilent) or getattr(body, "kind", "") in ("orf_token", "memb_join")
    # Logs have few events, and nothing is known about the time between them, so each milestone is worth a headline.
    is_logged_milestone = state.is_from_logs and is_milestone(event) and not isinstance(body, _WITHOUT_HEADLINE)
    is_transfer = topics.sync and is_state_transfer(body)
    is_duplicate = state.is_simulated and is_duplicate_token(body)
    if (is_headline_event(event) or is_logged_milestone or is_transfer or is_duplicate) and not has_own_statement:
        return [EventOccurred(event)]
    return [EventOccurred(cause)] if (cause := state.find_scripted_cause(event)) else []


def _list_ring_problems(state: ClusterState, now_ns: int) -> list[Statement]:
    """Return the statements about the ring's most important problem, or an empty list."""
    gathering = [nodeid for nodeid, node in state.nodes.items() if node.state == "GATHER"]
    gathering = [nodeid for nodeid in gathering if not nodes.is_blocked_outside_ring(state, nodeid, now_ns)]
    blocked = [*nodes.report_blocked_corosync(state, now_ns)]
    if blocked and not gathering and is_token_lost_between_running_nodes(state):
        blocked[:0] = ring.report_lost_token(state, now_ns)  # The token doesn't even reach the blocked node.
    problems = (
        [*ring.report_forming_ring(state, now_ns)]
        or blocked
        or [*ring.report_gathering_node(state, now_ns, gathering)]
        or [*ring.report_silent_nodes(state, now_ns)]
        or [*ring.report_lost_token(state, now_ns)]
        or [*nodes.report_token_sent_to_down_node(state, now_ns)]
        or [*nodes.report_all_nodes_down(state, now_ns)]
        or [*ring.report_overdue_token(state, now_ns)]
    )
    return problems if gathering else [*problems, *ring.report_token_timeout(state, now_ns)]


def _order_ring_problems(
    state: ClusterState, now_ns: int, ring_problems: list[Statement], warnings: list[Statement], losses: list[Statement]
) -> list[Statement]:
    """Return the ring's problems together with the `warnings` about watchdogs and the predicted `losses` of quorum.

    The screen has room for only a few sentences, so a warning or a bad link displaces the details of the ring.
    """
    first, *others = ring_problems
    bad_links, is_forming = _list_bad_links(state, now_ns, first), isinstance(first, _MEMBERSHIP_STATEMENTS)
    if isinstance(first, ring.TokenLost) and any(isinstance(each, nodes.KnetLinkDown) for each in bad_links):
        first = replace(first, is_brief=True)  # Resending the token can't help now.
    is_urgent = any(not isinstance(each, watchdog.FencingPredicted) or each.is_urgent(state) for each in warnings)
    if not is_urgent and any(isinstance(each, ring.TokenTimeoutPending) for each in others):
        return [first, *bad_links, *others, *warnings, *losses]  # That timeout is only seconds away.
    leading = [replace(first, is_brief=True) if (warnings and not is_urgent) or (bad_links and is_forming) else first]
    if is_forming and not any(guest.runs_on for guest in state.guests.values()):
        leading[:0] = [*guests.report_guests_down(state, now_ns)][:1]  # The outage matters more than a protocol step.
    if bad_links:
        warnings = _shorten_forecasts(warnings, keep_local_causes=True)
    if is_urgent:
        return [*warnings, *losses, *leading, *bad_links, *others]
    return [*leading, *warnings, *bad_links, *others, *losses]


def _list_bad_links(state: ClusterState, now_ns: int, problem: Statement) -> list[Statement]:
    """Return the network faults that can explain a problem of the ring.

    A link that knet considers down drops every packet, which the loss or the delay alone doesn't suggest.
    """
    faults = [] if isinstance(problem, nodes.AllNodesDown) else [*ring.report_network_faults(state, now_ns)]
    if not all(isinstance(each, ring.LinksDegraded) for each in faults):
        return faults
    if isinstance(problem, _MEMBERSHIP_STATEMENTS):
        # The link that loses the join messages might not be the one that lost a commit token.
        lost = [*nodes.report_lost_joins(state)] if isinstance(problem, ring.NodeGathering) else []
        if lost and is_network_healthy(state, {*state.nodes}):
            faults.append(quorum.NetworkRestored(tuple(state.nodes), awaits_knet=True))
        return [*faults, *lost]
    return [*faults, *nodes.report_dropped_resends(state)]


def _shorten_forecasts(warnings: list[Statement], *, keep_local_causes: bool) -> list[Statement]:
    """Return the warnings without the details of their forecasts.

    Set `keep_local_causes` if a statement about the network follows, which would otherwise seem to explain every reset.
    """
    return [
        replace(each, is_brief=True)
        if isinstance(each, watchdog.FencingPredicted) and not (keep_local_causes and each.has_local_cause)
        else each
        for each in warnings
    ]


def _put_long_downtime_first(outages: list[Statement], down: list[Statement]) -> list[Statement]:
    """Return the statements about nodes and guests, with the most important ones first.

    The guests come first if one has been down for longer than the lock timeout, and HA is waiting for a master or for
    a node's own HA lock.
    """
    waits = (each for each in down if isinstance(each, guests.GuestsWaiting))
    is_long = any(isinstance(each, guests.GuestsDown) and each.now_ns - each.first_ns > LOCK_EXPIRY_NS for each in down)
    is_held_up = any(each.obstacle in (RecoveryObstacle.NO_MASTER, RecoveryObstacle.OWN_LOCK) for each in waits)
    return [*down, *outages] if is_long and is_held_up else [*outages, *down]


def _order_problems(state: ClusterState, now_ns: int, ring_problems: list[Statement]) -> list[Statement]:
    """Return all problems, with the most urgent one first."""
    warnings = [*watchdog.report_fencing(state, now_ns, has_ring_problem=bool(ring_problems))]
    threatened = {node for each in warnings if isinstance(each, watchdog.FencingPredicted) for node in each.nodes}
    losses = [*quorum.predict_quorum_loss(state, now_ns, threatened)]
    partitions = [*quorum.report_partitions(state, now_ns)]
    bad_links = _list_relevant_network_faults(state, now_ns, warnings)
    splits = () if ring_problems or bad_links else partitions
    repairs = [each for split in splits for each in quorum.report_restored_network(state, split)]
    split_causes = _select_causes_of_split(state, partitions, bad_links)
    if losses or repairs or split_causes:
        warnings = _shorten_forecasts(warnings, keep_local_causes=not losses)
    disarmed = [*watchdog.report_disarmed_ha(state, now_ns)]
    down = [*guests.report_guests_down(state, now_ns)]
    if ring_problems and not (down and nodes.is_routine_wait(state, ring_problems[0], now_ns)):
        return [*_order_ring_problems(state, now_ns, ring_problems, warnings, losses), *disarmed]
    recovered = [*guests.report_recovered_guests(state, now_ns)]
    is_fence_reported = any(isinstance(warning, watchdog.NodesFenced) for warning in warnings)
    offline = [] if is_fence_reported else [*_omit_reported_causes(nodes.report_offline_nodes(state, now_ns), warnings)]
    qdevice = [*quorum.report_unreachable_qdevice(state, now_ns)]
    broken = [*watchdog.report_broken_watchdogs(state)]
    clocks = [*watchdog.report_clocks_set_back(state, now_ns)]
    at_risk = [*watchdog.report_watchdogs_at_risk(state, now_ns)]
    # A clock that was set back can keep such a node from being fenced, so it matters as much as a broken watchdog.
    is_fence_delayed = any({*clock.nodes} & {*risk.nodes} for clock in clocks for risk in at_risk)
    flapping = [each for each in bad_links if isinstance(each, ring.NicsFlapping)]  # Their links can appear healthy.
    is_disk_named = any(getattr(statement, "obstacle", None) is RecoveryObstacle.DISK for statement in down)
    return [
        *warnings,
        *losses,
        *(offline if split_causes and warnings else ()),  # Otherwise, the links would seem to explain every warning.
        *split_causes,
        *repairs,
        *disarmed,
        *(each for each in broken if each.lack_locks),
        *guests.report_blocked_recoveries(state, now_ns),
        *(replace(each, is_brief=True, master=None) for each in clocks if is_fence_delayed),
        *_select_flapping_nics(partitions, bad_links),
        *_add_logged_lock_losses(partitions, at_risk),
        *ring.report_stalled_sync(state, now_ns),
        *quorum.report_awaited_qdevice_vote(state, now_ns),
        *_put_outages_before_advice(_report_missing_quorum(state, now_ns, warnings, partitions), offline, qdevice),
        *_omit_reported_causes(nodes.report_blocked_pmxcfs(state, now_ns), warnings),
        *nodes.report_shutdowns(state, now_ns),
        *(() if warnings else _report_pmxcfs_outages(state, now_ns, down)),
        *quorum.report_lost_writes(state, now_ns),
        *_report_ha_failures(state, now_ns, offline),
        *(() if down else recovered),
        *nodes.report_blocked_node_outside_ring(state, now_ns),
        *_put_long_downtime_first([*offline, *at_risk, *flapping], down),
        *(recovered if down else ()),
        *watchdog.report_unarmed_watchdogs(state, now_ns),
        *watchdog.report_halted_ha_daemons(state, now_ns),
        *guests.report_migrations(state),
        *(each for each in broken if not each.lack_locks),
        *(() if is_fence_delayed else clocks),
        *quorum.report_qdevice_keeps_quorum(state),
        *bad_links,
        *nodes.report_link_down(state),
        *ring.report_logged_retransmits(state, now_ns),
        *qdevice,
        *nodes.report_rejected_conf(state),
        *(() if warnings or is_disk_named else nodes.report_latent_disk_problem(state, now_ns)),
        *quorum.report_raised_expected_votes(state),
        *guests.report_maintenance(state),
        *watchdog.explain_watchdog_timing(state, warnings),
    ]


def _report_missing_quorum(
    state: ClusterState, now_ns: int, warnings: list[Statement], partitions: list[quorum.ClusterPartitioned]
) -> list[Statement]:
    """Return the statements about a lack of quorum that add something to the `warnings` and the `partitions`."""
    inquorate = [*quorum.report_nodes_without_quorum(state, now_ns)] or [*quorum.report_half_of_nodes(state, now_ns)]
    threatened = (node for each in warnings if isinstance(each, watchdog.FencingPredicted) for node in each.nodes)
    # A warning already says which nodes have no quorum, unless it is only about nodes without corosync.
    is_unrelated = {state.nodes[nodeid].state for nodeid in threatened} == {"DOWN"}
    if (warnings and not is_unrelated) or any(each.quorate_partitions is not None for each in partitions):
        return [statement for statement in inquorate if isinstance(statement, quorum.NodesToStart)]
    if inquorate and state.is_simulated and not warnings:
        # The risk of fencing matters more than the reason for the missing votes.
        inquorate[1:1] = watchdog.report_watchdogs_at_risk(state, now_ns)
    return inquorate


def _list_relevant_network_faults(state: ClusterState, now_ns: int, warnings: list[Statement]) -> list[Statement]:
    """Return the network faults, unless they would seem to explain a warning about a node that needs no network."""
    return [] if warnings and len(state.nodes) == 1 else [*ring.report_network_faults(state, now_ns)]


def _select_causes_of_split(
    state: ClusterState, partitions: list[quorum.ClusterPartitioned], bad_links: list[Statement]
) -> list[Statement]:
    """Return `bad_links` if these faults keep the partitions apart, which is the case unless a link is cut."""
    return bad_links if partitions and not any(link.cut for link in state.links.values()) else []


def _select_flapping_nics(partitions: list[quorum.ClusterPartitioned], bad_links: list[Statement]) -> list[Statement]:
    """Return the statement about flapping NICs during a split, because a repair of the links doesn't end the fault."""
    flapping = [each for each in bad_links if partitions and isinstance(each, ring.NicsFlapping)]
    # A NIC alone would seem to explain a split that the switch has caused.
    return [*(each for each in bad_links if flapping and isinstance(each, ring.SwitchFailed)), *flapping]


def _add_logged_lock_losses(partitions: Sequence[Statement], at_risk: Sequence[Statement]) -> list[Statement]:
    """Append the logged lock losses to the statements about a split, so that the majority doesn't look safe."""
    return [*partitions, *(each for each in at_risk if partitions and isinstance(each, watchdog.LockLossLogged))]


def _report_ha_failures(state: ClusterState, now_ns: int, offline: list[Statement]) -> list[Statement]:
    """Return the `offline` statements followed by recent HA failures, or an empty list if there are no failures."""
    failures = [*guests.report_ha_failures(state, now_ns)]
    return [*offline, *failures] if failures else []


def _put_outages_before_advice(
    statements: list[Statement], offline: list[Statement], qdevice: list[Statement]
) -> Iterator[Statement]:
    """Yield the statements, and report what is offline before any advice to start it."""
    for statement in statements:
        if isinstance(statement, quorum.NodesToStart):
            yield from (
                each for each in offline if isinstance(each, nodes.NodesOffline) and {*each.nodes} & {*statement.nodes}
            )
            yield from qdevice if QDEVICE_NODEID in statement.nodes else ()
        yield statement


def _report_pmxcfs_outages(state: ClusterState, now_ns: int, down: list[Statement]) -> Iterator[Statement]:
    """Yield each outage of pmxcfs, followed by any fault of the disk that keeps pmxcfs on that node from working.

    If guests are `down` and wait for that disk, they come first, because the screen has room for only a few sentences.
    """
    waits = [each for each in down if isinstance(each, guests.GuestsWaiting) and each.obstacle is RecoveryObstacle.DISK]
    for outage in nodes.report_unavailable_pmxcfs(state):
        blocked = [wait for wait in waits if outage.node in wait.nodes]
        yield from [down[0], *blocked, outage] if blocked else [outage]
        disks = () if blocked else nodes.report_latent_disk_problem(state, now_ns)
        yield from (disk for disk in disks if outage.node in disk.nodes and disk.problem in ("full", "io_error"))


def _describe_routine(state: ClusterState, now_ns: int, topics: NarrationTopics, *, is_brief: bool) -> list[Statement]:
    """Return statements about a ring that works. With `is_brief`, leave out where the token is."""
    if membership := [*ring.report_new_ring(state, now_ns), *ring.report_logged_membership(state, is_brief=is_brief)]:
        return membership
    if state.is_from_logs and (recalled := _recall_logged_event(state, now_ns, is_brief=is_brief)) is not None:
        return recalled
    down = {nodeid for nodeid, node in state.nodes.items() if node.state == "DOWN"}
    rings = {tuple(sorted(node.members)) for node in state.nodes.values()}
    hops = {hop for members in rings for hop in pairwise(members + members[:1])}
    is_broken = any(hop[0] in down or (hop in state.links and state.links[hop].cut) for hop in hops)
    is_broken |= not state.is_simulated and any(
        are_all_links_down(state, *ends) for hop in hops for ends in (hop, hop[::-1])
    )
    will_be_dropped = is_token_link_down(state, state.token)
    is_moving = state.token.status in ("at", "held", "flying") and not (is_broken or will_be_dropped)
    if is_moving and (is_brief or not topics.single_steps):
        is_split = is_brief and any(quorum.report_partitions(state, now_ns))  # Each partition has its own token.
        return [] if is_split else [ring.TokenCirculating(any(ring.report_network_faults(state, now_ns)))]
    if is_brief and will_be_dropped:
        return []  # The token is still on its way, but its receiver will discard it.
    if not topics.stages:
        return [*ring.report_token_position(state, is_basic=True)]
    return [*ring.report_token_stage(state)] or [
        *ring.report_token_position(state),
        *(() if is_broken else ring.report_token_hold(state, now_ns)),
    ]


def _recall_logged_event(state: ClusterState, now_ns: int, *, is_brief: bool) -> list[Statement] | None:
    """Return what to say about logs that don't list the members, or None if they haven't shown anything notable."""
    event = state.last_notable_event
    if is_brief:
        return []
    if event is None or not (is_milestone(event) or is_headline_event(event)):
        return None
    occurred = EventOccurred(event)
    return [occurred if event.time_ns == now_ns else EventRecalled(occurred.render(state))]

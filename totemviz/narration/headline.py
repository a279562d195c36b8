"""Selects the statements for the status line. Problems come before routine activity."""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.corosync import effects as corosync
from totemviz.narration.event_text import EVENT_TEXTS
from totemviz.narration.statements import EventOccurred, RunNotStarted, Statement, guests, nodes, ring, watchdog
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster import ClusterState
from totemviz.trace import events as ev

MERGE_DETECT = "memb_merge_detect"


def render_headline(state: ClusterState, now_ns: int | None = None, *, ring_only: bool = False) -> str:
    """Return the text of the status line, which says what is happening and why.

    See `select_statements` for the arguments.
    """
    return render_statements(select_statements(state, now_ns, ring_only=ring_only), state)


def drop_token_statements(statements: Iterable[Statement]) -> list[Statement]:
    """Return the statements that aren't about routine token movement, for views that already show it."""
    return [statement for statement in statements if not isinstance(statement, ring.TokenStatement)]


def render_statements(statements: Iterable[Statement], state: ClusterState) -> str:
    """Render statements and join them into one paragraph."""
    return " ".join(statement.render(state) for statement in statements)


def select_statements(state: ClusterState, now_ns: int | None = None, *, ring_only: bool = False) -> list[Statement]:
    """Return the statements that best describe the cluster's current state, most urgent first.

    Args:
        state: The cluster state to describe.
        now_ns: The current time, which can be later than the last event. Defaults to the time of the last event.
        ring_only: Describe only the ring and its messages, and leave out guests, watchdogs, and disks.
    """
    now_ns = state.time_ns if now_ns is None else max(now_ns, state.time_ns)
    if state.run is None or state.last_event is None:
        return [RunNotStarted()]
    if isinstance(state.last_event.body, ev.NodeFenced):
        return [*nodes.report_all_nodes_down(state, now_ns)] or [watchdog.NodesFenced((state.last_event.node,))]
    if ring_only:
        return _find_ring_problem(state, now_ns) or _describe_latest_activity(state, state.last_event, now_ns)
    warnings = [*watchdog.report_fencing(state, now_ns)]
    first = warnings or [*nodes.predict_quorum_loss(state, now_ns)]
    if problems := _find_ring_problem(state, now_ns):
        return first + problems
    main, recovered, disk = (
        _describe_latest_activity(state, state.last_event, now_ns),
        [*guests.report_recovered_guests(state, now_ns)],
        [*nodes.report_latent_disk_problem(state, now_ns)],
    )
    if recovered and isinstance(main[0], EventOccurred) and isinstance(state.last_event.body, ev.GuestStarted):
        main, recovered = recovered, []
    elif disk and state.token.status == "held" and isinstance(main[0], ring.TokenLocated):
        main, disk = disk, []
    if warnings:
        return [
            *warnings,
            *(
                statement
                for statement in nodes.report_nodes_without_quorum(state)
                if isinstance(statement, nodes.NodesToStart)
            ),
            *main,
        ]
    mentions_quorum = isinstance(main[0], nodes.ClusterPartitioned) or _reports_quorum_loss(state.last_event, main)
    remarks = [] if mentions_quorum else [*nodes.report_nodes_without_quorum(state)]
    remarks += nodes.report_removed_blocked_node(state, now_ns)
    remarks += nodes.report_offline_node(state, now_ns)
    remarks += nodes.report_lost_writes(state, now_ns)
    remarks += guests.report_guests_down(state, now_ns)
    remarks += [*recovered, *nodes.report_link_down(state), *nodes.report_unreachable_qdevice(state), *disk]
    if remarks and isinstance(main[0], ring.TokenStatement):
        return first + remarks + main  # Put routine token movement last, in case the line is truncated.
    return (
        first
        + main
        + (remarks or ([*ring.report_token_hold(state, now_ns)] if isinstance(main[-1], ring.TokenLocated) else []))
    )


def _describe_latest_activity(state: ClusterState, last: ev.Event, now_ns: int) -> list[Statement]:
    """Return statements about a partition, the last event, a new ring, or else the token's position."""
    # The user is waiting for this result.
    is_write_result = isinstance(last.body, ev.WriteFinished) and last.body.write > 0
    is_user_action = is_write_result or isinstance(last.body, ev.Intervened)
    if state.token.status != "at" and not is_user_action and (partitions := [*nodes.report_partitions(state)]):
        return partitions
    if is_headline_event(last):
        return [EventOccurred(last)]
    return [*ring.report_new_ring(state, now_ns)] or [*ring.report_token(state)]


def _find_ring_problem(state: ClusterState, now_ns: int) -> list[Statement]:
    """Return the statements about the ring's most important problem, or an empty list."""
    gathering = [nodeid for nodeid, node in state.nodes.items() if node.state == "GATHER"]
    gathering = [nodeid for nodeid in gathering if not nodes.is_blocked_and_removed(state, nodeid)]
    return (
        [*ring.report_forming_rings(state, now_ns)]
        or [*nodes.report_blocked_node(state, now_ns)]
        or [*ring.report_gathering_node(state, now_ns, gathering)]
        or [*ring.report_lost_token(state, now_ns)]
        or [*nodes.report_token_sent_to_down_node(state, now_ns)]
        or [*nodes.report_all_nodes_down(state, now_ns)]
    )


def is_headline_event(event: ev.Event) -> bool:
    """Return whether the status line shows the event's own description.

    Merge detect packets are excluded, because they are routinely dropped while a node is down.
    """
    return EVENT_TEXTS[type(event.body)].is_headline and getattr(event.body, "kind", "") != MERGE_DETECT


def _reports_quorum_loss(event: ev.Event, main: list[Statement]) -> bool:
    """Return whether the main statement already says that a node has no quorum."""
    body = event.body
    if not isinstance(main[0], EventOccurred):
        return False
    if isinstance(body, ev.WriteFinished):
        return body.result == -Errno.EACCES
    return isinstance(body, corosync.QuorumChanged) and not body.quorate

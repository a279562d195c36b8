"""Detects the start and end of each experiment. This depends only on events, so a replayed run has the same outcomes.

`ClusterState` calls these handlers after those that update the nodes.
"""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.actions import ActionTopic, changes_disk_speed, get_action_row, measure_action_ns
from totemviz.events.message_contents import Purpose
from totemviz.events.state_table import Severity, get_row
from totemviz.events.status import State, Status
from totemviz.model.state.queries.flow_control import is_bursting
from totemviz.model.state.queries.followed_writes import is_from_user, list_followed_writes
from totemviz.model.state.queries.kept_copies import find_missed_message
from totemviz.model.state.queries.settling import QUIET_NS, SETTLING_CHECK_NS, find_next_check_ns, has_settled
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.experiment import Experiment
from totemviz.model.state.records.node import FORMING_STATES, STARTUP_NS
from totemviz.model.state.records.retransmissions import RetransmissionSeries
from totemviz.protocols.totem import effects as totem

# Starting an experiment


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Begin an experiment, or add the action to the current one."""
    action_info = get_action_row(body)
    experiment = state.experiment or _create_experiment(state, event, is_brief=True)
    state.experiment = replace(
        experiment,
        faults_end_ns=max(experiment.faults_end_ns, event.time_ns + measure_action_ns(body)),
        is_brief=experiment.is_brief and action_info.is_brief,
        awaits_drop=experiment.awaits_drop or action_info.awaits_drop,
        topics=experiment.topics | {action_info.topic},
    )
    state.retransmissions = None
    if changes_disk_speed(body):
        state.experiment = replace(state.experiment, untested_disks=experiment.untested_disks | {event.node})
    _schedule_check(state, state.experiment)


def on_status(state: ClusterData, event: ev.Event, body: Status) -> None:
    """When a fault is reported, start or extend an experiment so that it lasts until the cluster has settled."""
    if body.state is State.WAL_FILLING and state.experiment is not None:
        state.experiment = replace(state.experiment, untested_disks=state.experiment.untested_disks | {event.node})
    state_info = get_row(body.state)
    if state_info.severity is not Severity.FAULT or not state.is_simulated:
        return
    if state.experiment is not None:
        state.experiment = replace(state.experiment, is_brief=False)
        return
    is_new_state = event.id in state.spans  # A report might only update the current state's timer.
    is_shown_immediately = state_info.tile is not None and not state_info.after
    if is_new_state and is_shown_immediately and event.time_ns > STARTUP_NS:
        state.experiment = _create_experiment(state, event, is_brief=False)
        _schedule_check(state, state.experiment)


def _create_experiment(state: ClusterData, event: ev.Event, *, is_brief: bool) -> Experiment:
    previous_topics = state.ended_experiments[-1].topics if state.ended_experiments else frozenset()
    follows_write = previous_topics == {ActionTopic.WRITE}  # The action probably tests whether the write survives.
    is_follow_up = follows_write or bool(state.spans.list_problems(event.time_ns))
    return Experiment(
        start_id=event.id,
        start_ns=event.time_ns,
        faults_end_ns=event.time_ns,
        topics=previous_topics if is_follow_up else frozenset(),
        is_brief=is_brief,
        usual_write_ns=state.latest_write_ns,
    )


def _schedule_check(state: ClusterData, experiment: Experiment) -> None:
    """Schedule the first check at or after the earliest time at which the cluster could have settled."""
    earliest_end_ns = experiment.faults_end_ns + QUIET_NS
    state.next_check_ns = find_next_check_ns(earliest_end_ns - 1)


# Measuring


def on_write_finished(state: ClusterData, event: ev.Event, body: ev.WriteFinished) -> None:
    """Record how long a successful write took."""
    if body.failed:
        return
    state.latest_write_ns = body.took_ns
    if state.experiment is not None and body.took_ns > state.experiment.slowest_write_ns:
        state.experiment = replace(state.experiment, slowest_write_ns=body.took_ns)


def on_token_received(state: ClusterData, event: ev.Event, body: totem.TokenReceived) -> None:
    """Record how long the token took to arrive.

    If a summary of the retransmissions is due, it is shown at this event.
    """
    if state.retransmissions is not None:
        state.retransmissions = state.retransmissions.summarize_if_due(event)
    if state.experiment is None or state.visit is None:
        return
    if state.visit.hop_ns > state.experiment.slowest_hop_ns:
        state.experiment = replace(state.experiment, slowest_hop_ns=state.visit.hop_ns)


def on_retransmit_checked(state: ClusterData, event: ev.Event, body: totem.RetransmitChecked) -> None:
    """Count the retransmissions of background messages, which are messages that the user didn't initiate."""
    ring_id = state.get_or_add_node(event).ring_id
    if state.experiment is None or not state.experiment.summarizes_retransmissions or ring_id is None:
        return
    for seq in body.handled_seqs:
        key = ring_id, seq
        if is_from_user(state, key):
            continue
        if state.retransmissions is None:
            state.retransmissions = RetransmissionSeries(key)
        if seq in body.resent:
            state.retransmissions = state.retransmissions.add(key, event.time_ns)


def on_packet_delivered(state: ClusterData, event: ev.Event, body: totem.PacketDelivered) -> None:
    """Record that a node has delivered test messages."""
    experiment = state.experiment
    if experiment is None or ActionTopic.MESSAGE not in experiment.topics:
        return
    message = state.deliveries.find_message(body.ring_id, body.seq)
    if message is None:
        return
    if count := sum(content.purpose is Purpose.TEST_MESSAGE and content.is_complete for content in message.contents):
        total = experiment.delivered.get(event.node, 0) + count
        state.experiment = replace(experiment, delivered=experiment.delivered | {event.node: total})


def on_fsync_started(state: ClusterData, event: ev.Event, body: ev.FsyncStarted) -> None:
    """Start the observation period at the first fsync after a disk fault."""
    experiment = state.experiment
    if experiment is not None and event.node in experiment.untested_disks:
        state.experiment = replace(
            experiment,
            faults_end_ns=max(experiment.faults_end_ns, event.time_ns),
            untested_disks=experiment.untested_disks - {event.node},
        )


# Ending an experiment


def on_datagram_dropped(state: ClusterData, event: ev.Event, body: ev.DatagramDropped) -> None:
    """Record that an action has dropped its packet."""
    if state.experiment is not None and body.reason == ev.MANUAL_DROP_REASON:
        state.experiment = replace(state.experiment, awaits_drop=False)


def on_token_passed(state: ClusterData, event: ev.Event, body: totem.TokenPassed) -> None:
    """End a brief experiment if no work was pending during two consecutive token visits."""
    experiment = state.experiment
    if experiment is None or not experiment.is_brief or experiment.awaits_drop:
        return
    are_faults_over = event.time_ns > experiment.faults_end_ns
    is_idle = are_faults_over and _is_idle_visit(state, body) and not _has_outstanding_work(state)
    if is_idle and experiment.was_idle:  # A recovery can still be reported during the first idle visit.
        _end_experiment(state, replace(experiment, end_ns=event.time_ns, end_id=event.id))
    elif is_idle != experiment.was_idle:
        state.experiment = replace(experiment, was_idle=is_idle)


def _is_idle_visit(state: ClusterData, token: totem.TokenPassed) -> bool:
    """Return whether the node sent nothing during its visit and the token shows no missing message."""
    if state.visit is None or state.visit.sent_count:
        return False
    return token.aru == token.seq and not token.rtr


def _has_outstanding_work(state: ClusterData) -> bool:
    for node in state.nodes.values():
        will_send_test_message = node.has_test_message and node.corosync_alive
        if node.state in FORMING_STATES or will_send_test_message:
            return True
    if is_bursting(state) or list_followed_writes(state, awaits_flush=True) or state.multicasts.list_lacking_nodes():
        return True
    if any(message.in_flight for message in state.multicasts.messages.values()):
        return True
    return find_missed_message(state, state.nodes) is not None


def end_if_settled_before(state: ClusterData, event: ev.Event) -> None:
    """End the experiment if it was over before `event`. Call this before applying the event."""
    # The check normally follows all events with the same timestamp, but an action starts the next experiment.
    until_ns = event.time_ns if isinstance(event.body, ev.Intervened) else event.time_ns - 1
    if ended := _find_end(state, until_ns):
        _end_experiment(state, ended)
    else:
        state.next_check_ns = max(state.next_check_ns, find_next_check_ns(until_ns))


def list_ended_experiments(state: ClusterData, now_ns: int) -> tuple[Experiment, ...]:
    """Return the experiments that have ended by `now_ns`, oldest first.

    `state` must include all events up to that time.
    """
    ended = _find_end(state, now_ns)
    return state.ended_experiments if ended is None else (*state.ended_experiments, ended)


def _find_end(state: ClusterData, until_ns: int) -> Experiment | None:
    """Run the checks that are due by `until_ns`. Return the experiment with its end time if it has ended, or None."""
    experiment = state.experiment
    if experiment is None:
        return None
    for check_ns in range(state.next_check_ns, until_ns + 1, SETTLING_CHECK_NS):
        if has_settled(state, experiment.faults_end_ns, check_ns):
            return replace(experiment, end_ns=check_ns, end_id=state.event_id)
    return None


def _end_experiment(state: ClusterData, experiment: Experiment) -> None:
    state.experiment = None
    state.retransmissions = None
    state.ended_experiments += (experiment,)

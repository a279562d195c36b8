"""Checks of every statement in the headline. A statement whose type has no entry in `STATEMENTS` is a mismatch."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import permutations
from typing import Any

from tests.oracle.checks import ha_sentences
from tests.oracle.checks.ring_sentences import count_spare_votes, list_outages, parse_nodes
from tests.oracle.sample import Sample, also_mid_step, sometimes
from totemviz.corosync.effects import ConfigReloaded, DaemonExited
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
from totemviz.pmxcfs.effects import ChangeApplied
from totemviz.sim.host.host import Host
from totemviz.sim.interventions import FailSwitch, FlapLink
from totemviz.state.writes import WriteStage
from totemviz.totem import effects as totem
from totemviz.totem.state_machine import TotemStateMachine
from totemviz.totem.states import GATHER, OPERATIONAL
from totemviz.totem.wire import Token
from totemviz.trace.events import HaCommandIgnored, NodeFenced, WriteStarted
from totemviz.tui.views.cluster.narration_bar import fit_sentences
from totemviz.units import MS, SECOND


class GroundTruth:
    """Shortcuts to the simulated daemons. Indexing by node ID gives its ring, or None if corosync isn't running."""

    def __init__(self, sample: Sample) -> None:
        self.sample, self.world = sample, sample.world

    def __getitem__(self, nodeid: int) -> TotemStateMachine | None:
        return self.sample.actual[nodeid].ring

    def host(self, nodeid: int) -> Host:
        return self.world.hosts[nodeid]

    @property
    def running(self) -> list[TotemStateMachine]:
        return [machine for nodeid in self.world.hosts if (machine := self[nodeid]) is not None]

    def is_down_unnoticed(self, nodeid: int) -> bool:
        """Return whether a node is down while all running nodes still list it as a member."""
        return self[nodeid] is None and all(nodeid in machine.members for machine in self.running)


def has_message(machine: TotemStateMachine | None, seq: int) -> bool:
    """Return whether a node has a message of its current ring."""
    return machine is not None and (seq in machine.get_active_sort_queue() or seq <= machine.aru)


def verify_stage(statement: ring.TokenStageCompleted, truth: GroundTruth) -> bool:
    """Check that the node has the reported messages and, at the end of a visit, the reported queue."""
    machine, stage = truth[statement.node], statement.stage
    if machine is None:
        return True
    if isinstance(stage, totem.TokenReceived):
        return has_message(machine, stage.my_aru + 1) == (stage.my_aru >= stage.seq) or stage.my_aru == stage.seq
    if isinstance(stage, totem.RetransmitChecked):
        missed = (*stage.requested, *(seq for seq, _ in stage.missing))
        return all(has_message(machine, seq) for seq in stage.resent) and not any(
            has_message(machine, seq) for seq in missed
        )
    if isinstance(stage, totem.MessagesMulticast):
        return all(has_message(machine, stage.first_seq + offset) for offset in range(stage.count))
    # A message that doesn't fill a packet waits in the packer.
    waiting = len(machine.get_active_send_queue()) + machine.packer.staged
    return machine.get_successor() == stage.successor and truth.sample.state.nodes[statement.node].queue <= waiting


def verify_messages_received(statement: ring.MessagesReceived, truth: GroundTruth) -> bool:
    """Check that all running members of the ring have the reported messages."""
    visit = truth.sample.state.visit
    ring_id = visit.received.ring_id
    members = [machine for machine in truth.running if machine.ring_id == ring_id and machine.state is OPERATIONAL]
    return all(machine.aru >= statement.seq - len(statement.unconfirmed) for machine in members)


def verify_gathering(statement: ring.NodeGathering, truth: GroundTruth) -> bool:
    machine = truth[statement.node]
    if truth.host(statement.node).processes.threads["corosync"].blocked:
        return True  # A blocked corosync hasn't emitted its latest events yet.
    assert machine is not None
    asked = not machine.consensus & {*statement.silent}
    return machine.state is GATHER and {*machine.failed} >= {*statement.failed} and asked


def verify_forming(statement: ring.MembershipForming, truth: GroundTruth) -> bool:
    machine = truth[statement.node]
    actual = machine.state.value, machine.ring_id, {*machine.new_members}
    return actual == (statement.state, statement.ring_id, {*statement.members})


def verify_write_stage(statement: writes.WriteStageReached, truth: GroundTruth) -> bool:
    """Check that the node has the message or the change from the stage on at which it is said to."""
    host, machine = truth.host(statement.node), truth[statement.node]
    if statement.stage in (WriteStage.SENT, WriteStage.DELIVERED):
        return (
            machine is None
            or machine.state is not OPERATIONAL
            or has_message(machine, statement.seq)
            or bool(truth.sample.state.nodes[statement.node].state != "OPERATIONAL")
        )
    if statement.stage in (WriteStage.CALLED, WriteStage.QUEUED):
        return statement.node == statement.origin and statement.seq < 0
    return host.pmxcfs is None or host.pmxcfs.memdb.version >= statement.version


def verify_write_succeeded(statement: writes.WriteSucceeded, truth: GroundTruth) -> bool:
    if (pmxcfs := truth.host(statement.node).pmxcfs) is not None:
        return pmxcfs.memdb.version >= statement.version
    # pmxcfs can die between its reply and the moment at which the client reads it.
    changes = truth.sample.list_events(ChangeApplied)
    return any((event.node, event.body.version) == (statement.node, statement.version) for event in changes)


def verify_write_safe(statement: writes.WriteBecameDurable, truth: GroundTruth) -> bool:
    """Check that every running pmxcfs has the change."""
    step = truth.sample.state.write_step
    version = truth.sample.state.writes[step.write].changes[step.change].version
    return all(host.pmxcfs is None or host.pmxcfs.memdb.version >= version for host in truth.world.hosts.values())


def verify_write_pending(statement: writes.WritePending, truth: GroundTruth) -> bool:
    """Check that the send queue isn't empty, or that some disk has data that isn't durable."""
    if statement.is_queued:
        machine = truth[statement.node]
        return bool(machine.packer.staged or machine.get_active_send_queue()) or machine.state is not OPERATIONAL
    return any(host.disk.get_next_writeback_ns(truth.world.now_ns) is not None for host in truth.world.hosts.values())


def verify_token_position(statement: ring.TokenLocated, truth: GroundTruth) -> bool:
    """Check that the token is really held, waiting in a socket, in flight, or absent."""
    position, machine = statement.position, truth[statement.position.node] if statement.position.node else None
    if position.status == "held":
        callers = [caller for nodeid in position.hold_cancelers if (caller := truth[nodeid]) is not None]
        called = all(caller.get_active_send_queue() or caller.packer.staged for caller in callers)
        return machine.is_rep and called and (bool(position.hold_cancelers) or machine.token_held)
    if position.status == "waiting":
        return bool(truth.host(position.node).processes.threads["corosync"].inbox)
    if position.status == "flying":
        return statement.is_new or truth.sample.is_in_flight("orf_token", position.node, position.target)
    return not truth.sample.is_in_flight("orf_token")


def verify_token_lost(statement: ring.TokenLost, truth: GroundTruth) -> bool:
    """Check that the token's holder is down, or that no node has received a later token."""
    machine = truth[statement.node]
    if not statement.target or machine is None:
        return machine is None
    sent = machine.last_sent
    ring_mates = (peer for peer in truth.running if peer.ring_id == machine.ring_id and peer.members)
    return not isinstance(sent, Token) or all(peer.token_seq < sent.token_seq for peer in ring_mates)


def verify_blocked(statement: nodes.NodeBlocked, truth: GroundTruth) -> bool:
    threads = truth.host(statement.node).processes.threads
    # The sentence names pmxcfs, and says that the token keeps circulating, only if the token status is `none`.
    node = truth.sample.actual[statement.node]
    if statement.token_status == "none" and (node.measure_block_ns("corosync") > MS or not node.is_blocked("pmxcfs")):
        return False
    return all(threads[process].blocked for process in statement.processes)


def verify_blocked_and_removed(statement: nodes.BlockedNodeRemoved, truth: GroundTruth) -> bool:
    """Check that corosync is blocked, and that one of the members that it knows no longer has it as a member."""
    peers = [truth[peer] for peer in truth.sample.state.nodes[statement.node].members]
    is_removed = any(peer is not None and statement.node not in peer.members for peer in peers)
    return is_removed and truth.sample.actual[statement.node].is_blocked("corosync")


def verify_partitions(statement: quorum.ClusterPartitioned, truth: GroundTruth) -> bool:
    """Check the partitions against the published quorum, which lags behind votequorum during sync."""
    rings = [{truth[node].ring_id for node in partition} for partition in statement.partitions]
    writers = {node for partition in statement.quorate_partitions or () for node in partition}
    quorate = {
        node for partition in statement.partitions for node in partition if truth.host(node).daemon.quorum.quorate
    }
    return all(len(ids) == 1 for ids in rings) and (statement.quorate_partitions is None or quorate <= writers)


def verify_without_quorum(statement: quorum.NodesWithoutQuorum, truth: GroundTruth) -> bool:
    """Check that corosync considers each node inquorate."""
    return all(False in truth.sample.actual[node].quorum_verdicts for node in statement.nodes)


def verify_offline(statement: nodes.NodesOffline, truth: GroundTruth) -> bool:
    has_quorum = any(host.daemon is not None and host.daemon.quorum.quorate for host in truth.world.hosts.values())
    if "continues" in statement.render(truth.sample.state) and not has_quorum:
        return False
    if statement.cause.startswith("reset") or statement.cause == "old_conf":
        kind = DaemonExited if statement.cause == "old_conf" else NodeFenced
        times_ns = {event.node: event.time_ns for event in truth.sample.list_events(kind)}
        ages_s = {(truth.world.now_ns - times_ns[node]) // SECOND for node in statement.nodes}
        if ages_s != {statement.ago_ns // SECOND} and (statement.ago_ns >= 0 or len(ages_s) == 1):
            return False
    if statement.cause in ("dead", "leaving") and not statement.has_token:
        return all(map(truth.is_down_unnoticed, statement.nodes))
    return all(truth[node] is None for node in statement.nodes)


def verify_disk_problem(statement: nodes.LatentDiskProblem, truth: GroundTruth, nodeid: int) -> bool:
    disk, now_ns = truth.host(nodeid).disk, truth.world.now_ns
    if statement.problem == "hangs":
        return disk.device.is_unresponsive(now_ns)
    if statement.left_ns:
        return max(disk.device.backup_until_ns, disk.device.guests_until_ns) > now_ns
    faults = {"full": disk.full, "io_error": disk.io_error, "lies": disk.lies, "slow": disk.device.slowness > 1}
    return bool(faults[statement.problem])


def verify_writes_lost(statement: quorum.WritesLost, truth: GroundTruth) -> bool:
    """Check that no running pmxcfs has the content of some write to each file."""
    writes = truth.sample.state.writes.values()
    return all(
        any(truth.sample.is_write_lost(write) for write in writes if write.path == path) for path in statement.paths
    )


def verify_is_latest_event(statement: EventOccurred, truth: GroundTruth) -> bool:
    last = truth.world.timeline[truth.sample.state.event_id]
    if isinstance(statement.event.body, HaCommandIgnored):  # It is in the past tense.
        return statement.event == truth.sample.list_events(HaCommandIgnored)[-1]
    return statement.event.id in (last.id, last.cause)


def verify_qdevice_unreachable(statement: quorum.QdeviceUnreachable, truth: GroundTruth) -> bool:
    """Check that the nodes have exactly enough votes for quorum. A member that has just failed is no spare vote."""
    return all(count_spare_votes(truth.sample, truth.sample.actual[node]) == 0 for node in statement.nodes)


def verify_quorum_loss(statement: quorum.QuorumLossPredicted, truth: GroundTruth) -> bool:
    """Check that too few running nodes are reachable for quorum. `checks.forecasts` checks what follows."""
    return all(count_spare_votes(truth.sample, truth.sample.actual[node]) < 0 for node in statement.nodes)


def verify_copy_decision(statement: mechanisms.CopyDecided, truth: GroundTruth) -> bool:
    machine = truth[statement.node]
    return machine is None or (statement.seq in machine.regular) != statement.is_discarded


def verify_file_sync(statement: mechanisms.FilesSynchronized, truth: GroundTruth) -> bool:
    """Check that all named nodes run pmxcfs in one ring. `checks/mechanisms.py` checks the leader."""
    nodeids = [nodeid for nodeid in (statement.leader, *statement.outdated) if nodeid]
    return statement.leader not in statement.outdated and all(truth.host(nodeid).pmxcfs for nodeid in nodeids)


STATEMENTS: dict[type[Statement], Callable[[Any, GroundTruth], bool]] = {
    EventOccurred: verify_is_latest_event,
    # `checks.ha_sentences` checks their words.
    **dict.fromkeys(ha_sentences.STATEMENT_TYPES, lambda statement, truth: True),
    # These are always false in a simulation that has started.
    **dict.fromkeys(
        (
            RunNotStarted,
            ring.NodesSilent,
            ring.TokenDelayAhead,
            ring.TokenOverdue,
            ring.MembershipLogged,
            ring.SyncStalled,
            ring.MembershipsRepeating,
            ring.RetransmitsLogged,
            EventRecalled,
            quorum.HalfOfNodesRemain,
            nodes.NicsFailed,
            quorum.QdeviceLossLogged,
            watchdog.LockLossLogged,
            watchdog.DoubleStartSuspected,
            quorum.QdeviceVoteMissing,
        ),
        lambda statement, truth: False,
    ),
    nodes.CommandRefused: lambda statement, truth: (
        statement.reply.answer != "OK" and truth.sample.list_events(type(statement.reply))[-1].node == statement.node
    ),
    ring.NoRingYet: lambda statement, truth: not any(machine.members for machine in truth.running),
    ring.MembershipForming: verify_forming,
    mechanisms.CopyDecided: verify_copy_decision,
    mechanisms.FilesSynchronized: verify_file_sync,
    ring.TokenTimeoutPending: lambda statement, truth: (
        truth[statement.node].state is OPERATIONAL
        and truth.sample.actual[statement.node].can_wait_for_token(statement.left_ns)
    ),
    ring.TokenCirculating: lambda statement, truth: any(machine.state is OPERATIONAL for machine in truth.running),
    ring.AruExplained: lambda statement, truth: (
        not statement.lowered_by or not has_message(truth[statement.lowered_by], statement.aru + 1)
    ),
    writes.WriteStageReached: verify_write_stage,
    writes.WriteSucceeded: verify_write_succeeded,
    writes.WriteBecameDurable: verify_write_safe,
    writes.WriteFailed: lambda statement, truth: (
        statement.is_pmxcfs_running or statement.result is None or truth.host(statement.node).pmxcfs is None
    ),
    writes.SendWindowFull: lambda statement, truth: bool(
        truth[statement.node].get_active_send_queue() or truth[statement.node].packer.staged
    ),
    writes.WriteBlocked: lambda statement, truth: (
        truth.sample.actual[statement.node].has_pmxcfs_failed
        if statement.has_failed
        else truth.host(statement.node).processes.threads[statement.process].blocked
    ),
    writes.HaRequestWritten: lambda statement, truth: any(
        event.node == statement.node and event.body.write > 0 and event.body.path == f"ha/{statement.file}"
        for event in truth.sample.list_events(WriteStarted)
    ),
    writes.WritePending: verify_write_pending,
    quorum.QdeviceVoteAwaited: lambda statement, truth: all(
        truth.host(node).daemon.votequorum._syncing for node in statement.nodes
    ),
    quorum.QdeviceKeepsQuorum: lambda statement, truth: all(
        len(truth[node].members) < truth.host(node).daemon.votequorum.quorum for node in statement.nodes
    ),
    ring.NodeGathering: verify_gathering,
    ring.RingFormed: lambda statement, truth: any(machine.members == statement.members for machine in truth.running),
    ring.TokenLost: verify_token_lost,
    ring.TokenHoldRemaining: lambda statement, truth: truth[truth.sample.state.token.node].hold_running,
    ring.MessagesReceived: verify_messages_received,
    ring.TokenLocated: verify_token_position,
    ring.TokenStageCompleted: verify_stage,
    nodes.NodeBlocked: verify_blocked,
    nodes.BlockedNodeRemoved: verify_blocked_and_removed,
    nodes.PmxcfsHung: lambda statement, truth: truth.host(statement.node).disk.device.is_unresponsive(
        truth.world.now_ns
    ),
    nodes.PmxcfsUnavailable: lambda statement, truth: (
        truth.sample.actual[statement.node].is_outside_group
        if statement.is_disconnected and not statement.has_failed
        else truth.sample.actual[statement.node].pmxcfs_mode == ("ERROR" if statement.has_failed else "")
    ),
    nodes.NodesOffline: verify_offline,
    nodes.NodesShuttingDown: lambda statement, truth: all(map(truth.sample.is_shutting_down, statement.nodes)),
    nodes.ConfRejected: lambda statement, truth: all(
        truth[node] is not None
        and [event for event in truth.sample.list_events(ConfigReloaded) if event.node == node][-1].body.problem
        for node in statement.nodes
    ),
    nodes.AllNodesDown: lambda statement, truth: not truth.running,
    quorum.ClusterPartitioned: verify_partitions,
    quorum.NetworkRestored: lambda statement, truth: (
        (statement.awaits_knet or len({truth[node].ring_id for node in statement.nodes}) > 1)
        and not any(truth.world.network.links[pair].cut for pair in permutations(statement.nodes, 2))
    ),
    quorum.NodesWithoutQuorum: verify_without_quorum,
    quorum.NodesToStart: lambda statement, truth: all(truth[node] is None for node in statement.nodes if node),
    quorum.QuorumLossPredicted: verify_quorum_loss,
    quorum.WritesLost: verify_writes_lost,
    nodes.LatentDiskProblem: lambda statement, truth: all(
        verify_disk_problem(statement, truth, nodeid) for nodeid in statement.nodes
    ),
    nodes.KnetLinkDown: lambda statement, truth: (
        (truth.world.network.links[statement.node, statement.host].knet_down_event >= 0)
        == (statement.fallback_link < 0)
    ),
    ring.LinksDegraded: lambda statement, truth: any(
        link.delay_ns + link.jitter_ns == statement.delay_ns
        if statement.delay_ns
        else link.loss_percent == statement.percent
        for link in truth.world.network.links.values()
    ),
    ring.NicsFlapping: lambda statement, truth: {*statement.nodes} == list_outages(truth.sample, FlapLink),
    ring.SwitchFailed: lambda statement, truth: {*(statement.nodes or [0])} <= list_outages(truth.sample, FailSwitch),
    quorum.ExpectedVotesRaised: lambda statement, truth: statement.expected_votes > len(truth.sample.actual),
    quorum.QdeviceUnreachable: verify_qdevice_unreachable,
    quorum.QdeviceOffline: lambda statement, truth: all(map(truth.__getitem__, statement.nodes)),
    watchdog.GuestsRunningTwice: lambda statement, truth: all(
        truth.sample.find_guest_nodes(guest) == tuple(sorted(where)) for guest, where in statement.guests
    ),
    guests.GuestsDown: lambda statement, truth: not any(map(truth.sample.find_guest_nodes, statement.guests)),
    guests.GuestsRecovered: lambda statement, truth: (
        {node for guest in statement.guests for node in truth.sample.find_guest_nodes(guest)} == {*statement.nodes}
    ),
}
"""For each type of statement, a function that checks it against the simulated daemons."""


VALID_MID_STEP = (
    writes.WriteStageReached,
    writes.SendWindowFull,
    ring.AruExplained,
    ring.TokenStageCompleted,
    ring.MessagesReceived,
    watchdog.GuestsRunningTwice,
    guests.GuestsDown,
)
"""Statements that stay true until the end of a scheduler step. Others are checked only at its last event."""


@also_mid_step
def check_statements_are_true(sample: Sample) -> Iterator[str]:
    for statement in sample.statements:
        is_true = STATEMENTS.get(type(statement))
        if is_true is None:
            yield f"{type(statement).__name__} has no entry in tests/oracle/checks/headline.py"
        elif (not sample.is_mid_step or type(statement) in VALID_MID_STEP) and not is_true(
            statement, GroundTruth(sample)
        ):
            yield f"{type(statement).__name__} is false: {statement.render(sample.state)}"


@sometimes(0.6)
def check_visible_headline(sample: Sample) -> Iterator[str]:
    """Check that the two lines of the narration warn of the worst problems, and that "will" has a condition."""
    sentences = [text for statement in sample.statements for text in statement.render_sentences(sample.state)]
    for sentence in sentences:
        is_forecast = any(
            words in sentence for words in ("will fence", "will be fenced", "will lose", "will try", "at most")
        )
        if is_forecast and " unless " not in sentence and " if " not in sentence:
            yield f"a forecast has no condition: {sentence}"
    if sample.now_ns == sample.state.time_ns:  # The headline of a step begins with what the step did.
        return
    visible = " ".join(line for line, _ in fit_sentences(sentences, 116, 2))
    if any(len(sample.find_guest_nodes(guest)) > 1 for guest in sample.state.guests):
        yield from () if "at the same time" in visible else [f"no warning that a guest runs twice: {visible}"]
        return
    is_token_overdue = any(isinstance(statement, ring.TokenTimeoutPending) for statement in sample.statements)
    warnings = " ".join(
        re.findall(r"will (?:fence|reset) (.*?) in ", visible)
        + re.findall(r"(\w) (?:will be fenced|is counting down)", visible)
        + re.findall(r"watchdogs on (.*?) are counting down", visible)
    )
    for nodeid, node in sample.actual.items():
        has_countdown = sample.scene.nodes[nodeid].watchdog.kind == "watchdog_fences" and not is_token_overdue
        if (node.must_warn_of_reset or has_countdown) and node not in parse_nodes(sample, warnings):
            yield f"no warning that node {nodeid} is about to be fenced: {visible}"

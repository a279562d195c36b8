"""Checks of the words of the headline's sentences about nodes, quorum, links, the token, memberships, and writes.

`headline.py` checks the fields of each statement. This module reads the finished sentences, including their reasons,
times, and details. A sentence that matches no pattern here or in `write_sentences.py` is a mismatch.

In a pattern, `@` stands for one or more nodes, and `#` for a duration. A check gets the sample, and then one argument
for each group of its pattern: a list of `Actual`, a `Span`, a string, or None for a group that didn't match.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache
from itertools import permutations, takewhile
from typing import Any

from tests.oracle.actual import Actual
from tests.oracle.checks.sentence_parts import (
    Nodes,
    Span,
    each,
    expires_in,
    find_last_event,
    find_statement,
    measure_timer_ns,
)
from tests.oracle.checks.write_sentences import WRITE_SENTENCES
from tests.oracle.sample import Sample, also_mid_step
from totemviz.corosync.effects import DaemonExited
from totemviz.corosync.vote_table import NodeFlag
from totemviz.narration.formatting import format_node
from totemviz.narration.statements import nodes, quorum, ring, writes
from totemviz.pmxcfs.corosync_conf import parse_config_version
from totemviz.sim.interventions import FailSwitch, FlapLink
from totemviz.state.stall_detection import STALL_NS
from totemviz.totem.effects import MembershipInstalled, StateEntered, TokenReceived, TotemTimer
from totemviz.totem.states import COMMIT, GATHER, RECOVERY
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

# Blocked and offline nodes


def is_blocked_by(node: Actual, process: str, cause: str) -> bool:
    thread = node.host.processes.threads[process]
    return node.is_blocked(process) and (thread.wait is not None if "disk" in cause else thread.paused)


def has_been_blocked(sample: Sample, process: str, named: Nodes, cause: str, duration: Span) -> bool:
    """Check the cause, and the duration. A wait can follow another one without a break."""
    blocked_ns = named[0].measure_block_ns(process)
    events = sample.list_events(ev.ProcessBlocked, ev.ProcessResumed)
    own = [event for event in events if event.node == named[0].nodeid and process in event.body.processes]
    match [event.body for event in own[-3:]]:
        case [ev.ProcessBlocked() as before, ev.ProcessBlocked(disk=""), after] if before == after and before.disk:
            blocked_ns = max(blocked_ns, sample.now_ns - own[-3].time_ns)  # A pause doesn't end a wait for the disk.
    is_long_enough = duration.value_ns - duration.precision_ns <= blocked_ns
    return is_blocked_by(named[0], process, cause) and is_long_enough


def is_awaited(sample: Sample, node: Actual) -> bool:
    """Return whether a node is the only one, or another node expects it to pass the token."""
    peers = [peer for peer in sample.actual.values() if peer != node]
    return not peers or any(
        peer.ring and (node.nodeid in peer.ring.members or not peer.is_operational) for peer in peers
    )


def stops_token(sample: Sample, named: Nodes, cause: str) -> bool:
    return is_blocked_by(named[0], "corosync", cause) and is_awaited(sample, named[0])


def has_been_shutting_down(sample: Sample, named: Nodes, duration: Span) -> bool:
    actions = (event for event in sample.list_events(ev.Intervened) if event.node == named[0].nodeid)
    return any(event.body.action == "shutdown" and duration.matches(sample.now_ns - event.time_ns) for event in actions)


def has_only_corosync_stopped(node: Actual) -> bool:
    return node.is_powered and node.ring is None


def were_fenced(sample: Sample, named: Nodes) -> bool:
    """Return whether the watchdog has reset each node since its corosync last started."""
    starts = {
        event.node: event.id for event in sample.list_events(ev.ProcessStarted) if event.body.process == "corosync"
    }
    resets = {event.node: event.id for event in sample.list_events(ev.NodeFenced)}
    return all(resets.get(node.nodeid, -1) > starts[node.nodeid] for node in named)


def can_still_process_leave(sample: Sample, node: Actual, peer: Actual) -> bool:
    """Return whether a node's last join is on its way to a peer, or waits for the peer's blocked corosync."""
    if peer.is_blocked("corosync"):
        joins = (event for event in reversed(sample.list_events(ev.DatagramSent)) if event.body.kind == "memb_join")
        sent = next((event.id for event in joins if event.node == node.nodeid), -1)
        if any((one.node, one.body.sent) == (peer.nodeid, sent) for one in sample.list_events(ev.DatagramQueued)):
            return True
    return node.nodeid not in peer.ring.announced_leave and sample.is_in_flight("memb_join", node.nodeid, peer.nodeid)


def has_sent_leave(sample: Sample, named: Nodes) -> bool:
    peers = [peer for peer in sample.actual.values() if peer.ring is not None]
    return all(
        find_last_event(sample, node, DaemonExited).body.reason == "signal"
        and all(can_still_process_leave(sample, node, peer) for peer in peers if node.nodeid in peer.ring.members)
        for node in named
    )


def has_old_conf(sample: Sample, named: Nodes) -> bool:
    """Check the reason for each exit, and that another node has the version that corosync received."""
    for node in named:
        body = find_last_event(sample, node, DaemonExited).body
        if not body.old_conf:
            return False
        received, own = map(int, re.findall(r"\((\d+)\)", body.reason))
        files = (peer.host.host_conf.content or b"" for peer in sample.actual.values() if peer is not node)
        if not own < received <= max(map(parse_config_version, files)):
            return False
    return True


# Quorum


def count_votes(sample: Sample, voters: Nodes) -> int:
    return sum(node.votes for node in sample.world.conf.nodes if sample.actual[node.nodeid] in voters)


def can_reach(node: Actual, peer_id: int) -> bool:
    """Return whether neither direction between a node and another node, or the QNetd host (0), is cut."""
    links = node.world.network.links
    return peer_id == node.nodeid or not (links[node.nodeid, peer_id].cut or links[peer_id, node.nodeid].cut)


def count_spare_votes(sample: Sample, node: Actual) -> int:
    """Return how many more votes than quorum requires a node can get from running nodes, without the QDevice."""
    voters = [peer for peer in sample.actual.values() if peer.ring is not None and can_reach(node, peer.nodeid)]
    return count_votes(sample, voters) - node.host.daemon.votequorum.quorum


def has_enough_votes(sample: Sample, named: Nodes) -> bool:
    device_votes = sample.world.conf.quorum.device or 0
    return all(
        count_spare_votes(sample, node) + (device_votes and device_votes * can_reach(node, 0)) >= 0 for node in named
    )


def depend_on_votes(sample: Sample, leaving: Nodes, others: Nodes) -> bool:
    """Return whether the other nodes lack votes without the leaving ones, even with a QDevice that they can reach."""

    def count_remaining_votes(node: Actual) -> int:
        device, gone = node.host.qdevice, [peer for peer in leaving if peer.ring and can_reach(node, peer.nodeid)]
        has_device = device is not None and device._server.powered and can_reach(node, 0) and bool(device._vote)
        device_votes = sample.world.conf.quorum.device if has_device else 0
        return count_spare_votes(sample, node) - count_votes(sample, gone) + device_votes

    return all(count_remaining_votes(node) < 0 for node in others)


def is_read_only(node: Actual) -> bool:
    return (False in node.quorum_verdicts or node.ring is None) and node.host.pmxcfs is not None


def are_all_read_only_nodes(sample: Sample, named: Nodes) -> bool:
    """Return whether the nodes are read-only, and no other node with a membership is certain to be."""
    others = (node for node in sample.actual.values() if node not in named and node.is_operational and node.host.pmxcfs)
    return all(map(is_read_only, named)) and all(
        is_about_to_count(node) or True in node.quorum_verdicts for node in others
    )


def is_still_member(sample: Sample, node: Actual) -> bool:
    """Return whether a running node still lists a node as a member, and so do the other members that it lists."""
    rings = {nodeid: peer.ring.members for nodeid, peer in sample.actual.items() if peer.ring}
    return any(
        node.nodeid in members and all(node.nodeid in rings[peer] for peer in members if peer in rings)
        for members in rings.values()
    )


def is_quorate_minority(sample: Sample, expected: str) -> bool:
    """Return whether a node expects these votes, and has quorum although it lacks a majority of all votes."""
    quorate = (node for node in sample.actual.values() if node.ring and True in node.quorum_verdicts)
    return any(
        node.host.daemon.votequorum.table.us.expected_votes == int(expected)
        and 2 * len(node.ring.members) <= len(sample.actual) + node.host.daemon.votequorum.table.qdevice.votes
        for node in quorate
    )


def is_about_to_count(node: Actual) -> bool:
    return bool(node.host.daemon.votequorum._syncing)


def has_partitions(sample: Sample, count: str) -> bool:
    """Return whether there are this many memberships, apart from those that a newer one is replacing.

    A node whose corosync is waiting for an ordinary fsync can be counted or left out.
    """
    running = [node for node in sample.actual.values() if node.is_operational]
    waiting = [node for node in sample.actual.values() if node.is_in_routine_wait("corosync")]
    return int(count) in (count_memberships(running), count_memberships(running + waiting))


def count_memberships(nodes: Nodes) -> int:
    ring_ids = ([other.ring.ring_id for other in nodes if node.nodeid in other.ring.members] for node in nodes)
    return len({max(listed, key=lambda ring_id: ring_id.seq) for listed in ring_ids if listed})


def count_quorate_rings(sample: Sample) -> int:
    quorate = (node for node in sample.actual.values() if node.ring and True in node.quorum_verdicts)
    return len({node.ring.ring_id for node in quorate})


def has_no_other_quorum(sample: Sample, named: Nodes) -> bool:
    """Return whether exactly these nodes have quorum. A blocked or starting node isn't in a partition."""
    others = (node for node in sample.actual.values() if node not in named and node.is_operational)
    return all(True in node.quorum_verdicts for node in named) and all(False in node.quorum_verdicts for node in others)


def is_qdevice_link_enough(sample: Sample, needed: int) -> bool:
    """Return whether a node can't reach the running QNetd host, but reaches running nodes with the `needed` votes."""
    running = [node for node in sample.actual.values() if node.ring]
    return any(
        count_votes(sample, [peer for peer in running if can_reach(node, peer.nodeid)]) >= needed
        for node in running
        if node.host.qdevice._server.powered and not can_reach(node, 0)
    )


def would_restore_quorum(sample: Sample, text: str) -> bool:
    """Check that the nodes can start, and that they have enough votes with the nodes that run or are awaited."""
    text, reconnect, _ = text.partition(", or reconnect the QDevice")
    text, _, wait = text.partition(", and wait for ")
    awaited = parse_nodes(sample, wait)
    if any(node.ring or not sample.state.nodes[node.nodeid].is_returning for node in awaited):
        return False
    device_votes, everyone = sample.world.conf.quorum.device or 0, [*sample.actual.values()]
    majority = (count_votes(sample, everyone) + device_votes) // 2 + 1
    needed = min((node.host.daemon.votequorum.quorum for node in everyone if node.ring), default=majority)
    if not all(node.is_powered for node in parse_nodes(sample, text.partition("corosync on ")[2])):
        return False
    if reconnect and not is_qdevice_link_enough(sample, needed - device_votes):
        return False
    for option in text.split(" or "):
        started = parse_nodes(sample, option)
        if any(node.ring or node.is_disk_hung or node.disk_faults & {"full", "io_error"} for node in started):
            return False
        present = [node for node in everyone if node.ring or node in started or node in awaited]
        has_device = device_votes and ("QDevice" in option or everyone[0].host.qdevice._server.powered)
        votes = max(
            count_votes(sample, [peer for peer in present if can_reach(node, peer.nodeid)])
            + (has_device and device_votes * can_reach(node, 0))
            for node in present
        )
        if votes < needed:
            return False
    return True


def have_just_started(sample: Sample, named: Nodes) -> bool:
    recent = (event for event in sample.list_events(ev.ProcessStarted) if sample.now_ns - event.time_ns <= 10 * SECOND)
    started = {event.node for event in recent if event.body.process == "corosync"}
    return started >= {node.nodeid for node in named}


def is_vote_pending(sample: Sample) -> bool:
    devices = [sample.actual[node].host.qdevice for node in find_statement(sample, quorum.NodesWithoutQuorum).nodes]
    return any(device._server.powered and not device._vote for device in devices)


# Disks and links


def is_disk_idle(node: Actual) -> bool:
    """Return whether no daemon waits for the disk. A wait of a moment has no event."""
    threads = node.host.processes.threads
    return not any(threads[name].wait and node.measure_block_ns(name) > MS for name in ("corosync", "pmxcfs"))


def is_busy_for(sample: Sample, load: str, named: Nodes, left: Span) -> bool:
    devices = [node.host.disk.device for node in named]
    ends_ns = [device.backup_until_ns if load == "The backup" else device.guests_until_ns for device in devices]
    return all(left.matches(end_ns - sample.now_ns) for end_ns in ends_ns)


def list_active_links(node: Actual, peer_id: int) -> list[int]:
    return [link for link, heartbeat in node.world.knet._heartbeats[node.nodeid][peer_id].items() if heartbeat.is_up]


def awaits_knet(sample: Sample) -> bool:
    """Return whether the network works, but knet has no active link between two running corosync daemons."""
    running = [node for node in sample.actual.values() if node.host.daemon]
    is_connected = all(list_active_links(one, other.nodeid) for one, other in permutations(running, 2))
    return does_network_work(sample) and not is_connected


def uses_other_link(node: Actual, peer_id: int, failed: str, used: str) -> bool:
    active = list_active_links(node, peer_id)
    return bool(active) and int(failed) not in active and node.world.conf.select_best_link(active) == int(used)


def uses_other_link_widely(sample: Sample, failed: str, used: str) -> bool:
    pairs = [(node, peer) for node in sample.actual.values() if node.ring for peer in node.ring.members]
    switched = [
        (node, peer) for node, peer in pairs if peer != node.nodeid and uses_other_link(node, peer, failed, used)
    ]
    return len({frozenset((node.nodeid, peer)) for node, peer in switched}) > 1


def has_degraded_links(sample: Sample, *groups: Any) -> bool:
    """Return whether exactly the links that a sentence describes have that packet loss or delay."""
    direction, named, source, target, extent, up_to, percent, delay = groups
    links = sample.world.network.links
    values = {
        pair: link.delay_ns + link.jitter_ns if delay else link.loss_percent
        for pair, link in links.items()
        if (link.delay_ns + link.jitter_ns > STALL_NS if delay else link.loss_percent)
    }
    nodeids = {node.nodeid for node in named or ()}
    senders, receivers = (nodeids if word in (direction or "").split() else () for word in ("from", "to"))
    described = {pair for pair in links if extent == "All" or pair[0] in senders or pair[1] in receivers}
    described |= {(source[0].nodeid, target[0].nodeid)} if source and target else set()
    if not values or not (extent == "Some" or described == values.keys()):
        return False
    is_highest = delay.matches(max(values.values())) if delay else float(percent) == max(values.values())
    has_jitter = bool(delay) and any(links[pair].jitter_ns for pair in values)
    return is_highest and bool(up_to) == (has_jitter or len({*values.values()}) > 1)


def list_outages(sample: Sample, kind: type[FlapLink | FailSwitch]) -> set[int]:
    """Return the IDs of the nodes, or 0 for all nodes, for which a fault of this kind hasn't reached its end."""
    actions = (applied.intervention for applied in sample.world.applied)
    return {each.node for each in actions if isinstance(each, kind) and sample.now_ns < find_end_ns(each)}


def find_end_ns(outage: FlapLink | FailSwitch) -> int:
    """Return the virtual time at which a fault restores its links for the last time."""
    end_ns = outage.at + outage.duration
    if isinstance(outage, FailSwitch):
        return end_ns
    return min(end_ns, max(range(outage.at, end_ns, outage.interval), default=end_ns) + outage.downtime)


def is_switch_down(sample: Sample, named: Nodes | None = None) -> bool:
    """Return whether the whole switch, or the port of each named node, passes no packets."""
    world, ports = sample.world, [node.nodeid for node in named or ()] or [0]
    if len(world.conf.links) > 1:
        return {*ports} <= {port for _, port in world.knet._failed_switches.values()}
    pairs = (pair for pair in permutations(sample.actual, 2) if not named or {*pair} & {*ports})
    return all(world.network.links[pair].cut for pair in pairs)


# Membership changes


def has_just_entered_gather(sample: Sample, node: Actual, *triggers: str) -> bool:
    """Return whether a node has just entered gather because of one of these timers or kinds of packet."""
    entered = find_last_event(sample, node, StateEntered)
    cause = sample.world.timeline[entered.cause].body
    trigger = cause.timer if isinstance(cause, ev.TimerExpired) else getattr(cause, "kind", "")
    return sample.now_ns - entered.time_ns < 100 * MS and trigger in triggers


def excludes(sample: Sample, node: Actual, excluded: Nodes | None) -> bool:
    """Return whether a node considers some nodes failed, and didn't do so in its previous state."""
    *earlier, entered = (event.body for event in sample.list_events(StateEntered) if event.node == node.nodeid)
    known = earlier[-1].failed if earlier and earlier[-1].state != "OPERATIONAL" else ()
    return {peer.nodeid for peer in excluded or ()} == {*entered.failed} - {*known}


def has_missed_token(sample: Sample, named: Nodes, waited: Span) -> bool:
    node = named[0]
    is_exact = node.is_blocked("corosync") or waited.matches(sample.now_ns - node.ring.token_accepted_ns, 60 * MS)
    return is_exact and has_just_entered_gather(sample, node, TotemTimer.TOKEN_LOSS)


def lacks_agreement(sample: Sample, named: Nodes, silent: Nodes) -> bool:
    machine = named[0].ring
    waiting = {*machine.proc} - {*machine.failed} - machine.consensus
    return named[0].is_blocked("corosync") or waiting == {node.nodeid for node in silent}


def waits_for_first_token(sample: Sample, named: Nodes) -> bool:
    """Return whether a node is in recovery, and hasn't received a token of its new ring."""
    events = [event for event in sample.list_events(TokenReceived, ev.NodeBooted) if event.node == named[0].nodeid]
    # After a reset, a node can use a ring ID again.
    tokens = takewhile(lambda event: isinstance(event.body, TokenReceived), reversed(events))
    return named[0].is_in(RECOVERY) and all(event.body.ring_id != named[0].ring.ring_id for event in tokens)


def waits_for_lost_token(sample: Sample, named: Nodes) -> bool:
    """Return whether a node is in recovery, and its ring's token hasn't reached any node since a token was lost."""
    visits = (event.id for event in sample.list_events(TokenReceived) if event.body.ring_id == named[0].ring.ring_id)
    members = sample.state.nodes[named[0].nodeid].ring_members
    tokens = (event for event in sample.list_events(ev.DatagramDropped) if event.body.kind == "orf_token")
    drops = (event.id for event in tokens if event.body.source in members)
    kills = (event.id for event in sample.list_events(ev.ProcessKilled, DaemonExited) if event.node in members)
    return named[0].is_in(RECOVERY) and max((*drops, *kills), default=-1) > max(visits, default=-1)


# The token


def resends_token(sample: Sample, named: Nodes, interval: Span) -> bool:
    left_ns = measure_timer_ns(named[0], TotemTimer.TOKEN_RETRANSMIT)
    return named[0].is_blocked("corosync") or (left_ns is not None and left_ns <= interval.value_ns + MS)


def has_nothing_to_send(sample: Sample, scope: str, named: Nodes) -> bool:
    members = named[0].ring.members if scope == "member" else sample.actual
    peers = (sample.actual[nodeid] for nodeid in members)
    return not any(peer.has_queued_messages and peer.is_operational for peer in peers)


def have_messages(sample: Sample, scope: str, seq: str) -> bool:
    """Check the members of the ring whose token the headline describes. A node that has left it can't be asked."""
    machine = sample.actual[find_statement(sample, ring.TokenLocated).position.node].ring
    if machine is None:
        return True
    peers = [node for node in sample.actual.values() if node.is_operational and node.ring.ring_id == machine.ring_id]
    is_everyone = len(machine.members) == len(sample.actual)
    return (is_everyone or scope == "member") and all(node.has_message(int(seq)) for node in peers)


CAUSE = "(waits for (?:the|its) disk|is paused)"


def does_network_work(sample: Sample) -> bool:
    """Return whether no link between the nodes that run corosync is cut, loses packets, or can stall the ring."""
    pairs = permutations((nodeid for nodeid, node in sample.actual.items() if node.ring is not None), 2)
    links = (sample.world.network.links[pair] for pair in pairs)
    return not any(link.cut or link.loss_percent or link.delay_ns + link.jitter_ns > STALL_NS for link in links)


def will_vote_time_out(sample: Sample, named: Nodes) -> bool:
    """Return whether the nodes have a vote that QNetd can't renew, and haven't kept it for too long.

    corosync-qdevice withdraws the vote after at most two heartbeat intervals in which corosync responds.
    """
    events = sample.list_events(ev.Intervened, ev.LinkChanged, ev.ProcessResumed)
    changed_ns = max(event.time_ns for event in events if getattr(event.body, "blocked_ns", SECOND) > STALL_NS)

    def is_lapsing(node: Actual) -> bool:
        daemon, server = node.host.qdevice, node.host.qdevice._server
        is_connected = server.powered and node.nodeid in server._connections and can_reach(node, 0)
        is_overdue = node.is_operational and sample.now_ns - changed_ns > 2 * daemon._heartbeat_ns + SECOND
        has_vote = node.host.daemon.votequorum.us.flags & NodeFlag.QDEVICE_CAST_VOTE
        return bool(has_vote) and not (is_connected or is_overdue)

    return all(map(is_lapsing, named))


SENTENCES: dict[str, Callable[..., object]] = {
    # Blocked nodes
    "All processes on @ are frozen": each(lambda node: node.is_frozen),
    "All processes on @ are frozen, so the token can't get past @": lambda sample, named, _: (
        named[0].is_frozen and is_awaited(sample, named[0])
    ),
    rf"(pmxcfs|corosync) on @ {CAUSE} \(# (?:so far|for this I/O request)\)": has_been_blocked,
    f"@ can't read the token, because corosync on @ {CAUSE}": lambda _, named, __, cause: is_blocked_by(
        named[0], "corosync", cause
    ),
    f"The token is stuck at @, because corosync on @ {CAUSE}": lambda sample, named, _, cause: stops_token(
        sample, named, cause
    ),
    f"corosync on @ {CAUSE}, so the token can't get past @": lambda sample, named, cause, _: stops_token(
        sample, named, cause
    ),
    "@ was removed from the membership and (is still waiting for its disk|its corosync is still paused)": (
        lambda _, named, cause: is_blocked_by(named[0], "corosync", cause)
    ),
    "@ was removed from the membership and is still frozen": each(lambda node: node.is_frozen),
    "@ (?:is|are) trying to form a new membership": each(lambda node: node.is_in(GATHER)),
    "Until it responds, @ can't finish synchronizing /etc/pve and can't write to it": each(
        lambda node: node.is_syncing and not node.is_outside_group
    ),
    "The disk on @ hangs, so /etc/pve on @ has been blocked for #": lambda sample, named, _, duration: (
        named[0].is_disk_hung and has_been_blocked(sample, "pmxcfs", named, "disk", duration)
    ),
    "The watchdog on @ isn't armed, so it won't reset the node": each(lambda node: "idle" in node.watchdog_states),
    "pmxcfs isn't running on @(?:, so /etc/pve is unavailable there)?": each(lambda node: node.host.pmxcfs is None),
    # Offline nodes
    "@ (?:is|are) (?:offline|rebooting)(?:, and the cluster continues.*)?": each(lambda node: not node.is_powered),
    "@ (?:is|are) offline, but no new membership has formed yet": lambda sample, named: all(
        not node.is_powered and is_still_member(sample, node) for node in named
    ),
    "corosync on @ has stopped, but no new membership has formed yet": lambda sample, named: all(
        has_only_corosync_stopped(node) and is_still_member(sample, node) for node in named
    ),
    "corosync isn't running on @(?:, and the cluster continues .*)?": each(has_only_corosync_stopped),
    "@ (?:is|are) starting up": each(lambda node: has_only_corosync_stopped(node) or node.is_about_to_boot),
    "@ sent a leave message that the other nodes haven't processed yet": has_sent_leave,
    "corosync on @ exited[^,]*, because another node had a newer corosync.conf": has_old_conf,
    "corosync on @ exited, because it couldn't write to the disk": lambda sample, named: all(
        node.ring is None and "ring ID" in find_last_event(sample, node, DaemonExited).body.reason for node in named
    ),
    "@ (?:(?:was|were) fenced.* and )?can't boot while (?:its disk hangs|their disks hang)": each(
        lambda node: node.is_disk_hung
    ),
    "@ (?:was|were) fenced[^,]*": were_fenced,
    "The token is on its way to @ and will be lost": lambda sample, named: sample.is_in_flight(
        "orf_token", target=named[0].nodeid
    ),
    # Quorum
    r"The cluster is split into (\d+) partitions, and none of them has quorum": lambda sample, count: (
        has_no_other_quorum(sample, []) and has_partitions(sample, count)
    ),
    r"The cluster is split into (\d+) partitions, each with its own token": has_partitions,
    "The cluster is split, and only the partition with @ has quorum": has_no_other_quorum,
    r"The cluster is split, and (\d+) partitions have quorum": lambda sample, count: (
        count_quorate_rings(sample) >= int(count)
    ),
    r"Quorum needs (\d+) votes because expected_votes was raised to (\d+)": lambda sample, needed, expected: all(
        (votes.quorum, votes.table.us.expected_votes) == (int(needed), int(expected))
        for votes in (node.host.daemon.votequorum for node in sample.actual.values() if node.ring)
    ),
    r"The cluster has quorum only because expected_votes is (\d+)": is_quorate_minority,
    r"(.*), and the cluster has quorum only because expected_votes is (\d+)": lambda sample, outage, expected: (
        not find_fault(sample, f"{outage}.") and is_quorate_minority(sample, expected)
    ),
    "/etc/pve is read-only on @": are_all_read_only_nodes,
    "/etc/pve is read-only on all nodes": lambda sample: all(map(is_read_only, sample.actual.values())),
    "@ (?:has|have) no quorum, so /etc/pve is read-only there": each(is_read_only),
    "@ (?:has|have) no quorum, so /etc/pve is read-only on all nodes": lambda sample, _: all(
        map(is_read_only, sample.actual.values())
    ),
    "The network works, but corosync on @ hasn't connected since it started": lambda sample, named: (
        does_network_work(sample)
        and all(find_last_event(sample, node, MembershipInstalled).body.joined == (node.nodeid,) for node in named)
    ),
    "The network works again, but the partitions haven't merged yet": does_network_work,
    "The network works, but knet hasn't marked all links as up yet": awaits_knet,
    "The QDevice hasn't answered yet": is_vote_pending,
    "corosync on @ has just started and is looking for other nodes": have_just_started,
    "To restore quorum, start (.*)": would_restore_quorum,
    "The QDevice is offline": lambda sample: (
        not any(node.host.qdevice._server.powered for node in sample.actual.values())
    ),
    "Its last vote still counts on @, but will time out": will_vote_time_out,
    "The QDevice's vote keeps @ quorate only until that vote times out": will_vote_time_out,
    "@ still (?:has|have) enough votes": has_enough_votes,
    "Changes become durable there only when Linux flushes the page cache": lambda sample, *_: any(
        "lies" in node.disk_faults for node in sample.actual.values()
    ),
    "pmxcfs rarely calls fsync, so a recent change is at risk on any disk": lambda sample, *_: all(
        node.host.processes.model.synchronous == "NORMAL" for node in sample.actual.values()
    ),
    "@ might then be fenced": each(lambda node: not {"armed", "counting", "expired"}.isdisjoint(node.watchdog_states)),
    "@ might lose quorum too": lambda sample, named: depend_on_votes(
        sample, [node for node in sample.actual.values() if node.is_blocked("corosync")], named
    ),
    "@ won't have enough votes for quorum without @": lambda sample, rest, gone: depend_on_votes(sample, gone, rest),
    "Without the QDevice, @ will lose quorum if a node fails": each(
        lambda node: (
            not (
                (server := node.host.qdevice._server).powered
                and node.nodeid in server._connections
                and can_reach(node, 0)
            )
        )
    ),
    # Disks and links
    "The disks? on @ hangs?, but no cluster service is waiting for (?:it|them) yet": each(is_disk_idle),
    "No cluster service is waiting for (?:that disk|those disks) now": lambda sample: all(
        is_disk_idle(sample.actual[nodeid]) for nodeid in find_statement(sample, nodes.LatentDiskProblem).nodes
    ),
    "(The backup|Guest I/O) keeps the disks? on @ busy for another #": is_busy_for,
    "corosync on @ has no active link to @": lambda _, named, peers: (
        not any(list_active_links(named[0], peer.nodeid) for peer in peers)
    ),
    "(?:The links (to and from|from|to) @ have|The link from @ to @ has|(All|Some) links have) "
    r"(?:a delay of )?(up to )?(?:([\d.]+)% packet loss|#)": has_degraded_links,
    "The NICs? on @ (?:is|are) flapping": lambda sample, named: (
        {node.nodeid for node in named} == list_outages(sample, FlapLink)
    ),
    "The switch is down": is_switch_down,
    "The switch for one of the redundant links is down": lambda sample: (
        len(sample.world.conf.links) > 1 and is_switch_down(sample)
    ),
    "The switch ports? for @ (?:is|are) down": is_switch_down,
    r"Link (\d) from @ to @ is down, and corosync uses link (\d)": lambda _, failed, named, peers, used: (
        uses_other_link(named[0], peers[0].nodeid, failed, used)
    ),
    r"Link (\d) is down between several nodes, and corosync uses link (\d) there": uses_other_link_widely,
    # Membership changes
    "Gather: @ waits for (?:a matching join message|matching join messages) from @": lacks_agreement,
    "If the consensus timeout expires in #, @ will exclude @": lambda _, left, named, __: expires_in(
        named[0], TotemTimer.CONSENSUS, left
    ),
    "Gather: @ hasn't seen the token for # and starts forming a new membership": has_missed_token,
    "Gather: the consensus timeout expired, so @ excludes @": lambda sample, named, excluded: (
        has_just_entered_gather(sample, named[0], TotemTimer.CONSENSUS, TotemTimer.TOKEN_LOSS)
        and excludes(sample, named[0], excluded)
    ),
    "Gather: @ received a join message and (?:excludes @|answers with its own)": lambda sample, named, excluded: (
        has_just_entered_gather(sample, named[0], "memb_join") and excludes(sample, named[0], excluded)
    ),
    "Gather: @ heard from a node in another membership": lambda sample, named: has_just_entered_gather(
        sample, named[0], "mcast", "memb_merge_detect"
    ),
    "Gather: @ has just started and is looking for other nodes": lambda sample, named: has_just_entered_gather(
        sample, named[0], "startup"
    ),
    "Gather: @ (?:is|are) still trying to form a new membership": each(
        lambda node: node.is_in(GATHER) or node.is_blocked("corosync")
    ),
    "The guests run from the start of the simulation": lambda sample: any(
        event.time_ns == 0 for event in sample.list_events(ev.GuestStarted)
    ),
    "Recovery: @ waits for the first token of the new membership": waits_for_first_token,
    "Recovery: @ can't continue, because the token was lost": waits_for_lost_token,
    "Commit: @ waits for the commit token to return": each(lambda node: node.is_in(COMMIT)),
    "The shutdown of @ still hasn't finished after #": has_been_shutting_down,
    # The token
    "@ resends it at least every #": resends_token,
    "(?:The token is (?:late|delayed).* slow link.*. )?If the token timeout expires in #, a new .* will form": (
        lambda sample, left: expires_in(
            sample.actual[find_statement(sample, ring.TokenTimeoutPending).node], TotemTimer.TOKEN_LOSS, left
        )
    ),
    "No (node|member) has anything to send, so @ holds the token between laps": has_nothing_to_send,
    "The token isn't stuck. Its next lap starts within #": lambda sample, left: expires_in(
        sample.actual[find_statement(sample, ring.TokenLocated).position.node], TotemTimer.HOLD_RETRANSMIT, left
    ),
    r"All (node|member)s have every message up to (\d+)": have_messages,
    "There is no token yet": lambda sample: (
        not any(node.ring and node.ring.token_accepted_ns for node in sample.actual.values())
    ),
    "@ is alone in its ring, so it passes the token to itself.*": each(lambda node: len(node.ring.members) == 1),
    "@ (?:has|receives) the token, so only @ can send( in its ring|)": lambda sample, named, senders, scope: (
        named == senders and bool(scope) == (0 < len(named[0].ring.members) < len(sample.actual))
    ),
    "@ can't send, because the flow control window is full": each(lambda node: node.has_queued_messages),
    r"@ (?:has the token and )?multicasts messages? .* to all (node|member)s": lambda sample, named, scope: (
        scope == "member" or len(named[0].ring.members) == len(sample.actual)
    ),
    **WRITE_SENTENCES,
}
"""For each pattern, a function that returns whether such a sentence is true. The first pattern that matches applies."""

CHECKED_ELSEWHERE = (
    "corosync refused .*|.* failed, because corosync isn't running on @|The command .*",
    "pmxcfs on @ has failed and accepts no changes until it is restarted",
    "corosync runs on @, but pmxcfs there is disconnected and gets no changes",
    "@ (?:is|are) shutting down|No node is running corosync|@ (?:has|have) no quorum",
    "@ will lose quorum (?:within|unless) .*|The watchdog will fence .*|The QDevice's vote keeps @ quorate",
    "@ has saved an HA request in .*|The HA master normally reads that file every #",
    "corosync on @ rejected corosync.conf and kept its old settings",
    "@ can't change /etc/pve while (?:it waits|they wait) for the QDevice's reply",
    "The disks? on @ (?:(?:is|are) (?:full and|slower)|(?:has|have) I/O errors,|confirms? each fsync) .*",
    "The nodes haven't formed a membership yet|Gather: @ starts to form a new membership",
    "Commit: @ accepts a new membership.*|Recovery: @ (?:resends|has resent|checks) .*",
    "@ forms a single-node membership|@ is now in a new membership of .*",
    "The token was lost (?:on its way from @ to @|when corosync on @ stopped)",
    "The token is circulating|At the moment, the token is circulating",
    "@ holds the token between laps",
    "@ (?:has|have) something to send, so @ will release the token",
    "The token (?:has reached @, but corosync hasn't read it yet|reaches @|is on its way from @ to @)",
    "The token (?:carries a retransmit request for|hasn't confirmed yet that) .*",
    "The client on @ (?:gets its OK after #|can't change .* until (?:pmxcfs|corosync) responds)|.* on @ failed: .*",
    "The change to .* waits in the send queue on @|.* lost on every node",
    r"The change is still in the send queue, so .*|Message \d+ had already been sent, and the failure doesn't undo it",
    "pmxcfs replies once it has applied the change. It doesn't wait for @",
    "@ receives the token and sees that it is missing a message",
    "The token's seq is .*",
    "@ (?:finds a retransmit request|adds messages?|is missing message|updates the token|lowers aru to) .*",
    "@ has nothing (?:new )?to (?:retransmit|send)|aru stays at .*|The sender raises aru to .*|.* wait for a later lap",
    r"The messages? (?:carries|include|empties|creates|contains|deletes|changes) .*|memdb on @ is now at version \d+",
    "The client on @ (?:opens|writes|updates|creates|renames|deletes) .*",
    "(?:pmxcfs|corosync|SQLite) on @ (?:hands|delivers|rejects|applies|writes|calls) .*",
    "Linux flushed the page cache # after the client's first call|This fsync only starts a new journal. .*",
)
"""Sentences that only put the fields of their statement into words, or that `forecasts.py` checks."""

GENERAL_FACTS = (
    "Each node flushes its own page cache",
    "This doesn't stop the token, because corosync doesn't wait for pmxcfs",
    "pmxcfs returns this error if it can't get a change confirmed through corosync",
    "SQLite needs an fsync to start a new journal",
    "When the partitions merge, only one partition's changes to /etc/pve are kept",
    "The QDevice only votes and isn't part of the ring",
    "While (?:it hangs|they hang), (?:a write|changes) to /etc/pve .*",
    "The nodes exchange join messages until they agree on who is online",
    "The commit token makes two laps to find out which messages each node has",
    "The new membership takes effect when no member is missing a message",
    "Message numbers restart in each membership",
    "It will now survive a power failure|Step forward or run the simulation to see the flush",
    "The next node that has the messages? will resend (?:it|them)|The message might just be late, so .*",
    r"Together, the nodes can send \d+ messages? per lap|Its sequence number sets its place in the total order",
    "Writing the content takes a second message|This is the same write, but each file operation needs its own message",
    "That doesn't include the new content, which needs its own message",
    "FUSE passes the call to pmxcfs.*|fsync returned, so the change will survive a power failure",
    "Even the sender waits for its own message, .*|Every (?:node|member) delivers the messages in the same order",
)
"""Sentences about the protocols rather than the run."""

_MODULES = {nodes.__name__, quorum.__name__, ring.__name__, writes.__name__}
_STAGES = ring.TokenStageCompleted, ring.AruExplained, writes.WriteStageReached, writes.SendWindowFull
"""The only statements that are checked in the middle of a scheduler step, where the daemons are already ahead."""


def parse_nodes(sample: Sample, text: str) -> Nodes:
    ranges = re.findall(r"\b([A-Z])(?:–([A-Z]))?\b", text)
    names = {format_node(sample.state, nodeid): node for nodeid, node in sample.actual.items()}
    return [node for name, node in names.items() if any(first <= name <= (last or first) for first, last in ranges)]


@cache
def compile_pattern(pattern: str) -> tuple[re.Pattern[str], list[str]]:
    """Return the regular expression for a pattern, and the `@`, `#`, or `(` that opens each of its groups."""
    expression = pattern.replace("@", r"([A-Z](?:(?:, | and |–)[A-Z])*)").replace("#", r"((?:[\d.,]+ [a-zµ]+ ?)+)")
    return re.compile(rf"(?:{expression})\."), re.findall(r"[@#]|(?<!\\)\((?!\?)", pattern)


def find_fault(sample: Sample, sentence: str) -> str:
    """Return what is wrong with a sentence, or an empty string."""
    for pattern, is_true in SENTENCES.items():
        expression, kinds = compile_pattern(pattern)
        if match := expression.fullmatch(sentence):
            parsers = {"@": lambda text: parse_nodes(sample, text), "#": Span.parse, "(": str}
            arguments = (text and parsers[kind](text) for kind, text in zip(kinds, match.groups(), strict=True))
            return "" if is_true(sample, *arguments) else "a sentence is false"
    is_known = any(compile_pattern(pattern)[0].fullmatch(sentence) for pattern in (*CHECKED_ELSEWHERE, *GENERAL_FACTS))
    return "" if is_known else "no pattern in tests/oracle/checks/ring_sentences.py"


@also_mid_step
def check_ring_sentences(sample: Sample) -> Iterator[str]:
    for statement in sample.statements:
        if type(statement).__module__ in _MODULES and (not sample.is_mid_step or isinstance(statement, _STAGES)):
            for sentence in statement.render_sentences(sample.state):
                if fault := find_fault(sample, sentence):
                    yield f"“{sentence}”: {fault}"

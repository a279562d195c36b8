"""The slow facts that depend on several nodes: each node's network, the membership, and the QDevice's vote."""

from __future__ import annotations

from collections import defaultdict
from typing import TypeAlias

from msgspec.structs import replace

from totemviz.state.cluster import ClusterState
from totemviz.state.facts import UNKNOWN_FACT, Component, Fact, FactKey, Status, read_corosync, read_power_off
from totemviz.state.link_impairments import measure_links
from totemviz.state.node import LEFT_CLEANLY, REMOVED, NodeSnapshot
from totemviz.state.outdated_facts import SAME_MOMENT_NS
from totemviz.state.rings import FORMING_STATES, RING_STATES, RingGroup, find_linked_peers, find_rings
from totemviz.state.stall_detection import are_all_links_down, find_process_stall
from totemviz.state.votes import count_votes, is_cut_off, is_link_down_both_ways
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

HIGH_LATENCY_NS = 5 * MS
"""The latency that Proxmox VE requires a cluster network to stay below."""
RECONNECT_NS = 3 * SECOND
"""The usual maximum time between the first and the last of a node's knet links coming up after a repair."""

QDEVICE_RETRY_NS = 10 * SECOND
"""corosync-qdevice logs each failed attempt to reconnect, and by default, an attempt takes less time than this."""

MEMBERSHIP_KEY = FactKey(ev.WORLD, Component.MEMBERSHIP)
QDEVICE_KEY = FactKey(ev.WORLD, Component.QDEVICE)

_LINKS_UP = Fact(Status.LINKS_UP)

_ALL_LINKS = -1
"""The link number of a report that a node has no working link to a peer."""

_Faults: TypeAlias = defaultdict[int, dict[int, float]]
"""For each node, the peers to or from which its links have one kind of fault, with a number that describes it."""


def read_network_facts(state: ClusterState, now_ns: int) -> dict[FactKey, Fact]:
    """Return the fact about each node's network at the virtual time `now_ns`."""
    if state.is_simulated and len(state.nodes) == 1 and state.qdevice is None:  # There is no link that could work.
        ((nodeid, node),) = state.nodes.items()
        fact = read_power_off(state, node) if node.is_powered_off else Fact(Status.UNUSED)
        return {FactKey(nodeid, Component.NETWORK): fact}
    network = _Network(state, now_ns)
    return {FactKey(nodeid, Component.NETWORK): network.read(node) for nodeid, node in state.nodes.items()}


def read_membership_facts(state: ClusterState, now_ns: int) -> dict[FactKey, Fact]:
    """Return the facts about the membership and the QDevice at the virtual time `now_ns`."""
    return {MEMBERSHIP_KEY: _read_membership(state, now_ns), QDEVICE_KEY: read_qdevice(state, now_ns)}


def _read_membership(state: ClusterState, now_ns: int) -> Fact:
    nodes = state.nodes
    groups = find_rings(state, now_ns)
    # A node that has just started is alone until its links come up, which is no split.
    starting = {nodeid for nodeid, node in nodes.items() if node.is_starting(now_ns)}
    settled = [group for group in groups if not starting.issuperset(group.nodeids)]
    # A blocked corosync stays in its state, but forms nothing.
    active = [group for group in settled if not find_process_stall(nodes[group.witness], "corosync", now_ns)]
    if settled and _is_forming(state, active if active and state.is_simulated else settled):
        return Fact(Status.FORMING)
    rings = [group for group in settled or groups if nodes[group.witness].state == "OPERATIONAL"]
    rings = [group for group in rings if state.is_simulated or nodes[group.witness].members]
    if len(rings) > 1:
        rings.sort(key=lambda group: -count_votes(state, group.nodeids))
    if not state.is_from_logs and rings and _has_forming_member(state, rings[0], groups):
        return Fact(Status.FORMING)
    if rings and starting and state.is_simulated:
        rings[0] = _keep_restarted_members(state, rings[0], starting)
    missing = _list_missing_nodes(state, rings)
    memberships = tuple(group.nodeids for group in rings)
    witnesses = (nodes[group.witness] for group in rings)
    is_size_known = not any(node.are_members_assumed or node.unconfirmed_membership for node in witnesses)
    if rings and not missing:
        if _is_synchronizing(state, nodes[rings[0].witness]):
            return Fact(Status.SYNCHRONIZING)
        return Fact(Status.COMPLETE, memberships=memberships, is_size_known=is_size_known)
    if not settled and _is_starting(state, rings, missing, now_ns):
        return _describe_startup(state)
    if not rings or (state.is_simulated and len(settled) == len(groups) and not active):
        is_down = state.is_simulated and all(node.state == "DOWN" for node in nodes.values())
        return Fact(Status.NO_MEMBERS) if is_down else UNKNOWN_FACT
    lacks_quorum = all(nodes[group.witness].quorate is False for group in rings)
    status = Status.SPLIT if rings[1:] else Status.INCOMPLETE
    fact = Fact(status, missing, memberships=memberships, lacks_quorum=lacks_quorum, is_size_known=is_size_known)
    return _note_omitted_nodes(state, _note_unequal_votes(state, fact), active)


def _note_unequal_votes(state: ClusterState, fact: Fact) -> Fact:
    """Add the votes to `fact` if a simulation has no QDevice, and a node doesn't have exactly one vote."""
    if state.is_simulated and state.qdevice is None and any(node.info.votes != 1 for node in state.nodes.values()):
        return replace(fact, votes=count_votes(state, fact.memberships[0]))
    return fact


def _note_omitted_nodes(state: ClusterState, fact: Fact, groups: list[RingGroup]) -> Fact:
    """Return `fact`, and if it is a split, note whether its memberships omit nodes that might be running."""
    is_any_forming = any(state.nodes[group.witness].state in FORMING_STATES for group in groups)
    unlisted = state.nodes.keys() - {nodeid for members in fact.memberships for nodeid in members}
    is_any_unknown = state.is_from_logs and any(state.nodes[nodeid].state != "DOWN" for nodeid in unlisted)
    return replace(fact, omits_nodes=(is_any_forming or is_any_unknown) and fact.status is Status.SPLIT)


def _list_missing_nodes(state: ClusterState, rings: list[RingGroup]) -> tuple[int, ...]:
    """Return the nodes outside the first ring. A host that a log knows only by name might be one of its members."""
    members = set(rings[0].nodeids if rings else ())
    return tuple(nodeid for nodeid, node in state.nodes.items() if members.isdisjoint((nodeid, *node.info.might_be)))


def _keep_restarted_members(state: ClusterState, ring: RingGroup, starting: set[int]) -> RingGroup:
    """Return a ring together with its members that are `starting` again, because it hasn't removed them yet."""
    if ring.witness in starting:
        return ring
    restarted = starting.intersection(state.nodes[ring.witness].members)
    return replace(ring, nodeids=tuple(sorted({*ring.nodeids, *restarted})))


def _is_starting(state: ClusterState, rings: list[RingGroup], missing: tuple[int, ...], now_ns: int) -> bool:
    """Return whether the cluster is still starting.

    Startup ends early if the cluster has quorum and a node is down (in logs, unknown), or if all missing nodes are
    down and one is powered off.
    """
    absent = [state.nodes[nodeid] for nodeid in missing] if state.is_simulated and rings else []
    if all(node.state == "DOWN" for node in absent) and any(node.is_powered_off for node in absent):
        return False
    has_quorum = (state.is_simulated or state.is_from_logs) and any(state.nodes[ring.witness].quorate for ring in rings)
    if has_quorum and any(state.nodes[nodeid].state == ("DOWN" if state.is_simulated else "") for nodeid in missing):
        return False
    return any(node.is_starting(now_ns) for node in state.nodes.values() if node.state or not state.is_from_logs)


def _describe_startup(state: ClusterState) -> Fact:
    """Return that the cluster is starting, unless a capture has lost sight of members that might have kept running."""
    has_unseen_members = any(
        (node.members_ring_id or state.gap_event) and not node.state for node in state.nodes.values()
    )
    return UNKNOWN_FACT if has_unseen_members and not state.is_from_logs else Fact(Status.STARTING)


def _is_synchronizing(state: ClusterState, member: NodeSnapshot) -> bool:
    """Return whether the services in a complete membership are synchronizing. Logs show that only if it hangs."""
    if state.is_simulated:
        return all(node.quorum_ring_id != node.ring_id for node in state.nodes.values())
    return is_sync_stalled(state, member)


def is_sync_stalled(state: ClusterState, member: NodeSnapshot) -> bool:
    """Return whether logs show that a node's membership is slow to synchronize, and that no member has finished yet."""
    if state.sync_hang_ns is None or abs(member.state_since_ns - state.sync_hang_ns) >= SAME_MOMENT_NS:
        return False
    is_finished = any(node.synced_ring_id == member.ring_id for node in state.nodes.values())
    return member.state == "OPERATIONAL" and not is_finished


def _has_forming_member(state: ClusterState, ring: RingGroup, groups: list[RingGroup]) -> bool:
    """Return whether another group is forming a membership with a node that is still a member of `ring`."""
    forming = (group for group in groups if state.nodes[group.witness].state in FORMING_STATES)
    return any({*group.nodeids} & {*state.nodes[ring.witness].members} for group in forming)


def _is_forming(state: ClusterState, groups: list[RingGroup]) -> bool:
    """Return whether the group with the most votes is forming a membership. A capture has only the latest view."""
    if len(groups) == 1:
        node = state.nodes[groups[0].witness]
        latest = node.unconfirmed_membership  # A log shows the same members again, before they could synchronize.
        return node.state in FORMING_STATES or (latest is not None and not (latest.joined or latest.left))

    def rank(group: RingGroup) -> tuple[int, bool]:
        witness = state.nodes[group.witness]
        first = (
            count_votes(state, group.nodeids) if state.is_simulated or state.is_from_logs else witness.state_since_ns
        )
        return first, witness.state in FORMING_STATES

    return max(map(rank, groups))[1]


def _read_captured_qdevice(state: ClusterState, voters: list[NodeSnapshot], now_ns: int) -> Fact:
    """Return the fact about the QDevice in a capture, where a vote is known only while its node is in a membership."""
    heard = [node for node in state.nodes.values() if node.state in RING_STATES]
    # A vote loss that only a log shows has a different `qdevice_vote` value, and might have ended.
    if missing := tuple(node.info.nodeid for node in heard if node in voters and node.qdevice_vote == "missing"):
        return Fact(Status.VOTE_MISSING, missing)
    if any(node.has_vanished for node in state.nodes.values()):
        return UNKNOWN_FACT  # Otherwise, the node would seem to have regained the vote.
    if any(node.get_silence(now_ns) == "cut off" for node in heard):
        return UNKNOWN_FACT  # An isolated node announces its old vote until it gives up on the QNetd host.
    # The QDevice votes on each membership, so every member must have announced the vote in its current one.
    granted = (node for node in heard if node.qdevice_votes and node.qdevice_voted_ns >= node.state_since_ns)
    members = {nodeid for node in heard for nodeid in (node.info.nodeid, *node.members)}
    return Fact(Status.VOTES_FOR_ALL) if heard and members == {node.info.nodeid for node in granted} else UNKNOWN_FACT


def read_qdevice(state: ClusterState, now_ns: int) -> Fact:
    """Return the fact about the QDevice's vote at the virtual time `now_ns`."""
    if state.qdevice is not None and not state.qdevice.powered:
        return Fact(Status.QNETD_OFFLINE)
    if not (nodes := [node for node in state.nodes.values() if node.qdevice_vote]):
        return UNKNOWN_FACT
    if state.is_from_logs:  # A log shows only the failures.
        recent = (node for node in nodes if now_ns - node.qdevice_voted_ns <= QDEVICE_RETRY_NS)
        failing = tuple(node.info.nodeid for node in recent if node.qdevice_vote == "silent")
        return Fact(Status.QDEVICE_ERRORS, failing) if failing else UNKNOWN_FACT
    voters = [node for node in nodes if node.qdevice_votes or not node.is_starting(now_ns)]
    if not voters:
        return UNKNOWN_FACT
    return (_read_simulated_qdevice if state.is_simulated else _read_captured_qdevice)(state, voters, now_ns)


def _read_simulated_qdevice(state: ClusterState, voters: list[NodeSnapshot], now_ns: int) -> Fact:
    # A node that has already given up on an unreachable QNetd host asks for each membership, but expects no answer.
    connected = state.nodes if state.qdevice is None else state.qdevice.nodes
    expecting_answer = (node for node in voters if node.qdevice_votes or node.info.nodeid in connected)
    if waiting := tuple(node.info.nodeid for node in expecting_answer if node.qdevice_vote == "asked"):
        return Fact(Status.AWAITING_VOTE, waiting)
    # Until some time after a pause of corosync, a node doesn't notice that the QNetd host has dropped it.
    informed = (node for node in voters if node.info.nodeid in connected or not _has_vote_from_before_pause(node))
    supported = tuple(node.info.nodeid for node in informed if node.qdevice_votes)
    # A node that was frozen while it started hasn't asked for the vote yet.
    members = (node for node in state.nodes.values() if node.members and node.corosync_alive)
    has_member_without_vote = any(not (node.qdevice_vote or node.is_starting(now_ns)) for node in members)
    if len(supported) == len(voters) and not has_member_without_vote:
        return Fact(Status.VOTES_FOR_ALL)
    return Fact(Status.VOTES_FOR_SOME, supported) if supported else Fact(Status.VOTES_FOR_NONE)


def _has_vote_from_before_pause(node: NodeSnapshot) -> bool:
    return node.is_frozen or _is_paused(node) or node.corosync_resumed_ns > node.qdevice_voted_ns


def _is_paused(node: NodeSnapshot) -> bool:
    return "corosync" in node.waits and not node.waits["corosync"].is_for_disk


def _is_absent(node: NodeSnapshot) -> bool:
    return node.state_text == REMOVED or node.state == "SILENT" or (not node.state and node.silence is not None)


def _might_be_disconnected(node: NodeSnapshot, now_ns: int) -> bool:
    """Return whether a captured node is silent or might delay the token, or its links might still be recovering."""
    is_unchanged = node.silence is not None and node.silence.is_ongoing_at(node.state_since_ns)
    return node.is_suspected(now_ns) or bool(node.get_silence(now_ns - RECONNECT_NS if is_unchanged else now_ns))


def is_unlinked_by_stall(state: ClusterState, node: NodeSnapshot, now_ns: int) -> bool:
    """Return whether a logged stall explains that a node's links are down. They take time to recover after it."""
    return state.is_from_logs and ev.STALLED in (node.get_silence(now_ns), node.get_silence(now_ns - RECONNECT_NS))


def has_one_sided_link_reports(state: ClusterState, nodeid: int) -> bool:
    """Return whether one link failure was logged only by this member, and another only by one of its peers.

    Packet loss can cause this. The two reports don't prove an isolation, because one end of each link hasn't reported
    a failure.
    """
    if not state.is_from_logs or nodeid not in state.nodes or _is_absent(state.nodes[nodeid]):
        return False
    pairs = [pair for pair, link in state.cut_links.items() if link.cut]
    lost = {peer for witness, peer in pairs if witness == nodeid}
    witnesses = {witness for witness, peer in pairs if peer == nodeid}
    return bool(lost and witnesses) and lost.isdisjoint(witnesses)


class _Network:
    """The faults of all links at one point in time.

    A faulty link has two ends, and both nodes show it. The exception is a node that has faults with all of its peers,
    while these work with each other. Then only that node shows the fault.
    """

    def __init__(self, state: ClusterState, now_ns: int) -> None:
        self._state, self._now_ns = state, now_ns
        self._cuts: _Faults = defaultdict(dict)
        self._losses: _Faults = defaultdict(dict)
        self._delays: _Faults = defaultdict(dict)
        self._reports: _Faults = defaultdict(dict)
        self._unanswered: dict[int, set[int]] = defaultdict(set)
        """For each node, the peers whose links it reports as down for a reason other than a network fault."""
        self._witnesses: set[int] = set()
        """The nodes that have reported on a link themselves."""
        for (source, target), link in state.links.items():
            if not state.is_simulated:
                self._add_report(source, target, _ALL_LINKS, is_down=link.cut)
                continue
            delay_ns = link.max_delay_ns if link.max_delay_ns >= HIGH_LATENCY_NS else 0
            if not (link.cut or link.loss_percent or delay_ns):
                continue
            for faults, amount in ((self._cuts, link.cut), (self._losses, link.loss_percent), (self._delays, delay_ns)):
                if amount:
                    faults[source][target] = faults[target][source] = max(amount, faults[source].get(target, 0))
        for (witness, peer, number), event in state.host_links.items():
            if isinstance(event.body, ev.HostLinkChanged):
                self._witnesses.add(witness)
                if event.body.change == "down" and witness in state.nodes:
                    # A process that has since been replaced made this report.
                    is_current = event.time_ns >= state.nodes[witness].corosync_started_ns
                    self._add_report(witness, peer, number, is_down=is_current)
        if state.is_from_logs:
            self._leave_old_reports_to_restarted_peers()

    def _leave_old_reports_to_restarted_peers(self) -> None:
        """If a link stays down after a peer restarts, show the fault only on that peer."""
        state, latest_ns = self._state, dict[tuple[int, int], int]()
        for (witness, peer, _), event in state.host_links.items():
            latest_ns[witness, peer] = max(event.time_ns, latest_ns.get((witness, peer), -1))
        for (witness, peer), time_ns in latest_ns.items():
            is_old = peer in state.nodes and time_ns < state.nodes[peer].corosync_started_ns
            if is_old and peer in self._reports[witness] and state.nodes[witness].quorate:
                del self._reports[witness][peer]
                self._unanswered[witness].add(peer)

    def _is_connecting(self, witness: int, peer: int) -> bool:
        """Return whether the links between two simulated nodes haven't changed since one of them started or resumed.

        With a long token timeout, the links of a node come up only after its normal startup has ended.
        """
        state = self._state
        if not state.is_simulated:
            return False
        times_ns = (event.time_ns for key, event in state.host_links.items() if key[:2] == (witness, peer))
        last_ns = max(times_ns, default=-1)
        return any(
            last_ns <= node.corosync_started_ns or node.corosync_pause_ns[0] <= last_ns <= node.corosync_pause_ns[1]
            for node in (state.nodes[witness], state.nodes[peer])
        )

    def _add_report(self, witness: int, peer: int, number: int, *, is_down: bool) -> None:
        self._witnesses.add(witness)
        if not is_down:
            return
        if self._is_impaired(witness, peer) or self._can_be_up(witness, peer):
            is_only_link = self._reports[witness].get(peer, number) == number
            self._reports[witness][peer] = self._reports[peer][witness] = number if is_only_link else _ALL_LINKS
        else:
            self._unanswered[witness].add(peer)

    def _can_be_up(self, witness: int, peer: int) -> bool:
        """Return whether only a network fault can keep the links between two nodes down."""
        ends = map(self._state.nodes.get, (witness, peer))
        return all(node and self._answers_pings(node) for node in ends) and not self._is_connecting(witness, peer)

    def _is_impaired(self, nodeid: int, peer: int) -> bool:
        """Return whether a link loses or delays packets. Such a link must not seem to recover when a node stops."""
        return peer in self._losses[nodeid] or peer in self._delays[nodeid]

    def _answers_pings(self, node: NodeSnapshot) -> bool:
        """Return whether knet runs on a node. If it doesn't, its links are down however good the network is."""
        is_paused = self._state.is_simulated and _is_paused(node)
        is_paused |= node.get_silence(self._now_ns) in (ev.STALLED, "ended")
        is_paused |= is_unlinked_by_stall(self._state, node, self._now_ns)
        if not (self._state.is_simulated or self._state.is_from_logs):
            # A capture doesn't show why a silent node doesn't answer pings, and its links take time to recover.
            is_paused |= bool(node.get_silence(self._now_ns - RECONNECT_NS))
        return not (node.might_be_stopped or is_paused or node.is_starting(self._now_ns))

    def read(self, node: NodeSnapshot) -> Fact:
        state, nodeid = self._state, node.info.nodeid
        if node.is_powered_off:
            return read_power_off(state, node)
        if state.is_simulated:
            return Fact(Status.ISOLATED, name="no link works") if self._is_isolated(node) else self._read_links(nodeid)
        if node.failed_nics:
            names = ", ".join(name for name in node.failed_nics if name != "?")  # A log might not name the NIC.
            return Fact(Status.NIC_HUNG if "hung" in node.failed_nics.values() else Status.NIC_DOWN, name=names)
        if node.get_silence(self._now_ns) == "cut off" and node.silence == node.doubtful_silence:
            return UNKNOWN_FACT
        if (group := self._find_split_group(node)) and state.nodes.keys() - group:
            peers = tuple(peer for peer in state.nodes if peer not in group)  # Some might not have been added yet.
            peers = tuple(peer for peer in peers if state.nodes[peer].members_ring_id) or peers
            return Fact(Status.LINKS_CUT, peers, is_inferred=not state.is_from_logs)
        if self._is_isolated(node):  # Some of its links might still work.
            return Fact(Status.HEARS_NO_PEERS if node.hears_no_peers else Status.ISOLATED, is_inferred=True)
        if nodeid not in self._witnesses:
            # Only the peers tell about this node, and those that have lost their own connection report all links.
            peers = tuple(sorted(self._reports[nodeid]))
            if all(self._is_to_blame(self._reports, peer) for peer in peers):
                return UNKNOWN_FACT if peers else self._read_reachability(node)
            return replace(self._describe_reports(nodeid, peers), is_inferred=True)
        return self._limit_to_evidence(node, self._read_links(nodeid))

    def _read_reachability(self, node: NodeSnapshot) -> Fact:
        """Return which members have logged a working link to a node that doesn't report on all of its links.

        In a capture, only a membership with other nodes shows that an isolation has ended.
        """
        state = self._state
        is_member = node.state == "OPERATIONAL" and not node.is_suspected(self._now_ns)
        if not state.is_from_logs:
            is_back = node.was_isolated and is_member and node.members[1:] and not node.get_silence(self._now_ns)
            return Fact(Status.REACHABLE) if is_back else UNKNOWN_FACT
        peers = find_linked_peers(state, node.info.nodeid).intersection(node.members) if is_member else ()
        return Fact(Status.REACHABLE, tuple(sorted(peers))) if peers else UNKNOWN_FACT

    def _limit_to_evidence(self, node: NodeSnapshot, fact: Fact) -> Fact:
        """Return as much of a fact about a recorded node's links as the recording supports."""
        state, nodeid = self._state, node.info.nodeid
        if fact.status is Status.KNET_LINK_DOWN and _is_absent(node):
            return replace(fact, is_inferred=True)  # The node no longer reports on its links, so only its peers do.
        # The reports about a removed node end with the processes that made them, which doesn't mean that it is back.
        if fact.status not in (Status.LINKS_UP, Status.OTHER_LINKS_UP):
            return fact
        running = {peer for peer, other in state.nodes.items() if other is not node and other.state != "DOWN"}
        running -= {peer for peer in running if state.nodes[peer].state_text == LEFT_CLEANLY and not state.is_from_logs}
        reported = {peer for witness, peer, _ in state.host_links if witness == nodeid}
        # A peer that is down counts too, because the network to it might have failed before it did.
        is_shown = state.nodes.keys() <= {nodeid, *reported, *fact.nodes, *node.members}
        is_shown |= not state.is_from_logs and bool(reported - self._unanswered[nodeid] - {*fact.nodes})
        is_shown &= not self._has_late_pongs(nodeid)
        if down := self._unanswered[nodeid] | (state.nodes.keys() - running - {nodeid}):
            fact = Fact(Status.OTHER_LINKS_UP, tuple(sorted({*fact.nodes, *down})))
        if _is_absent(node) or not (node.state or state.is_from_logs) or not running - {*fact.nodes}:
            return UNKNOWN_FACT
        ends = (end for key, end in state.nodes.items() if key not in fact.nodes)
        is_doubtful = any(_might_be_disconnected(end, self._now_ns) for end in ends)
        delay = state.silence_event.body if state.silence_event else None
        is_doubtful |= isinstance(delay, ev.NodeSilent) and (delay.silence_kind, delay.until_ns) == ("lost", ev.UNKNOWN)
        if not state.is_from_logs and (is_doubtful or node.members == (nodeid,) or node.state in ("GATHER", "DOWN")):
            return UNKNOWN_FACT  # A capture shows a failed link late, or never if its own port is down.
        if is_shown and state.is_from_logs and (node.are_members_assumed or not node.members):
            # Without a list of members, the node can have peers that no line mentions.
            peers = tuple(sorted(reported - {*fact.nodes}))
            return Fact(Status.REACHABLE, peers) if peers else UNKNOWN_FACT
        return fact if is_shown else self._read_reachability(node)

    def _has_late_pongs(self, nodeid: int) -> bool:
        """Return whether a recorded node gets pongs after the ping timeout, which doesn't show that a link is up."""
        token_ms = self._state.run.timeouts_ms.get("token", 0) if self._state.run else 0
        reports = (event.body for key, event in self._state.host_links.items() if key[0] == nodeid)
        return any(0 < token_ms * MS // 2 < getattr(report, "latency_ns", 0) for report in reports)

    def _read_links(self, nodeid: int) -> Fact:
        if not (self._cuts[nodeid] or self._losses[nodeid] or self._delays[nodeid] or self._reports[nodeid]):
            return _LINKS_UP
        if self._cuts[nodeid] and (peers := self._find_own_faults(self._cuts, nodeid)):
            if peers == (ev.WORLD,) and (failover := self._read_failover(nodeid)):
                return failover  # The QDevice has a lane of its own.
            return Fact(Status.LINKS_CUT, peers, self._find_cut_direction(nodeid, peers))
        for status, faults, field in (
            (Status.PACKET_LOSS, self._losses, "loss_percent"),
            (Status.HIGH_LATENCY, self._delays, "max_delay_ns"),
        ):
            if faults[nodeid] and (peers := self._find_own_faults(faults, nodeid)):
                pairs = (pair for peer in peers for pair in ((nodeid, peer), (peer, nodeid)))
                links = [self._state.links[pair] for pair in pairs if pair in self._state.links]
                amount, is_maximum = measure_links([link for link in links if getattr(link, field)], field)
                spares_qdevice = self._state.qdevice is not None and ev.WORLD not in peers
                named = () if self._affects_all_peers(faults, nodeid) and not spares_qdevice else peers
                return Fact(status, named, amount=amount, is_maximum=is_maximum)
        if peers := self._find_own_faults(self._reports, nodeid):
            if has_one_sided_link_reports(self._state, nodeid):
                peers = tuple(peer for peer in peers if (nodeid, peer) in self._state.cut_links) or peers
            return self._describe_reports(nodeid, peers)
        if peers := tuple(sorted({*self._cuts[nodeid], *self._reports[nodeid]})):
            return Fact(Status.OTHER_LINKS_UP, peers)
        return _LINKS_UP

    def _read_failover(self, nodeid: int) -> Fact | None:
        """Return the fact that a knet link of a node is down if knet has switched to a redundant link, or else None."""
        peers, best = self._find_own_faults(self._reports, nodeid), self._state.best_links
        down = ((peer, self._reports[nodeid][peer]) for peer in peers)
        has_switched = any(link not in (_ALL_LINKS, best.get((nodeid, peer), link)) for peer, link in down)
        return self._describe_reports(nodeid, peers) if has_switched else None

    def _find_cut_direction(self, nodeid: int, peers: tuple[int, ...]) -> str:
        """Return `to` or `from` if a node's links with these peers fail only in that direction, or else ""."""
        if all(is_link_down_both_ways(self._state, nodeid, peer) for peer in peers):
            return ""
        cut = {pair for pair, link in self._state.links.items() if link.cut}
        is_outgoing = any((nodeid, peer) in cut for peer in peers)
        is_incoming = any((peer, nodeid) in cut for peer in peers)
        return "" if is_outgoing and is_incoming else "to" if is_outgoing else "from"

    def _describe_reports(self, nodeid: int, peers: tuple[int, ...]) -> Fact:
        number, *others = {self._reports[nodeid][peer] for peer in peers}
        name = "" if others or number == _ALL_LINKS else str(number)
        is_whole_link = name and self._state.is_simulated and self._find_running_peers(nodeid) <= {*peers}
        # Fewer peers report an absent node when one of them stops, which doesn't mean that a link has come back.
        is_unnamed = is_whole_link or (self._state.is_from_logs and _is_absent(self._state.nodes[nodeid]))
        pairs = (pair for peer in peers for pair in ((nodeid, peer), (peer, nodeid)))
        if self._state.is_simulated and all(self._state.best_links.get(pair, 0) == number for pair in pairs):
            name = ""  # The number matters only if another link has taken over.
        return Fact(Status.KNET_LINK_DOWN, () if is_unnamed else peers, name)

    def _find_running_peers(self, nodeid: int) -> set[int]:
        return {peer for peer, node in self._state.nodes.items() if peer != nodeid and self._answers_pings(node)}

    def _find_own_faults(self, faults: _Faults, nodeid: int) -> tuple[int, ...]:
        """Return the peers with which a node has a fault, or () if each of these faults is the peer's own."""
        if not (peers := faults[nodeid]):
            return ()
        if self._affects_all_peers(faults, nodeid):
            return tuple(sorted(peers))
        state = self._state
        is_shared = (
            peer in self._witnesses
            or state.is_simulated
            # If neither node has another failed link, the fault can be at either end.
            or (
                (not state.is_from_logs or len(faults[peer]) == len(peers) == 1)
                and are_all_links_down(state, nodeid, peer)
            )
            for peer in peers
            if not self._is_to_blame(faults, peer)
        )
        return tuple(sorted(peers)) if any(is_shared) else ()

    def _affects_all_peers(self, faults: _Faults, nodeid: int) -> bool:
        nodes, peers = self._state.nodes, faults[nodeid]
        count = len(peers) - (ev.WORLD in peers)
        if faults is self._reports and self._state.is_simulated and count > 1:
            # Reports about peers that have stopped or are still connecting are left out.
            return all(self._is_connecting(nodeid, peer) for peer in self._find_running_peers(nodeid) - peers.keys())
        if count > 1 and has_one_sided_link_reports(self._state, nodeid):
            return False
        is_all = nodeid != ev.WORLD and count > 0 and count >= len(nodes) - (nodeid in nodes)
        if self._state.is_from_logs and count > 1:  # Reports about stopped or starting peers are left out.
            # Each link has its own ping timer, so the last one can lag while the other peers are still members.
            can_lag = count > 2 and not any(_is_absent(nodes[peer]) for peer in nodes.keys() & peers)
            is_all |= len(self._find_running_peers(nodeid) - peers.keys()) <= (1 if can_lag else 0)
        return is_all and not (self._state.is_from_logs and self._has_lost_last_peer_separately(nodeid, peers))

    def _has_lost_last_peer_separately(self, nodeid: int, peers: dict[int, float]) -> bool:
        """Return whether a node logged the loss of its last peer well after that of the others.

        A fault of its own network would have cut off all peers at the same time.
        """
        lost_ns: dict[int, int] = {}
        for (witness, peer, _), event in self._state.host_links.items():
            if witness == nodeid and peers.get(peer) == _ALL_LINKS and getattr(event.body, "change", "") == "down":
                lost_ns[peer] = max(event.time_ns, lost_ns.get(peer, 0))
        times_ns = sorted(lost_ns.values())
        token_ms = self._state.run.timeouts_ms.get("token", 0) if self._state.run else 0  # It sets the ping interval.
        return len(times_ns) == len(peers) > 1 and times_ns[-1] - times_ns[-2] > RECONNECT_NS + token_ms * MS

    def _find_split_group(self, node: NodeSnapshot) -> tuple[int, ...]:
        """Return the partition with which a recorded node has split off. A later stall doesn't end the split."""
        if not self._state.is_from_logs or node.get_silence(self._now_ns) == "cut off":
            return node.get_split_group(self._now_ns)
        peers = self._state.nodes.values()
        groups = (peer.get_split_group(self._now_ns) for peer in peers if peer.silence != peer.doubtful_silence)
        return next((group for group in groups if node.info.nodeid in group), ())

    def _is_isolated(self, node: NodeSnapshot) -> bool:
        if self._state.is_simulated:
            return bool(self._cuts[node.info.nodeid]) and is_cut_off(self._state, node.info.nodeid)
        is_split_off = self._state.is_from_logs and bool(self._find_split_group(node))
        return is_split_off or node.get_silence(self._now_ns) == "cut off"

    def _is_to_blame(self, faults: _Faults, nodeid: int) -> bool:
        """Return whether a node has a fault with all of its peers, or a problem that explains the faults it has."""
        node = self._state.nodes.get(nodeid)
        if node is None:
            return False
        if self._affects_all_peers(faults, nodeid) or node.failed_nics or self._is_isolated(node):
            return True
        if faults is not self._reports:  # A corosync that isn't running explains knet's reports, but no faulty link.
            return False
        if any(self._affects_all_peers(each, nodeid) for each in (self._losses, self._delays)):
            return True
        if self._now_ns - RECONNECT_NS < self._state.flapping_until_ns.get(nodeid, -RECONNECT_NS):
            return True  # Whether knet notices a short outage depends on the timing of its pings.
        return read_corosync(self._state, node, self._now_ns).status not in (Status.RUNNING, Status.UNKNOWN)

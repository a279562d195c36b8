"""Which nodes a new membership removed or brought back, from one point of view for the whole cluster.

Each side of a partition reports that the other side has failed. The point of view here is that of the side with more
votes, so a minority that has lost all other nodes is itself the one that was removed.
"""

from __future__ import annotations

from typing import NamedTuple

from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Status, read_corosync
from totemviz.state.node import NodeSnapshot
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.votes import count_votes, find_unreachable_peers, is_qdevice_decisive
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import SECOND

SETTLED_MEMBERSHIP_NS = 30 * SECOND
"""A node that joins a younger membership is only part of the startup.

If logs show that the membership is quorate, the limit is half as long.
"""


class MembershipChange(NamedTuple):
    """What is new about a membership. Each tuple has node IDs, and omits those that an earlier change has reported.

    Attributes:
        removed: The nodes that were removed because they didn't respond.
        left: The nodes that sent a leave message.
        rejoined: The nodes that had been removed or had left, and now belong to a majority again.
        joined: The nodes that have joined the running cluster for the first time.
        is_split: Whether every running node has now been removed, because no side has more votes than the other.
        removed_by: The members, if they removed nodes from a cluster that was already split. Otherwise empty.
        from_minority: The simulated nodes in `rejoined` that had already joined a member that never departed.
    """

    removed: tuple[int, ...] = ()
    left: tuple[int, ...] = ()
    rejoined: tuple[int, ...] = ()
    joined: tuple[int, ...] = ()
    is_split: bool = False
    removed_by: tuple[int, ...] = ()
    from_minority: tuple[int, ...] = ()


class MembershipChanges:
    """Turns the memberships that the nodes of a cluster install into changes. Call `add` for each one, in order.

    Attributes:
        departed: The IDs of the nodes that were removed or have left, and haven't rejoined.
    """

    def __init__(self) -> None:
        self.departed: set[int] = set()
        self._former_members: set[int] = set()
        self._first_joined_ns: dict[int, int] = {}
        self._last_losses: dict[int, set[int]] = {}
        """The nodes that left in each node's last logged membership."""
        self._cluster: set[int] = set()
        """The simulation's initial nodes, plus any added nodes that have since joined the cluster."""

    def add(self, state: ClusterState, event: ev.Event, body: MembershipInstalled) -> MembershipChange:
        """Return what is new about a membership. `state` is the state of the cluster before the event."""
        members = set(body.members)
        if state.is_simulated or (state.is_from_logs and not event.inferred):
            self._add_unnoticed_departure(state, event.node, body)
        self._add_unlogged_rejoins(state, event.node, set(body.left) - members)
        # A node that resumes after a pause lists its peers as both failed and joined.
        gone = set(body.left) - members - self.departed
        failed = gone.intersection(body.unannounced)
        running = {nodeid for nodeid, node in state.nodes.items() if _might_be_running(state, node, event.time_ns)}
        rivals = _find_rivals(state, event.node, members, failed, running)
        is_majority, lead = _compare_sides(state, members, rivals, running)
        if is_majority or lead > 0:
            removed = failed
        elif lead < 0:  # A simulated node that comes from another membership reports its own losses.
            removed = members - self.departed - set(body.joined if state.is_simulated and failed else ())
        elif _have_settled_without(state, rivals, event):
            removed = (members | failed - running) - self.departed
        elif state.is_simulated or _has_other_side(state, event, body, running) or _was_unheard(state, event):
            removed = (failed | members) - self.departed
        else:  # The recording doesn't show that the other half is still running.
            removed = failed
        if members <= self.departed and not is_majority:  # These nodes don't outvote a peer that has removed them.
            removed = removed - {each for each in failed if _is_in_rival_membership(state, each, members)}
        is_already_split = (
            not is_majority and bool(removed) and removed == failed and bool((running & self.departed) - members)
        )
        is_logged_minority = state.is_from_logs and not is_majority and members <= self.departed
        left = {nodeid for nodeid in gone - failed if not _has_joined_others(state, nodeid, event.node)}
        outsiders = running - self._cluster if self._cluster else set()  # These were added, but haven't joined yet.
        rejoined = self.departed & members if is_majority else set()
        self.departed = (self.departed | removed | left) - rejoined
        if rejoined and state.is_simulated:  # The nodes that had left can form a majority without those that stayed.
            stayed = running & self._former_members
            self.departed |= {nodeid for nodeid in stayed if members.isdisjoint(state.nodes[nodeid].members)} - members
        rejoined = self._allow_for_unseen_changes(state, event.node, body, rejoined)
        is_merge = bool(body.joined) or not (state.is_simulated or state.is_from_logs)  # A capture can miss a split.
        rejoined = _omit_quorate_side(state, rejoined, members, event.time_ns)
        joined = self._find_newcomers(state, event, body)
        return MembershipChange(
            removed=tuple(sorted(removed)),
            left=tuple(sorted(left)),
            rejoined=tuple(sorted(rejoined)) if is_merge and not _gains_only(state, members, joined) else (),
            joined=joined,
            from_minority=_list_nodes_with_peers(state, rejoined, members - rejoined),
            is_split=bool(removed & running) and (running - outsiders | members) <= self.departed,
            removed_by=body.members if (is_already_split and state.is_simulated) or is_logged_minority else (),
        )

    def _allow_for_unseen_changes(
        self, state: ClusterState, nodeid: int, body: MembershipInstalled, rejoined: set[int]
    ) -> set[int]:
        """Return the nodes that provably rejoin now, and note the nodes whose removal no log could show."""
        if not state.is_from_logs:
            return rejoined
        peers = (node for key, node in state.nodes.items() if key in body.members and key != nodeid)
        if nodeid in rejoined and all(peer.is_inferred for peer in peers):
            missing = self._former_members - {*body.members} - self.departed
            self.departed |= missing
            if missing and 2 * len(body.joined) <= len(state.nodes) and state.qdevice is None and not body.left:
                return {*rejoined, *body.joined}  # The joining peers had no majority either.
        if body.joined[1:] and any(node.unseen_absence for key, node in state.nodes.items() if key in rejoined):
            return {*(rejoined if body.left else body.members)} - {*body.joined}  # Peers might have rejoined earlier.
        return rejoined

    def _add_unlogged_rejoins(self, state: ClusterState, nodeid: int, lost: set[int]) -> None:
        """If a log shows a node leaving twice in a row and its state is unknown, assume that it rejoined in between."""
        if not state.is_from_logs:
            return
        repeated = lost & self._last_losses.get(nodeid, set()) & state.nodes.keys()
        self.departed -= {each for each in repeated if not (state.nodes[each].state or state.nodes[each].state_text)}
        self._last_losses[nodeid] = lost

    def _add_unnoticed_departure(self, state: ClusterState, nodeid: int, body: MembershipInstalled) -> None:
        """Count a former member as departed if it has restarted, and no node is left that would remove it."""
        if body.members[1:]:
            self._former_members.update(body.members)
        elif nodeid in self._former_members and not body.left:
            others = (node for other, node in state.nodes.items() if other != nodeid and node.corosync_alive)
            if not any(nodeid in node.members for node in others):
                self.departed.add(nodeid)

    def _find_newcomers(self, state: ClusterState, event: ev.Event, body: MembershipInstalled) -> tuple[int, ...]:
        if state.is_simulated:
            known = self._cluster = self._cluster or set(state.nodes)
            added = () if known.isdisjoint(body.members) else tuple(sorted(set(body.members) - known))
            known.update(added)
            return added
        if len(body.members) == 1:
            return ()
        seen_ns = self._first_joined_ns
        is_settled = event.time_ns - seen_ns.get(event.node, event.time_ns) >= SETTLED_MEMBERSHIP_NS
        if state.is_from_logs and (node := state.nodes.get(event.node)) and node.quorate:
            is_settled |= event.time_ns - seen_ns.get(event.node, event.time_ns) >= SETTLED_MEMBERSHIP_NS // 2
        newcomers = tuple(nodeid for nodeid in body.joined if nodeid not in seen_ns)
        unseen = {*body.members} - seen_ns.keys()
        predates_capture = not (state.is_from_logs or body.joined or body.left)
        for nodeid in (*body.members, *body.left):
            seen_ns.setdefault(nodeid, event.time_ns - SETTLED_MEMBERSHIP_NS * predates_capture)
        late = {nodeid for nodeid, node in state.nodes.items() if node.is_added and state.is_from_logs}
        return newcomers if is_settled else tuple(sorted(late & unseen))


def _omit_quorate_side(state: ClusterState, rejoined: set[int], members: set[int], now_ns: int) -> set[int]:
    """Return the nodes that rejoin, without the side of a simulated split that has kept quorum with a QDevice."""
    if state.is_simulated and state.qdevice is not None and rejoined == members:
        rebooted = {each for each in members if state.nodes[each].booted_ns > max(0, now_ns - SETTLED_MEMBERSHIP_NS)}
        return {nodeid for nodeid in members if nodeid in rebooted or not state.nodes[nodeid].quorate} or members
    return rejoined


def _list_nodes_with_peers(state: ClusterState, nodeids: set[int], peers: set[int]) -> tuple[int, ...]:
    """Return the simulated nodes among `nodeids` that are already in a membership with one of `peers`."""
    rings = {state.nodes[peer].members_ring_id for peer in peers if state.is_simulated} - {None}
    return tuple(nodeid for nodeid in sorted(nodeids) if rings and state.nodes[nodeid].members_ring_id in rings)


def _compare_sides(state: ClusterState, members: set[int], rivals: set[int], running: set[int]) -> tuple[bool, int]:
    """Return whether the members have a majority, and a number that is positive if they outvote their rivals."""
    if voters := _find_nodes_with_decisive_qdevice(state, members, running - members):
        return (True, 1) if voters == members else (False, -1)
    votes = count_votes(state, members)
    return 2 * votes > count_votes(state, state.nodes), votes - count_votes(state, rivals)


def _find_nodes_with_decisive_qdevice(state: ClusterState, side: set[int], others: set[int]) -> set[int]:
    """Return `side` or `others` if only that set can reach a simulated QDevice with several votes, or else no nodes.

    With the `lms` algorithm, the QDevice has enough votes to give quorum to a single node.
    """
    if not (state.is_simulated and others and state.qdevice and state.qdevice.powered and is_qdevice_decisive(state)):
        return set()
    reaching = {nodeid for nodeid in side | others if QDEVICE_NODEID not in find_unreachable_peers(state, nodeid)}
    return next((nodes for nodes in (side, others) if reaching and reaching <= nodes), set())


def _have_settled_without(state: ClusterState, nodeids: set[int], event: ev.Event) -> bool:
    """Return whether simulated nodes have stable memberships without the event's node, so a split isn't new."""
    since_ns = event.time_ns - SETTLED_MEMBERSHIP_NS
    nodes = [state.nodes[nodeid] for nodeid in nodeids] if state.is_simulated else []
    return bool(nodes) and all(
        node.state == "OPERATIONAL" and node.state_since_ns < since_ns and event.node not in node.members
        for node in nodes
    )


def _find_rivals(
    state: ClusterState, observer: int, members: set[int], failed: set[int], running: set[int]
) -> set[int]:
    """Return the nodes on the other side when `observer` installs a membership that lacks the `failed` nodes."""
    rivals = failed & running
    if state.is_simulated:  # While the observer was blocked, its former peers might have joined other nodes.
        rivals |= {nodeid for nodeid in failed if _has_joined_others(state, nodeid, observer)}
        memberships = [state.nodes[rival].members for rival in rivals]
        rivals |= running & {peer for peers in memberships if members.isdisjoint(peers) for peer in peers}
    return rivals


def _gains_only(state: ClusterState, members: set[int], newcomers: tuple[int, ...]) -> bool:
    """Return whether a simulated membership has newcomers, and all of its other members were together already."""
    others = members.difference(newcomers)
    return state.is_simulated and bool(newcomers) and all(others <= {*state.nodes[each].members} for each in others)


def _has_joined_others(state: ClusterState, nodeid: int, observer: int) -> bool:
    """Return whether a simulated node is already in a membership with others when `observer` reports it gone."""
    node = state.nodes[nodeid] if state.is_simulated else None
    return node is not None and node.corosync_alive and len(node.members) > 1 and observer not in node.members


def _is_in_rival_membership(state: ClusterState, nodeid: int, members: set[int]) -> bool:
    """Return whether a simulated node is in a membership without `members` that has at least as many votes.

    A node whose corosync has exited stays in its membership until the other members remove it.
    """
    if not state.is_simulated:
        return False
    node = state.nodes[nodeid]
    witnesses = [node] if node.corosync_alive else [peer for peer in state.nodes.values() if nodeid in peer.members]
    rivals = (peer.members for peer in witnesses if peer.corosync_alive and members.isdisjoint(peer.members))
    return any(count_votes(state, rival) >= count_votes(state, members) for rival in rivals)


def _has_other_side(state: ClusterState, event: ev.Event, body: MembershipInstalled, running: set[int]) -> bool:
    """Return whether a running node that is missing from a membership is known to have formed another one.

    If the node has just restarted, it is only waiting for its links.
    """
    nodes = (state.nodes[nodeid] for nodeid in running.intersection(body.unannounced))
    memberships = (node.members for node in nodes if not node.is_starting(event.time_ns))
    return any(peers and set(peers).isdisjoint(body.members) for peers in memberships)


def _was_unheard(state: ClusterState, event: ev.Event) -> bool:
    """Return whether the event's node has just been silent in a capture, which shows that its peers were running."""
    node = state.nodes.get(event.node)
    return not state.is_from_logs and node is not None and node.get_silence(event.time_ns - SECOND) == "silent"


def _might_be_running(state: ClusterState, node: NodeSnapshot, now_ns: int) -> bool:
    if state.is_simulated:
        return node.corosync_alive and find_process_stall(node, "corosync", now_ns) is None
    return read_corosync(state, node, now_ns).status in (Status.RUNNING, Status.UNKNOWN)

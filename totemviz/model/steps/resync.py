"""The steps of a resync, in which pmxcfs brings outdated nodes up to date.

The nodes compare their versions and choose a leader. The leader sends the entries that differ, and the outdated nodes
store them. The *watched file* is the file in /etc/pve that contains the watched line.
"""

from enum import Enum, auto

from totemviz.events import events as ev
from totemviz.events.message_contents import Purpose
from totemviz.formatting import join_with_and, pluralize
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.watched_values import find_watched_line, read_watched_value
from totemviz.model.state.records.deliveries import Message
from totemviz.model.state.records.file_sync import FileSync
from totemviz.protocols.pmxcfs.effects import ChangeCommitted, DfsmModeChanged
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.effects import MessagesMulticast

_MAX_NAMED_FILES = 2


class ResyncStage(Enum):
    """The stages of a synchronization in which the trees differ (`dcdb.c: dcdb_process_state_update`).

    Attributes:
        COMPARED: The last node has announced its version.
        LEADER_CHOSEN: The first outdated node has determined that another node is the leader.
        SENT: The leader has multicast the watched file or, if that doesn't differ, its last update.
        ADOPTED: The last outdated node has stored the leader's tree.
    """

    COMPARED = auto()
    LEADER_CHOSEN = auto()
    SENT = auto()
    ADOPTED = auto()


def find_resync_stage(state: ClusterState) -> ResyncStage | None:
    """Return the stage that the latest event has completed, or None."""
    event = state.last_event
    if event is None or not isinstance(event.body, MessagesMulticast | DfsmModeChanged | ChangeCommitted):
        return None
    sync = state.find_file_sync(event.node, state.time_ns)
    if sync is None or not sync.leader or sync.is_retry:
        return None
    others = [state.nodes[nodeid] for nodeid in sync.list_outdated() if nodeid != event.node and nodeid in state.nodes]
    match event.body:
        case MessagesMulticast():
            return _classify_multicast(state, sync, event)
        case DfsmModeChanged(machine="dcdb", mode="UPDATE"):
            is_first = all(node.dcdb_mode != "UPDATE" for node in others)
            return ResyncStage.LEADER_CHOSEN if is_first else None
        case ChangeCommitted(rows=rows, version=version) if rows:
            is_last = all(node.version >= version for node in others)
            return ResyncStage.ADOPTED if is_last else None
    return None


def is_resync_step(state: ClusterState) -> bool:
    """Return whether the latest event completes a resync stage at which stepping should stop.

    Until the user has written a file, a simulated resync is routine, so only its last stage is a step.
    """
    stage = find_resync_stage(state)
    is_routine = state.is_simulated and not state.writes and ProtocolRule.STATE_TRANSFER not in state.missing_rules
    if is_routine:
        return stage is ResyncStage.ADOPTED
    return stage is not None


def _classify_multicast(state: ClusterState, sync: FileSync, event: ev.Event) -> ResyncStage | None:
    assert isinstance(event.body, MessagesMulticast)
    ring_id = sync.membership.ring_id
    found = (state.deliveries.find_message(ring_id, seq) for seq in event.body.seqs)
    messages = [message for message in found if message is not None]
    purposes = {content.purpose for message in messages for content in message.contents if content.is_complete}
    if any(carries_watched_file(state, message) for message in messages):
        return ResyncStage.SENT
    line = find_watched_line(state)
    updates_watched_file = line is not None and line.file_name in sync.updates
    has_sent_last_update = Purpose.SYNC_COMPLETE in purposes and sync.update_count > 0
    if has_sent_last_update and not updates_watched_file:
        return ResyncStage.SENT
    announcers = list(sync.versions)
    is_last = bool(announcers) and announcers[-1] == event.node
    return ResyncStage.COMPARED if is_last and Purpose.SYNC_STATE in purposes else None


def carries_watched_file(state: ClusterState, message: Message) -> bool:
    """Return whether a message has the leader's copy of the watched file."""
    line = find_watched_line(state)
    names = [content.path for content in message.contents if content.purpose is Purpose.SYNC_UPDATE]
    return line is not None and line.file_name in names


def describe_resync_stage(state: ClusterState) -> list[str]:
    """Describe the stage that `find_resync_stage` has found."""
    assert state.last_event is not None
    sync = state.find_file_sync(state.last_event.node, state.time_ns)
    assert sync is not None
    leader = format_node(state, sync.leader)
    outdated = sync.list_outdated()
    names = format_nodes(state, outdated)
    match find_resync_stage(state):
        case ResyncStage.COMPARED:
            return ["The nodes compare their versions of /etc/pve.", *_describe_versions(state, sync)]
        case ResyncStage.LEADER_CHOSEN:
            return [f"{leader} leads the resync, because it has the highest version.", *_describe_tie(state, sync)]
        case ResyncStage.SENT:
            return [f"{leader} sends only the entries that differ.", *_describe_updates(state, sync)]
    verb = pluralize(outdated, "has", "have")
    return [f"{names} now {verb} the same files as {leader}.", "The leader's files replace the outdated ones."]


def _describe_versions(state: ClusterState, sync: FileSync) -> list[str]:
    holders = group_by(sorted(sync.versions), lambda nodeid: sync.versions[nodeid].version)
    clauses = [
        f"{format_nodes(state, nodeids)} {pluralize(nodeids, 'has', 'have')} version {version}"
        for version, nodeids in sorted(holders.items(), reverse=True)
        if version != ev.UNKNOWN
    ]
    return [f"{', and '.join(clauses)}."] if clauses else []


def _describe_tie(state: ClusterState, sync: FileSync) -> list[str]:
    leader_tree = sync.leader_tree
    other_trees = [tree for nodeid, tree in sync.versions.items() if nodeid != sync.leader]
    if leader_tree in other_trees:
        return ["If the versions are equal, the lowest node ID wins."]
    if leader_tree is not None and any(tree.version == leader_tree.version for tree in other_trees):
        return ["If the versions are equal, the node with the latest change leads."]
    return ["The number of nodes that have a version doesn't matter."]


def _describe_updates(state: ClusterState, sync: FileSync) -> list[str]:
    line = find_watched_line(state)
    if line is not None and line.file_name in sync.updates:
        value = format_value(read_watched_value(state, sync.leader))
        return [f"They include {line.file_name}, with {value}." if value else f"They include {line.file_name}."]
    names = list(dict.fromkeys(sync.updates))  # Files in different directories can have the same name.
    return [f"They include {join_with_and(names[:_MAX_NAMED_FILES])}."]

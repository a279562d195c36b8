"""Formatters for the values that appear in text, such as times, nodes, guests, sequence numbers, votes, and errors.

Node names and protocol limits come from the cluster state, so simulations and recordings are formatted the same way.
For complete descriptions of events, see `totemviz.model.narration.event_text`.
"""

from collections.abc import Callable, Collection, Iterable, Sequence

from totemviz.events.events import UNKNOWN
from totemviz.formatting import format_count, format_time_of_day, join_with_and
from totemviz.grouping import split_series
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.multicasts import NO_ARU
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.pmxcfs.linux_errno import get_errno_name, strerror
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.sentinels import ALL_NODES
from totemviz.units import SECOND

MAX_LISTED_NODES = 5
"""Maximum number of nodes that are listed individually. Longer lists use ranges."""

_MIN_RANGE_LENGTH = 3
_MAX_LABEL_DIGITS = 20
"""The maximum number of digits to read from a node's name. Names are untrusted, and `int` rejects very long numbers."""

MAX_UNSHORTENED_SEQ = 999

MAX_NAMED_GUESTS = 2
"""The maximum number of guests that are listed by name. Larger groups are counted."""

_DAEMONS = ("corosync", "knet", "pmxcfs", "pve-ha-crm", "pve-ha-lrm", "sbd", "systemd", "watchdog-mux")
_LOWERCASE_PREFIXES = ("corosync.conf", "fcc", "ha-manager", "pvecm", "totem.")

RULE_NAMES: dict[str, str] = {
    ProtocolRule.TOTAL_ORDER: "total order",
    ProtocolRule.RETRANSMIT_LIST: "the retransmit list",
    ProtocolRule.SECOND_ARU_READING: "the second aru reading",
    ProtocolRule.TOKEN_RESEND: "token retransmission",
    ProtocolRule.TOKEN_TIMEOUT: "the token timeout",
    ProtocolRule.RECOVERY: "recovery",
    ProtocolRule.STATE_TRANSFER: "state transfer",
    ProtocolRule.QUORUM: "quorum",
    ProtocolRule.FENCING: "fencing",
}
"""The display name of each rule, phrased to follow the word "without"."""


def format_wall_time(state: ClusterState, time_ns: int) -> str:
    """Format a time since the start of the run as the UTC time of day, such as `03:04:05.678`.

    `state` supplies the start time of the run. The offsets of the nodes' own clocks are ignored.
    """
    return format_time_of_day(time_ns + state.epoch_ns)


def format_clock(state: ClusterState, time_ns: int) -> str:
    """Format a time as the clock on the screen does, but to a tenth of a second, as in `13.0 s` or `03:04:05.6`."""
    if state.epoch_ns:  # The time of day requires a known start date.
        time_of_day, milliseconds = format_wall_time(state, time_ns).split(".")
        return f"{time_of_day}.{milliseconds[0]}"
    return f"{time_ns / SECOND:.1f} s"


def format_node(state: ClusterState, nodeid: int) -> str:
    """Return a node's label: its letter if it has one, and otherwise its name.

    Node ID 0 gives `everybody`, and an unknown ID such as 7 gives `node 7`.
    """
    if nodeid == ALL_NODES:
        return "everybody"
    node = state.nodes.get(nodeid)
    if node is None:
        return f"node {nodeid}" if nodeid > 0 else "an unknown node"
    return node.info.label


def format_guest(guest: str) -> str:
    """Format an HA service ID for display. For example, `vm:130` becomes `VM 130`. Other text isn't changed."""
    return guest.upper().replace(":", " ") if ":" in guest else guest


def format_host(state: ClusterState, host_name: str) -> str:
    """Return the label (such as `B`) of the node with this host name, or the host name itself if no node has it."""
    for nodeid, node in state.nodes.items():
        if node.info.name == host_name:
            return format_node(state, nodeid)
    return host_name


def format_guests(resource_ids: Collection[str]) -> str:
    """Format HA service IDs such as `vm:130` as `VM 130 and CT 131`, or as `3 guests` above `MAX_NAMED_GUESTS`."""
    if len(resource_ids) > MAX_NAMED_GUESTS:
        return f"{len(resource_ids)} guests"
    return " and ".join(map(format_guest, resource_ids))


def list_node_labels(state: ClusterState, nodeids: Collection[int]) -> list[str]:
    """Return the letters or names of the nodes with the given IDs.

    If there are more than `MAX_LISTED_NODES` IDs, the labels are sorted by ID, and three or more consecutive labels
    are merged into a range such as `C–F`.
    """
    if len(nodeids) <= MAX_LISTED_NODES:
        return [format_node(state, nodeid) for nodeid in nodeids]
    labels = (format_node(state, nodeid) for nodeid in sorted(nodeids))
    merged = []
    for run in split_series(labels, lambda run, label: label == _find_next_label(run[-1])):
        if len(run) < _MIN_RANGE_LENGTH:
            merged += run
        else:
            merged.append(f"{run[0]}–{run[-1]}")
    return merged


def _find_next_label(label: str) -> str:
    """Return the label that follows in a range, such as `D` after `C`, or `pve10` after `pve09`."""
    stem = label.rstrip("0123456789")
    if digits := label[len(stem) :]:
        next_number = int(digits[:_MAX_LABEL_DIGITS]) + 1
        return stem + str(next_number).zfill(len(digits))
    is_letter = len(label) == 1 and label.isascii()
    return chr(ord(label) + 1) if is_letter else ""


def name_nodes(names: Collection[str]) -> str:
    """Return a phrase such as `pve1 and pve2`, or `7 nodes` if there are more than `MAX_LISTED_NODES` names."""
    return join_with_and(names) if len(names) <= MAX_LISTED_NODES else f"{len(names)} nodes"


def format_rules(rules: Iterable[str]) -> str:
    """Format the names of fields of `totem.config.Rules` as a list, such as `recovery and state transfer`."""
    return join_with_and(RULE_NAMES.get(rule, rule) for rule in rules)


def format_nodes(state: ClusterState, nodeids: Collection[int]) -> str:
    """Format node IDs as `A, B and C`, `A and C–F`, or `pve2 and nodes 1 and 3–7`. Return `nobody` if empty."""
    unnamed = [nodeid for nodeid in nodeids if format_node(state, nodeid) == f"node {nodeid}"]
    if len(unnamed) < 2:
        return join_with_and(list_node_labels(state, nodeids))
    numbers = join_with_and(label.replace("node ", "") for label in list_node_labels(state, unnamed))
    named = list_node_labels(state, [nodeid for nodeid in nodeids if nodeid not in unnamed])
    return join_with_and([*named, f"nodes {numbers}"])


def shorten_seq(seq: int) -> str:
    """Format a sequence number for a diagram. A long number is shortened to its last two digits, as in `…45`."""
    return str(seq) if seq <= MAX_UNSHORTENED_SEQ else f"…{seq % 100:02}"


def format_seqs(seqs: Iterable[int], format_seq: Callable[[int], str] = str) -> str:
    """Format ascending sequence numbers, as in `39`, `39 and 41`, or `39–44`. Return `none` if there are none."""
    runs = split_series(seqs, lambda run, seq: seq == run[-1] + 1)
    ranges = (f"{format_seq(run[0])}–{format_seq(run[-1])}" if len(run) > 1 else format_seq(run[0]) for run in runs)
    return join_with_and(ranges, if_empty="none")


def format_aru(aru: int, format_seq: Callable[[int], str] = str) -> str:
    """Format a token's aru (all received up to) as a number, or as `none` for `NO_ARU` in a ring's first token."""
    return "none" if aru == NO_ARU else format_seq(aru)


def format_votes(status: NodeSnapshot | QuorumChanged) -> str:
    """Format a node's votes and quorum, as in `2 votes, 2 needed`. Return "" if they are unknown.

    If a tie breaker or `wait_for_all` decided instead of the count, the text ends with `half needed` or `all needed`.
    The expected votes are left out, because a node that has just started doesn't include the QDevice in them yet
    (`votequorum.c`).
    """
    if status.votes == UNKNOWN:
        return ""
    has_enough_votes = status.votes >= status.quorum
    if status.quorate == has_enough_votes:
        needed = str(status.quorum)
    elif status.quorate:  # A tie breaker granted quorum.
        needed = "half"
    else:  # `wait_for_all` is withholding quorum.
        needed = "all"
    return f"{format_count(status.votes, 'vote')}, {needed} needed"


def format_errno(result: int) -> str:
    """Describe a system call result, such as `Permission denied (EACCES)` for -13, or `ok` for success."""
    if result >= 0:
        return "ok"
    return f"{strerror(result)} ({get_errno_name(result)})"


def get_miss_count(state: ClusterState) -> int:
    """Return corosync's `miss_count_const`, or its default if the run doesn't specify it.

    This is the number of token visits for which a node must lack a message before it requests a retransmission.
    """
    return state.get_limit("miss_count_const")


def get_window_size(state: ClusterState) -> int:
    """Return `window_size`: the maximum number of packets that all nodes can send in one rotation."""
    return state.get_limit("window_size")


def format_pmxcfs_mode(node: NodeSnapshot) -> str:
    """Return what pmxcfs is doing, such as `syncing`, or "" if that is unknown."""
    names = {"START": "not in its CPG group", "LEAVE": "leaving its CPG group", "START_SYNC": "syncing"}
    return names.get(node.dcdb_mode, node.dcdb_mode.lower().replace("_", " "))


def format_node_state(node: NodeSnapshot) -> str:
    """Return a node's corosync state in lowercase, such as `operational` or `down`, or `?` if it is unknown."""
    return node.state.lower() if node.state else "?"


def add_notes(clause: str, notes: Sequence[str]) -> str:
    """Append parenthesized notes to a clause. If the clause already ends in parentheses, add the notes inside them."""
    if not notes:
        return clause
    text = ", ".join(notes)
    if clause.endswith(")"):
        return f"{clause.removesuffix(')')}; {text})"
    return f"{clause} ({text})"


def format_sentence(text: str, names: Collection[str] = ()) -> str:
    """Capitalize text and end it with one period. Daemons, commands, and words in `names` keep their case."""
    text = text.removesuffix(".")
    first_word = text.split(" ", 1)[0].rstrip(":,").removesuffix("'s")
    if first_word in names or first_word in _DAEMONS or first_word.startswith(_LOWERCASE_PREFIXES):
        return f"{text}."
    return f"{text[:1].upper()}{text[1:]}."

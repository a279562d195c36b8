"""Formatters for durations, node names, sequence numbers, votes, and errors.

Node names and protocol limits come from the cluster state, so simulations and recordings are formatted the same way.
For complete descriptions of events, see `totemviz.narration.event_text`.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Iterable, Sized
from datetime import UTC, datetime
from pathlib import Path
from textwrap import TextWrapper

from totemviz.corosync.effects import QuorumChanged
from totemviz.pmxcfs.linux_errno import get_errno_name, strerror
from totemviz.state.cluster import ClusterState
from totemviz.state.multicasts import NO_ARU
from totemviz.state.node import NodeSnapshot
from totemviz.totem.config import TOTEM_KEYS
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS, SECOND, US

DEFAULT_MISS_COUNT = TOTEM_KEYS["miss_count_const"].default or 5
DEFAULT_WINDOW_SIZE = TOTEM_KEYS["window_size"].default or 50
ALL_NODES = 0
MAX_LISTED_NODES = 5
"""Maximum number of nodes that are listed individually. Longer lists use ranges."""

MAX_NAMED_GUESTS = 2
"""The maximum number of guests that are listed by name. Larger groups are counted."""

_NO_BREAK_SPACE = "\N{NO-BREAK SPACE}"

RULE_NAMES = {
    "total_order": "total order",
    "retransmit_list": "the retransmit list",
    "second_aru_reading": "the second aru reading",
    "token_resend": "token retransmission",
    "token_timeout": "the token timeout",
    "recovery": "recovery",
    "state_transfer": "state transfer",
    "quorum": "quorum",
    "fencing": "fencing",
}
"""The name of each field of `totem.config.Rules`, in the form that follows the word "without"."""


def format_seconds(duration_ns: int) -> str:
    """Format a duration in whole seconds, rounded down, such as `41 s`. All countdowns to fencing use this format."""
    return f"{duration_ns // SECOND} s"


def format_elapsed(shortest_ns: int, longest_ns: int | None = None) -> str:
    """Format an elapsed time in whole seconds, such as `41 s`, or a range of them, such as `41 to 47 s`.

    Times on the screen have one decimal place, so 40.99 s counts as 41 s. Otherwise, the time is rounded down.
    """
    first_s, last_s = (round(time_ns, -8) // SECOND for time_ns in (shortest_ns, longest_ns or shortest_ns))
    return f"{first_s} to {last_s} s" if first_s < last_s else f"{last_s} s"


def format_duration(time_ns: int) -> str:
    """Format a duration in a suitable unit, such as `160 µs`, `685 ms`, `3.65 s`, `51 min 52 s`, or `13 d 18 h`."""
    if round(time_ns / US) < 1000:
        return f"{time_ns / US:.0f} µs"
    if time_ns < 10 * MS:
        return f"{time_ns / MS:.1f} ms"
    if round(time_ns / MS) < 1000:
        return f"{time_ns / MS:.0f} ms"
    if time_ns < 10 * SECOND:
        return f"{time_ns / SECOND:.2f}".rstrip("0").rstrip(".") + " s"
    if time_ns < 1000 * SECOND:
        return f"{time_ns / SECOND:.1f} s"
    minutes, seconds = divmod(time_ns // SECOND, 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    if days:
        return f"{days} d {hours} h"
    return f"{hours} h {minutes} min" if hours else f"{minutes} min {seconds} s"


def format_time_ago(time_ns: int) -> str:
    """Format an elapsed time as `62 ms ago`, `41 s ago`, or `50 min ago`, or as `just now` unless it is positive."""
    if time_ns >= 600 * SECOND:
        return f"{time_ns // (60 * SECOND)} min ago"
    if time_ns >= SECOND:
        return f"{format_elapsed(time_ns)} ago"
    return f"{format_duration(time_ns)} ago" if time_ns > 0 else "just now"


def format_virtual_time(time_ns: int) -> str:
    """Format a virtual time as seconds with microsecond precision, such as `12.345 678`."""
    micros = time_ns // 1000
    return f"{micros // 1_000_000}.{micros // 1000 % 1000:03} {micros % 1000:03}"


def format_wall_time(state: ClusterState, time_ns: int) -> str:
    """Format a time since the start of the run as the UTC time of day, such as `03:04:05.678`.

    `state` supplies the start time of the run. The offsets of the nodes' own clocks are ignored.
    """
    return format_time_of_day(time_ns + (state.run.epoch_ns if state.run is not None else 0))


def format_time_of_day(at_ns: int) -> str:
    """Format nanoseconds since the Unix epoch as a UTC time of day, such as `03:04:05.678`."""
    return f"{datetime.fromtimestamp(at_ns // SECOND, UTC):%H:%M:%S}.{at_ns // MS % 1000:03}"


def format_clock_skew(ahead_ns: int) -> str:
    """Describe how far a wall clock is off, such as `is 5 min ahead`, `is 2 s behind` (negative), or `is correct`."""
    return (
        f"is {format_round_duration(abs(ahead_ns))} {'ahead' if ahead_ns > 0 else 'behind'}"
        if ahead_ns
        else "is correct"
    )


def format_round_duration(time_ns: int) -> str:
    """Format a duration in the largest unit that divides it, such as `70 s`, `5 min`, or `1 h`.

    A duration that isn't a whole number of seconds is formatted by `format_duration`.
    """
    for unit, name in ((3600 * SECOND, "h"), (60 * SECOND, "min"), (SECOND, "s")):
        if time_ns and time_ns % unit == 0:
            return f"{time_ns // unit} {name}"
    return format_duration(time_ns)


def format_node(state: ClusterState, nodeid: int) -> str:
    """Return a node's label: its letter if it has one, and otherwise its name.

    Node ID 0 gives `everybody`, and an unknown ID such as 7 gives `node 7`.
    """
    if nodeid == ALL_NODES:
        return "everybody"
    node = state.nodes.get(nodeid)
    if node is None:
        return f"node {nodeid}" if nodeid > 0 else "an unknown node"
    return node.info.letter or node.info.name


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
    runs: list[list[str]] = []
    for label in (format_node(state, nodeid) for nodeid in sorted(nodeids)):
        if runs and label == _find_next_label(runs[-1][-1]):
            runs[-1].append(label)
        else:
            runs.append([label])
    return [label for run in runs for label in (run if len(run) < 3 else [f"{run[0]}–{run[-1]}"])]


def _find_next_label(label: str) -> str:
    """Return the label that follows in a range, such as `D` after `C`, or `pve10` after `pve09`."""
    stem = label.rstrip("0123456789")
    if digits := label[len(stem) :]:
        return f"{stem}{int(digits[:20]) + 1:0{len(digits)}}"
    return chr(ord(label) + 1) if len(label) == 1 and label.isascii() else ""


def join_with_and(items: Iterable[str], *, if_empty: str = "nobody") -> str:
    """Join items as in `pve1, pve2 and pve3`. Return `if_empty` if there are no items."""
    *leading, last = [*items] or [if_empty]
    return f"{', '.join(leading)} and {last}" if leading else last


def name_nodes(names: Collection[str]) -> str:
    """Return a phrase such as `pve1 and pve2`, or `7 nodes` if there are more than `MAX_LISTED_NODES` names."""
    return join_with_and(names) if len(names) <= MAX_LISTED_NODES else f"{len(names)} nodes"


def pluralize(subjects: Sized, singular: str, plural: str) -> str:
    """Return the form of a word that agrees with the number of `subjects`."""
    return singular if len(subjects) == 1 else plural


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


def format_seqs(seqs: Iterable[int]) -> str:
    """Format ascending sequence numbers, as in `39`, `39 and 41`, or `39–44`. Return `none` if there are none."""
    runs: list[list[int]] = []
    for seq in seqs:
        if runs and seq == runs[-1][1] + 1:
            runs[-1][1] = seq
        else:
            runs.append([seq, seq])
    return join_with_and((str(first) if first == last else f"{first}–{last}" for first, last in runs), if_empty="none")


def format_aru(aru: int) -> str:
    """Format a token's aru (all received up to) as a number, or as `none` for `NO_ARU` in a ring's first token."""
    return "none" if aru == NO_ARU else str(aru)


def format_votes(status: NodeSnapshot | QuorumChanged) -> str:
    """Format a node's votes and quorum, as in `2 votes, 2 needed`. Return "" if they are unknown.

    If a tie breaker or `wait_for_all` decided instead of the count, the text ends with `half needed` or `all needed`.
    The expected votes are left out, because a node that has just started doesn't include the QDevice in them yet
    (`votequorum.c`).
    """
    if status.votes == UNKNOWN:
        return ""
    # Otherwise, `wait_for_all` or a tie breaker decided.
    is_decided_by_count = status.quorate == (status.votes >= status.quorum)
    needed = str(status.quorum) if is_decided_by_count else "half" if status.quorate else "all"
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
    return state.run.limits.get("miss_count_const", DEFAULT_MISS_COUNT) if state.run else DEFAULT_MISS_COUNT


def get_window_size(state: ClusterState) -> int:
    """Return `window_size`: the maximum number of messages that all nodes can send in one rotation."""
    return state.run.limits.get("window_size", DEFAULT_WINDOW_SIZE) if state.run else DEFAULT_WINDOW_SIZE


def format_count(count: int, noun: str) -> str:
    """Format a count with a singular noun whose plural ends in `s`, such as `1 message` or `2 messages`."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def format_pmxcfs_mode(node: NodeSnapshot) -> str:
    """Return what pmxcfs is doing, such as `syncing`, or "" if that is unknown."""
    names = {"START": "not in its CPG group", "LEAVE": "leaving its CPG group", "START_SYNC": "syncing"}
    return names.get(node.dcdb_mode, node.dcdb_mode.lower().replace("_", " "))


def format_node_state(node: NodeSnapshot) -> str:
    """Return a node's corosync state in lowercase, such as `operational` or `down`, or `?` if it is unknown."""
    return node.state.lower() if node.state else "?"


_LABELS: dict[str, dict[str, str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
GATHER_REASONS, PACKET_LABELS = _LABELS["gather_reasons"], _LABELS["packets"]
DISK_FAULT_LABELS, PURPOSE_LABELS = _LABELS["disk_faults"], _LABELS["purposes"]


def format_collapsed_steps(steps: int) -> str:
    """Return the label for a number of hidden events in a chain of causes, such as `12 routine steps`."""
    return "one routine step" if steps == 1 else f"{steps:,} routine steps"


def format_sentence(text: str, names: Collection[str] = ()) -> str:
    """Capitalize text and end it with one period. A first word that is in `names` or names a daemon keeps its case."""
    text = text.removesuffix(".")
    daemons = "corosync", "knet", "pmxcfs", "pve-ha-crm", "pve-ha-lrm", "sbd", "systemd", "watchdog-mux"
    is_name = text.split(" ", 1)[0].rstrip(":,").removesuffix("'s") in (*names, *daemons)
    return f"{text if is_name else text[:1].upper() + text[1:]}."


def wrap_around(phrase: re.Pattern[str], text: str, wrapper: TextWrapper) -> list[str]:
    """Wrap text into lines without breaking at a space inside a match of `phrase`."""
    lines = wrapper.wrap(phrase.sub(lambda match: match[0].replace(" ", _NO_BREAK_SPACE), text))
    return [line.replace(_NO_BREAK_SPACE, " ") for line in lines]

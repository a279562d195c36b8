"""The words and the severity with which the Timeline view shows each fact, as read from `lanes.toml`."""

from __future__ import annotations

import tomllib
from collections.abc import Callable, Collection
from functools import cache
from pathlib import Path
from string import Formatter

from msgspec.structs import replace

from totemviz.analysis.history.state_lanes import LaneSeverity, LaneState, SpecialLaneState
from totemviz.corosync.effects import QuorumChanged
from totemviz.narration.formatting import format_count, format_duration
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import OFFLINE_STATUSES, Component, Fact, Status
from totemviz.trace.events import WORLD

_ROWS = tomllib.loads(Path(__file__).with_name("lanes.toml").read_text(encoding="utf-8"))

LANE_TEMPLATES = {
    Status(name): LaneState(
        LaneSeverity[row["severity"].upper()],
        tuple(row.get("labels", ())),
        SpecialLaneState[row.get("mark", "none").upper()],
        fact=Fact(Status(name)),
        has_explanation=row.get("has_explanation", False),
    )
    for name, row in _ROWS.items()
}
"""The state of a lane for each status. The labels still have their fields."""

_RECORDING_LABELS = {
    Status(name): tuple(row["recording_labels"]) for name, row in _ROWS.items() if "recording_labels" in row
}

KNET_DISCONNECTED_LABELS = "knet isn't connected to {nodes}", "knet isn't connected", "not connected"
"""The labels for a simulated link that isn't cut, but that knet doesn't consider to be up."""


@cache
def _list_fields(label: str) -> list[str]:
    return [name for _, name, _, _ in Formatter().parse(label) if name]


_STATUSES_WITH_FIELDS = frozenset(
    status for status, state in LANE_TEMPLATES.items() if any(map(_list_fields, state.labels))
)


def _format_fields(
    fact: Fact, format_nodes: Callable[[Collection[int]], str], is_total_unknown: bool
) -> dict[str, object]:
    nodes = format_nodes(fact.nodes) if fact.nodes else ""
    if not fact.memberships:
        amounts = {"percent": f"{fact.amount:g}%", "duration": format_duration(int(fact.amount))} if fact.amount else {}
        if fact.is_maximum:
            amounts = {field: f"up to {text}" for field, text in amounts.items()}
        has_qdevice = WORLD in fact.nodes
        count = format_count(len(fact.nodes) - has_qdevice, "node") + (" and QDevice" if has_qdevice else "")
        node_count = count if len(count) < len(nodes) and len(fact.nodes) > 1 else ""
        return {"nodes": nodes, "node_count": node_count, "name": fact.name.replace("{node}", nodes), **amounts}
    size = len(fact.memberships[0])
    are_few_missing = len(fact.nodes) <= min(2, size) or not fact.is_size_known
    members = "" if are_few_missing else format_nodes(fact.memberships[0])
    fields: dict[str, object] = {"missing": nodes if are_few_missing else ""}
    if fact.is_size_known:
        fields["memberships"] = " / ".join([*map(format_nodes, fact.memberships), *["…"] * fact.omits_nodes])
    if is_total_unknown:
        count = format_count(size, "node") if fact.is_size_known else ""
        minority = members if size < len(fact.nodes) else ""
        return fields | {"everyone": count or "members unknown", "count": count, "minority": minority}
    if fact.votes:  # The number of nodes would suggest the wrong majority.
        return fields | {"votes": format_count(fact.votes, "vote"), "members": members}
    everyone = {1: "1 node", 2: "both nodes"}.get(size, f"all {size} nodes")
    return fields | {"size": size, "total": size + len(fact.nodes), "everyone": everyone, "members": members}


def _select_labels(fact: Fact, *, is_total_unknown: bool, is_recording: bool) -> tuple[str, ...]:
    """Return the label templates that apply to a fact, from longest to shortest."""
    labels = LANE_TEMPLATES[fact.status].labels
    # A label without the link number would suggest that the whole network is down.
    if fact.status is Status.KNET_LINK_DOWN and fact.name:
        labels = tuple(label for label in labels if "name" in _list_fields(label))
    elif fact.status is Status.KNET_LINK_DOWN and not is_recording:
        labels = KNET_DISCONNECTED_LABELS
    elif is_recording and fact.status in _RECORDING_LABELS:
        labels = _RECORDING_LABELS[fact.status]
    elif fact.status is Status.KNET_LINK_DOWN and not fact.nodes:  # Peers also lose their links to a dead node.
        labels = ("no reply: host, corosync, or link down", "no reply")
    elif fact.status is Status.KNET_LINK_DOWN and is_total_unknown:  # "link down" would blame this node's own link.
        shortest = "peers lost" if fact.nodes[1:] else "peer lost"  # The node might still reach its other peers.
        labels = ("knet link to {nodes} down", "no contact with {nodes}", shortest)
    elif fact.status is Status.LINKS_CUT and fact.name:  # The other direction still works.
        labels = (*(label for label in labels if "name" in _list_fields(label)), "one-way cut")
    return labels


def describe_change(
    change: FactChange,
    format_nodes: Callable[[Collection[int]], str],
    *,
    is_total_unknown: bool = False,
    is_recording: bool = False,
) -> LaneState:
    """Return the state that a lane shows for a new fact. `format_nodes` turns node IDs into text.

    With `is_total_unknown`, the labels don't claim to know how many nodes the cluster has. With `is_recording`, they
    don't claim that the network works.
    """
    fact, template = change.fact, LANE_TEMPLATES[change.fact.status]
    labels = _select_labels(fact, is_total_unknown=is_total_unknown, is_recording=is_recording)
    described = template.fact
    if fact.status in _STATUSES_WITH_FIELDS:
        fields, described = _format_fields(fact, format_nodes, is_total_unknown), replace(fact, is_inferred=False)
        if fact.status is Status.DOWN_WITH_ERROR and "{node}" not in fact.name:  # No label names the node.
            described = replace(described, nodes=())
        labels = tuple(label.format_map(fields) for label in labels if all(map(fields.get, _list_fields(label))))
    severity = LaneSeverity.FAULT if fact.lacks_quorum else template.severity
    if fact.status is Status.QUORUM_PENDING and not is_recording:  # A simulation knows that the votes are too few.
        severity = LaneSeverity.WARNING
    if fact.status in OFFLINE_STATUSES and change.key.component is not Component.HOST:
        severity = LaneSeverity.INACTIVE
        if fact.status is not Status.FENCED:  # Without `node`, the label might seem to describe the component.
            labels = (*(f"node {label}" for label in labels), labels[-1])
    # A capture implies all of its events, so only the beginning of a problem is worth the mark.
    is_onset_inferred = template.is_problem and change.event is not None and change.event.inferred
    if change.event is not None and isinstance(change.event.body, QuorumChanged) and change.event.body.is_undated:
        is_onset_inferred = False  # A line states the change, and only its time is missing.
    is_inferred = fact.is_inferred or is_onset_inferred
    return LaneState(severity, labels, template.mark, is_inferred, described, template.has_explanation)

"""Render the Jinja2 templates that describe events, statements, and interventions.

The templates are in the TOML files of this package and in `sim/interventions/descriptions.toml`. Each one renders
to a single line. A line break in a template counts as one space, and Jinja2's `{%-` and `-%}` remove that space.

A template's variables are the attributes of the object that it describes, and `cluster`, the state of the cluster.
In addition to Jinja2's built-in filters, templates can use these:

    Filter                    Input                      Example
    node                      node ID                    B
    nodes                     node IDs                   A, B and C
    peer                      node ID                    node, or member if its membership lacks a node
    endpoint                  node ID, 0, or "qnetd"     B
    host                      host name                  B
    guest                     HA resource ID             VM 130
    guests                    HA resource IDs            VM 130 and CT 131
    duration                  nanoseconds                3.65 s
    seconds                   nanoseconds                3 s
    ago                       nanoseconds                62 ms ago
    clock_skew                nanoseconds                is 5 min ahead
    percent                   number from 0 to 100       2.5 %
    ranges                    sequence numbers           39–44 and 47
    aru                       a token's aru              39
    errno                     system call result         Permission denied (EACCES)
    gather_reason             corosync's log text        the token timed out after 3.65 s
    disk_fault                name of a disk fault       hangs
    seconds_range(longest_ns) shortest duration          40 to 47 s
    time_left(now_ns)         forecasts                  40 to 47 s
    unless                    forecasts                  unless C regains quorum in time
    condition                 a forecast's condition     unless the membership changes
    rule_names                names of rules             recovery and state transfer
    quantity("byte")          count or collection        12 bytes
    pluralize("has", "have")  count or collection        have
"""

from __future__ import annotations

import tomllib
from collections.abc import Callable, Mapping, Sized
from pathlib import Path
from typing import Any

from totemviz.narration import forecast_text, formatting
from totemviz.narration.formatting import format_guests, format_host
from totemviz.state.cluster import ClusterState
from totemviz.templating import TemplateEngine
from totemviz.totem.states import GatherReason
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS


def load_templates(name: str) -> dict[str, dict[str, Any]]:
    """Read the template file `NAME.toml` in this package, and return its tables by name.

    `name` is, for example, `event_text`. Each table has a Jinja2 `template` and optional other keys.
    """
    return tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text(encoding="utf-8"))


def render_template(source: str, subject: object, cluster: ClusterState, **overrides: object) -> str:
    """Render a Jinja2 template with the attributes of `subject` as its variables, and return one line of text.

    Args:
        source: The text of a template from one of the package's own files. Never pass text from a user's file.
        subject: The event body, statement, or intervention that the template describes.
        cluster: The state of the cluster, which provides node labels and timeouts.
        **overrides: Variables that are added to the attributes of `subject`, or that replace them.
    """
    variables = {"cluster": cluster, **overrides}
    for name in ENGINE.find_variables(source).difference(variables):
        variables[name] = getattr(subject, name)
    return ENGINE.render(source, variables)


def _format_endpoint(cluster: ClusterState, nodeid: int | str) -> str:
    return formatting.format_node(cluster, nodeid) if nodeid and isinstance(nodeid, int) else "the QDevice"


def _lacks_members(cluster: ClusterState, nodeid: int) -> bool:
    return nodeid in cluster.nodes and 0 < len(cluster.nodes[nodeid].members) < len(cluster.nodes)


def _name_peer(cluster: ClusterState, nodeid: int) -> str:
    return "member" if _lacks_members(cluster, nodeid) else "node"


def _format_gather_reason(variables: Mapping[str, Any], log_text: str) -> str:
    """Explain why a node entered the gather state, including the length of the timeout that expired, if it is known."""
    cluster, token_ms, consensus_ms = variables["cluster"], 0, 0
    nodeid = cluster.last_event.node if variables["is_current"] else 0
    if nodeid in cluster.nodes and cluster.time_ns > cluster.nodes[nodeid].old_timers_end_ns:
        token_ms, consensus_ms = cluster.get_timeout_ms(nodeid, "token"), cluster.get_timeout_ms(nodeid, "consensus")
    if log_text == GatherReason.TOKEN_LOST_OPERATIONAL.text and token_ms:
        return f"the token timed out after {formatting.format_duration(token_ms * MS)}"
    if log_text == GatherReason.CONSENSUS_TIMEOUT.text and consensus_ms:
        return f"not all nodes agreed within {formatting.format_duration(consensus_ms * MS)}"
    return formatting.GATHER_REASONS.get(log_text, log_text)


def _count(items: int | Sized) -> int:
    return items if isinstance(items, int) else len(items)


def _bind_cluster(function: Callable[..., object]) -> Callable[..., object]:
    """Turn a function whose first parameter is the cluster state into a context filter."""
    return lambda variables, *arguments: function(variables["cluster"], *arguments)


ENGINE = TemplateEngine(
    filters={
        "ago": formatting.format_time_ago,
        "aru": formatting.format_aru,
        "clock_skew": formatting.format_clock_skew,
        "disk_fault": lambda fault: formatting.DISK_FAULT_LABELS.get(fault, fault),
        "duration": formatting.format_duration,
        "errno": formatting.format_errno,
        "guest": formatting.format_guest,
        "guests": format_guests,
        "percent": lambda percent: f"{percent:g} %",
        "pluralize": lambda items, singular, plural: singular if _count(items) == 1 else plural,
        "rule_names": formatting.format_rules,
        "quantity": lambda items, noun: formatting.format_count(_count(items), noun),
        "ranges": formatting.format_seqs,
        "elapsed": formatting.format_elapsed,
        "seconds": formatting.format_seconds,
        "seconds_range": forecast_text.format_seconds_range,
        "time_left": forecast_text.format_time_left,
    },
    context_filters={
        "condition": _bind_cluster(forecast_text.format_condition),
        "endpoint": _bind_cluster(_format_endpoint),
        "gather_reason": _format_gather_reason,
        "host": _bind_cluster(format_host),
        "node": _bind_cluster(formatting.format_node),
        "nodes": _bind_cluster(formatting.format_nodes),
        "lacks_members": _bind_cluster(_lacks_members),
        "peer": _bind_cluster(_name_peer),
        "unless": _bind_cluster(forecast_text.format_unless),
    },
    globals={
        "MS": MS,
        "UNKNOWN": UNKNOWN,
        "id_assumption": formatting.format_id_assumption,
        "miss_count": formatting.get_miss_count,
        "window_size": formatting.get_window_size,
    },
)

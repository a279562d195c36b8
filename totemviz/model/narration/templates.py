"""Renders the Jinja2 templates that describe events.

The templates are in `event_text.toml`. Each one renders to a single line. A line break in a template counts as one
space, and Jinja2's `{%-` and `-%}` remove that space.

A template's variables are the attributes of the object that it describes, and `cluster`, the state of the cluster.
In addition to Jinja2's built-in filters, templates can use these:

    Filter                    Input                      Example
    node                      node ID                    B
    nodes                     node IDs                   A, B and C
    endpoint                  node ID, 0, or "qnetd"     B
    host                      host name                  B
    guest                     HA resource ID             VM 130
    duration                  nanoseconds                3.65 s
    clock_skew                nanoseconds                is 5 min ahead
    percent                   number from 0 to 100       2.5 %
    ranges                    sequence numbers           39–44 and 47
    aru                       a token's aru              39
    errno                     system call result         Permission denied (EACCES)
    gather_reason(default)    a GatherReason code        the token timed out
    disk_fault                name of a disk fault       hangs
    rule_names                names of rules             recovery and state transfer
    quantity("byte")          count or collection        12 bytes
    pluralize("has", "have")  count or collection        have
"""

import tomllib
from collections.abc import Callable, Sized
from functools import cache
from pathlib import Path
from typing import Any

from totemviz.events.events import UNKNOWN
from totemviz.events.labels import DISK_FAULT_LABELS, GATHER_REASONS
from totemviz.formatting import format_clock_skew, format_count, format_duration, format_percent
from totemviz.model.narration import formatting
from totemviz.model.narration.formatting import format_host
from totemviz.model.state.cluster import ClusterState
from totemviz.templating import TemplateEngine
from totemviz.units import MS


@cache
def load_templates() -> dict[str, dict[str, Any]]:
    """Return the tables of `event_text.toml` by name. The top of that file explains their keys."""
    return tomllib.loads(Path(__file__).with_name("event_text.toml").read_text(encoding="utf-8"))


def _format_endpoint(cluster: ClusterState, nodeid: int | str) -> str:
    if isinstance(nodeid, str) or not nodeid:  # The QDevice is identified by a name or by node ID 0.
        return "the QDevice"
    return formatting.format_node(cluster, nodeid)


def _count(items: int | Sized) -> int:
    return items if isinstance(items, int) else len(items)


def _bind_cluster(function: Callable[..., object]) -> Callable[..., object]:
    """Turn a function whose first parameter is the cluster state into a context filter."""
    return lambda variables, *arguments: function(variables["cluster"], *arguments)


ENGINE = TemplateEngine(
    filters={
        "aru": formatting.format_aru,
        "clock_skew": format_clock_skew,
        "disk_fault": lambda fault: DISK_FAULT_LABELS.get(fault, fault),
        "duration": format_duration,
        "errno": formatting.format_errno,
        "gather_reason": GATHER_REASONS.get,
        "guest": formatting.format_guest,
        "percent": format_percent,
        "pluralize": lambda items, singular, plural: singular if _count(items) == 1 else plural,
        "rule_names": formatting.format_rules,
        "quantity": lambda items, noun: format_count(_count(items), noun),
        "ranges": formatting.format_seqs,
    },
    context_filters={
        "endpoint": _bind_cluster(_format_endpoint),
        "host": _bind_cluster(format_host),
        "node": _bind_cluster(formatting.format_node),
        "nodes": _bind_cluster(formatting.format_nodes),
    },
    globals={
        "MS": MS,
        "UNKNOWN": UNKNOWN,
    },
)

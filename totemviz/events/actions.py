"""Defines what each type of intervention affects and how to describe it. The data is in `actions.toml`."""

from collections.abc import Collection, Sequence
from enum import StrEnum, auto
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from totemviz.events.events import SLOW_LINK_NS, WORLD, Intervened
from totemviz.events.labels import DISK_FAULT_LABELS, PACKET_LABELS
from totemviz.events.wordings import NodeFormatter
from totemviz.formatting import (
    format_clock_skew,
    format_count,
    format_duration,
    format_exact_duration,
    format_percent,
    join_with_and,
)
from totemviz.templating import TemplateEngine

_VALUE_ARGUMENTS = ("percent", "delay", "jitter", "offset", "profile", "value")
_MAINTENANCE_COMMANDS = frozenset({"node-maintenance", "disarm-ha", "arm-ha"})
_ASSUMPTIONS = {
    "full_wal": "a nearly full write-ahead log",
    "separate_switches": "a separate switch for each link",
}


class ActionTopic(StrEnum):
    """The category of an action, which determines how the action is illustrated.

    Attributes:
        MESSAGE: The action sends a test message.
        PACKET: The action tampers with individual packets.
        NETWORK: The action changes the links between the nodes.
        WRITE: The action changes /etc/pve.
        DISK_FAULT: The action can cause the daemons to block on disk I/O.
        DISK: The action replaces or repairs a disk.
        OTHER: Any other fault, repair, or command.
    """

    MESSAGE = auto()
    PACKET = auto()
    NETWORK = auto()
    WRITE = auto()
    DISK_FAULT = auto()
    DISK = auto()
    OTHER = auto()


class ActionRow(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The templates for one kind of intervention.

    Attributes:
        text: A command, such as "isolate C".
        past: A clause that can follow "because", such as "C was isolated".
        caution: A sentence that follows the command in its step, or "".
        tile: The two short lines of the tile, or None for a normal operation such as a write.
        topic: The category of the action.
        is_lasting: Whether `past` can be followed by the duration of the fault.
        is_brief: Whether the action concerns only single messages, packets, or writes, and has no delayed effects.
        awaits_drop: Whether the action takes effect only when it drops a later packet.
        is_erratic: Whether the fault is intermittent.
        is_setting: Whether the action makes a permanent change that no state shows, but that can affect later faults.
    """

    text: str = ""
    past: str = ""
    caution: str = ""
    tile: tuple[str, str] | None = None
    topic: ActionTopic = ActionTopic.OTHER
    is_lasting: bool = False
    is_brief: bool = False
    awaits_drop: bool = False
    is_erratic: bool = False
    is_setting: bool = False


@cache
def load_actions() -> dict[str, ActionRow]:
    """Return the rows of `actions.toml`, keyed by action name."""
    return msgspec.toml.decode(Path(__file__).with_name("actions.toml").read_bytes(), type=dict[str, ActionRow])


def get_action_row(action: Intervened) -> ActionRow:
    """Return the templates for an intervention, or empty templates if the action is unknown."""
    return load_actions().get(action.action, ActionRow())


@cache
def collect_actions(*topics: ActionTopic) -> frozenset[str]:
    """Return the names of the actions that have any of these topics."""
    return frozenset(name for name, row in load_actions().items() if row.topic in topics)


def measure_action_ns(action: Intervened) -> int:
    """Return the duration of an intervention, or 0 if it is instantaneous or permanent."""
    numbers = {name: value for name, value in action.arguments.items() if isinstance(value, int)}
    repeat_count = numbers.get("count", 1) - 1
    repeats_ns = repeat_count * numbers.get("interval", 0)
    return repeats_ns + numbers.get("duration", 0) + numbers.get("downtime", 0)


def count_test_messages(action: Intervened) -> int:
    """Return the number of test messages that an intervention asks for, which is 0 for all actions but `send`."""
    count = action.arguments.get("count")
    return 0 if action.action != "send" else count if isinstance(count, int) else 1


def is_repair(action: Intervened) -> bool:
    """Return whether an intervention is meant to repair a fault."""
    match action.action, action.arguments:
        case ("loss", {"percent": 0}) | ("qdevice_power", {"power": "on"}):
            return True
    return action.action in ("restart", "heal", "repair_disk", "repair_guest")


def restores_default(action: Intervened) -> bool:
    """Return whether an intervention sets a link, a clock, a disk, or a timeout back to its normal value."""
    match action.action, action.arguments:
        case ("loss" | "duplicate", {"percent": 0}) | ("skew_clock", {"offset": 0}):
            return True
        case "delay", {"delay": int(delay_ns), "jitter": int(jitter_ns)}:
            return delay_ns + jitter_ns < SLOW_LINK_NS
    return action.restores_setting


def identify_setting(action: Intervened) -> str:
    """Return a key that is the same for interventions that differ only in the value that they set."""
    target = {name: value for name, value in action.arguments.items() if name not in _VALUE_ARGUMENTS}
    return f"{action.action} {target}"


def is_maintenance(action: Intervened) -> bool:
    """Return whether an intervention turns a node's maintenance mode on or off, or disarms or arms HA."""
    return action.action == "ha_manager" and not _MAINTENANCE_COMMANDS.isdisjoint(action.arguments["command"].split())


def changes_disk_speed(action: Intervened) -> bool:
    """Return whether an intervention changes how long an fsync takes, without stopping the disk."""
    return action.action in ("set_disk", "disk_load") or action.arguments.get("fault") == "slow"


def format_node_ids(nodeids: Collection[int]) -> str:
    """Format nodes by ID, as in `node 1 and node 2`. Use this function when the node labels are unknown."""
    return join_with_and(f"node {nodeid}" for nodeid in nodeids)


def describe_action(action: Intervened, format_nodes: NodeFormatter = format_node_ids) -> str:
    """Return an intervention as a command, such as `isolate C`."""
    return _render(get_action_row(action).text, action, format_nodes)


def describe_past_action(action: Intervened, format_nodes: NodeFormatter) -> str:
    """Return an intervention as a clause in the past tense, such as `C was isolated`."""
    return _render(get_action_row(action).past, action, format_nodes)


def describe_caution(action: Intervened) -> str:
    """Return a sentence about what an intervention doesn't do yet, or "" if there is nothing to warn about."""
    return ENGINE.render(get_action_row(action).caution, action.arguments)


def describe_assumption(name: str) -> str:
    """Return a noun phrase for `Intervened.assumption`."""
    return _ASSUMPTIONS.get(name, name)


def describe_action_tile(action: Intervened, format_nodes: NodeFormatter) -> list[str]:
    """Return the two lines of an intervention's tile.

    A normal operation, such as a write, needs a tile only if it has caused a problem.
    """
    lines = get_action_row(action).tile or ("", "on {{ node|nodes }}")
    return [_render(line, action, format_nodes) for line in lines]


def apply_to_nodes(action: Intervened, nodeids: Sequence[int]) -> Intervened:
    """Return a copy of an intervention with its node replaced by `nodeids`, for use in descriptions."""
    arguments = action.arguments | {"node": [nodeid for nodeid in nodeids if nodeid != WORLD]}
    return msgspec.structs.replace(action, arguments=arguments, with_previous=False)


def _render(source: str, action: Intervened, format_nodes: NodeFormatter) -> str:
    """Render a template, or return the action's name if rendering fails.

    Rendering can fail because an event file can contain arbitrary arguments.
    """
    from jinja2 import TemplateError  # noqa: PLC0415 - The import is slow.

    try:
        text = ENGINE.render(source, action.arguments | {"format_nodes": format_nodes})
    except TemplateError, TypeError, ValueError, LookupError, ArithmeticError:
        text = ""
    return text or action.action.replace("_", " ")


def _format_endpoints(variables: Any, endpoints: int | str | Sequence[int | str], qnetd: str = "the QNetd host") -> str:
    """Format the names of one or more endpoints, each of which is a node or the QNetd host."""
    if isinstance(endpoints, int | str):
        endpoints = [endpoints]
    nodeids = [endpoint for endpoint in endpoints if isinstance(endpoint, int)]
    names = [variables["format_nodes"](nodeids)] if nodeids else []
    includes_qnetd = len(nodeids) < len(endpoints)
    if includes_qnetd:
        names.append(qnetd)
    return " and ".join(names)


def _pluralize(nodes: int | Sequence[int], singular: str, plural: str) -> str:
    """Return `plural` if there are several nodes, and `singular` otherwise."""
    return plural if isinstance(nodes, Sequence) and len(nodes) > 1 else singular


_PHRASES = {
    "links": (
        "{% if nodes %}the links to and from {{ nodes|nodes }}"
        "{% elif source and target %}the link from {{ source|nodes }} to {{ target|nodes }}"
        "{% elif source %}every link from {{ source|nodes }}"
        "{% elif target %}every link to {{ target|nodes }}"
        "{% else %}all links{% endif %}"
    ),
    "packets": "{% if nodes or source or target %}the packets on {% include 'links' %}{% else %}all packets{% endif %}",
    "packet": (
        "{{ kind|packet if kind else 'the packet of event ' ~ sent_event }}"
        "{% if target %} to {{ target|nodes }}{% endif %}"
    ),
    "messages": (  # Older event files have neither field.
        "{{ count ~ ' messages' if count|default(1) > 1 else 'a message' }}"
        "{% if size_kib|default(0) %} of {{ size_kib }} KiB{% endif %}"
    ),
    "switches": (
        "{% if all_switches is true %}all {{ 'switch ports of ' ~ node|nodes if node else 'switches' }}"
        "{% else %}the switch{% if node %} port of {{ node|nodes }}{% endif %}{% endif %}"
    ),
    "if_in_flight": "{% if not sent_event %} (if it is in flight){% endif %}",
}
"""The templates that other templates can include."""

ENGINE = TemplateEngine(
    filters={
        "clock_skew": format_clock_skew,
        "disk_fault": DISK_FAULT_LABELS.__getitem__,
        "duration": format_duration,
        "exact_duration": format_exact_duration,
        "packet": PACKET_LABELS.__getitem__,
        "percent": format_percent,
        "plural": _pluralize,
        "quantity": format_count,
    },
    context_filters={"nodes": _format_endpoints},
    load_include=_PHRASES.__getitem__,
)

"""States of nodes and services in the master's eyes, and what makes a node change its state.

What the master does with a service in each state is a table, too: ``services.SERVICE_STATES``.
"""

from __future__ import annotations

import tomllib
from enum import IntEnum, StrEnum
from pathlib import Path

import msgspec


class ServiceState(StrEnum):
    """What the master wants of a guest, or waits for (``Manager.pm: $valid_service_states``)."""

    REQUEST_START = "request_start"
    STARTED = "started"
    REQUEST_STOP = "request_stop"
    STOPPED = "stopped"
    MIGRATE = "migrate"
    RELOCATE = "relocate"
    FREEZE = "freeze"
    FENCE = "fence"
    RECOVERY = "recovery"
    ERROR = "error"


class Exit(IntEnum):
    """How an order to an LRM ended (``Tools.pm``)."""

    SUCCESS = 0
    ERROR = 1
    TRY_AGAIN = 2
    WRONG_NODE = 3
    UNKNOWN_COMMAND = 5
    UNKNOWN_SERVICE = 7


class NodeState(StrEnum):
    """What the master thinks of a node (``NodeStatus.pm: $valid_node_states``)."""

    ONLINE = "online"
    MAINTENANCE = "maintenance"
    UNKNOWN = "unknown"
    FENCE = "fence"
    GONE = "gone"


class Seen(StrEnum):
    """What the master sees of a node at the beginning of a round."""

    MEMBER = "in pmxcfs' group"
    MEMBER_LEAVING = "in the group, its LRM in maintenance mode"
    ABSENT = "not in the group"
    ABSENT_LEAVING = "not in the group, last heard of in maintenance mode"
    REMOVED = "not in corosync.conf"


class NodeRow(msgspec.Struct, frozen=True):
    """What a state means, and the next one, by what is seen; any other sight changes nothing."""

    text: str
    next: dict[Seen, NodeState] = {}


NODE_STATES = msgspec.convert(
    tomllib.loads(Path(__file__).with_name("node_status.toml").read_text(encoding="utf-8")), dict[NodeState, NodeRow]
)

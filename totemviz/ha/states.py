"""The states that the HA master assigns to nodes and services, and the node state transitions.

For the service state transitions, see `service_transitions.SERVICE_STATES`.
"""

from __future__ import annotations

import tomllib
from enum import IntEnum, StrEnum
from pathlib import Path

import msgspec


class ServiceState(StrEnum):
    """The state of an HA-managed guest in the manager status (`Manager.pm: $valid_service_states`)."""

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


class AgentExitCode(IntEnum):
    """The exit code of a command that an LRM has executed (`Tools.pm`)."""

    SUCCESS = 0
    ERROR = 1
    TRY_AGAIN = 2
    WRONG_NODE = 3
    UNKNOWN_COMMAND = 5
    UNKNOWN_SERVICE = 7


class HaNodeState(StrEnum):
    """The state of a node in the manager status (`NodeStatus.pm: $valid_node_states`)."""

    ONLINE = "online"
    MAINTENANCE = "maintenance"
    UNKNOWN = "unknown"
    FENCE = "fence"
    GONE = "gone"


class NodePresence(StrEnum):
    """A node's membership and maintenance status, as the master observes it at the start of a round."""

    MEMBER = "a member"
    MEMBER_LEAVING = "a member, with its LRM in maintenance mode"
    ABSENT = "not a member"
    ABSENT_LEAVING = "not a member, and last seen in maintenance mode"
    REMOVED = "not in corosync.conf"


class NodeStateSpec(msgspec.Struct, frozen=True):
    """One state that the HA master can assign to a node, with its transitions.

    Attributes:
        text: A short description for users.
        next: The next state for each observation of the node. Any other observation leaves the state unchanged.
    """

    text: str
    next: dict[NodePresence, HaNodeState] = {}


NODE_STATES = msgspec.convert(
    tomllib.loads(Path(__file__).with_name("node_status.toml").read_text(encoding="utf-8")),
    dict[HaNodeState, NodeStateSpec],
)

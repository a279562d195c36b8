"""The states that the HA master assigns to nodes and services, and the node state transitions.

For the service state transitions, see `service_transitions.SERVICE_STATES`.
"""

import tomllib
from enum import IntEnum, StrEnum
from pathlib import Path

import msgspec


class ServiceState(StrEnum):
    """The state of an HA-managed guest in the manager status (`Manager.pm: $valid_service_states`).

    Attributes:
        REQUEST_START: The master is about to start the guest.
        STARTED: The guest is kept running.
        REQUEST_STOP: The guest's node has been asked to stop it.
        STOPPED: The guest is kept stopped.
        MIGRATE: The guest is being live-migrated.
        RELOCATE: The guest is being stopped, moved, and started again.
        FREEZE: HA leaves the guest alone, because its LRM is restarting or HA is disarmed.
        FENCE: The guest's node is being fenced.
        RECOVERY: The node was fenced, and the master is looking for a new one.
        ERROR: HA has given up, and an administrator must disable the resource.
    """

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
    """The result of a command to start, stop, or move a guest, as a node reports it to the HA master (`Tools.pm`).

    `TRY_AGAIN` means that a failed start is retried on the same node. `WRONG_NODE` means that the guest's configuration
    is on another node, and `UNKNOWN_SERVICE` that the guest isn't an HA resource.
    """

    SUCCESS = 0
    ERROR = 1
    TRY_AGAIN = 2
    WRONG_NODE = 3
    UNKNOWN_COMMAND = 5
    UNKNOWN_SERVICE = 7


class HaNodeState(StrEnum):
    """The state of a node in the manager status (`NodeStatus.pm: $valid_node_states`).

    A cluster member is `ONLINE`, or in `MAINTENANCE` if its guests must move away. A node that isn't a member is
    `UNKNOWN`, or `FENCE` while the master waits for its lock. A `GONE` node was removed from corosync.conf.
    """

    ONLINE = "online"
    MAINTENANCE = "maintenance"
    UNKNOWN = "unknown"
    FENCE = "fence"
    GONE = "gone"


class NodePresence(StrEnum):
    """A node's membership and maintenance status, as the master observes it at the start of a round.

    A `MEMBER` is in the current membership, and an `ABSENT` node isn't. The `*_LEAVING` variants mean that the node's
    LRM last reported maintenance mode. A `REMOVED` node is no longer in corosync.conf.
    """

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
